"""Drives docs/examples/governance. Each step prints what it observed, and fails if that is not the
documented outcome.
"""
import base64
import contextlib
import json
import os
import signal
import string
import sys
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(f"{HERE}/../surge")

import lan  # noqa: E402
import nodes  # noqa: E402
import postgres  # noqa: E402
from aws import Aws  # noqa: E402
from cluster import HANG_S, wait_for  # noqa: E402
from ctl_test import Ctl  # noqa: E402
from surge import Load, Surge  # noqa: E402

TAGS = {"owner": "payments", "environment": "production", "cost-center": "4711"}
REQUESTS = 50  # before and after the rotation


class Example:
    def __init__(self, stack):
        self.aws = stack.enter_context(Aws())
        self.db = stack.enter_context(postgres.Postgres(listen="0.0.0.0"))
        self.site = stack.enter_context(Surge(options=["--egress", f"127.0.0.1:{self.aws.port}"]))
        self.ctl = self.site.ctl

    def show(self, *args, ctl=None, code=0):
        """Prints a command and its output, and returns the output."""
        done = (ctl or self.ctl).run(*args)
        print(f"$ tuttictl {' '.join(args)}\n{done.stdout}{done.stderr}", end="", flush=True)
        assert done.returncode == code, f"exit code {done.returncode}"
        return done.stdout

    def get(self, *args):
        return json.loads(self.ctl.ok("get", "-n", "shop", *args, "-o", "json"))

    def wait_ready(self, name):
        self.ctl.ok("wait", "-n", "shop", name, "--for=condition=Ready", f"--timeout={HANG_S}s")

    def apply(self, name, **values):
        with open(f"{HERE}/{name}", encoding="utf-8") as file:
            self.ctl.ok("apply", "-f", "-",
                        stdin=string.Template(file.read()).safe_substitute(values))

    def create(self, path, body):
        self.site.cluster.call("POST", path, body, codes=(201, 409))  # 409: a response was lost

    def prepare(self):
        self.site.cluster.allow_privileged_pods()
        self.db.sql("SET ROLE shop; CREATE TABLE orders (id serial)", self.db.superuser("shop"))
        self.create("/api/v1/namespaces", {"metadata": {"name": "shop", "labels": TAGS}})
        self.create("/api/v1/namespaces/shop/secrets", self.aws.secret())
        self.create("/api/v1/namespaces/kube-system/secrets",
                    {"metadata": {"name": "shop-db-issuer"}, "stringData": postgres.ISSUER})

    def tag_machine(self):
        print("\n1. A virtual machine without tags gets those of its namespace.", flush=True)
        self.apply("cloud.yaml")
        self.wait_ready("s3bucket/invoices")
        # tutti refreshes a bucket once a minute, so step 3 begins now.
        removed = self.aws.request("s3", "DELETE", "/example-shop-invoices?publicAccessBlock")
        assert removed.status == 204, removed.body
        uid = self.get("server/worker")["metadata"]["uid"]
        instance = wait_for("the instance", lambda: self.aws.instances(uid), step_s=0.5)[0][0]
        found = self.aws.ec2("DescribeInstances", InstanceId_1=instance)
        tags = {tag.findtext("key"): tag.findtext("value")
                for tag in found.iterfind(".//tagSet/item")}  # fmt: skip
        print(f"AWS reports these tags of {instance}:",
              ", ".join(f"{key}={tags.get(key)}" for key in TAGS))
        assert TAGS.items() <= tags.items(), tags

    def rotate_user(self):
        print("\n2. An application's database user is rotated under load.")
        self.apply("application.yaml", DB_HOST=lan.HUB, DB_PORT=self.db.port,
                   PSQL_PATH=f"{postgres.BIN}/psql")
        self.ctl.ok("rollout", "status", "-n", "shop", "deployment/web", f"--timeout={HANG_S}s")
        for node in self.site.nodes:
            wait_for(f"the Service on {node}", lambda: self.responds(node), step_s=0.2)
        self.show("get", "credentialleases", "-n", "shop")
        old = {key: base64.b64decode(value).decode()
               for key, value in self.get("secret/db")["data"].items()}  # fmt: skip
        with Load(self.site) as load:
            wait_for("the load", lambda: len(load.responses) >= REQUESTS or load.failed)
            self.show("rotate", "credentialclaim/db", "-n", "shop")
            count = len(load.responses) + REQUESTS
            wait_for("more requests", lambda: len(load.responses) >= count or load.failed)
        self.show("get", "credentialleases", "-n", "shop")
        for user in dict.fromkeys(load.responses):
            print(f"{load.responses.count(user)} requests were served as {user}")
        print(f"{len(load.failed)} requests failed", *load.failed[:10], sep="\n")
        assert not load.failed and len(set(load.responses)) == 2 and not self.db.accepts(old)
        print("PostgreSQL rejects the first user's password")

    def responds(self, node):
        with contextlib.suppress(OSError):
            url = f"http://{self.site.nodes[node].address}:30080/"
            with urllib.request.urlopen(url, timeout=5):
                return True
        return False

    def flag_bucket(self):
        print("\n3. A bucket that was made public outside tutti is flagged.", flush=True)
        wait_for("the violation", lambda: "invoices" in self.ctl.run(
            "compliance", "-n", "shop").stdout, HANG_S, 1)
        assert "baseline-bucket-private" in self.show("compliance", "-n", "shop", code=2)

    def find_reader(self):
        print('\n4. The audit log answers "who read this secret?".')
        cluster = self.site.cluster
        cluster.issue("user", "alice")
        self.create("/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings", {
            "metadata": {"name": "alice"}, "roleRef": {"kind": "ClusterRole", "name": "edit"},
            "subjects": [{"kind": "User", "name": "alice"}]})  # fmt: skip
        alice = Ctl(cluster, cluster.first, "alice")
        wait_for("alice reads the Secret",
                 lambda: alice.run("get", "secret/db", "-n", "shop", "-o", "yaml").returncode == 0)
        query = ("audit", "secret/db", "-n", "shop", "--verb", "get")
        wait_for("the record", lambda: "alice" in self.ctl.ok(*query), step_s=0.2)
        self.show(*query)


def main():
    print("starting three servers, two nodes, PostgreSQL and an AWS emulator", flush=True)
    with contextlib.ExitStack() as stack:
        example = Example(stack)
        example.prepare()
        example.tag_machine()
        example.rotate_user()
        example.flag_bucket()
        example.find_reader()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    reason = nodes.skip_reason() or lan.skip_reason() or postgres.skip_reason()
    if reason:
        sys.exit(reason)
    lan.enter()
    main()
