#!/usr/bin/env python3
"""Tests that tutti and terraform send a provider the same plan requests.

Both create, change, empty and replace resources that cover the whole type system. The fixture
records the prior state, the configuration and the proposed state of each request, and derives its
responses from them.

Usage: terraform_plans_test.py [--seed N] [--long N] [unittest arguments]
"""
import json
import os
import shutil
import subprocess
import tempfile
import unittest

from cluster import HANG_S, wait_for
from terraform import ProvidersTest, run, tool


def item(name, **more):
    return {"name": name, **more}


FULL = {
    "text": "one", "number": 12345678901234567890, "ratio": 0.1, "flag": False, "either": "set",
    "lines": ["b", "a"], "sizes": [3, 1.5, 2], "flags": {"x": True}, "grid": [[1, 2], []],
    "owner": {"name": "me", "years": 7}, "free": {"any": [1, "thing", None], "none": {}},
    "one": item("only", size=1), "listed": [item("a"), item("b", mark="own")],
    "chosen": [item("y", size=2), item("x", inner=[item("i"), item("h")])],
    "named": {"k": item("a"), "l": item("b", size=0)},
    "filled": [item("f")], "only": {"name": "block"},
    "part": [item("p", inner=[item("i"), item("h", mark="own")]), item("q")],
    "group": [item("g", inner=[item("i"), item("h", mark="own")]), item("h")],
}  # fmt: skip
CHANGED = {
    **FULL, "text": "two", "either": None, "lines": ["a"], "sizes": [2, 4], "free": "text",
    "one": item("other"), "listed": [item("b", mark="own"), item("a")],
    "chosen": [item("x", inner=[item("i"), item("h")]), item("y", size=3), item("z")],
    "named": {"l": item("b", size=1)}, "filled": None,
    "part": [item("p", inner=[item("h", mark="own"), item("j")])],
    "group": [item("g", inner=[item("i"), item("h", mark="own")]), item("h", size=1)],
}  # fmt: skip
EMPTY = {"text": "", "number": -1e-7, "lines": [], "sizes": [], "flags": {}, "grid": [], "free": [],
         "listed": [], "chosen": [], "named": {}, "filled": [], "only": {}, "part": [],
         "group": []}  # fmt: skip
DISKS = [{"size": 2}, {"size": 1, "path": "/dev/own"}]
LIFECYCLES = {
    "fixture_shape": [FULL, CHANGED, {}, EMPTY, FULL],
    "fixture_file": [{"name": "a", "content": "one", "disk": DISKS},
                     {"name": "a", "content": "more", "disk": DISKS[:1], "groups": ["y", "x"]},
                     {"name": "b", "content": "more"}],
}  # fmt: skip


def plans(folder):
    """Returns the recorded plan requests except deletions, which terraform omits in replacements.
    """
    with open(f"{folder}/plans", encoding="utf-8") as file:
        return {line for line in file if line.endswith("\n") and '"proposed":null' not in line}


@unittest.skipUnless(shutil.which("terraform"), "terraform is not installed")
class Plans(ProvidersTest):
    maxDiff = None

    def setUp(self):
        self.theirs = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-terraform-"))
        for folder in (self.files, self.theirs):
            with open(f"{folder}/plans", "w", encoding="ascii"):
                pass
        problem = tool("terraform_mirror", f"{self.theirs}/mirror",
                       f"{self.dir}/terraform-provider-fixture")  # fmt: skip
        self.assertIsNone(problem)

    def terraform(self, *words):
        environment = dict(os.environ, TF_CLI_CONFIG_FILE=f"{self.theirs}/mirror/rc",
                           CHECKPOINT_DISABLE="1", TF_IN_AUTOMATION="1")  # fmt: skip
        done = subprocess.run(["terraform", *words, "-no-color", "-input=false"], cwd=self.theirs,
                              env=environment, capture_output=True, text=True, timeout=HANG_S,
                              check=False)  # fmt: skip
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def configure(self, kind, arguments):
        project = {
            "terraform": {"required_providers": {"fixture": {"source": "tutti.dev/test/fixture"}}},
            "provider": {"fixture": {"folder": self.theirs, "token": "open sesame"}},
            "resource": {kind: {"it": arguments}},
        }
        with open(f"{self.theirs}/main.tf.json", "w", encoding="ascii") as file:
            json.dump(project, file)

    def replace(self, path, arguments):
        def is_written():
            manifest = self.call("GET", path)
            manifest["spec"]["arguments"] = arguments
            return self.call("PUT", path, manifest, (200, 409))["kind"] != "Status"

        wait_for(f"{path} is changed", is_written)

    def compare(self):
        theirs = plans(self.theirs)
        try:
            wait_for("all of them are planned", lambda: theirs <= plans(self.files))
        except AssertionError:
            pass  # the diff below is more useful
        ours = plans(self.files)
        self.assertEqual([json.loads(line) for line in sorted(ours - theirs)],
                         [json.loads(line) for line in sorted(theirs - ours)])  # fmt: skip

    def run_lifecycle(self, kind):
        path = None
        for arguments in LIFECYCLES[kind]:
            self.configure(kind, arguments)
            if path is None:
                self.terraform("init")
                path = self.make(kind.title().replace("_", ""), "it", arguments,
                                 replace="WhenNeeded")  # fmt: skip
            else:
                self.replace(path, arguments)
            self.terraform("apply", "-auto-approve")
            self.terraform("plan", "-detailed-exitcode")  # no changes remain
            self.compare()
            self.wait_ready(path)
        self.remove(path)

    def test_plans_match_for_every_type(self):
        self.run_lifecycle("fixture_shape")

    def test_plans_match_for_replacements(self):
        self.run_lifecycle("fixture_file")


if __name__ == "__main__":
    run(__doc__)
