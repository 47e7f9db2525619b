#!/usr/bin/env python3
"""Tests Servers as libvirt virtual machines, with a real QEMU guest.

The guest is created once despite a leader failover, restarted when it is stopped externally, and
deleted with its object. libvirt runs with a private network and private directories, so the host is
not changed. The definitions passed to libvirt are golden files; TUTTI_GOLDEN=write regenerates
them.

Usage: libvirt_test.py [--seed N] [unittest arguments]
"""
import ctypes
import http.client
import importlib.machinery
import importlib.util
import json
import os
import shutil
import subprocess
import tempfile
import unittest

import lan
from cluster import HANG_S, PROBE_S, ROOT, Cluster, run_tests, wait_for, write_profile

GROUP = "/apis/infra.tutti.dev/v1/namespaces/default"
PROVIDER = f"{ROOT}/packaging/providers/libvirt"
GOLDEN = f"{ROOT}/tests/golden/machines"
PROGRAMS = ("libvirtd", "virsh", "qemu-system-x86_64", "qemu-img", "dnsmasq", "genisoimage",
            "iptables", "ebtables")  # fmt: skip
GUEST = """cd "$1" && TT_ROOT=$1 && source tools/lib.sh && source tools/packages.sh &&
source tools/guest.sh && guest_make "$2" """
CLONE_NEWNS = 0x20000
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ alice"
PRIVATE_DIRS = ("/run", "/etc/libvirt", "/var/lib/libvirt", "/var/log/libvirt",
                "/var/cache/libvirt")  # fmt: skip
QEMU = """user = "root"
group = "root"
security_driver = "none"
stdio_handler = "file"
cgroup_controllers = []
namespaces = []
"""
# Debian creates these users only for a libvirt that runs as a system service.
USERS = {"/etc/passwd": "libvirt-qemu:x:64055:64055::/:/bin/false\\n"
                        "libvirt-dnsmasq:x:64056:64056::/:/bin/false\\n",
         "/etc/group": "libvirt-qemu:x:64055:\\nlibvirt-dnsmasq:x:64056:\\n"}  # fmt: skip
NETWORK = """<network><name>guests</name><forward mode='open'/><bridge name='guests'/>
<ip address='10.201.0.1' netmask='255.255.255.0'>
<dhcp><range start='10.201.0.2' end='10.201.0.99'/></dhcp></ip></network>"""
VISITOR = """sysctl -qw net.bridge.bridge-nf-call-iptables=1
ip netns add visitor && ip link add visitor type veth peer name eth0 netns visitor
ip link set visitor master guests up && ip -n visitor link set eth0 up
ip -n visitor address add 10.201.0.200/24 dev eth0"""
CONFIG = {"uri": "qemu:///system", "pool": "disks", "network": "guests", "type": "qemu",
          "images": {"debian-12": {"disk": "/srv/images/debian-12.qcow2"}},
          "sizes": {"small": {"cpus": 1, "memoryMiB": 192, "diskGiB": 1},
                    "large": {"cpus": 1, "memoryMiB": 256, "diskGiB": 2}}}  # fmt: skip


def skip_reason():
    """Returns the reason why this host cannot run guests, or ""."""
    if os.geteuid() != 0:
        return "a libvirt of the test's own needs root"
    missing = [program for program in PROGRAMS if not shutil.which(program)]
    if missing:
        return f"not installed: {', '.join(missing)}; ./dev test installs them"
    return "" if os.path.exists("/dev/net/tun") else "the kernel has no /dev/net/tun"


def enter():
    """Gives this process and its children an empty network and empty libvirt directories."""
    lan.enter()
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    lan.sh("mount --make-rprivate /")
    for path in PRIVATE_DIRS:
        lan.sh(f"mkdir -p {path} && mount -t tmpfs tmpfs {path}")
    for path, lines in USERS.items():
        lan.sh(f"cp {path} /run/copy; printf '{lines}' >>/run/copy; mount --bind /run/copy {path}")
        os.unlink("/run/copy")


class Hypervisor:
    """A libvirt daemon with a network and a storage pool. Its guests are killed with it."""

    def __init__(self, directory):
        self.dir = directory
        self.daemon = None

    def __enter__(self):
        self.write("/etc/libvirt/qemu.conf", QEMU)
        config = self.write(f"{self.dir}/libvirtd.conf", 'auth_unix_rw = "none"\n')
        with open(f"{self.dir}/log", "wb") as log:
            self.daemon = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--fork", "--kill-child",
                 "--mount-proc", "sh", "-c", 'libvirtd --config "$1" & wait', "sh", config],
                stdout=log, stderr=log,
            )  # fmt: skip
        wait_for(f"libvirt answers: {self.dir}/log", lambda: self.try_virsh("uri").returncode == 0)
        os.mkdir(f"{self.dir}/disks")
        self.virsh("pool-create-as", "disks", "dir", "--target", f"{self.dir}/disks")
        self.virsh("net-create", self.write(f"{self.dir}/network.xml", NETWORK))
        return self

    def __exit__(self, *_):
        self.daemon.kill()
        self.daemon.wait()

    @staticmethod
    def write(path, text):
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        return path

    @staticmethod
    def try_virsh(*words):
        return subprocess.run(["virsh", "--quiet", "--connect", CONFIG["uri"], *words],
                              capture_output=True, text=True, check=False,
                              timeout=HANG_S)  # fmt: skip

    def virsh(self, *words):
        done = self.try_virsh(*words)
        assert done.returncode == 0, f"{words}: {done.stderr}"
        return done.stdout

    def machines(self):
        return self.virsh("list", "--all", "--uuid").split()


class Definitions(unittest.TestCase):
    """The libvirt definitions that the provider generates from its input."""

    def setUp(self):
        loader = importlib.machinery.SourceFileLoader("provider", PROVIDER)
        spec = importlib.util.spec_from_loader("provider", loader)
        self.provider = importlib.util.module_from_spec(spec)
        loader.exec_module(self.provider)
        self.desired = {"uid": "0b0c6d1e-7d55-4c35-9d0f-6f1f5c9f7c11", "namespace": "shop",
                     "name": "web-1", "settings": {"image": "debian-12", "size": "small"},
                     "authorizedKeys": [KEY]}  # fmt: skip

    def assert_golden(self, name, text):
        path = f"{GOLDEN}/{name}"
        if os.environ.get("TUTTI_GOLDEN") == "write":
            Hypervisor.write(path, text)
        with open(path, encoding="utf-8") as file:
            self.assertEqual(text, file.read())

    def define(self, config):
        volumes = ("tutti-1.qcow2", "tutti-1.iso")
        return self.provider.domain_xml(self.desired, config, "web-1-1f", volumes, "ssh-ed25519 A")

    def test_domain_definition(self):
        self.assert_golden("machine.xml", self.define(CONFIG))

    def test_domain_definition_with_direct_kernel_boot(self):
        image = {"disk": "/srv/disk.qcow2", "kernel": "/srv/kernel", "initrd": "/srv/initrd",
                 "cmdline": "console=ttyS0 <&>"}  # fmt: skip
        self.assert_golden("kernel.xml", self.define({**CONFIG, "images": {"debian-12": image}}))

    def test_volume_and_seed_definitions(self):
        image, size = CONFIG["images"]["debian-12"], CONFIG["sizes"]["small"]
        self.assert_golden("disk.xml", self.provider.volume_xml("tutti-1.qcow2", image, size))
        files = self.provider.seed_files(self.desired, "tutti-1", "PRIVATE", "ssh-ed25519 A")
        self.assert_golden("seed.txt", "".join(f"--- {n}\n{text}" for n, text in files.items()))

    def test_network_filter_definition(self):
        self.desired["firewall"] = [
            {"rule": "web/1", "protocol": "TCP", "ports": [80, 443],
             "from": ["10.0.0.0/8", "2001:db8::/32"]},
            {"rule": "time/2", "protocol": "UDP", "ports": [123]}]  # fmt: skip
        self.assert_golden("filter.xml", self.provider.filter_xml(self.desired))
        del self.desired["firewall"]
        self.assertNotIn("rule", self.provider.filter_xml(self.desired))
        self.assertIn('<filterref filter="tutti-0b0c6d1e',
                      self.define({**CONFIG, "firewall": True}))  # fmt: skip

    def test_network_filter_drift_is_detected(self):
        web = {"rule": "web/1", "protocol": "TCP", "ports": [80, 443], "from": ["10.0.0.0/8"]}
        time = {"rule": "time/2", "protocol": "UDP", "ports": [123]}
        self.desired["firewall"] = [web, time]
        text = self.provider.filter_xml(self.desired)
        found = self.provider.found_rules
        self.assertEqual(found(self.desired, text), [web, time])
        self.assertEqual(found(self.desired, text.replace('"443"', '"444"')), [
            {**web, "ports": [80]}, time,
            {"rule": "", "text": "accept in 300 tcp dstportstart=444 srcipaddr=10.0.0.0 "
                                       "srcipmask=8"}])  # fmt: skip
        self.assertIsNone(found(self.desired, text.replace('"drop"', '"accept"')))
        del self.desired["firewall"]
        self.assertIsNone(found(self.desired, self.provider.filter_xml(self.desired)))

    def test_only_configured_sizes_are_allowed(self):
        self.desired["settings"]["size"] = "huge"
        message = "settings.size is 'huge', but must be one of: large, small"
        with self.assertRaisesRegex(SystemExit, message):
            self.define(CONFIG)


@unittest.skipIf(skip_reason(), skip_reason())
class Guests(unittest.TestCase):
    """Tests with a cluster and a libvirt daemon."""

    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="tutti-guests-")
        cls.addClassCleanup(shutil.rmtree, cls.dir, True)
        built = subprocess.run(["bash", "-c", GUEST, "bash", ROOT, cls.dir], capture_output=True,
                              text=True, check=False)  # fmt: skip
        if built.returncode != 0:
            raise unittest.SkipTest(f"cannot build the guest image: {built.stderr.strip()}")
        enter()
        cls.hypervisor = cls.enterClassContext(Hypervisor(cls.dir))
        os.mkdir(f"{cls.dir}/providers")
        shutil.copy(PROVIDER, f"{cls.dir}/providers/libvirt")
        image = {"disk": f"{cls.dir}/disk.qcow2", "kernel": f"{cls.dir}/kernel",
                 "initrd": f"{cls.dir}/initrd", "cmdline": "console=ttyS0 quiet"}  # fmt: skip
        Hypervisor.write(f"{cls.dir}/providers/libvirt.json",
                         json.dumps({**CONFIG, "images": {"tiny": image}, "firewall": True}))
        write_profile(f"{cls.dir}/providers/libvirt", "write = /run/libvirt")
        lan.sh(VISITOR)
        options = ["--providers", f"{cls.dir}/providers"]
        cls.cluster = cls.enterClassContext(Cluster(options=options))

    def call(self, method, path, body=None, codes=(200, 201)):
        return self.cluster.call(method, f"{GROUP}/{path}", body, codes=codes)

    def status(self):
        """Returns the Server's address if it is ready, otherwise ""."""
        server = self.call("GET", "servers/web", codes=(200, 404))
        conditions = server.get("status", {}).get("conditions", []) if "spec" in server else []
        is_ready = any(c["type"] == "Ready" and c["status"] == "True" for c in conditions)
        return server["status"]["address"] if is_ready else ""

    def page(self, address, timeout_s=PROBE_S):
        """Returns the guest's boot count and the content of its seed."""
        try:
            guest = http.client.HTTPConnection(address, 22, timeout=timeout_s)
            guest.request("GET", "/")
            starts, _, seed = guest.getresponse().read().decode().partition("\n")
        except (OSError, http.client.HTTPException):
            return 0, ""
        return int(starts), seed

    @staticmethod
    def is_reachable(address):
        """Reports whether another host on the guest's network can reach it."""
        visit = f"ip netns exec visitor curl -sf -o /dev/null --max-time 2 http://{address}:22/"
        return subprocess.run(visit.split(), check=False).returncode == 0

    def test_guest_is_created_once_restarted_and_deleted(self):
        machine = {"apiVersion": "infra.tutti.dev/v1", "kind": "Server",
                   "spec": {"provider": "libvirt", "authorizedKeys": [KEY],
                            "settings": {"image": "tiny", "size": "small"}}}  # fmt: skip
        stack = {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": "shop"},
                 "spec": {"resources": [{"name": "web", "object": machine}]}}  # fmt: skip
        self.call("POST", "stacks", stack)
        wait_for("it is defined", self.hypervisor.machines)
        leader = self.cluster.leader()
        leader.kill()
        address = wait_for("it is ready", self.status, 120)
        leader.start(wait=True)
        uid = self.call("GET", "servers/web")["metadata"]["uid"]
        self.assertEqual(self.hypervisor.machines(), [uid])
        starts, seed = self.page(address, HANG_S)
        self.assertEqual(starts, 1)
        self.assertIn(KEY, seed)
        wait_for("the neighbour reaches it", lambda: self.is_reachable(address))
        self.hypervisor.virsh("destroy", uid)
        # A new rule triggers a refresh now, instead of within half a minute.
        rule = {"apiVersion": "infra.tutti.dev/v1", "kind": "FirewallRule",
                "metadata": {"name": "few"},
                "spec": {"servers": {}, "ports": [22], "from": ["10.201.0.1"]}}  # fmt: skip
        self.call("POST", "firewallrules", rule)
        wait_for("it is started again, with its disk", lambda: self.page(address)[0] == 2, 120)
        self.assertFalse(self.is_reachable(address))
        self.call("POST", "firewallrules", {**rule, "metadata": {"name": "more"}, "spec": {
            "servers": {}, "ports": [22], "from": ["10.201.0.128/25"]}})  # fmt: skip
        wait_for("the neighbour is let in", lambda: self.is_reachable(address), 60)
        self.cluster.ctl("sleep", "stack/shop", "--until", "1h")
        wait_for("it is stopped", lambda: self.call("GET", "servers/web")["status"]["powerState"]
                 == "Stopped", 120)  # fmt: skip
        self.assertIn("shut off", self.hypervisor.virsh("domstate", uid))
        self.assertTrue(self.call("GET", "servers/web")["status"]["resizable"])
        # The resize must shrink both. A guest with two emulated CPUs would boot slowly.
        for words in ("setvcpus 2 --maximum", "setvcpus 2", "setmaxmem 512MiB", "setmem 512MiB"):
            command, *rest = words.split()
            self.hypervisor.virsh(command, uid, *rest, "--config")
        self.cluster.call("PATCH", f"{GROUP}/servers/web/status",
                          {"status": {"instanceType": "large"}},
                          {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        self.cluster.ctl("wake", "stack/shop", "--until", "1h")
        wait_for("it boots from the same disk", lambda: self.page(address)[0] == 3, 120)
        self.assertRegex(self.hypervisor.virsh("dominfo", uid),
                         r"(?s)CPU\(s\): +1\n.*Max memory: +262144 KiB")  # fmt: skip
        self.call("DELETE", "stacks/shop")
        wait_for("it is gone", lambda: not self.hypervisor.machines(), 60)
        wait_for("its disks, too", lambda: not self.hypervisor.virsh("vol-list", "disks").strip())
        wait_for("its rules, too", lambda: not self.hypervisor.virsh("nwfilter-list").strip())


if __name__ == "__main__":
    run_tests(__doc__.split("\n\n", maxsplit=1)[0].replace("\n", " "))
