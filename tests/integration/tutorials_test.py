#!/usr/bin/env python3
"""Runs the commands of the README and the tutorials, offline, in one shell.

A ```sh block contains commands, all of which must succeed. A ```text block that follows one must be
part of their output; a ```console block shows output that varies. The documents share one cluster,
so only the first `./dev run` and the last `./dev down` are executed.
"""
import os
import re
import signal
import subprocess
import sys
import tempfile
import unittest

import lan
from cluster import HANG_S, ROOT, SKIP, programs, run_tests, wait_for
from nodes import mounts_below, processes_below, skip_reason

TUTORIALS = [f"docs/tutorials/first-{name}.md" for name in ("cluster", "stack", "workflow")]
STACK = "docs/examples/hello/hello.yaml"
MARK = "=== step"
# A script can outrun the update of a Service, unlike a reader.
TOO_EARLY = r"(?m)^(?=curl -fsS http)"
RETRY = 'retry() { for _ in {1..30}; do "$@" && return; sleep 1; done; return 1; }\n'


def text_of(path):
    with open(f"{ROOT}/{path}", encoding="utf-8") as handle:
        return handle.read()


def blocks_of(path):
    """Returns the language and the content of each code block."""
    return re.findall(r"(?ms)^```(\w*)\n(.*?)^```$", text_of(path))


def all_steps():
    """Returns [commands, expected output] for each block of commands."""
    _, plan, *readme = blocks_of("README.md")
    # The README shows the plan of its Stack before it starts the cluster.
    readme[2:2] = [("sh", f"tuttictl plan -f {STACK} || [ $? -eq 2 ]\n"), plan]
    steps = []
    for language, content in readme + [block for path in TUTORIALS for block in blocks_of(path)]:
        if language == "sh":
            steps.append([content, ""])
        elif language == "text":
            steps[-1][1] = content.rstrip()
    return [step for i, step in enumerate(steps)
            if i == 0 or step[0] not in ("./dev run\n", "./dev down\n")]  # fmt: skip


class Tutorials(unittest.TestCase):
    def test_readme_shows_the_example_stack(self):
        self.assertEqual(blocks_of("README.md")[0], ("yaml", text_of(STACK)))

    def test_commands_succeed_and_print_what_is_shown(self):
        home = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-"))
        for name in ("dev", "tools", "docs", "build"):  # keeps new files out of the repository
            os.symlink(f"{ROOT}/{name}", f"{home}/{name}")
        environment = {"HOME": home, "PATH": os.environ["PATH"], "TUTTI_BUILD": programs(),
                       "LD_PRELOAD": os.environ.get("LD_PRELOAD", "")}  # fmt: skip
        options = {"cwd": home, "env": environment, "stdin": subprocess.DEVNULL, "check": False}
        self.addCleanup(subprocess.run, ["./dev", "down"], capture_output=True, **options)
        steps = all_steps()
        script = "trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n"
        script += "".join(f"echo {MARK}\n{commands}" for commands, _ in steps)
        script = RETRY + re.sub(TOO_EARLY, "retry ", script)
        with open(f"{home}/output", "a+", encoding="utf-8") as log:
            done = subprocess.run(["timeout", str(5 * HANG_S), "bash", "-eo", "pipefail", "-c",
                                   script], stdout=log, stderr=log, **options)  # fmt: skip
            log.seek(0)
            outputs = log.read().split(f"{MARK}\n")[1:]
        for (commands, expected), output in zip(steps, outputs):
            print(f"$ {commands}{output}")
        self.assertEqual(done.returncode, 0, "the last command above failed")
        for (commands, expected), output in zip(steps, outputs, strict=True):
            self.assertIn(expected, output, commands)
        self.assertFalse(os.path.exists(f"{home}/.local/state/tutti/run"))
        self.assertEqual(mounts_below(home), [])
        wait_for("all processes to exit", lambda: not processes_below(home))


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    lan.enter()
    run_tests(__doc__)
