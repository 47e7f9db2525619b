#!/usr/bin/env python3
"""Tests that secret values flow between Secrets, Stacks and the published random, tls and local
providers, and that no other object, plan, log or file of the server shows them.

Usage: sensitive_test.py [--seed N] [unittest arguments]
"""
import base64
import json
import os
import subprocess
import tempfile
import unittest

from cluster import Cluster, run_tests, wait_for, write_profile
from real_providers import add_provider, provider_manifest

TERRAFORM = "/apis/terraform.tutti.dev/v1/namespaces/default"
STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
SECRETS = "/api/v1/namespaces/default/secrets"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
MERGE = {"Content-Type": "application/merge-patch+json"}
HIDDEN = {"type": "string", "sensitive": True}
ENCRYPTED = ("secrets", "stacks", "stackrevisions")
TYPES = {"random": ["random_password"], "local": ["local_file"],
         "tls": ["tls_private_key", "tls_cert_request"]}  # fmt: skip


def resource(kind, name, arguments, *secrets, **spec):
    """Returns a Terraform resource. Each of `secrets` is (argument, Secret, key)."""
    provider = next(name for name in TYPES if kind.lower().startswith(name))
    if secrets:
        spec["argumentSecrets"] = [dict(zip(("argument", "secret", "key"), one)) for one in secrets]
    return {"apiVersion": "terraform.tutti.dev/v1", "kind": kind, "metadata": {"name": name},
            "spec": {"provider": provider, "arguments": arguments, **spec}}  # fmt: skip


def secret(name, **data):
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data}


def config_map(name, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def stack(name, *objects, **spec):
    resources = [{"name": item["metadata"]["name"], "object": item} for item in objects]
    return {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": name},
            "spec": {"resources": resources, **spec}}  # fmt: skip


def collection(item):
    return {"Stack": STACKS, "Secret": SECRETS}.get(item["kind"],
                                                    f"{TERRAFORM}/{item['kind'].lower()}s")


class Sensitive(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        programs = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="tutti-providers-"))
        cls.files = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="tutti-files-"))
        os.chmod(programs, 0o755)
        for name in TYPES:
            add_provider(programs, name)
        write_profile(f"{programs}/terraform-provider-local", f"write = {cls.files}")
        cls.cluster = cls.enterClassContext(Cluster(count=1, options=["--providers", programs]))
        for name, types in TYPES.items():
            cls.cluster.call("POST", "/apis/infra.tutti.dev/v1/providers",
                             provider_manifest(name, types, checkSeconds=1), codes=(201,))
        for name in sum(TYPES.values(), []):
            path = f"{TERRAFORM}/{name.replace('_', '')}s"
            wait_for(f"{name} is a kind", lambda path=path: cls.cluster.call(
                "GET", path, codes=(200, 404))["kind"] != "Status")  # fmt: skip

    def create(self, item):
        self.cluster.call("POST", collection(item), item, codes=(201,))
        path = f"{collection(item)}/{item['metadata']['name']}"
        self.addCleanup(self.cluster.call, "DELETE", path, codes=(200, 202, 404))
        return path

    def patch(self, path, **members):
        self.cluster.call("PATCH", path, members, headers=MERGE)

    def wait_ready(self, path, expected="True"):
        """Waits until the Ready condition of the current spec is `expected`, and returns it."""

        def condition():
            item = self.cluster.call("GET", path)
            status = item.get("status", {})
            found = [one for one in status.get("conditions", [])
                     if (one["type"], one["status"]) == ("Ready", expected)]  # fmt: skip
            return status.get("observedGeneration") == item["metadata"]["generation"] and found

        return wait_for(f"Ready of {path} is {expected}", condition)[0]

    def data(self, name):
        found = self.cluster.call("GET", f"{SECRETS}/{name}", codes=(200, 404))
        return {key: base64.b64decode(text).decode() for key, text in found.get("data", {}).items()}

    def read(self, name):
        with open(f"{self.files}/{name}", encoding="utf-8") as file:
            return file.read()

    def plan(self, item):
        return self.cluster.call("POST", "/tutti/v1/plan", {"objects": [item]},
                                 codes=(200, 400, 422))  # fmt: skip

    def texts(self):
        """Yields every object, except the specs and data of encrypted kinds, and every file."""
        groups = self.cluster.call("GET", "/apis")["groups"]
        roots = [f"/apis/{group['preferredVersion']['groupVersion']}" for group in groups]
        for root in ["/api/v1", *roots]:
            for kind in self.cluster.call("GET", root)["resources"]:
                if "list" not in kind["verbs"] or "metrics" in root:
                    continue
                items = self.cluster.call("GET", f"{root}/{kind['name']}")["items"]
                if kind["name"] in ENCRYPTED:
                    items = [item.get("status") for item in items]
                yield kind["name"], json.dumps(items).encode()
        server = self.cluster.leader()
        yield "log", server.log().encode()
        for folder, _, names in os.walk(server.data_dir):
            for name in names:
                try:
                    with open(f"{folder}/{name}", "rb") as file:
                        yield name, file.read()
                except OSError:  # a socket, or a file that was just removed
                    pass

    def assert_hidden(self, *values, also=()):
        forms = [form for value in values
                 for form in (value.encode(), base64.b64encode(value.encode()))]  # fmt: skip
        for place, text in [*self.texts(), ("response", json.dumps(also).encode())]:
            for form in forms:
                self.assertFalse(form in text, f"{form} is in {place}")

    def test_a_stack_passes_a_generated_password_to_another_resource(self):
        def credentials(length):
            return stack(
                "credentials",
                resource("RandomPassword", "pw", {"length": length, "special": False},
                         replace="WhenNeeded"),
                secret("db", url="db://app:${pw.status.attributes.result}@host"),
                resource("LocalFile", "conf", {"filename": f"{self.files}/conf"},
                         ("content", "${db.metadata.name}", "url"), replace="WhenNeeded"),
            )  # fmt: skip

        plans = [self.plan(credentials(20))]
        self.assertEqual({change["action"] for change in plans[0]["changes"]}, {"create"})
        path = self.create(credentials(20))
        self.wait_ready(path)
        first = self.data("db")["url"]
        self.assertRegex(first, "^db://app:[A-Za-z0-9]{20}@host$")
        self.assertEqual(self.read("conf"), first)
        plans += [self.plan(credentials(20)), self.plan(credentials(24))]
        self.assertEqual([one for one in plans[1]["changes"] if one["kind"] != "Stack"], [])
        self.patch(path, spec=credentials(24)["spec"])
        wait_for("the new password is in the file", lambda: os.path.exists(f"{self.files}/conf")
                 and os.path.getsize(f"{self.files}/conf") == len(first) + 4)  # fmt: skip
        self.assert_hidden(first[9:-5], self.data("db")["url"][9:-5], also=plans)

    def test_a_sensitive_attribute_is_rejected_outside_a_secret(self):
        password = resource("RandomPassword", "pw", {"length": 20})
        result = "${pw.status.attributes.result}"
        for item in (stack("leak", password, config_map("open", a=result)),
                     stack("leak", password, outputs={"a": result})):  # fmt: skip
            response = self.cluster.call("POST", STACKS, item, codes=(422,))
            self.assertIn("can only be used in a Secret", response["message"])

    def test_sensitive_values_reach_secrets_through_locals_and_nested_stacks(self):
        def outer(token):
            inner = stack("inner", secret("both", text="${parameters.a}/${parameters.b}"),
                          parameterDefinitions={"a": HIDDEN, "b": HIDDEN},
                          parameters={"a": "${locals.loud}",
                                      "b": "${generated.status.attributes.result + '!'}"})
            return stack(
                "outer", resource("RandomPassword", "generated", {"length": 20, "special": False}),
                inner, config_map("shown", all="${jsonencode(generated.status.attributes)}"),
                parameterDefinitions={"token": HIDDEN}, parameters={"token": token},
                locals={"loud": "${upper(locals.plain)}", "plain": "${parameters.token}"})

        plans = [self.plan(outer("first-token"))]
        path = self.create(outer("first-token"))
        self.wait_ready(path)
        password = self.data("both")["text"].split("/")[1][:-1]
        self.assertEqual((self.data("both")["text"], len(password)),
                         (f"FIRST-TOKEN/{password}!", 20))  # fmt: skip
        plans.append(self.plan(outer("second-token")))
        self.assertIn("both", [change["name"] for change in plans[1]["changes"]])
        self.patch(path, spec={"parameters": {"token": "second-token"}})
        wait_for("the Secret changes", lambda: "SECOND" in self.data("both")["text"])
        self.assert_hidden("first-token", "FIRST-TOKEN", "second-token", "SECOND-TOKEN", password,
                           also=plans)  # fmt: skip

    def test_a_sensitive_parameter_is_rejected_where_it_would_be_visible(self):
        def attempt(*objects, entry=None, **spec):
            item = stack("leak", *objects, parameterDefinitions={"token": HIDDEN},
                         parameters={"token": "hunter2!"}, **spec)  # fmt: skip
            item["spec"]["locals"] = {"a": "${locals.b}", "b": ["${upper(parameters.token)}"],
                                      **spec.get("locals", {})}  # fmt: skip
            if entry:
                item["spec"]["resources"][0].update(entry)
            responses = [self.cluster.call("POST", STACKS, item, codes=(400, 422)), self.plan(item)]
            self.assertNotIn("hunter2", json.dumps(responses).lower())
            return responses[0]["message"]

        token = "${parameters.token}"
        labelled = secret("s") | {"metadata": {"name": "s", "annotations": {"a": token}}}
        for message in (
            attempt(config_map("c", a=token)),
            attempt(config_map("c", a="x${locals.a[0]}")),
            attempt(config_map("c", a="${try(string(size(parameters['token'])), 'x')}")),
            attempt(resource("LocalFile", "f", {"filename": "f", "content": token})),
            attempt(labelled),
            attempt(stack("inner", parameters={"open": token})),
            attempt(outputs={"a": "${locals.a}"}),
            attempt(config_map("c"), entry={"forEach": "${locals.a}"}),
            attempt(config_map("c"), entry={"when": "${parameters.token != ''}"}),
            attempt(secret(token), entry={"name": "s"}),
        ):
            self.assertIn("a sensitive value", message)
        failing = "${{'a': 'b'}[parameters.token]}"
        attempt(secret("s", a=failing))
        attempt(locals={"c": failing})
        attempt(stack("inner", parameterDefinitions={"a": HIDDEN}, parameters={"a": failing}))
        attempt(stack("inner", parameterDefinitions={"a": {**HIDDEN, "enum": ["x"]}},
                      parameters={"a": token}))  # fmt: skip
        anything = {**HIDDEN, "type": "object", "x-kubernetes-preserve-unknown-fields": True}
        self.assertIn("spec.parameters.a: must be within the range",
                      attempt(stack("inner", parameterDefinitions={"a": anything},
                                    parameters={"a": {"hunter2": 10**400}})))  # fmt: skip
        attempt(secret("s") | {"data": {"a": token}})
        attempt(secret("s") | {"stringData": token})

    def test_attributes_are_written_to_a_connection_secret(self):
        path = self.create(resource("RandomPassword", "login", {"length": 20, "special": False},
                                    writeConnectionSecretToRef={"name": "login"}))  # fmt: skip
        self.wait_ready(path)
        data = self.data("login")
        self.assertEqual(sorted(data), ["bcrypt_hash", "result"])
        self.cluster.call("DELETE", f"{SECRETS}/login")
        wait_for("the Secret is recreated", lambda: self.data("login") == data)
        self.create(secret("taken", own="value"))
        self.patch(path, spec={"writeConnectionSecretToRef": {"name": "taken"}})
        self.assertIn("does not belong", self.wait_ready(path, "False")["message"])
        self.assertEqual(self.data("taken"), {"own": "value"})
        self.patch(path, spec={"writeConnectionSecretToRef": {
            "name": "renamed", "keys": {"password": "result", "size": "length"}}})  # fmt: skip
        self.wait_ready(path)
        self.assertEqual(self.data("renamed"), {"password": data["result"], "size": "20"})
        self.assertEqual(self.data("login"), {})
        self.assert_hidden(data["result"], data["bcrypt_hash"])
        self.cluster.call("DELETE", path)
        wait_for("the Secret is deleted with its owner", lambda: not self.data("renamed"))

    def test_members_of_a_json_attribute_are_extracted_to_a_connection_secret(self):
        keepers = {"login": '{"user": "shop", "host": "db"}'}
        path = self.create(resource(
            "RandomPassword", "members", {"length": 9, "keepers": keepers},
            writeConnectionSecretToRef={"name": "members", "extract": "keepers.login"}))
        self.wait_ready(path)
        self.assertEqual(self.data("members"), {"user": "shop", "host": "db"})
        self.patch(path, spec={"writeConnectionSecretToRef": {"extract": "length"}})
        self.assertIn("not a JSON object", self.wait_ready(path, "False")["message"])
        self.assertEqual(self.data("members"), {"user": "shop", "host": "db"})

    def test_a_connection_secret_needs_the_writers_permission(self):
        self.cluster.issue("user", "ann")
        self.cluster.call("POST", f"{RBAC}/roles", {"metadata": {"name": "ann"}, "rules": [
            {"apiGroups": ["terraform.tutti.dev"], "resources": ["*"], "verbs": ["*"]},
            {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]},
        ]}, codes=(201,))  # fmt: skip
        self.cluster.call("POST", f"{RBAC}/rolebindings", {
            "metadata": {"name": "ann"}, "subjects": [{"kind": "User", "name": "ann"}],
            "roleRef": {"kind": "Role", "name": "ann"}}, codes=(201,))  # fmt: skip
        item = resource("RandomPassword", "anns", {"length": 9},
                        writeConnectionSecretToRef={"name": "anns"})  # fmt: skip
        with self.cluster.client(user="ann") as client:
            wait_for("the request is denied", lambda: "permission to create secrets" in
                     client.call("POST", collection(item), item).json["message"])  # fmt: skip

    def test_secrets_go_into_blocks_lists_and_maps(self):
        self.create(secret("names", common="hidden-common-name", host="hidden.example.com"))
        self.wait_ready(self.create(resource("TlsPrivateKey", "key", {"algorithm": "ED25519"},
                                             writeConnectionSecretToRef={"name": "key"})))
        path = self.create(resource(
            "TlsCertRequest", "request", {"dns_names": ["open.example.com"]},
            ("private_key_pem", "key", "private_key_pem"), ("dns_names[1]", "names", "host"),
            ("subject[0].common_name", "names", "common")))  # fmt: skip
        self.wait_ready(path)
        pem = self.cluster.call("GET", path)["status"]["attributes"]["cert_request_pem"]
        text = subprocess.run(["openssl", "req", "-noout", "-text"], input=pem, text=True,
                              capture_output=True, check=True).stdout  # fmt: skip
        self.assertIn("hidden-common-name", text)
        self.assertIn("DNS:open.example.com, DNS:hidden.example.com", text)
        path = self.create(resource("RandomPassword", "kept", {"length": 9, "keepers": {"a": "b"}},
                                    ("keepers[example.com/c]", "names", "host")))  # fmt: skip
        self.wait_ready(path)
        self.assertEqual(self.cluster.call("GET", path)["status"]["attributes"]["keepers"],
                         {"a": "b"})  # fmt: skip
        self.assert_hidden("hidden-common-name", "hidden.example.com",
                           self.data("key")["private_key_pem"].splitlines()[1])  # fmt: skip

    def test_a_providers_secret_goes_into_a_block_and_is_redacted(self):
        self.create(secret("proxy", url="ftp://canary-proxy.example.com"))
        path = "/apis/infra.tutti.dev/v1/providers"
        self.cluster.call("POST", path, provider_manifest("tls", [], "proxied", secrets=[{
            "argument": "proxy[0].url", "namespace": "default", "secret": "proxy", "key": "url"}]),
            codes=(201,))  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", f"{path}/proxied")
        self.assertIn("(sensitive value)", self.wait_ready(f"{path}/proxied", "False")["message"])
        self.assert_hidden("canary-proxy")

    def test_values_that_the_provider_repeats_are_hidden(self):
        word, long = "canary-7f3a", 'quoted "canary"\n' + "0a1b2c3d4e5f" * 200
        self.create(secret("words", word=word, long=long))
        good = self.create(resource("LocalFile", "good", {"filename": f"{self.files}/good"},
                                    ("content", "words", "word")))  # fmt: skip
        self.wait_ready(good)
        plans = []
        for key in ("word", "long"):
            bad = resource("LocalFile", key, {"filename": f"{self.files}/bad", "content": "x"},
                           ("file_permission", "words", key))  # fmt: skip
            plans.append(self.plan(bad))
            failure = self.wait_ready(self.create(bad), "False")
            self.assertIn("(sensitive value)", failure["message"])
        # The state keeps the old value, because the resource may not be replaced.
        self.patch(good, spec={"argumentSecrets": None, "arguments": {"content": "open"}})
        self.assertEqual(self.wait_ready(good, "False")["reason"], "NeedsReplacement")
        self.assertEqual(self.read("good"), word)
        self.assert_hidden(word, "0a1b2c3d4e5f", also=plans)


if __name__ == "__main__":
    run_tests(__doc__)
