#!/usr/bin/env python3
"""Tests that a Terraform resource stops reading Secrets when its author may no longer get them.

Usage: terraform_author_test.py [--seed N] [unittest arguments]
"""
import json

from cluster import wait_for
from deputy import INFRA, MERGE, RBAC, named, stack, takeover_of
from terraform import GROUP, ProvidersTest, run

SECRETS = "/api/v1/namespaces/default/secrets"
BINDINGS = f"{RBAC}/namespaces/default/rolebindings"
STACKS = f"/apis/{INFRA}/v1/namespaces/default/stacks"


class Revocation(ProvidersTest):
    @classmethod
    def prepare(cls):
        super().prepare()
        cls.cluster.issue("user", "ann")
        rules = [{"apiGroups": ["terraform.tutti.dev"], "resources": ["*"], "verbs": ["*"]}]
        cls.cluster.call("POST", f"{RBAC}/clusterroles", named("no-secrets", rules=rules),
                         codes=(201,))  # fmt: skip

    def setUp(self):
        self.name = self.id().split("_")[-1]
        self.path = f"fixturefiles/{self.name}"
        self.send("POST", SECRETS, named(self.name, stringData={"key": "first-value"}))
        self.grant()
        self.addCleanup(self.cluster.call, "DELETE", f"{BINDINGS}/ann", codes=(200, 404))

    def send(self, method, path, body=None, user="admin", codes=(200, 201)):
        with self.cluster.pooled_client(user=user) as client:
            response = client.call(method, path, body, MERGE if method == "PATCH" else None)
        self.assertIn(response.code, codes, response.text)
        return response.json

    def grant(self, role="edit"):
        self.send("POST", BINDINGS, named("ann", roleRef={"kind": "ClusterRole", "name": role},
                                          subjects=[{"kind": "User", "name": "ann"}]))  # fmt: skip

    def manifest(self, file, **spec):
        secrets = [{"argument": "content", "secret": self.name, "key": "key"}]
        return {"apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile",
                "spec": {"provider": "fixture", "arguments": {"name": file, "content": ""},
                         "argumentSecrets": secrets, **spec}}  # fmt: skip

    def create(self):
        manifest = named(self.name, **self.manifest(self.name))
        self.send("POST", f"{GROUP}/fixturefiles", manifest, "ann")
        self.wait_ready(self.path)

    def is_paused(self, path=None):
        return any(c["type"] == "Paused" for c in self.status(path or self.path)["conditions"])

    def revoke(self, *paths):
        self.send("DELETE", f"{BINDINGS}/ann")
        for path in paths or [self.path]:
            wait_for(f"{path} is paused", lambda path=path: self.is_paused(path))

    def rotate(self):
        """Rotates the Secret, and waits until an administrator's resource has the new value."""
        file = f"{self.name}-control"
        self.send("POST", f"{GROUP}/fixturefiles", named(file, **self.manifest(file)))
        self.wait_ready(f"fixturefiles/{file}")
        for value in "second-value", "third-value":
            self.send("PATCH", f"{SECRETS}/{self.name}", {"stringData": {"key": value}})
            wait_for("the rotation", lambda value=value: self.read(file) == value)

    def wait_resumed(self):
        wait_for("the new value", lambda: self.read(self.name) == "third-value")
        self.assertFalse(self.is_paused())

    def entry(self, name, file, **spec):
        return {"name": name, "object": named(name, **self.manifest(file, **spec))}

    def wait_stack(self, path, reason="Synced"):
        def message():
            stored = self.send("GET", path)
            status = stored.get("status", {})
            is_current = status.get("observedGeneration") == stored["metadata"]["generation"]
            return is_current and next(
                (c["message"] for c in status["conditions"] if c["reason"] == reason), None)

        return wait_for(f"the Stack is {reason}", message)

    def test_rotated_value_is_withheld_until_a_new_grant(self):
        self.create()
        self.revoke()
        self.send("PATCH", f"{GROUP}/{self.path}", {"spec": {"deletionPolicy": "Retain"}})
        self.rotate()
        self.assertEqual(self.read(self.name), "first-value")
        self.assertEqual(self.ready(self.path), ("True", "Synced"))
        self.assertIn('runs as "ann"', str(self.status(self.path)))
        self.grant()
        self.wait_resumed()

    def test_only_a_reader_of_the_secret_can_perform_a_takeover(self):
        self.create()
        forged = {"status": {"secretsAuthor": None}}
        self.send("PATCH", f"{GROUP}/{self.path}/status", forged, "ann", codes=(405,))
        stored = self.send("PATCH", f"{GROUP}/{self.path}", forged, "ann")
        self.assertEqual(stored["status"]["secretsAuthor"]["username"], "ann")
        self.revoke()
        self.grant("no-secrets")
        self.send("PATCH", f"{GROUP}/{self.path}", takeover_of(stored), "ann", codes=(403,))
        self.rotate()
        self.send("PATCH", f"{GROUP}/{self.path}", takeover_of(stored))
        self.wait_resumed()

    def test_account_of_a_recreated_namespace_is_a_former_author(self):
        def add_pipeline():
            self.send("POST", "/api/v1/namespaces", named("ci"))
            self.send("POST", "/api/v1/namespaces/ci/serviceaccounts", named("deploy"))

        add_pipeline()
        subjects = [{"kind": "ServiceAccount", "name": "deploy", "namespace": "ci"}]
        self.send("PATCH", f"{BINDINGS}/ann", {"subjects": subjects})
        with self.cluster.client() as client:
            response = client.call(
                "POST", f"{GROUP}/fixturefiles", named(self.name, **self.manifest(self.name)),
                {"Impersonate-User": "system:serviceaccount:ci:deploy"})  # fmt: skip
        self.assertEqual(response.code, 201, response.text)
        self.wait_ready(self.path)
        self.send("DELETE", "/api/v1/namespaces/ci")
        wait_for("the deletion", lambda: self.send(
            "GET", "/api/v1/namespaces/ci", codes=(200, 404))["kind"] == "Status")  # fmt: skip
        add_pipeline()
        self.rotate()
        self.assertEqual(self.read(self.name), "first-value")
        self.assertIn("namespace was created after", str(self.status(self.path)))
        stored = self.send("GET", f"{GROUP}/{self.path}")
        self.send("PATCH", f"{GROUP}/{self.path}", takeover_of(stored))
        self.wait_resumed()

    def test_paused_resource_allows_its_deletion(self):
        self.create()
        self.revoke()
        self.remove(self.path)
        self.assertIsNone(self.read(self.name))

    def test_takeover_resumes_only_the_resources_that_remain_in_a_stack(self):
        path, kept = f"{STACKS}/s", self.entry(self.name, self.name)
        self.send("POST", STACKS, stack(
            "s", kept, self.entry("moved", "here", replace="WhenNeeded"),
            self.entry("leak", "leak", deletionPolicy="Retain")), "ann")  # fmt: skip
        self.wait_stack(path)
        self.revoke(self.path, "fixturefiles/moved", "fixturefiles/leak")
        self.rotate()
        self.assertEqual([self.read(f) for f in (self.name, "here", "leak")], ["first-value"] * 3)
        # The replacement needs a plan from a resource that is still paused.
        resources = [kept, self.entry("moved", "there", replace="WhenNeeded")]
        self.send("PATCH", path, {**takeover_of(self.send("GET", path)),
                                  "spec": {"resources": resources}})  # fmt: skip
        self.wait_resumed()
        self.wait_stack(path)
        self.assertEqual([self.read(f) for f in ("here", "there", "leak")],
                         [None, "third-value", "first-value"])  # fmt: skip

    def test_takeover_of_a_stack_skips_destinations_that_its_spec_hides(self):
        path, kept = f"{STACKS}/{self.name}", self.entry(self.name, self.name)
        released = {**self.entry("released", "released"), "deletionPolicy": "Retain"}
        ignored = {**self.entry("ignored", "shown"), "ignoreChanges": ["spec.arguments"]}
        manifest = stack(self.name, kept, released, self.entry("ignored", "hidden"))
        self.send("POST", STACKS, manifest, "ann")
        self.wait_stack(path)
        self.send("PATCH", path, {"spec": {"resources": [kept, ignored]}}, "ann")
        self.wait_stack(path)
        mark = {"metadata": {"annotations": {f"{INFRA}/stack": f"default/{self.name}"}}}
        self.send("PATCH", f"{GROUP}/fixturefiles/released", mark, "ann")
        others = ["fixturefiles/released", "fixturefiles/ignored"]
        self.revoke(self.path, *others)
        self.rotate()
        self.send("PATCH", path, takeover_of(self.send("GET", path)))
        self.wait_resumed()
        self.assertEqual([self.status(o)["secretsAuthor"]["username"] for o in others], ["ann"] * 2)

    def test_stack_resumes_a_resource_after_it_has_adopted_a_hotfix(self):
        path, entry = f"{STACKS}/{self.name}", self.entry(self.name, self.name)
        self.send("POST", STACKS, stack(self.name, entry, driftPolicy="Report"))
        self.wait_stack(path)
        self.send("PATCH", f"{GROUP}/{self.path}", {"spec": {"arguments": {"on": True}}}, "ann")
        self.revoke()
        self.rotate()
        self.assertEqual(self.read(self.name), "first-value")
        entry["object"]["spec"]["arguments"]["on"] = True
        self.send("PATCH", path, {"spec": {"resources": [entry]}})
        self.wait_resumed()

    def test_stack_keeps_a_user_responsible_after_a_repair(self):
        path = f"{STACKS}/{self.name}"
        entry = {**self.entry(self.name, self.name), "ignoreChanges": ["spec.arguments.on"]}
        self.send("POST", STACKS, stack(self.name, entry))
        self.wait_stack(path)
        change = {"spec": {"arguments": {"on": True, "content": "decoy"}}}
        self.send("PATCH", f"{GROUP}/{self.path}", change, "ann")
        wait_for("the repair", lambda: self.status(self.path)["secretsAuthor"]["username"] != "ann")
        self.revoke()
        self.rotate()
        self.assertEqual(self.read(self.name), "first-value")

    def test_only_a_complete_manifest_replaces_the_earlier_authors(self):
        def apply(**arguments):
            manifest = named(self.name, **self.manifest(self.name))
            manifest["spec"]["arguments"].update(arguments)
            annotations = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(manifest)}
            patch = {"metadata": {"annotations": annotations}, "spec": manifest["spec"]}
            author = self.send("PATCH", f"{GROUP}/{self.path}", patch)["status"]["secretsAuthor"]
            return [earlier["username"] for earlier in author.get("earlier", [])]

        self.create()
        self.send("PATCH", f"{GROUP}/{self.path}", {"spec": {"arguments": {"on": True}}}, "ann")
        self.assertEqual(apply(content="a"), ["ann"])
        self.assertEqual(apply(content="b"), ["ann"])
        self.assertEqual(apply(content="c", on=True), [])

    def test_author_without_secrets_remains_after_their_addition(self):
        manifest = named(self.name, **self.manifest(self.name))
        secrets = manifest["spec"].pop("argumentSecrets")
        self.send("POST", f"{GROUP}/fixturefiles", manifest, "ann")
        self.wait_ready(self.path)
        self.send("PATCH", f"{GROUP}/{self.path}", {"spec": {"argumentSecrets": secrets}})
        self.revoke()

    def test_revocation_pauses_a_pending_import(self):
        manifest = named(self.name, **self.manifest(self.name, importSecret="created-later"))
        del manifest["spec"]["argumentSecrets"]
        self.send("POST", f"{GROUP}/fixturefiles", manifest, "ann")
        wait_for("a status", lambda: self.status(self.path).get("conditions"))
        self.revoke()
        self.assertIn("spec.importSecret requires", str(self.status(self.path)))

    def test_paused_resource_in_a_nested_stack_causes_no_rollback(self):
        def outer(**spec):
            inner = stack("inner", self.entry(self.name, self.name, **spec))
            return [{"name": "inner", "object": inner}]

        path = f"{STACKS}/{self.name}"
        self.send("POST", STACKS, stack(self.name, *outer()))
        self.wait_stack(path)
        self.send("PATCH", f"{GROUP}/{self.path}", {"spec": {"arguments": {"on": True}}}, "ann")
        self.revoke()
        self.send("PATCH", path, {"spec": {"resources": outer(deletionPolicy="Retain")}})
        self.assertIn('runs as "ann"', self.wait_stack(path, "AwaitingResume"))
        self.rotate()
        self.send("PATCH", f"{GROUP}/{self.path}",
                  takeover_of(self.send("GET", f"{GROUP}/{self.path}")))  # fmt: skip
        self.wait_resumed()
        self.wait_stack(path)

    def test_only_a_reader_of_the_secret_can_request_a_replan(self):
        def annotate(name, value, codes=(200,)):
            patch = {"metadata": {"annotations": {f"terraform.tutti.dev/plan-{name}": value}}}
            self.send("PATCH", f"{GROUP}/{self.path}", patch, "ann", codes)

        self.create()
        annotate("request", '{"id": "a", "arguments": {"name": "a", "content": ""}}')
        wait_for("the plan", lambda: "terraform.tutti.dev/plan-response" in self.send(
            "GET", f"{GROUP}/{self.path}")["metadata"]["annotations"])  # fmt: skip
        self.revoke()
        self.grant("no-secrets")
        annotate("other", "a")
        annotate("response", None, (403,))
        # A tenant can make a Stack or kubectl remove the response, with a forged last-applied copy.
        patch = {"metadata": {"annotations": {"terraform.tutti.dev/plan-response": None}}}
        stored = self.send("PATCH", f"{GROUP}/{self.path}", patch)
        self.assertNotIn("terraform.tutti.dev/plan-request", stored["metadata"]["annotations"])

    def test_takeover_resumes_data_sources_and_manifests_with_nulls(self):
        path, entry = f"{STACKS}/{self.name}", self.entry(self.name, self.name)
        entry["object"]["spec"]["arguments"]["on"] = None
        source = named("d", apiVersion="terraform.tutti.dev/v1", kind="DataFixtureFile", spec={
            "provider": "fixture", "arguments": {"name": ""},
            "argumentSecrets": [{"argument": "name", "secret": self.name, "key": "key"}]})
        self.write("first-value", "x")
        self.send("POST", STACKS, stack(self.name, entry, {"name": "d", "object": source}), "ann")
        self.wait_stack(path)
        self.revoke(self.path, "datafixturefiles/d")
        self.send("PATCH", path, takeover_of(self.send("GET", path)))
        wait_for("both resume", lambda: not self.is_paused()
                 and not self.is_paused("datafixturefiles/d"))  # fmt: skip

    def test_takeover_resumes_a_resource_that_awaits_replacement(self):
        path = f"{STACKS}/{self.name}"
        entry = self.entry(self.name, self.name, replace="WhenNeeded")
        self.send("POST", STACKS, stack(self.name, entry), "ann")
        self.wait_stack(path)
        self.send("PATCH", path, {"spec": {"suspend": True}}, "ann")
        self.wait_stack(path, "Suspended")
        self.write(f"{self.name}.outdated", "")
        wait_for("the plan", lambda: "ReplacementPending" in str(self.status(self.path)))
        self.revoke()
        takeover = takeover_of(self.send("GET", path))
        self.send("PATCH", path, {**takeover, "spec": {"suspend": False}})
        self.wait_stack(path)
        self.assertIsNone(self.read(f"{self.name}.outdated"), "the file was not replaced")

    def test_stack_explains_a_replacement_for_an_argument_that_it_ignores(self):
        path = f"{STACKS}/{self.name}"
        entry = {**self.entry(self.name, self.name, replace="WhenNeeded"),
                 "ignoreChanges": ["spec.arguments.name"]}  # fmt: skip
        self.send("POST", STACKS, stack(self.name, entry), "ann")
        self.wait_stack(path)
        self.send("PATCH", f"{GROUP}/{self.path}", {"spec": {"arguments": {"name": "edited"}}})
        wait_for("the explanation", lambda: "does not manage" in str(self.send("GET", path)))
        self.send("PATCH", f"{GROUP}/{self.path}", {"spec": {"arguments": {"name": self.name}}})
        self.wait_stack(path)


if __name__ == "__main__":
    run(__doc__)
