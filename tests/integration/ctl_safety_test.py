#!/usr/bin/env python3
"""Tests that tuttictl does nothing surprising: it rejects contradictory input, confirms deletions,
locates errors, finds workflow objects by their given names, and explains unserved objects.

Usage: ctl_safety_test.py [unittest arguments]
"""
import json
import os
import pty
import re
import subprocess
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from ctl_test import Ctl

WORKFLOWS = "/apis/workflow.tutti.dev/v1/namespaces"
STACK = """\
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: shop}
spec:
  driftPolicy: Report
  resources:
  - name: settings
    object: {apiVersion: v1, kind: ConfigMap, data: {a: "1"}}
  - name: archive
    deletionPolicy: Retain
    object: {apiVersion: v1, kind: ConfigMap}
"""
MISTAKES = """\
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: typo}
spec:
  resources:
  - name: a
    object:
      apiVersion: v1
      kind: ConfigMap
      date: {}
  - name: b
    object:
      apiVersion: v1
      kind: Service
      spec:
        ports: many
"""


def setUpModule():
    global cluster, ctl
    cluster = unittest.enterModuleContext(Cluster(1, options=["--egress", "hooks.example.com"]))
    ctl = Ctl(cluster, cluster.first)


def manifest(api_version, kind, name, **fields):
    return json.dumps({"apiVersion": api_version, "kind": kind, "metadata": {"name": name},
                       **fields}, indent=1)  # fmt: skip


def machine(name, resource, **spec):
    state = {"Type": "Task", "Resource": resource, "End": True}
    if resource == "approval":
        state["Parameters"] = {"title": "Refund", "assignees": ["finance"]}
    definition = json.dumps({"StartAt": "A", "States": {"A": state}})
    return manifest("workflow.tutti.dev/v1", "StateMachine", name,
                    spec={"definition": definition, **spec})  # fmt: skip


class InNamespace(unittest.TestCase):
    def setUp(self):
        self.ns = self._testMethodName[5:45].replace("_", "-").strip("-")
        ctl.ok("apply", "-f", "-", stdin=manifest("v1", "Namespace", self.ns))

    def ok(self, *args, **kwargs):
        return ctl.ok("-n", self.ns, *args, **kwargs)

    def fails(self, code, expected, *args, **kwargs):
        self.assertRegex(ctl.fails(code, "-n", self.ns, *args, **kwargs), expected)

    def apply(self, text, *args):
        return self.ok("apply", "-f", "-", *args, stdin=text)

    def names(self, kind):
        return re.findall(r"/(\S+)", self.ok("get", kind, "-o", "name"))

    def explains(self, expected, *args):
        wait_for(f"why {args} prints {expected}",
                 lambda: re.search(expected, ctl.run("-n", self.ns, "why", *args).stdout,
                                   re.S))  # fmt: skip


class Misuse(InNamespace):
    def test_contradicting_namespace_changes_nothing(self):
        text = f"apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n  namespace: {self.ns}\n"
        self.apply(text)
        first = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: first}\n---\n"
        for command, code in (("apply", 2), ("delete", 2), ("graph", 2), ("plan", 1)):
            said = ctl.fails(code, command, "-n", "default", "-f", "-", stdin=first + text)
            self.assertIn("standard input:9: metadata.namespace", said)
        self.assertIn("a", self.names("cm"))
        ctl.fails(5, "get", "cm", "first")
        self.apply("apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\n"
                   "metadata: {name: scoped, namespace: ignored}\n", "--dry-run")  # fmt: skip

    def test_saved_plan_keeps_its_namespace(self):
        path, plan = f"{cluster.dir}/saved.json", f"{cluster.dir}/saved.plan"
        with open(path, "w", encoding="utf-8") as handle:
            handle.write(manifest("v1", "ConfigMap", "saved"))
        self.fails(2, "^$", "plan", "-f", path, "--out", plan)
        self.assertIn("does not match", ctl.fails(2, "apply", plan, "-n", "default"))
        ctl.ok("apply", plan)
        self.assertIn("saved", self.names("cm"))

    def test_delete_takes_no_more_than_was_selected(self):
        text = manifest("v1", "ConfigMap", "kept")
        self.apply(text)
        self.fails(2, "metadata.name is missing", "delete", "-f", "-",
                   stdin="apiVersion: v1\nkind: ConfigMap\nmetadata: {generateName: a-}\n")
        self.fails(2, "selector", "delete", "-f", "-", "-l", "a=b", stdin=text)
        self.fails(2, "selector", "delete", "cm", "kept", "-l", "a=b")
        self.fails(2, "no name", "delete", "cm", "-l", "")
        self.fails(2, "must not be empty", "delete", "cm", "--all", "-n", "")
        self.fails(2, "requires a value", "delete", "cm", "kept", "-n", "--dry-run=server")
        self.fails(2, "-A cannot", "delete", "cm", "--all", "-A")
        self.fails(2, "cluster-scoped", "delete", "cm,ns", "--all")
        self.assertIn("(dry run)", self.ok("delete", "--dry-run", "cm", "kept"))
        self.assertIn("kept", self.names("cm"))
        self.ok("delete", "cm", "kept", "--timeout", "5m", "--request-timeout=1m30s")
        self.assertNotIn("kept", self.names("cm"))

    def answer(self, text, *args):
        """Runs tuttictl on a terminal on which `text` was typed."""
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        os.write(ours, text)
        return subprocess.run(
            [ctl.program, "--kubeconfig", ctl.kubeconfig, "-n", self.ns, *args], stdin=theirs,
            stderr=theirs, stdout=subprocess.DEVNULL, timeout=HANG_S,
        ).returncode  # fmt: skip

    def test_deletion_lists_contents_and_asks(self):
        self.assertEqual(json.loads(self.apply(STACK, "--wait", "-o", "json"))["kind"], "Stack")
        said = ctl.run("delete", "ns", self.ns, "--dry-run").stderr
        self.assertIn("stacks.infra.tutti.dev (1): shop\n", said)
        self.assertIn(f"  ConfigMap {self.ns}/settings\n  ConfigMap {self.ns}/archive (ret", said)
        self.assertEqual(self.answer(b"\n", "delete", "stack", "shop"), 1)
        self.assertEqual(self.answer(b"no\n", "delete", "ns", self.ns), 1)
        self.assertEqual(self.names("stacks"), ["shop"])
        self.assertEqual(self.answer(b"y\n", "delete", "stack", "shop"), 0)
        self.assertEqual(self.names("stacks"), [])
        self.assertEqual(self.answer(b"", "delete", "ns", self.ns, "--yes", "--wait=false"), 0)

    def test_errors_name_their_lines(self):
        wide = manifest("v1", "Service", "s", spec={"ports": [{"port": 0}] * 5})
        for command, code in (("plan", 1), ("apply", 2)):
            self.fails(code, r"input:10: .*date.*\n.*input:16: .*ports", command, "-f", "-",
                       stdin=MISTAKES)  # fmt: skip
            self.fails(code, r"input:22: .*ports\[4\].port", command, "-f", "-", stdin=wide)
        for command, code in (("plan", 1), ("apply", 5), ("delete", 5)):
            said = ctl.fails(code, command, "-f", "-", stdin=manifest("v1", "Nothing", "a"))
            self.assertIn("standard input:3: ", said)
            self.assertNotIn("namespace", said)
        self.fails(5, "n{250}\" not found", "get", "cm", "n" * 250)

    def test_drift_in_all_namespaces(self):
        other = f"{self.ns}-2"
        self.apply(manifest("v1", "Namespace", other))
        for ns in (self.ns, other):
            ctl.ok("apply", "-n", ns, "-f", "-", "--wait", stdin=STACK)
            ctl.ok("delete", "cm", "settings", "-n", ns)
        self.fails(2, "^$", "drift", "stack.infra.tutti.dev/shop")
        self.assertIn("not found", ctl.fails(1, "drift", "-n", "misspelled"))
        done = ctl.run("drift", "-A", "-o", "json")
        plan = json.loads(done.stdout)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertLessEqual({self.ns, other}, {c["namespace"] for c in plan["changes"]})
        self.assertEqual(plan["summary"]["create"],
                         sum(c["action"] == "create" for c in plan["changes"]))  # fmt: skip

    def test_only_a_forbidden_webhook_host_warns(self):
        for host, warns in (("hooks.example.com", False), ("other.example.com", True)):
            hook = {"name": "a.example.com", "sideEffects": "None",
                    "admissionReviewVersions": ["v1"], "clientConfig": {"url": f"https://{host}/"}}
            text = manifest("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration",
                            "a", webhooks=[hook])  # fmt: skip
            done = ctl.run("apply", "--dry-run=server", "-f", "-", stdin=text)
            self.assertEqual((done.returncode, "--egress" in done.stderr), (0, warns), done.stderr)


class ControlCharacters(InNamespace):
    def test_failure_of_an_execution(self):
        state = {"Type": "Fail", "Error": "E\x1b[2J", "Cause": "a\x9b2J\r\nb"}
        definition = json.dumps({"StartAt": "A", "States": {"A": state}})
        self.apply(manifest("workflow.tutti.dev/v1", "StateMachine", "fails",
                            spec={"definition": definition}))  # fmt: skip
        self.ok("workflow", "start", "fails", "--name", "run")
        expected = "\nE?[2J: a?2J?\nb\n"
        self.assertIn(expected, self.ok("workflow", "show", "run", "--follow"))
        self.assertIn(expected, ctl.run("workflow", "test", "-", stdin=definition).stdout)

    def test_outputs_of_a_stack(self):
        self.apply(STACK + '  outputs: {a: "\\u009b2J"}\n', "--wait")
        self.assertEqual(self.ok("output", "shop"), 'a = "\\u009b2J"\n')


class Names(InNamespace):
    def test_workflow_objects_are_found_by_title(self):
        warning = ctl.run("apply", "--dry-run=server", "-f", "-",
                          stdin=machine("a", "work", title="My_Flow")).stderr  # fmt: skip
        stored = re.search(r"named (\S+);", warning)[1]
        self.apply(machine(stored, "work", title="My_Flow"))
        with cluster.client() as client:
            found = client.call("GET", f"{WORKFLOWS}/{self.ns}/statemachines/My_Flow")
        self.assertEqual(found.json["metadata"]["name"], stored)
        self.ok("workflow", "publish", "My_Flow")
        self.assertIn(f"{stored}.1", self.ok("get", "statemachineversion", "My_Flow:1"))
        self.ok("workflow", "start", "My_Flow:1", "--name", "Run_1")
        self.assertIn("run-1-", self.ok("workflow", "list", "My_Flow"))
        self.explains("no worker has claimed it.* work ", "execution", "Run_1")
        self.ok("workflow", "complete-task", self.names("tasks")[0], "--output", '{"a":null}')
        self.assertIn('\n{"a":null}', self.ok("workflow", "show", "My_Flow:Run_1", "--follow"))
        twin = {"stateMachine": "other", "title": "Run_1"}
        self.apply(manifest("workflow.tutti.dev/v1", "Execution", "twin", spec=twin))
        self.fails(2, "2 executions are named", "delete", "execution", "Run_1")
        self.ok("delete", "execution", "other:Run_1")
        self.ok("delete", "statemachine", "My_Flow")
        self.assertEqual(self.names("statemachines"), [])


class Why(InNamespace):
    def test_unserved_objects_are_not_ready(self):
        service = {"type": "LoadBalancer", "selector": {"app": "a"}, "ports": [{"port": 80}]}
        claim = {"accessModes": ["ReadWriteOnce"], "storageClassName": "fast",
                 "resources": {"requests": {"storage": "1Gi"}}}  # fmt: skip
        pod = {"containers": [{"name": "c", "image": "x"}],
               "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "a"}}]}
        ingress = {"ingressClassName": "nginx",
                   "defaultBackend": {"service": {"name": "a", "port": {"number": 80}}}}
        value = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "${configmap/b:data.a}"}}
        stack = {"resources": [{"name": "x", "object": value}]}
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "b"}
        for api_version, kind, fields, expected in (
            ("v1", "Service", {"spec": service}, "selector app=a.*no external address"),
            ("v1", "PersistentVolumeClaim", {"spec": claim}, "StorageClass fast: not found"),
            ("v1", "Pod", {"spec": pod}, "PersistentVolumeClaim.*StorageClass fast: not found"),
            ("networking.k8s.io/v1", "Ingress", {"spec": ingress}, "IngressClass nginx: not found"),
            ("rbac.authorization.k8s.io/v1", "RoleBinding", {"roleRef": role}, "/b: not found"),
            ("infra.tutti.dev/v1", "Stack", {"spec": stack},
             "waiting for configmap/b.*/b: not found"),
        ):  # fmt: skip
            self.apply(manifest(api_version, kind, "a", **fields))
            self.explains(expected, kind, "a")

    def test_execution_names_its_approval(self):
        self.apply(machine("ask", "approval"))
        created = self.ok("workflow", "start", "ask", "--name", "one").split()[0]
        self.ok("workflow", "show", created)
        self.explains("in the state A\n└ Approval .* on Refund by finance", "execution", "one")

    def test_unreadable_objects_are_skipped(self):
        self.apply(STACK, "--wait")
        rbac = "rbac.authorization.k8s.io"
        rules = [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}]
        self.apply(manifest(f"{rbac}/v1", "Role", "reader", rules=rules))
        self.apply(manifest(f"{rbac}/v1", "RoleBinding", "reader",
                            roleRef={"apiGroup": rbac, "kind": "Role", "name": "reader"},
                            subjects=[{"kind": "User", "name": "reader"}]))  # fmt: skip
        ctl.ok("pki", "issue", "--dir", cluster.pki, "user", "reader")
        reader = Ctl(cluster, cluster.first, user="reader")
        said = wait_for("the binding takes effect",
                        lambda: reader.run("why", "cm", "settings", "-n", self.ns).stdout)
        self.assertRegex(said, r"is ready\n.*\nNot checked \(no permission to read\): Stack shop")


class HostileObjectTest(InNamespace):
    def create_budget(self, name):
        cluster.call("POST", f"/apis/policy/v1/namespaces/{self.ns}/poddisruptionbudgets",
                     {"metadata": {"name": name}, "spec": {}}, codes=(201,))  # fmt: skip

    def on_terminal(self, *args):
        """Returns the command's output, which must fit in the terminal's buffer."""
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        subprocess.run([ctl.program, "--kubeconfig", ctl.kubeconfig, "-n", self.ns, *args],
                       stdout=theirs, stderr=theirs, timeout=HANG_S, check=True)  # fmt: skip
        os.write(theirs, b"END")
        output = b""
        while not output.endswith(b"END"):
            output += os.read(ours, 4096)
        return output.decode()

    def test_terminal_receives_no_escape_sequences(self):
        name = "a\x1b]0;b\x07\x9b2J"
        self.create_budget(name)
        self.assertEqual(self.names("pdb"), [name])
        for args in (("get", "pdb", "-o", "name"),
                     ("get", "pdb", "-o", "jsonpath={.items[*].metadata.name}"),
                     ("delete", "pdb", "--all", "--wait=false")):  # fmt: skip
            self.assertIn("a?]0;b??2J", self.on_terminal(*args))

    def test_completion_omits_shell_syntax(self):
        for name in ("web", "web;id", "web$(id)", "web\nid", "--all", "a=--all"):
            self.create_budget(name)
        self.assertEqual(ctl.ok("__complete", "get", "-n", self.ns, "pdb", ""), "web\n:4\n")

    def test_graph_escapes_the_kind_of_an_owner(self):
        owner = {"apiVersion": "v1", "kind": '<script>"', "name": "o", "uid": "u"}
        metadata = {"name": "c", "ownerReferences": [owner], "finalizers": ["example.com/keep"]}
        cluster.call("POST", f"/api/v1/namespaces/{self.ns}/configmaps", {"metadata": metadata},
                     codes=(201,))  # fmt: skip
        self.assertIn('>&lt;script>"</text>', self.ok("graph", "cm/c", "-o", "svg"))
        self.assertIn('<script>\\"", fillcolor', self.ok("graph", "cm/c", "-o", "dot"))

    def test_drift_continues_after_a_namespace_fails(self):
        self.apply(STACK, "--wait")
        self.ok("delete", "cm", "settings", "--wait=false")
        ctl.ok("apply", "-f", "-", stdin=manifest("v1", "Namespace", "a-unplanned"))
        ctl.ok("apply", "-n", "a-unplanned", "-f", "-", stdin=STACK)
        rbac = "rbac.authorization.k8s.io"
        rules = [{"apiGroups": ["infra.tutti.dev"], "resources": ["stacks"], "verbs": ["list"]}]
        self.apply(manifest(f"{rbac}/v1", "ClusterRole", "lister", rules=rules))
        for kind, role in (("ClusterRoleBinding", "lister"), ("RoleBinding", "cluster-admin")):
            self.apply(manifest(f"{rbac}/v1", kind, "lister",
                                roleRef={"apiGroup": rbac, "kind": "ClusterRole", "name": role},
                                subjects=[{"kind": "User", "name": "lister"}]))  # fmt: skip
        ctl.ok("pki", "issue", "--dir", cluster.pki, "user", "lister")
        lister = Ctl(cluster, cluster.first, user="lister")
        wait_for("the drift is reported",
                 lambda: f"ConfigMap {self.ns}/settings" in lister.run("drift", "-A").stdout)
        self.assertIn("namespace a-unplanned", lister.run("drift", "-A").stderr)

    def test_template_over_its_limit_fails(self):
        self.apply(manifest("v1", "ConfigMap", "c", data={f"k{i}": "" for i in range(2000)}))
        template = "{.data..none}" * 1000
        self.fails(2, "JSONPath", "get", "cm/c", "-o", f"jsonpath={template}")


if __name__ == "__main__":
    run_tests(__doc__)
