#!/usr/bin/env python3
"""Tests that an edit does not raise the permissions with which another user's spec runs.

Usage: takeover_test.py [--seed N] [unittest arguments]
"""
from cluster import Cluster, run_tests, wait_for
from deputy import (INFRA, MERGE, RBAC, SITE, DeputyTest, a_map, config_map, machine, named,
                    reauthorize, rule, stack)  # fmt: skip
from link import Link

ADVICE = "tutti.dev/reauthorize"
RESTORE = "tutti.dev/restore-revision"
BOB = {"kind": "User", "name": "bob"}
COST, EVENTS = "cost.tutti.dev/v1", "events.tutti.dev/v1"
WEB = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
RUN_FLOW = {"workflow": {"stateMachine": "flow"}}
# The kinds whose author can change: API version, resource, spec, and an edit of the spec.
COMPARED = [
    (f"{INFRA}/v1", "stacks", {"resources": [config_map("a")]}, {"parameters": {"a": "1"}}),
    ("workflow.tutti.dev/v1", "statemachines",
     *(machine("flow", "object:apply", a_map(name))["spec"] for name in "ab")),
    (f"{SITE}/v1", "placements", {"selector": {}, "sites": {}}, {"replicas": 2}),
    (COST, "budgets", {"amount": 500}, {"amount": 600}),
    (COST, "idlepolicies", {"selector": {}}, {"selector": {"matchLabels": {"a": "b"}}}),
    (COST, "metricsources", {"prometheus": {"service": {"name": "a", "port": 80}, "query": "a"}},
     {"prometheus": {"query": "b"}}),
    (COST, "schedules", {"timeZone": "UTC", "targets": [{"selector": {}}],
                         "windows": [{"days": ["Mon"], "start": "08:00", "end": "18:00"}]},
     {"timeZone": "Europe/Berlin"}),
    (EVENTS, "objectsources", {"apiVersion": "v1", "kind": "Pod", "topic": "a"},
     {"selector": {"matchLabels": {"a": "b"}}}),
    (EVENTS, "subscriptions", {"topic": "a", "target": RUN_FLOW},
     {"filter": {"pattern": {"type": ["a"]}}}),
    (EVENTS, "workflowschedules", {"cron": "0 6 * * *", "target": RUN_FLOW}, {"cron": "0 7 * * *"}),
]  # fmt: skip
EXEMPT = [
    (COST, "scalingbounds", {"targetRef": {"kind": "Deployment", "name": "web"}, "max": 2},
     {"max": 1}),
    ("autoscaling/v1", "horizontalpodautoscalers", {"scaleTargetRef": WEB, "maxReplicas": 2},
     {"maxReplicas": 3}),
    ("autoscaling/v2", "horizontalpodautoscalers", {"scaleTargetRef": WEB, "maxReplicas": 2},
     {"maxReplicas": 3}),
    ("autoscaling.k8s.io/v1", "verticalpodautoscalers", {"targetRef": WEB},
     {"updatePolicy": {"updateMode": "Off"}}),
]  # fmt: skip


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

    def update(self, patch, user="admin", path=None):
        path = path or self.web
        generation = self.call("PATCH", path, patch, user)["metadata"]["generation"]
        wait_for("the revision", lambda: self.status(path)["lastReadyGeneration"] == generation)

    def restoring(self, generation):
        revision = self.call("GET", f"{self.path(INFRA, 'stackrevisions')}/web-{generation}")
        value = f"{revision['metadata']['uid']}/{generation}"
        return {"metadata": {"annotations": {RESTORE: value}}, "spec": revision["spec"]}

    def rejected_rollback(self, *arguments):
        with self.assertRaises(RuntimeError) as caught:
            self.cluster.ctl("rollback", "-n", self.ns, *arguments)
        return str(caught.exception)

    def test_rollback_after_takeover_needs_consent(self):
        self.create()
        self.update(setting(tag="2") | self.takeover(self.web))
        advice = self.rejected_rollback("web").split("run: tuttictl")[1].splitlines()[0].split()
        self.assertIn("another UID", self.rejected_rollback("web", "--take-over", "other"))
        self.cluster.ctl(*advice)
        self.assertEqual(self.call("GET", self.web)["spec"]["parameters"]["tag"], "1")

    def test_rollback_compares_the_revision(self):
        self.bind(BOB, self.other)
        self.create(config_map("planted", self.other, when="${parameters.on}"))
        self.update({"spec": {"resources": [config_map("a")]}}, "ann")
        self.update(setting(tag="2"), "bob")
        self.forbidden("--take-over", "PATCH", self.web, self.restoring(1), "bob")
        self.forbidden("--take-over", "PATCH", self.web, self.restoring(1))
        for value in ("other/2", "other/9", ""):
            patch = setting(tag="3") | {"metadata": {"annotations": {RESTORE: value}}}
            self.forbidden("no longer exists", "PATCH", self.web, patch, "bob")
        restored = self.call("PATCH", self.web, self.restoring(2), "bob")
        self.assertNotIn(RESTORE, restored["metadata"].get("annotations", {}))

    def test_rollback_of_nested_edit_needs_consent(self):
        inner = stack("inner", config_map("b"), parameters={"tag": "1"})
        self.call("POST", self.stacks, stack("web", {"name": "inner", "object": inner}))
        self.wait_reason(self.web, "Synced")
        self.call("PATCH", self.web, {"spec": {"suspend": True}})
        self.update(setting(tag="2"), "ann", f"{self.stacks}/inner")
        self.update({"spec": {"suspend": False}})
        self.assertIn('ran as "ann"', self.rejected_rollback("inner", "--to-revision", "2"))

    def test_automatic_rollback_keeps_nested_identity(self):
        nested = {"name": "inner", "object": stack(
            "inner", config_map("b"), parameters={"tag": "${parameters.tag}"})}  # fmt: skip
        self.create(nested, failurePolicy="Rollback")
        self.call("POST", f"/api/v1/namespaces/{self.ns}/configmaps", named("taken"))
        patch = setting(tag="2") | self.takeover(self.web)
        patch["spec"] |= {"resources": [nested, config_map("taken")], "progressDeadlineSeconds": 1}
        self.call("PATCH", self.web, patch)
        inner = f"{self.stacks}/inner"
        wait_for("the rollback", lambda: self.status(inner)["lastReadyGeneration"] == 3)
        self.assertEqual(self.status(inner)["lastReadyIdentity"]["username"], "ann")

    def test_names_cannot_forge_advice(self):
        self.create()
        for name in ("x); run: kubectl get $(id) #", 'x" run: kubectl get "y', "$(id)\n"):
            role = named(name, apiVersion="rbac.authorization.k8s.io/v1", kind="ClusterRole")
            resource = {"name": "planted", "when": "${parameters.on}", "object": role}
            self.call("PATCH", self.web, {"spec": {"resources": [resource]}}, "ann")
            message = self.send("PATCH", self.web, setting(on=True)).json["message"]
            self.assertIn("planted requires permission", message)
            self.assertEqual([message.count(text) for text in ("kubectl", ")", "$", "\n")],
                             [1, 1, 0, 0], message)  # fmt: skip

    def check_kind(self, path, edit, is_exempt):
        label = {"metadata": {"labels": {"a": "b"}}}
        self.assertEqual(self.author_after(label, "bob", path), "ann")
        for target in (path, f"{path}/status"):
            self.send("PATCH", target, {"status": {"author": {"username": "admin"}}}, "ann")
            self.assertEqual(self.status(path)["author"]["username"], "ann")
        if is_exempt:
            self.assertEqual(self.author_after(edit, "bob", path), "bob")
        else:
            stale = self.takeover(path)
            self.forbidden(ADVICE, "PATCH", path, edit, "bob")
            self.forbidden(ADVICE, "PATCH", path, reauthorize("now"), "bob")
            self.assertEqual(self.author_after(edit, path=path), "ann")
            self.forbidden(ADVICE, "PATCH", path, stale)
        for user in ("bob", "admin"):
            self.assertEqual(self.author_after(self.takeover(path), user, path), user)
        self.assertEqual(self.author_after(reauthorize("now"), "ann", path), "ann")

    def test_every_kind(self):
        everyone = {"kind": "Group", "name": "system:authenticated"}
        groups = {version.split("/")[0] for version, *_ in COMPARED + EXEMPT}
        self.addCleanup(self.call, "DELETE", self.grant(
            self.ns, *(rule(group, "*") for group in groups), subject=everyone,
            is_cluster_wide=True))  # fmt: skip
        self.bind(BOB, self.ns, "admin")
        for index, row in enumerate(COMPARED + EXEMPT):
            version, resource, spec, edit = row
            with self.subTest(resource, version=version):
                path = f"/apis/{version}/namespaces/{self.ns}/{resource}"
                self.call("POST", path, named(f"o{index}", spec=spec), "ann")
                self.check_kind(f"{path}/o{index}", {"spec": edit}, row in EXEMPT)

    def test_execution_keeps_author(self):
        executions = self.path("workflow.tutti.dev", "executions")
        spec = machine("flow", "object:apply", a_map("a"))["spec"] | {"stateMachine": "run"}
        self.call("POST", executions, named("run", spec=spec), "ann")
        path = f"{executions}/run"
        self.assertEqual(self.author_after(self.takeover(path), path=path), "ann")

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


class AtSite(DeputyTest):
    """Delivers a Stack to a site at which ann has fewer permissions than the site agent."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.hub = cls.enterClassContext(Cluster(count=1))
        cls.cluster.issue("user", "site")
        cls.cluster.call("POST", f"{RBAC}/clusterrolebindings", named(
            "site", roleRef={"kind": "ClusterRole", "name": "edit"},
            subjects=[{"kind": "User", "name": "site"}]), codes=(201,))  # fmt: skip
        link = Link("north", cls.hub, cls.cluster, user="site")
        link.join()
        link.start()
        cls.addClassCleanup(link.stop)

    def deliver(self, has_tenants=False, **spec):
        """With `has_tenants`, the ServiceAccount robot also has the role `edit` on the hub."""
        self.web = f"{self.stacks}/web"
        self.grant("stacks", rule(INFRA, "stacks", "patch"),
                   rule("", "configmaps", "get create update delete"))
        robot = self.account("robot")
        binding = named("robot", roleRef={"kind": "ClusterRole", "name": "edit"}, subjects=[robot])
        self.call("POST", f"{RBAC}/namespaces/{self.ns}/rolebindings", binding)
        for path, body in (
            ("/api/v1/namespaces", named(self.ns)),
            (f"/api/v1/namespaces/{self.ns}/serviceaccounts", named("robot")),
            *[(f"{RBAC}/namespaces/{self.ns}/rolebindings", binding)] * has_tenants,
            (self.stacks, stack("web", config_map("a"), parameters={"tag": "1"}, **spec)),
            (self.path(SITE, "placements"),
             named("all", spec={"selector": {}, "sites": {}, "kinds": ["Stack"]})),
        ):  # fmt: skip
            self.hub.call("POST", path, body, codes=(201,))
        wait_for("the delivery", lambda: self.exists(self.web))

    def author(self):
        return self.status(self.web)["author"]["username"]

    def wait_parameters(self, **expected):
        wait_for("the update", lambda: self.call("GET", self.web)["spec"]["parameters"] == expected)

    def wait_refused(self, text):
        def is_refused():
            self.assertEqual(self.author(), "ann")
            return text in str(self.hub.call("GET", self.path(SITE, "placements")))

        wait_for("the rejection", is_refused)

    def test_added_field_gains_nothing(self):
        self.deliver()
        self.call("PATCH", self.web, setting(tag="2", added="a"), "ann")
        self.wait_refused("runs as")
        self.call("PATCH", self.web, {"spec": {"parameters": {"added": None}, "attempt": 1}}, "ann")
        self.wait_parameters(tag="1")
        self.assertEqual(self.author(), "site")

    def test_restored_account_gains_nothing(self):
        self.deliver(has_tenants=True, serviceAccountName="robot")
        spec = {"serviceAccountName": None, "parameters": {"added": "a"}}
        self.call("PATCH", self.web, {"spec": spec}, "ann")
        self.wait_refused("added at the site")

    def test_administrator_adds_field(self):
        self.deliver()
        self.call("PATCH", self.web, setting(tag="2", added="a"))
        self.wait_parameters(tag="1", added="a")

    def test_tenant_cannot_read_an_added_field(self):
        self.deliver(has_tenants=True)
        wait_for("the tenants are known", lambda: "site.tutti.dev/tenants" in self.call(
            "GET", self.web)["metadata"]["annotations"])  # fmt: skip
        self.call("PATCH", self.web, setting(added="a"))
        self.hub.call("PATCH", self.web, setting(tag="2"), MERGE)
        wait_for("the rejection", lambda: "the hub cannot authorize" in str(
            self.hub.call("GET", self.path(SITE, "placements"))))  # fmt: skip
        self.wait_parameters(tag="1", added="a")


if __name__ == "__main__":
    run_tests(__doc__)
