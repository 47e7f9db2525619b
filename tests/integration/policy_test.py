#!/usr/bin/env python3
"""Tests MutatingAdmissionPolicies, PlanPolicies and PolicyExceptions on a real server.

Usage: policy_test.py [unittest arguments]
"""
import http.client
import json
import re
import time
import unittest

from cluster import ROOT, Cluster, run_tests, wait_for
from ctl_test import Ctl
from deputy import MISSING_OWNER, a_map, machine, takeover_of
from stack_test import config_map, deployment, stack

ADMISSION = "/apis/admissionregistration.k8s.io/v1"
POLICY = "/apis/policy.tutti.dev/v1"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
MERGE = {"Content-Type": "application/merge-patch+json"}
DAY_S = 86400
# Costs about a tenth of a request's budget.
COSTLY = "[{0}].all(list, list.all(a, list.all(b, a + b >= 0)))".format(list(range(100)))
DENIED, ALLOWED = [f"denied-{i}" for i in range(24)], ["permitted-0", "permitted-1"]


def rule(resource, *operations):
    return {"apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource],
            "operations": operations or ["CREATE", "UPDATE"]}  # fmt: skip


def merge(expression):
    return {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}


def patch(expression):
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


def put(path, value, op="add"):
    return patch(f"[JSONPatch{{op: '{op}', path: '{path}', value: {value}}}]")


def after(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))


def exception(name, policy, seconds=DAY_S, **selector):
    return {"metadata": {"name": name}, "spec": {
        "policies": [policy], "selector": selector, "reason": "a test", "expiresAt": after(seconds)
    }}  # fmt: skip


class Base(unittest.TestCase):
    cluster = None

    def setUp(self):
        self.ns = f"n{abs(hash(self.id()))}"
        self.create("/api/v1/namespaces", self.ns)
        self.maps = f"/api/v1/namespaces/{self.ns}/configmaps"
        self.stacks = f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}/stacks"
        self.apps = f"/apis/apps/v1/namespaces/{self.ns}"

    def request(self, method, path, body=None, user="admin"):
        def done():
            try:
                with self.cluster.pooled_client(user=user) as client:
                    response = client.call(method, path, body, MERGE if method == "PATCH" else None)
            except (OSError, http.client.HTTPException):
                return None
            return response if response.code < 500 else None

        return wait_for(f"{method} {path}", done)

    def call(self, method, path, body=None, user="admin", code=200):
        response = self.request(method, path, body, user)
        self.assertEqual(response.code, code, response.text)
        return response.json

    def create(self, path, name, code=201, **fields):
        return self.call("POST", path, {"metadata": {"name": name}, **fields}, code=code)

    def install(self, path, name, spec):
        self.create(path, name, spec=spec)
        self.addCleanup(self.request, "DELETE", f"{path}/{name}")

    def mutating(self, name, match, *mutations, **spec):
        self.install(f"{ADMISSION}/mutatingadmissionpolicies", name, {
            "matchConstraints": {"resourceRules": [match]}, "mutations": mutations,
            "reinvocationPolicy": "Never", **spec})  # fmt: skip
        self.install(f"{ADMISSION}/mutatingadmissionpolicybindings", name, {"policyName": name})

    def validating(self, name, match, expression, **spec):
        self.install(f"{ADMISSION}/validatingadmissionpolicies", name, {
            "matchConstraints": {"resourceRules": [match]},
            "validations": [{"expression": expression}], **spec})  # fmt: skip
        self.install(f"{ADMISSION}/validatingadmissionpolicybindings", name,
                     {"policyName": name, "validationActions": ["Deny"]})  # fmt: skip

    def exempt(self, name, policy, **selector):
        spec = exception(name, policy, **selector)["spec"]
        self.install(f"{POLICY}/policyexceptions", name, spec)

    def plan(self, *objects, **fields):
        body = {"namespace": self.ns, "objects": objects, **fields}
        return self.call("POST", "/tutti/v1/plan", body)

    def await_stack(self, name, reason=None):
        """Waits until the Stack's current spec is ready, or is not for `reason`."""

        def done():
            found = self.call("GET", f"{self.stacks}/{name}")
            status = found.get("status", {})
            ready = (status.get("conditions") or [{}])[0]
            is_met = ready.get("reason") == reason if reason else ready.get("status") == "True"
            is_current = status.get("observedGeneration") == found["metadata"]["generation"]
            return is_met and is_current and ready

        return wait_for(f"{name} is {reason or 'ready'}", done)

    def edit(self, manifest):
        path = f"{self.stacks}/{manifest['metadata']['name']}"
        self.call("PATCH", path, {"spec": manifest["spec"]})


class Mutations(Base):
    def test_mutations_run_in_order_before_validation(self):
        maps = rule("configmaps")
        self.mutating("a", maps, put("/data/seen", "object.data.?late.orValue('nothing')"),
                      reinvocationPolicy="IfNeeded")  # fmt: skip
        self.mutating("b", maps, merge("Object{data: {'late': 'b'}}"),
                      put("/data/next", "variables.late + '!'", "replace"),
                      patch("[JSONPatch{op: 'add', path: '/data/no', value: ''},"
                            " JSONPatch{op: 'test', path: '/data/late', value: 'other'}]"),
                      variables=[{"name": "late", "expression": "object.data.late"}])  # fmt: skip
        self.validating("late", maps, "has(object.data.late)")
        self.assertEqual(self.create(self.maps, "m", data={"own": "1"})["data"],
                         {"own": "1", "seen": "b", "late": "b", "next": "b!"})  # fmt: skip
        beta = self.call("GET", f"{ADMISSION}beta1/mutatingadmissionpolicies/a")
        self.assertEqual(beta["apiVersion"], "admissionregistration.k8s.io/v1beta1")

    def test_failed_mutation_rejects_or_is_skipped(self):
        for i, (mutation, message) in enumerate((
            (put("/metadata/name", "'other'"), "changes the object's name"),
            (put("/data/a/b", "'x'"), "JSON patch operation 0"),
            (put("/data/n", "1"), "data"),
            (put("", "1", "replace"), ""),
            (patch("[JSONPatch{op: 'remove', path: '/metadata'}]"), "changes the object's name"),
            (merge("Object{typo: 1}"), "typo"),
            (merge("Object{data: {'a': object.absent}}"), "no such key"),
        )):  # fmt: skip
            for policy in ("Fail", "Ignore"):
                name = f"{policy.lower()}{i}"
                self.mutating(name, {**rule("configmaps"), "resourceNames": [name]}, mutation,
                              put("/data/last", "'y'"), failurePolicy=policy)  # fmt: skip
            self.assertRegex(self.create(self.maps, f"fail{i}", 403, data={"k": "v"})["message"],
                             f"MutatingAdmissionPolicy 'fail{i}'.*{message}")  # fmt: skip
            self.assertEqual(self.create(self.maps, f"ignore{i}", data={"k": "v"})["data"],
                             {"k": "v", "last": "y"})  # fmt: skip

    def test_plans_show_mutations_and_stacks_converge(self):
        image = "/spec/template/spec/containers/0/image"
        self.mutating("mirror", rule("deployments"),
                      put(image, "'mirror/' + object.spec.template.spec.containers[0].image"))
        self.mutating("once", rule("configmaps", "CREATE"), put("/data/tier", "'forced'"),
                      merge("Object{metadata: Object.metadata{labels: {'owner': 'ops'}}}"))
        self.validating("owned", rule("configmaps"), "has(object.metadata.labels.owner)")
        frozen = config_map("frozen", {"tier": "mine"})
        frozen["object"]["immutable"] = True
        manifest = stack("s", deployment("web"), frozen)
        changes = {c["name"]: c for c in self.plan(manifest)["changes"]}
        self.assertEqual(changes["frozen"]["why"], "changed by MutatingAdmissionPolicy 'once'")
        for value in ("forced", "ops"):
            self.assertIn(value, str(changes["frozen"]["fields"]))
        self.assertIn("mirror/none", str(changes["web"]["fields"]))
        self.call("POST", self.stacks, manifest, code=201)
        self.await_stack("s")
        self.assertEqual([c for c in self.plan(manifest)["changes"] if "stack" in c], [])
        self.assertEqual(self.plan(stacks=["s"])["changes"], [])
        # An unrelated edit neither replaces the immutable object nor mutates the image twice.
        uid = self.call("GET", f"{self.maps}/frozen")["metadata"]["uid"]
        frozen["object"]["metadata"] = {"labels": {"more": "1"}}
        manifest["spec"]["resources"][0]["object"]["spec"]["minReadySeconds"] = 1
        self.assertEqual({c["action"] for c in self.plan(manifest)["changes"]}, {"update"})
        self.edit(manifest)
        self.await_stack("s")
        self.assertEqual(self.call("GET", f"{self.maps}/frozen")["metadata"]["uid"], uid)
        web = self.call("GET", f"{self.apps}/deployments/web")
        self.assertEqual(web["spec"]["template"]["spec"]["containers"][0]["image"], "mirror/none")
        self.assertEqual(web["metadata"]["generation"], 2)
        # Real drift is still repaired.
        self.call("PATCH", f"{self.apps}/deployments/web", {"spec": {"minReadySeconds": 9}})
        wait_for("the repair",
                 lambda: self.call("GET", f"{self.apps}/deployments/web")["spec"] == web["spec"])

    def test_mutating_replica_sets_does_not_multiply_them(self):
        self.mutating("sets", rule("replicasets"), put("/spec/template/spec/hostname", "'h'"))
        self.create(f"{self.apps}/deployments", "web", spec=deployment("web")["object"]["spec"])
        wait_for("the rollout", lambda: "NewReplicaSetAvailable" in str(
            self.call("GET", f"{self.apps}/deployments/web")))
        self.assertEqual(len(self.call("GET", f"{self.apps}/replicasets")["items"]), 1)

    def test_replica_set_in_a_stack_is_mutated(self):
        self.mutating("sets", rule("replicasets"), put("/spec/template/spec/hostname", "'h'"))
        self.create(f"{RBAC}/namespaces/{self.ns}/rolebindings", "ann",
                    roleRef={"kind": "ClusterRole", "name": "edit"},
                    subjects=[{"kind": "User", "name": "ann"}])  # fmt: skip
        uid = self.create(self.maps, "owner")["metadata"]["uid"]
        web = deployment("web")
        web["object"].update(kind="ReplicaSet", metadata={"ownerReferences": [
            {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}]})  # fmt: skip
        self.call("POST", self.stacks, stack("s", web), "ann", 201)
        sets = wait_for("the set", lambda: self.call("GET", f"{self.apps}/replicasets")["items"])
        self.assertEqual(sets[0]["spec"]["template"]["spec"].get("hostname"), "h")


class Exceptions(Base):
    def test_exception_covers_its_objects_until_it_expires(self):
        self.validating("never", rule("configmaps"), "false")
        self.mutating("mark", rule("configmaps"), put("/data", "{'marked': 'yes'}"))
        self.exempt("a", "never", namespaces=[self.ns], names=["a", "b"])
        self.exempt("b", "mark", kinds=["ConfigMap"], names=["b"])
        self.exempt("c", "never", namespaces=["other"], names=["c"])
        self.exempt("d", "never", matchLabels={"legacy": "yes"})
        self.assertIn("data", self.create(self.maps, "a"))
        self.assertNotIn("data", self.create(self.maps, "b"))
        self.create(self.maps, "c", 422)
        self.create(self.maps, "d", metadata={"name": "d", "labels": {"legacy": "yes"}})
        self.exempt("brief", "never", seconds=2, names=["e"])
        wait_for("the expiry", lambda: self.request(
            "POST", f"{self.maps}?dryRun=All", {"metadata": {"name": "e"}}).code == 422)

    def test_exception_is_bounded_and_needs_its_own_permission(self):
        path = f"{POLICY}/policyexceptions"
        long = exception("long", "p", 91 * DAY_S, names=["a"])
        self.assertIn("at most 90 days", self.call("POST", path, long, code=422)["message"])
        self.call("POST", path, exception("all", "p", namespace=["typo"]), code=422)
        self.exempt("long", "p", seconds=89 * DAY_S, names=["a"])
        self.call("PATCH", f"{path}/long", {"spec": long["spec"]}, code=422)
        self.create(f"{RBAC}/namespaces/{self.ns}/rolebindings", "ann",
                    roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
                    subjects=[{"kind": "User", "name": "ann"}])  # fmt: skip
        own = {"apiVersion": "policy.tutti.dev/v1", "kind": "PolicyException",
               **exception("own", "p", names=["a"])}  # fmt: skip
        self.call("POST", path, own, user="ann", code=403)
        self.call("POST", self.stacks, stack("s", {"name": "own", "object": own}), "ann", 403)


class Plans(Base):
    def setUp(self):
        super().setUp()
        self.approvals = f"/apis/workflow.tutti.dev/v1/namespaces/{self.ns}/approvals"

    def policy(self, name, expression, **spec):
        selector = {"matchLabels": {"kubernetes.io/metadata.name": self.ns}}
        self.install(f"{POLICY}/planpolicies", name, {
            "namespaceSelector": selector,
            "validations": [{"expression": expression, "message": "too much"}], **spec})

    def names(self, path):
        return {each["metadata"]["name"] for each in self.call("GET", path)["items"]}

    def decide(self, stack_name, decision, user="admin", code=200):
        name = self.await_stack(stack_name, "AwaitingApproval")["message"].split()[-3]
        self.call("PATCH", f"{self.approvals}/{name}/status", {"status": {"decision": decision}},
                  user, code)  # fmt: skip
        return name

    def test_denied_plan_changes_nothing(self):
        self.policy("deletions", "plan.summary.delete <= 1")
        self.policy("elsewhere", "false", namespaceSelector={"matchLabels": {"no": "such"}})
        self.policy("noisy", "plan.cost.monthlyChange > 0.5", action="Warn")
        maps = [config_map(name, {"k": "1"}) for name in "abcd"]
        self.call("POST", self.stacks, stack("s", *maps), code=201)
        self.await_stack("s")
        shrunk = stack("s", config_map("a", {"k": "2"}), maps[1])
        plan = self.plan(stack("other", config_map("x", {})), shrunk)
        self.assertEqual([(v["policy"], v["stack"][-2:]) for v in plan["violations"]],
                         [("noisy", "er"), ("deletions", "/s"), ("noisy", "/s")])  # fmt: skip
        self.assertEqual(plan["summary"]["refuse"], 1)
        self.edit(shrunk)
        self.assertEqual(self.await_stack("s", "PlanDenied")["message"],
                         "PlanPolicy 'deletions' denies the plan: too much")  # fmt: skip
        self.assertLessEqual(set("abcd"), self.names(self.maps))
        self.assertEqual(self.call("GET", f"{self.maps}/a")["data"], {"k": "1"})
        self.edit(stack("s", *maps[:3]))
        self.await_stack("s")
        # Deleting the Stack is a plan too, and an exception lifts the policy.
        self.assertEqual(self.plan(stacks=["s"], destroy=True)["summary"]["refuse"], 1)
        self.call("DELETE", f"{self.stacks}/s")
        self.await_stack("s", "PlanDenied")
        self.assertLessEqual(set("abc"), self.names(self.maps))
        self.exempt("teardown", "deletions", kinds=["Stack"], names=["s"])
        wait_for("the deletion", lambda: not self.names(self.stacks))

    def test_replacement_in_a_nested_stack_needs_one_approval(self):
        self.policy("databases", "!plan.changes.exists(c, c.action == 'replace' && c.name == 'db')",
                    action="RequireApproval", approvers=["ann"])  # fmt: skip
        self.create(f"{RBAC}/namespaces/{self.ns}/rolebindings", "approvers",
                    roleRef={"kind": "ClusterRole", "name": "tutti:approver"},
                    subjects=[{"kind": "User", "name": name} for name in ("ann", "bob")])

        def version(value):
            database = config_map("db", {"v": value})
            database["object"]["immutable"] = True
            return stack("s", {"name": "inner", "object": stack("inner", database)})

        def stored():
            return self.call("GET", f"{self.maps}/db")["data"]["v"]

        self.call("POST", self.stacks, version("1"), code=201)
        self.await_stack("s")
        self.assertEqual(self.plan(version("2"))["violations"][0]["action"], "RequireApproval")
        self.edit(version("2"))
        self.decide("s", "Approved", "bob", 403)
        rejected = self.decide("s", "Rejected", "ann")
        self.assertIn("ann rejected", self.await_stack("s", "PlanDenied")["message"])
        self.assertEqual(stored(), "1")
        self.edit(version("3"))
        self.await_stack("s", "AwaitingApproval")
        self.assertNotIn(rejected, self.names(self.approvals))
        server = self.cluster.leader()
        server.kill()
        server.start()
        self.decide("s", "Approved", "ann")
        self.await_stack("s")
        self.assertEqual((stored(), self.names(self.approvals)), ("3", set()))

    def test_approval_covers_unlisted_changes(self):
        self.policy("all", "false", action="RequireApproval", approvers=["ann"])
        listed = [config_map(f"a{i}", {}) for i in range(100)]
        last = config_map("z", {})
        self.call("POST", self.stacks, stack("s", *listed), code=201)

        def digest():
            name = self.await_stack("s", "AwaitingApproval")["message"].split()[-3]
            return self.call("GET", f"{self.approvals}/{name}")["spec"]["input"].get("digest")

        self.assertIsNone(digest())
        digests = set()
        for name in "xy":
            last["object"]["metadata"] = {"name": name}
            self.edit(stack("s", *listed, last))
            digests.add(digest())
        self.assertEqual(len(digests), 2)

    def test_forged_approval_is_discarded(self):
        self.policy("all", "false", action="RequireApproval", approvers=["ann"])
        self.call("POST", self.stacks, stack("s", config_map("a", {})), code=201)
        name = self.await_stack("s", "AwaitingApproval")["message"].split()[-3]
        genuine = self.call("GET", f"{self.approvals}/{name}")["spec"]
        self.install(f"{ADMISSION}/validatingadmissionpolicies", "hold", {
            "matchConstraints": {"resourceRules": [rule("approvals", "CREATE")]},
            "validations": [{"expression": "request.userInfo.username == 'admin'"}]})  # fmt: skip
        self.create(f"{ADMISSION}/validatingadmissionpolicybindings", "hold",
                    spec={"policyName": "hold", "validationActions": ["Deny"]})  # fmt: skip
        self.call("DELETE", f"{self.approvals}/{name}")
        self.assertIn("'hold'", self.await_stack("s", "PlanDenied")["message"])
        self.create(self.approvals, name, spec={**genuine, "assignees": ["admin"]})
        # The controller may already have discarded it.
        self.request("PATCH", f"{self.approvals}/{name}/status",
                     {"status": {"decision": "Approved"}})  # fmt: skip
        self.call("DELETE", f"{ADMISSION}/validatingadmissionpolicybindings/hold")
        self.call("PATCH", f"{self.stacks}/s", {"metadata": {"labels": {"wake": "up"}}})
        wait_for("the genuine Approval", lambda: self.request(
            "GET", f"{self.approvals}/{name}").json.get("spec") == genuine)  # fmt: skip
        self.assertNotIn("a", self.names(self.maps))

    def test_change_without_a_new_spec_is_checked_and_rollback_is_not(self):
        self.create(self.maps, "source", data={"v": "1"})
        copy = config_map("copy", {"v": "${ConfigMap/source:data.v}"})
        copy["object"]["immutable"] = True
        self.policy("keep", "plan.summary.replace + plan.summary.delete == 0")
        self.call("POST", self.stacks, stack("s", copy), code=201)
        self.await_stack("s")
        invalid = config_map("bad", {"v": "x"}, dependsOn=["new"])
        invalid["object"]["metadata"] = {"labels": {"a": "${new.data.v}"}}
        self.edit(stack("s", copy, config_map("new", {"v": "not a label"}), invalid))
        wait_for("the rollback", lambda: "failedGeneration" in self.call(
            "GET", f"{self.stacks}/s")["status"] and "new" not in self.names(self.maps))
        self.edit(stack("s", copy))
        self.await_stack("s")
        self.call("PATCH", f"{self.maps}/source", {"data": {"v": "2"}})
        self.call("PATCH", f"{self.stacks}/s", {"metadata": {"labels": {"wake": "up"}}})
        self.await_stack("s", "PlanDenied")
        self.assertEqual(self.call("GET", f"{self.maps}/copy")["data"], {"v": "1"})

    def change_source(self, value):
        self.call("PATCH", f"{self.maps}/source", {"data": {"v": value}})
        self.call("PATCH", f"{self.stacks}/s", {"metadata": {"labels": {"wake": value}}})

    def test_value_that_changes_after_the_check_is_checked_again(self):
        self.create(self.maps, "source", data={"v": "good"})
        self.policy("values", "!plan.changes.exists(c, c.fields.exists(f, f.?after.orValue('')"
                              " in ['bad', {'v': 'bad'}]))")  # fmt: skip
        self.policy("all", "false", action="RequireApproval")
        held = config_map("held", {"v": "${ConfigMap/gate:data.v}"})
        copy = config_map("copy", {"v": "${ConfigMap/source:data.v}"}, dependsOn=["held"])
        self.call("POST", self.stacks, stack("s", config_map("first", {}), held, copy), code=201)
        self.decide("s", "Approved")
        wait_for("the first change", lambda: "first" in self.names(self.maps))
        self.change_source("bad")
        self.create(self.maps, "gate", data={"v": "1"})
        self.await_stack("s", "PlanDenied")
        self.assertNotIn("copy", self.names(self.maps))
        self.change_source("fine")
        self.await_stack("s")  # without another Approval

    def test_rollback_does_not_exempt_later_changes(self):
        self.create(self.maps, "source", data={"v": "1"})
        copy = config_map("copy", {"v": "${ConfigMap/source:data.v}"})
        self.policy("keep", "plan.summary.update + plan.summary.delete == 0")
        self.call("POST", self.stacks, stack("s", copy), code=201)
        self.await_stack("s")
        invalid = config_map("bad", {"v": "x"}, dependsOn=["new"])
        invalid["object"]["metadata"] = {"labels": {"a": "${new.data.v}"}}
        self.edit(stack("s", copy, config_map("new", {"v": "not a label"}), invalid))
        wait_for("the rollback", lambda: "failedGeneration" in self.call(
            "GET", f"{self.stacks}/s")["status"] and "new" not in self.names(self.maps))
        self.change_source("2")
        wait_for("the denial", lambda: "denies" in str(self.call("GET", f"{self.stacks}/s")))
        self.assertEqual(self.call("GET", f"{self.maps}/copy")["data"], {"v": "1"})

    def test_tuttictl_reports_a_cost_limit(self):
        ctl = Ctl(self.cluster, [self.cluster.leader()])
        with open(f"{ROOT}/docs/guides/governance/policies.md", encoding="utf-8") as guide:
            examples = "---\n".join(re.findall(r"```yaml\n(.*?)```", guide.read(), re.S))
        examples = re.sub(r'expiresAt: ".*"', f'expiresAt: "{after(DAY_S)}"', examples)
        ctl.ok("apply", "--dry-run=server", "-f", "-", stdin=examples)
        price = {"provider": "cluster", "sku": "cpu", "unit": "CoreHour", "price": 1}
        memory = {**price, "sku": "memory", "unit": "GiBHour"}
        self.install("/apis/cost.tutti.dev/v1/pricebooks", "p",
                     {"currency": "USD", "prices": [price, memory]})  # fmt: skip
        self.policy("budget", "plan.cost.monthlyChange <= 100")
        web = deployment("web")
        spec = web["object"]["spec"]
        spec["replicas"] = 1
        spec["template"]["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1"}}
        words, manifest = ("-n", self.ns, "-f", "-"), json.dumps(stack("s", web))
        self.assertIn(f"Denied: budget (Stack {self.ns}/s): too much",
                      ctl.run("plan", *words, stdin=manifest).stdout)  # fmt: skip
        self.assertIn("PlanPolicy 'budget' denies the plan",
                      ctl.run("apply", "--wait", *words, stdin=manifest).stderr)  # fmt: skip
        self.request("POST", self.stacks, stack("s", web))
        self.await_stack("s", "PlanDenied")
        self.assertEqual(self.names(f"{self.apps}/deployments"), set())

    def test_deleted_policy_does_not_release_a_destructive_plan(self):
        self.policy("keep", "plan.summary.delete == 0")
        for name in "st":
            self.call("POST", self.stacks, stack(name, config_map(name, {})), code=201)
            self.await_stack(name)
        self.edit(stack("s", config_map("other", {})))
        self.call("DELETE", f"{self.stacks}/t")

        def await_both(reason):
            def is_stopped():
                self.assertLessEqual(set("st"), self.names(self.maps))
                return all(reason in str(self.call("GET", f"{self.stacks}/{n}")) for n in "st")

            wait_for(reason, is_stopped)

        await_both("PlanDenied")
        self.call("DELETE", f"{POLICY}/planpolicies/keep")
        await_both("AwaitingApproval")
        self.policy("keep", "plan.summary.delete == 0")
        await_both("PlanDenied")
        self.assertEqual(self.names(self.approvals), set())
        self.call("DELETE", f"{POLICY}/planpolicies/keep")
        self.edit(stack("s", config_map("unrelated", {})))
        self.decide("s", "Approved")
        self.exempt("teardown", "keep", kinds=["Stack"], names=["t"])
        wait_for("the deletions", lambda: not set("st") & self.names(self.maps))
        self.edit(stack("s", config_map("later", {})))
        self.await_stack("s")

    def test_rollback_ignores_the_revisions_of_a_deleted_stack(self):
        path = f"{self.stacks}/s"
        self.call("POST", self.stacks, stack("s", config_map("a", {})), code=201)
        self.await_stack("s")
        self.policy("keep", "false")  # stops the controller before it deletes the revisions
        finalizers = ["orphan", "infra.tutti.dev/resources", "example.com/hold"]
        self.call("PATCH", path, {"metadata": {"finalizers": finalizers}})
        self.call("DELETE", path)
        self.await_stack("s", "PlanDenied")
        wait_for("orphaned revisions",
                 lambda: "orphan" not in self.call("GET", path)["metadata"]["finalizers"])
        self.call("PATCH", path, {"metadata": {"finalizers": None}})
        self.call("POST", self.stacks, stack("s", config_map("b", {})), code=201)
        revision = self.call("GET", f"{self.stacks[:-1]}revisions/s-1")
        self.assertNotIn("ownerReferences", revision["metadata"])
        self.cluster.ctl("rollback", "s", "-n", self.ns, "--to-revision", "1", code=None)
        self.assertEqual(self.call("GET", path)["metadata"]["generation"], 1)

    def test_broken_policy_stops_stacks_until_it_is_deleted(self):
        self.create(f"{POLICY}/planpolicies", "p", 422, spec={"validations": [{"expression": "x"}]})
        self.policy("broken", "plan.typo == 1")
        self.call("POST", self.stacks, stack("s", config_map("a", {})), code=201)
        self.assertIn("no such key", self.await_stack("s", "PlanDenied")["message"])
        self.call("DELETE", f"{POLICY}/planpolicies/broken")
        self.await_stack("s")


class Deputies(Base):
    def setUp(self):
        super().setUp()
        self.create(f"{RBAC}/namespaces/{self.ns}/rolebindings", "edit",
                    roleRef={"kind": "ClusterRole", "name": "edit"},
                    subjects=[{"kind": "User", "name": "ann"}])  # fmt: skip

    def run_task(self, name, resource, parameters, user="ann"):
        """Runs a workflow with one task, and returns the Execution's final status."""
        return self.run_machine(machine(name, resource, parameters), user)

    def run_machine(self, manifest, user="ann"):
        name = manifest["metadata"]["name"]
        base = f"/apis/workflow.tutti.dev/v1/namespaces/{self.ns}"
        self.call("POST", f"{base}/statemachines", manifest, user, 201)
        execution = {"metadata": {"name": name}, "spec": {"stateMachine": name}}
        self.call("POST", f"{base}/executions", execution, user, 201)

        def status():
            return self.call("GET", f"{base}/executions/{name}").get("status", {})

        wait_for(f"{name} ends", lambda: "completionTime" in status())
        return status()

    def await_text(self, path, text):
        wait_for(f"{text} in {path}", lambda: text in self.request("GET", path).text)

    def test_policy_sees_the_identity_of_a_stack_or_workflow(self):
        self.validating("user", rule("configmaps"), "request.userInfo.username != 'ann'")
        self.assertEqual(self.run_task("a", "object:create", a_map("a"))["phase"], "Failed")
        status = self.run_task("b", "object:create", a_map("b"), "admin")
        self.assertEqual(status["phase"], "Succeeded")
        manifest = {"metadata": {"name": "s"},
                    "spec": {"resources": [{"name": "c", "object": a_map("c")}]}}  # fmt: skip
        self.call("POST", self.stacks, manifest, "ann", 201)
        self.assertIn("denied request", self.await_stack("s", "Failed")["message"])

    def test_rejection_does_not_quote_secret_values(self):
        def reject(name, quoted):
            self.validating(name, rule(name), "false", matchConditions=[
                {"name": "a", "expression": "object.metadata.name == 'quoted'"}
            ], validations=[{"expression": "false", "messageExpression": f"'<' + {quoted} + '>'"}])

        reject("secrets", "object.data.a + ' is ' + object.metadata.annotations.a")
        secret = {"apiVersion": "v1", "kind": "Secret", "stringData": {"a": "${parameters.a}"},
                  "metadata": {"name": "quoted", "annotations": {"a": "weak"}}}  # fmt: skip
        spec = {"parameterDefinitions": {"a": {"type": "string", "sensitive": True},
                                         "b": {"type": "string"}},
                "parameters": {"a": "hunter22", "b": "weak"},
                "resources": [{"name": "s", "object": secret}]}  # fmt: skip
        self.create(self.stacks, "s", spec=spec)
        self.assertIn("<(sensitive value) is weak>", self.await_stack("s", "Failed")["message"])
        reject("stacks", "object.spec.parameters.a + ' is ' + object.spec.parameters.b")
        status = self.create(self.stacks, "quoted", 422, spec=spec)
        self.assertIn("<(sensitive value) is weak>", status["message"])
        reject("deliveries", "object.spec.object.data.a")
        secret = {"apiVersion": "v1", "kind": "Secret", "data": {"a": "aHVudGVyMjI="},
                  "metadata": {"name": "s", "namespace": self.ns}}  # fmt: skip
        status = self.create(f"/apis/site.tutti.dev/v1/namespaces/{self.ns}/deliveries", "quoted",
                             422, spec={"resource": "secrets", "object": secret})  # fmt: skip
        self.assertIn("<(sensitive value)>", status["message"])

    def test_redaction_has_a_cost_limit(self):
        self.validating("echo", rule("secrets"), "false", matchConditions=[
            {"name": "a", "expression": "object.metadata.name == 'echo'"}
        ], validations=[{"expression": "false",
                         "messageExpression": "object.metadata.annotations.a"}])  # fmt: skip

        def rejection(message, values):
            secret = {"metadata": {"name": "echo", "annotations": {"a": message}},
                      "stringData": {f"k{i}": value for i, value in enumerate(values)}}  # fmt: skip
            path = f"/api/v1/namespaces/{self.ns}/secrets"
            return self.call("POST", path, secret, code=422)["message"]

        values = ["hunter22", "x" * 500000, *(f"{i:0256}" for i in range(100))]
        self.assertIn("<(sensitive value) and (sensitive value)...>",
                      rejection(f"<hunter22 and {'x' * 32}...>", values))  # fmt: skip
        self.assertIn("the message is omitted", rejection("a" * 20000, ["aaaa"] * 100))

    def test_policy_applies_to_deletions_by_controllers(self):
        for name in ("task", "pruned", "destroyed", "owned"):
            self.create(self.maps, name)
        only_admin = "request.userInfo.username == 'admin'"
        self.validating("keep", rule("configmaps", "DELETE"), only_admin)
        self.assertEqual(self.run_task("a", "object:delete", a_map("task"))["phase"], "Failed")
        for name in ("pruned", "destroyed"):
            resources = [{"name": "m", "adopt": True, "object": a_map(name)}]
            manifest = {"metadata": {"name": name}, "spec": {"resources": resources}}
            self.call("POST", self.stacks, manifest, "ann", 201)
            self.await_stack(name)
        self.call("PATCH", f"{self.stacks}/pruned", {"spec": {"resources": []}}, "ann")
        self.call("DELETE", f"{self.stacks}/destroyed", user="ann")
        self.call("PATCH", f"{self.maps}/owned", MISSING_OWNER, "ann")
        self.await_text(f"/api/v1/namespaces/{self.ns}/events", "DeletionBlocked")
        for name in ("pruned", "destroyed"):
            self.await_text(f"{self.stacks}/{name}", "denied request")
        for name in ("task", "pruned", "destroyed", "owned"):
            self.call("GET", f"{self.maps}/{name}")
        status = self.run_task("b", "object:delete", a_map("task"), "admin")
        self.assertEqual(status["phase"], "Succeeded")
        namespace = f"/api/v1/namespaces/{self.ns}"
        self.call("DELETE", namespace)
        self.await_text(namespace, "denied request")
        for name in ("pruned", "destroyed", "owned"):
            self.call("GET", f"{self.maps}/{name}")
        self.call("DELETE", f"{ADMISSION}/validatingadmissionpolicybindings/keep")
        wait_for("the deletion", lambda: self.request("GET", namespace).code == 404)

    def create_stack(self, names):
        resources = [{"name": name, "object": a_map(name)} for name in names]
        manifest = {"metadata": {"name": "s"}, "spec": {"resources": resources}}
        self.call("POST", self.stacks, manifest, "ann", 201)

    def costly_policy(self, operation):
        """Denies `operation` for the names in DENIED, unless the evaluation fails."""
        allows = "request.userInfo.username == 'admin' || !request.name.startsWith('denied')"
        self.validating("costly", rule("configmaps", operation), f"{COSTLY} && ({allows})",
                        failurePolicy="Ignore")  # fmt: skip

    def existing(self, names):
        found = {item["metadata"]["name"] for item in self.call("GET", self.maps)["items"]}
        return [name for name in names if name in found]

    def test_denied_creations_do_not_spend_the_budget_of_others(self):
        self.costly_policy("CREATE")
        self.create_stack(DENIED + ALLOWED)

        def failed():
            resources = self.call("GET", f"{self.stacks}/s").get("status", {}).get("resources", [])
            return sum(resource["step"] == "Failed" for resource in resources)

        wait_for("the allowed creations", lambda: self.existing(ALLOWED) == ALLOWED)
        self.assertEqual(self.existing(DENIED), [])
        wait_for("every denial is reported", lambda: failed() == len(DENIED))

    def test_denied_creations_do_not_hide_a_missing_namespace(self):
        self.validating("costly", rule("configmaps", "CREATE"),
                        f"{COSTLY} && !request.name.startsWith('denied')")  # fmt: skip
        resources = [{"name": name, "object": a_map(name)} for name in DENIED]
        resources.append({"name": "waiting", "object": a_map("waiting", namespace="missing")})
        self.create(self.stacks, "s", spec={"resources": resources})
        self.addCleanup(self.request, "DELETE", f"{self.stacks}/s")

        def messages(step):
            listed = self.call("GET", f"{self.stacks}/s").get("status", {}).get("resources", [])
            return [resource["message"] for resource in listed if resource["step"] == step]

        wait_for("every denial is reported", lambda: len(messages("Failed")) == len(DENIED))
        for _ in range(20):  # a message that alternates would make every pass write the status
            self.assertEqual(messages("Waiting"), ["for the namespace missing"])
            time.sleep(0.02)

    def test_tasks_of_a_workflow_do_not_spend_the_budget_of_others(self):
        def run(name, resource, names):
            branches = [{"StartAt": each, "States": {
                each: {"Type": "Task", "Resource": resource, "Parameters": a_map(each), "End": True,
                       "Catch": [{"ErrorEquals": ["States.ALL"], "Next": f"{each}-failed"}]},
                f"{each}-failed": {"Type": "Succeed"}}} for each in names]  # fmt: skip
            states = {"A": {"Type": "Parallel", "Branches": branches, "End": True}}
            spec = {"definition": json.dumps({"StartAt": "A", "States": states})}
            status = self.run_machine({"metadata": {"name": name}, "spec": spec})
            self.assertEqual(status["phase"], "Succeeded")

        allowed = [f"permitted-{i}" for i in range(12)]
        names = DENIED[:12] + allowed
        self.costly_policy("*")
        run("create", "object:create", names)
        self.assertEqual(self.existing(names), allowed)
        run("delete", "object:delete", allowed)
        self.assertEqual(self.existing(names), [])

    def test_denied_deletions_do_not_spend_the_budget_of_others(self):
        self.create_stack(DENIED + ALLOWED)
        self.await_stack("s")
        self.costly_policy("DELETE")
        self.call("DELETE", f"{self.stacks}/s")
        wait_for("the allowed deletions", lambda: not self.existing(ALLOWED))
        self.assertEqual(self.existing(DENIED), DENIED)
        self.assertIn('cannot delete as "ann"', self.await_stack("s", "Deleting")["message"])
        takeover = takeover_of(self.call("GET", f"{self.stacks}/s"))
        self.call("PATCH", f"{self.stacks}/s", takeover)
        wait_for("the deletion", lambda: self.request("GET", f"{self.stacks}/s").code == 404)
        self.assertEqual(self.existing(DENIED), [])

    def test_objects_of_a_collection_do_not_spend_the_budget_of_others(self):
        for name in [f"allowed-{i}" for i in range(24)] + ["denied"]:
            self.create(self.maps, name)
        self.costly_policy("DELETE")
        self.assertIn("denied request", self.request("DELETE", self.maps, user="ann").text)
        self.assertEqual(self.existing(["allowed-0", "denied"]), ["denied"])

    def test_denied_dependents_do_not_spend_the_budget_of_others(self):
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner",
                 "blockOwnerDeletion": True,
                 "uid": self.create(self.maps, "owner")["metadata"]["uid"]}  # fmt: skip
        for name in DENIED + ALLOWED:
            self.call("POST", self.maps, a_map(name, ownerReferences=[owner]), code=201)
        self.costly_policy("DELETE")
        self.request("DELETE", f"{self.maps}/owner?propagationPolicy=Foreground")

        def blocked():
            events = self.call("GET", f"/api/v1/namespaces/{self.ns}/events")["items"]
            return {e["involvedObject"]["name"] for e in events if e["reason"] == "DeletionBlocked"}

        wait_for("the allowed deletions", lambda: not self.existing(ALLOWED))
        wait_for("every verdict", lambda: blocked() >= set(self.existing(DENIED)))
        self.assertEqual(self.existing(DENIED), DENIED)
        self.call("DELETE", f"{ADMISSION}/validatingadmissionpolicybindings/costly")
        wait_for("the deletion", lambda: not self.existing(["owner", *DENIED]))


class Lockout(Base):
    def test_policies_that_reject_everything_can_be_lifted(self):
        everything = rule("*/*", "*")
        spec = deployment("web")["object"]["spec"]
        self.create(f"{self.apps}/deployments", "web", spec=spec)
        wait_for("its set", lambda: self.call("GET", f"{self.apps}/replicasets")["items"])
        self.create("/api/v1/namespaces", "doomed")
        self.create("/api/v1/namespaces/doomed/configmaps", "m")
        accounts = f"/api/v1/namespaces/{self.ns}/serviceaccounts"
        self.create(accounts, "ci")
        self.call("DELETE", "/api/v1/namespaces/doomed")
        self.validating("deny", everything, "false")
        self.mutating("crash", everything, put("/a/b/c", "1 / 0"))
        server = self.cluster.leader()
        server.kill()
        server.start()
        self.create(self.maps, "m", 403)
        self.call("DELETE", f"{self.apps}/deployments/web", code=422)
        self.call("POST", f"{accounts}/ci/token", {"spec": {}}, code=201)
        for name in ("deny", "crash"):
            self.exempt(name, name, namespaces=["*"])
        self.create(self.maps, "m")
        self.create("/api/v1/namespaces", "after")
        for name in ("deny", "crash"):
            self.call("DELETE", f"{POLICY}/policyexceptions/{name}")
        self.call("DELETE", f"{ADMISSION}/mutatingadmissionpolicies/crash")
        self.create(self.maps, "n", 422)
        self.call("DELETE", f"{ADMISSION}/validatingadmissionpolicybindings/deny")
        self.create(self.maps, "n")
        wait_for("the deletion",
                 lambda: self.request("GET", "/api/v1/namespaces/doomed").code == 404)


def setUpModule():
    Base.cluster = unittest.enterModuleContext(Cluster(1))
    for user in ("ann", "bob"):
        Base.cluster.issue("user", user)


if __name__ == "__main__":
    run_tests(__doc__)
