#!/usr/bin/env python3
"""Sites: clusters of one server each that report to another one, all on this machine.

What an idle link costs: memory, processor, bytes. Then changes of ConfigMaps that are placed on
every site: how long until each site has said that it has them. Then 10,000 placed objects at once.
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


class Link:
    """A site: its cluster, and the process that links it to the headquarters."""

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

    def start(self, home):
        directory, server = self.cluster.dir, f"https://{home.endpoints['s1']}"
        token = self.tool(home, "site", "invite", self.name)
        self.tool(home, "site", "join", "--server", server, "--name", self.name, "--out",
                  f"{directory}/home", text=token)  # fmt: skip
        self.tool(home, "pki", "issue", "--dir", f"{directory}/pki", "user", "site")
        self.tool(self.cluster, "apply", "-f", f"{ROOT}/docs/examples/sites/rbac.yaml")
        with open(f"{directory}/link.log", "wb") as log:
            self.process = subprocess.Popen(
                [f"{ROOT}/build/tuttid", "site", "--name", self.name, "--hub", server,
                 "--hub-pki", f"{directory}/home", "--server",
                 f"https://{self.cluster.endpoints['s1']}", "--pki", f"{directory}/pki"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            )  # fmt: skip

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class Answers:
    """Follows what sites say of their Deliveries: when each had which content.

    It shares two cores with a hundred processes: so lines are searched, and not parsed.
    """

    GENERATION = re.compile(rb'"generation":([0-9]+)')
    ANSWER = re.compile(rb'"status":{[^{}]*"observedGeneration":([0-9]+)[^{}]*"state":"Applied"')
    PLACE = re.compile(rb'"name":"default\.[a-z]+\.([^"]+)","namespace":"([^"]+)"')
    CONTENT = re.compile(rb'"data":{"v":"([0-9]*)"}')

    def __init__(self, home):
        status, body = home.request("s1", "GET", f"{GROUP}/deliveries?limit=1")
        if status != 200:
            raise BenchError(f"Deliveries cannot be listed: {status}")
        version = json.loads(body)["metadata"]["resourceVersion"]
        host, port = home.endpoints["s1"].rsplit(":", 1)
        self.connection = http.client.HTTPSConnection(host, int(port), context=home.tls)
        self.connection.request("GET", f"{GROUP}/deliveries?watch=true&resourceVersion={version}")
        self.events = self.connection.getresponse()
        self.seen = {}  # (site, name of the object, its content) -> when
        self.thread = threading.Thread(target=self.follow, daemon=True)
        self.thread.start()

    def follow(self):
        rest = b""
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException, AttributeError):
            while piece := self.events.read1(1 << 18):
                now = time.monotonic()
                *lines, rest = (rest + piece).split(b"\n")
                for line in lines:
                    self.see(line, now)

    def see(self, line, now):
        told = self.ANSWER.search(line)
        if told and told[1] == self.GENERATION.search(line)[1]:
            name, site = self.PLACE.search(line).groups()
            content = self.CONTENT.search(line)
            key = (site.decode(), name.decode(), content[1].decode() if content else "")
            self.seen.setdefault(key, now)

    def close(self):
        with contextlib.suppress(OSError):
            self.connection.sock.shutdown(2)
        self.thread.join(10)


class Writer:
    """One kept connection to the headquarters."""

    def __init__(self, home):
        host, port = home.endpoints["s1"].rsplit(":", 1)
        self.connection = http.client.HTTPSConnection(host, int(port), context=home.tls, timeout=30)

    def write(self, method, path, value):
        self.connection.request(method, path, json.dumps(value),
                                {"Content-Type": "application/json"})  # fmt: skip
        answer = self.connection.getresponse()
        body = answer.read()
        if answer.status not in (200, 201):
            raise BenchError(f"{method} {path}: {answer.status} {body[:200]}")


def place(writer, name, maps):
    """A Deployment of no pods, which names these ConfigMaps, at every site. Returns when the
    Placement was written."""
    write = writer.write
    sources = [{"configMapRef": {"name": of}} for of in maps]
    pod = {"containers": [{"name": "c", "image": "none", "envFrom": sources}]}
    labels = {"app": name}
    for of in maps:
        write("POST", MAPS, {"metadata": {"name": of}, "data": {"v": ""}})
    write("POST", "/apis/apps/v1/namespaces/default/deployments",
          {"metadata": {"name": name, "labels": labels},
           "spec": {"replicas": 0, "selector": {"matchLabels": labels},
                    "template": {"metadata": {"labels": labels}, "spec": pod}}})  # fmt: skip
    began = time.monotonic()
    write("POST", f"{GROUP}/namespaces/default/placements",
          {"metadata": {"name": name},
           "spec": {"selector": {"matchLabels": labels}, "sites": {}}})  # fmt: skip
    return began


def traffic(home):
    """Bytes of all connections to the headquarters' API, both ways."""
    port = home.endpoints["s1"].rsplit(":", 1)[1]
    told = subprocess.run(["ss", "-Htin", "sport", "=", f":{port}"], capture_output=True, text=True,
                          check=True).stdout  # fmt: skip
    return sum(int(count) for count in re.findall(r"bytes_(?:sent|received):(\d+)", told))


def cpu_s(pid):
    with open(f"/proc/{pid}/stat", encoding="ascii") as handle:
        fields = handle.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def memory_mib(pid, field):
    """Pss: what the process costs this machine, programs and libraries shared out among those that
    run them. Rss: with all of these, as if it ran alone."""
    with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as handle:
        return next(int(line.split()[1]) for line in handle if line.startswith(field)) / 1024


def idle(home, links, seconds, results):
    pids = [link.process.pid for link in links]
    pids += [one.processes["s1"].pid for one in (home, *(link.cluster for link in links))]
    before, bytes_before = sum(map(cpu_s, pids)), traffic(home)
    time.sleep(seconds)
    used = 100 * (sum(map(cpu_s, pids)) - before) / seconds
    sent = (traffic(home) - bytes_before) / 1024 / len(links) * 60 / seconds
    memory, resident = (sum(memory_mib(pid, field) for pid in pids) / (len(links) + 1)
                        for field in ("Pss:", "Rss:"))  # fmt: skip
    progress(f"  idle: {used:.1f} % of a core, {memory:.1f} MiB each ({resident:.1f} with what "
             f"they share), {sent:.1f} KB a minute")  # fmt: skip
    results.add_bar("idle, all together", [used], 6, "% core")
    results.add_bar("idle, memory of each", [memory], 15, "MiB")
    results.add_bar("idle, a link in a minute", [sent], 3, "KB")


def changes(home, links, arguments, results):
    maps = [f"small-{i}" for i in range(arguments.maps)]
    answers, sites = Answers(home), [f"site-{link.name}" for link in links]
    writer = Writer(home)
    place(writer, "small", maps)
    wait_until(lambda: all((site, of, "") in answers.seen for of in maps for site in sites), 120,
               "the first placement", 0.05)  # fmt: skip
    began, written = time.monotonic(), {}
    for i in range(int(arguments.rate * arguments.seconds)):
        time.sleep(max(0, began + i / arguments.rate - time.monotonic()))
        name = maps[i % len(maps)]
        written[(name, str(i))] = time.monotonic()
        writer.write("PUT", f"{MAPS}/{name}", {"metadata": {"name": name}, "data": {"v": str(i)}})
    last = {name: str(i) for name, i in written}  # one that was overtaken need not arrive
    wait_until(lambda: all((site, *one) in answers.seen for one in last.items() for site in sites),
               120, "the last changes", 0.05)  # fmt: skip
    answers.close()
    times = [1000 * (at - written[(name, value)]) for (_, name, value), at in answers.seen.items()
             if value]  # fmt: skip
    progress(f"  {len(written)} changes, {len(times)} answers: p50 {quantile(times, 0.5):.0f} ms, "
             f"p99 {quantile(times, 0.99):.0f} ms")  # fmt: skip
    results.add_bar("change to status, p50", [quantile(times, 0.5)], 100, "ms")
    results.add_bar("change to status, p99", [quantile(times, 0.99)], 250, "ms")


def many(home, links, arguments, results):
    count = max(1, arguments.objects // len(links) - 1)  # the Deployment is one, too
    answers, before = Answers(home), home.rss_kib("s1")
    began = place(Writer(home), "many", [f"many-{i}" for i in range(count)])
    wait_until(lambda: len(answers.seen) >= (count + 1) * len(links), 900, "all objects", 0.05)
    took = time.monotonic() - began
    answers.close()
    more = (home.rss_kib("s1") - before) / 1024
    progress(f"  {(count + 1) * len(links)} objects in {took:.1f} s, {more:.0f} MiB more")
    results.add_bar("placed objects", [took], 15, "s", rounds=1)
    results.add_bar("their memory at home", [more], 100, "MiB")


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
        home = stack.enter_context(Tutti(f"{work}/home", arguments.base_port, 1))
        home.start()
        links = []
        for i in range(arguments.sites):
            cluster = Tutti(f"{work}/{i}", arguments.base_port + i + 1, 1)
            links.append(Link(f"s{i}", stack.enter_context(cluster)))
            stack.callback(links[-1].stop)
            cluster.start()
            links[-1].start(home)
            progress(f"  site {i + 1} of {arguments.sites} runs")
        time.sleep(min(arguments.idle, 20))  # what a start leaves to be done is done
        idle(home, links, arguments.idle, results)
        changes(home, links, arguments, results)
        many(home, links, arguments, results)
    results.table()


if __name__ == "__main__":
    run(main)
