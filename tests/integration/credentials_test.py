#!/usr/bin/env python3
"""Dynamic secrets against a real PostgreSQL, OpenSSL and moto. See also credentials_long_test.py.

There are no nodes: the test starts a pod by reading its Secret and reporting the pod as ready.
"""
import base64
import datetime
import signal
import socketserver
import struct
import subprocess
import sys
import tempfile
import threading
import unittest

from aws import Aws
from cluster import HANG_S, SKIP, Cluster, run_tests, wait_for
from postgres import ISSUER, Postgres, skip_reason
from restore_test import restore

API = "/apis/secrets.tutti.dev/v1"
SOURCES = f"{API}/credentialsources"
MERGE = {"Content-Type": "application/merge-patch+json"}
PREFIXES = {"credentialclaims": API, "credentialleases": API, "deployments": "/apis/apps/v1",
            "statefulsets": "/apis/apps/v1", "jobs": "/apis/batch/v1",
            "stacks": "/apis/infra.tutti.dev/v1",
            "placements": "/apis/site.tutti.dev/v1"}  # fmt: skip


def condition(found, kind="Ready"):
    conditions = found.get("status", {}).get("conditions", [])
    return next((one for one in conditions if one["type"] == kind), {})


def message(kind, body):
    return kind + struct.pack(">I", len(body) + 4) + body


class Flood(socketserver.BaseRequestHandler):
    """A PostgreSQL server that accepts any user, sends `first`, and repeats `rest` for 32 MiB."""

    def handle(self):
        first, rest = self.server.script
        try:
            self.request.recv(4096)
            self.request.sendall(message(b"R", bytes(4)))
            if first:
                self.request.sendall(message(b"Z", b"I"))
                self.request.recv(4096)
                self.request.sendall(first)
            for _ in range((32 << 20) // len(rest)):
                self.request.sendall(rest)
        except OSError:
            pass  # the client has disconnected


class Base(unittest.TestCase):
    """Gives each test its own namespace, and a source of the same name."""

    count = 0

    def setUp(self):
        Base.count += 1
        self.ns = f"t{Base.count}x"
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.ns}},
                          codes=(201, 409))  # fmt: skip
        self.running = {}  # the credential of each started pod

    def path(self, plural, name=""):
        if plural == "credentialsources":
            return f"{SOURCES}/{name}".rstrip("/")
        return f"{PREFIXES.get(plural, '/api/v1')}/namespaces/{self.ns}/{plural}/{name}".rstrip("/")

    def create(self, plural, name, annotations=None, codes=(201, 409), **fields):
        body = {"metadata": {"name": name, "annotations": annotations or {}}, **fields}
        return self.cluster.call("POST", self.path(plural), body, codes=codes)

    def get(self, plural, name):
        found = self.cluster.call("GET", self.path(plural, name), codes=(200, 404))
        return None if found["kind"] == "Status" else found

    def items(self, plural):
        return self.cluster.call("GET", self.path(plural))["items"]

    def patch(self, plural, name, body):
        return self.cluster.call("PATCH", self.path(plural, name), body, MERGE, (200, 404))

    def delete(self, plural, name):
        self.cluster.call("DELETE", self.path(plural, name), codes=(200, 202, 404))

    def secret(self, name):
        data = wait_for(f"Secret {name}", lambda: self.get("secrets", name))["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def wait_reason(self, plural, name, reason, kind="Ready"):
        def reached():
            found = condition(self.get(plural, name) or {}, kind)
            return found if found.get("reason") == reason else None

        return wait_for(f"{plural}/{name} is {reason}", reached, step_s=0.05)["message"]

    def wait_event(self, reason, name):
        path = f"/api/v1/events?fieldSelector=reason={reason},involvedObject.name={name}"
        wait_for(f"the Event {reason}", lambda: self.cluster.call("GET", path)["items"])

    def source(self, data, **spec):
        self.create("secrets", "issuer", stringData=data)
        self.create("credentialsources", self.ns, spec={
            "namespaces": [self.ns], "secretRef": {"namespace": self.ns, "name": "issuer"}, **spec})

    def database(self, port=None, **spec):
        postgres = {"host": "127.0.0.1", "port": port or self.db.port, "database": "shop",
                    "role": "shop", "sslMode": "Disable" if port else "VerifyFull"}  # fmt: skip
        self.source({**ISSUER, "ca.crt": self.db.ca}, postgres=postgres, **spec)
        self.wait_reason("credentialsources", self.ns, "Checked")

    def request(self, plural, name, **spec):
        return self.create(plural, name, spec={"sourceName": self.ns, **spec})

    def claim(self, name="db", **spec):
        self.request("credentialclaims", name, **spec)
        self.wait_reason("credentialclaims", name, "Issued")
        return self.secret(name)

    def rotate(self, value):
        self.patch("credentialclaims", "db",
                   {"metadata": {"annotations": {"secrets.tutti.dev/rotate": str(value)}}})

    def workload(self, name, env_from, plural="deployments", annotations=None):
        labels = {"app": name}
        pod = {"containers": [{"name": "main", "image": "none", "envFrom": env_from}]}
        spec = {"selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": pod}}  # fmt: skip
        if plural == "jobs":
            spec = {"template": {"spec": {**pod, "restartPolicy": "Never"}}}
        self.create(plural, name, annotations, spec=spec)

    def pods(self):
        """Returns the names of the pods that use a Secret."""
        return {pod["metadata"]["name"] for pod in self.items("pods")
                if pod["spec"]["containers"][0].get("envFrom")}  # fmt: skip

    def start_pods(self):
        for name in self.pods() - self.running.keys():
            self.running[name] = self.secret("db")
            self.patch("pods", f"{name}/status", {"status": {
                "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})

    def consumer(self):
        self.workload("web", [{"secretRef": {"name": "db"}}])
        wait_for("a pod", self.pods)
        self.start_pods()

    def check_invariants(self):
        """Checks that every user has a lease, and that every running pod's credential works."""
        before = self.items("credentialleases")
        users = self.db.users(self.ns)
        leased = {lease.get("status", {}).get("username")
                  for lease in before + self.items("credentialleases")}  # fmt: skip
        self.assertLessEqual(users, leased)
        broken = {pod for pod in self.pods() & self.running.keys()
                  if not self.db.accepts(self.running[pod])}  # fmt: skip
        self.assertFalse(broken & self.pods())

    def finish_rotation(self, old):
        def done():
            self.check_invariants()
            self.start_pods()
            new = self.secret("db")["username"]
            return (new != old["username"] and self.db.users(self.ns) == {new}
                    and len(self.items("credentialleases")) == 1)  # fmt: skip

        wait_for("the rotation", done, step_s=0.2)
        self.check_invariants()
        return self.secret("db")

    def wait_metrics(self, *lines):
        wait_for(str(lines), lambda: set(lines) <= set(self.metrics()), step_s=0.2)

    def metrics(self):
        with self.cluster.pooled_client() as client:
            return client.call("GET", "/metrics").text.splitlines()

    def starting_session(self, secret):
        login = f"{self.db.login(secret)} options='-c post_auth_delay=600'"
        session = self.enterContext(subprocess.Popen(self.db.command(login, "SELECT 1"),
                                                     stderr=subprocess.DEVNULL))  # fmt: skip
        self.addCleanup(session.kill)
        wait_for("the session", lambda: self.db.sql(
            "SELECT pid FROM pg_locks WHERE classid = 'pg_database'::regclass "
            "EXCEPT SELECT pid FROM pg_stat_activity WHERE usesysid > 0"))
        return session

    def wait_revoked(self):
        wait_for("the revocation",
                 lambda: not self.items("credentialleases") and not self.db.users(self.ns),
                 step_s=0.1)  # fmt: skip


class ObstructionBase(Base):
    """Database users obstruct revocations with locks."""

    HOLD = "BEGIN; SELECT {}(); SELECT pg_sleep(600)"
    LOCK_MEMBERS = "CREATE TRIGGER t AFTER INSERT ON pg_auth_members EXECUTE FUNCTION f()"

    @classmethod
    def setUpClass(cls):
        cls.db = cls.enterClassContext(Postgres())
        cls.cluster = cls.enterClassContext(Cluster(1))

    def setUp(self):
        super().setUp()
        self.database()
        # The user names of these namespaces have the same prefix.
        self.a, self.b = (f"{self.ns}-twenty-characters-{suffix}" for suffix in "ab")
        self.patch("credentialsources", self.ns, {"spec": {"namespaces": [self.a, self.b]}})
        self.source_name = self.ns
        for name in (self.a, self.b):
            self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}},
                              codes=(201,))  # fmt: skip

    def lease(self, namespace, name):
        """Creates a user, and a function of the same name that locks the user's row."""
        self.ns = namespace
        self.request("credentialleases", name, sourceName=self.source_name)
        self.wait_reason("credentialleases", name, "Issued")
        secret = self.secret(name)
        self.db.sql(f"SET ROLE NONE; CREATE FUNCTION {secret['username']}() RETURNS void SECURITY "
                    "DEFINER LANGUAGE sql AS $$ALTER ROLE CURRENT_USER PASSWORD "
                    f"'{secret['password']}'$$", self.db.login(secret))  # fmt: skip
        return secret

    def session(self, login, statement):
        """Starts a session and returns once it sleeps or waits for a lock."""
        name = f"s{len(self.running)}{self.source_name}"
        self.running[name] = session = self.enterContext(subprocess.Popen(
            self.db.command(f"{login} application_name={name}", statement),
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))  # fmt: skip
        self.addCleanup(session.kill)
        self.addCleanup(self.end_session, name)
        wait_for("the session", lambda: self.db.sql(
            f"SELECT 1 FROM pg_stat_activity WHERE application_name = '{name}' AND "
            "wait_event_type IN ('Timeout', 'Lock')"))
        return session

    def end_session(self, name):
        self.db.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                    f"WHERE application_name = '{name}'")  # fmt: skip

    def hold(self, holder, victim):
        return self.session(self.db.login(holder), self.HOLD.format(victim["username"]))

    def revoke(self, namespace, name):
        self.ns = namespace
        self.delete("credentialleases", name)
        wait_for("the revocation", lambda: not self.get("credentialleases", name))


class Obstruction(ObstructionBase):
    def test_only_the_blocking_sessions_of_the_namespace_are_terminated(self):
        victim, holder = self.lease(self.a, "victim"), self.lease(self.a, "holder")
        bystander = self.session(self.db.login(holder), "SELECT pg_sleep(600)")
        blockers = [self.hold(holder, victim) for _ in range(2)]
        self.revoke(self.a, "victim")
        self.assertNotIn(victim["username"], self.db.users())
        self.assertTrue(all(blocker.wait(HANG_S) for blocker in blockers))
        self.assertIsNone(bystander.poll())

    def test_prepared_transactions_of_the_namespace_are_rolled_back(self):
        holder = self.lease(self.a, "holder")
        self.db.sql("BEGIN; PREPARE TRANSACTION 'unrelated'", self.db.login(holder))
        for role in ("none", "shop"):
            victim = self.lease(self.a, role)
            self.db.sql(f"SET ROLE {role}; BEGIN; SELECT {victim['username']}();"
                        "PREPARE TRANSACTION 'it''s'", self.db.login(holder))  # fmt: skip
            self.revoke(self.a, role)
            self.assertNotIn(victim["username"], self.db.users())
        self.db.sql("COMMIT PREPARED 'unrelated'", self.db.login(holder))

    def test_locked_roles_block_neither_renewal_nor_revocation(self):
        victim, holder = self.lease(self.a, "victim"), self.lease(self.b, "holder")
        sessions = [self.session(self.db.login(victim), "SELECT pg_sleep(600)"),
                    self.starting_session(victim)]  # fmt: skip
        # Since PostgreSQL 16, a lock on the permanent role has the same effect as the second lock.
        for statement in f"COMMENT ON ROLE {victim['username']} IS NULL", self.LOCK_MEMBERS:
            self.enterContext(self.db.stuck_session(holder, statement))
        self.ns = self.a
        self.patch("credentialleases", "victim", {"spec": {"ttl": "10m"}})
        wait_for("the renewal", lambda: self.get(
            "credentialleases", "victim")["status"]["observedGeneration"] == 2)
        self.revoke(self.a, "victim")
        self.assertFalse(self.db.accepts(victim))
        self.assertTrue(all(session.wait(HANG_S) for session in sessions))


class Credentials(Base):
    @classmethod
    def setUpClass(cls):
        cls.db = cls.enterClassContext(Postgres())
        cls.aws = cls.enterClassContext(Aws())
        cls.cluster = cls.enterClassContext(
            Cluster(1, options=["--egress", f"127.0.0.1:{cls.aws.port}"]))

    def test_revocation_ends_sessions_and_keeps_objects(self):
        self.database()
        secret = self.claim()
        uri = f"{secret['uri']}&sslrootcert={self.db.dir}/data/server.crt"
        self.db.sql("CREATE TABLE orders (id serial); SET ROLE NONE; CREATE TABLE own ()", uri)
        self.db.sql("CREATE DATABASE other OWNER shop")
        self.db.sql("SET ROLE NONE; CREATE TABLE elsewhere ()", self.db.login(secret, "other"))
        # This session also locks its own role.
        hostile = "SET ROLE NONE; ALTER ROLE CURRENT_USER PASSWORD 'x'; SELECT pg_sleep(600)"
        with subprocess.Popen(self.db.command(uri, hostile), stderr=subprocess.PIPE) as session:
            wait_for("the session", lambda: self.db.sql(
                "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))
            self.delete("credentialclaims", "db")
            self.assertIn(b"terminating connection", session.communicate(timeout=HANG_S)[1])
        self.wait_revoked()
        owners = "SELECT tableowner FROM pg_tables WHERE schemaname = 'public'"
        self.assertEqual(self.db.sql(owners, self.db.superuser("shop")), ["shop", "shop"])
        self.assertEqual(self.db.sql(owners, self.db.superuser("other")), ["shop"])
        with open(f"{self.db.dir}/log", encoding="utf-8") as log:
            logs = log.read() + self.cluster.first[0].log() + str(self.items("events"))
        self.assertNotIn(secret["password"], logs)

    def test_revocation_ends_only_the_users_starting_sessions(self):
        self.database()
        self.addCleanup(self.db.sql, "ALTER DATABASE shop RESET ALL")
        self.db.sql("ALTER DATABASE shop SET exit_on_error = on")
        secrets, sessions = [self.claim("db"), self.claim("other")], []
        for secret in secrets:
            login = f"{self.db.login(secret)} options='-c post_auth_delay=600'"
            sessions.append(self.enterContext(subprocess.Popen(self.db.command(login, "SELECT 1"))))
            self.addCleanup(sessions[-1].kill)
        starting = ("SELECT pid FROM pg_locks WHERE classid = 'pg_database'::regclass "
                    "EXCEPT SELECT pid FROM pg_stat_activity WHERE usesysid > 0")  # fmt: skip
        wait_for("the sessions", lambda: len(self.db.sql(starting)) == 2)
        self.delete("credentialclaims", "db")
        self.assertNotEqual(sessions[0].wait(HANG_S), 0)
        wait_for("the revocation", lambda: len(self.items("credentialleases")) == 1)
        self.assertIsNone(sessions[1].poll())
        self.delete("credentialclaims", "other")
        self.wait_revoked()

    def test_claim_renews_and_survives_an_outage_of_the_database(self):
        self.database(ttl="3s")
        secret = self.claim()
        self.db.stop()
        try:
            self.assertIn("Connection refused",
                          self.wait_reason("credentialclaims", "db", "RenewalFailed"))
            self.request("credentialclaims", "late")
            self.wait_reason("credentialclaims", "late", "NotIssued")
            self.wait_metrics('tutti_credential_leases{state="Failing"} 2',
                              "tutti_credential_sources_failing 1")  # fmt: skip
        finally:
            self.db.start()
        self.wait_reason("credentialclaims", "late", "Issued")
        wait_for("the activation", lambda: self.db.accepts(self.secret("late")), step_s=0.2)
        wait_for("the renewal", lambda: self.db.accepts(secret), step_s=0.2)
        self.delete("credentialsources", self.ns)
        self.wait_revoked()
        wait_for("the source is deleted", lambda: not self.get("credentialsources", self.ns))

    def test_rotation_waits_for_unhealthy_consumers_and_old_pods(self):
        self.database()
        old = self.claim()
        self.workload("report", [{"secretRef": {"name": "db"}}], "jobs")
        self.workload("other", [])
        self.consumer()
        wait_for("two pods", lambda: self.start_pods() or len(self.running) == 2)
        self.rotate(1)
        wait_for("the new pod", lambda: self.pods() - self.running.keys())
        self.assertIn("Deployment web",
                      self.wait_reason("credentialclaims", "db", "WaitingForConsumers", "Rotated"))
        self.assertTrue(self.db.accepts(old) and self.db.accepts(self.secret("db")))
        self.start_pods()
        wait_for("the Job's pod is awaited", lambda: "Pod report" in condition(
            self.get("credentialclaims", "db"), "Rotated")["message"])
        self.assertTrue(self.db.accepts(old))
        self.delete("jobs", "report?propagationPolicy=Background")
        self.finish_rotation(old)
        generations = [self.get("deployments", name)["metadata"]["generation"]
                       for name in ("web", "other")]  # fmt: skip
        self.assertEqual(generations, [2, 1])

    def test_credentials_stay_valid_for_an_offline_site(self):
        api = PREFIXES["placements"]
        delivery = f"{api}/namespaces/site-north/deliveries/{self.ns}.secrets.db"

        def is_delivered():
            return self.cluster.call("GET", delivery, codes=(200, 404))["kind"] == "Delivery"

        self.database()
        self.workload("web", [])
        old = self.claim(consumerRef={"kind": "Deployment", "name": "web"})
        self.cluster.call("POST", f"{api}/sites", {"metadata": {"name": "north"}, "spec": {}},
                          codes=(201,))  # fmt: skip
        self.create("placements", "all", spec={"selector": {}, "sites": {}, "kinds": ["Secret"]})
        wait_for("the Delivery", is_delivered)
        for _ in range(2):
            output = self.cluster.ctl("rotate", "credentialclaim/db", "-n", self.ns)
            self.assertTrue(self.db.accepts(old))
            self.assertIn("stay valid until 20", output)
        self.delete("deployments", "web")
        self.assertIn("stay valid", self.wait_reason("credentialclaims", "db", "NoConsumer"))
        self.assertEqual(len(self.db.users(self.ns)), 3)
        self.cluster.call("DELETE", f"{api}/sites/north", codes=(200, 202))
        self.rotate("again")  # starts a pass before the next poll
        self.wait_revoked()

    def test_deleted_secret_is_restored_and_deleted_lease_is_replaced(self):
        self.database()
        old = self.claim()
        self.consumer()
        self.delete("secrets", "db")
        self.assertEqual(self.secret("db"), old)
        self.assertEqual(self.get("deployments", "web")["metadata"]["generation"], 1)
        self.delete("credentialleases", self.items("credentialleases")[0]["metadata"]["name"])
        self.running = dict.fromkeys(self.running)
        wait_for("the restart", lambda: self.start_pods() or (
            (pods := self.pods()) and all(self.running.get(pod) for pod in pods)))
        self.finish_rotation(old)

    def test_credential_ends_with_its_consumer(self):
        self.database()
        self.request("credentialclaims", "db", consumerRef={"kind": "Job", "name": "migrate"})
        self.wait_reason("credentialclaims", "db", "NoConsumer")
        self.workload("migrate", [{"secretRef": {"name": "db"}}], "jobs")
        self.assertTrue(self.db.accepts(self.secret("db")))
        pod, = wait_for("the pod", self.pods)
        self.patch("pods", f"{pod}/status", {"status": {"phase": "Succeeded"}})
        self.wait_revoked()
        self.assertIsNone(self.get("secrets", "db"))

    def test_recreated_claim_restarts_running_consumers(self):
        self.database()
        self.claim()
        self.consumer()
        self.delete("credentialclaims", "db")
        self.wait_revoked()
        self.claim()
        wait_for("a new pod", lambda: self.pods() - self.running.keys())

    def test_claim_keeps_rotating_for_pods_that_outlive_its_consumer(self):
        self.database()
        self.workload("renamed", [])
        old = self.claim(consumerRef={"kind": "Deployment", "name": "renamed"})
        self.consumer()
        self.delete("deployments", "renamed")
        self.rotate(1)
        self.finish_rotation(old)
        self.delete("deployments", "web")
        self.wait_revoked()

    def test_scheduled_rotation_keeps_the_credential_for_indirect_consumers(self):
        self.database(ttl="9s", maxTtl="9s")
        self.claim()
        self.assertIn("scheduled rotation",
                      self.wait_reason("credentialclaims", "db", "WaitingForConsumers", "Rotated"))
        self.delete("credentialclaims", "db")

    def test_requested_rotation_keeps_the_credential_for_a_stack(self):
        self.database()
        old, other = self.claim(), self.claim("other")
        self.create("stacks", "app", spec={"resources": [{"name": "derived", "object": {
            "apiVersion": "v1", "kind": "Secret",
            "data": {"uri": "${string(Secret/db:data.uri)}"}}}]})
        self.assertEqual(self.secret("derived")["uri"], old["uri"])
        self.rotate(1)
        self.cluster.ctl("rotate", "credentialclaim/other", "-n", self.ns)
        self.assertIn("a Stack",
                      self.wait_reason("credentialclaims", "db", "WaitingForConsumers", "Rotated"))
        self.assertEqual([self.db.accepts(old), self.db.accepts(other)], [True, False])
        self.delete("credentialsources", self.ns)
        self.wait_revoked()

    def test_ca_rotation_keeps_certificates_trusted(self):
        work = self.enterContext(tempfile.TemporaryDirectory())

        def run(command, text=""):
            return subprocess.check_output(command.split(), input=text, cwd=work, text=True)

        def bundle(*names):
            return {"tls.crt": "".join(run(f"cat {name}.crt") for name in names),
                    "tls.key": run(f"cat {names[0]}.key")}  # fmt: skip

        for name in ("old", "new"):
            run(f"openssl req -x509 -newkey ed25519 -nodes -subj /CN={name} -keyout {name}.key "
                f"-out {name}.crt")  # fmt: skip
        self.source(bundle("old"), pki={})
        before = self.claim(dnsNames=[f"web.{self.ns}.svc"])
        for step, names in enumerate((("old", "new"), ("new", "old"), ("new",))):
            self.patch("secrets", "issuer", {"stringData": bundle(*names)})
            self.rotate(step)
            wait_for("the rotation", lambda: self.secret("db") != before)
            after = self.secret("db")
            for verifier, peer in ((before, after), (after, before)):
                run("tee trusted", verifier["ca.crt"])
                run("openssl verify -CAfile trusted", peer["tls.crt"])
            before = after

    def test_namespace_needs_a_grant(self):
        self.request("credentialclaims", "db")  # before the source exists
        self.wait_reason("credentialclaims", "db", "SourceNotFound")
        self.database(namespaces=["other"])
        self.wait_reason("credentialclaims", "db", "NotGranted")
        for plural in ("credentialclaims", "credentialleases"):
            self.create(plural, "mine", codes=(403,), spec={"sourceName": self.ns})
        self.assertFalse(self.db.users(self.ns))
        self.patch("credentialsources", self.ns, {"spec": {"namespaces": [self.ns]}})
        self.assertTrue(self.db.accepts(self.secret("db")))
        self.patch("credentialsources", self.ns, {"spec": {"namespaces": ["other"]}})
        self.wait_revoked()

    def test_tenant_cannot_skip_or_prolong_a_revocation(self):
        self.database()
        bindings = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.ns}/rolebindings"
        self.cluster.call("POST", bindings, {
            "metadata": {"name": "tenant"}, "roleRef": {"kind": "ClusterRole", "name": "admin"},
            "subjects": [{"kind": "User", "name": "tenant"}]}, codes=(201,))
        user, path = {"Impersonate-User": "tenant"}, self.path("credentialleases", "mine")
        lease = {"metadata": {"name": "mine", "finalizers": ["example.com/hold"]},
                 "spec": {"sourceName": self.ns},
                 "status": {"username": "issuer", "maxExpireTime": "2100-01-01T00:00:00Z"}}
        wait_for("the binding", lambda: self.cluster.call(
            "POST", self.path("credentialleases"), lease, user, (201, 403))["kind"] != "Status")
        self.wait_reason("credentialleases", "mine", "Issued")
        self.assertTrue(self.db.accepts(self.secret("mine")))
        self.cluster.call("PATCH", f"{path}/status", lease, {**MERGE, **user}, (403,))
        removal = {"metadata": {"finalizers": None}}
        self.assertIn("revokes the credential", self.cluster.call(
            "PATCH", path, removal, {**MERGE, **user}, (403,))["message"])
        self.cluster.call("PATCH", f"{path}?dryRun=All", removal, MERGE)
        # The tenant's own finalizer neither repeats the revocation nor keeps the source.
        self.delete("credentialleases", "mine")
        wait_for("the revocation", lambda: self.get(
            "credentialleases", "mine")["metadata"]["finalizers"] == ["example.com/hold"])
        self.assertFalse(self.db.users(self.ns))

        def calls():
            return [line for line in self.metrics()
                    if line.startswith('tutti_effect_duration_seconds_count{class="credentials"')]

        wait_for("the calls have stopped", lambda: (before := calls()) and all(
            calls() == before for _ in range(20)))
        self.delete("credentialsources", self.ns)
        wait_for("the source is deleted", lambda: not self.get("credentialsources", self.ns))
        self.cluster.call("PATCH", path, removal, {**MERGE, **user})

    def test_database_owner_cannot_keep_its_session(self):
        self.database()
        self.addCleanup(self.db.sql, "ALTER DATABASE shop RESET ALL")
        for name, setting in (("a", "role = shop"), ("b", "default_transaction_read_only = on"),
                              ("c", "local_preload_libraries = missing")):  # fmt: skip
            self.request("credentialleases", name)
            self.wait_reason("credentialleases", name, "Issued")
            secret = self.secret(name)
            hostile = f"BEGIN; ALTER DATABASE shop SET {setting}; COMMIT; SELECT pg_sleep(600)"
            session = subprocess.Popen(self.db.command(self.db.login(secret), hostile),
                                       stderr=subprocess.PIPE)  # fmt: skip
            self.addCleanup(session.kill)
            wait_for("the session", lambda: self.db.sql(
                "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = 'shop'"))
            self.delete("credentialleases", name)
            wait_for("the end of the session", lambda: session.poll() is not None)
            self.assertIn(b"terminating connection", session.communicate()[1])
            if name == "c":  # the user cannot be dropped yet
                self.wait_metrics('tutti_credential_leases{state="RevocationFailed"} 1',
                                  "tutti_credential_sources_failing 1")  # fmt: skip
                self.assertNotEqual(
                    self.db.psql(self.db.login(secret, "postgres"), "SELECT 1").returncode, 0)
                self.db.sql("ALTER DATABASE shop RESET ALL")
            self.wait_revoked()
            self.db.sql("ALTER DATABASE shop RESET ALL")

    def test_tenant_cannot_choose_the_password(self):
        self.database()
        self.db.process.send_signal(signal.SIGSTOP)  # delays the activation
        try:
            self.request("credentialleases", "a")
            generated = self.secret("a")
            chosen = {**generated, "password": "0" * 48}
            self.delete("secrets", "a")
            self.create("secrets", "a", codes=(201,), stringData=chosen)
        finally:
            self.db.process.send_signal(signal.SIGCONT)
        self.wait_reason("credentialleases", "a", "Issued")
        self.assertFalse(self.db.accepts(chosen))
        self.assertTrue(self.db.accepts(generated))

    def test_database_owner_cannot_choose_the_scram_iterations(self):
        if not self.db.sql("SELECT 1 FROM pg_settings WHERE name = 'scram_iterations'"):
            self.skipTest("requires PostgreSQL 16")
        self.db.sql("SET ROLE shop; ALTER DATABASE shop SET scram_iterations = 5000")
        self.addCleanup(self.db.sql, "ALTER DATABASE shop RESET scram_iterations")
        self.database()
        query = f"SELECT rolpassword FROM pg_authid WHERE rolname = '{self.claim()['username']}'"
        self.assertEqual(self.db.sql(query)[0].split(":")[0], "SCRAM-SHA-256$4096")

    def test_source_requires_permission_to_read_its_secret(self):
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        meta = {"metadata": {"name": "sources"}}
        self.cluster.call("POST", f"{rbac}/clusterroles", {**meta, "rules": [{
            "apiGroups": ["secrets.tutti.dev"], "resources": ["*"], "verbs": ["*"]}]}, codes=(201,))
        self.cluster.call("POST", f"{rbac}/clusterrolebindings", {
            **meta, "roleRef": {"kind": "ClusterRole", "name": "sources"},
            "subjects": [{"kind": "User", "name": "eve"}]}, codes=(201,))
        spec = {"namespaces": ["*"], "secretRef": {"namespace": "default", "name": "ca"}, "pki": {}}
        wait_for("the rejection", lambda: "cannot read Secret default/ca" in self.cluster.call(
            "POST", SOURCES, {**meta, "spec": spec}, {"Impersonate-User": "eve"},
            (403,))["message"])

    def test_foreign_secrets_are_kept_and_leases_are_limited(self):
        reasons = {"issuer": "SecretExists", "a": "Issued", "b": "TooManyLeases"}
        self.create("secrets", "issuer", stringData={**ISSUER, "ca.crt": self.db.ca})
        for name in reasons:  # before the source exists, so admission does not know the limit
            self.request("credentialleases", name)
        self.database(maxLeasesPerNamespace=2)
        self.create("credentialleases", "c", codes=(403,), spec={"sourceName": self.ns})
        self.request("credentialclaims", "issuer")
        self.wait_reason("credentialclaims", "issuer", "SecretExists")
        for name, reason in reasons.items():
            self.wait_reason("credentialleases", name, reason)
        self.assertEqual(self.secret("issuer")["password"], ISSUER["password"])
        self.cluster.call("DELETE", f"/api/v1/namespaces/{self.ns}", codes=(200, 202))
        self.wait_revoked()

    def test_source_reports_what_is_wrong(self):
        self.source(ISSUER, postgres={"host": "127.0.0.1", "port": self.db.port, "database": "shop",
                                      "role": 'no"; such'})  # fmt: skip
        for change, expected in (({}, "certificate verify failed"),
                                 ({"sslMode": "Require"}, 'role "no"; such" does not exist'),
                                 ({"host": "169.254.169.254"}, "metadata addresses")):  # fmt: skip
            self.patch("credentialsources", self.ns, {"spec": {"postgres": change}})
            wait_for(expected, lambda: expected in self.wait_reason(
                "credentialsources", self.ns, "CheckFailed"))
        self.delete("credentialsources", self.ns)

    def test_errors_omit_the_administrators_name(self):
        self.source({"username": "canary", "password": "wrong"}, postgres={
            "host": "127.0.0.1", "port": self.db.port, "database": "shop", "role": "shop",
            "sslMode": "Require"})  # fmt: skip
        self.assertIn('failed for user "(sensitive value)"',
                      self.wait_reason("credentialsources", self.ns, "CheckFailed"))
        self.delete("credentialsources", self.ns)

    def test_database_cannot_fill_memory_or_the_log(self):
        server = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Flood))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        self.create("secrets", "issuer", stringData=ISSUER)
        text = b"injected" * 1000
        for name, server.script in {
            "notices": (b"", message(b"N", b"SWARNING\0M" + text + b"\0\0")),
            "rows": (message(b"T", b"\0\1a\0" + bytes(18)),
                     message(b"D", struct.pack(">HI", 1, len(text)) + text)),
            "row": (b"D" + struct.pack(">I", 64 << 20), text),
        }.items():  # fmt: skip
            self.create("credentialsources", name, spec={
                "namespaces": [self.ns], "secretRef": {"namespace": self.ns, "name": "issuer"},
                "postgres": {"host": "127.0.0.1", "port": server.server_address[1],
                             "database": "shop", "role": "shop", "sslMode": "Disable"}})
            self.addCleanup(self.delete, "credentialsources", name)
            wait_for(f"the limit on {name}", lambda name=name: "more than 1 MiB" in
                     self.wait_reason("credentialsources", name, "CheckFailed"))  # fmt: skip
            self.delete("credentialsources", name)
            wait_for("the deletion", lambda name=name: not self.get("credentialsources", name))
        self.assertFalse("injected" in self.cluster.first[0].log())

    def test_certificate_verifies_and_names_are_restricted(self):
        work = self.enterContext(tempfile.TemporaryDirectory())

        def openssl(arguments, text=""):
            return subprocess.run(["openssl", *arguments.split()], input=text, cwd=work, text=True,
                                  capture_output=True, check=True).stdout  # fmt: skip

        ca = openssl("req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=ca -keyout ca.key")
        self.source({"tls.crt": openssl("x509", ca), "tls.key": openssl("pkey -in ca.key")},
                    pki={}, ttl="72h")  # fmt: skip
        name = f"web.{self.ns}.svc"
        secret = self.claim("tls", dnsNames=[name])
        openssl("x509 -out ca.crt", secret["ca.crt"])
        for purpose in ("sslserver", "sslclient"):
            openssl(f"verify -CAfile ca.crt -purpose {purpose} -verify_hostname {name}",
                    secret["tls.crt"])
        self.assertEqual(openssl("x509 -noout -pubkey", secret["tls.crt"]),
                         openssl("pkey -pubout", secret["tls.key"]))
        self.assertEqual(openssl("x509 -noout -enddate", secret["tls.crt"]),
                         openssl("x509 -noout -enddate", ca))
        for i, other in enumerate(("web.other.svc", f"web.x{self.ns}.svc", "*.svc")):
            self.request("credentialleases", f"bad{i}", dnsNames=[name, other])
            self.wait_reason("credentialleases", f"bad{i}", "NamesNotAllowed")
        self.create("credentialclaims", "bad", codes=(422,),
                    spec={"sourceName": self.ns, "dnsNames": [f"a,URI:spiffe://x/y,DNS:{name}"]})

    def test_encrypted_ca_key_is_not_decrypted(self):
        """The author of the key chooses the iteration count, even for an empty passphrase."""
        pair = subprocess.run(
            "openssl req -x509 -newkey ed25519 -nodes -subj /CN=ca -keyout -".split(),
            text=True, capture_output=True, check=True).stdout  # fmt: skip
        key = subprocess.run("openssl pkcs8 -topk8 -passout pass:".split(), input=pair, text=True,
                             capture_output=True, check=True).stdout  # fmt: skip
        self.source({"tls.crt": pair[pair.index("-----BEGIN CERT") :], "tls.key": key}, pki={})
        self.assertIn("remove its passphrase",
                      self.wait_reason("credentialsources", self.ns, "CheckFailed"))  # fmt: skip
        self.delete("credentialsources", self.ns)

    def test_aws_session_has_the_role(self):
        role = {"roleArn": "arn:aws:iam::123456789012:role/uploads", "region": "eu-central-1"}
        self.aws.lose("AssumeRole")
        self.source(self.aws.secret()["stringData"], awsSts=role)
        self.wait_reason("credentialsources", self.ns, "Checked")
        secret = self.claim("aws")
        identity = self.aws.forward("POST", "/", b"Action=GetCallerIdentity&Version=2011-06-15", {
            "Content-Type": "application/x-www-form-urlencoded",
            "Authorization": f"AWS4-HMAC-SHA256 Credential={secret['AWS_ACCESS_KEY_ID']}/20260101/"
                             "eu-central-1/sts/aws4_request, Signature=0"})  # fmt: skip
        lease, = self.items("credentialleases")
        self.assertIn(f"assumed-role/uploads/{lease['status']['username']}", identity.body.decode())
        for name, ttl, expected_s in (("short", "3s", 900), ("long", "12h", 3600)):
            self.request("credentialleases", name, ttl=ttl)
            self.wait_reason("credentialleases", name, "Issued")
            status = self.get("credentialleases", name)["status"]
            start, end = (datetime.datetime.fromisoformat(status[field])
                          for field in ("issueTime", "expireTime"))  # fmt: skip
            self.assertEqual((end - start).total_seconds(), expected_s)
        self.cluster.call("PATCH", f"{SOURCES}/{self.ns}", {"spec": {"ttl": "2h"}}, MERGE, (422,))

    def test_restored_leases_follow_the_database(self):
        self.cluster = self.enterContext(Cluster(1))
        self.setUp()
        self.database()
        rotated = self.claim()
        secrets = {}
        for name, ttl in (("expired", "1h"), ("locked", "1h"), ("renewed", "5s")):
            self.request("credentialleases", name, ttl=ttl)
            self.wait_reason("credentialleases", name, "Issued")
            secrets[name] = self.secret(name)
        before = self.get("credentialleases", "renewed")["status"]
        self.cluster.ctl("cluster", "backup", f"{self.cluster.dir}/backup")
        restore(self.cluster)
        # These changes stand for those that the old cluster made after the backup.
        self.db.sql(f"DROP ROLE {rotated['username']};"
                    f"ALTER ROLE {secrets['renewed']['username']} VALID UNTIL 'infinity';"
                    f"ALTER ROLE {secrets['expired']['username']} VALID UNTIL '2020-01-01';"
                    f"ALTER ROLE {secrets['locked']['username']} NOLOGIN")  # fmt: skip
        self.patch("credentialleases", "expired", {"spec": {"ttl": "2h"}})
        expiry = datetime.datetime.fromisoformat(before["expireTime"])
        wait_for("the recorded expiry", lambda: datetime.datetime.now(expiry.tzinfo) > expiry)
        self.cluster.ctl("cluster", "resume", "--yes")

        wait_for("the claim has a valid password", lambda: self.db.accepts(self.secret("db")))
        wait_for("the invalid leases end", lambda: not any(
            self.get("credentialleases", name) for name in ("expired", "locked")))  # fmt: skip
        wait_for("the renewal is adopted", lambda: before["maxExpireTime"] == self.get(
            "credentialleases", "renewed")["status"]["expireTime"])  # fmt: skip
        self.assertTrue(self.db.accepts(secrets["renewed"]))


if __name__ == "__main__":
    if skip_reason():
        print(f"skipped: {skip_reason()}")
        sys.exit(SKIP)
    run_tests(__doc__)
