"""Tests a node on which pods or the host exhaust containerd's disk, state directory or memory."""
import glob
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import lan  # noqa: E402
import pressure_test  # noqa: E402
from cluster import ROOT, SKIP, run_tests, wait_for  # noqa: E402
from network_test import pod  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402
from pressure_test import PODS, SLEEP, with_volume, write  # noqa: E402

START = 'cd "$1" && . tools/lib.sh && . tools/containerd.sh && containerd_start "$2" n1'


def probe(*command, **more):
    return {"exec": {"command": command}, "periodSeconds": 1, "timeoutSeconds": 1000, **more}


class SmallRootNodes(Nodes):
    def prepare(self, node):
        root = f"{node.runtime_dir}/root"
        lan.sh(f"mkdir -p {root}; mount -t tmpfs -o size=128m none {root}")
        node.agent.options = pressure_test.OPTIONS


class RuntimeCase(pressure_test.PressureCase):
    nodes = SmallRootNodes

    def run_pod(self, manifest):
        self.create(manifest)
        self.wait_phase(manifest["metadata"]["name"], "Running")

    def status(self, name):
        return self.get(name)["status"]["containerStatuses"][0]

    def container_id(self, name):
        return self.status(name)["containerID"].partition("://")[2]

    def volume(self, name):
        return f"{self.node.data_dir}/pods/{self.get(name)['metadata']['uid']}/volumes/v"


class FullDiskTest(RuntimeCase):
    def restart_containerd(self):
        self.node.kill_containerd()
        subprocess.run([*self.node.enter, "bash", "-c", START, "-", ROOT,
                        f"{self.node.dir}/containerd"], check=True)  # fmt: skip

    def fill_root(self):
        path = f"{self.node.runtime_dir}/root/filler"
        lan.sh(f"cat /dev/zero >{path} 2>/dev/null || true")
        self.addCleanup(os.remove, path)

    def run_large_pod(self, name):
        self.run_pod(with_volume(name, f"{write('/f', 70)}; touch /v/done; {SLEEP}"))
        wait_for("the file is written", lambda: os.path.exists(f"{self.volume(name)}/done"))

    def test_pod_is_evicted_from_a_completely_full_disk(self):
        self.run_large_pod("fills")
        self.node.agent.kill()
        self.fill_root()
        self.node.agent.start()
        self.wait_evicted("fills", "low on resource: ephemeral-storage", True)

    def test_containers_remain_managed_after_containerd_starts_on_a_full_disk(self):
        loop = "until [ -e /v/end ]; do sleep 0.1; done"
        job = with_volume("job", loop, readinessProbe=probe("test", "-e", "/v/ready"))
        job["spec"]["restartPolicy"] = "Never"
        self.run_pod(job)
        self.run_pod(with_volume("slow", f"trap 'touch /v/signaled' TERM; {loop}"))
        self.run_large_pod("large")
        removed = {self.container_id("slow"), self.container_id("large")}
        self.node.agent.kill()
        self.fill_root()
        self.restart_containerd()
        self.node.agent.start()
        wait_for("a pod has failed", lambda: any(
            self.get(name)["status"]["phase"] == "Failed" for name in ("job", "large")))
        self.assertEqual(self.get("job")["status"]["phase"], "Running")
        self.wait_evicted("large", "low on resource: ephemeral-storage", True)
        self.assertIn("failed to load a container", self.node.log())

        lan.sh(f"touch {self.volume('job')}/ready")
        wait_for("the probe succeeds", lambda: self.status("job")["ready"])
        lan.sh(f"touch {self.volume('job')}/end")
        self.wait_phase("job", "Succeeded")
        marker = f"{self.volume('slow')}/signaled"
        self.cluster.call("DELETE", f"{PODS}/slow?gracePeriodSeconds=4")
        wait_for("the container receives SIGTERM", lambda: os.path.exists(marker))
        wait_for("the containers are removed", lambda: not removed & set(self.node.containers()))
        self.restart_containerd()
        self.wait_taints([])
        self.run_pod(pod("later", "n1", SLEEP))


class ExecTest(RuntimeCase):
    def test_probes_beyond_the_limit_run_without_buffers(self):
        holder = with_volume("holder", SLEEP,
                             readinessProbe=probe("sh", "-c", f"mktemp -p /v; {SLEEP}"))
        holder["spec"]["containers"] = [
            {**holder["spec"]["containers"][0], "name": f"c{i}"} for i in range(8)]
        self.run_pod(holder)
        self.addCleanup(self.cluster.ctl, "delete", "pod", "holder", "--grace-period", "1")
        wait_for("all probes run", lambda: len(os.listdir(self.volume("holder"))) == 8)
        fifos = glob.glob(f"{self.node.runtime_dir}/state/*.cri/containers/*/io/*/*-stdout")
        execs = [path for path in fifos if path.split("/")[-4] not in os.path.basename(path)]
        self.assertLessEqual(len(execs), 4)

        script = 'echo a; echo b >&2; [ "$(id -u)$A" = 7b ]; [ ! -e /v/fails ]; '
        script += f"[ ! -e /v/hangs ] || {SLEEP}"
        self.run_pod(with_volume(
            "probed", SLEEP, env=[{"name": "A", "value": "b"}], securityContext={"runAsUser": 7},
            tty=True, stdin=True,
            readinessProbe=probe("sh", "-ec", script, timeoutSeconds=1, failureThreshold=1)))
        self.addCleanup(self.cluster.ctl, "delete", "pod", "probed", "--grace-period", "1")
        wait_for("the pod is ready", lambda: self.status("probed")["ready"])
        for fault in ("fails", "hangs"):
            lan.sh(f"touch {self.volume('probed')}/{fault}")
            wait_for(f"the probe {fault}", lambda: not self.status("probed")["ready"])
            os.remove(f"{self.volume('probed')}/{fault}")
            wait_for("the pod is ready", lambda: self.status("probed")["ready"])
        wait_for("only the main process remains", lambda: len(
            self.node.ctr("tasks", "ps", self.container_id("probed")).splitlines()) == 2)

    def test_log_of_failed_execs_is_truncated(self):
        self.cluster.call("POST", "/apis/node.k8s.io/v1/runtimeclasses",
                          {"metadata": {"name": "runc"}, "handler": "runc"}, codes=(201,))
        manifest = pod("typo", "n1", SLEEP, readinessProbe=probe("/" + "x" * 3000))
        manifest["spec"]["runtimeClassName"] = "runc"
        self.run_pod(manifest)
        self.addCleanup(self.cluster.ctl, "delete", "pod", "typo", "--grace-period", "1")
        bundles = f"{self.node.runtime_dir}/state/*/k8s.io"
        (log,) = glob.glob(f"{bundles}/{self.container_id('typo')}/log.json")
        wait_for("the log grows", lambda: os.path.getsize(log) > 10000)
        wait_for("the log leaves its range", lambda: not 10000 < os.path.getsize(log) < 40000)
        self.assertLess(os.path.getsize(log), 40000)


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
