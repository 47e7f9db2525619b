#!/usr/bin/env python3
"""Tests `tuttictl pki rotate-ca` on three servers with separate files and an agent, under load.

Usage: ca_rotation_test.py [unittest arguments]
"""
import json
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import threading
import time
import unittest

from clocks_test import FAKETIME, clock
from cluster import HANG_S, Client, Cluster, client_context, free_ports, run_tests, wait_for
from identity_test import Agent
from rotation_test import shorten

KUBECTL = shutil.which("kubectl")
MAPS = "/api/v1/namespaces/default/configmaps"
PROOFS = "/tutti/v1/ca/rotations"


def read(path):
    return pathlib.Path(path).read_text(encoding="ascii")


def is_issued(ca, cert):
    return subprocess.run(["openssl", "verify", "-CAfile", ca, cert], capture_output=True,
                          check=False).returncode == 0


def separate_files(cluster):
    """Gives each server its own copy of the CA, as on separate machines."""
    for server in cluster.first:
        own = shutil.copytree(cluster.pki, f"{server.dir}/pki")
        server.command = lambda command=server.command, own=own: [
            word.replace(cluster.pki, own) for word in command()]
    return cluster


def forbid_cross_signing(cluster):
    """Replaces the CA of a cluster that has not started with one whose path length is 0."""
    ca, key = f"{cluster.pki}/ca.crt", f"{cluster.pki}/ca.key"
    os.remove(ca)
    subprocess.run(["openssl", "req", "-x509", "-config", "/dev/null", "-key", key, "-out", ca,
                    "-subj", "/CN=first", "-addext", "subjectAltName=URI:spiffe://tutti-test",
                    "-addext", "basicConstraints=critical,CA:TRUE,pathlen:0",
                    "-addext", "keyUsage=keyCertSign", "-addext", "subjectKeyIdentifier=hash"],
                   check=True, capture_output=True)  # fmt: skip
    cluster.issue("user", "admin", "--groups", "tutti:admins")
    for server in cluster.first:
        cluster.issue("server", server.name)
    return cluster


class Rotation(unittest.TestCase):
    def start_agent(self, cluster):
        own = f"{cluster.dir}/n1"
        cluster.issue("agent", "n1", "--out", own)
        shutil.copy(f"{cluster.pki}/ca.crt", own)
        agent = self.enterContext(cluster.spawn(
            [f"{cluster.build}/tuttid", "agent", "--name", "n1",
             "--server", ",".join(f"https://127.0.0.1:{s.api_port}" for s in cluster.first),
             "--cert", f"{own}/n1.crt", "--key", f"{own}/n1.key", "--data-dir", own,
             "--listen", "127.0.0.1:0", "--runtime-endpoint", f"unix://{own}/no-runtime"],
            f"{cluster.dir}/n1.log"))  # fmt: skip
        self.addCleanup(agent.kill)
        wait_for("the node", lambda: cluster.call("GET", "/api/v1/nodes")["items"], HANG_S, 0.1)
        return own

    def under_load(self, cluster, action):
        """Runs `action` while a client that knows only the first CA makes new connections."""
        stop, results = threading.Event(), []

        def load():
            while not stop.wait(0.1):
                try:
                    with cluster.first[len(results) % 3].client() as client:
                        results.append(client.call("GET", "/version").code)
                except OSError as error:
                    results.append(error)

        thread = threading.Thread(target=load)
        thread.start()
        try:
            action()
        finally:
            stop.set()
            thread.join()
        self.assertEqual(set(results), {200})

    def test_rotation_interrupts_nothing(self):
        cluster = self.enterContext(separate_files(Cluster(3)))
        node, new = self.start_agent(cluster), f"{cluster.dir}/pki2"
        rotate = ("pki", "rotate-ca", "--dir", new)
        self.under_load(cluster, lambda: cluster.ctl(*rotate))
        for cert in [f"{node}/n1.crt", *(f"{s.dir}/pki/{s.name}.crt" for s in cluster.first)]:
            self.assertTrue(is_issued(f"{new}/ca.crt", cert), cert)
        for server in cluster.first:
            self.assertIn(f":{server.api_port}\n", read(f"{new}/kubeconfig"))
        self.assertEqual([proof["ca"] for proof in cluster.call("GET", PROOFS)["proofs"]],
                         [read(f"{new}/ca.crt")])
        if KUBECTL:
            subprocess.run([KUBECTL, "--kubeconfig", f"{cluster.dir}/admin.kubeconfig", "get",
                            "--raw", "/version"], check=True, capture_output=True)
        cluster.call("POST", "/tutti/v1/ca", {"bundle": read(f"{cluster.pki}/ca.crt")},
                     codes=(422,))

        cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": "offline"}}, codes=(201,))
        cluster.ctl(*rotate, "--retire", "--wait", "1", code=7)
        cluster.call("DELETE", "/api/v1/nodes/offline")
        self.assertIn("no longer trusted", cluster.ctl(*rotate, "--retire"))
        for server in cluster.first:
            with self.assertRaises(OSError), server.client() as client:
                client.call("GET", "/version")

        # The cluster forms again from the new files, and accepts writes and joins.
        shutil.copy(f"{new}/kubeconfig", f"{cluster.dir}/admin.kubeconfig")
        for server in cluster.first:
            server.kill()
        for server in cluster.first:
            server.start()
        pathlib.Path(f"{new}/token").write_text(wait_for("a token", lambda: cluster.ctl(
            "pki", "token", "agent", code=None), HANG_S), encoding="ascii")
        cluster.ctl("pki", "join", "-s", f"https://127.0.0.1:{cluster.first[0].api_port}",
                    "--name", "n2", "--token-file", f"{new}/token", "--out", f"{cluster.dir}/n2")
        self.assertTrue(is_issued(f"{new}/ca.crt", f"{cluster.dir}/n2/n2.crt"))
        wait_for("the agent to distrust the first CA",
                 lambda: read(f"{node}/ca.crt") == read(f"{new}/ca.crt"), 2 * HANG_S, 0.2)

    def test_ca_that_cannot_cross_sign_needs_confirmation(self):
        cluster = forbid_cross_signing(Cluster(1))
        ca = f"{cluster.pki}/ca.crt"
        self.enterContext(separate_files(cluster))
        new = f"{cluster.dir}/pki2"
        cluster.ctl("pki", "rotate-ca", "--dir", new, code=6)
        cluster.call("GET", MAPS)
        pathlib.Path(ca).write_text(read(ca) + read(f"{new}/ca.crt"), encoding="ascii")
        cluster.ctl("pki", "rotate-ca", "--dir", new, "--force")
        context = ssl.create_default_context(cafile=f"{new}/ca.crt")
        with Client(cluster.first[0].api_port, context) as client:
            self.assertEqual(client.call("GET", "/livez").code, 200)


class Rollback(unittest.TestCase):
    """The holder of the abandoned key presents its certificates with the cross-certificate."""

    def roll_back(self, count):
        cluster = self.cluster = self.enterContext(separate_files(Cluster(count)))
        self.abandoned = f"{cluster.dir}/pki2"
        # tuttictl orders CAs by the start of their validity, which is in whole seconds.
        created = int(os.stat(f"{cluster.pki}/ca.crt").st_mtime)
        wait_for("the next second", lambda: time.time() >= created + 1.1)
        cluster.ctl("pki", "rotate-ca", "--dir", self.abandoned)
        self.cross = self.read_cross()
        cluster.ctl("pki", "rotate-ca", "--dir", cluster.pki, "--rollback", "--retire")

    def read_cross(self):
        return read(f"{self.cluster.first[0].dir}/pki/ca.crt.cross")

    def forge(self, role, name, *options, chain=None):
        """Returns the certificate and key files of an identity from the abandoned CA."""
        self.cluster.issue(role, name, *options, pki=self.abandoned)
        with open(f"{self.abandoned}/{name}.crt", "a", encoding="ascii") as cert:
            cert.write(chain or self.cross)
        return cert.name, f"{self.abandoned}/{name}.key"

    def code(self, port, files):
        """Returns the status code for the certificate, or 0 if the connection fails."""
        context = client_context(f"{self.cluster.pki}/ca.crt")
        context.load_cert_chain(*files)
        try:
            with Client(port, context) as client:
                return client.call("GET", MAPS).code
        except OSError:
            return 0

    def assert_join_sends_no_token(self):
        cluster, token = self.cluster, pathlib.Path(f"{self.cluster.dir}/token")
        token.write_text(cluster.ctl("pki", "token", "agent"), encoding="ascii")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.set_alpn_protocols(["h2"])
        context.load_cert_chain(
            *self.forge("server", "fake", chain=self.cross + read(f"{cluster.pki}/ca.crt")))
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(HANG_S)
            joining = self.enterContext(cluster.spawn(
                [f"{cluster.build}/tuttictl", "pki", "join", "--name", "n2", "--token-file", token,
                 "-s", f"https://127.0.0.1:{listener.getsockname()[1]}",
                 "--out", f"{cluster.dir}/n2"], f"{cluster.dir}/join.log"))  # fmt: skip
            self.addCleanup(joining.kill)
            with listener.accept()[0] as connection, self.assertRaises(ssl.SSLError):
                context.wrap_socket(connection, server_side=True).close()

    def test_abandoned_ca_is_rejected_until_it_is_trusted_again(self):
        self.roll_back(1)
        cluster, api_port = self.cluster, self.cluster.first[0].api_port
        admin = self.forge("user", "mallory", "--groups", "tutti:admins")
        with self.subTest("API"):
            self.assertIn(self.code(api_port, admin), (0, 401))
        with self.subTest("join"):
            self.assert_join_sends_no_token()
        cluster.issue("agent", "n1")
        agent, server = Agent(cluster, "n1", free_ports(1)[0]), self.forge("server", "s1")
        agent.start()
        self.addCleanup(agent.stop)
        wait_for("the agent's port", lambda: agent.code("s1"))
        with self.subTest("agent"):
            self.assertEqual(self.code(agent.port, server), 0)
        agent.stop()

        # The agent knows only the first CA and the revocation, and misses the next rotation.
        cluster.call("DELETE", "/api/v1/nodes/n1", codes=(200, 404))
        cluster.ctl("pki", "rotate-ca", "--dir", self.abandoned)
        admin = self.forge("user", "mallory", "--groups", "tutti:admins", chain=self.read_cross())
        agent.start()
        wait_for("the agent to renew",
                 lambda: is_issued(f"{self.abandoned}/ca.crt", f"{cluster.pki}/n1.crt"), step_s=0.2)
        agent.stop()
        cluster.call("DELETE", "/api/v1/nodes/n1", codes=(200, 404))
        self.assertEqual(self.code(api_port, admin), 200)
        cluster.ctl("pki", "rotate-ca", "--dir", cluster.pki, "--rollback", "--retire")
        self.assertIn(self.code(api_port, admin), (0, 401))

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_every_retired_ca_is_rejected(self):
        cluster = self.cluster = self.enterContext(separate_files(Cluster(1)))
        self.abandoned, port = f"{cluster.dir}/pki2", cluster.first[0].api_port
        cluster.ctl("pki", "rotate-ca", "--dir", self.abandoned)
        admin = self.forge("user", "mallory", "--groups", "tutti:admins", chain=self.read_cross())
        cluster.ctl("pki", "rotate-ca", "--dir", cluster.pki, "--rollback")
        cluster.ctl("pki", "rotate-ca", "--dir", f"{cluster.dir}/pki3", "--supersede")
        self.assertEqual(self.code(port, admin), 200)
        cluster.ctl("pki", "rotate-ca", "--dir", cluster.pki, "--rollback", "--retire")
        self.assertIn(self.code(port, admin), (0, 401))

    def test_restarted_server_rejects_a_peer_from_the_abandoned_ca(self):
        self.roll_back(2)
        victim, impostor = self.cluster.first
        for server in self.cluster.first:
            server.kill()
        for path in self.forge("server", impostor.name):
            shutil.copy(path, f"{impostor.dir}/pki")
        offset = len(victim.log())
        impostor.start()
        victim.start()

        def outcome():
            if "server/s2 is revoked" in victim.log()[offset:]:
                return "rejected"
            return victim.status().get("leader")

        self.assertEqual(wait_for("the peer's connection", outcome), "rejected")


class Mistakes(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(separate_files(Cluster(1)))

    def rotate(self, name, *options, code=0):
        """Rotates to the CA in the directory `name`, and switches to its kubeconfig."""
        path = f"{self.cluster.dir}/{name}"
        self.cluster.ctl("pki", "rotate-ca", "--dir", path, *options, code=code)
        if code == 0:
            shutil.copy(f"{path}/kubeconfig", f"{self.cluster.dir}/admin.kubeconfig")

    def bundle(self):
        return read(f"{self.cluster.first[0].dir}/pki/ca.crt")

    def test_wrong_directory_changes_nothing(self):
        self.rotate("typo", "--retire", code=6)
        self.rotate("typo", "--retire", "--supersede", "--force", code=6)
        self.rotate("pki2")
        before = self.bundle()
        self.rotate("pki", "--retire", "--force", code=6)
        self.rotate("typo", "--retire", "--force", code=6)
        self.rotate("typo", "--rollback", code=6)
        self.assertFalse(os.path.exists(f"{self.cluster.dir}/typo"))
        self.assertEqual(self.bundle(), before)

    def test_forced_retirement_completes_after_the_wait_for_nodes(self):
        self.cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": "offline"}}, codes=(201,))
        self.rotate("pki2", "--force", "--wait", "0")
        self.rotate("pki2", "--retire", "--force", "--wait", "0")
        self.assertEqual(self.bundle(), read(f"{self.cluster.dir}/pki2/ca.crt"))

    def issue_intermediate(self, root):
        """Returns the certificate of a new CA, issued by the CA in the directory `root`."""
        new = f"{self.cluster.dir}/pki2"
        self.cluster.ctl("pki", "init", "--dir", new, "--cluster", "tutti-test")
        return subprocess.check_output(
            ["openssl", "x509", "-in", f"{new}/ca.crt", "-CA", f"{root}/ca.crt",
             "-CAkey", f"{root}/ca.key"], text=True)  # fmt: skip

    def test_intermediate_ca_is_rejected_without_its_issuer(self):
        cluster, root = self.cluster, f"{self.cluster.dir}/root"
        cluster.ctl("pki", "init", "--dir", root, "--cluster", "tutti-test")
        bundle = self.issue_intermediate(root) + self.bundle()
        status = cluster.call("POST", "/tutti/v1/ca", {"bundle": bundle}, codes=(422,))
        self.assertIn("not self-signed", status["message"])

    def test_intermediate_ca_is_rejected_after_its_retirement(self):
        cluster, first = self.cluster, self.bundle()
        both = self.issue_intermediate(cluster.pki) + first
        for bundle in (both, first):
            cluster.call("POST", "/tutti/v1/ca", {"bundle": bundle})
        status = cluster.call("POST", "/tutti/v1/ca", {"bundle": both}, codes=(422,))
        self.assertIn("is revoked", status["message"])

    def test_only_the_newest_proofs_of_rotation_are_kept(self):
        cluster, first, cas = self.cluster, self.bundle(), []
        for i in range(17):
            cluster.ctl("pki", "init", "--dir", f"{cluster.dir}/{i}", "--cluster", "tutti-test")
            cas.append(read(f"{cluster.dir}/{i}/ca.crt"))
            cluster.call("POST", "/tutti/v1/ca", {"bundle": cas[-1] + first})
        self.assertEqual([proof["ca"] for proof in cluster.call("GET", PROOFS)["proofs"]], cas[1:])

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_rollback_and_superseding_rotation(self):
        self.rotate("pki2")
        self.rotate("pki", "--rollback")
        self.rotate("pki", "--retire")
        self.assertEqual(self.bundle(), read(f"{self.cluster.pki}/ca.crt"))
        self.rotate("pki3")
        self.rotate("pki4", "--supersede", "--retire")
        self.rotate("elsewhere", "--supersede", "--retire", code=6)
        self.rotate("pki4", "--supersede", "--retire")
        self.rotate("pki3", code=6)
        self.assertEqual(self.bundle(), read(f"{self.cluster.dir}/pki4/ca.crt"))

    @unittest.skipUnless(FAKETIME, "the package faketime is not installed")
    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_ca_must_be_valid_by_the_clock_of_the_servers(self):
        for offset in ("+2h", "-2d"):
            path = f"{self.cluster.dir}/{offset}"
            with clock(offset):
                self.cluster.ctl("pki", "init", "--dir", path, "--cluster", "tutti-test",
                                 "--days", "1")  # fmt: skip
            self.cluster.call("POST", "/tutti/v1/ca",
                              {"bundle": read(f"{path}/ca.crt") + self.bundle()}, codes=(422,))
        with clock("+2h"):
            self.rotate("pki2")
        self.cluster.ctl("get", "nodes")

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_retirement_waits_for_the_local_site_agent(self):
        cluster, new = self.cluster, f"{self.cluster.dir}/pki2"
        self.rotate("pki2")
        cluster.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
                     {"metadata": {"name": "site"}, "subjects": [{"kind": "User", "name": "site"}],
                      "roleRef": {"kind": "ClusterRole", "name": "view"}}, codes=(201,))
        with self.assertRaisesRegex(RuntimeError, "no new certificate: user/site"):
            self.rotate("pki2", "--retire", "--wait", "1")
        cluster.issue("user", "site", "--out", cluster.pki, pki=new)
        with cluster.client(user="site") as agent:
            agent.call("POST", "/tutti/v1/certificates/status",
                       {"certificate": read(f"{cluster.pki}/site.crt"), "bundle": self.bundle()})
        self.rotate("pki2", "--retire")

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_expired_node_takes_the_new_ca_unless_the_server_is_revoked(self):
        cluster, ca = self.cluster, f"{self.cluster.pki}/ca.crt"
        self.rotate("pki2")
        cluster.issue("agent", "n1")
        shorten(cluster, "agent", "n1", "clientAuth,serverAuth", begins=-20, life=-1)
        cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": "n1"}}, codes=(201,))
        path = "/tutti/v1/certificates/revoked"
        cluster.call("POST", path, {"identity": "server/gone"}, codes=(200, 201))
        stored = pathlib.Path(f"{cluster.dir}/n1/revoked.json")
        stored.parent.mkdir()
        stored.write_text(json.dumps(cluster.call("GET", path)).replace("/gone", "/s1"), "ascii")
        agent, before = Agent(cluster, "n1", 0), read(ca)
        agent.start()
        self.addCleanup(agent.stop)
        wait_for("an attempt", lambda: "reissue" in agent.log())
        self.assertEqual(read(ca), before)
        agent.stop()
        stored.unlink()
        agent.start()
        wait_for("the certificate", lambda: "the certificate was reissued" in agent.log())
        self.assertTrue(is_issued(ca, f"{cluster.pki}/n1.crt"))


if __name__ == "__main__":
    run_tests(__doc__)
