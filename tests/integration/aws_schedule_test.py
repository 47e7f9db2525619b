#!/usr/bin/env python3
"""Tests Schedules for existing EC2 and RDS instances, on moto and a server whose clock jumps.

Usage: aws_schedule_test.py [--seed N] [unittest arguments]
"""
import datetime
import os
import tempfile
import time
import unittest
from unittest import mock

from aws import Aws
from clocks_test import FAKETIME
from cluster import Cluster, preload, run_tests, wait_for

COST = "/apis/cost.tutti.dev/v1"
SCHEDULES = f"{COST}/namespaces/default/schedules"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
HOUR = 3600


@unittest.skipUnless(FAKETIME, "the package faketime is not installed")
class Instances(unittest.TestCase):
    def setUp(self):
        self.aws = self.enterContext(Aws())
        self.clock = f"{self.enterContext(tempfile.TemporaryDirectory())}/clock"
        self.offset = 0
        self.advance(0)
        with mock.patch.dict(os.environ, LD_PRELOAD=preload(FAKETIME[0]), FAKETIME_NO_CACHE="1",
                             FAKETIME_TIMESTAMP_FILE=self.clock, NO_FAKE_STAT="1",
                             FAKETIME_DONT_FAKE_MONOTONIC="1"):  # fmt: skip
            options = ["--egress", f"127.0.0.1:{self.aws.port}"]
            self.cluster = self.enterContext(Cluster(count=1, options=options))
        self.post("/api/v1/namespaces/default/secrets", self.aws.secret())
        self.image = self.aws.ec2("DescribeImages").findtext("imagesSet/item/imageId")

    def post(self, path, manifest, code=201):
        return self.cluster.call("POST", path, manifest, codes=(code,))

    def advance(self, seconds):
        self.offset += int(seconds)
        with open(f"{self.clock}.new", "w", encoding="ascii") as file:
            file.write(f"+{self.offset}\n")
        os.replace(file.name, self.clock)

    def until(self, what, condition):
        """Waits while the clock runs fast enough for the next poll to be due soon."""
        wait_for(what, lambda: condition() or self.advance(2), step_s=0.1)

    def launch(self, tags):
        fields = {"TagSpecification_1_ResourceType": "instance"}
        for i, (key, value) in enumerate(tags.items(), 1):
            fields |= {f"TagSpecification_1_Tag_{i}_Key": key,
                       f"TagSpecification_1_Tag_{i}_Value": value}  # fmt: skip
        return self.aws.ec2("RunInstances", ImageId=self.image, InstanceType="t3.micro", MinCount=1,
                            MaxCount=1, **fields).findtext("instancesSet/item/instanceId")

    def create_database(self, name, env):
        self.aws.query("rds", "CreateDBInstance", DBInstanceIdentifier=name, Engine="postgres",
                       DBInstanceClass="db.t3.micro", AllocatedStorage=10, MasterUsername="root",
                       MasterUserPassword="password1", Tags_Tag_1_Key="env", Tags_Tag_1_Value=env)

    def state(self, name):
        if name.startswith("i-"):
            return self.aws.ec2("DescribeInstances", InstanceId_1=name).findtext(
                ".//instanceState/name")
        return self.aws.query("rds", "DescribeDBInstances", DBInstanceIdentifier=name).findtext(
            ".//DBInstanceStatus")

    def listed(self):
        status = self.cluster.call("GET", f"{SCHEDULES}/office")["status"]
        return {each["name"]: each for each in status.get("instances", [])}

    def all_are(self, state, *names):
        return {self.listed().get(name, {}).get("state") for name in names} == {state}

    def has_event(self, reason, text):
        events = self.cluster.call("GET", "/api/v1/namespaces/default/events")["items"]
        return any(each["reason"] == reason and text in each["message"] for each in events)

    def check_rejections(self, manifest):
        target = manifest["spec"]["targets"][0]["aws"]
        untagged = {**manifest["spec"], "targets": [{"aws": {**target, "tags": {}}}]}
        self.assertIn("spec.targets[0].aws.tags",
                      self.post(SCHEDULES, {**manifest, "spec": untagged}, 422)["message"])
        self.post("/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "weak"}})
        weak = {**manifest["spec"], "serviceAccountName": "weak"}
        self.assertIn("permission to get secrets/aws",
                      self.post(SCHEDULES, {**manifest, "spec": weak}, 403)["message"])

    def test_a_night(self):
        machine, other = self.launch({"env": "staging"}), self.launch({"env": "production"})
        grouped = self.launch({"env": "staging", "aws:autoscaling:groupName": "web"})
        managed = self.launch({"env": "staging", "infra.tutti.dev/uid": "1"})
        self.create_database("db", "staging")
        self.create_database("live", "production")
        self.post(f"{COST}/pricebooks", {
            "apiVersion": "cost.tutti.dev/v1", "kind": "PriceBook", "metadata": {"name": "aws"},
            "spec": {"prices": [{"provider": "aws", "sku": "db.t3.micro", "price": 1}]}})
        opening = (time.time() // HOUR + 7) * HOUR
        start = datetime.datetime.fromtimestamp(opening, datetime.timezone.utc)
        target = {"region": "eu-central-1", "credentialsSecretRef": {"name": "aws"},
                  "tags": {"env": "staging"}}  # fmt: skip
        manifest = {"apiVersion": "cost.tutti.dev/v1", "kind": "Schedule",
                    "metadata": {"name": "office"},
                    "spec": {"timeZone": "UTC", "targets": [{"aws": target}], "windows": [
                        {"start": f"{start:%H}:00", "end": f"{(start.hour + 3) % 24:02}:00"}]}}
        self.check_rejections(manifest)
        self.post(SCHEDULES, manifest)
        self.until("both are stopped", lambda: self.all_are("Stopped", machine, "db"))
        self.assertEqual([self.state(name) for name in (machine, "db", other, grouped, managed,
                                                        "live")],
                         ["stopped", "stopped", "running", "running", "running", "available"])
        self.assertEqual(set(self.listed()), {machine, "db", grouped})
        self.assertIn("Auto Scaling group", self.listed()[grouped]["message"])

        self.aws.query("rds", "StartDBInstance", DBInstanceIdentifier="db")  # as after seven days
        self.until("the restart is undone", lambda: self.state("db") == "stopped")
        until = f"{start - datetime.timedelta(hours=3):%FT%TZ}"
        self.aws.ec2("CreateTags", ResourceId_1=machine, Tag_1_Key="cost.tutti.dev/wake-until",
                     Tag_1_Value=until)  # fmt: skip
        self.until("the tag wakes it", lambda: self.all_are("Running", machine))
        self.advance(opening - 2 * HOUR - time.time() - self.offset)
        self.until("the tag expires", lambda: self.all_are("Stopped", machine, "db"))

        self.aws.exhaust("StartInstances")
        self.advance(opening - 700 - time.time() - self.offset)
        self.until("the database starts early", lambda: self.state("db") == "available")
        self.advance(max(0, opening + 60 - time.time() - self.offset))  # misses the boundary
        self.until("the start is retried", lambda: self.all_are("Running", machine, "db"))
        wait_for("the Event", lambda: self.has_event("StartFailed", "InsufficientInstanceCapacity"))

        report = self.cluster.call("GET", "/tutti/v1/cost?view=savings&namespace=default")
        row = next(g for g in report["groups"] if g["name"] == "RDSInstance/db.eu-central-1")
        self.assertEqual(row["decision"], "Schedule/office")
        self.assertGreater(row["baselineSeconds"] - row["runningSeconds"], 5 * HOUR)
        self.assertEqual(row["unpricedSeconds"], 0)

    def why(self, name):
        return self.cluster.ctl("why", name, code=None)

    def test_the_arbiter_decides(self):
        machine = self.launch({"env": "staging"})
        self.create_database("db", "staging")
        self.post(f"{COST}/pricebooks", {
            "apiVersion": "cost.tutti.dev/v1", "kind": "PriceBook", "metadata": {"name": "aws"},
            "spec": {"prices": [{"provider": "aws", "sku": "db.t3.micro", "price": 1000}]}})
        aws = {"region": "eu-central-1", "credentialsSecretRef": {"name": "aws"},
               "tags": {"env": "staging"}}  # fmt: skip

        def create(kind, name, code=201, **spec):
            return self.post(f"{COST}/namespaces/default/{kind.lower()}s", {
                "apiVersion": "cost.tutti.dev/v1", "kind": kind, "metadata": {"name": name},
                "spec": spec}, code)  # fmt: skip

        def bounds():
            return self.cluster.call("GET", f"{COST}/namespaces/default/scalingbounds")["items"]

        create("Schedule", "office", timeZone="UTC", targets=[{"aws": aws}],
               windows=[{"start": "00:00", "end": "24:00"}])  # fmt: skip
        self.until("both are listed", lambda: self.all_are("Running", machine, "db"))
        with self.assertRaisesRegex(RuntimeError, "no Schedule in namespace default selects"):
            self.cluster.ctl("sleep", "rdsinstance/missing")
        ref = {"kind": "RDSInstance", "name": "db", "region": "eu-central-1"}
        self.assertIn("targetRef.secretName",
                      create("ScalingBound", "x", 422, targetRef=ref, max=0)["message"])
        create("ScalingBound", "foreign", targetRef={**ref, "secretName": "other"}, max=0)

        self.cluster.ctl("sleep", f"ec2instance/{machine}")
        self.until("it sleeps in an open window", lambda: self.all_are("Stopped", machine))
        self.assertEqual((self.state(machine), self.state("db")), ("stopped", "available"))
        self.assertRegex(self.why(f"ec2instance/{machine}"), "wins: +Override .*sleep manually")
        self.cluster.ctl("sleep", f"ec2instance/{machine}", "--clear")
        self.until("it runs again", lambda: self.all_are("Running", machine))

        targets = [{"selector": {"matchLabels": {"env": "staging"}}, "kinds": ["RDSInstance"]}]
        self.post("/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "weak"}})
        self.post(f"{RBAC}/roles", {"metadata": {"name": "weak"}, "rules": [
            {"apiGroups": ["cost.tutti.dev"], "resources": ["*"], "verbs": ["*"]}]})
        self.post(f"{RBAC}/rolebindings", {
            "metadata": {"name": "weak"}, "roleRef": {"kind": "Role", "name": "weak"},
            "subjects": [{"kind": "ServiceAccount", "name": "weak", "namespace": "default"}]})
        create("Budget", "weak", amount=0.01, targets=targets, serviceAccountName="weak")
        self.until("a Budget needs the credentials", lambda: "get secrets/aws" in str(
            self.cluster.call("GET", f"{COST}/namespaces/default/budgets/weak")["status"]))
        self.assertEqual([each["metadata"]["name"] for each in bounds()], ["foreign"])
        create("Budget", "monthly", amount=0.01, targets=targets)
        self.until("the Budget stops the database", lambda: self.all_are("Stopped", "db"))
        self.assertEqual((self.state(machine), self.state("db")), ("running", "stopped"))
        self.assertRegex(self.why("rdsinstance/db"), r"wins: +Budget \(Budget/monthly\)")
        self.until("the ledger names the Budget", lambda: any(
            row["decision"] == "Budget/monthly" for row in
            self.cluster.call("GET", "/tutti/v1/cost?view=savings&namespace=default")["groups"]))

        self.cluster.ctl("wake", "rdsinstance/db.eu-central-1", "--until", "3h")
        self.until("the override wins", lambda: self.all_are("Running", "db"))
        self.assertRegex(self.why("rdsinstance/db"), "wins: +Override .*\n +loses: Budget")
        self.advance(3 * HOUR)
        self.until("the override expires", lambda: self.all_are("Stopped", "db"))
        self.cluster.call("DELETE", f"{COST}/namespaces/default/budgets/monthly")
        self.until("only the Schedule remains", lambda: self.all_are("Running", "db") and
                   [each["source"] for each in self.listed()["db"]["bounds"]] == ["Schedule"])


if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
