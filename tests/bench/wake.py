"""Measures how much waking from zero adds to a pod's own start, for bench_autoscaling.py.

Each round connects to a Service without pods. A watch shows when the pod is created and when it is
ready, which is the pod's own start. The rest of the time until the first response is what waking
adds: the node's report, the controllers before the pod exists, the Service's rules and the request.
"""
import concurrent.futures
import json
import os
import sys
import time

from clusters import ROOT, BenchError
from common import Results, progress, run

sys.path += [os.path.join(ROOT, "tests", "integration"), os.path.join(ROOT, "docs/examples/surge")]
import lan  # noqa: E402
from nodes import skip_reason  # noqa: E402
from surge import PODS, Surge  # noqa: E402

ADDED_MS_MAX = 100


def own_start_s(events):
    """Reads a watch of one pod and returns the time from its creation until it is ready."""
    created = None
    for line in events:
        created = created or time.monotonic()
        conditions = json.loads(line)["object"]["status"].get("conditions", [])
        if any(c["type"] == "Ready" and c["status"] == "True" for c in conditions):
            return time.monotonic() - created
    raise BenchError("the watch ended before the pod was ready")


def wake_once(surge, name, port):
    """Returns the pod's own start and the time that waking adds, in milliseconds."""
    surge.apply_sleeper(name, port)
    with surge.cluster.client() as client, concurrent.futures.ThreadPoolExecutor() as pool:
        client.connection = client.open()
        client.connection.request("GET", f"{PODS}?watch=true&labelSelector=app%3D{name}")
        own = pool.submit(own_start_s, client.connection.getresponse())
        began = time.monotonic()
        surge.fetch(port=port)
        total = time.monotonic() - began
        return own.result() * 1000, (total - own.result()) * 1000


def measure_wake(results, rounds=15):
    """Adds the result to `results`. Moves the calling thread to a new network namespace."""
    reason = skip_reason() or lan.skip_reason()
    if reason:
        progress(f"skipping the wake from zero: {reason}")
        return
    lan.enter()
    with Surge(nodes=1) as surge:
        own, added = zip(*(wake_once(surge, f"w{i}", 30100 + i) for i in range(rounds)))
    results.add_bar("wake: added to pod start", list(added), ADDED_MS_MAX, "ms")
    results.keep("wake: pod's own start, ms", list(own), [])


def main():
    results = Results("wake")
    measure_wake(results)
    results.table()


if __name__ == "__main__":
    run(main)
