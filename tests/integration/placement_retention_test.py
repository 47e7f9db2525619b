#!/usr/bin/env python3
"""Tests that a site keeps what the hub's last version of a deleted object retains (ADR 0864).

Usage: placement_retention_test.py [unittest arguments]
"""
import json

from cluster import Cluster, run_tests, wait_for
from link import Link
from placement_applications_test import (MERGE, RBAC, PlacementTest, manifest, placement,
                                         stack)  # fmt: skip

ANNOTATED = {"annotations": {"site.tutti.dev/deletion-policy": "Retain"}}
ORPHAN = {"propagationPolicy": "Orphan"}
FINALIZER = "site.tutti.dev/retention"
OPERATOR = "tutti:infrastructure-operator"  # may not act as a ServiceAccount
SITES = "/apis/site.tutti.dev/v1"


def resource(name, **fields):
    return {"name": name, "object": manifest("ConfigMap", name), **fields}


def repository(name, account="default"):
    spec = {"url": "https://git.example.com/app", "serviceAccountName": account, "suspend": True}
    return manifest("GitRepository", name, spec=spec)


def repository_resource(name="app", account="default"):
    return {"name": name, "object": repository(name, account)}


class Retention(PlacementTest):
    @classmethod
    def start_site(cls):
        site = cls.enterClassContext(Cluster(count=1))
        cls.link = Link("north", cls.hub, site)
        cls.link.join()
        cls.link.start()
        cls.addClassCleanup(cls.link.stop)
        return site

    def at_site(self, kind="ConfigMap"):
        names = {one["metadata"]["name"] for one in self.site.call("GET", self.path(kind))["items"]}
        return names - {"kube-root-ca.crt"}

    def delete(self, kind, name, options=None):
        self.hub.call("DELETE", self.path(kind, name), options, codes=(200, 202))

    def wait_withdrawn(self):
        wait_for("the Deliveries are deleted", lambda: not self.deliveries())

    def place(self, **spec):
        """Places ConfigMaps that are named after how `retain_and_delete` keeps them."""
        names = ("policy", "orphan", "annotated", "unretained")
        self.create(*(stack(name, resource(name), suspend=True) for name in names),
                    stack("parts", resource("part"), resource("other-part"), suspend=True),
                    manifest("Secret", "plain"), placement(kinds=["Stack", "Secret"], **spec))
        wait_for("the objects are placed", lambda: len(self.at_site()) == 6 and
                 self.placed("Secret", "plain"))  # fmt: skip
        self.wait_condition("Placed")

    def retain_and_delete(self):
        parts = [resource("part", deletionPolicy="Retain"), resource("other-part")]
        for kind, name, patch in (("Stack", "policy", {"spec": {"deletionPolicy": "Retain"}}),
                                  ("Stack", "parts", {"spec": {"resources": parts}}),
                                  ("Stack", "annotated", {"metadata": ANNOTATED}),
                                  ("Secret", "plain", {"metadata": ANNOTATED})):  # fmt: skip
            self.patch(kind, name, **patch)
            self.delete(kind, name)
        self.delete("Stack", "orphan", ORPHAN)
        self.delete("Stack", "unretained")
        wait_for("the hub has deleted the Stacks",
                 lambda: not self.hub.call("GET", self.path("Stack"))["items"])

    def check_retained(self, is_expanded=False):
        """The annotation of a Stack has no effect if the Stack is expanded."""
        self.wait_withdrawn()
        whole = set() if is_expanded else {"annotated"}
        self.assertEqual((self.at_site() | self.at_site("Secret"), self.at_site("Stack")),
                         ({"policy", "orphan", "part", "plain"} | whole, whole))  # fmt: skip

    def test_offline_site(self):
        self.place()
        self.link.stop()
        try:
            self.retain_and_delete()
            wait_for("the objects are withdrawn",
                     lambda: all(one.get("remove") for one in self.deliveries().values()))
        finally:
            self.link.start()
        self.check_retained()

    def place_and_pause(self, **spec):
        """Returns a function that resumes the Placement."""
        name = self.namespace
        binding = manifest("ClusterRoleBinding", name, apiVersion=RBAC,
                           roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
                           subjects=[{"kind": "ServiceAccount", "name": "placer",
                                      "namespace": name}])  # fmt: skip
        path = f"/apis/{RBAC}/clusterrolebindings"
        self.create(manifest("ServiceAccount", "placer"))
        self.hub.call("POST", path, binding, codes=(201,))
        self.place(serviceAccountName="placer", **spec)
        self.hub.call("DELETE", f"{path}/{name}")
        self.wait_condition("Paused")
        return lambda: self.hub.call("POST", path, binding, codes=(201,))

    def test_paused_placement(self):
        resume = self.place_and_pause()
        self.retain_and_delete()
        resume()
        self.check_retained()

    def test_paused_placement_of_expanded_stacks(self):
        resume = self.place_and_pause(expandStacks=True)
        self.retain_and_delete()
        resume()
        self.check_retained(is_expanded=True)

    def test_namespace_deletion_during_a_pause(self):
        self.place_and_pause()
        self.patch("Stack", "policy", spec={"deletionPolicy": "Retain"})
        self.hub.call("DELETE", f"/api/v1/namespaces/{self.namespace}", codes=(200, 202))
        self.wait_withdrawn()
        self.assertEqual(self.at_site(), {"policy"})

    def test_later_wave(self):
        """The site of the first wave has no agent, so it never applies a change."""
        self.place()
        labels = {"wave": "first"}
        self.hub.call("POST", f"{SITES}/sites", {"metadata": {"name": "first", "labels": labels}},
                      codes=(201,))  # fmt: skip
        self.addCleanup(self.hub.call, "DELETE", f"{SITES}/sites/first", codes=(200, 202))
        self.patch("Placement", "all", spec={"waves": [{"sites": {"matchLabels": labels}}]})
        wait_for("the first wave has Deliveries", lambda: len(self.hub.call(
            "GET", f"{SITES}/namespaces/site-first/deliveries")["items"]) >= 6)  # fmt: skip
        self.retain_and_delete()
        self.check_retained()

    def test_orphan_deletion_of_a_stateful_object(self):
        pods = {"metadata": {"labels": {"app": "db"}},
                "spec": {"containers": [{"name": "db", "image": "db:1"}]}}  # fmt: skip
        spec = {"replicas": 0, "selector": {"matchLabels": {"app": "db"}}, "template": pods,
                "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}  # fmt: skip
        self.create(manifest("StatefulSet", "db", spec=spec), placement(kinds=["StatefulSet"]))
        self.wait_objects(1)
        self.delete("StatefulSet", "db", ORPHAN)
        self.wait_withdrawn()
        self.assertEqual(self.at_site("StatefulSet"), {"db"})

    def tenant(self):
        self.create_as_tenant()
        self.wait_tenants()
        return self.enterContext(self.hub.client(user=self.namespace)).call

    def test_tenant_cannot_retain_an_administrators_objects(self):
        call, path = self.tenant(), self.path("Stack", "shop")
        grant = {"name": "grant", "object": manifest(
            "RoleBinding", "grant", roleRef={"kind": "ClusterRole", "name": "admin"})}  # fmt: skip
        self.create(stack("shop", grant, suspend=True))
        self.create(placement(kinds=["Stack"], expandStacks=True))
        self.wait_objects(1)
        for patch in ({"spec": {"deletionPolicy": "Retain"}}, {"metadata": {"labels": {"a": "b"}}},
                      {"metadata": {"finalizers": ["orphan"]}}):  # fmt: skip
            self.assertEqual(call("PATCH", path, patch, MERGE).code, 403)
        self.assertEqual(call("DELETE", path, ORPHAN).code, 403)
        response = call("PATCH", path, {"metadata": {"finalizers": [FINALIZER]}}, MERGE)
        self.assertNotIn(FINALIZER, response.json["metadata"].get("finalizers", []))

    def test_site_prunes_an_administrators_placement(self):
        """The user's version of the Stack has a scope, and the administrator's has none."""
        call, name = self.tenant(), self.namespace
        rule = {"apiGroups": ["site.tutti.dev"], "resources": ["sites"], "verbs": ["place"]}
        binding = {"roleRef": {"kind": "ClusterRole", "name": name},
                   "subjects": [{"kind": "User", "name": name}]}  # fmt: skip
        for plural, body in (("clusterroles", {"rules": [rule]}), ("clusterrolebindings", binding)):
            self.hub.call("POST", f"/apis/{RBAC}/{plural}", {"metadata": {"name": name}, **body},
                          codes=(201,))  # fmt: skip
        self.create(stack("shop", {"name": "inner", "object": placement("inner")}, suspend=True),
                    placement(kinds=["Stack"]))  # fmt: skip
        wait_for("the site has the Placement", lambda: self.placed("Placement", "inner"))
        edit = {"spec": {"resources": [resource("own")]}}
        self.assertEqual(call("PATCH", self.path("Stack", "shop"), edit, MERGE).code, 200)
        wait_for("the site prunes the Placement", lambda: not self.placed("Placement", "inner"))

    def test_tenant_cannot_retain_an_undelivered_revocation(self):
        """The tenant recreates the administrator's Stacks while it blocks the Placements."""
        call = self.tenant()
        for name in ("whole", "expanded"):
            grant = manifest("RoleBinding", name, roleRef={"kind": "ClusterRole", "name": "admin"})
            shop = stack(name, {"name": name, "object": grant}, suspend=True)
            shop["metadata"]["labels"] = {"as": name}
            self.create(shop, placement(name, kinds=["Stack"], expandStacks=name == "expanded",
                                        selector={"matchLabels": {"as": name}}))  # fmt: skip
            self.wait_condition("Placed", name=name)
        wait_for("the grants are placed", lambda: len(self.at_site("RoleBinding")) == 2)
        unknown = manifest("Secret", "last", stringData={"a": "${first.metadata.uid}"})
        blocker = stack("blocker", resource("first"), {"name": "last", "object": unknown},
                        suspend=True)  # fmt: skip
        blocker["metadata"]["labels"] = {"as": "expanded"}
        self.assertEqual(call("POST", self.path("Stack"), blocker).code, 201)
        self.wait_condition("PlacementFailed", name="whole")
        for name in ("whole", "expanded"):
            path = self.path("Stack", name)
            self.delete("Stack", name)
            wait_for("the Stack is recreated", lambda n=name: call(
                "POST", self.path("Stack"), stack(n, resource("own"), suspend=True)).code == 201)
            self.assertEqual(call("PATCH", path, {"metadata": ANNOTATED}, MERGE).code, 200)
            self.assertLess(call("DELETE", path, ORPHAN).code, 300)
            wait_for("the Stack is deleted", lambda p=path: call("GET", p).code == 404)
        self.delete("Stack", "blocker")
        self.wait_withdrawn()
        self.assertEqual(self.at_site("RoleBinding"), set())


class PendingRetention(PlacementTest):
    """The controller is disabled, so the finalizer stays. The site has no agent."""

    @classmethod
    def setUpClass(cls):
        options = ["--controllers", "*,-placed-retention"]
        cls.hub = cls.enterClassContext(Cluster(count=1, options=options))
        cls.hub.call("POST", f"{SITES}/sites", {"metadata": {"name": "north"}}, codes=(201,))

    def test_tenant_cannot_remove_the_finalizer(self):
        self.create_as_tenant()
        call = self.enterContext(self.hub.client(user=self.namespace)).call
        grant = manifest("RoleBinding", "grant", roleRef={"kind": "ClusterRole", "name": "admin"})
        self.create(stack("shop", {"name": "grant", "object": grant}, suspend=True),
                    stack("own", resource("own"), suspend=True),
                    placement(kinds=["Stack"], expandStacks=True))  # fmt: skip
        wait_for("the objects are delivered", lambda: len(self.deliveries()) == 2)
        wait_for("the tenant has its role", lambda: call("GET", self.path("Stack")).code == 200)
        for name, code in (("shop", 403), ("own", 200)):
            path = self.path("Stack", name)
            self.hub.call("DELETE", path, ORPHAN, codes=(200, 202))
            response = call("PATCH", path, {"metadata": {"finalizers": None}}, MERGE)
            self.assertEqual(response.code, code)

    def as_user(self, role):
        """Returns a function that returns the status code of a request by a user with the role.
        The user may also act as the ServiceAccount `own`."""
        self.hub.issue("user", self.namespace)
        rule = {"apiGroups": [""], "resources": ["serviceaccounts"], "resourceNames": ["own"],
                "verbs": ["impersonate"]}  # fmt: skip
        self.create(manifest("Role", "own", rules=[rule]),
                    manifest("RoleBinding", "own", roleRef={"kind": "Role", "name": "own"},
                             subjects=[{"kind": "User", "name": self.namespace}]))  # fmt: skip
        self.create(manifest("RoleBinding", "user", roleRef={"kind": "ClusterRole", "name": role},
                             subjects=[{"kind": "User", "name": self.namespace}]))  # fmt: skip
        call = self.enterContext(self.hub.client(user=self.namespace)).call
        wait_for("the user has the role", lambda: call("GET", self.path("Stack")).code == 200)
        return lambda method, path, body=None: call(
            method, path, body, MERGE if method == "PATCH" else None).code  # fmt: skip

    def deliver(self, one):
        one["metadata"]["labels"] = {"placed": "yes"}
        selector = {"matchLabels": {"placed": "yes"}}
        self.create(one, placement(kinds=[one["kind"]], selector=selector))
        wait_for("the object is delivered", self.deliveries)
        return self.path(one["kind"], one["metadata"]["name"])

    def wait_repository(self):
        wait_for("the GitRepository",
                 lambda: self.hub.call("GET", self.path("GitRepository"))["items"])  # fmt: skip

    def check_guarded(self, request, path):
        for metadata in ({"labels": None}, ANNOTATED, {"finalizers": ["orphan"]}):
            self.assertEqual(request("PATCH", path, {"metadata": metadata}), 403, metadata)
        self.assertEqual(request("DELETE", path), 403)
        self.assertEqual(request("PATCH", path, {"metadata": {"annotations": {"a": "b"}}}), 200)

    def test_placed_repository_needs_its_account(self):
        request, path = self.as_user(OPERATOR), self.deliver(repository("app"))
        self.check_guarded(request, path)
        self.assertEqual(request("PATCH", path, {"spec": {"serviceAccountName": "own"}}), 403)
        self.assertEqual(request("DELETE", path, ORPHAN), 403)
        self.hub.call("DELETE", path, ORPHAN, codes=(200, 202))
        self.assertEqual(request("PATCH", path, {"metadata": {"finalizers": None}}), 403)
        self.create(repository("local"))
        path = self.path("GitRepository", "local")
        self.assertEqual(request("PATCH", path, {"metadata": {"labels": {"a": "b"}}}), 200)
        self.assertLess(request("DELETE", path), 300)

    def test_workflow_cannot_relabel_a_placed_repository(self):
        role = {"kind": "ClusterRole", "name": "tutti:pipeline"}
        self.create(manifest("RoleBinding", "pipeline", roleRef=role,
                             subjects=[{"kind": "User", "name": self.namespace}]))  # fmt: skip
        path = self.deliver(repository("app"))
        request, edit = self.as_user(OPERATOR), manifest("GitRepository", "app")
        edit["metadata"]["labels"] = {"placed": "no"}
        task = {"Type": "Task", "Resource": "object:apply", "Parameters": edit, "End": True}
        definition = json.dumps({"StartAt": "a", "States": {"a": task}})
        machine = manifest("StateMachine", "relabel", spec={"definition": definition})
        wait_for("the user creates the StateMachine",
                 lambda: request("POST", self.path("StateMachine"), machine) == 201)  # fmt: skip
        executions = self.path("StateMachine").replace("statemachines", "executions")
        execution = {"metadata": {"name": "run"}, "spec": {"stateMachine": "relabel"}}
        self.assertEqual(request("POST", executions, execution), 201)
        wait_for("the execution ends", lambda: "completionTime" in self.hub.call(
            "GET", f"{executions}/run").get("status", {}))  # fmt: skip
        self.assertEqual(self.hub.call("GET", path)["metadata"]["labels"], {"placed": "yes"})

    def test_placed_placement_needs_the_verb_place(self):
        self.check_guarded(self.as_user("edit"), self.deliver(placement("inner")))

    def test_repository_in_a_placed_stack(self):
        part = repository_resource()
        request, path = self.as_user(OPERATOR), self.deliver(stack("shop", part, suspend=True))
        self.check_guarded(request, path)
        for parts in ([], [repository_resource(account="own")]):
            self.assertEqual(request("PATCH", path, {"spec": {"resources": parts}}), 403)
        self.assertEqual(request("POST", self.path("Stack"), stack("own", part)), 403)

    def other_namespace(self):
        """Creates a second namespace in which the user is an operator, and returns its name."""
        other = f"{self.namespace}-2"
        self.hub.call("POST", "/api/v1/namespaces", {"metadata": {"name": other}}, codes=(201,))
        grant = manifest("RoleBinding", "user", roleRef={"kind": "ClusterRole", "name": OPERATOR},
                         subjects=[{"kind": "User", "name": self.namespace}])  # fmt: skip
        self.hub.call("POST", self.path("RoleBinding").replace(self.namespace, other), grant,
                      codes=(201,))  # fmt: skip
        return other

    def test_repository_in_a_nested_stack_of_another_namespace(self):
        other, request = self.other_namespace(), self.as_user(OPERATOR)
        inner = stack("inner", repository_resource())
        inner["metadata"]["namespace"] = other
        path = self.deliver(stack("outer", {"name": "inner", "object": inner}, suspend=True))
        self.check_guarded(request, path)

    def test_user_manages_its_repository_in_a_placed_stack(self):
        request = self.as_user(OPERATOR)
        self.deliver(stack("first", resource("first"), suspend=True))
        shop = stack("shop", repository_resource(account="${parameters.account}"),
                     parameters={"account": "own"})  # fmt: skip
        self.assertEqual(request("POST", self.path("Stack"), shop), 201)
        self.wait_repository()
        path = self.path("Stack", "shop")
        self.assertEqual(request("PATCH", path, {"spec": {"suspend": True}}), 200)
        self.assertLess(request("DELETE", path), 300)

    def test_stack_with_many_repositories_can_be_deleted(self):
        """The Stack has more of them than a write can have compares."""
        request = self.as_user("edit")
        self.deliver(stack("first", resource("first"), suspend=True))
        shop = stack("shop", *(repository_resource(f"app{i}") for i in range(230)), suspend=True)
        self.assertEqual(request("POST", self.path("Stack"), shop), 201)
        self.assertLess(request("DELETE", self.path("Stack", "shop")), 300)

    def test_stack_does_not_bypass_a_deletion_check(self):
        request = self.as_user(OPERATOR)
        self.create(stack("shop", repository_resource()))
        self.wait_repository()
        self.assertEqual(request("DELETE", self.path("Stack", "shop")), 403)

    def test_stack_cannot_relabel_in_another_namespace(self):
        """Nothing is delivered from the Stack's own namespace."""
        other, request = self.other_namespace(), self.as_user(OPERATOR)
        inner = {"name": "inner", "object": stack("inner", repository_resource(), suspend=True)}
        for part in (repository_resource(), inner):
            part["object"]["metadata"].update(namespace=other, labels={"placed": "yes"})
            self.create(stack(part["name"], part))
            part["object"]["metadata"]["labels"] = {}
            self.assertEqual(request("PATCH", self.path("Stack", part["name"]),
                                     {"spec": {"resources": [part]}}), 403)  # fmt: skip

    def here(self, kind, name, *resources, **spec):
        """Returns a resource in the test's namespace, which is foreign to the Stack `shop`."""
        one = repository(name, "own") if kind == "GitRepository" else (
            stack(name, *resources, driftPolicy="Report") if kind == "Stack" else
            placement(name, **spec))  # fmt: skip
        one["metadata"]["namespace"] = self.namespace
        return {"name": name, "object": one}

    def managed(self, kind="GitRepository"):
        """Returns whether a Stack manages each object, by name."""
        return {one["metadata"]["name"]: "infra.tutti.dev/stack" in one["metadata"]["annotations"]
                for one in self.hub.call("GET", self.path(kind))["items"]}  # fmt: skip

    def change_accounts(self, is_by_user):
        """Creates the Stack `shop` in another namespace, and changes the ServiceAccount of three of
        its five GitRepositories. Returns the user's request function and the Stack's path."""
        other, request = self.other_namespace(), self.as_user(OPERATOR)
        part = lambda name: self.here("GitRepository", name)
        inner = stack("inner", part("deep"), part("deep-same"), driftPolicy="Report")
        middle = stack("middle", {"name": "inner", "object": inner})
        shop = stack("shop", part("app"), part("same"), {"name": "middle", "object": middle},
                     self.here("Stack", "team", repository_resource("nested", "own")),
                     driftPolicy="Report")  # fmt: skip
        stacks = self.path("Stack").replace(self.namespace, other)
        if is_by_user:
            self.assertEqual(request("POST", stacks, shop), 201)
        else:
            self.hub.call("POST", stacks, shop, codes=(201,))
        wait_for("the GitRepositories", lambda: len(self.managed()) == 5)
        for name in ("app", "nested", "deep"):
            self.patch("GitRepository", name, spec={"serviceAccountName": "default"})
        return request, f"{stacks}/shop"

    def test_changed_account_does_not_block_an_edit(self):
        request, shop = self.change_accounts(is_by_user=True)
        self.assertEqual(request("PATCH", shop, {"spec": {"resources": []}}), 200)
        wait_for("the others are pruned",
                 lambda: self.managed() == {"app": True, "nested": True, "deep": False})
        status = json.dumps(self.hub.call("GET", shop)["status"])
        self.assertIn("impersonate", status)
        self.assertNotIn("Paused", status)

    def test_deletion_releases_a_changed_account(self):
        """The Stack's identity could delete the GitRepositories, but the user cannot."""
        request, shop = self.change_accounts(is_by_user=False)
        self.assertLess(request("DELETE", shop), 300)
        request("PATCH", shop, {"metadata": {"annotations": {"infra.tutti.dev/retained": None}}})
        wait_for("the Stack is deleted", lambda: request("GET", shop) == 404)
        self.assertEqual(self.managed(), {"app": False, "nested": True, "deep": False})
        self.assertEqual(self.managed("Stack"), {"team": False})

    def test_changed_account_does_not_pause_a_rollback(self):
        other, request = self.other_namespace(), self.as_user(OPERATOR)
        stacks = self.path("Stack").replace(self.namespace, other)
        status = lambda: self.hub.call("GET", f"{stacks}/shop")["status"]
        edit = lambda *parts: request("PATCH", f"{stacks}/shop", {"spec": {"resources": parts}})
        for name in ("shop", "taken"):
            self.assertEqual(request("POST", stacks, stack(name, driftPolicy="Report")), 201)
        wait_for("the Stack is ready", lambda: status().get("lastReadyGeneration"))
        parts = [self.here("GitRepository", "app"), {"name": "a", "object": stack("a")},
                 {"name": "b", "object": stack("b", suspend=True)}]  # b is never ready
        self.assertEqual(edit(*parts), 200)
        self.wait_repository()
        self.patch("GitRepository", "app", spec={"serviceAccountName": "default"})
        self.assertEqual(edit(*parts, {"name": "taken", "object": stack("taken")}), 200)
        wait_for("the rollback prunes the others", lambda: request("GET", f"{stacks}/a") == 404)
        self.assertEqual(self.managed(), {"app": True})

    def test_edited_placement_does_not_pause(self):
        """The Stack's identity may place only on `east`, and the Placements move to `west`."""
        other, request, name = self.other_namespace(), self.as_user("edit"), self.namespace
        rule = {"apiGroups": ["site.tutti.dev"], "resources": ["sites"], "verbs": ["place"],
                "resourceNames": ["east"]}  # fmt: skip
        subjects = [{"kind": "User", "name": name},
                    {"kind": "ServiceAccount", "name": "own", "namespace": name}]  # fmt: skip
        binding = {"roleRef": {"kind": "ClusterRole", "name": name}, "subjects": subjects}
        for plural, body in (("clusterroles", {"rules": [rule]}), ("clusterrolebindings", binding)):
            self.hub.call("POST", f"/apis/{RBAC}/{plural}", {"metadata": {"name": name}, **body},
                          codes=(201,))  # fmt: skip
        self.create(manifest("ServiceAccount", "own"),
                    manifest("RoleBinding", "account", subjects=subjects,
                             roleRef={"kind": "ClusterRole", "name": "edit"}))  # fmt: skip
        parts = [self.here("Placement", "plain", siteNames=["east"]),
                 self.here("Placement", "account", siteNames=["east"], serviceAccountName="own")]
        stacks = self.path("Stack").replace(name, other)
        self.assertEqual(request("POST", stacks, stack("shop", *parts)), 201)
        wait_for("the Placements", lambda: len(self.managed("Placement")) == 2)
        for one in ("plain", "account"):
            meta = self.hub.call("GET", self.path("Placement", one))["metadata"]
            takeover = {"tutti.dev/reauthorize": f"{meta['uid']}/{meta['generation']}"}
            self.patch("Placement", one, metadata={"annotations": takeover},
                       spec={"siteNames": ["west"], "serviceAccountName": None})  # fmt: skip
        shop, added = f"{stacks}/shop", {"name": "added", "object": stack("added")}
        self.assertEqual(request("PATCH", shop, {"spec": {"resources": [*parts, added]}}), 200)
        wait_for("the edit is applied", lambda: request("GET", f"{stacks}/added") == 200)
        wait_for("both resources fail", lambda: json.dumps(self.hub.call("GET", shop)["status"][
            "resources"]).count("targets other sites") == 2)  # fmt: skip
        self.assertLess(request("DELETE", shop), 300)
        wait_for("the Stack is deleted", lambda: request("GET", shop) == 404)
        self.assertEqual(self.managed("Placement"), {"plain": False, "account": False})

    def test_denial_shows_an_unresolved_account(self):
        self.as_user(OPERATOR)
        self.deliver(stack("first", resource("first"), suspend=True))
        account = "${first.metadata.uid}"
        shop = stack("shop", repository_resource("first", "own"),
                     repository_resource(account=account))  # fmt: skip
        with self.hub.client(user=self.namespace) as client:
            response = client.call("POST", self.path("Stack"), shop)
        self.assertIn(f'serviceaccounts "{account}"', response.json["message"])

    def test_outer_stack_cannot_prune_a_repository(self):
        request = self.as_user(OPERATOR)
        outer = stack("outer", {"name": "shop", "object": stack("shop")}, driftPolicy="Report")
        self.assertEqual(request("POST", self.path("Stack"), outer), 201)
        self.wait_condition("Synced", "", kind="Stack", name="outer")
        meta = self.hub.call("GET", self.path("Stack", "shop"))["metadata"]
        takeover = {"tutti.dev/reauthorize": f"{meta['uid']}/{meta['generation']}"}
        self.patch("Stack", "shop", metadata={"annotations": takeover},
                   spec={"resources": [repository_resource()]})  # fmt: skip
        self.wait_repository()
        mark = {"annotations": {"infra.tutti.dev/stack": f"{self.namespace}/other"}}
        self.assertEqual(request("PATCH", self.path("Stack", "shop"), {"metadata": mark}), 403)
        self.assertEqual(request("DELETE", self.path("Stack", "outer")), 403)
        self.hub.call("GET", self.path("GitRepository", "app"))

    def create_held(self, request, *resources):
        """Creates the Stack `outer`, whose deletion leaves its nested Stack `shop` running. Returns
        the two resources of `outer`."""
        held = {"name": "held", "object": stack("held"), "dependsOn": ["shop"]}
        held["object"]["metadata"]["finalizers"] = ["example.com/hold"]
        shop = {"name": "shop", "object": stack("shop", *resources)}
        self.create(stack("outer", shop, held, driftPolicy="Report"))
        wait_for("the dependent", lambda: request("GET", self.path("Stack", "held")) == 200)
        return shop, held

    def wait_for_outer(self, count):
        wait_for("the resources wait", lambda: json.dumps(self.hub.call("GET", self.path(
            "Stack", "shop"))["status"].get("resources")).count("deletion of an outer") == count)

    def test_nested_stack_adds_nothing_to_a_deletion(self):
        """The GitRepositories need no write: `app` is left from an earlier Stack named `shop`, and
        `kept` is retained when the deletion is authorized."""
        request, path = self.as_user(OPERATOR), self.path("Stack", "shop")
        parts = [repository_resource(), repository_resource("kept")]
        self.create(stack("shop", *parts))
        wait_for("the GitRepositories", lambda: len(self.managed()) == 2)
        left = self.hub.call("GET", self.path("GitRepository"))["items"]
        edit = {"metadata": {"finalizers": None}, "spec": {"suspend": True}}
        self.assertEqual(request("PATCH", path, edit), 200)
        self.assertEqual(request("DELETE", path, ORPHAN), 200)
        wait_for("the earlier Stack is deleted", lambda: request("GET", path) == 404)
        for metadata in (one["metadata"] for one in left):  # the controller may have released them
            mark = {"infra.tutti.dev/stack": metadata["annotations"]["infra.tutti.dev/stack"]}
            self.patch("GitRepository", metadata["name"], metadata={"annotations": mark})
        self.create_held(request)
        retained = {"spec": {"resources": [{**parts[1], "deletionPolicy": "Retain"}]}}
        self.assertEqual(request("PATCH", path, retained), 200)
        wait_for("the row", lambda: "kept" in json.dumps(self.hub.call("GET", path)["status"]))
        self.assertEqual(request("DELETE", self.path("Stack", "outer")), 200)
        self.assertEqual(request("PATCH", path, {"spec": {"resources": parts}}), 200)
        self.wait_for_outer(2)
        self.patch("Stack", "held", metadata={"finalizers": None})
        wait_for("the Stack is deleted", lambda: request("GET", path) == 404)
        self.assertEqual(self.managed(), {"app": True, "kept": False})

    def test_nested_stack_keeps_retention_for_a_deletion(self):
        """The suspension stands in for the delay before a repair."""
        request, path = self.as_user(OPERATOR), self.path("Stack", "inner")
        inner = stack("inner", deletionPolicy="Delete")
        self.create_held(request, {"name": "inner", "object": inner})
        self.patch("Stack", "shop", spec={"suspend": True})
        self.assertEqual(request("PATCH", path, {"spec": {"deletionPolicy": "Retain"}}), 200)
        self.assertEqual(request("DELETE", self.path("Stack", "outer")), 200)
        self.patch("Stack", "shop", spec={"suspend": False})
        self.wait_for_outer(1)
        self.assertEqual(self.hub.call("GET", path)["spec"]["deletionPolicy"], "Retain")

    def test_records_in_a_nested_manifest_are_ignored(self):
        inner, key = stack("inner"), "infra.tutti.dev/retained"
        inner["metadata"]["annotations"] = {key: "release/configmaps//default/web/"}
        self.create(stack("outer", {"name": "inner", "object": inner}))
        self.wait_condition("Synced", kind="Stack", name="outer")
        stored = self.hub.call("GET", self.path("Stack", "inner"))
        self.assertNotIn(key, stored["metadata"]["annotations"])

    def test_nested_stack_restores_nothing_for_a_deletion(self):
        """The user deletes the outer Stack while the GitRepository is absent. The suspension
        stands in for the delay before a repair."""
        request = self.as_user(OPERATOR)
        shop, held = self.create_held(request)
        shop["object"]["spec"]["resources"] = [repository_resource()]  # never ready
        self.patch("Stack", "outer", spec={"resources": [shop, held]})
        self.wait_repository()
        self.patch("Stack", "shop", spec={"suspend": True})
        self.assertLess(request("DELETE", self.path("GitRepository", "app"), ORPHAN), 300)
        wait_for("the GitRepository is deleted", lambda: not self.managed())
        self.assertLess(request("DELETE", self.path("Stack", "outer")), 300)
        self.patch("Stack", "shop", spec={"suspend": False})
        wait_for("the pass", lambda: self.managed() or "deletion of an outer" in json.dumps(
            self.hub.call("GET", self.path("Stack", "shop"))["status"]))  # fmt: skip
        self.assertEqual(self.managed(), {})

    def test_unapplied_retention_does_not_bypass_a_check(self):
        request, path = self.as_user(OPERATOR), self.path("Stack", "outer")
        shop = {"name": "shop", "object": stack("shop", repository_resource())}
        self.create(stack("outer", shop))
        self.wait_repository()
        shop["object"]["spec"]["deletionPolicy"] = "Retain"
        for spec in ({"suspend": True, "resources": [shop]}, {"suspend": False, "resources": []}):
            self.assertEqual(request("PATCH", path, {"spec": spec}), 200)
            self.assertEqual(request("DELETE", path), 403)
        self.wait_condition("Paused", "impersonate", kind="Stack", name="outer")
        self.hub.call("GET", self.path("GitRepository", "app"))


if __name__ == "__main__":
    run_tests(__doc__)
