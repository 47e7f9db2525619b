#!/usr/bin/env python3
"""Tests a site that runs the real kube-apiserver and kube-controller-manager (kube_site.py).

Usage: kubernetes_site_test.py [unittest arguments]
"""
import json
import shutil
import signal
import subprocess
import sys
import unittest

import yaml

from cluster import HANG_S, ROOT, SKIP, Cluster, run_tests, wait_for
from kube_peer import find_programs
from kube_site import MISSING, KubernetesSite, node
from link import Link, url
from site_join_test import ACCOUNT, MERGE, SITES, SiteCase, can_unshare, read, write

RBAC = "/apis/rbac.authorization.k8s.io/v1"
FLOW = "/apis/flowcontrol.apiserver.k8s.io/v1"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
DEPLOYMENTS = "/apis/apps/v1/namespaces/shop/deployments"
GROUP = "/apis/site.tutti.dev/v1"
INGRESSES = "/apis/networking.k8s.io/v1/namespaces/team/ingresses"
SERVICES = "/api/v1/namespaces/team/services"
ALLOW = "site.tutti.dev/allow-"


class Kubernetes(SiteCase):
    name = "kube"

    @classmethod
    def setUpClass(cls):
        cls.hub = cls.enterClassContext(Cluster(count=1))
        cls.audit, policy = f"{cls.hub.dir}/kubernetes-audit.log", f"{cls.hub.dir}/policy.json"
        write(policy, json.dumps({
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
            "rules": [{"level": "Metadata", "users": [ACCOUNT]}]}))  # fmt: skip
        cls.site = cls.enterClassContext(KubernetesSite(
            find_programs(), f"{cls.hub.dir}/kubernetes",
            [f"--audit-log-path={cls.audit}", f"--audit-policy-file={policy}"]))  # fmt: skip
        cls.kubeconfig, cls.ca = cls.site.kubeconfig, f"{cls.site.dir}/ca.crt"
        cls.port, cls.out = cls.site.port, f"{cls.site.dir}/agent"

    def setUp(self):
        self.must_join("--namespaces", "shop", "--out", self.out)

    def test_failed_join_keeps_the_kubeconfig(self):
        used = self.hub.ctl("site", "invite", self.name)
        self.must_join("--out", self.out, token=used)
        write(f"{self.out}/site.kubeconfig", "previous")
        before = self.agent_files()
        self.assertIn("invalid token", self.join("--out", self.out, token=used).stderr)
        self.assertEqual(self.agent_files(), before)

    def start(self):
        self.start_agent("site", "--config", f"{self.out}/site.conf")

    def create(self, path, body):
        """Creates an object at the site until the end of the test."""
        self.site.call("POST", path, body, codes=(201,))
        self.addCleanup(self.site.call, "DELETE", f"{path}/{body['metadata']['name']}",
                        codes=(200, 404))  # fmt: skip

    def requests(self):
        """Returns the agent's requests, from the site's audit log."""
        return [json.loads(line) for line in read(self.audit).split("\n")[:-1]]

    def wait_placement(self, name, reason, text="", namespace="shop"):
        def matches():
            found = self.hub.call("GET", f"{GROUP}/namespaces/{namespace}/placements/{name}")
            seen[:] = found.get("status", {}).get("conditions", [])
            return any(c["reason"] == reason and text in c["message"] for c in seen)

        seen = []
        try:
            wait_for(f"the Placement {name} is {reason}: {text}", matches)
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen}\n{read(self.log_path)[-2000:]}") from None

    def test_application_runs_and_then_causes_no_writes(self):
        self.start()
        self.assert_least_privilege(ACCOUNT)
        labels = self.site.call("GET", "/api/v1/namespaces/shop")["metadata"]["labels"]
        self.assertEqual(labels["pod-security.kubernetes.io/enforce"], "baseline")
        status = self.status()
        self.assertEqual(status["kubernetesVersion"],
                         self.site.call("GET", "/version")["gitVersion"])  # fmt: skip
        self.assertEqual((status["nodes"], status["allocatable"]["cpu"]), (1, "4"))
        for kind in ("configmaps", "secrets"):
            self.hub.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}},
                          codes=(201, 409))  # fmt: skip
            self.hub.call("POST", f"/api/v1/namespaces/shop/{kind}",
                          {"metadata": {"name": "web"}, "data": {"A": "YQ=="}}, codes=(201,))
        self.hub.call("POST", "/api/v1/namespaces/shop/services", {
            "metadata": {"name": "web"},
            "spec": {"type": "NodePort", "selector": {"app": "web"}, "ports": [{"port": 80}]}},
            codes=(201,))  # fmt: skip
        sources = [{"configMapRef": {"name": "web"}}, {"secretRef": {"name": "web"}}]
        volumes = [{"name": "a", "secret": {"secretName": "web"}}, {"name": "b"}]
        self.place("web", replicas=2, volumes=volumes, containers=[{
            "env": [{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
            "readinessProbe": {"httpGet": {"port": 80}},
            "name": "web", "image": "web:1", "envFrom": sources, "ports": [{"containerPort": 80}],
            "resources": {"requests": {"cpu": "0.5", "memory": "1024Mi"}}}])  # fmt: skip
        self.wait_placement("web", "Placed")
        self.assertEqual(self.at_site("web")["status"]["availableReplicas"], 2)

        def versions():
            items = self.hub.call("GET", f"{GROUP}/namespaces/site-kube/deliveries")["items"]
            return {item["metadata"]["name"]: item["metadata"]["resourceVersion"]
                    for item in items if item["metadata"]["name"].endswith(".web")}  # fmt: skip

        self.stop_agent(self.agent, self.log_path)
        before, count = versions(), len(self.requests())
        self.start()  # a new agent compares every object
        self.assertEqual(self.status()["free"]["cpu"], "3")
        self.assert_delivers("barrier")
        seen = wait_for("every object is read", lambda: (lambda events: len({
            e["objectRef"]["resource"] for e in events if e["verb"] == "get"}) == len(before)
            and events)([e for e in self.requests()[count:]
                         if e.get("objectRef", {}).get("name") == "web"]))  # fmt: skip
        self.assertEqual({event["verb"] for event in seen}, {"get"})
        self.assertEqual(versions(), before)
        self.assertNotIn("/tutti/", " ".join(e["requestURI"] for e in self.requests()))

    def test_capacity_of_several_pages(self):
        """The node list exceeds 3 MiB, as in a cluster of a few hundred nodes. Ten are cordoned."""
        with self.site.client() as client:
            for index in range(260):
                body = node(f"n{index}", cpu="1")
                body["metadata"].update(labels={"extra": ""}, annotations={"a": "a" * 14000})
                body["spec"] = {"unschedulable": index < 10}
                self.assertEqual(client.call("POST", "/api/v1/nodes", body).code, 201)
        self.addCleanup(self.site.call, "DELETE", "/api/v1/nodes?labelSelector=extra")
        self.start()
        self.assertEqual((self.status()["nodes"], self.status()["allocatable"]["cpu"]),
                         (261, "254"))  # fmt: skip

    def test_client_certificate(self):
        self.start_with({"client-certificate": f"{self.site.dir}/admin.crt",
                         "client-key": f"{self.site.dir}/admin.key"})  # fmt: skip
        self.assert_delivers("by-certificate")

    def test_credential_plugin(self):
        self.check_plugin()

    @unittest.skipUnless(can_unshare() and shutil.which("kubectl"), "needs unshare and kubectl")
    def test_in_cluster_from_a_manifest(self):
        manifest = f"{self.site.dir}/agent.yaml"
        self.must_join("--image", "tutti.local/tutti:1", "--namespaces", "shop", "--manifest",
                       manifest)  # fmt: skip
        subprocess.run(["kubectl", "--kubeconfig", self.kubeconfig, "--cache-dir", self.site.dir,
                        "apply", "--server-side", "--warnings-as-errors", "-f", manifest],
                       check=True, timeout=HANG_S)  # fmt: skip
        self.check_in_cluster()
        self.must_join("--image", "tutti.local/tutti:2")

    def test_proxy_and_path_prefix(self):
        self.create(f"{RBAC}/clusterroles", {"metadata": {"name": "visit"}, "rules": [
            {"apiGroups": [""], "resources": ["users", "groups"], "verbs": ["impersonate"],
             "resourceNames": ["site:tutti-test/admin", "site:tutti-test"]}]})  # fmt: skip
        for role, subject in (("visit", {"kind": "User", "name": ACCOUNT}),
                              ("edit", {"kind": "Group", "name": "site:tutti-test"})):
            self.create(f"{RBAC}/clusterrolebindings", {
                "metadata": {"name": role}, "subjects": [subject],
                "roleRef": {"kind": "ClusterRole", "name": role}})  # fmt: skip
        self.start()
        link, base = Link(self.name, self.hub, self.site), f"{SITES}/{self.name}/proxy/api/v1"
        wait_for("read access", lambda: link.proxy("GET", f"{base}/pods").code == 200)
        self.assertEqual(link.proxy("GET", f"{base}/nodes").code, 403)
        self.assertEqual(link.proxy("GET", f"{base}/%2e%2e/v1/pods").code, 400)
        session = link.proxy("POST", f"{base}/namespaces/shop/pods/absent/exec?command=id",
                             headers={"Connection": "Upgrade", "Upgrade": "SPDY/3.1"})  # fmt: skip
        self.assertIn('pods "absent" not found', session.json["message"])

        server = f"{url(self.hub)}{SITES}/{self.name}/proxy"  # a second agent uses the proxy
        self.name, self.out, self.ca = "via", f"{self.hub.dir}/via", f"{self.hub.pki}/ca.crt"
        self.must_join("--certificate-only", "--out", f"{self.out}/hub")
        self.start_with({"client-certificate": f"{self.hub.pki}/admin.crt",
                         "client-key": f"{self.hub.pki}/admin.key"}, server)  # fmt: skip
        self.assert_delivers("prefixed")
        wait_for("it watches", lambda: any(e["verb"] == "watch" and "impersonatedUser" in e
                                           for e in self.requests()))  # fmt: skip

    def test_rejections_are_reported_and_block_nothing(self):
        self.create(f"{ADMISSION}/validatingwebhookconfigurations", {
            "metadata": {"name": "down"}, "webhooks": [{
                "name": "down.example.com", "clientConfig": {"url": "https://127.0.0.1:1"},
                "admissionReviewVersions": ["v1"], "sideEffects": "None",
                "objectSelector": {"matchLabels": {"app": "hooked"}},
                "rules": [{"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"],
                           "resources": ["deployments"]}]}]})  # fmt: skip
        self.create("/api/v1/namespaces", {"metadata": {"name": "full"}})
        self.create("/api/v1/namespaces/full/resourcequotas", {
            "metadata": {"name": "none"}, "spec": {"hard": {"count/deployments.apps": "0"}}})
        none = {"count/deployments.apps": "0"}
        self.site.call("PATCH", "/api/v1/namespaces/full/resourcequotas/none/status",
                       {"status": {"hard": none, "used": none}}, MERGE)  # fmt: skip
        self.must_join("--namespaces", "full", "--out", self.out)
        self.start()
        self.place("denied", "default")
        self.place("over", "full")
        self.place("hooked")
        self.apply("/apis/infra.tutti.dev/v1/namespaces/shop/stacks/native", {
            "apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": "native"},
            "spec": {"suspend": True, "resources": [{"name": "a", "object": {
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}}]}})
        self.apply(f"{GROUP}/namespaces/shop/placements/native", {
            "apiVersion": "site.tutti.dev/v1", "kind": "Placement", "metadata": {"name": "native"},
            "spec": {"kinds": ["Stack"], "selector": {}, "sites": {}, "siteNames": ["kube"]}})
        self.wait_placement("denied", "Refused", 'cannot get resource "deployments"', "default")
        self.wait_placement("over", "Refused", "exceeded quota: none", "full")
        self.wait_placement("hooked", "Refused", 'failed calling webhook "down.example.com"')
        self.wait_placement("native", "Refused", "does not serve")
        self.place("healthy", replicas=1, containers=[{"name": "web", "image": "web:1"}])
        self.wait_placement("healthy", "Placed")
        self.hub.call("DELETE", f"{GROUP}/namespaces/shop/placements/native")
        wait_for("the Delivery of the Stack is removed", lambda: "native" not in json.dumps(
            self.hub.call("GET", f"{GROUP}/namespaces/site-kube/deliveries")))  # fmt: skip

    def expose(self, kind, name, spec, namespace="team"):
        """Creates or updates an Ingress or a Service, and its Placement, on the hub."""
        meta = {"name": name, "labels": {"app": name}}
        version, path = {"Ingress": ("networking.k8s.io/v1", INGRESSES),
                         "Service": ("v1", SERVICES)}[kind]  # fmt: skip
        self.apply(f"{path.replace('team', namespace)}/{name}",
                   {"apiVersion": version, "kind": kind, "metadata": meta, "spec": spec})
        self.apply(f"{GROUP}/namespaces/{namespace}/placements/{name}", {
            "apiVersion": "site.tutti.dev/v1", "kind": "Placement", "metadata": meta,
            "spec": {"kinds": [kind], "selector": {"matchLabels": meta["labels"]}, "sites": {},
                     "siteNames": [self.name]}})  # fmt: skip

    def test_tenants_expose_services_only_if_the_site_allows_it(self):
        def route(host):
            return {"rules": [{"host": host}]}

        def balancer(port, **spec):
            return {"type": "LoadBalancer", "ports": [{"name": "a", "port": port}], **spec}

        def set_metadata(**metadata):
            self.site.call("PATCH", "/api/v1/namespaces/team", {"metadata": metadata}, MERGE)

        def at_site(path):
            return self.site.call("GET", path, codes=(200, 404)).get("spec", {})

        self.must_join("--namespaces", "team,admins", "--out", self.out)
        self.start()
        self.hub.call("POST", "/api/v1/namespaces", {"metadata": {"name": "admins"}}, codes=(201,))
        self.hub.call("POST", "/api/v1/namespaces", {"metadata": {
            "name": "team", "annotations": {"tutti.dev/tenants": "true"}}}, codes=(201,))
        self.expose("Ingress", "own", route("admins.example.com"), "admins")
        self.expose("Ingress", "route", route("bank.example.com"))
        self.expose("Service", "balancer", balancer(22))
        self.expose("Service", "inner", balancer(22, type="ClusterIP"))
        self.wait_placement("route", "Refused", f"{ALLOW}ingresses=true", "team")
        self.wait_placement("balancer", "Refused", f"{ALLOW}load-balancers=true", "team")
        self.wait_placement("inner", "Placed", namespace="team")
        wait_for("the administrators' Ingress arrives",
                 lambda: at_site(f"{INGRESSES.replace('team', 'admins')}/own"))  # fmt: skip
        self.hub.call("PATCH", f"{GROUP}/namespaces/team/placements/inner", {"spec": {
            "overrides": [{"sites": {}, "spec": {"type": "LoadBalancer"}}]}}, MERGE)
        self.wait_placement("inner", "Refused", f"{ALLOW}load-balancers=true", "team")
        self.assertEqual(at_site(f"{SERVICES}/inner")["type"], "ClusterIP")

        for policy in yaml.safe_load_all(read(f"{ROOT}/docs/examples/sites/tenant-policy.yaml")):
            suffix = "ies" if policy["kind"].endswith("Policy") else "ybindings"
            self.create(f"{ADMISSION}/validatingadmissionpolic{suffix}", policy)
        set_metadata(labels={f"{ALLOW}ingresses": "true", f"{ALLOW}load-balancers": "true"})

        def rejection(path, spec, **meta):
            return self.site.call(
                "POST", f"{path}?dryRun=All", {"metadata": {"name": "a", **meta}, "spec": spec},
                {"Impersonate-User": ACCOUNT}, codes=(201, 422)).get("message", "")  # fmt: skip

        wait_for("the policy is in effect", lambda: "ports" in rejection(SERVICES, balancer(22)))
        self.assertIn("externalIPs", rejection(SERVICES, balancer(80, externalIPs=["192.0.2.7"])))
        own = route("www.team.example.com")
        self.assertIn("tls", rejection(INGRESSES, own | {"tls": [{"hosts": ["example.com"]}]}))
        self.assertIn("annotation", rejection(INGRESSES, own, annotations={"example.com/a": ""}))
        self.expose("Ingress", "route", route("www.bank.example.com"))
        self.expose("Service", "balancer", balancer(8080, loadBalancerIP="192.0.2.7"))
        self.wait_placement("route", "Refused", "every rule needs a host", "team")
        self.wait_placement("balancer", "Refused", "loadBalancerIP is not allowed", "team")
        self.expose("Ingress", "route", own)
        self.expose("Service", "balancer", balancer(8080))
        wait_for("both arrive", lambda: at_site(f"{INGRESSES}/route")
                 and at_site(f"{SERVICES}/balancer"))  # fmt: skip

        set_metadata(labels={f"{ALLOW}ingresses": None})
        self.expose("Ingress", "route", route("api.team.example.com"))
        self.wait_placement("route", "Refused", f"{ALLOW}ingresses=true", "team")
        self.assertEqual(at_site(f"{INGRESSES}/route")["rules"], own["rules"])
        self.hub.call("DELETE", f"{GROUP}/namespaces/team/placements/route")
        wait_for("the Ingress is withdrawn", lambda: not at_site(f"{INGRESSES}/route"))
        set_metadata(annotations={"tutti.dev/tenants": "false"})
        self.expose("Ingress", "trusted", own)
        wait_for("the trusted Ingress arrives", lambda: at_site(f"{INGRESSES}/trusted"))

    def test_restart_and_expired_watch(self):
        self.start()
        self.assert_delivers("kept")
        self.wait_placement("kept", "Placed")
        kept = self.at_site("kept")["metadata"]
        self.agent.send_signal(signal.SIGSTOP)
        self.addCleanup(self.agent.send_signal, signal.SIGCONT)
        self.create("/api/v1/namespaces/default/configmaps", {"metadata": {"name": "newer"}})
        self.site.stop_api_server()
        self.place("meanwhile")
        self.site.start_api_server()
        expired = self.site.call("GET", f"{DEPLOYMENTS}?watch=1&timeoutSeconds=10&"
                                 f"resourceVersion={kept['resourceVersion']}")  # fmt: skip
        self.assertEqual(expired["object"]["code"], 410)
        self.site.call("PATCH", f"{DEPLOYMENTS}/kept", {"spec": {"replicas": 3}}, MERGE)
        self.agent.send_signal(signal.SIGCONT)
        wait_for("the change is reverted", lambda: self.at_site("kept")["spec"]["replicas"] == 0)
        wait_for("the missed Deployment arrives", lambda: self.at_site("meanwhile"))
        self.assertEqual(self.at_site("kept")["metadata"]["uid"], kept["uid"])

    def test_throttling(self):
        self.create(f"{FLOW}/prioritylevelconfigurations", {
            "metadata": {"name": "jail"}, "spec": {"type": "Limited", "limited": {
                "nominalConcurrencyShares": 0, "lendablePercent": 0, "borrowingLimitPercent": 0,
                "limitResponse": {"type": "Reject"}}}})  # fmt: skip
        self.create(f"{FLOW}/flowschemas", {"metadata": {"name": "jail"}, "spec": {
            "priorityLevelConfiguration": {"name": "jail"}, "matchingPrecedence": 100,
            "rules": [{"subjects": [{"kind": "User", "user": {"name": ACCOUNT}}],
                       "resourceRules": [{"verbs": ["*"], "apiGroups": ["apps"],
                                          "resources": ["*"], "namespaces": ["*"]}]}]}})
        self.start()
        self.place("throttled")
        wait_for("a 429", lambda: any(e["responseStatus"]["code"] == 429 for e in self.requests()))
        self.site.call("DELETE", f"{FLOW}/flowschemas/jail")
        self.wait_placement("throttled", "Placed")

    def test_z_hub_shows_that_the_token_was_revoked(self):
        self.start()
        token = read(f"{self.out}/site.kubeconfig").split()[-1]
        self.revoke("tutti-site-token", token)
        wait_for("the Site's condition", lambda: any(
            c["reason"] == "APIServerUnavailable" and "Unauthorized" in c["message"]
            for c in self.status()["conditions"]), 60)  # fmt: skip


if __name__ == "__main__":
    if not find_programs():
        print(f"skipped: {MISSING}")
        sys.exit(SKIP)
    run_tests(__doc__)
