#!/usr/bin/env python3
"""Tests how the API rejects requests: malformed bodies, Status details and expired revisions.

Usage: api_refusals_test.py --server PATH-OF-api_testd [unittest arguments]
"""
import json

import api_test
from api_test import CONFIGMAPS, ApiTest, configmap


class MalformedBodies(ApiTest):
    """A malformed request changes nothing, and the error identifies the malformed part."""

    DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
    MERGE = {"Content-Type": "application/merge-patch+json"}

    def deployment(self, name, replicas=3):
        labels = {"a": name}
        pod = {"containers": [{"name": "c", "image": "x"}]}
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
        body = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}}
        body["spec"] = spec
        response = self.call("POST", self.DEPLOYMENTS, body)
        self.assertEqual(response.code, 201, response.text)
        return response

    def test_number_of_values_is_limited(self):
        def create(count):
            spec = {"containers": [{"name": "c", "image": "x", "args": ["", '",'] * count}]}
            body = {"metadata": {"name": "many"}, "template": {"spec": spec}}
            text = json.dumps(body, separators=(",", ":"))
            path = "/api/v1/namespaces/default/podtemplates?dryRun=All"
            return self.server.call("POST", path, text,
                                    headers={"Content-Type": "application/json"})  # fmt: skip

        self.assertEqual(create(90000).code, 201)
        self.rejected(create(100000), 413, "RequestEntityTooLarge", "200000 JSON values")

    def test_malformed_delete_options_delete_nothing(self):
        created = self.create("stays")
        path = CONFIGMAPS + "/stays"
        for options, text in (
            ({"dryRun": "All"}, "dryRun"),
            ({"preconditions": {"resourceVersion": 1}}, "preconditions.resourceVersion"),
            ({"preconditions": {"uid": 7}}, "preconditions.uid"),
            ({"preconditions": "x"}, "preconditions"),
            ({"gracePeriodSeconds": "5"}, "gracePeriodSeconds"),
            ({"propagationPolicy": 1}, "propagationPolicy"),
            ({"orphanDependents": "yes"}, "orphanDependents"),
            ({"kind": "Pod"}, "expected kind (DeleteOptions)"),
            ([], "DeleteOptions"),
            ("null", "DeleteOptions"),
        ):
            headers = {"Content-Type": "application/json"}
            for target in (path, CONFIGMAPS):
                response = self.call("DELETE", target, options, headers=headers)
                self.rejected(response, 400, "BadRequest", text)
        both = {"propagationPolicy": "Foreground", "orphanDependents": True}
        self.rejected(self.call("DELETE", path, both), 422, "Invalid", "cannot be both set")
        self.assertEqual(self.call("GET", path).json, created)
        unknown = {"kind": "DeleteOptions", "apiVersion": "apps/v1", "notKnownYet": 1}
        self.assertEqual(self.call("DELETE", path, unknown).code, 200)

    def test_existing_finalizer_is_the_default_propagation_policy(self):
        for finalizer in ("orphan", "foregroundDeletion"):
            for name, query, options, kept in (
                ("none", "", None, [finalizer]),
                ("query", "?propagationPolicy=Background", None, None),
                ("body", "", {"propagationPolicy": "Background"}, None),
                ("legacy", "", {"orphanDependents": False}, None),
                ("legacy-query", "?orphanDependents=false", None, None),
            ):
                name = f"{finalizer.lower()}-{name}"
                body = {"metadata": {"name": name, "finalizers": [finalizer]}}
                self.call("POST", CONFIGMAPS, body)
                response = self.call("DELETE", f"{CONFIGMAPS}/{name}{query}", options)
                self.assertEqual(response.code, 200, response.text)
                self.assertEqual(response.json.get("metadata", {}).get("finalizers"), kept, name)

    def test_disruption_budget_above_100_percent_is_rejected(self):
        path = "/apis/policy/v1/namespaces/default/poddisruptionbudgets?dryRun=All"
        for field in ("minAvailable", "maxUnavailable"):
            budget = {"metadata": {"name": "b"}, "spec": {field: "101%"}}
            self.rejected(self.call("POST", path, budget), 422, "Invalid", "greater than 100%")
            for value in ("100%", 101):
                budget["spec"][field] = value
                self.assertEqual(self.call("POST", path, budget).code, 201)

    def test_malformed_scale_changes_nothing(self):
        self.deployment("scaled")
        path = self.DEPLOYMENTS + "/scaled/scale"
        good = self.call("GET", path).json
        name = {"metadata": {"name": "scaled"}}
        headers = {"Content-Type": "application/json"}
        for body, text in (
            ([], "Scale"),
            ("null", "Scale"),
            ({**good, "kind": "Pod"}, "expected kind (Scale)"),
            ({**good, "metadata": {"name": "other"}}, "other"),
            ({**good, "metadata": {"name": "scaled", "namespace": "other"}}, "namespace"),
            ({**name, "spec": {"replicas": "1"}}, "spec.replicas"),
            ({**name, "spec": {"replicas": 1 << 31}}, "spec.replicas"),
            ({**name, "spec": []}, "spec"),
        ):
            self.rejected(self.call("PUT", path, body, headers=headers), 400, "BadRequest", text)
        response = self.call("PUT", path, {**name, "spec": {"replicas": -1}})
        self.rejected(response, 422, "Invalid", "-1: must be")
        body = {"metadata": {"name": "scaled", "uid": "x"}, "spec": {"replicas": 1}}
        self.rejected(self.call("PUT", path, body), 409, "Conflict", "UID")
        body = {**name, "spec": {"replicas": 1, "count": 2}}
        response = self.call("PUT", path + "?fieldValidation=Strict", body)
        self.rejected(response, 400, "BadRequest", 'unknown field "spec.count"')
        response = self.call("PATCH", path, json.dumps([]), headers=self.MERGE)
        self.rejected(response, 400, "BadRequest", "Scale")
        self.assertEqual(self.call("GET", path).json, good)
        good["spec"]["replicas"] = 2
        self.assertEqual(self.call("PUT", path, good).json["spec"]["replicas"], 2)

    def test_rejection_lists_every_error(self):
        body = configmap("long")
        fields = [f"unknownField{i}" for i in range(40)]
        body.update({field: 1 for field in fields})
        response = self.call("POST", CONFIGMAPS + "?fieldValidation=Strict", body)
        self.rejected(response, 400, "BadRequest", 'ConfigMap in version "v1" cannot be handled')
        for field in fields:
            self.assertIn(f'unknown field "{field}"', response.json["message"])
        keys = {f"not a key {i}": "" for i in range(8)}
        response = self.call("POST", CONFIGMAPS, configmap("long", **keys))
        self.rejected(response, 422, "Invalid", 'ConfigMap "long" is invalid: [')
        for key in keys:
            self.assertIn(f'"{key}"', response.json["message"])
        self.assertEqual(len(response.json["details"]["causes"]), len(keys))
        self.assertTrue(response.json["message"].endswith("]"))

    def test_binding_of_another_pod_is_rejected(self):
        pods = "/api/v1/namespaces/default/pods"
        spec = {"containers": [{"name": "c", "image": "x"}]}
        response = self.call("POST", pods, {"metadata": {"name": "bound"}, "spec": spec})
        self.assertEqual(response.code, 201)

        def bind(**metadata):
            body = {"metadata": metadata, "target": {"name": "n1"}}
            return self.call("POST", pods + "/bound/binding", body)

        self.rejected(bind(name="other"), 400, "BadRequest")
        self.rejected(bind(name="bound", namespace="other"), 400, "BadRequest", "namespace")
        self.assertEqual(bind(name="bound", namespace="default").code, 201)

    def test_token_request_for_another_service_account_is_rejected(self):
        def request(**metadata):
            path = "/api/v1/namespaces/default/serviceaccounts/absent/token"
            return self.call("POST", path, {"metadata": metadata})

        self.rejected(request(name="other"), 422, "Invalid", "metadata.name")
        self.rejected(request(namespace="other"), 400, "BadRequest", "namespace")
        self.rejected(request(name="absent", namespace="default"), 404, "NotFound")

    def test_eviction_of_another_pod_is_rejected(self):
        pods = "/api/v1/namespaces/default/pods"
        spec = {"containers": [{"name": "c", "image": "x"}]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "evicted"}, "spec": spec}
        self.assertEqual(self.call("POST", pods, pod).code, 201)
        path = pods + "/evicted/eviction"
        for body in (
            [],
            {"kind": "Pod"},
            {"metadata": {"name": "other"}},
            {"metadata": {"name": "evicted", "namespace": "other"}},
            {"deleteOptions": {"dryRun": "All"}},
        ):
            self.rejected(self.call("POST", path, body), 400, "BadRequest")
        self.assertEqual(self.call("GET", pods + "/evicted").code, 200)
        self.assertEqual(self.call("POST", path, {"metadata": {"name": "evicted"}}).code, 201)
        self.assertEqual(self.call("GET", pods + "/evicted").code, 404)


class Details(ApiTest):
    """The fields of a Status that clients read besides its message."""

    def test_missing_namespace_is_named_in_details(self):
        path = "/api/v1/namespaces/nowhere/configmaps"
        response = self.call("POST", path, configmap("x"))
        self.rejected(response, 404, "NotFound", 'namespaces "nowhere" not found')
        self.assertEqual(response.json["details"], {"name": "nowhere", "kind": "namespaces"})

    def test_terminating_namespace_is_reported_as_a_cause(self):
        body = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "going"}}
        self.assertEqual(self.call("POST", "/api/v1/namespaces", body).code, 201)
        self.assertEqual(self.call("DELETE", "/api/v1/namespaces/going").code, 200)
        response = self.call("POST", "/api/v1/namespaces/going/configmaps", configmap("x"))
        self.rejected(response, 403, "Forbidden", "because it is being terminated")
        cause = {
            "reason": "NamespaceTerminating",
            "message": "namespace going is being terminated",
            "field": "metadata.namespace",
        }
        self.assertEqual(response.json["details"]["causes"], [cause])

    def test_future_revision_has_the_cause_informers_expect(self):
        response = self.call("GET", CONFIGMAPS + "?resourceVersion=999999999")
        self.rejected(response, 504, "Timeout", "Too large resource version")
        details = response.json["details"]
        self.assertEqual(
            details["causes"],
            [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
        )
        self.assertEqual((details["retryAfterSeconds"], response.headers["Retry-After"]), (1, "1"))

    def test_failed_patch_has_no_details(self):
        # kubectl prints the message of a 422 only when it has neither details nor causes.
        self.create("tested")
        headers = {"Content-Type": "application/json-patch+json"}
        body = json.dumps([{"op": "test", "path": "/data/a", "value": "1"}])
        response = self.call("PATCH", CONFIGMAPS + "/tested", body, headers=headers)
        self.rejected(response, 422, "Invalid", 'path "/data/a"')
        self.assertNotIn("details", response.json)


class Expiry(ApiTest):
    """Requests for compacted history get 410 Expired and a way to continue."""

    def test_pages_watches_and_lists_expire_after_compaction(self):
        for i in range(6):
            self.create(f"e{i}")
        first = self.call("GET", CONFIGMAPS + "?limit=2").json
        old, token = first["metadata"]["resourceVersion"], first["metadata"]["continue"]
        page = f"{CONFIGMAPS}?limit=2&continue={token}"
        self.assertEqual(self.call("GET", page).revision, old)
        self.flood(CONFIGMAPS)
        newest = self.create("e9")["metadata"]["resourceVersion"]
        self.call("DELETE", CONFIGMAPS + "/e3")
        self.server.compact(newest)
        response = self.call("GET", page)
        self.rejected(response, 410, "Expired", "continue parameter is too old")
        again = response.json["metadata"]["continue"]
        rest = self.call("GET", f"{CONFIGMAPS}?continue={again}").json
        names = [item["metadata"]["name"] for item in rest["items"]]
        self.assertEqual(names, ["e2", "e4", "e5", "e9"])  # same position, current revision
        self.assertGreater(int(rest["metadata"]["resourceVersion"]), int(newest))
        response = self.call("GET", f"{CONFIGMAPS}?watch=true&resourceVersion={old}")
        self.rejected(response, 410, "Expired", f"too old resource version: {old} ({newest})")
        exact = f"{CONFIGMAPS}?resourceVersion={old}&resourceVersionMatch=Exact"
        self.rejected(self.call("GET", exact), 410, "Expired", "too old")
        response = self.call("GET", f"{CONFIGMAPS}?resourceVersion={old}")
        self.assertEqual(response.code, 200, "a newer revision satisfies NotOlderThan")

    def test_request_cannot_choose_a_member_id(self):
        body = {"id": 7, "name": "s7", "peerAddress": "127.0.0.1:7"}
        response = self.call("POST", "/tutti/v1/cluster/members", body)
        self.rejected(response, 400, "BadRequest", "id must not be set")

    def test_invalid_continue_token_is_a_bad_request(self):
        for token in ("x", "MSAxMA", "Zm9vIDEgYQ"):
            response = self.call("GET", f"{CONFIGMAPS}?limit=2&continue={token}")
            self.rejected(response, 400, "BadRequest", "continue key is not valid")


class LargePods(ApiTest):
    def test_largest_pod_has_room_for_its_status_and_its_deletion(self):
        pods = "/api/v1/namespaces/default/pods"
        headers = {"Content-Type": "application/merge-patch+json"}

        def create(size):
            containers = [{"name": f"c{i}", "image": "x"} for i in range(64)]
            return self.call("POST", pods, {
                "metadata": {"name": "full", "annotations": {"example.com/x": "x" * size}},
                "spec": {"nodeName": "n1", "containers": containers}})  # fmt: skip

        def report(size):
            body = json.dumps({"status": {"message": "x" * size}})
            return self.call("PATCH", f"{pods}/full/status", body, user="agent-n1",
                             headers=headers).code  # fmt: skip

        response = create(950000)
        self.rejected(response, 413, "RequestEntityTooLarge")
        excess = int(response.json["message"].split()[-2])
        self.assertEqual(create(950000 - excess).code, 201)
        fits, exceeds = 180000, 200000
        self.assertEqual(report(fits), 200)
        while exceeds - fits > 32:
            size = (fits + exceeds) // 2
            fits, exceeds = (size, exceeds) if report(size) == 200 else (fits, size)
        self.assertEqual(self.call("DELETE", f"{pods}/full").code, 200)
        self.assertEqual(self.call("DELETE", f"{pods}/full?gracePeriodSeconds=0").code, 200)


if __name__ == "__main__":
    api_test.main("__main__", __doc__)
