#!/usr/bin/env python3
"""Tests the pages Schedules, Cost, Compliance, Audit and Sites.

The tests share one cluster and run in alphabetical order.

Usage: pages_test.py [unittest arguments]
"""
import json
import os
import unittest
from unittest import mock

from browser import (DOWN, ENTER, ESCAPE, LEFT, MARKUP, PHONE, RIGHT, SHIFT, SPACE, ConsoleTest,
                     full, main)  # fmt: skip
from clocks_test import FAKETIME
from cluster import Cluster, wait_for
from link import Link

COST = "cost.tutti.dev/v1"
WEEKDAYS = ["Mon", "Tue", "Wed", "Thu", "Fri"]
MERGE = {"Content-Type": "application/merge-patch+json"}
WEB = "/apis/apps/v1/namespaces/shop/deployments/web"


def make(version, kind, name, namespace=None, labels=None, **spec):
    metadata = {"name": name, "namespace": namespace, "labels": labels}
    return {"apiVersion": version, "kind": kind, "spec": spec,
            "metadata": {key: value for key, value in metadata.items() if value}}  # fmt: skip


def deployment(name, namespace, replicas, owner):
    container = {"name": "c", "image": "web:1", "resources": {"requests": {"cpu": "1"}}}
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}}
    return make("apps/v1", "Deployment", name, namespace, {"owner": owner}, replicas=replicas,
                selector={"matchLabels": {"app": name}}, template=template)  # fmt: skip


def policy(name, expression, message):
    group = "admissionregistration.k8s.io/v1"
    rule = {"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"],
            "resources": ["deployments"]}  # fmt: skip
    return [make(group, "ValidatingAdmissionPolicy", name,
                 matchConstraints={"resourceRules": [rule]},
                 validations=[{"expression": expression, "message": message}]),
            make(group, "ValidatingAdmissionPolicyBinding", name, policyName=name,
                 validationActions=["Warn"])]  # fmt: skip


class SteppedCluster(Cluster):
    """A cluster whose wall clock a test can advance, if faketime is installed."""

    def step(self, hours):
        with open(f"{self.dir}/clock.new", "w", encoding="ascii") as file:
            file.write(f"{hours * 3600:+d}")
        os.replace(file.name, f"{self.dir}/clock")

    def start(self):
        self.step(0)
        with mock.patch.dict(os.environ, LD_PRELOAD="".join(FAKETIME[:1]), FAKETIME_NO_CACHE="1",
                             FAKETIME_TIMESTAMP_FILE=f"{self.dir}/clock",
                             FAKETIME_DONT_FAKE_MONOTONIC="1"):  # fmt: skip
            super().start()


class Pages(ConsoleTest):
    @classmethod
    def make_cluster(cls):
        return SteppedCluster(1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        prices = [{"provider": "cluster", "sku": "cpu", "unit": "CoreHour", "price": 0.25},
                  {"provider": "cluster", "sku": "memory", "unit": "GiBHour", "price": 0}]
        for name in ("staging", "shop", "batch"):
            cls.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}},
                             codes=(201,))  # fmt: skip
        cls.apply(make(COST, "PriceBook", "book", currency="EUR", prices=prices),
                  deployment("api", "staging", 3, "payments"),
                  deployment("search", "staging", 1, "catalog"),
                  deployment("web", "shop", 2, "storefront"),
                  deployment("reports", "batch", 1, "payments"))  # fmt: skip
        cls.add_user("bob", "edit", "shop")

        def is_charged(namespace, cores):
            cls.cluster.start_pods(namespace)
            report = cls.cluster.call("GET", f"/tutti/v1/cost?namespace={namespace}")
            return report["monthlyRate"] == cores * 0.25 * 730

        wait_for("the pods are charged", lambda: all(
            [is_charged("staging", 4), is_charged("shop", 2), is_charged("batch", 1)]))  # fmt: skip

    def spec(self, namespace, name):
        path = f"/apis/{COST}/namespaces/{namespace}/schedules/{name}"
        return self.cluster.call("GET", path)["spec"]

    def apply_plan(self):
        """Applies the plan that the last action has opened."""
        self.browser.wait("the plan", lambda: self.browser.path().startswith("/plan/"))
        self.browser.wait_loaded()
        self.browser.activate("Apply")
        self.browser.wait("the write", lambda: not self.browser.path().startswith("/plan/"))

    def wait_saving(self, *texts):
        for text in texts:
            self.browser.wait_text(text, ".week-figures[aria-busy=false]")

    def drag(self, first, last):
        """Drags the mouse between two cells of the grid."""
        cells = [self.browser.find(f"[aria-label='{name}']") for name in (first, last)]
        move = [{"type": "pointerMove", "origin": cell, "x": 0, "y": 0} for cell in cells]
        actions = [move[0], {"type": "pointerDown", "button": 0}, move[1],
                   {"type": "pointerUp", "button": 0}]  # fmt: skip
        self.browser.call("POST", "/actions",
                          {"actions": [{"type": "pointer", "id": "m", "actions": actions}]})

    def test_a_set_an_office_hours_schedule(self):
        browser = self.browser
        browser.go("/schedules?namespace=staging")
        browser.activate("New schedule")
        self.wait_saving("70.2%", "512.74 EUR")
        self.assertIn("2 affected objects", browser.text())
        browser.tab_to("Running times")  # at Monday 08:00; adds 07:30 on five days
        browser.press(LEFT, *[SHIFT + DOWN] * 4)
        self.wait_saving("68.7%", "501.88 EUR")
        browser.tab_to("Time zone")
        browser.type("Mars/Olympus")
        self.wait_saving("spec.timeZone")
        browser.fill("Time zone", "Europe/Berlin")
        self.wait_saving("68.7%")
        browser.check_page("schedule-new")
        browser.activate("Review the plan")
        self.apply_plan()
        spec = self.spec("staging", "office-hours")
        self.assertEqual(spec["windows"], [{"days": WEEKDAYS, "start": "07:30", "end": "18:00"}])
        self.assertEqual(spec["timeZone"], "Europe/Berlin")

        bounds = f"/apis/{COST}/namespaces/staging/scalingbounds"
        browser.wait_js("return !arguments[0].ariaDisabled", browser.control("Wake now"))
        browser.activate("Wake now")
        browser.activate("Wake")
        browser.wait_text("2 targets woken manually")
        self.cluster.ctl("wake", "deployment/api", "-n", "staging", "--clear")
        browser.wait_text("1 target woken manually")
        browser.activate("Resume the schedule")
        browser.wait_gone("woken manually")
        self.assertNotIn("Override", json.dumps(self.cluster.call("GET", bounds)))

    def test_b_find_who_changed_an_object(self):
        browser = self.browser
        browser.go("/sites")
        browser.activate("Audit")
        browser.tab_to("Object name")
        browser.type("web")
        browser.wait("the filter", lambda: "name=web" in browser.path())
        change = {"metadata": {"annotations": {"a": "hunter2"}}, "spec": {"replicas": 5}}
        with self.cluster.client(user="bob") as client:
            self.assertEqual(client.call("PATCH", WEB, change, MERGE).code, 200)
        browser.wait_text("spec.replicas", "tbody")
        browser.activate(browser.find("tbody tr"))
        browser.wait_text("RoleBinding/shop/user-bob", ".panel")
        self.assertRegex(browser.text(".panel"), r"(?s)User\s+bob.*spec.replicas.*2.*5")
        self.assertNotIn("hunter2", browser.text())
        browser.activate("All records of this object")
        browser.wait_text("tuttictl audit deployments.apps/web --namespace shop")
        self.assertIn("bob", self.cluster.ctl(*browser.text(".command code").split()[1:]))
        browser.activate(browser.find("tbody tr"))
        browser.check_page("audit")
        browser.activate("Verify the log")
        browser.wait_text("The copy on s1 is intact")
        browser.fill("Earlier checkpoint", f"1:{'0' * 64},0:,0:")
        browser.activate("Verify again")
        browser.wait_text("The copy on s1 has 1 problem")
        browser.press(ESCAPE)

    def test_c_violations_and_exceptions(self):
        browser = self.browser
        browser.go("/compliance")
        self.apply(*policy("redundancy", "object.spec.replicas > 1", f"run two replicas {MARKUP}"))
        browser.wait_text("run two replicas <img")
        browser.check_page("compliance")
        browser.click("catalog")
        browser.wait_gone("reports", "[aria-label=Violations]")
        browser.click("Add exception")
        browser.fill("Reason", MARKUP)
        browser.press(ENTER)
        self.apply_plan()
        report = json.loads(self.cluster.ctl("compliance", "-A", "-o", "json", code=2))
        self.assertEqual({one["object"]["name"]: one["result"] for one in report["violations"]},
                         {"search": "skip", "reports": "warn"})  # fmt: skip
        browser.click("Exceptions")
        browser.wait_text("Expires in 29 d")
        browser.check_page("exceptions")

    @full
    def test_d_painting_keeps_nights_minutes_and_other_changes(self):
        """Other editors lose windows that cross midnight or end at 24:00 on Sunday."""
        browser = self.browser
        windows = [{"days": ["Tue"], "start": "07:45", "end": "09:10"},
                   {"days": ["Sat"], "start": "23:30", "end": "24:00"},
                   {"days": ["Sun"], "start": "22:00", "end": "06:00"}]  # fmt: skip
        self.apply(make(COST, "Schedule", "nights", "batch", timeZone="UTC", windows=windows,
                        targets=[{"selector": {}}]))  # fmt: skip
        url = f"/objects/{COST}/schedules/batch/nights/week"
        browser.go(url)
        browser.find("[aria-label='Monday 05:30'][aria-selected=true]")
        browser.find("[aria-label='Sunday 00:00'][aria-selected=false]")
        self.drag("Thursday 11:30", "Wednesday 10:00")
        browser.press(RIGHT, SPACE, SPACE)
        browser.js("arguments[0].focus()", browser.control("Holidays"))
        browser.press(*"01012030")
        browser.click("Add holiday")
        self.wait_saving("91.7%")
        browser.open(url)  # the edit survives a reload, and a change by another user
        self.cluster.call("PATCH", f"/apis/{COST}/namespaces/batch/schedules/nights",
                          {"spec": {"timeZone": "Asia/Tokyo"}}, MERGE)  # fmt: skip
        browser.wait_text("Running times in Asia/Tokyo")
        self.wait_saving("91.7%")
        browser.check_page("schedule")
        browser.click("Review the plan")
        self.apply_plan()
        spec = self.spec("batch", "nights")
        added = {"days": ["Wed", "Thu"], "start": "10:00", "end": "12:00"}
        self.assertCountEqual(spec["windows"], [*windows, added])
        self.assertEqual((spec["timeZone"], spec["holidays"]), ("Asia/Tokyo", ["2030-01-01"]))
        browser.resize(*PHONE)
        browser.check_page("schedule-phone")

    def test_e_a_site_that_has_not_joined(self):
        browser = self.browser
        browser.go("/sites")
        browser.click("Invite a site")
        browser.fill("Name", "lisbon")
        browser.press(ENTER)
        browser.wait_text("Save this token")
        with open(f"{self.cluster.dir}/token", "w", encoding="ascii") as file:
            file.write(browser.text("dialog pre"))
        browser.press(ESCAPE)
        browser.wait_text("Not joined", "tbody")
        browser.check_page("sites-invited")
        self.cluster.ctl("site", "join", "--name", "lisbon", "--token-file", file.name, "--server",
                         f"https://127.0.0.1:{self.cluster.first[0].api_port}",
                         "--out", f"{self.cluster.dir}/lisbon", "--certificate-only")  # fmt: skip

    @full
    def test_f_pages_of_a_site_until_it_is_unreachable(self):
        browser = self.browser
        site = self.enterContext(Cluster(1))
        link = Link("oslo", self.cluster, site)
        link.join()
        link.start()
        self.addCleanup(link.stop)
        link.grant_hub_users()

        def add_schedule(name):
            site.call("POST", f"/apis/{COST}/namespaces/default/schedules", make(
                COST, "Schedule", name, timeZone="Europe/Oslo", targets=[{"selector": {}}],
                windows=[{"start": "08:00", "end": "18:00"}]), codes=(201,))  # fmt: skip

        add_schedule("in-oslo")
        self.apply(make("site.tutti.dev/v1", "Placement", "web", "shop", selector={}, sites={}))
        browser.go("/sites?selected=oslo")
        browser.wait_text("Deployment in shop", ".panel")
        browser.wait_text("just now", ".panel")
        browser.check_page("sites")
        browser.click("Open oslo")
        browser.click("Schedules")
        browser.wait_text("in-oslo")
        add_schedule("from-the-watch")
        browser.wait_text("from-the-watch")
        self.assertNotIn("office-hours", browser.text("main"))
        browser.click("Sites")
        link.stop()
        wait_for("the site is named", lambda: "Unreachable: oslo" in browser.text(), 180, 1)
        browser.check_page("sites-unreachable")

    @full
    def test_g_a_reader_of_one_namespace(self):
        browser = self.browser
        self.add_user("ann", "view", "staging")
        self.sign_in("ann")
        browser.go("/schedules")
        browser.wait_text("68.7%")
        self.assertEqual(browser.path(), "/schedules?namespace=staging")
        browser.check_page("schedules")
        browser.click("office-hours")
        browser.find("[role=grid][aria-readonly=true]")
        browser.find("[data-reason*='update schedules']")
        browser.wait_text("501.88 EUR")
        for path, text in (("/cost", "Deployment/api"), ("/compliance", "run two replicas"),
                           ("/audit", "You do not have permission"), ("/sites", "No placements")):
            browser.go(path)
            browser.wait_text(text)
            self.assertNotIn("storefront", browser.text())
            browser.check_page(f"reader-{path[1:]}")

    @full
    def test_h_waste_has_its_fix(self):
        browser = self.browser
        size = {"storage": "1Gi"}
        shared = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
        self.apply(make("v1", "PersistentVolume", "old", capacity=size, hostPath={"path": "/old"},
                        **shared),
                   make("v1", "PersistentVolumeClaim", "old", "batch", volumeName="old",
                        resources={"requests": size}, **shared))  # fmt: skip
        wait_for("the claim is bound", lambda: "Bound" in self.cluster.ctl("get", "pvc", "-A"))
        browser.go("/cost/waste?namespace=batch")
        browser.click("Examine a namespace")
        browser.press(ENTER)
        self.apply_plan()
        browser.wait_text("Orphaned", "tbody")
        browser.check_page("waste")
        browser.click("Delete after 30 days")
        self.apply_plan()
        browser.wait_text("Orphaned", "tbody")
        browser.wait_gone("Delete after")
        browser.click("Keep")
        self.apply_plan()
        self.assertIn("cost.tutti.dev/keep", self.cluster.ctl("get", "pvc", "-A", "-o", "json"))

    @full
    def test_i_waste_offers_only_effective_actions(self):
        """Clients cannot write findings, so the test adds them to the responses in the page."""
        browser = self.browser
        path = f"/apis/{COST}/namespaces/shop/idlepolicies/aws"
        rows = [("RDSInstance", "db:old", "Idle", None), ("EC2Instance", "i-1", "Orphaned", None),
                ("EC2Instance", "i-2", "Orphaned", "it is not known to be idle")]  # fmt: skip
        findings = [{"kind": kind, "name": name, "uid": name, "type": what, "message": message,
                     "reason": "unused", "step": "Reported", "since": "2026-01-01T00:00:00Z"}
                    for kind, name, what, message in rows]  # fmt: skip
        browser.open("/cost")
        self.addCleanup(browser.open, "/cost")
        browser.js("const parse = JSON.parse, findings = arguments[0];"
                   "JSON.parse = (text) => parse(text, (key, value) =>"
                   "  value?.kind === 'IdlePolicy' && value.spec ? {...value, status: {findings}}"
                   "  : value)", findings)  # fmt: skip
        self.apply(make(COST, "IdlePolicy", "aws", "shop", selector={}))
        self.addCleanup(self.cluster.call, "DELETE", path)

        def wait_actions(*actions):
            browser.wait(str(actions), lambda: browser.text(".cost-fix") == "\n".join(actions))

        browser.go("/cost/waste?namespace=shop")
        wait_actions("", "Stop after 3 days", "")
        self.cluster.call("PATCH", path, {"spec": {"stopAfter": "72h"}}, MERGE)
        wait_actions("", "Delete after 30 days", "")

    @unittest.skipUnless(FAKETIME, "the package faketime is not installed")
    def test_z_costs_agree_with_tuttictl(self):
        """The period is longer than the history, for which another tool draws an empty chart."""
        browser, cluster = self.browser, self.cluster

        def report(*words):
            return json.loads(cluster.ctl("cost", *words, "-n", "shop", "-o", "json"))

        cluster.step(3)
        cluster.ctl("sleep", "deployment/web", "-n", "shop")
        wait_for("the stop is recorded", lambda: report()["monthlyRate"] == 0)
        cluster.step(7)
        self.apply(make(COST, "Budget", "monthly", "shop", amount=5),
                   make(COST, "Budget", "monthly", "staging", amount=2000))  # fmt: skip
        browser.go("/cost?namespace=shop")
        browser.click("Owner")
        browser.wait_text("storefront", "tbody")
        self.assertIn(f"{report()['total']['cost']:.2f} EUR", browser.text(".stat"))
        self.assertEqual(browser.count(".chart-bar"), len(report()["series"]["costs"]))
        browser.check_page("cost")
        browser.click("Savings")
        browser.wait_text("ScalingBound/override-deployment-web")
        browser.tab_to("Saved per hour")
        browser.press(LEFT)
        browser.wait_text(f"{report('savings')['series']['saved'][-2]:.2f} EUR", ".chart-readout")
        browser.check_page("savings")
        browser.go("/cost/budgets")
        browser.wait_text("2,000.00 EUR")
        browser.check_page("budgets")

    @full
    def test_zz_export_and_new_budget(self):
        browser, path = self.browser, f"{self.cluster.dir}/costs.csv"
        browser.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=self.cluster.dir)
        browser.go("/cost?namespace=batch")
        browser.click("Export CSV")
        browser.wait("the download", lambda: os.path.exists(path) and os.path.getsize(path))
        with open(path, encoding="utf-8") as file:
            self.assertRegex(file.read(), r"(?s)BilledCost.*reports")
        browser.click("Budgets")
        browser.click("New budget")
        browser.fill("Amount for each month", "75.5")
        browser.press(ENTER)
        self.apply_plan()
        browser.wait_text("75.50", "tbody")
        browser.go("/cost")
        browser.check_page("cost-all")


if __name__ == "__main__":
    main(__doc__)
