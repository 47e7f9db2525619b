#!/usr/bin/env python3
"""Tests Stacks after an outage of the control plane and during the pause after a restore.

Usage: stack_recovery_test.py [unittest arguments]
"""
import json
import time
import unittest

from cluster import Cluster, run_tests, wait_for
from restore_test import FLOW, MERGE, create, restore

STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
CORE = "/api/v1/namespaces/default"
DATA = {"apiVersion": "v1", "kind": "ConfigMap"}
ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount"}
SERVER = {"apiVersion": "infra.tutti.dev/v1", "kind": "Server",
          "spec": {"provider": "absent", "driftPolicy": "Repair"}}  # fmt: skip


def resources(**objects):
    return {"resources": [{"name": name, "object": body} for name, body in objects.items()]}


class StackRecovery(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(count=1))

    def status(self, name):
        return self.cluster.call("GET", f"{STACKS}/{name}").get("status", {})

    def create(self, name, **objects):
        create(self.cluster, STACKS, name, resources(**objects))
        wait_for("the Stack is ready", lambda: self.status(name).get("lastReadyGeneration"))

    def update(self, name, spec):
        stack = self.cluster.call("PATCH", f"{STACKS}/{name}", {"spec": spec}, MERGE)
        wait_for("the update is observed", lambda: self.status(name)["observedGeneration"]
                 == stack["metadata"]["generation"])  # fmt: skip

    def names(self, plural):
        items = self.cluster.call("GET", f"{CORE}/{plural}")["items"]
        return {item["metadata"]["name"] for item in items}

    def test_outage_does_not_count_toward_the_progress_deadline(self):
        self.create("s", a=DATA)
        waiting = {**DATA, "data": {"x": "${a.data.absent}"}}
        self.update("s", {**resources(a=DATA, b=waiting), "progressDeadlineSeconds": 4})
        server = self.cluster.servers["s1"]
        server.kill()
        end = time.monotonic() + 4
        wait_for("the deadline has passed", lambda: time.monotonic() > end)
        server.start(wait=True)
        wait_for("the Stack rolls back", lambda: "failure" in self.status("s"))
        self.assertGreater(time.monotonic() - end, 4)

    def test_execution_that_times_out_in_an_outage_starts_no_rollback(self):
        """The timeout reaches the Stack through a parent execution and a nested Stack."""
        cluster = self.cluster

        def machine(name, task, **fields):
            states = {"a": {"Type": "Task", "End": True, **task}}
            create(cluster, f"{FLOW}/statemachines", name,
                   {"definition": json.dumps({"StartAt": "a", "States": states, **fields})})

        machine("child", {"Resource": "work"}, TimeoutSeconds=3)
        machine("parent", {"Resource": "arn:aws:states:::states:startExecution.sync",
                           "Parameters": {"StateMachineArn": "child"}})  # fmt: skip
        run = {"apiVersion": "workflow.tutti.dev/v1", "kind": "Execution",
               "spec": {"stateMachine": "parent"}}  # fmt: skip
        nested = {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "spec": resources(other=run)}
        self.create("s", a=DATA)
        self.create("outer", b=DATA)
        self.update("s", resources(a=DATA, new=DATA, run=run))
        self.update("outer", resources(b=DATA, inner=nested))
        wait_for("the tasks", lambda: len(cluster.call("GET", f"{FLOW}/tasks")["items"]) == 2)
        cluster.servers["s1"].kill()
        cluster.servers["s1"].start(wait=True)
        wait_for("the timeout", lambda: "fail" in str(self.status("s")).lower())
        self.assertNotIn("failure", self.status("s"))
        self.assertIn("new", self.names("configmaps"))
        wait_for("the outer Stack", lambda: "Downtime" in str(self.status("outer")))
        self.update("outer", {"progressDeadlineSeconds": 1})
        wait_for("its deadline", lambda: {"checkpointTime", "failure"} & set(self.status("outer")))
        self.assertNotIn("failure", self.status("outer"))

        cluster.call("PATCH", f"{FLOW}/executions/run", {"spec": {"redrive": 1}}, MERGE)
        wait_for("the redrive", lambda: "Resolved" in str(self.status("s")))
        cluster.call("PATCH", f"{FLOW}/executions/run", {"spec": {"stop": True}}, MERGE)
        wait_for("another failure rolls back", lambda: "new" not in self.names("configmaps"))

    def test_plan_bounds_its_rows_and_network_policies_remain(self):
        policy = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
                  "spec": {"podSelector": {}}}  # fmt: skip
        self.create("isolated", a=DATA, deny=policy)
        self.create("verbose", b=DATA)
        self.cluster.ctl("cluster", "backup", f"{self.cluster.dir}/backup")
        restore(self.cluster)
        self.update("isolated", resources(a=DATA))
        spec = {"provider": "${first.status.address}", "driftPolicy": "x" * 10000}
        self.update("verbose", resources(b=DATA, first=SERVER, second={**SERVER, "spec": spec}))
        plan = self.cluster.ctl("cluster", "plan", code=2)
        self.assertRegex(plan, "networkpolicy/deny +delete")
        self.assertIn("server/second", plan)
        self.assertLess(len(plan), 5000)

    def test_budgets_wait_for_the_review(self):
        budgets = "/apis/cost.tutti.dev/v1/namespaces/default/budgets"
        self.cluster.ctl("cluster", "backup", f"{self.cluster.dir}/backup")
        restore(self.cluster)
        create(self.cluster, budgets, "month", {"amount": 1})
        self.create("later", a=DATA)
        self.assertIn("may stop its targets", self.cluster.ctl("cluster", "plan", code=2))
        self.assertNotIn("NoPrices", str(self.cluster.call("GET", budgets)))
        self.cluster.ctl("cluster", "resume", "--yes")
        wait_for("the evaluation", lambda: "NoPrices" in str(self.cluster.call("GET", budgets)))

    def test_deletions_and_rollbacks_wait_for_the_review(self):
        cluster = self.cluster
        self.create("prunes", a=DATA, old=DATA, revoked=ACCOUNT)
        self.create("fails", b=DATA)
        self.create("corrected", c=DATA)
        self.create("deleted", d=DATA)
        self.create("grows", e={**DATA, "immutable": True, "data": {"x": "1"}})
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        restore(cluster)

        self.update("prunes", resources(a=DATA))
        self.update("fails", resources(b=DATA, new=DATA, a=DATA))  # another Stack manages `a`
        self.update("corrected", resources(c=DATA, kept=DATA, a=DATA))
        self.update("grows", resources(e={**DATA, "immutable": True, "data": {"x": "2"}}, vm=SERVER,
                                       after={**DATA, "data": {"x": "${vm.status.address}"}}))
        cluster.call("DELETE", f"{STACKS}/deleted", codes=(200, 202))
        wait_for("access is revoked", lambda: "revoked" not in self.names("serviceaccounts"))
        plan = cluster.ctl("cluster", "plan", code=2)
        for row in ("configmap/old +delete by Stack default/prunes",
                    "configmap/d +delete by Stack default/deleted",
                    "configmap/e +replace by Stack default/grows",
                    "configmap/after +create by Stack default/grows",
                    "configmap/new +delete by the rollback of Stack default/fails",
                    "stack/fails +may roll back to generation 1: a: ",
                    "/vm +driftPolicy Repair, managed by Stack default/grows",
                    " 6 deletions, .* 2 rollbacks"):  # fmt: skip
            self.assertRegex(plan, row)
        self.assertNotIn("failure", self.status("fails"))
        self.assertLessEqual({"old", "new", "d"}, self.names("configmaps"))

        kept = cluster.call("GET", f"{CORE}/configmaps/kept")["metadata"]["uid"]
        self.update("corrected", resources(c=DATA, kept=DATA))
        cluster.ctl("cluster", "resume", "--yes")
        wait_for("the deletions", lambda: not {"old", "new", "d"} & self.names("configmaps"))
        self.assertEqual(cluster.call("GET", f"{CORE}/configmaps/kept")["metadata"]["uid"], kept)


if __name__ == "__main__":
    run_tests(__doc__)
