#!/usr/bin/env python3
"""Tests authorization, revocation and encryption at rest against real servers.

Usage: security_test.py [--seed N] [unittest arguments]
"""
import base64
import concurrent.futures
import contextlib
import glob
import http.client
import json
import os
import random
import secrets
import ssl
import subprocess
import threading
import time
import unittest

from cluster import HANG_S, TRIES, Client, Cluster, Response, Settings, run_tests, wait_for
from workload import PATH, configmap

SECRETS = "/api/v1/namespaces/default/secrets"
PODS = "/api/v1/namespaces/default/pods"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
REVOKE_S = 5


def secret(name, **values):
    data = {k: base64.b64encode(v.encode()).decode() for k, v in values.items()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}


def pod(name, node, secret_name):
    return {
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {
            "nodeName": node,
            "containers": [{"name": "c", "image": "busybox", "envFrom": [
                {"secretRef": {"name": secret_name}}]}],
        },
    }  # fmt: skip


def openssl(*args, stdin=None):
    done = subprocess.run(["openssl", *args], capture_output=True, timeout=HANG_S, input=stdin)
    if done.returncode != 0:
        raise RuntimeError(f"openssl {args}: {done.stderr.decode()}")
    return done.stdout.decode()


class Watch:
    """A watch that is read in a thread until it ends."""

    def __init__(self, test, user, server, path):
        self.server = server
        self.ended = False
        self.lines = 0
        self.connection, self.response = test.open_watch(user, server, path)
        self.follower = threading.Thread(target=self.follow)
        self.follower.start()

    def follow(self):
        try:
            while self.response.readline().endswith(b"\n"):
                self.lines += 1
        except (OSError, http.client.HTTPException):
            pass
        self.ended = True

    def close(self):
        self.follower.join(30)
        self.connection.close()


class SecurityTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.rng = random.Random(Settings.seed)
        cls.cluster = Cluster().__enter__()
        for role, name, *options in (
            ("user", "unbound"), ("user", "reader", "--groups", "tutti:readers"),
            ("user", "leaver", "--groups", "tutti:readers"),
            ("agent", "n1"), ("agent", "n2"),
        ):  # fmt: skip
            cls.cluster.issue(role, name, *options)

    @classmethod
    def tearDownClass(cls):
        try:
            for server in cls.cluster.running():
                assert server.stop() == 0, server.tail()
        finally:
            cls.cluster.__exit__(None)

    def call(self, user, method, path, body=None, server="s1"):
        """Returns the response. Retries a 503, which means that nothing was written."""

        def send():
            with self.cluster.client(server, user) as client:
                response = client.call(method, path, body)
            return response if response.code != 503 else None

        return wait_for(f"{method} {path}", send)

    def open_watch(self, user, server, path):
        """Returns the connection and response of an established watch, retrying after a 503."""

        def send():
            connection = self.cluster.client(server, user).open()
            connection.request("GET", f"{path}&watch=1&allowWatchBookmarks=1")
            response = connection.getresponse()
            return connection.close() if response.status == 503 else (connection, response)

        connection, response = wait_for(f"a watch of {path}", send)
        self.assertEqual(response.status, 200)
        self.assertTrue(response.readline())  # an event or a bookmark
        return connection, response

    def code(self, *args, **kwargs):
        return self.call(*args, **kwargs).code

    def must(self, *args, **kwargs):
        reply = self.call(*args, **kwargs)
        self.assertIn(reply.code, (200, 201), reply.text)
        return reply


class Identities(SecurityTest):
    def refused(self, certificate, key, ca=None):
        """Asserts that a connection with this certificate is rejected."""
        context = ssl.create_default_context(cafile=f"{self.cluster.pki}/ca.crt")
        context.load_cert_chain(certificate, key)
        with Client(self.cluster.servers["s1"].api_port, context) as client:
            try:
                self.assertEqual(client.call("GET", "/healthz").code, 401)
            except (OSError, http.client.HTTPException):
                pass  # a failed handshake is also correct

    def test_no_certificate(self):
        self.assertEqual(self.code("", "GET", "/healthz"), 200)
        for path in (PATH, SECRETS, "/tutti/v1/cluster", "/metrics", "/version"):
            self.assertEqual(self.code("", "GET", path), 401, path)
        self.assertEqual(self.code("", "POST", PATH, configmap("x", "1")), 401)

    def test_certificate_of_another_ca(self):
        other = f"{self.cluster.dir}/other"
        self.cluster.ctl("pki", "init", "--dir", other, "--cluster", "tutti-test")
        self.cluster.issue("user", "admin", "--groups", "tutti:admins", pki=other)
        self.refused(f"{other}/admin.crt", f"{other}/admin.key")

    def test_expired_certificate(self):
        work = f"{self.cluster.dir}/expired"
        os.mkdir(work)
        open(f"{work}/index", "w", encoding="ascii").close()
        with open(f"{work}/config", "w", encoding="ascii") as handle:
            handle.write(
                f"[ca]\ndefault_ca=own\n[own]\ndatabase={work}/index\nnew_certs_dir={work}\n"
                f"rand_serial=yes\ndefault_md=sha256\npolicy=any\nx509_extensions=ext\n"
                f"[any]\ncommonName=supplied\n[ext]\nkeyUsage=critical,digitalSignature\n"
                f"extendedKeyUsage=clientAuth\nsubjectAltName=URI:spiffe://tutti-test/user/admin\n"
            )
        openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                "-subj", "/CN=admin", "-keyout", f"{work}/key", "-out", f"{work}/csr")  # fmt: skip
        sign = ["ca", "-batch", "-notext", "-config", f"{work}/config", "-in", f"{work}/csr",
                "-cert", f"{self.cluster.pki}/ca.crt",
                "-keyfile", f"{self.cluster.pki}/ca.key"]  # fmt: skip
        openssl(*sign, "-startdate", "20200101000000Z", "-enddate", "20200102000000Z",
                "-out", f"{work}/crt")  # fmt: skip
        self.refused(f"{work}/crt", f"{work}/key")

    def test_user_without_groups(self):
        for method, path in (("GET", PATH), ("GET", SECRETS), ("GET", "/tutti/v1/cluster"),
                             ("POST", "/tutti/v1/tokens"), ("POST", "/tutti/v1/cluster/remove"),
                             ("GET", "/tutti/v1/cluster/backup")):  # fmt: skip
            self.assertEqual(self.code("unbound", method, path), 403, path)

    def test_reader_reads_but_no_secrets_and_writes_nothing(self):
        self.must("admin", "POST", SECRETS, secret("hidden", a="b"))
        self.assertEqual(self.code("reader", "GET", PATH), 200)
        self.assertEqual(self.code("reader", "GET", f"{SECRETS}/hidden"), 403)
        self.assertEqual(self.code("reader", "GET", SECRETS), 403)
        self.assertEqual(self.code("reader", "POST", PATH, configmap("no", "1")), 403)
        code = self.code("reader", "POST", "/tutti/v1/cluster/remove", {"name": "s1"})
        self.assertEqual(code, 403)
        self.assertEqual(self.code("reader", "GET", "/tutti/v1/cluster/backup"), 403)


class Agents(SecurityTest):
    def test_an_agent_sees_its_own_pods_and_their_secrets_only(self):
        for node in ("n1", "n2"):
            # Pods on a nonexistent node are deleted immediately.
            item = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}}
            self.must("admin", "POST", "/api/v1/nodes", item)
            self.must("admin", "POST", SECRETS, secret(f"of-{node}", a=node))
            self.must("admin", "POST", PODS, pod(f"on-{node}", node, f"of-{node}"))
        for server in self.cluster.servers:
            reply = self.call("n1", "GET", f"{SECRETS}/of-n1", server=server)
            self.assertEqual(reply.code, 200, f"{server}: {reply.text}")
            self.assertEqual(self.code("n1", "GET", f"{PODS}/on-n1", server=server), 200)
            self.assertEqual(self.code("n1", "GET", f"{SECRETS}/of-n2", server=server), 403)
            self.assertEqual(self.code("n1", "GET", f"{PODS}/on-n2", server=server), 403)
        self.assertEqual(self.code("n1", "GET", SECRETS), 403)
        self.assertEqual(self.code("n1", "DELETE", f"{PODS}/on-n2"), 403)
        foreign = self.must("admin", "GET", f"{PODS}/on-n2").json
        foreign["status"] = {"phase": "Failed"}
        self.assertEqual(self.code("n1", "PUT", f"{PODS}/on-n2/status", foreign), 403)
        self.assertEqual(self.code("n1", "POST", PODS, pod("forged", "n1", "of-n2")), 403)
        self.assertEqual(self.code("n1", "POST", "/tutti/v1/tokens", {"role": "agent"}), 403)
        # Deleting a pod revokes access to its Secret, including open watches.
        watches = [Watch(self, "n1", server, f"{SECRETS}?fieldSelector=metadata.name=of-n1")
                   for server in self.cluster.servers]  # fmt: skip
        self.must("admin", "POST", PODS, pod("beside", "n1", "of-other"))
        self.must("admin", "DELETE", f"{PODS}/beside?gracePeriodSeconds=0")
        self.must("admin", "PUT", f"{SECRETS}/of-n1", secret("of-n1", a="changed"))
        for watch in watches:
            wait_for("the next event", lambda w=watch: w.ended or w.lines > 0)
            self.assertFalse(watch.ended, watch.server)
        self.must("admin", "DELETE", f"{PODS}/on-n1?gracePeriodSeconds=0")
        for server in self.cluster.servers:
            self.assertEqual(self.code("n1", "GET", f"{SECRETS}/of-n1", server=server), 403)
        for watch in watches:
            wait_for(f"the watch of {watch.server} ends", lambda w=watch: w.ended, REVOKE_S)
            watch.close()

    def test_selector_cannot_bypass_authorization(self):
        """An agent selects its own node and another node's pod in other parts of the request."""
        for node in ("n6", "n7"):
            self.cluster.issue("agent", node)
            item = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}}
            self.must("admin", "POST", "/api/v1/nodes", item)
            self.must("admin", "POST", SECRETS, secret(f"of-{node}", a=node))
            self.must("admin", "POST", PODS, pod(f"on-{node}", node, f"of-{node}"))
        own, other = "fieldSelector=spec.nodeName%3Dn6", "spec.nodeName%3Dn7"
        page = self.must("admin", "GET", "/api/v1/pods?limit=1").json["metadata"]["continue"]
        name = "fieldSelector=metadata.name%3Dof-n6"
        for path in (
            f"{PODS}/on-n7?{own}", f"{PODS}?{own}&fieldSelector=metadata.name%3Don-n7",
            f"{PODS}?{own}&fieldSelector={other}", f"{PODS}?{own}&f%69eldSelector={other}",
            f"{PODS}?fieldSelector={other}&{own}", f"{PODS}?f%69eldSelector={other}",
            f"{PODS}?{own},{other}", f"{PODS}?{own}%5C,{other}", f"{PODS}?{own}%5C,x",
            f"{PODS}?fieldSelector=spec.nodeName!%3Dn6", f"{PODS}?labelSelector=spec.nodeName%3Dn6",
            f"{PODS}/on-n7%2Cspec.nodeName%3Dn6?x=1", f"/api/v1/pods?{own}&continue={page}",
            f"/api/v1/watch/namespaces/default/pods/on-n7?{own}", f"/api/v1/watch/pods?{own}",
            f"{PODS}/on-n7/log?{own}", f"{PODS}/on-n7/status?{own}",
            f"{SECRETS}/of-n7?{name}", f"{SECRETS}?{name}&fieldSelector=metadata.name%3Dof-n7",
            f"{SECRETS}?{name},metadata.name%3Dof-n7", f"/api/v1/secrets?{name}",
            f"{SECRETS}?fieldSelector=metadata.name%3Dof-n7&{name}",
        ):  # fmt: skip
            for watch in ("", "&watch=1&timeoutSeconds=1"):
                reply = self.call("n6", "GET", path + watch)
                if reply.code == 200:  # an error may repeat the requested name
                    self.assertNotIn("of-n7", reply.text, path + watch)
        for path in (
            f"{PODS}?{own}", f"/api/v1/pods?{own}", f"{PODS}/on-n6?{own}",
            f"{PODS}?f%69eld%53elector=spec.nodeName%3D%3Dn6", f"{SECRETS}?{name}",
        ):  # fmt: skip
            for watch in ("", "&watch=1&timeoutSeconds=1"):
                reply = self.call("n6", "GET", path + watch)
                self.assertEqual(reply.code, 200, path + watch)
                self.assertIn("of-n6", reply.text)
                self.assertNotIn("of-n7", reply.text)
        for path in (f"{PODS}?{own}", f"{PODS}/on-n7?{own}", f"{SECRETS}?{name}"):
            self.assertEqual(self.code("n6", "DELETE", path), 403, path)

    def test_an_agent_cannot_exceed_its_reporting_limits(self):
        """The limit holds for concurrent requests to different servers."""
        self.cluster.issue("agent", "n8")
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n8"}}
        # Without a lease, the node controller records an Event that counts towards the limit.
        lease = {"metadata": {"name": "n8"}, "spec": {"leaseDurationSeconds": 3600}}
        self.must("admin", "POST", LEASES, lease)
        self.must("admin", "POST", "/api/v1/nodes", node)
        events = "/api/v1/namespaces/default/events"

        def report(thread):
            codes = []
            with self.cluster.client(f"s{thread % 3 + 1}", "n8") as client:
                for number in range(40):
                    event = {"metadata": {"name": f"n8.{thread}-{number}"}, "message": "x" * 1000,
                             "involvedObject": {"kind": "Node", "name": "n8"}}  # fmt: skip
                    codes.append(client.call("POST", events, event).code)
            return codes

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            codes = [code for codes in pool.map(report, range(6)) for code in codes]
        self.assertEqual((codes.count(201), codes.count(403)), (128, 112), set(codes))
        node = self.must("n8", "GET", "/api/v1/nodes/n8").json
        del node["metadata"]["resourceVersion"]  # controllers also write the Node
        node["status"] = {"nodeInfo": {"bootID": "x" * 200000}}
        self.assertEqual(self.code("n8", "PUT", "/api/v1/nodes/n8/status", node), 413)

    def test_a_revoked_permission_is_denied_on_every_server(self):
        """Includes lagging servers, because authorization reads up-to-date state."""
        self.cluster.issue("agent", "n5")
        item = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n5"}}
        self.must("admin", "POST", "/api/v1/nodes", item)
        self.must("admin", "POST", SECRETS, secret("of-n5", a="b"))
        with contextlib.ExitStack() as stack:
            admin = stack.enter_context(self.cluster.leader().client())
            agents = [stack.enter_context(s.client("n5")) for s in self.cluster.first]
            for number in range(20):
                reply = admin.call("POST", PODS, pod(f"brief-{number}", "n5", "of-n5"))
                self.assertEqual(reply.code, 201, reply.text)
                codes = [agent.call("GET", f"{SECRETS}/of-n5").code for agent in agents]
                self.assertEqual(codes, [200] * len(agents))
                admin.call("DELETE", f"{PODS}/brief-{number}?gracePeriodSeconds=0")
                codes = [agent.call("GET", f"{SECRETS}/of-n5").code for agent in agents]
                self.assertEqual(codes, [403] * len(agents))

    def test_a_new_token_works_for_a_large_first_request(self):
        """A lagging server catches up before it rejects an unknown token."""
        leader = self.cluster.leader()
        slow = next(server for server in self.cluster.first if server is not leader)
        accounts = "/api/v1/namespaces/default/serviceaccounts"
        maps = "/api/v1/namespaces/default/configmaps"
        large = json.dumps({"metadata": {"name": "large"}, "data": {"a": "x" * 20_000}})
        with leader.client() as admin, slow.client(user="") as anonymous:

            def token_of(name):
                account = admin.call("POST", accounts, {"metadata": {"name": name}})
                self.assertEqual(account.code, 201, account.text)
                reply = admin.call("POST", f"{accounts}/{name}/token", {"spec": {}})
                self.assertEqual(reply.code, 201, reply.text)
                return {"Authorization": f"Bearer {reply.json['status']['token']}"}

            first = token_of("first")  # creates the signing keys
            self.assertEqual(anonymous.call("GET", maps, headers=first).code, 403)
            anonymous.close()
            self.assertEqual(anonymous.call("GET", "/healthz").code, 200)
            slow.pause()
            try:
                anonymous.connection.request("POST", maps, large, token_of("newcomer"))
            finally:
                slow.resume()
            reply = Response(anonymous.connection.getresponse())
            self.assertEqual(reply.code, 403, reply.text)  # authenticated, but not authorized

    def test_an_agent_does_not_steer_pods_to_its_node(self):
        nodes = "/api/v1/nodes"
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n3", "labels": {
            "kubernetes.io/hostname": "n3", "node-restriction.kubernetes.io/pci": "yes"}}}
        self.cluster.issue("agent", "n3")
        reply = self.call("n3", "POST", nodes, node)
        self.assertEqual(reply.code, 403, reply.text)
        self.assertIn("not allowed to set the following labels", reply.json["message"])
        del node["metadata"]["labels"]["node-restriction.kubernetes.io/pci"]
        for spec in ({"podCIDR": "10.244.0.0/24"}, {"podCIDRs": ["10.244.0.0/24"]}):
            self.assertEqual(self.call("n3", "POST", nodes, {**node, "spec": spec}).code, 403)
        self.must("n3", "POST", nodes, node)
        merge = {"Content-Type": "application/merge-patch+json"}
        for change, word in (
            ({"metadata": {"labels": {"rack": "1"}}}, "labels"),
            ({"metadata": {"labels": {"kubernetes.io/hostname": None}}}, "labels"),
            ({"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}}, "taints"),
            ({"spec": {"unschedulable": True}}, "spec"),
            ({"metadata": {"finalizers": ["example.com/x"]}}, "finalizers"),
        ):
            with self.cluster.client("s1", "n3") as client:
                reply = client.call("PATCH", f"{nodes}/n3", change, merge)
            self.assertEqual(reply.code, 403, change)
            self.assertIn('node "n3" is not allowed to modify', reply.json["message"])
            self.assertIn(word, reply.json["message"])
        for path, change in (
            (f"{nodes}/n3", {"metadata": {"annotations": {"a": "b"}}}),
            (f"{nodes}/n3/status", {"status": {"conditions": [{"type": "Ready", "status": "True"}]},
                                    "metadata": {"labels": {"rack": "1"}}}),
        ):  # fmt: skip
            with self.cluster.client("s1", "n3") as client:
                reply = client.call("PATCH", path, change, merge)
            self.assertEqual(reply.code, 200, reply.text)
        labels = self.must("admin", "GET", f"{nodes}/n3").json["metadata"]["labels"]
        self.assertEqual(labels, {"kubernetes.io/hostname": "n3"})


class EncryptedMetadata(SecurityTest):
    def gone(self, path):
        wait_for(f"{path} is deleted", lambda: self.code("admin", "GET", path) == 404)

    def test_secrets_have_owners_and_finalizers(self):
        """Garbage collection and finalizers also work for encrypted objects."""
        owner = self.must("admin", "POST", PATH, configmap("owner", "1")).json
        item = secret("owned", a="b")
        item["metadata"]["ownerReferences"] = [{
            "apiVersion": "v1", "kind": "ConfigMap", "name": "owner",
            "uid": owner["metadata"]["uid"]}]  # fmt: skip
        self.must("admin", "POST", SECRETS, item)
        self.must("admin", "POST", SECRETS, secret("free", a="b"))
        self.must("admin", "DELETE", f"{PATH}/owner")
        self.gone(f"{SECRETS}/owned")
        self.must("admin", "GET", f"{SECRETS}/free")
        self.must("admin", "POST", "/api/v1/namespaces", {
            "apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "leaving"}})  # fmt: skip
        inside = "/api/v1/namespaces/leaving/secrets"
        item = secret("held", a="b")
        item["metadata"]["finalizers"] = ["example.com/wait"]
        self.must("admin", "POST", inside, item)
        self.must("admin", "POST", inside, secret("unheld", a="b"))
        self.must("admin", "DELETE", "/api/v1/namespaces/leaving")
        self.gone(f"{inside}/unheld")
        held = self.must("admin", "GET", f"{inside}/held").json
        self.assertIn("deletionTimestamp", held["metadata"])
        self.assertEqual(held["data"], item["data"])
        self.must("admin", "GET", "/api/v1/namespaces/leaving")
        merge = {"Content-Type": "application/merge-patch+json"}
        with self.cluster.client("s1") as client:
            nothing = {"metadata": {"finalizers": None}}
            reply = client.call("PATCH", f"{inside}/held", nothing, merge)
        self.assertEqual(reply.code, 200, reply.text)
        self.gone(f"{inside}/held")
        self.gone("/api/v1/namespaces/leaving")


class Revocation(SecurityTest):
    def test_revocation_cuts_an_open_watch(self):
        self.assertIn(True, (self.revoke_watch() < REVOKE_S for _ in range(TRIES)))

    def revoke_watch(self):
        """Revokes a new certificate and returns the seconds until its watch closed."""
        self.cluster.issue("user", "leaver", "--groups", "tutti:readers")
        self.cluster.contexts.pop("leaver", None)
        text = openssl("x509", "-noout", "-serial", "-in", f"{self.cluster.pki}/leaver.crt")
        serial = text.strip().partition("=")[2].lower()
        revision = self.must("admin", "GET", f"{PATH}?limit=1").revision
        connection, response = self.open_watch("leaver", "s2", f"{PATH}?resourceVersion={revision}")
        ended = []

        def follow():
            try:
                while response.readline().endswith(b"\n"):
                    pass
            except (OSError, http.client.HTTPException):
                pass
            ended.append(time.monotonic())

        follower = threading.Thread(target=follow, daemon=True)
        follower.start()
        began = time.monotonic()
        body = {"serial": serial}
        self.must("admin", "POST", "/tutti/v1/certificates/revoked", body, server="s1")
        wait_for("the watch ends", lambda: ended)
        follower.join()
        connection.close()
        print(f"  cut after {(ended[0] - began) * 1000:.0f} ms", flush=True)
        for server in self.cluster.servers:
            wait_for("no new connection", lambda s=server: self.is_rejected(s), REVOKE_S)
        return ended[0] - began

    def is_rejected(self, server):
        try:
            return self.code("leaver", "GET", PATH, server=server) == 401
        except (OSError, http.client.HTTPException):
            return True

    def test_a_restarted_server_rejects_revoked_certificates(self):
        """The server must not respond before it has replayed the revocation from its log."""
        self.cluster.issue("user", "sleeper", "--groups", "tutti:admins")
        self.assertEqual(self.code("sleeper", "GET", "/version", server="s3"), 200)
        self.must("admin", "POST", "/tutti/v1/certificates/revoked", {"identity": "user/sleeper"})
        self.cluster.wait_equal()
        server = self.cluster.servers["s3"]
        context = self.cluster.context("sleeper")
        codes, tries = [], 0
        for _ in range(3):
            server.kill()
            server.start()
            deadline = time.monotonic() + 1.5
            while time.monotonic() < deadline:
                tries += 1
                try:
                    with Client(server.api_port, context, timeout_s=2) as client:
                        codes.append(client.call("GET", "/version").code)
                except (OSError, http.client.HTTPException):
                    pass
            server.wait_ready()
        print(f"  {tries} attempts, status codes {sorted(set(codes))}", flush=True)
        self.assertNotIn(200, codes)


class Holder:
    """Obtains and uses an agent's certificates as the cluster issues them."""

    def __init__(self, test, name):
        self.test = test
        self.cluster = test.cluster
        self.name = name
        self.key = f"{self.cluster.dir}/{name}.key"
        self.csr = openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                           "-nodes", "-subj", f"/CN={name}", "-keyout", self.key)  # fmt: skip
        self.count = 0

    def token(self):
        body = {"role": "agent", "name": self.name}
        return self.test.must("admin", "POST", "/tutti/v1/tokens", body).json["token"]

    def keep(self, reply):
        self.test.assertEqual(reply.code, 201, reply.text)
        self.count += 1
        path = f"{self.cluster.dir}/{self.name}-{self.count}.crt"
        with open(path, "w", encoding="ascii") as handle:
            handle.write(reply.json["certificate"])
        context = ssl.create_default_context(cafile=f"{self.cluster.pki}/ca.crt")
        context.load_cert_chain(path, self.key)
        return context

    def join(self, token):
        body = {"token": token, "csr": self.csr, "name": self.name}
        return self.test.call("", "POST", "/tutti/v1/join", body)

    def send(self, context, method, path, body=None, server="s1"):
        """Returns the response, or None if the connection fails."""
        with Client(self.cluster.servers[server].api_port, context) as client:
            try:
                return client.call(method, path, body)
            except (OSError, http.client.HTTPException):
                return None

    def is_revoked(self, context, server):
        reply = self.send(context, "GET", "/version", server=server)
        return reply is None or reply.code == 401


class RevokedIdentity(SecurityTest):
    def test_a_renewal_before_the_revocation_does_not_help(self):
        holder = Holder(self, "n4")
        first = holder.keep(holder.join(holder.token()))
        early = holder.token()
        renew = ("POST", "/tutti/v1/certificates/renew", {"csr": holder.csr})
        second = holder.keep(holder.send(first, *renew, server="s2"))
        for context in (first, second):
            self.assertEqual(holder.send(context, "GET", "/version").code, 200)
        self.cluster.issue("agent", "n4", "--out", f"{self.cluster.dir}/offline")
        offline = ssl.create_default_context(cafile=f"{self.cluster.pki}/ca.crt")
        offline.load_cert_chain(*(f"{self.cluster.dir}/offline/n4.{e}" for e in ("crt", "key")))
        self.assertEqual(holder.send(offline, "GET", "/version").code, 200)
        body = {"identity": "spiffe://tutti-test/agent/n4"}
        self.must("admin", "POST", "/tutti/v1/certificates/revoked", body, server="s3")
        for server in self.cluster.servers:
            for name, context in (("first", first), ("second", second), ("offline", offline)):
                wait_for(f"{name} is out of {server}",
                         lambda c=context, s=server: holder.is_revoked(c, s), REVOKE_S)
            reply = holder.send(second, *renew, server=server)
            self.assertTrue(reply is None or reply.code in (401, 403), reply and reply.text)
        # A token from before the revocation is rejected too. A newer one readmits the agent.
        self.assertEqual(holder.join(early).code, 401)
        third = holder.keep(holder.join(holder.token()))
        fourth = holder.keep(holder.send(third, *renew))
        for server in self.cluster.servers:
            for context in (third, fourth):
                self.assertEqual(holder.send(context, "GET", "/version", server=server).code, 200)
            self.assertTrue(holder.is_revoked(second, server))
        listed = self.must("admin", "GET", "/tutti/v1/certificates/revoked").json["identities"]
        self.assertIn("agent/n4", [entry["identity"] for entry in listed])

    def test_revoking_a_serial_affects_only_that_certificate(self):
        holder = Holder(self, "n3")
        first = holder.keep(holder.join(holder.token()))
        second = holder.keep(
            holder.send(first, "POST", "/tutti/v1/certificates/renew", {"csr": holder.csr}))
        text = openssl("x509", "-noout", "-serial", "-in", f"{self.cluster.dir}/n3-1.crt")
        body = {"serial": text.strip().partition("=")[2].lower()}
        self.must("admin", "POST", "/tutti/v1/certificates/revoked", body)
        wait_for("the first is out", lambda: holder.is_revoked(first, "s2"), REVOKE_S)
        self.assertEqual(holder.send(second, "GET", "/version", server="s2").code, 200)

    def test_invalid_revocation_requests_are_rejected(self):
        for body in ({"identity": "mallory"}, {"identity": "spiffe://other/user/mallory"},
                     {"identity": "user/a", "serial": "00"}, {"serial": "XY"}, {}):  # fmt: skip
            code = self.code("admin", "POST", "/tutti/v1/certificates/revoked", body)
            self.assertEqual(code, 400, body)


class Tokens(SecurityTest):
    def request(self, name):
        key = f"{self.cluster.dir}/{name}.key"
        return openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                       "-nodes", "-subj", f"/CN={name}", "-keyout", key)  # fmt: skip

    def token(self, **options):
        return self.must("admin", "POST", "/tutti/v1/tokens", options).json["token"]

    def test_a_token_works_once_across_concurrent_joins(self):
        token = self.token(role="agent", name="n9")
        body = {"token": token, "csr": self.request("n9"), "name": "n9"}
        with concurrent.futures.ThreadPoolExecutor(9) as pool:
            codes = list(pool.map(
                lambda i: self.code("", "POST", "/tutti/v1/join", body, server=f"s{i % 3 + 1}"),
                range(9)))  # fmt: skip
        self.assertEqual(sorted(codes), [201] + [401] * 8)
        self.assertEqual(self.code("", "POST", "/tutti/v1/join", body), 401)

    def test_a_token_is_for_its_role_and_name(self):
        token = self.token(role="agent", name="n8")
        body = {"token": token, "csr": self.request("n7"), "name": "n7"}
        self.assertEqual(self.code("", "POST", "/tutti/v1/join", body), 401)
        body = {"token": token + "x", "csr": self.request("n8"), "name": "n8"}
        self.assertEqual(self.code("", "POST", "/tutti/v1/join", body), 401)

    def test_an_expired_token(self):
        token = self.token(role="agent", name="n6", ttlSeconds=1)
        csr = self.request("n6")
        time.sleep(1.2)
        body = {"token": token, "csr": csr, "name": "n6"}
        self.assertEqual(self.code("", "POST", "/tutti/v1/join", body), 401)


class Undecryptable(unittest.TestCase):
    def test_a_secret_without_its_key_is_listed_and_can_be_deleted(self):
        cluster = self.enterContext(Cluster(1))
        cluster.call("POST", SECRETS, secret("lost", value="a"), codes=[201])
        (server,) = cluster.running()
        server.stop()
        with open(f"{cluster.pki}/seal.key", "r+", encoding="ascii") as handle:
            handle.write(secrets.token_hex(16))
        server.start(wait=True)
        client = self.enterContext(cluster.client())
        refused = client.call("POST", SECRETS, secret("new", value="b"))
        self.assertEqual(refused.code, 503)
        self.assertIn("lacks the cluster's encryption key", refused.text)
        self.assertIn("s1 has the wrong encryption key", cluster.ctl("doctor", code=2))
        cluster.ctl("cluster", "check", code=7)
        wait_for("the log", lambda: "root key does not match" in server.log())
        self.assertEqual(client.call("POST", "/tutti/v1/token-keys", {}).code, 503)
        cluster.call("POST", "/tutti/v1/token-keys", {"distrust": True})
        cluster.ctl("cluster", "check")
        cluster.call("POST", SECRETS, secret("new", value="b"), codes=[201])

        def types(query=""):
            items = client.call("GET", SECRETS + query).json["items"]
            return {item["metadata"]["name"]: item["type"] for item in items}

        def watch(query):
            connection = self.enterContext(contextlib.closing(client.open()))
            connection.request("GET", f"{SECRETS}?watch=1&{query}")
            response = connection.getresponse()
            return lambda: json.loads(response.readline())

        self.assertEqual(types(), {"lost": "tutti.dev/undecryptable", "new": "Opaque"})
        self.assertEqual(list(types("?labelSelector=a%3Db")), ["lost"])
        only_new = "/api/v1/secrets?fieldSelector=metadata.name%3Dnew"
        self.assertNotIn("lost", client.call("GET", only_new).text)
        self.assertNotIn("lost", client.call("GET", only_new + "&watch=1&timeoutSeconds=1").text)
        by_name = "fieldSelector=metadata.name%3Dlost"
        self.assertEqual(watch(by_name)()["type"], "ERROR")
        next_event = watch("labelSelector=a%3Db")
        self.assertEqual(next_event()["object"]["type"], "tutti.dev/undecryptable")
        for method, path, body in (("GET", "/lost", None), ("GET", f"?{by_name}", None),
                                   ("PUT", "/lost", secret("lost"))):
            self.assertEqual(client.call(method, SECRETS + path, body).code, 503, method + path)
        self.assertEqual(client.call("DELETE", f"{SECRETS}/lost").code, 403)
        forced = f"{SECRETS}/lost?gracePeriodSeconds=0"
        self.assertEqual(client.call("DELETE", f"{forced}&propagationPolicy=Orphan").code, 400)
        self.assertEqual(client.call("DELETE", forced).code, 200)
        self.assertEqual(next_event()["type"], "DELETED")
        self.assertEqual(types(), {"new": "Opaque"})

    def test_stacks_and_deliveries_without_their_key_are_listed(self):
        cluster = self.enterContext(Cluster(1))
        infra = "/apis/infra.tutti.dev/v1/namespaces/default"
        deliveries = "/apis/site.tutti.dev/v1/namespaces/site-a/deliveries"

        def create_stack(name):
            resource = {"name": name, "object": {"apiVersion": "v1", "kind": "ConfigMap"}}
            body = {"metadata": {"name": name}, "spec": {"resources": [resource]}}
            cluster.call("POST", f"{infra}/stacks", body, codes=[201])
            wait_for("its revision", lambda: f"{name}-1" in listed(f"{infra}/stackrevisions"))

        def listed(path):
            items = cluster.call("GET", path, codes=[200])["items"]
            return {item["metadata"]["name"]: "spec" in item for item in items}

        create_stack("lost")
        cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "site-a"}}, codes=[201])
        item = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s", "namespace": "x"}}
        delivery = {"metadata": {"name": "x.secrets.s"}, "spec": {"object": item}}
        cluster.call("POST", deliveries, delivery, codes=[201])
        (server,) = cluster.running()
        server.stop()
        with open(f"{cluster.pki}/seal.key", "r+", encoding="ascii") as handle:
            handle.write(secrets.token_hex(16))
        server.start(wait=True)
        cluster.call("POST", "/tutti/v1/token-keys", {"distrust": True})
        create_stack("new")
        self.assertEqual(listed(f"{infra}/stacks"), {"lost": False, "new": True})
        self.assertEqual(listed(f"{infra}/stackrevisions"), {"lost-1": False, "new-1": True})
        self.assertEqual(listed(deliveries), {"x.secrets.s": False})
        self.assertIn("lost", cluster.ctl("get", "stacks"))
        for path in (f"{infra}/stacks/lost", f"{deliveries}/x.secrets.s"):
            cluster.call("DELETE", path, codes=[403])
            cluster.call("DELETE", f"{path}?gracePeriodSeconds=0", codes=[200])
        self.assertEqual(listed(f"{infra}/stacks"), {"new": True})
        cluster.call("DELETE", "/api/v1/namespaces/default/configmaps/lost", codes=[200])
        create_stack("lost")
        wait_for("a revision to which the new Stack can roll back",
                 lambda: listed(f"{infra}/stackrevisions").get("lost-1"))

    def test_only_revisions_without_their_key_can_be_deleted(self):
        cluster = self.enterContext(Cluster(1))
        infra = "/apis/infra.tutti.dev/v1/namespaces/default"

        def revisions():
            return {f"{infra}/{plural}/{item['metadata']['name']}"
                    for plural in ("stackrevisions", "terraformstaterevisions")
                    for item in cluster.call("GET", f"{infra}/{plural}")["items"]}  # fmt: skip

        def create_revisions(name):
            before = revisions()
            resource = {"name": name, "object": {"apiVersion": "v1", "kind": "ConfigMap"}}
            body = {"metadata": {"name": name}, "spec": {"resources": [resource]}}
            cluster.call("POST", f"{infra}/stacks", body, codes=[201])
            state = {"version": 4, "serial": 1, "lineage": name, "resources": []}
            cluster.call("PUT", f"{infra}/terraformstates/{name}/content", state, codes=[200, 201])
            wait_for("both revisions", lambda: len(revisions() - before) == 2)
            return revisions() - before

        cluster.call("POST", "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings", {
            "metadata": {"name": "ann"}, "subjects": [{"kind": "User", "name": "ann"}],
            "roleRef": {"kind": "ClusterRole", "name": "admin"}}, codes=[201])  # fmt: skip
        lost = create_revisions("lost")
        (server,) = cluster.running()
        server.stop()
        with open(f"{cluster.pki}/seal.key", "r+", encoding="ascii") as handle:
            handle.write(secrets.token_hex(16))
        server.start(wait=True)
        cluster.call("POST", "/tutti/v1/token-keys", {"distrust": True})
        intact = create_revisions("new")
        for path in intact:
            cluster.call("DELETE", f"{path}?gracePeriodSeconds=0", codes=[405])
        for path in lost:
            forced = f"{path}?gracePeriodSeconds=0"
            cluster.call("DELETE", forced.replace(path, path.rpartition("/")[0]), codes=[405])
            cluster.call("DELETE", path, codes=[403])
            cluster.call("DELETE", forced, headers={"Impersonate-User": "ann"}, codes=[403])
            for policy in "Orphan", "Foreground":  # would store the placeholder with a finalizer
                cluster.call("DELETE", f"{forced}&propagationPolicy={policy}", codes=[400])
            cluster.call("DELETE", forced, codes=[200])
        self.assertEqual(revisions(), intact)
        # A 404 would make Terraform recreate everything.
        client = self.enterContext(cluster.client())
        self.assertEqual(client.call("GET", f"{infra}/terraformstates/lost/content").code, 500)


class Canaries(SecurityTest):
    def files_containing(self, text):
        """Returns the servers' data and log files that contain `text`."""
        while True:
            try:
                found = []
                for path in glob.glob(f"{self.cluster.dir}/s?/**", recursive=True):
                    if os.path.isfile(path):
                        with open(path, "rb") as handle:
                            if text.encode() in handle.read():
                                found.append(path)
                return found
            except FileNotFoundError:
                pass  # a file was renamed; start over

    def test_secrets_are_never_stored_in_plaintext(self):
        hidden = secrets.token_hex(24)
        plain = secrets.token_hex(24)
        encoded = base64.b64encode(hidden.encode()).decode()
        self.must("admin", "POST", PATH, configmap("plain", plain))
        self.must("admin", "POST", SECRETS, secret("canary", value=hidden))
        self.must("admin", "PUT", f"{SECRETS}/canary", secret("canary", value=hidden, b="c"))
        # Rejected Secrets must not leak either.
        self.assertEqual(self.code("admin", "POST", SECRETS, secret("canary", value=hidden)), 409)
        bad = secret("bad", value="x")
        bad["data"]["value"] = hidden + "!"
        self.assertEqual(self.code("admin", "POST", SECRETS, bad), 400)
        body = {"role": "agent", "name": "n5"}
        token = self.must("admin", "POST", "/tutti/v1/tokens", body).json["token"]
        self.cluster.wait_equal()
        for server in self.cluster.servers:
            # The status is cached. A linearizable read proves that the server has every write.
            self.must("admin", "GET", f"{PATH}/plain", server=server)
            self.must("admin", "POST", "/tutti/v1/cluster/snapshot", server=server)
        self.assertGreaterEqual(len(self.files_containing(plain)), 3, "the search misses data")
        with open(f"{self.cluster.pki}/ca.key", encoding="ascii") as handle:
            key = handle.read().splitlines()[1]
        with open(f"{self.cluster.pki}/seal.key", "rb") as handle:
            seal = handle.read().hex()
        parts = (token, token.rpartition(".")[2])
        for text in (hidden, encoded, encoded.rstrip("=")[:-1], *parts, key, seal):
            self.assertEqual(self.files_containing(text), [], "found in the clear")
        for server in self.cluster.running():
            for name in ("cmdline", "environ"):
                with open(f"/proc/{server.pid}/{name}", "rb") as handle:
                    self.assertNotIn(hidden.encode(), handle.read())
        reply = self.must("admin", "GET", f"{SECRETS}/canary").json
        self.assertEqual(reply["data"]["value"], encoded)
        self.assertNotIn(hidden, json.dumps(self.must("admin", "GET", "/tutti/v1/cluster").json))


if __name__ == "__main__":
    run_tests(__doc__)
