#!/usr/bin/env python3
"""ObjectSources: the events of objects, their permissions, and the failure of the leader."""
import json

from capacity_test import metric
from cluster import HANG_S, run_tests, wait_for
from topics_test import Base

MERGE = {"Content-Type": "application/merge-patch+json"}


class Sources(Base):
    def source(self, kind="ConfigMap", version="v1", topic="orders", **more):
        return self.create("objectsources", kind.lower(), apiVersion=version, kind=kind,
                           topic=topic, **more)  # fmt: skip

    def put(self, name, plural="configmaps", labels=None, **members):
        body = {"metadata": {"name": name, "labels": labels or {}}, **members}
        self.cluster.call("POST", f"/api/v1/namespaces/{self.ns}/{plural}", body, codes=(201, 409))

    def wait_for_subject(self, name):
        def found():
            events = self.stored()
            return any(event.get("subject") == name for event in events) and events

        return wait_for(f"the event of {name}", found, HANG_S, 0.05)

    def wait_state(self, reason):
        def reached():
            conditions = self.get("objectsources/configmap")["status"].get("conditions", [])
            return [condition["reason"] for condition in conditions] == [reason]

        wait_for(reason, reached, HANG_S, 0.05)


class ObjectSourceTest(Sources):
    def test_every_change_of_selected_objects(self):
        maps, shop = f"/api/v1/namespaces/{self.ns}/configmaps", {"app": "shop"}
        self.put("before", labels=shop)
        self.source(selector={"matchLabels": shop}, fieldSelector="metadata.name!=excluded")
        self.put("a", labels=shop, data={"n": "1"})
        self.cluster.call("PATCH", f"{maps}/a", {"data": {"n": "2"}}, MERGE)
        self.cluster.call("DELETE", f"{maps}/a")
        self.put("unlabelled")
        self.put("excluded", labels=shop)
        self.cluster.call("POST", "/api/v1/namespaces/default/configmaps",
                          {"metadata": {"name": "foreign", "labels": shop}},
                          codes=(201, 409))  # fmt: skip
        self.put("large", labels=shop, data={"n": "x" * 400000})
        events = self.wait_for_subject("large")
        changes = ("created", "updated", "deleted", "created")
        self.assertEqual([e["type"] for e in events], [f"dev.tutti.configmap.{c}" for c in changes])
        self.assertEqual([e["subject"] for e in events], ["a", "a", "a", "large"])
        update = events[1]["data"]
        self.assertEqual([update[k]["data"]["n"] for k in ("oldObject", "object")], ["1", "2"])
        self.assertEqual(update["object"]["kind"], "ConfigMap")
        self.assertTrue(events[3]["data"]["truncated"])

    def test_secrets_have_only_their_identity(self):
        self.source("Secret", selector={"matchLabels": {"a": "b"}})
        self.put("s", "secrets", {"a": "b"}, stringData={"token": "sesame"})
        (event,) = self.wait_for_subject("s")
        self.assertCountEqual(event["data"]["object"], ["apiVersion", "kind", "metadata"])
        self.assertCountEqual(event["data"]["object"]["metadata"], ["name", "namespace", "uid"])

    def test_cluster_scoped_kinds(self):
        self.source("Namespace", fieldSelector="metadata.name=watched")
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "watched"}},
                          codes=(201, 409))  # fmt: skip
        self.wait_for_subject("watched")

    def test_an_approval_notifies_approvers(self):
        self.source("Approval", "workflow.tutti.dev/v1")
        self.subscribe("chat", filter={"pattern": {"type": ["dev.tutti.approval.created"]}})
        ask = {"Type": "Task", "Resource": "approval", "Parameters": {"title": "OK?"}, "End": True}
        definition = json.dumps({"StartAt": "Ask", "States": {"Ask": ask}})
        self.create("statemachines", "ship", self.flows, definition=definition)
        self.create("executions", "one", self.flows, stateMachine="ship")
        self.wait_accepted("chat", 1)
        approval = json.loads(self.requests("chat")[0].body)["object"]
        self.assertEqual(approval["spec"]["execution"], "one")
        self.cluster.call("PATCH", f"{self.flows}/approvals/{approval['metadata']['name']}/status",
                          {"status": {"decision": "Approved"}}, MERGE)  # fmt: skip
        wait_for("three events", lambda: len(self.stored()) >= 3, HANG_S, 0.05)
        self.assertEqual(self.stored()[1]["data"]["object"]["status"]["decision"], "Approved")

    def test_invalid_specs(self):
        for text, spec in {"no kind": {"kind": "Nothing"},
                           "each event": {"kind": "Topic", "version": "events.tutti.dev/v1"},
                           "data.a": {"fieldSelector": "data.a=b"}}.items():  # fmt: skip
            self.assertIn(text, self.source(codes=(400, 422), **spec)["message"])

    def test_a_source_acts_as_its_author_and_waits(self):
        rbac = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.ns}"
        rules = [{"apiGroups": ["events.tutti.dev"], "verbs": ["create"],
                  "resources": ["objectsources", "topics/publish"]},
                 {"apiGroups": [""], "verbs": ["watch"],
                  "resources": ["configmaps", "nodes"]}]  # fmt: skip
        binding = {"metadata": {"name": "r"}, "subjects": [{"kind": "User", "name": "eve"}],
                   "roleRef": {"kind": "Role", "name": "r"}}  # fmt: skip
        self.cluster.call("POST", f"{rbac}/roles", {"metadata": {"name": "r"}, "rules": rules},
                          codes=(201, 409))  # fmt: skip
        self.cluster.call("POST", f"{rbac}/rolebindings", binding, codes=(201, 409))
        eve = {"Impersonate-User": "eve"}
        for kind in ("Secret", "Node"):
            self.assertIn("to watch", self.source(kind, headers=eve, codes=(403,))["message"])
        self.source(headers=eve, fieldSelector="metadata.name=a")
        self.wait_state("Ready")
        self.cluster.call("DELETE", f"{rbac}/rolebindings/r")
        self.put("a")
        self.wait_state("Paused")
        self.assertEqual(self.stored(), [])
        self.cluster.call("POST", f"{rbac}/rolebindings", binding, codes=(201, 409))
        self.assertEqual(self.wait_for_subject("a")[0]["tuttipublisher"], "eve")

    def flood(self, namespace):
        """Writes in a namespace until the current revision has left the history."""
        path = f"/api/v1/namespaces/{namespace}/configmaps"
        self.cluster.call("POST", path, {"metadata": {"name": "filler"}}, codes=(201, 409))
        first = int(self.cluster.call("GET", path)["metadata"]["resourceVersion"])

        def is_compacted():
            for digit in "01":
                self.cluster.call("PATCH", f"{path}/filler", {"data": {"n": digit * 900000}}, MERGE)
            return metric(self.cluster.leader(), "tutti_store_compacted_revision") > first

        wait_for("a compaction", is_compacted, 4 * HANG_S, 0)

    def test_a_waiting_source_keeps_its_changes_during_a_flood_in_another_namespace(self):
        self.source(topic="late")
        self.wait_state("TopicNotFound")
        self.put("kept")
        self.flood("default")
        self.create("topics", "late")
        self.wait_state("Ready")
        self.assertEqual([e["subject"] for e in self.stored("topics/late/events")], ["kept"])

    def test_expired_changes_cause_a_gap_event(self):
        self.source(topic="late", fieldSelector="metadata.name!=filler")
        self.wait_state("TopicNotFound")
        self.put("missed")
        self.flood(self.ns)
        self.create("topics", "late")
        self.wait_state("Ready")
        self.assertEqual(self.stored("topics/late/events")[0]["type"], "dev.tutti.configmap.gap")
        self.assertEqual(self.get("objectsources/configmap")["status"]["gaps"], 1)


class FailoverTest(Sources):
    SERVERS = 3

    def test_a_killed_leader_loses_and_repeats_nothing(self):
        self.source(selector={"matchLabels": {"a": "b"}})
        names = [f"m{number}" for number in range(40)]
        for name in names:
            self.put(name, labels={"a": "b"})
            if name == "m20":
                self.cluster.leader().kill()
        self.assertEqual([event["subject"] for event in self.wait_for_subject(names[-1])], names)


if __name__ == "__main__":
    run_tests(__doc__)
