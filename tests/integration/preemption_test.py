"""Tests that a tenant cannot keep a pod of higher priority from running on a real node."""
import concurrent.futures
import itertools
import os
import sys
import threading
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

from cluster import SKIP, Cluster, run_tests, wait_for  # noqa: E402
from network_test import pod  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402

TENANT = "/api/v1/namespaces/tenant/pods"
PROD = "/api/v1/namespaces/default/pods"
MERGE = {"Content-Type": "application/merge-patch+json"}


class PreemptionTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.enterClassContext(Nodes(cls.cluster, 1))
        cls.api = cls.enterClassContext(cls.cluster.client())
        annotations = {"tutti.dev/tenants": "true", "tutti.dev/default-quota": "disabled"}
        labels = {"pod-security.kubernetes.io/enforce": "privileged"}  # for hostNetwork
        metadata = {"name": "tenant", "annotations": annotations, "labels": labels}
        cls.post("/api/v1/namespaces", {"metadata": metadata})
        cls.post(
            "/apis/scheduling.k8s.io/v1/priorityclasses", {"metadata": {"name": "high"}, "value": 9}
        )
        cpu = wait_for("the Node", lambda: cls.status("/api/v1/nodes/n1", "allocatable"))["cpu"]
        millicores = int(cpu[:-1]) if cpu.endswith("m") else int(cpu) * 1000
        cls.whole = {"requests": {"cpu": cpu}}
        cls.large = {"requests": {"cpu": f"{millicores * 2 // 3}m"}}

    @classmethod
    def post(cls, path, body):
        cls.cluster.call("POST", path, body, codes=(201,))

    @classmethod
    def status(cls, path, name="phase"):
        response = cls.api.call("GET", path)
        return response.json.get("status", {}).get(name) if response.code == 200 else None

    def setUp(self):
        for pods in TENANT, PROD:
            self.api.call("DELETE", pods + "?gracePeriodSeconds=0")

    def manifest(self, name, resources=None, **spec):
        manifest = pod(name, "n1", "exec sleep 1000", resources=resources or self.large)
        manifest["spec"].update(spec, hostNetwork=True)
        return manifest

    def start(self, manifest):
        path = f"{TENANT}/{manifest['metadata']['name']}"
        wait_for("no reservation", lambda: self.api.call("POST", TENANT, manifest).code == 201)
        wait_for("the victim runs", lambda: self.status(path) == "Running", step_s=0.1)

    def repeat(self, request, threads):
        """Calls request(client, number) continually until the test ends."""
        stop, numbers = threading.Event(), itertools.count()

        def run():
            with self.cluster.client() as client:
                while not stop.is_set():
                    request(client, next(numbers))

        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(threads))
        for _ in range(threads):
            self.addCleanup(pool.submit(run).result)
        self.addCleanup(stop.set)

    def preempt(self):
        self.post(PROD, self.manifest("high", nodeName="", priorityClassName="high"))

    def assert_preemptor_runs(self):
        wait_for("the preemptor", lambda: self.status(PROD + "/high") != "Pending", step_s=0.1)
        self.assertEqual(self.status(PROD + "/high"), "Running")

    def test_terminating_pod_with_finalizer_and_resize(self):
        victim = self.manifest("slow", terminationGracePeriodSeconds=10**8)
        victim["metadata"]["finalizers"] = ["example.com/keep"]
        self.start(victim)
        self.start(self.manifest("small", {"requests": {"cpu": "5m"}}))
        self.api.call("DELETE", TENANT + "/slow")
        self.preempt()
        wait_for("the nomination", lambda: self.status(PROD + "/high", "nominatedNodeName"))
        for cpu, code in ("500m", 403), ("2m", 200):
            container = {"name": "main", "resources": {"requests": {"cpu": cpu}}}
            self.cluster.call(
                "PATCH", TENANT + "/small/resize", {"spec": {"containers": [container]}},
                headers={"Content-Type": "application/strategic-merge-patch+json"}, codes=(code,),
            )  # fmt: skip
        self.assert_preemptor_runs()

    def test_replacements_that_name_the_node(self):
        self.start(self.manifest("first"))
        self.repeat(lambda client, i: client.call("POST", TENANT, self.manifest(f"p{i}")), 2)
        self.preempt()
        self.assert_preemptor_runs()

    def test_allocation_gate(self):
        def is_gated(method, path, body=None, headers=None):
            response = self.api.call(method, path, body, headers)
            self.assertLess(response.code, 300, response.text)
            return "tutti.dev/allocation-gate" in response.json["metadata"].get("annotations", {})

        manifest = self.manifest("gated", {"requests": {"cpu": "5m"}})
        self.assertFalse(is_gated("POST", PROD + "?dryRun=All", manifest))
        self.assertTrue(is_gated("POST", TENANT, manifest))
        strategic = {"Content-Type": "application/strategic-merge-patch+json"}
        for cpu, grows in ("9m", True), ("2m", False):
            wait_for("the gate's removal", lambda: not is_gated("GET", TENANT + "/gated"))
            container = {"name": "main", "resources": {"requests": {"cpu": cpu}}}
            patch = {"spec": {"containers": [container]}}
            self.assertEqual(is_gated("PATCH", TENANT + "/gated/resize", patch, strategic), grows)

    def test_headroom(self):
        def set_default_quota(value):
            patch = {"metadata": {"annotations": {"tutti.dev/default-quota": value}}}
            self.cluster.call("PATCH", namespace, patch, MERGE)

        def wait_event(text):
            wait_for(text, lambda: text in self.api.call("GET", namespace + "/events").text)

        def allocated():
            return self.status(TENANT + "/small", "containerStatuses")[0]["allocatedResources"]

        namespace = os.path.dirname(TENANT)
        spec = {"taints": [{"key": "a", "effect": "NoSchedule"}]}  # the node only raises the quota
        self.post("/api/v1/nodes", {"metadata": {"name": "tainted"}, "spec": spec})
        status = {"status": {"allocatable": {"cpu": "9999"}}}
        self.cluster.call("PATCH", "/api/v1/nodes/tainted/status", status, MERGE)
        neighbour = {"name": "neighbour", "annotations": {"tutti.dev/tenants": "true"}}
        self.post("/api/v1/namespaces", {"metadata": neighbour})
        set_default_quota("enabled")
        quota = namespace + "/resourcequotas/tutti-default"
        wait_for("the quota", lambda: self.status(quota, "used"))
        self.start(self.manifest("small", {"requests": {"cpu": "5m"}}))
        self.post(TENANT, self.manifest("whole", self.whole))
        patch = {"spec": {"containers": [{"name": "main", "resources": self.whole}]}}
        strategic = {"Content-Type": "application/strategic-merge-patch+json"}
        self.cluster.call("PATCH", TENANT + "/small/resize", patch, strategic)
        wait_event("The pod is waiting")
        wait_event("The resize is waiting")
        self.post(PROD, self.manifest("other", nodeName=""))
        wait_for("the other pod", lambda: self.status(PROD + "/other") == "Running")
        self.cluster.call("DELETE", TENANT + "/whole")
        wait_for("the deletion", lambda: self.status(TENANT + "/whole") is None)
        self.cluster.call("DELETE", PROD + "/other?gracePeriodSeconds=0")
        self.assertEqual(allocated(), {"cpu": "5m"})
        set_default_quota("disabled")
        wait_for("the resize", lambda: allocated() != {"cpu": "5m"})

    def test_continual_updates(self):
        def update(client, i):
            client.call("PATCH", TENANT + "/busy", {"metadata": {"labels": {"a": str(i)}}}, MERGE)

        self.start(self.manifest("busy", terminationGracePeriodSeconds=1))
        self.repeat(update, 8)
        self.preempt()
        self.assert_preemptor_runs()


if __name__ == "__main__":
    if reason := skip_reason():
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    run_tests(__doc__)
