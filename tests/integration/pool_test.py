#!/usr/bin/env python3
"""Tests that a ServerPool replaces a failed server although the leader is killed at every step.

All components are real, as in docs/examples/self-healing-web: servers are network namespaces with
sshd, Ansible installs their software, HAProxy routes requests to them, and BIND publishes their
addresses.

No request may fail between the server's death and its replacement serving. HAProxy retries requests
that the dead server had not started to respond to, so the test uses HEAD, whose response is a
single write; a partial response cannot be retried.

Each step is blocked until the leader has been killed during it. Every step must finish sooner than
the periodic refresh, which would otherwise hide work that a new leader missed.

Usage: pool_test.py [--seed N] [unittest arguments]
"""
import base64
import concurrent.futures
import contextlib
import csv
import glob
import http.client
import itertools
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest

from balancer_test import Balancer
from bind import PATH as RECORDS
from bind import ZONE, Bind, DnsProxy
from cluster import ROOT, SKIP, Cluster, run_tests, wait_for, write_profile
from servers_test import PATH as SERVERS
from servers_test import POOLS, SOFTWARE, can_create_namespaces

GROUP = "/apis/infra.tutti.dev/v1"
BACKENDS = f"{GROUP}/namespaces/default/loadbalancerbackends"
SECRETS = "/api/v1/namespaces/default/secrets"
EVENTS = "/api/v1/namespaces/default/events"
EXAMPLE = f"{ROOT}/docs/examples/self-healing-web/providers"
MACHINES = "/run/tutti-netns"  # the provider's state: one directory per Server UID
PORT = 8080
# SHARED is replaced with a directory that the test and all machines share. A file named hold-*
# there blocks a step.
PLAYBOOK = {
    "site.yml": "- {hosts: all, gather_facts: false, roles: [service]}",
    "variables.yml": "version: 1",
    "roles/service/defaults/main.yml": "motto: first",
    "roles/service/tasks/main.yml": f"""
- name: start it, {{{{ motto }}}}
  shell: >-
    echo {{{{ motto }}}} >>SHARED/runs-{{{{ inventory_hostname }}}} &&
    start-stop-daemon --start --oknodo --background --make-pidfile --pidfile /run/web.pid
    --exec /usr/bin/python3 -- SHARED/web.py {PORT}
""",
}
# Runs the real provider, but withholds its result while the step is blocked.
PROVIDER = """#!/bin/sh
"$0.real" "$@" || exit
while [ -e "SHARED/hold-${0##*/}-$1" ]; do sleep 0.02; done
"""
# A web server that responds with its host name. /slow blocks while hold-slow exists.
SERVICE = """
import http.server, os, socket, sys, time
NAME = socket.gethostname()
class Page(http.server.BaseHTTPRequestHandler):
    def do_HEAD(self):
        self.send_response(503 if os.path.exists(f"SHARED/hold-{NAME}") else 200)
        self.end_headers()
    def do_GET(self):
        if self.path == "/slow":
            with open("SHARED/slow", "a") as file:
                print(NAME, file=file)
            while os.path.exists("SHARED/hold-slow"):
                time.sleep(0.02)
        self.do_HEAD()
        self.wfile.write(NAME.encode())
http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Page).serve_forever()
"""
STEP_S = 20  # less than the 30 s refresh period of servers and records
ANSIBLE_S = 45  # per run, on a busy host
HOLD = "example.test/hold"  # a finalizer
# The states of the failed server and its replacement, in order.
STATES = [
    "Failing",
    "Failed, then Creating",
    "Failed, then Installing",
    "Failed, then Joining",
    "Failed, then Serving",  # the DNS update is sent
    "Leaving: draining connections, then Serving",
    "Leaving: its machine is being deleted, then Serving",
]


class LoadClient(threading.Thread):
    """Sends requests continuously and records those that fail."""

    def __init__(self, balancer):
        super().__init__()
        self.balancer = balancer
        self.is_over = threading.Event()
        self.succeeded = 0
        self.failed = []

    def run(self):
        while not self.is_over.wait(0.02):
            try:
                status, _ = self.balancer.get("/", "HEAD")
            except (OSError, http.client.HTTPException) as error:
                status = repr(error)
            self.succeeded += status == 200
            if status != 200:
                self.failed.append(status)


class ProcessMonitor(threading.Thread):
    """Records the command lines of all processes, which any local user can read."""

    def __init__(self):
        super().__init__()
        self.is_over = threading.Event()
        self.seen = set()

    def run(self):
        while not self.is_over.wait(0.05):
            for path in glob.glob("/proc/[0-9]*/cmdline"):
                with contextlib.suppress(OSError), open(path, "rb") as file:  # it may have exited
                    self.seen.add(file.read().decode(errors="replace"))


def reach(what, condition, timeout_s=STEP_S):
    """Waits for a step and prints how long it took."""
    begun = time.monotonic()
    wait_for(what, condition, timeout_s, 0.05, strict=timeout_s == STEP_S)
    print(f"{time.monotonic() - begun:5.1f} s  {what}", flush=True)


def run_in_background(thread, add_cleanup):
    thread.start()
    add_cleanup(thread.join)
    add_cleanup(thread.is_over.set)
    return thread


def members_of(pool):
    return {one["name"]: one for one in pool.get("status", {}).get("members", [])}


class Replacement:
    """The replacement of one pool member, as seen in the pool's status."""

    def __init__(self, before, old):
        self.before = before
        self.old = old

    def place(self, pool):
        """Returns the current state in the format of STATES."""
        members = members_of(pool)
        old = members.get(self.old, {"step": "Gone"})
        new = [one["step"] for name, one in members.items() if name not in self.before]
        if old["step"] == "Leaving":
            return ", then ".join([f"Leaving: {old['message']}", *new])
        return ", then ".join([old["step"], *new])


class Pools(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="tutti-pool-")
        cls.addClassCleanup(shutil.rmtree, cls.dir, True)
        cls.shared = pathlib.Path(tempfile.mkdtemp(prefix="tutti-pool-", dir="/dev/shm"))
        cls.addClassCleanup(shutil.rmtree, cls.shared, True)
        cls.write_providers()
        cls.bind = cls.enterClassContext(Bind())
        cls.proxy = cls.enterClassContext(DnsProxy(cls.bind.port))
        cls.balancer = cls.enterClassContext(Balancer())
        cls.cluster = cls.enterClassContext(Cluster(options=["--providers", cls.dir]))
        key = {"keyname": "tutti", "secret": cls.bind.tool("bind_secret", cls.bind.dir)}
        cls.zone_key = key["secret"]
        cls.monitor = run_in_background(ProcessMonitor(), cls.addClassCleanup)
        cls.first_revision = cls.cluster.call("GET", POOLS)["metadata"]["resourceVersion"]
        cls.make("namespaces/default/secrets", "Secret", "zone-key", stringData=key)
        cls.make("loadbalancers", "LoadBalancer", "web", spec={
            "server": f"127.0.0.1:{cls.balancer.api}", "backend": "web", "namespaces": ["*"],
            "allowLoopback": True})
        cls.create_pool(cls.create_login())

    @classmethod
    def write_providers(cls):
        """Installs the example's providers and a fast playbook."""
        for name in ("ansible", "netns"):
            os.symlink(f"{EXAMPLE}/{name}", f"{cls.dir}/{name}.real")
            cls.write(f"{cls.dir}/{name}", PROVIDER, 0o755)
        write_profile(f"{cls.dir}/netns", "unconfined = true")
        write_profile(f"{cls.dir}/ansible", f"read = {os.path.realpath(f'{EXAMPLE}/ansible')}",
                      f"read = {cls.shared}")  # fmt: skip
        for name, text in PLAYBOOK.items():
            cls.write(f"{cls.dir}/playbooks/web/{name}", text)
        cls.write(cls.shared / "web.py", SERVICE)

    @classmethod
    def write(cls, path, text, mode=0o644):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="ascii") as file:
            file.write(text.replace("SHARED", str(cls.shared)))
        os.chmod(path, mode)

    @classmethod
    def make(cls, path, kind, name, **rest):
        api, group = ("v1", "/api/v1") if kind == "Secret" else ("infra.tutti.dev/v1", GROUP)
        manifest = {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **rest}
        cls.cluster.call("POST", f"{group}/{path}", manifest, codes=(201,))

    @classmethod
    def create_login(cls):
        """Creates Ansible's SSH key and its Secret, and returns the public key."""
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{cls.dir}/key"],
                       check=True)  # fmt: skip
        with (open(f"{cls.dir}/key", encoding="ascii") as own,
              open(f"{cls.dir}/key.pub", encoding="ascii") as public):  # fmt: skip
            cls.login_key = own.read()
            cls.make("namespaces/default/secrets", "Secret", "login", type="kubernetes.io/ssh-auth",
                     stringData={"ssh-privatekey": cls.login_key})  # fmt: skip
            return public.read().strip()

    @classmethod
    def create_pool(cls, key):
        """Creates a pool and waits until its two servers are serving."""
        cls.addClassCleanup(cls.remove_pool)
        cls.make("namespaces/default/serverpools", "ServerPool", "web", spec={
            "replicas": 2, "failureSeconds": 1,
            "server": {"provider": "netns", "authorizedKeys": [key]},
            "software": {"playbook": "web", "sshKeySecretRef": {"name": "login"}},
            "loadBalancer": {"name": "web", "port": PORT},
            "records": {"server": cls.proxy.server, "zone": ZONE, "name": "web",
                        "ttl": 1,  # a working server waits this long before it leaves
                        "tsigSecretRef": {"name": "zone-key"}}})  # fmt: skip
        reach("two serve", cls.is_serving, ANSIBLE_S)

    @classmethod
    def remove_pool(cls):
        """Deletes the pool and checks that everything it created is deleted too."""
        cls.cluster.call("DELETE", f"{POOLS}/web", codes=(200, 404))
        reach("the pool is gone", lambda: cls.cluster.call(
            "GET", f"{POOLS}/web", codes=(200, 404))["kind"] == "Status")  # fmt: skip
        left = [cls.cluster.call("GET", f"{GROUP}/namespaces/default/{kind}")["items"]
                for kind in ("servers", "software", "loadbalancerbackends")]  # fmt: skip
        assert left == [[], [], []], left
        assert cls.bind.query(f"web.{ZONE}") == []

    @classmethod
    def members(cls):
        return members_of(cls.cluster.call("GET", f"{POOLS}/web"))

    @classmethod
    def is_serving(cls):
        return [one["step"] for one in cls.members().values()] == ["Serving"] * 2

    def setUp(self):
        """Starts a client that sends requests throughout the test."""
        self.load_client = run_in_background(LoadClient(self.balancer), self.addCleanup)
        self.revision = self.cluster.call("GET", POOLS)["metadata"]["resourceVersion"]

    def patch(self, path, **change):
        return self.cluster.call("PATCH", path, change,
                                 {"Content-Type": "application/merge-patch+json"})  # fmt: skip

    def hold(self, what):
        """Blocks a step and returns a function that unblocks it."""
        path = self.shared / f"hold-{what}"
        path.touch()
        self.addCleanup(path.unlink, missing_ok=True)
        return path.unlink

    def keep(self, path):
        """Adds a finalizer to an object and returns a function that removes it."""
        def remove_finalizer():
            current = self.cluster.call("GET", path, codes=(200, 404))["metadata"]
            if HOLD not in current.get("finalizers", []):
                return True
            change = {"resourceVersion": current["resourceVersion"],
                      "finalizers": [one for one in current["finalizers"] if one != HOLD]}
            return self.cluster.call(
                "PATCH", path, {"metadata": change},
                {"Content-Type": "application/merge-patch+json"}, (200, 409))["kind"] != "Status"

        self.cluster.call("PATCH", path,
                          [{"op": "add", "path": "/metadata/finalizers/-", "value": HOLD}],
                          {"Content-Type": "application/json-patch+json"})  # fmt: skip
        self.addCleanup(wait_for, "the finalizer is removed", remove_finalizer)
        return lambda: wait_for("the finalizer is removed", remove_finalizer)

    def lines(self, name):
        """Returns the words of a file that the machines write."""
        path = self.shared / name
        return path.read_text(encoding="ascii").split() if path.exists() else []

    def assert_no_failed_requests(self):
        self.load_client.is_over.set()
        self.load_client.join()
        self.assertEqual(self.load_client.failed, [])
        self.assertGreater(self.load_client.succeeded, 100)

    def history(self, path, revision=None):
        """Returns (event type, object) for each change since `revision` or the start of the test.
        """
        with self.cluster.pooled_client() as client:
            output = client.call("GET", f"{path}?watch=1&timeoutSeconds=1&resourceVersion="
                                      f"{revision or self.revision}").text  # fmt: skip
        return [(event["type"], event["object"]) for event in map(json.loads, output.splitlines())]

    @staticmethod
    def kill_machine(uid):
        """Kills all processes of a machine."""
        with open(f"{MACHINES}/{uid}/number", encoding="ascii") as file:
            namespace = f"tutti-{file.read()}"
        pids = subprocess.run(["ip", "netns", "pids", namespace], capture_output=True, text=True,
                              check=True).stdout.split()  # fmt: skip
        for pid in map(int, pids):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def balanced(self):
        """Returns {address: status} of HAProxy's servers."""
        with socket.create_connection(("127.0.0.1", self.balancer.api)) as connection:
            connection.sendall(b"show stat web 4 -1\n")
            rows = connection.makefile(encoding="ascii").read().strip().splitlines()
        return {row["addr"]: row["status"].split()[0] for row in csv.DictReader(rows)}

    def check_end(self, servers):
        """Checks that machines, HAProxy and DNS match the pool. `servers` is the Server history."""
        members = self.members()
        addresses = sorted(one["address"] for one in members.values())
        self.assertEqual(self.bind.query(f"web.{ZONE}"), addresses)
        self.assertEqual(self.balanced(), {f"{one}:{PORT}": "UP" for one in addresses})
        uids = {one["metadata"]["name"]: one["metadata"]["uid"] for _, one in servers}
        current = {name for name, uid in uids.items() if os.path.exists(f"{MACHINES}/{uid}")}
        self.assertEqual(current, uids.keys() & members.keys())

    def check_order(self, replacement):
        """Checks that each step happened once and that DNS pointed to the new server before the old
        one started to leave.
        """
        pools = [(replacement.place(pool), pool) for _, pool in self.history(POOLS)]
        places = [place for place, _ in itertools.groupby(pools, lambda one: one[0])
                  if place != "Serving"]  # fmt: skip
        failures = {(name, one.get("message")) for _, pool in pools
                    for name, one in members_of(pool).items() if one["step"] == "Failing"}
        self.assertEqual(places, [*STATES, "Gone, then Serving"], failures)
        addresses = {one["address"] for one in self.members().values()}
        named = next(record for _, record in self.history(RECORDS)
                     if set(record["status"].get("values", [])) == addresses)  # fmt: skip
        left = next(pool for place, pool in pools if place.startswith("Leaving"))
        self.assertLess(*(int(one["metadata"]["resourceVersion"]) for one in (named, left)))

    def plans(self):
        """Returns all plan output for changing and for copying both credentials."""
        manifests = []
        for name, entry in (("login", "ssh-privatekey"), ("zone-key", "secret")):
            current = self.cluster.call("GET", f"{SECRETS}/{name}")
            changed = {**current["data"], entry: base64.b64encode(b"another").decode()}
            manifests += [{**current, "metadata": {"name": f"{name}-copy"}},
                       {**current, "metadata": {"name": name}, "data": changed}]  # fmt: skip
        path = f"{self.cluster.dir}/secrets.json"
        self.write(path, json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}))
        saved = pathlib.Path(f"{path}.plan")
        output = [self.cluster.ctl("plan", "-f", path, *how, code=2)
                for how in (("--out", str(saved)), ("-o", "json"))]  # fmt: skip
        return "".join([*output, saved.read_text(encoding="utf-8")])

    def check_credentials(self):
        """Checks that neither credential has leaked, plain or base64, since the pool's creation."""
        stored = [base64.b64encode(key.encode()).decode()
                  for key in (self.login_key, self.zone_key)]  # fmt: skip
        self.assertTrue(all(key in str(self.cluster.call("GET", SECRETS)) for key in stored))
        own_lines = self.login_key.splitlines()[2:-2]  # the other lines are the same in all keys
        fragments = [*stored, self.zone_key, *own_lines]
        kinds = {POOLS: "sshKeySecretRef", SERVERS: "hostKeys", SOFTWARE: "PLAY RECAP",
                 BACKENDS: "drainSeconds", RECORDS: "tsigSecretRef", EVENTS: "Installing"}
        with concurrent.futures.ThreadPoolExecutor(len(kinds)) as threads:
            output = threads.map(lambda path: str(self.history(path, self.first_revision)), kinds)
        # Each source comes with a marker that proves that the right text is searched.
        places = [*zip(kinds, kinds.values(), output),
                  ("plans", "ssh-privatekey", self.plans()),
                  ("command lines", "--private-key", "\n".join(self.monitor.seen.copy())),
                  *((one.log_path, '"level"', one.log()) for one in self.cluster.servers.values())]
        for place, sign, text in places:
            self.assertTrue(sign in text, f"{place}: no {sign}")
            has_leaked = any(fragment in text for fragment in fragments)
            self.assertFalse(has_leaked, f"{place} contains a credential")

    def kill_leader_at(self, replacement, step):
        """Kills the leader during a blocked step and checks that the next one sees the same state.
        """
        def place():
            return replacement.place(self.cluster.call("GET", f"{POOLS}/web"))

        reach(step, lambda: place() == step)
        leader = self.cluster.leader()
        leader.kill()
        leader.start()
        self.cluster.leader()
        self.assertEqual(place(), step)

    def test_a_failed_server_is_replaced_across_leader_changes(self):
        before = self.members()
        replacement = Replacement(before.keys(), min(before))
        old = self.cluster.call("GET", f"{SERVERS}/{replacement.old}")
        create, install, delete = map(self.hold, ("netns-apply", "ansible-apply", "netns-delete"))
        detach = self.keep(f"{BACKENDS}/{replacement.old}")
        self.patch(f"{POOLS}/web", spec={"failureSeconds": 3600})
        self.kill_machine(old["metadata"]["uid"])
        steps = iter(STATES)
        self.kill_leader_at(replacement, next(steps))
        self.patch(f"{POOLS}/web", spec={"failureSeconds": 1})
        self.kill_leader_at(replacement, next(steps))
        (new,) = self.members().keys() - before.keys()
        join = self.hold(new)
        create()
        self.kill_leader_at(replacement, next(steps))
        install()
        # A new leader repeats an unfinished "add", which restarts the server's health checks.
        reach("the new one is checked", lambda: "'reason': 'Down'" in str(self.cluster.call(
            "GET", f"{BACKENDS}/{new}", codes=(200, 404))), ANSIBLE_S)  # fmt: skip
        self.kill_leader_at(replacement, next(steps))
        reach("the old one is not named", lambda: len(self.bind.query(f"web.{ZONE}")) == 1)
        update = self.proxy.stop("arrived", "update", repeats=True)
        self.addCleanup(update.release)
        join()
        reach("the DNS update arrives", update.reached.is_set)
        again = self.proxy.stop("arrived", "update", repeats=True)  # the next leader's update
        self.addCleanup(again.release)
        self.kill_leader_at(replacement, next(steps))
        update.lose()
        again.release()
        self.kill_leader_at(replacement, next(steps))
        detach()
        self.kill_leader_at(replacement, next(steps))
        delete()
        reach("the old one is gone", self.is_serving)
        self.assert_no_failed_requests()
        self.check_order(replacement)
        servers = self.history(SERVERS)
        self.check_end(servers)
        added = {one["metadata"]["name"] for what, one in servers if what == "ADDED"}
        self.assertEqual(added, {new})
        self.check_credentials()

    def test_new_version_replaces_servers_one_at_a_time(self):
        before = self.members().keys()
        self.patch(f"{POOLS}/web", spec={"software": {"variables": {"version": "2"}}})
        reach("both are new", lambda: self.is_serving() and not self.members().keys() & before,
              2 * ANSIBLE_S)  # fmt: skip
        self.assert_no_failed_requests()
        self.check_end(self.history(SERVERS))

    def refresh_software(self, name, timeout_s):
        """Refreshes every Software by changing its timeout, and returns the status of `name`."""
        def are_renewed():
            return all(one["spec"]["timeoutSeconds"] == timeout_s
                       and one["status"]["observedGeneration"] == one["metadata"]["generation"]
                       for one in self.cluster.call("GET", SOFTWARE)["items"])  # fmt: skip

        self.patch(f"{POOLS}/web", spec={"software": {"timeoutSeconds": timeout_s}})
        reach("the software is refreshed", are_renewed, ANSIBLE_S)
        return self.cluster.call("GET", f"{SOFTWARE}/{name}")["status"]

    def test_software_runs_again_only_when_a_file_of_its_role_has_changed(self):
        name = min(self.members())
        runs = self.lines(f"runs-{name}")
        first = self.cluster.call("GET", f"{SOFTWARE}/{name}")["status"]
        self.assertRegex(first["hash"], "^[0-9a-f]{64}$")
        self.assertIn("TASK [service : start it, first]", first["output"])
        same = self.refresh_software(name, 601)
        self.assertEqual(self.lines(f"runs-{name}"), runs)
        self.assertEqual((same["hash"], same["output"]), (first["hash"], first["output"]))
        self.write(f"{self.dir}/playbooks/web/roles/service/defaults/main.yml", "motto: other")
        term = self.cluster.leader().wait_status()["term"]
        changed = self.refresh_software(name, 602)
        elections = self.cluster.leader().wait_status()["term"] - term  # each may repeat the run
        self.assertIn(self.lines(f"runs-{name}"),
                      [runs + ["other"] * (1 + extra) for extra in range(elections + 1)])
        self.assertNotEqual(changed["hash"], first["hash"])
        self.assertIn("TASK [service : start it, other]", changed["output"])

    # Must sort last by name, because it leaves the pool with one server.
    def test_with_fewer_replicas_a_server_drains_before_leaving(self):
        before = self.members()
        threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(64))
        unblock, pending = self.hold("slow"), []
        while set(self.lines("slow")) != before.keys():  # until every server has a request
            pending.append(threads.submit(self.balancer.get, "/slow"))
            wait_for("it has arrived", lambda: len(self.lines("slow")) == len(pending))
        self.patch(f"{POOLS}/web", spec={"replicas": 1})
        reach("one gets no new requests", lambda: "MAINT" in self.balanced().values())
        succeeded = self.load_client.succeeded
        wait_for("the other answers them", lambda: self.load_client.succeeded > succeeded + 100)
        leaving = [one["message"] for one in self.members().values() if one["step"] == "Leaving"]
        self.assertEqual(leaving, ["draining connections"])
        unblock()
        self.assertEqual([one.result() for one in pending],
                         [(200, name) for name in self.lines("slow")])  # fmt: skip
        reach("it is gone", lambda: len(self.members()) == 1)
        self.assert_no_failed_requests()
        self.check_end(self.history(SERVERS))


if __name__ == "__main__":
    if not can_create_namespaces() or not shutil.which("ansible-playbook"):
        print("servers need root, ip, ssh and sshd, and their software ansible")
        sys.exit(SKIP)
    run_tests(__doc__.split("\n", maxsplit=1)[0])
