"""Tests exec, attach, cp, port-forward and their authorization with real containers and kubectl.

All tests share one server, one node and one pod.
"""
import contextlib
import fcntl
import glob
import http.client
import json
import os
import pty
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import termios
import threading
import time
import unittest
import urllib.parse
import zlib

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cluster import (  # noqa: E402
    HANG_S, SKIP, SLOWDOWN_MAX, Cluster, free_ports, is_suspended, run_tests, wait_for,
)  # fmt: skip
from console_session_test import Tab, console_cluster  # noqa: E402
from ctl_test import Ctl  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402
from sites_test import SITES, Link  # noqa: E402

IMAGE = "tutti.local/sys:busybox"
BIG = 4 << 20  # larger than all buffers along the path
LOG = 9 << 20  # just under the log rotation size
PODS = "/api/v1/namespaces/default/pods"
SPDY_PING = b"\x80\3\0\6\0\0\0\4\0\0\0\1"
SPDY_GOAWAY = b"\x80\3\0\7\0\0\0\x08" + bytes(8)
CLOSE = b"\x88\x80" + bytes(4)
INPUT_SIZE = 8192
INPUT = struct.pack(">BBH", 0x82, 0xFE, 1 + INPUT_SIZE) + bytes(5 + INPUT_SIZE)


def exec_path(script, streams="stdin=true&stdout=true"):
    command = "command=sh&command=-c&command=" + urllib.parse.quote(script)
    return f"exec?container=main&{streams}&{command}"


def spdy_streams(*kinds):
    """Returns the frames that open the streams 1, 3, 5 and so on."""
    deflate, frames = zlib.compressobj(), b""
    for i, kind in enumerate(kinds):
        block = deflate.compress(struct.pack(">II10sI", 1, 10, b"streamtype", len(kind)) + kind)
        block += deflate.flush(zlib.Z_SYNC_FLUSH)
        frames += struct.pack(">III6x", 0x80030001, 10 + len(block), 2 * i + 1) + block
    return frames


def sockets(pid, state="established"):
    """Maps the addresses of a process's TCP connections to their unacknowledged bytes."""
    lines = subprocess.check_output(["ss", "-Htnp", "state", state], text=True).splitlines()
    rows = [line.split() for line in lines if f"pid={pid}," in line]
    return {(row[-3], row[-2]): int(row[-4]) for row in rows}


@contextlib.contextmanager
def suspended(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        wait_for("the process is suspended", lambda: is_suspended(pid), step_s=0.001)
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def queue_input(session, pid):
    """Sends input until it waits in a socket of `pid`. Returns that socket and the bytes sent."""

    def is_blocked(source, target):
        deadline = time.monotonic() + HANG_S
        while sockets(pid).get((source, target), 0) > 6 * INPUT_SIZE:
            assert time.monotonic() < deadline, "the input is neither acknowledged nor blocked"
            # Without the zero window probe timer, an acknowledgement may only be delayed.
            if b"persist" in subprocess.check_output(["ss", "-Htno", "src", source, "dst", target]):
                return sockets(pid)[source, target] > 6 * INPUT_SIZE
        return False

    for size in range(2 * INPUT_SIZE, BIG, 2 * INPUT_SIZE):
        session.sendall(2 * INPUT)
        for addresses, queued in sockets(pid).items():
            if queued > 6 * INPUT_SIZE and is_blocked(*addresses):
                return addresses, size
    raise AssertionError("no socket has queued the input")


def container(name, command, **more):
    return {"name": name, "image": IMAGE, "imagePullPolicy": "Never", "command": command, **more}


def pod(port):
    web = ("echo ready; mkdir /www; echo hello > /www/index.html;"
           f"head -c {BIG} /dev/zero > /www/big;"
           f"exec httpd -f -p 127.0.0.1:{port} -h /www")
    return {
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "shell", "labels": {"app": "shell"}},
        "spec": {"hostNetwork": True, "terminationGracePeriodSeconds": 0, "containers": [
            container("main", ["/bin/sh", "-c", web]),
            container("reader", ["/bin/sh", "-c", "while read -r x; do echo \"got $x\"; done"],
                      stdin=True)]},
    }  # fmt: skip


def service(port):
    ports = [{"name": "http", "port": 80, "targetPort": port}]
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
            "spec": {"selector": {"app": "shell"}, "ports": ports}}  # fmt: skip


ROLE = {
    "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "looker"},
    "rules": [{"apiGroups": [""], "resources": ["pods", "pods/exec"], "verbs": ["get", "list"]}],
}  # fmt: skip
BINDING = {
    "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
    "metadata": {"name": "looker"},
    "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "looker"},
    "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "eve"}],
}  # fmt: skip


class SessionsTest(unittest.TestCase):
    """All tests share one cluster."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(console_cluster())
        cls.nodes = cls.enterClassContext(Nodes(cls.cluster, 1))
        cls.ctl = Ctl(cls.cluster, list(cls.cluster.servers.values()))
        cls.cluster.issue("user", "eve")
        cls.eve = Ctl(cls.cluster, list(cls.cluster.servers.values()), "eve")
        cls.port, cls.local_port = free_ports(2)
        cls.ctl.ok("wait", "node/n1", "--for=create", f"--timeout={HANG_S}s")
        cls.ctl.ok("wait", "node/n1", "--for=condition=Ready", f"--timeout={HANG_S}s")
        cls.apply(pod(cls.port), service(cls.port), ROLE, BINDING)
        cls.ctl.ok("wait", "pod/shell", "--for=condition=Ready", f"--timeout={HANG_S}s")

    def run(self, result=None):
        failed = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > failed:
            type(self).cluster.keep = True  # prints the log tails

    @classmethod
    def apply(cls, *objects):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        return cls.ctl.ok("apply", "-f", "-", stdin=text)

    def command(self, *args, ctl=None):
        kubeconfig = (ctl or self.ctl).kubeconfig
        return ["kubectl", "--kubeconfig", kubeconfig, "--cache-dir", f"{kubeconfig}.cache", *args]

    def kubectl(self, *args, stdin=None, ctl=None):
        return subprocess.run(self.command(*args, ctl=ctl), input=stdin, capture_output=True,
                              timeout=HANG_S, check=False)  # fmt: skip

    def test_tuttictl_sends_a_token(self):
        account = {"kind": "ServiceAccount", "name": "robot", "namespace": "default"}
        self.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "robot"}},
                   {**BINDING, "metadata": {"name": "robot"}, "subjects": [account],
                    "roleRef": {**BINDING["roleRef"], "kind": "ClusterRole", "name": "edit"}})
        token = "--token=" + self.kubectl("create", "token", "robot").stdout.decode().strip()
        self.assertEqual(self.eve.ok(token, "exec", "shell", "--", "echo", "hi"), "hi\n")
        self.assertIn("ready", self.eve.ok(token, "logs", "shell"))

    def test_console_terminals_end_with_their_session(self):
        command = [f"{self.cluster.build}/tuttictl", "console", "--kubeconfig", self.ctl.kubeconfig]
        for option in ("--link", "--no-browser"):
            console = self.enterContext(subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *command, option], text=True,
                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
            self.addCleanup(console.kill)
            tab = Tab(console.stdout.readline().strip()).sign_in()
            connection = tab.connect()
            self.addCleanup(connection.close)
            path = f"{PODS}/shell/exec?container=main&command=cat&stdin=True&stdout=true"
            terminal = tab.send(connection, "GET", path, None,
                                tab.socket_headers("v4.channel.k8s.io"))
            self.assertEqual(terminal.headers["Sec-WebSocket-Protocol"], "v4.channel.k8s.io")
            connection.sock.sendall(b"\x82\x84\0\0\0\0" + b"\0hi\n")
            self.assertTrue(terminal.fp.readline().endswith(b"\1hi\n"))
            self.assertEqual(tab.call("DELETE", "/auth/session").code, 200)
            with contextlib.suppress(ConnectionError, ssl.SSLError):
                terminal.fp.read()  # raises TimeoutError if the terminal stays open

    def fetch(self, port):
        with socket.create_connection(("127.0.0.1", port), 10) as connection:
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            response = b""
            while chunk := connection.recv(4096):
                response += chunk
        return response.partition(b"\r\n\r\n")[2]

    def test_output_errors_and_exit_code(self):
        done = self.kubectl("exec", "shell", "-c", "main", "--", "sh", "-c",
                            "echo out; echo err >&2; exit 7")  # fmt: skip
        self.assertEqual(done.stdout, b"out\n", done.stderr)
        self.assertTrue(done.stderr.startswith(b"err\n"), done.stderr)
        self.assertEqual(done.returncode, 7)

    def test_kubectl_gets_its_preferred_protocol(self):
        done = self.kubectl("exec", "-v=8", "shell", "-c", "main", "--", "true")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn(b"v5.channel.k8s.io", done.stderr)
        self.assertNotIn(b"fallback", done.stderr.lower())

    def test_large_input_is_streamed_and_closed(self):
        sent = os.urandom(BIG)
        done = self.kubectl("exec", "-i", "shell", "-c", "main", "--", "cat", stdin=sent)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertTrue(done.stdout == sent, f"{len(done.stdout)} bytes came back")

    def test_terminal(self):
        master, terminal = pty.openpty()
        process = subprocess.Popen(self.command("exec", "-it", "shell", "-c", "main", "--", "sh"),
                                   stdin=terminal, stdout=terminal, stderr=terminal)  # fmt: skip
        os.close(terminal)
        os.write(master, b"tty; stty size; exit 3\n")
        output = b""
        try:
            while chunk := os.read(master, 4096):
                output += chunk
        except OSError:
            pass  # the terminal was closed
        os.close(master)
        self.assertEqual(process.wait(HANG_S), 3, output)
        self.assertIn(b"/dev/pts/", output)

    def test_attach_reaches_the_containers_own_process(self):
        process = subprocess.Popen(self.command("attach", "-i", "shell", "-c", "reader"),
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE)  # fmt: skip
        process.stdin.write(b"one\n")
        process.stdin.flush()
        self.assertEqual(process.stdout.readline(), b"got one\n")
        process.kill()
        process.communicate()

    def test_a_debug_container_is_added_to_the_pod(self):
        words = ("debug", "shell", "--image", IMAGE, "--image-pull-policy=Never")
        done = self.kubectl(*words, "-c", "looker", "--target=main", "--", "sh", "-c",
                            "cat /proc/1/cmdline")  # fmt: skip
        self.assertEqual(done.returncode, 0, done.stderr)
        logs = ("logs", "shell", "-c", "looker")
        output = wait_for("what it sees", lambda: self.kubectl(*logs).stdout)
        self.assertIn(b"httpd", output)
        path = "/api/v1/namespaces/default/pods/shell"
        without = json.loads(self.ctl.ok("get", "pod", "shell", "-o", "json"))
        del without["spec"]["ephemeralContainers"], without["metadata"]["resourceVersion"]
        for sub in ("", "/ephemeralcontainers"):
            done = self.kubectl("replace", "--raw", path + sub, "-f", "-",
                                stdin=json.dumps(without).encode())  # fmt: skip
            self.assertIn(b"orbidden", done.stderr)
        self.ctl.ok("wait", "pod/shell", "--for=condition=Ready", f"--timeout={HANG_S}s")
        self.assertEqual(self.kubectl("label", "pod", "shell", "a=b").returncode, 0)
        process = subprocess.Popen(
            self.command(*words, "-c", "asker", "-i", "--", "sh", "-c",
                         "while read -r x; do echo got $x; done"),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)  # fmt: skip
        process.stdin.write(b"it\n")
        process.stdin.flush()
        self.assertEqual(process.stdout.readline(), b"got it\n")
        process.kill()
        process.communicate()

    def test_files_are_copied_both_ways(self):
        there, back = f"{self.cluster.dir}/there", f"{self.cluster.dir}/back"
        with open(there, "wb") as handle:
            handle.write(os.urandom(1 << 20))
        done = self.kubectl("cp", there, "shell:/tmp/copy", "-c", "main")
        self.assertEqual(done.returncode, 0, done.stderr)
        done = self.kubectl("cp", "shell:/tmp/copy", back, "-c", "main")
        self.assertEqual(done.returncode, 0, done.stderr)
        with open(there, "rb") as one, open(back, "rb") as other:
            self.assertTrue(one.read() == other.read())

    def test_ports_are_forwarded(self):
        process = subprocess.Popen(
            self.command("port-forward", "pod/shell", f"{self.local_port}:{self.port}"),
            stdout=subprocess.PIPE,
        )  # fmt: skip
        self.assertIn(b"Forwarding from", process.stdout.readline())
        for _ in range(3):
            self.assertEqual(self.fetch(self.local_port), b"hello\n")
        process.kill()
        process.communicate()

    def test_ports_are_forwarded_over_websocket_channels(self):
        session = self.upgrade(f"portforward?ports=1,{self.port}", "v4.channel.k8s.io")
        received = b""
        message = b"\2GET / HTTP/1.0\r\n\r\n"  # each port has a data and an error channel
        session.sendall(bytes([0x82, 0x80 | len(message)]) + bytes(4) + message)
        while b"hello" not in received and (more := session.recv(4096)):
            received += more
        self.assertIn(b"hello", received)

    def upgrade(self, path, protocol, user="admin", name="shell"):
        """Returns the socket of a new session. `protocol` is a WebSocket subprotocol or SPDY."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.cluster.first[0].api_port,
                                                 context=self.cluster.context(user))  # fmt: skip
        self.addCleanup(connection.close)
        connection.connect()
        connection.sock.settimeout(HANG_S)
        headers = ("SPDY/3.1\r\nX-Stream-Protocol-Version: v4.channel.k8s.io" if protocol == "SPDY"
                   else "websocket\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
                   f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: {protocol}")  # fmt: skip
        connection.sock.sendall(f"GET {PODS}/{name}/{path} HTTP/1.1\r\nHost: localhost\r\n"
                                f"Connection: Upgrade\r\nUpgrade: {headers}\r\n\r\n".encode())
        head = b""
        while not head.endswith(b"\r\n\r\n") and (byte := connection.sock.recv(1)):
            head += byte
        self.assertIn(b" 101 ", head)
        return connection.sock

    def pids(self):
        """Returns the process IDs of the server, the agent and the runtime."""
        node = self.nodes["n1"]
        return self.cluster.first[0].process.pid, node.agent.process.pid, node.containerd_pid()

    def start_script(self, script, user="admin"):
        session = self.upgrade(exec_path(f"echo go; {script}"), "v4.channel.k8s.io", user)
        self.assertIn(b"go\n", session.recv(4096))
        return session

    def disconnect(self, session, pid):
        """Closes a session, and waits until the process `pid` has closed a connection."""
        before = sockets(pid, "connected").keys()
        session.close()
        wait_for("the disconnect", lambda: before - sockets(pid, "connected").keys())

    def test_input_is_delivered_after_the_client_closes(self):
        server, agent, runtime = self.pids()
        cases = (server, agent, b""), (agent, runtime, b""), (agent, runtime, CLOSE)
        for i, (sender, receiver, last) in enumerate(cases):
            with self.subTest(i):
                session = self.start_script(f"wc -c > /count{i}; true")
                with suspended(receiver):
                    tunnel, size = queue_input(session, sender)
                    session.sendall(last)
                    self.disconnect(session, sender)
                    self.assertIn(tunnel, sockets(sender))
                command = "exec", "shell", "-c", "main", "--", "cat", f"/count{i}"
                self.assertEqual(int(wait_for("the count", lambda: self.ctl.ok(*command))), size)

    def test_a_revoked_session_discards_its_input(self):
        server, agent, runtime = self.pids()
        rule = {"apiGroups": [""], "resources": ["pods/exec"], "verbs": ["create"]}
        # In the last case, the agent has also stopped reading.
        cases = (server, agent, False), (agent, runtime, False), (agent, runtime, True)
        for sender, receiver, is_full in cases:
            self.apply({**ROLE, "rules": [rule]})
            session = self.start_script("wc -c", "eve")
            with self.subTest(sender=sender, is_full=is_full), suspended(receiver):
                tunnel, _ = queue_input(session, sender)
                if is_full:
                    queue_input(session, server)
                self.apply(ROLE)
                wait_for("the tunnel closes", lambda: tunnel not in sockets(sender), 10)

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_a_lingering_session_keeps_its_share(self):
        _, agent, runtime = self.pids()
        session = self.start_script("wc -c")
        request = (f"{PODS}/shell/portforward", "Connection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
                   "X-Stream-Protocol-Version: portforward.k8s.io\r\n")  # fmt: skip
        while self.start_unread(*request) == 101:
            pass
        with suspended(runtime):
            queue_input(session, agent)
            self.disconnect(session, agent)
            self.assertEqual(self.start_unread(*request), 429)
        wait_for("the share is released", lambda: self.start_unread(*request) == 101)

    def test_an_abandoned_exec_is_tracked_until_it_exits(self):
        _, agent, runtime = self.pids()
        for last in b"", SPDY_GOAWAY:
            before = sockets(runtime).keys()
            session = self.upgrade(exec_path("exec tail -f /dev/null", "stdout=true"), "SPDY")
            (tunnel,) = {pair[::-1] for pair in sockets(runtime).keys() - before}
            with suspended(runtime):
                end = time.monotonic() + 3  # the agent waits this long for the runtime's replies
                session.sendall(spdy_streams(b"error", b"stdout") + last)
                self.disconnect(session, agent)
                self.assertTrue(tunnel in sockets(agent) or time.monotonic() > end)
            wait_for("the half-close", lambda: tunnel in sockets(agent, "fin-wait-2"))
            script = "until killall tail; do :; done"
            self.ctl.ok("exec", "shell", "-c", "main", "--", "sh", "-c", script)
            wait_for("the release", lambda: tunnel not in sockets(agent, "connected"))

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_abandoned_attaches_are_limited_and_do_not_block_exec(self):
        _, agent, _ = self.pids()
        path = "attach?container=reader&stdout=true"
        with self.assertRaisesRegex(AssertionError, " 429 "):
            for _ in range(256):
                self.upgrade(path, "v5.channel.k8s.io").close()

        def is_released():
            self.ctl.ok("exec", "shell", "-c", "reader", "--", "sh", "-c", "echo > /proc/1/fd/1")
            return not sockets(agent, "fin-wait-2")

        wait_for("output releases the sessions", is_released)
        self.upgrade(f"{path}&stdin=true", "v5.channel.k8s.io")

    def start_pod(self, name, grace_s=0, **more):
        """Starts a pod, and returns containerd's directory for the FIFOs of its container."""
        spec = {**pod(0)["spec"], "containers": [container("main", ["sleep", "600"], **more)]}
        spec["terminationGracePeriodSeconds"] = grace_s
        self.apply({**pod(0), "metadata": {"name": name}, "spec": spec})
        self.addCleanup(self.cluster.call, "DELETE", f"{PODS}/{name}", codes=(200, 404))
        self.ctl.ok("wait", f"pod/{name}", "--for=condition=Ready", f"--timeout={HANG_S}s")
        (status,) = self.cluster.call("GET", f"{PODS}/{name}")["status"]["containerStatuses"]
        container_id = status["containerID"].partition("//")[2]
        return glob.glob(f"{self.nodes['n1'].runtime_dir}/state/*/containers/{container_id}/io")[0]

    def test_retained_execs_are_limited(self):
        rule = {"apiGroups": [""], "resources": ["pods/exec"], "verbs": ["create"]}
        self.apply({**ROLE, "rules": ROLE["rules"] + [rule]})
        self.addCleanup(self.apply, ROLE)
        fifos = self.start_pod("leaky", 2, lifecycle={"preStop": {"exec": {"command": ["true"]}}})
        path = exec_path("sleep 600 &", "stdout=true")
        self.upgrade(path, "channel.k8s.io", name="leaky").close()
        for i in range(255):  # simulates further execs
            os.mkdir(f"{fifos}/fake{i}")
        words = "exec", "shell", "-c", "main", "--", "true"
        wait_for("the limit", lambda: "pod leaky to release 256" in self.eve.run(*words).stderr)
        for forged in "&priority=1", "&priority=1#", "&priority=1&x=%":
            with self.assertRaisesRegex(AssertionError, " (429|400) "):
                self.upgrade(path + forged, "SPDY", "eve")
        self.ctl.ok("exec", "leaky", "--", "true")
        for i in range(255, 1024):
            os.mkdir(f"{fifos}/fake{i}")
        wait_for("the administrator's limit",
                 lambda: "limit 1024" in self.ctl.run("exec", "leaky", "--", "true").stderr)
        self.start_pod("probed", readinessProbe={"periodSeconds": 1, "exec": {"command": ["true"]}})
        self.cluster.call("PATCH", f"{PODS}/leaky", {"spec": {"activeDeadlineSeconds": 1}},
                          {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("its preStop hook lets the container stop",
                 lambda: "exitCode" in str(self.cluster.call("GET", f"{PODS}/leaky")["status"]))
        events = str(self.cluster.call("GET", PODS.replace("/pods", "/events")))
        self.assertNotIn("unfinished execs", events)
        self.cluster.call("DELETE", f"{PODS}/leaky")
        wait_for("the release", lambda: self.eve.run(*words).returncode == 0)

    @unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")
    def test_attaches_with_an_old_protocol_count_until_the_container_exits(self):
        self.start_pod("quiet")
        with self.assertRaisesRegex(AssertionError, " 429 "):
            for _ in range(256):
                self.upgrade("attach?stdout=true", "channel.k8s.io", name="quiet").close()
        self.cluster.call("DELETE", f"{PODS}/quiet")
        request = (f"{PODS}/shell/attach?container=reader&stdin=true", "Connection: Upgrade\r\n"
                   "Upgrade: websocket\r\nSec-WebSocket-Key: a\r\n"
                   "Sec-WebSocket-Protocol: v5.channel.k8s.io\r\n")  # fmt: skip
        wait_for("the release", lambda: self.start_unread(*request) == 101)

    def test_pings_do_not_reach_a_closed_socket(self):
        """Such a socket would reset its connection and discard the output for a slow client."""
        server, agent, runtime = self.pids()
        session = self.upgrade(exec_path("echo ready; read x"), "SPDY")
        session.sendall(spdy_streams(b"error", b"stdin", b"stdout"))

        def expect(text):
            received = b""
            while text not in received and (more := session.recv(4096)):
                received += more
            self.assertIn(text, received)

        def assert_waits_for_peer(pid):
            closing = wait_for("the half-close", lambda: sockets(pid, "fin-wait-2"))
            time.sleep(1.3)  # an ordinary close waits for 1 s
            self.assertTrue(closing.keys() & sockets(pid, "fin-wait-2").keys())

        expect(b"ready")
        with suspended(runtime):
            session.sendall(b"\0\0\0\3\0\0\0\1\n" + SPDY_PING)
            expect(SPDY_PING)
            with suspended(server):
                os.kill(runtime, signal.SIGCONT)
                assert_waits_for_peer(agent)
        assert_waits_for_peer(server)
        expect(b"Success")

    def test_tuttictl_exec_needs_no_close_notify(self):
        port = self.cluster.first[0].api_port
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))

        def copy_without_alerts(source, target):
            with contextlib.suppress(OSError), source, source.makefile("rb") as file:
                while (head := file.read(5)) not in (b"", b"\x17\3\3\0\x13"):
                    target.sendall(head + file.read(int.from_bytes(head[3:], "big")))
                target.shutdown(socket.SHUT_WR)

        def serve():
            with contextlib.suppress(OSError):
                while True:
                    ends = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                    for args in ends, ends[::-1]:
                        threading.Thread(target=copy_without_alerts, args=args, daemon=True).start()

        threading.Thread(target=serve, daemon=True).start()
        self.ctl.ok(f"--server=https://127.0.0.1:{listener.getsockname()[1]}", "exec", "shell",
                    "-c", "main", "--", "true")  # fmt: skip

    def test_hostile_frames_end_only_their_session(self):
        def frame(payload):
            return b"\x82\xfe" + len(payload).to_bytes(2, "big") + bytes(4) + payload

        shell = "exec?container=main&command=sleep&command=3600&stdin=true&stdout=true&tty=true"
        endless_size = frame(b'\4"' + b"a" * 999) + frame(b"\4" + b"a" * 60000) * 20
        headers = b"\x80\3\0\x08\0\0\0\xf0" + bytes(0xF0)
        for path, protocol, data in (
            (shell, "v5.channel.k8s.io", b"\xc2\x80\0\0\0\0" + b"\xf0" * 200000),
            (shell, "v5.channel.k8s.io", endless_size),
            (shell, "channel.k8s.io", endless_size),
            ("portforward", "SPDY/3.1+portforward.k8s.io", frame(headers)),
        ):
            session = self.upgrade(path, protocol)
            with contextlib.suppress(ConnectionError, ssl.SSLError):
                session.sendall(data)
                while session.recv(4096):  # raises TimeoutError if the session stays open
                    pass
        session = self.upgrade(shell, "SPDY")
        session.sendall(b"\x80\3\0\4\0\0\0\4\xff\xff\xff\xff" + SPDY_PING)  # 4 billion settings
        with session.makefile("rb") as file:
            self.assertEqual(file.read(len(SPDY_PING)), SPDY_PING)

    def test_tuttictl_exec(self):
        done = self.ctl.run("exec", "-i", "shell", "-c", "main", "--", "sh", "-c",
                            "cat; echo err >&2; exit 9", stdin="word\n")  # fmt: skip
        self.assertEqual((done.stdout, done.stderr, done.returncode), ("word\n", "err\n", 9))
        # a regular file is read differently from a pipe
        with open(f"{self.cluster.dir}/input", "wb+") as file:
            file.write(b"x" * BIG)
            file.seek(0)
            done = subprocess.run(
                [self.ctl.program, "--kubeconfig", self.ctl.kubeconfig, "exec", "-i", "shell",
                 "-c", "main", "--", "wc", "-c"], stdin=file, capture_output=True, timeout=HANG_S,
                check=True)  # fmt: skip
        self.assertEqual(int(done.stdout), BIG)
        self.assertIn("no-such-program",
                      self.ctl.fails(2, "exec", "shell", "-c", "main", "--", "no-such-program"))
        self.assertIn("pods/exec", self.eve.fails(4, "exec", "shell", "-c", "main", "--", "id"))

    def test_tuttictl_adds_a_container(self):
        words = ("debug", "shell", "--image", IMAGE, "-c", "helper", "--target", "main", "-i", "--",
                 "sh", "-c", "read x; echo $x; cat /proc/1/cmdline")  # fmt: skip
        done = self.ctl.run(*words, stdin="word\n")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertTrue(done.stdout.startswith("word\nhttpd"), done.stdout)

    def test_whole_log_reaches_a_slow_reader(self):
        """The agent applies backpressure, because the log exceeds what the server buffers."""
        text = f"(head -c {LOG} /dev/zero | tr '\\0' x | fold -w 8000; echo) >/proc/1/fd/1"
        self.ctl.ok("exec", "shell", "-c", "main", "--", "sh", "-c", text)
        server = self.cluster.servers["s1"]
        connection = http.client.HTTPSConnection("127.0.0.1", server.api_port)
        slow = socket.socket()
        slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        slow.connect(("127.0.0.1", server.api_port))
        connection.sock = self.cluster.context("admin").wrap_socket(slow,
                                                                    server_hostname="127.0.0.1")
        slow_fd = connection.sock.fileno()
        connection.request("GET", f"{PODS}/shell/log?container=main")
        response = connection.getresponse()
        self.assertEqual(response.status, 200)
        seen = []

        def is_stalled():
            seen.append(fcntl.ioctl(slow_fd, termios.FIONREAD, b"1234"))
            return len(seen) > 20 and len(set(seen[-20:])) == 1

        wait_for("all that is on the way is full", is_stalled, 30, 0.05)
        self.assertGreaterEqual(len(response.read()), LOG)
        connection.close()

    def test_tuttictl_copies(self):
        here = f"{self.cluster.dir}/copied"
        os.makedirs(f"{here}/below")
        sent = os.urandom(BIG)
        for name in ("file", "below/file"):
            with open(f"{here}/{name}", "wb") as file:
                file.write(sent)
        self.ctl.ok("exec", "shell", "-c", "main", "--", "mkdir", "/tmp/cp")
        self.ctl.ok("cp", f"{here}/file", "shell:/tmp/cp/other", "-c", "main")
        self.ctl.ok("cp", here, "pod/shell:/tmp/cp", "-c", "main")
        script = "cd /tmp/cp && cmp other copied/below/file && ls -A"
        found = self.ctl.ok("exec", "shell", "-c", "main", "--", "sh", "-c", script)
        self.assertEqual(found.split(), ["copied", "other"])
        self.ctl.ok("cp", "shell:/tmp/cp/copied/below/", f"{here}/back", "-c", "main")
        with open(f"{here}/back/file", "rb") as file:
            self.assertTrue(file.read() == sent)
        self.assertIn("tar", self.ctl.fails(8, "cp", "shell:/tmp/absent", here, "-c", "main"))
        script = "mkdir /tmp/evil; cd /tmp/evil && ln -s /etc way && touch root && chmod 4755 root"
        self.ctl.ok("exec", "shell", "-c", "main", "--", "sh", "-c", script)
        self.ctl.ok("cp", "shell:/tmp/evil", here, "-c", "main")
        self.assertEqual(os.listdir(f"{here}/evil"), ["root"])
        self.assertEqual(os.stat(f"{here}/evil/root").st_mode & 0o7000, 0)
        self.ctl.fails(8, "cp", "shell:/tmp/evil/way", f"{here}/way", "-c", "main")

    def test_tuttictl_forwards_ports(self):
        command = [self.ctl.program, "--kubeconfig", self.ctl.kubeconfig, "port-forward", "shell",
                   f":{self.port}"]  # fmt: skip
        process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        port = int(process.stdout.readline().split(":")[1].split()[0])
        for _ in range(3):
            self.assertEqual(self.fetch(port), b"hello\n")
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=HANG_S)
        self.assertEqual(process.returncode, 0)

    def test_pods_and_services_are_proxied(self):
        base = "/api/v1/namespaces/default"
        for target in (f"pods/shell:{self.port}", "services/web", "services/http:web:http"):
            done = self.kubectl("get", "--raw", f"{base}/{target}/proxy/")
            self.assertEqual(done.stdout, b"hello\n", done.stderr)
        done = self.kubectl("get", "--raw", f"{base}/services/web/proxy/none?limit=x")
        self.assertIn(b"not find", done.stderr)  # the pod's own 404
        with self.cluster.client() as client:
            response = client.call("GET", f"{base}/services/web/proxy")
            self.assertEqual(response.code, 301)
            response = client.call("POST", f"{base}/services/web/proxy", {})
            self.assertNotEqual(response.code, 301)  # the pod's own response
            big = client.call("GET", f"{base}/services/web/proxy/big")
            self.assertEqual(len(big.text), BIG)
        done = self.kubectl("get", "--raw", f"{base}/services/web/proxy/", ctl=self.eve)
        self.assertIn(b"orbidden", done.stderr)
        done = self.kubectl("get", "--raw", f"{base}/pods/shell:1/proxy/")
        self.assertIn(b"refused", done.stderr)

    def test_logs_over_websocket(self):
        pki, server = self.cluster.pki, next(iter(self.cluster.servers.values()))
        context = ssl.create_default_context(cafile=f"{pki}/ca.crt")
        context.check_hostname = False
        context.load_cert_chain(f"{pki}/admin.crt", f"{pki}/admin.key")
        handshake = ("GET /api/v1/namespaces/default/pods/shell/log?container=main HTTP/1.1\r\n"
               "Host: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
               "Sec-WebSocket-Version: 13\r\n"
               "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
               "Sec-WebSocket-Protocol: binary.k8s.io\r\n\r\n")  # fmt: skip
        with socket.create_connection(("127.0.0.1", server.api_port), 10) as plain:
            with context.wrap_socket(plain) as connection:
                connection.sendall(handshake.encode())
                response = b""
                while chunk := connection.recv(4096):
                    response += chunk
        head, _, frames = response.partition(b"\r\n\r\n")
        self.assertIn(b"s3pPLMBiTxaQ9kYGzzhZRbK+xOo=", head)
        self.assertEqual(frames, b"\x82\x06ready\n\x88\x02\x03\xe8")

    def start_unread(self, path, headers=""):
        """Sends a request as the administrator, and reads only the status code."""
        plain = socket.socket()
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        plain.settimeout(HANG_S)
        plain.connect(("127.0.0.1", self.cluster.servers["s1"].api_port))
        sock = self.cluster.context("admin").wrap_socket(plain, server_hostname="127.0.0.1")
        self.enterContext(sock)
        sock.sendall(f"GET {path} HTTP/1.1\r\nHost: a\r\n{headers}\r\n".encode())
        return int(sock.recv(12)[9:])

    def test_unread_sessions_do_not_block_the_node(self):
        upgrade = ("Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: a\r\n"
                   "Sec-WebSocket-Protocol: v5.channel.k8s.io\r\n")  # fmt: skip
        path = f"{PODS}/shell/exec?container=main&stdout=1&command=cat&command=/dev/zero"
        self.addCleanup(self.kubectl, "exec", "shell", "-c", "main", "--", "killall", "cat")
        for _ in range(48):  # with 1 MiB each, more than the default limit of one client
            self.assertEqual(self.start_unread(path, upgrade), 101)
        written = []

        def is_stalled():
            script = "for pid in $(pidof cat); do grep wchar /proc/$pid/io; done"
            written.append(self.ctl.ok("exec", "shell", "-c", "main", "--", "sh", "-c", script))
            return len(written) > 1 and written[-1] == written[-2]

        wait_for("all buffers are full", is_stalled)
        # The runtime's send buffer can take 4 MiB. Unlimited sockets hold about 11 MiB in total.
        self.assertLess(sum(map(int, written[-1].split()[1::2])) / 48, 7 << 20)
        self.assertEqual(self.start_unread(f"{PODS}/shell/log?container=reader"), 200)

    def test_read_permission_does_not_allow_exec(self):
        words = ("exec", "shell", "-c", "main", "--", "id")
        self.assertEqual(self.kubectl("get", "pod", "shell", ctl=self.eve).returncode, 0)
        done = self.kubectl(*words, ctl=self.eve)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(b"forbidden", done.stderr.lower())

    def test_a_session_ends_when_its_permission_is_revoked(self):
        rule = {"apiGroups": [""], "resources": ["pods/exec"], "verbs": ["create"]}
        self.apply({**ROLE, "rules": ROLE["rules"] + [rule]})
        process = subprocess.Popen(
            self.command("exec", "shell", "-c", "main", "--", "sh", "-c", "echo in; sleep 1000",
                         ctl=self.eve), stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        )  # fmt: skip
        self.assertEqual(process.stdout.readline(), b"in\n")
        self.apply(ROLE)
        began = time.monotonic()
        process.communicate(timeout=10 * SLOWDOWN_MAX)  # the command itself runs much longer
        print(f"cut {time.monotonic() - began:.2f} s after the right ended", flush=True)

    def test_sessions_through_a_site(self):
        """The cluster is its own site, so requests loop back through the site agent."""
        link = Link("mirror", self.cluster, self.cluster)
        link.join()
        link.start()
        self.addCleanup(link.stop)
        link.grant_hub_users()
        visitor = {"kind": "User", "name": "site:tutti-test/admin"}
        self.apply({**BINDING, "metadata": {"name": "visitor"}, "subjects": [visitor],
                    "roleRef": {"kind": "ClusterRole", "name": "edit"}})  # fmt: skip
        through = (f"--server=https://127.0.0.1:{self.cluster.servers['s1'].api_port}"
                   f"{SITES}/mirror/proxy",)  # fmt: skip
        sent = os.urandom(BIG)
        words = ("exec", "-i", "shell", "-c", "main", "--", "cat")
        wait_for("the link is there", lambda: self.kubectl("get", "pods", *through).returncode == 0)
        done = self.kubectl(*through, *words, stdin=sent)
        self.assertTrue(done.stdout == sent, f"{len(done.stdout)} bytes came back: {done.stderr}")
        done = self.ctl.run("exec", "--site", "mirror", "shell", "-c", "main", "--", "sh", "-c",
                            "echo out; echo err >&2; exit 9")  # fmt: skip
        self.assertEqual((done.stdout, done.stderr, done.returncode), ("out\n", "err\n", 9))
        done = self.kubectl(*through, "exec", "shell", "-c", "other", "--", "id")
        self.assertIn(b"other", done.stderr)
        process = subprocess.Popen(self.command(*through, "logs", "-f", "shell", "-c", "main"),
                                   stdout=subprocess.PIPE)  # fmt: skip
        self.assertEqual(process.stdout.readline(), b"ready\n")
        process.kill()
        process.communicate()

    def test_one_namespace_cannot_use_up_the_nodes_watches(self):
        def reader(namespace, name, config_maps):
            sources = [{"configMapRef": {"name": one}} for one in config_maps]
            spec = {"nodeName": "n1", "hostNetwork": True, "terminationGracePeriodSeconds": 0,
                    "containers": [container("c", ["sleep", "600"], envFrom=sources)]}  # fmt: skip
            return {"apiVersion": "v1", "kind": "Pod", "spec": spec,
                    "metadata": {"namespace": namespace, "name": name}}  # fmt: skip

        labels = {"pod-security.kubernetes.io/enforce": "privileged"}
        self.apply({"apiVersion": "v1", "kind": "Namespace",
                    "metadata": {"name": "greedy", "labels": labels}})  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", "/api/v1/namespaces/greedy")
        path = "/api/v1/namespaces/greedy"
        wait_for("its ServiceAccount", lambda: self.cluster.call(
            "GET", f"{path}/serviceaccounts")["items"])  # fmt: skip
        for i in range(7):
            self.apply(reader("greedy", f"p{i}", [f"none-{i}-{k}" for k in range(127)]))
        wait_for("a pod reports the limit",
                 lambda: "used its share" in str(self.cluster.call("GET", f"{path}/pods")))
        self.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}},
                   reader("default", "modest", ["settings"]))  # fmt: skip
        self.addCleanup(self.cluster.call, "DELETE", f"{PODS}/modest")
        self.ctl.ok("wait", "pod/modest", "--for=condition=Ready", f"--timeout={HANG_S}s")

    def test_missing_program_or_container_is_reported(self):
        done = self.kubectl("exec", "shell", "-c", "main", "--", "no-such-program")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(b"no-such-program", done.stderr)
        done = self.kubectl("exec", "shell", "-c", "other", "--", "id")
        self.assertIn(b"other", done.stderr)


if __name__ == "__main__":
    reason = skip_reason() or ("" if shutil.which("kubectl") else "kubectl is not installed")
    if reason:
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    run_tests(__doc__)
