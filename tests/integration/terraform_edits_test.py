#!/usr/bin/env python3
"""Tests replacements that a provider requires in a Stack, with published providers.

Usage: terraform_edits_test.py [--seed N] [--long N] [unittest arguments]
"""
import json

from cluster import Settings, run_tests, wait_for
from terraform_edits import GROUP, STACKS, EditsTest, in_modules, stack_resource


class Edits(EditsTest):
    def test_random_edits_match_terraform(self):
        self.compare(4 * Settings.rounds, steps=3)


class Replacements(EditsTest):
    def apply(self, name, resources):
        self.plan(name, resources)
        self.cluster.ctl("apply", f"{self.dir}/{name}.plan")

    def test_a_dependent_that_may_not_be_replaced_prevents_the_replacement(self):
        cases = [("kept", {"protect": True}, "the resource is protected"),
                 ("never", {"replace": "Never"}, "spec.replace is Never")]  # fmt: skip
        for name, options, why in cases:
            keepers = {"network": f"${{{name}net.status.attributes.hex}}"}
            resources = [stack_resource(f"{name}net", "random_id", {"byte_length": 4}),
                         stack_resource(f"{name}db", "random_pet", {"keepers": keepers}, **options)]
            self.apply(name, resources)
            self.wait_stack(name)
            before = self.objects()
            resources[0]["object"]["spec"]["arguments"]["byte_length"] = 5
            stack = {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack",
                     "metadata": {"name": name}, "spec": {"resources": resources}}  # fmt: skip
            plan = self.cluster.call("POST", "/tutti/v1/plan", {"objects": [stack]})
            change = plan["changes"][-1]
            self.assertEqual((change["resource"], change["action"]), (f"{name}db", "refuse"))
            self.assertIn(why, change["why"])
            self.cluster.call("PATCH", f"{STACKS}/{name}", {"spec": {"resources": resources}},
                              headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
            wait_for("the stack fails", lambda name=name, why=why: why in json.dumps(
                self.cluster.call("GET", f"{STACKS}/{name}")["status"]))  # fmt: skip
            self.assertEqual({uid: item["spec"] for uid, item in self.objects().items()},
                             {uid: item["spec"] for uid, item in before.items()})  # fmt: skip

    def test_a_protected_resource_does_not_block_the_rollback(self):
        seed = {"name": "seed", "object": {"apiVersion": "v1", "kind": "ConfigMap",
                                           "immutable": True, "data": {"v": "one"}}}  # fmt: skip
        arguments = {"keepers": {"seed": "${seed.metadata.uid}"}}
        resources = [seed, stack_resource("pinned", "random_pet", arguments, protect=True)]
        self.apply("pinned", resources)
        self.wait_stack("pinned")
        before = self.cluster.call("GET", f"{GROUP}/randompets/pinned")
        seed["object"]["data"]["v"] = "two"
        self.cluster.call("PATCH", f"{STACKS}/pinned", {"spec": {"resources": resources}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("the rollback", lambda: '"RolledBack"' in json.dumps(
            self.cluster.call("GET", f"{STACKS}/pinned")["status"]))  # fmt: skip
        after = self.cluster.call("GET", f"{GROUP}/randompets/pinned")
        self.assertEqual(after["status"]["attributes"], before["status"]["attributes"])
        self.assertEqual(after["spec"], before["spec"])

    def test_a_protected_resource_is_updated_once_its_values_are_known(self):
        seed = {"name": "hours", "object": {"apiVersion": "v1", "kind": "ConfigMap",
                                            "immutable": True, "data": {"v": "1"}}}  # fmt: skip
        resources = [seed, stack_resource("late", "tls_self_signed_cert", {
            "private_key_pem": self.key, "allowed_uses": ["server_auth"],
            "validity_period_hours": 1000,
            "early_renewal_hours": "${size(hours.metadata.uid) + int(hours.data.v)}",
        }, protect=True)]  # fmt: skip
        for value in 1, 2:
            seed["object"]["data"]["v"] = str(value)
            self.apply("late", resources)
            self.wait_stack("late")
            cert = self.cluster.call("GET", f"{GROUP}/tlsselfsignedcerts/late")
            self.assertEqual(cert["status"]["attributes"]["early_renewal_hours"], 36 + value)

    def chain(self, name, paths, length, options=({}, {}, {})):
        """Returns a network, a subnet and a server, each in its module of `paths`."""
        names = [f"{name}{part}" for part in ("net", "subnet", "server")]
        arguments = [{"byte_length": length}] + [
            {"byte_length": 4, "keepers": {"on": f"${{{need}.status.attributes.hex}}"}}
            for need in names[:2]]  # fmt: skip
        return names, in_modules(
            [stack_resource(n, "random_id", a, **o) for n, a, o in zip(names, arguments, options)],
            {n: tuple(name + m for m in path) for n, path in zip(names, paths)})  # fmt: skip

    def test_replacements_cross_modules(self):
        first = [{"replacementPolicy": "CreateFirst"}] * 3
        cases = {"out": (["a", "", ""], [{}] * 3), "in": (["", "a", "ab"], [{}] * 3),
                 "sibling": (["ab", "c", "d"], [{}] * 3), "first": (["a", "b", ""], first)}
        for length in (4, 5):
            before, since, planned = self.objects(), len(self.events), {}
            for name, (paths, options) in cases.items():
                planned.update(self.plan(name, self.chain(name, paths, length, options)[1]))
                self.cluster.ctl("apply", f"{self.dir}/{name}.plan")
            for name in cases:
                self.wait_stack(name)
        actions, (created, deleting, deleted) = self.observed(before, self.objects(), since)
        for name, (paths, _) in cases.items():
            with self.subTest(name):
                net, subnet, server = names = self.chain(name, paths, 5)[0]
                self.assertEqual([(planned[n]["action"], actions[n]) for n in names],
                                 [("replace", "replace")] * 3)  # fmt: skip
                self.assertLess(deleted[server], deleting[subnet])
                self.assertLess(deleted[subnet], deleting[net])
                self.assertEqual(created[net] < deleting[net], name == "first")

    def test_a_module_replaces_a_planned_dependent_although_its_input_stays_the_same(self):
        for version in "ab":  # the ID of a file is the hash of its content
            resources = [
                stack_resource("samefile", "local_file",
                               {"filename": f"{self.dir}/files/same-{version}", "content": "x"},
                               replacementPolicy="CreateFirst"),
                stack_resource("samepet", "random_pet",
                               {"keepers": {"on": "${samefile.status.attributes.id}"}},
                               replacementPolicy="CreateFirst")]  # fmt: skip
            before, since = self.objects(), len(self.events)
            planned = self.plan("same", in_modules(resources, {"samefile": (), "samepet": ("sm",)}))
            self.cluster.ctl("apply", f"{self.dir}/same.plan")
            self.wait_stack("same")
        actions, _ = self.observed(before, self.objects(), since)
        self.assertEqual((planned["samepet"]["action"], actions.get("samepet")),
                         ("replace", "replace"))  # fmt: skip

    def test_a_dependent_in_another_module_prevents_the_replacement(self):
        cases = [("outer", ["a", "", ""], {"protect": True}, "the resource is protected"),
                 ("inner", ["", "a", "bc"], {"protect": True}, "the resource is protected"),
                 ("mixed", ["a", "a", "b"], {"replacementPolicy": "CreateFirst"}, "on neither")]
        for name, paths, options, _ in cases:
            self.apply(name, self.chain(name, paths, 4, [{}, {}, options])[1])
        for name, *_ in cases:
            self.wait_stack(name)
        before = {uid: item["spec"] for uid, item in self.objects().items()}
        for name, paths, options, why in cases:
            spec = {"resources": self.chain(name, paths, 5, [{}, {}, options])[1]}
            plan = self.cluster.call("POST", "/tutti/v1/plan", {"objects": [{
                "apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": name},
                "spec": spec}]})  # fmt: skip
            change = plan["changes"][-1]
            self.assertEqual((change["resource"], change["action"]), (f"{name}server", "refuse"))
            self.assertIn(why, change["why"])
            self.cluster.call("PATCH", f"{STACKS}/{name}", {"spec": spec},
                              headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
            wait_for("the stack fails", lambda name=name, why=why: why in json.dumps(
                self.cluster.call("GET", f"{STACKS}/{name}")["status"]))  # fmt: skip
        self.assertEqual({uid: item["spec"] for uid, item in self.objects().items()}, before)

    def test_a_renewal_in_a_module_replaces_outer_dependents_first(self):
        self.provide("tls", "renewer", checkSeconds=1)
        certificate = stack_resource("expiring", "tls_self_signed_cert", {
            "private_key_pem": self.key, "allowed_uses": ["server_auth"],
            "validity_period_hours": 1, "early_renewal_hours": 0})  # fmt: skip
        certificate["object"]["spec"]["provider"] = "renewer"
        user = stack_resource("user", "random_pet",
                              {"keepers": {"on": "${expiring.status.attributes.id}"}})  # fmt: skip
        paths = {"expiring": ("issuer",), "user": ()}
        self.apply("renewal", in_modules([certificate, user], paths))
        self.wait_stack("renewal")
        since = len(self.events)
        certificate["object"]["spec"]["arguments"]["early_renewal_hours"] = 2
        self.apply("renewal", in_modules([certificate, user], paths))

        def deleted():
            return [item["metadata"]["name"] for _, what, item in
                    sorted(self.events[since:], key=lambda event: event[0])
                    if what == "DELETED" and item["metadata"]["name"] in paths]  # fmt: skip

        wait_for("both are deleted", lambda: set(deleted()) == set(paths))
        self.assertEqual(deleted()[0], "user")
        self.cluster.call("DELETE", f"{STACKS}/renewal", codes=(200, 202))
        wait_for("the stack is deleted", lambda: self.cluster.call(
            "GET", f"{STACKS}/renewal", codes=(200, 404))["kind"] == "Status")  # fmt: skip

    def test_a_saved_plan_holds_every_value_type(self):
        for values in ([1, 0.1, -1e-7, 2**70, True, "\u00e9\n\"", [], {}, {"a": [1.5]}],
                       [1e22, 2, False, [[0]]]):  # fmt: skip
            with open(f"{self.dir}/values.json", "w", encoding="ascii") as file:
                json.dump({"apiVersion": "infra.tutti.dev/v1", "kind": "Stack",
                           "metadata": {"name": "values"},
                           "spec": {"parameters": {"all": values}, "resources": [{
                               "name": "values",
                               "object": {"apiVersion": "v1", "kind": "ConfigMap"}}]}}, file)
            self.cluster.ctl("plan", "-f", file.name, "--out", f"{file.name}.plan", code=2)
            self.cluster.ctl("apply", f"{file.name}.plan")
            stored = self.cluster.call("GET", f"{STACKS}/values")
            self.assertEqual(stored["spec"]["parameters"]["all"], values)

    def test_a_perpetual_diff_stops(self):
        self.provide("tls", "eager", checkSeconds=1)
        resource = stack_resource("owned", "tls_self_signed_cert", {
            "private_key_pem": self.key, "allowed_uses": ["server_auth"],
            "validity_period_hours": 1, "early_renewal_hours": 2})  # fmt: skip
        resource["object"]["spec"]["provider"] = "eager"
        self.apply("renewing", [resource])
        path = f"{GROUP}/tlsselfsignedcerts"
        self.cluster.call("POST", path, {**resource["object"], "metadata": {"name": "alone"}},
                          codes=(201,))  # fmt: skip

        def has_reason(name, reason):
            status = self.cluster.call("GET", f"{path}/{name}", codes=(200, 404)).get("status")
            return f'"reason": "{reason}"' in json.dumps(status)

        for name in ("alone", "owned"):
            wait_for(f"{name} stops", lambda name=name: has_reason(name, "PerpetualDiff"))
        self.objects()
        self.assertEqual([item["metadata"]["name"] for _, what, item in self.events
                          if what == "ADDED"].count("owned"), 4)  # fmt: skip
        self.cluster.call("PATCH", f"{path}/alone",
                          {"spec": {"arguments": {"validity_period_hours": 9}}},
                          headers={"Content-Type": "application/merge-patch+json"})  # fmt: skip
        wait_for("a corrected spec is applied", lambda: has_reason("alone", "Synced"))


if __name__ == "__main__":
    run_tests(__doc__)
