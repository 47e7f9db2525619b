#!/usr/bin/env python3
"""Sites: one cluster reports to another, and only outbound connections connect them.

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

from cluster import Cluster, run_tests, wait_for
from link import FakeLink, Link, url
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
    """Of no pods at home."""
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
        cls.home = cls.enterClassContext(Cluster(count=1))
        cls.shop = cls.enterClassContext(Cluster(count=1))
        cls.link = Link("shop-7", cls.home, cls.shop)
        cls.link.join()
        cls.link.start()
        cls.addClassCleanup(cls.link.stop)

    def ready(self):
        for condition in self.site()["status"].get("conditions", []):
            return condition["status"]
        return None

    def site(self):
        return self.home.call("GET", f"{SITES}/shop-7")

    def test_a_site_that_joined_is_heard(self):
        wait_for("the site is heard", lambda: self.ready() == "True")
        status = self.site()["status"]
        self.assertEqual(status.get("nodes", 0), 0)
        self.assertIn("lastHeartbeatTime", status)
        self.assertEqual(set(status["free"]), {"cpu", "memory"})
        self.assertIn("shop-7", self.home.ctl("get", "sites"))

    def test_a_site_comes_back_after_nearly_two_months(self):
        """It was cut off when its certificate was to be renewed: after a third of its 90 days."""
        wait_for("the link runs", lambda: "the link runs" in self.link.log())
        self.link.stop()
        shorten(self.home, "site", "shop-7", "clientAuth", begins=-88 * DAY_S, life=2 * DAY_S,
                pki=self.link.pki)  # fmt: skip
        ca = f"{self.link.pki}/ca.crt"  # the same key's, but not what home has by now
        openssl("x509", "-in", f"{self.home.pki}/ca.crt", "-signkey", f"{self.home.pki}/ca.key",
                "-days", "99", "-out", ca)  # fmt: skip
        self.link.start()
        wait_for("the certificate is renewed", lambda: "was renewed" in self.link.log())
        with open(ca, encoding="ascii") as file:
            self.assertEqual(file.read().count("BEGIN CERTIFICATE"), 2, "home's new authority")
        self.assertEqual(self.link.call("GET", f"{SITES}/shop-7").code, 200)
        end = openssl("x509", "-noout", "-checkend", str(89 * DAY_S), "-in",
                      f"{self.link.pki}/shop-7.crt")  # fmt: skip
        self.assertIn("will not expire", end)

    def test_a_token_counts_once_and_for_its_name(self):
        token = f"{self.shop.dir}/token"
        out = f"{self.shop.dir}/again"
        for name in ("shop-7", "shop-8"):
            with self.assertRaisesRegex(RuntimeError, "the token does not count"):
                self.shop.ctl("site", "join", "--server", url(self.home), "--name", name,
                              "--token-file", token, "--out", out)  # fmt: skip

    def test_a_site_sees_nothing_but_itself(self):
        self.home.call("POST", SITES, {"metadata": {"name": "other"}}, codes=(201,))
        group = "/apis/site.tutti.dev/v1"
        for path in (f"{SITES}/shop-7", f"{group}/namespaces/site-shop-7/deliveries"):
            self.assertEqual(self.link.call("GET", path).code, 200, path)
        for path in (f"{SITES}/other", SITES, f"{group}/namespaces/site-other/deliveries",
                     f"{group}/deliveries", "/api/v1/secrets", "/api/v1/nodes"):  # fmt: skip
            self.assertEqual(self.link.call("GET", path).code, 403, path)

    def test_home_looks_into_the_site_as_far_as_that_lets_it(self):
        """Its people are `site:HOME/NAME` there, and have no rights of their own."""
        maps = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/configmaps"
        wait_for("the link is there", lambda: self.ask_home(maps).code != 503)
        refused = self.ask_home(maps)
        self.assertEqual(refused.code, 403)
        self.assertIn('User "site:tutti-test/admin" cannot list', refused.json["message"])

        self.link.let_in()
        only = {"metadata": {"name": "of-the-shop"}}
        path = "/api/v1/namespaces/default/configmaps"
        self.shop.call("POST", path, only, codes=(201,))
        wait_for("home may look", lambda: self.ask_home(maps).code == 200)
        names = [item["metadata"]["name"] for item in self.ask_home(maps).json["items"]]
        self.assertIn("of-the-shop", names)
        self.assertEqual(self.ask_home(maps.replace("configmaps", "secrets")).code, 403)
        self.shop.issue("user", "site")
        self.assertEqual(self.as_visitor("site:tutti-test/alice"), 200)
        self.assertEqual(self.as_visitor("site:tutti-test/mallory"), 403)
        self.assertEqual(self.as_visitor("admin"), 403)
        with self.home.client() as client:
            odd = client.call("GET", maps, headers={"Accept": "text/caf\u00e9"})
            self.assertIn("printable ASCII", odd.json["message"], "else the site is silent")
        self.assertEqual(self.link.call("GET", maps).code, 403, "a site looks into no site")

        table = self.home.ctl("get", "configmaps", "-n", "default", "--sites", "shop-7")
        self.assertRegex(table, r"(?m)^SITE +NAME")
        self.assertRegex(table, r"(?m)^shop-7 +of-the-shop ")
        words = ("get", "configmaps", "-n", "default", "--sites", "shop-7")
        found = json.loads(self.home.ctl(*words, "-o", "json"))["items"][0]["metadata"]
        self.assertEqual(found["annotations"]["site.tutti.dev/site"], "shop-7")
        self.assertIn("shop-7 configmap/of-the-shop", self.home.ctl(*words, "-o", "name"))
        self.follow_table(words, path)
        with self.assertRaisesRegex(RuntimeError, "nobody is missing: .*not found"):
            self.home.ctl("get", "configmaps", "-n", "default", "--sites", "shop-7,nobody")

        lead = f"{self.home.dir}/shop-7.kubeconfig"
        self.home.ctl("kubeconfig", "--site", "shop-7", "-o", lead)
        self.assertIn("of-the-shop", self.home.ctl("get", "cm", "--kubeconfig", lead))
        with self.assertRaisesRegex(RuntimeError, "cannot delete resource .*configmaps"):
            self.home.ctl("delete", "cm/of-the-shop", "--kubeconfig", lead)
        if shutil.which("kubectl"):
            told = subprocess.run(["kubectl", "--kubeconfig", lead, "get", "cm", "of-the-shop"],
                                  capture_output=True, text=True, timeout=20)  # fmt: skip
            self.assertRegex(told.stdout, r"(?m)^of-the-shop ", told.stderr)

        self.link.process.send_signal(signal.SIGSTOP)
        silent = [self.ask_home(maps) for _ in range(3)]  # then it is taken for dead
        self.assertEqual([answer.code for answer in silent], [504] * 3)
        self.assertEqual(self.ask_home(maps).code, 503)
        self.link.process.send_signal(signal.SIGCONT)
        wait_for("the link is back", lambda: self.ask_home(maps).code == 200)

    def kubectl(self, *words, manifest=None):
        """With the site's kubeconfig, as home's administrator: the exit code, and what it says."""
        lead = f"{self.home.dir}/lead.kubeconfig"
        if not os.path.exists(lead):
            self.home.ctl("kubeconfig", "--site", "shop-7", "-o", lead)
        done = subprocess.run(["kubectl", "--kubeconfig", lead, "-n", "ours", *words],
                              input=json.dumps(manifest) if manifest else None, text=True,
                              capture_output=True, timeout=60)  # fmt: skip
        return done.returncode, done.stdout + done.stderr

    @unittest.skipUnless(shutil.which("kubectl"), "needs kubectl")
    def test_kubectl_changes_the_site_as_far_as_that_lets_it(self):
        self.link.let_in()
        self.shop.call("POST", "/api/v1/namespaces", {"metadata": {"name": "ours"}}, codes=(201,))
        conf = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "conf"}}
        apply = ("apply", "-f", "-")
        wait_for("home may look", lambda: self.kubectl("get", "cm")[0] == 0)
        code, told = self.kubectl("create", "-f", "-", manifest=conf)
        self.assertEqual(code, 1, told)
        self.assertIn('User "site:tutti-test/admin" cannot create resource "configmaps"', told)
        advice = re.search("tuttictl (why --can site:.*)", told)
        self.assertRegex(self.shop.ctl(*advice[1].split()), "kubectl create rolebinding .* -n ours")

        self.grant(self.shop, "edit", {"kind": "Group", "name": "site:tutti-test"}, "ours")
        web = {**deployment("web:1"), "apiVersion": "apps/v1", "kind": "Deployment"}
        for words, manifest, answer in (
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
            (("label", "deploy/web", "by=home"), None, "web labeled"),
        ):  # fmt: skip
            code, told = self.kubectl(*words, manifest=manifest)
            self.assertEqual((code, answer in told), (0, True), f"{words}: {told}")
        live = self.at_shop("/apis/apps/v1/namespaces/ours/deployments/web")
        wanted = {"replicas": 2, "paused": True, "minReadySeconds": 7}
        self.assertEqual(live["spec"], live["spec"] | wanted)
        self.assertEqual(live["metadata"]["labels"]["by"], "home")
        self.assertEqual(self.at_shop(f"{OURS}/conf")["data"], {"a": "3"})
        self.assertEqual(self.kubectl("delete", "deploy/web", "cm/conf")[0], 0)
        self.assertIsNone(self.at_shop(f"{OURS}/conf"))
        self.assertRegex(self.link.log(), '"user":"site:tutti-test/admin","method":"DELETE"')
        own = f"{SITES}/shop-7/proxy/tutti/v1/certificates/renew"
        answer = self.post_home(own)
        self.assertEqual(answer.code, 403, "it would be one of the link's user")
        self.assertIn("impersonate nobody", answer.json["message"])
        self.refuse_what_the_shop_has_no_room_for(conf)
        self.leave_open_what_the_shop_leaves_open()

    def leave_open_what_the_shop_leaves_open(self):
        """Its 503 may come from behind a change: clients would repeat that."""
        idle = {"metadata": {"name": "idle"}, "spec": {"ports": [{"port": 80}]}}
        services = "/api/v1/namespaces/ours/services"
        self.shop.call("POST", services, idle, codes=(201,))
        answer = self.post_home(f"{SITES}/shop-7/proxy{services}/idle/proxy/")
        self.assertEqual((answer.code, answer.headers["Retry-After"]), (504, None), answer.text)
        self.assertRegex(answer.json["message"], "may or may not have been made .*no endpoints")

    def refuse_what_the_shop_has_no_room_for(self, conf):
        """A 403, too, but no right would help."""
        quota = {"metadata": {"name": "small"}, "spec": {"hard": {"count/configmaps": "0"}}}
        self.shop.call("POST", "/api/v1/namespaces/ours/resourcequotas", quota, codes=(201,))
        code, told = self.kubectl("create", "-f", "-", manifest=conf)
        self.assertEqual(code, 1, told)
        self.assertIn("exceeded quota", told)
        self.assertNotIn("why --can", told)

    @staticmethod
    def grant(cluster, role, subject, space=None):
        rights = "/apis/rbac.authorization.k8s.io/v1"
        where = f"namespaces/{space}/rolebindings" if space else "clusterrolebindings"
        binding = {"metadata": {"name": role}, "subjects": [subject],
                   "roleRef": {"kind": "ClusterRole", "name": role}}  # fmt: skip
        cluster.call("POST", f"{rights}/{where}", binding, codes=(201,))

    def test_who_may_look_from_home_may_not_change(self):
        """Each method has its own verb there, whatever the site would say."""
        rules = [{"verbs": ["get"], "apiGroups": ["site.tutti.dev"], "resources": ["sites/proxy"]}]
        self.home.issue("user", "bob")
        self.home.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterroles",
                       {"metadata": {"name": "lookers"}, "rules": rules}, codes=(201,))  # fmt: skip
        self.grant(self.home, "lookers", {"kind": "User", "name": "bob"})
        path = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/configmaps"
        with self.home.client(user="bob") as client:
            for method, verb in (("POST", "create"), ("PUT", "update"), ("PATCH", "patch"),
                                 ("DELETE", "delete")):  # fmt: skip
                self.refuse(client.call(method, path, {}), f'"bob" cannot {verb} resource')
                session = {"Connection": "Upgrade", "Upgrade": "websocket"}
                self.refuse(client.call(method, path, headers=session), '"bob" cannot create')

    def refuse(self, answer, words):
        self.assertEqual(answer.code, 403)
        self.assertIn(words, answer.json["message"])

    def test_a_change_is_made_once_or_said_to_be_unclear(self):
        """The test is the link of a site, and breaks it off before and after it took a change."""
        with FakeLink("odd", self.home, self.shop) as link:
            path = f"{SITES}/odd/proxy/api/v1/namespaces/default/configmaps"
            with concurrent.futures.ThreadPoolExecutor(12) as pool:
                link.open("")
                self.assertEqual(self.post_home(path).code, 405, "an old link would only read")

                link.open("?changes")
                waiting = pool.submit(self.post_home, path)
                question = link.question()
                self.assertEqual(question["size"], len(json.dumps(BODY)))
                self.assertGreater(question["id"], 1 << 32, "a late answer finds no other question")
                link.close()
                answer = waiting.result()
                self.assertEqual((answer.code, answer.headers["Retry-After"]), (503, "1"))

                link.open("?changes")
                answer = self.post_home(path)
                self.assertEqual((answer.code, answer.headers["Retry-After"]), (503, "1"))
                self.assertIn("did not take the change", answer.json["message"])

                link.open("?changes")
                waiting = pool.submit(self.post_home, path)
                self.assertEqual(json.loads(link.take(link.question())), BODY)
                link.close()
                answer = waiting.result()
                self.assertEqual((answer.code, answer.headers["Retry-After"]), (504, None))
                self.assertIn("may or may not have been made", answer.json["message"])

                link.open("?changes")
                waiting = [pool.submit(self.post_home, path) for _ in range(8)]
                for _ in waiting:
                    link.take(link.question())
                answer = self.post_home(path)
                self.assertEqual(answer.code, 429, "one user leaves room for others")
                self.assertIn("changes of yours", answer.json["message"])
                link.close()
                self.assertEqual({one.result().code for one in waiting}, {504})

    def test_one_user_leaves_others_room_to_look(self):
        """Looks that wait, and what is followed: half of the places at most."""
        look = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/configmaps"
        self.home.issue("user", "alice")
        bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
        alice = {"metadata": {"name": "all"}, "subjects": [{"kind": "User", "name": "alice"}],
                 "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}}  # fmt: skip
        self.home.call("POST", bindings, alice, codes=(201,))
        self.addCleanup(self.home.call, "DELETE", f"{bindings}/all")
        with FakeLink("slow", self.home, self.shop) as link:
            path = look.replace("shop-7", "slow") + "?watch=true"
            with concurrent.futures.ThreadPoolExecutor(12) as pool:
                link.open("?changes")
                waiting = [pool.submit(self.ask_home, path) for _ in range(8)]
                for _ in waiting:
                    link.question()
                answer = self.ask_home(path)
                self.assertEqual(answer.code, 429, answer.text)
                self.assertIn("requests of yours", answer.json["message"])
                waiting.append(pool.submit(self.ask_home, path, "alice"))
                self.assertEqual(link.question()["user"], "alice")
                link.close()
                self.assertEqual({one.result().code for one in waiting}, {503})

        self.link.let_in()
        wait_for("home may look", lambda: self.ask_home(look).code == 200)
        followed = [self.follow(look, "admin") for _ in range(17)]
        self.assertEqual([next(events) for events in followed], [200] * 16 + [429])
        alice = self.follow(look, "alice")
        self.assertEqual(next(alice), 200)
        for events in (*followed, alice):
            events.close()

    def post_home(self, path):
        with self.home.client() as client:
            return client.call("POST", path, BODY)

    def test_lists_of_large_objects_come_in_pages_that_fit(self):
        """An answer of a site has up to 2 MiB."""
        self.link.let_in()
        self.shop.call("POST", "/api/v1/namespaces", {"metadata": {"name": "heavy"}}, codes=(201,))
        for i in range(5):
            large = {"metadata": {"name": f"m{i}"}, "data": {"text": "x" * 1000000}}
            self.shop.call("POST", "/api/v1/namespaces/heavy/configmaps", large, codes=(201,))
        path = f"{SITES}/shop-7/proxy/api/v1/namespaces/heavy/configmaps"
        wait_for("home may look", lambda: self.ask_home(f"{path}/m0").code == 200)
        self.assertEqual(self.ask_home(path).code, 413)
        words = ("get", "configmaps", "-n", "heavy", "--sites", "shop-7", "-o", "json")
        names = {item["metadata"]["name"] for item in json.loads(self.home.ctl(*words))["items"]}
        self.assertEqual(names, {"kube-root-ca.crt", *(f"m{i}" for i in range(5))})
        told = self.home.ctl("describe", "configmaps", "-n", "heavy", "--site", "shop-7")
        self.assertEqual(re.findall(r"(?m)^Name: +(m\d)$", told), [f"m{i}" for i in range(5)])
        for i in range(5):
            event = {"metadata": {"annotations": {"a": "x" * 250000}},
                     "involvedObject": {"kind": "ConfigMap", "name": f"m{i}",
                                        "namespace": "heavy"},
                     "message": f"event {i}"}  # fmt: skip
            for half in "ab":
                event["metadata"]["name"] = f"e{i}{half}"
                self.shop.call("POST", "/api/v1/namespaces/heavy/events", event, codes=(201,))
        self.assertEqual(self.ask_home(path.replace("configmaps", "events")).code, 413)
        told = self.home.ctl("events", "-n", "heavy", "--site", "shop-7")
        self.assertEqual(len(re.findall(r"event \d", told)), 10, told)

    def test_a_log_comes_as_it_is_read(self):
        """It may be larger than an answer, and take longer than a second; the test is the link."""
        log = "/api/v1/namespaces/default/pods/web/log"
        with (FakeLink("logs", self.home, self.shop) as link,
              concurrent.futures.ThreadPoolExecutor(1) as pool):  # fmt: skip
            link.open("?changes")
            waiting = pool.submit(self.ask_home, f"{SITES}/logs/proxy{log}?tailLines=9")
            question = link.question()
            self.assertEqual(question["path"], f"{log}?tailLines=9")
            self.assertTrue(question.get("stream"), question)
            link.close()
            self.assertEqual(waiting.result().code, 503)

    def follow_table(self, words, path):
        """get -w: what is there, then what comes."""
        command = [f"{self.home.build}/tuttictl", "--kubeconfig",
                   f"{self.home.dir}/admin.kubeconfig", *words, "-w"]  # fmt: skip
        process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        self.assertRegex(process.stdout.readline(), r"^SITE +NAME")
        self.assertRegex(process.stdout.readline(), r"^shop-7 +kube-root-ca.crt ")
        self.assertRegex(process.stdout.readline(), r"^shop-7 +of-the-shop ")
        self.shop.call("POST", path, {"metadata": {"name": "of-today"}}, codes=(201,))
        self.assertRegex(process.stdout.readline(), r"^shop-7 +of-today ")
        self.link.stop()
        self.shop.call("POST", path, {"metadata": {"name": "of-tonight"}}, codes=(201,))
        self.link.start()
        self.assertRegex(process.stdout.readline(), r"^shop-7 +of-tonight ", "it goes on")
        there = f"{SITES}/shop-7/proxy{path}"
        wait_for("the link is back", lambda: self.ask_home(there).code == 200)

    def ask_home(self, path, user="admin"):
        with self.home.client(user=user) as client:
            return client.call("GET", path)

    def as_visitor(self, name):
        """What the link's user of the example gets when it speaks for somebody of home."""
        who = {"Impersonate-User": name, "Impersonate-Group": "site:tutti-test"}
        with self.shop.client(user="site") as client:
            return client.call("GET", "/api/v1/namespaces/default/configmaps", headers=who).code

    def follow(self, path, user):
        """The status of a watch, and the names it tells until it is cut off."""
        with self.home.client(user=user) as client:
            connection = client.open()
            try:
                connection.request("GET", f"{path}?watch=true")
                answer = connection.getresponse()
                yield answer.status
                while line := answer.readline():
                    yield json.loads(line)["object"]["metadata"]["name"]
            finally:
                connection.close()

    def test_watches_end_with_the_right_to_them(self):
        """Be it the one at home or the one at the site."""
        rights = "/apis/rbac.authorization.k8s.io/v1"
        maps = "/api/v1/namespaces/followed/configmaps"
        proxied = f"{SITES}/shop-7/proxy{maps}"
        rules = [{"verbs": ["get"], "apiGroups": ["site.tutti.dev"], "resources": ["sites/proxy"]}]
        look = {"metadata": {"name": "look"}, "subjects": [{"kind": "User", "name": "alice"}],
                "roleRef": {"kind": "ClusterRole", "name": "look"}}  # fmt: skip
        space = {"metadata": {"name": "followed"}}
        self.link.let_in()
        self.home.issue("user", "alice")
        self.home.call("POST", f"{rights}/clusterroles", {**look, "rules": rules}, codes=(201,))
        self.shop.call("POST", "/api/v1/namespaces", space, codes=(201,))
        for cluster, binding in ((self.home, "look"), (self.shop, "visitors-view")):
            self.home.call("POST", f"{rights}/clusterrolebindings", look, codes=(201, 409))
            wait_for("alice may look", lambda: self.ask_home(proxied, "alice").code == 200)
            events = self.follow(proxied, "alice")
            self.assertEqual(next(events), 200, "it begins though nothing changes")
            self.shop.call("POST", maps, {"metadata": {"name": binding}}, codes=(201,))
            while next(events) != binding:
                pass
            cluster.call("DELETE", f"{rights}/clusterrolebindings/{binding}")
            self.assertEqual(list(events), [])

    def test_what_comes_faster_than_the_way_takes_it_comes_whole(self):
        maps = "/api/v1/namespaces/large/configmaps"
        proxied = f"{SITES}/shop-7/proxy{maps}"
        names = {f"m{i:02}" for i in range(24)}
        self.link.let_in()
        self.shop.call("POST", "/api/v1/namespaces", {"metadata": {"name": "large"}}, codes=(201,))
        for name in names:
            large = {"metadata": {"name": name}, "data": {"text": "x" * 500000}}
            self.shop.call("POST", maps, large, codes=(201,))
        wait_for("home may look", lambda: self.ask_home(f"{proxied}/m00").code == 200)
        events = self.follow(proxied, "admin")
        self.assertEqual(next(events), 200)
        while names:
            names.discard(next(events))
        events.close()

    def test_sessions_need_more_than_the_right_to_look(self):
        """A session is an act, at home as at the site; also where it is asked for with GET."""
        session = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/pods/x/exec?command=sh"
        upgrade = {"Connection": "Upgrade", "Upgrade": "websocket"}
        self.link.let_in()
        self.home.issue("user", "alice")
        for user, words in (("alice", "cannot create resource .*sites/proxy"),
                            ("admin", "admin.* cannot create resource .*pods/exec")):  # fmt: skip
            with self.home.client(user=user) as client:
                ask = functools.partial(self.not_503, client, session, upgrade)
                answer = wait_for("the link is there", ask)
                self.assertEqual(answer.code, 403, answer.text)
                self.assertRegex(answer.json["message"], words)
        told = [json.loads(line) for line in self.link.log().splitlines() if "a session" in line]
        self.assertEqual({(one["user"], one["path"], one["status"]) for one in told},
                         {("site:tutti-test/admin", session.split("?")[0].partition("/proxy")[2],
                           403)})  # fmt: skip
        with self.home.client() as client:
            odd = client.call("GET", session, headers={**upgrade, "Upgrade": "h2c"})
            self.assertIn("sessions speak", odd.json["message"], "else the site is silent")

    @staticmethod
    def not_503(client, path, headers):
        answer = client.call("GET", path, headers=headers)
        return answer if answer.code != 503 else None

    def at_shop(self, path):
        """The object there, None when there is none."""
        found = self.shop.call("GET", path, codes=(200, 404))
        return found if found.get("kind") != "Status" else None

    def test_placed_objects_outlive_a_cut_and_follow_afterwards(self):
        space = {"metadata": {"name": "shop"}}
        for cluster in (self.home, self.shop):
            cluster.call("POST", "/api/v1/namespaces", space, codes=(201,))
        own = {"metadata": {"name": "own"}, "data": {"a": "1"}}
        self.shop.call("POST", MAPS, own, codes=(201,))
        for name in ("conf", "own"):
            wish = {"metadata": {"name": name}, "data": {"a": "2"}}
            self.home.call("POST", MAPS, wish, codes=(201,))
        self.home.call("POST", DEPLOYMENTS, deployment("web:1", "conf", "own"), codes=(201,))
        wish = {"selector": {}, "sites": {}, "replicas": 2, "local": ["spec.paused"]}
        placement = {"metadata": {"name": "all"}, "spec": wish}
        self.home.call("POST", PLACEMENTS, placement, codes=(201,))
        web = wait_for("the shop has it", lambda: self.at_shop(f"{DEPLOYMENTS}/web"))
        self.assertEqual(web["spec"]["replicas"], 2)
        wait_for("what it names, too", lambda: self.at_shop(f"{MAPS}/conf"))
        wait_for("the map is settled", lambda: self.is_settled("shop.configmaps.conf"))
        self.assertFalse(self.is_settled("shop.deployments.web"), "it has no nodes for its pods")
        with self.shop.client() as client:
            label = {"metadata": {"labels": {"local": "yes"}}}
            told = client.call("PATCH", f"{MAPS}/conf", label, MERGE).headers["Warning"]
            self.assertIn("another cluster placed conf here", told)
            scale = {"spec": {"replicas": 7}}
            for method, path, body in (("PATCH", "web/scale", scale), ("DELETE", "web", None)):
                path = f"{DEPLOYMENTS}/{path}?dryRun=All"
                told = client.call(method, path, body, MERGE if body else None)
                self.assertIn("another cluster placed web here", told.headers["Warning"] or "")
        for value in ("3", "4"):
            self.home.call("PATCH", f"{MAPS}/conf", {"data": {"a": value}}, MERGE)
            wait_for("the map follows", lambda: self.at_shop(f"{MAPS}/conf")["data"]["a"] == value)
        labels = self.at_shop(f"{MAPS}/conf")["metadata"]["labels"]
        self.assertEqual(labels.get("local"), "yes", "what the site changed meanwhile stays")

        self.cut_off()
        own = self.at_shop(f"{MAPS}/own")
        self.assertEqual(own["data"], {"a": "1"}, "what the site made itself is its own")

        self.home.call("PUT", f"{DEPLOYMENTS}/web", deployment("web:2", "conf"))
        now = wait_for("the shop follows", lambda: self.has_image("web:2"))
        self.assertEqual(now["metadata"]["uid"], web["metadata"]["uid"])
        self.assertEqual(now["metadata"]["labels"]["local"], "yes", "what the site added stays")
        self.assertTrue(now["spec"]["paused"], "so does what home handed over")

        self.home.call("DELETE", f"{PLACEMENTS}/all")
        wait_for("it is withdrawn", lambda: not self.at_shop(f"{DEPLOYMENTS}/web"))
        wait_for("what it named, too", lambda: not self.at_shop(f"{MAPS}/conf"))
        self.assertIsNotNone(self.at_shop(f"{MAPS}/own"))

    def test_other_kinds_are_placed_with_what_they_name(self):
        """A StatefulSet with its Service, a Stack, a StateMachine with its Function."""
        space = {"metadata": {"name": "mixed"}}
        for cluster in (self.home, self.shop):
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
            self.home.call("POST", collection, {"metadata": {"name": name}, "spec": spec},
                           codes=(201,))  # fmt: skip
        wish = {"selector": {}, "sites": {}, "kinds": ["StatefulSet", "Stack", "StateMachine"]}
        self.home.call("POST", PLACEMENTS.replace("shop", "mixed"),
                       {"metadata": {"name": "all"}, "spec": wish}, codes=(201,))  # fmt: skip
        for path in (*objects, "/api/v1/namespaces/mixed/configmaps/made"):
            wait_for(f"the shop has {path}", functools.partial(self.at_shop, path))
        for delivery in ("mixed.stacks.net", "mixed.statemachines.flow", "mixed.services.db"):
            wait_for(f"{delivery} is settled", functools.partial(self.is_settled, delivery))

    def is_settled(self, delivery):
        path = "/apis/site.tutti.dev/v1/namespaces/site-shop-7/deliveries"
        return self.home.call("GET", f"{path}/{delivery}")["status"].get("settled", False)

    def begin(self, space, spec, *names):
        """A namespace of both clusters, with Deployments of these names and a Placement of them."""
        for cluster in (self.home, self.shop):
            cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": space}}, codes=(201,))
        for name in names:
            work = deployment("web:1")
            work["metadata"]["name"] = name
            self.home.call("POST", DEPLOYMENTS.replace("shop", space), work, codes=(201,))
        placement = {"metadata": {"name": "all"}, "spec": {"selector": {}, "sites": {}, **spec}}
        self.home.call("POST", PLACEMENTS.replace("shop", space), placement, codes=(201,))

    def change(self, space, spec):
        path = f"{PLACEMENTS.replace('shop', space)}/all"
        return self.home.call("PATCH", path, {"spec": spec}, MERGE)["metadata"]["generation"]

    def says(self, space, generation, text):
        """What home has decided on this generation of the Placement, if it is that."""
        found = self.home.call("GET", f"{PLACEMENTS.replace('shop', space)}/all")["status"]
        message = found.get("conditions", [{"message": ""}])[0]["message"]
        return message if found.get("observedGeneration") == generation and text in message else ""

    def test_a_wave_waits_for_the_pods_of_the_one_before(self):
        """The shop has no nodes: its pod does not start until none is wanted."""
        later = "/apis/site.tutti.dev/v1/namespaces/site-later/deliveries"
        first = {"metadata": {"labels": {"canary": "yes"}}}
        self.home.call("PATCH", f"{SITES}/shop-7", first, MERGE)
        self.home.call("POST", SITES, {"metadata": {"name": "later"}}, codes=(201,))
        self.begin("waves", {"siteNames": ["later", "shop-7"], "replicas": 1, "waves": [
            {"sites": {"matchLabels": {"canary": "yes"}}}]}, "web")  # fmt: skip
        web = f"{DEPLOYMENTS.replace('shop', 'waves')}/web"
        wait_for("the first wave has it", lambda: self.at_shop(web))
        wait_for("its pod is missed", lambda: self.is_applied("waves.deployments.web"))
        generation = self.change("waves", {"kinds": ["Deployment"]})  # decided with what it said
        wait_for("that is looked at", lambda: self.says("waves", generation, "later"))
        self.assertEqual(self.home.call("GET", later)["items"], [])
        self.change("waves", {"replicas": 0})
        wait_for("the next wave begins", lambda: self.home.call("GET", later)["items"])

    def test_much_at_once_waits_until_somebody_agrees(self):
        """As the Placement says it, and with the command that it names."""
        names = [f"web-{i}" for i in range(11)]
        path = DEPLOYMENTS.replace("shop", "mass")

        def marked():
            """Those of the shop whose pods are the new ones."""
            pods = [one["spec"]["template"] for one in self.shop.call("GET", path)["items"]]
            return [pod["metadata"].get("annotations", {}).get("new") for pod in pods]

        self.begin("mass", {"siteNames": ["shop-7"]}, *names)
        wait_for("the shop has them", lambda: marked() == [None] * len(names))
        new = {"template": {"metadata": {"annotations": {"new": "yes"}}}}
        generation = self.change("mass", {"overrides": [{"sites": {}, "spec": new}]})
        command = "tuttictl site confirm"
        told = wait_for("it is held", lambda: self.says("mass", generation, command))
        self.assertIn("11 of 11 workloads at shop-7", told)
        self.assertEqual(marked(), [None] * len(names))
        self.home.ctl(*told.partition("tuttictl ")[2].split())
        wait_for("the shop follows", lambda: marked() == ["yes"] * len(names))

    def is_applied(self, delivery):
        path = "/apis/site.tutti.dev/v1/namespaces/site-shop-7/deliveries"
        status = self.home.call("GET", f"{path}/{delivery}")["status"]
        return status.get("state") == "Applied" and "reportedTime" in status

    def test_what_the_site_refuses_is_told(self):
        """It has no such namespace, and home does not make one."""
        space = {"metadata": {"name": "nowhere"}}
        self.home.call("POST", "/api/v1/namespaces", space, codes=(201,))
        self.home.call("POST", DEPLOYMENTS.replace("shop", "nowhere"), deployment("web:1"),
                       codes=(201,))  # fmt: skip
        path = PLACEMENTS.replace("shop", "nowhere")
        placement = {"metadata": {"name": "all"}, "spec": {"selector": {}, "sites": {}}}
        self.home.call("POST", path, placement, codes=(201,))

        def is_told():
            for condition in self.home.call("GET", f"{path}/all")["status"].get("conditions", []):
                return 'namespaces "nowhere" not found' in condition["message"]
            return False

        wait_for("the refusal is told", is_told)

    def test_what_keeps_pods_from_being_made_is_told(self):
        """The shop's quota lets it have the Deployment, and no pods."""
        quota = {"metadata": {"name": "none"}, "spec": {"hard": {"pods": "0"}}}
        self.begin("tight", {"siteNames": ["shop-7"]})
        path = "/api/v1/namespaces/tight/resourcequotas"
        self.shop.call("POST", path, quota, codes=(201,))
        generation = self.change("tight", {"replicas": 1})
        work = deployment("web:1")
        self.home.call("POST", DEPLOYMENTS.replace("shop", "tight"), work, codes=(201,))
        wait_for("the quota is told", lambda: self.says("tight", generation, "exceeded quota"))
        self.shop.call("DELETE", f"{path}/none")
        lagging = "has pods that are not ready"  # the shop has no nodes
        wait_for("it is no more", lambda: self.says("tight", generation, lagging))

    def test_placing_needs_its_own_right(self):
        rights = "/apis/rbac.authorization.k8s.io/v1"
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
        self.home.issue("user", "eve")
        self.home.call("POST", f"{rights}/clusterroles", role, codes=(201,))
        binding = {"metadata": {"name": "placer"}, "subjects": [{"kind": "User", "name": "eve"}],
                   "roleRef": {"kind": "ClusterRole", "name": "placer"}}  # fmt: skip
        self.home.call("POST", f"{rights}/clusterrolebindings", binding, codes=(201,))

        def answers(*names):
            """What eve gets for each body that names these sites."""
            spec.pop("siteNames", None)
            if names:
                spec["siteNames"] = names
            with self.home.client(user="eve") as client:
                given = [client.call("POST", path, {"metadata": {"generateName": "eve-"}, **body})
                         for path, body in bodies.items()]  # fmt: skip
            return [answer.code if answer.code == 201 else answer.json["message"].partition(
                "needs the right to place on ")[2] for answer in given]  # fmt: skip

        all_sites = ("all sites.site.tutti.dev, or names in spec.siteNames those he may place on",)
        self.assertEqual(answers(), [*all_sites * 2])
        rule = {"verbs": ["place"], "apiGroups": ["site.tutti.dev"], "resources": ["sites"]}
        rules.append({**rule, "resourceNames": ["east", "west"]})
        self.home.call("PUT", f"{rights}/clusterroles/placer", role)
        named = {**stack, "spec": {**spec, "siteNames": ["east"]}}
        self.home.call("POST", "/apis/site.tutti.dev/v1/namespaces/default/placements", named,
                       codes=(201,))  # fmt: skip
        self.assertEqual(answers(), [*all_sites * 2], "what others named in a Stack's may go")
        self.assertEqual(answers("east", "west"), [201, 201])
        self.assertEqual(answers("north", "east", "hall"), ["sites.site.tutti.dev north hall"] * 2)
        self.assertEqual(answers(), [*all_sites * 2], "labels may choose others")
        self.refuse_taking(spec, stack)
        rules[-1] = rule
        self.home.call("PUT", f"{rights}/clusterroles/placer", role)
        self.assertEqual(answers(), [201, 201])

    def refuse_taking(self, spec, placed):
        """Eve, who may place at east and west, takes nothing away from other sites."""
        placements = "/apis/site.tutti.dev/v1/namespaces/default/placements"
        stacks = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
        mine = {"spec": {"siteNames": ["east"]}}
        with self.home.client(user="eve") as eve:
            for name, names, code in (("all", [], 403), ("north", ["north", "east"], 403),
                                      ("west", ["west"], 200)):  # fmt: skip
                body = {"metadata": {"name": name}, "spec": {**spec, "siteNames": names}}
                self.home.call("POST", placements, body, codes=(201,))
                written = {**placed, "metadata": {"name": name}, "spec": {**spec, **mine["spec"]}}
                stack = {"metadata": {"generateName": "eve-"},
                         "spec": {"resources": [{"name": "all", "object": written}]}}  # fmt: skip
                answer = eve.call("POST", stacks, stack)
                self.assertEqual(answer.code, 201 if code == 200 else code, answer.json)
                owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"}
                owned = {"metadata": {"ownerReferences": [owner]}}
                if code == 403:
                    answer = eve.call("PATCH", f"{placements}/{name}", owned, MERGE)
                    self.assertEqual(answer.code, code, "it would go with its owner")
                    field = f"fieldSelector=metadata.name%3D{name}"
                    self.assertEqual(eve.call("DELETE", f"{placements}?{field}").code, code)
                answer = eve.call("PATCH", f"{placements}/{name}", mine, MERGE)
                self.assertEqual(answer.code, code, answer.json)
                answer = eve.call("DELETE", f"{placements}/{name}")
                self.assertEqual(answer.code, code, answer.json)

    def has_image(self, image):
        web = self.at_shop(f"{DEPLOYMENTS}/web")
        return web if web["spec"]["template"]["spec"]["containers"][0]["image"] == image else None

    def cut_off(self):
        """Home does not answer, the site changes something, and its link begins anew."""
        self.home.servers["s1"].pause()
        runs = self.link.log().count("the link runs")
        patch = {"metadata": {"labels": {"local": "yes"}}, "spec": {"paused": True}}
        self.shop.call("PATCH", f"{DEPLOYMENTS}/web", patch, MERGE)
        self.link.stop()
        self.link.start()
        wait_for("the link runs", lambda: self.link.log().count("the link runs") > runs)
        self.assertIsNotNone(self.at_shop(f"{DEPLOYMENTS}/web"))
        self.home.servers["s1"].resume()

    def test_what_is_revoked_is_cut_off_until_it_is_invited_again(self):
        self.home.ctl("pki", "revoke", "site/shop-7")

        def is_refused():
            try:
                return self.link.call("GET", f"{SITES}/shop-7").code in (401, 403)
            except OSError:
                return True

        wait_for("the site is cut off", is_refused, 5)
        path = f"{SITES}/shop-7/proxy/api/v1/namespaces/default/configmaps"
        wait_for("nothing is changed there", lambda: self.post_home(path).code == 503, 5)
        self.link.join()
        wait_for("the site is let in", lambda: not is_refused(), 5)


if __name__ == "__main__":
    run_tests(__doc__)
