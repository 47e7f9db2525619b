#!/usr/bin/env python3
"""Tests that an API thread throttles a tenant that repeats slow requests, and no other client.

Usage: cpu_share_test.py [--seed N] [unittest arguments]
"""
import unittest

from cluster import Client, Cluster, free_ports, run_tests, wait_for
from states import States

NS = "/api/v1/namespaces/default"
BINDINGS = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings"


def wide(prefix):
    data = {f"{prefix}{i}": "" for i in range(60000)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "wide"}, "data": data}


class CpuShare(unittest.TestCase):
    def setUp(self):
        port = free_ports(1)[0]
        options = ("--api-threads", "1", "--workflow-listen", f"127.0.0.1:{port}")
        cluster = self.cluster = self.enterContext(Cluster(count=1, options=options))
        cluster.issue("user", "bob")
        wait_for("the namespace", lambda: cluster.call("GET", NS, codes=(200, 404)).get("spec"))
        subjects = [{"kind": "User", "name": "bob"}]
        for name in ("planner", "signer"):
            account = {"metadata": {"name": name}}
            cluster.call("POST", f"{NS}/serviceaccounts", account, codes=(201,))
            subjects.append({"kind": "ServiceAccount", "name": name, "namespace": "default"})
        role = {"kind": "ClusterRole", "name": "edit"}
        binding = {"metadata": {"name": "edit"}, "roleRef": role, "subjects": subjects}
        cluster.call("POST", BINDINGS, binding, codes=(201,))
        cluster.call("POST", f"{NS}/configmaps", wide("a"), codes=(201,))
        token = cluster.call("POST", f"{NS}/serviceaccounts/planner/token", {}, codes=(201,))
        self.bearer = {"Authorization": f"Bearer {token['status']['token']}"}
        printed = cluster.ctl("access-key", "create", "signer", "--name", "key")
        key = [line.partition("=")[2] for line in printed.splitlines()]
        self.signer = States(self.enterContext(Client(port, cluster.context(""))), *key)

    def test_service_accounts_of_a_namespace_are_throttled_together(self):
        admin, planner, bob = (
            self.enterContext(self.cluster.client(user=user)) for user in ("admin", "", "bob")
        )
        plan = {"namespace": "default", "objects": [wide("b")] * 2}

        def send_plan():
            self.assertEqual(bob.call("GET", f"{NS}/secrets").code, 200)
            response = planner.call("POST", "/tutti/v1/plan", plan, self.bearer)
            self.assertIn(response.code, (200, 429), response.text)
            return response.json if response.code == 429 else None

        def is_signer_throttled():
            send_plan()
            return self.signer.call("ListStateMachines")[1].get("__type") == "ThrottlingException"

        status = wait_for("a 429", send_plan, step_s=0)
        self.assertIn("share of the server's CPU time", status["message"])
        self.assertGreaterEqual(status["details"]["retryAfterSeconds"], 1)
        self.assertIn("tutti_api_throttled_total 1\n", admin.call("GET", "/metrics").text)
        wait_for("a ThrottlingException", is_signer_throttled, step_s=0)
        wait_for("the refill", lambda: self.signer.call("ListStateMachines")[0] == 200)


if __name__ == "__main__":
    run_tests(__doc__)
