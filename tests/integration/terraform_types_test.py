#!/usr/bin/env python3
"""Write-only and deprecated arguments, with small published providers."""
import unittest

from cluster import run_tests, wait_for
from published import GROUP, MERGE, PublishedTest, cluster_with


class Deprecation(PublishedTest):
    provider = "random"

    def test_a_deprecated_argument_works_and_causes_a_warning(self):
        self.cluster = self.enterContext(cluster_with("random", ["random_string"]))
        arguments, warning = {"length": 8, "number": True}, "the argument number is deprecated"
        plan = self.cluster.call("POST", "/tutti/v1/plan", {
            "objects": [self.manifest("RandomString", "word", arguments=arguments)]})  # fmt: skip
        self.assertEqual(plan["changes"][0]["action"], "create")
        self.assertIn(warning, str(plan["changes"][0]))
        path = self.create("RandomString", "word", arguments=arguments)
        self.assertIn(warning, self.ready(path)["status"]["warning"])
        wait_for("there is an Event", lambda: warning in str(
            self.cluster.call("GET", "/api/v1/namespaces/default/events")))  # fmt: skip
        self.cluster.call("PATCH", path, {"spec": {"arguments": {"number": None, "numeric": True}}},
                          MERGE)  # fmt: skip
        self.assertNotIn("warning", self.ready(path)["status"])


class WriteOnly(unittest.TestCase):
    def test_a_write_only_argument_is_accepted_over_protocol_5(self):
        settings = {"host": "127.0.0.1", "port": 1, "username": "x"}
        with cluster_with("postgresql", ["postgresql_role"], configuration=settings) as cluster:
            cluster.call("GET", f"{GROUP}/postgresqlroles")
            arguments = {"name": "app", "password_wo": "x", "password_wo_version": "1"}
            plan = cluster.call("POST", "/tutti/v1/plan", {"objects": [{
                "apiVersion": "terraform.tutti.dev/v1", "kind": "PostgresqlRole",
                "metadata": {"name": "app"},
                "spec": {"provider": "postgresql", "arguments": arguments}}]})  # fmt: skip
            self.assertEqual(plan["changes"][0]["action"], "create", plan)


if __name__ == "__main__":
    run_tests(__doc__)
