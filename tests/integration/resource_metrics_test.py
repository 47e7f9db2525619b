#!/usr/bin/env python3
"""Tests resource metrics from the cgroups of real containers to kubectl top and Prometheus."""
import json
import re
import shutil
import subprocess
import sys
import unittest
import urllib.parse
import urllib.request

import lan
from cluster import HANG_S, SKIP, Cluster, Unknown, free_ports, run_tests, wait_for
from network_test import pod
from nodes import Nodes, skip_reason

METRICS = "/apis/metrics.k8s.io/v1beta1"
PODS = "/api/v1/namespaces/default/pods"
REPORT = "/tutti/v1/metrics/nodes"
RBAC = "rbac.authorization.k8s.io"
# Holds 16 MiB, sends DNS queries to the hub, and spins up to its CPU limit.
BUSY = f"""head -c 16777216 /dev/zero >/dev/shm/held
           while :; do timeout 1 nslookup x {lan.HUB} >/dev/null 2>&1; sleep 0.1; done &
           while :; do :; done"""


class ResourceMetrics(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.lan = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(address=lan.HUB))
        cls.nodes = cls.enterClassContext(Nodes(cls.cluster, 1, cls.lan))
        limits = {"requests": {"cpu": "5m"}, "limits": {"cpu": "100m"}}
        cls.create(PODS, pod("busy", "n1", BUSY, resources=limits))
        cls.create(PODS, pod("idle", "n1", "exec sleep 1000"))
        cls.create("/api/v1/nodes", {"metadata": {"name": "other"}})
        cls.create(PODS, pod("elsewhere", "other"))
        cls.cluster.issue("agent", "other")

    @classmethod
    def create(cls, path, body):
        cls.cluster.call("POST", path, body, codes=(201, 409))

    def request(self, server, method, path, body=None, user="admin", headers=None):
        def attempt():
            with self.cluster.client(server, user) as client:
                try:
                    return client.try_call(method, path, body, headers)
                except Unknown:
                    return None

        return wait_for(f"{method} {path}", attempt)

    def wait_output(self, pattern, command):
        """Runs the command until its output matches, and returns that output."""
        seen = [""]

        def matches():
            words = [*command, "--kubeconfig", f"{self.cluster.dir}/admin.kubeconfig"]
            done = subprocess.run(words, capture_output=True, text=True, timeout=HANG_S)
            seen[0] = done.stdout + done.stderr
            return re.search(pattern, seen[0], re.M)

        try:
            wait_for(pattern, matches, step_s=0.3)
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen[0]}") from None
        return seen[0]

    def test_kubectl_top_works_through_every_server(self):
        for server in self.cluster.running():
            kubectl = ["kubectl", "--cache-dir", f"{self.cluster.dir}/cache",
                       "--server", f"https://127.0.0.1:{server.api_port}"]  # fmt: skip
            expected = r"^busy +([5-9]\d|1[0-2]\d)m +(1[6-9]|2\d)Mi *\nidle +0m +[0-4]Mi"
            text = self.wait_output(expected, [*kubectl, "top", "pod"])
            self.assertNotIn("elsewhere", text)
            self.wait_output(r"^n1 +\d+m +\d+% +\d+Mi +\d+%", [*kubectl, "top", "node"])
        self.wait_output(r"\Aidle +main +0m[^\n]*\n\Z",
                         [*kubectl, "top", "pod", "-l", "app=idle", "--containers", "--no-headers"])
        self.wait_output(r"^n1 +\d+n +\d+Ki +\d+ms", [*kubectl, "get", "nodemetrics"])
        self.wait_output(r"^busy +\d+ms", [*kubectl, "get", "podmetrics", "busy"])
        self.wait_output(r"^busy +\d+ms", [*kubectl, "get", "podmetrics", "--sort-by=.window"])

    def test_tuttictl_top(self):
        top = [f"{self.cluster.build}/tuttictl", "top"]
        self.wait_output(r"^default +busy +\d+m +\d+Mi +\d+B/s +[1-9]\d*B/s\ndefault +idle",
                         [*top, "pods", "-A", "--sort-by", "memory"])  # fmt: skip
        self.wait_output(r"^n1 +\d+m +\d+% +\d+Mi +\d+% +[1-9].*\nother +", [*top, "nodes"])
        self.wait_output(r"^idle +main +0m", [*top, "pod", "idle", "--containers"])
        self.wait_output("absent has no metrics", [*top, "pod", "absent"])

    def test_a_node_reports_only_its_own_pods(self):
        self.create(PODS, pod("own", "other"))
        uids = {name: self.cluster.call("GET", f"{PODS}/{name}")["metadata"]["uid"]
                for name in ("own", "elsewhere", "idle")}  # fmt: skip

        def sample(name, nanocores):
            return ["default", name, uids[name], 500, None, None, [["forged", nanocores, 1, 0]]]

        report = [sample("idle", 7), sample("elsewhere", 10**18), 5, sample("own", 7)]
        for server in self.cluster.servers:
            self.assertEqual(self.request(server, "POST", f"{REPORT}/n1", [], "other").code, 403)
            self.assertEqual(self.request(server, "POST", f"{REPORT}/n1", []).code, 403)

            def reported(server=server):
                sent = self.request(server, "POST", f"{REPORT}/other", report, "other")
                self.assertEqual(sent.json, {"intervalMs": 500})
                items = self.request(server, "GET", f"{METRICS}/pods").json["items"]
                return [item["metadata"]["name"] for item in items
                        if item["containers"][0]["name"] == "forged"]  # fmt: skip

            self.assertEqual(wait_for("the sample", reported), ["own"])
        self.cluster.call("DELETE", f"{PODS}/own?gracePeriodSeconds=0", codes=(200, 404))
        path = f"{METRICS}/namespaces/default/pods/own"
        self.assertEqual(self.request("s1", "GET", path).code, 404)

    def test_a_viewer_sees_only_the_pods_of_their_namespace(self):
        self.create(f"/apis/{RBAC}/v1/namespaces/default/rolebindings", {
            "metadata": {"name": "view"},
            "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "view"},
            "subjects": [{"apiGroup": RBAC, "kind": "User", "name": "viewer"}]})  # fmt: skip
        codes = {f"{METRICS}/namespaces/default/pods": 200, f"{METRICS}/pods": 403,
                 f"{METRICS}/nodes": 403, "/api/v1/nodes/n1/proxy/stats/summary": 403}  # fmt: skip
        for server in self.cluster.servers:
            for path, code in codes.items():
                response = self.request(server, "GET", path, headers={"Impersonate-User": "viewer"})
                self.assertEqual(response.code, code, path)

    def test_summary_and_nothing_else_is_proxied(self):
        def busy():
            pods = self.request("s1", "GET", "/api/v1/nodes/n1/proxy/stats/summary").json
            return [one for one in pods.get("pods", ()) if one["podRef"]["name"] == "busy"
                    and one["containers"][0]["memory"]["workingSetBytes"] >= 16 << 20
                    and one["cpu"].get("usageNanoCores") and one["network"]["txBytes"]]  # fmt: skip

        wait_for("the pod's statistics", busy, step_s=0.2)
        path = "/api/v1/nodes/n1/proxy/containerLogs/default/busy/main"
        self.assertEqual(self.request("s1", "GET", path).code, 404)

    @unittest.skipUnless(shutil.which("prometheus"), "the package prometheus is not installed")
    def test_prometheus_scrapes_a_node(self):
        cluster, port = self.cluster, free_ports(1)[0]
        cluster.issue("user", "prometheus", "--groups", "tutti:readers")
        server = f"127.0.0.1:{cluster.servers['s2'].api_port}"
        tls = {"ca_file": f"{cluster.pki}/ca.crt", "cert_file": f"{cluster.pki}/prometheus.crt",
               "key_file": f"{cluster.pki}/prometheus.key"}  # fmt: skip
        job = {"job_name": "nodes", "scheme": "https", "scrape_interval": "2s", "tls_config": tls,
               "static_configs": [{"targets": [server]}],  # Debian's build cannot discover nodes
               "metrics_path": "/api/v1/nodes/n1/proxy/metrics/resource"}  # fmt: skip
        with open(f"{cluster.dir}/prometheus.yml", "w", encoding="ascii") as handle:
            json.dump({"scrape_configs": [job]}, handle)
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "prometheus",
             f"--config.file={cluster.dir}/prometheus.yml",
             f"--storage.tsdb.path={cluster.dir}/tsdb",
             f"--web.listen-address=127.0.0.1:{port}", "--log.level=error"])  # fmt: skip
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

        def has_rate():
            query = 'irate(container_cpu_usage_seconds_total{pod="busy"}[1m])>0.02<0.15'
            url = f"http://127.0.0.1:{port}/api/v1/query?query={urllib.parse.quote(query)}"
            try:
                with urllib.request.urlopen(url, timeout=HANG_S) as response:
                    return json.load(response)["data"]["result"]
            except OSError:
                return None

        wait_for("the CPU rate", has_rate, 60, 0.5)
        text = self.request("s1", "GET", "/api/v1/nodes/n1/proxy/metrics/resource").text
        subprocess.run(["promtool", "check", "metrics"], input=text, text=True, check=True)

    def test_with_a_new_leader_metrics_return(self):
        leader = self.cluster.leader()
        leader.kill()
        path = f"{METRICS}/namespaces/default/pods/idle"
        wait_for("a sample", lambda: self.request(None, "GET", path).code == 200, step_s=0.2)
        leader.start(wait=True)


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
