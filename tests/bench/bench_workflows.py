#!/usr/bin/env python3
"""Measures executions of five Pass and Choice states through the Step Functions API, on three
servers that write to disk.

The first phase starts waiting executions and measures the memory per execution and the delay of
their staggered timers when the leader is killed before the first one fires. In the second phase
each operation is a signed StartSyncExecution that runs to completion and counts as five
transitions. The third phase runs at half the target rate and measures end-to-end latency and the
impact on writes and watches of other objects. Server CPU time is the result least affected by other
load on the machine.
"""
import http.client
import json
import os
import ssl
import sys
import threading
import time

from clusters import ROOT, BenchError, Tutti, wait_until
from common import Results, load, options, progress, quantile, run, work_dir

sys.path.append(os.path.join(ROOT, "tests", "integration"))
from states import States  # noqa: E402 reuses its request signing

STATES = 5
RATE_BAR = 2000  # executions per second
ROLE = "arn:aws:iam::111111111111:role/bench"
ARN = "arn:aws:states:us-east-1:111111111111:stateMachine:"
FLOW = {
    "StartAt": "A",
    "States": {
        "A": {"Type": "Pass", "Parameters": {"n.$": "$.n", "twice.$": "States.MathAdd($.n, $.n)"},
              "Next": "B"},
        "B": {"Type": "Choice", "Choices": [{"Variable": "$.twice", "NumericGreaterThan": 5,
                                             "Next": "C"}], "Default": "E"},
        "C": {"Type": "Pass", "Result": "large", "ResultPath": "$.size", "Next": "D"},
        "D": {"Type": "Choice", "Choices": [{"Variable": "$.size", "StringEquals": "large",
                                             "Next": "E"}], "Default": "A"},
        "E": {"Type": "Pass", "End": True},
    },
}  # fmt: skip
SLEEP = {
    "StartAt": "W",
    "States": {"W": {"Type": "Wait", "TimestampPath": "$.until", "End": True}},
}


class Client:
    """A persistent connection with the interface that tests/integration/states.py expects."""

    def __init__(self, port, ca):
        self.port = port
        self.connection = http.client.HTTPSConnection(
            "127.0.0.1", port, context=ssl.create_default_context(cafile=ca), timeout=60
        )

    def call(self, method, path, body, headers):
        self.connection.request(method, path, body, headers)
        response = self.connection.getresponse()
        response.code, response.json = response.status, json.loads(response.read())
        return response


def connect(cluster, number):
    """Returns a client for server `number`, using the access key that ./dev cluster created."""
    with open(os.path.join(cluster.dir, "aws.env"), encoding="utf-8") as handle:
        lines = [line.removeprefix("export ").strip().partition("=") for line in handle]
    values = {name: value for name, _, value in lines}
    client = Client(cluster.base_port + 50 + number, cluster.ca)
    return States(client, values["AWS_ACCESS_KEY_ID"], values["AWS_SECRET_ACCESS_KEY"])


def call(cluster, states, operation, body, **settings):
    """Runs the load client, which repeats one signed request on all servers. The signature is valid
    for five minutes.
    """
    target = f"AWSStepFunctions.{operation}"
    signed = states.headers(target, body, host="states")
    endpoints = [f"127.0.0.1:{cluster.base_port + 50 + i + 1}" for i in range(cluster.count)]
    return load(cluster, "states", endpoints, target=target, date=signed["x-amz-date"],
                authorization=signed["Authorization"], body=body, **settings)  # fmt: skip


class LatencyProbe:
    """Repeatedly writes and watches a ConfigMap, and records both latencies in ms."""

    PATH = "/api/v1/namespaces/default/configmaps"
    PAUSE_S = 0.02

    def __init__(self, cluster):
        self.cluster = cluster
        self.endpoint = next(iter(cluster.endpoints.values()))
        self.sent, self.writes, self.watches = {}, [], []
        self.lost = 0  # watches that the server ended with error 410
        self.is_stopping = False
        self.threads = [threading.Thread(target=self.watch), threading.Thread(target=self.write)]

    def __enter__(self):
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "beside"}}
        self.cluster.request(next(iter(self.cluster.endpoints)), "POST", self.PATH,
                             json.dumps(body))  # fmt: skip
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_stopping = True
        for thread in self.threads:
            thread.join()

    def connect(self):
        host, port = self.endpoint.rsplit(":", 1)
        return http.client.HTTPSConnection(host, int(port), context=self.cluster.tls, timeout=30)

    def write(self):
        connection, number, is_last = self.connect(), 0, False
        while not is_last:
            number += 1
            is_last = self.is_stopping  # a final write ends the watch
            body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "beside"},
                    "data": {"n": f"{id(self)}.{number}"}}  # fmt: skip
            begin = self.sent[body["data"]["n"]] = time.monotonic()
            connection.request("PUT", f"{self.PATH}/beside", json.dumps(body),
                               {"Content-Type": "application/json"})  # fmt: skip
            connection.getresponse().read()
            self.writes.append((time.monotonic() - begin) * 1000)
            time.sleep(self.PAUSE_S)
        connection.close()

    def watch(self):
        connection = self.connect()
        connection.request("GET", f"{self.PATH}?watch=1&fieldSelector=metadata.name%3Dbeside")
        response = connection.getresponse()
        while not self.is_stopping:
            event = json.loads(response.readline() or '{"type": "ERROR"}')
            if event["type"] == "ERROR":
                self.lost += 1
                break
            begin = self.sent.get(event["object"].get("data", {}).get("n"))
            if begin:
                self.watches.append((time.monotonic() - begin) * 1000)
        connection.close()


def measure_cpu(cluster, states, arguments, results, body):
    """Measures the CPU time of all servers per execution."""
    before = sum(cluster.cpu_s(name) for name in cluster.processes)
    report = call(cluster, states, "StartSyncExecution", body, connections=6, warmup=0,
                  outstanding=arguments.outstanding, seconds=1000,
                  count=arguments.waiting // 5)  # fmt: skip
    spent = sum(cluster.cpu_s(name) for name in cluster.processes) - before
    each = 1000 * spent / report["operations"]
    progress(f"  {each:.3f} ms of CPU time per execution")
    results.add_bar("CPU time per execution", [each], 1, "ms")


def throughput(cluster, states, arguments, results):
    body = json.dumps({"stateMachineArn": f"{ARN}flow", "input": '{"n": 4}'})
    rates, times, writes, watches = [], [], [], []
    measure_cpu(cluster, states, arguments, results, body)
    for _ in range(arguments.rounds):
        with LatencyProbe(cluster) as baseline:
            time.sleep(arguments.seconds / 3)
        report = call(cluster, states, "StartSyncExecution", body, connections=6, warmup=2,
                      outstanding=arguments.outstanding, seconds=arguments.seconds)  # fmt: skip
        rates.append(report["per_second"])
        with LatencyProbe(cluster) as loaded:
            half = call(cluster, states, "StartSyncExecution", body, connections=6, warmup=2,
                        rate=RATE_BAR / 2, seconds=arguments.seconds)  # fmt: skip
        times.append(half["p99_ms"])
        writes.append(quantile(loaded.writes, 0.5) / quantile(baseline.writes, 0.5))
        watches.append(quantile(loaded.watches, 0.5) / quantile(baseline.watches, 0.5))
        progress(f"  {rates[-1]:.0f} executions/s; at {RATE_BAR / 2:.0f} p99 {times[-1]:.1f} ms; "
                 f"errors: {report['errors'] + half['errors']}; under load, writes take "
                 f"{writes[-1]:.2f} times as long, watches {watches[-1]:.2f}; watches lost: "
                 f"{loaded.lost}")  # fmt: skip
    results.add_bar("executions", rates, RATE_BAR, "1/s")
    results.add_bar("transitions", [rate * STATES for rate in rates], RATE_BAR * STATES, "1/s")
    results.add_bar("end-to-end p99, half load", times, 100, "ms")
    results.add_bar("write latency, load vs. idle", writes, 1.5, "times")
    results.add_bar("watch latency, load vs. idle", watches, 1.5, "times")


def stamp(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def start_waiting(cluster, states, arguments, waves, due):
    """Starts waiting executions, with an equal number due in each second from `due` onward."""
    for wave in waves:
        payload = json.dumps({"until": stamp(due + wave)})
        body = json.dumps({"stateMachineArn": f"{ARN}sleep", "input": payload})
        call(cluster, states, "StartExecution", body, connections=6, warmup=0, seconds=1000,
             outstanding=256, count=arguments.waiting // arguments.spread,
             timeout=arguments.wait)  # fmt: skip
    time.sleep(2)  # let temporary allocations be released


def timer_delays(cluster, name):
    """Returns an upper bound on the seconds by which each execution resumed late, or None for one
    that is still waiting. Completion times have a resolution of one second.
    """
    late, token = [], ""
    path = "/apis/workflow.tutti.dev/v1/namespaces/default/executions?limit=2000&continue="
    while token is not None:
        status, body = cluster.request(name, "GET", path + token, timeout=60)
        if status != 200:
            raise BenchError(f"list of executions: {status}")
        page = json.loads(body)
        for one in page["items"]:
            ends = (one["spec"]["input"]["until"], one["status"].get("completionTime"))
            seconds = [time.mktime(time.strptime(t[:19], "%Y-%m-%dT%H:%M:%S")) for t in ends if t]
            late.append(seconds[1] - seconds[0] + 1 if len(seconds) == 2 else None)
        token = page["metadata"].get("continue") or None
    return late


def waiting(cluster, states, arguments, results):
    leader = cluster.leader()
    due = int(time.time()) + arguments.wait
    first = arguments.spread * 2 // 5  # by then, all fixed-size structures are full
    start_waiting(cluster, states, arguments, range(first), due)
    before = cluster.rss_kib(leader)
    start_waiting(cluster, states, arguments, range(first, arguments.spread), due)
    count = arguments.waiting // arguments.spread * (arguments.spread - first)
    each = (cluster.rss_kib(leader) - before) / count
    left = due - 1 - time.time()
    if left < 0:
        raise BenchError(f"--wait {arguments.wait} is {-left:.0f} s too short to start all "
                         "executions")
    progress(f"  {arguments.waiting} waiting, {each:.2f} KiB each; killing the leader in "
             f"{left:.0f} s")  # fmt: skip
    time.sleep(left)
    cluster.kill(leader)
    other = next(iter(cluster.processes))
    time.sleep(due + arguments.spread + 1 - time.time())
    late = wait_until(lambda: (all_late := timer_delays(cluster, other)) and None not in all_late
                      and all_late, 600, "the timers", 1)  # fmt: skip
    progress(f"  timers were late by {quantile(late, 0.5):.0f} s, 99 % by at most "
             f"{quantile(late, 0.99):.0f} s, all by at most {max(late):.0f} s")  # fmt: skip
    results.add_bar("memory per waiting execution", [each], 2, "KiB")
    results.add_bar("timer delay after failover", [max(late)], 2, "s")
    cluster.spawn(leader)
    cluster.wait_ready(leader)


def main():
    parser = options(__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=30.0, help="duration of one measurement")
    parser.add_argument("--outstanding", type=int, default=256, help="executions at a time")
    parser.add_argument("--waiting", type=int, default=100000, help="number of waiting executions")
    parser.add_argument("--wait", type=int, default=240, help="seconds until the first timer fires")
    parser.add_argument("--spread", type=int, default=50,
                        help="seconds from the first timer to the last")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.rounds, arguments.seconds = 1, 3.0
        arguments.waiting, arguments.wait, arguments.spread = 1000, 15, 5
    results = Results("workflows")
    with work_dir() as work, Tutti(work, arguments.base_port) as cluster:
        cluster.start()  # keeps the access key from the first start
        states = connect(cluster, 1)
        for name, definition, kind in (("flow", FLOW, "EXPRESS"), ("sleep", SLEEP, "STANDARD")):
            states.good("CreateStateMachine", name=name, definition=json.dumps(definition),
                        roleArn=ROLE, type=kind)  # fmt: skip
        waiting(cluster, states, arguments, results)
        throughput(cluster, states, arguments, results)
    results.table()


if __name__ == "__main__":
    run(main)
