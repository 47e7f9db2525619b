"""Runs a shop from plain Kubernetes manifests on two nodes and injects failures. Each test must end
in the desired state. The tests run in numeric order.
"""
import os
import signal
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(1, os.path.join(sys.path[0], "../../docs/examples/shop"))

import ingress  # noqa: E402
import lan  # noqa: E402
from cluster import SKIP, run_tests, wait_for  # noqa: E402
from nodes import skip_reason  # noqa: E402
from shop import MERGE, PODS, Shop, Visitor, is_ready  # noqa: E402

DATABASE = "/apis/apps/v1/namespaces/default/statefulsets/db"
NOWHERE = "127.0.0.1:9/none:1"  # a registry that refuses connections


def state_of(pod):
    """Returns the state of the first container, or {} if there is none yet."""
    return (pod["status"].get("containerStatuses") or [{}])[0].get("state", {})


def id_of(pod):
    return pod["status"]["containerStatuses"][0]["containerID"].rpartition("//")[2]


class ShopTest(unittest.TestCase):
    """All tests share one shop."""

    @classmethod
    def setUpClass(cls):
        cls.shop = cls.enterClassContext(Shop())

    def run(self, result=None):
        failed = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > failed:
            self.shop.cluster.keep = True  # prints the log tails

    def wait_declared(self, name):
        wait_for(f"{name} is as declared", lambda: self.shop.is_rolled_out(name), 60, 0.1)

    def node_of(self, pod):
        return self.shop.nodes[pod["spec"]["nodeName"]]

    def test_1_each_tier_finds_the_next_by_name(self):
        wait_for("the pages", lambda: self.shop.shows("The shop"), 60, 0.1)
        for name in ("web", "api"):
            self.wait_declared(name)
        for node in self.shop.nodes:  # each node applies the Services when it sees them
            for pod in self.shop.pods("web"):
                wait_for(f"{node} routes to {pod}",
                         lambda n=node, p=pod: self.shop.shows(f"served by {p}", n))  # fmt: skip
        self.shop.fetch("/cgi-bin/order", body=b"a pot of tea")
        for name in self.shop.nodes:
            self.assertIn("<li>a pot of tea</li>", self.shop.page(name))
        for name in ("web", "api"):
            nodes = {pod["spec"]["nodeName"] for pod in self.shop.pods(name).values()}
            self.assertEqual(nodes, set(self.shop.nodes))

    def test_2_rollout_and_failover_drop_no_requests(self):
        old = set(self.shop.pods("web"))
        with Visitor(self.shop) as visitor:
            self.shop.replace("web")
            wait_for("a new pod", lambda: set(self.shop.pods("web")) - old)
            leader = self.shop.cluster.leader()
            leader.kill()
            wait_for("only new pods", lambda: not old & set(self.shop.pods("web")), 60, 0.1)
            self.wait_declared("web")
        self.assertEqual(visitor.failed, [])
        self.assertGreater(visitor.succeeded, 20)
        leader.start(wait=True)

    def test_3_missing_image_keeps_the_old_pods(self):
        old = set(self.shop.pods("web"))
        image = self.shop.pods("web")[min(old)]["spec"]["containers"][0]["image"]

        def reasons():
            return {state_of(pod).get("waiting", {}).get("reason")
                    for pod in self.shop.pods("web").values()}  # fmt: skip

        with Visitor(self.shop) as visitor:
            self.set_image(NOWHERE)
            wait_for("it cannot be had", lambda: reasons() & {"ErrImagePull", "ImagePullBackOff"})
            self.set_image(image)
            self.wait_declared("web")
            wait_for("nothing is left of it", lambda: len(self.shop.pods("web")) == 2, 30, 0.1)
        self.assertEqual(visitor.failed, [])

    def set_image(self, image):
        patch = {"spec": {"template": {"spec": {"containers": [{"name": "web", "image": image}]}}}}
        self.shop.cluster.call("PATCH", "/apis/apps/v1/namespaces/default/deployments/web", patch,
                               {"Content-Type": "application/strategic-merge-patch+json"})

    def run_out_of_memory(self, name):
        """Runs a pod that exceeds its memory limit, and returns the reason for its termination."""
        main = {"name": "main", "image": "busybox:1.36", "command": ["tail", "/dev/zero"],
                "resources": {"limits": {"memory": "16Mi"}}}  # fmt: skip
        self.shop.cluster.call("POST", PODS, {
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
            "spec": {"restartPolicy": "Never", "containers": [main]}}, codes=(201,))  # fmt: skip
        ended = wait_for(f"{name} ended", lambda: state_of(self.shop.cluster.call(
            "GET", f"{PODS}/{name}")).get("terminated"), 30, 0.1)  # fmt: skip
        self.assertEqual(ended["exitCode"], 137)
        return ended["reason"]

    def test_4_oom_kill_and_recovery_from_a_killed_shim(self):
        name, pod = next(iter(self.shop.pods("api").items()))
        process = self.node_of(pod).tasks()[id_of(pod)]
        os.kill(self.parent_of(process), signal.SIGKILL)  # its shim
        # The reason comes from containerd, which reports "Error" if it handles the exit before the
        # kernel's OOM notification.
        self.assertIn("OOMKilled", (self.run_out_of_memory(f"greedy-{i}") for i in range(5)))
        after = wait_for("another container", lambda: (p := self.shop.pods("api")[name]) and
                         is_ready(p) and id_of(p) != id_of(pod) and p, 30, 0.1)  # fmt: skip
        self.assertFalse(self.node_of(after).is_running(process), "the old one runs on")
        self.wait_declared("api")

    @staticmethod
    def parent_of(process):
        with open(f"/proc/{process}/stat", encoding="ascii") as handle:
            return int(handle.read().rpartition(")")[2].split()[1])

    def test_5_database_never_runs_twice(self):
        pod = self.shop.pods("db")["db-0"]
        place = self.node_of(pod).place
        place.cut()
        self.shop.ctl.ok("delete", "pod/db-0", "--wait=false")
        changed = self.shop.cluster.call("PATCH", DATABASE, {"spec": {"replicas": 2}}, MERGE)
        wait_for("the set is reconciled", lambda: self.shop.cluster.call("GET", DATABASE)["status"][
            "observedGeneration"] == changed["metadata"]["generation"])  # fmt: skip
        pods_now = self.shop.pods("db")
        self.assertEqual(list(pods_now), ["db-0"])  # the old pod may still be running
        self.assertEqual(pods_now["db-0"]["metadata"]["uid"], pod["metadata"]["uid"])
        self.shop.cluster.call("PATCH", DATABASE, {"spec": {"replicas": 1}}, MERGE)
        place.heal()
        wait_for("a new one", lambda: (p := self.shop.pods("db").get("db-0")) and is_ready(p) and
                 p["metadata"]["uid"] != pod["metadata"]["uid"], 60, 0.1)  # fmt: skip
        wait_for("what was ordered", lambda: self.shop.shows("a pot of tea"), 30, 0.1)


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason() or ingress.skip_reason()
    if reason:
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    lan.enter()
    run_tests(__doc__)
