#!/usr/bin/env python3
"""Checks that skipped and failed cases are never counted as passed."""
import unittest
import xml.etree.ElementTree

import tally


def count(status, output, extra=""):
    text = f'<testcase status="{status}">{extra}<system-out>{output}</system-out></testcase>'
    return tally.count_test(xml.etree.ElementTree.fromstring(text))


class TallyTest(unittest.TestCase):
    def test_skipped_unittest_cases_are_skipped(self):
        self.assertEqual(count("run", "Ran 5 tests in 1s\n\nOK (skipped=2)\n"), (3, 0, 2))
        self.assertEqual(count("run", "Ran 0 tests in 0s\n\nOK (skipped=1)\n"), (0, 0, 1))

    def test_skipped_cmocka_cases_are_skipped(self):
        output = "[  PASSED  ] 4 test(s).\n[  SKIPPED ] 1 test(s), listed below:\n"
        self.assertEqual(count("run", output), (4, 0, 1))

    def test_failures_and_errors_are_failed(self):
        output = "Ran 9 tests in 1s\n\nFAILED (failures=1, errors=2, skipped=3)\n"
        self.assertEqual(count("fail", output), (3, 3, 3))

    def test_a_program_that_fails_after_its_cases_passed_is_failed(self):
        self.assertEqual(count("fail", "[  PASSED  ] 4 test(s).\nLeakSanitizer"), (4, 1, 0))

    def test_a_program_without_a_summary_is_one_case(self):
        self.assertEqual(count("run", "ok"), (1, 0, 0))
        self.assertEqual(count("notrun", "", '<skipped message="SKIP_RETURN_CODE=77"/>'), (0, 0, 1))
        self.assertEqual(count("notrun", "", '<skipped message="no executable"/>'), (0, 1, 0))


if __name__ == "__main__":
    unittest.main()
