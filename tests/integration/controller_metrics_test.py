#!/usr/bin/env python3
"""Tests that metrics and doctor reveal controllers that make no progress or fight.

Usage: controller_metrics_test.py [unittest arguments]
"""
import concurrent.futures
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from link import Link
from threads import stopped_thread

ROOT = pathlib.Path(__file__).resolve().parents[2]
OPS = ROOT / "docs/ops"
INFRA = "/apis/infra.tutti.dev/v1/namespaces/default"
CORE = "/api/v1/namespaces/default"
MERGE = {"Content-Type": "application/merge-patch+json"}
HANGS = """#!/bin/sh
while [ -e "$(dirname "$0")/hold" ]; do sleep 1; done
echo '{"address": "192.0.2.7"}'
"""


def deployment(name):
    labels = {"app": name}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "none"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": pod}
    return {"metadata": {"name": name}, "spec": spec}


class Stalls(unittest.TestCase):
    @staticmethod
    def readiness(server):
        with server.client() as client:
            return client.call("GET", "/readyz").text

    def test_hung_disk_and_hung_core_thread_fail_the_checks(self):
        cluster = self.enterContext(Cluster(3))
        hung, other = (server for server in cluster.first if server is not cluster.leader())
        single = self.enterContext(Cluster(1)).first[0]
        with stopped_thread(hung, "tt-log"), stopped_thread(single, "core"):
            cluster.call("POST", f"{CORE}/configmaps", {"metadata": {"name": "a"}}, codes=(201,))
            wait_for("the disk's stall", lambda: "sync of the log" in self.readiness(hung))
            wait_for("the thread's stall", lambda: "core thread" in self.readiness(single))
            cluster.ctl("cluster", "check", "--without", other.name, code=7)
            cluster.ctl("cluster", "check", "--without", hung.name, "--wait", str(HANG_S))
            findings = cluster.ctl("doctor", code=2)
            self.assertIn(f"the log thread of {hung.name}", findings)
            self.assertIn("will lose quorum", findings)
        cluster.ctl("cluster", "check", "--wait", str(HANG_S))
        wait_for("the recovery", lambda: self.readiness(single) == "ok")

    def test_hung_main_thread_is_measured(self):
        server = self.enterContext(Cluster(1)).first[0]

        def stall_s():
            with server.client() as client:
                text = client.call("GET", "/metrics").text
            return float(re.search(r'maintenance_stall_seconds{task="main"} (.*)', text)[1])

        with stopped_thread(server, pathlib.Path(f"/proc/{server.pid}/comm").read_text()):
            wait_for("the stall", lambda: stall_s() > 2)
        wait_for("the recovery", lambda: stall_s() < 1)

    def test_follower_relays_few_requests_of_an_account_to_a_busy_leader(self):
        cluster = self.enterContext(Cluster(3, options=["--api-threads", "1"]))
        cluster.issue("user", "eve")
        binding = {"metadata": {"name": "eve"}, "subjects": [{"kind": "User", "name": "eve"}],
                   "roleRef": {"kind": "ClusterRole", "name": "view"}}  # fmt: skip
        cluster.call("POST", "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
                     binding, codes=(201,))  # fmt: skip
        leader = cluster.leader()
        follower = next(server for server in cluster.first if server is not leader)

        def get():
            with follower.client("eve") as client:
                path = "/apis/metrics.k8s.io/v1beta1/namespaces/default/pods"
                return client.try_call("GET", path).code

        wait_for("the permission", lambda: get() == 200)
        with concurrent.futures.ThreadPoolExecutor(5) as pool:
            with stopped_thread(leader, "api-"):
                calls = [pool.submit(get) for _ in range(5)]
                self.assertEqual(next(concurrent.futures.as_completed(calls)).result(), 429)
            self.assertEqual(sorted(call.result() for call in calls), [200] * 4 + [429])


class Controllers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.providers = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.providers.chmod(0o755)
        (cls.providers / "hangs").write_text(HANGS)
        (cls.providers / "hangs").chmod(0o755)
        cls.cluster = cls.enterClassContext(Cluster(1, options=["--providers", str(cls.providers)]))

    def scrape(self):
        with self.cluster.pooled_client() as client:
            return client.call("GET", "/metrics").text

    def wait_metric(self, series, condition):
        def holds():
            lines = (line.rsplit(" ", 1) for line in self.scrape().splitlines())
            return any(name == series and condition(float(value)) for name, value in lines)

        wait_for(series, holds, HANG_S, step_s=0.2)

    def wait_finding(self, text):
        wait_for(text, lambda: text in self.cluster.ctl("doctor", code=None), HANG_S, step_s=0.2)

    def test_hanging_provider_calls_are_reported(self):
        (self.providers / "hold").touch()
        for i in range(40):
            spec = {"provider": "hangs", "timeoutSeconds": 4}
            server = {"metadata": {"name": f"m{i}"}, "spec": spec}
            self.cluster.call("POST", f"{INFRA}/servers", server, codes=(201,))
        self.wait_metric('tutti_effect_queue_depth{class="program"}', lambda n: n >= 20)
        self.wait_metric('tutti_effect_oldest_wait_seconds{class="program"}', lambda s: s > 1)
        self.wait_metric('tutti_objects_not_ready{kind="Server"}', lambda n: n == 40)
        self.wait_finding("external calls of class program are slow or hang")
        self.wait_metric('tutti_effect_errors_total{class="program"}', lambda n: n > 0)
        self.wait_finding("external calls of class program fail")
        os.unlink(self.providers / "hold")
        self.wait_metric('tutti_effect_oldest_wait_seconds{class="program"}', lambda s: s == 0)
        self.wait_metric('tutti_objects_not_ready{kind="Server"}', lambda n: n < 40)
        self.wait_metric('tutti_effect_consecutive_failures{class="program"}', lambda n: n < 5)

    def test_failed_proxy_requests_have_their_own_verb(self):
        service = {"metadata": {"name": "empty"}, "spec": {"ports": [{"port": 80}]}}
        self.cluster.call("POST", f"{CORE}/services", service, codes=(201,))
        with self.cluster.client() as client:
            self.assertEqual(client.call("GET", f"{CORE}/services/empty/proxy/").code, 503)
        self.wait_metric('tutti_api_requests_total{verb="connect",code="5xx"}', lambda n: n == 1)

    def test_free_inodes_are_measured(self):
        if os.statvfs(self.cluster.dir).f_files == 0:
            self.skipTest("the file system has no inode limit")
        self.wait_metric("tutti_disk_free_inodes",
                         lambda n: abs(n - os.statvfs(self.cluster.dir).f_favail) < 1000)

    def test_unavailable_deployment_has_an_age(self):
        path = "/apis/apps/v1/namespaces/default/deployments"
        unavailable = deployment("unavailable")
        unavailable["spec"]["replicas"] = 1
        self.cluster.call("POST", path, unavailable, codes=(201,))
        self.wait_metric('tutti_objects_longest_not_ready_seconds{kind="Deployment"}', bool)
        self.cluster.call("DELETE", f"{path}/unavailable")

    def test_stuck_objects_without_conditions_have_an_age(self):
        sets, call = "/apis/apps/v1/namespaces/stuck/statefulsets", self.cluster.call
        stuck = {"metadata": {"name": "stuck", "finalizers": ["test.dev/hold"]}}
        call("POST", "/api/v1/namespaces", stuck, codes=(201,))
        spec = {**deployment("s")["spec"], "replicas": 1}
        call("POST", sets, {"metadata": {"name": "s"}, "spec": spec}, codes=(201,))
        self.wait_metric('tutti_objects_longest_not_ready_seconds{kind="StatefulSet"}', bool)
        call("DELETE", "/api/v1/namespaces/stuck")
        self.wait_metric('tutti_objects_longest_not_ready_seconds{kind="Namespace"}', bool)

    def test_jobs_without_pods_and_pending_claims_have_an_age(self):
        def post(path, name, **members):
            self.cluster.call("POST", path, {"metadata": {"name": name}, **members}, codes=(201,))

        def add_class(name, mode="WaitForFirstConsumer"):
            post("/apis/storage.k8s.io/v1/storageclasses", name, provisioner="example.com/none",
                 volumeBindingMode=mode)  # fmt: skip

        post("/api/v1/namespaces", "full")
        post("/api/v1/namespaces/full/resourcequotas", "q", spec={"hard": {"pods": "0"}})
        pod = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "none"}]}}
        for name, spec in (("suspended", {"suspend": True}), ("paused", {"parallelism": 0}),
                           ("complete", {"completions": 0}), ("rejected", {})):  # fmt: skip
            post("/apis/batch/v1/namespaces/full/jobs", name, spec={"template": pod, **spec})
        add_class("delayed")
        add_class("immediate", "Immediate")
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        for name in ("delayed", "immediate", "missing"):
            post(f"{CORE}/persistentvolumeclaims", name, spec={**spec, "storageClassName": name})
        claims = 'tutti_objects_not_ready{kind="PersistentVolumeClaim"}'
        self.wait_metric(claims, lambda n: n == 2)
        add_class("missing")
        self.wait_metric(claims, lambda n: n == 1)
        self.wait_metric('tutti_objects_not_ready{kind="Job"}', lambda n: n == 1)
        for kind in ("Job", "PersistentVolumeClaim"):
            self.wait_metric(f'tutti_objects_longest_not_ready_seconds{{kind="{kind}"}}', bool)

    def test_blocked_effects_thread_and_its_objects_are_reported(self):
        lag = 'tutti_reconcile_lag_seconds{thread="effects"}'
        with stopped_thread(self.cluster.first[0], "effects"):
            server = {"metadata": {"name": "blocked"}, "spec": {"provider": "hangs"}}
            self.cluster.call("POST", f"{INFRA}/servers", server, codes=(201,))
            self.wait_metric(lag, bool)
            self.wait_metric('tutti_objects_longest_not_ready_seconds{kind="Server"}', bool)
        self.wait_metric(lag, lambda seconds: seconds == 0)
        self.cluster.call("DELETE", f"{INFRA}/servers/blocked", codes=(200, 202))

    def test_guides_name_every_controller_and_effect_class(self):
        for guide, pattern in (("quarantine.md", r'workqueue_depth{controller="(.*)"'),
                               ("controllers.md", r'effect_queue_depth{class="(.*)"')):  # fmt: skip
            names = set(re.findall(pattern, self.scrape()))
            self.assertTrue(names)
            self.assertFalse(names - set(re.findall(r"`([\w-]+)`", (OPS / guide).read_text())))

    def test_every_alert_has_a_metric_a_panel_and_a_test(self):
        def families(text):
            return set(re.findall(r"\b(tutti_\w+?)(?:_bucket|_count)?\b", text))

        self.wait_metric('tutti_executions{phase="Running"}', lambda n: n == 0)
        alerts = (OPS / "monitoring/alerts.yml").read_text()
        panels = families((OPS / "monitoring/dashboard.json").read_text())
        tested = re.findall(r"Tutti\w+", (ROOT / "tests/delivery/alerts_test.yml").read_text())
        self.assertFalse(families(alerts) - panels)
        self.assertFalse(panels - families(self.scrape()))
        self.assertFalse(set(re.findall(r"alert: (\w+)", alerts)) - set(tested))

    def contested(self):
        events = self.cluster.call("GET", f"{CORE}/events?fieldSelector=reason%3DContested")
        return {event["involvedObject"]["name"]: event["message"] for event in events["items"]}

    def test_stack_and_controller_that_fight_back_off(self):
        service = {"metadata": {"name": "db"},
                   "spec": {"selector": {"app": "db"}, "ports": [{"port": 5432}]}}  # fmt: skip
        subsets = [{"addresses": [{"ip": "192.0.2.7"}], "ports": [{"port": 5432}]}]
        endpoints = {"apiVersion": "v1", "kind": "Endpoints", "subsets": subsets}
        stack = {"metadata": {"name": "shop"},
                 "spec": {"resources": [{"name": "db", "adopt": True, "object": endpoints}]}}
        self.cluster.call("POST", f"{CORE}/services", service, codes=(201,))
        self.cluster.call("POST", f"{INFRA}/stacks", stack, codes=(201,))
        wait_for("the Event", lambda: "reverting subsets" in self.contested().get("db", ""))
        wait_for("the Stack's status", lambda: "backing off" in str(
            self.cluster.call("GET", f"{INFRA}/stacks/shop")["status"]))  # fmt: skip
        self.wait_finding("keeps reverting the writes of the stack controller")
        self.cluster.call("DELETE", f"{CORE}/services/db")
        self.cluster.call("DELETE", f"{INFRA}/stacks/shop", codes=(200, 202))

    def test_stack_reports_a_fight_and_applies_other_changes(self):
        def manifest(other):
            return {"spec": {"resources": [
                {"name": name, "object": {"apiVersion": "v1", "kind": "ConfigMap", "data": data}}
                for name, data in (("fought", {"a": "ours"}), ("other", {"a": other}))]}}

        def value(name):
            return self.cluster.call("GET", f"{CORE}/configmaps/{name}")["data"]

        def revert():
            annotations = {"round": str(next(rounds))}  # the object differs in every round
            body = {"data": {"a": "theirs"}, "metadata": {"annotations": annotations}}
            self.cluster.call("PATCH", f"{CORE}/configmaps/fought", body, MERGE, codes=(200, 404))
            return "backing off: another writer keeps reverting data.a" in str(
                self.cluster.call("GET", f"{INFRA}/stacks/maps").get("status"))

        rounds = itertools.count()
        stack = {"metadata": {"name": "maps"}, **manifest("1")}
        self.cluster.call("POST", f"{INFRA}/stacks", stack, codes=(201,))
        wait_for("the Stack reports the fight", revert, HANG_S)
        self.cluster.call("PATCH", f"{INFRA}/stacks/maps", manifest("2"), MERGE)
        wait_for("the other change", lambda: value("other") == {"a": "2"})
        wait_for("the repair", lambda: value("fought") == {"a": "ours"}, HANG_S)

    def test_site_agent_reports_a_fight_to_the_hub(self):
        site = self.enterContext(Cluster(1))
        link = Link("edge", self.cluster, site)
        link.join()
        link.start()
        self.addCleanup(link.stop)
        for cluster in (self.cluster, site):
            cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}}, codes=(201,))
        path = "/apis/apps/v1/namespaces/shop/deployments"
        placements = "/apis/site.tutti.dev/v1/namespaces/shop/placements"
        spec = {"selector": {}, "sites": {}, "replicas": 1}
        self.cluster.call("POST", path, deployment("web"), codes=(201,))
        self.cluster.call("POST", placements, {"metadata": {"name": "all"}, "spec": spec},
                          codes=(201,))  # fmt: skip

        def revert():
            site.call("PATCH", f"{path}/web", {"spec": {"replicas": 0}}, MERGE, (200, 404))
            return "repairs are backing off" in str(self.cluster.call("GET", f"{placements}/all"))

        wait_for("the fight is reported", revert, 2 * HANG_S, step_s=0.2)
        wait_for("the repair", lambda: site.call("GET", f"{path}/web")["spec"]["replicas"], HANG_S)

    def test_busy_controller_is_not_contested(self):
        path = "/apis/apps/v1/namespaces/default/deployments"
        self.cluster.call("POST", path, deployment("busy"), codes=(201,))
        for i in range(1, 31):
            self.cluster.call("PATCH", f"{path}/busy", {"spec": {"replicas": i % 2}}, MERGE)
            wait_for("the scaling", lambda i=i: self.cluster.call("GET", f"{path}/busy")[
                "status"].get("replicas", 0) == i % 2)  # fmt: skip
        for name in ("deployment", "replicaset", "scheduler"):
            self.assertIn(f'tutti_reconcile_contested{{controller="{name}"}} 0', self.scrape())

    def test_metrics_are_well_formed(self):
        self.wait_metric('tutti_executions{phase="Running"}', lambda n: n == 0)
        self.wait_metric("tutti_wal_fsync_duration_seconds_count", lambda n: n > 0)
        self.wait_metric("tutti_raft_commit_duration_seconds_count", lambda n: n > 0)
        text = self.scrape()
        series = [line.rsplit(" ", 1)[0] for line in text.splitlines() if line[0] != "#"]
        self.assertEqual(len(series), len(set(series)))
        if shutil.which("promtool"):
            subprocess.run(["promtool", "check", "metrics"], input=text, text=True, check=True)


if __name__ == "__main__":
    run_tests(__doc__)
