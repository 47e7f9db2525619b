"""Tests that OOM kills stay in the namespace that overcommits a node. The node has a private cgroup
hierarchy, in which a limit on all pods stands in for the size of the machine.
"""
import contextlib
import ctypes
import os
import resource
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import lan  # noqa: E402
from cluster import SKIP, Cluster, run_tests, wait_for  # noqa: E402
from network_test import pod  # noqa: E402
from nodes import CLONE_NEWNS, Nodes, skip_reason  # noqa: E402

CLONE_NEWCGROUP = 0x02000000
IS_V2 = os.path.exists("/sys/fs/cgroup/cgroup.controllers")
ROOT = Path("/sys/fs/cgroup" if IS_V2 else "/sys/fs/cgroup/memory")
LIMIT = "memory.max" if IS_V2 else "memory.limit_in_bytes"
CAPACITY_MIB = 600


@contextlib.contextmanager
def small_machine():
    """Makes a new cgroup the root of the memory hierarchy for this process and its children."""
    entries = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    own = next(path for _, names, path in entries if names == ("" if IS_V2 else "memory"))
    outer = f"/proc/{os.getpid()}/fd/{os.open(ROOT, os.O_RDONLY)}"
    own = outer + own if os.path.exists(outer + own) else outer
    private = f"{outer if IS_V2 else own}/tutti-test-{os.getpid()}"
    lan.sh(f"mkdir {private}; echo {os.getpid()} >{private}/cgroup.procs")
    try:
        if lan.LIBC.unshare(CLONE_NEWNS | CLONE_NEWCGROUP) != 0:
            raise OSError(ctypes.get_errno(), "unshare")
        lan.sh(f"""mount --make-rprivate /; umount -l {ROOT}
                   mount -t {'cgroup2' if IS_V2 else 'cgroup -o memory'} none {ROOT}
                   mkdir {ROOT}/system {ROOT}/k8s.io""")
        (ROOT / "system/cgroup.procs").write_text("0")
        if IS_V2:
            (ROOT / "cgroup.subtree_control").write_text("+memory")
        (ROOT / "k8s.io" / LIMIT).write_text(f"{CAPACITY_MIB}M")
        yield
    finally:
        Path(own, "cgroup.procs").write_text("0")
        lan.sh(f"find {private} -depth -type d -exec rmdir {{}} + || true")


def mib(percent):
    return CAPACITY_MIB * percent // 100


def hold(percent, count=1):
    """Returns a script whose processes each allocate memory and then print a line."""
    return f"""for i in $(seq {count}); do
                   dd if=/dev/zero bs={mib(percent)}M count=1 |
                       (head -c1 >/dev/null; echo allocated; exec sleep 1000) &
               done; wait"""


def processes(namespace, name):
    """Returns the /proc directories of the namespace's processes with the command `name`."""
    found = []
    for path in ROOT.glob(f"k8s.io/ns-{namespace}/*/*/cgroup.procs"):
        for pid in path.read_text().split():
            with contextlib.suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text().strip() == name:
                    found.append(Path(f"/proc/{pid}"))
    return found


def scores(namespace):
    return [int((path / "oom_score_adj").read_text()) for path in processes(namespace, "dd")]


class MemoryIsolation(unittest.TestCase):
    """The pod `small` has no requests, and must survive every test."""

    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(small_machine())
        network = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(1, address=lan.HUB))
        cls.node = cls.enterClassContext(Nodes(cls.cluster, 1, network))["n1"]
        for name in ("small", "modest", "greedy"):
            manifest = {"metadata": {"name": name}}
            cls.cluster.call("POST", "/api/v1/namespaces", manifest, codes=(201,))
        cls.start("small", hold(7))
        cls.wait_allocated("small")

    def tearDown(self):
        for name in ("greedy", "modest"):
            self.cluster.call("DELETE", f"/api/v1/namespaces/{name}/pods/{name}", codes=(200, 404))
            wait_for(f"{name} is gone", lambda: not (ROOT / f"k8s.io/ns-{name}").exists())
        self.assertEqual(len(processes("small", "dd")), 1)

    @classmethod
    def start(cls, name, script, requested_percent=0):
        requests = {"memory": f"{mib(requested_percent)}Mi"} if requested_percent else {}
        manifest = pod(name, "n1", script, resources={"requests": requests},
                       volumeMounts=[{"name": "v", "mountPath": "/v"}])  # fmt: skip
        manifest["spec"].update(restartPolicy="Never", tolerations=[{"operator": "Exists"}],
                                volumes=[{"name": "v", "emptyDir": {"medium": "Memory"}}])
        cls.cluster.call("POST", f"/api/v1/namespaces/{name}/pods", manifest, codes=(201,))

    @classmethod
    def status(cls, name):
        return cls.cluster.call("GET", f"/api/v1/namespaces/{name}/pods/{name}")["status"]

    @classmethod
    def wait_allocated(cls, name, count=1):
        """Waits until the processes of `hold` have their memory or were killed."""

        def is_done():
            with cls.cluster.pooled_client() as client:
                log = client.call("GET", f"/api/v1/namespaces/{name}/pods/{name}/log").text
            return log.count("allocated") == count or cls.status(name)["phase"] == "Failed"

        wait_for(f"{name} has allocated", is_done)

    def test_1_borrowed_memory_returns_to_the_pod_that_requested_it(self):
        self.start("modest", f"sleep 1000; {hold(50)}", 55)
        (trigger,) = wait_for("modest waits", lambda: processes("modest", "sleep"))
        self.start("greedy", hold(5, 13), 10)
        self.wait_allocated("greedy", 13)
        wait_for("all of greedy runs, and ranks first", lambda: scores("greedy") == [1000] * 13)
        self.node.agent.kill()
        os.kill(int(trigger.name), 9)
        wait_for("the kernel kills without the agent", lambda: len(processes("greedy", "dd")) < 13)
        self.node.agent.start()
        self.wait_allocated("modest")
        self.assertEqual(len(processes("modest", "dd")), 1)

    def test_2_unused_request_evicts_no_shared_memory(self):
        self.start("modest", "exec sleep 1000", 60)
        self.start("greedy", f"head -c {mib(70)}m /dev/zero >/v/f; {hold(1)}")
        self.wait_allocated("greedy")
        wait_for("greedy runs, and ranks first", lambda: scores("greedy") == [1000])
        # The agent restores the score once a second, so three rounds outlast an eviction interval.
        (process,) = processes("greedy", "dd")
        for _ in range(3):
            (process / "oom_score_adj").write_text("999")
            wait_for("the agent restores the score", lambda: scores("greedy") == [1000])
        self.assertEqual(self.status("greedy")["phase"], "Running")

    def test_2b_failed_write_of_a_score_is_logged_and_retried(self):
        (process,) = processes("small", "dd")
        score = process / "oom_score_adj"
        self.node.agent.kill()
        score.write_text("999")
        lan.sh(f"mount --bind -o ro {score} {score}")
        self.node.agent.start()
        wait_for("the agent warns", lambda: "failed to update a pod's OOM score" in self.node.log())
        lan.sh(f"umount -l {score}")
        wait_for("the agent retries", lambda: scores("small") == [500])

    def test_3_only_memory_limits_the_kernel_objects_of_a_user(self):
        # A tmpfs hides the machine's sysctls from the agent.
        instances = Path("/proc/sys/fs/inotify/max_user_instances")
        lan.sh(f"mount -t tmpfs none /proc/sys/fs; mkdir {instances.parent}; echo 128 >{instances}")
        self.node.agent.kill()
        self.node.agent.options += ["--kernel-limits", "raise"]
        self.node.agent.start()
        self.start("modest", "exec sleep 1000")
        wait_for("modest runs", lambda: processes("modest", "sleep"))
        self.assertEqual(int(instances.read_text()), 2**31 - 1)
        if subprocess.run(["prlimit", "--msgqueue=unlimited", "true"], capture_output=True,
                          check=False).returncode == 0:  # fmt: skip
            (process,) = processes("modest", "sleep")
            self.assertRegex((process / "limits").read_text(), "msgqueue size +unlimited ")
        else:  # without CAP_SYS_RESOURCE
            warning = f"set RLIMIT_MSGQUEUE of process {self.node.containerd_pid()}"
            wait_for("the agent warns", lambda: warning in self.node.log())

    def test_4_containers_leave_pending_signals_for_the_node(self):
        (process,) = processes("small", "dd")
        half = resource.getrlimit(resource.RLIMIT_SIGPENDING)[0] // 2
        self.assertRegex((process / "limits").read_text(), f"pending signals +{half} +{half} ")


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
