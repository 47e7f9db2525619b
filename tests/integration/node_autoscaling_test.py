#!/usr/bin/env python3
"""Tests that pools of nodes grow for unschedulable pods, consolidate, and survive interruptions.

The machines come from a provider script. In most tests, Kubelets stands in for their agents; one
test starts a real agent and containerd for each member.

Usage: node_autoscaling_test.py [--seed N] [unittest arguments]
"""
import datetime
import os
import pathlib
import tempfile
import unittest

import nodes
from cluster import HANG_S, Cluster, run_tests, wait_for

MERGE = {"Content-Type": "application/merge-patch+json"}
NODES = "/api/v1/nodes"
SHARED = "tutti.dev/shared-nodes"
# A file notice-NAME in the provider directory holds the time of that machine's interruption.
PROVIDER = """#!/bin/sh
name=$(sed 's/.*"name":"\\([^"]*\\)".*/\\1/')
notice=$(cat "${0%/*}/notice-$name" 2>/dev/null)
echo '{"address": "192.0.2.7", "refreshes": true, "stops": true,
"interruptionTime": "'"$notice"'"}'
"""
CORES = {"small": 2, "large": 8}
PRICES = [
    {"provider": "cloud", "sku": "small", "price": 0.10},
    {"provider": "cloud", "sku": "small", "price": 0.03, "purchaseOption": "Spot"},
    {"provider": "cloud", "sku": "large", "price": 0.20},
]


def location(size, **more):
    return {"provider": "cloud", "settings": {"size": size}, **more}


def template(index, size):
    return {"location": index, "allocatable": {"cpu": str(CORES[size]), "memory": "8Gi"}}


class PoolTest(unittest.TestCase):
    """Gives each test its own namespace, to which the nodes of its pools are dedicated."""

    @classmethod
    def setUpClass(cls):
        cls.dir = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        (cls.dir / "cloud").write_text(PROVIDER)
        (cls.dir / "cloud").chmod(0o755)
        (cls.dir / "metal").write_text(PROVIDER.replace('"stops": true', '"stops": false'))
        (cls.dir / "metal").chmod(0o755)
        cls.cluster = cls.enterClassContext(Cluster(1, options=["--providers", str(cls.dir)]))
        cls.cluster.call("POST", "/apis/cost.tutti.dev/v1/pricebooks", {
            "metadata": {"name": "cloud"}, "spec": {"prices": PRICES}}, codes=(201,))  # fmt: skip

    def setUp(self):
        self.ns = self.id().rpartition(".test_")[2].replace("_", "-")[:40].strip("-")
        self.create("/api/v1/namespaces", self.ns)
        self.pods_path = f"/api/v1/namespaces/{self.ns}/pods"
        self.apps = f"/apis/apps/v1/namespaces/{self.ns}"
        self.infra = f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}"
        self.budgets = f"/apis/policy/v1/namespaces/{self.ns}/poddisruptionbudgets"
        self.pool_path = f"{self.infra}/serverpools/n1"

    def create(self, path, name, metadata=None, **rest):
        body = {"metadata": {"name": name, **(metadata or {})}, **rest}
        return self.cluster.call("POST", path, body, codes=(201, 409))

    def patch(self, path, **change):
        self.cluster.call("PATCH", path, change, MERGE, codes=(200, 404))

    def items(self, path):
        return {one["metadata"]["name"]: one for one in self.cluster.call("GET", path)["items"]}

    def create_pool(self, autoscaling=None, **spec):
        scaling = {"nodeAutoscaling": autoscaling} if autoscaling else {}
        self.create(f"{self.infra}/serverpools", "n1", spec={
            "replicas": 0, "server": location("small"), "failureSeconds": 600,
            "healthCheck": {"agent": True, "periodSeconds": 1}, **scaling, **spec})  # fmt: skip

    def deploy(self, name, replicas, cpu, kind="deployments", **spec):
        container = {"name": "main", "image": "tutti.local/sys:busybox", "imagePullPolicy": "Never",
                     "command": ["sh", "-c", "exec sleep 1000"],
                     "resources": {"requests": {"cpu": cpu}}}  # fmt: skip
        count = {"replicas": replicas} if kind == "deployments" else {}
        self.create(f"{self.apps}/{kind}", name, spec={
            **count, "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}},
                         "spec": {"containers": [container], "terminationGracePeriodSeconds": 1,
                                  **spec}}})  # fmt: skip

    def scale(self, name, replicas):
        self.patch(f"{self.apps}/deployments/{name}", spec={"replicas": replicas})

    def protect(self, name, unavailable=0):
        self.create(self.budgets, name, spec={
            "maxUnavailable": unavailable, "selector": {"matchLabels": {"app": name}}})

    def status(self):
        return self.cluster.call("GET", self.pool_path).get("status", {})

    def servers(self):
        return self.items(f"{self.infra}/servers")

    def running(self, app):
        """Returns the node of each running pod of the application."""
        pods = self.items(f"{self.pods_path}?labelSelector=app%3D{app}").values()
        return sorted(pod["spec"]["nodeName"] for pod in pods if pod["status"]["phase"] == "Running"
                      and "deletionTimestamp" not in pod["metadata"])  # fmt: skip

    def events(self, reason):
        events = self.items(f"/api/v1/namespaces/{self.ns}/events").values()
        return [event["message"] for event in events if event["reason"] == reason]

    def why(self, target, text):
        self.until(text, lambda: text in self.cluster.ctl("why", target, "-n", self.ns, code=None))

    def step(self):
        """Acts as the machines."""
        raise NotImplementedError

    def until(self, what, condition):
        def check():
            self.step()
            return condition()

        wait_for(what, check, HANG_S, 0.2)


class Kubelets(PoolTest):
    def register(self, name, cores, owner):
        self.cluster.ctl("pki", "token", "agent", "--name", name, "--owner", owner)
        self.create("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", name,
                    spec={"leaseDurationSeconds": 3600})
        self.create(NODES, name, {"labels": {"kubernetes.io/hostname": name}})
        resources = {"cpu": str(cores), "memory": "8Gi"}
        self.patch(f"{NODES}/{name}/status", status={
            "allocatable": resources, "conditions": [{"type": "Ready", "status": "True"}]})

    def step(self):
        known = self.items(NODES)
        for name, server in self.servers().items():
            is_up = (server.get("status", {}).get("address")
                     and server["spec"].get("powerState") != "Stopped")
            if is_up and name not in known:
                self.register(name, CORES[server["spec"]["settings"]["size"]], self.ns)
        for name, pod in self.items(self.pods_path).items():
            path = f"{self.pods_path}/{name}"
            if "deletionTimestamp" in pod["metadata"]:
                self.cluster.call("DELETE", f"{path}?gracePeriodSeconds=0", codes=(200, 404))
            elif pod["spec"].get("nodeName") and pod["status"]["phase"] != "Running":
                self.patch(f"{path}/status", status={
                    "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]})

    def sizes(self):
        return sorted(server["spec"]["settings"]["size"] for server in self.servers().values())

    def reasons(self):
        underused = self.status().get("nodeAutoscaling", {}).get("underused", [])
        return " ".join(entry.get("message", "") for entry in underused)

    def test_growth_buys_the_cheapest_capacity_that_fits(self):
        templates = [template(0, "small"), template(1, "large")]
        self.deploy("logs", 0, "500m", "daemonsets")
        self.deploy("huge", 1, "100")
        self.deploy("elsewhere", 1, "1", nodeSelector={"disk": "ssd"})
        self.create("/api/v1/namespaces", "outsider")
        self.create("/api/v1/namespaces/outsider/pods", "pod",
                    spec={"containers": [{"name": "main", "image": "image"}]})
        self.deploy("one", 1, "1400m")
        self.create_pool({"maxReplicas": 5, "templates": templates},
                         additionalLocations=[location("large")])
        self.until("a small node runs the pod", lambda: self.running("one"))
        self.assertEqual(self.sizes(), ["small"])
        self.deploy("two", 1, "1800m")  # fits on a small node only without the DaemonSet's pod
        self.until("a large node runs the pod", lambda: self.running("two"))
        self.assertEqual(self.sizes(), ["large", "small"])
        self.why("deployment/huge", "no node is added: the pod would not fit on a new node")

    def test_template_follows_a_new_memory_reservation(self):
        def memory():
            templates = self.status().get("nodeAutoscaling", {}).get("templates", [])
            return [item["allocatable"]["memory"] for item in templates]

        self.create_pool({"maxReplicas": 1})
        self.deploy("web", 1, "100m")
        self.until("the template is learned", lambda: memory() == ["8Gi"])
        (name,) = self.servers()
        self.patch(f"{NODES}/{name}/status", status={"allocatable": {"memory": "7Gi"}})
        self.patch(self.pool_path, spec={"nodeAutoscaling": {"maxReplicas": 2}})  # starts a pass
        self.until("the template is updated", lambda: memory() == ["7Gi"])

    def test_template_is_learned_from_a_node_with_the_current_software(self):
        self.create_pool({"maxReplicas": 1}, software={"provider": "cloud", "playbook": "old"})
        self.deploy("web", 1, "100m")
        self.until("the member serves", lambda: self.status().get("serving") == 1)
        self.patch(self.pool_path, spec={"software": {"playbook": "new"}})
        wait_for("the replacement is created", lambda: len(self.servers()) == 2)
        wait_for("the pool can still grow", lambda: "provisional" in str(self.status()))
        (name,) = set(self.servers()) - set(self.items(NODES))
        self.register(name, 3, self.ns)
        self.until("the new size is learned", lambda: "'cpu': '3'" in str(self.status()))

    def test_declaration_extends_a_provisional_template(self):
        self.create_pool({"maxReplicas": 4}, software={"provider": "cloud", "playbook": "old"})
        self.deploy("web", 1, "100m")
        self.until("the member serves", lambda: self.status().get("serving") == 1)
        declared = {"allocatable": {"cpu": 3, "memory": "1Gi"}, "labels": {"disk": "ssd"}}
        self.patch(self.pool_path, spec={"software": {"playbook": "new"},
                                         "nodeAutoscaling": {"templates": [declared]}})  # fmt: skip
        wait_for("the template is provisional", lambda: "provisional" in str(self.status()))
        # The pods need the declared CPU and label, and the observed memory.
        container = {"name": "main", "image": "image",
                     "resources": {"requests": {"cpu": "3", "memory": "4Gi"}}}  # fmt: skip
        self.deploy("large", 2, "3", nodeSelector={"disk": "ssd"}, containers=[container])
        wait_for("the pool grows", lambda: len(self.servers()) > 2)

    def test_another_namespace_does_not_stop_growth(self):
        other = "/namespaces/a-neighbour"
        self.create("/api/v1/namespaces", "a-neighbour")
        self.addCleanup(self.cluster.call, "DELETE", f"/api/v1{other}")
        # A DaemonSet that would fill each new node but has no pods.
        self.create(f"/api/v1{other}/resourcequotas", "none", spec={"hard": {"pods": "0"}})
        apps, self.apps = self.apps, f"/apis/apps/v1{other}"
        self.deploy("filler", 0, "2", "daemonsets", nodeSelector={"infra.tutti.dev/pool": "n1"})
        self.apps = apps
        # More upcoming nodes than a pass can simulate. The quota keeps them from being created.
        self.create(f"/api/v1{other}/resourcequotas", "servers",
                    spec={"hard": {"count/servers.infra.tutti.dev": "0"}})
        for index in range(6):
            self.create(f"/apis/infra.tutti.dev/v1{other}/serverpools", f"p{index}", spec={
                "replicas": 100, "server": location("small"), "healthCheck": {"agent": True},
                "nodeAutoscaling": {"maxReplicas": 100}})  # fmt: skip
        self.patch(f"/api/v1/namespaces/{self.ns}", metadata={"annotations": {SHARED: "true"}})
        self.addCleanup(self.cluster.call, "DELETE", self.pool_path)
        self.create_pool({"maxReplicas": 1, "templates": [template(0, "small")]})
        self.deploy("web", 1, "1")
        wait_for("the pool grows", self.servers)

    def test_deleted_tenant_leaves_no_nodes(self):
        path = f"/api/v1/namespaces/{self.ns}"
        tenants = {"annotations": {"tutti.dev/tenants": "true"}}
        self.patch(path, metadata=tenants)
        self.create_pool(replicas=1)
        self.until("the member joins", lambda: self.servers().keys() & self.items(NODES).keys())
        (member,) = self.servers()
        # A shared node whose machine is still shutting down when the namespace disappears.
        self.register("lingering", 1, self.ns)
        self.patch(f"{NODES}/lingering", metadata={
            "labels": None, "annotations": {"infra.tutti.dev/server": f"{self.ns}/lingering"}})
        self.cluster.call("DELETE", path)
        wait_for("the deletion",
                 lambda: self.cluster.call("GET", path, codes=(200, 404))["kind"] == "Status")
        self.assertEqual(self.items(NODES).keys() & {member, "lingering"}, {"lingering"})
        self.patch(f"{NODES}/lingering/status",
                   status={"conditions": [{"type": "Ready", "status": "False"}]})  # fmt: skip
        wait_for("the shared Node is deleted", lambda: "lingering" not in self.items(NODES))

        self.create("/api/v1/namespaces", self.ns, tenants)
        self.addCleanup(self.cluster.call, "DELETE", path)
        self.create_pool(replicas=1)
        self.deploy("web", 1, "100m")
        self.until("a new pool runs the pod", lambda: self.running("web"))

    def test_growth_follows_anti_affinity_within_bounds(self):
        term = {"labelSelector": {"matchLabels": {"app": "web"}},
                "topologyKey": "kubernetes.io/hostname"}  # fmt: skip
        bounds = f"/apis/cost.tutti.dev/v1/namespaces/{self.ns}/scalingbounds"
        self.create_pool({"maxReplicas": 3})
        self.create(bounds, "cap", spec={
            "targetRef": {"kind": "ServerPool", "name": "n1"}, "max": 2, "source": "Override",
            "reason": "test"})  # fmt: skip
        self.until("the bound applies", lambda: "scaling" in self.status())
        self.deploy("web", 4, "100m", affinity={"podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [term]}})  # fmt: skip
        self.until("two pods run", lambda: len(self.running("web")) == 2)
        self.assertEqual(self.status()["nodeAutoscaling"]["replicas"], 2)
        self.why("deployment/web", f"ServerPool {self.ns}/n1 is limited by a ScalingBound")
        self.cluster.call("DELETE", f"{bounds}/cap")
        self.until("three pods run", lambda: len(self.running("web")) == 3)
        self.assertEqual(self.status()["nodeAutoscaling"]["replicas"], 3)
        self.why("deployment/web", "has reached nodeAutoscaling.maxReplicas")
        self.why("serverpool/n1", "size is 3 (minimum 0, maximum 3), so the pool cannot grow")
        message = f"ServerPool {self.ns}/n1 is adding a node for the pod"
        self.until("the Event is recorded", lambda: message in self.events("TriggeredScaleUp"))
        series = f'_status_desired_replicas{{namespace="{self.ns}",serverpool="n1"}}'
        with self.cluster.client() as client:
            self.until(series, lambda: f"{series} 3\n" in client.call("GET", "/metrics").text)
            self.assertRegex(client.call("GET", "/metrics").text, r"_unschedulable_pods [1-9]")

    def test_consolidation_respects_budgets_and_moves_a_workload_once(self):
        self.create_pool(replicas=3)
        self.until("three members serve", lambda: self.status().get("serving") == 3)
        self.deploy("web", 3, "200m")
        self.protect("web")
        self.until("each node runs a pod", lambda: len(set(self.running("web"))) == 3)
        self.patch(self.pool_path, spec={
            "replicas": 0, "nodeAutoscaling": {"maxReplicas": 3, "consolidateAfterSeconds": 0}})
        self.until("the budget blocks", lambda: "PodDisruptionBudget" in self.reasons())
        self.why("serverpool/n1", "PodDisruptionBudget")
        self.assertEqual(len(self.servers()), 3)
        self.patch(f"{self.budgets}/web", spec={"maxUnavailable": 1})
        self.until("one node is removed, and the others stay",
                   lambda: len(self.servers()) == 2 and self.reasons().count("already moved") == 2)
        self.until("all pods run", lambda: len(self.running("web")) == 3)
        used = set(self.running("web"))
        self.assertEqual(used, set(self.servers()))
        self.scale("web", 0)
        self.until("the pool is empty",
                   lambda: not self.servers() and not used & {*self.items(NODES)})

    def test_interrupted_member_is_replaced_and_then_drained(self):
        self.create_pool(replicas=3, additionalLocations=[location("small", purchaseOption="Spot")])
        self.until("three members serve", lambda: self.status().get("serving") == 3)
        before = self.servers()
        spot = [name for name, one in before.items() if "purchaseOption" in one["spec"]]
        self.assertEqual(len(spot), 2)
        self.until("the nodes are priced", lambda: all(
            "cost.tutti.dev/provider" in self.items(NODES)[name]["metadata"]["labels"]
            for name in before))  # fmt: skip
        self.deploy("web", 4, "200m")
        self.until("the pods run", lambda: len(self.running("web")) == 4)
        self.assertEqual(set(self.running("web")), set(spot), "cheaper nodes are preferred")
        when = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(hours=1)
        (self.dir / f"notice-{spot[0]}").write_text(when.strftime("%Y-%m-%dT%H:%M:%SZ"))
        wait_for("the node is cordoned, and a replacement is created",
                 lambda: len(self.servers()) == 4 and
                 self.items(NODES)[spot[0]]["spec"].get("unschedulable"), HANG_S, 0.2)  # fmt: skip
        self.assertIn(spot[0], self.running("web"), "the replacement does not serve yet")
        self.until("the member and its Node are removed", lambda: spot[0] not in self.items(NODES))
        self.until("all pods run elsewhere", lambda: len(self.running("web")) == 4)
        self.assertNotIn(spot[0], self.running("web"))
        self.patch(self.pool_path, spec={"replicas": 1})
        self.until("one member is left", lambda: len(self.servers()) == 1)
        self.assertNotIn("purchaseOption", self.servers().popitem()[1]["spec"])

    def test_scale_in_drains_only_owned_nodes_and_waits_for_budgets(self):
        self.create_pool(replicas=1)
        self.until("a member serves", lambda: self.status().get("serving") == 1)
        (member,) = self.servers()
        self.deploy("web", 3, "200m", nodeSelector={"kubernetes.io/hostname": member})
        self.protect("web", 1)
        self.until("the pods run", lambda: len(self.running("web")) == 3)
        self.register("foreign", 1, "other")
        owner = {"apiVersion": "infra.tutti.dev/v1", "kind": "ServerPool", "name": "n1",
                 "uid": self.cluster.call("GET", self.pool_path)["metadata"]["uid"],
                 "controller": True}  # fmt: skip
        self.patch(self.pool_path, spec={"replicas": 2})
        self.create(f"{self.infra}/servers", "foreign", spec=location("small"), metadata={
            "labels": {"infra.tutti.dev/pool": "n1"}, "ownerReferences": [owner]})  # fmt: skip
        self.until("the pool rejects the node or removes the surplus", lambda: "another namespace"
                   in str(self.status()) or "foreign" not in self.servers())  # fmt: skip
        self.patch(self.pool_path, spec={"replicas": 0})
        self.until("only the protected member is left", lambda: [*self.servers()] == [member])
        self.until("a pod is evicted", lambda: self.events("Evicted"))
        self.assertEqual(self.running("web"), [member] * 2)
        self.assertNotIn("unschedulable", self.items(NODES)["foreign"]["spec"])
        self.patch(self.pool_path, spec={"nodeDrainTimeoutSeconds": 0})
        self.until("the drain times out", lambda: not self.servers())

    def test_member_is_drained_before_a_bound_stops_it(self):
        def states():
            return sorted(one["status"]["powerState"] for one in self.servers().values())

        bounds = f"/apis/cost.tutti.dev/v1/namespaces/{self.ns}/scalingbounds"
        self.create_pool(replicas=2)
        self.until("two members serve", lambda: self.status().get("serving") == 2)
        self.until("the nodes are labelled", lambda: all(
            "annotations" in self.items(NODES)[name]["metadata"] for name in self.servers()))
        self.deploy("web", 2, "200m")
        self.until("each node runs a pod", lambda: len(set(self.running("web"))) == 2)
        self.create(bounds, "cap", spec={
            "targetRef": {"kind": "ServerPool", "name": "n1"}, "max": 1, "reason": "test"})
        self.until("a member is stopped", lambda: states() == ["Running", "Stopped"])
        self.assertEqual(len(set(self.running("web"))), 1)
        self.cluster.call("DELETE", f"{bounds}/cap")
        self.until("its node accepts pods again", lambda: not any(
            self.items(NODES)[name]["spec"].get("unschedulable") for name in self.servers()))

    def members(self, field, value=True):
        return [one["name"] for one in self.status().get("members", []) if one.get(field) == value]

    def report_volumes(self, name, ready="True"):
        self.patch(f"{NODES}/{name}/status", status={"conditions": [
            {"type": "Ready", "status": ready},
            {"type": "LocalVolumesPresent", "status": "True"}]})  # fmt: skip

    def test_volumes_survive_scale_in_and_deletion(self):
        self.create_pool(replicas=2, nodeDrainTimeoutSeconds=0)
        self.until("two members serve", lambda: self.status().get("serving") == 2)
        name = max(self.servers())
        self.report_volumes(name)
        self.patch(self.pool_path, spec={"replicas": 1})
        self.until("one member is left", lambda: len(self.servers()) == 1)
        self.patch(self.pool_path, spec={"replicas": 0})
        self.until("its Node is deleted", lambda: name not in self.items(NODES))
        self.assertEqual(self.members("retained"), [name])
        self.until("the Event", lambda: self.events("Retained"))
        self.assertIn("n1 retains 1 server", self.cluster.ctl("doctor", code=None))
        namespace = f"/api/v1/namespaces/{self.ns}"
        status = self.cluster.call("DELETE", namespace, codes=(409,))
        self.assertIn("volumeRetentionPolicy to Delete", status["message"])
        self.patch(self.pool_path, spec={"replicas": 1})
        self.until("the server is reused", lambda: self.members("step", "Serving") == [name])
        self.report_volumes(name)
        self.patch(self.pool_path, spec={"volumeRetentionPolicy": "Delete"})
        self.cluster.call("DELETE", namespace)
        self.until("the namespace is deleted",
                   lambda: self.ns not in self.items("/api/v1/namespaces"))

    def test_terminating_pool_keeps_volumes_and_obeys_a_safety_stop(self):
        def state():
            return self.servers()[name]["status"]["powerState"]

        self.create_pool(replicas=1, nodeDrainTimeoutSeconds=0)
        self.until("a member serves", lambda: self.status().get("serving"))
        (name,) = self.servers()
        self.report_volumes(name)
        self.cluster.call("DELETE", f"{self.pool_path}?propagationPolicy=Foreground")
        self.until("it is retained", lambda: self.members("step", "Stopped"))
        self.patch(f"{self.infra}/servers/{name}", spec={"powerState": "Running"})
        self.until("it runs", lambda: state() == "Running")
        self.create(f"/apis/cost.tutti.dev/v1/namespaces/{self.ns}/scalingbounds", "stop", spec={
            "targetRef": {"kind": "ServerPool", "name": "n1"}, "max": 0, "source": "Safety"})
        self.until("it is stopped", lambda: state() == "Stopped")
        self.cluster.call("DELETE", f"{NODES}/{name}", codes=(200, 404))
        self.patch(self.pool_path, metadata={"finalizers": None})
        wait_for("the garbage collector decides",
                 lambda: self.events("DeletionBlocked") or not self.servers())
        self.assertNotIn("deletionTimestamp", self.servers()[name]["metadata"])
        namespace = f"/api/v1/namespaces/{self.ns}"
        self.create(f"{self.infra}/firewallrules", "ssh", spec={"servers": {}, "ports": [22]})
        self.cluster.call("DELETE", namespace)
        wait_for("the namespace reports it",
                 lambda: "may store persistent" in str(self.cluster.call("GET", namespace)))
        self.assertIn("ssh", self.items(f"{self.infra}/firewallrules"))

    def test_retained_machine_that_cannot_stop(self):
        def is_cordoned():
            return self.items(NODES)[name]["spec"].get("unschedulable")

        self.create_pool(replicas=1, nodeDrainTimeoutSeconds=0,
                         server=location("small", provider="metal"))
        self.until("a member serves", lambda: self.status().get("serving"))
        (name,) = self.servers()
        path = f"{self.infra}/servers/{name}"
        self.report_volumes(name)
        self.patch(self.pool_path, spec={"server": location("large")})
        self.until("it is retained", lambda: self.members("step", "Stopped") and is_cordoned())
        self.patch(path, spec={"powerState": "Running"})
        self.until("its node accepts pods", lambda: not is_cordoned())
        self.patch(path, spec={"powerState": "Stopped"})
        self.until("its node is drained again", is_cordoned)
        self.report_volumes(name, ready="Unknown")
        self.until("its Node is deleted", lambda: name not in self.items(NODES))
        self.patch(path, spec={"powerState": "Running"})
        wait_for("it is started", lambda: self.members("started"))
        self.until("the new Node has its labels",
                   lambda: "metal" in self.items(NODES)[name]["metadata"]["labels"].values())
        self.cluster.call("DELETE", path)
        self.until("it is released", lambda: name not in self.servers())

    def test_omitted_replicas_keep_the_size(self):
        def send(method, query, headers, **spec):
            body = {"apiVersion": "infra.tutti.dev/v1", "kind": "ServerPool",
                    "metadata": {"name": "n1"},
                    "spec": {"server": location("small"), "healthCheck": {"agent": True}, **spec}}
            return self.cluster.call(method, f"{self.pool_path}?fieldManager=test{query}", body,
                                     headers, codes=(200, 201))["spec"]["replicas"]

        apply, dry = {"Content-Type": "application/apply-patch+yaml"}, "&dryRun=All"
        scaling = {"nodeAutoscaling": {"maxReplicas": 5}}
        send("PATCH", "", apply, replicas=3, **scaling)
        self.until("the size is recorded", lambda: "nodeAutoscaling" in self.status())
        self.assertEqual(send("PATCH", "", apply, replicas=2, **scaling), 2)
        self.assertEqual(send("PATCH", dry, apply, **scaling), 2)
        self.assertEqual(send("PATCH", dry, apply), 3)
        self.assertEqual(send("PATCH", dry, MERGE, replicas=None, nodeAutoscaling=None), 3)
        self.assertEqual(send("PUT", dry, None), 3)
        self.assertEqual(send("PATCH", dry, apply, replicas=1), 1)
        send("PATCH", "", apply, replicas=1, **scaling)
        self.assertEqual(send("PATCH", "", MERGE, nodeAutoscaling=None), 3)
        self.assertEqual(send("PATCH", "", MERGE, replicas=None), 3)

    def test_empty_draining_node_is_reported(self):
        with Cluster(1, options=["--controllers", "*,-scheduler"]) as self.cluster:
            self.create("/api/v1/namespaces", self.ns)
            self.create_pool({"maxReplicas": 1})
            self.patch(f"{self.pool_path}/status",
                       status={"nodeAutoscaling": {"drainingEmpty": {"name": "idle"}}})
            self.why("serverpool/n1", "idle has been draining")
            client = self.cluster.client()
            self.addCleanup(client.close)
            self.until("the metric", lambda: 'tutti_node_autoscaler_nodes{state="Draining"} 1'
                       in client.call("GET", "/metrics").text)

    def test_invalid_pools_are_rejected(self):
        for spec, field in (
            ({"server": location("small", purchaseOption="Spot")}, "spec.server.purchaseOption"),
            ({"nodeAutoscaling": {"maxReplicas": 1}}, "spec.healthCheck.agent"),
            ({"nodeAutoscaling": {"maxReplicas": 1, "templates": [template(1, "small")]}},
             "spec.nodeAutoscaling.templates"),
        ):  # fmt: skip
            body = {"metadata": {"name": "bad"}, "spec": {"server": location("small"), **spec}}
            status = self.cluster.call("POST", f"{self.infra}/serverpools", body, codes=(422,))
            self.assertIn(field, status["message"])


@unittest.skipIf(nodes.skip_reason(), "this host cannot run containers")
class RealAgents(PoolTest):
    def step(self):
        servers = self.servers()
        for name in servers.keys() - self.nodes.keys():
            self.cluster.ctl("pki", "token", "agent", "--name", name, "--owner", self.ns)
            self.nodes[name] = nodes.Node(self.cluster, name)
            self.nodes[name].start_containerd()
            self.nodes[name].agent.start()
        for name in self.nodes.keys() - servers.keys():
            if self.nodes[name].agent.alive():
                self.nodes[name].agent.stop()

    def test_pool_grows_from_zero_and_returns_to_zero(self):
        self.nodes = self.enterContext(nodes.Nodes(self.cluster, 0))
        self.create_pool({"maxReplicas": 4, "consolidateAfterSeconds": 3600})
        self.deploy("web", 2, f"{os.cpu_count() * 550}m", hostNetwork=True)
        self.until("each pod runs on its own node", lambda: len(set(self.running("web"))) == 2)
        self.assertEqual(len(self.servers()), 2)
        self.patch(self.pool_path, spec={"nodeAutoscaling": {"consolidateAfterSeconds": 0}})
        self.scale("web", 0)
        self.until("the Servers are deleted", lambda: not self.servers())
        self.until("the Event is recorded", lambda: self.events("ScaledDown"))


if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
