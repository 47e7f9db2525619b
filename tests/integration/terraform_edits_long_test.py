#!/usr/bin/env python3
"""Tests that tutti and terraform create, update, replace and delete the same resources in 50
random edit sequences, and that each apply does what its saved plan said.

Usage: terraform_edits_long_test.py [--seed N] [--long N] [unittest arguments]
"""
from cluster import Settings, run_tests
from terraform_edits import EditsTest


class Edits(EditsTest):
    def test_random_edits_match_terraform(self):
        self.compare(50 * Settings.rounds)


if __name__ == "__main__":
    run_tests(__doc__)
