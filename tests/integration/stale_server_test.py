#!/usr/bin/env python3
"""Tests that a server that was partitioned or suspended enforces what was committed meanwhile.

Usage: stale_server_test.py [--seed N] [unittest arguments]
"""
import base64
import contextlib
import http.client
import json
import pathlib
import time
import unittest

from cluster import Client, Cluster, free_ports, run_tests, wait_for
from states import States
from states_server import PASS, ROLE

CORE = "/api/v1/namespaces/default"
BINDINGS = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings"
TOPICS = "/apis/events.tutti.dev/v1/namespaces/default/topics"
REVOKED = "/tutti/v1/certificates/revoked"
JSON_PATCH = {"Content-Type": "application/json-patch+json"}
EVENT = {"Content-Type": "application/cloudevents+json"}
MERGE = {"Content-Type": "application/merge-patch+json"}
STALE_S = 1  # API_STALE_MS_MAX
READ_INDEX_S = 10  # API_WRITE_WAIT_MS


def named(name, **fields):
    return {"metadata": {"name": name}, **fields}


def receive(response):
    """Returns what remains of a response's body, also if the server closes the connection."""
    text = b""
    with contextlib.suppress(OSError, http.client.HTTPException):
        while chunk := response.read1():
            text += chunk
    return text


class LostQuorum(unittest.TestCase):
    def test_idle_api_threads_serve_metrics(self):
        with Cluster(3, options=("--api-threads", "8")) as cluster, contextlib.ExitStack() as stack:
            survivor, *others = cluster.first
            for server in others:
                server.kill()
            for _ in range(32):
                response = stack.enter_context(survivor.client()).call("GET", "/metrics")
                self.assertEqual(response.code, 200, response.text)


class StaleServer(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3, relay=True)
        self.workflow_ports = dict(zip(self.cluster.first, free_ports(3)))
        for server, port in self.workflow_ports.items():
            server.options = ["--workflow-listen", f"127.0.0.1:{port}"]
        self.enterContext(self.cluster)
        self.leader = self.cluster.leader()
        self.follower = next(s for s in self.cluster.running() if s is not self.leader)
        self.admin = self.enterContext(self.leader.client())

    def must(self, method, path, body=None, headers=None):
        def succeeds():
            response = self.admin.call(method, path, body, headers)
            return response.json if response.code < 300 else None

        return wait_for(f"{method} {path}", succeeds)

    def bind(self, kind, name):
        subjects, role = [{"kind": kind, "name": name}], {"kind": "ClusterRole", "name": "edit"}
        self.must("POST", BINDINGS, named(name, subjects=subjects, roleRef=role))

    def create_clients(self):
        """Returns the user and the headers of a client for each way of losing access."""
        for user in "revoked", "unbound":
            self.cluster.issue("user", user)
            self.bind("User", user)
        self.must("POST", f"{CORE}/serviceaccounts", named("deleted"))
        self.bind("ServiceAccount", "deleted")
        token = self.must("POST", f"{CORE}/serviceaccounts/deleted/token", {"spec": {}})
        bearer = {"Authorization": f"Bearer {token['status']['token']}"}
        return {"deleted": ("", bearer), "revoked": ("revoked", {}), "unbound": ("unbound", {})}

    def connect(self, client):
        connection = client.open()
        self.addCleanup(connection.close)
        connection.connect()
        return connection

    def send(self, client, method, path, body=None, headers=None):
        """Sends a request to the follower, and returns the connection."""
        connection = self.connect(self.follower.client(client[0]))
        headers = {"Content-Type": "application/json", **client[1], **(headers or {})}
        connection.request(method, path, body and json.dumps(body), headers)
        return connection

    def wait_stale(self):
        stale_at = time.monotonic() + STALE_S
        wait_for("the server to be stale", lambda: time.monotonic() > stale_at)

    def assert_denied(self, requests):
        for name, connection in requests.items():
            with self.subTest(name), contextlib.suppress(OSError):  # a revocation disconnects
                self.assertIn(connection.getresponse().status, (401, 403))

    def test_revocations_and_quotas_apply(self):
        clients = self.create_clients()
        self.must("POST", f"{CORE}/secrets", named("s", stringData={"k": "leaked"}))
        self.cluster.wait_equal()
        watches = {name: self.send(client, "GET", f"{CORE}/secrets?watch=1").getresponse()
                   for name, client in clients.items()}  # fmt: skip
        for watch in watches.values():
            self.assertIn(b"ADDED", watch.readline())

        self.cluster.relay.isolate(self.follower.name)
        self.must("DELETE", f"{CORE}/serviceaccounts/deleted")
        self.must("POST", REVOKED, {"identity": "user/revoked"})
        self.must("DELETE", f"{BINDINGS}/unbound")
        self.must("PATCH", f"{CORE}/secrets/s", {"stringData": {"k": "rotated"}}, MERGE)
        self.must("POST", f"{CORE}/resourcequotas", named("q", spec={"hard": {"secrets": "0"}}))
        self.wait_stale()
        requests = {"quota": self.send(("admin", {}), "POST", f"{CORE}/secrets", named("late"))}
        for name, client in clients.items():
            requests[f"{name} reads"] = self.send(client, "GET", f"{CORE}/secrets/s")
            requests[f"{name} writes"] = self.send(
                client, "POST", f"{CORE}/configmaps", named(name))  # fmt: skip
        self.cluster.relay.heal()

        self.assert_denied(requests)
        for name, watch in watches.items():
            with self.subTest(f"{name} watches"):
                self.assertNotIn(base64.b64encode(b"rotated"), receive(watch))
        stored = self.must("GET", f"{CORE}/configmaps")["items"]
        self.assertFalse({item["metadata"]["name"] for item in stored} & set(clients))

    def test_a_replaced_leader_enforces_a_new_quota(self):
        former = self.cluster.leader()
        clients = [self.enterContext(former.client()) for _ in range(8)]
        for client in clients:
            self.assertEqual(client.call("GET", f"{CORE}/secrets").code, 200)
        former.pause()
        self.admin = self.enterContext(self.cluster.leader().client())
        self.must("POST", f"{CORE}/resourcequotas", named("q", spec={"hard": {"secrets": "0"}}))
        stale_at = time.monotonic() + STALE_S
        wait_for("the former leader to be stale", lambda: time.monotonic() > stale_at)
        for i, client in enumerate(clients):
            client.connection.request("POST", f"{CORE}/secrets", json.dumps(named(f"s{i}")),
                                      {"Content-Type": "application/json"})  # fmt: skip
        former.resume()
        self.assertEqual({client.connection.getresponse().status for client in clients}, {403})

    def create_access_key(self, secret):
        self.must("POST", f"{CORE}/secrets", named("key", type="tutti.dev/access-key", stringData={
            "serviceAccount": "signer", "secretAccessKey": secret}))  # fmt: skip

    def send_signed(self, secret):
        """Sends a request to the follower's Step Functions API, and returns the connection."""
        client = Client(self.workflow_ports[self.follower], self.cluster.context(""))
        body = json.dumps({"name": "late", "definition": PASS, "roleArn": ROLE})
        signer, connection = States(client, "default.key", secret), self.connect(client)
        connection.request("POST", "/", body,
                           signer.headers("AWSStepFunctions.CreateStateMachine", body))  # fmt: skip
        return connection

    def test_other_side_effects_are_denied(self):
        bearer, root = self.create_clients()["deleted"], ("root", {})
        self.cluster.issue("user", "root", "--groups", "tutti:admins")
        self.cluster.ctl("pki", "init", "--dir", f"{self.cluster.dir}/x", "--cluster", "tutti-test")
        own, foreign = (pathlib.Path(self.cluster.dir, name, "ca.crt") for name in ("pki", "x"))
        bundle = own.read_text()
        self.must("POST", TOPICS, named("t"))
        self.must("POST", f"{CORE}/serviceaccounts", named("signer"))
        self.bind("ServiceAccount", "signer")
        self.create_access_key("leaked")
        self.cluster.wait_equal()
        for _ in range(8):  # each API thread first waits for a read index
            self.assertEqual(self.send(root, "GET", "/api").getresponse().status, 200)

        self.cluster.relay.isolate(self.follower.name)
        self.must("DELETE", f"{CORE}/serviceaccounts/deleted")
        self.must("POST", REVOKED, {"identity": "user/root"})
        self.must("DELETE", f"{CORE}/secrets/key")
        self.create_access_key("rotated")
        self.wait_stale()
        event = {"specversion": "1.0", "id": "1", "source": "s", "type": "t"}
        requests = {
            "CA": self.send(root, "POST", "/tutti/v1/ca", {"bundle": bundle + foreign.read_text()}),
            "token": self.send(root, "POST", "/tutti/v1/tokens", {"role": "server", "name": "x"}),
            "revocation": self.send(root, "POST", REVOKED, {"identity": "user/victim"}),
            "event": self.send(bearer, "POST", f"{TOPICS}/t/publish", event, EVENT),
        }
        signed = self.send_signed("leaked")
        self.cluster.relay.heal()

        self.assert_denied(requests)
        self.assertIn(b"UnrecognizedClientException", signed.getresponse().read())
        self.cluster.wait_equal()
        self.assertEqual(own.read_text(), bundle)
        self.assertEqual(self.must("GET", "/tutti/v1/tokens")["tokens"], [])
        self.assertNotIn("victim", str(self.must("GET", REVOKED)))

    def test_a_suspended_leader_catches_up(self):
        """A JSON Patch of a Secret waits for its audit record, and the server catches up then."""
        bearer = self.create_clients()["deleted"][1]
        self.must("POST", f"{CORE}/secrets", named("s", stringData={"k": "v"}))
        patch = [{"op": "add", "path": "/data/late", "value": ""}]
        calls = [("POST", f"{CORE}/configmaps", named(f"late-{i}"), {}) for i in range(4)]
        calls += [("PATCH", f"{CORE}/secrets/s", patch, JSON_PATCH)] * 4
        connections = [self.connect(self.leader.client("")) for _ in calls]
        for connection in connections:
            connection.request("GET", f"{CORE}/configmaps", headers=bearer)
            self.assertIn(b"items", connection.getresponse().read())

        self.leader.pause()
        self.admin = self.enterContext(self.follower.client())
        wait_for("a new leader",
                 lambda: self.follower.wait_status()["leader"] not in ("", self.leader.name))
        self.must("DELETE", f"{CORE}/serviceaccounts/deleted")
        self.wait_stale()
        for connection, (method, path, body, headers) in zip(connections, calls):
            connection.request(method, path, json.dumps(body),
                               {"Content-Type": "application/json", **bearer, **headers})
        self.leader.resume()
        self.assert_denied({f"{calls[i][0]} {i}": one for i, one in enumerate(connections)})

    def test_a_write_keeps_its_timeout(self):
        client = self.enterContext(self.follower.client())
        self.assertEqual(client.call("GET", f"{CORE}/configmaps").code, 200)
        self.cluster.relay.isolate(self.follower.name)
        self.wait_stale()
        started = time.monotonic()
        response = client.call("POST", f"{CORE}/configmaps?timeout=200ms", named("late"))
        administrative = client.call("POST", f"{REVOKED}?timeout=200ms", {"identity": "user/x"})
        self.assertLess(time.monotonic() - started, READ_INDEX_S - 1)
        self.assertEqual((response.code, administrative.code), (503, 503))
        self.assertIn("nothing was written", response.json["message"])


if __name__ == "__main__":
    run_tests(__doc__)
