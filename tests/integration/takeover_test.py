#!/usr/bin/env python3
"""Tests that an edit does not raise the permissions with which another user's spec runs.

Usage: takeover_test.py [--seed N] [unittest arguments]
"""
from cluster import run_tests, wait_for
from deputy import (INFRA, RBAC, SITE, DeputyTest, a_map, config_map, machine, named, reauthorize,
                    rule, stack)  # fmt: skip

ADVICE = "tutti.dev/reauthorize"
BOB = {"kind": "User", "name": "bob"}


def setting(**parameters):
    return {"spec": {"parameters": parameters}}


class Takeover(DeputyTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.issue("user", "bob")

    def setUp(self):
        super().setUp()
        self.web, self.other = f"{self.stacks}/web", f"{self.ns}-other"
        self.call("POST", "/api/v1/namespaces", named(self.other))
        self.bind({"kind": "User", "name": "ann"}, self.ns)
        self.bind(BOB, self.ns)

    def bind(self, subject, ns, role="edit"):
        self.call("POST", f"{RBAC}/namespaces/{ns}/rolebindings", named(
            f"{subject['name']}-{role}", roleRef={"kind": "ClusterRole", "name": role},
            subjects=[subject]))  # fmt: skip

    def create(self, *resources, **spec):
        spec = setting(on=False, tag="1")["spec"] | spec
        self.call("POST", self.stacks, stack("web", config_map("a"), *resources, **spec), "ann")
        self.wait_reason(self.web, "Synced")

    def author_after(self, patch, user="admin", path=None):
        return self.call("PATCH", path or self.web, patch, user)["status"]["author"]["username"]

    def test_administrator_keeps_author(self):
        self.create({"name": "planted", "when": "${parameters.on}", "object": {
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "User", "name": "eve"}]}})  # fmt: skip
        self.forbidden(ADVICE, "PATCH", self.web, setting(on=True))
        self.assertEqual(self.author_after(setting(tag="2")), "ann")
        self.cluster.ctl("rollback", "web", "-n", self.ns)
        self.forbidden("clusterrolebindings", "PATCH", self.web, setting(on=True))
        self.assertEqual(self.author_after(setting(on=True) | self.takeover(self.web)), "admin")
        self.forbidden("clusterrolebindings", "PATCH", self.web, setting(tag="3"), "ann")

    def test_takeover_names_the_reviewed_spec(self):
        self.create()
        recreated = self.takeover(self.web)
        self.call("DELETE", self.web)
        wait_for("the deletion", lambda: not self.exists(self.web))
        self.create()
        self.forbidden(ADVICE, "PATCH", self.web, recreated)
        edited = self.takeover(self.web)
        self.assertEqual(self.author_after(setting(tag="2") | reauthorize("1")), "ann")
        self.call("PATCH", self.web, self.takeover(self.web), "ann")  # must not block the takeover
        command, token = self.send("PATCH", self.web, edited).json["message"].split("=")
        self.assertIn(f"kubectl annotate stacks.{INFRA} web -n {self.ns} --overwrite", command)
        self.assertEqual(self.author_after(reauthorize(token)), "admin")

    def test_revisions_count(self):
        self.bind(BOB, self.other)
        self.create(config_map("planted", self.other, when="${parameters.on}"))
        self.call("PATCH", self.web, {"spec": {"resources": [config_map("a")]}}, "ann")
        self.forbidden(self.other, "PATCH", self.web, setting(tag="2"), "bob")

    def test_computed_placement_kinds_count(self):
        self.create()
        self.bind(BOB, self.other)
        for kinds in ("${[parameters.tag]}", ["${parameters.tag}"]):
            placement = {"apiVersion": f"{SITE}/v1", "kind": "Placement",
                         "spec": {"kinds": kinds, "overrides": []}}  # fmt: skip
            resource = {"name": "p", "when": "${parameters.on}", "object": placement}
            self.call("PATCH", self.web, {"spec": {"resources": [resource]}}, "ann")
            self.forbidden("in the namespace", "PATCH", self.web, setting(tag="2"), "bob")

    def test_override_needs_no_takeover(self):
        bounds = self.path("cost.tutti.dev", "scalingbounds")
        spec = {"targetRef": {"kind": "Deployment", "name": "web"}, "max": 2}
        self.call("POST", bounds, named("web", spec=spec), "ann")
        self.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/ann-edit")
        for user, limit in (("bob", 1), ("admin", 0)):
            patch = {"spec": {"max": limit}}
            self.assertEqual(self.author_after(patch, user, f"{bounds}/web"), user)

    def test_equals_become_author(self):
        self.create()
        self.bind(BOB, self.other, "admin")
        self.grant("redundant", rule("", "configmaps", "get"), subject=BOB)
        self.assertEqual(self.author_after(setting(tag="2"), "bob"), "bob")
        self.bind(BOB, self.ns, "admin")
        self.assertEqual(self.author_after(setting(tag="3"), "ann"), "ann")
        self.forbidden(ADVICE, "PATCH", self.web, setting(tag="4"), "bob")
        self.assertEqual(self.author_after({"spec": {"suspend": True}}, "bob"), "ann")
        self.grant("more", rule("example.com", "widgets"))
        self.forbidden(ADVICE, "PATCH", self.web, {"spec": {"suspend": False}}, "bob")

    def test_disabled_resources_count(self):
        self.create()
        self.bind(BOB, self.other)
        for ns in (self.other, "${parameters.tag}"):
            inner = {"name": "inner", "when": "${parameters.on}",
                     "object": stack("inner", config_map("b", ns), parameters={"tag": "a"})}
            self.call("PATCH", self.web, {"spec": {"resources": [inner]}}, "ann")
            self.forbidden("in the namespace", "PATCH", self.web, setting(tag="2"), "bob")

    def test_cluster_permissions_count(self):
        self.create()
        binding = self.grant(self.ns, rule("", "secrets", "get"), subject=BOB, is_cluster_wide=True)
        self.addCleanup(self.call, "DELETE", binding)
        self.forbidden("in the cluster", "PATCH", self.web, setting(tag="2"), "bob")

    def test_departed_author(self):
        self.create()
        self.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/ann-edit")
        self.assertEqual(self.author_after({"spec": {"suspend": True}}), "ann")
        self.forbidden(ADVICE, "PATCH", self.web, setting(tag="2"), "bob")
        patch = setting(tag="2") | self.takeover(self.web)
        self.assertEqual(self.author_after(patch, "bob"), "bob")

    def test_removed_account(self):
        self.bind(self.account("robot"), self.ns)
        self.create(serviceAccountName="robot")
        self.call("PATCH", self.web, setting(tag="2"))
        removal = {"spec": {"serviceAccountName": None}}
        self.forbidden(ADVICE, "PATCH", self.web, removal)
        self.assertEqual(self.author_after(removal, "bob"), "bob")

    def test_state_machine(self):
        self.call("POST", self.machines, machine("flow", "object:apply", a_map("a")), "ann")
        path, edited = f"{self.machines}/flow", machine("flow", "object:apply", a_map("b"))
        self.bind(BOB, self.ns, "admin")
        self.forbidden(ADVICE, "PATCH", path, edited, "bob")
        self.assertEqual(self.author_after(edited, path=path), "ann")

    def test_workflow_keeps_author(self):
        self.create()
        patch = named("web", apiVersion=f"{INFRA}/v1", kind="Stack", **setting(tag="2"))
        self.call("POST", self.machines, machine("flow", "object:apply", patch))
        self.assertEqual(self.finish(self.start("run", "flow"))["phase"], "Succeeded")
        self.assertEqual(self.status(self.web)["author"]["username"], "ann")

    def test_workflow_cannot_take_over(self):
        self.create()
        patch = named("web", apiVersion=f"{INFRA}/v1", kind="Stack")
        patch["metadata"] |= self.takeover(self.web)["metadata"]
        self.call("POST", self.machines, machine("flow", "object:apply", patch))
        self.assertIn("may not take an object over", str(self.finish(self.start("run", "flow"))))
        self.assertEqual(self.status(self.web)["author"]["username"], "ann")


if __name__ == "__main__":
    run_tests(__doc__)
