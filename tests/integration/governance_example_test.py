#!/usr/bin/env python3
"""Runs docs/examples/governance/run, which checks each of its steps.

Usage: governance_example_test.py
"""
import sys
import unittest

import lan
import nodes
import postgres
from cluster import SKIP
from example import run_example


class GovernanceExample(unittest.TestCase):
    def test_every_step_has_its_documented_outcome(self):
        output = run_example("governance")
        for expected in ("owner=payments", "\n0 requests failed", "bucket-private", "alice"):
            self.assertIn(expected, output)


if __name__ == "__main__":
    reason = nodes.skip_reason() or lan.skip_reason() or postgres.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    unittest.main(verbosity=2)
