"""Tests the console in headless Chromium, against a real cluster behind `tuttictl console`.

    from browser import ENTER, ConsoleTest, main

    class Example(ConsoleTest):
        def test_list(self):
            self.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}})
            self.browser.open("/objects/core/v1/configmaps")
            self.browser.activate("a")  # Tab until it has the focus, then Enter
            self.browser.wait_text("Labels")
            self.browser.check_page("configmap")

    if __name__ == "__main__":
        main(__doc__)

Each class has one cluster and one browser. With TUTTI_SCREENSHOTS=DIR, check_page() also saves
DIR/NAME-light.png and DIR/NAME-dark.png. Importing this module makes tests/integration importable.
"""
import base64
import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
import urllib.parse

import axe

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../integration"))
from cluster import HANG_S, SKIP, Cluster, free_ports, run_tests, wait_for

TAB, ENTER, SHIFT, CTRL, ESCAPE, SPACE = "\ue004\ue007\ue008\ue009\ue00c\ue00d"
BACKSPACE, END, HOME, LEFT, UP, RIGHT, DOWN, DELETE = (
    "\ue003\ue010\ue011\ue012\ue013\ue014\ue015\ue017"
)
MARKUP = '<img src=x onerror="alert(1)"><b data-injected>x</b>'  # check_page() finds it if parsed
THEMES = ("light", "dark")
DESKTOP, PHONE = (1440, 900), (390, 844)
ELEMENT = "element-6066-11e4-a52e-4f735466cecf"  # the key of an element in WebDriver
TAB_STOPS_MAX = 200
WAIT_S = float(os.environ.get("TUTTI_WAIT_S", "30"))  # shorten it while writing a test
FLAGS = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
         "--remote-debugging-pipe", "--no-proxy-server", "--ignore-certificate-errors",
         "--disable-extensions", "--disable-component-update", "--disable-smooth-scrolling",
         "--disable-lcd-text", "--font-render-hinting=none", "--hide-scrollbars",
         "--disable-features=Translate,OptimizationHints,MediaRouter,SpareRendererForSitePerProcess"
         ",WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI"]  # fmt: skip

NAMES = """const names = (e) => [e.getAttribute('aria-label'), e.labels?.[0]?.innerText,
    e.innerText ?? e.textContent].filter(Boolean).map((n) => n.trim().replace(/\\s+/g, ' '));"""
FIND_CONTROL = NAMES + """
    const root = [...document.querySelectorAll('dialog[open]')].pop() ?? document;
    const all = [...root.querySelectorAll('a, button, input, select, textarea, summary, ' +
        '[role=option], [role=button], [tabindex="0"]')].filter((e) => e.checkVisibility());
    all.sort((a, b) => !!b.closest('main') - !!a.closest('main'));
    const named = (test) => all.find((e) => names(e).some(test));
    return named((n) => n === arguments[0]) ?? all.reverse().find((e) =>
        e.matches(':not(div, section, pre), [role=option], [role=button]') &&
        names(e).some((n) => n.startsWith(arguments[0])));"""
RUN_AXE = """const [runOnly, done] = arguments;
    axe.run({runOnly, resultTypes: ['violations'], iframes: false, preload: false}).then(
        (r) => done(r.violations.flatMap((v) => v.nodes.slice(0, 3).map(
            (n) => `${v.id}: ${n.html.slice(0, 200)}: ${n.failureSummary}`))),
        (error) => done([String(error)]));"""
WCAG = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"]

full = unittest.skipUnless(os.environ.get("TT_FULL"), "runs with ./dev test --full")


class DriverError(Exception):
    """WebDriver rejected a command."""


class Browser:
    """One headless Chromium. Methods that take a `name` wait for the control with that label."""

    def __init__(self):
        self.origin = ""
        self.prefix = ""
        (self.port,) = free_ports(1)
        self.dir = tempfile.mkdtemp(prefix="tutti-browser-")
        # Chromium exits when the pipe to its driver closes.
        self.driver = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "chromedriver", f"--port={self.port}"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True,
            env=dict(os.environ, TMPDIR=self.dir, LD_PRELOAD=""),
        )  # fmt: skip
        wait_for("chromedriver", self.is_ready)
        options = {"goog:chromeOptions": {"args": FLAGS}, "goog:loggingPrefs": {"browser": "ALL"},
                   "timeouts": {"script": HANG_S * 1000}}  # fmt: skip
        session = self.call("POST", "/session", {"capabilities": {"alwaysMatch": options}})
        self.prefix = f"/session/{session['sessionId']}"
        self.resize(*DESKTOP)
        self.set_theme("light")

    def is_ready(self):
        with contextlib.suppress(OSError):
            return self.call("GET", "/status")["ready"]

    def close(self):
        os.killpg(self.driver.pid, signal.SIGKILL)
        self.driver.wait()
        shutil.rmtree(self.dir, ignore_errors=True)

    def call(self, method, path, body=None):
        """Sends a WebDriver command of this session and returns its value."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=2 * HANG_S)
        with contextlib.closing(connection):
            data = json.dumps(body or {}) if method == "POST" else None
            connection.request(method, self.prefix + path, data)
            response = connection.getresponse()
            value = json.load(response)["value"]
        if response.status != 200:
            raise DriverError(value["message"])
        return value

    def cdp(self, command, **parameters):
        """Sends a command of the Chrome DevTools Protocol."""
        return self.call("POST", "/goog/cdp/execute", {"cmd": command, "params": parameters})

    def js(self, script, *args):
        """Runs a function body in the page and returns its result, awaiting a promise."""
        return self.call("POST", "/execute/sync", {"script": script, "args": args})

    def wait(self, what, condition):
        """Waits for a condition. A failure includes the page's text and errors."""
        try:
            return wait_for(what, condition, WAIT_S, 0.1)
        except AssertionError as error:
            page = f"at {self.path()}:\n{self.text()[:3000]}\nerrors: {self.errors()}"
            raise AssertionError(f"{error}\n{page}") from None

    def wait_js(self, script, *args):
        return self.wait(f"{script} {args}", lambda: self.js(script, *args))

    def load(self, url):
        """Loads a complete URL, whose origin open() then uses."""
        self.origin = "{}://{}".format(*urllib.parse.urlsplit(url))
        self.call("POST", "/url", {"url": url})

    def open(self, path):
        """Loads a page of the console and waits until it has its data."""
        self.load(self.origin + path)
        self.wait_loaded()

    def go(self, path):
        """Navigates without loading the console again, which takes much less CPU than open()."""
        self.js("history.pushState(null, '', arguments[0]); dispatchEvent(new Event('popstate'));"
                "return new Promise(requestAnimationFrame)", path)  # fmt: skip
        self.wait_loaded()

    def wait_loaded(self):
        self.wait_js("return !!document.querySelector('h1') && "
                     "!document.querySelector('[data-loading]')")  # fmt: skip

    def path(self):
        return self.js("return location.pathname + location.search")

    def text(self, selector="body"):
        """Returns the visible text of the elements that match, one per line."""
        return self.js("return [...document.querySelectorAll(arguments[0])]"
                       ".map((e) => e.innerText ?? e.textContent).join('\\n')", selector)

    def count(self, selector):
        return self.js("return document.querySelectorAll(arguments[0]).length", selector)

    def wait_text(self, text, selector="body"):
        self.wait(f"{text!r} in {selector}", lambda: text in self.text(selector))

    def wait_gone(self, text, selector="body"):
        self.wait(f"no {text!r} in {selector}", lambda: text not in self.text(selector))

    def find(self, selector):
        """Waits for an element and returns its reference, which js() and click() accept."""
        return self.wait_js("return document.querySelector(arguments[0])", selector)

    def control(self, name):
        """Returns the control whose label is `name`, or else starts with it."""
        if isinstance(name, dict):
            return name
        return self.wait(f"the control {name!r}", lambda: self.js(FIND_CONTROL, name))

    def click(self, name):
        self.call("POST", f"/element/{self.control(name)[ELEMENT]}/click")

    def press(self, *chords):
        """Presses keys in turn. The keys of one argument are held together: press(CTRL + "k")."""
        actions = []
        for chord in chords:
            actions += [{"type": "keyDown", "value": key} for key in chord]
            actions += [{"type": "keyUp", "value": key} for key in reversed(chord)]
        self.call("POST", "/actions", {"actions": [{"type": "key", "id": "k", "actions": actions}]})

    def type(self, text):
        """Inserts text at the focus."""
        self.cdp("Input.insertText", text=text)

    def fill(self, name, text):
        """Replaces the text of a field."""
        self.js("arguments[0].focus(); arguments[0].select()", self.control(name))
        self.type(text) if text else self.press(BACKSPACE)

    def tab_to(self, name):
        """Presses Tab or Shift-Tab until the control has the focus."""
        control = self.control(name)
        for _ in range(TAB_STOPS_MAX):
            position = self.js("return document.activeElement.compareDocumentPosition("
                               "arguments[0])", control)  # fmt: skip
            if position == 0:
                return
            self.press(SHIFT + TAB if position & 2 else TAB)
        raise AssertionError(f"the keyboard does not reach {name!r}")

    def activate(self, name):
        """Operates a link or button with the keyboard alone."""
        self.tab_to(name)
        self.press(ENTER)

    def resize(self, width, height):
        self.cdp("Emulation.setDeviceMetricsOverride", width=width, height=height,
                 deviceScaleFactor=1, mobile=False)  # fmt: skip

    def set_theme(self, theme):
        """Sets the system's theme, and waits until the console follows it."""
        self.cdp("Emulation.setEmulatedMedia",
                 features=[{"name": "prefers-color-scheme", "value": theme}])  # fmt: skip
        self.wait_js("return (document.documentElement.dataset.theme ?? arguments[0]) === "
                     "arguments[0]", theme)  # fmt: skip

    def screenshot(self, path):
        os.makedirs(os.path.dirname(os.path.abspath(path)), exist_ok=True)
        with open(path, "wb") as handle:
            handle.write(base64.b64decode(self.cdp("Page.captureScreenshot")["data"]))

    def errors(self):
        """Returns the script errors and CSP reports since the last call. A failed request is not
        an error, because pages handle it.
        """
        entries = self.call("POST", "/se/log", {"type": "browser"})
        return [one["message"] for one in entries
                if one["level"] == "SEVERE" and one.get("source") != "network"]  # fmt: skip

    def violations(self, rules=WCAG):
        """Returns the findings of axe-core for a list of its tags or rules."""
        if not self.js("return !!window.axe"):
            self.cdp("Runtime.evaluate", expression=axe.source() + ";0")
        return self.call("POST", "/execute/async", {"script": RUN_AXE, "args": [rules]})

    def check_page(self, name=""):
        """Asserts in both themes that the page has no accessibility violation, CSP report, script
        error, injected markup or horizontal overflow.
        """
        self.wait_loaded()
        found = []
        # Only the colours differ between the themes.
        for theme, rules in (("dark", ["color-contrast", "link-in-text-block"]), ("light", WCAG)):
            self.set_theme(theme)
            if directory := os.environ.get("TUTTI_SCREENSHOTS"):
                stem = name or re.sub(r"\W+", "-", self.path()).strip("-") or "overview"
                self.screenshot(f"{directory}/{stem}-{theme}.png")
            found += [f"{theme}: {one}" for one in self.violations(rules)]
        if self.count("[data-injected], img[src=x]"):
            found.append("stored text was rendered as markup")
        if self.js("return [...document.querySelectorAll('html, main')]"
                   ".some((e) => e.scrollWidth > e.clientWidth + 1)"):  # fmt: skip
            found.append("the page scrolls horizontally")
        found += self.errors()
        assert not found, f"{self.path()}:\n" + "\n".join(found)


class Console:
    """A running `tuttictl console` with the kubeconfig of one user."""

    def __init__(self, cluster, user="admin", *args):
        self.log_path = f"{cluster.dir}/console-{user}.log"
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", f"{cluster.build}/tuttictl", "console",
                 "--no-browser", *args], stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0,
                env=dict(os.environ, KUBECONFIG=f"{cluster.dir}/{user}.kubeconfig"),
            )  # fmt: skip
        self.origin = "{}://{}".format(*urllib.parse.urlsplit(wait_for("a link", self.links)[0]))

    def links(self):
        with open(self.log_path, encoding="utf-8") as log:
            text = log.read()
        assert self.process.poll() is None, f"tuttictl console exited: {text}"
        return re.findall(r"(http\S+#ticket=\S+)\n", text)

    def link(self):
        """Returns a new sign-in link."""
        count = len(self.links())
        self.process.stdin.write(b"\n")
        return wait_for("another link", lambda: self.links()[count:])[0]

    def close(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()


class ConsoleTest(unittest.TestCase):
    """Provides `cluster` and `browser`. Each test starts signed in as admin, at desktop size."""

    servers = 1
    options = ()  # of each server

    @classmethod
    def make_cluster(cls):
        return Cluster(cls.servers, options=cls.options)

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(cls.make_cluster())
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)
        cls.consoles = {}
        cls.user = None
        cls.sign_in()

    def setUp(self):
        self.browser.resize(*DESKTOP)
        if self.user != "admin":
            self.sign_in()

    @classmethod
    def sign_in(cls, user="admin"):
        """Signs the browser in as admin or as a user of add_user(), on the overview."""
        if user not in cls.consoles:
            cls.consoles[user] = Console(cls.cluster, user)
            cls.addClassCleanup(cls.consoles[user].close)
        cls.browser.load("about:blank")
        cls.browser.load(cls.consoles[user].link())
        cls.browser.wait_text(user, ".account")
        cls.user = user

    @classmethod
    def add_user(cls, name, role="view", namespace=None):
        """Creates a user who has a ClusterRole in one namespace, or in all."""
        cluster, group = cls.cluster, "rbac.authorization.k8s.io"
        cluster.issue("user", name)
        cluster.ctl("kubeconfig", *(f"--server=127.0.0.1:{s.api_port}" for s in cluster.first),
                    "--ca", f"{cluster.pki}/ca.crt", "--cert", f"{cluster.pki}/{name}.crt",
                    "--key", f"{cluster.pki}/{name}.key", "-o", f"{cluster.dir}/{name}.kubeconfig")
        binding = {"metadata": {"name": f"user-{name}"},
                   "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": role},
                   "subjects": [{"apiGroup": group, "kind": "User", "name": name}]}  # fmt: skip
        path = f"namespaces/{namespace}/rolebindings" if namespace else "clusterrolebindings"
        cluster.call("POST", f"/apis/{group}/v1/{path}", binding, codes=(201,))

    @classmethod
    def apply(cls, *manifests):
        """Applies objects, each a dict or YAML text, as admin."""
        with open(f"{cls.cluster.dir}/apply.yaml", "w", encoding="utf-8") as handle:
            for one in manifests:
                handle.write(f"---\n{one if isinstance(one, str) else json.dumps(one)}\n")
        return cls.cluster.ctl("apply", "-f", handle.name)


def main(description):
    """Runs the tests of the main module, or skips them if the browser is not installed."""
    if not (shutil.which("chromedriver") and shutil.which("chromium") and axe.source()):
        print("skipped: needs chromium, chromium-driver and axe-core (./dev test console)")
        sys.exit(SKIP)
    run_tests(description)
