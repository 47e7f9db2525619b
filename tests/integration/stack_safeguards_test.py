#!/usr/bin/env python3
"""Tests protection, pruning and repair requests while a Stack cannot apply its spec at once.

Usage: stack_safeguards_test.py [--seed N] [unittest arguments]
"""
from cluster import run_tests, wait_for
from deputy import DeputyTest, config_map, named, rule, stack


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


if __name__ == "__main__":
    run_tests(__doc__)
