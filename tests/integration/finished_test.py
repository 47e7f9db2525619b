"""Tests that finished executions are evicted from the server's memory and stay readable."""

import json
import unittest

from cluster import Cluster, wait_for

API = "/apis/workflow.tutti.dev/v1/namespaces/default"
FLOW = {"StartAt": "A", "States": {"A": {"Type": "Pass", "End": True}}}
TEXT = "x" * 4000  # stored several times per execution, including its history
FIRST = 1000  # warm-up executions that fill fixed-size structures
COUNT = 2000
EACH_MAX = 1000  # bytes of memory per execution


def anonymous_bytes(server):
    """Returns the server's anonymous resident memory, in bytes."""
    with open(f"/proc/{server.pid}/status", encoding="ascii") as handle:
        line = next(line for line in handle if line.startswith("RssAnon"))
    return int(line.split()[1]) * 1024


class FinishedTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1))
        self.server = self.cluster.servers["s1"]
        machine = {"metadata": {"name": "flow"}, "spec": {"definition": json.dumps(FLOW)}}
        self.cluster.call("POST", f"{API}/statemachines", machine, codes=(201,))

    def run_all(self, numbers):
        with self.server.client() as client:
            for number in numbers:
                spec = {"stateMachine": "flow", "input": {"n": number, "text": TEXT}}
                body = {"metadata": {"name": f"e{number}"}, "spec": spec}
                response = client.call("POST", f"{API}/executions", body)
                self.assertEqual(response.code, 201, response.text)
                self.assertEqual(response.json["status"]["phase"], "Succeeded")

    def read_all(self):
        """Lists all executions, checks their output, and reads the history of one."""
        found, token = set(), ""
        while token is not None:
            page = self.cluster.call("GET", f"{API}/executions?limit=500&continue={token}")
            for one in page["items"]:
                output = one["status"]["output"]
                self.assertEqual(output["text"], TEXT)
                found.add(output["n"])
            token = page["metadata"].get("continue") or None
        self.assertEqual(found, set(range(FIRST + COUNT)))
        events = json.loads(self.cluster.ctl("workflow", "history", "e7", "-o", "json"))
        self.assertIn(TEXT, json.dumps(events))

    def test_finished_executions_leave_memory(self):
        self.run_all(range(FIRST))
        before = anonymous_bytes(self.server)
        self.run_all(range(FIRST, FIRST + COUNT))

        def is_evicted():
            return anonymous_bytes(self.server) < before + COUNT * EACH_MAX

        wait_for("executions are evicted", is_evicted)
        self.read_all()
        self.server.kill()
        self.server.start(wait=True)
        wait_for("executions are evicted after the restart", is_evicted)
        self.read_all()


if __name__ == "__main__":
    unittest.main()
