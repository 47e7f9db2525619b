#!/usr/bin/env python3
"""Installs axe-core, the accessibility checker, into .cache and verifies its checksum."""
import hashlib
import os
import subprocess
import sys

VERSION = "4.10.3"
SHA256 = "880970c081707360e64f34cea25ff91892f5bc95675b0776925b9709dd8a68bb"
PREFIX = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../.cache/axe-core")


def source():
    """Returns the script, or None if the locked version is not installed."""
    try:
        with open(f"{PREFIX}/node_modules/axe-core/axe.min.js", "rb") as handle:
            data = handle.read()
    except OSError:
        return None
    return data.decode() if hashlib.sha256(data).hexdigest() == SHA256 else None


if __name__ == "__main__":
    if not source():
        subprocess.run(["npm", "install", "--silent", "--ignore-scripts", "--prefix",
                        os.path.normpath(PREFIX), f"axe-core@{VERSION}"], check=False)  # fmt: skip
    sys.exit(0 if source() else f"cannot install axe-core {VERSION} with the expected checksum")
