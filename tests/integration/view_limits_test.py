#!/usr/bin/env python3
"""Tests that a tenant's objects and request bodies cannot make a view occupy an API thread, or hide
the objects of other tenants. Each case compares the server's CPU time, not the elapsed time.

Usage: view_limits_test.py [unittest arguments]
"""
import json
import os
import unittest

from cluster import Cluster, run_tests

RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
CPU_S_MAX = 2


def compact(value):
    return json.dumps(value, separators=(",", ":"))


def wide(count):
    return {f"{i:05x}": 0 for i in range(count)}


def definition(schema, versions=1):
    schema = {"openAPIV3Schema": {"type": "object", **schema}}
    served = [{"name": f"v{i + 1}", "served": True, "storage": i == 0, "schema": schema}
              for i in range(versions)]  # fmt: skip
    return {"metadata": {"name": "as.example.com"},
            "spec": {"group": "example.com", "scope": "Namespaced", "versions": served,
                     "names": {"plural": "as", "kind": "A"}}}  # fmt: skip


class ViewLimits(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))

    def create(self, path, name, **fields):
        self.cluster.call("POST", path, {"metadata": {"name": name}, **fields}, codes=(201,))

    def user(self, name):
        self.cluster.issue("user", name)
        self.create(f"{RBAC}/rolebindings", name, roleRef={"kind": "ClusterRole", "name": "edit"},
                    subjects=[{"kind": "User", "name": name}])  # fmt: skip
        return name

    def cheap(self, *request, user="admin"):
        """Sends a request, checks the CPU time that it took, and returns the response."""
        stat = f"/proc/{self.cluster.leader().process.pid}/stat"

        def cpu_s():
            with open(stat, encoding="ascii") as file:
                fields = file.read().rpartition(")")[2].split()
            return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

        with self.cluster.client(user=user) as client:
            began_s = cpu_s()
            response = client.call(*request)
        self.assertLess(cpu_s() - began_s, CPU_S_MAX)
        return response

    def test_reads_that_are_expensive_to_authorize(self):
        rule = {"verbs": ["get"], "apiGroups": [""], "resources": ["services"],
                "resourceNames": ["a"]}  # fmt: skip
        for name in ("a", "b", "c"):
            self.create(f"{RBAC}/roles", name, rules=[rule] * 8000)
            self.create(f"{RBAC}/rolebindings", name, roleRef={"kind": "Role", "name": name},
                        subjects=[{"kind": "User", "name": "slow"}])  # fmt: skip
        backends = [{"service": {"name": f"s{i}", "port": {"number": 1}}} for i in range(11000)]
        paths = [{"path": "/", "pathType": "Prefix", "backend": one} for one in backends]
        ingresses = "/apis/networking.k8s.io/v1/namespaces/default/ingresses"
        self.create(ingresses, "wide",
                    spec={"ingressClassName": "other", "rules": [{"http": {"paths": paths}}]})
        graph = self.cheap("GET", f"{ingresses}/wide/graph", user=self.user("slow")).json
        self.assertEqual(graph["truncated"], len(graph["nodes"]) <= len(paths))

    def test_objects_in_a_stack_that_are_expensive_to_validate(self):
        """The objects of a Stack are validated even if its author may not create them."""
        user = self.user("author")
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks?dryRun=All"
        items = {"type": "integer", "allOf": [{"minimum": 0}] * 300}
        costly = {"type": "array", "items": items, "default": [1] * 3000}
        limit = {"type": "Container", "max": wide(14000), "min": {"00000": 1}}
        for code, version, kind, fields in (
            (422, "v1", "LimitRange", {"spec": {"limits": [limit]}}),
            (422, "v1", "ResourceQuota", {"spec": {"hard": wide(15000), "scopes": ["a"] * 30000}}),
            (422, "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration",
             {"webhooks": [{"name": "a"}] * 9000}),
            (403, "apiextensions.k8s.io/v1", "CustomResourceDefinition",
             definition({"properties": {"a": costly}}, versions=16)),
        ):  # fmt: skip
            resource = {"name": "a", "object": {"apiVersion": version, "kind": kind, **fields}}
            body = {"metadata": {"name": "wide"}, "spec": {"resources": [resource]}}
            with self.subTest(kind):
                self.assertEqual(self.cheap("POST", stacks, body, user=user).code, code)

    def test_definitions_that_are_expensive_to_draw(self):
        for states in ({**wide(90000), "A": {"Choices": [{"Next": "zzzzz"}] * 5000}},
                       {"A": {}, "é" * 60000: {"Choices": [{"Next": "A"}] * 8000}}):  # fmt: skip
            body = {"definition": compact({"StartAt": "A", "States": states})}
            result = self.cheap("POST", "/tutti/v1/workflows/validate", body).json
            self.assertEqual((result["valid"], result["graphTruncated"]), (False, True))

    def test_a_mock_with_many_members(self):
        task = {"Type": "Task", "Resource": "work", "Next": "A",
                "Catch": [{"ErrorEquals": ["Never"], "Next": "End"}]}  # fmt: skip
        states = {"A": task, "End": {"Type": "Succeed"}}
        body = {"definition": compact({"StartAt": "A", "States": states}),
                "mocks": [{**wide(120000), "state": "A", "output": "1"}]}  # fmt: skip
        self.assertIn("2000 steps", self.cheap("POST", "/tutti/v1/workflows/test", body).text)

    def test_endless_retries_with_the_most_error_names(self):
        retry = [{"ErrorEquals": [name.rjust(900, "x") for name in wide(999)]},
                 {"ErrorEquals": ["Again"], "MaxAttempts": 99999, "BackoffRate": 1}]  # fmt: skip
        states = {"A": {"Type": "Task", "Resource": "work", "End": True, "Retry": retry}}
        body = {"definition": compact({"StartAt": "A", "States": states}),
                "mocks": [{"state": "A", "error": "Again"}]}  # fmt: skip
        self.assertEqual(self.cheap("POST", "/tutti/v1/workflows/test", body).code, 413)

    def test_deeply_indented_yaml(self):
        path, data = "/apis/apps/v1/namespaces/default/controllerrevisions", "a\n" * 300000
        for _ in range(58):
            data = {"a": data}
        for i in range(8):
            self.create(path, f"r{i}", data=data, revision=1)
        self.assertEqual(self.cheap("GET", path, None, {"Accept": "application/yaml"}).code, 200)

    def test_large_approvals_do_not_hide_those_of_another_namespace(self):
        path = "/apis/workflow.tutti.dev/v1/namespaces/{}/approvals"
        self.create("/api/v1/namespaces", "attacker")
        for i in range(130):
            self.create(path.format("attacker"), f"a{i}", spec={"input": "x" * 200000})
        self.create(path.format("default"), "wanted", spec={"title": "Refund"})
        inbox = self.cheap("GET", "/tutti/v1/approvals").json
        self.assertIn("wanted", [item["name"] for item in inbox["items"]])
        self.assertIn("namespace attacker", inbox["incomplete"])
        response = self.cheap("GET", "/tutti/v1/approvals", user=self.user("confined"))
        self.assertEqual(response.json["pending"], 1)
        self.assertNotIn("attacker", response.text)


if __name__ == "__main__":
    run_tests(__doc__)
