#!/usr/bin/env python3
"""Tests the sandbox of providers and playbooks: what they can access, profiles, and the opt-out.

Usage: sandbox_test.py [unittest arguments]
"""
import json
import os
import shutil
import sys
import tempfile
import unittest

from cluster import (HANG_S, ROOT, Cluster, free_ports, landlock_abi, run_tests, wait_for,
                     write_profile)  # fmt: skip

API = "/apis/infra.tutti.dev/v1/namespaces/default"
# Evaluates each setting as an expression, and fails with the names of those that succeed.
PROBE = """#!/usr/bin/python3
import glob, json, os, resource, socket, sys, time
settings = json.load(sys.stdin).get("settings", {})
if not settings:
    sys.exit(print('{"address": "192.0.2.7"}'))
def succeeds(code):
    try:
        return eval(code) is not False
    except PermissionError:
        return False
sys.exit("allowed: " + json.dumps(sorted(n for n, code in settings.items() if succeeds(code))))
"""
# Publishes its PID and working directory, and waits.
SIBLING = """#!/usr/bin/python3
import os, socket, sys, time
open("secret", "w").close()
listener = socket.socket(socket.AF_UNIX)
listener.bind("socket")
listener.listen()
os.symlink(f"{os.getpid()} {os.getcwd()}", sys.argv[0] + ".d/running")
time.sleep(3600)
"""
PLAYBOOK = """
- hosts: all
  gather_facts: false
  tasks:
  - copy: {content: a, dest: "{{ lookup('env', 'HOME') }}/a", mode: "0640"}
    vars: {ansible_remote_tmp: "{{ lookup('env', 'HOME') }}"}
    delegate_to: localhost
  - command: cat GRANTED KEY
    delegate_to: localhost
    register: result
    failed_when: false
  - debug: {msg: "{{ result.stdout }} {{ result.stderr }}"}
"""
# Executes its arguments under a seccomp filter that fails the system call CALL with ENOSYS. The
# filter has a listener, like that of a container manager.
UNDER_FILTER = """
import ctypes, os, struct, sys
steps = [(0x20, 0, 0, 0), (0x15, 0, 1, CALL), (6, 0, 0, 0x50026), (6, 0, 0, 0x7FFF0000)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
libc, word = ctypes.CDLL(None), ctypes.c_ulong
assert libc.prctl(38, word(1), word(0), word(0), word(0)) == 0
seccomp = {"x86_64": 317, "aarch64": 277}[os.uname().machine]
program = struct.pack("HP", len(steps), ctypes.addressof(code))
os.set_inheritable(libc.syscall(word(seccomp), word(1), word(8), program), True)
os.execvp(sys.argv[1], sys.argv[1:])
"""
LANDLOCK_CREATE_RULESET, NO_CALL = 444, 9999


def read(path):
    return f"open({path!r}, 'rb').close()"


def write(path):
    return f"open({path!r}, 'ab').close()"


class SandboxTest(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-sandbox-"))
        self.cluster = self.enterContext(Cluster(1, options=["--providers", self.dir]))
        self.server = self.cluster.servers["s1"]
        self.key = f"{self.cluster.pki}/s1.key"
        self.install("probe", PROBE)

    def install(self, name, text):
        path = f"{self.dir}/{name}"
        os.makedirs(os.path.dirname(path), 0o755, exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        os.chmod(path, 0o755)
        return path

    def create(self, plural, name, **spec):
        self.cluster.call("POST", f"{API}/{plural}", {"metadata": {"name": name}, "spec": spec},
                          codes=(201,))  # fmt: skip

    def message(self, name, **settings):
        """Runs the probe and returns the error that the Server reports."""
        self.create("servers", name, provider="probe", settings=settings)

        def failure():
            status = self.cluster.call("GET", f"{API}/servers/{name}")["status"]
            return next((each["message"] for each in status.get("conditions", [])
                         if each["reason"].endswith("Failed")), None)  # fmt: skip

        return wait_for("the probe has run", failure, HANG_S)

    def allowed(self, name, **settings):
        message = self.message(name, **settings)
        self.assertIn("allowed: ", message)
        return json.JSONDecoder().raw_decode(message.partition("allowed: ")[2])[0]


@unittest.skipUnless(landlock_abi(), "the kernel lacks Landlock")
class Confined(SandboxTest):
    def test_provider_reaches_neither_the_server_nor_other_providers(self):
        os.mkdir(f"{self.dir}/sibling.d")
        write_profile(self.install("sibling", SIBLING), f"write = {self.dir}/sibling.d")
        self.create("servers", "sibling", provider="sibling")
        link = f"{self.dir}/sibling.d/running"
        wait_for("the sibling runs", lambda: os.path.islink(link), HANG_S)
        sibling, home = os.readlink(link).split()
        pid = self.server.process.pid
        probes = {
            "home": write("file"), "users": read("/etc/passwd"), "key": read(self.key),
            "data": f"os.listdir({self.server.data_dir!r})", "etc": "os.listdir('/etc')",
            "link": f"os.symlink({self.key!r}, 'link') or open('link')",
            "environ": read(f"/proc/{pid}/environ"), "root": read(f"/proc/{pid}/root{self.key}"),
            "memory": read("/proc/self/mem"), "sibling": read(f"/proc/{sibling}/environ"),
            "work": read(f"{home}/secret"), "program": write(f"{self.dir}/sibling"),
            "profile": write(f"{self.dir}/probe.sandbox"), "shm": "os.listdir('/dev/shm')",
            "binary": f"os.listdir({self.cluster.build!r})", "capability": "os.chroot('.')",
            "fds": "any(os.path.exists(f'/proc/self/fd/{n}') for n in range(3, 64))",
        }  # fmt: skip
        if landlock_abi() >= 9:
            probes["socket"] = f"socket.socket(socket.AF_UNIX).connect('{home}/socket')"
        self.assertEqual(self.allowed("default", **probes), ["home", "users"])
        changes = {
            "truncate": f"os.truncate({self.key!r}, {os.path.getsize(self.key)})",
            "signal": f"os.kill({pid}, 0)", "limit": f"resource.prlimit({pid}, 4, (0, 0))",
            "priority": f"os.setpriority(os.PRIO_PROCESS, {sibling}, 19)",
            "mode": f"os.chmod({self.key!r}, 0o600)", "times": f"os.utime({self.key!r})",
            "directory": f"os.chmod({self.server.data_dir!r}, 0o700)",
            "neighbor": f"os.chmod({home!r}, 0o700)", "own": "os.chmod('.', 0o700)",
            "readable": "os.fchmod(os.open(sys.argv[0], os.O_RDONLY), 0o755)",
        }  # fmt: skip
        self.assertEqual(self.allowed("changes", **changes), ["own"])

        write_profile(f"{self.dir}/probe", "# Everything", "", "write = /")
        wide = {name: probes[name] for name in ("key", "data", "link", "root", "work", "sibling")}
        wide.update({name: changes[name] for name in ("mode", "directory", "neighbor")})
        wide["other"] = read(f"{self.cluster.pki}/ca.crt")
        self.assertEqual(self.allowed("wide", **wide), ["other"])

    def test_profile_does_not_expose_retired_or_console_keys(self):
        pki = self.cluster.pki
        files = {"retired": f"{pki}/seal.key.0123456789abcdef", "console": f"{pki}/console.pem"}
        shutil.copy(f"{pki}/seal.key", files["retired"])
        shutil.copy(self.key, files["console"])
        port = free_ports(1)[0]
        self.server.stop()
        self.server.options = [
            "--console-listen", f"127.0.0.1:{port}", "--console-url", f"https://127.0.0.1:{port}",
            "--console-cert", f"{pki}/s1.crt", "--console-key", files["console"]]  # fmt: skip
        self.server.start(wait=True)
        write_profile(f"{self.dir}/probe", f"read = {pki}")
        probes = {name: read(path) for name, path in files.items()}
        self.assertEqual(self.allowed("keys", other=read(f"{pki}/ca.crt"), **probes), ["other"])

    def test_installer_cannot_exhaust_the_servers_host(self):
        installer = self.install("limits", """#!/bin/sh
echo "{\\"output\\": \\"$(ulimit -v) $(nice) $(cat /proc/self/oom_score_adj)\\"}"
""")
        write_profile(installer, "read = /proc")
        self.create("servers", "host", provider="probe")
        self.create("software", "a", server="host", playbook="a", provider="limits")
        output = wait_for("the installer has run", lambda: self.cluster.call(
            "GET", f"{API}/software/a")["status"].get("output"), HANG_S)  # fmt: skip
        nice = min(os.getpriority(os.PRIO_PROCESS, self.server.process.pid) + 5, 19)
        self.assertEqual(output, f"{2 << 20} {nice} 1000")

    def test_profile_must_be_valid_and_trusted(self):
        probe = f"{self.dir}/probe"
        write_profile(probe, "read = /opt", "write = relative")
        self.assertIn("probe.sandbox:2: expected", self.message("invalid", key="1"))
        write_profile(probe, "unconfined = true")
        self.assertEqual(self.allowed("unconfined", key=read(self.key)), ["key"])
        os.chmod(f"{probe}.sandbox", 0o666)
        self.assertIn("writable only by its owner", self.message("open", key="1"))

    @unittest.skipUnless(os.path.exists("/usr/bin/ansible-playbook"), "Ansible is not installed")
    def test_playbook_reads_the_files_of_its_profile_but_no_key(self):
        granted = f"{self.cluster.pki}/ca.crt"
        shutil.copy(f"{ROOT}/packaging/providers/ansible", self.dir)
        os.chmod(f"{self.dir}/ansible", 0o755)
        self.install("playbooks/a/site.yml",
                     PLAYBOOK.replace("GRANTED", granted).replace("KEY", self.key))  # fmt: skip
        write_profile(f"{self.dir}/playbooks/a", f"read = {self.cluster.pki}")
        self.create("servers", "host", provider="probe")
        self.create("software", "a", server="host", playbook="a")
        output = wait_for("the playbook has run", lambda: self.cluster.call(
            "GET", f"{API}/software/a")["status"].get("output"), HANG_S)  # fmt: skip
        self.assertIn("BEGIN CERTIFICATE", output)
        self.assertIn("s1.key: Permission denied", output)
        self.create("servers", "localhost", provider="probe")
        self.create("software", "b", server="localhost", playbook="a")
        wait_for("the name is rejected", lambda: "Ansible reserves the name" in str(
            self.cluster.call("GET", f"{API}/software/b")["status"]), HANG_S)  # fmt: skip


class UnsupportedHost(SandboxTest):
    def restart(self, mode, missing_call):
        self.server.stop()
        self.server.options = ["--provider-sandbox", mode]
        wrapper = UNDER_FILTER.replace("CALL", str(missing_call))
        self.server.start([sys.executable, "-c", wrapper], wait=True)

    def test_providers_run_without_landlock_only_if_the_operator_opts_out(self):
        self.restart("required", LANDLOCK_CREATE_RULESET)
        self.assertRegex(self.message("refused", key="1"), "Landlock.*-sandbox best-effort")
        self.restart("best-effort", LANDLOCK_CREATE_RULESET)
        self.assertEqual(self.allowed("run", key=read(self.key)), ["key"])

    @unittest.skipUnless(landlock_abi(), "the kernel lacks Landlock")
    def test_providers_run_without_notifications_only_if_the_operator_opts_out(self):
        probes = {"key": read(self.key), "mode": f"os.chmod({self.key!r}, 0o600)",
                  "limit": "resource.prlimit(os.getppid(), 4)"}  # fmt: skip
        self.restart("required", NO_CALL)
        self.assertRegex(self.message("refused", **probes),
                         "container manager.*-sandbox best-effort")  # fmt: skip
        self.restart("best-effort", NO_CALL)
        self.assertEqual(self.allowed("run", **probes), ["mode"])


if __name__ == "__main__":
    run_tests(__doc__)
