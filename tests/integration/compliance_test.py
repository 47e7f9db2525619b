#!/usr/bin/env python3
"""Tests the compliance scan, and the baseline against moto (aws.py)."""
import json
import re
import time

from aws import AwsTest
from cluster import HANG_S, run_tests, wait_for

MERGE = {"Content-Type": "application/merge-patch+json"}
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
POLICIES = f"{ADMISSION}/validatingadmissionpolicies"
BINDINGS = f"{ADMISSION}/validatingadmissionpolicybindings"
TAGS = {"owner": "payments", "environment": "production", "cost-center": "4711"}
ACCOUNT = {"region": "eu-central-1", "credentialsSecretRef": {"name": "aws"}}


class Compliance(AwsTest):
    def namespace(self, name, labels=None):
        """Creates the test's namespace, with the emulator's credentials."""
        self.ns = name
        self.infra = f"/apis/infra.tutti.dev/v1/namespaces/{name}"
        self.maps = f"/api/v1/namespaces/{name}/configmaps"
        self.create("/api/v1/namespaces", {"metadata": {"name": name, "labels": labels or {}}})
        self.create(f"/api/v1/namespaces/{name}/secrets", self.aws.secret())

    def patch(self, path, body, codes=(200,)):
        return self.cluster.call("PATCH", path, body, MERGE, codes)

    def violations(self):
        """Returns (policy, object, state, result) of each violation in the test's namespace."""
        report = self.call("GET", f"/tutti/v1/compliance?namespace={self.ns}")
        return sorted((v["policy"], v["object"]["name"], v["state"], v["result"])
                      for v in report["violations"])  # fmt: skip

    def server(self, **spec):
        image = self.aws.ec2("DescribeImages").findtext("imagesSet/item/imageId")
        return {"aws": {**ACCOUNT, "imageId": image, "instanceType": "t3.micro"}, **spec}

    def instance_tags(self, instance):
        root = self.aws.ec2("DescribeInstances", InstanceId_1=instance)
        tags = {item.findtext("key"): item.findtext("value")
                for item in root.iterfind(".//instancesSet/item/tagSet/item")}  # fmt: skip
        return {key: value for key, value in tags.items() if key in TAGS}

    def policy(self, name, expression, binding=None, **spec):
        """Creates a policy for the ConfigMaps of the test's namespace, and an auditing binding."""
        self.create(POLICIES, {"metadata": {"name": name}, "spec": {
            "matchConstraints": {
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": self.ns}},
                "objectSelector": {"matchLabels": {"scanned": "yes"}},
                "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"],
                                   "operations": ["CREATE", "UPDATE"],
                                   "resources": ["configmaps"]}]},
            "validations": [{"expression": expression}], **spec}})  # fmt: skip
        self.create(BINDINGS, {"metadata": {"name": name}, "spec": {
            "policyName": name, "validationActions": ["Audit"], **(binding or {})}})  # fmt: skip
        self.addCleanup(self.call, "DELETE", f"{POLICIES}/{name}", None, (200, 404))

    def config_map(self, name, **data):
        return self.create(self.maps, {"metadata": {"name": name, "labels": {"scanned": "yes"}},
                                       "data": data})  # fmt: skip

    def test_an_untagged_vm_is_tagged_and_a_removed_tag_is_flagged(self):
        self.namespace("tagged", TAGS)
        servers = f"{self.infra}/servers"
        self.create(servers, {"metadata": {"name": "web"},
                              "spec": self.server(driftPolicy="Report")})  # fmt: skip
        instance = self.wait_ready(servers, "web")["machine"]
        self.assertEqual(self.instance_tags(instance), TAGS)
        self.assertEqual(self.violations(), [])
        self.change(servers, "web", tags={"owner": "billing"})
        wait_for("the tag changes", lambda: self.instance_tags(instance)["owner"] == "billing",
                 HANG_S, 0.2)  # fmt: skip

        def is_flagged():
            self.aws.ec2("DeleteTags", ResourceId_1=instance, Tag_1_Key="cost-center")
            return self.violations() == [("baseline-vm-tags", "web", "Observed", "warn")]

        wait_for("the missing tag is flagged", is_flagged, 2 * HANG_S, 1)
        self.change(servers, "web", driftPolicy="Repair")
        wait_for("the tag is restored", lambda: self.instance_tags(instance) == TAGS | {
            "owner": "billing"} and not self.violations(), HANG_S, 0.2)  # fmt: skip

    def test_a_pool_keeps_members_whose_tags_were_defaulted(self):
        self.namespace("pool", TAGS)
        pools = f"{self.infra}/serverpools"
        self.create(pools, {"metadata": {"name": "web"},
                            "spec": {"replicas": 1, "server": self.server()}})  # fmt: skip
        self.wait_ready(pools, "web")
        (member,) = self.call("GET", f"{self.infra}/servers")["items"]
        instance = member["status"]["machine"]
        self.assertEqual(self.instance_tags(instance), TAGS)
        self.change(pools, "web", server={"tags": {"owner": "billing"}})
        wait_for("the member is tagged in place", lambda: self.instance_tags(instance) == TAGS | {
            "owner": "billing"}, HANG_S, 0.2)  # fmt: skip
        self.assertEqual(len(self.call("GET", f"{self.infra}/servers")["items"]), 1)

    def test_a_bucket_is_encrypted_and_flagged_when_made_public(self):
        self.namespace("storage", TAGS)
        buckets = f"{self.infra}/s3buckets"
        self.create(buckets, {"metadata": {"name": "invoices"}, "spec": {
            **ACCOUNT, "bucket": "invoices", "driftPolicy": "Report"}})  # fmt: skip
        self.wait_ready(buckets, "invoices")
        self.assertIn(b"AES256", self.aws.request("s3", "GET", "/invoices?encryption").body)
        self.cluster.ctl("compliance", "-n", "storage")
        for setting in ("publicAccessBlock", "encryption"):
            self.assertEqual(self.aws.request("s3", "DELETE", f"/invoices?{setting}").status, 204)
        # Any change of a policy field starts a refresh, which is otherwise due within a minute.
        self.change(buckets, "invoices", deletionPolicy="Delete")
        wait_for("the bucket is flagged", lambda: self.violations() == [
            (f"baseline-bucket-{name}", "invoices", "Observed", "warn")
            for name in ("encryption", "private")], HANG_S, 0.2)  # fmt: skip
        self.assertRegex(
            self.cluster.ctl("compliance", "-n", "storage", code=2),
            "baseline-bucket-private +payments +storage +S3Bucket +invoices +Observed +warn +the",
        )
        self.assertRegex(self.cluster.ctl("compliance", "-n", "storage", "--by", "owner", code=2),
                         "payments +0 +2 +0 +0")  # fmt: skip
        self.cluster.ctl("compliance", "-n", "storage", "--fail-on", "fail")
        self.cluster.ctl("compliance", "-A", "--owner", "nobody")
        for typo in ("-n", "storag"), ("--policy", "baseline"):
            self.cluster.ctl("compliance", *typo, code=1)
        self.change(buckets, "invoices", driftPolicy="Repair")
        wait_for("the repair ends the violations", lambda: not self.violations(), HANG_S, 0.2)

    def test_one_command_enforces_the_baseline(self):
        self.namespace("enforced")
        rules, servers = f"{self.infra}/firewallrules", f"{self.infra}/servers"
        ssh = {"servers": {"matchLabels": {"role": "none"}}, "ports": [22, 443]}
        self.create(rules, {"metadata": {"name": "ssh"}, "spec": ssh})
        self.create(servers, {"metadata": {"name": "old"}, "spec": self.server()})
        self.wait_ready(servers, "old")
        self.call("DELETE", f"{POLICIES}/baseline-open-ports", codes=(200, 404))
        self.assertEqual(self.violations(), [("baseline-vm-tags", "old", "Desired", "warn")])
        self.addCleanup(self.cluster.ctl, "compliance", "warn")
        self.cluster.ctl("compliance", "enforce")
        self.assertEqual(self.violations(), [("baseline-open-ports", "ssh", "Desired", "fail"),
                                             ("baseline-vm-tags", "old", "Desired", "fail")])
        for path, spec, message in (
            (rules, ssh, "open to every address: 22"),
            (servers, self.server(tags={"owner": "a"}), "lacks the tags environment, cost-center"),
            (f"{self.infra}/s3buckets", {**ACCOUNT, "bucket": "www", "allowPublic": True},
             "does not block public access"),
        ):  # fmt: skip
            status = self.call("POST", path, {"metadata": {"name": "new"}, "spec": spec}, (422,))
            self.assertIn(message, status["message"])
        self.patch(f"{rules}/ssh", {"spec": {"ports": [22, 5432]}}, (422,))
        (change,) = self.call("POST", "/tutti/v1/plan", {"objects": [{
            "apiVersion": "infra.tutti.dev/v1", "kind": "FirewallRule",
            "metadata": {"name": "ssh", "namespace": self.ns},
            "spec": ssh | {"ports": [5432]}}]})["changes"]  # fmt: skip
        self.assertIn("open to every address: 5432", change.get("why", ""))
        self.change(rules, "ssh", **{"from": ["10.0.0.0/8"]})
        self.remove(servers, "old")  # the policy lets the controller remove its finalizer
        self.assertEqual(self.violations(), [])

    def test_results_follow_objects_policies_parameters_and_namespaces(self):
        self.namespace("limits")
        self.create(self.maps, {"metadata": {"name": "limit"}, "data": {"max": "5"}})
        for size in (1, 7):
            self.config_map(f"size-{size}", size=str(size))
        self.policy(
            "size", "int(object.data.size) <= int(params.data.max) ||"
            " 'large' in namespaceObject.metadata.labels",
            {"paramRef": {"name": "limit", "parameterNotFoundAction": "Deny"}},
            paramKind={"apiVersion": "v1", "kind": "ConfigMap"})  # fmt: skip
        self.policy("requester", "request.userInfo.username == 'ann'")

        def check(*sizes):
            expected = [("size", f"size-{size}", "Desired", "warn") for size in sizes]
            self.assertEqual(self.violations(), expected)

        check(7)
        self.assertIn("requester is not scanned", self.cluster.ctl("compliance"))
        self.config_map("size-9", size="9")
        check(7, 9)
        self.patch(f"{self.maps}/limit", {"data": {"max": "0"}})
        check(1, 7, 9)
        self.call("DELETE", f"{self.maps}/size-7", codes=(200, 404))
        self.patch(f"{self.maps}/size-9", {"data": {"size": "0"}})
        check(1)
        self.patch("/api/v1/namespaces/limits", {"metadata": {"labels": {"large": "yes"}}})
        check()
        self.patch("/api/v1/namespaces/limits", {"metadata": {"labels": {"large": None}}})
        check(1)
        self.config_map("no-size")
        self.assertIn(("size", "no-size", "Desired", "error"), self.violations())
        self.cluster.ctl("compliance", "-n", "limits", "--fail-on", "fail", code=2)
        self.call("DELETE", f"{BINDINGS}/size", codes=(200, 404))
        check()

    def test_expensive_objects_are_spread_over_several_scans(self):
        self.namespace("expensive")
        for i in range(100):
            self.config_map(f"m{i}", text="x" * 100000)
        self.policy("slow", "lists.range(70).all(i, !object.data.text.contains('y'))")

        def rescan():
            self.patch("/api/v1/namespaces/expensive",
                       {"metadata": {"labels": {"at": str(time.time())}}})  # fmt: skip
            return {result for *_, result in self.violations()}

        self.assertEqual(wait_for("deferred objects", rescan), {"error"})
        wait_for("the remaining objects", lambda: not self.violations())

    def test_one_namespace_does_not_displace_others_from_cluster_reports(self):
        self.namespace("many")
        with self.cluster.client() as client:
            for i in range(1010):
                labels = {"scanned": "yes", "owner": f"many-{i}"}
                client.call("POST", self.maps, {"metadata": {"name": f"m{i}", "labels": labels}})
        self.policy("many", "false")

        def count_owners(query):
            owners = self.call("GET", f"/tutti/v1/compliance?policy=many&{query}")["owners"]
            return len(owners)

        self.assertEqual((count_owners(""), count_owners("namespace=many")), (1000, 1010))
        path, names, token = "/apis/openreports.io/v1alpha1/reports", [], ""
        while token is not None:
            page = self.call("GET", f"{path}?limit=400&continue={token}")
            self.assertLessEqual(len(page["items"]), 400)
            names += [one["scope"]["name"] for one in page["items"]
                      if one["metadata"]["namespace"] == "many"]  # fmt: skip
            token = page["metadata"].get("continue")
        self.assertEqual(names, sorted(f"m{i}" for i in range(1010)))
        self.assertEqual(self.cluster.ctl("get", "reports", "-n", "many").count("ConfigMap"), 1010)
        self.call("GET", f"{path}?limit=1&continue=x", codes=(400,))
        by_name = self.call("GET", f"{path}?limit=1&fieldSelector=metadata.name%3Dnone")
        self.assertNotIn("continue", by_name["metadata"])  # a token would name another object

    def test_an_exception_applies_until_it_expires(self):
        self.namespace("excepted")
        self.config_map("legacy")
        self.policy("never", "false")
        path = "/apis/policy.tutti.dev/v1/policyexceptions"

        def expiry(seconds):
            return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))

        self.create(path, {"metadata": {"name": "legacy"}, "spec": {
            "policies": ["never"], "selector": {"namespaces": ["excepted"]}, "reason": "migration",
            "expiresAt": expiry(3600)}})  # fmt: skip
        self.assertEqual(self.violations(), [("never", "legacy", "Desired", "skip")])
        self.cluster.ctl("compliance", "-n", "excepted")
        wait_for("the expiry is accepted", lambda: "spec" in self.patch(
            f"{path}/legacy", {"spec": {"expiresAt": expiry(3)}}, (200, 403, 422)))  # fmt: skip
        wait_for("the exception expires", lambda: self.violations()[0][3] == "warn", HANG_S, 0.2)

    def test_reports_are_computed_and_respect_permissions(self):
        self.namespace("reports", {"owner": "data"})
        uid = self.config_map("bad")
        self.policy("reported", "false")
        reports = "/apis/openreports.io/v1alpha1/namespaces/reports/reports"
        (report,) = self.call("GET", reports)["items"]
        self.assertEqual(report, self.get(reports, uid))
        self.assertEqual((report["scope"]["name"], report["summary"]["warn"],
                          report["results"][0]["properties"]["owner"]), ("bad", 1, "data"))
        self.call("GET", f"{reports.replace('/reports/', '/default/')}/{uid}", codes=(404,))
        self.assertRegex(self.cluster.ctl("get", "reports", "-n", "reports"),
                         "ConfigMap +bad +0 +1")
        server = self.cluster.leader()

        def metric(pattern):
            with server.client() as client:
                found = re.search(pattern + r" (\d+)", client.call("GET", "/metrics").text)
            return found and int(found[1])  # absent until this server has scanned the policy

        self.config_map("worse")
        wait_for("a scrape starts a scan", lambda: metric(
            'tutti_compliance_violations{policy="reported".*result="warn"}') == 2, HANG_S, 0.2)
        rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/reports"
        ann = {"Impersonate-User": "ann"}
        summary = "/tutti/v1/compliance?namespace=reports"
        self.cluster.call("GET", summary, None, ann, (403,))
        self.create(f"{rbac}/roles", {"metadata": {"name": "auditor"}, "rules": [
            {"apiGroups": ["openreports.io"], "resources": ["reports"], "verbs": ["list"]}]})
        self.create(f"{rbac}/rolebindings", {
            "metadata": {"name": "auditor"}, "roleRef": {"kind": "Role", "name": "auditor"},
            "subjects": [{"kind": "User", "name": "ann"}]})  # fmt: skip
        for path in (summary, reports):
            text = json.dumps(self.cluster.call("GET", path, None, ann))
            self.assertIn("hidden", text)
            self.assertNotIn("failed expression", text)
        self.cluster.call("GET", "/tutti/v1/compliance", None, ann, (403,))


if __name__ == "__main__":
    run_tests(__doc__)
