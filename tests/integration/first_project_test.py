#!/usr/bin/env python3
"""Runs the commands of docs/guides/first-project.md in one shell. The code blocks follow the
conventions of tutorials_test.py.

Usage: first_project_test.py
"""
import os
import re
import subprocess
import tempfile
import unittest

from cluster import HANG_S, ROOT, programs, wait_for
from nodes import mounts_below, processes_below
from pilot_example_test import main
from tutorials_test import MARK, RETRY, blocks_of

TOO_EARLY = r'(?m)^(?=curl -fsS "http)'
CLEANUP = """trap 'kill $(jobs -p) 2>/dev/null || true
for env in "$PILOT"/*/cluster.json; do
    [ ! -e "$env" ] || "$TUTTI/dev" cluster stop --dir "${env%/*}"
done' EXIT
"""


class FirstProject(unittest.TestCase):
    def test_commands_of_all_five_phases_succeed(self):
        home = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-"))
        steps = []
        for language, content in blocks_of("docs/guides/first-project.md"):
            if language == "sh":
                steps.append([content, ""])
            elif language == "text":
                steps[-1][1] = content.rstrip()
        script = "".join(f"echo {MARK}\n{commands}" for commands, _ in steps)
        # A failure to the left of && would not end the script.
        script = CLEANUP + RETRY + re.sub(TOO_EARLY, "retry ", script).replace(" && ", "; ")
        environment = dict(os.environ, HOME=home, TMPDIR=home, TUTTI_BUILD=programs())
        with open(f"{home}/output", "a+", encoding="utf-8") as log:
            done = subprocess.run(["timeout", str(10 * HANG_S), "bash", "-eo", "pipefail", "-c",
                                   script], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                  cwd=ROOT, env=environment, check=False)  # fmt: skip
            log.seek(0)
            outputs = log.read().split(f"{MARK}\n")[1:]
        for (commands, _), output in zip(steps, outputs):
            print(f"$ {commands}{output}")
        self.assertEqual(done.returncode, 0, "the last command above failed")
        for (commands, expected), output in zip(steps, outputs, strict=True):
            self.assertIn(expected, output, commands)
        self.assertEqual(mounts_below(home), [])
        wait_for("all processes to exit", lambda: not processes_below(home))


if __name__ == "__main__":
    main()
