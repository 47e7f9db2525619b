"""Tests `tuttid dev` as root with a node, and as an unprivileged user without one."""
import glob
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import unittest

import nodes
from cluster import HANG_S, ROOT, programs, run_tests, wait_for

NOBODY = 65534
CLONE_NEWNET = 0x40000000
BUSYBOX = "tutti.local/sys:busybox"
WEB = f"""
apiVersion: v1
kind: Secret
metadata: {{name: page}}
stringData: {{index.html: hello}}
---
apiVersion: v1
kind: Pod
metadata: {{name: web, labels: {{app: web}}}}
spec:
  containers:
  - name: web
    image: {BUSYBOX}
    command: [sh, -c, "trap exit TERM; httpd -f -p 80 -h /www & wait"]
    volumeMounts: [{{name: page, mountPath: /www}}]
  volumes: [{{name: page, secret: {{secretName: page}}}}]
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{selector: {{app: web}}, ports: [{{port: 80}}]}}
"""


def run(*argv, **options):
    return subprocess.run(argv, capture_output=True, text=True, timeout=HANG_S, check=False,
                          **options)  # fmt: skip


def read(path):
    with open(path, encoding="utf-8") as handle:
        return handle.read()


def host_network():
    return run("sh", "-ec", "ip -br address; ip route; nft list ruleset;"
               "cat /proc/sys/net/ipv4/ip_forward").stdout  # fmt: skip


class Case(unittest.TestCase):
    def setUp(self):
        self.home = tempfile.mkdtemp(prefix="tutti-dev-")
        self.addCleanup(shutil.rmtree, self.home)
        self.bin = programs()
        self.dir = f"{self.home}/data"
        self.spawn = {}

    def start(self, *options):
        """Starts a cluster, and returns its process and what it printed when it was ready."""
        with tempfile.NamedTemporaryFile(dir=self.home, delete=False) as out:
            process = subprocess.Popen([f"{self.bin}/tuttid", "dev", *options], stdout=out,
                                       stderr=out, **self.spawn)  # fmt: skip
        self.addCleanup(process.wait, HANG_S)
        self.addCleanup(process.terminate)
        wait_for("the start", lambda: "Ctrl-C" in read(out.name) or process.poll() is not None)
        self.assertIn("is ready", read(out.name))
        return process, read(out.name)

    def stop(self, process):
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(HANG_S), 0)

    def fails(self, *options):
        done = run(f"{self.bin}/tuttid", "dev", *options, **self.spawn)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def try_ctl(self, *arguments, **options):
        return run(f"{self.bin}/tuttictl", "--kubeconfig", f"{self.dir}/admin.kubeconfig",
                   *arguments, **options)  # fmt: skip

    def ctl(self, *arguments, **options):
        done = self.try_ctl(*arguments, **options)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout


class UnprivilegedTest(Case):
    def setUp(self):
        super().setUp()
        self.dir = f"{self.home}/.local/state/tutti/dev"
        self.spawn = {"env": {"HOME": self.home, "PATH": "/usr/bin:/bin"}}
        if os.geteuid() == 0:  # the build directory may be inaccessible to other users
            for name in ("tuttid", "tutti-node", "tuttictl"):
                shutil.copy(f"{self.bin}/{name}", self.home)
            os.chown(self.home, NOBODY, NOBODY)
            self.bin = self.home
            self.spawn.update(user=NOBODY, group=NOBODY)

    def test_state_survives_a_new_port_and_an_expired_ca(self):
        process, text = self.start()
        self.assertIn("Containers are disabled: a node requires root", text)
        self.assertIn(f"export KUBECONFIG={self.dir}/admin.kubeconfig", text)
        self.assertFalse(os.path.exists(f"{self.home}/.kube"))
        self.ctl("apply", "-f", "-", input=WEB)
        self.assertIn(f"already running in {self.dir} (process {process.pid})", self.fails())
        key = read(f"{self.dir}/aws.env").splitlines()[:2]
        self.stop(process)

        ca = f"{self.dir}/ca.crt"
        expired = run("openssl", "x509", "-in", ca, "-signkey", f"{self.dir}/pki/ca.key",
                      "-days", "0")  # fmt: skip
        self.assertEqual(expired.returncode, 0, expired.stderr)
        with open(ca, "w", encoding="utf-8") as handle:
            handle.write(expired.stdout)
        port = re.search(r"https://127.0.0.1:(\d+)", text)[1]
        with socket.create_server(("127.0.0.1", int(port))):
            self.assertIn("select others with --port", self.fails("--port", port))
            process, text = self.start()
        self.assertNotIn(f":{port}\n", text)
        self.assertIn("aGVsbG8=", self.ctl("get", "secret", "page", "-o", "json"))
        self.assertEqual(read(f"{self.dir}/aws.env").splitlines()[:2], key)
        if shutil.which("aws"):
            done = run("sh", "-c", f". {self.dir}/aws.env; aws stepfunctions list-state-machines")
            self.assertIn("stateMachines", done.stdout, done.stderr)
        self.stop(process)

        os.remove(f"{self.dir}/pki/seal.key")
        self.assertIn("seal.key is missing", self.fails())

    def test_doctor_reports_a_server_without_an_encryption_key(self):
        process, _ = self.start()
        self.assertNotIn("encryption key", self.try_ctl("doctor").stdout)
        pid = read(f"/proc/{process.pid}/task/{process.pid}/children").split()[0]
        command = read(f"/proc/{pid}/cmdline").split("\0")[:-1]
        self.stop(process)
        command.remove(f"--encryption-key={self.dir}/pki/seal.key")
        server = subprocess.Popen(command, stderr=subprocess.DEVNULL, **self.spawn)
        self.addCleanup(server.wait, HANG_S)
        self.addCleanup(server.terminate)
        wait_for("the finding", lambda: "has no encryption key" in self.try_ctl("doctor").stdout,
                 step_s=0.1)  # fmt: skip


@unittest.skipIf(nodes.skip_reason(), nodes.skip_reason())
class NodeTest(Case):
    def setUp(self):
        super().setUp()
        self.assertEqual(nodes.LIBC.unshare(CLONE_NEWNET), 0)
        run("ip", "link", "set", "lo", "up")

    def wait_for_service(self):
        """Waits until a pod reaches both Services by name, and returns the container's cgroups."""
        script = "nc -w 1 kubernetes 443 </dev/null && timeout 2 wget -qO- http://web"
        wait_for("the Service", lambda: "hello" in self.try_ctl(
            "exec", "web", "--", "sh", "-c", script).stdout, step_s=0.2)  # fmt: skip

        def cgroups():
            status = json.loads(self.ctl("get", "pod", "web", "-o", "json"))["status"]
            name = status["containerStatuses"][0].get("containerID", "none").split("/")[-1]
            return [path for parent in ("", "*/")
                    for path in glob.glob(f"/sys/fs/cgroup/{parent}k8s.io/*/*/{name}")]  # fmt: skip

        return wait_for("the container's status", cgroups, step_s=0.2)

    def assert_clean(self, network, cgroups):
        self.assertEqual(host_network(), network)
        self.assertEqual([path for path in cgroups if os.path.exists(path)], [])
        self.assertEqual(nodes.mounts_below(self.dir), [])
        wait_for("the end of all processes", lambda: not nodes.processes_below(self.dir))

    def wait_for_server_exit(self):
        """Waits for the data directory's lock, which a killed server holds until its I/O ends."""
        run("flock", f"{self.dir}/server/lock", "true")

    def test_pods_survive_restarts_and_nothing_is_left_behind(self):
        archive = f"{ROOT}/build/images/sys.tar"
        if not os.path.exists(archive):
            run("bash", "-c", nodes.IMAGE, "-", ROOT)
        network = host_network()
        process, text = self.start("--data-dir", self.dir)
        self.assertNotIn("disabled", text)
        command = re.search(r"(ctr .*) -$", text, re.M)[1].split()
        self.assertEqual(run(*command, "--base-name", "tutti.local/sys", archive).returncode, 0)
        self.ctl("apply", "-f", "-", input=WEB)
        other, text = self.start("--data-dir", f"{self.home}/other")
        self.assertIn('Containers are disabled: another "tuttid dev"', text)
        self.stop(other)
        cgroups = self.wait_for_service()
        self.stop(process)
        self.assert_clean(network, cgroups)

        # The node's init process cleans up after a killed supervisor.
        process, _ = self.start("--data-dir", self.dir)
        cgroups = self.wait_for_service()
        process.kill()
        wait_for("the cleanup", lambda: host_network() == network)
        self.assert_clean(network, cgroups)
        self.wait_for_server_exit()

        # The next start cleans up if every process was killed at once.
        process, _ = self.start("--data-dir", self.dir)
        cgroups = self.wait_for_service()
        process.send_signal(signal.SIGSTOP)
        for child in read(f"/proc/{process.pid}/task/{process.pid}/children").split():
            os.kill(int(child), signal.SIGKILL)
        process.kill()
        self.wait_for_server_exit()
        self.assertNotEqual(host_network(), network)
        run("sh", "-c", f"echo {network.split()[-1]} >/proc/sys/net/ipv4/ip_forward")
        process, _ = self.start("--data-dir", self.dir)
        cgroups += self.wait_for_service()
        self.assertNotIn("BackOff", self.ctl("events"))
        self.stop(process)
        self.assert_clean(network, cgroups)

    def test_dns_port_in_use_is_reported(self):
        with socket.socket(type=socket.SOCK_DGRAM) as dns:
            dns.bind(("0.0.0.0", 53))
            self.spawn = {"umask": 0o077}
            self.assertIn("needs port 53", self.start("--data-dir", self.dir)[1])
        self.assertEqual(os.stat(self.dir).st_mode & 0o777, 0o755)

    def test_network_of_another_cluster_is_left_alone(self):
        run("ip", "address", "add", "10.244.3.1/32", "dev", "lo")
        network = host_network()
        process, text = self.start("--data-dir", self.dir)
        self.assertIn("a node of another cluster", text)
        self.stop(process)
        self.assertEqual(host_network(), network)


if __name__ == "__main__":
    run_tests(__doc__)
