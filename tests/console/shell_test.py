#!/usr/bin/env python3
"""The shell of the console: search, keys, themes, the phone layout, outages and size budgets."""
import importlib.util
import unittest
import urllib.parse

from browser import CTRL, DOWN, ENTER, ESCAPE, MARKUP, PHONE, TAB, ConsoleTest, full, main
from cluster import ROOT

RBAC = "rbac.authorization.k8s.io/v1"


def config_map(name, namespace="default"):
    return {"apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": name, "namespace": namespace}}  # fmt: skip


class Budgets(unittest.TestCase):
    def test_the_build_rejects_a_large_bundle_and_an_unlisted_module(self):
        spec = importlib.util.spec_from_file_location("bundle", f"{ROOT}/console/bundle.py")
        bundle = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(bundle)
        bundle.check_budgets({"firstLoad": 120_000, "total": 400_000})
        for sizes in ({"firstLoad": 120_001, "total": 1}, {"firstLoad": 1, "total": 400_001}):
            self.assertRaises(SystemExit, bundle.check_budgets, sizes)
        self.assertIn(b"Permission is hereby", bundle.licences(["/usr/share/nodejs/react/a.js"]))
        self.assertRaises(SystemExit, bundle.licences, ["/usr/share/nodejs/other/a.js"])


class Shell(ConsoleTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team"}},
                  config_map("old-ledger"), config_map("ledger"), config_map("ledger-b", "team"),
                  {"apiVersion": "v1", "kind": "Secret",
                   "metadata": {"name": "ledger-key", "namespace": "team"}})  # fmt: skip
        role = {"metadata": {"name": "Markup" + MARKUP.replace("</b>", "")}}
        cls.cluster.call("POST", f"/apis/{RBAC}/clusterroles", role, codes=(201,))
        cls.add_user("dana", "view", "team")

    def search(self, words, user="admin", code=200):
        with self.cluster.pooled_client(user=user) as client:
            response = client.call("GET", "/tutti/v1/search?q=" + urllib.parse.quote(words))
        self.assertEqual(response.code, code, response.text)
        return [item["name"] for item in response.json.get("items", [])]

    def test_the_server_searches_what_the_user_may_list(self):
        self.assertEqual(self.search("LEDGER"), ["ledger", "ledger-b", "ledger-key", "old-ledger"])
        self.assertEqual(self.search("secret/ledger"), ["ledger-key"])
        self.assertEqual(self.search("team config ledger"), ["ledger-b"])
        self.assertEqual(self.search("ledger", "dana"), ["ledger-b"])
        self.assertEqual(len(self.search("e")), 30)
        self.search(" / ", code=400)

    def test_search_opens_objects_kinds_and_actions(self):
        browser = self.browser
        browser.go("/objects")
        browser.press(CTRL + "k")
        browser.type("markup")
        browser.wait_text("<img src=x", "[role=listbox]")
        browser.check_page("search")
        browser.fill("Search", "ledger")
        browser.wait_text("old-ledger", "[role=listbox]")
        browser.press(DOWN, ENTER)
        browser.wait("the object", lambda: "/configmaps/team/ledger-b" in browser.path())
        browser.press(CTRL + "k")
        browser.type("cm")
        browser.wait_text("ConfigMap", "[role=option][aria-selected=true]")
        browser.press(ENTER)
        browser.wait("the list", lambda: browser.path() == "/objects/core/v1/configmaps")
        browser.press(CTRL + "k")
        browser.type("dark theme")
        browser.press(ENTER)
        browser.open("/objects")
        self.assertEqual(browser.js("return document.documentElement.dataset.theme"), "dark")
        browser.activate("Theme: dark")
        browser.wait_js("return document.documentElement.dataset.theme === 'light'")

    def test_keys_and_history(self):
        browser = self.browser
        browser.go("/objects")
        browser.js("document.activeElement.blur()")
        browser.press("/")
        browser.type("statem")
        browser.wait_gone("ConfigMap", "main")
        self.assertEqual(browser.path(), "/objects?filter=statem")
        browser.press(TAB, "?")
        browser.wait_text("Keyboard shortcuts", "dialog")
        browser.check_page("keys")
        browser.press(ESCAPE)
        browser.wait_js("return document.activeElement.innerText === 'StateMachine'")
        browser.press(ENTER)
        browser.wait_js("return document.activeElement.id === 'main'")
        browser.js("history.back()")
        browser.wait_js("return document.querySelector('[data-filter]')?.value === 'statem'")

    def test_a_phone_has_a_menu(self):
        browser = self.browser
        browser.resize(*PHONE)
        browser.go("/no/such/%E0%A4%A")
        browser.wait_text("no page at this address")
        browser.click("Menu")
        browser.click("All kinds")
        browser.wait_text("ConfigMap", "main")
        self.assertFalse(browser.js("return document.querySelector('.nav').checkVisibility()"))
        browser.check_page("phone")

    def test_links_stay_on_the_site(self):
        self.browser.go("/nothing?site=shop-7")
        self.assertEqual(self.browser.text(".nav a:not([href$='site=shop-7'])"), "Sites")
        self.assertEqual(self.browser.count(".site-chip[href='/sites']"), 1)

    def test_an_outage_is_announced_until_it_ends(self):
        browser, server = self.browser, self.cluster.first[0]
        browser.cdp("Network.clearBrowserCache")
        browser.open("/objects")
        browser.wait_text("Live", ".connection")
        server.kill()
        try:
            browser.wait_text("Disconnected since")
            self.assertEqual(browser.count("main.is-stale"), 1)
            browser.check_page("disconnected")
            browser.go("/")  # its script has not been loaded
            browser.wait_text("opens when the connection returns")
        finally:
            server.start(wait=True)
        browser.wait_text("Overview", "h1")
        browser.errors()  # the failed import
        browser.wait_text("Live", ".connection")
        self.assertEqual(browser.count(".is-stale, .banner"), 0)

    @full
    def test_every_page_of_the_navigation_for_a_confined_user(self):
        self.sign_in("dana")
        for path in self.browser.js("return [...document.querySelectorAll('.nav-entry')]"
                                    ".map((a) => a.pathname)"):  # fmt: skip
            self.browser.go(path)
            self.browser.check_page("confined" + path.replace("/", "-"))


if __name__ == "__main__":
    main(__doc__)
