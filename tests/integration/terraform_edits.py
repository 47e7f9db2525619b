"""Applies random edit sequences with both tutti and terraform, using the published random, local
and tls providers, and compares what happens to each resource.

Each sequence is one Stack, with or without modules. All sequences share one Terraform project, so
that terraform runs once per step.
"""
import copy
import json
import os
import random
import re
import shutil
import subprocess
import tempfile
import threading
import unittest

from cluster import HANG_S, Cluster, Settings, wait_for, write_profile
from real_providers import add_provider, provider_manifest, terraform_mirror

GROUP = "/apis/terraform.tutti.dev/v1/namespaces/default"
STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
# The attributes that other resources reference: some are known when a change is planned.
ATTRIBUTES = {"random_id": ["hex", "byte_length"], "random_integer": ["result", "id"],
              "random_pet": ["id", "length", "separator"], "local_file": ["id", "file_permission"],
              "tls_self_signed_cert": ["id", "early_renewal_hours"]}  # fmt: skip
EDITS = ["revision", "revision", "size", "hours", "rewire", "add", "remove", "policy"]


def kind_of(type_name):
    return type_name.title().replace("_", "")


def stack_resource(name, type_name, arguments, replace="WhenNeeded", **options):
    spec = {"provider": type_name.split("_")[0], "replace": replace, "arguments": arguments}
    manifest = {"apiVersion": "terraform.tutti.dev/v1", "kind": kind_of(type_name), "spec": spec}
    return {"name": name, **options, "object": manifest}


def in_modules(resources, paths):
    """Moves each resource into the module paths[name], a tuple of nested Stack names. A reference
    that crosses a boundary becomes a chain of outputs and parameters."""
    specs = {(): {"resources": []}}

    def spec_of(path):
        if path not in specs:
            specs[path] = {"parameters": {}, "resources": [], "outputs": {}}
            spec_of(path[:-1])["resources"].append({"name": path[-1], "object": {
                "apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "spec": specs[path]}})
        return specs[path]

    def refer(path, name, attribute):
        source, key = paths[name], f"{name}_{attribute}"
        if path == source:
            return f"${{{name}.status.attributes.{attribute}}}"
        if path == source[:len(path)]:
            below = source[:len(path) + 1]
            spec_of(below)["outputs"][key] = refer(below, name, attribute)
            return f"${{{below[-1]}.status.outputs.{key}}}"
        spec_of(path)["parameters"][key] = refer(path[:-1], name, attribute)
        return f"${{parameters.{key}}}"

    for resource in resources:
        path = paths[resource["name"]]
        spec_of(path)["resources"].append(json.loads(re.sub(
            r"\$\{(\w+)\.status\.attributes\.(\w+)\}",
            lambda match, path=path: refer(path, *match.groups()), json.dumps(resource))))
    return specs[()]["resources"]


class Sequence:
    """A configuration and its random edits. Resources reference only earlier ones."""

    def __init__(self, name, seed, has_modules=False):
        self.name, self.random = name, random.Random(seed)
        # CreateFirst does not extend across modules, so all their resources share one policy.
        self.policy = self.random.random() < 0.25 if has_modules else None
        self.paths, self.path = {}, ()
        self.resources, self.before, self.added = {}, {}, 0
        for _ in range(self.random.randint(4, 6)):
            self.add()

    def pick_reference(self, names):
        name = self.random.choice(names[-3:])  # favours chains and diamonds
        attribute = self.random.choice(ATTRIBUTES[self.resources[name]["type"]])
        if attribute in ("separator", "file_permission") and name not in self.before:
            attribute = "id"  # tutti does not plan the defaults of a new resource
        return name, attribute

    def add(self):
        names = list(self.resources)
        count = self.random.choice([0, 1, 1, 2, 2]) if names else 0
        numbers = [name for name in names if self.resources[name]["type"] == "random_integer"]
        self.added += 1
        if self.policy is not None:  # stays, leaves or enters: modules cannot form a cycle
            self.path = self.path[:self.random.choice([0, 0, 1, 2])]
            if len(self.path) < 2 and self.random.random() < 0.6:
                self.path += (f"{self.name}m{self.added}",)
        self.paths[f"{self.name}r{self.added}"] = self.path
        self.resources[f"{self.name}r{self.added}"] = {
            "type": self.random.choice(list(ATTRIBUTES)), "revision": self.added * 100, "size": 8,
            "hours": 1, "hours_from": self.random.choice(numbers) if numbers else None,
            "references": [self.pick_reference(names) for _ in range(count)],
            "create_first": (self.random.random() < 0.15 if self.policy is None
                             else self.policy)}  # fmt: skip

    def remove(self, name):
        """Removes a resource. Each dependent is removed too or loses the reference."""
        del self.resources[name]
        for other in list(self.resources):
            resource = self.resources.get(other)
            if resource and name in self.needs(resource) and self.random.random() < 0.5:
                self.remove(other)
            elif resource:
                resource["references"] = [r for r in resource["references"] if r[0] != name]
                if resource["hours_from"] == name:
                    resource["hours_from"] = None

    def edit(self):
        """Edits the configuration. Terraform reports a cycle if a removed resource had
        create_before_destroy and its dependency is replaced, so such a removal comes alone."""
        self.before, first = self.resources, self.creates_first()
        while True:
            self.resources = copy.deepcopy(self.before)
            self.mutate()
            if first <= self.resources.keys() or all(
                    self.before.get(name) == now for name, now in self.resources.items()):
                return

    def mutate(self):
        for _ in range(self.random.randint(1, 3)):
            names = list(self.resources)
            what = self.random.choice(EDITS) if len(names) > 2 else "add"
            at = min(self.random.randrange(len(names) or 1) for _ in range(2))
            if what == "add":
                self.add()
            elif what == "remove":
                self.remove(self.random.choice(names))
            elif what == "policy":
                self.resources[names[at]]["create_first"] ^= self.policy is None
            elif what == "rewire":
                at = min(at + 1, len(names) - 1)
                self.resources[names[at]]["references"] = [self.pick_reference(names[:at])]
            elif what == "hours":
                for resource in self.resources.values():
                    resource["hours"] += 1
            else:
                self.resources[names[at]][what] += 1

    @staticmethod
    def needs(resource):
        names = {name for name, _ in resource["references"]}
        is_used = resource["type"] == "tls_self_signed_cert" and resource["hours_from"]
        return names | ({resource["hours_from"]} if is_used else set())

    def arguments(self, name, refer, folder, key):
        """Returns a resource's arguments. refer(name, attribute) formats a reference."""
        resource = self.resources[name]
        text = "-".join([f"v{resource['revision']}", *(refer(*r) for r in resource["references"])])
        hours = refer(resource["hours_from"], "min") if resource["hours_from"] else None
        # A replacement that is created first needs another file name.
        path = f"{folder}/{name}-{resource['size']}-{text}"
        return {
            "random_id": {"byte_length": resource["size"], "keepers": {"on": text}},
            "random_integer": {"min": resource["size"], "max": 10**9, "keepers": {"on": text}},
            "random_pet": {"length": resource["size"] - 4, "keepers": {"on": text}},
            # Its id is a hash of the content, and must change so that its dependents' names do.
            "local_file": {"filename": path, "content": f"{text}-{resource['size']}"},
            "tls_self_signed_cert": {
                "private_key_pem": key, "allowed_uses": ["server_auth"], "dns_names": [text],
                "validity_period_hours": 1000,
                "early_renewal_hours": hours or resource["hours"]},
        }[resource["type"]]  # fmt: skip

    def creates_first(self):
        """Returns the resources whose replacement is created first, including by inheritance."""
        names = set()
        for name, resource in reversed(self.resources.items()):
            if resource["create_first"] or name in names:
                names |= {name} | self.needs(resource)
        return names


class EditsTest(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.dir = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="tutti-edits-"))
        os.chmod(cls.dir, 0o755)
        for folder, mode in (("providers", 0o755), ("files", 0o777)):
            os.mkdir(f"{cls.dir}/{folder}")
            os.chmod(f"{cls.dir}/{folder}", mode)
        for name in ("random", "local", "tls"):
            write_profile(add_provider(f"{cls.dir}/providers", name), f"write = {cls.dir}/files")
        cls.key = subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519"], check=True,
                                 capture_output=True, text=True).stdout  # fmt: skip
        cls.cluster = cls.enterClassContext(
            Cluster(count=1, options=["--providers", f"{cls.dir}/providers"]))  # fmt: skip
        for name in ("random", "local", "tls"):
            cls.provide(name, name, checkSeconds=3600)
        cls.events = []  # (revision, type, object)
        for type_name in ATTRIBUTES:
            path = f"{GROUP}/{kind_of(type_name).lower()}s"
            wait_for(f"{path} exists", lambda path=path: cls.cluster.call(
                "GET", path, codes=(200, 404))["kind"] != "Status")  # fmt: skip
            threading.Thread(target=cls.watch, args=(path,), daemon=True).start()

    @classmethod
    def provide(cls, name, called, **spec):
        types = [type_name for type_name in ATTRIBUTES if type_name.startswith(name)]
        cls.cluster.call("POST", "/apis/infra.tutti.dev/v1/providers",
                         provider_manifest(name, types, called, **spec), codes=(201,))  # fmt: skip

    @classmethod
    def watch(cls, path):
        connection = cls.cluster.client().open()
        connection.timeout = None
        connection.request("GET", f"{path}?watch=1&timeoutSeconds=3600")
        try:
            for event in map(json.loads, connection.getresponse()):
                revision = int(event["object"]["metadata"]["resourceVersion"])
                cls.events.append((revision, event["type"], event["object"]))
        except Exception:  # the cluster has stopped
            pass
        connection.close()

    def objects(self):
        """Returns all managed resources by UID, once the watches have caught up with them."""
        found = {}
        for type_name in ATTRIBUTES:
            items = self.cluster.call("GET", f"{GROUP}/{kind_of(type_name).lower()}s")["items"]
            found.update({item["metadata"]["uid"]: item for item in items})

        def has_caught_up():
            last = {item["metadata"]["uid"]: what for _, what, item in list(self.events)}
            return found.keys() <= last.keys() and all(
                uid in found or what == "DELETED" for uid, what in last.items())  # fmt: skip

        wait_for("the watches catch up", has_caught_up)
        return found

    def plan(self, name, resources):
        """Saves the plan for a Stack and returns its changes by resource."""
        with open(f"{self.dir}/{name}.json", "w", encoding="ascii") as file:
            json.dump({"apiVersion": "infra.tutti.dev/v1", "kind": "Stack",
                       "metadata": {"name": name},
                       "spec": {"resources": resources}}, file)  # fmt: skip
        saved = f"{self.dir}/{name}.plan"
        if os.path.exists(saved):
            os.remove(saved)
        output = self.cluster.ctl("plan", "-f", file.name, "--out", saved, code=None)
        self.assertTrue(os.path.exists(saved), output)
        with open(saved, encoding="utf-8") as file:
            return {c["resource"]: c for c in json.load(file)["changes"] if "resource" in c}

    def wait_stack(self, name):
        status = {}

        def is_settled(stacks, stack):
            status.update(stack.get("status", {}), stack=stack["metadata"]["name"])
            resources = stack["spec"].get("resources", [])
            return (status.get("lastReadyGeneration") == stack["metadata"]["generation"]
                    and status["conditions"][0]["status"] == "True"
                    and len(status.get("resources", [])) == len(resources)
                    and all(is_settled(stacks, stacks[r["name"]])
                            for r in resources if r["object"]["kind"] == "Stack"))  # fmt: skip

        def is_ready():
            stacks = {s["metadata"]["name"]: s for s in self.cluster.call("GET", STACKS)["items"]}
            return is_settled(stacks, stacks[name])

        try:
            wait_for(f"the stack {name} is ready", is_ready, step_s=0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}: {status}") from None

    # ---- the comparison ----

    def run_terraform(self, *words):
        environment = dict(os.environ, TF_CLI_CONFIG_FILE=f"{self.dir}/mirror/rc",
                           CHECKPOINT_DISABLE="1")  # fmt: skip
        done = subprocess.run(["terraform", *words, "-input=false"], cwd=f"{self.dir}/project",
                              env=environment, capture_output=True, text=True, timeout=10 * HANG_S,
                              check=False)  # fmt: skip
        errors = [line[:1000] for line in done.stdout.splitlines() if '"@level":"error"' in line]
        self.assertEqual(done.returncode, 0, "\n".join([*errors, done.stderr]))
        return done.stdout

    def apply_terraform(self, sequences):
        """Applies the configurations and returns the planned actions by resource."""
        project = {}
        for sequence in sequences:
            for name, resource in sequence.resources.items():
                project.setdefault(resource["type"], {})[name] = {
                    "lifecycle": {"create_before_destroy": resource["create_first"]},
                    **sequence.arguments(
                        name, lambda n, a, all=sequence.resources: f"${{{all[n]['type']}.{n}.{a}}}",
                        f"{self.dir}/project", self.key)}  # fmt: skip
        with open(f"{self.dir}/project/main.tf.json", "w", encoding="ascii") as file:
            json.dump({"resource": project}, file)
        self.run_terraform("init")
        lines = map(json.loads, self.run_terraform("apply", "-auto-approve", "-json",
                                                   "-refresh=false").splitlines())  # fmt: skip
        return {line["change"]["resource"]["resource_name"]: line["change"]["action"]
                for line in lines if line["type"] == "planned_change"}  # fmt: skip

    def apply_acyclic(self, sequences):
        """Runs apply_terraform, and reverts each edit that terraform rejects with a cycle. Some
        edits around create_before_destroy cause one, before anything is changed."""
        while True:
            try:
                return self.apply_terraform(sequences)
            except AssertionError as error:
                names = re.findall(r"Error: Cycle: \w+\.(s\d+)r", str(error))
                edited = [s for s in sequences if s.name in names and s.resources != s.before]
                if not edited:
                    raise
                for sequence in edited:
                    print(f"terraform cannot apply the edit of {sequence.name}", flush=True)
                    sequence.resources = copy.deepcopy(sequence.before)

    def apply_tutti(self, sequence):
        """Applies a saved plan of the configuration and returns its actions by resource."""
        resources = [stack_resource(
            name, resource["type"],
            sequence.arguments(name, lambda n, a: f"${{{n}.status.attributes.{a}}}",
                               f"{self.dir}/files", self.key),
            **({"replacementPolicy": "CreateFirst"} if resource["create_first"] else {}),
        ) for name, resource in sequence.resources.items()]  # fmt: skip
        changes = self.plan(sequence.name, in_modules(resources, sequence.paths))
        self.cluster.ctl("apply", f"{self.dir}/{sequence.name}.plan")
        return {name: change["action"] for name, change in changes.items()}

    def observed(self, before, after, since):
        """Returns what happened to each resource, and the revisions of creations and deletions."""
        created, deleting, deleted, actions = {}, {}, {}, {}
        for revision, what, item in sorted(self.events[since:], key=lambda event: event[0]):
            name = item["metadata"]["name"].split("-")[0]
            if what != "MODIFIED":
                record = created if what == "ADDED" else deleted
                self.assertNotIn(name, record, f"{name} was {what} twice")
                record[name] = revision
            if "deletionTimestamp" in item["metadata"]:
                deleting.setdefault(name, revision)
        for uid in before.keys() & after.keys():
            if before[uid]["spec"] != after[uid]["spec"]:
                actions[after[uid]["metadata"]["name"].split("-")[0]] = "update"
        for name in created.keys() | deleted.keys():
            actions[name] = ("create" if name not in deleted else
                             "replace" if name in created else "delete")  # fmt: skip
        return actions, (created, deleting, deleted)

    def check_order(self, sequence, actions, revisions):
        created, deleting, deleted = revisions
        first = sequence.creates_first()
        for name, resource in sequence.before.items():
            if actions.get(name) == "replace":
                self.assertEqual(created[name] < deleting[name], name in first, name)
            needs = sequence.needs(resource)
            if name in sequence.resources:
                needs &= sequence.needs(sequence.resources[name])
            for need in needs & deleted.keys() if name in deleted else ():
                is_pruned = need in first or need not in sequence.resources or sequence.policy
                if is_pruned and sequence.paths[name] != sequence.paths[need]:
                    continue  # modules prune concurrently
                self.assertLess(deleted[name], deleting[need], f"{name} outlived {need}")

    def compare(self, count, steps=4):
        if not shutil.which("terraform"):
            self.skipTest("terraform is not installed")
        os.mkdir(f"{self.dir}/project")
        terraform_mirror(f"{self.dir}/mirror", "random", "local", "tls")
        sequences = [Sequence(f"s{i}", f"{Settings.seed}-{i}", has_modules=i % 2 == 1)
                     for i in range(count)]  # fmt: skip
        for step in range(steps):
            for sequence in sequences if step > 0 else ():
                sequence.edit()
            theirs = self.apply_acyclic(sequences)
            before, since, planned = self.objects(), len(self.events), {}
            for sequence in sequences:
                planned.update(self.apply_tutti(sequence))
            for sequence in sequences:
                self.wait_stack(sequence.name)
            actions, revisions = self.observed(before, self.objects(), since)
            totals = {a: list(theirs.values()).count(a) for a in sorted(set(theirs.values()))}
            print(f"step {step}: {totals}", flush=True)
            for sequence in sequences:
                with self.subTest(step=step, sequence=sequence.name):
                    names = sequence.before.keys() | sequence.resources.keys()
                    results = [{name: result[name] for name in names & result.keys()}
                               for result in (theirs, planned, actions)]  # fmt: skip
                    edit = f"\nfrom {sequence.before}\nto {sequence.resources}\n{sequence.paths}"
                    self.assertEqual(results[0], results[1], f"terraform and the plan{edit}")
                    self.assertEqual(results[1], results[2], f"the plan and the apply{edit}")
                    self.check_order(sequence, actions, revisions)
