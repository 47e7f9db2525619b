"""Runs the shop of docs/examples/shop on two nodes, each with its own network and containerd.

    if __name__ == "__main__":
        lan.enter()
    with Shop() as shop:
        shop.page()

As a script, it runs the demo that docs/examples/shop/run describes. shop_test.py makes further
checks.
"""
import contextlib
import http.client
import os
import signal
import sys
import threading
import time
import urllib.request

import ingress
import lan
from cluster import ROOT, Cluster, wait_for
from ctl_test import Ctl
from nodes import Nodes, skip_reason

MANIFEST = f"{ROOT}/docs/examples/shop/shop.yaml"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
PODS = "/api/v1/namespaces/default/pods"
HOST = "shop.example.com"
PORT = 30080
MERGE = {"Content-Type": "application/merge-patch+json"}


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        c["type"] == "Ready" and c["status"] == "True"
        for c in pod["status"].get("conditions", []))  # fmt: skip


class Visitor(threading.Thread):
    """Requests the page from each node in turn, through the Ingress and through the node port."""

    def __init__(self, shop):
        super().__init__()
        self.shop = shop
        self.succeeded = 0
        self.failed = []
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.wait(0.01):
            for name in self.shop.nodes:
                try:
                    self.shop.page(name)
                    self.shop.page_from_node_port(name)
                    self.succeeded += 2
                except (OSError, http.client.HTTPException) as error:
                    self.failed.append(f"{time.monotonic():.2f} {name}: {error}")

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()


class Shop:
    """Starts the servers and nodes and applies the unmodified manifests."""

    def __init__(self):
        self.stack = contextlib.ExitStack()
        self.cluster = self.nodes = self.ctl = self.certificate = None

    def __enter__(self):
        with self.stack:
            net = self.stack.enter_context(lan.Lan())
            self.cluster = self.stack.enter_context(Cluster(address=lan.HUB))
            self.ctl = Ctl(self.cluster, list(self.cluster.servers.values()))
            self.nodes = self.stack.enter_context(Nodes(self.cluster, 2, net))
            for name, node in self.nodes.items():
                node.ctr("images", "tag", "tutti.local/sys:busybox",
                         "docker.io/library/busybox:1.36")  # fmt: skip
                self.ctl.ok("wait", f"node/{name}", "--for=create", "--timeout=30s")
                self.ctl.ok("wait", f"node/{name}", "--for=condition=Ready", "--timeout=30s")
            self.certificate = ingress.Certificate(self.cluster.dir, HOST)
            self.cluster.call("POST", "/api/v1/namespaces/default/secrets",
                              self.certificate.secret("shop-tls"), codes=(201,))  # fmt: skip
            self.ctl.ok("apply", "-f", MANIFEST)
            self.stack = self.stack.pop_all()
        return self

    def __exit__(self, *error):
        return self.stack.__exit__(*error)

    def fetch(self, path, node="n1", body=None):
        """Returns the response to an HTTPS request. Raises OSError unless its status is 200."""
        with ingress.connect(self.nodes[node].address, HOST, [self.certificate]) as connection:
            connection.request("POST" if body else "GET", path, body)
            response = connection.getresponse()
            if response.status != 200:
                raise OSError(f"status {response.status}")
            return response.read().decode()

    def page_from_node_port(self, node):
        url = f"http://{self.nodes[node].address}:{PORT}/"
        with urllib.request.urlopen(url, timeout=20) as response:
            return response.read().decode()

    def page(self, node="n1"):
        return self.fetch("/", node)

    def shows(self, text, node="n1"):
        try:
            return text in self.page(node)
        except OSError:
            return False

    def pods(self, app):
        """Returns the pods of an app by name, including terminating ones."""
        items = self.cluster.call("GET", f"{PODS}?labelSelector=app%3D{app}")["items"]
        return {pod["metadata"]["name"]: pod for pod in items}

    def change(self, name, spec):
        """Patches the pod template of a Deployment."""
        template = {"spec": {"template": spec}}
        return self.cluster.call("PATCH", f"{DEPLOYMENTS}/{name}", template, MERGE)

    def is_rolled_out(self, name):
        """Reports whether a Deployment has exactly its desired replicas, all updated and available.
        """
        found = self.cluster.call("GET", f"{DEPLOYMENTS}/{name}")
        status, count = found["status"], found["spec"]["replicas"]
        return status.get("observedGeneration") == found["metadata"]["generation"] and all(
            status.get(key) == count for key in ("replicas", "updatedReplicas", "availableReplicas")
        )  # fmt: skip

    def replace(self, name):
        """Replaces the pods of a Deployment, as `kubectl rollout restart` does."""
        self.change(name, {"metadata": {"annotations": {"restartedAt": str(time.time_ns())}}})


def print_step(text):
    print(f"\n== {text}", flush=True)


def main():
    print_step("starting three servers and two nodes, and applying the manifests")
    with Shop() as shop:
        wait_for("the pages", lambda: all(shop.shows("The shop", n) for n in shop.nodes), 60)
        shop.fetch("/cgi-bin/order", body=b"a pot of tea")
        print_step(f"ordered a pot of tea on n1; this is https://{HOST}/ on n2")
        print(shop.page("n2"))
        print(shop.ctl.ok("get", "ingresses"))
        print(shop.ctl.ok("get", "pods", "-o", "wide"))
        print_step("replacing the web pods and killing the leader")
        old = set(shop.pods("web"))
        with Visitor(shop) as visitor:
            shop.replace("web")
            wait_for("a new pod", lambda: set(shop.pods("web")) - old)
            shop.cluster.leader().kill()
            wait_for("only new pods", lambda: shop.is_rolled_out("web")
                     and not old & set(shop.pods("web")), 60)  # fmt: skip
        print(f"requests during the rollout: {visitor.succeeded} succeeded, "
              f"{len(visitor.failed)} failed")
        print(shop.ctl.ok("get", "pods", "-o", "wide"))
        if sys.stdin.isatty():
            print_step("explore the cluster from another terminal; press Enter to stop it")
            print(f"sudo nsenter --net=/proc/{os.getpid()}/ns/net "
                  f"env KUBECONFIG={shop.ctl.kubeconfig} PATH={shop.cluster.build}:$PATH bash")
            input()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    reason = skip_reason() or lan.skip_reason() or ingress.skip_reason()
    if reason:
        sys.exit(reason)
    lan.enter()
    main()
