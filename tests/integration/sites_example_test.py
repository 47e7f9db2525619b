#!/usr/bin/env python3
"""docs/examples/sites/run, as its reader plays it: each promise is kept, in this order, and the
work of a site that is lost moves when its Placement says so.

Usage: sites_example_test.py
"""
import re
import sys
import unittest

import lan
from cluster import SKIP
from example import play
from nodes import why_not

AFTER_S = 30  # of the Placement, since the site was heard last
BEAT_S = 12  # so long may that have been
START_S = 30  # more than the others' new pods take
PROMISES = (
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
    def test_each_promise_is_kept(self):
        said = play("sites")
        print(said, file=sys.stderr)
        times = {what: float(at) for at, what in re.findall(r"(?m)^ *(\d+\.\d) s  (.+)$", said)}
        self.assertEqual([what for what in times if what in PROMISES], [*PROMISES], said)
        moved_s = times["the clouds run all nine"] - times["the datacenter is lost"]
        self.assertGreater(moved_s, AFTER_S - BEAT_S - 1)
        self.assertLess(moved_s, AFTER_S + START_S)
        self.assertRegex(said, r"(?m)^hello +3 .* True +\d+s", "how old the hall's part of it is")


if __name__ == "__main__":
    reason = why_not() or lan.why_not()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()  # its ports, its pods' and its cut are nobody else's
    unittest.main(verbosity=2)
