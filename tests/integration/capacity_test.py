#!/usr/bin/env python3
"""Tests the store's limit, and the namespaces' shares of it and of the nodes.

Usage: capacity_test.py [--seed N] [unittest arguments]
"""
import http.server
import itertools
import json
import re
import socket
import subprocess
import tempfile
import threading
import time
import unittest

from cluster import Cluster, run_tests, wait_for
from link import Link

MIB = 1 << 20
MERGE = {"Content-Type": "application/merge-patch+json"}
ANNOTATION = "tutti.dev/store-limit"
NAMESPACES = "/api/v1/namespaces"


def metric(server, name):
    with server.client() as client:
        text = client.call("GET", "/metrics").text
    found = re.search(rf"^{re.escape(name)} (\d+)$", text, re.M)
    return int(found[1]) if found else 0


def usage_of(server, namespace):
    return metric(server, f'tutti_namespace_store_usage_bytes{{namespace="{namespace}"}}')


def replica_set(replicas, padding):
    return {"replicas": replicas, "selector": {"matchLabels": {"a": "b"}},
            "template": {"metadata": {"labels": {"a": "b"}, "annotations": {"a": padding}},
                         "spec": {"containers": [{"name": "c", "image": "i"}]}}}


class LargeResponses(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.gate.wait()
        self.server.paths.append(self.path)
        self.send_response(200)
        self.send_header("Content-Length", "100000")
        self.end_headers()
        self.wfile.write(b"x" * 100_000)

    def log_message(self, *_):
        pass


class Endpoint(http.server.ThreadingHTTPServer):
    request_queue_size = 128


class Capacity(unittest.TestCase):
    def create(self, path, name, codes=(201,), **fields):
        """Retries during elections, but unlike Cluster.call not after a 507."""
        body = {"metadata": {"name": name, **fields.pop("metadata", {})}, **fields}

        def attempt():
            with self.cluster.pooled_client() as client:
                response = client.call("POST", path, body)
            return None if response.code in (503, 504) else response

        response = wait_for(f"POST {path}", attempt)
        self.assertIn(response.code, (*codes, 409), response.text)
        return response.json

    def fill(self, namespace):
        """Creates ConfigMaps until even an empty one is rejected, and returns that response."""
        path = f"{NAMESPACES}/{namespace}/configmaps"
        for size in (500_000, 50_000, 4000, 0):
            for i in range(100):
                response = self.create(path, f"m{size}-{i}", (201, 403, 507),
                                       data={"a": "x" * size})
                if response.get("code") in (403, 507):
                    break
        return response

    def annotate(self, namespace, value, user="admin", subresource=""):
        patch = {"metadata": {"annotations": {ANNOTATION: value}}}
        with self.cluster.pooled_client(user=user) as client:
            return client.call("PATCH", f"{NAMESPACES}/{namespace}{subresource}", patch, MERGE)

    def wait_gone(self, path):
        wait_for(f"{path} is gone",
                 lambda: self.cluster.call("GET", path, codes=(200, 404)).get("code") == 404)

    def test_share_bounds_every_writer_and_never_blocks_deletion(self):
        with Cluster(count=1, options=["--namespace-store-limit", "1Mi"]) as self.cluster:
            server, shop = self.cluster.servers["s1"], f"{NAMESPACES}/shop"
            sets = "/apis/apps/v1/namespaces/shop/replicasets"
            stacks = "/apis/infra.tutti.dev/v1/namespaces/shop/stacks"
            self.create(NAMESPACES, "shop")
            self.create(f"{shop}/configmaps", "held", metadata={"finalizers": ["a.dev/b"]})
            self.create(stacks, "app", spec={"resources": [
                {"name": "settings", "object": {"apiVersion": "v1", "kind": "ConfigMap"}}]})
            self.create(sets, "many", spec=replica_set(1000, "x" * 90000))
            wait_for("the ReplicaSet reports the limit",
                     lambda: "may store 1 MiB" in str(self.cluster.call("GET", f"{sets}/many")))
            self.assertEqual(self.fill("shop")["code"], 403)
            self.create(f"{NAMESPACES}/default/configmaps", "unaffected")
            self.assertIn("namespace shop uses", self.cluster.ctl("doctor", code=2))

            server.stop()
            server.start(wait=True)
            self.assertEqual(self.fill("shop")["code"], 403)
            self.assertLess(usage_of(server, "shop"), 1.1 * MIB)

            self.cluster.issue("user", "tenant")
            roles = "/apis/rbac.authorization.k8s.io/v1"
            self.create(f"{roles}/clusterroles", "namespaces", rules=[
                {"apiGroups": [""], "resources": ["namespaces", "namespaces/status"],
                 "verbs": ["*"]}])
            self.create(f"{roles}/clusterrolebindings", "tenant",
                        roleRef={"kind": "ClusterRole", "name": "namespaces"},
                        subjects=[{"kind": "User", "name": "tenant"}])
            response = self.annotate("shop", "1Gi", "tenant")
            self.assertIn("resourcequotas in all namespaces", response.text)
            response = self.annotate("shop", "1Gi", "tenant", "/status")
            self.assertNotIn("1Gi", response.json["metadata"].get("annotations", {}).values())
            self.assertEqual(self.annotate("shop", "plenty").code, 422)
            self.assertEqual(self.annotate("shop", "5Mi").code, 200)
            self.fill("shop")
            self.assertGreater(usage_of(server, "shop"), 4.9 * MIB)

            # Without the annotation, the namespace is beyond its share and all reserves.
            self.assertEqual(self.annotate("shop", None).code, 200)
            self.cluster.call("DELETE", f"{stacks}/app")
            self.wait_gone(f"{stacks}/app")
            self.cluster.call("DELETE", f"{shop}/configmaps/held")
            self.cluster.call("PATCH", f"{shop}/configmaps/held",
                              {"metadata": {"finalizers": None}}, MERGE)
            self.cluster.call("DELETE", shop)
            self.wait_gone(shop)

    def test_container_messages_do_not_grow_a_namespace_beyond_its_share(self):
        with Cluster(count=1, options=["--namespace-store-limit", "1Mi"]) as self.cluster:
            pods, count = f"{NAMESPACES}/shop/pods", 380
            self.cluster.issue("agent", "n1")
            self.create(NAMESPACES, "shop")
            self.create("/api/v1/nodes", "n1")
            state = {"terminated": {"exitCode": 1, "message": "x" * 12000}}
            status = {"status": {"containerStatuses": [{
                "name": "c", "image": "i", "imageID": "", "ready": False, "restartCount": 1,
                "state": state, "lastState": state}]}}  # fmt: skip
            with self.cluster.client() as client, self.cluster.client(user="n1") as node:
                count = sum(client.call("POST", pods, {"metadata": {"name": f"p{i}"}, "spec": {
                    "nodeName": "n1", "containers": [{"name": "c", "image": "i"}]}}).code == 201
                    for i in range(count))  # fmt: skip
                responses = [node.call("PATCH", f"{pods}/p{i}/status", status, MERGE)
                             for i in range(count)]  # fmt: skip
            self.assertEqual({response.code for response in responses}, {200})
            self.assertLess(usage_of(self.cluster.servers["s1"], "shop"), 5.5 * MIB)
            self.assertIn("xxx", responses[0].text)
            self.assertIn('"exitCode":1', responses[-1].text)

    def test_hard_limit_trims_the_statuses_of_finished_pods_and_deliveries(self):
        self.start_with_tenants()
        self.cluster.issue("agent", "n1")
        self.create("/api/v1/nodes", "n1")
        link = Link("north", self.cluster, self.cluster)
        link.join()
        api, containers = "/apis/site.tutti.dev/v1/namespaces", [{"name": "c", "image": "i"}]
        deliveries = f"{api}/site-north/deliveries"
        for space in ("shop", "other"):
            self.create(f"{NAMESPACES}/{space}/configmaps", "m", metadata={"labels": {"a": "b"}})
            self.create(f"{api}/{space}/placements", "p", spec={
                "kinds": ["ConfigMap"], "selector": {"matchLabels": {"a": "b"}}, "sites": {}})
            for name in ("running", "succeeded", "failed"):
                self.create(f"{NAMESPACES}/{space}/pods", name,
                            spec={"nodeName": "n1", "containers": containers})
        wait_for("the Deliveries", lambda: len(self.cluster.call("GET", deliveries)["items"]) == 2)
        for i in range(13):
            self.create(f"{NAMESPACES}/shop/configmaps", f"m{i}", data={"a": "x" * 900_000})
        self.assertEqual(self.annotate("shop", "1Mi").code, 200)

        def report(client, path, **status):
            response = client.call("PATCH", f"{path}/status", {"status": status}, MERGE)
            self.assertEqual(response.code, 200, response.text)
            return response.json["status"]

        statuses = [{**containers[0], "imageID": "", "ready": False, "restartCount": 0,
                     "state": {"terminated": {"exitCode": 0}}}]  # fmt: skip
        with self.cluster.client(user="n1") as node, link.client() as site:
            for space, has_room in (("shop", False), ("other", True)):
                for phase in ("Running", "Succeeded", "Failed"):
                    with self.subTest(space=space, phase=phase):
                        status = report(node, f"{NAMESPACES}/{space}/pods/{phase.lower()}",
                                        phase=phase, containerStatuses=statuses)
                        self.assertEqual((status["phase"], "containerStatuses" in status),
                                         (phase, has_room or phase == "Running"))
                status = report(site, f"{deliveries}/{space}.configmaps.m", state="Refused",
                                message="denied")
                self.assertEqual((status["state"], "message" in status), ("Refused", has_room))

    def test_excess_of_a_tenant_does_not_count_against_other_namespaces(self):
        with Cluster(count=1, options=["--store-limit", "4Mi"]) as self.cluster:
            self.create(NAMESPACES, "shop", metadata={"annotations": {
                "tutti.dev/tenants": "true", ANNOTATION: "1Gi"}})
            self.assertEqual(self.fill("shop")["code"], 507)
            self.assertEqual(self.annotate("shop", None).code, 200)
            wait_for("a neighbour can write", lambda: self.create(
                f"{NAMESPACES}/default/configmaps", "m", (201, 507),
                data={"a": "x" * 900_000})["kind"] == "ConfigMap")

    def test_namespace_pays_for_the_state_of_its_executions(self):
        with Cluster(count=1, options=["--namespace-store-limit", "1Mi"]) as self.cluster:
            flow = "/apis/workflow.tutti.dev/v1/namespaces/default"
            states = {"A": {"Type": "Pass", "Result": "x" * 100_000, "Next": "B"},
                      "B": {"Type": "Wait", "Seconds": 9999, "End": True}}
            self.create(f"{flow}/statemachines", "large",
                        spec={"definition": json.dumps({"StartAt": "A", "States": states})})

            def is_rejected():
                body = {"metadata": {"generateName": "e"}, "spec": {"stateMachine": "large"}}
                return self.cluster.call("POST", f"{flow}/executions", body,
                                         codes=(201, 403)).get("code") == 403

            wait_for("executions are rejected", is_rejected)
            items = self.cluster.call("GET", f"{flow}/executions")["items"]
            self.assertLess(len(items), 100)

    def test_full_namespace_is_still_charged_and_stopped(self):
        with Cluster(count=1) as self.cluster:
            default, call = f"{NAMESPACES}/default", self.cluster.call
            cost = "/apis/cost.tutti.dev/v1"
            sets = "/apis/apps/v1/namespaces/default/deployments"
            self.create(f"{default}/pods", "p", spec={"schedulerName": "none", "containers": [
                {"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]})
            call("PATCH", f"{default}/pods/p/status", {"status": {"phase": "Running"}}, MERGE)
            member = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"},
                      "spec": replica_set(1, "")}
            self.create("/apis/infra.tutti.dev/v1/namespaces/default/stacks", "s",
                        spec={"resources": [{"name": "d", "object": member}]})
            wait_for("the member", lambda: call("GET", sets)["items"])
            for i in range(4):
                self.create(f"{default}/configmaps", f"m{i}", data={"a": "x" * 900_000})
            self.assertEqual(self.annotate("default", "1Mi").code, 200)

            self.create(f"{cost}/namespaces/default/budgets", "b", spec={"amount": 1})
            self.create(f"{cost}/pricebooks", "p", spec={"prices": [
                {"provider": "cluster", "sku": "cpu", "unit": "CoreHour", "price": 3600},
                {"provider": "cluster", "sku": "memory", "unit": "GiBHour", "price": 1}]})
            self.create(f"{cost}/namespaces/default/scalingbounds", "stop", spec={
                "targetRef": {"kind": "Stack", "name": "s"}, "max": 0, "source": "Safety"})
            wait_for("the stop", lambda: "scaling" in call("GET", f"{sets}/d")["status"])

            def is_exceeded():
                touch = {"metadata": {"labels": {"a": str(time.monotonic_ns())}}}
                call("PATCH", f"{cost}/namespaces/default/budgets/b", touch, MERGE)
                return "Exceeded" in str(call("GET", f"{cost}/namespaces/default/budgets/b"))

            wait_for("the Budget is exceeded", is_exceeded, step_s=0.5)

    def test_full_namespace_is_still_isolated_and_gets_the_default_quota(self):
        with Cluster(count=1) as self.cluster:
            default, call = f"{NAMESPACES}/default", self.cluster.call
            for i in range(7):  # beyond all reserves
                self.create(f"{default}/configmaps", f"m{i}", data={"a": "x" * 900_000})
            self.assertEqual(self.annotate("default", "1Mi").code, 200)
            self.create("/apis/networking.k8s.io/v1/namespaces/default/networkpolicies", "deny",
                        spec={"podSelector": {}})
            wait_for("the isolation", lambda: call(
                "GET", "/apis/network.tutti.dev/v1/namespaces/default/networkisolations")["items"])
            amounts = {"cpu": "4", "memory": "8Gi", "pods": "110"}
            self.create("/api/v1/nodes", "n")
            call("PATCH", "/api/v1/nodes/n/status", {"status": {
                "capacity": amounts, "allocatable": amounts,
                "conditions": [{"type": "Ready", "status": "True"}]}}, MERGE)
            call("PATCH", default, {"metadata": {"annotations": {"tutti.dev/tenants": "true"}}},
                 MERGE)
            wait_for("the quota", lambda: call("GET", f"{default}/resourcequotas")["items"])

    def test_terminating_pod_of_a_missing_workload_is_charged(self):
        with Cluster(count=1) as self.cluster:
            call, pods = self.cluster.call, f"{NAMESPACES}/shop/pods"
            self.create(NAMESPACES, "shop", metadata={"annotations": {"tutti.dev/tenants": "true"}})
            owner = {"apiVersion": "batch/v0", "kind": "Job", "name": "none", "uid": "1",
                     "controller": True}
            self.create(pods, "p", metadata={"ownerReferences": [owner], "finalizers": ["a.dev/b"]},
                        spec={"schedulerName": "none", "containers": [
                            {"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]})
            call("PATCH", f"{pods}/p/status", {"status": {"phase": "Running"}}, MERGE)
            call("DELETE", f"{pods}/p")
            self.create("/apis/cost.tutti.dev/v1/pricebooks", "p", spec={"prices": [
                {"provider": "cluster", "sku": "cpu", "unit": "CoreHour", "price": 1},
                {"provider": "cluster", "sku": "memory", "unit": "GiBHour", "price": 1}]})
            wait_for("the charge", lambda: re.search(r'"monthlyRate": *730', self.cluster.ctl(
                "cost", "-n", "shop", "-o", "json")))

    def test_workflow_cannot_pose_as_a_teardown(self):
        with Cluster(count=1, options=["--namespace-store-limit", "1Mi"]) as self.cluster:
            default = f"{NAMESPACES}/default"
            flow = "/apis/workflow.tutti.dev/v1/namespaces/default"
            maps, server = f"{default}/configmaps", self.cluster.servers["s1"]

            def task(action, name, following, **fields):
                self.create(maps, name, metadata={"finalizers": ["a.dev/b"]}, data={"a": "x" * 36})
                self.cluster.call("DELETE", f"{maps}/{name}")
                target = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
                return {"Type": "Task", "Resource": f"object:{action}", "ResultPath": None,
                        "Parameters": {**target, **fields}, "Next": following}

            # After the gate, each step writes an object that is being deleted, and adds history.
            data = {"a.$": "States.UUID()", "padding": "x" * 5000}
            states = {"A": task("apply", "a", "B", data=data),
                      "B": task("apply", "b", "G", data=data),
                      "G": task("delete.sync", "gate", "C"),
                      "C": task("apply", "a", "D", data=data),
                      "D": task("apply", "b", "E", data=data),
                      "E": {"Type": "Choice", "Default": "C",
                            "Choices": [{"Variable": "$.a", "IsPresent": True, "Next": "F"}]},
                      "F": {"Type": "Succeed"}}
            self.create(f"{flow}/statemachines", "grow",
                        spec={"definition": json.dumps({"StartAt": "A", "States": states})})
            self.create(f"{flow}/executions", "grow", spec={"stateMachine": "grow"})
            wait_for("the gate", lambda: self.cluster.call(
                "GET", f"{flow}/executions/grow")["status"].get("state") == "G")
            self.assertEqual(self.annotate("default", "6Mi").code, 200)
            for i in range(5):
                self.create(maps, f"m{i}", data={"a": "x" * 900_000})
            wait_for("the metric", lambda: usage_of(server, "default") > 4_500_000)
            room = 5 * MIB - usage_of(server, "default")  # in the share and both reserves
            self.create(maps, "rest", data={"a": "x" * (room - 40_000)})
            self.assertEqual(self.annotate("default", None).code, 200)
            self.cluster.call("PATCH", f"{maps}/gate", {"metadata": {"finalizers": None}}, MERGE)
            wait_for("the execution is held back", lambda: usage_of(server, "default") > 5 * MIB or
                     "StoreLimitExceeded" in str(self.cluster.call("GET", f"{default}/events")))
            self.assertLess(usage_of(server, "default"), 5 * MIB)
            self.cluster.call("DELETE", f"{flow}/executions/grow")
            self.wait_gone(f"{flow}/executions/grow")

    def test_execution_on_disk_counts_as_if_it_returned_to_memory(self):
        with Cluster(count=1, options=["--namespace-store-limit", "1Mi"]) as self.cluster:
            executions = "/apis/workflow.tutti.dev/v1/namespaces/default/executions"
            # The label makes the store keep an execution on disk, like a finished one.
            metadata = {"labels": {"completionTime": "a"}, "annotations": {"a": "x" * 200_000}}
            states = {"A": {"Type": "Wait", "Seconds": 9999, "End": True}}
            self.create(executions.replace("executions", "statemachines"), "wait",
                        spec={"definition": json.dumps({"StartAt": "A", "States": states})})
            for i in range(25):
                self.create(executions, f"e{i}", (201, 403), metadata=metadata,
                            spec={"stateMachine": "wait"})
            self.assertEqual(len(self.cluster.call("GET", executions)["items"]), 5)
            for i in range(5):
                self.cluster.call("PATCH", f"{executions}/e{i}", {"metadata": {"labels": None}},
                                  MERGE, codes=(200, 403))
            self.assertLess(usage_of(self.cluster.servers["s1"], "default"), 1.1 * MIB)

    def test_queued_http_tasks_wait_for_room(self):
        endpoint = self.enterContext(Endpoint(("127.0.0.1", 0), LargeResponses))
        endpoint.gate, endpoint.paths = threading.Event(), []
        threading.Thread(target=endpoint.serve_forever, daemon=True).start()
        self.addCleanup(endpoint.shutdown)
        self.addCleanup(endpoint.gate.set)
        url = f"http://127.0.0.1:{endpoint.server_port}"

        def start(namespace, count):
            tasks = f"/apis/workflow.tutti.dev/v1/namespaces/{namespace}/tasks"
            spec = {"resource": "arn:aws:states:::http:invoke", "execution": "e", "state": "s",
                    "input": {"ApiEndpoint": f"{url}/{namespace}", "Method": "GET"}}
            self.create(tasks, "first", spec=spec)
            with self.cluster.client() as client:
                for i in range(1, count):
                    response = client.call("POST", tasks, {"metadata": {"name": f"t{i}"},
                                                           "spec": spec})
                    self.assertEqual(response.code, 201, response.text)

        options = ["--namespace-store-limit", "1Mi", "--egress", url]
        with Cluster(count=1, options=options) as self.cluster:
            start("default", 300)
            endpoint.gate.set()
            wait_for("the share is used",
                     lambda: usage_of(self.cluster.servers["s1"], "default") > 3 * MIB)
            start("kube-system", 100)  # namespaces are served in turn
            wait_for("other calls", lambda: endpoint.paths.count("/kube-system") >= 100)
            self.assertLess(endpoint.paths.count("/default"), 300)
            self.assertEqual(self.annotate("default", "1Gi").code, 200)
            wait_for("all calls", lambda: endpoint.paths.count("/default") >= 300)

    def test_controller_reports_the_limit_and_resumes(self):
        with Cluster(count=1, options=["--namespace-store-limit", "1Mi"]) as self.cluster:
            default, sets = f"{NAMESPACES}/default", "/apis/apps/v1/namespaces/default/replicasets"
            self.assertEqual(self.annotate("default", "1Gi").code, 200)
            for i in range(4):  # beyond the reserve for status, within that for Events
                self.create(f"{default}/configmaps", f"m{i}", data={"a": "x" * 900_000})
            self.create(sets, "one", spec=replica_set(0, ""))
            self.assertEqual(self.annotate("default", None).code, 200)
            self.cluster.call("PATCH", f"{sets}/one", {"spec": {"replicas": 1}}, MERGE)
            wait_for("an Event reports the limit", lambda: "StoreLimitExceeded" in str(
                self.cluster.call("GET", f"{default}/events")))
            self.cluster.call("DELETE", f"{default}/configmaps")
            wait_for("the pod exists", lambda: self.cluster.call("GET", f"{default}/pods")["items"])

    def start_with_tenants(self):
        self.cluster = self.enterContext(Cluster(1, options=["--namespace-store-limit", "128Mi"]))
        for name in ("shop", "other"):
            self.create(NAMESPACES, name, metadata={"annotations": {"tutti.dev/tenants": "true"}})

    def test_write_rate_limits_a_tenant_in_one_namespace_but_not_its_deletions(self):
        self.start_with_tenants()
        rbac, maps = "/apis/rbac.authorization.k8s.io/v1", f"{NAMESPACES}/shop/configmaps"
        grant = {"roleRef": {"kind": "ClusterRole", "name": "edit"},
                 "subjects": [{"kind": "User", "name": "dev"}]}
        for namespace in ("shop", "other"):
            self.create(f"{rbac}/namespaces/{namespace}/rolebindings", "dev", **grant)
        self.cluster.issue("user", "dev")
        for i in range(70):
            self.create(maps, f"m{i}", data={"a": "x" * 1_000_000},
                        metadata={"labels": {"is": "held"}, "finalizers": ["a.dev/b"]})
        self.create(maps, "small")
        with self.cluster.client(user="dev") as client:
            def patch():
                body = {"data": {"b": str(time.monotonic_ns())}}
                return client.call("PATCH", f"{maps}/m0", body, MERGE)

            wait_for("a 429", lambda: "write rate of 4 MiB/s in namespace shop" in patch().text,
                     step_s=0)
            self.assertEqual(client.call("DELETE", f"{maps}/small").code, 200)
            new = {"metadata": {"name": "new"}}
            self.assertEqual(client.call("POST", f"{NAMESPACES}/other/configmaps", new).code, 201)
            self.assertEqual(client.call("DELETE", f"{maps}?labelSelector=is%3Dheld").code, 429)
            self.create(f"{rbac}/clusterrolebindings", "dev", **grant)
            self.assertEqual({patch().code for _ in range(20)}, {200})

    def test_deletion_of_a_collection_marks_more_than_a_request_can_hold(self):
        self.start_with_tenants()
        maps = f"{NAMESPACES}/shop/configmaps"
        for i in range(70):
            self.create(maps, f"m{i:02}", data={"a": "x" * 1_000_000},
                        metadata={"labels": {"is": "held"}, "finalizers": ["a.dev/b"]})
        # A slow machine can exceed the request's deadline, and the next request continues.
        wait_for("the deletion", lambda: self.cluster.call(
            "DELETE", f"{maps}?labelSelector=is%3Dheld", codes=(200, 504)).get("code") != 504)
        self.assertIn("deletionTimestamp", self.cluster.call("GET", f"{maps}/m69")["metadata"])

    def test_events_of_a_tenant_are_limited_by_the_size_of_the_disk(self):
        script = 'mkdir -p $0 && mount -t tmpfs -o size=1g,mode=700 none $0 && exec "$@"'
        wrapper = ["unshare", "--mount", "sh", "-c", script]
        with tempfile.TemporaryDirectory() as probe:
            done = subprocess.run([*wrapper, probe, "true"], capture_output=True, check=False)
        if done.returncode != 0:
            self.skipTest("cannot create a mount namespace")
        self.cluster = Cluster(1, options=["--store-limit", "2Gi"])
        self.cluster.enter = [*wrapper, self.cluster.first[0].data_dir]
        self.enterContext(self.cluster)
        self.create(NAMESPACES, "shop", metadata={"annotations": {"tutti.dev/tenants": "true"}})
        self.create("/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings", "dev",
                    roleRef={"kind": "ClusterRole", "name": "edit"},
                    subjects=[{"kind": "User", "name": "dev"}])  # fmt: skip
        self.cluster.issue("user", "dev")
        topics = "/apis/events.tutti.dev/v1/namespaces/shop/topics"
        self.create(topics, "t", spec={"maxSize": "256Mi", "whenFull": "DropOldest"})
        event = {"specversion": "1.0", "source": "a", "type": "t", "data": "x" * 240_000}
        ids = itertools.count()
        with self.cluster.client(user="dev") as client:
            def publish():
                batch = [event | {"id": str(next(ids))} for _ in range(4)]
                return client.call("POST", f"{topics}/t/publish", batch,
                                   {"Content-Type": "application/cloudevents-batch+json"})

            wait_for("a 429", lambda: "write rate of 4 MiB/s" in publish().text, step_s=0)
            new = {"metadata": {"name": "new"}}
            self.assertEqual(client.call("POST", f"{NAMESPACES}/shop/configmaps", new).code, 201)

        def trimmed():
            status = self.cluster.call("GET", f"{topics}/t").get("status", {})
            return status if status.get("firstOffset") else None

        self.assertLessEqual(wait_for("a trim", trimmed)["sizeBytes"], 48 * MIB)  # 3/4 of 1/16

    def test_write_rate_covers_the_progress_of_a_subscription(self):
        self.start_with_tenants()
        self.create("/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings", "dev",
                    roleRef={"kind": "ClusterRole", "name": "edit"},
                    subjects=[{"kind": "User", "name": "dev"}])  # fmt: skip
        self.cluster.issue("user", "dev")
        base, maps = "/apis/events.tutti.dev/v1/namespaces/shop", f"{NAMESPACES}/shop/configmaps"
        self.create(f"{base}/topics", "t")
        self.create(f"{base}/subscriptions", "s", spec={"topic": "t", "target": {"pull": True}})
        self.create(maps, "large", data={"a": "x" * 1_000_000})
        with self.cluster.client(user="dev") as client:
            def is_throttled():
                client.call("PATCH", f"{maps}/large", {"data": {"b": str(time.time_ns())}}, MERGE)
                return "write rate" in client.call("POST", f"{base}/subscriptions/s/redrive").text

            wait_for("a 429", is_throttled, step_s=0)

    def test_write_rate_paces_the_controllers_of_a_namespace(self):
        self.start_with_tenants()
        began = time.monotonic()
        self.create("/apis/apps/v1/namespaces/shop/replicasets", "large",
                    spec=replica_set(460, "x" * 200_000))
        wait_for("the pods", lambda: usage_of(self.cluster.servers["s1"], "shop") > 86 * MIB)
        self.assertGreater(time.monotonic() - began, 4)  # 22 MiB beyond the burst, at 4 MiB/s

    def test_default_quota_keeps_room_on_the_nodes_for_other_namespaces(self):
        rbac = "rbac.authorization.k8s.io"
        cluster = self.cluster = self.enterContext(Cluster(1))
        team = f"{NAMESPACES}/team"
        quota = f"{team}/resourcequotas/tutti-default"

        def pod(path, name, cpu, codes=(201,)):
            container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": cpu}}}
            return self.create(f"{path}/pods", name, codes, spec={"containers": [container]})

        def quota_status():
            return cluster.call("GET", quota, codes=(200, 404))["status"]

        self.create("/api/v1/nodes", "n1")
        cluster.call("PATCH", "/api/v1/nodes/n1/status", {"status": {
            "allocatable": {"cpu": "8", "memory": "8Gi"},
            "conditions": [{"type": "Ready", "status": "True"}]}}, MERGE)  # fmt: skip
        self.create(NAMESPACES, "team")
        self.create(f"/apis/{rbac}/v1/namespaces/team/rolebindings", "team",
                    roleRef={"apiGroup": rbac, "kind": "ClusterRole", "name": "edit"},
                    subjects=[{"apiGroup": rbac, "kind": "User", "name": "dev"}])  # fmt: skip
        wait_for("the quota's usage", lambda: "used" in quota_status())
        self.assertEqual(quota_status()["hard"], {"requests.cpu": "6", "requests.memory": "6Gi"})
        pod(team, "first", "6")
        self.assertIn("exceeded quota: tutti-default", pod(team, "more", "1", (403,))["message"])
        pod(f"{NAMESPACES}/default", "other", "2")
        wait_for("the other namespace's pod", lambda: cluster.call(
            "GET", f"{NAMESPACES}/default/pods/other")["spec"].get("nodeName"))  # fmt: skip

        def set_annotation(value, codes):
            patch = {"metadata": {"annotations": {"tutti.dev/default-quota": value}}}
            cluster.call("PATCH", team, patch, MERGE, codes=codes)

        set_annotation("off", (422,))
        set_annotation("disabled", (200,))
        wait_for("the quota's deletion", lambda: quota_status() == "Failure")
        pod(team, "more", "1")

    def test_default_quota_limits_pods_that_precede_their_devices(self):
        self.start_with_tenants()
        shop, call = f"{NAMESPACES}/shop", self.cluster.call
        container = {"name": "c", "image": "i", "resources": {"limits": {"a.dev/gpu": "1"}}}
        for i in range(4):
            self.create(f"{shop}/pods", f"p{i}", spec={"containers": [container]})

        def count(text):
            return sum(text in str(pod) for pod in call("GET", f"{shop}/pods")["items"])

        self.create("/api/v1/nodes", "n1")
        call("PATCH", "/api/v1/nodes/n1/status", {"status": {
            "allocatable": {"cpu": "8", "memory": "8Gi", "a.dev/gpu": "4"},
            "conditions": [{"type": "Ready", "status": "True"}]}}, MERGE)  # fmt: skip
        wait_for("the limit", lambda: "a.dev/gpu" in str(call("GET", f"{shop}/resourcequotas")))
        wait_for("the attempts", lambda: count("'n1'") + count("default quota") == 4)
        self.assertEqual(count("'n1'"), 3)
        self.create(f"{shop}/resourcequotas", "gpus", spec={"hard": {"requests.a.dev/gpu": "4"}})
        wait_for("the last pod", lambda: count("'n1'") == 4)

    def test_tenant_cannot_write_dependents_during_an_orphan_deletion(self):
        self.cluster = self.enterContext(Cluster(1, options=["--controllers", "*,-gc"]))
        rbac, maps = "rbac.authorization.k8s.io", f"{NAMESPACES}/shop/configmaps"
        self.create(NAMESPACES, "shop", metadata={"annotations": {"tutti.dev/tenants": "true"}})
        self.create(f"/apis/{rbac}/v1/namespaces/shop/rolebindings", "dev",
                    roleRef={"apiGroup": rbac, "kind": "ClusterRole", "name": "edit"},
                    subjects=[{"apiGroup": rbac, "kind": "User", "name": "dev"}])  # fmt: skip
        uid = self.create("/api/v1/nodes", "n1")["metadata"]["uid"]
        owners = [{"apiVersion": "v1", "kind": "Node", "name": "n1", "uid": uid}]

        def write(code, method, path, name, references):
            body = {"metadata": {"name": name, "ownerReferences": references}, "data": {method: ""}}
            self.cluster.call(method, path, body, {"Impersonate-User": "dev"}, (code,))

        write(201, "POST", maps, "a", owners)
        self.cluster.call("DELETE", "/api/v1/nodes/n1", {"propagationPolicy": "Orphan"})
        write(403, "POST", maps, "b", owners)
        write(403, "PUT", f"{maps}/a", "a", owners)
        write(200, "PUT", f"{maps}/a", "a", [])
        self.create(maps, "b", metadata={"ownerReferences": owners})

    def test_smallest_member_limits_the_cluster(self):
        self.cluster = Cluster(count=2, options=["--namespace-store-limit", "1Gi"])
        self.cluster.servers["s2"].options = ["--store-limit", "2Mi"]
        with self.cluster:
            for server in self.cluster.servers.values():
                wait_for(f"{server.name} applies the limit",
                         lambda: metric(server, "tutti_store_limit_bytes") == 2 * MIB)
            response = self.fill("default")
            self.assertEqual((response["code"], response["reason"]), (507, "InsufficientStorage"))
            self.assertIn("the store uses", self.cluster.ctl("doctor", code=2))
            self.cluster.call("DELETE", f"{NAMESPACES}/default/configmaps/m500000-0",
                              codes=(200, 404))  # an election may repeat the request
            self.cluster.wait_equal()
            self.create(f"{NAMESPACES}/default/configmaps", "fits")

    def use_tiny_server(self, *options):
        # The kernel does not enforce this limit, so it can be less than the server uses.
        script = ("mount -t tmpfs none $0 && mkdir $0/memory && echo 4194304 | "
                  'tee $0/memory.max >$0/memory/memory.limit_in_bytes && exec "$@"')
        wrapper = ["unshare", "--mount", "sh", "-c", script, "/sys/fs/cgroup"]
        if subprocess.run([*wrapper, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("cannot create a mount namespace")
        self.cluster = Cluster(count=1, options=["--store-limit", "1Gi", *options])
        self.cluster.enter = wrapper

    def test_bytes_of_event_deliveries_depend_on_memory(self):
        target = self.enterContext(socket.create_server(("127.0.0.1", 0)))  # never responds
        target.settimeout(60)
        url = f"http://127.0.0.1:{target.getsockname()[1]}"
        self.use_tiny_server("--egress", url)

        def deliver(namespace, count):
            base = f"/apis/events.tutti.dev/v1/namespaces/{namespace}"
            self.create(NAMESPACES, namespace)
            self.create(f"{base}/topics", "t")
            spec = {"topic": "t", "target": {"http": {"url": f"{url}/{namespace}"}},
                    "delivery": {"timeoutSeconds": 300}}
            for i in range(count):
                self.create(f"{base}/subscriptions", f"s{i}", spec=spec)
            event = {"specversion": "1.0", "id": "1", "source": "a", "type": "t",
                     "data": "x" * 260_000}
            self.cluster.call("POST", f"{base}/topics/t/publish", event,
                              {"Content-Type": "application/cloudevents+json"}, (202,))

        def accept():
            return self.enterContext(target.accept()[0]).recv(7, socket.MSG_WAITALL)

        with self.cluster:
            deliver("a", 100)
            requests = [accept() for _ in range(45)]  # nearly three quarters of 16 MiB
            deliver("b", 1)
            requests += iter(accept, b"POST /b")
            self.assertLess(len(requests), 49)

    def test_server_without_headroom_takes_turns_and_reports_it(self):
        self.use_tiny_server()
        path = "/apis/apps/v1/namespaces/default/replicasets"
        spec = replica_set(2, "")
        spec["template"]["spec"]["containers"][0]["args"] = [""] * 100_000
        names = []

        def has_waited():
            for _ in range(3):  # the later requests overlap with the controller's passes
                names.append(f"r{len(names)}")
                self.create(path, names[-1], spec=spec)
            return metric(self.cluster.leader(), "tutti_memory_waits_total")

        with self.cluster:
            wait_for("a thread waits for its turn", has_waited)
            wait_for("the last ReplicaSet has its pods", lambda: self.cluster.call(
                "GET", f"{path}/{names[-1]}")["status"].get("replicas") == 2)
            self.assertIn("s1 is low on memory", self.cluster.ctl("doctor", code=2))


if __name__ == "__main__":
    run_tests(__doc__)
