"""The Ansible control node: an inventory, ansible-playbook, and clients that write continuously."""
import base64
import contextlib
import glob
import http.client
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import threading
import time

import yaml
from nodes import BECOME

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
ANSIBLE = f"{ROOT}/ansible"  # working directory for playbooks
CLUSTER = "trial"
PATH = "/api/v1/namespaces/default/configmaps"
TASK = re.compile(r"^TASK \[(?:\w+ : )?(.+)\] \*+$")
RECAP = re.compile(r"^(\w+) +: ok=(\d+) +changed=(\d+) +unreachable=(\d+) +failed=(\d+)", re.M)
# Matches secrets that must not appear in any output: private keys and tokens.
SECRET = re.compile(r"PRIVATE KEY|tutti1\.(?:server|agent)\.|client-key-data")


class CmdlineMonitor(threading.Thread):
    """Scans the command lines of all processes on all machines for secrets, as any local user can.
    """

    def __init__(self):
        super().__init__(daemon=True)
        self.ended = threading.Event()
        self.secret = None  # the first command line that contains a secret

    def run(self):
        while not self.ended.wait(0.05):
            for path in glob.glob("/proc/[0-9]*/cmdline"):
                with contextlib.suppress(OSError), open(path, "rb") as handle:
                    text = handle.read().decode("utf-8", "replace")
                    if SECRET.search(text):
                        self.secret = text.replace("\0", " ")

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.join()


class Control:
    """Runs playbooks on the nodes of an inventory."""

    def __init__(self, nodes, package):
        self.nodes = nodes
        self.package = package
        self.dir = f"{nodes.dir}/control"
        self.kubeconfig = f"{self.dir}/admin.kubeconfig"
        self.output = ""
        self.spent = {}  # seconds per task in the last run
        self.variables = {}  # variables for all hosts, in addition to the defaults
        os.makedirs(self.dir)

    def inventory(self, servers, agents=(), **variables):
        """Writes the inventory. Variables from earlier calls are retained."""
        self.variables.update(variables)

        def hosts(names):
            nodes = self.nodes.all
            return {"hosts": {name: {"ansible_host": nodes[name].address} for name in names}}

        shared = {
            "ansible_user": "root", "ansible_become": True, "ansible_become_exe": BECOME,
            "tutti_haproxy": False,  # the machines have no package mirror
            "tutti_cluster": CLUSTER, **self.variables,
        }  # fmt: skip
        content = {
            "tutti_servers": hosts(servers),
            "tutti_agents": hosts(agents),
            "all": {"vars": shared},
        }
        with open(f"{self.dir}/hosts.json", "w", encoding="utf-8") as handle:
            json.dump(content, handle)

    def start(self, name, *words, **variables):
        variables.setdefault("tutti_package", os.path.relpath(self.package, ANSIBLE))
        environment = dict(
            os.environ, ANSIBLE_NOCOLOR="1", HOME=self.dir, ANSIBLE_LOCAL_TEMP=f"{self.dir}/tmp",
            ANSIBLE_SSH_CONTROL_PATH_DIR=f"{self.dir}/cp", ANSIBLE_HOST_KEY_CHECKING="False",
            ANSIBLE_PRIVATE_KEY_FILE=self.nodes.key, ANSIBLE_BECOME_ALLOW_SAME_USER="1",
            LC_ALL="C.UTF-8", PWD=ANSIBLE,
        )  # fmt: skip
        return subprocess.Popen(
            ["ansible-playbook", "-i", f"{self.dir}/hosts.json", f"playbooks/{name}.yml",
             "-e", json.dumps(variables), *words],
            cwd=ANSIBLE, env=environment, text=True, start_new_session=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip

    def play(self, name, *words, fails=False, **variables):
        """Runs a playbook and returns the number of changes per host."""
        lines, task, since = [], "", time.monotonic()
        self.spent = {}
        with CmdlineMonitor() as watched, self.start(name, *words, **variables) as process:
            for line in process.stdout:
                lines.append(line)
                if begins := TASK.match(line):
                    now = time.monotonic()
                    self.spent[task] = self.spent.get(task, 0) + now - since
                    task, since = begins[1], now
        self.output = "".join(lines)
        assert (process.returncode != 0) == fails, f"{name} {words}: {self.output[-6000:]}"
        assert not SECRET.search(self.output), f"{name} shows a secret"
        assert watched.secret is None, f"{name} passes a secret in arguments: {watched.secret}"
        return {host: int(changed) for host, _, changed, _, _ in RECAP.findall(self.output)}

    def interrupt(self, name, should_kill, **variables):
        """Runs a playbook and kills it after the first change by a task whose name `should_kill`
        accepts. Returns that name, or None if the playbook completed.
        """
        lines, task = [], ""
        with self.start(name, **variables) as process:
            for line in process.stdout:
                lines.append(line)
                if begins := TASK.match(line):
                    task = begins[1]
                elif line.startswith("changed: ") and should_kill(task):
                    os.killpg(process.pid, signal.SIGKILL)
                    return task
        assert process.returncode == 0, f"{name}: {''.join(lines)[-6000:]}"
        return None

    def context(self):
        """Returns the administrator's TLS context and the server addresses."""
        with open(self.kubeconfig, encoding="utf-8") as handle:
            config = yaml.safe_load(handle)
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        context = ssl.create_default_context(
            cadata=base64.b64decode(cluster["certificate-authority-data"]).decode()
        )
        pair = f"{self.dir}/admin.pem"
        with open(os.open(pair, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as handle:
            for field in ("client-certificate-data", "client-key-data"):
                handle.write(base64.b64decode(user[field]) + b"\n")
        context.load_cert_chain(pair)
        urls = cluster["extensions"][0]["extension"]["servers"]
        return context, [url.removeprefix("https://").rsplit(":", 1) for url in urls]

    def text(self, method, path, body=None):
        """Sends a request to the first server as the administrator, asserts that it succeeds, and
        returns the response body.
        """
        context, ((host, port), *_) = self.context()
        connection = http.client.HTTPSConnection(host, int(port), context=context, timeout=120)
        headers = {"Content-Type": "application/json"}
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        text = response.read().decode()
        connection.close()
        assert response.status < 300, f"{method} {path}: {response.status} {text}"
        return text

    def call(self, method, path, body=None):
        return json.loads(self.text(method, path, body))


class Writer(threading.Thread):
    """Creates objects sequentially on any server that responds and records each latency."""

    def __init__(self, control, name, interval_s):
        super().__init__(daemon=True)
        self.context, self.servers = control.context()
        self.prefix = name
        self.interval_s = interval_s
        self.ended = threading.Event()
        self.times = []
        self.failures = []
        self.connection = None

    def attempt(self, name):
        """Tries to create one object and reports whether a non-5xx response arrived.
        Tutti-Request-Id makes a retry on another server idempotent.
        """
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
        headers = {"Content-Type": "application/json", "Tutti-Request-Id": f"{self.prefix}-{name}"}
        try:
            if self.connection is None:
                host, port = self.servers[0]
                self.connection = http.client.HTTPSConnection(
                    host, int(port), context=self.context, timeout=5
                )
                self.connection.connect()
                self.connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.connection.request("POST", PATH, json.dumps(body), headers)
            response = self.connection.getresponse()
            text = response.read()
        except (OSError, http.client.HTTPException):
            response, text = None, b""
        if response is not None and response.status < 500:
            if response.status != 201:
                self.failures.append(f"{name}: {response.status} {text[:300]}")
            return True
        if self.connection is not None:
            self.connection.close()
            self.connection = None
        self.servers.append(self.servers.pop(0))
        return False

    def run(self):
        due = time.monotonic()
        while not self.ended.wait(max(0, due - time.monotonic())):
            name = f"{self.prefix}-{len(self.times)}"
            begin = time.monotonic()
            due = max(due + self.interval_s, begin)
            while not self.attempt(name):
                if time.monotonic() - begin > 30:
                    self.failures.append(f"{name}: no answer")
                    break
            self.times.append(time.monotonic() - begin)

    def end(self):
        self.ended.set()
        self.join()
        return self.times


class Load:
    """Runs writers at a total of `per_s` writes per second. No write may fail or be lost.

    Latencies are printed but not checked, because a limit would depend on the test machine.
    """

    def __init__(self, control, name, per_s=300, writers=12):
        self.control = control
        self.writers = [Writer(control, f"{name}{i}", writers / per_s) for i in range(writers)]
        self.begin = 0

    def __enter__(self):
        self.begin = time.monotonic()
        for writer in self.writers:
            writer.start()
        return self

    def __exit__(self, kind, *_):
        times = sorted(spent for writer in self.writers for spent in writer.end())
        lasted_s = time.monotonic() - self.begin
        print(f"   {len(times) / lasted_s:.0f} writes/s for {lasted_s:.0f} s, the longest "
              f"{times[-1]:.2f} s, one in a hundred {times[-len(times) // 100]:.2f} s", flush=True)
        if kind is None:
            failures = [failure for writer in self.writers for failure in writer.failures]
            assert not failures, failures[:5]
            kept = {item["metadata"]["name"] for item in self.control.call("GET", PATH)["items"]}
            done = [f"{w.prefix}-{i}" for w in self.writers for i in range(len(w.times))]
            lost = [name for name in done if name not in kept]
            assert not lost, f"confirmed, but not there: {lost[:5]}"
