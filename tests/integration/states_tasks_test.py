"""Tests Task states and TestState: functions, HTTP requests, objects and nested executions."""

import json
import threading
import unittest

from cluster import HANG_S
from states_server import BINDING, PASS, ROLE, StatesCase, task


class StatesTasksTest(StatesCase):
    def test_nested_express_executions_may_share_a_name(self):
        shared = self.machine("Shared", type="EXPRESS")
        arguments = {"StateMachineArn": shared, "Name": "daily", "Input": {"a": 1}}
        call = "arn:aws:states:::states:startExecution.sync:2"
        arn = self.machine("Shares", task(call, Parameters=arguments))
        self.states.good("StartExecution", stateMachineArn=shared, name="daily")
        arns = set()
        for _ in range(2):
            started = self.states.good("StartExecution", stateMachineArn=arn)["executionArn"]
            found = self.end(started)
            self.assertEqual(found["status"], "SUCCEEDED", found)
            inner = json.loads(found["output"])
            self.assertEqual((inner["Name"], inner["Output"]), ("daily", {"a": 1}))
            described = self.states.good("DescribeExecution", executionArn=inner["ExecutionArn"])
            self.assertEqual(described["input"], '{"a":1}')
            arns.add(inner["ExecutionArn"])
        self.assertEqual(len(arns), 2)

    def test_nested_standard_executions_need_unique_names(self):
        inner = self.machine("Unique")
        arguments = {"StateMachineArn": inner, "Name.$": "$.name"}
        call = "arn:aws:states:::states:startExecution.sync:2"
        arn = self.machine("Uses", task(call, Parameters=arguments))
        other = self.machine("Elsewhere")
        self.states.good("StartExecution", stateMachineArn=inner, name="taken")
        self.states.good("StartExecution", stateMachineArn=other, name="anothers")
        taken = "StepFunctions.ExecutionAlreadyExistsException"
        names = (("taken", taken), ("anothers", None), ("anothers", taken), ("new", None))
        for name, error in names:
            given = json.dumps({"name": name})
            started = self.states.good("StartExecution", stateMachineArn=arn, input=given)
            self.assertEqual(self.end(started["executionArn"]).get("error"), error, name)
        again = {"stateMachineArn": inner, "name": "new"}
        self.assertEqual(self.states.error("StartExecution", **again), "ExecutionAlreadyExists")

    def test_nested_state_machine_must_exist_when_started(self):
        missing = {"StateMachineArn": self.machine_arn("Missing")}
        for number, sync in enumerate(("", ".sync", ".sync:2")):
            call = f"arn:aws:states:::states:startExecution{sync}"
            arn = self.machine(f"Starts{number}", task(call, Parameters=missing))
            started = self.states.good("StartExecution", stateMachineArn=arn)["executionArn"]
            found = self.end(started)
            error = "StepFunctions.StateMachineDoesNotExistException"
            self.assertEqual((found["status"], found["error"]), ("FAILED", error), sync)

    def test_cli_reports_start_and_stop(self):
        with self.assertRaisesRegex(RuntimeError, "missing.*not found"):
            self.cluster.ctl("workflow", "start", "missing")
        wait = {"W": {"Type": "Wait", "Seconds": 600, "End": True}}
        self.machine("waits", json.dumps({"StartAt": "W", "States": wait}))
        self.cluster.ctl("workflow", "start", "waits", "--name", "long")
        self.assertIn("long stopped", self.cluster.ctl("workflow", "stop", "long"))
        self.end("arn:aws:states:us-east-1:111111111111:execution:waits:long")
        self.assertIn("long already finished", self.cluster.ctl("workflow", "stop", "long"))

    def test_task_times_out(self):
        request = {
            "ApiEndpoint": self.endpoint(),
            "Method": "POST",
            "RequestBody": {"seconds": 3},
        }
        for name, resource, parameters in (
            ("SlowHttp", "arn:aws:states:::http:invoke", request),
            ("SlowFunction", self.function("slow"), {"seconds": 3}),
        ):
            arn = self.machine(name, task(resource, Parameters=parameters, TimeoutSeconds=1))
            started = self.states.good("StartExecution", stateMachineArn=arn)["executionArn"]
            found = self.end(started)
            self.assertEqual(found.get("error"), "States.Timeout", found)
            self.assertGreaterEqual(found["stopDate"] - found["startDate"], 1, name)

    def test_activity_must_exist_when_its_state_is_reached(self):
        ends = []
        gate = self.states.good("CreateActivity", name="Gate")["activityArn"]
        for name in ("Later", "Never"):
            activity = f"arn:aws:states:us-east-1:111111111111:activity:{name}"
            work = {"Type": "Task", "Resource": activity, "End": True}
            states = {"W": {"Type": "Task", "Resource": gate, "Next": "T"}, "T": work}
            arn = self.machine(name, json.dumps({"StartAt": "W", "States": states}))
            started = self.states.good("StartExecution", stateMachineArn=arn)["executionArn"]
            held = self.states.good("GetActivityTask", activityArn=gate)
            if name == "Later":
                self.states.good("CreateActivity", name=name)
            self.states.good("SendTaskSuccess", taskToken=held["taskToken"], output="{}")
            if name == "Later":
                polled = self.states.good("GetActivityTask", activityArn=activity)
                self.states.good("SendTaskSuccess", taskToken=polled["taskToken"], output="1")
            ends.append(self.end(started).get("error"))
        self.assertEqual(ends, [None, "States.Runtime"])

    def test_teststate_limits_the_work_of_all_attempts(self):
        def attempts(depth, retries):
            payload = "{% ($f := function($n) { $n < 1 ? 0 : $f($n - 1) + $f($n - 1) }; $f(N)) %}"
            state = {"QueryLanguage": "JSONata", "Type": "Task", "End": True,
                     "Resource": "arn:aws:states:::lambda:invoke",
                     "Arguments": {"FunctionName": "f", "Payload": payload.replace("N", depth)},
                     "Retry": [{"ErrorEquals": ["States.ALL"], "MaxAttempts": 200,
                                "BackoffRate": 1}]}  # fmt: skip
            return self.states.call(
                "TestState", definition=json.dumps(state), mock={"errorOutput": {"error": "Bad"}},
                stateConfiguration={"retrierRetryCount": retries}
            )[1]  # fmt: skip

        self.assertEqual(attempts("4", 100).get("status"), "RETRIABLE")
        self.assertEqual(attempts("14", 1).get("status"), "RETRIABLE")
        self.assertIn("too much work", attempts("14", 100).get("message", ""))

    def test_teststate_ends_when_the_state_transitions_to_itself(self):
        """The first visit fails and is caught, and a second one would start a task."""
        output = {"function": "f", "constant": "x" * 1000}
        state = {"QueryLanguage": "JSONata", "Type": "Task", "End": True,
                 "Resource": "arn:aws:states:::lambda:invoke",
                 "Arguments": {"FunctionName": "{% $states.input.function %}"},
                 "Catch": [{"ErrorEquals": ["States.ALL"], "Next": "StateName",
                            "Output": output}]}  # fmt: skip

        def executions():
            return set(self.cluster.ctl("get", "executions", "-o", "name").split())

        before = executions()
        found = self.states.good("TestState", definition=json.dumps(state), roleArn=ROLE)
        self.assertFalse({name for name in executions() - before if "/test-" in name})
        self.assertEqual((json.loads(found["output"]), found["nextState"]), (output, "StateName"))

    def test_teststate_honours_earlier_failures(self):
        def tried(state, configuration, mock, **more):
            found = self.states.good(
                "TestState", definition=json.dumps({**state, "End": True}), mock=mock,
                stateConfiguration=configuration, inspectionLevel="DEBUG", **more
            )  # fmt: skip
            return found["status"], found["inspectionData"].get("errorDetails")

        retry = [{"ErrorEquals": ["Bad"], "MaxAttempts": 5}]
        state = {"Type": "Task", "Resource": "arn:aws:states:::lambda:invoke", "Retry": retry}
        bad = {"errorOutput": {"error": "Bad"}}
        backoff = {"retryIndex": 0, "retryBackoffIntervalSeconds": 16}
        self.assertEqual(tried(state, {"retrierRetryCount": 4}, bad), ("RETRIABLE", backoff))
        self.assertEqual(tried(state, {"retrierRetryCount": 5}, bad), ("FAILED", {"retryIndex": 0}))

        endless = [{"ErrorEquals": ["States.ALL"], "MaxAttempts": 99999999, "BackoffRate": 1}]
        ranges = {"Parameters": {"a.$": "States.ArrayRange(0, 5000, 1)"}, "Retry": endless}
        backoff = {"retryIndex": 0, "retryBackoffIntervalSeconds": 1}
        self.assertEqual(tried({**state, **ranges}, {}, bad), ("RETRIABLE", backoff))

        state = {"Type": "Map", "ToleratedFailureCountPath": "$.most", "ItemsPath": "$.items"}
        state["ItemProcessor"] = json.loads(PASS)
        for failures, status in ((1, "SUCCEEDED"), (2, "FAILED")):
            configuration = {"mapIterationFailureCount": failures}
            given = '{"most": 1, "items": [1, 2, 3]}'
            found = tried(state, configuration, {"result": "[1, 2, 3]"}, input=given)
            self.assertEqual(found, (status, None))

    def test_http_tasks_call_what_the_operator_allows(self):
        with self.cluster.servers["s1"].client() as admin:
            path = "/api/v1/namespaces/default"
            request = {"kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1", "spec": {}}
            response = admin.call("POST", f"{path}/serviceaccounts/worker/token", request)
            with open(f"{self.cluster.pki}/ca.crt", encoding="ascii") as handle:
                data = {"token": response.json["status"]["token"], "ca.crt": handle.read()}
            secret = {"metadata": {"name": "api"}, "stringData": data}
            self.assertEqual(admin.call("POST", f"{path}/secrets", secret).code, 201)

        def call(name, host, **more):
            arguments = {
                "ApiEndpoint": f"https://{host}{path}/configmaps",
                "Authentication": {"ConnectionArn": "api"},
                **more,
            }
            arn = self.machine(name, task("arn:aws:states:::http:invoke", Parameters=arguments))
            return self.end(self.states.good("StartExecution", stateMachineArn=arn)["executionArn"])

        body = {"metadata": {"name": "made"}, "data": {"by": "a workflow"}}
        made = json.loads(call("http-post", self.api, Method="POST", RequestBody=body)["output"])
        self.assertEqual(made["StatusCode"], 201)
        self.assertEqual(made["ResponseBody"]["data"], {"by": "a workflow"})
        created, = self.audit("statemachine/http-post", "--verb", "create")
        self.assertEqual(created["api"], "stepfunctions")
        self.assertIn(created["user"],
                      [r.get("onBehalfOf") for r in self.audit("secret/api", "--verb", "get")])
        query = {"fieldSelector": "metadata.name=made"}
        found = json.loads(
            call("http-get", self.api, Method="GET", QueryParameters=query)["output"]
        )
        self.assertEqual(len(found["ResponseBody"]["items"]), 1)
        again = call("http-again", self.api, Method="POST", RequestBody=body)
        self.assertEqual(again["error"], "States.Http.StatusCode.409")
        for host in ("other.example.org", f"{self.api}@other.example.org", "example.com"):
            self.assertEqual(call("http-other", host, Method="GET")["error"], "States.Permissions")
            self.states.good("DeleteStateMachine", stateMachineArn=self.machine_arn("http-other"))

    def audit(self, *args):
        return json.loads(self.cluster.ctl("audit", *args, "-o", "json"))["items"]

    def test_functions_are_called_at_their_endpoints(self):
        path = "/apis/workflow.tutti.dev/v1/namespaces/default/functions"
        function = {"metadata": {"name": "charge-card"}, "spec": {"endpoint": self.endpoint()}}
        with self.cluster.servers["s1"].client() as admin:
            self.assertEqual(admin.call("POST", path, function).code, 201)
        charge = {
            "Type": "Task",
            "Resource": "arn:aws:lambda:us-east-1:111111111111:function:Charge_Card",
            "Catch": [{"ErrorEquals": ["Declined"], "ResultPath": "$.e", "Next": "No"}],
            "End": True,
        }
        states = {"Charge": charge, "No": {"Type": "Pass", "InputPath": "$.e.Error", "End": True}}
        arn = self.machine("charges", json.dumps({"StartAt": "Charge", "States": states}))
        called = "/2015-03-31/functions/Charge_Card/invocations"
        for total, output in ((40, {"charged": 40, "at": called}), (400, "Declined")):
            started = self.states.good(
                "StartExecution", stateMachineArn=arn, input=json.dumps({"total": total})
            )
            self.assertEqual(json.loads(self.end(started["executionArn"])["output"]), output)

    def test_function_response_is_limited_to_the_payload_size(self):
        arn = self.machine("large-answers", task(self.function("large")))
        for size, error in ((256 << 10, None), ((256 << 10) + 1, "States.DataLimitExceeded")):
            arguments = json.dumps({"bytes": size})
            started = self.states.good("StartExecution", stateMachineArn=arn, input=arguments)
            found = self.end(started["executionArn"])
            self.assertEqual(found.get("error"), error, found.get("cause"))
            self.assertEqual(len(found.get("output", "")), 0 if error else size)
        quotes = json.dumps('"' * ((128 << 10) - 1))  # maximum size, as input and as output
        self.assertEqual(len(quotes), 256 << 10)
        started = self.states.good("StartExecution", stateMachineArn=arn, input=quotes)
        self.assertEqual(self.end(started["executionArn"]).get("output"), quotes)

    def tried(self, state, given=None, **more):
        """Runs TestState on a state without a mock and returns the result."""
        return self.states.good(
            "TestState", definition=json.dumps(state), roleArn=ROLE, input=json.dumps(given), **more
        )

    def test_teststate_runs_a_task_without_a_mock(self):
        charge = {
            "Type": "Task", "Resource": self.function("try-charge"), "Next": "Ship",
            "Parameters": {"total.$": "$.sum", "by.$": "$who"}, "ResultPath": "$.paid",
            "ResultSelector": {"total.$": "$.charged"},
            "Catch": [{"ErrorEquals": ["Declined"], "Next": "Release"}],
        }  # fmt: skip
        who = {"variables": '{"who": "ann"}', "inspectionLevel": "DEBUG"}
        found = self.tried(charge, {"sum": 40}, **who)
        self.assertEqual((found["status"], found["nextState"]), ("SUCCEEDED", "Ship"), found)
        self.assertEqual(json.loads(found["output"]), {"sum": 40, "paid": {"total": 40}})
        self.assertEqual(json.loads(found["inspectionData"]["result"])["charged"], 40)
        found = self.tried(charge, {"sum": 400}, **who)
        self.assertEqual((found["status"], found["nextState"]), ("CAUGHT_ERROR", "Release"), found)
        self.assertEqual(found["error"], "Declined")

        arguments = {"ApiEndpoint": "https://other.example.org/", "Method": "GET"}
        call = {"Type": "Task", "Resource": "arn:aws:states:::http:invoke", "Parameters": arguments}
        retry = [{"ErrorEquals": ["States.ALL"]}]
        for more, status in (({}, "FAILED"), ({"Retry": retry}, "RETRIABLE")):
            found = self.tried({**call, **more, "End": True})
            self.assertEqual((found["status"], found["error"]), (status, "States.Permissions"))

        arguments = {"ApiEndpoint": f"{self.endpoint()}/x", "Method": "POST",
                     "QueryParameters": {"a": "b c"}, "RequestBody": {"total": 7}}  # fmt: skip
        call = {**call, "Parameters": arguments, "End": True}
        data = self.tried(call, inspectionLevel="TRACE")["inspectionData"]
        url = f"{self.endpoint()}/x?a=b%20c"
        self.assertEqual(data["request"], {
            "protocol": "http", "method": "POST", "url": url, "headers": "[]", "body": '{"total":7}'
        })  # fmt: skip
        self.assertEqual(data["response"]["statusCode"], "200")
        self.assertEqual(json.loads(data["response"]["body"])["charged"], 7)

        inner = {"StateMachineArn": self.machine("Tried"), "Input": {"a": 1}}
        nested = "arn:aws:states:::states:startExecution.sync:2"
        found = self.tried({"Type": "Task", "Resource": nested, "Parameters": inner, "End": True})
        self.assertEqual(json.loads(found["output"])["Output"], {"a": 1})

        late = {"Type": "Task", "Resource": "absent", "TimeoutSeconds": 1, "End": True}
        self.assertEqual(self.tried(late)["error"], "States.Timeout")
        for wrong in ({"context": "{}"}, {"revealSecrets": True}):
            params = {"definition": json.dumps(late), "roleArn": ROLE, **wrong}
            self.assertEqual(self.states.error("TestState", **params), "ValidationException")

    def test_teststate_task_is_completed_by_a_worker(self):
        activity = self.states.good("CreateActivity", name="Tries")["activityArn"]
        found = []
        state = {"Type": "Task", "Resource": activity, "End": True}
        tester = self.client(*self.key)
        params = {"definition": json.dumps(state), "roleArn": ROLE, "input": '{"box": 7}'}
        test = threading.Thread(target=lambda: found.append(tester.good("TestState", **params)))
        test.start()
        polled = self.states.good("GetActivityTask", activityArn=activity)
        self.assertEqual(polled["input"], '{"box":7}')
        self.states.good("SendTaskSuccess", taskToken=polled["taskToken"], output='"packed"')
        test.join(HANG_S)
        self.assertEqual((found[0]["status"], found[0]["output"]), ("SUCCEEDED", '"packed"'))

    def test_null_input_is_preserved(self):
        activity = self.states.good("CreateActivity", name="Null")["activityArn"]
        state = {"Type": "Task", "Resource": activity, "End": True}
        params = {"definition": json.dumps(state), "roleArn": ROLE, "input": "null"}
        test = threading.Thread(target=self.client(*self.key).good, args=["TestState"],
                                kwargs=params)  # fmt: skip
        test.start()
        polled = self.states.good("GetActivityTask", activityArn=activity)
        self.states.good("SendTaskSuccess", taskToken=polled["taskToken"], output="1")
        test.join(HANG_S)
        self.assertEqual(polled["input"], "null")
        arn = self.machine("PassesNull")
        started = self.states.good("StartExecution", stateMachineArn=arn, input="null")
        found = self.end(started["executionArn"], HANG_S)
        self.assertEqual((found["input"], found["output"]), ("null", "null"))

    def test_teststate_needs_permission_to_write_the_state_machine(self):
        rules = [
            {"apiGroups": ["workflow.tutti.dev"], "resources": ["executions"], "verbs": ["*"]},
            {"apiGroups": ["workflow.tutti.dev"], "resources": ["statemachines"],
             "verbs": ["get", "list"]},
        ]  # fmt: skip
        role = {"metadata": {"name": "starts"}, "rules": rules}
        with self.cluster.servers["s1"].client() as admin:
            path = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles"
            self.assertEqual(admin.call("POST", path, role).code, 201)
        binding = BINDING.replace("kind: ClusterRole, name: edit", "kind: Role, name: starts")
        starter = self.client(*self.account("starter", binding))
        params = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "tried"}}
        state = {"Type": "Task", "Resource": "object:create", "Parameters": params, "End": True}
        tried = {"definition": json.dumps(state), "roleArn": ROLE}
        self.assertEqual(starter.error("TestState", **tried), "AccessDeniedException")
        self.assertEqual(self.tried(state)["status"], "SUCCEEDED")
        state["Parameters"] = {**params, "kind": "Secret"}
        tried = {"definition": json.dumps(state), "roleArn": ROLE}
        self.assertEqual(self.states.error("TestState", **tried), "AccessDeniedException")

    def test_execution_may_have_an_inline_definition(self):
        spec = {"stateMachine": "own", "definition": task("people"), "input": {"a": 1}}
        path = "/apis/workflow.tutti.dev/v1/namespaces/default/executions"
        wrong = (
            {"stateMachine": "other"}, {"alias": "x"}, {"version": 1}, {"variables": 5},
            {"definition": "{}"}, {"definition": None, "variables": {}},
        )  # fmt: skip
        with self.cluster.servers["s1"].client() as admin:
            for more in wrong:
                bad = {"metadata": {"name": "own"}, "spec": {**spec, **more}}
                self.assertEqual(admin.call("POST", path, bad).code, 422, more)
            good = {"metadata": {"name": "own"}, "spec": spec}
            self.assertEqual(admin.call("POST", path, good).code, 201)
        self.assertIn("/T", self.cluster.ctl("workflow", "graph", "-e", "own", "-o", "dot"))
        program = ("workflow", "worker", "people", "--count", "1", "--", "cat")
        self.assertIn("succeeded", self.cluster.ctl(*program))
        self.assertIn('{"a":1}', self.cluster.ctl("workflow", "show", "own", "--follow"))
        self.assertIn("StartAt", self.cluster.ctl("get", "execution", "own", "-o", "json"))
        self.cluster.ctl("workflow", "graph", "-e", "own")  # after it has finished

    def test_workflow_is_limited_to_its_authors_permissions(self):
        params = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "flow"}}
        made = {**params, "data": {"n.$": "$.n"}}
        apply = {"Type": "Task", "Resource": "object:apply.sync", "Parameters": made, "Next": "B"}
        again = {
            **apply,
            "Parameters": {**params, "data": {"m": "2"}},
            "Next": "C",
            "ResultPath": "$.r",
        }
        end = {"Type": "Task", "Resource": "object:delete.sync", "Parameters": params, "End": True}
        apply["ResultPath"] = end["ResultPath"] = None
        states = {"A": apply, "B": again, "C": end}
        arn = self.machine("objects", json.dumps({"StartAt": "A", "States": states}))
        started = self.states.good("StartExecution", stateMachineArn=arn, input='{"n": "1"}')
        found = self.end(started["executionArn"])
        self.assertEqual(found["status"], "SUCCEEDED", found)
        self.assertEqual(json.loads(found["output"])["r"]["data"], {"n": "1", "m": "2"})
        path = "/api/v1/namespaces/default/configmaps/flow"
        with self.cluster.servers["s1"].client() as admin:
            self.assertEqual(admin.call("GET", path).code, 404)
        rbac = "rbac.authorization.k8s.io/v1"
        for bad in (
            {**params, "apiVersion": rbac, "kind": "Role"},
            {**params, "kind.$": "$.kind"},
            {**params, "kind": "Node"},
            {"apiVersion": "coordination.k8s.io/v1", "kind": "Nothing"},
            {**params, "apiVersion": "infra.tutti.dev/v1", "kind": "Provider"},
        ):
            definition = task("object:apply", Parameters=bad)
            made = {"name": "bad", "definition": definition, "roleArn": ROLE}
            error = self.states.error("CreateStateMachine", **made)
            self.assertIn(error, ("AccessDeniedException", "InvalidDefinition"), bad)

    def test_jsonata_tasks(self):
        made = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "computed"},
                "data": {"sum": "{% $string($sum($states.input)) %}"}}  # fmt: skip
        state = {"Type": "Task", "Resource": "object:apply", "QueryLanguage": "JSONata",
                 "Arguments": made, "Output": "{% $states.result.data %}", "End": True}  # fmt: skip
        arn = self.machine("jsonata", json.dumps({"StartAt": "A", "States": {"A": state}}))
        started = self.states.good("StartExecution", stateMachineArn=arn, input="[1, 2]")
        self.assertEqual(json.loads(self.end(started["executionArn"])["output"]), {"sum": "3"})
        tested = self.states.good("TestState", definition=json.dumps(state), input="[4, 5]",
                                  roleArn=ROLE)  # fmt: skip
        self.assertEqual(json.loads(tested["output"]), {"sum": "9"})
        started = self.states.good("StartExecution", stateMachineArn=arn, input='["x"]')
        self.assertEqual(self.end(started["executionArn"])["error"], "States.QueryEvaluationError")
        events = self.states.good("GetExecutionHistory", executionArn=started["executionArn"])
        details = events["events"][2]["evaluationFailedEventDetails"]
        self.assertEqual(details["location"], "Arguments/data/sum")
        role = {**made, "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role"}
        for bad in (role, {**made, "kind": "{% 'Secret' %}"}, "{% $states.input %}"):
            definition = json.dumps({"StartAt": "A", "States": {"A": {**state, "Arguments": bad}}})
            error = self.states.error("CreateStateMachine", name="bad", definition=definition,
                                      roleArn=ROLE)  # fmt: skip
            self.assertEqual(error, "AccessDeniedException", bad)

    def test_bounded_successors_and_ca_bundle(self):
        rules = [{"Variable": "$", "IsNull": True, "Next": f"n{i}"} for i in range(1100)]
        choice = json.dumps({"Type": "Choice", "Choices": rules})
        self.assertEqual(self.states.error("TestState", definition=choice), "InvalidDefinition")
        secret = {"metadata": {"name": "bundle"}, "stringData": {"ca.crt": "x" * 70000}}
        with self.cluster.servers["s1"].client() as admin:
            admin.call("POST", "/api/v1/namespaces/default/secrets", secret)
        params = {"ApiEndpoint": f"https://{self.api}/", "Method": "GET"}
        params["Authentication"] = {"ConnectionArn": "bundle"}
        arn = self.machine("bundle", task("arn:aws:states:::http:invoke", Parameters=params))
        started = self.states.good("StartExecution", stateMachineArn=arn)
        self.assertIn("exceeds 64 KiB", self.end(started["executionArn"], HANG_S)["cause"])
        secret["stringData"] = {"token": "x" * 70000}
        self.cluster.call("PUT", "/api/v1/namespaces/default/secrets/bundle", secret)
        started = self.states.good("StartExecution", stateMachineArn=arn)
        self.assertIn("bundle is too large", self.end(started["executionArn"], HANG_S)["cause"])

    def test_object_create_fails_if_the_object_exists(self):
        params = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "once"}}
        arn = self.machine("once", task("object:create", Parameters=params))
        for status in ("SUCCEEDED", "FAILED"):
            started = self.states.good("StartExecution", stateMachineArn=arn)
            self.assertEqual(self.end(started["executionArn"])["status"], status)


if __name__ == "__main__":
    unittest.main()
