"""Tests that connections wake workloads without pods, on two nodes with the real pod network."""
import contextlib
import os
import signal
import socket
import sys
import time
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(1, os.path.join(sys.path[0], "../../docs/examples/surge"))

import lan  # noqa: E402
from cluster import HANG_S, SKIP, run_tests, wait_for  # noqa: E402
from nodes import skip_reason  # noqa: E402
from surge import ACTIVATORS, PODS, Surge  # noqa: E402

BOUNDS = "/apis/cost.tutti.dev/v1/namespaces/default/scalingbounds"
POLICIES = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
SCHEDULES = "/apis/cost.tutti.dev/v1/namespaces/default/schedules"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
AUTOSCALERS = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers"
MERGE = {"Content-Type": "application/merge-patch+json"}
# Drops every SYN that a client retransmits, so that only the held packet can connect. The set
# remembers connections whose first SYN has left.
SINGLE_SYN = """nft -f - <<'RULES'
table ip once {
  set seen { type inet_service; flags dynamic; }
  chain out {
    type filter hook output priority 0;
    tcp dport 30001 tcp flags syn tcp sport @seen drop
    tcp dport 30001 tcp flags syn add @seen { tcp sport }
  }
}
RULES"""


def get(connection):
    connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
    with connection.makefile() as response:
        return response.read().split()[-1]


class WakeTest(unittest.TestCase):
    """All tests share one cluster, and each has its own workload."""

    @classmethod
    def setUpClass(cls):
        cls.surge = cls.enterClassContext(Surge(servers=1))
        cls.cluster, cls.nodes = cls.surge.cluster, cls.surge.nodes
        for node in cls.nodes.values():
            lan.sh("echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter", node.enter)

    def run(self, result=None):
        failed = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > failed:
            self.cluster.keep = True  # prints the log tails

    def begin(self, address, port):
        """Starts a connection and returns its socket without waiting."""
        connection = self.enterContext(socket.socket())
        connection.setblocking(False)
        connection.connect_ex((address, port))
        connection.settimeout(HANG_S)
        return connection

    def cluster_ip(self, name):
        path = f"/api/v1/namespaces/default/services/{name}"
        return self.cluster.call("GET", path)["spec"]["clusterIP"]

    def assert_refused(self, port):
        with self.assertRaises(ConnectionRefusedError):
            socket.create_connection((self.nodes["n1"].address, port), HANG_S).close()

    def test_first_connections_are_held_and_forwarded(self):
        self.surge.apply_sleeper("first", 30001)
        lan.sh(SINGLE_SYN)
        connections = [self.begin(node.address, 30001) for node in self.nodes.values()]
        address = self.cluster_ip("first")
        for node in self.nodes.values():
            with node.place.inside():
                connections += [self.begin(address, 80), self.begin(node.address, 30001)]
        self.assertEqual([get(connection) for connection in connections], ["first"] * 6)
        enter = self.nodes["n1"].enter  # the later tests use the restored interface
        lan.sh("ip link delete wake-tutti", enter)
        wait_for("it is restored", lambda: "wake-tutti" in lan.sh("ip link ls up", enter))

    def test_connection_waits_until_a_pod_without_a_probe_listens(self):
        self.surge.apply_sleeper("slow", 30008, "sleep 1.5; exec httpd -f -h /www", has_probe=False)
        self.assertEqual(self.surge.fetch("n2", 30008), "slow\n")

    def test_open_connection_keeps_the_last_pod(self):
        self.surge.apply_sleeper("open", 30002, idle=3)
        connection = self.begin(self.nodes["n2"].address, 30002)
        connection.sendall(b"GET / HTTP/1.0\r\n")
        pods = [pod["metadata"]["uid"] for pod in self.surge.pods("open")]
        wait_for("reports that outlast the idle and drain times", lambda: self.cluster.call(
            "GET", f"{ACTIVATORS}/open")["status"]["request"] >= 7, HANG_S, 0.2)  # fmt: skip
        self.assertEqual([pod["metadata"]["uid"] for pod in self.surge.pods("open")], pods)
        connection.sendall(b"\r\n")
        with connection, connection.makefile() as response:
            self.assertIn("open", response.read())
        wait_for("the idle time has passed", lambda: self.surge.phase("open") != "Active", HANG_S)
        self.surge.wait_held("open")
        self.assertEqual(self.surge.fetch("n1", 30002), "open\n")
        self.surge.wait_asleep("open")

    def test_network_policy_applies_to_held_connections(self):
        self.surge.apply_sleeper("guarded", 30003)
        self.addCleanup(self.cluster.call, "DELETE", f"{POLICIES}/guarded")
        self.cluster.call("POST", POLICIES, {
            "metadata": {"name": "guarded"},
            "spec": {"podSelector": {"matchLabels": {"app": "guarded"}}, "ingress": [
                {"from": [{"podSelector": {"matchLabels": {"app": "friend"}}}]}]},
        }, codes=(201,))  # fmt: skip

        def visit(app, node):
            main = {"name": "main", "image": "busybox:1.36",
                    "command": ["wget", "-O-", f"http://{self.cluster_ip('guarded')}"]}  # fmt: skip
            self.cluster.call("POST", PODS, {
                "metadata": {"name": f"{app}-{node}", "labels": {"app": app}},
                "spec": {"nodeName": node, "restartPolicy": "Never", "containers": [main],
                         "terminationGracePeriodSeconds": 0}}, codes=(201,))  # fmt: skip

        def phases(app):
            return {pod["status"]["phase"] for pod in self.surge.pods(app)}

        for node in self.nodes:
            visit("outsider", node)
        wait_for("the workload wakes", lambda: self.surge.pods("guarded"), HANG_S)
        for node in self.nodes:
            visit("friend", node)
        wait_for("the friends are served", lambda: phases("friend") == {"Succeeded"}, HANG_S, 0.1)
        wait_for("the outsiders still wait", lambda: phases("outsider") == {"Running"}, HANG_S, 0.1)

    def test_stronger_bound_refuses_held_and_new_connections(self):
        self.surge.apply_sleeper("capped", 30004, "exec sleep 1000")
        held = self.begin(self.nodes["n1"].address, 30004)
        wait_for("the workload wakes", lambda: self.surge.pods("capped"), HANG_S)
        self.cluster.call("POST", BOUNDS, {
            "metadata": {"name": "stop"},
            "spec": {"targetRef": {"kind": "Deployment", "name": "capped"}, "max": 0},
        }, codes=(201,))  # fmt: skip
        self.assertRaises(ConnectionRefusedError, get, held)
        self.assert_refused(30004)
        self.assertEqual(self.cluster.call("GET", f"{ACTIVATORS}/capped")["spec"]["message"],
                         "Deployment/capped is stopped by the Override bound stop")  # fmt: skip
        self.cluster.call("DELETE", f"{BOUNDS}/stop")
        self.surge.wait_asleep("capped")

    def test_schedule_wakes_on_request_only_in_its_window(self):
        self.surge.apply_sleeper("office", 30009)
        self.cluster.call("DELETE", f"{AUTOSCALERS}/office")
        self.cluster.call("PATCH", f"{DEPLOYMENTS}/office", {
            "metadata": {"labels": {"hours": "office"}}, "spec": {"replicas": 1}}, MERGE)
        later = time.strftime("%H", time.gmtime(time.time() + 6 * 3600))
        closed = {"windows": [{"start": f"{later}:00", "end": f"{later}:30"}]}
        self.cluster.call("POST", SCHEDULES, {"metadata": {"name": "office"}, "spec": {
            "timeZone": "UTC", "start": "OnRequest", **closed,
            "targets": [{"selector": {"matchLabels": {"hours": "office"}}}]}}, codes=(201,))

        def wait_closed():
            wait_for("the workload is stopped", lambda: self.surge.phase("office") == "Refused"
                     and not self.surge.pods("office"), HANG_S, 0.1)  # fmt: skip

        wait_closed()
        self.assert_refused(30009)
        self.cluster.call("PATCH", f"{SCHEDULES}/office",
                          {"spec": {"windows": [{"start": "00:00", "end": "24:00"}]}}, MERGE)
        self.surge.wait_asleep("office")
        self.surge.wait_held("office")
        self.assertEqual(self.surge.fetch("n1", 30009), "office\n")
        self.cluster.call("PATCH", f"{SCHEDULES}/office", {"spec": closed}, MERGE)
        wait_closed()

    def test_connection_is_refused_if_no_pod_becomes_ready(self):
        self.surge.apply_sleeper("broken", 30005, "exec sleep 1000", hold=3)
        self.assert_refused(30005)

    def test_node_can_only_request_a_wake(self):
        self.surge.apply_sleeper("fenced", 30006)
        path = f"{ACTIVATORS}/fenced"
        with self.cluster.client(user="n1") as node:
            for method, target in (("PATCH", path), ("DELETE", path), ("POST", ACTIVATORS)):
                self.assertEqual(node.call(method, target, {}, MERGE).code, 403)
            forged = {"metadata": {"finalizers": ["a/b"], "ownerReferences": None},
                      "spec": {"phase": "Refused"}}  # fmt: skip
            stored = node.call("PATCH", f"{path}/status", forged, MERGE).json
        self.assertEqual(stored["spec"]["phase"], "Idle")
        self.assertNotIn("finalizers", stored["metadata"])
        self.assertIn("ownerReferences", stored["metadata"])

    def test_running_pods_are_reachable_while_the_servers_are_down(self):
        self.surge.apply_sleeper("steady", 30007, idle=3)
        self.cluster.call("PATCH", f"{DEPLOYMENTS}/steady/scale",
                          {"spec": {"replicas": 1}}, MERGE)  # fmt: skip
        self.assertEqual(self.surge.fetch("n1", 30007), "steady\n")
        wait_for("the Service is idle", lambda: self.surge.phase("steady") == "Idle", HANG_S, 0.1)
        with contextlib.ExitStack() as stack:
            server = self.cluster.leader()
            server.pause()
            stack.callback(server.resume)
            self.assertEqual(self.surge.fetch("n1", 30007), "steady\n")


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    lan.enter()
    run_tests(__doc__)
