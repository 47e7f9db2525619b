#!/usr/bin/env python3
"""Tests how ScalingBounds and credentials affect the order of a Stack's changes.

Usage: stack_order_test.py [--seed N] [unittest arguments]
"""
import time

from cluster import run_tests, wait_for
from deputy import DeputyTest, config_map, named, stack
from stack_safeguards_test import nested, stateful_set


def resource(name, version, kind, **members):
    return {"name": name, "object": named(name, apiVersion=version, kind=kind, **members)}


def job(name, *needs, **spec):
    pod = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "x"}]}}
    return {**resource(name, "batch/v1", "Job", spec={"template": pod, **spec}), "dependsOn": needs}


def stop(kind, name, **spec):
    return resource("stop", "cost.tutti.dev/v1", "ScalingBound",
                    spec={"targetRef": {"kind": kind, "name": name}, "max": 0, **spec})


def closed_schedule():
    day = time.strftime("%a", time.gmtime(time.time() + 3 * 86400))
    return resource("hours", "cost.tutti.dev/v1", "Schedule", spec={
        "timeZone": "UTC", "targets": [{"selector": {}, "kinds": ["StatefulSet"]}],
        "windows": [{"days": [day], "start": "08:00", "end": "09:00"}]})  # fmt: skip


def held(item):
    item["object"]["metadata"]["finalizers"] = ["example.com/hold"]
    return item


def record(secret):
    return held(resource(f"{secret}-record", "dns.tutti.dev/v1", "DNSRecordSet", spec={
        "zone": "example.com", "name": secret, "type": "A", "values": ["192.0.2.1"],
        "server": "127.0.0.1:1", "tsigSecretRef": {"name": secret}}))  # fmt: skip


class Order(DeputyTest):
    def setUp(self):
        super().setUp()
        self.web = f"{self.stacks}/web"
        self.core = f"/api/v1/namespaces/{self.ns}"
        self.db = self.path("apps", "statefulsets") + "/db"
        self.bounds = self.path("cost.tutti.dev", "scalingbounds")

    def create(self, *resources, **spec):
        self.call("POST", self.stacks, stack("web", *resources, **spec))

    def edit(self, *resources):
        edited = self.call("PATCH", self.web, {"spec": {"resources": resources}})["metadata"]
        wait_for("the pass",
                 lambda: self.status(self.web).get("observedGeneration") == edited["generation"])

    def names(self, path):
        return {item["metadata"]["name"] for item in self.call("GET", path)["items"]}

    def jobs(self):
        return self.names(self.path("batch", "jobs"))

    def wait_phase(self, phase):
        wait_for(phase, lambda: f'"phase":"{phase}"' in self.send("GET", self.db).text)

    def test_jobs_wait_for_stopped_dependencies(self):
        db = stateful_set("db", 0)
        self.create(nested("app", nested("data", db)))
        self.wait_reason(self.web, "Synced")
        self.call("POST", self.bounds, stop("Stack", "web")["object"])
        self.wait_phase("Stopped")
        self.edit(nested("app", nested("data", db), config_map("url", dependsOn=["data"]),
                         job("indirect", "url"), job("suspended", "url", suspend=True),
                         {**nested("tasks", job("inner")), "dependsOn": ["data"]}))
        wait_for("the update", self.jobs)
        self.assertEqual(self.jobs(), {"suspended"})
        self.assertIn("data is stopped", self.wait_reason(self.web, "AwaitingStart"))
        self.call("DELETE", f"{self.bounds}/stop")
        wait_for("the Jobs", lambda: self.jobs() == {"suspended", "indirect", "inner"})

    def test_wakeable_dependency_defers_no_job(self):
        db = stateful_set("db", 1)
        self.call("POST", f"{self.core}/services",
                  named("db", spec={"selector": {"app": "db"}, "ports": [{"port": 80}]}))
        days = "Mon Tue Wed Thu Fri Sat Sun".split()
        self.call("POST", self.bounds, stop("StatefulSet", "db", source="Idle")["object"])
        self.create(db)
        self.wait_phase("Stopped")
        self.call("POST", self.path("cost.tutti.dev", "schedules"), named("day", spec={
            "start": "OnRequest", "timeZone": "UTC",
            "targets": [{"selector": {}, "kinds": ["StatefulSet"]}],
            "windows": [{"days": days, "start": "00:00", "end": "24:00"}]}))  # fmt: skip
        self.edit(db, job("client", "db"))
        wait_for("the Job", self.jobs)
        self.wait_phase("Stopped")

    def test_declared_stop_defers_no_job(self):
        resources = stateful_set("db", 0), stop("StatefulSet", "db")
        self.create(*resources)
        self.wait_phase("Stopped")
        self.edit(*resources, job("offline", "db", "stop"))
        wait_for("the Job", self.jobs)

    def remove_stop(self, before, after):
        self.create(*before)
        self.wait_phase("Stopped")
        self.edit(*after)
        wait_for("the Job", self.jobs)
        self.wait_phase("Running")

    def test_edit_removes_the_stop_of_an_outer_stack(self):
        db = stateful_set("db", 0)
        self.remove_stop([nested("app", db), stop("Stack", "web")],
                         [nested("app", db, job("task", "db", completions=0))])

    def test_edit_removes_the_schedule_of_a_nested_stack(self):
        db = stateful_set("db", 0)
        self.remove_stop([db, nested("cost", closed_schedule())],
                         [db, job("task", "db", completions=0),
                          {**nested("cost", config_map("other")), "dependsOn": ["task"]}])

    def test_schedule_defers_jobs_until_its_removal(self):
        db = stateful_set("db", 0)
        self.create(nested("app", db), closed_schedule())
        self.wait_phase("Stopped")
        self.wait_reason(self.web, "Synced")
        app = nested("app", db, job("task", "db", completions=0))
        self.edit(app, closed_schedule())
        self.wait_reason(self.web, "AwaitingStart")
        self.edit(app)
        self.wait_phase("Running")

    def fail_during_stop(self, *added):
        """Stops db, with `added` or externally, during an update that then fails."""
        db = stateful_set("db", 0)
        self.create(db, job("task", "db", completions=0), failurePolicy="Rollback")
        self.wait_reason(self.web, "Synced")
        self.edit(db, job("task", "db", completions=1))
        task = self.path("batch", "jobs") + "/task"
        wait_for("the new Job", lambda: '"completions":1' in self.send("GET", task).text)
        if added:
            self.edit(db, job("task", "db", completions=1), *added)
        else:
            self.call("POST", self.bounds, stop("Stack", "web")["object"])
        self.wait_phase("Stopped")
        self.call("PATCH", task, {"spec": {"activeDeadlineSeconds": 1}})

    def test_rollback_removes_its_stop(self):
        self.fail_during_stop(stop("Stack", "web"))
        self.wait_reason(self.web, "RolledBack")
        self.wait_phase("Running")

    def test_rollback_continues_after_an_external_stop(self):
        self.fail_during_stop()
        wait_for("the deferral", lambda: "AwaitingStart" in str(self.status(self.web)))
        self.call("DELETE", f"{self.bounds}/stop")
        self.wait_reason(self.web, "RolledBack")

    def test_records_delay_only_secrets(self):
        a, b = (resource(name, "v1", "Secret") for name in "ab")
        self.create(record("a"), nested("access", a, config_map("sibling")),
                    record("b"), {**b, "dependsOn": ["needed"]}, config_map("needed"))
        wait_for("the Secrets", lambda: len(self.names(f"{self.core}/secrets")) == 2)
        self.edit()
        wait_for("the pruning", lambda: not {"sibling", "needed"} & self.names(self.maps))

    def test_records_do_not_cancel_dependencies(self):
        key = {**held(resource("key", "v1", "Secret")), "dependsOn": ["base"]}
        self.create(nested("base", config_map("db")), key)
        self.wait_reason(self.web, "Synced")
        self.edit(nested("base", config_map("db"), record("key")), key)
        wait_for("the record", lambda: self.names(self.path("dns.tutti.dev", "dnsrecordsets")))
        self.call("DELETE", self.web)
        self.wait_reason(self.web, "Deleting")
        self.assertNotIn("deletionTimestamp", self.call("GET", f"{self.stacks}/base")["metadata"])

    def test_secrets_outlive_their_records(self):
        def secrets():
            return self.names(f"{self.core}/secrets")

        records = self.path("dns.tutti.dev", "dnsrecordsets")
        a, b, c, unused = (resource(name, "v1", "Secret") for name in "abcd")
        self.create(a, record("a"), b, nested("records", record("b"), record("c")), c, unused)
        wait_for("the objects", lambda: len(secrets()) == 4 and self.exists(f"{records}/c-record"))
        self.edit()
        wait_for("the pruning", lambda: self.send("GET", records).text.count("deletionTime") == 3)
        self.assertEqual(secrets(), set("abc"))
        for name in "abc":
            self.call("PATCH", f"{records}/{name}-record", {"metadata": {"finalizers": None}})
        wait_for("the Secrets", lambda: not secrets())

    def test_expired_bound_is_not_recreated(self):
        db = stateful_set("db", 0)
        expired = stop("StatefulSet", "db", expires="2020-01-01T00:00:00Z")
        self.create(db, stop("StatefulSet", "db"))
        self.wait_phase("Stopped")
        uid = self.call("GET", f"{self.bounds}/stop")["metadata"]["uid"]
        self.edit(db, {**expired, "deletionPolicy": "Retain"})
        self.wait_phase("Running")
        self.assertEqual(self.call("GET", f"{self.bounds}/stop")["metadata"]["uid"], uid)
        self.edit(db)
        wait_for("the deletion of the released bound", lambda: not self.names(self.bounds))


if __name__ == "__main__":
    run_tests(__doc__)
