#!/usr/bin/env python3
"""Tests that the peer port accepts only members of the current configuration.

A fake peer speaks the servers' protocol (raft/transport/transport_frame.h, proto/peer.proto) with
every kind of certificate that the cluster's CA issues.

Usage: peers_test.py [--seed N] [unittest arguments]
"""
import json
import os
import random
import shutil
import socket
import ssl
import struct
import subprocess
import sys
import time
import unittest

from cluster import HANG_S, Cluster, Settings, run_tests, wait_for
from ctl_test import reissue
from workload import PATH, configmap

VERSION = 5  # protocol version in the hello
HELLO, ACCEPT, REMOVED, MESSAGE = 0, 1, 2, 8  # frame types
REQUEST_VOTE, APPEND_ENTRIES, TIMEOUT_NOW = 2, 4, 6  # message types
READ_INDEX, FORWARD, CHANGE = 9, 11, 13
UNKNOWN_ID = 1 << 40  # above every ID ever assigned
FAR_TERM = 1 << 30  # a term that no real server reaches
FLOOD_S = 300  # longer than any test
TRANSIENT_CAUSES = ("voters would be reachable", "its own removal", "change is in progress")
HERE = os.path.dirname(os.path.abspath(__file__))


def checksum(data):
    """Returns the CRC-32C of `data`."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 * (crc & 1))
    return crc ^ 0xFFFFFFFF


def varint(value):
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes(out) + bytes([value])


def field(number, value):
    """Encodes a protobuf field that holds an integer or bytes."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


# Claims more entries for the receiver than it has, which would stop it.
FALSE_WATERMARK = field(23, FAR_TERM)


def change_membership(cluster, what, name, **more):
    """Makes a membership change, retrying after an election or while a voter is slow to respond."""
    repeated_code = 404 if what == "remove" else 409  # if an earlier attempt took effect
    is_outcome_unknown = False

    def changed():
        nonlocal is_outcome_unknown
        with cluster.leader().client() as client:
            if client.call("GET", f"{PATH}?limit=1").code != 200:  # commits an earlier attempt
                return False
            response = client.call("POST", f"/tutti/v1/cluster/{what}", {"name": name, **more})
        is_outcome_unknown |= response.code >= 500
        if response.code >= 500 or any(cause in response.text for cause in TRANSIENT_CAUSES):
            return False
        is_repeated = is_outcome_unknown and response.code == repeated_code
        assert response.code == 200 or is_repeated, f"{what} {name}: {response.text}"
        return True

    wait_for(f"the membership change: {what} {name}", changed)


class Peer:
    """A connection to a server's peer port. `hello_reply` is the reply's frame type, or None."""

    def __init__(self, cluster, certificate, member_id, server):
        status = server.wait_status()
        self.cluster_id = status["clusterId"].encode()
        context = ssl.create_default_context(cafile=f"{cluster.pki}/ca.crt")
        context.check_hostname = False
        context.load_cert_chain(f"{certificate}.crt", f"{certificate}.key")
        context.set_alpn_protocols(["tutti-raft/1"])
        hello = struct.pack("<IQQQQBB", VERSION, member_id, status["selfId"], 4711, 0, 0,
                            len(self.cluster_id)) + self.cluster_id  # fmt: skip
        self.hello_reply = None
        plain = socket.create_connection(("127.0.0.1", server.peer_port), timeout=HANG_S)
        self.socket = context.wrap_socket(plain, do_handshake_on_connect=False)
        try:
            self.socket.do_handshake()
            self.send_frame(HELLO, hello)
            head = self.socket.recv(12)
            self.hello_reply = head[4] if len(head) == 12 else None
        except OSError:
            pass  # equivalent to a rejection

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def send_frame(self, kind, payload):
        head = struct.pack("<IB3x", len(payload), kind)
        self.socket.sendall(head + struct.pack("<I", checksum(head + payload)) + payload)

    def send_message(self, kind, *fields, beside=b"", attachment=b""):
        """Sends a message, ignoring a closed connection."""
        mark = 0xCBF29CE484222325
        for byte in self.cluster_id:
            mark = (mark ^ byte) * 0x100000001B3 % 2**64
        body = b"".join(field(number, value) for number, value in fields)
        head = b"\x09" + struct.pack("<Q", mark) + field(kind, body) + beside
        try:
            self.send_frame(MESSAGE, struct.pack("<I", len(head)) + head + attachment)
        except OSError:
            pass

    def forward(self, term, name):
        """Forwards a prepared transaction that creates a ConfigMap as the administrator."""
        item = json.dumps({**configmap(name, "forged"), "kind": "ConfigMap", "apiVersion": "v1"},
                          separators=(",", ":"))  # fmt: skip
        value = field(1, 1) + field(2, item.index('"metadata":{') + 12) + field(4, item.encode())
        put = field(1, 1) + field(2, f"o/core/configmaps/default/{name}".encode()) + field(3, value)
        transaction = field(2, put) + field(3, b"spiffe://tutti-test/user/admin")
        command = b"\x09" + struct.pack("<Q", int(time.time() * 1000)) + field(3, transaction)
        self.send_message(FORWARD, (1, term), (2, 1), (3, varint(5000)), (4, varint(len(command))),
                 attachment=command)  # fmt: skip

    def abuse(self, victim):
        """Sends messages that, if accepted, would depose the leader and remove a member."""
        self.send_message(APPEND_ENTRIES, (1, FAR_TERM))
        self.send_message(REQUEST_VOTE, (1, FAR_TERM), (2, FAR_TERM), (3, FAR_TERM), (4, 1))
        self.send_message(TIMEOUT_NOW, (1, FAR_TERM), (2, FAR_TERM), (3, FAR_TERM))
        self.send_message(READ_INDEX, (1, 1), beside=FALSE_WATERMARK)
        self.send_message(CHANGE, (1, 1), (2, 5000), (3, 2), (4, victim))


class PeersTest(unittest.TestCase):
    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")
        self.cluster = Cluster()
        self.addCleanup(lambda: self.cluster.__exit__(None))
        self.cluster.start()

    def must(self, what, name, **more):
        change_membership(self.cluster, what, name, **more)

    def certificate(self, role, name):
        self.cluster.issue(role, name)
        return f"{self.cluster.pki}/{name}"

    def id_of(self, name):
        members = wait_for("members", lambda: self.cluster.leader().status().get("members"))
        return next((m["id"] for m in members if m["name"] == name), 0)

    def exists(self, name):
        with self.cluster.leader().client() as client:
            return client.call("GET", f"{PATH}/{name}").code == 200

    def assert_ignored(self, certificate, member_id, replies=(None,)):
        """Asserts that every server rejects the peer and that its messages have no effect."""
        leader = self.cluster.leader()
        term = leader.wait_status()["term"]
        victim = next(s for s in self.cluster.running() if s is not leader)
        for server in self.cluster.running():
            with Peer(self.cluster, certificate, member_id, server) as peer:
                description = f"{certificate} as {member_id} at {server.name}"
                self.assertIn(peer.hello_reply, replies, description)
                peer.abuse(self.id_of(victim.name))
                peer.forward(term, "forged")
        with leader.client() as client:  # queued behind those messages on the leader
            item = configmap(f"after-{self.rng.randrange(1 << 32)}", "1")
            response = client.call("POST", PATH, item)
        self.assertEqual(response.code, 201, response.text)
        self.assertFalse(self.exists("forged"))
        self.assertLess(leader.wait_status()["term"], FAR_TERM)
        self.assertNotEqual(self.id_of(victim.name), 0)


class NonMembers(PeersTest):
    def test_certificate_alone_does_not_grant_membership(self):
        outsider = self.certificate("server", "outsider")
        member_id = self.id_of("s2")
        for certificate, claimed in (
            (outsider, UNKNOWN_ID), (outsider, member_id), (f"{self.cluster.pki}/s1", member_id),
            (f"{self.cluster.pki}/s2", UNKNOWN_ID), (f"{self.cluster.pki}/admin", member_id),
            (self.certificate("agent", "n1"), member_id),
        ):  # fmt: skip
            self.assert_ignored(certificate, claimed)

    def test_non_voter_forwards_writes_but_cannot_lead(self):
        non_voter = self.certificate("server", "s4")
        self.must("members", "s4", peerAddress="127.0.0.1:1")

        def forwarded(name, is_abusive):
            """Forwards a write to the leader. Returns False if an election discarded it."""
            leader = self.cluster.leader()
            term = leader.wait_status()["term"]

            def is_deposed():
                status = leader.wait_status()
                self.assertLess(status["term"], FAR_TERM)
                return (status["state"], status["term"]) != ("leader", term)

            with Peer(self.cluster, non_voter, self.id_of("s4"), leader) as peer:
                self.assertEqual(peer.hello_reply, ACCEPT)
                if is_abusive:
                    peer.send_message(APPEND_ENTRIES, (1, FAR_TERM))
                    peer.send_message(REQUEST_VOTE, (1, FAR_TERM), (2, FAR_TERM), (3, FAR_TERM),
                                      (4, 1))  # fmt: skip
                    peer.send_message(READ_INDEX, (1, 1), beside=FALSE_WATERMARK)
                peer.forward(term, name)  # commits only if the leader is still in this term
                wait_for(f"{name} or an election", lambda: is_deposed() or self.exists(name))
            return self.exists(name)

        wait_for("its transaction", lambda: forwarded("forwarded", False))
        wait_for("its last transaction", lambda: forwarded("last", True))
        for server in self.cluster.first:
            self.assertLess(server.wait_status()["term"], FAR_TERM)

    def test_removed_member_is_ignored_and_revoked(self):
        non_voter = self.certificate("server", "s4")
        self.must("members", "s4", peerAddress="127.0.0.1:1")
        member_id = self.id_of("s4")
        self.must("remove", "s4")
        for server in self.cluster.first:  # a follower accepts s4 until it applies the removal
            server.wait_ready()
        self.assert_ignored(non_voter, member_id, (None, REMOVED))
        with self.cluster.leader().client() as client:
            revoked = client.call("GET", "/tutti/v1/certificates/revoked").json["identities"]
        self.assertIn("server/s4", [r["identity"] for r in revoked])
        for server in self.cluster.first:  # discard all in-memory state
            server.kill()
        for server in self.cluster.first:
            server.start()
        for server in self.cluster.first:
            server.wait_ready()
        self.assert_ignored(non_voter, member_id, (None, REMOVED))
        # Add the name again: the old certificate stays revoked, and a new one is valid.
        kept = f"{self.cluster.dir}/old"
        for end in ("crt", "key"):
            shutil.copy(f"{non_voter}.{end}", f"{kept}.{end}")
        self.must("members", "s4", peerAddress="127.0.0.1:1")
        self.assert_ignored(kept, self.id_of("s4"))
        reissue(self.cluster, "s4")
        with Peer(self.cluster, non_voter, self.id_of("s4"), self.cluster.leader()) as peer:
            self.assertEqual(peer.hello_reply, ACCEPT)

    def flood(self, server):
        """Floods the server's peer port until the test ends."""
        command = [sys.executable, f"{HERE}/abuse.py", "silent_peers", str(server.peer_port),
                   self.cluster.pki, str(FLOOD_S)]  # fmt: skip
        attacker = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.addCleanup(attacker.communicate)
        self.addCleanup(attacker.kill)
        self.assertEqual(attacker.stdout.readline(), "first hit\n")

    def test_restarted_member_connects_during_a_flood(self):
        leader = self.cluster.leader()
        other, restarted = [s for s in self.cluster.first if s is not leader]
        restarted.kill()
        for server in self.cluster.running():
            self.flood(server)
        restarted.start(wait=True)
        self.flood(restarted)
        other.kill()  # the restarted member is now needed for a quorum
        with restarted.client() as client:
            wait_for("a write", lambda: client.call("POST", PATH, configmap(
                f"x-{self.rng.randrange(1 << 32)}", "1")).code == 201)  # fmt: skip

    def test_unreachable_peer_addresses_are_rejected(self):
        def add(server, address):
            """Returns the response, or None during an election: the leader checks the address."""
            with server.client() as client:
                response = client.call("POST", "/tutti/v1/cluster/members",
                                       {"name": "s4", "peerAddress": address})  # fmt: skip
            return response if response.code < 500 else None

        for address in ("nonsense", "10.0.0.4", "10.0.0.4:0", "0.0.0.0:7443", "https://s4:7443"):
            for server in self.cluster.running():
                response = wait_for("the leader's response", lambda: add(server, address))
                self.assertEqual(response.code, 400, response.text)
                self.assertIn("use HOST:PORT", response.text)


class Offline(PeersTest):
    def join(self, name):
        server = self.cluster.add_server(name)
        self.must("members", name, peerAddress=server.peer_address)
        leader = self.cluster.leader()
        server.membership = ["--join", f"https://127.0.0.1:{leader.api_port}"]
        server.start()
        # Restart it before it has a log that lists its peers.
        wait_for("its directory", lambda: os.path.isdir(f"{server.data_dir}/member"))
        server.kill()
        server.start()
        self.must("promote", name)
        server.wait_ready()
        return server

    def test_server_whose_peers_were_all_replaced_finds_the_new_ones(self):
        away, *replaced = self.cluster.first
        away.kill()
        newer = []
        for number, server in enumerate(replaced):
            newer.append(self.join(f"s{4 + number}"))
            self.must("remove", server.name)
            server.kill()
        away.membership = ["--join", f"https://127.0.0.1:{newer[0].api_port}"]
        away.start(wait=True)
        newer[0].kill()  # the returned server is now needed for a quorum
        self.assert_writes(away)

    def test_returning_server_finds_a_newer_member_without_a_leader(self):
        """Two of three voters must elect a leader, but one does not know of the other."""
        stays = self.cluster.leader()
        away, replaced = [s for s in self.cluster.first if s is not stays]
        away.kill()
        newer = self.join("s4")
        self.must("remove", replaced.name)
        for server in (replaced, stays, newer):
            server.kill()
        newer.start()
        away.membership = ["--join", f"https://127.0.0.1:{newer.api_port}"]
        away.start(wait=True)
        self.assert_writes(away)

    def assert_writes(self, server):
        with server.client() as client:
            wait_for("a write", lambda: client.call("POST", PATH, configmap(
                f"x-{self.rng.randrange(1 << 32)}", "1")).code == 201)  # fmt: skip


if __name__ == "__main__":
    run_tests(__doc__)
