"""Helpers for tests in which an object's resource is deleted and another object reuses its ID."""
from cluster import HANG_S, wait_for
from published import MERGE, PROVIDERS, condition

CONFLICT = "ManagementConflict"


class Conflicts:
    """A mixin for test cases with a `cluster`. Their Providers refresh only on request."""

    cluster = None
    SPEC = {"namespaces": ["*"], "checkSeconds": 3600}

    @classmethod
    def add_namespace(cls):
        cls.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "other"}},
                         codes=(201,))  # fmt: skip

    def submit(self, kind, name, namespace="default", **spec):
        """Creates an object and returns its path."""
        path = f"/apis/terraform.tutti.dev/v1/namespaces/{namespace}/{kind.lower()}s"
        body = {"apiVersion": "terraform.tutti.dev/v1", "kind": kind, "metadata": {"name": name},
                "spec": spec}  # fmt: skip
        wait_for(kind, lambda: self.cluster.call("POST", path, body, codes=(201, 404))["kind"]
                 != "Status", HANG_S)  # fmt: skip
        return f"{path}/{name}"

    def create(self, *args, **spec):
        path = self.submit(*args, **spec)
        self.assertEqual(self.reason(path), "Synced", self.cluster.call("GET", path))
        return path

    def reason(self, path):
        """Waits for the result of the current spec, and returns the Ready condition's reason."""

        def settled():
            body = self.cluster.call("GET", path)
            generation = body.get("status", {}).get("observedGeneration")
            return generation == body["metadata"]["generation"] and condition(body)["reason"]

        return wait_for(f"{path} is reconciled", settled, 2 * HANG_S)

    def edit(self, path, **spec):
        self.cluster.call("PATCH", path, {"spec": spec}, MERGE)
        return self.reason(path)

    def refresh_until(self, provider, path, reason):
        """Makes the Provider refresh its resources until the object has this reason."""
        self.cluster.call("PATCH", f"{PROVIDERS}/{provider}", {"spec": {"checkSeconds": 1}}, MERGE)
        try:
            wait_for(reason, lambda: self.reason(path) == reason)
        finally:
            self.cluster.call("PATCH", f"{PROVIDERS}/{provider}", {"spec": self.SPEC}, MERGE)

    def delete(self, path):
        self.cluster.call("DELETE", path)
        wait_for(f"{path} is deleted", lambda: self.cluster.call(
            "GET", path, codes=(200, 404))["kind"] == "Status", HANG_S)  # fmt: skip
