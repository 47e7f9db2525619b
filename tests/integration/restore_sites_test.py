#!/usr/bin/env python3
"""Tests restores of a hub and of a site.

Usage: restore_sites_test.py [unittest arguments]
"""
import contextlib
import os
import re
import unittest

from cluster import Cluster, run_tests, wait_for
from link import Link
from restore_test import MERGE, create, is_paused, restore

DELIVERIES = "/apis/site.tutti.dev/v1/namespaces/site-shop/deliveries"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"


def stack_of_claims(names):
    """Returns the spec of a suspended Stack with one claim for each letter."""
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    body = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": claim}
    resources = [{"name": name, "object": body} for name in names]
    return {"suspend": True, "failurePolicy": "Keep", "resources": resources}


def rejected_reads(cluster):
    """Returns the number of lists and watches that ended with a 5xx status."""
    with cluster.client() as client:
        lines = client.call("GET", "/metrics").text.lower().splitlines()
    return sum(float(line.split()[-1]) for line in lines
               if line.startswith("tutti_api_requests_total") and '"5xx"' in line
               and ('"watch"' in line or '"list"' in line))  # fmt: skip


class Sites(unittest.TestCase):
    def test_restored_site_holds_deliveries_and_reports_orphans(self):
        hub = self.enterContext(Cluster(count=1))
        shop = self.enterContext(Cluster(count=1))
        shop.issue("user", "site")
        create(shop, "/api/v1/namespaces", "tutti-site", {})
        shop.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
                  {"metadata": {"name": "site"}, "subjects": [{"kind": "User", "name": "site"}],
                   "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}},
                  codes=(201,))  # fmt: skip
        link = Link("shop", hub, shop, user="site")
        link.join()
        link.start()
        self.addCleanup(link.stop)
        template = {"metadata": {"labels": {"a": "b"}},
                    "spec": {"containers": [{"name": "c", "image": "none"}]}}  # fmt: skip
        spec = {"replicas": 0, "selector": {"matchLabels": {"a": "b"}}, "template": template}

        def names():
            return [item["metadata"]["name"] for item in shop.call("GET", DEPLOYMENTS)["items"]]

        def site_status():
            return hub.call("GET", "/apis/site.tutti.dev/v1/sites/shop")["status"]

        create(hub, DEPLOYMENTS, "old", spec)
        create(hub, DEPLOYMENTS, "web", spec)
        create(hub, "/apis/site.tutti.dev/v1/namespaces/default/placements", "all",
               {"selector": {}, "sites": {}, "replicas": 1})  # fmt: skip
        wait_for("the deliveries", lambda: names() == ["old", "web"])
        shop.ctl("cluster", "backup", f"{shop.dir}/backup")
        hub.call("DELETE", f"{DEPLOYMENTS}/old", codes=(200, 202))
        wait_for("the removal", lambda: len(hub.call("GET", DELIVERIES)["items"]) == 1)

        restore(shop)
        create(hub, DEPLOYMENTS, "new", spec)
        with shop.client(user="site") as agent:
            for namespace, code in (("default", 503), ("tutti-site", 201)):
                path = f"/api/v1/namespaces/{namespace}/secrets"
                self.assertEqual(agent.call("POST", path, {"metadata": {"name": "a"}}).code, code)
            status = agent.call("DELETE", f"{DEPLOYMENTS}/web").json
            self.assertEqual(status["details"]["causes"][0]["reason"], "ClusterPaused")
        placed = shop.call("GET", f"{DEPLOYMENTS}/web")["metadata"]
        job = {"metadata": {key: placed[key] for key in ("name", "labels", "annotations")},
               "spec": {"template": {"spec": {**template["spec"], "restartPolicy": "Never"}}}}
        shop.call("POST", "/apis/batch/v1/namespaces/default/jobs", job, codes=(201,))
        plan = shop.ctl("cluster", "plan", code=2)
        self.assertRegex(plan, r"jobs/web +is unfinished and can run again")
        self.assertRegex(plan, r"site agent +applies the hub's Deliveries")
        self.assertRegex(plan, r"default +deployments/old .* default.deployments.old")
        message = wait_for("the report", lambda: "no Delivery" in (
            text := site_status().get("message", "")) and text)  # fmt: skip
        self.assertRegex(message, r"Delivery: default.deployments.old$")
        if os.environ.get("TT_FULL"):  # takes another heartbeat
            wait_for("the pause", lambda: "is paused" in site_status().get("message", ""))
        self.assertEqual(names(), ["old", "web"])
        shop.ctl("cluster", "resume", "--yes")
        wait_for("the delivery", lambda: names() == ["new", "old", "web"])

    def test_site_is_not_rolled_back_until_the_hub_resumes(self):
        hub = self.enterContext(Cluster(count=1))
        shop = self.enterContext(Cluster(count=1))
        link = Link("shop", hub, shop)
        link.join()
        link.start()
        self.addCleanup(link.stop)

        def template(image):
            return {"metadata": {"labels": {"a": "b"}},
                    "spec": {"containers": [{"name": "c", "image": image}]}}  # fmt: skip

        def image_of(deployment):
            return deployment["spec"]["template"]["spec"]["containers"][0]["image"]

        def images():
            return [image_of(item) for item in shop.call("GET", DEPLOYMENTS)["items"]]

        def deploy(image):
            hub.call("PATCH", f"{DEPLOYMENTS}/web", {"spec": {"template": template(image)}}, MERGE)

        create(hub, DEPLOYMENTS, "web",
               {"replicas": 0, "selector": {"matchLabels": {"a": "b"}}, "template": template("v1")})
        create(hub, "/apis/site.tutti.dev/v1/namespaces/default/placements", "all",
               {"selector": {}, "sites": {}, "replicas": 1})  # fmt: skip
        wait_for("the site has v1", lambda: images() == ["v1"])
        hub.ctl("cluster", "backup", f"{hub.dir}/backup")
        deploy("v2")
        wait_for("the site has v2", lambda: images() == ["v2"])

        restore(hub)
        wait_for("the hub rejects the agent", lambda: rejected_reads(hub) >= 2)
        self.assertEqual(link.call("GET", DELIVERIES).code, 503)
        self.assertEqual(images(), ["v2"])
        plan = hub.ctl("cluster", "plan", code=2)
        self.assertRegex(plan, r"site-shop +\S+deployments.web +apply")
        # The corrected Delivery has the generation that the site knows from the old cluster.
        deploy("v3")
        delivery = f"{DELIVERIES}/default.deployments.web"
        wait_for("the Delivery is corrected",
                 lambda: image_of(hub.call("GET", delivery)["spec"]["object"]) == "v3")  # fmt: skip
        hub.ctl("cluster", "resume", "--yes")
        wait_for("the site changes", lambda: images() != ["v2"])
        self.assertEqual(images(), ["v3"])

    def test_resume_fails_while_a_wave_withholds_a_correction(self):
        hub = self.enterContext(Cluster(count=1))
        api = "/apis/site.tutti.dev/v1"
        placement = f"{api}/namespaces/default/placements/all"

        def images():
            items = hub.call("GET", f"{api}/deliveries")["items"]
            return re.findall(r"image-v\d", str([item["spec"] for item in items]))

        def template(image):
            return {"metadata": {"labels": {"a": "b"}},
                    "spec": {"containers": [{"name": "c", "image": image}]}}  # fmt: skip

        for name in "canary", "shop":
            hub.ctl("site", "invite", name)
            hub.call("PATCH", f"{api}/sites/{name}", {"metadata": {"labels": {"n": name}}}, MERGE)
        create(hub, DEPLOYMENTS, "web", {"replicas": 0, "selector": {"matchLabels": {"a": "b"}},
                                         "template": template("image-v1")})  # fmt: skip
        create(hub, f"{api}/namespaces/default/placements", "all", {"selector": {}, "sites": {}})
        wait_for("the Deliveries", lambda: images() == ["image-v1"] * 2)
        waves = [{"sites": {"matchLabels": {"n": "canary"}}}]
        hub.call("PATCH", placement, {"spec": {"waves": waves}}, MERGE)
        hub.ctl("cluster", "backup", f"{hub.dir}/backup")

        restore(hub)
        hub.call("PATCH", f"{DEPLOYMENTS}/web", {"spec": {"template": template("image-v2")}}, MERGE)
        wait_for("the first wave", lambda: hub.call("GET", placement)["status"].get("withheld"))
        self.assertEqual(images(), ["image-v2", "image-v1"])
        plan = hub.ctl("cluster", "resume", "--yes", code=2)
        self.assertRegex(plan, r"earlier version:\n +default +placement\S*/all")
        self.assertTrue(is_paused(hub))
        hub.call("PATCH", placement, {"spec": {"waves": None}}, MERGE)
        wait_for("the release", lambda: "withheld" not in hub.call("GET", placement)["status"])
        self.assertEqual(images(), ["image-v2"] * 2)
        hub.ctl("cluster", "resume", "--yes")

    def test_resume_fails_while_a_stack_withholds_a_correction(self):
        hub = self.enterContext(Cluster(count=1))

        def resource(name, image, replicas, **more):
            template = {"metadata": {"labels": {"a": name}},
                        "spec": {"containers": [{"name": "c", "image": image}]}}  # fmt: skip
            spec = {"replicas": replicas, "selector": {"matchLabels": {"a": name}}}
            body = {"apiVersion": "apps/v1", "kind": "Deployment"}
            body["spec"] = {**spec, "template": template}
            return {"name": name, "object": body, **more}

        def status():
            return hub.call("GET", f"{STACKS}/s")["status"]

        hub.ctl("site", "invite", "shop")
        create(hub, STACKS, "s", {"resources": [resource("web", "v1", 0)]})
        create(hub, "/apis/site.tutti.dev/v1/namespaces/default/placements", "all",
               {"selector": {}, "sites": {}})  # fmt: skip
        wait_for("the Delivery", lambda: hub.call("GET", DELIVERIES)["items"])
        hub.ctl("cluster", "backup", f"{hub.dir}/backup")

        restore(hub)
        resources = [resource("gate", "v1", 1), resource("web", "v2", 0, dependsOn=["gate"])]
        hub.call("PATCH", f"{STACKS}/s", {"spec": {"resources": resources}}, MERGE)
        wait_for("the Stack waits", lambda: "for gate" in str(status()))
        plan = hub.ctl("cluster", "resume", "--yes", code=2)
        self.assertRegex(plan, r"deployment/web +the Stack \S+ has not changed it yet")
        hub.ctl("cluster", "resume", "--yes", "--allow-withheld")
        self.assertFalse(is_paused(hub))


class Holds(unittest.TestCase):
    """Tests the site's hold of a Stack that would lose a claim (ADR 0916)."""

    def setUp(self):
        self.hub = self.enterContext(Cluster(count=1))
        self.shop = self.enterContext(Cluster(count=1))
        self.link = Link("shop", self.hub, self.shop)
        self.link.join()
        self.link.start()
        self.addCleanup(self.link.stop)
        create(self.hub, STACKS, "db", stack_of_claims("a"))

    def place(self):
        create(self.hub, "/apis/site.tutti.dev/v1/namespaces/default/placements", "all",
               {"selector": {}, "sites": {}, "kinds": ["Stack"]})  # fmt: skip
        wait_for("the site's report", self.state)

    def at_site(self):
        items = self.shop.call("GET", STACKS)["items"]
        return "".join(resource["name"] for item in items for resource in item["spec"]["resources"])

    def edit(self, spec):
        self.hub.call("PATCH", f"{STACKS}/db", {"spec": spec}, MERGE)

    def deploy(self, names):
        self.edit(stack_of_claims(names))
        wait_for(f"the site has {names}", lambda: self.at_site() == names)

    def delivery(self):
        items = self.hub.call("GET", DELIVERIES)["items"]
        return items[0] if items else {}

    def state(self):
        """Returns the state that the site has reported for the current generation, or None."""
        delivery = self.delivery()
        status = delivery.get("status", {})
        generation = delivery.get("metadata", {}).get("generation")
        return status.get("state") if status.get("observedGeneration") == generation else None

    def edit_harmlessly(self, limit):
        generation = self.delivery()["metadata"]["generation"]
        self.edit({"driftLimit": limit})
        wait_for("the update", lambda: self.delivery()["metadata"]["generation"] > generation)

    def back_up(self):
        with contextlib.suppress(FileNotFoundError):
            os.remove(f"{self.hub.dir}/backup")
        self.hub.ctl("cluster", "backup", f"{self.hub.dir}/backup")

    def restore_and_resume(self):
        restore(self.hub)
        self.hub.ctl("cluster", "resume", "--yes")

    def assert_held(self, names):
        wait_for("the hold", lambda: self.state() == "Held")
        self.assertEqual(self.at_site(), names)

    def test_hold_ends_with_a_correction_or_the_removal_of_the_annotation(self):
        self.place()
        self.back_up()
        for names in "ab", "abc", "abcd":
            self.deploy(names)

        self.restore_and_resume()
        self.assert_held("abcd")
        # A correction has a lower generation than the site knows, but holds no later change.
        self.edit(stack_of_claims("abcd"))
        wait_for("its report", lambda: self.state() == "Applied")
        self.deploy("abc")

        self.restore_and_resume()
        self.assert_held("abc")
        # Further changes of the outdated version overtake the site's generation.
        for limit in range(1, 6):
            self.edit_harmlessly(limit)
            self.assert_held("abc")
        self.back_up()
        self.restore_and_resume()  # loses nothing
        self.edit_harmlessly(6)
        self.assert_held("abc")
        annotations = {"site.tutti.dev/applied-generation": None}
        self.shop.call("PATCH", f"{STACKS}/db", {"metadata": {"annotations": annotations}}, MERGE)
        wait_for("the rollback", lambda: self.at_site() == "a")

    def test_site_that_was_offline_during_two_restores_holds_the_stack(self):
        self.place()
        self.back_up()
        self.deploy("ab")
        self.link.stop()
        for limit in 1, 2:
            self.restore_and_resume()
            self.edit_harmlessly(limit)
            self.back_up()
        self.link.start()
        self.assert_held("ab")

    def test_site_holds_a_stack_whose_delivery_the_backup_lacks(self):
        self.back_up()
        self.place()
        self.deploy("ab")

        self.restore_and_resume()
        self.place()
        self.assert_held("ab")
        self.edit(stack_of_claims("ab"))
        wait_for("its report", lambda: self.state() == "Applied")
        self.deploy("a")


if __name__ == "__main__":
    run_tests(__doc__)
