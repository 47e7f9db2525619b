#!/usr/bin/env python3
"""Tests KPIs through tuttictl: a nested Stack is deployed, broken, reverted and scaled.

Usage: kpi_test.py [unittest arguments]
"""
import json
import time
import unittest

from cluster import Cluster, run_tests, wait_for
from ctl_test import Ctl

STACKS = "/apis/infra.tutti.dev/v1/namespaces/shop/stacks"
PODS = "/api/v1/namespaces/shop/pods"
FLOW = "workflow.tutti.dev/v1"
MERGE = {"Content-Type": "application/merge-patch+json"}


def manifest(version, kind, name, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def stack(name, inner):
    spec = {"resources": [{"name": "part", "object": inner}]}
    return manifest("infra.tutti.dev/v1", "Stack", name, spec=spec)


def kpi(name, metric, target):
    return manifest("delivery.tutti.dev/v1", "KPI", name, spec={"metric": metric, "target": target})


class Kpi(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(count=1))
        self.server = self.cluster.servers["s1"]
        self.ctl = Ctl(self.cluster, [self.server])
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}},
                          codes=(201,))  # fmt: skip
        self.committed = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 3600))

    def apply(self, *objects):
        for one in objects:
            self.ctl.ok("apply", "-n", "shop", "-f", "-", stdin=json.dumps(one))

    def deploy(self, commit, image, replicas=1):
        labels = {"app": "web"}
        web = manifest("apps/v1", "Deployment", "web", spec={
            "replicas": replicas, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels},
                         "spec": {"containers": [{"name": "c", "image": image}]}}})  # fmt: skip
        outer = stack("outer", stack("inner", web))
        outer["metadata"]["annotations"] = {"tutti.dev/commit": commit,
                                            "tutti.dev/commit-time": self.committed}  # fmt: skip
        if commit == "first":
            self.cluster.call("POST", STACKS, outer, codes=(201,))
        else:
            self.cluster.call("PATCH", f"{STACKS}/outer", outer, MERGE)

    def pods(self, image):
        return [pod for pod in self.cluster.call("GET", PODS)["items"]
                if pod["spec"]["containers"][0]["image"] == image]  # fmt: skip

    def run_good_pods_until_ready(self):
        ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}

        def is_ready():
            for pod in self.pods("good"):
                if pod["status"]["phase"] != "Running":
                    self.cluster.call("PATCH", f"{PODS}/{pod['metadata']['name']}/status",
                                      {"status": ready}, MERGE, codes=(200, 404))  # fmt: skip
            outer = self.cluster.call("GET", f"{STACKS}/outer")
            return outer["status"].get("lastReadyGeneration") == outer["metadata"]["generation"]

        wait_for("the Stack is ready", is_ready)

    def wait_samples(self, **expected):
        """Returns the report by metric once it has these numbers of samples."""

        def probe():
            items = self.cluster.call("GET", "/tutti/v1/kpi?namespace=shop")["items"]
            report = {item["metric"]: item for item in items}
            return all(report[name]["samples"] == n for name, n in expected.items()) and report

        return wait_for(f"the samples {expected}", probe, step_s=0.1)

    def execute(self, name, machine):
        self.apply(manifest(FLOW, "Execution", name, spec={"stateMachine": machine}))

    def test_from_the_first_deployment_to_the_gate(self):
        self.deploy("first", "good")
        self.run_good_pods_until_ready()
        self.deploy("second", "bad")
        wait_for("the bad pod", lambda: self.pods("bad"))
        self.deploy("revert", "good")
        self.run_good_pods_until_ready()
        for name in ("Succeed", "Fail"):
            definition = json.dumps({"StartAt": "A", "States": {"A": {"Type": name}}})
            self.apply(manifest(FLOW, "StateMachine", name.lower(),
                                spec={"definition": definition}))  # fmt: skip
            self.execute(name.lower(), name.lower())
        counts = {"DeploymentFrequency": 2, "ChangeFailureRate": 3, "TimeToRestore": 1}
        report = self.wait_samples(**counts, LeadTime=2, WorkflowSuccessRate=2, WorkflowDuration=1)
        self.assertEqual(report["ChangeFailureRate"]["text"], "33.3%")
        self.assertEqual(report["WorkflowSuccessRate"]["value"], 50)
        self.assertGreaterEqual(report["LeadTime"]["value"], 3600)
        self.assertEqual(report["Savings"]["trend"], [None] * 30)

        # Neither scaling nor a restart is a deployment. The new Stack is recorded after both.
        self.deploy("scale", "good", replicas=2)
        self.run_good_pods_until_ready()
        self.server.stop()
        self.server.start(wait=True)
        self.cluster.leader()
        self.execute("again", "succeed")
        marker = stack("marker", manifest("v1", "ConfigMap", "marker"))
        marker["metadata"]["annotations"] = {"tutti.dev/commit-time": self.committed}
        self.cluster.call("POST", STACKS, marker, codes=(201,))
        report = self.wait_samples(LeadTime=3, WorkflowDuration=2)
        self.assertEqual(report["DeploymentFrequency"]["samples"], 3)
        self.assertEqual(report["ChangeFailureRate"]["value"], 25)
        self.assertEqual(report["WorkflowSuccessRate"]["samples"], 3)
        self.assertEqual(report["Availability"]["value"], 100)

        self.check_gate()
        self.check_permissions()

    def check_gate(self):
        gate = ("kpi", "-n", "shop", "--check")
        self.assertIn("no KPI", self.ctl.fails(2, *gate))
        self.assertIn("such as 99.9%", self.ctl.fails(
            2, "apply", "-f", "-", stdin=json.dumps(kpi("a", "Availability", "1h"))))  # fmt: skip
        self.apply(kpi("up", "Availability", "99.9%"), kpi("stable", "ChangeFailureRate", "15%"),
                   kpi("thrift", "Savings", "10%"))  # fmt: skip
        table = self.ctl.ok("kpi", "-A")
        self.assertRegex(table, r"shop +stable +ChangeFailureRate +25% +4 +7d +<= 15% +Missed +0")
        self.assertRegex(table, r"thrift +Savings +no data +- +7d +>= 10% +NoData +0 +·{30}\n")
        self.assertIn("shop/stable misses its target of 15%", self.ctl.fails(2, *gate))
        self.ctl.ok(*gate, "up")
        self.assertIn("of 30 days", self.ctl.fails(2, *gate, "up", "--min-days", "30"))
        self.assertIn("has no data", self.ctl.fails(2, *gate, "up", "thrift"))
        self.ctl.ok(*gate, "up", "thrift", "--allow-no-data")
        self.assertIn("not found", self.ctl.fails(1, *gate, "up", "typo"))

        def has_metric():
            with self.cluster.pooled_client() as client:
                return 'tutti_kpis{status="Missed"} 1' in client.call("GET", "/metrics").text

        wait_for("the metric", has_metric, step_s=0.2)

    def check_permissions(self):
        self.cluster.issue("user", "ann")
        ann = Ctl(self.cluster, [self.server], "ann")
        self.assertIn("permission to list kpis", ann.fails(1, "kpi", "-n", "shop"))
        self.assertEqual(ann.json("kpi", "-A")["items"], [])
        self.apply(manifest("rbac.authorization.k8s.io/v1", "RoleBinding", "ann",
                            roleRef={"kind": "ClusterRole", "name": "tutti:pipeline"},
                            subjects=[{"kind": "User", "name": "ann"}]))  # fmt: skip
        items = wait_for("the permission", lambda: ann.json("kpi", "-A")["items"])
        self.assertEqual([item["name"] for item in items if item.get("forbidden")], ["thrift"])
        self.assertIn("costreports", ann.fails(2, "kpi", "-A", "--check", "--allow-no-data"))


if __name__ == "__main__":
    run_tests(__doc__)
