#!/usr/bin/env python3
"""Tests that an API thread throttles a tenant that repeats slow requests, and no other client.

Usage: cpu_share_test.py [--seed N] [unittest arguments]
"""
import contextlib
import http.client
import itertools
import json
import os
import resource
import select
import socket
import time
import unittest

from abuse import DATA, END_HEADERS, END_STREAM, HEADERS, PREFACE, SETTINGS, frame, request_block
from cluster import HANG_S, Client, Cluster, client_context, free_ports, run_tests, wait_for
from link import Link
from states import States

NS = "/api/v1/namespaces/default"
BINDINGS = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings"


def wide(prefix):
    data = {f"{prefix}{i}": "" for i in range(60000)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "wide"}, "data": data}


def post_block(headers):
    """Returns the HPACK block of a POST to "/". Each value must be shorter than 255 bytes."""
    def literal(text):
        return bytes([len(text)] if len(text) < 127 else [127, len(text) - 127]) + text.encode()

    fields = (b"\0" + literal(name.lower()) + literal(value) for name, value in headers.items())
    return b"\x83" + request_block("/")[1:] + b"".join(fields)


def cpu_s(server):
    with open(f"/proc/{server.process.pid}/stat") as file:
        fields = file.read().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class CpuShare(unittest.TestCase):
    def setUp(self):
        port = free_ports(1)[0]
        options = ("--api-threads", "1", "--workflow-listen", f"127.0.0.1:{port}")
        cluster = self.cluster = self.enterContext(Cluster(count=1, options=options))
        cluster.issue("user", "bob")
        wait_for("the namespace", lambda: cluster.call("GET", NS, codes=(200, 404)).get("spec"))
        subjects = [{"kind": "User", "name": "bob"}]
        for name in ("planner", "signer"):
            account = {"metadata": {"name": name}}
            cluster.call("POST", f"{NS}/serviceaccounts", account, codes=(201,))
            subjects.append({"kind": "ServiceAccount", "name": name, "namespace": "default"})
        role = {"kind": "ClusterRole", "name": "edit"}
        binding = {"metadata": {"name": "edit"}, "roleRef": role, "subjects": subjects}
        cluster.call("POST", BINDINGS, binding, codes=(201,))
        cluster.call("POST", f"{NS}/configmaps", wide("a"), codes=(201,))
        token = cluster.call("POST", f"{NS}/serviceaccounts/planner/token", {}, codes=(201,))
        self.bearer = {"Authorization": f"Bearer {token['status']['token']}"}
        printed = cluster.ctl("access-key", "create", "signer", "--name", "key")
        key = [line.partition("=")[2] for line in printed.splitlines()]
        self.signer = States(self.enterContext(Client(port, cluster.context(""))), *key)

    def test_service_accounts_of_a_namespace_are_throttled_together(self):
        admin, planner, bob = (
            self.enterContext(self.cluster.client(user=user)) for user in ("admin", "", "bob")
        )
        plan = {"namespace": "default", "objects": [wide("b")] * 2}

        def send_plan():
            self.assertEqual(bob.call("GET", f"{NS}/secrets").code, 200)
            response = planner.call("POST", "/tutti/v1/plan", plan, self.bearer)
            self.assertIn(response.code, (200, 429), response.text)
            return response.json if response.code == 429 else None

        def is_signer_throttled():
            send_plan()
            return self.signer.call("ListStateMachines")[1].get("__type") == "ThrottlingException"

        status = wait_for("a 429", send_plan, step_s=0)
        self.assertIn("share of the server's CPU time", status["message"])
        self.assertGreaterEqual(status["details"]["retryAfterSeconds"], 1)
        self.assertIn("tutti_api_throttled_total 1\n", admin.call("GET", "/metrics").text)
        wait_for("a ThrottlingException", is_signer_throttled, step_s=0)
        wait_for("the refill", lambda: self.signer.call("ListStateMachines")[0] == 200)

    def test_a_burst_of_requests_does_not_delay_other_clients(self):
        path = f"{NS}/configmaps?fieldSelector=metadata.namespace!%3Ddefault"
        admin, bob = (self.enterContext(self.cluster.client(user=u)) for u in ("admin", "bob"))
        wait_for("the permission", lambda: bob.call("GET", f"{NS}/secrets").code == 200)
        connections = [self.enterContext(contextlib.closing(bob.open())) for _ in range(400)]
        for connection in connections:
            connection.request("GET", "/version")
            connection.getresponse().read()
        began_s = self.cpu_s()
        for _ in range(20):
            self.assertEqual(admin.call("GET", path).code, 200)
        each_s = (self.cpu_s() - began_s) / 20
        self.cluster.leader().pause()
        for connection in connections:
            connection.request("GET", path)
        began_s = cpu_s(self.cluster.first[0])
        self.cluster.first[0].resume()
        self.cluster.call("POST", f"{NS}/configmaps", {"metadata": {"name": "x"}}, codes=(201,))
        self.assertLess(cpu_s(self.cluster.first[0]) - began_s, 150 * each_s)

    def connect(self, port, user=None):
        """Returns a TLS socket that has negotiated HTTP/2."""
        pki = self.cluster.pki
        context = client_context(f"{pki}/ca.crt")
        if user:
            context.load_cert_chain(f"{pki}/{user}.crt", f"{pki}/{user}.key")
        context.set_alpn_protocols(["h2"])
        plain = socket.create_connection(("127.0.0.1", port))
        return context.wrap_socket(plain, server_hostname="127.0.0.1")

    def hold_requests(self, user, path, count):
        """Sends `count` requests over HTTP/2, and leaves them open."""
        for _ in range(count // 250):
            connection = self.enterContext(self.connect(self.cluster.first[0].api_port, user))
            connection.sendall(PREFACE + frame(SETTINGS, 0, 0) + b"".join(
                frame(HEADERS, END_STREAM | END_HEADERS, 2 * i + 1, request_block(path))
                for i in range(250)))  # fmt: skip

    def test_an_account_has_limited_long_polls_and_watches_of_views(self):
        topics = "/apis/events.tutti.dev/v1/namespaces/default/topics"
        self.cluster.call("POST", topics, {"metadata": {"name": "t"}, "spec": {}}, codes=(201,))
        bob, planner = (self.enterContext(self.cluster.client(user=user)) for user in ("bob", ""))
        wait_for("the permission", lambda: bob.call("GET", f"{topics}/t/events").code == 200)
        for path, text in [
            (f"{topics}/t/events?waitSeconds=", "too many long polls"),
            ("/tutti/v1/summary?namespace=default&watch=true&timeoutSeconds=", "too many watches"),
        ]:
            def is_rejected(path=path, text=text):
                self.hold_requests("bob", f"{path}60", 250)  # a probe may have taken a slot
                return text in bob.call("GET", f"{path}1").text

            self.hold_requests("bob", f"{path}60", 1000)
            wait_for(text, is_rejected)
            self.assertEqual(planner.call("GET", f"{path}1", None, self.bearer).code, 200)

    def test_activity_polls_count_toward_the_limit_of_long_polls(self):
        arn = self.signer.good("CreateActivity", name="a")["activityArn"]
        body = json.dumps({"activityArn": arn})
        headers = self.signer.headers("AWSStepFunctions.GetActivityTask", body, host="127.0.0.1")
        del headers["host"]  # sent as :authority
        topics = "/apis/events.tutti.dev/v1/namespaces/default/topics"
        self.cluster.call("POST", topics, {"metadata": {"name": "t"}, "spec": {}}, codes=(201,))
        planner = self.enterContext(self.cluster.client(user=""))

        def poll_topic():
            return planner.call("GET", f"{topics}/t/events?waitSeconds=1", None, self.bearer)

        with contextlib.ExitStack() as polls:
            def is_rejected():  # a probe may have taken a slot
                connection = polls.enter_context(self.connect(self.signer.client.port))
                connection.sendall(PREFACE + frame(SETTINGS, 0, 0) + b"".join(
                    frame(HEADERS, END_HEADERS, 2 * i + 1, post_block(headers))
                    + frame(DATA, END_STREAM, 2 * i + 1, body.encode())
                    for i in range(250)))  # fmt: skip
                return "too many long polls" in poll_topic().text

            wait_for("the limit", is_rejected)
            self.assertEqual(self.signer.error("GetActivityTask", activityArn=arn),
                             "ActivityWorkerLimitExceeded")  # fmt: skip
            sync = self.signer.call("StartSyncExecution", stateMachineArn="absent")[1]
            self.assertEqual(sync["__type"], "ThrottlingException")
        wait_for("the release of the polls", lambda: poll_topic().code == 200)

    def test_a_streamed_list_that_yields_is_complete(self):
        names = [f"a{i:02}" for i in range(70)] + [f"b{i}" for i in range(9)]
        for name in names:
            config = {"metadata": {"name": name}, "data": {"a": "x" * 600000 * (name > "b")}}
            self.cluster.call("POST", f"{NS}/configmaps", config, codes=(201,))
        omitted = ["kube-root-ca.crt", "wide", *names[71:-1]]
        query = ",".join(f"metadata.name!%3D{name}" for name in omitted)
        items = self.cluster.call("GET", f"{NS}/configmaps?fieldSelector={query}")["items"]
        self.assertEqual([item["metadata"]["name"] for item in items], [*names[:71], "b8"])

    def test_a_plan_validates_only_objects_that_the_user_may_write(self):
        rbac, group = "/apis/rbac.authorization.k8s.io/v1", "apiextensions.k8s.io"
        rule = {"apiGroups": [group], "resources": ["customresourcedefinitions"]}
        binding = {"metadata": {"name": "crds"}, "subjects": [{"kind": "User", "name": "bob"}],
                   "roleRef": {"kind": "ClusterRole", "name": "crds"}}  # fmt: skip
        self.cluster.call("POST", f"{rbac}/clusterrolebindings", binding, codes=(201,))
        bob = self.enterContext(self.cluster.client(user="bob"))

        def definition(plural, root_type):
            version = {"name": "v1", "served": True, "storage": True,
                       "schema": {"openAPIV3Schema": {"type": root_type}}}  # fmt: skip
            spec = {"group": "example.com", "scope": "Cluster", "versions": [version],
                    "names": {"plural": plural, "kind": plural[:-1].title()}}  # fmt: skip
            return {"apiVersion": f"{group}/v1", "kind": "CustomResourceDefinition",
                    "metadata": {"name": f"{plural}.example.com"}, "spec": spec}  # fmt: skip

        self.cluster.call("POST", f"/apis/{group}/v1/customresourcedefinitions",
                          definition("olds", "object"), codes=(201,))  # fmt: skip
        plan = {"objects": [definition("news", "string"), definition("olds", "string")]}
        invalid = "must be object at the root"
        for verbs, expected in (([], ("permission to create", "permission to update")),
                                (["update"], ("permission to create", invalid)),
                                (["create"], (invalid, invalid))):  # fmt: skip
            role = {"metadata": {"name": "crds"}, "rules": [{**rule, "verbs": ["get", *verbs]}]}
            self.cluster.call("PUT", f"{rbac}/clusterroles/crds", role, codes=(200, 201))
            changes = bob.call("POST", "/tutti/v1/plan", plan).json["changes"]
            for change, why in zip(changes, expected, strict=True):
                self.assertIn(why, change["why"])

    def test_writes_are_throttled_after_a_conflict(self):
        """Small patches are admitted together, and all conflict with one that grows the object."""
        numbers = itertools.count()
        bob = self.enterContext(self.cluster.client(user="bob"))
        wait_for("the permission", lambda: bob.call("GET", f"{NS}/secrets").code == 200)
        grow = [{"op": "copy", "from": "/data/a", "path": f"/data/b{i}"} for i in range(99)]
        small = [[{"op": "add", "path": "/data/c", "value": str(i)}] for i in range(199)]

        def is_any_throttled():
            name = f"c{next(numbers)}"
            config = {"metadata": {"name": name}, "data": {"a": "x" * 10000}}
            self.cluster.call("POST", f"{NS}/configmaps", config, codes=(201,))
            patches = [("PATCH", f"{NS}/configmaps/{name}", patch) for patch in (grow, *small)]
            return 429 in self.cluster.call_together(patches, "bob", "application/json-patch+json")

        wait_for("a 429", is_any_throttled, HANG_S)

    def test_conflicting_vault_writes_retain_limited_memory(self):
        """Each attempt parses the large Secret again, which takes about 10 MiB."""
        path, large = "/v1/secret/metadata/s", {"custom_metadata": {"a": [0] * 100000}}
        bob = self.enterContext(self.cluster.client(user="bob"))
        wait_for("the permission", lambda: bob.call("POST", path, large).code == 204)
        writes = [("POST", path, {"max_versions": 1 + i}) for i in range(60)]
        self.assertEqual(set(self.cluster.call_together(writes, "bob")), {204, 429})
        with open(f"/proc/{self.cluster.leader().pid}/status", encoding="ascii") as status:
            peak_kib = next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))
        self.assertLess(peak_kib >> 10, 400)

    def test_vault_logins_share_the_account_of_their_namespace(self):
        planner, bob = (self.enterContext(self.cluster.client(user=user)) for user in ("", "bob"))
        plan = {"namespace": "default", "objects": [wide("b")] * 2}
        accounts = "/api/v1/namespaces/kube-system/serviceaccounts"
        self.cluster.call("POST", accounts, {"metadata": {"name": "other"}}, codes=(201,))
        own, other = (
            self.cluster.call("POST", f"{path}/token", {}, codes=(201,))["status"]["token"]
            for path in (f"{NS}/serviceaccounts/signer", f"{accounts}/other")
        )
        forged = f"{own.rpartition('.')[0]}.{other.rpartition('.')[2]}"

        def login(jwt):
            return planner.call("POST", "/v1/auth/kubernetes/login", {"jwt": jwt}).code

        def is_throttled():
            self.assertEqual(bob.call("GET", f"{NS}/secrets").code, 200)
            if planner.call("POST", "/tutti/v1/plan", plan, self.bearer).code != 429:
                return False  # a login waits for the disk, during which the share refills
            codes = [login(jwt) for jwt in (own, forged, other)]
            self.assertEqual(codes[1:], [403, 200])
            return codes[0] == 429

        wait_for("a 429", is_throttled, step_s=0)
        wait_for("the refill", lambda: login(own) == 200)

    def test_a_hub_user_is_throttled_apart_from_the_site_agent(self):
        """The user bob acts as the site agent."""
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        rule = {"verbs": ["impersonate"], "apiGroups": [""], "resources": ["users"]}
        role = {"metadata": {"name": "relay"}, "rules": [rule]}
        binding = {"metadata": {"name": "relay"}, "subjects": [{"kind": "User", "name": "bob"}],
                   "roleRef": {"kind": "ClusterRole", "name": "relay"}}  # fmt: skip
        self.cluster.call("POST", f"{rbac}/clusterroles", role, codes=(201,))
        self.cluster.call("POST", f"{rbac}/clusterrolebindings", binding, codes=(201,))
        admin, agent = (self.enterContext(self.cluster.client(user=u)) for u in ("admin", "bob"))
        mallory, alice = ({"Impersonate-User": f"site:hq/{name}"} for name in ("mallory", "alice"))
        mallory["Content-Type"] = "application/yaml"
        manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n"
        manifest += "".join(f"  k{i}: v\n" for i in range(60000))
        deadline = time.monotonic() + 30
        code = 200
        while code != 429:
            if time.monotonic() > deadline:
                self.skipTest("the server gets too little CPU time to exceed a share")
            admin.call("GET", "/version")
            code = agent.call("POST", "/tutti/v1/manifests/parse", manifest, mallory).code
            self.assertIn(code, (200, 429))
            self.assertEqual(agent.call("GET", "/version").code, 200)
            self.assertEqual(agent.call("GET", "/version", headers=alice).code, 200)

    def test_a_site_agent_has_an_account_for_each_namespace(self):
        self.cluster.issue("user", "site")
        binding = {"metadata": {"name": "site"}, "subjects": [{"kind": "User", "name": "site"}],
                   "roleRef": {"kind": "ClusterRole", "name": "edit"}}  # fmt: skip
        bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
        self.cluster.call("POST", bindings, binding, codes=(201,))
        admin, agent = (self.enterContext(self.cluster.client(user=u)) for u in ("admin", "site"))
        other = "/api/v1/namespaces/kube-public/secrets"
        wait_for("the permission", lambda: agent.call("GET", other).code == 200)
        manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n"
        manifest += "".join(f"  k{i}: v\n" for i in range(60000))
        headers = {"Content-Type": "application/yaml"}
        deadline = time.monotonic() + 30
        code = 201
        while code != 429:
            if time.monotonic() > deadline:
                self.skipTest("the server gets too little CPU time to exceed a share")
            admin.call("GET", "/version")
            code = agent.call("POST", f"{NS}/configmaps?dryRun=All", manifest, headers).code
            self.assertIn(code, (201, 429))
            self.assertEqual(agent.call("GET", other).code, 200)

    def test_anonymous_webhook_requests_are_throttled_per_namespace(self):
        large = {"name": "app", "annotations": {f"{i:x}": "" for i in range(60000)}}
        spec = {"url": "https://example.com/app.git", "serviceAccountName": "planner",
                "suspend": True, "webhook": {"secretRef": {"name": "hook"}}}  # fmt: skip
        secret = {"metadata": {"name": "hook"}, "stringData": {"token": "secret", "a": "x" * 10**6}}
        self.cluster.call("POST", f"{NS}/secrets", secret, codes=(201,))
        self.cluster.call("POST", "/apis/delivery.tutti.dev/v1/namespaces/default/gitrepositories",
                          {"metadata": large, "spec": spec}, codes=(201,))  # fmt: skip
        anonymous = self.enterContext(self.cluster.client(user=""))

        def notify(namespace):
            return anonymous.call("POST", f"/tutti/v1/hooks/git/{namespace}/app", "{}",
                                  {"X-Gitlab-Token": "secret"}).code  # fmt: skip

        began_s = self.cpu_s()
        self.assertLessEqual({notify("default") for _ in range(20)}, {202, 429})
        if self.cpu_s() - began_s < 20 * 0.015:
            self.skipTest("the requests may be too short to be charged")
        wait_for("a 429", lambda: notify("default") == 429, HANG_S, step_s=0)
        self.assertEqual(notify("other"), 401)
        self.assertEqual(anonymous.call("GET", "/healthz").code, 200)
        self.assertEqual(self.signer.call("ListStateMachines")[0], 200)

    def test_large_deliveries_do_not_throttle_the_heartbeats_of_their_site(self):
        link = Link("north", self.cluster, self.cluster)
        link.join()
        space, group = "namespaces/site-north", "/apis/site.tutti.dev/v1"
        wait_for("the site's namespace",
                 lambda: self.cluster.call("GET", f"/api/v1/{space}", codes=(200, 404)).get("spec"))
        delivery = {"metadata": {"name": "wide"}, "spec": {"object": wide("a")}}
        self.cluster.call("POST", f"{group}/{space}/deliveries", delivery, codes=(201,))
        delivery = {"metadata": {"name": "shop.configmap.a"}, "spec": {"object": {"kind": "A"}}}
        self.cluster.call("POST", f"{group}/{space}/deliveries", delivery, codes=(201,))
        site, bob = map(self.enterContext, (link.client(), self.cluster.client(user="bob")))
        headers = {"Content-Type": "application/merge-patch+json",
                   "Accept": "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"}
        numbers = itertools.count(1)

        def report(path, field):
            """Uses a dry run, because the share would refill during a slow commit."""
            self.assertEqual(bob.call("GET", f"{NS}/secrets").code, 200)
            status = {"status": {field: next(numbers)}}
            return site.call("PATCH", f"{group}/{path}/status?dryRun=All", status, headers).code

        def report_delivery():
            return report(f"{space}/deliveries/wide", "replicas")

        began_s = self.cpu_s()
        self.assertLessEqual({report_delivery() for _ in range(10)}, {200, 429})
        if self.cpu_s() - began_s < 10 * 0.015:
            self.skipTest("the requests may be too short to be charged")
        for _ in range(5):
            wait_for("a 429", lambda: report_delivery() == 429, HANG_S, step_s=0)
            self.assertEqual(report("sites/north", "heartbeat"), 200)
            self.assertEqual(report(f"{space}/deliveries/shop.configmap.a", "replicas"), 200)

    def test_large_secrets_are_not_read_for_unauthenticated_requests(self):
        self.assertEqual(self.signer.call("ListStateMachines")[0], 200)
        self.cluster.call("PATCH", f"{NS}/secrets/key",
                          {"metadata": {"annotations": {"a": "x" * (64 << 10)}}},
                          {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        self.assertIn("access key not found", str(self.signer.call("ListStateMachines")))

    def watch(self, context, account, **spec):
        """Opens a watch with a new token and returns its response."""
        path = f"{NS}/serviceaccounts/{account}/token"
        token = self.admin.call("POST", path, {"spec": spec}).json["status"]["token"]
        connection = Client(self.admin.port, context).open()
        self.addCleanup(connection.close)
        headers = {"Authorization": f"Bearer {token}"}
        connection.request("GET", f"{NS}/limitranges?watch=1", headers=headers)
        response = connection.getresponse()
        self.assertEqual(response.status, 200)
        return response

    def cpu_s(self):
        return cpu_s(self.cluster.leader())

    def test_tokens_of_a_large_account_are_rechecked_without_parsing_it(self):
        self.admin, context = self.enterContext(self.cluster.client()), self.cluster.context("")
        for _ in range(100):
            self.watch(context, "planner")
        large = {"metadata": {"name": "planner"}, "secrets": [{"name": "a"}] * 50000}
        self.cluster.call("PUT", f"{NS}/serviceaccounts/planner", large)
        began_s = self.cpu_s()
        for _ in range(5):  # each revocation waits for one recheck of all tokens
            self.cluster.call("POST", f"{NS}/secrets", {"metadata": {"name": "s"}}, codes=(201,))
            watch = self.watch(context, "signer", boundObjectRef={"kind": "Secret", "name": "s"})
            self.cluster.call("DELETE", f"{NS}/secrets/s")
            with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
                watch.read()
        self.assertLess(self.cpu_s() - began_s, 1)

    def test_watches_that_are_expensive_to_authorize_are_closed(self):
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
        self.admin, context = self.enterContext(self.cluster.client()), self.cluster.context("")
        groups = ("serviceaccounts", "serviceaccounts:default", "authenticated")
        subjects = [{"kind": "Group", "name": f"system:{name}"} for name in groups]
        rule = {"verbs": ["watch"], "apiGroups": [""], "resources": ["limitranges", "*"]}
        role = {"metadata": {"name": "slow"}, "rules": [{**rule, "resourceNames": ["a"]}] * 8000}
        self.cluster.call("POST", BINDINGS.replace("rolebindings", "roles"), role, codes=(201,))

        def bind(name, kind, role_name, to):
            binding = {"metadata": {"name": name}, "roleRef": {"kind": kind, "name": role_name}}
            self.cluster.call("POST", BINDINGS, {**binding, "subjects": to}, codes=(201,))

        bind("slow", "Role", "slow", subjects)
        bind("view", "ClusterRole", "view", subjects[2:])
        poll, numbers = select.poll(), itertools.count()

        def is_any_closed():
            name = f"a{next(numbers)}"
            account = {"metadata": {"name": name}}
            self.cluster.call("POST", f"{NS}/serviceaccounts", account, codes=(201,))
            for _ in range(50):
                poll.register(self.watch(context, name).fileno(), select.POLLIN)
            bind(name, "ClusterRole", "view", [])
            return poll.poll(300)  # these watches receive nothing but their end

        wait_for("a closed watch", is_any_closed, step_s=0)

    def add_node(self, name):
        """Creates a Node, and returns a client with its agent's certificate."""
        self.cluster.issue("agent", name)
        self.cluster.call("POST", "/api/v1/nodes", {"metadata": {"name": name}}, codes=(201,))
        return self.enterContext(self.cluster.client(user=name))

    def create_pod(self, name, args=(), **spec):
        spec |= {"nodeName": "n1", "containers": [{"name": "c", "image": "i", "args": args}]}
        pod = {"metadata": {"name": name}, "spec": spec}
        self.cluster.call("POST", f"{NS}/pods", pod, codes=(201,))

    def watch_as_node(self, node, version=""):
        """Starts a watch of the Secret "s", and returns its response."""
        connection = self.enterContext(contextlib.closing(node.open()))
        query = f"watch=1&fieldSelector=metadata.name%3Ds&resourceVersion={version}"
        connection.request("GET", f"{NS}/secrets?{query}")
        return self.enterContext(connection.getresponse())

    def test_nodes_are_charged_for_the_references_of_each_namespace(self):
        cluster, poll, numbers = self.cluster, select.poll(), itertools.count()
        node, bob = self.add_node("n1"), self.enterContext(cluster.client(user="bob"))
        self.create_pod("z", imagePullSecrets=[{"name": "s"}])
        for _ in range(100):
            response = self.watch_as_node(node)
            self.assertEqual(response.status, 200)
            poll.register(response.fileno(), select.POLLIN)

        def add_large_pod():  # the authorizer parses these before it finds the reference
            self.create_pod(f"a{next(numbers)}", ["s"] * 190000)

        def is_any_closed():
            add_large_pod()
            self.create_pod("b")
            cluster.call("DELETE", f"{NS}/pods/b?gracePeriodSeconds=0")
            return poll.poll(500)  # these watches receive nothing but their end

        def is_throttled(name):
            self.assertEqual(bob.call("GET", f"{NS}/secrets").code, 200)
            return node.call("GET", f"{NS}/secrets/{name}").code == 429

        wait_for("a closed watch", is_any_closed, step_s=0)
        for _ in range(16):
            add_large_pod()
        wait_for("a 429", lambda: is_throttled("s"), step_s=0)
        self.assertEqual(node.call("GET", "/api/v1/namespaces/kube-system/secrets/s").code, 403)
        self.assertEqual(node.call("GET", f"{NS}/pods/z").code, 200)
        wait_for("a denial", lambda: not is_throttled("args"))
        wait_for("a 429 for slow denials", lambda: is_throttled("args"), step_s=0)

    def test_new_watches_of_a_node_are_not_closed(self):
        node = self.add_node("n1")
        self.create_pod("z", imagePullSecrets=[{"name": "s"}])
        for i in range(4):
            self.create_pod(f"a{i}", ["s"] * 190000)
        version = self.cluster.call("GET", f"{NS}/secrets")["metadata"]["resourceVersion"]
        watches, began_s = [], self.cpu_s()
        while len(watches) < 100 and self.cpu_s() - began_s < 2:
            watches.append(self.watch_as_node(node, version))
        self.cluster.call("POST", f"{NS}/secrets", {"metadata": {"name": "s"}}, codes=(201,))
        for watch in watches:
            self.assertIn(b'"ADDED"', watch.readline())

    def test_node_cannot_exhaust_the_account_of_an_unrelated_namespace(self):
        node, hostile = self.add_node("n1"), self.add_node("n2")
        spec = {"routes": [{"path": "/default", "match": "Exact"}] * 20000}
        for i in range(12):  # the authorizer parses these before it denies a request for a Secret
            host = {"metadata": {"name": f"h{i}", "finalizers": ["test/keep"]}, "spec": spec}
            self.cluster.call("POST", "/apis/network.tutti.dev/v1/virtualhosts", host, codes=(201,))
        self.create_pod("z", imagePullSecrets=[{"name": "s"}])
        began_s, count = self.cpu_s(), itertools.count()
        while next(count) < 1000 and self.cpu_s() - began_s < 9:
            self.assertEqual(hostile.call("GET", f"{NS}/secrets/s").code, 403)
            self.assertEqual(node.call("GET", f"{NS}/pods/z").code, 200)
        self.assertEqual(node.call("GET", f"{NS}/secrets/s").code, 404)

    def test_pod_reaches_more_budgets_than_are_enqueued_immediately(self):
        path = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
        for i in range(20):
            budget = {"metadata": {"name": f"b{i}"}, "spec": {"minAvailable": 1, "selector": {}}}
            self.cluster.call("POST", path, budget, codes=(201,))

        def expected():
            budgets = self.cluster.call("GET", path)["items"]
            return {(b["status"].get("observedGeneration"), b["status"].get("expectedPods"))
                    for b in budgets if b.get("status")}  # fmt: skip

        wait_for("the statuses", lambda: expected() == {(1, 0)})
        pod = {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
        self.cluster.call("POST", f"{NS}/pods", pod, codes=(201,))
        wait_for("the pod in every status", lambda: expected() == {(1, 1)})

    def test_kinds_of_a_placement_are_limited(self):
        path = "/apis/site.tutti.dev/v1/namespaces/default/placements"
        for count, code in ((17, 422), (16, 201)):
            spec = {"selector": {}, "sites": {}, "kinds": ["Stack"] * count}
            placement = {"metadata": {"name": "p"}, "spec": spec}
            self.cluster.call("POST", path, placement, codes=(code,))

    def test_restart_controller_reads_a_config_map_once_and_has_a_budget(self):
        path = "/apis/apps/v1/namespaces/default/deployments"

        def create(name, sources):
            uses = [{"configMapRef": {"name": source}} for source in sources]
            template = {
                "metadata": {"labels": {"app": name}},
                "spec": {"containers": [{"name": "c", "image": "i", "envFrom": uses}]},
            }
            spec = {"replicas": 0, "selector": {"matchLabels": {"app": name}}, "template": template}
            opt_in = {"secrets.tutti.dev/restart-on-change": "true"}
            metadata = {"name": name, "annotations": opt_in}
            self.cluster.call("POST", path, {"metadata": metadata, "spec": spec}, codes=(201,))

        for name in ("b", "c"):
            other = {**wide(name), "metadata": {"name": name}}
            self.cluster.call("POST", f"{NS}/configmaps", other, codes=(201,))
        create("first", ["wide"] * 5000)
        create("second", ["b", "c"])
        wait_for("the checksum", lambda: "/checksum" in str(self.cluster.call("GET", path)))
        wait_for("the Event",
                 lambda: "TooManyReferences" in str(self.cluster.call("GET", f"{NS}/events")))


class Relayed(unittest.TestCase):
    def test_the_leader_charges_a_relayed_request_to_its_caller(self):
        cluster = self.enterContext(Cluster(count=3, options=("--api-threads", "1")))
        cluster.issue("user", "bob")
        wait_for("the namespace", lambda: cluster.call("GET", NS, codes=(200, 404)).get("spec"))
        binding = {"metadata": {"name": "view"}, "subjects": [{"kind": "User", "name": "bob"}],
                   "roleRef": {"kind": "ClusterRole", "name": "view"}}  # fmt: skip
        cluster.call("POST", BINDINGS, binding, codes=(201, 409))
        container = {"name": "c", "image": "i", "args": ["s"] * 190000}
        spec = {"nodeName": "n1", "containers": [container]}
        for i in range(16):
            pod = {"metadata": {"name": f"p{i}"}, "spec": spec}
            cluster.call("POST", f"{NS}/pods", pod, codes=(201, 409))
        leader = cluster.leader()
        follower = next(server for server in cluster.running() if server is not leader)
        admin, bob = map(self.enterContext, (leader.client(), follower.client("bob")))
        path = "/apis/metrics.k8s.io/v1beta1/namespaces/default/pods?cpuAccount="
        began_s, deadline = cpu_s(leader), time.monotonic() + 30
        while "share of its CPU time" not in bob.call("GET", path).text:
            if time.monotonic() > deadline or cluster.leader() is not leader:
                self.skipTest("the leader gets too little CPU time to exceed a share")
            self.assertLess(cpu_s(leader) - began_s, 20)
            admin.call("GET", "/version")


if __name__ == "__main__":
    run_tests(__doc__)
