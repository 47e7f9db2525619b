"""Tests persistent volumes on a real node. A StatefulSet's data lives as long as its claims, and
the data of a static volume is retained.
"""
import glob
import json
import os
import signal
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import lan  # noqa: E402
from cluster import HANG_S, ROOT, SKIP, Cluster, run_tests, wait_for  # noqa: E402
from ctl_test import Ctl  # noqa: E402
from nodes import Nodes, mounts_below, skip_reason  # noqa: E402
from restore_test import restore  # noqa: E402

IMAGE = "tutti.local/sys:busybox"
EXAMPLE = f"{ROOT}/docs/examples/workloads/volumes.yaml"  # pod notes-0 logs each of its starts


def pod_spec(script, **more):
    main = {"name": "main", "image": IMAGE, "imagePullPolicy": "Never",
            "command": ["/bin/sh", "-c", script],
            "volumeMounts": [{"name": "data", "mountPath": "/data"}]}  # fmt: skip
    return {"terminationGracePeriodSeconds": 0, "containers": [main], **more}


def static_volume(path):
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "",
            "resources": {"requests": {"storage": "1Mi"}}}  # fmt: skip
    used = [{"name": "data", "persistentVolumeClaim": {"claimName": "own"}}]
    return [
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "own"},
         "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
                  "hostPath": {"path": path}}},
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "own"},
         "spec": spec},
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "own"},
         "spec": pod_spec("echo hello > /data/word; exec sleep 1000", volumes=used)},
    ]  # fmt: skip


def text_of(path):
    try:
        with open(path, encoding="utf-8") as handle:
            return handle.read()
    except FileNotFoundError:
        return ""


class VolumesTest(unittest.TestCase):
    """All tests share one cluster."""

    @classmethod
    def setUpClass(cls):
        network = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(count=1, address=lan.HUB))
        cls.nodes = cls.enterClassContext(Nodes(cls.cluster, 1, network))
        cls.ctl = Ctl(cls.cluster, list(cls.cluster.servers.values()))
        cls.ctl.ok("wait", "node/n1", "--for=create", f"--timeout={HANG_S}s")
        cls.ctl.ok("wait", "node/n1", "--for=condition=Ready", f"--timeout={HANG_S}s")

    def run(self, result=None):
        failed = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > failed:
            type(self).cluster.keep = True  # prints the log tails

    def apply(self, *objects):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        return self.ctl.ok("apply", "-f", "-", stdin=text)

    def directories(self):
        return glob.glob(f"{self.cluster.dir}/**/volumes/pvc-*", recursive=True)

    def test_data_lives_as_long_as_the_claim(self):
        def starts():
            return sum(len(text_of(f"{path}/starts").splitlines()) for path in self.directories())

        self.ctl.ok("apply", "-f", EXAMPLE)
        wait_for("the first start", lambda: starts() == 1, 20)
        wait_for("the node's word", lambda: "DirectoryMade" in self.ctl.ok("get", "pv"), 10)
        self.ctl.ok("delete", "pod/notes-0")
        wait_for("the second start", lambda: starts() == 2, 20)
        self.ctl.ok("delete", "statefulset/notes")
        self.ctl.ok("wait", "pod/notes-0", "--for=delete", f"--timeout={HANG_S}s")
        self.assertEqual(starts(), 2)
        self.ctl.ok("wait", "node/n1", "--for=condition=LocalVolumesPresent",
                    f"--timeout={HANG_S}s")  # fmt: skip
        self.ctl.ok("delete", "pvc/notes-notes-0")
        wait_for("the end of the directory", lambda: not self.directories(), HANG_S)
        wait_for("the end of the volume", lambda: "pvc-" not in self.ctl.ok("get", "pv"), 10)

    @unittest.skipUnless(os.path.exists("/dev/loop-control") and os.path.exists("/sbin/mke2fs"),
                         "needs loop devices and mke2fs")  # fmt: skip
    def test_capacity_and_share_are_enforced(self):
        def create(name, size, script):
            spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
            used = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
            self.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
                        "metadata": {"name": name}, "spec": spec},
                       {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
                        "spec": pod_spec(script, volumes=used, restartPolicy="Never")})  # fmt: skip

        volumes = f"{self.nodes['n1'].data_dir}/volumes"
        create("fills", "16Mi", "dd if=/dev/zero of=/data/f bs=1M count=32 2>&1")
        create("large", "1Pi", "exit 0")
        self.ctl.ok("wait", "pod/fills", "--for=jsonpath={.status.phase}=Failed",
                    f"--timeout={HANG_S}s")  # fmt: skip
        (path,) = glob.glob(f"{volumes}/*/f")
        self.assertIn(os.path.getsize(path) >> 20, (14, 15))
        wait_for("the Event about the share", lambda: "of the share of namespace default"
                 in self.ctl.ok("events", "pod/large"), HANG_S)  # fmt: skip
        self.ctl.ok("delete", "pod/fills", "pod/large", "pvc/fills", "pvc/large")
        wait_for("the volumes are deleted", lambda: "pvc-" not in self.ctl.ok("get", "pv"), HANG_S)
        self.assertEqual(mounts_below(volumes) + os.listdir(f"{volumes}/.images"), [])

    def test_pods_created_after_a_backup_are_kept_until_the_resume(self):
        node = self.nodes["n1"]

        def create(name, volume):
            script = f"echo started >> /data/{name}; exec sleep 1000"
            spec = pod_spec(script, volumes=[{"name": "data", **volume}])
            self.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
                        "spec": spec})  # fmt: skip

        def starts():
            """Returns the number of starts that the volumes record for each pod."""
            patterns = ("volumes/pvc-*/before", "volumes/pvc-*/after", "pods/*/volumes/*/scratch")
            return [sum(text_of(path).count("\n") for path in glob.glob(f"{node.data_dir}/{each}"))
                    for each in patterns]  # fmt: skip

        def plan():
            return self.cluster.ctl("cluster", "plan", code=2)

        def is_waiting():
            pod = self.cluster.call("GET", "/api/v1/namespaces/default/pods/before")
            return "WaitingForOrphanedPod" in json.dumps(pod["status"])

        claim = {"persistentVolumeClaim": {"claimName": "db"}}
        self.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "db"},
                    "spec": {"accessModes": ["ReadWriteOnce"],
                             "resources": {"requests": {"storage": "10Mi"}}}})  # fmt: skip
        create("before", claim)
        wait_for("the first start", lambda: starts() == [1, 0, 0])
        self.cluster.ctl("cluster", "backup", f"{self.cluster.dir}/backup")
        self.ctl.ok("delete", "pod/before")
        wait_for("the node is empty", lambda: not node.containers(), step_s=0.1)
        create("after", claim)
        create("scratch", {"emptyDir": {}})
        wait_for("the later pods start", lambda: starts() == [1, 1, 1])
        wait_for("two sandboxes and two containers run", lambda: len(node.tasks()) == 4, step_s=0.1)
        tasks = node.tasks()

        restore(self.cluster)
        wait_for("the plan lists the pods", lambda: "default/scratch" in plan(), step_s=0.2)
        wait_for("the restored pod waits for its claim", is_waiting)
        node.agent.kill()
        node.agent.start()
        wait_for("the new agent keeps the pods", lambda: node.log().count("keeping pods that") == 2)
        self.assertEqual(node.tasks(), tasks)
        self.assertEqual(starts(), [1, 1, 1])

        self.cluster.ctl("cluster", "resume", "--yes")
        wait_for("the restored pod replaces the later ones", lambda: starts() == [2, 1, 0])
        wait_for("the condition is removed", lambda: "OrphanedPodsPresent" not in json.dumps(
            self.cluster.call("GET", "/api/v1/nodes/n1")["status"]))  # fmt: skip
        self.ctl.ok("delete", "pod/before", "pvc/db")
        wait_for("the volume is deleted", lambda: "pvc-" not in self.ctl.ok("get", "pv"), HANG_S)

    def test_a_static_volume_is_retained(self):
        path = f"{self.cluster.dir}/by-hand"
        self.apply(*static_volume(path))
        wait_for("the pod to write", lambda: text_of(f"{path}/word") == "hello\n", 20)
        self.ctl.ok("delete", "pod/own", "pvc/own")
        wait_for("the end of the claim", lambda: "Released" in self.ctl.ok("get", "pv"), 20)
        self.assertEqual(text_of(f"{path}/word"), "hello\n")

    def test_a_pod_waiting_for_a_volume_reports_it(self):
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        used = [{"name": "data", "persistentVolumeClaim": {"claimName": "early"}}]
        self.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
                    "metadata": {"name": "early"}, "spec": spec},
                   {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "early"},
                    "spec": pod_spec("exit 0", volumes=used, nodeName="n1")})  # fmt: skip
        wait_for("its Event", lambda: "has no volume yet" in self.ctl.ok("events", "pod/early"), 30)
        wait_for("its status",
                 lambda: "has no volume yet" in self.ctl.run("why", "pod/early").stdout)
        self.ctl.ok("delete", "pod/early", "pvc/early")


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    lan.enter()
    run_tests(__doc__)
