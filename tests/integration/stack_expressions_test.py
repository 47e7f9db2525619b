#!/usr/bin/env python3
"""Tests expressions, forEach, when, locals and ignoreChanges in Stacks.

Usage: stack_expressions_test.py [unittest arguments]
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for

HEAD = "apiVersion: infra.tutti.dev/v1\nkind: Stack\nmetadata: {name: net}\nspec:\n"
NETWORK = HEAD + """\
  parameters: {zones: [a, b, c], nat: true, cidr: 10.0.0.0/16}
  locals:
    numbers: {a: 0, b: 1, c: 2}
    blocks: ${parameters.zones.transformMapEntry(i, z, {z:cidrsubnet(parameters.cidr, 8,
      locals.numbers[z])})}
  resources:
  - name: subnet
    forEach: ${locals.blocks}
    object: {apiVersion: v1, kind: ConfigMap, data: {cidr: "${each.value}"}}
  - name: nat-gateway
    when: ${parameters.nat}
    object: {apiVersion: v1, kind: ConfigMap}
  - name: route
    forEach: ${parameters.zones}
    object:
      apiVersion: v1
      kind: ConfigMap
      data:
        subnet: ${subnet[each.key].metadata.uid}
        via: ${try(nat-gateway.metadata.name, null)}
  - name: never
    when: false
    object: {apiVersion: v1, kind: ConfigMap}
  - name: none
    forEach: []
    object: {apiVersion: v1, kind: ConfigMap}
  outputs:
    cidrs: ${values(subnet).map(s, s.data.cidr)}
    empty: ${size(none)}
"""
NESTED = HEAD + """\
  parameters: {keys: [x, z]}
  resources:
  - name: source
    object: {apiVersion: v1, kind: ConfigMap, data: {key: x}}
  - name: part
    forEach: [one, two]
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Stack
      spec:
        parameters:
          keys: ${parameters.keys}
          prefix: ${each.key}
          uid: ${source.metadata.uid}
        resources:
        - name: item
          forEach: ${parameters.keys}
          protect: true
          object:
            apiVersion: v1
            kind: ConfigMap
            metadata: {name: "${parameters.prefix}-${each.key}"}
            data: {uid: "${upper(parameters.uid)}"}
        outputs: {count: "${size(item)}"}
  outputs: {counts: "${values(part).map(p, p.status.outputs.count)}"}
"""


class Expressions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.ns = self.id().rsplit(".", 1)[1].replace("_", "-")[:60].rstrip("-")
        with self.cluster.client() as client:
            body = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.ns}}
            self.assertEqual(client.call("POST", "/api/v1/namespaces", body).code, 201)

    def ctl(self, line, manifest=None, ok=True):
        """Runs tuttictl, with the manifest if one is given, and returns its output."""
        words = line.split() + ["-n", self.ns]
        if manifest is not None:
            (self.dir / "net.yaml").write_text(manifest)
            words += ["-f", "net.yaml"]
        done = subprocess.run(
            [os.path.abspath(f"{self.cluster.build}/tuttictl"), *words], cwd=self.dir,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=HANG_S,
            env=dict(os.environ, KUBECONFIG=f"{self.cluster.dir}/admin.kubeconfig"),
        )  # fmt: skip
        if ok is not None:
            self.assertEqual(done.returncode == 0, ok, f"{line}: {done.stdout}")
        return done.stdout

    def maps(self):
        items = json.loads(self.ctl("get configmaps -o json"))["items"]
        return {m["metadata"]["name"]: m for m in items if "ca.crt" not in m.get("data", {})}

    def status(self):
        return json.loads(self.ctl("get stack net -o json"))["status"]

    def actions(self, manifest):
        changes = json.loads(self.ctl("plan -o json", manifest, ok=None))["changes"]
        return {c["resource"]: c["action"] for c in changes
                if c.get("resource") and c["action"] != "unchanged"}  # fmt: skip

    def set_data(self, name, data):
        path = f"/api/v1/namespaces/{self.ns}/configmaps/{name}"
        edited = self.maps()[name]
        edited["data"].update(data)
        with self.cluster.pooled_client() as client:
            self.assertEqual(client.call("PUT", path, edited).code, 200)

    def test_instances_are_identified_by_key(self):
        self.assertIn("known after apply", self.ctl("plan", NETWORK, ok=None))
        self.ctl("apply --wait", NETWORK)
        before = self.maps()
        self.assertEqual(len(before), 7)
        self.assertEqual(before["route-b"]["data"],
                         {"subnet": before["subnet-b"]["metadata"]["uid"], "via": "nat-gateway"})
        self.assertEqual(self.status()["outputs"],
                         {"cidrs": ["10.0.0.0/24", "10.0.1.0/24", "10.0.2.0/24"], "empty": 0})
        self.assertRegex(self.ctl("graph net"), r"route\[b\] .* nat-gateway, subnet\[b\] +ready\n")
        self.assertEqual(self.actions(NETWORK.replace("[a, b, c]", "[c, b, a]")), {})

        smaller = NETWORK.replace("[a, b, c], nat: true", "[c, b], nat: false")
        self.assertEqual(self.actions(smaller), {
            "subnet[a]": "delete", "route[a]": "delete", "nat-gateway": "delete",
            "route[b]": "update", "route[c]": "update"})  # fmt: skip
        self.ctl("apply --wait", smaller)
        after = self.maps()
        self.assertEqual(sorted(after), ["route-b", "route-c", "subnet-b", "subnet-c"])
        self.assertEqual(after["subnet-c"], before["subnet-c"])
        self.assertNotIn("via", after["route-c"]["data"])
        self.assertEqual(self.actions(smaller), {})

        self.ctl("rollback net")
        wait_for("the instances to return", lambda: len(self.maps()) == 7)
        listed = self.ctl("delete stack net --dry-run=server")
        self.assertIn("/subnet-a\n", listed)
        self.assertNotIn("/never", listed)
        self.ctl("delete stack net")
        wait_for("the instances to be deleted", lambda: not self.maps())

    def test_errors_name_the_line_and_delete_nothing(self):
        self.ctl("apply --wait", NETWORK)
        for old, new, line, text in [
            ("[a, b, c]", "[a, d]", 8, "no such key: d"),
            ("nat: true", "nat: maybe", 15, "must be true or false"),
            ("${locals.blocks}", "${nat-gateway.data}", 12, "can use only parameters"),
            ("subnet[each.key]", "subnet[each.key + 'x']", 23, 'no such key (for the key "a")'),
        ]:
            for verb in "plan", "apply":
                output = self.ctl(verb, NETWORK.replace(old, new), ok=False)
                self.assertIn(f"net.yaml:{line}", output)
                self.assertIn(text, output)
        self.assertEqual(len(self.maps()), 7)

    def test_nested_stacks_expand_before_apply(self):
        late = NESTED.replace("keys: ${parameters.keys}", 'keys: ["${source.data.key}"]')
        self.assertIn("outer Stack computes from a resource", self.ctl("apply", late, ok=False))
        self.assertEqual(self.actions(NESTED)["item[z]"], "create")
        self.ctl("apply --wait", NESTED)
        self.assertEqual(sorted(self.maps()), ["one-x", "one-z", "source", "two-x", "two-z"])
        self.assertEqual(self.status()["outputs"], {"counts": [2, 2]})
        for verb in "plan", "apply":
            output = self.ctl(verb, NESTED.replace("[x, z]", "[x]"), ok=False)
            self.assertIn("resource item[z] is protected", output)

    def test_permissions_cover_what_is_used(self):
        self.ctl("apply", f"""\
apiVersion: v1
kind: ServiceAccount
metadata: {{name: robot}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{name: maps}}
rules:
- apiGroups: ["", infra.tutti.dev]
  resources: [configmaps, stacks]
  verbs: [get, create, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{name: maps}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: maps}}
subjects: [{{kind: ServiceAccount, name: robot, namespace: {self.ns}}}]
""")
        head = HEAD + "  serviceAccountName: robot\n"
        nested = head + NESTED[len(HEAD):]
        self.ctl("apply --dry-run=server", nested)
        escape = nested.replace('{name: "${parameters.prefix}-${each.key}"}',
                                "{namespace: \"${parameters.prefix == 'two' ? 'kube-system' : '"
                                + self.ns + "'}\"}")  # fmt: skip
        self.assertIn("in kube-system", self.ctl("apply", escape, ok=False))
        reader = head + """\
  resources:
  - name: copy
    when: %s
    object: {apiVersion: v1, kind: ConfigMap, data: {x: "${upper(service/db:spec.clusterIP)}"}}
"""
        self.assertIn("permission to get services", self.ctl("apply", reader % "true", ok=False))
        self.ctl("apply", reader % "false")

    def test_plans_hide_values_that_reach_secrets(self):
        manifest = HEAD + """\
  parameters: {word: hidden1, plain: shown1}
  locals: {salt: hidden2, both: "${parameters.word + locals.salt}"}
  resources:
  - name: login
    forEach: {a: "${locals.both}", b: hidden3}
    object: {apiVersion: v1, kind: Secret, stringData: {password: "${each.value}"}}
"""
        plans = self.ctl("plan -o json", manifest, ok=None)
        self.ctl("apply --wait", manifest)
        edited = manifest.replace("hidden", "hidden-").replace("shown1", "shown2")
        plans += self.ctl("plan -o json", edited, ok=None)
        self.assertIn("shown2", plans)
        self.assertNotIn("hidden", plans)

    def test_control_characters_are_data(self):
        manifest = HEAD + r"""  parameters: {text: "\x01a"}
  resources:
  - name: first
    object: {apiVersion: v1, kind: ConfigMap, data: {x: "${parameters.text}"}}
  - name: second
    object: {apiVersion: v1, kind: ConfigMap, data: {x: "${upper(first.data.x)}"}}
"""
        self.assertNotIn("known after apply", self.ctl("plan", manifest, ok=None))
        self.ctl("apply --wait", manifest)
        self.assertEqual(self.maps()["second"]["data"], {"x": "\x01A"})
        marker = manifest.replace("x01a", r"x01tutti:unknown\x01")
        self.assertIn("is reserved", self.ctl("apply", marker, ok=False))

    def test_errors_hide_computed_secret_keys(self):
        manifest = HEAD + """\
  parameterDefinitions: {token: {type: string, sensitive: true}}
  parameters: {token: hunter2}
  resources:
  - name: source
    object: {apiVersion: v1, kind: ConfigMap}
  - name: login
    object: {apiVersion: v1, kind: Secret, %s: "${{parameters.token + %s}}"}
"""
        for field, rest, text in [
            ("stringData", "'!': 'x'", "not a valid Secret key"),
            ("stringData", "'': ['x']", "not a string"),
            ("data", "'': '?'", "not valid base64"),
        ]:
            for verb in "plan", "apply":
                output = self.ctl(verb, manifest % (field, rest), ok=False)
                self.assertIn(text, output)
                self.assertNotIn("hunter2", output)
        self.ctl("apply", manifest % ("stringData", "'!': source.metadata.uid"))
        wait_for("the failure", lambda: "valid Secret key" in self.ctl("get stack net -o json"))
        self.assertNotIn("hunter2", json.dumps(self.status()))
        self.ctl("apply --wait", manifest % ("data", "'': 'eA=='"))

    def test_wait_ends_when_an_output_fails(self):
        manifest = HEAD + """\
  resources:
  - name: source
    object: {apiVersion: v1, kind: ConfigMap, data: {count: many}}
  outputs: {count: "${int(source.data.count)}"}
"""
        self.assertIn("failed: spec.outputs.count", self.ctl("apply --wait", manifest, ok=False))
        self.ctl("apply --wait", manifest.replace("many", '"2"'))
        nested = HEAD.replace("net", "outer") + """\
  resources:
  - name: inner
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Stack
      spec:
        resources:
        - name: item
          object: {apiVersion: v1, kind: ConfigMap, data: {count: many}}
        outputs: {count: "${int(item.data.count)}"}
"""
        self.assertRegex(self.ctl("apply --wait", nested, ok=False),
                         "outer failed: inner: .*spec.outputs.count")  # fmt: skip
        self.ctl("apply --wait", nested.replace("many", '"2"'))

    def test_lookup_of_an_unknown_output(self):
        manifest = HEAD + """\
  resources:
  - name: inner
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Stack
      spec:
        resources:
        - name: old
          object: {apiVersion: v1, kind: ConfigMap}
        outputs: {name: "${old.metadata.name}", id: "${old.data.absent}"}
  - name: user
    object:
      apiVersion: v1
      kind: ConfigMap
      data: {id: "${lookup(inner.status.outputs, 'id', 'none')}"}
"""
        self.ctl("apply --wait", manifest)
        self.assertEqual(self.actions(manifest), {})
        edited = manifest.replace("old.data.absent", "old.metadata.uid").replace("old", "new")
        self.assertEqual(self.actions(edited).get("user"), "update")
        self.assertRegex(self.ctl("plan", edited, ok=None), r"data\[id\]: .*known after apply")
        self.ctl("apply --wait", edited)
        self.assertEqual(self.maps()["user"]["data"]["id"], self.maps()["new"]["metadata"]["uid"])

    def test_protected_object_does_not_block_the_rollback(self):
        manifest = HEAD + """\
  resources:
  - name: source
    object: {apiVersion: v1, kind: ConfigMap, immutable: true, data: {v: one}}
  - name: vault
    protect: true
    object:
      apiVersion: v1
      kind: ConfigMap
      metadata: {labels: {source: "${source.metadata.uid}"}}
      immutable: true
      data: {source: "${source.metadata.uid}"}
"""
        self.ctl("apply --wait", manifest)
        before = self.maps()["vault"]
        output = self.ctl("apply --wait", manifest.replace("v: one", "v: two"), ok=False)
        self.assertIn("failed and was rolled back", output)
        source, vault = self.maps()["source"], self.maps()["vault"]
        self.assertEqual(source["data"], {"v": "one"})
        self.assertEqual((vault["metadata"]["uid"], vault["data"]),
                         (before["metadata"]["uid"], before["data"]))  # fmt: skip
        self.assertEqual(vault["metadata"]["labels"], {"source": source["metadata"]["uid"]})
        self.assertIn("the rollback kept data", self.status()["resources"][1]["message"])

    def test_plan_fails_at_its_cpu_limit(self):
        """Plans updates that would take over 30 times the limit, so machine speed is irrelevant."""
        head = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "large"}}
        update = {**head, "data": {"x": "y"}}
        with self.cluster.client() as client:

            def plan(count):
                body = {"namespace": self.ns, "objects": [update] * count}
                return client.call("POST", "/tutti/v1/plan", body)

            created = client.call("POST", f"/api/v1/namespaces/{self.ns}/configmaps",
                                  {**head, "data": {f"{i:x}": "" for i in range(90_000)}})
            self.assertEqual(created.code, 201)
            self.assertEqual(plan(1).code, 200)
            response = plan(1000)
        self.assertEqual(response.code, 413, response.text[:300])
        self.assertIn("of CPU time", response.text)

    def test_stacks_of_one_plan_share_a_cost_limit(self):
        def stack(name, **spec):
            return {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": name},
                    "spec": {"parameters": {"p": "x" * 200_000}, **spec}}  # fmt: skip

        def plan(objects, **options):
            body = {"namespace": self.ns, "objects": objects, **options}
            with self.cluster.client() as client:
                changes = client.call("POST", "/tutti/v1/plan", body).json["changes"]
            return [change.get("why", "") for change in changes]

        costly = "${has(parameters.p.x)}"  # costs 400 KB
        reasons = plan([stack(name, outputs={"o": costly * 1500}) for name in "abc"])
        self.assertIn("total cost limit", reasons[0])
        self.assertIn("too costly to validate together", reasons[-1])

        stored = stack("net", locals={"l": costly * 1000})
        with self.cluster.client() as client:
            path = f"/apis/infra.tutti.dev/v1/namespaces/{self.ns}/stacks"
            self.assertEqual(client.call("POST", path, stored).code, 201)
        reasons = plan([stored] * 4, destroy=True)
        self.assertEqual(reasons[0], "")
        self.assertIn("plan fewer at a time", reasons[-1])

    def test_ignored_fields_and_drift(self):
        manifest = HEAD + """\
  driftPolicy: Report
  resources:
  - name: state
    forEach: {10.0.0.0/8: ten}
    ignoreChanges: [data.count]
    object:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: "${each.value}"}
      data: {count: "1", colour: red}
"""
        self.ctl("apply --wait", manifest)
        self.set_data("ten", {"count": "7"})
        manifest = manifest.replace('"1"', '"2"')
        self.assertEqual(self.actions(manifest), {})
        self.ctl("apply --wait", manifest.replace("red", "blue"))
        self.assertEqual(self.maps()["ten"]["data"], {"count": "7", "colour": "blue"})
        self.set_data("ten", {"colour": "green"})
        wait_for("the drift", lambda: self.status()["resources"][0]["step"] == "Drifted")
        self.assertIn("state[10.0.0.0%2F8]", self.ctl("why stack net", ok=None))
        drift = self.ctl("drift net", ok=None)
        self.assertIn("data[colour]", drift)
        self.assertNotIn("data[count]", drift)


if __name__ == "__main__":
    run_tests(__doc__)
