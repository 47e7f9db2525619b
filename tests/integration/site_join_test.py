#!/usr/bin/env python3
"""Tests `tuttictl site join` and the site agent's credentials, with a tutti site. The cases that
need a real Kubernetes cluster are in kubernetes_site_test.py.

Usage: site_join_test.py [unittest arguments]
"""
import base64
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import time
import unittest
from unittest import mock

from cluster import HANG_S, Cluster, run_tests, wait_for
from link import url
from rotation_test import shorten

SITES = "/apis/site.tutti.dev/v1/sites"
AGENT = "/namespaces/tutti-site"
ACCOUNT = "system:serviceaccount:tutti-site:tutti-site"
ACCOUNT_DIR = "/var/run/secrets/kubernetes.io/serviceaccount"
MERGE = {"Content-Type": "application/merge-patch+json"}
RBAC = "/apis/rbac.authorization.k8s.io/v1"
TENANTS = "tutti.dev/tenants"
DAY_S = 86400
NUMBERS = itertools.count()
PLUGIN = ('printf \'{"apiVersion": "client.authentication.k8s.io/v1beta1", '
          '"kind": "ExecCredential", "status": {"token": "%s"}}\' "$(cat "$0")"')  # fmt: skip
UNSHARE = ["unshare", "-m" if os.geteuid() == 0 else "-rm"]


def write(path, text):
    with open(f"{path}.new", "w", encoding="utf-8") as file:
        file.write(text)
    os.rename(file.name, path)


def cluster_id(cluster):
    return cluster.call("GET", "/api/v1/namespaces/kube-system")["metadata"]["uid"]


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def can_unshare():
    return subprocess.run([*UNSHARE, "mount", "-t", "tmpfs", "none", "/run"],
                          capture_output=True, check=False).returncode == 0  # fmt: skip


class SiteCase(unittest.TestCase):
    """Subclasses set `hub`, `site`, `name`, and the site's `kubeconfig`, `ca` and `port`."""

    def join(self, *words, token=None, name=None, enter=()):
        """Returns the finished `site join`."""
        token = token or self.hub.ctl("site", "invite", self.name)
        done = subprocess.run(
            [*enter, f"{self.hub.build}/tuttictl", "site", "join", "--hub", url(self.hub), "--name",
             name or self.name, "--kubeconfig", self.kubeconfig, *words],
            input=token, text=True, capture_output=True, timeout=HANG_S, check=False)  # fmt: skip
        self.assertNotIn(token.split(".")[3], done.stdout + done.stderr)
        return done

    def must_join(self, *words, **options):
        done = self.join(*words, **options)
        self.assertEqual(done.returncode, 0, done.stderr)

    def start_agent(self, *words, enter=(), field="kubernetesVersion"):
        """Starts `tuttid WORDS` until the end of the test, and waits until it reports `field`."""
        self.log_path = f"{self.hub.dir}/agent-{next(NUMBERS)}.log"
        self.hub.call("PATCH", f"{SITES}/{self.name}/status",
                      {"status": {field: None}}, MERGE)  # fmt: skip
        self.agent = self.hub.spawn(
            [*enter, f"{self.hub.build}/tuttid", *words, "--log-level=debug"], self.log_path)
        self.addCleanup(self.stop_agent, self.agent, self.log_path)
        wait_for("a report", lambda: self.assertIsNone(self.agent.poll(), read(self.log_path))
                 or self.status().get(field))  # fmt: skip

    def stop_agent(self, agent, log_path):
        if agent.poll() is None:
            agent.terminate()
        self.assertEqual(agent.wait(HANG_S), 0, read(log_path))
        self.assertNotRegex(read(log_path), "eyJ|PRIVATE KEY")

    def status(self):
        return self.hub.call("GET", f"{SITES}/{self.name}").get("status", {})

    def is_allowed(self, user, verb, resource, namespace=""):
        attributes = {"verb": verb, "resource": resource, "namespace": namespace}
        return self.site.call("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews",
                              {"spec": {"user": user, "resourceAttributes": attributes}},
                              codes=(201,))["status"]["allowed"]  # fmt: skip

    def assert_least_privilege(self, user):
        wait_for("the permissions", lambda: self.is_allowed(user, "create", "secrets", "shop"))
        for request in (("get", "secrets", "default"), ("list", "secrets"), ("create", "pods"),
                        ("create", "namespaces"), ("delete", "resourcequotas", "shop"),
                        ("impersonate", "users"), ("create", "pods", "tutti-site")):  # fmt: skip
            self.assertFalse(self.is_allowed(user, *request), request)

    def place(self, name, namespace="shop", replicas=0, **pod):
        """Creates or updates a Deployment and its Placement on the hub."""
        labels = {"app": name}
        pod.setdefault("containers", [{"name": "web", "image": "web:1"}])
        self.hub.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}},
                      codes=(201, 409))  # fmt: skip
        for group, kind, spec in (
            ("apps/v1", "Deployment", {"replicas": 0, "selector": {"matchLabels": labels},
                                       "template": {"metadata": {"labels": labels}, "spec": pod}}),
            ("site.tutti.dev/v1", "Placement", {"selector": {"matchLabels": labels}, "sites": {},
                                                "siteNames": [self.name], "replicas": replicas}),
        ):  # fmt: skip
            self.apply(f"/apis/{group}/namespaces/{namespace}/{kind.lower()}s/{name}",
                       {"apiVersion": group, "kind": kind, "spec": spec,
                        "metadata": {"name": name, "labels": labels}})  # fmt: skip

    def apply(self, path, body):
        self.hub.call("PATCH", f"{path}?fieldManager=test", body,
                      {"Content-Type": "application/apply-patch+yaml"}, codes=(200, 201))

    def at_site(self, name, namespace="shop"):
        found = self.site.call("GET", f"/apis/apps/v1/namespaces/{namespace}/deployments/{name}",
                               codes=(200, 404))  # fmt: skip
        return found if found["kind"] == "Deployment" else None

    def assert_delivers(self, name):
        self.place(name)
        wait_for(f"{name} arrives", lambda: self.at_site(name))

    def new_token(self, name):
        """Returns a token of the agent's ServiceAccount that `revoke(name)` invalidates."""
        self.site.call("POST", f"/api/v1{AGENT}/secrets", {"metadata": {"name": name}},
                       codes=(201,))  # fmt: skip
        bound = {"boundObjectRef": {"apiVersion": "v1", "kind": "Secret", "name": name}}
        return self.site.call("POST", f"/api/v1{AGENT}/serviceaccounts/tutti-site/token",
                              {"spec": bound}, codes=(201,))["status"]["token"]  # fmt: skip

    def revoke(self, name, token):
        self.site.call("DELETE", f"/api/v1{AGENT}/secrets/{name}")
        wait_for("the token is rejected", lambda: not self.site.call(
            "POST", "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": token}},
            codes=(201,))["status"].get("authenticated"), step_s=0.2)  # fmt: skip

    def write_kubeconfig(self, user, server=None):
        path = f"{self.hub.dir}/agent.kubeconfig"
        cluster = {"server": server or f"https://127.0.0.1:{self.port}",
                   "certificate-authority": self.ca}  # fmt: skip
        write(path, json.dumps({
            "current-context": "c", "clusters": [{"name": "c", "cluster": cluster}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "users": [{"name": "u", "user": user}]}))  # fmt: skip
        return path

    def start_with(self, user, server=None):
        self.start_agent("site", "--name", self.name, "--hub", url(self.hub), "--hub-pki",
                         f"{self.out}/hub", "--kubeconfig", self.write_kubeconfig(user, server))

    def agent_files(self):
        return {path: hash(read(path)) for path in pathlib.Path(self.out).rglob("*")
                if path.is_file()}  # fmt: skip

    def check_plugin(self):
        """The plugin reports no expiry, so only a 401 makes the agent run it again."""
        path, first = f"{self.hub.dir}/plugin-token", self.new_token("plugin-1")
        write(path, first)
        self.start_with({"exec": {"apiVersion": "client.authentication.k8s.io/v1beta1",
                                  "command": "sh", "args": ["-c", PLUGIN, path]}})
        write(path, self.new_token("plugin-2"))
        self.revoke("plugin-1", first)
        self.assert_delivers("after-plugin")

    def start_pod(self, token):
        """Runs the command of the agent's Deployment with the files and variables of a pod."""
        account = f"{self.hub.dir}/account"
        os.makedirs(account, exist_ok=True)
        write(f"{account}/ca.crt", read(self.ca))
        write(f"{account}/token", token)
        pod = self.at_site("tutti-site", "tutti-site")["spec"]["template"]["spec"]
        script = (f'mount -t tmpfs none /run && mkdir -p {ACCOUNT_DIR} && '
                  f'mount --bind {account} {ACCOUNT_DIR} && exec "$@"')  # fmt: skip
        self.start_agent(*pod["containers"][0]["args"], enter=[
            "env", "KUBERNETES_SERVICE_HOST=127.0.0.1", f"KUBERNETES_SERVICE_PORT={self.port}",
            "KUBECONFIG=/nonexistent", *UNSHARE, "sh", "-c", script, "sh"])  # fmt: skip
        return f"{account}/token"

    def check_in_cluster(self):
        """The agent follows its rotating token, and stores a renewed hub certificate."""
        path, pki = f"/api/v1{AGENT}/secrets/tutti-site-hub", f"{self.hub.dir}/pod-pki"
        wait_for("the pod is admitted",
                 lambda: self.site.call("GET", f"/api/v1{AGENT}/pods")["items"])  # fmt: skip
        os.makedirs(pki)
        key = self.site.call("GET", path)["data"]["tls.key"]
        write(f"{pki}/{self.name}.key", base64.b64decode(key).decode())
        shorten(self.hub, "site", self.name, "clientAuth", begins=-88 * DAY_S, life=2 * DAY_S,
                pki=pki)  # fmt: skip
        old = base64.b64encode(read(f"{pki}/{self.name}.crt").encode()).decode()
        self.site.call("PATCH", path, {"data": {"tls.crt": old}}, MERGE)
        first, second = self.new_token("pod-1"), self.new_token("pod-2")
        token_path = self.start_pod(first)
        wait_for("the renewal is stored",
                 lambda: self.site.call("GET", path)["data"]["tls.key"] != key)  # fmt: skip
        write(token_path, second)
        self.revoke("pod-1", first)
        self.assert_delivers("after-rotation")
        self.stop_agent(self.agent, self.log_path)
        self.start_pod(second)


class TuttiSite(SiteCase):
    name = "shop-7"

    @classmethod
    def setUpClass(cls):
        cls.hub = cls.enterClassContext(Cluster(count=1))
        cls.site = cls.enterClassContext(Cluster(count=1))
        cls.kubeconfig, cls.ca = f"{cls.site.dir}/admin.kubeconfig", f"{cls.site.pki}/ca.crt"
        cls.port, cls.out = cls.site.first[0].api_port, f"{cls.site.dir}/agent"

    def setUp(self):
        self.must_join("--namespaces", "shop", "--out", self.out)

    def test_one_command_on_each_side(self):
        self.start_agent("site", "--config", f"{self.out}/site.conf")
        self.assert_delivers("web")
        self.assert_least_privilege("site")
        wait_for("a report without errors", lambda: "message" not in self.status())

    def create_namespace(self, cluster, name, tenants=None):
        annotations = {TENANTS: tenants} if tenants else {}
        cluster.call("POST", "/api/v1/namespaces",
                     {"metadata": {"name": name, "annotations": annotations}}, codes=(201,))

    def tenants_at_site(self, namespace):
        found = self.site.call("GET", f"/api/v1/namespaces/{namespace}")
        return found["metadata"].get("annotations", {}).get(TENANTS)

    def grant(self, namespace, role, /, **subject):
        self.site.call("POST", f"{RBAC}/namespaces/{namespace}/rolebindings", {
            "metadata": {"name": subject["name"]}, "subjects": [subject],
            "roleRef": {"kind": "ClusterRole", "name": role}}, codes=(201,))  # fmt: skip

    def test_tenants_of_the_hub_are_tenants_at_the_site(self):
        cases = (("team", "true", None, "true"), ("own", None, None, None),
                 ("exempt", "true", "false", "false"))  # fmt: skip
        for name, on_hub, at_site, _ in cases:
            self.create_namespace(self.hub, name, on_hub)
            self.create_namespace(self.site, name, at_site)
            self.grant(name, "edit", kind="ServiceAccount", name="tutti-site",
                       namespace="tutti-site")  # fmt: skip
            wait_for(name, lambda: self.is_allowed(ACCOUNT, "create", "pods", name))
            self.place("web", name)
        user = {"token": self.new_token("tenants")}
        self.start_with(user)
        for name, _, _, expected in cases:
            wait_for(name, lambda: self.at_site("web", name))
            self.assertEqual(self.tenants_at_site(name), expected, name)

        self.stop_agent(self.agent, self.log_path)
        before = self.at_site("web", "own")["spec"]
        self.hub.call("PATCH", "/api/v1/namespaces/own",
                      {"metadata": {"annotations": {TENANTS: "true"}}}, MERGE)  # fmt: skip
        path = f"/apis/site.tutti.dev/v1/namespaces/site-{self.name}/deliveries/own.deployments.web"
        wait_for("the Delivery is annotated",
                 lambda: f"site.{TENANTS}" in json.dumps(self.hub.call("GET", path)))  # fmt: skip
        self.assertEqual(self.hub.call("GET", path)["metadata"]["generation"], 1)
        policy = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
        rule = {"apiGroups": ["apps"], "apiVersions": ["*"], "operations": ["UPDATE"],
                "resources": ["deployments"]}  # fmt: skip
        for suffix, spec in (
            ("ies", {"matchConstraints": {"resourceRules": [rule]},
                     "validations": [{"expression": "false"}]}),
            ("ybindings", {"policyName": "deny", "validationActions": ["Deny"]}),
        ):  # fmt: skip
            body = {"metadata": {"name": "deny"}, "spec": spec}
            self.site.call("POST", policy + suffix, body, codes=(201,))
        self.hub.call("PATCH", f"{path}/status", {"status": {"message": "stale"}}, MERGE)
        self.start_with(user)
        wait_for("a report", lambda: self.hub.call("GET", path)["status"].get("message") != "stale")
        self.assertEqual(self.hub.call("GET", path)["status"]["state"], "Applied")
        wait_for("the namespace is marked despite the policy", lambda: self.tenants_at_site("own"))
        wait_for("the rejection", lambda: self.agent.send_signal(signal.SIGHUP) or re.search(
            "annotations of own.deployments.web: .*deny", self.status().get("message", "")))
        self.stop_agent(self.agent, self.log_path)
        self.site.call("DELETE", f"{policy}ybindings/deny")
        self.start_with(user)
        wait_for("the object is annotated", lambda: TENANTS in str(self.at_site("web", "own")))
        self.assertEqual(self.at_site("web", "own")["spec"], before)
        for name, *_ in cases:  # the other tests use another identity
            self.hub.call("DELETE", f"/apis/site.tutti.dev/v1/namespaces/{name}/placements/web")

    def test_namespace_of_an_annotated_object_is_marked_later(self):
        """The writes of this agent do not mark the namespace, as with older servers."""
        self.create_namespace(self.hub, "late", "true")
        self.create_namespace(self.site, "late")
        self.site.call("POST", f"{RBAC}/clusterroles", {"metadata": {"name": "apps"}, "rules": [
            {"apiGroups": ["apps"], "resources": ["*"], "verbs": ["*"]}]}, codes=(201,))
        self.site.call("POST", f"{RBAC}/clusterroles", {"metadata": {"name": "pods"}, "rules": [
            {"apiGroups": [""], "resources": ["pods"], "verbs": ["create"]}]}, codes=(201,))

        def bind(role):
            self.site.call("POST", f"{RBAC}/clusterrolebindings", {
                "metadata": {"name": f"own-{role}"}, "subjects": [{"kind": "User", "name": "own"}],
                "roleRef": {"kind": "ClusterRole", "name": role}}, codes=(201,))  # fmt: skip

        bind("apps")
        bind("tutti-site-report")
        self.site.issue("user", "own")
        user = {"client-certificate": f"{self.site.pki}/own.crt",
                "client-key": f"{self.site.pki}/own.key"}  # fmt: skip
        self.place("web", "late")
        self.start_with(user)
        wait_for("the failure", lambda: self.agent.send_signal(signal.SIGHUP) or re.search(
            "restrictions in the namespace late: .*create pods", self.status().get("message", "")))
        self.assertIsNone(self.tenants_at_site("late"))
        self.stop_agent(self.agent, self.log_path)
        bind("pods")
        self.start_with(user)
        wait_for("the namespace is marked", lambda: self.tenants_at_site("late"))
        self.hub.call("DELETE", "/apis/site.tutti.dev/v1/namespaces/late/placements/web")
        wait_for("the removal", lambda: not self.at_site("web", "late"))

    def test_admission_of_the_first_object_of_a_hub_tenant(self):
        self.create_namespace(self.site, "first")
        self.site.call("POST", "/api/v1/nodes", {"metadata": {
            "name": "vault", "labels": {"tutti.dev/dedicated-namespace": "shop"}}}, codes=(201,))
        body = {"metadata": {"generateName": "a-", "annotations": {f"site.{TENANTS}": "true"}}}
        spec = {"nodeName": "vault", "containers": [{"name": "a", "image": "a"}]}
        denial = self.site.call("POST", "/api/v1/namespaces/first/pods", {**body, "spec": spec},
                                codes=(403,))  # fmt: skip
        self.assertIn("dedicated to another namespace", denial["message"])

        self.site.call("POST", f"{RBAC}/clusterroles", {"metadata": {"name": "config"}, "rules": [
            {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["create"]}]}, codes=(201,))
        self.grant("first", "config", kind="User", name="app")
        wait_for("the permission", lambda: self.is_allowed("app", "create", "configmaps", "first"))
        for namespace, query, headers, expected in (
            ("kube-system", "", None, None), ("first", "?dryRun=All", None, None),
            ("first", "", {"Impersonate-User": "app"}, None), ("first", "", None, "true"),
        ):  # fmt: skip
            self.site.call("POST", f"/api/v1/namespaces/{namespace}/configmaps{query}", body,
                           headers, codes=(201,))  # fmt: skip
            self.assertEqual(self.tenants_at_site(namespace), expected)

        self.create_namespace(self.site, "second")
        for namespace, user, code in (("second", "app", 403), ("second", "site", 403),
                                      ("kube-system", None, 200)):  # fmt: skip
            self.site.call("POST", "/tutti/v1/hub-tenants",
                           {"namespace": namespace, "resource": "configmaps"},
                           user and {"Impersonate-User": user}, codes=(code,))  # fmt: skip
            self.assertIsNone(self.tenants_at_site(namespace))

        def create_pod(since_s):
            """Returns the status code. Without capacity, the site creates no default quota."""
            since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + since_s))
            self.site.call("PATCH", "/api/v1/namespaces/first",
                           {"metadata": {"annotations": {f"site.{TENANTS}-since": since}}}, MERGE)
            with self.site.client() as client:
                return client.call("POST", "/api/v1/namespaces/first/pods",
                                   {**body, "spec": {**spec, "nodeName": ""}}).code  # fmt: skip

        self.assertIn("tenants-since", str(self.site.call("GET", "/api/v1/namespaces/first")))
        wait_for("a pod waits for the quota", lambda: create_pod(0) == 503)
        self.assertEqual([create_pod(-60), create_pod(DAY_S)], [201, 201])

    def test_pods_reduce_only_the_free_capacity_of_their_node(self):
        status = {"allocatable": {"cpu": "4"}, "conditions": [{"type": "Ready", "status": "True"}]}
        self.create_namespace(self.site, "capacity")
        for name in ("a", "b"):
            self.site.call("POST", "/api/v1/nodes", {"metadata": {"name": name}}, codes=(201,))
            self.site.call("PATCH", f"/api/v1/nodes/{name}/status", {"status": status}, MERGE)
            self.addCleanup(self.site.call, "DELETE", f"/api/v1/nodes/{name}")
        for node, cpu in (("a", "1"), ("b", "3"), ("b", "3"), ("", "500"), ("missing", "500"),
                          ("", "2")):  # fmt: skip
            container = {"name": "a", "image": "a", "resources": {"requests": {"cpu": cpu}}}
            self.site.call("POST", "/api/v1/namespaces/capacity/pods", {
                "metadata": {"generateName": "a-"},
                "spec": {"nodeName": node, "schedulerName": "none",
                         "containers": [container]}}, codes=(201,))  # fmt: skip
        self.start_agent("site", "--config", f"{self.out}/site.conf")
        self.assertEqual(self.status()["free"]["cpu"], "1")

    def test_failed_checks_leave_the_token_valid(self):
        token = self.hub.ctl("site", "invite", self.name)
        out = ("--out", self.out)
        other_ca = token.strip()[:-64] + "0" * 64
        for done, text in (
            (self.join(*out, token=other_ca), "TLS|certificate"),
            (self.join(*out, token=token, name="other"), 'already joined as "shop-7"'),
            (self.join(*out, "--role", "editor", token=token), "--role.*not found"),
            (self.join(*out, "--namespaces", "tutti-site", token=token), "agent's credentials"),
            (self.join("--image", 'a"\nb', token=token), "invalid character"),
            (self.join(*out, "--kubeconfig", f"{self.hub.dir}/admin.kubeconfig", token=token),
             "is for the hub"),
        ):  # fmt: skip
            self.assertNotEqual(done.returncode, 0, text)
            self.assertRegex(done.stderr, text)
        self.must_join(*out, "--namespaces", "more", token=token)
        for namespace in ("shop", "more"):
            wait_for(namespace, lambda: self.is_allowed("site", "create", "secrets", namespace))

    def test_failed_join_keeps_the_credentials(self):
        used = self.hub.ctl("site", "invite", self.name)
        self.must_join("--out", self.out, token=used)
        before = self.agent_files()
        self.assertIn("invalid token", self.join("--out", self.out, token=used).stderr)
        self.assertEqual(self.agent_files(), before)

    def test_directory_of_another_cluster_is_rejected(self):
        self.out = f"{self.site.dir}/shared"
        self.must_join("--out", self.out)
        other = self.enterContext(Cluster(count=1))
        words = ("--namespaces", "shop", "--out", self.out,
                 "--kubeconfig", f"{other.dir}/admin.kubeconfig")  # fmt: skip
        token = self.hub.ctl("site", "invite", self.name)
        for has_id in (True, False):
            if not has_id:
                os.remove(f"{self.out}/cluster-id")
            before = self.agent_files()
            for name in (self.name, "other"):
                self.assertIn("another cluster", self.join(*words, token=token, name=name).stderr)
            self.assertEqual(self.agent_files(), before)
            self.must_join("--out", self.out)
        other.call("GET", f"/api/v1{AGENT}", codes=(404,))
        os.remove(f"{self.out}/site.conf")  # the site was rebuilt
        self.accept(other)
        self.addCleanup(self.accept, self.site)
        self.must_join(*words, token=token)
        self.assertIn("another cluster", self.join("--out", self.out).stderr)

    def accept(self, cluster):
        self.hub.ctl("site", "accept", self.name, cluster_id(cluster))

    def condition(self, kind):
        return next((c for c in self.status()["conditions"] if c["type"] == kind), {})

    def test_another_cluster_receives_nothing_until_it_is_accepted(self):
        other = self.enterContext(Cluster(count=1))
        path, command = f"{SITES}/{self.name}", f"site accept {self.name} {cluster_id(other)}"
        wrong = ("--kubeconfig", f"{other.dir}/admin.kubeconfig")
        token, out = self.hub.ctl("site", "invite", self.name), f"{other.dir}/agent"

        def assert_rejected(*words):
            self.assertIn(command,
                          self.join("--namespaces", "shop", *wrong, *words, token=token).stderr)

        self.hub.call("PATCH", f"{path}/status", {"status": {"clusterId": None, "version": "0.1"}},
                      MERGE)  # an agent that reports no ID
        assert_rejected("--out", out)
        self.must_join("--out", self.out)
        self.start_agent("site", "--config", f"{self.out}/site.conf")
        self.apply(path, {"apiVersion": "site.tutti.dev/v1", "kind": "Site", "spec": {"price": "1"},
                          "metadata": {"name": self.name}})  # fmt: skip
        self.assertEqual(self.status()["clusterId"], cluster_id(self.site))
        assert_rejected("--image", "tutti.local/tutti:1")

        # As with --manifest, the command cannot identify the cluster, so the agent does.
        self.must_join("--certificate-only", "--out", out, token=token)
        self.start_agent("site", "--name", self.name, "--hub", url(self.hub), "--hub-pki", out,
                         *wrong, field="pendingClusterId")  # fmt: skip
        self.assert_delivers("bound")
        wait_for("the condition", lambda: command in str(self.condition("ClusterAccepted")))
        placed = "/apis/apps/v1/namespaces/shop/deployments"
        self.assertEqual(other.call("GET", placed)["items"], [])
        self.hub.call("PATCH", f"{path}/status", {"status": {"clusterId": "third"}},
                      {**MERGE, "Impersonate-User": f"system:site:{self.name}",
                       "Impersonate-Group": "system:sites"})  # fmt: skip
        self.assertEqual(self.status()["clusterId"], cluster_id(self.site))

        self.accept(other)
        self.addCleanup(self.accept, self.site)
        wait_for("the delivery", lambda: other.call("GET", placed)["items"])
        self.assertIn("belongs to another cluster", self.join("--out", self.out).stderr)

    def test_credential_plugin(self):
        self.check_plugin()

    def test_replaced_kubeconfig(self):
        first = self.new_token("inline-1")
        self.start_with({"token": first})
        self.write_kubeconfig({"token": self.new_token("inline-2")})
        self.agent.send_signal(signal.SIGHUP)
        wait_for("the reload", lambda: "kubeconfig was reloaded" in read(self.log_path))
        self.revoke("inline-1", first)
        self.assert_delivers("after-reload")

    def test_hub_shows_why_the_agent_has_no_access(self):
        self.site.issue("user", "guest")
        self.start_with({"client-certificate": f"{self.site.pki}/guest.crt",
                         "client-key": f"{self.site.pki}/guest.key"})  # fmt: skip
        wait_for("the message", lambda: re.search('cannot list the site.s nodes.*"guest"',
                                                  self.status().get("message", "")))  # fmt: skip

    @unittest.skipUnless(can_unshare(), "needs a mount namespace")
    def test_in_cluster(self):
        self.must_join("--image", "tutti.local/tutti:1")
        self.check_in_cluster()

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_reverted_secret_is_updated_and_a_later_join_is_kept(self):
        path = f"/api/v1{AGENT}/secrets/tutti-site-hub"

        def join():
            self.must_join("--image", "tutti.local/tutti:1")
            return self.site.call("GET", path)["data"]

        def start():
            self.start_agent("site", "--name", self.name, "--hub", url(self.hub), "--hub-pki",
                             f"{self.out}/copy", "--hub-secret", "tutti-site/tutti-site-hub",
                             "--kubeconfig", self.kubeconfig)  # fmt: skip

        def tick():
            self.agent.send_signal(signal.SIGHUP)
            return self.site.call("GET", path)["data"]

        with Cluster(1) as other, mock.patch.object(self, "hub", other):
            foreign = join()  # from another hub with the same name
        old, new = join(), join()
        start()
        self.site.call("PATCH", path, {"data": old}, MERGE)
        wait_for("the update", lambda: tick() == new, step_s=0.01)
        self.stop_agent(self.agent, self.log_path)
        self.site.call("PATCH", path, {"data": old}, MERGE)
        start()
        wait_for("the update after a restart", lambda: tick() == new)
        latest = join()
        for _ in range(100):
            self.assertEqual(tick(), latest)
        self.stop_agent(self.agent, self.log_path)
        start()
        self.assertEqual(read(f"{self.out}/copy/{self.name}.crt").encode(),
                         base64.b64decode(latest["tls.crt"]))  # fmt: skip
        self.site.call("PATCH", path, {"data": foreign}, MERGE)
        for _ in range(300):
            self.assertTrue(tick() == foreign, "the other hub's certificate was overwritten")

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    @unittest.skipUnless(can_unshare(), "needs a mount namespace")
    def test_service(self):
        """Replaces systemctl with a script that records its arguments."""
        root = f"{self.site.dir}/root"
        for part in ("bin", "etc", "var"):
            os.makedirs(f"{root}/{part}")
        write(f"{root}/bin/systemctl", f'#!/bin/sh\necho "$*" >>{root}/calls\n')
        os.chmod(f"{root}/bin/systemctl", 0o755)
        script = (f"mount -t tmpfs none /run && mkdir -p /run/systemd/system && "
                  f"mount --bind {root}/var /var/lib && mount --bind {root}/etc /etc && "
                  f'PATH={root}/bin exec "$@"')  # fmt: skip
        self.must_join(enter=[*UNSHARE, "sh", "-c", script, "sh"])
        self.assertEqual(read(f"{root}/calls"), "enable tuttid-site\nrestart tuttid-site\n")
        self.assertIn("hub-pki = /var/lib/tutti-site/hub\n", read(f"{root}/etc/tutti/site.conf"))


if __name__ == "__main__":
    run_tests(__doc__)
