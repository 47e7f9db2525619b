#!/usr/bin/env python3
"""Runs docs/examples/sites/run and checks that the documented steps happen in order and that the
workload of a lost site moves after the delay set in its Placement.

Usage: sites_example_test.py
"""
import re
import sys
import unittest

import lan
from cluster import SKIP
from example import run_example
from nodes import skip_reason

AFTER_S = 30  # the Placement's delay, counted from the last heartbeat
HEARTBEAT_S = 12  # maximum age of the last heartbeat
START_S = 30  # upper bound for starting the new pods at the other sites
STEPS = (
    "each site runs two", "the hub reports the placement", "the hub can list pods at all sites",
    "west is cut off",
    "west replaces a deleted pod on its own",
    "the hub scales to nine; the other sites follow",
    "west labels the application for itself", "west is back",
    "the hub has the status of west", "west runs the desired three",
    "the pod that ran before the cut still runs", "and west's own label is still there",
    "the datacenter is lost", "the hub marks it unreachable",
    "the clouds run all nine", "the hub reports the failover",
    "the clouds run none",
)  # fmt: skip


class SitesExample(unittest.TestCase):
    def test_documented_steps_happen_in_order(self):
        output = run_example("sites")
        print(output, file=sys.stderr)
        times = {what: float(at) for at, what in re.findall(r"(?m)^ *(\d+\.\d) s  (.+)$", output)}
        self.assertEqual([what for what in times if what in STEPS], [*STEPS], output)
        moved_s = times["the clouds run all nine"] - times["the datacenter is lost"]
        self.assertGreater(moved_s, AFTER_S - HEARTBEAT_S - 1)
        self.assertLess(moved_s, AFTER_S + START_S)
        self.assertRegex(output, r"(?m)^hello +3 .* True +\d+s", "age of the lost site's status")


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()  # isolates its ports, pods and partition
    unittest.main(verbosity=2)
