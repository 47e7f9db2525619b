#!/usr/bin/env python3
"""Runs docs/examples/clouds/run: one Stack across a data centre, a cloud and a Terraform provider.
The script itself fails if a resource is not recovered or is left behind.

Usage: clouds_test.py
"""
import os
import shutil
import subprocess
import sys
import unittest

from cluster import ROOT, SKIP
from example import run_example

INSTALL_MOTO = (
    "source tools/lib.sh && source tools/packages.sh && source tools/moto.sh && moto_install"
)


def skip_reason():
    """Returns the reason why the example cannot run on this host, or None."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("ip", "ssh", "ssh-keygen", "sshd"))):
        return "network namespaces need root, ip, ssh and sshd"
    moto = subprocess.run(["bash", "-c", INSTALL_MOTO], cwd=ROOT, capture_output=True,
                          env=dict(os.environ, TT_ROOT=ROOT), check=False)  # fmt: skip
    if moto.returncode != 0:
        return "cannot find or install moto, the AWS emulator"
    if not shutil.which("go") and not os.path.isdir(f"{ROOT}/.cache/terraform"):
        return "the provider is built with Go, which is not installed"
    return None


class Clouds(unittest.TestCase):
    def test_all_three_recover_and_a_project_is_imported(self):
        output = run_example("clouds")  # BASE_PORT overrides its ports
        self.assertRegex(output, r"\d\.\d{3} s  page +datacenter 10\.[\d.]+, cloud 1[\d.]+\n")
        if shutil.which("terraform"):
            self.assertRegex(output, r"\d\.\d{3} s  notes +written by terraform\n")
        self.assertRegex(output, r"\d\.\d{3} s  cloud +i-\w+\n")


if __name__ == "__main__":
    reason = skip_reason()
    if reason:
        print(reason)
        sys.exit(SKIP)
    unittest.main()
