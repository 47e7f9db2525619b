#!/usr/bin/env python3
"""Measures GitOps on three servers: the time from a push notification to the write of the Stack and
of the changed object, and the Raft entries that an unchanged repository causes.

Each repository holds ConfigMaps of about 500 bytes in YAML, ten to a file, and is served on
loopback by `git http-backend`. The notification goes to a follower.
"""
import json
import os
import sys
import time

from clusters import ROOT
from common import Results, options, progress, run, work_dir

os.environ.setdefault("TUTTI_BUILD", os.path.join(ROOT, "build"))
sys.path.append(os.path.join(ROOT, "tests", "integration"))
from cluster import Cluster, wait_for  # noqa: E402
from git_server import GitServer  # noqa: E402

TOKEN = "bench"
MERGE = {"Content-Type": "application/merge-patch+json"}
TIMEOUT_S = 300


def manifests(file, value=0):
    return "---\n".join(
        f"apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: c{file}-{i}\n"
        f"data:\n  value: '{value if i == 0 else 0}'\n  text: {'x' * 420}\n" for i in range(10))


class Project:
    """A namespace with one GitRepository of `count` objects."""

    def __init__(self, cluster, server, count):
        self.cluster, self.server, self.ns = cluster, server, f"n{count}"
        self.core = f"/api/v1/namespaces/{self.ns}"
        self.path = f"/apis/delivery.tutti.dev/v1/namespaces/{self.ns}/gitrepositories/app"
        self.git = server.create(self.ns)
        self.commit = self.git.commit({f"{i}.yaml": manifests(i) for i in range(count // 10)})
        self.post("/api/v1/namespaces", self.ns)
        self.post(f"{self.core}/serviceaccounts", "deployer")
        self.post(f"{self.core}/secrets", "hook", stringData={"token": TOKEN})
        self.post(f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.ns}/rolebindings",
                  "deployer", roleRef={"kind": "ClusterRole", "name": "edit"},
                  subjects=[{"kind": "ServiceAccount", "name": "deployer", "namespace": self.ns}])

    def post(self, path, name, **members):
        self.cluster.call("POST", path, {"metadata": {"name": name}, **members}, codes=(201,))

    def wait_synced(self):
        def synced():
            found = self.cluster.call("GET", self.path)
            status = found["status"]
            return (status.get("appliedCommit") == self.commit
                    and status["observedGeneration"] == found["metadata"]["generation"]
                    and status["conditions"][0]["status"] == "True" and status)

        return wait_for("the commit to be ready", synced, TIMEOUT_S, 0.1)

    def create(self):
        """Returns the seconds until all objects are ready."""
        start = time.monotonic()
        self.post(os.path.dirname(self.path), "app", spec={
            "url": self.git.url, "serviceAccountName": "deployer", "interval": "24h",
            "webhook": {"secretRef": {"name": "hook"}}})
        progress(f"{self.ns}: {len(self.wait_synced()['stacks'])} Stacks")
        return time.monotonic() - start

    def push(self, value):
        """Returns the milliseconds until the Stack is written, and until the object is."""
        follower = next(s for s in self.cluster.running() if s is not self.cluster.leader())
        self.commit = self.git.commit({"0.yaml": manifests(0, value)})
        with follower.client() as admin, follower.client("") as host:
            start = time.monotonic()
            response = host.call("POST", f"/tutti/v1/hooks/git/{self.ns}/app", "{}",
                                 {"X-Gitlab-Token": TOKEN})
            assert response.code == 202, response.text
            # The plan is committed with the first Stack.
            wait_for("the Stack", lambda: admin.call("GET", self.path).json["status"]["plan"]
                     ["commit"] == self.commit, TIMEOUT_S, 0.005)
            started = time.monotonic()
            wait_for("the object", lambda: admin.call("GET", f"{self.core}/configmaps/c0-0")
                     .json["data"]["value"] == str(value), TIMEOUT_S, 0.005)
            changed = time.monotonic()
        self.wait_synced()
        time.sleep(0.5)  # pushes in quick succession are coalesced
        return (started - start) * 1000, (changed - start) * 1000

    def idle_entries(self, seconds):
        """Returns the Raft entries in `seconds` of polling once a second."""
        self.cluster.call("PATCH", self.path, {"spec": {"interval": "1s"}}, MERGE)
        self.wait_synced()
        leader, indexes = self.cluster.leader(), []

        def quiet():  # Events and usage records follow a rollout
            indexes.append(leader.status()["appliedIndex"])
            return len(indexes) > 10 and indexes[-11] == indexes[-1]

        wait_for("the end of the rollout's writes", quiet, TIMEOUT_S, 1)
        self.server.requests.clear()
        time.sleep(seconds)
        progress(f"{sum('/info/refs' in r[0] for r in self.server.requests)} polls in {seconds} s")
        return leader.status()["appliedIndex"] - indexes[-1]


def main():
    arguments = options(__doc__).parse_args()
    results = Results("gitops")
    with work_dir() as work, GitServer(work) as server:
        cluster = Cluster(3, options=("--egress", server.egress))
        cluster.log_level = "info"
        with cluster:
            for count in (10, 5000):
                project = Project(cluster, server, count)
                results.add(f"first sync of {count}", [project.create()], [0], "s")
                times = [project.push(i + 1) for i in range(3 if arguments.quick else 20)]
                progress(json.dumps({"slowest start of apply in ms": round(max(times)[0])}))
                results.add_bar(f"push to apply, {count}", [t[0] for t in times], 1000, "ms")
                results.add(f"push to object, {count}", [t[1] for t in times], [0], "ms")
            results.add_bar("idle Raft entries, 5000",
                            [project.idle_entries(10 if arguments.quick else 60)], 0, "count")
    results.table()


if __name__ == "__main__":
    run(main)
