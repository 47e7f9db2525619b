#!/usr/bin/env python3
"""Runs docs/examples/aws-three-tier/run with the published AWS provider and moto. The script itself
fails if a second plan is not empty or a resource is left behind.

Usage: aws_three_tier_test.py
"""
import subprocess
import sys
import tempfile
import unittest

from aws import TOOL
from cluster import ROOT, SKIP
from example import run_example
from real_providers import terraform_mirror


class ThreeTier(unittest.TestCase):
    def test_one_module_builds_two_environments(self):
        mirror = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-mirror-"))
        terraform_mirror(mirror, "aws", "random")
        output = run_example("aws-three-tier", PROVIDER_MIRROR=mirror)
        for name, network, region, servers, database in (
            ("staging", "10.10", "eu-west-1", 1, "single-AZ"),
            ("production", "10.20", "eu-central-1", 3, "multi-AZ"),
        ):
            lines = [f"VPC {network}.0.0/16", f"database shop-{name} {database}",
                     f"load balancer shop-{name} zones: 3",
                     f"target group shop-{name} servers: {servers}"]  # fmt: skip
            for i, zone in enumerate("abc"):
                lines += [f"  subnet {network}.{n + i}.0/24 {region}{zone}" for n in (0, 100)]
                lines += [f"server shop-{name}-0{i + 1} {region}{zone}"] if i < servers else []
            self.assertLessEqual(set(lines), set(output.splitlines()), output)
        self.assertEqual(output.count("No changes"), 2, output)
        self.assertIn("database: being created", output)


if __name__ == "__main__":
    if subprocess.run(["bash", "-c", TOOL, "bash", ROOT], check=False).returncode != 0:
        print("cannot find or install moto, the AWS emulator")
        sys.exit(SKIP)
    unittest.main()
