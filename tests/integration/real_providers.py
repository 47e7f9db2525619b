"""Published Terraform providers for tests, installed from conda-forge with micromamba.

    provider_path("random")                      the executable, shared by all tests; read-only
    add_provider(directory, "random")            makes it available to `--providers DIRECTORY`
    provider_manifest("random", ["random_id"])   a Provider for the namespace `default`
    terraform_mirror(directory, "random", "tls") a value for TF_CLI_CONFIG_FILE

Each function raises unittest.SkipTest if the provider cannot be installed. Use the large providers
(aws, azurerm, google and kubernetes) only in tests that are marked FULL.

A test that is marked ISOLATED cannot download anything. It declares its providers with NEEDS, and
tools/test.sh installs them beforehand by running `real_providers.py NAME...`.
"""
import fcntl
import glob
import hashlib
import os
import shutil
import subprocess
import sys
import unittest

from cluster import ROOT

VERSIONS = {"aws": "6.46.0", "azurerm": "4.74.0", "google": "7.33.0", "kubernetes": "3.1.0",
            "local": "2.9.0", "postgresql": "1.26.0", "random": "3.9.0",
            "tls": "4.3.0", "vault": "5.9.0"}  # fmt: skip
CACHE = os.path.join(ROOT, ".cache", "terraform", "providers")
INSTALL_S = 1800  # detects hangs only


def _install(name, prefix):
    """Installs the provider's package in `prefix`, and writes the checksum file last."""
    package = f"terraform-provider-{name}={VERSIONS[name]}"
    if not shutil.which("micromamba"):
        raise unittest.SkipTest(f"installing {package} requires micromamba")
    shutil.rmtree(prefix, ignore_errors=True)
    done = subprocess.run(
        ["micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", "--no-deps",
         package], capture_output=True, text=True, timeout=INSTALL_S, check=False)  # fmt: skip
    found = glob.glob(f"{prefix}/**/terraform-provider-{name}_v*", recursive=True)
    if done.returncode != 0 or not found:
        raise unittest.SkipTest(f"cannot install {package}: {done.stderr.strip()[-200:]}")
    # The package's file is a group-writable hard link, which tuttid refuses to run. A copy also
    # keeps its ctime, which tuttid checks, when the package is installed elsewhere.
    program = f"{prefix}/terraform-provider-{name}"
    shutil.copyfile(found[0], program)
    os.remove(found[0])
    os.chmod(program, 0o755)
    os.chmod(prefix, 0o755)
    with open(program, "rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    with open(f"{prefix}/sha256.new", "w", encoding="ascii") as file:
        file.write(digest)
    os.replace(file.name, f"{prefix}/sha256")


def provider_path(name):
    """Returns the path of terraform-provider-NAME, and installs it on first use."""
    prefix = os.path.realpath(f"{CACHE}/{name}-{VERSIONS[name]}")
    os.makedirs(CACHE, exist_ok=True)
    with open(f"{prefix}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(f"{prefix}/sha256"):
            _install(name, prefix)
    return f"{prefix}/terraform-provider-{name}"


def provider_sha256(name):
    """Returns the checksum of the provider's executable."""
    with open(f"{os.path.dirname(provider_path(name))}/sha256", encoding="ascii") as file:
        return file.read()


def add_provider(directory, name):
    """Links the provider into a provider directory and returns the link's path. The link is
    symbolic, because a hard link would change the ctime while another test starts the provider."""
    link = f"{directory}/terraform-provider-{name}"
    os.symlink(provider_path(name), link)
    return link


def provider_manifest(name, resources, called=None, **spec):
    """Returns a Provider, named `called` or else `name`, for the given resource types."""
    return {"apiVersion": "infra.tutti.dev/v1", "kind": "Provider",
            "metadata": {"name": called or name},
            "spec": {"program": f"terraform-provider-{name}", "sha256": provider_sha256(name),
                     "resources": resources, "namespaces": ["default"], **spec}}  # fmt: skip


def terraform_mirror(directory, *names):
    """Creates a filesystem mirror with the providers as hashicorp/NAME, and returns the path of a
    Terraform CLI configuration file that uses it."""
    machine = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
    for name in names:
        version = VERSIONS[name]
        place = f"{directory}/registry.terraform.io/hashicorp/{name}/{version}/linux_{machine}"
        os.makedirs(place)
        os.symlink(provider_path(name), f"{place}/terraform-provider-{name}_v{version}")
    with open(f"{directory}/rc", "w", encoding="utf-8") as file:
        file.write(f'provider_installation {{ filesystem_mirror {{ path = "{directory}" }} }}\n')
    return file.name


if __name__ == "__main__":
    try:
        for argument in sys.argv[1:]:
            provider_path(argument)
    except unittest.SkipTest as reason:
        sys.exit(str(reason))
