#!/usr/bin/env python3
"""Tests the restart of annotated workloads when their Secrets or ConfigMaps change."""
import hashlib

from cluster import Cluster, run_tests, wait_for
from credentials_test import Base


class RestartOnChange(Base):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))

    def test_annotated_workload_restarts_when_data_changes(self):
        key = "secrets.tutti.dev/checksum"
        self.create("secrets", "token", stringData={"a": "1"})
        self.create("configmaps", "settings", data={"a": "1"})
        uses = [{"secretRef": {"name": "token"}}, {"configMapRef": {"name": "settings"}}]
        opt_in = {"secrets.tutti.dev/restart-on-change": "true"}
        self.workload("plain", uses)
        self.workload("web", uses, annotations=opt_in)
        self.workload("set", uses, "statefulsets", opt_in)
        wait_for("the checksums", lambda: all(key in found["metadata"]["annotations"] for found in (
            self.get("deployments", "web"), self.get("statefulsets", "set"))))

        def generations():
            return [self.get(*which)["metadata"]["generation"] for which in (
                ("deployments", "plain"), ("deployments", "web"), ("statefulsets", "set"))]

        self.assertEqual(generations(), [1, 1, 1])
        self.patch("secrets", "token", {"stringData": {"a": "2"}})
        wait_for("a restart", lambda: generations() == [1, 2, 2])
        self.patch("secrets", "token", {"metadata": {"labels": {"a": "b"}}})
        self.patch("secrets", "token", {"stringData": {".vault-versions": "{}"}})
        self.patch("secrets", "token", {"data": {"a": None}})  # as after vault kv delete
        self.workload("next", [], annotations=opt_in)
        wait_for("a pass",
                 lambda: key in self.get("deployments", "next")["metadata"]["annotations"])
        self.patch("secrets", "token", {"stringData": {"a": "2"}})
        self.delete("configmaps", "settings")
        self.workload("later", [], annotations=opt_in)  # its checksum proves a later pass
        wait_for("a pass",
                 lambda: key in self.get("deployments", "later")["metadata"]["annotations"])
        self.assertEqual(generations(), [1, 2, 2])
        self.create("configmaps", "settings", data={"a": "2"})
        wait_for("a restart", lambda: generations() == [1, 3, 3])

    def test_checksum_does_not_confirm_a_guess_of_a_secret(self):
        def extend(digest, text):
            return hashlib.sha256(digest + text).digest()

        def checksum(start, value):
            """Computes the checksum of the data {a: "1"} from what a viewer can know."""
            zero = bytes(32)
            entry = extend(extend(zero, b"a"), value)
            return extend(zero, extend(extend(start, entry), zero))[:8].hex()

        def recorded(name, kind):
            opt_in = {"secrets.tutti.dev/restart-on-change": "true"}
            self.workload(name, [{kind: {"name": name}}], annotations=opt_in)
            return wait_for("the checksum", lambda: self.get("deployments", name)["metadata"][
                "annotations"].get("secrets.tutti.dev/checksum"))[16:]  # fmt: skip

        self.create("configmaps", "public", data={"a": "1"})
        self.assertEqual(recorded("public", "configMapRef"), checksum(bytes(32), b"1"))
        self.create("secrets", "weak", stringData={"a": "1"})
        uid = self.get("secrets", "weak")["metadata"]["uid"].encode()
        self.assertNotEqual(recorded("weak", "secretRef"),
                            checksum(extend(bytes(32), uid), b"MQ=="))  # fmt: skip


if __name__ == "__main__":
    run_tests(__doc__)
