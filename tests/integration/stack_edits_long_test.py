#!/usr/bin/env python3
"""Tests that apply does what its saved plan says, in dependency order, in 300 random sequences of
edits to Stacks.

Usage: stack_edits_long_test.py [--seed N] [--long N] [unittest arguments]
"""
from cluster import Settings, run_tests
from stack_edits import StackEditsTest


class Edits(StackEditsTest):
    def test_apply_equals_the_saved_plan(self):
        self.check_sequences(300 * Settings.rounds)


if __name__ == "__main__":
    run_tests(__doc__)
