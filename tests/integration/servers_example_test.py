#!/usr/bin/env python3
"""docs/examples/servers/run, as its reader plays it: a machine that is killed comes back, and goes
with its object.

Usage: servers_example_test.py
"""
import re
import sys
import unittest

from cluster import SKIP
from example import play
from servers_test import can_make_namespaces


class ServersExample(unittest.TestCase):
    def test_a_machine_that_is_killed_comes_back_and_goes_with_its_object(self):
        said = play("servers")
        before, _, after = said.partition("killing the machine")
        for part in (before, after):
            self.assertRegex(part, r"(?m)^\$ log_in hostname\nweb-1$")
        reasons = re.findall(r"(?m)^\S+ +(?:Normal|Warning) +(\w+) +Server/web-1 ", after)
        self.assertIn("Created", reasons)
        self.assertIn("Repaired", reasons)
        self.assertTrue(said.rstrip().endswith("server.infra.tutti.dev/web-1 deleted from default"))


if __name__ == "__main__":
    if not can_make_namespaces():
        print("skipped: servers need root, ip, ssh and sshd")
        sys.exit(SKIP)
    unittest.main(verbosity=2)
