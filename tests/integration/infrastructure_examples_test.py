#!/usr/bin/env python3
"""Runs docs/examples/stack/run and docs/examples/self-healing-web/run and checks that the
documented steps happen in the documented order.

Usage: infrastructure_examples_test.py
"""
import re
import shutil
import sys
import unittest

from cluster import SKIP
from example import run_example
from nodes import skip_reason
from servers_test import can_create_namespaces

PROGRAMS = ("ansible-playbook", "redis-server", "haproxy", "named")
# The Stack's main dependency chain: each resource depends on the previous one.
CHAIN = ("network", "machine", "database", "web", "balancer", "backend", "record")


def timeline(output):
    """Parses a timeline into [(seconds, text)]."""
    return [(float(at), what) for at, what in re.findall(r"(?m)^ *(\d+\.\d+) s  (.*)$", output)]


def times_of(lines, pattern):
    """Returns {name: time of the first line that matches `pattern` with that name}."""
    found = [(re.fullmatch(pattern, what), at) for at, what in lines]
    return {match[1]: at for match, at in reversed(found) if match}


class InfrastructureExamples(unittest.TestCase):
    def run_example(self, name):
        output = run_example(name)
        print(output, file=sys.stderr)
        return output

    def test_stack_is_created_in_dependency_order_and_deleted_in_reverse(self):
        output = self.run_example("stack")
        up, _, rest = output.partition("deleting the Stack in reverse order")
        down, _, end = rest.partition("no resources of the Stack remain")
        ready = times_of(timeline(up), r"(\w+) Ready *")
        # The firewall rule is ready at once and progresses again when the machine appears, so the
        # example's polling can miss the first time that it is ready.
        self.assertIn("network", ready)
        self.assertEqual(sorted(CHAIN[1:], key=ready.get), [*CHAIN[1:]])
        self.assertIn("The shop is open", up)
        waiting = times_of(timeline(down), r"(\w+) Deleting waiting for \d+ dependent\(s\)")
        deleting = times_of(timeline(down), r"(\w+) Deleting *")
        self.assertIn("network", waiting, "the firewall rule is deleted last")
        seen = [part for part in reversed(CHAIN) if part in deleting]
        self.assertEqual(sorted(seen, key=deleting.get), seen)
        self.assertEqual(re.findall(r"(?m)^\S+/\S+", end), ["configmap/kube-root-ca.crt"])

    def test_failed_server_is_replaced_before_it_is_deleted(self):
        output = self.run_example("self-healing-web")
        old = re.search(r"(\S+) fails: ", output)[1]
        before, _, rest = output.partition(f"{old} fails: ")
        healing, _, end = rest.partition("requests during the replacement: ")
        serving = times_of(timeline(healing), r"(web-\w+)  \S+  Serving .*")
        (new,) = serving.keys() - times_of(timeline(before), r"(web-\w+)  .*").keys()
        gone_s = min(at for at, what in timeline(healing) if re.match("Servers ", what)
                     and old not in what)  # fmt: skip
        self.assertLessEqual(serving[new], gone_s)
        succeeded, failed = map(int, re.match(r"(\d+) succeeded, (\d+) failed", end).groups())
        self.assertGreater(succeeded, 0)
        self.assertEqual(failed, 0)
        address = dict(re.findall(r"(web-\w+)  (\S+)  Serving", output))
        named = re.findall(r"(?m)^[0-9.]+$", end)
        self.assertEqual(sorted(named), sorted(address[one] for one in address if one != old))


if __name__ == "__main__":
    reason = skip_reason()
    if not can_create_namespaces() or not all(map(shutil.which, PROGRAMS)):
        reason = reason or f"servers need root, ip, ssh and sshd; the rest {', '.join(PROGRAMS)}"
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    unittest.main(verbosity=2)
