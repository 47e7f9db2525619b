#!/usr/bin/env python3
"""Runs docs/examples/pilot/run with a tutti site and a Kubernetes site.

Usage: pilot_kubernetes_test.py
"""
import sys
import unittest

from example import run_example
from kube_peer import find_programs
from kube_site import MISSING
from pilot_example_test import main


class PilotWithKubernetes(unittest.TestCase):
    def test_only_good_commits_reach_kubernetes(self):
        output = run_example("pilot")
        print(output, file=sys.stderr)
        for step in ("simulated kubelet", "kubernetes runs the change",
                     "the bad commit has not reached kubernetes"):  # fmt: skip
            self.assertIn(step, output)


if __name__ == "__main__":
    main("" if find_programs() else MISSING)
