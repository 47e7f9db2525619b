#!/usr/bin/env python3
"""Tests protection, pruning and repair requests while a Stack cannot apply its spec at once.

Usage: stack_safeguards_test.py [--seed N] [unittest arguments]
"""
from cluster import run_tests, wait_for
from deputy import DeputyTest, config_map, named, rule, stack


def claim(name, storage_class="manual", **resource):
    spec = {"storageClassName": storage_class, "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}}}  # fmt: skip
    item = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": spec}
    return {"name": name, "object": item, **resource}


def nested(name, *resources, **spec):
    return {"name": name, "object": stack(name, *resources, **spec)}


class Safeguards(DeputyTest):
    def create(self, *resources, **spec):
        self.web = f"{self.stacks}/web"
        self.call("POST", self.stacks, stack("web", *resources, **spec), "ann")
        self.wait_reason(self.web, "Synced")

    def setUp(self):
        super().setUp()
        self.grant_admin()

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
        items = self.call("GET", f"/api/v1/namespaces/{self.ns}/persistentvolumeclaims")["items"]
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


if __name__ == "__main__":
    run_tests(__doc__)
