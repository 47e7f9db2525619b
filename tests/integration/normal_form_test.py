#!/usr/bin/env python3
"""Tests the normal form of stored objects, and server-side apply on subresources and after
client-side apply."""
import copy
import json
import unittest

from cluster import Cluster, run_tests, wait_for

APPS = "/apis/apps/v1/namespaces/default"
CORE = "/api/v1/namespaces/default"
APPLY = {"Content-Type": "application/apply-patch+yaml"}
MERGE = {"Content-Type": "application/merge-patch+json"}
STRATEGIC = {"Content-Type": "application/strategic-merge-patch+json"}
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def workload(name, kind="Deployment", pod=None, **container):
    labels = {"app": name}
    spec = dict(pod or {}, containers=[dict(container, name="c", image="example.com/a:1")])
    template = {"metadata": {"labels": labels}, "spec": spec}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name},
            "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}}


def container_of(owner):
    return owner["spec"]["template"]["spec"]["containers"][0]


def managers_of(owner):
    entries = owner["metadata"].get("managedFields", [])
    return {(entry["manager"], entry.get("subresource", "")): entry["fieldsV1"]
            for entry in entries}


class NormalFormTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.call = cls.cluster.call
        account = f"{CORE}/serviceaccounts/default"
        wait_for(account, lambda: "uid" in cls.call("GET", account, codes=(200, 404))["metadata"])

    def create(self, path, body):
        return self.call("POST", path, body, codes=(201,))

    def apply(self, path, manager, body, code=200, query=""):
        text = body if isinstance(body, str) else json.dumps(body)
        return self.call("PATCH", f"{path}?fieldManager={manager}{query}", text, APPLY, (code,))

    def observed(self, path):
        def read():
            found = self.call("GET", path)
            observed = found["status"].get("observedGeneration")
            return found if observed == found["metadata"]["generation"] else None

        return wait_for(f"the controller of {path}", read)

    def count(self, plural, name):
        return len(self.call("GET", f"{APPS}/{plural}?labelSelector=app={name}")["items"])

    def test_empty_values_are_omitted_as_go_does(self):
        pod = {"hostNetwork": False, "tolerations": [], "nodeSelector": {}, "priority": 0,
               "automountServiceAccountToken": False, "affinity": {}}  # fmt: skip
        body = workload("empty", pod=pod, env=[{"name": "A", "value": ""}], imagePullPolicy="",
                        ports=[{"containerPort": 80, "hostPort": 0}])  # fmt: skip
        stored = self.create(f"{APPS}/deployments", body)
        spec = stored["spec"]["template"]["spec"]
        self.assertEqual(set(pod) & set(spec),
                         {"priority", "automountServiceAccountToken", "affinity"})
        self.assertEqual(container_of(stored)["env"], [{"name": "A"}])
        self.assertEqual(container_of(stored)["ports"], [{"containerPort": 80, "protocol": "TCP"}])
        self.assertEqual(container_of(stored)["imagePullPolicy"], "IfNotPresent")
        again = self.call("PUT", f"{APPS}/deployments/empty", body)
        self.assertEqual(again["metadata"]["generation"], 1)

    def test_claim_templates_survive_a_go_client(self):
        body = workload("db", "StatefulSet")
        claim = {"metadata": {"name": "data"},
                 "spec": {"accessModes": ["ReadWriteOnce"],
                          "resources": {"requests": {"storage": "1Mi"}}}}
        body["spec"]["volumeClaimTemplates"] = [claim]
        self.create(f"{APPS}/statefulsets", body)
        claim.update(status={}, metadata={"name": "data", "creationTimestamp": None})
        stored = self.call("PUT", f"{APPS}/statefulsets/db", body)
        self.assertEqual(stored["metadata"]["generation"], 1)

    def test_requests_default_to_limits_in_pods_only(self):
        body = workload("limits", resources={"limits": {"memory": "1Gi"}})
        stored = self.create(f"{APPS}/deployments", body)
        self.assertNotIn("requests", container_of(stored)["resources"])
        pod = self.create(f"{CORE}/pods",
                          dict(stored["spec"]["template"], metadata={"name": "limits"}))
        self.assertEqual(pod["spec"]["containers"][0]["resources"]["requests"], {"memory": "1Gi"})
        self.assertIs(pod["spec"]["enableServiceLinks"], True)

    def test_templates_of_the_same_pods_do_not_roll_out(self):
        """Earlier versions stored the defaults of pods in templates."""
        memory = {"memory": "1Gi"}
        for kind, history in ("Deployment", "replicasets"), ("StatefulSet", "controllerrevisions"):
            name, path = f"former-{kind.lower()}", f"{APPS}/{kind.lower()}s"
            former = workload(name, kind, {"enableServiceLinks": True},
                              resources={"limits": memory, "requests": memory})  # fmt: skip
            current = workload(name, kind, resources={"limits": memory})
            self.create(path, former)
            self.observed(f"{path}/{name}")
            self.call("PUT", f"{path}/{name}", current)
            self.observed(f"{path}/{name}")
            self.assertEqual(self.count(history, name), 1)
            self.call("DELETE", f"{path}/{name}?propagationPolicy=Orphan", codes=(200, 202))
            wait_for(name,
                     lambda p=f"{path}/{name}": self.call("GET", p, codes=(200, 404)).get("code"))
            self.create(path, current)
            self.observed(f"{path}/{name}")
            self.assertEqual(self.count(history, name), 1)
            self.call("PUT", f"{path}/{name}", workload(name, kind))
            self.observed(f"{path}/{name}")
            self.assertEqual(self.count(history, name), 2)

    def test_a_deletion_by_merge_key_removes_every_match(self):
        ports = [{"containerPort": 53, "protocol": "UDP"}, {"containerPort": 53, "protocol": "TCP"}]
        self.create(f"{APPS}/deployments", workload("ports", ports=ports))
        patch = workload("ports", ports=[ports[1], {"containerPort": 53, "$patch": "delete"}])
        stored = self.call("PATCH", f"{APPS}/deployments/ports", patch, STRATEGIC)
        self.assertEqual(container_of(stored)["ports"], ports[1:])

    def test_kubectl_removes_one_of_two_ports_with_the_same_key(self):
        ports = [{"containerPort": 53, "hostPort": port, "protocol": "TCP"} for port in (1, 2)]
        self.create(f"{APPS}/deployments", workload("twins", ports=ports))
        patch = workload("twins", ports=[{"containerPort": 53, "hostPort": 2, "$patch": "delete"}])
        container_of(patch)["$setElementOrder/ports"] = [{"containerPort": 53}]
        stored = self.call("PATCH", f"{APPS}/deployments/twins", patch, STRATEGIC)
        self.assertEqual(container_of(stored)["ports"], ports[1:])

    def test_a_rollback_restarts_the_progress_deadline(self):
        path, body = f"{APPS}/deployments/late", workload("late")

        def progress(found):
            return next(c for c in found["status"]["conditions"] if c["type"] == "Progressing")

        def exceeded():
            return progress(self.observed(path))["reason"] == "ProgressDeadlineExceeded"

        body["spec"].update(replicas=1, progressDeadlineSeconds=1, strategy={"type": "Recreate"})
        self.create(f"{APPS}/deployments", body)
        for pod in {"hostname": "second"}, {}:
            wait_for("the deadline", exceeded)
            body["spec"]["template"] = workload("late", pod=pod)["spec"]["template"]
            written = self.call("PUT", path, body)["metadata"]
            with self.cluster.client() as client:
                events = client.call(
                    "GET", f"{APPS}/deployments?watch=1&timeoutSeconds=1&fieldSelector="
                    f"metadata.name=late&resourceVersion={written['resourceVersion']}")
            states = [json.loads(line)["object"] for line in events.text.splitlines()]
            states = [s for s in states
                      if s.get("status", {}).get("observedGeneration") == written["generation"]]
            self.assertEqual(progress((states or [self.observed(path)])[0])["status"], "True")

    def test_status_is_applied(self):
        path = f"{APPS}/replicasets/operated"
        self.create(f"{APPS}/replicasets", workload("operated", "ReplicaSet"))
        self.observed(path)

        def status(*conditions):
            body = workload("operated", "ReplicaSet")
            body["spec"]["replicas"] = 7  # ignored, and not owned
            return dict(body,
                        status={"conditions": [{"type": t, "status": s} for t, s in conditions]})

        stored = self.apply(f"{path}/status", "one", status(("A", "True"), ("B", "True")))
        self.assertEqual(stored["spec"]["replicas"], 0)
        self.assertEqual(list(managers_of(stored)["one", "status"]), ["f:status"])
        conflict = self.apply(f"{path}/status", "two", status(("A", "False")), 409)
        self.assertIn('conflict with "one" with subresource "status"', conflict["message"])
        self.apply(f"{path}/status", "two", status(("A", "False")), query="&force=true")
        self.apply(f"{path}/status", "one", status())
        self.call("PATCH", path, {"spec": {"minReadySeconds": 1}}, MERGE)
        self.assertEqual(self.observed(path)["status"]["conditions"],
                         [{"type": "A", "status": "False"}])
        self.apply(f"{APPS}/replicasets/absent/status", "one", workload("absent", "ReplicaSet"),
                   404)

    def test_scale_is_applied(self):
        path, body = f"{APPS}/deployments/scaled", workload("scaled")
        scale = """{apiVersion: autoscaling/v1, kind: Scale, metadata: {name: scaled},
            spec: {replicas: 1}}"""
        self.apply(path, "owner", body, 201)
        self.assertIn(".spec.replicas",
                      self.apply(f"{path}/scale", "scaler", scale, 409)["message"])
        self.apply(f"{path}/scale", "scaler", scale, query="&force=true")
        self.assertIn('"scaler" with subresource "scale"',
                      self.apply(path, "owner", body, 409)["message"])
        del body["spec"]["replicas"]
        self.assertEqual(self.apply(path, "owner", body)["spec"]["replicas"], 1)

    def test_pod_subresources_are_applied(self):
        def pod(**spec):
            return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec}

        def sized(cpu):
            return [{"name": "c", "image": f"a:{cpu}", "resources": {"requests": {"cpu": cpu}}}]

        self.apply(f"{CORE}/pods/p", "owner", pod(containers=sized("1")), 201)
        debug = pod(ephemeralContainers=[{"name": "debug", "image": "a:1"}], hostname="ignored")
        self.apply(f"{CORE}/pods/p/ephemeralcontainers", "debugger", debug)
        stored = self.apply(f"{CORE}/pods/p/resize", "sizer", pod(containers=sized("2")),
                            query="&force=true")
        container = stored["spec"]["containers"][0]
        self.assertEqual((container["image"], container["resources"]),
                         ("a:1", {"requests": {"cpu": "2"}}))
        self.assertEqual(list(managers_of(stored)["debugger", "ephemeralcontainers"]["f:spec"]),
                         ["f:ephemeralContainers"])  # fmt: skip

    def test_kubectl_takes_over_its_client_side_fields(self):
        path = f"{CORE}/configmaps/moved"
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "moved"},
                "data": {"a": "1", "b": "1"}}  # fmt: skip
        applied = copy.deepcopy(body)
        applied["metadata"]["annotations"] = {LAST_APPLIED: json.dumps(body)}
        self.create(f"{CORE}/configmaps", applied)
        self.call("PATCH", path, {"data": {"b": "edited"}}, MERGE)
        self.assertIn(".data.b", self.apply(path, "kubectl", body, 409)["message"])
        body["data"] = {"a": "2"}
        self.apply(path, "another", body, 409)
        stored = self.apply(path, "kubectl", body)
        self.assertEqual(json.loads(stored["metadata"]["annotations"][LAST_APPLIED])["data"],
                         {"a": "2"})
        self.assertEqual(managers_of(stored)["before-first-apply", ""], {"f:data": {"f:b": {}}})

    def test_helm_takes_over_its_objects(self):
        metadata = {"name": "chart", "labels": {"app.kubernetes.io/managed-by": "Helm"}}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "1"}}
        self.create(f"{CORE}/configmaps", body)
        body["data"]["a"] = "2"
        self.apply(f"{CORE}/configmaps/chart", "another", body, 409)
        self.assertEqual(self.apply(f"{CORE}/configmaps/chart", "helm", body)["data"], {"a": "2"})

    def test_any_yaml_is_applied(self):
        text = """{"apiVersion": v1, kind: ConfigMap, immutable: off,
            metadata: {name: yaml, labels: &shared {a: one, b: one}},
            data: {<<: *shared, b: two, yes: !!str 1, 1_0: !!binary aGk=, c: old, c: new}}"""
        stored = self.apply(f"{CORE}/configmaps/yaml", "m", text, 201)
        self.assertEqual(stored["data"],
                         {"a": "one", "b": "two", "true": "1", "10": "hi", "c": "new"})
        self.assertIs(stored["immutable"], False)
        strict = self.apply(f"{CORE}/configmaps/yaml", "m", text, 400, "&fieldValidation=Strict")
        self.assertIn('key "c" already set in map', strict["message"])


if __name__ == "__main__":
    run_tests(__doc__)
