#!/usr/bin/env python3
"""Tests that a tenant cannot leave the nodes of its namespace or enter those of another.

Usage: node_isolation_test.py [--seed N] [unittest arguments]
"""
from cluster import run_tests, wait_for
from deputy import DeputyTest, named

SELECTOR = "scheduler.alpha.kubernetes.io/node-selector"
CONTAINERS = [{"name": "c", "image": "i"}]
NODES = {"a-other": {"pool": "other"}, "b-own": {"pool": "own"},
         "c-dedicated": {"pool": "own", "tutti.dev/dedicated-namespace": "victim"}}  # fmt: skip


def pod(**spec):
    return {"metadata": {"generateName": "p-"}, "spec": {"containers": CONTAINERS, **spec}}


class NodeIsolation(DeputyTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for name, labels in NODES.items():
            node = {"metadata": {"name": name, "labels": labels}}
            cls.cluster.call("POST", "/api/v1/nodes", node, codes=(201,))

    def setUp(self):
        super().setUp()
        self.namespace = f"/api/v1/namespaces/{self.ns}"
        self.pods = f"{self.namespace}/pods"
        self.grant_admin()
        wait_for("the namespace has tenants",
                 lambda: "tutti.dev/tenants" in self.send("GET", self.namespace).text)  # fmt: skip

    def select(self, text, code=200, user="admin"):
        patch = {"metadata": {"annotations": {SELECTOR: text}}}
        self.assertEqual(self.send("PATCH", self.namespace, patch, user).code, code, text)

    def test_new_pods_get_the_selector_and_cannot_drop_it(self):
        self.select("pool=own, disk = ssd")
        self.select(None, 403, "ann")
        gated = pod(nodeSelector={"pool": "own", "a": "b"}, schedulingGates=[{"name": "g"}])
        created = self.call("POST", self.pods, gated, "ann")
        self.assertEqual(created["spec"]["nodeSelector"], {"pool": "own", "disk": "ssd", "a": "b"})
        for spec in ({"nodeSelector": {"pool": None}}, {"nodeName": "a-other"}):
            path = f"{self.pods}/{created['metadata']['name']}"
            self.assertEqual(self.send("PATCH", path, {"spec": spec}, "ann").code, 422)
        self.forbidden("conflicts with its namespace", "POST", self.pods,
                       pod(nodeSelector={"pool": "other"}), "ann")  # fmt: skip

    def test_recreated_priority_class_warns_about_the_workloads_of_tenants(self):
        classes = "/apis/scheduling.k8s.io/v1/priorityclasses"

        def warns(name, value):
            response = self.send("POST", classes, named(name, value=value))
            self.assertEqual(response.code, 201, response.text)
            return f"replicasets r in the namespace {self.ns}" in str(response.headers)

        self.assertFalse(warns("standard", 0))
        template = {**pod(priorityClassName="standard"), "metadata": {"labels": {"a": "b"}}}
        self.call("POST", self.path("apps", "replicasets"), named("r", spec={
            "replicas": 0, "selector": {"matchLabels": {"a": "b"}}, "template": template}), "ann")
        self.call("DELETE", f"{classes}/standard")
        self.assertFalse(warns("stand", 1000))
        self.assertTrue(warns("standard", 1000))

    def test_node_name_must_match_the_selector(self):
        self.select("pool=own")
        self.call("POST", self.pods, pod(nodeName="b-own"), "ann")
        for name in ("a-other", "not-registered"):
            self.forbidden("node selector pool=own", "POST", self.pods, pod(nodeName=name), "ann")

    def test_only_an_administrator_enters_a_dedicated_node(self):
        self.forbidden("is dedicated to", "POST", self.pods, pod(nodeName="c-dedicated"), "ann")
        self.call("POST", self.pods, pod(nodeName="a-other"), "ann")
        self.call("POST", "/api/v1/namespaces/default/pods", pod(nodeName="c-dedicated"))

    def test_tenant_cannot_name_a_node_before_it_registers(self):
        self.forbidden("a registered node", "POST", self.pods, pod(nodeName="later"), "ann")
        self.call("POST", self.pods, pod(nodeName="later"))
        template = {**pod(nodeName="later"), "metadata": {"labels": {"a": "b"}}}
        sets = self.path("apps", "replicasets")
        self.call("POST", sets, named("r", spec={
            "selector": {"matchLabels": {"a": "b"}}, "template": template}), "ann")  # fmt: skip
        wait_for("the rejection", lambda: "a registered node" in self.send("GET", sets).text)

    def test_volumes_are_provisioned_only_on_the_nodes_of_the_namespace(self):
        def claim(node, expected):
            self.call("POST", f"{self.namespace}/persistentvolumeclaims", {
                "metadata": {"name": node,
                             "annotations": {"volume.kubernetes.io/selected-node": node}},
                "spec": {"accessModes": ["ReadWriteOnce"],
                         "resources": {"requests": {"storage": "1"}}}}, "ann")  # fmt: skip
            events = f"{self.namespace}/events?fieldSelector=involvedObject.name%3D{node}"
            wait_for(expected, lambda: expected in self.send("GET", events).text)

        claim("c-dedicated", "is not available")
        self.select("pool=own")
        claim("a-other", "is not available")
        claim("b-own", "ProvisioningSucceeded")

    def test_invalid_selector_is_rejected(self):
        for text in ("pool", "pool!=a", "a=b,", "a=b=c", "a=b,a=c", "a=b\n", "a in (b)", " "):
            self.select(text, 422)
        self.select("")

    def test_daemon_set_follows_the_selector_and_keeps_its_pods(self):
        def nodes():
            return sorted(item["spec"]["nodeName"] for item in self.call("GET", self.pods)["items"]
                          if "deletionTimestamp" not in item["metadata"])  # fmt: skip

        self.select("pool=own")
        template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": CONTAINERS}}
        self.call("POST", self.path("apps", "daemonsets"), named("d", spec={
            "selector": {"matchLabels": {"a": "b"}}, "template": template}), "ann")  # fmt: skip
        self.assertEqual(wait_for("a pod exists", nodes), ["b-own"])
        self.select("pool=other")
        wait_for("the other node has a pod", lambda: "a-other" in nodes())
        self.assertEqual(nodes(), ["a-other", "b-own"])


if __name__ == "__main__":
    run_tests(__doc__)
