#!/usr/bin/env python3
"""GitRepositories: applying and pruning, bad commits, permissions, Approvals and webhooks."""
import base64
import hashlib
import hmac
import json
import tempfile
import unittest

from cluster import HANG_S, Cluster, landlock_abi, run_tests, wait_for
from git_server import GitServer

MERGE = {"Content-Type": "application/merge-patch+json"}
RBAC = "/apis/rbac.authorization.k8s.io/v1"
REQUESTED_AT = "delivery.tutti.dev/requested-at"
CANARY = "hunter2-canary"


def manifest(kind, name, version="v1", **members):
    metadata = {"name": name, **members.pop("metadata", {})}
    return json.dumps({"apiVersion": version, "kind": kind, "metadata": metadata, **members})


def config(name, value="1", **members):
    return manifest("ConfigMap", name, data={"value": value}, **members)


def stack(name, *objects, resource=None, **spec):
    resources = [{"name": f"r{i}", "object": json.loads(text), **(resource or {})}
                 for i, text in enumerate(objects)]  # fmt: skip
    return manifest("Stack", name, "infra.tutti.dev/v1", spec={"resources": resources, **spec})


def ready_of(repository):
    return next(iter(repository["status"].get("conditions", [])), {})


class Base(unittest.TestCase):
    """Gives each test a Git repository and a namespace whose ServiceAccount "deployer" may edit."""

    SERVERS = 1

    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="tutti-test-"))
        cls.server = cls.enterClassContext(GitServer(directory))
        cls.slow = cls.enterClassContext(GitServer(directory))
        options = ("--egress", f"{cls.server.egress},{cls.slow.egress}")
        options += () if landlock_abi() else ("--provider-sandbox", "best-effort")
        cls.cluster = cls.enterClassContext(Cluster(cls.SERVERS, options=options))

    def setUp(self):
        self.use_namespace("t" + hashlib.sha256(self.id().encode()).hexdigest()[:8])
        self.git = self.server.create(self.ns)
        self.request_count = 0
        self.reader = self.enterContext(self.cluster.client())

    def use_namespace(self, name):
        self.ns, self.core = name, f"/api/v1/namespaces/{name}"
        self.base = f"/apis/delivery.tutti.dev/v1/namespaces/{name}/gitrepositories"
        self.stacks = f"/apis/infra.tutti.dev/v1/namespaces/{name}/stacks"
        self.approvals = f"/apis/workflow.tutti.dev/v1/namespaces/{name}/approvals"
        self.post("/api/v1/namespaces", name)
        self.post(f"{self.core}/serviceaccounts", "deployer")
        self.grant("deployer", "edit", kind="ServiceAccount", namespace=name)

    def post(self, path, name, codes=(201,), headers=None, **members):
        body = {"metadata": {"name": name}, **members}
        return self.cluster.call("POST", path, body, headers, codes)

    def read(self, path):
        response = self.reader.call("GET", path)  # polling with new connections would be costly
        self.assertIn(response.code, (200, 404), response.text)
        return response.json

    def get(self, path):
        """Returns the object, or None if it does not exist."""
        found = self.read(path)
        return found if found["kind"] != "Status" else None

    def grant(self, name, role, **subject):
        self.post(f"{RBAC}/namespaces/{self.ns}/rolebindings", name,
                  roleRef={"kind": "ClusterRole", "name": role},
                  subjects=[{"kind": "User", "name": name, **subject}])  # fmt: skip

    def create(self, name="app", codes=(201,), headers=None, **spec):
        spec = {"url": self.git.url, "serviceAccountName": "deployer", "interval": "24h", **spec}
        return self.post(self.base, name, codes, headers, spec=spec)

    def patch(self, codes=(200,), headers=None, **spec):
        headers = {**MERGE, **(headers or {})}
        return self.cluster.call("PATCH", f"{self.base}/app", {"spec": spec}, headers, codes)

    def take_over(self, value, code=200):
        body = {"metadata": {"annotations": {"tutti.dev/reauthorize": value}}}
        return self.cluster.call("PATCH", f"{self.base}/app", body, MERGE, (code,))

    def wait_spec(self, fields):
        def reached():
            return fields.items() <= self.get(f"{self.base}/app")["spec"].items()

        wait_for(f"the spec {fields}", reached, HANG_S, 0.05)

    def wait(self, reason, commit=None, request=None):
        """Waits for the Ready condition's reason, and returns the status with its message."""
        seen = {}

        def reached():
            repository = self.get(f"{self.base}/app")
            status = repository["status"]
            seen.update(status, message=ready_of(repository).get("message"))
            return (status.get("observedGeneration") == repository["metadata"]["generation"]
                    and ready_of(repository).get("reason") == reason
                    and commit in (None, status.get("fetchedCommit"))
                    and request in (None, status.get("lastHandledReconcileAt"))
                    and {**status, "message": seen["message"]})  # fmt: skip

        try:
            return wait_for(f"the reason {reason}", reached, HANG_S, 0.05)
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen}") from None

    def sync(self, reason="Synced"):
        self.request_count += 1
        body = {"metadata": {"annotations": {REQUESTED_AT: str(self.request_count)}}}
        self.cluster.call("PATCH", f"{self.base}/app", body, MERGE)
        return self.wait(reason, request=str(self.request_count))

    def push(self, files, reason="Synced", **options):
        self.commit = self.git.commit(files, **options)
        return self.sync(reason)

    def start(self, files, reason="Synced", **spec):
        self.commit = self.git.commit(files)
        self.create(**spec)
        return self.wait(reason, self.commit)

    def configs(self):
        items = self.get(f"{self.core}/configmaps")["items"]
        return {i["metadata"]["name"]: i["data"]["value"] for i in items if "value" in i["data"]}

    def wait_configs(self, expected):
        wait_for(f"the ConfigMaps {expected}", lambda: self.configs() == expected, HANG_S, 0.05)

    def decide(self, status, decision="Approved", codes=(200,), headers=None):
        self.cluster.call("PATCH", f"{self.approvals}/{status['approval']}/status",
                          {"status": {"decision": decision}}, {**MERGE, **(headers or {})},
                          codes)  # fmt: skip

    def delete(self, query=""):
        self.cluster.call("DELETE", f"{self.base}/app{query}", codes=(200, 202))
        wait_for("the deletion", lambda: not self.get(f"{self.base}/app"), HANG_S, 0.05)

    def notify(self, headers, body="{}", name="app"):
        with self.cluster.client(user="") as client:
            return client.call("POST", f"/tutti/v1/hooks/git/{self.ns}/{name}", body, headers).code


class AdoptionTest(Base):
    def test_the_size_limit_does_not_reveal_unreadable_objects(self):
        other = f"{self.ns}-other"
        self.post("/api/v1/namespaces", other)
        self.post(f"/api/v1/namespaces/{other}/secrets", "real")

        def files(name, excess):
            """Returns a manifest whose entry exceeds a Stack's limit, unless `excess` is 0."""
            secret = {"apiVersion": "v1", "kind": "Secret", "stringData": {"p": ""},
                      "metadata": {"name": name, "namespace": other}}  # fmt: skip
            entry = {"name": f"secret-{name}-00000000", "deletionPolicy": "Delete",
                     "object": secret}  # fmt: skip
            size = len(json.dumps(entry, separators=(",", ":"))) + 1
            secret["stringData"]["p"] = "x" * ((896 << 10) - size + excess)
            return {"a.json": json.dumps(secret, separators=(",", ":"))}

        self.start(files("fake", 1), "InvalidManifest", adopt=True, prune=True)
        for name in ("fake", "real"):
            self.assertIn(f'requires permission to get secrets "{name}"',
                          self.push(files(name, 0), "PlanFailed")["message"])


class GitOpsTest(Base):
    def test_commits_are_applied_and_pruned(self):
        wait_for("the audit log",
                 lambda: "items" in self.cluster.call("GET", "/tutti/v1/audit", codes=(200, 404)))
        script = 'echo "${HOME}" $${x} ${'
        nested = stack("inner", config("c", "${parameters.p}"), parameters={"p": "nested"})
        files = {"d/a.json": config("a", script), "d/sub/b.json": config("b"), "d/s.json": nested}
        self.post(f"{self.core}/configmaps", "foreign", data={"value": "mine"})
        status = self.start({**files, "other.json": config("outside")}, path="d")
        self.assertEqual(self.configs(), {"a": script, "b": "1", "c": "nested", "foreign": "mine"})
        self.assertEqual(status["plan"]["summary"], "4 to add")
        self.assertEqual((status["appliedCommit"], status["stacks"]), (self.commit, ["git-app"]))

        changed = self.git.commit({"d/a.json": config("a", "2"), "d/sub/b.json": None})
        output = self.cluster.ctl("sync", "gitrepository/app", "-n", self.ns)
        self.assertIn(f"Synced: commit {changed[:12]}", output)
        self.wait_configs({"a": "2", "c": "nested", "foreign": "mine"})
        self.assertEqual(self.wait("Synced")["plan"]["changes"][0],
                         {"action": "delete", "kind": "ConfigMap", "namespace": self.ns,
                          "name": "b"})  # fmt: skip
        self.assertRegex(self.cluster.ctl("get", "gitrepo", "-n", self.ns),
                         f"{changed[:7]} +True +Synced")  # fmt: skip

        # Moving a file changes no object, so the Stack keeps the commit that last changed it.
        status = self.push({"d/a.json": None, "d/z.json": config("a", "2")})
        self.assertEqual(status["appliedCommit"], self.commit)
        metadata = self.get(f"{self.stacks}/git-app")["metadata"]
        self.assertEqual((metadata["generation"], metadata["annotations"]["tutti.dev/commit"]),
                         (2, changed))  # fmt: skip

        def recorded():
            log = self.cluster.ctl("audit", "-n", self.ns, "-o", "json")
            return f"commit {changed} by Ada" in log and f"commit {self.commit} of" in log

        wait_for("the commits in the audit log", recorded, HANG_S, 0.1)
        self.delete()
        self.create(path="d", deletionPolicy="Delete")  # takes over the retained Stack
        self.assertNotIn("plan", self.wait("Synced"))
        self.delete("?propagationPolicy=Foreground")
        self.assertEqual(self.configs(), {"foreign": "mine"})

    def test_the_plan_of_a_checkout_shows_only_what_was_edited(self):
        def files(value):
            secret = manifest("Secret", "s", stringData={"password": f"hidden{value}"})
            template = stack("template", config("c", value), secret, suspend=True)
            return {"a.json": config("a"), "t.json": template}

        def run(verb, value, *options, **expected):
            with tempfile.TemporaryDirectory() as checkout:
                for name, text in files(value).items():
                    with open(f"{checkout}/{name}", "w", encoding="utf-8") as file:
                        file.write(text)
                return self.cluster.ctl(verb, "-n", self.ns, "-f", checkout, *options, **expected)

        self.start(files("1"), "Progressing")  # a suspended Stack needs a Placement to be ready
        self.wait_configs({"a": "1"})
        wait_for("the Stack", lambda: self.get(f"{self.stacks}/template"))
        self.assertEqual(json.loads(run("plan", "1", "-o", "json"))["changes"], [])
        self.assertEqual(run("apply", "1").count(" unchanged"), 2)
        (change,) = json.loads(run("plan", "2", "-o", "json", code=2))["changes"]
        self.assertEqual(change["fields"], [{"path": "spec.resources[r0].object.data.value",
                                             "before": "1", "after": "2"}])  # fmt: skip

    def test_empty_metadata_keys_are_accepted(self):
        """Helm charts render such keys."""
        empty = {"annotations": None, "labels": None, "creationTimestamp": None}
        self.start({"a.json": config("a", metadata=empty)})
        self.assertEqual(self.configs(), {"a": "1"})

    def test_the_namespace_of_a_cluster_scoped_object_is_ignored(self):
        def role(name):
            return manifest("ClusterRole", name, "rbac.authorization.k8s.io/v1",
                            metadata={"namespace": "other"}, rules=[])  # fmt: skip

        self.post(f"{RBAC}/clusterrolebindings", self.ns,
                  roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
                  subjects=[{"kind": "ServiceAccount", "name": "deployer",
                             "namespace": self.ns}])  # fmt: skip
        self.start({"r.json": role(self.ns)})
        self.assertNotIn("namespace", self.get(f"{RBAC}/clusterroles/{self.ns}")["metadata"])
        with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
            print(role(f"{self.ns}-applied"), file=file, flush=True)
            self.cluster.ctl("plan", "-f", file.name, code=2)
            self.assertIn("created", self.cluster.ctl("apply", "-f", file.name))
            self.assertIn("unchanged", self.cluster.ctl("apply", "-f", file.name))
            self.cluster.ctl("plan", "-f", file.name)

    def test_a_bad_commit_changes_nothing(self):
        self.start({"d/a.json": config("a"), "d/b.json": config("b")}, path="d")
        good = self.commit
        self.post(f"{self.core}/configmaps", "taken", data={"value": "mine"})
        secret = manifest("Secret", "s", data={"password": CANARY})
        typo = "# a comment\n---\n" + manifest("ConfigMap", "x", date={})
        for text, reason, message in (
            ("a: b\nc: [\n", "InvalidManifest", r"d/b.yaml:\d: "),
            (manifest("Gadget", "g"), "InvalidManifest", "d/b.yaml:1: unknown kind Gadget"),
            (config("a"), "InvalidManifest", "d/b.yaml:1: .* already defined at d/a.json:1"),
            (manifest("Pod", "p"), "InvalidManifest", "d/b.yaml:1: .*remove .*use a Deployment"),
            (typo, "PlanFailed", "d/b.yaml:3: .*date"),
            (config("taken"), "PlanFailed", "d/b.yaml:1: .*adopt"),
            (stack("inner", secret), "PlanFailed", "d/b.yaml:1: "),
        ):
            status = self.push({"d/b.json": None, "d/b.yaml": text}, reason)
            self.assertRegex(status["message"], message)
            self.assertNotIn(CANARY, json.dumps(status))
            self.assertEqual(status["appliedCommit"], good)
            self.assertEqual(status["fetchedCommit"], self.commit)
        self.push({"d/a.json": None, "d/b.yaml": None, "README": "x"}, "InvalidManifest")
        self.patch(url=f"{self.server.url}/absent.git")
        self.wait("FetchFailed")
        self.assertEqual(self.configs(), {"a": "1", "b": "1", "taken": "mine"})
        self.assertEqual(self.get(f"{self.stacks}/git-app")["metadata"]["generation"], 1)

    def test_a_tenant_cannot_fail_the_plan_of_other_namespaces(self):
        home, maps = self.ns, f"/api/v1/namespaces/{self.ns}-a/configmaps"
        self.post("/api/v1/namespaces", f"{home}-a")
        self.post(f"{RBAC}/clusterrolebindings", home,
                  roleRef={"kind": "ClusterRole", "name": "edit"},
                  subjects=[{"kind": "ServiceAccount", "name": "deployer", "namespace": home}])
        self.post(f"{RBAC}/namespaces/{home}-a/rolebindings", "tenant",
                  roleRef={"kind": "ClusterRole", "name": "edit"},
                  subjects=[{"kind": "User", "name": "ann"}])
        files = {f"t{i}.json": config(f"t{i}", metadata={"namespace": f"{home}-a"})
                 for i in range(70)}  # fmt: skip
        self.start({**files, "a.json": config("a"), "b.json": config("b")})
        self.cluster.call("PATCH", f"{maps}/t0", {"metadata": {"annotations": None}}, MERGE)
        self.push({"a.json": config("a", "2"), "b.json": None}, "Failed")
        self.wait_configs({"a": "2"})
        for i in range(70):  # more than a plan may compare
            self.cluster.call("PATCH", f"{maps}/t{i}", {"data": {"x": "x" * 990_000}}, MERGE)
        self.push({"a.json": config("a", "3")}, "Failed")
        self.wait_configs({"a": "3"})
        self.cluster.call("DELETE", f"/api/v1/namespaces/{home}-a")

    def test_a_namespace_manifest_is_a_precondition(self):
        def rejection(text, reason="PlanFailed"):
            return self.push({"x.json": text}, reason)["message"].partition("x.json:1: ")[2]

        own = manifest("Namespace", self.ns, metadata={"labels": {"team": "a"}})
        files = {"ns.json": own, "a.json": config("a")}
        message = self.start(files, "PlanFailed")["message"]
        self.assertRegex(message, " ns.json:1: .*label team is missing.*tuttictl apply -f ns.json")
        self.assertEqual(self.configs(), {})
        with tempfile.TemporaryDirectory() as checkout:
            for name, text in files.items():
                with open(f"{checkout}/{name}", "w", encoding="utf-8") as file:
                    file.write(text)
            plan = json.loads(self.cluster.ctl("plan", "-n", self.ns, "-f", checkout, "-o", "json",
                                               code=2))  # fmt: skip
            self.assertEqual({change["kind"]: change["action"] for change in plan["changes"]},
                             {"Namespace": "update", "ConfigMap": "create"})  # fmt: skip
            self.cluster.ctl("apply", "-f", f"{checkout}/ns.json")
        self.sync()
        self.assertEqual(self.configs(), {"a": "1"})

        denied = rejection(manifest("Namespace", "default"))
        self.assertIn("permission to get", denied)
        absent = manifest("Namespace", "absent")
        self.assertEqual(rejection(absent), denied.replace("default", "absent"))
        self.post(f"{RBAC}/clusterrolebindings", self.ns,
                  roleRef={"kind": "ClusterRole", "name": "view"},
                  subjects=[{"kind": "ServiceAccount", "name": "deployer",
                             "namespace": self.ns}])  # fmt: skip
        self.assertIn("absent does not exist", self.sync("PlanFailed")["message"])
        held = f"{self.ns}-held"
        self.post("/api/v1/namespaces", held, metadata={"name": held, "finalizers": ["a.b/c"]})
        self.cluster.call("DELETE", f"/api/v1/namespaces/{held}", codes=(200, 202))
        self.assertIn("is terminating", rejection(manifest("Namespace", held)))
        self.assertIn("already defined", rejection(own, "InvalidManifest"))

        changed = self.push({"x.json": None, "ns.json": own.replace('"a"', '"b"')}, "PlanFailed")
        self.assertIn("label team has another value", changed["message"])
        self.push({"ns.json": own, "a.json": None}, "InvalidManifest")
        self.assertEqual(self.configs(), {"a": "1"})

    def test_a_force_push_deletes_only_after_approval(self):
        self.start({"a.json": config("a"), "b.json": config("b")})
        status = self.push({"a.json": config("a", "2")}, "AwaitingApproval", parent="")
        self.assertIn("the history was rewritten: 1 to change, 1 to destroy", status["message"])
        self.assertEqual(self.configs(), {"a": "1", "b": "1"})
        self.decide(status)
        self.wait_configs({"a": "2"})

    def test_a_large_plan_has_a_cryptographic_digest(self):
        files = {f"a{i}.json": config(f"a{i}") for i in range(101)}
        status = self.start(files, "AwaitingApproval", requireApproval=True)
        approval = self.get(f"{self.approvals}/{status['approval']}")
        self.assertRegex(approval["spec"]["input"]["digest"], "^(?!0+$)[0-9a-f]{32}$")

    def test_an_approval_is_bound_to_its_commit_and_spec(self):
        self.grant("eve", "tutti:approver")
        first = self.start({"a.json": config("a")}, "AwaitingApproval", requireApproval=True,
                           approvers=["tutti:admins"])  # fmt: skip
        self.decide(first, codes=(403,), headers={"Impersonate-User": "eve"})
        second = self.push({"a.json": config("a", "2")}, "AwaitingApproval")
        self.patch(driftPolicy="Report")
        third = self.wait("AwaitingApproval")
        for obsolete in (first, second):
            self.decide(obsolete, codes=(404,))
        self.assertIn(f"Approval {self.ns}/{third['approval']}",
                      self.cluster.ctl("why", "gitrepository/app", "-n", self.ns, code=None))
        self.decide(third, "Rejected")
        self.wait("ApprovalRejected")
        self.assertEqual(self.configs(), {})
        self.cluster.call("DELETE", f"{self.approvals}/{third['approval']}")
        self.decide(self.wait("AwaitingApproval"))
        self.assertIn("admin", self.wait("Synced")["plan"]["approvedBy"])
        self.assertEqual((self.configs(), self.get(self.approvals)["items"]), ({"a": "2"}, []))

    def test_a_commit_can_do_no_more_than_the_service_account(self):
        self.start({"a.json": config("a")})
        author = self.get(f"{self.stacks}/git-app")["status"]["author"]["username"]
        self.assertEqual(author, f"system:serviceaccount:{self.ns}:deployer")
        elsewhere = config("x", metadata={"namespace": "default"})
        binding = manifest("ClusterRoleBinding", self.ns, "rbac.authorization.k8s.io/v1",
                           roleRef={"kind": "ClusterRole", "name": "cluster-admin"})  # fmt: skip
        placement = manifest("Placement", "p", "site.tutti.dev/v1",
                             spec={"selector": {}, "sites": {}})  # fmt: skip
        for text in (elsewhere, stack("inner", binding), placement):
            status = self.push({"x.json": text}, "PlanFailed")
            self.assertRegex(status["message"], "x.json:1: .*permission")
        self.assertIn(f"x.json:1: the ServiceAccount {self.ns}/deployer requires permission to",
                      self.push({"x.json": elsewhere}, "PlanFailed")["message"])  # fmt: skip
        forged = json.loads(stack("inner", config("b")))
        forged["status"] = {"author": {"username": "admin", "groups": ["tutti:admins"]}}
        self.git.commit({"x.json": json.dumps(forged)})
        self.sync()
        self.assertEqual(self.get(f"{self.stacks}/inner")["status"]["author"]["username"], author)

    def test_a_revocation_stops_the_use_of_credentials(self):
        bindings = f"{RBAC}/namespaces/{self.ns}/rolebindings"
        self.post(f"{self.core}/secrets", "git", stringData={"password": "p"})
        self.grant("ann", "edit")
        self.start({"a.json": config("a")}, headers={"Impersonate-User": "ann"},
                   secretRef={"name": "git"})  # fmt: skip
        self.cluster.call("DELETE", f"{bindings}/ann")
        self.push({"a.json": config("a", "2")})  # the ServiceAccount may get the Secret
        self.cluster.call("DELETE", f"{bindings}/deployer")
        self.assertIn('spec.url may get secrets "git"', self.sync("FetchFailed")["message"])
        self.assertEqual(self.configs(), {"a": "2"})
        rules = [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]
        self.post(f"{RBAC}/clusterroles", self.ns, rules=rules)
        self.grant("deployer", self.ns, kind="ServiceAccount", namespace=self.ns)
        stored = self.patch(interval="12h")["metadata"]  # does not change the author
        token = "{uid}/{generation}".format(**stored)
        for value in ("{uid}/1".format(**stored), "any"):
            self.assertIn(f"reauthorize={token}", self.take_over(value, 403)["message"])
        self.take_over("7")  # an exported manifest's counter changes no author
        commit = self.git.commit({"a.json": config("a", "3")})
        for _ in range(12):  # makes the back-off longer than the wait below
            self.sync("FetchFailed")
        self.take_over(token)
        self.wait("Synced", commit)

    def test_restoring_one_field_does_not_approve_the_other(self):
        rules = [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]
        self.post(f"{RBAC}/clusterroles", self.ns, rules=rules)
        self.post(f"{self.core}/serviceaccounts", "limited")
        self.grant("limited", self.ns, kind="ServiceAccount", namespace=self.ns)
        for name in ("git", "other"):
            self.post(f"{self.core}/secrets", name, stringData={"password": "p"})
        self.git.commit({"a.json": config("a")})
        foreign = self.slow.create(self.ns)
        foreign.commit({"a.json": config("a")})
        spec = {"url": self.git.url, "serviceAccountName": "limited", "interval": "24h",
                "secretRef": {"name": "git"}}  # fmt: skip
        managed = manifest("GitRepository", "app", "delivery.tutti.dev/v1", spec=spec)
        for ignored, secret in (("url", None), ("secretRef", {"name": "other"})):
            with self.subTest(ignored=ignored):
                body = stack("outer", managed, resource={"ignoreChanges": [f"spec.{ignored}"]})
                self.post(self.stacks, "outer", spec=json.loads(body)["spec"])
                wait_for("the GitRepository", lambda: self.get(f"{self.base}/app"), HANG_S, 0.05)
                self.wait("Synced")
                self.grant("ann", "edit")
                edit = {"url": foreign.url, "secretRef": secret}
                self.patch(headers={"Impersonate-User": "ann"}, **edit)
                self.wait_spec({**spec, ignored: edit[ignored]})
                self.cluster.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/ann")
                self.assertIn(f"the author of spec.{ignored} ", self.sync("FetchFailed")["message"])
                self.cluster.call("DELETE", f"{self.stacks}/outer", codes=(200, 202))
                wait_for("the deletion", lambda: not self.get(f"{self.stacks}/outer"), HANG_S, 0.05)

    def test_the_writer_needs_the_service_account_and_the_secrets(self):
        self.grant("eve", "tutti:pipeline")  # may patch, and read Secrets, but not impersonate
        rules = [{"apiGroups": ["*"], "resources": ["gitrepositories", "serviceaccounts"],
                  "verbs": ["*"]}]  # fmt: skip
        self.post(f"{RBAC}/clusterroles", self.ns, rules=rules)
        self.grant("bob", self.ns)
        eve, bob = {"Impersonate-User": "eve"}, {"Impersonate-User": "bob"}
        for spec in ({"secretRef": {"name": "s"}}, {"webhook": {"secretRef": {"name": "s"}}}):
            self.assertIn("get secrets", self.create(codes=(403,), headers=bob, **spec)["message"])
        self.create(secretRef={"name": "s"}, suspend=True)
        self.wait("Suspended")
        self.assertIn("get secrets", self.patch((403,), bob, url=f"{self.slow.url}/x")["message"])
        self.assertIn("impersonate", self.patch((403,), eve, path="other")["message"])
        for spec in ({"url": "file:///etc"}, {"url": f"https://me:{CANARY}@example.com/x"},
                     {"path": "../x"}, {"ref": {"branch": "a", "tag": "b"}}, {"interval": "1ms"},
                     {"prune": False, "deletionPolicy": "Delete"}):  # fmt: skip
            self.assertNotIn(CANARY, json.dumps(self.patch((422,), **spec)))
        self.create("app-part-2", codes=(422,))

    def test_a_commit_can_do_no_more_at_a_site(self):
        sites, workflows = "/apis/site.tutti.dev/v1", "workflow.tutti.dev/v1"
        resources = ["stacks", "placements", "statemachines", "executions", "subscriptions",
                     "secrets", "configmaps", "sites", "horizontalpodautoscalers",
                     "gitrepositories"]  # fmt: skip
        self.post(f"{sites}/sites", self.ns, spec={})
        self.addCleanup(self.cluster.call, "DELETE", f"{sites}/sites/{self.ns}")
        self.post(f"{self.core}/serviceaccounts", "placer")
        own = {"verbs": ["impersonate"], "apiGroups": [""], "resources": ["serviceaccounts"],
               "resourceNames": ["placer"]}  # fmt: skip
        self.post(f"{RBAC}/clusterroles", self.ns,
                  rules=[{"verbs": ["*"], "apiGroups": ["*"], "resources": resources}, own])
        self.post(f"{RBAC}/clusterrolebindings", self.ns,
                  roleRef={"kind": "ClusterRole", "name": self.ns},
                  subjects=[{"kind": "ServiceAccount", "name": "placer", "namespace": self.ns}])

        def definition(resource, **parameters):
            task = {"Type": "Task", "Resource": resource, "Parameters": parameters, "End": True}
            return json.dumps({"StartAt": "a", "States": {"a": task}})

        def machine(text, **spec):
            return manifest("StateMachine", "m", workflows, spec={"definition": text, **spec})

        def template(*objects, **options):
            return stack("template", *objects, suspend=True, **options)

        def delivered():
            items = self.get(f"{sites}/namespaces/site-{self.ns}/deliveries")["items"]
            return {item["metadata"]["name"]: item["spec"] for item in items}

        def commit(text, others=None, **spec):
            spec = {"kinds": ["Stack", "StateMachine"], "selector": {}, "sites": {},
                    "expandStacks": False, **spec}  # fmt: skip
            placement = manifest("Placement", "p", "site.tutti.dev/v1", spec=spec)
            revision = self.git.commit({"t.json": text, "p.json": placement, **(others or {})})
            self.cluster.call("PATCH", f"{self.base}/app",
                              {"metadata": {"annotations": {REQUESTED_AT: revision}}}, MERGE)

        def wait_paused(text):
            def is_paused():
                ready = ready_of(self.get(f"{sites}/namespaces/{self.ns}/placements/p"))
                return ready.get("reason") == "Paused" and text in ready["message"]

            wait_for(f"a pause because of: {text}", is_paused, HANG_S, 0.05)

        allowed = definition("object:apply", apiVersion="v1", kind="ConfigMap")
        denied = definition("object:apply", apiVersion="apps/v1", kind="Deployment")
        self.start({"a.json": config("a")}, serviceAccountName="placer")
        other = json.loads(stack("git-other", config("b"), suspend=True))
        other["metadata"]["labels"] = {"delivery.tutti.dev/repository": "other"}
        self.cluster.call("POST", self.stacks, other, codes=(201,))
        commit(template(machine(allowed)))
        before = wait_for("the Delivery", delivered)
        self.assertEqual(list(before), [f"{self.ns}.stacks.template"])

        nested = stack("inner", machine("${parameters.d}"), parameters={"d": "${r0.data.value}"})
        subscription = manifest("Subscription", "s", "events.tutti.dev/v1",
                                spec={"topic": "private", "target": {"pull": True}})  # fmt: skip
        autoscaler = manifest("HorizontalPodAutoscaler", "h", "autoscaling/v2", spec={
            "maxReplicas": 2,
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}})
        writer = definition("object:apply", apiVersion="events.tutti.dev/v1", kind="Subscription")
        publisher = definition("arn:aws:states:::events:putEvents", **{"Entries.$": "$"})
        ignored = {"ignoreChanges": ["spec.serviceAccountName"]}
        deleter = definition("object:delete", apiVersion="delivery.tutti.dev/v1",
                             kind="GitRepository", metadata={"name": "other"})  # fmt: skip
        repository = manifest("GitRepository", "other", "delivery.tutti.dev/v1",
                              spec={"url": self.git.url, "serviceAccountName": "placer"})
        for text, message in (
            (template(machine(denied)), "resource r0: statemachines.workflow.tutti.dev: its task"),
            (template(stack("inner", machine("${parameters.d}"), parameters={"d": denied})),
             "resource r0: resource r0: statemachines.workflow.tutti.dev: its task"),
            (template(config("c", denied), nested), "spec.definition, which is known only at"),
            (template(machine(allowed, serviceAccountName="deployer")), "impersonate"),
            (template(machine(allowed), resource=ignored), "keeps its value at the site"),
            (template(machine(writer)), "the Subscription that its task writes"),
            (template(repository, resource=ignored), "keeps its value at the site"),
            (template(manifest("Secret", "s"), resource={"adopt": True}), "that it adopts"),
            (template(machine(deleter)), "requires all permissions"),
            (template(subscription), "permission to get topics/events"),
            (template(autoscaler), "permission to scale its target"),
        ):  # fmt: skip
            commit(text)
            wait_paused(message)
            self.assertEqual(delivered(), before, message)
        commit(template(subscription), expandStacks=True)
        wait_paused("identity: permission to get topics/events")
        self.assertEqual(delivered(), before)
        commit(template(config("c")), {"m.json": machine(publisher)})
        wait_paused("permission to create topics/publish")
        self.assertNotIn(f"{self.ns}.statemachines.m", delivered())
        self.grant("placer", "edit", kind="ServiceAccount", namespace=self.ns)
        wait_for("the StateMachine", lambda: f"{self.ns}.statemachines.m" in delivered())

    def test_webhooks(self):
        self.post(f"{self.core}/secrets", "hook", stringData={"token": CANARY + "\n"})
        self.start({"a.json": config("a")}, webhook={"secretRef": {"name": "hook"}})
        body = json.dumps({"commits": ["x" * 100] * 1000})
        signature = "sha256=" + hmac.new(CANARY.encode(), body.encode(), "sha256").hexdigest()
        for headers in ({}, {"X-Gitlab-Token": "wrong"}, {"X-Hub-Signature-256": signature}):
            self.assertEqual(self.notify(headers), 401)
        self.assertEqual(self.notify({"X-Gitlab-Token": CANARY}, name="absent"), 401)
        self.assertNotIn("annotations", self.get(f"{self.base}/app")["metadata"])
        for headers in ({"X-Hub-Signature-256": signature}, {"X-Signature": signature},
                        {"X-Gitlab-Token": CANARY}):  # fmt: skip
            value = next(iter(headers))
            self.git.commit({"a.json": config("a", value)})
            self.assertEqual(self.notify(headers, body), 202)
            self.wait_configs({"a": value})

    def test_polls_of_an_unchanged_repository_write_nothing(self):
        data = {"password": base64.b64encode(CANARY.encode()).decode()}
        files = {"a.json": config("a", metadata={"creationTimestamp": None}),
                 "s.json": manifest("Secret", "s", data=data)}  # fmt: skip
        self.start(files, interval="1s")
        self.git.commit({"b.json": config("b")})
        self.wait_configs({"a": "1", "b": "1"})
        self.wait("Synced", self.git.git("rev-parse", "main"))
        before = self.get(f"{self.base}/app")
        self.server.requests.clear()
        wait_for("two polls", lambda: sum(f"{self.ns}.git/info" in r[0]
                                          for r in self.server.requests) >= 2, HANG_S, 0.1)
        self.assertEqual(self.get(f"{self.base}/app"), before)
        self.patch(suspend=True)
        visible = json.dumps([before, self.get(f"{self.core}/events")]) + self.cluster.ctl(
            "audit", "export", code=None) + self.cluster.first[0].log()  # fmt: skip
        for value in (CANARY, data["password"]):
            self.assertNotIn(value, visible)


if __name__ == "__main__":
    run_tests(__doc__)
