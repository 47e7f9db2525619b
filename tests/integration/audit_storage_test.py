#!/usr/bin/env python3
"""Tests that the audit log survives crashes, snapshots and restores, and that verification detects
tampering.

Usage: audit_storage_test.py [--seed N] [unittest arguments]
"""
import collections
import glob
import pathlib
import shutil

from cluster import Cluster, run_tests, wait_for
from membership_test import MembershipTest, Snapshots
from workload import PATH, configmap

# The helpers are borrowed so that this suite does not run the tests of their class.
FILL_LOG, SNAPSHOT_ALL = Snapshots.fill_log, Snapshots.snapshot_all
del Snapshots


def get(server, path):
    def done():
        with server.client() as client:
            response = client.call("GET", path)
        return response if response.code < 500 and response.code != 429 else None

    response = wait_for(f"GET {path}", done)
    assert response.code == 200, response.text
    return response.json


def problems(server):
    return get(server, "/tutti/v1/audit/verify")["problems"]


def records(server, query):
    found, after = [], 0
    while page := get(server, f"/tutti/v1/audit?{query}&after={after}&limit=1000")["items"]:
        found += page
        after = page[-1]["id"]
    return found


def created(server, resource="configmaps"):
    """Returns how often the log says that each object was created."""
    found = records(server, f"verb=create&resource={resource}&namespace=default")
    return collections.Counter(one["object"]["name"] for one in found if one["code"] < 400)


def create(cluster, *names):
    for name in names:
        cluster.call("POST", PATH, configmap(name, "x"), codes=(201, 409))


def segments(server):
    return [pathlib.Path(path)
            for path in sorted(glob.glob(f"{server.data_dir}/member/audit/users-*.seg"))]


class Faults(MembershipTest):
    def test_no_record_is_lost_or_repeated_when_leaders_are_killed(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            names = []
            for round_number in range(3):
                names += [f"r{round_number}-{i}" for i in range(5)]
                create(cluster, *names[-5:])
                if round_number == 1:  # the records are in memory until the snapshot writes them
                    SNAPSHOT_ALL(self, cluster)
                leader = cluster.leader()
                leader.kill()
                self.progress(load)
                leader.start(wait=True)
            load.stop()
            logs = []
            for server in cluster.running():
                self.assertEqual(problems(server), [])
                self.assertNotIn("missing audit records", server.log())
                counts = created(server)
                self.assertEqual([counts[name] for name in names], [1] * len(names))
                logs.append(records(server, "resource=configmaps&namespace=default"))
            shortest = min(map(len, logs))
            self.assertTrue(all(log[:shortest] == logs[0][:shortest] for log in logs))

    def test_tampering_is_detected_across_restarts(self):
        with Cluster(count=1) as cluster:
            server = cluster.servers["s1"]
            for i in range(3):  # each run writes one segment
                create(cluster, f"c{i}")
                SNAPSHOT_ALL(self, cluster)  # or a restart derives the records again
                server.stop()
                server.start(wait=True)
            self.assertEqual(problems(server), [])
            a, b, c = segments(server)[:3]
            saved = {path: path.read_bytes() for path in segments(server)}
            edited = bytearray(saved[b])
            edited[-110] ^= 1
            damages = {"edited": {b: edited}, "truncated": {c: saved[c][:150]},
                       "reordered": {a: saved[b], b: saved[a]}}
            for name, files in damages.items():
                with self.subTest(name):
                    for path, content in files.items():
                        path.write_bytes(content)
                    self.assertIn(next(iter(files)).name, " ".join(problems(server)))
                    output = cluster.ctl("audit", "verify", code=9)
                    self.assertIn("s1: DAMAGED", output)
                    self.assertNotIn("Checkpoint", output)
                    server.kill()
                    server.start(wait=True)
                    self.assertNotEqual(problems(server), [])
                    server.kill()
                    for path in segments(server):  # later records are derived again
                        path.unlink()
                    for path, content in saved.items():
                        path.write_bytes(content)
                    server.start(wait=True)
                    self.assertEqual(problems(server), [])

    def test_a_restore_continues_the_chains(self):
        with Cluster(count=1) as cluster:
            server, copy = cluster.servers["s1"], f"{cluster.dir}/audit"
            create(cluster, "before")
            cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
            create(cluster, "lost")
            server.stop()
            shutil.copytree(f"{server.data_dir}/member/audit", copy)
            for options, kept in ((("--audit-dir", copy), {"before": 1}), ((), {})):
                shutil.rmtree(server.data_dir)
                cluster.ctl("cluster", "restore", "--from", f"{cluster.dir}/backup", "--data-dir",
                            server.data_dir, "--name", "s1", "--peer-address", server.peer_address,
                            *options)
                server.membership = []
                server.start(wait=True)
                create(cluster, "after")
                counts = created(server)
                counts.pop("kube-root-ca.crt", None)
                self.assertEqual(counts, {**kept, "after": 1})
                self.assertEqual(len(records(server, "verb=restore&system=true")), 1)
                self.assertEqual(problems(server), [])
                server.kill()


if __name__ == "__main__":
    run_tests(__doc__)
