#!/usr/bin/env python3
"""Tests that admission rules receive objects in the API version that they name, and with the name
and namespace to which the request applies.

Usage: match_policy_test.py [--seed N] [unittest arguments]
"""

import json
import unittest

from cluster import Cluster, free_ports, run_tests, wait_for
from webhooks_test import API, MERGE, Webhook


def version(name, *fields):
    schema = {"type": "object", "properties": {field: {"type": "string"} for field in fields}}
    return {"name": name, "served": True, "storage": name == "v1",
            "schema": {"openAPIV3Schema": schema}}  # fmt: skip


def rules_for(group, resource, operations):
    return [{"operations": operations, "apiGroups": [group], "apiVersions": ["v2"],
             "resources": [resource]}]  # fmt: skip


class MatchPolicy(unittest.TestCase):
    """Unless a test overrides it, every rule names v2, and every request uses v1."""

    @classmethod
    def setUpClass(cls):
        (port,) = free_ports(1)
        cls.webhook = Webhook(port)
        cls.cluster = cls.enterClassContext(Cluster(1, options=["--egress", f"127.0.0.1:{port}"]))
        spec = {"group": "example.com", "scope": "Namespaced",
                "names": {"plural": "doors", "kind": "Door"},
                "versions": [version("v1", "hostPort"), version("v2", "host", "port")],
                "conversion": {"strategy": "Webhook", "webhook": {
                    "clientConfig": cls.client_config("/convert"),
                    "conversionReviewVersions": ["v1"]}}}  # fmt: skip
        cls.cluster.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                         {"metadata": {"name": "doors.example.com"}, "spec": spec},
                         codes=[201])  # fmt: skip

    @classmethod
    def client_config(cls, path):
        return {"url": f"https://127.0.0.1:{cls.webhook.port}{path}",
                "caBundle": cls.webhook.bundle}  # fmt: skip

    def call(self, method, path, body=None, headers=None):
        with self.cluster.pooled_client() as client:
            return client.call(method, path, body, headers)

    def configure(self, resource, **fields):
        at = f"{API}/{resource}"
        self.cluster.call("POST", at, {"metadata": {"name": "v2"}, **fields}, codes=[201])
        self.addCleanup(self.cluster.call, "DELETE", f"{at}/v2")

    def validate(self, rules, expression, **more):
        spec = {"matchConstraints": {"resourceRules": rules},
                "validations": [{"expression": expression, "message": "not allowed"}], **more}
        self.configure("validatingadmissionpolicies", spec=spec)
        binding = {"policyName": "v2", "validationActions": ["Deny"]}
        self.configure("validatingadmissionpolicybindings", spec=binding)

    def mutate(self, rules, expression):
        mutation = {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}
        spec = {"matchConstraints": {"resourceRules": rules}, "mutations": [mutation],
                "reinvocationPolicy": "Never"}  # fmt: skip
        self.configure("mutatingadmissionpolicies", spec=spec)
        self.configure("mutatingadmissionpolicybindings", spec={"policyName": "v2"})

    def doors(self, namespace="default"):
        return f"/apis/example.com/v1/namespaces/{namespace}/doors"

    def create_door(self, name, host_port, namespace="default"):
        door = {"metadata": {"name": name}, "hostPort": host_port}
        return self.call("POST", self.doors(namespace), door)

    def create_autoscaler(self, name, annotations):
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        return self.call("POST", "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers",
                         {"metadata": {"name": name, "annotations": annotations},
                          "spec": {"scaleTargetRef": target, "maxReplicas": 3,
                                   "targetCPUUtilizationPercentage": 99}})  # fmt: skip

    def test_policies_see_the_stored_version_of_an_autoscaler(self):
        rules = rules_for("autoscaling", "horizontalpodautoscalers", ["CREATE"])
        self.validate(rules, "!has(object.spec.metrics) ||"
                             " object.spec.metrics.all(m, m.type == 'Resource')")  # fmt: skip
        external = {"metric": {"name": "queue"}, "target": {"type": "Value", "value": "1"}}
        metrics = [{"type": "External", "external": external}]
        annotations = {"autoscaling.alpha.kubernetes.io/metrics": json.dumps(metrics)}
        denied = self.create_autoscaler("external", annotations)
        self.assertIn("not allowed", denied.text)
        self.mutate(rules, "[JSONPatch{op: 'replace', value: 50,"
                           " path: '/spec/metrics/0/resource/target/averageUtilization'}]")
        created = self.create_autoscaler("cpu", {})
        self.assertEqual(created.code, 201, created.text)
        self.assertEqual(created.json["spec"]["targetCPUUtilizationPercentage"], 50)

    def test_an_eviction_has_the_name_and_namespace_of_its_path(self):
        pods = "/api/v1/namespaces/default/pods"
        spec = {"containers": [{"name": "c", "image": "example.com/none"}]}
        self.cluster.call("POST", pods, {"metadata": {"name": "kept"}, "spec": spec}, codes=[201])
        rules = [{**rules_for("", "pods/eviction", ["CREATE"])[0], "apiVersions": ["v1"]}]
        self.validate(rules, "!has(object.metadata) || !has(object.metadata.name) ||"
                             " object.metadata.namespace != 'default'")  # fmt: skip
        for body in ({}, {"metadata": {"name": "kept"}}):
            self.assertIn("not allowed", self.call("POST", f"{pods}/kept/eviction", body).text)

    def check_events(self, group, field, path, event, member):
        rules = [{**rules_for(group, "events", ["CREATE"])[0], "apiVersions": ["v1"]}]
        self.validate(rules, f"!has(object.{field}) || object.{field} != 'bad'")
        self.mutate(rules, f"[JSONPatch{{op: 'add', path: '/reason', value: object.{field}}}]")
        at = f"{path}/namespaces/default/events"
        event = {"metadata": {"generateName": "e"}, **event}
        self.assertIn("not allowed", self.call("POST", at, {**event, member: "bad"}).text)
        created = self.call("POST", at, {**event, member: "good"})
        self.assertEqual((created.code, created.json.get("reason")), (201, "good"), created.text)

    def test_a_rule_for_core_events_matches_the_events_group(self):
        event = {"eventTime": "2026-01-01T00:00:00.000000Z", "type": "Normal", "action": "Test",
                 "reason": "Test", "reportingController": "example.com/c", "reportingInstance": "c",
                 "regarding": {"kind": "Pod", "namespace": "default", "name": "p"}}  # fmt: skip
        self.check_events("", "message", "/apis/events.k8s.io/v1", event, "note")

    def test_a_rule_for_the_events_group_matches_core_events(self):
        event = {"involvedObject": {"kind": "Pod", "namespace": "default", "name": "p"}}
        self.check_events("events.k8s.io", "note", "/api/v1", event, "message")

    def register_wildcard(self):
        rule = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"],
                "resources": ["events", "nodes/proxy"]}  # fmt: skip
        hook = {"name": "all.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
                "clientConfig": self.client_config("/all"), "rules": [rule]}  # fmt: skip
        self.configure("validatingwebhookconfigurations", webhooks=[hook])

    def test_a_wildcard_webhook_receives_an_event_once_in_its_own_group(self):
        self.register_wildcard()
        event = {"metadata": {"name": "once"}, "involvedObject": {"namespace": "default"}}
        self.cluster.call("POST", "/api/v1/namespaces/default/events", event, codes=[201])
        (received,) = [one for one in self.webhook.requests_to("/all") if one["name"] == "once"]
        self.assertEqual(received["resource"]["group"], "")

    def test_an_allowed_node_proxy_request_is_served(self):
        """The query of a proxied request belongs to the backend, so dryRun has no effect."""
        self.register_wildcard()
        listed = self.call("GET", "/api/v1/nodes/near/proxy/pods?dryRun=All")
        self.assertEqual((listed.code, listed.json["kind"]), (200, "PodList"), listed.text)
        (received,) = [one for one in self.webhook.requests_to("/all") if one["name"] == "near"]
        self.assertFalse(received["dryRun"])

    def test_policies_see_converted_custom_resources(self):
        rules = rules_for("example.com", "doors", ["CREATE", "UPDATE"])
        self.validate(rules, "!has(object.port) || object.port != '22' &&"
                             " (oldObject == null || oldObject.host == object.host)")  # fmt: skip
        self.assertIn("not allowed", self.create_door("ssh", "x:22").text)
        self.assertEqual(self.create_door("web", "x:80").code, 201)
        web = f"{self.doors()}/web"
        self.assertIn("not allowed", self.call("PATCH", web, {"hostPort": "y:80"}, MERGE).text)
        self.mutate(rules, "[JSONPatch{op: 'replace', path: '/port', value: '443'}]")
        patched = self.call("PATCH", web, {"hostPort": "x:81"}, MERGE)
        self.assertEqual(patched.json.get("hostPort"), "x:443", patched.text)

    def test_a_stack_is_validated_in_the_version_of_the_policy(self):
        self.validate(rules_for("example.com", "doors", ["CREATE"]),
                      "!has(object.port) || object.port != '22'")  # fmt: skip
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        for name, host_port in (("good", "x:80"), ("bad", "x:22")):
            door = {"apiVersion": "example.com/v1", "kind": "Door", "hostPort": host_port}
            spec = {"resources": [{"name": name, "object": door}]}
            self.cluster.call("POST", stacks, {"metadata": {"name": name}, "spec": spec},
                              codes=[201])  # fmt: skip
        wait_for("the good door", lambda: self.call("GET", f"{self.doors()}/good").code == 200)
        wait_for("the denial", lambda: "not allowed" in self.call("GET", f"{stacks}/bad").text)

    def test_a_stack_accepts_the_mutation_of_a_common_field(self):
        self.mutate(rules_for("example.com", "doors", ["CREATE", "UPDATE"]),
                    "[JSONPatch{op: 'add', path: '/metadata/labels/tier', value: 'policy'}]")
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        door = {"apiVersion": "example.com/v1", "kind": "Door", "hostPort": "x:80",
                "metadata": {"labels": {"tier": "manifest"}}}  # fmt: skip
        spec = {"resources": [{"name": "labeled", "object": door}]}
        self.cluster.call("POST", stacks, {"metadata": {"name": "labeled"}, "spec": spec},
                          codes=[201])  # fmt: skip

        def is_ready():
            status = self.call("GET", f"{stacks}/labeled").json.get("status", {})
            return any((condition["type"], condition["status"]) == ("Ready", "True")
                       for condition in status.get("conditions", []))  # fmt: skip

        wait_for("the Stack", is_ready)
        created = self.call("GET", f"{self.doors()}/labeled").json
        self.assertEqual(created["metadata"]["labels"]["tier"], "policy")

    def test_webhooks_share_a_conversion(self):
        self.assertEqual(self.create_door("shared", "x:1").code, 201)
        hook = {"sideEffects": "None", "admissionReviewVersions": ["v1"],
                "clientConfig": self.client_config("/allow"),
                "rules": rules_for("example.com", "doors", ["DELETE"])}  # fmt: skip
        hooks = [{"name": f"{name}.example.com", **hook} for name in "abc"]
        self.configure("validatingwebhookconfigurations", webhooks=hooks)

        def conversions():
            return sum(request["objects"][0]["metadata"]["name"] == "shared"
                       for request in self.webhook.requests_to("/convert"))  # fmt: skip

        before = conversions()
        self.assertEqual(self.call("DELETE", f"{self.doors()}/shared").code, 200)
        self.assertEqual(conversions() - before, 1)

    def test_a_webhook_patches_its_own_version(self):
        self.webhook.stamped = ["/host"]
        hook = {"name": "stamp.example.com", "sideEffects": "None",
                "admissionReviewVersions": ["v1"], "clientConfig": self.client_config("/stamp"),
                "rules": rules_for("example.com", "doors", ["CREATE"]),
                "matchConditions": [{"name": "port", "expression": "has(object.port)"}]}
        self.configure("mutatingwebhookconfigurations", webhooks=[hook])
        created = self.create_door("stamped", "x:1")
        self.assertEqual(created.json.get("hostPort"), "webhook:1", created.text)
        request = self.webhook.requests_to("/stamp")[-1]
        self.assertEqual((request["kind"]["version"], request["requestKind"]["version"]),
                         ("v2", "v1"))  # fmt: skip

    def test_a_failed_conversion_follows_the_failure_policy(self):
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": "doomed"}})
        for index in range(3):
            self.assertEqual(self.create_door(f"d{index}", "x:22", "doomed").code, 201)
        self.validate(rules_for("example.com", "doors", ["DELETE"]),
                      "!has(oldObject.port) || oldObject.port != '22'", failurePolicy="Ignore")
        self.assertIn("not allowed", self.call("DELETE", self.doors("doomed")).text)
        self.webhook.is_broken = True
        self.addCleanup(setattr, self.webhook, "is_broken", False)
        self.assertEqual(self.call("DELETE", f"{self.doors('doomed')}/d0").code, 200)
        self.cluster.call("DELETE", "/api/v1/namespaces/doomed")
        wait_for("the deletion", lambda: self.call("GET", "/api/v1/namespaces/doomed").code == 404)


if __name__ == "__main__":
    run_tests(__doc__)
