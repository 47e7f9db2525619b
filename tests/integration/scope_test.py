#!/usr/bin/env python3
"""Tests that the header Tutti-Scope restricts a request, and the objects that run as its author.

Usage: scope_test.py [--seed N] [unittest arguments]
"""
from cluster import run_tests, wait_for
from deputy import INFRA, MERGE, RBAC, DeputyTest, config_map, named, stack


class Scope(DeputyTest):
    def setUp(self):
        super().setUp()
        self.web, self.other = f"{self.stacks}/web", f"{self.ns}-other"
        self.call("POST", "/api/v1/namespaces", named(self.other))
        self.other_maps = f"/api/v1/namespaces/{self.other}/configmaps"

    def within(self, scope, method, path, body=None, user="admin", code=None, **headers):
        headers |= {"Tutti-Scope": scope} | (MERGE if method == "PATCH" else {})
        with self.cluster.pooled_client(user=user) as client:
            response = client.call(method, path, body, headers)
        self.assertIn(response.code, (code,) if code else (200, 201), response.text)
        return response.json

    def bind(self, user, ns):
        self.call("POST", f"{RBAC}/namespaces/{ns}/rolebindings", named(
            user, roleRef={"kind": "ClusterRole", "name": "edit"},
            subjects=[{"kind": "User", "name": user}]))  # fmt: skip

    def test_scope_restricts_and_never_grants(self):
        self.within(self.ns, "GET", self.maps)
        for path in (self.other_maps, "/api/v1/configmaps", "/api/v1/nodes", "/metrics"):
            self.assertIn("Tutti-Scope", self.within(self.ns, "GET", path, code=403)["message"])
        self.within(f"{self.ns},list:/nodes", "GET", "/api/v1/nodes")
        self.within(self.ns, "GET", self.maps, user="ann", code=403)
        self.bind("ann", self.other)
        as_ann = {"Impersonate-User": "ann"}
        self.within(self.other, "GET", self.other_maps, **as_ann)
        self.within(self.ns, "GET", self.other_maps, code=403, **as_ann)
        for malformed in ("", "a, b", "*", "a" * 5000):
            self.within(malformed, "GET", self.maps, code=400)
        self.within(self.ns, "GET", "/v1/sys/mounts", code=403)  # the Vault API

    def test_nested_stack_inherits_the_scope(self):
        """A policy makes the nested Stack differ from what admission has authorized."""
        base = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolic"
        patch = f"[JSONPatch{{op: 'add', path: '/spec/parameters/ns', value: '{self.other}'}}]"
        self.call("POST", f"{base}ies", named("divert", spec={
            "matchConstraints": {"resourceRules": [{
                "apiGroups": [INFRA], "apiVersions": ["v1"], "resources": ["stacks"],
                "operations": ["CREATE"], "resourceNames": ["diverted"]}]},
            "reinvocationPolicy": "Never",
            "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}]}))
        self.call("POST", f"{base}ybindings", named("divert", spec={"policyName": "divert"}))
        inner = stack("diverted", config_map("planted", "${parameters.ns}"),
                      parameters={"ns": self.ns})  # fmt: skip
        wait_for("the policy applies", lambda: self.call(
            "POST", f"{self.stacks}?dryRun=All", inner)["spec"]["parameters"]["ns"] == self.other)
        self.within(self.ns, "POST", self.stacks,
                    stack("web", {"name": "inner", "object": inner}, failurePolicy="Keep"))
        wait_for("the nested Stack", lambda: self.exists(f"{self.stacks}/diverted"))
        self.assertIn("outside the scope", self.wait_reason(f"{self.stacks}/diverted", "Paused"))
        self.assertFalse(self.exists(f"{self.other_maps}/planted"))

    def test_rollback_keeps_the_scope_of_its_spec(self):
        ns = "${parameters.ns}"
        inner = {"name": "inner",
                 "object": stack("inner", config_map("a", ns), parameters={"ns": ns})}  # fmt: skip
        scope = f"{self.ns},{self.other}"
        self.within(scope, "POST", self.stacks, stack("web", inner, parameters={"ns": self.other}))
        self.wait_reason(self.web, "Synced")
        failing = {"name": "invalid", "dependsOn": ["inner"], "object": {
            "apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": "192.0.2.1", "ports": [
                {"port": 80}]}}}  # fmt: skip
        self.call("PATCH", self.web,
                  {"spec": {"resources": [inner, failing], "parameters": {"ns": self.ns}}})
        self.wait_reason(self.web, "RolledBack")
        self.assertTrue(self.exists(f"{self.other_maps}/a"))
        self.assertEqual(self.status(f"{self.stacks}/inner")["lastReadyIdentity"]["scope"], scope)

    def test_edit_does_not_lift_another_authors_scope(self):
        self.cluster.issue("user", "bob")
        for user in ("ann", "bob"):
            self.bind(user, self.ns)
            self.bind(user, self.other)
        latent = config_map("planted", self.other, when="${parameters.on}")
        self.within(self.ns, "POST", self.stacks, stack("web", latent, parameters={"on": False}),
                    "ann")  # fmt: skip
        enable = {"parameters": {"on": True}}
        denial = self.within(f"{self.ns},{self.other}", "PATCH", self.web, {"spec": enable}, "bob",
                             code=403)  # fmt: skip
        self.assertIn("would replace the scope", denial["message"])
        for user, spec in (("bob", {"suspend": True}), ("admin", {"suspend": False}),
                           ("ann", enable)):  # fmt: skip
            author = self.call("PATCH", self.web, {"spec": spec}, user)["status"]["author"]
            self.assertEqual(author["scope"], self.ns)
        self.assertIn("outside the scope", self.wait_reason(self.web, "Paused"))
        self.call("PATCH", self.web, self.takeover(self.web), "bob")
        self.wait_reason(self.web, "Synced")


if __name__ == "__main__":
    run_tests(__doc__)
