"""Tests the Step Functions API of a real server: signatures, permissions and each operation."""

import contextlib
import datetime
import json
import os
import shutil
import subprocess
import threading
import time
import unittest

from cluster import HANG_S, SLOWDOWN_MAX, wait_for
from finished_test import anonymous_bytes
from states_server import BINDING, PASS, ROLE, StatesCase, task


TURNS = 6300  # loop iterations, four events each


def stored_bytes(server):
    """Returns the total size of the server's data directory."""
    total = 0
    for folder, _, names in os.walk(server.data_dir):
        for name in names:
            with contextlib.suppress(FileNotFoundError):  # the server renames and deletes files
                total += os.path.getsize(os.path.join(folder, name))
    return total


class StatesTest(StatesCase):
    def test_invalid_signatures_are_rejected(self):
        key_id, secret = self.key
        error = "UnrecognizedClientException"
        self.assertEqual(self.client(key_id, secret + "x").error("ListStateMachines"), error)
        self.assertEqual(self.client("default.absent", secret).error("ListStateMachines"), error)
        client = self.states.client
        target = "AWSStepFunctions.ListStateMachines"
        late = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(minutes=10)
        for headers, body in (
            ({}, "{}"),
            (self.states.headers(target, "{}", late), "{}"),
            (self.states.headers(target, "{}"), '{"maxResults": 1}'),
            ({**self.states.headers(target, "{}"), "x-amz-target": f"{target}x"}, "{}"),
        ):
            response = client.call("POST", "/", body, headers)
            self.assertEqual((response.code, response.json["__type"]), (400, error))

    def test_access_key_has_its_accounts_permissions(self):
        unbound = self.client(*self.account("unbound"))
        self.assertEqual(unbound.error("ListStateMachines"), "AccessDeniedException")
        self.cluster.ctl("delete", "secret", "unbound-key")
        self.assertEqual(unbound.error("ListStateMachines"), "UnrecognizedClientException")

    def test_a_key_in_use_is_rejected_after_its_account_is_deleted(self):
        key_id, secret = self.account("departed", BINDING)
        departed, error = self.client(key_id, secret), "UnrecognizedClientException"
        departed.good("ListStateMachines")
        self.assertEqual(self.client(key_id, secret + "x").error("ListStateMachines"), error)
        departed.good("ListStateMachines")
        self.cluster.ctl("delete", "serviceaccount", "departed")
        self.assertEqual(departed.error("ListStateMachines"), error)

    def test_creating_a_key_needs_permission_to_create_tokens(self):
        secret = {
            "metadata": {"name": "stolen"}, "type": "tutti.dev/access-key",
            "stringData": {"serviceAccount": "worker", "secretAccessKey": "mine"},
        }  # fmt: skip
        self.cluster.issue("user", "eve")
        rules = [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["*"]}]
        role = {"metadata": {"name": "eve"}, "rules": rules}
        binding = {
            "metadata": {"name": "eve"},
            "subjects": [{"kind": "User", "name": "eve"}],
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "eve"},
        }
        server = self.cluster.servers["s1"]
        with server.client() as admin, server.client("eve") as eve:
            path = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
            self.assertEqual(admin.call("POST", f"{path}/roles", role).code, 201)
            self.assertEqual(admin.call("POST", f"{path}/rolebindings", binding).code, 201)
            response = eve.call("POST", "/api/v1/namespaces/default/secrets", secret)
            self.assertEqual(response.code, 403, response.text)
            secret["type"] = "Opaque"
            response = eve.call("POST", "/api/v1/namespaces/default/secrets", secret)
            self.assertEqual(response.code, 201, response.text)

    def test_state_machine_lifecycle(self):
        arn = self.machine("Life")
        self.assertEqual(self.machine("Life"), arn)
        other = {"name": "Life", "definition": PASS + " ", "roleArn": ROLE}
        self.assertEqual(
            self.states.error("CreateStateMachine", **other), "StateMachineAlreadyExists"
        )
        found = self.states.good("DescribeStateMachine", stateMachineArn=arn)
        self.assertEqual(
            (found["name"], found["definition"], found["type"]), ("Life", PASS, "STANDARD")
        )
        self.assertIn(
            "revisionId", self.states.good("UpdateStateMachine", stateMachineArn=arn, roleArn="r")
        )
        self.states.good("TagResource", resourceArn=arn, tags=[{"key": "a b", "value": "1"}])
        tags = self.states.good("ListTagsForResource", resourceArn=arn)["tags"]
        self.assertEqual(tags, [{"key": "a b", "value": "1"}])
        error = self.states.error("UntagResource", resourceArn=arn, tagKeys=["a b"] * 1001)
        self.assertEqual(error, "ValidationException")
        self.states.good("UntagResource", resourceArn=arn, tagKeys=["a b"] * 1000)
        self.assertEqual(self.states.good("ListTagsForResource", resourceArn=arn)["tags"], [])
        names = [one["name"] for one in self.states.good("ListStateMachines")["stateMachines"]]
        self.assertIn("Life", names)
        self.states.good("DeleteStateMachine", stateMachineArn=arn)
        for operation in ("DescribeStateMachine", "StartExecution", "ListExecutions"):
            error = self.states.error(operation, stateMachineArn=arn)
            self.assertEqual(error, "StateMachineDoesNotExist")

    def test_bad_definitions_and_names(self):
        bad = '{"StartAt": "B", "States": {"A": {"Type": "Pass", "End": true}}}'
        made = {"roleArn": ROLE, "definition": bad}
        self.assertEqual(
            self.states.error("CreateStateMachine", name="bad", **made), "InvalidDefinition"
        )
        self.assertEqual(self.states.error("CreateStateMachine", name="a<b", **made), "InvalidName")
        found = self.states.good("ValidateStateMachineDefinition", definition=bad)
        self.assertEqual(found["result"], "FAIL")
        self.assertEqual(found["diagnostics"][0]["location"], "/StartAt")
        self.assertEqual(
            self.states.good("ValidateStateMachineDefinition", definition=PASS)["result"], "OK"
        )
        self.assertEqual(self.states.error("Nonsense"), "UnknownOperationException")

    def test_an_execution_and_its_history(self):
        arn = self.machine("History")
        started = self.states.good(
            "StartExecution", stateMachineArn=arn, name="One", input='{"a": 1}'
        )
        found = self.end(started["executionArn"])
        self.assertEqual((found["status"], found["output"]), ("SUCCEEDED", '{"a":1}'))
        events, token = [], {}
        while True:
            page = self.states.good(
                "GetExecutionHistory", executionArn=started["executionArn"], maxResults=3, **token
            )
            events += page["events"]
            if "nextToken" not in page:
                break
            token = {"nextToken": page["nextToken"]}
        self.assertEqual([event["id"] for event in events], [1, 2, 3, 4])
        self.assertEqual(events[1]["stateEnteredEventDetails"]["input"], '{"a":1}')
        again = {"stateMachineArn": arn, "name": "One"}
        self.assertEqual(self.states.error("StartExecution", **again), "ExecutionAlreadyExists")
        # An execution of another state machine may have the same name.
        other = self.states.good(
            "StartExecution", stateMachineArn=self.machine("Other"), name="One"
        )
        self.assertEqual(self.end(other["executionArn"])["output"], "{}")
        listed = self.states.good("ListExecutions", stateMachineArn=arn, statusFilter="SUCCEEDED")
        self.assertEqual([one["name"] for one in listed["executions"]], ["One"])

    def test_history_records_variables_and_nested_executions(self):
        inner = {"StateMachineArn": self.machine("Within")}
        call = {"Type": "Task", "Resource": "arn:aws:states:::states:startExecution.sync:2"}
        states = {
            "A": {"Type": "Pass", "Assign": {"x": 42, "y": "z"}, "Next": "B"},
            "B": {**call, "Parameters": inner, "End": True},
        }
        arn = self.machine("Around", json.dumps({"StartAt": "A", "States": states}))
        started = self.states.good("StartExecution", stateMachineArn=arn)["executionArn"]
        self.assertEqual(self.end(started)["status"], "SUCCEEDED")
        events = self.states.good("GetExecutionHistory", executionArn=started)["events"]
        of_type = {event["type"]: event for event in events}
        left = of_type["PassStateExited"]["stateExitedEventDetails"]
        self.assertEqual(left["assignedVariables"], {"x": "42", "y": '"z"'})
        self.assertEqual(left["assignedVariablesDetails"], {"truncated": False})
        types = [event["type"] for event in events if event["type"].startswith("Task")]
        steps = ("StateEntered", "Scheduled", "Started", "Submitted", "Succeeded", "StateExited")
        self.assertEqual(types, [f"Task{step}" for step in steps])
        submitted = json.loads(of_type["TaskSubmitted"]["taskSubmittedEventDetails"]["output"])
        self.assertIn(":execution:Within:", submitted["ExecutionArn"])

    def test_each_response_has_a_request_id(self):
        ids = set()
        for _ in range(2):
            headers = self.states.headers("AWSStepFunctions.ListActivities", "{}")
            response = self.states.client.call("POST", "/", "{}", headers)
            ids.add(response.headers["x-amzn-RequestId"])
        self.assertEqual(len(ids - {None}), 2)

    def test_input_size_limit(self):
        arn = self.machine("Inputs")
        largest = "[" + "1," * 131_070 + "11]"
        self.assertEqual(len(largest), 256 << 10)
        start = {"stateMachineArn": arn, "input": largest}
        found = self.end(self.states.good("StartExecution", **start)["executionArn"])
        self.assertEqual(found["status"], "SUCCEEDED", found.get("cause"))
        start["input"] += " "
        self.assertEqual(self.states.error("StartExecution", **start), "ValidationException")

    def test_timestamps_have_millisecond_precision(self):
        arn = self.machine("Times", task("people"))
        starts, begin = [], time.time_ns() // 10**6 / 1000  # truncated, as on the server
        for _ in range(4):
            started = self.states.good("StartExecution", stateMachineArn=arn)
            execution = {"executionArn": started["executionArn"]}
            self.states.good("StopExecution", **execution)
            found = self.end(started["executionArn"])
            self.assertEqual(found["startDate"], started["startDate"])
            first = self.states.good("GetExecutionHistory", **execution)["events"][0]
            times = [begin, found["startDate"], first["timestamp"], found["stopDate"], time.time()]
            self.assertEqual([round(one, 3) for one in times], sorted(round(t, 3) for t in times))
            starts.append(found["startDate"])
        self.assertTrue(any(start % 1 for start in starts), starts)

    def test_the_newest_execution_is_listed_first_page_by_page(self):
        arn, other = self.machine("Pages"), self.machine("PagesToo")
        names = ["m", "z", "a", "q", "b", "y"]
        for name in names:
            self.states.good("StartExecution", stateMachineArn=arn, name=name)
            self.states.good("StartExecution", stateMachineArn=other)
        found, token = [], {}
        for _ in names:
            page = self.states.good("ListExecutions", stateMachineArn=arn, maxResults=1, **token)
            found += [one["name"] for one in page["executions"]]
            token = {"nextToken": page.get("nextToken")}
            # New executions do not appear on later pages.
            self.states.good("StartExecution", stateMachineArn=arn)
        self.assertEqual((found, token), (names[::-1], {"nextToken": None}))

    def test_start_is_idempotent_and_execution_can_be_stopped(self):
        arn = self.machine(
            "Waits", '{"StartAt":"W","States":{"W":{"Type":"Wait","Seconds":999,"End":true}}}'
        )
        start = {"stateMachineArn": arn, "name": "w", "input": '{"b": [1, 2]}'}
        first = self.states.good("StartExecution", **start)
        self.assertEqual(self.states.good("StartExecution", **start), first)
        self.states.good(
            "StopExecution", executionArn=first["executionArn"], error="E", cause="why"
        )
        found = self.end(first["executionArn"])
        self.assertEqual((found["status"], found["error"], found["cause"]), ("ABORTED", "E", "why"))

    def test_worker_polls_and_completes_by_token(self):
        activity = self.states.good("CreateActivity", name="Pack")["activityArn"]
        arn = self.machine("Packs", task(activity))
        polled = []
        other = self.client(*self.key)
        poll = {"activityArn": activity, "workerName": "me"}
        worker = threading.Thread(
            target=lambda: polled.append(other.good("GetActivityTask", **poll))
        )
        worker.start()  # before any task exists
        started = self.states.good("StartExecution", stateMachineArn=arn, input='{"box": 7}')
        worker.join(10 * SLOWDOWN_MAX)  # less than the 60 s of a long poll
        self.assertEqual(polled[0]["input"], '{"box":7}')
        token = polled[0]["taskToken"]
        self.states.good("SendTaskHeartbeat", taskToken=token)
        wrong = token[:-1] + ("0" if token[-1] != "0" else "1")
        self.assertEqual(
            self.states.error("SendTaskSuccess", taskToken=wrong, output="1"), "InvalidToken"
        )
        self.states.good("SendTaskSuccess", taskToken=token, output='{"packed": null}')
        self.assertEqual(self.end(started["executionArn"])["output"], '{"packed":null}')
        self.assertEqual(
            self.states.error("SendTaskSuccess", taskToken=token, output="1"), "TaskTimedOut"
        )
        self.states.good("DeleteActivity", activityArn=activity)
        self.assertEqual(
            self.states.error("GetActivityTask", activityArn=activity), "ActivityDoesNotExist"
        )

    def test_completed_task_keeps_its_worker_name(self):
        """With a fast worker, the execution sees only the final status. These Tasks have no
        execution, so they are not deleted.
        """
        path = "/apis/workflow.tutti.dev/v1/namespaces/default/tasks"
        activity = self.states.good("CreateActivity", name="Fast")["activityArn"]
        for name, operation, extra in (("good", "SendTaskSuccess", {"output": "1"}),
                                      ("bad", "SendTaskFailure", {})):  # fmt: skip
            spec = {"resource": activity, "execution": "none", "state": "T", "token": f"{name}.1"}
            manifest = {"metadata": {"name": name}, "spec": spec}
            self.cluster.call("POST", path, manifest, codes=(201,))
            polled = self.states.good("GetActivityTask", activityArn=activity, workerName="me")
            self.states.good(operation, taskToken=polled["taskToken"], **extra)
            found = self.cluster.call("GET", f"{path}/{name}")
            self.assertEqual(found["status"].get("worker"), "me")
            self.cluster.call("DELETE", f"{path}/{name}")

    def test_the_first_request_may_be_large(self):
        """Requires a valid access key; unauthenticated requests have a small size limit."""
        definition = json.dumps({"Comment": "x" * 900_000, **json.loads(PASS)})
        params = {"name": "Large", "definition": definition, "roleArn": ROLE}
        self.client(*self.key).good("CreateStateMachine", **params)
        params["definition"] = definition[:50_000]
        code, _ = self.client("default.absent", self.key[1]).call("CreateStateMachine", **params)
        self.assertEqual(code, 413)

    def test_a_key_that_is_deleted_while_it_polls_gets_no_task(self):
        activity = self.states.good("CreateActivity", name="Leave")["activityArn"]
        arn = self.machine("Leaves", task(activity))
        leaver = self.client(*self.account("leaver", BINDING))
        errors = []
        worker = threading.Thread(
            target=lambda: errors.append(leaver.error("GetActivityTask", activityArn=activity))
        )
        worker.start()
        self.cluster.ctl("delete", "secret", "leaver-key")
        self.states.good("StartExecution", stateMachineArn=arn)
        worker.join(10 * SLOWDOWN_MAX)  # less than the 60 s of a long poll
        self.assertEqual(errors, ["UnrecognizedClientException"])

    def test_a_poll_outlasts_many_writes(self):
        """Each write wakes the poll, which must not retain a copy of its access key each time."""
        activity = self.states.good("CreateActivity", name="Outlast")["activityArn"]
        arn = self.machine("Outlasts", task(activity))
        waiter = self.client(*self.account("waiter", BINDING))
        core = "/api/v1/namespaces/default"
        polled = []
        worker = threading.Thread(
            target=lambda: polled.append(waiter.call("GetActivityTask", activityArn=activity))
        )
        worker.start()
        key = self.cluster.call("GET", f"{core}/secrets/waiter-key")
        del key["metadata"]["resourceVersion"]
        with self.cluster.servers["s1"].client() as admin:
            for i in range(1000):
                path, body = "serviceaccounts/default", {"metadata": {"name": "default"}}
                if i % 100 == 0:  # a changed key is not cached
                    path, body = "secrets/waiter-key", key
                body["metadata"]["annotations"] = {"n": f"{i:50000}" if body is key else str(i)}
                self.assertEqual(admin.call("PUT", f"{core}/{path}", body).code, 200)
        self.states.good("StartExecution", stateMachineArn=arn)
        worker.join(10 * SLOWDOWN_MAX)  # less than the 60 s of a long poll
        self.assertEqual(polled[0][0], 200, polled)

    def test_an_express_execution_is_waited_for(self):
        arn = self.machine("Quick", type="EXPRESS")
        found = self.states.good("StartSyncExecution", stateMachineArn=arn, input='{"c": 3}')
        self.assertEqual((found["status"], found["output"]), ("SUCCEEDED", '{"c":3}'))
        started = {"stateMachineArn": arn, "name": "daily"}
        found = [
            self.end(self.states.good("StartExecution", **started, input=number)["executionArn"])
            for number in "112"
        ]
        self.assertEqual([(one["name"], one["output"]) for one in found],
                         [("daily", "1"), ("daily", "1"), ("daily", "2")])  # fmt: skip
        again = self.states.good("StartSyncExecution", **started, input="3")
        self.assertEqual((again["name"], again["output"]), ("daily", "3"))
        arns = {one["executionArn"] for one in (*found, again)}
        listed = self.states.good("ListExecutions", stateMachineArn=arn)["executions"]
        self.assertEqual(arns & {one["executionArn"] for one in listed}, arns)
        self.assertEqual(len(arns), 4)
        arn = self.machine("Slow")
        error = self.states.error("StartSyncExecution", stateMachineArn=arn)
        self.assertEqual(error, "StateMachineTypeNotSupported")

    def test_cli_worker_runs_a_command(self):
        state = {"Type": "Task", "Resource": "arn:any:double", "End": True}
        self.machine("doubles", json.dumps({"StartAt": "T", "States": {"T": state}}))
        for name, number in (("good", 21), ("bad", 0)):
            self.cluster.ctl("workflow", "start", "doubles", "--name", name, "--input", str(number))
        program = 'read n; [ $n = 21 ] || { echo "Empty: nothing is there"; exit 1; }; echo 42'
        words = ("workflow", "worker", "arn:any:double", "--count", "2", "--", "sh", "-c", program)
        self.assertIn("succeeded", self.cluster.ctl(*words))
        self.assertIn('"output":42', self.cluster.ctl("workflow", "show", "good", "--follow"))
        self.assertIn("nothing is there", self.cluster.ctl("workflow", "show", "bad", "--follow"))

    def test_task_token_completes_a_task_started_by_a_cli_worker(self):
        resource = "arn:aws:states:::sqs:sendMessage.waitForTaskToken"
        parameters = {"token.$": "$$.Task.Token"}
        arn = self.machine("letters", task(resource, Parameters=parameters))
        started = self.states.good("StartExecution", stateMachineArn=arn)["executionArn"]
        program = ("workflow", "worker", resource, "--name", "post", "--count", "1", "--", "cat")
        self.assertIn("started", self.cluster.ctl(*program))
        tasks = json.loads(self.cluster.ctl("get", "tasks", "-o", "json"))["items"]
        found = [one for one in tasks if one["spec"]["resource"] == resource]
        self.assertEqual((found[0]["status"]["phase"], len(found)), ("Running", 1))
        token = found[0]["spec"]["input"]["token"]
        self.states.good("SendTaskSuccess", taskToken=token, output='"read"')
        self.assertEqual(self.end(started)["output"], '"read"')

    def test_state_machine_with_a_dotted_object_name_is_found(self):
        path = "/apis/workflow.tutti.dev/v1/namespaces/default/statemachines"
        self.cluster.call("POST", path, {"metadata": {"name": "orders.v2"},
                                         "spec": {"definition": PASS}}, codes=(201,))  # fmt: skip
        arn = "arn:aws:states:us-east-1:111111111111:stateMachine:orders.v2"
        started = self.states.good("StartExecution", stateMachineArn=arn)
        found = self.states.good("DescribeExecution", executionArn=started["executionArn"])
        self.assertEqual(found["stateMachineArn"], arn)

    def test_failed_execution_can_be_redriven(self):
        activity = self.states.good("CreateActivity", name="Frail")["activityArn"]
        parameters = {"redrives.$": "$$.Execution.RedriveCount"}
        arn = self.machine("Frail", task(activity, Parameters=parameters))
        execution = self.states.good("StartExecution", stateMachineArn=arn)["executionArn"]
        again = {"executionArn": execution}
        self.assertEqual(self.states.error("RedriveExecution", **again), "ExecutionNotRedrivable")
        ends = (("SendTaskFailure", {}), ("SendTaskSuccess", {"output": "5"}))
        for redrives, (operation, extra) in enumerate(ends):
            polled = self.states.good("GetActivityTask", activityArn=activity)
            self.assertEqual(json.loads(polled["input"]), {"redrives": redrives})
            self.states.good(operation, taskToken=polled["taskToken"], **extra)
            found = self.end(execution)
            if found["redriveStatus"] == "REDRIVABLE":
                self.states.good("RedriveExecution", **again)
        self.assertEqual((found["output"], found["redriveCount"]), ("5", 1))
        self.assertGreaterEqual(found["redriveDate"], found["startDate"])
        history = self.states.good("GetExecutionHistory", **again)["events"]
        counts = [one.get("executionRedrivenEventDetails") for one in history]
        self.assertIn({"redriveCount": 1}, counts)
        for redriven, names in (("REDRIVEN", [found["name"]]), ("NOT_REDRIVEN", [])):
            listed = self.states.good("ListExecutions", stateMachineArn=arn, redriveFilter=redriven)
            self.assertEqual([one["name"] for one in listed["executions"]], names)
        for wrong in ({"redriveFilter": "x"}, {"statusFilter": "PENDING_REDRIVE"}):
            error = self.states.error("ListExecutions", stateMachineArn=arn, **wrong)
            self.assertEqual(error, "ValidationException")

    def test_approval_is_decided_once_and_records_the_user(self):
        parameters = {"title": "Pay?", "assignees": ["ann"]}
        self.machine("asks", task("approval", Parameters=parameters))
        self.cluster.ctl("workflow", "start", "asks", "--name", "ask")
        self.cluster.issue("user", "ann", "--groups", "tutti:admins")
        path = "/apis/workflow.tutti.dev/v1/namespaces/default/approvals"
        server = self.cluster.servers["s1"]
        patch = {"Content-Type": "application/merge-patch+json"}
        with server.client() as admin, server.client("ann") as ann:
            found = wait_for("an Approval", lambda: admin.call("GET", path).json["items"], 10)
            status = f"{path}/{found[0]['metadata']['name']}/status"
            yes = {"status": {"decision": "Approved", "by": "another user"}}
            self.assertEqual(admin.call("PATCH", status, yes, patch).code, 403)
            response = ann.call("PATCH", status, yes, patch)
            self.assertEqual(response.json["status"]["by"], "ann", response.text)
            self.assertIn(ann.call("PATCH", status, yes, patch).code, (404, 409))
        shown = self.cluster.ctl("workflow", "show", "ask", "--follow")
        self.assertIn('{"decision":"Approved","by":"ann","comment":""}', shown)

    def test_cli_shows_and_rejects_an_approval(self):
        self.machine("draws", task("approval"))
        self.cluster.ctl("workflow", "start", "draws", "--name", "draw")
        wait_for("an Approval exists", lambda: "draw" in self.cluster.ctl("get", "approvals"), 10)
        self.assertIn("running", self.cluster.ctl("workflow", "graph", "-e", "draw"))
        self.cluster.ctl("workflow", "reject", "draw", "-m", "no money")
        self.assertIn("no money", self.cluster.ctl("workflow", "show", "draw", "--follow"))
        self.assertIn(
            'fill="#f9d6d5"', self.cluster.ctl("workflow", "graph", "-e", "draw", "-o", "svg")
        )
        self.assertIn("draw", self.cluster.ctl("workflow", "list", "draws"))
        events = json.loads(self.cluster.ctl("workflow", "history", "draw", "-o", "json"))
        self.assertEqual(events[-1]["type"], "ExecutionFailed")

    @unittest.skipUnless(shutil.which("aws"), "the aws command is not installed")
    def test_the_aws_command_works_unchanged(self):
        key_id, secret = self.key
        environment = dict(
            os.environ, AWS_ACCESS_KEY_ID=key_id, AWS_SECRET_ACCESS_KEY=secret,
            AWS_DEFAULT_REGION="us-east-1", AWS_CA_BUNDLE=f"{self.cluster.pki}/ca.crt",
            AWS_ENDPOINT_URL_SFN=f"https://127.0.0.1:{self.port}",
            AWS_DISABLE_HOST_PREFIX_INJECTION="true",
        )  # fmt: skip

        def aws(*words):
            done = subprocess.run(
                ["aws", "stepfunctions", *words, "--output", "json"],
                env=environment,
                capture_output=True,
                text=True,
                timeout=HANG_S,
                check=False,
            )
            self.assertEqual(done.returncode, 0, done.stderr)
            return json.loads(done.stdout)

        arn = aws("create-state-machine", "--name", "Cli", "--definition", PASS, "--role-arn", ROLE)
        started = aws("start-execution", "--state-machine-arn", arn["stateMachineArn"])
        self.end(started["executionArn"])
        events = aws("get-execution-history", "--execution-arn", started["executionArn"])["events"]
        self.assertEqual(events[-1]["type"], "ExecutionSucceeded")
        # On AWS, these two operations use a separate host name.
        quick = aws(
            *("create-state-machine", "--name", "CliQuick", "--type", "EXPRESS"),
            *("--definition", PASS, "--role-arn", ROLE),
        )
        done = aws("start-sync-execution", "--state-machine-arn", quick["stateMachineArn"])
        self.assertEqual(done["status"], "SUCCEEDED")
        tried = aws("test-state", "--definition", '{"Type": "Pass", "End": true}', "--input", "7")
        self.assertEqual(tried["output"], "7")
        late = '{"Type": "Task", "Resource": "absent", "TimeoutSeconds": 1, "End": true}'
        tried = aws("test-state", "--definition", late, "--role-arn", ROLE)
        self.assertEqual((tried["status"], tried["error"]), ("FAILED", "States.Timeout"))
        dates = [aws("start-execution", "--state-machine-arn", arn["stateMachineArn"])["startDate"]
                 for _ in range(3)]  # fmt: skip
        self.assertTrue(any("." in str(date).rstrip("0").rstrip(".") for date in dates), dates)

    def events(self, execution, **more):
        """Yields an execution's history events, fetching them page by page."""
        token = {}
        while token is not None:
            page = self.states.good(
                "GetExecutionHistory", executionArn=execution, maxResults=1000, **more, **token
            )
            yield from page["events"]
            token = {"nextToken": page["nextToken"]} if "nextToken" in page else None

    def test_an_execution_has_more_events_than_step_functions_allows(self):
        choice = {"Variable": "$.n", "NumericLessThan": TURNS, "Next": "Count"}
        count = {"n.$": "States.MathAdd($.n, 1)", "text.$": "$.text"}
        loop = {
            "Count": {"Type": "Pass", "Parameters": count, "Next": "More?"},
            "More?": {"Type": "Choice", "Choices": [choice], "Default": "Done"},
            "Done": {"Type": "Succeed"},
        }
        arn = self.machine("long", json.dumps({"StartAt": "Count", "States": loop}))
        server = self.cluster.servers["s1"]
        before, stored = anonymous_bytes(server), stored_bytes(server)
        started = self.states.good(
            "StartExecution", stateMachineArn=arn, input='{"n": 0, "text": "ever again"}'
        )["executionArn"]
        self.assertEqual(json.loads(self.end(started, 30)["output"])["n"], TURNS)
        events = list(self.events(started))
        self.assertEqual([event["id"] for event in events], list(range(1, 4 * TURNS + 5)))
        self.assertGreater(len(events), 25000)
        for event in events[1:-1]:  # each includes its input or output
            self.assertIn("ever again", json.dumps(event))
        newest = next(self.events(started, reverseOrder=True))
        self.assertEqual(newest, events[-1])
        self.assertLess(anonymous_bytes(server) - before, 16 << 20)
        self.assertLess(stored_bytes(server) - stored, 128 << 20)  # the Raft log, until compaction


if __name__ == "__main__":
    unittest.main()
