"""Tests that the pods of a user with the role `edit` cannot harm their node or other namespaces."""
import base64
import contextlib
import errno
import hashlib
import io
import itertools
import json
import os
import re
import shutil
import signal
import socket
import socketserver
import struct
import subprocess
import sys
import tarfile
import threading
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

import lan  # noqa: E402
from cluster import HANG_S, ROOT, SKIP, Cluster, run_tests, wait_for  # noqa: E402
from network_test import pod  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402

TENANT = {"Impersonate-User": "tenant"}
RBAC = "rbac.authorization.k8s.io"
SLEEP = "exec sleep 1000"
PULL_SHARE = 24
IMAGE_NAMES = 256
LOGIN = base64.b64encode(b"user:secret").decode()
DNS = ("10.96.0.10", 53)
QUERY = b"\0\7\1\0\0\1\0\0\0\0\0\0\7cluster\5local\0\0\1\0\1"
OVERLAY = 8473  # the UDP port and the VXLAN network identifier
MORE_FRAGMENTS = 0x2000
SNAT_RESERVED = range(1024, 32768)
PRESERVED_PORT = 20000


def with_checksum(data, offset):
    checksum = -sum(struct.unpack(f"!{len(data) // 2}H", data)) % 0xFFFF
    return data[:offset] + struct.pack("!H", checksum) + data[offset + 2 :]


def ip_packet(source, target, protocol, payload, fragment=0):
    """Returns an IPv4 packet. `fragment` holds the identification, flags and fragment offset."""
    header = struct.pack("!BBHIBBH4s4s", 0x45, 0, 20 + len(payload), fragment, 64, protocol, 0,
                         socket.inet_aton(source), socket.inet_aton(target))  # fmt: skip
    return with_checksum(header, 10) + payload


def udp_packet(source, target, port, payload):
    """Returns an IPv4 packet with a UDP datagram."""
    udp = struct.pack("!4H", port, port, 8 + len(payload), 0)
    return ip_packet(source, target, socket.IPPROTO_UDP, udp + payload)


class Registry(socketserver.BaseRequestHandler):
    """Announces a manifest for every image, and never sends it."""

    def handle(self):
        while (request := self.request.recv(65536)).startswith((b"HEAD", b"GET")):
            self.request.sendall(
                b"HTTP/1.1 200 OK\r\nContent-Type: application/vnd.oci.image.manifest.v1+json\r\n"
                b"Content-Length: 100\r\nDocker-Content-Digest: sha256:%s\r\n\r\n"
                % hashlib.sha256(request).hexdigest().encode())  # fmt: skip
        if request:  # a TLS handshake
            self.request.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")


def digest_of(blob):
    return f"sha256:{hashlib.sha256(blob).hexdigest()}"


class PrivateRegistry(socketserver.BaseRequestHandler):
    """Serves the server's `blobs`, by tag or digest, to clients that send LOGIN."""

    def handle(self):
        while (request := self.request.recv(65536)).startswith((b"HEAD", b"GET")):
            blob = self.server.blobs.get(request.split()[1].decode().rpartition("/")[2])
            if LOGIN.encode() not in request or blob is None:
                self.request.sendall(b"HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n"
                                     b'WWW-Authenticate: Basic realm="test"\r\n\r\n')  # fmt: skip
                continue
            body = blob if request.startswith(b"GET") else b""
            self.request.sendall(
                b"HTTP/1.1 200 OK\r\nContent-Type: application/vnd.oci.image.manifest.v1+json\r\n"
                b"Content-Length: %d\r\nDocker-Content-Digest: %s\r\n\r\n%s"
                % (len(blob), digest_of(blob).encode(), body))  # fmt: skip
        if request:  # a TLS handshake
            self.request.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")


def private_blobs(padding=b" "):
    """Returns the blobs of the preloaded BusyBox image (tag `copy`) and of a variant (`own`)."""
    with tarfile.open(f"{ROOT}/build/images/sys.tar") as archive:
        files = [archive.extractfile(member).read() for member in archive if member.isfile()]
        index = json.load(archive.extractfile("./index.json"))
    blobs = {digest_of(blob): blob for blob in files}
    blobs["copy"] = next(blobs[entry["digest"]] for entry in index["manifests"]
                         if "busybox" in entry["annotations"].values())  # fmt: skip
    manifest = json.loads(blobs["copy"])
    config = blobs[manifest["config"]["digest"]] + padding
    manifest["config"].update(digest=digest_of(config), size=len(config))
    own = json.dumps(manifest).encode()
    return {**blobs, "own": own, digest_of(own): own, digest_of(config): config}


def layerless_blobs(tag, config):
    """Returns the blobs of an image that containerd stores before it fails to unpack it."""
    kind = "application/vnd.oci.image"
    manifest = json.dumps({"schemaVersion": 2, "layers": [], "config": {
        "mediaType": f"{kind}.config.v1+json", "digest": digest_of(config), "size": len(config),
    }}).encode()  # fmt: skip
    return {tag: manifest, digest_of(manifest): manifest, digest_of(config): config}


def write_archive(path, name, blobs):
    """Writes an OCI archive in which the manifest `own` of `blobs` has the image name `name`."""
    index = {"schemaVersion": 2, "manifests": [{
        "mediaType": "application/vnd.oci.image.manifest.v1+json", "size": len(blobs["own"]),
        "digest": digest_of(blobs["own"]), "annotations": {"io.containerd.image.name": name},
    }]}  # fmt: skip
    files = {f"blobs/{digest_of(blob).replace(':', '/')}": blob for blob in blobs.values()}
    files["index.json"] = json.dumps(index).encode()
    files["oci-layout"] = b'{"imageLayoutVersion":"1.0.0"}'
    with tarfile.open(path, "w") as archive:
        for file, content in files.items():
            member = tarfile.TarInfo(file)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))


class TenantPodsTest(unittest.TestCase):
    """The tenant has the namespace `tenant`. Other pods are in `default`."""

    @classmethod
    def setUpClass(cls):
        cls.lan = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(address=lan.HUB))
        cls.nodes = cls.enterClassContext(Nodes(cls.cluster, 2, cls.lan))
        cls.call("POST", "/api/v1/namespaces", {"metadata": {"name": "tenant"}})
        cls.call("POST", f"/apis/{RBAC}/v1/namespaces/tenant/rolebindings", {
            "metadata": {"name": "edit"},
            "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "edit"},
            "subjects": [{"apiGroup": RBAC, "kind": "User", "name": "tenant"}]})  # fmt: skip
        cls.create("default", pod("victim", "n2", SLEEP))
        cls.victim = cls.wait_running("default", "victim")
        cls.create("tenant", pod("attacker", "n1", SLEEP))
        cls.attacker = cls.wait_running("tenant", "attacker")

    @classmethod
    def call(cls, method, path, body=None, headers=None):
        with cls.cluster.pooled_client() as client:
            response = client.call(method, path, body, headers)
        assert response.code < 300, response.text
        return response.json

    @classmethod
    def create(cls, namespace, manifest):
        headers = TENANT if namespace == "tenant" else None
        cls.call("POST", f"/api/v1/namespaces/{namespace}/pods", manifest, headers)

    @classmethod
    def wait_running(cls, namespace, name):
        """Returns the pod's network namespace once its container runs."""

        def running():
            found = cls.call("GET", f"/api/v1/namespaces/{namespace}/pods/{name}")
            return found["status"].get("phase") == "Running" and found

        found = wait_for(f"pod {name} runs", running, HANG_S, 0.1)
        container = found["status"]["containerStatuses"][0]["containerID"].split("//")[1]
        pid = cls.nodes[found["spec"]["nodeName"]].tasks()[container]
        return lan.Place(name, found["status"]["podIP"], ["nsenter", f"--net=/proc/{pid}/ns/net"])

    def test_pod_cannot_use_user_namespaces_landlock_or_keyrings(self):
        source = """
            #define _GNU_SOURCE
            #include <errno.h>
            #include <sched.h>
            #include <signal.h>
            #include <stdio.h>
            #include <sys/syscall.h>
            #include <unistd.h>
            #define SHOW(...) printf("%d ", syscall(__VA_ARGS__) < 0 ? errno : 0)
            int main(void) {
                SHOW(SYS_landlock_create_ruleset, 0, 0, 1);
                SHOW(SYS_clone3, 0, 0);
                SHOW(SYS_clone, CLONE_NEWUSER | CLONE_FS | SIGCHLD, 0); /* otherwise EINVAL */
                SHOW(SYS_unshare, CLONE_NEWUSER | CLONE_NEWNET);
                SHOW(SYS_personality, 0x0040000); /* only RuntimeDefault denies it */
                SHOW(SYS_add_key, 0, 0, 0, 0, 0); /* otherwise EFAULT */
                SHOW(SYS_request_key, 0, 0, 0, 0);
                SHOW(SYS_keyctl, -1); /* otherwise EOPNOTSUPP */
                SHOW(SYS_perf_event_open, 0, 0, 0, 0, -1L); /* otherwise EINVAL */
            }"""
        explicit = {"securityContext": {"seccompProfile": {"type": "RuntimeDefault"}}}
        for name, more, other in (("unset", {}, 0), ("explicit", explicit, errno.EPERM)):
            self.create("tenant", pod(name, "n1", SLEEP, **more))
            self.wait_running("tenant", name)
            status = self.call("GET", f"/api/v1/namespaces/tenant/pods/{name}")["status"]
            container = status["containerStatuses"][0]["containerID"].split("//")[1]
            program = f"/proc/{self.nodes['n1'].tasks()[container]}/root/tmp/calls"
            subprocess.run(["gcc", "-static", "-xc", "-o", f"{self.cluster.dir}/calls", "-"],
                           input=source, text=True, check=True)  # fmt: skip
            shutil.copy(f"{self.cluster.dir}/calls", program)
            self.assertEqual(self.nodes["n1"].execute(container, "/tmp/calls"),
                             f"{errno.ENOSYS} {errno.ENOSYS} {errno.EPERM} {errno.EPERM} {other} "
                             + f"{other or errno.ENOSYS} " * 3 + f"{errno.EPERM} ")
        with self.assertRaisesRegex(AssertionError, "Unconfined"):
            self.create("tenant", pod("unconfined", "n1", SLEEP, securityContext={
                "seccompProfile": {"type": "Unconfined"}}))  # fmt: skip

    def test_pod_cannot_inject_packets_into_the_overlay(self):
        with self.victim.inside():
            server = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        with self.attacker.inside():
            client = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        server.bind(("", 9))
        server.settimeout(HANG_S)
        node, victim = self.nodes["n2"].address, self.victim.address
        forged = udp_packet(self.attacker.address.rpartition(".")[0] + ".99", victim, 9, b"forged")
        ethernet = b"\x0a\x59" + socket.inet_aton(node) + b"\2\0\0\0\0\1\x08\0"
        for _ in range(3):
            client.sendto(struct.pack("!II", 8 << 24, OVERLAY << 8) + ethernet + forged,
                          (node, OVERLAY))  # fmt: skip
            client.sendto(b"genuine", (victim, 9))
            self.assertEqual(server.recv(100), b"genuine")

    @unittest.skipUnless(os.path.exists("/proc/sys/net/ipv6"), "the kernel has no IPv6")
    def test_pod_cannot_become_the_ipv6_router_of_its_node(self):
        node = self.nodes["n1"]
        wait_for("the pod has a link-local address",
                 lambda: lan.sh("ip -6 addr show eth0 -tentative", self.attacker.enter))
        with self.attacker.inside():  # containers have CAP_NET_RAW by default
            with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as raw:
                raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
                advertisement = struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 1800, 0, 0)
                raw.sendto(advertisement, ("ff02::1", 0, 0, socket.if_nametoindex("eth0")))
        self.assertEqual(lan.sh("ip -6 route show default", node.enter), "")

        # A restarted agent also protects the pods that an earlier version attached.
        link = lan.sh(f"ip route get {self.attacker.address}", node.enter).split()[2]
        setting = f"/proc/sys/net/ipv6/conf/{link}/disable_ipv6"
        node.agent.stop()
        lan.sh(f"echo 0 > {setting}", node.enter)
        node.agent.start()
        wait_for("IPv6 is disabled", lambda: lan.sh(f"cat {setting}", node.enter) == "1\n")

    def test_pod_cannot_fill_the_neighbour_table_of_its_node(self):
        node = self.nodes["n1"]
        with self.attacker.inside():
            raw = self.enterContext(socket.socket(socket.AF_PACKET, socket.SOCK_RAW))
            raw.bind(("eth0", 0x806))
        raw.settimeout(HANG_S)
        mac = raw.getsockname()[4]
        head = b"\xff" * 6 + mac + struct.pack("!HHHBBH", 0x806, 1, 0x800, 6, 4, 1) + mac
        for sender in ("172.30.0.1", self.attacker.address):
            raw.send(head + socket.inet_aton(sender) + bytes(6) + socket.inet_aton(node.address))
        self.assertEqual(socket.inet_ntoa(raw.recv(100)[38:42]), self.attacker.address)
        self.assertEqual(lan.sh("ip neighbour show 172.30.0.1", node.enter), "")

    def test_pod_cannot_hold_neighbour_entries_by_bypassing_its_routes(self):
        client = self.udp_socket(self.attacker)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
        client.sendto(b"", socket.MSG_DONTROUTE, ("172.30.0.2", 9))
        self.assertIn("NOARP", lan.sh("ip neighbour show 172.30.0.2 nud all", self.attacker.enter))

    def test_pod_cannot_send_from_the_unspecified_address(self):
        """No namespace would be charged for the connections that such packets create."""
        server = self.udp_socket(self.nodes["n1"].place)
        server.bind(("", 9))
        with self.attacker.inside():
            raw = self.enterContext(socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM))
        for source in ("0.0.0.0", self.attacker.address):
            raw.sendto(udp_packet(source, "255.255.255.255", 9, b""),
                       ("eth0", 0x800, 0, 0, b"\xff" * 6))  # fmt: skip
        self.assertEqual(server.recvfrom(100)[1][0], self.attacker.address)

    def test_pod_cannot_lower_the_path_mtu_between_nodes(self):
        node, peer = self.nodes["n1"], self.nodes["n2"].address
        with self.attacker.inside():
            raw = self.enterContext(socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_ICMP))
        raw.settimeout(HANG_S)
        echo_reply = ip_packet(node.address, peer, socket.IPPROTO_ICMP, bytes(8))
        too_big = struct.pack("!BBHHH", 3, 4, 0, 0, 600) + echo_reply
        for message in (too_big, b"\x08" + bytes(7)):  # the ping shows that both were processed
            raw.sendto(with_checksum(message, 2), (node.address, 0))
        raw.recv(100)
        self.assertNotIn("mtu", lan.sh(f"ip route get {peer}", node.enter))

    def test_pod_can_send_icmp_errors_only_about_its_own_connections(self):
        node, server = self.nodes["n1"], self.udp_socket(self.victim)
        with self.attacker.inside():
            raw = self.enterContext(socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_ICMP))
        server.bind((self.victim.address, 0))
        client = self.udp_socket(node.place)
        client.connect(server.getsockname())
        client.send(b"query")
        source = server.recvfrom(100)[1]
        udp = struct.pack("!4H", source[1], server.getsockname()[1], 8, 0)
        quoted = ip_packet(source[0], self.victim.address, socket.IPPROTO_UDP, udp)
        raw.sendto(with_checksum(b"\3\3" + bytes(6) + quoted, 2), (source[0], 0))
        server.sendto(b"response", source)
        self.assertEqual(client.recv(100), b"response")

        client.connect((self.attacker.address, 7))  # the pod is the server
        client.send(b"")
        self.assertRaises(ConnectionRefusedError, client.recv, 100)
        with self.udp_socket(self.attacker) as closed:  # the pod is the client
            closed.sendto(b"", server.getsockname())
        server.connect(server.recvfrom(100)[1])
        server.send(b"")
        self.assertRaises(ConnectionRefusedError, server.recv, 100)

    def test_large_ping_replies_do_not_use_up_the_fragments_of_a_namespace(self):
        node, client = self.nodes["n1"], self.udp_socket(self.attacker)
        with self.attacker.inside():
            raw = self.enterContext(socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_ICMP))
        server = self.udp_socket(node.place)
        server.bind((node.address, 0))
        for _ in range(100):
            raw.sendto(bytes(60000), (node.address, 0))  # type 0 is an echo reply
        client.sendto(bytes(60000), server.getsockname())
        self.assertEqual(len(server.recv(65536)), 60000)

    def test_incomplete_fragments_do_not_drop_the_datagrams_of_other_namespaces(self):
        self.create("tenant", pod("fragmenter", "n2", SLEEP))
        attacker, node = self.wait_running("tenant", "fragmenter"), self.nodes["n2"]
        with attacker.inside():
            raw = self.enterContext(socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_RAW))
        server = self.udp_socket(node.place)
        server.bind((node.address, 0))
        for source in (attacker.address, self.victim.address):
            for i in range(1, 5000):
                fragment = ip_packet(source, node.address, socket.IPPROTO_UDP, bytes(1400),
                                     i << 16 | MORE_FRAGMENTS)  # fmt: skip
                raw.sendto(fragment, (node.address, 0))
        self.udp_socket(self.victim).sendto(bytes(60000), server.getsockname())
        self.assertEqual(len(server.recv(65536)), 60000)
        wait_for("the drops are reported",
                 lambda: ("fragment_rate", "tenant") in self.throttled("n2"), HANG_S, 0.1)
        self.assertNotIn(("fragment_rate", "default"), self.throttled("n2"))

    def test_pod_cannot_queue_fragments_with_trailing_bytes(self):
        node = self.nodes["n1"]
        with self.attacker.inside():
            raw = self.enterContext(socket.socket(socket.AF_PACKET, socket.SOCK_RAW))
        server = self.udp_socket(node.place)
        server.bind(("", 9))
        header, vlan = struct.pack("!4H", 9, 9, 9, 0), b"\x81\0\0\0"
        frames = (b"", 1000), (vlan, 1000), (2 * vlan, 1000), (b"", 0)
        for i, (tags, trailer) in enumerate(frames):
            for fragment, payload in ((MORE_FRAGMENTS, header), (1, bytes([i]))):
                packet = ip_packet(self.attacker.address, "255.255.255.255", socket.IPPROTO_UDP,
                                   payload, i << 16 | fragment)  # fmt: skip
                raw.sendto(b"\xff" * 12 + tags + b"\x08\0" + packet + bytes(trailer), ("eth0", 0))
        self.assertEqual(server.recv(100), b"\3")

    def udp_socket(self, place):
        with place.inside():
            opened = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        opened.settimeout(HANG_S)
        return opened

    def throttled(self, node):
        """Returns the pairs of limit and namespace for which the node has dropped traffic."""
        with self.cluster.pooled_client() as client:
            text = client.call("GET", f"/api/v1/nodes/{node}/proxy/metrics/resource").text
        return set(re.findall(r'throttled_total{limit="(.*)",namespace="(.*)"}', text))

    def test_dns_flood_does_not_drop_the_queries_of_other_namespaces(self):
        self.create("tenant", pod("flooder", "n2", SLEEP))
        flooder = self.udp_socket(self.wait_running("tenant", "flooder"))
        victim = self.udp_socket(self.victim)

        def flood():
            for _ in range(5000):
                flooder.sendto(QUERY, DNS)
            victim.sendto(QUERY, DNS)
            self.assertEqual(victim.recv(512)[:2], QUERY[:2])
            flooder.sendto(bytes(2000), DNS)  # exceeds the limit however slow the machine is
            return self.throttled("n2")

        wait_for("the drops are reported", lambda: ("dns_rate", "tenant") in flood(), HANG_S, 0.2)
        self.assertEqual({namespace for _, namespace in self.throttled("n2")}, {"tenant"})

    @contextlib.contextmanager
    def nftables(self, rules, enter=()):
        lan.sh(f"nft 'table ip test {{ chain test {{ {rules}; }}; }}'", enter)
        try:
            yield
        finally:
            lan.sh("nft delete table ip test", enter)

    def start_tenant_pod(self, name):
        self.create("tenant", pod(name, "n2", SLEEP))
        self.addCleanup(self.call, "DELETE",
                        f"/api/v1/namespaces/tenant/pods/{name}?gracePeriodSeconds=1")  # fmt: skip
        return self.wait_running("tenant", name)

    def hold_snat_ports(self, place, kind, target, ports):
        """Opens a connection from each source port. Without a response, it stays tracked."""
        with self.nftables(f"type filter hook input priority 0; th dport {target[1]} drop"):
            with place.inside():
                for port in ports:
                    with socket.socket(type=kind | socket.SOCK_NONBLOCK) as client:
                        client.bind(("", port))
                        if client.connect_ex(target) == 0:
                            client.send(b"")

    def snat_ports(self, place, kind, target, count):
        """Opens `count` connections, and returns the source ports that their target sees."""
        is_tcp, ports = kind == socket.SOCK_STREAM, []
        with socket.create_server(target) if is_tcp else socket.socket(type=kind) as server:
            server.settimeout(HANG_S)
            if not is_tcp:
                server.bind(target)
            for _ in range(count):
                with place.inside():
                    client = self.enterContext(socket.socket(type=kind))
                client.settimeout(HANG_S)
                client.connect(target)
                client.send(b"x")
                received, (_, port) = server.accept() if is_tcp else server.recvfrom(1)
                if is_tcp:
                    received.close()
                ports.append(port)
        return ports

    def wait_crowded(self, protocol, target):
        command, enter = "nft list set ip tutti-n2 snat_crowded", self.nodes["n2"].enter
        element = f"{target[0]} . {protocol} . {target[1]}"
        wait_for("the destination is crowded", lambda: element in lan.sh(command, enter),
                 HANG_S, 0.1)  # fmt: skip

    def assert_reserved_ports(self, place, kind, target):
        ports = self.snat_ports(place, kind, target, 50)
        self.assertEqual([port for port in ports if port not in SNAT_RESERVED], [])

    def check_snat_flood(self, protocol, kind):
        target, flooder = (lan.OUTSIDE, 7000), self.start_tenant_pod(f"{protocol}-flooder")
        # The kernel reuses the mapping of a source port for other destinations.
        ports = (port for port in range(65535, 1023, -1) if port != PRESERVED_PORT)
        self.hold_snat_ports(flooder, kind, target, ports)
        self.wait_crowded(protocol, target)
        self.assert_reserved_ports(self.victim, kind, target)
        self.assert_reserved_ports(self.nodes["n2"].place, kind, target)
        wait_for("the limit is reported", lambda: ("snat_ports", "tenant") in self.throttled("n2"),
                 HANG_S, 0.1)  # fmt: skip
        self.assert_port_preserved(flooder, kind, (lan.HUB, 7000))

    def assert_port_preserved(self, place, kind, target):
        self.hold_snat_ports(place, kind, target, [PRESERVED_PORT])
        flow = f"src={place.address} dst={target[0]} sport={PRESERVED_PORT} dport={target[1]} "
        tracked = lan.sh(f"grep '{flow}' /proc/net/nf_conntrack", self.nodes["n2"].enter)
        self.assertIn(f"sport={target[1]} dport={PRESERVED_PORT} ", tracked)

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_busiest_namespace_keeps_its_source_ports(self):
        target, kind, busy = (lan.OUTSIDE, 7001), socket.SOCK_STREAM, self.start_tenant_pod("busy")
        self.hold_snat_ports(busy, kind, target, range(40000, 44000))
        self.wait_crowded("tcp", target)
        self.assert_reserved_ports(self.victim, kind, target)
        self.assert_port_preserved(busy, kind, target)

    def test_pod_cannot_exhaust_the_udp_snat_ports_of_its_node(self):
        self.check_snat_flood("udp", socket.SOCK_DGRAM)

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_pod_cannot_exhaust_the_tcp_snat_ports_of_its_node(self):
        self.check_snat_flood("tcp", socket.SOCK_STREAM)

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_pod_cannot_accumulate_snat_ports_below_the_rate_limit(self):
        target, kind = (lan.OUTSIDE, 7002), socket.SOCK_STREAM
        first, second = self.start_tenant_pod("hoarder-1"), self.start_tenant_pod("hoarder-2")
        # This rule bypasses the rate limit, at which the pods would need a minute.
        with self.nftables("type nat hook postrouting priority 99; tcp dport 7002 masquerade "
                           "fully-random", self.nodes["n2"].enter):  # fmt: skip
            for hoarder in first, second:
                self.hold_snat_ports(hoarder, kind, target, range(10000, 27000))
        self.hold_snat_ports(first, kind, target, range(2000, 3100))  # causes a scan
        self.wait_crowded("tcp", target)
        wait_for("the namespace is confined to the shared range",
                 lambda: self.snat_ports(second, kind, target, 1)[0] not in SNAT_RESERVED,
                 HANG_S, 0.1)  # fmt: skip
        self.assert_reserved_ports(self.victim, kind, target)

        self.call("PATCH", "/api/v1/namespaces/tenant/pods/hoarder-1",
                  {"spec": {"activeDeadlineSeconds": 1}},
                  {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("the namespace uses the reserved range again",
                 lambda: self.snat_ports(second, kind, target, 1)[0] in SNAT_RESERVED,
                 3 * HANG_S, 0.1)  # fmt: skip

    def test_pod_cannot_fill_the_connection_tracking_table(self):
        node = self.nodes["n2"]

        def read(name):
            return int(lan.sh(f"cat /proc/sys/net/netfilter/nf_conntrack_{name}", node.enter))

        if not 0 < (size := read("max")) <= 262144:
            self.skipTest("the table is too large to fill")
        timeout = "/proc/sys/net/netfilter/nf_conntrack_udp_timeout"
        self.addCleanup(lan.sh, f"echo {read('udp_timeout')} > {timeout}", node.enter)
        lan.sh(f"echo 3600 > {timeout}", node.enter)  # a slow machine also fills the table
        self.create("tenant", pod("filler", "n2", SLEEP))
        filler = self.wait_running("tenant", "filler")

        def fill():
            for client in (self.udp_socket(filler), self.udp_socket(filler)):
                for port in range(10000, 10000 + size // 32):
                    client.sendto(b"", (self.victim.address, port))
            return ("conntrack", "tenant") in self.throttled("n2")

        wait_for("the namespace is blocked", fill, 3 * HANG_S, 0.1)
        victim = self.udp_socket(self.victim)
        victim.sendto(QUERY, DNS)
        self.assertEqual(victim.recv(512)[:2], QUERY[:2])

        self.call("DELETE", "/api/v1/namespaces/tenant/pods/filler?gracePeriodSeconds=1")
        wait_for("the pod's entries are deleted", lambda: read("count") < size // 16,
                 3 * HANG_S, 0.1)  # fmt: skip
        wait_for("the namespace is unblocked",
                 lambda: not re.search(r'"conntrack/tenant" drop',
                                       lan.sh("nft list table ip tutti-n2", node.enter)),
                 HANG_S, 0.1)  # fmt: skip

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_pods_of_other_nodes_cannot_keep_the_connection_tracking_table_full(self):
        node = self.nodes["n2"]
        setting = "/proc/sys/net/netfilter/nf_conntrack_"
        if not 0 < (size := int(lan.sh(f"cat {setting}max"))) <= 262144:
            self.skipTest("the table is too large to fill")
        # Without its limit, the one other node can open as many connections as several.
        rule = lan.sh(f"nft -ae insert rule ip tutti-n1 arriving ip saddr {self.attacker.address} "
                      "accept", self.nodes["n1"].enter)  # fmt: skip
        self.addCleanup(lan.sh, "nft delete rule ip tutti-n1 arriving "
                        + re.search(r"handle \d+", rule)[0], self.nodes["n1"].enter)  # fmt: skip
        self.addCleanup(lan.sh, f"echo 30 > {setting}udp_timeout", node.enter)
        lan.sh(f"echo 3600 > {setting}udp_timeout", node.enter)
        lan.sh(f"echo 1 > {setting}udp_timeout", self.nodes["n1"].enter)
        self.addCleanup(lan.sh, f"echo 30 > {setting}udp_timeout", self.nodes["n1"].enter)
        self.create("tenant", pod("sink", "n2", SLEEP))
        sink = self.wait_running("tenant", "sink")
        self.addCleanup(self.call, "DELETE", "/api/v1/namespaces/tenant/pods/sink")
        self.create("default", pod("modest", "n1", SLEEP))
        modest = self.wait_running("default", "modest")
        self.udp_socket(modest).sendto(b"", (self.victim.address, 9))

        def count():
            return int(lan.sh(f"cat {setting}count", node.enter))

        def fill():
            client, before = self.udp_socket(self.attacker), count()
            for port in range(10000, 10000 + size // 32):
                client.sendto(b"", (sink.address, port))
            self.assertLess(count() - before, size // 32 + 500, "VXLAN packets are tracked")
            return count() > size // 16 * 15 or "nearly full" in node.log()

        wait_for("the table is nearly full", fill, 3 * HANG_S, 0.01)
        wait_for("the entries are deleted", lambda: count() < size // 2, HANG_S, 0.2)
        self.assertIn(f"src={modest.address} ", lan.sh("cat /proc/net/nf_conntrack", node.enter))

    def start_registry(self, node, handler):
        with self.nodes[node].place.inside():  # containerd accepts plain HTTP on loopback
            registry = socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler)
        self.enterContext(registry)
        registry.daemon_threads = True
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        self.addCleanup(registry.shutdown)
        return registry

    def test_cached_private_image_requires_credentials(self):
        registry = self.start_registry("n2", PrivateRegistry)
        registry.blobs = private_blobs()
        host = f"127.0.0.1:{registry.server_address[1]}"
        self.call("POST", "/api/v1/namespaces/default/secrets", {
            "metadata": {"name": "login"}, "type": "kubernetes.io/dockerconfigjson",
            "stringData": {".dockerconfigjson": json.dumps({"auths": {host: {"auth": LOGIN}}})}})

        def run_with_login(name, tag, policy):
            manifest = pod(name, "n2", SLEEP, image=f"{host}/app:{tag}", imagePullPolicy=policy)
            manifest["spec"]["imagePullSecrets"] = [{"name": "login"}]
            self.create("default", manifest)
            self.wait_running("default", name)

        run_with_login("owner", "own", "IfNotPresent")
        run_with_login("copier", "copy", "Always")
        self.nodes["n2"].agent.kill()
        self.nodes["n2"].agent.start()
        image_id = json.loads(registry.blobs["own"])["config"]["digest"]
        for name, image, policy, reason in (
            ("never", f"{host}/app:own", "Never", "ErrImageNeverPull"),
            ("by-id", image_id, "Never", "ErrImageNeverPull"),
            ("pulls", f"{host}/app:own", "IfNotPresent", "401 Unauthorized"),
        ):
            self.create("tenant", pod(name, "n2", SLEEP, image=image, imagePullPolicy=policy))
            path = f"/api/v1/namespaces/tenant/pods/{name}"
            wait_for(reason, lambda p=path, r=reason: r in str(self.call("GET", p)), HANG_S, 0.1)
        run_with_login("owner-again", "own", "Never")
        self.create("tenant", pod("preloaded", "n2", SLEEP))
        self.wait_running("tenant", "preloaded")

    def start_tenant_registry(self, padding):
        """Returns a registry on n2, a repository in it, and a function that pulls a tag."""
        registry = self.start_registry("n2", PrivateRegistry)
        registry.blobs = private_blobs(padding)
        host = f"127.0.0.1:{registry.server_address[1]}"
        secret = f"login-{registry.server_address[1]}"
        self.call("POST", "/api/v1/namespaces/tenant/secrets", {
            "metadata": {"name": secret}, "type": "kubernetes.io/dockerconfigjson",
            "stringData": {".dockerconfigjson": json.dumps({"auths": {host: {"auth": LOGIN}}})}})

        def pull(name, tag, expected):
            manifest = pod(name, "n2", SLEEP, image=f"{host}/app:{tag}", imagePullPolicy="Always")
            manifest["spec"]["imagePullSecrets"] = [{"name": secret}]
            self.create("tenant", manifest)
            path = f"/api/v1/namespaces/tenant/pods/{name}"
            if expected is not None:
                wait_for(expected, lambda: expected in str(self.call("GET", path)), HANG_S, 0.1)
                self.call("DELETE", f"{path}?gracePeriodSeconds=0")

        return registry, f"{host}/app", pull

    def wait_for_tags(self, repository, tags):
        node = self.nodes["n2"]

        def has_tags():
            names = [name for name in node.ctr("images", "ls", "-q").split() if "@" not in name]
            found = {name.rpartition(":")[2] for name in names if f"{repository}:" in name}
            return found == tags and not os.listdir(f"{node.data_dir}/image-pulls/pending")

        wait_for(f"the tags are {tags}", has_tags, HANG_S, 0.2)

    def test_failed_pull_leaves_no_image(self):
        node = self.nodes["n2"]
        registry, repository, pull = self.start_tenant_registry(b"\n")
        config = {"os": "linux", "config": {"User": "u" * 1000},
                  "rootfs": {"type": "layers", "diff_ids": [digest_of(b"")]}}  # fmt: skip
        registry.blobs.update(layerless_blobs("broken", json.dumps(config).encode()))
        pull("good", "own", "'Running'")
        pull("broken", "broken", "failed to unpack")
        self.wait_for_tags(repository, {"own"})

        # A pull that writes nothing removes nothing, and one that moves a tag removes the tag.
        node.ctr("images", "tag", f"{repository}:own", f"{repository}:imported")
        pull("denied", "imported", "401 Unauthorized")
        registry.blobs["own"] = registry.blobs["broken"]
        pull("moved", "own", "failed to unpack")
        self.wait_for_tags(repository, {"imported"})

        # The agent is killed during three pulls, and an operator imports images.
        class Freezing(dict):
            def get(self, key):
                if key == "late" and not is_frozen.is_set():
                    is_frozen.set()
                    node.agent.process.send_signal(signal.SIGSTOP)
                return super().get(key)

        is_frozen = threading.Event()
        registry.blobs = Freezing(registry.blobs, late=registry.blobs["broken"])
        pull("late", "late", None)
        wait_for("containerd has stored the image",
                 lambda: f"{repository}:late" in node.ctr("images", "ls", "-q"), HANG_S, 0.1)
        node.agent.kill()
        self.call("DELETE", "/api/v1/namespaces/tenant/pods/late?gracePeriodSeconds=0")
        for tag in ("rescued", "imported"):
            path = f"{node.data_dir}/image-pulls/pending/{time.time_ns() // 10**6}-{tag}"
            with open(path, "w", encoding="ascii") as file:
                file.write(f"{repository}:{tag}")
        node.ctr("images", "tag", f"{repository}:imported", f"{repository}:rescued")
        # containerd creates no image ID for an import that replaces an existing name.
        archive = f"{node.data_dir}/update.tar"
        write_archive(archive, f"{repository}:imported", private_blobs(b"\r"))
        node.ctr("images", "import", "--no-unpack", archive)
        node.agent.start()
        self.wait_for_tags(repository, {"imported", "rescued"})

    def test_oversized_image_pauses_the_pulls_of_its_namespace(self):
        registry, repository, pull = self.start_tenant_registry(b"  ")
        manifest = json.loads(registry.blobs["own"])
        config = json.loads(registry.blobs[manifest["config"]["digest"]])
        config = json.dumps({**config, "config": {"User": "u" * 1000}}).encode()
        manifest["config"].update(digest=digest_of(config), size=len(config))
        large = json.dumps(manifest).encode()
        registry.blobs.update({"large": large, digest_of(large): large, digest_of(config): config})
        self.addCleanup(self.nodes["n2"].agent.start)  # ends the pause
        self.addCleanup(self.nodes["n2"].agent.kill)
        pull("oversized", "large", "is too large")
        pull("paused", "own", "are paused")
        self.create("default", pod("unpaused", "n2", SLEEP, image=f"{repository}:own",
                                   imagePullPolicy="Always"))  # fmt: skip
        wait_for("another namespace reaches the registry", lambda: "401 Unauthorized" in str(
            self.call("GET", "/api/v1/namespaces/default/pods/unpaused")), HANG_S, 0.1)
        self.call("DELETE", "/api/v1/namespaces/default/pods/unpaused?gracePeriodSeconds=0")

    def test_image_keeps_a_limited_number_of_names(self):
        node = self.nodes["n2"]
        registry, repository, pull = self.start_tenant_registry(b"\t")
        registry.blobs["surplus"] = manifest = registry.blobs["own"] + b" "
        registry.blobs[digest_of(manifest)] = manifest
        pull("first", "own", "'Running'")
        tags = {f"t{i}" for i in range(IMAGE_NAMES)}
        node.ctr("images", "tag", f"{repository}:own", *(f"{repository}:{tag}" for tag in tags))
        attempts = itertools.count()

        def is_removed():  # CRI learns of the new tags asynchronously
            pull(f"surplus-{next(attempts)}", "surplus", "'Running'")
            wait_for("the cleanup has ended",
                     lambda: not os.listdir(f"{node.data_dir}/image-pulls/pending"), HANG_S, 0.1)
            names = node.ctr("images", "ls", "-q").split()
            left = {f"{repository}:surplus", f"{repository}@{digest_of(manifest)}"} & set(names)
            if left:
                node.ctr("images", "rm", *left)
            return not left

        wait_for("the new names are removed", is_removed, HANG_S, 0.1)
        pull("again", "own", "'Running'")
        self.wait_for_tags(repository, {"own", *tags})

    def test_containers_have_a_process_limit(self):
        status = self.call("GET", "/api/v1/namespaces/tenant/pods/attacker")["status"]
        container = status["containerStatuses"][0]["containerID"].split("//")[1]
        path = f"/proc/{self.nodes['n1'].tasks()[container]}/root/sys/fs/cgroup"
        read = f"cat {path}/pids.max {path}/pids/pids.max 2>/dev/null || true"
        wait_for("the limit is set", lambda: lan.sh(read) == "4096\n")

    def test_namespaces_and_all_pods_have_a_process_limit(self):
        def number(path):
            return int(lan.sh(f"cat {path}"))

        status = self.call("GET", "/api/v1/namespaces/tenant/pods/attacker")["status"]
        container = status["containerStatuses"][0]["containerID"].split("//")[1]
        is_v1 = lan.sh("ls -d /sys/fs/cgroup/pids 2>/dev/null || true") != ""
        pods = f"/sys/fs/cgroup/{'pids/' if is_v1 else ''}k8s.io"
        ids = min(number(f"/proc/sys/kernel/{name}") for name in ("pid_max", "threads-max"))
        self.assertEqual(number(f"{pods}/pids.max"), ids * 4 // 5)
        self.assertEqual(number(f"{pods}/ns-tenant/pids.max"), ids * 4 // 5 * 3 // 4)
        self.assertGreater(number(f"{pods}/ns-tenant/pod-*/{container}/pids.current"), 0)

    def test_pods_without_requests_add_no_cpu_weight(self):
        def wait_for_weight(v1, v2):
            read = ("cd /sys/fs/cgroup; grep -s . cpu/k8s.io/ns-weights/cpu.shares "
                    "k8s.io/ns-weights/cpu.weight || true")  # fmt: skip
            wait_for("the weight is set",
                     lambda: lan.sh(read).endswith((f"shares:{v1}\n", f"weight:{v2}\n")))

        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": "weights"}})
        self.create("weights", pod("none", "n1", SLEEP, resources={}))
        self.create("weights", pod("some", "n1", SLEEP, resources={"requests": {"cpu": "125m"}}))
        self.wait_running("weights", "none")
        self.wait_running("weights", "some")
        wait_for_weight(v1=128, v2=5)

    def test_slow_registry_does_not_block_other_pods(self):
        registry = self.start_registry("n1", Registry)
        image = f"127.0.0.1:{registry.server_address[1]}/slow"
        manifest = pod("slow", "n1", imagePullPolicy="Always")
        main = manifest["spec"]["containers"][0]
        manifest["spec"]["containers"] = [{**main, "name": f"c{i}", "image": f"{image}{i}"}
                                          for i in range(PULL_SHARE + 1)]  # fmt: skip
        self.create("tenant", manifest)
        path = "/api/v1/namespaces/tenant/pods/slow"
        wait_for("the last pull waits",
                 lambda: "concurrent image pulls" in str(self.call("GET", path)), HANG_S, 0.2)
        self.create("default", pod("beside-pulls", "n1", SLEEP))
        self.wait_running("default", "beside-pulls")

    def test_filtered_log_is_read_to_its_end_in_several_turns(self):
        script = "yes $(printf %01000d 0) | head -n 9000; echo; echo last; exec sleep 1000"
        self.create("tenant", pod("noisy", "n2", script))
        self.wait_running("tenant", "noisy")
        path = "/api/v1/namespaces/tenant/pods/noisy/log"
        with self.cluster.client() as client:
            wait_for("all is logged",
                     lambda: client.call("GET", f"{path}?tailLines=1").text == "last\n")
            response = client.call("GET", f"{path}?sinceTime=2200-01-01T00:00:00Z")
        self.assertEqual((response.code, response.text), (200, ""))


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
