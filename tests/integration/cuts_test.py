#!/usr/bin/env python3
"""Sites are cut off from their home, home from its sites; both sides change, and it heals.

A home and three sites, each a cluster on a machine of its own: the sites behind routers that
translate their addresses, home a long way off. One site is cut off for ten seconds, one until home
has forgotten what happened before, one until its certificate has ended; then the same happens to
home. Each site goes on meanwhile. On return nothing is deleted that nobody deleted, no pod is
started anew, and no field goes back and forth.

Usage: cuts_test.py [--seed N] [unittest arguments]
"""
import concurrent.futures
import functools
import itertools
import json
import subprocess
import sys
import time
import unittest

import lan
from cluster import ROOT, SKIP, Cluster, free_ports, run_tests, wait_for
from link import Link
from nodes import Nodes, why_not
from rotation_test import shorten

SITES = "/apis/site.tutti.dev/v1/sites"
PLACEMENTS = "/apis/site.tutti.dev/v1/namespaces/default/placements"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
MAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"
MERGE = {"Content-Type": "application/merge-patch+json"}
BRIEF = {"Accept": "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"}
DELAY_MS = 40  # each way
CUT_S = 10
LIFE_S = 6  # of a short certificate; it cannot be renewed during a cut
NOTICE = "tuttictl site invite"  # of a link whose certificate has ended
WRITERS = 8
OLD = 900000  # bytes that each write at home leaves in the history, which has 64 MiB


def wait(what, condition):
    """Each look costs some connections."""
    return wait_for(what, condition, 120, 0.2)


def deployment(name, image="tutti.local/sys:busybox"):
    """Of no pods at home."""
    maps = [{"configMapRef": {"name": of}} for of in ("conf", "named")] if name == "web" else []
    main = {"name": "main", "image": image, "imagePullPolicy": "Never", "envFrom": maps,
            "command": ["/bin/sh", "-c", "exec sleep 1000"]}  # fmt: skip
    labels = {"app": name}
    pod = {"hostNetwork": True, "terminationGracePeriodSeconds": 0, "containers": [main]}
    return {
        "metadata": {"name": name, "labels": {"kind": "pods" if name == "web" else "none"}},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels},
                 "template": {"metadata": {"labels": labels}, "spec": pod}},
    }  # fmt: skip


def leaves(value, path=""):
    """Each field with its text; lists are one."""
    if not isinstance(value, dict):
        return {path: json.dumps(value, sort_keys=True)}
    return {k: v for name in value for k, v in leaves(value[name], f"{path}/{name}").items()}


def wanted(thing):
    """What people and programs want of an object; the rest is what is."""
    kept = {"spec": thing.get("spec"), "data": thing.get("data"),
            "state": thing.get("status", {}).get("state")}  # fmt: skip
    kept.update((name, thing["metadata"].get(name)) for name in ("labels", "annotations"))
    return leaves({name: value for name, value in kept.items() if value})


class Site:
    """A cluster of one server and one node, and its link."""

    def __init__(self, name, cluster, link):
        self.name = name
        self.cluster = cluster
        self.link = link
        self.replicas = 2  # the site has the say in them
        self.before = {}  # of what is compared after a cut: the revision, the pods
        self.notices = 0  # how often its link had said that a certificate has ended

    def get(self, path, codes=(200,)):
        return self.cluster.call("GET", path, codes=codes)

    def pods(self):
        """Whether each is ready, and what would be another after a restart; by its uid."""
        found = {}
        for pod in self.get(PODS)["items"]:
            status = (pod["status"].get("containerStatuses") or [{}])[0]
            found[pod["metadata"]["uid"]] = (
                status.get("ready", False) and "deletionTimestamp" not in pod["metadata"],
                status.get("containerID"), status.get("restartCount"),
            )  # fmt: skip
        return found

    def runs(self):
        pods = self.pods().values()
        return len(pods) == self.replicas and all(ready for ready, _, _ in pods)

    def has(self, mark):
        """Home's newest change has come."""
        return self.get(f"{MAPS}/conf")["data"]["mark"] == mark

    def shorten(self):
        """Its certificate, and that of its connection."""
        self.notices = self.link.log().count(NOTICE)
        shorten(self.link.home, "site", self.name, "clientAuth", life=LIFE_S, pki=self.link.pki)
        self.link.stop()
        self.link.start()

    def is_outdated(self):
        return self.link.log().count(NOTICE) > self.notices

    def change(self, turn):
        """What the site does while it is cut off."""
        self.replicas += 1
        patch = {"metadata": {"annotations": {"site": str(turn)}},
                 "spec": {"replicas": self.replicas}}  # fmt: skip
        ended = self.get(PODS)["items"][0]["metadata"]["name"]
        self.cluster.call("PATCH", f"{DEPLOYMENTS}/web", patch, MERGE)
        self.cluster.call("DELETE", f"{PODS}/{ended}")
        own = {"metadata": {"name": f"own-{turn}"}, "data": {"by": "the site"}}
        self.cluster.call("POST", MAPS, own, codes=(201,))

    def remember(self):
        revision = self.get(MAPS)["metadata"]["resourceVersion"]
        self.before = {"revision": revision, "pods": self.pods()}


class Cuts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.lan = cls.enterClassContext(lan.Lan())
        cls.place = cls.lan.add("home")
        cls.home = cls.enterClassContext(Cluster(1, place=cls.place, address=cls.place.address))
        port = free_ports(1)[0]
        relay = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *cls.place.enter, sys.executable,
             f"{ROOT}/tests/integration/delay.py", str(port),
             str(cls.home.servers["s1"].api_port), str(DELAY_MS)],
            stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        cls.addClassCleanup(relay.communicate)
        cls.addClassCleanup(relay.kill)
        assert relay.stdout.readline() == "ready\n"
        cls.url = f"https://{cls.place.address}:{port}"
        cls.routers = {name: cls.lan.add(name) for name in ("brief", "long", "outdated")}
        cls.sites = {name: cls.begin(name, router) for name, router in cls.routers.items()}

    @classmethod
    def begin(cls, name, router):
        cluster = cls.enterClassContext(Cluster(1, place=cls.lan.add_behind(router)))
        cls.enterClassContext(Nodes(cluster, 1))
        cluster.issue("user", "site")
        cluster.ctl("apply", "-f", f"{ROOT}/docs/examples/sites/rbac.yaml")
        link = Link(name, cls.home, cluster, cls.url, "site")
        cls.addClassCleanup(link.stop)
        link.join()
        link.start()
        return Site(name, cluster, link)

    def all_sites(self, condition):
        return all(condition(site) for site in self.sites.values())

    def place_all(self):
        for name in ("conf", "named"):
            self.home.call("POST", MAPS, {"metadata": {"name": name}, "data": {"mark": "0"}},
                           codes=(201,))  # fmt: skip
        for name in ("web", "end-1", "end-2", "end-3"):
            self.home.call("POST", DEPLOYMENTS, deployment(name), codes=(201,))
        for kind, more in (("pods", {"replicas": 2, "local": ["spec.replicas"]}), ("none", {})):
            spec = {"selector": {"matchLabels": {"kind": kind}}, "sites": {}, **more}
            self.home.call("POST", PLACEMENTS, {"metadata": {"name": kind}, "spec": spec},
                           codes=(201,))  # fmt: skip

    def is_placed(self):
        """Home knows that every site has what it is to have now."""
        for placement in self.home.call("GET", PLACEMENTS)["items"]:
            ready = placement["status"].get("conditions", [{}])[0]
            if ready.get("reason") != "Placed" or placement["status"]["sites"] != len(self.sites):
                return False
        return True

    def change_home(self, turn):
        """What home wants while nobody hears it."""
        self.mark(str(turn))
        patch = {"metadata": {"labels": {"turn": str(turn)}}}
        self.home.call("PATCH", f"{DEPLOYMENTS}/web", patch, MERGE)
        self.home.call("DELETE", f"{DEPLOYMENTS}/end-{turn}")
        if turn == 1:
            self.home.call("DELETE", f"{MAPS}/named")  # no order to anybody

    def mark(self, value):
        self.home.call("PATCH", f"{MAPS}/conf", {"data": {"mark": value}}, MERGE)

    def is_gone(self, revision):
        """Home has forgotten what was then."""
        with self.home.client() as client:
            connection = client.open()
            connection.request("GET", f"{MAPS}?watch=true&resourceVersion={revision}")
            code = connection.getresponse().status
            connection.close()
        return code == 410

    def outlive_history(self):
        """Many write at a time, since each waits for the disk."""
        revision = self.home.call("GET", MAPS)["metadata"]["resourceVersion"]
        maps = "/api/v1/namespaces/kube-public/configmaps"
        numbers = itertools.count()

        def create(name):
            old = {"metadata": {"name": name}, "data": {"text": "x" * OLD}}
            self.home.call("POST", maps, old, codes=(201, 409))

        def change(name):
            patch = {"metadata": {"labels": {"revision": f"{revision}-{next(numbers)}"}}}
            self.home.call("PATCH", f"{maps}/{name}", patch, {**MERGE, **BRIEF})

        def change_all():
            list(pool.map(change, names))
            return self.is_gone(revision)

        names = [f"old-{i}" for i in range(WRITERS)]
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(create, names))
            wait("home has forgotten", change_all)

    def heal(self, place):
        """From here on home's history is looked at, too."""
        self.healed = self.home.call("GET", MAPS)["metadata"]["resourceVersion"]
        place.heal()

    def changed_meanwhile(self, turn):
        """All are cut off: both sides change, and the sites go on."""
        self.change_home(turn)
        for site in self.sites.values():
            site.change(turn)
        wait("the sites go on", lambda: self.all_sites(Site.runs))
        for site in self.sites.values():
            site.remember()

    def check_return(self, turn):
        """All are back, and home has seen them."""
        wait("home's changes have come", lambda: self.all_sites(lambda s: s.has(str(turn))))
        wait("home knows it", self.is_placed)
        later = f"{turn}, later"
        self.mark(later)  # whatever would go back has had time to
        wait("the next change has come", lambda: self.all_sites(lambda s: s.has(later)))
        for site in self.sites.values():
            with self.subTest(site=site.name):
                self.assertEqual(site.pods(), site.before["pods"], "no pod was touched")
                web = site.get(f"{DEPLOYMENTS}/web")
                self.assertEqual(web["spec"]["replicas"], site.replicas)
                self.assertEqual(web["metadata"]["labels"]["turn"], str(turn))
                self.assertEqual(web["metadata"]["annotations"]["site"], str(turn))
                site.get(f"{MAPS}/named")  # what home merely lacks
                site.get(f"{MAPS}/own-{turn}")
                revision = site.before["revision"]
                self.check_history(site.cluster, DEPLOYMENTS, revision, f"end-{turn}")
                told = self.check_history(site.cluster, MAPS, revision, None)
                self.assertIn(f'"{turn}, later"', told["conf", "/data/mark"], "it was looked at")
                told = f"/apis/site.tutti.dev/v1/namespaces/site-{site.name}/deliveries"
                self.check_history(self.home, told, self.healed, f"default.deployments.end-{turn}")

    def check_history(self, cluster, path, revision, ended):
        """Nothing went but what was to, and no field had a value again that it had lost. Returns
        the values of each."""
        with cluster.client() as client:
            told = client.call("GET", f"{path}?watch=true&timeoutSeconds=1&resourceVersion="
                                      f"{revision}").text  # fmt: skip
        values = {}
        for event in map(json.loads, told.splitlines()):
            name = event["object"]["metadata"]["name"]
            if event["type"] == "DELETED":
                self.assertEqual(name, ended)
                continue
            now = wanted(event["object"])
            for field in {*now, *(of for where, of in values if where == name)}:
                had = values.setdefault((name, field), [])
                if not had or had[-1] != now.get(field):
                    self.assertNotIn(now.get(field), had, f"{name} {field}")
                    had.append(now.get(field))
        return values

    def test_what_ran_goes_on_and_what_changed_meets(self):
        self.place_all()
        wait("all is placed", self.is_placed)
        brief, outdated = self.sites["brief"], self.sites["outdated"]

        with self.subTest("each site is cut off"):
            outdated.shorten()
            for router in self.routers.values():
                router.cut()
            began = time.monotonic()
            self.changed_meanwhile(1)
            wait("ten seconds are over", lambda: time.monotonic() > began + CUT_S)
            self.routers["brief"].heal()
            wait("the first one is back", functools.partial(brief.has, "1"))
            self.outlive_history()
            self.heal(self.routers["long"])
            wait("the certificate has ended", outdated.is_outdated)
            self.routers["outdated"].heal()
            outdated.link.join()  # as its log says; nothing else is needed
            self.check_return(1)

        with self.subTest("home is cut off, for a moment"):
            self.place.cut()
            began = time.monotonic()
            self.changed_meanwhile(2)
            wait("ten seconds are over", lambda: time.monotonic() > began + CUT_S)
            self.heal(self.place)
            self.check_return(2)

        with self.subTest("home is cut off for long"):
            outdated.shorten()
            self.place.cut()
            self.changed_meanwhile(3)
            self.outlive_history()
            wait("the certificate has ended", outdated.is_outdated)
            self.heal(self.place)
            outdated.link.join()
            self.check_return(3)


if __name__ == "__main__":
    reason = why_not() or lan.why_not()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
