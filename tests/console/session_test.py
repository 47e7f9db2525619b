#!/usr/bin/env python3
"""Tests signing in and out in a browser: single sign-on, links, the end of a session, and what a
page on another port of the same host can do.

Usage: session_test.py [unittest arguments]
"""
import hashlib
import http.server
import json
import threading
import time
import urllib.parse

from browser import ESCAPE, MARKUP, PHONE, ConsoleTest, full, main
from console_session_test import RBAC, console_cluster
from login_test import ISSUERS, Key, b64

LIST = "/objects/core/v1/configmaps?namespace=default"
GROUPS = [f"department-{number:03}-of-a-large-company" for number in range(150)]  # above 4 KiB


class Provider(http.server.BaseHTTPRequestHandler):
    """An identity provider that signs in ann. Its other pages are blank."""

    def respond(self, body, status=200, **headers):
        self.send_response(status)
        for name, value in {"Content-Type": "text/html", **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self):
        server, url = self.server, urllib.parse.urlsplit(self.path)
        if url.path == "/authorize":
            server.request = request = dict(urllib.parse.parse_qsl(url.query))
            query = urllib.parse.urlencode({"state": request["state"], **server.result})
            self.respond("", 302, Location=f"{request['redirect_uri']}?{query}")
        else:
            self.respond({"issuer": server.url, "jwks_uri": server.url, "keys": [server.key.jwk],
                          "authorization_endpoint": f"{server.url}/authorize",
                          "token_endpoint": server.url})  # fmt: skip

    def do_POST(self):
        server = self.server
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        verifier = dict(urllib.parse.parse_qsl(body))["code_verifier"]
        if b64(hashlib.sha256(verifier.encode()).digest()) != server.request["code_challenge"]:
            return self.respond({"error": "invalid_grant"}, 400)
        return self.respond({"id_token": server.key.sign({
            "iss": server.url, "aud": "console", "sub": "ann", "nonce": server.request["nonce"],
            "groups": GROUPS, "iat": time.time(), "exp": int(time.time()) + 3600})})  # fmt: skip

    def log_message(self, *_):
        pass


class Session(ConsoleTest):
    @classmethod
    def make_cluster(cls):
        provider = cls.provider = http.server.ThreadingHTTPServer(("127.0.0.2", 0), Provider)
        provider.url = f"http://127.0.0.2:{provider.server_port}"  # another site
        cluster = console_cluster(options=("--egress", provider.url))
        provider.key = Key(f"{cluster.dir}/provider.key", "one", is_ec=True)
        cls.serve(provider)
        return cluster

    @classmethod
    def serve(cls, server):
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.server_close)
        cls.addClassCleanup(server.shutdown)

    def open_team_console(self, **spec):
        self.cluster.call("DELETE", f"{ISSUERS}/corp", codes=(200, 404))
        self.apply(
            {"apiVersion": "auth.tutti.dev/v1", "kind": "OIDCIssuer", "metadata": {"name": "corp"},
             "spec": {"url": self.provider.url, "clientID": "console", "groups": "claims.groups",
                      **spec}},
            {"apiVersion": f"{RBAC}/v1", "kind": "ClusterRoleBinding", "metadata": {"name": "sso"},
             "subjects": [{"kind": "Group", "name": f"corp:{GROUPS[-1]}"}],
             "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "view"}},
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "payroll"}})
        self.browser.load(self.cluster.console_url + LIST)
        self.browser.wait_text("Sign in to tutti")

    def sign_in_with_provider(self, **result):
        self.provider.result = result or {"code": "c"}
        self.browser.activate("Sign in with corp")

    def test_single_sign_on_revocation_and_links(self):
        browser = self.browser
        self.open_team_console()
        browser.check_page("sign-in")
        self.sign_in_with_provider(error="access_denied", error_description=MARKUP)
        browser.wait_text(MARKUP)
        self.sign_in_with_provider(code="planted", state="guessed")
        browser.wait_text("did not start the sign-in")
        self.sign_in_with_provider()
        browser.wait_text("payroll")
        self.assertEqual((browser.path(), browser.text(".account")), (LIST, "corp:ann"))
        self.assertEqual(browser.js("return document.cookie"), "")

        browser.load(self.cluster.ctl("console", "--link", "cm").strip())
        browser.wait_text("You are signed in as corp:ann")

        browser.js("localStorage.setItem('tutti.draft  a', 'edit')")
        draft = "return localStorage.getItem('tutti.draft  a')"
        self.cluster.ctl("pki", "revoke", "user/corp:ann")
        browser.wait_text("Your session has ended")
        browser.press(ESCAPE, ESCAPE)
        browser.find("dialog.sign-in[open]")
        browser.resize(*PHONE)
        browser.check_page("session-ended")
        self.sign_in_with_provider()
        browser.wait_js("return !document.querySelector('.sign-in')")
        browser.wait_text("payroll")
        self.assertEqual(browser.js(draft), "edit")

        self.cluster.call("DELETE", f"{ISSUERS}/corp")
        browser.wait_text("Your session has ended")
        browser.load(self.cluster.ctl("console", "--link", "cm").strip())
        browser.wait_js("return document.querySelector('.account')?.textContent === 'admin'")
        self.assertEqual(browser.js("return location.hash"), "")
        self.assertIsNone(browser.js(draft))
        browser.js("document.querySelector('[aria-label=\"Sign out\"]').click()")
        browser.wait_text("Sign in to tutti")

    def test_a_page_on_another_port_gets_nothing(self):
        cookies = []

        class Neighbour(Provider):
            def do_GET(self):
                cookies.append(self.headers["Cookie"])
                self.respond("")

        neighbour = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Neighbour)
        self.serve(neighbour)
        origin, maps = self.consoles["admin"].origin, "/api/v1/namespaces/default/configmaps"
        self.browser.load(f"http://127.0.0.1:{neighbour.server_port}/")
        self.assertIn("tutti-", cookies[0])  # the reason for the second half
        results = self.browser.js("""const [origin, maps] = arguments;
            const outcome = (promise) => promise.then(() => 'allowed', () => 'refused');
            const socket = new WebSocket(origin.replace('http', 'ws') + '/tutti/v1/stream',
                ['v1.stream.tutti.dev']);
            return Promise.all([
                outcome(new Promise((...ends) => [socket.onopen, socket.onerror] = ends)),
                outcome(fetch(origin + maps, {credentials: 'include'})),
                outcome(fetch(origin + maps, {credentials: 'include', method: 'POST',
                    mode: 'no-cors', body: '{"metadata": {"name": "forged"}}'}))])""", origin, maps)
        self.assertEqual(results, ["refused"] * 3)
        self.cluster.call("GET", f"{maps}/forged", codes=(404,))
        self.browser.load(origin + maps)
        self.browser.wait_text("no valid session")
        self.browser.errors()

    @full
    def test_the_session_expires_with_the_lifetime_of_its_issuer(self):
        self.open_team_console(certificateTTLSeconds=600)
        self.sign_in_with_provider()
        self.browser.wait_text("payroll")
        (cookie,) = [one for one in self.browser.call("GET", "/cookie") if one["secure"]]
        self.assertLessEqual(int(cookie["value"][:10]), time.time() + 600)
        self.browser.activate("Sign out")
        self.browser.wait_text("Sign in to tutti")


if __name__ == "__main__":
    main(__doc__)
