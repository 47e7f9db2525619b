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
    "each site runs two", "the headquarters know it", "and can look into them",
    "west is cut off",
    "west goes on by itself: it replaces a pod that ended",
    "the headquarters want nine now, and the others have their part",
    "west labels the application for itself", "west is back",
    "the headquarters know how it is", "it runs three, as they want",
    "the pod that ran before the cut still runs", "and west's own label is still there",
    "the hall is lost", "the headquarters miss it",
    "the clouds run all nine", "the headquarters know that nothing is missing",
    "the clouds run none",
)  # fmt: skip


class SitesExample(unittest.TestCase):
    def test_documented_steps_happen_in_order(self):
        output = run_example("sites")
        print(output, file=sys.stderr)
        times = {what: float(at) for at, what in re.findall(r"(?m)^ *(\d+\.\d) s  (.+)$", output)}
        self.assertEqual([what for what in times if what in STEPS], [*STEPS], output)
        moved_s = times["the clouds run all nine"] - times["the hall is lost"]
        self.assertGreater(moved_s, AFTER_S - HEARTBEAT_S - 1)
        self.assertLess(moved_s, AFTER_S + START_S)
        self.assertRegex(output, r"(?m)^hello +3 .* True +\d+s", "the age of the lost site's status")


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()  # isolates its ports, pods and partition
    unittest.main(verbosity=2)
