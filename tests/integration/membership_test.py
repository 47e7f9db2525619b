#!/usr/bin/env python3
"""Tests membership changes and leadership transfers under load: no lost writes, no stale reads.

Usage: membership_test.py [--seed N] [--long N] [unittest arguments]
"""
import concurrent.futures
import itertools
import math
import os
import random
import re
import shutil
import statistics
import threading
import time
import unittest

from cluster import HANG_S, PROBE_S, TRIES, Cluster, Settings, run_tests, wait_for
from ctl_test import Ctl, reissue
from peers_test import change_membership
from workload import PATH, Workload, configmap

TRANSFER_S = 0.2
TRANSFER_WRITES = 10  # on a slow disk, the limit is the duration of this many writes
TRANSFERS_MAX = 50
TRAILING = 4096  # log entries retained after a snapshot
FILLERS = 8
LEADS = '"msg":"leading"'


class MembershipTest(unittest.TestCase):
    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")

    def load(self, cluster, **options):
        load = Workload(cluster, self.rng.randrange(1 << 32), **options)
        load.allowed = list(cluster.servers)
        return load

    def progress(self, load, writes=20):
        base = load.acknowledged()
        wait_for("writes are acknowledged",
                 lambda: load.errors or load.acknowledged() >= base + writes)

    def members(self, cluster):
        """Returns the members' roles as the leader reports them, retrying if it is slow."""
        listed = wait_for("the leader's members",
                        lambda: cluster.leader().status().get("members"))  # fmt: skip
        return {m["name"]: m["role"] for m in listed}

    def join(self, cluster, name):
        """Adds a server by the documented procedure: add, start with --join, promote."""
        server = cluster.servers.get(name) or cluster.add_server(name)
        reissue(cluster, name)
        change_membership(cluster, "members", name, peerAddress=server.peer_address)
        self.assertEqual(self.members(cluster)[name], "spare")
        server.membership = ["--join", f"https://127.0.0.1:{cluster.leader().api_port}"]
        server.start()
        change_membership(cluster, "promote", name)
        self.assertEqual(self.members(cluster)[name], "voter")
        server.wait_ready()
        return server

    def remove(self, cluster, name):
        change_membership(cluster, "remove", name)
        wait_for(f"{name} is not a member", lambda: name not in self.members(cluster))
        server = cluster.servers.pop(name)
        return server


class Growing(MembershipTest):
    def test_grow_to_five_and_shrink_to_three_under_load(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            self.progress(load)
            for name in ("s4", "s5"):
                self.join(cluster, name)
                load.allowed = list(cluster.servers)
                self.progress(load)
            # Five voters tolerate the loss of any two.
            victims = self.rng.sample(list(cluster.servers.values()), 2)
            for victim in victims:
                victim.kill()
            self.progress(load)
            for victim in victims:
                victim.start(wait=True)
            for victim in [cluster.leader().name, self.other(cluster)]:
                load.allowed = [n for n in cluster.servers if n != victim]
                server = self.remove(cluster, victim)
                self.progress(load)
                if server.alive():
                    server.stop()
            self.assertEqual(len(self.members(cluster)), 3)
            load.stop()
            load.verify()

    def other(self, cluster):
        leader = cluster.leader().name
        return self.rng.choice([n for n in cluster.servers if n != leader])

    def test_one_server_becomes_three(self):
        with Cluster(count=1) as cluster:
            load = self.load(cluster)
            load.start()
            self.progress(load)
            for name in ("s2", "s3"):
                self.join(cluster, name)
                load.allowed = list(cluster.servers)
            self.progress(load)
            cluster.servers["s1"].kill()
            self.progress(load)
            cluster.servers["s1"].start(wait=True)
            load.stop()
            load.verify()


class WipedServer(MembershipTest):
    def test_wiped_server_is_rejected_until_it_rejoins(self):
        """A wiped server could vote twice, so its peers detect the changed data directory."""
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            self.progress(load)
            leader = cluster.leader()
            victim = self.rng.choice([s for s in cluster.running() if s is not leader])
            load.allowed = [n for n in cluster.servers if n != victim.name]
            victim.kill()
            self.assertIn(True, (self.is_rejected(cluster, load, victim) for _ in range(TRIES)),
                          "the leader changes each time")  # fmt: skip
            # The peers remember this across a restart.
            for server in cluster.running():
                server.kill()
                server.start()
            victim.start()
            self.assertNotEqual(victim.wait_exit(), 0)
            self.progress(load)
            # The documented recovery: remove the member, empty its directory, add it again.
            change_membership(cluster, "remove", victim.name)
            shutil.rmtree(victim.data_dir)
            self.join(cluster, victim.name)
            load.allowed = list(cluster.servers)
            self.progress(load)
            load.stop()
            load.verify()

    def is_rejected(self, cluster, load, victim):
        """Asserts that a wiped server is rejected. Returns whether the leader stayed the same; only
        a busy host should cause a change.
        """
        leader = cluster.leader()
        shutil.rmtree(victim.data_dir)
        victim.start()
        self.assertNotEqual(victim.wait_exit(), 0)
        self.assertIn("docs/ops/recovery.md", victim.tail())
        self.assertIn("another data directory", victim.tail())
        self.progress(load)
        return cluster.leader() is leader

    def test_first_start_is_not_mistaken_for_a_wipe(self):
        """Starts the servers one by one, with restarts while the cluster forms."""
        cluster = Cluster()
        cluster.start = lambda: None
        with cluster:
            members = ",".join(f"{s.name}={s.peer_address}" for s in cluster.first)
            for server in cluster.first:
                server.membership = ["--bootstrap", members]
            order = self.rng.sample(cluster.first, 3)
            order[0].start()
            wait_for("its directory", lambda: os.path.isdir(f"{order[0].data_dir}/member"))
            order[0].kill()
            order[0].start()
            order[1].start()
            wait_for("a leader of two", cluster.find_leader)
            order[1].kill()
            order[1].start()
            order[2].start()
            for server in order:
                server.wait_ready()
            cluster.wait_equal()


class Removed(MembershipTest):
    def reports_removal(self, server):
        """Reports whether the server's /readyz gives its removal as the reason."""
        try:
            with server.client(user="", timeout_s=PROBE_S) as client:
                response = client.call("GET", "/readyz")
        except OSError:  # still starting
            return False
        return response.code == 503 and "removed from the cluster" in response.text

    def refusals(self, cluster):
        """Returns how many connections of s4 each member has refused."""
        refusal = re.compile(r"/server/s4 connected as member \d+, which was removed")
        return [len(refusal.findall(s.log())) for s in cluster.running()]

    def test_removed_server_reports_it_and_stops_contacting_peers(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            late = self.join(cluster, "s4")
            leader = cluster.leader()
            early = next(s for s in cluster.running() if s not in (leader, late))
            load.allowed = [n for n in cluster.servers if n not in ("s4", early.name)]
            self.remove(cluster, early.name)
            wait_for("the removal is reported", lambda: self.reports_removal(early))
            self.assertEqual(early.wait_status()["state"], "removed")
            self.assertGreater(early.wait_status()["removedIndex"], 1)
            self.assertEqual(early.log().count("this server was removed from the cluster"), 1)
            with early.client() as client:
                response = client.call("GET", "/api/v1/namespaces/default")
            self.assertEqual(response.code, 503)
            self.assertIn("removed from the cluster", response.text)
            shown = Ctl(cluster, [early]).ok("cluster", "status")
            self.assertIn(f"{early.name} was removed from the cluster at index", shown)
            # Remove the other server while it is down, then restart the remaining members, so that
            # they no longer remember it.
            late.kill()
            self.remove(cluster, "s4")
            for server in cluster.running():
                server.kill()
                server.start(wait=True)
            late.start()
            wait_for("the second removal is reported", lambda: self.reports_removal(late))
            wait_for("a refusal is logged", lambda: any(self.refusals(cluster)))
            before = self.refusals(cluster)
            self.progress(load, 400)
            # The first refusal tells s4, so one connection to each member may still be in flight.
            for was, now in zip(before, self.refusals(cluster)):
                self.assertLessEqual(now, was + 1)
            for server in (early, late):
                server.kill()
            shutil.rmtree(early.data_dir)
            cluster.servers[early.name] = early
            self.join(cluster, early.name)
            load.stop()
            load.verify()


class Transfer(MembershipTest):
    def pause_of(self, cluster, target):
        """Returns the longest gap between writes during a transfer and the usual gap, in seconds.
        """
        leader = cluster.leader()
        led = target.log().count(LEADS)
        body = configmap("transfer", "0")
        with target.client() as client:
            done, ended = [], False
            client.call("POST", PATH, body)

            def write():
                number = 0
                while not ended:
                    number += 1
                    try:
                        response = client.try_call("PUT", f"{PATH}/transfer",
                                                 configmap("transfer", str(number)))
                    except Exception:
                        continue
                    if response.code == 200:
                        done.append(time.monotonic())

            writer = threading.Thread(target=write)
            writer.start()
            try:
                wait_for("writes", lambda: len(done) > 20)
                baseline = statistics.median(b - a for a, b in zip(done, done[1:]))
                if not self.try_transfer(leader, target):
                    return math.inf, baseline
                at = len(done)
                wait_for("writes", lambda: len(done) > at + 20)
            finally:
                ended = True
                writer.join()
        wait_for("the new leader", lambda: target.log().count(LEADS) > led)
        return max(b - a for a, b in zip(done, done[1:])), baseline

    def is_short(self, cluster):
        """Runs a transfer and reports whether the pause in writes is within the limit."""
        leader = cluster.leader()
        target = self.rng.choice([s for s in cluster.running() if s is not leader])
        pause, baseline = self.pause_of(cluster, target)
        limit = max(TRANSFER_S, TRANSFER_WRITES * baseline)
        print(f"  pause: {pause * 1000:.0f} ms (limit {limit * 1000:.0f} ms)", flush=True)
        return pause <= limit

    def test_transfer_is_short(self):
        """A busy host can only lengthen a pause, and a transfer that waits for an election timeout
        is never short. Five short transfers therefore suffice, however many others there are.
        """
        with Cluster() as cluster:
            short = (one for one in range(TRANSFERS_MAX) if self.is_short(cluster))
            self.assertEqual(len(list(itertools.islice(short, 5))), 5)

    def try_transfer(self, leader, target):
        """Transfers leadership. Returns False if the target did not take over in time or another
        server led meanwhile, which a very slow disk may cause but load alone must not.
        """
        with leader.client() as client:
            response = client.call("POST", "/tutti/v1/cluster/transfer", {"name": target.name})
        if response.code != 200:
            self.assertEqual(response.code, 503, response.text)
            print(f"  {leader.name} to {target.name}: {response.json['message']}", flush=True)
        return response.code == 200

    def transfer(self, cluster):
        """Transfers leadership to another server, tolerating failures caused by a slow disk."""
        for _ in range(TRIES):
            leader = cluster.leader()
            target = self.rng.choice([s for s in cluster.running() if s is not leader])
            if self.try_transfer(leader, target):
                return
        self.fail("no server took over")

    def test_transfers_under_load_lose_nothing(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            for _ in range(5 * Settings.rounds):
                self.progress(load)
                self.transfer(cluster)
            load.stop()
            load.verify()


class Snapshots(MembershipTest):
    def fill(self, cluster, count, prefix):
        filler = "x" * 2000
        with cluster.client(cluster.leader().name) as client:
            for i in range(count):
                response = client.call("POST", PATH, configmap(f"{prefix}-{i}", filler))
                self.assertEqual(response.code, 201, response.text)

    def fill_log(self, cluster, index):
        """Makes small writes outside the workload's keys until the log reaches `index`."""
        path = PATH.replace("configmaps", "serviceaccounts")
        rounds = itertools.count()

        def write():
            with cluster.client(cluster.leader().name) as client:
                while cluster.leader().status().get("lastIndex", 0) < index:
                    for _ in range(25):
                        account = {"kind": "ServiceAccount", "apiVersion": "v1",
                                   "metadata": {"name": f"log-{next(rounds)}"}}  # fmt: skip
                        response = client.call("POST", path, account)
                        self.assertEqual(response.code, 201, response.text)

        # Concurrent writers share syncs, so that a slow disk does not delay every write.
        with concurrent.futures.ThreadPoolExecutor(FILLERS) as pool:
            for done in [pool.submit(write) for _ in range(FILLERS)]:
                done.result()

    def snapshot_all(self, cluster):
        for server in cluster.running():
            with server.client() as client:
                response = client.call("POST", f"/tutti/v1/cluster/snapshot?timeout={HANG_S}s", {})
            self.assertEqual(response.code, 200, response.text)

    def test_servers_restart_from_snapshots(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            for round_number in range(2):
                self.fill(cluster, 50, f"fill{round_number}")
                self.snapshot_all(cluster)
                self.progress(load)
                for server in cluster.servers.values():
                    server.kill()
                for server in cluster.servers.values():
                    server.start()
                for server in cluster.servers.values():
                    server.wait_ready()
                self.progress(load)
            load.stop()
            load.verify()

    def test_a_new_server_gets_the_snapshot(self):
        with Cluster() as cluster:
            # Exceed the retained entries, or the new server would catch up from the log.
            self.fill_log(cluster, TRAILING + 100)
            self.snapshot_all(cluster)
            load = self.load(cluster)
            load.start()
            self.fill(cluster, 20, "more")
            joined = self.join(cluster, "s4")
            self.assertIn('"msg":"installing a snapshot"', joined.log())
            load.allowed = list(cluster.servers)
            self.progress(load)
            joined.kill()
            self.progress(load)
            joined.start(wait=True)
            self.progress(load)
            load.stop()
            load.verify()


if __name__ == "__main__":
    run_tests(__doc__)
