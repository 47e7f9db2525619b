"""A test cluster with two Terraform providers: HashiCorp's time provider (protocol 5) and a file
fixture (protocol 6) that misbehaves depending on a file's content.

    class Some(ProvidersTest):
        path = self.make("FixtureFile", "name", {"name": "name", "content": "one"})
        self.wait_ready(path)

    run(__doc__)
"""
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import unittest

from cluster import ROOT, SKIP, Cluster, run_tests, wait_for, write_profile

TOOL = 'cd "$1" && TT_ROOT=$1 && source tools/lib.sh && source tools/terraform.sh && shift && "$@"'
GROUP = "/apis/terraform.tutti.dev/v1/namespaces/default"
SECRET = "xyzzy-42"
TOKEN = {"argument": "token", "namespace": "default", "secret": "hidden", "key": "token"}


def tool(*words):
    """Runs a function of tools/terraform.sh and returns its last error line, or None."""
    done = subprocess.run(["bash", "-c", TOOL, "bash", ROOT, *words], capture_output=True,
                          text=True, check=False)  # fmt: skip
    return done.stderr.strip().splitlines()[-1] if done.returncode != 0 else None


def processes(prefix=None):
    """Returns the PIDs of the provider processes, excluding their guard processes."""
    done = subprocess.run(["pgrep", "-f", f"^{prefix or ProvidersTest.dir + '/'}"],
                          capture_output=True, text=True, check=False)  # fmt: skip
    return [int(pid) for pid in done.stdout.split()]


class ProvidersTest(unittest.TestCase):
    dir = None  # directory of the provider executables
    files = None  # directory of the fixture's files
    options = ()  # additional options of the server

    @classmethod
    def setUpClass(cls):
        cls.files = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="tutti-files-"))
        write_profile(f"{cls.dir}/terraform-provider-fixture", f"write = {cls.files}")
        options = ["--providers", cls.dir, *cls.options]
        cls.cluster = cls.enterClassContext(Cluster(count=1, options=options))
        cls.cluster.call("POST", "/api/v1/namespaces/default/secrets", {
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "hidden"},
            "stringData": {"word": SECRET, "token": "open sesame"}}, codes=(201,))  # fmt: skip
        cls.prepare()

    @classmethod
    def prepare(cls):
        """Creates the Providers that all tests of a class use."""
        cls.provide("time", ["time_offset"])
        cls.provide("fixture", ["fixture_file", "data.fixture_file", "fixture_shape"],
                    configuration={"folder": cls.files}, secrets=[TOKEN])  # fmt: skip
        cls.wait_kinds("timeoffsets", "fixturefiles", "datafixturefiles", "fixtureshapes")

    def remove_tenants(self):
        """Ends the restrictions that the RoleBindings of other tests have caused."""
        patch = {"metadata": {"annotations": {"tutti.dev/tenants": "false"}}}
        self.cluster.call("PATCH", "/api/v1/namespaces/default", patch,
                          {"Content-Type": "application/merge-patch+json"})  # fmt: skip

    @classmethod
    def wait_kinds(cls, *plurals):
        for plural in plurals:
            wait_for(f"there are {plural}", lambda plural=plural: cls.cluster.call(
                "GET", f"{GROUP}/{plural}", codes=(200, 404))["kind"] != "Status")  # fmt: skip

    @classmethod
    def provide(cls, name, kinds, called=None, **spec):
        with open(f"{cls.dir}/terraform-provider-{name}", "rb") as program:
            digest = hashlib.sha256(program.read()).hexdigest()
        cls.cluster.call("POST", "/apis/infra.tutti.dev/v1/providers", {
            "apiVersion": "infra.tutti.dev/v1", "kind": "Provider",
            "metadata": {"name": called or name},
            "spec": {"program": f"terraform-provider-{name}", "sha256": digest, "resources": kinds,
                     "namespaces": ["default"], "checkSeconds": 1, **spec},
        }, codes=(201,))  # fmt: skip

    def call(self, method, path, body=None, codes=(200,)):
        return self.cluster.call(method, f"{GROUP}/{path}", body, codes=codes)

    def make(self, kind, name, arguments, **spec):
        path = f"{kind.lower()}s"
        provider = "time" if kind.startswith("Time") else "fixture"
        self.call("POST", path, {
            "apiVersion": "terraform.tutti.dev/v1", "kind": kind, "metadata": {"name": name},
            "spec": {"provider": provider, **spec,
                     **({} if arguments is None else {"arguments": arguments})}},
            (201,))  # fmt: skip
        return f"{path}/{name}"

    def plan(self, kind, name, arguments, **spec):
        """Returns the planned action for the object and its reason."""
        provider = "time" if kind.startswith("Time") else "fixture"
        manifest = {"apiVersion": "terraform.tutti.dev/v1", "kind": kind,
                    "metadata": {"name": name},
                    "spec": {"provider": provider, "arguments": arguments, **spec}}  # fmt: skip
        response = self.cluster.call("POST", "/tutti/v1/plan", {"objects": [manifest]})
        change = response["changes"][0]
        self.assertEqual(response["summary"][change["action"]], 1)
        return change["action"], change.get("why", "")

    def change(self, path, **spec):
        self.cluster.call("PATCH", f"{GROUP}/{path}", {"spec": spec},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip

    def status(self, path):
        return self.call("GET", path).get("status", {})

    def ready(self, path):
        """Returns the status and reason of the object's first condition."""
        for condition in self.status(path).get("conditions", []):
            return condition["status"], condition["reason"]
        return None, None

    def wait_ready(self, path, expected=("True", "Synced")):
        wait_for(f"{path} is {expected}", lambda: self.ready(path) == expected)

    def remove(self, path):
        self.call("DELETE", path, codes=(200, 404))
        wait_for(f"{path} is gone", lambda: self.call(
            "GET", path, codes=(200, 404))["kind"] == "Status")  # fmt: skip

    def read(self, name):
        """Returns the content of a fixture file, or None if it does not exist."""
        try:
            with open(f"{self.files}/{name}", encoding="utf-8") as file:
                return file.read()
        except FileNotFoundError:
            return None

    def write(self, name, text):
        """Replaces a fixture file atomically. A refresh would repair an empty one as drift."""
        with open(f"{self.files}/{name}.new", "w", encoding="utf-8") as file:
            file.write(text)
        os.replace(file.name, f"{self.files}/{name}")


def run(description, *programs):
    """Builds the providers and runs the tests. `programs` are functions of tools/terraform.sh."""
    ProvidersTest.dir = tempfile.mkdtemp(prefix="tutti-terraform-")
    os.chmod(ProvidersTest.dir, 0o755)
    try:
        for program in programs or ("terraform_programs",):
            why = tool(program, ProvidersTest.dir)
            if why:
                print(why)
                sys.exit(SKIP)
        run_tests(description)
    finally:
        shutil.rmtree(ProvidersTest.dir, ignore_errors=True)
