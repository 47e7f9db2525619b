#!/usr/bin/env python3
"""Secrets that follow AWS Secrets Manager (moto) and a real Vault, through published providers."""
import base64
import json
import urllib.request

from aws import Aws
from cluster import HANG_S, run_tests, wait_for
from published import MERGE, PublishedTest, cluster_with, condition
from vault import DevVault

SECRETS = "/api/v1/namespaces/default/secrets"


class Syncing:
    """Tests for every store. A subclass defines `kind`, `attribute`, arguments, put and remove."""

    def sync(self, name, **selection):
        return self.create(self.kind, name, arguments=self.arguments(name),
                           writeConnectionSecretToRef={"name": name, **selection})  # fmt: skip

    def values(self, name):
        data = self.cluster.call("GET", f"{SECRETS}/{name}", codes=(200, 404)).get("data", {})
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def wait_values(self, name, expected):
        wait_for(f"{name} is {expected}", lambda: self.values(name) == expected, HANG_S, 0.2)

    def wait_problem(self, path, text=""):
        def reported():
            found = condition(self.cluster.call("GET", path))
            return found.get("status") == "False" and text in found["message"]

        wait_for(f"{path} reports a problem", reported, HANG_S, 0.2)

    def test_the_secret_follows_the_store_and_survives_a_deletion_there(self):
        self.put("db", {"user": "shop", "password": "first-value"})
        path = self.sync("db", extract=self.attribute)
        self.assertNotIn("first-value", str(self.ready(path)))
        self.assertEqual(self.values("db"), {"user": "shop", "password": "first-value"})
        self.put("db", {"password": "second-value", "port": 5432})
        expected = {"password": "second-value", "port": "5432"}
        self.wait_values("db", expected)
        self.remove("db")
        self.wait_problem(path)
        self.assertEqual(self.values("db"), expected)
        events = self.cluster.call("GET", "/api/v1/namespaces/default/events")
        for text in (events, self.cluster.call("GET", path), self.cluster.first[0].log()):
            self.assertNotIn("second-value", str(text))
        self.cluster.call("DELETE", path)
        self.wait_values("db", {})

    def test_a_whole_attribute_survives_a_deletion_in_the_store(self):
        self.put("whole", {"a": "null"})
        path = self.sync("whole", keys={"config.json": self.attribute})
        self.ready(path)
        self.remove("whole")
        self.wait_problem(path)
        self.assertEqual(json.loads(self.values("whole")["config.json"]), {"a": "null"})

    def test_members_are_selected_and_a_missing_one_changes_nothing(self):
        self.put("nested", {"db": {"password": "null"}, "tls.crt": "c", "not a key": "x",
                            "many": {f"k{i}": 1 for i in range(1001)}})  # fmt: skip
        path = self.sync("nested", keys={"PASSWORD": f"{self.attribute}.db.password",
                                         "crt": f"{self.attribute}[tls.crt]"})  # fmt: skip
        self.wait_values("nested", {"PASSWORD": "null", "crt": "c"})
        for change, problem in [({"extract": self.attribute}, "not a key"),
                                ({"extract": f"{self.attribute}[tls.crt]"}, "not a JSON object"),
                                ({"extract": f"{self.attribute}.many"}, "at most 1000 keys"),
                                ({"extract": None, "keys": {"x": "missing"}}, "unknown")]:
            patch = {"spec": {"writeConnectionSecretToRef": change}}
            self.cluster.call("PATCH", path, patch, MERGE)
            self.wait_problem(path, problem)
            self.assertEqual(self.values("nested"), {"PASSWORD": "null", "crt": "c"})
        patch = {"spec": {"writeConnectionSecretToRef": {"name": "Not/valid"}}}
        self.cluster.call("PATCH", path, patch, MERGE, codes=(422,))


class SecretsManager(Syncing, PublishedTest):
    provider, kind, attribute = "aws", "DataAwsSecretsmanagerSecretVersion", "secret_string"

    @classmethod
    def setUpClass(cls):
        cls.aws = cls.enterClassContext(Aws())
        url = f"http://localhost:{cls.aws.moto_port}"
        cls.cluster = cls.enterClassContext(cluster_with(
            "aws", ["data.aws_secretsmanager_secret_version"], checkSeconds=1, configuration={
                "region": "eu-central-1", "access_key": "x", "secret_key": "x",
                "skip_metadata_api_check": "true",
                "endpoints": [dict.fromkeys(["sts", "iam", "secretsmanager"], url)]}))  # fmt: skip

    def call(self, action, **body):
        scope = "AKIA/20260101/eu-central-1/secretsmanager/aws4_request"
        return json.loads(self.aws.forward("POST", "/", json.dumps(body).encode(), {
            "Authorization": f"AWS4-HMAC-SHA256 Credential={scope}, Signature=0",
            "Content-Type": "application/x-amz-json-1.1",
            "X-Amz-Target": f"secretsmanager.{action}"}).body)  # fmt: skip

    def arguments(self, name):
        return {"secret_id": name}

    def put(self, name, value):
        self.call("CreateSecret", Name=name)  # fails if it exists
        self.assertIn("ARN", self.call("PutSecretValue", SecretId=name,
                                       SecretString=json.dumps(value)))  # fmt: skip

    def remove(self, name):
        self.call("DeleteSecret", SecretId=name, ForceDeleteWithoutRecovery=True)


class Vault(Syncing, PublishedTest):
    provider, kind, attribute = "vault", "DataVaultKvSecretV2", "data_json"

    @classmethod
    def setUpClass(cls):
        cls.vault = cls.enterClassContext(DevVault())
        cls.cluster = cls.enterClassContext(cluster_with(
            "vault", ["data.vault_kv_secret_v2"], checkSeconds=1, configuration={
                "address": cls.vault.url, "token": cls.vault.token, "skip_child_token": True}))

    def call(self, method, path, body=None):
        urllib.request.urlopen(urllib.request.Request(
            f"{self.vault.url}/v1/secret/{path}", json.dumps(body or {}).encode(),
            {"X-Vault-Token": self.vault.token}, method=method), timeout=HANG_S).close()

    def arguments(self, name):
        return {"mount": "secret", "name": name}

    def put(self, name, value):
        self.call("PUT", f"data/{name}", {"data": value})

    def remove(self, name):
        self.call("DELETE", f"data/{name}")  # Vault then still returns the version's metadata


if __name__ == "__main__":
    run_tests(__doc__)
