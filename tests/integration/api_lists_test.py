#!/usr/bin/env python3
"""Tests lists that are large enough for an index or for streaming.

Usage: api_lists_test.py --server PATH-OF-api_testd [unittest arguments]
"""
import http.client
import json

import api_test
from api_test import CONFIGMAPS
from cluster import HANG_S, wait_for

OTHER_MAPS = "/api/v1/namespaces/kube-public/configmaps"
SECRETS = "/api/v1/namespaces/default/secrets"


def secret(name, group):
    return {"metadata": {"name": name, "labels": {"group": str(group)}}}


class IndexedLists(api_test.ApiTest):
    def page(self, query=""):
        body = self.call("GET", f"{SECRETS}?labelSelector=group%3D3{query}").json
        return [item["metadata"]["name"] for item in body["items"]], body["metadata"]

    def test_lists_follow_changes_and_pages_keep_their_revision(self):
        for i in range(70):
            self.assertEqual(self.call("POST", SECRETS, secret(f"s{i:02}", i % 20)).code, 201)
        first, metadata = self.page("&limit=2")
        self.call("DELETE", f"{SECRETS}/s43")
        self.call("PUT", f"{SECRETS}/s63", secret("s63", 4))
        self.call("PUT", f"{SECRETS}/s50", secret("s50", 3))
        self.assertEqual(self.page()[0], ["s03", "s23", "s50"])
        second, _ = self.page(f"&continue={metadata['continue']}")
        self.assertEqual(first + second, ["s03", "s23", "s43", "s63"])


class SlowLists(api_test.ApiTest):
    def begin(self, user, path=CONFIGMAPS):
        connection = self.server.connect_slow(user)
        self.addCleanup(connection.close)
        connection.request("GET", path)
        return connection.getresponse()

    def compact(self, name):
        """Creates a ConfigMap and compacts the history through its revision."""
        newest = self.create(name)["metadata"]["resourceVersion"]
        # A watch ends at a tick, and each tick updates the watch cache.
        self.call("GET", f"{CONFIGMAPS}?watch=true&resourceVersion={newest}&timeoutSeconds=1")
        self.server.compact(newest)

    def test_a_flood_aborts_a_tenants_slow_list_only_in_its_own_namespace(self):
        """An open list retains every object that is replaced meanwhile."""
        for i in range(12):
            self.create(f"big{i}", a="x" * 900_000)
            metadata = {"name": f"big{i:02}", "labels": {"size": "big"}}
            body = {"metadata": metadata, "data": {"a": "x" * 900_000}}
            self.assertEqual(self.call("POST", OTHER_MAPS, body).code, 201)
        small = [f"small{i:02}" for i in range(60)]  # enough objects for a label index
        for name in small:
            self.assertEqual(self.call("POST", OTHER_MAPS, {"metadata": {"name": name}}).code, 201)
        others = [self.begin("reader", OTHER_MAPS + q) for q in ("", "?labelSelector=size=big")]
        admin, tenant = self.begin("admin"), self.begin("reader")
        self.assertEqual(self.call("DELETE", f"{OTHER_MAPS}/big11").code, 200)
        self.assertEqual(self.call("POST", OTHER_MAPS, {"metadata": {"name": "new"}}).code, 201)
        self.flood(CONFIGMAPS)
        self.compact("later")
        aborted = 'tutti_api_requests_total{verb="list",code="0"}'
        wait_for("the abort", lambda: aborted in self.call("GET", "/metrics").text, HANG_S, 0.2)
        self.assertIn(b"big11", admin.read())
        self.assertRaises((http.client.HTTPException, OSError), tenant.read)
        for response, rest in zip(others, (small, [])):
            names = [item["metadata"]["name"] for item in json.load(response)["items"]]
            self.assertEqual(names, [f"big{i:02}" for i in range(12)] + rest)

    def test_pages_and_watches_survive_a_flood_in_another_namespace(self):
        for i in range(3):
            self.call("POST", SECRETS, secret(f"s{i}", 0))
        first = self.call("GET", f"{SECRETS}?limit=1")
        page = f"{SECRETS}?limit=1&continue={first.json['metadata']['continue']}"
        watch = f"{SECRETS}?watch=true&resourceVersion={first.revision}"
        self.call("DELETE", f"{SECRETS}/s1")
        self.call("POST", SECRETS, secret("s00", 0))
        self.flood(OTHER_MAPS)
        self.compact("noise")
        second = self.call("GET", page)
        self.assertEqual(second.code, 200)
        self.assertEqual(second.revision, first.revision)
        self.assertEqual(second.json["items"][0]["metadata"]["name"], "s1")
        self.assertEqual(second.json["metadata"]["remainingItemCount"], 1)
        stream = self.begin("admin", watch)
        self.call("PUT", f"{SECRETS}/s2", secret("s2", 1))
        events = [json.loads(stream.readline()) for _ in range(3)]
        changes = [(event["type"], event["object"]["metadata"]["name"]) for event in events]
        self.assertEqual(changes, [("DELETED", "s1"), ("ADDED", "s00"), ("MODIFIED", "s2")])
        self.flood(CONFIGMAPS)
        self.assertEqual([self.call("GET", path).code for path in (page, watch)], [410, 410])


if __name__ == "__main__":
    api_test.main(__name__, __doc__)
