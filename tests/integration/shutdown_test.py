#!/usr/bin/env python3
"""Tests that a server or an agent with a hung thread exits after SIGTERM.

Usage: shutdown_test.py [unittest arguments]
"""
import os
import pathlib
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from quarantine_test import CrashingCluster


@unittest.skipIf(os.environ.get("TT_SANITIZED"), "the sanitizer intercepts the injection")
class Shutdown(unittest.TestCase):
    def test_a_hung_controller_does_not_prevent_the_exit(self):
        with CrashingCluster(1) as cluster:
            (server,) = cluster.first
            cluster.arm("h")
            cluster.create("poison")
            wait_for("the controller hangs", lambda: not os.path.exists(cluster.trigger))
            self.assertEqual(server.stop(), os.EX_SOFTWARE)
            self.assertIn("shutdown timed out", server.tail())
            self.assertNotIn('"mod":"server","msg":"stopped"', server.log())
            server.start(wait=True)
            wait_for("the reconciliation", lambda: cluster.is_reconciled("poison"))
            self.assertEqual(server.stop(), 0)

    def test_a_hung_thread_does_not_prevent_the_exit_of_an_agent(self):
        cluster = self.enterContext(Cluster(1))
        cluster.issue("agent", "n1")
        aliases = f"{cluster.dir}/aliases"
        os.mkfifo(aliases)  # blocks the lookup of a host name without dots
        agent = cluster.spawn(
            ["env", f"HOSTALIASES={aliases}", f"{cluster.build}/tuttid", "agent", "--name", "n1",
             "--server", "https://hung:6443", "--cert", f"{cluster.pki}/n1.crt",
             "--key", f"{cluster.pki}/n1.key", "--ca", f"{cluster.pki}/ca.crt",
             "--data-dir", f"{cluster.dir}/n1", "--listen", "127.0.0.1:0",
             "--pod-network", "runtime", "--runtime-endpoint", f"unix://{cluster.dir}/no-runtime"],
            f"{cluster.dir}/n1.log")  # fmt: skip
        with open(aliases, "wb"):  # waits for the lookup
            log = pathlib.Path(f"{cluster.dir}/n1.log")
            wait_for("the agent starts", lambda: "agent started" in log.read_text())
            agent.terminate()
            self.assertEqual(agent.wait(HANG_S), os.EX_SOFTWARE)


if __name__ == "__main__":
    run_tests(__doc__)
