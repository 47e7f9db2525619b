#!/usr/bin/env python3
"""Tests killed, stopped and paused processes and failing, full and corrupted disks.

No acknowledged write may be lost, no read may be stale, and a server that cannot continue must log
why.

Usage: faults_test.py [--seed N] [--long N] [unittest arguments]
"""
import errno
import glob
import os
import random
import shutil
import struct
import subprocess
import threading
import time
import unittest

from audit_api_test import wait_for_log
from ca_rotation_test import separate_files
from cluster import HANG_S, PROBE_S, Cluster, Settings, Unknown, run_tests, wait_for
from ctl_test import reissue
from deputy import INFRA, MERGE, RBAC, config_map, named, stack
from peers_test import change_membership
from security_test import openssl
from workload import PATH, Workload, configmap

CLEAN = 0
FATAL = 70  # exit code of a server that cannot continue
MIB = 1 << 20
PAUSE_S = 10
GATE_S = 2 * HANG_S  # barrier timeout; longer than any wait that precedes it


class FaultTest(unittest.TestCase):
    """Base class. Each test has its own cluster and its own seeded random generator."""

    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")

    def load(self, cluster, **options):
        return Workload(cluster, self.rng.randrange(1 << 32), **options)

    def progress(self, load, writes=20):
        """Waits until `writes` more writes are acknowledged."""
        base = load.acknowledged()
        wait_for("writes are acknowledged",
                 lambda: load.errors or load.acknowledged() >= base + writes)


class Killed(FaultTest):
    def test_servers_killed_under_load_lose_nothing(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            for _ in range(5 * Settings.rounds):
                self.progress(load)
                victim = self.rng.choice(list(cluster.servers.values()))
                if self.rng.random() < 0.5:
                    victim = cluster.find_leader() or victim
                time.sleep(self.rng.random() * 0.3)
                victim.kill()
                self.progress(load, 5)
                victim.start(wait=True)
            load.stop()
            load.verify()

    def test_all_killed_at_once_lose_nothing(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            for _ in range(2 * Settings.rounds):
                self.progress(load)
                time.sleep(self.rng.random() * 0.3)
                for server in cluster.servers.values():
                    server.kill()
                for server in cluster.servers.values():
                    server.start()
                for server in cluster.servers.values():
                    server.wait_ready()
            load.stop()
            load.verify()

    def test_clean_stop_of_all_keeps_everything(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            self.progress(load)
            before = None
            for _ in range(2):
                for server in cluster.servers.values():
                    self.assertEqual(server.stop(), CLEAN, server.tail())
                for server in cluster.servers.values():
                    server.start()
                for server in cluster.servers.values():
                    server.wait_ready()
                self.progress(load)
                before = load.acknowledged()
            self.assertGreater(before, 0)
            load.stop()
            load.verify()

    def test_server_without_quorum_reports_it(self):
        with Cluster() as cluster:
            alone, *others = cluster.servers.values()
            for server in others:
                server.kill()
            wait_for("the lost quorum is logged",
                     lambda: "no leader, so writes fail" in alone.log())
            done = subprocess.run(
                [f"{cluster.build}/tuttictl", "get", "nodes", "--request-timeout=1",
                 f"--kubeconfig={cluster.dir}/admin.kubeconfig"],
                capture_output=True, text=True, check=False, timeout=HANG_S,
            )  # fmt: skip
            self.assertEqual(done.returncode, 7, done.stderr)
            self.assertIn("tuttictl doctor", done.stderr)
            for server in others:
                server.start()
            wait_for("the new leader is logged",
                     lambda: "the cluster has a leader again" in alone.log())


class Paused(FaultTest):
    def test_reads_queued_on_a_paused_leader_are_not_stale(self):
        """Sends reads to a suspended leader after a new leader has acknowledged a write."""
        with Cluster() as cluster:
            load = self.load(cluster, timeout_s=20)
            load.start()
            self.progress(load)
            old = cluster.leader()
            with old.client() as client:
                client.call("POST", PATH, configmap("stale", "before"))
            gate = threading.Barrier(9)
            responses = []
            readers = [
                threading.Thread(target=self.late_read, args=(old, gate, responses))
                for _ in range(8)
            ]
            for reader in readers:
                reader.start()
            gate.wait(GATE_S)  # all readers are connected
            old.pause()
            paused_at = time.monotonic()
            load.allowed = [n for n in cluster.servers if n != old.name]
            wait_for("the write", lambda: self.overwritten(cluster))
            gate.wait(GATE_S)  # the readers send now
            time.sleep(max(0.5, PAUSE_S - (time.monotonic() - paused_at)))
            old.resume()
            for reader in readers:
                reader.join()
            load.allowed = None
            self.assertEqual(len(responses), 8)
            for code, value in responses:
                self.assertTrue(code >= 500 or value == "after", (code, value))
            self.progress(load)
            load.stop()
            load.verify()

    def late_read(self, server, gate, responses):
        with server.client() as client:
            client.call("GET", "/healthz")
            gate.wait(GATE_S)
            gate.wait(GATE_S)
            response = client.call("GET", f"{PATH}/stale")
            responses.append((response.code, response.json.get("data", {}).get("v")))

    def overwritten(self, cluster):
        leader = cluster.find_leader()
        try:
            with (leader or cluster.running()[0]).client(timeout_s=PROBE_S) as client:
                body = configmap("stale", "after")
                return client.try_call("PUT", f"{PATH}/stale", body).code == 200
        except Unknown:
            return False


class BrokenDisk(FaultTest):
    """System calls fail on one of three members: it exits, the others continue, and it rejoins."""

    def break_one(self, call, error, after):
        if not shutil.which("strace"):
            self.skipTest("strace is not installed")
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            self.progress(load)
            victim = self.rng.choice(list(cluster.servers.values()))
            self.assertEqual(victim.stop(), CLEAN)
            victim.start(["strace", "-D", "-f", "-qq", "-o", "/dev/null", "-e", f"trace={call}",
                          "-e", f"inject={call}:error={error}:when={after}+"])  # fmt: skip
            wait_for("the server exits", lambda: load.errors or not victim.alive(), 90)
            self.assertEqual(victim.wait_exit(), FATAL, victim.tail())
            last = [line for line in victim.log().splitlines() if '"error"' in line][-1]
            self.assertIn("fatal member error", last)
            self.assertIn(os.strerror(getattr(errno, error)), last)
            self.progress(load)
            victim.start(wait=True)
            self.progress(load)
            load.stop()
            load.verify()

    def test_fdatasync_fails(self):
        self.break_one("fdatasync", "EIO", self.rng.randrange(20, 60))

    def test_write_finds_no_space(self):
        self.break_one("pwrite64", "ENOSPC", self.rng.randrange(60, 120))


class FullDisk(FaultTest):
    SIZE_MIB = 900
    # Unmounts the tmpfs when the test ends, even if the test is killed, because it uses memory.
    CLEANER = 'read -r word; umount -l "$1" && rmdir "$1"'

    def setUp(self):
        super().setUp()
        self.mount = None

    def tearDown(self):
        if self.mount:
            self.cleaner.stdin.close()
            self.cleaner.stdout.read()  # waits for it to exit
            self.cleaner.stdout.close()
            self.assertFalse(os.path.exists(self.mount))

    def small_disk(self):
        import tempfile

        path = tempfile.mkdtemp(prefix="tutti-disk-")
        command = ["mount", "-t", "tmpfs", "-o", f"size={self.SIZE_MIB}m", "tutti-test", path]
        if subprocess.run(command, capture_output=True, timeout=HANG_S).returncode != 0:
            os.rmdir(path)
            self.skipTest("this kernel does not let us mount a small disk")
        self.mount = path
        self.cleaner = subprocess.Popen(["setsid", "sh", "-c", self.CLEANER, "-", path],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)  # fmt: skip
        self.addCleanup(self.cleaner.wait)
        return path

    def leave_free(self, size_mib):
        """Fills the disk until at most `size_mib` MiB are free."""
        with open(f"{self.mount}/ballast", "ab") as handle:
            while (size := self.free_size() - size_mib * MIB) > 0:
                try:
                    os.posix_fallocate(handle.fileno(), handle.seek(0, os.SEEK_END), size)
                except OSError as error:  # a server used some space meanwhile
                    self.assertEqual(error.errno, errno.ENOSPC)

    def free_size(self):
        disk = os.statvfs(self.mount)
        return disk.f_bavail * disk.f_frsize

    def wait_noticed(self, cluster, size_mib):
        """Waits until every server has measured less than `size_mib` MiB of free space."""
        for server in cluster.servers.values():
            wait_for(f"{server.name} has measured the free space",
                     lambda: server.wait_status()["diskFreeBytes"] < size_mib * MIB)

    def call(self, cluster, method, path, body=None):
        """Sends a request to the leader."""
        with cluster.client(cluster.leader().name) as client:
            return client.call(method, path, body)

    def call_available(self, cluster, method, path, body=None):
        """Sends a request to the leader until the response is not 503."""
        def available():
            response = self.call(cluster, method, path, body)
            return response if response.code != 503 else None

        return wait_for(f"{method} {path}", available)

    def assert_read_only(self, cluster, term):
        """Asserts that servers with full disks reject a deletion and still serve reads.

        A follower with a full disk accepts no entries. It cannot serve reads if a controller's
        write committed without it, and a leader elected after `term` cannot commit its first entry.
        """
        def may_be_unavailable(server):
            own, leader = server.wait_status(), cluster.leader().wait_status()
            return max(own["term"], leader["term"]) > term or own["lastIndex"] < leader["lastIndex"]

        def responds(server, method, name, expected):
            with server.client() as client:
                response = client.call(method, f"{PATH}/{name}")
            self.assertIn(response.code, (expected, 503, 504), response.text)
            return response.code == expected or may_be_unavailable(server)

        wait_for("the leader rejects a deletion",
                 lambda: responds(cluster.leader(), "DELETE", "other", 507))
        for server in cluster.servers.values():
            self.assertTrue(server.alive(), server.tail())
            wait_for(f"{server.name} serves a read", lambda: responds(server, "GET", "kept", 200))

    def test_full_disk_rejects_growth_and_recovers(self):
        disk = self.small_disk()
        cluster = Cluster()
        for server in cluster.servers.values():
            server.data_dir = f"{disk}/{server.name}"
        with cluster:
            for name in ("kept", "gone", "other"):
                self.assertEqual(self.call(cluster, "POST", PATH, configmap(name, "1")).code, 201)
            shop = "/api/v1/namespaces/shop"
            cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}},
                         codes=(201, 409))
            resource = {"name": "a", "object": {"apiVersion": "v1", "kind": "ConfigMap"}}
            cluster.call("POST", "/apis/infra.tutti.dev/v1/namespaces/shop/stacks",
                         {"metadata": {"name": "app"}, "spec": {"resources": [resource]}},
                         codes=(201, 409))
            wait_for("the Stack has created its resource",
                     lambda: "stack" in str(cluster.call("GET", f"{shop}/configmaps")))
            self.leave_free(240)
            self.wait_noticed(cluster, 256)
            # Return the space of the log segments that were being preallocated meanwhile.
            wait_for("preallocation has ended", lambda: not glob.glob(f"{disk}/*/member/log/*.tmp"))
            used = max(240 * MIB - self.free_size(), 0)
            os.truncate(f"{disk}/ballast", max(os.path.getsize(f"{disk}/ballast") - used, 0))
            # Servers measure their disks at different times, so the leader may transfer leadership.
            # A request that fails meanwhile is retried, although it may have been applied.
            cluster.call("DELETE", shop, codes=(200, 404, 409))
            wait_for("the namespace and its Stack are gone",
                     lambda: cluster.call("GET", shop, codes=(200, 404)).get("code") == 404)
            response = self.call_available(cluster, "POST", PATH, configmap("new", "x"))
            self.assertEqual(response.code, 507, response.text)
            self.assertEqual(response.json["reason"], "InsufficientStorage")
            cluster.call("GET", f"{PATH}/kept")
            cluster.call("DELETE", f"{PATH}/gone", codes=(200, 404))
            cluster.call("GET", f"{PATH}/gone", codes=(404,))
            term = cluster.leader().wait_status()["term"]
            self.leave_free(0)
            self.wait_noticed(cluster, 32)
            self.assert_read_only(cluster, term)
            os.unlink(f"{disk}/ballast")
            wait_for("creates are accepted again", lambda: self.call(
                cluster, "POST", PATH, configmap("again", "1")).code == 201)  # fmt: skip
            cluster.call("DELETE", f"{PATH}/other")
            cluster.wait_equal()

    def test_snapshot_that_does_not_fit_replaces_the_older_one(self):
        def snapshot():
            return self.call(cluster, "POST", "/tutti/v1/cluster/snapshot").code

        def write(name):
            text = self.rng.randbytes(450_000).hex()
            cluster.call("POST", PATH, configmap(name, text), codes=(201,))

        cluster = Cluster(1)
        cluster.first[0].data_dir = f"{self.small_disk()}/s1"
        files = f"{cluster.first[0].data_dir}/member/snapshots/*"
        with cluster:
            for number in range(20):
                write(f"m{number}")
            for name in "first", "second":
                wait_for("a snapshot", lambda: snapshot() == 200)
                write(name)
            older, recorded = sorted(glob.glob(files), key=os.path.getmtime)
            self.leave_free(6)
            self.assertEqual(snapshot(), 507)
            self.assertEqual([os.path.exists(older), os.path.exists(recorded)], [False, True])
            wait_for("the next snapshot", lambda: snapshot() == 200)

    def test_certificates_are_renewed_while_the_disk_is_full(self):
        cluster = Cluster(1)
        cluster.first[0].data_dir = f"{self.small_disk()}/s1"
        with cluster:
            wait_for_log(cluster)
            cluster.issue("agent", "n1")
            cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": "n1"}}, codes=(201,))
            csr = openssl("req", "-new", "-subj", "/CN=x", "-key", f"{cluster.pki}/n1.key")
            body = {"csr": csr, "certificate": openssl("x509", "-in", f"{cluster.pki}/n1.crt")}
            self.leave_free(50)
            self.wait_noticed(cluster, 64)
            for user, action in (("n1", "renew"), ("admin", "renew"), ("", "reissue")):
                with cluster.client(user=user) as client:
                    response = client.call("POST", f"/tutti/v1/certificates/{action}", body)
                self.assertEqual(response.code, 201, response.text)
            os.unlink(f"{self.mount}/ballast")
            # The records of nodes are not listed by default, so two remain.
            wait_for("the records", lambda: str(
                cluster.call("GET", "/tutti/v1/audit?verb=post")).count("/certificates/re") == 2)

    def test_credentials_are_revoked_while_disk_space_is_low(self):
        cluster = separate_files(Cluster(1))
        cluster.first[0].data_dir = f"{self.small_disk()}/s1"
        with cluster:
            wait_for_log(cluster)
            accounts = "/api/v1/namespaces/default/serviceaccounts"
            cluster.call("POST", accounts, {"metadata": {"name": "app"}}, codes=(201,))
            jwt = cluster.call("POST", f"{accounts}/app/token", {"spec": {}},
                               codes=(201,))["status"]["token"]
            self.leave_free(200)
            self.wait_noticed(cluster, 256)
            with cluster.client(user="") as client:
                login = client.call("PUT", "/v1/auth/kubernetes/login", {"jwt": jwt})
                headers = {"X-Vault-Token": login.json["auth"]["client_token"]}
                response = client.call("PUT", "/v1/auth/token/revoke-self", {}, headers)
            self.assertEqual(response.code, 204, response.text)
            cluster.call("POST", "/tutti/v1/token-keys", {"distrust": True})
            cluster.ctl("pki", "revoke", "user/mallory")
            self.assertEqual(len(cluster.call("GET", "/tutti/v1/audit?verb=revoke")["items"]), 1)
            rotate = ("pki", "rotate-ca", "--dir", f"{cluster.dir}/pki2")
            cluster.ctl(*rotate)
            self.assertIn("no longer trusted", cluster.ctl(*rotate, "--retire"))

    def test_tenant_cannot_repeat_writes_while_disk_space_is_low(self):
        cluster = Cluster(1)
        cluster.first[0].data_dir = f"{self.small_disk()}/s1"
        core = "/api/v1/namespaces/shop"
        leases = "/apis/coordination.k8s.io/v1/namespaces/shop/leases"
        held = {"finalizers": ["a.dev/b", "a.dev/c"]}

        def accepted(method, path, body=lambda _: None, user="ann", count=40):
            """Returns how often a request succeeds before the first 507."""
            with cluster.client(user=user) as client:
                for i in range(count):
                    response = client.call(method, path.format(9000 - i), body(i),
                                           MERGE if method == "PATCH" else None)
                    if response.code == 507:
                        return i
                    self.assertEqual(response.code, 200, response.text)
            return count

        def remove_finalizer(i):
            return {"metadata": {"finalizers": held["finalizers"][i + 1:]}}

        def annotation(size):
            return lambda i: {"metadata": {"annotations": {"a": str(i % 10) * size}}}

        with cluster:
            wait_for_log(cluster)
            cluster.call("POST", "/api/v1/namespaces", {"metadata": {
                "name": "shop", "annotations": {"tutti.dev/tenants": "true"}}}, codes=(201,))
            users = [{"kind": "User", "name": name} for name in ("ann", "operator")]
            for user in users:
                cluster.issue("user", user["name"])
            for path, body in (
                (f"{RBAC}/namespaces/shop/rolebindings", named(
                    "all", roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
                    subjects=users)),
                (f"{core}/pods", {"metadata": {"name": "p", **held}, "spec": {
                    "nodeName": "n1", "containers": [{"name": "c", "image": "i"}]}}),
                (f"{core}/configmaps", {"metadata": {"name": "m", **held,
                                                     "annotations": {"a": "x" * 250_000}}}),
                (f"{core}/secrets", named("s")),
                (f"{core}/secrets", named("keyed")),
                (f"{core}/secrets", {"metadata": {"name": "held", "labels": {"a": "b"}, **held}}),
                (f"{core}/secrets", {"metadata": {"name": "large", **held,
                                                  "annotations": {"a": "x" * 250_000}}}),
                (leases, named("l")),
            ):  # fmt: skip
                cluster.call("POST", path, body, codes=(201,))
            self.leave_free(200)
            self.wait_noticed(cluster, 256)

            self.assertEqual(accepted("DELETE", f"{core}/configmaps/m", count=1), 1)
            self.assertIn(accepted("PATCH", f"{core}/configmaps/m", annotation(250_000)),
                          range(16, 24))  # fmt: skip
            self.assertLess(accepted("PATCH", f"{leases}/l", annotation(250_000)), 4)
            self.assertEqual(accepted("PATCH", f"{leases}/l", annotation(1), "operator"), 40)
            self.assertEqual(accepted("GET", f"{core}/secrets/s", count=1), 1)
            self.assertIn(accepted("DELETE", core + "/pods/p?gracePeriodSeconds={}"), range(1, 40))
            self.assertEqual(accepted("DELETE", f"{core}/pods?gracePeriodSeconds=0", count=1), 1)
            for path in (f"{core}/configmaps/m", f"{core}/pods/p"):
                self.assertEqual(accepted("PATCH", path, remove_finalizer, count=2), 2)
                cluster.call("GET", path, codes=(404,))

            # The first request uses the key, so the others are logged but not applied.
            operator = {"Impersonate-User": "operator"}
            large, key = f"{core}/secrets/large", operator | {"Tutti-Request-Id": "a"}
            with cluster.client() as client:
                client.call("DELETE", f"{core}/secrets/s", None, key)
                codes = {client.call("DELETE", large, None, key).code for _ in range(24)}
            self.assertIn(507, codes)
            # As an administrator, the same user is exempt from its exhausted limit.
            promoted = operator | {"Impersonate-Group": "tutti:admins"}
            with cluster.client() as client:
                for path, headers in (("/keyed", {"Tutti-Request-Id": "b"}),
                                      ("?labelSelector=a%3Db", {})):  # fmt: skip
                    response = client.call("DELETE", f"{core}/secrets{path}", None,
                                           promoted | headers)  # fmt: skip
                    self.assertEqual(response.code, 200, f"{path}: {response.text}")
            self.assertEqual(accepted("DELETE", large, user="admin", count=1), 1)
            self.assertEqual(accepted("PATCH", large, annotation(250_000), "admin", 24), 24)

    def test_tenant_is_contained_while_the_disk_and_the_store_are_full(self):
        """Follows "Containing a hostile tenant" in docs/ops/security.md."""
        cluster = Cluster(1)
        server = cluster.first[0]
        server.data_dir = f"{self.small_disk()}/s1"
        core, infra = "/api/v1/namespaces/shop", f"/apis/{INFRA}/v1/namespaces/shop"
        bindings, quotas = f"{RBAC}/namespaces/shop/rolebindings", f"{core}/resourcequotas"
        bounds = "/apis/cost.tutti.dev/v1/namespaces/shop/scalingbounds"
        sites, lock = "/apis/site.tutti.dev/v1/sites", f"{infra}/terraformstates/a/lock"

        def call(method, path, body=None, codes=(200, 201), user="admin"):
            with cluster.client(user=user) as client:
                response = client.call(method, path, body, MERGE if method == "PATCH" else None)
            self.assertIn(response.code, codes, response.text)
            return response.json if response.text else None

        def stop(kind, source="Safety"):
            target = {"kind": kind, "name": "app"}
            return named(kind.lower(), spec={"targetRef": target, "source": source, "max": 0})

        with cluster:
            cluster.issue("user", "ann")
            call("POST", "/api/v1/namespaces", named("shop"))
            for name in ("default", "shop"):
                for i in range(6 if name == "default" else 13):
                    call("POST", f"/api/v1/namespaces/{name}/configmaps",
                         named(f"m{i}", data={"a": "x" * 1_000_000}))  # fmt: skip
            call("POST", bindings, named("ann", roleRef={"kind": "ClusterRole", "name": "admin"},
                                         subjects=[{"kind": "User", "name": "ann"}]))  # fmt: skip
            labels = {"app": "app"}
            call("POST", "/apis/apps/v1/namespaces/shop/deployments", named("app", spec={
                "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels},
                             "spec": {"containers": [{"name": "c", "image": "i"}]}}}))  # fmt: skip
            call("POST", f"{infra}/stacks", stack("web", config_map("kept", protect=True)))
            call("POST", f"{infra}/servers", named("app", spec={"provider": "none"}))
            call("POST", f"{infra}/serverpools",
                 named("p", spec={"replicas": 0, "server": {"provider": "none"}}))  # fmt: skip
            call("POST", sites, named("north", spec={}))
            call("POST", lock, {"ID": "1"})
            wait_for("the pod, the Stack's object and the tenant", lambda: (
                call("GET", f"{core}/pods")["items"] and "tenants" in str(call("GET", core)) and
                "Synced" in str(call("GET", f"{infra}/stacks/web"))))  # fmt: skip
            server.stop()
            server.options = ["--store-limit", "1Mi"]
            self.leave_free(200)
            server.start()
            wait_for("the first measurement", lambda: server.wait_status()["diskFreeBytes"] > 0)
            self.wait_noticed(cluster, 256)
            wait_for("the limit", lambda: "may store" in str(cluster.call(
                "POST", f"{core}/configmaps", named("more"), codes=(403, 507))))  # fmt: skip

            suspend, rejected = {"spec": {"suspend": True}}, (403, 507)
            call("PATCH", f"{infra}/stacks/web", suspend, rejected, "ann")
            call("POST", bounds, stop("Deployment", "Override"), rejected)
            call("PATCH", f"{infra}/stacks/web", suspend)
            call("POST", quotas, named("contain", spec={"hard": {"pods": "1"}}))
            call("PATCH", f"{quotas}/contain", {"spec": {"hard": {"pods": "0"}}})
            call("DELETE", f"{bindings}/ann")
            call("POST", bounds, stop("Server"))
            call("POST", bounds, stop("Deployment"))
            wait_for("the stops", lambda: not call("GET", f"{core}/pods")["items"] and
                     "Safety" in str(call("GET", f"{infra}/servers/app")["status"]))  # fmt: skip
            call("DELETE", f"{core}/pods?gracePeriodSeconds=0")
            call("PATCH", f"{sites}/north", {"metadata": {"annotations": {"a": "x" * 100}}})
            call("PATCH", f"{infra}/serverpools/p", {"spec": {"volumeRetentionPolicy": "Delete"}})
            call("DELETE", lock)
            call("POST", lock, {"ID": "2"}, rejected)
            call("DELETE", f"{infra}/stacks/web?propagationPolicy=Orphan")
            wait_for("the Stack is gone", lambda: not call("GET", f"{infra}/stacks")["items"])
            call("DELETE", core)
            wait_for("the namespace is gone",
                     lambda: call("GET", core, codes=(200, 404)).get("code") == 404)

    def transfer_to(self, cluster, server):
        """Transfers leadership to `server`."""
        def leads():
            if cluster.leader().name != server.name:
                with cluster.client(cluster.leader().name) as client:
                    client.call("POST", "/tutti/v1/cluster/transfer", {"name": server.name})
            return cluster.leader().name == server.name

        wait_for(f"{server.name} leads", leads)

    def test_one_full_disk_does_not_stop_the_cluster(self):
        disk = self.small_disk()
        cluster = Cluster()
        constrained = cluster.servers["s1"]
        constrained.data_dir = f"{disk}/{constrained.name}"
        with cluster:
            numbers = iter(range(10000))

            def written():
                return self.call(cluster, "POST", PATH,
                                 configmap(f"full-{next(numbers)}", "1")).code == 201  # fmt: skip

            def other_leader():
                """Returns the status of the leader, unless that is the constrained server."""
                status = cluster.leader().status()
                is_other = status.get("state") == "leader" and status["self"] != constrained.name
                return status if is_other else None

            def short_of_space():
                return [m["name"] for m in (other_leader() or {}).get("members", ())
                        if m["diskShort"]]  # fmt: skip

            self.assertTrue(written())
            self.transfer_to(cluster, constrained)
            self.leave_free(100)
            term = wait_for("another server leads", other_leader)["term"]
            for free_mib in (100, 0):
                self.leave_free(free_mib)
                for _ in range(30):
                    if not written():  # the constrained server can win an unprompted election
                        before, term = term, wait_for("another server leads", other_leader)["term"]
                        self.assertGreater(term, before, "a write failed without an election")
                        self.assertTrue(written())
                wait_for("another server leads", other_leader)
                self.assertTrue(constrained.alive(), constrained.tail())
            with constrained.client() as client:
                self.assertIn("disk", client.call("GET", "/readyz").text)
                self.assertIn("tutti_disk_pressure 1", client.call("GET", "/metrics").text)
            short = wait_for("the leader reports the full disk", short_of_space)
            self.assertEqual(short, [constrained.name])
            os.unlink(f"{disk}/ballast")
            cluster.wait_equal()


class RestoredCopy(FaultTest):
    """A server's data directory is replaced with an older copy, as by a VM snapshot restore."""

    def persisted_index(self, server, member_id):
        """Returns the index in the server's persisted watermark for a member, or its own commit
        index for the ID 0 (raft/node/marks.c).
        """
        try:
            with open(f"{server.data_dir}/member/marks", "rb") as handle:
                marks = struct.iter_unpack("<QQQ", handle.read()[48:-4])
        except FileNotFoundError:
            return 0
        return max((index for member, _, index in marks if member == member_id), default=0)

    def test_older_copy_is_rejected_after_a_full_restart(self):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            self.progress(load, 40)
            victim, *others = cluster.servers.values()
            victim.kill()
            copy = f"{victim.data_dir}.copy"
            shutil.copytree(victim.data_dir, copy)
            victim.start(wait=True)
            self.progress(load, 60)
            load.stop()
            cluster.wait_equal()
            status = victim.wait_status()
            wait_for("the peers have persisted its progress", lambda: all(
                self.persisted_index(server, status["selfId"]) >= status["appliedIndex"]
                for server in others))  # fmt: skip
            for server in cluster.servers.values():
                server.kill()
            shutil.rmtree(victim.data_dir)
            os.rename(copy, victim.data_dir)
            victim.start()
            others[0].start()
            self.assertNotIn(victim.wait_exit(), (CLEAN, None), victim.tail())
            self.assertRegex(victim.log(),
                             "stale data directory: .* re-add it .docs/ops/recovery.md")
            others[1].start()
            for server in others:
                server.wait_ready()
            load.verify()  # against the two intact servers

    def create(self, server, prefix, count):
        names = {f"{prefix}-{i}" for i in range(count)}
        server.wait_ready()
        for name in names:
            server.cluster.call("POST", PATH, configmap(name, "1"), codes=(201, 409))
        return names

    def current_commit_index(self, server):
        """Returns a commit index that covers all acknowledged writes. A server refreshes its status
        only every 100 ms, so a single read of it can predate them.
        """
        revision = int(server.cluster.call("GET", PATH)["metadata"]["resourceVersion"])
        wait_for("the status covers the writes",
                 lambda: server.wait_status()["revision"] >= revision)
        return server.wait_status()["commitIndex"]

    def test_writes_survive_a_quorum_of_a_reverted_and_an_offline_server(self):
        with Cluster() as cluster:
            intact, reverted, offline = self.rng.sample(list(cluster.servers.values()), 3)
            offline.kill()
            reverted.kill()
            copy = shutil.copytree(reverted.data_dir, f"{reverted.data_dir}.copy")
            reverted.start()
            kept = self.create(intact, "kept", 10)
            index = self.current_commit_index(intact)
            wait_for("the commit index is persisted",
                     lambda: self.persisted_index(intact, 0) >= index)
            intact.kill()
            reverted.kill()
            shutil.rmtree(reverted.data_dir)
            os.rename(copy, reverted.data_dir)
            reverted.start()
            offline.start()
            self.create(offline, "other", 50)

            intact.start()
            self.assertEqual(intact.wait_exit(), 6, intact.tail())
            self.assertRegex(intact.log(), "diverged log: .* keep this data directory")
            self.create(offline, "later", 1)

            reverted.kill()
            offline.kill()
            intact.start()  # no leader reveals the divergence now
            self.assertEqual(intact.wait_exit(), 6, intact.tail())
            cluster.ctl("cluster", "recover", "--data-dir", intact.data_dir)
            intact.start(wait=True)
            names = {item["metadata"]["name"] for item in cluster.call("GET", PATH)["items"]}
            self.assertEqual({name for name in names if name != "kube-root-ca.crt"}, kept)


class Corruption(FaultTest):
    """A stopped member's data is corrupted. It must fail to start and never vote with its old ID.
    """

    def with_damage(self, damage, snapshot=False):
        with Cluster() as cluster:
            load = self.load(cluster)
            load.start()
            self.progress(load, 60)
            if snapshot:
                self.snapshot(cluster)
                self.progress(load, 20)
            victim = self.rng.choice(list(cluster.servers.values()))
            self.assertEqual(victim.stop(), CLEAN)
            damage(victim)
            load.allowed = [n for n in cluster.servers if n != victim.name]
            for attempt in range(2):  # as a supervisor would restart it
                victim.start()
                wait_for("the server exits", lambda: not victim.alive())
                self.assertNotEqual(victim.wait_exit(), CLEAN)
            self.assertIn("is corrupt", victim.tail(4))
            self.assertTrue(os.path.exists(f"{victim.data_dir}/quarantine-1/reason"))
            self.assertFalse(os.path.exists(f"{victim.data_dir}/quarantine-2"))
            self.progress(load)
            self.rejoin(cluster, victim)
            load.allowed = None
            self.progress(load)
            load.stop()
            load.verify()

    def snapshot(self, cluster):
        for server in cluster.running():
            with server.client() as client:
                response = client.call("POST", "/tutti/v1/cluster/snapshot")
                self.assertEqual(response.code, 200, response.text)

    def rejoin(self, cluster, server):
        """Follows the documented procedure for a member that has lost its data."""
        change_membership(cluster, "remove", server.name)
        change_membership(cluster, "members", server.name, peerAddress=server.peer_address)
        reissue(cluster, server.name)
        server.membership = ["--join", f"https://127.0.0.1:{cluster.leader().api_port}"]
        server.start()
        change_membership(cluster, "promote", server.name)
        server.wait_ready()

    def log_bytes(self, server):
        """Returns the path of the first log segment and the number of bytes written to it."""
        path = sorted(p for p in glob.glob(f"{server.data_dir}/member/log/*")
                      if os.path.getsize(p) >= MIB)[0]  # fmt: skip
        with open(path, "rb") as handle:
            return path, len(handle.read().rstrip(b"\0"))

    def flip(self, path, offset):
        with open(path, "r+b") as handle:
            handle.seek(offset)
            byte = handle.read(1)[0]
            handle.seek(offset)
            handle.write(bytes([byte ^ (1 << self.rng.randrange(8))]))

    def test_a_flipped_bit_in_the_log(self):
        def damage(server):
            path, written = self.log_bytes(server)
            self.flip(path, self.rng.randrange(512, written - 512))

        self.with_damage(damage)

    def test_a_zeroed_tail_of_the_log(self):
        def damage(server):
            path, written = self.log_bytes(server)
            start = self.rng.randrange(written // 2, written - 512) // 512 * 512
            with open(path, "r+b") as handle:
                handle.seek(start)
                handle.write(bytes(written - start))

        self.with_damage(damage)

    def test_a_truncated_log(self):
        def damage(server):
            path, written = self.log_bytes(server)
            os.truncate(path, self.rng.randrange(512, written - 512))

        self.with_damage(damage)

    def test_a_flipped_bit_in_a_snapshot(self):
        def damage(server):
            path = max(glob.glob(f"{server.data_dir}/member/snapshots/*"), key=os.path.getmtime)
            self.flip(path, self.rng.randrange(os.path.getsize(path)))

        self.with_damage(damage, snapshot=True)


if __name__ == "__main__":
    run_tests(__doc__)
