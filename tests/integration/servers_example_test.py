#!/usr/bin/env python3
"""Runs docs/examples/servers/run: a killed machine is recreated, and is deleted with its object.

Usage: servers_example_test.py
"""
import re
import sys
import unittest

from cluster import SKIP
from example import run_example
from servers_test import can_create_namespaces


class ServersExample(unittest.TestCase):
    def test_killed_machine_is_recreated_and_deleted_with_its_object(self):
        output = run_example("servers")
        before, _, after = output.partition("killing the machine")
        for part in (before, after):
            self.assertRegex(part, r"(?m)^\$ log_in hostname\nweb-1$")
        reasons = re.findall(r"(?m)^\S+ +(?:Normal|Warning) +(\w+) +Server/web-1 ", after)
        self.assertIn("Created", reasons)
        self.assertIn("Repaired", reasons)
        self.assertEqual(output.rstrip().splitlines()[-1],
                         "server.infra.tutti.dev/web-1 deleted from default")  # fmt: skip


if __name__ == "__main__":
    if not can_create_namespaces():
        print("skipped: servers need root, ip, ssh and sshd")
        sys.exit(SKIP)
    unittest.main(verbosity=2)
