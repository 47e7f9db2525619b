#!/usr/bin/env python3
"""Tests that Stacks, state machines, Placements and the garbage collector act with no more
permissions than their identity, and that `protect: true` holds against every kind of deletion.

Usage: deputy_test.py [--seed N] [unittest arguments]
"""
import json
import unittest

from cluster import Cluster, run_tests, wait_for
from deputy import (CRDS, FLOW, INFRA, MERGE, MISSING_OWNER, RBAC, SITE, DeputyTest,
                    a_map, config_map, machine, named, rule, stack)  # fmt: skip
from link import Link


class Deputies(DeputyTest):
    def test_plan_authorizes_secrets(self):
        self.grant("buckets", rule(INFRA, "s3buckets"))
        spec = {"bucket": "abc", "region": "eu-west-1", "credentialsSecretRef": {"name": "aws"}}
        bucket = named("bucket", apiVersion=f"{INFRA}/v1", kind="S3Bucket", spec=spec)
        self.assertIn("permission to get secrets", self.plan(bucket, user="ann").text)

    def test_plan_work_is_bounded(self):
        def wide(prefix):
            return {**a_map("wide"), "data": {f"{prefix}{i}": "" for i in range(60000)}}

        self.call("POST", self.maps, wide("a"))
        self.assertEqual(self.plan(wide("b")).json["summary"]["update"], 1)
        self.call("POST", self.maps, {**a_map("big"), "data": {"a": "x" * 1000000, "b": "1"}})
        self.assertIn("more than 64 MiB", self.plan(*[a_map("big")] * 70).text)
        many = stack("many", parameters={f"p{i}": "" for i in range(1001)})
        self.assertIn("at most 1000 members", self.send("POST", self.stacks, many).text)
        readers = [config_map(f"r{i}") for i in range(60)]
        for reader in readers:
            reader["object"]["data"]["a"] = "${configmap/big:data.b}" * 10
        self.assertIn("more than 512 MiB", self.plan(stack("reads", *readers)).text)

    def test_plan_of_long_lists(self):
        def deployment(prefix):
            env = [{"name": f"{prefix}{i}"} for i in range(5000)]
            pod = {"containers": [{"name": "a", "image": "a", "env": env}]}
            labels = {"a": "b"}
            template = {"metadata": {"labels": labels}, "spec": pod}
            spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
            return named("long", apiVersion="apps/v1", kind="Deployment", spec=spec)

        self.call("POST", self.path("apps", "deployments"), deployment("A"))
        self.assertEqual(self.plan(deployment("B")).json["summary"]["update"], 1)

    def test_stack_pauses_and_resumes(self):
        self.grant("stacks", rule(INFRA, "stacks"))
        binding = self.grant("maps", rule("", "configmaps"))
        inner = {"name": "inner", "object": stack("inner", config_map("two"))}
        forged = {"status": {"author": {"username": "admin", "groups": ["tutti:admins"]}}}
        self.call("POST", self.stacks, stack("web", config_map("one"), inner) | forged, "ann")
        web = f"{self.stacks}/web"
        self.wait_reason(web, "Synced")
        self.call("PATCH", web, forged | {"metadata": {"labels": {"a": "b"}}})
        self.assertEqual(self.status(web)["author"]["username"], "ann")

        self.call("DELETE", binding)
        self.assertIn("requires permission to get configmaps", self.wait_reason(web, "Paused"))
        self.wait_reason(f"{self.stacks}/inner", "Paused")
        self.assertIn('paused because it runs as "ann"', self.why("stack", "web"))
        self.call("PATCH", f"{self.maps}/one", {"data": {"a": "drifted"}})
        self.call("PATCH", web, MISSING_OWNER)
        events = f"/api/v1/namespaces/{self.ns}/events"
        wait_for("the Event", lambda: "DeletionBlocked" in self.send("GET", events).text)
        self.call("PATCH", web, {"metadata": {"ownerReferences": None}})
        self.assertEqual(self.call("GET", f"{self.maps}/one")["data"], {"a": "drifted"})
        self.assertTrue(self.exists(f"{self.maps}/two"))

        self.grant("maps")
        wait_for("repair", lambda: self.call("GET", f"{self.maps}/one")["data"] == {"a": "1"})
        self.call("DELETE", binding)
        self.wait_reason(f"{self.stacks}/inner", "Paused")
        self.call("PATCH", web, self.takeover(web))
        self.wait_reason(f"{self.stacks}/inner", "Synced")
        self.wait_reason(web, "Synced")
        self.assertEqual(self.status(web)["author"]["username"], "admin")

    def test_revoked_certificate_pauses_stack(self):
        self.cluster.issue("user", "root", "--groups", "tutti:admins")
        self.call("POST", self.stacks, stack("web", config_map("one")), "root")
        self.wait_reason(f"{self.stacks}/web", "Synced")
        self.cluster.ctl("pki", "revoke", "user/root")
        self.call("DELETE", f"{self.maps}/one")
        self.assertIn("revoked", self.wait_reason(f"{self.stacks}/web", "Paused"))
        self.assertFalse(self.exists(f"{self.maps}/one"))

    def test_stack_runs_as_account(self):
        self.grant("stacks", rule(INFRA, "stacks"))
        self.grant("robot", rule("", "configmaps"), rule(FLOW, "statemachines"),
                   subject=self.account("robot"))  # fmt: skip
        flow = {"name": "flow", "object": machine("flow", "object:apply", a_map("made"))}
        web = stack("web", config_map("one"), flow, serviceAccountName="robot")
        self.forbidden("impersonate", "POST", self.stacks, web, user="ann")
        use = self.grant("use", rule("", "serviceaccounts", "impersonate", resourceNames=["robot"]))
        other = stack("other", config_map("one", "default"), serviceAccountName="robot")
        self.forbidden("requires permission to get configmaps", "POST", self.stacks, other)
        self.call("POST", self.stacks, web, "ann")
        self.call("DELETE", use)
        self.wait_reason(f"{self.stacks}/web", "Synced")
        self.assertEqual(self.finish(self.start("run", "flow"))["phase"], "Succeeded")
        self.forbidden("impersonate", "PATCH", f"{self.stacks}/web", {"spec": {"attempt": 1}},
                       user="ann")  # fmt: skip
        self.call("DELETE", f"/api/v1/namespaces/{self.ns}/serviceaccounts/robot")
        self.assertIn("does not exist", self.wait_reason(f"{self.stacks}/web", "Paused"))
        self.wait_reason(f"{self.machines}/flow", "Paused")
        self.call("DELETE", f"/api/v1/namespaces/{self.ns}")  # must not wait for the account
        wait_for("the namespace is gone", lambda: not self.exists(f"/api/v1/namespaces/{self.ns}"))

    def test_function_secret_needs_a_permission(self):
        binding = self.grant("flows", rule(FLOW, "statemachines"))
        forms = {"arn": ("arn:aws:lambda:us-east-1:111111111111:function:F", {}),
                 "service": ("arn:aws:states:::lambda:invoke", {"FunctionName": "other"}),
                 "short": ("arn:aws:lambda:f", {}),
                 "open": ("arn:aws:states:::lambda:invoke", {"FunctionName": "open"})}  # fmt: skip
        for name, form in forms.items():
            self.call("POST", self.machines, machine(name, *form), "ann")
        for name, secret in ("f", "key"), ("default", "key"), ("open", None):
            spec = {"endpoint": "https://example.com", "secret": secret}
            self.call("POST", self.path(FLOW, "functions"), named(name, spec=spec))
        self.finish(self.start("before", "arn"))  # the call fails, because egress is not allowed
        self.call("DELETE", binding)
        self.finish(self.start("open", "open"))
        paused = [self.start(name, name) for name in ("arn", "service", "short")]
        for execution in paused:
            self.assertIn('get secrets "key"', self.wait_reason(execution, "Paused"))
        self.grant("key", rule("", "secrets", "get", resourceNames=["key"]))
        for execution in paused:
            self.finish(execution)

    def test_execution_pauses_and_resumes(self):
        self.grant("flows", rule(FLOW, "statemachines statemachineversions"))
        binding = self.grant("maps", rule("", "configmaps"))
        self.call("POST", self.machines, machine("flow", "object:apply", a_map("made")), "ann")
        version = named("flow.1", spec={"stateMachine": "flow"})
        version = self.call("POST", self.path(FLOW, "statemachineversions"), version)
        self.assertEqual(version["spec"]["author"]["username"], "ann")
        self.call("DELETE", binding)
        self.wait_reason(f"{self.machines}/flow", "Paused")
        execution = self.start("run", "flow")
        self.assertIn("get configmaps", self.wait_reason(execution, "Paused"))
        self.assertRegex(self.why("execution", "run"), "paused .* start a new execution")
        self.assertFalse(self.exists(f"{self.maps}/made"))
        self.grant("maps")
        self.assertEqual(self.finish(execution)["phase"], "Succeeded")
        wait_for("resumed", lambda: "conditions" not in self.status(f"{self.machines}/flow"))

    def test_run_requires_permission_to_delete(self):
        self.grant("flows", rule(FLOW, "statemachines"), rule("batch", "jobs", "get create patch"))
        flow = machine("flow", "object:run", {"apiVersion": "batch/v1", "kind": "Job"})
        self.forbidden("delete jobs", "POST", self.machines, flow, user="ann")
        binding = self.grant("delete", rule("batch", "jobs", "delete"))
        self.call("POST", self.machines, flow, "ann")
        self.call("DELETE", binding)
        self.assertIn("delete jobs", self.wait_reason(self.start("run", "flow"), "Paused"))

    def test_workflow_deletes_bound_of_provider_resource(self):
        bounds = self.path("cost.tutti.dev", "scalingbounds")
        target = {"apiVersion": "terraform.tutti.dev/v1", "kind": "GcpInstance", "name": "web"}
        self.call("POST", bounds, named("off", spec={"targetRef": target, "max": 0}))
        self.grant("flows", rule(FLOW, "statemachines"), rule("cost.tutti.dev", "scalingbounds"))
        bound = named("off", apiVersion="cost.tutti.dev/v1", kind="ScalingBound")
        self.call("POST", self.machines, machine("flow", "object:delete", bound), "ann")
        self.assertIn("permission to update", self.finish(self.start("denied", "flow"))["cause"])
        self.assertTrue(self.exists(f"{bounds}/off"))
        self.grant("instances", rule("terraform.tutti.dev", "*"))
        self.assertEqual(self.finish(self.start("allowed", "flow"))["phase"], "Succeeded")
        self.assertFalse(self.exists(f"{bounds}/off"))

    def test_admin_creates_chart_roles(self):
        self.grant_admin()
        rules = [rule("", "pods/exec", "get list watch create delete patch update"),
                 rule("extensions", "deployments ingresses", "get list patch")]  # fmt: skip
        self.call("POST", f"{RBAC}/namespaces/{self.ns}/roles", named("ci", rules=rules), "ann")

    def test_operator_adopts_a_lease(self):
        leases = self.path("coordination.k8s.io", "leases")
        self.call("POST", leases, named("primary"))
        self.grant("renew", rule("coordination.k8s.io", "leases", "patch"))
        self.forbidden("ownerRef", "PATCH", f"{leases}/primary", MISSING_OWNER, user="ann")
        self.grant("create", rule("coordination.k8s.io", "leases", "create"))
        self.call("PATCH", f"{leases}/primary", MISSING_OWNER, "ann")

    def test_terminating_pods_stay_isolated(self):
        namespace = f"/api/v1/namespaces/{self.ns}"
        policies = self.path("networking.k8s.io", "networkpolicies")
        isolations = self.path("network.tutti.dev", "networkisolations")
        policy = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
                  "spec": {"podSelector": {}}}  # fmt: skip
        self.call("POST", policies, named("direct", **policy))
        self.grant_admin()
        self.call("POST", self.stacks, stack("web", {"name": "managed", "object": policy}), "ann")
        self.wait_reason(f"{self.stacks}/web", "Synced")
        wait_for("the isolation", lambda: self.call("GET", isolations)["items"])
        spec = {"nodeName": "slow", "containers": [{"name": "c", "image": "none"}]}
        self.call("POST", f"{namespace}/pods", named("web", spec=spec))

        self.call("DELETE", namespace)
        self.wait_reason(namespace, "NamespaceContentRemaining")
        self.assertEqual(len(self.call("GET", policies)["items"]), 2)
        self.forbidden("cannot list", "GET", policies, user="ann")
        self.assertTrue(self.call("GET", isolations)["items"])
        self.assertNotIn("deletionTimestamp", self.call("GET", f"{self.stacks}/web")["metadata"])
        self.call("DELETE", f"{namespace}/pods/web?gracePeriodSeconds=0")
        wait_for("the deletion", lambda: not self.exists(namespace))

    def test_tasks_use_authorized_values(self):
        self.grant("flows", rule(FLOW, "statemachines functions tasks"),
                   rule("", "configmaps", "get create patch"), rule("", "services", "delete"),
                   rule("", "endpoints", resourceNames=[""]))  # fmt: skip
        service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "x"}}
        endpoints = service | {"kind": "Endpoints"}
        tasks = [("Resource", "object:deleted", service), ("get endp", "object:apply", endpoints)]
        for text, resource, item in tasks:
            self.forbidden(text, "POST", self.machines, machine("x", resource, item), user="ann")

        self.call("POST", self.maps, named("data"))
        self.forbidden("ownerRef", "PATCH", f"{self.maps}/data", MISSING_OWNER, user="ann")
        owned = a_map("data", **MISSING_OWNER["metadata"])
        self.call("POST", self.machines, machine("own", "object:apply", owned), "ann")
        self.assertIn("ownerRef", self.finish(self.start("own", "own"))["cause"])

        function = named("f", spec={"endpoint": "https://example.com", "secret": "key"})
        self.forbidden("get secrets", "POST", self.path(FLOW, "functions"), function, user="ann")
        request = {"ApiEndpoint": "https://example.com", "Method": "GET",
                   "Authentication": {"ConnectionArn": "key"}}  # fmt: skip
        http = machine("http", "arn:aws:states:::http:invoke", request)
        self.call("POST", self.machines, http, "ann")
        self.assertIn('secrets "key"', self.wait_reason(self.start("http", "http"), "Paused"))

        self.call("POST", self.machines, machine("ask", "approval", {"assignees": "boss"}))
        execution = self.start("ask", "ask")
        approvals = self.path(FLOW, "approvals")
        approval = wait_for("the approval", lambda: self.call("GET", approvals)["items"])[0]
        self.assertEqual(approval["spec"]["assignees"], ["boss"])
        forged = self.send("PATCH", f"{execution}/status", {"status": {"phase": "Succeeded"}})
        self.assertEqual(forged.code, 405)

    def test_history_omits_stack_secrets(self):
        secret = {"apiVersion": "v1", "kind": "Secret", "stringData": {"password": "hunter2"}}
        self.call("POST", self.stacks, stack("web", {"name": "db", "object": secret}))
        change = named("web", apiVersion=f"{INFRA}/v1", kind="Stack", spec={"attempt": 2})
        self.call("POST", self.machines, machine("flow", "object:apply.sync", change))
        execution = self.start("run", "flow")
        self.assertEqual(self.finish(execution)["output"]["status"]["progress"], "1/1")
        self.assertNotIn("hunter2", self.send("GET", f"{execution}/history").text)

    def test_status_omits_secret_values(self):
        self.call("POST", self.maps, named("db", data={"port": "!"}))
        for name, field, key, reason, text in (
            ("waits", "stringData", "host", "Waiting", "data.host"),
            ("fails", "data", "port", "Failed", "data[url]"),
        ):
            secret = {"apiVersion": "v1", "kind": "Secret",
                      field: {"url": f"hunter2@${{configmap/db:data.{key}}}"}}  # fmt: skip
            self.call("POST", self.stacks, stack(name, {"name": name, "object": secret}))
            self.assertIn(text, self.wait_reason(f"{self.stacks}/{name}", reason))
            self.assertNotIn("hunter2", json.dumps(self.status(f"{self.stacks}/{name}")))

    def test_unstorable_values_fail_the_execution(self):
        for name, state in (
            ("number", {"Type": "Succeed"}),
            ("task", {"Type": "Task", "Resource": "work", "End": True}),
        ):
            parse = {"Type": "Pass", "Parameters": {"v.$": "States.StringToJson('1e999')"}}
            states = {"A": {**parse, "Next": "B"}, "B": state}
            definition = json.dumps({"StartAt": "A", "States": states})
            self.call("POST", self.machines, named(name, spec={"definition": definition}))
            status = self.finish(self.start(name, name))
            self.assertEqual((status["phase"], status["error"]), ("Failed", "States.Runtime"))
            self.assertIn("nested too deeply or has a number", status["cause"], name)

    def test_success_policy_is_bounded(self):
        def create(*indexes):
            pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "none"}]}
            rules = [{"succeededIndexes": text} for text in indexes]
            spec = {"completionMode": "Indexed", "completions": 9, "template": {"spec": pod},
                    "successPolicy": {"rules": rules}}  # fmt: skip
            path = self.path("batch", "jobs?dryRun=All")
            return self.send("POST", path, named("job", spec=spec)).code

        self.assertEqual(create(*["0,2-5,6"] * 20), 201)
        self.assertEqual(create(*["0"] * 21), 422)
        for text in ("0-8,0-8", "3-1", "1-", "x", "0-18446744073709551615"):
            self.assertEqual(create(text), 422, text)

    def test_placement_pauses_and_resumes(self):
        self.call("POST", f"/apis/{SITE}/v1/sites", named("shop", spec={}))
        self.grant("own", rule(SITE, "placements"), rule(INFRA, "stacks"),
                   rule("", "secrets configmaps"))  # fmt: skip
        binding = self.grant("place", rule(SITE, "sites", "place"), is_cluster_wide=True)
        self.call("POST", self.stacks, stack("web", config_map("one"), suspend=True), "ann")
        placements = self.path(SITE, "placements")
        deliveries = f"/apis/{SITE}/v1/namespaces/site-shop/deliveries/{self.ns}.stacks."
        spec = {"selector": {}, "sites": {}, "kinds": ["Stack"]}
        foreign = [{"sites": {}, "spec": {"resources": [config_map("one", "default")]}}]
        self.forbidden("in default", "POST", placements,
                       named("all", spec=spec | {"overrides": foreign}), user="ann")  # fmt: skip
        spec["overrides"] = [{"sites": {}, "spec": {"parameters": {"a": "b"}}}]
        self.call("POST", placements, named("all", spec=spec), "ann")
        wait_for("the delivery", lambda: self.exists(deliveries + "web"))

        self.call("POST", self.stacks, stack("theirs", config_map("x", "default"), suspend=True))
        self.assertIn("in default", self.wait_reason(f"{placements}/all", "Paused"))
        self.assertFalse(self.exists(deliveries + "theirs"))
        self.call("DELETE", binding)
        self.call("DELETE", f"{self.stacks}/web")
        self.call("DELETE", f"{self.stacks}/theirs")
        wait_for("no objects", lambda: not self.status(f"{placements}/all").get("objects"))
        self.assertIn("to place", self.wait_reason(f"{placements}/all", "Paused"))
        self.assertNotIn("remove", self.call("GET", deliveries + "web")["spec"])
        self.grant("place", is_cluster_wide=True)
        wait_for("withdrawal", lambda: self.call("GET", deliveries + "web")["spec"].get("remove"))

    def test_cost_objects_pause_and_resume(self):
        cost, labels = "cost.tutti.dev", {"app": "web"}
        pod = {"metadata": {"labels": labels},
               "spec": {"containers": [{"name": "c", "image": "none"}]}}  # fmt: skip
        self.call("POST", self.path("apps", "deployments"), named("web", spec={
            "replicas": 0, "selector": {"matchLabels": labels}, "template": pod}))  # fmt: skip
        books = f"/apis/{cost}/v1/pricebooks"
        self.call("POST", books, named("any", spec={"prices": [{"provider": "a", "price": 1}]}))
        self.addCleanup(self.call, "DELETE", f"{books}/any")
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        specs = {
            self.path(cost, "budgets"): {"amount": 5, "targets": [{"selector": {}}]},
            self.path(cost, "schedules"): {
                "targets": [{"selector": {}}],
                "timeZone": "UTC",
                "windows": [{"start": "08:00", "end": "18:00"}],
            },
            self.path("autoscaling.k8s.io", "verticalpodautoscalers"): {"targetRef": target},
        }

        def paused():
            return ["'Paused'" in str(self.status(f"{path}/a")) for path in specs]

        binding = self.grant("all", rule("*", "*"))
        for path, spec in specs.items():
            self.call("POST", path, named("a", spec=spec), "ann")
            self.wait_reason(f"{path}/a", "Ready")
        self.call("DELETE", binding)
        wait_for("all have paused", lambda: all(paused()))
        self.grant("all")
        wait_for("all have resumed", lambda: not any(paused()))

    def test_protection_blocks_every_deletion(self):
        schema = {"openAPIV3Schema": {"type": "object"}}
        version = {"name": "v1", "served": True, "storage": True, "schema": schema}
        self.call("POST", CRDS, named("disks.example.com", spec={
            "group": "example.com", "scope": "Namespaced",
            "names": {"plural": "disks", "kind": "Disk"},
            "versions": [version]}))  # fmt: skip
        self.wait_reason(f"{CRDS}/disks.example.com", "Established")
        self.call("POST", "/api/v1/namespaces", named("data"))
        disk = {"name": "disk", "protect": True,
                "object": {"apiVersion": "example.com/v1", "kind": "Disk"}}  # fmt: skip
        resources = [disk, config_map("here", protect=True), config_map("db", "data", protect=True)]
        self.call("POST", self.stacks, stack("web", *resources))
        self.wait_reason(f"{self.stacks}/web", "Synced")
        for path in (f"{self.maps}/here", self.maps, "/api/v1/namespaces/data", CRDS,
                     f"/api/v1/namespaces/{self.ns}", f"{CRDS}/disks.example.com"):  # fmt: skip
            self.forbidden("is protected: set protect: false", "DELETE", path)
        for mark in (None, f"{self.ns}/other"):
            self.forbidden("cannot remove or change the annotation", "PATCH", f"{self.maps}/here",
                           {"metadata": {"annotations": {f"{INFRA}/stack": mark}}})  # fmt: skip
        self.forbidden("is protected", "PUT", f"{self.maps}/here", a_map("here"))
        controller = MISSING_OWNER["metadata"]["ownerReferences"][0] | {"controller": True}
        self.forbidden("cannot add a controller", "PATCH", f"{self.maps}/here",
                       {"metadata": {"ownerReferences": [controller]}})  # fmt: skip
        for name, target in [("map", a_map("here")), ("stack", stack("web"))]:
            self.call("POST", self.machines, machine(name, "object:delete", target))
            self.assertIn("is protected", self.finish(self.start(name, name))["cause"])

        owned = [f"{self.maps}/here", f"{self.stacks}/web"]
        for path in owned:
            self.call("PATCH", path, MISSING_OWNER)
        events = f"/api/v1/namespaces/{self.ns}/events?fieldSelector=reason=DeletionBlocked"
        wait_for("both are reported", lambda: len(self.call("GET", events)["items"]) >= 2)
        for path in owned:
            self.assertNotIn("deletionTimestamp", self.call("GET", path)["metadata"])
        unprotected = [resource | {"protect": False} for resource in resources]
        self.call("PATCH", f"{self.stacks}/web", {"spec": {"resources": unprotected}})
        wait_for("collection", lambda: not self.exists("/api/v1/namespaces/data/configmaps/db"))

    def test_execution_keeps_its_finalizer(self):
        """Without the finalizer, the history would stay in the store forever."""
        self.grant("executions", rule(FLOW, "executions"))
        self.call("POST", self.machines, machine("ask", "approval", {}))
        execution = self.start("run", "ask", "ann")
        wait_for("the finalizer", lambda: "finalizers" in self.call("GET", execution)["metadata"])
        for finalizers in (None, ["example.com/own"], []):
            patch = {"metadata": {"finalizers": finalizers}}
            kept = self.call("PATCH", execution, patch, "ann")["metadata"]["finalizers"]
            self.assertEqual(kept, [*(finalizers or []), f"{FLOW}/state"])
        self.call("DELETE", execution, user="ann")
        wait_for("the deletion", lambda: not self.exists(execution))

    def test_controllers_keep_protected_objects(self):
        pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "none"}]}
        spec = {"completions": 0, "template": {"spec": pod}}
        job = {"apiVersion": "batch/v1", "kind": "Job", "spec": spec}
        resource = {"name": "kept", "protect": True, "object": job}
        self.call("POST", self.stacks, stack("web", resource))
        self.wait_reason(f"{self.stacks}/web", "Synced")
        path = f"/apis/batch/v1/namespaces/{self.ns}/jobs/kept"
        uid = self.call("PATCH", path, {"spec": {"ttlSecondsAfterFinished": 0}})["metadata"]["uid"]
        events = f"/api/v1/namespaces/{self.ns}/events?fieldSelector=reason=DeletionBlocked"
        wait_for("the deletion is blocked", lambda: self.call("GET", events)["items"])
        self.assertEqual(self.call("GET", path)["metadata"]["uid"], uid)

    def test_protected_execution_outlives_its_ttl(self):
        definition = json.dumps({"StartAt": "A", "States": {"A": {"Type": "Succeed"}}})
        self.call("POST", self.machines, named("done", spec={"definition": definition}))
        execution = {"apiVersion": f"{FLOW}/v1", "kind": "Execution",
                     "spec": {"stateMachine": "done", "ttlSecondsAfterFinished": 1}}  # fmt: skip
        resource = {"name": "kept", "protect": True, "object": execution}
        self.call("POST", self.stacks, stack("web", resource))
        events = f"/api/v1/namespaces/{self.ns}/events?fieldSelector=reason=DeletionBlocked"
        wait_for("the deletion is blocked", lambda: self.call("GET", events)["items"])
        self.assertTrue(self.exists(f"{self.path(FLOW, 'executions')}/kept"))

    def leave_rows(self, name, *children):
        """Leaves a suspended Stack whose inventory lists Stacks that no longer exist."""
        paths = [f"{self.stacks}/{child}" for child in children]
        nested = [{"name": child, "object": stack(child)} for child in children]
        self.call("POST", self.stacks, stack(name, *nested), "ann")
        self.wait_reason(f"{self.stacks}/{name}", "Synced")
        self.call("PATCH", f"{self.stacks}/{name}", {"spec": {"suspend": True}}, "ann")
        for path in paths:
            self.call("DELETE", path, user="ann")
        wait_for("the nested Stacks are gone", lambda: not any(map(self.exists, paths)))

    def test_inventories_are_searched_once(self):
        """Following every path through inventories that share Stacks takes exponential time."""
        self.grant("stacks", rule(INFRA, "stacks"))
        # A second visit of "b", at the end of the chain, would exceed the limit on nesting.
        self.leave_rows("a", "b", "c1")
        for i in range(1, 9):
            self.leave_rows(f"c{i}", f"c{i + 1}" if i < 8 else "b")
        self.call("POST", self.stacks, stack("b"), "ann")
        self.call("DELETE", f"/api/v1/namespaces/{self.ns}?dryRun=All")

    def test_stack_rejects_foreign_overrides(self):
        self.grant("all", rule(INFRA, "stacks"), rule(SITE, "placements"), rule("", "secrets"))
        self.grant("place-overrides", rule(SITE, "sites", "place"), is_cluster_wide=True)
        spec = {"kinds": ["Stack"], "selector": {"matchLabels": {"a": "b"}}, "sites": {}}
        placement = {"apiVersion": f"{SITE}/v1", "kind": "Placement", "spec": spec}
        self.call("POST", self.stacks, stack("base", {"name": "all", "object": placement}))
        path = self.path(SITE, "placements") + "/all"
        wait_for("the Placement", lambda: self.exists(path))
        # The parameter makes the patch incomplete, so only the controller can authorize it.
        foreign = config_map("planted", "kube-system")
        foreign["object"]["data"] = {"a": "${parameters.a}"}
        overrides = [{"sites": {}, "spec": {"resources": [foreign]}}]
        drift = {"matchLabels": {"a": "c"}}
        self.call("PATCH", path, {"spec": {"overrides": overrides, "selector": drift}}, "ann")
        wait_for("the Stack reacts", lambda: self.status(path)["author"]["username"] != "ann" or
                 "spec.overrides" in str(self.status(f"{self.stacks}/base")))
        self.assertEqual(self.status(path)["author"]["username"], "ann")

        self.call("PATCH", path, {"spec": {"overrides": None}}, "ann")
        wait_for("the repair", lambda: self.status(path)["author"]["username"] == "admin")

    def test_stack_annotation_lends_no_identity(self):
        self.grant("all", rule(INFRA, "stacks"), rule(FLOW, "statemachines"))
        spec = machine("m", "approval", {})
        self.call("POST", self.stacks, stack("web", {"name": "m", "object": spec}))
        path = f"{self.machines}/m"
        self.wait_reason(f"{self.stacks}/web", "Synced")
        self.call("PATCH", f"{self.stacks}/web", {"spec": {"suspend": True}})
        for value in (None, f"{self.ns}/web"):
            patch = {"metadata": {"annotations": {f"{INFRA}/stack": value}}}
            author = self.call("PATCH", path, patch, "ann")["status"]["author"]
        self.assertEqual((author["username"], author.get("stack")), ("ann", None))

    def test_workflow_cannot_write_cluster_kinds(self):
        self.grant("robot", rule("*", "*"), subject=self.account("robot"))
        self.grant("edit-all", rule(INFRA, "stacks"), rule(FLOW, "*"), rule("", "serviceaccounts"))
        priority = named("ghost", apiVersion="scheduling.k8s.io/v1", kind="PriorityClass",
                         value=1000, globalDefault=True)  # fmt: skip
        flow = machine("flow", "object:apply", priority, serviceAccountName="robot")
        self.call("POST", self.stacks, stack("web", {"name": "flow", "object": flow}), "ann")
        self.wait_reason(f"{self.stacks}/web", "Synced")
        status = self.finish(self.start("run", "flow", "ann"))
        classes = self.send("GET", "/apis/scheduling.k8s.io/v1/priorityclasses")
        self.assertNotIn("ghost", classes.text)
        self.assertIn("is not namespaced", status["cause"])

    def test_takeover_covers_only_listed_content(self):
        self.grant("all", rule(INFRA, "stacks software"), rule(FLOW, "*"), rule("", "configmaps"))

        def flow(name, playbook):
            software = named(name, apiVersion=f"{INFRA}/v1", kind="Software",
                             spec={"server": "none", "playbook": playbook})  # fmt: skip
            return {"name": name, "object": machine(name, "object:apply", software)}

        kept = flow("kept", "web-${names.data.a}")
        web = f"{self.stacks}/web"
        first = stack("web", flow("old", "join"), flow("gone", "join"), kept, config_map("names"))
        self.call("POST", self.stacks, first, "ann")
        self.wait_reason(web, "Synced")
        self.call("POST", self.path(FLOW, "statemachineversions"),
                  named("old.1", spec={"stateMachine": "old"}), "ann")  # fmt: skip
        self.call("PATCH", web, {"spec": {"suspend": True}}, "ann")
        reviewed = [flow("old", "web"), kept, config_map("names")]
        self.call("PATCH", web, {"spec": {"resources": reviewed}} | self.takeover(web))

        executions = self.path(FLOW, "executions")
        of_version = named("v1", spec={"stateMachine": "old", "version": 1})
        self.call("POST", executions, of_version, "ann")
        for run in f"{executions}/v1", self.start("gone", "gone", "ann"):
            self.assertIn("permission to use playbooks", self.finish(run).get("cause", ""))
        self.assertEqual(self.finish(self.start("kept", "kept", "ann"))["phase"], "Succeeded")

    def test_balancer_needs_its_secret(self):
        self.grant("balancers", rule(INFRA, "loadbalancers"), is_cluster_wide=True)
        aws = {"credentialsSecretRef": {"namespace": self.ns, "name": "key"}}
        self.forbidden('get secrets "key"', "POST", f"/apis/{INFRA}/v1/loadbalancers",
                       named("front", spec={"aws": aws}), user="ann")  # fmt: skip

    def test_policies_apply_to_finalize(self):
        group = "/apis/admissionregistration.k8s.io/v1"
        match = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"],
                 "resources": ["namespaces/finalize"]}  # fmt: skip
        self.call("POST", f"{group}/validatingadmissionpolicies", named("final", spec={
            "matchConstraints": {"resourceRules": [match]},
            "validations": [{"expression": "false", "message": "not by hand"}]}))  # fmt: skip
        self.call("POST", f"{group}/validatingadmissionpolicybindings", named("final", spec={
            "policyName": "final", "validationActions": ["Deny"]}))  # fmt: skip
        path, body = f"/api/v1/namespaces/{self.ns}/finalize", named(self.ns, spec={})
        wait_for("the denial", lambda: "not by hand" in self.send("PUT", path, body).text)

    def test_placed_stack_keeps_account(self):
        """Without its ServiceAccount, the Stack would run as the site agent's user."""
        site = self.enterContext(Cluster(count=1))
        link = Link("shop", self.cluster, site)
        link.join()
        self.addCleanup(self.call, "DELETE", f"/apis/{SITE}/v1/sites/shop")
        link.start()
        self.addCleanup(link.stop)
        site.call("POST", "/api/v1/namespaces", named(self.ns), codes=(201,))
        self.grant_admin()
        binding = self.grant("shop", rule(SITE, "sites", "place"), is_cluster_wide=True)
        self.addCleanup(self.call, "DELETE", binding)
        placements = self.path(SITE, "placements")

        def placed():
            with site.client() as client:
                response = client.call("GET", f"{self.stacks}/a")
            return response.json["spec"] if response.code == 200 else None

        def rejection():
            self.assertNotIn("outside", json.dumps(placed()))
            path = f"/apis/{SITE}/v1/namespaces/site-shop/deliveries/{self.ns}.stacks.a"
            return self.status(path).get("message")

        self.call("POST", self.stacks, stack("a", config_map("inside")), user="ann")
        spec = {"selector": {}, "sites": {}, "kinds": ["Stack", "Deployment"],
                "local": ["spec.serviceAccountName"]}  # fmt: skip
        self.call("POST", placements, named("a", spec=spec), user="ann")
        wait_for("the site has the Stack", placed)
        patch = {"serviceAccountName": "default", "resources": [config_map("outside", "default")]}
        change = {"spec": {"overrides": [{"sites": {}, "spec": patch}]}}
        self.call("PATCH", f"{placements}/a", change, user="ann")
        self.assertIn("ServiceAccount default", wait_for("the site rejects it", rejection))
        response = self.send("PATCH", f"{placements}/a", {"spec": {"kinds": ["Stack"]}}, "ann")
        self.assertIn("cannot be site-local", response.text)
        self.call("DELETE", f"{placements}/a")

    def test_metadata_is_limited(self):
        owner = MISSING_OWNER["metadata"]["ownerReferences"][0]
        labels = {f"k{i}": "v" for i in range(257)}
        for field in ({"labels": labels}, {"finalizers": ["a/b"] * 257},
                      {"ownerReferences": [owner] * 257}):  # fmt: skip
            self.assertIn("at most 256", self.send("POST", self.maps, a_map("a", **field)).text)
        del labels["k256"]
        self.call("POST", self.maps, a_map("a", labels=labels))
        long = ",".join(f"k{i}=v,!x{i}" for i in range(20))
        for more, count in (("k3", 1), ("k3!=v", 0), ("absent", 0), ("!k99", 0)):
            found = self.call("GET", f"{self.maps}?labelSelector={long},{more}")
            self.assertEqual(len(found["items"]), count, more)

    def test_yaml_bodies_leave_no_memory_in_use(self):
        """Pipelined requests run in one loop iteration, as those of other clients can."""
        text = "a: &a [" + "a," * 60 + "]\nb: &b [" + "*a," * 60 + "]\nc: [" + "*b," * 60 + "]"
        request = (f"POST {self.maps} HTTP/1.1\r\nHost: a\r\nContent-Type: application/yaml\r\n"
                   f"Content-Length: {len(text)}\r\n\r\n{text}")  # fmt: skip
        last = "GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
        with self.cluster.client() as client:
            client.call("GET", self.maps)
            client.connection.sock.sendall((request * 8 + last).encode())
            with client.connection.sock.makefile("rb") as stream:
                responses = stream.read()
        self.assertEqual(responses.count(b"HTTP/1.1 400 "), 8, responses[-600:])

    def test_large_bodies_are_cheap(self):
        """Each of these requests would take far longer with pairwise comparisons."""

        def keys(count, prefix):
            return {f"{prefix}{i:x}": "" for i in range(count)}

        def check(code, method, path, body, content_type="application/json"):
            with self.cluster.client() as client:
                response = client.call(method, path, body, {"Content-Type": content_type})
            self.assertEqual(response.code, code, response.text[:300])
            return response.text

        for text, limit in (("- &a a\n" * 1001, "1,000 anchors"), ("%TAG ! a\n" * 101, "100 %TAG")):
            self.assertIn(limit, check(400, "POST", self.maps, text, "application/yaml"))
        check(201, "POST", self.maps, "metadata: {name: text}\ndata: {a: '" + "& " * 2000 + "'}",
              "application/yaml")  # fmt: skip
        both = named("a", data=keys(70000, "a"), binaryData=keys(70000, "b"))
        both["binaryData"]["a0"] = ""
        check(422, "POST", self.maps, both)
        services = f"/api/v1/namespaces/{self.ns}/services"
        ports = [{"name": f"p{i}", "port": i} for i in range(1, 10000)]
        check(422, "POST", services, named("a", spec={"ports": ports}))
        check(201, "POST", services, named("a", spec={"clusterIP": "None", "ports": ports}))
        check(422, "PUT", f"{services}/a", named("a", spec={"ports": [{"port": 1}] * 50000}))
        node_port = named("b", spec={"type": "NodePort", "ports": ports[:2]})
        created = self.call("POST", services, node_port)["spec"]["ports"]
        node_port["spec"]["ports"].reverse()
        updated = self.call("PUT", f"{services}/b", node_port)["spec"]["ports"]
        self.assertEqual(updated, created[::-1])
        check(201, "POST", self.maps, named("a"))
        check(200, "PATCH", f"{self.maps}/a", {"data": keys(80000, "a")}, MERGE["Content-Type"])
        check(413, "PATCH", f"{self.maps}/a?fieldManager=a", a_map("a") | {"data": keys(8000, "b")},
              "application/apply-patch+yaml")  # fmt: skip

    def test_foreign_dependent_cannot_block(self):
        uid = self.call("POST", self.maps, named("a"))["metadata"]["uid"]
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "a", "uid": uid,
                 "blockOwnerDeletion": True}  # fmt: skip
        foreign = a_map("foreign", ownerReferences=[owner])
        self.call("POST", "/api/v1/namespaces/default/configmaps", foreign)
        self.call("DELETE", f"{self.maps}/a", {"propagationPolicy": "Foreground"})
        wait_for("the owner is removed", lambda: not self.exists(f"{self.maps}/a"))

    def test_tenant_cannot_block_a_cluster_scoped_owner(self):
        roles, group = f"{RBAC}/clusterroles", "rbac.authorization.k8s.io"
        uid = self.call("POST", roles, named("owner"))["metadata"]["uid"]
        loose = {"apiVersion": f"{group}/v1", "kind": "ClusterRole", "name": "owner", "uid": uid}
        owner = loose | {"blockOwnerDeletion": True}
        self.grant_admin()
        blocking, denial = a_map("a", ownerReferences=[owner]), "clusterroles/finalizers"
        self.forbidden(denial, "POST", self.maps, blocking, user="ann")
        for name, reference in (("a", loose), ("forged", owner | {"kind": "Unknown"})):
            self.call("POST", self.maps, a_map(name, ownerReferences=[reference]), "ann")
            self.forbidden(denial, "PUT", f"{self.maps}/{name}",
                           a_map(name, ownerReferences=[owner]), user="ann")  # fmt: skip
        binding = self.grant("finalize", rule(group, denial, "update"), is_cluster_wide=True)
        self.call("PUT", f"{self.maps}/a", blocking, "ann")
        self.call("DELETE", binding)
        controller = a_map("a", ownerReferences=[owner | {"controller": True}])
        self.call("PUT", f"{self.maps}/a", controller, "ann")
        self.call("DELETE", f"{roles}/owner", {"propagationPolicy": "Foreground"})
        wait_for("the owner is removed", lambda: not self.exists(f"{roles}/owner"))
        self.assertFalse(self.exists(f"{self.maps}/a"))

    def test_repeated_references_are_orphaned_at_once(self):
        uid = self.call("POST", self.maps, named("a"))["metadata"]["uid"]
        owners = [{"apiVersion": "v1", "kind": "X", "name": str(i), "uid": uid} for i in range(256)]
        self.call("POST", self.maps, a_map("b", ownerReferences=owners))
        self.call("DELETE", f"{self.maps}/a", {"propagationPolicy": "Orphan"})

        def count():
            return len(self.call("GET", f"{self.maps}/b")["metadata"].get("ownerReferences", []))

        wait_for("the dependent is updated", lambda: count() < len(owners))
        self.assertEqual(count(), 0)

    def test_rbac_size_is_limited(self):
        roles = f"{RBAC}/namespaces/{self.ns}/roles"
        self.grant_admin()
        one = rule("", "pods", "get")
        self.call("POST", roles, named("many", rules=[one] * 1999), user="ann")
        self.forbidden("2000 rules", "POST", roles, named("more", rules=[one] * 2), user="ann")
        self.call("PUT", f"{roles}/many", named("many", rules=[one] * 2000), user="ann")
        self.call("DELETE", f"{roles}/many", user="ann")
        wide = [{**one, "resourceNames": ["x"] * 16000}]
        self.call("POST", roles, named("wide", rules=wide), user="ann")
        self.forbidden("30000 entries", "POST", roles, named("wider", rules=wide), user="ann")
        large = [{**one, "resourceNames": ["x" * 800000]}]
        for name in "ab":
            self.call("POST", roles, named(name, rules=large), user="ann")
        self.forbidden("2 MiB", "POST", roles, named("c", rules=large), user="ann")
        self.call("POST", roles, named("c", rules=large))
        self.call("PUT", f"{roles}/c", named("c", rules=[one]), user="ann")

    def test_rbac_limit_holds_for_concurrent_writes_and_stacks(self):
        roles = f"{RBAC}/namespaces/{self.ns}/roles"
        self.grant_admin()
        rules = [rule("", "pods", "get")] * 1100
        clients = [self.enterContext(self.cluster.client(user="ann")) for _ in range(8)]
        for client in clients:
            client.call("GET", "/version")
        leader = self.cluster.leader()
        leader.pause()
        try:
            for i, client in enumerate(clients):
                body = json.dumps(named(f"r{i}", rules=rules), separators=(",", ":"))
                client.connection.request("POST", roles, body, {"Content-Type": "application/json"})
        finally:
            leader.resume()
        codes = sorted(client.connection.getresponse().status for client in clients)
        self.assertEqual(codes, [201] + [403] * 7)
        item = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": rules[:500]}
        both = stack("both", *({"name": f"s{i}", "object": item} for i in range(2)))
        self.call("POST", self.stacks, both, user="ann")
        wait_for(
            "the rejection",
            lambda: "2000 rules" in json.dumps(self.call("GET", f"{self.stacks}/both")),
        )

    def test_rbac_work_is_bounded(self):
        """Repeated subjects and resources cost nothing, and a Stack's roles share one budget."""
        base = f"{RBAC}/namespaces/{self.ns}"
        self.grant_admin()
        role = named("a", rules=[rule("", "pods " * 9000, "get", resourceNames=["x"])])
        self.call("POST", f"{base}/roles", role, user="ann")
        binding = named("a", roleRef={"kind": "Role", "name": "a"},
                        subjects=[{"kind": "User", "name": "ann"}] * 2000)  # fmt: skip
        self.call("POST", f"{base}/rolebindings", binding, user="ann")
        wide = [rule("", "pods " * 100, "get " * 90)]
        self.call("POST", f"{base}/roles", named("b", rules=wide), user="ann")
        item = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": wide}
        many = stack("many", *({"name": f"r{i}", "object": item} for i in range(30)))
        self.forbidden("too many", "POST", self.stacks, many, user="ann")

    def test_namespace_deletion_needs_permissions(self):
        self.call("POST", self.stacks, stack("web", config_map("outside", "default")))
        self.wait_reason(f"{self.stacks}/web", "Synced")
        self.grant("ns", rule("", "namespaces", resourceNames=[self.ns]), is_cluster_wide=True)
        namespace = f"/api/v1/namespaces/{self.ns}"
        self.forbidden("resource outside", "DELETE", namespace, user="ann")
        self.call("PATCH", f"{self.stacks}/web", {"spec": {"deletionPolicy": "Retain"}})
        self.call("DELETE", namespace, user="ann")
        wait_for("the deletion", lambda: not self.exists(f"{self.stacks}/web"))
        self.assertTrue(self.exists("/api/v1/namespaces/default/configmaps/outside"))


class RecreatedStack(unittest.TestCase):
    def test_inventory_is_not_inherited(self):
        """The controller is stopped, so that it never sees the name without a Stack."""
        stacks = f"/apis/{INFRA}/v1/namespaces/default/stacks"
        victim = "/api/v1/namespaces/kube-system/configmaps/victim"
        with Cluster(count=1) as cluster:
            server = cluster.leader()

            def restart(*options):
                server.kill()
                server.options = options
                server.start(wait=True)

            def exists(path):
                return cluster.call("GET", path, codes=(200, 404))["kind"] != "Status"

            cluster.call("POST", stacks, stack("web", config_map("victim", "kube-system")),
                         codes=(201,))  # fmt: skip
            wait_for("the object", lambda: exists(victim))
            restart("--controllers", "none")
            cluster.call("PATCH", f"{stacks}/web", {"metadata": {"finalizers": None}}, MERGE)
            cluster.call("DELETE", f"{stacks}/web?propagationPolicy=Orphan")
            if exists(f"{stacks}/web"):
                cluster.call("PATCH", f"{stacks}/web", {"metadata": {"finalizers": None}}, MERGE)
            successor = stack("web")
            successor["metadata"]["finalizers"] = [f"{INFRA}/resources"]
            cluster.call("POST", stacks, successor, codes=(201,))
            cluster.call("DELETE", f"{stacks}/web")
            restart()
            wait_for("the deletion", lambda: not exists(f"{stacks}/web"))
            self.assertTrue(exists(victim))


if __name__ == "__main__":
    run_tests(__doc__)
