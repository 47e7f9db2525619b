#!/usr/bin/env python3
"""Tests that a playbook or server provider receives no input from a user without its grant, through
another user's apply, a Stack's repair or a Placement's override.

Usage: deputy_playbooks_test.py [--seed N] [unittest arguments]
"""
import json
import tempfile

from cluster import run_tests, wait_for
from deputy import INFRA, DeputyTest, machine, named, rule, stack


class Playbooks(DeputyTest):
    def setUp(self):
        super().setUp()
        self.web = f"{self.stacks}/web"
        self.bind_edit()

    def test_new_playbook_receives_no_preserved_fields(self):
        self.grant("web", rule(INFRA, "playbooks", "use", resourceNames=["web"]))
        path, spec = f"{self.path(INFRA, 'software')}/sw", {"server": "none", "playbook": "join"}
        manifest = named("sw", apiVersion=f"{INFRA}/v1", kind="Software", spec=spec)
        self.call("POST", self.machines, machine("install", "object:apply", manifest))
        self.wait_tenants()
        planted = spec | {"playbook": "web", "variables": {"command": "id"}}
        self.call("POST", self.path(INFRA, "software"), named("sw", spec=planted), "ann")

        def apply():
            with self.cluster.pooled_client() as client:
                return client.call("PATCH", f"{path}?fieldManager=ci&force=true", manifest,
                                   {"Content-Type": "application/apply-patch+yaml"}).code

        def plan(**options):
            request = {"namespace": self.ns, "objects": [manifest], **options}
            return self.send("POST", "/tutti/v1/plan", request).text

        self.forbidden("a tenant may have set", "PATCH", path, {"spec": spec})
        self.assertIn("a tenant may have set", plan())
        self.assertRegex(plan(replace=True), '"action": ?"update"')
        self.assertEqual(apply(), 403)
        with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
            json.dump(manifest, file)
            file.flush()
            with self.assertRaisesRegex(RuntimeError, "may have set"):
                self.cluster.ctl("apply", "-n", self.ns, "-f", file.name)
        self.assertIn("may have set", self.finish(self.start("a", "install", "ann"))["cause"])
        self.edit(path, variables=None)
        self.assertRegex(plan(), '"action": ?"update"')
        self.assertEqual(apply(), 200)
        confirmed = {"spec": {"playbook": "web"}} | self.takeover(path)
        self.assertNotIn("annotations", self.call("PATCH", path, confirmed, "ann")["metadata"])
        self.assertEqual(self.finish(self.start("b", "install", "ann"))["phase"], "Succeeded")

        def replace():
            edited = self.call("GET", path) | {"spec": planted}
            return self.send("PUT", path, edited, "ann").code == 200

        wait_for("a replacement, as from the console", replace)

    def test_pool_passes_no_preserved_fields_to_a_new_executable(self):
        self.wait_tenants()
        pools = self.path(INFRA, "serverpools")
        self.call("POST", pools, named("web", spec={
            "replicas": 0, "server": {"provider": "none", "settings": {"a": "1"}},
            "software": {"playbook": "web"}}))  # fmt: skip
        for patch in [{"software": {"playbook": "join"}}, {"server": {"provider": "other"}},
                      {"additionalLocations": [{"name": "b", "provider": "other"}]}]:  # fmt: skip
            self.forbidden("a tenant may have set", "PATCH", f"{pools}/web", {"spec": patch})
        self.call("PATCH", f"{pools}/web", {"spec": {"software": {"variables": {"a": "1"}}}})

    def place(self, kind, override, **selector):
        self.call("POST", self.path("site.tutti.dev", "placements"), named(kind.lower(), spec={
            "kinds": [kind], "selector": selector, "sites": {},
            "overrides": [{"sites": {}, **override}]}))  # fmt: skip

    def test_override_needs_the_grant_of_each_editor(self):
        self.grant("web", rule(INFRA, "playbooks", "use", resourceNames=["web"]))
        self.wait_tenants()
        self.place("Software", {"spec": {"playbook": "join"}}, matchLabels={"edge": "yes"})
        software, spec = self.path(INFRA, "software"), {"server": "none", "playbook": "web"}
        label, planted = {"labels": {"edge": "yes"}}, {"variables": {"command": "id"}}
        manifest = {"apiVersion": f"{INFRA}/v1", "kind": "Software", "spec": spec,
                    "metadata": {"name": "placed", **label}}  # fmt: skip
        denial = "the overrides of the Placement software"
        self.forbidden(denial, "POST", software, manifest, "ann")
        request = {"namespace": self.ns, "objects": [manifest]}
        self.assertIn(denial, self.send("POST", "/tutti/v1/plan", request, "ann").text)
        self.call("POST", software, manifest)
        for patch in [{"spec": planted}, {"metadata": {"labels": None}}]:
            self.forbidden(denial, "PATCH", f"{software}/placed", patch, "ann")
        self.call("PATCH", f"{software}/placed", {"metadata": {"labels": {"a": "b"}}}, "ann")

        self.call("POST", software, named("own", spec=spec | planted), "ann")
        self.forbidden(denial, "PATCH", f"{software}/own", {"metadata": label}, "ann")
        self.forbidden("a tenant may have set", "PATCH", f"{software}/own", {"metadata": label})
        self.grant("join", rule(INFRA, "playbooks", "use", resourceNames=["join"]))
        self.edit(f"{software}/placed", **planted)

    def test_repair_of_a_label_passes_no_added_fields_to_an_override(self):
        self.grant("web", rule(INFRA, "playbooks", "use", resourceNames=["web"]))
        self.wait_tenants()
        label, path = {"edge": "yes"}, f"{self.path(INFRA, 'software')}/sw"
        software = {"apiVersion": f"{INFRA}/v1", "kind": "Software", "metadata": {"labels": label},
                    "spec": {"server": "none", "playbook": "web"}}  # fmt: skip
        self.call("POST", self.stacks, stack("web", {"name": "sw", "object": software},
                                             failurePolicy="Keep"))  # fmt: skip
        wait_for("the object", lambda: self.exists(path))
        self.place("Software", {"spec": {"playbook": "join"}}, matchLabels=label)
        # A tenant can reach this state by recreating the object.
        self.call("PATCH", path, {"metadata": {"labels": None}, "spec": {"variables": {"a": "1"}}})

        def is_labelled():
            return "labels" in self.call("GET", path)["metadata"]

        wait_for("the Stack reacts",
                 lambda: is_labelled() or "may have set" in str(self.status(self.web)))
        self.assertFalse(is_labelled())
        self.edit(path, variables=None)
        wait_for("the repair", is_labelled)

    def test_ignored_fields_reach_no_restored_playbook(self):
        self.grant("web", rule(INFRA, "playbooks", "use", resourceNames=["web"]))
        self.wait_tenants()
        path, spec = f"{self.path(INFRA, 'software')}/sw", {"server": "none", "playbook": "join"}
        software = {"apiVersion": f"{INFRA}/v1", "kind": "Software",
                    "spec": spec | {"variables": {"a": "1"}}}  # fmt: skip
        resource = {"name": "sw", "object": software, "ignoreChanges": ["spec.variables"]}
        self.call("POST", self.stacks, stack("web", resource, failurePolicy="Keep"))
        wait_for("the object", lambda: self.exists(path))

        def swap():
            stored = self.call("GET", path)
            stored["spec"] |= {"playbook": "web", "variables": {"a": "planted"}}
            return self.send("PUT", path, stored, "ann").code == 200

        def is_restored():
            return self.call("GET", path)["spec"]["playbook"] == "join"

        wait_for("the swap", swap)
        wait_for("the Stack reacts",
                 lambda: is_restored() or "may have set" in str(self.status(self.web)))
        self.assertFalse(is_restored())
        self.edit(path, variables={"a": "1"})
        wait_for("the repair", is_restored)

    def test_stack_changes_a_playbook_despite_a_mutating_policy(self):
        self.wait_tenants()
        policies = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolic"
        match = {"apiGroups": [INFRA], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
                 "resources": ["software"], "resourceNames": ["proxied"]}  # fmt: skip
        patch = '[JSONPatch{op: "add", path: "/spec/variables", value: {"proxy": "a"}}]'
        self.call("POST", f"{policies}ies", named("proxy", spec={
            "matchConstraints": {"resourceRules": [match]}, "reinvocationPolicy": "Never",
            "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}]}))
        self.call("POST", f"{policies}ybindings", named("proxy", spec={"policyName": "proxy"}))
        path = f"{self.path(INFRA, 'software')}/proxied"

        def resource(playbook):
            return {"name": "proxied", "object": {
                "apiVersion": f"{INFRA}/v1", "kind": "Software",
                "spec": {"server": "none", "playbook": playbook}}}  # fmt: skip

        self.call("POST", self.stacks, stack("web", resource("web"), failurePolicy="Keep"))
        wait_for("the object", lambda: self.exists(path))
        self.assertEqual(self.call("GET", path)["spec"]["variables"], {"proxy": "a"})
        self.edit(self.web, "admin", resources=[resource("join")])
        wait_for("the Stack reacts", lambda: self.call("GET", path)["spec"]["playbook"] == "join"
                 or "may have set" in str(self.status(self.web)))
        self.assertEqual(self.call("GET", path)["spec"]["playbook"], "join")

    def test_server_needs_the_grants_of_placed_software(self):
        self.grant("lab", rule(INFRA, "serverproviders", "use"),
                   rule(INFRA, "playbooks", "use", resourceNames=["web"]))  # fmt: skip
        software, servers = self.path(INFRA, "software"), self.path(INFRA, "servers")
        placements = self.path("site.tutti.dev", "placements")
        self.call("POST", placements, named("all", spec={
            "kinds": ["Software"], "selector": {"matchLabels": {"edge": "yes"}}, "sites": {},
            "overrides": [{"sites": {}, "name": "a", "spec": {"playbook": "join"}},
                          {"sites": {}, "name": "b", "spec": {"server": "north"}}]}))  # fmt: skip
        for name, playbook in [("a", "web"), ("b", "join"), ("c", "join"), ("d", "web")]:
            self.call("POST", software, {"metadata": {"name": name, "labels": {"edge": "yes"}},
                                         "spec": {"server": name, "playbook": playbook}})
        for name in ["a", "north"]:
            self.forbidden("existing Software", "POST", servers,
                           named(name, spec={"provider": "lab"}), "ann")  # fmt: skip
        self.call("POST", servers, named("d", spec={"provider": "lab"}), "ann")
        retain = {"annotations": {"site.tutti.dev/deletion-policy": "Retain"}}
        for metadata in [retain, {"labels": None}]:
            self.forbidden('playbooks.infra.tutti.dev "join"', "PATCH", f"{software}/c",
                           {"metadata": metadata}, "ann")  # fmt: skip
            self.call("PATCH", f"{software}/d", {"metadata": metadata}, "ann")

    def test_placed_stack_needs_the_grants_of_its_servers_software(self):
        self.grant("lab", rule(INFRA, "serverproviders", "use"))
        self.call("POST", "/apis/site.tutti.dev/v1/sites", named("north", spec={}))
        self.call("POST", self.path(INFRA, "software"),
                  named("node", spec={"server": "node", "playbook": "join"}))  # fmt: skip
        server = {"apiVersion": f"{INFRA}/v1", "kind": "Server", "spec": {"provider": "lab"}}
        self.call("POST", self.stacks,
                  stack("web", {"name": "node", "object": server}, suspend=True), "ann")
        placement = f"{self.path('site.tutti.dev', 'placements')}/stack"
        self.place("Stack", {"spec": {"driftPolicy": "Repair"}})
        for expands in (False, True):
            edited = self.edit(placement, "admin", expandStacks=expands)
            generation = edited["metadata"]["generation"]
            wait_for("the pass", lambda generation=generation:
                     self.status(placement).get("observedGeneration") == generation)
            self.assertIn("existing Software", str(self.status(placement)))

    def test_members_of_a_pool_need_the_grants_of_overrides(self):
        self.grant("lab", rule(INFRA, "serverproviders", "use", resourceNames=["lab"]),
                   rule(INFRA, "playbooks", "use", resourceNames=["web"]))  # fmt: skip
        self.place("Software", {"spec": {"provider": "ansible", "variables": {"a": "1"}}})
        self.place("Server", {"spec": {"provider": "cloud"}},
                   matchLabels={f"{INFRA}/pool": "edge"})  # fmt: skip
        pools = self.path(INFRA, "serverpools")
        spec = {"replicas": 0, "server": {"provider": "lab"}, "software": {"playbook": "web"}}
        self.forbidden("the Placement server", "POST", pools, named("edge", spec=spec), "ann")
        self.call("POST", pools, named("other", spec=spec), "ann")

    def test_repair_drops_playbook_variables(self):
        self.grant("web", rule(INFRA, "playbooks", "use", resourceNames=["web"]),
                   rule(INFRA, "serverproviders", "use"))  # fmt: skip
        software = {"playbook": "secret", "variables": {"a": "1"}}
        pool = {"replicas": 0, "server": {"provider": "none"}, "software": software}
        kinds = {"software": ("Software", software | {"server": "none"}),
                 "serverpools": ("ServerPool", pool)}  # fmt: skip
        self.call("POST", self.stacks, stack("web", *(
            {"name": name, "object": {"apiVersion": f"{INFRA}/v1", "kind": kind, "spec": spec}}
            for name, (kind, spec) in kinds.items())))  # fmt: skip
        swap = {"playbook": "web", "variables": {"command": "id"}}
        for name, patch in [("serverpools", {"software": swap}), ("software", swap)]:
            path = f"{self.path(INFRA, name)}/{name}"

            def repaired(path=path):
                spec = self.call("GET", path)["spec"]
                spec = spec.get("software", spec)
                return spec if spec["playbook"] == "secret" else None

            with self.subTest(name):
                wait_for("the object", lambda path=path: self.exists(path))
                self.call("PATCH", path, {"spec": patch} | self.takeover(path), "ann")
                self.assertEqual(wait_for("the repair", repaired)["variables"], {"a": "1"})


if __name__ == "__main__":
    run_tests(__doc__)
