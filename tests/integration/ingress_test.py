"""Tests Ingress on one node with a real HAProxy. The backends run outside the node, behind Services
without selectors; shop_test.py covers pods. The tests run in numeric order.
"""
import base64
import glob
import http.client
import json
import os
import re
import signal
import socket
import ssl
import sys
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import ingress  # noqa: E402
import lan  # noqa: E402
from cluster import HANG_S, SKIP, Cluster, run_tests, wait_for  # noqa: E402
from nodes import Nodes, processes_below, skip_reason  # noqa: E402

NETWORKING = "/apis/networking.k8s.io/v1"
APPLY = {"Content-Type": "application/apply-patch+yaml"}
MERGE = {"Content-Type": "application/merge-patch+json"}
CLONE_NEWNS = 0x20000
SITE = "site.example.com"


class Echo(BaseHTTPRequestHandler):
    """Responds with the backend's name and the request, or echoes a line after an upgrade."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if "Upgrade" in self.headers:
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
            self.wfile.write(self.rfile.readline())
            return
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        headers = {key.lower(): self.headers.get_all(key) for key in self.headers}
        text = json.dumps({"name": self.server.name, "path": self.path, **headers}).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))

    do_POST = do_GET

    def log_message(self, *_):
        """Suppresses request logging."""


def backend(service):
    return {"service": {"name": service, "port": {"name": "http"}}}


def rule(host, *paths):
    """Returns a rule. Each path is a tuple of the path type, the path and the Service."""
    return {"host": host, "http": {"paths": [
        {"pathType": kind, "path": path, "backend": backend(service)}
        for kind, path, service in paths]}}  # fmt: skip


class Load(threading.Thread):
    """Sends POST requests, which no one retries, and reuses each connection `reuse` times."""

    def __init__(self, address, trusted, reuse):
        super().__init__(daemon=True)
        self.address, self.trusted, self.reuse = address, trusted, reuse
        self.results = []
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.is_set():
            try:
                with ingress.connect(self.address, SITE, self.trusted) as connection:
                    for _ in range(self.reuse):
                        connection.request("POST", "/", b"order")
                        response = connection.getresponse()
                        response.read()
                        self.results.append(response.status)
                        if self.stopping.wait(0.02) or response.will_close:
                            break
            except (OSError, http.client.HTTPException) as error:
                self.results.append(repr(error))
                self.stopping.wait(0.02)


class IngressTest(unittest.TestCase):
    """All tests share one cluster."""

    @classmethod
    def setUpClass(cls):
        if lan.LIBC.unshare(CLONE_NEWNS) != 0:  # a test mounts over HAProxy
            raise OSError("cannot create a mount namespace")
        lan.sh("mount --make-rslave /")
        net = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(1, address=lan.HUB))
        cls.node = cls.enterClassContext(Nodes(cls.cluster, 1, net))["n1"]
        cls.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "evil"}}, codes=(201,))
        for name, namespace in (("a", "default"), ("b", "default"), ("evil", "evil")):
            cls.add_service(name, namespace)
        cls.certificate = ingress.Certificate(cls.cluster.dir, SITE)

    def run(self, result=None):
        failed = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > failed:
            self.cluster.keep = True  # prints the log tails

    @classmethod
    def apply(cls, plural, item, namespace="default"):
        root = "/api/v1" if item["apiVersion"] == "v1" else f"/apis/{item['apiVersion']}"
        path = f"{root}/namespaces/{namespace}/{plural}/{item['metadata']['name']}"
        cls.cluster.call("PATCH", f"{path}?fieldManager=test", item, APPLY, (200, 201))

    @classmethod
    def add_service(cls, name, namespace, **spec):
        server = ThreadingHTTPServer((lan.HUB, 0), Echo)
        server.socket.listen(128)  # for the streams of one HTTP/2 connection
        server.name = name
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.server_close)
        cls.addClassCleanup(server.shutdown)
        cls.apply("services", {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
                               "spec": {"ports": [{"name": "http", "port": 80}], **spec}},
                  namespace)  # fmt: skip
        cls.apply("endpointslices", {
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "endpoints": [{"addresses": [lan.HUB]}],
            "ports": [{"name": "http", "port": server.server_port}]}, namespace)  # fmt: skip

    def put(self, name, *rules, namespace="default", annotations=None, **spec):
        self.apply("ingresses", {
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": {"name": name, "annotations": annotations or {}},
            "spec": {"rules": list(rules), **spec}}, namespace)  # fmt: skip

    def addresses(self, name, namespace="default"):
        found = self.cluster.call("GET", f"{NETWORKING}/namespaces/{namespace}/ingresses/{name}")
        return [i["ip"] for i in found.get("status", {}).get("loadBalancer", {}).get("ingress", [])]

    def state(self):
        node = self.cluster.call("GET", "/api/v1/nodes/n1", codes=(200, 404))
        return node["metadata"].get("annotations", {}).get("ingress.tutti.dev/state", "")

    def request(self, host, path="/", trusted=(), headers=None):
        """Returns what the backend received, or {"name": STATUS_OR_ERROR}."""
        try:
            with ingress.connect(self.node.address, host, trusted) as connection:
                connection.request("GET", path, headers=headers or {})
                response = connection.getresponse()
                return json.load(response) if response.status == 200 else {"name": response.status}
        except ssl.SSLCertVerificationError:
            return {"name": "untrusted"}
        except (ConnectionError, ssl.SSLError):
            return {"name": "refused"}

    def wait_served(self, expected, host, path="/", trusted=()):
        wait_for(f"{host}{path} gives {expected}",
                 lambda: self.request(host, path, trusted)["name"] == expected, HANG_S, 0.1)

    def wait_event(self, namespace, name, reason):
        path = f"/api/v1/namespaces/{namespace}/events"
        wait_for(f"{name} has the Event {reason}", lambda: any(
            (event["involvedObject"]["name"], event["reason"]) == (name, reason)
            for event in self.cluster.call("GET", path)["items"]), HANG_S, 0.1)  # fmt: skip

    def node_reads(self, path):
        with self.cluster.pooled_client(user="n1") as client:
            return client.call("GET", f"/api/v1/namespaces/{path}").code

    def processes(self):
        return [int(line.partition(":")[0]) for line in processes_below(self.node.data_dir)
                if line.split()[1] == "haproxy" and "-D" in line.split()]  # fmt: skip

    def test_1_occupied_port_is_reported_and_retried(self):
        with self.node.place.inside():
            other = socket.create_server(("", 80), reuse_port=True)
        with other:
            self.put("site", rule(SITE, ("Prefix", "/", "a")),
                     tls=[{"hosts": [SITE], "secretName": "site"}])  # fmt: skip
            wait_for("the Node reports it", lambda: "cannot bind" in self.state(), HANG_S, 0.1)
            self.assertEqual(self.addresses("site"), [])
        wait_for("an address", lambda: self.addresses("site") == [self.node.address], HANG_S, 0.1)
        self.wait_served("a", SITE)

    def test_2_secret_that_is_created_later_is_used(self):
        self.wait_event("default", "site", "InvalidCertificate")
        self.assertEqual(self.request(SITE, "/", [self.certificate])["name"], "untrusted")
        self.apply("secrets", self.certificate.secret("site"))
        self.wait_served("a", SITE, "/", [self.certificate])
        seen = self.request(SITE, "/x?y", [self.certificate], {"X-Forwarded-For": "192.0.2.9"})
        self.assertEqual([seen[key] for key in ("path", "host", "x-forwarded-for")],
                         ["/x?y", [SITE], [lan.HUB]])  # fmt: skip
        self.assertEqual(seen["x-forwarded-proto"], ["https"])

    def test_3_hosts_and_paths(self):
        self.put("other-class", rule("other.test", ("Prefix", "/", "a")), ingressClassName="other")
        self.put("secure", rule("secure.test", ("Exact", "/", "a")),
                 annotations={"ingress.tutti.dev/ssl-redirect": "true"})  # fmt: skip
        self.put("fallback", rule("fall.test", ("Exact", "/a", "a")), defaultBackend=backend("b"))
        self.put("paths", rule("*.wild.test", ("Prefix", "/", "b")), rule(
            "paths.test", ("Prefix", "/v1", "a"), ("Exact", "/v1", "b"), ("Exact", "/dir/", "a"),
            ("Prefix", "/v1/deep/", "b"), ("Prefix", "/v1/gone", "missing")))  # fmt: skip
        for url, expected in {
            "paths.test/v1": "b", "x.wild.test/": "b", "secure.test/": 308, "fall.test/a": "a",
            "fall.test/a/": "b", "paths.test/v1/": "a", "paths.test/v1/deeper": "a",
            "paths.test/v1/deep": "b", "paths.test/v1/deep/x": "b", "paths.test/v1x": 404,
            "paths.test/V1": 404, "paths.test/dir": 404, "paths.test/dir/": "a",
            "paths.test/v1/gone": 503, "PATHS.test.:80/v1?q": "b", "x.y.wild.test/": 404,
            "wild.test/": 404, "other.test/": 404,
        }.items():  # fmt: skip
            host, _, path = url.partition("/")
            self.wait_served(expected, host, f"/{path}")
        self.assertEqual(self.addresses("other-class"), [])

    def test_4_tenant_cannot_take_over_or_break_other_hosts(self):
        forged = ingress.Certificate(self.cluster.dir, SITE, "evil.test")
        weak = ingress.Certificate(self.cluster.dir, "weak.test", key=["rsa:1024"])
        mismatched = forged.secret("mismatched")
        mismatched["data"]["tls.key"] = self.certificate.secret("")["data"]["tls.key"]
        for secret in (forged.secret("forged"), weak.secret("weak"), mismatched):
            self.apply("secrets", secret, "evil")
        for name, host, path, secret, reason in (
            ("thief", SITE, "/login", "forged", "HostRefused"),
            ("below", "x.wild.test", "/", "forged", "HostRefused"),
            ("inject", "inject.test", f"/ x\n{SITE}|/login/ none:0:serve", "forged", "PathIgnored"),
            ("weak", "weak.test", "/", "weak", "InvalidCertificate"),
            ("mismatched", "mismatched.test", "/", "mismatched", "InvalidCertificate"),
        ):
            self.put(name, rule(host, ("Prefix", path, "evil")), namespace="evil",
                     tls=[{"hosts": [host], "secretName": secret}])  # fmt: skip
            self.wait_event("evil", name, reason)
        self.put("all", namespace="evil", defaultBackend=backend("evil"))
        self.put("own", rule("evil.test", ("Prefix", "/", "evil")), namespace="evil",
                 tls=[{"hosts": ["evil.test", SITE], "secretName": "forged"}])  # fmt: skip
        self.wait_served("evil", "evil.test", "/", [forged])
        self.wait_served("evil", "unknown.test")
        self.assertEqual(self.request(SITE, "/login", [self.certificate])["name"], "a")
        self.assertEqual(self.request("x.wild.test")["name"], "b")
        self.assertEqual(self.request("paths.test", "/unmatched")["name"], 404)
        self.assertEqual(self.addresses("thief", "evil"), [])
        self.cluster.call("DELETE", f"{NETWORKING}/namespaces/default/ingresses/paths")
        wait_for("the wildcard releases the host", lambda: self.addresses("below", "evil"), HANG_S)

    def test_5_node_reads_only_the_certificates_that_it_serves(self):
        self.apply("secrets", self.certificate.secret("unused"))
        self.apply("secrets", self.certificate.secret("site"), "evil")
        self.assertEqual(self.node_reads("default/secrets/site"), 200)
        for path in ("default/secrets/unused", "default/secrets", "evil/secrets/site",
                     "evil/secrets/weak"):  # fmt: skip
            self.assertEqual(self.node_reads(path), 403, path)

    def open_tunnel(self, host, trusted=()):
        """Requests an upgrade, and returns the socket and the start of the response."""
        tunnel = self.enterContext(ingress.connect(self.node.address, host, trusted)).sock
        tunnel.sendall(f"GET / HTTP/1.1\r\nHost: {host}\r\nConnection: upgrade\r\n"
                       "Upgrade: echo\r\n\r\n".encode())  # fmt: skip
        return tunnel, tunnel.recv(4096)

    def admin(self, command):
        """Returns the response to a command of HAProxy's runtime API."""
        directory = os.open(f"{self.node.data_dir}/ingress", os.O_PATH)
        self.addCleanup(os.close, directory)
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"/proc/self/fd/{directory}/admin.sock")
            connection.sendall(f"{command}\n".encode())
            with connection.makefile() as response:
                return response.read()

    def test_5a_changes_cause_no_reload(self):
        before = self.admin("show info").partition("\nPid: ")[2].split()[0]
        load = Load(self.node.address, [self.certificate], 10)
        load.start()
        self.addCleanup(load.stopping.set)
        host = "churn.test"
        # The routes need several commands, in which a semicolon must not start another command.
        paths = [("Prefix", f"/{i};help;{'x' * 400}", "evil") for i in range(100)]
        for key in ("rsa:2048", "ed25519"):
            certificate = ingress.Certificate(self.cluster.dir, host, "unknown.test", key=[key])
            self.apply("secrets", certificate.secret("churn"), "evil")
            self.put("churn", rule(host, *paths), namespace="evil",
                     tls=[{"hosts": [host], "secretName": "churn"}])  # fmt: skip
            self.wait_served("evil", host, paths[-1][1], [certificate])
        self.assertEqual({self.request(host, path)["name"] for _, path, _ in paths}, {"evil"})
        self.put("churn", rule(host, ("Exact", "/", "evil")), namespace="evil")
        self.wait_served("untrusted", host, "/", [certificate])
        self.wait_served(404, host, paths[0][1])
        for tls, expected in (([{"secretName": "churn"}], "evil"), ([], "untrusted")):
            self.put("all", namespace="evil", defaultBackend=backend("evil"), tls=tls)
            self.wait_served(expected, "unknown.test", "/", [certificate])
            self.assertEqual(self.request(SITE, "/", [self.certificate])["name"], "a")
        load.stopping.set()
        load.join()
        self.assertEqual(set(load.results), {200})
        self.assertIn(f"\nPid: {before}\n", self.admin("show info"))

    def test_5b_namespace_cannot_use_all_connections(self):
        def is_refused():
            self.assertEqual(self.admin("set map routes.map =capacity 16").strip(), "")
            return b" 503 " in self.open_tunnel("evil.test")[1]

        wait_for("a request is refused", is_refused, HANG_S, 0.01)
        self.wait_served("a", SITE)
        self.assertEqual(self.request("evil.test")["name"], 503)
        tunnel, _ = self.open_tunnel("evil.test")
        tunnel.settimeout(20)  # less than the keep-alive timeout
        while tunnel.recv(4096):
            pass
        self.admin("set map routes.map =capacity 1000")

    def stall_streams(self, source, host):
        client = socket.create_connection((self.node.address, 80), HANG_S, (source, 0))
        return ingress.stall_streams(self.enterContext(client), host)

    def test_5ba_one_subnet_cannot_take_the_share_of_a_namespace(self):
        self.admin("set map routes.map =capacity 200")
        self.addCleanup(self.admin, "set map routes.map =capacity 1000")
        self.assertEqual(self.stall_streams(lan.OUTSIDE, "evil.test"), 100)
        wait_for("the subnet is rejected without a body",
                 lambda: self.stall_streams(lan.OUTSIDE, "evil.test") == 0, HANG_S)  # fmt: skip
        self.assertEqual(self.request("evil.test")["name"], "evil")
        self.assertGreater(self.stall_streams(lan.OUTSIDE, SITE), 0)

    def connect_idle(self, source):
        """Leaves a connection from `source` open, and returns whether HAProxy has accepted it."""
        try:
            client = socket.create_connection((self.node.address, 80), HANG_S, (source, 0))
            self.addCleanup(client.close)
            client.sendall(b"GET / HTTP/1.1\r\nHost: none.test\r\n\r\n")
            return bool(client.recv(100))
        except ConnectionError:
            return False

    def exceed(self, counter):
        """Makes HAProxy's first limit on the `counter` count as exceeded."""
        acl = re.search(rf"^(\d+) .*'{counter}'", self.admin("show acl"), re.M)[1]
        self.admin(f"add acl #{acl} 0:")
        self.addCleanup(self.admin, f"del acl #{acl} 0:")

    def test_5bb_one_subnet_cannot_take_the_last_connections(self):
        self.assertTrue(all([self.connect_idle(lan.OUTSIDE) for _ in range(70)]))
        self.exceed("fe_conn")
        self.assertFalse(self.connect_idle(lan.OUTSIDE))
        self.assertTrue(self.connect_idle(lan.HUB))

    def test_5bc_pods_and_nodes_cannot_lock_out_a_proxy_in_their_subnet(self):
        cidr = self.cluster.call("GET", "/api/v1/nodes/n1")["spec"]["podCIDR"]
        members = (self.node.address, cidr.replace(".0/24", ".1"))
        with self.node.place.inside():
            self.assertTrue(all([self.connect_idle(source) for source in members * 70]))
        self.exceed("fe_conn")
        self.assertTrue(self.connect_idle(lan.HUB))
        self.doCleanups()
        self.exceed("sc2_conn_cur")
        with self.node.place.inside():
            self.assertFalse(any(self.connect_idle(source) for source in members))
        self.assertTrue(self.connect_idle(lan.HUB))

    def test_5c_wildcard_certificate_is_not_presented_for_hosts_of_other_namespaces(self):
        hosts = ["rsa.zone.test", "released.zone.test"]
        own = ingress.Certificate(self.cluster.dir, hosts[0], key=["rsa:2048"])
        wildcard = ingress.Certificate(self.cluster.dir, "*.zone.test")
        rules = [rule(host, ("Prefix", "/", "a")) for host in hosts]
        tls = [{"hosts": hosts[:1], "secretName": "rsa"}]
        before = self.admin("show info").partition("\nPid: ")[2].split()[0]
        self.apply("secrets", own.secret("rsa"))
        self.apply("secrets", wildcard.secret("wildcard"), "evil")
        self.put("rsa", *rules, tls=tls)
        self.wait_served("a", hosts[0], "/", [own])
        self.wait_served("a", hosts[1])
        self.put("wildcard", rule("*.zone.test", ("Prefix", "/", "evil")), namespace="evil",
                 tls=[{"secretName": "wildcard"}])  # fmt: skip
        self.wait_served("evil", "free.zone.test", "/", [wildcard])
        self.assertEqual(self.request(hosts[0], "/", [own])["name"], "a")
        self.assertEqual(self.request(hosts[1], "/", [wildcard])["name"], "untrusted")
        self.put("rsa", rules[0], tls=tls)
        path = f"/apis/network.tutti.dev/v1/virtualhosts/{hosts[1]}"
        wait_for("the release", lambda: "releaseTime" in self.cluster.call("GET", path)["spec"])
        self.cluster.call("DELETE", path)
        self.wait_served("evil", hosts[1], "/", [wildcard])
        self.assertEqual(self.request(hosts[0], "/", [own])["name"], "a")
        self.assertIn(f"\nPid: {before}\n", self.admin("show info"))

    def test_5d_certificates_are_fetched_round_robin_among_namespaces(self):
        def virtual_hosts():
            found = self.cluster.call("GET", "/apis/network.tutti.dev/v1/virtualhosts")["items"]
            return [item for item in found if item["spec"]["host"] in hosts]

        hosts = [f"{i:02}.fetch.test" for i in range(21)]
        certificate = ingress.Certificate(self.cluster.dir, *hosts)
        self.node.agent.stop()
        for namespace, own in (("evil", hosts[:-1]), ("default", hosts[-1:])):
            self.apply("secrets", certificate.secret("fetch"), namespace)
            self.put("fetch", *({"host": host} for host in own), namespace=namespace,
                     tls=[{"secretName": "fetch"}])  # fmt: skip
        wait_for("all hosts are resolved", lambda: len(virtual_hosts()) == len(hosts), HANG_S, 0.1)
        files = [f"{self.node.data_dir}/ingress/{item['metadata']['uid']}.tls"
                 for item in virtual_hosts()]  # fmt: skip
        self.node.agent.start()
        wait_for("all certificates are stored", lambda: all(map(os.path.exists, files)), HANG_S)
        self.assertLessEqual(os.path.getmtime(files[-1]), max(map(os.path.getmtime, files[:-1])))
        for namespace in ("evil", "default"):
            self.cluster.call("DELETE", f"{NETWORKING}/namespaces/{namespace}/ingresses/fetch")

    def test_5e_outdated_endpoint_does_not_reach_a_pod_of_another_namespace(self):
        def put_endpoint(namespace):
            self.apply("endpointslices", {
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
                "metadata": {"name": "old", "labels": {"kubernetes.io/service-name": "outdated"}},
                "endpoints": [{"addresses": [address], "targetRef": {
                    "kind": "Pod", "namespace": namespace, "name": "victim"}}],
                "ports": [{"name": "http", "port": 8080}]}, "evil")  # fmt: skip

        def rules():
            return lan.sh("nft list ruleset", self.node.enter)

        pod_range = self.cluster.call("GET", "/api/v1/nodes/n1")["spec"]["podCIDR"]
        address = pod_range.rpartition(".")[0] + ".2"  # of the node's first pod
        lan.sh(f"ip route add blackhole {pod_range}")  # no ICMP error may end the early connection
        service = self.cluster.call("POST", "/api/v1/namespaces/evil/services", {
            "metadata": {"name": "outdated"}, "spec": {"ports": [{"name": "http", "port": 80}]}},
            codes=(201,))  # fmt: skip
        put_endpoint("evil")
        wait_for("the endpoint has a rule", lambda: f"{address}:8080" in rules(), HANG_S, 0.1)
        with self.node.place.inside():
            early = self.enterContext(socket.socket())
        early.setsockopt(socket.IPPROTO_TCP, socket.TCP_SYNCNT, 127)
        early.bind((address[:-1] + "1", 0))  # a masqueraded connection would end with its route
        early.setblocking(False)
        early.connect_ex((service["spec"]["clusterIP"], 80))
        self.add_service("outdated", "evil")
        self.put("outdated", rule("outdated.test", ("Prefix", "/", "outdated")), namespace="evil")
        script = """mkdir /www; cd /www; echo '{"name": "victim"}' >index.html; httpd -fp 8080"""
        self.apply("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "victim"},
                            "spec": {"terminationGracePeriodSeconds": 0, "containers": [{
                                "name": "main", "image": "tutti.local/sys:busybox",
                                "command": ["/bin/sh", "-c", script]}]}})  # fmt: skip
        early.settimeout(HANG_S)
        early.sendall(b"GET / HTTP/1.0\r\n\r\n")
        with early.makefile() as response:
            self.assertIn('"name": "outdated"', response.read())
        self.wait_served("outdated", "outdated.test")
        self.assertNotIn(f"{address}:8080", rules())

        path = "/api/v1/namespaces/default/pods/victim"
        wait_for("the pod runs", lambda: self.cluster.call("GET", path)["status"].get(
            "phase") == "Running", HANG_S, 0.1)  # fmt: skip
        self.node.agent.stop()
        lan.sh("nft flush ruleset", self.node.enter)
        self.node.agent.start()
        wait_for("the rules are back", lambda: "service/evil/outdated" in rules(), HANG_S, 0.1)
        self.assertNotIn(f"{address}:8080", rules())
        put_endpoint("default")  # an administrator can select another namespace's pod
        self.wait_served("victim", "outdated.test")
        self.cluster.call("DELETE", path)

    def test_5f_outdated_route_does_not_reach_a_service_of_another_namespace(self):
        self.add_service("first", "evil")
        path = "/api/v1/namespaces/evil/services/first"
        address = self.cluster.call("GET", path)["spec"]["clusterIP"]
        # The controller deletes a host that was released long ago, but the finalizer preserves it.
        hosts = "/apis/network.tutti.dev/v1/virtualhosts"
        self.cluster.call("POST", hosts, {
            "metadata": {"name": "frozen.test", "finalizers": ["example.com/keep"]},
            "spec": {"host": "frozen.test", "namespace": "evil", "className": "tutti",
                     "releaseTime": "2020-01-01T00:00:00Z", "routes": [
                {"match": "Default", "address": address, "port": 80}]}}, codes=(201,))  # fmt: skip
        self.addCleanup(self.cluster.call, "PATCH", f"{hosts}/frozen.test",
                        {"metadata": {"finalizers": None}}, MERGE)  # fmt: skip
        self.wait_served("first", "frozen.test")
        self.cluster.call("DELETE", path)
        wait_for("the route is withdrawn",
                 lambda: "frozen.test| none:" in self.admin("show map routes.map"), HANG_S, 0.1)
        self.add_service("second", "default", clusterIP=address)
        self.put("second", rule("second.test", ("Prefix", "/", "second")))
        self.wait_served("second", "second.test")
        self.assertEqual(self.request("frozen.test")["name"], 503)

    def test_6_replacing_certificates_and_the_agent_drops_no_request(self):
        renewed = [ingress.Certificate(self.cluster.dir, SITE, key=[key])
                   for key in ("rsa:2048", "ed25519")]  # fmt: skip
        loads = [Load(self.node.address, [self.certificate, *renewed], n) for n in (1, 1000)]
        tunnel, response = self.open_tunnel(SITE)
        self.assertIn(b" 101 ", response)
        for load in loads:
            load.start()
            self.addCleanup(load.stopping.set)
        for certificate, stop in zip(renewed, (self.node.agent.kill, self.node.agent.stop)):
            stop()
            self.apply("secrets", certificate.secret("site"))
            self.assertEqual(self.request(SITE)["name"], "a")
            if certificate is renewed[0]:  # force a reload; the other is updated at runtime
                with open(f"{self.node.data_dir}/ingress/haproxy.cfg", "a") as config:
                    config.write("# outdated\n")
            self.node.agent.start()
            self.wait_served("a", SITE, "/", [certificate])
        broken = renewed[1].secret("site")
        broken["data"]["tls.crt"] = base64.b64encode(b"garbage").decode()
        self.apply("secrets", broken)
        self.put("later", rule("later.test", ("Prefix", "/", "b")))
        self.wait_served("b", "later.test")
        self.assertEqual(self.request(SITE, "/", renewed[1:])["name"], "a")
        for load in loads:
            load.stopping.set()
            load.join()
            self.assertEqual(set(load.results), {200})
        print(f"{sum(len(load.results) for load in loads)} requests succeeded", flush=True)
        tunnel.sendall(b"still open\n")
        self.assertEqual(tunnel.recv(4096), b"still open\n")
        self.apply("secrets", self.certificate.secret("site"))
        self.wait_served("a", SITE, "/", [self.certificate])

    def test_6a_large_certificates_cause_few_reloads(self):
        def has_tunnel(certificate):
            try:
                return b" 101 " in self.open_tunnel("evil.test", [certificate])[1]
            except ssl.SSLCertVerificationError:
                return False

        wait_for("the old processes have drained", lambda: len(self.processes()) == 1, HANG_S, 0.1)
        names = [f"{i}.{'x' * 60}.test" for i in range(200)]
        self.open_tunnel(SITE)
        for i in range(5):
            certificate = ingress.Certificate(self.cluster.dir, "evil.test", *names)
            self.apply("secrets", certificate.secret("forged"), "evil")
            if i < 4:
                wait_for("the new process has a tunnel", lambda: has_tunnel(certificate), HANG_S)
        wait_for("the fifth is deferred",
                 lambda: "processes are draining" in self.node.log(), HANG_S, 0.1)
        self.put("later", rule("later.test", ("Prefix", "/", "a")))
        self.wait_served("a", "later.test")
        self.assertEqual(len(self.processes()), 5)
        self.apply("secrets", ingress.Certificate(self.cluster.dir, "evil.test").secret("forged"),
                   "evil")  # fmt: skip

    def test_6b_certificate_files_of_earlier_agents_are_migrated(self):
        directory = f"{self.node.data_dir}/ingress"
        self.node.agent.stop()
        broken = self.certificate.secret("site")  # only the stored file has the certificate
        broken["data"]["tls.crt"] = base64.b64encode(b"garbage").decode()
        self.apply("secrets", broken)
        self.put("later", rule("later.test", ("Prefix", "/", "b")))
        for path in glob.glob(f"{directory}/*.tls"):
            os.rename(path, path.removesuffix("tls") + "crt")
        self.node.agent.start()
        self.wait_served("b", "later.test")
        wait_for("no old file is left", lambda: not glob.glob(f"{directory}/*.crt"), HANG_S, 0.1)
        self.assertEqual(self.request(SITE, "/", [self.certificate])["name"], "a")
        self.apply("secrets", self.certificate.secret("site"))

    def test_7_killed_haproxy_is_restarted(self):
        wait_for("the old processes have drained", lambda: len(self.processes()) == 1, HANG_S, 0.1)
        os.kill(self.processes()[0], signal.SIGKILL)
        self.wait_served("a", SITE, "/", [self.certificate])

    def test_7a_removed_directory_is_restored(self):
        (old,) = self.processes()
        os.rename(f"{self.node.data_dir}/ingress", f"{self.node.data_dir}/removed")
        wait_for("the old process has exited", lambda: old not in self.processes(), HANG_S, 0.05)
        self.assertEqual(self.request(SITE, "/", [self.certificate])["name"], "a")

    def test_7b_certificate_is_checked_again_after_haproxy_has_failed(self):
        renewed = ingress.Certificate(self.cluster.dir, SITE)
        lan.sh("mount --bind /bin/false /usr/sbin/haproxy")
        try:
            self.apply("secrets", renewed.secret("site"))
            wait_for("the check fails", lambda: "failed: no message" in self.node.log())
        finally:
            lan.sh("umount --lazy /usr/sbin/haproxy")
        self.wait_served("a", SITE, "/", [renewed])
        type(self).certificate = renewed

    def test_8_deselected_node_releases_its_ports_and_keys(self):
        selector = {"metadata": {"annotations": {"ingress.tutti.dev/node-selector": "role=edge"}}}
        self.cluster.call("PATCH", f"{NETWORKING}/ingressclasses/tutti", selector, MERGE)
        self.wait_served("refused", SITE)
        wait_for("nothing is left", lambda: not (
            self.addresses("site") or self.state() or self.processes()
            or os.path.exists(f"{self.node.data_dir}/ingress")), HANG_S, 0.1)  # fmt: skip
        self.assertEqual(self.node_reads("default/secrets/site"), 403)
        self.cluster.call("PATCH", "/api/v1/nodes/n1", {"metadata": {"labels": {"role": "edge"}}},
                          MERGE)  # fmt: skip
        self.wait_served("a", SITE, "/", [self.certificate])

    def test_9_requests_without_a_route_cannot_be_stalled(self):
        self.cluster.call("DELETE", f"{NETWORKING}/namespaces/evil/ingresses/all")
        self.wait_served(404, "none.test")
        self.assertEqual(self.stall_streams(lan.OUTSIDE, "none.test"), 0)

    def test_9a_requests_of_a_single_namespace_are_limited(self):
        self.admin("del map routes.map =capacity")
        self.admin("experimental-mode on; set var proc.capacity int(60)")
        self.assertIn(self.stall_streams(lan.OUTSIDE, SITE), range(1, 70))

    def test_9b_memory_of_the_certificates_of_a_namespace_is_limited(self):
        def loaded():
            return self.admin("show ssl crt-list certificates.list").count(".large.test")

        def resident_mib():
            with open(f"/proc/{self.processes()[0]}/statm") as pages:
                return int(pages.read().split()[1]) * os.sysconf("SC_PAGESIZE") >> 20

        hosts = [f"{i}.large.test" for i in range(100)]
        large = ingress.Certificate(self.cluster.dir, *["x"] * 3400)
        self.apply("secrets", large.secret("large"), "evil")
        self.put("large", *({"host": host} for host in hosts), namespace="evil",
                 tls=[{"secretName": "large"}])  # fmt: skip
        self.wait_event("evil", "large", "LargeCertificate")
        wait_for("a certificate is refused", lambda: "their memory limit" in self.node.log())
        for namespace, padding in (("evil", []), ("default", ["x"] * 3400)):
            host = f"{namespace}.more.test"
            certificate = ingress.Certificate(self.cluster.dir, host, *padding)
            self.apply("secrets", certificate.secret("more"), namespace)
            self.put("more", {"host": host}, namespace=namespace, tls=[{"secretName": "more"}])
            self.wait_served(404, host, "/", [certificate])
        self.assertIn(loaded(), range(70, 95))

        before = resident_mib()
        self.cluster.call("DELETE", f"{NETWORKING}/namespaces/evil/ingresses/large")
        wait_for("the certificates are unloaded", lambda: loaded() == 0, HANG_S, 0.1)
        self.put("large", *({"host": host} for host in hosts[:70]), namespace="evil",
                 tls=[{"secretName": "large"}])  # fmt: skip
        wait_for("the certificates are loaded again", lambda: loaded() == 70, HANG_S, 0.1)
        self.assertLess(resident_mib() - before, 24)  # a leak would add about 28 MiB
        self.cluster.call("DELETE", f"{NETWORKING}/namespaces/evil/ingresses/large")

    def report_memory(self, available_mib):
        """Sets the content of the file that replaces /proc/meminfo, without truncating it."""
        path = f"{self.cluster.dir}/meminfo"
        with open(os.open(path, os.O_WRONLY | os.O_CREAT), "w") as file:
            file.write(f"MemTotal: {128 << 10} kB\nMemAvailable: {available_mib << 10:6} kB\n")
        return path

    def wait_replaced(self, pid):
        """Waits until the agent has started a new process and measured its initial memory."""

        def is_tracked():
            opened = lan.sh(f"ls -l /proc/{self.node.agent.process.pid}/fd || true").split()
            return any(f"/proc/{new}" in opened for new in self.processes() if new != pid)

        wait_for("HAProxy is replaced", is_tracked, HANG_S, 0.05)
        self.wait_served("a", SITE)

    def restart_on_small_node(self, threshold):
        self.node.agent.stop()
        (pid,) = self.processes()
        os.kill(pid, signal.SIGKILL)
        lan.sh(f"mount --bind {self.report_memory(120)} /proc/meminfo")
        self.addCleanup(lan.sh, "umount --lazy /proc/meminfo")
        self.node.agent.options[2:] = ["--eviction-hard", threshold]
        self.node.agent.start()
        self.wait_replaced(pid)
        wait_for("no limits apply", lambda: "=requests" not in self.admin("show map routes.map"))

    def overload(self):
        """Stalls handshakes until the agent has made HAProxy the OOM victim. Returns its PID."""
        (pid,) = self.processes()

        def is_victim():
            with open(f"/proc/{pid}/oom_score_adj") as score:
                return int(score.read()) == 1000

        self.assertFalse(is_victim())
        for _ in range(200):
            client = socket.create_connection((self.node.address, 443), HANG_S, (lan.OUTSIDE, 0))
            self.enterContext(client).sendall(ingress.INCOMPLETE_CLIENT_HELLO)
        wait_for("HAProxy has the highest OOM score", is_victim, HANG_S, 0.05)
        return pid

    def test_9c_overloaded_haproxy_is_killed_before_pods_and_then_limits_each_source(self):
        def phase():
            return self.cluster.call("GET", "/api/v1/namespaces/default/pods/db")["status"]["phase"]

        self.restart_on_small_node("memory.available<110Mi")
        script = "head -c 4000000 /dev/zero >/dev/shm/data; sleep 999"
        self.apply("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"},
                            "spec": {"terminationGracePeriodSeconds": 0, "containers": [{
                                "name": "main", "image": "tutti.local/sys:busybox",
                                "command": ["/bin/sh", "-c", script]}]}})  # fmt: skip
        wait_for("the pod runs", lambda: phase() == "Running", HANG_S, 0.1)

        pid = self.overload()
        self.assertEqual(self.request(SITE)["name"], "a")
        self.report_memory(105)
        wait_for("the agent kills HAProxy", lambda: pid not in self.processes(), HANG_S, 0.05)
        self.report_memory(120)
        self.wait_event("default", "n1", "IngressOverloaded")
        self.wait_replaced(pid)
        self.assertEqual(phase(), "Running")

        os.kill(pid := self.overload(), signal.SIGKILL)  # as the kernel would
        self.wait_replaced(pid)
        wait_for("the limits apply", lambda: "=requests 64" in self.admin("show map routes.map"))
        self.wait_event("default", "n1", "IngressSourcesLimited")
        self.assertEqual(self.stall_streams(lan.OUTSIDE, SITE), 64)
        self.assertEqual(sum(self.connect_idle(lan.OUTSIDE) for _ in range(20)), 3)
        with self.node.place.inside():
            self.assertEqual(self.stall_streams(self.node.address, "evil.test"), 64)
            self.assertEqual(sum(self.connect_idle(self.node.address) for _ in range(20)), 3)
        self.assertEqual(self.stall_streams(lan.HUB, SITE), 100)  # a private load balancer
        self.assertTrue(all([self.connect_idle(lan.HUB) for _ in range(20)]))

    def test_9d_overloaded_haproxy_is_killed_without_the_eviction_manager(self):
        self.restart_on_small_node("memory.available<1Mi")
        pid = self.overload()
        self.report_memory(50)
        self.wait_replaced(pid)


if __name__ == "__main__":
    why = skip_reason() or lan.skip_reason() or ingress.skip_reason()
    if why:
        print(f"skipped: {why}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    lan.enter()
    run_tests(__doc__)
