"""Applies random edits to random Stacks, and compares what watches observe with the saved plan.

A sequence has its own namespace and seed. After each edit, it checks these properties:

- The observed actions equal those of the saved plan, and no object is written twice.
- An object is written only after its direct and indirect dependencies have become ready.
- An object is pruned after the remaining ones are written, and before its dependencies.
- The next plan is empty.
- If the plan refuses a change, the apply fails.
"""
import concurrent.futures
import copy
import json
import os
import random
import socket
import subprocess
import threading
import unittest

from cluster import HANG_S, Cluster, Settings, wait_for

KINDS = {"ConfigMap": "v1", "Secret": "v1", "Service": "v1", "Deployment": "apps/v1",
         "Job": "batch/v1", "Stack": "infra.tutti.dev/v1"}  # fmt: skip
APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
OWNER = "infra.tutti.dev/stack"
EDITS = 5  # per sequence

# ---- random Stacks: {"name", "parameter", "resources": {name: settings}}, dependencies first ----


def new_stack(rng, name, size):
    stack = {"name": name, "parameter": "p0", "enabled": True, "keys": ["a", "b"], "resources": {}}
    for _ in range(size):
        add(rng, stack)
    return stack


def add(rng, stack):
    resources = stack["resources"]
    name = rng.choice([f"r{i}" for i in range(len(resources) + 2) if f"r{i}" not in resources])
    kind = rng.choice([k for k in KINDS if k != "Stack" or stack["name"].count("-") < 2])
    resource = {"kind": kind, "value": "v0", "key": "k0", "flags": set()}
    if kind == "Stack":
        resource["inner"] = new_stack(rng, f"{stack['name']}-{name}", rng.randint(1, 3))
    resources[name] = resource
    link(rng, stack, name)
    for _ in range(rng.randrange(3)):
        toggle(rng, stack, name)


def link(rng, stack, name):
    """Chooses the resource's dependencies among those that precede it."""
    names = list(stack["resources"])
    earlier = names[: names.index(name)]
    how = ["dependsOn", "dependsOn", "value", "value", "name", "uid", "key:name", "key:uid"]
    chosen = rng.sample(earlier, min(len(earlier), rng.randint(0, 2)))
    stack["resources"][name]["needs"] = {need: rng.choice(how) for need in chosen}


def toggle(rng, stack, name):
    flags = ["createFirst", "createFirst", "protect", "retain", "adopt", "parameter", "forEach",
             "when", "local", "ignore"]  # fmt: skip
    stack["resources"][name]["flags"] ^= {rng.choice(flags)}


def edit(rng, stack):
    resources = stack["resources"]
    name = rng.choice(list(resources))
    resource = resources[name]
    what = rng.choice(["add", "remove", "remove", "value", "value", "key", "key", "link", "toggle",
                       "parameter", "expand", "reorder"])  # fmt: skip
    if "inner" in resource and rng.random() < 0.6:
        edit(rng, resource["inner"])
    elif what == "add":
        add(rng, stack)
    elif what == "remove" and len(resources) > 1:
        del resources[name]
    elif what in ("value", "key"):
        resource[what] = f"{what[0]}{rng.randrange(4)}"
    elif what == "link":
        link(rng, stack, name)
    elif what == "toggle":
        toggle(rng, stack, name)
    elif what == "parameter":
        stack["parameter"] = f"p{rng.randrange(4)}"
    elif what == "expand":
        stack["enabled"] = rng.random() < 0.5
        stack["keys"] = rng.sample("abc", rng.randint(1, 3))
    else:
        resources[name] = resources.pop(name)
    seen = set()
    for name, resource in resources.items():
        resource["needs"] = {need: how for need, how in resource["needs"].items() if need in seen}
        seen.add(name)


def is_repeated(resource):
    return "forEach" in resource["flags"] and resource["kind"] != "Stack"


def is_present(stack, name):
    return stack["enabled"] or "when" not in stack["resources"][name]["flags"]


def reference(stack, need, how):
    """Returns the expression that reads a field of the resource `need`."""
    target = stack["resources"][need]
    field = f"metadata.{how}"
    if how == "value":
        field = "status.outputs.v" if target["kind"] == "Stack" else "metadata.annotations.v"
    item = f"['{min(stack['keys'])}']" if is_repeated(target) else ""
    return f"${{{need}{item}.{field}}}"


def body(resource, value, key):
    """Returns the fields of an object, of which the one that holds `key` is immutable."""
    pod = {"containers": [{"name": "c", "image": "none"}]}
    template = {"metadata": {"labels": {"k": key}}, "spec": pod}
    if resource["kind"] == "Stack":
        return {"spec": render_spec(resource["inner"], value)}
    if resource["kind"] == "Job":
        pod["restartPolicy"] = "Never"
        return {"spec": {"completions": 0, "template": template}}
    if resource["kind"] == "Deployment":
        selector = {"matchLabels": {"k": key}}
        return {"spec": {"replicas": 0, "selector": selector, "template": template}}
    if resource["kind"] == "Service":
        return {"spec": {"selector": {"k": key}, "ports": [{"port": 80}]}}
    field = "data" if resource["kind"] == "ConfigMap" else "stringData"
    return {"immutable": True, field: {"k": key}}


def render_resource(stack, name):
    resource = stack["resources"][name]
    flags, value, key = resource["flags"], resource["value"], resource["key"]
    entry = {"name": name, "dependsOn": []}
    for need, how in resource["needs"].items():
        if how == "dependsOn" or not is_present(stack, need):
            entry["dependsOn"].append(need)
        elif how.startswith("key:") and key == resource["key"] and "inner" not in resource:
            key = reference(stack, need, how[4:])
        else:
            value += "." + reference(stack, need, how.removeprefix("key:"))
    value += ".${parameters.p}.${parameters.given}" if "parameter" in flags else ""
    value += ".${locals.l}" if "local" in flags else ""
    metadata = {"name": f"{stack['name']}-{name}", "annotations": {"v": value, "resource": name}}
    if is_repeated(resource):
        entry["forEach"] = "${parameters.keys}"
        metadata["name"] += "-${each.key}"
        metadata["annotations"]["resource"] += "-${each.key}"
    settings = {"createFirst": {"replacementPolicy": "CreateFirst"}, "protect": {"protect": True},
                "retain": {"deletionPolicy": "Retain"}, "adopt": {"adopt": True},
                "when": {"when": "${parameters.enabled}"},
                "ignore": {"ignoreChanges": ["metadata.annotations.v"]}}  # fmt: skip
    for flag in sorted(flags):
        entry.update(settings.get(flag, {}))
    entry["object"] = {"apiVersion": KINDS[resource["kind"]], "kind": resource["kind"],
                       "metadata": metadata, **body(resource, value, key)}  # fmt: skip
    return entry


def render_spec(stack, given):
    parameters = {"p": stack["parameter"], "given": given, "enabled": stack["enabled"],
                  "keys": stack["keys"]}  # fmt: skip
    present = [name for name in stack["resources"] if is_present(stack, name)]
    output = reference(stack, present[-1], "value") if present else "none"
    resources = [render_resource(stack, name) for name in sorted(stack["resources"])]
    return {"parameters": parameters, "locals": {"l": "${parameters.p + '-local'}"},
            "resources": resources, "outputs": {"v": output}}  # fmt: skip


def instances(stack, name):
    """Returns the (Stack, resource) of each object that an entry expands to, sorted by key."""
    if not is_present(stack, name):
        return []
    if is_repeated(stack["resources"][name]):
        return [(stack["name"], f"{name}-{key}") for key in sorted(stack["keys"])]
    return [(stack["name"], name)]


def dependencies(stack):
    """Returns {(Stack, resource): all of its direct and indirect dependencies}, at any depth."""
    found = {}
    for name, resource in stack["resources"].items():
        direct = set()
        for need, how in resource["needs"].items():  # a reference reads only the first instance
            direct.update(instances(stack, need)[: None if how == "dependsOn" else 1])
        for instance in instances(stack, name):
            found[instance] = direct.union(*(found[need] for need in direct))
            found.update(dependencies(resource["inner"]) if "inner" in resource else {})
    return found


# ---- observations ----


def revision(item):
    return int(item["metadata"]["resourceVersion"])


def annotation(item, name):
    return item["metadata"].get("annotations", {}).get(name)


def is_ready(item):
    status = item.get("status", {})
    true = {c["type"] for c in status.get("conditions", []) if c["status"] == "True"}
    is_observed = status.get("observedGeneration") == item["metadata"].get("generation")
    return {"Job": "Complete" in true, "Deployment": is_observed,
            "Stack": is_observed and "Ready" in true}.get(item["kind"], True)  # fmt: skip


class Watch:
    """Follows the objects of one kind in a namespace, and records what is done to them."""

    def __init__(self, cluster, kind, namespace):
        prefix = "/api" if KINDS[kind] == "v1" else "/apis"
        self.path = f"{prefix}/{KINDS[kind]}/namespaces/{namespace}/{kind.lower()}s"
        self.objects, self.actions = {}, []
        self.connection = cluster.client().open(timeout_s=10 * HANG_S)
        self.connection.request("GET", f"{self.path}?watch=true")
        self.socket = self.connection.sock
        self.thread = threading.Thread(target=self.read, args=(self.connection.getresponse(),))
        self.thread.start()

    def read(self, response):
        try:
            for line in response:
                event = json.loads(line)
                self.record(event["type"], event["object"])
        except Exception:  # closed; a watch that ends early never catches up
            pass

    def record(self, event, item):
        name = item["metadata"]["name"]
        old = self.objects.get(name)
        action = None
        if event == "ADDED":
            action = "create"
        elif event == "DELETED":
            action = "delete"
        elif annotation(old, OWNER) and not annotation(item, OWNER):
            action = "release"
        elif any(annotation(old, key) != annotation(item, key) for key in (APPLIED, OWNER)):
            action = "update"
        owner = annotation(item, OWNER) or annotation(old or item, OWNER)
        if owner:
            resource = (owner.split("/")[1], annotation(item, "resource"))
            self.actions.append((revision(item), action, resource, item))
        if event == "DELETED":
            del self.objects[name]
        else:
            self.objects[name] = item

    def take(self, client):
        """Returns (revision, action or None, resource, object) for the events up to now."""

        def has_caught_up():
            listed = client.call("GET", self.path).json["items"]
            seen = [revision(item) for item in list(self.objects.values())]
            return sorted(seen) == sorted(map(revision, listed))

        wait_for(f"the watch of {self.path}", has_caught_up, HANG_S)
        taken = self.actions[:]
        del self.actions[: len(taken)]
        return taken

    def close(self):
        socket.socket.shutdown(self.socket, socket.SHUT_RDWR)
        self.thread.join()
        self.connection.close()


def planned_actions(plan):
    """Returns {(kind, name): actions} and the objects for which the plan is only an upper bound."""
    actions, uncertain = {}, set()
    for change in plan["changes"]:
        key, steps = (change["kind"], change["name"]), [change["action"]]
        if "stack" not in change:
            continue
        if change.get("successor"):
            actions[change["kind"], change["successor"]] = ["create"]
            steps = ["release" if "retained" in change.get("why", "") else "delete"]
        elif steps == ["replace"]:
            steps = ["delete", "create"]
        actions.setdefault(key, []).extend(steps)
        if change["action"] != "create" and any("unknown" in f for f in change.get("fields", [])):
            uncertain |= {key, (change["kind"], change.get("successor"))}
    return actions, uncertain


def check_actions(plan, events):
    planned, uncertain = planned_actions(plan)
    observed = {}
    for _, action, _, item in events:
        if action:
            observed.setdefault((item["kind"], item["metadata"]["name"]), []).append(action)
    for key in sorted({*planned, *observed}):
        is_less = key in uncertain and observed.get(key) in (None, ["update"])
        assert is_less or planned.get(key) == observed.get(key), (
            f"{key}: planned {planned.get(key)}, observed {observed.get(key)}")  # fmt: skip


def check_order(before, after, events):
    """`before` and `after` are the dependencies of the two specs."""
    writes = [event for event in events if event[1] in ("create", "update")]
    for at, _, resource, _ in writes:
        for since, _, need, item in writes:
            if need in after.get(resource, ()):
                uid = item["metadata"]["uid"]
                assert any(since <= when <= at and seen["metadata"]["uid"] == uid and is_ready(seen)
                           for when, _, _, seen in events), (
                    f"{resource} was written before {need} was ready")  # fmt: skip
    pruned = [event for event in events if event[1] == "delete" and event[2] not in after]
    gone = {event[2] for event in pruned}
    for at, _, resource, _ in pruned:
        for when, _, other, _ in writes:
            assert other[0] != resource[0] or when <= at, f"{resource} was pruned before {other}"
        for when, _, need, _ in pruned:
            needs = before.get(resource, set())
            if need in needs and all(n in gone for n in needs if need in before[n]):
                assert at <= when, f"{need} was deleted before its dependent {resource}"


class Sequence:
    def __init__(self, cluster, number):
        self.cluster = cluster
        self.rng = random.Random(f"{Settings.seed}/{number}")
        self.namespace = f"edits-{number}"
        self.path = f"{cluster.dir}/{self.namespace}.json"
        self.log = []
        self.action_count = 0
        self.must_fail = False  # the last plan refuses a change of the outermost Stack

    def ctl(self, *args):
        done = subprocess.run(
            [f"{self.cluster.build}/tuttictl", *args, "-n", self.namespace], text=True,
            capture_output=True, timeout=2 * HANG_S,
            env=dict(os.environ, KUBECONFIG=f"{self.cluster.dir}/admin.kubeconfig"),
        )  # fmt: skip
        self.log.append(f"{args}: {done.stdout}{done.stderr}")
        return done

    def step(self, client, watches, old, new):
        """Plans and applies `new`. Returns False if the plan refuses it, or may."""
        manifest = {"apiVersion": KINDS["Stack"], "kind": "Stack", "metadata": {"name": "s"},
                    "spec": render_spec(new, "g")}  # fmt: skip
        with open(self.path, "w", encoding="utf-8") as handle:
            json.dump(manifest, handle)
        self.log = [f"before: {old}", f"after: {new}"]
        request = {"namespace": self.namespace, "objects": [manifest]}
        planning = self.ctl("plan", "-f", self.path, "-o", "json", "--out", f"{self.path}.plan")
        plan = json.loads(planning.stdout)
        self.log[-1] = "\n".join(map(str, plan["changes"]))
        if planning.returncode == 1:
            assert old and plan["summary"]["refuse"], planning.stderr
            self.must_fail = not any(
                change["action"] == "refuse" and not change.get("stack", "/s").endswith("/s")
                for change in plan["changes"]
            )
            return False
        if any("this fails if" in change.get("why", "") for change in plan["changes"]):
            self.must_fail = False  # an unknown value may replace a protected object
            return False
        applied = self.ctl("apply", f"{self.path}.plan", "--wait", f"--timeout={HANG_S}s")
        assert applied.returncode == 0, "the apply failed"

        def is_empty():  # nested Stacks prune after the outer Stack is ready
            self.log[4:] = [client.call("POST", "/tutti/v1/plan", request).json]
            return not self.log[-1]["changes"]

        wait_for("an empty plan", is_empty, HANG_S, step_s=0.25)
        events = sorted((e for watch in watches for e in watch.take(client)), key=lambda e: e[0])
        self.log.append([(at, action, item["metadata"]["name"]) for at, action, _, item in events])
        check_actions(plan, events)
        check_order(dependencies(old) if old else {}, dependencies(new), events)
        self.action_count += sum(event[1] is not None for event in events)
        return True

    def run_edits(self, client, watches):
        old, new = None, new_stack(self.rng, "s", self.rng.randint(3, 7))
        for left in range(EDITS, -1, -1):
            if self.step(client, watches, old, new):
                old = new
            elif left == 0 and self.must_fail:  # a nested Stack's failure takes until the deadline
                done = self.ctl("apply", "-f", self.path, "--wait", f"--timeout={HANG_S}s")
                assert done.returncode and "timed out" not in done.stderr, "the refusal was wrong"
            new = copy.deepcopy(old)
            for _ in range(self.rng.randint(1, 5)):
                edit(self.rng, new)

    def run(self):
        """Returns a report of the first violation, or None."""
        with self.cluster.client() as client:
            client.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
            watches = [Watch(self.cluster, kind, self.namespace) for kind in KINDS]
            try:
                self.run_edits(client, watches)
            except Exception as error:
                return "\n".join(map(str, [f"{self.namespace}: {error!r}", *self.log]))
            finally:
                for watch in watches:
                    watch.close()
        return None


class StackEditsTest(unittest.TestCase):
    def check_sequences(self, count):
        with Cluster(count=1) as cluster, concurrent.futures.ThreadPoolExecutor(8) as pool:
            sequences = [Sequence(cluster, number) for number in range(count)]
            failures = [report for report in pool.map(Sequence.run, sequences) if report]
        actions = sum(sequence.action_count for sequence in sequences)
        print(f"{count} sequences, {actions} actions, {len(failures)} failures")
        self.assertFalse(len(failures), "\n\n".join(failures))
        self.assertGreater(actions, count)
