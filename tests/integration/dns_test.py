#!/usr/bin/env python3
"""Tests record sets against a real BIND: the zone follows the objects, drift is repaired, and
records that tutti does not own stay unchanged.

Usage: dns_test.py [unittest arguments]
"""
import os
import re
import shutil
import subprocess
import sys
import unittest

from bind import PATH, ZONE, RecordTest
from cluster import ROOT, SKIP, programs, run_tests, wait_for

EXAMPLE = f"{ROOT}/docs/examples/dns"


class RecordSets(RecordTest):
    @classmethod
    def setUpClass(cls):
        """Starts the example alongside the tests, because a repair takes half a minute."""
        super().setUpClass()
        cls.example = cls.enterClassContext(subprocess.Popen(
            [f"{EXAMPLE}/run"], env=dict(os.environ, TUTTI_BUILD=programs()), text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT))  # fmt: skip

    def kubectl(self, *words, stdin=None):
        done = subprocess.run(
            ["kubectl", "--kubeconfig", f"{self.cluster.dir}/admin.kubeconfig", "--cache-dir",
             f"{self.cluster.dir}/cache", *words],
            input=stdin, capture_output=True, text=True, timeout=60,
        )  # fmt: skip
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    @unittest.skipUnless(shutil.which("kubectl"), "kubectl is not installed")
    def test_kubectl_applies_records_and_what_others_change_comes_back(self):
        with open(f"{EXAMPLE}/records.yaml", encoding="utf-8") as file:
            objects = file.read().replace("127.0.0.1:15353", self.server)
        self.assertIn("dnsrecordset.dns.tutti.dev/www created",
                      self.kubectl("apply", "-f", "-", stdin=objects))  # fmt: skip
        self.has("www", "10.0.0.1", "10.0.0.2")
        self.kubectl("wait", "dnsrecordset/www", "--for=condition=Ready", "--timeout=30s")
        self.create("told", self.server, "10.0.0.3")
        self.change("told", driftPolicy="Report")
        self.knows("told", "10.0.0.3")
        self.bind.update(f"update delete told.{ZONE} A\nupdate add told.{ZONE} 300 A 10.6.6.6")
        self.bind.update(f"update delete www.{ZONE} A\nupdate add www.{ZONE} 60 A 10.6.6.6")
        self.has("www", "10.0.0.1", "10.0.0.2")
        self.says("told", "Drifted")
        wait_for("the drift is reported", lambda: self.cluster.drift() == {
            "DNSRecordSet/told": {"values": ('["10.6.6.6"]', '["10.0.0.3"]')}})  # fmt: skip
        self.kubectl("apply", "-f", "-", stdin=objects.replace(", 10.0.0.2]", "]"))
        self.has("www", "10.0.0.1")
        self.kubectl("delete", "dnsrecordset/www")
        self.has("www")

    def test_records_of_others_are_left_alone_until_they_may_be_adopted(self):
        self.create("taken", self.server, "10.0.0.7")
        self.says("taken", "NotOwned")
        self.assertEqual(self.bind.ask(f"taken.{ZONE}"), ["10.9.9.9"])
        self.change("taken", adopt=True, deletionPolicy="Retain")
        self.has("taken", "10.0.0.7")
        self.call("DELETE", f"{PATH}/taken")
        self.is_gone("taken")
        self.assertEqual(self.bind.ask(f"taken.{ZONE}"), ["10.0.0.7"])

    def test_texts_are_replaced_and_removed_however_they_are_cut_or_encoded(self):
        theirs = {"cut": '"aa" "bb"', "bytes": r'"\255\000"', "same": '"ne" "w"'}
        self.bind.update("\n".join(f"update add {name}.{ZONE} 300 TXT {text}"
                                   for name, text in theirs.items()))  # fmt: skip
        for name in theirs:
            self.create(name, self.server, "new", type="TXT", adopt=True)
        for name in theirs:
            self.knows(name, "new")
            self.call("DELETE", f"{PATH}/{name}")
            self.is_gone(name)
            self.assertEqual(self.bind.ask(f"{name}.{ZONE}", "TXT"), [])

    def test_a_delegation_and_its_glue_are_made_changed_and_removed(self):
        child = f"child.{ZONE}"
        self.create("child", self.server, "NS.Other.test.", type="NS")
        self.knows("child", "ns.other.test.")
        self.change("child", values=["ns.child"])
        self.create("ns.child", self.server, "10.0.0.53")
        self.knows("child", f"ns.{child}.")
        self.knows("ns.child", "10.0.0.53")
        self.change("ns.child", values=["10.0.0.54"])
        self.knows("ns.child", "10.0.0.54")
        self.assertEqual(self.bind.referral(child), ["10.0.0.54", f"ns.{child}."])
        for name, left in ("ns.child", [f"ns.{child}."]), ("child", []):
            self.call("DELETE", f"{PATH}/{name}")
            self.is_gone(name)
            self.assertEqual(self.bind.referral(child), left)

    def test_the_example_runs_as_its_reader_plays_it(self):
        said, _ = self.example.communicate(timeout=240)
        self.assertEqual(self.example.returncode, 0, said)
        answers = re.findall(r"(?m)^[\d.]+$", said)
        ours = ["10.0.0.1", "10.0.0.2"]
        self.assertEqual([sorted(answers[:2]), answers[2], sorted(answers[3:5])],
                         [ours, "192.0.2.66", ours], said)  # fmt: skip
        self.assertIn("Repaired", said)


if __name__ == "__main__":
    if not shutil.which("named") or not shutil.which("dig"):
        print("skipped: BIND is not installed: ./dev test installs it")
        sys.exit(SKIP)
    run_tests(__doc__)
