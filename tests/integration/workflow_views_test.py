#!/usr/bin/env python3
"""Tests the timeline of executions, the validation and test run of definitions, and their CLI."""
import json
import os
import subprocess
import unittest

from cluster import Cluster, run_tests, wait_for

API = "/apis/workflow.tutti.dev/v1/namespaces/default"
CATCH = [{"ErrorEquals": ["States.ALL"], "Next": "Recover"}]
RECOVER = {"Type": "Pass", "End": True}


def machine(**states):
    return {"StartAt": next(iter(states)), "States": states}


def task(**fields):
    return {"Type": "Task", "Resource": "work", **({} if "Next" in fields else {"End": True}),
            **fields}  # fmt: skip


def rows(timeline):
    return [(s["depth"], s.get("item", s["name"]), s["status"]) for s in timeline["spans"]]


def taken(timeline):
    return [(e["from"], e["type"], e["to"]) for e in timeline["edges"] if e["taken"]]


class WorkflowViews(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))

    def call(self, method, path, body=None, code=200):
        return self.cluster.call(method, path, body, codes=(code,))

    def mocked(self, definition, *mocks, data="{}", code=200):
        """Runs a test. A mock is (state, JSON) or (state, "!ERROR")."""
        body = {"definition": json.dumps(definition), "input": data, "mocks": [
            {"state": s, "error": r[1:]} if r[0] == "!" else {"state": s, "output": r}
            for s, r in mocks]}  # fmt: skip
        return self.call("POST", "/tutti/v1/workflows/test", body, code)

    def start(self, name, definition, data):
        spec = {"definition": json.dumps(definition)}
        self.call("POST", f"{API}/statemachines", {"metadata": {"name": name}, "spec": spec}, 201)
        self.cluster.ctl("workflow", "start", name, "--name", name, "--input", json.dumps(data))

    def timeline(self, name, status):
        def find():
            timeline = self.call("GET", f"{API}/executions/{name}/timeline")
            return timeline["spans"] and timeline["status"] == status and timeline

        return wait_for(f"{name} is {status}", find)

    def test_a_caught_failure_is_not_a_success(self):
        ask = task(Resource="approval", Catch=[{**CATCH[0], "ResultPath": "$.a.error"}])
        self.start("caught", machine(Ask=ask, Recover=RECOVER), {"a": {"kept": 1}})
        self.assertEqual(rows(self.timeline("caught", "RUNNING")), [(0, "Ask", "Waiting")])
        self.cluster.ctl("workflow", "reject", "caught", "-m", "no")
        timeline = self.timeline("caught", "SUCCEEDED")
        self.assertEqual(rows(timeline), [(0, "Ask", "Caught"), (0, "Recover", "Succeeded")])
        self.assertEqual(taken(timeline), [("Ask", "catch", "Recover")])
        self.assertRegex(self.cluster.ctl("workflow", "graph", "-e", "caught"), r"Ask .* caught\n")
        printed = self.cluster.ctl("workflow", "graph", "-e", "caught", "-o", "json")
        self.assertEqual(json.loads(printed), timeline)
        span = self.call("GET", f"{API}/executions/caught/timeline?span=2")["span"]
        self.assertEqual(span["input"], {"a": {"kept": 1}})
        error = {"Error": "Rejected", "Cause": span["cause"]}
        self.assertEqual(span["added"], {"a": {"error": error}})
        self.call("GET", f"{API}/executions/caught/timeline?span=3", code=404)
        self.call("GET", f"{API}/statemachines/caught/timeline", code=404)

    def test_a_redrive_resumes_a_parallel_state(self):
        branches = [machine(Ask=task(Resource="approval")), machine(Quick=RECOVER)]
        both = {"Type": "Parallel", "Branches": branches, "End": True}
        self.start("again", machine(Both=both), {})
        self.cluster.ctl("workflow", "reject", "again")
        self.assertEqual(self.timeline("again", "FAILED")["spans"][0]["error"], "Rejected")
        self.cluster.ctl("workflow", "redrive", "again")
        self.timeline("again", "RUNNING")
        self.cluster.ctl("workflow", "approve", "again")
        timeline = self.timeline("again", "SUCCEEDED")
        self.assertEqual(rows(timeline), [(0, "Both", "Succeeded"), (1, "Ask", "Failed"),
                                          (1, "Quick", "Succeeded"), (1, "Ask", "Succeeded")])
        self.assertEqual({node["status"] for node in timeline["nodes"]}, {"Succeeded"})

    def test_attempts(self):
        retry = [{"ErrorEquals": ["Busy"], "IntervalSeconds": 2}]
        run = self.mocked(machine(Pay=task(Retry=retry)), ("Pay", "!Busy"), ("Pay", "1"))
        self.assertEqual([(a["status"], a["startMs"], a.get("error"))
                          for a in run["spans"][0]["attempts"]],
                         [("Failed", 0, "Busy"), ("Succeeded", 2000, None)])  # fmt: skip
        self.assertEqual((rows(run), run["output"]), ([(0, "Pay", "Succeeded")], 1))

    def test_an_error_without_an_event_is_caught(self):
        pay = task(ResultPath="$.a.b", Catch=CATCH)
        run = self.mocked(machine(Pay=pay, Recover=RECOVER), ("Pay", "1"), data='{"a": 1}')
        self.assertEqual(rows(run)[0], (0, "Pay", "Caught"))

    def test_failed_items_come_first_and_abort_the_others(self):
        item = machine(
            Check={"Type": "Choice", "Default": "Slow",
                   "Choices": [{"Variable": "$", "NumericEquals": 2, "Next": "Bad"}]},
            Slow={"Type": "Wait", "Seconds": 9, "End": True}, Bad=task())  # fmt: skip
        each = {"Type": "Map", "ItemProcessor": item, "End": True, "Catch": CATCH}
        run = self.mocked(machine(Each=each, Recover=RECOVER), ("Bad", "!Broken"), data="[1, 2]")
        self.assertEqual(rows(run), [
            (0, "Each", "Caught"),
            (1, 1, "Failed"), (2, "Check", "Succeeded"), (2, "Bad", "Failed"),
            (1, 0, "Aborted"), (2, "Check", "Succeeded"), (2, "Slow", "Aborted"),
            (0, "Recover", "Succeeded")])  # fmt: skip
        self.assertEqual(run["spans"][0]["error"], "Broken")

    def test_a_failed_expression_belongs_to_its_state(self):
        bad = {"Type": "Pass", "QueryLanguage": "JSONata", "Output": "{% $none %}", "End": True}
        both = {"Type": "Parallel", "Branches": [machine(Pay=task(Next="Bad"), Bad=bad)],
                "End": True, "Catch": CATCH}  # fmt: skip
        run = self.mocked(machine(Both=both, Recover=RECOVER), ("Pay", "1"))
        self.assertEqual(rows(run), [(0, "Both", "Caught"), (1, "Pay", "Succeeded"),
                                     (1, "Bad", "Failed"), (0, "Recover", "Succeeded")])
        self.assertEqual(run["spans"][0]["error"], "States.QueryEvaluationError")

    def test_a_retried_parallel_state(self):
        branches = [machine(A=task()), machine(B={"Type": "Wait", "Seconds": 5, "End": True})]
        both = {"Type": "Parallel", "Branches": branches, "End": True,
                "Retry": [{"ErrorEquals": ["States.ALL"]}]}  # fmt: skip
        run = self.mocked(machine(Both=both), ("A", "!Busy"), ("A", "1"))
        self.assertEqual([status for _, _, status in rows(run)],
                         ["Succeeded", "Failed", "Aborted", "Succeeded", "Succeeded"])  # fmt: skip
        self.assertEqual([a.get("error") for a in run["spans"][0]["attempts"]], ["Busy", None])

    def test_limits_and_bad_requests(self):
        self.assertEqual(self.mocked(machine(Pay=task()))["missingMock"], "Pay")
        self.mocked(machine(Pay=task()), data="{", code=400)
        self.call("POST", "/tutti/v1/workflows/validate", {"definition": {}}, 400)
        loop = {"Type": "Choice", "Default": "Loop",
                "Choices": [{"Variable": "$.x", "IsPresent": True, "Next": "Recover"}]}  # fmt: skip
        self.mocked(machine(Loop=loop, Recover=RECOVER), code=413)

    def test_an_invalid_definition_has_lines_and_a_graph(self):
        text = json.dumps(machine(A=task(Next="Missing"), Lost=RECOVER), indent=1)
        result = self.call("POST", "/tutti/v1/workflows/validate", {"definition": text})
        places = [(one["line"], one["path"]) for one in result["diagnostics"]]
        self.assertIn((7, "/States/A/Next"), places)
        self.assertEqual([node["name"] for node in result["nodes"]], ["A", "Lost"])
        path = f"{self.cluster.dir}/invalid.json"
        with open(path, "w", encoding="utf-8") as handle:
            handle.write(text)
        for config in (f"{self.cluster.dir}/admin.kubeconfig", "/nonexistent"):
            done = subprocess.run(
                [f"{self.cluster.build}/tuttictl", "workflow", "validate", path, "-o", "json"],
                env=dict(os.environ, KUBECONFIG=config), capture_output=True, check=False)
            self.assertEqual((done.returncode, json.loads(done.stdout)), (2, result))


if __name__ == "__main__":
    run_tests(__doc__)
