"""Runs docs/examples/choreography/run: every order completes once although the leader is killed."""

import unittest

from example import run_example


class ChoreographyExample(unittest.TestCase):
    def test_each_order_completes_once(self):
        self.assertIn("shipped: 16, declined: 4, invoices: 16", run_example("choreography"))


if __name__ == "__main__":
    unittest.main()
