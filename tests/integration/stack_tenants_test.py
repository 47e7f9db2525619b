#!/usr/bin/env python3
"""Tests that a tenant cannot obstruct a Stack's resources in other namespaces, or an
administrator's changes in its own.

Usage: stack_tenants_test.py [--seed N] [unittest arguments]
"""
import itertools

from cluster import run_tests, wait_for
from deputy import INFRA, RBAC, DeputyTest, config_map, named, stack

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
OWNER = "infra.tutti.dev/stack"
TENANTS = "tutti.dev/tenants"
HOLD = {"metadata": {"finalizers": ["example.com/hold"]}}
PROMPT_S = 10  # a tenant must not cause a longer delay


def settings(namespace, value="1", **resource):
    item = config_map(f"settings-{namespace}", namespace, **resource)
    item["object"]["metadata"]["name"] = "settings"
    item["object"]["data"]["a"] = value
    return item


def binding(namespace, user="bob"):
    return {"name": f"access-{namespace}", "object": {
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": {"name": "access", "namespace": namespace},
        "roleRef": {"kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "User", "name": user}]}}  # fmt: skip


def role(namespace, resource, name=None):
    """Returns a Role that may create `resource`."""
    rules = [{"apiGroups": [""], "resources": [resource], "verbs": ["create"]}]
    return {"name": name or resource, "object": {
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": rules,
        "metadata": {"name": name or resource, "namespace": namespace}}}  # fmt: skip


def deployment(name, namespace, replicas=0, **resource):
    """Returns a Deployment, which is ready only without replicas, because there is no node."""
    template = {"metadata": {"labels": {"a": name}},
                "spec": {"containers": [{"name": "c", "image": "i"}]}}  # fmt: skip
    spec = {"replicas": replicas, "selector": {"matchLabels": {"a": name}}, "template": template}
    return {"name": name, **resource, "object": {
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": namespace},
        "spec": spec}}  # fmt: skip


def module(name, *resources, namespace=None):
    item = stack(name, *resources)
    item["metadata"] |= {"namespace": namespace} if namespace else {}
    return {"name": f"{name}-{namespace}" if namespace else name, "object": item}


def map_path(namespace, name="settings"):
    return f"/api/v1/namespaces/{namespace}/configmaps/{name}"


def binding_path(namespace):
    return f"{RBAC}/namespaces/{namespace}/rolebindings/access"


class Isolation(DeputyTest):
    """The Stack `web` has resources in `hostile`, where ann is admin, and in `other`."""

    def setUp(self):
        super().setUp()
        self.web, self.hostile, self.other = f"{self.stacks}/web", f"{self.ns}-a", f"{self.ns}-b"
        self.call("POST", "/api/v1/namespaces", named(self.hostile))
        self.call("POST", "/api/v1/namespaces", named(self.other))
        self.call("POST", f"{RBAC}/namespaces/{self.hostile}/rolebindings", named(
            "admin", roleRef={"kind": "ClusterRole", "name": "admin"},
            subjects=[{"kind": "User", "name": "ann"}]))  # fmt: skip
        wait_for("the annotation", lambda: TENANTS in str(
            self.call("GET", f"/api/v1/namespaces/{self.hostile}")))  # fmt: skip

    def create(self, *resources, **spec):
        self.call("POST", self.stacks, stack("web", *resources, **spec))
        self.wait_reason(self.web, "Synced")

    def update(self, *resources, **spec):
        self.call("PATCH", self.web, {"spec": {"resources": resources, **spec}})

    def run_as_account(self):
        self.call("POST", f"{RBAC}/clusterrolebindings", named(
            self.ns, roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
            subjects=[self.account("deployer")]))  # fmt: skip
        return {"serviceAccountName": "deployer"}

    def take_over(self):
        self.call("PATCH", map_path(self.hostile), {"metadata": {"annotations": {OWNER: None}}},
                  "ann")  # fmt: skip

    def value(self, namespace):
        return self.call("GET", map_path(namespace))["data"]["a"]

    def wait_gone(self, path):
        wait_for(f"{path} is pruned", lambda: not self.exists(path), PROMPT_S)

    def test_tenant_cannot_replace_a_managed_role_that_it_does_not_hold(self):
        self.create(role(self.hostile, "resourcequotas"), role(self.hostile, "configmaps"))
        roles = f"{RBAC}/namespaces/{self.hostile}/roles"
        for method, path, body in (
            ("DELETE", f"{roles}/resourcequotas", None),
            ("DELETE", f"{roles}?fieldSelector=metadata.name%3Dresourcequotas", None),
            ("PATCH", f"{roles}/resourcequotas", {"rules": []}),
            ("PATCH", f"{roles}/resourcequotas", {"rules": None}),
        ):
            with self.subTest(method=method, path=path, body=body):
                self.assertEqual(self.send(method, path, body, "ann").code, 403)
        self.call("DELETE", f"{roles}/configmaps", user="ann")
        self.call("DELETE", f"{roles}/resourcequotas")

    def test_nested_stack_lends_no_role_to_a_tenant(self):
        inner = module("inner", role(self.hostile, "resourcequotas"))
        self.create(module("outer", inner, namespace=self.hostile),
                    module("own", role(self.hostile, "configmaps"), namespace=self.hostile))
        stacks = f"/apis/{INFRA}/v1/namespaces/{self.hostile}/stacks"
        weak = role(self.hostile, "configmaps", "resourcequotas")
        for method, path, body in (
            ("PATCH", "inner", {"spec": {"resources": [weak]}}),
            ("PATCH", "inner", {"metadata": {"annotations": {OWNER: None}}}),
            ("PATCH", "outer", {"spec": {"resources": [module("inner", weak)]}}),
            ("DELETE", "outer?propagationPolicy=Orphan", None),
            ("DELETE", "inner", None),
        ):
            with self.subTest(method=method, path=path, body=body):
                self.assertEqual(self.send(method, f"{stacks}/{path}", body, "ann").code, 403)
        self.call("PATCH", f"{stacks}/inner", {"metadata": {"labels": {"a": "b"}}}, "ann")
        self.call("DELETE", f"{stacks}/own", user="ann")

    def test_tenant_cannot_adopt_a_placed_role(self):
        placed = role(self.hostile, "resourcequotas")["object"]
        placed["metadata"]["annotations"] = {"site.tutti.dev/hub": "hub"}
        self.call("POST", f"{RBAC}/namespaces/{self.hostile}/roles", placed)
        stacks = f"/apis/{INFRA}/v1/namespaces/{self.hostile}/stacks"
        weak = role(self.hostile, "configmaps", "resourcequotas") | {"adopt": True}
        self.call("POST", stacks, stack("own", weak), "ann")
        self.assertIn("belongs to a hub", self.wait_reason(f"{stacks}/own", "Failed"))

    def test_failure_neither_rolls_back_nor_blocks_pruning(self):
        role = {"name": "role", "object": named(
            self.ns, apiVersion="rbac.authorization.k8s.io/v1", kind="ClusterRole", rules=[])}
        self.create(settings(self.hostile), settings(self.other), binding(self.other),
                    binding(self.hostile), config_map("own"), role)  # fmt: skip
        self.take_over()
        self.update(settings(self.hostile, "2"), settings(self.other, "2"))
        for path in (binding_path(self.other), binding_path(self.hostile), f"{self.maps}/own",
                     f"{RBAC}/clusterroles/{self.ns}"):  # fmt: skip
            self.wait_gone(path)
        self.assertEqual(self.value(self.other), "2")
        self.assertIn(f"settings-{self.hostile}", self.wait_reason(self.web, "Failed"))

        # A failure in the Stack's own namespace rolls back, but not to the revoked binding.
        self.call("POST", self.maps, named("taken"))
        self.update(settings(self.hostile, "2"), settings(self.other, "3"), config_map("taken"),
                    config_map("new", self.other))  # fmt: skip
        self.wait_reason(self.web, "RollbackFailed")
        self.wait_gone(map_path(self.other, "new"))
        self.assertEqual(self.value(self.other), "2")
        self.assertFalse(self.exists(binding_path(self.other)))

    def fail_in(self, namespace, *others):
        """Updates the Stack with a resource that fails in `namespace`."""
        self.create(settings(namespace), *others)
        self.call("POST", f"/api/v1/namespaces/{namespace}/configmaps", named("taken"))
        self.update(settings(namespace, "2"), config_map("taken", namespace), *others)

    def test_stack_in_one_namespace_rolls_back(self):
        self.fail_in(self.hostile)
        self.wait_reason(self.web, "RolledBack")
        self.assertEqual(self.value(self.hostile), "1")

    def test_failure_in_a_namespace_without_tenants_rolls_back(self):
        pipeline = binding(self.other)
        pipeline["object"]["subjects"] = [self.account("deployer")]
        self.fail_in(self.other, pipeline, config_map("own"))
        self.wait_reason(self.web, "RolledBack")
        self.assertEqual(self.value(self.other), "1")

    def test_namespace_keeps_its_tenants_until_an_administrator_trusts_it(self):
        path = f"/api/v1/namespaces/{self.hostile}"
        self.call("DELETE", f"{RBAC}/namespaces/{self.hostile}/rolebindings/admin", None, "ann")
        self.call("PUT", path, named(self.hostile))
        self.fail_in(self.hostile, config_map("own"))
        wait_for("the spec's acceptance", lambda: self.status(self.web)["lastReadyGeneration"] == 2)
        self.call("PATCH", path, {"metadata": {"annotations": {TENANTS: "false"}}})
        self.update(settings(self.hostile, "3"), config_map("taken", self.hostile),
                    config_map("own"))  # fmt: skip
        wait_for("the rollback", lambda: self.status(self.web).get("failedGeneration") == 3)

    def test_unready_workload_keeps_what_it_may_use(self):
        self.create(deployment("app", self.hostile, dependsOn=["shared"]), config_map("shared"),
                    settings(self.hostile), binding(self.other), config_map("own"),
                    progressDeadlineSeconds=60)  # fmt: skip
        waiting = config_map("after", self.other, dependsOn=["app"])
        self.update(deployment("app", self.hostile, 1), waiting, progressDeadlineSeconds=1)
        self.wait_gone(binding_path(self.other))
        self.wait_gone(f"{self.maps}/own")
        self.assertTrue(self.exists(f"{self.maps}/shared"))
        self.assertTrue(self.exists(map_path(self.hostile)))
        self.assertFalse(self.exists(map_path(self.other, "after")))
        self.update(deployment("app", self.hostile, 0), progressDeadlineSeconds=60)
        self.wait_gone(f"{self.maps}/shared")
        self.wait_gone(map_path(self.hostile))

    def test_failed_nested_stack_is_isolated(self):
        self.create(module("b", binding(self.other), settings(self.other)),
                    module("c", config_map("c", self.other)))  # fmt: skip
        self.call("POST", f"/api/v1/namespaces/{self.hostile}/configmaps", named("settings"), "ann")
        self.update(module("a", settings(self.hostile)), module("b", settings(self.other)))
        self.wait_gone(binding_path(self.other))
        self.wait_gone(map_path(self.other, "c"))
        self.wait_reason(f"{self.stacks}/a", "Failed")

    def test_nested_stacks_of_one_name_prune_separately(self):
        hostile = module("team", config_map("a"), namespace=self.hostile)
        self.create(hostile, module("team", config_map("a"), config_map("b"), namespace=self.other))
        self.call("PATCH", f"/apis/{INFRA}/v1/namespaces/{self.hostile}/stacks/team",
                  {"metadata": {"annotations": {OWNER: None}}}, "ann")  # fmt: skip
        self.update(hostile, module("team", config_map("a"), namespace=self.other))
        self.wait_gone(map_path(self.other, "b"))

    def test_stuck_repairs_leave_a_slot_to_others(self):
        self.create(deployment("app", self.hostile), settings(self.other), driftLimit=1)
        app = f"/apis/apps/v1/namespaces/{self.hostile}/deployments/app"
        self.update(deployment("app", self.hostile, 1), settings(self.other), failurePolicy="Keep")
        wait_for("the update", lambda: self.call("GET", app)["spec"]["replicas"] == 1)
        self.call("PATCH", app, {"spec": {"replicas": 2}}, "ann")
        wait_for("the repair", lambda: "repairing" in str(self.status(self.web)))
        self.call("PATCH", map_path(self.other), {"data": {"a": "drifted"}})
        wait_for("the other repair", lambda: self.value(self.other) == "1", PROMPT_S)

    def test_contested_object_does_not_delay_others(self):
        self.create(settings(self.hostile), settings(self.other))
        revert = {"metadata": {"annotations": {LAST_APPLIED: None}}}  # not drift

        def has_backed_off():
            self.call("PATCH", map_path(self.hostile), revert, "ann")
            return "turn" in str(self.status(self.web))

        wait_for("the backoff", has_backed_off)
        self.update(settings(self.hostile), settings(self.other, "2"))
        wait_for("the update", lambda: has_backed_off() and self.value(self.other) == "2", PROMPT_S)

    def test_exhausted_rbac_limit_does_not_pause(self):
        self.create(binding(self.hostile), settings(self.other), **self.run_as_account())
        roles = f"{RBAC}/namespaces/{self.hostile}/roles"
        self.update(settings(self.other))
        self.wait_gone(binding_path(self.hostile))
        names = itertools.count()
        for size in 250_000, 20_000, 1000, 0:
            while self.send("POST", roles, {"metadata": {
                    "name": f"r{next(names)}", "annotations": {"a": "x" * size}}},
                    "ann").code == 201:  # fmt: skip
                pass
        large = binding(self.hostile, "b" * 2000)
        self.update(large, settings(self.other, "2"))
        self.assertIn("limited to", self.wait_reason(self.web, "Failed"))
        self.assertEqual(self.value(self.other), "2")

    def run_as_admin(self):
        """Returns the spec fields for an identity that has neither escalate nor bind."""
        self.call("POST", f"{RBAC}/clusterrolebindings", named(
            self.ns, roleRef={"kind": "ClusterRole", "name": "admin"},
            subjects=[self.account("deployer")]))  # fmt: skip
        return {"serviceAccountName": "deployer"}

    def bound_role(self):
        """Returns a Role in `hostile` that the Stack does not manage, and a binding to it."""
        own, access = role(self.hostile, "configmaps")["object"], binding(self.hostile)
        access["object"]["roleRef"] = {"kind": "Role", "name": "configmaps"}
        self.call("POST", f"{RBAC}/namespaces/{self.hostile}/roles", own)
        return f"{RBAC}/namespaces/{self.hostile}/roles/configmaps", access

    def test_deleted_role_does_not_block_a_revocation_elsewhere(self):
        role_path, access = self.bound_role()
        self.create(access, binding(self.other), **self.run_as_admin())
        self.call("DELETE", role_path, None, "ann")
        self.update(access)
        self.wait_gone(binding_path(self.other))

    def test_plan_ignores_a_deleted_role(self):
        """A plan omits the unchanged resources after the first from the stored spec."""
        role_path, access = self.bound_role()
        account, first = self.run_as_admin(), settings(self.other)
        disabled = binding(self.hostile) | {"name": "later", "when": "${parameters.on}"}
        disabled["object"] = access["object"] | {"metadata": {"namespace": self.hostile}}
        self.create(first, access, disabled, parameters={"on": False}, **account)
        self.call("DELETE", role_path, None, "ann")
        for is_on in (False, True):
            response = self.plan(stack("web", first, access, disabled, config_map("new"),
                                       parameters={"on": is_on}, **account))  # fmt: skip
            self.assertEqual(response.json["summary"]["refuse"], int(is_on), response.text)

    def test_binding_is_not_restored_to_a_role_that_the_identity_lacks(self):
        role_path, access = self.bound_role()
        self.create(access, settings(self.other), **self.run_as_admin())
        self.call("PATCH", role_path, {"rules": role("", "resourcequotas")["object"]["rules"]})
        self.call("DELETE", binding_path(self.hostile), None, "ann")
        self.update(access, settings(self.other, "2"))
        wait_for("the update", lambda: self.value(self.other) == "2", PROMPT_S)
        wait_for("the failure", lambda: "not currently held" in str(self.call("GET", self.web)))
        self.assertFalse(self.exists(binding_path(self.hostile)))
        access["object"]["subjects"][0]["name"] = "eve"
        self.forbidden("not currently held", "PATCH", self.web, {"spec": {"resources": [access]}},
                       "admin")  # fmt: skip

    def test_rollback_does_not_lend_the_earlier_identity(self):
        """ann makes her edit fail, so that the administrator's spec restores a deleted binding."""
        self.grant_admin()
        role_path, access = self.bound_role()
        self.call("PATCH", role_path, {"rules": role("", "resourcequotas")["object"]["rules"]})
        access["object"]["subjects"][0]["name"] = "ann"
        self.create(access, failurePolicy="Rollback", driftPolicy="Report")
        self.call("DELETE", binding_path(self.hostile))
        self.call("POST", self.maps, named("taken"), "ann")
        self.call("PATCH", self.web, {"spec": {
            "resources": [config_map("taken")], "driftPolicy": "Repair"}}, "ann")  # fmt: skip
        self.assertIn("not currently held", self.wait_reason(self.web, "Paused"))
        self.assertFalse(self.exists(binding_path(self.hostile)))

    def test_escaped_role_name_is_rejected(self):
        """The check would read the Role "$${a}", whereas the Stack would bind "${a}"."""
        self.grant_admin()
        self.call("POST", f"{RBAC}/namespaces/{self.ns}/roles", named("$${a}"), "ann")
        access = binding(self.ns, "ann")
        access["object"]["roleRef"] = {"kind": "Role", "name": "$${a}"}
        self.forbidden("must be literal", "POST", self.stacks, stack("web", access), "ann")

    def test_many_granting_roles_do_not_block_the_transaction(self):
        role_path, access = self.bound_role()
        self.create(access, settings(self.other), **self.run_as_admin())
        rules = [role("", f"kind{i}")["object"]["rules"][0] for i in range(80)]
        for i, rule in enumerate(rules):
            self.call("POST", f"{RBAC}/namespaces/{self.hostile}/roles",
                      named(f"r{i}", rules=[rule]))
            self.call("POST", f"{RBAC}/namespaces/{self.hostile}/rolebindings", named(
                f"r{i}", roleRef={"kind": "Role", "name": f"r{i}"},
                subjects=[{"kind": "Group", "name": "system:serviceaccounts"}]))  # fmt: skip
        self.call("PATCH", role_path, {"rules": rules})
        self.call("DELETE", binding_path(self.hostile), None, "ann")
        self.update(access, settings(self.other, "2"))
        wait_for("the update", lambda: self.value(self.other) == "2", PROMPT_S)
        wait_for("the repair", lambda: self.exists(binding_path(self.hostile)), PROMPT_S)

    def test_binding_is_not_deleted_for_a_replacement_that_is_not_authorized(self):
        role_path, access = self.bound_role()
        self.create(binding(self.hostile), **self.run_as_admin())
        path, rules = binding_path(self.hostile), self.call("GET", role_path)["rules"]
        self.update(access, suspend=True)
        self.call("PATCH", role_path, {"rules": role("", "resourcequotas")["object"]["rules"]})
        self.call("PATCH", self.web, {"spec": {"suspend": False}})
        wait_for("the failure", lambda: "not currently held" in str(self.call("GET", self.web)))
        self.assertEqual(self.call("GET", path)["roleRef"]["name"], "edit")
        self.call("PATCH", role_path, {"rules": rules})
        self.wait_reason(self.web, "Synced")
        self.assertEqual(self.call("GET", path)["roleRef"]["name"], "configmaps")

    def test_many_rules_do_not_exhaust_the_checks_of_other_namespaces(self):
        bindings = [binding(self.hostile) for _ in range(20)]
        for i, item in enumerate(bindings):
            item["name"] = item["object"]["metadata"]["name"] = f"access-{i}"
        self.create(*bindings, **self.run_as_admin())
        large = role(self.hostile, "configmaps")["object"]
        self.call("POST", f"{RBAC}/namespaces/{self.hostile}/roles",
                  large | {"rules": large["rules"] * 1990}, "ann")  # fmt: skip
        self.update(*bindings, binding(self.other))
        wait_for("the binding", lambda: self.exists(binding_path(self.other)), PROMPT_S)

    def test_edited_nested_stack_does_not_pause(self):
        """ann adds a kind to the nested Stack that the outer Stack's identity may not delete."""
        rules = [{"apiGroups": ["", INFRA], "resources": ["configmaps", "stacks"], "verbs": ["*"]}]
        self.grant(self.ns, *rules, subject=self.account("deployer"), is_cluster_wide=True)
        self.create(module("team", namespace=self.hostile), settings(self.other),
                    serviceAccountName="deployer", driftPolicy="Ignore")  # fmt: skip
        secret = {"name": "s", "object": {"apiVersion": "v1", "kind": "Secret"}}
        team = f"/apis/{INFRA}/v1/namespaces/{self.hostile}/stacks/team"
        self.call("PATCH", team, {"spec": {"resources": [secret]}} | self.takeover(team), "ann")
        path = f"/api/v1/namespaces/{self.hostile}/secrets/s"
        wait_for("the Secret", lambda: self.exists(path))
        self.update(settings(self.other, "2"))
        self.assertIn("permission", self.wait_reason(self.web, "Deleting"))
        self.assertEqual(self.value(self.other), "2")
        self.assertTrue(self.exists(path))


class Containment(DeputyTest):
    def setUp(self):
        super().setUp()
        self.grant_admin()
        self.namespace = f"/api/v1/namespaces/{self.ns}"
        self.bindings = f"{RBAC}/namespaces/{self.ns}/rolebindings"

    def wait_revoked(self):
        wait_for("the revocation", lambda: self.send("GET", self.maps, user="ann").code == 403,
                 PROMPT_S)  # fmt: skip

    def test_stack_can_follow_the_binding_of_its_service_account(self):
        for name in (f"deployer{index}" for index in range(40)):
            self.call("POST", self.bindings, named(
                name, roleRef={"kind": "ClusterRole", "name": "edit"},
                subjects=[{"kind": "ServiceAccount", "name": name}]))  # fmt: skip
            self.call("POST", f"{self.stacks}?dryRun=All",
                      stack("web", settings(self.ns), serviceAccountName=name))  # fmt: skip

    def test_deleted_role_or_binding_grants_nothing(self):
        self.grant("maps", {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]})
        role = f"{RBAC}/namespaces/{self.ns}/roles/maps"
        for path in role, f"{self.bindings}/admin":
            self.call("PATCH", path, HOLD, "ann" if path != role else "admin")
        self.call("DELETE", f"{self.bindings}/admin")
        self.call("GET", self.maps, user="ann")
        self.call("DELETE", role)
        self.wait_revoked()
        self.assertTrue(self.exists(role) and self.exists(f"{self.bindings}/admin"))

    def test_protection_does_not_block_containment(self):
        access = binding(self.ns, "ann") | {"protect": True}
        inner = {"name": "inner", "protect": True, "object": stack("inner", config_map("free"))}
        self.call("POST", self.stacks, stack("web", access, inner), "ann")
        self.wait_reason(f"{self.stacks}/web", "Synced")
        self.call("PATCH", f"{self.stacks}/inner", {"metadata": {"finalizers": [
            *self.call("GET", f"{self.stacks}/inner")["metadata"]["finalizers"], "orphan"]}}, "ann")
        orphan = f"{self.stacks}/inner?propagationPolicy=Orphan"
        for path, user in ((f"{self.bindings}/access", "ann"), (orphan, "ann"),
                           (f"{self.stacks}/inner", "admin")):  # fmt: skip
            self.forbidden("is protected", "DELETE", path, user=user)
        hard = {"count/rolebindings.rbac.authorization.k8s.io": "0"}
        self.call("POST", f"{self.namespace}/resourcequotas", named("contain", spec={"hard": hard}))
        self.call("DELETE", self.bindings)
        self.wait_revoked()
        self.call("DELETE", orphan)

    def test_administrator_revokes_a_protected_token(self):
        secret = {"apiVersion": "v1", "kind": "Secret"}
        token = secret | {"type": "kubernetes.io/service-account-token", "metadata": {
            "annotations": {"kubernetes.io/service-account.name": "default"}}}  # fmt: skip
        self.call("POST", self.stacks, stack(
            "web", {"name": "token", "protect": True, "object": token},
            {"name": "data", "protect": True, "object": secret}), "ann")  # fmt: skip
        self.wait_reason(f"{self.stacks}/web", "Synced")
        secrets = f"{self.namespace}/secrets"
        self.forbidden("is protected", "DELETE", f"{secrets}/token", user="ann")
        self.forbidden("is protected", "DELETE", f"{secrets}/data")
        self.call("DELETE", f"{secrets}/token")

    def test_full_share_does_not_block_containment(self):
        """Follows "Containing a hostile tenant" in docs/ops/security.md."""
        web, apps = f"{self.stacks}/web", f"/apis/apps/v1/namespaces/{self.ns}/deployments"
        self.call("POST", self.stacks, stack("web", config_map("kept", protect=True)), "ann")
        self.wait_reason(web, "Synced")
        self.call("PATCH", web, HOLD, "ann")
        self.call("PATCH", f"{self.bindings}/admin", HOLD, "ann")
        self.call("POST", apps, deployment("app", self.ns, 1)["object"] | named("app"), "ann")
        for i in range(6):
            self.call("POST", self.maps, named(f"m{i}", data={"a": "x" * 900_000}), "ann")
        share = {"metadata": {"annotations": {"tutti.dev/store-limit": "1Mi"}}}
        self.call("PATCH", self.namespace, share)  # beyond the share and its reserves

        policies = f"/apis/networking.k8s.io/v1/namespaces/{self.ns}/networkpolicies"
        deny = named("deny", spec={"podSelector": {}})
        self.forbidden("may store", "POST", policies, deny, "ann")
        self.forbidden("may store", "POST", self.maps, named("more"))
        self.call("POST", policies, deny)
        hard = {"pods": "0", "count/rolebindings.rbac.authorization.k8s.io": "0"}
        self.call("POST", f"{self.namespace}/resourcequotas", named("contain", spec={"hard": hard}))
        self.call("POST", self.path("cost.tutti.dev", "scalingbounds"), named("stop", spec={
            "targetRef": {"kind": "Deployment", "name": "app"}, "source": "Safety",
            "max": 0}))  # fmt: skip
        wait_for("the stop", lambda: not self.call("GET", f"{self.namespace}/pods")["items"])
        self.call("PATCH", web, {"spec": {"suspend": True}})
        limits = {"name": "limits", "object": {"apiVersion": "v1", "kind": "LimitRange",
                  "metadata": {"namespace": self.ns}, "spec": {"limits": []}}}  # fmt: skip
        self.call("POST", f"/apis/{INFRA}/v1/namespaces/default/stacks", stack("platform", limits))
        wait_for("the LimitRange", lambda: self.exists(f"{self.namespace}/limitranges/limits"))

        self.call("DELETE", self.bindings)
        self.wait_revoked()
        self.call("DELETE", f"{web}?propagationPolicy=Orphan")
        wait_for("the deletion", lambda: self.send("DELETE", self.namespace).code < 300)
        wait_for("the contents are deleted", lambda: not self.call("GET", self.maps)["items"])

    def test_operating_a_stack_lends_no_permissions(self):
        service = {"name": "front", "object": {"apiVersion": "v1", "kind": "Service", "spec": {
            "ports": [{"port": 8080}], "externalIPs": ["192.0.2.1"]}}}  # fmt: skip
        web = f"{self.stacks}/web"
        self.call("POST", self.stacks, stack("web", service), "ann")
        self.wait_reason(web, "Failed")
        self.call("PATCH", web, {"spec": {"suspend": True}})
        self.wait_reason(web, "Suspended")
        self.call("PATCH", web, {"spec": {"suspend": None, "attempt": 1}})
        wait_for("a pass", lambda: self.status(web)["observedGeneration"] == 3)
        self.assertFalse(self.exists(f"{self.namespace}/services/front"))
        self.call("PATCH", web, self.takeover(web))
        self.wait_reason(web, "Synced")


if __name__ == "__main__":
    run_tests(__doc__)
