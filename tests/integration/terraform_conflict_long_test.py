#!/usr/bin/env python3
"""Tests reused IDs with the published postgresql, aws, local and random providers.

Usage: terraform_conflict_long_test.py [--seed N] [unittest arguments]
"""
import itertools
import json
import os
import tempfile
import unittest

from aws import Aws
from cluster import Cluster, run_tests, write_profile
from postgres import ISSUER, Postgres, skip_reason
from published import PROVIDERS
from real_providers import add_provider, provider_manifest
from terraform_conflict import CONFLICT, Conflicts

TRUST = json.dumps({"Version": "2012-10-17", "Statement": [{
    "Effect": "Allow", "Principal": {"Service": "ec2.amazonaws.com"},
    "Action": "sts:AssumeRole"}]})  # fmt: skip


class PublishedProviders(Conflicts, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="tutti-providers-"))
        cls.files = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="tutti-files-"))
        os.chmod(directory, 0o755)
        programs = {name: add_provider(directory, name)
                    for name in ("aws", "local", "postgresql", "random")}  # fmt: skip
        write_profile(programs["local"], f"write = {cls.files}")
        cls.cluster = cls.enterClassContext(Cluster(options=["--providers", directory]))
        cls.add_namespace()

    def provide(self, name, types, called=None, **configuration):
        manifest = provider_manifest(name, types, called, configuration=configuration, **self.SPEC)
        self.cluster.call("POST", PROVIDERS, manifest, codes=(201,))

    def change_leader(self):
        leader = self.cluster.leader()
        leader.stop()
        self.cluster.leader()
        leader.start(wait=True)

    @unittest.skipIf(skip_reason(), skip_reason())
    def test_a_stale_object_spares_a_later_database(self):
        postgres = self.enterContext(Postgres())
        postgres.sql("ALTER ROLE issuer SUPERUSER")
        self.provide("postgresql", ["postgresql_database"], host="127.0.0.1", port=postgres.port,
                     **ISSUER)  # fmt: skip
        cases = itertools.product(("update", "delete"), (False, True), ("default", "other"))
        for index, (action, is_observed, namespace) in enumerate(cases):
            with self.subTest(action=action, is_observed=is_observed, namespace=namespace):
                name = f"db{index}"
                spec = {"provider": "postgresql", "arguments": {"name": name}}
                stale = self.create("PostgresqlDatabase", name, driftPolicy="Report", **spec)
                postgres.sql(f"DROP DATABASE {name}")
                if is_observed:
                    self.refresh_until("postgresql", stale, "Drifted")
                owner = self.create("PostgresqlDatabase", f"{name}-owner", namespace, **spec)
                if namespace == "other":
                    self.change_leader()
                limit = f"SELECT datconnlimit FROM pg_database WHERE datname = '{name}'"
                if action == "update":
                    reason = self.edit(stale, arguments={"connection_limit": 1})
                    self.assertEqual((postgres.sql(limit), reason), (["-1"], CONFLICT))
                self.delete(stale)
                self.assertEqual(postgres.sql(limit), ["-1"])
                self.delete(owner)
                self.assertEqual(postgres.sql(limit), [])
        with self.subTest("a rename in place"):
            owner, stale = (self.create("PostgresqlDatabase", name, provider="postgresql",
                                        arguments={"name": name}) for name in ("old", "new"))
            postgres.sql("DROP DATABASE new")
            self.assertEqual(self.edit(owner, arguments={"name": "new"}), "Synced")
            self.delete(stale)
            self.assertEqual(postgres.sql("SELECT 1 FROM pg_database WHERE datname = 'new'"), ["1"])
            self.delete(owner)
            self.assertEqual(postgres.sql("SELECT 1 FROM pg_database WHERE datname = 'new'"), [])

    def test_an_arn_identifies_a_role_across_providers(self):
        aws = self.enterContext(Aws())
        url = f"http://localhost:{aws.moto_port}"
        for name in "aws", "tenant":
            self.provide("aws", ["aws_iam_role"], name, region="eu-central-1", access_key=name,
                         secret_key="x", skip_metadata_api_check="true",
                         endpoints=[{"iam": url, "sts": url}])  # fmt: skip
        for name in "aws", "tenant":
            with self.subTest(name):
                arguments = {"name": name, "assume_role_policy": TRUST}
                stale = self.create("AwsIamRole", name, provider="aws", arguments=arguments)
                aws.query("iam", "DeleteRole", RoleName=name)
                self.create("AwsIamRole", name, "other", provider=name, arguments=arguments)
                self.delete(stale)
                roles = aws.query("iam", "ListRoles").findall(".//RoleName")
                self.assertIn(name, [role.text for role in roles])

    def test_targets_with_one_arn_in_two_regions_do_not_conflict(self):
        url = f"http://localhost:{self.enterContext(Aws()).moto_port}"
        self.provide("aws", ["aws_cloudwatch_event_rule", "aws_cloudwatch_event_target"], "events",
                     region="eu-central-1", access_key="a", secret_key="x",
                     skip_metadata_api_check="true",
                     endpoints=[{"events": url, "iam": url, "sts": url}])  # fmt: skip
        targets = []
        for region in "eu-west-1", "us-east-1":
            self.create("AwsCloudwatchEventRule", region, provider="events", arguments={
                "region": region, "name": "forward", "event_pattern": '{"source":["aws.ec2"]}'})
            targets.append(self.create(
                "AwsCloudwatchEventTarget", region, provider="events", arguments={
                    "region": region, "rule": "forward", "target_id": "central",
                    "arn": "arn:aws:events:eu-central-1:123456789012:event-bus/central"}))
        role = "arn:aws:iam::123456789012:role/forward"
        self.assertEqual(self.edit(targets[0], arguments={"role_arn": role}), "Synced")

    def test_equal_ids_of_different_resources_do_not_conflict(self):
        self.provide("local", ["local_file"])
        self.provide("random", ["random_integer"])
        numbers = [self.create("RandomInteger", name, provider="random", replace="WhenNeeded",
                               arguments={"min": 1, "max": 1}) for name in "ab"]  # fmt: skip
        self.assertEqual(self.edit(numbers[0], arguments={"max": 2}), "Synced")
        for name in "ab":
            path = self.create("LocalFile", name, provider="local",
                               arguments={"filename": f"{self.files}/{name}", "content": "same"})
        self.delete(path[:-1] + "a")
        self.assertEqual(os.listdir(self.files), ["b"])


if __name__ == "__main__":
    run_tests(__doc__)
