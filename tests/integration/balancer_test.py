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

from cluster import HANG_S, ROOT, Cluster, free_ports, run_tests, wait_for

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
            self.server.go.wait(HANG_S)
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
                              text=True, timeout=HANG_S, check=False)  # fmt: skip
        assert done.returncode == 0, done.stderr

    def start(self):
        self.tool("haproxy_start", self.dir, str(self.port), str(self.api))

    def stop(self):
        self.tool("haproxy_stop", self.dir)

    def get(self, path="/", method="GET"):
        """Sends a request through the load balancer and returns the status and body."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=HANG_S)
        try:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read().decode()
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
        unresponsive = cls.enterClassContext(socket.create_server(("127.0.0.1", 0)))
        cls.make("silent", unresponsive.getsockname()[1])  # accepts connections, never responds

    @classmethod
    def make(cls, name, port):
        spec = {"server": f"127.0.0.1:{port}", "backend": "web", "namespaces": ["default"],
                "address": "192.0.2.1", "allowLoopback": True,
                "check": {"failureThreshold": 1, "successThreshold": 1}}  # fmt: skip
        cls.cluster.call("POST", f"{GROUP}/loadbalancers", {
            "apiVersion": "infra.tutti.dev/v1", "kind": "LoadBalancer",
            "metadata": {"name": name}, "spec": spec}, codes=(201,))  # fmt: skip

    def join(self, name, server, balancer="web", namespace="default", **more):
        spec = {"loadBalancer": balancer, "address": "127.0.0.1", "port": server.server_port,
                **more}  # fmt: skip
        manifest = {"apiVersion": "infra.tutti.dev/v1", "kind": "LoadBalancerBackend",
                    "metadata": {"name": name}, "spec": spec}  # fmt: skip
        path = f"{GROUP}/namespaces/{namespace}/loadbalancerbackends"
        # 409: an earlier response was lost
        self.cluster.call("POST", path, manifest, codes=(201, 409))

    def serve(self, name):
        server = Web(name)
        self.addCleanup(server.stop)
        return server

    def reason(self, path):
        status = self.cluster.call("GET", path)["status"]
        return next((c["reason"] for c in status.get("conditions", [])), "")

    def wait_reason(self, name, reason):
        wait_for(f"{name} is {reason}", lambda: self.reason(f"{PATH}/{name}") == reason)

    def remove(self, *names):
        for name in names:
            self.cluster.call("DELETE", f"{PATH}/{name}")
        for name in names:
            wait_for(f"{name} is gone", lambda path=f"{PATH}/{name}": self.cluster.call(
                "GET", path, codes=(200, 404))["kind"] == "Status")  # fmt: skip

    def test_requests_reach_healthy_backends_after_a_restart(self):
        one, two = self.serve("one"), Web("two")
        self.join("one", one)
        self.join("two", two)
        self.wait_reason("one", "Up")
        self.wait_reason("two", "Up")
        self.assertEqual(self.balancer.names(), {"one", "two"})
        self.balancer.stop()
        self.wait_reason("one", "Unreachable")
        self.balancer.start()
        self.wait_reason("one", "Up")
        self.wait_reason("two", "Up")
        self.assertEqual(self.balancer.names(), {"one", "two"})
        two.stop()
        self.wait_reason("two", "Down")
        self.assertEqual(self.balancer.names(), {"one"})
        status = self.cluster.call("GET", f"{GROUP}/loadbalancers/web")["status"]
        self.assertEqual((status["address"], status["servers"], status["up"]), ("192.0.2.1", 2, 1))
        self.remove("one", "two")
        self.assertEqual(self.balancer.get()[0], 503)

    def test_removed_backend_is_drained(self):
        old, new = self.serve("old"), self.serve("new")
        self.join("old", old)
        self.wait_reason("old", "Up")
        responses = []
        slow = threading.Thread(target=lambda: responses.append(self.balancer.get("/slow")))
        slow.start()
        self.assertTrue(old.slow.wait(HANG_S))
        self.join("new", new)
        self.wait_reason("new", "Up")
        self.cluster.call("DELETE", f"{PATH}/old")
        self.wait_reason("old", "Leaving")
        wait_for("new requests go elsewhere", lambda: self.balancer.names() == {"new"})
        self.assertEqual(self.reason(f"{PATH}/old"), "Leaving")
        old.go.set()
        slow.join(HANG_S)
        self.assertEqual(responses, [(200, "old")])
        self.remove("new")
        wait_for("old is gone", lambda: self.cluster.call(
            "GET", f"{PATH}/old", codes=(200, 404))["kind"] == "Status")  # fmt: skip

    def test_changes_complete_after_leader_failover(self):
        servers = {f"s{i}": self.serve(f"s{i}") for i in range(4)}
        leader = self.cluster.leader()
        for name, server in servers.items():
            self.join(name, server)
        leader.kill()
        for name in servers:
            self.wait_reason(name, "Up")
        self.assertEqual(self.balancer.names(), set(servers))
        leader.start(wait=True)
        leader = self.cluster.leader()
        for name in servers:
            self.cluster.call("DELETE", f"{PATH}/{name}")
        leader.kill()
        self.remove()
        wait_for("none is left", lambda: self.balancer.get()[0] == 503)
        leader.start(wait=True)

    def run_commands(self, *commands):
        """Sends commands to HAProxy's runtime API, as a manual change would."""
        with socket.create_connection(("127.0.0.1", self.balancer.api), 10) as api:
            api.sendall(("; ".join(commands) + "\n").encode())
            return b"".join(iter(lambda: api.recv(4096), b"")).decode()

    def check_drift_with_limited_permissions(self):
        """Checks that `tuttictl drift` works for a reader, who may not read Stacks."""
        cluster = self.cluster
        cluster.issue("user", "eve", "--groups", "tutti:readers")
        path = f"{cluster.dir}/eve.kubeconfig"
        cluster.ctl("kubeconfig", f"--server=127.0.0.1:{cluster.first[0].api_port}",
                    "--ca", f"{cluster.pki}/ca.crt", "--cert", f"{cluster.pki}/eve.crt",
                    "--key", f"{cluster.pki}/eve.key", "-o", path)  # fmt: skip
        found = cluster.ctl("drift", "--kubeconfig", path, code=2)
        self.assertIn("LoadBalancerBackend default/report", found)

    def test_drift_is_handled_according_to_policy(self):
        for name in ("repair", "report", "ignore"):
            self.join(name, self.serve(name), driftPolicy=name.capitalize())
        for name in ("repair", "report", "ignore"):
            self.wait_reason(name, "Up")
        names = [f"web/default.{name}" for name in ("repair", "report", "ignore")]
        self.run_commands(*(f"set server {name} state maint" for name in names))
        self.wait_reason("report", "Drifted")
        self.wait_reason("ignore", "OutOfService")
        wait_for("it is back", lambda: self.balancer.names() == {"repair"})
        self.wait_reason("repair", "Up")
        disabled = {"state": ("disabled", "enabled")}
        self.assertEqual(self.cluster.drift(), {"LoadBalancerBackend/report": disabled,
                                                "LoadBalancerBackend/ignore": disabled})
        self.check_drift_with_limited_permissions()
        backend = self.cluster.call("GET", f"{PATH}/report")
        backend["spec"]["weight"] = 50
        self.cluster.call("PUT", f"{PATH}/report", backend)
        self.wait_reason("report", "Up")
        self.run_commands(f"set server {names[1]} weight 7")
        self.wait_reason("report", "Drifted")
        differences = self.cluster.drift()["LoadBalancerBackend/report"]
        self.assertEqual(differences, {"weight": ("7", "50")})
        self.balancer.stop()
        self.balancer.start()  # losing all servers in a restart is not drift
        wait_for("all are back", lambda: self.balancer.names() == {"repair", "report", "ignore"})
        self.wait_reason("report", "Up")
        self.wait_reason("ignore", "Up")
        self.remove("repair", "report", "ignore")
        self.assertIn("No drift detected", self.cluster.ctl("drift"))

    def test_tenant_cannot_remove_the_finalizer(self):
        """The LoadBalancer is unreachable, so the controller does not change the finalizer."""
        self.cluster.issue("user", "ann")
        rbac = "rbac.authorization.k8s.io"
        self.cluster.call("POST", f"/apis/{rbac}/v1/namespaces/default/rolebindings", {
            "metadata": {"name": "ann"}, "subjects": [{"kind": "User", "name": "ann"}],
            "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "edit"}},
            codes=(201,))  # fmt: skip
        path, finalizers = f"{PATH}/held", ["infra.tutti.dev/loadbalancer"]
        spec = {"loadBalancer": "lost", "address": "192.0.2.9", "port": 80}
        backend = {"metadata": {"name": "held", "finalizers": finalizers}, "spec": spec}
        patch = {"metadata": {"finalizers": None}}, {"Content-Type": "application/merge-patch+json"}
        with self.cluster.client(user="ann") as ann:
            wait_for("the role is granted", lambda: ann.call("POST", PATH, backend).code == 201)
            metadata = ann.call("PATCH", path, *patch).json["metadata"]
            self.assertEqual(metadata.get("finalizers"), finalizers)
            ann.call("DELETE", path)
            self.assertIn("update loadbalancers", ann.call("PATCH", path, *patch).json["message"])
        self.cluster.call("PATCH", path, *patch)
        self.cluster.call("GET", path, codes=(404,))

    def test_status_reports_errors(self):
        server = self.serve("x")
        space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "other"}}
        self.cluster.call("POST", "/api/v1/namespaces", space, codes=(201,))
        self.join("x", server, "web", "other")
        self.join("no-balancer", server, "none")
        self.join("no-answer", server, "lost")
        other = f"{GROUP}/namespaces/other/loadbalancerbackends/x"
        wait_for("others may not", lambda: self.reason(other) == "NotAllowed")
        self.wait_reason("no-balancer", "LoadBalancerNotFound")
        self.wait_reason("no-answer", "Unreachable")
        self.join("hangs", server, "silent")
        self.wait_reason("hangs", "Unreachable")
        def message():
            status = self.cluster.call("GET", f"{GROUP}/loadbalancers/silent")["status"]
            return status["conditions"][0]["message"]

        wait_for("the error is reported", lambda: message() == "the load balancer does not respond")
        self.remove("no-balancer", "no-answer", "hangs")


if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
