"""Tests that child executions, HTTP tasks and API operations behave as Step Functions documents."""

import json
import unittest

from cluster import HANG_S, wait_for
from states_server import PASS, ROLE, StatesCase, task

START = "arn:aws:states:::states:startExecution"
HOPS = "events.tutti.dev/hops"
OBJECTS = "/apis/workflow.tutti.dev/v1/namespaces/default"


def definition(**states):
    return json.dumps({"StartAt": next(iter(states)), "States": states})


class Fidelity(StatesCase):
    count = 0

    def start(self, text, **more):
        """Starts a new state machine with this definition, and returns the execution's ARN."""
        Fidelity.count += 1
        arn = self.machine(f"m{Fidelity.count}", text)
        return self.states.good("StartExecution", stateMachineArn=arn, **more)["executionArn"]

    def run_task(self, resource, **parameters):
        return self.end(self.start(task(resource, Parameters=parameters)), HANG_S)

    def executions(self, arn, **more):
        return self.states.good("ListExecutions", stateMachineArn=arn, **more)["executions"]

    def test_a_child_that_is_not_awaited_is_independent(self):
        child = self.machine("long", definition(W={"Type": "Wait", "Seconds": 3600, "End": True}))
        started = json.loads(self.run_task(START, StateMachineArn=child, Name="free")["output"])
        found = self.states.good("DescribeExecution", executionArn=started["ExecutionArn"])
        self.assertEqual(round(found["startDate"] * 1000), started["StartDate"])
        with self.cluster.servers["s1"].client() as admin:
            stored = admin.call("GET", f"{OBJECTS}/executions/free").json
        self.assertNotIn("ownerReferences", stored["metadata"])
        for arguments, error in (
            ({"Name": "free"}, "ExecutionAlreadyExists"),
            ({"Name": "a b"}, "InvalidName"),
            ({"Input": "not JSON"}, "InvalidExecutionInput"),
        ):
            failed = self.run_task(START, StateMachineArn=child, **arguments)
            self.assertEqual(failed["error"], f"StepFunctions.{error}Exception")

    def test_an_independent_child_keeps_the_hop_count(self):
        hops = {HOPS: "3"}
        given = {"StateMachineArn": self.machine("target"), "Name": "hopped"}
        self.machine("hops", task(START, Parameters=given))
        parent = {"metadata": {"name": "p", "annotations": hops}, "spec": {"stateMachine": "hops"}}
        with self.cluster.servers["s1"].client() as admin:
            self.assertEqual(admin.call("POST", f"{OBJECTS}/executions", parent).code, 201)
            path = f"{OBJECTS}/executions/hopped"
            wait_for("the child starts", lambda: admin.call("GET", path).code == 200, HANG_S)
            self.assertEqual(admin.call("GET", path).json["metadata"]["annotations"], hops)

    def test_a_chain_of_successors_is_not_nested(self):
        successor = {"StateMachineArn": "chain", "Input": {"n.$": "States.MathAdd($.n, 1)"}}
        more = {"Variable": "$.n", "NumericLessThan": 12, "Next": "Go"}
        text = definition(
            More={"Type": "Choice", "Choices": [more], "Default": "Done"},
            Go={"Type": "Task", "Resource": START, "Parameters": successor, "End": True},
            Done={"Type": "Succeed"},
        )
        arn = self.machine("chain", text)
        self.states.good("StartExecution", stateMachineArn=arn, input='{"n": 1}')
        wait_for(
            "all succeed", lambda: len(self.executions(arn, statusFilter="SUCCEEDED")) == 12, HANG_S
        )

    def test_a_child_receives_the_task_token(self):
        inner, resource = self.machine("inner"), f"{START}.waitForTaskToken"
        given = {"StateMachineArn": inner, "Input.$": "States.JsonToString($$.Task)"}
        outer = self.start(task(resource, Parameters=given))

        def events():
            history = self.states.good("GetExecutionHistory", executionArn=outer)
            return [event["type"] for event in history["events"]]

        wait_for("the child starts", lambda: "TaskSubmitted" in events(), HANG_S)
        child = self.end(self.executions(inner)[0]["executionArn"], HANG_S)
        token = json.loads(child["output"])["Token"]
        self.states.good("SendTaskHeartbeat", taskToken=token)
        self.states.good("SendTaskSuccess", taskToken=token, output="7")
        self.assertEqual(self.end(outer, HANG_S)["output"], "7")
        self.assertEqual(
            events()[2:6], ["TaskScheduled", "TaskStarted", "TaskSubmitted", "TaskSucceeded"]
        )
        failed = self.run_task(resource, StateMachineArn="none")
        self.assertEqual(failed["error"], "StepFunctions.StateMachineDoesNotExistException")

    def http(self, **parameters):
        return self.run_task(
            "arn:aws:states:::http:invoke", ApiEndpoint=self.endpoint(), Method="PUT", **parameters
        )

    def test_a_deeply_nested_http_response_fails_the_task(self):
        for depth in 63, 64:
            found = self.http(Headers={"X-Plain": "[" * depth + "]" * depth})
            self.assertEqual(found["error"], "States.DataLimitExceeded")

    def test_http_responses_do_not_show_the_credentials(self):
        token, hidden = "sk/0123456789abcdefghijklmnopqrstuvwxyz", "(sensitive value)"
        for name, scheme, data in (
            ("bearer", "Bearer", {"token": token}),
            ("basic", "Basic", {"username": "ann", "password": token}),
            ("key-as-user", "Basic", {"username": token}),
        ):
            secret = {"metadata": {"name": name}, "stringData": data}
            self.cluster.call("POST", "/api/v1/namespaces/default/secrets", secret, codes=(201,))
            given = {"Authentication": {"ConnectionArn": name}}
            found = self.http(RequestBody=f"ann {token} {token[:20]}", **given)
            output = json.loads(found["output"])
            sent = output["ResponseBody"]
            self.assertEqual(output["Headers"]["x-credentials"], [f"{scheme} {hidden}"])
            self.assertEqual(sent["headers"]["authorization"], [f"{scheme} {hidden}"])
            self.assertEqual(sent["body"], f"ann {hidden} {token[:20]}")
        headers = {"X-Status": "401", "X-Plain": f"{token[:32]}... is not"}
        found = self.http(Headers=headers, Authentication={"ConnectionArn": "bearer"})
        self.assertEqual(found["cause"], f"{hidden}... is not Bearer {hidden}")

    def test_aws_responses_do_not_show_the_session_credentials(self):
        token = "FwoGZXIvYXdzE/session+token="
        secret = {"metadata": {"name": "session"}, "stringData": {
            "accessKeyId": "AKIATEST", "secretAccessKey": "key", "sessionToken": token,
            "endpoint": self.endpoint()}}  # fmt: skip
        spec = {"region": "us-east-1", "credentialsSecretRef": {"name": "session"}}
        self.cluster.call("POST", "/api/v1/namespaces/default/secrets", secret, codes=(201,))
        self.cluster.call("POST", f"{OBJECTS}/awsaccounts",
                          {"metadata": {"name": "lambda"}, "spec": spec}, codes=(201,))  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", f"{OBJECTS}/awsaccounts/lambda")
        found = self.run_task("arn:aws:states:::aws-sdk:lambda:invoke", FunctionName="echo",
                              Payload=json.dumps(f"got {token}"))  # fmt: skip
        self.assertIn("got (sensitive value)", found.get("output", ""), found)
        found = self.run_task("arn:aws:states:::aws-sdk:lambda:publishVersion", FunctionName="echo",
                              Description=f"got {token}")  # fmt: skip
        self.assertIn("got (sensitive value)", found.get("output", ""), found)

    def test_http_tasks_use_every_parameter(self):
        with self.cluster.servers["s1"].client() as admin:
            secret = {"metadata": {"name": "pay"}, "stringData": {"token": "t"}}
            admin.call("POST", "/api/v1/namespaces/default/secrets", secret)
        found = self.http(
            InvocationConfig={"ConnectionArn": "arn:aws:events:us-east-1:1:connection/pay/1"},
            QueryParameters={"q": ["a b", 2]},
            Headers={"X-Many": ["1", "2"]},
        )
        output = json.loads(found["output"])
        sent = output["ResponseBody"]
        self.assertEqual(output["StatusText"], "Accepted")
        self.assertEqual(output["Headers"]["link"], ["a", "b"])
        self.assertEqual(sent["path"], "/?q=a%20b&q=2")
        self.assertEqual(sent["headers"]["authorization"], ["Bearer t"])
        self.assertEqual(sent["headers"]["x-many"], ["1", "2"])
        for form, pairs in (
            ("INDICES", "l%5B0%5D=1&l%5B1%5D=x"),
            ("REPEAT", "l=1&l=x"),
            ("COMMAS", "l=1,x"),
            ("BRACKETS", "l%5B%5D=1&l%5B%5D=x"),
        ):
            options = {"ArrayFormat": form}
            transform = {"RequestBodyEncoding": "URL_ENCODED", "RequestEncodingOptions": options}
            found = self.http(Transform=transform, RequestBody={"l": [1, "x"], "o": {"k": "&"}})
            body = json.loads(found["output"])["ResponseBody"]["body"]
            self.assertEqual(body, f"{pairs}&o%5Bk%5D=%26")

    def test_http_tasks_reject_what_they_cannot_use(self):
        for parameters in (
            {"Body": "x"},
            {"Transform": {"RequestBodyEncoding": "XML"}},
            {"Headers": {f"X-{i}": "1" for i in range(70)}},
        ):
            self.assertEqual(self.http(**parameters)["error"], "States.Runtime", parameters)
        moved = self.http(Headers={"X-Status": "302"})
        self.assertEqual(moved["error"], "States.Http.StatusCode.302")

    def test_a_function_may_return_an_error_as_its_result(self):
        result = {"errorType": "Declined", "errorMessage": "no"}
        found = self.run_task(self.function("relay"), returns=result)
        self.assertEqual(json.loads(found["output"]), result)

    def test_requests_must_fit_the_model(self):
        arn = self.machine("limits")
        tags = [{"key": f"k{i}", "value": ""} for i in range(50)]
        self.states.good("TagResource", resourceArn=arn, tags=tags)
        self.states.good("TagResource", resourceArn=arn, tags=tags[:1])
        create = {"name": "new", "roleArn": ROLE, "type": "EXPRESS"}
        key = {"type": "CUSTOMER_MANAGED_KMS_KEY"}
        invalid = "ValidationException"
        for operation, request, error in (
            ("TagResource", {"resourceArn": arn, "tags": [{"key": "x"}]}, "TooManyTags"),
            ("TagResource", {"resourceArn": arn, "tags": [{"key": "x" * 129}]}, invalid),
            ("SendTaskFailure", {"taskToken": "a.b", "cause": "x" * 32769}, invalid),
            ("SendTaskSuccess", {"taskToken": "a.b"}, invalid),
            ("StartExecution", {"stateMachineArn": arn, "input": {}}, "SerializationException"),
            ("DescribeExecution", {"executionArn": arn}, "InvalidArn"),
            ("ListStateMachines", {"nextToken": "AAAA"}, "InvalidToken"),
            ("CreateStateMachine", {**create, "definition": PASS, "type": "FAST"}, invalid),
            ("CreateStateMachine", {**create, "definition": task(f"{START}.sync")},
             "InvalidDefinition"),
            ("CreateActivity", {"name": "a", "encryptionConfiguration": key},
             "InvalidEncryptionConfiguration"),
        ):  # fmt: skip
            self.assertEqual(self.states.error(operation, **request), error, operation)

    def test_variable_references(self):
        parameters = {"a.$": "States.Format('$no {}', $y)", "b.$": "$x.z", "Path": "$literal"}
        inner = {"Type": "Pass", "QueryLanguage": "JSONata", "End": True,
                 "Output": "{% $map([$y], function($v) { $v }) %}"}  # fmt: skip
        text = definition(
            Set={"Type": "Pass", "Assign": {"x": {"z": 1}, "y": 2}, "Next": "Both"},
            Both={"Type": "Parallel", "Parameters": parameters, "End": True,
                  "Branches": [json.loads(definition(Inner=inner))]},
        )  # fmt: skip
        arn = self.machine("variables", text)
        found = self.states.good("DescribeStateMachine", stateMachineArn=arn)
        self.assertEqual(found["variableReferences"], {"Both": ["x", "y"], "Inner": ["y"]})

    def test_execution_members_and_repeated_calls(self):
        arn = self.start(definition(F={"Type": "Fail"}), traceHeader="Root=1")
        ended = self.end(arn, HANG_S)
        self.assertEqual(ended["traceHeader"], "Root=1")
        stopped = self.states.good("StopExecution", executionArn=arn)
        self.assertEqual(stopped["stopDate"], ended["stopDate"])
        request = {"executionArn": arn, "includedData": "METADATA_ONLY"}
        found = self.states.good("DescribeExecution", **request)
        self.assertEqual((found.get("input"), found["inputDetails"]), (None, {"included": False}))
        self.states.good("RedriveExecution", executionArn=arn, clientToken="t")
        wait_for("it is redriven", lambda: self.end(arn, HANG_S)["redriveCount"] == 1, HANG_S)
        again = self.states.good("RedriveExecution", executionArn=arn, clientToken="t")
        self.assertEqual(again["redriveDate"], self.end(arn, HANG_S)["redriveDate"])


if __name__ == "__main__":
    unittest.main()
