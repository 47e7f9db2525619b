#!/usr/bin/env python3
"""Checks the baseline against the schemas of the published AWS, Azure and Google providers."""
import json
import unittest

from aws import Aws
from cluster import HANG_S, run_tests, wait_for
from published import GROUP, MERGE, cluster_with, condition

TAGS = {"owner": "payments", "environment": "production", "cost-center": "4711"}
BLOCKS = dict.fromkeys(["block_public_acls", "block_public_policy", "ignore_public_acls",
                        "restrict_public_buckets"], True)  # fmt: skip
EVERYONE = "http://acs.amazonaws.com/groups/global/AllUsers"
SSH = {"from_port": 20, "to_port": 25, "protocol": "tcp", "cidr_blocks": ["0.0.0.0/0"]}
INGRESS = {"ip_protocol": "tcp", "from_port": 5432, "to_port": 5432, "cidr_ipv6": "::/0"}
RDP = {"direction": "Inbound", "access": "Allow", "protocol": "Tcp",
       "source_address_prefix": "Internet", "destination_port_ranges": ["80", "3000-4000"]}
FIREWALL = {"source_ranges": ["0.0.0.0/0"], "allow": [{"protocol": "tcp", "ports": ["22"]}]}


def document(*statements):
    return {"policy": json.dumps({"Statement": statements}, indent=2)}


def acl(uri):
    return {"access_control_policy": [{"grant": [{"grantee": [{"uri": uri}]}]}]}


TLS_ONLY = {"Effect": "Deny", "Principal": "*", "Condition": {"Bool": {"aws:SecureTransport": "0"}}}
ROLE = {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::1:root"}}
# Type, policy, arguments that violate it, and similar arguments that do not.
CASES = [
    ("aws_s3_bucket", "bucket-private", {"acl": "public-read"}, {"acl": "private"}),
    ("aws_s3_bucket", "bucket-private", {"grant": [{"uri": EVERYONE}]}, {"grant": [{"id": "1"}]}),
    ("aws_s3_bucket_acl", "bucket-private", acl(EVERYONE), acl("http://acs/LogDelivery")),
    ("aws_s3_bucket_policy", "bucket-private",
     document(TLS_ONLY, ROLE | {"Principal": {"AWS": "*"}}), document(TLS_ONLY, ROLE)),
    ("aws_s3_bucket_public_access_block", "bucket-private", {"block_public_acls": True}, BLOCKS),
    ("aws_instance", "vm-tags", {"tags": {"owner": "a"}}, {"tags": TAGS}),
    ("aws_security_group", "open-ports", {"ingress": [SSH]}, {"egress": [SSH]}),
    ("aws_security_group", "open-ports", {"ingress": [SSH | {"protocol": "-1", "to_port": 0}]},
     {"ingress": [SSH | {"cidr_blocks": ["10.0.0.0/8"]}]}),
    ("aws_security_group_rule", "open-ports", SSH | {"type": "ingress"}, SSH | {"type": "egress"}),
    ("aws_vpc_security_group_ingress_rule", "open-ports", INGRESS,
     INGRESS | {"ip_protocol": "udp"}),
    ("azurerm_storage_account", "bucket-encryption", {"https_traffic_only_enabled": False}, {}),
    ("azurerm_storage_container", "bucket-private", {"container_access_type": "blob"}, {}),
    ("azurerm_linux_virtual_machine", "vm-tags", {}, {"tags": TAGS}),
    ("azurerm_windows_virtual_machine", "vm-tags", {}, {"tags": TAGS}),
    ("azurerm_virtual_machine", "vm-tags", {}, {"tags": TAGS}),
    ("azurerm_network_security_rule", "open-ports", RDP, RDP | {"access": "Deny"}),
    ("azurerm_network_security_group", "open-ports",
     {"security_rule": [RDP | {"destination_port_ranges": [], "destination_port_range": "*"}]},
     {"security_rule": [RDP | {"source_address_prefix": "VirtualNetwork"}]}),
    ("google_compute_instance", "vm-tags", {"tags": ["web"]}, {"labels": TAGS, "tags": ["web"]}),
    ("google_compute_firewall", "open-ports", FIREWALL, FIREWALL | {"disabled": True}),
    ("google_compute_firewall", "open-ports", FIREWALL | {"allow": [{"protocol": "all"}]},
     FIREWALL | {"allow": [{"protocol": "icmp"}]}),
    ("google_storage_bucket_iam_member", "bucket-private", {"member": "allUsers"},
     {"member": "user:allUsers@example.com"}),
    ("google_storage_bucket_iam_binding", "bucket-private", {"members": ["allAuthenticatedUsers"]},
     {"members": ["group:a"]}),
    ("google_storage_bucket_iam_policy", "bucket-private",
     {"policy_data": '{"bindings":[{"members":["allUsers"]}]}'}, {"policy_data": "{}"}),
    ("google_storage_bucket_access_control", "bucket-private", {"entity": "allUsers"}, {}),
    ("google_storage_bucket_acl", "bucket-private", {"role_entity": ["READER:allUsers"]}, {}),
    ("google_storage_bucket_acl", "bucket-private", {"predefined_acl": "publicRead"},
     {"predefined_acl": "private"}),
]  # fmt: skip


def complete(schema, value):
    """Returns `value`, which may be None, with placeholders for what the schema requires."""
    if "properties" in schema:
        value = dict.fromkeys(schema.get("required", [])) | (value or {})
        return {name: complete(schema["properties"][name], each) for name, each in value.items()}
    if schema["type"] == "array":
        return [complete(schema["items"], each) for each in value or []]
    empty = {"string": "x", "number": 1, "boolean": False, "object": {}}
    return empty[schema["type"]] if value is None else value


class Baseline(unittest.TestCase):
    def check_provider(self, provider):
        cases = [case for case in CASES if case[0].startswith(provider)]
        with cluster_with(provider, sorted({case[0] for case in cases})) as cluster:
            cluster.ctl("compliance", "enforce")
            definitions = cluster.call(
                "GET", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions")["items"]
            kinds = {}
            for each in definitions:
                schema = each["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
                spec = schema["properties"]["spec"]["properties"]
                kinds[spec["type"]["default"]] = each["spec"]["names"], spec["arguments"]

            def create(name, arguments, code):
                names, schema = kinds[name]
                return cluster.call(
                    "POST", f"{GROUP}/{names['plural']}?dryRun=All&fieldValidation=Strict",
                    {"apiVersion": "terraform.tutti.dev/v1", "kind": names["kind"],
                     "metadata": {"name": "a"},
                     "spec": {"provider": provider, "arguments": complete(schema, arguments)}},
                    codes=(code,))  # fmt: skip

            for name, policy, bad, good in cases:
                with self.subTest(type=name, bad=bad):
                    message = create(name, bad, 422)["message"]
                    self.assertIn(f"'baseline-{policy}'", message)
                    self.assertNotIn("resulted in error", message)
                    create(name, good, 201)
            cluster.call("PATCH", "/api/v1/namespaces/default", {"metadata": {"labels": TAGS}},
                         MERGE)
            for name, policy, bad, _ in cases:
                if policy == "vm-tags":
                    field = "labels" if provider == "google" else "tags"
                    self.assertEqual(create(name, bad, 201)["spec"]["arguments"][field],
                                     TAGS | bad.get(field, {}))  # fmt: skip

    def test_aws(self):
        self.check_provider("aws")

    def test_azure(self):
        self.check_provider("azurerm")

    def test_google(self):
        self.check_provider("google")

    def test_the_attributes_of_a_resource_are_scanned(self):
        aws = self.enterContext(Aws())
        url = f"http://localhost:{aws.moto_port}"
        cluster = self.enterContext(cluster_with(
            "aws", ["aws_security_group", "aws_s3_bucket"], configuration={
                "region": "eu-central-1", "access_key": "x", "secret_key": "x",
                "skip_metadata_api_check": "true", "s3_use_path_style": True, "http_proxy": url,
                "endpoints": [{"s3control": "http://s3-control.eu-central-1.amazonaws.com",
                               **dict.fromkeys(["ec2", "sts", "iam", "s3"], url)}]}))  # fmt: skip

        def create(kind, **arguments):
            path = f"{GROUP}/{kind.lower()}s"
            cluster.call("POST", path, {
                "apiVersion": "terraform.tutti.dev/v1", "kind": kind, "metadata": {"name": "web"},
                "spec": {"provider": "aws", "driftPolicy": "Report", "arguments": arguments}},
                codes=(201,))  # fmt: skip
            path += "/web"
            wait_for(f"{kind} is ready", lambda: condition(
                cluster.call("GET", path)).get("status") == "True", 2 * HANG_S, 0.2)  # fmt: skip
            return path

        def violations():
            return {(each["policy"], each["state"], each["result"])
                    for each in cluster.call("GET", "/tutti/v1/compliance")["violations"]}

        paths = create("AwsSecurityGroup", name="web"), create("AwsS3Bucket", bucket="web")
        unencrypted = {("baseline-bucket-encryption", "Observed", "warn")}  # only in moto
        self.assertEqual(violations(), unencrypted)
        group = cluster.call("GET", paths[0])["status"]["attributes"]["id"]
        aws.ec2("AuthorizeSecurityGroupIngress", GroupId=group, IpProtocol="tcp", FromPort=22,
                ToPort=22, CidrIp="0.0.0.0/0")  # fmt: skip
        public = {"Version": "2012-10-17", "Statement": [{
            "Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "*"}]}  # fmt: skip
        aws.request("s3", "PUT", "/web?policy", json.dumps(public).encode())
        for path in paths:  # starts a refresh
            cluster.call("PATCH", path, {"spec": {"deletionPolicy": "Retain"}}, MERGE)
        wait_for("both are flagged", lambda: violations() == unencrypted | {
            (f"baseline-{name}", "Observed", "warn") for name in ("open-ports", "bucket-private")},
            2 * HANG_S, 0.5)  # fmt: skip


if __name__ == "__main__":
    run_tests(__doc__)
