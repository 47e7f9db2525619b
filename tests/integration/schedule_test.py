#!/usr/bin/env python3
"""Tests Schedules, ScalingBounds, `tuttictl wake` and `tuttictl sleep` on a stepped wall clock.

The cluster has no nodes, so the tests report the readiness of pods themselves.

Usage: schedule_test.py [unittest arguments]
"""
import datetime
import json
import os
import re
import time
import unittest
from unittest import mock

from clocks_test import FAKETIME, NO_CHECK_TIME
from cluster import Cluster, preload, run_tests, wait_for
from ctl_test import Ctl

COST = "cost.tutti.dev/v1"
GROUPS = {"Deployment": "apps/v1", "StatefulSet": "apps/v1", "CronJob": "batch/v1",
          "StateMachine": "workflow.tutti.dev/v1", "Execution": "workflow.tutti.dev/v1",
          "Budget": COST, "Job": "batch/v1",
          "Stack": "infra.tutti.dev/v1", "Schedule": COST, "ScalingBound": COST,
          "Role": "rbac.authorization.k8s.io/v1", "RoleBinding": "rbac.authorization.k8s.io/v1"
          }  # fmt: skip
MERGE = {"Content-Type": "application/merge-patch+json"}


def make(kind, name, **spec):
    return {"apiVersion": GROUPS.get(kind, "v1"), "kind": kind, "metadata": {"name": name},
            "spec": spec}  # fmt: skip


def template(app, **more):
    container = {"name": "c", "image": "none", "resources": {"requests": {"cpu": "1"}}}
    return {"metadata": {"labels": {"app": app}}, "spec": {"containers": [container], **more}}


def workload(name, kind="Deployment", replicas=1, **more):
    return make(kind, name, replicas=replicas, selector={"matchLabels": {"app": name}},
                template=template(name), **more)  # fmt: skip


def schedule(name="office", opens="08:00", closes="18:00", **more):
    windows = [{"start": opens, "end": closes}]
    spec = {"timeZone": "UTC", "targets": [{"selector": {}}], "windows": windows, **more}
    return make("Schedule", name, **spec)


@unittest.skipUnless(FAKETIME, "the package faketime is not installed")
class Schedules(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.cluster.issue("user", "ann")
        cls.server = cls.cluster.servers["s1"]
        cls.ctl = Ctl(cls.cluster, [cls.server])
        cls.clock = f"{cls.cluster.dir}/clock"
        cls.day = datetime.datetime.now(datetime.timezone.utc).date()
        cls.set_offset(0)
        cls.server.stop()
        cls.enterClassContext(mock.patch.dict(  # for the server and tuttictl
            os.environ, LD_PRELOAD=preload(FAKETIME[0]), FAKETIME_NO_CACHE="1",
            FAKETIME_TIMESTAMP_FILE=cls.clock, FAKETIME_DONT_FAKE_MONOTONIC="1"))  # fmt: skip
        # The server renews its short-lived certificate at some point after each step.
        with open(cls.ctl.kubeconfig, encoding="ascii") as file:
            text = re.sub("certificate-authority.*", "insecure-skip-tls-verify: true", file.read())
        with open(cls.ctl.kubeconfig, "w", encoding="ascii") as file:
            file.write(text)
        for user in ("admin", "ann"):
            cls.cluster.context(user).verify_flags |= NO_CHECK_TIME
        cls.server.start(wait=True)

    @classmethod
    def set_offset(cls, seconds):
        with open(f"{cls.clock}.new", "w", encoding="ascii") as file:
            file.write(f"{seconds:+d}")
        os.replace(f"{cls.clock}.new", cls.clock)

    def step(self, clock, days=0, nudge=()):
        """Steps the server's clock. Changing the objects in `nudge` saves waiting for a poll."""
        type(self).day += datetime.timedelta(days=days)
        at = datetime.datetime.fromisoformat(f"{self.day}T{clock}+00:00")
        self.set_offset(int(at.timestamp() - time.time()) + 1)
        for kind, name in nudge:
            self.call("PATCH", kind, name, {"metadata": {"annotations": {"at": str(at)}}})

    def setUp(self):
        self.ns = "-".join(self.id().split(".")[-1].split("_")[1:5])
        self.step("12:00", days=1)
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.ns}},
                          codes=(201,))  # fmt: skip

    def send(self, method, kind, name="", body=None, user="admin"):
        base = f"/apis/{GROUPS[kind]}" if kind in GROUPS else "/api/v1"
        path = f"{base}/namespaces/{self.ns}/{kind.lower()}s/{name}".rstrip("/")

        def done():
            with self.cluster.pooled_client(user=user) as client:
                response = client.call(method, path, body, MERGE if method == "PATCH" else None)
            return response if response.code < 500 else None

        return wait_for(f"{method} {path}", done)

    def call(self, *request, **more):
        response = self.send(*request, **more)
        self.assertLess(response.code, 300, response.text)
        return response.json

    def create(self, *objects, user="admin"):
        for item in objects:
            self.call("POST", item["kind"], "", item, user=user)

    def run_ctl(self, *args, code=0, **more):
        done = self.ctl.run(*args, "-n", self.ns, **more)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout

    def status(self, kind, name):
        """Returns the object's status, which is empty until a Stack has created the object."""
        response = self.send("GET", kind, name)
        self.assertIn(response.code, (200, 404), response.text)
        return response.json.get("status", {}) if response.code == 200 else {}

    def wait_phase(self, kind, name, phase):
        def is_reached():
            return self.status(kind, name).get("scaling", {}).get("phase") == phase

        wait_for(f"{name} is {phase}", is_reached)

    def wait_reason(self, kind, name, text):
        wait_for(f"{name}: {text}", lambda: text in json.dumps(self.status(kind, name)))

    def pods(self, app):
        return [p["metadata"]["name"] for p in self.call("GET", "Pod")["items"]
                if p["metadata"]["labels"].get("app") == app]  # fmt: skip

    def run_pods(self, app, count=1):
        wait_for(f"{count} pods of {app}", lambda: len(self.pods(app)) == count)
        ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        for name in self.pods(app):
            self.call("PATCH", "Pod", f"{name}/status", {"status": ready})

    def test_invalid_schedules_name_the_field(self):
        for field, change in [
            ("spec.timeZone", {"timeZone": "Europe/Atlantis"}),
            ("spec.timeZone", {"timeZone": "Europe"}),
            ("spec.windows", {"windows": []}),
            ("spec.windows[0].end", {"closes": "08:00"}),
            ("spec.windows[0].start", {"opens": "8:00"}),
            ("spec.windows[0].days", {"windows": [{"days": [], "start": "08:00", "end": "09:00"}]}),
            ("spec.holidays[1]", {"holidays": ["2027-01-01", "2027-02-30"]}),
            ("spec.targets", {"targets": []}),
            ("spec.targets[0]", {"targets": [{}]}),
        ]:
            response = self.send("POST", "Schedule", "", schedule(**change))
            self.assertEqual(response.code, 422, field)
            self.assertIn(field, response.json["details"]["causes"][0]["field"])

    def test_saving_is_shown_before_applying(self):
        self.create(workload("web", replicas=2))
        book = make("PriceBook", "p", currency="EUR", prices=[
            {"provider": "cluster", "sku": "cpu", "unit": "CoreHour", "price": 1},
            {"provider": "cluster", "sku": "memory", "unit": "GiBHour", "price": 0}])  # fmt: skip
        self.run_ctl("apply", "-f", "-", stdin=json.dumps({**book, "apiVersion": COST}))
        days = ["Mon", "Tue", "Wed", "Thu", "Fri"]
        text = json.dumps(schedule(windows=[{"days": days, "start": "08:00", "end": "18:00"}]))
        saving = r"70.2% of the running time \(118 of 168 hours a week\).* 1025.48 EUR a month"
        self.assertRegex(self.run_ctl("plan", "-f", "-", stdin=text, code=2), saving)
        self.assertRegex(self.run_ctl("apply", "--dry-run=server", "-f", "-", stdin=text), saving)
        status = json.loads(self.run_ctl("apply", "--dry-run=server", "-o", "json", "-f", "-",
                                         stdin=text))["status"]["expectedSaving"]  # fmt: skip
        self.assertEqual((status["monthlyAmount"], status["currency"]), ("1025.48", "EUR"))
        self.assertEqual(status["objects"],
                         [{"kind": "Deployment", "name": "web", "monthlyAmount": "1025.48"}])
        self.run_ctl("apply", "-f", "-", stdin=text)
        text = text.replace("18:00", "20:00")
        self.assertIn("64.2%", self.run_ctl("apply", "--dry-run=server", "-f", "-", stdin=text))

    def test_plan_limits_the_objects_that_it_reads_for_savings(self):
        for i in range(8):
            large = workload(f"large{i}", replicas=0)
            large["metadata"]["annotations"] = {"a": "x" * 250_000}
            self.create(large)
        text = "\n---\n".join(json.dumps(schedule(f"s{i}")) for i in range(50))
        plan = self.run_ctl("plan", "-f", "-", stdin=text, code=2)
        self.assertIn(plan.count("of the running time"), range(30, 40))

    def test_stack_stops_and_starts_in_order(self):
        claims = [{"metadata": {"name": "data"}, "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}}]
        database = workload("db", "StatefulSet", serviceName="db", volumeClaimTemplates=claims,
                            persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete"})
        self.create(make("Stack", "shop", resources=[
            {"name": "db", "object": database},
            {"name": "url", "dependsOn": ["db"],
             "object": {"apiVersion": "v1", "kind": "ConfigMap"}},
            {"name": "web", "dependsOn": ["url"], "object": workload("web")}]))  # fmt: skip
        self.run_pods("db")
        self.run_pods("web")
        self.create(schedule())
        claim = self.call("GET", "PersistentVolumeClaim", "data-db-0")
        both = [("Schedule", "office"), ("Stack", "shop")]

        # The database runs for as long as a pod of its dependent is shutting down.
        pod = self.pods("web")[0]
        self.call("PATCH", "Pod", pod, {"metadata": {"finalizers": ["example.com/slow"]}})
        self.step("18:00")
        self.wait_reason("StatefulSet", "db", "kept running for its dependent web")
        self.assertEqual(self.pods("db"), ["db-0"])
        self.call("PATCH", "Pod", pod, {"metadata": {"finalizers": None}})
        self.wait_phase("Stack", "shop", "Stopped")
        self.assertEqual(self.pods("db") + self.pods("web"), [])
        self.assertEqual(self.call("GET", "PersistentVolumeClaim", "data-db-0")["metadata"],
                         claim["metadata"])  # fmt: skip
        self.wait_reason("Stack", "shop", "all resources are ready")
        self.run_ctl("drift")
        self.assertIn("stopped by", self.run_ctl("rollout", "status", "deploy/web"))

        # After an outage across the start, the dependent still waits for the database.
        self.server.stop()
        self.step("09:00", days=1)
        self.server.start(wait=True)
        self.wait_reason("Deployment", "web", "waiting for its dependency db")
        self.wait_phase("StatefulSet", "db", "Starting")
        self.step("09:10")
        self.run_pods("db")
        self.run_pods("web")
        self.wait_phase("Stack", "shop", "Running")

        # The database took ten minutes, so it starts about twelve minutes early, and alone.
        self.step("07:30", days=1, nudge=both)
        self.wait_phase("Stack", "shop", "Stopped")
        self.step("07:49", nudge=both)
        self.run_pods("db")
        self.wait_phase("StatefulSet", "db", "Running")
        self.assertEqual(self.pods("web"), [])
        self.step("07:59:59", nudge=both)
        self.run_pods("web")
        self.assertEqual(self.call("GET", "Deployment", "web")["metadata"]["generation"], 1)

    def test_sleep_and_wake_within_a_stack(self):
        inner = make("Stack", "data", resources=[{"name": "db", "object": workload("db")}])
        self.create(make("Stack", "shop", resources=[
            {"name": "data", "object": inner},
            {"name": "web", "dependsOn": ["data"], "object": workload("web")}]))  # fmt: skip
        self.run_pods("db")
        self.run_pods("web")
        self.run_ctl("sleep", "stack/shop", "--until", f"{self.day}T13:00:00Z")
        self.wait_phase("Stack", "shop", "Stopped")
        self.assertEqual(self.pods("db"), [])
        self.assertIn("put to sleep", self.send("GET", "Deployment", "db").headers["Warning"])
        self.assertEqual(self.ctl.run("why", "deploy/db", "-n", self.ns).stderr, "")
        stopped = self.status("Stack", "data")["scaling"]
        resources = self.call("GET", "Stack", "shop")["spec"]["resources"]
        resources.append({"name": "new", "dependsOn": ["data"], "object": workload("new")})
        self.call("PATCH", "Stack", "shop", {"spec": {"resources": resources}})
        wait_for("the new resource", lambda: self.send("GET", "Deployment", "new").code == 200)
        self.wait_phase("Deployment", "new", "Stopped")
        self.assertEqual(self.status("Stack", "data")["scaling"], stopped)
        self.run_ctl("wake", "deploy/web", "--until", "never")
        self.run_pods("db")
        self.run_pods("web")
        self.call("DELETE", "Stack", "shop")
        wait_for("the bounds are deleted", lambda: not self.call("GET", "ScalingBound")["items"])

    def test_many_targets_despite_a_rejected_bound(self):
        count = 150  # more than one transaction holds
        self.create(*(workload(f"w{i}", replicas=0) for i in range(count)), schedule())
        wait_for("the bounds", lambda: len(self.call("GET", "ScalingBound")["items"]) == count)
        hard = {"count/scalingbounds.cost.tutti.dev": str(count)}
        self.create(make("ResourceQuota", "full", hard=hard))
        wait_for("the quota is counted", lambda: self.status("ResourceQuota", "full").get("used"))
        self.create(workload("a", replicas=0))
        self.step("19:00", nudge=[("Schedule", "office")])
        self.wait_phase("Deployment", "w99", "Stopped")
        self.call("DELETE", "Schedule", "office")
        self.wait_phase("Deployment", "w99", "Running")

    def test_arbiter_names_the_winner(self):
        self.create(workload("web", replicas=3), schedule("night", "22:00", "06:00"))
        self.wait_phase("Deployment", "web", "Stopped")
        self.call("PATCH", "Deployment", "web/scale", {"spec": {"replicas": 4}})  # an autoscaler
        self.call("PATCH", "Deployment", "web/status", {"status": {"scaling": None}})
        self.assertRegex(self.run_ctl("why", "deploy/web"), r"0 of the 4 .*\n +wins: +Schedule")
        self.create(schedule())  # an open window beats a closed one
        self.run_pods("web", 4)
        target = {"kind": "Deployment", "name": "web"}
        self.create(make("ScalingBound", "cap", targetRef=target, source="Budget", max=0))
        self.wait_phase("Deployment", "web", "Stopped")
        self.run_ctl("wake", "deploy/web", "--until", f"{self.day}T13:00:00Z")
        self.run_pods("web", 4)
        self.wait_phase("Deployment", "web", "Running")
        self.assertRegex(self.run_ctl("why", "deploy/web"), r"wins: +Override.*\n +loses: Budget")
        self.step("13:00", nudge=[("Deployment", "web")])
        self.wait_phase("Deployment", "web", "Stopped")
        # The expired bound remains for an hour, because a step of the clock may be wrong.
        self.assertEqual(self.send("GET", "ScalingBound", "override-deployment-web").code, 200)
        self.call("DELETE", "ScalingBound", "cap")
        self.run_ctl("wake", "deploy/web", "--until", "never")
        self.run_pods("web", 4)
        self.run_ctl("sleep", "deploy/web")
        self.wait_phase("Deployment", "web", "Stopped")
        self.run_ctl("sleep", "deploy/web", "--clear")
        self.run_pods("web", 4)

    def test_start_on_request_or_never(self):
        def only(kind):
            return [{"selector": {}, "kinds": [kind]}]

        self.create(workload("web"), workload("db", "StatefulSet", serviceName="db"),
                    schedule("a", start="OnRequest", targets=only("Deployment")),
                    schedule("b", start="Never", targets=only("StatefulSet")))  # fmt: skip
        both = [("Schedule", "a"), ("Schedule", "b")]
        self.step("19:00", nudge=both)
        self.wait_phase("Deployment", "web", "Stopped")
        self.wait_phase("StatefulSet", "db", "Stopped")
        self.step("09:00", days=1, nudge=both)
        self.wait_reason("Schedule", "a", "is open")
        self.assertEqual(self.pods("web") + self.pods("db"), [])
        self.run_ctl("wake", "deploy/web", "sts/db", "--until", "never")
        self.wait_reason("Deployment", "web", "Schedule a is open")
        self.run_pods("db")
        self.run_ctl("wake", "deploy/web", "sts/db", "--clear")
        self.wait_phase("StatefulSet", "db", "Stopped")
        self.assertEqual(len(self.pods("web")), 1)

    def test_cron_job_skips_a_holiday(self):
        job = {"spec": {"template": template("job", restartPolicy="Never")}}
        event = f"BEGIN:VEVENT\nDTSTART;VALUE=DATE:{self.day:%Y%m%d}\nEND:VEVENT\nEND:VCALENDAR\n"
        self.call("POST", "ConfigMap", "", {"metadata": {"name": "h"}, "data": {"ics": event}})
        self.create(make("CronJob", "report", schedule="0 9,15 * * *", jobTemplate=job),
                    schedule(holidaysFrom={"configMapName": "h", "key": "ics"}))  # fmt: skip
        self.wait_phase("CronJob", "report", "Stopped")
        self.step("08:30", days=1, nudge=[("Schedule", "office")])
        self.wait_phase("CronJob", "report", "Running")
        self.step("09:00", nudge=[("CronJob", "report")])
        wait_for("a Job", lambda: self.status("CronJob", "report").get("lastScheduleTime", "")
                 .endswith("T09:00:00Z"))  # fmt: skip
        self.assertEqual(len(self.call("GET", "Job")["items"]), 1)

    def test_permissions_are_those_of_a_manual_stop(self):
        def grant(name, groups, resources):
            rule = {"apiGroups": groups, "resources": resources, "verbs": ["*"]}
            self.call("POST", "Role", "", {"metadata": {"name": name}, "rules": [rule]})
            self.call("POST", "RoleBinding", "", {
                "metadata": {"name": name}, "roleRef": {"kind": "Role", "name": name},
                "subjects": [{"kind": "User", "name": "ann"}]})  # fmt: skip

        def refused(item, text):
            response = self.send("POST", item["kind"], "", item, user="ann")
            self.assertEqual(response.code, 403, response.text)
            self.assertIn(text, response.text)

        def stop(kind, name, **more):
            target = {"kind": kind, "name": name}
            return make("ScalingBound", name, targetRef=target, max=0, **more)

        grant("cost", ["cost.tutti.dev", "infra.tutti.dev"], ["*"])
        refused(stop("Deployment", "web"), "scale or update deployments/web")
        grant("scale", ["apps"], ["deployments/scale"])
        refused(stop("Deployment", "web", source="Safety"), "cluster administrators")
        refused(schedule(), "statefulsets")
        self.create(workload("web"), make("Stack", "shop", resources=[
            {"name": "db", "object": workload("db", "StatefulSet", serviceName="db")}]))
        self.run_pods("db")
        self.create(stop("Stack", "shop"), schedule(
            "night", "22:00", "06:00", targets=[{"selector": {}, "kinds": ["Deployment"]}]
        ), user="ann")  # fmt: skip
        self.wait_phase("Deployment", "web", "Stopped")
        wait_for("the Event", lambda: "db keeps running" in self.send("GET", "Event").text)
        self.assertEqual(self.pods("db"), ["db-0"])
        self.call("DELETE", "RoleBinding", "scale")
        self.wait_reason("Schedule", "night", "Paused")
        self.run_pods("web")

    def allow(self, role):
        self.call("POST", "RoleBinding", "", {
            "metadata": {"name": "ann"}, "roleRef": role,
            "subjects": [{"kind": "User", "name": "ann"}]})  # fmt: skip

    def test_workflow_cannot_lift_a_safety_bound(self):
        self.allow({"kind": "ClusterRole", "name": "edit"})
        target = {"kind": "Deployment", "name": "web"}
        for name, action, source, outcome in [
            ("a", "apply", "Safety", "Failed"), ("b", "delete", "Safety", "Failed"),
            ("c", "apply", "Override", "Succeeded"), ("d", "delete", "Override", "Succeeded"),
        ]:  # fmt: skip
            self.create(make("ScalingBound", name, targetRef=target, max=0, source=source))
            task = {"Type": "Task", "Resource": f"object:{action}", "End": True,
                    "Parameters": make("ScalingBound", name, source="Idle")}  # fmt: skip
            definition = json.dumps({"StartAt": "t", "States": {"t": task}})
            self.create(make("StateMachine", name, definition=definition),
                        make("Execution", name, stateMachine=name), user="ann")  # fmt: skip
            wait_for("the end", lambda name=name: self.status("Execution", name).get("phase")
                     in ("Failed", "Succeeded"))  # fmt: skip
            with self.subTest(name):
                self.assertEqual(self.status("Execution", name)["phase"], outcome)
        self.assertEqual(self.send("DELETE", "ScalingBound", "b", user="ann").code, 403)

    def test_rollout_status_names_a_lower_maximum(self):
        web = workload("web")
        web["spec"]["replicas"] = 3
        target = {"kind": "Deployment", "name": "web"}
        self.create(web, make("ScalingBound", "cap", targetRef=target, max=1))
        self.wait_reason("Deployment", "web", '"cap"')
        self.run_pods("web")
        self.assertIn("limited to 1 of 3 replicas by the ScalingBound cap",
                      self.run_ctl("rollout", "status", "deploy/web"))

    def test_override_replaces_safety_in_a_stack(self):
        self.allow({"kind": "ClusterRole", "name": "edit"})
        stop = {"targetRef": {"kind": "Stack", "name": "shop"}, "max": 0}
        self.create(make("Stack", "shop", resources=[{"name": "web", "object": workload("web")}]),
                    make("ScalingBound", "a", source="Safety", **stop))  # fmt: skip
        self.create(make("ScalingBound", "b", reason="asleep", **stop), user="ann")
        self.wait_reason("Deployment", "web", "Safety")
        self.call("DELETE", "ScalingBound", "a")
        self.wait_reason("Deployment", "web", "asleep")

    def test_cost_kinds_alone_reveal_no_spending(self):
        rule = {"apiGroups": ["cost.tutti.dev"], "resources": ["budgets", "schedules"],
                "verbs": ["*"]}  # fmt: skip
        self.call("POST", "Role", "", {"metadata": {"name": "r"}, "rules": [rule]})
        self.allow({"kind": "Role", "name": "r"})
        self.create(workload("web"))
        with self.cluster.client(user="ann") as client:
            plan = client.call("POST", "/tutti/v1/plan",
                               {"namespace": self.ns, "objects": [schedule()]})  # fmt: skip
        self.assertEqual(plan.code, 200)
        self.assertNotIn("existing object", plan.text)
        budget = self.send("POST", "Budget", "", make("Budget", "b", amount=1), user="ann")
        self.assertEqual(budget.code, 403)
        self.assertIn("costreports", budget.text)


@unittest.skipUnless(FAKETIME, "the package faketime is not installed")
class Failover(unittest.TestCase):
    def test_leader_fails_at_window_boundaries(self):
        cluster = self.enterContext(Cluster(count=3))
        clock = f"{cluster.dir}/clock"
        # All steps stay within the 24 hours of the certificates.
        hour = (int(time.time()) // 3600 + 1) * 3600

        def step(at):
            with open(f"{clock}.new", "w", encoding="ascii") as file:
                file.write(f"{at - time.time():+.3f}")
            os.replace(f"{clock}.new", clock)

        def start(server):
            with mock.patch.dict(os.environ, LD_PRELOAD=preload(FAKETIME[0]),
                                 FAKETIME_NO_CACHE="1", FAKETIME_TIMESTAMP_FILE=clock,
                                 FAKETIME_DONT_FAKE_MONOTONIC="1"):  # fmt: skip
                server.start()

        def create(path, item):
            cluster.call("POST", path, item, codes=(201, 409))

        def wait_rate(hourly):
            def has_rate():
                cluster.start_pods("default")
                return cluster.call("GET", report)["monthlyRate"] == hourly * 730

            wait_for(f"a rate of {hourly}", has_rate)

        def local(hours):
            return time.strftime("%H:%M", time.gmtime(hour + hours * 3600))

        cluster.context("admin").verify_flags |= NO_CHECK_TIME
        step(hour)
        began = time.time()
        for server in cluster.servers.values():
            server.kill()
        for server in cluster.servers.values():
            start(server)
        report = "/tutti/v1/cost?namespace=default"
        price = {"provider": "cluster", "sku": "cpu", "unit": "CoreHour", "price": 1}
        create(f"/apis/{COST}/pricebooks", {"metadata": {"name": "p"}, "spec": {"prices": [price]}})
        create("/apis/apps/v1/namespaces/default/deployments", workload("web"))
        create(f"/apis/{COST}/namespaces/default/schedules",
               schedule(opens=local(4), closes=local(2)))  # fmt: skip
        wait_rate(1)
        for hours, rate in ((2, 0), (4, 1)):
            leader = cluster.leader()
            step(hour + hours * 3600)
            leader.kill()
            wait_rate(rate)
            start(leader)
            leader.wait_ready()
        step(hour + 5 * 3600 + 1800)
        rows = cluster.call("GET", f"{report}&view=savings&by=hour")["groups"]
        slack_s = time.time() - began + 1  # the clock also runs between the steps
        self.assertEqual([row["start"][11:16] for row in rows], [local(i) for i in range(6)])
        for row, running_s in zip(rows, (3600, 3600, 0, 0, 3600, 1800)):
            self.assertAlmostEqual(row["runningSeconds"], running_s, delta=slack_s, msg=rows)
        self.assertEqual([row["baselineSeconds"] for row in rows[1:4]], [3600] * 3)
        # The restarted pod has no baseline while it waits for a node.
        self.assertAlmostEqual(rows[4]["baselineSeconds"], 3600, delta=slack_s)
        bounds = cluster.call("GET", f"/apis/{COST}/namespaces/default/scalingbounds")
        self.assertEqual(len(bounds["items"]), 1)
        cluster.wait_equal()


if __name__ == "__main__":
    run_tests(__doc__)
