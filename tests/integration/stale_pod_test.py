#!/usr/bin/env python3
"""Tests that a node that has missed a pod's deletion does not serve that pod for its successor.

Usage: stale_pod_test.py [--seed N] [unittest arguments]
"""
import sys
import unittest

import lan
from cluster import SKIP, Cluster, run_tests, wait_for
from network_test import pod
from nodes import Nodes, skip_reason

PODS = "/api/v1/namespaces/default/pods"
SERVER = "echo private >/tmp/index.html; echo private; exec httpd -f -p 8080 -h /tmp"


class StalePod(unittest.TestCase):
    def test_logs_sessions_and_proxies_do_not_reach_a_deleted_pod(self):
        network = self.enterContext(lan.Lan())
        cluster = self.enterContext(Cluster(count=1, address=lan.HUB))
        node = self.enterContext(Nodes(cluster, 1, network))["n1"]

        def responses():
            with cluster.client() as client:
                texts = [client.call("GET", f"{PODS}/{path}").text
                         for path in ("web/log", "web:8080/proxy/")]  # fmt: skip
            return [*texts, cluster.ctl("exec", "web", "--", "cat", "/tmp/index.html", code=None)]

        cluster.call("POST", PODS, pod("web", "n1", SERVER), codes=(201,))
        wait_for("the pod responds", lambda: all("private" in text for text in responses()))
        port = cluster.servers["s1"].api_port
        lan.sh("nft add table inet cut; "
               "nft add chain inet cut in '{ type filter hook input priority 0; }'; "
               f"nft add rule inet cut in tcp sport {port} drop", node.enter)  # fmt: skip
        self.addCleanup(lan.sh, "nft delete table inet cut", node.enter)
        cluster.call("DELETE", f"{PODS}/web?gracePeriodSeconds=0")
        cluster.call("POST", PODS, pod("web", "n1", "exec sleep 1000"), codes=(201,))
        log, page, output = responses()
        self.assertIn("on this node", log)
        self.assertIn("on this node", page)
        self.assertEqual(output, "")


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
