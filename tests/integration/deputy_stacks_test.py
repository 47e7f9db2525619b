#!/usr/bin/env python3
"""Tests permissions and deletion protection where a Stack's spec differs from what it manages:
after unapplied edits, and after direct edits of its objects.

Usage: deputy_stacks_test.py [--seed N] [unittest arguments]
"""
import base64
import json

from cluster import run_tests, wait_for
from deputy import (CRDS, FLOW, INFRA, MISSING_OWNER, RBAC, DeputyTest, a_map,
                    config_map, machine, named, rule, stack)  # fmt: skip

FOREIGN = "/api/v1/namespaces/kube-system/configmaps"
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
TERRAFORM = "terraform.tutti.dev"


def nested(*resources, **spec):
    return {"name": "inner", "object": stack("inner", *resources, **spec)}


def quoting(namespace, **resource):
    """Returns resources whose plan fails with a message that quotes the Secret `namespace`/db."""
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": namespace}}
    inner = nested(parameters={"word": "${db.data.word}"},
                   parameterDefinitions={"word": {"type": "string", "enum": ["none"]}})  # fmt: skip
    return {"name": "db", "object": secret, **resource}, {**inner, **resource}


def service(**spec):
    return named("front", apiVersion="v1", kind="Service", spec={"ports": [{"port": 80}], **spec})


class Stacks(DeputyTest):
    def setUp(self):
        super().setUp()
        self.web, self.inner = f"{self.stacks}/web", f"{self.stacks}/inner"
        self.front = f"/api/v1/namespaces/{self.ns}/services/front"
        self.bind_edit()

    def create(self, *resources, user="admin", **spec):
        self.call("POST", self.stacks, stack("web", *resources, **spec), user)
        self.wait_reason(self.web, "Synced")

    def take_over(self, **spec):
        self.call("PATCH", self.web, {"spec": spec} | self.takeover(self.web))

    def wait_blocked(self, text):
        """Waits until the Stack reports `text`, and fails as soon as it deletes `db` instead."""
        wait_for(text, lambda: not self.exists(f"{self.maps}/db")
                 or text in str(self.send("GET", self.web).json.get("status")))  # fmt: skip
        self.assertTrue(self.exists(f"{self.maps}/db"))

    def abandon(self, resource):
        """Leaves a suspended Stack of ann that no longer lists `resource`, and revokes her access
        to kube-system.
        """
        binding = self.grant(self.ns, rule("", "configmaps"), is_cluster_wide=True)
        self.create(resource, user="ann")
        self.edit(self.web, suspend=True, resources=[])
        return lambda: self.call("DELETE", binding)

    def foreign_secret(self):
        """Creates the Secret db in another namespace, and returns that and the encoded value."""
        other, word = f"{self.ns}-other", base64.b64encode(b"swordfish").decode()
        self.call("POST", "/api/v1/namespaces", named(other))
        self.call("POST", f"/api/v1/namespaces/{other}/secrets", named("db", data={"word": word}))
        return other, word

    def terraform_resource(self, **spec):
        """Returns a resource of a Terraform kind without a provider, and the path of its object."""
        fields = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        schema = fields | {"properties": {
            "spec": fields | {"properties": {"replace": {"type": "string"}}}}}  # fmt: skip
        response = self.send("POST", CRDS, named(f"things.{TERRAFORM}", spec={
            "group": TERRAFORM, "scope": "Namespaced",
            "names": {"plural": "things", "kind": "Thing"},
            "versions": [{"name": "v1", "served": True, "storage": True,
                          "schema": {"openAPIV3Schema": schema}}]}))  # fmt: skip
        self.assertIn(response.code, (201, 409), response.text)
        things = self.path(TERRAFORM, "things")
        wait_for("the kind", lambda: self.exists(things))
        self.grant("things", rule(TERRAFORM, "things"))
        spec = {"provider": "none", **spec}
        manifest = {"apiVersion": f"{TERRAFORM}/v1", "kind": "Thing", "spec": spec}
        return {"name": "thing", "object": manifest}, f"{things}/thing"

    def test_planned_write_rejects_duplicate_fields(self):
        other, word = self.foreign_secret()
        first = json.dumps(stack("web", *quoting(other)))
        body = first[:-1] + ', "spec": {"resources": []}}'
        response = self.send("POST", f"{self.stacks}?plannedAt=1&dryRun=All", body, "ann")
        self.assertNotIn(word, response.text)
        self.assertEqual(response.code, 400, response.text)
        self.assertIn("duplicate field", response.text)

    def test_planned_merge_reads_no_foreign_secret(self):
        """The write omits a stored parameter, which the plan's merge keeps."""
        other, word = self.foreign_secret()
        self.call("POST", self.stacks, stack("web", parameters={"on": True}), "ann")
        definitions = {"on": {"type": "boolean", "default": False}}
        edited = stack("web", *quoting(other, when="${parameters.on}"),
                       parameterDefinitions=definitions)  # fmt: skip
        revision = self.plan(a_map("any")).json["revision"]
        response = self.send("PUT", f"{self.web}?plannedAt={revision}&dryRun=All", edited, "ann")
        self.assertNotIn(word, response.text)
        self.assertIn(response.code, (200, 409), response.text)

    def test_planned_tenant_write_detects_stale_plan(self):
        self.call("POST", self.stacks, stack("web", config_map("a"), driftPolicy="Ignore"), "ann")
        wait_for("the object exists", lambda: self.exists(f"{self.maps}/a"))
        edited = stack("web", config_map("a"), config_map("b"), driftPolicy="Ignore")

        def is_stale():
            revision = self.plan(edited, user="ann").json["revision"]
            self.call("PATCH", f"{self.maps}/a", {"data": {"at": str(revision)}})
            path = f"{self.web}?plannedAt={revision}&dryRun=All"
            return 'configmaps \\"a\\" has changed' in self.send("PUT", path, edited, "ann").text

        wait_for("the write names the changed object", is_stale)

    def test_policy_check_reads_no_foreign_object(self):
        self.check_policy_message("ann")

    def test_policy_check_of_administrator(self):
        self.check_policy_message("admin")

    def check_policy_message(self, author):
        """The nested Stack keeps a resource whose object ann may no longer read."""
        other, word = f"{self.ns}-other", "swordfish"
        foreign = f"/api/v1/namespaces/{other}/configmaps/db"
        self.call("POST", "/api/v1/namespaces", named(other))
        binding = self.grant(self.ns, rule("", "configmaps"), is_cluster_wide=True)
        self.create(nested(), user=author, driftPolicy="Ignore")
        last = quoting(other)[1]["object"] | named("last")
        self.edit(self.inner, failurePolicy="Keep", resources=[
            config_map("db", other), {"name": "last", "object": last}])  # fmt: skip
        wait_for("the object", lambda: self.exists(foreign))
        self.call("DELETE", binding)
        self.wait_reason(self.inner, "Paused")
        self.call("PATCH", foreign, {"data": {"word": word}})
        policies = "/apis/policy.tutti.dev/v1/planpolicies"
        self.addCleanup(self.send, "DELETE", f"{policies}/{self.ns}")
        self.call("POST", policies, named(self.ns, spec={
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": self.ns}},
            "validations": [{"expression": "false", "message": "frozen"}]}))  # fmt: skip
        self.edit(self.web, author, resources=[nested(), config_map("new")])
        message = self.wait_reason(self.web, "PlanDenied")
        self.assertNotIn(word, message)
        self.assertIn("frozen", message)

    def test_replacement_plan_skips_paused_stack(self):
        """The nested Stack keeps an output from an object that ann may no longer read."""
        foreign, word = f"{FOREIGN}/word", "swordfish"
        inner = nested(outputs={"word": "one"})
        thing, path = self.terraform_resource(
            replace="WhenNeeded", arguments={"word": "${inner.status.outputs.word}"})  # fmt: skip
        binding = self.grant(self.ns, rule("", "configmaps"), is_cluster_wide=True)
        self.call("POST", self.stacks,
                  stack("web", inner, thing, driftPolicy="Ignore", failurePolicy="Keep"), "ann")
        wait_for("the object", lambda: self.exists(path))
        self.edit(self.inner, resources=[config_map("word", "kube-system")],
                  outputs={"word": "${word.data.word}"}, failurePolicy="Keep")  # fmt: skip
        wait_for("the object", lambda: self.exists(foreign))
        self.call("DELETE", binding)
        self.wait_reason(self.inner, "Paused")
        self.call("PATCH", foreign, {"data": {"word": word}})
        self.edit(self.web, resources=[config_map("probe"), inner, thing])
        wait_for("the pass", lambda: self.exists(f"{self.maps}/probe"))
        self.assertNotIn(word, self.send("GET", path).text)

    def test_repair_drops_added_parameters(self):
        definitions = {"target": {"type": "string", "default": self.ns}}
        self.create(nested(config_map("planted", "${parameters.target}"),
                           parameterDefinitions=definitions))  # fmt: skip
        self.edit(self.inner, resources=[], parameters={"target": "kube-system"})
        wait_for("the repair", lambda: self.call("GET", self.inner)["spec"].get("resources"))
        wait_for("the object", lambda: self.exists(f"{self.maps}/planted")
                 or self.exists(f"{FOREIGN}/planted"))  # fmt: skip
        self.assertFalse(self.exists(f"{FOREIGN}/planted"))
        self.assertNotIn("parameters", self.call("GET", self.inner)["spec"])

    def test_new_server_needs_the_grants_of_its_software(self):
        self.grant("machines", rule(INFRA, "serverproviders", "use"))
        servers, spec = self.path(INFRA, "servers"), {"provider": "none"}
        software = {"variables": {"server": "other"}, "server": "node", "playbook": "join"}
        self.call("POST", self.path(INFRA, "software"), named("join", spec=software))
        self.forbidden('use playbooks.infra.tutti.dev "join"', "POST", servers,
                       named("node", spec=spec), user="ann")  # fmt: skip
        self.call("POST", servers, named("other", spec=spec), "ann")
        server = {"apiVersion": f"{INFRA}/v1", "kind": "Server", "spec": spec}
        self.call("POST", self.stacks, stack("web", {"name": "node", "object": server}), "ann")
        wait_for("the rejection", lambda: "use playbooks" in str(self.call("GET", self.web)))
        self.assertFalse(self.exists(f"{servers}/node"))
        self.grant("join", rule(INFRA, "playbooks", "use", resourceNames=["join"]))
        self.call("POST", f"{servers}?dryRun=All", named("node", spec=spec), "ann")

    def test_stack_keeps_a_server_that_it_could_not_recreate(self):
        self.grant("machines", rule(INFRA, "serverproviders", "use"))
        node = f"{self.path(INFRA, 'servers')}/node"

        def resources(provider):
            spec = {"provider": provider}
            return [{"name": "node",
                     "object": {"apiVersion": f"{INFRA}/v1", "kind": "Server", "spec": spec}}]

        self.call("POST", self.stacks, stack("web", *resources("a"), failurePolicy="Keep"), "ann")
        wait_for("the Server", lambda: self.exists(node))
        self.call("POST", self.path(INFRA, "software"),
                  named("join", spec={"server": "node", "playbook": "join"}))  # fmt: skip
        self.edit(self.web, resources=resources("b"))

        def is_deleted():
            return "deletionTimestamp" in self.call("GET", node)["metadata"]

        wait_for("the rejection",
                 lambda: is_deleted() or "use playbooks" in str(self.call("GET", self.web)))
        self.assertFalse(is_deleted())

    def test_server_keeps_its_finalizer(self):
        """The second finalizer holds the Server. Its provider is not installed."""
        self.grant("web", rule(INFRA, "serverproviders", "use"))
        servers, hold = self.path(INFRA, "servers"), "example.com/hold"
        web, own = f"{servers}/web", f"{INFRA}/server"
        server = {"metadata": {"name": "web", "finalizers": [own, hold]},
                  "spec": {"provider": "none"}}  # fmt: skip
        self.call("POST", servers, server, "ann")
        patch = {"metadata": {"finalizers": [hold]}}
        self.assertIn(own, self.call("PATCH", web, patch, "ann")["metadata"]["finalizers"])
        self.assertNotIn(own, self.call("PATCH", web, patch)["metadata"]["finalizers"])

        # A Server whose provider may have run keeps its finalizer while the deletion fails.
        def is_provisioned():
            self.call("PATCH", f"{web}/status", {"status": {"provisioned": True}})
            return own in self.call("GET", web)["metadata"]["finalizers"]

        wait_for("the finalizer", is_provisioned)
        self.call("DELETE", web, user="ann")
        self.forbidden("permission to update serverproviders", "PATCH", web, patch, user="ann")
        self.call("PATCH", web, {"metadata": {"finalizers": None}})
        self.assertFalse(self.exists(web))

    def test_repair_covers_additional_locations(self):
        self.grant("web", rule(INFRA, "playbooks", "use"),
                   rule(INFRA, "serverproviders", "use", resourceNames=["none"]))  # fmt: skip
        spec = {"replicas": 0, "server": {"provider": "none"},
                "additionalLocations": [{"provider": "secret"}]}  # fmt: skip
        self.call("POST", self.stacks, stack("web", {"name": "pool", "object": {
            "apiVersion": f"{INFRA}/v1", "kind": "ServerPool", "spec": spec}}))  # fmt: skip
        pool = f"{self.path(INFRA, 'serverpools')}/pool"
        wait_for("the object", lambda: self.exists(pool))
        swap = {"additionalLocations": [{"provider": "none"}], "software": {"playbook": "web"}}
        self.call("PATCH", pool, {"spec": swap} | self.takeover(pool), "ann")
        wait_for("the repair", lambda: "secret" in str(self.call("GET", pool)["spec"]))
        self.assertNotIn("software", self.call("GET", pool)["spec"])

    def test_repair_restores_secrets_alone(self):
        """Ann replaces a reference to a Secret that she may not read, and adds a field."""
        def resource(name, group, kind, /, **spec):
            manifest = {"apiVersion": f"{group}/v1", "kind": kind, "spec": spec}
            return {"name": name, "object": manifest}, f"{self.path(group, kind.lower())}s/{name}"

        dns, ref = "dns.tutti.dev", {"name": "private"}
        self.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/edit")
        self.grant("own", rule("", "secrets", resourceNames=["own"]), rule(INFRA, "s3buckets"),
                   rule("", "secrets", "create"), rule(dns, "dnsrecordsets"))  # fmt: skip
        cases = [
            (*resource("bucket", INFRA, "S3Bucket", region="eu-west-1", bucket="bucket",
                       credentialsSecretRef=ref),
             {"credentialsSecretRef": {"name": "own"}}, {"allowPublic": True}),
            (*resource("record", dns, "DNSRecordSet", zone="example.com", name="www", type="A",
                       values=["192.0.2.1"], server="192.0.2.53:53", tsigSecretRef=ref),
             {"tsigSecretRef": {"name": "own"}}, {"adopt": True}),
            (*self.terraform_resource(
                argumentSecrets=[{"argument": "password", "secret": "private", "key": "a"}]),
             {"argumentSecrets": None}, {"writeConnectionSecretToRef": {"name": "own"}})]
        self.call("POST", self.stacks, stack("web", *(c[0] for c in cases), failurePolicy="Keep"))
        for _, path, swap, added in cases:
            with self.subTest(path):
                wait_for("the object", lambda path=path: self.exists(path))
                self.edit(path, **swap, **added, deletionPolicy="Retain")
                wait_for("the repair", lambda p=path: "private" in str(self.call("GET", p)["spec"]))
                spec = self.call("GET", path)["spec"]
                self.assertFalse(added.keys() & spec.keys(), spec)
                self.assertEqual(spec["deletionPolicy"], "Retain")

    def test_repair_drops_fields_of_other_kinds(self):
        """Ann removes what she may not use, or changes another field, and adds a field."""
        ref, url = {"name": "private"}, "https://example.com/a"
        self.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/edit")
        cases = [  # group, kind, plural, spec, ann's change, ann's addition
            (FLOW, "Function", "functions", {"endpoint": url, "secret": "private"},
             {"secret": None}, {"region": "eu-west-1"}),
            ("delivery.tutti.dev", "GitRepository", "gitrepositories",
             {"url": url, "serviceAccountName": "private", "suspend": True},
             {"serviceAccountName": "own"}, {"ref": {"branch": "unreviewed"}}),
            ("cost.tutti.dev", "MetricSource", "metricsources",
             {"metric": "private", "http": {"url": url, "valuePath": "{.a}"}},
             {"metric": "other"}, {"http": {"secretRef": ref}})]  # fmt: skip
        self.grant("own", rule("", "serviceaccounts", "impersonate", resourceNames=["own"]),
                   *(rule(group, plural) for group, _, plural, *_ in cases))  # fmt: skip
        self.call("POST", self.stacks, stack("web", *(
            {"name": plural, "object": {"apiVersion": f"{group}/v1", "kind": kind, "spec": spec}}
            for group, kind, plural, spec, *_ in cases), failurePolicy="Keep"))  # fmt: skip
        for group, _, plural, _, change, added in cases:
            path, (field,) = f"{self.path(group, plural)}/{plural}", change
            with self.subTest(plural):
                wait_for("the object", lambda path=path: self.exists(path))
                before = self.call("GET", path)["spec"]
                self.edit(path, **change, **added)
                wait_for("the repair", lambda path=path, field=field:
                         self.call("GET", path)["spec"].get(field) == "private")  # fmt: skip
                self.assertEqual(self.call("GET", path)["spec"], before)

    def test_update_keeps_only_the_fields_that_it_ignores(self):
        """The manifest lacks the parent of the ignored field, and later stops ignoring it."""
        path = f"{self.path('autoscaling', 'horizontalpodautoscalers')}/hpa".replace("/v1/", "/v2/")
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        window = "spec.behavior.scaleDown.stabilizationWindowSeconds"

        def resource(replicas, **fields):
            spec = {"scaleTargetRef": target, "maxReplicas": replicas}
            manifest = {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler"}
            return {"name": "hpa", "object": manifest | {"spec": spec}, **fields}

        def update(replicas, **fields):
            self.edit(self.web, "admin", resources=[resource(replicas, **fields)])
            wait_for("the write", lambda: self.call("GET", path)["spec"]["maxReplicas"] == replicas)
            spec = self.call("GET", path)["spec"]
            return spec.get("behavior", {}).get("scaleDown", {}).get(window.split(".")[-1])

        self.call("POST", self.stacks, stack("web", resource(2), failurePolicy="Keep"))
        wait_for("the object", lambda: self.exists(path))
        self.edit(path, "admin", behavior={"scaleDown": {"stabilizationWindowSeconds": 7}})
        self.assertEqual(update(3, ignoreChanges=[window]), 7)
        self.assertEqual(update(4, ignoreChanges=[window]), 7)
        self.assertNotEqual(update(5), 7)

    def test_repair_approves_only_listed_ports(self):
        listed = {"name": "http", "port": 80}
        manifest = service(type="LoadBalancer", ports=[listed])
        self.call("POST", self.stacks, stack("web", {"name": "front", "object": manifest}))
        wait_for("the object", lambda: self.exists(self.front))
        self.edit(self.front, type="ClusterIP", ports=[listed, {"name": "ssh", "port": 22}])
        wait_for("the repair", lambda: self.call("GET", self.front)["spec"]["type"] != "ClusterIP")
        annotations = self.call("GET", self.front)["metadata"]["annotations"]
        self.assertEqual(annotations["tutti.dev/authorized-addresses"], "nodes:80")

    def test_change_of_the_type_approves_only_the_writers_ports(self):
        http, ssh = {"name": "http", "port": 80}, {"name": "ssh", "port": 22}
        applied = "kubectl.kubernetes.io/last-applied-configuration"

        def write(user, kind, ports=None, manifest=None):
            patch = {"spec": {"type": kind} | ({"ports": ports} if ports else {})}
            if manifest:
                patch["metadata"] = {"annotations": {applied: json.dumps(service(ports=manifest))}}
            metadata = self.call("PATCH", self.front, patch, user)["metadata"]
            return metadata.get("annotations", {}).get("tutti.dev/authorized-addresses")

        self.wait_tenants()
        self.call("POST", self.front.rpartition("/")[0], named("front", spec={"ports": [http]}))
        write("ann", "ClusterIP", [http, ssh], manifest=[http, ssh])
        self.assertIsNone(write("admin", "LoadBalancer"))
        write("ann", "ClusterIP")
        self.assertEqual(write("admin", "LoadBalancer", manifest=[http]), "nodes:80")

    def test_rollback_runs_as_earlier_identity(self):
        def set_task(method, path, *task):
            definition = machine("flow", *task)["spec"]["definition"]
            self.call(method, path, a_map("source") | {"data": {"a": definition}}, "ann")

        set_task("POST", self.maps, "object:apply", a_map("harmless"))
        flow = machine("flow", "", {}, definition="${configmap/source:data.a}")
        self.create({"name": "flow", "object": flow}, user="ann")
        self.edit(self.web, suspend=True)
        set_task("PATCH", f"{self.maps}/source", "object:apply", stack("root"))
        self.call("POST", self.maps, a_map("taken"), "ann")
        self.take_over(suspend=None, resources=[config_map("taken")])

        def is_planted():
            return "root" in self.call("GET", f"{self.machines}/flow")["spec"]["definition"]

        wait_for("the rollback", lambda: is_planted()
                 or "requires all permissions" in str(self.status(self.web)))  # fmt: skip
        self.assertFalse(is_planted())

    def test_rollback_pauses_without_earlier_identity(self):
        self.create(config_map("db"), user="ann")
        self.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/edit")
        self.call("POST", self.maps, a_map("taken"))
        self.take_over(resources=[config_map("taken")])
        wait_for("the pause", lambda: "the rollback" in str(self.status(self.web)["conditions"])
                 or "RolledBack" in str(self.status(self.web)))  # fmt: skip
        self.assertIn('runs as "ann"', self.wait_reason(self.web, "Ready"))

    def test_takeover_covers_the_rollback(self):
        self.create(config_map("db"), user="ann")
        self.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/edit")
        self.wait_reason(self.web, "Paused")
        self.call("PATCH", self.web, self.takeover(self.web))
        self.wait_reason(self.web, "Synced")
        self.call("POST", self.maps, a_map("taken"))
        self.edit(self.web, "admin", resources=[config_map("taken")])
        self.wait_reason(self.web, "RolledBack")

    def take_over_suspended(self, planted, reviewed):
        """Lets the administrator replace ann's resource in a Stack that does not apply it yet."""
        self.call("POST", self.stacks, stack("web", planted), "ann")
        wait_for("the object", lambda: self.exists(self.inner))
        self.edit(self.web, suspend=True)
        self.take_over(resources=[reviewed])

    def test_nested_additions_inherit_no_identity(self):
        def inner(addresses=None, **spec):
            manifest = service(**({"externalIPs": addresses} if addresses else {}))
            return nested({"name": "front", "object": manifest}, config_map("probe"), **spec)

        computed, probe = ["${parameters.ip}"], f"{self.maps}/probe"
        definitions = {"parameterDefinitions": {"ip": {"type": "string", "default": "192.0.2.1"}}}
        keys = [f"k{i}" for i in range(6000)]
        forward, backward = (inner(["192.0.2.2"], parameters={"p": dict.fromkeys(order, 1)})
                             for order in (keys, keys[::-1]))  # fmt: skip
        cases = {"field": (inner(["192.0.2.2"]), inner()),
                 "too costly to compare": (forward, backward | {"dependsOn": []}),
                 "parameter": (inner(computed, parameters={"ip": "192.0.2.3"}, **definitions),
                               inner(computed, **definitions))}  # fmt: skip
        for name, (planted, reviewed) in cases.items():
            with self.subTest(name):
                self.take_over_suspended(planted, reviewed)
                wait_for("the probe", lambda: self.exists(probe))
                self.call("DELETE", probe)
                wait_for("a pass after the takeover", lambda: self.exists(probe))
                self.assertFalse(self.exists(self.front))
            self.call("DELETE", self.web)
            wait_for("the deletion", lambda: not self.exists(self.web))

    def test_matching_nested_stack_inherits(self):
        inner = nested({"name": "front", "object": service(externalIPs=["${parameters.ip}"])},
                       config_map("db", dependsOn=[], protect=False),
                       parameterDefinitions={"ip": {"type": "string"}},
                       parameters={"ip": "192.0.2.${1 + 3}"})  # fmt: skip
        self.take_over_suspended(inner, inner | {"dependsOn": []})
        self.call("PATCH", self.web, self.takeover(self.web))
        wait_for("the object", lambda: self.exists(self.front))

    def test_reference_matches_no_added_fields(self):
        def flow(**spec):
            return {"name": "flow", "object": machine("flow", "object:apply", service(**spec))}

        self.create(flow(type="ClusterIP", externalIPs=["192.0.2.5"], sessionAffinity="None"),
                    user="ann")  # fmt: skip
        self.call("POST", self.path(FLOW, "statemachineversions"),
                  named("flow.1", spec={"stateMachine": "flow"}), "ann")  # fmt: skip
        self.take_over(resources=[flow(type="${'ClusterIP'}")])
        executions = self.path(FLOW, "executions")
        run = named("run", spec={"stateMachine": "flow", "version": 1})
        self.call("POST", executions, run, "ann")
        self.assertIn("externalips", self.finish(f"{executions}/run").get("cause", ""))

    def test_computed_parameter_matches_no_json(self):
        def inner(value):
            flow = machine("flow", "object:apply", a_map("${parameters.p.name}"))
            return nested({"name": "flow", "object": flow},
                          parameterDefinitions={"p": {"type": "object"}},
                          parameters={"p": value})  # fmt: skip

        self.take_over_suspended(inner({"name": 'a", "generateName": "b'}),
                                 inner("${{'name': 'a'}}"))  # fmt: skip
        self.call("DELETE", f"{RBAC}/namespaces/{self.ns}/rolebindings/edit")
        self.assertIn('runs as "ann"', self.wait_reason(self.inner, "Paused"))

    def test_deletion_authorizes_unlisted_objects(self):
        self.abandon(config_map("unlisted", "kube-system"))()
        self.forbidden("resource unlisted", "DELETE", self.web, user="ann")
        self.forbidden("resource unlisted", "PATCH", self.web, MISSING_OWNER, user="ann")
        self.call("DELETE", self.web)
        wait_for("the deletion", lambda: not self.exists(f"{FOREIGN}/unlisted"))

    def test_deletion_skips_retained_objects(self):
        self.create(nested(config_map("retained", "kube-system"), deletionPolicy="Retain"))
        wait_for("the object", lambda: self.exists(f"{FOREIGN}/retained"))
        self.call("DELETE", self.web, user="ann")
        wait_for("the deletion", lambda: not self.exists(self.web))
        self.assertTrue(self.exists(f"{FOREIGN}/retained"))

    def test_deletion_ignores_unapplied_retain(self):
        resource = config_map("unapplied", "kube-system")
        self.create(nested(resource))
        wait_for("the object", lambda: self.exists(f"{FOREIGN}/unapplied"))
        self.edit(self.web, "admin", suspend=True,
                  resources=[nested(resource, deletionPolicy="Retain")])  # fmt: skip
        self.forbidden("resource unapplied", "DELETE", self.web, user="ann")

    def test_pruning_skips_retained_objects(self):
        kept = nested(config_map("kept", "kube-system"), deletionPolicy="Retain")
        self.create({"name": "middle", "object": stack("middle", kept)})
        wait_for("the object", lambda: self.exists(f"{FOREIGN}/kept"))
        self.edit(self.web, resources=[])
        wait_for("the deletion", lambda: not self.exists(self.inner))
        self.assertTrue(self.exists(f"{FOREIGN}/kept"))

    def test_removing_retain_is_authorized(self):
        """Otherwise ann could remove the policy after she has deleted the outer Stack."""
        binding = self.grant(self.ns, rule("", "configmaps"), is_cluster_wide=True)
        self.create(nested(config_map("exposed", "kube-system")), user="ann")
        wait_for("the object", lambda: self.exists(f"{FOREIGN}/exposed"))
        self.edit(self.web, failurePolicy="Keep",
                  resources=[nested(suspend=True, deletionPolicy="Retain")])  # fmt: skip
        wait_for("the update", lambda: self.call("GET", self.inner)["spec"].get("suspend"))
        self.call("DELETE", binding)
        self.forbidden("resource exposed", "PATCH", self.inner,
                       {"spec": {"deletionPolicy": "Delete"}}, user="ann")  # fmt: skip
        self.edit(self.web, resources=[nested(suspend=True, deletionPolicy="Delete")])
        wait_for("the rejection", lambda: "resource exposed" in str(self.status(self.web)))
        self.assertEqual(self.call("GET", self.inner)["spec"]["deletionPolicy"], "Retain")

    def test_pruning_authorizes_nested_objects(self):
        self.abandon(nested(config_map("pruned", "kube-system")))()
        self.edit(self.web, suspend=False)
        wait_for("the pass", lambda: not self.exists(self.inner)
                 or "Paused" in str(self.status(self.web)))  # fmt: skip
        self.assertTrue(self.exists(f"{FOREIGN}/pruned"))

    def test_collection_authorizes_unlisted_objects(self):
        revoke = self.abandon(config_map("collected", "kube-system"))
        uid = self.call("POST", self.maps, named("owner"))["metadata"]["uid"]
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}
        self.call("PATCH", self.web, {"metadata": {"ownerReferences": [owner]}}, "ann")
        revoke()
        self.call("DELETE", f"{self.maps}/owner", user="ann")
        events = f"/api/v1/namespaces/{self.ns}/events?fieldSelector=reason=DeletionBlocked"
        wait_for("the collector", lambda: not self.exists(self.web)
                 or self.call("GET", events)["items"])  # fmt: skip
        self.assertTrue(self.exists(f"{FOREIGN}/collected"))

    def test_orphan_deletion_stays_orphan(self):
        self.create(config_map("db", protect=True))
        self.call("PATCH", self.web, {"metadata": {"finalizers": [
            f"{INFRA}/resources", "example.com/hold"]}}, "ann")  # fmt: skip
        self.call("DELETE", f"{self.web}?propagationPolicy=Orphan", user="ann")
        self.forbidden("is being deleted", "PATCH", self.web,
                       {"spec": {"deletionPolicy": "Delete"}}, user="ann")  # fmt: skip

    def test_status_write_keeps_protection(self):
        service = {"apiVersion": "v1", "kind": "Service", "spec": {"ports": [{"port": 80}]}}
        resource = {"name": "kept", "protect": True, "object": service}
        self.call("POST", self.stacks, stack("web", resource))
        self.wait_reason(self.web, "Synced")
        path = f"/api/v1/namespaces/{self.ns}/services/kept"
        before = self.call("GET", path)["metadata"]["annotations"]
        patch = {"infra.tutti.dev/stack": None, "tutti.dev/authorized-addresses": "nodes:22",
                 "scheduler.alpha.kubernetes.io/node-selector": "a=b",
                 "not-tutti.dev/a": "b"}  # fmt: skip
        after = self.call("PATCH", f"{path}/status", {"metadata": {"annotations": patch}})
        self.assertEqual(after["metadata"]["annotations"], before | {"not-tutti.dev/a": "b"})
        self.forbidden("protect", "DELETE", path)

    def test_provisioner_keeps_protected_volume(self):
        modes = {"accessModes": ["ReadWriteOnce"], "storageClassName": self.ns}
        metadata = {"name": self.ns, "annotations": {"pv.kubernetes.io/provisioned-by": "a.io"}}
        volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": {
            **modes, "capacity": {"storage": "1Gi"}, "persistentVolumeReclaimPolicy": "Delete",
            "csi": {"driver": "a.io", "volumeHandle": "v"}}}  # fmt: skip
        resource = {"name": "kept", "protect": True, "object": volume}
        self.call("POST", self.stacks, stack("web", resource))
        claims = f"/api/v1/namespaces/{self.ns}/persistentvolumeclaims"
        path = f"/api/v1/persistentvolumes/{self.ns}"
        claim = named("c", spec={**modes, "resources": {"requests": {"storage": "1Gi"}}})
        self.call("POST", claims, claim)
        self.wait_reason(self.web, "Synced")
        wait_for("the binding", lambda: self.status(path)["phase"] == "Bound")
        self.call("DELETE", f"{claims}/c")
        wait_for("the end of the binding", lambda: self.status(path)["phase"] != "Bound")
        self.assertEqual(self.status(path)["phase"], "Pending")
        self.call("DELETE", f"{self.web}?propagationPolicy=Orphan")
        wait_for("the deletion of the Stack", lambda: not self.exists(self.web))
        self.call("PATCH", path, {"metadata": {"labels": {"a": "b"}}})  # saves waiting for a poll
        wait_for("the release", lambda: self.status(path)["phase"] == "Released")

    def test_suspended_stack_adds_protection(self):
        names = [f"m{i}" for i in range(300)]  # more than one pass can write
        self.create(*map(config_map, names))
        resources = [config_map(name, protect=name != "m0") for name in names]
        self.call("PATCH", self.web, {"spec": {"suspend": True, "resources": resources}})
        wait_for("the pass", lambda: self.call("GET", self.web)["status"]["observedGeneration"] > 1)
        for name in "m1", "m99":
            self.forbidden("is protected", "DELETE", f"{self.maps}/{name}")
        self.call("DELETE", f"{self.maps}/m0")

    def test_unapplied_retain_keeps_protection(self):
        resource = config_map("db", protect=True)
        self.create(nested(resource), user="ann")
        self.edit(self.web, suspend=True, resources=[nested(resource, deletionPolicy="Retain")])
        self.call("DELETE", self.web, user="ann")
        self.wait_blocked("is protected")
        self.edit(self.inner, deletionPolicy="Retain")
        wait_for("the deletion", lambda: not self.exists(self.web))
        self.assertTrue(self.exists(f"{self.maps}/db"))

    def test_unapplied_unprotect_allows_deletion(self):
        self.create(nested(config_map("db", protect=True)), user="ann")
        self.edit(self.web, suspend=True, resources=[nested(config_map("db"))])
        self.call("DELETE", self.web, user="ann")
        wait_for("the deletion", lambda: not self.exists(f"{self.maps}/db"))

    def protect_directly(self):
        """Adds a protected resource to the nested Stack, which the parent does not revert yet."""
        listed = config_map("listed", protect=True)
        self.create(nested(listed), user="ann", driftPolicy="Ignore")
        self.edit(self.inner, resources=[listed, config_map("db", protect=True)])
        wait_for("the object", lambda: self.exists(f"{self.maps}/db"))

    def test_parent_repair_keeps_protected(self):
        self.protect_directly()
        self.edit(self.web, driftPolicy="Repair", failurePolicy="Keep")
        self.wait_blocked("is protected")

    def test_parent_deletion_keeps_protected(self):
        self.protect_directly()
        self.edit(self.web, suspend=True, resources=[nested(config_map("listed"))])
        self.call("DELETE", self.web, user="ann")
        self.wait_blocked("is protected")

    def test_workflow_cannot_remove_protected(self):
        self.create(config_map("db", protect=True))
        self.call("POST", self.machines, machine("empty", "object:apply", stack("web")))
        status = self.finish(self.start("run", "empty", "ann"))
        self.assertIn("is protected", status.get("cause", ""))

    def check_update_after(self, count, tamper, reason="Failed"):
        """Checks that `count` Deployments that ann has changed do not block another resource."""
        labels = {"labels": {"app": "a"}}
        container = {"name": "c", "image": "x", "args": ["x" * 40000], "env": [{"name": "A"}]}
        item = {"apiVersion": "apps/v1", "kind": "Deployment", "spec": {
            "replicas": 0, "selector": {"matchLabels": labels["labels"]},
            "template": {"metadata": labels, "spec": {"containers": [container]}}}}  # fmt: skip
        resources = [{"name": f"d{i}", "object": item} for i in range(count)]
        self.create(*resources, failurePolicy="Keep")
        self.edit(self.web, "admin", suspend=True)
        for resource in resources:
            path = f"{self.path('apps', 'deployments')}/{resource['name']}"
            self.call("PATCH", path, tamper, "ann")
        self.edit(self.web, "admin", suspend=False, resources=[*resources, config_map("z")])
        wait_for("the ConfigMap exists", lambda: self.exists(f"{self.maps}/z"))
        self.wait_reason(self.web, reason)

    def test_long_list_of_another_writer_is_merged(self):
        env = [{"name": f"E{i}"} for i in range(9000)]
        pod = {"containers": [{"name": "c", "image": "x", "env": env}]}
        self.check_update_after(1, {"spec": {"template": {"spec": pod}}}, "Synced")

    def test_rejected_large_objects_fail_alone(self):
        container = {"name": "other", "image": "x", "args": ["y" * 450000] + [""] * 140000}
        self.check_update_after(8, {
            "metadata": {"annotations": {LAST_APPLIED: None, "padding": "z" * 170000}},
            "spec": {"paused": True, "template": {"spec": {"containers": [container]}}}})


class Tenants(DeputyTest):
    def test_tenant_cannot_empty_a_role_that_it_does_not_hold(self):
        roles = f"{RBAC}/namespaces/{self.ns}/roles"
        self.grant_admin()
        self.wait_tenants()
        for resource in "resourcequotas", "configmaps":
            self.call("POST", roles, named(resource, rules=[rule("", resource, "create")]))
        for request in ("PATCH", f"{roles}/resourcequotas", {"rules": []}), (
                "DELETE", f"{roles}/resourcequotas"):  # fmt: skip
            self.forbidden("its current permissions", *request, user="ann")
        self.call("PATCH", f"{roles}/configmaps", {"rules": []}, "ann")
        self.call("DELETE", f"{roles}/configmaps", user="ann")
        binding = self.grant("cleaner", rule("rbac.authorization.k8s.io", "roles", "patch delete"),
                             is_cluster_wide=True)  # fmt: skip
        self.addCleanup(self.call, "DELETE", binding)
        self.call("PATCH", f"{roles}/resourcequotas", {"rules": None}, "ann")

    def test_stack_adopts_only_a_role_that_its_identity_holds(self):
        roles = f"{RBAC}/namespaces/{self.ns}/roles"
        self.grant_admin()
        self.wait_tenants()
        empty = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": []}
        for name in "resourcequotas", "configmaps":
            self.call("POST", roles, named(name, rules=[rule("", name, "create")]))
            entry = {"name": name, "adopt": True, "object": empty}
            self.call("POST", self.stacks, stack(name, entry), "ann")
        self.wait_reason(f"{self.stacks}/configmaps", "Synced")
        path = f"{self.stacks}/resourcequotas"
        self.assertIn("its current permissions", self.wait_reason(path, "Waiting"))
        self.call("DELETE", path, user="ann")
        wait_for("the deletion", lambda: self.send("GET", path).code == 404)
        self.assertEqual(len(self.call("GET", f"{roles}/resourcequotas")["rules"]), 1)

    def test_only_holders_of_its_roles_can_remove_another_authors_stack(self):
        def role(*rules):
            return {"name": "r", "object": {"apiVersion": "rbac.authorization.k8s.io/v1",
                                            "kind": "Role", "rules": rules}}  # fmt: skip

        self.grant_admin()
        self.wait_tenants()
        path, strong = f"{self.stacks}/s", rule("", "resourcequotas", "create")
        self.call("POST", self.stacks, stack("s", role(strong)))
        self.wait_reason(path, "Synced")
        for request in (("DELETE", path), ("PATCH", path, {"spec": {"resources": [role()]}}),
                        ("PATCH", path, MISSING_OWNER)):  # fmt: skip
            self.forbidden("its current permissions", *request, user="ann")
        outer = stack("outer", {"name": "s", "adopt": True, "object": stack("s", role())})
        self.forbidden("adopts a stack", "POST", self.stacks, outer, user="ann")
        # Extending the Role of a tenant's own Stack does not lock the tenant out.
        own = stack("own", {**role(), "name": "own"}, driftPolicy="Report")
        self.call("POST", self.stacks, own, "ann")
        self.wait_reason(f"{self.stacks}/own", "Synced")
        self.call("PATCH", f"{RBAC}/namespaces/{self.ns}/roles/own", {"rules": [strong]})
        self.call("DELETE", f"{self.stacks}/own", user="ann")
        # A tenant that may use the Stack's ServiceAccount already has its permissions.
        self.grant("ci", strong, rule("rbac.authorization.k8s.io", "roles"),
                   subject=self.account("ci"))  # fmt: skip
        self.edit(path, "admin", serviceAccountName="ci")
        self.edit(path, resources=[role()])

    def test_denied_adoptions_share_the_work_of_a_pass(self):
        self.grant_admin()
        self.wait_tenants()
        names = [f"n{i}" for i in range(6000)]
        rules = [rule("", "configmaps", "get", resourceNames=names), rule("", "nodes", "get")]
        empty = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": []}
        for name in "ab":
            self.call("POST", f"{RBAC}/namespaces/{self.ns}/roles", named(name, rules=rules))
        entries = [{"name": name, "adopt": True, "object": empty} for name in "ab"]
        self.call("POST", self.stacks, stack("s", *entries), "ann")
        self.wait_reason(f"{self.stacks}/s", "Waiting")
        resources = self.status(f"{self.stacks}/s")["resources"]
        self.assertEqual(["too many" in r["message"] for r in resources], [False, True])

    def test_paused_nested_stack_causes_no_rollback(self):
        def resources(*names):
            inner = stack("inner", *map(config_map, names), serviceAccountName="inner")
            return [{"name": "inner", "object": inner}]

        binding = self.grant("inner", rule("", "configmaps"), subject=self.account("inner"))
        path = f"{self.stacks}/outer"
        self.call("POST", self.stacks, stack("outer", *resources("a")))
        self.wait_reason(path, "Synced")
        self.call("DELETE", binding)
        self.wait_reason(f"{self.stacks}/inner", "Paused")
        self.call("PATCH", path, {"spec": {"resources": [*resources("a"), config_map("b")]}})
        self.assertIn("is not authorized", self.wait_reason(path, "AwaitingResume"))

    def test_unlimited_priority_class_causes_a_warning(self):
        def warns(name):
            pod = {"priorityClassName": name, "containers": [{"name": "c", "image": "i"}]}
            spec = {"selector": {"matchLabels": {"a": "b"}},
                    "template": {"metadata": {"labels": {"a": "b"}}, "spec": pod}}  # fmt: skip
            response = self.send("POST", self.path("apps", "deployments?dryRun=All"),
                                 named("web", spec=spec))  # fmt: skip
            self.assertEqual(response.code, 201, response.text)
            return "preempt the pods of other namespaces" in str(response.headers)

        for item in named("high", value=10), named("low", value=-1):
            self.call("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", item)
        self.assertFalse(warns("high"))
        self.bind_edit()
        self.wait_tenants()
        self.assertEqual([warns("high"), warns("low")], [True, False])
        scope = {"scopeName": "PriorityClass", "operator": "In", "values": ["high"]}
        self.call("POST", f"/api/v1/namespaces/{self.ns}/resourcequotas", named(
            "high", spec={"scopeSelector": {"matchExpressions": [scope]}}))  # fmt: skip
        self.assertFalse(warns("high"))


if __name__ == "__main__":
    run_tests(__doc__)
