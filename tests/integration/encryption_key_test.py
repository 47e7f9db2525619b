#!/usr/bin/env python3
"""Tests the online rotation of the root encryption key."""
import base64
import concurrent.futures
import glob
import itertools
import os
import pathlib
import shutil
import tempfile
import unittest

from cluster import Cluster, run_tests, wait_for
from real_providers import add_provider, provider_manifest

SECRETS = "/api/v1/namespaces/default/secrets"
PASSWORDS = "/apis/terraform.tutti.dev/v1/namespaces/default/randompasswords"
STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
KEYS = "/tutti/v1/encryption-keys"
MERGE = {"Content-Type": "application/merge-patch+json"}


def read(path):
    return pathlib.Path(path).read_text(encoding="ascii")


class Rotation(unittest.TestCase):
    def start(self, count, options=()):
        """Starts a cluster in which each server has a key file of its own."""
        self.cluster = self.enterContext(Cluster(count, options=list(options)))
        self.new_key = f"{self.cluster.dir}/new.key"
        self.old_key = read(f"{self.cluster.pki}/seal.key")
        self.values = {}
        for server in self.cluster.servers.values():
            shutil.copy(f"{self.cluster.pki}/seal.key", server.dir)
            server.options = ["--encryption-key", f"{server.dir}/seal.key"]
        self.restart()

    def restart(self):
        for server in self.cluster.running():
            server.stop()
        for server in self.cluster.servers.values():
            server.start()
        for server in self.cluster.servers.values():
            server.wait_ready()

    def rotate(self, *args):
        return self.cluster.ctl("cluster", "rotate-root-key", "--new-key", self.new_key,
                                *args)

    def rotate_despite_elections(self):
        def attempt():
            try:
                return self.rotate()
            except RuntimeError as error:
                self.assertIn("repeat it with --new-key", str(error))
                return None

        wait_for("the rotation has finished", attempt)

    def assert_creates_no_key(self, reason):
        path = f"{self.cluster.dir}/elsewhere.key"
        with self.assertRaisesRegex(RuntimeError, reason):
            self.cluster.ctl("cluster", "rotate-root-key", "--new-key", path)
        self.assertFalse(os.path.exists(path))

    def create(self, name, value):
        body = {"metadata": {"name": name}, "stringData": {"value": value}}
        self.cluster.call("POST", SECRETS, body, codes=(201, 409))
        self.values[name] = value

    def stored(self):
        return {item["metadata"]["name"]: base64.b64decode(item["data"]["value"]).decode()
                for item in self.cluster.call("GET", SECRETS)["items"]}  # fmt: skip

    def create_drifted_secret(self):
        """Applies a change to a Stack's Secret. Only an encrypted digest shows that it is drift."""
        secret = {"apiVersion": "v1", "kind": "Secret", "stringData": {"value": "declared"}}
        spec = {"driftPolicy": "Report", "resources": [{"name": "drifted", "object": secret}]}
        self.cluster.call("POST", STACKS, {"metadata": {"name": "s"}, "spec": spec},
                          codes=(201, 409))  # fmt: skip
        wait_for("the Secret", lambda: "drifted" in self.stored())
        metadata = {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "{}"}}
        self.cluster.call("PATCH", f"{SECRETS}/drifted",
                          {"metadata": metadata, "stringData": {"value": "applied"}}, MERGE)
        self.values["drifted"] = "applied"

    def assert_drift_is_kept(self):
        self.cluster.call("PATCH", f"{STACKS}/s", {"spec": {"driftPolicy": "Ignore"}}, MERGE)
        wait_for("the pass", lambda: "Synced" in str(self.cluster.call("GET", f"{STACKS}/s")))
        self.assertEqual(self.stored()["drifted"], "applied")

    def assert_readable_with_only_the_new_key(self):
        for server in self.cluster.servers.values():
            self.assertEqual(read(f"{server.dir}/seal.key"), read(self.new_key))
        self.restart()
        self.assertEqual(self.stored(), self.values)
        self.assertEqual(len(self.cluster.call("GET", "/tutti/v1/token-keys")["keys"]), 1)

    def test_rotation_survives_writes_and_the_loss_of_the_leader(self):
        self.start(3)
        self.create_drifted_secret()
        for number in range(140):  # more than one batch
            self.create(f"before-{number}", "x" * (700_000 if number < 2 else 10))
        leader = self.cluster.leader()
        leader.kill()
        with self.assertRaisesRegex(RuntimeError, "repeat it with --new-key"):
            self.rotate("--request-timeout", "2s")
        leader.start(wait=True)
        for server in self.cluster.servers.values():  # none may use a key that another lacks
            self.assertTrue(read(f"{server.dir}/seal.key").startswith(self.old_key))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            rotation = pool.submit(self.rotate_despite_elections)
            numbers = itertools.count()

            def write_until(is_done):
                self.create(f"during-{next(numbers)}", "y")
                return is_done()

            def is_active():
                return all(read(f"{server.dir}/seal.key").startswith(read(self.new_key))
                           for server in self.cluster.servers.values())  # fmt: skip

            wait_for("the new key is active", lambda: write_until(is_active))
            leader = self.cluster.leader()
            leader.kill()
            leader.start(wait=True)
            self.assertEqual(self.stored(), self.values)
            wait_for("the command has ended", lambda: write_until(rotation.done))
            rotation.result()
        for server in self.cluster.servers.values():
            (archive,) = glob.glob(f"{server.dir}/seal.key.*")
            self.assertEqual(read(archive), self.old_key)
            for path in [server.log_path, *glob.glob(f"{server.data_dir}/**", recursive=True)]:
                if os.path.isfile(path):
                    self.assertNotIn(read(self.new_key).strip().encode(),
                                     pathlib.Path(path).read_bytes())
        self.assert_readable_with_only_the_new_key()
        self.assert_drift_is_kept()

    def test_provider_state_is_reencrypted(self):
        programs = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-providers-"))
        os.chmod(programs, 0o755)
        add_provider(programs, "random")
        self.start(1, ["--providers", programs])
        self.cluster.call("POST", "/apis/infra.tutti.dev/v1/providers",
                          provider_manifest("random", ["random_password"]), codes=(201,))
        wait_for("the kind exists",
                 lambda: self.cluster.call("GET", PASSWORDS, codes=(200, 404))["kind"] != "Status")
        target = {"name": "first", "keys": {"value": "result"}}
        self.cluster.call("POST", PASSWORDS, {"metadata": {"name": "p"}, "spec": {
            "provider": "random", "arguments": {"length": 20},
            "writeConnectionSecretToRef": target}}, codes=(201,))  # fmt: skip
        self.values = wait_for("the password is generated", self.stored)
        self.cluster.call("POST", KEYS, {"step": "Add", "key": "a" * 64})
        self.cluster.call("POST", KEYS, {"step": "Activate", "key": "a" * 64})
        self.restart()  # ends the wait for writes in flight
        kept = self.cluster.call("POST", KEYS, {"step": "Retire", "key": "a" * 64})
        self.assertEqual(len(kept["keys"]), 2, "stored values need the old key")
        pathlib.Path(self.new_key).touch(0o600)
        pathlib.Path(self.new_key).write_text("a" * 64 + "\n", encoding="ascii")
        self.rotate_despite_elections()
        self.assert_readable_with_only_the_new_key()
        patch = {"spec": {"writeConnectionSecretToRef": {"name": "second"}}}
        self.cluster.call("PATCH", f"{PASSWORDS}/p", patch, MERGE)
        second = wait_for("the password is copied", lambda: self.stored().get("second"))
        self.assertEqual(second, self.values["first"])
        self.cluster.call("DELETE", f"{PASSWORDS}/p", codes=(200, 202))
        wait_for("the provider has deleted the resource from its state",
                 lambda: not self.cluster.call("GET", PASSWORDS)["items"])

    def test_steps_out_of_order_and_malformed_keys_are_rejected(self):
        self.start(1)
        for step, key, code in (("Activate", "b" * 64, 409), ("Add", "b" * 63, 422),
                                ("Drop", "b" * 64, 400), ("Add", "b" * 64, 200)):
            response = self.cluster.call("POST", KEYS, {"step": step, "key": key}, codes=(code,))
            self.assertNotIn("b" * 20, str(response))
        self.cluster.call("POST", KEYS, {"step": "Retire", "key": "b" * 64}, codes=(409,))
        self.cluster.call("POST", f"{KEYS}/reencrypt", {"continue": "x"}, codes=(400,))
        self.assert_creates_no_key("a rotation is unfinished")

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_repeated_rotation_creates_a_key_only_with_supersede(self):
        self.start(1)
        self.rotate()
        self.assert_creates_no_key("rotated in the last 24 hours")
        self.assertIn("continuing with the key", self.rotate())
        self.new_key += ".next"
        self.assertIn("created the key", self.rotate("--supersede"))


if __name__ == "__main__":
    run_tests(__doc__)
