#!/usr/bin/env python3
"""Tests lists by label in collections that are large enough for an index.

Usage: api_lists_test.py --server PATH-OF-api_testd [unittest arguments]
"""
import api_test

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


if __name__ == "__main__":
    api_test.main(__name__, __doc__)
