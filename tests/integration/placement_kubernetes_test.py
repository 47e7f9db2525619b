#!/usr/bin/env python3
"""Runs the tests of placement_applications_test.py against a real Kubernetes site.

Usage: placement_kubernetes_test.py [unittest arguments]
"""
import subprocess
import sys

import placement_applications_test as applications
from cluster import HANG_S, SKIP, run_tests, wait_for
from kube_peer import find_programs
from kube_site import MISSING, KubernetesSite
from link import url


class Kubernetes(applications.Applications):
    @classmethod
    def start_site(cls):
        site = cls.enterClassContext(
            KubernetesSite(find_programs(), f"{cls.hub.dir}/kubernetes", missing_image="missing"))
        subprocess.run([f"{cls.hub.build}/tuttictl", "site", "join", "--hub", url(cls.hub),
                        "--name", "north", "--kubeconfig", site.kubeconfig, "--all-namespaces",
                        "--role", "admin", "--out", f"{site.dir}/agent"],
                       input=cls.hub.ctl("site", "invite", "north"), text=True, timeout=HANG_S,
                       capture_output=True, check=True)  # fmt: skip
        labels = {"rbac.authorization.k8s.io/aggregate-to-admin": "true"}
        rules = [{"apiGroups": ["example.com"], "resources": ["widgets"], "verbs": ["*"]}]
        site.call("POST", f"/apis/{applications.RBAC}/clusterroles",
                  {"metadata": {"name": "widgets", "labels": labels}, "rules": rules},
                  codes=(201,))  # fmt: skip
        agent = cls.hub.spawn(
            [f"{cls.hub.build}/tuttid", "site", "--config",
             f"{site.dir}/agent/site.conf"], f"{site.dir}/agent.log")
        cls.addClassCleanup(agent.wait, HANG_S)
        cls.addClassCleanup(agent.terminate)
        return site

    def test_dependencies_follow_a_workload(self):
        """Its RoleBinding gives the namespace a tenant, whose Ingress needs the site's consent."""
        labels = {"site.tutti.dev/allow-ingresses": "true"}
        self.site.call("POST", "/api/v1/namespaces",
                       {"metadata": {"name": self.namespace, "labels": labels}}, codes=(201,))
        super().test_dependencies_follow_a_workload()

    def database(self, is_healthy):
        """The old pod stays ready while the new one cannot pull its image."""
        return applications.deployment("db", 1, image="db:1" if is_healthy else "db:missing")

    def test_escaped_object_is_updated_and_withdrawn(self):
        """Kubernetes encodes the object in more than 3 MiB."""
        large = applications.deployment("large")
        large["spec"]["template"]["spec"]["containers"][0]["args"] = ["<" * 100000] * 6
        self.create(large, applications.placement())
        wait_for("the creation", lambda: self.placed("Deployment", "large"))
        self.patch("Deployment", "large", spec={"minReadySeconds": 1})
        wait_for("the update",
                 lambda: self.placed("Deployment", "large")["spec"].get("minReadySeconds"))
        self.hub.call("DELETE", self.path("Deployment", "large"))
        wait_for("the withdrawal", lambda: not self.deliveries())
        self.assertIsNone(self.placed("Deployment", "large"))


if __name__ == "__main__":
    if not find_programs():
        print(f"skipped: {MISSING}")
        sys.exit(SKIP)
    run_tests(__doc__)
