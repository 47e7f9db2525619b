#!/usr/bin/env python3
"""Tests authorization end to end: roles and bindings created and used by an unmodified kubectl,
impersonation, access reviews, and permissions that are revoked while in use.

Usage: access_test.py --server PATH-OF-api_testd [unittest arguments]
"""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import unittest

from api_server import Server
from cluster import HANG_S, TRIES

PROGRAM = None
RBAC = "/apis/rbac.authorization.k8s.io/v1"
CUT_S = 5  # deadline for closing a stream after its permission is revoked


def setUpModule():
    global scratch, server
    scratch = tempfile.mkdtemp(prefix="tutti-access-")
    server = Server(PROGRAM).__enter__()
    for name in ("test", "production"):
        run("create", "namespace", name)


def tearDownModule():
    code = server.stop()
    log = server.log()
    server.__exit__()
    shutil.rmtree(scratch, ignore_errors=True)
    assert code == 0, f"api_testd exited with {code}: {log}"


def kubectl(*args, user=None, groups=(), stdin=None):
    command = ["kubectl", "--kubeconfig", server.path("admin.kubeconfig")]
    command += ["--cache-dir", os.path.join(scratch, "cache")]
    command += [f"--as={user}"] if user else []
    command += [f"--as-group={group}" for group in groups]
    return subprocess.run(
        command + list(args), input=stdin, capture_output=True, text=True, timeout=HANG_S
    )


def run(*args, **more):
    done = kubectl(*args, **more)
    assert done.returncode == 0, f"kubectl {args} {more}: {done.stderr}"
    return done.stdout


def rejected(*args, **more):
    done = kubectl(*args, **more)
    assert done.returncode != 0, f"kubectl {args} {more}: {done.stdout}"
    return done.stderr


def can(user, *query, groups=()):
    """Returns the result of `kubectl auth can-i`, which exits with 1 for "no"."""
    done = kubectl("auth", "can-i", *query, user=user, groups=groups)
    words = done.stdout.split()  # "yes", or "no - " and the reason
    assert words and words[0] in ("yes", "no"), done.stderr
    return words[0] == "yes"


def call(method, path, body=None, user="unprivileged", **headers):
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    return server.call(method, path, body, user=user, headers=sent)


def binding(name, role, user, kind="ClusterRole"):
    return {
        "metadata": {"name": name},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": role},
        "subjects": [{"kind": "User", "name": user}],
    }


class Roles(unittest.TestCase):
    def test_developers_change_test_but_not_production(self):
        run("create", "rolebinding", "devs", "--clusterrole=edit", "--group=devs", "-n", "test")
        run("create", "rolebinding", "devs", "--clusterrole=view", "--group=devs", "-n",
            "production")
        run("create", "configmap", "a", "-n", "test", user="ann", groups=["devs"])
        run("get", "configmaps", "-n", "production", user="ann", groups=["devs"])
        output = rejected("create", "configmap", "a", "-n", "production", user="ann",
                          groups=["devs"])
        self.assertIn('User "ann" cannot create resource "configmaps"', output)
        rejected("get", "secrets", "-n", "production", user="ann", groups=["devs"])
        rejected("get", "configmaps", "-A", user="ann", groups=["devs"])

    def test_role_created_by_kubectl_grants_its_verbs_and_names(self):
        run("create", "role", "one", "--verb=get,update", "--resource=configmaps",
            "--resource-name=mine", "-n", "test")
        run("create", "rolebinding", "one", "--role=one", "--user=bob", "-n", "test")
        run("create", "configmap", "mine", "-n", "test")
        run("get", "configmap", "mine", "-n", "test", user="bob")
        rejected("get", "configmap", "other", "-n", "test", user="bob")
        rejected("get", "configmaps", "-n", "test", user="bob")
        rejected("delete", "configmap", "mine", "-n", "test", user="bob")
        self.assertTrue(can("bob", "update", "configmap/mine", "-n", "test"))
        self.assertFalse(can("bob", "create", "configmaps", "-n", "test"))

    def test_server_side_apply_needs_create_permission_to_create(self):
        run("create", "role", "patcher", "--verb=get,patch", "--resource=configmaps", "-n", "test")
        run("create", "rolebinding", "patcher", "--role=patcher", "--user=pat", "-n", "test")
        apply = ("apply", "--server-side", "-n", "test", "-f", "-")
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "applied"}}
        message = rejected(*apply, user="pat", stdin=json.dumps(body))
        self.assertIn("cannot create", message)
        run("create", "configmap", "applied", "-n", "test")
        run(*apply, user="pat", stdin=json.dumps(body))

    def test_list_by_name_needs_permission_for_that_name(self):
        run("create", "role", "list", "--verb=list", "--resource=configmaps",
            "--resource-name=mine", "-n", "test")
        run("create", "rolebinding", "list", "--role=list", "--user=lea", "-n", "test")
        path = "/api/v1/namespaces/test/configmaps"
        as_lea = {"user": "admin", "Impersonate_User": "lea"}
        self.assertEqual(call("GET", path, **as_lea).code, 403)
        one = call("GET", path + "?fieldSelector=metadata.name%3Dmine", **as_lea)
        self.assertEqual(one.code, 200)
        other = call("GET", path + "?fieldSelector=metadata.name%3Dother", **as_lea)
        self.assertEqual(other.code, 403)

    def test_subresources_have_separate_permissions(self):
        run("create", "clusterrole", "scaler", "--verb=get,patch,update",
            "--resource=deployments/scale")
        run("create", "clusterrolebinding", "scaler", "--clusterrole=scaler", "--user=sam")
        self.assertTrue(can("sam", "patch", "deployments.apps", "--subresource=scale"))
        self.assertFalse(can("sam", "patch", "deployments.apps"))

    def test_paths_are_granted_by_cluster_roles(self):
        self.assertFalse(can("prom", "get", "/metrics"))
        run("create", "clusterrole", "scraper", "--verb=get", "--non-resource-url=/metrics")
        run("create", "clusterrolebinding", "scraper", "--clusterrole=scraper", "--user=prom")
        self.assertTrue(can("prom", "get", "/metrics"))
        self.assertIn("tutti_api", run("get", "--raw", "/metrics", user="prom"))
        rejected("get", "--raw", "/tutti/v1/cluster", user="prom")

    def test_service_accounts_are_bound_by_name(self):
        run("create", "serviceaccount", "pipeline", "-n", "test")
        run("create", "rolebinding", "pipeline", "--clusterrole=edit",
            "--serviceaccount=test:pipeline", "-n", "test")
        account = "system:serviceaccount:test:pipeline"
        self.assertTrue(can(account, "create", "deployments.apps", "-n", "test"))
        self.assertFalse(can(account, "create", "deployments.apps", "-n", "production"))

    def test_aggregated_role_includes_new_matching_roles(self):
        run("create", "clusterrolebinding", "vic", "--clusterrole=view", "--user=vic")
        self.assertFalse(can("vic", "get", "nodes"))
        part = {
            "metadata": {
                "name": "view-nodes",
                "labels": {"rbac.authorization.k8s.io/aggregate-to-view": "true"},
            },
            "rules": [{"verbs": ["get"], "apiGroups": [""], "resources": ["nodes"]}],
        }
        self.assertEqual(call("POST", f"{RBAC}/clusterroles", part, user="admin").code, 201)
        self.assertTrue(can("vic", "get", "nodes"))

    def test_invalid_roles_and_bindings_are_rejected(self):
        created = binding("bad", "view", "x")
        created["roleRef"]["kind"] = "Role"
        response = call("POST", f"{RBAC}/clusterrolebindings", created, user="admin")
        self.assertIn("roleRef.kind: Unsupported value", response.json["message"])
        self.assertEqual(response.code, 422)
        role = {"metadata": {"name": "bad"}, "rules": [{"verbs": ["get"], "resources": ["pods"]}]}
        response = call("POST", f"{RBAC}/clusterroles", role, user="admin")
        self.assertIn("rules[0].apiGroups: Required value", response.json["message"])

    def test_role_ref_is_immutable(self):
        run("create", "clusterrolebinding", "stays", "--clusterrole=view", "--user=x")
        response = call("PATCH", f"{RBAC}/clusterrolebindings/stays", '{"roleRef":{"name":"edit"}}',
                      user="admin", Content_Type="application/merge-patch+json")
        self.assertEqual(response.code, 422)
        self.assertIn("cannot change roleRef", response.json["message"])


class Escalation(unittest.TestCase):
    """A user who may write roles can grant only the permissions that they hold."""

    @classmethod
    def setUpClass(cls):
        run("create", "rolebinding", "eve", "--clusterrole=admin", "--user=eve", "-n", "test")

    def test_role_cannot_exceed_its_authors_permissions(self):
        run("create", "role", "ok", "--verb=get", "--resource=pods", "-n", "test", user="eve")
        output = rejected("create", "role", "no", "--verb=get", "--resource=nodes", "-n", "test",
                       user="eve")
        self.assertIn("permissions not currently held", output)
        rejected("create", "role", "all", "--verb=*", "--resource=pods", "-n", "test", user="eve")

    def test_binding_cannot_exceed_its_authors_permissions(self):
        run("create", "rolebinding", "ok", "--clusterrole=view", "--user=x", "-n", "test",
            user="eve")
        output = rejected("create", "rolebinding", "no", "--clusterrole=cluster-admin",
                          "--user=eve", "-n", "test", user="eve")
        self.assertIn("permissions not currently held", output)
        rejected("create", "rolebinding", "gone", "--role=gone", "--user=x", "-n", "test",
                user="eve")
        rejected("create", "clusterrolebinding", "no", "--clusterrole=view", "--user=eve",
                user="eve")

    def test_bind_and_escalate_verbs_allow_escalation(self):
        role = {
            "metadata": {"name": "binder"},
            "rules": [
                {"verbs": ["bind"], "apiGroups": ["rbac.authorization.k8s.io"],
                 "resources": ["clusterroles"], "resourceNames": ["cluster-admin"]},
                {"verbs": ["escalate"], "apiGroups": ["rbac.authorization.k8s.io"],
                 "resources": ["roles"]},
            ],
        }
        path = f"{RBAC}/namespaces/test"
        self.assertEqual(call("POST", f"{path}/roles", role, user="admin").code, 201)
        for who in ("admin", "binder"):
            run("create", "rolebinding", f"max-{who}", f"--{'cluster' if who == 'admin' else ''}"
                f"role={who}", "--user=max", "-n", "test")
        run("create", "rolebinding", "max-gives", "--clusterrole=cluster-admin", "--user=y", "-n",
            "test", user="max")
        run("create", "role", "max-made", "--verb=*", "--resource=nodes", "-n", "test", user="max")

    def test_creating_an_aggregated_role_needs_all_permissions(self):
        run("create", "clusterrole", "roles", "--verb=create", "--resource=clusterroles")
        run("create", "clusterrolebinding", "roles", "--clusterrole=roles", "--user=ada")
        role = {
            "metadata": {"name": "grows"},
            "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"a": "b"}}]},
        }
        response = call("POST", f"{RBAC}/clusterroles", role, user="admin", Impersonate_User="ada")
        self.assertEqual(response.code, 403)

    def test_the_administrators_cannot_be_locked_out(self):
        run("delete", "clusterrolebinding", "cluster-admin")
        run("delete", "clusterrole", "cluster-admin")
        run("get", "secrets", "-A")


class Reserved(unittest.TestCase):
    """What a namespace may not choose, whoever writes to it."""

    def create(self, namespace, kind, name, spec, **metadata):
        body = {"metadata": {"name": name, **metadata}, "spec": spec}
        return call("POST", f"/api/v1/namespaces/{namespace}/{kind}", body, user="admin")

    def pod(self, namespace, **spec):
        spec = {"containers": [{"name": "c", "image": "i"}], **spec}
        return self.create(namespace, "pods", "", spec, generateName="p")

    def service(self, namespace, name, labels=None, **spec):
        spec = {"ports": [{"port": 53}], **spec}
        return self.create(namespace, "services", name, spec, labels=labels or {})

    def expect(self, response, code, text=""):
        self.assertEqual(response.code, code, response.text)
        self.assertIn(text, response.text)

    def test_baseline_is_the_configurable_default(self):
        default = ("annotate", "--overwrite", "namespace", "kube-system")
        self.expect(self.pod("test", hostPID=True), 403, "the cluster's default level")
        self.expect(self.pod("kube-system", hostPID=True), 201)
        template = {"metadata": {"name": "t"}, "template": {
            "spec": {"hostPID": True, "containers": [{"name": "c", "image": "i"}]}}}  # fmt: skip
        created = call("POST", "/api/v1/namespaces/test/podtemplates", template, user="admin")
        self.assertIn("would violate PodSecurity", created.headers["Warning"])
        plain = {"metadata": {"name": "kube-system"}}
        self.expect(call("PUT", "/api/v1/namespaces/kube-system", plain, user="admin"), 200)
        self.expect(self.pod("test", hostPID=True), 403)
        self.assertIn("must be privileged", rejected(*default, "tutti.dev/default-pod-security=no"))
        run(*default, "tutti.dev/default-pod-security=privileged")
        self.expect(self.pod("test", hostPID=True), 201)
        run(*default, "tutti.dev/default-pod-security=baseline")
        label = {"pod-security.kubernetes.io/enforce": "privileged"}
        call("POST", "/api/v1/namespaces", {"metadata": {"name": "open", "labels": label}}, "admin")
        self.expect(self.pod("open", hostPID=True), 201)

    def test_update_cannot_turn_apparmor_off(self):
        name = self.pod("test").json["metadata"]["name"]
        annotation = "container.apparmor.security.beta.kubernetes.io/c=unconfined"
        self.assertIn("AppArmor", rejected("annotate", "pod", name, "-n", "test", annotation))

    def patch(self, path, body, user="admin", **headers):
        return call("PATCH", path, body, user, Content_Type="application/merge-patch+json",
                    **headers)  # fmt: skip

    def test_update_cannot_change_what_only_a_creation_chooses(self):
        def created(path, spec, **metadata):
            body = {"metadata": {"name": "fixed", **metadata}, "spec": spec}
            self.expect(call("POST", path, body, "admin"), 201)
            return lambda **body: self.patch(f"{path}/fixed", body)

        run("create", "namespace", "fixed")
        pod = {"containers": [{"name": "c", "image": "i"}], "restartPolicy": "Never"}
        key = "container.apparmor.security.beta.kubernetes.io/"
        profile = {key + "c": "localhost/a"}
        patch = created("/api/v1/namespaces/fixed/pods", pod, annotations=profile)
        for name, value in (("c", None), ("c", "localhost/b"), ("d", "runtime/default")):
            self.expect(patch(metadata={"annotations": {key + name: value}}), 422, "AppArmor")
        self.expect(patch(metadata={"annotations": {"other": "a"}}), 200)

        spec = {"type": "LoadBalancer", "loadBalancerClass": "a.b/c", "ports": [{"port": 8080}]}
        patch = created("/api/v1/namespaces/fixed/services", spec)
        for value in (None, "a.b/d"):
            self.expect(patch(spec={"loadBalancerClass": value}), 422, "may not change once set")
        self.expect(patch(spec={"type": "NodePort"}), 200)
        self.expect(patch(spec={"type": "LoadBalancer", "loadBalancerClass": "a.b/d"}), 200)

        spec = {"suspend": True, "template": {"spec": pod}}
        patch = created("/apis/batch/v1/namespaces/fixed/jobs", spec)
        self.expect(patch(spec={"template": {"spec": {"hostPID": True}}}), 422, "immutable")
        exists = {"key": "a", "operator": "Exists"}
        term = {"weight": 1, "preference": {"matchExpressions": [exists]}}
        affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}
        template = {"metadata": {"annotations": {"a": "b"}},
                    "spec": {"nodeSelector": {"a": "b"}, "affinity": affinity}}  # fmt: skip
        self.expect(patch(spec={"template": template}), 200)

    def test_deadline_cannot_leave_the_quota_that_grants_a_feature(self):
        def check(path, spec, change, message):
            body = {"metadata": {"generateName": "a"}, "spec": spec}
            created = call("POST", path, body, "admin", Impersonate_User="tess")
            self.expect(created, 201)
            path += "/" + created.json["metadata"]["name"]
            self.expect(self.patch(path, {"spec": change}, Impersonate_User="tess"), 403, message)
            return path

        run("create", "namespace", "scopes")
        run("create", "role", "w", "--verb=create,patch", "--resource=pods,cj", "-n", "scopes")
        run("create", "rolebinding", "w", "--role=w", "--user=tess", "-n", "scopes")
        run("create", "priorityclass", "scoped", "--value=10")
        for scope in ("PriorityClass", "CrossNamespacePodAffinity"):
            spec = {"scopes": [scope, "NotTerminating"]}
            self.expect(self.create("scopes", "resourcequotas", scope.lower(), spec), 201)
        pods, deadline = "/api/v1/namespaces/scopes/pods", {"activeDeadlineSeconds": 10**9}
        pod = {"containers": [{"name": "c", "image": "i"}], "restartPolicy": "Never"}
        raised = {**pod, "priorityClassName": "scoped"}
        check(pods, raised, deadline, "is not granted")
        check("/apis/batch/v1/namespaces/scopes/cronjobs",
              {"schedule": "@yearly", "jobTemplate": {"spec": {"template": {"spec": raised}}}},
              {"jobTemplate": {"spec": {"template": {"spec": deadline}}}},
              "is not granted")  # fmt: skip
        terms = {"requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": "a", "namespaces": ["other"]}]}  # fmt: skip
        affine = {**pod, "affinity": {"podAffinity": terms}}
        path = check(pods, affine, deadline, "insufficient quota")
        run("delete", "resourcequota", "crossnamespacepodaffinity", "-n", "scopes")
        self.expect(self.patch(path, {"spec": deadline}, Impersonate_User="tess"), 200)

    def test_template_that_selects_other_namespaces_needs_a_quota(self):
        """A Kubernetes site would admit its pods."""

        def spec(**pod):
            pod = {"containers": [{"name": "c", "image": "i"}], "restartPolicy": "Never", **pod}
            return {"schedule": "@yearly", "jobTemplate": {"spec": {"template": {"spec": pod}}}}

        def create(name, body, **headers):
            return call("POST", path, {"metadata": {"name": name}, "spec": body}, "admin",
                        **headers)  # fmt: skip

        run("create", "namespace", "terms")
        run("create", "rolebinding", "e", "--clusterrole=edit", "--user=tess", "-n", "terms")
        path, tess = "/apis/batch/v1/namespaces/terms/cronjobs", {"Impersonate_User": "tess"}
        foreign = spec(affinity={"podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "a", "labelSelector": {}, "namespaceSelector": {}}]}})  # fmt: skip
        self.expect(create("a", foreign, **tess), 403, "insufficient quota")
        self.expect(create("a", spec(), **tess), 201)
        self.expect(self.patch(f"{path}/a", {"spec": foreign}, **tess), 403, "insufficient quota")
        self.expect(create("b", foreign), 201)
        self.expect(self.patch(f"{path}/b", {"spec": {"suspend": True}}, **tess), 200)
        quota = {"scopes": ["CrossNamespacePodAffinity"]}
        self.expect(self.create("terms", "resourcequotas", "q", quota), 201)
        self.expect(self.patch(f"{path}/a", {"spec": foreign}, **tess), 200)

    def test_system_priority_needs_a_quota_for_the_class(self):
        def quota(name, operator, value):
            scope = {"scopeName": "PriorityClass", "operator": operator, "values": [value]}
            spec = {"scopeSelector": {"matchExpressions": [scope]}}
            self.expect(self.create("production", "resourcequotas", name, spec), 201)

        critical = {"priorityClassName": "system-node-critical"}
        self.expect(self.pod("kube-system", **critical), 201)
        quota("other", "In", "system-cluster-critical")
        quota("negated", "NotIn", "shop")
        self.expect(self.pod("production", **critical), 403, "insufficient quota")
        quota("own", "In", "system-node-critical")
        self.expect(self.pod("production", **critical), 201)

    def test_raised_priority_needs_a_grant(self):
        def write(path, spec, user="tess", method="POST", name=""):
            body = {"metadata": {"name": name} if name else {"generateName": "w"}, "spec": spec}
            more = {"Impersonate_User": user} if user else {}
            return call(method, path.replace("NS", "namespaces/ranks"), body, "admin", **more)

        def pod(name, **more):
            return {"containers": [{"name": "c", "image": "i"}], "priorityClassName": name, **more}

        def workload(name):
            labels = {"a": "b"}
            template = {"metadata": {"labels": labels}, "spec": pod(name)}
            return {"selector": {"matchLabels": labels}, "template": template}

        run("create", "namespace", "ranks")
        run("create", "role", "w", "--verb=create,update", "-n", "ranks",
            "--resource=pods,rc,deploy,rs,sts,ds,jobs,cronjobs")  # fmt: skip
        run("create", "rolebinding", "w", "--role=w", "--user=tess", "-n", "ranks")
        for name, value in (("high", 10), ("counted", 20), ("low", -1)):
            run("create", "priorityclass", name, f"--value={value}")
        pods, deployments = "/api/v1/NS/pods", "/apis/apps/v1/NS/deployments"
        job = {"template": {"spec": pod("high", restartPolicy="Never")}}
        writes = [
            (pods, pod("high")),
            ("/api/v1/NS/replicationcontrollers", {"template": workload("high")["template"]}),
            ("/apis/batch/v1/NS/jobs", job),
            ("/apis/batch/v1/NS/cronjobs", {"schedule": "@daily", "jobTemplate": {"spec": job}}),
        ] + [(f"/apis/apps/v1/NS/{kind}", workload("high"))
             for kind in ("deployments", "replicasets", "statefulsets", "daemonsets")]  # fmt: skip
        for path, spec in writes:
            self.expect(write(path, spec), 403, "is not granted")
            self.expect(write(path, spec, user=None), 201)
        self.expect(write(pods, pod("low")), 201)
        self.expect(write(deployments, workload("future")), 403, "is not granted")
        self.expect(write(deployments, workload("low"), name="d"), 201)
        update = {"method": "PUT", "name": "d"}
        self.expect(write(f"{deployments}/d", workload("high"), **update), 403, "is not granted")
        self.expect(write(f"{deployments}/d", workload("high"), user=None, **update), 200)
        self.expect(write(f"{deployments}/d", {**workload("high"), "replicas": 2}, **update), 200)

        rule = {"apiGroups": ["scheduling.k8s.io"], "resources": ["priorityclasses"],
                "resourceNames": ["high"], "verbs": ["use"]}  # fmt: skip
        role = {"metadata": {"name": "high"}, "rules": [rule]}
        self.expect(call("POST", f"{RBAC}/namespaces/ranks/roles", role, "admin"), 201)
        run("create", "rolebinding", "high", "--role=high", "--user=tess", "-n", "ranks")
        self.expect(write(pods, pod("high")), 201)
        self.expect(write(deployments, workload("counted")), 403, "is not granted")
        scope = {"scopeName": "PriorityClass", "operator": "In", "values": ["counted"]}
        quota = {"scopeSelector": {"matchExpressions": [scope]}}
        self.expect(self.create("ranks", "resourcequotas", "counted", quota), 201)
        self.expect(write(deployments, workload("counted")), 201)
        self.expect(write(pods, pod("counted")), 201)

    def test_reserved_cluster_ips(self):
        for address in ("10.96.0.0", "10.96.0.1", "10.96.0.10", "10.96.255.255"):
            self.expect(self.service("test", "dns", clusterIP=address), 422, "reserved")
        alias = {"type": "ExternalName", "externalName": "example.com"}
        self.expect(self.service("test", "dns", clusterIP="10.96.0.10", **alias), 422)
        self.expect(self.service("test", "dns", **alias), 201)
        patch = json.dumps({"spec": {"type": "ClusterIP", "clusterIP": "10.96.0.10"}})
        self.assertIn("reserved", rejected("patch", "service", "dns", "-n", "test", "-p", patch))
        self.expect(self.service("kube-system", "dns", clusterIP="10.96.0.10"), 201)

    def test_endpoints_cannot_be_node_local(self):
        def create(address):
            body = {"metadata": {"name": "e"}, "subsets": [{"addresses": [{"ip": address}]}]}
            return call("POST", "/api/v1/namespaces/test/endpoints", body, user="admin")

        for address in ("127.0.0.2", "169.254.169.254", "::", "0::1", "FE80::1", "::ffff:7f00:1"):
            self.expect(create(address), 422)
        self.expect(create("2001:db8::1"), 201)

    def test_a_new_port_does_not_take_an_existing_node_port(self):
        def node_ports(response):
            self.assertLess(response.code, 300, response.text)
            spec = response.json["spec"]
            return [port["nodePort"] for port in spec["ports"]] + [spec["healthCheckNodePort"]]

        def update(*ports):
            body = {"metadata": {"name": "grown"}, "spec": {**balancer, "ports": ports}}
            return call("PUT", "/api/v1/namespaces/test/services/grown", body, user="admin")

        balancer = {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}
        web, tcp = {"name": "web", "port": 80}, {"name": "tcp", "port": 53}
        udp = {"name": "udp", "port": 53, "protocol": "UDP"}
        dns, health = node_ports(self.service("test", "grown", ports=[udp], **balancer))
        added, *others = node_ports(update(web, tcp, udp))
        self.assertEqual(others, [dns, dns, health])
        self.assertNotIn(added, others)
        self.expect(update({**web, "nodePort": added}, {**tcp, "nodePort": added}), 422,
                    "spec.ports[1].nodePort")  # fmt: skip

    def test_labels_do_not_hide_or_claim_allocations(self):
        labels = {"clusterIP": "10.96.7.7"}
        spec = self.service("test", "first", labels, type="NodePort").json["spec"]
        self.expect(self.service("production", "second", clusterIP=spec["clusterIP"]), 422,
                    "already allocated")
        self.expect(self.service("production", "second", type="NodePort", ports=spec["ports"]), 422,
                    "already allocated")
        twice = [{"name": name, "port": 80} for name in "ab"]
        self.expect(self.service("production", "second", ports=twice), 422, "Duplicate value")


class Impersonation(unittest.TestCase):
    def test_impersonation_needs_permission_for_each_name(self):
        path = "/api/v1/namespaces/test/configmaps"
        response = call("GET", path, user="reader", Impersonate_User="amy")
        self.assertEqual(response.code, 403)
        self.assertIn("cannot impersonate resource", response.json["message"])
        run("create", "clusterrole", "as-amy", "--verb=impersonate", "--resource=users",
            "--resource-name=amy")
        run("create", "clusterrolebinding", "as-amy", "--clusterrole=as-amy", "--user=reader")
        run("create", "clusterrolebinding", "amy", "--clusterrole=view", "--user=amy")
        self.assertEqual(call("GET", path, user="reader", Impersonate_User="amy").code, 200)
        self.assertEqual(call("GET", path, user="reader", Impersonate_User="bob").code, 403)
        response = call("GET", path, user="reader", Impersonate_User="amy",
                      Impersonate_Group="tutti:admins")
        self.assertEqual(response.code, 403)

    def test_groups_without_a_user_are_rejected(self):
        response = call("GET", "/api/v1/namespaces", user="admin", Impersonate_Group="x")
        self.assertEqual(response.code, 400)

    def test_whoami_returns_the_impersonated_user(self):
        output = json.loads(run("auth", "whoami", "-o", "json", user="amy", groups=["a", "b"]))
        info = output["status"]["userInfo"]
        self.assertEqual(info["username"], "amy")
        self.assertEqual(info["groups"], ["a", "b", "system:authenticated"])


class Reviews(unittest.TestCase):
    def test_review_names_binding_and_role(self):
        run("create", "clusterrolebinding", "kim", "--clusterrole=view", "--user=kim")
        review = {"spec": {"user": "kim", "resourceAttributes": {
            "verb": "get", "resource": "pods", "namespace": "test"}}}
        path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
        status = call("POST", path, review, user="admin").json["status"]
        self.assertTrue(status["allowed"])
        self.assertIn('ClusterRoleBinding "kim"', status["reason"])
        self.assertEqual(call("POST", path, review, user="reader").code, 403)
        review["spec"]["resourceAttributes"]["verb"] = "delete"
        self.assertFalse(call("POST", path, review, user="admin").json["status"]["allowed"])

    def test_local_review_is_limited_to_its_namespace(self):
        path = "/apis/authorization.k8s.io/v1/namespaces/test/localsubjectaccessreviews"
        review = {"spec": {"user": "kim", "resourceAttributes": {
            "verb": "get", "resource": "pods", "namespace": "production"}}}
        self.assertGreaterEqual(call("POST", path, review, user="admin").code, 400)
        review["spec"]["resourceAttributes"]["namespace"] = "test"
        self.assertEqual(call("POST", path, review, user="admin").code, 201)

    def test_rules_review_lists_bound_permissions(self):
        run("create", "role", "shown", "--verb=get", "--resource=services", "-n", "test")
        run("create", "rolebinding", "shown", "--role=shown", "--user=tim", "-n", "test")
        self.assertRegex(run("auth", "can-i", "--list", "-n", "test", user="tim"),
                         r"services +\[\] +\[\] +\[get\]")


class AccessRevocation(unittest.TestCase):
    """Revoking a permission also affects requests in progress."""

    def test_revocation_closes_a_watch(self):
        self.assertIn(True, (self.revoke_watch(number) < CUT_S for number in range(TRIES)))

    def revoke_watch(self, number):
        """Revokes the permission of a watch and returns the seconds until the watch closed."""
        other, marker = f"other-{number}", f"marker-{number}"
        run("create", "clusterrolebinding", "wat", "--clusterrole=view", "--user=unprivileged")
        path = "/api/v1/namespaces/test/configmaps?watch=true"
        watch = server.watch(path, user="unprivileged")
        self.assertEqual(watch.response.status, 200)
        run("create", "clusterrolebinding", other, "--clusterrole=view", "--user=z")
        call("POST", "/api/v1/namespaces/test/configmaps", {"metadata": {"name": marker}},
             user="admin")
        while watch.next()["object"]["metadata"]["name"] != marker:
            pass
        run("delete", "clusterrolebinding", "wat")
        began = time.monotonic()
        while watch.next() is not None:
            pass
        cut_s = time.monotonic() - began
        watch.close()
        self.assertEqual(call("GET", path, user="unprivileged").code, 403)
        return cut_s

    def test_binding_changes_apply_to_the_next_request(self):
        path = "/api/v1/namespaces/test/configmaps"
        created = binding("flip", "edit", "unprivileged")
        for i in range(50):
            bound = call("POST", f"{RBAC}/namespaces/test/rolebindings", created, user="admin")
            self.assertEqual(bound.code, 201)
            new = {"metadata": {"name": f"flip-{i}"}}
            self.assertEqual(call("POST", path, new).code, 201)
            self.assertEqual(call("GET", path).code, 200)
            deleted = call("DELETE", f"{RBAC}/namespaces/test/rolebindings/flip", user="admin")
            self.assertEqual(deleted.code, 200)
            self.assertEqual(call("DELETE", f"{path}/flip-{i}").code, 403)
            self.assertEqual(call("GET", path).code, 403)


if __name__ == "__main__":
    if "--server" in sys.argv:
        at = sys.argv.index("--server")
        PROGRAM = sys.argv[at + 1]
        del sys.argv[at : at + 2]
    if not PROGRAM or not shutil.which("kubectl"):
        print("needs --server and kubectl")
        sys.exit(77)
    unittest.main()
