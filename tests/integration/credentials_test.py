#!/usr/bin/env python3
"""Dynamic secrets against a real PostgreSQL, OpenSSL and moto, with leaders killed at each step.

There are no nodes: the test starts a pod by reading its Secret and reporting the pod as ready.
"""
import base64
import concurrent.futures
import datetime
import subprocess
import sys
import tempfile
import unittest

from aws import Aws
from cluster import HANG_S, SKIP, Cluster, Settings, run_tests, wait_for
from postgres import ISSUER, Postgres, Proxy, skip_reason

API = "/apis/secrets.tutti.dev/v1"
SOURCES = f"{API}/credentialsources"
MERGE = {"Content-Type": "application/merge-patch+json"}
PREFIXES = {"credentialclaims": API, "credentialleases": API, "deployments": "/apis/apps/v1",
            "statefulsets": "/apis/apps/v1", "jobs": "/apis/batch/v1",
            "stacks": "/apis/infra.tutti.dev/v1"}  # fmt: skip
EPOCH = "1970-01-02T00:00:00.000000Z"


def condition(found, kind="Ready"):
    conditions = found.get("status", {}).get("conditions", [])
    return next((one for one in conditions if one["type"] == kind), {})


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

    def wait_revoked(self):
        wait_for("the revocation",
                 lambda: not self.items("credentialleases") and not self.db.users(self.ns),
                 step_s=0.1)  # fmt: skip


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

    def test_lease_is_renewed_on_request_and_revoked_when_it_expires(self):
        self.database(maxTtl="2h")
        self.request("credentialleases", "mine")
        self.wait_reason("credentialleases", "mine", "Issued")
        user = self.secret("mine")["username"]

        def renew(ttl):
            changed = self.patch("credentialleases", "mine", {"spec": {"ttl": ttl}})
            return wait_for("the renewal", lambda: (
                status := self.get("credentialleases", "mine")["status"]
            )["observedGeneration"] == changed["metadata"]["generation"] and status)

        status = renew("100h")
        self.assertEqual(status["expireTime"], status["maxExpireTime"])
        until = self.db.sql(f"SELECT extract(epoch FROM rolvaliduntil) FROM pg_roles "
                            f"WHERE rolname = '{user}'")  # fmt: skip
        self.assertEqual(float(until[0]),
                         datetime.datetime.fromisoformat(status["expireTime"]).timestamp())
        self.patch("credentialleases", "mine", {"spec": {"ttl": "3s"}})
        self.wait_revoked()
        wait_for("the Secret is deleted", lambda: not self.get("secrets", "mine"))

    def test_claim_renews_and_survives_an_outage_of_the_database(self):
        self.database(ttl="3s")
        secret = self.claim()
        self.db.stop()
        try:
            self.assertIn("Connection refused",
                          self.wait_reason("credentialclaims", "db", "RenewalFailed"))
            self.request("credentialclaims", "late")
            self.wait_reason("credentialclaims", "late", "NotIssued")
        finally:
            self.db.start()
        self.wait_reason("credentialclaims", "late", "Issued")
        wait_for("the renewal", lambda: self.db.accepts(secret), step_s=0.2)
        self.delete("credentialsources", self.ns)
        self.wait_revoked()
        wait_for("the source is deleted", lambda: not self.get("credentialsources", self.ns))

    def test_claim_rotates_before_the_maximum_lifetime(self):
        self.database(ttl="6s", maxTtl="6s")
        first = self.claim()
        wait_for("the rotation", lambda: self.secret("db") != first, step_s=0.2)
        self.delete("credentialsources", self.ns)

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

    def test_many_leases_expire_together(self):
        count = 20 * Settings.rounds
        self.database(self.db.port, maxLeasesPerNamespace=count)
        for i in range(count):
            self.request("credentialleases", f"l{i}")
        wait_for("the users", lambda: len(self.db.users(self.ns)) == count, HANG_S, 0.5)
        self.patch("credentialsources", self.ns, {"spec": {"ttl": "3s"}})
        for i in range(count):
            self.patch("credentialleases", f"l{i}", {"spec": {"renewTime": EPOCH}})
        self.wait_revoked()

    def test_stack_keeps_the_restart_and_rotate_waits_for_it(self):
        self.database()
        labels = {"app": "web"}
        main = {"name": "main", "image": "none",
                "envFrom": [{"secretRef": {"name": "${db.spec.secretName}"}}]}  # fmt: skip
        self.create("stacks", "shop", spec={"resources": [
            {"name": "db", "object": {
                "apiVersion": "secrets.tutti.dev/v1", "kind": "CredentialClaim", "spec": {
                    "sourceName": self.ns, "consumerRef": {"kind": "Deployment", "name": "web"}}}},
            {"name": "web", "object": {"apiVersion": "apps/v1", "kind": "Deployment", "spec": {
                "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": {"containers": [main]}}}}}]})
        wait_for("the Stack", lambda: self.start_pods() or condition(
            self.get("stacks", "shop")).get("status") == "True")
        old = self.secret("db")
        self.cluster.ctl("rotate", "credentialclaim/db", "-n", self.ns, "--timeout=1s", code=7)
        self.assertTrue(self.db.accepts(old))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            old = self.finish_rotation(old)
            command = pool.submit(self.cluster.ctl, "rotate", "credentialclaim/db", "-n", self.ns)
            wait_for("the command", lambda: self.start_pods() or command.done())
            self.assertIn("rotated", command.result())
        self.assertFalse(self.db.accepts(old))
        self.assertEqual(self.get("deployments", "web")["metadata"]["generation"], 3)
        self.cluster.ctl("drift", "-n", self.ns)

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
        self.cluster.call("PATCH", f"{SOURCES}/{self.ns}", {"spec": {"ttl": "2h"}}, MERGE, (422,))

    def test_annotated_workload_restarts_when_data_changes(self):
        key = "secrets.tutti.dev/checksum"
        self.create("secrets", "token", stringData={"a": "1"})
        self.create("configmaps", "settings", data={"a": "1"})
        uses = [{"secretRef": {"name": "token"}}, {"configMapRef": {"name": "settings"}}]
        opt_in = {"secrets.tutti.dev/restart-on-change": "true"}
        self.workload("plain", uses)
        self.workload("web", uses, annotations=opt_in)
        self.workload("set", uses, "statefulsets", opt_in)
        wait_for("the checksums", lambda: all(key in found["metadata"]["annotations"] for found in (
            self.get("deployments", "web"), self.get("statefulsets", "set"))))

        def generations():
            return [self.get(*which)["metadata"]["generation"] for which in (
                ("deployments", "plain"), ("deployments", "web"), ("statefulsets", "set"))]

        self.assertEqual(generations(), [1, 1, 1])
        self.patch("secrets", "token", {"stringData": {"a": "2"}})
        wait_for("a restart", lambda: generations() == [1, 2, 2])
        self.patch("secrets", "token", {"metadata": {"labels": {"a": "b"}}})
        self.delete("configmaps", "settings")
        self.workload("later", [], annotations=opt_in)  # its checksum proves a later pass
        wait_for("a pass",
                 lambda: key in self.get("deployments", "later")["metadata"]["annotations"])
        self.assertEqual(generations(), [1, 2, 2])
        self.create("configmaps", "settings", data={"a": "2"})
        wait_for("a restart", lambda: generations() == [1, 3, 3])


class KilledLeader(Base):
    @classmethod
    def setUpClass(cls):
        cls.db = cls.enterClassContext(Postgres())
        cls.proxy = Proxy(cls.db.port)
        cls.cluster = cls.enterClassContext(Cluster())

    def kill_leader(self):
        leader = self.cluster.leader()
        leader.kill()
        self.check_invariants()
        leader.start(wait=True)

    def kill_at(self, *steps):
        """Yields once the first trap is set, and then kills the leader at each step in turn."""
        sprung = self.proxy.trap(*steps[0])
        yield
        for step, following in zip(steps, (*steps[1:], None)):
            wait_for(str(step), lambda: self.start_pods() or sprung.is_set(), step_s=0.1)
            sprung = following and self.proxy.trap(*following)
            self.kill_leader()

    def test_at_each_statement(self):
        self.database(self.proxy.port)
        for _ in self.kill_at(("CREATE ROLE", False), ("CREATE ROLE", True), ("COMMIT", True),
                              ("VALID UNTIL", True)):  # fmt: skip
            self.request("credentialclaims", "db")
        old = self.secret("db")
        self.consumer()
        for _ in self.kill_at(("COMMIT", True), ("NOLOGIN", False), ("NOLOGIN", True),
                              ("REASSIGN OWNED", True), ("DROP ROLE", True)):  # fmt: skip
            self.rotate(1)
        self.finish_rotation(old)
        self.assertEqual(self.get("deployments", "web")["metadata"]["generation"], 2)

    def test_at_each_step_of_a_rotation(self):
        self.database()
        old = self.claim()
        self.consumer()
        first = set(self.running)
        self.rotate(1)
        for step, reached in (
            ("the new lease", lambda: len(self.items("credentialleases")) == 2),
            ("the new Secret", lambda: self.secret("db") != old),
            ("the new pod", lambda: self.pods() - first),
            ("the old pod's end", lambda: self.start_pods() or not self.pods() & first),
        ):
            wait_for(step, reached, step_s=0.002)
            self.kill_leader()
        self.finish_rotation(old)
        self.assertEqual(self.get("deployments", "web")["metadata"]["generation"], 2)


if __name__ == "__main__":
    if skip_reason():
        print(f"skipped: {skip_reason()}")
        sys.exit(SKIP)
    run_tests(__doc__)
