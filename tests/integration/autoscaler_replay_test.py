#!/usr/bin/env python3
"""Replays a load series through tutti and the real kube-controller-manager, and compares their
replica counts after every sample.

Each scenario is one autoscaler. The test shares the load among its pods, and creates and deletes
them as a workload controller would. Windows and periods are either zero or longer than the test, so
the counts do not depend on timing.

Usage: autoscaler_replay_test.py [unittest arguments]
"""
import unittest

from autoscaler_test import (HPAS, MERGE, PODS, SOURCES, WIDGETS, Agent, Exporter, Widgets,
                             autoscaler, cpu, external)
from cluster import Cluster, run_tests, wait_for
from kube_peer import Kubernetes, find_programs

# The run queue length of a busy build machine, followed by a burst and a pause.
SERIES = [15, 11, 15, 11, 8, 8, 9, 11, 9, 9, 10, 14, 40, 23, 3, 0]
MILLI_PER_UNIT = 17
TARGET = 50  # millicores, which is also the utilization


def policies(select="Max", window=0, **values):
    return {"stabilizationWindowSeconds": window, "selectPolicy": select,
            "policies": [{"type": kind, "value": value, "periodSeconds": 1800}
                         for kind, value in values.items()]}


def scenario(metrics=None, up=None, down=None, **spec):
    return {"metrics": metrics or [cpu(TARGET)], **spec,
            "behavior": {"scaleUp": up or policies(Pods=100),
                         "scaleDown": down or policies(Pods=100)}}


AVERAGE = {"type": "AverageValue", "averageValue": f"{TARGET}m"}
SCENARIOS = {
    "free": scenario(),
    "range": scenario(minReplicas=3, maxReplicas=5),
    "container": scenario([{"type": "ContainerResource", "containerResource": {
        "name": "cpu", "container": "main", "target": AVERAGE}}]),
    "downwindow": scenario(down=policies(window=3600, Pods=100)),
    "upwindow": scenario(up=policies(window=3600, Pods=100)),
    "uplimit": scenario(up=policies(Pods=1, Percent=120)),
    "upmin": scenario(up=policies("Min", Pods=1, Percent=120)),
    "downlimit": scenario(down=policies(Percent=30)),
    "disabled": scenario(down=policies("Disabled", Pods=1)),
    "queue": scenario([external("queue", averageValue=str(TARGET))]),
}


class ReplayTest(unittest.TestCase):
    def setUp(self):
        programs = find_programs()
        if programs is None:
            self.skipTest("needs etcd, and micromamba or TUTTI_KUBERNETES")
        self.exporter = self.enterContext(Exporter())
        self.addCleanup(self.exporter.shutdown)
        self.cluster = self.enterContext(Cluster(1, options=("--egress", self.exporter.url)))
        self.peer = self.enterContext(Kubernetes(programs, self.cluster, (
            "--horizontal-pod-autoscaler-sync-period=1s", "--kube-api-qps=500",
            "--kube-api-burst=500")))
        self.sides = self.ours, self.theirs = Widgets(self.cluster.call), Widgets(self.peer.call)
        self.agent = Agent(self.cluster, self.ours)
        self.addCleanup(self.agent.stop)
        self.sizes = dict.fromkeys(SCENARIOS, 3)

    def set_load(self, load_of, queue):
        """Shares load_of(name) among the scenario's pods, and waits until both sides have it."""
        self.agent.usage = self.peer.metrics.usage = {
            f"{name}-{i}": (load_of(name) + i) // size
            for name, size in self.sizes.items() for i in range(size)}
        self.exporter.bodies["/"] = self.peer.metrics.external["queue"] = queue
        polls = self.peer.metrics.polls.copy()
        reports, fetches = self.agent.count, self.exporter.count
        wait_for("the evaluation", lambda: self.agent.count > reports + 3 and
                 self.exporter.count > fetches + 1 and
                 all(self.peer.metrics.polls[name] > polls[name] + 1 for name in SCENARIOS))

    def resize(self, name, size):
        for side in self.sides:
            for i in range(self.sizes[name], size):
                side.add_pod(name, i)
            for i in range(size, self.sizes[name]):
                side.call("DELETE", f"{PODS}/{name}-{i}?gracePeriodSeconds=0")
            side.call("PATCH", f"{WIDGETS}/{name}", {"status": {"size": size}}, MERGE)
        self.sizes[name] = size

    def test_counts_agree(self):
        self.cluster.call("POST", SOURCES, {"metadata": {"name": "queue"}, "spec": {
            "intervalSeconds": 1, "http": {"url": self.exporter.url}}}, codes=(201,))
        for side in self.sides:
            for name, spec in SCENARIOS.items():
                side.create(name, self.sizes[name])
                side.call("POST", HPAS, autoscaler(name, **spec), codes=(201,))
        self.peer.start_autoscaler()
        for sample in SERIES:
            load = sample * MILLI_PER_UNIT
            self.set_load(lambda _: load, load)
            expected = {name: self.theirs.size(name) for name in SCENARIOS}
            print(sample, *expected.values(), flush=True)
            for name, size in expected.items():
                wait_for(f"{size} replicas of {name} at the load {sample}",
                         lambda: self.ours.size(name) == size)
            # Usage at the target keeps both sides still while the pods change.
            self.set_load(lambda name: TARGET * self.sizes[name], load)
            self.assertEqual(*({name: side.size(name) for name in SCENARIOS}
                               for side in self.sides))
            for name, size in expected.items():
                self.resize(name, size)


if __name__ == "__main__":
    run_tests(__doc__)
