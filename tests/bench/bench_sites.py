#!/usr/bin/env python3
"""Measures sites: single-server clusters that report to a hub, all on this machine.

Measures the memory, CPU and traffic of an idle site agent; then the time until every site confirms
a change to ConfigMaps that are placed on all sites; then the placement of 10,000 objects at once.
"""
import contextlib
import http.client
import json
import os
import re
import subprocess
import threading
import time

from clusters import ROOT, BenchError, Tutti, wait_until
from common import Results, options, progress, quantile, run, work_dir

GROUP = "/apis/site.tutti.dev/v1"
MAPS = "/api/v1/namespaces/default/configmaps"
TOOL = os.path.join(ROOT, "build", "tuttictl")


class SiteAgent:
    """A site's cluster and the agent process that connects it to the hub."""

    def __init__(self, name, cluster):
        self.name = name
        self.cluster = cluster
        self.process = None

    def tool(self, cluster, *words, text=None):
        environment = {**os.environ, "KUBECONFIG": f"{cluster.dir}/admin.kubeconfig"}
        done = subprocess.run([TOOL, *words], input=text, capture_output=True, text=True,
                              timeout=60, env=environment, check=False)  # fmt: skip
        if done.returncode != 0:
            raise BenchError(f"tuttictl {words[0]}: {done.stderr.strip()}")
        return done.stdout

    def start(self, hub):
        directory, server = self.cluster.dir, f"https://{hub.endpoints['s1']}"
        token = self.tool(hub, "site", "invite", self.name)
        self.tool(hub, "site", "join", "--hub", server, "--name", self.name, "--out",
                  f"{directory}/hub", "--certificate-only", text=token)  # fmt: skip
        self.tool(hub, "pki", "issue", "--dir", f"{directory}/pki", "user", "site")
        self.tool(self.cluster, "apply", "-f", f"{ROOT}/docs/examples/sites/rbac.yaml")
        with open(f"{directory}/link.log", "wb") as log:
            self.process = subprocess.Popen(
                [f"{ROOT}/build/tuttid", "site", "--name", self.name, "--hub", server,
                 "--hub-pki", f"{directory}/hub", "--server",
                 f"https://{self.cluster.endpoints['s1']}", "--pki", f"{directory}/pki"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            )  # fmt: skip

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class DeliveryWatcher:
    """Watches the status of Deliveries and records when each site applied which content.

    Lines are searched instead of parsed, because this process shares two cores with a hundred
    others.
    """

    GENERATION = re.compile(rb'"generation":([0-9]+)')
    APPLIED = re.compile(rb'"status":{[^{}]*"observedGeneration":([0-9]+)[^{}]*"state":"Applied"')
    IDENTITY = re.compile(rb'"name":"default\.[a-z]+\.([^"]+)","namespace":"([^"]+)"')
    CONTENT = re.compile(rb'"data":{"v":"([0-9]*)"}')

    def __init__(self, hub):
        status, body = hub.request("s1", "GET", f"{GROUP}/deliveries?limit=1")
        if status != 200:
            raise BenchError(f"cannot list Deliveries: {status}")
        version = json.loads(body)["metadata"]["resourceVersion"]
        host, port = hub.endpoints["s1"].rsplit(":", 1)
        self.connection = http.client.HTTPSConnection(host, int(port), context=hub.tls)
        self.connection.request("GET", f"{GROUP}/deliveries?watch=true&resourceVersion={version}")
        self.events = self.connection.getresponse()
        self.seen = {}  # (site, object name, content) -> time
        self.thread = threading.Thread(target=self.follow, daemon=True)
        self.thread.start()

    def follow(self):
        rest = b""
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException, AttributeError):
            while chunk := self.events.read1(1 << 18):
                now = time.monotonic()
                *lines, rest = (rest + chunk).split(b"\n")
                for line in lines:
                    self.record(line, now)

    def record(self, line, now):
        applied = self.APPLIED.search(line)
        if applied and applied[1] == self.GENERATION.search(line)[1]:
            name, site = self.IDENTITY.search(line).groups()
            content = self.CONTENT.search(line)
            key = (site.decode(), name.decode(), content[1].decode() if content else "")
            self.seen.setdefault(key, now)

    def close(self):
        with contextlib.suppress(OSError):
            self.connection.sock.shutdown(2)
        self.thread.join(10)


class Writer:
    """A persistent connection to the hub."""

    def __init__(self, hub):
        host, port = hub.endpoints["s1"].rsplit(":", 1)
        self.connection = http.client.HTTPSConnection(host, int(port), context=hub.tls, timeout=30)

    def write(self, method, path, value):
        self.connection.request(method, path, json.dumps(value),
                                {"Content-Type": "application/json"})  # fmt: skip
        response = self.connection.getresponse()
        body = response.read()
        if response.status not in (200, 201):
            raise BenchError(f"{method} {path}: {response.status} {body[:200]}")


def place(writer, name, maps):
    """Places a Deployment with no replicas, which references the ConfigMaps `maps`, on every site.
    Returns the time at which the Placement was written.
    """
    write = writer.write
    sources = [{"configMapRef": {"name": map_name}} for map_name in maps]
    pod = {"containers": [{"name": "c", "image": "none", "envFrom": sources}]}
    labels = {"app": name}
    for map_name in maps:
        write("POST", MAPS, {"metadata": {"name": map_name}, "data": {"v": ""}})
    write("POST", "/apis/apps/v1/namespaces/default/deployments",
          {"metadata": {"name": name, "labels": labels},
           "spec": {"replicas": 0, "selector": {"matchLabels": labels},
                    "template": {"metadata": {"labels": labels}, "spec": pod}}})  # fmt: skip
    began = time.monotonic()
    write("POST", f"{GROUP}/namespaces/default/placements",
          {"metadata": {"name": name},
           "spec": {"selector": {"matchLabels": labels}, "sites": {}}})  # fmt: skip
    return began


def traffic(hub):
    """Returns the bytes sent and received on all connections to the hub's API."""
    port = hub.endpoints["s1"].rsplit(":", 1)[1]
    output = subprocess.run(["ss", "-Htin", "sport", "=", f":{port}"], capture_output=True,
                            text=True,
                          check=True).stdout  # fmt: skip
    return sum(int(count) for count in re.findall(r"bytes_(?:sent|received):(\d+)", output))


def cpu_s(pid):
    with open(f"/proc/{pid}/stat", encoding="ascii") as handle:
        fields = handle.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def memory_mib(pid, field):
    """Returns the memory of a process. Pss divides shared executables and libraries among the
    processes that use them. Rss counts them in full, as if the process ran alone.
    """
    with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as handle:
        return next(int(line.split()[1]) for line in handle if line.startswith(field)) / 1024


def idle(hub, agents, seconds, results):
    pids = [agent.process.pid for agent in agents]
    pids += [one.processes["s1"].pid for one in (hub, *(agent.cluster for agent in agents))]
    before, bytes_before = sum(map(cpu_s, pids)), traffic(hub)
    time.sleep(seconds)
    used = 100 * (sum(map(cpu_s, pids)) - before) / seconds
    sent = (traffic(hub) - bytes_before) / 1024 / len(agents) * 60 / seconds
    memory, resident = (sum(memory_mib(pid, field) for pid in pids) / (len(agents) + 1)
                        for field in ("Pss:", "Rss:"))  # fmt: skip
    progress(f"  idle: {used:.1f} % of a core, {memory:.1f} MiB each ({resident:.1f} with what "
             f"they share), {sent:.1f} KB a minute")  # fmt: skip
    results.add_bar("idle, all together", [used], 6, "% core")
    results.add_bar("idle, memory of each", [memory], 15, "MiB")
    results.add_bar("idle, a link in a minute", [sent], 3, "KB")


def changes(hub, agents, arguments, results):
    maps = [f"small-{i}" for i in range(arguments.maps)]
    watcher, sites = DeliveryWatcher(hub), [f"site-{agent.name}" for agent in agents]
    writer = Writer(hub)
    place(writer, "small", maps)
    wait_until(lambda: all((site, map_name, "") in watcher.seen for map_name in maps
                           for site in sites), 120,
               "the first placement", 0.05)  # fmt: skip
    began, written = time.monotonic(), {}
    for i in range(int(arguments.rate * arguments.seconds)):
        time.sleep(max(0, began + i / arguments.rate - time.monotonic()))
        name = maps[i % len(maps)]
        written[(name, str(i))] = time.monotonic()
        writer.write("PUT", f"{MAPS}/{name}", {"metadata": {"name": name}, "data": {"v": str(i)}})
    last = {name: str(i) for name, i in written}  # superseded changes need not arrive
    wait_until(lambda: all((site, *one) in watcher.seen for one in last.items() for site in sites),
               120, "the last changes", 0.05)  # fmt: skip
    watcher.close()
    times = [1000 * (at - written[(name, value)]) for (_, name, value), at in watcher.seen.items()
             if value]  # fmt: skip
    progress(f"  {len(written)} changes, {len(times)} answers: p50 {quantile(times, 0.5):.0f} ms, "
             f"p99 {quantile(times, 0.99):.0f} ms")  # fmt: skip
    results.add_bar("change to status, p50", [quantile(times, 0.5)], 100, "ms")
    results.add_bar("change to status, p99", [quantile(times, 0.99)], 250, "ms")


def many(hub, agents, arguments, results):
    count = max(1, arguments.objects // len(agents) - 1)  # the Deployment counts as one
    watcher, before = DeliveryWatcher(hub), hub.rss_kib("s1")
    began = place(Writer(hub), "many", [f"many-{i}" for i in range(count)])
    wait_until(lambda: len(watcher.seen) >= (count + 1) * len(agents), 900, "all objects", 0.05)
    took = time.monotonic() - began
    watcher.close()
    more = (hub.rss_kib("s1") - before) / 1024
    progress(f"  {(count + 1) * len(agents)} objects in {took:.1f} s, {more:.0f} MiB more")
    results.add_bar("placed objects", [took], 15, "s", rounds=1)
    results.add_bar("their memory on the hub", [more], 100, "MiB")


def main():
    parser = options(__doc__)
    parser.add_argument("--sites", type=int, default=49, help="at most 49")
    parser.add_argument("--idle", type=float, default=60.0, help="seconds of idling")
    parser.add_argument("--rate", type=float, default=100.0, help="changes a second")
    parser.add_argument("--seconds", type=float, default=10.0, help="of changes")
    parser.add_argument("--maps", type=int, default=20, help="ConfigMaps that change in turn")
    parser.add_argument("--objects", type=int, default=10000, help="placed at once")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.sites, arguments.idle, arguments.seconds = 3, 5.0, 3.0
        arguments.rate, arguments.objects = 10.0, 300
    if not 1 <= arguments.sites <= 49:
        parser.error("--sites: 1 to 49")
    results = Results("sites")
    with work_dir() as work, contextlib.ExitStack() as stack:
        hub = stack.enter_context(Tutti(f"{work}/hub", arguments.base_port, 1))
        hub.start()
        agents = []
        for i in range(arguments.sites):
            cluster = Tutti(f"{work}/{i}", arguments.base_port + i + 1, 1)
            agents.append(SiteAgent(f"s{i}", stack.enter_context(cluster)))
            stack.callback(agents[-1].stop)
            cluster.start()
            agents[-1].start(hub)
            progress(f"  site {i + 1} of {arguments.sites} runs")
        time.sleep(min(arguments.idle, 20))  # let startup work finish
        idle(hub, agents, arguments.idle, results)
        changes(hub, agents, arguments, results)
        many(hub, agents, arguments, results)
    results.table()


if __name__ == "__main__":
    run(main)
