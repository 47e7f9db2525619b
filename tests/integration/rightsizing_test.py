#!/usr/bin/env python3
"""Tests in-place resize and the VerticalPodAutoscaler with real containers.

Usage: rightsizing_test.py [--seed N] [unittest arguments]
"""
import sys
import unittest

from cluster import SKIP, Cluster, run_tests, wait_for
from containers_test import PODS, container, pod
from nodes import Nodes, skip_reason

NS = "/api/v1/namespaces/default"
VPAS = "/apis/autoscaling.k8s.io/v1/namespaces/default/verticalpodautoscalers"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
PATCH = {"Content-Type": "application/strategic-merge-patch+json"}
IDLE = "trap exit TERM; sleep 1000 & wait"
# Prints the memory limit and the CPU quota on cgroup v1 or v2.
LIMITS = """cd /sys/fs/cgroup; cat memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us 2>/dev/null ||
cat memory.max cpu.max"""


def size(cpu, memory, cpu_limit, memory_limit):
    return {"requests": {"cpu": cpu, "memory": memory},
            "limits": {"cpu": cpu_limit, "memory": memory_limit}}  # fmt: skip


def status_of(pod_object):
    return (pod_object["status"].get("containerStatuses") or [{}])[0]


SMALL = size("10m", "16Mi", "500m", "32Mi")


class Rightsizing(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.node = cls.enterClassContext(Nodes(cls.cluster, 1))["n1"]

    def create(self, path, body):
        return self.cluster.call("POST", path, body, codes=(201,))

    def wait(self, name, what, condition):
        def check():
            found = self.cluster.call("GET", f"{PODS}/{name}")
            return condition(found) and found

        return wait_for(f"pod {name}: {what}", check)

    def start(self, name, resources=SMALL, **more):
        self.create(PODS, pod(name, container(IDLE, resources=resources, **more)))
        return self.wait(name, "runs", lambda p: status_of(p).get("ready"))

    def resize(self, name, resources, code=200, path="/resize"):
        body = {"spec": {"containers": [{"name": "main", "resources": resources}]}}
        with self.cluster.pooled_client() as client:
            response = client.call("PATCH", f"{PODS}/{name}{path}", body, PATCH)
        self.assertEqual(response.code, code, response.text)
        return response.text

    def wait_size(self, name, resources):
        return self.wait(name, f"has {resources}", lambda p: "resize" not in p["status"]
                         and status_of(p).get("ready")
                         and status_of(p).get("resources") == resources)  # fmt: skip

    def limits(self, pod_object):
        container_id = status_of(pod_object)["containerID"].rpartition("/")[2]
        return self.node.execute(container_id, "sh", "-c", LIMITS).split()[:2]

    def test_resize_changes_the_cgroup_and_restarts_only_by_policy(self):
        policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
        self.start("live")
        self.start("policy", resizePolicy=policy)
        larger = size("20m", "24Mi", "700m", "64Mi")
        for name, restarts in (("live", 0), ("policy", 1)):
            self.resize(name, larger)
            resized = self.wait_size(name, larger)
            self.assertEqual(status_of(resized)["restartCount"], restarts)
            self.assertEqual(self.limits(resized), [str(64 << 20), "70000"])
        self.node.agent.stop()
        self.resize("live", SMALL)
        self.node.agent.start()
        self.assertEqual(self.limits(self.wait_size("live", SMALL)), [str(32 << 20), "50000"])

    def test_invalid_resizes_are_rejected(self):
        self.start("fixed")
        self.assertIn("QOS Class", self.resize("fixed", size("1", "32Mi", "1", "32Mi"), 422))
        self.assertIn("cannot be removed", self.resize("fixed", {"limits": {"cpu": None}}, 422))
        storage = {"limits": {"ephemeral-storage": "1Gi"}}
        self.assertIn("only cpu and memory", self.resize("fixed", storage, 422))
        self.assertIn("allocatable", self.resize("fixed", size("9k", "16Mi", "9k", "32Mi"), 403))
        self.resize("fixed", {"limits": {"cpu": "1"}}, 422, path="")
        quota = {"metadata": {"name": "q"}, "spec": {"hard": {"limits.memory": "4Gi"}}}
        self.create(f"{NS}/resourcequotas", quota)
        self.addCleanup(self.cluster.call, "DELETE", f"{NS}/resourcequotas/q")

        def used():
            status = self.cluster.call("GET", f"{NS}/resourcequotas/q").get("status", {})
            return status.get("used", {}).get("limits.memory")

        before = wait_for("the quota's usage", used)
        self.assertIn("exceeded quota", self.resize("fixed", {"limits": {"memory": "5Gi"}}, 403))
        self.resize("fixed", {"limits": {"memory": "1Gi"}})
        self.assertNotEqual(used(), before)
        self.resize("fixed", SMALL)
        wait_for("the quota is released", lambda: used() == before)

    def test_increase_is_deferred_until_it_fits(self):
        self.start("grows")
        cpu = self.cluster.call("GET", "/api/v1/nodes/n1")["status"]["allocatable"]["cpu"]
        most = f"{(int(cpu[:-1]) if cpu.endswith('m') else int(cpu) * 1000) * 6 // 10 + 1}m"
        large = size(most, "16Mi", most, "32Mi")
        self.start("holder", large)
        self.resize("grows", large)
        deferred = self.wait("grows", "deferred", lambda p: p["status"].get("resize") == "Deferred")
        self.assertEqual(status_of(deferred)["resources"], SMALL)
        self.resize("holder", SMALL)
        self.wait_size("grows", large)
        self.resize("grows", SMALL)
        self.start("newcomer", large)  # the scheduler has released both decreases
        self.resize("newcomer", SMALL)

    def test_unapplied_decrease_keeps_its_quota_and_rejects_no_other_pod(self):
        ns = "/api/v1/namespaces/hooked"
        self.start("first")  # the node is ready
        cpu = self.cluster.call("GET", "/api/v1/nodes/n1")["status"]["allocatable"]["cpu"]
        most = f"{(int(cpu[:-1]) if cpu.endswith('m') else int(cpu) * 1000) * 6 // 10 + 1}m"
        large = size(most, "16Mi", most, "1Gi")
        hook = {"postStart": {"exec": {"command": ["sleep", "1000"]}}}
        self.create("/api/v1/namespaces", {"metadata": {"name": "hooked"}})
        self.create(f"{ns}/resourcequotas",
                    {"metadata": {"name": "q"}, "spec": {"hard": {"limits.memory": "1200Mi"}}})

        def used():
            status = self.cluster.call("GET", f"{ns}/resourcequotas/q").get("status", {})
            return status.get("used", {}).get("limits.memory")

        wait_for("the quota's usage", used)
        self.create(f"{ns}/pods", pod("stuck", container(IDLE, resources=large, lifecycle=hook)))
        self.addCleanup(self.cluster.call, "DELETE", f"{ns}/pods/stuck?gracePeriodSeconds=0")
        wait_for("the container starts", lambda: self.cluster.call(
            "GET", f"{ns}/events?fieldSelector=reason%3DCreated")["items"])  # fmt: skip
        wait_for("its size is reported", lambda: status_of(
            self.cluster.call("GET", f"{ns}/pods/stuck")).get("resources"))  # fmt: skip
        body = {"spec": {"containers": [{"name": "main", "resources": SMALL}]}}
        self.cluster.call("PATCH", f"{ns}/pods/stuck/resize", body, PATCH)
        neighbour = pod("neighbour", container(IDLE, resources=large))
        neighbour["spec"]["nodeName"] = "n1"  # the scheduler still counts the previous size
        self.create(PODS, neighbour)
        self.addCleanup(self.cluster.call, "DELETE", f"{PODS}/neighbour?gracePeriodSeconds=0")
        found = self.wait("neighbour", "is admitted or not",
                          lambda p: p["status"]["phase"] != "Pending")
        self.assertEqual((found["status"]["phase"], used()), ("Running", "1Gi"))
        stuck = self.cluster.call("GET", f"{ns}/pods/stuck")
        self.assertIn("tutti.dev/held-resources", stuck["metadata"]["annotations"])

    def test_decrease_keeps_its_quota_until_the_node_confirms_it(self):
        ns = "/api/v1/namespaces/late"
        key = "tutti.dev/held-resources"
        self.create("/api/v1/namespaces", {"metadata": {"name": "late"}})
        self.create(f"{ns}/resourcequotas",
                    {"metadata": {"name": "q"}, "spec": {"hard": {"limits.memory": "300Mi"}}})

        def used():
            status = self.cluster.call("GET", f"{ns}/resourcequotas/q").get("status", {})
            return status.get("used", {}).get("limits.memory")

        def resize(name, limit, code=200):
            resources = {"limits": {"memory": limit}}
            body = {"spec": {"containers": [{"name": name, "resources": resources}]}}
            return self.cluster.call("PATCH", f"{ns}/pods/p/resize", body, PATCH, codes=(code,))

        def current():
            return self.cluster.call("GET", f"{ns}/pods/p")

        wait_for("the quota's usage", used)
        body = pod("p", container(IDLE, resources=SMALL))
        body["spec"]["containers"].append(container(IDLE, resources=SMALL) | {"name": "z"})
        body["metadata"]["annotations"] = {key: "main=0/0/0/1Gi"}
        self.assertNotIn(key, self.create(f"{ns}/pods", body)["metadata"].get("annotations", {}))
        self.addCleanup(self.cluster.call, "DELETE", f"{ns}/pods/p?gracePeriodSeconds=0")
        wait_for("the pod runs", lambda: current()["status"]["phase"] == "Running")
        self.node.agent.stop()  # the status cannot report the growth
        try:
            resize("main", "256Mi")
            resize("main", "64Mi")
            resize("main", "32Mi")
            removal = {"metadata": {"annotations": {key: None}}}
            self.cluster.call("PATCH", f"{ns}/pods/p", removal, PATCH)
            self.cluster.call("PATCH", f"{ns}/pods/p/status", {"status": {"message": "a"}}, PATCH)
            self.assertEqual(current()["metadata"].get("annotations", {}).get(key),
                             "main=10m/500m/16Mi/256Mi,z=10m/500m/16Mi/32Mi")  # fmt: skip
            self.assertIn("exceeded quota", resize("z", "256Mi", 403)["message"])
        finally:
            self.node.agent.start()
        wait_for("the quota is released", lambda: used() == "64Mi")
        self.assertNotIn(key, current()["metadata"].get("annotations", {}))
        resize("z", "128Mi")
        resize("z", "48Mi")
        wait_for("the quota is released again", lambda: used() == "80Mi")

    def test_vpa_policies_are_limited(self):
        for policies in ([{"containerName": "*", "controlledResources": ["cpu"] * 3}],
                         [{"containerName": f"c{i}"} for i in range(257)]):
            self.cluster.call("POST", VPAS, {"metadata": {"name": "long"}, "spec": {
                "targetRef": {"kind": "Job", "name": "x"},
                "resourcePolicy": {"containerPolicies": policies}}}, codes=(422,))  # fmt: skip

    def test_vpa_needs_the_permission_to_resize(self):
        self.cluster.issue("user", "bob")
        rule = {"apiGroups": ["autoscaling.k8s.io"], "resources": ["*"], "verbs": ["*"]}
        self.create(f"{RBAC}/roles", {"metadata": {"name": "vpa"}, "rules": [rule]})
        self.create(f"{RBAC}/rolebindings", {
            "metadata": {"name": "vpa"}, "roleRef": {"kind": "Role", "name": "vpa"},
            "subjects": [{"kind": "User", "name": "bob"}]})  # fmt: skip
        vpa = {"metadata": {"name": "bob"}, "spec": {"targetRef": {"kind": "Job", "name": "x"}}}
        with self.cluster.client(user="bob") as bob:
            wait_for("the refusal", lambda: "pods/resize" in bob.call("POST", VPAS, vpa).text)
            vpa["spec"]["updatePolicy"] = {"updateMode": "Off"}
            self.assertEqual(bob.call("POST", VPAS, vpa).code, 201)

    def test_vpa_rolls_back_after_an_oom_kill(self):
        original = size("25m", "128Mi", "1", "128Mi")
        labels = {"app": "web"}
        # PID 1 needs 60 MB as soon as its limit drops below 100 MB, but only once: a second kill
        # during the rollback can raise the recommendation above the original size.
        script = f"""trap exit TERM; limit() {{ ({LIMITS}) | head -1; }}
while [ -e /dev/shm/killed ] || [ $(limit) -gt 100000000 ]; do sleep 1; done
touch /dev/shm/killed; exec dd if=/dev/zero of=/dev/null bs=60M"""
        spec = pod("web", container(script, resources=original))["spec"]
        self.create("/apis/apps/v1/namespaces/default/deployments", {
            "metadata": {"name": "web"},
            "spec": {"replicas": 2, "selector": {"matchLabels": labels},
                     "template": {"metadata": {"labels": labels}, "spec": spec}}})  # fmt: skip

        def pods():
            return self.cluster.call("GET", f"{PODS}?labelSelector=app%3Dweb")["items"]

        wait_for("the pods", lambda: [status_of(p).get("ready") for p in pods()] == [True] * 2)
        policy = {"containerName": "*", "controlledResources": ["memory"]}
        self.create(VPAS, {"metadata": {"name": "web"}, "spec": {
            "targetRef": {"kind": "Deployment", "name": "web"},
            "updatePolicy": {"minHistorySeconds": 0, "canarySeconds": 60},
            "resourcePolicy": {"containerPolicies": [policy]}}})  # fmt: skip

        def rollout():
            return self.cluster.call("GET", f"{VPAS}/web")["status"].get("rollout", {})

        wait_for("the rollback", lambda: rollout().get("phase") == "RolledBack")
        self.assertIn("OOM-killed", rollout()["message"])
        wait_for("the original size", lambda: all(
            p["spec"]["containers"][0]["resources"] == original for p in pods()))  # fmt: skip
        self.assertEqual(min(p["metadata"]["generation"] for p in pods()) + 2,
                         max(p["metadata"]["generation"] for p in pods()))  # fmt: skip


if __name__ == "__main__":
    if reason := skip_reason():
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    run_tests(__doc__)
