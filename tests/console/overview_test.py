#!/usr/bin/env python3
"""Tests the overview, and the journey from it to the reason why a Stack is stuck.

Usage: overview_test.py [unittest arguments]
"""
import json

from browser import MARKUP, PHONE, ConsoleTest, main, wait_for

INFRA, FLOW = "infra.tutti.dev/v1", "workflow.tutti.dev/v1"


def manifest(version, kind, name, namespace=None, **fields):
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def deployment(name, replicas):
    template = {"metadata": {"labels": {"app": name}},
                "spec": {"containers": [{"name": name, "image": name}]}}  # fmt: skip
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return manifest("apps/v1", "Deployment", name, spec=spec)


def stack(name, namespace, *objects):
    resources = [{"name": one["metadata"]["name"], "object": one} for one in objects]
    return manifest(INFRA, "Stack", name, namespace, spec={"resources": resources})


def execution(name, namespace, state):
    definition = json.dumps({"StartAt": "Charge", "States": {"Charge": state}})
    spec = {"stateMachine": name, "definition": definition}
    return manifest(FLOW, "Execution", name, namespace, spec=spec)


class Overview(ConsoleTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.browser.wait_text("Nothing is deployed yet")
        settings = manifest("v1", "ConfigMap", "settings")
        cls.apply(manifest("v1", "Namespace", "shop"), manifest("v1", "Namespace", "billing"))
        cls.apply(stack("storefront", "shop", settings, deployment("web", 3)),
                  stack("ledger", "billing", settings),
                  execution("invoice-1042", "billing",
                            {"Type": "Fail", "Error": "CardDeclined", "Cause": MARKUP}),
                  execution("invoice-1041", "billing", {"Type": "Succeed"}),
                  manifest(FLOW, "Approval", "refund", "billing", spec={"title": "Refund"}),
                  manifest("delivery.tutti.dev/v1", "KPI", "stable", "billing",
                           spec={"metric": "ChangeFailureRate", "target": "15%"}))
        why = f"/apis/{INFRA}/namespaces/shop/stacks/storefront/why"
        wait_for("the pods", lambda: cls.cluster.call("GET", why)["chain"][-1]["more"] == 2)
        kpi = "/tutti/v1/kpi?namespace=billing&names=stable"
        wait_for("the KPI", lambda: cls.cluster.call("GET", kpi)["items"][0]["status"] == "Met")

    def test_find_why_a_stack_is_stuck(self):
        browser = self.browser
        browser.go("/")
        browser.wait_text("and 2 more: is not scheduled", ".overview-entry")
        browser.wait_text(MARKUP, ".overview-entry")
        browser.wait_text("1 approval", ".overview-entry")
        browser.wait_text("0 of 3 replicas ready")
        browser.wait_text("leader", ".overview-server")
        self.assertIn("invoice-1042", browser.text(".overview-entry:first-child"))  # worst first
        self.assertNotIn("Deployment", browser.text(".overview-title"))  # the Stack stands for it
        browser.wait_text("On target", ".overview-kpis")
        self.assertRegex(browser.text(".overview-kpis"), r"billing\s+Change failure rate stable")
        browser.check_page("overview")
        browser.activate("Inspect Stack storefront")
        browser.wait_text("Root cause", ".panel")
        self.assertRegex(browser.text(".panel .is-cause"), r"(?s)Pod web-.*0/0 nodes are")
        browser.activate(browser.find(".panel .is-cause a"))
        browser.wait_text("Why it is not ready", ".why-card")
        self.assertIn("/pods/shop/web-", browser.path())
        browser.go("/objects/apps/v1/deployments/shop/web")
        browser.wait_text("Root cause", ".why-card")
        browser.check_page("why")

    def test_a_user_with_one_namespace_sees_only_that_one_and_it_stays_live(self):
        browser = self.browser
        self.add_user("reader", namespace="billing")
        self.sign_in("reader")
        browser.wait_text("in the namespace billing")
        browser.wait_text("invoice-1042")
        browser.wait_text("at most 15%", ".overview-kpis")
        self.assertRegex(browser.text(".overview-kpis"), r"Lead time\s+no data")
        browser.find(".overview-trend[aria-label='Data on 1 of 30 days']")
        self.apply(execution("invoice-1043", "billing", {"Type": "Fail"}))
        browser.wait_text("invoice-1043")
        self.cluster.call("DELETE", f"/apis/{FLOW}/namespaces/billing/executions/invoice-1043")
        browser.wait_gone("invoice-1043")
        self.assertNotRegex(browser.text("main"), "shop|storefront|Control plane|your decision")
        browser.resize(*PHONE)
        browser.check_page("overview-phone")


if __name__ == "__main__":
    main(__doc__)
