"""Replays call sequences recorded from Step Functions against a real server.

The recordings are in a directory beside the source tree, or in TT_ASL_CASES; without them the test
is skipped. It compares what a client can rely on: error names, and the response members and values
that were recorded.
"""
import http.server
import json
import os
import re
import sys
import threading

from cluster import ROOT, SKIP, Client, Cluster, free_ports, wait_for
from states import States

FOLDER = os.environ.get("TT_ASL_CASES", f"{ROOT}/../shared/data/asl")
ACCOUNT = """
apiVersion: v1
kind: ServiceAccount
metadata: {name: player, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: player, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: player, namespace: default}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: player-worker, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "tutti:worker"}
subjects: [{kind: ServiceAccount, name: player, namespace: default}]
---
apiVersion: workflow.tutti.dev/v1
kind: Function
metadata: {name: default, namespace: default}
spec: {endpoint: "ENDPOINT"}
"""
# Members that have no meaning here or whose values were not recorded.
IGNORED = {"ResponseMetadata", "roleArn", "activityArn", "creationDate", "message", "location"}
IGNORED |= {"billedDurationInMilliseconds"}
# Transport metadata in a function's response.
IGNORED |= {"AllHttpHeaders", "HttpHeaders", "SdkResponseMetadata"}


PLACEHOLDERS = {"datetime", "timestamp", "date", "start-time", "entered-time", "sfn_role_arn"}
PLACEHOLDERS |= {"activity_arn"}


def camel(name):
    return "".join(part.capitalize() for part in name.split("_"))


def plain(value):
    """Parses JSON strings into values, as the recorder did, and drops ignored members."""
    if isinstance(value, str) and value[:1] in ("{", "["):
        try:
            return plain(json.loads(value))
        except ValueError:
            return value
    if isinstance(value, dict):
        return {key: plain(item) for key, item in value.items() if key not in IGNORED}
    if isinstance(value, list):
        return [plain(item) for item in value]
    return value


def differences(expected, found, path=""):
    """Returns the differences as lines. The recorder's placeholders match anything."""
    if isinstance(expected, str) and (
        re.search(r"<.*>", expected) or expected in PLACEHOLDERS
    ):
        return []
    if isinstance(expected, dict) and isinstance(found, dict):
        lines = []
        for key in expected:
            if key not in found:
                lines.append(f"{path}/{key} is missing")
            else:
                lines += differences(expected[key], found[key], f"{path}/{key}")
        return lines
    if isinstance(expected, list) and isinstance(found, list):
        if len(expected) != len(found):
            return [f"{path} has {len(found)} items, not {len(expected)}"]
        return [
            line
            for i, item in enumerate(expected)
            for line in differences(item, found[i], f"{path}/{i}")
        ]
    return [] if expected == found else [f"{path} is {found!r}, not {expected!r}"]


# Values to send in place of the recorder's placeholders.
GROUP = "arn:aws:logs:us-east-1:111111111111:log-group:log_group_name:*"
NAMES = {
    "describe_log_groups.logGroups.0.arn": GROUP,
    "<invalid_token_3097_chars>": "x" * 3097,
    "ssm_nonexistent_arn": "arn:aws:states:us-east-1:111111111111:stateMachine:none",
    "<lambda_function_name>": "hello",
    "invalid_execution_arn": "arn:aws:states:us-east-1:111111111111:execution:none:none",
}

# Skipped recordings, by keyword, with the reason.
SKIPPED = {
    "test_deleted_log_group": "there are no log groups",
    "test_update_logging_configuration": "what was sent was changed before it was recorded",
}


class Functions(http.server.BaseHTTPRequestHandler):
    """The recorded functions: `hello` greets any non-empty input, and all others raise an error."""

    def do_POST(self):  # pylint: disable=invalid-name
        event_input = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if "/functions/hello/" in self.path:
            self.answer("HelloWorld!" if event_input else {})
        else:
            self.fail()

    def fail(self):
        line = '  File "/var/task/handler.py", line 2, in handler\n'
        line += '    raise Exception("Some exception was raised.")\n'
        payload = {
            "errorType": "Exception", "errorMessage": "Some exception was raised.",
            "requestId": "1", "stackTrace": [line],
        }  # fmt: skip
        self.answer(payload, ("X-Amz-Function-Error", "Unhandled"))

    def answer(self, payload, *headers):
        body = json.dumps(payload).encode()
        self.send_response(200)
        for name, value in (("Content-Length", str(len(body))), *headers):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Player:
    """Replays scripts in sequence. Each script's number keeps its resource names unique."""

    def __init__(self, states, log):
        self.states = states
        self.log = log  # path of the execution event log

    def play(self, script, number):
        """Replays one script and returns the differences."""
        lines, response, started, activity = [], None, 0, "activity_arn"
        token = version = ""
        stops = any(step.get("op") == "stop_execution" for step in script["steps"])
        for step in script["steps"]:
            if "match" in step:
                expected = script["responses"].get(step["match"])
                if step["match"] == "end_event":
                    response = (200, plain(self.last_line(response[1]["executionArn"])))
                if isinstance(expected, dict) and response is not None:
                    expected = json.loads(json.dumps(expected).replace("activity_arn", activity))
                    lines += self.compare(plain(expected), response)
            if "op" not in step or step["op"] == "get_paginator":
                continue
            text = json.dumps(step["params"])
            if activity != "activity_arn":
                text = text.replace("activity_arn", activity)
            text = re.sub(r"<([A-Za-z]*)Part_(\d+)idx>", rf"c{number}-\1\2", text)
            text = re.sub(r"(stateMachine:[^\"]*:)uid\d+", rf"\g<1>{version}", text)
            for name, value in NAMES.items():
                text = text.replace(name, value)
            params = json.loads(text)
            if params.get("nextToken") == "tok":
                params["nextToken"] = token
            if step["op"] == "start_execution":
                params.setdefault("name", f"c{number}-ExecArn{started}")
            code, body = self.states.call(camel(step["op"]), **params)
            started += step["op"] == "start_execution" and code == 200
            has_worker = step["op"] == "start_execution" and activity != "activity_arn"
            if has_worker and code == 200:
                self.work(activity, script["responses"].get("get_execution_history", {}))
            if step["op"] in ("start_execution", "stop_execution") and code == 200:
                arn = body.get("executionArn") or params["executionArn"]
                keeps_running = stops and step["op"] == "start_execution"
                self.end(arn, 0.5 if keeps_running else 10)
            activity = body.get("activityArn", activity)
            token = body.get("nextToken", token)
            version = body.get("stateMachineVersionArn", version).rpartition(":")[2]
            response = (code, plain(body))
        return lines

    def work(self, activity, history):
        """Repeats the worker's actions from the recorded history."""
        for event in history.get("events", []):
            details = next((value for key, value in event.items() if "Details" in key), {})
            if event["type"] == "ActivityStarted":
                name = details["workerName"]
                polled = self.states.good("GetActivityTask", activityArn=activity, workerName=name)
                token = polled["taskToken"]
            elif event["type"] == "ActivitySucceeded":
                output = json.dumps(details["output"])
                self.states.good("SendTaskSuccess", taskToken=token, output=output)
            elif event["type"] == "ActivityFailed":
                why = {"error": details["error"], "cause": json.dumps(details["cause"])}
                self.states.good("SendTaskFailure", taskToken=token, **why)

    def last_line(self, arn):
        """Returns the logged event that ended an execution."""

        def found():
            if not os.path.exists(self.log):
                return None
            with open(self.log, encoding="utf-8") as handle:
                events = [json.loads(one) for one in handle if arn in one and one.endswith("\n")]
            return events[-1] if events and events[-1]["type"].startswith("ExecutionS") else None

        return wait_for("the end is logged", found, 10)

    def end(self, arn, wait_s):
        def ended():
            found = self.states.good("DescribeExecution", executionArn=arn)
            return found["status"] != "RUNNING"

        try:
            wait_for("it ends", ended, wait_s)
        except AssertionError:
            pass  # it is waiting for a task

    @staticmethod
    def compare(expected, response):
        code, body = response
        error = expected.get("exception_typename") or expected.get("Error", {}).get("Code")
        if error == "ParamValidationError":  # client-side in the recording, server-side here
            return [] if code == 400 else [f"{body} was not rejected"]
        if error:
            return [] if body.get("__type") == error else [f"expected {error}: {code} {body}"]
        if code != 200:
            return [f"expected success: {code} {body}"]
        return differences(expected, body)


def scripts():
    """Yields each recorded script as a JSON line. A TestState call becomes a one-step script."""
    with open(f"{FOLDER}/api.jsonl", encoding="utf-8") as handle:
        yield from handle
    if os.path.exists(f"{FOLDER}/teststate.jsonl"):
        with open(f"{FOLDER}/teststate.jsonl", encoding="utf-8") as handle:
            for case in map(json.loads, handle):
                steps = [{"op": "test_state", "params": case["request"]}, {"match": "answer"}]
                responses = {"answer": case["expected"]}
                yield json.dumps({"name": case["name"], "steps": steps, "responses": responses})


def main():
    if not os.path.exists(f"{FOLDER}/api.jsonl"):
        print(f"skipped: there are no recorded cases in {FOLDER}")
        sys.exit(SKIP)
    port = free_ports(1)[0]
    good = bad = out = 0
    functions = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Functions)
    threading.Thread(target=functions.serve_forever, daemon=True).start()
    endpoint = f"http://127.0.0.1:{functions.server_port}"
    options = ("--workflow-listen", f"127.0.0.1:{port}", "--egress", endpoint)
    with Cluster(1, options=options) as cluster:
        with open(f"{cluster.dir}/a.yaml", "w", encoding="ascii") as handle:
            handle.write(ACCOUNT.replace("ENDPOINT", endpoint))
        cluster.ctl("apply", "-f", f"{cluster.dir}/a.yaml")
        printed = cluster.ctl("access-key", "create", "player")
        key = [line.partition("=")[2] for line in printed.splitlines()]
        client = Client(port, cluster.context("admin"))
        log = f"{cluster.servers['s1'].data_dir}/execution-logs/default.log"
        player = Player(States(client, *key), log)
        for number, line in enumerate(scripts()):
            script = json.loads(line)
            if any(word in line for word in SKIPPED):
                out += 1
                continue
            lines = player.play(script, number)
            good += not lines
            if lines:
                bad += 1
                print(script["name"], *lines[:6], sep="\n    ")
        client.close()
    print(f"{good} matched, {bad} differed, {out} skipped")
    sys.exit(1 if bad else 0)


if __name__ == "__main__":
    main()
