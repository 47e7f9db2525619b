#!/usr/bin/env python3
"""Takes screenshots of the console on a temporary cluster that runs the examples.

Usage: screenshots.py [DIRECTORY]. Without a directory, it writes the README's images. With one, it
saves every page in both themes and reports what check_page() finds.
"""
import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile

from browser import PHONE, Browser, Console
from cluster import HANG_S, ROOT, programs, wait_for, write_profile

EXAMPLES = f"{ROOT}/docs/examples"
STACK = "/objects/infra.tutti.dev/v1/stacks/default/shop"
EXECUTION = "/objects/workflow.tutti.dev/v1/executions/default/order-1042"
SCHEDULE = "/objects/cost.tutti.dev/v1/schedules/staging/office-hours"
# The name of the image, the theme and the path.
README = [("stack", "light", STACK), ("execution", "dark", f"{EXECUTION}?state=Charge"),
          ("overview", "dark", "/"), ("schedule", "light", SCHEDULE)]  # fmt: skip
OBJECTS = [STACK, EXECUTION, "/objects/apps/v1/deployments/default/api"]
ORDERS = [(1040, "Ada", 40), (1041, "Bob", 75), (1042, "Eve", 1200), (1043, "Dan", 5400)]


class Demo:
    """A local cluster with two nodes, a stuck Stack, orders, prices and a Schedule."""

    def __init__(self, stack):
        self.build = programs()
        work = stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        self.dir = f"{work}/cluster"
        self.environment = dict(os.environ, KUBECONFIG=f"{self.dir}/admin.kubeconfig", BOOKS=work,
                                TUTTI_BUILD=self.build)  # fmt: skip
        shutil.copytree(f"{EXAMPLES}/office-hours/providers", f"{work}/providers")
        os.mkdir(f"{work}/machines")
        with open(f"{work}/machines/clock", "w", encoding="ascii") as clock:
            clock.write("+0")
        write_profile(f"{work}/providers/simulated", f"write = {work}/machines")
        self.run("chmod", "-R", "go-w", f"{work}/providers")
        stack.callback(self.run, f"{ROOT}/dev", "cluster", "stop", "--dir", self.dir)
        self.run(f"{ROOT}/dev", "cluster", "start", "--dir", self.dir, "--servers", "3",
                 "--agents", "2", "--providers", f"{work}/providers")  # fmt: skip
        for name in ("stock", "payment", "shipping", "email"):
            worker = subprocess.Popen(
                [f"{self.build}/tuttictl", "workflow", "worker", name, "--",
                 f"{EXAMPLES}/order/service", name], env=self.environment,
                stdout=subprocess.DEVNULL)  # fmt: skip
            stack.callback(worker.kill)

    def run(self, *command):
        done = subprocess.run(command, env=self.environment, check=False, text=True,
                              capture_output=True, timeout=5 * HANG_S)  # fmt: skip
        assert done.returncode == 0, f"{command}: {done.stderr}"
        return done.stdout

    def ctl(self, *args):
        return self.run(f"{self.build}/tuttictl", *args)

    def populate(self):
        for name in ("office-hours/prices", "console/shop", "console/schedule"):
            self.ctl("apply", "-f", f"{EXAMPLES}/{name}.yaml")
        self.ctl("workflow", "create", f"{EXAMPLES}/order/order.json", "--name", "order")
        for number, customer, total in ORDERS:
            order = {"customer": customer, "item": "lamp", "count": 1, "total": total}
            self.ctl("workflow", "start", "order", "--name", f"order-{number}",
                     "--input", json.dumps(order))  # fmt: skip
        wait_for("approvals", lambda: len(self.ctl("get", "approvals", "-o", "name").split()) == 2)
        self.ctl("workflow", "approve", "order-1042", "--comment", "A regular customer")
        self.ctl("wait", "execution/order-1042", "--for=condition=Complete", "--timeout=120s")
        wait_for("the API", lambda: "service/api" in self.ctl("get", "services", "-o", "name"))


def show(browser, path):
    browser.go(path)
    browser.js("document.activeElement.blur()")


def save_readme(browser):
    for name, theme, path in README:
        browser.set_theme(theme)
        show(browser, path)
        browser.screenshot(f"{ROOT}/docs/images/console-{name}.png")


def links(browser, selector):
    return browser.js("return [...document.querySelectorAll(arguments[0])].map((a) => a.pathname)",
                      selector)  # fmt: skip


def check_all(browser):
    """Checks the pages of the navigation and the tabs of some objects. Returns the findings."""
    paths = [*links(browser, ".nav-entry"), "/editor", "/plan"]
    for path in OBJECTS:
        show(browser, path)
        paths += links(browser, ".tabs a")
    findings = []
    for path in [*paths, None]:
        if path is None:
            browser.resize(*PHONE)
        try:
            show(browser, path or "/approvals")
            browser.check_page("" if path else "phone")
        except AssertionError as error:
            findings.append(str(error))
    return findings


def main():
    with contextlib.ExitStack() as stack:
        demo = Demo(stack)
        demo.populate()
        console = stack.enter_context(contextlib.closing(Console(demo)))
        browser = stack.enter_context(contextlib.closing(Browser()))
        browser.load(console.link())
        browser.wait_text("admin", ".account")
        if len(sys.argv) == 1:
            return save_readme(browser)
        os.environ["TUTTI_SCREENSHOTS"] = sys.argv[1]
        return "\n".join(check_all(browser)) or None


if __name__ == "__main__":
    sys.exit(main())
