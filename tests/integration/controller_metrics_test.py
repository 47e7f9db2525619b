#!/usr/bin/env python3
"""Tests that metrics and doctor reveal controllers that make no progress.

Usage: controller_metrics_test.py [unittest arguments]
"""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for

INFRA = "/apis/infra.tutti.dev/v1/namespaces/default"
HANGS = """#!/bin/sh
while [ -e "$(dirname "$0")/hold" ]; do sleep 1; done
echo '{"address": "192.0.2.7"}'
"""


class Controllers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.providers = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.providers.chmod(0o755)
        (cls.providers / "hangs").write_text(HANGS)
        (cls.providers / "hangs").chmod(0o755)
        cls.cluster = cls.enterClassContext(Cluster(1, options=["--providers", str(cls.providers)]))

    def scrape(self):
        with self.cluster.client() as client:
            return client.call("GET", "/metrics").text

    def wait_metric(self, series, condition):
        def holds():
            lines = (line.rsplit(" ", 1) for line in self.scrape().splitlines())
            return any(name == series and condition(float(value)) for name, value in lines)

        wait_for(series, holds, HANG_S, step_s=0.2)

    def wait_finding(self, text):
        wait_for(text, lambda: text in self.cluster.ctl("doctor", code=None), HANG_S, step_s=0.2)

    def test_hanging_provider_calls_are_reported(self):
        (self.providers / "hold").touch()
        for i in range(40):
            spec = {"provider": "hangs", "timeoutSeconds": 4}
            server = {"metadata": {"name": f"m{i}"}, "spec": spec}
            self.cluster.call("POST", f"{INFRA}/servers", server, codes=(201,))
        self.wait_metric('tutti_effect_queue_depth{class="program"}', lambda n: n >= 20)
        self.wait_metric('tutti_effect_oldest_wait_seconds{class="program"}', lambda s: s > 1)
        self.wait_metric('tutti_objects_not_ready{kind="Server"}', lambda n: n == 40)
        self.wait_finding("external calls of class program are slow or hang")
        self.wait_metric('tutti_effect_errors_total{class="program"}', lambda n: n > 0)
        os.unlink(self.providers / "hold")
        self.wait_metric('tutti_effect_oldest_wait_seconds{class="program"}', lambda s: s == 0)
        self.wait_metric('tutti_objects_not_ready{kind="Server"}', lambda n: n < 40)

    def test_metrics_are_well_formed(self):
        self.wait_metric('tutti_executions{phase="Running"}', lambda n: n == 0)
        self.wait_metric("tutti_wal_fsync_duration_seconds_count", lambda n: n > 0)
        self.wait_metric("tutti_raft_commit_duration_seconds_count", lambda n: n > 0)
        text = self.scrape()
        series = [line.rsplit(" ", 1)[0] for line in text.splitlines() if line[0] != "#"]
        self.assertEqual(len(series), len(set(series)))
        if shutil.which("promtool"):
            subprocess.run(["promtool", "check", "metrics"], input=text, text=True, check=True)


if __name__ == "__main__":
    run_tests(__doc__)
