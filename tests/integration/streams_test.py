#!/usr/bin/env python3
"""Tests that a tenant that stops reading or sending cannot block or exhaust an API thread.

Usage: streams_test.py [--seed N] [unittest arguments]
"""
import contextlib
import socket
import ssl
import struct
import unittest

from abuse import (DATA, END_HEADERS, END_STREAM, HEADERS, PING, PREFACE, RST_STREAM, SETTINGS,
                   Attack, frame, request_block)  # fmt: skip
from cluster import HANG_S, Cluster, run_tests, wait_for

NS = "/api/v1/namespaces/default"
BINDINGS = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings"
WINDOW_UPDATE, INITIAL_WINDOW_SIZE, WINDOW_MAX = 8, 4, (1 << 31) - 1
PROBE = frame(PING, 0, 0, b"12345678")


def literal(name, value):
    """Returns a header field without indexing. The size is an HPACK integer with a 7-bit prefix."""
    size, rest = bytes([min(len(value), 127)]), len(value) - 127
    while rest >= 0:
        size += bytes([rest & 127 | (128 if rest > 127 else 0)])
        rest = rest >> 7 if rest > 127 else -1
    return b"\x00" + bytes([len(name)]) + name.encode() + size + value.encode()


def frames(sock):
    """Yields the type, stream and payload of each frame until the connection ends."""
    with sock.makefile("rb") as file, contextlib.suppress(ConnectionError):
        while len(head := file.read(9)) == 9:
            yield head[3], int.from_bytes(head[5:]), file.read(int.from_bytes(head[:3]))


def kernel_bytes(port):
    """Returns the bytes in the queues of the sockets that are connected to a local port."""
    with open("/proc/net/tcp", encoding="ascii") as handle:
        queues = {row[1]: row[4] for row in map(str.split, handle)
                  if row[2] == f"0100007F:{port:04X}"}  # fmt: skip
    return sum(int(size, 16) for pair in queues.values() for size in pair.split(":"))


class Streams(unittest.TestCase):
    def setUp(self):
        cluster = self.cluster = self.enterContext(Cluster(count=1, options=("--api-threads", "1")))
        self.server = cluster.servers["s1"]
        cluster.issue("user", "mallory")
        wait_for("the namespace", lambda: cluster.call("GET", NS, codes=(200, 404)).get("spec"))
        cluster.call("POST", f"{NS}/serviceaccounts", {"metadata": {"name": "bot"}}, codes=(201,))
        subjects = [{"kind": "User", "name": "mallory"},
                    {"kind": "ServiceAccount", "name": "bot", "namespace": "default"}]  # fmt: skip
        role = {"kind": "ClusterRole", "name": "edit"}
        binding = {"metadata": {"name": "edit"}, "roleRef": role, "subjects": subjects}
        cluster.call("POST", BINDINGS, binding, codes=(201,))
        token = cluster.call("POST", f"{NS}/serviceaccounts/bot/token", {}, codes=(201,))
        self.bearer = literal("authorization", f"Bearer {token['status']['token']}")

    def connect(self, window, user="mallory"):
        sock = Attack(self.server.api_port, self.cluster.pki, 0).tls(user=user)
        self.enterContext(sock).settimeout(HANG_S)
        settings = frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, window))
        sock.sendall(PREFACE + settings + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        return sock

    def create_large(self, count):
        for i in range(count):
            body = {"metadata": {"name": f"c{i}"}, "data": {"k": "x" * 1000000}}
            self.cluster.call("POST", f"{NS}/configmaps", body, codes=(201,))

    def peak_mib(self):
        with open(f"/proc/{self.server.pid}/status", encoding="ascii") as handle:
            return int(next(x for x in handle if x.startswith("VmHWM")).split()[1]) // 1024

    def test_a_response_is_aborted_while_the_connection_is_full(self):
        self.create_large(12)
        stalled, witness = self.connect(WINDOW_MAX, ""), self.connect(WINDOW_MAX, "")
        for sock, path in ((stalled, "configmaps"), (witness, "secrets?watch=1")):
            block = request_block(f"{NS}/{path}") + self.bearer
            sock.sendall(frame(HEADERS, END_STREAM | END_HEADERS, 1, block))
        output, events = frames(stalled), frames(witness)
        for source in (output, events):
            next(kind for kind, _, _ in source if kind == HEADERS)
        self.cluster.call("DELETE", f"{NS}/serviceaccounts/bot")
        next(kind for kind, _, _ in events if kind in (DATA, RST_STREAM))  # both are now revoked
        self.assertIn(RST_STREAM, (kind for kind, _, _ in output))
        self.cluster.call("GET", NS)

    def request_unread(self, path):
        """Sends 1,000 requests at once, and waits until each has started or failed."""
        self.create_large(2)
        block, before = request_block(path), self.peak_mib()
        socks = [self.connect(0) for _ in range(4)]
        for sock in socks:
            sock.sendall(b"".join(frame(HEADERS, END_STREAM | END_HEADERS, stream, block)
                                  for stream in range(1, 500, 2)))  # fmt: skip
        for sock in socks:
            streams = set()
            for kind, stream, _ in frames(sock):
                streams |= {stream} if kind in (HEADERS, RST_STREAM) else set()
                if len(streams) == 250:
                    break
        self.assertLess(self.peak_mib() - before, 600)  # over 1,300 without a limit
        self.cluster.call("GET", f"{NS}/configmaps/c0")

    def test_unread_responses_are_bounded(self):
        self.request_unread(f"{NS}/configmaps?limit=1")

    def test_unread_streams_are_bounded(self):
        self.request_unread(f"{NS}/configmaps")

    def test_incomplete_requests_are_bounded(self):
        first = b"\x40" + literal("impersonate-user", "x" * 4000)[1:]  # enters the dynamic table
        for _ in range(100):
            sock = self.connect(0)
            blocks = [request_block(NS) + (b"" if i else first) + b"\xbe" * 6 for i in range(250)]
            sock.sendall(b"".join(frame(HEADERS, END_HEADERS, 2 * i + 1, block)
                                  for i, block in enumerate(blocks)) + PROBE)  # fmt: skip
            if any(kind == RST_STREAM for kind in self.until_ping(sock)):
                return
        self.fail(f"the server holds all requests, in {self.peak_mib()} MiB")

    def until_ping(self, sock):
        for kind, _, _ in frames(sock):
            if kind == PING:
                return
            yield kind

    def test_unread_resets_end_the_connection(self):
        sock = self.connect(0, "")
        with self.assertRaises(OSError, msg="the server queues all resets"):
            for first in range(1, 6000000, 20000):
                sock.sendall(b"".join(frame(HEADERS, END_STREAM | END_HEADERS, stream, b"\x82")
                                      for stream in range(first, first + 20000, 2)))  # fmt: skip

    def test_unfinished_bodies_leave_space_for_others(self):
        """The ServiceAccounts and the user of one tenant could together hold all 256 MiB."""
        post = b"\x83" + request_block(f"{NS}/configmaps")[1:]
        for i in range(4):
            name = f"{NS}/serviceaccounts"
            self.cluster.call("POST", name, {"metadata": {"name": f"b{i}"}}, codes=(201,))
            token = self.cluster.call("POST", f"{name}/b{i}/token", {}, codes=(201,))
            value = f"Bearer {token['status']['token']}"
            bearer = literal("authorization", value) if i < 3 else b""
            for _ in range(4):
                sock = self.connect(WINDOW_MAX, "" if bearer else "mallory")
                for stream in range(1, 256, 2):
                    sock.sendall(frame(HEADERS, END_HEADERS, stream, post + bearer))
                    sock.sendall(frame(DATA, 0, stream, b"x" * 16384) * 8)
                sock.sendall(PROBE)
                list(self.until_ping(sock))
        self.create_large(1)

    def create_silent_pod(self):
        """Creates a pod on a node whose agent never responds. Returns the agent's socket."""
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        port = listener.getsockname()[1]
        status = {"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
                  "daemonEndpoints": {"kubeletEndpoint": {"Port": port}}}  # fmt: skip
        node = {"metadata": {"name": "n"}}
        self.cluster.call("POST", "/api/v1/nodes", node, codes=(201,))
        self.cluster.call("PUT", "/api/v1/nodes/n/status", {**node, "status": status})
        spec = {"nodeName": "n", "serviceAccountName": "bot",
                "containers": [{"name": "c", "image": "i"}]}  # fmt: skip
        pod = {"metadata": {"name": "p"}, "spec": spec}
        self.cluster.call("POST", f"{NS}/pods", pod, codes=(201,))
        return listener

    def open_tunnel(self, path, headers, body=b""):
        """Sends a request for a pod, and returns the connections of the client and the agent."""
        listener = self.create_silent_pod()
        listener.settimeout(HANG_S)
        self.cluster.issue("agent", "n")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{self.cluster.pki}/n.crt", f"{self.cluster.pki}/n.key")
        context.set_alpn_protocols(["http/1.1"])
        client = socket.create_connection(("127.0.0.1", self.server.api_port), HANG_S)
        client = self.cluster.context("mallory").wrap_socket(client, server_hostname="localhost")
        head = f"POST {NS}/pods/p/{path} HTTP/1.1\r\nHost: a\r\n{headers}\r\n\r\n"
        self.enterContext(client).sendall(head.encode() + body)
        agent = self.enterContext(context.wrap_socket(listener.accept()[0], server_side=True))
        agent.recv(65536)
        agent.sendall(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
        return client, agent

    def test_a_stalled_session_has_small_socket_buffers(self):
        client, agent = self.open_tunnel("attach", "Connection: Upgrade\r\nUpgrade: SPDY/3.1")
        self.assertIn(b" 101 ", client.recv(65536))
        for sock in (client, agent):
            sock.settimeout(0.5)
            self.assertRaises(TimeoutError, sock.sendall, bytes(64 << 20))
        self.assertLess(kernel_bytes(agent.getsockname()[1]), 512 << 10)

    def test_a_cancelled_proxy_request_leaves_nothing_in_the_kernel(self):
        client, agent = self.open_tunnel("proxy/", "Content-Length: 2000000", bytes(2000000))
        port = agent.getsockname()[1]
        wait_for("the body is queued", lambda: kernel_bytes(port) > 16 << 10)
        client.close()
        wait_for("the body is discarded", lambda: kernel_bytes(port) == 0)

    def first_error(self, path, bearer, connections):
        """Sends 256 requests on each connection, and returns the first body of the last one."""
        block = request_block(f"{NS}/pods/p/{path}") + bearer
        for left in reversed(range(connections)):
            sock = self.connect(WINDOW_MAX, "" if bearer else "mallory")
            sock.sendall(b"".join(frame(HEADERS, END_STREAM | END_HEADERS, stream, block)
                                  for stream in range(1, 512, 2)) + PROBE)  # fmt: skip
            if left > 0:  # the server has read this connection's requests before the next one's
                list(self.until_ping(sock))
        return next(payload for kind, _, payload in frames(sock) if kind == DATA)

    def test_one_tenant_cannot_take_all_sessions(self):
        self.create_silent_pod()
        self.assertIn(b"of them yours", self.first_error("proxy/", b"", 3))
        self.assertIn(b"of them yours", self.first_error("proxy/", self.bearer, 2))

    def test_one_namespace_cannot_take_all_log_streams_to_a_node(self):
        self.create_silent_pod()
        self.assertIn(b"has used its share", self.first_error("log", b"", 1))

    def test_a_claim_cannot_inflate_its_volume(self):
        spec = {"accessModes": ["ReadWriteOnce"] * 17, "resources": {"requests": {"storage": "1"}}}
        claim = {"metadata": {"name": "c"}, "spec": spec}
        self.cluster.call("POST", f"{NS}/persistentvolumeclaims", claim, codes=(422,))


if __name__ == "__main__":
    run_tests(__doc__)
