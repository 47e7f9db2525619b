"""A base class for tests that run one published Terraform provider (real_providers.py)."""
import contextlib
import os
import tempfile
import unittest

from cluster import HANG_S, ROOT, Cluster, wait_for
from real_providers import add_provider, provider_manifest

GROUP = "/apis/terraform.tutti.dev/v1/namespaces/default"
PROVIDERS = "/apis/infra.tutti.dev/v1/providers"
MERGE = {"Content-Type": "application/merge-patch+json"}
START_S = 2 * HANG_S  # for a large provider and hundreds of kinds


def condition(body, kind="Ready"):
    """Returns the object's condition of this type, or {}."""
    found = body.get("status", {}).get("conditions", [])
    return next((each for each in found if each["type"] == kind), {})


@contextlib.contextmanager
def cluster_with(name, types, **spec):
    """Yields a cluster with a Provider `name` that has reported on its kinds."""
    with tempfile.TemporaryDirectory(prefix="tutti-providers-") as directory:
        os.chmod(directory, 0o755)
        add_provider(directory, name)
        with Cluster(count=1, options=["--providers", directory]) as cluster:
            cluster.call("POST", PROVIDERS, provider_manifest(name, types, **spec), codes=(201,))
            wait_for(f"{name} has its kinds", lambda: condition(
                cluster.call("GET", f"{PROVIDERS}/{name}"), "KindsReady"), START_S, 0.5)
            yield cluster


class PublishedTest(unittest.TestCase):
    provider = None  # the provider's name
    cluster = None

    def manifest(self, kind, name, **spec):
        return {"apiVersion": "terraform.tutti.dev/v1", "kind": kind, "metadata": {"name": name},
                "spec": {"provider": self.provider, **spec}}  # fmt: skip

    def create(self, kind, name, **spec):
        """Creates an object and returns its path."""
        path = f"{GROUP}/{kind.lower()}s"
        self.cluster.call("POST", path, self.manifest(kind, name, **spec), codes=(201,))
        return f"{path}/{name}"

    def ready(self, path):
        """Waits for the result of the object's current spec, and returns the ready object."""

        def settled():
            body = self.cluster.call("GET", path)
            generation = body.get("status", {}).get("observedGeneration")
            return body if generation == body["metadata"]["generation"] else None

        body = wait_for(f"{path} is reconciled", settled, 2 * HANG_S, 0.2)
        self.assertEqual(condition(body).get("status"), "True", condition(body))
        return body

    def secret(self, name, **data):
        self.cluster.call("POST", "/api/v1/namespaces/default/secrets", {
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data,
        }, codes=(201,))  # fmt: skip

    def check_template(self, example, stack, parameter, expected):
        """Applies a Stack of docs/examples/templates, changes its parameter, and checks that the
        template's output reaches the ConfigMap each time. `expected` maps values to outputs.
        Returns the ConfigMap's first data."""
        file = f"{ROOT}/docs/examples/templates/{example}"
        path = f"/apis/infra.tutti.dev/v1/namespaces/default/stacks/{stack}"

        def data():
            found = self.cluster.call("GET", "/api/v1/namespaces/default/configmaps/settings")
            return found["data"]

        (_, first), (value, second) = expected.items()
        self.cluster.ctl("apply", "-f", file, "--wait")
        created = data()
        self.assertEqual(created[parameter], first)
        self.assertIn("No changes", self.cluster.ctl("plan", "-f", file))
        self.cluster.call("PATCH", path, {"spec": {"parameters": {parameter: value}}}, MERGE)
        wait_for("the new output arrives", lambda: data()[parameter] == second, HANG_S, 0.2)
        self.cluster.call("DELETE", path)
        wait_for("the Stack is deleted", lambda: self.cluster.call(
            "GET", path, codes=(200, 404))["kind"] == "Status", HANG_S, 0.2)  # fmt: skip
        return created
