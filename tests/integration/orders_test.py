"""Runs the order workflow on three servers and kills the leader at every step, both before the step
is completed and immediately afterwards.

Each order is paid exactly once, and a stock hold is released exactly once if the payment is
declined. Expensive orders need approval, and one payment is retried after a delay.
tests/unit/reconciler/workflow/order_test.c changes the leader after every single commit.
"""

import http.client
import threading

from cluster import ROOT, Cluster, wait_for

API = "/apis/workflow.tutti.dev/v1/namespaces/default"
# Bob's payments are declined, Eve's order needs approval, and Pat's bank is busy at first.
ORDERS = (("Bob", 40), ("Ada", 40), ("Eve", 5000), ("Pat", 40), ("Bob", 5000), ("Ada", 40))
LIMIT = 1000
STEPS = ("hold", "payment", "declined", "busy", "approval", "release", "shipping", "email")


class Workers:
    """Completes tasks and approvals through any server, and records each one by name."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.done = {}  # path of the task -> (execution, step)
        self.kills = {(step, when) for step in STEPS for when in ("before", "behind")}
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.work)

    def call(self, method, path, body=None):
        """Returns the first response below 500 from any running server, or None."""
        headers = {"Content-Type": "application/merge-patch+json"} if method == "PATCH" else {}
        for server in self.cluster.servers.values():
            if server.alive():
                try:
                    with server.client(timeout_s=2) as client:
                        response = client.call(method, f"{API}/{path}", body, headers)
                        if response.code < 500:
                            return response
                except (OSError, http.client.HTTPException):
                    continue
        return None

    def work(self):
        while not self.ended.wait(0.02):
            answer = self.call("GET", "tasks")
            for task in answer.json["items"] if answer else []:
                if task.get("status", {}).get("phase") not in ("Succeeded", "Failed"):
                    self.do(task["metadata"]["name"], task["spec"])
            answer = self.call("GET", "approvals")
            for approval in answer.json["items"] if answer else []:
                if "decision" not in approval.get("status", {}):
                    name = approval["metadata"]["name"]
                    decided = {"decision": "Approved"}
                    self.answer(f"approvals/{name}", approval["spec"], "approval", decided)

    def do(self, name, spec):
        what = spec["resource"]
        if what == "stock":
            what = spec["input"]["do"]
        status = {"phase": "Succeeded", "output": f"{what} is done"}
        if what == "payment":
            what = self.pay(name, spec)
            if what != "payment":
                status = {"phase": "Failed", "error": what.capitalize()}
        self.answer(f"tasks/{name}", spec, what, status)

    def pay(self, name, spec):
        """Returns the outcome of a payment; a repeated task gets the same outcome."""
        before = self.done.get(f"tasks/{name}")
        if before:
            return before[1]
        customer = spec["input"]["customer"]
        if customer == "Pat" and not self.count(spec["execution"], "busy"):
            return "busy"
        return "declined" if customer == "Bob" else "payment"

    def answer(self, path, spec, what, status):
        """Completes a task. The leader is killed once before and once after each kind of step."""
        self.done[path] = (spec["execution"], what)
        if (what, "before") in self.kills:
            self.kills.remove((what, "before"))
            replace(find_leader(self.cluster), self)
        leader = find_leader(self.cluster) if (what, "behind") in self.kills else None
        self.call("PATCH", f"{path}/status", {"status": status})
        if leader:  # before it can act on the result
            self.kills.remove((what, "behind"))
            replace(leader, self)

    def count(self, execution, what):
        return sum(1 for done in self.done.values() if done == (execution, what))


def start(workers, number):
    customer, total = ORDERS[number]
    order = {"customer": customer, "item": "lamp", "count": 1, "total": total}
    spec = {"stateMachine": "order", "input": order}
    execution = {"metadata": {"name": f"order-{number}"}, "spec": spec}

    def created():
        response = workers.call("POST", "executions", execution)
        return response and response.code in (201, 409)

    wait_for("the order is taken", created)


def find_leader(cluster):
    leader = wait_for("a leader", lambda: next(
        (status["leader"] for server in cluster.servers.values()
         if server.alive() and (status := server.status()).get("leader")), None))  # fmt: skip
    return cluster.servers[leader]


def replace(leader, workers):
    if leader.alive():
        leader.kill()
        wait_for("others go on", lambda: workers.call("GET", "executions?limit=1"))
        leader.start()


def check(workers, executions):
    for execution in executions:
        name, phase = execution["metadata"]["name"], execution["status"]["phase"]
        order = execution["spec"]["input"]
        customer, is_good = order["customer"], order["customer"] != "Bob"
        assert phase == ("Succeeded" if is_good else "Failed"), execution["status"]
        expected = {
            "hold": 1, "approval": int(order["total"] > LIMIT), "busy": int(customer == "Pat"),
            "payment": int(is_good), "shipping": int(is_good), "email": int(is_good),
            "declined": int(not is_good), "release": int(not is_good),
        }  # fmt: skip
        found = {what: workers.count(name, what) for what in expected}
        assert found == expected, f"{name}: {found}, not {expected}"


def main():
    with open(f"{ROOT}/docs/examples/order/order.json", encoding="utf-8") as handle:
        machine = {"metadata": {"name": "order"}, "spec": {"definition": handle.read()}}
    with Cluster(3) as cluster:
        workers = Workers(cluster)
        cluster.call("POST", f"{API}/statemachines", machine, codes=(201,))
        workers.thread.start()
        try:
            for number in range(len(ORDERS)):
                start(workers, number)

            def ended():
                response = workers.call("GET", "executions")
                found = response.json["items"] if response else []
                ends = [one for one in found if one.get("status", {}).get("completionTime")]
                return ends if len(ends) == len(ORDERS) else None

            check(workers, wait_for("all orders end", ended, 120))
            assert not workers.kills, f"never reached: {workers.kills}"
        finally:
            workers.ended.set()
            workers.thread.join()
    print(f"{len(ORDERS)} orders, {len(workers.done)} tasks, {2 * len(STEPS)} leaders killed")


if __name__ == "__main__":
    main()
