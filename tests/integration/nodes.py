"""Nodes for a test cluster: real agents, each with its own containerd in the test directory.

    with Cluster() as cluster, Nodes(cluster, 2) as nodes:
        nodes["n1"].agent.kill()

tools/containerd.sh sets up containerd, as for `./dev run`. Nothing outlives the test, even if it is
killed: a separate cleanup process waits for a pipe from this process to close and then removes
every task, shim and mount under the directory.
"""
import contextlib
import ctypes
import glob
import os
import shutil
import signal
import subprocess
import tempfile
import time

from cluster import HANG_S, ROOT, free_ports, wait_for
from lan import LIBC, sh

PROGRAMS = ("containerd", "ctr", "runc", "umoci", "gcc", "busybox", "setpriv", "unshare")
CLONE_NEWNS = 0x20000
CGROUP2_MOUNT = "/sys/fs/cgroup/unified"
CLEANER = """
cd "$1" && source tools/lib.sh && source tools/containerd.sh
read -r word
for dir in "$2"/*/containerd; do
    [ -e "$dir" ] || continue
    containerd_stop "$dir" "$(basename "$(dirname "$dir")")" &
done
wait
ingress_stop "$2"
containerd_unmount "$2"
case $word in
keep) ;;
clean) rm -rf --one-file-system "$2"/n[0-9]* ;;
*) rm -rf --one-file-system "$2" ;; # the test was killed and cannot clean up
esac
"""
START = """
cd "$1" && source tools/lib.sh && source tools/containerd.sh && source tools/image.sh
socket=$(containerd_start "$2" "$3") && image_import "$socket" && echo "$socket"
"""
IMAGE = """
cd "$1" && source tools/lib.sh && source tools/image.sh && image_build build/images/sys.tar
"""


def skip_reason():
    """Returns the reason why this host cannot run containers, or ""."""
    if os.geteuid() != 0:
        return "containers need root"
    for program in PROGRAMS:
        if not shutil.which(program):
            return f"{program} is not installed: ./dev test installs it"
    with tempfile.TemporaryDirectory(prefix="tutti-probe-") as probe:
        for name in ("low", "up", "work", "all"):
            os.mkdir(f"{probe}/{name}")
        mount = (
            f"mount -t overlay overlay -o lowerdir={probe}/low,upperdir={probe}/up,"
            f"workdir={probe}/work {probe}/all"
        )
        done = subprocess.run(
            ["unshare", "--mount", "--pid", "--ipc", "--uts", "--net", "--fork", "sh", "-c", mount],
            capture_output=True, text=True, check=False, timeout=HANG_S,
        )  # fmt: skip
    if done.returncode != 0:
        return f"the kernel lacks namespaces or overlay file systems: {done.stderr.strip()}"
    return "" if os.path.exists("/sys/fs/cgroup") else "the kernel has no control groups"


def hide_cgroup2():
    """Hides cgroup v2 from this process and its future children on a hybrid host, which crun does
    not support. The process gets a private mount namespace.
    """
    if os.path.ismount(CGROUP2_MOUNT):
        if LIBC.unshare(CLONE_NEWNS) != 0:
            raise OSError(ctypes.get_errno(), "unshare")
        sh(f"mount --make-rprivate / && umount {CGROUP2_MOUNT}")


def processes_below(directory):
    """Returns "PID: command line" of each other process that mentions the directory."""
    found = []
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        try:
            with open(path, "rb") as handle:
                text = handle.read().decode("utf-8", "replace")
        except OSError:
            continue
        if f"{directory}/" in text and int(path.split("/")[2]) != os.getpid():
            found.append(f"{path.split('/')[2]}: {text.replace(chr(0), ' ')}")
    return found


def mounts_below(directory):
    with open("/proc/self/mounts", encoding="utf-8") as handle:
        return [line for line in handle if line.split()[1].startswith(f"{directory}/")]


class Agent:
    """One tuttid agent process."""

    def __init__(self, node):
        self.node = node
        self.process = None
        # For the next start. By default, images do not depend on how full the host's disk is.
        self.options = ["--image-gc-high-threshold", "100"]

    def command(self):
        node, cluster = self.node, self.node.cluster
        host = cluster.address or "127.0.0.1"
        urls = ",".join(f"https://{host}:{s.api_port}" for s in cluster.servers.values())
        return [
            *node.enter, f"{cluster.build}/tuttid", "agent", "--name", node.name, "--server", urls,
            "--cert", f"{cluster.pki}/{node.name}.crt", "--key", f"{cluster.pki}/{node.name}.key",
            "--ca", f"{cluster.pki}/ca.crt", "--data-dir", node.data_dir,
            "--runtime-endpoint", f"unix://{node.socket}",
            "--listen", f"{node.address}:{node.port}",
            "--pod-network", node.pod_network, "--log-level", cluster.log_level, *self.options,
        ]  # fmt: skip

    def start(self):
        assert self.process is None
        self.process = self.node.cluster.spawn(self.command(), self.node.log_path)

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        self.process.kill()
        self.process.wait(HANG_S)
        self.process = None

    def stop(self):
        """Stops the agent gracefully and returns its exit code."""
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(HANG_S)
        self.process = None
        return code


class Node:
    """A node: a directory with the agent's data, and a containerd."""

    def __init__(self, cluster, name, place=None):
        self.cluster = cluster
        self.name = name
        self.place = place
        self.enter = place.enter if place else cluster.enter  # command prefix to run on the node
        self.pod_network = "tutti" if place else "runtime"
        self.address = place.address if place else "127.0.0.1"
        self.dir = f"{cluster.dir}/{name}"
        self.data_dir = f"{self.dir}/data"
        self.log_path = f"{self.dir}/log"
        self.port = free_ports(1)[0]
        self.runtime_dir = f"{self.dir}/containerd/{name}"
        self.socket = f"{self.runtime_dir}/c.sock"
        os.makedirs(self.dir)
        cluster.issue("agent", name)
        self.agent = Agent(self)

    def begin_containerd(self):
        """Returns a process that starts containerd if necessary and imports the images."""
        return subprocess.Popen(
            [*self.enter, "bash", "-c", START, "-", ROOT, f"{self.dir}/containerd", self.name],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
        )  # fmt: skip

    def start_containerd(self, starter=None):
        starter = starter or self.begin_containerd()
        out, _ = starter.communicate(timeout=HANG_S)
        assert starter.returncode == 0 and out.strip() == self.socket, out

    def containerd_pid(self):
        with open(f"{self.runtime_dir}/containerd.pid", encoding="ascii") as handle:
            return int(handle.read())

    def kill_containerd(self):
        pid = self.containerd_pid()
        os.kill(pid, signal.SIGKILL)
        wait_for("containerd has exited", lambda: not self.is_running(pid), 10)

    @staticmethod
    def is_running(pid):
        try:
            with open(f"/proc/{pid}/stat", encoding="ascii") as handle:
                return handle.read().rpartition(")")[2].split()[0] != "Z"
        except OSError:
            return False

    def ctr(self, *args):
        done = subprocess.run(
            ["ctr", "-a", self.socket, "-n", "k8s.io", *args],
            capture_output=True, text=True, check=True, timeout=HANG_S,
        )  # fmt: skip
        return done.stdout

    def execute(self, container, *command):
        """Runs a command in a container that has a shell, and returns its standard output.

        The output passes through a file in the container, because `ctr tasks exec` can lose the
        output of a short command on a busy machine.
        """
        name = f"exec-{time.monotonic_ns()}"
        path = f"/proc/{self.tasks()[container]}/root/tmp/{name}"
        self.ctr("tasks", "exec", "--exec-id", name, container,
                 "sh", "-c", f'exec "$@" >/tmp/{name}', "sh", *command)  # fmt: skip
        with open(path, encoding="utf-8") as handle:
            return handle.read()

    def tasks(self):
        """Returns the PID of each running task, by ID."""
        rows = [line.split() for line in self.ctr("tasks", "ls").splitlines()[1:]]
        return {row[0]: int(row[1]) for row in rows if row[2] == "RUNNING"}

    def containers(self):
        return self.ctr("containers", "ls", "-q").split()

    def kill_container(self, container_id):
        os.kill(self.tasks()[container_id], signal.SIGKILL)

    @contextlib.contextmanager
    def expect_subpath_cleanup(self, uid):
        """Creates the mount that an interrupted start leaves, and awaits its removal on exit."""
        stale = f"{self.data_dir}/pods/{uid}/parts/.subpaths-1"
        sh(f"mkdir -p {stale}/0 && mount --bind {stale}/0 {stale}/0")
        yield
        wait_for("the agent removes the subPath mount", lambda: not glob.glob(f"{stale}*"), 30)

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as handle:
            return handle.read()


class Nodes(dict):
    """The nodes n1, n2, ... of a cluster, by name."""

    def __init__(self, cluster, count, lan=None):
        """With a `lan` (lan.py), each node has its own network; otherwise they share the host's."""
        super().__init__()
        self.cluster = cluster
        self.count = count
        self.lan = lan
        self.cleaner = None

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, kind, *_):
        if kind is not None or self.cluster.keep:
            for node in self.values():
                lines = node.log().splitlines()[-30:]
                print(f"--- end of the log of {node.name}", *lines, sep="\n")
        ended = {node.name: node.agent.stop() for node in self.values() if node.agent.alive()}
        self.stop()
        assert kind is not None or not any(ended.values()), f"agents exited with {ended}"

        def left():
            found = processes_below(self.cluster.dir) + mounts_below(self.cluster.dir)
            return [what for what in found if "tuttid server" not in what.replace("\0", " ")]

        if kind is None:  # the cleanup process does not wait for the shims that it kills
            wait_for(f"nothing is left behind: {left()}", lambda: not left(), 10, 0.1)

    def start(self):
        hide_cgroup2()
        if self.lan is None:  # without a pod network, only hostNetwork pods can start
            self.cluster.allow_privileged_pods()
        self.cleaner = subprocess.Popen(
            ["setsid", "--fork", "bash", "-c", CLEANER, "-", ROOT, self.cluster.dir],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        )  # fmt: skip
        if not os.path.exists(f"{ROOT}/build/images/sys.tar"):
            subprocess.run(["bash", "-c", IMAGE, "-", ROOT], check=True, timeout=HANG_S)
        for i in range(self.count):
            name = f"n{i + 1}"
            self[name] = Node(self.cluster, name, self.lan and self.lan.add(name))
            self.prepare(self[name])
        starters = {name: node.begin_containerd() for name, node in self.items()}
        for name, starter in starters.items():
            self[name].start_containerd(starter)
        for node in self.values():
            node.agent.start()

    def prepare(self, node):
        """Lets a subclass change a node before anything runs on it."""

    def stop(self):
        """Kills the agents, triggers the cleanup process and waits for it to exit."""
        for node in self.values():
            if node.agent.alive():
                node.agent.kill()
        word = b"keep\n" if os.environ.get("TUTTI_KEEP") else b"clean\n"
        self.cleaner.stdin.write(word)
        self.cleaner.stdin.close()
        began = time.monotonic()
        self.cleaner.stdout.read()  # waits for it to exit
        print(f"cleaned up in {time.monotonic() - began:.1f} s", flush=True)
        self.cleaner.stdout.close()
        self.cleaner.wait()
