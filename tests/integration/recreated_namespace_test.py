#!/usr/bin/env python3
"""Tests that the tenants of a deleted namespace and of its successor cannot affect each other.

Usage: recreated_namespace_test.py [--seed N] [unittest arguments]
"""
from cluster import run_tests, wait_for
from deputy import INFRA, MERGE, RBAC, DeputyTest, config_map, named, rule, stack


class Recreation(DeputyTest):
    def setUp(self):
        super().setUp()
        self.other = f"{self.ns}-other"
        self.call("POST", "/api/v1/namespaces", named(self.other))
        self.other_stacks = f"/apis/{INFRA}/v1/namespaces/{self.other}/stacks"
        self.bind(self.other, self.add_pipeline())

    def bind(self, ns, subject):
        binding = named("ci", roleRef={"kind": "ClusterRole", "name": "edit"}, subjects=[subject])
        self.call("POST", f"{RBAC}/namespaces/{ns}/rolebindings", binding)

    def add_pipeline(self):
        subject = self.account("ci")
        self.bind(self.ns, subject)
        return subject

    def recreate(self):
        path = f"/api/v1/namespaces/{self.ns}"
        self.call("DELETE", path)
        wait_for("the namespace's deletion", lambda: not self.exists(path))
        self.call("POST", "/api/v1/namespaces", named(self.ns))
        self.add_pipeline()

    def as_pipeline(self, method, path, body, key=None):
        token = self.call("POST", f"/api/v1/namespaces/{self.ns}/serviceaccounts/ci/token",
                          {"spec": {}})["status"]["token"]  # fmt: skip
        headers = {"Authorization": f"Bearer {token}", **({"Tutti-Request-Id": key} if key else {})}
        with self.cluster.client(user="") as client:
            return client.call(method, path, body, headers | (MERGE if method == "PATCH" else {}))

    def wait_paused(self, path):
        wait_for("the pause", lambda: "namespace was created after" in str(self.status(path)))
        self.assertFalse(self.exists(f"{self.maps}/planted"))

    def leave_stack(self):
        """Returns the path of a Stack that the previous tenant's pipeline has written."""
        planted = stack("s", config_map("planted", self.ns), failurePolicy="Rollback")
        response = self.as_pipeline("POST", self.other_stacks, planted)
        self.assertEqual(response.code, 201, response.text)
        path = f"{self.other_stacks}/s"
        self.wait_reason(path, "Synced")
        self.recreate()
        self.wait_paused(path)
        return path

    def test_stack_of_a_former_account_needs_a_takeover(self):
        path = self.leave_stack()
        account = {"kind": "ServiceAccount", "name": "run", "namespace": self.other}
        self.grant("run", rule("", "configmaps"), subject=account)
        for spec in {"progressDeadlineSeconds": 700}, {"serviceAccountName": "run"}:
            response = self.as_pipeline("PATCH", path, {"spec": spec})
            self.assertEqual(response.code, 403, response.text)
            self.assertIn("tutti.dev/reauthorize", response.text)
        self.edit(path, "admin", suspend=False, progressDeadlineSeconds=700)
        self.assertIn(":ci", self.status(path)["author"]["username"])
        self.assertEqual(self.as_pipeline("PATCH", path, self.takeover(path)).code, 200)
        wait_for("the takeover", lambda: self.exists(f"{self.maps}/planted"))

    def test_rollback_restores_no_former_spec(self):
        path = self.leave_stack()
        self.call("POST", f"/api/v1/namespaces/{self.other}/configmaps", named("taken"))
        failing = {"resources": [config_map("taken")], "progressDeadlineSeconds": 1}
        response = self.as_pipeline("PATCH", path, {**self.takeover(path), "spec": failing})
        self.assertEqual(response.code, 200, response.text)
        wait_for("the failure", lambda: "rollback keeps the identity" in str(self.status(path)))
        self.wait_paused(path)
        self.assertIn("was written; change the spec", str(self.status(path)))

    def test_impersonated_former_account_pauses(self):
        user = {"Impersonate-User": f"system:serviceaccount:{self.ns}:ci"}
        with self.cluster.client() as client:
            response = client.call("POST", self.other_stacks,
                                   stack("s", config_map("planted", self.ns)), user)  # fmt: skip
        self.assertEqual(response.code, 201, response.text)
        self.wait_reason(f"{self.other_stacks}/s", "Synced")
        self.recreate()
        self.wait_paused(f"{self.other_stacks}/s")

    def test_identity_for_a_rollback_records_a_revision(self):
        self.call("POST", self.stacks, stack("s", config_map("a"), serviceAccountName="ci"))
        self.wait_reason(f"{self.stacks}/s", "Synced")
        account = self.call("GET", f"/api/v1/namespaces/{self.ns}/serviceaccounts/ci")
        self.assertEqual(self.status(f"{self.stacks}/s")["lastReadyIdentity"]["revision"],
                         int(account["metadata"]["resourceVersion"]))  # fmt: skip

    def test_history_hides_the_previous_tenant(self):
        secrets = f"/api/v1/namespaces/{self.ns}/secrets"
        for name in "a", "previous":
            self.call("POST", secrets, named(name))
        page = self.call("GET", f"{secrets}?limit=1")["metadata"]
        self.recreate()
        self.bind_edit()
        old = f"resourceVersion={page['resourceVersion']}"
        for query in (f"{old}&resourceVersionMatch=Exact", f"{old}&limit=5",
                      f"continue={page['continue']}&limit=5",
                      f"{old}&watch=1&timeoutSeconds=1"):  # fmt: skip
            response = self.send("GET", f"{secrets}?{query}", user="ann")
            self.assertIn('"code":410', response.text, query)
            self.assertNotIn('"previous"', response.text, query)
            self.assertIn('"previous"', self.send("GET", f"{secrets}?{query}").text, query)
        self.assertEqual(self.call("GET", f"{secrets}?{old}", user="ann")["items"], [])

        current = self.call("POST", secrets, named("own"))["metadata"]["resourceVersion"]
        self.call("DELETE", f"{secrets}/own")
        past = f"{secrets}?resourceVersion={current}&resourceVersionMatch=Exact"
        self.assertEqual(len(self.call("GET", past, user="ann")["items"]), 1)

    def test_idempotency_key_returns_no_former_object(self):
        for _ in range(2):
            response = self.as_pipeline("POST", self.maps, named("previous"), "deploy-1")
            self.assertEqual(response.code, 201, response.text)
        self.recreate()
        response = self.as_pipeline("POST", self.maps, named("own"), "deploy-1")
        self.assertEqual(response.code, 422, response.text)
        self.assertIn("deleted namespace", response.text)


if __name__ == "__main__":
    run_tests(__doc__)
