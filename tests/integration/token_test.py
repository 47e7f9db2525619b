#!/usr/bin/env python3
"""Tests ServiceAccount tokens against the API: creation, use, review and invalidation.

Usage: token_test.py --server PATH-OF-api_testd [unittest arguments]
"""
import base64
import json
import os
import shutil
import subprocess
import sys
import unittest

from api_server import Server
from cluster import HANG_S

SERVER = None
NS = "/api/v1/namespaces/default"
ACCOUNTS = NS + "/serviceaccounts"
ISSUER = "https://kubernetes.default.svc.cluster.local"
SELF = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
DEADLINE_S = 20


def setUpModule():
    global server
    server = Server(SERVER).__enter__()


def tearDownModule():
    code = server.stop()
    log = server.log()
    server.__exit__()
    assert code == 0, f"api_testd exited with {code}: {log}"


def create_account(name):
    response = server.call("POST", ACCOUNTS, {"metadata": {"name": name}})
    assert response.code == 201, response.text
    return response.json


def create_pod(name, account, node="n1", volumes=None):
    spec = {
        "serviceAccountName": account,
        "nodeName": node,
        "containers": [{"name": "a", "image": "a"}],
        "volumes": volumes or [],
    }
    response = server.call("POST", NS + "/pods", {"metadata": {"name": name}, "spec": spec})
    assert response.code == 201, response.text
    return response.json


def request_token(account, user="admin", **spec):
    return server.call("POST", f"{ACCOUNTS}/{account}/token", {"spec": spec}, user=user)


def token_of(account, **spec):
    response = request_token(account, **spec)
    assert response.code == 201, response.text
    return response.json["status"]["token"]


def claims(token):
    part = token.split(".")[1]
    return json.loads(base64.urlsafe_b64decode(part + "=" * (-len(part) % 4)))


def with_token(method, path, token, body=None):
    return server.call(method, path, body, None, {"Authorization": "Bearer " + token})


def bound(pod):
    meta = pod["metadata"]
    return {"kind": "Pod", "apiVersion": "v1", "name": meta["name"], "uid": meta["uid"]}


def delete_pod(name):
    body = {"gracePeriodSeconds": 0}
    response = server.call("DELETE", f"{NS}/pods/{name}", body)
    assert response.code == 200, response.text


class Tokens(unittest.TestCase):
    def test_token_authenticates_as_its_account(self):
        account = create_account("plain")
        response = with_token("POST", SELF, token_of("plain"), {})
        self.assertEqual(201, response.code, response.text)
        user = response.json["status"]["userInfo"]
        self.assertEqual("system:serviceaccount:default:plain", user["username"])
        self.assertEqual(account["metadata"]["uid"], user["uid"])
        self.assertEqual(
            ["system:serviceaccounts", "system:serviceaccounts:default", "system:authenticated"],
            user["groups"],
        )
        # The token authenticates, but grants no permissions by itself.
        self.assertEqual(403, with_token("GET", NS + "/secrets", token_of("plain")).code)

    def test_invalid_tokens_are_rejected_and_never_anonymous(self):
        create_account("refused")
        token = token_of("refused")
        head, body, signature = token.split(".")
        none = base64.urlsafe_b64encode(b'{"alg":"none"}').decode().rstrip("=")
        forged = [
            "x", "a.b.c", f"{head}.{body}.", f"{none}.{body}.", token[:-4] + "AAAA",
            f"{head}.{body}", token + "." + signature, "A" * 7000,
            token_of("refused", audiences=["https://others"]),
        ]
        for text in forged:
            for path in ("/version", "/healthz", NS + "/pods"):
                response = with_token("GET", path, text)
                self.assertEqual(401, response.code, (text[:20], path, response.text))
                self.assertNotIn(text[:200], response.text)
        self.assertEqual(200, with_token("GET", "/version", token).code)
        basic = server.call("GET", "/healthz", user=None, headers={"Authorization": "Basic YTpi"})
        self.assertEqual(401, basic.code)

    def test_certificate_overrides_a_token_with_a_warning(self):
        create_account("both")
        headers = {"Authorization": "Bearer " + token_of("both")}
        response = server.call("POST", SELF, {}, headers=headers)
        self.assertEqual("admin", response.json["status"]["userInfo"]["username"])
        self.assertIn("the bearer token was ignored", response.headers["Warning"])

    def test_deleting_the_bound_pod_invalidates_a_token(self):
        create_account("bound")
        pod = create_pod("short", "bound")
        token = token_of("bound", boundObjectRef=bound(pod))
        own = claims(token)["kubernetes.io"]
        self.assertEqual(pod["metadata"]["uid"], own["pod"]["uid"])
        self.assertEqual(200, with_token("GET", "/version", token).code)
        delete_pod("short")
        create_pod("short", "bound")  # same name, different UID
        response = with_token("GET", "/version", token)
        self.assertEqual(401, response.code, response.text)
        self.assertIn("its Pod was deleted", response.text)

    def test_deleting_the_account_invalidates_a_token(self):
        create_account("gone")
        token = token_of("gone")
        self.assertEqual(200, with_token("GET", "/version", token).code)
        self.assertEqual(200, server.call("DELETE", ACCOUNTS + "/gone").code)
        self.assertEqual(401, with_token("GET", "/version", token).code)
        create_account("gone")
        self.assertEqual(401, with_token("GET", "/version", token).code)

    def test_a_collection_deletion_may_delete_its_own_account(self):
        for i in range(40):  # more than one batch
            metadata = {"name": f"batch-{i:02}", "labels": {"set": "batch"}}
            self.assertEqual(201, server.call("POST", ACCOUNTS, {"metadata": metadata}).code)
        binding = {
            "metadata": {"name": "batch"},
            "roleRef": {"kind": "ClusterRole", "name": "batch"},
            "subjects": [{"kind": "ServiceAccount", "name": "batch-00"}],
        }
        rule = {"apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["deletecollection"]}
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        for path, body in (("clusterroles", {"metadata": {"name": "batch"}, "rules": [rule]}),
                           ("namespaces/default/rolebindings", binding)):  # fmt: skip
            self.assertEqual(201, server.call("POST", f"{rbac}/{path}", body).code)
        selected = ACCOUNTS + "?labelSelector=set%3Dbatch"
        self.assertEqual(200, with_token("DELETE", selected, token_of("batch-00")).code)
        self.assertEqual([], server.call("GET", selected).json["items"])

    def test_deleting_an_account_that_predates_a_key_rotation_invalidates_a_token(self):
        create_account("older")
        token = token_of("older")
        self.assertEqual(200, server.call("POST", "/tutti/v1/token-keys", {}).code)
        for _ in range(8):  # each API thread caches the token, and then confirms it
            self.assertEqual(200, with_token("GET", "/version", token).code)
        self.assertEqual(200, server.call("DELETE", ACCOUNTS + "/older").code)
        self.assertEqual(401, with_token("GET", "/version", token).code)

    def test_deleting_the_bound_secret_invalidates_a_token(self):
        create_account("sealed")
        secret = server.call("POST", NS + "/secrets", {"metadata": {"name": "holder"}}).json
        reference = {"kind": "Secret", "apiVersion": "v1", "name": "holder"}
        token = token_of("sealed", boundObjectRef=reference)
        self.assertEqual(
            secret["metadata"]["uid"], claims(token)["kubernetes.io"]["secret"]["uid"]
        )
        self.assertEqual(200, with_token("GET", "/version", token).code)
        server.call("DELETE", NS + "/secrets/holder")
        self.assertEqual(401, with_token("GET", "/version", token).code)

    def test_token_request_validation(self):
        create_account("validated")
        create_account("default")  # no controller runs here
        pod = create_pod("unrelated", "default")
        cases = [
            ({"expirationSeconds": 599}, 422),
            ({"expirationSeconds": 600}, 201),
            ({"expirationSeconds": 2**33}, 422),
            ({"boundObjectRef": {"kind": "ConfigMap", "name": "x"}}, 422),
            ({"boundObjectRef": {"kind": "Pod", "name": "absent"}}, 404),
            ({"boundObjectRef": bound(pod)}, 400),  # the pod uses another account
            ({"audiences": ["a"] * 17}, 422),
        ]
        for spec, code in cases:
            response = request_token("validated", **spec)
            self.assertEqual(code, response.code, (spec, response.text))
        other = dict(bound(pod), uid="00000000-0000-4000-8000-000000000000")
        self.assertEqual(409, request_token("default", boundObjectRef=other).code)
        self.assertEqual(404, request_token("absent").code)
        spec = request_token("validated").json["spec"]
        self.assertEqual([ISSUER], spec["audiences"])
        self.assertEqual(3600, spec["expirationSeconds"])
        century = request_token("validated", expirationSeconds=2**32).json
        self.assertEqual(365 * 24 * 3600, century["spec"]["expirationSeconds"])

    def test_a_node_gets_tokens_of_its_own_pods_only(self):
        create_account("noded")
        source = {"serviceAccountToken": {"path": "t", "audience": "vault"}}
        volume = {"name": "v", "projected": {"sources": [source]}}
        own = create_pod("own", "noded", "n1", [volume])
        other = create_pod("other", "noded", "n2")
        agent = "agent-n1"
        cases = [
            ({"boundObjectRef": bound(own)}, 201),
            ({"boundObjectRef": bound(own), "audiences": ["vault"]}, 201),
            ({"boundObjectRef": bound(own), "audiences": ["bank"]}, 403),
            ({"boundObjectRef": bound(other)}, 403),
            ({"boundObjectRef": {"kind": "Pod", "name": "own"}}, 403),  # without its UID
            ({}, 403),
        ]
        for spec, code in cases:
            response = request_token("noded", agent, **spec)
            self.assertEqual(code, response.code, (spec, response.text))
        self.assertEqual(403, request_token("noded", "reader").code)

    def test_review_identifies_the_tokens_user(self):
        create_account("reviewed")
        token = token_of("reviewed", audiences=["vault", "bank"])
        review = {"spec": {"token": token, "audiences": ["bank", "shop"]}}
        status = server.call("POST", REVIEWS, review).json["status"]
        self.assertTrue(status["authenticated"])
        self.assertEqual(["bank"], status["audiences"])
        self.assertEqual("system:serviceaccount:default:reviewed", status["user"]["username"])
        for spec in ({"token": token}, {"token": token, "audiences": ["shop"]}, {"token": "x"}):
            response = server.call("POST", REVIEWS, {"spec": spec})
            self.assertEqual(201, response.code, response.text)
            self.assertFalse(response.json["status"].get("authenticated", False))
            self.assertTrue(response.json["status"]["error"])

    def test_others_can_check_tokens_by_the_published_keys(self):
        create_account("published")
        token = token_of("published")
        document = with_token("GET", "/.well-known/openid-configuration", token).json
        self.assertEqual(ISSUER, document["issuer"])
        self.assertEqual(ISSUER + "/openid/v1/jwks", document["jwks_uri"])
        keys = with_token("GET", "/openid/v1/jwks", token).json["keys"]
        head = token.split(".")[0]
        kid = json.loads(base64.urlsafe_b64decode(head + "=" * (-len(head) % 4)))["kid"]
        self.assertIn(kid, [key["kid"] for key in keys])
        self.assertFalse([key for key in keys if "d" in key])
        self.assertEqual(401, server.call("GET", "/openid/v1/jwks", user=None).code)


class Keys(unittest.TestCase):
    """Uses a separate server, because it changes the signing keys."""

    def setUp(self):
        self.before = server
        globals()["server"] = Server(SERVER).__enter__()

    def tearDown(self):
        server.__exit__()
        globals()["server"] = self.before

    def test_keys_rotate_and_can_be_distrusted(self):
        create_account("rotated")
        first = token_of("rotated")
        self.assertEqual(403, server.call("POST", "/tutti/v1/token-keys", {}, "reader").code)
        changed = server.call("POST", "/tutti/v1/token-keys", {"issuer": "https://tokens.example"})
        self.assertEqual(200, changed.code, changed.text)
        second = token_of("rotated")
        self.assertEqual("https://tokens.example", claims(second)["iss"])
        for token in (first, second):
            self.assertEqual(200, with_token("GET", "/version", token).code)
        self.assertEqual(2, len(server.call("GET", "/tutti/v1/token-keys").json["keys"]))
        self.assertEqual(
            200, server.call("POST", "/tutti/v1/token-keys", {"distrust": True}).code
        )
        for token in (first, second):
            self.assertEqual(401, with_token("GET", "/version", token).code)
        self.assertEqual(200, with_token("GET", "/version", token_of("rotated")).code)
        for bad in ({"distrusted": True}, {"issuer": "http://plain"}, {"distrust": "yes"}):
            self.assertIn(server.call("POST", "/tutti/v1/token-keys", bad).code, (400, 422))


class Pods(unittest.TestCase):
    def test_a_pod_gets_the_default_account_and_its_token(self):
        body = {
            "metadata": {"name": "mounted"},
            "spec": {
                "initContainers": [{"name": "i", "image": "a"}],
                "containers": [{"name": "a", "image": "a"}],
            },
        }
        spec = server.call("POST", NS + "/pods", body).json["spec"]
        self.assertEqual("default", spec["serviceAccountName"])
        volume = spec["volumes"][0]
        self.assertTrue(volume["name"].startswith("kube-api-access-"))
        for container in spec["containers"] + spec["initContainers"]:
            mount = container["volumeMounts"][0]
            self.assertEqual(volume["name"], mount["name"])
            self.assertTrue(mount["readOnly"])
        sources = volume["projected"]["sources"]
        self.assertEqual("token", sources[0]["serviceAccountToken"]["path"])
        # A pod that is exported and created again still has one volume.
        body = {"metadata": {"name": "again"}, "spec": spec}
        again = server.call("POST", NS + "/pods", body)
        self.assertEqual(201, again.code, again.text)
        self.assertEqual(1, len(again.json["spec"]["volumes"]))

    def test_pod_automount_setting_overrides_the_accounts(self):
        quiet = {"metadata": {"name": "quiet"}, "automountServiceAccountToken": False}
        self.assertEqual(201, server.call("POST", ACCOUNTS, quiet).code)
        container = {"containers": [{"name": "a", "image": "a"}]}
        cases = [("quiet", None, False), ("quiet", True, True), ("default", False, False)]
        for index, (account, own, mounted) in enumerate(cases):
            spec = dict(container, serviceAccountName=account)
            if own is not None:
                spec["automountServiceAccountToken"] = own
            body = {"metadata": {"name": f"auto-{index}"}, "spec": spec}
            response = server.call("POST", NS + "/pods", body).json["spec"]
            self.assertEqual(mounted, "volumes" in response, (account, own))

    def test_a_pod_needs_the_account_it_names(self):
        spec = {"serviceAccountName": "absent", "containers": [{"name": "a", "image": "a"}]}
        response = server.call("POST", NS + "/pods", {"metadata": {"name": "lost"}, "spec": spec})
        self.assertEqual(403, response.code, response.text)
        expected = 'pods "lost" is forbidden: error looking up service account default/absent'
        self.assertIn(expected, response.json["message"])


@unittest.skipUnless(shutil.which("kubectl"), "no kubectl on PATH")
class Kubectl(unittest.TestCase):
    def kubectl(self, *args):
        """Runs kubectl with the administrator's kubeconfig."""
        return subprocess.run(
            ["kubectl", "--cache-dir", server.path("cache"), *args],
            capture_output=True, text=True, timeout=HANG_S,
            env=dict(os.environ, KUBECONFIG=server.path("admin.kubeconfig")),
        )

    def test_a_kubeconfig_with_a_token_works(self):
        self.assertEqual(0, self.kubectl("create", "serviceaccount", "robot").returncode)
        pod = create_pod("robotic", "robot")
        created = self.kubectl(
            "create", "token", "robot", "--duration=20m", "--audience", ISSUER,
            "--bound-object-kind=Pod", "--bound-object-name=robotic",
            "--bound-object-uid=" + pod["metadata"]["uid"],
        )
        self.assertEqual(0, created.returncode, created.stderr)
        token = created.stdout.strip()
        payload = claims(token)
        self.assertEqual(1200, payload["exp"] - payload["nbf"])
        self.assertEqual("robotic", payload["kubernetes.io"]["pod"]["name"])
        config = server.path("robot.kubeconfig")
        for args in (
            ("set-cluster", "t", f"--server=https://127.0.0.1:{server.port}",
             "--certificate-authority=" + server.path("ca.crt")),
            ("set-credentials", "robot", "--token=" + token),
            ("set-context", "t", "--cluster=t", "--user=robot"),
            ("use-context", "t"),
        ):
            self.assertEqual(0, self.kubectl("config", "--kubeconfig", config, *args).returncode)
        who = self.kubectl("--kubeconfig", config, "auth", "whoami", "-o", "json")
        self.assertEqual(0, who.returncode, who.stderr)
        user = json.loads(who.stdout)["status"]["userInfo"]
        self.assertEqual("system:serviceaccount:default:robot", user["username"])
        self.assertEqual(
            ["robotic"], user["extra"]["authentication.kubernetes.io/pod-name"]
        )
        denied = self.kubectl("--kubeconfig", config, "get", "secrets")
        self.assertIn("Forbidden", denied.stderr)
        delete_pod("robotic")
        dead = self.kubectl("--kubeconfig", config, "auth", "whoami")
        self.assertNotEqual(0, dead.returncode)


if __name__ == "__main__":
    if "--server" in sys.argv:
        place = sys.argv.index("--server")
        SERVER = sys.argv[place + 1]
        del sys.argv[place : place + 2]
    unittest.main(verbosity=2)
