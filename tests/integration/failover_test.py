#!/usr/bin/env python3
"""Tests that writes through a follower survive the death of the leader: each is applied exactly
once and acknowledged, and no client gets an unknown outcome.

Usage: failover_test.py [--seed N] [--long N] [unittest arguments]
"""
import random
import threading
import time
import unittest

from cluster import Cluster, Settings, run_tests, wait_for
from workload import PATH, configmap

WRITERS = 16
ROUNDS = 3


class Writer(threading.Thread):
    """Creates ConfigMaps in sequence. A write that is applied twice fails with a conflict."""

    def __init__(self, client, name, ended):
        super().__init__(daemon=True)
        self.client = client
        self.prefix = name
        self.ended = ended
        self.results = []  # (begin, end, code, text)
        self.error = None

    def run(self):
        try:
            while not self.ended.is_set():
                begin = time.monotonic()
                name = f"{self.prefix}-{len(self.results)}"
                response = self.client.call("POST", PATH, configmap(name, "x"))
                self.results.append((begin, time.monotonic(), response.code, response.text))
        except BaseException as error:  # reported by the test
            self.error = error
            raise
        finally:
            self.client.close()


class KilledLeader(unittest.TestCase):
    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")

    def kill_leader(self, cluster, number):
        """Kills the leader under load and returns the number of writes that were in flight."""
        leader = cluster.leader()
        follower = self.rng.choice([s for s in cluster.running() if s is not leader])
        ended = threading.Event()
        writers = [Writer(follower.client(), f"w{number}-{i}", ended)
                   for i in range(WRITERS)]
        for writer in writers:
            writer.start()
        wait_for("all writers write", lambda: all(w.results or w.error for w in writers))
        time.sleep(self.rng.random() * 0.2)
        killed = time.monotonic()
        leader.kill()
        wait_for("all writers write again", lambda: all(
            w.error or w.results[-1][0] > killed for w in writers))
        ended.set()
        for writer in writers:
            writer.join()
            self.assertIsNone(writer.error)
            for begin, end, code, text in writer.results:
                self.assertEqual(code, 201, f"after {end - begin:.3f} s: {text}")
        leader.start(wait=True)
        return sum(b <= killed < e for w in writers for b, e, _, _ in w.results)

    def test_writes_through_a_follower_are_applied_once_and_acknowledged(self):
        with Cluster() as cluster:
            in_flight = sum(self.kill_leader(cluster, i) for i in range(ROUNDS * Settings.rounds))
            self.assertGreater(in_flight, 0)
            cluster.wait_equal()


if __name__ == "__main__":
    run_tests(__doc__)
