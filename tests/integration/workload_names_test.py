"""Tests that a workload with a very long name either gets its pods or is rejected."""
import os
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cluster import Cluster, run_tests, wait_for  # noqa: E402

INDEXED = {"completionMode": "Indexed", "completions": 10}


class WorkloadNamesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": "n"}}, codes=(201,))

    def create(self, plural, name, code=201, app=None, **spec):
        labels = {"app": app or plural}
        pod = {"containers": [{"name": "c", "image": "i"}], "tolerations": [{"operator": "Exists"}]}
        spec["template"] = {"metadata": {"labels": labels}, "spec": pod}
        group = "batch" if plural.endswith("jobs") else "apps"
        if group == "batch":
            pod["restartPolicy"] = "Never"
        if group == "apps" or "manualSelector" in spec:
            spec["selector"] = {"matchLabels": labels}
        if plural == "cronjobs":
            spec = {"schedule": "@yearly", "jobTemplate": {"spec": spec}}
        body = {"metadata": {"name": name}, "spec": spec}
        path = f"/apis/{group}/v1/namespaces/default/{plural}"
        self.cluster.call("POST", path, body, codes=(code,))

    def wait_pods(self, plural, count):
        def names():
            pods = self.cluster.call("GET", f"/api/v1/pods?labelSelector=app%3D{plural}")["items"]
            return len(pods) == count and sorted(pod["metadata"]["name"] for pod in pods)

        return wait_for(f"the pods of {plural}", names)

    def test_names_that_are_truncated_to_the_same_prefix(self):
        for plural in "deployments", "replicasets", "daemonsets", "statefulsets":
            with self.subTest(plural):
                prefix = "a" * 60 if plural == "statefulsets" else "a." * 126
                self.create(plural, prefix + "x")
                self.create(plural, prefix + "y")
                self.wait_pods(plural, 2)

    def test_existing_revision_with_an_overlong_name(self):
        call, apps, name = self.cluster.call, "/apis/apps/v1/namespaces/default/", "s" * 53
        self.create("statefulsets", name, app="old", replicas=0)
        revisions = apps + "controllerrevisions"
        selected = revisions + "?labelSelector=app%3Dold"
        revision = wait_for("the revision", lambda: call("GET", selected)["items"])[0]
        owners = revision["metadata"]["ownerReferences"]
        revision["metadata"] = {"name": name + "-bcdfghjklm", "ownerReferences": owners}
        call("POST", revisions, dict(revision, revision=2), codes=(201,))
        merge = {"Content-Type": "application/merge-patch+json"}
        call("PATCH", f"{apps}statefulsets/{name}", {"spec": {"replicas": 1}}, merge)
        self.wait_pods("old", 1)

    def test_longest_job_names(self):
        self.create("jobs", "a" * 61, **INDEXED)
        self.create("jobs", "b" * 63)
        self.create("jobs", "c" * 253, manualSelector=True)
        self.assertRegex(self.wait_pods("jobs", 3)[0], "^a{55}-0-.{5}$")

    def test_rejected_names(self):
        for plural, size, spec in ("jobs", 64, {}), ("jobs", 62, INDEXED), ("cronjobs", 53, {}):
            with self.subTest(size):
                self.create(plural, "r" * size, 422, **spec)


if __name__ == "__main__":
    run_tests(__doc__)
