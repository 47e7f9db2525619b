#!/usr/bin/env python3
"""Tests the recovery of a volume from a pool's retained server, with real agents.

The steps are those of docs/guides/infrastructure/server-pool-volumes.md.

Usage: pool_recovery_test.py [--seed N] [unittest arguments]
"""
import pathlib
import subprocess
import sys

import nodes
from cluster import HANG_S, ROOT, SKIP, run_tests
from node_autoscaling_test import NODES, PROVIDER, SHARED, PoolTest, location

POWER_OFF = """
cd "$1" && source tools/lib.sh && source tools/containerd.sh
containerd_stop "$2/containerd" "$3"
containerd_unmount "$2"
"""
# Makes the provider wait until the test has powered off the machine.
AWAIT_POWER_OFF = """case $1 in stop | delete)
    while [ -e "${0%/*}/on-$name" ]; do sleep 0.1; done
esac
"""
SHOP = "/api/v1/namespaces/shop"
VOLUMES = "/api/v1/persistentvolumes"


class Recovery(PoolTest):
    def step(self):
        running = {name for name, server in self.servers().items()
                   if server["status"].get("powerState") == "Running"
                   and "deletionTimestamp" not in server["metadata"]}  # fmt: skip
        for name in running - self.nodes.keys():
            self.cluster.ctl("pki", "token", "agent", "--name", name, "--owner", self.ns)
            self.nodes[name] = nodes.Node(self.cluster, name)
        for name, node in self.nodes.items():
            if name in running and not node.agent.alive():
                (self.dir / f"on-{name}").touch()
                node.start_containerd()
                node.agent.start()
            elif name not in running and node.agent.alive():
                node.agent.kill()
                subprocess.run(["bash", "-c", POWER_OFF, "-", ROOT, node.dir, name],
                               check=True, timeout=HANG_S)  # fmt: skip
                (self.dir / f"on-{name}").unlink()

    def create_database(self, name):
        container = {"name": "main", "image": "tutti.local/sys:busybox", "imagePullPolicy": "Never",
                     "command": ["sh", "-c", "exec sleep 1000"],
                     "volumeMounts": [{"name": "data", "mountPath": "/data"}]}  # fmt: skip
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "16Mi"}}}
        self.create(f"{self.apps}/statefulsets", name, spec={
            "serviceName": name, "selector": {"matchLabels": {"app": name}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
            "template": {"metadata": {"labels": {"app": name}},
                         "spec": {"containers": [container], "hostNetwork": True,
                                  "nodeSelector": {"infra.tutti.dev/pool": "n1",
                                                   "cost.tutti.dev/provider": "cloud"},
                                  "terminationGracePeriodSeconds": 1}}})  # fmt: skip
        self.until(f"{name} runs", lambda: self.running(name))
        return self.running(name)[0]

    def execute(self, app, script):
        return self.cluster.ctl("exec", "-n", "shop", f"{app}-0", "--", "sh", "-c", script).strip()

    def read_disk(self, server):
        """Returns the data of the server's volume without its agent."""
        (volume,) = pathlib.Path(self.nodes[server].data_dir).glob("volumes/pvc-*")
        mount = f"(cd .images/{volume.name} && mount -o loop,ro,noload image mount)"
        script = f"[ -e {volume} ] || {mount}; cat {volume}/orders"
        return subprocess.check_output(["unshare", "--mount", "sh", "-c", script],
                                       cwd=volume.parent, text=True, timeout=HANG_S)  # fmt: skip

    def recover(self, app, server):
        """Starts the server once it is retained, and returns the application's data."""
        self.until("the Node is deleted", lambda: server not in self.items(NODES))
        self.until("the pod is pending", lambda: not self.running(app))
        self.assertEqual(self.read_disk(server), "42\n")
        self.patch(f"{self.infra}/servers/{server}", spec={"powerState": "Running"})
        self.until("the pod runs again", lambda: self.running(app) == [server])
        self.patch(f"{NODES}/{server}", spec={"unschedulable": True})
        return self.execute(app, "cat /data/orders")

    def release(self, app, server):
        count = len(self.items(VOLUMES))
        self.cluster.call("DELETE", f"{self.apps}/statefulsets/{app}")
        self.cluster.call("DELETE", f"{SHOP}/persistentvolumeclaims/data-{app}-0")
        self.until("the volume is deleted", lambda: len(self.items(VOLUMES)) < count)
        self.cluster.call("DELETE", f"{self.infra}/servers/{server}")
        self.until("the server is released",
                   lambda: server not in {*self.servers(), *self.items(NODES)})

    def test_update_and_namespace_deletion(self):
        (self.dir / "cloud").write_text(PROVIDER + AWAIT_POWER_OFF)
        self.nodes = self.enterContext(nodes.Nodes(self.cluster, 0))
        self.create("/api/v1/namespaces", "shop")
        self.pods_path, self.apps = f"{SHOP}/pods", "/apis/apps/v1/namespaces/shop"
        self.patch(f"/api/v1/namespaces/{self.ns}", metadata={"annotations": {SHARED: "true"}})
        self.create_pool(replicas=1, nodeDrainTimeoutSeconds=5)
        old = self.create_database("old")
        self.execute("old", "echo 42 > /data/orders")
        self.patch(self.pool_path, spec={"server": location("large")})
        orders = self.recover("old", old)
        new = self.create_database("new")
        self.assertNotEqual(new, old)
        self.execute("new", f"echo {orders} > /data/orders")
        self.release("old", old)

        result = self.cluster.call("DELETE", f"/api/v1/namespaces/{self.ns}", codes=(200, 409))
        if result.get("code") == 409:  # the pool has already reported the new volume
            self.assertIn("stores persistent volumes", result["message"])
            self.cluster.call("DELETE", self.pool_path)
        self.assertEqual(self.recover("new", new), "42")
        self.release("new", new)
        self.until("the pool is deleted", lambda: not self.items(f"{self.infra}/serverpools"))
        self.cluster.call("DELETE", f"/api/v1/namespaces/{self.ns}", codes=(200, 404))
        self.until("the namespace is deleted",
                   lambda: self.ns not in self.items("/api/v1/namespaces"))


if __name__ == "__main__":
    if reason := nodes.skip_reason():
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    run_tests(__doc__.split("\n", maxsplit=1)[0])
