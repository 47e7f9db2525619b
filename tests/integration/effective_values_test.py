#!/usr/bin/env python3
"""Tests that admission works on the values that take effect: node ports and resource limits.

Usage: effective_values_test.py [unittest arguments]
"""
import unittest

from cluster import Cluster, run_tests, wait_for


class EffectiveValues(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))

    def setUp(self):
        self.core = "/api/v1"
        self.core = self.create("namespaces", {})
        wait_for("the ServiceAccount", lambda: self.get(f"{self.core}/serviceaccounts")["items"])

    def get(self, path):
        return self.cluster.call("GET", path)

    def create(self, resource, spec, code=201):
        """Returns the path of the new object, or the message of a rejection."""
        path, body = f"{self.core}/{resource}", {"metadata": {"generateName": "x"}, "spec": spec}
        result = self.cluster.call("POST", path, body, codes=(code,))
        return result.get("message") or f"{path}/{result['metadata']['name']}"

    def quota(self, hard):
        path = self.create("resourcequotas", {"hard": hard})
        wait_for("the quota's usage", lambda: self.get(path).get("status", {}).get("used"))

    def pod(self, *limits, code=201):
        containers = [{"name": f"c{i}", "image": "i", "resources": {"limits": one}}
                      for i, one in enumerate(limits)]  # fmt: skip
        return self.create("pods", {"containers": containers}, code)

    def test_explicit_node_ports_count_toward_a_quota(self):
        self.quota({"services.nodeports": "0"})
        spec = {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False}
        self.create("services", {**spec, "ports": [{"port": 8080}]})
        message = self.create("services", {**spec, "ports": [{"port": 81, "nodePort": 30001}]}, 403)
        self.assertIn("exceeded quota", message)

    def test_a_health_check_port_counts_if_it_is_the_only_node_port(self):
        self.quota({"services.nodeports": "1"})
        spec = {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ports": [{"port": 8081}]}
        self.create("services", spec)
        message = self.create("services", {**spec, "allocateLoadBalancerNodePorts": False}, 403)
        self.assertIn("requested: services.nodeports=1, used: services.nodeports=1", message)

    def test_an_update_keeps_or_moves_a_node_port(self):
        def update(*ports):
            service = self.get(path)
            service["spec"]["ports"] = ports
            return [p["nodePort"] for p in self.cluster.call("PUT", path, service)["spec"]["ports"]]

        port = {"name": "a", "port": 80, "nodePort": 31000}
        path = self.create("services", {"type": "NodePort", "ports": [port]})
        self.assertEqual(update({"name": "a", "port": 81}), [31000])
        self.assertEqual(update({"name": "b", "port": 81}), [31000])
        self.assertEqual(update({"name": "b", "port": 81}, port).index(31000), 1)

    def test_a_node_port_that_the_type_does_not_use_is_rejected(self):
        def update(code, **spec):
            service = self.get(path)
            service["spec"].update(spec)
            del service["metadata"]["resourceVersion"]  # a controller writes the status
            return self.cluster.call("PUT", path, service, codes=(code,))

        forbidden = "spec.ports[0].nodePort: Forbidden: may not be used when `type` is 'ClusterIP'"
        ports, other = ([{"port": 8082, "nodePort": number}] for number in (31001, 31002))
        self.assertIn(forbidden, self.create("services", {"ports": ports}, 422))
        spec = {"type": "NodePort", "ports": ports, "healthCheckNodePort": 31003}
        self.assertIn("may only be set when", self.create("services", spec, 422))
        spec.update(type="LoadBalancer", externalTrafficPolicy="Local")
        path = self.create("services", spec)
        self.assertIn(forbidden, update(422, type="ClusterIP", ports=other)["message"])
        self.assertNotIn("odePort", str(update(200, type="ClusterIP")["spec"]))
        self.assertIn(forbidden, update(422, ports=ports)["message"])

    def test_an_empty_node_port_is_unset(self):
        """Helm charts render `nodePort: null` or 0 regardless of the type."""
        for empty in 0, None:
            spec = {"ports": [{"port": 80, "nodePort": empty}], "healthCheckNodePort": empty}
            path = self.create("services", spec)
            for kind in "ClusterIP", "NodePort", "ClusterIP":
                service = self.get(path) | {"spec": spec | {"type": kind}}
                port = self.cluster.call("PUT", path, service, codes=(200,))["spec"]["ports"][0]
                self.assertEqual("nodePort" in port, kind == "NodePort")

    def test_a_stack_may_have_a_node_port_that_the_type_does_not_use(self):
        service = {"apiVersion": "v1", "kind": "Service",
                   "spec": {"ports": [{"port": 80, "nodePort": 31004}]}}  # fmt: skip
        self.core = self.core.replace("/api/v1", "/apis/infra.tutti.dev/v1")
        path = self.create("stacks", {"resources": [{"name": "web", "object": service}]})
        wait_for("the Stack is ready", lambda: "Synced" in str(self.get(path)), 30)

    def test_a_zero_limit_does_not_satisfy_a_quota(self):
        self.quota({"limits.memory": "1Gi"})
        self.assertIn("must specify limits.memory", self.pod({"memory": "0"}, code=403))
        self.pod({"memory": "1Mi"})

    def test_a_zero_limit_does_not_satisfy_a_maximum(self):
        names = "cpu", "memory", "ephemeral-storage"
        maximum = dict.fromkeys((*names, "example.com/gpu"), "8")
        self.create("limitranges", {"limits": [{"type": "Container", "max": maximum}]})
        for name in names:
            self.assertIn(f"maximum {name}", self.pod({name: "0"}, code=403))
        self.pod({"example.com/gpu": "0"})

    def test_the_maximum_of_a_pod_requires_a_limit_on_each_container(self):
        self.create("limitranges", {"limits": [{"type": "Pod", "max": {"memory": "1Gi"}}]})
        self.assertIn("No limit is specified", self.pod({"memory": "1Mi"}, {}, code=403))
        self.pod({"memory": "1Mi"}, {"memory": "1Mi"})


if __name__ == "__main__":
    run_tests(__doc__)
