"""Tests the object page, its editor and the Plan page."""
import base64
import json

from browser import BACKSPACE, CTRL, END, ENTER, ESCAPE, MARKUP, TAB
from browser import ConsoleTest, full, main, wait_for

MAPS = "/api/v1/namespaces/default/configmaps"
STACKS = "/apis/infra.tutti.dev/v1/namespaces/default/stacks"
MAP_PAGE = "/objects/core/v1/configmaps/default"
STACK_PAGE = "/objects/infra.tutti.dev/v1/stacks/default"
EDITOR = "document.querySelector('.CodeMirror').CodeMirror"
APPLY = ".page-header button"
STORAGE = "return JSON.stringify([{...localStorage}, {...sessionStorage}])"
POLICIES = """
apiVersion: cost.tutti.dev/v1
kind: PriceBook
metadata: {name: prices}
spec:
  currency: USD
  prices: [{provider: cluster, sku: cpu, unit: CoreHour, price: 0.03},
           {provider: cluster, sku: memory, unit: GiBHour, price: 0.004}]
---
apiVersion: policy.tutti.dev/v1
kind: PlanPolicy
metadata: {name: deletions}
spec:
  action: Warn
  validations: [{expression: plan.summary.delete == 0, message: the plan deletes an object}]
"""
WIDGETS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [size]
            properties:
              size: {type: integer, description: Number of parts.}
              colour: {type: string, enum: [Red, Blue]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: first}
"""


def config_map(name, data, **more):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data,
            **more}  # fmt: skip


def deployment(name, image="web:1", replicas=0):
    labels = {"app": name}
    container = {"name": "web", "image": image, "resources": {"requests": {"cpu": "500m"}}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
            "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {
                "metadata": {"labels": labels}, "spec": {"containers": [container]}}}}  # fmt: skip


def stack(name, *objects):
    resources = [{"name": one["metadata"]["name"], "object": one} for one in objects]
    return {"apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": name},
            "spec": {"resources": resources}}  # fmt: skip


class ObjectTest(ConsoleTest):
    def get(self, path):
        return self.cluster.call("GET", path)

    def patch(self, path, body):
        self.cluster.call("PATCH", path, body, {"Content-Type": "application/merge-patch+json"})

    def apply_stack(self, manifest):
        self.apply(manifest)
        path = f"{STACKS}/{manifest['metadata']['name']}"
        generation = self.get(path)["metadata"]["generation"]
        wait_for("the Stack", lambda: self.get(path).get("status", {})
                 .get("lastReadyGeneration") == generation)  # fmt: skip

    def editor_text(self):
        self.browser.find(".CodeMirror")
        return self.browser.js(f"return {EDITOR}.getValue()")

    def write(self, text):
        """Replaces the text of the editor."""
        self.browser.find(".CodeMirror")
        self.browser.js(f"{EDITOR}.replaceRange(arguments[0], {{line: 0, ch: 0}}, {{line: 1e9}})",
                        text)  # fmt: skip

    def review(self):
        self.browser.click("Review plan")
        self.browser.wait_text("Review plan", "h1")
        self.browser.wait_loaded()

    def apply_plan(self):
        self.browser.activate(self.browser.find(APPLY))
        self.browser.wait_gone("Review plan", "h1")

    def test_review_and_apply_a_plan_by_keyboard(self):
        b = self.browser
        self.apply(POLICIES)
        self.apply_stack(stack("shop", config_map("settings", {"greeting": "hello"}),
                               config_map("legacy", {}), deployment("web"),
                               config_map("schema", {"v": "1"}, immutable=True)))  # fmt: skip
        b.go(f"{STACK_PAGE}/shop/yaml")
        b.tab_to("Manifest")
        b.press(CTRL + "a", BACKSPACE)
        b.type(json.dumps(stack(
            "shop", config_map("settings", {"greeting": MARKUP}), deployment("web", "web:2", 3),
            config_map("schema", {"v": "2"}, immutable=True), config_map("flags", {"a": "on"}))))
        b.wait_text("Draft")  # already shown for the emptied editor
        b.wait("the draft has the new text", lambda: "web:2" in b.js(STORAGE))
        b.press(ESCAPE, TAB)
        self.assertFalse(b.js(f"return {EDITOR}.hasFocus()"))
        b.activate("Review plan")
        b.wait_text("forces replacement")
        self.assertEqual(b.text(".plan-action").split(),
                         ["Destroy", "Replace", "Change", "Change", "Change", "Add"])  # fmt: skip
        for text in ("the plan deletes an object", "+32.85 USD", "web:1 → web:2"):
            self.assertIn(text, b.text())
        b.check_page("plan")

        self.patch(f"{MAPS}/settings", {"metadata": {"labels": {"unrelated": "yes"}}})
        self.cluster.call("POST", MAPS, config_map("flags", {}), codes=(201,))
        b.activate(b.find(APPLY))
        b.wait_text("The plan has changed since you reviewed it")
        b.wait_text("already exists and belongs to no stack")
        self.assertEqual(self.get(f"{STACKS}/shop")["metadata"]["generation"], 1)

        self.cluster.call("DELETE", f"{MAPS}/flags")
        b.activate("Back")
        b.activate("Review plan")
        b.wait_text("forces replacement")
        self.apply_plan()
        wait_for("the change", lambda: self.get(f"{MAPS}/settings")["data"]["greeting"] == MARKUP)
        self.assertNotIn("stacks/shop", b.js(STORAGE))
        self.assertTrue(self.get(f"{STACKS}/shop")["metadata"]["finalizers"])

    def test_an_edit_survives_updates_and_keeps_the_changes_of_others(self):
        b = self.browser
        self.cluster.call("POST", MAPS, config_map("busy", {"a": "one", "b": "x", "c": "x"}),
                          codes=(201,))  # fmt: skip
        b.go(f"{MAP_PAGE}/busy/yaml")
        text = self.editor_text()
        self.write(text + "  d: [\n")
        b.click("Review plan")
        b.find(".code-problem")
        self.write(text.replace("a: one", "a: two").replace("  b: x\n", ""))
        self.assertEqual(b.count(".code-problem, [role=alert]"), 0)
        self.patch(f"{MAPS}/busy", {"data": {"c": "theirs"}})
        b.wait_text("has changed since your edit began")
        b.open(b.path())
        self.assertIn("a: two", self.editor_text())
        b.check_page("yaml")
        self.review()
        self.assertEqual(b.text(".plan-fields dt").split(), ["data[a]", "data[b]"])
        self.apply_plan()
        self.assertEqual(self.get(f"{MAPS}/busy")["data"], {"a": "two", "c": "theirs"})

    def test_yaml_reproduces_every_string(self):
        texts = ["", " a", "a ", "yes", "No", "~", "null", "1e3", "0644", "1_000", "12:30", "a: b",
                 "a #b", "- a", "a:", "*a", "&a", "!a", "|", "a\n", "a\nb", "a\n\n", " a\nb",
                 "a \nb", "a\r\nb", "a\n\n  b\n", "a\n---\nb", "\u2028", "\x85", "\x7f", "é😀",
                 "a\n\tb", "2027-01-01", "<<", "=", ".inf", "${a.b}", "a\\b\"'",
                 MARKUP]  # fmt: skip
        data = {f"k{i}": text for i, text in enumerate(texts)} | {"y": "1", "010": "2", "1": "3"}
        self.cluster.call("POST", MAPS, config_map("strings", data), codes=(201,))
        self.browser.go(f"{MAP_PAGE}/strings/yaml")
        self.write(self.editor_text() + "# a comment\n")
        self.review()
        self.browser.wait_text("No changes")

    def test_secret_values_are_fetched_on_a_click_and_never_stored(self):
        b = self.browser
        self.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"},
                    "stringData": {"password": "hunter2"}})  # fmt: skip
        b.go("/objects/core/v1/secrets/default/db/overview")
        self.assertNotIn("hunter2", b.text())
        b.click("Reveal values")
        b.wait_text("hunter2")
        b.click("YAML")
        b.click("Reveal YAML")
        old, new = (base64.b64encode(text).decode() for text in (b"hunter2", b"changed"))
        self.write(self.editor_text().replace(old, new))
        self.review()
        self.assertIn("(sensitive value)", b.text())
        for value in (old, new, "hunter2"):
            self.assertNotIn(value, b.js(STORAGE) + b.text())
        b.click("Back")
        self.assertIn(new, self.editor_text())

    @full
    def test_rollback_is_a_plan_and_deletion_names_what_goes(self):
        b = self.browser
        for colour in ("red", "blue"):
            self.apply_stack(stack("paint", config_map("can", {"colour": colour})))
        b.go(f"{STACK_PAGE}/paint/history")
        b.wait_text("colour: blue", ".diff .is-removed")
        self.assertEqual(b.text(".diff .is-added").split(), ["+", "colour:", "red"])
        b.wait_text("admin", "table[aria-label=Changes]")
        b.check_page("history")
        b.click("Plan rollback")
        b.wait_text("blue → red")
        self.apply_plan()
        wait_for("the rollback", lambda: self.get(f"{MAPS}/can")["data"]["colour"] == "red")
        b.click("Delete")
        b.wait_text("can", "dialog table")
        b.fill("Type paint to confirm", "paint")
        b.check_page("delete")
        b.press(ENTER)
        wait_for("the deletion", lambda: "can" not in self.cluster.ctl("get", "configmaps"))

    @full
    def test_a_manifest_and_the_form_create_custom_objects(self):
        b = self.browser
        b.go("/plan")
        self.write(WIDGETS)
        self.review()
        self.apply_plan()
        b.wait_text("first", "h1")
        b.open("/plan?kind=example.com/v1/widgets&view=form")
        b.fill("name", "second")
        b.fill("size", "7")
        b.tab_to("New field of spec")
        b.press(END, TAB, ENTER)
        b.wait_text("Blue")
        b.check_page("form")
        self.review()
        self.apply_plan()
        created = self.get("/apis/example.com/v1/namespaces/default/widgets/second")
        self.assertEqual(created["spec"], {"size": 7, "colour": "Red"})

    @full
    def test_a_workload_has_details_events_and_revisions(self):
        b = self.browser
        page = "/objects/apps/v1/deployments/default/api"
        for image in ("api:1", "api:2"):
            manifest = deployment("api", image, 2)
            manifest["metadata"] |= {"annotations": {"note": MARKUP}, "labels": {"team": "shop"}}
            self.apply(manifest)
            b.go(f"{page}/history")
            b.wait_text(image[-1], "table[aria-label=Revisions] td:first-child")
        b.click("Plan rollback")
        b.wait_text("api:2 → api:1")
        self.assertEqual(b.count(".plan-fields > div"), 1)
        b.go(f"{page}/overview")
        b.wait_text("ReplicaSet", "table[aria-label='Related objects']")
        b.check_page("object")
        b.click("Events")
        b.wait_text("ScalingReplicaSet")
        b.check_page("events")
        b.click("Delete")
        b.wait_text("Pod", "dialog table")
        b.press(ESCAPE)
        b.go(f"{page}/yaml?view=form")
        b.check_page("form-deployment")

    @full
    def test_a_plan_of_a_thousand_resources_starts_with_the_deletion(self):
        self.apply_stack(stack("large", config_map("only", {})))
        self.browser.go("/plan")
        self.write(json.dumps(stack("large", *(config_map(f"m{i}", {}) for i in range(1000)))))
        self.review()
        self.assertEqual(self.browser.text(".plan-action").split()[0], "Destroy")
        self.browser.fill("Filter", "m999")
        self.browser.wait("one change", lambda: self.browser.count(".plan-change") == 1)

    @full
    def test_a_viewer_of_one_namespace_can_read_but_not_change(self):
        b = self.browser
        self.apply(config_map("shown", {"a": MARKUP}))
        self.add_user("vera", "view", "default")
        self.sign_in("vera")
        b.go(f"{MAP_PAGE}/shown/overview")
        for name, verb in (("Delete", "delete"), ("Edit", "update")):
            b.wait_js("return arguments[0].dataset.reason?.includes(arguments[1])",
                      b.control(name), f"permission to {verb} configmaps")  # fmt: skip
        b.check_page("viewer")
        b.click("YAML")
        self.editor_text()
        self.assertTrue(b.js(f"return {EDITOR}.getOption('readOnly')"))
        b.go("/objects/core/v1/configmaps/kube-system/other")
        b.wait_text("You do not have permission")
        b.go("/plan")
        self.write(json.dumps(config_map("mine", {})))
        self.review()
        self.assertIn("you need permission to create configmaps", b.text())

    def test_the_parser_rejects_bad_manifests(self):
        bomb = "a0: &a0 x\n" + "".join(f"a{i + 1}: &a{i + 1} [*a{i}, *a{i}]\n" for i in range(40))
        for text, message in (("a: 1\n---\nb: yes\n", "line 3: "), ("---\n" * 1001, "at most 1000"),
                              (bomb, "line ")):  # fmt: skip
            status = self.cluster.call("POST", "/tutti/v1/manifests/parse", text,
                                       {"Content-Type": "application/yaml"}, codes=(400, 413))
            self.assertIn(message, status["message"])


if __name__ == "__main__":
    main(__doc__)
