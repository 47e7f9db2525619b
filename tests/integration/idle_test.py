#!/usr/bin/env python3
"""Tests that IdlePolicies report, stop and delete unused AWS resources, which moto emulates.

Usage: idle_test.py [--seed N] [unittest arguments]
"""
import os
import time
import unittest

from aws import AwsTest
from cluster import HANG_S, run_tests, wait_for

POLICIES = "/apis/cost.tutti.dev/v1/namespaces/default/idlepolicies"
BOOKS = "/apis/cost.tutti.dev/v1/pricebooks"


def policy(name, **spec):
    aws = {"region": "eu-central-1", "credentialsSecretRef": {"name": "aws"}, "tags": {"env": name}}
    return {"apiVersion": "cost.tutti.dev/v1", "kind": "IdlePolicy", "metadata": {"name": name},
            "spec": {"aws": aws, "idleHours": 2, **spec}}  # fmt: skip


class Idle(AwsTest):
    def tag(self, resource, **tags):
        for key, value in tags.items():
            self.aws.ec2("CreateTags", ResourceId_1=resource, Tag_1_Key=key, Tag_1_Value=value)
        return resource

    def volume(self, **tags):
        created = self.aws.ec2("CreateVolume", AvailabilityZone="eu-central-1a", Size=100,
                               VolumeType="gp3")  # fmt: skip
        return self.tag(created.findtext("volumeId"), **tags)

    def record(self, namespace, metric, value, dimension, name, hours=3):
        for hours_ago in range(hours):  # the current hour too, in case it ends during the test
            point = {"MetricName": metric, "Value": value,
                     "Timestamp": time.strftime("%Y-%m-%dT%H:00:01Z",
                                                time.gmtime(time.time() - hours_ago * 3600)),
                     "Dimensions_member_1_Name": dimension,
                     "Dimensions_member_1_Value": name}  # fmt: skip
            self.aws.query("monitoring", "PutMetricData", Namespace=namespace,
                           **{f"MetricData_member_1_{k}": v for k, v in point.items()})

    def instance(self, cpu, **tags):
        """Starts an instance whose CPU use is `cpu` percent, or unknown if that is None."""
        created = self.aws.ec2("RunInstances", ImageId="ami-12345678", MinCount=1, MaxCount=1,
                               InstanceType="t3.small")  # fmt: skip
        name = created.findtext("instancesSet/item/instanceId")
        metrics = {} if cpu is None else {"CPUUtilization": cpu, "NetworkIn": 9, "NetworkOut": 9}
        for metric, value in metrics.items():
            self.record("AWS/EC2", metric, value, "InstanceId", name)
        return self.tag(name, **tags)

    def state(self, instance):
        found = self.aws.ec2("DescribeInstances", InstanceId_1=instance)
        return found.findtext("reservationSet/item/instancesSet/item/instanceState/name")

    def exists(self, volume):
        found = self.aws.ec2("DescribeVolumes", Filter_1_Name="volume-id", Filter_1_Value_1=volume)
        return found.find("volumeSet/item") is not None

    def findings(self, name):
        return {one["name"]: one for one in self.get(POLICIES, name)["status"].get("findings", [])}

    def wait_steps(self, name, steps):
        wait_for(f"the steps are {steps}", lambda: steps == {
            key: one["step"] for key, one in self.findings(name).items()}, HANG_S)  # fmt: skip
        return self.findings(name)

    def decide(self, verb, finding):
        path = f"/apis/workflow.tutti.dev/v1/namespaces/default/approvals/{finding['approval']}"
        wait_for("the Approval", lambda: "spec" in self.call("GET", path, codes=(200, 404)), HANG_S)
        self.cluster.ctl("workflow", verb, finding["approval"])

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_instances_that_exceed_one_response_are_examined(self):
        tags = {"TagSpecification_1_ResourceType": "instance"}
        for i in range(1, 41):
            tags[f"TagSpecification_1_Tag_{i}_Key"] = "env" if i == 1 else f"{i:0>100}"
            tags[f"TagSpecification_1_Tag_{i}_Value"] = "many" if i == 1 else "v" * 200
        for _ in range(75):  # over 1 MiB in total
            self.aws.ec2("RunInstances", ImageId="ami-12345678", MinCount=1, MaxCount=1,
                         InstanceType="t3.small", **tags)  # fmt: skip
        idle = self.instance(1, env="many")
        self.create(POLICIES, policy("many"))
        self.addCleanup(self.call, "DELETE", f"{POLICIES}/many")
        self.wait_steps("many", {idle: "Reported"})

    def test_only_approved_deletions_happen_and_follow_a_backup(self):
        self.create(BOOKS, {"apiVersion": "cost.tutti.dev/v1", "kind": "PriceBook",
                            "metadata": {"name": "aws"}, "spec": PRICES})  # fmt: skip
        approved, rejected = self.volume(env="old", owner="ann"), self.volume(env="old")
        attached, untagged = self.volume(env="old"), self.volume(env="other")
        address = self.tag(self.aws.ec2("AllocateAddress").findtext("allocationId"), env="old")
        idle, busy, unknown = (self.instance(cpu, env="old") for cpu in (1, 40, None))
        orphan = self.instance(40, env="old", **{"infra.tutti.dev/uid": "of-another-cluster"})
        self.aws.ec2("AttachVolume", VolumeId=attached, InstanceId=busy, Device="/dev/sdf")
        busy_again = self.instance(1, env="old")
        self.record("AWS/EC2", "CPUUtilization", 40, "InstanceId", busy_again, hours=1)
        self.create(POLICIES, policy("old"))
        waste = [approved, rejected, address, idle]
        self.wait_steps("old", dict.fromkeys([*waste, orphan], "Reported"))
        report = self.cluster.ctl("cost", "waste")
        self.assertRegex(report, rf"EBSVolume +{approved} +Orphaned +ann +Reported +8\.00 ")
        self.assertRegex(report, rf"EC2Instance +{idle} +Idle +- +Reported +14\.60 ")
        self.assertIn("45.20 USD still billed, 0.00 stopped, 1 unpriced", report)

        self.change(POLICIES, "old", stopAfter="1s", deleteAfter="1s")
        found = self.wait_steps(
            "old", {**dict.fromkeys(waste, "AwaitingApproval"), orphan: "Reported"})  # fmt: skip
        self.assertEqual(self.state(idle), "stopped")
        self.assertTrue(self.exists(approved))
        self.aws.lose("CreateSnapshot")
        self.decide("reject", found[rejected])
        for name in (approved, address, idle):
            self.decide("approve", found[name])
        self.wait_steps("old", {rejected: "Kept", orphan: "Reported"})
        self.assertEqual([self.exists(one) for one in (approved, rejected, attached, untagged)],
                         [False, True, True, True])  # fmt: skip
        self.assertEqual([self.state(one) for one in (idle, busy, unknown, orphan)],
                         ["terminated", "running", "running", "running"])  # fmt: skip
        self.assertIsNone(self.aws.ec2("DescribeAddresses").find("addressesSet/item"))
        for action, name in (("DescribeSnapshots", approved), ("DescribeImages", idle)):
            backups = self.aws.ec2(action, Filter_1_Name="tag:cost.tutti.dev/backup",
                                   Filter_1_Value_1=found[name]["approval"])  # fmt: skip
            self.assertEqual(len(backups.findall("*/item")), 1, action)

    def test_a_database_without_connections_is_only_reported(self):
        for name, env, connections in (("unused", "db", 0), ("used", "db", 1), ("new", "db", None),
                                       ("foreign", "other", 0), ("primary", "db", 0)):  # fmt: skip
            self.aws.query("rds", "CreateDBInstance", DBInstanceIdentifier=name, Engine="postgres",
                           DBInstanceClass="db.t3.micro", AllocatedStorage=10,
                           MasterUsername="root", MasterUserPassword="password1",
                           Tags_Tag_1_Key="env", Tags_Tag_1_Value=env)  # fmt: skip
            if connections is not None:
                self.record("AWS/RDS", "DatabaseConnections", connections, "DBInstanceIdentifier",
                            name)  # fmt: skip
        self.aws.query("rds", "CreateDBInstanceReadReplica", DBInstanceIdentifier="replica",
                       SourceDBInstanceIdentifier="primary")  # fmt: skip
        volume = self.volume(env="db")
        manifest = policy("db", stopAfter="1s", deleteAfter="2s")
        manifest["spec"]["aws"]["rds"] = True
        self.create(POLICIES, manifest)
        found = self.wait_steps("db", {"db:unused": "Reported", volume: "AwaitingApproval"})
        self.assertIn("use a Schedule", found["db:unused"]["message"])
        self.call("DELETE", f"{POLICIES}/db")

    def test_a_volume_that_is_attached_after_the_search_is_not_deleted(self):
        volume = self.volume(env="late")
        self.create(POLICIES, policy("late", deleteAfter="1s"))
        found = self.wait_steps("late", {volume: "AwaitingApproval"})
        self.aws.ec2("AttachVolume", VolumeId=volume, InstanceId=self.instance(None),
                     Device="/dev/sdf")  # fmt: skip
        self.decide("approve", found[volume])
        self.wait_steps("late", {})
        self.assertTrue(self.exists(volume))

    def test_a_policy_needs_tags_and_permission_to_use_the_credentials(self):
        manifest = policy("bad")
        manifest["spec"]["aws"]["tags"] = {}
        self.assertIn("spec.aws.tags", self.call("POST", POLICIES, manifest, (422,))["message"])
        self.call("POST", "/api/v1/namespaces/default/serviceaccounts",
                  {"metadata": {"name": "weak"}}, (201, 409))  # fmt: skip
        refusal = self.call("POST", POLICIES, policy("bad", serviceAccountName="weak"), (403,))
        self.assertIn("permission to get secrets/aws", refusal["message"])


PRICES = {"currency": "USD", "prices": [
    {"provider": "aws", "sku": "t3.small", "price": 0.02},
    {"provider": "aws", "sku": "storage/gp3", "unit": "GiBMonth", "price": 0.08}]}  # fmt: skip

if __name__ == "__main__":
    run_tests(__doc__)
