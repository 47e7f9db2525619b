"""Measures the leader's CPU time, memory and Raft writes for the metrics of many pods.

`./dev bench autoscaling` calls add_rows. One connection posts the reports of all nodes, as a
follower that relays them does, at the interval that the leader requests. The pods belong to
workloads of ten. Controllers are disabled, because the nodes do not exist.
"""
import concurrent.futures
import json
import os
import sys
import time

from clusters import ROOT, BenchError

sys.path.append(os.path.join(ROOT, "tests", "integration"))
os.environ.setdefault("TUTTI_BUILD", os.path.join(ROOT, "build"))
from cluster import Cluster  # noqa: E402

PODS_PER_NODE = 100
CREATORS = 8


def create_node(cluster, number):
    """Creates a namespace with the pods of one node, and returns the node's report."""
    name, samples = f"node-{number}", []
    cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}}, codes=(201,))
    with cluster.client() as client:
        for i in range(PODS_PER_NODE):
            owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": f"app-{i // 10}",
                     "uid": f"uid-{i // 10}", "controller": True}  # fmt: skip
            response = client.call("POST", f"/api/v1/namespaces/{name}/pods", {
                "metadata": {"generateName": "application-5d4f8c7b9-", "ownerReferences": [owner]},
                "spec": {"nodeName": name, "containers": [{"name": "main", "image": "app"}]}})
            if response.code != 201:
                raise BenchError(f"cannot create a pod: {response.text}")
            metadata = response.json["metadata"]
            samples.append([name, metadata["name"], metadata["uid"], 500, 123456, 654321,
                            [["main", 123456789 + i, 234567890, 0]]])  # fmt: skip
    return name, json.dumps(samples, separators=(",", ":"))


def usage_of(server):
    """Returns the server's CPU seconds, anonymous memory in MB and last log index."""
    with open(f"/proc/{server.pid}/stat", encoding="ascii") as handle:
        fields = handle.read().rsplit(")", 1)[1].split()
    with open(f"/proc/{server.pid}/status", encoding="ascii") as handle:
        kib = next(int(line.split()[1]) for line in handle if line.startswith("RssAnon:"))
    seconds = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    return seconds, kib * 1024 / 1e6, server.wait_status()["appliedIndex"]


def send_round(client, reports, interval_s):
    """Spreads one report of each node over the interval, and returns the next interval."""
    start, response = time.monotonic(), None
    for i, (node, body) in enumerate(reports):
        response = client.call("POST", f"/tutti/v1/metrics/nodes/{node}", body)
        if response.code != 200:
            raise BenchError(f"a report failed: {response.text}")
        time.sleep(max(0, start + interval_s * (i + 1) / len(reports) - time.monotonic()))
    return response.json["intervalMs"] / 1000


def measure(pods, seconds):
    """Returns the percentage of a core, the additional MB and the number of Raft entries."""
    cluster = Cluster(1, options=("--controllers", "none", "--store-limit", "64Gi"))
    cluster.log_level = "warn"
    with cluster, concurrent.futures.ThreadPoolExecutor(CREATORS) as pool:
        reports = list(pool.map(lambda n: create_node(cluster, n), range(pods // PODS_PER_NODE)))
        leader = cluster.leader()
        memory_before = usage_of(leader)[1]
        with leader.client(leader.name) as client:
            interval_s = send_round(client, reports, 0)
            before, rounds = usage_of(leader), max(2, round(seconds / interval_s))
            for _ in range(rounds):
                send_round(client, reports, interval_s)
            after = usage_of(leader)
        path = "/apis/metrics.k8s.io/v1beta1/namespaces/node-0/pods"
        if len(cluster.call("GET", path)["items"]) != PODS_PER_NODE:
            raise BenchError("the leader did not keep the samples")
    # Dividing by the scheduled time keeps a slow client from lowering the result.
    percent = 100 * (after[0] - before[0]) / (rounds * interval_s)
    return percent, after[1] - memory_before, after[2] - before[2]


def add_rows(results, is_quick):
    pods = 10000 if is_quick else 100000
    percent, megabytes, entries = measure(pods, 5 if is_quick else 30)
    results.add_bar(f"metrics of {pods} pods, CPU", [percent], 20, "%")
    results.add_bar(f"metrics of {pods} pods, memory", [megabytes], pods / 1000, "MB")
    results.add_bar("Raft entries for samples", [entries], 0, "count")
