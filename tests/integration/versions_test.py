"""Tests state machine versions, aliases and execution logging on three servers."""

import json
import os
import unittest

from cluster import Client, Cluster, free_ports, wait_for
from states import States

API = "/apis/workflow.tutti.dev/v1/namespaces/default"
ACCOUNT = """
apiVersion: v1
kind: ServiceAccount
metadata: {name: ann, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ann, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: ann, namespace: default}]
"""
ALIAS = """
apiVersion: workflow.tutti.dev/v1
kind: StateMachineAlias
metadata: {name: MACHINE.beta, namespace: default}
spec: {stateMachine: MACHINE, routes: [{version: 1, weight: 100}]}
"""


def returning(result, with_task=False):
    """Returns a definition that outputs `result`, after a worker task if `with_task` is set."""
    finish = {"Type": "Pass", "Result": result, "End": True}
    worker_task = {"Type": "Task", "Resource": "people", "Next": "Finish"}
    states = {"Ask": worker_task, "Finish": finish} if with_task else {"Finish": finish}
    return json.dumps({"StartAt": next(iter(states)), "States": states})


class VersionsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3)
        cls.ports = dict(zip(cls.cluster.servers, free_ports(3)))
        for name, server in cls.cluster.servers.items():
            server.options = ["--workflow-listen", f"127.0.0.1:{cls.ports[name]}"]
        cls.enterClassContext(cls.cluster)
        with open(f"{cls.cluster.dir}/a.yaml", "w", encoding="ascii") as handle:
            handle.write(ACCOUNT)
        cls.cluster.ctl("apply", "-f", f"{cls.cluster.dir}/a.yaml")
        printed = cls.cluster.ctl("access-key", "create", "ann")
        cls.key = [line.partition("=")[2] for line in printed.splitlines()]

    def setUp(self):
        self.connect(next(iter(self.cluster.servers)))

    def connect(self, name):
        client = Client(self.ports[name], self.cluster.context(""))
        self.addCleanup(client.close)
        self.states = States(client, *self.key)

    def good(self, operation, **params):
        return self.states.good(operation, **params)

    def machine(self, name, definition, **more):
        response = self.good(
            "CreateStateMachine", name=name, definition=definition, roleArn="r", **more
        )
        return response["stateMachineArn"]

    def publish(self, arn, definition):
        response = self.good(
            "UpdateStateMachine", stateMachineArn=arn, definition=definition, publish=True
        )
        return response["stateMachineVersionArn"]

    def alias(self, name, *routes):
        routing = [{"stateMachineVersionArn": arn, "weight": weight} for arn, weight in routes]
        response = self.good("CreateStateMachineAlias", name=name, routingConfiguration=routing)
        return response["stateMachineAliasArn"]

    def versions(self, arn):
        found = self.good("ListStateMachineVersions", stateMachineArn=arn)
        return [one["stateMachineVersionArn"] for one in found["stateMachineVersions"]]

    def end(self, arn):
        def ended():
            found = self.good("DescribeExecution", executionArn=arn)
            return found if found["status"] != "RUNNING" else None

        return wait_for("the execution ends", ended, 20)

    def start(self, arn, **more):
        return self.good("StartExecution", stateMachineArn=arn, **more)["executionArn"]

    def test_versions_survive_updates_and_failover(self):
        arn = self.machine("Life", returning("old", with_task=True), publish=True)
        alias = self.alias("prod", (f"{arn}:1", 100))
        waits = self.start(alias, name="waits")
        self.assertEqual(self.publish(arn, returning("new")), f"{arn}:2")
        leader = self.cluster.leader()
        leader.kill()
        self.connect(next(server.name for server in self.cluster.running()))
        wait_for("others go on", lambda: self.states.call("ListStateMachines")[0] == 200, 20)
        leader.start(wait=True)
        self.assertEqual(self.versions(arn), [f"{arn}:2", f"{arn}:1"])
        route = {"stateMachineVersionArn": f"{arn}:2", "weight": 100}
        found = self.good("DescribeStateMachineAlias", stateMachineAliasArn=alias)
        self.assertEqual(found["routingConfiguration"][0]["stateMachineVersionArn"], f"{arn}:1")
        # A running execution keeps its version, even if the version is deleted.
        path = f"{API}/tasks?fieldSelector=spec.execution%3Dwaits"
        tasks = wait_for("the execution runs", lambda: self.cluster.call("GET", path)["items"], 20)
        version = {"stateMachineVersionArn": f"{arn}:1"}
        self.assertEqual(
            self.states.error("DeleteStateMachineVersion", **version), "ConflictException"
        )
        self.good(
            "UpdateStateMachineAlias", stateMachineAliasArn=alias, routingConfiguration=[route]
        )
        self.good("DeleteStateMachineVersion", **version)
        self.assertEqual(self.versions(arn), [f"{arn}:2"])
        self.assertEqual(
            self.states.error("StartExecution", stateMachineArn=f"{arn}:1"),
            "StateMachineDoesNotExist",
        )
        self.assertEqual(self.end(self.start(alias))["output"], '"new"')
        self.cluster.ctl("workflow", "complete-task", tasks[0]["metadata"]["name"], "--output", "1")
        found = self.end(waits)
        self.assertEqual(found["output"], '"old"')
        self.assertEqual(found["stateMachineVersionArn"], f"{arn}:1")
        self.assertEqual(found["stateMachineAliasArn"], alias)
        # Deleting the state machine deletes its versions and aliases; numbering then restarts.
        self.assertEqual(
            self.states.error("DeleteStateMachine", stateMachineArn=alias), "ValidationException"
        )
        self.good("DeleteStateMachine", stateMachineArn=arn)
        self.assertEqual(self.machine("Life", returning("third"), publish=True), arn)
        self.assertEqual(self.versions(arn), [f"{arn}:1"])
        old = {"stateMachineAliasArn": alias}
        wait_for("the alias is garbage collected",
                 lambda: self.states.call("DescribeStateMachineAlias", **old)[0] != 200, 20)
        self.assertEqual(self.states.error("DescribeStateMachineAlias", **old), "ResourceNotFound")
        self.assertEqual(self.end(self.start(f"{arn}:1"))["output"], '"third"')

    def test_alias_distributes_executions_by_weight(self):
        arn = self.machine("Share", returning(1), publish=True)
        self.publish(arn, returning(2))
        alias = self.alias("Both_1", (f"{arn}:1", 50), (f"{arn}:2", 50))
        outputs = {self.end(self.start(alias))["output"] for _ in range(60)}
        self.assertEqual(outputs, {"1", "2"})
        counts = {}
        for which in (alias, f"{arn}:1", f"{arn}:2", arn):
            found = self.good("ListExecutions", stateMachineArn=which)["executions"]
            counts[which] = len(found)
        self.assertEqual((counts[alias], counts[arn]), (60, 60))
        self.assertEqual(counts[f"{arn}:1"] + counts[f"{arn}:2"], 60)
        for routes in (
            [(1, 100), (1, 0)], [(1, 50), (2, 49)], [(1, 30), (2, 30), (2, 40)], [(3, 100)], [],
        ):  # fmt: skip
            routing = [
                {"stateMachineVersionArn": f"{arn}:{version}", "weight": weight}
                for version, weight in routes
            ]
            params = {"name": "bad", "routingConfiguration": routing}
            missing = routes == [(3, 100)]
            self.assertEqual(
                self.states.error("CreateStateMachineAlias", **params),
                "ResourceNotFound" if missing else "ValidationException",
            )

    def test_route_without_a_machine_name_is_rejected(self):
        arn = self.machine("named", returning(1), publish=True)
        routing = [
            {"stateMachineVersionArn": version, "weight": 50}
            for version in (f"{arn.removesuffix('named')}:2", f"{arn}:1")
        ]
        self.assertEqual(
            self.states.error("CreateStateMachineAlias", name="bad", routingConfiguration=routing),
            "ValidationException",
        )

    def test_versions_with_large_metadata_are_listed(self):
        arn = self.machine("annotated", returning(0))
        for n in range(1, 14):
            self.good("UpdateStateMachine", stateMachineArn=arn, definition=returning(n),
                      publish=True)
        path = f"{API}/statemachineversions"
        own = self.cluster.call("GET", f"{path}?fieldSelector=spec.stateMachine%3Dannotated")
        for version in own["items"]:
            version["metadata"]["annotations"] = {"a": "x" * 250000}
            self.cluster.call("PUT", f"{path}/{version['metadata']['name']}", version)
        listed = self.good("ListStateMachineVersions", stateMachineArn=arn)
        self.assertEqual(len(listed["stateMachineVersions"]), 13)

    def test_versions_and_aliases_are_api_objects(self):
        self.machine("plain", returning("a"))
        ctl = self.cluster.ctl
        path = f"{self.cluster.dir}/alias.yaml"
        output = ctl("workflow", "publish", "plain", "--description", "1st")
        self.assertIn("plain.1 created", output)
        self.assertIn("1st", ctl("get", "statemachineversions"))
        with open(path, "w", encoding="ascii") as handle:
            handle.write(ALIAS.replace("MACHINE", "plain"))
        ctl("apply", "-f", path)
        with open(path, encoding="ascii") as handle:
            body = handle.read()
        # As kubectl replace sends it, without the owner reference.
        headers = {"Content-Type": "application/yaml"}
        self.cluster.call("PUT", f"{API}/statemachinealiases/plain.beta", body, headers)
        self.assertIn("1=100", ctl("get", "statemachinealiases"))
        with self.assertRaisesRegex(RuntimeError, r"must not be referenced.*\[beta\]"):
            ctl("delete", "statemachineversion", "plain.1")
        ctl("workflow", "start", "plain:beta", "--name", "by-alias")
        response = self.cluster.call("GET", f"{API}/executions/by-alias")
        self.assertEqual((response["spec"]["version"], response["status"]["output"]), (1, "a"))
        ctl("workflow", "start", "plain", "--name", "unversioned")
        with self.assertRaisesRegex(RuntimeError, "not changed since version 1"):
            ctl("workflow", "publish", "plain")
        ctl("delete", "statemachinealias", "plain.beta")
        ctl("delete", "statemachineversion", "plain.1")
        self.assertIn("plain.2 created", ctl("workflow", "publish", "plain"))
        # This execution started from the state machine itself, whose definition has not changed.
        begun = self.cluster.call("GET", f"{API}/executions/unversioned/machine")
        self.assertEqual(begun["spec"]["definition"], returning("a"))
        ctl("delete", "statemachine", "plain")

        def are_deleted():
            kinds = ("statemachineversions", "statemachinealiases")
            lists = [self.cluster.call("GET", f"{API}/{kind}")["items"] for kind in kinds]
            return not any(one["spec"]["stateMachine"] == "plain" for each in lists for one in each)

        wait_for("they end with it", are_deleted, 20)

    def test_tags_and_execution_names_belong_to_the_state_machine(self):
        arn = self.machine("Tags", returning(1, with_task=True), publish=True)
        self.good("TagResource", resourceArn=arn, tags=[{"key": "a", "value": "b"}])
        again = self.good("PublishStateMachineVersion", stateMachineArn=arn)
        self.assertEqual(again["stateMachineVersionArn"], f"{arn}:1")
        self.assertEqual(self.publish(arn, returning(2, with_task=True)), f"{arn}:2")
        first = self.start(f"{arn}:1", name="one")
        self.assertEqual(self.start(f"{arn}:1", name="one"), first)
        for other in (f"{arn}:2", arn):
            self.assertEqual(
                self.states.error("StartExecution", stateMachineArn=other, name="one"),
                "ExecutionAlreadyExists",
            )
        self.good("StopExecution", executionArn=first)

    def logged(self, arn):
        """Returns the events of a failed execution from whichever leader logged them, or None."""
        for server in self.cluster.servers.values():
            path = f"{server.data_dir}/execution-logs/default.log"
            if os.path.exists(path):
                with open(path, encoding="utf-8") as handle:
                    lines = [json.loads(line) for line in handle if line.endswith("\n")]
                events = [one for one in lines if one.get("execution_arn") == arn]
                if events and events[-1]["type"] == "ExecutionFailed":
                    return events
        return None

    def test_executions_are_logged(self):
        group = "arn:aws:logs:us-east-1:111111111111:log-group:orders:*"
        destinations = [{"cloudWatchLogsLogGroup": {"logGroupArn": group}}]
        fail = json.dumps({"StartAt": "F", "States": {"F": {"Type": "Fail", "Error": "No"}}})
        ends = []
        for name, level, has_data in (("all", "ALL", True), ("fatal", "FATAL", False)):
            logging = {"level": level, "includeExecutionData": has_data}
            logging["destinations"] = destinations
            arn = self.machine(name, fail, loggingConfiguration=logging)
            ends.append(self.end(self.start(arn, input='{"a": 1}'))["executionArn"])

        def lines():
            each = [self.logged(arn) for arn in ends]
            return each if all(each) else None

        everything, fatal = wait_for("both are logged", lines, 10)
        self.assertEqual([one["id"] for one in everything], ["1", "2", "3"])
        self.assertEqual(everything[0]["details"]["input"], '{"a":1}')
        self.assertEqual(everything[0]["log_group"], group)
        self.assertEqual([one["type"] for one in fatal], ["ExecutionFailed"])
        self.assertEqual(fatal[0]["details"]["error"], "No")
        off = {"stateMachineArn": arn, "loggingConfiguration": {"level": "OFF"}}
        self.good("UpdateStateMachine", **off)
        found = self.good("DescribeStateMachine", stateMachineArn=arn)["loggingConfiguration"]
        self.assertEqual((found["level"], found.get("destinations", [])), ("OFF", []))


if __name__ == "__main__":
    unittest.main()
