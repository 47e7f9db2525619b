#!/usr/bin/env python3
"""Measures the time that tutti adds to a Terraform provider, and the cost of hosting providers.

Uses one server and the test provider, whose resources are files. First all resources are refreshed
and planned at once. Then one resource at a time gets a change that is not permitted, so it is only
planned. Finally more Providers are hosted, each with its own configuration. The provider's own time
is the CPU time of its processes; the peer column shows that time plus the target.
"""
import glob
import hashlib
import http.client
import json
import os
import subprocess
import time

from clusters import ROOT, BenchError, Tutti, wait_until
from common import Results, options, progress, run, work_dir

PROGRAM = "terraform-provider-fixture"
FILES = "/apis/terraform.tutti.dev/v1/namespaces/default/fixturefiles"
PROVIDERS = "/apis/infra.tutti.dev/v1/providers"
HOSTED = 10
NEVER_S = 86400
READ_BAR_S, PLAN_BAR_MS, MEMORY_BAR_MIB = 1, 50, 5


class Api:
    """Sends requests over one persistent connection."""

    def __init__(self, cluster):
        host, port = cluster.endpoints[cluster.names()[0]].rsplit(":", 1)
        self.connection = http.client.HTTPSConnection(host, int(port), context=cluster.tls)

    def call(self, method, path, body=None, codes=(200, 201)):
        kind = "merge-patch+json" if method == "PATCH" else "json"
        self.connection.request(method, path, json.dumps(body) if body else None,
                                {"Content-Type": f"application/{kind}"})  # fmt: skip
        response = self.connection.getresponse()
        text = response.read()
        if response.status not in codes:
            raise BenchError(f"{method} {path}: {text[:300]}")
        return json.loads(text)

    def create(self, path, kind, name, spec, group="terraform.tutti.dev"):
        self.call("POST", path, {"apiVersion": f"{group}/v1", "kind": kind,
                                 "metadata": {"name": name}, "spec": spec})  # fmt: skip

    def create_provider(self, folder, name, kinds, program):
        with open(program, "rb") as file:
            digest = hashlib.sha256(file.read()).hexdigest()
        token = {"argument": "token", "namespace": "default", "secret": "token", "key": "token"}
        self.create(PROVIDERS, "Provider", name, {
            "program": PROGRAM, "sha256": digest, "resources": kinds, "namespaces": ["default"],
            "checkSeconds": NEVER_S, "configuration": {"folder": folder}, "secrets": [token],
        }, "infra.tutti.dev")  # fmt: skip

    def reason(self, path):
        conditions = self.call("GET", path).get("status", {}).get("conditions", [{}])
        return conditions[0].get("reason")


def install(work):
    """Installs the test provider and returns the provider directory."""
    script = (f"cd {ROOT} && TT_ROOT={ROOT} && source tools/lib.sh && source tools/terraform.sh"
              f" && terraform_fixture {work}/providers")
    done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise BenchError(done.stderr.strip().splitlines()[-1])
    with open(f"{work}/providers/{PROGRAM}.sandbox", "w", encoding="utf-8") as profile:
        profile.write(f"write = {work}\n")
    os.chmod(profile.name, 0o644)
    return f"{work}/providers"


def provider_cpu_s(providers):
    """Returns the CPU seconds used so far by all provider processes."""
    ticks = 0
    for path in glob.glob("/proc/[0-9]*/exe"):
        try:
            if os.readlink(path).startswith(providers):
                with open(path[:-3] + "stat", encoding="ascii") as file:
                    fields = file.read().rsplit(")", 1)[1].split()
                ticks += int(fields[11]) + int(fields[12])
        except OSError:
            continue  # the process has exited
    return ticks / os.sysconf("SC_CLK_TCK")


def planned(folder):
    """Returns the resource name of each plan so far."""
    with open(f"{folder}/plans", encoding="utf-8") as file:
        return [json.loads(line)["config"]["name"] for line in file if line.endswith("\n")]


def refresh_all(api, cluster, folder, providers, count):
    """Refreshes all resources. Returns the elapsed seconds and the CPU seconds of the server and of
    the provider.
    """
    with open(f"{folder}/plans", "w", encoding="ascii"):
        pass
    path = f"{PROVIDERS}/fixture"
    server = cluster.names()[0]
    own, server_cpu, begin = provider_cpu_s(providers), cluster.cpu_s(server), time.monotonic()
    api.call("PATCH", path, {"spec": {"checkSeconds": 1}})  # all become due
    wait_until(lambda: len(set(planned(folder))) == count, 120, "all resources are refreshed", 0.01)
    taken = time.monotonic() - begin
    part = count / len(planned(folder))  # runs over a second refresh some twice
    own = part * (provider_cpu_s(providers) - own)
    server_cpu = part * (cluster.cpu_s(server) - server_cpu)
    api.call("PATCH", path, {"spec": {"checkSeconds": NEVER_S}})
    wait_until(lambda: is_idle(folder), 60, "refreshing stops")
    return taken, server_cpu, own


def is_idle(folder):
    size = os.path.getsize(f"{folder}/plans")
    time.sleep(0.3)
    return size == os.path.getsize(f"{folder}/plans")


def measure_refresh(api, cluster, results, folder, providers, arguments):
    count = arguments.resources
    for i in range(count):
        api.create(FILES, "FixtureFile", f"n{i}", {
            "provider": "fixture", "arguments": {"name": f"n{i}", "content": "x"}})  # fmt: skip
    wait_until(lambda: all(item.get("status", {}).get("attributes") for item in api.call(
        "GET", FILES)["items"]), 300, "all resources are created", 0.2)  # fmt: skip
    rounds = [refresh_all(api, cluster, folder, providers, count) for _ in range(arguments.rounds)]
    taken, server_cpu, own = zip(*rounds)
    results.add(f"{count} read back (own + {READ_BAR_S} s)", taken,
                [READ_BAR_S + seconds for seconds in own], "s")  # fmt: skip
    results.add_bar("the same, server's CPU time", server_cpu, READ_BAR_S, "s")


def measure_plan(api, results, providers, arguments):
    """Measures the time to plan one change. A file cannot be renamed in place, and its object
    reports that as soon as the change is planned.
    """
    path, times = f"{FILES}/n0", []
    own = provider_cpu_s(providers)
    for i in range(arguments.plans):
        wait_until(lambda: api.reason(path) == "Synced", 30, "the resource is synced")
        begin = time.monotonic()
        api.call("PATCH", path, {"spec": {"arguments": {"name": f"other-{i}"}}})
        wait_until(lambda: api.reason(path) == "NeedsReplacement", 30, "it is planned")
        times.append(1000 * (time.monotonic() - begin))
        api.call("PATCH", path, {"spec": {"arguments": {"name": "n0"}}})
    # Each revert is planned too.
    own = 1000 * (provider_cpu_s(providers) - own) / (2 * arguments.plans)
    progress(f"one change: provider time {own:.1f} ms")
    results.add(f"one change planned (own + {PLAN_BAR_MS} ms)", times, [own + PLAN_BAR_MS], "ms")


def measure_memory(api, cluster, results, work, program):
    """Measures how much the server's memory grows when it hosts HOSTED more provider processes."""
    server = cluster.names()[0]
    before = cluster.rss_kib(server)
    for i in range(HOSTED):
        folder = f"{work}/hosted-{i}"
        os.mkdir(folder)
        api.create_provider(folder, f"hosted-{i}", [], program)
    for i in range(HOSTED):
        wait_until(lambda i=i: api.reason(f"{PROVIDERS}/hosted-{i}") == "Running", 120,
                   "all providers are running", 0.1)  # fmt: skip
    grown = (cluster.rss_kib(server) - before) / 1024
    results.add_bar(f"{HOSTED} configurations hosted", [max(grown, 0)], MEMORY_BAR_MIB, "MiB")


def main():
    parser = options(__doc__)
    parser.add_argument("--resources", type=int, default=500)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--plans", type=int, default=20, help="number of sequential changes")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.resources, arguments.rounds, arguments.plans = 50, 1, 5
    results = Results("clouds")
    with work_dir() as work:
        providers, folder = install(work), f"{work}/files"
        os.mkdir(folder)
        with Tutti(work, arguments.base_port, 1, "--providers", providers) as cluster:
            cluster.start_fresh()
            api = Api(cluster)
            api.call("POST", "/api/v1/namespaces/default/secrets", {
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "token"},
                "stringData": {"token": "open sesame"}})  # fmt: skip
            program = f"{providers}/{PROGRAM}"
            api.create_provider(folder, "fixture", ["fixture_file"], program)
            wait_until(lambda: api.call("GET", FILES, codes=(200, 404))["kind"] != "Status", 60,
                       "the kind is registered", 0.05)  # fmt: skip
            measure_refresh(api, cluster, results, folder, providers, arguments)
            measure_plan(api, results, providers, arguments)
            measure_memory(api, cluster, results, work, program)
    results.table()


if __name__ == "__main__":
    run(main)
