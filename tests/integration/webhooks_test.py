#!/usr/bin/env python3
"""Tests admission webhooks: every write path calls them, their responses take effect, and a webhook
cannot block the cluster.

The webhook is a server in this test and is called by URL. The path to Services through node agents
is tested with real containers in sessions_test.py.

Usage: webhooks_test.py [--seed N] [unittest arguments]
"""
import base64
import concurrent.futures
import contextlib
import http.server
import json
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

from cluster import TRIES, Cluster, free_ports, run_tests, wait_for

API = "/apis/admissionregistration.k8s.io/v1"
MAPS = "/api/v1/namespaces/default/configmaps"
MERGE = {"Content-Type": "application/merge-patch+json"}
HANG_S = 20


class Webhook:
    """A webhook server that responds according to the path and records its requests."""

    def __init__(self, port):
        self.received = []
        self.is_broken = False
        self.stamped = []  # the JSON pointers that /stamp sets
        self.touch = None  # called with each request to /touch
        self.stalled, self.resumes = [], threading.Event()
        self.releases = threading.Event()
        self.port = port
        with tempfile.TemporaryDirectory(prefix="tutti-webhook-") as scratch:
            subprocess.run(
                ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                 "-nodes", "-days", "1", "-subj", "/CN=hook", "-addext",
                 "subjectAltName=IP:127.0.0.1", "-keyout", f"{scratch}/key", "-out",
                 f"{scratch}/cert"], check=True, capture_output=True)  # fmt: skip
            with open(f"{scratch}/cert", "rb") as cert:
                self.bundle = base64.b64encode(cert.read()).decode()
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(f"{scratch}/cert", f"{scratch}/key")
        hook = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["content-length"])))
                path = self.path.split("?")[0]
                hook.received.append((path, body["request"]))
                if path == "/stall":
                    hook.stall(self.wfile)
                    return
                if path == "/interim":
                    with contextlib.suppress(OSError):  # until the server closes the connection
                        while True:
                            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n" * 4096)
                    return
                response = hook.respond(path, body.pop("request"))
                reply = json.dumps({**body, "response": response}).replace("<", "\\u003c")  # as Go
                self.send_response(200)
                self.send_header("content-length", str(len(reply)))
                self.end_headers()
                self.wfile.write(reply.encode())

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
        self.server.daemon_threads = True
        self.server.socket.listen(128)  # the default backlog of 5 drops concurrent calls
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def stall(self, output):
        """Sends 2 MiB of a response and leaves it unfinished."""
        with contextlib.suppress(OSError):  # the server closes the connection at its limit
            output.write(b"HTTP/1.1 200 OK\r\n\r\n" + bytes(2 << 20))
        self.stalled.append(True)
        self.resumes.wait()

    def respond(self, path, request):
        if path == "/convert" and (self.is_broken or "unconvertible" in str(request["objects"])):
            return {"uid": request["uid"], "result": {"status": "Failure", "message": "broken"}}
        if path == "/convert":
            version = request["desiredAPIVersion"]
            converted = [self.convert(item, version) for item in request["objects"]]
            return {"uid": request["uid"], "result": {"status": "Success"},
                    "convertedObjects": converted}  # fmt: skip
        verdict = {"uid": request["uid"], "allowed": True}
        if path == "/hang":
            time.sleep(HANG_S)
        if path == "/hold":
            self.releases.wait()
        if path == "/label" and request["object"]:
            labels = request["object"]["metadata"].get("labels") or {}
            patch = [{"op": "add", "path": "/metadata/labels", "value": {**labels, "seen": "yes"}}]
            verdict["patchType"] = "JSONPatch"
            verdict["patch"] = base64.b64encode(json.dumps(patch).encode()).decode()
        if path == "/stamp":
            stamp = [{"op": "add", "path": at, "value": "webhook"} for at in self.stamped]
            verdict["patchType"] = "JSONPatch"
            verdict["patch"] = base64.b64encode(json.dumps(stamp).encode()).decode()
        if path == "/touch":
            self.touch(request)
        if path == "/never":
            verdict["allowed"] = False
            verdict["status"] = {"code": 403, "message": "connections are denied"}
        reviewed = request["object"] or request["oldObject"]
        labels = reviewed.get("metadata", {}).get("labels", {})
        if path == "/check" and labels.get("verdict") == "no":
            verdict["allowed"] = False
            verdict["status"] = {"code": 403, "message": "the verdict label is no"}
        return verdict

    @staticmethod
    def convert(item, version):
        """Converts between v1, which has one hostPort field, and v2, which has host and port."""
        result = {"kind": item["kind"], "apiVersion": version, "metadata": item["metadata"]}
        if version.endswith("/v2"):
            result["host"], result["port"] = item["hostPort"].split(":")
        else:
            result["hostPort"] = f"{item['host']}:{item['port']}"
        return result

    def requests_to(self, path):
        return [request for at, request in self.received if at == path]


class Webhooks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        (port,) = free_ports(1)
        cls.webhook = Webhook(port)
        cls.cluster = cls.enterClassContext(
            Cluster(1, options=["--egress", f"127.0.0.1:{port}"])
        )

    def register(self, kind, path, resources, operations=("CREATE", "UPDATE"), **more):
        """Registers a webhook in its own configuration, which is deleted after the test."""
        name = path.strip("/")
        hook = {
            "name": f"{name}.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "clientConfig": {"url": f"https://127.0.0.1:{self.webhook.port}{path}",
                             "caBundle": self.webhook.bundle},
            "rules": [{"operations": list(operations), "apiGroups": ["*"], "apiVersions": ["*"],
                       "resources": resources}], **more}  # fmt: skip
        at = f"{API}/{kind}webhookconfigurations"
        self.cluster.call("POST", at, {"metadata": {"name": name}, "webhooks": [hook]}, codes=[201])
        self.addCleanup(self.cluster.call, "DELETE", f"{at}/{name}", codes=(200, 404))

    def call(self, method, path, body=None, headers=None):
        with self.cluster.pooled_client() as client:
            return client.call(method, path, body, headers)

    def test_webhook_responses_take_effect(self):
        self.register("mutating", "/label", ["configmaps"])
        self.register("validating", "/check", ["configmaps"], ["CREATE", "UPDATE", "DELETE"])
        created = self.call("POST", MAPS, {"metadata": {"name": "good"}, "data": {"a": "b"}})
        self.assertEqual((created.code, created.json["metadata"]["labels"]), (201, {"seen": "yes"}))
        (reviewed,) = [one for one in self.webhook.requests_to("/check") if one["name"] == "good"]
        self.assertEqual(reviewed["object"]["metadata"]["labels"], {"seen": "yes"})
        self.assertEqual((reviewed["userInfo"]["username"], reviewed["name"]), ("admin", "good"))
        no = {"metadata": {"name": "bad", "labels": {"verdict": "no"}}}
        denied = self.call("POST", MAPS, no)
        self.assertEqual(denied.code, 403)
        self.assertIn('webhook "check.example.com" denied the request: the verdict label is no',
                      denied.json["message"])  # fmt: skip
        patched = self.call("PATCH", f"{MAPS}/good", {"metadata": {"labels": {"verdict": "no"}}},
                            {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        self.assertEqual(patched.code, 403, patched.text)
        self.assertEqual(self.call("GET", f"{MAPS}/bad").code, 404)

    def test_webhook_reviews_the_generated_value_that_is_stored(self):
        self.register("validating", "/check", ["secrets"])
        secrets = "/api/v1/namespaces/default/secrets"
        metadata = {"name": "generated", "annotations": {"tutti.dev/generate": "password"}}
        stored = self.cluster.call("POST", secrets, {"metadata": metadata}, codes=[201])
        reviewed = [r for r in self.webhook.requests_to("/check") if r["name"] == "generated"]
        self.assertEqual(reviewed[-1]["object"]["data"], stored["data"])
        resource = {"name": "of-stack", "object": {
            "apiVersion": "v1", "kind": "Secret",
            "metadata": {"annotations": metadata["annotations"]}}}  # fmt: skip
        self.cluster.call("POST", "/apis/infra.tutti.dev/v1/namespaces/default/stacks",
                          {"metadata": {"name": "generated"}, "spec": {"resources": [resource]}},
                          codes=[201])  # fmt: skip
        wait_for("the Stack's Secret", lambda: self.call("GET", f"{secrets}/of-stack").code == 200)

    def test_single_and_collection_deletions_are_admitted(self):
        body = {"metadata": {"generateName": "keep-", "labels": {"verdict": "no"}}}
        names = [self.call("POST", MAPS, body).json["metadata"]["name"] for _ in range(3)]
        self.register("validating", "/check", ["configmaps"], ["DELETE"])
        self.assertEqual(self.call("DELETE", f"{MAPS}/{names[0]}").code, 403)
        self.assertEqual(self.call("DELETE", f"{MAPS}?labelSelector=verdict%3Dno").code, 403)
        for name in names:
            self.assertEqual(self.call("GET", f"{MAPS}/{name}").code, 200)

    def test_deletions_by_a_stack_are_admitted(self):
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        resources = [{"name": f"verdict-{verdict}", "object": {
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"labels": {"verdict": verdict}}}}
            for verdict in ("yes", "no")]  # fmt: skip
        self.call("POST", stacks, {"metadata": {"name": "kept"}, "spec": {"resources": resources}})
        wait_for("the Stack is ready", lambda: '"2/2"' in self.call("GET", f"{stacks}/kept").text)
        self.register("validating", "/check", ["configmaps"], ["DELETE"])
        self.cluster.call("DELETE", f"{stacks}/kept")
        wait_for("the denial", lambda: "denied" in self.call("GET", f"{stacks}/kept").text)
        wait_for("the deletion", lambda: self.call("GET", f"{MAPS}/verdict-yes").code == 404)
        self.assertEqual(self.call("GET", f"{MAPS}/verdict-no").code, 200)
        reviewed = [r for r in self.webhook.requests_to("/check") if r["name"] == "verdict-no"]
        self.assertEqual(reviewed[0]["userInfo"]["username"], "admin")
        self.cluster.call("DELETE", f"{API}/validatingwebhookconfigurations/check")
        wait_for("the Stack is deleted", lambda: self.call("GET", f"{stacks}/kept").code == 404)

    def test_denied_deletions_take_turns_and_back_off(self):
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        verdicts = {**{f"turn-{i:02}": "no" for i in range(40)}, "turn-last": "yes"}
        resources = [{"name": name, "object": {
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"labels": {"verdict": verdict}}}}
            for name, verdict in verdicts.items()]  # fmt: skip
        self.call("POST", stacks, {"metadata": {"name": "many"}, "spec": {"resources": resources}})
        wait_for("the Stack is ready", lambda: '"41/41"' in self.call("GET", f"{stacks}/many").text)
        self.register("validating", "/check", ["configmaps"], ["DELETE"])

        def reviews():
            return [r["name"] for r in self.webhook.requests_to("/check") if r["name"] in verdicts]

        began = time.monotonic()
        self.cluster.call("DELETE", f"{stacks}/many")
        wait_for("the deletion", lambda: self.call("GET", f"{MAPS}/turn-last").code == 404)
        self.assertEqual(set(reviews()[:16]), set(list(verdicts)[:16]))
        wait_for("two retries", lambda: reviews().count("turn-00") >= 3, HANG_S)
        self.assertGreater(time.monotonic() - began, 2 + 4)
        wait_for("every denial is reported, and one in the condition",
                 lambda: self.call("GET", f"{stacks}/many").text.count("label is no") == 41)
        self.cluster.call("DELETE", f"{API}/validatingwebhookconfigurations/check")
        wait_for("the Stack is deleted", lambda: self.call("GET", f"{stacks}/many").code == 404)

    def create_namespace(self, name):
        """Creates a namespace for one test, and returns the path of its ConfigMaps."""
        namespace = {"metadata": {"name": name, "labels": {"tenant": name}}}
        self.cluster.call("POST", "/api/v1/namespaces", namespace, codes=[201])
        self.addCleanup(self.cluster.call, "DELETE", f"/api/v1/namespaces/{name}", codes=(200, 404))
        return f"/api/v1/namespaces/{name}/configmaps"

    def create_dependents(self, maps, verdicts):
        """Creates the ConfigMap "owner", and a dependent for each name and verdict label."""
        owner = self.cluster.call("POST", maps, {"metadata": {"name": "owner"}}, codes=[201])
        reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner",
                     "uid": owner["metadata"]["uid"], "blockOwnerDeletion": True}  # fmt: skip
        with self.cluster.client() as client:
            for name, verdict in verdicts.items():
                metadata = {"name": name, "labels": {"verdict": verdict},
                            "ownerReferences": [reference]}  # fmt: skip
                self.assertEqual(client.call("POST", maps, {"metadata": metadata}).code, 201)

    def dependents(self, maps):
        items = self.cluster.call("GET", f"{maps}?labelSelector=verdict")["items"]
        return [item["metadata"]["name"] for item in items]

    def test_garbage_collection_is_admitted_and_backs_off(self):
        maps = self.create_namespace("background")
        self.create_dependents(maps, {"collected": "yes", "retained": "no"})
        self.register("validating", "/check", ["configmaps"], ["DELETE"])

        def reviews():
            return [r for r in self.webhook.requests_to("/check") if r["name"] == "retained"]

        began = time.monotonic()
        self.cluster.call("DELETE", f"{maps}/owner")
        events = "/api/v1/namespaces/background/events?fieldSelector=reason=DeletionBlocked"
        wait_for("the Event", lambda: "label is no" in self.call("GET", events).text)
        wait_for("the deletion", lambda: self.dependents(maps) == ["retained"])
        self.assertEqual(reviews()[0]["userInfo"]["username"], "system:kube-controller-manager")
        wait_for("two retries", lambda: len(reviews()) >= 3, HANG_S)
        self.assertGreater(time.monotonic() - began, 2 + 4)
        self.cluster.call("PATCH", f"{maps}/retained", {"metadata": {"labels": {"verdict": "yes"}}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("the deletion", lambda: not self.dependents(maps))

    def test_denied_dependents_block_their_owner(self):
        maps = self.create_namespace("foreground")
        denied = {f"no-{i:02}": "no" for i in range(20)}  # more than one pass reviews
        self.create_dependents(maps, {**denied, **{f"yes-{i}": "yes" for i in range(20)}})
        self.register("mutating", "/check", ["configmaps"], ["DELETE"])
        self.cluster.call("DELETE", f"{maps}/owner?propagationPolicy=Foreground")
        wait_for("the allowed deletions", lambda: self.dependents(maps) == list(denied))
        self.assertEqual(self.call("GET", f"{maps}/owner").code, 200)

    def test_denied_contents_block_only_their_namespace(self):
        maps, other = self.create_namespace("emptied"), self.create_namespace("unaffected")
        denied = {f"no-{i:02}": "no" for i in range(20)}  # more than one pass reviews
        for at, verdicts in ((maps, {**denied, **{f"yes-{i}": "yes" for i in range(20)}}),
                             (other, {"yes": "yes"})):  # fmt: skip
            for name, verdict in verdicts.items():
                metadata = {"name": name, "labels": {"verdict": verdict}}
                self.cluster.call("POST", at, {"metadata": metadata}, codes=[201])
        self.register("validating", "/check", ["configmaps"], ["DELETE"])
        namespace, unaffected = "/api/v1/namespaces/emptied", "/api/v1/namespaces/unaffected"
        self.cluster.call("DELETE", namespace)
        self.cluster.call("DELETE", unaffected)
        wait_for("the other namespace", lambda: self.call("GET", unaffected).code == 404)
        wait_for("the allowed deletions", lambda: self.dependents(maps) == list(denied))
        wait_for("the condition", lambda: "label is no" in self.call("GET", namespace).text)
        events = "/api/v1/events?fieldSelector=reason=FailedDelete"
        wait_for("the Event", lambda: "configmaps/no-" in self.call("GET", events).text)
        self.cluster.call("DELETE", f"{API}/validatingwebhookconfigurations/check")
        wait_for("the deletion", lambda: self.call("GET", namespace).code == 404, 3 * HANG_S)

    def test_scaling_down_is_admitted_and_eviction_by_a_taint_is_not(self):
        self.create_namespace("scaled")
        pods = "/api/v1/namespaces/scaled/pods"
        deployments = "/apis/apps/v1/namespaces/scaled/deployments"
        self.cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": "lost"}}, codes=[201])
        self.addCleanup(self.cluster.call, "DELETE", "/api/v1/nodes/lost")
        for verdict, count in (("no", 1), ("yes", 20)):
            labels = {"verdict": verdict}
            pod = {"nodeName": "lost", "containers": [{"name": "c", "image": "example.com/none"}],
                   "tolerations": [{"key": "node.kubernetes.io/unreachable", "operator": "Exists"}]}
            spec = {"replicas": count, "selector": {"matchLabels": labels},
                    "template": {"metadata": {"labels": labels}, "spec": pod}}  # fmt: skip
            manifest = {"metadata": {"name": verdict}, "spec": spec}
            self.cluster.call("POST", deployments, manifest, codes=[201])

        def verdicts():
            found = [pod["metadata"] for pod in self.cluster.call("GET", pods)["items"]]
            return [m["labels"]["verdict"] for m in found if "deletionTimestamp" not in m]

        wait_for("the pods", lambda: len(verdicts()) == 21)
        self.register("validating", "/check", ["pods"], ["DELETE"])
        self.register("mutating", "/label", ["replicasets"], ["UPDATE"])
        for name in ("no", "yes"):
            self.cluster.call("PATCH", f"{deployments}/{name}", {"spec": {"replicas": 0}},
                              headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        events = "/api/v1/namespaces/scaled/events?fieldSelector=reason=FailedDelete"
        wait_for("the Event", lambda: "label is no" in self.call("GET", events).text)
        wait_for("the allowed deletions", lambda: verdicts() == ["no"])
        mutated = "/apis/apps/v1/namespaces/scaled/replicasets?labelSelector=seen"
        self.assertEqual(len(self.cluster.call("GET", mutated)["items"]), 2)
        taints = [{"key": "example.com/lost", "effect": "NoExecute"}]
        self.cluster.call("PATCH", "/api/v1/nodes/lost", {"spec": {"taints": taints}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("the eviction", lambda: not verdicts())

    def test_object_that_changes_in_each_review_does_not_keep_the_others(self):
        maps = self.create_namespace("changing")
        bindings = "/apis/rbac.authorization.k8s.io/v1/namespaces/changing/rolebindings"
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"}
        self.cluster.call("POST", maps, {"metadata": {"name": "busy"}}, codes=[201])
        self.cluster.call("POST", bindings, {"metadata": {"name": "t"}, "roleRef": role},
                          codes=[201])  # fmt: skip

        def touch(request):
            if request["name"] == "busy":
                self.call("PATCH", f"{maps}/busy", {"data": {"review": request["uid"]}}, MERGE)

        self.webhook.touch = touch
        self.register("validating", "/touch", ["configmaps"], ["DELETE"])
        self.cluster.call("DELETE", "/api/v1/namespaces/changing")
        # The limit stays below the 60 seconds after which a pending pass times out.
        wait_for("the deletion", lambda: self.call("GET", f"{bindings}/t").code == 404, 14)

    def mutated_deployment(self, name, pointer):
        """Creates a Deployment, and then a webhook that sets `pointer` in updated ReplicaSets.
        Returns functions that patch its spec and that list the replicas of its ReplicaSets."""
        self.create_namespace(name)
        apps = f"/apis/apps/v1/namespaces/{name}"
        metadata = {"labels": {"app": "web"}, "annotations": {"by": "user"}}
        pod = {"containers": [{"name": "c", "image": "example.com/none"}]}
        spec = {"selector": {"matchLabels": metadata["labels"]}, "strategy": {"type": "Recreate"},
                "template": {"metadata": metadata, "spec": pod}}  # fmt: skip
        manifest = {"metadata": {"name": "web", **metadata}, "spec": spec}
        self.cluster.call("POST", f"{apps}/deployments", manifest, codes=[201])

        def replicas():
            items = self.cluster.call("GET", f"{apps}/replicasets")["items"]
            return sorted(item["spec"]["replicas"] for item in items)

        def patch(**fields):
            self.cluster.call("PATCH", f"{apps}/deployments/web", {"spec": fields}, headers=MERGE)

        wait_for("the ReplicaSet", lambda: replicas() == [1])
        self.webhook.stamped = [pointer]
        self.register("mutating", "/stamp", ["replicasets"])
        return patch, replicas

    def test_mutation_of_the_template_does_not_replace_a_scaled_replica_set(self):
        patch, replicas = self.mutated_deployment("same", "/spec/template/metadata/annotations/by")
        patch(replicas=2)
        wait_for("the scaling", lambda: replicas() == [2])
        patch(replicas=3)
        wait_for("the scaling", lambda: replicas() == [3])

    def test_replica_set_with_a_mutated_template_is_not_created(self):
        patch, replicas = self.mutated_deployment("loop", "/spec/template/metadata/annotations/by")
        patch(template={"metadata": {"annotations": {"version": "2"}}})
        events = "/api/v1/namespaces/loop/events"
        wait_for("the Event", lambda: "changes its pod template" in self.call("GET", events).text)
        self.assertEqual(len(replicas()), 1)

    def test_reverted_annotation_does_not_stall_a_rollout(self):
        patch, replicas = self.mutated_deployment("reverted", "/metadata/annotations/by")
        patch(template={"metadata": {"annotations": {"version": "2"}}},
              strategy={"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1}})  # fmt: skip
        wait_for("the new ReplicaSet", lambda: replicas() == [1, 1])
        patch(strategy={"rollingUpdate": {"maxUnavailable": 1}})
        wait_for("the scale-down", lambda: replicas() == [0, 1], 3 * HANG_S)

    def test_hung_webhook_does_not_delay_collection_in_other_namespaces(self):
        share = 36
        stuck, busy = self.create_namespace("stuck"), self.create_namespace("busy")
        for maps, count in ((stuck, 50), (busy, 100)):
            self.create_dependents(maps, {f"d{i}": "yes" for i in range(count)})
        for path, name in (("/hold", "stuck"), ("/check", "busy")):
            self.register("validating", path, ["configmaps"], ["DELETE"], timeoutSeconds=30,
                          namespaceSelector={"matchLabels": {"tenant": name}},
                          objectSelector={"matchLabels": {"verdict": "yes"}})  # fmt: skip
        self.addCleanup(self.webhook.releases.set)
        began = time.monotonic()
        self.cluster.call("DELETE", f"{stuck}/owner")
        wait_for("the calls", lambda: len(self.webhook.requests_to("/hold")) >= share)
        self.cluster.call("DELETE", f"{busy}/owner")
        wait_for("the other namespace", lambda: not self.dependents(busy))
        calls = len(self.webhook.requests_to("/hold"))
        if time.monotonic() - began < 30:  # no call has timed out
            self.assertEqual(calls, share)
        self.assertEqual(len(self.dependents(stuck)), 50)
        self.webhook.releases.set()
        wait_for("the deletions", lambda: not self.dependents(stuck))

    def test_connect_requests_are_admitted(self):
        """Covers pods, nodes and sites. Admission runs before their reachability is checked."""
        sites = "/apis/site.tutti.dev/v1/sites"
        self.cluster.call("POST", sites, {"metadata": {"name": "far"}}, codes=[201])
        self.register("validating", "/never", ["pods/exec", "*/proxy"], ["CONNECT"])
        pod = "/api/v1/namespaces/default/pods/far"
        upgrade = {"Connection": "Upgrade", "Upgrade": "websocket"}
        for path, headers, kind, version in (
            (f"{pod}/exec?command=sh", upgrade, "PodExecOptions", "v1"),
            (f"{pod}/proxy/x", None, "PodProxyOptions", "v1"),
            ("/api/v1/nodes/far/proxy/logs/", None, "NodeProxyOptions", "v1"),
            ("/api/v1/nodes/far/proxy/pods", None, "NodeProxyOptions", "v1"),
            (f"{sites}/far/proxy/x", None, "SiteProxyOptions", "site.tutti.dev/v1"),
        ):
            denied = self.call("GET", path, headers=headers)
            self.assertEqual(denied.code, 403, denied.text)
            self.assertIn("denied the request: connections are denied", denied.json["message"])
            received = self.webhook.requests_to("/never")[-1]
            self.assertEqual((received["operation"], received["name"]), ("CONNECT", "far"))
            options = received["object"]
            self.assertEqual((options["kind"], options["apiVersion"]), (kind, version))
        dry_run = self.call("GET", f"{pod}/exec?command=sh&dryRun=All", headers=upgrade)
        self.assertEqual((dry_run.code, dry_run.json["message"]), (400, "dryRun is not supported"))

    def test_pods_created_by_controllers_are_admitted(self):
        self.register("mutating", "/label", ["pods"], ["CREATE"])
        container = {"name": "c", "image": "example.com/none"}
        template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}
        count = 80  # more than the limit on concurrent webhook calls
        selector = {"matchLabels": {"app": "web"}}
        spec = {"replicas": count, "selector": selector, "template": template}
        self.cluster.call("POST", "/apis/apps/v1/namespaces/default/replicasets",
                          {"metadata": {"name": "web"}, "spec": spec}, codes=[201])  # fmt: skip

        def pods():
            path = "/api/v1/namespaces/default/pods?labelSelector=app%3Dweb,seen%3Dyes"
            return len(self.cluster.call("GET", path)["items"]) == count

        wait_for("pods that the webhook has changed", pods)
        all_pods = "/api/v1/namespaces/default/pods?labelSelector=app%3Dweb"
        self.assertEqual(len(self.cluster.call("GET", all_pods)["items"]), count)

    def test_hung_webhook_blocks_only_matching_requests(self):
        self.register("validating", "/hang", ["secrets"], timeoutSeconds=5)
        self.assertIn(True, (self.overtakes_hung_requests() for _ in range(TRIES)))

    def overtakes_hung_requests(self):
        """Reports whether a request completes before any of those that wait for the webhook."""
        called = len(self.webhook.requests_to("/hang"))
        waiting = []
        secret = {"metadata": {"generateName": "s-"}}
        threads = [threading.Thread(target=lambda: waiting.append(
            self.call("POST", "/api/v1/namespaces/default/secrets", secret)))
            for _ in range(10)]  # fmt: skip
        for thread in threads:
            thread.start()
        wait_for("the webhook to be called",
                 lambda: waiting or len(self.webhook.requests_to("/hang")) >= called + 10)
        created = self.call("POST", MAPS, {"metadata": {"generateName": "m-"}})
        is_first = not waiting
        self.assertEqual(created.code, 201, created.text)
        for thread in threads:
            thread.join()
        self.assertEqual({reply.code for reply in waiting}, {500})
        self.assertIn("/hang?timeout=5s\": context deadline exceeded", waiting[0].json["message"])
        return is_first

    def test_namespace_cannot_take_all_memory_for_responses(self):
        """The responses of its pods to scrapes and events count toward the same limit."""
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "hog"}}, codes=[201])
        self.register("validating", "/stall", ["secrets"], timeoutSeconds=30)
        self.register("validating", "/check", ["configmaps"], timeoutSeconds=30)
        body = {"metadata": {"generateName": "memory-"}}
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            try:
                calls = [pool.submit(self.call, "POST", "/api/v1/namespaces/hog/secrets", body)
                         for _ in range(32)]  # fmt: skip
                wait_for("64 MiB are sent", lambda: len(self.webhook.stalled) >= len(calls)
                         or all(call.done() for call in calls))  # fmt: skip
                for _ in range(5):
                    created = self.call("POST", MAPS, body)
                    self.assertEqual(created.code, 201, created.text)
            finally:
                self.webhook.resumes.set()

    def test_endless_interim_responses_end_the_call(self):
        self.register("validating", "/interim", ["configmaps"], timeoutSeconds=30)
        created = self.call("POST", MAPS, {"metadata": {"generateName": "interim-"}})
        self.assertIn("the response is too large", created.text)

    def test_namespace_cannot_take_all_waiting_passes_of_a_controller(self):
        share = 36
        for name in ("flood", "other"):
            namespace = {"metadata": {"name": name, "labels": {"tenant": name}}}
            self.cluster.call("POST", "/api/v1/namespaces", namespace, codes=[201])
            self.addCleanup(self.cluster.call, "DELETE", f"/api/v1/namespaces/{name}")
        for path, name in (("/hang", "flood"), ("/label", "other")):
            self.register("mutating", path, ["pods"], ["CREATE"], timeoutSeconds=30,
                          namespaceSelector={"matchLabels": {"tenant": name}})  # fmt: skip

        def create(namespace, name):
            labels = {"app": name}
            pod = {"containers": [{"name": "c", "image": "example.com/none"}]}
            template = {"metadata": {"labels": labels}, "spec": pod}
            spec = {"selector": {"matchLabels": labels}, "template": template}
            self.cluster.call("POST", f"/apis/apps/v1/namespaces/{namespace}/replicasets",
                              {"metadata": {"name": name}, "spec": spec}, codes=[201])  # fmt: skip

        def hung():
            return sum(r.get("namespace") == "flood" for r in self.webhook.requests_to("/hang"))

        for i in range(50):
            create("flood", f"r{i}")
        wait_for("the webhook to be called", lambda: hung() >= share)
        create("other", "web")
        wait_for("pods", lambda: self.cluster.call("GET", "/api/v1/namespaces/other/pods")["items"])
        self.assertEqual(hung(), share)

    def test_versions_are_converted_on_write(self):
        def version(name, *fields):
            properties = {field: {"type": "string"} for field in fields}
            schema = {"type": "object", "properties": properties}
            return {"name": name, "served": True, "storage": name == "v1",
                    "selectableFields": [{"jsonPath": f".{fields[0]}"}],
                    "schema": {"openAPIV3Schema": schema}}  # fmt: skip

        client = {"url": f"https://127.0.0.1:{self.webhook.port}/convert",
                  "caBundle": self.webhook.bundle}  # fmt: skip
        spec = {"group": "example.com", "scope": "Namespaced",
                "names": {"plural": "doors", "kind": "Door"},
                "versions": [version("v1", "hostPort"), version("v2", "host", "port")],
                "conversion": {"strategy": "Webhook", "webhook": {
                    "clientConfig": client, "conversionReviewVersions": ["v1"]}}}  # fmt: skip
        self.cluster.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                          {"metadata": {"name": "doors.example.com"}, "spec": spec},
                          codes=[201])  # fmt: skip
        old, new = (f"/apis/example.com/{v}/namespaces/default/doors" for v in ("v1", "v2"))
        created = self.call("POST", old, {"metadata": {"name": "a"}, "hostPort": "x:1"})
        self.assertEqual((created.code, created.json["hostPort"]), (201, "x:1"), created.text)
        read = self.call("GET", f"{new}/a").json
        self.assertEqual(read["apiVersion"], "example.com/v2")
        self.assertEqual((read["host"], read["port"]), ("x", "1"))
        self.assertNotIn("hostPort", read)
        received = len(self.webhook.requests_to("/convert"))
        self.assertEqual(self.call("GET", new).json["items"], [read])
        self.assertEqual(len(self.webhook.requests_to("/convert")), received, "a list is cached")
        patched = self.call("PATCH", f"{new}/a", {"host": "y"},
                            {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        self.assertEqual((patched.code, patched.json["host"]), (200, "y"), patched.text)
        (listed,) = self.call("GET", old).json["items"]
        self.assertEqual(set(listed), {"kind", "apiVersion", "metadata", "hostPort"})
        self.assertEqual(listed["hostPort"], "y:1")
        for value, count in (("y%3A1", 1), ("x%3A1", 0)):  # it was written as the other version
            chosen = self.call("GET", f"{old}?fieldSelector=hostPort%3D{value}").json["items"]
            self.assertEqual(len(chosen), count)
        self.check_stack(new)

    def check_stack(self, new):
        """Checks that objects written by a Stack are converted like any others."""
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        for method, host in (("POST", "s"), ("PUT", "t")):
            door = {"apiVersion": "example.com/v1", "kind": "Door", "hostPort": f"{host}:2"}
            stack = {"metadata": {"name": "doors"},
                     "spec": {"resources": [{"name": "built", "object": door}]}}  # fmt: skip
            at = stacks if method == "POST" else f"{stacks}/doors"
            self.cluster.call(method, at, stack, codes=(200, 201))

            def is_built(host=host):
                return self.call("GET", f"{new}/built").json.get("host") == host

            wait_for("a door that a Stack wrote, in its other version", is_built)

    def test_doctor_reports_a_failing_webhook_beside_a_working_one(self):
        self.register("mutating", "/label", ["configmaps"])
        self.register("validating", "/interim", ["configmaps"])
        for _ in range(5):
            self.call("POST", MAPS, {"metadata": {"generateName": "failing-"}})
        self.assertRegex(self.cluster.ctl("doctor", code=None), r"webhook fails: \d+ calls")

    def test_a_configuration_can_always_be_removed(self):
        self.register("validating", "/check", ["*/*"], ["*"],
                      clientConfig={"url": "https://192.0.2.1/hook"})  # fmt: skip
        denied = self.call("POST", MAPS, {"metadata": {"name": "never"}})
        self.assertEqual(denied.code, 500)
        self.assertIn("--egress", denied.json["message"])
        at = f"{API}/validatingwebhookconfigurations"
        self.assertEqual(self.call("DELETE", f"{at}/check").code, 200)
        created = self.call("POST", MAPS, {"metadata": {"name": "now"}})
        self.assertEqual(created.code, 201)


if __name__ == "__main__":
    run_tests(__doc__)
