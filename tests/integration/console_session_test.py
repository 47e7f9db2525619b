#!/usr/bin/env python3
"""Tests the sessions of both console listeners, and that each refuses the attacks that a web page
or another local user can attempt. tests/console/session_test.py covers the browser's side.

Usage: console_session_test.py [unittest arguments]
"""
import contextlib
import gzip
import http.client
import json
import os
import re
import socket
import ssl
import stat
import struct
import subprocess
import time
import unittest
import urllib.parse

from cluster import HANG_S, Cluster, Response, free_ports, run_tests, wait_for
from restore_test import restore

MAPS = "/api/v1/namespaces/default/configmaps"
RBAC = "rbac.authorization.k8s.io"
SESSION = "/auth/session"
SOCKET = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
          "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}  # fmt: skip

full = unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")


def write_certificate(directory):
    """Writes a self-signed certificate that belongs to no cluster."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", "/CN=console",
                    "-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", f"{directory}/console.key",
                    "-out", f"{directory}/console.crt"], check=True, capture_output=True)


def console_cluster(count=1, options=()):
    """Returns a cluster whose servers have console listeners, with the URL of the first."""
    cluster = Cluster(count, options=options)
    write_certificate(cluster.dir)
    ports = free_ports(count)
    cluster.console_url = f"https://127.0.0.1:{ports[0]}"
    for server, port in zip(cluster.first, ports):
        server.console_port = port
        server.options = ["--console-listen", f"127.0.0.1:{port}",
                          "--console-url", cluster.console_url,
                          "--console-cert", f"{cluster.dir}/console.crt",
                          "--console-key", f"{cluster.dir}/console.key"]  # fmt: skip
    return cluster


class Tab:
    """Sends what the console's page would send. A header whose value is None is left out."""

    def __init__(self, link):
        url = urllib.parse.urlsplit(link)
        self.port, self.is_secure = url.port, url.scheme == "https"
        self.ticket = url.fragment.removeprefix("ticket=")
        self.headers = {"Host": url.netloc, "Origin": f"{url.scheme}://{url.netloc}",
                        "Content-Type": "application/json"}  # fmt: skip

    def connect(self):
        if self.is_secure:
            return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=HANG_S,
                                               context=ssl._create_unverified_context())
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=HANG_S)

    def send(self, connection, method, path, body=None, headers=None):
        given = {**self.headers, **(headers or {})}
        connection.request(method, path, body and json.dumps(body),
                           {name: value for name, value in given.items() if value is not None})
        return connection.getresponse()

    def call(self, *args, **kwargs):
        """Returns the response, retrying while there is no leader."""
        def attempt():
            with contextlib.closing(self.connect()) as connection:
                response = Response(self.send(connection, *args, **kwargs))
            return response.code < 500 and response

        return wait_for(f"{args[:2]}", attempt)

    def sign_in(self):
        response = self.call("POST", SESSION, {"ticket": self.ticket})
        assert response.code == 200, response.text
        self.set_cookie = response.headers["Set-Cookie"]
        self.headers["Cookie"] = self.set_cookie.split(";")[0]
        self.headers["Tutti-Session-Key"] = response.json["key"]
        return self

    def socket_headers(self, protocol="v1.stream.tutti.dev"):
        key = self.headers["Tutti-Session-Key"]
        return {**SOCKET, "Tutti-Session-Key": None,
                "Sec-WebSocket-Protocol": f"{protocol}, tutti.key.{key}"}  # fmt: skip


class Attacks:
    """The tests that both listeners must pass. A subclass provides `cluster` and link()."""

    def tab(self, user="admin"):
        return Tab(self.link(user)).sign_in()

    def ctl(self, user, *args, **kwargs):
        return self.cluster.ctl(*args, "--kubeconfig", f"{self.cluster.dir}/{user}.kubeconfig",
                                **kwargs)  # fmt: skip

    def add_reader(self, name):
        cluster = self.cluster
        cluster.issue("user", name)
        cluster.ctl("kubeconfig", f"--server=127.0.0.1:{cluster.first[0].api_port}",
                    "--ca", f"{cluster.pki}/ca.crt", "--cert", f"{cluster.pki}/{name}.crt",
                    "--key", f"{cluster.pki}/{name}.key", "-o", f"{cluster.dir}/{name}.kubeconfig")
        cluster.call("POST", f"/apis/{RBAC}/v1/namespaces/default/rolebindings", {
            "metadata": {"name": name}, "subjects": [{"kind": "User", "name": name}],
            "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "view"},
        }, codes=(201, 409))  # fmt: skip

    def open_streams(self, tab):
        """Returns the files of a running watch and of a WebSocket that carries one."""
        connections = [self.enterContext(contextlib.closing(tab.connect())) for _ in range(2)]
        watch = tab.send(connections[0], "GET", f"{MAPS}?watch=true")
        self.assertEqual(watch.status, 200)
        upgrade = tab.send(connections[1], "GET", "/tutti/v1/stream", headers=tab.socket_headers())
        self.assertEqual(upgrade.status, 101)
        self.assertEqual(upgrade.headers["Sec-WebSocket-Protocol"], "v1.stream.tutti.dev")
        for channel, path, status in ((1, "/api/v1/namespaces/default/pods/p/proxy/", 403),
                                      (2, f"{MAPS}?watch=true", 200)):  # fmt: skip
            line = f"open {channel} 65536 {path}\n".encode()
            connections[1].sock.sendall(struct.pack(">BBI", 0x81, 0x80 | len(line), 0) + line)
            message = b""
            while message[:5] != struct.pack(">BI", 0, channel):
                size = upgrade.fp.read(2)[1]
                size = int.from_bytes(upgrade.fp.read(2), "big") if size == 126 else size
                message = upgrade.fp.read(size)
            self.assertEqual(int.from_bytes(message[5:], "big"), status)
        return watch, upgrade

    def assert_ended(self, watch, upgrade):
        for file in (watch, upgrade.fp):  # a stream that stays open raises TimeoutError
            with contextlib.suppress(ConnectionError, http.client.IncompleteRead, ssl.SSLError):
                file.read()

    def test_a_ticket_works_once(self):
        tab = Tab(self.link())
        for wrong in ("", tab.ticket[:-1], tab.ticket[:-1] + "x", ["x"]):
            self.assertEqual(tab.call("POST", SESSION, {"ticket": wrong}).code, 401)
        foreign = {"Origin": "https://evil.example"}
        self.assertEqual(tab.call("POST", SESSION, {"ticket": tab.ticket}, foreign).code, 403)
        tab.sign_in()
        self.assertEqual(tab.call("POST", SESSION, {"ticket": tab.ticket}).code, 401)
        credential = "{}.{Tutti-Session-Key}".format(tab.headers["Cookie"].split("=")[1],
                                                     **tab.headers)  # fmt: skip
        self.assertEqual(tab.call("POST", SESSION, {"ticket": credential}).code, 401)

    @full
    def test_a_ticket_expires(self):
        tab, expires_s = Tab(self.link()), time.time() + 60
        wait_for("the expiry", lambda: time.time() > expires_s, 120, 1)
        for ticket in (tab.ticket, f"{int(expires_s) + 60}{tab.ticket[10:]}"):
            self.assertEqual(tab.call("POST", SESSION, {"ticket": ticket}).code, 401)

    def test_a_request_needs_both_halves_of_one_session(self):
        tab, other = self.tab(), self.tab()
        self.assertRegex(tab.set_cookie, r"; Path=/; Max-Age=43\d\d\d; HttpOnly; SameSite=Strict")
        self.assertEqual(tab.set_cookie.startswith("__Host-"), tab.is_secure)
        self.assertEqual(tab.set_cookie.endswith("; Secure"), tab.is_secure)
        cookie = tab.headers["Cookie"]
        foreign = f"a={'x' * 4000}; b={'y' * 4000}; {cookie}; c={'z' * 4000}"
        self.assertEqual(tab.call("GET", MAPS, headers={"Cookie": foreign}).code, 200)
        for headers in ({"Cookie": None}, {"Tutti-Session-Key": None},
                        {"Cookie": other.headers["Cookie"]}, {"Cookie": f"{cookie}0; {cookie}"},
                        {**tab.socket_headers(), "Sec-WebSocket-Protocol": "v1.stream.tutti.dev"}):
            for path in (MAPS, "/version", "/tutti/v1/stream"):
                self.assertEqual(tab.call("GET", path, headers=headers).code, 401, headers)
            self.assertNotIn("admin", tab.call("GET", SESSION, headers=headers).text)

    def test_other_hosts_and_origins_are_refused(self):
        tab = self.tab()
        own, body = tab.headers["Origin"], {"metadata": {"name": "forged"}}
        for origin in (None, "null", "https://evil.example", f"{own}0", own.rsplit(":", 1)[0]):
            self.assertEqual(tab.call("POST", MAPS, body, {"Origin": origin}).code, 403, origin)
            self.assertEqual(tab.call("DELETE", SESSION, None, {"Origin": origin}).code, 403)
            headers = {**tab.socket_headers(), "Origin": origin}
            self.assertEqual(tab.call("GET", "/tutti/v1/stream", None, headers).code, 403)
        for host in (f"evil.example:{tab.port}", f"localhost:{tab.port}", "127.0.0.1"):
            self.assertEqual(tab.call("GET", MAPS, None, {"Host": host, "Origin": None}).code, 403)
        page = tab.call("GET", "/", None, {"Host": "proxy.example", "Accept": "text/html"})
        self.assertIn(f"the console is at {own}", page.text)
        self.assertEqual(page.headers.get_content_type(), "text/plain")
        for kind in (None, "text/plain", "application/x-www-form-urlencoded"):
            self.assertEqual(tab.call("POST", MAPS, body, {"Content-Type": kind}).code, 415)
        preflight = tab.call("OPTIONS", MAPS, None, {"Access-Control-Request-Method": "POST"})
        self.assertEqual(preflight.code, 405)
        self.assertNotIn("access-control", str(preflight.headers).lower())
        self.cluster.call("GET", f"{MAPS}/forged", codes=(404,))

    def test_proxies_and_new_credentials_are_refused(self):
        tab, site = self.tab(), "/apis/site.tutti.dev/v1/sites/edge/proxy"
        pod = "/api/v1/namespaces/default/pods/web"
        for path in (f"{pod}/proxy/", f"{pod}/%70roxy", f"{site}{pod}:80/proxy/x",
                     "/api/v1/namespaces/default/services/web/proxy", "/api/v1/nodes/n/proxy/x",
                     "/tutti/v1/certificates/renew/", "/tutti/v1/console/tickets"):
            for method in ("GET", "POST"):
                self.assertIn("console does not serve", tab.call(method, path).text, path)
        for path in (f"{pod}/x/../proxy", f"{pod}%2Fproxy", f"/assets/../../..{MAPS}"):
            self.assertEqual(tab.call("GET", path).code, 400, path)
        self.assertEqual(tab.call("GET", MAPS, None, {"Impersonate-User": "other"}).code, 403)
        self.assertEqual(tab.call("POST", "/v1/auth/kubernetes/login", {"a": 1}).code, 405)

    def test_every_response_has_the_policy(self):
        tab = Tab(self.link())
        page = tab.call("GET", "/objects/core/v1/pods?namespace=x")
        script = re.search(r'src="(/assets/[^"]+\.js)"', page.text)[1]
        with contextlib.closing(tab.connect()) as connection:
            asset = tab.send(connection, "GET", script)
            self.assertIn(b"import", gzip.decompress(asset.read()))
        self.assertIn("immutable", asset.headers["Cache-Control"])
        missing, refused = tab.call("GET", "/assets/none.js"), tab.call("GET", MAPS)
        self.assertEqual((missing.code, refused.code), (404, 401))
        data = tab.sign_in().call("GET", MAPS)
        self.assertEqual(data.headers["Cache-Control"], "no-store")
        for response in (page, asset, missing, refused, data):
            (policy,) = response.headers.get_all("Content-Security-Policy")
            self.assertLessEqual({
                "default-src 'none'", "script-src 'self'", "style-src 'self'", "base-uri 'none'",
                "form-action 'none'", "frame-ancestors 'none'", "connect-src 'self'",
                "require-trusted-types-for 'script'"}, set(policy.split("; ")))  # fmt: skip
            self.assertEqual(response.headers["X-Content-Type-Options"], "nosniff")

    def test_a_session_has_the_permissions_of_its_user(self):
        self.add_reader("reader")
        tab = self.tab("reader")
        self.assertEqual(tab.call("GET", SESSION).json["user"], "reader")
        self.assertEqual(tab.call("GET", MAPS).code, 200)
        self.assertEqual(tab.call("GET", "/api/v1/configmaps").code, 403)
        self.assertEqual(tab.call("POST", MAPS, {"metadata": {"name": "no"}}).code, 403)

    def test_large_bodies_pass_and_writes_are_audited(self):
        tab, data = self.tab(), {"text": "x" * 900_000}
        for name in ("large-a", "large-b", "large-c"):
            tab.call("POST", MAPS, {"metadata": {"name": name}, "data": data})
        found = [one["data"] == data for one in tab.call("GET", MAPS).json["items"]]
        self.assertEqual(found.count(True), 3)
        self.assertEqual(tab.call("DELETE", MAPS).code, 200)
        record = wait_for("the record", lambda: re.search(
            r".*create.*large-a.*", self.cluster.ctl("audit", "--user", "admin", "-o", "wide")))[0]
        self.assertEqual("console" in record, tab.is_secure, record)

    def test_signing_out_ends_the_streams_of_that_session(self):
        tab, other = self.tab(), self.tab()
        streams = self.open_streams(tab)
        self.assertIn("Max-Age=0", tab.call("DELETE", SESSION).headers["Set-Cookie"])
        self.assert_ended(*streams)
        self.assertEqual(tab.call("GET", MAPS).code, 401)
        self.assertEqual(other.call("GET", MAPS).code, 200)

    def test_revocation_ends_the_session_and_its_streams(self):
        for user, what in (("ann", "user/ann"), ("bob", f"{self.cluster.pki}/bob.crt")):
            self.add_reader(user)
            tab, unused = self.tab(user), Tab(self.link(user))
            streams = self.open_streams(tab)
            self.cluster.ctl("pki", "revoke", what)
            self.assert_ended(*streams)
            wait_for("a 401", lambda tab=tab: tab.call("GET", MAPS).code == 401)
            self.assertNotIn("user", tab.call("GET", SESSION).json)
            if tab.is_secure:
                self.assertEqual(unused.call("POST", SESSION, {"ticket": unused.ticket}).code, 401)


class Local(Attacks, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.consoles = {}

    @classmethod
    def start(cls, user, *args, **environment):
        process = cls.enterClassContext(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", f"{cls.cluster.build}/tuttictl", "console", *args,
             "--kubeconfig", f"{cls.cluster.dir}/{user}.kubeconfig"], text=True, bufsize=1,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
            env=dict(os.environ, **environment)))  # fmt: skip
        cls.addClassCleanup(process.kill)
        return process

    def link(self, user="admin"):
        if user in self.consoles:
            self.consoles[user].stdin.write("\n")
        else:
            self.consoles[user] = self.start(user, "--no-browser")
        return self.consoles[user].stdout.readline().strip()

    def test_the_browser_gets_the_ticket_in_a_private_file(self):
        home = self.cluster.dir
        with open(f"{home}/browser", "w", encoding="ascii") as script:
            script.write(f'#!/bin/sh\necho "$@" >{home}/part && mv {home}/part {home}/arguments\n')
        os.chmod(script.name, 0o700)
        process = self.start("admin", "deploy/web", "-n", "shop", HOME=home, BROWSER=script.name)
        link = process.stdout.readline().strip()
        self.assertIn("/objects/apps/v1/deployments/shop/web#ticket=", link)
        wait_for("the browser", lambda: os.path.exists(f"{home}/arguments"))
        with open(f"{home}/arguments", encoding="ascii") as arguments:
            path = arguments.read().strip()
        self.assertEqual(stat.S_IMODE(os.stat(path).st_mode), 0o600)
        with open(path, encoding="ascii") as page:
            self.assertIn(link, page.read())
        tab = Tab(link).sign_in()
        self.assertFalse(os.path.exists(path))
        with socket.socket() as thief, self.assertRaisesRegex(OSError, "in use"):
            thief.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            thief.bind(("127.0.0.1", tab.port))
        streams = self.open_streams(tab)
        process.terminate()
        self.assert_ended(*streams)
        self.assertEqual(process.wait(HANG_S), 0)

    def test_a_link_needs_a_console_listener(self):
        response = self.cluster.call("POST", "/tutti/v1/console/tickets", codes=(400,))
        self.assertIn("--console-listen", response["message"])


class Team(Attacks, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(console_cluster(2))

    def link(self, user="admin"):
        return wait_for("a link", lambda: self.ctl(user, "console", "--link", code=None).strip())

    def test_a_session_is_valid_on_every_server_and_after_a_restart(self):
        tab, second = self.tab(), self.cluster.first[1]
        second.stop()
        second.start(wait=True)
        first_port, tab.port = tab.port, second.console_port
        self.assertEqual(tab.call("GET", MAPS).code, 200)
        streams = self.open_streams(tab)
        tab.port = first_port
        self.assertEqual(tab.call("DELETE", SESSION).code, 200)
        self.assert_ended(*streams)
        wait_for("the records", lambda: re.search(
            r"(?s)(?=.*login)(?=.*logout)", self.cluster.ctl("audit", "--user", "admin")))
        secrets = (tab.ticket, tab.headers["Cookie"], tab.headers["Tutti-Session-Key"])
        patterns = [f"-e{secret[-64:]}" for secret in secrets]
        found = subprocess.run(["grep", "-rlF", *patterns, second.dir], check=False)
        self.assertEqual(found.returncode, 1)

    def test_credentials_work_only_on_their_own_listener(self):
        tab = self.tab()
        with self.cluster.client(user="") as client:
            self.assertEqual(client.call("GET", MAPS, headers=tab.headers).code, 401)
            self.assertEqual(client.call("POST", SESSION, {"ticket": "x"}).code, 404)
        accounts = "/api/v1/namespaces/default/serviceaccounts"
        self.cluster.call("POST", accounts, {"metadata": {"name": "job"}}, codes=(201, 409))
        token = self.cluster.call("POST", f"{accounts}/job/token", {"spec": {}}, codes=(201,))
        bearer = {"Authorization": f"Bearer {token['status']['token']}", "Cookie": None}
        self.assertEqual(tab.call("GET", "/version", headers=bearer).code, 401)
        for args in (("--token", token["status"]["token"]), ("--as", "other")):
            self.assertEqual(self.ctl("admin", "console", "--link", *args, code=None), "")
        handshake = subprocess.run(
            ["openssl", "s_client", "-msg", "-connect", f"127.0.0.1:{tab.port}"], check=False,
            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=HANG_S).stdout
        self.assertIn("CertificateVerify", handshake)
        self.assertNotIn("CertificateRequest", handshake)

    @full
    def test_a_user_displaces_only_their_own_sessions(self):
        self.add_reader("many")
        other, oldest = self.tab(), self.tab("many")
        with self.cluster.client(user="many") as client:
            def displaced():
                ticket = client.call("POST", "/tutti/v1/console/tickets").json.get("ticket")
                Tab(f"{self.cluster.console_url}#ticket={ticket}").call(
                    "POST", SESSION, {"ticket": ticket})
                return oldest.call("GET", MAPS).code == 401

            self.assertGreaterEqual(next(n for n in range(1, 2000) if displaced()), 16)
        self.assertEqual(other.call("GET", MAPS).code, 200)

    def test_a_new_certificate_is_served_without_a_restart(self):
        write_certificate(self.cluster.dir)
        with open(f"{self.cluster.dir}/console.crt", encoding="ascii") as new:
            expected, address = new.read(), ("127.0.0.1", self.cluster.first[0].console_port)
        wait_for("the certificate", lambda: ssl.get_server_certificate(address) == expected)


class Restore(unittest.TestCase):
    def test_a_restore_does_not_revive_a_session(self):
        cluster = self.enterContext(console_cluster())
        tab = Tab(cluster.ctl("console", "--link").strip()).sign_in()
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        self.assertEqual(tab.call("DELETE", SESSION).code, 200)
        restore(cluster)
        self.assertIn("the cluster was restored", tab.call("GET", MAPS).text)


if __name__ == "__main__":
    run_tests(__doc__)
