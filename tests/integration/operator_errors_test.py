#!/usr/bin/env python3
"""Tests that common operator errors cause no outage, hot loop or data loss.

Usage: operator_errors_test.py [--seed N] [unittest arguments]
"""
import itertools
import re
from concurrent.futures import ThreadPoolExecutor

from cluster import run_tests, wait_for
from deputy import CRDS, SITE, DeputyTest, config_map, named, stack

HOSTS = "/apis/network.tutti.dev/v1/virtualhosts"
POOLS = "/apis/network.tutti.dev/v1/addresspools"
SAME_CRC = ("oqrgzuqff", "jshrytitw")  # a CRC-32C collision
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
CONTAINERS = [{"name": "c", "image": "none"}]


def workload(**pod):
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": CONTAINERS, **pod}}
    return {"selector": {"matchLabels": labels}, "template": template}


def resource(name, api_version, kind, **members):
    return {"name": name, "object": {"apiVersion": api_version, "kind": kind, **members}}


def claim_resource(storage_class="manual"):
    metadata = {"annotations": {"site.tutti.dev/deletion-policy": "Delete"}}
    return resource("data", "v1", "PersistentVolumeClaim", metadata=metadata, spec={
        "storageClassName": storage_class, "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}}})  # fmt: skip


class OperatorErrors(DeputyTest):
    def setUp(self):
        super().setUp()
        self.core = f"/api/v1/namespaces/{self.ns}"
        self.counter = itertools.count()

    def items(self, path):
        return self.call("GET", path)["items"]

    def create_workloads(self, resources, **pod):
        """Creates a Job and one object of each resource, and returns their paths."""
        specs = {self.path("apps", each): workload(**pod) for each in resources}
        template = workload(restartPolicy="Never", **pod)["template"]
        specs[self.path("batch", "jobs")] = {"template": template}
        for path, spec in specs.items():
            self.call("POST", path, named("web", spec=spec))
        return [f"{path}/web" for path in specs]

    def requeue(self, paths):
        for path in paths:
            self.call("PATCH", path, {"metadata": {"labels": {"n": str(next(self.counter))}}})

    def failures(self):
        return self.items(f"{self.core}/events?fieldSelector=reason=FailedCreate")

    def test_rejected_pods_share_an_event(self):
        self.call("POST", "/api/v1/nodes", named("plain"))
        paths = self.create_workloads(["daemonsets", "replicasets"], hostPID=True)
        for count in (1, 2, 3):
            self.requeue(paths)
            wait_for("the failures", lambda: sum(e["count"] for e in self.failures()) >= 3 * count)
        self.assertLessEqual(len(self.failures()), 3)

    def test_tainted_node_gets_no_pods(self):
        taints = [{"key": "repair", "effect": "NoExecute"}]
        self.call("POST", "/api/v1/nodes", named("tainted", spec={"taints": taints}))
        paths = self.create_workloads(["replicasets", "statefulsets"], nodeName="tainted")
        wait_for("the failures", lambda: len(self.failures()) == 3)
        self.assertEqual(self.items(f"{self.core}/pods"), [])
        self.call("PATCH", paths[0], {"spec": workload(tolerations=taints)})
        wait_for("the tolerating pod", lambda: self.items(f"{self.core}/pods"))
        self.call("PATCH", "/api/v1/nodes/tainted", {"spec": {"taints": None}})
        self.requeue(paths)
        wait_for("all pods", lambda: len(self.items(f"{self.core}/pods")) == 3)

    def test_replaced_volume_stays_bound(self):
        volumes, claims = "/api/v1/persistentvolumes", f"{self.core}/persistentvolumeclaims"
        common = {"accessModes": ["ReadWriteOnce"], "storageClassName": "manual"}
        spec = {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}, **common}
        claim = {"resources": {"requests": {"storage": "1Gi"}}, **common}
        self.call("POST", volumes, named("data", spec=spec))
        uid = self.call("POST", claims, named("owner", spec=claim))["metadata"]["uid"]
        wait_for("the binding", lambda: self.status(f"{claims}/owner")["phase"] == "Bound")
        self.call("POST", claims, named("other", spec=claim))
        ref = {"namespace": self.ns, "name": "owner"}
        for stale in (None, ref, {**ref, "uid": "exported"}):
            self.call("PUT", f"{volumes}/data", named("data", spec={**spec, "claimRef": stale}))
            wait_for("the reference", lambda: uid in str(self.call("GET", f"{volumes}/data")))
            self.assertEqual(self.status(f"{claims}/other")["phase"], "Pending")
        moved = {"claimRef": {"name": "other", "uid": None}}
        self.call("PATCH", f"{volumes}/data", {"spec": moved})
        wait_for("the move",
                 lambda: [c["status"]["phase"] for c in self.items(claims)] == ["Bound", "Lost"])

    def test_replaced_definition_deletes_its_objects(self):
        path, widgets = f"{CRDS}/widgets.example.com", self.path("example.com", "widgets")
        definition = named("widgets.example.com", spec={
            "group": "example.com", "scope": "Namespaced",
            "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [{"name": "v1", "served": True, "storage": True,
                          "schema": {"openAPIV3Schema": {"type": "object"}}}]})  # fmt: skip
        self.call("POST", CRDS, definition)
        self.wait_reason(path, "Established")
        self.call("POST", widgets, named("old", apiVersion="example.com/v1", kind="Widget"))
        self.call("PATCH", path, {"metadata": {"finalizers": None}})
        self.call("DELETE", path)
        wait_for("the deletion", lambda: not self.exists(path))
        self.call("POST", CRDS, definition)
        self.wait_reason(path, "Established")
        self.assertEqual(self.items(widgets), [])

    def test_autoscaler_takes_over_the_replicas(self):
        def deployments(**spec):
            return [resource(name, "apps/v1", "Deployment", spec={**workload(), **spec})
                    for name in "abc"]  # fmt: skip

        def autoscaler(name, target, version="v1"):
            ref = {"apiVersion": f"apps/{version}", "kind": "Deployment", "name": target}
            return resource(name, "autoscaling/v2", "HorizontalPodAutoscaler",
                            spec={"maxReplicas": 9, "scaleTargetRef": ref})  # fmt: skip

        def replicas(ready_s):
            specs = [each["spec"] for each in self.items(self.path("apps", "deployments"))]
            return [spec["replicas"] for spec in specs if spec["minReadySeconds"] == ready_s]

        self.call("POST", self.stacks, stack("web", *deployments(replicas=3, minReadySeconds=1)))
        wait_for("the creation", lambda: len(replicas(1)) == 3)
        self.call("PATCH", f"{self.stacks}/web", stack(
            "web", *deployments(minReadySeconds=2), autoscaler("x", "a", "v1beta2"),
            autoscaler("y", "${b.metadata.name}")))  # fmt: skip
        wait_for("the update", lambda: len(replicas(2)) == 3)
        self.assertEqual(replicas(2), [3, 3, 1])

    def test_restrictions_outlive_pods(self):
        uid = self.call("POST", self.maps, named("owner"))["metadata"]["uid"]
        owners = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}]
        metadata = {"name": "owned", "ownerReferences": owners}
        pod = named("web", spec={"nodeName": "slow", "containers": CONTAINERS})
        self.call("POST", f"{self.core}/pods", pod)
        specs = {self.path("networking.k8s.io", "networkpolicies"): {"podSelector": {}},
                 f"{self.core}/limitranges": {"limits": [{"type": "Pod", "max": {"cpu": "1"}}]},
                 f"{self.core}/resourcequotas": {"hard": {"requests.cpu": "1"}}}  # fmt: skip
        for path, spec in specs.items():
            self.call("POST", path, {"metadata": metadata, "spec": spec})
        self.call("POST", f"{self.core}/secrets", {"metadata": metadata})
        parameters = self.path("coordination.k8s.io", "leases")
        self.call("POST", parameters, {"metadata": metadata})
        rules = [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"],
                  "resources": ["pods"]}]  # fmt: skip
        self.call("POST", f"{ADMISSION}/validatingadmissionpolicies", named("images", spec={
            "paramKind": {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease"},
            "matchConstraints": {"resourceRules": rules},
            "validations": [{"expression": "true"}]}))  # fmt: skip
        self.call("DELETE", self.core)
        wait_for("garbage collection", lambda: not self.items(f"{self.core}/secrets"))
        self.wait_reason(self.core, "NamespaceContentRemaining")
        self.assertEqual([path for path in (*specs, parameters) if not self.items(path)], [])
        self.call("DELETE", f"{self.core}/pods/web?gracePeriodSeconds=0")
        wait_for("the deletion", lambda: not self.exists(self.core))

    def test_address_pool_in_use_is_kept(self):
        service = f"{self.core}/services/web"
        pool = {"addresses": ["192.0.2.8/30"], "namespaces": [self.ns]}
        spec = {"type": "LoadBalancer", "ports": [{"port": 80}]}
        self.call("POST", POOLS, named("old", spec=pool))
        self.call("POST", POOLS, named("foreign", spec={**pool, "namespaces": ["other"]}))
        self.call("POST", f"{self.core}/services", named("web", spec=spec))
        self.wait_reason(service, "AddressPool")
        self.assertEqual(self.send("DELETE", f"{POOLS}/old").code, 409)
        self.call("POST", POOLS, named("new", spec=pool))
        self.call("DELETE", f"{POOLS}/old")
        self.send("DELETE", POOLS)
        self.call("PATCH", f"{POOLS}/new", {"spec": {"namespaces": ["other"]}})
        self.call("DELETE", f"{POOLS}/new")

    def test_collection_delete_keeps_one_pool_of_an_address(self):
        spec = {"addresses": ["192.0.2.30"], "namespaces": [self.ns]}
        for name in "ab":
            self.call("POST", POOLS, named(name, spec=spec))
        service = named("web", spec={"type": "LoadBalancer", "ports": [{"port": 8080}]})
        path = f"{self.core}/services/web"
        self.call("POST", f"{self.core}/services", service)
        self.addCleanup(self.call, "DELETE", POOLS)
        self.addCleanup(self.call, "DELETE", path)
        wait_for("the address", lambda: "192.0.2.30" in str(self.call("GET", path)["status"]))
        self.assertEqual(self.send("DELETE", POOLS).code, 409)
        self.assertTrue(self.exists(f"{POOLS}/b"))

    def test_load_balancer_in_use_is_kept(self):
        balancers = "/apis/infra.tutti.dev/v1/loadbalancers"
        self.call("POST", balancers, named("web", spec={
            "server": "127.0.0.1:1", "backend": "web", "namespaces": ["*"]}))  # fmt: skip
        self.call("POST", self.path("infra.tutti.dev", "loadbalancerbackends"),
                  named("a", spec={"loadBalancer": "web", "address": "192.0.2.1", "port": 80}))
        self.assertEqual(self.send("DELETE", f"{balancers}/web").code, 409)
        self.call("PATCH", f"{balancers}/web", {"spec": {"namespaces": ["other"]}})
        self.call("DELETE", f"{balancers}/web")

    def test_claim_gets_a_later_default_class(self):
        def set_default(value):
            self.call("PATCH", "/apis/storage.k8s.io/v1/storageclasses/local", {"metadata": {
                "annotations": {"storageclass.kubernetes.io/is-default-class": value}}})

        claims = f"{self.core}/persistentvolumeclaims"
        set_default("false")
        for name, value in (("static", ""), ("unset", None)):
            self.call("POST", claims, named(name, spec=claim_resource(value)["object"]["spec"]))
        quotas = f"{self.core}/resourcequotas"
        self.call("POST", quotas, named("q", spec={
            "hard": {"gold.storageclass.storage.k8s.io/persistentvolumeclaims": "0"}}))
        wait_for("the quota", lambda: self.status(f"{quotas}/q").get("used"))
        for name, value, code in (("static", "other", 422), ("unset", "gold", 403)):
            patch = {"spec": {"storageClassName": value}}
            self.assertEqual(self.send("PATCH", f"{claims}/{name}", patch).code, code)
        limit = "local.storageclass.storage.k8s.io/persistentvolumeclaims"
        self.call("PATCH", f"{quotas}/q", {"spec": {"hard": {limit: "0"}}})
        wait_for("the limit", lambda: limit in self.status(f"{quotas}/q")["used"])
        set_default("true")
        wait_for("the Event", lambda: "exceeded quota" in str(self.items(f"{self.core}/events")))
        self.call("DELETE", f"{quotas}/q")
        wait_for("the class", lambda: ["", "local"] == [
            claim["spec"].get("storageClassName") for claim in self.items(claims)])  # fmt: skip

    def test_expired_approval_rejects_a_decision(self):
        approvals = self.path("workflow.tutti.dev", "approvals")
        self.call("POST", approvals, named("late", spec={
            "title": "pay", "execution": "e", "deadline": "2020-01-01T00:00:00Z"}))  # fmt: skip
        self.forbidden("expired", "PATCH", f"{approvals}/late/status",
                       {"status": {"decision": "Approved"}})  # fmt: skip

    def test_address_pools_are_limited(self):
        spec = {"addresses": ["198.51.100.1"], "namespaces": ["other"]}
        with ThreadPoolExecutor(16) as threads:
            list(threads.map(lambda i: self.send("POST", POOLS, named(f"p{i}", spec=spec)),
                             range(90)))  # fmt: skip
        self.addCleanup(self.call, "DELETE", POOLS)
        self.assertEqual(len(self.items(POOLS)), 64)
        self.forbidden("64 AddressPools", "POST", POOLS, named("excess", spec=spec), "admin")

    def test_stack_deletes_its_pool_and_service(self):
        pool = resource("pool", "network.tutti.dev/v1", "AddressPool",
                        spec={"addresses": ["192.0.2.20"], "namespaces": [self.ns]})
        service = resource("web", "v1", "Service", spec={
            "type": "LoadBalancer", "loadBalancerIP": "192.0.2.20", "ports": [{"port": 80}]})
        for resources in ((pool, service), (service, pool)):
            self.call("POST", self.stacks, stack("web", *resources))
            self.wait_reason(f"{self.stacks}/web", "Synced")
            self.wait_reason(f"{self.core}/services/web", "AddressPool")
            self.call("DELETE", f"{self.stacks}/web")
            wait_for("the deletion", lambda: not self.items(self.stacks))
            self.assertFalse(self.exists(f"{POOLS}/pool"))

    def place(self, count, **spec):
        """Creates a Site and a Placement, and waits for `count` Deliveries."""
        self.cluster.ctl("site", "invite", self.ns, "--labels", f"kind={self.ns},region=north")
        self.call("POST", self.path(SITE, "placements"), named("all", spec={
            "selector": {}, "sites": {"matchLabels": {"kind": self.ns}}, **spec}))  # fmt: skip
        wait_for("the Deliveries", lambda: len(self.placed()) == count)
        return f"/apis/{SITE}/v1/sites/{self.ns}"

    def placed(self):
        deliveries = self.items(f"/apis/{SITE}/v1/namespaces/site-{self.ns}/deliveries")
        return [each for each in deliveries if not each["spec"].get("remove")]

    def confirm(self, site):
        """Waits for a held withdrawal and confirms it."""
        def messages():
            self.assertTrue(self.placed())
            return [event["message"] for event in self.items("/api/v1/events")
                    if event["reason"] == "Held" and f" {self.ns}=" in event["message"]]

        self.cluster.ctl(*wait_for("the hold", messages)[0].split("tuttictl")[1].split())
        wait_for("the withdrawal", lambda: not self.placed())
        wait_for("the cleanup", lambda: not self.call("GET", site)["metadata"].get("annotations"))

    def test_recreated_site_keeps_workloads(self):
        self.call("POST", self.path("apps", "deployments"), named("web", spec=workload()))
        site = self.place(1)
        self.call("DELETE", site)
        self.cluster.ctl("site", "invite", self.ns)
        self.confirm(site)

    def test_recreated_site_keeps_configuration_and_roles(self):
        roles = self.path("rbac.authorization.k8s.io", "roles")
        self.call("POST", f"{self.core}/secrets", named("tls"))
        for name in "kept", "revoked":
            self.call("POST", roles, named(name))
        site = self.place(3, kinds=["Secret", "Role"])
        self.call("DELETE", site)
        self.cluster.ctl("site", "invite", self.ns)
        self.wait_held(lambda: len(self.placed()) == 3)
        self.call("DELETE", f"{roles}/revoked")
        wait_for("the revocation", lambda: len(self.placed()) == 2)
        self.confirm(site)

    def test_recreated_site_that_is_selected_by_name_holds_no_revocation(self):
        roles = self.path("rbac.authorization.k8s.io", "roles")
        for name in "kept", "revoked":
            self.call("POST", roles, {"metadata": {"name": name, "labels": {"to": "site"}}})
        site = self.place(2, kinds=["Role"], selector={"matchLabels": {"to": "site"}}, sites={},
                          siteNames=[self.ns])  # fmt: skip
        self.call("POST", self.path(SITE, "placements"), named("other", spec={
            "selector": {}, "sites": {"matchLabels": {"kind": "other"}}}))  # fmt: skip
        self.call("DELETE", site)
        self.cluster.ctl("site", "invite", self.ns)
        self.call("PATCH", f"{roles}/revoked", {"metadata": {"labels": None}})
        wait_for("the revocation", lambda: len(self.placed()) == 1)

    def test_recreated_site_keeps_its_cluster_while_it_has_deliveries(self):
        self.call("POST", self.path("apps", "deployments"), named("web", spec=workload()))
        site, home = self.place(1), f"/api/v1/namespaces/site-{self.ns}"
        cluster_id = "3f0c5a1e-7b52-4d0e-9a43-6c1d2e8f9b70"

        def recreate():
            self.call("DELETE", site)
            self.cluster.ctl("site", "invite", self.ns, "--labels", f"kind={self.ns}")
            wait_for("the status", lambda: self.status(site).get("conditions"))
            return self.status(site).get("clusterId")

        self.cluster.ctl("site", "accept", self.ns, cluster_id)
        wait_for("the copy of the ID", lambda: cluster_id in str(self.call("GET", home)))
        self.assertEqual(recreate(), cluster_id)
        self.call("DELETE", self.path("apps", "deployments") + "/web")
        wait_for("the withdrawal", lambda: not self.placed())
        self.call("DELETE", f"/apis/{SITE}/v1/namespaces/site-{self.ns}/deliveries")
        self.assertIsNone(recreate())

    def test_recreated_namespace_warns_about_its_deliveries(self):
        self.call("POST", self.path("apps", "deployments"), named("web", spec=workload()))
        self.place(1)
        self.call("DELETE", self.core)
        wait_for("the deletion", lambda: not self.exists(self.core))
        response = self.send("POST", "/api/v1/namespaces", named(self.ns))
        self.assertIn("earlier namespace", str(response.headers))

    def test_relabeled_site_keeps_data(self):
        self.call("POST", self.stacks, stack("db", claim_resource(), suspend=True))
        site = self.place(1, kinds=["Stack"])
        self.call("PATCH", site, {"metadata": {"labels": {"kind": None}}})
        self.confirm(site)

    def test_workloads_keep_a_confirmation(self):
        self.call("POST", self.stacks, stack("db", claim_resource(), suspend=True))
        site = self.place(1, kinds=["Stack"])
        placements = self.path(SITE, "placements")
        self.call("POST", placements, named("web", spec={"selector": {}, "sites": {}}))
        self.call("PATCH", site, {"metadata": {"labels": {"kind": None}}})
        token = wait_for("the hold", lambda: re.search(
            rf"{self.ns}=\w+", str(self.status(f"{placements}/all"))))[0]  # fmt: skip
        self.call("POST", self.path("apps", "deployments"),
                  named("web", spec={**workload(), "replicas": 0}))
        wait_for("the Delivery", lambda: len(self.placed()) == 2)
        self.cluster.ctl("site", "confirm", self.ns, token)
        wait_for("the withdrawal", lambda: len(self.placed()) == 1)

    def test_expanded_stack_keeps_data(self):
        spec = {**workload(), "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}
        database = resource("db", "apps/v1", "StatefulSet", spec=spec)
        self.call("POST", self.stacks, stack("db", database, suspend=True))
        site = self.place(1, kinds=["Stack"], expandStacks=True)
        self.call("PATCH", site, {"metadata": {"labels": None}})
        self.confirm(site)

    def wait_held(self, has_data):
        """Returns the arguments of tuttictl that confirm a held change."""
        def command():
            self.assertTrue(has_data())
            return re.search(rf"site confirm \S+ {self.ns}=\w+", str(self.items("/api/v1/events")))

        return wait_for("the hold", command)[0].split()

    def test_changed_selector_keeps_data(self):
        self.call("POST", self.stacks, stack("db", claim_resource(), suspend=True))
        self.call("POST", self.stacks, stack("old", claim_resource(), suspend=True))
        site = self.place(2, kinds=["Stack"])
        self.call("PATCH", f"{self.path(SITE, 'placements')}/all",
                  {"spec": {"selector": {"matchLabels": {"app": "typo"}}}})
        self.wait_held(self.placed)
        self.call("DELETE", f"{self.stacks}/old")
        wait_for("the direct deletion", lambda: len(self.placed()) == 1)
        self.confirm(site)

    def test_deleted_placement_keeps_data_until_the_namespace_is_deleted(self):
        self.call("POST", self.stacks, stack("db", claim_resource(), suspend=True))
        self.place(1, kinds=["Stack"])
        self.call("DELETE", f"{self.path(SITE, 'placements')}/all")
        self.wait_held(self.placed)
        self.assertTrue(self.items(f"{self.core}/events?fieldSelector=reason=Held"))
        self.call("DELETE", self.core)
        wait_for("the withdrawal", lambda: not self.placed() and not self.exists(self.core))

    def test_stack_prunes_a_deselected_object(self):
        def application(name, *more):
            spec = {"kinds": ["StatefulSet"], "selector": {"matchLabels": {"app": name}},
                    "sites": {"matchLabels": {"kind": self.ns}}}  # fmt: skip
            return stack("app", resource("all", f"{SITE}/v1", "Placement", spec=spec), *more)

        site = self.place(0, kinds=["Job"])
        self.call("DELETE", f"{self.path(SITE, 'placements')}/all")
        self.call("PATCH", f"{site}/status", {"status": {"heartbeat": 1}})
        policy = {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}
        self.call("POST", self.stacks, application("db", resource(
            "db", "apps/v1", "StatefulSet", metadata={"labels": {"app": "db"}},
            spec={**workload(), "replicas": 0, **policy})))  # fmt: skip
        wait_for("the Delivery", self.placed)
        self.call("PATCH", f"{self.stacks}/app", application("other"))
        wait_for("the withdrawal", lambda: not self.placed())

    def place_with_overrides(self, count, **spec):
        data = {**claim_resource(), "when": "${locals.wanted}"}
        config = resource("config", "v1", "ConfigMap", data={"v": "${parameters.version}"})
        self.call("POST", self.stacks, stack(
            "db", data, config, suspend=True, parameters={"disk": "none", "version": "stable"},
            locals={"wanted": '${parameters.disk != "none"}'}))  # fmt: skip
        return self.place(count, kinds=["Stack"], **spec, overrides=[
            {"sites": {"matchLabels": {"region": "north"}},
             "spec": {"parameters": {"disk": "ssd"}}},
            {"sites": {"matchLabels": {"canary": "yes"}},
             "spec": {"parameters": {"version": "beta"}}}])  # fmt: skip

    def check_relabeling(self, site, has_data):
        self.call("PATCH", site, {"metadata": {"labels": {"canary": "yes"}}})
        wait_for("the harmless override", lambda: "beta" in str(self.placed()))
        self.call("PATCH", site, {"metadata": {"labels": {"region": None}}})
        self.cluster.ctl(*self.wait_held(has_data))
        wait_for("the confirmed change", lambda: not has_data())

    def test_override_keeps_data(self):
        self.check_relabeling(self.place_with_overrides(1), lambda: "'ssd'" in str(self.placed()))

    def test_override_keeps_expanded_data(self):
        site = self.place_with_overrides(2, expandStacks=True)
        self.check_relabeling(site, lambda: len(self.placed()) == 2)
        self.call("PATCH", site, {"metadata": {"labels": {"region": "north"}}})
        wait_for("the claim", lambda: len(self.placed()) == 2)
        self.call("PATCH", f"{self.stacks}/db", {"spec": {"resources": [config_map("config")]}})
        wait_for("the direct removal", lambda: len(self.placed()) == 1)

    def check_override(self, kind, spec, marker):
        """Checks that a label selects the override only after a confirmation."""
        site = self.place(1, kinds=[kind], overrides=[
            {"sites": {"matchLabels": {"small": "yes"}}, "spec": spec}])  # fmt: skip
        self.call("PATCH", site, {"metadata": {"labels": {"small": "yes"}}})
        self.cluster.ctl(*self.wait_held(lambda: marker not in str(self.placed())))
        wait_for("the confirmed change", lambda: marker in str(self.placed()))

    def create_database(self):
        self.call("POST", self.path("apps", "statefulsets"), named("db", spec={
            **workload(), "replicas": 3,
            "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}))  # fmt: skip

    def test_override_keeps_replicas(self):
        self.create_database()
        self.check_override("StatefulSet", {"replicas": 2}, "'replicas': 2")

    def test_new_site_keeps_divided_replicas(self):
        def replicas(site):
            return [item["spec"]["object"]["spec"]["replicas"]
                    for item in self.items(f"/apis/{SITE}/v1/namespaces/site-{site}/deliveries")]

        def report_ready(site, count):
            wait_for("the share", lambda: replicas(site) == [count])
            path = f"/apis/{SITE}/v1/namespaces/site-{site}/deliveries/{self.ns}.statefulsets.db"
            generation = self.call("GET", path)["metadata"]["generation"]
            self.call("PATCH", f"{path}/status", {"status": {
                "state": "Applied", "observedGeneration": generation, "readyReplicas": count}})

        self.create_database()
        site, new = self.place(0, kinds=["StatefulSet"], spread="Divided"), f"{self.ns}-new"
        self.call("PATCH", f"{site}/status", {"status": {"heartbeat": 1}})
        report_ready(self.ns, 3)
        self.call("POST", f"/apis/{SITE}/v1/sites", {"metadata": {
            "name": new, "labels": self.call("GET", site)["metadata"]["labels"]}})  # fmt: skip
        self.call("PATCH", f"{site}-new/status", {"status": {"heartbeat": 1}})
        report_ready(new, 1)
        self.cluster.ctl(*self.wait_held(lambda: replicas(self.ns) == [3]))
        report_ready(self.ns, 2)
        wait_for("the end of the hold", lambda: "confirm." not in str(
            self.call("GET", site)["metadata"].get("annotations")))  # fmt: skip
        self.call("PATCH", f"{self.path('apps', 'statefulsets')}/db", {"spec": {"replicas": 2}})
        wait_for("the direct change", lambda: replicas(self.ns) == [1])

    def test_override_scales_up(self):
        self.create_database()
        site = self.place(1, kinds=["StatefulSet"], overrides=[
            {"sites": {"matchLabels": {"region": "north"}}, "spec": {"replicas": 2}}])  # fmt: skip
        self.call("PATCH", site, {"metadata": {"labels": {"region": None}}})
        wait_for("the update", lambda: "'replicas': 3" in str(self.placed()))

    def test_override_keeps_events(self):
        self.call("POST", self.path("events.tutti.dev", "topics"), named("orders", spec={}))
        self.check_override("Topic", {"retention": "1h"}, "'1h'")

    def test_override_keeps_referencing_data(self):
        data = claim_resource()
        data["object"]["spec"] = data["object"]["spec"] | {"storageClassName": "${config.data.v}"}
        config = resource("config", "v1", "ConfigMap", data={"v": "${parameters.disk}"})
        self.call("POST", self.stacks,
                  stack("db", data, config, suspend=True, parameters={"disk": "ssd"}))
        self.check_override("Stack", {"parameters": {"disk": "hdd"}}, "'hdd'")

    def test_colliding_selectors_keep_data(self):
        first, second = SAME_CRC
        data = {**claim_resource(), "when": "${parameters.disk != 'none'}"}
        self.call("POST", self.stacks, stack("db", data, suspend=True, parameters={"disk": "ssd"}))
        site = self.place(1, kinds=["Stack"], overrides=[
            {"sites": {"matchLabels": {key: "yes"}},
             "spec": {"parameters": {"disk": disk}}}
            for key, disk in ((first, "ssd"), (second, "none"))])  # fmt: skip
        self.call("PATCH", site, {"metadata": {"labels": {first: "yes"}}})
        wait_for("the origin", lambda: "annotations" in self.placed()[0]["metadata"])
        self.call("PATCH", site, {"metadata": {"labels": {first: None, second: "yes"}}})
        self.wait_held(lambda: "'ssd'" in str(self.placed()))

    def test_colliding_changes_have_different_codes(self):
        for i in range(11):
            self.call("POST", self.path("apps", "deployments"),
                      named(f"w{i}", spec={**workload(), "replicas": 0}))
        self.place(11)
        path = f"{self.path(SITE, 'placements')}/all"

        def message_for(value):
            spec = {"template": {"metadata": {"annotations": {"a": value}}}}
            patch = {"spec": {"overrides": [{"sites": {}, "spec": spec}]}}
            latest = self.call("PATCH", path, patch)["metadata"]["generation"]
            wait_for("the status", lambda: self.status(path).get("observedGeneration") == latest)
            return self.wait_reason(path, "Held")

        self.assertNotEqual(*map(message_for, SAME_CRC))

    def test_confirmation_needs_no_placement(self):
        for i in range(11):
            self.call("POST", self.path("apps", "deployments"),
                      named(f"w{i}", spec={**workload(), "replicas": 0}))
        site = self.place(11)
        self.call("DELETE", f"{self.path(SITE, 'placements')}/all")
        self.confirm(site)

    def test_deleted_policy_keeps_claim(self):
        policies = f"{ADMISSION}/mutatingadmissionpolicies"
        rules = [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
                  "resources": ["persistentvolumeclaims"]}]  # fmt: skip
        patch = {"expression": "[JSONPatch{op: 'add', path: '/spec/storageClassName', value: 'b'}]"}
        self.call("POST", policies, named("class", spec={
            "matchConstraints": {"resourceRules": rules}, "reinvocationPolicy": "Never",
            "mutations": [{"patchType": "JSONPatch", "jsonPatch": patch}]}))  # fmt: skip
        self.call("POST", f"{ADMISSION}/mutatingadmissionpolicybindings",
                  named("class", spec={"policyName": "class"}))
        spec = {"storageClassName": "a", "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": "1Gi"}}}  # fmt: skip
        self.call("POST", self.stacks,
                  stack("db", resource("data", "v1", "PersistentVolumeClaim", spec=spec)))

        def classes():
            claims = self.items(f"{self.core}/persistentvolumeclaims")
            return [claim["spec"]["storageClassName"] for claim in claims]

        wait_for("the claim", classes)
        self.call("DELETE", f"{policies}/class")
        self.call("PATCH", f"{self.core}/persistentvolumeclaims/data",
                  {"metadata": {"labels": {"starts": "a-pass"}}})
        wait_for("the report", lambda: classes() != ["b"] or "and its data" in str(
            self.status(f"{self.stacks}/db")))  # fmt: skip
        self.assertEqual(classes(), ["b"])
        self.cluster.ctl("drift", "--repair", "-n", self.ns)
        wait_for("the replacement", lambda: classes() == ["a"])

    def test_recreated_class_keeps_hosts(self):
        classes = "/apis/networking.k8s.io/v1/ingressclasses"
        ingresses = self.path("networking.k8s.io", "ingresses")
        others = ingresses.replace(self.ns, "default")
        edge = named("edge", spec={"controller": "tutti.dev/ingress"})
        spec = {"ingressClassName": "edge", "rules": [{"host": "shop.test"}]}

        def served():
            hosts = self.items(HOSTS)
            return [h["spec"]["namespace"] for h in hosts if not h["spec"].get("nodeSelector")]

        self.call("POST", classes, edge)
        self.call("POST", others, named("older", spec={**spec, "ingressClassName": "none"}))
        self.call("POST", ingresses, named("web", spec=spec))
        wait_for("the host", served)
        self.call("PATCH", f"{others}/older", {"spec": spec})
        self.call("DELETE", f"{classes}/edge")
        wait_for("the withdrawal", lambda: not served())
        self.call("POST", classes, edge)
        self.assertEqual(wait_for("the host", served), [self.ns])
        self.assertEqual(self.send("DELETE", f"{HOSTS}/shop.test").code, 409)
        self.send("DELETE", HOSTS)
        self.assertEqual(served(), [self.ns])

    def test_placement_cannot_orphan(self):
        placements = self.path(SITE, "placements")
        self.call("POST", placements, named("web", spec={"selector": {}, "sites": {}}))
        response = self.send("DELETE", f"{placements}/web", {"propagationPolicy": "Orphan"})
        self.assertEqual(response.code, 400, response.text)
        self.call("DELETE", f"{placements}/web")

    def test_malformed_pull_secret_is_rejected(self):
        def secret(key, text):
            return {"type": f"kubernetes.io/{key}", "stringData": {f".{key}": text}}

        secrets = f"{self.core}/secrets"
        for key in ("dockerconfigjson", "dockercfg"):
            for text in ("", "[]", '{"hunter2'):
                response = self.send("POST", secrets, named(key, **secret(key, text)))
                self.assertEqual(response.code, 422, response.text)
                self.assertNotIn("hunter2", response.text)
            self.call("POST", secrets, named(key, **secret(key, "{}")))
            self.assertEqual(self.send("PATCH", f"{secrets}/{key}", secret(key, "{")).code, 422)
        text = '{"a": ${values.data.a}}'
        computed = stack("web", config_map("values"),
                         resource("login", "v1", "Secret", **secret("dockercfg", text)))
        self.assertNotIn("JSON object", self.plan(computed).text)
        self.call("POST", self.stacks, computed)
        self.wait_reason(f"{self.stacks}/web", "Synced")


if __name__ == "__main__":
    run_tests(__doc__)
