#!/usr/bin/env python3
"""Tests that clients leave a server that responds, but no longer receives the cluster's changes.

Usage: lagging_server_test.py [--seed N] [unittest arguments]
"""
import json
import subprocess
import unittest

from cluster import Cluster, run_tests, wait_for
from link import Link
from threads import stopped_thread

CORE = "/api/v1/namespaces/default"
PLACEMENTS = "/apis/site.tutti.dev/v1/namespaces/default/placements"


def create(server, path, name, **fields):
    def succeeds():
        with server.client() as client:
            body = {"metadata": {"name": name}, **fields}
            return client.call("POST", path, body).code in (201, 409)

    wait_for(f"the creation of {name}", succeeds)


def exists(cluster, name):
    return "uid" in cluster.call("GET", f"{CORE}/configmaps/{name}", codes=(200, 404))["metadata"]


class Lagging(unittest.TestCase):
    def watch(self, server, query=""):
        """Starts a watch that needs no read index, and returns its connection."""
        connection = server.client().open()
        self.addCleanup(connection.close)
        connection.request("GET", f"{CORE}/configmaps?watch=1&resourceVersion=0{query}")
        return connection

    @staticmethod
    def create_event(server, name):
        subject = {"kind": "ConfigMap", "namespace": "default", "name": "before"}
        create(server, f"{CORE}/events", name, involvedObject=subject, message=name)

    def follow_events(self, cluster):
        """Returns the output of `tuttictl events --watch` once its watch has started."""
        command = [f"{cluster.build}/tuttictl", "--kubeconfig", f"{cluster.dir}/admin.kubeconfig",
                   "events", "--watch"]  # fmt: skip
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        for name in "listed", "watched":
            self.create_event(cluster.first[0], name)
            self.assertTrue(any(name in line for line in process.stdout))
        return process.stdout

    def start_hub(self):
        """Returns a cluster, and a site whose agent uses the cluster's first server."""
        hub = self.enterContext(Cluster(3, relay=True, options=["--api-threads", "1"]))
        site = self.enterContext(Cluster(1))
        link = Link("shop", hub, site)
        link.join()
        link.hub_url = ",".join(f"https://127.0.0.1:{server.api_port}" for server in hub.first)
        link.start()
        spec = {"selector": {}, "sites": {}, "kinds": ["ConfigMap"]}
        create(hub.first[0], PLACEMENTS, "all", spec=spec)
        create(hub.first[0], f"{CORE}/configmaps", "before")
        wait_for("the first delivery", lambda: exists(site, "before"))
        return hub, site

    def test_watches_and_commands_move_to_healthy_servers(self):
        """Runs both faults at once, because each takes 15 seconds to detect."""
        (cut, cut_site), (hung, hung_site) = self.start_hub(), self.start_hub()
        lagging = [self.watch(hub.first[0]).getresponse() for hub in (cut, hung)]
        healthy = self.watch(cut.first[1], "&fieldSelector=metadata.name=last").getresponse()
        events = self.follow_events(cut)
        cut.relay.isolate("s1")
        with stopped_thread(hung.first[0], "core"):
            for hub in cut, hung:
                create(hub.first[1], f"{CORE}/configmaps", "after")
            for watch in lagging:
                self.assertIn(b'"before"', watch.read())  # returns when the server ends the watch
            waiting = self.watch(cut.first[0])
            self.assertEqual(self.watch(hung.first[0]).getresponse().status, 503)
            self.assertIn("after", hung.ctl("get", "configmaps"))
            self.assertNotIn("leader s1", hung.ctl("cluster", "status"))
            self.assertIn("will lose quorum", hung.ctl("doctor", code=2))
            self.assertEqual(waiting.getresponse().status, 503)
            self.create_event(cut.first[1], "second")
            self.assertIn("second", events.readline())
            for site in cut_site, hung_site:
                wait_for("the later delivery", lambda site=site: exists(site, "after"))
        cut.relay.heal()
        for hub in cut, hung:
            create(hub.first[0], f"{CORE}/configmaps", "last")
            self.assertEqual(self.watch(hub.first[0]).getresponse().status, 200)
        self.assertEqual(json.loads(healthy.readline())["type"], "ADDED")

    def test_leader_with_a_hung_disk_transfers_the_leadership(self):
        cluster = self.enterContext(Cluster(3))
        former = cluster.leader()
        with stopped_thread(former, "tt-log"):
            output = cluster.ctl("cluster", "transfer-leader", "--timeout", "10")
        self.assertIn("leadership transferred to", output)
        self.assertNotIn(former.name, output)


if __name__ == "__main__":
    run_tests(__doc__)
