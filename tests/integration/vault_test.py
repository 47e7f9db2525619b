#!/usr/bin/env python3
"""The Vault API: with the vault CLI and hvac, and compared with a real Vault."""
import base64
import concurrent.futures
import http.client
import json
import re
import subprocess
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from postgres import ISSUER, Postgres, skip_reason
from vault import DevVault, import_hvac, vault_program

MERGE = {"Content-Type": "application/merge-patch+json"}
RBAC = "/apis/rbac.authorization.k8s.io/v1"
# Requests whose responses must equal those of Vault. Each depends on the earlier ones.
SCRIPT = [
    ("GET", "data/a/b"), ("LIST", "metadata/a"), ("GET", "metadata/a/b"),
    ("PATCH", "data/a/b", {"data": {"y": "2"}}),
    ("PUT", "data/a/b", {}),
    ("PUT", "data/a/b", {"data": {"x": "1"}, "options": {"cas": 1}}),
    ("PUT", "data/a/b", {"data": {"x": "1", "deep": {"n": [1.5, None, True]}, "odd key/é": "☃",
                                  "empty": ""}, "options": {"cas": 0}}),
    ("PUT", "data/a/b", {"data": {"x": "2"}, "options": {"cas": 0}}),
    ("GET", "data/a/b"),
    ("PATCH", "data/a/b", {"data": {"x": None, "deep": {"m": 2}}}), ("GET", "data/a/b"),
    ("POST", "data/a/b", {"data": {}, "options": {"cas": "2"}}), ("GET", "data/a/b"),
    ("PUT", "data/a/b", {"data": {".vault-versions": "mine"}}), ("GET", "data/a/b"),
    ("GET", "data/a/b?version=1"), ("GET", "data/a/b?version=0"), ("GET", "data/a/b?version=9"),
    ("DELETE", "data/a/b"), ("GET", "data/a/b"), ("PATCH", "data/a/b", {"data": {"y": "2"}}),
    ("PUT", "undelete/a/b", {"versions": ["4"]}), ("GET", "data/a/b"),
    ("PUT", "delete/a/b", {"versions": [2, 77]}), ("PUT", "destroy/a/b", {"versions": [1]}),
    ("PUT", "undelete/a/b", {"versions": [1]}), ("GET", "data/a/b?version=1"),
    ("PUT", "destroy/a/b", {}), ("PUT", "delete/none", {"versions": [1]}), ("DELETE", "data/none"),
    ("GET", "metadata/a/b"),
    ("PUT", "metadata/a/b", {"max_versions": 2, "cas_required": True,
                             "custom_metadata": {"owner": "shop", "tier": "1"}}),
    ("PATCH", "metadata/a/b", {"custom_metadata": {"tier": None, "team": "x"}}),
    ("PUT", "data/a/b", {"data": {"x": "5"}}),
    ("PUT", "data/a/b", {"data": {"x": "5"}, "options": {"cas": 4}}),
    ("GET", "metadata/a/b"), ("GET", "data/a/b?version=3"),
    *[("PUT", f"data/{path}", {"data": {"path": path}})
      for path in ("a.b", "a/B", "a/b/c", "a/x_y%20z", "a/-", "ab/c")],
    ("GET", "data/a.b"), ("GET", "data/a/B"), ("LIST", "metadata/a"), ("LIST", "metadata/a/b/"),
    ("GET", "metadata?list=true"),
    *[("PUT", "data/many", {"data": {"n": n}}) for n in range(12)], ("GET", "metadata/many"),
    ("DELETE", "metadata/a/b"), ("DELETE", "metadata/a/b"), ("GET", "data/a/b"),
]  # fmt: skip


def comparable(value):
    """Returns a response's data without times and without Vault's attribution of changes."""
    if isinstance(value, dict):
        return {key: comparable(item) for key, item in value.items() if not key.endswith("_by")}
    return re.sub(r"^\d{4}-.*Z$", "TIME", value) if isinstance(value, str) else value


class VaultTest(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.url = f"https://127.0.0.1:{cls.cluster.first[0].api_port}"
        cls.ca = f"{cls.cluster.pki}/ca.crt"

    def setUp(self):
        """Creates a namespace whose ServiceAccount `app` may use its Secrets and leases."""
        self.ns = self.id().rsplit(".test_", 1)[1].replace("_", "-")[:60].strip("-")
        self.core = f"/api/v1/namespaces/{self.ns}"
        self.create("/api/v1/namespaces", self.ns)
        self.create(f"{self.core}/serviceaccounts", "app")
        self.create(f"{RBAC}/namespaces/{self.ns}/roles", "app", rules=[{
            "apiGroups": ["", "secrets.tutti.dev"], "resources": ["secrets", "credentialleases"],
            "verbs": ["*"]}])  # fmt: skip
        self.create(f"{RBAC}/namespaces/{self.ns}/rolebindings", "app",
                    roleRef={"kind": "Role", "name": "app"},
                    subjects=[{"kind": "ServiceAccount", "name": "app", "namespace": self.ns}])
        self.token = self.account_token()

    def create(self, path, name, **fields):
        return self.cluster.call("POST", path, {"metadata": {"name": name}, **fields}, codes=(201,))

    def account_token(self, account="app", **spec):
        return self.cluster.call("POST", f"{self.core}/serviceaccounts/{account}/token",
                                 {"spec": spec}, codes=(201,))["status"]["token"]  # fmt: skip

    def call(self, method, path, body=None, **headers):
        """Returns the status and the parsed body."""
        headers = {"X-Vault-token": self.token, **MERGE,
                   **{f"X-Vault-{key.replace('_', '-')}": value for key, value in headers.items()}}
        with self.cluster.client(user="") as client:
            response = client.call(method, f"/v1/{path}", body, headers)
        return response.code, response.json if response.text else {}

    def cli(self, *words, code=0):
        done = subprocess.run(
            [vault_program(), *words], capture_output=True, text=True, timeout=HANG_S, check=False,
            env={"VAULT_ADDR": self.url, "VAULT_CACERT": self.ca, "VAULT_TOKEN": self.token,
                 "HOME": self.cluster.dir})  # fmt: skip
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout.strip() if code == 0 else done.stderr

    def hvac(self):
        client = import_hvac().Client(self.url, token="an-expired-token", verify=self.ca)
        client.session.trust_env = False
        client.auth.kubernetes.login("app", self.token)
        self.addCleanup(client.adapter.close)
        return client


class KeyValue(VaultTest):
    def test_responses_equal_those_of_vault(self):
        with DevVault() as vault:
            oracle = http.client.HTTPConnection(vault.url.removeprefix("http://"), timeout=HANG_S)
            self.addCleanup(oracle.close)
            for method, path, *body in SCRIPT:
                text = json.dumps(*body) if body else None
                oracle.request(method, f"/v1/secret/{path}", text,
                               {"X-Vault-Token": vault.token, **MERGE})  # fmt: skip
                response = oracle.getresponse()
                theirs = json.loads(response.read() or "{}")
                code, ours = self.call(method, f"secret/{path}", text)
                with self.subTest(f"{method} {path} {text}"):
                    self.assertEqual(
                        (code, comparable(ours.get("data")), ours.get("errors") or []),
                        (response.status, comparable(theirs.get("data")),
                         theirs.get("errors") or []))  # fmt: skip

    def test_the_cli_reads_and_writes_versions(self):
        self.assertRegex(self.cli("status"), r"Sealed +false")
        self.token = self.cli("write", "-field=token", "auth/kubernetes/login", "role=app",
                              f"jwt={self.token}")  # fmt: skip
        self.cli("kv", "put", "secret/shop/db", "password=one", "user=shop")
        self.cli("kv", "patch", "-mount=secret", "shop/db", "password=two")
        self.assertIn("did not match",
                      self.cli("kv", "put", "-cas=1", "secret/shop/db", "a=b", code=2))
        self.cli("kv", "rollback", "-version=1", "secret/shop/db")
        self.assertEqual(self.cli("kv", "get", "-field=password", "secret/shop/db"), "one")
        self.assertRegex(self.cli("kv", "get", "-version=2", "secret/shop/db"), r"password +two")
        self.cli("kv", "destroy", "-versions=2", "secret/shop/db")
        self.assertRegex(self.cli("kv", "metadata", "get", "secret/shop/db"), r"destroyed +true")
        self.assertEqual(json.loads(self.cli("kv", "list", "-format=json", "secret")), ["shop/"])
        self.assertIn("secrets are at secret/", self.cli("kv", "get", "kv/shop", code=2))
        self.cli("token", "revoke", "-self")
        self.assertIn("invalid token", self.cli("token", "lookup", code=2))

    def test_hvac_reads_and_writes_versions(self):
        client, errors = self.hvac(), import_hvac().exceptions
        kv = client.secrets.kv.v2
        self.assertTrue(client.is_authenticated())
        self.assertFalse(client.sys.is_sealed())
        kv.create_or_update_secret("Shop/API_KEY", {"key": "one"}, cas=0)
        self.assertEqual(kv.patch("Shop/API_KEY", {"port": 5})["data"]["version"], 2)
        kv.update_metadata("Shop/API_KEY", max_versions=5)
        kv.delete_latest_version_of_secret("Shop/API_KEY")
        with self.assertRaises(errors.InvalidPath):
            kv.read_secret_version("Shop/API_KEY", raise_on_deleted_version=True)
        kv.undelete_secret_versions("Shop/API_KEY", [2])
        self.assertEqual(kv.read_secret_version("Shop/API_KEY", raise_on_deleted_version=True)[
            "data"]["data"], {"key": "one", "port": 5})  # fmt: skip
        self.assertEqual(kv.list_secrets("")["data"]["keys"], ["Shop/"])
        self.assertEqual(kv.list_secrets("Shop")["data"]["keys"], ["API_KEY"])
        self.assertGreater(client.auth.token.renew_self()["auth"]["lease_duration"], 0)
        client.auth.token.revoke_self()
        self.assertFalse(client.is_authenticated())

    def test_both_apis_share_one_secret(self):
        binary = base64.b64encode(b"\xff\x00").decode()
        self.create(f"{self.core}/secrets", "shop.db", data={"blob": binary}, stringData={"a": "1"})
        self.assertEqual(self.call("GET", "secret/data/shop/db")[1]["data"]["data"],
                         {"a": "1", "blob": binary})  # fmt: skip
        self.call("PATCH", "secret/data/shop/db", {"data": {"a": "hunter2"}})
        data = self.cluster.call("GET", f"{self.core}/secrets/shop.db")["data"]
        self.assertEqual((base64.b64decode(data["a"]), data["blob"]), (b"hunter2", binary))
        self.cluster.call("PATCH", f"{self.core}/secrets/shop.db",
                          {"stringData": {"a": "3"}}, MERGE)
        found = self.call("GET", "secret/data/shop/db")[1]["data"]
        self.assertEqual((found["data"]["a"], found["metadata"]["version"]), ("3", 3))
        self.assertEqual(self.call("PUT", "secret/data/shop/db",
                                   {"data": {}, "options": {"cas": 2}})[0], 400)  # fmt: skip
        applied = {"kubectl.kubernetes.io/last-applied-configuration": '{"a": "hunter2"}'}
        self.cluster.call("PATCH", f"{self.core}/secrets/shop.db",
                          {"metadata": {"annotations": applied}}, MERGE)
        self.call("PUT", "secret/destroy/shop/db", {"versions": [2]})
        data = self.cluster.call("GET", f"{self.core}/secrets/shop.db")["data"]
        self.assertNotIn(b"hunter2", b"".join(map(base64.b64decode, data.values())))
        self.assertNotIn("hunter2", str(self.cluster.call("GET", f"{self.core}/secrets/shop.db")))

    def test_concurrent_writers_get_distinct_versions(self):
        def write(options):
            return self.call("PUT", "secret/data/hot", {"data": {"a": "b"}, "options": options})

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            self.assertEqual(sorted(code for code, _ in pool.map(write, [{"cas": 0}] * 8)),
                             [200] + [400] * 7)  # fmt: skip
            versions = [body["data"]["version"] for _, body in pool.map(write, [{}] * 24)]
        self.assertEqual(sorted(versions), list(range(2, 26)))

    def test_work_is_not_quadratic(self):
        def cpu_s():
            with open(f"/proc/{self.cluster.first[0].pid}/stat", encoding="ascii") as handle:
                return sum(map(int, handle.read().split()[13:15])) / 100

        before = cpu_s()
        record = {"current_version": 0, "versions": {str(n): {} for n in range(10_000, 50_000)}}
        self.create(f"{self.core}/secrets", "a",
                    stringData={".vault-versions": json.dumps(record, separators=(",", ":"))})
        body = {"versions": [49_999, 99_999] * 100_000}
        self.assertEqual(self.call("PUT", "secret/destroy/a", body), (204, {}))
        response = self.call("GET", "secret/data/a?version=49999")[1]
        self.assertTrue(response["data"]["metadata"]["destroyed"])
        self.create(f"{self.core}/secrets", "b", data={f"a{n:05}": "" for n in range(15_000)})
        body = {"data": {f"b{n:05}": "" for n in range(15_000)}}
        self.assertEqual(self.call("PUT", "secret/data/b", body)[0], 200)
        self.assertLess(cpu_s() - before, 10)

    def test_bad_input_changes_nothing(self):
        large = {"data": {"a": "x" * 300_000}}
        self.assertEqual(self.call("PUT", "secret/data/a", large)[0], 200)
        deep = '{"data":' * 63 + "1" + "}" * 63
        for path, body, headers, message in [
            ("data/a", large, {}, "destroy old versions"),
            ("data/a", deep, {}, "too deeply"),
            ("data/a", "[]", {}, "not a JSON object"),
            ("data/a", {"data": {}}, {"wrap_ttl": "60"}, "wrapping is not supported"),
            ("data/b/../a", {"data": {}}, {}, ""),
            ("metadata/a", {"delete_version_after": "1h"}, {}, "not supported"),
        ]:
            code, response = self.call("PUT", f"secret/{path}", body, **headers)
            self.assertEqual(code, 400, response)
            self.assertIn(message, response["errors"][0])
        self.assertEqual(self.call("GET", "secret/metadata/a")[1]["data"]["current_version"], 1)
        self.create(f"{self.core}/secrets", "broken", stringData={".vault-versions": "{"})
        self.assertEqual(self.call("PUT", "secret/data/broken", {"data": {}})[0], 400)


class Access(VaultTest):
    def login(self, jwt):
        return self.call("PUT", "auth/kubernetes/login", {"role": "app", "jwt": jwt})

    def test_rbac_decides(self):
        self.create("/api/v1/namespaces/default/secrets", "other", stringData={"a": "b"})
        for method, path in [("GET", "data/other"), ("GET", "metadata/other"), ("LIST", "metadata"),
                             ("PUT", "data/other"), ("DELETE", "metadata/other")]:  # fmt: skip
            self.assertEqual(self.call(method, f"secret/{path}", {"data": {}},
                                       namespace="default")[0], 403, path)  # fmt: skip
        self.assertEqual(self.call("GET", "secret/data/x",
                                   namespace="default/secrets/other?")[0], 400)
        for token in ("", "hvs.unknown"):
            self.assertEqual(self.call("GET", "auth/token/lookup-self", token=token)[0], 403)
        with self.cluster.client() as admin:  # by certificate
            found = admin.call("GET", "/v1/secret/data/other").json
        self.assertEqual(found["data"]["data"], {"a": "b"})

    def test_impersonation_is_rejected(self):
        self.assertEqual(self.call("PUT", "secret/data/a", {"data": {"a": "b"}})[0], 200)
        headers = {"Authorization": f"Bearer {self.token}", "Impersonate-User": "alice"}
        with self.cluster.client(user="") as client:
            for path in ("secret/data/a", "auth/token/lookup-self"):
                response = client.call("GET", f"/v1/{path}", headers=headers)
                self.assertEqual(response.code, 403, path)
                self.assertIn("does not support impersonation", response.text)

    def test_the_audit_log_has_logins_reads_and_denials_but_no_value(self):
        def records(*words):
            text = self.cluster.ctl("audit", *words, "-n", self.ns, "-o", "json")
            return [(each["verb"], each.get("api")) for each in json.loads(text)["items"]]

        user = f"system:serviceaccount:{self.ns}:app"
        self.token = self.login(self.token)[1]["auth"]["client_token"]
        for value in ("old-hidden-value", "new-hidden-value"):
            self.call("PUT", "secret/data/db", {"data": {"password": value}})
        before = records("secret/db", "--user", user)
        self.assertLessEqual({("create", "vault"), ("update", "vault")}, set(before))
        self.call("GET", "secret/data/db?version=1")
        self.assertEqual(records("secret/db", "--user", user), [*before, ("get", "vault")])
        self.call("GET", "secret/data/db", namespace="kube-system")
        wait_for("the denial", lambda: "Denied" in self.cluster.ctl(
            "audit", "--user", user, "-n", "kube-system"))
        self.call("PUT", "auth/token/revoke-self")
        self.assertEqual(records("serviceaccount/app", "--user", user),
                         [("login", "vault"), ("logout", "vault")])  # fmt: skip
        stored = self.cluster.call("GET", f"{self.core}/secrets/db")["data"]
        everything = self.cluster.ctl("audit", "export") + self.cluster.first[0].log()
        for text in ("hidden-value", self.token, *(value[:24] for value in stored.values())):
            self.assertNotIn(text, everything)

    def test_login_grants_no_more_than_the_presented_token(self):
        header, claims, _ = self.token.split(".")
        none = base64.urlsafe_b64encode(b'{"alg":"none"}').decode().rstrip("=")
        short = self.login(self.account_token(expirationSeconds=600))[1]["auth"]
        self.assertLessEqual(short["lease_duration"], 600)
        for jwt in (f"{header}.{claims}.{'A' * 86}", f"{none}.{claims}.", short["client_token"],
                    self.account_token(audiences=["elsewhere"])):  # fmt: skip
            self.assertEqual(self.login(jwt)[0], 403)
        self.cluster.call("DELETE", f"{self.core}/serviceaccounts/app")
        self.assertEqual(self.call("GET", "secret/data/a", token=short["client_token"])[0], 403)

    def test_revocations_are_deleted_with_the_namespace(self):
        def usage():
            with self.cluster.client() as client:
                text = client.call("GET", "/metrics").text
            return int(re.search(r"^tutti_store_usage_bytes (\d+)", text, re.M)[1])

        before = usage()
        with self.cluster.client(user="") as client:
            for _ in range(150):  # more than one transaction deletes
                login = client.call("PUT", "/v1/auth/kubernetes/login", {"jwt": self.token})
                token = login.json["auth"]["client_token"]
                client.call("PUT", "/v1/auth/token/revoke-self", {}, {"X-Vault-Token": token})
        self.assertGreater(usage(), before + 150 * 256)
        self.cluster.call("DELETE", self.core)
        wait_for("the deletion",
                 lambda: self.cluster.call("GET", self.core, codes=(200, 404))["kind"] == "Status")
        self.assertLess(usage(), before + 4096)
        self.setUp()
        self.assertEqual(self.call("GET", "auth/token/lookup-self", token=token)[0], 403)

    def test_a_revoked_token_is_rejected_by_every_api_after_a_restart(self):
        revoked, kept = (self.login(self.token)[1]["auth"]["client_token"] for _ in range(2))
        self.assertEqual(self.call("PUT", "auth/token/revoke-self")[0], 400)
        self.assertEqual(self.call("PUT", "auth/token/revoke-self", token=revoked)[0], 204)
        for _ in range(2):
            with self.cluster.client(user="") as client:
                codes = [client.call("GET", f"{self.core}/secrets", None, {
                    "Authorization": f"Bearer {token}"}).code for token in (revoked, kept)]
            self.assertEqual(codes, [401, 200])
            server = self.cluster.first[0]
            server.kill()
            server.start(wait=True)


class WithoutQuorum(unittest.TestCase):
    def test_a_secret_is_not_returned(self):
        with Cluster(count=3) as cluster:
            cluster.call("PUT", "/v1/secret/data/db", {"data": {"password": "hidden-value"}})
            leader = cluster.leader()
            for server in cluster.running():
                if server is not leader:
                    server.kill()
            with leader.client() as client:
                response = client.call("GET", "/v1/secret/data/db")
            self.assertEqual((response.code, list(response.json)), (503, ["errors"]))


@unittest.skipIf(skip_reason(), skip_reason())
class Database(VaultTest):
    @classmethod
    def setUpClass(cls):
        cls.db = cls.enterClassContext(Postgres())
        super().setUpClass()

    def source(self, name, namespace):
        self.create("/api/v1/namespaces/default/secrets", name, stringData=ISSUER)
        self.create("/apis/secrets.tutti.dev/v1/credentialsources", name, spec={
            "namespaces": [namespace], "secretRef": {"namespace": "default", "name": name},
            "ttl": "1h", "maxTtl": "3h",
            "postgres": {"host": "127.0.0.1", "port": self.db.port, "database": "shop",
                         "role": "shop", "sslMode": "Disable"}})  # fmt: skip

    def wait_no_leases(self):
        path = f"/apis/secrets.tutti.dev/v1/namespaces/{self.ns}/credentialleases"
        wait_for("no lease remains", lambda: not self.cluster.call("GET", path)["items"], HANG_S)

    def test_the_cli_obtains_and_revokes(self):
        self.source("cli", self.ns)
        lease = json.loads(self.cli("read", "-format=json", "database/creds/cli"))
        self.assertTrue(self.db.accepts(lease["data"]))
        self.assertTrue(1800 < lease["lease_duration"] <= 3600 and lease["renewable"], lease)
        renewed = self.cli("lease", "renew", "-format=json", "-increment=2h", lease["lease_id"])
        self.assertTrue(3600 < json.loads(renewed)["lease_duration"] <= 7200, renewed)
        self.assertIn("expire_time", self.cli("lease", "lookup", lease["lease_id"]))
        self.cli("lease", "revoke", "-sync", lease["lease_id"])
        self.assertFalse(self.db.accepts(lease["data"]))
        self.assertIn("lease not found", self.cli("lease", "renew", lease["lease_id"], code=2))

    def test_hvac_in_a_pod(self):
        self.source("pod", self.ns)
        self.create(f"{self.core}/pods", "app", spec={
            "serviceAccountName": "app", "containers": [{"name": "app", "image": "app"}]})
        self.token = self.account_token(boundObjectRef={"kind": "Pod", "name": "app"})
        client = self.hvac()
        first, second = (client.secrets.database.generate_credentials("pod") for _ in range(2))
        renewed = client.sys.renew_lease(first["lease_id"], increment=36000)
        self.assertTrue(7200 < renewed["lease_duration"] <= 10800, renewed)
        client.sys.revoke_lease(first["lease_id"])
        client.auth.token.revoke_self()
        self.assertEqual([self.db.accepts(each["data"]) for each in (first, second)], [False, True])
        self.cluster.call("DELETE", f"{self.core}/pods/app")
        self.wait_no_leases()
        self.assertFalse(self.db.accepts(second["data"]))

    def test_a_denied_request_leaves_no_lease(self):
        self.source("theirs", "default")
        self.source("ours", self.ns)
        self.assertEqual(self.call("GET", "database/creds/theirs")[0], 403)
        self.cluster.call("PATCH", f"{RBAC}/namespaces/{self.ns}/roles/app", {"rules": [{
            "apiGroups": ["secrets.tutti.dev"], "resources": ["*"], "verbs": ["*"]}]}, MERGE)
        self.assertEqual(self.call("GET", "database/creds/ours")[0], 403)
        self.wait_no_leases()


if __name__ == "__main__":
    run_tests(__doc__)
