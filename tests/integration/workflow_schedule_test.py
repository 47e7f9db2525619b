#!/usr/bin/env python3
"""WorkflowSchedules: targets, validation, permissions, and the failure of the leader."""
import datetime

import topics_test
from cluster import HANG_S, Settings, run_tests, wait_for

SHIP = {"workflow": {"stateMachine": "ship"}}


def seconds(text):
    return int(datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp())


class WorkflowScheduleTest(topics_test.Base):
    SERVERS = 3

    def schedule(self, name, target=None, **spec):
        return self.create("workflowschedules", name, target=target or SHIP, **spec)

    def patch(self, name, **spec):
        path = f"{self.base}/workflowschedules/{name}"
        headers = {"Content-Type": "application/merge-patch+json"}
        return self.cluster.call("PATCH", path, {"spec": spec}, headers)["status"]

    def status(self, name):
        return self.get(f"workflowschedules/{name}")["status"]

    def wait_reason(self, name, reason):
        def reached():
            status = self.status(name)
            return reason in [c["reason"] for c in status.get("conditions", [])] and status

        return wait_for(f"{name} to be {reason}", reached, HANG_S, 0.1)

    def wait_ticks(self, count):
        count += len(self.executions())
        wait_for(f"{count} executions", lambda: len(self.executions()) >= count, HANG_S, 0.1)

    def test_killed_leaders_lose_and_repeat_no_tick(self):
        self.create("statemachines", "ship", self.flows, definition=topics_test.PASS)
        self.schedule("flow", every="1s")
        self.schedule("event", {"topic": {"name": "orders", "data": [1]}}, every="1s")
        for _ in range(2 * Settings.rounds):
            self.wait_ticks(1)
            leader = self.cluster.leader()
            leader.kill()
            self.cluster.leader()
            leader.start(wait=True)
        self.wait_ticks(2)
        last = {
            name: self.patch(name, suspend=True)["lastScheduleTime"] for name in ("flow", "event")
        }
        found = {"flow": [e["spec"]["input"]["scheduledTime"] for e in self.executions()],
                 "event": [event["time"] for event in self.stored()]}  # fmt: skip
        for name, times in found.items():
            ticks = sorted(map(seconds, times))
            self.assertEqual(ticks, list(range(ticks[0], seconds(last[name]) + 1)))
        self.assertEqual(self.stored()[0]["data"], [1])
        self.assertNotIn("nextScheduleTimes", self.wait_reason("flow", "Suspended"))
        resumed = self.patch(
            "flow", suspend=False, every=None, cron="@yearly", timeZone="Asia/Tokyo"
        )
        self.assertGreaterEqual(resumed["processedTime"], last["flow"])
        times = self.wait_reason("flow", "Ready")["nextScheduleTimes"]
        self.assertEqual([time[4:] for time in times], ["-12-31T15:00:00Z"] * 3)
        self.assertRegex(self.ctl("get", "workflowschedules"), "@yearly +workflow/ship +Ready +2")

    def test_a_tick_waits_for_its_target(self):
        self.schedule("old", {"topic": {"name": "orders"}}, at="2020-01-01T00:00:00Z")
        self.wait_reason("old", "Expired")
        self.schedule("late", every="1s", overlap="Forbid")
        first = self.wait_reason("late", "TargetNotFound")["nextScheduleTimes"][0]
        self.create("statemachines", "ship", self.flows, definition=topics_test.PASS)
        wait_for("an execution", self.executions, HANG_S, 0.1)
        self.patch("late", suspend=True)
        self.assertEqual(self.executions()[0]["spec"]["input"]["scheduledTime"], first)

    def test_invalid_schedules_are_rejected(self):
        for spec, message in (
            ({}, "exactly one of cron, every and at"),
            ({"cron": "@daily", "every": "1h"}, "exactly one of cron, every and at"),
            ({"cron": "cron(0 12 * * ? *)"}, "expected five fields"),
            ({"cron": "0 0 30 2 *"}, "never occurs"),
            ({"cron": "@daily", "timeZone": "../../etc/passwd"}, "IANA time zone"),
            ({"every": "1h", "timeZone": "UTC"}, "requires spec.cron"),
            ({"every": "1500ms"}, "whole seconds"),
            ({"every": "0s"}, "spec"),
            ({"every": "1h", "overlap": "Forbid", "target": {"topic": {"name": "t"}}}, "Allow"),
        ):
            self.assertIn(message, self.schedule("bad", codes=(422,), **spec)["message"])

    def test_a_schedule_acts_as_its_author(self):
        rbac = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.ns}"
        rule = {"apiGroups": ["*"], "resources": ["workflowschedules", "executions"],
                "verbs": ["create"]}  # fmt: skip
        binding = {"subjects": [{"kind": "User", "name": "eve"}],
                   "roleRef": {"kind": "Role", "name": "r"}}  # fmt: skip
        for plural, body in (("roles", {"rules": [rule]}), ("rolebindings", binding)):
            self.cluster.call("POST", f"{rbac}/{plural}", {"metadata": {"name": "r"}, **body},
                              codes=(201, 409))  # fmt: skip
        eve = {"headers": {"Impersonate-User": "eve"}, "every": "1s"}
        self.schedule("eve", **eve)
        for spec in ({"overlap": "Replace"}, {"target": {"topic": {"name": "orders"}}}):
            refusal = self.schedule("more", codes=(403,), **eve, **spec)
            self.assertIn("permission to", refusal["message"])
        self.cluster.call("DELETE", f"{rbac}/rolebindings/r", codes=(200, 404))
        self.create("statemachines", "ship", self.flows, definition=topics_test.PASS)
        self.wait_reason("eve", "Paused")
        self.assertEqual(self.executions(), [])


if __name__ == "__main__":
    run_tests(__doc__)
