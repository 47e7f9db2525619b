#!/usr/bin/env python3
"""Runs docs/examples/office-hours/run: a week of a Schedule on a simulated clock.

Usage: office_hours_example_test.py
"""
import glob
import os
import re
import sys
import unittest

from cluster import SKIP
from example import run_example


class OfficeHoursExample(unittest.TestCase):
    def test_week_is_ready_every_morning_and_saves_70_percent(self):
        output = run_example("office-hours")
        for day in ("Mon", "Tue", "Wed", "Thu", "Fri"):
            self.assertRegex(output, rf"(?m)^{day} 08:00:\d\d  everything is ready$")
            for hour, phase, order in ((7, "Running", "database app web"),
                                       (18, "Stopped", "web app database")):  # fmt: skip
                tiers = re.findall(rf"(?m)^{day} {hour:02}:\S+  (\w+) +{phase}$", output)
                self.assertEqual(" ".join(tiers), order, output)
        self.assertEqual(len(re.findall(r"(?m)^\S+ +50\.\d+ h +50\.\d+ h$", output)), 3, output)
        self.assertEqual(len(re.findall(r"(?m)% +Schedule/office-hours$", output)), 4, output)
        self.assertRegex(output, r"(?m)^saved 70\.\d+ %")


if __name__ == "__main__":
    if os.geteuid() != 0 or not glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1"):
        print("skipped: the example needs root and the package faketime")
        sys.exit(SKIP)
    unittest.main(verbosity=2)
