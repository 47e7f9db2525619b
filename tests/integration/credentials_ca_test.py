#!/usr/bin/env python3
"""Changes of a CredentialSource's CA."""
import subprocess
import tempfile

from cluster import Cluster, run_tests, wait_for
from credentials_test import Base


class CaBase(Base):
    """Provides two roots with the same subject, a renewal and two intermediates of "old"."""

    @classmethod
    def setUpClass(cls):
        cls.work = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.cluster = cls.enterClassContext(Cluster(1))
        root, child = "-subj /CN=root", "-newkey ed25519 -subj /CN=child -CA old -CAkey old.key"
        for name, options in {"old": f"{root} -newkey ed25519", "new": f"{root} -newkey ed25519",
                              "renewed": f"{root} -key old.key", "a": child, "b": child}.items():
            cls.execute(f"openssl req -x509 -nodes {options} -keyout {name}.key -out {name}")

    @classmethod
    def execute(cls, command, text=""):
        return subprocess.check_output(command.split(), input=text, cwd=cls.work, text=True)

    def bundle(self, names):
        return {"tls.crt": self.execute(f"cat {names}"),
                "tls.key": self.execute(f"cat {names.split()[0]}.key")}  # fmt: skip

    def start(self, names, **spec):
        self.source(self.bundle(names), pki={}, **spec)
        self.addCleanup(self.delete, "credentialsources", self.ns)
        self.wait_reason("credentialsources", self.ns, "Checked")
        return [self.claim(name, dnsNames=[f"{name}.{self.ns}.svc"]) for name in ("db", "peer")]

    def replace(self, names):
        self.patch("secrets", "issuer", {"stringData": self.bundle(names)})

    def confirm(self, fingerprint):
        self.patch("credentialsources", self.ns,
                   {"metadata": {"annotations": {"secrets.tutti.dev/accept-ca": fingerprint}}})

    def wait_held(self):
        return self.wait_reason("credentialsources", self.ns, "CAChangeHeld")

    def wait_bundle(self, names, *claims):
        """Waits until `claims` have the bundle, and verifies TLS in both directions."""
        pem = self.bundle(names)["tls.crt"]
        wait_for("the rotation", lambda: all(self.secret(name)["ca.crt"] == pem for name in claims))
        for verifier, peer in (("db", "peer"), ("peer", "db")):
            self.execute("tee trusted", self.secret(verifier)["ca.crt"])
            self.execute("tee chain", self.secret(peer)["tls.crt"])
            self.execute("openssl verify -CAfile trusted -untrusted chain chain")


class Authorities(CaBase):
    def test_replacement_is_held_until_it_is_corrected_or_confirmed(self):
        before = self.start("old")
        self.confirm("another")
        self.delete("secrets", "issuer")
        self.create("secrets", "issuer", stringData=self.bundle("new"))
        self.rotate(1)
        wait_for("the attempt", lambda: self.secret("db") != before[0]
                 or "not accepted" in str(self.get("credentialclaims", "db")))  # fmt: skip
        self.wait_bundle("old")
        self.assertIn("2 claim(s)", self.wait_held())
        self.replace("old new")
        self.wait_bundle("old new", "db")
        self.replace("new old")  # the peer does not trust the new CA yet
        self.assertIn("1 claim(s)", self.wait_held())
        self.assertEqual(self.secret("peer"), before[1])
        self.confirm(self.wait_held().rpartition("=")[2])
        self.wait_bundle("new old", "db", "peer")

    def test_short_lease_of_a_claim_does_not_shorten_the_hold(self):
        self.start("old", ttl="24h")
        claim = self.get("credentialclaims", "db")
        spec = {key: claim["spec"][key] for key in ("sourceName", "dnsNames")}
        owner = {"apiVersion": claim["apiVersion"], "kind": claim["kind"], "name": "db",
                 "uid": claim["metadata"]["uid"], "controller": True}  # fmt: skip
        self.create("credentialleases", "short", spec={**spec, "ttl": "1h"})
        self.patch("credentialleases", "short", {"metadata": {"ownerReferences": [owner]}})
        wait_for("the claim uses the lease",
                 lambda: self.get("credentialclaims", "db")["status"]["leaseName"] == "short")
        self.replace("new")
        until = self.wait_held().partition("until ")[2]
        self.assertGreater(until, self.get("credentialleases", "short")["status"]["expireTime"])

    def test_renewed_root_and_new_intermediate_are_accepted(self):
        _, peer = self.start("old")
        for step, names in enumerate(("renewed", "a old", "b old")):
            self.replace(names)
            self.rotate(step)
            self.wait_bundle(names, "db")
        self.assertEqual(self.secret("peer"), peer)


if __name__ == "__main__":
    run_tests(__doc__)
