#!/usr/bin/env python3
"""Tests a site agent whose proxies respond with 404, or with 200 and no object, in place of its hub
or its local API server.

Usage: site_faults_test.py [unittest arguments]
"""
import contextlib
import re
import signal
import socket
import subprocess

from cluster import HANG_S, Cluster, free_ports, run_tests, wait_for
from link import url
from site_join_test import MERGE, SITES, SiteCase, cluster_id, read, write

PLACEMENTS = "/apis/site.tutti.dev/v1/namespaces/shop/placements"
FAULTS = {"404": "status 404 content-type text/plain string '404 page not found'",
          "empty": "status 200", "json": "status 200 content-type application/json string {}"}
CONFIG = """
global
  stats socket {base}.sock level admin
  log stdout format raw local0
defaults
  mode http
  timeout connect 60s
  timeout client 600s
  timeout server 600s
listen api
  bind 127.0.0.1:{port} ssl crt {base}-server.pem alpn h2
  server api 127.0.0.1:{target} ssl verify none alpn h2 crt {base}-client.pem
  log global
  log-format %[var(txn.fault)]
  http-request set-var(txn.fault) path,map_reg({base}.map)
"""


class Proxy:
    """An HAProxy that presents a server's certificate, and authenticates with `client`.crt."""

    def __init__(self, case, cluster, client):
        self.base, (port,) = f"{cluster.dir}/proxy", free_ports(1)
        self.url = f"https://127.0.0.1:{port}"
        for name, path in ("server", f"{cluster.pki}/s1"), ("client", client):
            write(f"{self.base}-{name}.pem", read(f"{path}.crt") + read(f"{path}.key"))
        rules = [f"  http-request return {response} if {{ var(txn.fault) -m str {name} }}\n"
                 for name, response in FAULTS.items()]  # fmt: skip
        write(f"{self.base}.map", "")
        write(f"{self.base}.cfg", CONFIG.format(
            base=self.base, port=port, target=cluster.first[0].api_port) + "".join(rules))
        with open(f"{self.base}.log", "wb") as log:
            process = subprocess.Popen(["haproxy", "-db", "-f", f"{self.base}.cfg"], stdout=log)
        case.addCleanup(process.wait, HANG_S)
        case.addCleanup(process.kill)
        wait_for("the proxy", lambda: case.assertIsNone(process.poll()) or self.is_up())

    def command(self, text):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"{self.base}.sock")
            connection.sendall(f"{text}\n".encode())
            return connection.recv(4096)

    def is_up(self):
        with contextlib.suppress(OSError):
            return self.command("show info")
        return False

    @contextlib.contextmanager
    def inject(self, fault, pattern):
        """Responds to paths that match `pattern`. Yields a function that counts those responses."""
        before = read(f"{self.base}.log").split().count(fault)
        self.command(f"add map {self.base}.map {pattern} {fault}")
        try:
            yield lambda: read(f"{self.base}.log").split().count(fault) - before
        finally:
            self.command(f"clear map {self.base}.map")


class Faults(SiteCase):
    name = "shop-7"
    deliveries = f"/apis/site.tutti.dev/v1/namespaces/site-{name}/deliveries"

    def setUp(self):
        self.hub = self.enterContext(Cluster(count=1))
        self.site = self.enterContext(Cluster(count=1))
        self.kubeconfig, self.out = f"{self.site.dir}/admin.kubeconfig", f"{self.site.dir}/agent"
        self.must_join("--namespaces", "shop", "--out", self.out)
        self.local = Proxy(self, self.site, f"{self.out}/local/site")
        self.remote = Proxy(self, self.hub, f"{self.out}/hub/{self.name}")
        write(f"{self.out}/site.conf", read(f"{self.out}/site.conf").replace(
            url(self.site), self.local.url).replace(url(self.hub), self.remote.url))  # fmt: skip

    def start(self, **options):
        self.start_agent("site", "--config", f"{self.out}/site.conf", **options)

    def state(self, name):
        found = self.hub.call("GET", f"{self.deliveries}/shop.deployments.{name}", codes=(200, 404))
        return found.get("status", {}).get("state") if found["kind"] == "Delivery" else "deleted"

    def wait_retry(self, name, count):
        """Waits until a run has ended, and returns the Delivery's state."""
        before = self.state(name)
        wait_for("a retry or a report", lambda: self.state(name) != before or count() > 0
                 and f'"name":"{name}","status"' in read(self.log_path))  # fmt: skip
        return self.state(name)

    def test_an_object_is_neither_refused_nor_reported_as_removed(self):
        self.start()
        for fault in FAULTS:
            kept, removed = f"kept-{fault}", f"removed-{fault}"
            for name in kept, removed:
                self.place(name)
                wait_for(f"{name} is applied", lambda: self.state(name) == "Applied")
            with self.subTest(fault), self.local.inject(fault, "^/apis") as count:
                self.hub.call("DELETE", f"{PLACEMENTS}/{removed}")
                self.place(kept, hostname="changed")
                states = [self.wait_retry(name, count) for name in (kept, removed)]
                self.assertEqual(states, ["Applied", "Applied"])
            with self.subTest(f"after {fault}"):
                wait_for("the removal", lambda: self.state(removed) == "deleted")
                self.assertIsNone(self.at_site(removed))

    def test_a_failed_creation_is_retried(self):
        self.start()
        for fault in FAULTS:
            with self.subTest(fault), self.local.inject(fault, "/deployments$") as count:
                self.place(f"new-{fault}")
                wait_for("the Delivery", lambda: self.state(f"new-{fault}") != "deleted")
                self.assertIn(self.wait_retry(f"new-{fault}", count), (None, "Pending"))
        for fault in FAULTS:
            wait_for("the creation", lambda: self.at_site(f"new-{fault}"))

    def test_a_kind_that_is_not_served_is_removed(self):
        """Kubernetes responds to such requests like a proxy."""
        self.start()
        widget = {"apiVersion": "example.test/v1", "kind": "Widget",
                  "metadata": {"name": "w", "namespace": "shop"}}  # fmt: skip
        path = f"{self.deliveries}/shop.widgets--example-test.w"
        with self.local.inject("404", "^/apis/example") as count:
            self.hub.call("POST", self.deliveries, {
                "metadata": {"name": path.rpartition("/")[2]},
                "spec": {"resource": "widgets", "object": widget, "remove": True}}, codes=(201,))
            wait_for("the removal", lambda: count() > 1 and re.search(
                "Removed|NotFound", str(self.hub.call("GET", path, codes=(200, 404)))))

    def test_another_cluster_is_not_accepted(self):
        self.hub.call("PATCH", f"{SITES}/{self.name}/status",
                      {"status": {"clusterId": "original"}}, MERGE)  # fmt: skip
        for fault in FAULTS:
            for proxy, path in (self.local, "/kube-system$"), (self.remote, f"/{self.name}$"):
                self.log_path = f"{self.hub.dir}/{fault}-{proxy is self.local}.log"
                with self.subTest(fault=fault, path=path), proxy.inject(fault, path) as count:
                    agent = self.hub.spawn([f"{self.hub.build}/tuttid", "site", "--config",
                                            f"{self.out}/site.conf"], self.log_path)  # fmt: skip
                    self.hub.call("PATCH", f"{SITES}/{self.name}/status",
                                  {"status": {"kubernetesVersion": None}}, MERGE)  # fmt: skip
                    wait_for("retries", lambda: count() > 2 or "kubernetesVersion" in self.status())
                    self.stop_agent(agent, self.log_path)
                    self.assertNotIn("kubernetesVersion", self.status())
        self.start(field="pendingClusterId")
        self.assertEqual(self.status()["pendingClusterId"], cluster_id(self.site))

    def test_the_nodes_are_not_reported_as_gone(self):
        self.start()
        with self.local.inject("json", "/nodes$"):
            wait_for("the failure", lambda: self.agent.send_signal(signal.SIGHUP)
                     or "cannot list the site's nodes" in self.status().get("message", ""))

    def test_an_empty_list_of_deliveries_deletes_nothing(self):
        self.start()
        self.assert_delivers("web")
        uid = self.at_site("web")["metadata"]["uid"]
        for fault in FAULTS:
            self.stop_agent(self.agent, self.log_path)
            with self.remote.inject(fault, "/deliveries$") as count:
                self.start()
                wait_for("a second list", lambda: count() > 1)
        self.assert_delivers("later")
        self.assertEqual(self.at_site("web")["metadata"]["uid"], uid)


if __name__ == "__main__":
    run_tests(__doc__)
