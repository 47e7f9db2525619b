#!/usr/bin/env python3
"""Tests Stacks on three real servers.

Resources are created in dependency order and deleted in reverse despite leader failover, and a
Stack does only what its author is permitted to do.

Usage: stack_test.py [--seed N] [--long N] [unittest arguments]
"""
import base64
import http.client
import json
import os
import random
import subprocess
import unittest

from cluster import HANG_S, Cluster, Settings, run_tests, wait_for

STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
MAPS = "/api/v1/namespaces/default/configmaps"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
PLAN = "/tutti/v1/plan"
LINKS = 400  # chain length; needs several passes


def config_map(name, data, **resource):
    return {"name": name, "object": {"apiVersion": "v1", "kind": "ConfigMap", "data": data},
            **resource}  # fmt: skip


def stack(name, *resources, **spec):
    return {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": name},
            "spec": {"resources": resources, **spec}}  # fmt: skip


def link(i):
    return f"c{i:03}"


def chain():
    """Returns a chain of ConfigMaps, each of which depends on the previous one."""
    links = [config_map(link(0), {"n": "0"})]
    for i in range(1, LINKS):
        links.append(config_map(link(i), {"n": f"${{{link(i - 1)}.data.n}}."}))
    return links


def deployment(name, **resource):
    labels = {"app": name}
    template = {"metadata": {"labels": labels},
                "spec": {"containers": [{"name": "c", "image": "none"}]}}  # fmt: skip
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    item = {"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec}
    return {"name": name, "object": item, **resource}


class Stacks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())

    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")

    def call(self, method, path, body=None, user="admin", code=200):
        """Sends a request to any running server, retrying while there is no leader."""

        def done():
            try:
                with self.cluster.pooled_client(user=user) as client:
                    response = client.call(method, path, body)
            except (OSError, http.client.HTTPException):
                return None  # the server was just killed
            return response if response.code < 500 else None

        response = wait_for(f"{method} {path}", done, 60)
        self.assertEqual(response.code, code, response.text)
        return response.json

    def links(self):
        found = {m["metadata"]["name"]: m for m in self.call("GET", MAPS)["items"]}
        return {n: m for n, m in found.items() if n.startswith("c") and n[1:].isdigit()}

    def is_ready(self, name):
        conditions = self.call("GET", f"{STACKS}/{name}")["status"].get("conditions", [])
        return any(c["type"] == "Ready" and c["status"] == "True" for c in conditions)

    def kill_leader(self):
        leader = self.cluster.leader()
        leader.kill()
        return leader

    def check_order(self):
        """Asserts that no link exists without its predecessor and returns the number of links."""
        names = sorted(self.links())
        self.assertEqual(names, [link(i) for i in range(len(names))])
        return len(names)

    def test_creation_and_deletion_order_survive_failover(self):
        resources = chain()
        self.rng.shuffle(resources)
        web = deployment("web", dependsOn=[link(LINKS - 1)])
        last = config_map("last", {"of": "${parameters.replicas}"})
        given = {"replicas": "${web.spec.replicas}"}
        inner = stack("inner", last, parameters=given, outputs={"of": "${last.data.of}"})
        inner = {"name": "inner", "object": inner}
        outputs = {"of": "${inner.status.outputs.of}"}
        manifest = stack("chain", inner, web, *resources, outputs=outputs)
        self.call("POST", STACKS, manifest, code=201)
        at = self.rng.randrange(1, LINKS)
        wait_for(f"{at} links", lambda: self.check_order() >= at)
        killed = self.kill_leader()
        wait_for("all is ready", lambda: self.check_order() and self.is_ready("chain"), 60)
        killed.start(wait=True)
        status = self.call("GET", f"{STACKS}/chain")["status"]
        self.assertEqual(status["progress"], f"{LINKS + 2}/{LINKS + 2}")
        self.assertEqual(status["outputs"], {"of": "0"})
        links = self.links()
        made = [int(links[link(i)]["metadata"]["resourceVersion"]) for i in range(LINKS)]
        self.assertEqual(made, sorted(made), "made in order, and each once")
        self.assertEqual(links[link(3)]["data"]["n"], "0...")
        self.check_deletion(at)

    def check_deletion(self, at):
        self.call("DELETE", f"{STACKS}/chain")
        wait_for(f"{at} links are left", lambda: self.check_order() <= at, 60)
        killed = self.kill_leader()
        wait_for("all is gone", lambda: self.check_order() == 0, 60)
        wait_for("the stacks, too", lambda: not self.call("GET", STACKS)["items"])
        killed.start(wait=True)

    def test_generated_secret_is_usable_and_stable(self):
        secrets = "/api/v1/namespaces/default/secrets"

        def secret(keys, **more):
            metadata = {"name": "login", "annotations": {"tutti.dev/generate": keys}}
            return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, **more}

        def data(name):
            stored = self.call("GET", f"{secrets}/{name}")["data"]
            return {key: base64.b64decode(value).decode() for key, value in stored.items()}

        def spec(keys):
            copy = {"apiVersion": "v1", "kind": "Secret", "data": {"p": "${login.data.password}"}}
            return stack("generated", {"name": "copy", "object": copy},
                         {"name": "login", "object": secret(keys, stringData={"user": "ann"})})

        self.call("POST", STACKS, spec("password,user"), code=201)
        wait_for("the Stack", lambda: self.is_ready("generated"))
        first = data("login")
        self.assertRegex(first["password"], "^[A-Za-z0-9]{32}$")
        self.assertEqual((first["user"], data("copy")["p"]), ("ann", first["password"]))
        self.cluster.call("PATCH", f"{STACKS}/generated", spec("password, token"),
                          {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("the added key", lambda: "token" in data("login"))
        second = data("login")
        self.assertEqual(second["password"], first["password"])
        self.assertNotEqual(second["token"], first["password"])
        self.call("DELETE", f"{STACKS}/generated")
        wait_for("the deletion", lambda: not self.call("GET", STACKS)["items"])

        created = self.call("POST", secrets, secret("password"), code=201)
        self.assertNotEqual(data("login")["password"], first["password"])
        replaced = self.call("PUT", f"{secrets}/login", secret("password"))
        self.assertEqual(replaced["data"], created["data"])
        for keys in ("a b", "a,,b", ",".join("abcdefghijklmnopq")):
            self.call("PUT", f"{secrets}/login", secret(keys), code=422)
        self.call("DELETE", f"{secrets}/login")

    def test_stack_is_limited_to_its_authors_permissions(self):
        self.cluster.issue("user", "bob")
        rules = [{"apiGroups": ["infra.tutti.dev"], "resources": ["stacks"], "verbs": ["*"]}]
        role = {"kind": "Role", "metadata": {"name": "bob"}, "rules": rules}
        binding = {"kind": "RoleBinding", "metadata": {"name": "bob"},
                   "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role",
                               "name": "bob"},
                   "subjects": [{"kind": "User", "name": "bob"}]}  # fmt: skip
        path = f"{RBAC}/namespaces/default"
        self.call("POST", f"{path}/roles", role, code=201)
        self.call("POST", f"{path}/rolebindings", binding, code=201)
        mine = stack("bobs", config_map("bobs", {"a": "1"}))
        refusal = self.call("POST", STACKS, mine, user="bob", code=403)
        self.assertIn('requires permission to get configmaps "bobs" in default',
                      refusal["message"])  # fmt: skip
        rules.append({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]})
        self.call("PUT", f"{path}/roles/bob", role)
        self.call("POST", STACKS, mine, user="bob", code=201)
        wait_for("it is ready", lambda: self.is_ready("bobs"))
        admin_binding = {"name": "crown", "object": {
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole",
                        "name": "cluster-admin"},
            "subjects": [{"kind": "User", "name": "bob"}]}}  # fmt: skip
        self.call("POST", STACKS, stack("coup", admin_binding), user="bob", code=403)
        nested = {"name": "in", "object": stack("in", admin_binding)}
        self.call("POST", STACKS, stack("coup", nested), user="bob", code=403)
        self.ctl("apply", "-f", self.write("bobs.json", mine))
        for verbs, unchanged in ((["create"], 2), (["update"], 2), ([], 0)):
            rules[0]["verbs"] = ["get", "delete", *verbs]
            self.call("PUT", f"{path}/roles/bob", role)
            plan = self.call("POST", PLAN, {"objects": [mine]}, user="bob")
            self.assertEqual(plan["summary"]["unchanged"], unchanged, plan)
        self.call("DELETE", f"{STACKS}/bobs", user="bob")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])

    def ctl(self, *args, code=0):
        """Runs tuttictl and returns its standard output and standard error."""
        done = subprocess.run(
            [f"{self.cluster.build}/tuttictl", *args], capture_output=True, text=True,
            timeout=HANG_S,
            env=dict(os.environ, KUBECONFIG=f"{self.cluster.dir}/admin.kubeconfig"),
        )  # fmt: skip
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def write(self, name, manifest):
        path = f"{self.cluster.dir}/{name}"
        with open(path, "w", encoding="utf-8") as handle:
            json.dump(manifest, handle)
        return path

    def test_saved_plan_shows_changes_and_applies_until_stale(self):
        secret = {"name": "pass", "object": {"apiVersion": "v1", "kind": "Secret",
                                             "stringData": {"word": "hunter2"}}}  # fmt: skip
        manifest = stack("shop", config_map("shop-a", {"n": "1"}), secret)
        path, saved = self.write("shop.json", manifest), f"{self.cluster.dir}/shop.plan"
        text = self.ctl("plan", "-f", path, "--out", saved, code=2)
        self.assertIn("Plan: 3 to add.", text)
        self.assertIn('data[n]: "1"', text)
        with open(saved, encoding="utf-8") as handle:
            self.assertNotIn("hunter2", text + handle.read())
        bad = self.write("bad.json", stack("bad", config_map("x", {"n": "${y.data.n}"})))
        self.assertIn("no such resource", self.ctl("plan", "-f", bad, code=1))
        self.ctl("apply", saved)
        wait_for("it is ready", lambda: self.is_ready("shop"))
        self.assertIn("No changes", self.ctl("plan", "-f", path))
        self.assertIn("shop-a", self.ctl("graph", "shop"))
        self.assertIn("<svg", self.ctl("graph", "-f", path, "-o", "svg"))
        manifest["spec"]["resources"][0]["object"]["data"]["n"] = "2"
        manifest["spec"]["driftPolicy"] = "Report"
        self.write("shop.json", manifest)
        self.assertIn('"1" → "2"', self.ctl("plan", "-f", path, "--out", saved, code=2))
        shop_a = self.call("GET", f"{MAPS}/shop-a")
        shop_a["data"]["n"] = "3"
        self.call("PUT", f"{MAPS}/shop-a", shop_a)
        wait_for("the drift is repaired",
                 lambda: self.call("GET", f"{MAPS}/shop-a")["data"]["n"] == "1")  # fmt: skip
        self.ctl("apply", saved)
        wait_for("it is ready",
                 lambda: self.call("GET", f"{MAPS}/shop-a")["data"]["n"] == "2"
                 and self.is_ready("shop"))  # fmt: skip
        self.assertIn("saved plan is stale", self.ctl("apply", saved, code=6))
        self.check_drift_and_rollback()

    def test_planned_write_fails_when_the_plan_is_stale(self):
        """The transaction itself enforces this, whatever the client checked beforehand."""
        manifest = stack("moved", config_map("moved-a", {"n": "1"}), driftPolicy="Ignore")
        self.call("POST", STACKS, manifest, code=201)
        wait_for("it is ready", lambda: self.is_ready("moved"))
        manifest["spec"]["resources"][0]["object"]["data"]["n"] = "2"

        def write(revision, *codes):
            now = self.call("GET", f"{STACKS}/moved")
            path = f"{STACKS}/moved?plannedAt={revision}"
            return self.cluster.call("PUT", path, {**now, "spec": manifest["spec"]}, codes=codes)

        def revision():
            return self.call("POST", PLAN, {"objects": [manifest]})["revision"]

        planned = revision()
        moved_a = self.call("GET", f"{MAPS}/moved-a")
        self.call("PUT", f"{MAPS}/moved-a", {**moved_a, "data": {"n": "3"}})
        self.assertIn('configmaps "moved-a" has changed', write(planned, 409)["message"])
        wait_for("a new plan holds", lambda: write(revision(), 200, 409)["kind"] == "Stack")
        wait_for("it is done",
                 lambda: self.call("GET", f"{MAPS}/moved-a")["data"]["n"] == "2")  # fmt: skip
        self.call("DELETE", f"{STACKS}/moved")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])

    def test_plan_reveals_nothing_that_the_user_cannot_read(self):
        self.cluster.issue("user", "eve")

        def secret(word):
            return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "vault"},
                    "immutable": True, "stringData": {"word": word}}  # fmt: skip

        def changes_for(word):
            return self.call("POST", PLAN, {"objects": [secret(word)]}, user="eve")["changes"]

        of_nothing = changes_for("right")
        self.assertIn("you need permission to get secrets", of_nothing[0]["why"])
        self.call("POST", "/api/v1/namespaces/default/secrets", secret("right"), code=201)
        self.assertEqual(changes_for("right"), of_nothing)
        self.assertEqual(changes_for("wrong"), of_nothing)
        self.call("POST", PLAN, {"stacks": ["none"]}, user="eve", code=403)
        self.call("POST", PLAN, {"stacks": ["none"]}, code=404)

    def test_unrepaired_drift_is_not_a_planned_change(self):
        for policy in ("Report", "Ignore"):
            changed, gone = f"{policy.lower()}-changed", f"{policy.lower()}-gone"
            parts = [config_map(name, {"n": "1"}) for name in (changed, gone)]
            path = self.write("stays.json", stack("stays", *parts, driftPolicy=policy))
            self.ctl("apply", "-f", path, "--wait")
            self.call("PUT", f"{MAPS}/{changed}",
                      {**self.call("GET", f"{MAPS}/{changed}"), "data": {"n": "2"}})  # fmt: skip
            self.call("DELETE", f"{MAPS}/{gone}")
            self.assertIn("No changes", self.ctl("plan", "-f", path))
            self.assertIn("1 to add, 1 to change", self.ctl("drift", "stays", code=2))
            self.write("stays.json", stack("stays", *parts, driftPolicy=policy, driftLimit=3))
            self.assertIn("1 to add, 1 to change, 1 unchanged",
                          self.ctl("plan", "-f", path, code=2))  # fmt: skip
            self.call("DELETE", f"{STACKS}/stays")
            wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])

    def test_malformed_plan_request_is_rejected(self):
        for body, message in (({"object": []}, 'unknown field "object"'),
                           ({"objects": {}}, "objects must be a list"),
                           ({"stacks": "shop"}, "stacks must be a list"),
                           ({"stacks": [1]}, "stacks[0] must be a name")):  # fmt: skip
            self.assertIn(message, self.call("POST", PLAN, body, code=400)["message"])

    def test_saved_plan_also_covers_unlisted_fields(self):
        def wide(value, **more):
            data = {f"k{i:04}": value for i in range(2100)}
            return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "many"},
                    "data": {**data, **more}}  # fmt: skip

        self.call("POST", MAPS, wide("1"), code=201)
        path, saved = self.write("many.json", wide("2")), f"{self.cluster.dir}/many.plan"
        self.assertIn("and 100 more fields", self.ctl("plan", "-f", path, "--out", saved, code=2))
        self.call("PUT", f"{MAPS}/many", wide("1", k2099="theirs"))
        self.assertIn("ConfigMap many has changed", self.ctl("apply", saved, code=6))
        self.call("PUT", f"{MAPS}/many", wide("1"))
        self.ctl("apply", saved)
        self.call("DELETE", f"{MAPS}/many")

    def check_drift_and_rollback(self):
        self.ctl("drift", "shop")
        shop_a = self.call("GET", f"{MAPS}/shop-a")
        shop_a["data"]["n"] = "3"
        self.call("PUT", f"{MAPS}/shop-a", shop_a)
        self.assertIn('"3" → "2"', self.ctl("drift", "shop", code=2))
        self.ctl("rollback", "shop")
        wait_for("it is as before",
                 lambda: self.call("GET", f"{MAPS}/shop-a")["data"]["n"] == "1")  # fmt: skip
        self.call("DELETE", f"{STACKS}/shop")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])

    def test_why_traces_a_missing_object_to_the_root_cause(self):
        web = deployment("wide")
        web["object"]["spec"]["replicas"] = 1
        after = config_map("after", {"count": "${wide.status.availableReplicas}"})
        self.call("POST", STACKS, stack("why", web, after), code=201)
        # The scheduler and the Deployment controller report independently.
        causes = ("Deployment default/wide: 0 of 1 pods are available",
                  "is not scheduled: 0/0 nodes are available")  # fmt: skip
        for cause in causes:
            wait_for(cause, lambda c=cause: c in self.ctl("why", "stack", "why", code=3))
        lines = self.ctl("why", "configmap", "after", code=3).splitlines()
        self.assertIn("Waiting for wide", lines[0])
        self.assertIn("└ Deployment default/wide: 0 of 1 pods are available", lines[1])
        self.assertIn("0/0 nodes are available", lines[-1])
        pod = lines[-1].split("/")[1].split(":")[0]
        self.assertIn("for Deployment default/wide, for Stack default/why.",
                      self.ctl("why", f"pod/{pod}", code=3))  # fmt: skip
        self.assertIn("no Stack is about to create it", self.ctl("why", "pod", "nothing", code=5))
        self.call("DELETE", f"{STACKS}/why")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"], 60)

    def test_apply_waits_until_all_is_ready_or_has_failed(self):
        fixed = config_map("fixed", {"a": "1"}, protect=True)
        fixed["object"]["immutable"] = True
        manifest = stack("steps", config_map("next", {"of": "${fixed.data.a}"}), fixed)
        path = self.write("steps.json", manifest)
        lines = self.ctl("apply", "-f", path, "--wait").splitlines()
        self.assertTrue(any(line.endswith("next: Ready") for line in lines), lines)
        self.assertIn("steps: ready", lines[-1])
        fixed["object"]["data"]["a"] = "2"
        self.write("steps.json", manifest)
        self.assertIn("failed and was rolled back: fixed: the resource is protected",
                      self.ctl("apply", "-f", path, "--wait", code=2))  # fmt: skip
        self.call("DELETE", f"{STACKS}/steps?propagationPolicy=Orphan")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])

    def test_orphan_finalizer_keeps_dependents(self):
        def create(name, owner=None, finalizers=()):
            metadata = {"name": name, "finalizers": list(finalizers)}
            if owner is not None:
                reference = {key: owner[key] for key in ("apiVersion", "kind")}
                reference.update({key: owner["metadata"][key] for key in ("name", "uid")})
                metadata["ownerReferences"] = [reference]
            return self.call("POST", MAPS, {"metadata": metadata}, code=201)

        def names():
            return {item["metadata"]["name"] for item in self.call("GET", MAPS)["items"]}

        managed = config_map("managed", {})
        managed["object"]["metadata"] = {"finalizers": ["orphan"]}
        retaining = stack("retaining", config_map("retained", {}))
        retaining["metadata"]["finalizers"] = ["orphan"]
        for manifest in (stack("deleting", managed), retaining):
            self.ctl("apply", "-f", self.write("orphan.json", manifest), "--wait")
        create("of-managed", self.call("GET", f"{MAPS}/managed"))
        create("of-collected", create("collected", create("root"), ["orphan"]))
        for path in (f"{MAPS}/root", f"{STACKS}/deleting", f"{STACKS}/retaining"):
            self.call("DELETE", path)
        wait_for("the stacks are gone", lambda: not self.call("GET", STACKS)["items"])
        wait_for("the owners are gone", lambda: not names() & {"managed", "collected"})
        for name in ("of-managed", "of-collected", "retained"):
            self.assertNotIn("ownerReferences", self.call("GET", f"{MAPS}/{name}")["metadata"])
            self.call("DELETE", f"{MAPS}/{name}")

    def steps(self, name):
        status = self.call("GET", f"{STACKS}/{name}")["status"]
        return {r["name"]: (r["step"], r.get("waitsFor")) for r in status.get("resources", [])}

    def test_update_waits_for_indirect_dependency_and_rollback_is_awaited(self):
        db, app = deployment("db"), config_map("app", {"v": "1"}, dependsOn=["middle"])
        db["object"]["spec"]["strategy"] = {"type": "Recreate"}
        manifest = stack("far", db, config_map("middle", {}, dependsOn=["db"]), app)
        self.ctl("apply", "-f", self.write("far.json", manifest), "--wait")
        db["object"]["spec"]["replicas"] = 1  # there is no node
        app["object"]["data"]["v"] = "2"
        self.ctl("apply", "-f", self.write("far.json", manifest))
        steps = {"db": ("Progressing", None), "middle": ("Ready", None), "app": ("Waiting", "db")}
        wait_for("app waits for db", lambda: self.steps("far") == steps)
        self.assertEqual(self.call("GET", f"{MAPS}/app")["data"], {"v": "1"})
        manifest["spec"]["progressDeadlineSeconds"] = 10
        text = self.ctl("apply", "-f", self.write("far.json", manifest), "--wait", code=2)
        self.assertRegex(text, "rolled back: db: .*; root cause: Pod default/db-.* not scheduled")
        self.assertEqual(set(self.steps("far").values()), {("Ready", None)})
        self.ctl("delete", "stack", "far")

    def test_expired_job_runs_again_only_for_a_replacement(self):
        jobs = "/apis/batch/v1/namespaces/default/jobs"
        container = {"name": "c", "image": "one"}
        pod = {"spec": {"restartPolicy": "Never", "containers": [container]}}
        spec = {"completions": 0, "ttlSecondsAfterFinished": 0, "template": pod}
        job = {"name": "once", "object": {"apiVersion": "batch/v1", "kind": "Job", "spec": spec}}
        after = config_map("ran", {"uid": "${once.metadata.uid}"})
        manifest = stack("expiring", job, after)

        def apply():
            self.ctl("apply", "-f", self.write("expiring.json", manifest), "--wait")
            wait_for("the Job expires", lambda: not self.call("GET", jobs)["items"])
            self.assertIn("No changes", self.ctl("plan", "-f", f"{self.cluster.dir}/expiring.json"))
            return self.call("GET", f"{MAPS}/ran")["data"]["uid"]

        first = apply()
        after["object"]["data"]["other"] = "edit"
        job["object"]["metadata"] = {"labels": {"mutable": "edit"}}
        self.assertEqual(apply(), first)
        container["image"] = "two"
        path = self.write("expiring.json", manifest)
        self.assertIn("it has expired, and runs again", self.ctl("plan", "-f", path, code=2))
        second = apply()
        self.assertNotEqual(second, first)
        self.ctl("delete", "stack", "expiring")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])
        self.assertNotEqual(apply(), second)
        self.ctl("delete", "stack", "expiring")

    def plan_in(self, namespace, *objects):
        """Returns {name: (action, note)} for a plan of the objects."""
        plan = self.call("POST", PLAN, {"namespace": namespace, "objects": objects})
        return {c["name"]: (c["action"], c.get("why", "")) for c in plan["changes"]}

    def test_plan_evaluates_policies_and_defers_unknown_values(self):
        group = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
        rule = {"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"],
                "resources": ["deployments"],
                "resourceNames": ["good", "bad", "later", "both"]}  # fmt: skip
        policy = {"matchConstraints": {"resourceRules": [rule]},
                  "variables": [{"name": "team", "expression": "object.metadata.labels.team"}],
                  "validations": [{"expression": "variables.team != ''"},
                                  {"expression": "object.spec.revisionHistoryLimit == 10",
                                   "message": "keep the default"}]}  # fmt: skip
        binding = {"policyName": "teams", "validationActions": ["Deny"]}
        for path, spec in ((f"{group}ies", policy), (f"{group}ybindings", binding)):
            self.call("POST", path, {"metadata": {"name": "teams"}, "spec": spec}, code=201)
            self.addCleanup(self.call, "DELETE", f"{path}/teams")

        def web(name, team, **spec):
            resource = deployment(name)
            resource["object"]["metadata"] = {"name": name, "labels": {"team": team}}
            resource["object"]["spec"].update(spec)
            return resource

        unknown = "${good.metadata.uid}"
        plan = self.plan_in("default", stack(
            "judged", web("good", "a"), web("bad", ""), web("later", unknown),
            web("both", unknown, revisionHistoryLimit=1)))  # fmt: skip
        self.assertEqual(plan["good"], ("create", ""))
        self.assertRegex(" ".join(plan["bad"]), "^refuse .*'teams'.*denied request")
        self.assertRegex(" ".join(plan["later"]), "^create .*'teams' depends on a value known")
        self.assertRegex(" ".join(plan["both"]), "^refuse .*keep the default")
        plain = web("bad", "")["object"]
        self.assertEqual(self.plan_in("default", plain)["bad"][0], "refuse")
        relaxed = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "teams"},
                   "kind": "ValidatingAdmissionPolicyBinding",
                   "spec": {**binding, "validationActions": ["Warn"]}}  # fmt: skip
        self.assertRegex(" ".join(self.plan_in("default", relaxed, plain)["bad"]),
                         "^create may be rejected")  # fmt: skip

    def test_plan_checks_pod_security_and_adds_up_quota(self):
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": "tight"}}, code=201)
        quotas = "/api/v1/namespaces/tight/resourcequotas"
        quota = {"metadata": {"name": "q"}, "spec": {"hard": {"count/deployments.apps": "2"}}}
        self.call("POST", quotas, quota, code=201)
        wait_for("its usage", lambda: self.call("GET", f"{quotas}/q").get("status", {}).get("used"))
        a, b = deployment("a"), deployment("b", dependsOn=["a"])
        c = deployment("c", dependsOn=["b"])
        spec = a["object"]["spec"]["template"]["spec"]
        spec["hostNetwork"] = True
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec}
        plan = self.plan_in("tight", pod, stack("three", a, b, c))
        self.assertRegex(" ".join(plan["p"]), "^refuse .*violates PodSecurity")
        self.assertRegex(" ".join(plan["a"]), "^create would violate PodSecurity")
        self.assertEqual(plan["b"], ("create", ""))
        self.assertRegex(" ".join(plan["c"]), "^refuse .*exceeded quota: q")

    def test_failed_stack_is_retried_when_applied_again(self):
        manifest = stack("again", config_map("again-a", {"a": "1"}))
        path = self.write("again.json", manifest)
        self.ctl("apply", "-f", path, "--wait")
        theirs = {"metadata": {"name": "again-b"}}
        self.call("POST", MAPS, theirs, code=201)
        manifest["spec"]["resources"] += (config_map("again-b", {"b": "1"}),)
        self.write("again.json", manifest)
        self.assertIn("failed and was rolled back: again-b",
                      self.ctl("apply", "-f", path, "--wait", code=2))  # fmt: skip
        self.call("DELETE", f"{MAPS}/again-b")
        self.assertIn("again: ready", self.ctl("apply", "-f", path, "--wait"))
        self.assertIn("unchanged", self.ctl("apply", "-f", path))
        self.call("DELETE", f"{STACKS}/again")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])

    def test_large_stack_is_applied_and_has_an_empty_plan(self):
        parts = [config_map(f"large-{i}", {"text": 200 * "x"}) for i in range(1200)]
        path = self.write("large.json", stack("large", *parts))
        self.assertIn("large: ready", self.ctl("apply", "-f", path, "--wait"))
        self.assertIn("No changes", self.ctl("plan", "-f", path))
        self.write("large.json", stack("large", *parts[1:]))
        self.assertIn("1 to change, 1 to destroy", self.ctl("plan", "-f", path, code=2))
        self.ctl("apply", "-f", path)
        self.assertEqual(len(self.call("GET", f"{STACKS}/large")["spec"]["resources"]), 1199)
        self.ctl("delete", "stack", "large")

    def test_drift_is_found_in_a_large_stack(self):
        path = self.write("calm.json", stack("calm", *chain()[:50], driftPolicy="Report"))
        self.ctl("apply", "-f", path, "--wait")
        self.ctl("drift", "calm")
        before_last = self.call("GET", f"{MAPS}/{link(48)}")
        self.call("PUT", f"{MAPS}/{link(48)}", {**before_last, "data": {"n": "theirs"}})
        self.call("DELETE", f"{MAPS}/{link(49)}")
        self.assertIn("1 to add, 1 to change, 48 unchanged", self.ctl("drift", "calm", code=2))
        self.ctl("delete", "stack", "calm")

    def test_plan_sees_other_files_in_any_order(self):
        def given(value):
            self.write("files/z.json", {"apiVersion": "v1", "kind": "ConfigMap",
                                        "metadata": {"name": "given"}, "data": {"n": value}})

        files = f"{self.cluster.dir}/files"
        os.mkdir(files)
        self.write("files/a.json",
                   stack("user", config_map("user-a", {"n": "${configmap/given:data.n}!"})))
        given("1")
        self.ctl("apply", "-f", files, "--wait")
        given("2")
        self.assertIn('"1!" → "2!"', self.ctl("plan", "-f", files, code=2))
        self.ctl("delete", "-f", files)

    def test_orphan_deletion_releases_the_objects(self):
        safe = config_map("left", {"a": "1"}, protect=True)
        self.call("POST", STACKS, stack("loose", safe), code=201)
        wait_for("it is ready", lambda: self.is_ready("loose"))
        self.ctl("delete", "stack", "loose", "--cascade=orphan")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])
        revisions = self.call("GET", STACKS.replace("stacks", "stackrevisions"))["items"]
        self.assertEqual([r["metadata"]["name"] for r in revisions if r["stack"] == "loose"], [])
        left = self.call("GET", f"{MAPS}/left")
        self.assertEqual(left["data"], {"a": "1"})
        self.assertNotIn("infra.tutti.dev/stack", left["metadata"].get("annotations", {}))
        self.call("DELETE", f"{MAPS}/left")

    def test_protected_resource_cannot_be_deleted_until_unprotected(self):
        self.call("POST", STACKS, stack("safe", config_map("safe", {"a": "1"}, protect=True)),
                  code=201)  # fmt: skip
        wait_for("it is ready", lambda: self.is_ready("safe"))
        refusal = self.call("DELETE", f"{STACKS}/safe", code=403)
        self.assertIn("set protect: false first", refusal["message"])
        self.call("PUT", f"{STACKS}/safe", stack("safe"), code=403)
        self.call("PUT", f"{STACKS}/safe", stack("safe", config_map("safe", {"a": "1"})))
        self.call("DELETE", f"{STACKS}/safe")
        wait_for("it is gone", lambda: not self.call("GET", STACKS)["items"])


if __name__ == "__main__":
    run_tests(__doc__)
