#!/usr/bin/env python3
"""Tests which Providers share a provider process, the limit on these processes, and quotas.

Usage: terraform_process_test.py [unittest arguments]
"""
import os

from cluster import wait_for
from terraform import GROUP, TOKEN, ProvidersTest, processes, run

PROVIDERS = "/apis/infra.tutti.dev/v1/providers"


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

    def test_the_quarantine_of_a_provider_suspends_its_resources(self):
        quarantines = "/apis/infra.tutti.dev/v1/quarantines"
        self.cluster.call("POST", quarantines, {
            "metadata": {"name": "q"}, "spec": {"controller": "provider", "key": "fixture"},
        }, codes=(201,))  # fmt: skip
        arguments = {"name": "held", "content": "one"}
        held = self.make("FixtureFile", "held", arguments)
        self.wait_ready(self.make("FixtureFile", "free", arguments, provider="twin"))
        self.assertNotIn(self.ready(held)[1], ("Synced", "Failed"))
        self.assertIn("Quarantine", self.plan("FixtureFile", "planned", arguments)[1])
        self.cluster.call("DELETE", f"{quarantines}/q")
        self.wait_ready(held)


class ProcessLimitTest(ProvidersTest):
    @classmethod
    def prepare(cls):
        cls.provide("fixture", ["fixture_file", "data.fixture_file"], checkSeconds=3600,
                    configuration={"folder": cls.files}, secrets=[TOKEN])  # fmt: skip
        cls.wait_kinds("fixturefiles", "datafixturefiles")

    def wait_checked(self, name):
        """Returns the conditions of a Provider's current generation, as text."""

        def conditions():
            provider = self.cluster.call("GET", f"{PROVIDERS}/{name}")
            status = provider.get("status", {})
            is_current = status.get("observedGeneration") == provider["metadata"]["generation"]
            return is_current and str(status["conditions"])

        return wait_for("the Provider has been checked", conditions)

    def reconfigure(self, index):
        spec = {"configuration": {"folder": self.files + "/." * index}}
        self.cluster.call("PATCH", f"{PROVIDERS}/fixture", {"spec": spec},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        return self.wait_checked("fixture")

    def start_blocked_call(self, name):
        """Makes the provider read a FIFO, and returns the descriptor that keeps it waiting."""

        def writer():
            try:
                return os.open(f"{self.files}/{name}", os.O_WRONLY | os.O_NONBLOCK)
            except OSError:
                return None

        os.mkfifo(f"{self.files}/{name}")
        self.make("DataFixtureFile", name, {"name": name})
        return wait_for("the provider reads the FIFO", writer)

    def test_a_provider_has_a_limited_number_of_processes(self):
        before = set(processes())
        for index in range(1, 6):
            self.assertIn("Running", self.reconfigure(index))
        wait_for("idle processes have stopped", lambda: len(set(processes()) - before) <= 3)
        writers = {}
        for index in range(6, 14):
            self.assertIn("Running", self.reconfigure(index))
            writers[f"fifo-{index}"] = self.start_blocked_call(f"fifo-{index}")
        self.assertIn("8 earlier processes", self.reconfigure(14))
        delayed = self.make("FixtureFile", "delayed", {"name": "delayed", "content": "one"})
        wait_for("the creation is delayed", lambda: self.ready(delayed)[0] == "False")
        for name, writer in writers.items():
            self.write(name, "text")
            os.close(writer)
        self.wait_ready(delayed)

    def test_idle_processes_make_room_for_another_provider(self):
        for index in range(33):  # more than the 32 processes of a server
            self.provide("fixture", [], f"other-{index}", checkSeconds=3600,
                         configuration={"folder": self.files}, secrets=[TOKEN])  # fmt: skip
            self.assertIn("Running", self.wait_checked(f"other-{index}"))


class QuotaTest(ProvidersTest):
    @classmethod
    def prepare(cls):
        cls.provide("fixture", ["fixture_file"], "team", namespaces=["team"],
                    configuration={"folder": cls.files}, secrets=[TOKEN])  # fmt: skip
        cls.wait_kinds("fixturefiles")

    def test_a_tenant_cannot_release_quota_by_abandoning_a_resource(self):
        call, rbac = self.cluster.call, "rbac.authorization.k8s.io"
        files = f"{GROUP.removesuffix('default')}team/fixturefiles"
        quotas = "/api/v1/namespaces/team/resourcequotas"
        merge, dev = {"Content-Type": "application/merge-patch+json"}, {"Impersonate-User": "dev"}
        call("POST", "/api/v1/namespaces", {"metadata": {"name": "team"}}, codes=(201,))
        call("POST", f"/apis/{rbac}/v1/namespaces/team/rolebindings", {
            "metadata": {"name": "dev"}, "subjects": [{"kind": "User", "name": "dev"}],
            "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "admin"}}, codes=(201,))
        call("POST", quotas, {"metadata": {"name": "files"}, "spec": {
            "hard": {"count/fixturefiles.terraform.tutti.dev": "1"}}}, codes=(201,))  # fmt: skip
        wait_for("the usage", lambda: "used" in call("GET", f"{quotas}/files")["status"])

        def create(name, code):
            call("POST", files, {
                "apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile",
                "metadata": {"name": name},
                "spec": {"provider": "team", "deletionPolicy": "Retain",
                         "arguments": {"name": name, "content": "one"}}}, dev, (code,))  # fmt: skip

        create("counted", 201)
        path, release = f"{files}/counted", {"metadata": {"finalizers": None}}
        wait_for("it is ready", lambda: "Synced" in str(call("GET", path)))
        self.assertIn("finalizers", call("PATCH", path, release, merge | dev)["metadata"])
        call("DELETE", path, None, dev)
        wait_for("it is retained", lambda: "Retained" in str(call("GET", path)))
        call("PATCH", path, release, merge | dev, (403,))
        call("PATCH", path, {"spec": {"deletionPolicy": None}}, merge, (403,))
        call("PATCH", path, {"spec": {"type": "data.fixture_file"}}, merge | dev, (422,))
        create("excess", 403)
        call("PATCH", path, release, merge)
        call("GET", path, codes=(404,))
        self.assertEqual(self.read("counted"), "one")

        wait_for("free quota",
                 lambda: "0" in call("GET", f"{quotas}/files")["status"]["used"].values())
        create("last", 201)
        wait_for("it is ready", lambda: "Synced" in str(call("GET", f"{files}/last")))
        call("DELETE", "/api/v1/namespaces/team")
        wait_for("the namespace is gone",
                 lambda: "team" not in str(call("GET", "/api/v1/namespaces")))
        self.assertEqual(self.read("last"), "one")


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

    def test_a_recreated_namespace_gets_a_new_process(self):
        self.add_tenant("reused")
        self.cluster.call("DELETE", "/api/v1/namespaces/reused")
        wait_for("the namespace is gone",
                 lambda: "reused" not in str(self.cluster.call("GET", "/api/v1/namespaces")))
        previous = set(processes())
        self.add_tenant("reused")
        self.assertTrue(set(processes()) - previous)

    def test_many_tenants_share_no_process(self):
        started = set()
        for index in range(34):  # more than the limit on other processes
            self.add_tenant(f"tenant-{index}")
            self.assertTrue(set(processes()) - started)
            started |= set(processes())


if __name__ == "__main__":
    run(__doc__)
