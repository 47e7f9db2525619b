#!/usr/bin/env python3
"""Tests `tuttictl policy test`, and the authorizer, type checking and cost limits of CEL.

Usage: policy_offline_test.py [unittest arguments]
"""
import json
import os
import subprocess
import tempfile
import unittest

from cluster import HANG_S, Cluster, programs, run_tests, wait_for
from policy_test import ADMISSION, RBAC, Base, exception, put
from stack_test import config_map, stack

MAPS = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"],
        "operations": ["CREATE", "UPDATE"]}  # fmt: skip
MAY_APPROVE = "!has(object.data.approved) || authorizer.requestResource.check('approve').allowed()"


def item(version, kind, name, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def data(name, **values):
    return item("v1", "ConfigMap", name, data=values)


def bound(kind, name, spec, binding):
    version = "admissionregistration.k8s.io/v1"
    return [item(version, kind, name, spec={"matchConstraints": {"resourceRules": [MAPS]}, **spec}),
            item(version, kind + "Binding", name, spec={"policyName": name, **binding})]


def validating(name, expression, action="Deny", **binding):
    return bound("ValidatingAdmissionPolicy", name, {"validations": [{"expression": expression}]},
                 {"validationActions": [action], **binding})  # fmt: skip


def grant(name, user, verbs):
    version = "rbac.authorization.k8s.io/v1"
    rules = [{"apiGroups": ["", "infra.tutti.dev"], "resources": ["*"], "verbs": verbs}]
    return [item(version, "Role", name, rules=rules),
            item(version, "RoleBinding", name, subjects=[{"kind": "User", "name": user}], roleRef={
                "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name})]


class Offline(unittest.TestCase):
    def run_command(self, policies, objects, *options, code=0):
        with tempfile.TemporaryDirectory() as directory:
            for name, items in (("p.yaml", policies), ("m.yaml", objects)):
                with open(f"{directory}/{name}", "w", encoding="utf-8") as handle:
                    handle.writelines(f"---\n{json.dumps(one)}\n" for one in items)
            done = subprocess.run(
                [f"{programs()}/tuttictl", "policy", "test", "-p", "p.yaml", "-f", "m.yaml",
                 *options], capture_output=True, text=True, timeout=HANG_S, cwd=directory,
                env=dict(os.environ, KUBECONFIG="/nonexistent"))  # fmt: skip
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def results(self, *arguments, code=0):
        report = json.loads(self.run_command(*arguments, "-o", "json", code=code).stdout)
        return {result["name"]: result for result in report["results"]}

    def test_every_violation_is_reported_with_its_location(self):
        policies = validating("one", "has(object.data.a)") + validating("two", "has(object.data.b)")
        done = self.run_command(policies, [data("good", a="", b=""), data("bad", c="")], code=2)
        self.assertEqual(done.stdout.splitlines(), [
            "pass  m.yaml:2  ConfigMap good",
            "fail  m.yaml:4  ConfigMap bad",
            "      one (Deny): failed expression: has(object.data.a)",
            "      two (Deny): failed expression: has(object.data.b)",
            "1 passed, 0 with warnings, 1 failed, 0 skipped"])  # fmt: skip

    def test_warnings_fail_on_request(self):
        policies = validating("p", "false", "Warn")
        self.assertEqual(self.results(policies, [data("m")])["m"]["result"], "warn")
        self.run_command(policies, [data("m")], "--fail-on", "warn", code=2)

    def test_mutations_precede_validations(self):
        policies = validating("p", "object.data.tag == 'set'") + bound(
            "MutatingAdmissionPolicy", "tag",
            {"reinvocationPolicy": "Never", "mutations": [put("/data/tag", "'set'")]}, {})
        self.assertEqual(self.results(policies, [data("m", a="")])["m"]["object"]["data"],
                         {"a": "", "tag": "set"})

    def test_exceptions_apply_until_they_expire(self):
        policies = validating("p", "false") + [
            {"apiVersion": "policy.tutti.dev/v1", "kind": "PolicyException",
             **exception(name, "p", seconds, namespaces=["default"], names=[name])}
            for name, seconds in (("current", 3600), ("expired", -3600))]  # fmt: skip
        results = self.results(policies, [data("current"), data("expired")], code=2)
        self.assertEqual(results["current"]["violations"][0]["action"], "Excepted")
        self.assertEqual([one["result"] for one in results.values()], ["pass", "fail"])

    def test_the_resources_of_stacks_are_checked(self):
        shop = stack("shop", config_map("a", {"k": "no"}), config_map("b", {"k": "yes"}),
                     config_map("c", {"k": "${b.metadata.uid}"}))
        results = self.results(validating("p", "object.data.k == 'yes'"), [shop], code=2)
        self.assertEqual({name: one["result"] for name, one in results.items()},
                         {"shop": "pass", "a": "fail", "b": "pass", "c": "pass"})
        self.assertIn("known after apply", results["c"]["notes"][0])

    def test_each_binding_has_its_own_parameters(self):
        policies = [data("a", k="a"), data("b", k="b")]
        for name, parameter in (("p1", "a"), ("p2", "a"), ("p3", "b")):
            policies += validating(name, "params.data.k == 'a'", paramRef={
                "name": parameter, "parameterNotFoundAction": "Deny"})
            policies[-2]["spec"]["paramKind"] = {"apiVersion": "v1", "kind": "ConfigMap"}
        results = self.results(policies + validating("p4", "params == null"), [data("m")], code=2)
        self.assertEqual([one["policy"] for one in results["m"]["violations"]], ["p3"])

    def test_namespaces_users_and_old_objects(self):
        production = item("v1", "Namespace", "shop")
        production["metadata"]["labels"] = {"tier": "production"}
        policies = validating("p", "false", matchResources={
            "namespaceSelector": {"matchLabels": {"tier": "production"}}})
        self.run_command(policies, [data("m")], "-n", "shop")
        self.run_command(policies, [data("m"), production], "-n", "shop", code=2)
        policies = validating("p", MAY_APPROVE) + grant("approver", "ann", ["approve"])
        self.run_command(policies, [data("m", approved="")], "--as", "ann")
        self.run_command(policies, [data("m", approved="")], "--as", "bob", code=2)
        policies = validating("p", "oldObject == null") + [data("old", k="1")]
        results = self.results(policies, [data("old", k="2"), data("new")], code=2)
        self.assertEqual([one["result"] for one in results.values()], ["fail", "pass"])

    def test_mistakes_do_not_pass(self):
        done = self.run_command(validating("p", "true")[:1], [data("m")], code=1)
        self.assertIn("no policy has a binding", done.stderr)
        done = self.run_command(validating("p", "1 +"), [data("m")], code=1)
        self.assertRegex(done.stderr, "p.yaml:2: .*compilation failed")
        done = self.run_command(validating("p", "!has(object.dat)"), [data("m")])
        self.assertIn("undefined field 'dat'", done.stderr)
        done = self.run_command(validating("p", "true"), [item("a.b/v1", "Widget", "w")], code=1)
        self.assertIn("m.yaml:2: the kind Widget in a.b/v1 is unknown", done.stderr)
        self.run_command(validating("p", "true"), [data("invalid", **{"a b": ""})], code=2)


class Server(Base):
    def test_the_authorizer_checks_the_writer_or_the_author_of_a_stack(self):
        self.validating("approval", MAPS, f"request.namespace != '{self.ns}' || {MAY_APPROVE}")
        common = ["get", "list", "watch", "create", "update", "patch", "delete"]
        for one in grant("a", "ann", common + ["approve"]) + grant("b", "bob", common):
            self.call("POST", f"{RBAC}/namespaces/{self.ns}/{one['kind'].lower()}s", one, code=201)
        for user, code in (("ann", 201), ("bob", 422)):
            wait_for("the role", lambda: self.request("GET", self.maps, user=user).code == 200)
            self.call("POST", self.maps, data(user, approved=""), user, code)
            self.call("POST", self.stacks, stack(user, config_map(f"{user}-m", {"approved": ""})),
                      user, 201)
        wait_for("the object", lambda: self.request("GET", f"{self.maps}/ann-m").code == 200)
        wait_for("the denial",
                 lambda: "denied request" in self.request("GET", f"{self.stacks}/bob").text)
        plan = self.call("POST", "/tutti/v1/plan", {
            "namespace": self.ns, "objects": [data("planned", approved="")]}, "ann")
        self.assertEqual(plan["changes"][0]["action"], "create")

    def test_type_errors_appear_in_the_status(self):
        path = f"{ADMISSION}/validatingadmissionpolicies"
        policy = validating("typed", "variables.name > 1")[0]
        policy["spec"]["variables"] = [{"name": "name", "expression": "object.metadata.name"}]
        response = self.request("POST", path, policy)
        warning, = response.json["status"]["typeChecking"]["expressionWarnings"]
        self.assertIn("applied to '(string, int)'", warning["warning"])
        self.assertEqual(warning["fieldRef"], "spec.validations[0].expression")
        fixed = self.call("PATCH", f"{path}/typed", {
            "spec": {"validations": [{"expression": "size(variables.name) > 1"}]}})
        self.assertEqual(fixed["status"], {"typeChecking": {}, "observedGeneration": 2})

    def test_rules_are_checked_and_estimated(self):
        def define(rule, **limits):
            names = {"type": "array", "items": {"type": "string", "maxLength": 64}, **limits,
                     "x-kubernetes-validations": [{"rule": rule}]}  # fmt: skip
            return self.request(
                "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All",
                {"metadata": {"name": "widgets.example.com"}, "spec": {
                    "group": "example.com", "scope": "Cluster",
                    "names": {"kind": "Widget", "plural": "widgets"},
                    "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                        "openAPIV3Schema": {"type": "object", "properties": {"names": names}}}}]}})

        unique = "self.all(a, self.exists_one(b, a == b))"
        self.assertIn("estimated rule cost exceeds budget", define(unique).text)
        self.assertEqual(define(unique, maxItems=100).code, 201)
        self.assertIn("no matching overload", define("self.all(a, a > 1)", maxItems=1).text)


def setUpModule():
    Base.cluster = unittest.enterModuleContext(Cluster(1))
    for user in ("ann", "bob"):
        Base.cluster.issue("user", user)


if __name__ == "__main__":
    run_tests(__doc__)
