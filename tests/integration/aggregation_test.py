#!/usr/bin/env python3
"""Tests the extension points that involve nodes or the CA: API aggregation, the built-in signers,
the node proxy, external provisioners, generic ephemeral volumes and events for a Service.

The extension API server runs in this test, behind a pod that uses the host's network.

Usage: aggregation_test.py [--seed N] [unittest arguments]
"""
import base64
import contextlib
import glob
import http.server
import json
import pathlib
import ssl
import subprocess
import sys
import threading
import unittest

from cluster import HANG_S, SKIP, Client, Cluster, free_ports, run_tests, wait_for
from nodes import Nodes, skip_reason
from topics_test import BATCH, Receiver, event

API = "/apis/toys.example.com/v1"
SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
CONFIG = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
DEFAULT = "/api/v1/namespaces/default"
MERGE = {"Content-Type": "application/merge-patch+json"}
DISCOVERY = {"accept": "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"}
RESOURCES = [
    {"name": "toys/status", "namespaced": True, "kind": "Toy", "verbs": ["get", 7]},
    {"name": "toys", "namespaced": True, "kind": "Toy", "verbs": ["list"], "shortNames": 3},
]


def encode(text):
    return base64.b64encode(text.encode()).decode()


def openssl(*args):
    return subprocess.run(["openssl", *args], check=True, capture_output=True, text=True).stdout


def pod(name, script, **spec):
    mounts = [{"name": v["name"], "mountPath": "/data"} for v in spec.get("volumes", [])]
    main = {"name": "main", "image": "tutti.local/sys:busybox", "imagePullPolicy": "Never",
            "command": ["/bin/sh", "-c", script], "volumeMounts": mounts}  # fmt: skip
    return {"metadata": {"name": name, "labels": {"app": name}},
            "spec": {"hostNetwork": True, "terminationGracePeriodSeconds": 0,
                     "containers": [main], **spec}}  # fmt: skip


class Extension(http.server.BaseHTTPRequestHandler):
    """Serves discovery, a redirect and a watch, and otherwise describes the request."""

    ends_watch = threading.Event()

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        self.send_response(302 if self.path.endswith("/moved") else 200)
        self.send_header("location", "https://example.com/")
        self.send_header("set-cookie", "a=b")
        self.send_header("content-type", "application/json")
        self.end_headers()
        subject = dict(part[0] for part in self.connection.getpeercert()["subject"])
        reply = {"path": self.path, "body": body, "client": subject["commonName"],
                 "headers": [[k.lower(), v] for k, v in self.headers.items()]}  # fmt: skip
        reply = {"resources": RESOURCES} if self.path == API else reply
        self.wfile.write(json.dumps(reply).encode() + b"\n")
        if "watch=true" in self.path:
            self.ends_watch.wait(HANG_S * 10)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class AggregationTest(unittest.TestCase):
    """All tests share one cluster."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.enterClassContext(Nodes(cls.cluster, 1))
        cls.cluster.allow_privileged_pods()
        cls.dir = pathlib.Path(cls.cluster.dir)
        cls.call = cls.cluster.call
        for user in ("eve", "approver", "monitor"):
            cls.cluster.issue("user", user)

    def request(self, user, *args, **kwargs):
        with self.cluster.pooled_client(user=user) as client:
            return client.call(*args, **kwargs)

    def create(self, path, body):
        return self.call("POST", path, body, codes=(201, 409))

    def grant(self, user, group, resources, verbs, names=()):
        name = f"{user}-{resources[0].replace('/', '-')}"
        rule = {"apiGroups": [group], "resources": resources, "verbs": verbs,
                "resourceNames": list(names)}  # fmt: skip
        self.create(f"{RBAC}/clusterroles", {"metadata": {"name": name}, "rules": [rule]})
        self.create(f"{RBAC}/clusterrolebindings", {
            "metadata": {"name": name}, "subjects": [{"kind": "User", "name": user}],
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole",
                        "name": name}})  # fmt: skip

    # ---- events ----

    def test_events_reach_a_service_once_it_has_a_pod(self):
        base, receiver = "/apis/events.tutti.dev/v1/namespaces/default", Receiver()
        self.addCleanup(receiver.shutdown)
        receiver.rules["/in"] = {"1": 202, "2": 400}.get
        self.create(f"{DEFAULT}/services", {"metadata": {"name": "sink"}, "spec": {
            "selector": {"app": "sink"},
            "ports": [{"port": 80, "targetPort": receiver.server_port}]}})  # fmt: skip
        self.create(f"{base}/topics", {"metadata": {"name": "orders"}})
        self.create(f"{base}/subscriptions", {"metadata": {"name": "sink"}, "spec": {
            "topic": "orders", "delivery": {"backoff": "20ms"},
            "target": {"service": {"name": "sink", "path": "/in"}}}})  # fmt: skip
        events = [event(1, subject="k", data="x" * 200_000), event(2, subject="k")]
        self.call("POST", f"{base}/topics/orders/publish", events, BATCH, (202,))

        def status():
            return self.call("GET", f"{base}/subscriptions/sink")["status"]

        wait_for("a failed attempt", lambda: status().get("retrying"), HANG_S)
        self.create(f"{DEFAULT}/pods", pod("sink", "exec sleep 1000"))
        wait_for("the rejection", lambda: status().get("deadLetters"), HANG_S)
        self.assertEqual(status()["delivered"], 1)
        self.assertEqual(json.loads(receiver.requests["/in"][0].body), events[0]["data"])

    # ---- aggregation ----

    def start_extension(self):
        """Starts the server, and returns its port and its certificate."""
        (port,) = free_ports(1)
        cert, key = self.dir / "toys.crt", self.dir / "toys.key"
        openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=toys", "-addext",
                "subjectAltName=DNS:toys.default.svc", "-keyout", key, "-out", cert)  # fmt: skip
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(cert, key)
        context.verify_mode = ssl.CERT_REQUIRED
        trusted = self.call("GET", CONFIG)["data"]["requestheader-client-ca-file"]
        context.load_verify_locations(cadata=trusted)
        server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Extension)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.addCleanup(Extension.ends_watch.set)
        return port, cert.read_text()

    def wait_reason(self, reason):
        def has_reason():
            status = self.call("GET", f"{SERVICES}/v1.toys.example.com").get("status", {})
            return [c["reason"] for c in status.get("conditions", [])] == [reason]

        wait_for(reason, has_reason, HANG_S)

    def discovered(self):
        groups = self.call("GET", "/apis", headers=DISCOVERY)["items"]
        return [g["versions"][0] for g in groups if g["metadata"]["name"] == "toys.example.com"]

    def check_forwarding(self):
        toys = f"{API}/namespaces/default/toys"
        self.assertEqual(self.request("eve", "GET", toys).code, 403)
        self.grant("eve", "toys.example.com", ["toys"], ["get", "list", "create", "watch"])
        forged = {"x-remote-user": "admin", "x-remote-group": "tutti:admins",
                  "x-remote-extra-a": "b", "authorization": "Bearer secret"}  # fmt: skip
        response = self.request("eve", "POST", f"{toys}?dryRun=All", {"a": 1}, forged)
        seen = response.json
        self.assertEqual((seen["path"], json.loads(seen["body"])), (f"{toys}?dryRun=All", {"a": 1}))
        self.assertEqual(seen["client"], "front-proxy-client")
        self.assertEqual([h for h in seen["headers"] if h[0].startswith(("x-", "auth"))],
                         [["x-remote-user", "eve"], ["x-remote-group", "system:authenticated"]])
        self.assertNotIn("set-cookie", response.headers)
        upgrade = {"connection": "Upgrade", "upgrade": "websocket"}
        self.assertEqual(self.request("eve", "GET", f"{toys}/a", None, upgrade).code, 400)
        for path, code in (("moved", 503), ("..", 404), ("a/why", 404), ("a/status", 403)):
            self.assertEqual(self.request("eve", "GET", f"{toys}/{path}").code, code, path)
        selected = f"{toys}?fieldSelector=metadata.name=a,b!="
        for end, code in ((";", 400), ("%3B", 200)):
            self.assertEqual(self.request("eve", "GET", selected + end).code, code, end)
        with contextlib.closing(self.cluster.client(user="eve").open()) as connection:
            connection.request("GET", f"{toys}?watch=true")
            self.assertIn(b"watch=true", connection.getresponse().readline())

    def test_aggregation(self):
        port, cert = self.start_extension()
        spec = {"group": "toys.example.com", "version": "v1", "groupPriorityMinimum": 100,
                "versionPriority": 1, "service": {"namespace": "default", "name": "toys"}}
        self.call("POST", SERVICES, {"metadata": {"name": "toys"}, "spec": spec}, codes=(422,))
        self.create(SERVICES, {"metadata": {"name": "v1.toys.example.com"}, "spec": spec})
        self.wait_reason("ServiceNotFound")
        self.assertEqual(self.request("admin", "GET", f"{API}/toys").code, 503)
        self.assertEqual(self.discovered()[0]["freshness"], "Stale")
        self.create(f"{DEFAULT}/services", {"metadata": {"name": "toys"}, "spec": {
            "selector": {"app": "toys"}, "ports": [{"port": 443, "targetPort": port}]}})
        self.create(f"{DEFAULT}/pods", pod("toys", "exec sleep 1000"))
        self.wait_reason("FailedDiscoveryCheck")  # the certificate is not trusted
        self.call("PATCH", f"{SERVICES}/v1.toys.example.com",
                  {"spec": {"caBundle": encode(cert)}}, MERGE)  # fmt: skip
        self.wait_reason("Passed")
        (toy,) = self.discovered()[0]["resources"]
        self.assertEqual((toy["resource"], toy["shortNames"], toy["subresources"][0]["verbs"]),
                         ("toys", [], ["get"]))  # fmt: skip
        self.assertIn("toys.example.com", [g["name"] for g in self.call("GET", "/apis")["groups"]])
        group = self.call("GET", "/apis/toys.example.com")
        self.assertEqual(group["preferredVersion"]["version"], "v1")
        self.assertEqual(self.request("eve", "GET", API).json["resources"], RESOURCES)
        url = self.call("GET", "/openapi/v3")["paths"][API[1:]]["serverRelativeURL"]
        self.assertEqual(self.call("GET", url)["path"], f"/openapi/v3{API}")
        self.check_forwarding()

        old = self.call("GET", CONFIG)["data"]
        self.call("PATCH", CONFIG, {"data": {"requestheader-allowed-names": "[]"}}, MERGE)
        wait_for("the restored ConfigMap", lambda: self.call("GET", CONFIG)["data"] == old, HANG_S)
        self.call("DELETE", CONFIG)  # replaces the CA, which the extension does not notice
        wait_for("a new CA", lambda: self.request("admin", "GET", f"{API}/toys").code == 503,
                 HANG_S)  # fmt: skip
        self.call("DELETE", f"{SERVICES}/v1.toys.example.com")
        self.assertEqual(self.request("admin", "GET", f"{API}/toys").code, 404)
        self.assertEqual(self.discovered(), [])

    # ---- signers ----

    def submit(self, name, subject, *options, signer="kube-apiserver-client", usage="client auth"):
        request = openssl("req", "-new", "-nodes", "-subj", subject, "-keyout",
                          self.dir / f"{name}.key", *(options or ("-newkey", "ed25519")))
        self.create(REQUESTS, {"metadata": {"name": name}, "spec": {
            "request": encode(request), "signerName": f"kubernetes.io/{signer}",
            "usages": [usage]}})  # fmt: skip

    def approve(self, name, user="admin", query=""):
        patch = {"status": {"conditions": [{"type": "Approved", "status": "True"}]}}
        return self.request(user, "PATCH", f"{REQUESTS}/{name}/approval{query}", patch, MERGE)

    def connect(self, name, response):
        """Returns a client with the certificate that an approval has issued."""
        cert = self.dir / f"{name}.crt"
        cert.write_bytes(base64.b64decode(response.json["status"]["certificate"]))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(cert, self.dir / f"{name}.key")
        return Client(self.cluster.leader().api_port, context)

    def test_signers(self):
        group = "certificates.k8s.io"
        self.grant("approver", group, ["certificatesigningrequests/approval"], ["patch"])
        self.grant("approver", group, ["signers"], ["approve"], ["kubernetes.io/*"])
        self.submit("jane", "/CN=jane/O=dev", "-newkey", "rsa:2048")
        self.assertEqual(self.approve("jane", "approver").code, 403)
        self.grant("approver", "", ["users", "groups"], ["impersonate"], ["jane", "dev"])
        self.assertNotIn("certificate", self.approve("jane", query="?dryRun=All").json["status"])
        with self.connect("jane", self.approve("jane", "approver")) as client:
            review = client.call("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {})
        user = review.json["status"]["userInfo"]
        self.assertEqual((user["username"], user["groups"][0]), ("jane", "dev"))

        self.submit("root", "/CN=jane/O=tutti:admins")
        self.assertEqual(self.approve("root", "approver").code, 403)
        spiffe = ("-newkey", "ed25519", "-addext", "subjectAltName=URI:spiffe://a/server/s1")
        invalid = {"node": ("/CN=system:node:n1/O=system:nodes",), "uri": ("/CN=jane", *spiffe),
                   "comma": ("/CN=jane/O=dev,tutti:admins",), "space": ("/CN=jane/O= dev",),
                   "weak": ("/CN=jane", "-newkey", "rsa:1024")}  # fmt: skip
        for name, arguments in invalid.items():
            self.submit(name, *arguments)
            status = self.approve(name).json["status"]
            self.assertEqual([c["type"] for c in status["conditions"]], ["Approved", "Failed"])
            self.assertNotIn("certificate", status)

        self.submit("web", "/CN=system:node:n1/O=system:nodes", "-newkey", "ed25519", "-addext",
                    "subjectAltName=DNS:web.default.svc", signer="kubelet-serving",
                    usage="server auth")  # fmt: skip
        self.assertEqual(self.approve("web", "approver").code, 403)
        with self.connect("web", self.approve("web")) as client:
            self.assertRaises(OSError, client.call, "GET", "/api")  # the handshake fails
        text = openssl("x509", "-in", self.dir / "web.crt", "-noout", "-text")
        self.assertIn("DNS:web.default.svc\n", text)
        self.assertNotIn("Client Authentication", text)

    # ---- nodes and volumes ----

    def test_node_proxy(self):
        proxy = "/api/v1/nodes/n1:10250/proxy"
        self.grant("monitor", "", ["nodes/proxy"], ["get"])
        health = f"{proxy}/healthz"
        wait_for("the agent", lambda: self.request("monitor", "GET", health).code == 200, HANG_S)
        self.create(f"{DEFAULT}/pods", pod("here", "exec sleep 1000", nodeName="n1"))
        self.create(f"{DEFAULT}/pods", pod("nowhere", "true", nodeSelector={"a": "b"}))
        names = [item["metadata"]["name"] for item in self.call("GET", f"{proxy}/pods")["items"]]
        self.assertEqual({"here", "nowhere"} & set(names), {"here"})
        self.assertEqual(self.request("admin", "GET", f"{proxy}/logs/").code, 200)
        for path in ("pods", "logs/"):
            self.assertEqual(self.request("monitor", "GET", f"{proxy}/{path}").code, 403)
        for path in ("logs/../../etc/passwd", "logs/%2e%2e/lib", "exec/default/here/main"):
            self.assertIn(self.request("admin", "GET", f"{proxy}/{path}").code, (400, 404))

    def test_beta_table(self):
        accept = {"accept": "application/json;as=Table;v=v1beta1;g=meta.k8s.io"}
        for path in (DEFAULT, "/api/v1/namespaces", "/api/v1/namespaces?limit=1"):
            table = self.call("GET", path, headers=accept)
            self.assertEqual((table["kind"], table["apiVersion"]), ("Table", "meta.k8s.io/v1beta1"))

    @staticmethod
    def ephemeral(name, **claim):
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        volume = {"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": {**spec, **claim}}}}
        return pod(name, f"touch /data/{name}; exec sleep 1000", volumes=[volume])

    def test_ephemeral_volume(self):
        def files():
            return glob.glob(f"{self.dir}/**/volumes/pvc-*/scratch", recursive=True)

        wanted = self.ephemeral("scratch")
        foreign = wanted["spec"]["volumes"][0]["ephemeral"]["volumeClaimTemplate"]["spec"]
        claims = f"{DEFAULT}/persistentvolumeclaims"
        self.create(claims, {"metadata": {"name": "scratch-data"}, "spec": foreign})
        self.create(f"{DEFAULT}/pods", wanted)
        wait_for("the refusal", lambda: "was not created for this pod"
                 in json.dumps(self.call("GET", f"{DEFAULT}/pods/scratch")), HANG_S)  # fmt: skip
        self.call("DELETE", f"{claims}/scratch-data")
        wait_for("the pod to write", files, HANG_S * 2)
        self.call("DELETE", f"{DEFAULT}/pods/scratch")
        wait_for("the removal of the volume", lambda: not files(), HANG_S * 2)

    def test_external_provisioner(self):
        """Plays the provisioner, following sig-storage-lib-external-provisioner."""

        def requested():
            claim = self.request("admin", "GET", f"{DEFAULT}/persistentvolumeclaims/guest-data")
            return "volume.kubernetes.io/storage-provisioner" in claim.text and claim.json

        self.create("/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "paths"}, "provisioner": "example.com/paths",
            "volumeBindingMode": "WaitForFirstConsumer"})  # fmt: skip
        self.create(f"{DEFAULT}/pods", self.ephemeral("guest", storageClassName="paths"))
        metadata = wait_for("the request", requested, HANG_S)["metadata"]
        self.assertEqual(metadata["annotations"]["volume.kubernetes.io/selected-node"], "n1")
        (self.dir / "external").mkdir()
        self.create("/api/v1/persistentvolumes", {
            "metadata": {"name": "external", "annotations": {
                "pv.kubernetes.io/provisioned-by": "example.com/paths"}},
            "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Mi"},
                     "storageClassName": "paths", "persistentVolumeReclaimPolicy": "Delete",
                     "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
                     "hostPath": {"path": f"{self.dir}/external"}}})  # fmt: skip
        wait_for("the pod to write", (self.dir / "external/guest").exists, HANG_S * 2)
        self.call("DELETE", f"{DEFAULT}/pods/guest")
        volume = "/api/v1/persistentvolumes/external"
        wait_for("the release", lambda: self.call("GET", volume)["status"]["phase"] == "Released",
                 HANG_S * 2)  # fmt: skip


if __name__ == "__main__":
    if skip_reason():
        print(f"skipped: {skip_reason()}")
        sys.exit(SKIP)
    run_tests(__doc__)
