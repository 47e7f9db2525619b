#!/usr/bin/env python3
"""Measures containers on one real node with containerd, the pod network and one server. Run it on
an otherwise idle machine.

Starts: the time from creating a batch of single-container pods until the server reports all of them
running. Rounds alternate with the same number of container pairs started by containerd's `ctr`,
because a pod also has a pause container that holds its namespaces. CPU time is that of the whole
machine minus its idle usage. Containers are started with crun, if the machine supports it, and with
runc.

Services: the time from the write that changes a Service's endpoint until packets arrive there.

Memory: VmRSS of the agent.
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import select
import socket
import subprocess
import sys
import time
import tomllib

from clusters import ROOT, BenchError
from common import Results, progress, quantile, run

sys.path.append(os.path.join(ROOT, "tests", "integration"))
import lan  # noqa: E402
from cluster import Cluster, wait_for  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402

IMAGES = "tutti.local/sys"
PODS = "/api/v1/namespaces/default/pods"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
CONCURRENT_STARTS = 6  # the agent's limit on concurrent starts
IDLE_S = 1.0
IDLE_TRIES = 20
IDLE_MS_MAX = 200  # CPU time per second
STEP_S = 0.0005  # interval between datagrams
LIMIT_S = 300
MEMORY_RELEASE_S = 12  # until the agent releases memory used by starts


def busy_ms():
    """Returns the CPU time that the machine has used so far."""
    with open("/proc/stat", encoding="ascii") as handle:
        user, nice, system, _, _, irq, softirq = map(int, handle.readline().split()[1:8])
    return (user + nice + system + irq + softirq) * 1000 / os.sysconf("SC_CLK_TCK")


def spent_ms(pid):
    with open(f"/proc/{pid}/stat", encoding="ascii") as handle:
        fields = handle.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) * 1000 / os.sysconf("SC_CLK_TCK")


def idle_ms():
    """Returns the background CPU time per second, after waiting for earlier work to finish."""
    for _ in range(IDLE_TRIES):
        began, busy = time.monotonic(), busy_ms()
        time.sleep(IDLE_S)
        idle = (busy_ms() - busy) / (time.monotonic() - began)
        if idle <= IDLE_MS_MAX:
            return idle
    progress(f"other processes use {idle / 1000:.1f} cores: CPU measurements are unreliable")
    return idle


def measured(work, *arguments):
    """Runs `work`. Returns the elapsed seconds and the CPU time in ms, excluding this process."""
    idle = idle_ms()
    began, busy, own = time.monotonic(), busy_ms(), time.process_time()
    work(*arguments)
    took = time.monotonic() - began
    return took, busy_ms() - busy - idle * took - (time.process_time() - own) * 1000


def default_handler(node):
    """Returns the runtime handler for pods that specify no RuntimeClass."""
    with open(f"{node.runtime_dir}/config.toml", "rb") as handle:
        plugins = tomllib.load(handle)["plugins"]
    return plugins["io.containerd.grpc.v1.cri"]["containerd"]["default_runtime_name"]


def pod(name, **more):
    main = {"name": "main", "image": f"{IMAGES}:busybox", "command": ["sleep", "100000"],
            "resources": {"requests": {"cpu": "1m", "memory": "1Mi"}}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
            "spec": {"nodeName": "n1", "terminationGracePeriodSeconds": 0, "containers": [main],
                     **more}}


class Pods:
    """Starts and removes pods through the API."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.created = 0

    def create_runtime_class(self, handler):
        created = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass",
                "metadata": {"name": handler}, "handler": handler}
        with self.cluster.client() as client:
            response = client.call("POST", "/apis/node.k8s.io/v1/runtimeclasses", created)
        if response.code != 201:
            raise BenchError(f"create a class: {response.text}")

    def start(self, count, **more):
        """Creates `count` pods and waits until the server reports all of them running."""
        names = {f"p{self.created + i}" for i in range(count)}
        self.created += count
        with self.cluster.client(timeout_s=LIMIT_S) as client:
            revision = client.call("GET", PODS).revision
            watch = client.open()
            with contextlib.closing(watch):
                watch.request("GET", f"{PODS}?watch=true&resourceVersion={revision}")
                events = watch.getresponse()
                for name in sorted(names):
                    response = client.call("POST", PODS, pod(name, **more))
                    if response.code != 201:
                        raise BenchError(f"create a pod: {response.text}")
                while names:
                    found = json.loads(events.readline())["object"]
                    if found["status"].get("phase") == "Running":
                        names.discard(found["metadata"]["name"])

    def remove(self):
        with self.cluster.client(timeout_s=LIMIT_S) as client:
            client.call("DELETE", PODS)
            wait_for("all pods are deleted", lambda: not client.call("GET", PODS).json["items"],
                     LIMIT_S,
                     0.2)


class Pairs:
    """Starts a pod's two containers directly with `ctr`, as a baseline."""

    def __init__(self, node):
        self.node = node
        self.names = []
        self.ctr("images", "import", "--base-name", IMAGES, f"{ROOT}/build/images/sys.tar")

    def ctr(self, *words):
        """Runs `ctr` in a containerd namespace that the agent does not use."""
        done = subprocess.run(["ctr", "-a", self.node.socket, "-n", "bench", *words],
                              capture_output=True, text=True, check=False, timeout=60)
        if done.returncode != 0:
            raise BenchError(f"ctr {' '.join(words)}: {done.stderr.strip()}")

    def start_one(self, name, handler):
        begin = ["run", "--runc-binary", handler, "-d"]
        self.ctr(*begin, f"{IMAGES}:pause", f"{name}-pause")
        self.ctr(*begin, f"{IMAGES}:busybox", name, "sleep", "100000")

    def start(self, count, handler):
        names = [f"c{i}" for i in range(count)]
        self.names = names + [f"{name}-pause" for name in names]
        with concurrent.futures.ThreadPoolExecutor(CONCURRENT_STARTS) as pool:
            list(pool.map(self.start_one, names, [handler] * count))

    def remove(self):
        self.ctr("tasks", "rm", "-f", *self.names)
        self.ctr("containers", "rm", *self.names)


class Starts:
    """Compares pods started by one runtime handler with the same number of container pairs."""

    def __init__(self, cluster, node, handler, is_default):
        self.handler = handler
        self.pods, self.pairs = Pods(cluster), Pairs(node)
        self.parts = {"agent": node.agent.process.pid, "server": cluster.servers["s1"].pid}
        self.more = {} if is_default else {"runtimeClassName": handler}
        self.rates, self.own, self.theirs, self.shares = [], [], [], []
        if not is_default:
            self.pods.create_runtime_class(handler)

    def measure(self, count):
        before = {part: spent_ms(pid) for part, pid in self.parts.items()}
        took, spent = measured(lambda: self.pods.start(count, **self.more))
        shares = {part: (spent_ms(pid) - before[part]) / count for part, pid in self.parts.items()}
        self.pods.remove()
        _, others = measured(self.pairs.start, count, self.handler)
        self.pairs.remove()
        self.rates.append(count / took)
        self.own.append(spent / count)
        self.theirs.append(others / count)
        self.shares.append(shares)
        progress(f"{self.handler}: {count / took:.1f} pods/s, {spent / count:.0f} ms each: "
                 + ", ".join(f"{part} {ms:.1f}" for part, ms in shares.items())
                 + f"; ctr {others / count:.0f} ms")

    def record(self, results):
        """Records the results, except for the first round, which loads executables and images from
        disk.
        """
        results.add_bar(f"pods started by {self.handler}", self.rates[1:], 12.0, "pods/s")
        results.add(f"CPU time per pod vs. ctr, {self.handler}", self.own[1:],
                    self.theirs[1:], "ms")
        results.keep(f"agent and server, ms per pod, {self.handler}",
                     *([share[part] for share in self.shares[1:]] for part in self.parts))


def measure_starts(results, cluster, node, arguments):
    default = default_handler(node)
    if default == "runc":
        progress("crun is missing or unsupported here: measuring only runc")
    all_starts = [Starts(cluster, node, handler, handler == default)
                  for handler in dict.fromkeys([default, "runc"])]
    for _ in range(arguments.rounds + 1):
        for starts in all_starts:
            starts.measure(arguments.pods)
    for starts in all_starts:
        starts.record(results)


def measure_memory(results, cluster, node, count):
    pods = Pods(cluster)
    pods.start(count)
    time.sleep(MEMORY_RELEASE_S)
    with open(f"/proc/{node.agent.process.pid}/status", encoding="ascii") as handle:
        rss = next(int(line.split()[1]) for line in handle if line.startswith("VmRSS:")) / 1024
    results.add_bar(f"memory of an agent with {count} pods", [rss], 15.0, "MiB")
    pods.remove()


def service(name):
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"ports": [{"port": 80, "protocol": "UDP"}]}}


def slice_fields(addresses, port):
    return {"endpoints": [{"addresses": [address]} for address in addresses],
            "ports": [{"name": "", "port": port, "protocol": "UDP"}]}


def endpoint_slice(name, addresses, port):
    return {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            **slice_fields(addresses, port)}


def create_services(client, count):
    """Creates `count` Services and returns the cluster IP of the one that routes to this host."""
    address = ""
    for i in range(count):
        backends = [f"10.244.{100 + j}.{i % 250 + 1}" for j in range(3)] if i else [lan.HUB]
        created = client.call("POST", "/api/v1/namespaces/default/services", service(f"s{i}"))
        endpoints = client.call("POST", SLICES, endpoint_slice(f"s{i}", backends, 9))
        if (created.code, endpoints.code) != (201, 201):
            raise BenchError(f"create a service: {created.text} {endpoints.text}")
        address = address or created.json["spec"]["clusterIP"]
    return address


def wait_for_datagram(place, address, listener):
    """Sends datagrams, each as a new flow, until one reaches `listener`."""
    deadline = time.monotonic() + LIMIT_S
    while time.monotonic() < deadline:
        with place.inside():
            sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        with sender:
            sender.sendto(b"?", (address, 80))
        if select.select([listener], [], [], STEP_S)[0]:
            return
    raise BenchError("a service does not route to its endpoint")


def drain(listener):
    while select.select([listener], [], [], 0)[0]:
        listener.recv(16)


def measure_services(results, cluster, place, count, changes):
    listeners = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2)]
    for listener in listeners:
        listener.bind((lan.HUB, 0))
    times = []
    headers = {"Content-Type": "application/merge-patch+json"}
    with cluster.client(timeout_s=LIMIT_S) as client:
        address = create_services(client, count)
        for i in range(changes + 2):
            listener = listeners[i % 2]
            drain(listener)
            began = time.monotonic()
            response = client.call("PATCH", f"{SLICES}/s0",
                                 slice_fields([lan.HUB], listener.getsockname()[1]), headers)
            if response.code != 200:
                raise BenchError(f"change a service: {response.text}")
            wait_for_datagram(place, address, listener)
            if i >= 2:  # the first changes wait for all Services to sync
                times.append((time.monotonic() - began) * 1000)
            time.sleep(0.05)
    for listener in listeners:
        listener.close()
    results.add_bar(f"one change among {count} services", times, 50.0, "ms")
    results.add_bar("the same, p95", [quantile(times, 0.95)], 50.0, "ms", rounds=len(times))


def is_ready(cluster):
    with cluster.client() as client:
        response = client.call("GET", "/api/v1/nodes/n1")
    status = response.json.get("status", {}) if response.code == 200 else {}
    return any(c["type"] == "Ready" and c["status"] == "True" for c in status.get("conditions", []))


def measure(arguments):
    results = Results("containers")
    changes, pods = (10, 10) if arguments.quick else (100, 50)
    cluster = Cluster(count=1, address=lan.HUB)
    cluster.log_level = "info"
    with lan.Lan() as net, cluster, Nodes(cluster, 1, net) as nodes:
        node = nodes["n1"]
        wait_for("the node is ready", lambda: is_ready(cluster))
        measure_starts(results, cluster, node, arguments)
        measure_memory(results, cluster, node, pods)
        measure_services(results, cluster, node.place, arguments.services, changes)
    results.table()


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="short smoke test")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--pods", type=int, default=48, help="of a round")
    parser.add_argument("--services", type=int, default=1000)
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.rounds, arguments.pods = 1, 12
    reason = skip_reason() or lan.skip_reason()
    if reason:
        raise BenchError(reason)
    lan.enter()
    try:
        measure(arguments)
    except AssertionError as error:
        raise BenchError(str(error)) from error


if __name__ == "__main__":
    run(main)
