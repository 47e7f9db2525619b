"""Examples of docs/examples as their reader plays them: each is a program that fails when what it
promises does not come, and ends with nothing left."""
import os
import signal
import subprocess

from cluster import ROOT, programs

HANG_S = 700


def play(name):
    """What docs/examples/NAME/run says."""
    environment = dict(os.environ, TUTTI_BUILD=programs())
    with subprocess.Popen([f"{ROOT}/docs/examples/{name}/run"], env=environment, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          start_new_session=True) as example:  # fmt: skip
        try:
            said, _ = example.communicate(timeout=HANG_S)
        except subprocess.TimeoutExpired:
            os.killpg(example.pid, signal.SIGTERM)  # it cleans up
            said, _ = example.communicate()
            raise AssertionError(f"it takes more than {HANG_S} s:\n{said}") from None
    assert example.returncode == 0, said
    return said
