#!/usr/bin/env python3
"""The slow tests of dynamic secrets: expiry, Stacks, and leaders that are killed at each step."""
import concurrent.futures
import datetime
import sys
import threading

from cluster import HANG_S, SKIP, Cluster, Settings, run_tests, wait_for
from credentials_ca_test import CaBase
from credentials_test import Base, ObstructionBase, condition
from postgres import Postgres, Proxy, skip_reason

EPOCH = "1970-01-02T00:00:00.000000Z"


class Lifetimes(Base):
    @classmethod
    def setUpClass(cls):
        cls.db = cls.enterClassContext(Postgres())
        cls.cluster = cls.enterClassContext(Cluster(1))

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

    def test_claim_rotates_before_the_maximum_lifetime(self):
        self.database(ttl="6s", maxTtl="6s")
        first = self.claim()
        wait_for("the rotation", lambda: self.secret("db") != first, step_s=0.2)
        self.delete("credentialsources", self.ns)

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


class Databases(Base):
    """Changes the database's administrator, privileges and address."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))

    def setUp(self):
        super().setUp()
        self.db = self.enterContext(Postgres())
        self.database(self.db.port)

    def lease(self, name, **spec):
        self.request("credentialleases", name, **spec)
        self.wait_reason("credentialleases", name, "Issued")
        return self.secret(name)

    def test_replaced_administrator_revokes_existing_users(self):
        grants = ["GRANT issuer TO {admin}", ""]
        if int(self.db.sql("SHOW server_version_num")[0]) >= 160000:
            grants[1:] = [f"GRANT {{user}} TO {{admin}} WITH ADMIN TRUE, {option} FALSE"
                          for option in ("SET", "INHERIT")]  # fmt: skip
        secrets = [self.lease(f"a{i}") for i in range(len(grants))]
        for i, (grant, secret) in enumerate(zip(grants, secrets)):
            name = f"a{i}"
            self.db.sql(f"CREATE ROLE {name} LOGIN CREATEROLE PASSWORD 'x';"
                        f"GRANT shop TO {name} WITH ADMIN OPTION;"
                        + grant.format(admin=name, user=secret["username"]))  # fmt: skip
            self.patch("secrets", "issuer", {"stringData": {"username": name, "password": "x"}})
            session = self.starting_session(secret)
            self.delete("credentialleases", name)
            wait_for("the end of the session", session.poll)
            wait_for("the revocation", lambda: not self.get("credentialleases", name))
        self.wait_revoked()

    def test_privileged_role_is_reported_and_still_issues_users(self):
        self.db.sql("CREATE ROLE parent; GRANT parent TO shop")
        changes = [("ALTER ROLE shop LOGIN", "PrivilegedRole"),
                   ("ALTER ROLE shop NOLOGIN", "Checked"),
                   ("ALTER ROLE parent CREATEROLE", "PrivilegedRole"),
                   ("REVOKE parent FROM shop", "Checked"),
                   ("GRANT pg_execute_server_program TO shop", "PrivilegedRole")]  # fmt: skip
        for i, (change, reason) in enumerate(changes):
            self.db.sql(change)
            self.patch("credentialsources", self.ns, {"spec": {"ttl": f"{30 + i}m"}})
            self.wait_reason("credentialsources", self.ns, reason)
        self.lease("mine")

    def test_denied_termination_is_reported(self):
        session = self.starting_session(self.lease("mine"))
        privilege, shop = "EXECUTE ON FUNCTION pg_terminate_backend", self.db.superuser("shop")
        for database in (shop, None):
            self.db.sql(f"REVOKE {privilege} FROM PUBLIC; GRANT {privilege} TO issuer", database)
        self.delete("credentialleases", "mine")
        self.assertIn("permission denied",
                      self.wait_reason("credentialleases", "mine", "RevocationFailed"))
        self.db.sql(f"GRANT {privilege} TO shop", shop)
        wait_for("the end of the session", session.poll)
        self.wait_revoked()

    def test_user_is_locked_out_before_its_database_is_used(self):
        secret, proxy = self.lease("mine"), Proxy(self.db.port)
        self.patch("credentialsources", self.ns, {"spec": {"postgres": {"port": proxy.port}}})
        wait_for("the check", lambda: self.get(
            "credentialsources", self.ns)["status"]["observedGeneration"] == 2)
        stalled = proxy.trap("database\0shop", is_delivered=False)
        self.delete("credentialleases", "mine")
        self.assertTrue(stalled.wait(HANG_S))
        self.assertFalse(self.db.accepts(secret))

    def test_users_on_a_previous_server_are_reported(self):
        other = self.enterContext(Postgres())
        secret = self.lease("mine")
        self.lease("short", ttl="5s")
        self.patch("credentialsources", self.ns, {"spec": {"postgres": {"port": other.port}}})
        self.delete("credentialleases", "mine")
        self.assertIn(f"127.0.0.1:{self.db.port}",
                      self.wait_reason("credentialleases", "mine", "RevocationFailed"))
        self.wait_event("AddressChanged", self.ns)
        self.wait_event("UserNotFound", "short")
        # The same database at another address, as after a failover.
        port = Proxy(self.db.port).port
        self.patch("credentialsources", self.ns, {"spec": {"postgres": {"port": port}}})
        wait_for("the revocation", lambda: not self.items("credentialleases"))
        self.assertFalse(self.db.accepts(secret))


class SlowObstruction(ObstructionBase):
    def test_other_blockers_remain_and_the_user_loses_its_privileges(self):
        victim, holder = self.lease(self.a, "victim"), self.lease(self.b, "holder")
        self.db.sql("CREATE ROLE tutti_manual LOGIN PASSWORD 'x' IN ROLE shop ROLE issuer")
        self.db.sql("CREATE TABLE orders ()", self.db.login(victim))
        own = self.session(self.db.login(victim), "SELECT pg_sleep(600)")
        other = self.hold(holder, victim)
        manual = self.hold({"username": "tutti_manual", "password": "x"}, victim)
        self.ns = self.a
        self.delete("credentialleases", "victim")
        self.assertNotEqual(own.wait(HANG_S), 0)
        self.assertIn("denied", self.db.psql(self.db.login(victim), "TABLE orders").stderr)
        self.assertIn("lock timeout",
                      self.wait_reason("credentialleases", "victim", "RevocationFailed"))
        self.assertEqual((other.poll(), manual.poll()), (None, None))
        self.end_session(list(self.running)[-1])
        self.revoke(self.b, "holder")
        self.revoke(self.a, "victim")

    def test_user_that_locks_its_own_role_loses_its_access(self):
        user = self.lease(self.a, "own")
        session = self.session(self.db.login(user), "SELECT pg_sleep(600)")
        with self.db.stuck_session(user, f"COMMENT ON ROLE {user['username']} IS NULL"):
            self.delete("credentialleases", "own")
            self.assertNotEqual(session.wait(HANG_S), 0)
            self.assertFalse(self.db.accepts(user))
            self.assertIn("have not ended",
                          self.wait_reason("credentialleases", "own", "RevocationFailed"))
        self.revoke(self.a, "own")

    def test_locked_permanent_role_does_not_block_a_revocation(self):
        victim, holder = self.lease(self.a, "victim"), self.lease(self.b, "holder")
        session = self.starting_session(victim)
        with self.db.stuck_session(holder, "COMMENT ON ROLE shop IS NULL"):
            self.revoke(self.a, "victim")
        self.assertNotEqual(session.wait(HANG_S), 0)
        self.assertNotIn(victim["username"], self.db.users())

    def test_sessions_end_although_the_login_and_the_membership_are_locked(self):
        user = self.lease(self.a, "both")
        sessions = [self.session(self.db.login(user), "SELECT pg_sleep(600)"),
                    self.starting_session(user)]  # fmt: skip
        with self.db.stuck_session(user, self.LOCK_MEMBERS, f"PERFORM {user['username']}()"):
            self.delete("credentialleases", "both")
            self.assertTrue(all(session.wait(HANG_S) for session in sessions))
            self.assertIn("lock timeout",
                          self.wait_reason("credentialleases", "both", "RevocationFailed"))
        self.revoke(self.a, "both")

    def test_user_that_is_being_revoked_cannot_block_for_another_namespace(self):
        first, second = self.lease(self.a, "first"), self.lease(self.b, "second")
        # This is the state between two attempts to revoke the second user.
        self.db.sql(f"COMMENT ON ROLE {second['username']} IS 'tutti: being revoked'")
        self.hold(second, first)
        self.revoke(self.a, "first")
        self.revoke(self.b, "second")

    def test_user_that_cannot_be_dropped_does_not_keep_its_lease(self):
        victim, holder = self.lease(self.a, "kept"), self.lease(self.b, "holder")
        self.db.sql("CREATE TABLE shared ()", self.db.login(holder))
        grant = f"BEGIN; GRANT SELECT ON shared TO {victim['username']}; SELECT pg_sleep(600)"
        blocker = self.session(self.db.login(holder), grant)
        self.revoke(self.a, "kept")
        self.wait_event("UserNotDropped", "kept")
        self.assertFalse(self.db.accepts(victim))
        self.assertIsNone(blocker.poll())
        self.revoke(self.b, "holder")
        self.assertNotIn(victim["username"], self.db.users())

    def test_short_transactions_of_reconnecting_sessions_do_not_block(self):
        victim, holder = self.lease(self.a, "victim"), self.lease(self.a, "holder")
        loop = (f"DO $$BEGIN LOOP BEGIN PERFORM {victim['username']}(), pg_sleep(0.005); EXCEPTION "
                "WHEN internal_error THEN NULL; END; COMMIT; END LOOP; END$$")  # fmt: skip
        is_done = threading.Event()

        def attack():
            while not is_done.is_set():
                self.db.psql(self.db.login(holder), loop)

        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(8))
        self.addCleanup(self.delete, "credentialleases", "holder")
        self.addCleanup(is_done.set)
        for _ in range(8):
            pool.submit(attack)
        wait_for("the sessions", lambda: len(self.db.sql(
            "SELECT pid FROM pg_stat_activity WHERE query LIKE 'DO %'")) == 8)
        self.revoke(self.a, "victim")
        self.assertFalse(self.db.accepts(victim))


class HeldCa(CaBase):
    def test_all_claims_rotate_before_the_first_certificate_expires(self):
        before, _ = self.start("old", ttl="30s")
        self.patch("credentialsources", self.ns, {"spec": {"ttl": "1h"}})
        self.cluster.ctl("rotate", "credentialclaim/peer", "-n", self.ns)
        self.replace("new")
        self.wait_held()
        self.wait_metrics("tutti_credential_sources_failing 1")
        self.wait_bundle("new", "db", "peer")
        self.execute("openssl x509 -checkend 0", before["tls.crt"])
        self.wait_event("CAReplaced", self.ns)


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
