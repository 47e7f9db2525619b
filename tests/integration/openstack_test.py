#!/usr/bin/env python3
"""Tests the OpenStack Terraform provider, a large and widely used one, against an emulator.

Its resources become kinds, its plans are reported, and an instance is created, repaired and
deleted.

Usage: openstack_test.py [--seed N] [--long N] [unittest arguments]
"""
from cluster import wait_for
from openstack import IMAGE, PASSWORD, OpenStack
from terraform import ProvidersTest, run

KIND = "OpenstackComputeInstanceV2"
SECRET = {"argument": "password", "namespace": "default", "secret": "openstack",
          "key": "password"}  # fmt: skip
WEB = {"name": "web", "flavor_id": "1", "image_id": IMAGE, "metadata": {"of": "tutti"}}


class OpenStackProvider(ProvidersTest):
    @classmethod
    def prepare(cls):
        cls.cloud = cls.enterClassContext(OpenStack())
        cls.cluster.call("POST", "/api/v1/namespaces/default/secrets", {
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "openstack"},
            "stringData": {"password": PASSWORD}}, codes=(201,))  # fmt: skip
        cls.provide("openstack",
                    ["openstack_compute_instance_v2", "data.openstack_images_image_v2"],
                    secrets=[SECRET], configuration={
                        "auth_url": cls.cloud.url, "user_name": "tutti", "tenant_name": "tests",
                        "domain_name": "Default", "region": "here"})  # fmt: skip
        cls.wait_kinds("openstackcomputeinstancev2s", "dataopenstackimagesimagev2s")

    def test_an_instance_is_created_repaired_changed_and_deleted(self):
        path = self.make(KIND, "web", WEB, provider="openstack")
        self.wait_ready(path)
        (first,) = self.cloud.servers
        attributes = self.status(path)["attributes"]
        self.assertEqual((attributes["id"], attributes["access_ip_v4"], attributes["flavor_name"]),
                         (first, "10.0.0.1", "small"))  # fmt: skip
        self.change(path, arguments={"name": "shop"})
        wait_for("it has its new name", lambda: self.cloud.servers[first]["name"] == "shop")
        del self.cloud.servers[first]
        wait_for("another one is made and known", lambda: self.status(path).get(
            "attributes", {}).get("id") in self.cloud.servers)  # fmt: skip
        self.assertEqual(self.cloud.created_count, 2)
        self.assertEqual(self.plan(KIND, "web", {**WEB, "key_pair": "mine"}, provider="openstack",
                                   replace="WhenNeeded"),
                         ("replace", "spec.arguments.key_pair"))  # fmt: skip
        self.remove(path)
        self.assertEqual(self.cloud.servers, {})

    def test_invalid_configuration_is_reported(self):
        self.provide("openstack", [], "nowhere", configuration={"user_name": "tutti"})
        wait_for("the missing field is reported", lambda: "auth_url" in str(self.cluster.call(
            "GET", "/apis/infra.tutti.dev/v1/providers/nowhere").get("status")))  # fmt: skip

    def test_plan_reports_arguments_that_the_provider_rejects(self):
        wrong = {**WEB, "network_mode": "perhaps"}
        action, why = self.plan(KIND, "wrong", wrong, provider="openstack")
        self.assertEqual(action, "refuse")
        self.assertIn("network_mode", why)


if __name__ == "__main__":
    run(__doc__, "terraform_openstack")
