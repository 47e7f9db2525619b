#!/usr/bin/env python3
"""Tests that a tenant cannot affect other namespaces of a site through a Stack or an override.

Usage: placement_scope_test.py [unittest arguments]
"""
import json

from cluster import run_tests, wait_for
from placement_applications_test import (CRDS, MERGE, RBAC, WIDGETS, PlacementTest, deployment,
                                         manifest, placement, role_binding, stack)  # fmt: skip

CLAIMS = "tutti.dev/authorized-addresses"
OBJECT_TASK = "object:create"
POLICY = "site.tutti.dev/deletion-policy"
ROLLING_BACK = "infra.tutti.dev/rolling-back"
ANTI_AFFINITY = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
    {"topologyKey": "zone", "labelSelector": {}, "namespaceSelector": {}}]}}  # fmt: skip


def service(**spec):
    return manifest("Service", "web", spec={"ports": [{"port": 80}], **spec})


def balancer(name, *ports, **spec):
    ports = [{"name": f"port-{port}", "port": port} for port in ports]
    return manifest("Service", name, spec={"type": "LoadBalancer", "ports": ports, **spec})


def ingress(host):
    return manifest("Ingress", "web", apiVersion="networking.k8s.io/v1",
                    spec={"rules": [{"host": host}]})  # fmt: skip


class Tenants(PlacementTest):
    def grant(self, verb, group, resource, *names):
        """Grants a cluster-wide permission to the tenant."""
        name = f"{self.namespace}-{resource}"
        rule = {"verbs": [verb], "apiGroups": [group], "resources": [resource],
                "resourceNames": names}  # fmt: skip
        role = manifest("ClusterRole", name, apiVersion=RBAC, rules=[rule])
        binding = manifest("ClusterRoleBinding", name, apiVersion=RBAC,
                           roleRef={"kind": "ClusterRole", "name": name},
                           subjects=[{"kind": "User", "name": self.namespace}])  # fmt: skip
        for one in (role, binding):
            self.hub.call("POST", f"/apis/{RBAC}/{one['kind'].lower()}s", one, codes=(201,))

    def patch_as_tenant(self, kind, name, **spec):
        with self.hub.pooled_client(user=self.namespace) as client:
            response = client.call("PATCH", self.path(kind, name), {"spec": spec}, MERGE)
        self.assertEqual(response.code, 200, response.text)

    def place_as_tenant(self, **spec):
        self.grant("place", "site.tutti.dev", "sites")
        self.grant("*", "site.tutti.dev", "placements")
        (response,) = self.create_as_tenant(placement(**spec))
        self.assertEqual(response.code, 201, response.text)

    def test_restricted_fields_in_an_expanded_stack(self):
        def resources(one):
            return [{"name": "web", "object": one}]

        self.create_as_tenant(stack("shop", *resources(deployment("web")), suspend=True))
        self.create(placement(kinds=["Stack"], expandStacks=True))
        self.wait_objects(1)
        delivered = self.deliveries()
        for one, message in ((deployment("web", affinity=ANTI_AFFINITY), "CrossNamespace"),
                             (service(externalIPs=["198.51.100.7"]), "externalips"),
                             (ingress("*.victim.test"), "wildcardhosts"),
                             (deployment("web", priorityClassName="high"), "not granted")):
            self.patch_as_tenant("Stack", "shop", resources=resources(one))
            self.wait_condition("Paused", message)
            self.assertEqual(self.deliveries(), delivered)
        self.grant("use", "scheduling.k8s.io", "priorityclasses", "high")
        self.patch("Placement", "all", spec={"siteNames": ["north"]})
        wait_for("the granted class is delivered", lambda: "high" in str(self.deliveries()))

    def test_restricted_fields_in_overrides(self):
        """The tenant needs no permission for the values that an administrator has set."""
        pod = {"containers": [{"name": "web", "image": "web:1"}]}
        self.create(deployment("web", priorityClassName="high", affinity=ANTI_AFFINITY),
                    service(externalIPs=["198.51.100.7"]), manifest("Pod", "web", spec=pod))
        harmless = {"sites": {}, "kind": "Deployment", "spec": {"minReadySeconds": 1}}
        self.place_as_tenant(kinds=["Deployment", "Service", "Pod"], overrides=[harmless])
        wait_for("the objects are delivered", lambda: len(self.deliveries()) == 3)
        for kind, spec, message in (
            ("Pod", {"affinity": ANTI_AFFINITY}, "CrossNamespace"),
            ("Pod", {"priorityClassName": "high"}, "not granted"),
            ("Service", {"externalIPs": ["198.51.100.7", "2001:db8::1"]}, "2001:db8::1"),
            ("Deployment", {"template": {"spec": {"priorityClassName": "top"}}}, "not granted"),
        ):
            overrides = [{"sites": {}, "kind": kind, "spec": spec}]
            self.patch_as_tenant("Placement", "all", overrides=overrides)
            self.wait_condition("Paused", message)
            self.assertEqual(len(self.deliveries()), 3)
        self.create(placement("admin", overrides=overrides))
        wait_for("an administrator's override is delivered",
                 lambda: "'top'" in str(self.deliveries()))

    def test_wildcard_in_an_override(self):
        path = f"/apis/networking.k8s.io/v1/namespaces/{self.namespace}/ingresses"
        self.hub.call("POST", path, ingress("*.own.test"), codes=(201,))
        harmless = {"sites": {}, "spec": {"tls": [{"secretName": "web"}]}}
        self.place_as_tenant(kinds=["Ingress"], overrides=[harmless])
        wait_for("the stored wildcard is delivered", lambda: "*.own.test" in str(self.deliveries()))
        overrides = [{"sites": {}, "spec": ingress("*.victim.test")["spec"]}]
        self.patch_as_tenant("Placement", "all", overrides=overrides)
        self.wait_condition("Paused", "wildcardhosts")
        self.assertNotIn("victim", str(self.deliveries()))

    def test_class_of_another_controller_exempts_no_wildcard_on_a_hub(self):
        classes = "/apis/networking.k8s.io/v1/ingressclasses"
        self.hub.call("POST", classes, {"metadata": {"name": "nginx"},
                                        "spec": {"controller": "example.com/nginx"}},
                      codes=(201,))  # fmt: skip
        self.addCleanup(self.hub.call, "DELETE", f"{classes}/nginx")
        path = f"/apis/networking.k8s.io/v1/namespaces/{self.namespace}/ingresses"
        self.hub.call("POST", path, ingress("*.own.test"), codes=(201,))
        self.create_as_tenant(service())
        self.wait_tenants()
        for spec, code in (({"ingressClassName": "nginx"}, 200),
                           (ingress("*.victim.test")["spec"], 403)):  # fmt: skip
            with self.hub.pooled_client(user=self.namespace) as client:
                response = client.call("PATCH", f"{path}/web", {"spec": spec}, MERGE)
            self.assertEqual(response.code, code, response.text)
        self.assertIn("wildcardhosts", response.text)

    def test_wildcard_in_a_whole_stack(self):
        def containing(name):
            one = ingress(f"*.{name}.test")
            one["metadata"]["name"] = name
            return stack(name, {"name": "web", "object": one}, suspend=True)

        self.create_as_tenant(containing("tenant"))
        self.create(containing("admin"))
        self.wait_tenants()
        self.create(placement(kinds=["Stack"]))
        wait_for("the site refuses the tenant's wildcard",
                 lambda: "outside the scope" in str(self.placed("Stack", "tenant")))
        path = f"/apis/networking.k8s.io/v1/namespaces/{self.namespace}/ingresses"
        found = wait_for("the other Ingress", lambda: self.site.call("GET", path)["items"])
        self.assertEqual([one["metadata"]["name"] for one in found], ["admin"])

    def wait_claims(self, name, ports, *authorized):
        """Waits until the site's Service has the ports, and checks which are authorized."""
        def current():
            found = self.placed("Service", name)
            return found and {one["port"] for one in found["spec"]["ports"]} == ports and found

        annotations = wait_for(f"{name} has {ports}", current)["metadata"].get("annotations", {})
        self.assertEqual(set(annotations.get(CLAIMS, "").split(",")) - {""},
                         {f"nodes:{port}" for port in authorized}, name)  # fmt: skip

    def test_privileged_ports_of_a_dependency(self):
        web = deployment("web")
        selector = web["spec"]["selector"]["matchLabels"]
        self.create_as_tenant(web, balancer("ssh", 22, selector=selector))
        self.create(balancer("public", 80, 443, selector=selector))
        self.wait_tenants()
        self.create(placement())
        self.wait_claims("ssh", {22})
        self.wait_claims("public", {80, 443}, 80, 443)
        self.patch_as_tenant("Service", "public", ports=balancer("", 23, 80, 443)["spec"]["ports"])
        self.wait_claims("public", {23, 80, 443}, 80, 443)
        self.patch("Service", "ssh", metadata={"annotations": {CLAIMS: "nodes:22"}})
        wait_for("the administrator's authorization arrives",
                 lambda: CLAIMS in self.placed("Service", "ssh")["metadata"]["annotations"])

    def test_privileged_ports_in_expanded_stacks(self):
        def containing(name, port):
            one = balancer(name, port)
            one["metadata"]["annotations"] = {CLAIMS: "nodes:22"}
            return stack(name, {"name": "front", "object": one}, suspend=True)

        self.create_as_tenant(containing("ssh", 22), containing("mail", 25))
        self.grant("use", "network.tutti.dev", "hostports", "25")
        self.wait_tenants()
        self.create(containing("public", 80), placement(kinds=["Stack"], expandStacks=True))
        self.wait_claims("ssh", {22})
        self.wait_claims("mail", {25}, 25)
        self.wait_claims("public", {80}, 80)

    def test_privileged_ports_in_overrides(self):
        def adding(port):
            return [{"sites": {}, "spec": {"ports": [{"name": "added", "port": port}]}}]

        self.place_as_tenant(kinds=["Service"], overrides=adding(23))
        self.wait_tenants()
        self.create(balancer("ssh", 8022), balancer("web", 8080))
        self.patch_as_tenant("Service", "ssh", ports=[{"name": "ssh", "port": 22}])
        self.wait_claims("web", {23, 8080})
        token = "{uid}/{generation}".format(
            **self.hub.call("GET", self.path("Placement", "all"))["metadata"])
        self.patch("Placement", "all", spec={"overrides": adding(80)},
                   metadata={"annotations": {"tutti.dev/reauthorize": token}})  # fmt: skip
        self.wait_claims("web", {80, 8080}, 80)
        self.wait_claims("ssh", {22, 80})

    def test_override_of_the_type_authorizes_only_listed_ports(self):
        self.create_as_tenant(balancer("ssh", 22, type="ClusterIP"),
                              balancer("web", 80, type="ClusterIP"))  # fmt: skip
        self.wait_tenants()
        self.create(placement(kinds=["Service"], overrides=[
            {"sites": {}, "spec": {"type": "LoadBalancer"}},
            {"sites": {}, "name": "web", "spec": {"ports": [{"port": 80}]}}]))  # fmt: skip
        self.wait_claims("web", {80}, 80)
        self.wait_claims("ssh", {22})

    def test_privileged_port_with_a_site_owned_type(self):
        self.create_as_tenant(balancer("web", 8080))
        self.wait_tenants()
        self.create(placement(kinds=["Service"], local=["spec.type"]))
        self.wait_claims("web", {8080})
        self.patch_as_tenant("Service", "web", type="ClusterIP", ports=[{"port": 22}])
        self.wait_claims("web", {22})

    def test_privileged_ports_in_a_workflow(self):
        def machine(name, port):
            task = {"Type": "Task", "Resource": OBJECT_TASK, "Parameters": balancer(name, port),
                    "End": True}  # fmt: skip
            definition = json.dumps({"StartAt": "Expose", "States": {"Expose": task}})
            return manifest("StateMachine", name, spec={"definition": definition})

        (response,) = self.create_as_tenant(machine("ssh", 22))
        self.assertEqual(response.code, 201, response.text)
        self.wait_tenants()
        self.create(machine("public", 80), placement(kinds=["StateMachine"]))
        self.wait_objects(2)
        for name in "ssh", "public":
            run = manifest("Execution", name, spec={"stateMachine": name})
            self.site.call("POST", self.path("Execution"), run, codes=(201,))
        self.wait_claims("ssh", {22})
        self.wait_claims("public", {80}, 80)

    def test_tutti_site_needs_no_label_for_ingresses_and_load_balancers(self):
        route = manifest("Ingress", "web", spec={"rules": [{"host": "tenant.example.com"}]})
        self.create_as_tenant(route, service(type="LoadBalancer"))
        self.wait_tenants()
        self.create(placement(kinds=["Ingress", "Service"]))
        wait_for("both arrive",
                 lambda: self.placed("Ingress", "web") and self.placed("Service", "web"))

    def test_former_field_name_in_an_override(self):
        self.grant("use", "infra.tutti.dev", "serverproviders", "granted")
        pool = manifest("ServerPool", "pool", apiVersion="infra.tutti.dev/v1",
                        spec={"replicas": 0, "server": {"provider": "granted"}})  # fmt: skip
        self.hub.call("POST", f"/apis/infra.tutti.dev/v1/namespaces/{self.namespace}/serverpools",
                      pool, codes=(201,))  # fmt: skip
        self.place_as_tenant(kinds=["ServerPool"], overrides=[
            {"sites": {}, "spec": {"elsewhere": [{"provider": "forbidden"}]}}])  # fmt: skip
        self.wait_condition("Paused", '"forbidden"')
        self.assertEqual(self.deliveries(), {})

    def test_site_owned_field_that_needs_a_grant(self):
        """The site would combine an administrator's provider with the tenant's settings."""
        pools = f"/apis/infra.tutti.dev/v1/namespaces/{self.namespace}/serverpools"

        def at_site(**spec):
            found = self.site.call("GET", f"{pools}/pool", codes=(200, 404)).get("spec", {})
            return spec.items() <= found.items()

        self.hub.call("POST", pools, manifest("ServerPool", "pool", apiVersion="infra.tutti.dev/v1",
            spec={"replicas": 0, "maxConcurrentReplacements": 2,
                  "server": {"provider": "forbidden"}}), codes=(201,))  # fmt: skip
        self.place_as_tenant(kinds=["ServerPool"])
        wait_for("the pool arrives", lambda: at_site(maxConcurrentReplacements=2))
        for field, reported in (("spec.server.provider", "spec.server.provider"),
                                ("spec.elsewhere", "spec.additionalLocations")):  # fmt: skip
            self.patch_as_tenant("Placement", "all", local=[field])
            self.wait_condition("Paused", f"cannot authorize {reported}")
        self.patch_as_tenant("Placement", "all", local=["spec.maxConcurrentReplacements"])
        self.hub.call("PATCH", f"{pools}/pool", {"spec": {
            "maxConcurrentReplacements": 3, "failureSeconds": 7}}, MERGE)  # fmt: skip
        wait_for("the other change arrives", lambda: at_site(failureSeconds=7))
        self.assertTrue(at_site(maxConcurrentReplacements=2), "a renamed field can be site-owned")

    def test_field_that_the_site_drops_does_not_change_the_required_grant(self):
        """With a playbook, the provider would be authorized as an installer."""
        for resource in ("playbooks", "installers"):
            self.grant("use", "infra.tutti.dev", resource)
        self.create(stack("shop", suspend=True))
        spec = {"provider": "${'forbidden'}", "playbook": "web"}
        server = manifest("Server", "web", apiVersion="infra.tutti.dev/v1", spec=spec)
        overrides = [{"sites": {}, "spec": {"resources": [{"name": "web", "object": server}]}}]
        self.place_as_tenant(kinds=["Stack"], overrides=overrides)
        for expands in (False, True):
            self.patch_as_tenant("Placement", "all", expandStacks=expands)
            self.wait_condition("Paused", 'serverproviders.infra.tutti.dev "forbidden"')
            self.assertEqual(self.deliveries(), {})

    def test_site_restricts_a_stack_to_what_the_hub_authorized(self):
        """The kind is namespaced on the hub, but cluster-scoped at the site."""
        plural = "gadgets.example.org"
        spec = {**WIDGETS["spec"], "group": "example.org",
                "names": {"kind": "Gadget", "plural": "gadgets"}}  # fmt: skip
        for cluster, scope in ((self.hub, "Namespaced"), (self.site, "Cluster")):
            definition = {"metadata": {"name": plural}, "spec": {**spec, "scope": scope}}
            cluster.call("POST", CRDS, definition, codes=(201,))
            wait_for("the kind is served", lambda c=cluster: "items" in c.call(
                "GET", "/apis/example.org/v1/gadgets", codes=(200, 404)))  # fmt: skip
        rule = {"verbs": ["*"], "apiGroups": ["example.org"], "resources": ["gadgets"]}
        self.create(manifest("Role", "gadgets", rules=[rule]),
                    manifest("RoleBinding", "gadgets", roleRef={"kind": "Role", "name": "gadgets"},
                             subjects=[{"kind": "User", "name": self.namespace}]))  # fmt: skip
        gadget = {"name": "planted", "object": {"apiVersion": "example.org/v1", "kind": "Gadget"}}
        (response,) = self.create_as_tenant(stack("shop", gadget, suspend=True))
        self.assertEqual(response.code, 201, response.text)
        self.wait_tenants()
        self.create(placement(kinds=["Stack"]))
        self.wait_condition("Refused", "outside the scope of its author")
        self.assertIsNone(self.placed("Stack", "shop"))

    def test_stack_binds_only_its_own_roles_and_those_of_the_hub(self):
        def role(name, **entry):
            return {"name": f"role-{name}", "object": manifest("Role", name, rules=[]), **entry}

        def binding(name):
            return {"name": name, "object": role_binding(name)}

        def messages():
            entries = (self.placed("Stack", "shop") or {}).get("status", {}).get("resources", [])
            return {one["name"]: one.get("message", "") for one in entries}

        rules = [{"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"]}]
        self.site.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}},
                       codes=(201,))  # fmt: skip
        for name in "taken", "adopted":
            self.site.call("POST", self.path("Role"), manifest("Role", name, rules=rules),
                           codes=(201,))  # fmt: skip
        allowed = ("early", "late", "outer", "inner", "placed")
        self.create(*(manifest("Role", name) for name in (*allowed, "taken", "adopted")),
                    manifest("RoleBinding", "own", roleRef={"kind": "ClusterRole", "name": "admin"},
                             subjects=[{"kind": "User", "name": self.namespace}]))  # fmt: skip
        self.patch("Role", "placed", metadata={"labels": {"placed": "true"}})
        inner = stack("inner", binding("outer"), role("inner"))
        (response,) = self.create_as_tenant(stack(
            "shop", role("early"), binding("early"), binding("late"), role("late"), role("outer"),
            {"name": "nested", "object": inner}, binding("inner"), binding("placed"), role("taken"),
            binding("taken"), role("adopted", adopt=True), binding("adopted"), suspend=True))
        self.assertEqual(response.code, 201, response.text)
        self.wait_tenants()
        self.create(placement("role", kinds=["Role"], selector={"matchLabels": {"placed": "true"}}),
                    placement(kinds=["Stack"]))  # fmt: skip
        wait_for("the permitted bindings exist",
                 lambda: all(self.placed("RoleBinding", name) for name in allowed))
        for name in "taken", "adopted":
            self.assertIsNone(self.placed("RoleBinding", name))
            self.assertEqual(self.placed("Role", name)["rules"], rules)
            self.assertIn("that this stack or its hub owns", messages()[name])
        self.assertIn("cannot adopt", messages()["role-adopted"])

    def test_scope_follows_the_namespaces_of_a_stack(self):
        other = f"{self.namespace}-b"
        for cluster in (self.hub, self.site):
            cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": other}}, codes=(201,))
        binding = manifest("RoleBinding", "edit", roleRef={"kind": "ClusterRole", "name": "edit"},
                           subjects=[{"kind": "User", "name": self.namespace}])  # fmt: skip
        self.hub.call("POST", f"/apis/{RBAC}/namespaces/{other}/rolebindings", binding,
                      codes=(201,))  # fmt: skip
        settings = {"name": "settings", "object": manifest("ConfigMap", "settings")}
        inner = {**stack("inner", settings), "metadata": {"namespace": other}}
        (response,) = self.create_as_tenant(
            stack("shop", {"name": "inner", "object": inner}, suspend=True))
        self.assertEqual(response.code, 201, response.text)
        self.wait_tenants()
        self.create(placement(kinds=["Stack"]))
        self.wait_objects(1)
        there = f"/api/v1/namespaces/{other}/configmaps/settings"
        self.site.call("GET", there)
        self.assertEqual(self.placed("Stack", "shop")["status"]["author"]["scope"],
                         f"{self.namespace},{other}")  # fmt: skip

        rule = {"verbs": ["use"], "apiGroups": ["network.tutti.dev"], "resources": ["hostports"]}
        self.hub.call("POST", f"/apis/{RBAC}/clusterroles",
                      manifest("ClusterRole", "ports", rules=[rule], apiVersion=RBAC), codes=(201,))
        binding |= {"kind": "ClusterRoleBinding", "metadata": {"name": "ports"},
                    "roleRef": {"kind": "ClusterRole", "name": "ports"}}  # fmt: skip
        self.hub.call("POST", f"/apis/{RBAC}/clusterrolebindings", binding, codes=(201,))
        with self.hub.client(user=self.namespace) as client:
            response = client.call("PATCH", self.path("Stack", "shop"),
                                   {"spec": {"resources": [settings]}}, MERGE)  # fmt: skip
        self.assertEqual(response.code, 200, response.text)
        wait_for("the other namespace is pruned",
                 lambda: self.site.call("GET", there, codes=(200, 404))["kind"] == "Status")
        self.assertEqual(self.placed("Stack", "shop")["status"]["author"]["scope"],
                         f"{self.namespace},use:network.tutti.dev/hostports,{other}")

        self.patch("Stack", "shop", spec={"parameters": {"by": "admin"}},
                   metadata={"annotations": {"tutti.dev/reauthorize": "{uid}/{generation}".format(
                       **self.hub.call("GET", self.path("Stack", "shop"))["metadata"])}})
        wait_for("an administrator's Stack has no scope",
                 lambda: "scope" not in self.placed("Stack", "shop")["status"]["author"])

    def place_foreign_secret(self, overrides=(), **spec):
        """Places an administrator's Stack, which manages a Secret in the namespace default, from a
        namespace with tenants. Returns a function that sends a request as the tenant.
        """
        self.create_as_tenant()
        self.wait_tenants()
        secret = {**manifest("Secret", ""), "metadata": {"namespace": "default"}}
        shop = stack("shop", {"name": self.namespace, "object": secret}, suspend=True, **spec)
        shop["metadata"]["labels"] = {"placed": "yes"}
        self.create(shop, placement(kinds=["Stack"], selector={"matchLabels": {"placed": "yes"}},
                                    overrides=overrides))  # fmt: skip
        self.wait_objects(1)
        return self.enterContext(self.hub.client(user=self.namespace)).call

    def has_foreign_secret(self):
        path = f"/api/v1/namespaces/default/secrets/{self.namespace}"
        return self.site.call("GET", path, codes=(200, 404))["kind"] == "Secret"

    def confirm(self):
        """Confirms the held change, which must not have deleted the Secret yet."""
        held = self.wait_condition("Held", "objects of other namespaces")
        self.assertTrue(self.has_foreign_secret())
        self.hub.ctl(*held["status"]["conditions"][0]["message"].split("tuttictl")[1].split())
        wait_for("the confirmed change is delivered", lambda: not self.has_foreign_secret())

    def test_rollback_annotation_needs_permission(self):
        call, path = self.place_foreign_secret(), self.path("Stack", "shop")

        def annotate(key, value):
            return call("PATCH", path, {"metadata": {"annotations": {key: value}}}, MERGE).code

        for key in (ROLLING_BACK, "infra.tutti.dev/on-the-way-back"):
            self.assertEqual(annotate(key, "true"), 403)
        self.patch("Stack", "shop", metadata={"annotations": {ROLLING_BACK: "true"}})
        wait_for("the annotation is delivered",
                 lambda: ROLLING_BACK in self.placed("Stack", "shop")["metadata"]["annotations"])
        self.assertEqual(annotate(ROLLING_BACK, None), 403)
        self.assertEqual(annotate("example.com/note", "text"), 200)

    def test_tenant_cannot_withdraw_foreign_objects(self):
        call, path = self.place_foreign_secret(), self.path("Stack", "shop")
        for metadata in ({"labels": None}, {"annotations": {POLICY: "Retain"}}):
            self.assertEqual(call("PATCH", path, {"metadata": metadata}, MERGE).code, 403)
        self.assertEqual(call("DELETE", path, {"propagationPolicy": "Orphan"}).code, 403)
        self.patch("Placement", "all", spec={"selector": {"matchLabels": {"placed": "no"}}})
        self.confirm()

    def test_other_overrides_need_confirmation(self):
        self.place_foreign_secret()
        override = {"sites": {}, "spec": {"resources": []}}
        self.patch("Placement", "all", spec={"overrides": [override]})
        self.confirm()

    def test_deleting_an_overridden_stack_is_held(self):
        call = self.place_foreign_secret(
            [{"sites": {}, "spec": {"deletionPolicy": "Delete"}}], deletionPolicy="Retain")
        self.assertEqual(call("DELETE", self.path("Stack", "shop")).code, 403)
        self.hub.call("DELETE", self.path("Stack", "shop"), codes=(200, 202))
        self.wait_condition("Held", "objects of other namespaces")
        self.assertTrue(self.has_foreign_secret())

    def test_deleting_an_undelivered_version_is_held(self):
        """The tenant pauses the Placement, so the site keeps the Secret in its Stack."""
        call = self.place_foreign_secret()
        adopted = {"name": "adopted", "adopt": True, "object": manifest("Secret", "adopted")}
        blocker = stack("blocker", adopted, suspend=True)
        blocker["metadata"]["labels"] = {"placed": "yes"}
        self.assertEqual(call("POST", self.path("Stack"), blocker).code, 201)
        self.wait_condition("Paused")
        self.patch("Stack", "shop", spec={"resources": []})
        for name in ("shop", "blocker"):
            self.assertLess(call("DELETE", self.path("Stack", name)).code, 300)
        self.confirm()

    def test_tenant_cannot_cancel_a_held_deletion(self):
        """The tenant reuses the name of the deleted Stack for a retained one."""
        call = self.place_foreign_secret()
        self.hub.call("DELETE", self.path("Stack", "shop"), codes=(200, 202))
        held = self.wait_condition("Held", "objects of other namespaces")
        own = stack("shop", {"name": "own", "object": manifest("ConfigMap", "own")}, suspend=True)
        own["metadata"] |= {"labels": {"placed": "yes"}, "annotations": {POLICY: "Retain"}}
        wait_for("the name is free", lambda: call("POST", self.path("Stack"), own).code == 201)
        self.hub.ctl(*held["status"]["conditions"][0]["message"].split("tuttictl")[1].split())
        wait_for("the tenant's Stack is placed", lambda: self.placed("ConfigMap", "own"))
        self.assertFalse(self.has_foreign_secret())

    def test_namespace_deletion_needs_no_confirmation(self):
        self.place_foreign_secret()
        self.hub.call("DELETE", f"/api/v1/namespaces/{self.namespace}", codes=(200, 202))
        wait_for("the Stack is withdrawn", lambda: not self.has_foreign_secret())

    def test_too_many_namespaces_pause_the_placement(self):
        binding = manifest("ClusterRoleBinding", self.namespace, apiVersion=RBAC,
                           roleRef={"kind": "ClusterRole", "name": "edit"},
                           subjects=[{"kind": "User", "name": self.namespace}])  # fmt: skip
        self.hub.call("POST", f"/apis/{RBAC}/clusterrolebindings", binding, codes=(201,))
        resources = [{"name": f"r{i}", "object": manifest(
            "ConfigMap", "", metadata={"namespace": f"n{i:062}"})} for i in range(64)]  # fmt: skip
        (response,) = self.create_as_tenant(stack("shop", *resources, suspend=True))
        self.assertEqual(response.code, 201, response.text)
        self.wait_tenants()
        self.create(placement(kinds=["Stack"]))
        self.wait_condition("Paused", "too many namespaces")
        self.assertEqual(self.deliveries(), {})

    def test_new_author_prunes_where_it_may_delete(self):
        call = self.place_foreign_secret()
        binding = manifest("RoleBinding", self.namespace,
                           roleRef={"kind": "ClusterRole", "name": "edit"},
                           subjects=[{"kind": "User", "name": self.namespace}])  # fmt: skip
        self.hub.call("POST", f"/apis/{RBAC}/namespaces/default/rolebindings", binding,
                      codes=(201,))  # fmt: skip
        response = call("PATCH", self.path("Stack", "shop"), {"spec": {"resources": []}}, MERGE)
        self.assertEqual(response.code, 200, response.text)
        wait_for("the Secret is pruned", lambda: not self.has_foreign_secret())
        self.assertEqual(self.placed("Stack", "shop")["status"]["author"]["scope"],
                         f"{self.namespace},default")  # fmt: skip

    def test_confirmation_covers_each_foreign_withdrawal(self):
        self.place_foreign_secret()
        role = {"name": "role", "object": manifest("ClusterRole", "second", apiVersion=RBAC)}
        second = stack("second", role, suspend=True)
        second["metadata"]["labels"] = {"placed": "yes"}
        self.create(second)
        self.wait_objects(2)
        self.patch("Stack", "shop", metadata={"labels": None})
        code = self.wait_condition("Held")["status"]["conditions"][0]["message"].split("=")[-1]
        self.patch("Stack", "second", metadata={"labels": None})
        wait_for("another code", lambda: code not in str(self.wait_condition("Held")["status"]))

    def test_recreated_stack_keeps_foreign_objects(self):
        """The site retains the administrator's Stack, and the tenant reuses its name."""
        call, path = self.place_foreign_secret(), self.path("Stack", "shop")
        self.patch("Stack", "shop", metadata={"annotations": {POLICY: "Retain"}})
        wait_for("the policy",
                 lambda: POLICY in self.placed("Stack", "shop")["metadata"]["annotations"])
        self.hub.call("DELETE", path, codes=(200, 202))
        wait_for("the withdrawal", lambda: not self.deliveries())
        # With its applied generation, the site would hold the removal before it checks the scope.
        annotations = {POLICY: None, "site.tutti.dev/applied-generation": None}
        self.site.call("PATCH", path, {"metadata": {"annotations": annotations}}, MERGE)
        for spec in ({}, {"serviceAccountName": "default"}):
            wait_for("the Stack is gone", lambda: call("GET", path).code == 404)
            empty = stack("shop", suspend=True, **spec)
            empty["metadata"]["labels"] = {"placed": "yes"}
            self.assertEqual(call("POST", self.path("Stack"), empty).code, 201)
            self.wait_refusal(is_removal=False)
            self.assertLess(call("DELETE", path).code, 300)
            self.wait_refusal(is_removal=True)
        self.assertTrue(self.has_foreign_secret())

    def wait_refusal(self, is_removal):
        name = f"{self.namespace}.stacks.shop"
        path = f"/apis/site.tutti.dev/v1/namespaces/site-north/deliveries/{name}"

        def is_refused():
            found = self.hub.call("GET", path, codes=(200, 404))
            return (found["kind"] == "Delivery" and found["spec"].get("remove", False) == is_removal
                    and found.get("status", {}).get("state") == "Refused" and
                    found["status"]["observedGeneration"] == found["metadata"]["generation"])

        wait_for("the site refuses the change", is_refused)


if __name__ == "__main__":
    run_tests(__doc__)
