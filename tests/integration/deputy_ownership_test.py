#!/usr/bin/env python3
"""Tests that a tenant can neither detach objects from another author's Stack, nor take over the
objects that have a Stack's annotation or the hosts below a wildcard.

Usage: deputy_ownership_test.py [--seed N] [unittest arguments]
"""
from cluster import run_tests, wait_for
from deputy import INFRA, RBAC, DeputyTest, config_map, named, rule, stack

EMPTY_ROLE = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": []}


class Ownership(DeputyTest):
    def setUp(self):
        super().setUp()
        self.grant_admin()
        self.wait_tenants()

    def create(self, name, *resources, user="admin", **spec):
        self.call("POST", self.stacks, stack(name, *resources, **spec), user)
        self.wait_reason(f"{self.stacks}/{name}", "Synced")
        return f"{self.stacks}/{name}"

    def marked(self, manifest, owner):
        manifest["metadata"]["annotations"] = {f"{INFRA}/stack": f"{self.ns}/{owner}"}
        return manifest

    def test_orphaning_needs_permission_to_delete_the_objects(self):
        path = self.create("s", config_map(self.ns, "kube-system"))
        for request in (("DELETE", f"{path}?propagationPolicy=Orphan"),
                        ("PATCH", path, {"metadata": {"finalizers": None}}),
                        ("PATCH", path, {"metadata": {"finalizers": [
                            f"{INFRA}/resources", "orphan"]}})):  # fmt: skip
            self.forbidden("orphans the stack", *request, user="ann")
        self.edit(path, "admin", deletionPolicy="Retain")
        self.forbidden("orphans the stack", "DELETE", path, user="ann")
        self.call("DELETE", path)
        local = self.create("local", config_map("kept"))
        self.call("DELETE", f"{local}?propagationPolicy=Orphan", user="ann")
        wait_for("the deletion", lambda: not self.exists(local))
        self.assertTrue(self.exists(f"{self.maps}/kept"))

    def test_new_author_cannot_orphan_objects_that_await_pruning(self):
        path = self.create("s", config_map(self.ns, "kube-system"))
        self.edit(path, "admin", resources=[], suspend=True)
        self.edit(path, resources=[config_map("own")])
        self.assertEqual(self.status(path)["author"]["username"], "ann")
        orphan = f"{path}?propagationPolicy=Orphan"
        self.forbidden("orphans the stack", "DELETE", orphan, user="ann")
        self.forbidden("orphans the stack", "PATCH", path, {"spec": {"deletionPolicy": "Retain"}},
                       user="ann")  # fmt: skip
        self.call("DELETE", f"/api/v1/namespaces/kube-system/configmaps/{self.ns}")
        self.call("DELETE", orphan, user="ann")

    def test_annotated_role_needs_the_permissions_of_an_adoption(self):
        roles = f"{RBAC}/namespaces/{self.ns}/roles"
        for name in "resourcequotas", "configmaps":
            role = named(name, rules=[rule("", name, "create")])
            self.call("POST", roles, self.marked(role, name))
            self.call("POST", self.stacks, stack(name, {"name": name, "object": EMPTY_ROLE}), "ann")
        self.wait_reason(f"{self.stacks}/configmaps", "Synced")
        path = f"{self.stacks}/resourcequotas"
        self.assertIn("its current permissions", self.wait_reason(path, "Waiting"))
        self.call("DELETE", path, user="ann")
        wait_for("the deletion", lambda: not self.exists(path))
        self.assertEqual(len(self.call("GET", f"{roles}/resourcequotas")["rules"]), 1)

    def test_annotated_stack_is_neither_changed_nor_pruned(self):
        self.call("POST", self.stacks, self.marked(stack("s", config_map("a")), "outer"))
        self.call("POST", self.stacks, stack("outer", {"name": "s", "object": stack("s")}), "ann")
        path = f"{self.stacks}/outer"
        self.assertIn("only an administrator", self.wait_reason(path, "Waiting"))
        self.call("DELETE", path, user="ann")
        wait_for("the deletion", lambda: not self.exists(path))
        self.assertEqual(len(self.call("GET", f"{self.stacks}/s")["spec"]["resources"]), 1)

    def test_wildcard_host_needs_a_grant(self):
        def spec(*hosts):
            return {"spec": {"rules": [{"host": host} for host in hosts]}}

        ingresses = self.path("networking.k8s.io", "ingresses")
        self.forbidden("wildcardhosts", "POST", ingresses, named("a", **spec("*.a.test")), "ann")
        backend = {"defaultBackend": {"service": {"name": "s", "port": {"number": 80}}}}
        for hostless in spec(""), {"spec": backend}:
            self.forbidden("wildcardhosts", "POST", ingresses, named("a", **hostless), "ann")
        self.call("POST", "/apis/networking.k8s.io/v1/ingressclasses",
                  named("other", spec={"controller": "example.com/other"}))  # fmt: skip
        foreign = named("o", spec={**backend, "ingressClassName": "other"})
        self.call("POST", ingresses, foreign, "ann")
        self.call("DELETE", "/apis/networking.k8s.io/v1/ingressclasses/other")
        self.forbidden("wildcardhosts", "PATCH", f"{ingresses}/o",
                       {"spec": {"ingressClassName": None}}, "ann")  # fmt: skip
        self.call("POST", ingresses, named("a", **spec("*.a.test")))
        self.call("PATCH", f"{ingresses}/a", spec("x.b.test", "*.a.test"), "ann")
        self.forbidden("wildcardhosts", "PATCH", f"{ingresses}/a", spec("*.b.test"), "ann")
        manifest = {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", **spec("*.b.test")}
        self.call("POST", self.stacks, stack("s", {"name": "b", "object": manifest}), "ann")
        wait_for("the denial", lambda: "wildcardhosts" in str(self.status(f"{self.stacks}/s")))
        use = rule("network.tutti.dev", "wildcardhosts", "use", resourceNames=["*.b.test"])
        self.grant("b", use)
        self.call("PATCH", f"{ingresses}/a", spec("*.b.test"), "ann")
        self.forbidden("wildcardhosts", "PATCH", f"{ingresses}/a", spec("*.c.test"), "ann")

    def test_wildcard_keeps_its_grant_when_a_client_omits_the_default_class(self):
        ingresses = self.path("networking.k8s.io", "ingresses")
        classes = "/apis/networking.k8s.io/v1/ingressclasses"
        default = {"annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}}
        rules = [{"host": "*.kept.test"}]
        self.call("POST", ingresses, named("own", spec={"rules": rules}))
        for name in None, "tutti":
            self.call("PATCH", f"{ingresses}/own", {"spec": {"ingressClassName": name}}, "ann")

        # Of two default classes, tutti's serves an Ingress without a class.
        self.call("POST", classes, {"metadata": {"name": "nginx", **default},
                                    "spec": {"controller": "example.com/nginx"}})  # fmt: skip
        self.addCleanup(self.call, "DELETE", f"{classes}/nginx")
        foreign = named("foreign", spec={"rules": rules, "ingressClassName": "nginx"})
        self.call("POST", ingresses, foreign, "ann")
        omit = {"spec": {"ingressClassName": None}}
        self.forbidden('"ann"', "PATCH", f"{ingresses}/foreign", omit, "ann")
        self.call("PATCH", f"{classes}/tutti", {"metadata": {"annotations": None}})
        self.addCleanup(self.call, "PATCH", f"{classes}/tutti", {"metadata": default})
        self.call("PATCH", f"{ingresses}/foreign", omit, "ann")
        self.forbidden("wildcardhosts", "PATCH", f"{ingresses}/foreign",
                       {"spec": {"ingressClassName": "tutti"}}, "ann")  # fmt: skip


if __name__ == "__main__":
    run_tests(__doc__)
