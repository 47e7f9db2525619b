"""Tests machines that use the identity of another machine. The tests run in order."""
import os
import signal
import sys
import time
import unittest
import uuid

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import lan  # noqa: E402
from cluster import HANG_S, SKIP, Cluster, Server, run_tests, wait_for  # noqa: E402
from network_test import PODS, pod  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402

WITH_BOOT_ID = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"'
STARTED, IDLE, ACQUIRING = "agent started", "stays idle", "acquiring the node lease"


class NodeCloneTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        network = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(1, address=lan.HUB))
        cls.node, cls.clone = cls.enterClassContext(Nodes(cls.cluster, 2, network)).values()

    def start(self, node, reboots=True):
        """Restarts the agent with an empty log and, if `reboots`, a new boot ID."""
        if node.agent.process:
            node.agent.kill()
        if reboots:
            lan.sh(f"echo {uuid.uuid4()} >{node.dir}/boot")
        os.truncate(node.log_path, 0)
        wrapper = ["unshare", "--mount", "sh", "-c", WITH_BOOT_ID, f"{node.dir}/boot"]
        node.agent.process = self.cluster.spawn(wrapper + node.agent.command(), node.log_path)

    def outcome(self, node):
        began = time.monotonic()
        found = wait_for("a decision", lambda: [s for s in (STARTED, IDLE) if s in node.log()])
        print(f"{found[0]} after {time.monotonic() - began:.1f} s", flush=True)
        return found[0]

    def status(self, path="/api/v1/nodes/n1"):
        return self.cluster.call("GET", path)["status"]

    def await_event(self, text):
        wait_for(text, lambda: text in str(self.cluster.call("GET", "/api/v1/events")))

    def test_1_a_locked_pod_network_is_reported(self):
        wait_for("the network is set up", lambda: "installed the CNI" in self.node.log())
        self.clone.agent.kill()
        self.addCleanup(setattr, self.clone, "enter", self.clone.enter)
        self.addCleanup(setattr, self.clone, "address", self.clone.address)
        self.clone.enter, self.clone.address = self.node.enter, self.node.address
        self.clone.agent.start()
        self.await_event("Failed to set up the pod network")

    def test_2_a_clone_stays_idle(self):
        job, path = pod("job", "n1"), f"{PODS}/job"
        job["spec"]["restartPolicy"] = "Never"
        self.cluster.call("POST", PODS, job, codes=(201,))
        wait_for("the pod runs", lambda: self.status(path)["phase"] == "Running")
        self.clone.agent.kill()
        self.clone.name, self.clone.data_dir = "n1", f"{self.clone.dir}/copy"
        lan.sh(f"cp -a {self.node.data_dir} {self.clone.data_dir}")
        self.start(self.clone)
        self.await_event("DuplicateNode")
        self.assertEqual(self.status()["addresses"][0]["address"], self.node.address)
        self.assertEqual(self.clone.containers(), [])
        self.clone.agent.process.send_signal(signal.SIGHUP)
        self.clone.agent.process.send_signal(signal.SIGUSR1)  # a graceful node shutdown
        self.assertEqual(self.clone.agent.process.wait(HANG_S), -signal.SIGUSR1)
        self.assertEqual(self.status(path)["phase"], "Running")
        self.assertNotIn(STARTED, self.clone.log())

    def test_3_the_original_reboots_beside_an_idle_clone(self):
        self.start(self.clone)
        self.assertEqual(self.outcome(self.clone), IDLE)
        self.start(self.node)
        self.assertEqual(self.outcome(self.node), STARTED)
        self.assertNotIn(STARTED, self.clone.log())

    def test_4_one_of_two_booting_machines_starts(self):
        wait_for("the node is ready", lambda: "AgentReady" in str(self.status()["conditions"]))
        self.node.agent.kill()
        wait_for("the node is unreachable", lambda: "Unknown" in str(self.status()["conditions"]))
        self.start(self.node)
        self.start(self.clone)
        self.addCleanup(self.clone.agent.kill)
        self.assertEqual({self.outcome(self.node), self.outcome(self.clone)}, {STARTED, IDLE})

    def test_5_the_agent_starts_without_servers(self):
        self.cluster.servers["s1"].kill()
        self.start(self.node)
        self.assertEqual(self.outcome(self.node), STARTED)
        self.start(self.node, reboots=False)
        self.assertEqual(self.outcome(self.node), STARTED)
        self.assertNotIn(ACQUIRING, self.node.log())
        os.remove(f"{self.node.data_dir}/boot-id")  # as before an upgrade
        self.start(self.node, reboots=False)
        self.assertEqual(self.outcome(self.node), STARTED)


class ServerCloneTest(unittest.TestCase):
    def test_doctor_reports_a_clone(self):
        cluster = self.enterContext(Cluster())
        original = cluster.servers["s3"]
        clone = cluster.servers["clone"] = Server(cluster, "s3", f"{cluster.dir}/copy")
        original.pause()
        lan.sh(f"cp -a {original.data_dir} {clone.data_dir}")
        original.resume()
        clone.start()
        wait_for("the finding", lambda: "clone of s3" in cluster.ctl("doctor", code=None), step_s=1)
        clone.kill()
        wait_for("no finding", lambda: "clone" not in cluster.ctl("doctor", code=None), step_s=1)
        cluster.wait_equal()


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
