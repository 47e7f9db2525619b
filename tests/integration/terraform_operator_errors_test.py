#!/usr/bin/env python3
"""Tests that operator errors do not lose the state or the arguments of a provider's resources.

Usage: terraform_operator_errors_test.py [--seed N] [unittest arguments]
"""
import os

from cluster import wait_for
from deputy import MERGE, stack
from terraform import GROUP, TOKEN, ProvidersTest, run

SECRETS = "/api/v1/namespaces/default/secrets"
STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
CHANGED = ("False", "ProviderChanged")
REPAIR = "infra.tutti.dev/repair"


class OperatorErrors(ProvidersTest):
    def test_a_changed_provider_recreates_resources_only_on_request(self):
        """The fixture's folder represents a region or an account."""
        secrets, other = "/api/v1/namespaces/default/secrets", f"{self.files}/other"
        providers = "/apis/infra.tutti.dev/v1/providers"
        merge = {"Content-Type": "application/merge-patch+json"}
        os.mkdir(other)
        os.chmod(other, 0o777)
        self.cluster.call("POST", secrets, {"metadata": {"name": "account"},
                                            "stringData": {"token": self.files}}, codes=(201,))
        self.provide("fixture", [], "region", configuration={"folder": self.files}, secrets=[TOKEN])
        self.provide("fixture", [], "account",
                     secrets=[TOKEN, {**TOKEN, "argument": "folder", "secret": "account"}])
        paths = {name: self.make("FixtureFile", name, {"name": name, "content": "data"},
                                 provider=name) for name in ("region", "account")}  # fmt: skip
        for folder in (self.files, other, self.files, other):
            self.cluster.call("PATCH", f"{providers}/region",
                              {"spec": {"configuration": {"folder": folder}}}, merge)
            self.cluster.call("PATCH", f"{secrets}/account", {"stringData": {"token": folder}},
                              merge)
            expected = ("False", "ProviderChanged") if folder == other else ("True", "Synced")
            wait_for(str(expected), lambda: os.listdir(other) or all(
                self.ready(path) == expected for path in paths.values()))  # fmt: skip
            self.assertEqual(os.listdir(other), [])
        self.cluster.ctl("drift", "--repair")
        for name, path in paths.items():
            self.wait_ready(path)
            self.assertEqual(self.read(f"other/{name}"), "data")
            self.remove(path)
            self.cluster.call("DELETE", f"{providers}/{name}")

    def test_a_provider_that_serves_another_namespace_deletes_nothing_there(self):
        provider = "/apis/infra.tutti.dev/v1/providers/reassigned"
        os.mkdir(theirs := f"{self.files}/theirs")
        os.chmod(theirs, 0o777)
        self.write("theirs/shared", "data")
        own = {"namespaces": ["default"], "configuration": {"folder": self.files}}
        self.provide("fixture", [], "reassigned", secrets=[TOKEN], **own)
        self.addCleanup(self.cluster.call, "DELETE", provider)
        path = self.make("FixtureFile", "shared", {"name": "shared", "content": "data"},
                         provider="reassigned")  # fmt: skip
        self.wait_ready(path)
        self.cluster.call("PATCH", provider, {"spec": {
            "namespaces": ["theirs"], "configuration": {"folder": theirs}}}, MERGE)  # fmt: skip
        self.wait_ready(path, ("False", "ProviderNotReady"))
        self.call("DELETE", path)
        wait_for("the deletion waits",
                 lambda: not os.listdir(theirs) or "restore the access" in str(self.status(path)))
        self.assertEqual(os.listdir(theirs), ["shared"])
        self.cluster.call("PATCH", provider, {"spec": {**own, "namespaces": ["theirs"]}}, MERGE)
        wait_for("the own resource's deletion", lambda: "shared" not in os.listdir(self.files))
        self.assertEqual(os.listdir(theirs), ["shared"])

    def test_a_deleted_provider_deletes_nothing_with_changed_secrets(self):
        os.mkdir(theirs := f"{self.files}/prod")
        os.chmod(theirs, 0o777)
        self.write("prod/same", "data")
        self.cluster.call("POST", SECRETS, {"metadata": {"name": "prod"},
                                            "stringData": {"token": self.files}}, codes=(201,))
        folder = {**TOKEN, "argument": "folder", "secret": "prod"}
        self.provide("fixture", [], "removed", secrets=[TOKEN, folder], checkSeconds=3600)
        path = self.make("FixtureFile", "same", {"name": "same", "content": "data"},
                         provider="removed")  # fmt: skip
        self.wait_ready(path)
        self.cluster.call("DELETE", "/apis/infra.tutti.dev/v1/providers/removed")
        self.wait_ready(path, ("False", "ProviderNotReady"))
        self.cluster.call("PATCH", f"{SECRETS}/prod", {"stringData": {"token": theirs}}, MERGE)
        self.call("DELETE", path)
        wait_for("the deletion waits",
                 lambda: not os.listdir(theirs) or "restore the access" in str(self.status(path)))
        self.assertEqual(os.listdir(theirs), ["same"])
        self.change(path, deletionPolicy="Retain")

    def create_in_folder(self, name, **spec):
        """Creates a resource, and returns its path and a folder whose absence acts as an outage."""
        os.mkdir(folder := f"{self.files}/{name}")
        os.chmod(folder, 0o777)
        path = self.make("FixtureFile", name, {"name": f"{name}/a", "content": "data"}, **spec)
        self.wait_ready(path)
        return path, folder

    def fail_recreation(self, folder, *paths):
        """Hides the folder until each object has failed to recreate its resource."""
        os.rename(folder, f"{folder}.hidden")
        wait_for("the failure", lambda: all("Not written" in str(self.status(p)) for p in paths))
        os.rename(f"{folder}.hidden", folder)

    def test_a_failed_recreation_spares_a_resource_that_reuses_the_name(self):
        path, folder = self.create_in_folder("reused")
        deleted, invalid = (self.make("FixtureFile", name, {"name": "reused/a", "content": "data"},
                                      **{"import": "reused/a"}) for name in ("gone", "invalid"))
        self.wait_ready(deleted)
        self.wait_ready(invalid)
        self.fail_recreation(folder, path, deleted, invalid)
        self.write("reused/a", "foreign")
        os.chmod(f"{folder}/a", 0o666)
        self.remove(deleted)
        self.change(invalid, argumentSecrets=[{"argument": "secret", "secret": "typo", "key": "a"}])
        wait_for("a failed refresh", lambda: "typo" in str(self.status(invalid)))
        self.remove(invalid)
        self.assertEqual(self.read("reused/a"), "foreign")
        for generation in 2, 3:
            self.change(path, arguments={"ratio": generation})  # ends the backoff
            wait_for("a refresh", lambda: self.status(path)["observedGeneration"] == generation)
            self.assertEqual((self.ready(path), self.read("reused/a")), (CHANGED, "foreign"))
        self.cluster.ctl("drift", "--repair")
        self.wait_ready(path)
        self.remove(path)

    def test_a_failed_recreation_keeps_the_previous_state(self):
        path, folder = self.create_in_folder("outage")
        twin = self.make("FixtureFile", "outage-twin", {"name": "outage/a", "content": "data"},
                         **{"import": "outage/a"})
        self.wait_ready(twin)
        self.fail_recreation(folder, path, twin)
        for each in path, twin:
            self.change(each, arguments={"on": True})  # ends the backoff
            self.wait_ready(each)
        self.remove(twin)  # retains the shared resource
        self.change(path, arguments={"content": "edited"})
        wait_for("the update", lambda: self.read("outage/a") == "edited")
        self.assertEqual(self.read("outage/a.made"), "made\n")
        self.remove(path)

    def test_a_delayed_repair_does_not_duplicate_a_resource_that_has_reappeared(self):
        self.provide("fixture", [], "rare", configuration={"folder": self.files}, secrets=[TOKEN])
        path, folder = self.create_in_folder("delayed", provider="rare", driftPolicy="Report")
        os.rename(folder, f"{folder}.hidden")
        self.wait_ready(path, ("False", "Drifted"))
        self.cluster.call("PATCH", "/apis/infra.tutti.dev/v1/providers/rare",
                          {"spec": {"checkSeconds": 3600}}, MERGE)
        os.rename(f"{folder}.hidden", folder)
        self.cluster.ctl("drift", "--repair")
        self.wait_ready(path)
        self.assertEqual(self.read("delayed/a.made"), "made\n")
        self.remove(path)

    def test_a_plan_can_skip_the_provider(self):
        spec = {"provider": "fixture", "arguments": {"name": "planned", "content": "data"}}
        manifest = stack("planned", {"name": "planned", "object": {
            "apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile", "spec": spec}})
        for preview in True, False:
            body = {"objects": [manifest], "preview": preview}
            plan = self.cluster.call("POST", "/tutti/v1/plan", body)
            self.assertEqual("the provider was not called" in str(plan), not preview, plan)
            self.assertEqual("previewMissing" in str(plan), not preview, plan)

    def provide_account(self, name):
        """Creates a Provider whose Secret selects the folder, and an unused folder `name`."""
        os.mkdir(f"{self.files}/{name}")
        os.chmod(f"{self.files}/{name}", 0o777)
        self.cluster.call("POST", SECRETS, {"metadata": {"name": name},
                                            "stringData": {"token": self.files}}, codes=(201,))
        self.provide("fixture", [], name,
                     secrets=[TOKEN, {**TOKEN, "argument": "folder", "secret": name}])

    def select_folder(self, provider, folder):
        self.cluster.call("PATCH", f"{SECRETS}/{provider}",
                          {"stringData": {"token": f"{self.files}/{folder}"}}, MERGE)

    def test_a_changed_provider_replaces_resources_only_on_request(self):
        def manifest(content):
            spec = {"provider": "west", "replace": "WhenNeeded",
                    "arguments": {"name": "projects/member", "content": content}}  # fmt: skip
            return stack("db", {"name": "member", "object": {
                "apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile", "spec": spec}})

        def is_held(name, generation):
            self.assertEqual(self.read(f"west/{name}"), "data")
            path = f"fixturefiles/{os.path.basename(name)}"
            is_observed = self.status(path)["observedGeneration"] == generation
            return is_observed and self.ready(path) == CHANGED

        names = ("projects/single", "projects/member")  # these IDs pass the identity verification
        self.provide_account("west")
        for folder in "projects", "west/projects":
            os.mkdir(f"{self.files}/{folder}")
            os.chmod(f"{self.files}/{folder}", 0o777)
        self.cluster.call("POST", STACKS, manifest("data"), codes=(201,))
        self.make("FixtureFile", "single", {"name": names[0], "content": "data"}, provider="west",
                  replace="WhenNeeded")
        wait_for("the Stack's resource", lambda: self.read(names[1]))
        for name in names:
            self.wait_ready(f"fixturefiles/{os.path.basename(name)}")
            self.write(f"west/{name}", "data")
            self.write(f"west/{name}.outdated", "")
        self.select_folder("west", "west")
        wait_for("the report", lambda: all(is_held(name, 1) for name in names))
        self.change("fixturefiles/single", arguments={"content": "edited"})
        self.cluster.call("PATCH", f"{STACKS}/db", manifest("edited"), MERGE)
        wait_for("the unrelated edit", lambda: all(is_held(name, 2) for name in names))
        self.cluster.ctl("drift", "--repair")
        wait_for("the repair", lambda: all(self.read(f"west/{name}") == "edited" for name in names))

    def test_a_changed_provider_changes_a_data_source_only_on_request(self):
        def resource(name, kind, **spec):
            return {"name": name, "object": {"apiVersion": "terraform.tutti.dev/v1", "kind": kind,
                                             "spec": spec}}  # fmt: skip

        os.mkdir(f"{self.files}/south")
        self.write("zone", "disk-north")
        self.write("south/zone", "disk-south")
        self.provide("fixture", [], "lookup", configuration={"folder": self.files}, secrets=[TOKEN])
        self.cluster.call("POST", STACKS, stack(
            "zoned",
            resource("zone", "DataFixtureFile", provider="lookup", arguments={"name": "zone"}),
            resource("disk", "FixtureFile", provider="fixture", replace="WhenNeeded", arguments={
                "name": "${zone.status.attributes.content}", "content": "data"})), codes=(201,))
        wait_for("the resource", lambda: self.read("disk-north"))
        for folder, expected in (("/south", CHANGED), ("", ("True", "Synced")),
                                 ("/missing", ("False", "Failed")), ("/south", CHANGED)):
            self.cluster.call("PATCH", "/apis/infra.tutti.dev/v1/providers/lookup",
                              {"spec": {"configuration": {"folder": self.files + folder}}}, MERGE)
            wait_for(str(expected), lambda: not self.read("disk-north") or
                     self.ready("datafixturefiles/zone") == expected)  # fmt: skip
            self.assertEqual(self.read("disk-north"), "data")
            attributes = self.status("datafixturefiles/zone")["attributes"]
            self.assertEqual(attributes["content"], "disk-north")
        self.cluster.ctl("drift", "--repair")
        wait_for("the replacement", lambda: self.read("disk-south"))

    def test_deletion_waits_for_the_previous_provider(self):
        self.provide_account("east")
        paths = [self.make("FixtureFile", name, {"name": name, "content": "data"}, provider="east")
                 for name in ("early", "late", "kept")]  # fmt: skip
        for path in paths:
            self.wait_ready(path)
        self.select_folder("east", "east")
        for path in paths:
            if path != paths[0]:
                self.wait_ready(path, CHANGED)
            self.call("DELETE", path)
            wait_for("the report", lambda path=path: "Retain" in str(self.status(path)))
        self.change(paths[2], deletionPolicy="Retain")
        self.remove(paths[2])
        self.select_folder("east", "")
        for path in paths:
            self.remove(path)
        self.assertEqual([name for name in ("early", "late", "kept") if self.read(name)], ["kept"])

    def test_a_changed_provider_takes_over_other_resources_only_on_request(self):
        def wait_held(*held):
            def is_held(name):
                self.assertEqual(self.read(f"north/{name}"), "theirs")
                return self.ready(paths[name]) == CHANGED

            wait_for("the report", lambda: all(is_held(name) for name in held))

        self.provide_account("north")
        paths = {name: self.make("FixtureFile", name, {"name": name, "content": "ours"},
                                 provider="north") for name in ("role", "old", "last")}  # fmt: skip
        for name, path in paths.items():
            self.wait_ready(path)
            self.write(f"north/{name}", "theirs")
        self.select_folder("north", "north")
        self.call("DELETE", paths["old"])
        self.change(paths["role"], arguments={"content": "edited"})
        wait_held(*paths)
        self.assertEqual(self.status(paths["role"])["attributes"]["content"], "ours")
        self.select_folder("north", "")
        self.remove(paths.pop("old"))
        for path in paths.values():
            self.wait_ready(path)
        self.assertEqual([self.read(name) for name in ("role", "old", "north/old")],
                         ["edited", None, "theirs"])
        self.select_folder("north", "north")
        self.call("DELETE", paths["last"])
        wait_held(*paths)
        self.cluster.ctl("drift", "--repair")
        self.wait_ready(paths["role"])
        self.remove(paths["last"])
        self.assertEqual([self.read(name) for name in ("north/role", "north/last", "last")],
                         ["edited", None, "ours"])

    def test_neither_an_old_request_nor_a_deleted_provider_accepts_another_resource(self):
        def wait_held(reason):
            def is_held():
                self.assertEqual(self.read("central/stale"), "theirs")
                return self.ready(path) == ("False", reason)

            wait_for(reason, is_held)

        self.provide_account("central")
        path = self.make("FixtureFile", "stale", {"name": "stale", "content": "ours"},
                         provider="central", driftPolicy="Report")  # fmt: skip
        self.wait_ready(path)
        self.write("central/stale", "theirs")
        self.write("stale", "drift")
        wait_held("Drifted")
        self.cluster.call("PATCH", f"{SECRETS}/central", {"data": {"token": None}}, MERGE)
        wait_held("Failed")
        request = {REPAIR: self.status(path)["drift"]["since"]}
        self.cluster.call("PATCH", f"{GROUP}/{path}", {"metadata": {"annotations": request}}, MERGE)
        self.select_folder("central", "central")
        self.change(path, arguments={"content": "edited"})  # ends the backoff
        wait_held("ProviderChanged")
        self.call("DELETE", path)
        self.cluster.call("DELETE", "/apis/infra.tutti.dev/v1/providers/central")
        wait_held("ProviderNotReady")
        self.change(path, deletionPolicy="Retain")
        self.remove(path)

    def test_revert_of_a_failed_replacement_is_not_drift(self):
        path = self.make("FixtureFile", "revert", {"name": "revert", "content": "one"},
                         driftPolicy="Report", replace="WhenNeeded")  # fmt: skip
        self.wait_ready(path)
        self.change(path, arguments={"name": "missing/folder"})
        wait_for("the failure", lambda: "Not written" in str(self.status(path)))
        self.assertIsNone(self.read("revert"))
        self.change(path, arguments={"name": "revert"})
        wait_for("it is created again", lambda: self.read("revert") == "one")
        self.remove(path)

    def test_reverting_a_move_to_a_wrong_provider_finds_the_resource(self):
        def provide(name, folder):
            self.provide("fixture", [], name, configuration={"folder": folder}, secrets=[TOKEN])

        def move(old, new, folder):
            provide(new, folder)
            self.change(path, provider=new)
            self.cluster.call("DELETE", f"/apis/infra.tutti.dev/v1/providers/{old}")

        os.mkdir(f"{self.files}/wrong")
        provide("first", self.files)
        path = self.make("FixtureFile", "moved", {"name": "moved", "content": "data"},
                         provider="first")  # fmt: skip
        self.wait_ready(path)
        created = os.stat(f"{self.files}/moved").st_mtime_ns
        move("first", "wrong", f"{self.files}/wrong")
        wait_for("the report", lambda: self.ready(path) == ("False", "ProviderChanged"))
        move("wrong", "first", self.files)
        self.wait_ready(path)
        self.assertEqual(os.stat(f"{self.files}/moved").st_mtime_ns, created)
        self.remove(path)

    def test_replacing_an_imported_object_keeps_its_arguments(self):
        self.write("derived", "theirs")
        path = self.make("FixtureFile", "derived", None, **{"import": "derived"})
        self.wait_ready(path)
        manifest = self.call("GET", path)
        arguments = manifest["spec"].pop("arguments")
        self.assertEqual(self.call("PUT", path, manifest)["spec"].get("arguments"), arguments)
        self.remove(path)


if __name__ == "__main__":
    run(__doc__)
