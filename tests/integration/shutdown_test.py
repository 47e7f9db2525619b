#!/usr/bin/env python3
"""Tests that a server with a hung controller exits after SIGTERM.

Usage: shutdown_test.py [unittest arguments]
"""
import os
import unittest

from cluster import run_tests, wait_for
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


if __name__ == "__main__":
    run_tests(__doc__)
