#!/usr/bin/env python3
"""Tests the network of ./dev cluster, and that the command leaves nothing on the host.

The test's namespaces play an awkward host: it drops forwarded packets
as Docker does, and its resolver and its proxy listen on loopback addresses. A second network
namespace plays the internet, with a registry.
"""
import http.server
import json
import os
import re
import signal
import socket
import socketserver
import subprocess
import sys
import tarfile
import tempfile
import threading
import unittest
import urllib.parse

import lan
from cluster import HANG_S, ROOT, SKIP, programs, run_tests, wait_for
from nodes import CLONE_NEWNS, mounts_below, processes_below, skip_reason

RESOLVER, PROXY_PORT, BASE_PORT = "127.0.0.53", 3128, 16440
HOST_LOOPBACK = "10.213.255.2"  # as slirp4netns presents it
DIRECT, PROXIED = "registry.example.test", "proxied.example.test"  # only the first resolves
FIREWALL = "table ip filter { chain f { type filter hook forward priority 0; policy drop; }; }"
HOST_STATE = """ip -o link | cut -d' ' -f2; ip -4 -o address; ip -4 route show table all
    nft list ruleset; cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/all/*"""


class Registry(http.server.BaseHTTPRequestHandler):
    """Serves the BusyBox image under any name, also as a proxy, and a page at other paths."""

    def do_GET(self):
        path = urllib.parse.urlsplit(self.path).path
        body, media_type = b"outside\n", "text/plain"
        with tarfile.open(f"{ROOT}/build/images/sys.tar") as archive:
            index = json.load(archive.extractfile("./index.json"))
            image = next(m for m in index["manifests"] if "busybox" in m["annotations"].values())
            if found := re.search("/(manifests|blobs)/(.*)", path):
                digest = image["digest"] if found[1] == "manifests" else found[2]
                body = archive.extractfile(f"./blobs/{digest.replace(':', '/')}").read()
                media_type = image["mediaType"]
        self.send_response(200)
        self.send_header("Content-Type", media_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    do_HEAD = do_GET

    def log_message(self, *_):
        pass


class Resolver(socketserver.BaseRequestHandler):
    """Resolves DIRECT to server.target. Other names do not exist."""

    def handle(self):
        query, sock = self.request
        question = query[12 : query.index(0, 12) + 5]
        exists = question[:-4] == b"\x08registry\x07example\x04test\0"
        record = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4" + socket.inet_aton(self.server.target)
        answer = record if exists and question[-3] == 1 else b""
        header = bytes([0x81, 0x80 if exists else 0x83, 0, 1, 0, bool(answer), 0, 0, 0, 0])
        sock.sendto(query[:2] + header + question + answer, self.client_address)


def serve(server):
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def pod(name, node, image, **spec):
    script = f"echo {name} >/tmp/index.html; echo started; exec httpd -f -p 80 -h /tmp"
    main = {"name": "main", "image": image, "command": ["sh", "-c", script],
            "readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1}}  # fmt: skip
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
            "spec": {"nodeName": node, "containers": [main], **spec}}  # fmt: skip


class LocalCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.work = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="tutti-"))
        internet = cls.enterClassContext(lan.Lan()).add("internet")
        with internet.inside():
            serve(socketserver.ThreadingTCPServer((internet.address, 80), Registry))
        serve(socketserver.ThreadingTCPServer(("127.0.0.1", PROXY_PORT), Registry))
        serve(socketserver.UDPServer((RESOLVER, 53), Resolver)).target = internet.address
        lan.sh(f"""echo 'nameserver\t{RESOLVER} # a comment' >{cls.work}/resolv.conf
                   mount --bind {cls.work}/resolv.conf /etc/resolv.conf
                   nft '{FIREWALL}'""")

    def setUp(self):
        self.before = lan.sh(HOST_STATE)

    def dev(self, command, name, *options):
        environment = {k: v for k, v in os.environ.items() if not k.lower().endswith("_proxy")}
        environment.update(TUTTI_BUILD=programs(), NO_PROXY=DIRECT,
                           HTTP_PROXY=f"http://127.0.0.1:{PROXY_PORT}")  # fmt: skip
        return subprocess.run(
            [f"{ROOT}/dev", "cluster", command, "--dir", f"{self.work}/{name}", *options],
            env=environment, capture_output=True, text=True, timeout=3 * HANG_S, check=False,
        )  # fmt: skip

    def start(self, name, agents, base_port):
        self.addCleanup(self.dev, "stop", name)
        return self.dev("start", name, "--servers", "1", "--agents", str(agents),
                        "--base-port", str(base_port))  # fmt: skip

    def shell(self, script, stdin=None):
        return subprocess.run(["bash", "-ec", f". {self.work}/a/env; {script}"], input=stdin,
                              capture_output=True, text=True, timeout=3 * HANG_S, check=False)

    def prints(self, script, text):
        wait_for(f"{script} to print {text}", lambda: text in self.shell(script).stdout, 20, 0.2)

    def assert_host_is_unchanged(self):
        self.assertEqual(lan.sh(HOST_STATE), self.before)
        self.assertEqual(mounts_below(self.work), [])
        wait_for("all processes to exit", lambda: not processes_below(self.work))

    def start_pods(self):
        """Starts the pods `one` and `two` on different nodes, from images that they must pull."""
        for node, host in (("n1", DIRECT), ("n2", PROXIED)):
            directory = f"{self.work}/a/{node}/containerd/{node}/certs.d/{host}"
            lan.sh(f"mkdir {directory}; echo '[host.\"http://{host}\"]' >{directory}/hosts.toml")
        ports = [{"port": 80, "nodePort": 30080}]
        items = [pod("one", "n1", f"{DIRECT}/busybox:1"),
                 pod("two", "n2", f"{PROXIED}/busybox:1", dnsPolicy="Default"),
                 {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "two"},
                  "spec": {"type": "NodePort", "selector": {"app": "two"}, "ports": ports}}]
        done = self.shell(
            f"""tuttictl apply -f -
                tuttictl wait pod/one pod/two --for=condition=Ready --timeout {HANG_S}s ||
                    {{ tuttictl get events; false; }}""",
            json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))  # fmt: skip
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_pods_are_connected_and_nothing_is_left(self):
        done = self.start("a", 2, BASE_PORT)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.start_pods()
        self.prints("kubectl exec one -- wget -qO- http://two", "two")
        self.prints("curl -s http://$NODE_IP:30080", "two")
        self.prints("tuttictl logs two", "started")
        self.prints("kubectl get --raw /api/v1/namespaces/default/pods/two/proxy/", "two")
        self.prints("kubectl exec one -- sh -c 'nc kubernetes.default.svc 443 -e true && echo ok'",
                    "ok")  # fmt: skip
        for name in ("one", "two"):
            self.prints(f"kubectl exec {name} -- wget -qO- http://{DIRECT}", "outside")
        self.prints(f"kubectl exec one -- wget -O- {HOST_LOOPBACK}:{PROXY_PORT} 2>&1", "refused")

        done = self.start("b", 1, BASE_PORT + 10)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(self.dev("stop", "b").returncode, 0)
        self.prints("curl -s http://$NODE_IP:30080", "two")

        containers = self.shell("ctr -a $CLUSTER_DIR/n1/containerd/n1/c.sock -n k8s.io c ls -q")
        lan.sh(f"kill -9 $(cat {self.work}/a/n1/containerd/n1/containerd.pid)")
        self.assertEqual(self.dev("stop", "a").returncode, 0)
        self.assert_host_is_unchanged()
        self.assertEqual(len(containers.stdout.split()), 2)
        for container in containers.stdout.split():
            self.assertEqual(lan.sh(f"""ls -d /sys/fs/cgroup/k8s.io/*/*/{container} \
                /sys/fs/cgroup/*/k8s.io/*/*/{container} /var/lib/cni/results/*{container}* \
                /run/containerd/runc/k8s.io/{container} 2>/dev/null || true"""), "")

    def test_failed_start_leaves_nothing(self):
        with socket.create_server(("127.0.0.1", BASE_PORT + 21)):
            done = self.start("c", 1, BASE_PORT + 20)
        self.assertEqual(done.returncode, 1)
        self.assertIn("s1 exited", done.stderr)
        self.assert_host_is_unchanged()


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if not reason and not os.path.exists("/dev/net/tun"):
        reason = "the kernel has no /dev/net/tun"
    if reason:
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    lan.enter()
    if lan.LIBC.unshare(CLONE_NEWNS) != 0:
        sys.exit("cannot create a mount namespace")
    lan.sh("mount --make-rprivate /")
    run_tests(__doc__)
