#!/usr/bin/env python3
"""Tests that Quarantines limit the crashes that objects can cause, and --controllers.

tests/support/crash.c crashes the passes of the objects default/poison*.

Usage: quarantine_test.py [unittest arguments]
"""
import contextlib
import ctypes.util
import os
import signal
import socket
import tempfile
import time
import unittest

from cluster import HANG_S, Cluster, Unknown, preload, run_tests, wait_for

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
REPLICASETS = "/apis/apps/v1/namespaces/default/replicasets"
QUARANTINES = "/apis/infra.tutti.dev/v1/quarantines"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
MAPS = "/api/v1/namespaces/default/configmaps"
REPORT = "/tutti/v1/compliance?namespace=default"
MERGE = {"Content-Type": "application/merge-patch+json"}


def deployment(name):
    labels = {"app": name}
    return {
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels},
            "spec": {"containers": [{"name": "c", "image": "none"}]}}},
    }  # fmt: skip


class CrashingCluster(Cluster):
    """A cluster whose servers crash on default/poison while the cluster is armed."""

    def __init__(self, count, **settings):
        super().__init__(count, **settings)
        self.expects_crashes = True
        self.trigger = f"{self.dir}/trigger"
        libraries = preload(f"{self.build}/tests/libcrash.so")
        self.enter = ["env", f"LD_PRELOAD={libraries}", f"TT_CRASH_FILE={self.trigger}"]

    def arm(self, mode):
        with open(self.trigger, "w", encoding="ascii") as handle:
            handle.write(mode)

    def items(self, path):
        return self.call("GET", path)["items"]

    def is_reconciled(self, name):
        return bool(self.items(f"{REPLICASETS}?labelSelector=app%3D{name}"))

    def create(self, name):
        self.call("POST", DEPLOYMENTS, deployment(name), codes=(201, 409))

    def check_reconciles(self, name):
        self.create(name)
        wait_for(f"{name} is reconciled", lambda: self.is_reconciled(name))

    def restart_crashed(self):
        for server in self.servers.values():
            if not server.alive():
                server.process = None
                server.start()

    def states(self):
        statuses = [item.get("status", {}) for item in self.items(QUARANTINES)]
        return sorted((status.get("scope", ""), status.get("phase")) for status in statuses)

    def check_reconciles_in(self, namespace):
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}}, codes=(201, 409))
        self.call("POST", DEPLOYMENTS.replace("default", namespace), deployment("web"),
                  codes=(201, 409))
        wait_for(namespace, lambda: self.items(REPLICASETS.replace("default", namespace)))

    def quarantine(self, name, **spec):
        self.call("POST", QUARANTINES, {"metadata": {"name": name}, "spec": spec}, codes=(201,))
        wait_for("the recovery", lambda: all(
            phase in ("Active", "Released") for _, phase in self.states()))

    def crash(self, mode):
        """Arms the crash and returns the server that exits, and its exit code."""
        servers = self.running()
        self.arm(mode)
        try:
            with self.leader().client() as client:
                client.try_call("POST", DEPLOYMENTS, deployment("poison"))
        except Unknown:
            pass  # the server may exit before it responds
        if len(servers) > 1:
            self.create("poison")
        server = wait_for("a server exits",
                          lambda: next((s for s in servers if not s.alive()), None), HANG_S)
        return server, server.wait_exit()


@unittest.skipIf(os.environ.get("TT_SANITIZED"), "the sanitizer reports the injected crashes")
class Quarantine(unittest.TestCase):
    def check_quarantined(self, cluster, signal_name):
        """Checks that only the poisoned object is skipped, and returns its Quarantine's name."""
        (quarantine,) = wait_for("a Quarantine", lambda: cluster.items(QUARANTINES))
        spec = quarantine["spec"]
        self.assertEqual((spec["controller"], spec["object"]["name"], spec["signal"]),
                         ("deployment", "poison", signal_name))
        cluster.check_reconciles("healthy")
        self.assertFalse(cluster.is_reconciled("poison"))
        return quarantine["metadata"]["name"]

    @contextlib.contextmanager
    def after_leader_crash(self):
        """Yields three servers, of which one has committed a Quarantine and crashed.

        An election during the crash can prevent the commit, so this tries several clusters.
        """
        for _ in range(4):
            with CrashingCluster(3) as cluster:
                crashed, code = cluster.crash("s")
                self.assertEqual(code, -signal.SIGSEGV)
                if not os.path.exists(f"{crashed.data_dir}/crash"):
                    yield cluster
                    return
        self.fail("no crashing leader committed its Quarantine")

    def test_many_objects_crash_two_servers_one_at_a_time(self):
        with self.after_leader_crash() as cluster:
            for i in range(50):
                cluster.create(f"poison{i}")
            cluster.call("PATCH", f"{DEPLOYMENTS}/poison", {"spec": {"minReadySeconds": 1}}, MERGE)
            cluster.check_reconciles_in("first")
            wait_for("the status", lambda: cluster.states() == [("Object", "Recovering")])
            self.assertEqual(len(cluster.running()), 2)
            self.assertIn("skipping a quarantined object", cluster.leader().log())
            for reason in ("Quarantined", "ControllerPaused"):
                path = f"/api/v1/namespaces/default/events?fieldSelector=reason%3D{reason}"
                wait_for(reason, lambda path=path: cluster.items(path))
            with cluster.leader().client() as client:
                metrics = client.call("GET", "/metrics").text
            self.assertIn("tutti_quarantines 1\n", metrics)
            self.assertIn("tutti_quarantine_pauses 1\n", metrics)
            self.assertIn("paused in the namespace default",
                          cluster.ctl("why", "deployment", "poison7", code=3))  # fmt: skip

            cluster.restart_crashed()
            wait_for("the second crash", lambda: len(cluster.running()) == 2, HANG_S)
            cluster.restart_crashed()
            wait_for("the escalation", lambda: cluster.states()[0][0] == "ControllerInNamespace")
            cluster.check_reconciles_in("second")

    def test_only_an_administrator_releases_the_second_crash(self):
        with CrashingCluster(1) as cluster:
            server, code = cluster.crash("o")
            self.assertEqual(code, -signal.SIGSEGV)
            server.start(wait=True)
            name = self.check_quarantined(cluster, "SIGSEGV")
            self.assertIn("deployments default/poison is quarantined",
                          cluster.ctl("doctor", code=2))  # fmt: skip
            self.assertIn(f"delete quarantine {name}",
                          cluster.ctl("why", "deployment", "poison", code=3))  # fmt: skip
            os.remove(cluster.trigger)
            cluster.call("DELETE", f"{DEPLOYMENTS}/poison")
            wait_for("the release", lambda: cluster.states() == [("Object", "Released")])

            cluster.crash("a")
            server.start(wait=True)
            cluster.call("DELETE", f"{DEPLOYMENTS}/poison", codes=(200, 404))
            cluster.create("poison")
            cluster.create("poison2")
            wait_for("the pause", lambda: ("ControllerInNamespace", "Active") in cluster.states())
            cluster.check_reconciles_in("other")
            os.remove(cluster.trigger)
            cluster.call("DELETE", QUARANTINES)
            cluster.check_reconciles("poison")

    def check_effect_quarantined(self, cluster, controller):
        """Restarts the crashed server, and returns the path of the active Quarantine."""
        wait_for("the crash", lambda: not cluster.running(), HANG_S)
        cluster.restart_crashed()
        wait_for("the recovery", lambda: cluster.states() == [("Object", "Active")])
        cluster.check_reconciles("healthy")
        (item,) = cluster.items(QUARANTINES)
        self.assertEqual((item["spec"]["controller"], item["spec"]["object"]["name"]),
                         (controller, "owner"))
        return f"{QUARANTINES}/{item['metadata']['name']}"

    @unittest.skipUnless(ctypes.util.find_library("pq"), "libpq is not installed")
    def test_a_crash_in_a_pool_job_quarantines_the_owner_of_the_effect(self):
        spec = {"namespaces": ["default"], "secretRef": {"namespace": "default", "name": "k"},
                "postgres": {"host": "poison.invalid", "database": "d", "role": "r"}}
        for mode in "ok":
            with CrashingCluster(1) as cluster:
                cluster.call("POST", "/api/v1/namespaces/default/secrets", {
                    "metadata": {"name": "k"}, "stringData": {"username": "u", "password": "p"},
                }, codes=(201,))
                cluster.arm(mode)
                with contextlib.suppress(Unknown), cluster.client() as client:
                    client.try_call("POST", "/apis/secrets.tutti.dev/v1/credentialsources",
                                    {"metadata": {"name": "owner"}, "spec": spec})
                self.check_effect_quarantined(cluster, "credentialsource")

    def test_a_crash_on_a_response_suspends_the_effect_until_its_release(self):
        tasks = "/apis/workflow.tutti.dev/v1/namespaces/default/tasks"
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(HANG_S)
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        cluster = self.enterContext(CrashingCluster(1, options=("--egress", url)))

        def accept(name):
            peer = self.enterContext(listener.accept()[0])
            self.assertIn(f"GET /{name} ".encode(), peer.recv(4096))
            return peer

        def start(name):
            cluster.call("POST", tasks, {"metadata": {"name": name}, "spec": {
                "resource": "arn:aws:states:::http:invoke", "execution": "e", "state": "s",
                "input": {"ApiEndpoint": f"{url}/{name}", "Method": "GET"},
            }}, codes=(201,))
            return accept(name)

        cluster.arm("s")
        peer = start("owner")
        start("unrelated")
        peer.sendall(b"HTTP/1.1 299 X\r\nContent-Length: 0\r\n\r\n")
        quarantine = self.check_effect_quarantined(cluster, "http-task")
        accept("unrelated")
        start("later")
        cluster.call("DELETE", quarantine)
        accept("owner").sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        wait_for("the result", lambda: cluster.call(
            "GET", f"{tasks}/owner")["status"]["phase"] == "Succeeded")

    def check_creation_quarantined(self, cluster, controller, path, spec):
        cluster.arm("o")
        with contextlib.suppress(Unknown), cluster.client() as client:
            client.try_call("POST", path, {"metadata": {"name": "owner"}, "spec": spec})
        self.check_effect_quarantined(cluster, controller)

    def test_a_crash_in_a_git_fetch_quarantines_the_repository(self):
        with CrashingCluster(1, options=("--egress", "poison.invalid")) as cluster:
            self.check_creation_quarantined(
                cluster, "git-repository",
                "/apis/delivery.tutti.dev/v1/namespaces/default/gitrepositories",
                {"url": "https://poison.invalid/r", "serviceAccountName": "default"})

    def test_a_crash_in_an_installation_quarantines_the_provider(self):
        mirror = self.enterContext(tempfile.TemporaryDirectory())
        with CrashingCluster(1, options=("--provider-mirror", mirror)) as cluster:
            self.check_creation_quarantined(
                cluster, "provider", "/apis/infra.tutti.dev/v1/providers",
                {"source": "acme/poison", "namespaces": ["default"]})

    def test_a_crash_in_the_http_transport_quarantines_the_owner_of_the_request(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(HANG_S)
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        cluster = self.enterContext(CrashingCluster(1, options=("--egress", url)))
        events = "/apis/events.tutti.dev/v1/namespaces/default"

        def create(plural, name, **spec):
            cluster.call("POST", f"{events}/{plural}", {"metadata": {"name": name}, "spec": spec},
                         codes=(201,))

        def accept(name):
            peer = self.enterContext(listener.accept()[0])
            self.assertIn(f"POST /{name} ".encode(), peer.recv(4096))
            return peer

        def deliver(name):
            create("topics", name)
            create("subscriptions", name, topic=name, target={"http": {"url": f"{url}/{name}"}})
            cluster.call("POST", f"{events}/topics/{name}/publish",
                         {"specversion": "1.0", "id": "1", "source": "/s", "type": "t"},
                         {"Content-Type": "application/cloudevents+json"}, (202,))
            return accept(name)

        cluster.arm("s")
        peer = deliver("owner")
        # libcurl also reads when its 200 ms connection timer expires, which no request owns.
        # The next delivery runs that timer.
        time.sleep(0.2)
        deliver("unrelated")
        peer.sendall(b"HTTP/1.1 298 X\r\n\r\n")
        quarantine = self.check_effect_quarantined(cluster, "subscription")
        accept("unrelated")
        cluster.call("DELETE", f"{events}/subscriptions/unrelated")
        cluster.call("DELETE", quarantine)
        accept("owner")

    def test_a_quarantine_pauses_the_state_metrics(self):
        with CrashingCluster(1) as cluster, cluster.client() as client:
            def has_metrics():
                return "tutti_objects{" in client.call("GET", "/metrics").text

            wait_for("the metrics", has_metrics)
            cluster.quarantine("q", controller="state-metrics", key="*")
            wait_for("the pause", lambda: not has_metrics())

    def test_an_infinite_loop_is_a_crash(self):
        with CrashingCluster(1) as cluster:
            server, code = cluster.crash("l")
            self.assertEqual(code, -signal.SIGXCPU)
            server.start(wait=True)
            self.check_quarantined(cluster, "SIGXCPU")

    def test_paused_isolation_and_gc_preserve_objects(self):
        isolations = "/apis/network.tutti.dev/v1/namespaces/default/networkisolations"
        with CrashingCluster(1) as cluster:
            cluster.call("POST", "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies",
                         {"metadata": {"name": "p"}, "spec": {"podSelector": {}}}, codes=(201,))
            rules = wait_for("the isolation", lambda: cluster.items(isolations))
            hidden = cluster.call("POST", MAPS.replace("default", "kube-system"),
                                  {"metadata": {"name": "o"}}, codes=(201,))["metadata"]
            cluster.quarantine("q", controller="isolation", key="default/")
            cluster.quarantine("gc", controller="gc", object={
                "resource": "configmaps", "namespace": "kube-system", "name": "x",
                "fingerprint": "absent"})  # fmt: skip
            owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "o", "uid": hidden["uid"]}
            cluster.call("POST", MAPS, {"metadata": {"name": "kept", "ownerReferences": [owner]}},
                         codes=(201,))
            cluster.check_reconciles("web")
            self.assertEqual(cluster.items(isolations), rules)
            cluster.call("DELETE", f"{DEPLOYMENTS}/web")
            wait_for("the collection", lambda: not cluster.is_reconciled("web"))
            cluster.call("GET", f"{MAPS}/kept")

    def test_paused_scheduler_still_counts_bound_pods(self):
        def create_pod(namespace, name, **spec):
            spec["containers"] = [{"name": "c", "image": "none"}]
            path = f"/api/v1/namespaces/{namespace}"
            wait_for("the account", lambda: cluster.items(f"{path}/serviceaccounts"))
            cluster.call("POST", f"{path}/pods", {"metadata": {"name": name}, "spec": spec},
                         codes=(201,))
            return lambda: cluster.call("GET", f"{path}/pods/{name}")["status"].get("conditions")

        with CrashingCluster(1) as cluster:
            for name in "ab":
                cluster.quarantine(name, controller="scheduler", object={
                    "resource": "pods", "namespace": "default", "name": name})  # fmt: skip
            cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": "n"}}, codes=(201,))
            status = {"allocatable": {"cpu": "1", "memory": "1Gi", "pods": "1"},
                      "conditions": [{"type": "Ready", "status": "True"}]}  # fmt: skip
            cluster.call("PATCH", "/api/v1/nodes/n/status", {"status": status}, MERGE)
            pending = create_pod("default", "pending")
            create_pod("default", "bound", nodeName="n")
            other = create_pod("kube-system", "other")
            wait_for("the node is full", lambda: "too many pods" in str(other()))
            self.assertFalse(pending())

    def test_restart_records_a_crash_that_was_not_committed(self):
        with CrashingCluster(1) as cluster:
            server, code = cluster.crash("k")
            self.assertEqual(code, -signal.SIGKILL)
            server.start(wait=True)
            name = self.check_quarantined(cluster, "SIGABRT")
            wait_for("the file is removed", lambda: not os.path.exists(f"{server.data_dir}/crash"))

            cluster.arm("a")  # releasing an unchanged object repeats the crash once
            try:
                with server.client() as client:
                    client.try_call("DELETE", f"{QUARANTINES}/{name}")
            except Unknown:
                pass
            self.assertEqual(server.wait_exit(), -signal.SIGABRT)
            server.start(wait=True)
            self.check_quarantined(cluster, "SIGABRT")

    def test_compliance_scan_skips_the_object_that_crashed_it(self):
        with CrashingCluster(1) as cluster:
            server = cluster.leader()
            for name in ("poison", "healthy"):
                body = {"metadata": {"name": name, "labels": {"scan": "yes"}}, "data": {"k": name}}
                cluster.call("POST", MAPS, body, codes=(201,))
            rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                    "resources": ["configmaps"]}  # fmt: skip
            policy = {"matchConstraints": {"objectSelector": {"matchLabels": {"scan": "yes"}},
                                           "resourceRules": [rule]},
                      "validations": [{"expression": "object.data.k.contains('!')"}]}  # fmt: skip
            binding = {"policyName": "p", "validationActions": ["Audit"]}
            cluster.call("GET", REPORT)  # after its first report, the server scans only on demand
            for plural, spec in (("policies", policy), ("policybindings", binding)):
                cluster.call("POST", f"{ADMISSION}/validatingadmission{plural}",
                             {"metadata": {"name": "p"}, "spec": spec}, codes=(201,))

            def results():
                found = cluster.call("GET", REPORT)["violations"]
                return {v["object"]["name"]: v["result"] for v in found if v["policy"] == "p"}

            cluster.arm("k")
            with server.client() as client, contextlib.suppress(Unknown):
                client.try_call("GET", REPORT)
            server.wait_exit()
            server.start(wait=True)
            (quarantine,) = wait_for("a Quarantine", lambda: cluster.items(QUARANTINES))
            self.assertEqual(quarantine["spec"]["controller"], "compliance")
            wait_for("the scan after the recovery",
                     lambda: results() == {"poison": "error", "healthy": "warn"}, step_s=0.2)
            cluster.call("PATCH", f"{MAPS}/poison", {"data": {"k": "fixed!"}}, MERGE)
            wait_for("the release", lambda: results() == {"healthy": "warn"}, step_s=0.2)

    def test_controllers_option_and_external_signals(self):
        def metrics():
            with server.client() as client:
                return client.call("GET", "/metrics").text

        with Cluster(1, options=["--controllers", "none"]) as cluster:
            server = cluster.leader()
            cluster.call("POST", DEPLOYMENTS, deployment("web"), codes=(201,))
            self.assertIn("does not run", cluster.ctl("doctor", code=2))
            with server.client() as client:
                self.assertIn("does not scan", client.call("GET", REPORT).text)
            cluster.expects_crashes = True
            server.process.send_signal(signal.SIGABRT)
            self.assertEqual(server.wait_exit(), -signal.SIGABRT)
            self.assertNotIn("reconciling as leader", server.log())

            cluster.options = ["--controllers", "*,-deploymnet"]
            server.start()
            self.assertNotEqual(server.wait_exit(), 0)
            self.assertIn("deploymnet", server.tail())

            cluster.options = ["--controllers", "*,-deployment,-compliance,-state-metrics"]
            server.start(wait=True)
            cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "n"}}, codes=(201,))
            wait_for("the account controller runs", lambda: cluster.call(
                "GET", "/api/v1/namespaces/n/serviceaccounts")["items"])
            self.assertEqual(cluster.call("GET", REPLICASETS)["items"], [])
            self.assertIn("tutti_controllers_disabled 3\n", metrics())
            self.assertNotIn("tutti_objects{", metrics())

            server.kill()
            cluster.options = []
            server.start(wait=True)
            wait_for("the state metrics", lambda: "tutti_objects{" in metrics())
            wait_for("web is reconciled", lambda: cluster.call("GET", REPLICASETS)["items"])
            self.assertEqual(cluster.call("GET", QUARANTINES)["items"], [])


if __name__ == "__main__":
    run_tests(__doc__)
