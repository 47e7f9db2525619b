#!/usr/bin/env python3
"""Tests the workflow editor, the execution page and the approvals inbox."""
import glob
import json
import os

from browser import DOWN, END, ENTER, MARKUP, PHONE, ConsoleTest, full, main
from cluster import wait_for

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..")
OBJECTS = "/objects/workflow.tutti.dev/v1"
API = "/apis/workflow.tutti.dev/v1/namespaces/default"
DRAFT = """const key = Object.keys(localStorage).find((k) => k.endsWith(arguments[0]));
    return key && JSON.parse(localStorage[key]).value.text"""


def machine(name, definition, namespace="default"):
    text = definition if isinstance(definition, str) else json.dumps(definition, indent=2)
    return {"apiVersion": "workflow.tutti.dev/v1", "kind": "StateMachine",
            "metadata": {"name": name, "namespace": namespace}, "spec": {"definition": text}}


def approval(title, *assignees):
    ask = {"Type": "Task", "Resource": "approval", "End": True, "TimeoutSeconds": 7200,
           "Parameters": {"title": title, "reason": f"Above the limit. {MARKUP}", "total": 1200,
                          "assignees": assignees}}  # fmt: skip
    return {"StartAt": MARKUP, "States": {MARKUP: ask}}


class Workflows(ConsoleTest):
    def get(self, path):
        return self.cluster.call("GET", f"{API}/{path}")

    def start(self, name, data=None, namespace="default"):
        self.cluster.ctl("workflow", "start", name, "--name", name, "-n", namespace,
                         "--input", json.dumps(data or {}))  # fmt: skip

    def enter(self, field, text):
        self.browser.tab_to(field)
        self.browser.fill(field, text)

    def insert(self, between, kind, name):
        browser = self.browser
        browser.activate(f"Insert a state between {between}")
        browser.activate(kind)
        browser.wait_js("return document.activeElement.value === arguments[0]", kind)
        browser.type(name)
        browser.press(ENTER)
        browser.find(f'[data-node="state/{name}"]')

    def test_draw_run_and_approve_by_keyboard(self):
        browser = self.browser
        browser.go("/editor")
        self.insert("the start and Done", "Approval", "Review")
        self.enter("Title", "Refund for Ada")
        browser.activate("Add catcher")
        browser.find('[data-node="state/Fail"]')
        browser.open(browser.path())  # the draft survives a reload
        browser.find('[data-node="state/Fail"]')
        browser.check_page("editor")
        browser.activate("Test")
        browser.activate("Run test")
        browser.wait_text("The test succeeded")
        browser.activate("Review and save")
        self.enter("Workflow name", "refund")
        browser.press(ENTER)
        browser.wait("the plan", lambda: browser.path().startswith("/plan/"))
        browser.wait_text("Apply", "main .button.primary")
        browser.activate("Apply")
        browser.activate("Start execution")
        self.enter("Input", '{"amount": 30}')
        browser.activate("Start")
        browser.wait_text("Waiting", ".panel")
        execution = browser.path()

        browser.resize(*PHONE)
        browser.go("/approvals")
        browser.activate("Refund for Ada")
        browser.wait_text('"amount": 30')
        browser.wait_text("Review", ".wf-rows")
        self.enter("Comment", "A good customer")
        browser.check_page("approval-phone")
        browser.activate("Approve")
        browser.wait_gone("Refund for Ada", "main .card")
        browser.go(execution)
        browser.wait_text("A good customer", ".panel")
        output = self.get(f"executions/{execution.split('/')[6]}")["status"]["output"]
        self.assertEqual(output["approval"]["by"], "admin")

    def complete(self, state, *result):
        def find():
            return [t["metadata"]["name"] for t in self.get("tasks")["items"]
                    if t["spec"]["state"] == state and not t.get("status", {}).get("phase")]

        self.cluster.ctl("workflow", "complete-task", wait_for(state, find)[0], *result)

    def test_execution(self):
        browser = self.browser
        with open(f"{ROOT}/docs/examples/order/order.json", encoding="utf-8") as handle:
            self.apply(machine("order", handle.read()))
        self.start("order", {"customer": "Ada", "item": "lamp", "count": 1, "total": 1200})
        browser.go(f"{OBJECTS}/executions/default/order")
        self.complete("Hold stock", "--output", '{"id": "h1"}')
        self.cluster.ctl("workflow", "approve", "order")
        self.complete("Charge", "--error", "Busy")
        self.complete("Charge", "--error", "Declined", "--cause", MARKUP)
        self.complete("Release stock", "--output", "true")
        browser.wait_text("Cancelled", ".wf-rows")
        browser.click(browser.find('[data-node="state/Charge"]'))
        for text in ("Caught", "Failed: Busy", MARKUP, "Added to the data"):
            browser.wait_text(text, ".panel")
        self.assertIn("Charge", browser.text('.wf-row[aria-selected="true"]'))
        browser.check_page("execution")
        browser.js("document.querySelector('.wf-rows').focus()")
        browser.press(DOWN)
        browser.find('[data-node="state/Release stock"][aria-pressed="true"]')
        browser.click("Redrive")
        wait_for("a redrive", lambda: self.get("executions/order")["status"].get("redriveCount"))

    def test_edits_keep_the_rest_of_the_text(self):
        browser = self.browser
        text = ('{"States":{"2":{"Type":"Pass","Result":[9007199254740993, 1.0,"\\u00e9"],\n'
                '\t"Comment":"x","Next":"1"},"1":{"Type":"Pass","End":true}},"StartAt":"2"}')
        self.apply(machine("exact", text))
        uid = self.get("statemachines/exact")["metadata"]["uid"]
        browser.go("/editor?name=exact&state=1")
        browser.fill("Name", "constructor")
        browser.press(ENTER)
        renamed = text.replace('"1"', '"constructor"')
        self.assertEqual(browser.wait_js(DRAFT, uid), renamed)
        browser.click("Insert before")
        browser.click("Map")
        browser.click("Delete state")
        self.assertEqual(browser.js(DRAFT, uid), renamed)

    def test_a_link_cannot_add_to_the_copied_command(self):
        self.browser.go(f"{OBJECTS}/statemachines?namespace=a%03id%0A")
        self.browser.wait_text("-n 'a\ufffdid\ufffd'", ".command")

    def test_inbox_of_an_approver_in_one_namespace(self):
        browser = self.browser
        self.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}},
                   machine("other", approval("Not for Ann", "bob"), "shop"),
                   machine("own", approval(MARKUP, "ann"), "shop"),
                   machine("hidden", approval("Elsewhere")))  # fmt: skip
        self.start("hidden")
        for name in ("other", "own"):
            self.start(name, namespace="shop")
        self.add_user("ann", "tutti:approver", "shop")
        self.sign_in("ann")
        browser.go("/approvals")
        browser.wait_text("1 request for you to decide, 1 for others")
        self.assertRegex(browser.text(".wf-requests"), "(?s)For you.*<img.*For others.*Not for Ann")
        browser.click("Not for Ann")
        browser.find('[data-reason^="You are not an assignee"]')
        browser.click(browser.find(".wf-request"))
        browser.wait_text(MARKUP, ".wf-rows")
        browser.check_page("approvals")
        browser.click("Reject")
        browser.wait_text("0 requests for you")

    @full
    def test_stop_publish_and_read_only_user(self):
        browser = self.browser
        self.apply(machine("long", approval("Long")))
        self.start("long")
        browser.go(f"{OBJECTS}/statemachines/default/long")
        browser.click("Publish version")
        browser.click("Publish")
        browser.wait_text("Published version 1")
        browser.check_page("statemachine")
        browser.go(f"{OBJECTS}/executions/default/long")
        browser.click("Stop")
        browser.click("Stop the execution")
        browser.wait_text("Aborted", ".panel")
        self.add_user("reader")
        self.sign_in("reader")
        for tab, text in (("steps?event=2", '"input"'), ("data", "StartAt")):
            browser.go(f"{OBJECTS}/executions/default/long/{tab}")
            browser.wait_text(text)
            browser.check_page(f"execution-{tab[:5]}")
        browser.find('[data-reason*="patch executions"]')
        browser.go("/editor?name=long&pane=code")
        browser.find('[data-reason*="update statemachines"]')
        browser.wait_text("StartAt")
        browser.check_page("editor-code")

    @full
    def test_40000_events(self):
        browser = self.browser
        step = {"StartAt": "A", "States": {"A": {"Type": "Pass", "End": True}}}
        each = {"Type": "Map", "ItemProcessor": step, "MaxConcurrency": 200, "End": True}
        self.apply(machine("large", {"StartAt": "M", "States": {"M": each}}))
        self.start("large", [0] * 10000)
        wait_for("the end", lambda: self.get("executions/large")["status"].get("completionTime"))
        browser.go(f"{OBJECTS}/executions/default/large")
        browser.wait_text("40,006 events")
        browser.js("document.querySelector('.wf-rows').focus()")
        browser.press(END)
        browser.wait_text("Item 9999", ".wf-rows")
        self.assertLess(browser.count("*"), 1000)
        browser.check_page("execution-large")

    @full
    def test_examples_survive_the_editor(self):
        browser = self.browser
        for path in glob.glob(f"{ROOT}/docs/examples/**/*.json", recursive=True):
            with open(path, encoding="utf-8") as handle:
                text = handle.read()
            if '"StartAt"' not in text:
                continue
            self.apply(machine("example", text))
            uid = self.get("statemachines/example")["metadata"]["uid"]
            for state in json.loads(text)["States"]:
                browser.go(f"/editor?name=example&state={state}")
                browser.click("Insert before")
                browser.click("Wait")
                self.assertIn('"Seconds": 5', browser.wait_js(DRAFT, uid))
                browser.click("Delete state")
                self.assertFalse(browser.js(DRAFT, uid), "the text equals the stored definition")
            browser.click("Test")
            browser.click("Run test")
            browser.wait_text("Result", "h3")
            browser.check_page("editor-test")


if __name__ == "__main__":
    main(__doc__)
