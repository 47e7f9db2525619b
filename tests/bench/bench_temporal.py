#!/usr/bin/env python3
"""Measures the server CPU time of a workflow of three worker tasks, on one tutti server and on
`temporal server start-dev` with a database file.

Both servers write to the same disk. Each workflow is started by a client, and a worker completes
its three tasks in sequence. The time of the clients and the workers is not counted. tutti is
called through the Step Functions API with TLS and signed requests; Temporal through its Python SDK,
without TLS. Requires the `temporal` executable and the Python package `temporalio`.
"""
import json
import os
import shutil
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from bench_workflows import ROLE, connect
from clusters import BenchError, Cluster, Tutti, wait_until
from common import Results, options, progress, run, work_dir

TASKS = 3
TARGET_RATIO = 40
ROUND_S = 900  # the longest that one round may take
DRIVER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "temporal_client.py")


class Temporal(Cluster):
    """Temporal's development server."""

    kind = "temporal"

    def __enter__(self):
        os.makedirs(self.dir)
        self.commands["server"] = [
            self.options[0], "server", "start-dev", "--headless", "--log-level", "error",
            "--port", str(self.base_port), "--db-filename", os.path.join(self.dir, "db"),
        ]  # fmt: skip
        return self

    def is_ready(self, _name):
        command = [self.options[0], "operator", "namespace", "describe", "--namespace", "default",
                   "--address", f"127.0.0.1:{self.base_port}"]  # fmt: skip
        return subprocess.run(command, capture_output=True, timeout=60, check=False).returncode == 0


def temporal_round(server, arguments, count):
    command = [arguments.python, DRIVER, f"127.0.0.1:{server.base_port}", str(count),
               str(arguments.outstanding), str(TASKS)]  # fmt: skip
    done = subprocess.run(command, capture_output=True, text=True, timeout=ROUND_S, check=False)
    if done.returncode != 0:
        raise BenchError(f"Temporal's client failed: {done.stderr.strip()[-500:]}")


class Workers:
    """Activity workers that add one to their input, and signal the end of each workflow."""

    def __init__(self, cluster, count):
        states = connect(cluster, 1)
        self.activity = states.good("CreateActivity", name="add")["activityArn"]
        steps = {
            f"T{i}": {"Type": "Task", "Resource": self.activity,
                      **({"Next": f"T{i + 1}"} if i + 1 < TASKS else {"End": True})}
            for i in range(TASKS)
        }  # fmt: skip
        self.machine = states.good(
            "CreateStateMachine", name="three", roleArn=ROLE,
            definition=json.dumps({"StartAt": "T0", "States": steps}),
        )["stateMachineArn"]  # fmt: skip
        self.ends = {}  # client number -> Event
        self.clients = {}  # client number -> its connection, which the warm-up round opens
        for _ in range(count):
            threading.Thread(target=self.work, args=(connect(cluster, 1),), daemon=True).start()

    def work(self, states):
        states.client.connection.timeout = 120  # longer than a poll
        while True:
            try:
                task = states.good("GetActivityTask", activityArn=self.activity)
            except OSError:
                return  # the server has stopped
            if task.get("taskToken"):
                value = json.loads(task["input"])
                value["n"] += 1
                output = json.dumps(value)
                states.good("SendTaskSuccess", taskToken=task["taskToken"], output=output)
                if value["n"] == TASKS:
                    self.ends[value["client"]].set()


def tutti_round(cluster, workers, arguments, count):
    def client(number):
        if number not in workers.clients or arguments.reconnect:
            workers.clients[number] = connect(cluster, 1)
        states, end = workers.clients[number], workers.ends.setdefault(number, threading.Event())
        for _ in range(number, count, arguments.outstanding):
            end.clear()
            given = json.dumps({"client": number, "n": 0})
            started = states.good("StartExecution", stateMachineArn=workers.machine, input=given)
            arn = started["executionArn"]
            if not end.wait(ROUND_S):
                raise BenchError(f"{arn} has not finished")
            output = wait_until(
                lambda arn=arn: states.good("DescribeExecution", executionArn=arn).get("output"),
                ROUND_S, arn, pause=0.02)  # fmt: skip
            if json.loads(output)["n"] != TASKS:
                raise BenchError(f"{arn} has the output {output}")

    with ThreadPoolExecutor(arguments.outstanding) as pool:
        list(pool.map(client, range(arguments.outstanding)))


def measure(server, arguments, run_round):
    """Returns the CPU milliseconds per workflow and the workflows per second, for each round."""
    costs, rates, name = [], [], server.names()[0]
    run_round(arguments.outstanding)  # warm-up
    for _ in range(arguments.rounds):
        before, begin = server.cpu_s(name), time.monotonic()
        run_round(arguments.workflows)
        costs.append(1000 * (server.cpu_s(name) - before) / arguments.workflows)
        rates.append(arguments.workflows / (time.monotonic() - begin))
        progress(f"  {server.kind}: {costs[-1]:.2f} ms of CPU time each, {rates[-1]:.1f}/s")
    return costs, rates


def main():
    parser = options(__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--workflows", type=int, default=300, help="per round")
    parser.add_argument("--outstanding", type=int, default=32, help="workflows at a time")
    parser.add_argument("--reconnect", action="store_true", help="new TLS connections per round")
    parser.add_argument("--temporal", default="temporal", help="the Temporal CLI")
    parser.add_argument("--python", default=sys.executable, help="a Python that has temporalio")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.rounds, arguments.workflows, arguments.outstanding = 1, 24, 8
    if not shutil.which(arguments.temporal):
        raise BenchError("install the Temporal CLI (temporalio-cli), or use --temporal")
    results = Results("temporal")
    with work_dir() as work:
        with Temporal(work, arguments.base_port + 300, 1, arguments.temporal) as server:
            server.start()
            peer = measure(server, arguments, lambda n: temporal_round(server, arguments, n))
        with Tutti(work, arguments.base_port, 1) as cluster:
            cluster.start()
            workers = Workers(cluster, arguments.outstanding // 4 + 1)
            own = measure(cluster, arguments, lambda n: tutti_round(cluster, workers, arguments, n))
    results.add("server CPU time per workflow", own[0], peer[0], "ms",
                outstanding=arguments.outstanding)  # fmt: skip
    results.keep("workflows per second, limited by the clients", own[1], peer[1])
    results.table()
    print(f"the target is a ratio of {TARGET_RATIO}")


if __name__ == "__main__":
    run(main)
