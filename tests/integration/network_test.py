"""Tests the built-in pod network, on nodes that each have a network namespace and a containerd.

The tests run in numeric order, and each leaves the cluster in the state that the next one needs.
"""
import contextlib
import http.client
import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

import lan  # noqa: E402
from cluster import HANG_S, READY_S, SKIP, Cluster, is_suspended, run_tests, wait_for  # noqa: E402
from ctl_test import Ctl  # noqa: E402
from name_server import NameServer  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402

IMAGE = "tutti.local/sys:busybox"
PODS = "/api/v1/namespaces/default/pods"
SERVICES = "/api/v1/namespaces/default/services"
MERGE = {"Content-Type": "application/merge-patch+json"}
SMALL_RANGE = "10.250.0.0/29"  # addresses for five pods
SMALL_CAPACITY = 5
SERVE = "mkdir -p /www; hostname > /www/index.html; exec httpd -f -p 80 -h /www"
# Responds with the pod's name and the client's address, and keeps serving after SIGTERM.
SERVE_PEER = """mkdir -p /www/cgi-bin; cd /www
printf '#!/bin/sh\\necho; echo $(hostname) $REMOTE_ADDR\\n' > cgi-bin/peer; chmod +x cgi-bin/peer
exec httpd -f -p 0.0.0.0:80"""


def pod(name, node, script=SERVE, ports=(), **more):
    main = {
        "name": "main", "image": IMAGE, "imagePullPolicy": "Never",
        "command": ["/bin/sh", "-c", script], "ports": list(ports),
        "resources": {"requests": {"cpu": "5m", "memory": "4Mi"}}, **more,
    }  # fmt: skip
    return {
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}},
        "spec": {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": [main]},
    }  # fmt: skip


def service(name, app, port, **spec):
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"selector": {"app": app}, "ports": [{"port": port, "targetPort": 80}], **spec}}


def peer(address, port, path="/cgi-bin/peer"):
    """Returns the words of the response from a SERVE_PEER pod, or [] if it cannot connect."""
    connection = http.client.HTTPConnection(address, port, timeout=1)
    try:
        connection.connect()
        connection.sock.settimeout(HANG_S)
        connection.request("GET", path)
        return connection.getresponse().read().decode().split()
    except OSError:
        return []
    finally:
        connection.close()


class EchoAddress(BaseHTTPRequestHandler):
    """Responds with the client's source address."""

    def do_GET(self):
        text = self.client_address[0].encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        """Suppresses request logging."""


class NetworkTest(unittest.TestCase):
    """All tests share one cluster."""

    @classmethod
    def setUpClass(cls):
        cls.lan = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(address=lan.HUB))
        cls.ctl = Ctl(cls.cluster, list(cls.cluster.servers.values()))
        small = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n2"},
                 "spec": {"podCIDR": SMALL_RANGE, "podCIDRs": [SMALL_RANGE]}}  # fmt: skip
        cls.apply(small)
        cls.cluster.allow_privileged_pods()
        cls.nodes = cls.enterClassContext(Nodes(cls.cluster, 2, cls.lan))
        for name in cls.nodes:
            cls.ctl.ok("wait", f"node/{name}", "--for=create", f"--timeout={HANG_S}s")
            cls.ctl.ok("wait", f"node/{name}", "--for=condition=Ready", f"--timeout={HANG_S}s")
        outside = ThreadingHTTPServer((lan.OUTSIDE, 80), EchoAddress)
        threading.Thread(target=outside.serve_forever, daemon=True).start()
        cls.addClassCleanup(outside.server_close)
        cls.addClassCleanup(outside.shutdown)
        healthy = {"httpGet": {"path": "/", "port": 80}, "periodSeconds": 1}
        host_port = {"containerPort": 80, "hostPort": 8080}
        cls.apply(pod("web", "n1", ports=[host_port], readinessProbe=healthy),
                  pod("client", "n1", "exec sleep 1000"))  # fmt: skip

    def setUp(self):
        print(f"[{time.monotonic():.0f}] {self.id().rpartition('.')[2]}", flush=True)

    def run(self, result=None):
        failed = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > failed:
            type(self).cluster.keep = True  # prints the log tails

    @classmethod
    def apply(cls, *objects):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        return cls.ctl.ok("apply", "-f", "-", stdin=text)

    def get(self, path):
        with self.cluster.pooled_client() as client:
            answer = client.call("GET", path)
        self.assertEqual(answer.code, 200, answer.text)
        return answer.json

    def wait_ready(self, name):
        def ready():
            found = self.get(f"{PODS}/{name}")
            return found if any(c["type"] == "Ready" and c["status"] == "True"
                                for c in found["status"].get("conditions", [])) else None

        return wait_for(f"pod {name} is ready", ready, 60, 0.05)

    def inside(self, name, *command):
        """Runs a command in a pod's container and returns its output."""
        found = self.get(f"{PODS}/{name}")
        node = self.nodes[found["spec"]["nodeName"]]
        container = found["status"]["containerStatuses"][0]["containerID"].split("//")[1]
        return node.execute(container, *command)

    def fetch(self, name, address):
        return self.inside(name, "wget", "-q", "-O", "-", f"http://{address}/").strip()

    def delete(self, *names):
        for name in names:
            self.ctl.ok("delete", f"pod/{name}", "--wait")

    # ---- one node ----

    def test_01_pod_gets_an_address_from_its_nodes_range(self):
        status = self.wait_ready("web")["status"]  # the probe reached it from the node
        node = self.get("/api/v1/nodes/n1")["spec"]
        self.assertEqual(node["podCIDRs"], [node["podCIDR"]])
        self.assertEqual(status["podIP"].rpartition(".")[0], node["podCIDR"].rpartition(".")[0])
        self.assertEqual(status["podIPs"], [{"ip": status["podIP"]}])
        self.assertEqual(status["hostIP"], self.nodes["n1"].address)

    def test_02_pods_reach_each_other_and_the_outside(self):
        self.wait_ready("client")
        web = self.get(f"{PODS}/web")["status"]["podIP"]
        self.assertEqual(self.fetch("client", web), "web")
        self.assertEqual(self.fetch("client", lan.OUTSIDE), self.nodes["n1"].address)

    def test_03_host_port_routes_to_the_pod(self):
        url = f"http://{self.nodes['n1'].address}:8080/"
        with urllib.request.urlopen(url, timeout=HANG_S) as answer:
            self.assertEqual(answer.read(), b"web\n")
        own = lan.sh("curl -s http://127.0.0.1:8080/", self.nodes["n1"].enter)
        self.assertEqual(own, "web\n", "programs of the node reach it by loopback, too")
        self.assertEqual(self.fetch("web", f"{self.nodes['n1'].address}:8080"), "web")

    def test_03_pod_keeps_its_host_port_after_its_sandbox_dies(self):
        node = self.nodes["n1"]
        self.apply(pod("port", "n1", "trap exit TERM; sleep 1000 & wait",
                       ports=[{"containerPort": 80, "hostPort": 8079}]))  # fmt: skip
        self.wait_ready("port")
        sandbox = 'labels."io.kubernetes.pod.name"==port,labels."io.cri-containerd.kind"==sandbox'
        node.kill_container(node.ctr("containers", "ls", "-q", sandbox).strip())
        wait_for("the container runs in a new sandbox", lambda: self.get(f"{PODS}/port")
                 ["status"]["containerStatuses"][0]["restartCount"])  # fmt: skip
        self.delete("port")

    def test_04_spoofed_source_addresses_are_dropped(self):
        web = self.get(f"{PODS}/web")["status"]["podIP"]
        self.inside("client", "true")
        links = lan.sh("nft list ruleset", self.nodes["n1"].enter)
        self.assertIn("fib saddr . iif oif missing drop", links)
        self.assertIn(web, links)

    def test_05_pods_keep_their_network_across_an_agent_restart(self):
        node = self.nodes["n1"]
        before = self.get(f"{PODS}/web")["status"]["podIP"]
        node.agent.kill()
        self.assertEqual(self.fetch("client", before), "web")
        node.agent.start()
        self.apply(pod("late", "n1"))
        late = self.wait_ready("late")["status"]["podIP"]
        self.assertEqual(self.get(f"{PODS}/web")["status"]["podIP"], before)
        self.assertNotIn(late, (before, self.get(f"{PODS}/client")["status"]["podIP"]))
        self.assertEqual(self.fetch("late", before), "web")
        self.delete("late")
        wait_for("the route to the pod is gone",
                 lambda: f"{late} " not in lan.sh("ip route", node.enter))

    def test_05_fragment_filters_are_added_after_an_upgrade_or_reported(self):
        node = self.nodes["n1"]
        # The links of deleted pods can still be listed, and disappear at any time.
        addresses = [self.get(f"{PODS}/{name}")["status"]["podIP"] for name in ("web", "client")]
        links = [re.search(r"dev (tutti\w+)", lan.sh(f"ip route show {address}", node.enter))[1]
                 for address in addresses]  # fmt: skip
        node.agent.kill()
        for link in links:
            lan.sh(f"tc qdisc delete dev {link} clsact", node.enter)
        # A filter for another protocol with the same priority makes the kernel reject the agent's.
        lan.sh(f"""tc qdisc add dev {links[0]} clsact
            tc filter add dev {links[0]} ingress prio 1 protocol arp bpf bytecode '1,6 0 0 0'""",
               node.enter)  # fmt: skip
        node.agent.start()
        wait_for("an Event reports the failure", lambda: "cls_bpf" in str(
            self.get("/api/v1/events?fieldSelector=reason%3DNetworkDrift")))  # fmt: skip
        self.assertIn("bpf", lan.sh(f"tc filter show dev {links[1]} ingress", node.enter))
        lan.sh(f"tc qdisc delete dev {links[1]} clsact; ip link set lo alias x", node.enter)
        wait_for("another resync",
                 lambda: "bpf" in lan.sh(f"tc filter show dev {links[1]} ingress", node.enter))
        lan.sh(f"tc qdisc delete dev {links[0]} clsact", node.enter)
        self.assertEqual(node.log().count("fragment filter;"), 1)
        self.assertNotIn("has drifted", node.log())

    def test_06_exhausted_range_is_reported_and_freed_addresses_are_reused(self):
        names = [f"small-{i}" for i in range(SMALL_CAPACITY + 1)]
        self.apply(*(pod(name, "n2", "exec sleep 1000") for name in names))

        def addresses():
            found = [self.get(f"{PODS}/{name}")["status"].get("podIP") for name in names]
            return found if sum(map(bool, found)) == SMALL_CAPACITY else None

        found = wait_for("all addresses are taken", addresses, 40, 0.1)
        self.assertEqual(len(set(found)), SMALL_CAPACITY + 1)
        left = names[found.index(None)]
        wait_for("an Event reports it", lambda: "no free address in the node's pod CIDR" in
                 self.ctl.ok("events", f"pod/{left}"), 20, 0.2)  # fmt: skip
        # Policies accept the packets of a tracked flow, so the new pod must not inherit one.
        node, reused = self.nodes["n2"], found[found.index(None) - 1]
        lan.sh("nft 'add table ip flows; add chain ip flows new { type filter hook output priority"
               " 0; }; add rule ip flows new udp dport 9 ct mark 0 counter ct mark set 1'",
               node.enter)  # fmt: skip
        self.addCleanup(lan.sh, "nft delete table ip flows", node.enter)
        with node.place.inside():
            flow = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        flow.sendto(b"", (reused, 9))
        self.delete(names[found.index(None) - 1])
        self.wait_ready(left)
        flow.sendto(b"", (reused, 9))
        self.assertIn("counter packets 2 ", lan.sh("nft list table ip flows", node.enter))

    # ---- services ----

    def pages(self, name, address, count=12):
        """Requests `address` from a pod `count` times and returns the set of responses. The first
        failed request adds "failed" and ends the series.
        """
        fetch = f"timeout {READY_S} wget -q -O - http://{address}/ || {{ echo failed; break; }}"
        script = f"for i in $(seq {count}); do {fetch}; done"
        return set(self.inside(name, "sh", "-c", script).split())

    def test_10_service_routes_to_ready_pods_on_all_nodes(self):
        self.delete(*(p["metadata"]["name"] for p in self.get(
            f"{PODS}?fieldSelector=spec.nodeName%3Dn2")["items"]))  # fmt: skip
        healthy = {"exec": {"command": ["test", "!", "-e", "/tmp/sick"]}, "periodSeconds": 1,
                   "failureThreshold": 1, "timeoutSeconds": READY_S}  # fmt: skip
        both = [pod("front-1", "n1", readinessProbe=healthy),
                pod("front-2", "n2", readinessProbe=healthy)]  # fmt: skip
        for one in both:
            one["metadata"]["labels"] = {"app": "front"}
        self.apply(service("front", "front", 8000, type="NodePort"), *both)
        spec = self.get("/api/v1/namespaces/default/services/front")["spec"]
        self.assertEqual(spec["clusterIPs"], [spec["clusterIP"]])
        self.wait_ready("front-1")
        self.wait_ready("front-2")
        address = f"{spec['clusterIP']}:8000"
        wait_for("both answer", lambda: self.pages("client", address) == {"front-1", "front-2"})
        # A pod also reaches itself. Endpoints are chosen at random, so a short series can miss one.
        self.assertEqual(self.pages("front-1", address, 32), {"front-1", "front-2"})
        port = spec["ports"][0]["nodePort"]
        for node in self.nodes.values():  # each node applies the Service when it sees it
            wait_for(f"{node.name} leads there", lambda n=node: self.asked(n.enter, address))
            wait_for(f"{node.name} has the port", lambda n=node: {
                self.asked([], f"{n.address}:{port}") for _ in range(12)} == {"front-1", "front-2"})

    @staticmethod
    def asked(enter, address):
        """Returns the page at `address` as fetched from outside any pod, or "" on failure."""
        fetch = f"busybox timeout 5 busybox wget -q -O - http://{address}/ || true"
        return lan.sh(fetch, enter).strip()

    def test_11_a_pod_that_is_not_ready_gets_no_connections(self):
        address = self.get("/api/v1/namespaces/default/services/front")["spec"]["clusterIP"]
        self.inside("front-2", "touch", "/tmp/sick")
        wait_for("only one answers",
                 lambda: self.pages("client", f"{address}:8000") == {"front-1"}, 30, 0.2)
        self.delete("front-1")
        wait_for("connections are refused", lambda: self.refused("client", f"{address}:8000"))

    def refused(self, name, address):
        script = f"timeout 5 wget -O /dev/null http://{address}/ 2>&1 | grep -c refused || true"
        return self.inside(name, "sh", "-c", script).strip() == "1"

    def test_12_addresses_and_ports_are_allocated_once(self):
        taken = self.get("/api/v1/namespaces/default/services/front")["spec"]
        port = {"port": 80, "nodePort": taken["ports"][0]["nodePort"]}
        for wrong, reason in (({"clusterIP": taken["clusterIP"], "ports": [{"port": 80}]},
                               "already allocated"),
                              ({"clusterIP": "10.200.0.1", "ports": [{"port": 80}]},
                               "not in the valid range"),
                              ({"type": "NodePort", "ports": [port]},
                               "already allocated")):  # fmt: skip
            with self.cluster.client() as client:
                answer = client.call("POST", "/api/v1/namespaces/default/services", {
                    "apiVersion": "v1", "kind": "Service", "metadata": {"name": "second"},
                    "spec": wrong})  # fmt: skip
            self.assertEqual(answer.code, 422, answer.text)
            self.assertIn(reason, answer.json["message"])
        ports = [{"name": name.lower(), "port": 53, "protocol": name} for name in ("TCP", "UDP")]
        for more, count in (({"type": "NodePort"}, 1),
                            ({"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False}, 0)):
            both = self.cluster.call("POST", f"{SERVICES}?dryRun=All",
                                     service("both", "web", 53, ports=ports, **more), codes=(201,))
            numbers = {p["nodePort"] for p in both["spec"]["ports"] if "nodePort" in p}
            self.assertEqual(len(numbers), count)

    # ---- DNS ----

    def test_13_pods_find_services_by_name(self):
        port = [{"port": 80}]
        plain = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "www"},
                 "spec": {"selector": {"app": "web"}, "ports": port}}  # fmt: skip
        headless = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "each"},
                    "spec": {"selector": {"app": "web"}, "clusterIP": "None",
                             "ports": port}}  # fmt: skip
        alias = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "alias"},
                 "spec": {"type": "ExternalName",
                          "externalName": "www.default.svc.cluster.local"}}  # fmt: skip
        self.apply(plain, headless, alias)
        web = self.get(f"{PODS}/web")["status"]["podIP"]
        service = self.get("/api/v1/namespaces/default/services/www")["spec"]["clusterIP"]
        for name, address in (("www.default.svc", service), ("each.default.svc", web),
                              ("alias.default.svc", "www.default.svc.cluster.local"),
                              (f"{web.replace('.', '-')}.default.pod", web)):  # fmt: skip
            wait_for(f"{name} stands for {address}", lambda n=name, a=address:
                     a in self.lookup(f"{n}.cluster.local"), 30, 0.2)  # fmt: skip
        self.assertIn(f"PING alias ({service})", self.inside(
            "client", "sh", "-c", "ping -c 1 -W 1 alias || true"))  # through the search path
        self.assertIn("NXDOMAIN", self.lookup("absent.default.svc.cluster.local"))
        wait_for("the Service is routed", lambda: self.pages("client", service, 1) == {"web"})
        resolv_conf = self.inside("client", "cat", "/etc/resolv.conf")
        self.assertIn("nameserver 10.96.0.10\n", resolv_conf)
        self.assertRegex(resolv_conf,
                         "search default.svc.cluster.local svc.cluster.local cluster.local")

    def lookup(self, name):
        """Returns the output of nslookup in the client pod, even if the name does not exist."""
        return self.inside("client", "sh", "-c", f"nslookup {name} 2>&1 || true")

    def test_14_the_servers_are_reached_by_name(self):
        self.assertIn("10.96.0.1\n", self.lookup("kubernetes.default.svc.cluster.local"))
        script = "echo | nc -w 5 10.96.0.1 443 >/dev/null && echo connected"
        self.assertEqual(self.inside("client", "sh", "-c", script), "connected\n")

    def test_15_external_names_use_the_nodes_resolver(self):
        with open("/etc/resolv.conf", encoding="utf-8") as handle:
            servers = [line.split()[1] for line in handle if line.startswith("nameserver")]
        address = next((s for s in servers if s.count(".") == 3), "127.")
        if address.startswith("127."):
            self.skipTest("the host uses a loopback resolver")
        lan.sh(f"ip address add {address}/32 dev lo")
        with NameServer(address):
            self.assertIn(NameServer.ANSWER, self.lookup("elsewhere.example"))
            script = f"import sys; sys.path.insert(0, '{HERE}'); import name_server as t;" \
                     "print(t.ask_over_tcp('10.96.0.10', 'elsewhere.example'))"  # fmt: skip
            output = subprocess.check_output(
                [*self.nodes["n1"].enter, sys.executable, "-c", script], text=True, timeout=HANG_S)
            self.assertIn(NameServer.ANSWER, output)

    # ---- policies ----

    @staticmethod
    def policy(name, spec):
        return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
                "metadata": {"name": name}, "spec": spec}  # fmt: skip

    def reaches(self, name, address, timeout_s=1):
        """Reports whether a pod can fetch a page. A blocked connection takes `timeout_s`."""
        fetch = f"timeout {timeout_s} wget -q -O /dev/null http://{address}/ && echo yes || true"
        return self.inside(name, "sh", "-c", fetch) == "yes\n"

    def test_16_policy_admits_only_selected_peers_and_the_node(self):
        web = self.wait_ready("web")["status"]["podIP"]
        self.wait_ready("client")
        self.assertTrue(self.reaches("client", web, READY_S))
        request = "until [ -e /tmp/go ]; do sleep 0.1; done; printf 'GET / HTTP/1.0\\r\\n\\r\\n'"
        self.inside("client", "sh", "-c", f"({request}) | nc {web} 80 >/tmp/answer 2>&1 &")
        wait_for("a connection is open", lambda: re.search(f"{web}:80 +ESTABLISHED", self.inside(
            "client", "netstat", "-tn")), 10, 0.1)  # fmt: skip
        friends = {"from": [{"podSelector": {"matchLabels": {"app": "friend"}}}],
                   "ports": [{"port": 80}]}  # fmt: skip
        self.apply(self.policy("friends", {"podSelector": {"matchLabels": {"app": "web"}},
                                           "ingress": [friends]}))  # fmt: skip
        wait_for("the policy holds", lambda: not self.reaches("client", web), 10, 0.1)
        self.inside("client", "touch", "/tmp/go")
        wait_for("the open connection goes on",
                 lambda: "200 OK" in self.inside("client", "cat", "/tmp/answer"), 10, 0.1)
        page = lan.sh(f"busybox wget -q -O - http://{web}/", self.nodes["n1"].enter)
        self.assertEqual(page, "web\n")
        self.apply(pod("friend", "n2"))
        self.wait_ready("friend")
        wait_for("a friend on another node is let in", lambda: self.reaches("friend", web), 10, 0.1)

    def watch_rules(self, node):
        """Monitors a node's nftables changes. Returns a function that reads those seen so far."""
        changes = tempfile.NamedTemporaryFile("r", encoding="utf-8")  # closed by the cleanup
        self.addCleanup(changes.close)
        with open(changes.name, "w", encoding="utf-8") as out:
            monitor = subprocess.Popen([*node.enter, "stdbuf", "-oL", "nft", "monitor"], stdout=out)
        self.addCleanup(monitor.wait)
        self.addCleanup(monitor.terminate)

        def read():
            changes.seek(0)
            return changes.read()

        probe = "nft add table ip probe; nft delete table ip probe"
        wait_for("rule changes are seen", lambda: lan.sh(probe, node.enter) or read(), 10, 0.05)
        return read

    def test_17_pod_is_isolated_from_the_start(self):
        friend = self.get(f"{PODS}/friend")["status"]["podIP"]
        block = {"cidr": "0.0.0.0/0", "except": [f"{lan.OUTSIDE}/32"]}
        self.apply(self.policy("jail", {
            "podSelector": {"matchLabels": {"app": "jail"}}, "policyTypes": ["Egress"],
            "egress": [{"to": [{"ipBlock": block}]}]}))  # fmt: skip
        wait_for("the policy is resolved", lambda: "jail" in self.ctl.ok(
            "get", "networkisolations/policies", "-o", "json"), 10, 0.05)  # fmt: skip
        changes = self.watch_rules(self.nodes["n1"])
        self.apply(pod("jail", "n1"))
        chain = f" leaving-{self.wait_ready('jail')['status']['podIP']} "
        wait_for("allowed egress works", lambda: self.reaches("jail", friend), 10, 0.1)
        self.assertFalse(self.reaches("jail", lan.OUTSIDE))

        def added():
            lines = changes().split("\n")[:-1]  # complete lines only
            found = [line for line in lines if "add rule" in line and chain in line]
            return len(found) >= 2 and found

        rules = wait_for("the monitor reports the pod's rules", added)
        # before the policies that select it are known
        self.assertTrue(rules[0].endswith(" drop"), rules)
        self.assertIn(" jump ", rules[1])
        self.ctl.ok("delete", "networkpolicies/friends", "networkpolicies/jail")
        web = self.get(f"{PODS}/web")["status"]["podIP"]
        wait_for("all is open again", lambda: self.reaches("client", web), 10, 0.1)
        self.assertTrue(self.reaches("jail", lan.OUTSIDE, READY_S))
        self.delete("jail", "friend")

    def test_18_containers_get_service_environment_variables(self):
        unlinked = pod("unlinked", "n1", "exec sleep 1000")
        unlinked["spec"]["enableServiceLinks"] = False
        self.apply(pod("linked", "n1", "exec sleep 1000"), unlinked)
        self.wait_ready("linked")
        address = self.get("/api/v1/namespaces/default/services/www")["spec"]["clusterIP"]
        lines = self.inside("linked", "env").splitlines()
        for line in (f"WWW_SERVICE_HOST={address}", "WWW_SERVICE_PORT=80",
                     f"WWW_PORT_80_TCP=tcp://{address}:80", "KUBERNETES_SERVICE_HOST=10.96.0.1"):
            self.assertIn(line, lines)
        self.wait_ready("unlinked")
        text = self.inside("unlinked", "env")
        self.assertIn("KUBERNETES_PORT_443_TCP_ADDR=10.96.0.1\n", text)
        self.assertNotIn("WWW_", text)
        self.delete("linked", "unlinked")

    def test_19_pod_is_terminated_only_after_routing_to_it_stops(self):
        out = f"{self.cluster.dir}/out"
        os.mkdir(out)
        on_term = ("for i in $(seq 12); do wget -q -O - http://$LAST_SERVICE_HOST/;"
                   "done >/out/new 2>&1;"
                   "mv /out/new /out/answer; exit 0")  # fmt: skip
        serve = (f"trap '{on_term}' TERM; mkdir -p /www; hostname > /www/index.html;"
                 "httpd -p 80 -h /www; while true; do sleep 0.1; done")  # fmt: skip
        last = pod("last", "n1", serve, volumeMounts=[{"name": "out", "mountPath": "/out"}],
                   readinessProbe={"tcpSocket": {"port": 80}, "periodSeconds": 1})  # fmt: skip
        last["spec"] |= {"terminationGracePeriodSeconds": 30,
                         "volumes": [{"name": "out", "hostPath": {"path": out}}]}  # fmt: skip
        self.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "last"},
                    "spec": {"selector": {"app": "last"}, "ports": [{"port": 80}]}})  # fmt: skip
        address = self.get("/api/v1/namespaces/default/services/last")["spec"]["clusterIP"]
        node = self.nodes["n1"]
        wait_for("the node knows it",
                 lambda: address in self.lookup("last.default.svc.cluster.local"), 20, 0.1)
        self.apply(last)
        wait_for("it serves", lambda: self.asked(node.enter, address) == "last", 20, 0.1)
        heir = pod("heir", "n1")
        heir["metadata"]["labels"] = {"app": "last"}
        self.apply(heir)
        wait_for("both serve", lambda: self.asked(node.enter, address) == "heir")
        self.delete("last")
        with open(f"{out}/answer", encoding="utf-8") as handle:
            self.assertEqual(set(handle.read().split()), {"heir"}, "SIGTERM came too early")
        self.delete("heir")

    # ---- traffic from outside ----

    def patch(self, path, body, **more):
        return self.cluster.call("PATCH", path, body, MERGE, **more)

    def wait_balancer(self, name, reason, addresses):
        def is_assigned():
            status = self.get(f"{SERVICES}/{name}")["status"]
            return ([c["reason"] for c in status.get("conditions", [])] == [reason] and
                    [i["ip"] for i in status["loadBalancer"].get("ingress", [])] == addresses)

        wait_for(f"{name} has {reason} and {addresses}", is_assigned)

    @staticmethod
    def wait_pods(address, port, *names):
        wait_for(f"{address}:{port} leads to {names}", lambda: {
            "".join(peer(address, port)[:1]) for _ in range(8)} == set(names))

    def test_30_load_balancer_is_served_on_the_nodes(self):
        n1, n2 = (node.address for node in self.nodes.values())
        pods = [pod("edge-1", "n1", SERVE_PEER), pod("edge-2", "n2", SERVE_PEER)]
        for one in pods:
            one["metadata"]["labels"] = {"app": "edge", "name": one["metadata"]["name"]}
            one["spec"]["terminationGracePeriodSeconds"] = 600
        self.apply(*pods, service("edge", "edge", 443, type="LoadBalancer"))
        self.wait_balancer("edge", "NodeAddresses", [n1, n2])
        self.wait_pods(n1, 443, "edge-1", "edge-2")
        self.wait_pods(n2, 443, "edge-1", "edge-2")
        self.apply(service("rival", "web", 443, type="LoadBalancer"))
        self.wait_balancer("rival", "PortUnavailable", [])
        self.ctl.ok("delete", "service/rival")

    def test_31_process_of_a_node_keeps_its_port(self):
        n1, n2 = self.nodes.values()
        with n2.place.inside():
            server = ThreadingHTTPServer(("", 6000), EchoAddress)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.apply(service("thief", "edge", 6000, type="LoadBalancer"))
        self.wait_pods(n1.address, 6000, "edge-1", "edge-2")
        wait_for("n2 reports the conflict", lambda: "a process listens on it" in n2.log())
        self.wait_pods(n2.address, 6000, lan.HUB)
        wait_for("n1 does not intercept it",
                 lambda: self.asked(n1.enter, f"{n2.address}:6000") == n1.address)
        self.ctl.ok("delete", "service/thief")

    def test_32_local_policies_use_the_nodes_own_pods(self):
        n1, n2 = self.nodes.values()
        spec = self.patch(f"{SERVICES}/edge", {"spec": {
            "externalTrafficPolicy": "Local", "internalTrafficPolicy": "Local"}})["spec"]
        for node, name in ((n1, "edge-1"), (n2, "edge-2")):
            self.wait_pods(node.address, 443, name)
            wait_for("the node is healthy", lambda n=node: '"localEndpoints":1' in "".join(
                peer(n.address, spec["healthCheckNodePort"])))
            self.assertEqual(wait_for("a pod responds", lambda n=node: peer(n.address, 443)),
                             [name, lan.HUB])
            with node.place.inside():
                self.wait_pods(spec["clusterIP"], 443, name)
        self.patch(f"{SERVICES}/edge", {"spec": {"selector": {"name": "edge-2"}}})
        self.wait_balancer("edge", "NodeAddresses", [n2.address])
        wait_for("n1 is unhealthy", lambda: '"localEndpoints":0' in "".join(
            peer(n1.address, spec["healthCheckNodePort"])))
        wait_for("n1 drops the traffic", lambda: not peer(n1.address, 443))
        spec = self.patch(f"{SERVICES}/edge", {"spec": {"type": "ClusterIP"}})["spec"]
        self.assertFalse({"healthCheckNodePort", "externalTrafficPolicy"} & set(spec))
        wait_for("the status is empty",
                 lambda: self.get(f"{SERVICES}/edge")["status"] == {"loadBalancer": {}})

    def test_33_tenant_needs_permission_for_external_ips_and_low_ports(self):
        address, n1 = "198.51.100.7", self.nodes["n1"].address
        tenant = {"Impersonate-User": "tenant"}
        self.apply({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                    "metadata": {"name": "tenant"},
                    "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole",
                                "name": "cluster-admin"},
                    "subjects": [{"kind": "User", "name": "tenant"}]})  # fmt: skip
        claim = service("claim", "edge", 22, type="LoadBalancer")
        claim["metadata"]["annotations"] = {"tutti.dev/authorized-addresses": f"nodes:22,{address}"}
        self.cluster.call("POST", SERVICES, claim, tenant, codes=(201,))
        self.wait_balancer("claim", "PortNotAuthorized", [])
        external = {"spec": {"externalIPs": [address]}}
        denied = self.cluster.call("PATCH", f"{SERVICES}/claim", external, MERGE | tenant,
                                   codes=(403,))
        self.assertIn("externalips.network.tutti.dev", denied["message"])
        self.patch(f"{SERVICES}/claim", external)
        edited = self.cluster.call("PATCH", f"{SERVICES}/claim",
                                   {"metadata": {"annotations": None}}, MERGE | tenant)
        self.assertEqual(edited["metadata"]["annotations"],
                         {"tutti.dev/authorized-addresses": address})
        lan.sh(f"ip route add {address} via {n1}")
        self.wait_pods(address, 22, "edge-1", "edge-2")
        self.assertEqual(peer(n1, 22), [])
        self.patch(f"{SERVICES}/claim", {"metadata": claim["metadata"]})
        self.wait_pods(n1, 22, "edge-1", "edge-2")
        self.ctl.ok("delete", "service/claim")

    def test_34_pool_address_is_announced_and_moves_to_another_node(self):
        address = "10.200.0.100"
        self.apply({"apiVersion": "network.tutti.dev/v1", "kind": "AddressPool",
                    "metadata": {"name": "lan"},
                    "spec": {"addresses": [self.nodes["n1"].address, address]}},
                   service("pooled", "edge", 80, type="LoadBalancer",
                           externalTrafficPolicy="Local"))  # fmt: skip
        self.wait_balancer("pooled", "AddressPool", [address])
        self.assertIn(address, self.ctl.ok("get", "addresspools"))
        for name in ("edge-1", "edge-2", "edge-1"):
            self.patch(f"{SERVICES}/pooled", {"spec": {"selector": {"name": name}}})
            wait_for(f"{name} responds", lambda n=name: peer(address, 80) == [n, lan.HUB])
        self.patch(f"{SERVICES}/pooled", {"spec": {"loadBalancerSourceRanges": ["192.0.2.0/24"]}})
        wait_for("other clients are denied", lambda: not peer(address, 80))
        self.patch(f"{SERVICES}/pooled", {"spec": {"loadBalancerSourceRanges": [f"{lan.HUB}/32"]}})
        self.wait_pods(address, 80, "edge-1")
        self.apply(service("next", "edge", 80, type="LoadBalancer"))
        self.wait_balancer("next", "PoolExhausted", [])
        self.ctl.ok("delete", "service/pooled")
        self.wait_balancer("next", "AddressPool", [address])
        self.wait_pods(address, 80, "edge-1", "edge-2")

    def test_34_tenant_cannot_attract_or_block_arp_requests(self):
        def dedicate(node, namespace):
            labels = {"tutti.dev/dedicated-namespace": namespace}
            self.patch(f"/api/v1/nodes/{node}", {"metadata": {"labels": labels}})

        address = "10.200.0.100"
        for own, foreign in (("n2", "n1"), ("n1", "n2")):
            mac = lan.sh("ip -brief link show eth0", self.nodes[own].enter).split()[2]
            dedicate(own, "default")
            dedicate(foreign, "tenant")
            self.addCleanup(dedicate, own, None)
            wait_for(f"{own} announces the address", lambda m=mac: m == lan.read_arp_reply(
                lan.send_arp_requests("hub", address), address, 0.2))
        node, status = self.nodes["n1"], self.get(f"{PODS}/edge-1")["status"]
        pid = node.tasks()[status["containerStatuses"][0]["containerID"].split("//")[1]]
        node.agent.process.send_signal(signal.SIGSTOP)  # the agent's socket buffer can now fill
        self.addCleanup(node.agent.process.send_signal, signal.SIGCONT)
        wait_for("the agent is suspended", lambda: is_suspended(node.agent.process.pid))
        with lan.Place("edge-1", "", ["nsenter", f"--net=/proc/{pid}/ns/net"]).inside():
            lan.send_arp_requests("eth0", address, 20000).close()
        request = lan.send_arp_requests("hub", address)
        node.agent.process.send_signal(signal.SIGCONT)
        self.assertEqual(lan.read_arp_reply(request, address, READY_S), mac)

    def test_35_session_affinity_lasts_until_its_timeout(self):
        self.apply(service("sticky", "edge", 80, sessionAffinity="ClientIP"))
        address = self.get(f"{SERVICES}/sticky")["spec"]["clusterIP"]
        node = self.nodes["n1"]
        with node.place.inside():
            first = wait_for("a pod responds", lambda: peer(address, 80))[0]
            self.assertEqual({word for _ in range(16) for word in peer(address, 80)[:1]}, {first})
        self.patch(f"{SERVICES}/sticky",
                   {"spec": {"sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 1}}}})
        wait_for("the timeout changes",
                 lambda: "timeout 1s" in lan.sh("nft list ruleset", node.enter))
        with node.place.inside():
            wait_for("a pod responds", lambda: peer(address, 80))
        wait_for("the node forgets the client", lambda: "expires" not in lan.sh(
            "nft list ruleset", node.enter), step_s=0.3)

    def test_36_udp_flow_moves_when_its_endpoint_is_removed(self):
        def udp_socket():
            return self.enterContext(socket.socket(type=socket.SOCK_DGRAM))

        def arrives(server):
            with contextlib.suppress(OSError):  # refused until the node has the rules
                client.send(b"x")
            return select.select([server], [], [], 0.05)[0]

        self.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "udp"},
                    "spec": {"ports": [{"port": 53, "protocol": "UDP"}]}})  # fmt: skip
        with self.nodes["n1"].place.inside():
            client = udp_socket()
        client.connect((self.get(f"{SERVICES}/udp")["spec"]["clusterIP"], 53))
        for server in (udp_socket(), udp_socket()):
            server.bind((lan.OUTSIDE, 0))
            self.apply({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "udp"},
                        "subsets": [{"addresses": [{"ip": lan.OUTSIDE}], "ports": [
                            {"port": server.getsockname()[1], "protocol": "UDP"}]}]})  # fmt: skip
            wait_for("the same socket reaches the endpoint", lambda s=server: arrives(s))

    def test_37_terminating_pods_serve_only_if_no_pod_is_ready(self):
        address = "10.200.0.100"
        self.cluster.call("DELETE", f"{PODS}/edge-1")
        self.wait_pods(address, 80, "edge-2")
        self.cluster.call("DELETE", f"{PODS}/edge-2")
        self.wait_pods(address, 80, "edge-1", "edge-2")
        for name in ("edge-1", "edge-2"):
            self.cluster.call("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
        wait_for("no pod responds", lambda: not peer(address, 80))

    def test_40_removed_network_state_is_restored(self):
        node = self.nodes["n1"]
        self.assertNotIn("has drifted", node.log())

        def state():
            script = """ip route; ip neigh show nud permanent; bridge fdb | grep dst
                ip -4 -o address; nft list tables; cd /proc/sys/net/ipv4
                grep . ip_forward conf/tutti*/arp_filter"""
            return sorted(lan.sh(f"({script}) || true", node.enter).splitlines())

        before = state()
        lan.sh("""nft flush ruleset; ip link delete vxlan-tutti; ip address flush lo scope global
            cd /proc/sys/net/ipv4/conf; echo 0 > ../ip_forward
            for l in tutti*; do echo 0 > $l/arp_filter; ip link set $l down; done""", node.enter)
        wait_for("the state is restored", lambda: state() == before)
        self.assertEqual(peer(node.address, 8080, "/"), ["web"])
        wait_for("an Event reports it",
                 lambda: "Restoring" in str(
                     self.get("/api/v1/events?fieldSelector=reason%3DNetworkDrift")))

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_41_agent_serves_dns_without_the_api_or_the_runtime(self):
        node, servers = self.nodes["n1"], self.cluster.servers.values()

        def resolves(name, address):
            lookup = f"busybox nslookup -type=a {name}.default.svc.cluster.local 10.96.0.10"
            return f"{address}\n" in lan.sh(f"timeout 0.5 {lookup} || true", node.enter)

        front = self.get(f"{SERVICES}/front")["spec"]["clusterIP"]
        node.agent.kill()
        self.apply(service("new", "web", 80))
        new = self.get(f"{SERVICES}/new")["spec"]["clusterIP"]
        node.kill_containerd()
        self.addCleanup(node.start_containerd)
        for server in servers:
            server.process.send_signal(signal.SIGSTOP)
        try:
            node.agent.start()
            wait_for("the checkpoint is served", lambda: resolves("front", front))
        finally:
            for server in servers:
                server.process.send_signal(signal.SIGCONT)
        wait_for("the current Services are served", lambda: resolves("new", new))

    # ---- two nodes ----

    def test_07_pods_of_two_nodes_reach_each_other(self):
        here = self.get(f"{PODS}/web")["status"]["podIP"]
        pods = self.get(f"{PODS}?fieldSelector=spec.nodeName%3Dn2")["items"]
        far = next(p for p in pods if p["status"].get("podIP"))
        self.wait_ready(far["metadata"]["name"])  # the address is reported before the container
        self.assertEqual(self.fetch(far["metadata"]["name"], here), "web")
        self.inside("client", "ping", "-c", "1", "-W", "10", far["status"]["podIP"])
        page = lan.sh(f"busybox wget -q -O - http://{here}/", self.nodes["n2"].enter)
        self.assertEqual(page, "web\n")

    def test_08_packets_for_pods_come_from_nodes_only(self):
        rules = lan.sh("nft list ruleset", self.nodes["n1"].enter)
        self.assertIn("ip saddr != @nodes drop", rules)
        self.assertIn(self.nodes["n2"].address, rules)
        self.assertIn(SMALL_RANGE, rules)

    def test_20_cluster_dns_serves_only_pods(self):
        lan.sh(f"ip route add 10.96.0.10/32 via {self.nodes['n1'].address}")
        with self.assertRaises(OSError):
            socket.create_connection(("10.96.0.10", 53), 5).close()
        self.assertIn("10.96.0.1\n", self.lookup("kubernetes.default.svc.cluster.local"))

    def test_09_node_with_a_duplicate_pod_cidr_gets_no_traffic(self):
        stolen = self.get("/api/v1/nodes/n1")["spec"]["podCIDR"]
        self.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "liar"},
                    "spec": {"podCIDR": stolen}})  # fmt: skip
        address = {"status": {"addresses": [{"type": "InternalIP", "address": "10.200.0.77"}]}}
        with self.cluster.client() as client:
            answer = client.call("PATCH", "/api/v1/nodes/liar/status", address,
                                 {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        self.assertEqual(answer.code, 200, answer.text)
        n2 = self.nodes["n2"]
        wait_for("n2 logs the conflict", lambda: "conflicts with another node" in n2.log())
        self.assertNotIn("10.200.0.77", lan.sh("bridge fdb; nft list ruleset", n2.enter))
        self.assertIn(stolen, lan.sh("ip route", n2.enter))


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
