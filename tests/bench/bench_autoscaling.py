#!/usr/bin/env python3
"""Measures the time from a load step to the scaling decision, beside kube-controller-manager.

Each round doubles the CPU usage of a new workload's pods at a random moment, and waits until its
replica count changes. A simulated agent reports to tutti at the real agent's interval, with the
usage averaged over that interval. Kubernetes runs with its defaults, but its metrics API has the
new usage at once, so its figure omits the delays of the kubelet and metrics-server.

Also measures what waking from zero adds to the start of a pod (wake.py), which needs root.
"""
import os
import random
import sys
import time

import metrics_load
from clusters import ROOT, BenchError
from common import RESULTS, Results, options, progress, run

sys.path.append(os.path.join(ROOT, "tests", "integration"))
os.environ.setdefault("TUTTI_BUILD", os.path.join(ROOT, "build"))
from autoscaler_test import HPAS, Agent, Widgets, autoscaler, cpu  # noqa: E402
from cluster import Cluster, wait_for  # noqa: E402
from kube_peer import Kubernetes, find_programs  # noqa: E402
from wake import measure_wake  # noqa: E402

REPORT_S = 0.5
SYNC_S = 15  # of kube-controller-manager


class AveragingAgent(Agent):
    """Reports the part of a step that falls into the last interval, as reading a counter does."""

    steps = {}  # pod name: time of the step

    def sample(self):
        now = time.monotonic()
        return {pod: round(milli * (1 + min(1, (now - self.steps.get(pod, now)) / REPORT_S)))
                for pod, milli in dict(self.usage).items()}


def measure(widgets, usage, step, name, period_s):
    """Returns the milliseconds from step(pods) to the first change of the workload's count."""
    pods = [f"{name}-0", f"{name}-1"]
    widgets.create(name, len(pods))
    usage.update(dict.fromkeys(pods, 50))
    widgets.call("POST", HPAS, autoscaler(name, metrics=[cpu(50)]), codes=(201,))
    wait_for("the first evaluation",
             lambda: "ValidMetricFound" in str(widgets.call("GET", f"{HPAS}/{name}")))
    time.sleep(random.uniform(0, period_s))
    start = time.monotonic()
    step(pods)
    wait_for("the decision", lambda: widgets.size(name) > len(pods), step_s=0.01)
    elapsed_ms = (time.monotonic() - start) * 1000
    widgets.call("DELETE", f"{HPAS}/{name}")
    progress(f"{name}: {elapsed_ms:.0f} ms")
    return elapsed_ms


def main():
    parser = options(__doc__)
    parser.add_argument("--steps", type=int, default=11, help="load steps for each system")
    arguments = parser.parse_args()
    steps, programs = 3 if arguments.quick else arguments.steps, find_programs()
    if programs is None:
        raise BenchError("needs etcd, and micromamba or TUTTI_KUBERNETES")
    os.makedirs(RESULTS, exist_ok=True)
    with Cluster(3) as cluster, Kubernetes(programs, cluster) as peer:
        ours, theirs = Widgets(cluster.call), Widgets(peer.call)
        peer.start_autoscaler()
        agent, usage = AveragingAgent(cluster, ours, REPORT_S), peer.metrics.usage
        other = [measure(theirs, usage, lambda pods: usage.update(dict.fromkeys(pods, 100)),
                         f"kubernetes{i}", SYNC_S) for i in range(steps)]
        own = [measure(ours, agent.usage,
                       lambda pods: agent.steps.update(dict.fromkeys(pods, time.monotonic())),
                       f"tutti{i}", 2 * REPORT_S) for i in range(steps)]
        agent.stop()
    results = Results("autoscaling")
    results.add("load step to decision", own, other, "ms")
    results.add_bar("slowest decision", [max(own)], 1000, "ms", rounds=steps)
    metrics_load.add_rows(results, arguments.quick)
    measure_wake(results, 3 if arguments.quick else 15)
    results.table()


if __name__ == "__main__":
    run(main)
