#!/usr/bin/env python3
"""Runs the artifacts of ./dev release. Those of the other architecture run under qemu-user.

Needs root, and network and mount namespaces of its own.

Usage: artifacts_test.py DIST SYSROOTS [unittest arguments]
"""
import contextlib
import glob
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../integration"))
from cluster import HANG_S, Cluster, wait_for

QEMU = {"amd64": "qemu-x86_64", "arm64": "qemu-aarch64"}
MANIFEST = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "smoke"},
            "data": {"text": "gr\u00fc\u00dfe"}}  # fmt: skip


def run(*words, stdin=None):
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=HANG_S)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


def artifact(pattern):
    (path,) = glob.glob(f"{DIST}/{pattern}")
    return path


def serve_names(server):
    """Responds to every query for an IPv4 address with 127.0.0.1."""
    while True:
        query, client = server.recvfrom(512)
        question = query[12 : query.index(0, 12) + 5]
        is_ipv4 = question[-4:-2] == b"\0\1"
        record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4\x7f\0\0\1" if is_ipv4 else b""
        header = query[:2] + b"\x81\x80\0\1\0" + bytes([is_ipv4]) + b"\0\0\0\0"
        server.sendto(header + question + record, client)


class Artifacts(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-"))

    def unpack(self, arch):
        """Unpacks a package, and makes Cluster use its executables. Returns their directory."""
        tree = f"{self.dir}/{arch}"
        run("dpkg-deb", "-x", artifact(f"*_{arch}.deb"), tree)
        os.environ["TUTTI_BUILD"] = f"{tree}/usr/bin"
        if arch != NATIVE:
            os.environ["TUTTI_BUILD"] = tree
            for name in ("tuttid", "tuttictl"):
                with open(f"{tree}/{name}", "w", encoding="utf-8") as script:
                    script.write(f"#!/bin/sh\nexec {QEMU[arch]} -L {SYSROOTS}/sysroot-{arch} "
                                 f'{tree}/usr/bin/{name} "$@"\n')  # fmt: skip
                os.chmod(script.name, 0o755)
        return os.environ["TUTTI_BUILD"]

    def check_client(self, *tuttictl):
        run(*tuttictl, "apply", "-f", "-", stdin=json.dumps(MANIFEST))
        found = json.loads(run(*tuttictl, "get", "configmap", "smoke", "-o", "json"))
        self.assertEqual(found["data"], MANIFEST["data"])

    def test_package_serves_objects_and_its_data_moves_to_the_other_architecture(self):
        builds = {arch: self.unpack(arch) for arch in QEMU}
        with Cluster(1) as cluster:
            server = cluster.servers["s1"]
            for arch, build in builds.items():
                plugin = f"{self.dir}/{arch}/usr/bin/kubectl-tutti"
                self.assertEqual(os.readlink(plugin), "tuttictl")
                server.kill()
                cluster.build, server.membership = build, []
                server.start(wait=True)
                self.assertEqual(cluster.call("GET", "/version")["platform"], f"linux/{arch}")
                self.check_client(f"{build}/tuttictl", "--kubeconfig",
                                  f"{cluster.dir}/admin.kubeconfig")  # fmt: skip
                cluster.call("DELETE", "/api/v1/namespaces/default/configmaps/smoke")

    def test_static_client_resolves_names_in_an_empty_root(self):
        self.unpack(NATIVE)
        names = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        names.bind(("127.0.0.1", 53))
        threading.Thread(target=serve_names, args=(names.dup(),), daemon=True).start()
        root = f"{self.dir}/root"
        os.makedirs(f"{root}/etc")
        with open(f"{root}/etc/nsswitch.conf", "w", encoding="utf-8") as handle:
            handle.write("hosts: resolve\n")  # a module that the client must not need
        with Cluster(1, address="api.example.test") as cluster:
            port, pki = cluster.servers["s1"].api_port, cluster.pki
            cluster.ctl("kubeconfig", "-s", f"api.example.test:{port}", "--ca", f"{pki}/ca.crt",
                        "--cert", f"{pki}/admin.crt", "--key", f"{pki}/admin.key", "--embed-certs",
                        "-o", f"{root}/config")  # fmt: skip
            for arch in QEMU:
                client = shutil.copy(artifact(f"tuttictl_*_{arch}"), f"{root}/{arch}")
                self.assertNotRegex(run("readelf", "-ld", client), "INTERP|NEEDED")
                if arch == NATIVE:
                    self.check_client("chroot", root, f"/{arch}", "--kubeconfig", "/config")
                else:
                    self.check_client(QEMU[arch], client, "--kubeconfig",
                                      f"{cluster.dir}/admin.kubeconfig")  # fmt: skip

    def test_foreign_image_has_every_library(self):
        (arch,) = set(QEMU) - {NATIVE}
        run("tar", "-xf", artifact(f"*_{arch}.oci.tar"), "-C", self.dir)
        with open(f"{self.dir}/manifest.json", encoding="utf-8") as handle:
            run("tar", "-xf", f"{self.dir}/{json.load(handle)[0]['Layers'][0]}", "-C", self.dir)
        for name in ("tuttid", "tuttictl"):
            run(QEMU[arch], "-L", self.dir, "-E", "LD_PRELOAD=libcurl.so.4",
                f"{self.dir}/usr/bin/{name}", "--help")  # fmt: skip

    @contextlib.contextmanager
    def containerd(self):
        """Runs a private containerd and yields its ctr command."""
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        with open(f"{self.dir}/containerd.toml", "w", encoding="utf-8") as config:
            config.write('version = 2\nroot = "/run/root"\n'
                         'disabled_plugins = ["io.containerd.grpc.v1.cri",'
                         ' "io.containerd.internal.v1.opt"]\n')  # fmt: skip
        with subprocess.Popen(["containerd", "-c", config.name, "-l", "fatal"]) as daemon:
            try:
                wait_for("containerd", lambda: os.path.exists("/run/containerd/containerd.sock"))
                yield ("ctr", "-n", f"tutti-{os.getpid()}")
            finally:
                daemon.terminate()

    def test_image_runs_a_cluster_with_containerd(self):
        with self.containerd() as ctr:
            run(*ctr, "images", "import", "--snapshotter=native", artifact(f"*_{NATIVE}.oci.tar"))
            (image,) = re.findall(r"^tutti.local/tutti:\S+", run(*ctr, "images", "ls", "-q"), re.M)
            run(*ctr, "run", "--detach", "--null-io", "--snapshotter=native", "--net-host", image,
                "dev", "tuttid", "dev", "--data-dir", "/var/lib/tutti/dev")  # fmt: skip
            try:
                tuttictl = (*ctr, "tasks", "exec", "--exec-id", "client", "dev", "tuttictl",
                            "--kubeconfig", "/var/lib/tutti/dev/admin.kubeconfig")  # fmt: skip
                wait_for("the cluster", lambda: "default" in subprocess.run(
                    (*tuttictl, "get", "namespaces"), capture_output=True, text=True,
                    stdin=subprocess.DEVNULL, timeout=HANG_S).stdout, step_s=0.2)  # fmt: skip
            finally:
                run(*ctr, "tasks", "delete", "--force", "dev")
                run(*ctr, "containers", "delete", "dev")


if __name__ == "__main__":
    DIST, SYSROOTS = (os.path.abspath(sys.argv.pop(1)) for _ in range(2))
    NATIVE = run("dpkg", "--print-architecture").strip()
    run("ip", "link", "set", "lo", "up")
    unittest.main(verbosity=2)
