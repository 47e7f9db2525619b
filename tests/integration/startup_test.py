#!/usr/bin/env python3
"""Tests that a server accepts relative paths, and reports a failed start without crashing.

Usage: startup_test.py [unittest arguments]
"""
import os
import pathlib
import signal
import unittest

from cluster import Cluster, run_tests, wait_for

SERVERS = "/apis/infra.tutti.dev/v1/namespaces/default/servers"


class Startup(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1, options=["--api-threads", "2"]))
        self.server = self.cluster.first[0]
        self.server.stop()

    def test_missing_ca_key_is_reported(self):
        self.server.options = ["--ca-key", "missing.key"]
        self.server.start()
        self.assertGreater(self.server.wait_exit(), 0)
        self.assertRegex(self.server.log(), "tuttid server: .*missing.key")

    def test_descriptor_exhaustion_is_reported(self):
        self.server.options = ["--api-threads", "64"]
        for limit in range(120, 126):  # each limit fails at a different step of an API thread
            self.server.start(["prlimit", f"--nofile={limit}"])
            self.assertGreater(self.server.wait_exit(), 0)
            self.assertIn("Too many open files", self.server.log().splitlines()[-1])

    def test_relative_paths_are_accepted(self):
        root = pathlib.Path(self.cluster.dir)
        (root / "providers").mkdir(0o755)
        (root / "providers/fixed").touch(0o755)
        (root / "providers/fixed").write_text('#!/bin/sh\necho \'{"address": "10.0.0.7"}\'\n')
        (root / "server.conf").write_text("providers = providers\n")
        self.server.options = ["--config", "server.conf"]
        command = self.server.command()
        for option in ("--data-dir", "--cert", "--key", "--ca", "--ca-key", "--encryption-key"):
            path = command[command.index(option) + 1]
            self.server.options += [option, os.path.relpath(path, root)]
        self.server.start(["env", f"--chdir={root}"], wait=True)
        server = {"metadata": {"name": "one"}, "spec": {"provider": "fixed"}}
        self.cluster.call("POST", SERVERS, server, codes=(201,))
        wait_for("the address", lambda: "10.0.0.7" in str(self.cluster.call("GET", SERVERS)))


class Harness(unittest.TestCase):
    def test_crash_before_a_restart_fails_the_test(self):
        with self.assertRaisesRegex(AssertionError, "died of SIGABRT"), Cluster(1) as cluster:
            (server,) = cluster.first
            server.process.send_signal(signal.SIGABRT)
            server.wait_exit()
            server.start()


if __name__ == "__main__":
    run_tests(__doc__)
