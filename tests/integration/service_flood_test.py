#!/usr/bin/env python3
"""Tests that a tenant that floods the leader with new Services does not block other namespaces.

Usage: service_flood_test.py [--seed N] [unittest arguments]
"""
import threading
import unittest

from cluster import Cluster, run_tests, wait_for

# Several Services are created during each round trip of the follower.
CONNECTIONS = 2
INTERVAL_S = 0.02  # between the requests of a connection
LATENCY_S = 0.04
REQUESTS_MAX = 20000  # per connection
SERVICE = {"metadata": {"generateName": "web-"}, "spec": {"ports": [{"port": 80}]}}


class ServiceFlood(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(relay=True))
        self.stopped = threading.Event()
        self.flooded = []
        for user, namespaces in (("mallory", ("a", "b")), ("bob", ("prod",))):
            self.cluster.issue("user", user)
            for name in namespaces:
                self.add_namespace(name, user)
        self.cluster.wait_equal()

    def add_namespace(self, name, user):
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}}, codes=(201,))
        binding = {"metadata": {"name": "edit"}, "roleRef": {"kind": "ClusterRole", "name": "edit"},
                   "subjects": [{"kind": "User", "name": user}]}  # fmt: skip
        path = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{name}/rolebindings"
        self.cluster.call("POST", path, binding, codes=(201,))

    def flood(self, server, namespace):
        path = f"/api/v1/namespaces/{namespace}/services"
        with server.client("mallory") as client:
            for _ in range(REQUESTS_MAX):
                if self.stopped.wait(INTERVAL_S):
                    return
                response = client.try_call("POST", path, SERVICE)
                if response and response.code == 201:
                    self.flooded.append(response.json["spec"]["clusterIP"])

    def test_a_client_of_a_distant_follower_creates_services(self):
        leader = self.cluster.leader()
        follower = next(server for server in self.cluster.running() if server is not leader)
        self.cluster.relay.delay(follower.name, LATENCY_S)
        threads = [  # two namespaces, so that neither has to pause
            threading.Thread(target=self.flood, args=(leader, "ab"[i % 2]))
            for i in range(CONNECTIONS)
        ]
        for thread in threads:
            thread.start()
            self.addCleanup(thread.join)
        self.addCleanup(self.stopped.set)
        wait_for("the flood", lambda: len(self.flooded) >= 10)
        bob = self.enterContext(follower.client("bob"))

        def create():
            response = bob.call("POST", "/api/v1/namespaces/prod/services", SERVICE)
            self.assertIn(response.code, (201, 429, 503, 504), response.text)
            return response.code == 201 and response.json["spec"]["clusterIP"]

        addresses = [wait_for("a Service", create) for _ in range(3)] + self.flooded
        self.assertTrue(all(thread.is_alive() for thread in threads), "the flood ended early")
        self.assertEqual(len(set(addresses)), len(addresses))


if __name__ == "__main__":
    run_tests(__doc__)
