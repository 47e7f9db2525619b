#!/usr/bin/env python3
"""Tests that provider executables create and delete machines despite leader failover.

Most tests use a fake provider whose machines are files. One uses real machines (sshd in network
namespaces, as in docs/examples/servers) if the host supports them.

The tests mostly wait for timers: the next refresh after 30 s, the next retry after 10 s. Each class
therefore has its own cluster, and the classes run in parallel.

Usage: servers_test.py [--seed N] [--long N] [unittest arguments]
"""
import concurrent.futures
import http.server
import io
import json
import os
import pathlib
import random
import shutil
import socket
import subprocess
import tempfile
import threading
import unittest

from cluster import HANG_S, ROOT, Cluster, Settings, free_ports, run_tests, wait_for, write_profile

PATH = "/apis/infra.tutti.dev/v1/namespaces/default/servers"
POOLS = "/apis/infra.tutti.dev/v1/namespaces/default/serverpools"
SOFTWARE = "/apis/infra.tutti.dev/v1/namespaces/default/software"
NETNS = f"{ROOT}/docs/examples/servers/providers/netns"
KILLS = 3
# A machine is a file named by the Server's UID. A duplicate machine would add a second line.
FILES = """#!/usr/bin/python3
import json, os, sys, time
desired = json.load(sys.stdin)
path = os.path.join(os.path.dirname(os.path.realpath(__file__)), "machines", desired["uid"])
if desired.get("settings", {}).get("broken") and not os.path.exists(path + ".repaired"):
    sys.exit("some noise\\nno such image")
address = desired.get("settings", {}).get("address", "192.0.2.7")
if sys.argv[1] == "refresh":
    is_there = os.path.exists(path)
    print(json.dumps({"address": address} if is_there else {"down": "its file is gone"}))
    sys.exit()
time.sleep(0.1)
if sys.argv[1] == "delete":
    if os.path.exists(path):
        os.unlink(path)
    print("{}")
else:
    is_new = not os.path.exists(path) or not os.path.getsize(path)  # empty after a killed run
    if is_new:
        with open(path, "a") as file:
            file.write(desired["name"] + "\\n")
    if desired.get("settings", {}).get("hangs") and not os.path.exists(path + ".repaired"):
        print("waiting for the hypervisor", file=sys.stderr, flush=True)
        os.execv("/bin/sh", ["sh", "-c", "sleep 3601 & sleep 3602"])
    time.sleep(0.1)
    print(json.dumps({"address": address, "created": is_new, "refreshes": True}))
"""

# Installs by appending a line to the machine's file. Concurrent runs write the line "both".
# A file named "hold" blocks every installation.
INSTALLER = """#!/usr/bin/python3
import fcntl, json, os, sys, time
desired = json.load(sys.stdin)
here = os.path.dirname(os.path.realpath(__file__))
path = f"{here}/installed-{desired['server']['name']}"
with open(os.environ["HOME"] + "/key") as key:
    inputs = [desired["playbook"], desired.get("variables", {}).get("version", ""), key.read()]
if desired.get("installed") != "/".join(inputs):
    if inputs[1] == "fails":
        print(json.dumps({"output": "TASK [pay]\\nfatal: no money\\n"}))
        sys.exit("pay: no money")
    if inputs[1] == "hangs" and os.fork() == 0:  # a daemon, like an SSH control master
        os.setsid()
        open(path + ".hung", "w").close()
        time.sleep(60)
        os._exit(0)
    while os.path.exists(f"{here}/hold"):
        time.sleep(0.02)
    lock, busy = open(path + ".lock", "w"), False  # a killed run releases it too
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        busy = True
    time.sleep(0.2)
    with open(path, "a") as file:
        print("both" if busy else "/".join(inputs), file=file)
    print(json.dumps({"hash": "/".join(inputs), "message": "1 thing"}))
else:
    print(json.dumps({"hash": "/".join(inputs)}))
"""


class Page(http.server.BaseHTTPRequestHandler):
    """The health check endpoint of all pool members; `status` sets the result."""
    status = 200

    def do_GET(self):
        self.send_response(self.status if self.path == "/fine" else 404)
        self.end_headers()

    def log_message(self, *_):
        pass


def server(name, provider="files", **spec):
    return {"apiVersion": "infra.tutti.dev/v1", "kind": "Server", "metadata": {"name": name},
            "spec": {"provider": provider, **spec}}  # fmt: skip


def processes_of(program):
    done = subprocess.run(["pgrep", "-f", program], capture_output=True, text=True, check=False)
    return done.stdout.split()


def can_create_namespaces():
    """Reports whether this host has root, the tools, and support for network namespaces."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("ip", "ssh", "ssh-keygen", "sshd"))):
        return False
    added = subprocess.run(["ip", "netns", "add", "tutti-probe"], capture_output=True, check=False)
    subprocess.run(["ip", "netns", "del", "tutti-probe"], capture_output=True, check=False)
    return added.returncode == 0


def mac_addresses(*which):
    """Returns the MAC addresses of the selected links."""
    printed = subprocess.run(["ip", "-brief", "link", "show", *which], capture_output=True,
                             text=True, check=True).stdout  # fmt: skip
    return [line.split()[2] for line in printed.splitlines()]


def link_local(address):
    """Returns a neighbour's IPv6 link-local address, derived from its MAC address."""
    printed = subprocess.run(["ip", "neigh", "show", address], capture_output=True, text=True,
                             check=True).stdout.split()  # fmt: skip
    mac = [int(part, 16) for part in printed[printed.index("lladdr") + 1].split(":")]
    own = [mac[0] ^ 2, mac[1], mac[2], 0xFF, 0xFE, *mac[3:]]
    return "fe80::" + ":".join(f"{own[i]:02x}{own[i + 1]:02x}" for i in range(0, 8, 2))


class ServerTest(unittest.TestCase):
    """Base class with a cluster and a directory of providers."""

    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="tutti-providers-")
        cls.addClassCleanup(shutil.rmtree, cls.dir, True)
        os.mkdir(f"{cls.dir}/machines")
        cls.install("files", FILES)
        with open(NETNS, encoding="utf-8") as program:
            cls.install("netns", program.read())
        cls.install("open", FILES, 0o777)
        cls.install("lines", INSTALLER)
        cls.cluster = cls.enterClassContext(Cluster(options=["--providers", cls.dir]))

    @classmethod
    def install(cls, name, text, mode=0o755):
        with open(f"{cls.dir}/{name}", "w", encoding="utf-8") as program:
            program.write(text)
        os.chmod(f"{cls.dir}/{name}", mode)
        write_profile(program.name,
                      "unconfined = true" if name == "netns" else f"write = {cls.dir}")

    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")

    def call(self, method, path, body=None, codes=(200,)):
        return self.cluster.call(method, path, body, codes=codes)

    def change(self, path, **spec):
        """Patches the spec. Unlike a PUT, a patch cannot conflict with a status update."""
        self.cluster.call("PATCH", path, {"spec": spec},
                          {"Content-Type": "application/merge-patch+json"})  # fmt: skip

    def make(self, manifest):
        created = self.call("POST", PATH, manifest, (201, 409))  # 409: an earlier response was lost
        return created["metadata"].get("uid") or self.get(manifest)["metadata"]["uid"]

    def get(self, manifest):
        return self.call("GET", f"{PATH}/{manifest['metadata']['name']}")

    def ready(self, manifest):
        """Returns the status, reason and message of the Server's first condition."""
        for condition in self.get(manifest)["status"].get("conditions", []):
            return condition["status"], condition["reason"], condition.get("message", "")
        return None, None, ""

    def remove(self, manifest):
        path = f"{PATH}/{manifest['metadata']['name']}"
        self.call("DELETE", path, codes=(200, 404))
        def is_gone():
            return self.call("GET", path, codes=(200, 404))["kind"] == "Status"

        wait_for("it is gone", is_gone, 90)

    def machine(self, uid):
        path = f"{self.dir}/machines/{uid}"
        return os.path.exists(path) and path

    def reason(self, name, path=SOFTWARE):
        status = self.call("GET", f"{path}/{name}")["status"]
        return next((c["reason"] for c in status.get("conditions", [])), "")


class Leaders(ServerTest):
    def test_one_machine_despite_failover_and_none_after_deletion(self):
        lost = server("lost")
        lost_uid = self.make(lost)
        left = server("left", driftPolicy="Report")
        left_uid = self.make(left)
        for manifest, uid in ((lost, lost_uid), (left, left_uid)):
            wait_for("it is ready", lambda manifest=manifest: self.ready(manifest)[0] == "True")
            os.unlink(self.machine(uid))
        for i in range(KILLS * Settings.rounds):
            manifest = server(f"fate-{i}")
            leader = self.cluster.leader()
            timer = threading.Timer(self.rng.random() * 0.5, leader.kill)
            timer.start()
            uid = self.make(manifest)
            wait_for("it is ready", lambda: self.ready(manifest)[0] == "True", 90)
            timer.join()
            leader.start(wait=True)
            with open(self.machine(uid), encoding="utf-8") as machine:
                self.assertEqual(machine.read(), f"fate-{i}\n")
            leader = self.cluster.leader()
            timer = threading.Timer(self.rng.random() * 0.3, leader.kill)
            timer.start()
            self.remove(manifest)
            timer.join()
            leader.start(wait=True)
            self.assertFalse(self.machine(uid))
        wait_for("the lost one is recreated", lambda: self.machine(lost_uid), 60)
        wait_for("drift is reported", lambda: self.ready(left)[:2] == ("False", "Drifted"), 60)
        expected = {"Server/left": {"machine": ("its file is gone", "running")}}
        wait_for("nothing else differs", lambda: self.cluster.drift() == expected)
        self.assertFalse(self.machine(left_uid))
        self.remove(lost)
        self.remove(left)


class Providers(ServerTest):
    def test_failure_is_reported_with_the_providers_message_and_retried(self):
        manifest = server("ill", settings={"broken": "yes"})
        uid = self.make(manifest)
        wait_for("the error",
                 lambda: self.ready(manifest) == ("False", "CreateFailed", "no such image"))
        with open(f"{self.dir}/machines/{uid}.repaired", "w", encoding="utf-8"):
            pass
        wait_for("it is ready", lambda: self.ready(manifest)[0] == "True")
        self.assertEqual(self.get(manifest)["status"]["address"], "192.0.2.7")
        self.remove(manifest)

    def test_provider_from_the_guide_assigns_each_machine_once(self):
        with open(f"{ROOT}/docs/guides/infrastructure/stacks.md", encoding="utf-8") as guide:
            self.install("rack", guide.read().split("```python\n")[1].split("```")[0])
        os.mkdir(f"{self.dir}/rack.d")
        os.mknod(f"{self.dir}/rack.d/192.0.2.9")
        first, second = server("rack-1", "rack"), server("rack-2", "rack")
        self.make(first)
        wait_for("the first has it", lambda: self.ready(first)[0] == "True")
        self.make(second)
        wait_for("none is left", lambda: "the rack has no free machine" in self.ready(second)[2])
        self.remove(first)
        wait_for("the second has it", lambda: self.ready(second)[0] == "True")
        self.assertEqual(self.get(second)["status"]["address"], "192.0.2.9")
        self.remove(second)

    def test_hung_provider_is_killed_and_its_machine_is_found(self):
        """The provider creates the machine but never reports it."""
        hung = server("hung", settings={"hangs": "yes"}, timeoutSeconds=2)
        uid = self.make(hung)
        wait_for("it has made a machine", lambda: self.machine(uid))
        other = server("beside")
        self.make(other)
        wait_for("others are made meanwhile", lambda: self.ready(other)[0] == "True", 10)
        # A run that starts slowly times out without any output.
        wait_for("the timeout is reported with the last output",
                 lambda: "waiting for the hypervisor" in self.ready(hung)[2], 20)
        _, reason, message = self.ready(hung)
        self.assertEqual(reason, "CreateFailed")
        self.assertIn("timed out and was killed", message)
        self.assertIn("spec.timeoutSeconds", message)
        self.assertEqual(processes_of("^sleep 360[12]$"), [], "what it had started goes with it")
        pathlib.Path(f"{self.machine(uid)}.repaired").touch()
        wait_for("it is found", lambda: self.ready(hung)[0] == "True", 40)
        with open(self.machine(uid), encoding="utf-8") as machine:
            self.assertEqual(machine.read(), "hung\n")
        self.remove(hung)
        self.remove(other)

    def test_missing_or_insecure_providers_are_rejected(self):
        for provider, why in (("none", "the provider none is not installed"),
                              ("open", "writable only by their owner")):  # fmt: skip
            manifest = server(f"of-{provider}", provider)
            term = self.cluster.leader().wait_status()["term"]
            self.make(manifest)
            wait_for("it is refused", lambda: why in self.ready(manifest)[2])
            path = f"{PATH}/of-{provider}"
            self.call("DELETE", path)

            def is_settled():
                """Reports whether the Server is gone. After an election it may have to stay,
                because the previous leader may have created a machine.
                """
                found = self.call("GET", path, codes=(200, 404))
                return found["kind"] == "Status" or (
                    found["status"]["conditions"][0]["reason"] == "DeleteFailed"
                    and self.cluster.leader().wait_status()["term"] > term)  # fmt: skip

            wait_for("it is deleted without the provider", is_settled)
        self.call("POST", PATH, server("outside", "../files"), (422,))


class HealthChecks(ServerTest):
    @staticmethod
    def pool(**check):
        check.update(periodSeconds=1, failureThreshold=2)
        spec = {"replicas": 1, "failureSeconds": 0, "healthCheck": check,
                "server": {"provider": "files", "settings": {"address": "127.0.0.1"}}}
        return {"apiVersion": "infra.tutti.dev/v1", "kind": "ServerPool",
                "metadata": {"name": "asked"}, "spec": spec}  # fmt: skip

    def members(self):
        members = self.call("GET", f"{POOLS}/asked")["status"].get("members", [])
        return {m["name"]: (m["step"], m.get("message", "")) for m in members}

    def serves(self, pool):
        """Creates the pool, waits until it serves, and returns the name of its only server."""
        self.call("POST", POOLS, pool, (201,))
        wait_for("it serves", lambda: ("Serving", "") in self.members().values())
        (first,) = self.members()
        return first

    def fails(self, first):
        """Waits until the server and its replacement fail the check, and returns the reason."""
        wait_for("it fails", lambda: self.members()[first][0] == "Failed")
        why = self.members()[first][1]
        wait_for("another is no better", lambda: ("Joining", why) in self.members().values())
        return why

    def check_recovery_and_deletion(self):
        wait_for("one is enough", lambda: list(self.members().values()) == [("Serving", "")])
        self.call("DELETE", f"{POOLS}/asked")
        wait_for("all are gone", lambda: not self.call("GET", PATH)["items"])
        wait_for("the pool, too", lambda: not self.call("GET", POOLS)["items"])

    def test_pool_replaces_an_unhealthy_server_only_with_a_healthy_one(self):
        page = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Page)
        self.addCleanup(page.server_close)
        self.addCleanup(page.shutdown)
        threading.Thread(target=page.serve_forever, daemon=True).start()
        self.call("POST", POOLS, self.pool(path="/"), (422,))
        first = self.serves(self.pool(port=page.server_port, path="/fine"))
        Page.status = 500
        self.assertEqual(self.fails(first), "the server responded with status 500")
        Page.status = 200
        self.check_recovery_and_deletion()

    def test_a_tenant_probes_only_allowed_networks(self):
        def patch(path, **fields):
            self.cluster.call("PATCH", path, fields,
                              {"Content-Type": "application/merge-patch+json"})  # fmt: skip

        def set_tenants(value):
            patch("/api/v1/namespaces/default",
                  metadata={"annotations": {"tutti.dev/tenants": value}})  # fmt: skip

        page = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Page))
        threading.Thread(target=page.serve_forever, daemon=True).start()
        self.addCleanup(page.shutdown)
        first = self.serves(self.pool(port=page.server_port, path="/fine"))
        set_tenants("true")
        self.addCleanup(set_tenants, "false")
        patch(f"{POOLS}/asked", spec={"replicas": 2})
        wait_for("both rejections", lambda: str(self.members()).count("allowed-networks") == 2)
        self.assertEqual(sorted(step for step, _ in self.members().values()),
                         ["Joining", "Serving"])  # fmt: skip
        status = self.call("GET", f"{POOLS}/asked")["status"]
        self.assertIn((first, "Unknown"), [(m["name"], m["health"]) for m in status["members"]])
        self.assertIn("1 not checked", str(status["conditions"]))
        patch(f"{POOLS}/asked", spec={"replicas": 1})
        set_tenants("false")
        self.check_recovery_and_deletion()

    def test_without_a_path_the_check_only_connects(self):
        (port,) = free_ports(1)
        with socket.create_server(("127.0.0.1", port)) as listener:
            first = self.serves(self.pool(port=port))
            listener.settimeout(HANG_S)
            with listener.accept()[0] as probe:
                self.assertEqual(probe.recv(1), b"", "it hangs up without a word")
        self.assertIn("refused", self.fails(first))
        with socket.create_server(("127.0.0.1", port)):
            self.check_recovery_and_deletion()


class Workflows(ServerTest):
    def test_workflow_runs_a_playbook_or_a_job(self):
        flows = "/apis/workflow.tutti.dev/v1/namespaces/default"
        jobs = "/apis/batch/v1/namespaces/default/jobs"

        def start(name, manifest):
            state = {"Type": "Task", "Resource": "object:run", "Parameters": manifest, "End": True}
            definition = json.dumps({"StartAt": "A", "States": {"A": state}})
            for plural, spec in (("statemachines", {"definition": definition}),
                                 ("executions", {"stateMachine": name})):  # fmt: skip
                self.call("POST", f"{flows}/{plural}", {"metadata": {"name": name}, "spec": spec},
                          (201, 409))  # fmt: skip

        def end(name):
            def status():
                return self.call("GET", f"{flows}/executions/{name}").get("status", {})

            wait_for(f"{name} ends", lambda: "completionTime" in status(), HANG_S)
            return status()

        def playbook(version):
            return {"apiVersion": "infra.tutti.dev/v1", "kind": "Software",
                    "spec": {"server": "target", "provider": "lines", "playbook": "p",
                             "variables": {"version": version},
                             "sshKeySecretRef": {"name": "flow"}}}  # fmt: skip

        self.call("POST", "/api/v1/namespaces/default/secrets",
                  {"metadata": {"name": "flow"}, "type": "kubernetes.io/ssh-auth",
                   "stringData": {"ssh-privatekey": "k"}}, (201, 409))  # fmt: skip
        target = server("target")
        self.make(target)
        start("good", playbook("1"))
        start("bad", playbook("fails"))
        self.assertEqual(end("good")["phase"], "Succeeded")
        self.assertEqual(pathlib.Path(f"{self.dir}/installed-target").read_text("utf-8"), "p/1/k\n")
        self.assertIn("fatal: no money", end("bad")["cause"])
        wait_for("the Software is gone", lambda: not self.call("GET", SOFTWARE)["items"], HANG_S)
        self.remove(target)
        pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}
        job = {"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": {"spec": pod}}}
        start("stopped", job)
        wait_for("the Job exists", lambda: self.call("GET", jobs)["items"], HANG_S)
        self.change(f"{flows}/executions/stopped", stop=True)
        wait_for("the Job is gone", lambda: not self.call("GET", jobs)["items"], HANG_S)
        start("done", job)
        pods = "/api/v1/namespaces/default/pods"
        (created,) = wait_for("it has a pod", lambda: [
            one["metadata"]["name"] for one in self.call("GET", pods)["items"]
            if one["metadata"]["name"].startswith("done-")], HANG_S)  # fmt: skip
        self.cluster.call("PATCH", f"{pods}/{created}/status", {"status": {"phase": "Succeeded"}},
                          {"Content-Type": "application/merge-patch+json"})  # as its node would
        self.assertEqual(end("done")["output"]["status"]["succeeded"], 1)
        self.assertEqual(len(self.call("GET", jobs)["items"]), 1)
        self.call("DELETE", f"{flows}/executions/done")
        wait_for("the Job is collected", lambda: not self.call("GET", jobs)["items"], HANG_S)


class Software(ServerTest):
    def software(self, name, version):
        return {"apiVersion": "infra.tutti.dev/v1", "kind": "Software", "metadata": {"name": name},
                "spec": {"server": "host", "provider": "lines", "playbook": name,
                         "variables": {"version": version},
                         "sshKeySecretRef": {"name": "login"}}}  # fmt: skip

    def is_installed(self, *lines):
        def lines_now():
            try:
                with open(f"{self.dir}/installed-host", encoding="utf-8") as file:
                    return file.read().split("\n")[:-1]
            except FileNotFoundError:
                return []

        wait_for(f"{lines} are installed", lambda: lines_now() == list(lines), 30)

    def test_software_is_installed_one_by_one_and_again_when_it_changes(self):
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"},
                  "type": "kubernetes.io/ssh-auth",
                  "stringData": {"ssh-privatekey": "k"}}  # fmt: skip
        self.call("POST", "/api/v1/namespaces/default/secrets", secret, (201,))
        for name in ("a", "b"):
            self.call("POST", SOFTWARE, self.software(name, "1"), (201,))
        wait_for("it waits", lambda: self.reason("a") == "ServerNotReady")
        host = server("host")
        self.make(host)
        self.is_installed("a/1/k", "b/1/k")
        wait_for("both finish", lambda: self.reason("a") == self.reason("b") == "Installed")
        leader = self.cluster.leader()
        hold = pathlib.Path(f"{self.dir}/hold")
        hold.touch()  # an installation whose result is lost with the leader would be repeated
        self.change(f"{SOFTWARE}/a", variables={"version": "2"})
        leader.kill()
        self.cluster.leader()
        hold.unlink()
        self.is_installed("a/1/k", "b/1/k", "a/2/k")
        leader.start(wait=True)
        self.call("POST", SOFTWARE, self.software("d", "fails"), (201,))
        wait_for("the failure is reported", lambda: self.reason("d") == "InstallFailed")
        output = self.call("GET", f"{SOFTWARE}/d")["status"]["output"]
        self.assertEqual(output, "TASK [pay]\nfatal: no money\n")
        self.call("DELETE", f"{SOFTWARE}/d")
        once = self.software("e", "hangs once")
        once["spec"]["timeoutSeconds"] = 4  # the retry must finish within it
        hold.touch()
        self.call("POST", SOFTWARE, once, (201,))
        wait_for("the timeout is reported", lambda: self.reason("e") == "InstallFailed")
        hold.unlink()
        self.is_installed("a/1/k", "b/1/k", "a/2/k", "e/hangs once/k")
        self.call("DELETE", f"{SOFTWARE}/e")
        hold.touch()
        self.call("POST", SOFTWARE, self.software("c", "hangs"), (201,))
        wait_for("it hangs", lambda: os.path.exists(f"{self.dir}/installed-host.hung"))
        for name in ("a", "b", "c"):
            self.call("DELETE", f"{SOFTWARE}/{name}")
        wait_for("they are gone", lambda: not self.call("GET", SOFTWARE)["items"], 5)
        wait_for("its program, too", lambda: not processes_of(f"{self.dir}/lines"), 10)
        self.remove(host)


@unittest.skipUnless(can_create_namespaces(), "needs root, ip, ssh and sshd")
class RealMachines(ServerTest):
    def check_firewall(self, address):
        """Checks that a rule for other sources blocks the test at once, until it is deleted."""
        def can_connect(*place, timeout_s=0.3):
            with socket.socket(socket.AF_INET6 if place else socket.AF_INET) as caller:
                caller.settimeout(timeout_s)
                return caller.connect_ex(place or (address, 22)) == 0

        rule = {"apiVersion": "infra.tutti.dev/v1", "kind": "FirewallRule",
                "metadata": {"name": "login"},
                "spec": {"servers": {}, "ports": [22], "from": ["10.177.0.0/16"]}}  # fmt: skip
        rules = PATH.replace("servers", "firewallrules")
        self.call("POST", rules, rule, (201,))
        wait_for("it is enforced", lambda: self.reason("login", rules) == "Enforced", 10)
        self.assertTrue(can_connect(timeout_s=HANG_S))
        self.change(f"{rules}/login", **{"from": ["192.0.2.7"]})
        wait_for("connections are blocked", lambda: not can_connect(), 10)
        self.change(f"{rules}/login", **{"from": ["fe80::/10"]})
        bridge = socket.if_nametoindex("tutti-netns")
        wait_for("IPv6 is allowed", lambda: can_connect(link_local(address), 22, 0, bridge), 10)
        self.assertFalse(can_connect())
        self.call("DELETE", f"{rules}/login")
        wait_for("connections are allowed", can_connect, 10)
        self.check_firewall_drift(rule, can_connect)

    def check_firewall_drift(self, rule, can_connect):
        """Flushes the firewall by hand: one rule is repaired, the other only reports drift."""
        rules = PATH.replace("servers", "firewallrules")
        policies = {"login": "Repair", "web": "Report"}
        for name, policy in policies.items():
            spec = {"servers": {}, "ports": [22 if name == "login" else 80], "driftPolicy": policy}
            self.call("POST", rules, {**rule, "metadata": {"name": name}, "spec": spec}, (201,))
        for name in policies:
            wait_for("enforced", lambda name=name: self.reason(name, rules) == "Enforced", 10)
        number = int(self.call("GET", f"{PATH}/web")["status"]["address"].split(".")[-1])
        subprocess.run(["ip", "netns", "exec", f"tutti-{number}", "nft", "flush", "chain", "inet",
                        "tutti", "input"], check=True)  # fmt: skip
        self.assertFalse(can_connect())
        wait_for("the rule is repaired", can_connect, 45)
        wait_for("the drift is reported", lambda: self.reason("web", rules) == "Drifted", 10)
        wait_for("it is back", lambda: self.reason("login", rules) == "Enforced", 10)
        expected = {"FirewallRule/web": {"ports on web": (None, "[80]")}}
        self.assertEqual(self.cluster.drift(), expected)
        changed = self.call("GET", f"{rules}/web")
        changed["spec"]["ports"] = [81]
        self.call("PUT", f"{rules}/web", changed)
        wait_for("a change is applied", lambda: self.reason("web", rules) == "Enforced", 10)
        self.assertIn("No drift detected", self.cluster.ctl("drift"))
        for name in policies:
            self.call("DELETE", f"{rules}/{name}")

    def test_real_machine_accepts_ssh_and_is_deleted_with_its_object(self):
        key = f"{self.dir}/key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        with open(f"{key}.pub", encoding="ascii") as public:
            manifest = server("web", "netns", authorizedKeys=[public.read().strip()])
        uid = self.make(manifest)
        self.addCleanup(self.remove, manifest)
        wait_for("it is ready", lambda: self.ready(manifest)[0] == "True", 90)
        address = self.get(manifest)["status"]["address"]
        ssh = ["ssh", "-i", key, "-o", "StrictHostKeyChecking=no", "-o", "LogLevel=ERROR",
               "-o", "UserKnownHostsFile=/dev/null", f"root@{address}", "hostname"]  # fmt: skip
        printed = subprocess.run(ssh, capture_output=True, text=True, timeout=HANG_S, check=True)
        self.assertEqual(printed.stdout, "web\n")
        self.assertNotIn(mac_addresses("tutti-netns")[0], mac_addresses("master", "tutti-netns"),
                         "the bridge would change its address when this server goes")  # fmt: skip
        subprocess.run([*ssh, ">/kept"], timeout=HANG_S, check=True)
        self.change(f"{PATH}/web", powerState="Stopped")
        wait_for("it is stopped", lambda: self.ready(manifest)[1] == "Stopped")
        self.assertEqual(subprocess.run(ssh, capture_output=True, timeout=HANG_S).returncode, 255)
        self.change(f"{PATH}/web", powerState="Running")
        wait_for("it is ready again", lambda: self.ready(manifest)[0] == "True", 90)
        subprocess.run([*ssh[:-1], "test -s /kept"], timeout=HANG_S, check=True)
        self.check_firewall(address)
        self.remove(manifest)
        self.assertFalse(os.path.exists(f"/run/tutti-netns/{uid}"))


class ParallelSuite(unittest.TestSuite):
    """Runs each suite in its own thread and keeps their output separate."""

    def run(self, result, debug=False):
        def run_one(suite):
            report = io.StringIO()
            return unittest.TextTestRunner(report, verbosity=2).run(suite), report.getvalue()

        suites = [suite for suite in self if suite.countTestCases()]
        with concurrent.futures.ThreadPoolExecutor(max(len(suites), 1)) as threads:
            for own, report in threads.map(run_one, suites):
                result.stream.writeln(report)
                result.testsRun += own.testsRun
                result.failures += own.failures
                result.errors += own.errors
                result.skipped += own.skipped
        return result


def load_tests(_loader, suites, _pattern):
    """Called by unittest unless tests are named on the command line."""
    return ParallelSuite(suites)


if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
