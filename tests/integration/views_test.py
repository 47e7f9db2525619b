#!/usr/bin/env python3
"""Tests the views why, summary, drift and doctor: their permissions, watches and commands.

Usage: views_test.py [unittest arguments]
"""
import contextlib
import json
import os
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for

RBAC = "rbac.authorization.k8s.io"
STACK = "/apis/infra.tutti.dev/v1/namespaces/shop/stacks/shop"
TENANT_EXAMPLE = os.path.join(os.path.dirname(os.path.abspath(__file__)),
                              "../../docs/examples/workloads/tenant.yaml")
PODS = {"metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "web", "image": "web"}]}}  # fmt: skip
WEB = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
       "spec": {"replicas": 3, "selector": {"matchLabels": {"app": "web"}}, "template": PODS}}


class Views(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster = cls.enterClassContext(Cluster(1))
        for name in ("shop", "private"):
            cls.create("/api/v1/namespaces", name)
            cls.create(f"/apis/infra.tutti.dev/v1/namespaces/{name}/stacks", name,
                       spec={"resources": [{"name": "web", "object": WEB}]})  # fmt: skip
        wait_for("both causes", lambda: [
            (one["kind"], one["name"])
            for one in cluster.call("GET", "/tutti/v1/summary")["attention"]
        ] == [("Stack", "private"), ("Stack", "shop")], HANG_S)  # fmt: skip
        wait_for("3 pods", lambda: cluster.call("GET", f"{STACK}/why")["chain"][-1]["more"] == 2)

    @classmethod
    def create(cls, path, name, **fields):
        cls.cluster.call("POST", path, {"metadata": {"name": name}, **fields}, codes=(201,))

    def user(self, name, *rules):
        """Returns a client of a user with these rules in shop, or else with the role edit."""
        path = f"/apis/{RBAC}/v1/namespaces/shop"
        role = {"kind": "Role", "name": name} if rules else {"kind": "ClusterRole", "name": "edit"}
        self.cluster.issue("user", name)
        if rules:
            self.create(f"{path}/roles", name, rules=rules)
        self.create(f"{path}/rolebindings", name, roleRef={"apiGroup": RBAC, **role},
                    subjects=[{"apiGroup": RBAC, "kind": "User", "name": name}])  # fmt: skip
        return self.enterContext(self.cluster.client(user=name))

    def watch(self, client, path):
        """Yields the documents of a watch until it ends."""
        connection = self.enterContext(contextlib.closing(client.open()))
        connection.request("GET", f"{path}?watch=true")
        response = connection.getresponse()
        self.assertEqual(response.status, 200)
        return (json.loads(line)["object"] for line in response)

    def test_tuttictl_prints_the_servers_documents(self):
        def agrees():
            printed = self.cluster.ctl("why", "stack/shop", "-n", "shop", "-o", "json", code=3)
            return json.loads(printed) == self.cluster.call("GET", f"{STACK}/why")

        wait_for("the same explanation", agrees)
        chain = self.cluster.call("GET", f"{STACK}/why")["chain"]
        self.assertEqual([link["resource"] for link in chain],
                         ["stacks", "deployments", "replicasets", "pods"])  # fmt: skip
        printed = json.loads(self.cluster.ctl("doctor", "-o", "json", code=None))
        served = self.cluster.call("GET", "/tutti/v1/doctor")
        self.assertEqual(printed["servers"], served["servers"])
        self.assertNotIn("incomplete", printed)
        self.assertEqual(self.cluster.call("GET", "/tutti/v1/drift?namespace=shop")["stacks"],
                         [{"namespace": "shop", "name": "shop"}])  # fmt: skip

    def test_why_reads_with_the_callers_permissions(self):
        client = self.user("narrow", {"apiGroups": ["infra.tutti.dev"], "resources": ["stacks"],
                                      "resourceNames": ["shop"], "verbs": ["get"]})  # fmt: skip
        response = client.call("GET", f"{STACK}/why")
        self.assertEqual([link["kind"] for link in response.json["chain"]], ["Stack", "Deployment"])
        self.assertIn("forbidden", response.json["chain"][1]["message"])
        self.assertEqual(response.json["unreadable"], ["events"])
        for path in (f"{STACK}2/why", "/api/v1/namespaces/shop/secrets/none/why",
                     "/api/v1/namespaces/private/why", "/tutti/v1/doctor", "/tutti/v1/drift"):
            self.assertEqual(client.call("GET", path).code, 403, path)
        self.cluster.call("PUT", f"{STACK}/why", {}, codes=(404,))
        for query in ("summary?namespace=a/b", "drift?stack=shop"):
            self.cluster.call("GET", f"/tutti/v1/{query}", codes=(400,))

    def test_a_tenant_cannot_forge_the_events_of_a_cluster_scoped_object(self):
        self.create("/api/v1/persistentvolumes", "forged", spec={
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
            "nfs": {"server": "nfs", "path": "/"}})  # fmt: skip
        volume = {"kind": "PersistentVolume", "name": "forged"}
        note = {"metadata": {"name": "forged"}, "type": "Warning", "reason": "A", "action": "A",
                "eventTime": "2026-01-01T00:00:00.000000Z", "reportingController": "a",
                "reportingInstance": "a", "regarding": volume}  # fmt: skip
        event = {"metadata": {"name": "forged"}, "involvedObject": volume}
        for base, body in (("/api/v1", event), ("/apis/events.k8s.io/v1", note)):
            status = self.cluster.call("POST", f"{base}/namespaces/shop/events", body, codes=(422,))
            self.assertIn("does not match event.namespace", status["message"])
        for ns, year, about in (("default", 2098, {}), ("shop", 2099, {"namespace": "shop"})):
            self.create(f"/api/v1/namespaces/{ns}/events", "forged", type="Warning",
                        involvedObject=volume | about,
                        message=f"from {ns}", lastTimestamp=f"{year}-01-01T00:00:00Z")  # fmt: skip
        for command in ("why", "describe"):
            text = self.cluster.ctl(command, "persistentvolume/forged", code=None)
            self.assertIn("from default", text)
            self.assertNotIn("from shop", text)

    def test_search_matches_the_end_of_a_long_name_in_any_case(self):
        name = "a" * 250 + "b"
        self.create("/api/v1/namespaces/private/configmaps", name)
        for query, names in (("AAB", [name]), ("aaB+CONFIGM+Priv", [name]), ("aab+onfigmap", [])):
            items = self.cluster.call("GET", f"/tutti/v1/search?q={query}")["items"]
            self.assertEqual([item["name"] for item in items], names)

    def test_summary_of_a_user_with_one_namespace(self):
        response = self.user("reader").call("GET", "/tutti/v1/summary")
        summary = response.json
        self.assertEqual(summary["namespaces"], ["shop"])
        self.assertEqual([one["name"] for one in summary["attention"]], ["shop"])
        self.assertEqual(summary["replicas"], {"desired": 3, "ready": 0})
        totals = {one["resource"]: one["total"] for one in summary["kinds"]}
        self.assertEqual((totals["stacks"], totals["pods"]), (1, 3))
        self.assertNotIn("private", response.text)

    def test_a_watch_follows_changes_and_ends_with_the_permission(self):
        accounts = "/api/v1/namespaces/shop/serviceaccounts"
        machines = "/apis/workflow.tutti.dev/v1/namespaces/shop/statemachines"
        definition = json.dumps({"StartAt": "A", "States": {"A": {"Type": "Succeed"}}})
        self.create(accounts, "robot")
        self.create(machines, "m", spec={"definition": definition, "serviceAccountName": "robot"})
        client = self.user("watcher")
        documents = self.watch(client, f"{machines}/m/why")
        self.assertFalse(next(documents)["blocked"])
        self.cluster.call("DELETE", f"{accounts}/robot")
        self.assertTrue(any(why["chain"][-1]["name"] == "robot" for why in documents))
        self.cluster.call("DELETE", f"{machines}/m")
        list(documents)  # ends

        documents = self.watch(client, f"{STACK}/why")
        self.assertTrue(next(documents)["blocked"])
        self.cluster.call("DELETE", f"/apis/{RBAC}/v1/namespaces/shop/rolebindings/watcher")
        list(documents)  # ends

    def test_events_do_not_reach_a_watch_of_the_summary(self):
        documents = self.watch(self.enterContext(self.cluster.client()), "/tutti/v1/summary")
        next(documents)
        for i in range(50):
            self.create("/api/v1/namespaces/default/events", f"e{i}", type="Warning",
                        involvedObject={"kind": "Pod", "name": "p", "namespace": "default"})
        self.create("/api/v1/namespaces", "last")
        summary = next(one for one in documents if "last" in one["namespaces"])
        self.assertNotIn("events", [one["resource"] for one in summary["kinds"]])

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_summary_of_too_many_objects_is_partial(self):
        self.create("/api/v1/namespaces", "large")
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        for i in range(110):
            metadata = {"name": f"c{i}", "annotations": {"note": "x" * 250000}}
            self.create("/api/v1/namespaces/large/persistentvolumeclaims", "", spec=claim,
                        metadata=metadata)  # fmt: skip
        kinds = {one["kind"]: one for one in self.cluster.call("GET", "/tutti/v1/summary")["kinds"]}
        self.assertTrue(kinds["PersistentVolumeClaim"]["partial"])
        self.assertEqual(kinds["PersistentVolumeClaim"]["total"], 110)
        self.assertNotIn("partial", kinds["Stack"])


class Doctor(unittest.TestCase):
    def test_tenant_namespaces_need_quotas_and_the_example_provides_them(self):
        cluster = self.enterContext(Cluster(1))

        def create(path, name, **fields):
            cluster.call("POST", path, {"metadata": {"name": name}, **fields}, codes=(201,))

        def bind(ns, role):
            create("/api/v1/namespaces", ns)
            create(f"/apis/{RBAC}/v1/namespaces/{ns}/rolebindings", role,
                   roleRef={"apiGroup": RBAC, "kind": "ClusterRole", "name": role},
                   subjects=[{"apiGroup": RBAC, "kind": "User", "name": ns}])  # fmt: skip

        def unlimited():
            diagnosis = cluster.call("GET", "/tutti/v1/doctor")
            # Findings determine the exit code.
            self.assertNotIn("tenants", json.dumps(diagnosis["findings"]))
            return [one["message"].partition(": ")[2] for one in diagnosis["recommendations"]]

        create("/api/v1/nodes", "n1")
        bind("shop", "admin")
        bind("reports", "view")
        self.assertEqual(unlimited(), [])  # one tenant may use everything
        bind("com", "edit")
        self.assertRegex(cluster.ctl("doctor", code=None), "named like DNS domains: com")
        cluster.call("DELETE", f"/apis/{RBAC}/v1/namespaces/com/rolebindings/edit")
        cluster.ctl("apply", "-f", TENANT_EXAMPLE)
        quotas = "/api/v1/namespaces/shop/resourcequotas"
        create(quotas, "scoped", spec={"hard": {"cpu": "1"}, "scopes": ["Terminating"]})
        create(quotas, "memory", spec={"hard": {"limits.memory": "1Gi"}})
        self.assertEqual(unlimited(), ["shop (requests.cpu, requests.storage)"])
        self.assertIn("recommendation: tenants can exhaust", cluster.ctl("doctor", code=None))
        create(quotas, "rest", spec={"hard": {"cpu": "1", "requests.storage": "0"}})
        self.assertEqual(unlimited(), [])

        base = "/api/v1/namespaces/team-a"
        wait_for("the quota's status", lambda: cluster.call(
            "GET", f"{base}/resourcequotas/tenant").get("status", {}).get("used"))  # fmt: skip
        create(f"{base}/pods", "plain", spec=PODS["spec"])
        for kind, spec in (
            ("pods", {"containers": [{"name": "a", "image": "a", "resources": {
                "requests": {"cpu": "5"}}}]}),
            ("pods", {"containers": [{"name": "a", "image": "a", "resources": {
                "limits": {"memory": "17Gi"}}}]}),
            ("persistentvolumeclaims", {"accessModes": ["ReadWriteOnce"], "resources": {
                "requests": {"storage": "21Gi"}}}),
        ):  # fmt: skip
            manifest = {"metadata": {"name": "large"}, "spec": spec}
            response = cluster.call("POST", f"{base}/{kind}", manifest, codes=(403,))
            self.assertIn("exceeded quota", response["message"])

    def test_any_server_diagnoses_the_cluster_with_or_without_a_leader(self):
        with Cluster(3) as cluster:
            leader = cluster.leader()
            follower, stopped = (server for server in cluster.first if server is not leader)

            def states():
                with follower.client() as client:
                    diagnosis = client.call("GET", "/tutti/v1/doctor").json
                servers = diagnosis.get("servers", [])
                return diagnosis.get("leader"), sorted(one["state"] for one in servers)

            wait_for("health", lambda: states()[1] == ["ready"] * 3, HANG_S, 0.2)
            for _ in range(8):  # a thread that has not served a request yet would wait for a leader
                states()
            stopped.kill()
            wait_for("one failure", lambda: states()[1] == ["failed", "ready", "ready"],
                     step_s=0.2)
            self.assertIn(f"{stopped.name} does not respond", cluster.ctl("doctor", code=2))
            leader.kill()
            wait_for("no leader", lambda: states() == ("", ["failed", "failed", "ready"]),
                     step_s=0.2)
            doctor = ("doctor", "--request-timeout", "2")
            wait_for("the finding", lambda: "has no leader" in cluster.ctl(*doctor, code=None))
            follower.kill()
            with self.assertRaisesRegex(RuntimeError, "no server in the kubeconfig responds"):
                cluster.ctl(*doctor)


if __name__ == "__main__":
    run_tests(__doc__)
