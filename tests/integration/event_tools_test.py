#!/usr/bin/env python3
"""tuttictl events tail, trace and graph, and the views behind them."""
import json
import os
import subprocess
import threading

from cluster import HANG_S, run_tests
from topics_test import PASS, Base, event

PULL = {"pull": True}


def of_type(*types):
    return {"pattern": {"type": list(types)}}


class EventToolsTest(Base):
    def graph(self):
        return json.loads(self.ctl("events", "graph", "-o", "json"))

    def warnings(self, reason):
        return [w["message"] for w in self.graph()["warnings"] if w["reason"] == reason]

    def outcomes(self, name):
        (item,) = json.loads(self.ctl("events", "trace", name, "-o", "json"))["items"]
        return {one["name"]: (one["outcome"], one["detail"]) for one in item["subscriptions"]}

    def test_tail_prints_and_follows(self):
        self.publish(*(event(n, data={"n": n}) for n in range(12)))
        lines = self.ctl("events", "tail", "orders", "--no-follow").splitlines()
        self.assertEqual(len(lines), 10)
        self.assertRegex(lines[0], r'^2 \S+ t id=2 source=/shop {"n":2}$')
        lines = self.ctl("events", "tail", "orders", "--no-follow", "--from", "11", "-o", "json")
        self.assertEqual(json.loads(lines)["event"]["id"], "11")
        command = [f"{self.cluster.build}/tuttictl", "events", "tail", "orders", "--last", "1",
                   "-n", self.ns]  # fmt: skip
        environment = dict(os.environ, KUBECONFIG=f"{self.cluster.dir}/admin.kubeconfig")
        with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as tail:
            watchdog = threading.Timer(HANG_S, tail.kill)
            watchdog.start()
            try:
                self.assertIn("id=11", tail.stdout.readline())
                self.publish(event("new"))
                self.assertIn("id=new", tail.stdout.readline())
            finally:
                watchdog.cancel()
                tail.kill()

    def test_trace_names_every_outcome(self):
        self.create("statemachines", "ship", self.flows, definition=PASS)
        self.respond("dead", lambda _: 400)
        self.respond("down", lambda _: 503)
        self.subscribe("dead")
        self.subscribe("down")
        self.subscribe("flow", {"workflow": {"stateMachine": "ship"}})
        self.subscribe("large", filter={"pattern": {"data": {"total": [{"numeric": [">", 9]}]}}})
        self.subscribe("pull", PULL)
        self.publish(event('a"é', data={"total": 1}))
        self.subscribe("late")
        self.wait_status("dead", deadLetters=1)
        self.wait_status("down", retrying=1)
        self.wait_status("flow", delivered=1)
        found = self.outcomes('a"é')
        self.assertEqual({name: outcome for name, (outcome, _) in found.items()},
                         {"dead": "DeadLetter", "down": "Retrying", "flow": "Delivered",
                          "large": "FilteredOut", "pull": "Pending",
                          "late": "Skipped"})  # fmt: skip
        self.assertIn("400", found["dead"][1])
        self.assertIn("data.total", found["large"][1])
        self.assertIn(self.executions()[0]["metadata"]["name"], found["flow"][1])
        self.respond("dead", lambda _: 204)
        self.ctl("events", "redrive", "dead")
        self.wait_status("dead", delivered=1)
        self.assertRegex(self.ctl("events", "trace", 'a"é'), r"dead +Delivered")
        self.publish(event("other", data={"id": "inner"}))
        self.cluster.ctl("events", "trace", "inner", "-n", self.ns, code=5)

    def test_graph_finds_loops_by_type(self):
        self.subscribe("pay", PULL, filter=of_type("placed"),
                       emits=[{"topic": "orders", "type": "paid"}])  # fmt: skip
        self.subscribe("ship", PULL, filter=of_type({"prefix": "pai"}))
        self.publish(event(1, type="placed"))
        self.assertEqual(self.ctl("events", "graph", "--strict").splitlines(),
                         ["Topic/orders", "  <- Subscription/pay: paid",
                          "  <- Publisher/admin: placed", "  -> Subscription/pay",
                          "  -> Subscription/ship"])  # fmt: skip
        entry = {"EventBusName": "orders", "Source": "s", "DetailType": "placed", "Detail": {}}
        task = {"Type": "Task", "Resource": "arn:aws:states:::events:putEvents", "End": True,
                "Parameters": {"Entries": [entry]}}  # fmt: skip
        branch = {"StartAt": "B", "States": {"B": task}}
        fork = {"Type": "Parallel", "End": True, "Branches": [branch]}
        self.create("statemachines", "again", self.flows,
                    definition=json.dumps({"StartAt": "A", "States": {"A": fork}}))  # fmt: skip
        self.subscribe("again", {"workflow": {"stateMachine": "again"}}, format="EventBridge",
                       filter={"pattern": {"detail-type": ["paid"]}})  # fmt: skip
        self.assertEqual(self.warnings("Loop"), [
            "events may circulate: Subscription/pay -> Topic/orders (paid) -> StateMachine/again"
            " -> Topic/orders (placed) -> Subscription/pay"])  # fmt: skip
        self.cluster.ctl("events", "graph", "--strict", "-n", self.ns, code=2)

    def test_graph_follows_forwarding_and_sources(self):
        self.create("topics", "copy")
        self.subscribe("there", {"topic": {"name": "copy"}}, filter=of_type("a"))
        self.subscribe("other", {"topic": {"name": "orders"}}, "copy", filter=of_type("b"))
        self.assertEqual(self.warnings("Loop"), [])
        self.subscribe("back", {"topic": {"name": "orders"}}, "copy")
        self.assertEqual(len(self.warnings("Loop")), 1)
        self.create("topics", "runs")
        self.create("objectsources", "runs", apiVersion="workflow.tutti.dev/v1", kind="Execution",
                    topic="runs")  # fmt: skip
        self.subscribe("run", {"workflow": {"stateMachine": "m"}}, "runs")
        self.assertIn("ObjectSource/runs", "".join(self.warnings("Loop")))

    def test_graph_warns_of_loose_ends(self):
        self.subscribe("typo", {"service": {"name": "absent"}}, filter=of_type("palced"))
        self.publish(event(1, type="placed"))
        message = "no Subscription of Topic/orders receives placed from Publisher/admin"
        self.assertEqual(self.warnings("Unconsumed"), [message])
        self.assertEqual(self.warnings("Missing"), ["Service/absent does not exist"])
        self.assertIn("Subscription/typo", self.warnings("Unmatched")[0])

    def test_graph_stops_amid_costly_patterns(self):
        costly = of_type({"wildcard": "*" + "a" * 2000 + "b"})
        self.create("topics", "copy")
        for n in range(300):
            self.subscribe(f"costly{n}", {"topic": {"name": "copy"}}, filter=costly)
        self.subscribe("last", {"topic": {"name": "copy"}},
                       emits=[{"topic": "orders", "type": "a" * 30_000}])  # fmt: skip
        graph = self.graph()
        self.assertTrue(graph["truncated"])
        edges = [(edge["from"], edge["to"]) for edge in graph["edges"]]
        self.assertIn(("Subscription/last", "Topic/orders"), edges)
        self.assertNotIn(("Subscription/last", "Topic/copy"), edges)

    def test_views_need_the_permission_to_read_events(self):
        self.publish(event(1, type="confidential"))
        eve, views = {"Impersonate-User": "eve"}, "/tutti/v1/events"
        paths = [f"{views}/{view}?namespace={self.ns}&id=1" for view in ("graph", "trace")]
        for path in paths:
            self.assertIn("confidential", json.dumps(self.cluster.call("GET", path)))
            self.cluster.call("GET", path, None, eve, (403,))
        rbac = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.ns}"
        rules = [{"apiGroups": ["events.tutti.dev"], "verbs": ["list"],
                  "resources": ["subscriptions", "topics"]}]  # fmt: skip
        binding = {"metadata": {"name": "r"}, "subjects": [{"kind": "User", "name": "eve"}],
                   "roleRef": {"kind": "Role", "name": "r"}}  # fmt: skip
        self.cluster.call("POST", f"{rbac}/roles", {"metadata": {"name": "r"}, "rules": rules},
                          codes=(201, 409))  # fmt: skip
        self.cluster.call("POST", f"{rbac}/rolebindings", binding, codes=(201, 409))
        for path in paths:
            self.assertNotIn("confidential", json.dumps(self.cluster.call("GET", path, None, eve)))


if __name__ == "__main__":
    run_tests(__doc__)
