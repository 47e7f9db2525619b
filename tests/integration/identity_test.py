#!/usr/bin/env python3
"""Tests name ownership with join tokens, and revocation with skewed clocks.

Usage: identity_test.py [--seed N] [unittest arguments]
"""
import concurrent.futures
import http.client
import os
import subprocess

from cluster import HANG_S, Client, free_ports, run_tests, wait_for
from ctl_test import Ctl
from rotation_test import shorten
from security_test import REVOKE_S, SecurityTest, openssl

NODES = "/api/v1/nodes"
MERGE = {"Content-Type": "application/merge-patch+json"}


class Names(SecurityTest):
    """A token that is not bound to a name admits only new names."""

    def request(self, name):
        key = f"{self.cluster.dir}/{name}.key"
        return openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                       "-nodes", "-subj", f"/CN={name}", "-keyout", key)  # fmt: skip

    def token(self, role, **options):
        body = {"role": role, **options}
        return self.must("admin", "POST", "/tutti/v1/tokens", body).json["token"]

    def join(self, role, name, token=None, server="s1"):
        body = {"token": token or self.token(role), "csr": self.request("new"), "name": name}
        return self.call("", "POST", "/tutti/v1/join", body, server=server)

    def patch(self, user, path, body):
        with self.cluster.client("s1", user) as client:
            return client.call("PATCH", path, body, MERGE).code

    def refused(self, role, name):
        response = self.join(role, name)
        self.assertEqual(response.code, 409, response.text)
        self.assertIn(f"tuttictl pki token {role} --name {name}", response.text)

    def test_cluster_keys_go_only_to_servers_named_by_an_administrator(self):
        for body in ({"role": "agent", "name": "k1"}, {"role": "server"}):
            response = self.call("admin", "POST", "/tutti/v1/tokens", {**body, "withKeys": True})
            self.assertEqual(response.code, 400, response.text)
        plain = self.join("server", "k2", self.token("server", name="k2"))
        self.assertEqual(plain.code, 201, plain.text)
        self.assertFalse({"caKey", "sealKey"} & set(plain.json))
        token = self.token("server", name="k3", withKeys=True)
        self.assertEqual(self.join("server", "k4", token).code, 401)
        out = f"{self.cluster.dir}/k3"
        url = f"https://127.0.0.1:{self.cluster.servers['s2'].api_port}"
        command = [f"{self.cluster.build}/tuttictl", "pki", "join", "-s", url, "--name", "k3",
                   "--out", out]  # fmt: skip
        joined = subprocess.run(command, input=token, capture_output=True, text=True, check=False)
        self.assertEqual(joined.returncode, 0, joined.stderr)
        for name in ("ca.key", "seal.key"):
            with open(f"{self.cluster.pki}/{name}", encoding="ascii") as ours:
                with open(f"{out}/{name}", encoding="ascii") as theirs:
                    self.assertEqual(ours.read().strip(), theirs.read().strip())
            self.assertEqual(os.stat(f"{out}/{name}").st_mode & 0o777, 0o600)
        self.assertEqual(self.join("server", "k3", token).code, 401)
        body = {"csr": self.request("s1n")}
        renewed = self.call("s1", "POST", "/tutti/v1/certificates/renew", body)
        self.assertEqual(renewed.code, 201, renewed.text)
        self.assertFalse({"caKey", "sealKey"} & set(renewed.json))

    def test_an_owner_gets_tokens_only_for_new_names_and_its_own(self):
        def code(name, owner, role="agent"):
            body = {"role": role, "name": name, "owner": owner}
            return self.call("admin", "POST", "/tutti/v1/agent-tokens", body).code

        token = self.cluster.ctl("pki", "token", "agent", "--name", "w1", "--owner", "shop")
        self.assertEqual(self.join("agent", "w1", token.strip()).code, 201)
        self.assertEqual([code("w1", "shop"), code("w1", "evil"), code("W1", "evil")],
                         [201, 409, 400])  # fmt: skip
        self.assertEqual([code("s1", "evil"), code("w2", ""), code("w2", "evil", "server")],
                         [409, 400, 400])  # fmt: skip
        self.assertEqual([code("w2", "shop"), code("w3", "shop")], [201, 201])
        for role, name in ("agent", "w2"), ("agent", "W2"), ("server", "w2"):
            response = self.call("admin", "POST", "/tutti/v1/tokens", {"role": role, "name": name})
            self.assertEqual(response.code, 409, response.text)
            self.assertIn("tuttictl pki revoke agent/w2", response.text)
        self.cluster.ctl("pki", "revoke", "agent/w2")
        self.assertEqual(self.join("agent", "w2", self.token("agent", name="w2")).code, 201)
        self.cluster.ctl("pki", "revoke", "agent/w3")
        self.assertEqual([code("w2", "shop"), code("w3", "shop")], [409, 409])

    def test_a_node_with_an_owner_is_dedicated_to_it(self):
        label = "tutti.dev/dedicated-namespace"

        def register(name, owner):
            self.cluster.ctl("pki", "token", "agent", "--name", name, "--owner", owner)
            self.cluster.issue("agent", name)
            node = {"metadata": {"name": name, "labels": {label: ""}}}
            return self.must(name, "POST", NODES, node).json

        node = register("d1", "shop")
        self.assertEqual(node["metadata"]["labels"][label], "shop")
        node["metadata"] = {"name": "d1"}
        self.assertIn("modify labels", self.call("d1", "PUT", f"{NODES}/d1", node).text)
        self.must("d1", "PUT", f"{NODES}/d1/status", node)
        node = self.must("admin", "GET", f"{NODES}/d1").json
        self.assertEqual(node["metadata"]["labels"][label], "shop")

        def share():
            plain = {**self.must("admin", "GET", f"{NODES}/d1").json, "metadata": {"name": "d1"}}
            return self.code("admin", "PUT", f"{NODES}/d1", plain) == 200

        wait_for("the label's removal", share)
        shared = self.must("admin", "GET", f"{NODES}/d1").json
        self.assertNotIn(label, shared["metadata"].get("labels", {}))
        metadata = {"name": "workers", "annotations": {"tutti.dev/shared-nodes": "true"}}
        self.must("admin", "POST", "/api/v1/namespaces", {"metadata": metadata})
        self.assertEqual(register("d2", "workers")["metadata"]["labels"][label], "")

    def test_an_agent_cannot_cause_the_deletion_of_its_node(self):
        self.cluster.issue("agent", "e1")
        owner = {"apiVersion": "v1", "kind": "PersistentVolume", "name": "v", "uid": "1"}
        changes = [{"annotations": {"infra.tutti.dev/server": "shop/e1"}},
                   {"annotations": {"infra.tutti.dev/drain": "Drained"}},
                   {"finalizers": ["example.com/x"]}, {"ownerReferences": [owner]}]  # fmt: skip
        nodes = [{"metadata": {"name": "e1", **change}} for change in changes]
        self.assertEqual([self.code("e1", "POST", NODES, node) for node in nodes], [403] * 4)
        self.must("e1", "POST", NODES, {"metadata": {"name": "e1"}})
        for node in nodes:
            self.assertEqual(self.patch("e1", f"{NODES}/e1", node), 403)
            self.assertEqual(self.patch("e1", f"{NODES}/e1/status", node), 200)
        stored = self.must("admin", "GET", f"{NODES}/e1").json["metadata"]
        self.assertNotRegex(str(stored), "infra.tutti.dev|example.com|PersistentVolume")

    def test_a_recreated_namespace_does_not_inherit_a_tenants_nodes(self):
        label, path = "tutti.dev/dedicated-namespace", "/api/v1/namespaces/gone"

        def token(name, owner="gone"):
            return self.cluster.ctl("pki", "token", "agent", "--name", name, "--owner", owner)

        def register(name):
            node = self.must(name, "POST", NODES, {"metadata": {"name": name}}).json
            return node["metadata"]["labels"][label]

        metadata = {"name": "gone", "annotations": {"tutti.dev/tenants": "true"}}
        self.must("admin", "POST", "/api/v1/namespaces", {"metadata": metadata})
        held = token("g3").strip()
        token("g4")
        self.cluster.ctl("pki", "revoke", "agent/g4")
        for name in "g1", "g2":
            token(name)
            self.cluster.issue("agent", name)
            self.assertEqual(register(name), "gone")
        self.assertEqual(self.patch("admin", f"{NODES}/g2", {"metadata": {"labels": None}}), 200)
        self.must("admin", "DELETE", path)
        wait_for("the deletion", lambda: self.code("admin", "GET", path) == 404)
        self.must("admin", "POST", "/api/v1/namespaces", {"metadata": metadata})
        self.assertEqual(self.code("admin", "GET", f"{NODES}/g2"), 200, "the shared node is gone")
        self.assertEqual(register("g1"), "namespace.deleted")

        for name, owner in ("g1", "other"), ("g2", "gone"), ("g4", "gone"):
            body = {"role": "agent", "name": name, "owner": owner}
            self.assertEqual(self.code("admin", "POST", "/tutti/v1/agent-tokens", body), 409, name)
        for _ in range(2):  # a playbook can run again
            self.assertEqual(self.join("agent", "g1", token("g1").strip()).code, 201)
        revoked = self.must("admin", "GET", "/tutti/v1/certificates/revoked").json["identities"]
        self.assertIn("agent/g1", [one["identity"] for one in revoked])
        self.token("agent", name="g3")
        self.assertEqual(self.join("agent", "g3", held).code, 401)

    def test_anonymous_requests_accept_only_json(self):
        for path in ("join", "login", "certificates/reissue"):
            with self.cluster.client("s1", "") as client:
                response = client.call("POST", f"/tutti/v1/{path}", "a: &a [0]\nb: [*a, *a]\n",
                                       {"Content-Type": "application/yaml"})  # fmt: skip
            self.assertEqual(response.code, 415, response.text)

    def test_a_token_without_a_name_can_be_revoked(self):
        token = self.token("agent")
        token_id = token.split(".")[2]
        self.assertRegex(self.cluster.ctl("pki", "tokens"), f"{token_id} +agent .* <any>")
        self.cluster.ctl("pki", "revoke", f"token/{token_id}")
        self.assertEqual(self.join("agent", "unnamed", token).code, 401)
        self.assertNotIn(token_id, self.cluster.ctl("pki", "tokens"))
        again = self.call("admin", "POST", "/tutti/v1/tokens/revoke", {"id": token_id})
        self.assertEqual(again.code, 404)

    def test_a_node_name_is_reserved(self):
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "made"}}
        self.must("admin", "POST", NODES, node)
        for role, name in (("agent", "made"), ("agent", "MADE"), ("server", "made")):
            self.refused(role, name)

    def test_a_member_name_is_reserved(self):
        for server in self.cluster.servers:
            self.refused("server", server)
            self.refused("agent", server.upper())

    def test_used_offline_certificate_reserves_its_name(self):
        self.cluster.issue("agent", "Quiet")
        self.assertEqual(self.code("Quiet", "GET", "/version", server="s2"), 200)
        self.cluster.wait_equal()
        wait_for("the name is reserved", lambda: self.join("agent", "Quiet").code == 409, 10)
        self.refused("agent", "quiet")

    def test_a_deleted_node_name_stays_reserved(self):
        self.cluster.issue("agent", "gone")
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "gone"}}
        self.must("gone", "POST", NODES, node)
        self.must("admin", "DELETE", f"{NODES}/gone")
        wait_for("the name is reserved", lambda: self.join("agent", "gone").code == 409, 10)

    def test_a_revoked_name_needs_a_named_token(self):
        revoked = "/tutti/v1/certificates/revoked"
        self.must("admin", "POST", revoked, {"identity": "agent/Mallory"})
        for name in ("Mallory", "mallory"):
            self.refused("agent", name)
        token = self.token("agent", name="Mallory")
        self.assertEqual(self.join("agent", "Mallory", token).code, 201)

    def test_a_named_token_reserves_its_name(self):
        kept = self.token("agent", name="awaited")
        self.refused("agent", "awaited")
        self.assertEqual(self.join("agent", "awaited", kept).code, 201)
        again = self.token("agent", name="awaited")  # a token for a specific name may reuse it
        self.assertEqual(self.join("agent", "awaited", again).code, 201)

    def test_one_of_many_concurrent_joins_gets_the_name(self):
        tokens = [self.token("server" if i % 2 else "agent") for i in range(8)]
        csr = self.request("race")

        def try_join(i):
            body = {"token": tokens[i], "csr": csr, "name": "race" if i % 3 else "Race"}
            return self.code("", "POST", "/tutti/v1/join", body, server=f"s{i % 3 + 1}")

        with concurrent.futures.ThreadPoolExecutor(len(tokens)) as pool:
            codes = sorted(pool.map(try_join, range(len(tokens))))
        self.assertEqual(codes, [201] + [409] * (len(tokens) - 1))
        # A rejection does not consume the token, which still admits a new name.
        free = [self.join("agent", f"free{i}", tokens[i]).code for i in range(0, len(tokens), 2)]
        self.assertGreaterEqual(free.count(201), len(free) - 1, free)


class Clocks(SecurityTest):
    """Revoking an identity invalidates all earlier certificates, whatever the issuer's clock."""

    def is_accepted(self, user, server="s1"):
        self.cluster.contexts.pop(user, None)  # the certificate may have been replaced
        try:
            return self.code(user, "GET", "/version", server=server) == 200
        except (OSError, http.client.HTTPException):
            return False

    def issue_with_a_fast_clock(self, name):
        """Issues a certificate whose issue time is later than the revocation that follows."""
        self.cluster.issue("user", name, "--groups", "tutti:readers")
        shorten(self.cluster, "user", name, "clientAuth", "/O=tutti:readers", begins=3, life=600)

    def test_a_certificate_of_a_fast_clock_does_not_outlive_its_revocation(self):
        admin = Ctl(self.cluster, self.cluster.first)
        for name in ("early", "control"):
            self.issue_with_a_fast_clock(name)
        output = admin.ok("pki", "revoke", "user/early")
        wait_for("the certificates are valid", lambda: self.is_accepted("control"), 30)
        for server in self.cluster.servers:  # each loads the revocation after the commit
            wait_for(f"{server} rejects the user",
                     lambda: not self.is_accepted("early", server), REVOKE_S)
        issue = ("pki", "issue", "--dir", self.cluster.pki, "user", "early",
                 "--groups", "tutti:readers")  # fmt: skip
        offline = ("--kubeconfig", f"{self.cluster.dir}/none")
        self.cluster.ctl(*issue, *offline)  # a certificate issued offline is not valid either
        self.assertFalse(self.is_accepted("early"))
        self.cluster.ctl(*issue, "--as-of", output.split("--as-of ")[1].split()[0])
        self.assertTrue(self.is_accepted("early"))
        admin.ok("pki", "revoke", "user/early")
        wait_for("the user is rejected again", lambda: not self.is_accepted("early"), REVOKE_S)
        admin.ok(*issue)
        for server in self.cluster.servers:
            self.assertTrue(self.is_accepted("early", server), server)


class Agent:
    """`tuttid agent` on a node without a container runtime. It still serves its port."""

    def __init__(self, cluster, name, port):
        self.cluster = cluster
        self.name = name
        self.port = port
        self.process = None

    def start(self, *options):
        servers = ",".join(f"https://127.0.0.1:{s.api_port}" for s in self.cluster.first)
        files = f"{self.cluster.pki}/{self.name}"
        self.process = self.cluster.spawn(
            [f"{self.cluster.build}/tuttid", "agent",
             "--name", self.name, "--server", servers, "--cert", f"{files}.crt",
             "--key", f"{files}.key", "--ca", f"{self.cluster.pki}/ca.crt",
             "--data-dir", f"{self.cluster.dir}/{self.name}",
             "--listen", f"127.0.0.1:{self.port}",
             "--runtime-endpoint", f"unix://{self.cluster.dir}/{self.name}/no-runtime", *options],
            f"{self.cluster.dir}/{self.name}.log")  # fmt: skip

    def stop(self):
        self.process.terminate()
        self.process.wait(HANG_S)

    def log(self):
        with open(f"{self.cluster.dir}/{self.name}.log", encoding="utf-8") as handle:
            return handle.read()

    def code(self, user):
        """Returns the status code that the agent gives `user`, or 0 if the connection fails."""
        try:
            with Client(self.port, self.cluster.context(user)) as client:
                return client.call("GET", "/containerLogs/default/none/c").code
        except (OSError, http.client.HTTPException):
            return 0


class Agents(SecurityTest):
    def is_cut(self, client):
        try:
            return client.call("GET", "/x").code != 404
        except (OSError, http.client.HTTPException):
            return True

    def test_agent_enforces_revocations_without_servers(self):
        agent = Agent(self.cluster, "n5", free_ports(1)[0])
        self.cluster.issue("agent", "n5")
        self.cluster.issue("server", "gone")
        self.cluster.issue("server", "here")
        agent.start()
        self.addCleanup(lambda: agent.process.poll() is not None or agent.stop())
        wait_for("the agent responds", lambda: agent.code("gone") == 404, 30)
        self.assertEqual(agent.code("admin"), 403)
        with Client(agent.port, self.cluster.context("gone")) as client:
            self.assertEqual(client.call("GET", "/x").code, 404)
            body = {"identity": "server/gone"}
            self.must("admin", "POST", "/tutti/v1/certificates/revoked", body)
            wait_for("the server is rejected", lambda: agent.code("gone") == 0, REVOKE_S)
            wait_for("the open connection is closed", lambda: self.is_cut(client), REVOKE_S)
        self.assertEqual(agent.code("here"), 404)
        agent.stop()
        for server in self.cluster.running():
            server.pause()
        try:
            agent.start()
            wait_for("the agent responds again", lambda: agent.code("here") == 404, 30)
            self.assertEqual(agent.code("gone"), 0)
        finally:
            for server in self.cluster.servers.values():
                server.resume()

    def test_agent_with_an_expired_certificate_logs_how_to_rejoin(self):
        agent = Agent(self.cluster, "n6", free_ports(1)[0])
        self.cluster.issue("agent", "n6")
        usage = "clientAuth,serverAuth"
        shorten(self.cluster, "agent", "n6", usage, begins=-20, life=-1)
        agent.start()
        self.addCleanup(lambda: agent.process.poll() is not None or agent.stop())
        remedy = "tuttictl pki token agent --name n6"
        wait_for("the agent logs the remedy", lambda: remedy in agent.log(), 30)
        self.assertIn("this node's certificate expired at", agent.log())
        self.assertNotIn("failed to renew the certificate", agent.log())
        agent.stop()
        body = {"role": "agent", "name": "n6"}
        token = self.must("admin", "POST", "/tutti/v1/tokens", body).json["token"]
        token_file = f"{self.cluster.dir}/n6.token"
        with open(token_file, "w", encoding="ascii") as handle:
            handle.write(token + "\n")
        agent.start("--token-file", token_file)
        wait_for("the node is registered",
                 lambda: self.code("admin", "GET", f"{NODES}/n6") == 200, 30)
        agent.stop()
        started = agent.log().count("agent started")
        agent.start("--token-file", token_file)  # as its systemd unit does; no join is needed
        wait_for("the agent starts", lambda: agent.log().count("agent started") > started, 30)
        self.assertEqual(agent.log().count("joined the cluster"), 1)
        self.assertNotIn("failed to obtain a new one", agent.log())


if __name__ == "__main__":
    run_tests(__doc__)
