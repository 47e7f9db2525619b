"""Upgrade from the last build that used the former API names (model/object/renames_table.c).

tests/data/releases/renames/former.tar.xz holds that build's data directory, its encryption key, the
state of a fake provider and the objects as its API served them. releases_test.py runs check().
"""
import json
import os
import shutil
import tarfile
import tempfile
import time

from cluster import ROOT, Cluster, wait_for, write_profile

ARCHIVE = f"{ROOT}/tests/data/releases/renames/former.tar.xz"
CLUSTER_SCOPED = {"LoadBalancer", "Site", "Provider"}
GROUPS = {"ConfigMap": "", "Site": "site", "Placement": "site", "Delivery": "site",
          "DNSRecordSet": "dns"}  # fmt: skip
PLURALS = {"Software": "software", "Delivery": "deliveries"}
KINDS = ["Stack", "StackRevision", "Server", "ServerPool", "Software", "FirewallRule", "Provider",
         "LoadBalancer", "LoadBalancerBackend", "DNSRecordSet", "Site", "Placement", "Delivery",
         "ConfigMap"]  # fmt: skip
MERGE = {"Content-Type": "application/merge-patch+json"}
APPLY = {"Content-Type": "application/apply-patch+yaml"}
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"

# Knows only the former argument `look`. Logs every call that changes something.
PROVIDER = """#!/usr/bin/python3
import json, os, sys
request = json.load(sys.stdin)
here = os.path.dirname(os.path.realpath(__file__))
def log(file, line):
    with open(f"{here}/{file}", "a") as handle:
        print(line, file=handle)
if "playbook" in request:
    if request.get("installed") != "v1":
        log("changes", "install " + request["server"]["name"])
    print(json.dumps({"hash": "v1"}))
elif sys.argv[1] == "look":
    print(json.dumps({"address": "192.0.2.7", "firewall": request.get("firewall")}))
else:
    assert sys.argv[1] in ("apply", "delete")
    is_new = not os.path.exists(f"{here}/{request['uid']}")
    log(request["uid"], sys.argv[1])
    log("changes", f"{sys.argv[1]} {request['name']}")
    print(json.dumps({"address": "192.0.2.7", "created": is_new, "firewall": True, "looks": True}))
"""


def api_version(kind):
    group = GROUPS.get(kind, "infra")
    return f"{group}.tutti.dev/v1" if group else "v1"


def path_of(kind, name="", namespace="default"):
    root = "/api/v1" if kind == "ConfigMap" else f"/apis/{api_version(kind)}"
    scope = f"/namespaces/{namespace}" if namespace and kind not in CLUSTER_SCOPED else ""
    return f"{root}{scope}/{PLURALS.get(kind, kind.lower() + 's')}/{name}".rstrip("/")


def manifest(kind, name, labels=None, /, **spec):
    return {"apiVersion": api_version(kind), "kind": kind,
            "metadata": {"name": name, **({"labels": labels} if labels else {})},
            "data" if kind == "ConfigMap" else "spec": spec}  # fmt: skip


def resource(obj, **options):
    return {"name": obj["metadata"]["name"], "object": obj, **options}


def shop(colour):
    return manifest("Stack", "shop", driftPolicy="report", failurePolicy="keep",
                    parameters={"policy": "ignore"}, resources=[
        resource(manifest("Server", "vm", {"walled": "yes"}, provider="fake", timeoutSeconds=100,
                          driftPolicy="${parameters.policy}")),
        resource(manifest("Software", "app", server="${vm.metadata.name}", provider="fake",
                          playbook="app")),
        resource(manifest("ServerPool", "web", server={"provider": "fake"}, preparingMax=2,
                          elsewhere=[{"provider": "fake", "driftPolicy": "report"}])),
        resource(manifest("ConfigMap", "facts", colour=colour, since="${vm.status.madeTime}")),
    ])  # fmt: skip


BALANCER = manifest("LoadBalancer", "front", server="127.0.0.1:1", section="web", namespaces=["*"])
INNER = resource(manifest("Stack", "inner", driftPolicy="report", resources=[
    resource(manifest("ConfigMap", "nested", a="1"))]))  # fmt: skip
OTHERS = [
    manifest("FirewallRule", "ssh", servers={"matchLabels": {"walled": "yes"}}, ports=[22],
             driftPolicy="report"),
    manifest("LoadBalancerBackend", "one", loadBalancer="front", address="192.0.2.7", port=80),
    manifest("DNSRecordSet", "www", zone="example.org", name="www", type="A", values=["192.0.2.7"],
             server="127.0.0.1:1", driftPolicy="ignore"),
    manifest("Provider", "cloud", program="absent", sha256="0" * 64, namespaces=["*"], secrets=[
        {"argument": "token", "namespace": "default", "secret": "cloud", "entry": "token"}]),
    manifest("Site", "edge"),
    manifest("Placement", "edge", selector={"matchLabels": {"placed": "yes"}}, sites={},
             kinds=["Stack"], spread="each", count=1, prefer="price"),
    manifest("Stack", "remote", {"placed": "yes"}, driftPolicy="report", suspend=True),
    manifest("Stack", "outer", resources=[INNER]),
    manifest("Stack", "leaving", resources=[resource(manifest("ConfigMap", "precious", a="1"))]),
]  # fmt: skip


def get(cluster, kind, name):
    return cluster.call("GET", path_of(kind, name))


def patch(cluster, kind, name, **body):
    return cluster.call("PATCH", path_of(kind, name), body, MERGE)


def reason(obj):
    return next((each["reason"] for each in obj["status"].get("conditions", [])), None)


def wait_reason(cluster, kind, name, expected):
    def is_reached():
        obj = get(cluster, kind, name)
        generation = obj["metadata"]["generation"]
        is_current = obj["status"].get("observedGeneration", generation) == generation
        return is_current and reason(obj) == expected

    wait_for(f"{kind} {name} has the reason {expected}", is_reached, 60)


def apply(cluster, obj):
    with open(f"{cluster.dir}/manifest.json", "w", encoding="utf-8") as handle:
        json.dump(obj, handle)
    return cluster.ctl("apply", "-f", f"{cluster.dir}/manifest.json")


def identities(cluster):
    """Returns the UID and generation of every object, and the resourceVersion of ConfigMaps."""
    found = {}
    for kind in KINDS:
        for obj in cluster.call("GET", path_of(kind, namespace=""))["items"]:
            meta = obj["metadata"]
            if meta["name"] != "kube-root-ca.crt" and meta.get("namespace") != "kube-system":
                version = meta["resourceVersion"] if kind == "ConfigMap" else meta.get("generation")
                is_deleting = "deletionTimestamp" in meta
                found[f"{kind}/{meta['name']}"] = [meta["uid"], version, is_deleting]
    return found


def changes(providers):
    with open(f"{providers}/changes", encoding="utf-8") as handle:
        return handle.read().splitlines()


def new_cluster(providers):
    with open(f"{providers}/fake", "w", encoding="utf-8") as handle:
        handle.write(PROVIDER)
    os.chmod(f"{providers}/fake", 0o755)
    write_profile(f"{providers}/fake", f"write = {providers}")
    return Cluster(1, options=["--providers", providers])


def populate(cluster):
    for obj in OTHERS:
        cluster.call("POST", path_of(obj["kind"]), obj, codes=(201,))
    cluster.call("PATCH", path_of("LoadBalancer", "front") + "?fieldManager=test", BALANCER, APPLY,
                 codes=(201,))  # fmt: skip
    cluster.call("PATCH", path_of("Site", "edge/status"), {"status": {"beat": 7}}, MERGE)
    for colour in ("red", "blue"):
        apply(cluster, shop(colour))
        wait_reason(cluster, "Stack", "shop", "InPlace")
    # Drift that the Stack reports and must not repair.
    patch(cluster, "Server", "vm", spec={"timeoutSeconds": 200})
    wait_reason(cluster, "Stack", "shop", "Drifted")
    # A failed generation, which leaves the inner Stack annotated as rolled back.
    wait_reason(cluster, "Stack", "outer", "InPlace")
    broken = resource(manifest("Software", "broken", server="absent", playbook="app"))
    patch(cluster, "Stack", "outer", spec={"progressDeadlineSeconds": 1,
                                           "resources": [INNER, broken]})  # fmt: skip
    wait_reason(cluster, "Stack", "outer", "RolledBack")
    # While the Stack is suspended, only its annotation records that the ConfigMap is retained.
    wait_reason(cluster, "Stack", "leaving", "InPlace")
    patch(cluster, "Stack", "leaving", spec={"suspend": True})
    precious = resource(manifest("ConfigMap", "precious", a="1"), deletionPolicy="Retain")
    patch(cluster, "Stack", "leaving", spec={"resources": [precious]})
    leaving = patch(cluster, "Stack", "leaving", spec={"resources": []})
    assert "infra.tutti.dev/stays" in leaving["metadata"]["annotations"]
    wait_reason(cluster, "FirewallRule", "ssh", "InForce")


def make():
    """Writes the archive. TUTTI_BUILD must name a build that uses the former names."""
    os.makedirs(os.path.dirname(ARCHIVE), exist_ok=True)
    with tempfile.TemporaryDirectory() as providers, new_cluster(providers) as cluster:
        populate(cluster)
        time.sleep(2)
        with open(f"{cluster.dir}/identities.json", "w", encoding="utf-8") as handle:
            json.dump(identities(cluster), handle, indent=1)
        cluster.servers["s1"].kill()
        with tarfile.open(ARCHIVE, "w:xz") as archive:
            archive.add(cluster.servers["s1"].data_dir, "data")
            archive.add(f"{cluster.pki}/seal.key", "seal.key")
            archive.add(f"{cluster.dir}/identities.json", "identities.json")
            archive.add(providers, "providers")


def check_current_names(cluster):
    stack = get(cluster, "Stack", "shop")
    assert (stack["spec"]["driftPolicy"], stack["spec"]["failurePolicy"]) == ("Report", "Keep")
    assert stack["status"]["lastReadyGeneration"] == 2 and "goodGeneration" not in stack["status"]
    assert [each["name"] for each in stack["status"]["resources"]
            if each["step"] == "Drifted"] == ["vm"], stack["status"]  # fmt: skip
    for revision in cluster.call("GET", path_of("StackRevision"))["items"]:
        assert revision["spec"]["driftPolicy"] in ("Repair", "Report")
    server = get(cluster, "Server", "vm")
    assert server["spec"]["driftPolicy"] == "Ignore" and server["spec"]["timeoutSeconds"] == 200
    assert server["status"]["provisioned"] and "drift" not in server["status"]
    assert server["status"]["provisionTime"] == get(cluster, "ConfigMap", "facts")["data"]["since"]
    for pool in (get(cluster, "ServerPool", "web"), stack["spec"]["resources"][2]["object"]):
        assert pool["spec"]["maxConcurrentReplacements"] == 2
        assert pool["spec"]["additionalLocations"][0]["driftPolicy"] == "Report"
    balancer = get(cluster, "LoadBalancer", "front")
    assert balancer["spec"]["backend"] == "web"
    assert "f:backend" in balancer["metadata"]["managedFields"][0]["fieldsV1"]["f:spec"]
    assert reason(get(cluster, "FirewallRule", "ssh")) == "Enforced"
    assert get(cluster, "Provider", "cloud")["spec"]["secrets"][0]["key"] == "token"
    assert get(cluster, "Site", "edge")["status"]["observedHeartbeat"] == 7
    placement = get(cluster, "Placement", "edge")["spec"]
    assert (placement["spread"], placement["prefer"]) == ("Duplicated", "Price")
    for name, annotation in (("inner", "rolling-back"), ("leaving", "retained")):
        annotations = get(cluster, "Stack", name)["metadata"]["annotations"]
        assert f"infra.tutti.dev/{annotation}" in annotations, annotations
    (delivery,) = cluster.call("GET", path_of("Delivery", namespace=""))["items"]
    assert delivery["spec"]["object"]["spec"]["driftPolicy"] == "report"  # for older sites


def check_former_input(cluster):
    """Sends requests in the former spelling that must not change any spec."""
    assert "unchanged" in apply(cluster, shop("blue"))
    balancer = path_of("LoadBalancer", "front")
    with cluster.client() as client:
        response = client.call("PATCH", f"{balancer}?fieldManager=test&fieldValidation=Strict",
                               BALANCER, APPLY)  # fmt: skip
    assert response.code == 200 and "deprecated" in response.headers["Warning"], response.text
    cluster.call("PATCH", balancer, [{"op": "replace", "path": "/spec/section", "value": "web"}],
                 {"Content-Type": "application/json-patch+json"})  # fmt: skip
    # The patch that kubectl apply sends when a manifest switches to the current name.
    current = json.dumps(BALANCER).replace("section", "backend")
    patch(cluster, "LoadBalancer", "front", spec={"section": None},
          metadata={"annotations": {LAST_APPLIED: current}})  # fmt: skip
    cluster.call("PATCH", path_of("Site", "edge/status"), {"status": {"beat": 8}}, MERGE)
    wait_reason(cluster, "Site", "edge", "HeartbeatReceived")


def check_downgrade(cluster, providers, build):
    """Writes objects in the current spelling, then starts the previous build on the data."""
    patch(cluster, "Placement", "edge", spec={"prefer": "Latency"})
    apply(cluster, manifest("Stack", "new", driftPolicy="Report", resources=[resource(manifest(
        "ServerPool", "new", server={"provider": "fake"}, maxConcurrentReplacements=3))]))
    wait_reason(cluster, "Stack", "new", "Synced")
    before, changed = identities(cluster), changes(providers)
    cluster.servers["s1"].kill()
    cluster.build = build
    cluster.servers["s1"].start(wait=True)
    time.sleep(3)
    assert get(cluster, "Placement", "edge")["spec"]["prefer"] == "latency"
    assert get(cluster, "ServerPool", "new")["spec"]["preparingMax"] == 3
    assert reason(get(cluster, "Stack", "new")) == "InPlace"
    assert identities(cluster) == before and changes(providers) == changed


def check(previous_build=None):
    with tempfile.TemporaryDirectory() as old:
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(old)
        providers = f"{old}/providers"
        for name in ("", *os.listdir(providers)):
            os.chown(f"{providers}/{name}", os.getuid(), os.getgid())
        with open(f"{old}/identities.json", encoding="utf-8") as handle:
            before, changed = json.load(handle), changes(providers)
        cluster = new_cluster(providers)
        shutil.move(f"{old}/data", cluster.servers["s1"].data_dir)
        shutil.copy(f"{old}/seal.key", f"{cluster.pki}/seal.key")
        with cluster:
            check_current_names(cluster)
            check_former_input(cluster)
            time.sleep(3)  # every controller reconciles every object after a start
            after = identities(cluster)
            assert after == before, (before, after)
            assert changes(providers) == changed, changes(providers)
            assert get(cluster, "Server", "vm")["spec"]["timeoutSeconds"] == 200
            assert reason(get(cluster, "Stack", "outer")) == "RolledBack"
            patch(cluster, "Stack", "leaving", spec={"suspend": False})
            wait_reason(cluster, "Stack", "leaving", "Synced")
            assert get(cluster, "ConfigMap", "precious")["data"] == {"a": "1"}
            if previous_build:
                check_downgrade(cluster, providers, previous_build)
