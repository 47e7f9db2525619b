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
from example import play
from nodes import why_not
from servers_test import can_make_namespaces

PROGRAMS = ("ansible-playbook", "redis-server", "haproxy", "named")
# The Stack's main dependency chain: each resource depends on the previous one.
PARTS = ("network", "machine", "database", "web", "balancer", "backend", "record")


def told(said):
    """Parses a timeline into [(seconds, text)]."""
    return [(float(at), what) for at, what in re.findall(r"(?m)^ *(\d+\.\d+) s  (.*)$", said)]


def times_of(lines, pattern):
    """Returns {name: time of the first line that matches `pattern` with that name}."""
    found = [(re.fullmatch(pattern, what), at) for at, what in lines]
    return {fit[1]: at for fit, at in reversed(found) if fit}


class InfrastructureExamples(unittest.TestCase):
    def play(self, name):
        said = play(name)
        print(said, file=sys.stderr)
        return said

    def test_a_stack_comes_up_in_the_order_of_its_needs_and_goes_in_reverse(self):
        up, _, rest = self.play("stack").partition("down, in reverse")
        down, _, end = rest.partition("nothing is left of it")
        ready = times_of(told(up), r"(\w+) Ready *")
        # The firewall rule is ready at once and progresses again when the machine appears, so the
        # example's polling can miss the first time that it is ready.
        self.assertIn("network", ready)
        self.assertEqual(sorted(PARTS[1:], key=ready.get), [*PARTS[1:]])
        self.assertIn("The shop is open", up)
        waiting = times_of(told(down), r"(\w+) Deleting waits for .*")
        going = times_of(told(down), r"(\w+) Deleting *")
        self.assertIn("network", waiting, "it goes last")
        seen = [part for part in reversed(PARTS) if part in going]
        self.assertEqual(sorted(seen, key=going.get), seen)
        self.assertEqual(re.findall(r"(?m)^\S+/\S+", end), ["configmap/kube-root-ca.crt"])

    def test_a_failed_server_is_replaced_and_goes_last(self):
        said = self.play("self-healing-web")
        old = re.search(r"(\S+) fails: ", said)[1]
        before, _, rest = said.partition(f"{old} fails: ")
        healing, _, end = rest.partition("requests meanwhile: ")
        serving = times_of(told(healing), r"(web-\w+)  \S+  Serving .*")
        (new,) = serving.keys() - times_of(told(before), r"(web-\w+)  .*").keys()
        gone_s = min(at for at, what in told(healing) if re.match("Servers ", what)
                     and old not in what)  # fmt: skip
        self.assertLessEqual(serving[new], gone_s)
        answered, failed = map(int, re.match(r"(\d+) answered, (\d+) failed", end).groups())
        self.assertGreater(answered, 0)
        self.assertEqual(failed, 0)
        address = dict(re.findall(r"(web-\w+)  (\S+)  Serving", said))
        named = re.findall(r"(?m)^[0-9.]+$", end)
        self.assertEqual(sorted(named), sorted(address[one] for one in address if one != old))


if __name__ == "__main__":
    reason = why_not()
    if not can_make_namespaces() or not all(map(shutil.which, PROGRAMS)):
        reason = reason or f"servers need root, ip, ssh and sshd; the rest {', '.join(PROGRAMS)}"
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    unittest.main(verbosity=2)
