#!/usr/bin/env python3
"""Compares tutti with kube-apiserver 1.32: status codes, responses and stored objects.

kube-apiserver runs without controllers, so the objects are compared with api_testd, which has none
either. Clients run against a real server. docs/reference/differences.md lists the
differences. TUTTI_CHARTS names further chart directories, separated by colons.

Usage: differential_test.py --server PATH-OF-api_testd [unittest arguments]
"""
import copy
import glob
import json
import os
import re
import shutil
import subprocess
import sys
import unittest
import zipfile

import yaml

from api_server import Server
from cluster import HANG_S, ROOT, Client, Cluster, run_tests, wait_for
from differential import FIXTURES, Pair, encode, read_documented, summary
from kube_peer import Kubernetes, find_programs

CACHE = f"{ROOT}/.cache/differential"
# Public packages that contain charts, and the one that contains kubernetes.core.
WHEELS = {"dask-kubernetes==2024.9.0": "dask_kubernetes/operator/deployment/helm/",
          "zenml==0.66.0": "zenml/zen_server/deploy/helm/",
          "ansible==7.7.0": "ansible_collections/kubernetes/core/"}
MERGE, STRATEGIC, JSON_PATCH, APPLY = (
    {"Content-Type": f"application/{name}"} for name in (
        "merge-patch+json", "strategic-merge-patch+json", "json-patch+json", "apply-patch+yaml"))
STREAMS = ("attach", "exec", "log", "portforward", "proxy")


def run(*command, **environment):
    done = subprocess.run(command, capture_output=True, text=True, timeout=5 * HANG_S, check=False,
                          stdin=subprocess.DEVNULL, env=os.environ | environment)
    assert done.returncode == 0, f"{command}: {done.stdout[-2000:]} {done.stderr[-2000:]}"
    return done.stdout


def install_clients():
    if os.path.exists(f"{CACHE}/installed"):
        return
    run("micromamba", "create", "-y", "-q", "-p", f"{CACHE}/helm", "-c", "conda-forge", "--no-deps",
        "kubernetes-helm=3.19")
    run(sys.executable, "-m", "venv", f"{CACHE}/venv")
    run(f"{CACHE}/venv/bin/pip", "install", "kubernetes==32.0.1", "jsonpatch==1.33")
    run(f"{CACHE}/venv/bin/pip", "download", "--no-deps", "-d", CACHE, *WHEELS)
    for wheel in glob.glob(f"{CACHE}/*.whl"):
        with zipfile.ZipFile(wheel) as archive:
            names = [name for name in archive.namelist() if name.startswith(tuple(WHEELS.values()))]
            archive.extractall(CACHE, names)
        os.remove(wheel)
    open(f"{CACHE}/installed", "wb").close()


def accept(kind):
    return {"Accept": f"application/json;as={kind};v=v1;g=meta.k8s.io"}


def edited(path, change):
    """Returns a body that is the server's own object after change(object)."""

    def body(client):
        stored = client.call("GET", path).json
        change(stored)
        return stored

    return body


def invalid_variants(value, path=""):
    """Yields (description, copy of `value` in which one field is removed or has a bad value)."""
    if isinstance(value, (dict, list)):
        for key in list(value) if isinstance(value, dict) else range(len(value)):
            if isinstance(value, dict):
                yield f"{path}.{key}=none", {name: x for name, x in value.items() if name != key}
            for description, variant in invalid_variants(value[key], f"{path}.{key}"):
                changed = copy.copy(value)
                changed[key] = variant
                yield description, changed
    elif not isinstance(value, bool):
        yield f"{path}=bad", -1 if isinstance(value, int) else "Bad Value!"


class Resource:
    """A resource in kube-apiserver's discovery."""

    def __init__(self, version, entry, entries):
        self.version, self.kind, self.verbs = version, entry["kind"], entry["verbs"]
        self.plural, self.is_namespaced = entry["name"], entry["namespaced"]
        self.name = ".".join([self.plural, *version.split("/")[:-1]])
        self.name += "/v1" if version == "autoscaling/v1" else ""
        self.base = f"/apis/{version}" if "/" in version else "/api/v1"
        self.subresources = [each["name"].split("/")[1] for each in entries
                             if each["name"].startswith(f"{self.plural}/")]

    def path(self, namespace="test"):
        scope = f"/namespaces/{namespace}" if self.is_namespaced else ""
        return f"{self.base}{scope}/{self.plural}"


class DifferentialTest(unittest.TestCase):
    program = None  # api_testd

    @classmethod
    def setUpClass(cls):
        programs = find_programs("1.32")
        if not programs:
            raise unittest.SkipTest("kube-apiserver requires micromamba and etcd")
        cls.cluster = cls.enterClassContext(Cluster(count=1))
        cls.kubernetes = cls.enterClassContext(Kubernetes(programs, cls.cluster, is_plain=True))
        server = cls.enterClassContext(Server(cls.program))
        ours = cls.enterClassContext(Client(server.port, server.context("admin")))
        cls.pair = Pair(ours, cls.kubernetes.client)
        call = cls.kubernetes.call
        cls.versions = ["v1"] + [version["groupVersion"] for group in call("GET", "/apis")["groups"]
                                 for version in group["versions"]]
        cls.resources = []
        for version in cls.versions:
            entries = call("GET", f"/apis/{version}" if "/" in version else "/api/v1")["resources"]
            cls.resources += [Resource(version, entry, entries) for entry in entries
                              if "/" not in entry["name"]]
        with open(f"{FIXTURES}/objects.yaml", encoding="utf-8") as handle:
            cls.fixtures = yaml.safe_load(handle)
        run("openssl", "req", "-new", "-key", f"{cls.cluster.pki}/admin.key", "-subj", "/CN=a",
            "-out", f"{cls.cluster.dir}/request")
        with open(f"{cls.cluster.dir}/request", "rb") as handle:
            request = encode(handle.read())
        cls.fixtures["certificatesigningrequests.certificates.k8s.io"]["spec"]["request"] = request
        cls.add_namespace("test")

    @classmethod
    def add_namespace(cls, name):
        cls.pair.send("POST", "/api/v1/namespaces", {"metadata": {
            "name": name, "labels": {"pod-security.kubernetes.io/enforce": "privileged"}}})
        cls.pair.send("POST", f"/api/v1/namespaces/{name}/serviceaccounts",
                      {"metadata": {"name": "default"}})

    def setUp(self):
        self.pair.reconnect()

    def tearDown(self):
        lines = self.pair.take()
        print(f"{self.pair.request_count} requests so far", flush=True)
        self.assertFalse(bool(lines), "tutti != Kubernetes:\n" + "\n".join(lines))

    def each_kind(self):
        """Yields (resource, object, status) for each kind that can be created."""
        for resource in self.resources:
            if resource.name not in ("bindings", "componentstatuses"):
                body = copy.deepcopy(self.fixtures[resource.name])
                metadata = {"name": "one", "labels": {"test": "a"}} | body.pop("metadata", {})
                status = body.pop("status", {})
                yield resource, {"apiVersion": resource.version, "kind": resource.kind, **body,
                                 "metadata": metadata if "get" in resource.verbs else {}}, status

    def check_reads(self, name, collection, path):
        check, selected = self.pair.check, f"{collection}?labelSelector=test%3Da"
        check(f"{name} get", "GET", path)
        check(f"{name} get-missing", "GET", f"{collection}/missing")
        check(f"{name} list", "GET", selected)
        check(f"{name} list-empty", "GET", f"{collection}?fieldSelector=metadata.name%3Dmissing")
        check(f"{name} list-bad-field", "GET", f"{collection}?fieldSelector=a%3Db")
        check(f"{name} metadata", "GET", path, None, accept("PartialObjectMetadata"))
        check(f"{name} table", "GET", selected, None, accept("Table"), lambda table: {
            "columns": ",".join(each["name"] for each in table["columnDefinitions"])})
        self.pair.check_watch(f"{name} watch", f"{selected}&watch=true&resourceVersion=0")

    def check_updates(self, name, path, body):
        check = self.pair.check

        def changed(client):
            before = client.call("GET", path).json
            return client.call("PUT", path, before).json != before

        self.pair.compare(f"{name} rewrite", *({"changed": changed(x)} for x in self.pair.clients))
        for step, metadata in (("update", {"annotations": {"a": "b"}}),
                               ("update-stale", {"resourceVersion": "1"}),
                               ("update-unconditional", {"resourceVersion": None}),
                               ("update-renamed", {"name": "other"})):
            check(f"{name} {step}", "PUT", path,
                  edited(path, lambda stored, new=metadata: stored["metadata"].update(new)))
        for step, headers in (("merge", MERGE), ("strategic", STRATEGIC)):
            check(f"{name} {step}", "PATCH", path, {"metadata": {"labels": {step: "a"}}}, headers)
        for step, field in (("json-patch", "merge"), ("json-patch-missing", "missing")):
            check(f"{name} {step}", "PATCH", path,
                  [{"op": "remove", "path": f"/metadata/labels/{field}"}], JSON_PATCH)
        check(f"{name} apply", "PATCH", f"{path}?fieldManager=test", body, APPLY)
        check(f"{name} stored", "GET", path)

    def check_subresource(self, name, path, sub, body, status):
        check, name, url = self.pair.check, f"{name} {sub}", f"{path}/{sub}"
        if sub in STREAMS:  # there is no node, so both servers must refuse
            check(name, "GET", url)
            return
        created = {"binding": {"target": {"name": "a"}}, "token": {"spec": {"audiences": ["a"]}},
                   "eviction": {"apiVersion": "policy/v1", "kind": "Eviction",
                                "deleteOptions": {"dryRun": ["All"]}}}
        patch = {"status": {"status": status}, "scale": {"spec": {"replicas": 3}},
                 "ephemeralcontainers": {"spec": {"ephemeralContainers": [
                     {"name": "e", "image": "e"}]}},
                 "approval": {"status": {"conditions": [{"type": "Approved", "status": "True"}]}}}
        if sub in created:
            check(name, "POST", url, {"metadata": {"name": "one"}, **created[sub]})
        elif sub == "finalize":
            check(name, "PUT", url, edited(path, lambda stored: None))
        else:
            check(f"{name}-get", "GET", url)
            check(f"{name}-patch", "PATCH", url, patch.get(sub, {}), MERGE)
            check(f"{name}-update", "PUT", url, edited(url, lambda stored: None))
            head = {"apiVersion": "autoscaling/v1", "kind": "Scale"} if sub == "scale" else body
            check(f"{name}-apply", "PATCH", f"{url}?fieldManager=sub&force=true", {
                "apiVersion": head["apiVersion"], "kind": head["kind"], **patch.get(sub, {}),
                "metadata": {"name": body["metadata"]["name"]}}, APPLY)
        check(f"{name}-stored", "GET", path)

    def test_every_verb_of_every_kind(self):
        check = self.pair.check
        for resource, body, status in self.each_kind():
            name, collection = resource.name, resource.path()
            if not check(f"{name} create", "POST", collection, body) or "get" not in resource.verbs:
                continue
            path = f"{collection}/{body['metadata']['name']}"
            check(f"{name} create-again", "POST", collection, body)
            self.check_reads(name, collection, path)
            self.check_updates(name, path, body)
            for sub in resource.subresources:
                self.check_subresource(name, path, sub, body, status)
            check(f"{name} delete-stale", "DELETE", path, {"preconditions": {"uid": "other"}})
            check(f"{name} delete-dry", "DELETE", f"{path}?dryRun=All")
            check(f"{name} delete", "DELETE", f"{path}?gracePeriodSeconds=0")
            if resource.kind not in ("Namespace", "CustomResourceDefinition"):  # these take a while
                self.pair.send("PATCH", path, {"metadata": {"finalizers": None}}, MERGE)
                check(f"{name} update-missing", "PUT", path, body)
                self.pair.send("POST", collection, body)
                check(f"{name} delete-collection", "DELETE", f"{collection}?labelSelector=test%3Da")
                self.pair.send("PATCH", path, {"metadata": {"finalizers": None}}, MERGE)

    def test_dry_runs_of_invalid_objects(self):
        for resource, body, _ in self.each_kind():
            url = f"{resource.path()}?dryRun=All&fieldValidation=Strict"
            head = {key: body.pop(key) for key in ("apiVersion", "kind", "metadata")}
            variants = [*invalid_variants(body), ("unknown-field", body | {"unknown": 1})]
            if "get" in resource.verbs:
                variants += [(f"name={name}", body | {"metadata": {"name": name}})
                             for name in ("", "A:b", "a.b", "a" * 64)]
            for description, variant in variants:
                self.pair.check(f"{resource.name} {description}", "POST", url, head | variant,
                                view=lambda _: None)

    def test_discovery(self):
        def view(document):
            fields = ("kind", "namespaced", "verbs", "shortNames", "categories", "singularName")
            return {each["name"]: {key: sorted(each[key]) if key == "verbs" else each[key]
                                   for key in fields if key in each}
                    for each in document["resources"]}

        for version in self.versions:
            self.pair.check(f"{version} discovery", "GET",
                            f"/apis/{version}" if "/" in version else "/api/v1", view=view)

    def test_system_roles(self):
        def view(role):
            return {f"{verb}:{group}/{resource}{rule.get('resourceNames', '')}": True
                    for rule in role["rules"] for verb in rule["verbs"]
                    for group in rule.get("apiGroups", [""])
                    for resource in rule.get("resources") or rule["nonResourceURLs"]}

        rbac = "/apis/rbac.authorization.k8s.io/v1"
        paths = [f"{rbac}/namespaces/kube-system/roles/extension-apiserver-authentication-reader"]
        for role in self.pair.clients[0].call("GET", f"{rbac}/clusterroles").json["items"]:
            if re.match("system:(?!aggregate-to)", role["metadata"]["name"]):
                paths.append(f"{rbac}/clusterroles/{role['metadata']['name']}")
        for path in paths:
            wait_for(path, lambda: self.kubernetes.client.call("GET", path).code == 200)
            self.pair.check(f"{path.split('/')[-1]} rules", "GET", path, view=view)

        # The admin of a namespace can grant everything that Kubernetes' admin can.
        self.add_namespace("delegation")
        tutti, base = self.pair.clients[0], f"{rbac}/namespaces/delegation"
        tutti.call("POST", f"{base}/rolebindings", {
            "metadata": {"name": "ann"}, "roleRef": {"kind": "ClusterRole", "name": "admin"},
            "subjects": [{"kind": "User", "name": "ann"}]})  # fmt: skip
        for name in ("view", "edit", "admin"):
            role = self.kubernetes.call("GET", f"{rbac}/clusterroles/system:aggregate-to-{name}")
            body = {"metadata": {"name": name}, "rules": role["rules"]}
            response = tutti.call("POST", f"{base}/roles", body, {"Impersonate-User": "ann"})
            self.assertEqual(response.code, 201, response.text)

    def test_objects_of_public_charts(self):
        install_clients()
        charts = [os.path.dirname(chart) for prefix in WHEELS.values() if "helm" in prefix
                  for chart in glob.glob(f"{CACHE}/{prefix}**/Chart.yaml", recursive=True)]
        charts += filter(None, os.environ.get("TUTTI_CHARTS", "").split(":"))
        resources = {(each.version, each.kind): each for each in self.resources}
        self.add_namespace("charts")
        for number, chart in enumerate(charts):
            text = run(f"{CACHE}/helm/bin/helm", "template", f"r{number}", chart, "-n", "charts",
                       "--include-crds", "--kube-version", "1.32.0")
            bodies = list(filter(None, yaml.safe_load_all(text)))
            self.pair.reconnect()
            for body in bodies:
                resource = resources[body["apiVersion"], body["kind"]]
                name = f"{resource.name}/{body['metadata']['name']}"
                collection = resource.path(body["metadata"].get("namespace", "charts"))
                path = f"{collection}/{body['metadata']['name']}"
                if self.pair.check(f"{name} create", "POST", collection, body):
                    self.pair.check(f"{name} upgrade", "PATCH", path, body, STRATEGIC)
                    # Webhooks and APIServices without their pods would block later requests.
                    if resource.kind != "ServiceAccount":
                        self.pair.send("DELETE", path)

    def check_client(self, name, function):
        install_clients()
        results = [function(f"{self.cluster.dir}/admin.kubeconfig"),
                   function(f"{self.kubernetes.dir}/kubeconfig")]
        self.assertEqual(*map(list, results))
        for step in results[0]:
            label = f"{name} {step.replace(' ', '-')}"
            self.pair.compare(label, *(summary(result[step]) for result in results))

    def test_python_client(self):
        self.check_client("python", lambda kubeconfig: json.loads(run(
            f"{CACHE}/venv/bin/python", f"{FIXTURES}/python_client.py", KUBECONFIG=kubeconfig)))

    @unittest.skipUnless(shutil.which("ansible-playbook"), "Ansible is not installed")
    def test_ansible(self):
        def play(kubeconfig):
            run("ansible-playbook", f"{FIXTURES}/playbook.yaml", "-e", f"output={kubeconfig}.json",
                "-e", f"ansible_python_interpreter={CACHE}/venv/bin/python",
                KUBECONFIG=kubeconfig, ANSIBLE_COLLECTIONS_PATH=CACHE, LC_ALL="C.UTF-8")
            with open(f"{kubeconfig}.json", encoding="utf-8") as handle:
                return json.load(handle)

        self.check_client("ansible", play)

    def test_reference_explains_every_pattern(self):
        with open(f"{ROOT}/docs/reference/differences.md", encoding="utf-8") as handle:
            rows = set(re.findall(r"^\| `([a-z-]+)` \|", handle.read(), re.MULTILINE))
        self.assertLessEqual({name for name, _ in read_documented()}, rows)


if __name__ == "__main__":
    at = sys.argv.index("--server")
    DifferentialTest.program = sys.argv[at + 1]
    del sys.argv[at:at + 2]
    run_tests(__doc__)
