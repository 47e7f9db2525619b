#!/usr/bin/env python3
"""Compares one tutti server with Kubernetes' control plane: Debian's etcd, and kube-apiserver,
kube-controller-manager and kube-scheduler from conda-forge.

Simulated agents (tests/bench/agents.c) register the nodes and report their pods as running. The
load client creates pods, and the time runs until the last one reaches its agent. CPU time is the
sum of all control plane processes until every pod is running, and memory is the sum of their
peaks. Lists are uncompressed JSON over one open connection, with resourceVersion=0 so that
kube-apiserver responds from its cache. They are read into an existing buffer, so that the client's
allocations are not timed. Each list by label selects another 50 pods. Kubernetes runs without
client rate limits, priority and fairness, and authorization, which would slow it down.
"""
import collections
import contextlib
import http.client
import json
import os
import shutil
import statistics
import sys
import time

from bench_scale import Agents, cpu_s, get
from clusters import ROOT, BenchError, Cluster, Tutti, wait_until
from common import Results, load, options, progress, run, work_dir

sys.path.insert(0, os.path.join(ROOT, "tests", "integration"))
from kube_peer import find_programs

PODS = "/api/v1/namespaces/default/pods?resourceVersion=0"
SHARD_PODS = 50  # as in load_k8s.c
POD_SIZE_MAX = 8192
UNLIMITED = ["--kube-api-qps=5000", "--kube-api-burst=5000"]


class Kubernetes(Cluster):
    """A control plane with one process of each kind, and the certificates of a tutti cluster."""

    kind = "kubernetes"

    def __init__(self, work, base_port, tutti):
        super().__init__(work, base_port, 1)
        self.tutti = tutti

    def prepare(self):
        programs = find_programs()
        if not programs:
            raise BenchError("cannot install Kubernetes: put micromamba on the PATH, or set "
                             "TUTTI_KUBERNETES to the directory of its programs")
        pki = shutil.copytree(f"{self.tutti.dir}/pki", f"{self.dir}/pki")
        self.ca, self.cert, self.key = self.tutti.ca, self.tutti.cert, self.tutti.key
        self.endpoints["apiserver"] = f"127.0.0.1:{self.base_port}"
        self.data_dirs["etcd"] = f"{self.dir}/etcd"
        store = f"http://127.0.0.1:{self.base_port + 1}"
        client = [f"--kubeconfig={self.write_kubeconfig()}", "--secure-port=0",
                  "--leader-elect=false", *UNLIMITED]
        self.commands = {
            "apiserver": [
                f"{programs}/kube-apiserver", f"--etcd-servers={store}",
                f"--secure-port={self.base_port}", "--bind-address=127.0.0.1",
                "--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none",
                f"--tls-cert-file={pki}/s1.crt", f"--tls-private-key-file={pki}/s1.key",
                f"--client-ca-file={pki}/ca.crt", "--service-account-issuer=bench",
                f"--service-account-key-file={pki}/s1.crt",
                f"--service-account-signing-key-file={pki}/s1.key",
                "--service-cluster-ip-range=10.96.0.0/16", "--enable-priority-and-fairness=false",
                "--max-requests-inflight=0", "--max-mutating-requests-inflight=0"],
            "etcd": ["etcd", f"--data-dir={self.data_dirs['etcd']}",
                     f"--listen-client-urls={store}", f"--advertise-client-urls={store}",
                     f"--listen-peer-urls=http://127.0.0.1:{self.base_port + 2}"],
            "controller-manager": [f"{programs}/kube-controller-manager", *client],
            "scheduler": [f"{programs}/kube-scheduler", *client]}

    def write_kubeconfig(self):
        path = f"{self.dir}/kubeconfig"
        server = {"server": f"https://{self.endpoints['apiserver']}",
                  "certificate-authority": self.ca}
        user = {"client-certificate": self.cert, "client-key": self.key}
        with open(path, "w", encoding="utf-8") as handle:
            json.dump({"current-context": "c", "clusters": [{"name": "c", "cluster": server}],
                       "users": [{"name": "u", "user": user}],
                       "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]},
                      handle)
        return path

    def start(self):
        for names, path in ((("etcd", "apiserver"), "/readyz"),
                            (("controller-manager", "scheduler"),
                             "/api/v1/namespaces/default/serviceaccounts/default")):
            for name in names:
                self.spawn(name)
            wait_until(lambda: self.serves(path), 180, f"{names[1]} ready", pause=0.2)

    def serves(self, path):
        self.check_alive()
        with contextlib.suppress(OSError, http.client.HTTPException):
            return self.request("apiserver", "GET", path)[0] == 200
        return False


def are_schedulable(cluster):
    return all(not node["spec"].get("taints") and any(
        (condition["type"], condition["status"]) == ("Ready", "True")
        for condition in node["status"].get("conditions", []))
        for node in get(cluster, "/api/v1/nodes")["items"])


def create_pods(cluster, agents, count):
    """Returns the seconds until all pods are bound, and the CPU seconds until all are running."""
    before, begin = cpu_s(cluster), time.monotonic()
    report = load(cluster, "k8s-pod", list(cluster.endpoints.values()), count=count, prefix="web",
                  outstanding=64, connections=4, warmup=0, seconds=600)
    if report["operations"] != count:
        raise BenchError(f"{report['errors']} pods were not created: {report['first_error']}")
    seconds = agents.wait("bound", count, 600)["last_s"] - begin
    agents.wait("running", count, 600)
    return seconds, cpu_s(cluster) - before


def time_lists(cluster, queries, count):
    """Returns the milliseconds that each list takes. Each must return `count` pods."""
    host, port = cluster.endpoints[cluster.names()[0]].rsplit(":", 1)
    connection = http.client.HTTPSConnection(host, int(port), context=cluster.tls, timeout=120)
    times = []
    body = bytearray(b" " * count * POD_SIZE_MAX)
    with contextlib.closing(connection):
        connection.connect()
        for query in queries:
            begin = time.monotonic()
            connection.request("GET", PODS + query, headers={"Accept": "application/json"})
            response = connection.getresponse()
            size = response.readinto(body)
            times.append((time.monotonic() - begin) * 1000)
            if response.read() or body.count(b'"phase":"Running"', 0, size) != count:
                raise BenchError(f"{cluster.kind}: {PODS}{query} lacks {count} running pods: "
                                 f"{body[:200]}")
    return times


def measure(cluster, arguments):
    """Returns one round's values by case and unit."""
    cluster.start_fresh()
    with Agents(cluster, arguments.nodes) as agents:
        wait_until(agents.are_registered, 300, "the nodes register", pause=0.5)
        agents.send_line("ready")
        wait_until(lambda: are_schedulable(cluster), 300, "the nodes are ready", pause=0.5)
        seconds, cpu = create_pods(cluster, agents, arguments.pods)
        time.sleep(arguments.settle)  # lets watches and garbage collection catch up
        whole = time_lists(cluster, [""] * 7, arguments.pods)
        shards = arguments.pods // SHARD_PODS
        labelled = time_lists(cluster, [f"&labelSelector=app%3Dweb,shard%3D{i % shards}"
                                        for i in range(101)], SHARD_PODS)
        peak = sum(cluster.rss_kib(name, "VmHWM") for name in cluster.names()) / 1024
    cluster.kill_all()
    return {("create and bind pods", "pods/s"): arguments.pods / seconds,
            ("CPU time until all pods run", "s"): cpu,
            ("peak memory", "MiB"): peak,
            ("list all pods", "ms"): statistics.median(whole),
            ("list by label", "ms"): statistics.median(labelled),
            ("first list by label", "ms"): labelled[0]}


def main():
    parser = options(__doc__)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--nodes", type=int, default=200)
    parser.add_argument("--pods", type=int, default=5000, help="at least 50; 100 fit on a node")
    parser.add_argument("--settle", type=float, default=3.0, help="idle seconds before the lists")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.rounds, arguments.nodes, arguments.pods = 1, 10, 500
    values = collections.defaultdict(lambda: collections.defaultdict(list))
    with work_dir() as work, Tutti(work, arguments.base_port, 1) as tutti, \
            Kubernetes(work, arguments.base_port + 300, tutti) as peer:
        for turn in range(arguments.rounds):
            for cluster in (tutti, peer) if turn % 2 == 0 else (peer, tutti):
                progress(f"round {turn + 1}/{arguments.rounds}: {cluster.kind}")
                for case, value in measure(cluster, arguments).items():
                    values[case][cluster.kind].append(value)
    results = Results("kubernetes")
    for (case, unit), by_kind in values.items():
        results.add(case, by_kind["tutti"], by_kind["kubernetes"], unit)
    results.table()


if __name__ == "__main__":
    run(main)
