#!/usr/bin/env python3
"""Tests custom resources with the real kubectl against a cluster.

Every server must serve them, even after a restart. Deleting a definition deletes its objects.

Usage: custom_kinds_test.py [--seed N] [unittest arguments]
"""
import json
import shutil
import subprocess
import sys
import unittest

from cluster import HANG_S, SKIP, Cluster, run_tests, wait_for

GROUP = "stable.example.com"
NAME = f"crontabs.{GROUP}"
PATH = f"/apis/{GROUP}/v1/namespaces/default/crontabs"
SPEC = {
    "type": "object",
    "required": ["cron"],
    "properties": {
        "cron": {"type": "string", "description": "When it runs.", "pattern": r"^(\S+ ){4}\S+$"},
        "replicas": {"type": "integer", "minimum": 1, "maximum": 10, "default": 2},
    },
}


def version(name, storage=False):
    return {
        "name": name, "served": True, "storage": storage,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {
            "spec": SPEC, "status": {"type": "object", "properties": {
                "replicas": {"type": "integer"}}}}}},
        "subresources": {"status": {}, "scale": {"specReplicasPath": ".spec.replicas",
                                                 "statusReplicasPath": ".status.replicas"}},
        "additionalPrinterColumns": [{"name": "Cron", "type": "string", "jsonPath": ".spec.cron"}],
    }  # fmt: skip


DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": NAME},
    "spec": {"group": GROUP, "scope": "Namespaced",
             "names": {"plural": "crontabs", "kind": "CronTab", "shortNames": ["ct"]},
             "versions": [version("v1beta1"), version("v1", storage=True)]},
}  # fmt: skip


def crontab(name, **spec):
    return {"apiVersion": f"{GROUP}/v1", "kind": "CronTab", "metadata": {"name": name},
            "spec": {"cron": "* * * * *", **spec}}  # fmt: skip


class CustomKinds(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.names = list(self.cluster.servers)

    def kubectl(self, server, *args, body=None):
        """Runs kubectl against one server and returns the completed process."""
        port = self.cluster.servers[server].api_port
        command = ["kubectl", "--kubeconfig", f"{self.cluster.dir}/admin.kubeconfig", "--cache-dir",
                   f"{self.cluster.dir}/cache-{server}", "--server", f"https://127.0.0.1:{port}",
                   *args]  # fmt: skip
        return subprocess.run(command, input=json.dumps(body) if body else None,
                              capture_output=True, text=True, timeout=HANG_S)  # fmt: skip

    def run_kubectl(self, server, *args, body=None):
        done = self.kubectl(server, *args, body=body)
        self.assertEqual(done.returncode, 0, f"{args}: {done.stderr}")
        return done.stdout

    def rejected(self, expected, server, *args, body=None):
        done = self.kubectl(server, *args, body=body)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(expected, done.stderr)

    def test_custom_kind_is_served_by_all_servers_and_deleted_with_its_objects(self):
        first, second, third = self.names
        self.run_kubectl(first, "apply", "-f", "-", body=DEFINITION)
        with self.cluster.client(second) as client:  # immediately, on a server that may lag
            response = client.call("POST", PATH, crontab("early", odd=1))
            self.assertEqual(response.code, 201, response.text)
            self.assertEqual(response.json["spec"], {"cron": "* * * * *", "replicas": 2})
        self.run_kubectl(first, "wait", "--for=condition=Established", f"crd/{NAME}",
                         f"--timeout={HANG_S}s")  # fmt: skip
        self.run_kubectl(first, "patch", f"crd/{NAME}", "--subresource=status", "--type=merge",
                         "-p", '{"status":{"acceptedNames":{"kind":"","plural":""}}}')  # fmt: skip
        with self.cluster.client(third) as client:  # discovery may lag, but this read catches up
            self.assertEqual(client.call("GET", f"{PATH}/early").code, 200)
        self.rejected("spec.replicas: Invalid value: 11", third, "apply", "-f", "-",
                     body=crontab("a", replicas=11))  # fmt: skip
        self.rejected('unknown field "spec.odd"', third, "apply", "-f", "-",
                     body=crontab("a", odd=1))  # fmt: skip
        self.run_kubectl(third, "apply", "-f", "-", body=crontab("a", replicas=3))
        self.run_kubectl(second, "scale", "ct/a", "--replicas=4")
        self.assertRegex(self.run_kubectl(first, "get", "ct"), r"NAME +CRON\na +\* \* \* \* \*\n")
        self.assertIn("When it runs.", self.run_kubectl(second, "explain", "crontab.spec.cron"))
        old = json.loads(self.run_kubectl(third, "get", f"crontabs.v1beta1.{GROUP}", "a", "-o",
                                          "json"))  # fmt: skip
        self.assertEqual((old["apiVersion"], old["spec"]["replicas"]), (f"{GROUP}/v1beta1", 4))
        self.restart(second)
        self.delete_definition(first, second)

    def restart(self, name):
        """Restarts a server and checks that its first response already serves the custom kind."""
        server = self.cluster.servers[name]
        server.kill()
        server.start()
        with server.client() as client:
            response = wait_for("a response", lambda: self.try_get(client, f"{PATH}/a"))
        self.assertEqual(response.code, 200, response.text)

    @staticmethod
    def try_get(client, path):
        try:
            response = client.call("GET", path)
        except OSError:
            return None  # not listening yet
        return response if response.code < 500 else None

    def delete_definition(self, first, second):
        self.run_kubectl(first, "patch", "ct", "a", "--type=merge", "-p",
                         '{"metadata":{"finalizers":["example.com/hold"]}}')  # fmt: skip
        self.run_kubectl(first, "delete", "crd", NAME, "--wait=false")
        with self.cluster.client(second) as client:
            wait_for("the object without a finalizer is deleted",
                     lambda: client.call("GET", f"{PATH}/early").code == 404)  # fmt: skip
            self.assertEqual(client.call("POST", PATH, crontab("late")).code, 405)
            self.assertEqual(client.call("GET", f"{PATH}/a").code, 200)
        self.run_kubectl(second, "patch", "ct", "a", "--type=merge", "-p",
                         '{"metadata":{"finalizers":null}}')  # fmt: skip
        self.run_kubectl(first, "wait", "--for=delete", f"crd/{NAME}", f"--timeout={HANG_S}s")
        with self.cluster.client(second) as client:  # sees the change slightly later (ADR 0108)
            wait_for("the kind is no longer served", lambda: client.call("GET", PATH).code == 404)


if __name__ == "__main__":
    if shutil.which("kubectl") is None:
        print("skipped: kubectl is not installed")
        sys.exit(SKIP)
    run_tests(__doc__.splitlines()[0])
