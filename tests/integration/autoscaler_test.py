#!/usr/bin/env python3
"""Tests HorizontalPodAutoscalers and MetricSources against a real server. The test reports the
usage of pods in place of an agent.

Usage: autoscaler_test.py [unittest arguments]
"""
import contextlib
import http.server
import itertools
import json
import ssl
import threading
import time
import unittest
import urllib.parse

from cluster import Cluster, Unknown, run_tests, wait_for

HPAS = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers"
WIDGETS = "/apis/example.com/v1/namespaces/default/widgets"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
PODS = "/api/v1/namespaces/default/pods"
INFRA = "/apis/infra.tutti.dev/v1/namespaces/default"
SOURCES = "/apis/cost.tutti.dev/v1/namespaces/default/metricsources"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
MERGE = {"Content-Type": "application/merge-patch+json"}
LONG_AGO = "2020-01-01T00:00:00Z"
AT_ONCE = {"scaleDown": {"stabilizationWindowSeconds": 0}}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "widgets.example.com"},
    "spec": {"group": "example.com", "scope": "Namespaced",
             "names": {"kind": "Widget", "plural": "widgets"},
             "versions": [{"name": "v1", "served": True, "storage": True,
                           "schema": {"openAPIV3Schema": {
                               "type": "object", "x-kubernetes-preserve-unknown-fields": True}},
                           "subresources": {"scale": {"specReplicasPath": ".spec.size",
                                                      "statusReplicasPath": ".status.size",
                                                      "labelSelectorPath": ".status.selector"}}}]}}


def cpu(percent):
    return {"type": "Resource", "resource": {
        "name": "cpu", "target": {"type": "Utilization", "averageUtilization": percent}}}


def external(name, **target):
    kind = "Value" if "value" in target else "AverageValue"
    return {"type": "External",
            "external": {"metric": {"name": name}, "target": {"type": kind, **target}}}


def autoscaler(name, kind="Widget", api="example.com/v1", **spec):
    return {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
            "metadata": {"name": name},
            "spec": {"scaleTargetRef": {"apiVersion": api, "kind": kind, "name": name},
                     "maxReplicas": 10, **spec}}


def deployment(name, replicas):
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
            "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}},
                     "template": {"metadata": {"labels": {"app": name}},
                                  "spec": {"containers": [{"name": "main", "image": "web"}]}}}}


class Widgets:
    """Creates custom resources and their running pods in a tutti or Kubernetes cluster."""

    def __init__(self, call):
        self.call = call
        self.uids = {}
        call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION,
             codes=(201,))
        wait_for("the definition", lambda: "items" in self.try_list())

    def try_list(self):
        try:
            return self.call("GET", WIDGETS)
        except AssertionError:
            return {}

    def create(self, name, size):
        self.call("POST", WIDGETS, {
            "apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": name},
            "spec": {"size": size}, "status": {"size": size, "selector": f"app={name}"}},
            codes=(201,))
        for i in range(size):
            self.add_pod(name, i)

    def add_pod(self, name, index):
        pod = self.call("POST", PODS, {
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": f"{name}-{index}", "labels": {"app": name}},
            "spec": {"nodeName": "n1", "containers": [{
                "name": "main", "image": "web",
                "resources": {"requests": {"cpu": "100m", "memory": "100Mi"}}}]}}, codes=(201,))
        self.uids[f"{name}-{index}"] = pod["metadata"]["uid"]
        self.call("PATCH", f"{PODS}/{name}-{index}/status", {"status": {
            "phase": "Running", "startTime": LONG_AGO, "conditions": [
                {"type": "Ready", "status": "True", "lastTransitionTime": LONG_AGO}]}}, MERGE)

    def size(self, name):
        return self.call("GET", f"{WIDGETS}/{name}")["spec"]["size"]


class Agent(threading.Thread):
    """Reports `usage`, millicores by pod name, as the agent of the node n1."""

    def __init__(self, cluster, widgets, interval_s=0.2):
        super().__init__(daemon=True)
        self.cluster, self.widgets, self.interval_s = cluster, widgets, interval_s
        self.usage, self.count, self.stopped = {}, 0, threading.Event()
        cluster.issue("agent", "n1")
        cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": "n1"}}, codes=(201,))
        self.start()

    def sample(self):
        return {pod: milli() if callable(milli) else milli
                for pod, milli in dict(self.usage).items()}

    def run(self):
        with self.cluster.client(user="n1") as client:
            while not self.stopped.wait(self.interval_s):
                with contextlib.suppress(Unknown):
                    client.try_call("POST", "/tutti/v1/metrics/nodes/n1", [
                        ["default", pod, self.widgets.uids[pod], 500, None, None,
                         [["main", milli * 10**6, 50 << 20, 0]]]
                        for pod, milli in self.sample().items()])
                self.count += 1

    def stop(self):
        self.stopped.set()
        self.join()


class Exporter(http.server.ThreadingHTTPServer):
    """Serves `bodies` by path, and records the last Authorization header of each."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path = urllib.parse.unquote(self.path)
            self.server.tokens[path] = self.headers["Authorization"]
            body = self.server.bodies.get(path)
            body = body() if callable(body) else body
            self.server.count += 1
            self.send_response(500 if body is None else 200)
            self.send_header("Content-Length", len(str(body)))
            self.end_headers()
            self.wfile.write(str(body).encode())

        def do_POST(self):
            """Opens a tunnel as an agent does, and responds as the pod."""
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\n"
                             b"Connection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
            tunnel, self.raw_requestline = self.path, self.rfile.readline()
            self.parse_request()
            self.path = tunnel.partition("?")[0] + self.path
            self.do_GET()

        def log_message(self, *_):
            pass

    def __init__(self, identity=None):
        super().__init__(("127.0.0.1", 0), self.Handler)
        if identity:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(f"{identity}.crt", f"{identity}.key")
            context.set_alpn_protocols(["http/1.1"])
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.bodies, self.tokens, self.count = {}, {}, 0
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class AutoscalerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.exporter = cls.enterClassContext(Exporter())
        cls.addClassCleanup(cls.exporter.shutdown)
        cls.cluster = cls.enterClassContext(Cluster(1, options=("--egress", cls.exporter.url)))
        cls.call = cls.cluster.call
        cls.widgets = Widgets(cls.call)
        cls.agent = Agent(cls.cluster, cls.widgets)
        cls.addClassCleanup(cls.agent.stop)

    def create(self, path, body, user=None):
        return self.call("POST", path, body, {"Impersonate-User": user} if user else None, (201,))

    def wait_reason(self, name, reason):
        def find():
            conditions = self.call("GET", f"{HPAS}/{name}")["status"].get("conditions", [])
            return next((one for one in conditions if one["reason"] == reason), None)

        return wait_for(f"the reason {reason} of {name}", find)["message"]

    def wait_size(self, name, size):
        wait_for(f"{size} replicas of {name}", lambda: self.widgets.size(name) == size)

    def wait_replicas(self, path, count):
        wait_for(f"{count} replicas of {path}", lambda: self.call(
            "GET", path, codes=(200, 404)).get("spec", {}).get("replicas") == count)

    def test_cpu_scales_out_and_in_only_with_every_metric(self):
        self.widgets.create("web", 2)
        self.create(HPAS, autoscaler("web", metrics=[cpu(50)], behavior=AT_ONCE))
        self.wait_reason("web", "FailedGetResourceMetric")
        self.assertEqual(self.widgets.size("web"), 2)
        self.agent.usage = {"web-0": 100, "web-1": 100}
        self.wait_size("web", 4)
        self.widgets.add_pod("web", 2)
        self.widgets.add_pod("web", 3)
        self.agent.usage = {"web-0": 1, "web-1": 1, "web-2": 1}
        self.wait_reason("web", "ScaleDownDeferred")
        self.assertEqual(self.widgets.size("web"), 4)
        self.agent.usage["web-3"] = 1
        self.wait_size("web", 1)
        wait_for("the Event", lambda: "New size: 4; reason: cpu resource utilization" in str(
            self.call("GET", "/api/v1/namespaces/default/events")))

    def test_samples_cause_no_writes_and_the_window_holds(self):
        self.widgets.create("calm", 2)
        self.agent.usage = {"calm-0": 1, "calm-1": 1}
        self.create(HPAS, autoscaler("calm", metrics=[cpu(50)]))
        self.wait_reason("calm", "ScaleDownStabilized")
        versions = set()
        for milli in range(2, 10):
            self.agent.usage, count = {"calm-0": milli, "calm-1": milli}, self.agent.count
            wait_for("a report", lambda: self.agent.count > count)
            versions.add(self.call("GET", f"{HPAS}/calm")["metadata"]["resourceVersion"])
        self.assertLess(len(versions), 4)
        self.assertEqual(self.widgets.size("calm"), 2)

    def test_peaks_of_a_steady_load_do_not_scale_out(self):
        def wait_reports(count):
            target = self.agent.count + count
            wait_for("the reports", lambda: self.agent.count > target)

        self.widgets.create("noisy", 1)
        self.agent.usage = {"noisy-0": itertools.cycle([70, 5]).__next__}
        wait_reports(10)
        self.create(HPAS, autoscaler("noisy", metrics=[cpu(50)]))
        self.wait_reason("noisy", "ValidMetricFound")
        wait_reports(8)
        self.assertEqual(self.widgets.size("noisy"), 1)
        self.agent.usage = {"noisy-0": 500}
        wait_for("a step scales out", lambda: self.widgets.size("noisy") > 1)

    def test_long_window_applies_to_average_cpu_usage(self):
        def report(milli):
            self.agent.usage, count = {"dip-0": milli}, self.agent.count
            wait_for("a report", lambda: self.agent.count > count + 1)

        def recommends_more_during_a_dip():
            report(50000)
            report(1)
            self.create(HPAS, autoscaler("dip", metrics=[cpu(50)], behavior={
                "scaleUp": {"stabilizationWindowSeconds": 600}}))
            conditions = wait_for("the status", lambda: self.call(
                "GET", f"{HPAS}/dip")["status"].get("conditions"))
            self.call("DELETE", f"{HPAS}/dip")
            return "ScaleUpStabilized" in str(conditions)

        self.widgets.create("dip", 1)
        wait_for("a recommendation from the average", recommends_more_during_a_dip)

    def test_idle_cpu_scales_to_zero_only_if_something_can_wake_the_target(self):
        self.widgets.create("nap", 1)
        self.agent.usage = {"nap-0": 1}
        self.create(HPAS, autoscaler("nap", minReplicas=0, metrics=[cpu(50)], behavior=AT_ONCE))
        self.wait_reason("nap", "ValidMetricFound")
        self.assertEqual(self.widgets.size("nap"), 1)
        self.exporter.bodies["/nap"] = 0
        self.add_source("nap", http={"url": f"{self.exporter.url}/nap"})
        self.call("PATCH", f"{HPAS}/nap",
                  {"spec": {"metrics": [cpu(50), external("nap", value="1")]}}, MERGE)
        self.wait_size("nap", 0)

    def test_acts_with_the_permissions_of_its_author(self):
        def grant(name, group, *resources):
            self.create(f"{RBAC}/roles", {"metadata": {"name": name}, "rules": [
                {"apiGroups": [group], "resources": resources, "verbs": ["*"]}]})
            self.create(f"{RBAC}/rolebindings", {
                "metadata": {"name": name}, "roleRef": {"kind": "Role", "name": name},
                "subjects": [{"kind": "User", "name": "ann"}]})

        grant("hpa", "autoscaling", "*")
        self.create(DEPLOYMENTS, deployment("guarded", 1))
        self.create(HPAS.replace("v2", "v1"), {
            **autoscaler("guarded", "Deployment", "apps/v1", minReplicas=2),
            "apiVersion": "autoscaling/v1"}, "ann")
        forged = self.call("PATCH", f"{HPAS}/guarded/status",
                           {"status": {"author": {"groups": ["tutti:admins"]}}},
                           {**MERGE, "Impersonate-User": "ann"})
        self.assertNotIn("tutti:admins", str(forged["status"]["author"]))
        self.assertIn("cannot update deployments/scale", self.wait_reason("guarded", "Paused"))
        self.wait_replicas(f"{DEPLOYMENTS}/guarded", 1)

        # A paused autoscaler does not block another one until it resumes.
        self.create(HPAS, {**autoscaler("guarded", "Deployment", "apps/v1", minReplicas=3),
                           "metadata": {"name": "permitted"}})
        self.wait_replicas(f"{DEPLOYMENTS}/guarded", 3)
        grant("scale", "apps", "deployments/scale")
        self.wait_reason("permitted", "AmbiguousSelector")
        self.call("DELETE", f"{HPAS}/permitted")
        self.call("PATCH", f"{DEPLOYMENTS}/guarded", {"spec": {"replicas": 1}}, MERGE)
        self.wait_replicas(f"{DEPLOYMENTS}/guarded", 2)

    def test_stack_keeps_the_count_until_the_autoscaler_is_deleted(self):
        def resources(replicas, version):
            manifest = deployment("stacked", replicas)
            manifest["metadata"]["labels"] = {"version": version}
            return {"resources": [{"name": "web", "object": manifest}]}

        path = f"{DEPLOYMENTS}/stacked"
        self.create(f"{INFRA}/stacks", {"metadata": {"name": "shop"}, "spec": resources(0, "a")})
        self.wait_replicas(path, 0)
        self.call("PATCH", f"{INFRA}/stacks/shop", {"spec": resources(1, "a")}, MERGE)
        self.create(HPAS, autoscaler("stacked", "Deployment", "apps/v1", minReplicas=3))
        self.wait_replicas(path, 3)
        self.call("PATCH", f"{HPAS}/stacked", {"spec": {"minReplicas": 1}}, MERGE)
        self.call("PATCH", f"{INFRA}/stacks/shop", {"spec": resources(1, "b")}, MERGE)
        wait_for("the update",
                 lambda: self.call("GET", path)["metadata"]["labels"]["version"] == "b")
        self.assertEqual(self.call("GET", path)["spec"]["replicas"], 3)
        self.call("DELETE", f"{HPAS}/stacked")
        wait_for("the release", lambda: "tutti.dev/autoscaler" not in self.call(
            "GET", path)["metadata"]["annotations"])

    def test_server_pool_has_a_scale(self):
        path = f"{INFRA}/serverpools/pool"
        self.create(f"{INFRA}/serverpools", {"metadata": {"name": "pool"},
                                             "spec": {"server": {"provider": "absent"}}})
        self.call("PATCH", f"{path}/scale", {"spec": {"replicas": 3}}, MERGE)
        self.wait_replicas(path, 3)
        self.create(HPAS, autoscaler("pool", "ServerPool", "infra.tutti.dev/v1", maxReplicas=2))
        self.wait_replicas(f"{path}/scale", 2)

    def test_two_autoscalers_of_one_target_do_nothing(self):
        self.widgets.create("both", 1)
        self.create(HPAS, autoscaler("both"))
        self.create(HPAS, {**autoscaler("both", minReplicas=2), "metadata": {"name": "second"}})
        self.assertIn("HPA both", self.wait_reason("second", "AmbiguousSelector"))
        self.wait_reason("both", "AmbiguousSelector")
        self.assertEqual(self.widgets.size("both"), 1)

        # Only an autoscaler that has a metric blocks the other.
        self.call("PATCH", f"{HPAS}/second", {"spec": {
            "minReplicas": 5, "metrics": [external("absent", value="1")]}}, MERGE)
        self.wait_reason("second", "NoValidMetric")
        self.agent.usage = {"both-0": 100}
        self.wait_size("both", 2)
        self.wait_reason("both", "ValidMetricFound")
        self.call("PATCH", f"{HPAS}/second", {"spec": {"metrics": [cpu(80)]}}, MERGE)
        self.assertIn("HPA second", self.wait_reason("both", "AmbiguousSelector"))
        self.assertEqual(self.widgets.size("both"), 2)

    def add_source(self, name, user=None, **spec):
        self.create(SOURCES, {"metadata": {"name": name}, "spec": {"intervalSeconds": 1, **spec}},
                    user)

    def wait_failure(self, name, text):
        wait_for(f"the failure of {name}", lambda: text in str(
            self.call("GET", f"{SOURCES}/{name}")["status"].get("conditions")))

    def test_external_metric_scales_from_and_to_zero_but_not_when_absurd(self):
        self.widgets.create("worker", 0)
        self.exporter.bodies["/queue"] = '{"jobs": {"waiting": 25}}'
        self.create("/api/v1/namespaces/default/secrets",
                    {"metadata": {"name": "queue"}, "stringData": {"token": "open"}})
        self.add_source("queue", http={"url": f"{self.exporter.url}/queue", "secretRef": {
            "name": "queue"}, "valuePath": "jobs.waiting"})
        wait_for("the Secret's use is audited", lambda: " for admin " in self.cluster.ctl(
            "audit", "secret/queue", "--verb", "get", code=None))
        self.create(HPAS, autoscaler("worker", minReplicas=0, behavior=AT_ONCE,
                                     metrics=[external("queue", averageValue="10")]))
        self.wait_size("worker", 3)
        self.assertEqual(self.exporter.tokens["/queue"], "Bearer open")
        for body, problem in ((None, "no MetricSource"), ('{"jobs": {"waiting": "NaN"}}', "negat")):
            self.exporter.bodies["/queue"] = body
            wait_for(problem,
                     lambda: problem in self.wait_reason("worker", "FailedGetExternalMetric"))
            self.assertEqual(self.widgets.size("worker"), 3)
        self.exporter.bodies["/queue"] = '{"jobs": {"waiting": 0}}'
        self.wait_size("worker", 0)

    def test_prometheus_query_feeds_pods_and_object_metrics(self):
        self.widgets.create("api", 2)
        self.widgets.create("door", 1)
        self.exporter.bodies["/api/v1/query?query=rate(hits[1m]) > 0"] = json.dumps({"data": {
            "resultType": "vector", "result": [
                {"metric": labels, "value": [1, value]} for labels, value in (
                    ({"pod": "api-0"}, "10"), ({"pod": "api-1"}, "20"), ({"pod": "other"}, "900"),
                    ({"service": "door"}, "20"))]}})
        self.add_source("hits", prometheus={"url": self.exporter.url,
                                            "query": "rate(hits[1m]) > 0"})
        metric = {"name": "hits"}
        self.create(HPAS, autoscaler("api", metrics=[{"type": "Pods", "pods": {
            "metric": metric, "target": {"type": "AverageValue", "averageValue": "10"}}}]))
        self.create(HPAS, autoscaler("door", metrics=[{"type": "Object", "object": {
            "metric": metric, "target": {"type": "Value", "value": "10"},
            "describedObject": {"kind": "Service", "name": "door"}}}]))
        self.wait_size("api", 3)
        self.wait_size("door", 2)

    def test_scraped_counters_become_rates_and_a_silent_pod_prevents_scale_in(self):
        def counter(rate):
            return lambda: f'# TYPE hits counter\nhits{{pod="x"}} {time.monotonic() * rate} 1\n'

        agent = self.enterContext(Exporter(f"{self.cluster.pki}/n1"))
        self.addCleanup(agent.shutdown)
        self.call("PATCH", "/api/v1/nodes/n1/status", {"status": {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": agent.server_port}}}}, MERGE)
        self.widgets.create("shop", 3)
        for i in range(2):
            agent.bodies[f"/connect/default/shop-{i}/80/metrics"] = counter(0)
        self.add_source("shop", rate=True, pods={
            "selector": {"matchLabels": {"app": "shop"}}, "port": 80, "series": "hits"})
        self.create(HPAS, autoscaler("shop", maxReplicas=5, behavior=AT_ONCE, metrics=[{
            "type": "Pods", "pods": {"metric": {"name": "shop"},
                                     "target": {"type": "AverageValue", "averageValue": "10"}}}]))
        self.wait_reason("shop", "ScaleDownDeferred")
        self.wait_failure("shop", "pod shop-2: the pod responded with status 500")
        self.assertEqual(self.widgets.size("shop"), 3)
        agent.bodies["/connect/default/shop-0/80/metrics"] = counter(1000)
        self.wait_size("shop", 5)

    def test_counters_of_a_namespace_are_limited(self):
        def collect(namespace, is_rate):
            path = SOURCES.replace("default", namespace)
            name = self.create(path, {"metadata": {"generateName": "big-"}, "spec": {
                "intervalSeconds": 3600, "rate": is_rate,
                "http": {"url": f"{self.exporter.url}/big", "series": "m"}}})["metadata"]["name"]
            self.addCleanup(self.call, "DELETE", f"{path}/{name}", codes=(200, 404))
            return "memory for counters" in str(wait_for(
                "a collection", lambda: self.call("GET", f"{path}/{name}")["status"].get(
                    "conditions")))

        self.exporter.bodies["/big"] = "".join(f'm{{a="{i:01000}"}} 1\n' for i in range(2000))
        self.create("/api/v1/namespaces", {"metadata": {"name": "greedy"}})
        self.assertTrue(any(collect("greedy", True) for _ in range(100)))
        self.assertFalse(collect("greedy", False))
        self.assertFalse(collect("default", True))

    def test_workflow_backlog(self):
        workflows = "/apis/workflow.tutti.dev/v1/namespaces/default"
        self.widgets.create("painter", 0)
        self.create(f"{workflows}/activities", {"metadata": {"name": "paint"}})
        self.create(f"{workflows}/statemachines", {"metadata": {"name": "house"}, "spec": {
            "definition": json.dumps({"StartAt": "A", "States": {"A": {
                "Type": "Task", "End": True,
                "Resource": "arn:aws:states:us-east-1:111111111111:activity:paint"}}})}})
        for name in "ab":
            self.create(f"{workflows}/executions",
                        {"metadata": {"name": name}, "spec": {"stateMachine": "house"}})
        self.add_source("paint", workflow={"activity": "paint"})
        self.add_source("house", metric="paint", workflow={"stateMachine": "house"})
        self.create(HPAS, autoscaler("painter", minReplicas=0,
                                     metrics=[external("paint", averageValue="1")]))
        self.wait_size("painter", 4)

    def test_source_needs_egress_and_the_permissions_of_its_author(self):
        self.create(f"{RBAC}/roles", {"metadata": {"name": "sources"}, "rules": [
            {"apiGroups": ["cost.tutti.dev"], "resources": ["metricsources"], "verbs": ["*"]}]})
        self.create(f"{RBAC}/rolebindings", {
            "metadata": {"name": "sources"}, "roleRef": {"kind": "Role", "name": "sources"},
            "subjects": [{"kind": "User", "name": "bob"}]})
        self.add_source("outside", http={"url": "http://127.0.0.1:1/"})
        self.add_source("thief", "bob", http={"url": f"{self.exporter.url}/thief",
                                              "secretRef": {"name": "queue"}})
        self.add_source("spy", "bob", pods={"selector": {}, "port": 80})
        self.wait_failure("outside", "--egress")
        self.wait_failure("thief", "cannot get secrets queue")
        self.wait_failure("spy", "cannot get pods/proxy")
        self.assertNotIn("/thief", self.exporter.tokens)

    def test_invalid_specs_name_their_field(self):
        for field, spec in {"spec.maxReplicas": {"minReplicas": 11},
                            "spec.metrics[0].pods": {"metrics": [{"type": "Pods"}]},
                            "spec.metrics[0].resource.target": {"metrics": [cpu(0)]}}.items():
            status = self.call("POST", HPAS, autoscaler("bad", **spec), codes=(422,))
            self.assertIn(field, status["message"])


if __name__ == "__main__":
    run_tests(__doc__)
