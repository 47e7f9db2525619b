#!/usr/bin/env python3
"""Measures the web console in headless Chromium, with one server behind `tuttictl console`.

It reports the size of the assets, the memory of an idle server, a live list of 10,000 ConfigMaps,
the graph of a Stack of 1,000 resources and the timeline of an execution with 40,000 events. Pages
are timed from the start of their navigation, with the assets in the browser's cache.
"""
import concurrent.futures
import contextlib
import json
import os
import statistics
import sys
import time

from clusters import ROOT, BenchError
from common import Results, options, progress, quantile, run

sys.path.append(f"{ROOT}/tests/console")
from browser import Browser, Console
from cluster import Cluster, wait_for
from graph_test import create_stuck, large

MAPS = "/api/v1/namespaces/default/configmaps"
FLOWS = "/apis/workflow.tutti.dev/v1/namespaces/default"
MERGE = {"Content-Type": "application/merge-patch+json"}
WRITERS = 8
# Resolves window.seen[SELECTOR] with the time of the first frame that has a matching element.
OBSERVE = """window.seen = {};
    for (const selector of %s) seen[selector] = new Promise((resolve) => {
        const observer = new MutationObserver(() => {
            if (!document.querySelector(selector)) return;
            observer.disconnect();
            requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
        });
        observer.observe(document, {subtree: true, childList: true, attributes: true});
    });"""
FIRST_PAINT = "return performance.getEntriesByName('first-contentful-paint')[0]?.startTime"
TRANSFERRED = """return performance.getEntries().filter((entry) => entry.entryType === 'navigation'
    || entry.name.includes('/assets/')).reduce((sum, entry) => sum + entry.encodedBodySize, 0)"""
# Changes the number of keys of the first ConfigMap, and returns the time until its row changes.
WRITE = """const [path, value] = arguments, row = document.querySelector('[aria-rowindex="2"]');
    return new Promise((resolve) => {
        const began = performance.now();
        new MutationObserver((_, observer) => {
            observer.disconnect();
            resolve(performance.now() - began);
        }).observe(row, {subtree: true, childList: true, characterData: true});
        fetch(path, {method: 'PATCH', body: JSON.stringify({data: {extra: value}}), headers: {
            'Content-Type': 'application/merge-patch+json',
            'Tutti-Session-Key': localStorage.getItem('tutti.key')}});
    })"""
NEXT_FRAME = "new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))"


def send_all(cluster, requests):
    """Sends (method, path, body, headers) requests on several connections."""
    def send(share):
        with cluster.client() as client:
            for request in share:
                while (response := client.call(*request)).code == 429:
                    time.sleep(0.1)
                if response.code >= 300:
                    raise BenchError(f"{request[0]} {request[1]}: {response.text}")

    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(send, (requests[at::WRITERS] for at in range(WRITERS))))


def resident_mib(cluster):
    with open(f"/proc/{cluster.first[0].process.pid}/statm", encoding="ascii") as handle:
        return int(handle.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20


def new_cluster(build=None):
    cluster = Cluster(1)
    cluster.log_level = "info"
    cluster.build = build or cluster.build
    return cluster


def metric(browser, name):
    metrics = browser.cdp("Performance.getMetrics")["metrics"]
    return next(one["value"] for one in metrics if one["name"] == name)


def cpu_ms(browser, action):
    """Returns the CPU time of the page's main thread for an action and the frame after it."""
    before = metric(browser, "ThreadTime")
    action()
    browser.cdp("Runtime.evaluate", expression=NEXT_FRAME, awaitPromise=True)
    return (metric(browser, "ThreadTime") - before) * 1000


def load_times(browser, path, selectors, rounds):
    """Returns the seconds until the first paint and until each selector, for each round."""
    script = browser.cdp("Page.addScriptToEvaluateOnNewDocument",
                         source=OBSERVE % json.dumps(selectors))
    samples = []
    for _ in range(rounds + 1):
        browser.load(browser.origin + path)
        times = browser.js("return Promise.all(arguments[0].map((s) => seen[s]))", selectors)
        samples.append([value / 1000 for value in (browser.wait_js(FIRST_PAINT), *times)])
    browser.cdp("Page.removeScriptToEvaluateOnNewDocument", **script)
    return [list(values) for values in zip(*samples[1:])]  # the first round fills the cache


def measure_assets(cluster, browser, results):
    browser.cdp("Network.clearBrowserCache")
    browser.open("/")
    results.add_bar("first load", [browser.js(TRANSFERRED) / 1000], 120, "KB")
    with open(f"{cluster.build}/console/sizes.json", encoding="ascii") as handle:
        results.add_bar("all assets", [json.load(handle)["total"] / 1000], 400, "KB")


def measure_list(cluster, browser, results, arguments):
    send_all(cluster, [("POST", MAPS, {"metadata": {"name": f"map-{at:05}", "labels": {"a": "b"}},
                                       "data": {"key": "value"}})
                       for at in range(arguments.objects)])
    selectors = [".list-table td a", f".list-table[aria-rowcount='{arguments.objects + 1}']"]
    page = "/objects/core/v1/configmaps?namespace=default&selector=a%3Db"
    times = load_times(browser, page, selectors, arguments.rounds)
    for name, values, bar in zip(("first paint", "first rows", "all rows"), times, (0.2, 0.3, 1)):
        results.add_bar(f"list: {name}", values, bar, "s")
    browser.cdp("Performance.enable")
    browser.cdp("HeapProfiler.collectGarbage")
    results.add_bar("list: heap", [metric(browser, "JSHeapUsedSize") / 2**20], 20, "MiB")
    results.add_bar("list: DOM elements", [browser.count("*")], 1000, "count")
    idle_ms = cpu_ms(browser, lambda: time.sleep(arguments.seconds))
    results.add_bar("list: idle CPU", [idle_ms / arguments.seconds / 10], 1, "%")


def measure_changes(cluster, browser, results, arguments):
    latencies = []
    for at in range(20 * arguments.rounds):
        time.sleep(0.02 + at % 17 / 1000)  # starts at every phase of a frame
        latencies.append(browser.js(WRITE, f"{MAPS}/map-00000", None if at % 2 else "x"))
    results.add_bar("write to row, median", [statistics.median(latencies)], 20, "ms")
    results.add_bar("write to row, p95", [quantile(latencies, 0.95)], 50, "ms")

    def update():
        patch = {"data": {"second": "x", "third": "x"}}
        send_all(cluster, [("PATCH", f"{MAPS}/map-{at:05}", patch, MERGE)
                           for at in range(1, arguments.objects // 2)])
        browser.js(WRITE, f"{MAPS}/map-00000", "x")  # its event follows all others

    seconds = cpu_ms(browser, update) / 1000
    results.add_bar(f"CPU: {arguments.objects // 2} updates", [seconds], 1, "s")


def measure_input(browser, results, rounds):
    keys = []
    for _ in range(rounds):
        browser.fill("Filter", "")
        keys += [cpu_ms(browser, lambda key=key: browser.type(key)) for key in "map-0012"]
    results.add_bar("CPU: a key in the filter", keys, 16, "ms")
    browser.fill("Filter", "")
    jump = "{const e = document.querySelector('.list-scroll'); e.scrollTop += e.clientHeight}"
    jumps = [cpu_ms(browser, lambda: browser.cdp("Runtime.evaluate", expression=jump))
             for _ in range(8 * rounds)]
    results.add_bar("CPU: a jump by a screen", jumps, 16, "ms")


def measure_views(cluster, browser, results, arguments):
    create_stuck(cluster, large("big", arguments.objects // 10))
    page = "/objects/infra.tutti.dev/v1/stacks/default/big/graph"
    results.add_bar(f"graph of {arguments.objects // 10} nodes",
                    load_times(browser, page, [".graph-node"], arguments.rounds)[1], 1, "s")
    step = {"StartAt": "A", "States": {"A": {"Type": "Pass", "End": True}}}
    each = {"Type": "Map", "ItemProcessor": step, "MaxConcurrency": 200, "End": True}
    definition = json.dumps({"StartAt": "M", "States": {"M": each}})
    cluster.call("POST", f"{FLOWS}/statemachines",
                 {"metadata": {"name": "big"}, "spec": {"definition": definition}}, codes=(201,))
    cluster.ctl("workflow", "start", "big", "--name", "big",
                "--input", json.dumps([0] * arguments.objects))  # four events per item
    wait_for("the end of the execution", lambda: "completionTime" in cluster.call(
        "GET", f"{FLOWS}/executions/big").get("status", {}), 300, 0.5)
    page = "/objects/workflow.tutti.dev/v1/executions/default/big/timeline"
    results.add_bar(f"timeline of {4 * arguments.objects} events",
                    load_times(browser, page, [".wf-rows .wf-row"], arguments.rounds)[1], 1, "s")


def idle_mib(cluster, seconds):
    time.sleep(seconds)
    return resident_mib(cluster)


def main():
    parser = options(__doc__)
    parser.add_argument("--objects", type=int, default=10000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=30, help="length of each idle period")
    parser.add_argument("--baseline", metavar="DIR",
                        help="compare the idle server's memory with the tuttid in this directory")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.objects, arguments.rounds, arguments.seconds = 1000, 1, 2
    results = Results("console")
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(new_cluster())
        idle = idle_mib(cluster, arguments.seconds)
        results.add_bar("idle server", [idle], 25, "MiB")
        if arguments.baseline:
            with new_cluster(arguments.baseline) as baseline:
                results.add("idle server and baseline", [idle],
                            [idle_mib(baseline, arguments.seconds)], "MiB")
        browser = stack.enter_context(contextlib.closing(Browser()))
        browser.load(stack.enter_context(contextlib.closing(Console(cluster))).link())
        browser.wait_text("admin", ".account")
        measure_assets(cluster, browser, results)
        results.add_bar("idle server with a tab", [idle_mib(cluster, arguments.seconds)], 25, "MiB")
        progress("list")
        measure_list(cluster, browser, results, arguments)
        measure_changes(cluster, browser, results, arguments)
        measure_input(browser, results, arguments.rounds)
        progress("graph and timeline")
        measure_views(cluster, browser, results, arguments)
    results.table()


if __name__ == "__main__":
    run(main)
