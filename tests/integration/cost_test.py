#!/usr/bin/env python3
"""Tests prices, reports, plans and Budgets through tuttictl, on a stepped wall clock.

Usage: cost_test.py [unittest arguments]
"""
import csv
import datetime
import glob
import json
import os
import shutil
import subprocess
import time
import unittest
from unittest import mock

from clocks_test import FAKETIME
from cluster import HANG_S, Cluster, preload, run_tests, wait_for
from ctl_test import Ctl

COST = "cost.tutti.dev/v1"
BOOK = {"apiVersion": COST, "kind": "PriceBook", "metadata": {"name": "book"}, "spec": {"prices": [
    {"provider": "cluster", "sku": "cpu", "unit": "CoreHour", "price": 0.5}]}}  # fmt: skip


def deployment(name, replicas, cpu="1"):
    container = {"name": "c", "image": "none", "resources": {"requests": {"cpu": cpu}}}
    labels = {"app": name}
    return {"apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": name, "labels": {"team": "blue"}},
            "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {
                "metadata": {"labels": labels}, "spec": {"containers": [container]}}}}  # fmt: skip


def aws_offer(products):
    """Returns an offer file with one product for each (price, attributes)."""
    offer = {"products": {}, "terms": {"OnDemand": {}}}
    for index, (price, attributes) in enumerate(products):
        sku = f"SKU{index}"
        offer["products"][sku] = {"attributes": {"regionCode": "eu-central-1", **attributes}}
        offer["terms"]["OnDemand"][sku] = {f"{sku}.T": {
            "effectiveDate": "2020-01-01T00:00:00Z", "priceDimensions": {f"{sku}.T.D": {
                "unit": "Hrs", "beginRange": "0", "pricePerUnit": {"USD": price}}}}}  # fmt: skip
    return offer


@unittest.skipUnless(FAKETIME, "the package faketime is not installed")
class Cost(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.cluster.issue("user", "ann")
        cls.server = cls.cluster.servers["s1"]
        cls.ctl = Ctl(cls.cluster, [cls.server])
        cls.ann = Ctl(cls.cluster, [cls.server], "ann")
        cls.offset_s = 0
        cls.step(0)
        cls.server.stop()
        # A renewal after a step would be dated in the future, and clients would reject it.
        cls.cluster.issue("server", "s1", "--hours", "240")
        cls.start()
        cls.ctl.ok("apply", "-f", "-", stdin=json.dumps(BOOK))

    @classmethod
    def start(cls):
        with mock.patch.dict(os.environ, LD_PRELOAD=preload(FAKETIME[0]), FAKETIME_NO_CACHE="1",
                             FAKETIME_TIMESTAMP_FILE=f"{cls.cluster.dir}/clock",
                             FAKETIME_DONT_FAKE_MONOTONIC="1"):  # fmt: skip
            cls.server.start(wait=True)

    @classmethod
    def step(cls, hours):
        """Steps the server's clock."""
        cls.offset_s += hours * 3600
        with open(f"{cls.cluster.dir}/clock.new", "w", encoding="ascii") as file:
            file.write(f"{cls.offset_s:+d}")
        os.replace(f"{cls.cluster.dir}/clock.new", f"{cls.cluster.dir}/clock")

    def setUp(self):
        self.ns = "-".join(self.id().split(".")[-1].split("_")[1:4])
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.ns}},
                          codes=(201,))  # fmt: skip

    def apply(self, item):
        self.ctl.ok("apply", "-n", self.ns, "-f", "-", stdin=json.dumps(item))

    def write(self, name, text):
        with open(f"{self.cluster.dir}/{name}", "w", encoding="utf-8") as file:
            file.write(text)
        return file.name

    def report(self, *args):
        return self.ctl.json("cost", *args, "-n", self.ns)

    def wait_rate(self, hourly):
        def has_rate():
            self.cluster.start_pods(self.ns)
            return self.report()["monthlyRate"] == hourly * 730

        wait_for(f"a rate of {hourly}", has_rate)

    def wait_metrics(self, *lines):
        def scrape():
            with self.cluster.pooled_client() as client:
                return client.call("GET", "/metrics").text

        for line in lines:
            wait_for(line, lambda line=line: line in scrape().splitlines(), step_s=0.2)
        return scrape()

    def test_autoscaler_series_are_limited(self):
        spec = {"maxReplicas": 7,
                "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "none"}}
        path = f"/apis/autoscaling/v2/namespaces/{self.ns}/horizontalpodautoscalers"
        for i in range(27):
            self.cluster.call("POST", path, {"metadata": {"name": f"h{i}"}, "spec": spec},
                              codes=(201,))  # fmt: skip
        text = self.wait_metrics(
            'tutti_horizontalpodautoscalers{state="Failing"} 27', "tutti_cost_metrics_omitted 2",
            "tutti_horizontalpodautoscaler_spec_max_replicas"
            f'{{namespace="{self.ns}",horizontalpodautoscaler="h0"}} 7')  # fmt: skip
        self.assertEqual(text.count("tutti_horizontalpodautoscaler_spec_max_replicas{"), 25)
        self.cluster.call("DELETE", path)

    def test_ledger_survives_an_outage_and_is_exported(self):
        began = time.time()
        self.apply(deployment("web", 2))
        self.wait_rate(1)
        self.step(3)
        self.apply({"apiVersion": COST, "kind": "ScalingBound", "metadata": {"name": "off"},
                    "spec": {"max": 0, "targetRef": {"kind": "Deployment", "name": "web"}}})
        self.wait_rate(0)
        self.server.kill()
        self.step(7)
        self.start()
        (web,) = self.report("savings")["groups"]
        slack_s = 2 * (time.time() - began) + 1  # the clock also runs between the steps
        self.assertAlmostEqual(web["runningSeconds"], 2 * 3 * 3600, delta=slack_s)
        self.assertAlmostEqual(web["baselineSeconds"], 2 * 10 * 3600, delta=slack_s)
        hours = [row["start"] for row in self.report("savings", "--by", "hour")["groups"]]
        self.assertEqual(len(set(hours)), len(hours))
        self.assertIn(len(hours), (11, 12))
        for age in ("30m", "1h30m", "1.5d", "999999d"):
            self.assertTrue(self.report("savings", "--since", age)["groups"], age)
        self.assertIn("or an age", self.ctl.run("cost", "--since=-1h", "-n", self.ns).stderr)
        self.assertRegex(self.ctl.ok("cost", "savings", "-n", self.ns),
                         r"Deployment/web +6h0.*% +ScalingBound/off")  # fmt: skip
        self.assertRegex(self.ctl.ok("cost", "--by", "label:team", "-n", self.ns),
                         r"(?s)blue +3\.\d\d +100.00% +█+\n.*Cost per hour.*┤")  # fmt: skip

        text = self.ctl.ok("cost", "export", "-n", self.ns)
        rows = list(csv.DictReader(text.splitlines()))
        self.assertAlmostEqual(sum(float(row["BilledCost"]) for row in rows), web["cost"])
        self.assertEqual(json.loads(rows[0]["Tags"]), {"team": "blue"})
        if validator := shutil.which("focus-validator"):
            # It opens its data files by paths that are relative to its installation.
            (packages,) = glob.glob(f"{os.path.dirname(validator)}/../lib/*/site-packages")
            command = ["focus-validator", "--data-file", self.write("focus.csv", text)]
            done = subprocess.run(command, capture_output=True, text=True, timeout=HANG_S,
                                  cwd=packages)  # fmt: skip
            self.assertIn("Validation succeeded", done.stdout, done.stderr)

    def test_paused_deployment_is_charged_for_its_pods(self):
        self.apply(deployment("web", 2, cpu="4"))
        self.wait_rate(4)
        paused = deployment("web", 3, cpu="1m")
        paused["spec"]["paused"] = True
        self.apply(paused)
        self.wait_rate(6)

    def test_recreated_namespace_starts_without_costs(self):
        path = "/api/v1/namespaces"
        self.apply(deployment("web", 2))
        self.wait_rate(1)
        self.step(1)
        self.cluster.call("DELETE", f"{path}/{self.ns}")
        wait_for("the namespace is recreated", lambda: self.cluster.call(
            "POST", path, {"metadata": {"name": self.ns}}, codes=(201, 409))["kind"] == "Namespace")
        self.assertEqual(self.report()["groups"], [])
        self.assertIn(self.ns, [one["name"] for one in self.ctl.json("cost", "-A")["groups"]])

    def test_oversized_stack_annotation_is_not_recorded(self):
        for name, size in (("a", 2000), ("b", 100000)):
            item = deployment(name, 1)
            item["metadata"]["annotations"] = {"infra.tutti.dev/stack": "a/" + "x" * size}
            self.cluster.call("POST", f"/apis/apps/v1/namespaces/{self.ns}/deployments", item,
                              codes=(201,))  # fmt: skip
        self.wait_rate(1)
        self.assertEqual([g["name"] for g in self.report("--by", "stack")["groups"]], ["(none)"])

    def test_reports_and_budgets_need_permissions(self):
        def bind(name, role_kind):
            self.apply({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                        "metadata": {"name": name}, "roleRef": {"kind": role_kind, "name": name},
                        "subjects": [{"kind": "User", "name": "ann"}]})  # fmt: skip

        self.assertIn("costreports", self.ann.run("cost", "-n", self.ns).stderr)
        bind("view", "ClusterRole")
        wait_for("the permission", lambda: self.ann.run("cost", "-n", self.ns).returncode == 0)
        self.assertIn("in all namespaces", self.ann.run("cost", "export", "-A").stderr)
        self.apply({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
                    "metadata": {"name": "budgets"}, "rules": [{
                        "apiGroups": ["cost.tutti.dev"], "resources": ["budgets"],
                        "verbs": ["*"]}]})  # fmt: skip
        bind("budgets", "Role")
        budget = {"apiVersion": COST, "kind": "Budget", "metadata": {"name": "b"},
                  "spec": {"amount": 1, "targets": [{"selector": {}}]}}  # fmt: skip
        wait_for("the refusal", lambda: "stopping and starting requires" in self.ann.run(
            "apply", "-n", self.ns, "-f", "-", stdin=json.dumps(budget)).stderr)  # fmt: skip

    def test_budget_warns_then_stops_then_releases(self):
        def set_amount(amount, state):
            self.apply({"apiVersion": COST, "kind": "Budget", "metadata": {"name": "b"},
                        "spec": {"amount": amount, "targets": [{"selector": {}}]}})  # fmt: skip
            wait_for(state, lambda: self.ctl.json("get", "budget", "b", "-n", self.ns)
                     ["status"].get("state") == state)  # fmt: skip

        def hours_left():
            now = datetime.datetime.fromtimestamp(time.time() + self.offset_s, datetime.UTC)
            end = now.replace(day=1) + datetime.timedelta(days=32)
            end = end.replace(day=1, hour=0, minute=0)
            return (end - now).total_seconds() / 3600

        if hours_left() < 5:
            self.step(5)
        self.apply(deployment("web", 2))
        self.wait_rate(1)
        self.wait_metrics(f'tutti_namespace_hourly_cost{{namespace="{self.ns}"}} 1')
        set_amount(hours_left() / 0.75, "WithinBudget")
        set_amount(hours_left() / 0.85, "AtRisk")
        wait_for("the Event", lambda: "AtRisk" in self.ctl.ok("get", "events", "-n", self.ns))
        self.step(2)
        set_amount(1.5, "Exceeded")
        self.wait_rate(0)
        self.assertEqual(self.report("savings")["groups"][0]["decision"], "Budget/b")
        self.assertRegex(self.ctl.ok("get", "budgets", "-n", self.ns), r"b +1\.5 +2\.\d+ .*USD")
        self.wait_metrics('tutti_budgets{state="Exceeded"} 1',
                          'tutti_scaling_bounds{source="Budget"} 1',
                          f'tutti_budget_spec_amount{{namespace="{self.ns}",budget="b"}} 1.500000')
        set_amount(10000, "WithinBudget")
        self.wait_rate(1)

    def test_plan_prices_imported_and_unpriced_objects(self):
        linux = {"instanceType": "t3.small", "operatingSystem": "Linux", "tenancy": "Shared",
                 "vcpu": "2", "memory": "1,952.5 GiB"}  # fmt: skip
        aws = aws_offer([
            ("0.0240000000", linux), ("0.9", {**linux, "operatingSystem": "Windows"}),
            ("0.9", {**linux, "capacitystatus": "UnusedCapacityReservation"}),
            ("0.0000000000", {**linux, "instanceType": "p9.huge"}),
            ("0.021", {"instanceType": "db.t3.micro", "databaseEngine": "PostgreSQL",
                       "deploymentOption": "Single-AZ"})])  # fmt: skip
        vm = {"currencyCode": "USD", "retailPrice": 0.096, "armRegionName": "eastus",
              "armSkuName": "Standard_D2s_v5", "productName": "Virtual Machines Dsv5 Series",
              "serviceName": "Virtual Machines", "type": "Consumption",
              "unitOfMeasure": "1 Hour"}  # fmt: skip
        azure = {"Items": [vm, {**vm, "skuName": "D2s v5 Spot", "retailPrice": 0.01},
                           {**vm, "skuName": "D2s v5 Low Priority"},
                           {**vm, "type": "Reservation"}]}  # fmt: skip
        sizes = {"vCPUs": "4", "vCPUsAvailable": "2", "MemoryGB": "8"}
        skus = [{"resourceType": "virtualMachines", "name": "Standard_D2s_v5",
                 "capabilities": [{"name": k, "value": v} for k, v in sizes.items()]}]  # fmt: skip
        book = self.ctl.ok("cost", "import", "clouds", self.write("aws.json", json.dumps(aws)),
                           self.write("azure.json", json.dumps(azure)),
                           self.write("skus.json", json.dumps(skus)))  # fmt: skip
        self.ctl.ok("apply", "-f", "-", stdin=book)
        prices = self.ctl.json("get", "pricebook", "clouds")["spec"]["prices"]
        self.assertEqual([(row["sku"], row["price"]) for row in prices], [
            ("t3.small", 0.024), ("db.t3.micro/postgres", 0.021), ("Standard_D2s_v5", 0.096),
            ("Standard_D2s_v5", 0.01)])  # fmt: skip
        self.assertEqual([(row.get("cpu"), row.get("memory")) for row in prices],
                         [("2", "1999360Mi"), (None, None), ("2", "8Gi"), ("2", "8Gi")])

        def server(size):
            return {"apiVersion": "infra.tutti.dev/v1", "kind": "Server", "spec": {"aws": {
                "region": "eu-central-1", "credentialsSecretRef": {"name": "aws"},
                "imageId": "ami-1", "instanceType": size}}}  # fmt: skip

        def stack(**resources):
            return {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": "s"},
                    "spec": {"resources": [{"name": name, "object": item}
                                           for name, item in resources.items()]}}  # fmt: skip

        self.apply(stack(web=deployment("web", 2), old=deployment("old", 1)))
        self.wait_rate(1.5)
        self.assertEqual(self.report("--by", "stack")["groups"][0]["name"], f"{self.ns}/s")
        desired = stack(web=deployment("web", 4), small=server("t3.small"), huge=server("p9.huge"))
        plan = self.ctl.run("plan", "-n", self.ns, "-f", "-", stdin=json.dumps(desired)).stdout
        for line in ("Deployment web: 730.00 -> 1460.00", "Deployment old: 365.00 -> 0.00",
                     "small: 0.00 -> 17.52", "huge: 0.00 -> unpriced",
                     "Change: +382.52 USD per month, without 1 unpriced"):  # fmt: skip
            self.assertIn(line, plan)

    def test_new_book_cannot_change_the_currency(self):
        def create(name, currency, code):
            book = {**BOOK, "metadata": {"name": name}, "spec": {**BOOK["spec"], **currency}}
            return self.cluster.call("POST", f"/apis/{COST}/pricebooks?dryRun=All", book,
                                     codes=(code,))  # fmt: skip

        status = create("aws", {"currency": "EUR"}, 403)
        self.assertIn("currency from USD to EUR", status["message"])
        create("aws", {}, 201)
        create("other", {"currency": "EUR"}, 201)  # sorts after the first, and is ignored

    def test_invalid_prices_are_rejected_by_path(self):
        for row, path in (({"price": -1}, "price"), ({"unit": "CoreHour"}, "unit"),
                          ({"startDate": "2027-02-30"}, "startDate")):  # fmt: skip
            book = {**BOOK, "spec": {"prices": [{"provider": "a", "price": 1, **row}]}}
            done = self.ctl.run("apply", "-f", "-", stdin=json.dumps(book))
            self.assertIn(f"spec.prices[0].{path}", done.stderr)


if __name__ == "__main__":
    run_tests(__doc__)
