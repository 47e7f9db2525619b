#!/usr/bin/env python3
"""Runs a Kubernetes cluster to join as a site: etcd, kube-apiserver with RBAC and its own CA,
kube-controller-manager, and a simulated kubelet that reports pods as ready but runs no container.

Usage: kube_site.py DIR [--missing-image TEXT]

Writes DIR/admin.kubeconfig once the cluster is ready, and runs until SIGTERM. Exits with 77 if the
Kubernetes programs are missing (see kube_peer.py).
"""
import argparse
import base64
import contextlib
import json
import os
import signal
import ssl
import subprocess
import sys
import threading

from cluster import SKIP, Client, Unknown, client_context, free_ports, wait_for
from kube_peer import find_programs

MISSING = "needs etcd, and kube-apiserver from micromamba or TUTTI_KUBERNETES"
MERGE = {"Content-Type": "application/merge-patch+json"}
NODE = "simulated-kubelet"
CONTROLLERS = ("deployment,replicaset,statefulset,daemonset,job,namespace,garbagecollector,"
               "serviceaccount,serviceaccount-token,clusterrole-aggregation")  # fmt: skip


def node(name, cpu="4", memory="8Gi"):
    amounts = {"cpu": cpu, "memory": memory, "pods": "110"}
    return {"metadata": {"name": name, "labels": {"kubernetes.io/os": "linux"}},
            "status": {"capacity": amounts, "allocatable": amounts,
                       "conditions": [{"type": "Ready", "status": "True"}]}}  # fmt: skip


class SimulatedKubelet(threading.Thread):
    """Binds each pod to one node, and reports it as ready unless one of its images contains the
    text `missing_image`.
    """

    def __init__(self, client, missing_image):
        super().__init__(daemon=True)
        self.client, self.missing_image = client, missing_image
        self.stopped = threading.Event()

    def run(self):
        with self.client:
            while not self.stopped.wait(0.25):
                with contextlib.suppress(Unknown):
                    response = self.client.try_call("GET", "/api/v1/pods")
                    for pod in response.json["items"] if response.code == 200 else []:
                        self.sync(pod)

    def stop(self):
        self.stopped.set()
        self.join()

    def sync(self, pod):
        meta, call = pod["metadata"], self.client.try_call
        path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}"
        if "deletionTimestamp" in meta:
            call("DELETE", f"{path}?gracePeriodSeconds=0")
        elif "nodeName" not in pod["spec"]:
            call("POST", f"{path}/binding",
                 {"metadata": {"name": meta["name"]}, "target": {"name": NODE}})  # fmt: skip
        elif "containerStatuses" not in pod["status"]:
            call("PATCH", f"{path}/status", {"status": self.status(pod)}, MERGE)

    def status(self, pod):
        containers = pod["spec"]["containers"]
        runs = not any(self.missing_image and self.missing_image in c["image"] for c in containers)
        state = {"running": {}} if runs else {"waiting": {"reason": "ImagePullBackOff"}}
        return {"phase": "Running" if runs else "Pending",
                "conditions": [{"type": "Ready", "status": str(runs),
                                "lastTransitionTime": pod["metadata"]["creationTimestamp"]}],
                "containerStatuses": [{"name": c["name"], "image": c["image"], "ready": runs,
                                       "state": state} for c in containers]}  # fmt: skip


class KubernetesSite(contextlib.ExitStack):
    """`options` are added to those of kube-apiserver."""

    def __init__(self, programs, directory, options=(), missing_image=None):
        super().__init__()
        self.programs, self.dir = programs, os.path.abspath(directory)
        self.options, self.missing_image = options, missing_image
        self.kubeconfig = f"{self.dir}/admin.kubeconfig"
        self.port, self.etcd_port, self.peer_port = free_ports(3)
        self.url = f"https://127.0.0.1:{self.port}"
        self.api_server = None

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def issue(self, name, subject, *extensions):
        """Writes NAME.key and NAME.crt, signed by the cluster's CA unless it is that CA."""
        signer = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", subject,
                        "-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", f"{name}.key",
                        "-out", f"{name}.crt", *(signer if name != "ca" else []),
                        *(word for text in extensions for word in ("-addext", text))],
                       cwd=self.dir, check=True, capture_output=True)  # fmt: skip

    def write_kubeconfig(self, path, user, server=None):
        with open(f"{self.dir}/ca.crt", "rb") as file:
            cluster = {"server": server or self.url,
                       "certificate-authority-data": base64.b64encode(file.read()).decode()}
        with open(f"{path}.new", "w", encoding="utf-8") as file:
            json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "kubernetes",
                       "contexts": [{"name": "kubernetes",
                                     "context": {"cluster": "c", "user": "u"}}],
                       "clusters": [{"name": "c", "cluster": cluster}],
                       "users": [{"name": "u", "user": user}]}, file)  # fmt: skip
        os.rename(file.name, path)

    def spawn(self, program, *arguments):
        with open(f"{self.dir}/{os.path.basename(program)}.log", "ab") as log:
            process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", program, *arguments],
                                       cwd=self.dir, stdout=log, stderr=log)  # fmt: skip
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def client(self):
        context = client_context(f"{self.dir}/ca.crt")
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(f"{self.dir}/admin.crt", f"{self.dir}/admin.key")
        return Client(self.port, context)

    def call(self, method, path, body=None, headers=None, codes=(200,)):
        """Returns the JSON response, retrying while the API server is unavailable."""

        def attempt():
            with contextlib.suppress(Unknown), self.client() as client:
                response = client.try_call(method, path, body, headers)
                return response if response.code != 429 else None
            return None

        response = wait_for(f"{method} {path}", attempt, step_s=0.2)
        assert response.code in codes, response.text
        return response.json if response.text.startswith("{") else response.text

    def start_api_server(self):
        """Starts kube-apiserver until it is ready. It exits if a busy machine delays its hooks."""

        def is_ready():
            if self.api_server is None or self.api_server.poll() is not None:
                self.spawn_api_server()
            with contextlib.suppress(Unknown), self.client() as client:
                return client.try_call("GET", "/readyz").code == 200
            return False

        try:
            wait_for("kube-apiserver is ready", is_ready, timeout_s=90, step_s=0.2)
        except AssertionError as error:
            with open(f"{self.dir}/kube-apiserver.log", errors="replace", encoding="utf-8") as log:
                raise AssertionError(f"{error}\n{log.read()[-4000:]}") from None

    def spawn_api_server(self):
        self.api_server = self.spawn(
            f"{self.programs}/kube-apiserver", f"--etcd-servers=http://127.0.0.1:{self.etcd_port}",
            f"--secure-port={self.port}", "--bind-address=127.0.0.1", "--permit-address-sharing",
            "--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none",
            "--tls-cert-file=server.crt", "--tls-private-key-file=server.key",
            "--client-ca-file=ca.crt", "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-key-file=server.crt", "--authorization-mode=RBAC",
            "--service-account-signing-key-file=server.key",
            "--service-cluster-ip-range=10.200.0.0/16", *self.options)  # fmt: skip

    def stop_api_server(self):
        self.api_server.kill()
        self.api_server.wait()

    def start(self):
        os.makedirs(self.dir, exist_ok=True)
        self.issue("ca", "/CN=kubernetes")
        self.issue("server", "/CN=kube-apiserver", "subjectAltName=IP:127.0.0.1")
        self.issue("admin", "/O=system:masters/CN=admin")
        admin = {"client-certificate": f"{self.dir}/admin.crt",
                 "client-key": f"{self.dir}/admin.key"}  # fmt: skip
        etcd = f"http://127.0.0.1:{self.etcd_port}"
        self.spawn("etcd", "--unsafe-no-fsync", "--data-dir=etcd", f"--listen-client-urls={etcd}",
                   f"--advertise-client-urls={etcd}",
                   f"--listen-peer-urls=http://127.0.0.1:{self.peer_port}")  # fmt: skip
        self.start_api_server()
        self.write_kubeconfig(f"{self.dir}/manager.kubeconfig", admin)
        self.spawn(f"{self.programs}/kube-controller-manager", "--secure-port=0",
                   "--kubeconfig=manager.kubeconfig", "--leader-elect=false",
                   "--service-account-private-key-file=server.key", "--root-ca-file=ca.crt",
                   f"--controllers={CONTROLLERS}")  # fmt: skip
        self.call("POST", "/api/v1/nodes", node(NODE), codes=(201, 409))
        kubelet = SimulatedKubelet(self.client(), self.missing_image)
        kubelet.start()
        self.callback(kubelet.stop)
        wait_for("the role edit is aggregated", self.has_roles, step_s=0.2)
        self.write_kubeconfig(self.kubeconfig, admin)

    def has_roles(self):
        role = self.call("GET", "/apis/rbac.authorization.k8s.io/v1/clusterroles/edit")
        return any("namespaces" in rule["resources"] for rule in role.get("rules") or [])


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("dir")
    parser.add_argument("--missing-image", metavar="TEXT",
                        help="pods with an image that contains TEXT never start")  # fmt: skip
    arguments = parser.parse_args()
    programs = find_programs()
    if not programs:
        print(f"kube_site.py {MISSING}", file=sys.stderr)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    with KubernetesSite(programs, arguments.dir, missing_image=arguments.missing_image):
        signal.pause()


if __name__ == "__main__":
    main()
