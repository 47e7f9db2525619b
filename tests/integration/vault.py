"""The real Vault and its clients, for tests and benchmarks.

    vault_program()   the `vault` executable, from conda-forge
    import_hvac()     the Python client, from PyPI
    DevVault()        a Vault server in development mode

Each is installed on first use, and raises unittest.SkipTest if that is not possible.
"""
import fcntl
import glob
import importlib
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
import urllib.request

from cluster import HANG_S, ROOT, free_ports, wait_for

VAULT_VERSION = "2.0.1"
HVAC_VERSION = "2.4.0"
INSTALL_S = 1800  # detects hangs only


def _installed(name, commands):
    """Returns the directory .cache/NAME, after running commands(directory) once to fill it."""
    os.makedirs(f"{ROOT}/.cache", exist_ok=True)
    prefix = os.path.realpath(f"{ROOT}/.cache/{name}")
    with open(f"{prefix}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(f"{prefix}/complete"):
            shutil.rmtree(prefix, ignore_errors=True)
            try:
                for command in commands(prefix):
                    subprocess.run(command, capture_output=True, timeout=INSTALL_S, check=True)
            except (OSError, subprocess.CalledProcessError) as error:
                raise unittest.SkipTest(f"cannot install {name}: {error}") from error
            open(f"{prefix}/complete", "wb").close()
    return prefix


def vault_program():
    return _installed(f"vault-{VAULT_VERSION}", lambda prefix: [[
        "micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", "--no-deps",
        f"vault={VAULT_VERSION}"]]) + "/bin/vault"  # fmt: skip


def import_hvac():
    prefix = _installed(f"hvac-{HVAC_VERSION}", lambda prefix: [
        [sys.executable, "-m", "venv", prefix],
        [f"{prefix}/bin/pip", "install", f"hvac=={HVAC_VERSION}"]])  # fmt: skip
    sys.path += glob.glob(f"{prefix}/lib/python*/site-packages")
    return importlib.import_module("hvac")


class DevVault:
    """Runs Vault with a key/value engine at secret/. `url` and `token` give access to it."""

    token = "root-token-of-the-test"

    def __enter__(self):
        program, (port,) = vault_program(), free_ports(1)
        self.url = f"http://127.0.0.1:{port}"
        self.home = tempfile.TemporaryDirectory(prefix="tutti-vault-")
        self.process = subprocess.Popen(
            [program, "server", "-dev", f"-dev-root-token-id={self.token}",
             f"-dev-listen-address=127.0.0.1:{port}"], env={"HOME": self.home.name},
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)  # fmt: skip
        try:
            wait_for("Vault has mounted secret/", self.is_ready, HANG_S, 0.2)
        except BaseException:
            self.__exit__()
            raise
        return self

    def is_ready(self):
        request = urllib.request.Request(f"{self.url}/v1/secret/config",
                                         headers={"X-Vault-Token": self.token})  # fmt: skip
        try:
            with urllib.request.urlopen(request, timeout=HANG_S):
                return True
        except OSError:
            return False

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.home.cleanup()
