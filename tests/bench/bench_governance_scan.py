"""Measures a full compliance scan of ConfigMaps against 20 policies, and write latency during it.

A report after a change of one binding needs a full scan. A tenth of the objects fail. The writes
go to a namespace that the policies do not select, so only the scan can delay them. The "peer" of
the latency rows is the same server while no full scan is running.
"""
import json
import re
import time

from clusters import BenchError, Tutti
from common import Windows, load, progress, work_dir

ADMISSION = "/apis/admissionregistration.k8s.io/v1/validatingadmission"
EXPRESSIONS = [
    "has(object.data) && object.data.all(key, size(key) < 64)",
    "object.metadata.name.matches('^[a-z][a-z0-9-]*$')",
    "!has(object.metadata.labels) || !('deprecated' in object.metadata.labels)",
    "namespaceObject.metadata.name != 'kube-system' && size(object.data) < 100",
]


def call(cluster, method, path, body=None):
    status, text = cluster.request(cluster.leader(), method, path, body and json.dumps(body), 60)
    if status >= 300 and status != 503:
        raise BenchError(f"{method} {path}: {text[:300]}")
    return text


def bind(cluster, name):
    call(cluster, "POST", f"{ADMISSION}policybindings", {"metadata": {"name": name}, "spec": {
        "policyName": name, "validationActions": ["Audit"]}})


def add_policies(cluster):
    for i in range(20):
        expression = EXPRESSIONS[i % 4] if i else "!object.metadata.name.endsWith('7')"
        call(cluster, "POST", f"{ADMISSION}policies", {"metadata": {"name": f"p{i}"}, "spec": {
            "matchConstraints": {
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "scanned"}},
                "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"],
                                   "operations": ["CREATE"], "resources": ["configmaps"]}]},
            "validations": [{"expression": expression}]}})
        bind(cluster, f"p{i}")


def violations(cluster):
    """Waits for the scan and returns the number of violations."""
    while "summary" not in (report := json.loads(
            call(cluster, "GET", "/tutti/v1/compliance?limit=1"))):
        cluster.check_alive()
    if report["summary"]["error"]:
        raise BenchError(f"a policy failed: {report['violations']}")
    return report["summary"]["warn"]


def scan_seconds(cluster):
    text = call(cluster, "GET", "/metrics").decode()
    return float(re.search(r"tutti_compliance_scan_duration_seconds_sum (\S+)", text)[1])


def measure(arguments, results):
    count, rounds = (5000, 1) if arguments.quick else (100000, 3)
    scans, idle, busy = [], [], []
    with work_dir() as work, Tutti(work, arguments.base_port, 1) as cluster:
        cluster.start_fresh()
        endpoints = [cluster.endpoints[cluster.leader()]]
        call(cluster, "POST", "/api/v1/namespaces", {"metadata": {"name": "scanned"}})
        load(cluster, "k8s-create", endpoints, namespace="scanned", count=count, size=1024,
             outstanding=64, warmup=0, seconds=600)
        add_policies(cluster)
        with Windows(cluster, "k8s-update", endpoints, objects=100, size=1024, rate=500,
                     warmup=1, seconds=3600) as writes:
            for _ in range(rounds):
                call(cluster, "DELETE", f"{ADMISSION}policybindings/p0")
                violations(cluster)
                writes.cut()
                time.sleep(3)
                idle.append(writes.cut())
                before = scan_seconds(cluster)
                bind(cluster, "p0")
                found = violations(cluster)
                scans.append(scan_seconds(cluster) - before)
                busy.append(writes.cut())
                progress(f"  {count} objects, {found} violations: {scans[-1]:.2f} s")
                if found < count // 11:
                    raise BenchError(f"the scan found only {found} violations")
    results.add_bar(f"scan {count} x 20 policies", scans, 5 * count / 100000, "s")
    for key in ("p50_ms", "p99_ms"):
        results.add(f"write {key[:3]} during a scan", [each[key] for each in busy],
                    [each[key] for each in idle], "ms", 1024)
