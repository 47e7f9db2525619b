#!/usr/bin/env python3
"""Tests sites: one cluster reports to a hub, using only outbound connections.

The tests share state and run in alphabetical order.

Usage: sites_test.py [--seed N] [--long N] [unittest arguments]
"""
import concurrent.futures
import functools
import json
import os
import re
import shutil
import signal
import subprocess
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from link import READ_TIMEOUT, FakeLink, Link, url
from rotation_test import openssl, shorten

SITES = "/apis/site.tutti.dev/v1/sites"
PLACEMENTS = "/apis/site.tutti.dev/v1/namespaces/shop/placements"
DEPLOYMENTS = "/apis/apps/v1/namespaces/shop/deployments"
MAPS = "/api/v1/namespaces/shop/configmaps"
OURS = "/api/v1/namespaces/ours/configmaps"
BODY = {"metadata": {"name": "a"}}
DAY_S = 86400
MERGE = {"Content-Type": "application/merge-patch+json"}


def deployment(image, *maps):
    """Returns a Deployment with no replicas on the hub."""
    sources = [{"configMapRef": {"name": name}} for name in maps]
    pod = {"containers": [{"name": "web", "image": image, "envFrom": sources}]}
    return {
        "metadata": {"name": "web", "labels": {"app": "web"}},
        "spec": {"replicas": 0, "selector": {"matchLabels": {"app": "web"}},
                 "template": {"metadata": {"labels": {"app": "web"}}, "spec": pod}},
    }  # fmt: skip


class Sites(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.hub = cls.enterClassContext(Cluster(count=1))
        cls.shop = cls.enterClassContext(Cluster(count=1))
        cls.link = Link("shop-7", cls.hub, cls.shop)
        cls.link.join()
        cls.link.start()
        cls.addClassCleanup(cls.link.stop)

    def ready(self):
        for condition in self.site()["status"].get("conditions", []):
            return condition["status"]
        return None

    def site(self):
        return self.hub.call("GET", f"{SITES}/shop-7")

    def test_a_site_that_joined_sends_heartbeats(self):
        wait_for("a heartbeat arrives", lambda: self.ready() == "True")
        status = self.site()["status"]
        self.assertEqual(status.get("nodes", 0), 0)
        self.assertIn("lastHeartbeatTime", status)
        self.assertEqual(set(status["free"]), {"cpu", "memory"})
        self.assertIn("shop-7", self.hub.ctl("get", "sites"))

    def test_a_site_comes_back_after_nearly_two_months(self):
        """The site went offline when its certificate was due for renewal, after 30 of 90 days."""
        wait_for("the site agent starts", lambda: "site agent started" in self.link.log())
        self.link.stop()
        shorten(self.hub, "site", "shop-7", "clientAuth", begins=-88 * DAY_S, life=2 * DAY_S,
                pki=self.link.pki)  # fmt: skip
        ca = f"{self.link.pki}/ca.crt"  # same key, but not the hub's current CA certificate
        openssl("x509", "-in", f"{self.hub.pki}/ca.crt", "-signkey", f"{self.hub.pki}/ca.key",
                "-days", "99", "-out", ca)  # fmt: skip
        self.link.start()
        wait_for("the certificate is renewed", lambda: "was renewed" in self.link.log())
        with open(ca, encoding="ascii") as file:
            self.assertEqual(file.read().count("BEGIN CERTIFICATE"), 2, "the hub's new CA")
        self.assertEqual(self.link.call("GET", f"{SITES}/shop-7").code, 200)
        end = openssl("x509", "-noout", "-checkend", str(89 * DAY_S), "-in",
                      f"{self.link.pki}/shop-7.crt")  # fmt: skip
        self.assertIn("will not expire", end)

    def test_a_token_is_valid_once_and_only_for_its_name(self):
        token = f"{self.shop.dir}/token"
        out = f"{self.shop.dir}/again"
        for name in ("shop-7", "shop-8"):
            with self.assertRaisesRegex(RuntimeError, "invalid token: unknown, expired"):
                self.shop.ctl("site", "join", "--server", url(self.hub), "--name", name,
                              "--token-file", token, "--out", out,
                              "--certificate-only")  # fmt: skip

    def test_a_site_sees_nothing_but_itself(self):
        self.hub.call("POST", SITES, {"metadata": {"name": "other"}}, codes=(201,))
        group = "/apis/site.tutti.dev/v1"
        for path in (f"{SITES}/shop-7", f"{group}/namespaces/site-shop-7/deliveries"):
            self.assertEqual(self.link.call("GET", path).code, 200, path)
        for path in (f"{SITES}/other", SITES, f"{group}/namespaces/site-other/deliveries",
                     f"{group}/deliveries", "/api/v1/secrets", "/api/v1/nodes"):  # fmt: skip
            self.assertEqual(self.link.call("GET", path).code, 403, path)

    def test_hub_reads_the_site_within_its_permissions(self):
        """Hub users are `site:HUB/NAME` at the site and have no permissions by default."""
        maps = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/configmaps"
        refused = self.link.proxy("GET", maps)
        self.assertEqual(refused.code, 403)
        self.assertIn('User "site:tutti-test/admin" cannot list', refused.json["message"])

        self.link.grant_hub_users()
        only = {"metadata": {"name": "of-the-shop", "annotations": {"site.tutti.dev/site": "x"}}}
        path = "/api/v1/namespaces/default/configmaps"
        self.shop.call("POST", path, only, codes=(201,))
        wait_for("the hub has read access", lambda: self.hub_get(maps).code == 200)
        names = [item["metadata"]["name"] for item in self.link.proxy("GET", maps).json["items"]]
        self.assertIn("of-the-shop", names)
        self.assertEqual(self.link.proxy("GET", maps.replace("configmaps", "secrets")).code, 403)
        vault = self.link.proxy("GET", f"{SITES}/shop-7/proxy/v1/auth/token/lookup-self")
        self.assertEqual(vault.code, 403, "the Vault API would act as the site agent")
        self.shop.issue("user", "site")
        self.assertEqual(self.impersonate("site:tutti-test/alice"), 200)
        self.assertEqual(self.impersonate("site:tutti-test/mallory"), 403)
        self.assertEqual(self.impersonate("admin"), 403)
        with self.hub.client() as client:
            odd = client.call("GET", maps, headers={"Accept": "text/caf\u00e9"})
            self.assertIn("printable ASCII", odd.json["message"], "rejected by the hub")
        self.assertEqual(self.link.call("GET", maps).code, 403, "sites cannot use the proxy")

        table = self.link.hub_ctl("get", "configmaps", "-n", "default", "--sites", "shop-7")
        self.assertRegex(table, r"(?m)^SITE +NAME")
        self.assertRegex(table, r"(?m)^shop-7 +of-the-shop ")
        words = ("get", "configmaps", "-n", "default", "--sites", "shop-7")
        found = json.loads(self.link.hub_ctl(*words, "-o", "json"))["items"][0]["metadata"]
        self.assertEqual(found["annotations"]["site.tutti.dev/site"], "shop-7")
        self.assertNotIn('"x"', self.link.hub_ctl(*words, "-o", "json"), "a forged annotation")
        self.assertIn("shop-7 configmap/of-the-shop", self.link.hub_ctl(*words, "-o", "name"))
        self.follow_table(words, path)
        with self.assertRaisesRegex(RuntimeError, "site absent is unavailable: .*not found"):
            self.link.hub_ctl("get", "configmaps", "-n", "default", "--sites", "shop-7,absent")

        kubeconfig = f"{self.hub.dir}/shop-7.kubeconfig"
        self.hub.ctl("kubeconfig", "--site", "shop-7", "-o", kubeconfig)
        self.assertIn("of-the-shop", self.link.hub_ctl("get", "cm", "--kubeconfig", kubeconfig))
        with self.assertRaisesRegex(RuntimeError, "cannot delete resource .*configmaps"):
            self.link.hub_ctl("delete", "cm/of-the-shop", "--kubeconfig", kubeconfig)
        if shutil.which("kubectl"):
            _, output = self.kubectl("get", "cm", "of-the-shop", space="default")
            self.assertRegex(output, r"(?m)^of-the-shop ")

        self.link.process.send_signal(signal.SIGSTOP)
        timeouts = [self.hub_get(maps) for _ in range(3)]  # then the agent is considered dead
        self.assertEqual([response.code for response in timeouts], [504] * 3)
        self.assertEqual(self.hub_get(maps).code, 503)
        self.link.process.send_signal(signal.SIGCONT)
        wait_for("the site agent reconnects", lambda: self.hub_get(maps).code == 200)

    def kubectl(self, *words, manifest=None, space="ours"):
        """Runs kubectl against the site as the hub's administrator. Returns (exit code, output)."""
        kubeconfig = f"{self.hub.dir}/lead.kubeconfig"
        if not os.path.exists(kubeconfig):
            self.hub.ctl("kubeconfig", "--site", "shop-7", "-o", kubeconfig)

        def attempt():
            done = subprocess.run(["kubectl", "--kubeconfig", kubeconfig, "-n", space, *words],
                                  input=json.dumps(manifest) if manifest else None, text=True,
                                  capture_output=True, timeout=HANG_S)  # fmt: skip
            is_late = done.returncode != 0 and READ_TIMEOUT.search(done.stderr)
            return None if is_late else (done.returncode, done.stdout + done.stderr)

        return wait_for(f"the site responds to kubectl {words}", attempt)

    @unittest.skipUnless(shutil.which("kubectl"), "needs kubectl")
    def test_kubectl_changes_the_site_within_its_permissions(self):
        self.link.grant_hub_users()
        self.shop.call("POST", "/api/v1/namespaces", {"metadata": {"name": "ours"}}, codes=(201,))
        conf = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "conf"}}
        apply = ("apply", "-f", "-")
        wait_for("the hub has read access", lambda: self.kubectl("get", "cm")[0] == 0)
        code, output = self.kubectl("create", "-f", "-", manifest=conf)
        self.assertEqual(code, 1, output)
        self.assertIn('User "site:tutti-test/admin" cannot create resource "configmaps"', output)
        hint = re.search("tuttictl (why --can site:.*)", output)
        self.assertRegex(self.shop.ctl(*hint[1].split()), "kubectl create rolebinding .* -n ours")

        self.grant(self.shop, "edit", {"kind": "Group", "name": "site:tutti-test"}, "ours")
        web = {**deployment("web:1"), "apiVersion": "apps/v1", "kind": "Deployment"}
        for words, manifest, response in (
            (apply, conf, "conf created"),
            (apply, {**conf, "data": {"a": "1"}}, "conf configured"),
            ((*apply, "--server-side", "--force-conflicts"), {**conf, "data": {"a": "2"}},
             "conf serverside-applied"),
            (("replace", "-f", "-"), {**conf, "data": {"a": "3"}}, "conf replaced"),
            (apply, web, "web created"),
            (("scale", "deploy/web", "--replicas=2"), None, "web scaled"),
            (("patch", "deploy/web", "--type=json", "-p",
              '[{"op": "add", "path": "/spec/paused", "value": true}]'), None, "web patched"),
            (("patch", "deploy/web", "-p", '{"spec": {"minReadySeconds": 7}}'), None, "patched"),
            (("label", "deploy/web", "by=hub"), None, "web labeled"),
        ):  # fmt: skip
            code, output = self.kubectl(*words, manifest=manifest)
            self.assertEqual((code, response in output), (0, True), f"{words}: {output}")
        live = self.at_shop("/apis/apps/v1/namespaces/ours/deployments/web")
        expected = {"replicas": 2, "paused": True, "minReadySeconds": 7}
        self.assertEqual(live["spec"], live["spec"] | expected)
        self.assertEqual(live["metadata"]["labels"]["by"], "hub")
        self.assertEqual(self.at_shop(f"{OURS}/conf")["data"], {"a": "3"})
        code, output = self.kubectl("delete", "deploy/web", "cm/conf", "--ignore-not-found")
        self.assertEqual(code, 0, output)
        self.assertIsNone(self.at_shop("/apis/apps/v1/namespaces/ours/deployments/web"))
        self.assertIsNone(self.at_shop(f"{OURS}/conf"))
        self.assertRegex(self.link.log(), '"user":"site:tutti-test/admin","method":"DELETE"')
        own = f"{SITES}/shop-7/proxy/tutti/v1/certificates/renew"
        response = self.link.proxy("POST", own, BODY)
        self.assertEqual(response.code, 403, "it would renew the site agent's certificate")
        self.assertIn("without impersonation", response.json["message"])
        self.check_quota_rejection(conf)
        self.check_unknown_outcome()

    def check_unknown_outcome(self):
        """Checks that a site's 503 becomes 504: the write may have happened, so no retry is safe.
        """
        idle = {"metadata": {"name": "idle"}, "spec": {"ports": [{"port": 80}]}}
        services = "/api/v1/namespaces/ours/services"
        self.shop.call("POST", services, idle, codes=(201,))
        response = self.link.proxy("POST", f"{SITES}/shop-7/proxy{services}/idle/proxy/", BODY)
        self.assertEqual((response.code, response.headers["Retry-After"]), (504, None),
                         response.text)
        self.assertRegex(response.json["message"],
                         "may or may not have been applied .*no endpoints")

    def create_quota(self, space, hard):
        """Creates a quota at the site, waits until its usage is known, and returns its path."""
        quotas = f"/api/v1/namespaces/{space}/resourcequotas"
        quota = {"metadata": {"name": "small"}, "spec": {"hard": hard}}
        self.shop.call("POST", quotas, quota, codes=(201,))
        path = f"{quotas}/small"
        wait_for("the quota has usage", lambda: self.at_shop(path).get("status", {}).get("used"))
        return path

    def check_quota_rejection(self, conf):
        """Checks that a 403 caused by a quota does not suggest granting a permission."""
        self.create_quota("ours", {"count/configmaps": "0"})
        code, output = self.kubectl("create", "-f", "-", manifest=conf)
        self.assertEqual(code, 1, output)
        self.assertIn("exceeded quota", output)
        self.assertNotIn("why --can", output)

    @staticmethod
    def grant(cluster, role, subject, space=None):
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        where = f"namespaces/{space}/rolebindings" if space else "clusterrolebindings"
        binding = {"metadata": {"name": role}, "subjects": [subject],
                   "roleRef": {"kind": "ClusterRole", "name": role}}  # fmt: skip
        cluster.call("POST", f"{rbac}/{where}", binding, codes=(201,))

    def test_writes_need_more_than_read_permission_on_the_hub(self):
        """The hub authorizes each method with its own verb, regardless of the site's permissions.
        """
        rules = [{"verbs": ["get"], "apiGroups": ["site.tutti.dev"], "resources": ["sites/proxy"]}]
        self.hub.issue("user", "bob")
        self.hub.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterroles",
                       {"metadata": {"name": "readers"}, "rules": rules}, codes=(201,))  # fmt: skip
        self.grant(self.hub, "readers", {"kind": "User", "name": "bob"})
        path = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/configmaps"
        with self.hub.client(user="bob") as client:
            for method, verb in (("POST", "create"), ("PUT", "update"), ("PATCH", "patch"),
                                 ("DELETE", "delete")):  # fmt: skip
                response = client.call(method, path, {})
                self.assert_forbidden(response, f'"bob" cannot {verb} resource')
                session = {"Connection": "Upgrade", "Upgrade": "websocket"}
                response = client.call(method, path, headers=session)
                self.assert_forbidden(response, '"bob" cannot create')

    def assert_forbidden(self, response, words):
        self.assertEqual(response.code, 403)
        self.assertIn(words, response.json["message"])

    def test_a_change_is_applied_once_or_reported_as_unknown(self):
        """A fake site agent disconnects before and after it has fetched a write."""
        with FakeLink("odd", self.hub, self.shop) as link:
            path = f"{SITES}/odd/proxy/api/v1/namespaces/default/configmaps"
            with concurrent.futures.ThreadPoolExecutor(12) as pool:
                submit = functools.partial(pool.submit, self.hub_post, path)
                link.open("")
                self.assertEqual(self.hub_post(path).code, 405, "older agents only read")

                link.open("?changes")
                waiting = submit()
                next_request = link.next_request()
                self.assertEqual(next_request["size"], len(json.dumps(BODY)))
                self.assertGreater(next_request["id"], 1 << 32, "IDs must not be reused")
                link.close()
                response = waiting.result()
                self.assertEqual((response.code, response.headers["Retry-After"]), (503, "1"))

                link.open("?changes")
                response = self.hub_post(path)
                self.assertEqual((response.code, response.headers["Retry-After"]), (503, "1"))
                self.assertIn("did not fetch the write", response.json["message"])

                link.open("?changes")
                waiting, body = link.fetch_write(submit)
                self.assertEqual(json.loads(body), BODY)
                link.close()
                response = waiting.result()
                self.assertEqual((response.code, response.headers["Retry-After"]), (504, None))
                self.assertIn("may or may not have been applied", response.json["message"])

                link.open("?changes")
                waiting = [link.fetch_write(submit)[0] for _ in range(8)]
                response = self.hub_post(path)
                self.assertEqual(response.code, 429, "the limit is per user")
                self.assertIn("processing 8 of your writes", response.json["message"])
                link.close()
                self.assertEqual({one.result().code for one in waiting}, {504})

    def test_one_user_cannot_use_all_proxy_slots(self):
        """One user gets at most half of the slots for pending reads and for watches."""
        target = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/configmaps"
        self.hub.issue("user", "alice")
        bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
        alice = {"metadata": {"name": "all"}, "subjects": [{"kind": "User", "name": "alice"}],
                 "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}}  # fmt: skip
        self.hub.call("POST", bindings, alice, codes=(201,))
        self.addCleanup(self.hub.call, "DELETE", f"{bindings}/all")
        with FakeLink("slow", self.hub, self.shop) as link:
            path = target.replace("shop-7", "slow") + "?watch=true"
            with concurrent.futures.ThreadPoolExecutor(12) as pool:
                link.open("?changes")
                waiting = [pool.submit(self.hub_get, path) for _ in range(8)]
                for _ in waiting:
                    link.next_request()
                response = self.hub_get(path)
                self.assertEqual(response.code, 429, response.text)
                self.assertIn("of your requests are waiting", response.json["message"])
                waiting.append(pool.submit(self.hub_get, path, "alice"))
                self.assertEqual(link.next_request()["user"], "alice")
                link.close()
                self.assertEqual({one.result().code for one in waiting}, {503})

        self.link.grant_hub_users()
        wait_for("the hub has read access", lambda: self.hub_get(target).code == 200)
        followed = [self.follow(target, "admin") for _ in range(17)]
        self.assertEqual([next(events) for events in followed], [200] * 16 + [429])
        alice = self.follow(target, "alice")
        self.assertEqual(next(alice), 200)
        for events in (*followed, alice):
            events.close()

    def hub_post(self, path):
        with self.hub.pooled_client() as client:
            return client.call("POST", path, BODY)

    def test_lists_of_large_objects_are_paginated(self):
        """A response from a site is limited to 2 MiB."""
        self.link.grant_hub_users()
        self.shop.call("POST", "/api/v1/namespaces", {"metadata": {"name": "heavy"}}, codes=(201,))
        for i in range(5):
            large = {"metadata": {"name": f"m{i}"}, "data": {"text": "x" * 1000000}}
            self.shop.call("POST", "/api/v1/namespaces/heavy/configmaps", large, codes=(201,))
        path = f"{SITES}/shop-7/proxy/api/v1/namespaces/heavy/configmaps"
        wait_for("the CA is listed", lambda: self.hub_get(f"{path}/kube-root-ca.crt").code == 200)
        self.assertEqual(self.link.proxy("GET", path).code, 413)
        words = ("get", "configmaps", "-n", "heavy", "--sites", "shop-7", "-o", "json")
        names = {one["metadata"]["name"] for one in json.loads(self.link.hub_ctl(*words))["items"]}
        self.assertEqual(names, {"kube-root-ca.crt", *(f"m{i}" for i in range(5))})
        output = self.link.hub_ctl("describe", "configmaps", "-n", "heavy", "--site", "shop-7")
        self.assertEqual(re.findall(r"(?m)^Name: +(m\d)$", output), [f"m{i}" for i in range(5)])
        for i in range(5):
            event = {"metadata": {"annotations": {"a": "x" * 250000}},
                     "involvedObject": {"kind": "ConfigMap", "name": f"m{i}",
                                        "namespace": "heavy"},
                     "message": f"event {i}"}  # fmt: skip
            for half in "ab":
                event["metadata"]["name"] = f"e{i}{half}"
                self.shop.call("POST", "/api/v1/namespaces/heavy/events", event, codes=(201,))
        self.assertEqual(self.link.proxy("GET", path.replace("configmaps", "events")).code, 413)
        output = self.link.hub_ctl("events", "-n", "heavy", "--site", "shop-7")
        self.assertEqual(len(re.findall(r"event \d", output)), 10, output)

    def test_a_log_is_streamed(self):
        """A log may exceed the size and time limits of a response. Uses a fake site agent."""
        log = "/api/v1/namespaces/default/pods/web/log"
        with (FakeLink("logs", self.hub, self.shop) as link,
              concurrent.futures.ThreadPoolExecutor(1) as pool):  # fmt: skip
            link.open("?changes")
            waiting = pool.submit(self.hub_get, f"{SITES}/logs/proxy{log}?tailLines=9")
            next_request = link.next_request()
            self.assertEqual(next_request["path"], f"{log}?tailLines=9")
            self.assertTrue(next_request.get("stream"), next_request)
            link.close()
            self.assertEqual(waiting.result().code, 503)

    def follow_table(self, words, path):
        """Checks that `get -w` lists existing objects and then new ones."""
        command = [f"{self.hub.build}/tuttictl", "--kubeconfig",
                   f"{self.hub.dir}/admin.kubeconfig", *words, "-w"]  # fmt: skip

        def start():  # the command exits without output if its list takes more than a second
            process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
            self.addCleanup(process.communicate)
            self.addCleanup(process.kill)
            return (process, line) if (line := process.stdout.readline()) else None

        process, heading = wait_for("the site is listed", start)
        self.assertRegex(heading, r"^SITE +NAME")
        self.assertRegex(process.stdout.readline(), r"^shop-7 +kube-root-ca.crt ")
        self.assertRegex(process.stdout.readline(), r"^shop-7 +of-the-shop ")
        self.shop.call("POST", path, {"metadata": {"name": "of-today"}}, codes=(201,))
        self.assertRegex(process.stdout.readline(), r"^shop-7 +of-today ")
        self.link.stop()
        self.shop.call("POST", path, {"metadata": {"name": "of-tonight"}}, codes=(201,))
        self.link.start()
        self.assertRegex(process.stdout.readline(), r"^shop-7 +of-tonight ", "the watch resumes")
        there = f"{SITES}/shop-7/proxy{path}"
        wait_for("the site agent reconnects", lambda: self.hub_get(there).code == 200)

    def hub_get(self, path, user="admin"):
        with self.hub.pooled_client(user=user) as client:
            return client.call("GET", path)

    def impersonate(self, name):
        """Returns the status that the example's agent user gets when impersonating `name`."""
        who = {"Impersonate-User": name, "Impersonate-Group": "site:tutti-test"}
        with self.shop.client(user="site") as client:
            return client.call("GET", "/api/v1/namespaces/default/configmaps", headers=who).code

    def follow(self, path, user):
        """Yields the HTTP status of a watch, then each event's object name until it closes."""
        with self.hub.client(user=user) as client:
            connection = client.open()
            try:
                connection.request("GET", f"{path}?watch=true")
                response = connection.getresponse()
                yield response.status
                while line := response.readline():
                    yield json.loads(line)["object"]["metadata"]["name"]
            finally:
                connection.close()

    def test_watches_end_when_permission_is_revoked(self):
        """Applies to permissions on both the hub and the site."""
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        maps = "/api/v1/namespaces/followed/configmaps"
        proxied = f"{SITES}/shop-7/proxy{maps}"
        rules = [{"verbs": ["get"], "apiGroups": ["site.tutti.dev"], "resources": ["sites/proxy"]}]
        target = {"metadata": {"name": "reader"}, "subjects": [{"kind": "User", "name": "alice"}],
                "roleRef": {"kind": "ClusterRole", "name": "reader"}}  # fmt: skip
        space = {"metadata": {"name": "followed"}}
        self.link.grant_hub_users()
        self.hub.issue("user", "alice")
        self.hub.call("POST", f"{rbac}/clusterroles", {**target, "rules": rules}, codes=(201,))
        self.shop.call("POST", "/api/v1/namespaces", space, codes=(201,))
        wait_for("the CA is published", lambda: self.at_shop(f"{maps}/kube-root-ca.crt"))
        for cluster, binding in ((self.hub, "reader"), (self.shop, "visitors-view")):
            self.hub.call("POST", f"{rbac}/clusterrolebindings", target, codes=(201, 409))
            wait_for("alice has access", lambda: self.hub_get(proxied, "alice").code == 200)
            events = self.follow(proxied, "alice")
            self.assertEqual(next(events), 200, "it begins though nothing changes")
            self.shop.call("POST", maps, {"metadata": {"name": binding}}, codes=(201,))
            while next(events) != binding:
                pass
            cluster.call("DELETE", f"{rbac}/clusterrolebindings/{binding}")
            self.assertEqual(list(events), [])

    def test_watches_of_large_objects_lose_nothing(self):
        maps = "/api/v1/namespaces/large/configmaps"
        proxied = f"{SITES}/shop-7/proxy{maps}"
        names = {f"m{i:02}" for i in range(24)}
        self.link.grant_hub_users()
        self.shop.call("POST", "/api/v1/namespaces", {"metadata": {"name": "large"}}, codes=(201,))
        for name in names:
            large = {"metadata": {"name": name}, "data": {"text": "x" * 500000}}
            self.shop.call("POST", maps, large, codes=(201,))
        wait_for("the hub has read access", lambda: self.hub_get(f"{proxied}/m00").code == 200)
        events = self.follow(proxied, "admin")
        self.assertEqual(next(events), 200)
        while names:
            names.discard(next(events))
        events.close()

    def test_sessions_need_more_than_read_permission(self):
        """A session counts as a write on the hub and at the site, even if it starts with GET."""
        session = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/pods/x/exec?command=sh"
        upgrade = {"Connection": "Upgrade", "Upgrade": "websocket"}
        self.link.grant_hub_users()
        self.hub.issue("user", "alice")
        for user, words in (("alice", "cannot create resource .*sites/proxy"),
                            ("admin", "admin.* cannot create resource .*pods/exec")):  # fmt: skip
            response = self.link.proxy("GET", session, headers=upgrade, user=user)
            self.assertEqual(response.code, 403, response.text)
            self.assertRegex(response.json["message"], words)
        output = [json.loads(line) for line in self.link.log().splitlines() if "a session" in line]
        self.assertEqual({(one["user"], one["path"], one["status"]) for one in output},
                         {("site:tutti-test/admin", session.split("?")[0].partition("/proxy")[2],
                           403)})  # fmt: skip
        with self.hub.client() as client:
            odd = client.call("GET", session, headers={**upgrade, "Upgrade": "h2c"})
            self.assertIn("sessions must use", odd.json["message"], "rejected by the hub")

    def at_shop(self, path):
        """Returns the object at the site, or None."""
        found = self.shop.call("GET", path, codes=(200, 404))
        return found if found.get("kind") != "Status" else None

    def test_placed_objects_survive_a_partition_and_then_converge(self):
        space = {"metadata": {"name": "shop"}}
        for cluster in (self.hub, self.shop):
            cluster.call("POST", "/api/v1/namespaces", space, codes=(201,))
        own = {"metadata": {"name": "own"}, "data": {"a": "1"}}
        self.shop.call("POST", MAPS, own, codes=(201,))
        for name in ("conf", "own"):
            desired = {"metadata": {"name": name}, "data": {"a": "2"}}
            self.hub.call("POST", MAPS, desired, codes=(201,))
        self.hub.call("POST", DEPLOYMENTS, deployment("web:1", "conf", "own"), codes=(201,))
        desired = {"selector": {}, "sites": {}, "replicas": 2, "local": ["spec.paused"]}
        placement = {"metadata": {"name": "all"}, "spec": desired}
        self.hub.call("POST", PLACEMENTS, placement, codes=(201,))
        web = wait_for("the shop has it", lambda: self.at_shop(f"{DEPLOYMENTS}/web"))
        self.assertEqual(web["spec"]["replicas"], 2)
        wait_for("its ConfigMap is placed", lambda: self.at_shop(f"{MAPS}/conf"))
        wait_for("the map is settled", lambda: self.is_settled("shop.configmaps.conf"))
        self.assertFalse(self.is_settled("shop.deployments.web"), "it has no nodes for its pods")
        with self.shop.client() as client:
            label = {"metadata": {"labels": {"local": "yes"}}}
            output = client.call("PATCH", f"{MAPS}/conf", label, MERGE).headers["Warning"]
            self.assertIn("conf was placed here by another cluster", output)
            scale = {"spec": {"replicas": 7}}
            for method, path, body in (("PATCH", "web/scale", scale), ("DELETE", "web", None)):
                path = f"{DEPLOYMENTS}/{path}?dryRun=All"
                output = client.call(method, path, body, MERGE if body else None)
                warning = output.headers["Warning"] or ""
                self.assertIn("web was placed here by another cluster", warning)
        for value in ("3", "4"):
            self.hub.call("PATCH", f"{MAPS}/conf", {"data": {"a": value}}, MERGE)
            wait_for("the map follows", lambda: self.at_shop(f"{MAPS}/conf")["data"]["a"] == value)
        labels = self.at_shop(f"{MAPS}/conf")["metadata"]["labels"]
        self.assertEqual(labels.get("local"), "yes", "the site's change is kept")

        self.cut_off()
        own = self.at_shop(f"{MAPS}/own")
        self.assertEqual(own["data"], {"a": "1"}, "the site's own object is unchanged")

        self.hub.call("PUT", f"{DEPLOYMENTS}/web", deployment("web:2", "conf"))
        now = wait_for("the shop follows", lambda: self.has_image("web:2"))
        self.assertEqual(now["metadata"]["uid"], web["metadata"]["uid"])
        self.assertEqual(now["metadata"]["labels"]["local"], "yes", "the site's label is kept")
        self.assertTrue(now["spec"]["paused"], "fields listed in `local` are kept")

        self.hub.call("DELETE", f"{PLACEMENTS}/all")
        wait_for("it is withdrawn", lambda: not self.at_shop(f"{DEPLOYMENTS}/web"))
        wait_for("its ConfigMap is removed", lambda: not self.at_shop(f"{MAPS}/conf"))
        self.assertIsNotNone(self.at_shop(f"{MAPS}/own"))

    def test_other_kinds_are_placed_with_their_references(self):
        """A StatefulSet with its Service, a Stack, a StateMachine with its Function."""
        space = {"metadata": {"name": "mixed"}}
        for cluster in (self.hub, self.shop):
            cluster.call("POST", "/api/v1/namespaces", space, codes=(201,))
        called = "arn:aws:lambda:us-east-1:1:function:Charge_Card"
        task = {"Type": "Task", "Resource": called, "End": True}
        states = {"StartAt": "a", "States": {"a": task}}
        pod = {"metadata": {"labels": {"a": "b"}},
               "spec": {"containers": [{"name": "db", "image": "db:1"}]}}  # fmt: skip
        made = {"kind": "ConfigMap", "apiVersion": "v1", "data": {"by": "the stack"}}
        objects = {
            "/api/v1/namespaces/mixed/services/db": {
                "clusterIP": "None", "ports": [{"port": 5432}]},
            "/apis/apps/v1/namespaces/mixed/statefulsets/db": {
                "serviceName": "db", "selector": {"matchLabels": {"a": "b"}}, "template": pod},
            "/apis/infra.tutti.dev/v1/namespaces/mixed/stacks/net": {
                "resources": [{"name": "made", "object": made}]},
            "/apis/workflow.tutti.dev/v1/namespaces/mixed/statemachines/flow": {
                "definition": json.dumps(states)},
            "/apis/workflow.tutti.dev/v1/namespaces/mixed/functions/charge-card": {
                "endpoint": "https://functions.example.com"},
        }  # fmt: skip
        for path, spec in objects.items():
            collection, _, name = path.rpartition("/")
            self.hub.call("POST", collection, {"metadata": {"name": name}, "spec": spec},
                           codes=(201,))  # fmt: skip
        desired = {"selector": {}, "sites": {}, "kinds": ["StatefulSet", "Stack", "StateMachine"]}
        self.hub.call("POST", PLACEMENTS.replace("shop", "mixed"),
                       {"metadata": {"name": "all"}, "spec": desired}, codes=(201,))  # fmt: skip
        for path in (*objects, "/api/v1/namespaces/mixed/configmaps/made"):
            wait_for(f"the shop has {path}", functools.partial(self.at_shop, path))
        for delivery in ("mixed.stacks.net", "mixed.statemachines.flow", "mixed.services.db"):
            wait_for(f"{delivery} is settled", functools.partial(self.is_settled, delivery))

    def is_settled(self, delivery):
        path = "/apis/site.tutti.dev/v1/namespaces/site-shop-7/deliveries"
        return self.hub.call("GET", f"{path}/{delivery}")["status"].get("settled", False)

    def begin(self, space, spec, *names):
        """Creates a namespace in both clusters, with the named Deployments and a Placement."""
        for cluster in (self.hub, self.shop):
            cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": space}}, codes=(201,))
        for name in names:
            work = deployment("web:1")
            work["metadata"]["name"] = name
            self.hub.call("POST", DEPLOYMENTS.replace("shop", space), work, codes=(201,))
        placement = {"metadata": {"name": "all"}, "spec": {"selector": {}, "sites": {}, **spec}}
        self.hub.call("POST", PLACEMENTS.replace("shop", space), placement, codes=(201,))

    def change(self, space, spec):
        path = f"{PLACEMENTS.replace('shop', space)}/all"
        return self.hub.call("PATCH", path, {"spec": spec}, MERGE)["metadata"]["generation"]

    def placement_message(self, space, generation, text):
        """Returns the Placement's message if it is for `generation` and contains `text`, else "".
        """
        found = self.hub.call("GET", f"{PLACEMENTS.replace('shop', space)}/all")["status"]
        message = found.get("conditions", [{"message": ""}])[0]["message"]
        return message if found.get("observedGeneration") == generation and text in message else ""

    def test_a_wave_waits_for_the_pods_of_the_one_before(self):
        """The site has no nodes, so its wave is ready only once it has no replicas."""
        later = "/apis/site.tutti.dev/v1/namespaces/site-later/deliveries"
        first = {"metadata": {"labels": {"canary": "yes"}}}
        self.hub.call("PATCH", f"{SITES}/shop-7", first, MERGE)
        self.hub.call("POST", SITES, {"metadata": {"name": "later"}}, codes=(201,))
        self.begin("waves", {"siteNames": ["later", "shop-7"], "replicas": 1, "waves": [
            {"sites": {"matchLabels": {"canary": "yes"}}}]}, "web")  # fmt: skip
        web = f"{DEPLOYMENTS.replace('shop', 'waves')}/web"
        wait_for("the first wave has it", lambda: self.at_shop(web))
        wait_for("its pod is missed", lambda: self.is_applied("waves.deployments.web"))
        # re-evaluated with the site's report
        generation = self.change("waves", {"kinds": ["Deployment"]})
        wait_for("it is reconciled", lambda: self.placement_message("waves", generation, "later"))
        self.assertEqual(self.hub.call("GET", later)["items"], [])
        self.change("waves", {"replicas": 0})
        wait_for("the next wave begins", lambda: self.hub.call("GET", later)["items"])

    def test_mass_change_waits_for_confirmation(self):
        """The Placement's status reports the hold and the command that confirms it."""
        names = [f"web-{i}" for i in range(11)]
        path = DEPLOYMENTS.replace("shop", "mass")

        def marked():
            """Returns the `new` annotation of each pod template at the site."""
            pods = [one["spec"]["template"] for one in self.shop.call("GET", path)["items"]]
            return [pod["metadata"].get("annotations", {}).get("new") for pod in pods]

        self.begin("mass", {"siteNames": ["shop-7"]}, *names)
        wait_for("the shop has them", lambda: marked() == [None] * len(names))
        new = {"template": {"metadata": {"annotations": {"new": "yes"}}}}
        generation = self.change("mass", {"overrides": [{"sites": {}, "spec": new}]})
        command = "tuttictl site confirm"
        output = wait_for("it is held", lambda: self.placement_message("mass", generation, command))
        self.assertIn("11 of 11 workloads at shop-7", output)
        self.assertEqual(marked(), [None] * len(names))
        self.hub.ctl(*output.partition("tuttictl ")[2].split())
        wait_for("the shop follows", lambda: marked() == ["yes"] * len(names))

    def is_applied(self, delivery):
        path = "/apis/site.tutti.dev/v1/namespaces/site-shop-7/deliveries"
        status = self.hub.call("GET", f"{path}/{delivery}")["status"]
        return status.get("state") == "Applied" and "reportedTime" in status

    def test_workload_blocked_by_quota_is_reported(self):
        """The site's quota allows the Deployment but no pods."""
        self.begin("tight", {"siteNames": ["shop-7"]})
        quota = self.create_quota("tight", {"pods": "0"})
        generation = self.change("tight", {"replicas": 1})
        work = deployment("web:1")
        self.hub.call("POST", DEPLOYMENTS.replace("shop", "tight"), work, codes=(201,))
        wait_for("a quota error",
                 lambda: self.placement_message("tight", generation, "exceeded quota"))
        self.shop.call("DELETE", quota)
        lagging = "has pods that are not ready"  # the site has no nodes
        wait_for("the error clears", lambda: self.placement_message("tight", generation, lagging))

    def test_placing_needs_the_place_permission(self):
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        spec = {"selector": {}, "sites": {"matchLabels": {"kind": "none"}}}
        stack = {"kind": "Placement", "apiVersion": "site.tutti.dev/v1", "spec": spec,
                 "metadata": {"name": "named-by-others"}}  # fmt: skip
        bodies = {
            "/apis/site.tutti.dev/v1/namespaces/default/placements": {"spec": spec},
            "/apis/infra.tutti.dev/v1/namespaces/default/stacks": {
                "spec": {"resources": [{"name": "all", "object": stack}]}},
        }  # fmt: skip
        rules = [{"verbs": ["*"], "apiGroups": ["site.tutti.dev"], "resources": ["placements"]},
                 {"verbs": ["*"], "apiGroups": ["infra.tutti.dev"], "resources": ["stacks"]},
                 {"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"]}]  # fmt: skip
        role = {"metadata": {"name": "placer"}, "rules": rules}
        self.hub.issue("user", "eve")
        self.hub.call("POST", f"{rbac}/clusterroles", role, codes=(201,))
        binding = {"metadata": {"name": "placer"}, "subjects": [{"kind": "User", "name": "eve"}],
                   "roleRef": {"kind": "ClusterRole", "name": "placer"}}  # fmt: skip
        self.hub.call("POST", f"{rbac}/clusterrolebindings", binding, codes=(201,))

        def results(*names):
            """Returns eve's result for each body when it names these sites."""
            spec.pop("siteNames", None)
            if names:
                spec["siteNames"] = names
            with self.hub.client(user="eve") as client:
                given = [client.call("POST", path, {"metadata": {"generateName": "eve-"}, **body})
                         for path, body in bodies.items()]  # fmt: skip
            return [response.code if response.code == 201 else response.json["message"].partition(
                "needs permission to place on ")[2] for response in given]  # fmt: skip

        all_sites = ("all sites.site.tutti.dev, or must list permitted sites in spec.siteNames",)
        self.assertEqual(results(), [*all_sites * 2])
        rule = {"verbs": ["place"], "apiGroups": ["site.tutti.dev"], "resources": ["sites"]}
        rules.append({**rule, "resourceNames": ["east", "west"]})
        self.hub.call("PUT", f"{rbac}/clusterroles/placer", role)
        named = {**stack, "spec": {**spec, "siteNames": ["east"]}}
        self.hub.call("POST", "/apis/site.tutti.dev/v1/namespaces/default/placements", named,
                       codes=(201,))  # fmt: skip
        self.assertEqual(results(), [*all_sites * 2], "a Stack could drop siteNames")
        self.assertEqual(results("east", "west"), [201, 201])
        self.assertEqual(results("north", "east", "south"),
                         ["sites.site.tutti.dev north south"] * 2)
        self.assertEqual(results(), [*all_sites * 2], "labels may choose others")
        self.check_no_removal_from_other_sites(spec, stack)
        rules[-1] = rule
        self.hub.call("PUT", f"{rbac}/clusterroles/placer", role)
        self.assertEqual(results(), [201, 201])

    def check_no_removal_from_other_sites(self, spec, placed):
        """Checks that eve, who may place at east and west, cannot remove work from other sites."""
        placements = "/apis/site.tutti.dev/v1/namespaces/default/placements"
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        mine = {"spec": {"siteNames": ["east"]}}
        with self.hub.client(user="eve") as eve:
            for name, names, code in (("all", [], 403), ("north", ["north", "east"], 403),
                                      ("west", ["west"], 200)):  # fmt: skip
                body = {"metadata": {"name": name}, "spec": {**spec, "siteNames": names}}
                self.hub.call("POST", placements, body, codes=(201,))
                written = {**placed, "metadata": {"name": name}, "spec": {**spec, **mine["spec"]}}
                stack = {"metadata": {"generateName": "eve-"},
                         "spec": {"resources": [{"name": "all", "object": written}]}}  # fmt: skip
                response = eve.call("POST", stacks, stack)
                self.assertEqual(response.code, 201 if code == 200 else code, response.json)
                owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"}
                owned = {"metadata": {"ownerReferences": [owner]}}
                if code == 403:
                    response = eve.call("PATCH", f"{placements}/{name}", owned, MERGE)
                    self.assertEqual(response.code, code, "garbage collection would delete it")
                    field = f"fieldSelector=metadata.name%3D{name}"
                    self.assertEqual(eve.call("DELETE", f"{placements}?{field}").code, code)
                response = eve.call("PATCH", f"{placements}/{name}", mine, MERGE)
                self.assertEqual(response.code, code, response.json)
                response = eve.call("DELETE", f"{placements}/{name}")
                self.assertEqual(response.code, code, response.json)

    def has_image(self, image):
        web = self.at_shop(f"{DEPLOYMENTS}/web")
        return web if web["spec"]["template"]["spec"]["containers"][0]["image"] == image else None

    def cut_off(self):
        """Pauses the hub, changes an object at the site, and restarts the site agent."""
        self.hub.servers["s1"].pause()
        runs = self.link.log().count("site agent started")
        patch = {"metadata": {"labels": {"local": "yes"}}, "spec": {"paused": True}}
        self.shop.call("PATCH", f"{DEPLOYMENTS}/web", patch, MERGE)
        self.link.stop()
        self.link.start()
        wait_for("the agent restarts", lambda: self.link.log().count("site agent started") > runs)
        self.assertIsNotNone(self.at_shop(f"{DEPLOYMENTS}/web"))
        self.hub.servers["s1"].resume()

    def test_when_revoked_a_site_is_rejected_until_invited_again(self):
        self.hub.ctl("pki", "revoke", "site/shop-7")

        def is_refused():
            try:
                return self.link.call("GET", f"{SITES}/shop-7").code in (401, 403)
            except OSError:
                return True

        wait_for("the site is rejected", is_refused, 5)
        path = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/configmaps"
        wait_for("nothing is changed there", lambda: self.hub_post(path).code == 503, 5)
        self.link.join()
        wait_for("the site is let in", lambda: not is_refused(), 5)


if __name__ == "__main__":
    run_tests(__doc__)
