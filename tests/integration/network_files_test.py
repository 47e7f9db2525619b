"""Tests how the pod network recovers from accidents on its host. The tests run in order."""
import json
import os
import subprocess
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import lan  # noqa: E402
from cluster import HANG_S, SKIP, Cluster, run_tests, wait_for  # noqa: E402
from network_test import MERGE, PODS, pod  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402


class NetworkFilesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        network = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(address=lan.HUB))
        cls.node = cls.enterClassContext(Nodes(cls.cluster, 1, network))["n1"]

    def start(self, name):
        """Creates a pod and returns its address."""
        def address():
            return self.cluster.call("GET", f"{PODS}/{name}")["status"].get("podIP")

        self.cluster.call("POST", PODS, pod(name, "n1"), codes=(201,))
        return wait_for(f"pod {name} has an address", address, HANG_S, 0.05)

    def drift_events(self):
        return str(self.cluster.call("GET", "/api/v1/events?fieldSelector=reason%3DNetworkDrift"))

    def sh(self, script):
        return lan.sh(script, self.node.enter)

    def test_1_only_vanished_sandboxes_release_their_addresses(self):
        node = self.node
        files, web = f"{node.data_dir}/network/pods", self.start("web")
        subnet, own = web.rpartition(".")[0], os.stat("/proc/self/ns/net").st_ino
        node.agent.kill()
        for host, (name, netns) in enumerate({"dead": 1, "live": own, "old": 0}.items(), 200):
            lan.sh(f"ip link add tutti{name}x type veth", node.enter)
            with open(f"{files}/{name}x", "w") as file:
                json.dump(dict(name="a/b", uid="x", address=f"{subnet}.{host}", netns=netns), file)
        lan.sh(f"ip link add tuttix up type veth; ip route add {subnet}.203 dev tuttix", node.enter)
        self.addCleanup(self.sh, "ip link delete tuttix")
        node.agent.start()
        self.assertEqual(self.start("next"), f"{subnet}.204")
        wait_for("the sandbox is collected", lambda: "deadx" not in os.listdir(files))
        self.assertLess({"livex", "oldx"}, set(os.listdir(files)))

    def test_1b_dedicated_node_cannot_keep_the_address_of_a_shared_node(self):
        status = {"status": {"addresses": [{"type": "InternalIP", "address": "10.200.0.77"}]}}
        dedicated = {"tutti.dev/dedicated-namespace": "a"}
        for name, subnet, labels in (("own", "10.251.0.0/24", dedicated),
                                     ("shared", "10.251.1.0/24", {})):  # fmt: skip
            body = {"metadata": {"name": name, "labels": labels}, "spec": {"podCIDR": subnet}}
            self.cluster.call("POST", "/api/v1/nodes", body, codes=(201,))
            self.addCleanup(self.cluster.call, "DELETE", f"/api/v1/nodes/{name}")
            self.cluster.call("PATCH", f"/api/v1/nodes/{name}/status", status, MERGE)
            wait_for(f"{name} has rules", lambda s=subnet: s in self.sh("nft list ruleset"))
        self.assertEqual(self.sh("ip route show root 10.251.0.0/16").split()[0], "10.251.1.0/24")
        self.assertIn("10.200.0.77", self.sh("bridge fdb"))

    def test_2_removed_files_are_restored(self):
        network, cni = f"{self.node.data_dir}/network", f"{self.node.runtime_dir}/cni"
        paths = lan.sh(f"ls {network}/cni.sock {network}/pods/*x {cni}/* {cni}.d/*").split()
        lan.sh(f"mv {network} {network}.old; rm {cni}/* {cni}.d/*")
        wait_for("the files exist", lambda: all(map(os.path.exists, paths)))
        self.start("restored")
        self.assertNotIn("Failed to install", self.drift_events())

    def test_3_failed_restoration_is_reported(self):
        for path in f"{self.node.data_dir}/network/pods", f"{self.node.runtime_dir}/cni":
            lan.sh(f"mount -t tmpfs -o ro none {path}", self.node.enter)
            self.addCleanup(lan.sh, f"umount {path}", self.node.enter)
        wait_for("the Event exists", lambda: "Failed to install" in self.drift_events())
        self.assertRegex(self.node.log(), "failed to restore an address.*Read-only")

    def test_2b_a_second_agent_is_refused(self):
        other = f"{self.node.dir}/other"
        cases = {
            "--data-dir": [],
            "--runtime-endpoint": ["--data-dir", f"{other}1"],
            "--listen": ["--data-dir", f"{other}2", "--runtime-endpoint", other],
        }
        for option, changes in cases.items():
            command = self.node.agent.command() + changes
            done = subprocess.run(command, capture_output=True, text=True, timeout=HANG_S)
            self.assertNotEqual(done.returncode, 0)
            self.assertRegex(done.stderr, f"{option} .* in use")
        self.start("undisturbed")

    def test_4_the_table_of_a_former_name_is_deleted(self):
        self.node.agent.kill()
        self.sh("""nft list table ip tutti-n1 | sed s/tutti-n1/tutti-former/ | nft -f -
            nft 'add table ip tutti-firewall; add chain ip tutti-firewall input'""")
        self.node.agent.start()
        wait_for("the table is deleted", lambda: "former" not in self.sh("nft list tables"))
        self.sh("nft list table ip tutti-firewall && nft list table ip tutti-n1")

    def test_4a_the_table_of_unknown_pods_is_kept(self):
        self.node.agent.kill()
        self.sh("""nft list table ip tutti-n1 | sed s/tutti-n1/tutti-other/ | nft -f -
            ip link add tutti0 up type veth; ip route add 10.244.9.9 dev tutti0""")
        self.addCleanup(self.sh, "ip link delete tutti0")
        self.node.agent.start()
        self.start("beside-unknown")
        self.sh("nft delete table ip tutti-other")

    def test_5_the_vxlan_mac_is_restored(self):
        before = self.sh("ip link show vxlan-tutti")
        self.sh("ip link set vxlan-tutti address 02:00:00:00:00:07")
        wait_for("the MAC is restored", lambda: self.sh("ip link show vxlan-tutti") == before)

    def await_event(self, reason):
        path = f"/api/v1/events?fieldSelector=reason%3D{reason}"
        wait_for(f"the Event {reason}", lambda: self.cluster.call("GET", path)["items"])

    def test_6_only_an_address_that_was_local_is_reported_missing(self):
        def status():
            return self.cluster.call("GET", "/api/v1/nodes/n1")["status"]

        def conditions():
            return {c["type"] for c in status()["conditions"] if c["status"] == "True"}

        def advertise(address):
            self.node.agent.kill()
            self.node.agent.options[2:] = ["--advertise", address]
            self.node.agent.start()
            wait_for("the new address", lambda: status()["addresses"][0]["address"] == address)

        advertise("192.0.2.1")
        self.start("behind-nat")
        self.assertNotIn("AddressMissing", conditions())
        self.sh("ip address add 192.0.2.2 dev eth0")
        advertise("192.0.2.2")
        self.sh("ip address delete 192.0.2.2/32 dev eth0")
        wait_for("the condition is set", lambda: {"AddressMissing", "Ready"} <= conditions())
        self.await_event("AddressMissing")
        self.sh("ip address add 192.0.2.2 dev eth0")
        wait_for("the condition is removed", lambda: "AddressMissing" not in conditions())

    def test_7_another_boot_id_is_reported(self):
        self.assertNotIn("another boot ID", self.node.log())
        node = self.cluster.call("GET", "/api/v1/nodes/n1")
        del node["metadata"]["resourceVersion"]
        node["status"]["nodeInfo"]["bootID"] = "clone"
        self.cluster.call("PUT", "/api/v1/nodes/n1/status", node)
        self.await_event("DuplicateNode")


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
