#!/usr/bin/env python3
"""Checks that tuttictl uses no interface that only Linux has (ADR 0312).

Usage: portability_test.py [unittest arguments]
"""
import pathlib
import re
import subprocess
import unittest

from cluster import programs, run_tests

LINUX_ONLY = re.compile(
    r"epoll_.*|eventfd.*|[fi][a]?notify_.*|signalfd|timerfd_.*|memfd_create|pidfd_.*|prctl|syscall"
    r"|getrandom|gettid|getauxval|clone|unshare|setns|u?mount2?|statx|renameat2|fallocate|mremap"
    r"|splice|sendfile|copy_file_range|syncfs|sync_file_range|sched_[gs]etaffinity|prlimit"
    r"|.*xattr|pthread_.*_np|posix_spawn.*_np|secure_getenv|execvpe")


def linux_only(program):
    """Returns the Linux-only functions and paths that a program refers to."""
    path = f"{programs()}/{program}"
    symbols = subprocess.check_output(["nm", "-Duj", "--without-symbol-versions", path], text=True)
    data = subprocess.check_output(["readelf", "-p", ".rodata", path])
    return {*filter(LINUX_ONLY.fullmatch, symbols.split()),
            *re.findall(rb"\]  (/(?:proc|sys)/\S*)", data)}  # fmt: skip


class Portability(unittest.TestCase):
    def test_tuttictl_has_no_linux_only_calls(self):
        cache = pathlib.Path(programs(), "CMakeCache.txt")
        if cache.exists() and "CMAKE_BUILD_TYPE:STRING=Debug" in cache.read_text():
            self.skipTest("only link-time optimisation removes the functions that tuttictl never "
                          "calls; use the release build")  # fmt: skip
        self.assertEqual(linux_only("tuttictl"), set(),
                         "use POSIX or libuv, or add a portable variant to base/os.c")  # fmt: skip

    def test_check_finds_the_calls_of_the_server(self):
        found = linux_only("tuttid")
        self.assertIn("eventfd", found)
        self.assertTrue(any(isinstance(each, bytes) for each in found), found)


if __name__ == "__main__":
    run_tests(__doc__)
