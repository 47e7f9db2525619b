#!/usr/bin/env python3
"""Tests record sets against a real BIND: the zone follows the objects, drift is repaired, and
records that tutti does not own stay unchanged.

Usage: dns_test.py [unittest arguments]
"""
import os
import re
import shutil
import socketserver
import subprocess
import sys
import threading
import unittest

from bind import PATH, ZONE, RecordTest
from cluster import HANG_S, ROOT, SKIP, programs, run_tests, wait_for
from deputy import MERGE, config_map, stack

EXAMPLE = f"{ROOT}/docs/examples/dns"


class EmptyZone(socketserver.StreamRequestHandler):
    """Records the first message of each connection, and responds to each without records."""

    def handle(self):
        messages = iter(lambda: self.rfile.read(int.from_bytes(self.rfile.read(2))), b"")
        for i, message in enumerate(messages):
            self.server.first_messages += [message] if i == 0 else []
            self.server.is_written |= b"payload" in message
            end = message.index(b"\0", 12) + 5  # of the question
            response = (message[:2] + bytes([message[2] | 0x84, 0, 0, 1]) + bytes(6)
                        + message[12:end])  # fmt: skip
            self.wfile.write(len(response).to_bytes(2) + response)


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
            input=stdin, capture_output=True, text=True, timeout=HANG_S,
        )  # fmt: skip
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    @unittest.skipUnless(shutil.which("kubectl"), "kubectl is not installed")
    def test_kubectl_applies_records_and_drift_is_repaired(self):
        with open(f"{EXAMPLE}/records.yaml", encoding="utf-8") as file:
            objects = file.read().replace("127.0.0.1:15353", self.server)
        self.assertIn("dnsrecordset.dns.tutti.dev/www created",
                      self.kubectl("apply", "-f", "-", stdin=objects))  # fmt: skip
        self.wait_values("www", "10.0.0.1", "10.0.0.2")
        self.kubectl("wait", "dnsrecordset/www", "--for=condition=Ready", f"--timeout={HANG_S}s")
        self.create("report", self.server, "10.0.0.3")
        self.change("report", driftPolicy="Report")
        self.wait_applied("report", "10.0.0.3")
        self.bind.update(f"update delete report.{ZONE} A\nupdate add report.{ZONE} 300 A 10.6.6.6")
        self.bind.update(f"update delete www.{ZONE} A\nupdate add www.{ZONE} 60 A 10.6.6.6")
        self.wait_values("www", "10.0.0.1", "10.0.0.2")
        self.wait_reason("report", "Drifted")
        wait_for("the drift is reported", lambda: self.cluster.drift() == {
            "DNSRecordSet/report": {"values": ('["10.6.6.6"]', '["10.0.0.3"]')}})  # fmt: skip
        self.cluster.ctl("drift", "--repair")
        self.wait_applied("report", "10.0.0.3")
        wait_for("no drift is left", lambda: "No drift" in self.cluster.ctl("drift", code=None))
        self.kubectl("apply", "-f", "-", stdin=objects.replace(", 10.0.0.2]", "]"))
        self.wait_values("www", "10.0.0.1")
        self.kubectl("delete", "dnsrecordset/www")
        self.wait_values("www")

    def test_records_of_others_are_unchanged_until_adopted(self):
        self.create("taken", self.server, "10.0.0.7")
        self.wait_reason("taken", "NotOwned")
        self.assertEqual(self.bind.query(f"taken.{ZONE}"), ["10.9.9.9"])
        self.change("taken", adopt=True, deletionPolicy="Retain")
        self.wait_values("taken", "10.0.0.7")
        self.call("DELETE", f"{PATH}/taken")
        self.wait_deleted("taken")
        self.assertEqual(self.bind.query(f"taken.{ZONE}"), ["10.0.0.7"])

    def test_a_rollback_and_a_rename_keep_adopted_records(self):
        def record(resource, name, adopt=True):
            spec = {"zone": ZONE, "name": name, "type": "A", "values": ["10.0.0.8"], "adopt": adopt,
                    "server": self.server, "tsigSecretRef": {"name": "zone-key"}}  # fmt: skip
            return {"name": resource, "object": {
                "apiVersion": "dns.tutti.dev/v1", "kind": "DNSRecordSet",
                "metadata": {"name": resource}, "spec": spec}}  # fmt: skip

        def update(text, *resources):
            self.call("PATCH", f"{stacks}/s", {"spec": {"resources": resources}}, MERGE)
            wait_for(text, lambda: text in str(self.call("GET", f"{stacks}/s")["status"]))

        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        old, new = record("old", "renamed", False), record("new", f"renamed.{ZONE}.")
        invalid = config_map("invalid", dependsOn=["legacy", "fresh"])
        invalid["object"]["metadata"]["labels"] = {"a": "${fresh.metadata.uid} is invalid"}
        self.bind.update(f"update add legacy.{ZONE} 300 A 10.0.0.9")
        self.call("POST", stacks, stack("s", old), code=201)
        update("'lastReadyGeneration': 1", old)
        update("'lastReadyGeneration': 2", new)
        update("RolledBack", new, record("legacy", "legacy"), record("fresh", "fresh"), invalid)
        for name in "old", "legacy", "fresh":
            self.wait_deleted(name)
        found = [self.bind.query(f"{name}.{ZONE}") for name in ("renamed", "legacy", "fresh")]
        self.assertEqual(found, [["10.0.0.8"], ["10.0.0.8"], []])
        self.call("DELETE", f"{stacks}/s")
        self.wait_values("renamed")

    def test_only_a_name_server_receives_arbitrary_bytes(self):
        server = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), EmptyZone))
        server.first_messages, server.is_written = [], False
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        address = f"127.0.0.1:{server.server_address[1]}"
        self.call("POST", "/api/v1/namespaces/default/secrets", {
            "metadata": {"name": "crafted"},
            "stringData": {"keyname": r"\013\010payload\013\010", "secret": "AAAA"}}, code=201)
        self.create("key", address, "10.0.0.1", is_signed=False, tsigSecretRef={"name": "crafted"})
        wait_for("the rejection", lambda: server.first_messages
                 or "only letters" in str(self.call("GET", f"{PATH}/key")))  # fmt: skip
        self.assertEqual(server.first_messages, [])
        self.create("text", address, "payload", is_signed=False, type="TXT")
        wait_for("the update", lambda: server.is_written)
        self.assertFalse([message for message in server.first_messages if b"payload" in message])
        for name in "key", "text":
            self.change(name, deletionPolicy="Retain")
            self.call("DELETE", f"{PATH}/{name}")

    def test_a_tenant_reaches_only_allowed_networks(self):
        path = PATH.replace("/default/", "/team/")
        self.call("POST", "/api/v1/namespaces", {"metadata": {
            "name": "team", "annotations": {"tutti.dev/tenants": "true"}}}, code=201)  # fmt: skip

        def outcome(name, host):
            self.call("POST", path, {"metadata": {"name": name}, "spec": {
                "zone": ZONE, "name": "ns", "type": "A", "values": ["10.0.0.1"],
                "server": f"{host}:{self.bind.port}"}}, code=201)  # fmt: skip
            return wait_for("the outcome", lambda: re.search(
                "allowed-networks|returned REFUSED", str(self.call("GET", f"{path}/{name}"))))[0]

        for i, host in enumerate(("127.0.0.1", "localhost", "0.0.0.0", "192.0.2.1")):
            self.assertEqual(outcome(f"denied-{i}", host), "allowed-networks")
        for networks, code in ("everything", 422), ("public,127.0.0.1/32", 200):
            self.call("PATCH", "/api/v1/namespaces/team",
                      {"metadata": {"annotations": {"tutti.dev/allowed-networks": networks}}},
                      {"Content-Type": "application/merge-patch+json"}, code)  # fmt: skip
        self.assertEqual(outcome("allowed", "127.0.0.1"), "returned REFUSED")  # it is unsigned

    def test_txt_records_are_replaced_and_removed_in_any_encoding(self):
        existing = {"cut": '"aa" "bb"', "bytes": r'"\255\000"', "same": '"ne" "w"'}
        self.bind.update("\n".join(f"update add {name}.{ZONE} 300 TXT {text}"
                                   for name, text in existing.items()))  # fmt: skip
        for name in existing:
            self.create(name, self.server, "new", type="TXT", adopt=True)
        for name in existing:
            self.wait_applied(name, "new")
            self.call("DELETE", f"{PATH}/{name}")
            self.wait_deleted(name)
            self.assertEqual(self.bind.query(f"{name}.{ZONE}", "TXT"), [])

    def test_delegation_and_glue_are_created_changed_and_removed(self):
        child = f"child.{ZONE}"
        self.create("child", self.server, "NS.Other.test.", type="NS")
        self.wait_applied("child", "ns.other.test.")
        self.change("child", values=["ns.child"])
        self.create("ns.child", self.server, "10.0.0.53")
        self.wait_applied("child", f"ns.{child}.")
        self.wait_applied("ns.child", "10.0.0.53")
        self.change("ns.child", values=["10.0.0.54"])
        self.wait_applied("ns.child", "10.0.0.54")
        self.assertEqual(self.bind.referral(child), ["10.0.0.54", f"ns.{child}."])
        for name, left in ("ns.child", [f"ns.{child}."]), ("child", []):
            self.call("DELETE", f"{PATH}/{name}")
            self.wait_deleted(name)
            self.assertEqual(self.bind.referral(child), left)

    def test_working_example(self):
        output, _ = self.example.communicate(timeout=240)
        self.assertEqual(self.example.returncode, 0, output)
        answers = re.findall(r"(?m)^[\d.]+$", output)
        expected = ["10.0.0.1", "10.0.0.2"]
        self.assertEqual([sorted(answers[:2]), answers[2], sorted(answers[3:5])],
                         [expected, "192.0.2.66", expected], output)  # fmt: skip
        self.assertIn("Repaired", output)


if __name__ == "__main__":
    if not shutil.which("named") or not shutil.which("dig"):
        print("skipped: BIND is not installed: ./dev test installs it")
        sys.exit(SKIP)
    run_tests(__doc__)
