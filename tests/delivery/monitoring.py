"""Runs a real Prometheus that monitors the cluster as described in docs/ops/monitoring.md."""
import base64
import contextlib
import io
import json
import re
import shutil
import subprocess
import tarfile
import urllib.parse
import urllib.request

import yaml
from control import ROOT

URL = "http://127.0.0.1:9090/api/v1"
FILES = f"{ROOT}/docs/ops/monitoring"
JOB = "tutti-prod"  # the cluster's name in the documentation


def api_get(path, **query):
    with urllib.request.urlopen(f"{URL}/{path}?{urllib.parse.urlencode(query)}") as answer:
        return json.load(answer)["data"]


def configure(control, server):
    """Writes the documented configuration for these servers. The client certificate is created on
    `server`.
    """
    with open(f"{ROOT}/docs/ops/monitoring.md", encoding="utf-8") as handle:
        command, settings = re.findall(r"```(?:yaml)?\n(.*?)```", handle.read(), re.S)[:2]
    files = server.ssh(f"cd $(mktemp -d) && {{ {command} }} >&2 && tar -c . | base64").stdout
    with tarfile.open(fileobj=io.BytesIO(base64.b64decode(files))) as archive:
        archive.extractall(control.dir)
    settings = yaml.safe_load(settings)
    servers = [f"{host}:{port}" for host, port in control.context()[1]]
    settings["scrape_configs"][0]["static_configs"] = [{"targets": servers}]
    settings["rule_files"] = [f"{FILES}/alerts.yml"]
    settings["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
    with open(f"{control.dir}/prometheus.yml", "w", encoding="utf-8") as handle:
        yaml.safe_dump(settings, handle)


@contextlib.contextmanager
def prometheus(control, server):
    configure(control, server)
    with open(f"{control.dir}/prometheus.log", "wb") as log:
        process = subprocess.Popen(
            ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=metrics",
             "--web.listen-address=127.0.0.1:9090"],
            cwd=control.dir, stdout=log, stderr=log,
        )  # fmt: skip
    try:
        yield
    finally:
        process.terminate()
        process.wait()


def no_alerts_active():
    """Reports whether every alert has been evaluated and none is active. The first evaluations may
    see only one server.
    """
    rules = [rule for group in api_get("rules")["groups"] for rule in group["rules"]]
    wrong = [rule for rule in rules if rule["health"] not in ("ok", "unknown")]
    assert not wrong, wrong
    return rules and all(rule["health"] == "ok" and not rule["alerts"] for rule in rules)


def alerts():
    """Returns the metric names used by the alerts. A rule with an unknown metric is valid but never
    fires.
    """
    with open(f"{FILES}/alerts.yml", encoding="utf-8") as handle:
        return sorted(set(re.findall(r"\btutti_\w+", handle.read())))


def short_ranges():
    """Returns the ranges that hold fewer than four samples at the default 1m scrape interval."""
    with open(f"{FILES}/alerts.yml", encoding="utf-8") as handle:
        text = handle.read() + "".join(dashboard())
    ranges = re.findall(r"\[(\w+)\]", text)
    assert ranges
    return [found for found in ranges if not re.fullmatch(r"([4-9]|\d\d+)m", found)]


def clusters():
    """Returns the values that the dashboard's cluster selector offers."""
    with open(f"{FILES}/dashboard.json", encoding="utf-8") as handle:
        variables = json.load(handle)["templating"]["list"]
    job_query = next(item["query"]["query"] for item in variables if item["name"] == "job")
    series, label = re.fullmatch(r"label_values\((\w+), (\w+)\)", job_query).groups()
    return api_get(f"label/{label}/values", **{"match[]": series})


def scraped_servers():
    return sum(target["health"] == "up" for target in api_get("targets")["activeTargets"])


def grafana_reads_dashboard():
    """Parses the dashboard with Grafana's dashboard library. The Grafana server is not run."""
    if not shutil.which("go"):
        print("the dashboard is not read by Grafana's library: Go is not installed", flush=True)
        return
    subprocess.run(["go", "run", ".", f"{FILES}/dashboard.json"],
                   cwd=f"{ROOT}/tests/delivery/dashboard", check=True)  # fmt: skip


def dashboard():
    """Returns the dashboard's queries, with variables interpolated as Grafana does."""
    with open(f"{FILES}/dashboard.json", encoding="utf-8") as handle:
        panels = json.load(handle)["panels"]
    return [
        target["expr"].replace("$job", JOB)
        for panel in panels
        for target in panel.get("targets", [])
    ]
