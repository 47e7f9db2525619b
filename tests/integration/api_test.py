#!/usr/bin/env python3
"""Tests the API with plain HTTPS requests: its responses and the requests that it rejects.

Usage: api_test.py --server PATH-OF-api_testd [unittest arguments]
"""
import http.client
import json
import ssl
import subprocess
import sys
import time
import unittest

from api_server import Server
from cluster import SLOWDOWN_MAX

PROGRAM = None
CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
ABANDONED_LOGS = 12
WRITERS = 40  # concurrent writers of one object
ATTEMPTS = 256  # server-side attempts for a write whose comparison fails
LOG_SIZE = 3 << 20  # log size of the pod `big`
SECRETS = "/api/v1/namespaces/default/secrets"


def configmap(name, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


class ApiTest(unittest.TestCase):
    """Base class that shares one server among the tests of a class."""

    @classmethod
    def setUpClass(cls):
        cls.server = Server(PROGRAM).__enter__()

    @classmethod
    def tearDownClass(cls):
        code = cls.server.stop()
        log = cls.server.log()
        cls.server.__exit__()
        assert code == 0, f"api_testd exited with {code}: {log}"

    def call(self, *args, **kwargs):
        return self.server.call(*args, **kwargs)

    def flood(self, path):
        """Evicts a namespace from the watch cache with updates of a ConfigMap in `path`."""
        self.call("POST", path, {"metadata": {"name": "a-flood"}})
        for i in range(40):
            body = {"metadata": {"name": "a-flood"}, "data": {"a": str(i % 2) * 900_000}}
            self.assertEqual(self.call("PUT", f"{path}/a-flood", body).code, 200)
        self.call("DELETE", f"{path}/a-flood")

    def create(self, name, **data):
        response = self.call("POST", CONFIGMAPS, configmap(name, **data))
        self.assertEqual(response.code, 201, response.text)
        return response.json

    def rejected(self, response, code, reason, text=""):
        self.assertEqual(response.code, code, response.text)
        status = response.json
        self.assertEqual((status["kind"], status["status"]), ("Status", "Failure"))
        self.assertEqual((status["reason"], status["code"]), (reason, code))
        self.assertIn(text, status["message"])


class Writes(ApiTest):
    def test_create_sets_server_managed_fields(self):
        created = self.create("filled", a="1")
        for field in ("uid", "resourceVersion", "creationTimestamp"):
            self.assertTrue(created["metadata"][field])
        self.assertEqual(created["metadata"]["namespace"], "default")
        self.assertEqual(self.call("GET", CONFIGMAPS + "/filled").json, created)

    def test_create_twice_conflicts(self):
        self.create("twice")
        response = self.call("POST", CONFIGMAPS, configmap("twice"))
        self.rejected(response, 409, "AlreadyExists", 'configmaps "twice" already exists')
        self.assertEqual(response.json["details"]["name"], "twice")

    def test_generated_names_differ(self):
        body = configmap("x")
        body["metadata"] = {"generateName": "gen-"}
        names = {self.call("POST", CONFIGMAPS, body).json["metadata"]["name"] for _ in range(5)}
        self.assertEqual(len(names), 5)
        self.assertTrue(all(name.startswith("gen-") and len(name) == 9 for name in names))

    def test_stale_revision_is_rejected_and_changes_nothing(self):
        first = self.create("stale", a="1")
        path = CONFIGMAPS + "/stale"
        first["data"] = {"a": "2"}
        second = self.call("PUT", path, first)
        self.assertEqual(second.code, 200, second.text)
        self.rejected(self.call("PUT", path, first), 409, "Conflict", "has been modified")
        patch = {"metadata": {"resourceVersion": first["metadata"]["resourceVersion"]}}
        headers = {"Content-Type": "application/merge-patch+json"}
        self.rejected(self.call("PATCH", path, json.dumps(patch), headers=headers), 409, "Conflict")
        self.assertEqual(self.call("GET", path).revision, second.revision)

    def test_update_without_a_change_writes_nothing(self):
        created = self.create("same", a="1")
        response = self.call("PUT", CONFIGMAPS + "/same", created)
        revision = created["metadata"]["resourceVersion"]
        self.assertEqual((response.code, response.revision), (200, revision))

    def test_concurrent_unconditional_updates_all_succeed(self):
        self.create("counter")
        path = CONFIGMAPS + "/counter"
        headers = {"Content-Type": "application/merge-patch+json"}
        connections = [self.server.connect() for _ in range(WRITERS)]
        for connection in connections:
            connection.connect()
        for index, connection in enumerate(connections):  # send all before reading any
            body = json.dumps({"data": {f"k{index}": "1"}})
            connection.request("PATCH", path, body, headers)
        codes = [connection.getresponse().status for connection in connections]
        for connection in connections:
            connection.close()
        self.assertEqual(codes, [200] * WRITERS)
        self.assertEqual(len(self.call("GET", path).json["data"]), WRITERS)

    def test_dry_run_stores_nothing(self):
        response = self.call("POST", CONFIGMAPS + "?dryRun=All", configmap("dry"))
        self.assertEqual(response.code, 201)
        self.assertEqual(self.call("GET", CONFIGMAPS + "/dry").code, 404)
        self.rejected(
            self.call("POST", CONFIGMAPS + "?dryRun=Some", configmap("dry")), 400, "BadRequest"
        )

    def test_patches_of_three_kinds(self):
        self.create("patched", a="1")
        path = CONFIGMAPS + "/patched"
        for content_type, body in (
            ("application/merge-patch+json", {"data": {"b": "2"}}),
            ("application/strategic-merge-patch+json", {"data": {"c": "3"}}),
            ("application/json-patch+json", [{"op": "remove", "path": "/data/a"}]),
        ):
            headers = {"Content-Type": content_type}
            response = self.call("PATCH", path, json.dumps(body), headers=headers)
            self.assertEqual(response.code, 200, response.text)
        self.assertEqual(self.call("GET", path).json["data"], {"b": "2", "c": "3"})
        response = self.call("PATCH", path, "{}", headers={"Content-Type": "text/plain"})
        self.rejected(response, 415, "UnsupportedMediaType")

    def apply(self, name, manager, body=None, query="", text=None, **data):
        """Server-side apply of a ConfigMap."""
        body = dict(configmap(name), data=data, **(body or {}))
        path = f"{CONFIGMAPS}/{name}?fieldManager={manager}{query}"
        headers = {"Content-Type": "application/apply-patch+yaml"}
        return self.call("PATCH", path, text or json.dumps(body), headers=headers)

    def test_server_side_apply_creates_merges_and_reports_conflicts(self):
        self.assertEqual(self.apply("ssa", "one", a="1", b="1").code, 201)
        first = self.apply("ssa", "one", a="1", b="1")
        again = self.apply("ssa", "one", a="1", b="1")
        self.assertEqual((again.code, again.json), (200, first.json))  # nothing was written
        both = self.apply("ssa", "two", c="1").json["data"]
        self.assertEqual(both, {"a": "1", "b": "1", "c": "1"})
        response = self.apply("ssa", "two", a="2", c="1")
        self.rejected(response, 409, "Conflict", 'conflict with "one": .data.a')
        cause = response.json["details"]["causes"][0]
        self.assertEqual((cause["reason"], cause["field"]), ("FieldManagerConflict", ".data.a"))
        self.assertEqual(self.apply("ssa", "two", query="&force=true", a="2").json["data"],
                         {"a": "2", "b": "1"})  # fmt: skip
        self.assertEqual(self.apply("ssa", "one").json["data"], {"a": "2"})
        dry = self.apply("ssa-dry", "one", query="&dryRun=All", a="1")
        self.assertEqual((dry.code, self.call("GET", CONFIGMAPS + "/ssa-dry").code), (201, 404))

    def test_server_side_apply_reads_yaml(self):
        text = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ssa-yaml}\ndata:\n  a: b\n"
        response = self.apply("ssa-yaml", "m", text=text)
        self.assertEqual((response.code, response.json.get("data")), (201, {"a": "b"}))

    def test_server_side_apply_rejects_invalid_requests(self):
        self.rejected(self.apply("ssa-no", "", a="1"), 422, "Invalid", "fieldManager: Required")
        self.rejected(self.apply("ssa-no", "m" * 129), 422, "Invalid", "Too long")
        self.rejected(self.apply("ssa-no", "m", text="a: [1"), 400, "BadRequest", "YAML")
        response = self.apply("ssa-no", "m", body={"foo": 1}, query="&fieldValidation=Strict")
        self.rejected(response, 400, "BadRequest", 'unknown field "foo"')
        self.create("ssa-force", a="1")
        headers = {"Content-Type": "application/merge-patch+json"}
        path = CONFIGMAPS + "/ssa-force?force=true"
        self.rejected(self.call("PATCH", path, "{}", headers=headers), 422, "Invalid", "force")

    def test_strict_validation_names_every_unknown_field(self):
        body = configmap("strict")
        body["foo"] = 1
        body["metadata"]["bar"] = 2
        response = self.call("POST", CONFIGMAPS + "?fieldValidation=Strict", body)
        self.rejected(response, 400, "BadRequest", "strict decoding error")
        self.assertIn('unknown field "foo"', response.json["message"])
        self.assertIn('unknown field "metadata.bar"', response.json["message"])
        response = self.call("POST", CONFIGMAPS + "?fieldValidation=Warn", body)
        self.assertEqual(response.code, 201)
        warnings = " ".join(response.headers.get_all("Warning"))
        self.assertIn('unknown field \\"foo\\"', warnings)
        self.assertIn('unknown field \\"metadata.bar\\"', warnings)

    def test_retries_with_a_key_are_applied_once(self):
        headers = {"Tutti-Request-Id": "k-1"}
        body = configmap("x")
        body["metadata"] = {"generateName": "once-"}
        first = self.call("POST", CONFIGMAPS, body, headers=headers)
        second = self.call("POST", CONFIGMAPS, body, headers=headers)
        self.assertEqual((first.code, second.code), (201, 201))
        self.assertEqual(first.json, second.json)
        name = first.json["metadata"]["name"]
        headers = {"Tutti-Request-Id": "k-2"}
        for _ in range(2):
            response = self.call("DELETE", CONFIGMAPS + "/" + name, headers=headers)
            self.assertEqual(response.code, 200, response.text)
        self.rejected(self.call("DELETE", CONFIGMAPS + "/" + name), 404, "NotFound")

    def test_key_of_a_write_to_another_resource_is_rejected(self):
        earlier = {"/tutti/v1/token-keys": {},
                   "/tutti/v1/certificates/revoked": {"serial": "abc1"},
                   "/api/v1/namespaces": {"metadata": {"name": "keyed"}}}  # fmt: skip
        for i, (path, body) in enumerate(earlier.items()):
            headers = {"Tutti-Request-Id": f"reused-{i}"}
            response = self.call("POST", path, body, headers=headers)
            self.assertIn(response.code, (200, 201), response.text)
            response = self.call("POST", CONFIGMAPS, configmap("reused"), headers=headers)
            self.rejected(response, 422, "Invalid")
            self.assertIn("Tutti-Request-Id", response.text)
        self.rejected(self.call("GET", CONFIGMAPS + "/reused"), 404, "NotFound")


CONFLICT, TIMEOUT, UNAVAILABLE, NO_SPACE = -9, -15, -16, -19


class Faults(ApiTest):
    def test_failed_comparison_is_retried(self):
        self.server.fail_next(ATTEMPTS - 1, CONFLICT)
        self.create("again")
        self.server.fail_next(ATTEMPTS, CONFLICT)
        response = self.call("POST", CONFIGMAPS, configmap("never"))
        self.rejected(response, 409, "Conflict")
        self.create("never")

    def test_an_unknown_outcome_is_a_timeout(self):
        self.server.fail_next(1, TIMEOUT)
        response = self.call("POST", CONFIGMAPS, configmap("unknown"))
        self.rejected(response, 504, "Timeout", "may or may not")

    def test_a_retry_after_an_unknown_outcome_is_exactly_once(self):
        headers = {"Tutti-Request-Id": "unknown-1"}
        body = configmap("x")
        body["metadata"] = {"generateName": "retried-"}
        self.server.fail_next(1, TIMEOUT)
        self.assertEqual(self.call("POST", CONFIGMAPS, body, headers=headers).code, 504)
        again = self.call("POST", CONFIGMAPS, body, headers=headers)
        self.assertEqual(again.code, 201, again.text)
        items = self.call("GET", CONFIGMAPS).json["items"]
        names = [i["metadata"]["name"] for i in items if "retried-" in i["metadata"]["name"]]
        self.assertEqual(names, [again.json["metadata"]["name"]])

    def test_no_leader_and_no_space_set_retry_after(self):
        for code, http, reason in (
            (UNAVAILABLE, 503, "ServiceUnavailable"),
            (NO_SPACE, 507, "InsufficientStorage"),
        ):
            self.server.fail_next(1, code)
            response = self.call("POST", CONFIGMAPS, configmap("nowhere"))
            self.rejected(response, http, reason)
            self.assertEqual(response.headers["Retry-After"], "1")
        self.assertEqual(self.call("GET", CONFIGMAPS + "/nowhere").code, 404)


class Logs(ApiTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}}
        cls.server.call("POST", "/api/v1/nodes", node)
        status = {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": cls.server.agent_port}},
        }
        headers = {"Content-Type": "application/merge-patch+json"}
        body = json.dumps({"status": status})
        response = cls.server.call("PATCH", "/api/v1/nodes/n1/status", body, headers=headers)
        assert response.code == 200, response.text
        cls.pods = "/api/v1/namespaces/default/pods"
        for name, containers in (
            ("one", ["c"]),
            ("two", ["a", "b"]),
            ("missing", ["c"]),
            ("big", ["c"]),
        ):
            cls.create_pod(name, containers, "n1")
        cls.create_pod("unbound", ["c"], "")
        cls.create_pod("stray", ["c"], "n7")

    @classmethod
    def create_pod(cls, name, containers, node):
        spec = {"containers": [{"name": c, "image": "x"} for c in containers]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
        response = cls.server.call("POST", cls.pods, pod)
        assert response.code == 201, response.text
        if node:
            target = {"target": {"kind": "Node", "name": node}}
            response = cls.server.call("POST", f"{cls.pods}/{name}/binding", target)
            assert response.code == 201, response.text

    def test_server_proxies_log_requests_to_the_agent(self):
        response = self.call("GET", self.pods + "/one/log?tailLines=5&timestamps=true")
        self.assertEqual(response.code, 200, response.text)
        self.assertIn("/containerLogs/default/one/c?", response.text)
        self.assertIn("tailLines=5", response.text)
        self.assertIn("by spiffe://test/server/s1", response.text)

    def test_a_container_must_be_chosen(self):
        self.rejected(self.call("GET", self.pods + "/two/log"), 400, "BadRequest", "[a b]")
        self.assertIn("/two/b?", self.call("GET", self.pods + "/two/log?container=b").text)
        response = self.call("GET", self.pods + "/two/log?container=x%2Fy")
        self.rejected(response, 400, "BadRequest", "not valid")

    def test_unavailable_logs_return_errors(self):
        response = self.call("GET", self.pods + "/missing/log")
        self.rejected(response, 404, "NotFound", "no such container")
        self.rejected(self.call("GET", self.pods + "/unbound/log"), 400, "BadRequest", "host")
        self.rejected(self.call("GET", self.pods + "/stray/log"), 404, "NotFound", "n7")
        self.rejected(self.call("GET", self.pods + "/nope/log"), 404, "NotFound")
        self.rejected(self.call("GET", self.pods + "/one/log", user="unprivileged"), 403,
                      "Forbidden")

    def abandon_logs(self):
        for _ in range(ABANDONED_LOGS):
            connection = self.server.connect_slow()
            connection.request("GET", self.pods + "/big/log")
            self.assertEqual(connection.getresponse().status, 200)
            for _ in range(4):  # let the agent send the rest of the log
                self.call("GET", self.pods + "/one/log")
            connection.close()
        self.call("GET", self.pods + "/one/log")

    def test_unread_log_data_is_freed(self):
        self.abandon_logs()  # warm-up: the allocator keeps this memory for the next run
        before = self.server.memory()
        self.abandon_logs()
        if not self.server.is_sanitized():  # sanitizers retain freed memory and report leaks
            self.assertLess(self.server.memory() - before, ABANDONED_LOGS * LOG_SIZE // 2)

    def test_pod_is_bound_once_and_deleted_gracefully(self):
        body = {"target": {"kind": "Node", "name": "n2"}}
        response = self.call("POST", self.pods + "/one/binding", body)
        self.rejected(response, 409, "Conflict", "already assigned")
        self.create_pod("going", ["c"], "n1")
        marked = self.call("DELETE", self.pods + "/going")
        self.assertEqual(marked.json["metadata"]["deletionGracePeriodSeconds"], 30)
        deleted = self.call("DELETE", self.pods + "/going?gracePeriodSeconds=0", user="agent-n1")
        self.assertEqual(deleted.json["kind"], "Pod")
        self.assertEqual(self.call("GET", self.pods + "/going").code, 404)


class Deletions(ApiTest):
    def test_failed_precondition_deletes_nothing(self):
        created = self.create("guarded")
        path = CONFIGMAPS + "/guarded"
        for preconditions in ({"uid": "other"}, {"resourceVersion": "1"}):
            response = self.call("DELETE", path, {"preconditions": preconditions})
            self.rejected(response, 409, "Conflict", "Precondition failed")
        response = self.call("DELETE", path, {"preconditions": {"uid": created["metadata"]["uid"]}})
        self.assertEqual(response.json["status"], "Success")
        self.assertEqual(response.json["details"]["uid"], created["metadata"]["uid"])

    def test_finalizers_block_deletion_until_removed(self):
        body = configmap("held")
        body["metadata"]["finalizers"] = ["example.com/a"]
        self.call("POST", CONFIGMAPS, body)
        path = CONFIGMAPS + "/held"
        marked = self.call("DELETE", path)
        self.assertTrue(marked.json["metadata"]["deletionTimestamp"])
        headers = {"Content-Type": "application/merge-patch+json"}
        more = json.dumps({"metadata": {"finalizers": ["example.com/a", "example.com/b"]}})
        self.rejected(self.call("PATCH", path, more, headers=headers), 422, "Invalid")
        none = json.dumps({"metadata": {"finalizers": None}})
        self.assertEqual(self.call("PATCH", path, none, headers=headers).code, 200)
        self.assertEqual(self.call("GET", path).code, 404)

    def test_propagation_policy_adds_a_finalizer(self):
        for policy, finalizer in (("Foreground", "foregroundDeletion"), ("Orphan", "orphan")):
            name = policy.lower()
            self.create(name)
            response = self.call("DELETE", CONFIGMAPS + "/" + name, {"propagationPolicy": policy})
            self.assertEqual(response.json["metadata"]["finalizers"], [finalizer])
        self.create("wrong")
        response = self.call("DELETE", CONFIGMAPS + "/wrong", {"propagationPolicy": "Sideways"})
        self.rejected(response, 422, "Invalid")

    def test_collection_by_selector(self):
        for i in range(70):
            body = configmap(f"many-{i}")
            body["metadata"]["labels"] = {"half": str(i % 2)}
            self.call("POST", CONFIGMAPS, body)
        self.assertEqual(self.call("DELETE", CONFIGMAPS + "?labelSelector=half%3D1").code, 200)
        left = self.call("GET", CONFIGMAPS + "?labelSelector=half").json["items"]
        self.assertEqual({item["metadata"]["labels"]["half"] for item in left}, {"0"})
        self.assertEqual(len(left), 35)

    def test_dry_run_checks_the_whole_collection(self):
        created = []
        for name in ("heavy-a", "heavy-b"):
            body = configmap(name, text="x" * (600 << 10))  # each fills a transaction
            body["metadata"]["labels"] = {"heavy": "yes"}
            body["metadata"]["finalizers"] = ["example.com/a"]
            response = self.call("POST", CONFIGMAPS, body)
            self.assertEqual(response.code, 201, response.text)
            created.append(response.json)
        path = CONFIGMAPS + "?labelSelector=heavy&dryRun=All"
        self.assertEqual(self.call("DELETE", path).code, 200)
        options = {"preconditions": {"uid": created[0]["metadata"]["uid"]}}
        self.rejected(self.call("DELETE", path, options), 409, "Conflict", "heavy-b")
        left = self.call("GET", CONFIGMAPS + "?labelSelector=heavy").json["items"]
        self.assertEqual(left, created)

    def test_namespace_lifecycle(self):
        body = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
        created = self.call("POST", "/api/v1/namespaces", body).json
        self.assertEqual(created["spec"]["finalizers"], ["kubernetes"])
        self.assertEqual(created["metadata"]["labels"]["kubernetes.io/metadata.name"], "shop")
        marked = self.call("DELETE", "/api/v1/namespaces/shop").json
        self.assertEqual(marked["status"]["phase"], "Terminating")
        inside = "/api/v1/namespaces/shop/configmaps"
        self.rejected(self.call("POST", inside, configmap("x")), 403, "Forbidden", "terminated")
        marked["spec"]["finalizers"] = []
        self.assertEqual(self.call("PUT", "/api/v1/namespaces/shop/finalize", marked).code, 200)
        self.assertEqual(self.call("GET", "/api/v1/namespaces/shop").code, 404)
        response = self.call("POST", inside, configmap("x"))
        self.rejected(response, 404, "NotFound", 'namespaces "shop"')
        self.rejected(self.call("DELETE", "/api/v1/namespaces/default"), 403, "Forbidden")


class Reads(ApiTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for i in range(25):
            body = configmap(f"page-{i:02}")
            body["metadata"]["labels"] = {"parity": "odd" if i % 2 else "even"}
            cls.server.call("POST", CONFIGMAPS, body)

    def test_pages_are_consistent_and_complete(self):
        seen, token, revisions = [], "", set()
        while True:
            path = f"{CONFIGMAPS}?limit=10&labelSelector=parity&continue={token}"
            page = self.call("GET", path).json
            seen += [item["metadata"]["name"] for item in page["items"]]
            revisions.add(page["metadata"]["resourceVersion"])
            token = page["metadata"].get("continue", "")
            if not token:
                break
            self.call("POST", CONFIGMAPS, configmap(f"page-between-{len(seen)}"))
        self.assertEqual(seen, [f"page-{i:02}" for i in range(25)])
        self.assertEqual(len(revisions), 1)

    def test_selectors(self):
        names = lambda query: len(self.call("GET", CONFIGMAPS + "?" + query).json["items"])
        self.assertEqual(names("labelSelector=parity%3Deven"), 13)
        self.assertEqual(names("labelSelector=parity+in+(odd,even)"), 25)
        self.assertEqual(names("fieldSelector=metadata.name%3Dpage-03"), 1)
        for query in ("labelSelector=%3D%3D", "fieldSelector=data.x%3D1", "labelSelector=a+in"):
            self.rejected(self.call("GET", CONFIGMAPS + "?" + query), 400, "BadRequest")

    def test_bad_list_options(self):
        for query in (
            "limit=-1",
            "limit=x",
            "resourceVersion=abc",
            "continue=zzz",
            "resourceVersionMatch=Exact",
            "resourceVersion=1&resourceVersionMatch=Sometimes",
        ):
            self.rejected(self.call("GET", CONFIGMAPS + "?" + query), 400, "BadRequest")

    def test_future_revision_times_out(self):
        response = self.call("GET", CONFIGMAPS + "?resourceVersion=999999999")
        self.rejected(response, 504, "Timeout", "Too large resource version")

    def test_table_and_metadata_forms(self):
        table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"}
        response = self.call("GET", CONFIGMAPS + "?limit=3", headers=table).json
        self.assertEqual((response["kind"], len(response["rows"])), ("Table", 3))
        self.assertTrue(response["metadata"]["continue"])
        partial = {"Accept": "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"}
        response = self.call("GET", CONFIGMAPS + "/page-00", headers=partial).json
        self.assertEqual(response["kind"], "PartialObjectMetadata")
        self.assertNotIn("data", response)
        unknown = "application/json;as=Table;v=v9;g=meta.k8s.io"
        for accept in ("text/html", unknown, "application/json;as=Chair;v=v1;g=meta.k8s.io"):
            response = self.call("GET", CONFIGMAPS, headers={"Accept": accept})
            self.rejected(response, 406, "NotAcceptable")
        response = self.call("GET", CONFIGMAPS, headers={"Accept": unknown + ",application/json"})
        self.assertEqual(response.json["kind"], "ConfigMapList")


class Watches(ApiTest):
    def test_resume_sees_each_change_once(self):
        created = self.create("seen", a="0")
        revision = created["metadata"]["resourceVersion"]
        for i in range(1, 6):
            created["data"] = {"a": str(i)}
            created = self.call("PUT", CONFIGMAPS + "/seen", created).json
        self.call("DELETE", CONFIGMAPS + "/seen")
        watch = self.server.watch(f"{CONFIGMAPS}?watch=1&resourceVersion={revision}")
        events = [watch.next() for _ in range(6)]
        watch.close()
        self.assertEqual([e["type"] for e in events], ["MODIFIED"] * 5 + ["DELETED"])
        self.assertEqual([e["object"]["data"]["a"] for e in events], list("123455"))
        revisions = [int(e["object"]["metadata"]["resourceVersion"]) for e in events]
        self.assertEqual(revisions, sorted(set(revisions)))

    def test_initial_events_end_with_a_bookmark(self):
        self.create("there")
        query = "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan"
        watch = self.server.watch(f"{CONFIGMAPS}?{query}&allowWatchBookmarks=true")
        types = []
        while True:
            event = watch.next()
            types.append(event["type"])
            notes = event["object"]["metadata"].get("annotations", {})
            if notes.get("k8s.io/initial-events-end") == "true":
                break
        watch.close()
        self.assertEqual(types[-1], "BOOKMARK")
        self.assertEqual(set(types[:-1]), {"ADDED"})
        response = self.call("GET", f"{CONFIGMAPS}?watch=1&sendInitialEvents=true")
        self.rejected(response, 422, "Invalid")

    def count_bookmarks(self):
        """Returns the number of bookmarks in a 3 s watch and how long the stream was open."""
        revision = self.call("GET", CONFIGMAPS).revision
        query = f"watch=1&resourceVersion={revision}&allowWatchBookmarks=true&timeoutSeconds=3"
        begun = time.monotonic()
        watch = self.server.watch(f"{CONFIGMAPS}?{query}")
        count = 0
        while (event := watch.next()) is not None:
            count += event["type"] == "BOOKMARK"
        watch.close()
        return count, time.monotonic() - begun

    def test_bookmarks_are_sent_every_second(self):
        for _ in range(3 * SLOWDOWN_MAX):  # timers fire late on a busy host
            count, open_s = self.count_bookmarks()
            self.assertLess(count, open_s + 1, "more than one a second")
            if count in (2, 3) and abs(open_s - 3) < 1:
                return
        self.fail(f"{count} bookmarks, and the end after {open_s:.1f} s")

    def test_watch_from_a_future_revision_times_out(self):
        response = self.call("GET", "/api/v1/pods?watch=1&resourceVersion=999999999")
        self.rejected(response, 504, "Timeout")


class BadInput(ApiTest):
    def test_malformed_bodies(self):
        for body in ("", "{", "[]", "null", '{"a":1}x', '{"a":"\\ud800"}', '"text"'):
            headers = {"Content-Type": "application/json"}
            response = self.call("POST", CONFIGMAPS, body, headers=headers)
            self.rejected(response, 400, "BadRequest")

    def test_depth_bomb_is_rejected(self):
        body = '{"apiVersion":"v1","kind":"ConfigMap","metadata":' + '{"a":' * 5000
        response = self.call("POST", CONFIGMAPS, body)
        self.assertIn(response.code, (400, 413))

    def test_oversized_body_is_rejected(self):
        response = self.call("POST", CONFIGMAPS, configmap("big", a="x" * (3 << 20)))
        self.assertEqual(response.code, 413)
        response = self.call("POST", CONFIGMAPS, configmap("big", a="x" * ((1 << 20) + 100)))
        self.assertIn(response.code, (413, 422))
        self.assertEqual(self.call("GET", CONFIGMAPS + "/big").code, 404)

    def test_object_at_the_size_limit_can_be_deleted(self):
        body = configmap("full", a="x" * ((1 << 20) - 4096))
        body["metadata"]["finalizers"] = ["example.com/wait"]
        url = CONFIGMAPS + "/full"
        self.assertEqual(self.call("POST", CONFIGMAPS, body).code, 201)
        headers = {"Content-Type": "application/merge-patch+json"}
        patch = '{"data":{"b":"%s"}}'
        codes = []
        for size in range(4096, 0, -32):
            codes.append(self.call("PATCH", url, patch % ("x" * size), headers=headers).code)
            if codes[-1] == 200:
                break
        self.assertEqual(codes[-2:], [413, 200])
        self.assertEqual(self.call("DELETE", url).code, 200)
        done = '{"metadata":{"finalizers":null}}'
        self.assertEqual(self.call("PATCH", url, done, headers=headers).code, 200)
        self.assertEqual(self.call("GET", url).code, 404)

    def test_wrong_content_type(self):
        response = self.call("POST", CONFIGMAPS, "a: b", headers={"Content-Type": "text/plain"})
        self.rejected(response, 415, "UnsupportedMediaType")

    def test_wrong_kind_name_and_namespace(self):
        body = configmap("x")
        body["kind"] = "Secret"
        self.rejected(self.call("POST", CONFIGMAPS, body), 400, "BadRequest")
        body = configmap("x")
        body["metadata"]["namespace"] = "other"
        self.rejected(self.call("POST", CONFIGMAPS, body), 400, "BadRequest", "namespace")
        response = self.call("POST", CONFIGMAPS, configmap("Not Valid"))
        self.rejected(response, 422, "Invalid", "metadata.name")
        self.assertEqual(response.json["details"]["kind"], "ConfigMap")
        self.assertTrue(response.json["details"]["causes"])

    def test_unknown_paths_and_methods(self):
        self.rejected(self.call("GET", "/api/v1/namespaces/default/gizmos"), 404, "NotFound")
        self.rejected(self.call("GET", "/apis/nowhere/v1"), 404, "NotFound")
        self.rejected(self.call("DELETE", "/version"), 405, "MethodNotAllowed")
        self.rejected(self.call("PUT", CONFIGMAPS, configmap("x")), 405, "MethodNotAllowed")
        self.rejected(self.call("GET", "/api/v1/namespaces/default/nodes/x"), 404, "NotFound")


class Security(ApiTest):
    def test_anonymous_access_is_limited_to_health_and_join(self):
        self.assertEqual(self.call("GET", "/healthz", user=None).text, "ok")
        for path in ("/version", "/api", CONFIGMAPS, "/metrics", "/tutti/v1/cluster", "/nowhere"):
            self.rejected(self.call("GET", path, user=None), 401, "Unauthorized")

    def test_reader_and_unprivileged_user(self):
        self.assertEqual(self.call("GET", CONFIGMAPS, user="reader").code, 200)
        self.rejected(self.call("GET", SECRETS, user="reader"), 403, "Forbidden")
        response = self.call("POST", CONFIGMAPS, configmap("x"), user="reader")
        self.rejected(response, 403, "Forbidden")
        self.rejected(self.call("GET", CONFIGMAPS, user="unprivileged"), 403, "Forbidden")
        self.assertEqual(self.call("GET", "/apis", user="unprivileged").code, 200)

    def test_agent_creates_only_its_own_node(self):
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n2"}}
        self.rejected(self.call("POST", "/api/v1/nodes", node, user="agent-n1"), 403, "Forbidden")
        node["metadata"]["name"] = "n1"
        response = self.call("POST", "/api/v1/nodes", node, user="agent-n1")
        self.assertEqual(response.code, 201, response.text)

    def test_agent_reports_status_of_a_large_pod(self):
        pod = {"apiVersion": "v1", "kind": "Pod",
               "metadata": {"name": "large", "annotations": {"example.com/x": "x" * 200000}},
               "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "x"}]}}  # fmt: skip
        pods = "/api/v1/namespaces/default/pods"
        self.assertEqual(self.call("POST", pods, pod).code, 201)
        headers = {"Content-Type": "application/merge-patch+json"}

        def report(message):
            body = {"status": {"phase": "Running", "message": message}}
            return self.call("PATCH", f"{pods}/large/status", json.dumps(body), user="agent-n1",
                             headers=headers)  # fmt: skip

        response = report("it runs")
        self.assertEqual(response.code, 200, response.text)
        self.rejected(report("x" * 200000), 413, "RequestEntityTooLarge")

    def test_secrets_are_encrypted_at_rest(self):
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}}
        secret["stringData"] = {"p": "canary-4711"}
        response = self.call("POST", SECRETS, secret)
        self.assertEqual(response.code, 201, response.text)
        self.assertIn("Y2FuYXJ5LTQ3MTE", response.text)
        self.assertIn("Y2FuYXJ5LTQ3MTE", self.call("GET", SECRETS + "/s").text)
        self.assertIn("Y2FuYXJ5LTQ3MTE", self.call("GET", SECRETS).text)
        connection = self.server.connect()
        connection.request("GET", "/tutti/v1/cluster/backup")
        backup = connection.getresponse().read()
        connection.close()
        self.assertGreater(len(backup), 500)
        self.assertNotIn(b"Y2FuYXJ5LTQ3MTE", backup)
        self.assertNotIn(b"canary-4711", backup)
        self.assertNotIn("canary", self.server.log())

    def request_certificate(self, name):
        key, csr = self.server.path(name + ".key"), self.server.path(name + ".csr")
        subprocess.run(
            ["openssl", "req", "-new", "-nodes", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:P-256", "-subj", "/CN=anything", "-keyout", key, "-out", csr],
            check=True, capture_output=True,
        )  # fmt: skip
        with open(csr, encoding="ascii") as handle:
            return handle.read()

    def save_certificate(self, name, response):
        with open(self.server.path(name + ".crt"), "w", encoding="ascii") as handle:
            handle.write(response.json["certificate"])

    def test_join_renew_revoke(self):
        token = self.call("POST", "/tutti/v1/tokens", {"role": "agent", "name": "n9"}).json["token"]
        csr = self.request_certificate("n9")
        join = lambda name: self.call(
            "POST", "/tutti/v1/join", {"token": token, "name": name, "csr": csr}, user=None
        )
        self.rejected(join("n8"), 401, "Unauthorized")
        joined = join("n9")
        self.assertEqual(joined.code, 201, joined.text)
        self.save_certificate("n9", joined)
        self.rejected(join("n9"), 401, "Unauthorized")
        who = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
        review = self.call("POST", who, {}, user="n9").json
        self.assertEqual(review["status"]["userInfo"]["username"], "system:node:n9")
        renewed = self.call("POST", "/tutti/v1/certificates/renew", {"csr": csr}, user="n9")
        self.assertEqual(renewed.code, 201, renewed.text)
        connection = self.server.connect("n9")
        connection.request("GET", "/version")
        self.assertEqual(connection.getresponse().read()[:1], b"{")
        serial = subprocess.run(
            ["openssl", "x509", "-noout", "-serial", "-in", self.server.path("n9.crt")],
            check=True, capture_output=True, text=True,
        ).stdout.strip().split("=")[1].lower()  # fmt: skip
        response = self.call("POST", "/tutti/v1/certificates/revoked", {"serial": serial})
        self.assertEqual(response.code, 200, response.text)
        begun = time.monotonic()
        with self.assertRaises((ConnectionError, ssl.SSLError, http.client.HTTPException)):
            while time.monotonic() - begun < 5 * SLOWDOWN_MAX:  # security_test checks the 5 s limit
                connection.request("GET", "/version")
                connection.getresponse().read()
                time.sleep(0.1)
        connection.close()
        with self.assertRaises(Exception):
            self.call("GET", "/version", user="n9")
        listed = self.call("GET", "/tutti/v1/certificates/revoked").json["revoked"]
        self.assertEqual(listed, [serial])

    def test_only_admins_mint_tokens(self):
        for user in ("reader", "unprivileged", "agent-n1"):
            response = self.call("POST", "/tutti/v1/tokens", {"role": "agent"}, user=user)
            self.rejected(response, 403, "Forbidden")


class Operations(ApiTest):
    def test_cluster_status(self):
        status = self.call("GET", "/tutti/v1/cluster").json
        self.assertIn("leader", status)
        self.assertGreater(status["revision"], 0)

    def test_metrics_count(self):
        self.call("GET", CONFIGMAPS)
        text = self.call("GET", "/metrics").text
        self.assertIn('tutti_api_requests_total{verb="list",code="2xx"}', text)
        self.assertIn("tutti_store_revision ", text)
        self.assertRegex(text, r"(?m)^tutti_raft_voters [1-9]")
        self.assertRegex(text, r"(?m)^tutti_raft_is_voter 1$")
        self.assertIn("process_resident_memory_bytes ", text)

    def test_discovery_forms(self):
        accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
        response = self.call("GET", "/apis", headers={"Accept": accept + ",application/json"})
        self.assertEqual(response.headers["Content-Type"], accept)
        self.assertEqual(response.json["kind"], "APIGroupDiscoveryList")
        self.assertEqual(self.call("GET", "/apis").json["kind"], "APIGroupList")
        self.assertEqual(self.call("GET", "/api/v1").json["kind"], "APIResourceList")

    def test_every_announced_subresource_is_served(self):
        methods = {"get": "GET", "update": "PUT", "patch": "PATCH", "create": "POST",
                   "delete": "DELETE"}  # fmt: skip
        headers = {"Content-Type": "application/merge-patch+json"}
        seen = set()
        for base in ("/api/v1", "/apis/apps/v1"):
            for resource in self.call("GET", base).json["resources"]:
                plural, _, sub = resource["name"].partition("/")
                place = "/namespaces/default" if resource["namespaced"] else ""
                for verb in resource["verbs"] if sub else ():
                    body = None if verb == "get" else "{}"
                    path = f"{base}{place}/{plural}/nothing-here/{sub}"
                    response = self.call(methods[verb], path, body, headers=headers)
                    self.assertNotEqual(response.code, 405, f"{verb} {path}: {response.text}")
                    self.assertNotIn("does not serve", response.text)
                    seen.add(sub)
        self.assertEqual(
            seen,
            {"status", "scale", "log", "binding", "eviction", "finalize", "token", "exec",
             "attach", "portforward", "proxy", "ephemeralcontainers", "resize"},
        )  # fmt: skip
        response = self.call("POST", "/api/v1/namespaces/default/pods/p/freeze")
        self.rejected(response, 404, "NotFound", "does not serve pods/freeze")

    def test_openapi_supports_etags(self):
        url = self.call("GET", "/openapi/v3").json["paths"]["api/v1"]["serverRelativeURL"]
        response = self.call("GET", url)
        self.assertEqual(response.code, 200)
        again = self.call("GET", url, headers={"If-None-Match": response.headers["ETag"]})
        self.assertEqual((again.code, again.text), (304, ""))


def main(module, usage=__doc__):
    """Runs the tests of `module`. The first two arguments must be --server PATH."""
    global PROGRAM
    if len(sys.argv) < 3 or sys.argv[1] != "--server":
        sys.exit(usage)
    PROGRAM = sys.argv[2]
    del sys.argv[1:3]
    unittest.main(module)


if __name__ == "__main__":
    main("__main__")
