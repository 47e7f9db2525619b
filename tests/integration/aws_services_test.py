#!/usr/bin/env python3
"""Tests that S3 buckets, target groups and Route 53 records are reconciled.

Resources that tutti does not own must not change. AWS is emulated by moto behind a proxy that drops
responses (aws.py).

Usage: aws_services_test.py [--seed N] [--long N] [unittest arguments]
"""
import os
import re
import unittest
from email.message import Message
from types import SimpleNamespace
from unittest import mock

from aws import AwsTest
from cluster import run_tests, wait_for
from deputy import MERGE

API = "/apis/infra.tutti.dev/v1/namespaces/default"
BUCKETS = f"{API}/s3buckets"
BACKENDS = f"{API}/loadbalancerbackends"
BALANCERS = "/apis/infra.tutti.dev/v1/loadbalancers"
RECORDS = "/apis/dns.tutti.dev/v1/namespaces/default/dnsrecordsets"


class Services(AwsTest):
    def bucket(self, name, **spec):
        return {"apiVersion": "infra.tutti.dev/v1", "kind": "S3Bucket", "metadata": {"name": name},
                "spec": {"region": "eu-central-1", "credentialsSecretRef": {"name": "aws"},
                         "bucket": f"tutti-{name}", **spec}}  # fmt: skip

    def s3(self, method, path, body=b""):
        response = self.aws.request("s3", method, path, body)
        return response.status, response.body.decode()

    def is_safe(self, name):
        """Reports whether the bucket is encrypted, blocks public access and has its tags."""
        return (
            "AES256" in self.s3("GET", f"/tutti-{name}?encryption")[1]
            and self.s3("GET", f"/tutti-{name}?publicAccessBlock")[1].count("true") == 4
            and "<Value>a &amp; b</Value>" in self.s3("GET", f"/tutti-{name}?tagging")[1]
        )

    def test_bucket_is_secured_and_deleted_only_when_empty(self):
        self.aws.lose("PUT /tutti-data")
        self.create(BUCKETS, self.bucket("data", tags={"team": "a & b"}, deletionPolicy="Delete"))
        self.wait_ready(BUCKETS, "data")
        self.assertTrue(self.is_safe("data"))
        for what in ("encryption", "publicAccessBlock", "tagging"):
            self.assertEqual(self.s3("DELETE", f"/tutti-data?{what}")[0], 204)
        self.assertFalse(self.is_safe("data"))
        manifest = self.get(BUCKETS, "data")
        manifest["spec"]["versioning"] = True  # triggers a refresh
        self.call("PUT", f"{BUCKETS}/data", manifest)
        wait_for("the drift is repaired", lambda: self.is_safe("data"))
        wait_for("all of it", lambda: "Enabled" in self.s3("GET", "/tutti-data?versioning")[1])
        self.check_periodic_refresh()
        self.s3("PUT", "/tutti-data/file", b"hello")
        self.call("DELETE", f"{BUCKETS}/data")
        wait_for("the reason is reported", lambda: "is not empty" in self.ready(BUCKETS, "data")[2])
        self.assertEqual(self.s3("GET", "/tutti-data/file"), (200, "hello"))
        manifest = self.get(BUCKETS, "data")
        manifest["spec"]["deletionPolicy"] = "Retain"
        self.call("PUT", f"{BUCKETS}/data", manifest)
        self.remove(BUCKETS, "data")
        self.assertEqual(self.s3("GET", "/tutti-data/file"), (200, "hello"))

    def check_periodic_refresh(self):
        """Checks that periodic refresh reports drift in one bucket and repairs it in another."""
        self.create(BUCKETS, self.bucket("report", driftPolicy="Report", deletionPolicy="Delete"))
        for name in ("data", "report"):
            self.wait_ready(BUCKETS, name)
            self.assertEqual(self.s3("DELETE", f"/tutti-{name}?encryption")[0], 204)
        wait_for("the drift is reported", lambda: self.ready(BUCKETS, "report")[1] == "Drifted", 90)
        wait_for("the other is safe", lambda: self.is_safe("data"), 90)
        expected = {"S3Bucket/report": {"encryption": (None, None)}}
        wait_for("nothing else differs", lambda: self.cluster.drift() == expected)
        self.assertNotIn("AES256", self.s3("GET", "/tutti-report?encryption")[1])
        self.remove(BUCKETS, "report")

    def test_revert_of_a_partial_update_is_not_drift(self):
        tags = {"team": "a & b"}
        self.create(BUCKETS, self.bucket("revert", tags=tags, driftPolicy="Ignore"))
        self.wait_ready(BUCKETS, "revert")
        self.aws.inject((403, {}), "PUT /tutti-revert?versioning=", 100)
        self.change(BUCKETS, "revert", allowPublic=True, versioning=True)
        wait_for("the update fails", lambda: self.ready(BUCKETS, "revert")[1] == "SyncFailed")
        self.assertFalse(self.is_safe("revert"))
        self.change(BUCKETS, "revert", allowPublic=None, versioning=None)
        wait_for("public access is blocked again", lambda: self.is_safe("revert"))
        self.remove(BUCKETS, "revert")

    def test_too_many_tags_are_rejected_before_they_are_compared(self):
        self.create(BUCKETS, self.bucket("tags", tags={f"t{i}": "" for i in range(50)}))
        wait_for("the tags are rejected", lambda: "more than 49" in self.ready(BUCKETS, "tags")[2])
        self.assertEqual(self.aws.request_counts["GET /tutti-tags?tagging="], 0)
        self.remove(BUCKETS, "tags")

    def test_existing_bucket_is_unchanged_until_adopted(self):
        place = b"<LocationConstraint>eu-central-1</LocationConstraint>"
        body = b"<CreateBucketConfiguration>" + place + b"</CreateBucketConfiguration>"
        self.s3("PUT", "/tutti-old", body)
        self.create(BUCKETS, self.bucket("old", tags={"team": "a & b"}))
        wait_for("the name conflicts", lambda: self.ready(BUCKETS, "old")[1] == "NameConflict")
        self.assertFalse(self.is_safe("old"))
        manifest = self.get(BUCKETS, "old")
        manifest["spec"]["adopt"] = True
        self.call("PUT", f"{BUCKETS}/old", manifest)
        self.wait_ready(BUCKETS, "old")
        self.assertTrue(self.is_safe("old"))
        self.create(BUCKETS, self.bucket("next", bucket="tutti-old", adopt=True,
                                         tags={"team": "a & b"}))  # fmt: skip
        self.wait_ready(BUCKETS, "next")
        self.change(BUCKETS, "old", allowPublic=True, deletionPolicy="Delete")
        wait_for("the conflict", lambda: "another S3Bucket" in self.ready(BUCKETS, "old")[2])
        self.remove(BUCKETS, "next")
        self.remove(BUCKETS, "old")
        self.assertTrue(self.is_safe("old"))

    def test_a_maintenance_page_does_not_confirm_the_deletion_of_a_bucket(self):
        self.create(BUCKETS, self.bucket("proxied", deletionPolicy="Delete"))
        self.wait_ready(BUCKETS, "proxied")
        page = SimpleNamespace(status=200, headers=Message(), body=b"<html>Maintenance</html>")
        with mock.patch.object(self.aws, "forward", return_value=page):
            self.call("DELETE", f"{BUCKETS}/proxied")
            wait_for("the failure", lambda: "not from S3" in self.ready(BUCKETS, "proxied")[2])
        self.change(BUCKETS, "proxied", deletionPolicy="Retain")

    def test_bucket_is_bound_to_its_endpoint(self):
        def use(secret):
            generation = self.change(BUCKETS, "bound", credentialsSecretRef={"name": secret},
                                     tags={"run": str(self.rng.random())})["metadata"]["generation"]
            wait_for("the result", lambda: self.get(BUCKETS, "bound")["status"][
                "observedGeneration"] == generation)  # fmt: skip
            return self.ready(BUCKETS, "bound")[1]

        alias = self.aws.secret("alias")
        alias["stringData"]["endpoint"] = f"https://localhost:{self.aws.port}"
        self.create("/api/v1/namespaces/default/secrets", alias)
        self.create(BUCKETS, self.bucket("bound", deletionPolicy="Delete"))
        self.wait_ready(BUCKETS, "bound")
        self.assertEqual(use("alias"), "Synced")
        self.s3("DELETE", "/tutti-bound?tagging")  # resembles another bucket with this name
        self.assertEqual(use("aws"), "SyncFailed")
        self.assertEqual(use("alias"), "Synced")
        self.s3("DELETE", "/tutti-bound")  # resembles another service
        self.assertEqual(use("aws"), "SyncFailed")
        self.assertEqual(self.s3("HEAD", "/tutti-bound")[0], 404)
        self.cluster.call("PATCH", f"{BUCKETS}/bound/status",
                          {"status": {"endpoint": None, "owned": False}}, MERGE)  # fmt: skip
        self.assertEqual(use("aws"), "Synced")
        self.s3("DELETE", "/tutti-bound?tagging")
        self.assertEqual(use("alias"), "SyncFailed")
        self.call("DELETE", f"{BUCKETS}/bound")
        wait_for("the report", lambda: self.ready(BUCKETS, "bound")[1] == "DeleteFailed")
        self.change(BUCKETS, "bound", deletionPolicy="Retain")
        self.remove(BUCKETS, "bound")
        self.assertEqual(self.s3("HEAD", "/tutti-bound")[0], 200)

    def elb(self, action, **fields):
        return self.aws.query("elasticloadbalancing", action, **fields)

    def test_target_group_follows_backends_and_is_cleaned_up(self):
        network = self.aws.ec2("DescribeVpcs").findtext("vpcSet/item/vpcId")
        group = self.elb("CreateTargetGroup", Name="web", Protocol="HTTP", Port="80",
                         TargetType="ip", VpcId=network)  # fmt: skip
        arn = group.find(".//TargetGroupArn").text
        account = {"region": "eu-central-1", "targetGroupArn": arn,
                   "credentialsSecretRef": {"namespace": "default", "name": "aws"}}  # fmt: skip

        def targets():
            root = self.elb("DescribeTargetHealth", TargetGroupArn=arn)
            return sorted(element.text for element in root.iter("Id"))

        self.create(BALANCERS, {"apiVersion": "infra.tutti.dev/v1", "kind": "LoadBalancer",
                                "metadata": {"name": "elb"},
                                "spec": {"aws": account, "namespaces": ["default"]}})  # fmt: skip
        for i in (1, 2):
            spec = {"loadBalancer": "elb", "address": f"172.31.0.{i}", "port": 80}
            self.create(BACKENDS, {
                "apiVersion": "infra.tutti.dev/v1", "kind": "LoadBalancerBackend",
                "metadata": {"name": f"b{i}"}, "spec": spec})  # fmt: skip
        wait_for("they are registered", lambda: targets() == ["172.31.0.1", "172.31.0.2"])
        self.elb("DeregisterTargets", TargetGroupArn=arn, Targets_member_1_Id="172.31.0.1",
                 Targets_member_1_Port="80")  # fmt: skip
        wait_for("the drift is repaired", lambda: targets() == ["172.31.0.1", "172.31.0.2"])
        moved = self.change(BACKENDS, "b2", address="172.31.0.3")
        wait_for("it has moved", lambda: targets() == ["172.31.0.1", "172.31.0.3"])
        twin = {"apiVersion": "infra.tutti.dev/v1", "kind": "LoadBalancerBackend",
                "metadata": {"name": "b3"}, "spec": moved["spec"]}  # fmt: skip
        self.create(BACKENDS, twin)
        self.remove(BACKENDS, "b2")
        wait_for("its address stays", lambda: targets() == ["172.31.0.1", "172.31.0.3"])
        for i in (1, 3):
            self.remove(BACKENDS, f"b{i}")
        self.assertEqual(targets(), [])
        tags = self.elb("DescribeTags", ResourceArns_member_1=arn)
        self.assertEqual([element.text for element in tags.iter("Key")], [])
        self.remove(BALANCERS, "elb")

    def test_targets_of_other_owners_are_unchanged(self):
        network = self.aws.ec2("DescribeVpcs").findtext("vpcSet/item/vpcId")
        arn = self.elb("CreateTargetGroup", Name="shared", Protocol="HTTP", Port="80",
                       TargetType="ip", VpcId=network).findtext(".//TargetGroupArn")  # fmt: skip
        prefix = "infra.tutti.dev/default."
        owner = self.get("/api/v1/namespaces", "kube-system")["metadata"]["uid"]
        addresses = [f"172.31.1.{i}" for i in (1, 2, 3)]
        expected = {"foreign": "172.31.1.2:80 100 other", "unowned": "172.31.1.3:80 100"}

        def tags():
            root = self.elb("DescribeTags", ResourceArns_member_1=arn)
            return {tag.findtext("Key").removeprefix(prefix): tag.findtext("Value")
                    for tag in root.iterfind(".//Tags/member")}  # fmt: skip

        for address in addresses:
            self.elb("RegisterTargets", TargetGroupArn=arn, Targets_member_1_Id=address,
                     Targets_member_1_Port="80")  # fmt: skip
        for name, value in expected.items():
            self.elb("AddTags", ResourceArns_member_1=arn, Tags_member_1_Key=prefix + name,
                     Tags_member_1_Value=value)  # fmt: skip
        for name, host in (("external", 1), ("foreign", 4), ("unowned", 3)):
            spec = {"loadBalancer": "shared", "address": f"172.31.1.{host}", "port": 80}
            self.create(BACKENDS, {"metadata": {"name": name}, "spec": spec})
        account = {"region": "eu-central-1", "targetGroupArn": arn,
                   "credentialsSecretRef": {"namespace": "default", "name": "aws"}}  # fmt: skip
        self.create(BALANCERS, {"metadata": {"name": "shared"},
                                "spec": {"aws": account, "namespaces": ["default"]}})  # fmt: skip
        causes = {"external": "outside tutti", "foreign": "another cluster"}
        for name, cause in causes.items():
            wait_for(cause, lambda: re.search(f"Refused.*{cause}", str(self.ready(BACKENDS, name))))
        for name in causes:
            self.call("DELETE", f"{BACKENDS}/{name}")
        expected["unowned"] += f" {owner}"
        wait_for("only the unowned target is adopted", lambda: tags() == expected)
        self.wait_ready(BACKENDS, "unowned")
        self.elb("RemoveTags", ResourceArns_member_1=arn, TagKeys_member_1=prefix + "unowned")
        wait_for("a removed tag is restored", lambda: tags() == expected)
        health = self.elb("DescribeTargetHealth", TargetGroupArn=arn)
        self.assertEqual(sorted(element.text for element in health.iter("Id")), addresses)

    def zone(self):
        body = (b"<CreateHostedZoneRequest><Name>example.com.</Name><CallerReference>1"
                b"</CallerReference></CreateHostedZoneRequest>")  # fmt: skip
        response = self.aws.request("route53", "POST", "/2013-04-01/hostedzone", body).body.decode()
        return re.search("hostedzone/([A-Z0-9]+)<", response)[1]

    def records_of(self, zone):
        """Returns {(name, type): values} for the zone's records in Route 53."""
        path = f"/2013-04-01/hostedzone/{zone}/rrset"
        text = self.aws.request("route53", "GET", path).body.decode()
        found = {}
        for one in re.findall("(?s)<ResourceRecordSet>.*?</ResourceRecordSet>", text):
            name, kind = (re.search(f"<{tag}>(.*?)<", one)[1] for tag in ("Name", "Type"))
            found[(name, kind)] = re.findall("<Value>(.*?)<", one)
        return found

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_an_empty_response_does_not_confirm_a_deletion(self):
        zone, account = self.zone(), {"credentialsSecretRef": {"name": "aws"}}
        self.create(RECORDS, {"metadata": {"name": "proxied"}, "spec": {
            "aws": {"hostedZoneId": zone, **account}, "zone": "example.com", "name": "proxied",
            "type": "A", "values": ["192.0.2.1"]}})  # fmt: skip
        network = self.aws.ec2("DescribeVpcs").findtext("vpcSet/item/vpcId")
        arn = self.elb("CreateTargetGroup", Name="proxied", Protocol="HTTP", Port="80",
                       TargetType="ip", VpcId=network).findtext(".//TargetGroupArn")  # fmt: skip
        self.create(BALANCERS, {"metadata": {"name": "proxied"}, "spec": {
            "namespaces": ["default"], "aws": {
                "region": "eu-central-1", "targetGroupArn": arn,
                "credentialsSecretRef": {"namespace": "default", "name": "aws"}}}})  # fmt: skip
        self.create(BACKENDS, {"metadata": {"name": "proxied"}, "spec": {
            "loadBalancer": "proxied", "address": "172.31.2.1", "port": 80}})  # fmt: skip
        for path in RECORDS, BACKENDS:
            self.wait_ready(path, "proxied")

        def outcome(*paths):
            found = [self.call("GET", f"{path}/proxied", codes=(200, 404)) for path in paths]
            return re.search("not from AWS|NotFound", str(found))

        empty = SimpleNamespace(status=200, headers=Message(), body=b"")
        with mock.patch.object(self.aws, "forward", return_value=empty):
            for path in RECORDS, BACKENDS:
                self.call("DELETE", f"{path}/proxied")
            found = [wait_for(f"a result of {paths}", lambda: outcome(*paths))[0]
                     for paths in ([RECORDS], [BACKENDS, BALANCERS])]  # fmt: skip
            self.assertEqual(found, ["not from AWS"] * 2)
        self.change(RECORDS, "proxied", ttl=60)  # ends the backoff
        for path in RECORDS, BACKENDS, BALANCERS:
            self.remove(path, "proxied")
        self.assertNotIn(("proxied.example.com.", "A"), self.records_of(zone))
        self.assertIsNone(self.elb("DescribeTargetHealth", TargetGroupArn=arn).find(".//Id"))

    def test_route53_records_are_synced_and_foreign_ones_unchanged(self):
        zone = self.zone()

        def record_set(name, kind, values, **spec):
            account = {"hostedZoneId": zone, "credentialsSecretRef": {"name": "aws"}}
            return {"apiVersion": "dns.tutti.dev/v1", "kind": "DNSRecordSet",
                    "metadata": {"name": name}, "spec": {
                        "aws": account, "zone": "example.com", "name": name, "type": kind,
                        "values": values, **spec}}  # fmt: skip

        self.create(RECORDS, record_set("www", "A", ["192.0.2.2", "192.0.2.1"]))
        self.aws.lose(f"POST /2013-04-01/hostedzone/{zone}/rrset")
        self.create(RECORDS, record_set("note", "TXT", ['it "is" & \u00e9']))
        self.wait_ready(RECORDS, "www")
        self.wait_ready(RECORDS, "note")
        records = self.records_of(zone)
        self.assertEqual(sorted(records[("www.example.com.", "A")]), ["192.0.2.1", "192.0.2.2"])
        self.assertIn(r"\303\251", records[("note.example.com.", "TXT")][0])  # octal
        changed = self.get(RECORDS, "www")
        changed["spec"]["values"] = ["192.0.2.3"]
        self.call("PUT", f"{RECORDS}/www", changed)
        wait_for("it is changed", lambda: self.records_of(zone).get(
            ("www.example.com.", "A")) == ["192.0.2.3"])  # fmt: skip
        self.remove(RECORDS, "www")
        for value in ("mine", 'it "is" & \u00e9'):  # even if the values already match
            other = record_set("note", "TXT", [value])
            other["metadata"]["name"] = "other"
            self.create(RECORDS, other)
            wait_for("it is refused", lambda: self.ready(RECORDS, "other")[1] == "NotOwned")
            self.remove(RECORDS, "other")
            self.assertIn(("note.example.com.", "TXT"), self.records_of(zone))
        self.remove(RECORDS, "note")
        self.assertEqual({kind for _, kind in self.records_of(zone)}, {"NS", "SOA"})


if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
