#!/usr/bin/env python3
"""Tests installing providers by source and version from mirrors and a registry.

A local HTTPS server is both the registry and the network mirror. Where terraform is installed, it
must accept the same packages and compute the same hashes, and it writes one of the mirrors.

Usage: terraform_install_test.py [unittest arguments]
"""
import base64
import glob
import hashlib
import http.server
import json
import os
import re
import shutil
import ssl
import struct
import subprocess
import tempfile
import threading
import unittest
import zipfile
import zlib

from cluster import HANG_S, Cluster, landlock_abi, run_tests, wait_for
from real_providers import VERSIONS, provider_path, terraform_mirror

PLATFORM = "linux_" + {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
PROVIDERS = "/apis/infra.tutti.dev/v1/providers"
PATCH = {"Content-Type": "application/merge-patch+json"}
SANDBOX = [] if landlock_abi() else ["--provider-sandbox", "best-effort"]
# A stand-in for a provider, which reports its text as a crash.
STUB = '#!/bin/sh\necho "panic: {}" >&2\nexit 2\n'


def command(*words, **more):
    done = subprocess.run(words, capture_output=True, text=True, timeout=HANG_S, check=False,
                          **more)  # fmt: skip
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


def write(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(content if isinstance(content, str) else json.dumps(content))
    return path


def signature_bomb():
    """Returns nested compressed packets (RFC 4880, 5.6) that expand to 40 GB of marker packets."""
    head, block = b"", b"\xca\x03PGP"
    for _ in range(2):
        deflate = zlib.compressobj(wbits=-13)
        head = b"\xa3\x01" + deflate.compress(head) + deflate.flush(zlib.Z_FULL_FLUSH)
        block = deflate.compress(block * 9000) + deflate.flush(zlib.Z_FULL_FLUSH)
    return head + block * 100


def provider(name, source, **spec):
    return {"apiVersion": "infra.tutti.dev/v1", "kind": "Provider", "metadata": {"name": name},
            "spec": {"source": source, "namespaces": ["default"], **spec}}  # fmt: skip


def pet(name, **more):
    return {"apiVersion": "terraform.tutti.dev/v1", "kind": "RandomPet", "metadata": {"name": name},
            "spec": {"provider": "random", "arguments": {"length": 2, **more}}}  # fmt: skip


def settled(cluster, name):
    """Returns the Ready condition and the lock of the Provider's current generation."""

    def observed():
        found = cluster.call("GET", f"{PROVIDERS}/{name}")
        status = found.get("status", {})
        return status.get("observedGeneration") == found["metadata"]["generation"] and status

    status = wait_for(f"Provider {name} is observed", observed, timeout_s=HANG_S)
    return next(c for c in status["conditions"] if c["type"] == "Ready"), status.get("lock")


def create(cluster, name, source, **spec):
    cluster.call("POST", PROVIDERS, provider(name, source, **spec), codes=(201,))
    return settled(cluster, name)


class Files(http.server.SimpleHTTPRequestHandler):
    def guess_type(self, path):
        return "application/zip" if path.endswith(".zip") else "application/json"

    def do_GET(self):
        if self.path.startswith("/moved/"):
            self.send_response(302)
            self.send_header("Location", self.path.removeprefix("/moved"))
            self.end_headers()
        else:
            super().do_GET()

    def log_message(self, *_):
        pass


class Together(unittest.TestCase):
    def test_provider_and_stack_are_planned_and_applied_together(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        terraform_mirror(folder, "random")
        cluster = self.enterContext(
            Cluster(count=1, options=["--provider-mirror", folder, *SANDBOX]))  # fmt: skip
        stack = {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": "pets"},
                 "spec": {"resources": [
                     {"name": "a", "object": pet("a")},
                     {"name": "b", "object": pet("b", prefix="${a.status.attributes.id}")}]}}
        path = write(f"{folder}/all.json", {"apiVersion": "v1", "kind": "List", "items": [
            stack, pet("single"),
            provider("random", "hashicorp/random", version="~> 3.0", resources=["random_pet"])]})
        self.assertIn("5 to add", cluster.ctl("plan", "-f", path, "--out", f"{folder}/p", code=2))
        cluster.ctl("apply", f"{folder}/p", "--wait")
        cluster.ctl("plan", "-f", path)
        self.assertEqual(settled(cluster, "random")[1]["version"], VERSIONS["random"])
        ready, _ = create(cluster, "absent", "hashicorp/absent")
        self.assertIn("no matching version", ready["message"])

    def test_oversized_file_lists_are_not_loaded(self):
        entry, count = struct.pack("<4s24xH16xc", b"PK\1\2", 1, b"a"), 1 << 16
        size = len(entry) * count
        end = struct.pack("<4s8xI6x", b"PK\5\6", size)
        end64 = struct.pack("<4sQ12x3Q8x4s4xQI4s4x12s2x", b"PK\6\6", 44, count, count, size,
                            b"PK\6\7", size, 1, b"PK\5\6", b"\xff" * 12)  # fmt: skip
        archives = {"wrapped": entry * count + end,  # the 16-bit count is 0
                    "declared": entry.ljust(size, b"\0") + end64}  # fmt: skip
        mirror = self.enterContext(tempfile.TemporaryDirectory())
        cluster = self.enterContext(Cluster(1, options=["--provider-mirror", mirror]))
        for name, content in archives.items():
            path = write(f"{mirror}/registry.terraform.io/acme/{name}/"
                         f"terraform-provider-{name}_1.0.0_{PLATFORM}.zip", "")  # fmt: skip
            with open(path, "wb") as file:
                file.write(content)
            self.assertIn("file list exceeds", create(cluster, name, f"acme/{name}")[0]["message"])

    def test_nothing_is_downloaded_by_default(self):
        cluster = self.enterContext(Cluster(count=1))
        ready, lock = create(cluster, "aws", "hashicorp/aws")
        self.assertEqual((ready["reason"], lock), ("NotInstalled", None))
        self.assertIn("--provider-allow", ready["message"])
        for spec in ({"source": "../../x"}, {"version": "latest"}, {"hashes": ["h1:short"]},
                     {"program": "both"}):  # fmt: skip
            manifest = provider("bad", "a/b")
            manifest["spec"].update(spec)
            cluster.call("POST", PROVIDERS, manifest, codes=(422,))


class Environment(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        package = f"{folder}/example.com/acme/env/1.0.0/{PLATFORM}/terraform-provider-env"
        cls.secret = write(f"{folder}/secret", "readable")
        os.chmod(write(package, STUB.format(
            "$HTTPS_PROXY|$AWS_EC2_METADATA_DISABLED|$AWS_ROLE_ARN$ARM_CLIENT_ID|"
            f"$(cut -d. -f2 ./*-*-*)|$(cat {cls.secret})|")), 0o755)  # fmt: skip
        write(f"{package}.sandbox", "unconfined = true\n")
        cls.providers = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.cluster = cls.enterClassContext(Cluster(count=1, options=[
            "--provider-mirror", folder, "--provider-proxy", "http://proxy:1",
            "--providers", cls.providers]))  # fmt: skip
        cls.cluster.call("POST", "/api/v1/namespaces/default/serviceaccounts",
                         {"metadata": {"name": "cloud"}}, codes=(201,))  # fmt: skip

    def seen(self, name, **spec):
        """Returns the proxy, the metadata switch, the role, the claims and the secret's text."""
        message = create(self.cluster, name, "example.com/acme/env", **spec)[0]["message"]
        return message.partition("panic: ")[2].split("|")[:5] if "|" in message else message

    def test_host_identity_is_off_by_default(self):
        self.assertEqual(self.seen("plain")[:4], ["http://proxy:1", "true", "", ""])
        self.assertEqual(self.seen("host", hostIdentity=True)[1], "")

    @unittest.skipUnless(landlock_abi(), "the kernel has no Landlock")
    def test_only_the_operator_extends_the_sandbox(self):
        self.assertEqual(self.seen("confined")[4], "")
        path = write(f"{self.providers}/example.com/acme/env.sandbox", f"read = {self.secret}\n")
        self.addCleanup(os.remove, path)
        os.chmod(path, 0o644)
        self.assertEqual(self.seen("extended")[4], "readable")

    def test_token_is_for_the_cloud(self):
        account = {"namespace": "default", "serviceAccount": "cloud"}
        for cloud, fields, role, audience in (
            ("aws", {"roleArn": "role"}, "role", "sts.amazonaws.com"),
            ("azure", {"clientId": "id", "tenantId": "t"}, "id", "api://AzureADTokenExchange"),
            ("google", {"provider": "projects/1"}, "", "//iam.googleapis.com/projects/1"),
        ):
            seen = self.seen(cloud, workloadIdentity={**account, cloud: fields})
            claims = json.loads(base64.urlsafe_b64decode(seen[3] + "=="))
            self.assertEqual((seen[2], claims["aud"], claims["sub"]),
                             (role, [audience], "system:serviceaccount:default:cloud"))  # fmt: skip
        self.assertIn("ServiceAccount none not found", self.seen("none", workloadIdentity={
            **account, "serviceAccount": "none", "aws": {"roleArn": "role"}}))  # fmt: skip

    def test_identities_need_permission(self):
        rbac = "rbac.authorization.k8s.io"
        self.cluster.issue("user", "author")
        self.cluster.call("POST", f"/apis/{rbac}/v1/clusterroles", {
            "metadata": {"name": "author"}, "rules": [
                {"apiGroups": ["infra.tutti.dev"], "resources": ["providers"], "verbs": ["create"]}]
        }, codes=(201,))  # fmt: skip
        self.cluster.call("POST", f"/apis/{rbac}/v1/clusterrolebindings", {
            "metadata": {"name": "author"}, "subjects": [{"kind": "User", "name": "author"}],
            "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "author"},
        }, codes=(201,))  # fmt: skip
        identity = {"namespace": "default", "serviceAccount": "cloud", "aws": {"roleArn": "role"}}
        with self.cluster.client(user="author") as client:
            for spec, code in (({"hostIdentity": True}, 403), ({"workloadIdentity": identity}, 403),
                               ({}, 201)):  # fmt: skip
                response = client.call("POST", PROVIDERS, provider("own", "a/b", **spec))
                self.assertEqual(response.code, code, response.text)


@unittest.skipUnless(shutil.which("gpg") and shutil.which("gpgv"), "gpg is not installed")
class Network(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.ca, cls.www = f"{cls.dir}/ca.crt", f"{cls.dir}/www"
        command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                "-nodes", "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost",
                "-keyout", f"{cls.dir}/key", "-out", cls.ca)  # fmt: skip
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(cls.ca, f"{cls.dir}/key")
        server = http.server.ThreadingHTTPServer(
            ("127.0.0.1", 0), lambda *args: Files(*args, directory=cls.www))  # fmt: skip
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.server_close)
        cls.addClassCleanup(server.shutdown)
        cls.host = f"localhost:{server.server_port}"
        # The keys have expired, which must not invalidate the releases that they signed before.
        cls.gpg = ["gpg", "--homedir", cls.dir, "--batch", "--passphrase", "",
                   "--faked-system-time", "20200101T000000!"]  # fmt: skip
        cls.addClassCleanup(command, "gpgconf", "--homedir", cls.dir, "--kill", "all")
        for user in ("publisher", "outsider"):
            command(*cls.gpg, "--quick-generate-key", user, "ed25519", "sign", "1y")
        write(f"{cls.www}/.well-known/terraform.json", {"providers.v1": "/v1/"})
        cls.cluster = cls.enterClassContext(Cluster(count=1, options=cls.options()))

    @classmethod
    def options(cls, *more):
        return ["--provider-ca", cls.ca, "--provider-allow",
                f"{cls.host}/acme/*,example.com/acme/*", *SANDBOX, *more]  # fmt: skip

    def publish(self, name, version, files=None, signer="publisher"):
        """Publishes acme/NAME in the registry, and returns the path of its archive."""
        base = f"{self.www}/v1/acme/{name}"
        filename = f"terraform-provider-{name}_{version}_{PLATFORM}.zip"
        sums = write(f"{base}/{version}/SUMS", "")
        files = files or {f"terraform-provider-{name}_v{version}": STUB.format(f"is {version}")}
        with zipfile.ZipFile(f"{base}/{version}/{filename}", "w") as archive:
            for member, content in {**files, "docs/LICENSE": "text"}.items():
                archive.writestr(member, content)
        with open(archive.filename, "rb") as file:
            digest = hashlib.file_digest(file, "sha256").hexdigest()
        write(sums, f"{'0' * 64}  other_linux_other.zip\n{digest}  {filename}\n")
        command(*self.gpg, "--yes", "--local-user", signer, "--detach-sign", sums)
        system, arch = PLATFORM.split("_")
        write(f"{base}/{version}/download/{system}/{arch}", {
            "protocols": ["5.0"], "os": system, "arch": arch, "filename": filename,
            "shasum": digest, "download_url": f"/moved/v1/acme/{name}/{version}/{filename}",
            "shasums_url": "../../SUMS", "shasums_signature_url": "../../SUMS.sig",
            "signing_keys": {"gpg_public_keys": [
                {"ascii_armor": command(*self.gpg, "--armor", "--export", "publisher")}]}})
        write(f"{base}/versions", {"versions": [
            {"version": found, "protocols": ["5.0"], "platforms": [{"os": system, "arch": arch}]}
            for found in os.listdir(base) if found != "versions"]})  # fmt: skip
        return archive.filename

    def terraform(self, source, version, *words, installation="direct {}"):
        """Runs terraform in a new project, and returns the version and hashes that it locks."""
        if not shutil.which("terraform"):
            self.skipTest("terraform is not installed")
        project = tempfile.mkdtemp(dir=self.dir)
        write(f"{project}/main.tf.json", {"terraform": {"required_providers": {
            source.split("/")[-1]: {"source": source, "version": version}}}})  # fmt: skip
        rc = write(f"{project}/rc", f"provider_installation {{\n{installation}\n}}\n")
        command("terraform", *words, cwd=project, env={
            **os.environ, "SSL_CERT_FILE": self.ca, "TF_CLI_CONFIG_FILE": rc, "NO_PROXY": "*",
            "no_proxy": "*", "CHECKPOINT_DISABLE": "1"})  # fmt: skip
        if words[0] != "init":
            return None
        with open(f"{project}/.terraform.lock.hcl", encoding="utf-8") as file:
            text = file.read()
        return re.search(r'version += "(.*)"', text)[1], set(re.findall(r'"(\w\w:.*)"', text))

    def test_constraints_select_what_terraform_selects(self):
        for version in ("0.9.0", "1.2.0", "1.2.10", "1.2.9", "1.10.0", "2.0.0", "2.1.0-rc1"):
            self.publish("many", version)
        source = f"{self.host}/acme/many"
        expected = {">= 0": "2.0.0", "~> 1.2": "1.10.0", "~> 1.2.0": "1.2.10", "1.2": "1.2.0",
                    "~> 1": "1.10.0", "> 1.2.0, < 1.10, != 1.2.10": "1.2.9",
                    "2.1.0-rc1": "2.1.0-rc1"}  # fmt: skip
        locks = {}
        for i, (constraint, version) in enumerate(expected.items()):
            ready, lock = create(self.cluster, f"many{i}", source, version=constraint)
            self.assertIn(f"is {version}", ready["message"], constraint)
            locks[constraint] = lock["version"], set(lock["hashes"])
        for constraint, lock in locks.items():
            self.assertEqual(self.terraform(source, constraint, "init"), lock, constraint)

    def test_lock_holds_until_the_constraint_excludes_it(self):
        self.publish("held", "1.0.0")
        create(self.cluster, "held", f"{self.host}/acme/held")
        self.publish("held", "1.1.0")
        for constraint, version in ((">= 1.0", "1.0.0"), (">= 1.1", "1.1.0")):
            self.cluster.call("PATCH", f"{PROVIDERS}/held", {"spec": {"version": constraint}},
                              headers=PATCH)  # fmt: skip
            self.assertIn(f"is {version}", settled(self.cluster, "held")[0]["message"])
        # The same version is published again with other content, and the cache is damaged.
        self.publish("held", "1.1.0", {"terraform-provider-held": STUB.format("swapped")})
        (cached,) = glob.glob(f"{self.cluster.first[0].data_dir}/providers/*/*/held/1.1.0/terra*")
        os.remove(cached)
        write(cached, STUB.format("damaged"))
        self.cluster.call("PATCH", f"{PROVIDERS}/held", {"spec": {"checkSeconds": 9}},
                          headers=PATCH)  # fmt: skip
        self.assertIn("status.lock", settled(self.cluster, "held")[0]["message"])

    def test_untrusted_packages_are_refused(self):
        self.publish("forged", "1.0.0", signer="outsider")
        with zipfile.ZipFile(self.publish("altered", "1.0.0"), "a") as archive:
            archive.writestr("extra", "text")
        self.publish("pinned", "1.0.0")
        self.publish("empty", "1.0.0", {"../terraform-provider-empty": "text"})
        for path, spec, message in (
            ("acme/forged", {}, "not signed"), ("acme/altered", {}, "published with it"),
            ("acme/pinned", {"hashes": ["zh:" + "1" * 64]}, "spec.hashes"),
            ("acme/empty", {}, "no executable"), ("acme/unknown", {}, "no matching version"),
            ("other/pinned", {}, "not allowed"),
        ):  # fmt: skip
            name = path.replace("/", "-")
            ready, lock = create(self.cluster, name, f"{self.host}/{path}", **spec)
            self.assertEqual((ready["reason"], lock), ("NotInstalled", None), path)
            self.assertIn(message, ready["message"])
        # The server retries each failed installation, so a staging directory can exist at any time.
        staging = f"{self.cluster.first[0].data_dir}/providers/.staging*"
        wait_for("the staging directories are removed", lambda: not glob.glob(staging))

    def test_signature_verification_is_limited(self):
        with open(f"{os.path.dirname(self.publish('bomb', '1.0.0'))}/SUMS.sig", "wb") as file:
            file.write(signature_bomb())
        self.addCleanup(self.cluster.call, "DELETE", f"{PROVIDERS}/bomb", codes=(200, 202))
        ready, _ = create(self.cluster, "bomb", f"{self.host}/acme/bomb")
        self.assertIn("gpgv was stopped", ready["message"])

    def test_mirror_written_by_terraform(self):
        self.publish("copied", "1.0.0",
                     {"docs/": "", "terraform-provider-copied": STUB.format("ok")})
        self.terraform(f"{self.host}/acme/copied", "1.0.0", "providers", "mirror", f"{self.www}/m")
        # Terraform cannot request a host with a port from a network mirror.
        os.rename(f"{self.www}/m/{self.host}", f"{self.www}/m/example.com")
        source, url = "example.com/acme/copied", f"https://{self.host}/m/"
        _, hashes = self.terraform(source, "1.0.0", "init",
                                   installation=f'network_mirror {{ url = "{url}" }}')  # fmt: skip
        (archive,) = glob.glob(f"{self.www}/m/{source}/*.zip")
        unpacked = f"{self.dir}/unpacked/{source}/1.0.0/{PLATFORM}"
        shutil.unpack_archive(archive, unpacked)
        os.chmod(f"{unpacked}/terraform-provider-copied", 0o755)
        for mirror in (url, f"{self.www}/m", f"{self.dir}/unpacked"):
            with Cluster(count=1, options=self.options("--provider-mirror", mirror)) as cluster:
                ready, lock = create(cluster, "copied", source)
                self.assertIn("panic: ok", ready["message"])
                self.assertLessEqual(hashes, set(lock["hashes"]))

    def test_every_server_installs_the_locked_package(self):
        with open(provider_path("random"), "rb") as file:
            self.publish("random", "3.0.0", {"terraform-provider-random_v3.0.0_x5": file.read()})
        cluster = self.enterContext(Cluster(count=3, options=self.options()))
        ready, _ = create(cluster, "random", f"{self.host}/acme/random", resources=["random_pet"])
        self.assertEqual(ready["status"], "True", ready)
        self.publish("random", "4.0.0")
        for server in cluster.first:

            def is_previewed(server=server):
                with server.client() as client:
                    plan = client.call("POST", "/tutti/v1/plan", {"objects": [pet("a", length=0)]})
                return plan.code == 200 and "cannot preview" not in plan.text

            wait_for(f"{server.name} previews", is_previewed, timeout_s=HANG_S)
            (cached,) = glob.glob(f"{server.data_dir}/providers/*/acme/random/*")
            self.assertEqual(os.path.basename(cached), "3.0.0")


if __name__ == "__main__":
    run_tests(__doc__)
