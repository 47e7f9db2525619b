"""Measures audited secret reads and memory beside a real Vault, with one and with three servers.

Vault uses Raft storage and a file audit device. Both systems get the same HTTP/2 requests for
random secrets of the key/value engine, at their leader, with a token that a policy or Role limits
to reading. They run one after the other. Memory is the leader's resident size after the reads.
"""
import http.client
import json
import os
import subprocess
import sys
import unittest

from clusters import READY_S, ROOT, BenchError, Cluster, Tutti, wait_until
from common import load, progress, work_dir

sys.path.append(os.path.join(ROOT, "tests", "integration"))
from vault import vault_program  # noqa: E402

RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
SECRET = {"data": {"username": "shop", "password": "x" * 64}}
OUTSTANDING = 64


class Session:
    """A connection to one member."""

    def __init__(self, cluster, name, token=""):
        host, port = cluster.endpoints[name].rsplit(":", 1)
        self.connection = http.client.HTTPSConnection(host, int(port), context=cluster.tls,
                                                      timeout=120)
        self.headers = {"Content-Type": "application/json", "X-Vault-Token": token}

    def call(self, method, path, body=None):
        self.connection.request(method, path, body and json.dumps(body), self.headers)
        response = self.connection.getresponse()
        text = response.read()
        if response.status >= 300:
            raise BenchError(f"{method} {path}: {response.status} {text[:200]}")
        return json.loads(text or "{}")

    def succeeds(self, *request):
        try:
            return self.call(*request) or True
        except (BenchError, OSError, http.client.HTTPException):
            self.connection.close()
            return False

    def retry(self, *request):
        return wait_until(lambda: self.succeeds(*request), 4 * READY_S, request[1], 0.2)


class Vault(Cluster):
    kind = "vault"

    def prepare(self):
        build = os.environ.get("TUTTI_BUILD", os.path.join(ROOT, "build"))
        for words in (["init", "--dir", self.dir, "--cluster", "vault-bench"],
                      ["issue", "--dir", self.dir, "server", "vault", "--hours", "48"]):
            subprocess.run([os.path.join(build, "tuttictl"), "pki", *words], check=True,
                           stdout=subprocess.DEVNULL, timeout=60)
        self.ca, self.cert, self.key = (
            os.path.join(self.dir, name) for name in ("ca.crt", "vault.crt", "vault.key"))
        for i in range(self.count):
            self.add_member(f"v{i + 1}", self.base_port + 2 * i)

    def add_member(self, name, port):
        self.endpoints[name] = f"127.0.0.1:{port}"
        data = os.path.join(self.dir, name)
        os.makedirs(data)
        with open(f"{data}.json", "w", encoding="utf-8") as file:
            json.dump({"disable_mlock": True, "api_addr": f"https://127.0.0.1:{port}",
                       "cluster_addr": f"https://127.0.0.1:{port + 1}",
                       "storage": {"raft": {"path": data, "node_id": name}},
                       "listener": {"tcp": {"address": self.endpoints[name],
                                            "tls_disable_client_certs": True,
                                            "tls_cert_file": self.cert, "tls_key_file": self.key}}},
                      file)
        self.commands[name] = [vault_program(), "server", f"-config={file.name}"]

    def is_ready(self, name):
        return Session(self, name).succeeds("GET", "/v1/sys/seal-status")

    def has_audited(self, _):
        with open(os.path.join(self.dir, "audit.log"), "rb") as file:
            file.seek(-20_000, os.SEEK_END)
            return b'"operation":"read"' in file.read()

    def set_up(self):
        """Returns the leader, a session that may write, and a token that may read."""
        self.start()
        first, *others = self.names()
        keys = Session(self, first).call("PUT", "/v1/sys/init",
                                         {"secret_shares": 1, "secret_threshold": 1})
        root = Session(self, first, keys["root_token"])
        root.call("PUT", "/v1/sys/unseal", {"key": keys["keys"][0]})
        root.retry("POST", "/v1/sys/mounts/secret", {"type": "kv", "options": {"version": "2"}})
        with open(self.ca, encoding="ascii") as file:
            join = {"leader_api_addr": f"https://{self.endpoints[first]}",
                    "leader_ca_cert": file.read()}
        for name in others:
            member = Session(self, name)
            member.retry("POST", "/v1/sys/storage/raft/join", join)
            member.call("PUT", "/v1/sys/unseal", {"key": keys["keys"][0]})
            member.retry("GET", "/v1/sys/health?standbyok=true")
        root.call("PUT", "/v1/sys/audit/file", {
            "type": "file", "options": {"file_path": os.path.join(self.dir, "audit.log")}})
        root.call("PUT", "/v1/sys/policies/acl/reader",
                  {"policy": 'path "secret/data/*" { capabilities = ["read"] }'})
        root.retry("GET", "/v1/secret/config")
        token = root.call("POST", "/v1/auth/token/create", {"policies": ["reader"]})
        return first, root, token["auth"]["client_token"]


class TuttiVault(Tutti):
    def has_audited(self, name):
        query = "user=system:serviceaccount:default:reader&verb=get&limit=1"
        return Session(self, name).call("GET", f"/tutti/v1/audit?{query}")["items"]

    def set_up(self):
        """Returns the leader, a session that may write, and a token that may read."""
        self.start_fresh()
        leader, meta = self.leader(), {"metadata": {"name": "reader"}}
        admin, accounts = Session(self, leader), "/api/v1/namespaces/default/serviceaccounts"
        admin.call("POST", accounts, meta)
        admin.call("POST", f"{RBAC}/roles", {**meta, "rules": [
            {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}]})
        admin.call("POST", f"{RBAC}/rolebindings", {
            **meta, "roleRef": {"kind": "Role", "name": "reader"},
            "subjects": [{"kind": "ServiceAccount", "name": "reader", "namespace": "default"}]})
        token = admin.call("POST", f"{accounts}/reader/token", {"spec": {}})
        return leader, admin, token["status"]["token"]


def read_secrets(cluster, quick):
    """Returns the reports of the rounds, and the leader's resident memory in MiB."""
    objects, rounds, seconds = (100, 1, 2) if quick else (1000, 3, 5)
    leader, writer, token = cluster.set_up()
    for number in range(objects):
        writer.call("PUT", f"/v1/secret/data/bench/{number:08}", SECRET)
    reports = [load(cluster, "vault-get", [cluster.endpoints[leader]], objects=objects,
                    authorization=f"Bearer {token}", outstanding=OUTSTANDING, connections=4,
                    warmup=1, seconds=seconds) for _ in range(rounds)]
    memory = cluster.rss_kib(leader) / 1024
    if not cluster.has_audited(leader):
        raise BenchError(f"{cluster.kind} did not audit the reads")
    for report in reports:
        if report["errors"]:
            raise BenchError(f"{cluster.kind}: {report['errors']} errors: {report['first_error']}")
    return reports, memory


def measure(arguments, results):
    try:
        vault_program()
    except unittest.SkipTest as reason:
        progress(f"skipping the comparison with Vault: {reason}")
        return
    for count in (1, 3):
        reports, memory = [], []
        for system in (TuttiVault, Vault):
            with work_dir() as work, system(work, arguments.base_port, count) as cluster:
                progress(f"secret reads: {count} × {cluster.kind}")
                rounds, size = read_secrets(cluster, arguments.quick)
            reports.append(rounds)
            memory.append([size])
        for case, field, unit in (("reads", "per_second", "op/s"), ("read p99", "p99_ms", "ms")):
            results.add(f"audited secret {case}, {count} srv",
                        *([each[field] for each in rounds] for rounds in reports), unit,
                        outstanding=OUTSTANDING)
        results.add(f"memory after reads, {count} srv", *memory, "MiB")
