#!/usr/bin/env python3
"""Tests names that are chosen to collide in a hash, or that no object can have.

Usage: hostile_names_test.py [unittest arguments]
"""
import time
import unittest

from cluster import Cluster, run_tests, wait_for

CORE = "/api/v1/namespaces/a"
COST = "/apis/cost.tutti.dev/v1/namespaces/a"


class HostileNames(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.create("/api/v1/namespaces", "a")

    @classmethod
    def create(cls, url, name, metadata=None, **fields):
        body = {"metadata": {"name": name, **(metadata or {})}, **fields}
        return cls.cluster.call("POST", url, body, codes=(201,))

    def items(self, url):
        return self.cluster.call("GET", url)["items"]

    def test_services_do_not_share_a_node_port(self):
        names = "ssssssaaaaaaaa99999z97", "sssssswx7xqe7tyqsl2a24"  # keys with one tt_str_hash
        spec = {"type": "NodePort", "ports": [{"port": 80, "nodePort": 31000}]}
        service = {"apiVersion": "v1", "kind": "Service", "spec": spec}
        resources = [{"name": n, "object": {**service, "metadata": {"name": n}}} for n in names]
        url = "/apis/infra.tutti.dev/v1/namespaces/a/stacks"
        self.create(url, "s", spec={"resources": resources})
        self.assertEqual(len(wait_for("a Service", lambda: self.items(CORE + "/services"))), 1)

    def test_each_target_of_a_schedule_has_a_bound(self):
        pattern = "cbbbccccbccbcccbbbccbccccbcbbbbbc"  # has one CRC-32C at every offset
        names = ["a" * 63 + ("b" * i + pattern).ljust(40, "b") for i in range(4)] + ["web"]
        pod = {"containers": [{"name": "c", "image": "i"}]}
        for i, name in enumerate(names):
            labels = {"app": str(i)}
            template = {"metadata": {"labels": labels}, "spec": pod}
            spec = {"selector": {"matchLabels": labels}, "template": template}
            self.create("/apis/apps/v1/namespaces/a/deployments", name, spec=spec)
        hour = (time.gmtime().tm_hour + 12) % 24
        windows = [{"start": f"{hour:02}:00", "end": f"{hour:02}:30"}]
        spec = {"timeZone": "UTC", "windows": windows, "targets": [{"selector": {}}]}
        self.create(COST + "/schedules", "s", spec=spec)

        def targets():
            return [b["spec"]["targetRef"]["name"] for b in self.items(COST + "/scalingbounds")]

        wait_for("all bounds", lambda: sorted(targets()) == sorted(names))

    def test_an_impossible_owner_keeps_only_its_dependent(self):
        url = CORE + "/configmaps"
        for i, name in enumerate(("a/b", "a" * 300, "a" * 5000, "deleted")):
            owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": "u"}
            self.create(url, f"d{i}", {"ownerReferences": [owner], "labels": {"test": "gc"}})

        def names():
            return [obj["metadata"]["name"] for obj in self.items(url + "?labelSelector=test")]

        wait_for("the collection", lambda: "d3" not in names())
        self.assertEqual(names(), ["d0", "d1", "d2"])


if __name__ == "__main__":
    run_tests(__doc__)
