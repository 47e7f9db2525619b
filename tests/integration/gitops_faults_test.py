#!/usr/bin/env python3
"""GitRepositories under faults: leader changes, large directories, rollbacks, and the situations of
public bug reports of Flux and Argo CD."""
import json
import os
import re
import string
import threading
import unittest

import restore_test
from cluster import HANG_S, run_tests, wait_for
from gitops_test import CANARY, MERGE, RBAC, Base, config, manifest, ready_of, stack

UNPRUNED = {"annotations": {"delivery.tutti.dev/prune": "Disabled"}}


def deployment(replicas):
    labels, pod = {"app": "web"}, {"containers": [{"name": "web", "image": "web"}]}
    return manifest("Deployment", "web", "apps/v1", spec={
        "replicas": replicas, "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod}})  # fmt: skip


class LeaderTest(Base):
    SERVERS = 3

    def read(self, path):
        return self.cluster.call("GET", path, codes=(200, 404))

    def change_leader(self):
        leader = self.cluster.leader()
        leader.kill()
        self.cluster.leader()
        leader.start(wait=True)

    def generations(self):
        return [item["metadata"]["generation"] for item in self.get(self.stacks)["items"]]

    def test_a_new_leader_continues(self):
        files = {f"{i}.json": config(f"c{i}", "x" * 100_000) for i in range(10)}
        status = self.start(files, "AwaitingApproval", requireApproval=True)
        self.change_leader()
        self.assertEqual(self.sync("AwaitingApproval")["approval"], status["approval"])
        self.decide(status)
        self.change_leader()
        self.assertEqual(len(self.wait("Synced")["stacks"]), 3)
        self.change_leader()
        self.sync()
        self.assertEqual(self.generations(), [1, 1, 1])
        self.patch(requireApproval=False)
        uids = {i["metadata"]["uid"] for i in self.get(f"{self.core}/configmaps")["items"]}
        self.push({"0.json": None, "1.json": None, "new.json": config("a", "x" * 100_000)})
        self.assertEqual(self.generations(), [2, 1, 1])  # no object has moved to another Stack
        after = {i["metadata"]["uid"] for i in self.get(f"{self.core}/configmaps")["items"]}
        self.assertEqual((len(uids - after), len(after - uids)), (2, 1))
        self.change_leader()  # the next leader must notice a force-push without a cache
        self.push({"new.json": config("a")}, "AwaitingApproval", parent="")


@unittest.skipIf(os.environ.get("TT_SANITIZED"), "the sanitizer retains freed memory")
class MemoryTest(Base):
    def test_a_commit_is_parsed_one_stack_at_a_time(self):
        anchor = json.dumps(dict.fromkeys(string.ascii_letters, 0))
        text = f"apiVersion: v1\nkind: ConfigMap\nx: &a {anchor}\nz: [{'*a,' * 1800}0]\n"
        self.start({f"{i}.yml": f"{text}metadata: {{name: c{i}}}" for i in range(20)}, "PlanFailed")
        with open(f"/proc/{self.cluster.leader().pid}/status", encoding="ascii") as status:
            peak_kib = next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))
        self.assertLess(peak_kib >> 10, 140)

    def test_a_huge_value_is_rejected_early(self):
        status = self.start({"a.yaml": "a: " + "x" * (5 << 20)}, "InvalidManifest")
        self.assertIn("a.yaml:1: a value or comment is larger than 4 MiB", status["message"])
        status = self.push({"a.yaml": '["' + "\x7f" * 500_000 + '"]'}, "InvalidManifest")
        self.assertIn("too many control characters", status["message"])


class RestoreTest(Base):
    def read(self, path):
        return self.cluster.call("GET", path, codes=(200, 404))

    def test_a_restored_cluster_fetches_nothing_until_it_is_resumed(self):
        self.start({"a.json": config("a")}, interval="1s")
        self.cluster.ctl("cluster", "backup", f"{self.cluster.dir}/backup")
        restore_test.restore(self.cluster)
        self.server.requests.clear()
        self.git.commit({"a.json": config("a", "2")})
        self.addCleanup(self.cluster.call, "POST", "/tutti/v1/cluster/resume")
        self.patch(interval="2s")
        backup_time = self.read("/tutti/v1/cluster/pause")["backupTime"]  # which is predictable
        metadata = {"annotations": {"delivery.tutti.dev/restore-request": backup_time}}
        self.cluster.call("PATCH", f"{self.base}/app", {"metadata": metadata}, MERGE)
        self.cluster.call("POST", self.stacks, stack("later", config("b")), codes=(201,))
        self.wait_configs({"a": "1", "b": "1"})  # the controllers have seen the patch
        self.assertEqual(self.server.requests, [])
        self.assertIn("not synced since", self.cluster.ctl("cluster", "plan", code=2))
        self.cluster.ctl("cluster", "resume", "--yes", "--allow-unsynced")
        self.wait_configs({"a": "2", "b": "1"})
        self.patch(suspend=True)  # or it would prevent the resume in another test

    def test_an_explicit_sync_runs_once_during_the_pause(self):
        def sync(code=0):
            return self.cluster.ctl("sync", "gitrepository/app", "-n", self.ns,
                                    f"--timeout={HANG_S}s", code=code)  # fmt: skip

        def assert_plan(text):
            self.assertRegex(self.cluster.ctl("cluster", "plan", code=2),
                             rf"{self.ns} +gitrepository\S*/app +{text}")  # fmt: skip

        self.start({"a.json": config("a"), "b.json": config("b")})
        self.cluster.ctl("cluster", "backup", f"{self.cluster.dir}/backup")
        good = self.git.commit({"a.json": config("a", "2")})
        self.git.commit({"a.json": config("a", "harmful")})
        restore_test.restore(self.cluster)
        self.addCleanup(self.cluster.call, "POST", "/tutti/v1/cluster/resume")
        assert_plan("not synced since the restore")
        self.cluster.ctl("cluster", "resume", "--yes", code=2)
        self.patch(ref={"commit": good})
        self.assertIn("Synced", sync())
        self.assertEqual(self.wait("Synced")["lastHandledReconcileAt"].split("/")[0],
                         self.read("/tutti/v1/cluster/pause")["restoreID"])  # fmt: skip
        self.assertEqual(self.configs(), {"a": "2", "b": "1"})
        assert_plan("applies the newest commit")

        # Neither a new spec, a webhook nor a request from an earlier pause causes a fetch.
        self.server.requests.clear()
        self.patch(ref=None, requireApproval=True)
        for name in ("requested-at", "restore-request"):
            annotations = {f"delivery.tutti.dev/{name}": "2020-01-01T00:00:00Z"}
            self.cluster.call("PATCH", f"{self.base}/app",
                              {"metadata": {"annotations": annotations}}, MERGE)  # fmt: skip
            assert_plan("changed since its last sync")
        self.assertEqual((self.server.requests, self.configs()), ([], {"a": "2", "b": "1"}))

        self.git.commit({"a.json": config("a", "3"), "b.json": None, "web.json": deployment(1)})
        sync(code=None)
        self.cluster.ctl("cluster", "resume", "--yes", code=2)
        self.decide(self.wait("AwaitingApproval"))
        self.cluster.ctl("sync", "gitrepository/app", "-n", self.ns, "--no-wait")
        self.wait_configs({"a": "3", "b": "1"})
        self.wait("Progressing")
        assert_plan("commit .* waiting for its objects")
        self.assertIn("paused after a restore", sync())
        self.assertIn("configmap/b", self.cluster.ctl("cluster", "resume", "--yes"))


class FaultTest(Base):
    def test_a_failed_commit_is_rolled_back_and_abandons_nothing(self):
        """fluxcd/kustomize-controller#209"""
        self.start({"a.json": config("a"), "b.json": config("b")}, progressDeadlineSeconds=2)
        files = {"a.json": config("a", "2"), "b.json": None, "c.json": config("c"),
                 "kept.json": config("kept", metadata=UNPRUNED)}  # fmt: skip
        self.push({**files, "web.json": deployment(1)}, "RolledBack")
        self.assertEqual(self.configs(), {"a": "1", "b": "1", "kept": "1"})
        self.push({"README": "changes no manifest"}, "RolledBack")
        self.assertEqual(self.get(f"{self.stacks}/git-app")["metadata"]["generation"], 2)
        self.assertIn("RolledBack", self.cluster.ctl("get", "gitrepo", "-n", self.ns))
        self.cluster.ctl("sync", "gitrepository/app", "-n", self.ns, code=2)
        self.patch(progressDeadlineSeconds=600, suspend=True)
        self.git.commit({"web.json": None})
        self.patch(suspend=False)
        self.wait_configs({"a": "2", "c": "1", "kept": "1"})

    def test_slow_repositories_do_not_block_other_namespaces(self):
        own, released = self.ns, threading.Event()
        self.addCleanup(released.set)
        self.slow.intercept = lambda _: released.wait()
        self.use_namespace("slow")
        self.addCleanup(self.cluster.call, "DELETE", self.base)
        for i in range(40):
            self.create(f"r{i}", url=f"{self.slow.url}/r{i}.git", timeout="5m")
        wait_for("hanging fetches", lambda: len(self.slow.requests) >= 4, HANG_S)
        self.use_namespace(own + "-b")
        self.start({"a.json": config("a")})
        self.assertEqual(len(self.slow.requests), 4)

    def test_a_wrong_or_empty_response_deletes_nothing(self):
        self.start({"a.json": config("a")})
        self.addCleanup(setattr, self.server, "intercept", None)
        smart = [("Content-Type", "application/x-git-upload-pack-advertisement")]
        for response in ((404,), (200,), (200, (), b"<html>Maintenance</html>"),
                         (200, smart, b"001e# service=git-upload-pack\n00000000")):  # fmt: skip
            self.server.intercept = lambda handler, response=response: handler.respond(*response)
            self.assertEqual(self.sync("FetchFailed")["appliedCommit"], self.commit)
        self.server.intercept = None
        self.sync()
        self.assertEqual(self.configs(), {"a": "1"})
        self.assertEqual(self.get(f"{self.stacks}/git-app")["metadata"]["generation"], 1)

    def test_an_edit_of_the_stack_is_reverted(self):
        self.start({"a.json": config("a")})
        resources = json.loads(stack("x", config("b")))["spec"]["resources"]
        path = f"{self.stacks}/git-app"
        self.cluster.call("PATCH", path, {"spec": {"resources": resources}}, MERGE)
        wait_for("the revert", lambda: self.get(path)["metadata"]["generation"] == 3, HANG_S)
        self.wait_configs({"a": "1"})
        self.assertIn("deployer", self.get(path)["status"]["author"]["username"])

    def test_adopted_and_marked_objects_are_not_pruned(self):
        self.post(f"{self.core}/configmaps", "old", data={"value": "0"})
        marked = config("kept", metadata=UNPRUNED)
        files = {"old.json": config("old"), "kept.json": marked, "b.json": config("b")}
        self.start({"a.json": config("a"), **files}, adopt=True)
        self.push({"old.json": config("old", "2")})
        self.push(dict.fromkeys(files))
        self.wait_configs({"a": "1", "old": "2", "kept": "1"})

    def test_a_listed_object_that_lost_its_owner_is_adopted(self):
        self.start({f"{name}.json": config(name) for name in "abc"})
        self.cluster.call("PUT", f"{self.core}/configmaps/a", config("a", "mine"))
        self.assertIn("adopt: true", self.wait("Failed")["message"])
        self.patch(adopt=True)
        self.wait("Synced")
        self.cluster.call("PUT", f"{self.core}/configmaps/c", config("c", "mine"))
        self.wait("Failed")
        self.sync()
        self.wait_configs({"a": "1", "b": "1", "c": "1"})
        self.push({"a.json": None, "b.json": None})
        self.wait_configs({"a": "1", "c": "1"})

    def test_disabling_pruning_covers_earlier_removals(self):
        self.start({"a.json": config("a"), "b.json": config("b")})
        self.git.commit({"b.json": None})
        self.patch(prune=False)
        self.wait("Synced")
        self.assertEqual(self.push({"c.json": config("c")})["plan"]["summary"],
                         "1 to add, 1 to release")  # fmt: skip
        self.assertEqual(self.configs(), {"a": "1", "b": "1", "c": "1"})

    def test_a_direct_edit_never_runs_as_the_service_account(self):
        takeover = "/metadata/annotations/tutti.dev~1reauthorize"

        def edit(path, value):
            token = "{uid}/{generation}".format(**self.get(f"{self.stacks}/git-app")["metadata"])
            self.cluster.call("PATCH", f"{self.stacks}/git-app",
                              [{"op": "add", "path": f"/spec/resources/{path}", "value": value},
                               {"op": "add", "path": takeover, "value": token}],
                              {"Content-Type": "application/json-patch+json"})  # fmt: skip

        self.start({"a.json": config("a")}, prune=False)
        edit("-", {"name": "added", "object": json.loads(config("b"))})
        self.assertIn("another identity wrote", self.sync("PlanFailed")["message"])
        author = self.get(f"{self.stacks}/git-app")["status"]["author"]["username"]
        self.assertNotIn("deployer", author)
        self.wait_configs({"a": "1", "b": "1"})
        edit("1/deletionPolicy", "Retain")
        self.sync()
        self.assertEqual(len(self.get(f"{self.stacks}/git-app")["spec"]["resources"]), 1)
        self.assertEqual(self.configs(), {"a": "1", "b": "1"})

    def test_a_protected_resource_blocks_removal_and_deletion(self):
        nested = stack("inner", config("b"), resource={"protect": True})
        self.start({"a.json": config("a"), "s.json": nested}, deletionPolicy="Delete")
        self.assertIn("protected", self.push({"s.json": None}, "PlanFailed")["message"])
        self.cluster.call("DELETE", f"{self.base}/app")
        self.assertIn("protected", self.wait("DeletionBlocked")["message"])
        self.patch(deletionPolicy="Retain")
        wait_for("the deletion", lambda: not self.get(f"{self.base}/app"), HANG_S)
        self.assertEqual(self.configs(), {"a": "1", "b": "1"})

    def test_a_policy_blocks_the_deletion_of_the_stack(self):
        self.start({"a.json": config("a")}, deletionPolicy="Delete")
        at = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
        rule = {"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["stacks"],
                "operations": ["DELETE"]}  # fmt: skip
        self.post(f"{at}ies", "keep", spec={"matchConstraints": {"resourceRules": [rule]},
                                            "validations": [{"expression": "false"}]})  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", f"{at}ies/keep")
        self.post(f"{at}ybindings", "keep",
                  spec={"policyName": "keep", "validationActions": ["Deny"]})  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", f"{at}ybindings/keep")
        self.cluster.call("DELETE", f"{self.base}/app")
        self.assertIn("denied request", self.wait("DeletionBlocked")["message"])
        self.assertEqual(self.configs(), {"a": "1"})

    def test_a_foreign_stack_is_left_alone(self):
        self.cluster.call("POST", self.stacks, stack("git-app", config("b")), codes=(201,))
        status = self.start({"a.json": config("a")}, "PlanFailed")
        self.assertIn("lacks the label", status["message"])

    def test_a_stack_in_the_directory_cannot_pose_as_a_part(self):
        part = json.loads(stack("git-app-part-2", config("b")))
        part["metadata"]["labels"] = {"delivery.tutti.dev/repository": "app"}
        self.assertEqual(self.start({"s.json": json.dumps(part)})["stacks"], ["git-app"])

    def test_replacing_a_volume_or_a_marked_object_requires_approval(self):
        def claim(storage_class):
            return manifest("PersistentVolumeClaim", "data", spec={
                "storageClassName": storage_class, "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": "1Gi"}}})  # fmt: skip

        def marked(value):
            return config("a", value, immutable=True, metadata=UNPRUNED)

        self.start({"a.json": marked("1"), "claim.json": claim("a")})
        self.push({"claim.json": claim("b")}, "AwaitingApproval")
        status = self.push({"a.json": marked("2"), "claim.json": claim("a")}, "AwaitingApproval")
        self.assertIn("1 to replace", status["message"])
        self.decide(status)
        self.wait_configs({"a": "2"})

    def test_a_stack_takes_over_a_repository_only_with_its_service_account(self):
        self.start({"a.json": config("a")}, deletionPolicy="Delete")
        rules = [{"apiGroups": ["*"], "resources": ["gitrepositories", "stacks"], "verbs": ["*"]}]
        self.post(f"{RBAC}/clusterroles", self.ns, rules=rules)
        self.grant("eve", self.ns)
        eve, path = {"Impersonate-User": "eve"}, f"{self.stacks}/evil"
        mark = {"metadata": {"annotations": {"infra.tutti.dev/stack": f"{self.ns}/evil"}}}
        self.cluster.call("PATCH", f"{self.base}/app", mark, {**MERGE, **eve}, (403,))
        target = manifest("GitRepository", "app", "delivery.tutti.dev/v1",
                          spec={"url": self.git.url, "serviceAccountName": "deployer"})  # fmt: skip
        self.cluster.call("POST", self.stacks, stack("evil", target, resource={"adopt": True}), eve,
                          (201,))  # fmt: skip
        wait_for("the denial", lambda: "impersonate" in json.dumps(self.get(path)), HANG_S, 0.05)
        self.cluster.call("DELETE", path, None, eve, (200, 202))
        wait_for("the deletion of the Stack", lambda: not self.get(path), HANG_S, 0.05)
        self.assertNotIn("deletionTimestamp", self.get(f"{self.base}/app")["metadata"])

    def test_copied_metadata_causes_no_pruning_and_commits_touch_only_their_objects(self):
        """fluxcd/kustomize-controller#192, #315 and #403"""
        self.start({"a.json": config("a"), "b.json": config("b")})
        original = self.get(f"{self.core}/configmaps/a")
        metadata = {"name": "copy", "annotations": original["metadata"]["annotations"]}
        self.post(f"{self.core}/configmaps", "copy", metadata=metadata, data={"value": "1"})
        self.push({"b.json": None})
        self.wait_configs({"a": "1", "copy": "1"})
        self.assertEqual(self.get(f"{self.core}/configmaps/a"), original)

    def define_gadgets(self):
        """Returns the manifest of a definition that the repository may apply, and its path."""
        self.post(f"{RBAC}/clusterrolebindings", self.ns,
                  roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
                  subjects=[{"kind": "ServiceAccount", "name": "deployer", "namespace": self.ns}])
        group = f"{self.ns}.example.com"
        self.gadgets = f"/apis/{group}/v1/namespaces/{self.ns}/gadgets"
        size = {"type": "integer", "x-kubernetes-validations": [{"rule": "self == oldSelf"}]}
        schema = {"type": "object", "properties": {"size": size}}
        version = {"name": "v1", "served": True, "storage": True,
                   "schema": {"openAPIV3Schema": schema}}  # fmt: skip
        definition = manifest("CustomResourceDefinition", f"gadgets.{group}",
                              "apiextensions.k8s.io/v1", spec={
            "group": group, "scope": "Namespaced", "versions": [version],
            "names": {"kind": "Gadget", "plural": "gadgets"}})  # fmt: skip
        path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/gadgets.{group}"
        return definition, path

    def gadget(self, name, **members):
        return manifest("Gadget", name, f"{self.ns}.example.com/v1", **members)

    def test_a_definition_and_its_objects_are_removed_together(self):
        """fluxcd/kustomize-controller#90"""
        definition, path = self.define_gadgets()
        self.start({"a.json": config("a"), "crd.json": definition})
        self.push({"g.json": self.gadget("g")})
        self.push({"g.json": None, "crd.json": None})
        self.assertIsNone(self.get(path))

    def test_a_definition_with_other_objects_is_retained(self):
        """argoproj/argo-cd#22607"""
        definition, _ = self.define_gadgets()
        self.start({"a.json": config("a"), "crd.json": definition})
        self.push({"g.json": self.gadget("g")})
        self.cluster.call("POST", self.gadgets, self.gadget("other"), codes=(201,))
        self.push({"g.json": None, "crd.json": None})
        self.assertIsNone(self.get(f"{self.gadgets}/g"))
        self.assertTrue(self.get(f"{self.gadgets}/other"))

    def test_a_rollback_keeps_a_definition_with_objects(self):
        definition, _ = self.define_gadgets()
        path = f"{self.stacks}/s"
        self.cluster.call("POST", self.stacks, stack("s", config("a")), codes=(201,))
        wait_for("the Stack", lambda: self.get(path)["status"].get("lastReadyGeneration"))
        self.cluster.call("PATCH", path, stack("s", config("a"), definition, deployment(1)), MERGE)
        wait_for("the kind", lambda: self.get(self.gadgets))
        self.cluster.call("POST", self.gadgets, self.gadget("other"), codes=(201,))
        self.cluster.call("PATCH", path, {"spec": {"progressDeadlineSeconds": 1}}, MERGE)
        wait_for("the rollback", lambda: ready_of(self.get(path))["reason"] == "RolledBack")
        self.assertIn("it has custom resources", str(self.get(path)["status"]))
        self.assertTrue(self.get(f"{self.gadgets}/other"))

    def test_replacing_a_custom_resource_requires_approval(self):
        self.start({"crd.json": self.define_gadgets()[0]})
        self.push({"g.json": self.gadget("g", size=1)})
        self.push({"g.json": self.gadget("g", size=2)}, "AwaitingApproval")

    def test_replacing_a_dns_record_requires_approval(self):
        def files(server, ttl):
            return {"r.json": manifest("DNSRecordSet", "www", "dns.tutti.dev/v1", spec={
                "zone": "example.com", "name": "www", "type": "A", "values": ["192.0.2.1"],
                "server": server, "ttl": ttl})}  # fmt: skip

        path = f"/apis/dns.tutti.dev/v1/namespaces/{self.ns}/dnsrecordsets/www"
        self.post(f"{RBAC}/namespaces/{self.ns}/rolebindings", "records",
                  roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
                  subjects=[{"kind": "ServiceAccount", "name": "deployer", "namespace": self.ns}])
        self.start(files("127.0.0.1:1", 30), "Progressing")
        self.push(files("127.0.0.1:1", 60), "Progressing")
        wait_for("the update", lambda: self.read(path).get("spec", {}).get("ttl") == 60)
        self.decide(self.push(files("127.0.0.1:2", 60), "AwaitingApproval"))
        wait_for("the replacement", lambda: "127.0.0.1:2" in str(self.get(path)))

    def test_pruning_what_a_rollback_has_kept_requires_approval(self):
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        self.post(f"{self.core}/persistentvolumeclaims", "d-db-0", spec=spec)
        self.start({"a.json": config("a")}, progressDeadlineSeconds=1)
        self.push({"s.json": manifest("StatefulSet", "db", "apps/v1", spec={
            **json.loads(deployment(1))["spec"],
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
            "volumeClaimTemplates": [{"metadata": {"name": "d"}, "spec": spec}]})}, "RolledBack")
        self.decide(self.push({"s.json": None}, "AwaitingApproval"))
        self.wait("Synced")

    def test_an_unplanned_replacement_requires_approval(self):
        def files(source, size):
            """Returns a Stack in which the size is unknown until the new `source` exists."""
            gadget = self.gadget("g", size="${size(r0.metadata.uid) * 0 + %d}" % size)
            return {"s.json": stack("s", config(source), gadget)}

        def decide(status, decision):
            self.assertEqual(self.get(f"{self.gadgets}/g")["size"], 1)
            name = re.search(r"approve (replace-\S+)", status["message"])[1]
            self.decide({"approval": name}, decision, codes=(403,))
            self.decide({"approval": name}, decision, headers={"Impersonate-User": "ann"})

        self.grant("ann", "admin")
        self.start({"crd.json": self.define_gadgets()[0]}, approvers=["ann"])
        self.push(files("a", 1))
        self.push(files("b", 1))
        decide(self.push(files("c", 2), "AwaitingApproval"), "Rejected")
        wait_for("the rollback", lambda: "RolledBack" in str(self.get(f"{self.stacks}/s")))
        decide(self.push(files("d", 2), "AwaitingApproval"), "Approved")
        self.wait("Synced")
        self.wait_configs({"d": "1"})  # pruning would change the next plan and its Approval
        planned = self.push(files("d", 3), "AwaitingApproval")
        self.decide(planned, headers={"Impersonate-User": "ann"})
        self.wait("Synced")
        self.assertEqual(self.get(f"{self.gadgets}/g")["size"], 3)
        self.assertEqual(self.get(self.approvals)["items"], [])

    def test_a_replacement_does_not_delete_the_claims_of_a_statefulset(self):
        def files(size, policy):
            claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
            return {"s.json": manifest("StatefulSet", "db", "apps/v1", spec={
                **json.loads(deployment(0))["spec"],
                "persistentVolumeClaimRetentionPolicy": {"whenDeleted": policy},
                "volumeClaimTemplates": [{"metadata": {"name": "d"}, "spec": claim}]})}  # fmt: skip

        self.start(files("1Gi", "Delete"))
        for policy in "Delete", "Retain":
            status = self.push(files("2Gi", policy), "PlanFailed")
            self.assertIn("would delete the volume claims", status["message"])
        self.push(files("1Gi", "Retain"))
        self.push(files("2Gi", "Retain"))

    def test_a_namespace_is_deleted_with_its_repository(self):
        """fluxcd/kustomize-controller#1314"""
        self.start({"a.json": config("a")}, deletionPolicy="Delete")
        self.cluster.call("DELETE", self.core)
        wait_for("the deletion of the namespace", lambda: not self.get(self.core), HANG_S)

    def test_an_autoscaler_stays_in_sync_in_another_api_version(self):
        """argoproj/argo-cd#1079"""
        spec = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
                "maxReplicas": 2}  # fmt: skip
        metrics = [{"type": "Resource", "resource": {"name": name, "target": {
            "type": "Utilization", "averageUtilization": 50}}} for name in ("memory", "cpu")]
        path = f"/apis/autoscaling/v2/namespaces/{self.ns}/horizontalpodautoscalers/web"
        self.start({"web.json": deployment(0), "hpa.json": manifest(
            "HorizontalPodAutoscaler", "web", "autoscaling/v1", spec=spec)})  # fmt: skip
        uid = self.get(path)["metadata"]["uid"]
        self.push({"hpa.json": manifest("HorizontalPodAutoscaler", "web", "autoscaling/v2",
                                        spec={**spec, "metrics": metrics})})  # fmt: skip
        self.assertEqual(self.get(path)["metadata"]["uid"], uid)
        self.assertEqual(self.push({"a.json": config("a")})["plan"]["summary"], "1 to add")

    def pass_count(self):
        pattern = r'tutti_reconcile_duration_seconds_count{controller="git-repository"} (\d+)'
        return int(re.search(pattern, self.reader.call("GET", "/metrics").text)[1])

    def test_each_stack_is_planned_in_its_own_pass(self):
        """The limits of a plan apply to one Stack, so a pass over all could take minutes."""
        wait_for("the audit log",
                 lambda: "items" in self.cluster.call("GET", "/tutti/v1/audit", codes=(200, 404)))
        self.post(f"{self.core}/secrets", "old")
        self.start({"a.json": config("a")}, "AwaitingApproval", requireApproval=True, adopt=True)
        large = {"value": "x" * 230_000}  # two exceed the size that fills a Stack
        files = {f"{i}.json": manifest("Secret", f"z{i}", stringData=large) for i in range(16)}
        before = self.pass_count()
        status = self.push({**files, "s.json": manifest("Secret", "old")}, "AwaitingApproval")
        self.assertEqual(status["plan"]["summary"], "17 to add, 1 to change")
        self.assertGreaterEqual(self.pass_count() - before, 16)

        def is_recorded():  # the first pass has read the Secret, but has written nothing
            log = self.cluster.ctl("audit", "-n", self.ns, "--verb", "get")
            return re.search("deployer.*old", log)

        wait_for("the read in the audit log", is_recorded, HANG_S, 0.1)

    def test_errors_do_not_control_the_terminal(self):
        """CVE-2021-25743"""
        self.start({"a.json": manifest("\x1b[2J\x9b", "a")}, "InvalidManifest")
        with self.assertRaisesRegex(RuntimeError, r"unknown kind \?\[2J\? in"):
            self.cluster.ctl("sync", "gitrepository/app", "-n", self.ns)

    def test_an_invalid_secret_is_not_quoted(self):
        """argoproj/argo-cd#16193"""
        self.start({"a.json": config("a")})
        for members in ({"stringData": {"a": CANARY, "b": 8675309}}, {"data": {"a": CANARY}},
                        {"stringData": CANARY}, {"stringData": {"a": [CANARY]}}):  # fmt: skip
            status = self.push({"s.json": manifest("Secret", "s", **members)}, "PlanFailed")
            self.assertRegex(status["message"], "s.json:1: ")
            self.assertNotRegex(status["message"], f"{CANARY}|8675309")
        text = f"apiVersion: v1\nkind: Secret\nstringData: {{a: *{CANARY}, b: !{CANARY} [\n"
        status = self.push({"s.json": None, "s.yaml": text}, "InvalidManifest")
        self.assertNotIn(CANARY, status["message"])

    def test_bad_secrets_and_large_notifications_are_rejected(self):
        """argoproj/argo-cd#1142, #6423 and GHSA-jmvp-698c-4x3w"""
        self.git.commit({"a.json": config("a")})
        self.create(secretRef={"name": "s"}, webhook={"secretRef": {"name": "s"}})
        self.assertIn("the Secret s does not exist", self.wait("FetchFailed")["message"])
        self.assertEqual(self.notify({"X-Gitlab-Token": ""}), 401)
        data = {"token": "", "bearerToken": f"a\n{CANARY}"}
        self.post(f"{self.core}/secrets", "s", stringData=data)
        self.assertNotIn(CANARY, self.sync("FetchFailed")["message"])
        self.assertEqual(self.notify({"X-Gitlab-Token": ""}), 401)
        self.assertEqual(self.notify({"Content-Length": str(1 << 20)}, ""), 413)


if __name__ == "__main__":
    run_tests(__doc__)
