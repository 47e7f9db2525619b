#!/usr/bin/env python3
"""Tests wrong clocks and long outages, with libfaketime.

Usage: clocks_test.py [--seed N] [unittest arguments]
"""
import glob
import json
import os
import re
import subprocess
import time
import unittest
from unittest import mock

from cluster import HANG_S, Cluster, free_ports, preload, run_tests, wait_for
from identity_test import NODES, Agent
from operator_errors_test import workload
from restore_test import create
from security_test import openssl

LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
REISSUE = "/tutti/v1/certificates/reissue"
FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
NO_CHECK_TIME = 0x200000  # X509_V_FLAG_NO_CHECK_TIME


def clock(offset):
    """Returns a context in which new processes have a wall clock that is off by `offset`."""
    return mock.patch.dict(os.environ, LD_PRELOAD=preload(FAKETIME[0]), FAKETIME=offset,
                           FAKETIME_DONT_FAKE_MONOTONIC="1")  # fmt: skip


def read(path):
    with open(path, encoding="ascii") as handle:
        return handle.read()


def metrics(server):
    with server.client() as client:
        return client.call("GET", "/metrics").text


def doctor(cluster):
    command = [f"{cluster.build}/tuttictl", "doctor", "--kubeconfig",
               f"{cluster.dir}/admin.kubeconfig"]  # fmt: skip
    return subprocess.run(command, capture_output=True, text=True, timeout=HANG_S).stdout


@unittest.skipUnless(FAKETIME, "the package faketime is not installed")
class Clocks(unittest.TestCase):
    def start_agent(self, cluster, name):
        agent = Agent(cluster, name, free_ports(1)[0])
        agent.start()
        self.addCleanup(agent.stop)
        return agent

    def test_a_bound_applies_again_after_a_clock_step(self):
        def set_clock(offset):
            with open(f"{cluster.dir}/next", "w", encoding="ascii") as handle:
                handle.write(offset)
            os.rename(f"{cluster.dir}/next", f"{cluster.dir}/clock")

        def is_bounded():
            return '"keep"' in json.dumps(cluster.call("GET", f"{apps}/web").get("status"))

        cluster = self.enterContext(Cluster(count=1))
        apps = "/apis/apps/v1/namespaces/default/deployments"
        cluster.servers["s1"].stop()
        set_clock("+0")
        cluster.servers["s1"].start([
            "env", f"LD_PRELOAD={preload(FAKETIME[0])}", "DONT_FAKE_MONOTONIC=1",
            "FAKETIME_CACHE_DURATION=1",
            f"FAKETIME_TIMESTAMP_FILE={cluster.dir}/clock"], wait=True)  # fmt: skip
        create(cluster, apps, "web", workload())
        create(cluster, "/apis/cost.tutti.dev/v1/namespaces/default/scalingbounds", "keep", {
            "targetRef": {"kind": "Deployment", "name": "web"}, "min": 2,
            "expires": time.strftime("%FT%TZ", time.gmtime(time.time() + 1800))})  # fmt: skip
        wait_for("the bound applies", is_bounded)
        set_clock("+3600")
        wait_for("the bound expires", lambda: not is_bounded())
        set_clock("+0")
        wait_for("the bound applies again", is_bounded)

    def test_skew_is_reported(self):
        with Cluster(3) as cluster:
            first, wrong = cluster.servers["s1"], cluster.servers["s3"]
            wrong.stop()
            with clock("+200"):
                wrong.start(wait=True)
            pattern = r'tutti_clock_skew_seconds\{peer="s1"\} -(19\d|200)\.'
            wait_for("the metric", lambda: re.search(pattern, metrics(wrong)), 60, 0.5)
            wait_for("the log", lambda: "clock skew between" in wrong.log())
            finding = r"the clock of (s3 is \d+ seconds ahead|s\d is \d+ seconds behind)"
            wait_for("the finding", lambda: re.search(finding, doctor(cluster)), 60, 0.5)
            self.assertNotRegex(metrics(first), r'peer="s2"\} -?[1-9]')

    def test_skew_that_invalidates_certificates_is_reported(self):
        with Cluster(3) as cluster:
            wrong = cluster.servers["s3"]
            wait_for("the API addresses", lambda: all(
                member["apiAddress"] for server in cluster.first
                for member in server.wait_status()["members"]))  # fmt: skip
            wrong.stop()
            with clock("+3d"):
                wrong.start()
            wait_for("the log", lambda: re.search("expired at .*: check the clock", wrong.log()))
            finding = r"TLS connection to s3 fails: .*certificate.*\n  next: compare the clock"
            wait_for("the finding", lambda: re.search(finding, doctor(cluster)), step_s=0.5)

    def test_nodes_return_after_a_week_unless_revoked_or_deleted(self):
        with Cluster(3) as cluster:
            names = ("kept", "revoked", "deleted")
            for name in names:
                cluster.issue("agent", name)
                cluster.call("POST", NODES, {"metadata": {"name": name}}, codes=(201, 409))
            cluster.call("POST", "/tutti/v1/certificates/revoked", {"identity": "agent/revoked"},
                         codes=(200, 201))  # fmt: skip
            cluster.call("DELETE", f"{NODES}/deleted", codes=(200, 404))
            for server in cluster.first:
                server.stop()
            cluster.context("admin").verify_flags |= NO_CHECK_TIME
            with clock("+8d"):
                kept, revoked, deleted = (self.start_agent(cluster, name) for name in names)
                for server in cluster.first:
                    server.start()
            for server in cluster.first:
                server.wait_ready()
            wait_for("a heartbeat", lambda: "kept" in str(cluster.call("GET", LEASES)), 60, 0.2)
            self.assertIn("the certificate was reissued", kept.log())
            wait_for("a refusal", lambda: "agent/revoked is revoked" in revoked.log(), 60)
            wait_for("a refusal", lambda: "Node deleted does not exist" in deleted.log(), 60)

    def test_reissuing_needs_the_key_of_the_last_certificate_of_a_node(self):
        with Cluster(1) as cluster:
            foreign = f"{cluster.dir}/foreign"
            cluster.ctl("pki", "init", "--dir", foreign, "--cluster", "tutti-test")
            cluster.issue("agent", "n1", pki=foreign)
            cluster.issue("agent", "n1", "--hours", "1")
            cluster.issue("user", "n2")
            with clock("-40d"):
                cluster.issue("agent", "old")
            with clock("-3d"):
                cluster.issue("agent", "replaced")
            for name in ("n1", "n2", "old", "replaced"):
                cluster.call("POST", NODES, {"metadata": {"name": name}}, codes=(201, 409))

            def reissue(name, key=None, pki=cluster.pki):
                csr = openssl("req", "-new", "-subj", "/CN=x", "-key", f"{pki}/{key or name}.key")
                body = {"certificate": read(f"{pki}/{name}.crt"), "csr": csr}
                with cluster.client(user="") as client:
                    response = client.call("POST", REISSUE, body)
                return f"{response.code} {response.text}"

            self.assertRegex(reissue("n1"), "^201")
            self.assertRegex(reissue("n1", key="old"), "^401")
            self.assertRegex(reissue("n1", pki=foreign), "^401")
            self.assertRegex(reissue("n2"), "^403.*not a node")
            self.assertRegex(reissue("old"), "^403.*more than 30 days")
            self.assertRegex(reissue("replaced"), "^403.*newer certificate")
            later = time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime(time.time() + 86400))
            lease = {"metadata": {"name": "n1"}, "spec": {"renewTime": later}}
            cluster.call("POST", LEASES, lease, codes=(201, 409))
            self.assertRegex(reissue("n1"), "^403.*newer certificate")
            ready = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
            merge = {"Content-Type": "application/merge-patch+json"}
            cluster.call("PATCH", f"{NODES}/n1/status", ready, merge)
            self.assertRegex(doctor(cluster), r"heartbeat of node n1 is dated \d+ seconds after")


if __name__ == "__main__":
    run_tests(__doc__)
