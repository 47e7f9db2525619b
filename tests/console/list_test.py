#!/usr/bin/env python3
"""Tests the list of any kind, and that its data is either current or marked as stale."""
import contextlib

from browser import DOWN, END, ENTER, HOME, MARKUP, ConsoleTest, full, main
from cluster import wait_for

MAPS = "/api/v1/namespaces/default/configmaps"
WIDGETS = "/objects/example.com/v1/widgets"
NAMES = "return [...document.querySelectorAll('.list-table td a')].map((e) => e.textContent)"
SET_HIDDEN = """
    Object.defineProperty(document, 'hidden', {value: arguments[0], configurable: true});
    document.dispatchEvent(new Event('visibilitychange'))"""
LISTS = """const entries = performance.getEntriesByType('resource');
    performance.clearResourceTimings();
    return entries.filter((entry) => entry.name.includes('configmaps?')).length"""
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "widgets.example.com"},
    "spec": {"group": "example.com", "scope": "Namespaced",
             "names": {"kind": "Widget", "plural": "widgets"},
             "versions": [{
                 "name": "v1", "served": True, "storage": True,
                 "schema": {"openAPIV3Schema": {"type": "object",
                                                "x-kubernetes-preserve-unknown-fields": True}},
                 "additionalPrinterColumns": [
                     {"name": "Size", "type": "integer", "jsonPath": ".spec.size"},
                     {"name": "Note", "type": "string", "jsonPath": ".spec.note", "priority": 1},
                     {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}],
             }]},
}  # fmt: skip


def widget(number):
    reason = {2: "Installing", 3: "Unreachable", 5: "CreateFailed", 8: "Suspended"}.get(number)
    ready = {"type": "Ready", "status": str(not reason), "reason": reason or "Ready",
             "message": MARKUP if number == 5 else "the supplier has not confirmed the order"}
    return {"apiVersion": "example.com/v1", "kind": "Widget",
            "metadata": {"name": f"widget-{number:03}", "labels": {"odd": str(number % 2)}},
            "spec": {"size": 200 - number, "note": MARKUP}, "status": {"conditions": [ready]}}


class ListTest(ConsoleTest):
    def names(self):
        return self.browser.js(NAMES)

    def wait_names(self, *expected):
        self.browser.wait(f"the rows {expected}", lambda: self.names() == list(expected))

    def create(self, name, group):
        body = {"metadata": {"name": name, "labels": {"group": group}}}
        return self.cluster.call("POST", MAPS, body, codes=(201, 409))

    def show(self, group):
        """Creates a ConfigMap, and waits until the live list of its group has it."""
        self.create(f"{group}-1", group)
        self.browser.go(f"/objects/core/v1/configmaps?selector=group%3D{group}")
        self.wait_names(f"{group}-1")
        self.browser.wait_text("Live", ".connection")


class Lists(ListTest):
    options = ("--store-limit", "24Mi")  # the history has half of that

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.apply(DEFINITION)
        cls.apply(*map(widget, range(130)))  # more than the first page
        cls.browser.open(WIDGETS)

    def test_custom_kind_is_virtual_and_works_by_keyboard(self):
        browser = self.browser
        browser.go(WIDGETS + "?wide=1")
        browser.wait_text("130 objects")
        browser.wait_text(MARKUP, "td")
        self.assertLess(len(self.names()), 40)
        browser.check_page("list")
        browser.tab_to("widget-000")
        for keys, name in (((END,), "widget-129"), ((HOME, DOWN), "widget-001")):
            browser.press(*keys)
            self.assertEqual(browser.text(":focus"), name)
        browser.press(ENTER)
        self.assertIn(f"{WIDGETS}/default/widget-001", browser.path())

    def test_filters_and_order_are_in_the_url(self):
        browser = self.browser
        browser.go(WIDGETS)
        browser.press("/")
        browser.type("WIDGET-10 odd=0")
        self.wait_names(*(f"widget-{number}" for number in range(100, 110, 2)))
        browser.activate("Size")  # 92 to 100, which text would sort differently
        self.wait_names(*(f"widget-{number}" for number in range(108, 98, -2)))
        self.assertEqual(browser.path(), f"{WIDGETS}?filter=WIDGET-10+odd%3D0&sort=size")
        browser.click("Failed")
        browser.click("Clear the filters")
        browser.go(f"{WIDGETS}?sort=state&namespace=default&selector=odd%3D1")
        browser.wait_text("65 objects in namespace default")
        self.assertEqual(self.names()[:3], ["widget-005", "widget-003", "widget-001"])
        browser.wait_text("tuttictl get widgets.example.com -n default -l odd=1")
        browser.go(f"{WIDGETS}?selector=(")
        browser.wait_text("Cannot load")

    def test_hidden_tab_resumes_by_revision_and_reloads_after_410(self):
        browser = self.browser
        self.show("tab")
        browser.js(LISTS)
        browser.js(SET_HIDDEN, True)
        self.create("tab-2", "tab")
        self.assertEqual(self.names(), ["tab-1"])
        browser.js(SET_HIDDEN, False)
        self.wait_names("tab-1", "tab-2")
        self.assertEqual(browser.js(LISTS), 0)

        browser.js(SET_HIDDEN, True)
        self.cluster.call("DELETE", f"{MAPS}/tab-1")
        revision = self.create("filler", "none")["metadata"]["resourceVersion"]
        count = iter(range(10**6))

        def is_expired():
            self.cluster.call("PUT", f"{MAPS}/filler", {
                "metadata": {"name": "filler"}, "data": {"a": f"{next(count)}" + "x" * 900_000}})
            page = f"{MAPS}?resourceVersion={revision}&resourceVersionMatch=Exact&labelSelector=no"
            return self.cluster.call("GET", page, codes=(200, 410)).get("code") == 410

        wait_for("the revision to expire", is_expired)
        browser.js(SET_HIDDEN, False)
        self.wait_names("tab-2")
        self.assertEqual(browser.js(LISTS), 1)
        self.create("tab-3", "tab")
        self.wait_names("tab-2", "tab-3")
        browser.wait_text("Live", ".connection")

    def test_reader_of_one_namespace_loses_the_rows_with_the_role(self):
        browser = self.browser
        self.create("own-1", "own")
        self.add_user("dana", "view", "default")
        self.sign_in("dana")
        browser.go("/objects/core/v1/configmaps?selector=group%3Down")
        self.wait_names("own-1")
        self.assertIn("namespace=default", browser.path())
        browser.find("[data-reason*='create configmaps']")
        self.cluster.call("DELETE", "/apis/rbac.authorization.k8s.io/v1/namespaces/default/"
                          "rolebindings/user-dana")  # fmt: skip
        browser.wait_text("You do not have permission")
        self.assertEqual(self.names(), [])

    @full
    def test_ten_tabs_stay_live(self):
        browser = self.browser
        self.show("ten")
        url = browser.origin + browser.path()
        # Each has its own window, because a tab in the background closes its channels.
        browser.js("window.tabs = Array.from({length: 9}, () => "
                   "open(arguments[0], '', 'width=500,height=600'))", url)  # fmt: skip
        self.addCleanup(browser.js, "tabs.forEach((tab) => tab.close())")
        browser.wait_js("return tabs.every((tab) => tab.document.querySelector('td a'))")
        self.create("ten-2", "ten")
        browser.wait_js("return [window, ...tabs].every((tab) => "
                        "tab.document.querySelectorAll('td a').length === 2)")  # fmt: skip
        browser.go(WIDGETS)  # requests still get a connection
        browser.wait_text("130 objects")


class Faults(ListTest):
    servers = 3

    @contextlib.contextmanager
    def killed(self, *servers):
        for server in servers:
            server.kill()
        try:
            yield
        finally:
            for server in servers:
                server.start()
            for server in servers:
                server.wait_ready()

    def test_list_survives_the_loss_of_the_leader_and_of_its_own_server(self):
        self.show("kill")
        names = ["kill-1"]
        leader = self.cluster.leader()
        for server in [leader, *{self.cluster.first[0]} - {leader}]:  # the console uses the first
            with self.killed(server):
                names.append(f"kill-{len(names) + 1}")
                self.create(names[-1], "kill")
                self.wait_names(*names)
                self.browser.wait_text("Live", ".connection")

    def test_edit_survives_the_loss_of_the_leader_and_a_reload(self):
        browser = self.browser
        browser.go("/objects/core/v1/configmaps")
        browser.activate("Create")
        browser.wait_text("kind: ConfigMap", ".CodeMirror")
        browser.click(browser.find(".CodeMirror"))
        browser.type("# half done")
        browser.wait_text("# half done")
        with self.killed(self.cluster.leader()):
            self.create("after", "none")
            browser.wait_text("Live", ".connection")
            browser.wait_text("# half done")
        browser.open(browser.path())
        browser.wait_text("# half done")

    @full
    def test_data_is_stale_while_no_server_responds_or_none_leads(self):
        browser = self.browser
        self.show("stale")
        for server in self.cluster.first:
            server.pause()  # the connection stays open
        try:
            browser.wait_text("Disconnected since")
        finally:
            for server in self.cluster.first:
                server.resume()
        browser.wait_text("Live", ".connection")
        with self.killed(*self.cluster.first[1:]):
            browser.wait_text("Disconnected since")
            self.assertEqual((self.names(), browser.count("main.is-stale")), (["stale-1"], 1))
            browser.find("[data-reason*='disconnected']")
        browser.wait_text("Live", ".connection")


if __name__ == "__main__":
    main(__doc__)
