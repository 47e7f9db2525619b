#!/usr/bin/env python3
"""Tests controllers that write objects through an API version other than the storage version.

Usage: api_versions_test.py [unittest arguments]
"""
import json
import unittest

from cluster import Cluster, run_tests, wait_for

MERGE = {"Content-Type": "application/merge-patch+json"}
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}


def manifest(version, kind, name, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def collection(obj):
    root = "api" if obj["apiVersion"] == "v1" else "apis"
    return f"/{root}/{obj['apiVersion']}/namespaces/default/{obj['kind'].lower()}s"


def path(obj):
    return f"{collection(obj)}/{obj['metadata']['name']}"


def autoscaler(version, name, **spec):
    spec = {"scaleTargetRef": TARGET, "maxReplicas": 5, **spec}
    return manifest(f"autoscaling/{version}", "HorizontalPodAutoscaler", name, spec=spec)


def cpu_autoscaler(name, value):
    return autoscaler("v1", name, targetCPUUtilizationPercentage=value)


def widget(name, value, version="v2"):
    return manifest(f"example.com/{version}", "Widget", name, spec={"replicas": value})


def event(name, value):
    time = "2026-01-01T00:00:00.000000Z"
    return manifest(
        "events.k8s.io/v1", "Event", name, eventTime=time, type="Normal", action="A", reason="R",
        reportingController="example.com/c", reportingInstance="i", note="text",
        regarding={"namespace": "default"}, series={"count": value, "lastObservedTime": time},
    )  # fmt: skip


def versions(storage, unserved=None):
    part = {"type": "object", "properties": {"replicas": {"type": "integer"}}}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": part, "status": part}}}
    scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    common = {"schema": schema, "subresources": {"scale": scale}}
    return [
        {"name": name, "served": name != unserved, "storage": name == storage, **common}
        for name in ("v1", "v2")
    ]


CASES = (
    (cpu_autoscaler, "spec", "targetCPUUtilizationPercentage"),
    (widget, "spec", "replicas"),
    (event, "series", "count"),
)


class ApiVersions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.call = cls.cluster.call
        names = {"kind": "Widget", "plural": "widgets"}
        spec = dict(group="example.com", scope="Namespaced", names=names, versions=versions("v1"))
        crd = {"metadata": {"name": "widgets.example.com"}, "spec": spec}
        cls.call("POST", CRDS, crd, codes=(201,))
        wait_for("the CRD", lambda: "items" in cls.get(collection(widget("", 0))))

    @classmethod
    def get(cls, url):
        return cls.call("GET", url, codes=(200, 404))

    def create(self, obj):
        return self.call("POST", collection(obj), obj, codes=(201,))

    def write_stack(self, name, *objects, **spec):
        spec["resources"] = [
            {"name": f"r{i}", "adopt": True, "object": obj} for i, obj in enumerate(objects)
        ]
        stack = manifest("infra.tutti.dev/v1", "Stack", name, spec=spec)
        if self.get(path(stack))["kind"] == "Status":
            return self.create(stack)
        return self.call("PATCH", path(stack), stack, MERGE)

    def apply(self, name, *objects, **spec):
        """Writes a Stack, waits until it is ready, and returns its status."""
        stack = self.write_stack(name, *objects, **spec)

        def ready():
            status = self.get(path(stack)).get("status", {})
            return status.get("lastReadyGeneration") == stack["metadata"]["generation"] and status

        return wait_for(f"Stack {name}", ready)

    def check_lifecycle(self, build, part, field):
        url = path(build("a", 0))
        outputs = {"value": f"${{r0.{part}.{field}}}", "version": "${r0.apiVersion}"}
        self.create(build("adopted", 9))
        for value in (2, 3):
            objects = build("a", value), build("adopted", value)
            status = self.apply("lifecycle", *objects, outputs=outputs)
            self.assertEqual(str(status["outputs"]["value"]), str(value))
            self.assertEqual(status["outputs"]["version"], objects[0]["apiVersion"])
            self.assertEqual([self.get(path(obj))[part][field] for obj in objects], [value] * 2)
        self.call("PATCH", url, build("a", 1), MERGE)
        wait_for("the repair", lambda: self.get(url)[part][field] == 3)
        self.apply("lifecycle", manifest("v1", "ConfigMap", "rest"), outputs=None)
        wait_for("pruning", lambda: self.get(url)["kind"] == "Status")

    def test_a_stack_creates_adopts_updates_repairs_and_prunes(self):
        for case in CASES[:2]:  # a Stack cannot contain Events
            with self.subTest(case[0].__name__):
                self.check_lifecycle(*case)

    def test_a_new_api_version_keeps_the_object_and_removes_omitted_fields(self):
        first = autoscaler("v2", "moved", behavior={"scaleUp": {"selectPolicy": "Min"}})
        self.apply("moved", first)
        uid = self.get(path(first))["metadata"]["uid"]
        for obj, percent in (cpu_autoscaler("moved", 50), 50), (autoscaler("v2", "moved"), 80):
            self.apply("moved", obj)
            live = self.get(path(first))
            self.assertEqual(live["metadata"]["uid"], uid)
            self.assertNotIn("behavior", live["spec"])
            (metric,) = live["spec"]["metrics"]
            self.assertEqual(metric["resource"]["target"]["averageUtilization"], percent)

    def test_a_field_in_an_annotation_converges(self):
        obj = cpu_autoscaler("annotated", 50)
        behavior = json.dumps({"scaleUp": {"selectPolicy": "Min"}})
        obj["metadata"]["annotations"] = {"autoscaling.alpha.kubernetes.io/behavior": behavior}
        self.apply("annotated", obj)
        obj["metadata"]["annotations"]["autoscaling.alpha.kubernetes.io/conditions"] = "[{}]"
        self.apply("annotated", obj)  # exported manifests have this annotation

    def test_annotations_follow_the_rules_of_spec_and_status(self):
        prefix = "autoscaling.alpha.kubernetes.io/"
        forged = {prefix + "conditions": json.dumps([{"type": "Forged", "status": "True"}])}
        obj = cpu_autoscaler("rules", 50)
        obj["metadata"]["annotations"] = forged
        self.assertNotIn("Forged", json.dumps(self.create(obj)["metadata"].get("annotations")))
        steps = ("Min", None, 2), ("Min", 1, 2), ("Max", None, 3)
        for policy, indent, generation in steps:
            behavior = json.dumps({"scaleUp": {"selectPolicy": policy}}, indent=indent)
            patch = {"metadata": {"annotations": {prefix + "behavior": behavior, **forged}}}
            metadata = self.call("PATCH", path(obj), patch, MERGE)["metadata"]
            self.assertEqual(metadata["generation"], generation)
            self.assertNotIn("Forged", json.dumps(metadata["annotations"]))

    def test_the_storage_version_changes(self):
        steps = ("v1", None, "v1"), ("v2", None, "v1"), ("v1", "v1", "v2"), ("v1", None, "v2")
        uids = set()
        for value, (storage, unserved, version) in enumerate(steps):
            patch = {"spec": {"versions": versions(storage, unserved)}}
            self.call("PATCH", CRDS + "/widgets.example.com", patch, MERGE)
            obj = widget("stored", value, version)
            self.apply("stored", obj)
            live = self.get(path(obj))
            self.assertEqual(live["spec"], obj["spec"])
            uids.add(live["metadata"]["uid"])
        self.assertEqual(len(uids), 1)

    def test_an_autoscaler_scales_a_custom_resource(self):
        obj = self.create(widget("scaled", 9))
        target = {"apiVersion": obj["apiVersion"], "kind": "Widget", "name": "scaled"}
        self.create(autoscaler("v1", "scaler", scaleTargetRef=target))
        wait_for("scaling", lambda: self.get(path(obj))["spec"]["replicas"] == 5)

    def test_a_stack_does_not_replace_a_definition(self):
        def definition(kind):
            spec = dict(group="example.com", scope="Namespaced", versions=versions("v1"))
            spec["names"] = {"kind": kind, "plural": "gadgets"}
            api, name = "apiextensions.k8s.io/v1", "gadgets.example.com"
            return manifest(api, "CustomResourceDefinition", name, spec=spec)

        self.apply("definition", definition("Gadget"))
        obj = self.create(manifest("example.com/v1", "Gadget", "data"))
        url = path(self.write_stack("definition", definition("GADGET")))
        wait_for("the rejection", lambda: "would delete the custom" in str(self.get(url)))
        self.assertEqual(self.get(path(obj)), obj)

    def test_stored_fields_that_left_the_schema_do_not_block_updates(self):
        def gizmo(name, value, **spec):
            return manifest("example.com/v1", "Gizmo", name, spec={"count": value, **spec})

        def spec(*fields):
            part = {"type": "object", "properties": {name: {"type": "integer"} for name in fields}}
            parts = {"spec": part, "status": part}
            schema = {"openAPIV3Schema": {"type": "object", "properties": parts}}
            version = {"name": "v1", "served": True, "storage": True, "schema": schema}
            version["subresources"] = {"status": {}}
            names = {"kind": "Gizmo", "plural": "gizmos"}
            return dict(group="example.com", scope="Namespaced", names=names, versions=[version])

        crd = {"metadata": {"name": "gizmos.example.com"}, "spec": spec("count", "kept", "old")}
        self.call("POST", CRDS, crd, codes=(201,))
        wait_for("the CRD", lambda: "items" in self.get(collection(gizmo("", 0))))
        for name in "a", "patched", "task":
            url = path(self.create(gizmo(name, 1, kept=1, old=1)))
            self.call("PATCH", url + "/status", {"status": {"old": 1}}, MERGE)
        idle = gizmo("idle", 1, kept=None)
        self.apply("idle", idle)
        version = self.call("PATCH", path(idle), {"spec": {"old": 1}}, MERGE)["metadata"]
        self.call("PATCH", f"{CRDS}/gizmos.example.com", {"spec": spec("count", "kept")}, MERGE)
        self.check_workflow(gizmo, "spec", "count", "gizmo")
        self.apply("idle", idle, manifest("v1", "ConfigMap", "unrelated"))
        self.assertEqual(self.get(path(idle))["metadata"], version)
        strict = path(gizmo("patched", 0)) + "?fieldValidation=Strict"
        self.call("PATCH", strict, {"spec": {"old": 2}}, MERGE, codes=(400, 422))
        self.call("PATCH", strict, {"spec": {"count": 2}}, MERGE)
        self.apply("gizmo", gizmo("a", 2))
        self.assertEqual(self.get(path(gizmo("a", 2)))["spec"], {"count": 2, "kept": 1})
        with self.assertRaisesRegex(AssertionError, "unknown field"):
            self.write_stack("gizmo", gizmo("a", 3, old=1))

        self.add_mutation("gizmos", "[JSONPatch{op: 'add', path: '/spec/kept', value: 2}]")
        self.call("PATCH", strict, {"spec": {"count": 3}}, MERGE)
        self.assertEqual(self.get(path(gizmo("patched", 0)))["spec"], {"count": 3, "kept": 2})

    def test_a_changed_schema_does_not_violate_an_immutability_rule(self):
        def spec(**fields):
            part = {"type": "object", "properties": fields}
            part["x-kubernetes-validations"] = [{"rule": "self == oldSelf"}]
            schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": part}}}
            version = {"name": "v1", "served": True, "storage": True, "schema": schema}
            names = {"kind": "Relic", "plural": "relics"}
            return dict(group="example.com", scope="Namespaced", names=names, versions=[version])

        number, urls = {"type": "integer"}, []
        crd = {"metadata": {"name": "relics.example.com"}, "spec": spec(kept=number, old=number)}
        self.call("POST", CRDS, crd, codes=(201,))
        for name, fields in ("defaulted", {"kept": 1}), ("pruned", {"kept": 1, "old": 1}):
            relic = manifest("example.com/v1", "Relic", name, spec=fields)
            relic["metadata"]["finalizers"] = ["example.com/cleanup"]
            wait_for("the CRD", lambda: "items" in self.get(collection(relic)))
            urls.append(path(self.create(relic)))
        changed = spec(kept=number, new={**number, "default": 4})
        self.call("PATCH", f"{CRDS}/relics.example.com", {"spec": changed}, MERGE)
        self.call("PATCH", urls[0], {"metadata": {"labels": {"a": "b"}}}, MERGE)
        self.assertEqual(self.get(urls[0])["metadata"]["generation"], 1)
        for url in urls:
            self.call("PATCH", url, {"spec": {"new": 5}}, MERGE, codes=(422,))
            self.call("DELETE", url)
            self.call("PATCH", url, {"metadata": {"finalizers": None}}, MERGE)
            self.call("GET", url, codes=(404,))

    def test_a_removed_field_does_not_violate_an_admission_policy(self):
        def spec(*fields):
            part = {"type": "object", "properties": {name: {"type": "integer"} for name in fields}}
            root = {"type": "object", "properties": {"spec": part, "status": part}}
            version = {"name": "v1", "served": True, "storage": True}
            version.update(schema={"openAPIV3Schema": root}, subresources={"status": {}})
            names = {"kind": "Fossil", "plural": "fossils"}
            return dict(group="example.com", scope="Namespaced", names=names, versions=[version])

        crd = {"metadata": {"name": "fossils.example.com"}, "spec": spec("kept", "old")}
        self.call("POST", CRDS, crd, codes=(201,))
        fossil = manifest("example.com/v1", "Fossil", "a", spec={"kept": 1, "old": 1})
        fossil["metadata"]["finalizers"] = ["example.com/cleanup"]
        wait_for("the CRD", lambda: "items" in self.get(collection(fossil)))
        url = path(self.create(fossil))
        self.call("PATCH", f"{CRDS}/fossils.example.com", {"spec": spec("kept")}, MERGE)
        resources = ["fossils", "fossils/status"]
        rule = dict(apiGroups=["*"], apiVersions=["*"], operations=["UPDATE"], resources=resources)
        policy = {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "object.spec == oldObject.spec"}],
        }
        binding = {"policyName": "fossils", "validationActions": ["Deny"]}
        api = "/apis/admissionregistration.k8s.io/v1/validatingadmission"
        for plural, part in ("policies", policy), ("policybindings", binding):
            body = {"metadata": {"name": "fossils"}, "spec": part}
            self.call("POST", api + plural, body, codes=(201,))
        self.call("PATCH", url, {"spec": {"kept": 2}}, MERGE, codes=(422,))
        self.call("PATCH", url + "/status", {"status": {"kept": 1}}, MERGE)
        self.assertEqual(self.get(url)["spec"], fossil["spec"])
        self.call("DELETE", url)
        self.call("PATCH", url, {"metadata": {"finalizers": None}}, MERGE)
        self.call("GET", url, codes=(404,))

    def test_an_update_stores_a_value_that_equals_a_new_default(self):
        def spec(**constraints):
            fields = {"size": {"type": "integer", **constraints}}
            schema = {"openAPIV3Schema": {"type": "object", "properties": fields}}
            version = {"name": "v1", "served": True, "storage": True, "schema": schema}
            names = {"kind": "Crate", "plural": "crates"}
            return dict(group="example.com", scope="Namespaced", names=names, versions=[version])

        def set_default(size):
            self.call("PATCH", f"{CRDS}/crates.example.com", {"spec": spec(default=size)}, MERGE)
            wait_for("the default", lambda: self.get(unset).get("size") == size)

        crd = {"metadata": {"name": "crates.example.com"}, "spec": spec()}
        self.call("POST", CRDS, crd, codes=(201,))
        crates = [manifest("example.com/v1", "Crate", name) for name in ("pinned", "unset")]
        wait_for("the CRD", lambda: "items" in self.get(collection(crates[0])))
        pinned, unset = (path(self.create(crate)) for crate in crates)
        set_default(4)
        self.call("PATCH", pinned, {"size": 4}, MERGE)
        stored = self.get(pinned)
        self.call("PATCH", pinned, {"size": 4}, MERGE)
        set_default(5)
        self.assertEqual(self.get(pinned), stored)
        self.assertEqual(stored["metadata"]["generation"], 1)

    def add_mutation(self, resource, expression):
        rule = dict(apiGroups=["*"], apiVersions=["*"], operations=["UPDATE"], resources=[resource])
        policy = {
            "matchConstraints": {"resourceRules": [rule]},
            "reinvocationPolicy": "Never",
            "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}],
        }
        api = "/apis/admissionregistration.k8s.io/v1/mutatingadmission"
        for plural, spec in ("policies", policy), ("policybindings", {"policyName": resource}):
            body = {"metadata": {"name": resource}, "spec": spec}
            self.call("POST", api + plural, body, codes=(201,))

    def test_a_stack_repairs_a_changed_port_number(self):
        def check(name, port, *foreign):
            service = manifest("v1", "Service", name, spec={"ports": [{**port, "port": 80}]})
            self.apply(name, service)
            url = path(service)
            self.call("PATCH", url, {"spec": {"ports": [{**port, "port": 81}, *foreign]}}, MERGE)
            wait_for("the repair", lambda: self.get(url)["spec"]["ports"][0]["port"] == 80)
            self.assertEqual(len(self.get(url)["spec"]["ports"]), 1 + len(foreign))

        check("named", {"name": "http"}, {"name": "metrics", "port": 90})
        check("unnamed", {})

    def check_port_repair(self, name, ports, *drifts):
        service = manifest("v1", "Service", name, spec={"ports": ports})
        self.apply(name, service)
        url = path(service)
        expected = self.get(url)["spec"]["ports"]
        for drift in drifts:
            self.call("PATCH", url, {"spec": {"ports": drift}}, MERGE)
            wait_for("the repair", lambda: self.get(url)["spec"]["ports"] == expected)

    def test_a_stack_repairs_ports_with_one_number(self):
        tcp, udp = {"name": "tcp", "port": 53}, {"name": "udp", "port": 53, "protocol": "UDP"}
        self.check_port_repair("dns", [tcp, udp], [{**tcp, "port": 54}, udp], [udp, tcp])

    def test_a_stack_restores_an_unnamed_port(self):
        self.check_port_repair("sole", [{"port": 80}], [{"name": "http", "port": 81}])

    def test_a_workflow_cannot_write_a_request_only_kind(self):
        review = manifest("authorization.k8s.io/v1", "LocalSubjectAccessReview", "a")
        task = {"Type": "Task", "Resource": "object:create", "Parameters": review, "End": True}
        spec = {"definition": json.dumps({"StartAt": "A", "States": {"A": task}})}
        with self.assertRaisesRegex(AssertionError, "workflows cannot manage this kind"):
            self.create(manifest("workflow.tutti.dev/v1", "StateMachine", "review", spec=spec))

    def check_workflow(self, build, part, field, name=None):
        task = {"Type": "Task", "Resource": "object:apply"}
        states = {
            "Create": {**task, "Parameters": build("task", 2), "Next": "Update"},
            "Update": {**task, "Parameters": build("task", 3), "End": True},
        }
        api, name = "workflow.tutti.dev/v1", name or field.lower()
        definition = json.dumps({"StartAt": "Create", "States": states})
        self.create(manifest(api, "StateMachine", name, spec={"definition": definition}))
        url = path(self.create(manifest(api, "Execution", name, spec={"stateMachine": name})))
        output = wait_for("the output", lambda: self.get(url).get("status", {}).get("output"))
        self.assertEqual(output[part][field], 3)
        self.assertEqual(self.get(path(build("task", 3)))[part][field], 3)
        file = f"{self.cluster.dir}/object.json"
        with open(file, "w", encoding="ascii") as handle:
            json.dump(build("task", 4), handle)
        self.assertRegex(self.cluster.ctl("plan", "-f", file, code=2), field + r".*3.*4")

    def test_workflows_and_plans_use_the_version_of_the_manifest(self):
        for case in CASES:
            with self.subTest(case[0].__name__):
                self.check_workflow(*case)


if __name__ == "__main__":
    run_tests(__doc__)
