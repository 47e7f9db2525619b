#!/usr/bin/env python3
"""Tests that Terraform provider resources are created once, repaired and deleted, even if the
provider or the server fails.

Usage: terraform_test.py [--seed N] [--long N] [unittest arguments]
"""
import concurrent.futures
import datetime
import json
import os
import re
import shutil
import tempfile
import time

from cluster import HANG_S, wait_for, write_profile
from terraform import GROUP, SECRET, TOKEN, ProvidersTest, processes, run


class Providers(ProvidersTest):
    def test_replacement_by_a_provider_waits_for_approval(self):
        policies = "/apis/policy.tutti.dev/v1/planpolicies"
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        approvals = "/apis/workflow.tutti.dev/v1/namespaces/default/approvals"
        merge = {"Content-Type": "application/merge-patch+json"}
        self.cluster.call("POST", policies, {"metadata": {"name": "keep"}, "spec": {
            "action": "RequireApproval",
            "validations": [{"expression": "plan.summary.replace == 0"}]}}, codes=(201,))
        self.addCleanup(self.cluster.call, "DELETE", f"{policies}/keep")

        def manifest(name):
            spec = {"provider": "fixture", "replace": "WhenNeeded",
                    "arguments": {"name": name, "content": "data"}}  # fmt: skip
            file = {"apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile", "spec": spec}
            return {"metadata": {"name": "gated"},
                    "spec": {"resources": [{"name": "gated", "object": file}]}}  # fmt: skip

        def is_ready():
            found = self.cluster.call("GET", f"{stacks}/gated")
            ready = found.get("status", {}).get("lastReadyGeneration")
            return ready == found["metadata"]["generation"]

        self.cluster.call("POST", stacks, manifest("gated-1"), codes=(201,))
        wait_for("it is ready", is_ready)
        self.cluster.call("PATCH", f"{stacks}/gated", manifest("gated-2"), merge)
        approval, = wait_for("an Approval", lambda: self.cluster.call("GET", approvals)["items"])
        self.assertEqual((self.read("gated-1"), self.read("gated-2")), ("data", None))
        self.cluster.call("PATCH", f"{approvals}/{approval['metadata']['name']}/status",
                          {"status": {"decision": "Approved"}}, merge)  # fmt: skip
        wait_for("it is ready again", is_ready)
        self.assertEqual((self.read("gated-1"), self.read("gated-2")), (None, "data"))
        self.cluster.call("DELETE", f"{stacks}/gated")
        wait_for("it is deleted", lambda: not self.cluster.call("GET", stacks)["items"])

    def test_a_full_namespace_stores_no_more_results_but_deletes_its_resources(self):
        """Results are exempt from the store's limits, so their calls must not start."""
        namespace = "/api/v1/namespaces/full"
        files = f"{GROUP.removesuffix('default')}full/fixturefiles"

        def error_count():
            with self.cluster.client() as client:
                text = client.call("GET", "/metrics").text
            return int(re.search(r'_errors_total{class="terraform"} (\d+)', text)[1])

        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "full"}},
                          codes=(201,))  # fmt: skip
        self.provide("fixture", ["fixture_file"], "full", namespaces=["full"],
                     configuration={"folder": self.files}, secrets=[TOKEN])  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", "/apis/infra.tutti.dev/v1/providers/full")
        self.cluster.call("POST", files, {
            "apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile",
            "metadata": {"name": "full"},
            "spec": {"provider": "full", "arguments": {"name": "full", "content": "one"}},
        }, codes=(201,))  # fmt: skip
        wait_for("it is ready", lambda: "Synced" in str(self.cluster.call("GET", f"{files}/full")))
        for index in range(4):
            self.cluster.call("POST", f"{namespace}/configmaps", {
                "metadata": {"name": f"large-{index}"}, "data": {"text": "x" * 900000}},
                codes=(201,))  # fmt: skip
        before = error_count()
        limit = {"metadata": {"annotations": {"tutti.dev/store-limit": "1Mi"}}}
        self.cluster.call("PATCH", namespace, limit,
                          {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("a refresh fails", lambda: error_count() > before)
        self.cluster.call("DELETE", f"{files}/full")
        wait_for("it is deleted", lambda: not self.cluster.call("GET", files)["items"])
        self.assertIsNone(self.read("full"))
        self.cluster.call("DELETE", namespace)

    def test_a_kind_with_objects_cannot_be_deleted(self):
        path = self.make("FixtureFile", "kept", {"name": "kept", "content": "data"})
        self.wait_ready(path)
        self.cluster.call("DELETE", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"
                          "fixturefiles.terraform.tutti.dev", codes=(409,))  # fmt: skip
        self.assertEqual(self.read("kept"), "data")
        self.remove(path)

    def test_a_wrong_resource_name_does_not_block_the_others(self):
        path = "/apis/infra.tutti.dev/v1/providers/typo"

        def conditions():
            found = self.cluster.call("GET", path)["status"].get("conditions", [])
            return {each["type"]: (each["status"], each["message"]) for each in found}

        self.provide("time", ["time_statik", "time_static"], "typo")
        wait_for("the error is reported", lambda: conditions().get("KindsReady") == (
            "False", "the provider has no type time_statik"))  # fmt: skip
        self.assertEqual(conditions()["Ready"][0], "True")
        wait_for("the other is there", lambda: self.call(
            "GET", "timestatics", codes=(200, 404))["kind"] != "Status")  # fmt: skip
        self.cluster.call("PATCH", path, {"spec": {"resources": ["time_static"]}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("all is well", lambda: conditions()["KindsReady"][0] == "True")
        self.cluster.call("DELETE", path)

    def test_a_kind_changes_only_after_the_new_provider_returns_its_schema(self):
        path = "/apis/infra.tutti.dev/v1/providers/upgraded"
        kind = ("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"
                "timesleeps.terraform.tutti.dev")  # fmt: skip
        self.provide("time", ["time_sleep"], "upgraded")
        wait_for("its kind is there", lambda: self.cluster.call(
            "GET", kind, codes=(200, 404))["kind"] != "Status")  # fmt: skip
        before = self.cluster.call("GET", kind)
        self.cluster.call("PATCH", path, {"spec": {"sha256": "0" * 64}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("there is no such program", lambda: "has the SHA-256" in str(
            self.cluster.call("GET", path)["status"]))  # fmt: skip
        self.assertEqual(self.cluster.call("GET", kind)["metadata"]["annotations"],
                         before["metadata"]["annotations"])  # fmt: skip
        self.cluster.call("DELETE", path)
        self.cluster.call("DELETE", kind)

    def test_a_resource_is_created_repaired_changed_replaced_and_deleted(self):
        path = self.make("FixtureFile", "life", {
            "name": "life", "content": "one", "ratio": 0.1, "on": True, "tags": {"a": "b"},
            "groups": ["y", "x"], "extra": {"any": [1, "thing"]}, "owner": {"name": "me"},
            "disk": [{"size": 2}, {"size": 1}]})  # fmt: skip
        self.wait_ready(path)
        self.assertEqual(self.status(path)["attributes"], {
            "id": "life", "name": "life", "content": "one", "length": 3, "ratio": 0.1, "on": True,
            "tags": {"a": "b"}, "groups": ["x", "y"], "extra": {"any": [1, "thing"]},
            "owner": {"name": "me"},
            "disk": [{"path": "/dev/1", "size": 1}, {"path": "/dev/2", "size": 2}]})  # fmt: skip
        self.write("life", "changed externally")
        wait_for("it is changed back", lambda: self.read("life") == "one")
        os.unlink(f"{self.files}/life")
        wait_for("it is recreated", lambda: self.read("life") == "one")
        self.change(path, driftPolicy="Report")

        def is_known():
            item = self.call("GET", path)
            return item["status"].get("appliedGeneration") == item["metadata"]["generation"]

        wait_for("its policy is known", is_known)
        self.write("life", "changed externally")
        self.wait_ready(path, ("False", "Drifted"))
        self.assertEqual(self.cluster.drift()["FixtureFile/life"]["content"], (None, None))
        self.assertEqual(self.read("life"), "changed externally")
        self.change(path, arguments={"content": "two"})
        wait_for("it is changed", lambda: self.read("life") == "two")
        data = self.make("DataFixtureFile", "lookup", {"name": "life"})
        self.wait_ready(data)
        self.assertEqual(self.status(data)["attributes"]["content"], "two")
        self.change(path, arguments={"name": "other"})
        self.wait_ready(path, ("False", "NeedsReplacement"))
        self.assertEqual((self.read("life"), self.read("other")), ("two", None))
        self.change(path, replace="WhenNeeded")
        wait_for("it is replaced", lambda: self.read("other") == "two")
        self.assertIsNone(self.read("life"))
        self.remove(data)
        self.remove(path)
        self.assertIsNone(self.read("other"))

    def test_a_schedule_sets_an_argument_without_changing_the_spec(self):
        schedules = "/apis/cost.tutti.dev/v1/namespaces/default/schedules"
        self.remove_tenants()  # for them, `content` would not count as a stop
        later = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(hours=6)
        path = self.make("FixtureFile", "night", {"name": "night", "content": "on"},
                         driftPolicy="Report", replace="WhenNeeded")  # fmt: skip
        self.wait_ready(path)

        def schedule(name, argument, window):
            field = {"kind": "FixtureFile", "path": argument, "running": "on", "stopped": "off"}
            self.cluster.call("POST", schedules, {
                "apiVersion": "cost.tutti.dev/v1", "kind": "Schedule", "metadata": {"name": name},
                "spec": {"timeZone": "UTC", "windows": [window], "targets": [
                    {"providerField": field, "selector": {"matchLabels": {"night": "off"}}}]},
            }, codes=(201,))  # fmt: skip

        def state():
            found = self.cluster.call("GET", f"{schedules}/closed")["status"].get("instances", [])
            return [(each["name"], each["state"]) for each in found]

        self.cluster.call("PATCH", f"{GROUP}/{path}", {"metadata": {"labels": {"night": "off"}}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        self.cluster.call("POST", "/apis/cost.tutti.dev/v1/pricebooks", {
            "apiVersion": "cost.tutti.dev/v1", "kind": "PriceBook", "metadata": {"name": "files"},
            "spec": {"prices": [{"provider": "fixture", "sku": "FixtureFile", "price": 1000}]},
        }, codes=(201,))  # fmt: skip
        closed = {"start": f"{later:%H}:00", "end": f"{later:%H}:30"}
        schedule("closed", "content", closed)
        wait_for("it is stopped", lambda: state() == [("night", "Stopped")])
        self.assertEqual(self.read("night"), "off")
        self.assertEqual(self.call("GET", path)["spec"]["arguments"]["content"], "on")
        self.wait_ready(path)
        wait_for("the ledger books the saving", lambda: any(
            row["decision"] == "Schedule/closed" and row["baselineSeconds"] > row["runningSeconds"]
            for row in self.cluster.call("GET", "/tutti/v1/cost?view=savings")["groups"]))
        self.cluster.ctl("wake", "fixturefile/night")
        wait_for("the override wins", lambda: self.read("night") == "on")
        self.assertRegex(self.cluster.ctl("why", "fixturefile/night", code=None),
                         "wins: +Override .*\n +loses: Schedule")
        self.cluster.ctl("wake", "fixturefile/night", "--clear")
        wait_for("the override ends", lambda: self.read("night") == "off")
        schedule("open", "content", {"start": "00:00", "end": "24:00"})
        wait_for("the open window wins", lambda: self.read("night") == "on")
        budgets = schedules.replace("schedules", "budgets")
        self.cluster.call("POST", budgets, {
            "apiVersion": "cost.tutti.dev/v1", "kind": "Budget", "metadata": {"name": "spent"},
            "spec": {"amount": 0.000001, "targets": [
                {"selector": {"matchLabels": {"night": "off"}}}]}}, codes=(201,))  # fmt: skip
        wait_for("the Budget wins", lambda: self.read("night") == "off")
        self.cluster.call("DELETE", f"{budgets}/spent")
        wait_for("the Budget's stop ends", lambda: self.read("night") == "on")
        self.cluster.call("DELETE", f"{schedules}/open")
        wait_for("it is stopped again", lambda: self.read("night") == "off")
        self.cluster.call("DELETE", f"{schedules}/closed")
        wait_for("the spec applies again", lambda: self.read("night") == "on")
        schedule("closed", "name", closed)  # a stop that would replace it
        self.wait_ready(path, ("False", "NeedsReplacement"))
        self.assertEqual((self.read("night"), self.read("off")), ("on", None))
        self.cluster.call("DELETE", f"{schedules}/closed")
        self.wait_ready(path)
        self.cluster.call("DELETE", "/apis/cost.tutti.dev/v1/pricebooks/files")
        self.remove(path)

    def test_a_schedule_cannot_set_an_argument_that_a_policy_denies(self):
        schedules = "/apis/cost.tutti.dev/v1/namespaces/default/schedules"
        admission = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
        rule = {"apiGroups": ["terraform.tutti.dev"], "apiVersions": ["*"],
                "operations": ["CREATE", "UPDATE"], "resources": ["fixturefiles"]}  # fmt: skip
        path = self.make("FixtureFile", "acl", {"name": "acl", "content": "private"})
        self.wait_ready(path)

        def create(collection, spec):
            body = {"metadata": {"name": "acl"}, "spec": spec}
            self.cluster.call("POST", collection, body, codes=(201,))
            self.addCleanup(self.cluster.call, "DELETE", f"{collection}/acl", codes=(200, 404))

        def targets(value):
            return [{"providerField": {"kind": "FixtureFile", "path": "content", "running": value,
                                       "stopped": "off"}}]  # fmt: skip

        def rejections():
            events = self.cluster.call("GET", "/api/v1/namespaces/default/events")["items"]
            return [each["message"] for each in events if each["reason"] == "ScheduleRejected"]

        create(f"{admission}ies", {"matchConstraints": {"resourceRules": [rule]}, "validations": [
            {"expression": "object.spec.arguments.content != 'public'", "message": "not public"}]})
        create(f"{admission}ybindings", {"policyName": "acl", "validationActions": ["Deny"]})
        create(schedules, {"timeZone": "UTC", "windows": [{"start": "00:00", "end": "24:00"}],
                           "targets": targets("public")})  # fmt: skip
        wait_for("the argument is used or rejected",
                 lambda: rejections() or self.read("acl") == "public")  # fmt: skip
        self.assertEqual(self.read("acl"), "private")
        self.assertIn("not public", rejections()[0])
        self.cluster.call("PATCH", f"{schedules}/acl", {"spec": {"targets": targets("shared")}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("a permitted value is used", lambda: self.read("acl") == "shared")
        self.remove(path)

    def test_a_plan_reports_replacements(self):
        path = self.make("FixtureFile", "planned", {"name": "planned", "content": "one"})
        self.wait_ready(path)
        renamed = {"name": "renamed", "content": "one"}
        self.assertEqual(self.plan("FixtureFile", "planned", {"name": "planned", "content": "two"}),
                         ("update", ""))  # fmt: skip
        self.assertEqual(self.plan("FixtureFile", "planned", renamed, replace="WhenNeeded"),
                         ("replace", "spec.arguments.name"))  # fmt: skip
        action, why = self.plan("FixtureFile", "planned", renamed)
        self.assertEqual(action, "update")
        self.assertIn("spec.arguments.name cannot be changed in place", why)
        self.assertEqual(self.read("planned"), "one")
        self.remove(path)

    def test_a_plan_reports_rejected_arguments(self):
        self.assertEqual(self.plan("TimeOffset", "fine", {"offset_days": 1}), ("create", ""))
        action, why = self.plan("TimeOffset", "wrong", {})
        self.assertEqual(action, "refuse")
        self.assertIn("At least one of these attributes", why)

    def test_a_plan_passes_unknown_values(self):
        def part(name, arguments):
            return {"name": name, "object": {
                "apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile",
                "spec": {"provider": "fixture", "arguments": arguments}}}  # fmt: skip

        with open(f"{self.files}/plans", "w", encoding="ascii"):
            pass
        stack = {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": "later"},
                 "spec": {"resources": [
                     part("first", {"name": "first", "content": "one"}),
                     part("second", {"name": "second", "content": "${first.status.attributes.id}"}),
                 ]}}  # fmt: skip
        response = self.cluster.call("POST", "/tutti/v1/plan", {"objects": [stack]})
        self.assertEqual([(change["action"], change.get("why")) for change in response["changes"]],
                         [("create", None)] * 3)  # fmt: skip
        with open(f"{self.files}/plans", encoding="utf-8") as file:
            configs = {line["config"]["name"]: line["config"] for line in map(json.loads, file)}
        os.unlink(f"{self.files}/plans")
        self.assertEqual(configs["second"]["content"], ["unknown"])

    def test_existing_resource_is_imported_and_retained(self):
        self.write("old", "theirs")
        path = self.make("FixtureFile", "old", {"name": "old", "content": "theirs"},
                         **{"import": "old", "deletionPolicy": "Retain"})  # fmt: skip
        self.wait_ready(path)
        self.assertIsNone(self.read("old.made"))
        self.remove(path)
        self.assertEqual(self.read("old"), "theirs")

    def test_imported_resource_can_be_replaced(self):
        self.write("before", "theirs")
        path = self.make("FixtureFile", "after", {"name": "after", "content": "ours"},
                         **{"import": "before", "replace": "WhenNeeded"})  # fmt: skip
        self.wait_ready(path)
        self.assertEqual((self.read("before"), self.read("after")), (None, "ours"))
        self.remove(path)

    def test_resource_is_imported_from_terraform_attributes(self):
        self.write("known", "theirs")
        attributes = {"id": "known", "name": "known", "content": "theirs", "length": 6}
        self.cluster.call("POST", "/api/v1/namespaces/default/secrets", {
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "known"},
            "stringData": {"attributes": json.dumps(attributes), "schema_version": "1"},
        }, codes=(201,))  # fmt: skip
        path = self.make("FixtureFile", "known", None, importSecret="known")
        self.wait_ready(path)
        self.assertEqual(self.call("GET", path)["spec"]["arguments"],
                         {"name": "known", "content": "theirs"})  # fmt: skip
        self.assertIsNone(self.read("known.made"))
        self.remove(path)
        self.assertIsNone(self.read("known"))

    def test_a_project_is_imported_without_changes(self):
        self.write("page", "costs ${5}")
        before = os.stat(f"{self.files}/page").st_mtime_ns
        attributes = {"id": "page", "name": "page", "content": "costs ${5}", "length": 10,
                      "secret": SECRET, "on": False, "ratio": None,
                      "extra": {"type": ["object", {"a": "string"}], "value": {"a": "b"}},
                      "disk": [{"size": 1, "path": "/dev/1"}]}  # fmt: skip
        instance = {"schema_version": 1, "attributes": attributes,
                    "sensitive_attributes": [[{"type": "get_attr", "value": "secret"}]],
                    }  # fmt: skip
        resource = {"mode": "managed", "type": "fixture_file", "name": "page",
                    "instances": [instance]}  # fmt: skip
        path = f"{self.cluster.dir}/project.tfstate"
        with open(path, "w", encoding="ascii") as file:
            json.dump({"version": 4, "resources": [resource]}, file)
        self.cluster.ctl("import", path, "-o", f"{path}.yaml")
        self.cluster.ctl("apply", "-f", f"{path}.yaml", "--wait")
        self.wait_ready("fixturefiles/page")
        self.assertEqual(os.stat(f"{self.files}/page").st_mtime_ns, before)
        self.assertIsNone(self.read("page.made"))
        self.assertNotIn(SECRET, str(self.call("GET", "fixturefiles/page")))
        self.cluster.call("DELETE", "/apis/infra.tutti.dev/v1/namespaces/default/stacks/project")
        wait_for("it goes with its stack", lambda: self.read("page") is None)

    def test_a_provider_does_not_touch_another_providers_resources(self):
        path = self.make("FixtureFile", "mine", {"name": "mine", "content": "mine"})
        self.wait_ready(path)
        with tempfile.TemporaryDirectory(prefix="tutti-files-") as folder:
            with open(f"{folder}/mine", "w", encoding="ascii") as file:
                file.write("theirs")
            self.provide("fixture", [], "theirs", configuration={"folder": folder},
                         secrets=[TOKEN])  # fmt: skip
            self.change(path, provider="theirs")
            self.wait_ready(path, ("False", "ProviderNotReady"))
            self.cluster.call("PATCH", "/apis/infra.tutti.dev/v1/providers/theirs",
                              {"spec": {"namespaces": ["theirs"]}},
                              headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
            self.remove(path)
            self.assertIsNone(self.read("mine"))
            with open(f"{folder}/mine", encoding="ascii") as file:
                self.assertEqual(file.read(), "theirs")
        self.cluster.call("DELETE", "/apis/infra.tutti.dev/v1/providers/theirs")

    def test_a_provider_serves_only_its_listed_types(self):
        provider = "/apis/infra.tutti.dev/v1/providers/narrow"
        self.provide("fixture", ["data.fixture_file"], "narrow",
                     configuration={"folder": self.files}, secrets=[TOKEN])  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", provider)
        path = self.make("FixtureFile", "unlisted", {"name": "unlisted", "content": "one"},
                         provider="narrow")  # fmt: skip
        wait_for("it is rejected", lambda: self.read("unlisted")
                 or "does not list this type" in str(self.status(path)))  # fmt: skip
        self.assertIsNone(self.read("unlisted"))
        for types, reason in [(["fixture_file"], ("True", "Synced")),
                              (["fixture_shape"], ("False", "ProviderNotReady"))]:  # fmt: skip
            self.cluster.call("PATCH", provider, {"spec": {"resources": types}},
                              headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
            self.wait_ready(path, reason)
        self.remove(path)
        self.assertIsNone(self.read("unlisted"))

    def test_secret_arguments_are_never_exposed(self):
        path = self.make("FixtureFile", "secret", {"name": "secret", "content": "open"},
                         argumentSecrets=[{"argument": "secret", "secret": "hidden",
                                           "key": "word"}])  # fmt: skip
        self.wait_ready(path)
        self.assertNotIn(SECRET, str(self.call("GET", path)))
        for folder, _, names in os.walk(self.cluster.leader().data_dir):
            for name in names:
                with open(f"{folder}/{name}", "rb") as stored:
                    self.assertNotIn(SECRET.encode(), stored.read(), name)
        self.remove(path)

    def test_secrets_of_previews_are_audited(self):
        self.cluster.call("POST", "/api/v1/namespaces/default/secrets", {
            "metadata": {"name": "previewed"}, "stringData": {"word": SECRET}},
            codes=(201,))  # fmt: skip
        action, _ = self.plan("FixtureFile", "previewed", {"name": "previewed", "content": "open"},
                              argumentSecrets=[{"argument": "secret", "secret": "previewed",
                                                "key": "word"}])  # fmt: skip
        self.assertEqual(action, "create")
        for name in ("previewed", "hidden"):  # of the argument and of the Provider
            self.assertRegex(self.cluster.ctl("audit", f"secret/{name}", "--user", "admin"),
                             "admin +get .*passed to a provider")

    def test_the_service_accounts_of_a_namespace_share_half_of_the_plans(self):
        accounts = "/api/v1/namespaces/default/serviceaccounts"
        rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
        tokens = []
        for name in ("planner-1", "planner-2"):
            self.cluster.call("POST", accounts, {"metadata": {"name": name}}, codes=(201,))
            self.cluster.call("POST", f"{rbac}/rolebindings", {
                "metadata": {"name": name}, "roleRef": {"kind": "ClusterRole", "name": "edit"},
                "subjects": [{"kind": "ServiceAccount", "name": name}]}, codes=(201,))  # fmt: skip
            tokens.append(self.cluster.call("POST", f"{accounts}/{name}/token", {"spec": {}},
                                            codes=(201,))["status"]["token"])  # fmt: skip
        body = {"objects": [{
            "apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile",
            "metadata": {"name": "held"},
            "spec": {"provider": "fixture", "arguments": {"name": "held", "content": "one"}},
        }]}  # fmt: skip

        def is_rejected(index):
            headers = {"Authorization": f"Bearer {tokens[index % 2]}"}
            with self.cluster.client(user="") as client:
                while True:
                    response = client.call("POST", "/tutti/v1/plan?timeout=300s", body, headers)
                    if "CPU time" not in response.text:
                        return "too many plans" in response.text
                    time.sleep(0.2)

        os.mkfifo(f"{self.files}/plans")  # the provider blocks until there is a reader
        with concurrent.futures.ThreadPoolExecutor(17) as pool:
            plans = [pool.submit(is_rejected, index) for index in range(17)]
            done, _ = concurrent.futures.wait(plans, HANG_S, concurrent.futures.FIRST_COMPLETED)
            reader = os.open(f"{self.files}/plans", os.O_RDWR)
            self.addCleanup(os.close, reader)
            os.unlink(f"{self.files}/plans")
        self.assertEqual([plan.result() for plan in done], [True])

    def plan_computed(self, entry, user="admin", **stack_spec):
        """Plans a resource with an unknown argument, whose argumentSecrets an expression computes.
        Returns the plan's note and the requests that the provider received.
        """
        def part(name, content, **spec):
            return {"name": name, "object": {
                "apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile",
                "spec": {"provider": "fixture", "arguments": {"name": name, "content": content},
                         **spec}}}  # fmt: skip

        entries = json.dumps([{"argument": "secret", "key": "word", **entry}])
        stack = {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": "later"},
                 "spec": {**stack_spec, "resources": [
                     {"name": "list", "object": {"apiVersion": "v1", "kind": "ConfigMap",
                                                 "data": {"text": entries}}},
                     part("first", "one"),
                     part("second", "${first.status.attributes.id}",
                          argumentSecrets="${jsondecode(list.data.text)}")]}}  # fmt: skip
        self.write("plans", "")
        with self.cluster.pooled_client(user=user) as client:
            changes = client.call("POST", "/tutti/v1/plan", {"objects": [stack]}).json["changes"]
        requests = self.read("plans")
        os.unlink(f"{self.files}/plans")
        self.assertEqual([change["action"] for change in changes], ["create"] * 4, changes)
        return changes[-1].get("why", ""), requests

    def test_a_preview_reads_no_secret_of_another_namespace(self):
        self.cluster.call("POST", "/api/v1/namespaces/kube-system/secrets", {
            "metadata": {"name": "hidden"}, "stringData": {"word": "foreign"}}, codes=(201,))
        _, requests = self.plan_computed({"namespace": "kube-system", "secret": "hidden"})
        self.assertNotIn("foreign", requests)
        self.assertIn(SECRET, requests)

    def test_a_preview_reads_only_secrets_that_the_stacks_identity_may_get(self):
        rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
        self.cluster.issue("user", "ann")
        self.cluster.call("POST", f"{rbac}/roles", {"metadata": {"name": "planner"}, "rules": [{
            "apiGroups": ["*"], "verbs": ["*"],
            "resources": ["stacks", "fixturefiles", "configmaps", "serviceaccounts"]}]},
            codes=(201,))  # fmt: skip
        for kind, role, subject in (
            ("Role", "planner", {"kind": "User", "name": "ann"}),
            ("ClusterRole", "edit", {"kind": "ServiceAccount", "name": "deployer"}),
        ):
            self.cluster.call("POST", f"{rbac}/rolebindings", {
                "metadata": {"name": role}, "roleRef": {"kind": kind, "name": role},
                "subjects": [subject]}, codes=(201,))  # fmt: skip
        why, requests = self.plan_computed({"secret": "hidden"}, "ann")
        self.assertNotIn(SECRET, requests)
        self.assertIn('permission to get secrets "hidden"', why)
        _, requests = self.plan_computed({"secret": "hidden"}, "ann", serviceAccountName="deployer")
        self.assertIn(SECRET, requests)

    def test_redaction_does_not_confirm_a_part_of_the_providers_secret(self):
        arguments = {"name": "guess", "content": "one"}
        for guess, shown in (("open ses", "open ses"), ("open sesame", "(sensitive value)")):
            _, why = self.plan("FixtureFile", "guess", arguments, **{"import": guess})
            self.assertIn(f"has the ID {shown}", why)

    def test_resource_is_deleted_after_its_secret(self):
        secrets = "/api/v1/namespaces/default/secrets"
        self.cluster.call("POST", secrets, {
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "brief"},
            "stringData": {"word": SECRET}}, codes=(201,))  # fmt: skip
        path = self.make("FixtureFile", "brief", {"name": "brief", "content": "open"},
                         argumentSecrets=[{"argument": "secret", "secret": "brief",
                                           "key": "word"}])  # fmt: skip
        self.wait_ready(path)
        self.cluster.call("DELETE", f"{secrets}/brief")
        self.remove(path)
        self.assertIsNone(self.read("brief"))

    def test_resource_with_oversized_state_is_not_created(self):
        path = self.make("FixtureFile", "large", {"name": "large", "content": "x" * 150000})
        self.wait_ready(path, ("False", "Failed"))
        self.assertIsNone(self.read("large.made"))
        self.remove(path)

    def test_a_failure_is_reported_with_the_providers_message(self):
        path = self.make("TimeOffset", "wrong", {})
        self.wait_ready(path, ("False", "Failed"))
        self.assertIn("At least one of these attributes", str(self.status(path)["conditions"]))
        self.remove(path)
        half = self.make("FixtureFile", "half", {"name": "half", "content": "half"})
        wait_for("the error is reported", lambda: "Half done" in str(self.status(half)))
        self.remove(half)  # a partially created resource is tracked and deleted
        self.assertIsNone(self.read("half"))

    def test_a_long_diagnostic_is_complete(self):
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        for size in (5000, 30000):
            arguments = {"name": "n" * size, "content": "x"}
            self.cluster.call("POST", stacks, {
                "apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": "long"},
                "spec": {"resources": [{"name": "file", "object": {
                    "apiVersion": "terraform.tutti.dev/v1", "kind": "FixtureFile",
                    "spec": {"provider": "fixture", "arguments": arguments}}}]}},
                codes=(201,))  # fmt: skip

            def conditions():
                return str(self.cluster.call("GET", f"{stacks}/long")["status"].get("conditions"))

            wait_for("the error is reported", lambda: "Not written" in conditions())
            self.assertRegex(conditions(), f"/n{{{size}}}[^ ]*: file name too long")
            self.cluster.call("DELETE", f"{stacks}/long")
            wait_for("the Stack is deleted", lambda: not self.cluster.call("GET", stacks)["items"])

    def test_partially_created_resource_is_not_ready(self):
        path = self.make("FixtureFile", "part", {"name": "part", "content": "half"})
        wait_for("the error is reported", lambda: "Half done" in str(self.status(path)))
        self.change(path, arguments={"content": "whole"})
        self.wait_ready(path, ("False", "NeedsReplacement"))
        self.assertIn("Half done", str(self.status(path)["conditions"]))
        self.change(path, replace="WhenNeeded")
        self.wait_ready(path)
        self.assertEqual((self.read("part"), self.read("part.made")), ("whole", "made\nmade\n"))
        self.remove(path)
        path = self.make("FixtureFile", "well", {"name": "well", "content": "half"})
        wait_for("the error is reported", lambda: "Half done" in str(self.status(path)))
        self.change(path, **{"import": "well"})
        self.wait_ready(path)
        self.assertEqual(self.read("well.made"), "made\n")
        self.remove(path)

    def test_oversized_response_does_not_kill_the_provider(self):
        self.write("small", "small")
        path = self.make("DataFixtureFile", "sizes", {"name": "small"})
        self.wait_ready(path)
        before = processes()
        self.write("huge", "x" * (17 << 20))
        self.change(path, arguments={"name": "huge"})
        self.wait_ready(path, ("False", "Failed"))
        self.assertLessEqual(set(before), set(processes()))
        self.remove(path)

    def wait_message(self, path, words):
        wait_for(f'{path} reports "{words}"', lambda: words in str(self.status(path)))

    def test_hung_provider_times_out_and_is_restarted(self):
        others = set(processes())
        self.provide("fixture", [], "impatient", timeoutSeconds=2, secrets=[TOKEN],
                     configuration={"folder": f"{self.files}/."})  # fmt: skip
        path = self.make("FixtureFile", "hung", {"name": "hung", "content": "well"},
                         provider="impatient")  # fmt: skip
        self.wait_ready(path)
        before = set(processes()) - others
        self.write("hung", "hang")
        self.wait_message(path, "the provider did not respond in time")
        wait_for("its process has ended", lambda: not before & set(processes()))
        self.write("hung", "repaired")
        self.change(path, arguments={"content": "better"})
        self.wait_ready(path)
        self.assertEqual(self.read("hung.made"), "made\n")
        self.remove(path)
        self.cluster.call("DELETE", "/apis/infra.tutti.dev/v1/providers/impatient")

    def test_timeouts_do_not_multiply_the_providers_processes(self):
        program = f"{self.dir}/terraform-provider-copy"
        shutil.copy(f"{self.dir}/terraform-provider-fixture", program)
        write_profile(program, f"write = {self.files}")
        provider = "/apis/infra.tutti.dev/v1/providers/copy"
        self.provide("copy", [], secrets=[TOKEN], configuration={"folder": self.files})
        self.addCleanup(self.cluster.call, "DELETE", provider)

        def set_timeout(seconds):  # applies to later calls, and keeps the process
            self.cluster.call("PATCH", provider, {"spec": {"timeoutSeconds": seconds}},
                              headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip

        self.write("held", "hang")
        for index in range(4):
            set_timeout(7200)
            held = self.make("FixtureFile", f"held-{index}", None, provider="copy",
                             **{"import": "held"})  # fmt: skip
            self.addCleanup(self.change_metadata, held, finalizers=None)
            self.addCleanup(self.call, "DELETE", held)
            wait_for("it has a finalizer", lambda held=held: "finalizers" in self.call(
                "GET", held)["metadata"])  # fmt: skip
            set_timeout(1)
            path = self.make("FixtureFile", "short", None, provider="copy", **{"import": "held"})
            self.wait_message(path, "in time")
            self.remove(path)
        wait_for("at most three processes remain", lambda: len(processes(program)) <= 3)

    def test_provider_memory_is_limited(self):
        path = self.make("FixtureFile", "fat", {"name": "fat", "content": "well"})
        self.wait_ready(path)
        self.write("fat", "greedy")
        self.wait_message(path, "out of memory")
        self.write("fat", "repaired")
        self.change(path, arguments={"content": "better"})
        self.wait_ready(path)
        self.remove(path)

    def test_malformed_response_is_reported_and_changes_nothing(self):
        path = self.make("FixtureFile", "odd", {"name": "odd", "content": "well"})
        self.wait_ready(path)
        self.write("odd", "garbled")
        self.wait_message(path, "a value that does not match its schema")
        self.assertEqual(self.read("odd"), "garbled")
        self.write("odd", "repaired")
        self.change(path, arguments={"content": "better"})
        self.wait_ready(path)
        self.remove(path)
        self.check_interrupted_creation("odder", "garbled", lambda: None)

    def test_a_deeply_nested_plan_request_keeps_the_state(self):
        path = self.make("FixtureFile", "deep", {"name": "deep", "content": "well"})
        self.wait_ready(path)
        request = '{"id":"a","arguments":{"extra":' + "[" * 62 + "]" * 62 + "}}"
        self.change_metadata(path, annotations={"terraform.tutti.dev/plan-request": request})
        time.sleep(1)  # a rejected request leaves no trace to wait for
        self.remove(path)
        self.assertEqual((self.read("deep"), self.read("deep.made")), (None, "made\n"))

    def change_metadata(self, path, **metadata):
        self.cluster.call("PATCH", f"{GROUP}/{path}", {"metadata": metadata}, codes=(200, 404),
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip

    def test_an_error_without_a_state_keeps_the_prior_state(self):
        path = self.make("FixtureFile", "stuck", {"name": "stuck", "content": "stateless"})
        self.wait_ready(path)
        self.call("DELETE", path)
        self.wait_ready(path, ("False", "DeleteFailed"))
        self.change(path, deletionPolicy="Retain")
        self.remove(path)

    def test_unknown_values_of_a_failed_apply_are_not_stored(self):
        path = self.make("FixtureFile", "vague", {"name": "vague", "content": "unfinished"})
        self.wait_message(path, "Gave up")
        self.assertNotIn("known after apply", str(self.status(path)))
        os.remove(f"{self.files}/vague")  # the state has no ID
        self.change(path, deletionPolicy="Retain")
        self.remove(path)

    def test_a_namespace_without_access_cannot_import_during_a_deletion(self):
        provider = "/apis/infra.tutti.dev/v1/providers/revoked"
        self.provide("fixture", [], "revoked", secrets=[TOKEN],
                     configuration={"folder": self.files})  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", provider)
        path = self.make("FixtureFile", "late", {"name": "late", "content": "garbled"},
                         provider="revoked")  # fmt: skip
        self.wait_ready(path, ("Unknown", "CreateUnconfirmed"))
        self.cluster.call("PATCH", provider, {"spec": {"namespaces": ["other"]}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        self.wait_ready(path, ("False", "ProviderNotReady"))
        self.call("DELETE", path)
        self.wait_ready(path, ("Unknown", "CreateUnconfirmed"))
        self.write("foreign", "data")
        self.change(path, **{"import": "foreign"})
        self.wait_ready(path, ("False", "ProviderNotReady"))
        self.change(path, deletionPolicy="Retain")
        self.remove(path)
        self.assertEqual(self.read("foreign"), "data")

    def test_an_executable_that_is_not_a_provider_is_reported(self):
        with open(f"{self.dir}/terraform-provider-none", "w", encoding="ascii") as program:
            program.write("#!/bin/sh\necho 1,2,3\nexec sleep 600\n")
        os.chmod(program.name, 0o755)
        self.provide("none", ["none_at_all"])
        path = "/apis/infra.tutti.dev/v1/providers/none"
        wait_for("the error is reported", lambda: "the program is not a Terraform provider" in str(
            self.cluster.call("GET", path)["status"]))  # fmt: skip
        self.cluster.call("DELETE", path)

    def check_interrupted_creation(self, name, content, disturb):
        """Interrupts a creation and checks that it is not repeated until the user allows it."""
        path = self.make("FixtureFile", name, {"name": name, "content": content})
        wait_for("it is being made", lambda: self.read(f"{name}.made"))
        disturb()
        self.wait_ready(path, ("Unknown", "CreateUnconfirmed"))
        self.assertEqual(self.read(f"{name}.made"), "made\n")
        self.change(path, arguments={"content": "well"}, unconfirmedCreatePolicy="Create")
        self.wait_ready(path)
        self.assertEqual(self.read(f"{name}.made"), "made\nmade\n")
        self.remove(path)

    def test_a_provider_crash_does_not_create_a_duplicate(self):
        self.check_interrupted_creation("crashed", "crash", lambda: None)

    def test_the_crash_message_of_a_shared_provider_is_omitted(self):
        provider = "/apis/infra.tutti.dev/v1/providers/fixture"
        merge = {"Content-Type": "application/merge-patch+json"}
        files = "/apis/terraform.tutti.dev/v1/namespaces/neighbour/fixturefiles"
        self.remove_tenants()
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "neighbour"}},
                          codes=(201,))  # fmt: skip
        self.cluster.call("PATCH", provider, {"spec": {"namespaces": ["default", "neighbour"]}},
                          merge)  # fmt: skip
        self.addCleanup(self.cluster.call, "PATCH", provider,
                        {"spec": {"namespaces": ["default"]}}, merge)  # fmt: skip
        self.cluster.call("POST", files, {"metadata": {"name": "near"}, "spec": {
            "provider": "fixture", "arguments": {"name": "near", "content": "x"}}}, codes=(201,))
        wait_for("the neighbour is created", lambda: "attributes" in self.cluster.call(
            "GET", f"{files}/near").get("status", {}))  # fmt: skip
        path = self.make("FixtureFile", "panics", {"name": "panics", "content": "well"})
        self.wait_ready(path)
        version = self.call("GET", path)["metadata"]["resourceVersion"]
        self.change(path, arguments={"content": "crash"})

        def first_report():  # a retry crashes a new process, which may not be shared
            watch = f"{GROUP}/fixturefiles?watch=1&timeoutSeconds=1&resourceVersion={version}"
            with self.cluster.client() as client:
                return re.search('"message":"([^"]*(panic:|panicked)[^"]*)',
                                 client.call("GET", watch).text)  # fmt: skip

        self.assertIn("the message is omitted", wait_for("it is reported", first_report)[1])
        self.remove(path)
        self.cluster.call("DELETE", f"{files}/near")
        wait_for("the neighbour is deleted", lambda: not self.cluster.call("GET", files)["items"])

    def test_server_crash_creates_no_duplicate_and_keeps_state(self):
        kept = self.make("TimeOffset", "kept", {"offset_days": 1})
        self.wait_ready(kept)
        before = self.status(kept)["attributes"]["id"]
        server = self.cluster.leader()

        def restart():
            server.kill()
            wait_for("its providers end with it", lambda: not processes())
            server.start(wait=True)

        self.check_interrupted_creation("cut", "slow", restart)
        self.change(kept, arguments={"offset_days": 2})
        wait_for("it is changed", lambda: self.status(kept)["attributes"]["offset_days"] == 2)
        self.assertEqual(self.status(kept)["attributes"]["id"], before)
        self.remove(kept)


if __name__ == "__main__":
    run(__doc__)
