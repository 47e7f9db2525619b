#!/usr/bin/env python3
"""Tests typed parameters, --set and --values, modules, and the commands that compare Stacks.

Usage: stack_reuse_test.py [unittest arguments]
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for

HEAD = "apiVersion: infra.tutti.dev/v1\nkind: Stack\n"
FILES = {
    "shop.yaml": HEAD + """\
metadata: {name: shop, namespace: "${parameters.environment}"}
spec:
  parameterDefinitions:
    environment: {type: string, pattern: "^[a-z]+$"}
    version: {type: string, default: "1.0"}
    replicas: {type: integer, default: 1, validations: [{rule: self % 2 == 1, message: is even}]}
    limits:
      type: object
      default: {}
      properties: {cpu: {type: integer, default: 2}, disk: {type: integer, default: 10}}
    token: {type: string, sensitive: true, default: none, minLength: 4}
  resources:
  - name: settings
    object:
      apiVersion: v1
      kind: ConfigMap
      data:
        all: ${parameters.version} ${parameters.replicas} ${parameters.limits.cpu}
        disk: ${parameters.limits.disk}
  - name: login
    object: {apiVersion: v1, kind: Secret, stringData: {token: "${parameters.token}"}}
  - name: front
    module: {source: ./service, parameters: {port: 80}}
  - name: back
    module: {source: ./service, parameters: {port: 81, peer: "${front.status.outputs.address}"}}
  outputs:
    address: ${back.status.outputs.address}
    replicas: ${parameters.replicas}
""",
    "service/inputs.yaml": HEAD + """\
spec:
  parameterDefinitions:
    port: {type: integer, maximum: 1000}
    peer: {type: string, default: nobody, pattern: "^[a-z]"}
""",
    "service/main.yaml": HEAD + """\
spec:
  resources:
  - name: config
    object: {apiVersion: v1, kind: ConfigMap, data: {peer: "${parameters.peer}"}}
  - name: log
    module: {source: ../log.yaml}
  outputs: {address: "${config.metadata.name}:${parameters.port}"}
""",
    "log.yaml": HEAD + """\
spec:
  resources:
  - name: config
    object:
      apiVersion: v1
      kind: ConfigMap
      data: {prefix: "${parameters.namePrefix}"}
""",
}  # fmt: skip


class Reuse(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(count=1))

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in FILES.items():
            self.write(name, text)

    def write(self, name, text):
        (self.dir / name).parent.mkdir(exist_ok=True)
        (self.dir / name).write_text(text)

    def edit(self, name, old, new):
        text = (self.dir / name).read_text()
        self.assertIn(old, text)
        self.write(name, text.replace(old, new))

    def ctl(self, line, code=0):
        """Runs tuttictl and returns its output. With code=None, the command must fail."""
        done = subprocess.run(
            [os.path.abspath(f"{self.cluster.build}/tuttictl"), *line.split()], cwd=self.dir,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=HANG_S,
            env=dict(os.environ, KUBECONFIG=f"{self.cluster.dir}/admin.kubeconfig"),
        )  # fmt: skip
        self.assertTrue(done.returncode == code if code is not None else done.returncode != 0,
                        f"{line}: {done.returncode}: {done.stdout}")  # fmt: skip
        return done.stdout

    def environment(self, name, values=""):
        """Creates a namespace and a values file, and returns the options that select them."""
        with self.cluster.pooled_client() as client:
            body = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
            self.assertEqual(client.call("POST", "/api/v1/namespaces", body).code, 201)
        self.write(f"{name}.yaml", f"environment: {name}\n{values}")
        return f"-f shop.yaml --values {name}.yaml"

    def maps(self, namespace):
        items = json.loads(self.ctl(f"get configmaps -n {namespace} -o json"))["items"]
        return {m["metadata"]["name"]: m["data"] for m in items if "ca.crt" not in m["data"]}

    def test_one_source_serves_two_environments(self):
        staging = self.environment("staging")
        production = self.environment("production", "replicas: 3\n")
        production += " --set version=1.10 --set limits.cpu=8"
        for options in staging, production:
            self.ctl(f"apply {options} --wait")
            self.ctl(f"plan {options}")
        self.assertEqual(self.maps("production"), {
            "settings": {"all": "1.10 3 8", "disk": "10"},
            "shop-front-config": {"peer": "nobody"},
            "shop-front-log-config": {"prefix": "shop-front-log-"},
            "shop-back-config": {"peer": "shop-front-config:80"},
            "shop-back-log-config": {"prefix": "shop-back-log-"}})  # fmt: skip
        self.assertIn("shop-front", self.ctl(f"graph {staging}"))
        self.edit("shop.yaml", 'default: "1.0"', 'default: "2.0"')
        self.assertIn('"1.0 1 2" → "2.0 1 2"', self.ctl(f"plan {staging}", 2))
        self.ctl(f"apply {staging} --wait")
        self.assertEqual(self.maps("staging")["settings"]["all"], "2.0 1 2")
        self.ctl(f"delete {staging} --yes")
        self.assertEqual(self.maps("staging"), {})
        self.assertEqual(len(self.maps("production")), 5)

    def test_saved_plan_keeps_values_but_no_secret(self):
        options = self.environment("saved")
        shown = self.ctl(f"plan {options} --set replicas=5 --set token=hunter2 --out p", 2)
        self.assertNotIn("hunter2", shown + (self.dir / "p").read_text())
        self.assertIn("repeat --set token=", self.ctl("apply p", None))
        self.assertIn("stale", self.ctl("apply p --set token=other", None))
        self.assertIn("omit", self.ctl("apply p --set token=hunter2 --set replicas=7", None))
        self.edit("log.yaml", "{prefix:", "{other:")
        self.assertIn("stale", self.ctl("apply p --set token=hunter2", None))
        self.edit("log.yaml", "{other:", "{prefix:")
        self.ctl("apply p --set token=hunter2 --wait")
        self.assertEqual(self.maps("saved")["settings"]["all"], "1.0 5 2")

    def test_for_each_and_when_on_a_module(self):
        self.environment("loop")
        self.write("s.yaml", HEAD + """\
metadata: {name: s}
spec:
  parameterDefinitions:
    ports: {type: object, additionalProperties: {type: integer}, default: {a: 1, b: 2}}
    hasLog: {type: boolean, default: false}
    note: {type: string, nullable: true}
  resources:
  - name: web
    forEach: ${parameters.ports}
    module: {source: service, parameters: {port: "${each.value}"}}
  - name: log
    when: ${parameters.hasLog && parameters.note == null}
    module: {source: log.yaml}
  outputs: {b: "${web['b'].status.outputs.address}"}
""")  # fmt: skip
        self.ctl("apply -n loop -f s.yaml --wait")
        self.ctl("plan -n loop -f s.yaml")
        names = [f"s-web-{key}-{name}" for key in "ab" for name in ("config", "log-config")]
        self.assertCountEqual(self.maps("loop"), names)
        self.assertEqual(self.ctl("output s b --raw -n loop"), "s-web-b-config:2")
        self.assertIn("or equal", self.ctl("plan -n loop -f s.yaml --set ports.c=2000", 1))
        options = "-n loop -f s.yaml --set ports={\"b\":2} --set hasLog=true"
        self.assertIn("2 to add, 1 to change, 4 to destroy", self.ctl(f"plan {options}", 2))
        self.ctl(f"apply {options} --wait")
        names = {"s-web-b-config", "s-web-b-log-config", "s-log-config"}
        wait_for("the instance is pruned", lambda: set(self.maps("loop")) == names)

    def test_validation_of_all_instances_shares_one_budget(self):
        numbers = list(range(100))
        self.write("m.yaml", HEAD + f"""\
spec:
  parameterDefinitions:
    list:
      type: array
      items: {{type: integer}}
      default: {numbers}
      validations: [{{rule: "self.all(a, self.all(b, a + b >= 0))"}}]
""")  # fmt: skip
        self.write("s.yaml", HEAD + """\
metadata: {name: s}
spec:
  parameters: {count: 2}
  resources:
  - {name: m, forEach: "${range(parameters.count).map(i, string(i))}", module: {source: m.yaml}}
""")  # fmt: skip
        self.ctl("apply -f s.yaml --dry-run=server")
        self.assertIn("cost", self.ctl("apply -f s.yaml --dry-run=server --set count=999", None))

    def test_an_error_quotes_its_expression_on_one_line(self):
        self.write("s.yaml", HEAD + """\
metadata: {name: quoted}
spec:
  parameters: {cidr: 10.0.0.0/30, index: 1}
  outputs: {range: "${cidrsubnet(parameters.cidr, 8, parameters.index)}"}
""")  # fmt: skip
        self.assertRegex(self.ctl("plan -f s.yaml", None),
                         r"s\.yaml:\d+: .*8, parameters\.index\)}: cidrsubnet: a /30")  # fmt: skip

    def test_output(self):
        self.edit("shop.yaml", "  outputs:\n", '  outputs:\n    limits: "${parameters.limits}"\n')
        options = self.environment("output")
        self.ctl(f"apply {options} --set replicas=9007199254740993 --wait")
        self.assertEqual(self.ctl("output shop address --raw -n output"), "shop-back-config:81")
        self.assertIn("replicas = 9007199254740993\n", self.ctl("output shop -n output"))
        outputs = json.loads(self.ctl("output shop -n output -o json"))
        self.assertEqual(outputs["limits"], {"cpu": 2, "disk": 10})
        self.assertIn("-o json", self.ctl("output shop limits --raw -n output", None))
        self.assertIn("no output other", self.ctl("output shop other --raw -n output", None))

    def test_output_hides_a_value_that_goes_into_a_secret(self):
        self.write("s.yaml", HEAD + """\
metadata: {name: hidden}
spec:
  parameters: {key: hunter2}
  resources:
  - {name: s, object: {apiVersion: v1, kind: Secret, stringData: {k: "${parameters.key}"}}}
  outputs: {url: "db://${parameters.key}@host"}
""")  # fmt: skip
        self.ctl("apply -f s.yaml --wait")
        self.assertEqual(self.ctl("output hidden"), "url = (sensitive value)\n")
        self.assertNotIn("hunter2", self.ctl("output hidden -o json"))
        self.assertEqual(self.ctl("output hidden url --raw"), "db://hunter2@host")

    def test_diff(self):
        one, two = self.environment("one"), self.environment("two", "token: hunter2\n")
        self.ctl(f"apply {one} --wait")
        self.ctl(f"diff {one}")
        self.assertIn("no revision before", self.ctl("diff one/shop", 1))
        self.edit("log.yaml", "{prefix:", "{level: high, prefix:")
        self.edit("shop.yaml", "stringData: {", "stringData: {pin: hunter2, ")
        self.ctl(f"apply {one} --set replicas=3 --wait")
        self.ctl(f"apply {two} --wait")
        text = self.ctl("diff one/shop", 2)
        self.assertEqual(text, self.ctl("diff shop@1 shop@2 -n one", 2))
        self.assertIn("spec.parameters.replicas: 1 → 3", text)
        self.assertIn('[log].object.spec.resources[config].object.data.level: "high"', text)
        self.assertIn("spec.resources[login].object.stringData: (sensitive value)", text)
        for line in "diff one/shop two/shop", f"diff one/shop {two}":
            self.assertCountEqual(json.loads(self.ctl(f"{line} -o json", 2))["fields"], [
                {"path": "spec.parameters.environment", "before": "one", "after": "two"},
                {"path": "spec.parameters.replicas", "before": 3, "after": 1},
                {"path": "spec.parameters.token", "isSecret": True}])  # fmt: skip

    def test_plan_destroy(self):
        options = self.environment("destroy")
        self.ctl(f"plan --destroy {options}")
        self.edit("shop.yaml", "- name: settings", "- name: settings\n    deletionPolicy: Retain")
        self.edit("log.yaml", "- name: config", "- name: config\n    protect: true")
        self.ctl(f"apply {options} --wait")
        self.assertIn("is protected", self.ctl("plan --destroy shop -n destroy", 1))
        self.edit("log.yaml", "protect: true", "protect: false")
        self.ctl(f"apply {options} --wait")
        text = self.ctl(f"plan --destroy {options}", 2)
        self.assertIn("Plan: 10 to destroy, 1 to forget.", text)
        self.assertEqual(text, self.ctl("plan --destroy shop -n destroy", 2))
        self.assertEqual(len(self.maps("destroy")), 5)
        self.ctl(f"delete {options} --yes")
        self.assertEqual(list(self.maps("destroy")), ["settings"])

    def test_reported_drift_is_repaired_once(self):
        self.edit("shop.yaml", "spec:\n", "spec:\n  driftPolicy: Report\n")
        self.ctl(f"apply {self.environment('drift')} --wait")
        desired = self.maps("drift")

        def stacks():
            return self.ctl("get stacks -n drift -o json")

        for _ in range(2):
            with self.cluster.client() as client:
                path = "/api/v1/namespaces/drift/configmaps"
                self.assertEqual(client.call("DELETE", f"{path}/shop-back-log-config").code, 200)
                changed = client.call("GET", f"{path}/settings").json
                changed["data"]["disk"] = "0"
                self.assertEqual(client.call("PUT", f"{path}/settings", changed).code, 200)
            wait_for("both are reported", lambda: "does not recreate" in stacks()
                     and "changed outside" in stacks())  # fmt: skip
            self.assertIn("1 to add, 1 to change", self.ctl("drift -n drift", 2))
            self.assertIn("repair requested", self.ctl("drift shop -n drift --repair"))
            wait_for("the requests are removed", lambda: "dev/repair" not in stacks())
            self.assertEqual(self.maps("drift"), desired)

    def test_invalid_values_are_rejected(self):
        self.write("bad.yaml", "version: a\nreplicas: many\n")
        for options, expected in {
            "--set replicas=2": "is even",
            "--values bad.yaml": "bad.yaml:2: ",
            "--set replica=3": "no Stack in the manifests has this parameter",
            "--set limits.cpus=3": "spec.parameters.limits.cpus: the definition has no such",
            "--set token=${": "does not match",
            "--set token=xq7": "the sensitive value does not match",
        }.items():
            for command in "plan", "apply":
                text = self.ctl(f"{command} -f shop.yaml --set environment=default {options}", None)
                self.assertIn(expected, text)
                self.assertNotIn("xq7", text)
        self.assertIn('"environment" needs a', self.ctl("plan -f shop.yaml", 1))

    def test_errors_name_the_file_and_line(self):
        for name, old, new, expected in [
            ("log.yaml", "data:", "date:", r"log\.yaml:9: .*date"),
            ("log.yaml", "namePrefix", "other", r"log\.yaml:9: .*no such parameter"),
            ("shop.yaml", "port: 81", "port: 8100", r"shop\.yaml:27: .*less than or equal"),
            ("shop.yaml", "{port: 80}", "{}", r"shop\.yaml:25: .*port: Required value"),
            ("shop.yaml", "port: 80", "port: 80, host: a", r"shop\.yaml:25: .*no such parameter"),
            ("shop.yaml", "./service,", "./none,", r"shop\.yaml:25: cannot read the module none"),
            ("service/inputs.yaml", "maximum", "max", r"inputs\.yaml:5: .*unknown keyword"),
            ("service/main.yaml", "../log.yaml", ".", r"main\.yaml:8: modules form a cycle"),
            ("log.yaml", "data:", "metadata: {name: a}\n      data:", r"log\.yaml:9: two inst"),
        ]:
            self.edit(name, old, new)
            self.assertRegex(self.ctl("apply -f shop.yaml --set environment=default", None),
                             expected)  # fmt: skip
            self.write(name, FILES[name])

    def test_refusals_name_the_file_and_line_in_the_module(self):
        options = self.environment("refusals")
        self.cluster.call("POST", "/api/v1/namespaces/refusals/configmaps",
                          {"metadata": {"name": "shop-back-log-config"}}, codes=(201,))
        self.assertRegex(self.ctl(f"plan {options}", 1), r"log\.yaml:5: .*already exists")
        self.ctl("delete configmap shop-back-log-config -n refusals")
        self.edit("service/main.yaml", "log.yaml}", "log.yaml}\n    protect: true")
        self.ctl(f"apply {options} --wait")
        self.edit("service/main.yaml", "protect: true", "when: false")
        for verb in "plan", "apply":
            self.assertRegex(self.ctl(f"{verb} {options}", None),
                             r"main\.yaml:7: .*log is protected.*\(within front\)")  # fmt: skip

    def test_other_clients_need_the_rendered_manifest(self):
        self.write("default.yaml", "environment: default\n")
        rendered = json.loads(self.ctl("render -f . -R --values default.yaml -o json"))
        path = "/apis/infra.tutti.dev/v1/namespaces/default/stacks?dryRun=All"
        with self.cluster.client() as client:
            self.assertEqual(client.call("POST", path, rendered).code, 201)
            rendered["spec"]["resources"].append({"name": "x", "module": {"source": "./x"}})
            response = client.call("POST", path, rendered)
        self.assertEqual(response.code, 422)
        self.assertIn("tuttictl render", response.text)


if __name__ == "__main__":
    run_tests(__doc__)
