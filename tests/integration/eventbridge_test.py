#!/usr/bin/env python3
"""EventBridge's PutEvents and TestEventPattern, and the events:putEvents task."""
import json
import os
import shutil
import subprocess
import unittest

import states_server
from cluster import HANG_S, run_tests, wait_for

EVENTS = "/apis/events.tutti.dev/v1/namespaces/default"
FLOWS = "/apis/workflow.tutti.dev/v1/namespaces/default"
USER = "system:serviceaccount:default:worker"
PUT = "arn:aws:states:::events:putEvents"
ENVELOPE = {"id": "1", "account": "1", "source": "shop", "time": "2026-01-01T00:00:00Z",
            "region": "us-east-1", "detail-type": "Placed", "detail": {"total": 5}}  # fmt: skip


def entry(bus, **members):
    return {
        "EventBusName": bus,
        "Source": "shop",
        "DetailType": "Placed",
        "Detail": "{}",
        **members,
    }


class EventBridgeTest(states_server.StatesCase):
    def create(self, plural, name, base=EVENTS, **spec):
        body = {"metadata": {"name": name}, "spec": spec}
        self.cluster.call("POST", f"{base}/{plural}", body, codes=(201, 409))

    def stored(self, topic, path="topics/{}/events"):
        page = self.cluster.call("GET", f"{EVENTS}/{path.format(topic)}")
        return [item["event"] for item in page["items"]]

    def events(self, operation, states=None, **params):
        states, body = states or self.states, json.dumps(params)
        return states.client.call(
            "POST", "/", body, states.headers(f"AWSEvents.{operation}", body)
        ).json

    def start(self, name, resource, *entries):
        definition = states_server.task(resource, Parameters={"Entries": list(entries)})
        arn = self.machine(name, definition)
        return self.states.good("StartExecution", stateMachineArn=arn)["executionArn"]

    @unittest.skipUnless(shutil.which("aws"), "the aws command is not installed")
    def test_the_aws_command_works(self):
        env = {**os.environ, "AWS_ACCESS_KEY_ID": self.key[0], "AWS_SECRET_ACCESS_KEY": self.key[1],
               "AWS_DEFAULT_REGION": "eu-west-1", "AWS_CA_BUNDLE": f"{self.cluster.pki}/ca.crt",
               "AWS_ENDPOINT_URL_EVENTBRIDGE": f"https://127.0.0.1:{self.port}"}  # fmt: skip

        def aws(*words):
            command = ["aws", "events", *words, "--output", "json"]
            return json.loads(subprocess.check_output(command, env=env, timeout=4 * HANG_S))

        self.create("topics", "default")
        given = {"Source": "shop", "DetailType": "Order Placed", "Detail": '{"total": 5}',
                 "Resources": ["a"], "Time": "2026-01-02T03:04:05Z"}  # fmt: skip
        result = aws("put-events", "--entries", json.dumps([given]))
        expected = {"specversion": "1.0", "id": result["Entries"][0]["EventId"], "source": "shop",
                    "type": "Order Placed", "time": given["Time"], "data": {"total": 5},
                    "resources": '["a"]', "tuttipublisher": USER}  # fmt: skip
        self.assertEqual(self.stored("default"), [expected])
        pattern = json.dumps({"detail": {"total": [{"numeric": [">", 4]}]}})
        result = aws(
            "test-event-pattern", "--event-pattern", pattern, "--event", json.dumps(ENVELOPE)
        )
        self.assertEqual(result, {"Result": True})

    def test_each_entry_fails_alone(self):
        self.create("topics", "my-bus")
        self.create("topics", "other")
        cases = [
            (entry("absent"), "ResourceNotFoundException"),
            (entry("arn:aws:events:us-east-1:1:event-bus/My_Bus"), None),
            (entry("other"), None),
            (entry("other", Detail="[]"), "MalformedDetail"),
            (entry("other", Source=""), "InvalidArgument"),
            (entry("other", DetailType="a\nb"), "InvalidArgument"),
            (entry("other", Time=1e300), "InvalidArgument"),
            (entry("other", Resources=[1]), "InvalidArgument"),
            (entry("../topics/other"), "InvalidArgument"),
            (entry("my-bus"), None),
        ]
        result = self.events("PutEvents", Entries=[case[0] for case in cases])
        self.assertEqual([e.get("ErrorCode") for e in result["Entries"]], [c[1] for c in cases])
        self.assertEqual(result["FailedEntryCount"], 7)
        ids = [e.get("EventId") for e in result["Entries"]]
        self.assertEqual([e["id"] for e in self.stored("my-bus")], [ids[1], ids[9]])
        large = entry("other", Detail=json.dumps({"a": "x" * (256 << 10)}))
        for entries in ([], [entry("other")] * 11, [entry("other"), large]):
            self.assertEqual(
                self.events("PutEvents", Entries=entries)["__type"], "ValidationException"
            )
        nobody = self.client(*self.account("nobody"))
        refusal = self.events("PutEvents", nobody, Entries=[entry("other")])
        self.assertEqual(refusal["__type"], "AccessDeniedException")
        self.assertEqual([e["id"] for e in self.stored("other")], [ids[2]])

    def test_patterns_and_events_are_validated(self):
        for pattern, event, expected in (
            ('{"source": ["bank"]}', ENVELOPE, False),
            ('{"source": "shop"}', ENVELOPE, "InvalidEventPatternException"),
            ("{", ENVELOPE, "InvalidEventPatternException"),
            ('{"source": ["shop"]}', {"source": "shop"}, "ValidationException"),
            ('{"source": ["shop"]}', [], "ValidationException"),
        ):
            result = self.events("TestEventPattern", EventPattern=pattern, Event=json.dumps(event))
            self.assertEqual(result.get("Result", result.get("__type")), expected)

    def test_a_task_publishes_and_reports_failed_entries(self):
        self.create("topics", "task")
        arn = self.start("put", PUT, entry("task", Detail={"n": 1}), entry("task"))
        output = json.loads(self.end(arn, HANG_S)["output"])
        stored = self.stored("task")
        self.assertEqual(output, {"Entries": [{"EventId": e["id"]} for e in stored],
                                  "FailedEntryCount": 0})  # fmt: skip
        self.assertEqual([event["data"] for event in stored], [{"n": 1}, {}])
        self.assertEqual(json.loads(stored[0]["resources"]), [self.machine_arn("put"), arn])
        self.assertEqual(stored[0]["tuttipublisher"], USER)
        ended = self.end(self.start("lost", PUT, entry("absent")), HANG_S)
        self.assertEqual(ended["error"], "EventBridge.FailedEntry")
        self.assertIn("ResourceNotFoundException", ended["cause"])
        ended = self.end(self.start("empty", PUT), HANG_S)
        self.assertEqual(ended["error"], "EventBridge.AmazonEventBridgeException")

    def test_a_task_waits_for_its_token(self):
        self.create("topics", "ask")
        request = entry("ask", Detail={"token.$": "$$.Task.Token"})
        arn = self.start("ask", f"{PUT}.waitForTaskToken", request)
        (event,) = wait_for("the event", lambda: self.stored("ask"), HANG_S)

        def history():
            return str(self.states.good("GetExecutionHistory", executionArn=arn))

        wait_for("the submission", lambda: "TaskSubmitted" in history(), HANG_S)
        (task,) = [each for each in self.cluster.call("GET", f"{FLOWS}/tasks")["items"]
                   if each["spec"]["resource"].endswith("waitForTaskToken")]  # fmt: skip
        self.cluster.call("PUT", f"{FLOWS}/tasks/{task['metadata']['name']}/status",
                          {**task, "status": {}}, codes=(403,))  # fmt: skip
        self.states.good("SendTaskSuccess", taskToken=event["data"]["token"], output='"yes"')
        self.assertEqual(self.end(arn, HANG_S)["output"], '"yes"')

    def test_a_task_needs_permission(self):
        self.account("powerless")
        self.create("topics", "guarded")
        definition = states_server.task(PUT, Parameters={"Entries": [entry("Guarded")]})
        self.create(
            "statemachines", "weak", FLOWS, definition=definition, serviceAccountName="powerless"
        )
        self.create("executions", "weak", FLOWS, stateMachine="weak")

        def conditions():
            return self.cluster.call("GET", f"{FLOWS}/executions/weak")["status"].get("conditions")

        self.assertIn(
            "topics/publish of guarded", wait_for("a pause", conditions, HANG_S)[0]["message"]
        )
        self.assertEqual(self.stored("guarded"), [])

    def test_a_user_cannot_publish_through_a_forged_task(self):
        rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
        rule = {"apiGroups": ["*"], "resources": ["tasks"], "verbs": ["create"]}
        binding = {"subjects": [{"kind": "User", "name": "eve"}],
                   "roleRef": {"kind": "Role", "name": "r"}}  # fmt: skip
        for plural, body in (("roles", {"rules": [rule]}), ("rolebindings", binding)):
            self.cluster.call("POST", f"{rbac}/{plural}", {"metadata": {"name": "r"}, **body},
                              codes=(201, 409))  # fmt: skip
        for user, message in (("eve", "topics/publish"), ("admin", "spec.publisher.user")):
            spec = {"execution": "e", "state": "s", "resource": PUT, "publisher": {"user": user},
                    "input": {"Entries": [entry("guarded")]}}  # fmt: skip
            task, eve = {"metadata": {"name": "t"}, "spec": spec}, {"Impersonate-User": "eve"}
            refusal = self.cluster.call("POST", f"{FLOWS}/tasks", task, eve, (403,))
            self.assertIn(message, refusal["message"])

    def test_a_loop_through_a_workflow_ends(self):
        self.create("topics", "loop")
        self.machine("loop", states_server.task(PUT, Parameters={"Entries": [entry("loop")]}))
        self.create(
            "subscriptions", "loop", topic="loop", target={"workflow": {"stateMachine": "loop"}}
        )
        self.events("PutEvents", Entries=[entry("loop")])
        wait_for(
            "a dead letter",
            lambda: self.stored("loop", "subscriptions/{}/deadletters"),
            HANG_S,
            0.1,
        )
        hops = [event.get("tuttihops", 0) for event in self.stored("loop")]
        self.assertEqual(hops, list(range(len(hops))))


if __name__ == "__main__":
    run_tests(__doc__)
