"""Provides target machines with a real systemd and sshd, without virtual machines or images.

All machines share one root file system (tools/delivery.sh). Each has its own overlay and its own
network namespace on a private bridge. `isolate` first moves the whole test into new namespaces, so
everything is cleaned up when the test exits and the host's network and mounts are never modified.
"""
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import time

SKIP = 77
SUBNET = "10.94.7"
BOOT_S = 90
ISOLATED_ENV = "TUTTI_DELIVERY_ISOLATED"
SSHD = "UseDNS no\nPasswordAuthentication no\nPermitRootLogin prohibit-password\nMaxStartups 100\n"
# Replaces sudo on the target machines only, so a task that uses become on the control node fails.
BECOME = "/root/become"
BECOME_SCRIPT = """#!/bin/sh
while [ "$1" != /bin/sh ]; do shift; done
exec "$@"
"""
# Grants root the privileges of a real machine, which a node needs to run containers.
PRIVILEGES = ["--capability=all", "--system-call-filter=@known @keyring bpf"]
HOST_CONTAINERS = """
mount -o remount,bind,rw /proc/sys
mount -o bind,ro /proc/sys/fs /proc/sys/fs # the agent must not change the limits of the host
mount -o remount,rw /sys/fs/cgroup
for group in /sys/fs/cgroup/*/; do mount -o remount,bind,rw $group; done
mkdir /var/lib/containerd && mount -t tmpfs tmpfs /var/lib/containerd # no overlay lies on another
echo 127.0.0.1 localhost >/etc/hosts
printf 'deb [trusted=yes] file:/var/lib/packages ./\n' >/etc/apt/sources.list
rm -f /etc/apt/sources.list.d/* && apt-get -q update
"""


def run(*command, **options):
    return subprocess.run(command, check=True, **options)


def isolate():
    """Re-executes this process in new namespaces, or exits with SKIP if that is not possible."""
    if os.environ.get(ISOLATED_ENV):
        run("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "nodes", "type", "bridge")
        run("ip", "address", "add", f"{SUBNET}.1/24", "dev", "nodes")
        run("ip", "link", "set", "nodes", "up")
        return
    words = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if subprocess.run([*words, "true"], capture_output=True, check=False).returncode != 0:
        print("skipped: this needs root and namespaces of its own")
        sys.exit(SKIP)
    os.makedirs("/run/netns", exist_ok=True)
    os.environ[ISOLATED_ENV] = "1"
    os.execvp(words[0], [*words, sys.executable, *sys.argv])


def wait_for(what, probe, limit_s=120):
    """Polls `probe` and returns its first truthy result. An OSError counts as not ready."""
    end = time.monotonic() + limit_s
    while True:
        with contextlib.suppress(OSError):
            if found := probe():
                return found
        assert time.monotonic() < end, f"no {what} within {limit_s} s"
        time.sleep(0.2)


class Node:
    """One machine. `number` is the last octet of its address."""

    def __init__(self, nodes, name, number):
        self.nodes = nodes
        self.name = name
        self.address = f"{SUBNET}.{number}"
        self.dir = f"{nodes.dir}/{name}"
        self.root = f"{self.dir}/root"
        self.process = None

    def create(self):
        """Creates a new disk. An existing network namespace is reused."""
        for part in ("upper", "work", "root"):
            os.makedirs(f"{self.dir}/{part}")
        layers = f"lowerdir={self.nodes.base},upperdir={self.dir}/upper,workdir={self.dir}/work"
        run("mount", "-t", "overlay", "overlay", "-o", layers, self.root)
        os.makedirs(f"{self.root}/root/.ssh", mode=0o700, exist_ok=True)
        shutil.copy(f"{self.nodes.key}.pub", f"{self.root}/root/.ssh/authorized_keys")
        self.write("/etc/hostname", f"{self.name}\n")
        self.write("/etc/ssh/sshd_config.d/test.conf", SSHD)
        self.write(BECOME, BECOME_SCRIPT)
        os.chmod(self.root + BECOME, 0o755)
        if not os.path.exists(f"/run/netns/{self.name}"):
            self.connect()

    def write(self, path, text):
        with open(self.root + path, "w", encoding="utf-8") as handle:
            handle.write(text)

    def connect(self):
        outside = f"to-{self.name}"
        inside = ["ip", "-n", self.name]
        run("ip", "netns", "add", self.name)
        peer = ["peer", "name", "eth0", "netns", self.name]
        run("ip", "link", "add", outside, "type", "veth", *peer)
        run("ip", "link", "set", outside, "master", "nodes", "up")
        run(*inside, "link", "set", "lo", "up")
        run(*inside, "address", "add", f"{self.address}/24", "dev", "eth0")
        run(*inside, "link", "set", "eth0", "up")

    def boot(self):
        with open(f"{self.dir}/console", "ab") as console:
            self.process = subprocess.Popen(
                ["systemd-nspawn", "--quiet", "--directory", self.root, "--boot", "--register=no",
                 "--keep-unit", f"--network-namespace-path=/run/netns/{self.name}",
                 f"--machine={self.name}", "--resolv-conf=off", "--console=pipe", *PRIVILEGES],
                stdin=subprocess.DEVNULL, stdout=console, stderr=console,
            )  # fmt: skip

    def wait(self):
        end = time.monotonic() + BOOT_S
        while self.ssh("true", check=False).returncode != 0:
            if time.monotonic() > end or self.process.poll() is not None:
                with open(f"{self.dir}/console", encoding="utf-8", errors="replace") as console:
                    raise AssertionError(f"{self.name} does not start:\n{console.read()[-3000:]}")
            time.sleep(0.2)

    def ssh(self, command, check=True, **options):
        done = subprocess.run(
            ["ssh", *self.nodes.ssh_options, f"root@{self.address}", command],
            capture_output=True, text=True, check=False, **options,
        )  # fmt: skip
        assert not check or done.returncode == 0, f"{self.name}: {command}: {done.stderr}"
        return done

    def host_containers(self, packages):
        """Prepares the machine to run containers once a runtime is installed from `packages`."""
        shutil.copytree(packages, f"{self.root}/var/lib/packages")
        self.ssh(f"set -e{HOST_CONTAINERS}")

    def kill(self):
        """Stops the machine abruptly, as in a power failure."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None
            wait_for(f"end of {self.name}", self.is_off)

    def is_off(self):
        """Kills processes that outlived systemd-nspawn, which would otherwise keep responding.
        Returns True if there were none.
        """
        listed = run("ip", "netns", "pids", self.name, capture_output=True, text=True).stdout
        for pid in listed.split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)
        return not listed

    def replace(self):
        """Replaces the disk and keeps the address."""
        self.kill()
        run("umount", self.root)
        shutil.rmtree(self.dir)
        self.create()


class Nodes:
    """A set of machines, indexed by name and started together."""

    def __init__(self, folder, base):
        self.dir = folder
        self.base = base
        self.key = f"{folder}/key"
        self.ssh_options = [
            "-i", self.key, "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
            "-o", "LogLevel=ERROR", "-o", "ConnectTimeout=5", "-o", "BatchMode=yes",
        ]  # fmt: skip
        self.all = {}
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.key)

    def start(self, *names):
        for name in names:
            self.all[name] = Node(self, name, len(self.all) + 11)
            self.all[name].create()
            self.all[name].boot()
        for name in names:
            self.all[name].wait()

    def stop(self):
        for node in self.all.values():
            node.kill()
