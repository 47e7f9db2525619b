"""Runs docs/examples/order/run: each order is paid exactly once although the leader is killed, and
the declined order is not paid.
"""

import shutil
import unittest

from example import run_example


class OrderExample(unittest.TestCase):
    def test_each_order_is_paid_once(self):
        output = run_example("order")
        self.assertRegex(output, r"payments made: 3\b")
        for name, phase in (
            ("first", "Succeeded"), ("second", "Failed"), ("third", "Succeeded"),
            ("fourth", "Succeeded"),
        ):  # fmt: skip
            self.assertRegex(output, rf"(?m)^{name} +order +{phase}\b")
        if shutil.which("aws"):
            self.assertRegex(output, r'"nextState": "Approve"')


if __name__ == "__main__":
    unittest.main()
