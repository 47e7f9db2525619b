#!/usr/bin/env python3
"""Tests behaviour that charts and Kubernetes clients rely on. differential_test.py compares much
more with kube-apiserver, but needs that program.
"""
import base64
import os
import subprocess
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for

NS = "/api/v1/namespaces/default"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
MERGE = {"Content-Type": "application/merge-patch+json"}
ACCOUNT_NAME = "kubernetes.io/service-account.name"


def token_secret(name, account):
    return {"metadata": {"name": name, "annotations": {ACCOUNT_NAME: account}},
            "type": "kubernetes.io/service-account-token"}


def field(number, value):
    """Encodes a short length-delimited protobuf field."""
    return bytes([number << 3 | 2, len(value)]) + value


class CompatibilityTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.call = cls.cluster.call

    def create(self, path, body, headers=None, code=201):
        return self.call("POST", path, body, headers, codes=(code,))

    def token_of(self, name):
        data = wait_for(name, lambda: self.call("GET", f"{NS}/secrets/{name}").get("data"))
        return base64.b64decode(data["token"]).decode()

    def user_of(self, token):
        review = self.create(REVIEWS, {"spec": {"token": token}})
        return review["status"].get("user", {}).get("username")

    def bind(self, user, kind, role, namespace=None):
        path = f"namespaces/{namespace}/rolebindings" if namespace else "clusterrolebindings"
        self.create(f"{RBAC}/{path}", {
            "metadata": {"generateName": "test-"}, "subjects": [{"kind": "User", "name": user}],
            "roleRef": {"kind": kind, "name": role}})

    def test_token_secret_waits_for_its_account_and_is_deleted_with_it(self):
        self.create(f"{NS}/secrets", token_secret("robot", "robot"))
        self.create(f"{NS}/serviceaccounts", {"metadata": {"name": "robot"}})
        token = self.token_of("robot")
        self.assertEqual(self.user_of(token), "system:serviceaccount:default:robot")
        wait_for("the CA", lambda: "ca.crt" in self.call("GET", f"{NS}/secrets/robot")["data"])
        self.call("DELETE", f"{NS}/serviceaccounts/robot")
        wait_for("the deletion", lambda: self.call(
            "GET", f"{NS}/secrets/robot", codes=(200, 404))["kind"] == "Status")
        self.assertIsNone(self.user_of(token))

    def test_deleting_a_token_secret_revokes_its_token(self):
        self.create(f"{NS}/secrets", token_secret("revoked", "default"))
        token = self.token_of("revoked")
        self.call("DELETE", f"{NS}/secrets/revoked")
        self.assertIsNone(self.user_of(token))

    def test_token_secret_needs_permission_for_tokens(self):
        eve = {"Impersonate-User": "eve"}
        self.create(f"{RBAC}/clusterroles", {"metadata": {"name": "secrets"}, "rules": [
            {"verbs": ["*"], "apiGroups": [""], "resources": ["secrets"]},
            {"verbs": ["create"], "apiGroups": [""], "resources": ["serviceaccounts/token"],
             "resourceNames": ["own"]}]})
        self.bind("eve", "ClusterRole", "secrets", "default")
        self.create(f"{NS}/secrets", token_secret("eve", "default"), eve, 403)
        self.create(f"{NS}/secrets", token_secret("eve", "own"), eve)
        self.call("PATCH", f"{NS}/secrets/eve", token_secret("eve", "default"), eve | MERGE, (403,))

    def test_system_roles_grant_permissions(self):
        self.bind("ada", "ClusterRole", "system:auth-delegator")
        self.bind("ada", "Role", "extension-apiserver-authentication-reader", "kube-system")
        ada = {"Impersonate-User": "ada"}
        self.create(REVIEWS, {"spec": {"token": "x"}}, ada)
        maps = "/api/v1/namespaces/kube-system/configmaps"
        self.call("GET", f"{maps}/extension-apiserver-authentication", None, ada, (200, 404))
        self.call("GET", f"{maps}/other", None, ada, (403,))

    def test_secret_holds_one_mebibyte(self):
        def secret(size):
            return {"metadata": {"name": "large", "finalizers": ["example.com/hold"]},
                    "data": {"a": base64.b64encode(os.urandom(size)).decode(), "b": "AA=="}}

        path, body = f"{NS}/secrets/large", secret((1 << 20) - 1)
        self.create(f"{NS}/secrets", secret(1 << 20), code=422)
        self.create(f"{NS}/secrets", body)
        self.call("PATCH", path, {"metadata": {"labels": {"a": "b"}}}, MERGE)
        self.call("DELETE", path)
        listed = self.call("GET", f"{NS}/secrets?labelSelector=a")["items"]
        self.assertTrue([each["data"] for each in listed] == [body["data"]])
        self.call("PATCH", path, {"metadata": {"finalizers": None}}, MERGE)
        self.call("GET", path, codes=(404,))

    def test_binding_in_protobuf(self):
        def bind(uid, code):
            binding = field(1, field(1, b"one") + field(5, uid)) + field(2, field(3, b"far"))
            body = b"k8s\0" + field(1, field(1, b"v1") + field(2, b"Binding")) + field(2, binding)
            self.create(f"{NS}/pods/one/binding", body,
                        {"Content-Type": "application/vnd.kubernetes.protobuf"}, code)

        pod = self.create(f"{NS}/pods", {"metadata": {"name": "one"}, "spec": {
            "schedulerName": "other", "containers": [{"name": "a", "image": "a"}]}})
        bind(b"another", 409)
        bind(pod["metadata"]["uid"].encode(), 201)
        pod = self.call("GET", f"{NS}/pods/one")
        self.assertEqual(pod["spec"]["nodeName"], "far")
        self.assertIn(("PodScheduled", "True"),
                      [(each["type"], each["status"]) for each in pod["status"]["conditions"]])

    def test_put_creates_a_lease_only_with_the_permission_to_create(self):
        path = "/apis/coordination.k8s.io/v1/namespaces/default/leases/put"
        self.create(f"{RBAC}/clusterroles", {"metadata": {"name": "update"}, "rules": [
            {"verbs": ["update"], "apiGroups": ["*"], "resources": ["leases"]}]})
        self.bind("bob", "ClusterRole", "update")
        body = {"metadata": {"name": "put"}}
        self.call("PUT", path, body, {"Impersonate-User": "bob"}, (403,))
        self.call("PUT", path, body, codes=(201,))
        self.call("PUT", path, body, {"Impersonate-User": "bob"})

    def test_deletion_of_a_service_account_returns_it(self):
        self.create(f"{NS}/serviceaccounts", {"metadata": {"name": "gone"}})
        deleted = self.call("DELETE", f"{NS}/serviceaccounts/gone")
        self.assertEqual(deleted["kind"], "ServiceAccount")

    def test_table_shows_the_state_of_a_certificate_request(self):
        path = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
        table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
        self.create(path, {"metadata": {"name": "a"}, "spec": {
            "signerName": "example.com/a", "usages": ["client auth"], "request": "YQ==",
            "expirationSeconds": 600}})
        self.assertEqual(self.call("GET", path, None, table)["rows"][0]["cells"][-2:],
                         ["10m", "Pending"])
        approval = {"status": {"conditions": [{"type": "Approved", "status": "True"}]}}
        approved = self.call("PATCH", f"{path}/a/approval", approval, MERGE)
        self.assertIn("lastTransitionTime", approved["status"]["conditions"][0])
        self.assertEqual(self.call("GET", path, None, table)["rows"][0]["cells"][-1], "Approved")

    def test_header_value_may_end_in_a_space(self):
        pki, port = self.cluster.pki, self.cluster.servers["s1"].api_port
        done = subprocess.run(
            ["curl", "--http2", "--fail", "--noproxy", "*", "--cacert", f"{pki}/ca.crt", "--cert",
             f"{pki}/admin.crt", "--key", f"{pki}/admin.key", "-H", "User-Agent: operator ",
             f"https://127.0.0.1:{port}{NS}"], capture_output=True, timeout=HANG_S, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    run_tests(__doc__)
