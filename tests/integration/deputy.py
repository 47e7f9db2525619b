"""Manifests and a base class for the tests of objects that act on behalf of a user."""
import json
import unittest

from cluster import Cluster, wait_for

RBAC = "/apis/rbac.authorization.k8s.io/v1"
INFRA, FLOW, SITE = (f"{group}.tutti.dev" for group in ("infra", "workflow", "site"))
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
MERGE = {"Content-Type": "application/merge-patch+json"}
MISSING_OWNER = {"metadata": {"ownerReferences": [{
    "apiVersion": "v1", "kind": "ConfigMap", "name": "none",
    "uid": "00000000-0000-4000-8000-000000000001"}]}}  # fmt: skip


def rule(group, resources, verbs="*", **more):
    return {"apiGroups": [group], "resources": resources.split(), "verbs": verbs.split(), **more}


def reauthorize(value):
    return {"metadata": {"annotations": {"tutti.dev/reauthorize": value}}}


def takeover_of(stored):
    return reauthorize("{uid}/{generation}".format(**stored["metadata"]))


def named(name, **members):
    return {"metadata": {"name": name}, **members}


def config_map(name, namespace=None, **resource):
    metadata = {"namespace": namespace} if namespace else {}
    item = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "1"}}
    return {"name": name, "object": item, **resource}


def stack(name, *resources, **spec):
    return named(name, apiVersion=f"{INFRA}/v1", kind="Stack",
                 spec={"resources": resources, **spec})  # fmt: skip


def machine(name, resource, parameters, **spec):
    state = {"Type": "Task", "Resource": resource, "Parameters": parameters, "End": True}
    definition = json.dumps({"StartAt": "A", "States": {"A": state}})
    return named(name, apiVersion=f"{FLOW}/v1", kind="StateMachine",
                 spec={"definition": definition, **spec})  # fmt: skip


def a_map(name, **metadata):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, **metadata}}


class DeputyTest(unittest.TestCase):
    """Gives each test a namespace in a shared cluster that has the user ann."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.cluster.issue("user", "ann")

    def setUp(self):
        self.ns = "-".join(self.id().split(".")[-1].split("_")[1:5])
        self.call("POST", "/api/v1/namespaces", named(self.ns))
        self.maps = f"/api/v1/namespaces/{self.ns}/configmaps"
        self.stacks = self.path(INFRA, "stacks")
        self.machines = self.path(FLOW, "statemachines")

    def path(self, group, resource):
        return f"/apis/{group}/v1/namespaces/{self.ns}/{resource}"

    def send(self, method, path, body=None, user="admin"):
        def done():
            with self.cluster.pooled_client(user=user) as client:
                response = client.call(method, path, body, MERGE if method == "PATCH" else None)
            return response if response.code < 500 else None

        return wait_for(f"{method} {path}", done)

    def call(self, method, path, body=None, user="admin"):
        response = self.send(method, path, body, user)
        self.assertLess(response.code, 300, response.text)
        return response.json

    def forbidden(self, text, *request, **more):
        response = self.send(*request, **more)
        self.assertEqual(response.code, 403, response.text)
        self.assertIn(text, response.json["message"])

    def bind_edit(self):
        binding = named("edit", roleRef={"kind": "ClusterRole", "name": "edit"},
                        subjects=[{"kind": "User", "name": "ann"}])  # fmt: skip
        self.call("POST", f"{RBAC}/namespaces/{self.ns}/rolebindings", binding)

    def edit(self, path, user="ann", **spec):
        return self.call("PATCH", path, {"spec": spec}, user)

    def wait_tenants(self):
        wait_for("the tenants", lambda: "tutti.dev/tenants" in self.call(
            "GET", f"/api/v1/namespaces/{self.ns}")["metadata"].get("annotations", {}))

    def takeover(self, path):
        """Returns the patch that takes over the object in its current state."""
        return takeover_of(self.call("GET", path))

    def exists(self, path):
        return self.send("GET", path).code == 200

    def grant(self, name, *rules, subject=None, is_cluster_wide=False):
        """Binds a role with `rules` to ann or `subject`, and returns the binding's path."""
        base = RBAC if is_cluster_wide else f"{RBAC}/namespaces/{self.ns}"
        prefix, kind = ("cluster", "ClusterRole") if is_cluster_wide else ("", "Role")
        if rules:
            self.call("POST", f"{base}/{prefix}roles", named(name, rules=rules))
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name}
        subjects = [subject or {"kind": "User", "name": "ann"}]
        self.call("POST", f"{base}/{prefix}rolebindings",
                  named(name, roleRef=role, subjects=subjects))  # fmt: skip
        return f"{base}/{prefix}rolebindings/{name}"

    def grant_admin(self):
        binding = named("admin", roleRef={"kind": "ClusterRole", "name": "admin"},
                        subjects=[{"kind": "User", "name": "ann"}])  # fmt: skip
        self.call("POST", f"{RBAC}/namespaces/{self.ns}/rolebindings", binding)

    def account(self, name):
        self.call("POST", f"/api/v1/namespaces/{self.ns}/serviceaccounts", named(name))
        return {"kind": "ServiceAccount", "name": name, "namespace": self.ns}

    def status(self, path):
        return self.call("GET", path).get("status", {})

    def wait_reason(self, path, reason):
        def found():
            conditions = self.status(path).get("conditions", [])
            return next((c for c in conditions if reason in (c["type"], c["reason"])), None)

        return wait_for(f"{path} is {reason}", found).get("message")

    def start(self, name, of, user="admin"):
        executions = self.path(FLOW, "executions")
        self.call("POST", executions, named(name, spec={"stateMachine": of}), user)
        return f"{executions}/{name}"

    def finish(self, execution):
        wait_for("the execution ends", lambda: "completionTime" in self.status(execution))
        return self.status(execution)

    def why(self, kind, name):
        return self.cluster.ctl("why", kind, name, "-n", self.ns, code=3)

    def plan(self, *objects, user="admin"):
        return self.send("POST", "/tutti/v1/plan", {"namespace": self.ns, "objects": objects}, user)
