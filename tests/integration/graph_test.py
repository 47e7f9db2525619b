#!/usr/bin/env python3
"""Tests the graph view (.../NAME/graph) and `tuttictl graph`.

Usage: graph_test.py [unittest arguments]
"""
import json
import unittest

from cluster import Cluster, run_tests, wait_for

STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
SITE = "/apis/site.tutti.dev/v1"
MERGE = {"Content-Type": "application/merge-patch+json"}


def resource(name, kind="ConfigMap", needs=(), api="v1", **fields):
    return {"name": name, "dependsOn": list(needs),
            "object": {"apiVersion": api, "kind": kind, **fields}}  # fmt: skip


def deployment(name, needs=(), replicas=2, **pod):
    labels = {"app": name}
    template = {"metadata": {"labels": labels},
                "spec": {"containers": [{"name": "c", "image": "none"}], **pod}}  # fmt: skip
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return resource(name, "Deployment", needs, "apps/v1", metadata={"labels": labels}, spec=spec)


def service(name, app, needs=()):
    spec = {"selector": {"app": app}, "ports": [{"port": 80}]}
    return resource(name, "Service", needs, spec=spec)


def stack(name, *resources):
    return {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": name},
            "spec": {"failurePolicy": "Keep", "resources": list(resources)}}  # fmt: skip


def shop():
    """Returns a Stack that is stuck at `search`, whose pods have no node."""
    inner = stack("storage", resource("quota"), resource("layout", needs=["quota"]))
    machine = json.dumps({"StartAt": "Done", "States": {"Done": {"Type": "Succeed"}}})
    workflow = "workflow.tutti.dev/v1"
    return stack(
        "shop",
        resource("credentials", "Secret", stringData={"password": "hunter2"}),
        {"name": "storage", "object": inner},
        resource("migration", "StateMachine", api=workflow, spec={"definition": machine}),
        resource("migrate", "Execution", ["credentials"], workflow,
                 spec={"stateMachine": "${migration.metadata.name}"}),
        resource("settings", needs=["storage"]),
        service("search-address", "search", ["settings"]),
        deployment("search", ["settings", "migrate"]),
        deployment("web", ["search", "search-address", "credentials"]),
        service("web-address", "web", ["web"]),
    )  # fmt: skip


def large(name, count):
    """Returns a Stack of `count` resources with shared dependencies, of which one is stuck."""
    keys = [f"k{index}" for index in range((count - 4) // 2)]
    return stack(
        name, resource(f"{name}-base"), resource(f"{name}-key", "Secret"),
        {**resource(f"{name}-z", needs=[f"{name}-base", f"{name}-key"]), "forEach": keys},
        *(resource(f"{name}-{key}", "ServiceAccount", [f"{name}-base"]) for key in keys),
        deployment(f"{name}-app", [f"{name}-z"]), resource(f"{name}-last", needs=[f"{name}-app"]),
    )  # fmt: skip


def create_stuck(cluster, manifest):
    """Creates a Stack and returns its graph once a resource has a cause."""
    cluster.call("POST", STACKS, manifest, codes=(201,))

    def stuck():
        graph = cluster.call("GET", f"{STACKS}/{manifest['metadata']['name']}/graph")
        busy = [n for n in graph["nodes"] if n.get("stack") and n["state"] == "progressing"]
        return len(busy) == 1 and "cause" in busy[0] and graph

    return wait_for("the Stack is stuck", stuck)


def resources_of(graph):
    return {node["stack"]["resource"]: node for node in graph["nodes"] if "stack" in node}


def relations_of(graph):
    """Returns the edges as "Kind type Kind"."""
    kinds = {node["id"]: node["kind"] for node in graph["nodes"]}
    return {f"{kinds[e['from']]} {e['type']} {kinds[e['to']]}" for e in graph["edges"]}


class Graph(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.graph = create_stuck(cls.cluster, shop())

    def create(self, path, name, **fields):
        body = {"metadata": {"name": name}, **fields}
        return self.cluster.call("POST", path, body, codes=(201,))

    def test_stack_has_states_dependencies_and_the_cause(self):
        nodes = resources_of(self.graph)
        states = {name: nodes[name]["state"] for name in ("layout", "migrate", "search", "web")}
        self.assertEqual(list(states.values()), ["ready", "ready", "progressing", "waiting"])
        self.assertIn("node", nodes["search"]["cause"])
        self.assertEqual(nodes["layout"]["stack"]["id"], nodes["storage"]["id"])
        self.assertFalse(nodes["web"]["exists"])
        self.assertNotIn("cause", nodes["web"])
        self.assertLessEqual({"Deployment needs Execution", "Execution needs StateMachine",
                              "Deployment owns ReplicaSet", "ReplicaSet owns Pod",
                              "Service selects Pod"}, relations_of(self.graph))  # fmt: skip
        self.assertNotRegex(json.dumps(self.graph), "hunter2|aHVudGVyMg")
        self.assertEqual((self.graph["forbidden"], self.graph["truncated"]), ([], False))

    def test_pod_leads_up_to_its_stack(self):
        pod = next(node["name"] for node in self.graph["nodes"] if node["kind"] == "Pod")
        graph = self.cluster.call("GET", f"/api/v1/namespaces/default/pods/{pod}/graph")
        self.assertEqual([node["kind"] for node in graph["nodes"]],
                         ["Pod", "ReplicaSet", "Deployment", "Stack"])  # fmt: skip

    def test_reader_of_the_stack_alone_sees_its_resources_and_nothing_else(self):
        self.cluster.issue("user", "reader")
        rule = {"apiGroups": ["infra.tutti.dev"], "resources": ["stacks"], "verbs": ["get"],
                "resourceNames": ["shop"]}  # fmt: skip
        self.create(f"{RBAC}/roles", "reader", rules=[rule])
        self.create(f"{RBAC}/rolebindings", "reader", roleRef={"kind": "Role", "name": "reader"},
                    subjects=[{"kind": "User", "name": "reader"}])  # fmt: skip
        with self.cluster.client(user="reader") as client:
            self.assertEqual(client.call("GET", f"{STACKS}/storage/graph").code, 403)
            graph = client.call("GET", f"{STACKS}/shop/graph").json
        nodes = resources_of(graph)
        self.assertEqual(len(nodes), len(graph["nodes"]) - 1)
        self.assertEqual(set(nodes), {one["name"] for one in shop()["spec"]["resources"]})
        self.assertEqual([nodes[name]["state"] for name in ("credentials", "search", "web")],
                         ["ready", "progressing", "waiting"])  # fmt: skip
        self.assertFalse([node for node in nodes.values() if "exists" in node])
        self.assertIn("secrets", graph["forbidden"])

    def test_workload_leads_to_its_nodes_and_sites(self):
        self.create(f"{SITE}/sites", "lisbon", spec={})
        status = {"status": {"heartbeat": 1}}
        self.cluster.call("PATCH", f"{SITE}/sites/lisbon/status", status, MERGE)
        for name, pod in (("edge", {}), ("pinned", {"nodeName": "gone"})):
            body = deployment(name, **pod)["object"]
            body["metadata"]["name"] = name
            self.cluster.call("POST", "/apis/apps/v1/namespaces/default/deployments", body,
                              codes=(201,))  # fmt: skip
        self.create(f"{SITE}/namespaces/default/placements", "edge",
                    spec={"selector": {"matchLabels": {"app": "edge"}}, "sites": {}})
        for path, expected in (
            (f"{SITE}/namespaces/default/placements/edge",
             {"Placement selects Deployment", "Deployment placedAt Site"}),
            (f"{SITE}/sites/lisbon", {"Delivery placedAt Site"}),
            ("/apis/apps/v1/namespaces/default/deployments/pinned", {"Pod runsOn Node"}),
        ):  # fmt: skip
            path += "/graph"
            wait_for(path, lambda: expected <= relations_of(self.cluster.call("GET", path)))

    def test_large_stack_has_a_state_for_resources_that_its_status_omits(self):
        create_stuck(self.cluster, large("big", 300))
        wait_for("all but two are ready", lambda: 298 == sum(
            node["state"] == "ready"
            for node in resources_of(self.cluster.call("GET", f"{STACKS}/big/graph")).values()))

    def test_command_prints_the_view(self):
        printed = json.loads(self.cluster.ctl("graph", "shop", "-o", "json"))
        self.assertEqual(printed["edges"], self.graph["edges"])
        self.assertRegex(self.cluster.ctl("graph", "shop"),
                         r"\nweb-address +Service/web-address +web +waiting\n")  # fmt: skip
        self.assertNotIn("Pod", self.cluster.ctl("graph", "stack/shop"))
        for words in (("shop", "--all"), ("deployment", "search")):
            self.assertRegex(self.cluster.ctl("graph", *words), r"pods/search-.*replicasets/")
        self.assertIn("<svg", self.cluster.ctl("graph", "shop", "-o", "svg"))
        self.cluster.ctl("graph", "absent", code=5)


if __name__ == "__main__":
    run_tests(__doc__)
