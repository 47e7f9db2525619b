#!/usr/bin/env python3
"""Tests protection, pruning and repair requests while a Stack cannot apply its spec at once.

Usage: stack_safeguards_test.py [--seed N] [unittest arguments]
"""
from cluster import run_tests, wait_for
from deputy import CRDS, DeputyTest, config_map, named, rule, stack


def claim(name, storage_class="manual", **resource):
    spec = {"storageClassName": storage_class, "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}}}  # fmt: skip
    item = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": spec}
    return {"name": name, "object": item, **resource}


def nested(name, *resources, **spec):
    return {"name": name, "object": stack(name, *resources, **spec)}


def stateful_set(name, replicas, **policy):
    labels = {"app": name}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "x"}]}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod,
            "volumeClaimTemplates": [named("d", **claim("d")["object"])],
            "persistentVolumeClaimRetentionPolicy": policy}  # fmt: skip
    return {"name": name, "object": {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": spec}}


def definition(kind):
    """Returns a CustomResourceDefinition whose field `size` cannot decrease."""
    size = {"type": "integer", "x-kubernetes-validations": [{"rule": "self >= oldSelf"}]}
    schema = {"type": "object", "properties": {"size": size, "other": {"type": "integer"}}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    plural = f"{kind.lower()}s"
    return named(f"{plural}.example.com", apiVersion="apiextensions.k8s.io/v1",
                 kind="CustomResourceDefinition",
                 spec={"group": "example.com", "scope": "Namespaced", "versions": [version],
                       "names": {"kind": kind, "plural": plural}})  # fmt: skip


def custom(kind, name, size):
    item = named(name, apiVersion="example.com/v1", kind=kind, size=size, other=size)
    return {"name": name, "object": item}


class Safeguards(DeputyTest):
    def create(self, *resources, **spec):
        self.web = f"{self.stacks}/web"
        self.call("POST", self.stacks, stack("web", *resources, **spec), "ann")
        self.wait_reason(self.web, "Synced")

    def setUp(self):
        super().setUp()
        self.grant_admin()
        self.claims_path = f"/api/v1/namespaces/{self.ns}/persistentvolumeclaims"

    def edit(self, **spec):
        self.call("PATCH", self.web, {"spec": spec}, "ann")

    def check_protects(self, reason):
        self.edit(resources=[config_map("db", protect=True), config_map("new")])
        wait_for("the pass", lambda: self.status(self.web)["observedGeneration"] == 2)
        self.wait_reason(self.web, reason)
        self.assertIn("is protected", self.send("DELETE", f"{self.maps}/db").text)

    def test_paused_stack_protects(self):
        self.grant("robot", rule("", "configmaps"), subject=self.account("robot"))
        self.create(config_map("db"), serviceAccountName="robot")
        self.call("DELETE", f"/api/v1/namespaces/{self.ns}/serviceaccounts/robot")
        self.check_protects("Paused")

    def test_denied_stack_protects(self):
        self.create(config_map("db"))
        self.call("POST", "/apis/policy.tutti.dev/v1/planpolicies", named(self.ns, spec={
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": self.ns}},
            "validations": [{"expression": "false", "message": "frozen"}]}))  # fmt: skip
        self.check_protects("PlanDenied")

    def test_full_namespace_prunes(self):
        kept, db = config_map("kept"), config_map("db", protect=True)
        self.create(kept, db, config_map("a"), config_map("b", dependsOn=["a"]))
        for i in range(7):
            self.call("POST", self.maps, named(f"m{i}", data={"a": "x" * 900_000}))
        self.call("PATCH", f"/api/v1/namespaces/{self.ns}",
                  {"metadata": {"annotations": {"tutti.dev/store-limit": "1Mi"}}})
        self.edit(resources=[kept, db])
        wait_for("the pruning", lambda: not self.exists(f"{self.maps}/a"))
        self.edit(resources=[kept, config_map("db")])
        wait_for("the deletion", lambda: self.send("DELETE", f"{self.maps}/db").code == 200)

    def test_repair_skips_later_drift(self):
        listed = config_map("listed", forEach={"x": "1"})
        self.grant("robot", rule("", "configmaps"), subject=self.account("robot"))
        self.create(listed, config_map("later"), config_map("frozen"), driftPolicy="Report",
                    serviceAccountName="robot")  # fmt: skip
        drift = {"data": {"a": "2"}}
        for name in ("listed-x", "frozen"):
            self.call("PATCH", f"{self.maps}/{name}", drift)
        self.call("DELETE", f"/api/v1/namespaces/{self.ns}/serviceaccounts/robot")  # pauses it
        self.cluster.ctl("drift", "--repair", "-n", self.ns)
        self.call("PATCH", f"{self.maps}/later", drift)
        self.call("PATCH", f"{self.maps}/frozen", {"immutable": True})  # now needs a replacement
        self.account("robot")
        wait_for("the repair", lambda: "dev/repair" not in self.send("GET", self.web).text)
        for name, value in {"listed-x": "1", "later": "2", "frozen": "2"}.items():
            self.assertEqual(self.call("GET", f"{self.maps}/{name}")["data"]["a"], value, name)

    def claims(self):
        """Returns the UIDs of the claims that are not being deleted, by name."""
        items = self.call("GET", self.claims_path)["items"]
        return {item["metadata"]["name"]: item["metadata"]["uid"] for item in items
                if "deletionTimestamp" not in item["metadata"]}  # fmt: skip

    def wait_keeping(self, claims, name, text):
        """Waits for `text` in the status of a Stack, and checks that `claims` remain."""

        def is_reported():
            found = text in str(self.status(f"{self.stacks}/{name}"))
            self.assertLessEqual(claims.items(), self.claims().items())
            return found

        wait_for(f"{name} reports {text}", is_reported)

    def test_referenced_value_replaces_objects_automatically(self):
        value = "${source.data.a}"
        self.create(config_map("source", ignoreChanges=["data"]), claim("top", value),
                    nested("inner", claim("deep", "${parameters.a}"), parameters={"a": value}))
        before = self.claims()
        self.call("PATCH", f"{self.maps}/source", {"data": {"a": "2"}})
        wait_for("the replacements", lambda: len(self.claims().items() - before.items()) == 2)
        self.wait_reason(self.web, "Synced")

    def test_referenced_value_keeps_protected_objects_and_ignored_fields(self):
        value = "${source.data.a}"
        self.create(config_map("source", ignoreChanges=["data"]),
                    claim("logs", value, ignoreChanges=["spec.storageClassName"]),
                    claim("data", value, protect=True))
        before = self.claims()
        self.call("PATCH", f"{self.maps}/source", {"data": {"a": "2"}})
        self.wait_keeping(before, "web", "protect")

    def roll_back(self, is_applied, *resources):
        """Applies a spec, and makes it fail once `is_applied` returns true."""
        waiting = config_map("waiting")
        waiting["object"]["metadata"]["labels"] = {"a": "${configmap/trigger:data.a}"}
        self.edit(resources=[*resources, waiting])
        wait_for("the update", is_applied)
        self.call("POST", self.maps, named("trigger", data={"a": "!"}))
        self.wait_reason(self.web, "RolledBack")

    def test_rollback_keeps_irreversible_fields(self):
        disks = self.path("example.com", "disks")
        self.call("POST", CRDS, definition("Disk"))
        wait_for("the kind", lambda: self.exists(disks))
        self.grant("disks", rule("example.com", "disks"))

        def resources(size):
            return (custom("Disk", "top", size), nested("inner", custom("Disk", "deep", size)),
                    claim("replaced", f"class{size}"), claim("rotated", "${source.data.a}"),
                    config_map("source", ignoreChanges=["data"]))  # fmt: skip

        def values():
            return [(each["size"], each["other"]) for each in self.call("GET", disks)["items"]]

        def has_class(name):
            return name in self.send("GET", self.claims_path).text

        self.create(*resources(1))
        self.call("DELETE", f"{disks}/top")  # its repair is newer than the last ready spec
        wait_for("the repair", lambda: len(values()) == 2)
        self.roll_back(lambda: values() == [(2, 2)] * 2 and has_class("class2"), *resources(2))
        self.assertEqual(values(), [(2, 1)] * 2)
        self.assertIn("the rollback kept size", str(self.status(self.web)))
        self.assertFalse(has_class("class2"))
        self.call("PATCH", f"{self.maps}/source", {"data": {"a": "class3"}})
        wait_for("the rotation", lambda: has_class("class3"))

    def test_rollback_keeps_existing_volumes(self):
        self.create(stateful_set("scaled", 0, whenScaled="Delete"))
        for name in "d-scaled-0", "d-top-0", "d-deep-0":
            self.call("POST", self.claims_path, named(name, **claim(name)["object"]))
        self.call("POST", "/api/v1/persistentvolumes", named("old", spec={
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
            "storageClassName": "old", "persistentVolumeReclaimPolicy": "Delete",
            "csi": {"driver": "example.com", "volumeHandle": "old"}}))  # fmt: skip
        top, deep, new = (stateful_set(n, 1, whenDeleted="Delete") for n in ("top", "deep", "new"))
        pods = f"/api/v1/namespaces/{self.ns}/pods"
        self.roll_back(lambda: len(self.call("GET", pods)["items"]) == 4 and
                       self.status(f"{self.claims_path}/bound")["phase"] == "Bound",
                       claim("bound", "old"), stateful_set("scaled", 1, whenScaled="Delete"), top,
                       nested("inner", deep), new)  # fmt: skip
        wait_for("the deletions", lambda: "d-new-0" not in self.claims() and
                 not self.exists(f"{pods}/scaled-0"))  # fmt: skip
        self.assertEqual(set(self.claims()), {"bound", "d-scaled-0", "d-top-0", "d-deep-0"})

    def test_pruning_keeps_the_definition_of_a_recreated_object(self):
        web, tapes = f"{self.stacks}/web", self.path("example.com", "tapes")
        kind, tape = {"name": "kind", "object": definition("Tape")}, custom("Tape", "tape", 1)
        self.call("POST", self.stacks, stack("web", kind, driftPolicy="Report"))
        wait_for("the kind", lambda: self.exists(tapes))
        self.call("PATCH", web, {"spec": {"resources": [kind, tape]}})
        wait_for("the update", lambda: self.status(web).get("lastReadyGeneration") == 2)
        self.call("DELETE", f"{tapes}/tape")
        self.call("POST", tapes, tape["object"])
        self.call("DELETE", web)
        wait_for("the deletion", lambda: not self.exists(web))
        self.assertTrue(self.exists(f"{tapes}/tape"))

    def test_invalid_name_is_rejected_despite_unknown_values(self):
        for metadata in {"name": "a/b"}, {"namespace": "a/b"}, {"name": "a" * 2000}:
            resource = claim("data", "${configmap/absent:data.a}")
            resource["object"]["metadata"] = metadata
            for item in resource, nested("inner", resource):
                response = self.send("POST", self.stacks, stack("web", item))
                self.assertEqual(response.code, 422, response.text)
                self.assertIn("the name or namespace", response.text)

    def test_malformed_repair_request_is_reported(self):
        self.create(config_map("db"))
        for value in "{", "yes", '{"resources":["db"]}':
            self.call("PATCH", self.web,
                      {"metadata": {"annotations": {"infra.tutti.dev/repair": value}}})
            wait_for("the removal", lambda: "dev/repair" not in self.send("GET", self.web).text)
        events = f"/api/v1/namespaces/{self.ns}/events"
        wait_for("the Event", lambda: "InvalidRepairRequest" in self.send("GET", events).text)

    def test_move_out_of_a_nested_stack_keeps_retained_objects(self):
        retained = [claim(name, deletionPolicy="Retain") for name in ("up", "across")]
        self.create(nested("a", *retained), nested("b"), failurePolicy="Keep")
        before = self.claims()
        self.edit(resources=[nested("a"), claim("up", adopt=True),
                             nested("b", claim("across", adopt=True), failurePolicy="Keep")])
        self.wait_keeping(before, "web", "'lastReadyGeneration': 2")

    def test_failed_sibling_does_not_delay_pruning(self):
        self.create(nested("a", claim("gone")), nested("b"), failurePolicy="Keep")
        self.call("POST", self.maps, named("taken"))
        self.edit(resources=[nested("a"), nested("b", config_map("taken"))])
        wait_for("the pruning", lambda: not self.claims())

    def test_move_into_a_nested_stack_reports_the_steps(self):
        self.create(claim("data"))
        before = self.claims()
        self.edit(resources=[nested("inner", claim("data"))])
        self.wait_keeping(before, "web", "only then add it here with adopt: true")
        steps = ([claim("data", deletionPolicy="Retain")], [],
                 [nested("inner", claim("data", adopt=True))])
        for generation, resources in enumerate(steps, 3):
            self.edit(resources=resources)
            self.wait_keeping(before, "web", f"'lastReadyGeneration': {generation}")

    def test_invalid_spec_still_retains(self):
        names, reels = ("deleted", "edited"), self.path("example.com", "reels")
        self.call("POST", CRDS, definition("Reel"))
        wait_for("the kind", lambda: self.exists(reels))
        for name in names:
            self.call("POST", self.stacks, stack(name, config_map(name)))
            self.wait_reason(f"{self.stacks}/{name}", "Synced")
            self.call("PATCH", f"{self.stacks}/{name}", {"spec": {"suspend": True, "resources": [
                {**item, "deletionPolicy": "Retain"}
                for item in (config_map(name), custom("Reel", "reel", 1))]}})  # fmt: skip
        self.call("DELETE", f"{CRDS}/reels.example.com")
        wait_for("the removal of the kind", lambda: not self.exists(reels))
        self.call("DELETE", f"{self.stacks}/deleted")
        self.call("PATCH", f"{self.stacks}/edited", {"spec": {"suspend": False, "resources": []}})
        wait_for("the pruning", lambda: 'dev/stack":' not in self.send("GET", self.maps).text)
        self.assertEqual([self.exists(f"{self.maps}/{name}") for name in names], [True, True])


if __name__ == "__main__":
    run_tests(__doc__)
