#!/usr/bin/env python3
"""Every resource type and data source of the AWS, Azure, Google and Kubernetes providers becomes a
kind. The terraform CLI lists the types. A cluster serves at most 1,024 kinds, so they are loaded
in batches.
"""
import json
import os
import shutil
import subprocess
import tempfile
import unittest

from cluster import run_tests
from published import PROVIDERS, START_S, cluster_with, condition
from real_providers import terraform_mirror

BATCH_MAX = 600
SCHEMA_S = 5 * START_S  # terraform hashes a provider of more than a gigabyte, and prints its schema


def types_of(name):
    """Returns the provider's resource types and data sources, according to terraform."""
    if not shutil.which("terraform"):
        raise unittest.SkipTest("listing the types requires terraform")
    with tempfile.TemporaryDirectory(prefix="tutti-schema-") as directory:
        with open(f"{directory}/main.tf", "w", encoding="ascii") as file:
            file.write(f'provider "{name}" {{}}\n')
        environment = dict(os.environ, CHECKPOINT_DISABLE="1",
                           TF_CLI_CONFIG_FILE=terraform_mirror(f"{directory}/mirror", name))
        for command in (["init"], ["providers", "schema", "-json"]):
            output = subprocess.run(["terraform", *command], cwd=directory, env=environment,
                                    stdout=subprocess.PIPE, check=True, timeout=SCHEMA_S).stdout
    (schema,) = json.loads(output)["provider_schemas"].values()
    return list(schema["resource_schemas"]), [f"data.{n}" for n in schema["data_source_schemas"]]


class AllTypes(unittest.TestCase):
    def load(self, name, **configuration):
        resources, data_sources = types_of(name)
        types, names = sorted(resources + data_sources), []
        for start in range(0, len(types), BATCH_MAX):
            batch = types[start : start + BATCH_MAX]
            with cluster_with(name, batch, configuration=configuration) as cluster:
                provider = cluster.call("GET", f"{PROVIDERS}/{name}")
                kinds = condition(provider, "KindsReady")
                self.assertEqual(kinds["status"], "True", kinds["message"])
                self.assertEqual(provider["status"]["types"], len(types))
                served = cluster.call("GET", "/apis/terraform.tutti.dev/v1")["resources"]
                served = [each for each in served if "/" not in each["name"]]
                self.assertEqual(len(served), len(batch))
                for each in served:
                    names += {each["name"], each["singularName"], each["kind"],
                              each["kind"] + "List"}  # fmt: skip
        self.assertEqual(len(names), len(set(names)), "kinds of different batches share a name")
        print(f"{name}: {len(resources)} resource types, {len(data_sources)} data sources")

    def test_aws(self):
        self.load("aws", region="us-east-1", access_key="x", secret_key="x",
                  skip_credentials_validation=True, skip_metadata_api_check="true",
                  skip_requesting_account_id=True)  # fmt: skip

    def test_azurerm(self):
        self.load("azurerm", features=[{}], use_cli=False)

    def test_google(self):
        self.load("google", access_token="x", project="test")

    def test_kubernetes(self):
        self.load("kubernetes")


if __name__ == "__main__":
    run_tests(__doc__)
