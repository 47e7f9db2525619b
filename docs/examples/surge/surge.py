"""Drives docs/examples/surge from zero pods to many and back, and counts the failed requests.

wake_test.py and the autoscaling benchmark use the class Surge with workloads of their own.
"""
import contextlib
import http.client
import signal
import subprocess
import sys
import threading
import time
import urllib.request

import lan
from cluster import HANG_S, ROOT, Cluster, wait_for
from ctl_test import Ctl
from nodes import Nodes, skip_reason

MANIFEST = f"{ROOT}/docs/examples/surge/surge.yaml"
PODS = "/api/v1/namespaces/default/pods"
ACTIVATORS = "/apis/network.tutti.dev/v1/namespaces/default/activators"
PORT = 30080
MANY = 4  # pods
CLIENTS = 4
REQUESTS = 1000


class Surge:
    """Starts the servers and the nodes. Call lan.enter() first."""

    def __init__(self, servers=3, nodes=2, options=()):
        self.stack = contextlib.ExitStack()
        self.counts = servers, nodes
        self.options = options
        self.cluster = self.nodes = self.ctl = None

    def __enter__(self):
        with self.stack:
            net = self.stack.enter_context(lan.Lan())
            self.cluster = self.stack.enter_context(
                Cluster(self.counts[0], address=lan.HUB, options=self.options))
            self.ctl = Ctl(self.cluster, list(self.cluster.servers.values()))
            self.nodes = self.stack.enter_context(Nodes(self.cluster, self.counts[1], net))
            for name, node in self.nodes.items():
                node.ctr("images", "tag", "tutti.local/sys:busybox",
                         "docker.io/library/busybox:1.36")  # fmt: skip
                for condition in ("create", "condition=Ready"):
                    self.ctl.ok("wait", f"node/{name}", f"--for={condition}",
                                f"--timeout={HANG_S}s")  # fmt: skip
            self.stack = self.stack.pop_all()
        return self

    def __exit__(self, *error):
        return self.stack.__exit__(*error)

    def fetch(self, node="n1", port=PORT):
        url = f"http://{self.nodes[node].address}:{port}/"
        with urllib.request.urlopen(url, timeout=HANG_S) as response:
            return response.read().decode()

    def pods(self, app="web"):
        """Returns the pods of an app, including terminating ones."""
        return self.cluster.call("GET", f"{PODS}?labelSelector=app%3D{app}")["items"]

    def phase(self, name="web"):
        """Returns the phase of a Service's Activator, or None if it has none."""
        found = self.cluster.call("GET", f"{ACTIVATORS}/{name}", codes=(200, 404))
        return found.get("spec", {}).get("phase")

    def wait_asleep(self, name="web"):
        wait_for(f"{name} has no pods", lambda: self.phase(name) == "Idle" and not self.pods(name),
                 2 * HANG_S, 0.2)  # fmt: skip

    def apply_sleeper(self, name, port, script="exec httpd -f -h /www", has_probe=True, **seconds):
        """Creates a workload without pods that only connections wake: its metric is unknown."""
        labels = {"app": name}
        main = {"name": "main", "image": "busybox:1.36",
                "command": ["sh", "-c", f"mkdir /www; echo {name} >/www/index.html; {script}"]}
        if has_probe:
            main["readinessProbe"] = {"tcpSocket": {"port": 80}, "periodSeconds": 1}
        metric = {"metric": {"name": "none"}, "target": {"type": "Value", "value": "1"}}
        annotations = {f"cost.tutti.dev/{key}-seconds": str(n) for key, n in seconds.items()}
        for group, plural, spec in (
            ("apis/apps/v1", "deployments", {
                "replicas": 0, "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels},
                             "spec": {"terminationGracePeriodSeconds": 0, "containers": [main]}}}),
            ("apis/autoscaling/v2", "horizontalpodautoscalers", {
                "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
                "minReplicas": 0, "maxReplicas": 1,
                "metrics": [{"type": "External", "external": metric}]}),
            ("api/v1", "services", {
                "type": "NodePort", "selector": labels, "ports": [{"port": 80, "nodePort": port}]}),
        ):  # fmt: skip
            body = {"metadata": {"name": name, "annotations": annotations}, "spec": spec}
            self.cluster.call("POST", f"/{group}/namespaces/default/{plural}", body, codes=(201,))
        self.wait_held(name)

    def wait_held(self, name, is_held=True):
        """Waits until the rules of every node hold, or do not hold, a Service's connections."""

        def holds(node):
            return f'prefix "default/{name}"' in subprocess.run(
                [*node.enter, "nft", "list", "ruleset"], capture_output=True, text=True,
                check=False, timeout=HANG_S).stdout  # fmt: skip

        wait_for(f"the rules for {name}",
                 lambda: all(holds(node) == is_held for node in self.nodes.values()), HANG_S, 0.1)


class Load:
    """Sends requests to the nodes in turn, each on a new connection, without retries."""

    def __init__(self, surge):
        self.surge = surge
        self.responses, self.failed = [], []
        self.stopping = threading.Event()
        self.clients = [threading.Thread(target=self.run) for _ in range(CLIENTS)]

    def request(self, node):
        try:
            self.responses.append(self.surge.fetch(node))
        except (OSError, http.client.HTTPException) as error:
            self.failed.append(f"{node}: {error!r}")

    def run(self):
        while not self.stopping.wait(0.01):
            for node in self.surge.nodes:
                self.request(node)

    def __enter__(self):
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for client in self.clients:
            client.join()


def play(surge):
    """Runs the whole example and returns its Load."""
    began = time.monotonic()

    def report(text):
        print(f"{time.monotonic() - began:5.1f} s  pods: {len(surge.pods())}  {text}", flush=True)

    surge.ctl.ok("apply", "-f", MANIFEST)
    wait_for("the Activator", surge.phase)
    surge.wait_asleep()
    report("no client has connected, so the workload sleeps")
    with Load(surge) as load:
        wait_for("the first response", lambda: load.responses or load.failed, HANG_S)
        report("the first connections have woken it")
        wait_for(f"{MANY} pods have responded", lambda: len(set(load.responses)) >= MANY, HANG_S)
        report("the autoscaler has followed the load")
        wait_for("the surge has ended", lambda: len(load.responses) >= REQUESTS or load.failed,
                 2 * HANG_S, 0.1)  # fmt: skip
        report(f"{REQUESTS} requests have been served, and the load falls")
    wait_for("one pod", lambda: load.request("n1") or len(surge.pods()) == 1, 2 * HANG_S, 1)
    report("one request per second keeps one pod")
    wait_for("the idle time has passed", lambda: surge.phase() != "Active", HANG_S)
    load.request("n2")
    report("a request at the end of the idle time was served")
    wait_for("the workload is active", lambda: surge.phase() == "Active", HANG_S)
    wait_for("the last pod is removed", lambda: all(
        "deletionTimestamp" in pod["metadata"] for pod in surge.pods()), HANG_S)  # fmt: skip
    load.request("n1")
    report("a request during the removal of the last pod was served")
    surge.wait_asleep()
    report("the workload sleeps again")
    return load


def main():
    print("starting three servers and two nodes", flush=True)
    with Surge() as surge:
        load = play(surge)
    print(f"requests: {len(load.responses)} succeeded, {len(load.failed)} failed",
          *load.failed[:10], sep="\n")  # fmt: skip
    return 1 if load.failed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    reason = skip_reason() or lan.skip_reason()
    if reason:
        sys.exit(reason)
    lan.enter()
    sys.exit(main())
