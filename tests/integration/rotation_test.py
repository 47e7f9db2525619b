#!/usr/bin/env python3
"""Tests certificate renewal under load, with lifetimes of a few seconds.

The certificates of servers, an agent and a user are renewed and reloaded. No request may fail, no
stream may break, and no client may be served with an expired certificate.

Usage: rotation_test.py [--seed N] [unittest arguments]
"""
import http.client
import json
import os
import ssl
import subprocess
import threading
import time
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from workload import PATH, configmap

# A certificate is renewed with a third of its lifetime left. That must cover up to 3 s until a
# server has renewed and reloaded it, plus any pause of a busy host.
LIFE_S = 21
AGE_S = 10  # of the initial certificates, so that the first renewal is due after 4 s
RENEWALS = 3  # per certificate
AGENT_RENEWED = "the certificate was renewed"
SERVER_RENEWED = "renewed the server certificate"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


def openssl(*args):
    done = subprocess.run(["openssl", *args], capture_output=True, timeout=HANG_S, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"openssl {args}: {done.stderr.decode()}")
    return done.stdout.decode()


def stamp(seconds):
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(seconds))


def shorten(cluster, role, name, usage, subject="", hosts="", begins=-1, life=LIFE_S, pki=None):
    """Atomically replaces NAME.crt with a certificate for NAME.key that is valid from `begins` to
    `life` seconds from now. `pki` is their directory, if not the cluster's.
    """
    pki = pki or cluster.pki
    work = f"{cluster.dir}/short-{name}"
    os.makedirs(work, exist_ok=True)
    open(f"{work}/index", "w", encoding="ascii").close()
    with open(f"{work}/config", "w", encoding="ascii") as handle:
        handle.write(
            f"[ca]\ndefault_ca=own\n[own]\ndatabase={work}/index\nnew_certs_dir={work}\n"
            f"rand_serial=yes\ndefault_md=sha256\npolicy=any\nx509_extensions=ext\n"
            f"[any]\ncommonName=supplied\norganizationName=optional\n"
            f"[ext]\nkeyUsage=critical,digitalSignature\nextendedKeyUsage={usage}\n"
            f"subjectAltName=URI:spiffe://tutti-test/{role}/{name}{hosts}\n"
        )
    openssl("req", "-new", "-key", f"{pki}/{name}.key", "-subj", f"{subject}/CN={name}",
            "-out", f"{work}/csr")  # fmt: skip
    now = time.time()
    openssl("ca", "-batch", "-notext", "-config", f"{work}/config", "-in", f"{work}/csr",
            "-cert", f"{cluster.pki}/ca.crt", "-keyfile", f"{cluster.pki}/ca.key",
            "-startdate", stamp(now + begins), "-enddate", stamp(now + life),
            "-out", f"{work}/crt")  # fmt: skip
    os.rename(f"{work}/crt", f"{pki}/{name}.crt")


class Actor:
    """A background thread that runs until it is stopped and records its errors."""

    def __init__(self, cluster, server):
        self.cluster = cluster
        self.server = cluster.servers[server]
        self.errors = []
        self.count = 0
        self.stopping = False
        self.thread = threading.Thread(target=self.guarded)

    def guarded(self):
        try:
            self.run()
        except Exception as error:  # noqa: BLE001
            self.errors.append(f"{type(self).__name__} of {self.server.name}: {error!r}")

    def expect(self, reply, *codes):
        if reply.code not in codes:
            raise AssertionError(f"{reply.code}: {reply.text}")

    def stop(self):
        self.stopping = True


class Writer(Actor):
    """Writes increasing numbers to one object over one connection."""

    def run(self):
        name = f"load-{self.server.name}"
        with self.server.client() as client:
            self.expect(client.call("POST", PATH, configmap(name, "0")), 201)
            while not self.stopping:
                self.count += 1
                body = configmap(name, str(self.count))
                self.expect(client.call("PUT", f"{PATH}/{name}", body), 200)
                self.expect(client.call("GET", f"{PATH}/{name}"), 200)


class Caller(Actor):
    """Opens new connections continuously: the server's certificate must always be valid."""

    def __init__(self, *args):
        super().__init__(*args)
        self.ends = set()

    def run(self):
        while not self.stopping:
            with self.server.client() as client:
                self.expect(client.call("GET", "/version"), 200)
                self.ends.add(client.connection.sock.getpeercert()["notAfter"])
                self.count += 1


class Follower(Actor):
    """A long-lived watch that must not miss any event."""

    def __init__(self, *args):
        super().__init__(*args)
        self.numbers = {}
        self.connection = self.server.client().open()

    def run(self):
        self.connection.request("GET", f"{PATH}?watch=1&allowWatchBookmarks=1")
        response = self.connection.getresponse()
        while not self.stopping:
            line = response.readline()  # a bookmark arrives every second
            if not line.endswith(b"\n"):
                raise AssertionError("the stream broke")
            event = json.loads(line)
            metadata = event["object"]["metadata"]
            if event["type"] == "BOOKMARK" or not metadata.get("name", "").startswith("load-"):
                continue
            number = int(event["object"]["data"]["v"])
            before = self.numbers.get(metadata["name"], number - 1)
            if number != before + 1:
                raise AssertionError(f"{metadata['name']}: {number} after {before}")
            self.numbers[metadata["name"]] = number
            self.count += 1
        self.connection.close()


class User(Actor):
    """A user who renews their certificate after two thirds of its lifetime and switches to it. Each
    of their watches must end when the certificate that opened it expires.
    """

    def run(self):
        csr = openssl("req", "-new", "-key", f"{self.cluster.pki}/brief.key", "-subj", "/CN=brief")
        path = f"{self.cluster.pki}/brief.crt"
        while not self.stopping:
            context = ssl.create_default_context(cafile=f"{self.cluster.pki}/ca.crt")
            context.load_cert_chain(path, f"{self.cluster.pki}/brief.key")
            ends = ssl.cert_time_to_seconds(
                openssl("x509", "-noout", "-enddate", "-in", path).strip().partition("=")[2])
            watch = threading.Thread(target=self.watch, args=(context, ends))
            watch.start()
            with self.server.client() as client:
                client.context = context
                while time.time() < ends - LIFE_S / 3 and not self.stopping:
                    self.expect(client.call("GET", f"{PATH}?limit=1"), 200)
                reply = client.call("POST", "/tutti/v1/certificates/renew", {"csr": csr})
                self.expect(reply, 201)
            with open(f"{path}.new", "w", encoding="ascii") as handle:
                handle.write(reply.json["certificate"])
            os.rename(f"{path}.new", path)
            self.count += 1

    def watch(self, context, ends):
        try:
            connection = http.client.HTTPSConnection(
                "127.0.0.1", self.server.api_port, context=context, timeout=HANG_S
            )
            connection.request("GET", f"{PATH}?watch=1&allowWatchBookmarks=1")
            response = connection.getresponse()
            while response.readline().endswith(b"\n"):
                pass
            connection.close()
            late_s = time.time() - ends
            if not -1 <= late_s <= LIFE_S / 2:
                self.errors.append(f"a watch ended {late_s:.1f} s after its certificate")
        except Exception as error:  # noqa: BLE001
            self.errors.append(f"a watch of the user: {error!r}")


class Rotation(unittest.TestCase):
    def start_agent(self, cluster):
        servers = ",".join(f"https://127.0.0.1:{s.api_port}" for s in cluster.first)
        self.agent_log = f"{cluster.dir}/agent.log"
        self.agent = cluster.spawn(
            [f"{cluster.build}/tuttid", "agent",
             "--name", "n1", "--server", servers, "--cert", f"{cluster.pki}/n1.crt",
             "--key", f"{cluster.pki}/n1.key", "--ca", f"{cluster.pki}/ca.crt",
             "--data-dir", f"{cluster.dir}/n1", "--listen", "127.0.0.1:0",
             "--runtime-endpoint", f"unix://{cluster.dir}/no-runtime"],
            self.agent_log)  # fmt: skip

    def log_of_agent(self):
        with open(self.agent_log, encoding="utf-8", errors="replace") as handle:
            return handle.read()

    def lease(self, cluster):
        with cluster.client() as client:
            reply = client.call("GET", f"{LEASES}/n1")
        return reply.json["spec"]["renewTime"] if reply.code == 200 else None

    def test_renewals_under_load_break_nothing(self):
        with Cluster() as cluster:
            cluster.issue("user", "brief", "--groups", "tutti:admins")
            cluster.issue("agent", "n1")
            aged = {"begins": -AGE_S, "life": LIFE_S - AGE_S}
            shorten(cluster, "user", "brief", "clientAuth", "/O=tutti:admins", **aged)
            shorten(cluster, "agent", "n1", "clientAuth,serverAuth", hosts=",IP:127.0.0.1", **aged)
            for name in cluster.servers:
                shorten(cluster, "server", name, "clientAuth,serverAuth",
                        hosts=",IP:127.0.0.1,DNS:localhost", **aged)  # fmt: skip
            self.start_agent(cluster)
            try:
                self.follow(cluster)
            finally:
                self.agent.terminate()
                self.agent.wait(HANG_S)

    def follow(self, cluster):
        followers = [Follower(cluster, name) for name in cluster.servers]
        callers = [Caller(cluster, name) for name in cluster.servers]
        writers = [Writer(cluster, name) for name in cluster.servers]
        user = User(cluster, "s2")
        actors = [*followers, *callers, *writers, user]
        for actor in actors:
            actor.thread.start()

        def renewals():
            """Returns the lowest renewal count of any certificate."""
            return min(user.count, self.log_of_agent().count(AGENT_RENEWED),
                       *(s.log().count(SERVER_RENEWED) for s in cluster.servers.values()),
                       *(len(c.ends) - 1 for c in callers))  # fmt: skip

        wait_for("all renewals", lambda: renewals() >= RENEWALS or any(a.errors for a in actors),
                 (RENEWALS + 2) * LIFE_S, 0.5)  # fmt: skip
        renewed = self.lease(cluster)
        wait_for("a renewed node lease", lambda: self.lease(cluster) != renewed, step_s=0.2)
        for actor in [*writers, *callers, user, *followers]:
            actor.stop()
        for actor in actors:
            actor.thread.join(30)
        counts = {f"{type(a).__name__} {a.server.name}": a.count for a in actors}
        print(f"  {counts}", flush=True)
        self.assertEqual([error for actor in actors for error in actor.errors], [])
        for follower in followers:
            names = [f"load-{name}" for name in sorted(cluster.servers)]
            self.assertEqual(sorted(follower.numbers), names)


if __name__ == "__main__":
    run_tests(__doc__)
