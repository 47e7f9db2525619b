#!/usr/bin/env python3
"""Tests that an API thread throttles a tenant that repeats slow requests, and no other client.

Usage: cpu_share_test.py [--seed N] [unittest arguments]
"""
import unittest

from cluster import Cluster, run_tests, wait_for

NS = "/api/v1/namespaces/default"
BINDINGS = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings"


def wide(prefix):
    data = {f"{prefix}{i}": "" for i in range(60000)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "wide"}, "data": data}


class CpuShare(unittest.TestCase):
    def test_slow_plans_are_throttled(self):
        cluster = self.enterContext(Cluster(count=1, options=("--api-threads", "1")))
        for user in ("ann", "bob"):
            cluster.issue("user", user)
        binding = {
            "metadata": {"name": "edit"},
            "roleRef": {"kind": "ClusterRole", "name": "edit"},
            "subjects": [{"kind": "User", "name": "ann"}, {"kind": "User", "name": "bob"}],
        }
        wait_for("the namespace", lambda: cluster.call("GET", NS, codes=(200, 404)).get("spec"))
        cluster.call("POST", BINDINGS, binding, codes=(201,))
        cluster.call("POST", f"{NS}/configmaps", wide("a"), codes=(201,))
        admin, ann, bob = (
            self.enterContext(cluster.client(user=user)) for user in ("admin", "ann", "bob")
        )
        plan = {"namespace": "default", "objects": [wide("b")] * 2}

        def rejection():
            self.assertEqual(bob.call("GET", f"{NS}/secrets").code, 200)
            response = ann.call("POST", "/tutti/v1/plan", plan)
            self.assertIn(response.code, (200, 429), response.text)
            return response if response.code == 429 else None

        status = wait_for("a 429", rejection, step_s=0).json
        self.assertIn("share of the server's CPU time", status["message"])
        self.assertGreaterEqual(status["details"]["retryAfterSeconds"], 1)
        self.assertEqual(bob.call("GET", f"{NS}/secrets").code, 200)
        self.assertIn("tutti_api_throttled_total 1\n", admin.call("GET", "/metrics").text)
        wait_for("the refill", lambda: ann.call("GET", f"{NS}/secrets").code == 200)


if __name__ == "__main__":
    run_tests(__doc__)
