#!/usr/bin/env python3
"""Compares planning and applying N no-op resources in Terraform with the same graph in a Stack.

Terraform uses terraform_data; tutti uses ConfigMaps on three servers. The graph is flat, has ten
layers, or is a chain. The two tools alternate, and each command is timed as a user runs it; an
apply ends when all resources are ready. "in the server" is a single plan request. Memory is that of
the largest process. Uses terraform from the PATH, else tofu, else installs terraform with
micromamba.
"""
import http.client
import json
import os
import shutil
import subprocess
import tempfile
import time

from clusters import ROOT, BenchError, Tutti
from common import Results, options, progress, run, work_dir

LAYERS = 10
FORMS = ("flat", "layered", "chained")
PLAN_BAR_MS = 50
PLANS = 15


def dependency_of(form, count, i):
    """Returns the index of the resource that resource `i` references, or None."""
    layer = max(1, count // LAYERS)
    if form == "flat" or i == 0 or (form == "layered" and i < layer):
        return None
    return i - 1 if form == "chained" else i - layer


class CommandTimeout(BenchError):
    """A command exceeded its time limit."""


class Tool:
    """Runs the commands of one of the two tools and tracks their peak memory."""

    name = ""

    def __init__(self, limit_s, **settings):
        self.limit_s = limit_s
        self.settings = settings
        self.memory_mib = 0

    def run(self, *words, codes=(0,)):
        """Runs a command and returns its duration in seconds.

        Peak memory includes what the process used before exec. This script is larger than some
        commands, so they are started through time(1), which is small. A command that times out
        counts with its peak up to that point.
        """
        limited = ("timeout", "--foreground", "--signal", "KILL", str(self.limit_s), *words)
        with tempfile.NamedTemporaryFile("r", encoding="ascii") as peak:
            begin = time.monotonic()
            done = subprocess.run(("time", "-q", "-f", "%M", "-o", peak.name, *limited),
                                  stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
                                  check=False, **self.settings)
            seconds = time.monotonic() - begin
            self.memory_mib = max(self.memory_mib, int(peak.read()) / 1024)
        if seconds >= self.limit_s:
            raise CommandTimeout(f"{self.name}: timed out after {self.limit_s} s")
        if done.returncode not in codes:
            raise BenchError(f"{' '.join(words[:3])}: {done.stderr.strip()[-1000:]}")
        return seconds


class Terraform(Tool):
    name = "terraform"

    def __init__(self, program, work, limit_s):
        self.program = program
        self.dir = tempfile.mkdtemp(prefix="terraform.", dir=work)
        super().__init__(limit_s, cwd=self.dir, env=dict(os.environ, CHECKPOINT_DISABLE="1"))

    def write(self, form, count, last):
        with open(f"{self.dir}/main.tf", "w", encoding="utf-8") as handle:
            for i in range(count):
                dependency = dependency_of(form, count, i)
                of = "" if dependency is None else f", of = terraform_data.r{dependency}.output.own"
                own = last if i == count - 1 else "x"
                handle.write(f'resource "terraform_data" "r{i}" {{\n'
                             f'  input = {{ own = "{own}"{of} }}\n}}\n')

    def begin(self):
        self.run(self.program, "init", "-input=false")

    def plan(self):
        return self.run(self.program, "plan", "-input=false")

    def apply(self):
        return self.run(self.program, "apply", "-input=false", "-auto-approve")

    def destroy(self):
        return self.run(self.program, "destroy", "-input=false", "-auto-approve")


class Stack(Tool):
    name = "tutti"

    def __init__(self, cluster, work, limit_s):
        self.program = os.path.join(ROOT, "build", "tuttictl")
        self.cluster = cluster
        self.path = os.path.join(work, "stack.json")
        super().__init__(limit_s, env=dict(
            os.environ, KUBECONFIG=os.path.join(cluster.dir, "admin.kubeconfig")))

    def write(self, form, count, last):
        resources = []
        for i in range(count):
            data = {"own": last if i == count - 1 else "x"}
            if dependency_of(form, count, i) is not None:
                data["of"] = f"${{r{dependency_of(form, count, i)}.data.own}}"
            resources.append({"name": f"r{i}", "object": {"apiVersion": "v1", "kind": "ConfigMap",
                                                          "data": data}})  # fmt: skip
        with open(self.path, "w", encoding="utf-8") as handle:
            json.dump({"apiVersion": "infra.tutti.dev/v1", "kind": "Stack",
                       "metadata": {"name": "bench"}, "spec": {"resources": resources}}, handle)

    def begin(self):
        self.cluster.start_fresh()

    def plan(self):
        return self.run(self.program, "plan", "-f", self.path, codes=(0, 2))

    def apply(self):
        return self.run(self.program, "apply", "-f", self.path, "--wait", "--timeout",
                        f"{self.limit_s}s")

    def destroy(self):
        seconds = self.run(self.program, "delete", "stack", "bench", "--timeout",
                           str(self.limit_s))
        for server in self.cluster.names():
            self.memory_mib = max(self.memory_mib, self.cluster.rss_kib(server, "VmHWM") / 1024)
        return seconds


def run_lifecycle(tool, form, count):
    """Runs one round of a tool and returns the seconds per step, up to the first timeout."""
    took = {}
    try:
        tool.write(form, count, "x")
        tool.begin()
        took["plan of all"] = tool.plan()
        took["apply of all"] = tool.apply()
        took["plan, no change"] = tool.plan()
        tool.write(form, count, "y")
        took["plan, one change"] = tool.plan()
        took["apply, one change"] = tool.apply()
        took["destroy"] = tool.destroy()
    except CommandTimeout as error:
        progress(f"{form} {count}: {error}")
    progress(f"{form} {count}, {tool.name}: "
             + ", ".join(f"{step} {seconds:.2f} s" for step, seconds in took.items()))
    return took


def find_terraform():
    for name in ("terraform", "tofu"):
        if shutil.which(name):
            return shutil.which(name)
    install_dir = os.path.join(ROOT, "build", "bench", "terraform")
    if not os.path.exists(f"{install_dir}/bin/terraform"):
        if not shutil.which("micromamba"):
            raise BenchError("terraform or tofu must be on the PATH, or micromamba to install it")
        progress("installing terraform under build/bench")
        subprocess.run(["micromamba", "create", "-y", "-q", "-p", install_dir, "-c", "conda-forge",
                        "terraform"], check=True, stdout=subprocess.DEVNULL, timeout=900)
    return f"{install_dir}/bin/terraform"


def plan_in_server(results, stack, form, count):
    """Measures the latency of plan requests over an open connection to the leader."""
    stack.write(form, count, "x")
    stack.begin()
    stack.apply()
    cluster = stack.cluster
    connection = http.client.HTTPSConnection(cluster.endpoints[cluster.leader()],
                                             context=cluster.tls, timeout=stack.limit_s)
    for what, last in (("no change", "x"), ("one change", "y")):
        stack.write(form, count, last)
        with open(stack.path, encoding="utf-8") as handle:
            body = json.dumps({"objects": [json.load(handle)]}, separators=(",", ":")).encode()
        took_ms = []
        for _ in range(PLANS):
            begin = time.monotonic()
            connection.request("POST", "/tutti/v1/plan", body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
            took_ms.append((time.monotonic() - begin) * 1000)
            if response.status != 200:
                raise BenchError(f"plan: {text[:1000]}")
        results.add_bar(f"{form} {count}: {what}, in the server", took_ms, PLAN_BAR_MS, "ms")
    connection.close()


def compare(results, form, count, rounds, tools):
    steps = {}  # step -> {tool name -> values}
    memory = {}
    for number in range(rounds):
        for factory in tools if number % 2 == 0 else reversed(tools):
            tool = factory()
            for step, seconds in run_lifecycle(tool, form, count).items():
                steps.setdefault(step, {}).setdefault(tool.name, []).append(seconds)
            memory.setdefault(tool.name, []).append(tool.memory_mib)
    for step, values in steps.items():
        if len(values) == 2:
            results.add(f"{form} {count}: {step}", values["tutti"], values["terraform"], "s")
        else:
            results.keep(f"{form} {count}: {step}", values.get("tutti"), values.get("terraform"))
    results.add(f"{form} {count}: memory", memory["tutti"], memory["terraform"], "MiB")


def main():
    parser = options(__doc__)
    parser.add_argument("--sizes", default="100,1000,5000", help="resources of a stack")
    parser.add_argument("--forms", default=",".join(FORMS), help="which graphs")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--limit", type=int, default=900, help="timeout per command in seconds")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.sizes, arguments.rounds = "100", 1
    terraform = find_terraform()
    results = Results("terraform")
    with work_dir() as work, Tutti(work, arguments.base_port) as cluster:
        tools = (lambda: Stack(cluster, work, arguments.limit),
                 lambda: Terraform(terraform, work, arguments.limit))
        for count in map(int, arguments.sizes.split(",")):
            for form in arguments.forms.split(","):
                plan_in_server(results, tools[0](), form, count)
                compare(results, form, count, arguments.rounds, tools)
    results.table()


if __name__ == "__main__":
    run(main)
