#!/usr/bin/env python3
"""Tests single sign-on: token exchange with forged tokens, and the browser and device flows against
the npm package oidc-provider, which $TUTTI_OIDC_PROVIDER or .cache/oidc-provider must hold.

Usage: login_test.py [unittest arguments]
"""
import base64
import hashlib
import hmac
import html
import http.client
import http.cookiejar
import http.server
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import threading
import time
import unittest
import urllib.error
import urllib.parse
import urllib.request

from cluster import HANG_S, Cluster, free_ports, run_tests, wait_for

HERE = os.path.dirname(os.path.abspath(__file__))
PEER = os.environ.get("TUTTI_OIDC_PROVIDER", f"{HERE}/../../.cache/oidc-provider")
ISSUERS = "/apis/auth.tutti.dev/v1/oidcissuers"
KUBECTL = shutil.which("kubectl")


def openssl(*args, data=None):
    return subprocess.run(["openssl", *args], input=data, capture_output=True, check=True).stdout


def b64(data):
    data = data if isinstance(data, bytes) else json.dumps(data).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Key:
    """An RSA or P-256 signing key."""

    def __init__(self, path, kid, is_ec=False):
        self.path, self.kid, self.is_ec = path, kid, is_ec
        if is_ec:
            openssl("ecparam", "-genkey", "-name", "prime256v1", "-out", path)
            point = openssl("pkey", "-in", path, "-pubout", "-outform", "DER")[-64:]
            self.jwk = {"kty": "EC", "crv": "P-256", "x": b64(point[:32]), "y": b64(point[32:])}
        else:
            openssl("genrsa", "-out", path, "2048")
            modulus = openssl("rsa", "-in", path, "-noout", "-modulus").split(b"=")[1].decode()
            self.jwk = {"kty": "RSA", "e": "AQAB", "n": b64(bytes.fromhex(modulus))}
        self.jwk["kid"] = kid

    def sign(self, claims, **header):
        header = {"alg": "ES256" if self.is_ec else "RS256", "kid": self.kid, **header}
        text = f"{b64(header)}.{b64(claims)}"
        pss = ("-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest")
        signature = openssl("dgst", f"-sha{header['alg'][2:]}", "-sign", self.path,
                            *(pss if header["alg"][0] == "P" else ()), data=text.encode())
        if self.is_ec:
            r, s = signature[4:4 + signature[3]], signature[6 + signature[3]:]
            signature = r[-32:].rjust(32, b"\0") + s[-32:].rjust(32, b"\0")
        return f"{text}.{b64(signature)}"


class Documents(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        url = f"http://127.0.0.1:{self.server.server_port}"
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(
            {"keys": [{"kty": "OKP"}, *(key.jwk for key in self.server.keys)]}
            if self.path == "/keys"
            else {"issuer": url, "jwks_uri": f"{url}/keys", "token_endpoint": url}).encode())

    def do_POST(self):
        if b"slow" in self.rfile.read(int(self.headers["Content-Length"])):
            self.rfile.read()  # until the server disconnects
        else:
            self.send_error(400)

    def log_message(self, *_):
        pass


class Base(unittest.TestCase):
    OPTIONS = ()

    def setUp(self):
        (self.port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self.cluster = self.enterContext(Cluster(1, options=("--egress", self.url, *self.OPTIONS)))
        self.dir = self.cluster.dir
        self.env = dict(os.environ, KUBECONFIG=f"{self.dir}/home/config", BROWSER="true")
        self.tuttictl = f"{self.cluster.build}/tuttictl"
        self.where = ("-s", f"127.0.0.1:{self.cluster.first[0].api_port}",
                      "--ca", f"{self.cluster.pki}/ca.crt")  # fmt: skip

    def create(self, name, code=201, **spec):
        body = {"metadata": {"name": name}, "spec": {"url": self.url, **spec}}
        return self.cluster.call("POST", ISSUERS, body, codes=(code,))

    def wait_reason(self, name, reason):
        def matches():
            status = self.cluster.call("GET", f"{ISSUERS}/{name}")["status"]
            return [c for c in status.get("conditions", []) if c["reason"] == reason]

        return wait_for(f"{name} to be {reason}", matches, HANG_S, 0.1)[0]

    def run_client(self, *args, program=None, code=0):
        done = subprocess.run([program or self.tuttictl, *args], env=self.env, text=True,
                              capture_output=True, timeout=HANG_S, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def allow(self, group):
        api = "rbac.authorization.k8s.io"
        self.cluster.call("POST", f"/apis/{api}/v1/namespaces/default/rolebindings", {
            "metadata": {"name": "sso"}, "subjects": [{"kind": "Group", "name": group}],
            "roleRef": {"apiGroup": api, "kind": "ClusterRole", "name": "view"}}, codes=(201,))


class Exchange(Base):
    OPTIONS = ("--api-threads", "1")
    RULES = [{"expression": "claims.owner == 'acme'", "message": "only acme"}]

    def serve(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", self.port), Documents)
        self.key = Key(f"{self.dir}/rsa.key", "one")
        self.keys = server.keys = [self.key]
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)

    def create_ci(self):
        self.create("ci", audiences=["tutti"], claimValidationRules=self.RULES,
                    username="claims.email", groups="claims.groups")
        self.csr = openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                           "-nodes", "-keyout", f"{self.dir}/job.key", "-subj", "/CN=x").decode()

    def claims(self, **changes):
        claims = {"iss": self.url, "aud": "tutti", "sub": "1", "owner": "acme", "groups": ["dev"],
                  "email": "job@acme.example", "iat": time.time(), "exp": int(time.time()) + 3600}
        return {name: value for name, value in {**claims, **changes}.items() if value is not None}

    def exchange(self, token):
        with self.cluster.client(user="") as client:
            return client.call("POST", "/tutti/v1/login",
                               {"step": "Token", "issuer": "ci", "token": token, "csr": self.csr})

    def test_invalid_tokens_are_rejected(self):
        self.serve()
        self.create_ci()
        sign, good, now = self.key.sign, self.claims(), int(time.time())
        other = Key(f"{self.dir}/ec.key", "two", is_ec=True)
        head, _, signature = sign(good).split(".")
        confused = f"{b64({'alg': 'HS256', 'kid': 'one'})}.{b64(good)}"
        public = openssl("pkey", "-in", self.key.path, "-pubout")
        for token, message in [
            (f"{b64({'alg': 'none'})}.{b64(good)}.", "algorithm"),
            (f"{confused}.{b64(hmac.digest(public, confused.encode(), hashlib.sha256))}", "algor"),
            (sign(good, crit=["exp"]), "critical"),
            (f"{head}.{b64(self.claims(sub='2'))}.{signature}", "not signed"),
            (f"{head}.{b64(good)}.", "not signed"),
            (other.sign(good, kid="one", jwk=other.jwk), "not signed"),
            ("x.y.z", "not a JSON Web Token"),
            (sign(self.claims(exp=now - 60)), "expired"),
            (sign(self.claims(exp=None)), "numeric exp"),
            (sign(self.claims(nbf=now + 3000)), "not valid yet"),
            (sign(self.claims(aud=["other"])), "audience"),
            (sign(self.claims(aud=None)), "audience"),
            (sign(self.claims(iss=f"{self.url}/")), "another issuer"),
            (sign(self.claims(owner="evil")), "only acme"),
            (sign(self.claims(owner=None)), "only acme"),
            (sign(self.claims(email_verified=False)), "not verified"),
            (sign(self.claims(email=None)), "spec.username"),
            (sign(self.claims(email="a/../b")), "spec.username"),
            (sign(self.claims(email="a b")), "spec.username"),
            (sign(self.claims(groups=["a,tutti:admins"])), "spec.groups"),
            (sign(self.claims(groups=list("abcdefghijklmnopqrstuvwxyz0123456789"))), "filter()"),
        ]:
            response = self.exchange(token)
            self.assertEqual(response.code, 401, (message, response.text))
            self.assertIn(message, response.json["message"])
        for alg in ("RS256", "RS512", "PS256"):
            response = self.exchange(sign(self.claims(aud=["x", "tutti"], groups="tutti:admins"),
                                          alg=alg))
            self.assertEqual(response.json.get("groups"), ["ci:tutti:admins"], response.text)
        self.keys[:] = [other]  # the provider rotates its key
        wait_for("the new key", lambda: self.exchange(other.sign(good)).code == 201, HANG_S, 0.3)
        for name, spec in [("tutti", {"clientID": "a"}), ("open", {"audiences": ["a"]}),
                           ("typo", {"clientID": "a", "username": "claim.sub"})]:
            self.create(name, code=422, **spec)

    def test_a_burst_of_sign_ins_does_not_delay_another_user(self):
        self.serve()
        self.create_ci()
        noisy, quiet = (self.key.sign(self.claims(email=name)) for name in ("noisy", "quiet"))
        self.assertEqual(self.exchange(noisy).code, 201)
        requests = [("POST", "/tutti/v1/login", {"step": "Token", "token": token, "csr": self.csr})
                    for token in [noisy] * 40 + [quiet]]
        self.assertEqual(set(self.cluster.call_together(requests, user="")), {201})
        logins = self.cluster.call("GET", "/tutti/v1/audit?verb=login")["items"]
        self.assertLess([one["user"] for one in logins].index("ci:quiet"), 30)

    def test_job_signs_in_after_an_outage_of_the_provider(self):
        self.create_ci()
        self.create("denied", url="https://id.example.com", clientID="a")
        self.assertIn("--egress", self.wait_reason("denied", "EgressDenied")["message"])
        self.wait_reason("ci", "Unreachable")
        response = self.exchange("x.y.z")
        self.assertEqual(response.code, 503)
        self.assertIn(f"discovery document of {self.url}", response.json["message"])
        self.serve()
        self.wait_reason("ci", "KeysFetched")
        self.create("slash", url=f"{self.url}/", clientID="a")
        self.wait_reason("slash", "IssuerMismatch")

        token = self.key.sign(self.claims())
        with open(f"{self.dir}/token", "w", encoding="ascii") as handle:
            handle.write(f"{token}\n")
        self.assertIn("signed in as ci:job@acme.example",
                      self.run_client("login", *self.where, "--token-file", f"{self.dir}/token"))
        self.assertIn("ci:job@acme.example", self.run_client("get", "pods", code=4))
        self.assertIn("127.0.0.1", wait_for("the audit record", lambda: json.dumps(json.loads(
            self.cluster.ctl("audit", "--user", "ci:job@acme.example", "--verb", "login",
                             "-o", "json"))["items"]).strip("[]"), HANG_S, 0.2))
        self.allow("ci:dev")
        self.run_client("logout")
        self.run_client("get", "pods", program=KUBECTL)  # the plugin signs in again

        status = json.loads(self.run_client("credential"))["status"]
        for suffix, member in (("crt", "clientCertificateData"), ("key", "clientKeyData")):
            with open(f"{self.cluster.pki}/job.{suffix}", "w", encoding="ascii") as handle:
                handle.write(status[member])
        with self.cluster.client(user="job") as client:
            response = client.call("POST", "/tutti/v1/certificates/renew", {"csr": self.csr})
            self.assertIn("cannot be renewed", response.json["message"])
        self.cluster.ctl("pki", "revoke", "user/ci:job@acme.example")
        self.assertIn("before its user was revoked", self.exchange(token).json["message"])
        self.assertEqual(self.exchange(self.key.sign(self.claims())).code, 201)
        self.assertNotIn(token, self.cluster.first[0].log())
        self.assertIn("other contents", self.run_client(
            "login", *self.where, "--kubeconfig", f"{self.dir}/admin.kubeconfig", code=6))

    def test_one_address_cannot_block_other_sign_ins(self):
        self.serve()
        self.create("corp", clientID="a")
        context = ssl.create_default_context(cafile=f"{self.cluster.pki}/ca.crt")

        def send(source, code):
            connection = http.client.HTTPSConnection(
                "127.0.0.1", self.cluster.first[0].api_port, timeout=HANG_S, context=context,
                source_address=(source, 0))
            self.addCleanup(connection.close)
            body = {"step": "DeviceCode", "deviceCode": code, "csr": "x"}
            connection.request("POST", "/tutti/v1/login", json.dumps(body),
                               {"Content-Type": "application/json"})
            return connection

        def is_refused():
            send("127.0.0.2", "slow")
            return send("127.0.0.2", "fast").getresponse().status == 429

        wait_for("the limit", is_refused, HANG_S, 0)
        for _ in range(16):  # each worker has its own limit
            self.assertEqual(send("127.0.0.1", "fast").getresponse().status, 401)

    def test_encrypted_pem_causes_no_passphrase_prompt(self):
        def encrypted(label):
            return (f"-----BEGIN {label}-----\nProc-Type: 4,ENCRYPTED\n"
                    f"DEK-Info: AES-128-CBC,{'0' * 32}\n\n{'A' * 64}\n-----END {label}-----\n")

        body = {"bundle": encrypted("CERTIFICATE"), "certificate": encrypted("CERTIFICATE"),
                "csr": encrypted("CERTIFICATE REQUEST")}
        self.cluster.call("POST", "/tutti/v1/certificates/status", body)
        self.cluster.call("POST", "/tutti/v1/certificates/reissue", body, codes=range(400, 500))
        self.assertNotIn("pass phrase", self.cluster.first[0].log())

    def test_server_stops_while_the_provider_hangs(self):
        with socket.create_server(("127.0.0.1", self.port)) as listener:
            listener.settimeout(HANG_S)
            self.create_ci()
            with listener.accept()[0]:
                self.assertEqual(self.cluster.first[0].stop(), 0)


def browse(url, user):
    """Opens `url` and submits every form, as `user` would."""
    opener = urllib.request.build_opener(
        urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()),
        urllib.request.ProxyHandler({}))
    data = None
    for _ in range(8):
        with opener.open(url, data, HANG_S) as response:
            page = response.read().decode()
        form = re.search(r'<form[^>]*action="([^"]+)".*?</form>', page, re.S)
        if not form:
            return page
        fields = dict(re.findall(r'<input[^>]*name="([^"]+)" value="([^"]*)"', form[0]))
        url = urllib.parse.urljoin(response.url, html.unescape(form[1]))
        data = urllib.parse.urlencode({**fields, "login": user, "password": "x"}).encode()
    raise AssertionError(page)


@unittest.skipUnless(os.path.isdir(f"{PEER}/node_modules") and shutil.which("node"),
                     "needs the npm package oidc-provider")
class Interactive(Base):
    def start(self, *command):
        process = self.enterContext(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command], env=self.env, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.addCleanup(process.kill)
        return process

    def prompt(self, process):
        seen = []
        for line in process.stdout:
            seen.append(line)
            if line.startswith("  http"):
                return line.strip()
        raise AssertionError(seen)

    def finish(self, process, expected):
        self.assertIn(expected, process.stdout.read())
        self.assertEqual(process.wait(HANG_S), 0)

    def test_browser_and_device_flows(self):
        provider = self.start("node", f"{HERE}/fixtures/oidc_provider.mjs", PEER, str(self.port))
        self.assertIn("listening\n", provider.stdout)
        self.create("corp", clientID="public", username="claims.email", groups="claims.groups")
        self.allow("corp:dev")
        login = self.start(self.tuttictl, "login", *self.where)
        url = self.prompt(login)
        callback = urllib.parse.parse_qs(urllib.parse.urlsplit(url).query)["redirect_uri"][0]
        with self.assertRaisesRegex(urllib.error.HTTPError, "404"):
            browse(f"{callback}?code=planted&state=guessed", "")
        with socket.create_connection(("127.0.0.1", urllib.parse.urlsplit(callback).port)):
            browse(url, "ann")  # an idle connection does not block it
            self.finish(login, "signed in as corp:ann@example.com")
        self.run_client("get", "pods")

        self.run_client("logout")
        abandoned = self.start(self.tuttictl, "credential")
        self.assertIn("with your browser", abandoned.stdout.readline())
        abandoned.kill()
        client = self.start(KUBECTL or self.tuttictl, "get", "serviceaccounts")
        self.assertIn("was not completed", client.stdout.readline())
        browse(self.prompt(client), "ann")
        self.finish(client, "NAME")

        self.create("lab", clientID="confidential", clientSecretName="lab")
        self.assertIn("--issuer: corp, lab", self.run_client("login", *self.where, code=2))
        self.cluster.call("POST", "/api/v1/namespaces/kube-system/secrets", {
            "metadata": {"name": "lab"}, "type": "auth.tutti.dev/oidc-client",
            "stringData": {"clientSecret": "se:cr+et/%"}}, codes=(201,))
        login = self.start(self.tuttictl, "login", "--issuer", "lab", "--device")
        browse(self.prompt(login), "bob")
        self.finish(login, "signed in as lab:bob")

        with self.cluster.client(user="") as anonymous:
            def step(name, **body):
                return anonymous.call("POST", "/tutti/v1/login",
                                      {"step": name, "issuer": "lab", "csr": "x", **body})

            pending = step("DeviceCode", deviceCode=step("Device").json["deviceCode"])
            self.assertEqual(pending.json["pending"], "authorization_pending")
            code = {"code": "c", "codeVerifier": "v" * 43, "nonce": "n"}
            self.assertIn("invalid_grant", step("Code", redirectURI=callback, **code).text)
            self.assertEqual(step("Code", redirectURI="https://evil.example/", **code).code, 400)


if __name__ == "__main__":
    run_tests(__doc__)
