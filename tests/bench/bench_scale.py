#!/usr/bin/env python3
"""Measures scheduling throughput, pod latency and server memory with many nodes and pods.

Each simulated agent (tests/bench/agents.c) holds a connection, two watches and a lease, and reports
its bound pods as running. The queue is filled while no node is ready. Then all nodes become ready
at once, and throughput is measured until the last pod reaches its agent. Next, pods are created at
a fixed rate, and latency is measured from the scheduled creation time to arrival at the agent. This
is repeated during a retry storm in another domain: thousands of DNS records whose name server
refuses connections.
"""
import http.client
import json
import os
import tempfile
import time

from clusters import ROOT, BenchError, Tutti, wait_until
from common import InteractiveClient, Results, load, options, progress, run, work_dir

AGENTS = os.path.join(ROOT, "build", "tests", "bench", "agents")


class Agents(InteractiveClient):
    def __init__(self, cluster, count):
        self.count = count
        # Use memory, because writing thousands of files to disk would dominate the run time.
        self.certificates = tempfile.TemporaryDirectory(dir="/dev/shm")
        pki = os.path.join(cluster.dir, "pki")
        super().__init__(cluster, [
            AGENTS, "--endpoint", ",".join(cluster.endpoints.values()), "--ca", f"{pki}/ca.crt",
            "--ca-key", f"{pki}/ca.key", "--dir", self.certificates.name, "--count", str(count)])

    def __exit__(self, *exception):
        super().__exit__(*exception)
        self.certificates.cleanup()

    def are_registered(self):
        return len(get(self.cluster, "/api/v1/nodes").get("items", [])) == self.count

    def wait(self, key, count, seconds):
        """Waits until `count` pods are bound or running, as selected by `key`, and returns that
        report.
        """
        def is_reached():
            report = self.query("report")
            if report["errors"]:
                raise BenchError(f"agents: {report['first_error']}")
            return report if report[key] >= count else None
        return wait_until(is_reached, seconds, f"{count} pods {key}", pause=0.2)


def get(cluster, path):
    """Returns the decoded response, or {} if the server is overloaded, so that a polling caller
    retries.
    """
    status, body = cluster.request(cluster.names()[0], "GET", path, timeout=30)
    if status not in (200, 429, 503):
        raise BenchError(f"GET {path}: status {status}")
    return json.loads(body) if status == 200 else {}


def cpu_s(cluster):
    return sum(cluster.cpu_s(name) for name in cluster.names())


def fill(cluster, count):
    """Creates `count` pods that cannot be scheduled yet."""
    endpoints = list(cluster.endpoints.values())
    report = load(cluster, "k8s-pod", endpoints, count=count, prefix="queued", outstanding=128,
                  connections=6, warmup=0, seconds=600)
    if report["operations"] != count:
        raise BenchError(f"{report['errors']} pods were not created: {report['first_error']}")
    progress(f"  {count} pods created, {report['per_second']:.0f}/s")

    def last_is_unschedulable():
        path = f"/api/v1/namespaces/default/pods/queued-{count - 1:08d}"
        return "conditions" in get(cluster, path).get("status", {})
    wait_until(last_is_unschedulable, 300, "the scheduler has tried every pod", pause=0.2)


def drain(cluster, agents, count):
    before, begin = cpu_s(cluster), time.monotonic()
    agents.send_line("ready")
    seconds = agents.wait("bound", count, 600)["last_s"] - begin
    cpu_us = (cpu_s(cluster) - before) * 1e6 / count
    agents.wait("running", count, 600)
    progress(f"  bound {count / seconds:.0f}/s, {cpu_us:.0f} µs of server CPU per pod; all running "
             f"after {time.monotonic() - begin:.1f} s")
    return count / seconds, cpu_us


def pace(cluster, agents, arguments, name):
    endpoints = list(cluster.endpoints.values())
    agents.query("report")
    load(cluster, "k8s-pod", endpoints, rate=arguments.rate, prefix=name, connections=6, warmup=0,
         seconds=arguments.seconds)
    report = agents.query("report")
    progress(f"  {name} pods at {arguments.rate:.0f}/s: bound after p50 {report['p50_ms']:.1f} ms, "
             f"p99 {report['p99_ms']:.1f} ms, at most {report['max_ms']:.1f} ms")
    return report


RECORDS = "/apis/dns.tutti.dev/v1/namespaces/default/dnsrecordsets"


def begin_storm(cluster, count):
    """Creates `count` record sets whose name server refuses connections, so each is retried
    repeatedly.
    """
    host, port = cluster.endpoints[cluster.names()[0]].rsplit(":", 1)
    connection = http.client.HTTPSConnection(host, int(port), context=cluster.tls, timeout=30)
    for number in range(count):
        spec = {"zone": "bench.test", "name": f"r{number}", "type": "A", "values": ["10.0.0.1"],
                "server": "127.0.0.1:1"}
        body = json.dumps({"metadata": {"name": f"r{number}"}, "spec": spec})
        connection.request("POST", RECORDS, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != 201:
            raise BenchError(f"a record set was rejected: {response.read()[:200]}")
        response.read()
    connection.close()


def failing(cluster):
    """Returns the number of record sets that report a failure."""
    return sum(any(condition["status"] == "False" for condition in item["status"]["conditions"])
               for item in get(cluster, RECORDS).get("items", [])
               if "conditions" in item.get("status", {}))


def pace_in_storm(cluster, agents, arguments):
    begin_storm(cluster, arguments.storm)
    report = pace(cluster, agents, arguments, "stormy")
    wait_until(lambda: failing(cluster) == arguments.storm, 300, "every record set fails", pause=1)
    return report


def measure(cluster, arguments, values):
    cluster.start_fresh()
    with Agents(cluster, arguments.nodes) as agents:
        wait_until(agents.are_registered, 600, "the nodes register", pause=0.5)
        fill(cluster, arguments.pods)
        rate, cpu_us = drain(cluster, agents, arguments.pods)
        paced = pace(cluster, agents, arguments, "paced")
        stormy = pace_in_storm(cluster, agents, arguments)
        peaks = [cluster.rss_kib(name, "VmHWM") / 2**20 for name in cluster.names()]
    progress("  memory at most " + ", ".join(f"{peak:.2f}" for peak in peaks) + " GiB")
    for key, value in (("rate", rate), ("cpu", cpu_us), ("p50", paced["p50_ms"]),
                       ("p99", paced["p99_ms"]), ("stormy_p50", stormy["p50_ms"]),
                       ("stormy_p99", stormy["p99_ms"]), ("peak", max(peaks))):
        values.setdefault(key, []).append(value)


def main():
    parser = options(__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--pods", type=int, default=100000, help="queued pods; 100 fit on a node")
    parser.add_argument("--rate", type=float, default=500.0,
                        help="pods per second after the queue drains")
    parser.add_argument("--seconds", type=float, default=15.0,
                        help="duration of the fixed-rate phase")
    parser.add_argument("--storm", type=int, default=2000, help="failing DNS records in the storm")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.rounds, arguments.nodes, arguments.pods, arguments.seconds = 1, 100, 5000, 5.0
        arguments.storm = 200
    values = {}
    with work_dir() as work, Tutti(work, arguments.base_port) as cluster:
        for turn in range(arguments.rounds):
            progress(f"round {turn + 1}/{arguments.rounds}")
            measure(cluster, arguments, values)
            cluster.kill_all()
    results = Results("scale")
    results.add_bar("pods bound from a full queue", values["rate"], 5000, "pods/s")
    results.add_bar("one pod bound, p99", values["p99"], 50, "ms")
    results.add("one pod bound, p99, in a storm", values["stormy_p99"], values["p99"], "ms")
    results.add_bar("memory of a server", values["peak"], 1, "GiB")
    for key in ("cpu", "p50", "stormy_p50"):
        results.keep(key, values[key], [])
    results.table()


if __name__ == "__main__":
    run(main)
