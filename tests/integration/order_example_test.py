"""Runs docs/examples/order/run: each order is paid exactly once although the leader is killed, and
the declined order is not paid.
"""

import shutil
import unittest

from example import play


class OrderExample(unittest.TestCase):
    def test_each_order_is_paid_once(self):
        said = play("order")
        self.assertRegex(said, r"payments made: 3\b")
        for name, phase in (
            ("first", "Succeeded"), ("second", "Failed"), ("third", "Succeeded"),
            ("fourth", "Succeeded"),
        ):  # fmt: skip
            self.assertRegex(said, rf"(?m)^{name} +order +{phase}\b")
        if shutil.which("aws"):
            self.assertRegex(said, r'"nextState": "Approve"')


if __name__ == "__main__":
    unittest.main()
