#!/usr/bin/env python3
"""Tests scheduled backups to a directory and to S3.

Usage: backups_test.py [--seed N] [unittest arguments]
"""
import base64
import contextlib
import glob
import os
import re
import subprocess
import time
import unittest

from aws import Aws
from clocks_test import FAKETIME, clock, doctor, metrics
from cluster import HANG_S, Cluster, run_tests, wait_for

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
STORED = "stored and verified a backup"


def gauge(server, name):
    return int(re.search(rf"^tutti_backup_{name} (\S+)$", metrics(server), re.M).group(1))


def restart(server, offset=None):
    """Restarts the server, with a clock that is off by `offset` if one is given."""
    if server.process:
        server.stop()
    with clock(offset) if offset else contextlib.nullcontext():
        server.start()


def next_backup(server, offset=None):
    """Restarts the server and returns the name of the backup that it takes."""
    count = server.log().count(STORED)
    restart(server, offset)
    wait_for("a backup", lambda: server.log().count(STORED) > count, 30)
    return re.findall(r"tutti-s1-[\w-]+\.backup", server.log())[-1]


def write(path, data):
    with open(path, "wb") as handle:
        handle.write(data)


@unittest.skipUnless(FAKETIME, "the package faketime is not installed")
class Backups(unittest.TestCase):
    def test_retention_follows_revisions_and_spares_other_files(self):
        with Cluster(1) as cluster:
            server, out = cluster.first[0], f"{cluster.dir}/backups"
            server.options = ["--backup-dir", out, "--backup-retention", "2",
                              "--backup-schedule", "@yearly"]  # fmt: skip
            future = next_backup(server, "+800d")
            prefix = future[: len("tutti-s1-01234567-")]
            others = {"notes", f"{future}.copy", future.replace("s1", "s2"), f"{prefix}x.backup",
                      future.replace(prefix, "tutti-s1-00000000-")}  # fmt: skip
            for name in others:
                write(f"{out}/{name}", b"")
            server.stop()
            options, server.options = server.options, []
            server.start(wait=True)
            cluster.call("POST", CONFIG_MAPS, {"metadata": {"name": "a"}}, codes=(201, 409))
            server.options = options
            present = next_backup(server)
            self.assertIn("verified", cluster.ctl("cluster", "verify", f"{out}/{present}"))

            count = server.log().count(STORED)
            restart(server)
            server.wait_ready()
            wait_for("the age of the existing backup", lambda: gauge(server, "age_seconds") >= 0)
            self.assertEqual(server.log().count(STORED), count)

            os.truncate(f"{out}/{present}", 100)
            present = next_backup(server)

            last = next_backup(server, "+400d")
            expected = others | {present, last}
            wait_for("the retention", lambda: set(os.listdir(out)) == expected)

            server.stop()
            restored = f"{cluster.dir}/restored"
            cluster.ctl("cluster", "restore", "--from", f"{out}/{present}", "--data-dir", restored,
                        "--name", "s1", "--peer-address", server.peer_address)  # fmt: skip
            server.data_dir, server.membership = restored, []
            server.start(wait=True)
            cluster.call("GET", f"{CONFIG_MAPS}/a")
            wait_for("a backup of the new cluster", lambda: gauge(server, "age_seconds") >= 0)
            self.assertLess(expected, set(os.listdir(out)))

    def test_s3(self):
        with Aws() as aws, Cluster(1) as cluster:
            server, credentials = cluster.first[0], f"{cluster.dir}/credentials"
            signed = {"Authorization": "AWS4-HMAC-SHA256 Credential=a/20260101/us-east-1/s3/"
                      "aws4_request, SignedHeaders=host, Signature=0",
                      "Content-Type": "application/octet-stream"}  # fmt: skip

            def s3(method, path):
                return aws.forward(method, f"/bucket{path}", b"", signed).body

            def keys():
                return set(re.findall(r"<Key>prod/a/(.*?)</Key>", s3("GET", "").decode()))

            for i in range(10):  # more than one range to read back
                data = {"v": base64.b64encode(os.urandom(700_000)).decode()}
                body = {"metadata": {"name": f"c{i}"}, "data": data}
                cluster.call("POST", CONFIG_MAPS, body, codes=(201, 409))
            write(credentials, b"[default]\naws_access_key_id = a\naws_secret_access_key = hush\n")
            daily = f"0 {(time.gmtime().tm_hour + 2) % 24} * * *"  # not due during the test
            server.options = ["--backup-s3", "s3://bucket/prod/a/", "--backup-retention", "1",
                              "--backup-s3-endpoint", f"https://127.0.0.1:{aws.port}",
                              "--backup-s3-credentials", credentials, "--backup-s3-ca",
                              f"{aws.dir}/ca.crt", "--backup-schedule", daily]  # fmt: skip
            restart(server)
            wait_for("the error", lambda: "NoSuchBucket" in server.log(), 30)
            wait_for("the finding", lambda: "backup of s1" in doctor(cluster), 30, 0.3)
            s3("PUT", "")
            s3("PUT", "/prod/a/notes")
            wait_for("the retry", lambda: gauge(server, "consecutive_failures") == 0, 60, 0.2)
            (first,) = keys() - {"notes"}
            write(f"{cluster.dir}/copy", s3("GET", f"/prod/a/{first}"))
            self.assertIn("verified", cluster.ctl("cluster", "verify", f"{cluster.dir}/copy"))

            forward = aws.forward

            def corrupt(method, path, body, headers):
                path = "/absent/key" if method == "DELETE" else path  # the object remains
                return forward(method, path, body and body[:-1] + b"?", headers)

            aws.forward = corrupt
            restart(server, "+3h")
            wait_for("the mismatch", lambda: "differs from the uploaded" in server.log(), 30)
            wait_for("a failed retry", lambda: gauge(server, "consecutive_failures") > 1, 30, 0.2)
            self.assertIn(first, keys())
            self.assertEqual(len(keys() - {"notes", first}), 1)
            server.stop()
            aws.forward = forward
            second = next_backup(server, "+3h")
            wait_for("the retention", lambda: keys() == {"notes", second})
            restart(server, "+3h")
            server.wait_ready()
            wait_for("the verification", lambda: gauge(server, "age_seconds") >= 0, 30, 0.2)
            self.assertEqual(keys(), {"notes", second})
            wait_for("the cleanup", lambda: not glob.glob(f"{server.data_dir}/*.part"))
            self.assertNotIn("hush", server.log())

    def test_ineffective_options_are_rejected(self):
        with Cluster(1) as cluster:
            for options, message in (
                (["--backup-schedule", "@daily"], "requires --backup-dir"),
                (["--backup-dir", "x", "--backup-schedule", "0 0 30 2 *"], "cron schedule"),
                (["--backup-dir", "x", "--backup-retention", "0"], "between 1 and"),
                (["--backup-dir", "s3://bucket"], "is a local path"),
                (["--backup-dir", f"{cluster.first[0].data_dir}/a/b/"], "outside --data-dir"),
                (["--backup-s3", "bucket"], "must be s3://"),
                (["--backup-s3", "s3://bucket"], "requires --backup-s3-credentials"),
            ):
                done = subprocess.run([*cluster.first[0].command(), *options], text=True,
                                      capture_output=True, timeout=HANG_S)  # fmt: skip
                self.assertIn(message, done.stderr)


@unittest.skipUnless(os.geteuid() == 0, "mounting requires root")
@unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
class PrivateTmp(unittest.TestCase):
    def test_backups_and_data_are_not_stored_where_systemd_deletes_them(self):
        cluster = self.enterContext(Cluster(1))
        server, tmp = cluster.first[0], f"{cluster.dir}/tmp"
        private = f"{cluster.dir}/systemd-private-0-tuttid-server.service-a/tmp"
        os.makedirs(private)
        os.makedirs(tmp, exist_ok=True)
        unit = ["unshare", "-m", "sh", "-c", f'mount --bind {private} {tmp} && exec "$@"', "sh"]
        server.stop()
        server.options = ["--backup-dir", f"{tmp}/backups"]
        server.start(unit, wait=True)
        wait_for("a backup attempt", lambda: re.search(f"{STORED}|systemd deletes", server.log()))
        self.assertEqual(os.listdir(f"{private}/backups"), [])
        server.stop()
        server.data_dir = f"{tmp}/data"
        done = subprocess.run([*unit, *server.command()], capture_output=True, text=True,
                              timeout=HANG_S, check=False)  # fmt: skip
        self.assertIn(f"systemd deletes {tmp}/data", done.stderr)


if __name__ == "__main__":
    run_tests(__doc__)
