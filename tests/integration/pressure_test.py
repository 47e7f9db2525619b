"""Tests that a node protects itself: pressure conditions, eviction, storage limits and garbage
collection. The node's disk is a small tmpfs or ext4 image, and its memory is small because most is
reserved.
"""
import contextlib
import glob
import gzip
import io
import json
import os
import re
import signal
import socketserver
import subprocess
import sys
import tarfile
import threading
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import lan  # noqa: E402
from cluster import HANG_S, SKIP, Cluster, run_tests, wait_for  # noqa: E402
from network_test import pod  # noqa: E402
from nodes import Nodes, processes_below, skip_reason  # noqa: E402
from tenant_pods_test import LOGIN, PrivateRegistry, digest_of, private_blobs  # noqa: E402

PODS = "/api/v1/namespaces/default/pods"
SLEEP = "exec sleep 1000"
MIB = 1 << 20
DISK_MIB = 128
FREE_MIB = "$(df -m /v | awk 'END { print $(NF - 2) }')"  # as a pod's shell computes it
POD_MEMORY_MIB = 200
MEMORY = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
OPTIONS = ["--eviction-pressure-transition-period", "0s", "--minimum-image-ttl-duration", "1s",
           "--volume-namespace-share", "0"]  # only a volume without a limit can cause pressure
# Only some tests reserve memory, because files on the tmpfs count as memory too.
RESERVED = ["--system-reserved", f"cpu=100m,memory={MEMORY - POD_MEMORY_MIB * MIB}"]
# hide HOLDER PATH MIB: allocates a file without a name, and leaves it only to HOLDER.
HIDE = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/io_uring.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
static int in_socket(int fd)
{
    int pair[2];
    struct { struct cmsghdr header; int fd; } control = {
        {CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}, fd};
    struct msghdr message = {.msg_control = &control, .msg_controllen = sizeof control};
    return socketpair(AF_UNIX, SOCK_DGRAM, 0, pair) || sendmsg(pair[0], &message, 0);
}
static int in_ring(int fd)
{
    int ring = syscall(SYS_io_uring_setup, 1, &(struct io_uring_params){0});
    return syscall(SYS_io_uring_register, ring, IORING_REGISTER_FILES, &fd, 1) ||
           mmap(NULL, 64, PROT_READ, MAP_SHARED, ring, 0) == MAP_FAILED || close(ring);
}
/* Moves the file into whichever of two directories the agent is not about to read. */
static int keep_moving(long mib)
{
    char event[4096];
    int watch = inotify_init(), is_in_a = 1;
    if (mkdir("/v/a", 0700) || mkdir("/v/b", 0700) || unlink("/v/hide")) return 1;
    int a = inotify_add_watch(watch, "/v/a", IN_OPEN | IN_ONLYDIR);
    inotify_add_watch(watch, "/v/b", IN_OPEN | IN_ONLYDIR);
    for (int i = 0; i < 6000; i++) { /* the agent needs time to reach the file */
        sprintf(event, "/v/%c/%d", "ab"[i % 2], i);
        link("/v/ballast", event) == 0 || close(creat("/v/ballast", 0600));
    }
    posix_fallocate(creat("/v/a/f", 0600), 0, mib << 20);
    while (read(watch, event, sizeof event) > 0) {
        is_in_a = ((struct inotify_event *)event)->wd != a;
        rename(is_in_a ? "/v/b/f" : "/v/a/f", is_in_a ? "/v/a/f" : "/v/b/f");
    }
    return 1;
}
int main(int argc, char **argv)
{
    if (strcmp(argv[1], "move") == 0) return keep_moving(atol(argv[3]));
    int is_deep = strcmp(argv[1], "deep") == 0;
    for (int i = 0; strstr(argv[1], "deep") && i < 20; i++) {
        char name[256] = "";
        if (mkdir(memset(name, 'd', 255), 0700) || chdir(name)) return 1;
    }
    int fd = open(argv[2], O_RDWR | O_CREAT, 0600);
    return (!is_deep && (unlink(argv[2]) || (argv[1][0] == 's' ? in_socket(fd) : in_ring(fd)))) ||
           posix_fallocate(fd, 0, atol(argv[3]) << 20) || close(fd) || unlink("/v/hide") || pause();
}
"""


class Endless(bytes):
    """A blob of which PrivateRegistry announces more than it sends."""

    def __len__(self):
        return 1 << 30


def write(path, mib):
    return f"dd if=/dev/zero of={path} bs=1M count={mib}"


def with_volume(name, script, empty_dir=None, **more):
    manifest = pod(name, "n1", script, volumeMounts=[{"name": "v", "mountPath": "/v"}], **more)
    manifest["spec"]["volumes"] = [{"name": "v", "emptyDir": empty_dir or {}}]
    return manifest


def condition(found, kind):
    return next((c for c in found["status"].get("conditions", []) if c["type"] == kind), {})


class SmallNodes(Nodes):
    def prepare(self, node):
        lan.sh(f"mount -t tmpfs -o size={DISK_MIB}m,nr_inodes=20000 none {node.dir}")
        node.log_path = f"{self.cluster.dir}/{node.name}.log"
        node.agent.options = OPTIONS


class Ext4Nodes(Nodes):
    def prepare(self, node):
        # Small groups, so that the inodes are in several meta groups.
        lan.sh(f"""mke2fs -qt ext4 -m0 -g1024 -Ometa_bg,^resize_inode {node.dir}/disk {DISK_MIB}M
                   mount -o loop {node.dir}/disk {node.dir}""")
        node.log_path = f"{self.cluster.dir}/{node.name}.log"
        node.agent.options = ["--eviction-pressure-transition-period", "0s"]


class PressureCase(unittest.TestCase):
    """The pod `neighbor` uses some disk and memory, and must survive every test."""

    nodes = SmallNodes

    @classmethod
    def setUpClass(cls):
        network = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(1, address=lan.HUB))
        cls.node = cls.enterClassContext(cls.nodes(cls.cluster, 1, network))["n1"]
        cls.create(with_volume("neighbor", f"{write('/v/f', 2)}; {SLEEP}", {"sizeLimit": "4Mi"}))
        cls.wait_phase("neighbor", "Running")

    def tearDown(self):
        self.wait_taints([])
        status = self.get("neighbor")["status"]
        self.assertEqual(status["phase"], "Running", status)
        self.assertEqual(status["containerStatuses"][0]["restartCount"], 0)

    @classmethod
    def create(cls, manifest):
        """Creates a pod, and recreates it while its node rejects it: the agent can still be under
        pressure when the Node has no taint yet.
        """
        name = manifest["metadata"]["name"]

        def decided():
            status = cls.get(name)["status"]
            return ("containerStatuses" in status or status["phase"] == "Failed") and status

        def is_admitted():
            cls.cluster.call("POST", PODS, manifest, codes=(201,))
            if not manifest["spec"].get("nodeName"):
                return True
            status = wait_for(f"the agent has seen {name}", decided)
            if not status.get("message", "").startswith("Pod was rejected"):
                return True
            cls.cluster.ctl("delete", "pod", name)
            return False

        wait_for(f"{name} is admitted", is_admitted, step_s=0.2)

    @classmethod
    def get(cls, name):
        return cls.cluster.call("GET", f"{PODS}/{name}")

    @classmethod
    def wait_phase(cls, name, phase):
        wait_for(f"{name} is {phase}", lambda: cls.get(name)["status"]["phase"] == phase)

    def get_node(self):
        return self.cluster.call("GET", "/api/v1/nodes/n1")

    def wait_taints(self, names):
        keys = [f"node.kubernetes.io/{name}-pressure" for name in names]
        wait_for(f"the taints are {keys}",
                 lambda: [t["key"] for t in self.get_node()["spec"].get("taints", [])] == keys,
                 HANG_S, 0.2)  # fmt: skip

    def wait_purged(self, name):
        uid = self.get(name)["metadata"]["uid"]
        path = f"{self.node.data_dir}/pods/{uid}"
        wait_for(f"the files of {name} are removed", lambda: not os.path.exists(path), HANG_S, 0.2)

    def wait_evicted(self, name, message, is_disruption):
        self.wait_phase(name, "Failed")
        self.wait_purged(name)
        wait_for(f"{name} has terminated", lambda: "terminated" in self.get(name)["status"][
            "containerStatuses"][0]["state"], HANG_S, 0.2)  # fmt: skip
        found = self.get(name)
        self.assertEqual(found["status"]["reason"], "Evicted")
        self.assertIn(message, found["status"]["message"])
        self.assertEqual(condition(found, "DisruptionTarget").get("reason"),
                         "TerminationByKubelet" if is_disruption else None)  # fmt: skip

    def fill_disk(self, free_mib):
        disk = os.statvfs(self.node.dir)
        lan.sh(write(f"{self.node.dir}/filler", disk.f_bavail * disk.f_frsize // MIB - free_mib))

    def restart_agent(self, *options):
        starts = self.node.log().count('"agent started"')
        self.assertEqual(self.node.agent.stop(), 0)
        self.node.agent.options = [*OPTIONS, *options]
        self.node.agent.start()
        # An agent that has not installed its signal handlers yet would not stop gracefully.
        wait_for("the agent has started", lambda: self.node.log().count('"agent started"') > starts)

    def hide(self, name, arguments):
        """Runs HIDE in a new pod, and waits until it has succeeded or the pod is evicted."""
        script = f"touch /v/waits; while [ -e /v/waits ]; do sleep 0.1; done; /v/hide {arguments}"
        self.create(with_volume(name, script))
        self.addCleanup(self.cluster.ctl, "delete", "pod", name, "--grace-period", "1")
        pattern = f"{self.node.data_dir}/pods/{self.get(name)['metadata']['uid']}/**/waits"
        marker = wait_for("the pod waits", lambda: glob.glob(pattern, recursive=True))[0]
        program = f"{os.path.dirname(marker)}/hide"
        subprocess.run(["gcc", "-static", "-xc", "-o", program, "-"],
                       input=HIDE, text=True, check=True)  # fmt: skip
        os.remove(marker)
        wait_for("the file is hidden", lambda: not os.path.exists(program))

    def serve(self, blobs):
        """Starts a registry that needs the Secret `login`, and returns its host."""
        with self.node.place.inside():  # containerd accepts plain HTTP on loopback
            registry = socketserver.ThreadingTCPServer(("127.0.0.1", 0), PrivateRegistry)
        self.enterContext(registry)
        registry.daemon_threads, registry.blobs = True, blobs
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        self.addCleanup(registry.shutdown)
        host = f"127.0.0.1:{registry.server_address[1]}"
        self.cluster.call("POST", "/api/v1/namespaces/default/secrets", {
            "metadata": {"name": "login"}, "type": "kubernetes.io/dockerconfigjson",
            "stringData": {".dockerconfigjson": json.dumps({"auths": {host: {"auth": LOGIN}}})},
        }, codes=(201,))  # fmt: skip
        self.addCleanup(self.cluster.ctl, "delete", "secret", "login")
        return host


class HiddenUsageTest(PressureCase):
    nodes = Ext4Nodes
    MOST = f"$(({FREE_MIB} - 4))"

    def free_mib(self):
        disk = os.statvfs(self.node.dir)
        return disk.f_bavail * disk.f_frsize // MIB

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_pod_is_evicted_for_a_deleted_file_that_only_the_kernel_holds(self):
        for name, arguments in (("socket", "socket /v/f"), ("ring", "io_uring /f"),
                                ("long", "socket-deep f")):  # fmt: skip
            self.hide(name, f"{arguments} {self.MOST}")
            self.wait_evicted(name, "The node was low on resource: ephemeral-storage", True)
            self.wait_taints([])

    def test_pod_is_evicted_for_a_file_with_a_long_path_in_its_layer(self):
        self.hide("deep", f"deep f {self.MOST}")
        self.wait_evicted("deep", "The node was low on resource: ephemeral-storage", True)

    def test_pod_is_evicted_although_it_moves_its_file_ahead_of_the_scan(self):
        self.hide("moves", f"move f {self.MOST}")
        self.wait_evicted("moves", "The node was low on resource: ephemeral-storage", True)

    def test_pull_that_fills_the_disk_and_never_completes_is_canceled(self):
        blobs, layer = private_blobs(), Endless((self.free_mib() - 8) * MIB)
        manifest = json.loads(blobs["own"])
        config = json.loads(blobs[manifest["config"]["digest"]])
        config["rootfs"]["diff_ids"] = [digest_of(b"")]
        config = json.dumps(config).encode()
        manifest["config"].update(digest=digest_of(config), size=len(config))
        manifest["layers"] = [{**manifest["layers"][0], "digest": digest_of(b"x"),
                               "size": len(layer)}]  # fmt: skip
        own = json.dumps(manifest).encode()
        blobs = {"own": own, digest_of(b"x"): layer, **{digest_of(b): b for b in (own, config)}}
        manifest = pod("pulls", "n1", SLEEP, image=f"{self.serve(blobs)}/app:own",
                       imagePullPolicy="Always")  # fmt: skip
        manifest["spec"]["imagePullSecrets"] = [{"name": "login"}]
        self.create(manifest)
        self.addCleanup(self.cluster.ctl, "delete", "pod", "pulls")
        wait_for("the disk is full", lambda: self.free_mib() < 15, HANG_S, 0.01)
        blobs.clear()
        wait_for("the space is free", lambda: self.free_mib() > DISK_MIB // 2)

    def test_blob_that_a_pull_attaches_to_a_preloaded_image_is_removed(self):
        blobs, junk = private_blobs(), bytes(30 * MIB)
        manifest = json.loads(blobs["copy"])
        manifest["layers"].append({"mediaType": "application/x-junk", "digest": digest_of(junk),
                                   "size": len(junk)})  # fmt: skip
        own = json.dumps(manifest).encode()
        blobs.update({"own": own, digest_of(own): own, digest_of(junk): junk})
        manifest = pod("alias", "n1", SLEEP, image=f"{self.serve(blobs)}/app:own",
                       imagePullPolicy="Always")  # fmt: skip
        manifest["spec"]["imagePullSecrets"] = [{"name": "login"}]
        self.create(manifest)
        self.addCleanup(self.cluster.ctl, "delete", "pod", "alias", "--grace-period", "1")
        self.wait_phase("alias", "Running")
        self.addCleanup(os.remove, f"{self.node.dir}/filler")
        self.fill_disk(8)
        wait_for("the blob is removed", lambda: self.free_mib() > 30)

    def test_deleted_files_of_other_programs_are_not_truncated(self):
        snapshots = f"{self.node.runtime_dir}/root/io.containerd.snapshotter.v1.overlayfs/snapshots"
        files = []
        for top, depth in ((f"{self.node.dir}/host", 20), (f"{snapshots}/99999", 1)):
            os.mkdir(top)
            directory = os.open(top, os.O_PATH)
            for _ in range(depth):
                self.addCleanup(os.close, directory)
                os.mkdir("d" * 255, dir_fd=directory)
                directory = os.open("d" * 255, os.O_PATH, dir_fd=directory)
            files.append(os.open("f", os.O_RDWR | os.O_CREAT, dir_fd=directory))
            self.addCleanup(os.close, files[-1])
            os.close(directory)
            os.write(files[-1], bytes(MIB))
            lan.sh(f"rm -r {top}")
        self.hide("fills", f"socket /v/f {self.MOST}")
        self.wait_evicted("fills", "The node was low on resource: ephemeral-storage", True)
        self.assertEqual([os.fstat(file).st_size for file in files], [MIB, MIB])

    def test_deleted_file_of_a_removed_pod_is_truncated(self):
        for place, pattern in (("/v", f"{self.node.data_dir}/pods/*/**/passed"),
                               ("", f"{self.node.runtime_dir}/root/*/snapshots/*/fs/passed")):
            self.create(with_volume("removed", f"touch {place}/passed; {SLEEP}"))
            path = wait_for("the file exists", lambda p=pattern: glob.glob(p, recursive=True))[0]
            with open(path, "wb") as file:  # as another pod that has received the descriptor
                self.cluster.ctl("delete", "pod", "removed", "--grace-period", "1")
                wait_for("the pod is removed", lambda p=path: not os.path.exists(p))
                os.posix_fallocate(file.fileno(), 0, (self.free_mib() - 4) * MIB)
                wait_for("the space is free", lambda: self.free_mib() > DISK_MIB // 2)

    def test_namespace_leaves_a_quarter_of_the_space_to_the_volumes_of_others(self):
        size_mib = (self.free_mib() - DISK_MIB * 15 // 100) * 4 // 5
        claims = "/api/v1/namespaces/default/persistentvolumeclaims"
        self.cluster.call("POST", claims, {"metadata": {"name": "most"}, "spec": {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": f"{size_mib}Mi"}}}}, codes=(201,))  # fmt: skip
        manifest = with_volume("most", SLEEP)
        manifest["spec"].update(nodeName="", volumes=[
            {"name": "v", "persistentVolumeClaim": {"claimName": "most"}}])  # fmt: skip
        self.create(manifest)
        self.addCleanup(self.cluster.ctl, "delete", "pod/most", "pvc/most")
        wait_for("the volume is rejected", lambda: "remain of the share"
                 in self.cluster.ctl("events", "pod/most"), HANG_S, 0.2)  # fmt: skip

    def test_pod_is_evicted_for_a_large_image(self):
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "other"}},
                          codes=(201,))  # fmt: skip
        self.cluster.call("POST", "/api/v1/namespaces/other/pods", pod("shares", "n1", SLEEP),
                          codes=(201,))  # fmt: skip
        size_mib = self.free_mib() - 30
        blobs, layer = private_blobs(), io.BytesIO()
        with tarfile.open(fileobj=layer, mode="w") as archive:
            member = tarfile.TarInfo("large")
            member.size = size_mib * MIB
            archive.addfile(member, io.BytesIO(b"x" * member.size))
        manifest, packed = json.loads(blobs["copy"]), gzip.compress(layer.getvalue(), 1)
        config = json.loads(blobs[manifest["config"]["digest"]])
        config["rootfs"]["diff_ids"].append(digest_of(layer.getvalue()))
        config = json.dumps(config).encode()
        manifest["config"].update(digest=digest_of(config), size=len(config))
        manifest["layers"].append({"mediaType": "application/vnd.oci.image.layer.v1.tar+gzip",
                                   "digest": digest_of(packed), "size": len(packed)})  # fmt: skip
        own = json.dumps(manifest).encode()
        blobs.update({"own": own, **{digest_of(blob): blob for blob in (own, config, packed)}})
        manifest = pod("large", "n1", SLEEP, image=f"{self.serve(blobs)}/app:own",
                       imagePullPolicy="Always")  # fmt: skip
        manifest["spec"]["imagePullSecrets"] = [{"name": "login"}]
        self.create(manifest)
        self.wait_phase("large", "Running")
        self.addCleanup(self.cluster.ctl, "delete", "pod", "large")
        self.addCleanup(os.remove, f"{self.node.dir}/filler")
        self.fill_disk(12)
        self.wait_evicted("large", "The node was low on resource: ephemeral-storage", True)
        wait_for("the image is removed", lambda: self.free_mib() > 10 + size_mib)


class BackoffTest(PressureCase):
    TENANT = "/api/v1/namespaces/tenant/pods"

    def test_only_the_namespace_that_caused_pressure_waits(self):
        def status(name):
            return self.cluster.call("GET", f"{self.TENANT}/{name}")["status"]

        def create(name, node, script):
            manifest = with_volume(name, script)
            manifest["spec"].update(nodeName=node, tolerations=[{"operator": "Exists"}])
            self.cluster.call("POST", self.TENANT, manifest, codes=(201,))

        def fill(name):
            waits = "touch /v/waits; while [ -e /v/waits ]; do sleep 0.1; done"
            create(name, "n1", f"{waits}; {write('/v/f', f'$(({FREE_MIB} - 4))')}; {SLEEP}")
            uid = self.cluster.call("GET", f"{self.TENANT}/{name}")["metadata"]["uid"]
            (marker,) = wait_for("the pod waits", lambda: glob.glob(
                f"{self.node.data_dir}/pods/{uid}/**/waits", recursive=True))  # fmt: skip
            os.remove(marker)
            wait_for(f"{name} is evicted", lambda: status(name).get("reason") == "Evicted")
            wait_for("the pressure has ended", lambda: not os.path.exists(os.path.dirname(marker))
                     and condition(self.get_node(), "DiskPressure")["status"] == "False")

        self.restart_agent("--eviction-pressure-transition-period", "5m")
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "tenant"}},
                          codes=(201,))  # fmt: skip
        fill("fills-0")
        wait_for("the backoff is reported", lambda: condition(
            self.get_node(), "NamespaceBackOff").get("message") == "tenant")  # fmt: skip
        create("scheduled", "", SLEEP)
        create("bound", "n1", SLEEP)
        self.create(pod("other", "", SLEEP))
        self.wait_phase("other", "Running")
        self.assertIn("that this namespace caused", json.dumps(status("scheduled")))
        self.assertIn("NamespaceBackOff", json.dumps(status("bound")))

        self.restart_agent("--eviction-pressure-transition-period", "40s")  # forgets the backoff
        fill("fills-1")
        create("after", "n1", SLEEP)
        wait_for("the backoff has ended", lambda: all(
            status(name)["phase"] == "Running" for name in ("scheduled", "bound", "after")))

    def test_brief_pressure_ends_soon(self):
        os.mkdir(directory := f"{self.node.dir}/many")
        lan.sh(f"cd {directory}; seq 16000 | xargs touch")
        self.restart_agent("--eviction-pressure-transition-period", "5m",
                           "--eviction-hard", "nodefs.inodesFree<10000")  # fmt: skip
        self.wait_taints(["disk"])
        lan.sh(f"rm -r {directory}")
        wait_for("the taint is removed long before the transition period ends",
                 lambda: not self.get_node()["spec"].get("taints"), 120, 0.2, strict=True)


class PressureTest(PressureCase):
    def test_allocatable_excludes_reservations_and_thresholds(self):
        self.restart_agent(*RESERVED)
        wait_for("the reservation is reported", lambda: self.get_node()["status"].get(
            "allocatable", {}).get("memory") == f"{POD_MEMORY_MIB - 100}Mi")  # fmt: skip
        status = self.get_node()["status"]
        self.assertEqual(status["capacity"]["ephemeral-storage"], f"{DISK_MIB}Mi")
        self.assertEqual(status["allocatable"]["cpu"], f"{os.cpu_count() * 1000 - 100}m")
        manifest = pod("large", "", SLEEP, resources={"requests": {"ephemeral-storage": "120Mi"}})
        self.create(manifest)
        wait_for("the scheduler finds no room", lambda: "too little free ephemeral-storage" in
                 condition(self.get("large"), "PodScheduled").get("message", ""))  # fmt: skip
        self.cluster.ctl("delete", "pod", "large")
        manifest["spec"]["nodeName"] = "n1"
        self.create(manifest)
        self.assertEqual(self.get("large")["status"].get("reason"), "OutOfephemeral-storage")
        self.cluster.ctl("delete", "pod", "large")
        self.restart_agent()

    @contextlib.contextmanager
    def stuck_shims(self):
        """Suspends the shims of the existing pods, so that requests for their statistics hang."""
        shims = [int(line.split(":")[0]) for line in processes_below(self.node.runtime_dir)
                 if "containerd-shim" in line]  # fmt: skip
        self.assertTrue(shims)
        with contextlib.ExitStack() as stack:
            for pid in shims:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGSTOP)
                    stack.callback(os.kill, pid, signal.SIGCONT)
            yield

    def test_storage_limits_are_enforced(self):
        with self.stuck_shims():
            self.check_storage_limits()

    def check_storage_limits(self):
        limit = {"limits": {"ephemeral-storage": "2Mi"}}
        self.create(with_volume("volume", f"{write('/v/f', 3)}; {SLEEP}", {"sizeLimit": "2Mi"}))
        deep = "cd /v; mkdir -p $(yes d | head -n 300 | tr '\\n' /)"
        self.create(with_volume("deep", f"{deep}; {SLEEP}", {"sizeLimit": "2Mi"}))
        self.create(pod("layer", "n1", f"{write('/f', 3)}; {SLEEP}", resources=limit))
        self.create(pod("hostname", "n1", f"{write('/etc/hostname', 3)}; {SLEEP}", resources=limit))
        self.wait_evicted("volume", 'Usage of EmptyDir volume "v" exceeds the limit "2Mi"', False)
        self.wait_evicted("deep", "exceeds the limit", False)
        self.wait_evicted("layer", "exceeds the total limit of containers 2Mi", False)
        self.wait_evicted("hostname", "exceeds the total limit of containers 2Mi", False)

    def test_pod_that_fills_the_disk_is_evicted(self):
        for name, path in (("fills-volume", "/v/f"), ("fills-layer", "/f"),
                           ("fills-resolv-conf", "/etc/resolv.conf")):  # fmt: skip
            manifest = with_volume(name, f"trap '' TERM; {write(path, 1000)}; {SLEEP}")
            manifest["spec"]["terminationGracePeriodSeconds"] = 100000
            self.create(manifest)
            self.wait_evicted(name, "The node was low on resource: ephemeral-storage", True)
            self.wait_taints([])

    def test_pod_that_holds_deleted_files_is_evicted(self):
        # Neither file causes pressure alone.
        half = f"$(( ({FREE_MIB} - 4) / 2 ))"
        script = f"exec 3>/v/f 4>/f; rm /v/f /f; n={half}; for fd in 3 4; do "
        script += f"{write('/proc/self/fd/$fd', '$n')}; done; {SLEEP}"
        self.create(with_volume("holds", script))
        self.wait_evicted("holds", "The node was low on resource: ephemeral-storage", True)
        used = re.search(r"was using (\d+)Ki", self.get("holds")["status"]["message"])
        self.assertGreater(int(used[1]) * 1024, DISK_MIB * MIB // 2)

    def test_pod_that_passes_descriptors_is_not_charged_for_files_of_the_host(self):
        self.hide("passes", "socket /v/f 1")
        # The host's file is larger than what the next pod can write.
        fs, path = os.statvfs(self.node.dir), f"{self.node.dir}/host-file"
        self.addCleanup(os.remove, path)
        with open(path, "wb") as file:
            os.posix_fallocate(file.fileno(), 0, fs.f_bavail * fs.f_frsize // 2)
        self.create(with_volume("fills-rest", f"{write('/v/f', 1000)}; {SLEEP}"))
        self.wait_evicted("fills-rest", "The node was low on resource: ephemeral-storage", True)
        self.assertEqual(self.get("passes")["status"]["phase"], "Running")

    def test_full_persistent_volume_stops_only_its_writers(self):
        base = "/api/v1/namespaces/tenant"

        def create(path, manifest):
            self.cluster.call("POST", path, manifest, codes=(201,))

        def create_writer(name, script):
            manifest = with_volume(name, f"{script}; {SLEEP}")
            manifest["spec"].update(nodeName="", tolerations=[{"operator": "Exists"}], volumes=[
                {"name": "v", "persistentVolumeClaim": {"claimName": "data"}}])  # fmt: skip
            create(f"{base}/pods", manifest)

        def status(name):
            return self.cluster.call("GET", f"{base}/pods/{name}")["status"]

        create("/api/v1/namespaces", {"metadata": {"name": "tenant"}})
        create(f"{base}/persistentvolumeclaims", {"metadata": {"name": "data"}, "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}},
        }})  # fmt: skip
        create_writer("fills", write("/v/f", f"$(({FREE_MIB} - 4))"))
        wait_for("the writer is evicted", lambda: "persistent volumes of namespace tenant"
                 in status("fills").get("message", ""), HANG_S, 0.2)  # fmt: skip
        create_writer("returns", "true")
        wait_for("its replacement waits", lambda: "cause disk pressure" in json.dumps(
            self.cluster.call("GET", f"{base}/events")), HANG_S, 0.2)  # fmt: skip
        self.assertEqual(status("returns")["phase"], "Pending")
        (data,) = glob.glob(f"{self.node.data_dir}/volumes/*/f")
        self.assertGreater(os.path.getsize(data), DISK_MIB * MIB // 2)
        os.remove(data)
        wait_for("the replacement runs", lambda: status("returns")["phase"] == "Running")

    def test_reserved_images_do_not_shift_the_blame_to_an_old_volume(self):
        base, volumes = "/api/v1/namespaces/old", f"{self.node.data_dir}/volumes"
        manifest = with_volume("database", f"{write('/v/old', 30)}; touch /v/done; {SLEEP}")
        manifest["spec"].update(nodeName="", volumes=[
            {"name": "v", "persistentVolumeClaim": {"claimName": "data"}}])  # fmt: skip
        claim = {"metadata": {"name": "data"}, "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}},
        }}  # fmt: skip
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "old"}}, codes=(201,))
        self.cluster.call("POST", f"{base}/persistentvolumeclaims", claim, codes=(201,))
        self.cluster.call("POST", f"{base}/pods", manifest, codes=(201,))
        wait_for("the volume has outgrown its claim", lambda: glob.glob(f"{volumes}/*/done"))
        self.addCleanup(self.restart_agent)  # the pressure outlasts its cause, and rejects pods
        self.addCleanup(lan.sh, f"rm -rf {volumes}/.images/other {volumes}/*/old")
        os.makedirs(f"{volumes}/.images/other")
        self.fill_disk(DISK_MIB // 4)  # less than twice the threshold of 15%
        os.rename(f"{self.node.dir}/filler", f"{volumes}/.images/other/image")
        self.restart_agent()
        self.create(with_volume("grows", f"{write('/v/f', 20)}; {SLEEP}"))

        def phase():
            return self.cluster.call("GET", f"{base}/pods/database")["status"]["phase"]

        wait_for("an eviction", lambda: "Failed" in (phase(), self.get("grows")["status"]["phase"]))
        self.assertEqual(phase(), "Running")
        self.wait_evicted("grows", "The node was low on resource: ephemeral-storage", True)

    def test_pod_that_fills_the_memory_is_evicted(self):
        self.restart_agent(*RESERVED)
        self.create(pod("fills-memory", "n1", "dd if=/dev/zero bs=120M count=1 | sleep 1000"))
        self.wait_evicted("fills-memory", "The node was low on resource: memory", True)
        self.restart_agent()

    def test_memory_that_a_terminated_container_leaves_is_counted(self):
        self.restart_agent(*RESERVED)
        manifest = with_volume("hides-memory", SLEEP, {"medium": "Memory"})
        script = f"{write('/v/f', 60)}; {write('/dev/shm/f', 60)}"
        manifest["spec"]["initContainers"] = [{
            **with_volume("", script)["spec"]["containers"][0], "name": "fill"}]  # fmt: skip
        self.create(manifest)
        self.wait_phase("hides-memory", "Failed")
        self.assertIn("low on resource: memory", self.get("hides-memory")["status"]["message"])
        self.wait_purged("hides-memory")
        self.restart_agent()

    def test_finished_pods_are_purged_before_any_eviction(self):
        manifest = with_volume("done", write("/v/f", 20))
        manifest["spec"]["restartPolicy"] = "Never"
        self.create(manifest)
        self.wait_phase("done", "Succeeded")
        self.fill_disk(10)
        self.wait_purged("done")
        self.wait_taints([])
        os.remove(f"{self.node.dir}/filler")
        status = self.get("done")["status"]
        self.assertEqual(status["containerStatuses"][0]["state"]["terminated"]["exitCode"], 0)

    def test_pressure_is_reported_and_keeps_new_pods_away(self):
        self.restart_agent("--eviction-hard", "pid.available<1G")
        self.wait_taints(["pid"])
        self.assertIn("pid.available fell", condition(self.get_node(), "PIDPressure")["message"])
        self.assertIn("node n1 reports PIDPressure", self.cluster.ctl("doctor", code=None))
        self.assertIn("reports PIDPressure", self.cluster.ctl("why", "node/n1", code=None))
        self.create(pod("waits", "", SLEEP))
        self.cluster.call("POST", PODS, pod("bound", "n1", SLEEP), codes=(201,))
        forks = pod("forks", "n1", f"for i in $(seq 20); do sleep 1000 & done; {SLEEP}")
        forks["spec"]["tolerations"] = [{"operator": "Exists"}]
        self.create(forks)
        self.wait_phase("bound", "Failed")
        self.assertIn("had condition: [PIDPressure]", self.get("bound")["status"]["message"])
        self.wait_evicted("forks", "The node was low on resource: pids", True)
        self.assertIn("low on resource: pids", self.cluster.ctl("why", "pod/forks", code=None))
        with self.cluster.client() as client:
            wait_for("the metrics show it", lambda: (
                'tutti_nodes_under_pressure{condition="PIDPressure"} 1\n'
                in (text := client.call("GET", "/metrics").text)
                and "tutti_evicted_pods 0" not in text), HANG_S, 0.2)  # fmt: skip
        self.assertFalse(self.get("waits")["spec"].get("nodeName"))
        self.restart_agent()
        self.wait_phase("waits", "Running")
        self.assertIn("terminated", self.get("forks")["status"]["containerStatuses"][0]["state"])

    def test_only_unused_pulled_images_are_removed(self):
        host = self.serve(private_blobs())
        preloaded = self.node.ctr("images", "ls", "-q")
        manifest = pod("pulls", "n1", SLEEP, image=f"{host}/app:own", imagePullPolicy="Always")
        manifest["spec"]["imagePullSecrets"] = [{"name": "login"}]
        self.create(manifest)
        self.wait_phase("pulls", "Running")
        self.cluster.ctl("delete", "pod", "pulls")
        self.assertIn(host, self.node.ctr("images", "ls", "-q"))
        self.fill_disk(DISK_MIB // 6)  # between the two default thresholds of the collection
        self.restart_agent("--image-gc-high-threshold", "80", "--image-gc-low-threshold", "0")
        wait_for("only the preloaded images remain",
                 lambda: self.node.ctr("images", "ls", "-q") == preloaded, HANG_S, 0.5)  # fmt: skip
        os.remove(f"{self.node.dir}/filler")


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
