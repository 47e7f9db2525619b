"""Runs the examples in docs/examples. Each is a script that fails if its documented outcome does
not happen, and that cleans up after itself.
"""
import os
import signal
import subprocess

from cluster import ROOT, programs

HANG_S = 700


def run_example(name, **variables):
    """Runs docs/examples/NAME/run with the given environment variables and returns its output."""
    environment = dict(os.environ, TUTTI_BUILD=programs(), **variables)
    with subprocess.Popen([f"{ROOT}/docs/examples/{name}/run"], env=environment, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          start_new_session=True) as example:  # fmt: skip
        try:
            output, _ = example.communicate(timeout=HANG_S)
        except subprocess.TimeoutExpired:
            os.killpg(example.pid, signal.SIGTERM)  # lets it clean up
            output, _ = example.communicate()
            raise AssertionError(f"{name} timed out after {HANG_S} s:\n{output}") from None
    assert example.returncode == 0, output
    return output
