#!/usr/bin/env python3
"""Tests the Graph tab and the tabs and actions of a Stack.

Usage: stack_test.py [unittest arguments]
"""
import json

from browser import DOWN, ENTER, ESCAPE, MARKUP, UP, ConsoleTest, full, main
from cluster import wait_for
from graph_test import MERGE, STACKS, create_stuck, large, resource, shop, stack

PAGE = "/objects/infra.tutti.dev/v1/stacks/default"
BOXES = """return Object.fromEntries([...document.querySelectorAll('.graph-node')].map((e) =>
    [e.querySelector('b').textContent,
     [e.offsetLeft, e.offsetTop, e.offsetWidth, e.offsetHeight]]))"""
SCALE = "const e = document.querySelector('.graph-node'); " \
        "return e.getBoundingClientRect().width / e.offsetWidth"
NODE = "return [...document.querySelectorAll('[data-node]')]" \
       ".find((e) => e.querySelector('b').textContent === arguments[0])"


class Stack(ConsoleTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        create_stuck(cls.cluster, shop())

    def node(self, label):
        return self.browser.wait_js(NODE, label)

    def apply_button(self):
        return self.browser.wait_js("return [...document.querySelectorAll('main button')]"
                                    ".find((e) => /^Apply/.test(e.innerText) && !e.ariaDisabled)")

    def focused(self):
        return self.browser.js("return document.activeElement.querySelector('b').textContent")

    def assert_no_overlap(self):
        boxes = list(self.browser.js(BOXES).items())
        for index, (name, (x, y, width, height)) in enumerate(boxes):
            for other, (left, top, *_) in boxes[:index]:
                self.assertTrue(abs(x - left) >= width or abs(y - top) >= height, (name, other))

    def test_cause_is_beside_the_stuck_resource_and_keys_follow_edges(self):
        browser = self.browser
        browser.go(f"{PAGE}/shop")
        browser.wait_text("node", ".graph-note")
        browser.wait_text("Pod search-", ".panel")
        self.assertRegex(browser.text(".panel"), r"Blocks\s+web\s+Waiting\s+web-address")
        self.assert_no_overlap()
        browser.check_page("stack")
        browser.tab_to(self.node("search"))
        browser.press(DOWN, DOWN, UP, ENTER)
        self.assertEqual(self.focused(), "web")
        browser.wait_text("web", ".panel h2")
        self.assertIn("node=Deployment.apps", browser.path())
        browser.press(ESCAPE)
        browser.wait_text("search", ".panel h2")
        browser.click("All layers")
        browser.wait_text("ReplicaSet", ".graph-node")
        self.assert_no_overlap()
        browser.click("Show as a table")
        browser.wait_text("search (owner)", ".graph-table")

    def test_change_of_state_moves_nothing_and_text_is_not_markup(self):
        browser = self.browser
        machine = {"StartAt": "A", "States": {"A": {"Type": "Fail", "Error": MARKUP}}}
        api = "workflow.tutti.dev/v1"
        manifest = stack(
            "live", resource("live-b"), resource("live-d", needs=["live-b", "live-c"]),
            resource("live-a", "StateMachine", api=api, spec={"definition": json.dumps(machine)}),
            resource("live-c", "Execution", ["live-a"], api, spec={"stateMachine": "live-a"}),
        )  # fmt: skip
        manifest["spec"]["suspend"] = True
        self.apply(manifest)
        browser.go(f"{PAGE}/live")
        browser.wait_text("live-d", ".graph-node")
        before = browser.js(BOXES)
        self.cluster.call("PATCH", f"{STACKS}/live", {"spec": {"suspend": False}}, MERGE)
        browser.wait_text("<img", ".graph-note")
        self.assertEqual(browser.js(BOXES), before)
        self.assertEqual(browser.count("[data-injected], img[src=x]"), 0)

    @full
    def test_suspend_resume_and_roll_back(self):
        browser = self.browser
        for value in "12":
            self.apply(stack("steps", resource("steps-value", data={"n": value})))
            self.cluster.ctl("wait", "stack/steps", "--for=condition=Ready")
        browser.go(f"{PAGE}/steps/resources")
        browser.wait_text("steps-value", "table")
        browser.click("Suspend")
        browser.wait_text("Resume", ".page-header")
        browser.click("Resume")
        browser.click(self.apply_button())
        browser.click("Roll back")
        browser.wait_text("--to-revision 1", "dialog")
        browser.click("Review the plan")
        browser.click(self.apply_button())
        path = "/api/v1/namespaces/default/configmaps/steps-value"
        wait_for("the rollback", lambda: self.cluster.call("GET", path)["data"]["n"] == "1")

    def test_thousand_resources_stay_readable(self):
        browser = self.browser
        create_stuck(self.cluster, large("big", 1000))
        browser.go(f"{PAGE}/big")
        browser.wait_text("498 × big-z", ".graph-node")
        browser.wait_text("node", ".graph-note")
        self.assertLess(browser.count(".graph-node"), 10)
        self.assertGreater(browser.js(SCALE), 0.7)
        browser.fill("Find in the graph", "big-k497")
        browser.press(ENTER)
        browser.wait_text("big-k497", ".graph-node[data-selected]")
        self.assertGreater(browser.js(SCALE), 0.7)
        browser.wait_js("const e = document.querySelector('[data-selected]'),"
                        "r = e.getBoundingClientRect();"
                        "return e.contains(document.elementFromPoint(r.x + 20, r.y + 20))")

    def test_reader_of_one_namespace_sees_the_graph_but_cannot_act(self):
        rule = {"apiGroups": ["infra.tutti.dev", "apps", ""], "verbs": ["get", "list", "watch"],
                "resources": ["stacks", "deployments", "replicasets", "pods"]}  # fmt: skip
        self.apply({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
                    "metadata": {"name": "stack-reader"}, "rules": [rule]})  # fmt: skip
        self.add_user("reader", "stack-reader", "default")
        self.sign_in("reader")
        self.browser.go(f"{PAGE}/shop/graph?layers=all")
        self.browser.wait_text("node", ".graph-note")
        self.browser.wait_text("secrets", ".stack-graph-hidden")
        self.browser.wait_js("return /permission to patch/.test(arguments[0].dataset.reason)",
                             self.browser.control("Suspend"))  # fmt: skip

    @full
    def test_drift_is_listed(self):
        manifest = stack("kept", resource("kept-value", data={"n": "1"}))
        manifest["spec"]["driftPolicy"] = "Report"
        self.apply(manifest)
        self.cluster.ctl("wait", "stack/kept", "--for=condition=Ready")
        self.browser.go(f"{PAGE}/kept/drift")
        self.browser.wait_text("No drift is reported")
        self.cluster.call("PATCH", "/api/v1/namespaces/default/configmaps/kept-value",
                          {"data": {"n": "2"}}, MERGE)  # fmt: skip
        self.browser.wait_text("ConfigMap kept-value", "table")
        self.browser.check_page("stack-drift")

    @full
    def test_other_views_are_accessible(self):
        create_stuck(self.cluster, large("wide", 200))
        for name, path in (
            ("stack-layers", f"{PAGE}/shop/graph?layers=all"),
            ("stack-table", f"{PAGE}/shop/graph?form=table"),
            ("stack-resources", f"{PAGE}/shop/resources"),
            ("stack-large", f"{PAGE}/wide/graph?find=app"),
            ("deployment-graph", "/objects/apps/v1/deployments/default/search/graph"),
        ):
            self.browser.go(path)
            self.browser.check_page(name)


if __name__ == "__main__":
    main(__doc__)
