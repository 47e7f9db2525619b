#!/usr/bin/env python3
"""Tests the audit log with many writes: a join through a snapshot, a flood, and retries.

Usage: audit_volume_test.py [--seed N] [unittest arguments]
"""
import os
import pathlib
import tempfile
import unittest

from audit_storage_test import (FILL_LOG, SNAPSHOT_ALL, create, created, get, problems, records,
                                segments)
from cluster import HANG_S, Cluster, run_tests, wait_for
from membership_test import TRAILING, MembershipTest
from workload import PATH


def random_keys():
    """Returns data that makes a record large: a record has the keys, but not the values."""
    return {os.urandom(120).hex(): "" for _ in range(2)}


class Volume(MembershipTest):
    def test_a_member_that_joins_through_a_snapshot_fetches_the_records(self):
        with Cluster(count=1, options=("--audit-max-size", "2Mi")) as cluster:
            FILL_LOG(self, cluster, TRAILING + 100)
            SNAPSHOT_ALL(self, cluster)
            first, joined = cluster.servers["s1"], self.join(cluster, "s2")
            self.assertIn('"msg":"installing a snapshot"', joined.log())
            create(cluster, "later")
            wait_for("the new member has every record", lambda: not problems(joined))
            self.assertGreater(len(created(joined, "serviceaccounts")), TRAILING - 100)
            self.assertEqual(records(joined, "namespace=default"),
                             records(first, "namespace=default"))
            with first.client() as client:
                response = client.call("GET", "/tutti/v1/cluster/audit-segments/users/1")
            self.assertEqual(response.code, 403, response.text)

            # A damaged copy is repaired from the peer.
            joined.stop()
            segments(joined)[0].unlink()
            joined.start(wait=True)
            wait_for("the copy is repaired", lambda: not problems(joined))

    def test_a_flood_evicts_only_its_own_records(self):
        with Cluster(count=1, options=("--audit-max-size", "1Mi")) as cluster:
            server = cluster.servers["s1"]
            cluster.issue("user", "noisy", "--groups", "tutti:admins")
            create(cluster, "quiet-1", "noise")

            def overflow_has_expired():
                with server.client("noisy") as client:
                    for _ in range(20):
                        body = {"metadata": {"name": "noise"}, "data": random_keys(),
                                "binaryData": random_keys()}
                        self.assertEqual(client.call("PUT", f"{PATH}/noise", body).code, 200)
                return get(server, "/tutti/v1/audit/verify")["chains"][2]["first"] > 1

            wait_for("the overflow chain loses records", overflow_has_expired, 4 * HANG_S)
            create(cluster, "quiet-2")
            self.assertIn('"tenant":"user/', server.log())
            counts = created(server)
            self.assertEqual((counts["quiet-1"], counts["quiet-2"]), (1, 1))
            self.assertEqual(problems(server), [])


class Retries(unittest.TestCase):
    def test_a_retry_that_returns_a_newer_secret_is_recorded(self):
        with Cluster(count=1) as cluster:
            core = "/api/v1/namespaces/default"
            secret, merge = f"{core}/secrets/db", {"Content-Type": "application/merge-patch+json"}
            keyed = {**merge, "Tutti-Request-Id": "0123456789abcdef"}
            for resource in ("secrets", "configmaps"):
                cluster.call("POST", f"{core}/{resource}", {"metadata": {"name": "db"}},
                             codes=(201, 409))
            cluster.call("PATCH", secret, {"data": {"a": "MQ=="}}, keyed)
            cluster.call("PATCH", secret, {"data": {"b": "Mg=="}}, merge)
            query = "/tutti/v1/audit?verb=get&resource=secrets&namespace=default&name=db"
            for i in range(1000):  # until the first response has left the store's history
                cluster.call("PATCH", f"{core}/configmaps/db", {"data": {"a": f"{i:03}" * 300000}},
                             merge)
                before = cluster.call("GET", query)["items"]
                if "b" in cluster.call("PATCH", secret, {"data": {"c": "Mw=="}}, keyed)["data"]:
                    break
            self.assertGreater(len(cluster.call("GET", query)["items"]), len(before))

    def test_keys_of_service_accounts_are_stored_by_namespace_but_audited_by_caller(self):
        def write(account, metadata):
            headers = {"Impersonate-User": account, "Impersonate-Group": "tutti:admins",
                       "Tutti-Request-Id": "same"}
            return cluster.call("POST", PATH, {"metadata": metadata}, headers, codes=(201,))

        shared = "system:serviceaccount:noisy:"
        # The second retry is rejected by admission, and then finds its key with a probe.
        requests = {shared + "one": {"generateName": "keyed-"}, shared + "two": {"name": "keyed"}}
        with Cluster(count=1) as cluster, tempfile.TemporaryDirectory() as directory:
            for account, metadata in requests.items():
                first = write(account, metadata)
                self.assertEqual(write(account, metadata), first)
                query = f"resource=configmaps&name={first['metadata']['name']}"
                found = records(cluster.servers["s1"], query)
                self.assertEqual([one["user"] for one in found], [account])
            cluster.ctl("cluster", "backup", f"{directory}/backup")
            stored = pathlib.Path(directory, "backup").read_bytes()
            # An actor is a protobuf string, which starts with its length.
            self.assertEqual(stored.count(bytes([len(shared)]) + shared.encode()), len(requests))


if __name__ == "__main__":
    run_tests(__doc__)
