#!/usr/bin/env python3
"""Measures memory, restarts and writes during snapshots with a million objects of 1 KiB stored
JSON.

The objects are created through the API; the store bounds its own history (64 MiB or five minutes).
The measurements are: VmRSS per server; the p99 of updates at a fixed rate (half the throughput at
128 outstanding requests), alternately with and without a snapshot; the time from restarting a
killed follower to its first linearizable read; and the restart of all three servers.

Writes run continuously from the first window to the last. A snapshot window covers the entire
snapshot: from the request, sent to all three servers at once, until each has installed its new
file, deleted the old one and truncated its log (snapshots.py explains how this is detected). A
window without a snapshot is equally long, but ends before log growth triggers the next one.
"""
import json
import time

from clusters import BenchError, Tutti
from common import Results, Windows, load, options, progress, run, work_dir
from snapshots import LIMIT_S, POLL_S, Snapshots

NEARLY_DUE = 0.8
QUIET_MIN_S = 4
QUIET_TRIES = 3
LOST_FRACTION_MAX = 0.001


def validated(report):
    """Returns the report, or raises if too many writes failed or were not sent. Such writes have no
    latency, so they would invalidate the p99.
    """
    lost = report["errors"] + report["skipped"]
    if lost > LOST_FRACTION_MAX * report["operations"]:
        raise BenchError(f"{report['errors']} writes failed, {report['skipped']} were not sent, "
                         f"{report['operations']} succeeded: {report['first_error']}")
    return report


def worst_second(report):
    return max(report["second_p99_ms"])


def summarize(report):
    worst = worst_second(report)
    return (f"p99 {report['p99_ms']:.2f} ms in {report['seconds']:.0f} s (worst second "
            f"{worst:.2f} ms, number {report['second_p99_ms'].index(worst) + 1})")


def quiet_window(windows, snapshots, seconds):
    """Measures a window without a snapshot. Servers that finished long before the last one may be
    close to their next snapshot; in that case, takes an unmeasured snapshot and retries.
    """
    for _ in range(QUIET_TRIES):
        end = time.monotonic() + max(seconds, QUIET_MIN_S)
        while time.monotonic() < end and snapshots.due_fraction() < NEARLY_DUE:
            time.sleep(POLL_S)
        report = windows.cut()
        if report["seconds"] >= QUIET_MIN_S and snapshots.none_started():
            return validated(report)
        progress(f"window discarded: the next snapshot became due after {report['seconds']:.0f} s")
        snapshots.take_all()
        windows.cut()
    raise BenchError("the log grows too fast for a window without a snapshot")


class Million:
    def __init__(self, cluster, arguments):
        self.cluster = cluster
        self.arguments = arguments
        self.leader = cluster.leader()

    def load(self, client, mode, **settings):
        return client(self.cluster, mode, [self.cluster.endpoints[self.leader]], size=1024,
                      prefix="million", connections=16, objects=self.arguments.objects, **settings)

    def update(self, client, **settings):
        return self.load(client, "k8s-update", prepared=self.arguments.objects, warmup=1,
                         **settings)

    def fill(self):
        begin = time.monotonic()
        self.load(load, "k8s-get", outstanding=128, warmup=0.5, seconds=1)
        progress(f"{self.arguments.objects} objects after {time.monotonic() - begin:.0f} s")
        time.sleep(self.arguments.settle)

    def writes(self, rate):
        """Returns two lists of reports of fixed-rate updates: without and with a snapshot on every
        server.
        """
        quiet, busy = [], []
        snapshots = Snapshots(self.cluster, self.arguments.snapshot_limit)
        max_seconds = (2 * self.arguments.rounds + 2) * self.arguments.snapshot_limit
        took = snapshots.request_all()  # the creates may have triggered one
        with self.update(Windows, rate=rate, seconds=max_seconds) as windows:
            snapshots.settle_all()
            windows.cut()
            for turn in range(self.arguments.rounds):
                quiet.append(quiet_window(windows, snapshots, took))
                durable, took = snapshots.take_all()
                busy.append(validated(windows.cut()))
                progress(f"round {turn + 1}, {rate:.0f} writes/s: without "
                         f"{summarize(quiet[-1])}; with {summarize(busy[-1])}, "
                         f"files written after {durable:.1f} s, logs truncated "
                         f"after {took:.1f} s")
        return quiet, busy

    def measure_writes(self, results):
        rate = self.arguments.rate
        if rate == 0:
            rate = self.update(load, seconds=5, outstanding=128)["per_second"] / 2
        quiet, busy = self.writes(rate)
        p99s = [[report["p99_ms"] for report in reports] for reports in (busy, quiet)]
        worst = [[worst_second(report) for report in reports] for reports in (busy, quiet)]
        results.add("update p99 during a snapshot", *p99s, "ms", 1024)
        results.add_bar("update p99 during a snapshot", [b / q for b, q in zip(*p99s)], 2.0,
                        "times", 1024)
        results.add("update p99, worst second", *worst, "ms", 1024)
        results.keep("windows of updates", busy, quiet)

    def restart_one(self):
        name = next(n for n in self.cluster.names() if n != self.leader)
        self.cluster.kill(name)
        begin = time.monotonic()
        self.cluster.spawn(name)
        self.cluster.wait_ready(name, 120)
        return time.monotonic() - begin

    def restart_all(self):
        self.cluster.kill_all()
        begin = time.monotonic()
        for name in self.cluster.names():
            self.cluster.spawn(name)
        for name in self.cluster.names():
            self.cluster.wait_ready(name, 120)
        return time.monotonic() - begin


def parse():
    parser = options(__doc__)
    parser.add_argument("--objects", type=int, default=1000000)
    parser.add_argument("--rounds", type=int, default=3, help="rounds of writes and restarts")
    parser.add_argument("--rate", type=float, default=0,
                        help="writes per second; 0: half the throughput at 128 outstanding")
    parser.add_argument("--snapshot-limit", type=float, default=LIMIT_S,
                        help="snapshot timeout in seconds")
    parser.add_argument("--settle", type=float, default=15.0, help="seconds before RSS is read")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.objects, arguments.rounds, arguments.settle = 50000, 1, 2.0
    return arguments


def main():
    arguments = parse()
    results = Results("million")
    with work_dir() as work, Tutti(work, arguments.base_port) as cluster:
        cluster.start_fresh()
        million = Million(cluster, arguments)
        million.fill()
        rss = [cluster.rss_kib(name) / 2**20 for name in cluster.names()]
        results.add_bar("memory of a server", rss, 2.0, "GiB", 1024)
        million.measure_writes(results)
        after = [cluster.rss_kib(name) / 2**20 for name in cluster.names()]
        results.add_bar("memory after snapshots", after, 2.0, "GiB", 1024)
        one = [million.restart_one() for _ in range(arguments.rounds)]
        results.add_bar("restart of one server", one, 15.0, "s", 1024)
        results.add_bar("restart of all three", [million.restart_all()], 15.0, "s", 1024)
        progress("status after the restarts: "
                 + json.dumps(cluster.status(cluster.leader())["revision"]))
    results.table()


if __name__ == "__main__":
    run(main)
