#!/usr/bin/env python3
"""Tests that effects happen exactly once when the leader or the target fails.

The effects are DNS updates on a real BIND. The zone's serial number counts them, because BIND
increments it for each update that changes something.

Usage: effects_test.py [--seed N] [--long N] [unittest arguments]
"""
import random
import shutil
import socket
import sys
import threading
import time

from bind import PATH, ZONE, DnsProxy, RecordTest
from cluster import SKIP, Settings, run_tests, wait_for

KILLS = 3
PAUSE_S = 10


class Leaders(RecordTest):
    """The leader fails while it updates the zone."""

    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")
        self.proxy = self.enterContext(DnsProxy(self.bind.port))

    def begin(self, name):
        """Creates a record set and returns the zone's serial number and the leader."""
        self.create(name, self.proxy.server, "10.0.1.0")
        self.wait_reason(name, "Synced")
        return self.bind.serial(), self.cluster.leader()

    def check(self, name, value, serial):
        """Checks that the zone and the status have `value` and that the zone is at `serial`."""
        self.wait_values(name, value)
        self.wait_applied(name, value)
        self.assertEqual(self.bind.serial(), serial)

    def change_through(self, server, name, **spec):
        """Patches the spec through `server`, retrying while there is no leader."""
        merge = {"Content-Type": "application/merge-patch+json"}
        with server.client() as client:
            wait_for(f"{name} is changed", lambda: client.call(
                "PATCH", f"{PATH}/{name}", {"spec": spec}, merge).code == 200)  # fmt: skip

    def test_killed_between_intent_and_call(self):
        serial, leader = self.begin("intent")
        arrived = self.proxy.stop("arrived", "update")
        self.change("intent", values=["10.0.1.1"])
        arrived.wait()
        leader.kill()
        arrived.lose()  # the name server never receives it
        self.check("intent", "10.0.1.1", serial + 1)
        leader.start(wait=True)

    def test_killed_between_call_and_result(self):
        serial, leader = self.begin("call")
        done = self.proxy.stop("done", "update")
        self.change("call", values=["10.0.1.1"])
        done.wait()
        leader.kill()
        done.lose()
        self.check("call", "10.0.1.1", serial + 1)
        leader.start(wait=True)

    def test_killed_between_result_and_commit(self):
        serial, _ = self.begin("result")
        done = self.proxy.stop("done", "update")
        self.change("result", values=["10.0.1.1"])
        done.wait()
        leader = self.cluster.leader()  # the sender of the update must not be paused
        others = [server for server in self.cluster.running() if server is not leader]
        for server in others:
            server.pause()  # nothing can be committed
        ended = self.proxy.stop("ended", "update")
        done.release()
        ended.wait()  # the leader has read the response
        leader.kill()
        ended.release()
        for server in others:
            server.resume()
        self.check("result", "10.0.1.1", serial + 1)
        leader.start(wait=True)

    def test_killed_after_the_commit(self):
        serial, leader = self.begin("commit")
        done = self.proxy.stop("done", "update")
        self.change("commit", values=["10.0.1.1"])
        done.wait()
        refresh = self.proxy.stop("arrived", "query")  # sent once the result is committed
        done.release()
        refresh.wait()
        leader.kill()
        refresh.lose()
        self.check("commit", "10.0.1.1", serial + 1)
        leader.start(wait=True)

    def test_paused_leader_changes_nothing_after_resuming(self):
        serial, leader = self.begin("pause")
        arrived = self.proxy.stop("arrived", "update")
        self.change("pause", values=["10.0.1.1"])
        arrived.wait()
        leader.pause()
        since = time.monotonic()
        self.check("pause", "10.0.1.1", serial + 1)  # done by the next leader
        self.change("pause", values=["10.0.1.2"])
        self.check("pause", "10.0.1.2", serial + 2)
        time.sleep(max(0, PAUSE_S - (time.monotonic() - since)))
        leader.resume()
        done = self.proxy.stop("done", "update")
        arrived.release()  # the update from before the pause arrives only now
        done.wait()
        done.release()
        leader.wait_ready()
        self.check("pause", "10.0.1.2", serial + 2)

    def test_killed_or_paused_at_a_random_time(self):
        serial, _ = self.begin("fate")
        for i in range(1, KILLS * Settings.rounds + 1):
            leader = self.cluster.leader()
            delay_s = self.rng.random() * 0.03
            timer = threading.Timer(delay_s, leader.kill if i % 3 else leader.pause)
            # A request to the leader itself would hang if the leader is paused first.
            follower = next(server for server in self.cluster.running() if server is not leader)
            timer.start()
            self.change_through(follower, "fate", values=[f"10.0.1.{i}"])
            timer.join()
            self.wait_values("fate", f"10.0.1.{i}")
            if leader.paused:
                leader.resume()
                leader.wait_ready()
            else:
                leader.start(wait=True)
            self.assertEqual(self.bind.serial(), serial + i, f"after a kill at {delay_s:.4f} s")
        self.wait_reason("fate", "Synced")


class Targets(RecordTest):
    """The name server fails."""

    def test_updates_without_a_response_are_applied_once(self):
        serial = self.bind.serial()
        steps = {"lost": "done", "spoilt": "done", "unheard": "arrived", "unanswered": "done"}
        proxies = {name: self.enterContext(DnsProxy(self.bind.port)) for name in steps}
        stops = {name: proxies[name].stop(step, "update", repeats=name == "unheard")
                 for name, step in steps.items()}  # fmt: skip
        for name, proxy in proxies.items():
            self.create(name, proxy.server, "10.0.2.1")
        for stop in stops.values():
            stop.wait()
        stops["lost"].lose()
        stops["spoilt"].release(b"\x00\x05hello")
        self.wait_reason("unheard", "Unreachable")  # `unheard` and `unanswered` hang
        proxies["unheard"].clear()
        for name in steps:
            self.wait_reason(name, "Synced")
            self.assertEqual(self.bind.query(f"{name}.{ZONE}"), ["10.0.2.1"])
        self.assertEqual(self.bind.serial(), serial + len(steps))
        late = proxies["unheard"].stop("done", "update")
        stops["unheard"].release()  # the delayed update arrives
        late.wait()
        self.assertEqual(self.bind.serial(), serial + len(steps))

    def test_lost_response_does_not_adopt_foreign_records(self):
        self.bind.update(f"update add theirs.{ZONE} 300 A 10.9.9.9")
        with DnsProxy(self.bind.port) as proxy:
            done = proxy.stop("done", "update")
            self.create("theirs", proxy.server, "10.9.9.9")
            done.wait()
            done.lose()
            self.wait_reason("theirs", "NotOwned")
            self.call("DELETE", f"{PATH}/theirs")
            self.wait_deleted("theirs")
        self.assertEqual(self.bind.query(f"theirs.{ZONE}"), ["10.9.9.9"])

    def test_server_failures_are_reported_and_block_nothing(self):
        unresponsive = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        with DnsProxy(self.bind.port) as proxy:
            refresh = proxy.stop("done", "query", repeats=True)
            self.create("hangs", "127.0.0.1:%d" % unresponsive.getsockname()[1], "10.0.0.1")
            self.create("mad", proxy.server, "10.0.0.1")
            refresh.wait()
            refresh.release(b"\x00\x05hello")
            self.create("unsigned", self.server, "10.0.0.1", is_signed=False)
            self.create("well", self.server, "10.0.0.1")
            self.wait_values("well", "10.0.0.1")
            reasons = {"unsigned": "Refused", "mad": "Refused", "hangs": "Unreachable"}
            for name, reason in reasons.items():
                self.wait_reason(name, reason)
                self.call("DELETE", f"{PATH}/{name}")
                self.wait_deleted(name)  # immediately: it created no records


if __name__ == "__main__":
    if not shutil.which("named") or not shutil.which("dig"):
        print("skipped: BIND is not installed: ./dev test installs it")
        sys.exit(SKIP)
    run_tests(__doc__)
