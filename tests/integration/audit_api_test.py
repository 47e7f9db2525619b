#!/usr/bin/env python3
"""Tests what the audit log records and who may read it: writes, Secret reads, sessions, denials,
histories and the export.

Usage: audit_api_test.py [--seed N] [unittest arguments]
"""
import base64
import json
import subprocess
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from link import Link

RBAC = "/apis/rbac.authorization.k8s.io/v1"
MERGE = {"Content-Type": "application/merge-patch+json"}
VALUE = "hunter2-canary"
ENCODED = base64.b64encode(VALUE.encode()).decode()


def named(name, **members):
    return {"metadata": {"name": name}, **members}


def deployment(image, **container):
    labels = {"app": "web"}
    pod = {"containers": [{"name": "web", "image": image, **container}]}
    return named("web", spec={"replicas": 0, "selector": {"matchLabels": labels},
                              "template": {"metadata": {"labels": labels}, "spec": pod}})


def wait_for_log(cluster):
    wait_for("the audit log",
             lambda: "items" in cluster.call("GET", "/tutti/v1/audit", codes=(200, 404)))


class Audit(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.cluster.issue("user", "ann")
        cls.cluster.issue("user", "bob")
        wait_for_log(cls.cluster)

    def setUp(self):
        self.ns = "-".join(self.id().split(".")[-1].split("_")[1:5])
        self.core = f"/api/v1/namespaces/{self.ns}"
        self.call("POST", "/api/v1/namespaces", named(self.ns))
        self.grant("ann", "admin")
        self.call("POST", f"{self.core}/secrets", named("db", stringData={"password": VALUE}))

    def send(self, method, path, body=None, user="admin", headers=None):
        def done():
            with self.cluster.client(user=user) as client:
                response = client.call(method, path, body,
                                       {**(MERGE if method == "PATCH" else {}), **(headers or {})})
            return response if response.code < 500 else None

        return wait_for(f"{method} {path}", done)

    def call(self, *request, **more):
        response = self.send(*request, **more)
        self.assertLess(response.code, 300, response.text)
        return response

    def grant(self, user, role):
        self.call("POST", f"{RBAC}/namespaces/{self.ns}/rolebindings",
                  named(user, roleRef={"kind": "ClusterRole", "name": role},
                        subjects=[{"kind": "User", "name": user}]))

    def records(self, *args, command="audit"):
        return json.loads(self.cluster.ctl(command, *args, "-n", self.ns, "-o", "json"))["items"]

    def assert_no_value(self):
        text = self.cluster.ctl("audit", "export")
        self.assertIn(self.ns, text)
        self.assertNotIn(VALUE, text)
        self.assertNotIn(ENCODED, text)

    def test_every_secret_read_is_recorded(self):
        secret = f"{self.core}/secrets/db"
        label = {"metadata": {"labels": {"a": "b"}}}
        for method, path, body in (
                ("GET", secret, None), ("GET", f"{secret}?resourceVersion=0", None),
                ("GET", f"{self.core}/secrets", None),
                ("GET", f"{self.core}/secrets?watch=1&timeoutSeconds=1", None),
                ("PATCH", f"{secret}?dryRun=All", label), ("PATCH", secret, {}),
                ("PATCH", secret, label)):
            self.assertIn(ENCODED, self.call(method, path, body, "ann").text)
        self.call("POST", f"{self.core}/secrets", named("other"), "ann")
        records = self.records("secret/db", "--user", "ann")
        self.assertEqual([(r["verb"], r.get("detail", "")) for r in records], [
            ("get", ""), ("get", ""), ("list", ""), ("watch", ""),
            ("get", "response to a dry run"), ("get", "response to a write"),
            ("patch", ""), ("get", "response to a write")])
        self.assertEqual({(r["source"], r["authorizedBy"]) for r in records},
                         {("127.0.0.1", f"RoleBinding/{self.ns}/ann")})
        for age in ("1h", "1h30m", "1.5d", "9999999d"):
            records = self.records("--user", "ann", "--verb", "list", "--since", age)
            self.assertEqual(len(records), 1, age)
        self.assertEqual(self.records("--user", "ann", "--until", "2001-01-01"), [])
        self.assertEqual(self.records("--user", "ann", "--since", "2999-01-01"), [])

    def test_rejected_json_patch_is_a_read(self):
        copy = [{"op": "copy", "from": "/data/password", "path": "/type"},
                {"op": "copy", "from": "/data/password", "path": "/metadata/name"}]
        for patch in (copy[:1], copy[1:]):
            response = self.send("PATCH", f"{self.core}/secrets/db?dryRun=All", patch, "ann",
                                 {"Content-Type": "application/json-patch+json"})
            self.assertIn(response.code, (400, 422))
        reads = self.records("secret/db", "--user", "ann", "--verb", "get")
        self.assertEqual([r["detail"] for r in reads], ["JSON Patch"] * 2)

    def test_conflict_of_an_apply_is_a_read(self):
        guess = {"apiVersion": "v1", "kind": "Secret", **named("db", data={"password": "eA=="})}
        response = self.send("PATCH", f"{self.core}/secrets/db?fieldManager=guess", guess, "ann",
                             {"Content-Type": "application/apply-patch+yaml"})
        self.assertEqual((response.code, "FieldManagerConflict" in response.text), (409, True))
        reads = self.records("secret/db", "--user", "ann", "--verb", "get")
        self.assertEqual([r["detail"] for r in reads], ["conflict of an apply"])

    def test_rejected_update_of_an_immutable_secret_is_a_read(self):
        secret = named("fixed", immutable=True, data={"a": "eA=="})
        self.call("POST", f"{self.core}/secrets", secret)
        guess = secret | {"data": {"a": "eQ=="}}
        self.assertEqual(self.send("PUT", f"{self.core}/secrets/fixed", guess, "ann").code, 422)
        reads = self.records("secret/fixed", "--user", "ann", "--verb", "get")
        self.assertEqual([r["detail"] for r in reads], ["rejected update of an immutable object"])

    def test_patch_cannot_hide_its_changes_by_exhausting_memory(self):
        self.call("POST", f"{self.core}/secrets", named("large", data={"a": "x" * 900000}))
        fits, exceeds = 0, 400000
        while exceeds - fits > 4096:  # finds the patch that leaves the least memory
            size = (fits + exceeds) // 2
            patch = [{"op": "add", "path": "/metadata/labels", "value": {"changed": str(size)}},
                     {"op": "add", "path": "/a", "value": "x" * 331250, "padding": [0] * size},
                     *[{"op": "copy", "from": "/a", "path": "/b"}] * 100,
                     {"op": "remove", "path": "/a"}, {"op": "remove", "path": "/b"}]
            code = self.send("PATCH", f"{self.core}/secrets/large", patch, "admin",
                             {"Content-Type": "application/json-patch+json"}).code
            self.assertIn(code, (200, 413))
            fits, exceeds = (size, exceeds) if code == 200 else (fits, size)
        records = self.records("secret/large", "--verb", "patch")
        self.assertEqual({"labels" in json.dumps(record) for record in records}, {True})

    def test_node_reads_are_recorded(self):
        self.cluster.issue("agent", "n1")
        container = {"name": "c", "image": "c:1", "envFrom": [{"secretRef": {"name": "db"}}]}
        wait_for("the pod", lambda: self.send("POST", f"{self.core}/pods", named(
            "p", spec={"nodeName": "n1", "containers": [container]})).code in (201, 409))
        wait_for("the node's read",
                 lambda: self.send("GET", f"{self.core}/secrets/db", user="n1").code == 200)
        reads = self.records("secret/db", "--user", "system:node:n1")
        self.assertIn(("get", "Allowed"), [(r["verb"], r["outcome"]) for r in reads])

    def test_plan_reads_are_recorded(self):
        secret = {"apiVersion": "v1", "kind": "Secret", **named("db", stringData={"a": "b"})}
        self.call("POST", "/tutti/v1/plan", {"namespace": self.ns, "objects": [secret]}, "ann")
        self.assertEqual([(r["verb"], r["detail"]) for r in self.records("secret/db", "-u", "ann")],
                         [("get", "/tutti/v1/plan")])

    def test_failed_plan_records_reads(self):
        secret = {"apiVersion": "v1", "kind": "Secret", **named("db", stringData={"a": "b"})}
        body = {"namespace": self.ns, "objects": [secret, {"kind": "Unknown"}]}
        response = self.send("POST", "/tutti/v1/plan", body, "ann")
        self.assertEqual(response.code, 400, response.text)
        self.assertIn("unknown kind", response.text)
        self.assertEqual({r["verb"] for r in self.records("secret/db", "-u", "ann")}, {"get"})

    def test_planned_write_records_reads(self):
        stacks = f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}/stacks"
        for name, query, code in (("stale", "1", 409), ("dry", f"{1 << 60}&dryRun=All", 201),
                                  ("written", f"{1 << 60}", 201)):
            with self.subTest(name):
                self.call("POST", f"{self.core}/secrets", named(name, stringData={"a": VALUE}))
                secret = {"apiVersion": "v1", "kind": "Secret"}
                stack = named(name, apiVersion="infra.tutti.dev/v1", kind="Stack",
                              spec={"resources": [{"name": name, "object": secret}]})
                response = self.send("POST", f"{stacks}?plannedAt={query}", stack, "ann")
                self.assertEqual(response.code, code, response.text)
                reads = self.records(f"secret/{name}", "-u", "ann", "--verb", "get")
                self.assertIn("check of a saved plan", [r.get("detail") for r in reads])

    def test_effect_reads_are_recorded(self):
        self.call("POST", f"{self.core}/secrets",
                  named("key", stringData={"keyname": "k", "secret": ENCODED}))
        spec = {"zone": "example.test", "name": "a", "type": "A", "values": ["10.0.0.1"],
                "server": "127.0.0.1:9", "tsigSecretRef": {"name": "key"}}
        self.call("POST", f"/apis/dns.tutti.dev/v1/namespaces/{self.ns}/dnsrecordsets",
                  named("a", spec=spec))
        wait_for("the read", lambda: f"{self.ns}/a" in [
            r.get("reconciled") for r in self.records("secret/key", "--verb", "get")])
        self.assert_no_value()

    def test_stack_reads_and_writes_on_behalf_of_its_author(self):
        copy = {"apiVersion": "v1", "kind": "Secret", "metadata": {},
                "data": {"p": "${source.data.q}"}, "stringData": {"q": VALUE}}
        stacks = f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}/stacks"
        source = {"apiVersion": "v1", "kind": "Secret", "stringData": {"q": VALUE}}
        spec = {"resources": [{"name": "source", "object": source},
                              {"name": "copy", "object": copy}]}
        self.call("POST", stacks, named("s", spec=spec), "ann")
        created = wait_for("the copy", lambda: self.records("secret/copy", "--verb", "create"))
        self.assertEqual((created[0]["onBehalfOf"], created[0]["reconciled"]),
                         ("ann", f"{self.ns}/s"))
        reads = self.records("secret/source", "--verb", "get")
        self.assertIn("ann", [r.get("onBehalfOf") for r in reads])
        copy["stringData"]["q"] += "-new"
        self.call("PATCH", f"{stacks}/s", {"spec": spec}, "ann")
        changed = wait_for("the update", lambda: self.records("secret/copy", command="history")[1:])
        self.assertEqual(changed[0]["changes"], [{"path": "data.q", "op": "replace"}])
        self.assert_no_value()

    def test_plan_policy_reads_on_behalf_of_the_author(self):
        stacks = f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}/stacks"
        source = {"apiVersion": "v1", "kind": "Secret", "stringData": {"q": VALUE}}
        spec = {"resources": [{"name": "source", "object": source}]}

        def has_reason(reason):
            conditions = self.call("GET", f"{stacks}/s").json.get("status", {}).get("conditions")
            return reason in [each.get("reason") for each in conditions or []]

        self.call("POST", stacks, named("s", spec=spec), "ann")
        wait_for("the Secret", lambda: self.records("secret/source", "--verb", "create"))
        selector = {"matchLabels": {"kubernetes.io/metadata.name": self.ns}}
        self.call("POST", "/apis/policy.tutti.dev/v1/planpolicies", named(self.ns, spec={
            "namespaceSelector": selector, "validations": [{"expression": "false"}]}))
        source["stringData"]["q"] += "-new"
        self.grant("bob", "admin")
        self.call("PATCH", f"{stacks}/s", {"spec": spec}, "bob")
        wait_for("the denial", lambda: has_reason("PlanDenied"))
        wait_for("the read", lambda: "bob" in [
            r.get("onBehalfOf") for r in self.records("secret/source", "--verb", "get")])

    def test_history_names_fields_without_secret_values(self):
        path = f"/apis/apps/v1/namespaces/{self.ns}/deployments"
        self.call("POST", path, deployment("web:1"))
        changed = deployment("web:2", args=[VALUE], env=[{"name": "URL", "value": VALUE}])
        changed["metadata"]["annotations"] = {
            "kubectl.kubernetes.io/last-applied-configuration": json.dumps({"a": VALUE})}
        self.call("PATCH", f"{path}/web", changed, "ann")
        self.call("PATCH", f"{path}/web/scale", {"spec": {"replicas": 1}})
        self.call("DELETE", f"{path}/web")
        records = self.records("deploy/web", command="history")
        history = [r for r in records if "reconciled" not in r]
        self.assertEqual([(r["user"], r["verb"]) for r in history], [
            ("admin", "create"), ("ann", "patch"), ("admin", "patch"), ("admin", "delete")])
        self.assertIn({"path": "spec.template.spec.containers[web].image", "op": "replace",
                       "before": "web:1", "after": "web:2"}, history[1]["changes"])
        self.assertRegex(self.cluster.ctl("history", "deploy/web", "-n", self.ns),
                         r"admin +patch +spec.replicas +0 -> 1")
        self.assert_no_value()

    def test_readers_see_only_what_they_may(self):
        self.grant("bob", "view")
        self.call("POST", f"{self.core}/configmaps", named("c"))
        history = f"/tutti/v1/history?namespace={self.ns}&resource="
        created, = self.call("GET", f"{history}configmaps&name=c", user="bob").json["items"]
        self.assertNotIn("source", created)
        for user, path, code in (
                ("bob", f"{history}secrets&name=db", 403),
                ("ann", f"{history}secrets&name=db", 200),
                ("bob", f"{history}configmaps", 400),
                ("bob", f"/tutti/v1/audit?namespace={self.ns}", 403),
                ("ann", f"/tutti/v1/audit?namespace={self.ns}", 200),
                ("ann", "/tutti/v1/audit?namespace=default", 403), ("ann", "/tutti/v1/audit", 403),
                ("ann", "/tutti/v1/audit/verify", 403), ("admin", "/tutti/v1/audit?since=x", 400)):
            self.assertEqual(self.send("GET", path, user=user).code, code, (user, path))
        self.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/bob")
        self.grant("bob", "tutti:auditor")
        self.call("PATCH", f"{self.core}/configmaps/c", {"metadata": {"labels": {"a": "b"}}})
        search = f"/tutti/v1/audit?namespace={self.ns}&verb=patch"
        for user, has_changes in (("ann", True), ("bob", False)):
            self.assertEqual("changes" in self.call("GET", search, user=user).json["items"][0],
                             has_changes)

    def test_hidden_records_do_not_end_a_page_of_a_history(self):
        for _ in range(20):
            self.call("GET", f"{self.core}/secrets/db", user="ann")
        path = f"/tutti/v1/history?namespace={self.ns}&resource=secrets&name=db&limit=1&user=ann"
        page = self.call("GET", path, user="ann").json
        self.assertEqual((page["items"], page["more"]), ([], False))

    def test_namespace_auditor_sees_only_successful_cluster_lists(self):
        def lists(user):
            path = f"/tutti/v1/audit?namespace={self.ns}&resource=secrets&name=db&verb=list"
            return {one["user"]: one for one in self.call("GET", path, user=user).json["items"]}

        self.call("GET", "/api/v1/secrets")
        self.assertEqual(self.send("GET", "/api/v1/secrets", user="bob").code, 403)
        wait_for("the denial", lambda: "bob" in lists("admin"))
        self.assertIn("source", lists("admin")["admin"])
        self.assertNotIn("bob", lists("ann"))
        self.assertNotIn("source", lists("ann")["admin"])

    def test_denials_are_counted_for_the_real_caller(self):
        secret = f"{self.core}/secrets/db?token={VALUE}"
        for _ in range(5):
            self.assertEqual(self.send("GET", secret, user="bob").code, 403)
        self.send("GET", secret, user="bob", headers={"Impersonate-User": "framed"})
        self.send("GET", secret, user="", headers={"Authorization": f"Bearer {VALUE}"})
        wait_for("six denials", lambda: sum(
            r.get("count", 1) for r in self.records("secret/db", "--denied", "-u", "bob")) >= 6)
        wait_for("the failed authentication",
                 lambda: "Denied" in self.cluster.ctl("audit", "--user", "system:anonymous"))
        self.assertEqual(self.records("--user", "framed"), [])
        self.assert_no_value()

    def test_sessions_tokens_approvals_and_states(self):
        self.send("POST", f"{self.core}/pods/p/exec?command=psql&command={VALUE}&container=c",
                  user="ann")
        self.assertEqual([r["detail"] for r in self.records("pod/p") if r["outcome"] == "Allowed"],
                         ["command=psql container=c arguments=1"])
        self.call("POST", f"{self.core}/serviceaccounts", named("ci"))
        self.call("POST", f"{self.core}/serviceaccounts/ci/token", {"spec": {}}, "ann")
        self.assertEqual(self.records("sa/ci", "-u", "ann")[0]["object"]["subresource"], "token")
        approvals = f"/apis/workflow.tutti.dev/v1/namespaces/{self.ns}/approvals"
        self.call("POST", approvals, named("a", spec={"title": "t"}))
        self.call("PATCH", f"{approvals}/a/status", {"status": {"decision": "Approved"}}, "ann")
        self.assertIn({"path": "status.decision", "op": "add", "after": "Approved"},
                      self.records("approval/a", "-u", "ann")[0]["changes"])
        state = f"/tutti/v1/terraform/state/{self.ns}/net"
        content = {"version": 4, "serial": 1, "lineage": "l", "outputs": {"a": {"value": VALUE}}}
        self.call("POST", state, content, "ann")
        self.assertIn(VALUE, self.call("GET", state, user="ann").text)
        records = self.records("terraformstate/net", "-u", "ann")
        self.assertEqual([(r["verb"], r["api"]) for r in records],
                         [("update", "terraform"), ("get", "terraform")])
        self.assert_no_value()

    def test_backup_with_a_trailing_slash_is_recorded(self):
        def count():
            return self.cluster.ctl("audit", "export").count("/tutti/v1/cluster/backup")

        before = count()
        self.call("GET", "/tutti/v1/cluster/backup/")
        self.assertGreater(count(), before)

    def test_trailing_slash_changes_neither_handler_nor_permission(self):
        self.assertNotIn("items", self.call("GET", "/tutti/v1/audit/verify/").json)
        self.assertEqual(self.send("GET", "/tutti/v1/history/").code, 400)
        rule = {"nonResourceURLs": ["/tutti/v1/tokens/*", "/tutti/v1/ca"], "verbs": ["get"]}
        self.call("POST", f"{RBAC}/clusterroles", named("paths", rules=[rule]))
        self.call("POST", f"{RBAC}/clusterrolebindings",
                  named("paths", roleRef={"kind": "ClusterRole", "name": "paths"},
                        subjects=[{"kind": "User", "name": "bob"}]))
        self.call("GET", "/tutti/v1/ca", user="bob")
        self.assertEqual(self.send("GET", "/tutti/v1/tokens/", user="bob").code, 403)

    def test_failed_validations_are_recorded_without_values(self):
        def install(name, actions, *validations):
            path = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
            match = {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"],
                                        "resources": ["secrets"], "operations": ["*"]}],
                     "objectSelector": {"matchLabels": {name: "yes"}}}
            for suffix, spec in (("ies", {"matchConstraints": match, "validations": validations}),
                                 ("ybindings", {"policyName": name, "validationActions": actions})):
                self.call("POST", path + suffix, named(name, spec=spec))
                self.addCleanup(self.call, "DELETE", f"{path}{suffix}/{name}")

        def secret(name, policy, key="password"):
            return {"metadata": {"name": name, "labels": {policy: "yes"}},
                    "stringData": {key: VALUE}}

        def failures(name, verb="create"):
            return [(f["expressionIndex"], f["message"])
                    for r in self.records(f"secret/{name}", "--verb", verb)
                    for f in r.get("validationFailures", [])]

        passes = "has(object.data.ok) || "
        install("leaky", ["Audit"], {"expression": "true"},
                {"expression": passes + "false", "message": "needs ok",
                 "messageExpression": "object.data.password"},
                {"expression": passes + "object.data[object.data.password] == ''"})
        install("strict", ["Deny", "Audit"], {"expression": "false"})
        install("many", ["Audit"], *[{"expression": "false", "message": "m"}] * 40)
        install("warns", ["Warn"], {"expression": "false"})
        secrets = f"{self.core}/secrets"
        self.call("POST", f"{secrets}?dryRun=All", secret("bad", "leaky"))
        for body in (secret("bad", "leaky"), secret("good", "leaky", "ok"),
                     secret("warned", "warns"), secret("long", "many")):
            self.call("POST", secrets, body)
        expected = [(1, "needs ok"), (2, "the policy could not be evaluated")]
        self.assertEqual(failures("good") + failures("warned"), [])
        self.assertIn("violates policy leaky: needs ok",
                      self.cluster.ctl("audit", "secret/bad", "-n", self.ns))
        event = json.loads(self.cluster.ctl("audit", "export", "secret/bad", "-n", self.ns,
                                            "--verb", "create"))
        annotation = event["annotations"]["validation.policy.admission.k8s.io/validation_failure"]
        self.assertEqual(json.loads(annotation)[0], {
            "message": "needs ok", "policy": "leaky", "binding": "leaky", "expressionIndex": 1,
            "validationActions": ["Audit"]})

        self.call("DELETE", f"{secrets}?labelSelector=many")
        for verb in ("create", "delete"):
            self.assertEqual(failures("long", verb), [(i, "m") for i in range(40)])

        self.assertEqual(self.send("POST", secrets, secret("denied", "strict")).code, 422)
        self.assertEqual(wait_for("the denial", lambda: failures("denied")),
                         [(0, "failed expression")])
        self.assertEqual(failures("bad"), expected)

        member = {"apiVersion": "v1", "kind": "Secret", **secret("member", "leaky")}
        self.call("POST", f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}/stacks",
                  named("s", spec={"resources": [{"name": "member", "object": member}]}), "ann")
        self.assertEqual(wait_for("the Stack's write", lambda: failures("member")), expected)
        self.assert_no_value()

    def test_export_follows_in_kubernetes_format(self):
        command = [f"{self.cluster.build}/tuttictl", "audit", "export", "secret/db", "-n", self.ns,
                   "--user", "ann", "--follow",
                   "--kubeconfig", f"{self.cluster.dir}/admin.kubeconfig"]
        self.call("GET", f"{self.core}/secrets/db", headers={"Impersonate-User": "ann"})
        with subprocess.Popen(["timeout", str(int(HANG_S)), *command],
                              stdout=subprocess.PIPE) as follower:
            try:
                event = json.loads(follower.stdout.readline())
                self.call("DELETE", f"{self.core}/secrets/db", user="ann")
                self.assertEqual(json.loads(follower.stdout.readline())["verb"], "delete")
            finally:
                follower.terminate()
        self.assertRegex(event.pop("auditID"), r"^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")
        for name in ("requestReceivedTimestamp", "stageTimestamp"):
            self.assertRegex(event.pop(name), r"^[-0-9]{10}T[:0-9]{8}\.\d{6}Z$")
        self.assertEqual(event.pop("annotations")["authorization.k8s.io/decision"], "allow")
        self.assertEqual(event, {  # as kube-apiserver 1.34 logs it, apart from groups and userAgent
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata",
            "stage": "ResponseComplete", "requestURI": f"{self.core}/secrets/db", "verb": "get",
            "user": {"username": "admin"}, "impersonatedUser": {"username": "ann"},
            "sourceIPs": ["127.0.0.1"], "responseStatus": {"metadata": {}, "code": 200},
            "objectRef": {"resource": "secrets", "namespace": self.ns, "name": "db",
                          "apiVersion": "v1"}})


class Sites(unittest.TestCase):
    def test_placed_secrets_and_site_requests_are_recorded(self):
        hub, shop = (self.enterContext(Cluster(count=1)) for _ in range(2))
        wait_for_log(hub)
        link = Link("shop", hub, shop)
        link.join()
        link.start()
        self.addCleanup(link.stop)

        def records(*args):
            return json.loads(hub.ctl("audit", *args, "-o", "json"))["items"]

        for cluster in (hub, shop):
            cluster.call("POST", "/api/v1/namespaces", named("web"), codes=(201, 409))
        secrets, group = "/api/v1/namespaces/web/secrets", "/apis/site.tutti.dev/v1"
        for path, body in (
                (secrets, named("db")),
                ("/apis/apps/v1/namespaces/web/deployments",
                 deployment("web:1", envFrom=[{"secretRef": {"name": "db"}}])),
                (f"{group}/namespaces/web/placements",
                 named("all", spec={"selector": {}, "sites": {}}))):
            hub.call("POST", path, body, codes=(201, 409))
        wait_for("the Secret is placed",
                 lambda: shop.call("GET", f"{secrets}/db", codes=(200, 404))["kind"] == "Secret")
        self.assertIn("admin", [r.get("onBehalfOf") for r in records("secret/db", "-n", "web")])
        reads = records("delivery/web.secrets.db", "-n", "site-shop")
        self.assertTrue({("site", "list"), ("site", "watch")}
                        & {(r["api"], r["verb"]) for r in reads})
        hub.call("GET", f"{group}/sites/shop/proxy/version", codes=(200, 403, 404, 503))
        self.assertIn("proxy", [r["object"].get("subresource")
                                for r in records("site/shop", "--user", "admin")])


class Faults(unittest.TestCase):
    def test_secret_is_withheld_without_a_quorum(self):
        with Cluster(count=3) as cluster:
            core = "/api/v1/namespaces/default"
            wait_for_log(cluster)
            for resource in ("secrets", "configmaps"):
                cluster.call("POST", f"{core}/{resource}", named("db", data={"p": ENCODED}),
                             codes=(201, 409))
            output = wait_for("verification", lambda: "Checkpoint" in (
                text := cluster.ctl("audit", "verify", code=None))
                              and text.count("intact") == 3 and text)
            cluster.ctl("audit", "verify", "--one-server", "--expect", output.split()[-1])
            survivor, *others = cluster.running()
            survivor.wait_ready()
            for server in others:
                server.kill()
            with survivor.client() as client:
                query = "?resourceVersion=0&timeout=200ms"
                self.assertEqual(client.call("GET", f"{core}/configmaps/db{query}").code, 200)
                for path in (f"/db{query}", query, f"{query}&watch=1"):
                    response = client.call("GET", f"{core}/secrets{path}")
                    self.assertEqual(response.code, 503, response.text)
                    self.assertIn("audit record could not be committed", response.text)


class Denials(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1, options=("--api-threads", "1")))
        wait_for_log(cls.cluster)

    def records(self, query):
        return self.cluster.call("GET", f"/tutti/v1/audit?{query}")["items"]

    def user(self, name):
        self.cluster.issue("user", name)
        return self.enterContext(self.cluster.client(user=name))

    def flood(self, client, headers=None):
        for i in range(34):
            self.assertEqual(client.call("GET", f"/api/v1/nodes/n{i}", None, headers).code, 403)

    def assert_recorded_despite(self, victim, flood):
        """Repeats the flood, because the server can commit the counted events in between."""
        client = self.user(victim)
        for i in range(5):
            flood()
            self.assertEqual(client.call("GET", f"/api/v1/nodes/n{i}").code, 403)
        wait_for("the denials", lambda: len(self.records(f"user={victim}&verb=get")) == 5)

    def test_the_accounts_of_a_namespace_cannot_displace_the_denials_of_others(self):
        accounts, bearers = "/api/v1/namespaces/default/serviceaccounts", []
        for name in "abcdefgh":
            self.cluster.call("POST", accounts, {"metadata": {"name": name}}, codes=(201,))
            issued = self.cluster.call("POST", f"{accounts}/{name}/token", {}, codes=(201,))
            bearers.append({"Authorization": f"Bearer {issued['status']['token']}"})
        client = self.enterContext(self.cluster.client(user=""))
        self.assert_recorded_despite("ann", lambda: [self.flood(client, one) for one in bearers])
        self.assertTrue(self.records("user=system:serviceaccount:default:&verb=various"))

    def test_several_users_cannot_displace_the_denials_of_others(self):
        clients = [self.user(f"noisy{i}") for i in range(5)]
        self.assert_recorded_despite("bob", lambda: [self.flood(one) for one in clients])

    def test_denials_cannot_hide_a_certificate_renewal(self):
        client = self.user("thief")
        csr = subprocess.run(["openssl", "req", "-new", "-key", f"{self.cluster.pki}/thief.key",
                              "-subj", "/CN=x"], capture_output=True, check=True, text=True).stdout
        self.flood(client)
        path = "/tutti/v1/certificates/renew"
        self.assertEqual(client.call("POST", path, {"csr": csr}).code, 201)
        self.assertEqual([one["detail"] for one in self.records("user=thief&verb=post")], [path])


if __name__ == "__main__":
    run_tests(__doc__)
