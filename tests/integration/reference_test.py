"""Tests the packaged shell completions and manual pages in the shells and in man."""
import os
import shutil
import subprocess
import sys
import tempfile
import unittest

from cluster import HANG_S, ROOT, programs

LINES = {
    "tuttictl clust": "cluster",
    "tuttictl cluster ba": "backup",
    "tuttictl get --out": "--output",
    "tuttictl -n shop --context=a workflow val": "validate",
    "tuttictl get pods --as-g": "--as-group",
}
BASH = """
source "$1/bash-completion/completions/tuttictl"
COMP_LINE=$2; COMP_POINT=${#2}; _tuttictl; echo "${COMPREPLY[@]}"
"""
# Stubs for zsh's _describe and _files, so that the candidates are printed.
ZSH = """
_describe() { for word in $list; do [[ $word = $words[-1]* ]] && print -r -- ${word%%:*}; done }
_files() { }
compdef() { }
words=(${=2}); CURRENT=$#words; source "$1/zsh/vendor-completions/_tuttictl"; _tuttictl
"""
FISH = """
source $argv[1]/fish/vendor_completions.d/tuttictl.fish
complete -C $argv[2] | cut -f 1
"""


class ReferenceTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.TemporaryDirectory(prefix="tutti-reference-")
        cls.addClassCleanup(cls.dir.cleanup)
        command = [f"{ROOT}/tools/reference.py", programs(), cls.dir.name, "1.2.3", "2026-01-02"]
        subprocess.run([sys.executable, *command], check=True)

    def check_completions(self, *shell):
        if not shutil.which(shell[0]):
            self.skipTest(f"{shell[0]} is not installed")
        environment = dict(os.environ, PATH=f"{programs()}:{os.environ['PATH']}")
        for line, word in LINES.items():
            done = subprocess.run([*shell, self.dir.name, line], capture_output=True, text=True,
                                  check=True, timeout=HANG_S, env=environment)  # fmt: skip
            self.assertEqual((done.stdout.split(), done.stderr), ([word], ""), line)

    def test_markdown_describes_kinds_and_commands(self):
        out = f"{self.dir.name}/markdown"
        command = [f"{ROOT}/tools/markdown_reference.py", programs(), out]
        subprocess.run([sys.executable, *command], check=True)
        for page, text in (("README.md", "[Stack](kinds/stack.md)"),
                           ("kinds/stack.md", "| `driftPolicy` | `string` |"),
                           ("tuttictl.md", "## tuttictl cluster finalize-upgrade"),
                           ("tuttid.md", "--encryption-key")):  # fmt: skip
            with open(f"{out}/{page}", encoding="utf-8") as handle:
                self.assertIn(text, handle.read())
        for page in os.listdir(f"{out}/kinds"):
            with open(f"{out}/kinds/{page}", encoding="utf-8") as handle:
                self.assertNotRegex(handle.read(), r"\| (\*\*Required.\*\* )? \|", page)

    def test_bash_completes(self):
        self.check_completions("bash", "-c", BASH, "-")

    def test_zsh_completes(self):
        self.check_completions("zsh", "-c", ZSH, "-")

    def test_fish_completes(self):
        self.check_completions("fish", "--no-config", "-c", FISH)

    def test_man_pages_can_be_read(self):
        if not shutil.which("man"):
            self.skipTest("man is not installed")
        for page, text in (("man1/tuttictl.1", "cluster backup"), ("man8/tuttid.8", "--data-dir")):
            path = f"{self.dir.name}/man/{page}"
            done = subprocess.run(["man", "--warnings", "--local-file", path], capture_output=True,
                                  text=True, check=True, timeout=HANG_S)  # fmt: skip
            self.assertIn(text, done.stdout)
            self.assertEqual(done.stderr, "")


if __name__ == "__main__":
    unittest.main()
