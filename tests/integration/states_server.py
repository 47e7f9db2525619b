"""Shared fixtures for Step Functions API tests: a server, functions it may call, and clients."""

import contextlib
import http.server
import json
import threading
import time
import unittest

from cluster import Client, Cluster, free_ports, wait_for
from states import States

ROLE = "arn:aws:iam::111111111111:role/x"
PASS = json.dumps({"StartAt": "A", "States": {"A": {"Type": "Pass", "End": True}}})
ACCOUNT = """
apiVersion: v1
kind: ServiceAccount
metadata: {name: NAME, namespace: default}
"""
BINDING = """---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: NAME, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: NAME, namespace: default}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: NAME-tasks, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "tutti:worker"}
subjects: [{kind: ServiceAccount, name: NAME, namespace: default}]
"""


def task(resource, **more):
    state = {"Type": "Task", "Resource": resource, "End": True, **more}
    return json.dumps({"StartAt": "T", "States": {"T": state}})


class Functions(http.server.BaseHTTPRequestHandler):
    """Emulates the Lambda Invoke API."""

    def do_POST(self):  # pylint: disable=invalid-name
        payload = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        total = 0 if isinstance(payload, str) else payload.get("total", 0)
        time.sleep(0 if isinstance(payload, str) else payload.get("seconds", 0))
        result = {"charged": total, "at": self.path}
        if total > 100:
            result = {"errorType": "Declined", "errorMessage": "that is too much"}
        if isinstance(payload, str):
            result = payload
        elif "returns" in payload:
            result = payload["returns"]
        elif "bytes" in payload:
            result = "x" * (payload["bytes"] - 2)
        body = json.dumps(result).encode()
        if self.path.endswith("/versions"):  # PublishVersion, escaped as Gson does
            body = json.dumps(payload).replace("=", "\\u003d").encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("X-Amz-Executed-Version", "$LATEST")
        if total > 100:
            self.send_header("X-Amz-Function-Error", "Unhandled")
        self.end_headers()
        with contextlib.suppress(BrokenPipeError):  # the caller may have timed out
            self.wfile.write(body)

    def do_PUT(self):  # pylint: disable=invalid-name
        """Returns the request, with the status code in its X-Status header. With X-Plain, the
        body is the value of that header followed by the credentials, and is not JSON.
        """
        sent = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        headers = {name.lower(): self.headers.get_all(name) for name in self.headers}
        body = json.dumps({"path": self.path, "body": sent, "headers": headers}).encode()
        credentials = self.headers.get("Authorization", "")
        if "X-Plain" in self.headers:
            body = f"{self.headers['X-Plain']} {credentials}".encode()
        self.send_response(int(self.headers.get("X-Status", 202)))
        self.send_header("X-Credentials", credentials)
        for header in (("Content-Length", str(len(body))), ("Link", "a"), ("link", "b")):
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class StatesCase(unittest.TestCase):
    """Base class with one server and a ServiceAccount that may edit its namespace."""

    @classmethod
    def setUpClass(cls):
        cls.port = free_ports(1)[0]
        cls.functions = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Functions)
        cls.addClassCleanup(cls.functions.server_close)
        threading.Thread(target=cls.functions.serve_forever).start()
        cls.addClassCleanup(cls.functions.shutdown)
        cls.cluster = Cluster(1)
        cls.api = f"127.0.0.1:{cls.cluster.servers['s1'].api_port}"
        cls.cluster.options = (
            *("--workflow-listen", f"127.0.0.1:{cls.port}"),
            *("--egress", f"*.example.com, {cls.api}, {cls.endpoint()}"),
        )
        cls.enterClassContext(cls.cluster)
        cls.key = cls.account("worker", BINDING)
        cls.states = cls.client(*cls.key)

    @classmethod
    def endpoint(cls):
        """Returns the URL of the function server."""
        return f"http://127.0.0.1:{cls.functions.server_port}"

    @classmethod
    def account(cls, name, binding=""):
        """Creates a ServiceAccount and returns the ID and secret of its access key."""
        path = f"{cls.cluster.dir}/{name}.yaml"
        with open(path, "w", encoding="ascii") as handle:
            handle.write((ACCOUNT + binding).replace("NAME", name))
        cls.cluster.ctl("apply", "-f", path)
        printed = cls.cluster.ctl("access-key", "create", name, "--name", f"{name}-key")
        return [line.partition("=")[2] for line in printed.splitlines()]

    @classmethod
    def client(cls, key_id, secret):
        client = Client(cls.port, cls.cluster.context(""))
        cls.addClassCleanup(client.close)
        return States(client, key_id, secret)

    def machine(self, name, definition=PASS, **more):
        created = self.states.good(
            "CreateStateMachine", name=name, definition=definition, roleArn=ROLE, **more
        )
        return created["stateMachineArn"]

    def end(self, arn, limit_s=10):
        """Waits for an execution to finish and returns its description."""

        def ended():
            found = self.states.good("DescribeExecution", executionArn=arn)
            return found if found["status"] != "RUNNING" else None

        return wait_for("the execution ends", ended, limit_s)

    def function(self, name):
        """Creates a Function and returns its ARN."""
        path = "/apis/workflow.tutti.dev/v1/namespaces/default/functions"
        function = {"metadata": {"name": name}, "spec": {"endpoint": self.endpoint()}}
        with self.cluster.servers["s1"].client() as admin:
            self.assertEqual(admin.call("POST", path, function).code, 201)
        return f"arn:aws:lambda:us-east-1:111111111111:function:{name}"

    def machine_arn(self, name):
        return f"arn:aws:states:us-east-1:111111111111:stateMachine:{name}"
