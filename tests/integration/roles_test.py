#!/usr/bin/env python3
"""Tests the built-in roles: they cover every kind, and the examples of the access guide work.

Usage: roles_test.py [unittest arguments]
"""
import glob
import json
import re
import unittest

from cluster import ROOT, Cluster, run_tests, wait_for

RBAC = "/apis/rbac.authorization.k8s.io/v1"
INFRA, WORKFLOW = "infra.tutti.dev/v1", "workflow.tutti.dev/v1"
ROLES = ("view", "edit", "admin", "tutti:pipeline", "tutti:approver", "tutti:worker",
         "tutti:infrastructure-operator")  # fmt: skip
PIPELINE = "system:serviceaccount:ci:pipeline"

# Kinds that none of ROLES can create, by the reason. Kubernetes' cluster-scoped kinds are exempt.
NOT_CREATED = {
    "it decides who can sign in": "oidcissuers",
    "a controller writes it": "approvals controllerrevisions csistoragecapacities deliveries "
                              "endpoints endpointslices networkisolations activators tasks "
                              "virtualhosts",
    "a server writes it when it crashes": "quarantines",
    "it limits the users of a namespace": "limitranges resourcequotas",
    "it sets or lifts the rules of all namespaces": "planpolicies policyexceptions",
    "it decides which namespaces receive credentials": "credentialsources",
    "it decides which addresses the nodes announce": "addresspools",
    "it decides which clusters receive Secrets": "sites",
    "Kubernetes' roles omit it": "podtemplates",
}  # fmt: skip
# Kinds that none of ROLES can list.
NOT_LISTED = {
    "it names the databases and namespaces of other tenants": "credentialsources",
    "it decides who can sign in": "oidcissuers",
    "it lists the addresses of other namespaces' pods": "networkisolations",
    "it carries the Secrets of other namespaces": "deliveries",
    "it names objects of every namespace, for cluster administrators":
        "quarantines planpolicies policyexceptions",
    "Kubernetes' roles omit it": "csistoragecapacities podtemplates",
}


def schemas():
    for name in glob.glob(f"{ROOT}/model/kinds/*/*.json"):
        with open(name, encoding="utf-8") as handle:
            schema = json.load(handle)
        if "plural" in schema and (schema["namespaced"] or "tutti" in schema["group"]):
            yield schema


def item(version, kind, name, spec, **metadata):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **metadata},
            "spec": spec}  # fmt: skip


def path(body, namespace):
    plural = body["kind"].lower() + ("" if body["kind"] == "Software" else "s")
    return f"/apis/{body['apiVersion']}/namespaces/{namespace}/{plural}"


def server(name, **metadata):
    return item(INFRA, "Server", name, {"provider": "none"}, **metadata)


def firewall_rule(name, port=22):
    return item(INFRA, "FirewallRule", name, {"servers": {}, "ports": [port]})


def deployment(name):
    labels = {"app": name}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "none"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": pod}
    return item("apps/v1", "Deployment", name, spec)


def stack(name, *objects):
    resources = [{"name": each["metadata"]["name"], "object": each} for each in objects]
    return item(INFRA, "Stack", name, {"resources": resources})


def machine(name, resource, parameters):
    state = {"Type": "Task", "Resource": resource, "Parameters": parameters, "End": True}
    definition = json.dumps({"StartAt": "A", "States": {"A": state}})
    return item(WORKFLOW, "StateMachine", name, {"definition": definition})


class Roles(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        for name in ("test", "production-databases", "production", "ci"):
            cls.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}},
                             codes=(201,))  # fmt: skip
        for role in ROLES:
            binding = {"metadata": {"name": f"test-{role}"},
                       "roleRef": {"kind": "ClusterRole", "name": role},
                       "subjects": [{"kind": "User", "name": role}]}  # fmt: skip
            cls.cluster.call("POST", f"{RBAC}/clusterrolebindings", binding, codes=(201,))
        with open(f"{ROOT}/docs/guides/access/access.md", encoding="utf-8") as handle:
            examples = re.findall(r"^## Example.*?```yaml\n(.*?)```", handle.read(), re.S | re.M)
        with open(f"{cls.cluster.dir}/examples.yaml", "w", encoding="utf-8") as handle:
            handle.write("---\n".join(examples))
        cls.cluster.ctl("apply", "-f", handle.name)
        cls.grant("test", "ann", "use", "infra.tutti.dev", "serverproviders", "none")

    @classmethod
    def grant(cls, namespace, user, verb, group, resource, *names):
        metadata = {"name": f"{user}-{verb}-{resource}"}
        rule = {"verbs": [verb], "apiGroups": [group], "resources": [resource],
                "resourceNames": names}  # fmt: skip
        cls.cluster.call("POST", f"{RBAC}/namespaces/{namespace}/roles",
                         {"metadata": metadata, "rules": [rule]}, codes=(201,))  # fmt: skip
        cls.cluster.call("POST", f"{RBAC}/namespaces/{namespace}/rolebindings", {
            "metadata": metadata, "roleRef": {"kind": "Role", **metadata},
            "subjects": [{"kind": "User", "name": user}]}, codes=(201,))  # fmt: skip

    def call(self, user, code, method, url, body=None):
        headers = {"Impersonate-User": user} if user else {}
        if user == "ann":
            headers["Impersonate-Group"] = "developers"
        if method == "PATCH":
            headers["Content-Type"] = "application/merge-patch+json"
        return self.cluster.call(method, url, body, headers, codes=(code,))

    def create(self, user, code, body, namespace):
        return self.call(user, code, "POST", path(body, namespace), body)

    def can(self, role, verb, group, resource, subresource=""):
        attributes = {"verb": verb, "group": group, "resource": resource,
                      "subresource": subresource}  # fmt: skip
        review = {"spec": {"user": role, "resourceAttributes": attributes}}
        url = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
        return self.call(None, 201, "POST", url, review)["status"]["allowed"]

    def test_every_kind_is_in_a_role_or_has_a_reason(self):
        for verb, reasons in (("create", NOT_CREATED), ("list", NOT_LISTED)):
            missing = {
                kind["plural"] for kind in schemas() if verb in kind["verbs"].split(",")
                and not any(self.can(role, verb, kind["group"], kind["plural"]) for role in ROLES)
            }  # fmt: skip
            self.assertEqual(missing, set(" ".join(reasons.values()).split()), verb)

    def test_upgrade_removes_access_to_network_isolations(self):
        group = "network.tutti.dev"
        retired = {"verbs": ["get", "list", "watch"], "resources": ["*"],
                   "apiGroups": ["dns.tutti.dev", group, "terraform.tutti.dev"]}  # fmt: skip
        names = ("system:aggregate-to-view", "tutti:infrastructure-operator")
        urls = [f"{RBAC}/clusterroles/{name}" for name in names]
        for url in urls:
            self.call(None, 200, "PATCH", url, {"rules": [retired]})
        for url in urls:
            wait_for(url, lambda url=url: retired not in self.call(None, 200, "GET", url)["rules"])
        for role in ("view", "edit", "admin", "tutti:infrastructure-operator"):
            wait_for(role, lambda role=role: self.can(role, "list", group, "activators")
                     and not self.can(role, "get", group, "networkisolations"))  # fmt: skip

    def test_edit_and_pipeline_write_no_status(self):
        for kind in schemas():
            for role in ("edit", "tutti:pipeline", "tutti:infrastructure-operator"):
                if any(each["name"] == "status" for each in kind.get("subresources", ())):
                    self.assertFalse(
                        self.can(role, "patch", kind["group"], kind["plural"], "status"),
                        (role, kind["plural"]))  # fmt: skip

    def test_provider_kinds_have_a_read_only_status_and_authorize_secrets(self):
        group = "terraform.tutti.dev"
        schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}},
                   "schema": {"openAPIV3Schema": schema}}  # fmt: skip
        spec = {"group": group, "scope": "Namespaced", "versions": [version],
                "names": {"kind": "Thing", "plural": "things"}}  # fmt: skip
        self.call(None, 201, "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                  {"metadata": {"name": f"things.{group}"}, "spec": spec})  # fmt: skip
        thing = item(f"{group}/v1", "Thing", "a", {})
        url = path(thing, "test")
        wait_for("the kind", lambda: "items" in self.cluster.call("GET", url, codes=(200, 404)))
        self.create("ann", 201, thing, "test")
        self.call("view", 200, "GET", f"{url}/a")
        self.call("ann", 405, "PATCH", f"{url}/a/status", {"status": {"id": "forged"}})
        for spec in ({"importSecret": "key"},
                     {"argumentSecrets": [{"argument": "a", "secret": "key", "key": "a"}]}):
            for user, code in (("tutti:infrastructure-operator", 403), ("ann", 200)):
                self.call(user, code, "PATCH", f"{url}/a", {"spec": spec})

    def test_view_reads_nothing_that_can_contain_secrets(self):
        for name in ("stacks", "stacks/status", "stackrevisions", "providers",
                     "terraformstates/content", "terraformstaterevisions/content"):  # fmt: skip
            self.assertFalse(self.can("view", "get", "infra.tutti.dev", *name.split("/")), name)

    def test_developers_create_test_servers_but_cannot_touch_production_databases(self):
        production = "production-databases"
        self.create("ann", 201, server("mine"), "test")
        self.create("ann", 201, stack("mine", server("other"), firewall_rule("ssh")), "test")
        self.create(None, 201, server("db"), production)
        database = f"{path(server('db'), production)}/db"
        self.call("ann", 200, "GET", database)
        self.call("ann", 403, "PATCH", database, {"metadata": {"labels": {"a": "b"}}})
        self.call("ann", 403, "DELETE", database)
        self.call("ann", 403, "GET", f"/api/v1/namespaces/{production}/secrets")
        self.create("ann", 403, firewall_rule("open"), production)
        self.create("ann", 403, stack("reach", server("db", namespace=production)), "test")

        reach = machine("reach", "object:delete", server("db", namespace=production))
        self.create("ann", 201, reach, "test")
        run = item(WORKFLOW, "Execution", "reach", {"stateMachine": "reach"})
        self.create("ann", 201, run, "test")
        wait_for("the execution ends", lambda: self.call(
            "ann", 200, "GET", f"{path(run, 'test')}/reach")["status"].get("phase")
            in ("Succeeded", "Failed"))  # fmt: skip
        self.assertNotIn("deletionTimestamp", self.call("ann", 200, "GET", database)["metadata"])

    def test_providers_and_playbooks_are_granted_by_name_and_namespace(self):
        def bodies(provider="vm", **software):
            software = {"playbook": "web", **software}
            machine_spec = {"provider": provider}
            pool = item(INFRA, "ServerPool", "p", {
                "replicas": 0, "server": {"provider": "vm"}, "additionalLocations": [machine_spec],
                "software": software})  # fmt: skip
            return (item(INFRA, "Server", "s", machine_spec),
                    item(INFRA, "Software", "s", {"server": "s", **software}), pool,
                    stack("k", pool))  # fmt: skip

        def expect(codes, namespace="ci", **changes):
            for body, code in zip(bodies(**changes), codes):
                self.call("edit", code, "POST", f"{path(body, namespace)}?dryRun=All", body)

        expect((403, 403, 403, 403))
        self.grant("ci", "edit", "use", "infra.tutti.dev", "serverproviders", "vm")
        expect((201, 403, 403, 403))
        self.grant("ci", "edit", "use", "infra.tutti.dev", "playbooks", "web")
        expect((201, 201, 201, 201))
        expect((403, 403, 403, 403), namespace="test")
        expect((403, 201, 403, 403), provider="metal")
        expect((201, 403, 403, 403), playbook="node")
        _, software, pool, _ = bodies()
        for body in (software, pool):
            self.create("edit", 201, body, "ci")
        for change in ({"playbook": "node"}, {"provider": "vm"}):
            self.call("edit", 403, "PATCH", f"{path(software, 'ci')}/s", {"spec": change})
        self.grant("ci", "scaler", "patch", "infra.tutti.dev", "serverpools")
        url = f"{path(pool, 'ci')}/p?dryRun=All"
        self.call("scaler", 200, "PATCH", url, {"spec": {"replicas": 1}})
        self.call("scaler", 403, "PATCH", url, {"spec": {"software": {"user": "other"}}})

    def test_secret_references_require_permission_to_get_the_secret(self):
        user, ref = "tutti:infrastructure-operator", {"name": "key"}
        account = {"region": "eu-central-1", "credentialsSecretRef": ref}
        instance = {"aws": {**account, "imageId": "ami-1", "instanceType": "t3.small"}}
        software = {"playbook": "web", "sshKeySecretRef": ref}
        zones = [{"zone": "example.com", "name": "www", **each} for each in (
            {"server": "192.0.2.1", "tsigSecretRef": ref},
            {"aws": {"hostedZoneId": "Z1", "credentialsSecretRef": ref}})]  # fmt: skip
        templates = [{"server": instance}, {"additionalLocations": [instance]},
                     {"software": software}, *({"records": zone} for zone in zones)]  # fmt: skip
        bodies = [
            item(INFRA, "Server", "a", instance),
            item(INFRA, "S3Bucket", "bucket", {**account, "bucket": "bucket"}),
            item(INFRA, "Software", "a", {"server": "a", **software}),
            *(item("dns.tutti.dev/v1", "DNSRecordSet", "a",
                   {**zone, "type": "A", "values": ["192.0.2.2"]}) for zone in zones),
            *(item(INFRA, "ServerPool", "a", {"server": {"provider": "vm"}, **each})
              for each in templates),
        ]  # fmt: skip
        self.grant("ci", user, "get", "", "secrets", "key")
        for body in bodies + [stack("k", bodies[0])]:
            self.call(user, 201, "POST", f"{path(body, 'ci')}?dryRun=All", body)
            self.assertIn("get secrets", self.create(user, 403, body, "test")["message"])

    def test_pipeline_deploys_code_but_cannot_change_firewall_rules(self):
        rule = firewall_rule("open")
        for body in (deployment("web"), stack("app", deployment("api")),
                     machine("scale", "object:apply", deployment("web"))):  # fmt: skip
            self.create(PIPELINE, 201, body, "production")
        placement = item("site.tutti.dev/v1", "Placement", "all",
                         {"kinds": ["Stack"], "selector": {}, "sites": {}})  # fmt: skip
        for body in (rule, stack("a", rule), stack("b", stack("inner", rule)),
                     machine("c", "object:apply", rule), machine("d", "object:delete", rule),
                     machine("e", "object:apply", stack("inner", rule)),
                     placement, stack("g", placement), server("h")):  # fmt: skip
            with self.subTest(name=body["metadata"]["name"]):
                self.create(PIPELINE, 403, body, "production")

    def test_pipeline_cannot_change_firewall_rules_through_a_state_machine_in_a_stack(self):
        inner = machine("inner", "object:apply", firewall_rule("open"))
        outer = stack("outer", inner)
        url = path(outer, "production")
        self.cluster.call("POST", url, outer, {"Impersonate-User": PIPELINE}, codes=(201, 403))

        def is_rejected():
            found = self.cluster.call("GET", f"{url}/outer", codes=(200, 404))
            return found["kind"] == "Status" or "requires permissions" in str(found["status"])

        wait_for("the StateMachine is rejected", is_rejected)
        self.call(None, 404, "GET", f"{path(inner, 'production')}/inner")

    def test_pipeline_cannot_change_firewall_rules_through_the_stack_of_another_user(self):
        network = stack("network", firewall_rule("web", 443))
        self.create("tutti:infrastructure-operator", 201, network, "production")
        url = f"{path(network, 'production')}/network"
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "absent", "uid": "1"}
        for patch in (stack("network", firewall_rule("web", 22)), stack("network"),
                      {"metadata": {"ownerReferences": [owner]}}):  # fmt: skip
            self.call(PIPELINE, 403, "PATCH", url, patch)
        self.call(PIPELINE, 403, "DELETE", url)

    def test_only_an_approver_decides(self):
        self.create("ann", 201, machine("ask", "approval", {"title": "Release"}), "test")
        self.create("ann", 201, item(WORKFLOW, "Execution", "ask", {"stateMachine": "ask"}), "test")
        url = f"/apis/{WORKFLOW}/namespaces/test/approvals"
        items = wait_for("the Approval",
                         lambda: self.call("tutti:approver", 200, "GET", url)["items"])  # fmt: skip
        status = f"{url}/{items[0]['metadata']['name']}/status"
        for user, code in (("ann", 403), ("tutti:pipeline", 403), ("tutti:worker", 403),
                           ("tutti:approver", 200)):  # fmt: skip
            self.call(user, code, "PATCH", status, {"status": {"decision": "Approved"}})

    def test_admin_can_bind_the_roles_of_a_namespace(self):
        self.call(None, 201, "POST", f"{RBAC}/namespaces/ci/rolebindings", {
            "metadata": {"name": "lead"}, "roleRef": {"kind": "ClusterRole", "name": "admin"},
            "subjects": [{"kind": "User", "name": "lead"}]})  # fmt: skip
        for role in ("tutti:pipeline", "tutti:approver", "tutti:worker"):
            self.call("lead", 201, "POST", f"{RBAC}/namespaces/ci/rolebindings", {
                "metadata": {"name": role}, "roleRef": {"kind": "ClusterRole", "name": role},
                "subjects": [{"kind": "User", "name": "someone"}]})  # fmt: skip

    def test_example_policy_restricts_the_roles_that_an_admin_binds(self):
        def bind(user, code, kind, role):
            self.call(user, code, "POST", f"{url}/rolebindings", {
                "metadata": {"name": role}, "roleRef": {"kind": kind, "name": role},
                "subjects": [{"kind": "User", "name": "lead"}]})  # fmt: skip

        url = f"{RBAC}/namespaces/restricted"
        self.cluster.ctl("apply", "-f", f"{ROOT}/docs/examples/workloads/tenant-bindings.yaml")
        metadata = {"name": "restricted", "labels": {"restrict-bindings": "true"}}
        self.call(None, 201, "POST", "/api/v1/namespaces", {"metadata": metadata})
        bind(None, 201, "ClusterRole", "admin")
        for role, code in (("tenant-own", 201), ("operator", 403)):
            self.call("lead", 201, "POST", f"{url}/roles", {"metadata": {"name": role}})
            bind("lead", code, "Role", role)
        bind(None, 201, "Role", "operator")
        for patch, code in (({"metadata": {"labels": {"a": "b"}}}, 200),
                            ({"subjects": [{"kind": "User", "name": "other"}]}, 403)):  # fmt: skip
            self.call("lead", code, "PATCH", f"{url}/rolebindings/operator", patch)


if __name__ == "__main__":
    run_tests(__doc__)
