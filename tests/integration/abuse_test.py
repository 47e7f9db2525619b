#!/usr/bin/env python3
"""Tests that a flood does not affect other clients: a legitimate client sees no errors and about
the same latency as without the attack, and the server's memory stays bounded.

Usage: abuse_test.py [--seed N] [unittest arguments]
"""
import json
import math
import os
import subprocess
import sys
import time
import unittest

from cluster import Cluster, run_tests
from workload import PATH, configmap

FACTOR = 3
FLOOR_S = 0.05  # lower latencies measure the host rather than the server
BASELINE_S = 1
ATTACK_S = 3
TRIES = 5  # a busy host may distort an attempt
IDLE_MIN = 0.5  # with a smaller share of idle CPU time before the attack, the host is busy
RSS_MAX_MIB = 200
HERE = os.path.dirname(os.path.abspath(__file__))


def p99(latencies):
    """Returns the 99th percentile, or infinity if no request completed in time."""
    return sorted(latencies)[int(len(latencies) * 0.99)] if latencies else math.inf


def cpu_ticks():
    """Returns the host's idle and total CPU time (proc_stat(5))."""
    with open("/proc/stat", encoding="ascii") as handle:
        ticks = [int(word) for word in handle.readline().split()[1:9]]
    return ticks[3], sum(ticks)


class Abuse(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(count=1)
        cls.cluster.__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        # Worst case: the attacker is an administrator, so authorization rejects nothing.
        cls.cluster.issue("user", "mallory", "--groups", "tutti:admins")
        cls.server = cls.cluster.servers["s1"]
        with cls.server.client() as client:
            client.call("POST", PATH, configmap("honest", "0"))
            for i in range(100):
                response = client.call("POST", PATH, configmap(f"ballast-{i}", "x" * 10000))
                assert response.code == 201, response.text

    def rss_mib(self):
        with open(f"/proc/{self.server.pid}/status", encoding="ascii") as handle:
            line = next(line for line in handle if line.startswith("VmRSS"))
        return int(line.split()[1]) // 1024

    def honest(self, seconds, reconnect=False):
        """Returns the latencies of alternating writes and reads. An error response fails the test.
        With `reconnect`, every tenth request uses a new connection.
        """
        latencies = []
        until = time.monotonic() + seconds
        with self.server.client() as client:
            while time.monotonic() < until:
                if reconnect and len(latencies) % 10 == 0:
                    client.close()
                write = len(latencies) % 2 == 0
                begun = time.monotonic()
                if write:
                    response = client.call("PUT", f"{PATH}/honest", configmap("honest", str(begun)))
                else:
                    response = client.call("GET", f"{PATH}/honest")
                latencies.append(time.monotonic() - begun)
                self.assertEqual(response.code, 200, response.text)
                time.sleep(0.004)
        return latencies

    def measure_under_attack(self, kind, reconnect):
        """Runs an attack and returns the latencies from its first hit on and the number of hits,
        which is 0 if the attacker failed to start on a busy host.
        """
        command = [sys.executable, f"{HERE}/abuse.py", kind, str(self.server.api_port),
                   self.cluster.pki, str(ATTACK_S)]  # fmt: skip
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as attacker:
            try:
                if attacker.stdout.readline() != "first hit\n":
                    return [], 0
                latencies = self.honest(ATTACK_S, reconnect)
                hits = json.loads(attacker.stdout.readline())["hits"]
            finally:
                attacker.kill()
        return latencies, hits

    def measure_baseline(self, reconnect):
        """Returns the p99 latency without an attack, and whether other processes load the host."""
        idle_before, total_before = cpu_ticks()
        baseline = p99(self.honest(BASELINE_S, reconnect))
        idle, total = cpu_ticks()
        return baseline, idle - idle_before < IDLE_MIN * (total - total_before)

    def withstand(self, kind, hits_min, reconnect=False):
        """Asserts that latency stays within the limit in at least one attempt.

        On a busy host, the client can stall during its handshake until the server evicts it, and
        latency measures the other processes. There, the test fails only if the client loses its
        connection in every attempt, and is skipped if no attempt meets the limit.
        """
        lost, was_busy = 0, False
        for _ in range(TRIES):
            baseline, is_busy = self.measure_baseline(reconnect)
            was_busy |= is_busy
            try:
                latencies, hits = self.measure_under_attack(kind, reconnect)
            except OSError as error:
                lost += 1
                if not is_busy or lost == TRIES:
                    raise
                print(f"  {kind}: {error!r} on a busy host", flush=True)
                continue
            limit = FACTOR * max(baseline, FLOOR_S)
            summary = (f"{kind}: {hits} hits, p99 {1000 * p99(latencies):.1f} ms of "
                       f"{len(latencies)}, baseline {1000 * baseline:.1f} ms, "
                       f"RSS {self.rss_mib()} MiB")
            print(f"  {summary}", flush=True)
            if not os.environ.get("TT_SANITIZED"):  # the sanitizer retains freed memory
                self.assertLess(self.rss_mib(), RSS_MAX_MIB)
            if hits >= hits_min and p99(latencies) <= limit:
                return
        if was_busy:
            self.skipTest("the host is too busy to measure latency; run ./dev test abuse alone")
        self.fail(f"{summary}; expected at least {hits_min} hits and at most {limit:.3f} s")

    def test_json_depth_bombs(self):
        self.withstand("json_bombs", 8)

    def test_rapid_resets(self):
        self.withstand("rapid_reset", 500)

    def test_endless_continuations(self):
        self.withstand("continuations", 100)

    def test_settings_and_pings(self):
        self.withstand("settings", 1000)

    def test_slow_readers(self):
        self.withstand("slow_readers", 50)

    def test_slow_loris(self):
        self.withstand("slow_loris", 50)

    def test_watch_storm(self):
        self.withstand("watches", 200)

    def test_connection_flood(self):
        self.withstand("connections", 50)

    def test_idle_unauthenticated_connections_over_the_limit(self):
        self.withstand("idle_unauthenticated", 9000, reconnect=True)

    def test_unfinished_unauthenticated_bodies(self):
        self.withstand("unfinished_bodies", 150, reconnect=True)


if __name__ == "__main__":
    run_tests(__doc__)
