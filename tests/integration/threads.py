"""Stops single threads of a server."""
import contextlib
import ctypes
import os
import pathlib
import unittest


@contextlib.contextmanager
def stopped_thread(server, prefix):
    """Stops the thread whose name has the prefix, as a system call that never returns would."""
    seize, interrupt, detach, all_threads = 0x4206, 0x4207, 17, 0x40000000  # ptrace(2), wait(2)
    tasks = pathlib.Path(f"/proc/{server.pid}/task").iterdir()
    tid = next(int(task.name) for task in tasks if (task / "comm").read_text().startswith(prefix))
    ptrace = ctypes.CDLL(None).ptrace
    if ptrace(seize, tid, None, None) != 0:
        raise unittest.SkipTest("stopping a thread requires ptrace")
    ptrace(interrupt, tid, None, None)
    os.waitpid(tid, all_threads)
    try:
        yield
    finally:
        ptrace(detach, tid, None, None)
