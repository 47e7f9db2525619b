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

from bind import PATH, ZONE, RecordTest, Way
from cluster import SKIP, Settings, run_tests, wait_for

KILLS = 3
PAUSE_S = 10


class Leaders(RecordTest):
    """The leader fails while it updates the zone."""

    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")
        self.way = self.enterContext(Way(self.bind.port))

    def begin(self, name):
        """Creates a record set and returns the zone's serial number and the leader."""
        self.create(name, self.way.server, "10.0.1.0")
        self.says(name, "Synced")
        return self.bind.serial(), self.cluster.leader()

    def check(self, name, value, serial):
        """Checks that the zone and the status have `value` and that the zone is at `serial`."""
        self.has(name, value)
        self.knows(name, value)
        self.assertEqual(self.bind.serial(), serial)

    def test_killed_between_intent_and_call(self):
        serial, leader = self.begin("intent")
        arrived = self.way.stop("arrived", "update")
        self.change("intent", values=["10.0.1.1"])
        arrived.wait()
        leader.kill()
        arrived.lose()  # the name server never receives it
        self.check("intent", "10.0.1.1", serial + 1)
        leader.start(wait=True)

    def test_killed_between_call_and_result(self):
        serial, leader = self.begin("call")
        done = self.way.stop("done", "update")
        self.change("call", values=["10.0.1.1"])
        done.wait()
        leader.kill()
        done.lose()
        self.check("call", "10.0.1.1", serial + 1)
        leader.start(wait=True)

    def test_killed_between_result_and_commit(self):
        serial, leader = self.begin("result")
        others = [server for server in self.cluster.running() if server is not leader]
        done = self.way.stop("done", "update")
        self.change("result", values=["10.0.1.1"])
        done.wait()
        for server in others:
            server.pause()  # nothing can be committed
        ended = self.way.stop("ended", "update")
        done.go_on()
        ended.wait()  # the leader has read the response
        leader.kill()
        ended.go_on()
        for server in others:
            server.resume()
        self.check("result", "10.0.1.1", serial + 1)
        leader.start(wait=True)

    def test_killed_after_the_commit(self):
        serial, leader = self.begin("commit")
        done = self.way.stop("done", "update")
        self.change("commit", values=["10.0.1.1"])
        done.wait()
        looks = self.way.stop("arrived", "look")  # sent once the result is committed
        done.go_on()
        looks.wait()
        leader.kill()
        looks.lose()
        self.check("commit", "10.0.1.1", serial + 1)
        leader.start(wait=True)

    def test_paused_for_ten_seconds_it_goes_on_and_changes_nothing_more(self):
        serial, leader = self.begin("pause")
        arrived = self.way.stop("arrived", "update")
        self.change("pause", values=["10.0.1.1"])
        arrived.wait()
        leader.pause()
        since = time.monotonic()
        self.check("pause", "10.0.1.1", serial + 1)  # done by the next leader
        self.change("pause", values=["10.0.1.2"])
        self.check("pause", "10.0.1.2", serial + 2)
        time.sleep(max(0, PAUSE_S - (time.monotonic() - since)))
        leader.resume()
        done = self.way.stop("done", "update")
        arrived.go_on()  # the update from before the pause arrives only now
        done.wait()
        done.go_on()
        leader.wait_ready()
        self.check("pause", "10.0.1.2", serial + 2)

    def test_killed_or_paused_at_any_moment(self):
        serial, _ = self.begin("fate")
        for i in range(1, KILLS * Settings.rounds + 1):
            leader = self.cluster.leader()
            delay_s = self.rng.random() * 0.03
            timer = threading.Timer(delay_s, leader.kill if i % 3 else leader.pause)
            timer.start()
            self.change("fate", values=[f"10.0.1.{i}"])
            timer.join()
            self.has("fate", f"10.0.1.{i}")
            if leader.paused:
                leader.resume()
                leader.wait_ready()
            else:
                leader.start(wait=True)
            self.assertEqual(self.bind.serial(), serial + i, f"after a kill at {delay_s:.4f} s")
        self.says("fate", "Synced")


class Targets(RecordTest):
    """The name server fails."""

    def test_updates_without_an_answer_are_done_once(self):
        serial = self.bind.serial()
        steps = {"lost": "done", "spoilt": "done", "unheard": "arrived", "unanswered": "done"}
        ways = {name: self.enterContext(Way(self.bind.port)) for name in steps}
        stops = {name: ways[name].stop(step, "update") for name, step in steps.items()}
        for name, way in ways.items():
            self.create(name, way.server, "10.0.2.1")
        for stop in stops.values():
            stop.wait()
        stops["lost"].lose()
        stops["spoilt"].go_on(b"\x00\x05hello")
        self.says("unheard", "Unreachable")  # `unheard` and `unanswered` hang
        for name in steps:
            self.says(name, "Synced")
            self.assertEqual(self.bind.ask(f"{name}.{ZONE}"), ["10.0.2.1"])
        self.assertEqual(self.bind.serial(), serial + len(steps))
        late = ways["unheard"].stop("done", "update")
        stops["unheard"].go_on()  # the delayed update arrives
        late.wait()
        self.assertEqual(self.bind.serial(), serial + len(steps))

    def test_an_answer_that_is_lost_makes_nobodys_records_ours(self):
        self.bind.update(f"update add theirs.{ZONE} 300 A 10.9.9.9")
        with Way(self.bind.port) as way:
            done = way.stop("done", "update")
            self.create("theirs", way.server, "10.9.9.9")
            done.wait()
            done.lose()
            self.says("theirs", "NotOwned")
            self.call("DELETE", f"{PATH}/theirs")
            self.is_gone("theirs")
        self.assertEqual(self.bind.ask(f"theirs.{ZONE}"), ["10.9.9.9"])

    def test_servers_that_hang_refuse_or_talk_nonsense_are_told_and_hold_nobody_up(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        with Way(self.bind.port) as way:
            looks = way.stop("done", "look")
            self.create("hangs", "127.0.0.1:%d" % silent.getsockname()[1], "10.0.0.1")
            self.create("mad", way.server, "10.0.0.1")
            looks.wait()
            looks.go_on(b"\x00\x05hello")
            self.create("unsigned", self.server, "10.0.0.1", is_signed=False)
            self.create("well", self.server, "10.0.0.1")
            self.has("well", "10.0.0.1")
            told = {"unsigned": "Refused", "mad": "Refused", "hangs": "Unreachable"}
            for name, reason in told.items():
                self.says(name, reason)
                self.call("DELETE", f"{PATH}/{name}")
                self.is_gone(name)  # immediately: it created no records


if __name__ == "__main__":
    if not shutil.which("named") or not shutil.which("dig"):
        print("skipped: BIND is not installed: ./dev test installs it")
        sys.exit(SKIP)
    run_tests(__doc__)
