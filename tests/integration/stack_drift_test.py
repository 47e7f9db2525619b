#!/usr/bin/env python3
"""Tests that a Stack keeps the data and pods of objects that are applied, autoscaled or replaced.

Usage: stack_drift_test.py [--seed N] [unittest arguments]
"""
import json

from cluster import run_tests, wait_for
from deputy import DeputyTest, config_map, named, stack
from stack_order_test import job
from stack_safeguards_test import claim, stateful_set

APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
AUTOSCALER = "tutti.dev/autoscaler"


def autoscaler(name, minimum):
    target = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db"}
    return named(name, apiVersion="autoscaling/v2", kind="HorizontalPodAutoscaler",
                 spec={"scaleTargetRef": target, "minReplicas": minimum, "maxReplicas": 9})


def deployment(name, version, strategy):
    labels = {name: version}
    pod = {"metadata": {"labels": labels, "finalizers": ["example.com/hold"]},
           "spec": {"containers": [{"name": "c", "image": "x"}]}}  # fmt: skip
    spec = {"selector": {"matchLabels": labels}, "template": pod, "strategy": {"type": strategy}}
    return {"name": name, "object": {"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec}}


class Drift(DeputyTest):
    def setUp(self):
        super().setUp()
        self.web = f"{self.stacks}/web"
        self.core = f"/api/v1/namespaces/{self.ns}"
        self.db = self.path("apps", "statefulsets") + "/db"
        self.autoscalers = f"/apis/autoscaling/v2/namespaces/{self.ns}/horizontalpodautoscalers"

    def create(self, *resources, **spec):
        self.call("POST", self.stacks, stack("web", *resources, **spec))

    def edit(self, **spec):
        edited = self.call("PATCH", self.web, {"spec": spec})["metadata"]["generation"]
        wait_for("the pass", lambda: self.status(self.web).get("observedGeneration") == edited)

    def apply(self, path, **fields):
        """Changes fields and the last-applied annotation, as client-side apply does."""
        metadata = {"annotations": {APPLIED: json.dumps(fields)}}
        self.call("PATCH", path, {"metadata": metadata, **fields})

    def test_applied_change_is_drift(self):
        for kind in "ConfigMap", "Secret":
            path = f"{self.core}/{kind.lower()}s/item"
            resource = config_map("item")
            resource["object"].update(kind=kind, data={"a": "AAAA"})
            self.create(resource, driftPolicy="Report")
            self.wait_reason(self.web, "Synced")
            for value in "AAAA", "BBBB", "AAAA":
                resource["object"]["data"]["a"] = value
                self.edit(resources=[resource])
                self.wait_reason(self.web, "Synced")
                self.assertEqual(self.call("GET", path)["data"]["a"], value)
                self.apply(path, data={"a": "CCCC"})
                self.wait_reason(self.web, "Drifted")
                self.assertEqual(self.call("GET", path)["data"]["a"], "CCCC")
            self.apply(path, data={"a": "AAAA"})
            self.wait_reason(self.web, "Synced")
            self.call("DELETE", self.web)
            wait_for("the deletion", lambda: not self.exists(self.web))

    def test_migrated_claim_is_kept(self):
        claims = f"{self.core}/persistentvolumeclaims"
        self.create(claim("data", "one"))
        self.wait_reason(self.web, "Synced")
        self.edit(suspend=True)
        annotations = self.call("GET", f"{claims}/data")["metadata"]["annotations"]
        self.call("DELETE", f"{claims}/data")
        wait_for("the deletion", lambda: not self.exists(f"{claims}/data"))
        migrated = named("data", **claim("data", "two")["object"])
        migrated["spec"]["volumeName"] = "copy"
        migrated["metadata"]["annotations"] = {**annotations, APPLIED: json.dumps(migrated)}
        uid = self.call("POST", claims, migrated)["metadata"]["uid"]
        self.edit(suspend=False)
        self.assertIn("would delete the object", self.wait_reason(self.web, "Drifted"))
        self.edit(resources=[claim("data", "two")])
        self.wait_reason(self.web, "Synced")
        self.assertEqual(self.call("GET", f"{claims}/data")["metadata"]["uid"], uid)

    def wait_owner(self, name):
        """Waits until the autoscaler `name` owns the count, and returns the target's generation."""

        def generation():
            metadata = self.send("GET", self.db).json.get("metadata", {})
            mark = metadata.get("annotations", {}).get(AUTOSCALER, "")
            return mark.split("/")[0] == name and metadata.get("generation")

        return wait_for(f"the owner {name!r}", generation)

    def test_restored_autoscaler_keeps_the_count(self):
        self.create(stateful_set("db", 1), {"name": "old", "object": autoscaler("old", 3)})
        before = self.wait_owner("old")
        self.edit(suspend=True)
        self.call("DELETE", f"{self.autoscalers}/old")
        self.wait_owner("")
        self.edit(suspend=False)
        self.assertEqual(self.wait_owner("old"), before)

    def test_renamed_autoscaler_keeps_the_count(self):
        self.create(stateful_set("db", 1))
        self.call("POST", self.autoscalers, autoscaler("old", 3))
        before = self.wait_owner("old")
        self.call("POST", self.autoscalers, autoscaler("new", 2))
        self.call("DELETE", f"{self.autoscalers}/old")
        self.assertEqual(self.wait_owner("new"), before)
        self.call("DELETE", f"{self.autoscalers}/new")
        wait_for("the reset", lambda: self.call("GET", self.db)["spec"]["replicas"] == 1)

    def replace_scaled(self, resource, *others, suffix=""):
        """Scales the StatefulSet to 4, replaces it, and returns the count of the replacement."""

        def replacement():
            spec = self.send("GET", self.db + suffix).json.get("spec", {})
            return spec.get("podManagementPolicy") == "Parallel" and spec

        self.call("PATCH", f"{self.db}/scale", {"spec": {"replicas": 4}})
        resource["object"]["spec"]["podManagementPolicy"] = "Parallel"
        self.edit(resources=[resource, *others])
        return wait_for("the replacement", replacement)["replicas"]

    def test_replacement_keeps_the_autoscaled_count(self):
        resources = stateful_set("db", 1), {"name": "hpa", "object": autoscaler("hpa", 1)}
        self.create(*resources)
        wait_for("the target", lambda: "spec" in self.send("GET", self.db).json)
        self.assertEqual(self.replace_scaled(*resources), 4)

    def test_successor_keeps_the_count_of_an_external_autoscaler(self):
        resource = {**stateful_set("db", 1), "replacementPolicy": "CreateFirst"}
        del resource["object"]["spec"]["replicas"]
        self.create(resource)
        self.call("POST", self.autoscalers, autoscaler("hpa", 2))
        self.wait_owner("hpa")
        self.assertEqual(self.replace_scaled(resource, suffix="-2"), 4)

    def test_reset_that_deletes_claims_needs_a_request(self):
        self.create(stateful_set("db", 1, whenScaled="Delete"))
        for name, minimum in ("old", 3), ("new", 1):
            self.call("POST", self.autoscalers, autoscaler(name, minimum))
            self.wait_owner(name)
            self.call("DELETE", f"{self.autoscalers}/{name}")
            self.wait_owner("")
            self.assertIn("would delete replicas", self.wait_reason(self.web, "Drifted"))
            self.assertEqual(self.call("GET", self.db)["spec"]["replicas"], 3)
        self.cluster.ctl("drift", "--repair", "-n", self.ns)
        wait_for("the reset", lambda: self.call("GET", self.db)["spec"]["replicas"] == 1)

    def test_held_count_does_not_prevent_other_repairs(self):
        resource = stateful_set("db", 1, whenScaled="Delete")
        resource["object"]["spec"]["minReadySeconds"] = 1
        self.create(resource)
        self.wait_owner("")
        self.call("PATCH", self.db, {"spec": {"replicas": 3, "minReadySeconds": 2}})
        self.assertIn("would delete replicas", self.wait_reason(self.web, "Drifted"))
        spec = self.call("GET", self.db)["spec"]
        self.assertEqual((spec["replicas"], spec["minReadySeconds"]), (3, 1))

    def test_only_a_rolling_replacement_overlaps(self):
        def pods(selector):
            return self.call("GET", f"{self.core}/pods?labelSelector={selector}")["items"]

        rolling = "RollingUpdate"
        strategies = {"a": ("Recreate", rolling), "b": (rolling, "Recreate"), "c": (rolling,) * 2}
        self.create(*(deployment(name, "old", old) for name, (old, _) in strategies.items()))
        wait_for("the pods", lambda: len(pods("")) == 3)
        self.edit(resources=[deployment(name, "new", new) for name, (_, new) in strategies.items()])
        wait_for("the new pod", lambda: pods("c%3Dnew"))
        self.call("DELETE", self.web)
        deployments = self.path("apps", "deployments")
        wait_for("the foreground deletions",
                 lambda: self.send("GET", deployments).text.count('"foregroundDeletion"') == 3)
        self.assertEqual(len(pods("")), 4)

    def test_renamed_resource_keeps_its_drift(self):
        def resources(*names):
            items = ("ConfigMap", "applied"), ("Secret", "applied"), ("ConfigMap", "patched")
            return [{"name": key,
                     "object": named(name, apiVersion="v1", kind=kind, data={"a": "AAAA"})}
                    for key, (kind, name) in zip(names, items)]  # fmt: skip

        paths = f"{self.maps}/applied", f"{self.core}/secrets/applied", f"{self.maps}/patched"
        self.create(*resources(*"abc"), driftPolicy="Report")
        self.wait_reason(self.web, "Synced")
        for path in paths[:2]:
            self.apply(path, data={"a": "BBBB"}, immutable=True)
        self.call("PATCH", paths[2], {"data": {"a": "BBBB"}})
        for names in "def", "efd", "ghi":
            self.edit(resources=resources(*names))
            self.assertEqual([self.call("GET", path)["data"]["a"] for path in paths], ["BBBB"] * 3)
        edited = resources(*"jkl")
        edited[0]["object"]["data"]["a"] = "CCCC"
        self.edit(resources=edited)
        wait_for("the edit", lambda: "CCCC" in self.send("GET", paths[0]).text)
        self.call("DELETE", self.web)
        wait_for("the deletion", lambda: not self.exists(self.web))
        self.assertFalse(any(map(self.exists, paths)))

    def test_reapplied_job_is_replaced_only_by_an_edit(self):
        path = self.path("batch", "jobs") + "/task"
        self.create(job("task", suspend=True, completions=2))
        self.wait_reason(self.web, "Synced")
        stored = self.call("GET", path)
        annotation, uid = stored["metadata"]["annotations"][APPLIED], stored["metadata"]["uid"]

        def metadata():
            return self.send("GET", path).json["metadata"]

        self.apply(path, spec=stored["spec"])
        wait_for("the repair", lambda: metadata().get("annotations", {}).get(APPLIED) == annotation)
        self.assertEqual(metadata()["uid"], uid)
        self.edit(suspend=True)
        self.apply(path, spec=stored["spec"])
        self.edit(suspend=False, resources=[job("task", suspend=True)])
        wait_for("the replacement", lambda: metadata().get("uid", uid) != uid)

    def test_autoscaler_exempts_only_its_target(self):
        scaler = {"name": "auto", "object": autoscaler("auto", 1), "dependsOn": ["other"]}
        scaler["object"]["spec"]["scaleTargetRef"]["name"] = "${db.metadata.name}"
        other = self.path("apps", "statefulsets") + "/other"
        self.create(stateful_set("db", 0), stateful_set("other", 1), scaler)
        wait_for("the workload", lambda: self.exists(other))
        self.call("PATCH", other, {"spec": {"replicas": 2}})
        wait_for("the reset", lambda: self.call("GET", other)["spec"]["replicas"] == 1)


if __name__ == "__main__":
    run_tests(__doc__)
