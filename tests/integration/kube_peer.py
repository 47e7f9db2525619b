"""Runs Kubernetes for comparisons: etcd, kube-apiserver and, for the autoscaler,
kube-controller-manager and a metrics API that serves what the caller sets. The programs come from
conda-forge, or from the directory in TUTTI_KUBERNETES.
"""
import collections
import contextlib
import http.server
import json
import os
import shutil
import ssl
import subprocess
import threading
import time
import urllib.parse

from cluster import HANG_S, ROOT, Client, Unknown, free_ports, wait_for

GROUPS = {"metrics.k8s.io": ("pods", "PodMetrics"),
          "external.metrics.k8s.io": ("queue", "ExternalMetricValueList")}


def find_programs(version="1.34"):
    """Returns the directory of the Kubernetes programs, installing them if possible, or None."""
    prefix = f"{ROOT}/.cache/kubernetes-{version}"
    directory = os.environ.get("TUTTI_KUBERNETES", f"{prefix}/bin")
    if not os.path.exists(f"{directory}/kube-apiserver") and shutil.which("micromamba"):
        subprocess.run(["micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge",
                        f"kubernetes-server={version}"], timeout=600, check=False)
    has_all = os.path.exists(f"{directory}/kube-apiserver") and shutil.which("etcd")
    return directory if has_all else None


class MetricsHandler(http.server.BaseHTTPRequestHandler):
    def document(self, group, resource, query):
        server, now = self.server, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        name = query.get("labelSelector", ["="])[0].split("=")[1]
        if resource == "pods":
            server.polls[name] += 1
            return {"kind": "PodMetricsList", "items": [
                {"metadata": {"name": pod, "namespace": "default", "labels": {"app": name}},
                 "timestamp": now, "window": "1s", "containers": [
                     {"name": "main", "usage": {"cpu": f"{milli}m", "memory": "50Mi"}}]}
                for pod, milli in dict(server.usage).items() if pod.startswith(f"{name}-")]}
        if resource in server.external:
            server.polls[resource] += 1
            return {"kind": "ExternalMetricValueList", "items": [
                {"metricName": resource, "timestamp": now,
                 "value": str(server.external[resource])}]}
        return {"kind": "APIResourceList", "groupVersion": f"{group}/v1beta1", "resources": [
            {"name": GROUPS[group][0], "kind": GROUPS[group][1], "namespaced": True,
             "verbs": ["get", "list"]}]}

    def do_GET(self):
        url = urllib.parse.urlparse(self.path)
        parts = url.path.split("/")
        if len(parts) < 4 or parts[2] not in GROUPS:
            self.send_error(404)
            return
        body = self.document(parts[2], parts[-1], urllib.parse.parse_qs(url.query))
        version = "v1" if body["kind"] == "APIResourceList" else f"{parts[2]}/v1beta1"
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"apiVersion": version, **body}).encode())

    def log_message(self, *_):
        pass


class Kubernetes(contextlib.ExitStack):
    """Uses the certificates of `cluster`, a tutti Cluster. `options` go to the controller manager.
    `metrics.usage` holds millicores by pod name, and `metrics.external` values by metric name.
    With `is_plain`, there is no metrics API, and admission and roles are as in a usual cluster.
    """

    def __init__(self, programs, cluster, options=(), is_plain=False):
        super().__init__()
        self.is_plain = is_plain
        self.programs, self.cluster, self.options = programs, cluster, options
        self.dir = f"{cluster.dir}/kubernetes"
        self.port, self.etcd_port, self.peer_port = free_ports(3)

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def spawn(self, program, *arguments):
        with open(f"{self.dir}/{os.path.basename(program)}.log", "w", encoding="utf-8") as log:
            process = subprocess.Popen([program, *arguments], stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)

    def start(self):
        os.makedirs(self.dir)
        pki, etcd = self.cluster.pki, f"http://127.0.0.1:{self.etcd_port}"
        mode = ["--disable-admission-plugins=ServiceAccount"]
        if self.is_plain:
            mode = ["--authorization-mode=AlwaysAllow,RBAC", "--allow-privileged",
                    "--service-cluster-ip-range=10.96.0.0/16"]
        self.spawn("etcd", "--unsafe-no-fsync", f"--data-dir={self.dir}/etcd",
                   f"--listen-client-urls={etcd}",
                   f"--advertise-client-urls={etcd}",
                   f"--listen-peer-urls=http://127.0.0.1:{self.peer_port}")
        self.spawn(f"{self.programs}/kube-apiserver", f"--etcd-servers={etcd}",
                   f"--secure-port={self.port}", "--bind-address=127.0.0.1",
                   "--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none",
                   f"--tls-cert-file={pki}/s1.crt", f"--tls-private-key-file={pki}/s1.key",
                   f"--client-ca-file={pki}/ca.crt", "--service-account-issuer=test",
                   f"--service-account-key-file={pki}/s1.crt",
                   f"--service-account-signing-key-file={pki}/s1.key", *mode)
        self.client = self.enter_context(Client(self.port, self.cluster.context("admin")))
        wait_for("kube-apiserver", self.is_ready, HANG_S, 0.5)
        if not self.is_plain:
            self.serve_metrics()
        with open(f"{self.dir}/kubeconfig", "w", encoding="utf-8") as handle:
            json.dump({"current-context": "c", "contexts": [
                {"name": "c", "context": {"cluster": "c", "user": "u"}}],
                "clusters": [{"name": "c", "cluster": {"server": f"https://127.0.0.1:{self.port}",
                                                       "certificate-authority": f"{pki}/ca.crt"}}],
                "users": [{"name": "u", "user": {"client-certificate": f"{pki}/admin.crt",
                                                 "client-key": f"{pki}/admin.key"}}]}, handle)

    def is_ready(self):
        with contextlib.suppress(Unknown):
            return self.client.try_call("GET", "/api/v1/namespaces/default").code == 200
        return False

    def start_autoscaler(self):
        """Starts the controller manager. It discovers kinds at its start, so define them first."""
        self.spawn(f"{self.programs}/kube-controller-manager", "--secure-port=0",
                   f"--kubeconfig={self.dir}/kubeconfig", "--leader-elect=false",
                   "--controllers=horizontalpodautoscaling", *self.options)

    def serve_metrics(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), MetricsHandler)
        server.usage, server.external, server.polls = {}, {}, collections.Counter()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{self.cluster.pki}/s1.crt", f"{self.cluster.pki}/s1.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
        self.metrics = self.enter_context(server)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)
        self.call("POST", "/api/v1/namespaces/default/services", {
            "metadata": {"name": "metrics"},
            "spec": {"type": "ExternalName", "externalName": "localhost"}}, codes=(201,))
        services = "/apis/apiregistration.k8s.io/v1/apiservices"
        for group in GROUPS:
            self.call("POST", services, {"metadata": {"name": f"v1beta1.{group}"}, "spec": {
                "group": group, "version": "v1beta1", "insecureSkipTLSVerify": True,
                "groupPriorityMinimum": 100, "versionPriority": 100,
                "service": {"namespace": "default", "name": "metrics",
                            "port": server.server_port}}},
                codes=(201,))
            wait_for(group, lambda: self.client.call("GET", f"/apis/{group}/v1beta1").code == 200)

    def call(self, method, path, body=None, headers=None, codes=(200,)):
        response = self.client.call(method, path, body, headers)
        assert response.code in codes, response.text
        return response.json
