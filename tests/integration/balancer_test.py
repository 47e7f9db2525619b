#!/usr/bin/env python3
"""Tests that a real HAProxy follows the backend objects across restarts and leader failover.

Usage: balancer_test.py [--seed N] [--long N] [unittest arguments]
"""
import http.client
import http.server
import shutil
import socket
import subprocess
import tempfile
import threading
import unittest

from cluster import ROOT, Cluster, free_ports, run_tests, wait_for

GROUP = "/apis/infra.tutti.dev/v1"
PATH = f"{GROUP}/namespaces/default/loadbalancerbackends"
TOOL = 'cd "$1" && source tools/lib.sh && source tools/haproxy.sh && shift && "$@"'


class Web(http.server.ThreadingHTTPServer):
    """A web server that responds with its name. /slow blocks until `go` is set."""

    def __init__(self, name, port=0):
        super().__init__(("127.0.0.1", port), Handler)
        self.name = name
        self.slow = threading.Event()
        self.go = threading.Event()
        threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.05}).start()

    def handle_error(self, request, client_address):
        """Ignores errors, because a health check disconnects once it has read the status."""

    def stop(self):
        self.go.set()
        self.shutdown()
        self.server_close()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/slow":
            self.server.slow.set()
            self.server.go.wait(30)
        self.send_response(200)
        self.send_header("Content-Length", str(len(self.server.name)))
        self.end_headers()
        self.wfile.write(self.server.name.encode())

    def log_message(self, *_):
        pass


class Balancer:
    """An HAProxy process managed by tools/haproxy.sh."""

    def __enter__(self):
        self.dir = tempfile.mkdtemp(prefix="tutti-haproxy-")
        self.port, self.api = free_ports(2)
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()
        shutil.rmtree(self.dir, ignore_errors=True)

    def tool(self, *words):
        done = subprocess.run(["bash", "-c", TOOL, "bash", ROOT, *words], capture_output=True,
                              text=True, timeout=60, check=False)  # fmt: skip
        assert done.returncode == 0, done.stderr

    def start(self):
        self.tool("haproxy_start", self.dir, str(self.port), str(self.api))

    def stop(self):
        self.tool("haproxy_stop", self.dir)

    def get(self, path="/", method="GET"):
        """Sends a request through the load balancer and returns the status and body."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
        try:
            connection.request(method, path)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def names(self):
        """Returns the names of the backends that respond."""
        return {self.get()[1] for _ in range(8)}


class LoadBalancers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.balancer = cls.enterClassContext(Balancer())
        cls.cluster = cls.enterClassContext(Cluster())
        cls.make("web", cls.balancer.api)
        cls.make("lost", free_ports(1)[0])
        silent = cls.enterClassContext(socket.create_server(("127.0.0.1", 0)))
        cls.make("silent", silent.getsockname()[1])  # accepts connections, never responds

    @classmethod
    def make(cls, name, port):
        spec = {"server": f"127.0.0.1:{port}", "backend": "web", "namespaces": ["default"],
                "address": "192.0.2.1",
                "check": {"failureThreshold": 1, "successThreshold": 1}}  # fmt: skip
        cls.cluster.call("POST", f"{GROUP}/loadbalancers", {
            "apiVersion": "infra.tutti.dev/v1", "kind": "LoadBalancer",
            "metadata": {"name": name}, "spec": spec}, codes=(201,))  # fmt: skip

    def join(self, name, server, balancer="web", namespace="default", **more):
        spec = {"loadBalancer": balancer, "address": "127.0.0.1", "port": server.server_port,
                **more}  # fmt: skip
        wish = {"apiVersion": "infra.tutti.dev/v1", "kind": "LoadBalancerBackend",
                "metadata": {"name": name}, "spec": spec}  # fmt: skip
        path = f"{GROUP}/namespaces/{namespace}/loadbalancerbackends"
        self.cluster.call("POST", path, wish, codes=(201, 409))  # 409: an earlier response was lost

    def serve(self, name):
        server = Web(name)
        self.addCleanup(server.stop)
        return server

    def reason(self, path):
        status = self.cluster.call("GET", path)["status"]
        return next((c["reason"] for c in status.get("conditions", [])), "")

    def is_said(self, name, reason):
        wait_for(f"{name} is {reason}", lambda: self.reason(f"{PATH}/{name}") == reason)

    def leave(self, *names):
        for name in names:
            self.cluster.call("DELETE", f"{PATH}/{name}")
        for name in names:
            wait_for(f"{name} is gone", lambda path=f"{PATH}/{name}": self.cluster.call(
                "GET", path, codes=(200, 404))["kind"] == "Status")  # fmt: skip

    def test_requests_go_to_those_that_are_up_also_after_a_restart(self):
        one, two = self.serve("one"), Web("two")
        self.join("one", one)
        self.join("two", two)
        self.is_said("one", "Up")
        self.is_said("two", "Up")
        self.assertEqual(self.balancer.names(), {"one", "two"})
        self.balancer.stop()
        self.is_said("one", "Unreachable")
        self.balancer.start()
        self.is_said("one", "Up")
        self.is_said("two", "Up")
        self.assertEqual(self.balancer.names(), {"one", "two"})
        two.stop()
        self.is_said("two", "Down")
        self.assertEqual(self.balancer.names(), {"one"})
        status = self.cluster.call("GET", f"{GROUP}/loadbalancers/web")["status"]
        self.assertEqual((status["address"], status["servers"], status["up"]), ("192.0.2.1", 2, 1))
        self.leave("one", "two")
        self.assertEqual(self.balancer.get()[0], 503)

    def test_who_leaves_ends_its_requests_first(self):
        old, new = self.serve("old"), self.serve("new")
        self.join("old", old)
        self.is_said("old", "Up")
        answers = []
        slow = threading.Thread(target=lambda: answers.append(self.balancer.get("/slow")))
        slow.start()
        self.assertTrue(old.slow.wait(10))
        self.join("new", new)
        self.is_said("new", "Up")
        self.cluster.call("DELETE", f"{PATH}/old")
        self.is_said("old", "Leaving")
        wait_for("new requests go elsewhere", lambda: self.balancer.names() == {"new"})
        self.assertEqual(self.reason(f"{PATH}/old"), "Leaving")
        old.go.set()
        slow.join(10)
        self.assertEqual(answers, [(200, "old")])
        self.leave("new")
        wait_for("old is gone", lambda: self.cluster.call(
            "GET", f"{PATH}/old", codes=(200, 404))["kind"] == "Status")  # fmt: skip

    def test_a_leader_that_dies_leaves_nothing_half_done(self):
        servers = {f"s{i}": self.serve(f"s{i}") for i in range(4)}
        leader = self.cluster.leader()
        for name, server in servers.items():
            self.join(name, server)
        leader.kill()
        for name in servers:
            self.is_said(name, "Up")
        self.assertEqual(self.balancer.names(), set(servers))
        leader.start(wait=True)
        leader = self.cluster.leader()
        for name in servers:
            self.cluster.call("DELETE", f"{PATH}/{name}")
        leader.kill()
        self.leave()
        wait_for("none is left", lambda: self.balancer.get()[0] == 503)
        leader.start(wait=True)

    def order(self, *orders):
        """Sends commands to HAProxy's runtime API, as a manual change would."""
        with socket.create_connection(("127.0.0.1", self.balancer.api), 10) as api:
            api.sendall(("; ".join(orders) + "\n").encode())
            return b"".join(iter(lambda: api.recv(4096), b"")).decode()

    def who_may_not_read_all_sees_what_he_may(self):
        """Checks that `tuttictl drift` works for a reader, who may not read Stacks."""
        cluster = self.cluster
        cluster.issue("user", "eve", "--groups", "tutti:readers")
        path = f"{cluster.dir}/eve.kubeconfig"
        cluster.ctl("kubeconfig", f"--server=127.0.0.1:{cluster.first[0].api_port}",
                    "--ca", f"{cluster.pki}/ca.crt", "--cert", f"{cluster.pki}/eve.crt",
                    "--key", f"{cluster.pki}/eve.key", "-o", path)  # fmt: skip
        found = cluster.ctl("drift", "--kubeconfig", path, code=2)
        self.assertIn("LoadBalancerBackend default/report", found)

    def test_what_others_change_stays_or_is_put_back_as_its_policy_says(self):
        for name in ("repair", "report", "ignore"):
            self.join(name, self.serve(name), driftPolicy=name.capitalize())
        for name in ("repair", "report", "ignore"):
            self.is_said(name, "Up")
        names = [f"web/default.{name}" for name in ("repair", "report", "ignore")]
        self.order(*(f"set server {name} state maint" for name in names))
        self.is_said("report", "Drifted")
        self.is_said("ignore", "OutOfService")
        wait_for("it is back", lambda: self.balancer.names() == {"repair"})
        self.is_said("repair", "Up")
        taken_out = {"state": ("taken out", "gets requests")}
        self.assertEqual(self.cluster.drift(), {"LoadBalancerBackend/report": taken_out,
                                                "LoadBalancerBackend/ignore": taken_out})
        self.who_may_not_read_all_sees_what_he_may()
        backend = self.cluster.call("GET", f"{PATH}/report")
        backend["spec"]["weight"] = 50
        self.cluster.call("PUT", f"{PATH}/report", backend)
        self.is_said("report", "Up")
        self.order(f"set server {names[1]} weight 7")
        self.is_said("report", "Drifted")
        differences = self.cluster.drift()["LoadBalancerBackend/report"]
        self.assertEqual(differences, {"weight": ("7", "50")})
        self.balancer.stop()
        self.balancer.start()  # losing all servers in a restart is not drift
        wait_for("all are back", lambda: self.balancer.names() == {"repair", "report", "ignore"})
        self.is_said("report", "Up")
        self.is_said("ignore", "Up")
        self.leave("repair", "report", "ignore")
        self.assertIn("All is as wanted", self.cluster.ctl("drift"))

    def test_what_cannot_be_is_told(self):
        server = self.serve("x")
        space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "other"}}
        self.cluster.call("POST", "/api/v1/namespaces", space, codes=(201,))
        self.join("x", server, "web", "other")
        self.join("no-balancer", server, "none")
        self.join("no-answer", server, "lost")
        other = f"{GROUP}/namespaces/other/loadbalancerbackends/x"
        wait_for("others may not", lambda: self.reason(other) == "NotAllowed")
        self.is_said("no-balancer", "LoadBalancerNotFound")
        self.is_said("no-answer", "Unreachable")
        self.join("hangs", server, "silent")
        self.is_said("hangs", "Unreachable")
        def told():
            status = self.cluster.call("GET", f"{GROUP}/loadbalancers/silent")["status"]
            return status["conditions"][0]["message"]

        wait_for("the error is reported", lambda: told() == "the load balancer does not answer")
        self.leave("no-balancer", "no-answer", "hangs")


if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
