#!/usr/bin/env python3
"""Tests that this version reads the data directories of released versions without loss.

Each tests/data/releases/VERSION.tar.xz contains the data directory of a killed server, its
encryption key, and each object as its API returned it (objects.json). `--make VERSION` creates an
archive with the current build. Run it once per release and never regenerate it.
"""
import argparse
import glob
import json
import os
import shutil
import sys
import tarfile

import renames
from cluster import ROOT, Cluster, wait_for

RELEASES = f"{ROOT}/tests/data/releases"
CORE, APPS = "/api/v1/namespaces/default", "/apis/apps/v1/namespaces/default"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"


def labels(name):
    return {"metadata": {"labels": {"app": name}}}


def pod_spec(name):
    return {"containers": [{"name": name, "image": "example.org/web:1"}]}


SCHEMA = {
    "type": "object",
    "properties": {"spec": {"type": "object", "properties": {"size": {"type": "integer"}}}},
}
# (collection path, name, rest of the object)
OBJECTS = [
    (f"{CORE}/configmaps", "settings", {"data": {"colour": "blue", "text": "ä\n\t\"x\""}}),
    (f"{CORE}/secrets", "password", {"stringData": {"password": "kept in a sealed row"}}),
    (f"{CORE}/pods", "alone", {"spec": pod_spec("alone")}),
    (f"{APPS}/deployments", "web", {"spec": {
        "replicas": 2, "selector": {"matchLabels": {"app": "web"}},
        "template": {**labels("web"), "spec": pod_spec("web")}}}),
    (f"{RBAC}/roles", "reader", {"rules": [
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}),
    (CRDS, "disks.example.org", {"spec": {
        "group": "example.org", "scope": "Namespaced",
        "names": {"plural": "disks", "singular": "disk", "kind": "Disk", "listKind": "DiskList"},
        "versions": [{"name": "v1", "served": True, "storage": True,
                      "schema": {"openAPIV3Schema": SCHEMA}}]}}),
]  # fmt: skip


def put(client, path, name, body):
    metadata = dict(body.get("metadata", {}), name=name)
    response = client.call("POST", path, {**body, "metadata": metadata})
    assert response.code == 201, response.text
    return f"{path}/{name}"


def make(version):
    os.makedirs(RELEASES, exist_ok=True)
    with Cluster(1) as cluster:
        server = cluster.servers["s1"]
        with server.client() as client:
            half = len(OBJECTS) // 2
            paths = [put(client, *each) for each in OBJECTS[:half]]
            assert client.call("POST", "/tutti/v1/cluster/snapshot", {}).code == 200
            paths += [put(client, *each) for each in OBJECTS[half:]]
            objects = {path: client.call("GET", path).json for path in paths}
        server.kill()
        with open(f"{cluster.dir}/objects.json", "w", encoding="utf-8") as handle:
            json.dump(objects, handle, indent=1)
        with tarfile.open(f"{RELEASES}/{version}.tar.xz", "w:xz") as archive:
            archive.add(server.data_dir, "data")
            archive.add(f"{cluster.pki}/seal.key", "seal.key")
            archive.add(f"{cluster.dir}/objects.json", "objects.json")


def missing(old, new, path=""):
    """Returns the first part of `old` that `new` lacks, or None. `new` may have more fields."""
    if isinstance(old, dict) and isinstance(new, dict):
        found = [missing(value, new.get(key), f"{path}.{key}") for key, value in old.items()]
        return next((each for each in found if each), None)
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        found = [missing(a, b, f"{path}[{i}]") for i, (a, b) in enumerate(zip(old, new))]
        return next((each for each in found if each), None)
    return None if old == new else f"{path} is {new!r}, was {old!r}"


def settled(item):
    """Returns the object without the fields that controllers keep changing."""
    metadata = {k: v for k, v in item["metadata"].items() if k not in ("resourceVersion",)}
    return {**{k: v for k, v in item.items() if k != "status"}, "metadata": metadata}


def check_new_rules(client):
    """Checks that the built-in roles of an old version gain the rules added since."""
    role = "/apis/rbac.authorization.k8s.io/v1/clusterroles/system:aggregate-to-view"
    wait_for("rules that are new", lambda: any(
        "events.k8s.io" in rule["apiGroups"] for rule in client.call("GET", role).json["rules"]))

    def has_current_edit_rules():
        rules = client.call("GET", role.replace("view", "edit")).json["rules"]
        return any("servers" in rule["resources"] for rule in rules) and not any(
            "apps" in rule["apiGroups"] and "*" in rule["resources"] for rule in rules)

    wait_for("edit covers Servers and no longer allows status writes", has_current_edit_rules)


def read(archive_path):
    cluster = Cluster(1)
    server = cluster.servers["s1"]
    with tarfile.open(archive_path) as archive:
        archive.extractall(f"{cluster.dir}/old")
    shutil.move(f"{cluster.dir}/old/data", server.data_dir)
    shutil.copy(f"{cluster.dir}/old/seal.key", f"{cluster.pki}/seal.key")
    with open(f"{cluster.dir}/old/objects.json", encoding="utf-8") as handle:
        objects = json.load(handle)
    with cluster, server.client() as client:
        for path, old in objects.items():
            response = client.call("GET", path)
            assert response.code == 200, f"{path}: {response.text}"
            difference = missing(settled(old), settled(response.json))
            assert not difference, f"{path}{difference}"
        check_new_rules(client)
        put(client, f"{CORE}/configmaps", "later", {"data": {}})
        disks = "/apis/example.org/v1/namespaces/default/disks"
        kind = {"apiVersion": "example.org/v1", "kind": "Disk"}
        put(client, disks, "one", {**kind, "spec": {"size": 1}})


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--make", metavar="VERSION")
    parser.add_argument("--make-renames", action="store_true", help="write the renames archive")
    parser.add_argument("--previous", metavar="BUILD", help="also downgrade to this build")
    arguments = parser.parse_args()
    if arguments.make_renames:
        renames.make()
        return
    if arguments.make:
        make(arguments.make)
        return
    archives = sorted(glob.glob(f"{RELEASES}/*.tar.xz"))
    assert archives, f"{RELEASES} is empty"
    for archive in archives:
        read(archive)
        print(f"ok: {os.path.basename(archive)}")
    renames.check(arguments.previous)
    print("ok: renames")


if __name__ == "__main__":
    sys.exit(main())
