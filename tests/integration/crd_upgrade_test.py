#!/usr/bin/env python3
"""Tests storage version migrations and schema changes of CustomResourceDefinitions.

Usage: crd_upgrade_test.py [unittest arguments]
"""
import base64
import unittest

from api_server import Watch
from cluster import Cluster, free_ports, run_tests, wait_for
from webhooks_test import MERGE, Webhook

CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
STRING = {"type": "string"}
INT_OR_STRING = {"x-kubernetes-int-or-string": True, "anyOf": [{"type": "integer"}, STRING]}
NUMBER = r"(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))"
QUANTITY = {"pattern": f"^{NUMBER}(([KMGTPE]i)|[numkMGTPE]|([eE]{NUMBER}))?$"}
# With 20,000 items, an object grows to 60 MB before the server finds that this does not fit.
COSTLY_DEFAULT = {"type": "object", "properties": {"s": STRING}, "default": {"s": "x" * 3000}}


def version(name, served=True, **properties):
    fields = ["host", "port"] if name == "v2" else ["hostPort"]
    schema = {"type": "object", "properties": {**dict.fromkeys(fields, STRING), **properties}}
    return {"name": name, "served": served, "schema": {"openAPIV3Schema": schema}}


V1, V2 = version("v1"), version("v2")


class Upgrade(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        (port,) = free_ports(1)
        cls.webhook = Webhook(port)
        cls.cluster = cls.enterClassContext(Cluster(1, options=["--egress", f"127.0.0.1:{port}"]))

    def setUp(self):
        self.webhook.is_broken = False
        self.ns = self._testMethodName.replace("_", "-")
        self.group = f"{self.ns}.example.com"
        self.crd = f"{CRDS}/doors.{self.group}"
        self.client = self.enterContext(self.cluster.client())
        self.changes = 0
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.ns}}, 201)
        self.call("POST", CRDS, self.definition(V1, has_webhook=False), 201)

    def call(self, method, path, body=None, code=200):
        response = self.client.call(method, path, body, MERGE if method == "PATCH" else None)
        self.assertEqual(response.code, code, response.text[:500])
        return response.json

    def definition(self, storage, *others, has_webhook=True):
        self.changes += 1
        names = {"plural": "doors", "kind": "Door", "categories": [f"change{self.changes}"]}
        spec = {"group": self.group, "scope": "Namespaced", "names": names}
        spec["versions"] = [{**storage, "storage": True}, *others]
        if has_webhook:
            url = f"https://127.0.0.1:{self.webhook.port}/convert"
            config = {"url": url, "caBundle": self.webhook.bundle}
            webhook = {"clientConfig": config, "conversionReviewVersions": ["v1"]}
            spec["conversion"] = {"strategy": "Webhook", "webhook": webhook}
        head = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
        return {**head, "metadata": {"name": f"doors.{self.group}"}, "spec": spec}

    def define(self, *versions, has_webhook=True, code=200):
        """Replaces the versions, the first of which is the storage version."""
        body = self.definition(*versions, has_webhook=has_webhook)
        result = self.call("PUT", self.crd, body, code)
        url = f"/apis/{self.group}/" + next(v["name"] for v in versions if v["served"])
        if code == 200:
            category = f"change{self.changes}"
            wait_for("discovery", lambda: category in self.client.call("GET", url).text)
        return result

    def url(self, api, name=""):
        return f"/apis/{self.group}/{api}/namespaces/{self.ns}/doors/{name}".rstrip("/")

    def create(self, name, value="x:1", **metadata):
        door = {"metadata": {"name": name, **metadata}, "hostPort": value}
        self.assertEqual(self.call("POST", self.url("v1"), door, 201)["hostPort"], value)

    def set_stored(self, name):
        self.call("PATCH", self.crd + "/status", {"status": {"storedVersions": [name]}})

    def hosts(self):
        return [door.get("host") for door in self.call("GET", self.url("v2"))["items"]]

    def retire_v1(self, *hosts):
        """Removes v1 from the webhook and the definition, and checks the objects at each step."""
        self.set_stored("v2")
        self.webhook.is_broken = True
        for others, has_webhook in ([version("v1", served=False)], True), ([], True), ([], False):
            self.define(V2, *others, has_webhook=has_webhook)
            self.assertEqual(self.hosts(), list(hosts))

    def test_conflicting_names_keep_both_kinds_served(self):
        def create(plural, kind, short):
            body = self.definition(V1, has_webhook=False)
            body["metadata"]["name"] = f"{plural}.{self.group}"
            body["spec"]["names"] = {"plural": plural, "kind": kind, "shortNames": [short]}
            self.call("POST", CRDS, body, 201)

        def rename(plural, short, code=200):
            return self.call("PATCH", f"{CRDS}/{plural}.{self.group}",
                             {"spec": {"names": {"shortNames": [short]}}}, code)

        create("gates", "Gate", "dg")
        create("bars", "Bar", "dg")  # is not served, so it can have any name
        self.assertIn(f"in use by gates.{self.group}", rename("doors", "dg", 422)["message"])
        rename("gates", "door", 422)
        rename("bars", "door")
        rename("gates", "g")
        rename("doors", "dg")
        for plural in "doors", "gates":
            self.call("GET", f"/apis/{self.group}/v1/{plural}")

    def test_concurrent_renames_keep_all_kinds_served(self):
        def has(condition):
            return [c["status"] == "True" for url in urls
                    for c in self.call("GET", url)["status"].get("conditions") or []
                    if c["type"] == condition]  # fmt: skip

        plurals = [f"gate{i}s" for i in range(6)]
        urls = [f"{CRDS}/{plural}.{self.group}" for plural in plurals]
        for plural in plurals:
            body = self.definition(V1, has_webhook=False)
            body["metadata"]["name"] = f"{plural}.{self.group}"
            body["spec"]["names"] = {"plural": plural, "kind": plural[:-1].capitalize()}
            self.call("POST", CRDS, body, 201)
        wait_for("the definitions", lambda: sum(has("Established")) == len(urls))
        patch = {"spec": {"names": {"shortNames": ["g"]}}}
        self.cluster.call_together([("PATCH", url, patch) for url in urls],
                                   content_type="application/merge-patch+json")  # fmt: skip
        if sum("shortNames" in self.call("GET", url)["spec"]["names"] for url in urls) > 1:
            wait_for("the conflict", lambda: not all(has("NamesAccepted")))
        self.assertTrue(all(has("Established")))
        for plural, url in zip(plurals, urls):
            self.call("PATCH", url, {"metadata": {"labels": {"a": "b"}}})
            self.call("GET", f"/apis/{self.group}/v1/{plural}")

    def test_a_spec_change_ends_watches(self):
        def watch(api, query=""):
            stream = Watch(self.client.open(), f"{self.url(api)}?watch=1{query}")
            self.addCleanup(stream.close)
            self.assertEqual(stream.next()["type"], "ADDED")
            return stream

        self.define(V2, V1)
        self.create("a")
        unserved, changed = watch("v1"), watch("v2")
        self.define(V2, version("v1", served=False))
        self.assertEqual([unserved.next(), changed.next()], [None, None])
        stream = watch("v2", "&allowWatchBookmarks=true")
        self.call("PATCH", self.crd, {"metadata": {"labels": {"a": "b"}}})
        self.set_stored("v2")
        self.assertEqual(stream.next()["type"], "BOOKMARK")
        self.call("DELETE", self.crd)
        self.assertEqual(stream.skip_bookmarks()["type"], "DELETED")
        self.assertIn(None, (stream.next() for _ in range(30)))

    def test_owner_reference_in_an_unserved_version(self):
        maps = f"/api/v1/namespaces/{self.ns}/configmaps"
        stacks = f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}/stacks"
        self.define(V2, version("v1", served=False))
        door = {"name": "a", "object": {"apiVersion": f"{self.group}/v2", "kind": "Door"}}
        self.call("POST", stacks, {"metadata": {"name": "s"}, "spec": {"resources": [door]}}, 201)
        uid = wait_for("the owner", lambda: self.call("GET", self.url("v2"))["items"])[0][
            "metadata"]["uid"]  # fmt: skip
        for name, api, owner in ("stale", "v1", "x"), ("unserved", "v1", uid), ("gone", "v0", uid):
            reference = {"apiVersion": f"{self.group}/{api}", "kind": "Door", "name": "a",
                         "uid": owner, "blockOwnerDeletion": True}  # fmt: skip
            metadata = {"name": name, "ownerReferences": [reference]}
            self.call("POST", maps, {"metadata": metadata}, 201)
        self.call("PATCH", stacks + "/s", {"spec": {"resources": []}})
        wait_for("the pruning", lambda: not self.hosts())
        for name, code in ("stale", 200), ("unserved", 404), ("gone", 404):
            self.call("GET", f"{maps}/{name}", code=code)

    def test_an_unserved_version_needs_permission_to_block(self):
        body = self.definition(V2, has_webhook=False)
        body["metadata"]["name"] = f"gates.{self.group}"
        body["spec"].update(scope="Cluster", names={"plural": "gates", "kind": "Gate"})
        self.call("POST", CRDS, body, 201)
        self.call("GET", f"/apis/{self.group}/v2/gates")
        self.call("POST", f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.ns}/rolebindings",
                  {"metadata": {"name": "a"}, "subjects": [{"kind": "User", "name": "a"}],
                   "roleRef": {"kind": "ClusterRole", "name": "edit"}}, 201)  # fmt: skip
        owner = {"apiVersion": f"{self.group}/v1", "kind": "Gate", "name": "a", "uid": "u"}
        for blocks, code in (True, 403), (False, 201):
            metadata = {"name": "a", "ownerReferences": [{**owner, "blockOwnerDeletion": blocks}]}
            response = self.client.call("POST", f"/api/v1/namespaces/{self.ns}/configmaps",
                                        {"metadata": metadata}, {"Impersonate-User": "a"})
            self.assertEqual(response.code, code, response.text)

    def test_unchanged_writes_migrate(self):
        cases = [(method, api) for method in ("PUT", "PATCH") for api in ("v1", "v2")]
        for method, api in cases:
            self.create(method.lower() + api)
        self.assertEqual(self.define(V2, V1)["status"]["storedVersions"], ["v1", "v2"])
        for method, api in cases:
            url = self.url(api, method.lower() + api)
            before = self.call("GET", url)
            after = self.call(method, url, before if method == "PUT" else {})
            self.assertEqual(self.call("PATCH", url, {}), after)
            self.assertNotEqual(*(o["metadata"].pop("resourceVersion") for o in (before, after)))
            self.assertEqual(before, after)
        self.retire_v1(*"xxxx")

    def test_writes_through_the_old_version(self):
        self.define(V2, V1)
        for name in "abcd":
            self.create(name, finalizers=["example.com/a"])
        self.call("PATCH", self.url("v1", "a"), {"hostPort": "y:1"})
        self.call("PATCH", self.url("v1", "b"), {"metadata": {"finalizers": None}})
        self.call("DELETE", self.url("v1", "c"))
        self.retire_v1(*"yxxx")

    def test_collection_deletion_keeps_the_storage_version(self):
        self.define(V2, V1)
        self.create("a", finalizers=["example.com/a"])
        self.define(V2, V1)  # expires the cache
        self.create("b", finalizers=["example.com/a"])
        self.call("DELETE", self.url("v1"))
        self.retire_v1(*"xx")

    def test_unserved_storage_version(self):
        self.define(version("v2", served=False), V1)
        self.create("a")
        self.assertEqual(self.call("GET", self.url("v1", "a"))["hostPort"], "x:1")
        self.call("GET", self.url("v2", "a"), code=404)
        self.retire_v1("x")

    def test_removal_needs_a_migration(self):
        self.create("a")
        self.define(V2, V1)
        self.assertIn("status.storedVersions[0]", self.define(V2, code=422)["message"])
        self.set_stored("v2")
        self.assertIn(f"{self.ns}/a", self.define(V2, has_webhook=False, code=422)["message"])
        self.assertEqual(self.hosts(), ["x"])

    def test_a_webhook_never_receives_a_removed_version(self):
        self.create("a")
        self.define(version("v3"), V1, has_webhook=False)
        self.create("b")
        self.call("PATCH", self.url("v1", "a"), {})
        self.set_stored("v3")
        self.define(version("v3"), V2)
        self.webhook.received.clear()
        self.assertEqual(self.hosts(), ["x", "x"])
        sent = {r["objects"][0]["apiVersion"] for r in self.webhook.requests_to("/convert")}
        self.assertEqual(sent, {f"{self.group}/v3"})

    def test_a_migration_is_limited_to_the_reserves(self):
        for i in range(30):
            self.create(f"d{i}")
        limit = {"metadata": {"annotations": {"tutti.dev/store-limit": "1Mi"}}}
        self.call("PATCH", f"/api/v1/namespaces/{self.ns}", limit)
        self.define(version("v2", added={**STRING, "default": "d" * 500_000}), V1)
        urls = [self.url("v2", f"d{i}") for i in range(30)]
        self.assertIn(403, (self.client.call("PATCH", url, {}, MERGE).code for url in urls))

    def test_a_full_namespace_can_migrate(self):
        host = "x" * 700_000
        for api in "v1", "v2":
            self.create(api, host + ":1")
        self.create("held", finalizers=["example.com/a"])
        limit = {"metadata": {"annotations": {"tutti.dev/store-limit": "1Mi"}}}
        self.call("PATCH", f"/api/v1/namespaces/{self.ns}", limit)
        self.define(version("v2", added={**STRING, "default": "d" * 9000}), V1)
        for api in "v1", "v2":
            self.call("PATCH", self.url(api, api), {})
        self.webhook.is_broken = True
        self.call("DELETE", self.url("v1", "held"))
        self.call("PATCH", self.url("v1", "held"), {"metadata": {"finalizers": None}})
        self.retire_v1(host, host)

    def test_a_stack_removes_a_version_after_the_migration(self):
        def stack(*versions):
            resource = {"name": "crd", "adopt": True, "object": self.definition(*versions)}
            return {"metadata": {"name": "s"}, "spec": {"resources": [resource]}}

        def stored():
            return self.call("GET", self.crd)["status"]["storedVersions"]

        self.create("a")
        stacks = f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}/stacks"
        self.call("POST", stacks, stack(V2, V1), 201)
        wait_for("v2", lambda: stored() == ["v1", "v2"])
        self.call("PATCH", stacks + "/s", stack(V2))
        wait_for("the rejection", lambda: "migrate the" in str(self.call("GET", stacks)))
        self.call("PATCH", self.url("v2", "a"), {})
        self.set_stored("v2")
        self.call("PATCH", stacks + "/s", stack(V2))
        wait_for("the removal", lambda: len(self.call("GET", self.crd)["spec"]["versions"]) == 1)
        self.assertEqual(self.hosts(), ["x"])

    def test_new_defaults_that_do_not_fit(self):
        def define(*defaults):
            fields = {name: {**STRING, "default": "value"} for name in defaults}
            keys = {"type": "array", "items": {"type": "object", "properties": fields}}
            status = {"type": "object", "properties": {"s": STRING}}
            schema = version("v1", keys=keys, status=status)
            self.define({**schema, "subresources": {"status": {}}}, has_webhook=False)

        def first_key(name):
            return self.call("GET", self.url("v1", name))["keys"][0]

        define()
        # With the defaults, 30,000 items are too large to store and 199,000 exhaust a request.
        counts = {"small": 1, "large": 30_000, "doomed": 30_000, "huge": 199_000}
        for name, count in counts.items():
            metadata = {"name": name, "finalizers": ["a.example/a", "a.example/b"]}
            self.call("POST", self.url("v1"), {"metadata": metadata, "keys": [{}] * count}, 201)
        define("a", "b", "c")
        for form in "Table", "PartialObjectMetadataList":
            accept = {"Accept": f"application/json;as={form};g=meta.k8s.io;v=v1"}
            response = self.client.call("GET", f"/apis/{self.group}/v1/doors", None, accept)
            self.assertEqual(response.code, 200, response.text[:500])
        for name in counts:
            url = self.url("v1", name)
            self.call("PATCH", url + "/status", {"status": {"s": "x"}})
            self.call("PATCH", url, {"metadata": {"finalizers": ["a.example/a"]}})
            self.assertEqual(len(first_key(name)), 3 if name == "small" else 0)
        self.call("PATCH", self.url("v1", "large"), {"hostPort": "x"}, 413)
        self.call("PATCH", self.url("v1", "large"), {"keys": [{}]})
        self.assertEqual(len(first_key("large")), 3)
        for url in self.url("v1", "doomed"), self.url("v1", "huge"):
            self.call("DELETE", url)
            self.call("PATCH", url, {"metadata": {"finalizers": None}})
            self.call("GET", url, code=404)

    def test_a_list_of_costly_objects_is_complete_across_its_steps(self):
        def define(**fields):
            keys = {"type": "array", "items": {"type": "object", "properties": fields}}
            self.define(version("v1", keys=keys), has_webhook=False)

        def get(form, query):
            accept = {"Accept": f"application/json;as={form};g=meta.k8s.io;v=v1"}
            return self.client.call("GET", self.url("v1") + query, None, accept).json

        define()
        names = [f"d{i:03}" for i in range(100)]
        for name in names:
            door = {"metadata": {"name": name}, "keys": [{}] * 20_000}
            self.call("POST", self.url("v1"), door, 201)
        define(a=COSTLY_DEFAULT)
        pages = [get("Table", "?limit=500")]
        while token := pages[-1]["metadata"].get("continue"):
            pages.append(get("Table", f"?limit=500&continue={token}"))
        self.assertGreater(len(pages), 1)
        self.assertEqual([row["cells"][0] for page in pages for row in page["rows"]], names)
        items = get("PartialObjectMetadataList", "?limit=500")["items"]
        self.assertEqual([item["metadata"]["name"] for item in items], names)

    def test_a_list_or_watch_of_one_name_converts_no_other_object(self):
        self.create("hidden")
        self.define(V1, V2)
        self.webhook.is_broken = True
        path = f"/apis/{self.group}/v2/doors?fieldSelector=metadata.name%3D"
        self.assertEqual(self.client.call("GET", path + "hidden").code, 500)
        self.assertEqual(self.call("GET", path + "allowed")["items"], [])
        events = self.client.call("GET", path + "allowed&watch=1&timeoutSeconds=1")
        self.assertEqual(events.text, "")
        self.call("DELETE", self.url("v2") + "?fieldSelector=metadata.name%3Dallowed")

    def test_collection_deletion_passes_large_unmatched_objects(self):
        for i in range(10):
            self.create(f"large{i}", "x" * 1_000_000)
        self.create("last", labels={"a": "b"})
        self.call("DELETE", self.url("v1") + "?labelSelector=a%3Db")
        self.call("GET", self.url("v1", "last"), code=404)
        self.call("GET", self.url("v1", "large9"))

    def test_a_slow_list_of_one_name_reveals_no_other_name(self):
        def define(**fields):
            keys = {"type": "array", "items": {"type": "object", "properties": fields}}
            self.define(version("v1", keys=keys), has_webhook=False)

        define()
        for ns in (f"{self.ns}-{i}" for i in range(30)):
            self.call("POST", "/api/v1/namespaces", {"metadata": {"name": ns}}, 201)
            for name, count in ("allowed", 20_000), ("hidden1", 1), ("hidden2", 1):
                door = {"metadata": {"name": name}, "keys": [{}] * count}
                self.call("POST", f"/apis/{self.group}/v1/namespaces/{ns}/doors", door, 201)
        define(a=COSTLY_DEFAULT)
        path = f"/apis/{self.group}/v1/doors?limit=500&fieldSelector=metadata.name%3Dallowed"
        accept = {"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}
        pages = [self.client.call("GET", path, None, accept).json]
        while token := pages[-1]["metadata"].get("continue"):
            self.assertNotIn(b"hidden", base64.urlsafe_b64decode(token + "=="))
            pages.append(self.client.call("GET", f"{path}&continue={token}", None, accept).json)
        self.assertGreater(len(pages), 1)
        self.assertEqual(sum(len(page["rows"]) for page in pages), 30)

    def test_padding_does_not_hide_a_new_default_from_a_transition_rule(self):
        def define(item, flags, **subresources):
            keys = {"type": "array", "items": {"type": "object", "properties": item}}
            status = {"type": "object", "properties": flags}
            schema = version("v1", keys=keys, status=status, **flags)
            self.define({**schema, "subresources": subresources}, has_webhook=False)

        def assert_rejected(name, patch):
            rejection = self.call("PATCH", self.url("v1", name), patch, 422)
            self.assertIn("immutable", rejection["message"])

        define({}, {})
        door = {"metadata": {"name": "a"}, "keys": [{}] * 30_000, "status": {}}
        self.call("POST", self.url("v1"), door, 201)
        item = {"a": {**STRING, "default": "x" * 50}}
        rules = [{"rule": "self == oldSelf", "message": "immutable"}]
        flags = {"locked": {"type": "boolean", "default": True, "x-kubernetes-validations": rules}}
        define(item, flags)
        assert_rejected("a", {"keys": None, "locked": False})
        assert_rejected("a", {"status": {"locked": False}})
        define(item, flags, status={})
        assert_rejected("a/status", {"status": {"locked": False}})

    def test_new_defaults_beyond_the_limit_on_values(self):
        def define(**item):
            keys = {"type": "array", "items": {"type": "object", "properties": item}}
            self.define(version("v1", keys=keys), has_webhook=False)

        define()
        self.call("POST", self.url("v1"), {"metadata": {"name": "a"}, "keys": [{}] * 110_000}, 201)
        define(a={"type": "integer", "default": 0})  # 880 KB, but 330,000 values and keys
        door = self.call("PATCH", self.url("v1", "a"), {"metadata": {"labels": {"a": "b"}}})
        self.assertEqual(door["keys"][0], {})

    def test_values_that_go_cannot_decode(self):
        quantities = 2**40, "100Ei", "1E", "1.5e+30", "-.5e-09"
        times = "2026-02-30T00:00:00Z", "2026-01-01T00:00:00+99:00", "2026-01-01T24:00:00Z"
        limits = {"type": "object", "additionalProperties": INT_OR_STRING}
        cases = {  # the schema, accepted values and rejected values
            "port": (INT_OR_STRING, [2**31 - 1, "1e1.5"], [2**31, -(2**31) - 1]),
            "size": ({**INT_OR_STRING, **QUANTITY}, quantities, ["1e1.5", "1e-999999", "9" * 200]),
            "merged": ({**INT_OR_STRING, "allOf": [QUANTITY]}, [2**40], ["1E1."]),
            "wide": ({**INT_OR_STRING, "format": "int64"}, [2**40], [2**63]),
            "limits": (limits, [{"a": 2**40}], []),
            "asn": ({"type": "integer", "format": "int32", "maximum": 2**32 - 1}, [2**31], [2**32]),
            "at": ({**STRING, "format": "date-time"}, [], [*times, ""]),
            "data": ({**STRING, "format": "byte"}, ["YQ=="], ["YQ", "Y===", "YQ==YQ==", "-_-_"]),
        }
        url = self.url("v1", "a")
        self.define(version("v1", port={"type": "integer"}, size=STRING), has_webhook=False)
        self.create("a")
        self.call("PATCH", url, {"port": 2**32, "size": "1e2.5"})
        self.define(version("v1", **{k: case[0] for k, case in cases.items()}), has_webhook=False)
        self.call("PATCH", url, {"hostPort": "ratcheted:1"})
        for field, (_, accepted, rejected) in cases.items():
            for value in *accepted, *rejected:
                self.call("PATCH", url, {field: value}, 422 if value in rejected else 200)


if __name__ == "__main__":
    run_tests(__doc__)
