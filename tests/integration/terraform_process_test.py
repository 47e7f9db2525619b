#!/usr/bin/env python3
"""Tests which Providers share a provider process, and the limit on these processes.

Usage: terraform_process_test.py [unittest arguments]
"""
from cluster import wait_for
from terraform import GROUP, TOKEN, ProvidersTest, processes, run


class ProcessIsolationTest(ProvidersTest):
    @classmethod
    def prepare(cls):
        for name in "fixture", "twin":  # their files are in the working directory
            cls.provide("fixture", ["fixture_file", "data.fixture_file"], name,
                        configuration={"folder": "."}, secrets=[TOKEN])  # fmt: skip
        cls.wait_kinds("fixturefiles", "datafixturefiles")

    def test_providers_with_the_same_configuration_do_not_share_files(self):
        arguments = {"name": "private", "content": "one"}
        self.wait_ready(self.make("FixtureFile", "private", arguments))
        self.wait_ready(self.make("DataFixtureFile", "own", {"name": "private"}))
        other = self.make("DataFixtureFile", "other", {"name": "private"}, provider="twin")
        wait_for("it has been read", lambda: self.ready(other)[1] in ("Synced", "Failed"))
        self.assertIn("no such file", str(self.status(other)))
        self.plan("FixtureFile", "private", {**arguments, "content": "two"})
        self.assertEqual(len(processes()), 2, "a preview uses its Provider's process")


class ProcessLimitTest(ProvidersTest):
    @classmethod
    def prepare(cls):
        cls.provide("fixture", [], configuration={"folder": cls.files}, secrets=[TOKEN])

    def test_idle_processes_make_room_for_a_new_configuration(self):
        path = "/apis/infra.tutti.dev/v1/providers/fixture"
        for generation in range(2, 36):  # more than the 32 processes of a server
            spec = {"configuration": {"folder": self.files + "/." * generation}}
            self.cluster.call("PATCH", path, {"spec": spec},
                              headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
            wait_for("it has been configured", lambda n=generation: self.cluster.call(
                "GET", path).get("status", {}).get("observedGeneration") == n)  # fmt: skip
        conditions = self.cluster.call("GET", path)["status"]["conditions"]
        self.assertIn("Running", [condition["reason"] for condition in conditions])


class TenantProcessTest(ProvidersTest):
    @classmethod
    def prepare(cls):
        cls.provide("fixture", ["fixture_file"], namespaces=["*"],
                    configuration={"folder": cls.files}, secrets=[TOKEN])  # fmt: skip
        cls.wait_kinds("fixturefiles")

    def add_tenant(self, namespace, content="well", reason="Synced"):
        files = f"{GROUP.removesuffix('default')}{namespace}/fixturefiles"
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {
            "name": namespace, "annotations": {"tutti.dev/tenants": "true"}}}, codes=(201,))
        spec = {"provider": "fixture", "arguments": {"name": namespace, "content": content}}
        self.cluster.call("POST", files, {"metadata": {"name": "a"}, "spec": spec}, codes=(201,))
        wait_for(reason, lambda: reason in str(self.cluster.call("GET", f"{files}/a")))

    def test_a_tenant_crashes_only_its_own_process(self):
        self.add_tenant("victim")
        running = set(processes())
        self.add_tenant("hostile", "crash", "CreateUnconfirmed")
        self.assertTrue(running)
        self.assertLessEqual(running, set(processes()))

    def test_many_tenants_share_no_process(self):
        started = set()
        for index in range(34):  # more than the limit on other processes
            self.add_tenant(f"tenant-{index}")
            self.assertTrue(set(processes()) - started)
            started |= set(processes())


if __name__ == "__main__":
    run(__doc__)
