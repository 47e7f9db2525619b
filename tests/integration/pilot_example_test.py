#!/usr/bin/env python3
"""Runs docs/examples/pilot/run, which checks each of its steps, with only the tutti site.
pilot_kubernetes_test.py adds the Kubernetes site.

Usage: pilot_example_test.py
"""
import sys
import unittest

import lan
from cluster import SKIP
from example import run_example
from nodes import skip_reason


class PilotExample(unittest.TestCase):
    def test_from_the_import_to_the_kpis(self):
        output = run_example("pilot", TUTTI_EXAMPLE_KUBERNETES="no")
        print(output, file=sys.stderr)
        self.assertRegex(output, r"(?m)^change-failure-rate +ChangeFailureRate +25% +4 .* Missed")


def main(reason=""):
    reason = reason or skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()  # isolates its ports and pods
    unittest.main(verbosity=2)


if __name__ == "__main__":
    main()
