"""Measures the cost of 20 ValidatingAdmissionPolicies to write throughput. The target is 10 %.

Every policy matches every write, and none denies it. The "peer" is the same cluster with the
bindings deleted. Rounds with and without the bindings alternate while one client keeps writing.
"""
import json

from clusters import BenchError, Tutti
from common import Windows, progress, work_dir

ADMISSION = "/apis/admissionregistration.k8s.io/v1/validatingadmission"
LABELS = "object.metadata.?labels.orValue({})"
COMMON = [
    "object.metadata.name.matches('^[a-z][a-z0-9-]*$')",
    "size(object.metadata.name) <= 63",
    "!(object.metadata.namespace in ['kube-system', 'kube-public'])",
    f"!('deprecated' in {LABELS})",
    f"{LABELS}.all(key, !key.startsWith('internal.example/'))",
    "!has(object.metadata.finalizers) || size(object.metadata.finalizers) < 4",
    "!request.userInfo.username.startsWith('guest-')",
    "namespaceObject.metadata.?labels.frozen.orValue('false') != 'true'",
    "oldObject == null || object.metadata.?labels.team == oldObject.metadata.?labels.team",
    "!has(object.metadata.ownerReferences) || object.metadata.ownerReferences.all(o, o.name != '')",
]
CONTAINERS = "object.spec.containers.all(c, {})".format
WORKLOADS = {
    "k8s-create": ("configmaps", COMMON + [
        "has(object.data)",
        "size(object.data) <= 100",
        "!has(object.binaryData)",
        "object.data.all(key, size(key) < 64)",
        "!object.data.exists(key, key.lowerAscii().contains('password'))",
        "!object.data.exists(key, key.endsWith('.pem'))",
        "object.data.all(key, value, size(value) < 65536)",
        "object.data.all(key, value, !value.startsWith('-----BEGIN'))",
        "!object.?immutable.orValue(false) || has(object.metadata.labels)",
        "!object.metadata.name.endsWith('-secret')"]),
    "k8s-pod": ("pods", COMMON + [
        "!object.spec.?hostNetwork.orValue(false) && !object.spec.?hostPID.orValue(false)",
        "!has(object.spec.volumes) || object.spec.volumes.all(v, !has(v.hostPath))",
        "['app', 'tier'].all(key, key in object.metadata.labels)",
        CONTAINERS("c.image.startsWith('registry.example/')"),
        CONTAINERS("c.image.contains(':') && !c.image.endsWith(':latest')"),
        CONTAINERS("!c.?securityContext.privileged.orValue(false)"),
        CONTAINERS("has(c.resources.requests.cpu) && has(c.resources.requests.memory)"),
        CONTAINERS("quantity(c.resources.limits.memory).isLessThan(quantity('4Gi'))"),
        CONTAINERS("!has(c.ports) || c.ports.all(p, !has(p.hostPort))"),
        CONTAINERS("!has(c.env) || c.env.all(e, !e.name.endsWith('_PASSWORD'))")]),
}


def call(cluster, method, path, body=None):
    status, text = cluster.request(cluster.leader(), method, path, body and json.dumps(body), 60)
    if status >= 300:
        raise BenchError(f"{method} {path}: {text[:300]}")


def add_policies(cluster, resource, expressions):
    for i, expression in enumerate(expressions):
        call(cluster, "POST", f"{ADMISSION}policies", {"metadata": {"name": f"p{i}"}, "spec": {
            "matchConstraints": {"resourceRules": [{
                "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
                "resources": [resource]}]},
            "validations": [{"expression": expression}]}})


def set_bound(cluster, count, is_bound):
    for i in range(count):
        if is_bound:
            call(cluster, "POST", f"{ADMISSION}policybindings", {
                "metadata": {"name": f"p{i}"},
                "spec": {"policyName": f"p{i}", "validationActions": ["Deny"]}})
        else:
            call(cluster, "DELETE", f"{ADMISSION}policybindings/p{i}")


def throughput(client):
    client.cut()  # discards the window in which the bindings changed
    report = client.cut()
    if report["errors"]:
        raise BenchError(f"a write failed: {report['first_error']}")
    return report["per_second"]


def measure(args, results):
    with work_dir() as directory, Tutti(directory, args.base_port) as cluster:
        for mode, (resource, expressions) in WORKLOADS.items():
            progress(f"20 policies on {resource}")
            cluster.start_fresh()
            add_policies(cluster, resource, expressions)
            rates = {True: [], False: []}
            with Windows(cluster, mode, [cluster.endpoints[cluster.leader()]], size=256,
                         outstanding=128, warmup=1, seconds=3600) as client:
                # The order off, on, on, off cancels the effect of the growing store.
                for _ in range(1 if args.quick else 4):
                    rates[False].append(throughput(client))
                    set_bound(cluster, len(expressions), True)
                    rates[True] += [throughput(client), throughput(client)]
                    set_bound(cluster, len(expressions), False)
                    rates[False].append(throughput(client))
            results.add(f"20 policies, {resource}", rates[True], rates[False], "ops/s",
                        outstanding=128)
