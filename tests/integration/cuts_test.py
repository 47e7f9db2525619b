#!/usr/bin/env python3
"""Tests that sites and their hub converge after partitions during which both sides change.

A hub and three sites each run as a cluster on a separate machine. The sites are behind NAT routers,
and the connection to the hub has high latency. One site is partitioned for ten seconds, one until
the hub has compacted its history, and one until its certificate has expired; then the same happens
to the hub. Every site keeps running meanwhile. After the partition heals, no object is deleted
unexpectedly, no pod is restarted, and no field flaps.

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
from nodes import Nodes, skip_reason
from rotation_test import shorten

SITES = "/apis/site.tutti.dev/v1/sites"
PLACEMENTS = "/apis/site.tutti.dev/v1/namespaces/default/placements"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
MAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"
MERGE = {"Content-Type": "application/merge-patch+json"}
BRIEF = {"Accept": "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"}
DELAY_MS = 40  # in each direction
CUT_S = 10
LIFE_S = 6  # lifetime of a short certificate; it cannot be renewed during a partition
NOTICE = "tuttictl site invite"  # logged by a site agent whose certificate has expired
WRITERS = 8
WRITE_SIZE = 900000  # bytes that each write adds to the hub's 64 MiB history


def wait(what, condition):
    """Polls slowly, because each check opens several connections."""
    return wait_for(what, condition, 120, 0.2)


def deployment(name, image="tutti.local/sys:busybox"):
    """Returns a Deployment with no replicas on the hub."""
    references = ({"name": "conf"}, {"name": "named", "optional": True}) if name == "web" else ()
    maps = [{"configMapRef": reference} for reference in references]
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
    """Returns {path: JSON text} for each leaf field. A list counts as one leaf."""
    if not isinstance(value, dict):
        return {path: json.dumps(value, sort_keys=True)}
    return {k: v for name in value for k, v in leaves(value[name], f"{path}/{name}").items()}


def desired_fields(item):
    """Returns the leaf fields of an object's desired state."""
    kept = {"spec": item.get("spec"), "data": item.get("data"),
            "state": item.get("status", {}).get("state")}  # fmt: skip
    kept.update((name, item["metadata"].get(name)) for name in ("labels", "annotations"))
    return leaves({name: value for name, value in kept.items() if value})


class Site:
    """A cluster with one server and one node, and its site agent."""

    def __init__(self, name, cluster, link):
        self.name = name
        self.cluster = cluster
        self.link = link
        self.replicas = 2  # controlled by the site
        self.before = {}  # revision and pods to compare after a partition
        self.notices = 0  # certificate expiry messages logged so far

    def get(self, path, codes=(200,)):
        return self.cluster.call("GET", path, codes=codes)

    def pods(self):
        """Returns (ready, container ID, restart count) of each pod, by UID."""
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
        """Reports whether the hub's change `mark` has arrived."""
        return self.get(f"{MAPS}/conf")["data"]["mark"] == mark

    def shorten(self):
        """Gives the site a short-lived certificate and reconnects with it."""
        self.notices = self.link.log().count(NOTICE)
        shorten(self.link.hub, "site", self.name, "clientAuth", life=LIFE_S, pki=self.link.pki)
        self.link.stop()
        self.link.start()

    def is_expired(self):
        return self.link.log().count(NOTICE) > self.notices

    def change(self, turn):
        """Makes the site's local changes during a partition."""
        self.replicas += 1
        patch = {"metadata": {"annotations": {"site": str(turn)}},
                 "spec": {"replicas": self.replicas}}  # fmt: skip
        deleted = self.get(PODS)["items"][0]["metadata"]["name"]
        self.cluster.call("PATCH", f"{DEPLOYMENTS}/web", patch, MERGE)
        self.cluster.call("DELETE", f"{PODS}/{deleted}")
        own = {"metadata": {"name": f"own-{turn}"}, "data": {"by": "the site"}}
        self.cluster.call("POST", MAPS, own, codes=(201,))

    def remember(self):
        revision = self.get(MAPS)["metadata"]["resourceVersion"]
        self.before = {"revision": revision, "pods": self.pods()}


class Partitions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.lan = cls.enterClassContext(lan.Lan())
        cls.place = cls.lan.add("hub-host")
        cls.hub = cls.enterClassContext(Cluster(1, place=cls.place, address=cls.place.address))
        port = free_ports(1)[0]
        relay = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *cls.place.enter, sys.executable,
             f"{ROOT}/tests/integration/delay.py", str(port),
             str(cls.hub.servers["s1"].api_port), str(DELAY_MS)],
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
        link = Link(name, cls.hub, cluster, cls.url, "site")
        cls.addClassCleanup(link.stop)
        link.join()
        link.start()
        return Site(name, cluster, link)

    def all_sites(self, condition):
        return all(condition(site) for site in self.sites.values())

    def place_all(self):
        for name in ("conf", "named"):
            self.hub.call("POST", MAPS, {"metadata": {"name": name}, "data": {"mark": "0"}},
                           codes=(201,))  # fmt: skip
        for name in ("web", "end-1", "end-2", "end-3"):
            self.hub.call("POST", DEPLOYMENTS, deployment(name), codes=(201,))
        for kind, more in (("pods", {"replicas": 2, "local": ["spec.replicas"]}), ("none", {})):
            spec = {"selector": {"matchLabels": {"kind": kind}}, "sites": {}, **more}
            self.hub.call("POST", PLACEMENTS, {"metadata": {"name": kind}, "spec": spec},
                           codes=(201,))  # fmt: skip

    def is_placed(self):
        """Reports whether the hub sees every Placement as placed on all sites."""
        for placement in self.hub.call("GET", PLACEMENTS)["items"]:
            ready = placement["status"].get("conditions", [{}])[0]
            if ready.get("reason") != "Placed" or placement["status"]["sites"] != len(self.sites):
                return False
        return True

    def change_hub(self, turn):
        """Makes the hub's changes during a partition."""
        self.mark(str(turn))
        patch = {"metadata": {"labels": {"turn": str(turn)}}}
        self.hub.call("PATCH", f"{DEPLOYMENTS}/web", patch, MERGE)
        self.hub.call("DELETE", f"{DEPLOYMENTS}/end-{turn}")
        if turn == 1:
            self.hub.call("DELETE", f"{MAPS}/named")  # must not propagate to the sites

    def mark(self, value):
        self.hub.call("PATCH", f"{MAPS}/conf", {"data": {"mark": value}}, MERGE)

    def is_compacted(self, revision):
        """Reports whether the hub has compacted `revision`."""
        with self.hub.client() as client:
            connection = client.open()
            connection.request("GET", f"/api/v1/configmaps?watch=true&resourceVersion={revision}")
            code = connection.getresponse().status
            connection.close()
        return code == 410

    def outlive_history(self):
        """Writes until the hub compacts its history; concurrently, since each write syncs."""
        revision = self.hub.call("GET", MAPS)["metadata"]["resourceVersion"]
        maps = "/api/v1/namespaces/kube-public/configmaps"
        numbers = itertools.count()

        def create(name):
            old = {"metadata": {"name": name}, "data": {"text": "x" * WRITE_SIZE}}
            self.hub.call("POST", maps, old, codes=(201, 409))

        def change(name):
            patch = {"metadata": {"labels": {"revision": f"{revision}-{next(numbers)}"}}}
            self.hub.call("PATCH", f"{maps}/{name}", patch, {**MERGE, **BRIEF})

        def change_all():
            list(pool.map(change, names))
            return self.is_compacted(revision)

        names = [f"old-{i}" for i in range(WRITERS)]
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(create, names))
            wait("the hub has compacted its history", change_all)

    def heal(self, place):
        """Heals a partition and records the hub's revision, from which its history is checked."""
        self.healed = self.hub.call("GET", MAPS)["metadata"]["resourceVersion"]
        place.heal()

    def change_both_sides(self, turn):
        """Changes both sides during a partition and waits until the sites' pods are ready."""
        self.change_hub(turn)
        for site in self.sites.values():
            site.change(turn)
        wait("the sites keep running", lambda: self.all_sites(Site.runs))
        for site in self.sites.values():
            site.remember()

    def check_convergence(self, turn):
        """Checks convergence after all partitions have healed."""
        wait("the hub's changes arrive", lambda: self.all_sites(lambda s: s.has(str(turn))))
        wait("the hub reports the placements", self.is_placed)
        later = f"{turn}, later"
        self.mark(later)  # by then, any flapping would have happened
        wait("the next change arrives", lambda: self.all_sites(lambda s: s.has(later)))
        for site in self.sites.values():
            with self.subTest(site=site.name):
                self.assertEqual(site.pods(), site.before["pods"], "no pod was touched")
                web = site.get(f"{DEPLOYMENTS}/web")
                self.assertEqual(web["spec"]["replicas"], site.replicas)
                self.assertEqual(web["metadata"]["labels"]["turn"], str(turn))
                self.assertEqual(web["metadata"]["annotations"]["site"], str(turn))
                site.get(f"{MAPS}/named")  # only missing on the hub, so it is kept
                site.get(f"{MAPS}/own-{turn}")
                revision = site.before["revision"]
                self.check_history(site.cluster, DEPLOYMENTS, revision, f"end-{turn}")
                values = self.check_history(site.cluster, MAPS, revision, None)
                self.assertIn(f'"{later}"', values["conf", "/data/mark"], "the history was checked")
                path = f"/apis/site.tutti.dev/v1/namespaces/site-{site.name}/deliveries"
                self.check_history(self.hub, path, self.healed, f"default.deployments.end-{turn}")

    def check_history(self, cluster, path, revision, deleted):
        """Asserts that only `deleted` was deleted and that no field returned to an earlier value.
        Returns the values that each field had.
        """
        with cluster.client() as client:
            stream = client.call("GET", f"{path}?watch=true&timeoutSeconds=1&resourceVersion="
                                      f"{revision}").text  # fmt: skip
        values = {}
        for event in map(json.loads, stream.splitlines()):
            name = event["object"]["metadata"]["name"]
            if event["type"] == "DELETED":
                self.assertEqual(name, deleted)
                continue
            now = desired_fields(event["object"])
            for field in {*now, *(of for where, of in values if where == name)}:
                had = values.setdefault((name, field), [])
                if not had or had[-1] != now.get(field):
                    self.assertNotIn(now.get(field), had, f"{name} {field}")
                    had.append(now.get(field))
        return values

    def test_pods_keep_running_and_changes_converge_after_partitions(self):
        self.place_all()
        wait("all is placed", self.is_placed)
        wait("the sites run their pods", lambda: self.all_sites(Site.runs))
        brief, outdated = self.sites["brief"], self.sites["outdated"]

        with self.subTest("each site is partitioned"):
            outdated.shorten()
            for router in self.routers.values():
                router.cut()
            began = time.monotonic()
            self.change_both_sides(1)
            wait("ten seconds are over", lambda: time.monotonic() > began + CUT_S)
            self.routers["brief"].heal()
            wait("the first one is back", functools.partial(brief.has, "1"))
            self.outlive_history()
            self.heal(self.routers["long"])
            wait("the certificate has expired", outdated.is_expired)
            self.routers["outdated"].heal()
            outdated.link.join()  # the remedy in its log is sufficient
            self.check_convergence(1)

        with self.subTest("the hub is partitioned briefly"):
            self.place.cut()
            began = time.monotonic()
            self.change_both_sides(2)
            wait("ten seconds are over", lambda: time.monotonic() > began + CUT_S)
            self.heal(self.place)
            self.check_convergence(2)

        with self.subTest("the hub is partitioned for a long time"):
            outdated.shorten()
            self.place.cut()
            self.change_both_sides(3)
            self.outlive_history()
            wait("the certificate has expired", outdated.is_expired)
            self.heal(self.place)
            outdated.link.join()
            self.check_convergence(3)


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
