#!/usr/bin/env python3
"""Tests tuttictl's credentials against a server, with kubectl as the oracle if it is installed.
Also tests invitations, edit, explain, workflow create and the kubectl plugin.

Usage: kubeconfig_test.py [--seed N] [unittest arguments]
"""
import base64
import contextlib
import json
import os
import pathlib
import select
import shutil
import socket
import socketserver
import ssl
import subprocess
import tempfile
import threading
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from ctl_test import Ctl
from security_test import openssl

KUBECTL = shutil.which("kubectl")
ROBOT = "system:serviceaccount:default:robot"
EXEC_API = "client.authentication.k8s.io/"
# Logs its request, and prints the response NAME.N on its Nth run, or else NAME.
PLUGIN = """#!/bin/sh
cd "$(dirname "$0")"; cat >/dev/null
echo "$KUBERNETES_EXEC_INFO" | head -n 1 >>runs
n=$(wc -l <runs); if [ -e "$NAME.$n" ]; then cat "$NAME.$n"; else cat "$NAME"; fi
"""


def b64(text):
    return base64.b64encode(text.encode()).decode()


def relay(one, other):
    with contextlib.suppress(OSError), one, other:
        while True:
            for source in select.select([one, other], [], [])[0]:
                data = source.recv(65536)
                if not data:
                    return
                (other if source is one else one).sendall(data)


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(count=1).__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None)
        cls.admin = Ctl(cls.cluster, cls.cluster.first)
        cls.pki = pathlib.Path(cls.cluster.pki)
        cls.port = cls.cluster.first[0].api_port
        cls.url = f"https://127.0.0.1:{cls.port}"
        cls.create("v1", "ServiceAccount", "robot")
        cls.bind(
            "robot", "edit", {"kind": "ServiceAccount", "name": "robot", "namespace": "default"}
        )
        cls.token = cls.token_of("robot")

    @classmethod
    def token_of(cls, account):
        with cls.cluster.client("s1", "admin") as client:
            path = f"/api/v1/namespaces/default/serviceaccounts/{account}/token"
            return client.call("POST", path, {"spec": {}}).json["status"]["token"]

    @classmethod
    def create(cls, version, kind, name, **fields):
        body = {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}
        cls.admin.ok("apply", "-f", "-", stdin=json.dumps(body))

    @classmethod
    def bind(cls, name, role, subject):
        group = "rbac.authorization.k8s.io"
        cls.create(
            f"{group}/v1",
            "ClusterRoleBinding",
            name,
            subjects=[subject],
            roleRef={"apiGroup": group, "kind": "ClusterRole", "name": role},
        )

    def setUp(self):
        self.dir = pathlib.Path(tempfile.mkdtemp(dir=self.cluster.dir))

    def write(self, name, content):
        path = self.dir / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content, indent="\t"))
        path.chmod(0o700)
        return str(path)

    def config(self, user, **cluster):
        cluster = {"server": self.url, "certificate-authority": f"{self.pki}/ca.crt", **cluster}
        return self.write(
            "config",
            {
                "apiVersion": "v1",
                "kind": "Config",
                "current-context": "x",
                "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
                "clusters": [{"name": "c", "cluster": cluster}],
                "users": [{"name": "u", "user": user}],
            },
        )

    def plugin(self, *statuses, version="v1", **fields):
        """Returns a user whose plugin prints the statuses in turn, and then repeats the last."""
        self.write("plugin", PLUGIN)
        (self.dir / "runs").unlink(missing_ok=True)
        for number, status in enumerate(statuses, 1):
            response = {
                "kind": "ExecCredential",
                "apiVersion": EXEC_API + version,
                "status": status,
            }
            self.write("out" if number == len(statuses) else f"out.{number}", response)
        return {
            "exec": {
                "apiVersion": EXEC_API + version,
                "command": "./plugin",
                "args": None,
                "interactiveMode": "Never",
                "env": [{"name": "NAME", "value": "out"}],
                **fields,
            }
        }

    def runs(self):
        return [json.loads(line) for line in (self.dir / "runs").read_text().splitlines()]

    def pair(self, name):
        return {
            "clientCertificateData": (self.pki / f"{name}.crt").read_text(),
            "clientKeyData": (self.pki / f"{name}.key").read_text(),
        }

    def run_as(self, config, *args, program=None, stdin="", **env):
        env = {
            **os.environ,
            "KUBECONFIG": config,
            "HOME": str(self.dir),
            "NAME": "inherited",
            **env,
        }
        return subprocess.run(
            [program or self.admin.program, *args],
            input=stdin,
            env=env,
            text=True,
            capture_output=True,
            timeout=HANG_S,
            check=False,
        )

    def ok(self, *args, **kwargs):
        done = self.run_as(*args, **kwargs)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def fails(self, text, *args, **kwargs):
        done = self.run_as(*args, **kwargs)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(text, done.stdout + done.stderr)

    def denied(self, user, config, *options, **env):
        """Checks, by the server's error message, that both clients authenticate as `user`."""
        text = f'User "{user}" cannot'
        self.fails(text, config, *options, "get", "clusterrolebindings", **env)
        if KUBECTL:
            path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
            self.fails(text, config, *options, "get", "--raw", path, program=KUBECTL, **env)

    def serve(self, handle):
        handler = type("Handler", (socketserver.BaseRequestHandler,), {"handle": handle})
        server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server.server_address[1]

    def test_tokens(self):
        self.write("token", self.token + "\n")
        self.denied(ROBOT, self.config({"token": self.token, "exec": None}))
        self.denied(ROBOT, self.config({"token": "stale", "tokenFile": "token"}))
        self.denied(
            ROBOT,
            "/nonexistent",
            "-s",
            self.url,
            "--token",
            self.token,
            "--certificate-authority",
            f"{self.pki}/ca.crt",
        )
        self.fails(ROBOT, self.admin.kubeconfig, "get", "clusterroles", "--token", self.token)
        self.fails("did not accept the credentials", self.config({"token": "x"}), "get", "pods")
        self.fails("control character", self.config({"token": "a\r\nb: c"}), "get", "pods")

    def test_the_first_file_wins_and_paths_are_relative_to_their_file(self):
        self.write("b/token", self.token)
        self.write("a/ca", (self.pki / "ca.crt").read_text())
        first = self.write(
            "a/config",
            f"""
            clusters:
            - {{name: base, cluster: &base {{server: "{self.url}", certificate-authority: ca}}}}
            - {{name: c, cluster: {{<<: *base}}}}
            contexts: [{{name: x, context: {{cluster: c, user: u, namespace: null}}}}]""",
        )
        second = self.write(
            "b/config",
            """
            current-context: x
            clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}]
            contexts: [{name: x, context: {cluster: none}}, {name: z, context: {cluster: none}}]
            users: [{name: u, user: {tokenFile: token}}]""",
        )
        files = f":/nonexistent:{self.write('empty', '')}:{first}:{second}"
        self.denied(ROBOT, files)
        self.denied(ROBOT, files, "--context=z", "--cluster", "base", "--user", "u")
        self.fails('user "v" does not exist', files, "--user=v", "get", "pods")

    def test_impersonation(self):
        user = {
            "client-certificate-data": b64(self.pair("admin")["clientCertificateData"]),
            "client-key": f"{self.pki}/admin.key",
            "as": "eve",
            "as-uid": "7",
            "as-groups": ["a", "b"],
            "as-user-extra": {"example.com/Team": ["x"]},
        }
        self.denied("eve", self.config(user))
        self.denied("bob", self.config(user), "--as", "bob")
        self.ok(self.config(user), "get", "pods", "--as-group", "tutti:readers")

    def test_plugin_receives_the_same_request_as_from_kubectl(self):
        extensions = [{"name": EXEC_API + "exec", "extension": {"audience": "a", "count": 2}}]
        for version, mode in (("v1", "IfAvailable"), ("v1beta1", None)):
            user = self.plugin(
                {"token": self.token},
                version=version,
                interactiveMode=mode,
                provideClusterInfo=True,
            )
            self.denied(ROBOT, self.config(user, extensions=extensions))
            ours, *theirs = self.runs()
            self.assertEqual(ours["spec"]["cluster"]["config"], extensions[0]["extension"])
            self.assertEqual(theirs, [ours] if KUBECTL else [])

    def test_a_site_kubeconfig_keeps_the_credentials(self):
        self.write("token", self.token)
        plugin = self.plugin({"token": self.token}, provideClusterInfo=True)
        for user in ({"token": self.token}, {"tokenFile": "token"}, plugin):
            site = self.write("b/site", self.ok(self.config(user), "kubeconfig", "--site", "a"))
            self.fails(f'"{ROBOT}" cannot get resource "sites/proxy"', site, "version")

    def test_plugin_errors(self):
        for text, status, fields in (
            ("not a terminal", {"token": "x"}, {"interactiveMode": "Always"}),
            (
                "Install it",
                {"token": "x"},
                {"command": "no-such-plugin", "installHint": "Install it"},
            ),
            ("exit code 1", {"token": "x"}, {"command": "false"}),
            ("apiVersion", {"token": "x"}, {"apiVersion": EXEC_API + "v1beta1"}),
            ("neither a token nor", {}, {}),
            ("did not accept", {"token": "x"}, {}),
        ):
            self.fails(text, self.config(self.plugin(status, **fields)), "get", "pods")

    def test_a_rejected_or_expired_credential_is_refreshed(self):
        self.ok(self.config(self.plugin({"token": "x"}, {"token": self.token})), "get", "pods")
        self.assertEqual(len(self.runs()), 2)
        past = {"expirationTimestamp": "2020-01-01T00:00:00Z"}
        user = self.plugin(
            {"token": self.token, **past},
            {**self.pair("admin"), **past},
            {"token": self.token, **past},
            self.pair("admin"),
        )
        self.ok(self.config(user), "get", "clusterroles")
        self.assertEqual(len(self.runs()), 4)

    def test_a_watch_continues_after_its_certificate_is_revoked(self):
        self.cluster.issue("user", "watcher", "--groups", "tutti:readers")
        config = self.config(self.plugin(self.pair("watcher"), {"token": self.token}))
        self.create("v1", "ConfigMap", "before")
        with open(self.dir / "seen", "w", encoding="utf-8") as out:
            command = [self.admin.program, "--kubeconfig", config, "get", "configmaps", "-w"]
            watch = subprocess.Popen(command, stdout=out, stderr=out)
        self.addCleanup(watch.wait)
        self.addCleanup(watch.kill)

        def seen():
            text = (self.dir / "seen").read_text()
            self.assertIsNone(watch.poll(), text)
            return text

        wait_for("the list", lambda: "before" in seen())
        self.create("v1", "ConfigMap", "during")
        wait_for("the first event", lambda: "during" in seen())
        self.admin.ok("pki", "revoke", "user/watcher")
        wait_for("a new credential", lambda: seen() and len(self.runs()) == 2)
        self.create("v1", "ConfigMap", "after")
        wait_for("the second event", lambda: "after" in seen())
        self.assertEqual([seen().count(name) for name in ("before", "during", "NAME")], [1, 1, 1])

    def test_commands_work_with_each_credential(self):
        manifest = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ci"}})
        for status in ({"token": self.token}, self.pair("admin")):
            config = self.config(self.plugin({"token": "stale"}, status))
            self.ok(config, "apply", "--wait", "-f", "-", stdin=manifest)
        self.ok(config, "cluster", "backup", f"{self.dir}/backup")
        self.ok(config, "cluster", "check")
        self.assertEqual(len(self.runs()), 4)  # one run per command, and one after the rejection
        config = self.config({"token": self.token})
        self.assertIn(self.token, self.ok(config, "terraform", "env", "state"))
        self.create("v1", "Pod", "p", spec={"containers": [{"name": "c", "image": "i"}]})
        self.fails(
            'User "eve" cannot', self.admin.kubeconfig, "--as=eve", "exec", "p", "--", "true"
        )

    def test_a_pipeline_works_with_a_token(self):
        self.create("v1", "ServiceAccount", "ci")
        self.bind(
            "ci", "cluster-admin", {"kind": "ServiceAccount", "name": "ci", "namespace": "default"}
        )
        config = self.config(self.plugin({"token": self.token_of("ci")}))
        template = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "1"}}
        stack = self.write(
            "stack.json",
            {
                "apiVersion": "infra.tutti.dev/v1",
                "kind": "Stack",
                "metadata": {"name": "s"},
                "spec": {"resources": [{"name": "c", "object": template}]},
            },
        )
        self.assertEqual(self.run_as(config, "plan", "-f", stack).returncode, 2)
        self.ok(config, "apply", "--wait", "-f", stack)
        self.ok(config, "drift")
        self.ok(config, "cluster", "backup", f"{self.dir}/backup")
        flow = {"StartAt": "A", "States": {"A": {"Type": "Task", "Resource": "job", "End": True}}}
        self.ok(config, "workflow", "create", self.write("job.json", flow))
        self.ok(config, "workflow", "start", "job", "--name=one")
        self.ok(config, "workflow", "worker", "job", "--count=1", "--", "cat")
        self.ok(config, "wait", "execution/one", "--for=condition=Complete", f"--timeout={HANG_S}s")

    def test_server_verification(self):
        user = {"token": self.token}
        bare = {"certificate-authority": None}
        self.denied(ROBOT, self.config(user, **bare), SSL_CERT_FILE=f"{self.pki}/ca.crt")
        self.fails("cannot verify", self.config(user, **bare), "get", "pods")
        self.denied(ROBOT, self.config(user, **bare, **{"insecure-skip-tls-verify": True}))
        self.denied(ROBOT, self.config(user, server=f"https://localhost:{self.port}"))
        config = self.config(user, **{"tls-server-name": "other.example"})
        self.fails("cannot verify", config, "get", "pods")
        self.denied(ROBOT, config, "--insecure-skip-tls-verify")

    def front(self, cert, key):
        """Starts a load balancer that terminates TLS, and returns its URL."""
        outer = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        outer.load_cert_chain(cert, key)
        outer.maximum_version = ssl.TLSVersion.TLSv1_2
        inner = ssl.create_default_context(cafile=f"{self.pki}/ca.crt")
        for context in (outer, inner):
            context.set_alpn_protocols(["h2"])

        def handle(handler):
            with contextlib.suppress(OSError):
                client = outer.wrap_socket(handler.request, server_side=True)
                upstream = inner.wrap_socket(socket.socket(), server_hostname="127.0.0.1")
                upstream.connect(("127.0.0.1", self.port))
                upstream.settimeout(HANG_S)
                relay(client, upstream)

        return f"https://localhost:{self.serve(handle)}"

    def test_a_load_balancer_is_trusted_but_an_agent_is_not(self):
        cert, key = f"{self.dir}/crt", f"{self.dir}/key"
        openssl(
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-subj",
            "/CN=lb",
            "-addext",
            "subjectAltName=DNS:localhost",
            "-keyout",
            key,
            "-out",
            cert,
        )
        user = {"token": self.token}
        self.denied(
            ROBOT,
            self.config(user, server=self.front(cert, key), **{"certificate-authority": cert}),
        )
        self.cluster.issue("agent", "rogue", "--hosts", "localhost")
        url = self.front(f"{self.pki}/rogue.crt", f"{self.pki}/rogue.key")
        self.fails("not a server of the cluster", self.config(user, server=url), "get", "pods")

    def test_proxies(self):
        def http(handler):
            request = handler.request.recv(4096).decode()
            if not request.startswith("CONNECT localhost:9 ") or b64("u:p@") not in request:
                handler.request.sendall(b"HTTP/1.1 407 No\r\n\r\n")
                return
            handler.request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            relay(handler.request, socket.create_connection(("127.0.0.1", self.port)))

        def socks(handler):
            for expected, response in (
                (b"\5\2\0\2", b"\5\2"),
                (b"\1\1u\2p@", b"\1\0"),
                (b"\5\1\0\3\tlocalhost\0\t", b"\5\0\0\1" + bytes(6)),
            ):
                if handler.request.recv(4096) != expected:
                    return
                handler.request.sendall(response)
            relay(handler.request, socket.create_connection(("127.0.0.1", self.port)))

        def through(url):
            return self.config(
                {"token": self.token}, server="https://localhost:9", **{"proxy-url": url}
            )

        self.denied(ROBOT, through(f"http://u:p%40@127.0.0.1:{self.serve(http)}"))
        self.denied(ROBOT, through(f"socks5://u:p%40@localhost:{self.serve(socks)}"))
        self.fails("HTTP 407", through(f"http://127.0.0.1:{self.serve(http)}"), "get", "pods")

    def test_proxy_variables(self):
        def http(handler):
            handler.request.recv(4096)
            handler.request.sendall(b"HTTP/1.1 418 No\r\n\r\n")

        proxy = f"127.0.0.1:{self.serve(http)}"
        for host, no_proxy, is_proxied in (
            ("api.example.invalid", "", True),
            ("api.example.invalid", "ample.invalid,.api.example.invalid,example.invalid:8", True),
            ("0.0.0.0", "0.0.1.0/24,0.0", True),
            ("0.0.0.0", "other, 0.0.0.0/8", False),
            ("0.0.0.0", "0.0.0.0:9", False),
            ("0.0.0.0", "*", False),
            ("api.localhost", "LOCALHOST", False),
            ("127.0.0.1", "", False),
        ):
            config = self.config({"token": self.token}, server=f"https://{host}:9")
            done = self.run_as(config, "get", "pods", "--request-timeout=1s",
                               HTTPS_PROXY=proxy, NO_PROXY=no_proxy, no_proxy="")  # fmt: skip
            self.assertEqual("HTTP 418" in done.stderr, is_proxied, (no_proxy, done.stderr))

    def test_long_errors_are_complete(self):
        for size in (5000, 30000):
            name, message = f"long{size}", f"start {'x' * size} the advice"
            version = "admissionregistration.k8s.io/v1"
            self.create(version, "ValidatingAdmissionPolicy", name, spec={
                "matchConstraints": {"resourceRules": [{
                    "apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE", "DELETE"],
                    "resources": ["configmaps"], "resourceNames": [name]}]},
                "validations": [{"expression": "false", "message": message}]})  # fmt: skip
            self.create(version, "ValidatingAdmissionPolicyBinding", name,
                        spec={"policyName": name, "validationActions": ["Deny"]})  # fmt: skip
            body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
            self.create("v1", "ConfigMap", name)
            path = self.write("long.json", {**body, "data": {"a": "b"}})
            wait_for("the policy applies", lambda path=path: self.admin.run(
                "apply", "--dry-run=server", "-f", path).returncode)  # fmt: skip
            for command in ("apply", "delete"):
                done = self.admin.run(command, "-f", path)
                self.assertIn(message, done.stderr, command)
            done = self.admin.run("apply", "-f", f"/{'d/' * (size // 2)}x.yaml")
            self.assertIn(f"/{'d/' * (size // 2)}x.yaml: File name too long", done.stderr)

    def test_long_validation_causes_are_complete(self):
        def errors(name, messages):
            rules = [{"rule": "false", "message": message} for message in messages]
            schema = {"type": "object", "properties": {
                "spec": {"type": "object", "x-kubernetes-validations": rules}}}  # fmt: skip
            self.create("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{name}s.long.dev",
                        spec={"group": "long.dev", "scope": "Namespaced",
                              "names": {"plural": f"{name}s", "kind": name.title()},
                              "versions": [{"name": "v1", "served": True, "storage": True,
                                            "schema": {"openAPIV3Schema": schema}}]})  # fmt: skip
            wait_for("it is served", lambda: self.admin.run("get", f"{name}s").returncode == 0)
            body = {"apiVersion": "long.dev/v1", "kind": name.title(), "metadata": {"name": "a"}}
            return self.admin.run("apply", "-f", self.write("a.json", {**body, "spec": {}})).stderr

        few = [f"start {'x' * size} the advice" for size in (5000, 30000)]
        many = [f"cause {i} {'x' * 1500} the advice" for i in range(60)]
        for name, messages in (("few", few), ("lot", many)):
            printed = errors(name, messages)
            for message in messages:
                self.assertIn(message, printed)

    def test_approve_waits_for_the_request(self):
        version = "workflow.tutti.dev/v1"
        self.create(version, "StateMachine", "late", spec={"definition": json.dumps({
            "StartAt": "Wait", "States": {
                "Wait": {"Type": "Wait", "Seconds": 1, "Next": "Ask"},
                "Ask": {"Type": "Task", "Resource": "approval", "End": True}}})})  # fmt: skip
        self.create(version, "Execution", "late", spec={"stateMachine": "late"})
        self.assertIn("approved", self.admin.ok("workflow", "approve", "late"))
        self.assertIn("not found", self.admin.run("workflow", "approve", "absent").stderr)

    def test_in_cluster_credentials(self):
        if os.geteuid() != 0 or subprocess.run(["unshare", "-m", "true"], check=False).returncode:
            self.skipTest("mount namespaces are not available")
        self.write("account/token", self.token)
        self.write("account/namespace", "shop")
        shutil.copy(self.pki / "ca.crt", self.dir / "account")
        script = (
            f"mount -t tmpfs none /var/run && mkdir -p /var/run/secrets/kubernetes.io && cp -r "
            f"{self.dir}/account /var/run/secrets/kubernetes.io/serviceaccount && "
            f"exec {self.admin.program} get roles"
        )
        done = self.run_as(
            "",
            "-m",
            "sh",
            "-c",
            script,
            program="unshare",
            KUBERNETES_SERVICE_HOST="127.0.0.1",
            KUBERNETES_SERVICE_PORT=str(self.port),
        )
        self.assertRegex(done.stderr, f'{ROBOT}.*namespace "shop"')

    def test_invitations(self):
        self.create(
            "rbac.authorization.k8s.io/v1",
            "ClusterRole",
            "inviter",
            rules=[
                {"nonResourceURLs": ["/tutti/v1/invitations"], "verbs": ["post"]},
                {
                    "apiGroups": [""],
                    "resources": ["users", "groups"],
                    "verbs": ["impersonate"],
                    "resourceNames": ["ann", "tutti:readers"],
                },
            ],
        )
        self.bind("inviter", "inviter", {"kind": "User", "name": "lead"})
        admin, invite = self.admin.kubeconfig, ("--as=lead", "user", "invite")
        self.fails("cannot", admin, "--as=eve", "user", "invite", "ann")
        self.fails('impersonate users "admin"', admin, *invite, "admin")
        self.fails(
            'groups "system:masters"',
            admin,
            *invite,
            "ann",
            "--groups=tutti:readers,system:masters",
        )
        self.fails("without spaces", admin, *invite, "ann", "--groups= system:masters")
        token = self.ok(admin, *invite, "ann", "--groups=tutti:readers")
        join, config = ("", "user", "join", "-s", self.url), f"{self.dir}/.kube/config"
        self.fails("exists", *join, "-o", admin, stdin=token)
        self.fails(
            "invalid token",
            "",
            "pki",
            "join",
            "-s",
            self.url,
            "--name=ann",
            "-o",
            f"{self.dir}/pki",
            stdin=token.replace(".user.", ".server."),
        )
        self.ok(*join, stdin=token)
        self.assertEqual(os.stat(config).st_mode & 0o777, 0o600)
        self.ok("", "get", "pods")
        self.fails('User "ann" cannot', "", "delete", "pod", "none")
        self.fails("invalid token", *join, "-o", f"{self.dir}/again", stdin=token)
        self.assertFalse((self.dir / "again").exists())
        token = self.ok(admin, *invite, "ann")
        self.admin.ok("pki", "revoke", "user/ann")
        self.fails("invalid token", *join, "-o", f"{self.dir}/again", stdin=token)

    def test_edit(self):
        def edit(script):
            editor = self.write("editor", f"#!/bin/sh\n{script}\n")
            return self.run_as(
                self.admin.kubeconfig,
                "edit",
                "cm/e",
                KUBE_EDITOR=f"{editor} -x",
                EDITOR="false",
                TMPDIR=str(self.dir),
            )

        def concurrently(**data):
            body = {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": "e"},
                "data": data,
            }
            return f"{self.admin.program} apply -f {self.write('other', body)}; "

        def data():
            return json.loads(self.admin.ok("get", "cm/e", "-o", "json"))["data"]

        self.create("v1", "ConfigMap", "e", data={"a": "one", "b": "yes", "c": "x\n# y\n"})
        self.assertIn("unchanged", edit("true").stdout)
        done = edit(concurrently(a="one", b="no", c="x\n# y\n") + "sed -i 's/a: one/a: two/' $2")
        self.assertEqual(data(), {"a": "two", "b": "no", "c": "x\n# y\n"}, done.stderr)
        done = edit(
            "if grep -q 'Error:.*wrong' $2; then sed -i '/^wrong/d' $2; "
            "else sed -i 's/a: two/a: three/' $2; echo 'wrong: 1' >>$2; fi"
        )
        self.assertEqual(data()["a"], "three", done.stderr)
        self.assertFalse(list(self.dir.glob("tuttictl-edit-*")))
        for script, text in (
            ("sed -i 's/a: three/a: [mine/' $2", "still invalid"),
            ("sed -i 's/a: three/a: mine/' $2; exit 1", "editor failed"),
            ("sed -i 's/^  name: e/  name: mine/' $2", "metadata.name cannot be changed"),
            (concurrently(a="theirs") + "sed -i 's/a: three/a: mine/' $2", "another client"),
        ):
            done = edit(script)
            self.assertIn(text, done.stderr)
            (kept,) = self.dir.glob("tuttictl-edit-*")
            self.assertIn(str(kept), done.stderr)
            self.assertIn("mine", kept.read_text())
            kept.unlink()
        self.assertEqual(data(), {"a": "theirs"})

    def test_explain(self):
        spec = {
            "type": "object",
            "required": ["sizes"],
            "properties": {
                "sizes": {"type": "array", "items": {"type": "integer"}, "description": "In bytes."}
            },
        }
        self.create(
            "apiextensions.k8s.io/v1",
            "CustomResourceDefinition",
            "boxes.example.com",
            spec={
                "group": "example.com",
                "scope": "Namespaced",
                "names": {"plural": "boxes", "kind": "Box"},
                "versions": [
                    {
                        "name": "v1",
                        "served": True,
                        "storage": True,
                        "schema": {
                            "openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}
                        },
                    }
                ],
            },
        )
        wait_for("the new kind", lambda: self.admin.run("explain", "boxes").returncode == 0)
        self.assertIn(
            "  sizes\t<[]integer> -required-\n    In bytes.\n",
            self.admin.ok("explain", "boxes.example.com.spec"),
        )
        self.fails(
            'field "none" does not exist', self.admin.kubeconfig, "explain", "stack.spec.none"
        )
        args = (self.admin.kubeconfig, "explain", "deploy.spec", "--recursive")
        ours = {line for line in self.ok(*args).splitlines() if "\t<" in line}
        self.assertIn("        image\t<string>", ours)
        if KUBECTL:
            theirs = {
                line for line in self.ok(*args, program=KUBECTL).splitlines() if "\t<" in line
            }
            self.assertEqual(ours, theirs)

    def test_workflow_create(self):
        text = "# Hi.\nStartAt: A\nStates:\n A:\n  Type: Pass\n  Next: {}\n B:\n  Type: Succeed\n"
        config = self.admin.kubeconfig
        path = self.write("hello.asl.yaml", text.format("C"))
        self.fails(f"{path}:6: /States/A/Next", config, "workflow", "validate", path)
        self.write("hello.asl.yaml", text.format("B"))
        self.assertIn("hello created", self.ok(config, "workflow", "create", path))
        self.fails("--update", config, "workflow", "create", path)
        other = json.dumps({"StartAt": "Z", "States": {"Z": {"Type": "Succeed"}}})
        self.ok(config, "workflow", "create", "-", "--name=hello", "--update", stdin=other)
        self.assertEqual(
            self.admin.ok("get", "sm/hello", "-o", "jsonpath={.spec.definition}").strip(), other
        )

    def test_kubectl_plugin(self):
        for name in ("kubectl-tutti", "kubectl_complete-tutti"):
            (self.dir / name).symlink_to(self.admin.program)
        config, plugin = self.admin.kubeconfig, f"{self.dir}/kubectl-tutti"
        self.assertRegex(self.ok(config, "--version"), r"^tuttictl \S+\n$")
        text = self.ok(config, "plan", "--help", program=plugin)
        self.assertTrue(
            text.startswith("Usage: kubectl tutti plan") and "tuttictl" not in text, text
        )
        for words, expected in (
            (["get", "sa", "rob"], "robot"),
            (["get", "sa/rob"], "sa/robot"),
            (["why", "statemachinev"], "statemachineversions"),
            (["get", "-n", "defa"], "default"),
        ):
            self.assertEqual(self.ok(config, "__complete", *words).split(), [expected, ":4"])
        if KUBECTL:
            env = {"program": KUBECTL, "PATH": f"{self.dir}:{os.environ['PATH']}"}
            self.assertIn("robot", self.ok(config, "tutti", "get", "sa", **env))
            self.assertEqual(
                self.ok(config, "__complete", "tutti", "workflow", "val", **env).split()[0],
                "validate",
            )


if __name__ == "__main__":
    run_tests(__doc__)
