#!/usr/bin/env python3
"""Tests `tuttictl pki rotate-ca` on three servers with separate files and an agent, under load.

Usage: ca_rotation_test.py [unittest arguments]
"""
import os
import pathlib
import shutil
import ssl
import subprocess
import threading
import unittest

from cluster import HANG_S, Client, Cluster, run_tests, wait_for

KUBECTL = shutil.which("kubectl")
MAPS = "/api/v1/namespaces/default/configmaps"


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


class Rotation(unittest.TestCase):
    def start_agent(self, cluster):
        own = f"{cluster.dir}/n1"
        cluster.issue("agent", "n1", "--out", own)
        shutil.copy(f"{cluster.pki}/ca.crt", own)
        agent = self.enterContext(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", f"{cluster.build}/tuttid", "agent", "--name", "n1",
             "--server", ",".join(f"https://127.0.0.1:{s.api_port}" for s in cluster.first),
             "--cert", f"{own}/n1.crt", "--key", f"{own}/n1.key", "--data-dir", own,
             "--listen", "127.0.0.1:0", "--runtime-endpoint", f"unix://{own}/no-runtime"],
            stderr=subprocess.DEVNULL))  # fmt: skip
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
        cluster = Cluster(1)
        ca, key = f"{cluster.pki}/ca.crt", f"{cluster.pki}/ca.key"
        os.remove(ca)
        subprocess.run(["openssl", "req", "-x509", "-config", "/dev/null", "-key", key, "-out", ca,
                        "-subj", "/CN=first", "-addext", "subjectAltName=URI:spiffe://tutti-test",
                        "-addext", "basicConstraints=critical,CA:TRUE,pathlen:0",
                        "-addext", "keyUsage=keyCertSign", "-addext", "subjectKeyIdentifier=hash"],
                       check=True, capture_output=True)  # fmt: skip
        cluster.issue("user", "admin", "--groups", "tutti:admins")
        cluster.issue("server", "s1")
        self.enterContext(separate_files(cluster))
        new = f"{cluster.dir}/pki2"
        cluster.ctl("pki", "rotate-ca", "--dir", new, code=6)
        cluster.call("GET", MAPS)
        pathlib.Path(ca).write_text(read(ca) + read(f"{new}/ca.crt"), encoding="ascii")
        cluster.ctl("pki", "rotate-ca", "--dir", new, "--force")
        context = ssl.create_default_context(cafile=f"{new}/ca.crt")
        with Client(cluster.first[0].api_port, context) as client:
            self.assertEqual(client.call("GET", "/livez").code, 200)


if __name__ == "__main__":
    run_tests(__doc__)
