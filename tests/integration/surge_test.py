"""Runs docs/examples/surge: real load from zero pods to many and back."""
import os
import signal
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(1, os.path.join(sys.path[0], "../../docs/examples/surge"))

import lan  # noqa: E402
from cluster import SKIP, run_tests  # noqa: E402
from nodes import skip_reason  # noqa: E402
from surge import Surge, play  # noqa: E402


class SurgeTest(unittest.TestCase):
    def test_no_request_fails(self):
        with Surge() as surge:
            self.assertEqual(play(surge).failed, [])


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    lan.enter()
    run_tests(__doc__)
