#!/usr/bin/env python3
"""Tests that Placements carry whole applications to a tutti site.

Neither cluster has nodes, so a workload is healthy only without replicas.

Usage: placement_applications_test.py [unittest arguments]
"""
import json
import socket
import unittest

from cluster import Cluster, run_tests, wait_for
from link import Link

MERGE = {"Content-Type": "application/merge-patch+json"}
RBAC = "rbac.authorization.k8s.io/v1"
VERSIONS = {
    "Deployment": "apps/v1", "Job": "batch/v1", "CronJob": "batch/v1", "Role": RBAC,
    "RoleBinding": RBAC, "Ingress": "networking.k8s.io/v1", "PodDisruptionBudget": "policy/v1",
    "NetworkPolicy": "networking.k8s.io/v1", "HorizontalPodAutoscaler": "autoscaling/v2",
    "Stack": "infra.tutti.dev/v1", "Placement": "site.tutti.dev/v1", "Widget": "example.com/v1",
    "StateMachine": "workflow.tutti.dev/v1", "IdlePolicy": "cost.tutti.dev/v1",
    "StatefulSet": "apps/v1", "GitRepository": "delivery.tutti.dev/v1",
    "Execution": "workflow.tutti.dev/v1",
}  # fmt: skip
PLURALS = {"Ingress": "ingresses", "NetworkPolicy": "networkpolicies",
           "IdlePolicy": "idlepolicies", "GitRepository": "gitrepositories"}  # fmt: skip
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
WIDGETS = {
    "metadata": {"name": "widgets.example.com"},
    "spec": {"group": "example.com", "scope": "Namespaced",
             "names": {"kind": "Widget", "plural": "widgets"},
             "versions": [{"name": "v1", "served": True, "storage": True,
                           "subresources": {"status": {}},
                           "schema": {"openAPIV3Schema": {
                               "type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]},
}  # fmt: skip


def manifest(kind, name, **fields):
    return {"apiVersion": VERSIONS.get(kind, "v1"), "kind": kind, "metadata": {"name": name},
            **fields}  # fmt: skip


def template(name, image="web:1", **pod):
    return {"metadata": {"labels": {"app": name}},
            "spec": {"containers": [{"name": name, "image": image}], **pod}}  # fmt: skip


def deployment(name, replicas=0, **pod):
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}},
            "template": template(name, **pod)}  # fmt: skip
    labelled = {"name": name, "labels": {"app": name}}
    return manifest("Deployment", name, metadata=labelled, spec=spec)


def placement(name="all", **spec):
    return manifest("Placement", name, spec={"selector": {}, "sites": {}, **spec})


def stack(name, *resources, **spec):
    return manifest("Stack", name, spec={"resources": list(resources), **spec})


def role_binding(role):
    return manifest("RoleBinding", role, subjects=[{"kind": "ServiceAccount", "name": "default"}],
                    roleRef={"apiGroup": RBAC.partition("/")[0], "kind": "Role", "name": role})


def secret_volume(name, **fields):
    return {"name": name, "secret": {"secretName": name, **fields}}


class PlacementTest(unittest.TestCase):
    """Each test has its own namespace, which the site agent has to create."""

    @classmethod
    def setUpClass(cls):
        cls.hub = cls.enterClassContext(Cluster(count=1))
        cls.site = cls.start_site()

    @classmethod
    def start_site(cls):
        site = cls.enterClassContext(Cluster(count=1))
        link = Link("north", cls.hub, site)
        link.join()
        link.start()
        cls.addClassCleanup(link.stop)
        return site

    def setUp(self):
        self.namespace = self.id().rpartition(".test_")[2].replace("_", "-")[:40].strip("-")
        body = {"metadata": {"name": self.namespace}}
        self.hub.call("POST", "/api/v1/namespaces", body, codes=(201,))

    def path(self, kind, name=""):
        version = VERSIONS.get(kind, "v1")
        plural = PLURALS.get(kind, f"{kind.lower()}s")
        root = "api" if version == "v1" else "apis"
        return f"/{root}/{version}/namespaces/{self.namespace}/{plural}/{name}".rstrip("/")

    def create(self, *objects):
        for one in objects:
            self.hub.call("POST", self.path(one["kind"]), one, codes=(201,))

    def patch(self, kind, name, **fields):
        self.hub.call("PATCH", self.path(kind, name), fields, MERGE)

    def placed(self, kind, name):
        """Returns the object at the site, or None."""
        found = self.site.call("GET", self.path(kind, name), codes=(200, 404))
        return found if found["kind"] == kind else None

    def wait_condition(self, reason, text="", kind="Placement", name="all"):
        """Waits for a Ready condition of the current generation, and returns the object."""
        seen = []

        def check():
            found = self.hub.call("GET", self.path(kind, name), codes=(200, 404))
            status = found["status"] if found["kind"] == kind else {}
            seen[:] = status.get("conditions", [])
            is_current = seen and status["observedGeneration"] == found["metadata"]["generation"]
            matches = is_current and seen[0]["reason"] == reason and text in seen[0]["message"]
            return found if matches else None

        try:
            return wait_for(f"{kind} {name} reports {reason} {text}", check, step_s=0.1)
        except Exception as error:
            error.add_note(f"conditions: {seen}")
            raise

    def wait_objects(self, count):
        wait_for(f"{count} objects are placed",
                 lambda: self.wait_condition("Placed")["status"]["applied"] == count)  # fmt: skip

    def deliveries(self):
        path = "/apis/site.tutti.dev/v1/namespaces/site-north/deliveries"
        return {one["metadata"]["name"].partition(".")[2]: one["spec"]
                for one in self.hub.call("GET", path)["items"]
                if one["metadata"]["name"].startswith(f"{self.namespace}.")}  # fmt: skip

    def wait_tenants(self):
        path = f"/api/v1/namespaces/{self.namespace}"
        wait_for("the namespace has tenants", lambda: "tutti.dev/tenants" in self.hub.call(
            "GET", path)["metadata"].get("annotations", {}))  # fmt: skip

    def create_as_tenant(self, *objects):
        """Creates objects as a user who has only the role `edit` in the test's namespace."""
        self.hub.issue("user", self.namespace)
        self.create(manifest("RoleBinding", "edit", roleRef={"kind": "ClusterRole", "name": "edit"},
                             subjects=[{"kind": "User", "name": self.namespace}]))  # fmt: skip
        with self.hub.pooled_client(user=self.namespace) as client:
            return [client.call("POST", self.path(one["kind"]), one) for one in objects]


class Applications(PlacementTest):
    def test_dependencies_follow_a_workload(self):
        labels = {"matchLabels": {"app": "web"}}
        ports = [{"name": name.lower(), "port": 53, "protocol": name} for name in ("TCP", "UDP")]
        backend = {"service": {"name": "public", "port": {"number": 53}}}
        claim = {"accessModes": ["ReadWriteOnce"], "volumeName": "of-the-hub",
                 "resources": {"requests": {"storage": "1Gi"}}}  # fmt: skip
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        needed = [
            manifest("ServiceAccount", "web", imagePullSecrets=[{"name": "registry"}]),
            manifest("Secret", "registry", stringData={".dockerconfigjson": "{}"}),
            manifest("Secret", "certificate", stringData={"tls.crt": "-"}),
            manifest("PersistentVolumeClaim", "data", spec=claim),
            manifest("Service", "public",
                     spec={"type": "NodePort", "selector": {"app": "web"}, "ports": ports}),
            manifest("Service", "peers", spec={"clusterIP": "None", "selector": {"app": "web"}}),
            manifest("Ingress", "web",
                     spec={"defaultBackend": backend, "tls": [{"secretName": "certificate"}]}),
            manifest("NetworkPolicy", "web", spec={"podSelector": labels}),
            manifest("PodDisruptionBudget", "web", spec={"selector": labels, "maxUnavailable": 1}),
            manifest("HorizontalPodAutoscaler", "web",
                     spec={"scaleTargetRef": target, "maxReplicas": 3}),
        ]  # fmt: skip
        unrelated = [
            manifest("Service", "other", spec={"selector": {"app": "other"}, "ports": ports}),
            manifest("RoleBinding", "web", roleRef={"kind": "ClusterRole", "name": "admin"},
                     subjects=[{"kind": "ServiceAccount", "name": "web"}]),
        ]  # fmt: skip
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
                   secret_volume("extra", optional=True), secret_volume("password")]  # fmt: skip
        self.create(*needed, *unrelated,
                    deployment("web", serviceAccountName="web", volumes=volumes), placement())
        self.wait_condition("DependencyMissing", "deployments/web needs secrets/password")
        self.patch("Placement", "all", spec={"skipDependencies": ["Secret/password"]})
        self.wait_objects(len(needed) + 1)
        for one in (*needed, *unrelated):
            found = self.placed(one["kind"], one["metadata"]["name"])
            self.assertEqual(found is not None, one in needed, one)
        self.assertEqual(self.placed("Service", "peers")["spec"]["clusterIP"], "None")
        self.assertNotIn("volumeName", self.placed("PersistentVolumeClaim", "data")["spec"])
        self.check_allocations_are_kept()
        self.hub.call("DELETE", self.path("ServiceAccount", "web"))
        self.wait_condition("DependencyMissing", "needs serviceaccounts/web")
        for kept in ("serviceaccounts.web", "secrets.registry"):
            self.assertNotIn("remove", self.deliveries()[kept])

        self.hub.call("DELETE", self.path("Placement", "all"))
        wait_for("all Deliveries are withdrawn", lambda: not self.deliveries())
        self.assertIsNone(self.placed("Service", "public"))
        self.assertNotIn("deletionTimestamp",
                         self.placed("PersistentVolumeClaim", "data")["metadata"])  # fmt: skip

    def check_allocations_are_kept(self):
        deliveries = self.deliveries()
        self.assertEqual(deliveries["deployments.web"]["local"], ["spec.replicas"])
        self.assertNotRegex(json.dumps(deliveries["services.public"]), "nodePort|clusterIP|ipFam")
        before = self.placed("Service", "public")["spec"]
        self.patch("Service", "public", metadata={"labels": {"new": "yes"}})
        wait_for("the Service is updated",
                 lambda: "new" in self.placed("Service", "public")["metadata"]["labels"])
        self.assertEqual(self.placed("Service", "public")["spec"], before)

    def test_companions_deliver_only_the_secrets_that_they_can_use(self):
        backend = {"service": {"name": "web", "port": {"number": 80}}}
        pull = [{"name": name} for name in ("password", "shared", "not/a/name")]
        self.create(manifest("Secret", "password", stringData={"a": "b"}),
                    manifest("Secret", "shared"),
                    manifest("ServiceAccount", "web", imagePullSecrets=pull),
                    manifest("Service", "web",
                             spec={"clusterIP": "None", "selector": {"app": "a"}}),
                    manifest("Ingress", "web",
                             spec={"defaultBackend": backend, "tls": [{"secretName": "password"}]}),
                    deployment("a", serviceAccountName="web"),
                    deployment("b", volumes=[secret_volume("shared")]), placement())  # fmt: skip
        self.wait_objects(6)
        self.hub.call("DELETE", self.path("ServiceAccount", "web"))
        self.wait_condition("DependencyMissing", "needs serviceaccounts/web")
        self.assertEqual([name for name in self.deliveries() if name.startswith("secrets.")],
                         ["secrets.shared"])  # fmt: skip

    def test_search_for_dependencies_is_bounded(self):
        terms = [{"key": f"k{i}", "operator": "In", "values": [f"v{j}" for j in range(250)]}
                 for i in range(60)]  # fmt: skip
        for name in "abcd":
            self.create(manifest("NetworkPolicy", name,
                                 spec={"podSelector": {"matchExpressions": terms}}))  # fmt: skip
        web = deployment("web")
        web["spec"]["template"]["metadata"]["labels"].update({f"l{i}": "" for i in range(250)})
        self.create(*({**web, "metadata": {"name": f"web-{i}"}} for i in range(70)), placement())
        self.wait_condition("PlacementFailed", "too many workloads, Services")

    def test_pod_security_of_a_new_namespace(self):
        self.create(deployment("web"), placement())
        self.wait_objects(1)
        pod = manifest("Pod", "root", spec=template("root", hostPID=True)["spec"])
        wait_for("the default ServiceAccount", lambda: self.placed("ServiceAccount", "default"))
        denial = self.site.call("POST", self.path("Pod"), pod, codes=(403,))
        self.assertIn("violates PodSecurity", denial["message"])

    def test_tutti_site(self):  # the name selects the site agent's namespace
        self.create(deployment("web"), placement())
        self.wait_condition("Refused", "holds the site agent's credentials")

    def test_shared_dependency_outlives_one_placement(self):
        for name in "ab":
            self.create(deployment(name, volumes=[secret_volume("shared")]),
                        placement(name, selector={"matchLabels": {"app": name}}))  # fmt: skip
        self.wait_condition("DependencyMissing", "deployments/b needs secrets/shared", name="b")
        self.create(manifest("Secret", "shared"))
        self.assertEqual(self.wait_condition("Placed", name="b")["status"]["applied"], 2)
        uid = self.placed("Secret", "shared")["metadata"]["uid"]
        self.hub.call("DELETE", self.path("Placement", "a"))
        wait_for("a is withdrawn", lambda: "deployments.a" not in self.deliveries())
        self.assertEqual(self.placed("Secret", "shared")["metadata"]["uid"], uid)
        self.assertNotIn("remove", self.deliveries()["secrets.shared"])

    def test_custom_resources_and_roles(self):
        self.hub.call("POST", CRDS, WIDGETS, codes=(201,))
        wait_for("the hub serves Widgets",
                 lambda: "items" in self.hub.call("GET", self.path("Widget"), codes=(200, 404)))
        role = {"apiGroup": RBAC.partition("/")[0], "kind": "Role", "name": "app:reader"}
        self.create(manifest("Widget", "one", size=1), manifest("Role", "app:reader"),
                    manifest("RoleBinding", "app:reader", roleRef=role),
                    placement(kinds=["Widget.example.com", "RoleBinding"]))  # fmt: skip
        self.wait_condition("Refused", "does not serve Widget in example.com/v1")
        self.site.call("POST", CRDS, WIDGETS, codes=(201,))
        wait_for("the site serves Widgets",
                 lambda: "items" in self.site.call("GET", self.path("Widget"), codes=(200, 404)))
        self.patch("Widget", "one", size=2)
        self.wait_objects(3)
        self.assertEqual(self.placed("Widget", "one")["size"], 2)
        self.assertIsNotNone(self.placed("Role", "app:reader"))
        broken = {"conditions": [{"type": "Ready", "status": "False", "message": "no parts"}]}
        self.site.call("PATCH", f"{self.path('Widget', 'one')}/status", {"status": broken}, MERGE)
        self.wait_condition("Placing", "widgets--example-com/one: no parts")

    def test_tenant_binds_only_roles_of_the_hub(self):
        rules = [{"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"]}]
        self.site.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}},
                       codes=(201,))  # fmt: skip
        self.site.call("POST", self.path("Role"), manifest("Role", "taken", rules=rules),
                       codes=(201,))  # fmt: skip
        self.create_as_tenant()
        self.wait_tenants()
        self.create(*(manifest("Role", name) for name in ("free", "taken")),
                    role_binding("free"), role_binding("taken"),
                    placement(kinds=["RoleBinding"], skipDependencies=["Role/taken"]))  # fmt: skip
        self.wait_condition("Refused", "its Role at the site is not owned by the hub")
        wait_for("the hub's Role is bound", lambda: self.placed("RoleBinding", "free"))
        self.assertIsNone(self.placed("RoleBinding", "taken"))

        # The site takes over the Role. Its binding stays, but accepts no other subjects.
        release = {"metadata": {"annotations": {"site.tutti.dev/hub": None}}}
        self.site.call("PATCH", self.path("Role", "free"), release, MERGE)
        self.patch("RoleBinding", "free", subjects=[{"kind": "User", "name": "other"}])
        self.wait_condition("Refused", "rolebindings/free: its Role at the site is not owned")
        self.assertEqual(self.placed("RoleBinding", "free")["subjects"][0]["name"], "default")
        self.patch("RoleBinding", "free", subjects=[])
        wait_for("access is revoked",
                 lambda: not self.placed("RoleBinding", "free").get("subjects"))

    def test_one_cluster_restarts_a_workload(self):
        request, checksum = "secrets.tutti.dev/restart-on-change", "secrets.tutti.dev/checksum"
        self.create(manifest("Secret", "web", stringData={"a": "1"}))
        for name in "web", "local":  # the hub lacks the second Secret
            workload = deployment(name, volumes=[secret_volume(name)])
            workload["metadata"]["annotations"] = {request: "true"}
            self.create(workload)
        wait_for("the hub's checksum", lambda: checksum in self.hub.call(
            "GET", self.path("Deployment", "web"))["metadata"]["annotations"])  # fmt: skip
        self.create(placement())
        for name, is_requested in ("web", False), ("local", True):
            found = wait_for(name, lambda name=name: self.placed("Deployment", name))
            self.assertEqual(request in found["metadata"]["annotations"], is_requested)
        self.patch("Secret", "web", stringData={"a": "2"})
        wait_for("the restart",
                 lambda: checksum in json.dumps(self.placed("Deployment", "web")["spec"]))

    def test_secret_history_stays_on_the_hub(self):
        self.create(manifest("Secret", "kv", stringData={"a": "1", ".vault-versions": "{}"}),
                    placement(kinds=["Secret"]))  # fmt: skip
        self.wait_objects(1)
        self.assertEqual(list(self.placed("Secret", "kv")["data"]), ["a"])
        self.patch("Secret", "kv", data={"a": None})
        wait_for("the key is removed", lambda: not self.placed("Secret", "kv").get("data"))
        self.wait_objects(1)

    def test_repair_request_stays_on_the_hub(self):
        """A site would remove the request after each repair, and the agent would restore it."""
        one = stack("app", {"name": "a", "object": manifest("ConfigMap", "a")}, suspend=True)
        one["metadata"]["annotations"] = {"infra.tutti.dev/repair": "true"}
        self.create(one, placement(kinds=["Stack"]))
        path = f"/apis/site.tutti.dev/v1/namespaces/site-north/deliveries/{self.namespace}"
        spec = wait_for("the Delivery", lambda: self.hub.call(
            "GET", f"{path}.stacks.app", codes=(200, 404)).get("spec"))  # fmt: skip
        self.assertNotIn("annotations", spec["object"]["metadata"])

    def test_changed_job_is_replaced(self):
        def job(image):
            spec = {"suspend": True, "ttlSecondsAfterFinished": 1,
                    "template": template("once", image, restartPolicy="Never")}  # fmt: skip
            return manifest("Job", "once", spec=spec)

        def image():
            found = self.placed("Job", "once")
            return found and found["spec"]["template"]["spec"]["containers"][0]["image"]

        self.create(job("once:1"), placement(kinds=["Job"]))
        self.wait_objects(1)
        self.assertNotIn("ttlSecondsAfterFinished", self.placed("Job", "once")["spec"])
        uid = self.hub.call("GET", self.path("Job", "once"))["metadata"]["uid"]
        self.assertNotIn(uid, json.dumps(self.placed("Job", "once")))
        override = {"sites": {}, "kind": "Job", "spec": job("once:2")["spec"]}
        self.patch("Placement", "all", spec={"overrides": [override]})
        wait_for("the Job is replaced", lambda: image() == "once:2")
        self.assertNotIn("ttlSecondsAfterFinished", self.placed("Job", "once")["spec"])
        override["spec"]["template"]["spec"]["restartPolicy"] = "Always"
        self.patch("Placement", "all", spec={"overrides": [override]})
        self.wait_condition("Refused", "restartPolicy")
        self.assertEqual(image(), "once:2", "an invalid replacement deletes nothing")

    def test_job_with_an_unrecorded_template_is_kept(self):
        """The last-applied annotation has only a hash of a large manifest."""
        pod = template("large", restartPolicy="Never")
        pod["spec"]["containers"][0]["args"] = ["x" * 300000]
        self.create(manifest("Job", "large", spec={"suspend": True, "template": pod}),
                    placement(kinds=["Job"]))  # fmt: skip
        uid = wait_for("the Job", lambda: self.placed("Job", "large"))["metadata"]["uid"]
        change = {"completionMode": "Indexed", "completions": 1}
        self.patch("Placement", "all", spec={"overrides": [{"sites": {}, "spec": change}]})
        self.wait_condition("Refused", "immutable")
        self.patch("Placement", "all", spec={"overrides": None})
        self.wait_objects(1)
        self.assertEqual(self.placed("Job", "large")["metadata"]["uid"], uid)

    def application(self, database, version):
        """Returns the resources of a Stack that holds a template Stack and its Placement."""
        web = deployment("web", image="web:${parameters.version}",
                         volumes=[secret_volume("password")])  # fmt: skip
        text = manifest("ConfigMap", "text", data={"a": "${db.metadata.name} $${HOME}"})
        shop = stack("shop", {"name": "db", "object": database},
                     {"name": "web", "object": web, "dependsOn": ["db"]},
                     {"name": "text", "object": text, "deletionPolicy": "Retain"},
                     suspend=True, parameters={"version": version})  # fmt: skip
        everywhere = placement(kinds=["Stack"], expandStacks=True)
        return [{"name": "shop", "object": shop},
                {"name": "all", "object": everywhere, "dependsOn": ["shop"]}]  # fmt: skip

    def database(self, is_healthy):
        return deployment("db", replicas=0 if is_healthy else 1)

    def test_expanded_stack_decides_the_readiness_of_its_parent(self):
        def web_image():
            return self.placed("Deployment", "web")["spec"]["template"]["spec"]["containers"][0]

        self.create(manifest("Secret", "password"),
                    stack("root", *self.application(self.database(True), "1")))  # fmt: skip
        self.wait_condition("Synced", kind="Stack", name="root")
        self.assertEqual(web_image()["image"], "web:1")
        self.assertEqual(self.placed("ConfigMap", "text")["data"], {"a": "db ${HOME}"})
        self.assertIsNotNone(self.placed("Secret", "password"))
        self.assertEqual(self.hub.call("GET", self.path("Deployment"))["items"], [])

        bad = self.application(self.database(False), "2")
        self.patch("Stack", "root", spec={"resources": bad})
        root = self.wait_condition("Progressing", "north: deployments/db: ", kind="Stack",
                                   name="root")  # fmt: skip
        wait_for("db is applied",
                 lambda: self.placed("Deployment", "db")["metadata"]["generation"] > 1)
        self.assertEqual(root["status"]["lastReadyGeneration"], 1)
        self.assertEqual(web_image()["image"], "web:1", "web waits for db")

        good = self.application(self.database(True), "3")
        self.patch("Stack", "root", spec={"resources": good})
        self.wait_condition("Synced", kind="Stack", name="root")
        self.assertEqual(web_image()["image"], "web:3")
        self.hub.call("DELETE", self.path("Stack", "root"))
        wait_for("all Deliveries are withdrawn", lambda: not self.deliveries())
        self.assertIsNone(self.placed("Deployment", "db"))
        self.assertIsNotNone(self.placed("ConfigMap", "text"))

    def test_templates_need_no_nodes_on_the_hub(self):
        everywhere = {"name": "all", "object": placement(replicas=0), "dependsOn": ["web"]}
        self.create(stack("root", {"name": "web", "object": deployment("web", 2)}, everywhere))
        self.wait_condition("Synced", kind="Stack", name="root")
        self.assertIsNotNone(self.placed("Deployment", "web"))
        self.create(placement("nowhere", sites={"matchLabels": {"no": "site"}}))
        self.wait_condition("SiteNotFound", "selects no site", name="nowhere")

    def test_stack_that_cannot_be_expanded(self):
        self.create(manifest("Secret", "password", stringData={"a": "b"}))
        copy = manifest("Secret", "copy", data={"a": "${secret/password:data.a}"})
        self.create(stack("shop", {"name": "copy", "object": copy}, suspend=True),
                    placement(kinds=["Stack"], expandStacks=True))  # fmt: skip
        self.wait_condition("PlacementFailed", "resource copy uses ${secret/password:data.a}")
        token = manifest("Secret", "token", type="kubernetes.io/service-account-token")
        token["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "default"}
        self.patch("Stack", "shop", spec={"resources": [{"name": "token", "object": token}]})
        self.wait_condition("PlacementFailed", "resource token is a credential")
        self.assertEqual(self.deliveries(), {})

    def test_expanded_stack_is_authorized_for_its_own_identity(self):
        groups = ["workflow.tutti.dev", "apps"]
        rules = [{"verbs": ["*"], "apiGroups": groups, "resources": ["statemachines"]}]
        task = {"Type": "Task", "Resource": "object:apply", "End": True,
                "Parameters": manifest("Deployment", "web")}  # fmt: skip
        definition = json.dumps({"StartAt": "a", "States": {"a": task}})
        machine = manifest("StateMachine", "deploy", spec={"definition": definition})
        self.create(manifest("ServiceAccount", "author"), manifest("Role", "author", rules=rules),
                    manifest("RoleBinding", "author", roleRef={"kind": "Role", "name": "author"},
                             subjects=[{"kind": "ServiceAccount", "name": "author"}]),
                    stack("shop", {"name": "deploy", "object": machine}, suspend=True,
                          serviceAccountName="author"),
                    placement(kinds=["Stack"], expandStacks=True))  # fmt: skip
        self.wait_condition("Paused", "its task on a Deployment")
        self.assertEqual(self.deliveries(), {})
        self.patch("Role", "author", rules=[{**rules[0], "resources": ["*"]}])
        wait_for("the Delivery", self.deliveries)
        self.patch("Role", "author", rules=[])
        self.wait_condition("Paused", "resource deploy requires permission")
        self.assertNotIn("remove", self.deliveries()["statemachines.deploy"])

    def escape_if(self, condition):
        """Returns a resource that is in another namespace if `condition` holds."""
        metadata = {"namespace": f"${{{condition} ? 'default' : '{self.namespace}'}}"}
        return {"name": "planted", "object": manifest("ConfigMap", "planted", metadata=metadata)}

    def test_escaped_parameter_is_authorized_as_it_is_applied(self):
        resource = self.escape_if("size(parameters.p) == 4")
        nested = stack("inner", resource, parameters={"p": "$${x}"})
        (response,) = self.create_as_tenant(
            stack("outer", {"name": "inner", "object": nested}, suspend=True))
        self.assertEqual(response.code, 403, response.text)
        self.assertIn('"planted" in default', response.json["message"])

    def test_equal_overrides_are_authorized_for_each_site(self):
        sites = "/apis/site.tutti.dev/v1/sites"
        self.hub.call("POST", sites, {"metadata": {"name": "east", "labels": {"plain": "yes"}},
                                      "spec": {}}, codes=(201,))  # fmt: skip
        self.addCleanup(self.hub.call, "DELETE", f"{sites}/east", codes=(200, 202))
        (response,) = self.create_as_tenant(
            stack("shop", self.escape_if("locals.s == 'v2'"), suspend=True, parameters={"n": 2.0},
                  locals={"s": "v${parameters.n}"}))  # fmt: skip
        self.assertEqual(response.code, 201, response.text)
        others = {"matchExpressions": [{"key": "plain", "operator": "DoesNotExist"}]}
        override = {"sites": others, "spec": {"parameters": {"n": 2}}}
        self.create(placement(kinds=["Stack"], overrides=[override]))
        self.wait_condition("Paused", '"planted" in default')

    def test_override_cannot_compute_the_rules_of_a_role(self):
        """The site receives the objects of an expanded Stack, so it cannot reject the reference."""
        account = {"kind": "ServiceAccount", "name": "author"}
        self.create(manifest("ServiceAccount", "author"),
                    manifest("RoleBinding", "author", subjects=[account],
                             roleRef={"kind": "ClusterRole", "name": "admin"}),
                    stack("shop", suspend=True, serviceAccountName="author"))  # fmt: skip
        role = {"name": "all", "object": manifest("Role", "all", rules="${parameters.rules}")}
        rules = [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}]
        # Admission leaves a patch with a ServiceAccount to the controller.
        patch = {"resources": [role], "parameters": {"rules": rules}}
        patch["serviceAccountName"] = "author"
        self.create(placement(kinds=["Stack"], expandStacks=True,
                              overrides=[{"sites": {}, "spec": patch}]))  # fmt: skip
        self.wait_condition("Paused", "rules of resource all must be literal")
        self.assertEqual(self.deliveries(), {})

    def test_former_field_name_in_a_computed_spec_is_authorized(self):
        pool = {**manifest("ServerPool", "pool", spec="${locals.pool}"),
                "apiVersion": "infra.tutti.dev/v1"}  # fmt: skip
        spec = {"replicas": 0, "server": {"provider": "granted"},
                "elsewhere": [{"provider": "forbidden"}]}  # fmt: skip
        rule = {"verbs": ["use"], "apiGroups": ["infra.tutti.dev"],
                "resources": ["serverproviders"], "resourceNames": ["granted"]}  # fmt: skip
        self.create(manifest("Role", "use", rules=[rule]),
                    manifest("RoleBinding", "use", roleRef={"kind": "Role", "name": "use"},
                             subjects=[{"kind": "User", "name": self.namespace}]))  # fmt: skip
        (response,) = self.create_as_tenant(
            stack("shop", {"name": "pool", "object": pool}, suspend=True, locals={"pool": spec}))
        self.assertEqual(response.code, 201, response.text)
        self.create(placement(kinds=["Stack"]))
        self.wait_condition("Paused", "forbidden")
        self.patch("Placement", "all", spec={"expandStacks": True})
        self.wait_condition("Paused", "forbidden")

    def test_service_account_cannot_be_site_local(self):
        """Without its ServiceAccount, the IdlePolicy would run as the site agent's user."""
        edit = {"kind": "ClusterRole", "name": "edit"}
        self.create(manifest("ServiceAccount", "idle"),
                    manifest("RoleBinding", "idle", roleRef=edit,
                             subjects=[{"kind": "ServiceAccount", "name": "idle"}]),
                    manifest("IdlePolicy", "idle",
                             spec={"selector": {}, "serviceAccountName": "idle"}))  # fmt: skip
        self.create(placement(kinds=["IdlePolicy"], local=["spec.serviceAccountName."]))
        self.wait_condition("Paused", "cannot authorize spec.serviceAccountName")
        self.assertEqual(self.deliveries(), {})
        self.patch("Placement", "all", spec={"local": ["spec.idleHours"]})
        wait_for("the Delivery", self.deliveries)
        many = {"spec": {"local": [f"spec.f{index}" for index in range(65)]}}
        status = self.hub.call("PATCH", self.path("Placement", "all"), many, MERGE, codes=(422,))
        self.assertIn("at most 64", status["message"])

    def test_events_are_not_placed(self):
        about = {"kind": "Pod", "name": "web", "namespace": self.namespace}
        self.create(manifest("Event", "web", involvedObject=about), manifest("ConfigMap", "web"),
                    placement(kinds=["Event", "ConfigMap"]))  # fmt: skip
        self.wait_objects(1)
        self.assertEqual(list(self.deliveries()), ["configmaps.web"])

    def test_dependencies_are_read_as_the_service_account(self):
        rules = [{"verbs": ["place"], "apiGroups": ["site.tutti.dev"], "resources": ["sites"]},
                 {"verbs": ["get"], "apiGroups": ["", "apps"],
                  "resources": ["secrets", "deployments"]}]  # fmt: skip
        account = {"kind": "ServiceAccount", "name": "placer", "namespace": self.namespace}
        role = {"metadata": {"name": "placer"}, "rules": rules}
        self.hub.call("POST", f"/apis/{RBAC}/clusterroles", role, codes=(201,))
        self.hub.call("POST", f"/apis/{RBAC}/clusterrolebindings",
                      {"metadata": {"name": "placer"}, "subjects": [account],
                       "roleRef": {"kind": "ClusterRole", "name": "placer"}}, codes=(201,))
        volumes = [{"name": "private", "configMap": {"name": "private"}}]
        self.create(manifest("ServiceAccount", "placer"), manifest("ConfigMap", "private"),
                    deployment("web", volumes=volumes), placement(serviceAccountName="placer"))
        self.wait_condition("Paused", "delivering configmaps requires permission to get them")
        self.assertEqual(self.deliveries(), {})
        rules.append({"verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"],
                      "resourceNames": ["private"]})  # fmt: skip
        self.hub.call("PUT", f"/apis/{RBAC}/clusterroles/placer", role)
        self.wait_objects(2)


class Scheduling(unittest.TestCase):
    def start_clusters(self, **webhook):
        """Returns a hub, a site that is slow to create some ConfigMaps, and their stopped link."""
        hub = self.enterContext(Cluster(count=1))
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=128))
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        site = self.enterContext(Cluster(count=1, options=["--egress", address]))
        site.call("POST", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", {
            "metadata": {"name": "silent"},
            "webhooks": [{
                "name": "silent.example.com", "sideEffects": "None", **webhook,
                "admissionReviewVersions": ["v1"],
                "objectSelector": {"matchLabels": {"app": "slow"}},
                "clientConfig": {"url": f"https://{address}"},
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"],
                           "operations": ["CREATE"]}]}]}, codes=(201,))  # fmt: skip
        link = Link("north", hub, site)
        link.join()
        self.addCleanup(link.stop)
        return hub, site, link

    def test_configuration_is_applied_before_its_workload(self):
        hub, site, link = self.start_clusters(timeoutSeconds=1, failurePolicy="Ignore")
        maps = "/api/v1/namespaces/default/configmaps"
        workloads = "/apis/apps/v1/namespaces/default/deployments"
        api = "/apis/site.tutti.dev/v1/namespaces"
        volume = {"name": "web", "configMap": {"name": "web"}}
        for path, body in ((maps, {"metadata": {"name": "web", "labels": {"app": "slow"}}}),
                           (workloads, deployment("web", volumes=[volume])),
                           (f"{api}/default/placements", placement())):  # fmt: skip
            hub.call("POST", path, body, codes=(201,))
        wait_for("the Deliveries",
                 lambda: len(hub.call("GET", f"{api}/site-north/deliveries")["items"]) == 2)
        link.start()
        wait_for("the workload", lambda: site.call("GET", workloads)["items"])
        self.assertEqual(site.call("GET", f"{maps}/web", codes=(200, 404))["kind"], "ConfigMap")

    def test_slow_deliveries_of_one_namespace_do_not_delay_another(self):
        hub, site, link = self.start_clusters(timeoutSeconds=30)
        link.start()

        def place(space, count):
            hub.call("POST", "/api/v1/namespaces", {"metadata": {"name": space}}, codes=(201,))
            for index in range(count):
                body = {"metadata": {"name": f"m{index:03}", "labels": {"app": space}}}
                hub.call("POST", f"/api/v1/namespaces/{space}/configmaps", body, codes=(201,))
            spec = {"kinds": ["ConfigMap"], "selector": {}, "sites": {}}
            hub.call("POST", f"/apis/site.tutti.dev/v1/namespaces/{space}/placements",
                     {"metadata": {"name": "all"}, "spec": spec}, codes=(201,))  # fmt: skip

        def deliveries():
            path = "/apis/site.tutti.dev/v1/namespaces/site-north/deliveries"
            return hub.call("GET", path)["items"]

        place("slow", 100)
        wait_for("its Deliveries exist", lambda: len(deliveries()) >= 100)
        place("quick", 1)
        quick = "/api/v1/namespaces/quick/configmaps/m000"
        wait_for("the other namespace is served",
                 lambda: site.call("GET", quick, codes=(200, 404))["kind"] != "Status")  # fmt: skip
        reported = [each for each in deliveries() if "state" in each.get("status", {})]
        self.assertLess(len(reported), 80)


if __name__ == "__main__":
    run_tests(__doc__)
