#!/usr/bin/env python3
"""Tests reads and writes of custom resources that predate their kind's conversion webhook.

Usage: conversion_test.py [--seed N] [unittest arguments]
"""
import json
import unittest
import unittest.mock

from api_server import Watch
from cluster import Cluster, free_ports, run_tests, wait_for
from webhooks_test import MAPS, Webhook

RBAC = "/apis/rbac.authorization.k8s.io/v1"


class NewVersion(unittest.TestCase):
    """Adds v2 and a conversion webhook to a kind that has objects."""

    CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
    MERGE = {"Content-Type": "application/merge-patch+json"}

    @classmethod
    def setUpClass(cls):
        (port,) = free_ports(1)
        cls.webhook = Webhook(port)
        cls.cluster = cls.enterClassContext(Cluster(1, options=["--egress", f"127.0.0.1:{port}"]))

    def setUp(self):
        self.webhook.is_broken = False
        self.group = self._testMethodName.replace("_", "-") + ".example.com"
        self.client = self.enterContext(self.cluster.client())
        self.v1, self.v2 = (f"/apis/{self.group}/v{n}/namespaces/default/doors" for n in (1, 2))
        spec = {"group": self.group, "scope": "Namespaced",
                "names": {"plural": "doors", "kind": "Door"},
                "versions": [self.version("v1", True, "hostPort")]}  # fmt: skip
        self.must("POST", self.CRDS, {"metadata": {"name": f"doors.{self.group}"}, "spec": spec})

    @staticmethod
    def version(name, is_storage, *fields, served=True):
        schema = {"type": "object", "properties": {field: {"type": "string"} for field in fields}}
        return {"name": name, "served": served, "storage": is_storage,
                "selectableFields": [{"jsonPath": f".{fields[0]}"}],
                "schema": {"openAPIV3Schema": schema}}  # fmt: skip

    def must(self, method, path, body=None, headers=None):
        response = self.client.call(method, path, body, headers)
        self.assertLess(response.code, 300, response.text)
        return response.json

    def add_v2(self, fields=("host", "port"), serves_v1=True, stores_v1=False):
        client = {"url": f"https://127.0.0.1:{self.webhook.port}/convert",
                  "caBundle": self.webhook.bundle}  # fmt: skip
        spec = {"versions": [self.version("v1", stores_v1, "hostPort", served=serves_v1),
                             self.version("v2", not stores_v1, *fields)],
                "conversion": {"strategy": "Webhook", "webhook": {
                    "clientConfig": client, "conversionReviewVersions": ["v1"]}}}  # fmt: skip
        self.must("PATCH", f"{self.CRDS}/doors.{self.group}", {"spec": spec}, self.MERGE)
        wait_for("v2", lambda: self.client.call("GET", f"/apis/{self.group}/v2").code == 200)

    def create(self, name, value="x:1", **metadata):
        self.must("POST", self.v1, {"metadata": {"name": name, **metadata}, "hostPort": value})

    def watch(self, query):
        watch = Watch(self.client.open(), f"{self.v2}?watch=1&{query}")
        self.addCleanup(watch.close)
        return watch

    def test_reads(self):
        expected = [(f"h{i:03}", str(i), None) for i in range(100)]  # more than one chunk
        for host, port, _ in expected:
            self.create(host, f"{host}:{port}")
        self.add_v2()

        def fields(doors):
            return [(door.get("host"), door.get("port"), door.get("hostPort")) for door in doors]

        self.assertEqual(fields([self.must("GET", f"{self.v2}/h007")]), [expected[7]])
        listed = self.must("GET", self.v2)
        self.assertEqual(fields(listed["items"]), expected)
        self.assertEqual(fields(self.must("GET", f"{self.v2}?limit=3")["items"]), expected[:3])
        selected = self.must("GET", f"{self.v2}?fieldSelector=host%3Dh099")["items"]
        self.assertEqual(fields(selected), expected[99:])
        watch = self.watch("fieldSelector=metadata.name%3Dh001")
        self.assertEqual(fields([watch.next()["object"]]), [expected[1]])
        watch = self.watch(f"resourceVersion={listed['metadata']['resourceVersion']}")
        self.must("DELETE", f"{self.v2}?fieldSelector=host%3Dh002")
        event = watch.next()
        self.assertEqual((event["type"], fields([event["object"]])), ("DELETED", [expected[2]]))

    def test_writes(self):
        for name in "abc":
            self.create(name)
        self.add_v2()
        self.must("PATCH", f"{self.v2}/a", {"metadata": {"labels": {"a": "b"}}}, self.MERGE)
        self.must("PUT", f"{self.v2}/b", {**self.must("GET", f"{self.v2}/b"), "port": "2"})
        applied = {"apiVersion": f"{self.group}/v2", "kind": "Door", "metadata": {"name": "c"},
                   "host": "y"}  # fmt: skip
        self.must("PATCH", f"{self.v2}/c?fieldManager=t&force=true", applied,
                  {"Content-Type": "application/apply-patch+yaml"})  # fmt: skip
        values = [door["hostPort"] for door in self.must("GET", self.v1)["items"]]
        self.assertEqual(values, ["x:1", "x:2", "y:1"])

    def test_broken_webhook(self):
        self.create("a")
        self.add_v2()
        self.webhook.is_broken = True
        for method, path, body in (("GET", "/a", None), ("GET", "", None), ("PATCH", "/a", {})):
            response = self.client.call(method, self.v2 + path, body, self.MERGE)
            self.assertEqual(response.code, 500, response.text)
            self.assertIn("failed: broken", response.json["message"])
        event = self.watch("").next()
        self.assertEqual((event["type"], event["object"]["code"]), ("ERROR", 500))
        self.assertEqual(self.must("GET", f"{self.v1}/a")["hostPort"], "x:1")

    def test_list_names_an_object_that_fails_to_convert(self):
        for i in range(100):  # more than one chunk
            self.create(f"a{i}")
        self.create("b", "unconvertible")
        self.add_v2()
        everywhere = f"/apis/{self.group}/v2/doors"
        response = self.client.call("GET", f"{everywhere}?limit=500", None, {  # as kubectl does
            "Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"})  # fmt: skip
        self.assertEqual(response.code, 500, response.text)
        self.assertRegex(response.json["message"], "default/b: .* failed: broken")
        # Permission to list by name does not extend to the names of other objects.
        by_name = self.client.call("GET", f"{everywhere}?fieldSelector=metadata.name%3Da")
        self.assertNotIn("default/b", by_name.text)
        self.must("DELETE", f"{self.v1}/b")
        self.assertEqual(len(self.must("GET", everywhere)["items"]), 100)

    def test_a_tenant_cannot_take_the_calls_of_lists_and_administrators(self):
        for name in "abcdefghijklmnop":  # more than the 12 concurrent calls that remain
            self.create(name)
        self.add_v2()
        rules = [{"apiGroups": [self.group], "resources": ["*"], "verbs": ["get", "list"]}]
        self.must("POST", f"{RBAC}/clusterroles", {"metadata": {"name": "doors"}, "rules": rules})
        for user, path in ("tenant", "namespaces/default/role"), ("operator", "clusterrole"):
            self.cluster.issue("user", user)
            self.must("POST", f"{RBAC}/{path}bindings", {
                "metadata": {"name": user}, "subjects": [{"kind": "User", "name": user}],
                "roleRef": {"kind": "ClusterRole", "name": "doors"}})  # fmt: skip
        share, held, respond = 48, [], self.webhook.respond

        def hold(path, request):
            if len(held) < share:
                held.append(request)
                self.webhook.releases.wait()
            return respond(path, request)

        self.enterContext(unittest.mock.patch.object(self.webhook, "respond", hold))
        self.addCleanup(self.webhook.releases.set)
        for _ in range(share):
            connection = self.cluster.client(user="tenant").open()
            self.addCleanup(connection.close)
            connection.request("GET", f"{self.v2}/a")
        wait_for("the calls", lambda: len(held) == share)
        for user, path, code in (("tenant", self.v2, 429), ("admin", self.v2, 200),
                                 ("operator", f"/apis/{self.group}/v2/doors", 200)):  # fmt: skip
            with self.subTest(user), self.cluster.client(user=user) as client:
                self.assertEqual(client.call("GET", path).code, code)

    def test_escaped_response(self):
        self.create("a", "<" * 1_000_000 + ":1")
        self.add_v2()
        self.assertEqual(len(self.must("GET", self.v2)["items"][0]["host"]), 1_000_000)
        self.assertEqual(len(self.watch("").next()["object"]["host"]), 1_000_000)

    def calls(self):
        """Returns the number of conversions of this test's kind."""
        return sum(request["desiredAPIVersion"].startswith(f"{self.group}/")
                   for request in self.webhook.requests_to("/convert"))  # fmt: skip

    def test_list_converts_large_objects_singly(self):
        for name in "abcdef":
            self.create(name, "x" * 300_000 + ":1")
        self.add_v2()
        self.must("GET", f"{self.v2}?limit=1")
        self.assertLessEqual(self.calls(), 2)  # the page and the object that ends it

    def test_watch_retains_no_conversion(self):
        self.create("a")
        self.add_v2()
        watch = self.watch("")
        self.assertEqual(watch.next()["type"], "ADDED")
        calls = self.calls()
        self.must("DELETE", f"{self.v1}/a")
        self.assertEqual(watch.next()["type"], "DELETED")
        self.assertGreater(self.calls(), calls)

    def test_schema_change(self):
        self.add_v2(fields=["host"], stores_v1=True)
        self.create("a")
        self.assertNotIn("port", self.must("GET", self.v2)["items"][0])
        self.add_v2(stores_v1=True)
        wait_for("the new field", lambda: self.must("GET", self.v2)["items"][0].get("port") == "1")

    def test_garbage_collector(self):
        owner = self.must("POST", MAPS, {"metadata": {"name": "owner"}})["metadata"]
        self.create("a", ownerReferences=[{"apiVersion": "v1", "kind": "ConfigMap",
                                           "name": "owner", "uid": owner["uid"]}])  # fmt: skip
        self.add_v2(serves_v1=False)
        self.webhook.is_broken = True
        self.must("DELETE", f"{MAPS}/owner?propagationPolicy=Orphan")
        wait_for("orphaning", lambda: self.client.call("GET", f"{MAPS}/owner").code == 404)
        self.webhook.is_broken = False
        door = self.must("GET", f"{self.v2}/a")
        self.assertEqual((door["host"], door["metadata"].get("ownerReferences") or []), ("x", []))

    def test_stack(self):
        self.create("a")
        self.add_v2()
        door = {"apiVersion": f"{self.group}/v2", "kind": "Door", "metadata": {"name": "a"},
                "host": "y"}  # fmt: skip
        plan = self.must("POST", "/tutti/v1/plan", {"objects": [door]})
        self.assertNotIn("hostPort", json.dumps(plan))
        spec = {"resources": [{"name": "a", "adopt": True, "object": door}]}
        self.must("POST", self.STACKS, {"metadata": {"name": "s"}, "spec": spec})
        wait_for("the update", lambda: self.must("GET", f"{self.v1}/a")["hostPort"] == "y:1")

    def test_workflow(self):
        self.create("a")
        self.add_v2()
        door = {"apiVersion": f"{self.group}/v2", "kind": "Door", "metadata": {"name": "a"},
                "host": "y"}  # fmt: skip
        task = {"Type": "Task", "Resource": "object:apply", "Parameters": door, "End": True}
        at = "/apis/workflow.tutti.dev/v1/namespaces/default"
        definition = json.dumps({"StartAt": "a", "States": {"a": task}})
        self.must("POST", f"{at}/statemachines",
                  {"metadata": {"name": "m"}, "spec": {"definition": definition}})  # fmt: skip
        self.must("POST", f"{at}/executions",
                  {"metadata": {"name": "e"}, "spec": {"stateMachine": "m"}})  # fmt: skip
        wait_for("the update", lambda: self.must("GET", f"{self.v1}/a")["hostPort"] == "y:1")


if __name__ == "__main__":
    run_tests(__doc__)
