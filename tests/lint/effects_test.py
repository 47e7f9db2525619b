#!/usr/bin/env python3
"""Tests that effects.py reports the fields without effect, and no others."""
import json
import os
import shutil
import tempfile
import unittest

import effects

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..")


class EffectsTest(unittest.TestCase):
    """Runs the check on a copy of the real sources with one modification."""

    def setUp(self):
        self.root = tempfile.mkdtemp(prefix="tutti-effects-")
        self.addCleanup(shutil.rmtree, self.root)
        for folder in ("api", "agent", "model", "reconciler"):
            shutil.copytree(f"{ROOT}/{folder}", f"{self.root}/{folder}")
        for page in (effects.PAGE, effects.KINDS_PAGE):
            os.makedirs(os.path.dirname(f"{self.root}/{page}"), exist_ok=True)
            shutil.copy(f"{ROOT}/{page}", f"{self.root}/{page}")
        self.before = effects.Effects(self.root).all()

    def found(self):
        """Returns the findings that the modification introduced."""
        return [line for line in effects.Effects(self.root).all() if line not in self.before]

    def change(self, path, old, new):
        with open(f"{self.root}/{path}", encoding="utf-8") as handle:
            text = handle.read()
        self.assertIn(old, text)
        with open(f"{self.root}/{path}", "w", encoding="utf-8") as handle:
            handle.write(text.replace(old, new))

    def test_reports_unread_field(self):
        with open(f"{self.root}/model/kinds/core/pod.json", encoding="utf-8") as handle:
            schema = json.load(handle)
        fields = schema["types"]["io.k8s.api.core.v1.SecurityContext"]["fields"]
        fields["neverSeen"] = {"type": "bool"}
        with open(f"{self.root}/model/kinds/core/pod.json", "w", encoding="utf-8") as handle:
            json.dump(schema, handle)
        expected = ["PodSpec.containers.securityContext.neverSeen: nothing reads it"]
        self.assertEqual(self.found(), expected)

    def test_reports_missing_warning(self):
        row = '{"schedulingGates", NULL, TT_WARN_NO_EFFECT},'
        self.change("model/object/warnings.c", row, "")
        expected = ["PodSpec.schedulingGates: nothing reads it",
                  f"schedulingGates: {effects.PAGE} names it"]  # fmt: skip
        self.assertEqual(self.found(), expected)

    def test_reports_outdated_guide(self):
        self.change(effects.PAGE, "`schedulingGates`", "`hostAliases`")
        expected = [f"PodSpec.schedulingGates: {effects.PAGE} does not name it",
                  f"hostAliases: {effects.PAGE} names it"]  # fmt: skip
        self.assertEqual(self.found(), expected)

    def test_reports_warning_for_supported_field(self):
        self.change("agent/pod/guards.c", '"runAsNonRoot"', '"runAsNonRoot.resourceClaims"')
        self.assertEqual(self.found(), ["PodSpec.resourceClaims: something reads it"])

    def test_reports_field_that_is_no_longer_read(self):
        self.change("agent/pod/guards.c", '"runAsNonRoot"', '"runAsUser"')
        expected = [f"PodSpec.{where}securityContext.runAsNonRoot: nothing reads it"
                  for where in ("containers.", "")]  # fmt: skip
        self.assertEqual(self.found(), expected)


if __name__ == "__main__":
    unittest.main()
