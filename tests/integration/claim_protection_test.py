#!/usr/bin/env python3
"""Tests that a claim, which quotas count, outlives the pods that use its volume.

Usage: claim_protection_test.py [unittest arguments]
"""
import unittest

from cluster import Cluster, run_tests, wait_for

CORE = "/api/v1/namespaces/default"
RBAC = "rbac.authorization.k8s.io"
PROTECTION, OWN = "kubernetes.io/pvc-protection", "example.com/operator"
TENANT = {"Impersonate-User": "tenant"}
MERGE = {"Content-Type": "application/merge-patch+json"}
SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


class ClaimProtection(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.call = cls.cluster.call
        binding = {"metadata": {"name": "tenant"},
                   "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "edit"},
                   "subjects": [{"kind": "User", "name": "tenant"}]}  # fmt: skip
        cls.call("POST", f"/apis/{RBAC}/v1/namespaces/default/rolebindings", binding, codes=(201,))
        cls.call("POST", "/api/v1/nodes", {"metadata": {"name": "n1"}}, codes=(201,))
        accounts = f"{CORE}/serviceaccounts"
        wait_for("the role and the ServiceAccount",
                 lambda: cls.call("GET", accounts, None, TENANT, (200, 403)).get("items"))

    def create_claim(self, name, *finalizers):
        claim = {"metadata": {"name": name, "finalizers": finalizers}, "spec": SPEC}
        self.call("POST", f"{CORE}/persistentvolumeclaims", claim, TENANT, (201,))
        return f"{CORE}/persistentvolumeclaims/{name}"

    def create_pod(self, name, volume, node="n1", code=201):
        spec = {"nodeName": node, "containers": [{"name": "c", "image": "i"}],
                "volumes": [{"name": "v", **volume}]}  # fmt: skip
        pod = {"metadata": {"name": name}, "spec": spec}
        return self.call("POST", f"{CORE}/pods", pod, TENANT, (code,))

    def delete_used_claim(self, name, *finalizers):
        path = self.create_claim(name, *finalizers)
        self.create_pod(name, {"persistentVolumeClaim": {"claimName": name}})
        self.call("DELETE", path, None, TENANT, (200, 202))
        return path

    def set_finalizers(self, path, finalizers, user):
        patch = {"metadata": {"finalizers": finalizers}}
        return self.call("PATCH", path, patch, {**user, **MERGE})

    def test_an_update_restores_the_finalizer(self):
        path = self.create_claim("replaced")
        for user in TENANT, {}:
            claim = self.call("GET", path)
            del claim["metadata"]["finalizers"], claim["metadata"]["resourceVersion"]
            replaced = self.call("PUT", path, claim, user)
            self.assertEqual(replaced["metadata"]["finalizers"], [PROTECTION])
        patched = self.set_finalizers(path, [OWN], TENANT)
        self.assertEqual(patched["metadata"]["finalizers"], [OWN, PROTECTION])

    def test_a_tenant_removes_only_its_own_finalizer(self):
        path = self.delete_used_claim("used", OWN)
        manifest = {"metadata": {"name": "used", "labels": {"a": "b"}},
                    "spec": self.call("GET", path)["spec"]}  # fmt: skip
        self.call("PUT", path, manifest, TENANT)
        self.set_finalizers(path, None, TENANT)
        metadata = self.call("GET", path)["metadata"]
        self.assertEqual((metadata["finalizers"], metadata["labels"]), ([PROTECTION], {"a": "b"}))
        self.call("DELETE", f"{CORE}/pods/used?gracePeriodSeconds=0", None, TENANT)
        wait_for("the removal", lambda: self.call("GET", path, codes=(200, 404)).get("code"))

    def test_an_administrator_can_force_the_removal(self):
        path = self.delete_used_claim("forced")
        self.set_finalizers(path, None, {})
        self.call("GET", path, codes=(404,))

    def test_a_pod_with_a_node_cannot_use_a_deleted_claim(self):
        path = self.create_claim("late-v", OWN)
        self.call("DELETE", path, None, TENANT, (200, 202))
        wait_for("the release", lambda: self.call("GET", path)["metadata"]["finalizers"] == [OWN])
        named = {"persistentVolumeClaim": {"claimName": "late-v"}}
        for volume in named, {"ephemeral": {"volumeClaimTemplate": {"spec": SPEC}}}:
            self.assertIn("is being deleted", self.create_pod("late", volume, code=403)["message"])
        self.create_pod("late", named, node="")
        self.set_finalizers(path, None, TENANT)
        self.call("GET", path, codes=(404,))


if __name__ == "__main__":
    run_tests(__doc__)
