#!/usr/bin/env python3
"""Tests the Terraform state backend with the real terraform: locks, permissions, history, and the
import of resources that terraform created.

Usage: terraform_state_test.py [--seed N] [--long N] [unittest arguments]
"""
import base64
import concurrent.futures
import json
import os
import random
import shutil
import struct
import subprocess
import unittest

from abuse import (DATA, END_HEADERS, END_STREAM, HEADERS, PREFACE, SETTINGS, Attack, frame,
                   request_block)  # fmt: skip
from cluster import HANG_S, Cluster, run_tests, wait_for

BACKEND = "/tutti/v1/terraform/state"
OBJECTS = "/apis/infra.tutti.dev/v1/namespaces/default/terraformstates"
REVISIONS = "/apis/infra.tutti.dev/v1/namespaces/default/terraformstaterevisions"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
PROJECT = """
terraform {
  backend "http" {}
}
resource "terraform_data" "web" {
  input = "hello"
}
"""
LOCKED = 423
WINDOW_UPDATE, STATUS_200 = 8, 0x88  # an HTTP/2 frame type, and an indexed header


def state(serial, text=""):
    return {"version": 4, "serial": serial, "lineage": "l", "resources": [], "outputs": {"o": text}}


class Terraform(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())

    def call(self, method, path, body=None, user="admin", headers=None):
        """Returns the response, retrying during an election as terraform does."""
        def send():
            with self.cluster.client(user=user) as client:
                response = client.call(method, path, body, headers)
            return response if response.code not in (503, 504) else None

        return wait_for(f"{method} {path}", send)

    def expect(self, code, method, path, body=None, user="admin"):
        response = self.call(method, path, body, user)
        self.assertEqual(response.code, code, response.text[:1000])
        return response.json

    # ---- terraform CLI ----

    def project(self, name):
        directory = f"{self.cluster.dir}/{name}"
        os.mkdir(directory)
        with open(f"{directory}/main.tf", "w", encoding="ascii") as handle:
            handle.write(PROJECT)
        return directory

    def terraform(self, directory, *args, code=0):
        """Runs terraform as in docs/guides/infrastructure/terraform.md, against any server."""
        script = 'eval "$(tuttictl terraform env "$0")" && exec terraform "$@" -no-color'
        environment = dict(
            os.environ, CHECKPOINT_DISABLE="1", TF_IN_AUTOMATION="1", TF_CLI_CONFIG_FILE=os.devnull,
            KUBECONFIG=f"{self.cluster.dir}/admin.kubeconfig",
            PATH=f"{self.cluster.build}:{os.environ['PATH']}",
        )  # fmt: skip
        done = subprocess.run(["bash", "-c", script, os.path.basename(directory), *args],
                              cwd=directory, env=environment, capture_output=True, text=True,
                              timeout=HANG_S)  # fmt: skip
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    @unittest.skipUnless(shutil.which("terraform"), "terraform is not installed")
    def test_a_project_survives_locks_and_leader_failover(self):
        web = self.project("web")
        self.terraform(web, "init", "-input=false")
        self.terraform(web, "apply", "-auto-approve")
        status = self.expect(200, "GET", f"{OBJECTS}/web")["status"]
        self.assertEqual((status["serial"], status["resources"]), (1, 1))
        self.assertNotIn("lock", status)

        self.expect(200, "LOCK", f"{BACKEND}/web", {"ID": "of-bob", "Who": "bob@there"})
        refusal = self.terraform(web, "apply", "-auto-approve", code=1)
        self.assertIn("already locked: ID=of-bob", refusal)
        self.terraform(web, "force-unlock", "-force", "of-bob")

        self.expect(200, "LOCK", f"{BACKEND}/web", {"ID": "of-eve", "Who": "eve@there"})
        with self.assertRaisesRegex(RuntimeError, "a different lock: of-eve, held by eve@there"):
            self.cluster.ctl("terraform", "unlock", "web", "of-bob")
        self.cluster.ctl("terraform", "unlock", "web", "of-eve")
        self.assertIn("not locked", self.cluster.ctl("terraform", "unlock", "web"))
        self.assertEqual(json.loads(self.cluster.ctl("terraform", "pull", "web"))["serial"], 1)

        leader = self.cluster.leader()
        leader.kill()
        self.cluster.leader()
        shutil.rmtree(f"{web}/.terraform")  # as in a fresh checkout
        self.terraform(web, "init", "-input=false")
        self.terraform(web, "plan", "-detailed-exitcode")  # 0: no changes
        leader.start(wait=True)

        refusal = self.expect(409, "DELETE", f"{OBJECTS}/web")
        self.assertIn("still manages 1 resources", refusal["message"])
        self.terraform(web, "destroy", "-auto-approve")
        self.expect(200, "DELETE", f"{OBJECTS}/web")
        wait_for("its revisions go with it",
                 lambda: not [r for r in self.expect(200, "GET", REVISIONS)["items"]
                              if r["state"] == "web"])  # fmt: skip

    # ---- import ----

    def test_terraform_resources_are_imported_unchanged(self):
        maps = "/api/v1/namespaces/default/configmaps"
        page = {"metadata": {"name": "page"}, "data": {"text": "costs ${5}"}}
        live = self.expect(201, "POST", maps, page)

        def resource(kind, name, uid):
            metadata = {"name": "page", "namespace": "default", "uid": uid}
            return {"mode": "managed", "type": kind, "name": name,
                    "instances": [{"attributes": {"metadata": [metadata]}}]}  # fmt: skip

        resources = [resource("kubernetes_config_map_v1", "page", live["metadata"]["uid"]),
                     resource("kubernetes_config_map", "elsewhere", "another"),
                     resource("aws_instance", "web", "")]  # fmt: skip
        path = f"{self.cluster.dir}/taken.tfstate"
        with open(path, "w", encoding="ascii") as handle:
            json.dump({**state(1), "resources": resources}, handle)
        out = f"{self.cluster.dir}/taken.yaml"
        environment = dict(os.environ, KUBECONFIG=f"{self.cluster.dir}/admin.kubeconfig")
        done = subprocess.run([f"{self.cluster.build}/tuttictl", "import", path, "-o", out],
                              env=environment, capture_output=True, text=True, timeout=HANG_S,
                              check=True)  # fmt: skip
        self.assertIn("1 of 3 resources can be imported", done.stderr)
        self.assertIn("kubernetes_config_map.elsewhere: it belongs to another", done.stderr)
        self.assertIn("aws_instance.web: no Provider lists aws_instance", done.stderr)
        self.assertEqual(self.expect(200, "GET", f"{maps}/page"), live)  # import changed nothing
        self.cluster.ctl("apply", "-f", out, "--wait")
        taken = self.expect(200, "GET", f"{maps}/page")
        self.assertEqual((taken["metadata"]["uid"], taken["data"]),
                         (live["metadata"]["uid"], live["data"]))  # fmt: skip
        self.assertEqual(taken["metadata"]["annotations"]["infra.tutti.dev/stack"], "default/taken")

    # ---- HTTP backend protocol ----

    def test_one_of_many_gets_the_lock(self):
        def lock(i):
            return self.call("POST", f"{BACKEND}/contended/lock", {"ID": f"id-{i}", "Who": "w"})

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            responses = list(pool.map(lock, range(8)))
        winners = [i for i, response in enumerate(responses) if response.code == 200]
        self.assertEqual(len(winners), 1, [a.text for a in responses])
        mine = f"id-{winners[0]}"
        for response in responses:
            if response.code != 200:
                self.assertEqual((response.code, response.json["ID"]), (LOCKED, mine))
        # retry after a lost response
        self.expect(200, "POST", f"{BACKEND}/contended/lock", {"ID": mine})
        self.expect(LOCKED, "POST", f"{BACKEND}/contended", state(1))
        self.expect(LOCKED, "POST", f"{BACKEND}/contended?ID=other", state(1))
        self.expect(200, "POST", f"{BACKEND}/contended?ID={mine}", state(1))
        self.expect(200, "POST", f"{BACKEND}/unlocked", state(1))
        self.expect(409, "POST", f"{BACKEND}/unlocked?ID=removed", state(2))
        self.expect(LOCKED, "UNLOCK", f"{BACKEND}/contended", {"ID": "other"})
        self.expect(409, "DELETE", f"{BACKEND}/contended")
        self.expect(200, "DELETE", f"{BACKEND}/contended/lock", {"ID": mine})
        # unlocking is idempotent too
        self.expect(200, "UNLOCK", f"{BACKEND}/contended", {"ID": mine})

    def test_concurrent_locks_cannot_exceed_the_limit_of_a_namespace(self):
        metadata = {"name": "burst", "annotations": {"tutti.dev/store-limit": "128Mi"}}
        self.expect(201, "POST", "/api/v1/namespaces", {"metadata": metadata})
        states = OBJECTS.replace("default", "burst")
        locks = [("POST", f"{states}/s{i}/lock", {"ID": "a"}) for i in range(120)]
        self.cluster.call_together(locks)
        self.assertLessEqual(len(self.expect(200, "GET", states)["items"]), 67)
        self.assertEqual(sum(self.call(*lock).code == 200 for lock in locks), 67)
        for _, path, _ in locks:
            self.call("DELETE", path)

    def test_large_states_and_their_history_within_limits(self):
        path = f"{BACKEND}/large"
        self.expect(404, "GET", path)
        for serial in range(1, 13):
            self.expect(200, "POST", path, state(serial))
        large = json.dumps(state(13, "0123456789 " * 1_000_000))
        self.expect(200, "POST", path, large)
        self.expect(200, "POST", path, large)  # retry after a lost response
        self.assertEqual(self.call("GET", path).text, large)
        kept = self.expect(200, "GET", f"{OBJECTS}/large")["status"]["revisions"]
        self.assertEqual(len(kept), 10)
        self.assertEqual(self.expect(200, "GET", f"{REVISIONS}/{kept[0]}/content"), state(4))
        self.expect(404, "GET", f"{REVISIONS}/large-1")
        noise = base64.b64encode(random.randbytes(2 << 20)).decode()
        refusal = self.expect(413, "POST", path, state(14, noise))
        self.assertIn("split the project", refusal["message"])
        self.expect(413, "POST", path, json.dumps(state(14)) + " " * (16 << 20))
        self.assertEqual(self.call("GET", path).text, large)

    def unread(self, user, window):
        """Opens an HTTP/2 connection that accepts `window` bytes of each response. Returns a
        function that requests a path `count` times at once and returns the number of 200s.
        """
        with self.cluster.client(self.cluster.leader().name) as client:
            sock = self.enterContext(Attack(client.port, self.cluster.pki, 0).tls(user=user))
        sock.settimeout(HANG_S)
        sock.sendall(PREFACE + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, window)) +
                     frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))  # fmt: skip
        reader, streams = self.enterContext(sock.makefile("rb")), iter(range(1, 999, 2))

        def get(path, count):
            pending, accepted = {next(streams): 0 for _ in range(count)}, 0
            sock.sendall(b"".join(frame(HEADERS, END_STREAM | END_HEADERS, stream,
                                        request_block(path)) for stream in pending))  # fmt: skip
            while pending:
                head, flags, stream = struct.unpack(">IBI", reader.read(9))
                payload = reader.read(head >> 8)
                accepted += head & 255 == HEADERS and payload[0] == STATUS_200
                if head & 255 == DATA:
                    pending[stream] += len(payload)
                    if flags & END_STREAM or pending[stream] == window:
                        del pending[stream]
            return accepted

        return get

    def test_unread_states_do_not_fill_the_memory(self):
        path, text = f"{BACKEND}/unread", json.dumps(state(1, "a" * (12 << 20)))
        self.expect(200, "POST", path, text)
        for user in ("concurrent", "partial"):
            self.cluster.issue("user", user, "--groups", "tutti:admins")
        # Responses that wait for their audit record count against the larger limit of 128 MiB.
        self.assertIn(self.unread("concurrent", 1)(path, 16), range(3, 12))
        get = self.unread("partial", len(text) - 1)
        accepted = [get(path, 1) for _ in range(4)]
        self.assertEqual((accepted[0], accepted[3]), (1, 0), accepted)
        self.assertEqual(self.call("GET", path).text, text)

    def test_encrypted_state_cannot_be_deleted_until_known_empty(self):
        path = f"{BACKEND}/sealed"
        sealed = {"serial": 1, "lineage": "l", "meta": {}, "encrypted_data": "AAAA",
                  "encryption_version": "v0"}  # fmt: skip
        self.expect(200, "POST", path, sealed)
        self.assertEqual(self.expect(200, "GET", path), sealed)
        refusal = self.expect(409, "DELETE", f"{OBJECTS}/sealed")
        self.assertIn("is encrypted", refusal["message"])
        self.expect(200, "POST", path, state(2))
        self.expect(200, "DELETE", f"{OBJECTS}/sealed")

    def test_state_access_is_authorized(self):
        self.cluster.issue("user", "bob")
        self.cluster.issue("user", "eve", "--groups", "tutti:readers")
        self.expect(200, "POST", f"{BACKEND}/default/secret", state(1, "s3cret"))
        for method in ("GET", "POST", "LOCK", "DELETE"):
            self.expect(403, method, f"{BACKEND}/secret", state(2), user="bob")
            self.expect(403, method, f"{BACKEND}/secret", state(2), user="eve")
        self.expect(401, "GET", f"{BACKEND}/secret", user="")
        self.expect(200, "GET", f"{OBJECTS}/secret", user="eve")
        self.expect(404, "POST", f"{BACKEND}/nowhere/secret", state(1))

        account = {"kind": "ServiceAccount", "metadata": {"name": "deployer"}}
        self.expect(201, "POST", "/api/v1/namespaces/default/serviceaccounts", account)
        rules = [{"apiGroups": ["infra.tutti.dev"], "verbs": ["*"],
                  "resources": ["terraformstates", "terraformstates/content"]}]  # fmt: skip
        role = {"kind": "Role", "metadata": {"name": "deployer"}, "rules": rules}
        binding = {"kind": "RoleBinding", "metadata": {"name": "deployer"},
                   "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role",
                               "name": "deployer"},
                   "subjects": [{"kind": "ServiceAccount", "name": "deployer"}]}  # fmt: skip
        self.expect(201, "POST", f"{RBAC}/roles", role)
        self.expect(201, "POST", f"{RBAC}/rolebindings", binding)
        path = "/api/v1/namespaces/default/serviceaccounts/deployer/token"
        token = self.expect(201, "POST", path, {"spec": {}})["status"]["token"]
        pair = base64.b64encode(f"deployer:{token}".encode()).decode()
        headers = {"Authorization": f"Basic {pair}"}
        response = self.call("GET", f"{BACKEND}/secret", user="", headers=headers)
        self.assertEqual((response.code, response.json), (200, state(1, "s3cret")))
        response = self.call("LOCK", f"{BACKEND}/secret", {"ID": "x"}, user="", headers=headers)
        self.assertEqual(response.code, 403, response.text)
        large = state(2, "long " * 100_000)  # on a connection that is not yet authenticated
        response = self.call("POST", f"{BACKEND}/secret", large, user="", headers=headers)
        self.assertEqual(response.code, 200, response.text)
        headers["Authorization"] = "Basic " + base64.b64encode(b"deployer:guessed").decode()
        response = self.call("POST", f"{BACKEND}/secret", large, user="", headers=headers)
        self.assertEqual(response.code, 413, response.text)
        # Other paths reject basic authentication, because browsers send it automatically.
        response = self.call("GET", f"{OBJECTS}/secret", user="", headers=headers)
        self.assertEqual(response.code, 401, response.text)


if __name__ == "__main__":
    run_tests(__doc__)
