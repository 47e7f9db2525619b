#!/usr/bin/env python3
"""docs/examples/clouds/run: one Stack over a hall, a cloud and a Terraform provider, as its reader
plays it. The script itself fails when something does not come back or is left.

Usage: clouds_test.py
"""
import os
import shutil
import subprocess
import sys
import unittest

from cluster import ROOT, SKIP
from example import play

SETS_UP = "source tools/lib.sh && source tools/packages.sh && source tools/moto.sh && moto_install"


def why_not():
    """Why it cannot be played here, or None."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("ip", "ssh", "ssh-keygen", "sshd"))):
        return "network namespaces need root, ip, ssh and sshd"
    moto = subprocess.run(["bash", "-c", SETS_UP], cwd=ROOT, env=dict(os.environ, TT_ROOT=ROOT),
                          capture_output=True, check=False)  # fmt: skip
    if moto.returncode != 0:
        return "moto, the emulator of AWS, can neither be found nor installed"
    if not shutil.which("go") and not os.path.isdir(f"{ROOT}/.cache/terraform"):
        return "the provider is built with Go, which is not installed"
    return None


class Clouds(unittest.TestCase):
    def test_all_three_come_back_and_a_project_is_taken_over(self):
        said = play("clouds")  # BASE_PORT moves its ports
        self.assertRegex(said, r"\d\.\d{3} s  page +datacenter 10\.[\d.]+, cloud 1[\d.]+\n")
        if shutil.which("terraform"):
            self.assertRegex(said, r"\d\.\d{3} s  notes +written by terraform\n")
        self.assertRegex(said, r"\d\.\d{3} s  cloud +i-\w+\n")


if __name__ == "__main__":
    reason = why_not()
    if reason:
        print(reason)
        sys.exit(SKIP)
    unittest.main()
