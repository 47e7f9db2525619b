"""Fetches manifests from real Git servers over HTTP, HTTPS and SSH, including hostile ones.

tests/support/git_fetch.c runs the fetcher in a sandbox, without a cluster.
"""
import contextlib
import glob
import hashlib
import hashlib
import json
import os
import pwd
import random
import shutil
import socket
import subprocess
import tempfile
import threading
import unittest
import zlib

from cluster import HANG_S, programs, run_tests
from git_server import GitServer

PASSWORD = "s3cret \"pass\\word\" #;$(x)"
MIB = 1 << 20
SSHD = shutil.which("sshd", path="/usr/sbin")


def manifest(name):
    return f"apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\n"


def noise(size, seed=0):
    return random.Random(seed).randbytes(size)


def read(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


class Case(unittest.TestCase):
    tls = False

    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-git-"))
        self.server = self.enterContext(GitServer(f"{self.dir}/remote", tls=self.tls))
        self.repository = self.server.create("shop")
        self.first = self.repository.commit({"deploy/a.yaml": manifest("a")}, "Add a\n\nDetails")
        self.fetcher = None
        self.addCleanup(self.stop)

    def start(self, egress=None, download_size_max=0, cache_size_max=0):
        """Starts the fetcher in an environment whose Git settings it must ignore."""
        self.stop()
        self.fetcher = subprocess.Popen(
            [f"{programs()}/tests/git_fetch", f"{self.dir}/cache", egress or self.server.egress,
             str(download_size_max), str(cache_size_max)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            env={**os.environ, "GIT_SSL_NO_VERIFY": "1", "ALL_PROXY": "http://127.0.0.1:1",
                 "GIT_SSH_COMMAND": "false"})  # fmt: skip

    def stop(self):
        """Stops the fetcher, which first finishes its work on the cache."""
        fetcher, self.fetcher = self.fetcher, None
        if fetcher:
            fetcher.communicate(timeout=HANG_S)
            self.assertEqual(fetcher.returncode, 0)

    def fetch(self, code="TT_OK", message="", **request):
        if not self.fetcher:
            self.start()
        request = {"key": "uid", "url": self.repository.url, "path": "deploy",
                   "timeout_ms": 1000 * HANG_S, **request}  # fmt: skip
        print(json.dumps(request), file=self.fetcher.stdin, flush=True)
        outcome = json.loads(self.fetcher.stdout.readline())
        self.assertEqual(outcome["code"], code, outcome["message"])
        self.assertIn(message, outcome["message"])
        return outcome

    def names(self, **request):
        outcome = self.fetch(**request)
        self.assertEqual(outcome["problems"], [])
        return [json.loads(text)["metadata"]["name"] for _, _, text in outcome["objects"]]

    def assert_problems(self, expected, **request):
        """Checks the file and part of the message of every problem."""
        problems = self.fetch(**request)["problems"]
        self.assertEqual([file for file, _, _ in problems], list(expected), problems)
        for file, _, message in problems:
            self.assertIn(expected[file], message)

    def caches(self):
        self.stop()
        return glob.glob(f"{self.dir}/cache/*")


class Refs(Case):
    def test_reports_the_cpu_time_of_git(self):
        self.repository.commit({"zeros.bin": bytes(32 * MIB)}, "Add a file that takes time to hash")
        self.assertGreater(self.fetch()["cpu_us"], 20_000)

    def test_follows_a_branch_and_downloads_only_changes(self):
        second = self.repository.commit({"image.png": noise(MIB // 4)}, "Add \x1b[1m" + "é" * 300)
        outcome = self.fetch(branch="main", ancestor=self.first)
        self.assertEqual((outcome["commit"], outcome["rewritten"]), (second, False))
        self.assertEqual(outcome["author"], "Ada Author <ada@example.com>")
        self.assertEqual(outcome["subject"], "Add ?[1m" + "é" * 96)
        self.assertEqual(str(outcome["time"]), self.repository.git("log", "-1", "--format=%ct"))
        self.assertEqual(outcome["objects"][0][:2], ["deploy/a.yaml", 1])

        self.server.requests.clear()
        self.assertTrue(self.fetch(branch="main", known=second)["unchanged"])
        self.assertFalse([body for _, _, body in self.server.requests if b"want " in body])

        self.repository.git("update-ref", "refs/heads/old/refs/heads/main", second)
        self.repository.commit({"deploy/b.yml": manifest("b")})
        self.server.sent_size = 0
        self.assertEqual(self.names(branch="main", known=second), ["a", "b"])
        self.assertLess(self.server.sent_size, 8192)

    def test_fetches_tags_and_commits(self):
        self.repository.git("tag", "--annotate", "--message=Release", "main", self.first)
        self.repository.git("tag", "tree", f"{self.first}^{{tree}}")
        second = self.repository.commit({"deploy/a.yaml": manifest("b")})
        self.assertEqual(self.names(commit=self.first), ["a"])
        self.assertEqual(self.fetch(tag="main")["commit"], self.first)
        self.assertTrue(self.fetch(tag="main", known=self.first)["unchanged"])
        self.assertTrue(self.fetch(known=second)["unchanged"])
        self.assertTrue(self.fetch(commit=self.first, known=self.first)["unchanged"])
        self.fetch("TT_ENOTFOUND", "is not a commit", tag="tree")
        self.fetch("TT_ENOTFOUND", "commit does not exist", commit="1" * 40)
        self.fetch("TT_ENOTFOUND", "refs/heads/gone: the branch or tag does not exist",
                   branch="gone", known=second)  # fmt: skip
        self.fetch("TT_ENOTFOUND", "repository does not exist",
                   url=f"{self.server.url}/certificates.git")  # fmt: skip

    def test_a_missing_ref_is_not_an_abbreviation_of_another(self):
        for name in ("heads/refs/tags/v1", "tags/refs/heads/release", "tags/HEAD"):
            self.repository.git("update-ref", f"refs/{name}", self.first)
        self.repository.git("symbolic-ref", "HEAD", "refs/heads/unborn")
        for ref in ({"tag": "v1"}, {"branch": "release"}, {}):
            for known in ("", self.first):
                self.fetch("TT_ENOTFOUND", "the branch or tag does not exist", known=known, **ref)

    def test_detects_a_force_push(self):
        for name in "bc":
            last = self.repository.commit({"deploy/a.yaml": manifest(name)})
        self.assertFalse(self.fetch(ancestor=self.first)["rewritten"])
        self.repository.git("update-ref", "refs/heads/main", self.first)
        outcome = self.fetch(known=last, ancestor=last)
        self.assertEqual((outcome["commit"], outcome["rewritten"]), (self.first, True))
        self.assertEqual(len(outcome["objects"]), 1)


class Hostile(Case):
    def test_links_submodules_and_attributes_have_no_effect(self):
        self.repository.commit({
            ".gitattributes": "* filter=lfs export-ignore working-tree-encoding=UTF-16\n",
            ".gitmodules": '[submodule "m"]\npath = links/m\nurl = ext::false\n',
            "deploy/.hidden/b.yaml": "{", "deploy/README.md": "{", "deployed/c.yaml": "{",
            "deploy/sub/d.json": ("100755", '{"apiVersion": "v1", "kind": "ConfigMap",\n'
                                            '\t"metadata": {"name": "d"}}'),
            ":(glob)*/e.yaml": manifest("e"),
            "alias": ("120000", "deploy"), "links/key.yaml": ("120000", "/etc/passwd"),
            "links/m": ("160000", self.first), "links/overlay/kustomization.yaml": "resources: []",
            "docs/README.md": "text"})  # fmt: skip
        self.assertEqual(self.names(path="./deploy/"), ["a", "d"])
        self.assertEqual(self.names(path=":(glob)*"), ["e"])
        self.assert_problems({"links/key.yaml": "symbolic links", "links/m": "submodules",
                              "links/overlay/kustomization.yaml": "Kustomize"}, path="links")
        self.assert_problems({"alias": "no such directory"}, path="alias")
        self.assert_problems({"docs": "no manifests"}, path="docs")

    def test_stops_a_git_bomb(self):
        """Ten levels of ten entries expand to 10^10 directories."""
        git = self.repository.git
        tree = git("mktree")
        for _ in range(10):
            entries = "".join(f"040000 tree {tree}\t{'d' * 40}{i}\n" for i in range(10))
            tree = git("mktree", stdin=entries.encode())
        git("update-ref", "refs/heads/main", git("commit-tree", "-m", "Bomb", tree))
        self.assert_problems({".": "more than 20000 entries"}, path="")

    def test_bounds_files_and_downloads(self):
        self.start(download_size_max=MIB // 8)
        huge = noise(MIB // 4) + bytes(8 * MIB)
        comment = "#".ljust(MIB, "x")
        self.repository.commit({"other/huge.yaml": huge,
                                **{f"many/{i}.yaml": comment for i in range(24)}})  # fmt: skip
        self.assertEqual(self.names(), ["a"])
        self.assert_problems({"other/huge.yaml": "larger than 8 MiB"}, path="other")
        self.assert_problems({"many": "more than 16 MiB"}, path="many")
        self.repository.git("config", "uploadpack.allowFilter", "false")
        self.fetch("TT_ETOOLARGE", "download limit", key="other")
        self.assertEqual(len(self.caches()), 1)

    def test_bounds_memory(self):
        def announce_a_huge_pack(handler):
            body = self.server.requests[-1][2]
            if b"want " in body:
                header = b"PACK" + (2).to_bytes(4, "big") + (30_000_000).to_bytes(4, "big")
                handler.respond(200, body=b"000dpackfile\n0011\1" + header + b"0000")
            else:
                handler.run_backend(body)

        self.server.intercept = announce_a_huge_pack
        self.fetch("TT_ETOOLARGE", "memory")

    def test_git_runs_at_a_lower_priority(self):
        priorities = []

        def observe(handler):
            for path in glob.glob("/proc/[0-9]*/cmdline"):
                with contextlib.suppress(OSError):  # the process has exited
                    if self.repository.url in read(path):
                        priorities.append(os.getpriority(os.PRIO_PROCESS, int(path.split("/")[2])))
            handler.respond(404)

        self.server.intercept = observe
        self.fetch("TT_ENOTFOUND")
        self.assertEqual(max(priorities), min(os.nice(0) + 5, 19))

    def test_a_missing_object_starts_no_further_download(self):
        bases = []

        def send_a_delta_without_its_base(handler):
            body = self.server.requests[-1][2]
            if b"want " not in body or len(bases) == 3:
                handler.run_backend(body)
                return
            bases.append(noise(20, len(bases)))
            pack = b"PACK\0\0\0\2\0\0\0\1\x74" + bases[-1] + zlib.compress(b"\1\1\1a")
            pack += hashlib.sha1(pack).digest()
            handler.respond(200, body=b"000dpackfile\n%04x\1%s0000" % (len(pack) + 5, pack))

        self.server.intercept = send_a_delta_without_its_base
        self.fetch("TT_EUNAVAILABLE")
        self.assertEqual(len(bases), 1)

    def test_packfile_uris_are_not_downloaded(self):
        def refer_to_another_pack(handler):
            body = self.server.requests[-1][2]
            if b"want " not in body:
                handler.run_backend(body)
                return
            uri = f"{'0' * 40} {self.repository.url}/other.pack\n".encode()
            pack = b"PACK\0\0\0\2\0\0\0\0"
            pack += hashlib.sha1(pack).digest()
            uris = b"0012packfile-uris\n%04x%s0001" % (len(uri) + 4, uri)
            handler.respond(200, body=uris + b"000dpackfile\n%04x\1%s0000" % (len(pack) + 5, pack))

        self.server.intercept = refer_to_another_pack
        self.fetch("TT_EPROTO", "other URLs")
        self.assertEqual([one for one in self.server.requests if "other.pack" in one[0]], [])

    def test_applies_the_egress_policy(self):
        self.start(f"{self.server.egress},169.254.169.254,2852039166,ssh://169.254.169.254")
        self.fetch("TT_EFORBIDDEN", "add http://127.0.0.1:1 to", url="http://127.0.0.1:1/a")
        self.fetch("TT_EFORBIDDEN", "add ssh://2852039166 to", url="git@2852039166:a")
        for url in ("https://169.254.169.254/a", "https://2852039166/a", "git@169.254.169.254:a"):
            self.fetch("TT_EFORBIDDEN", "metadata", url=url, identity="x", known_hosts="x")
        self.fetch("TT_EINVALID", url=f"file://{self.repository.path}")
        self.fetch("TT_EINVALID", branch="--upload-pack=id")
        self.fetch("TT_EINVALID", path="../deploy")
        self.fetch("TT_EINVALID", bearerToken="x\n[core]\nsshCommand = id")
        self.assertEqual(self.server.requests, [])

    def test_can_be_cancelled_while_it_waits_for_a_permit(self):
        self.assertNotIn("objects", self.fetch("TT_ETIMEOUT", "cancelled", cancel_at_permit=True))
        self.assertEqual(self.names(), ["a"])

    def test_times_out_and_can_be_cancelled(self):
        for turns in (0, 2, 4):
            self.fetch("TT_ETIMEOUT", "cancelled", cancel_after_turns=turns)
        self.server.intercept = lambda handler: handler.rfile.read()
        self.fetch("TT_ETIMEOUT", "timed out", timeout_ms=300)
        self.server.intercept = None
        self.assertEqual(self.names(), ["a"])


class Cache(Case):
    def test_is_separate_bounded_and_removable(self):
        self.start(cache_size_max=150 << 10)  # room for two repositories
        for key in "abc":
            self.fetch(key=key)
        self.assertEqual(len(self.caches()), 2)
        for key in "abc":
            self.fetch(key=key, remove=True)
        self.assertEqual(self.caches(), [])

    def test_evicts_the_least_recently_used_repository_after_a_restart(self):
        for key in "aba":
            self.fetch(key=key)
        self.start(cache_size_max=150 << 10)
        self.fetch(key="c")
        self.assertEqual(sorted(self.caches()), sorted(map(self.cache_of, "ac")))

    def test_does_not_inspect_other_repositories_for_each_fetch(self):
        for key in "abc":
            self.fetch(key=key)
        os.unlink(self.cache_of("a") + "/url")  # a scan would remove this repository
        self.fetch(key="d")
        self.assertEqual(len(self.caches()), 4)

    def test_a_namespace_beyond_its_share_evicts_its_own_caches(self):
        self.fetch(key="shop/a")
        (victim,) = self.caches()
        self.start(cache_size_max=220 << 10)  # room for three repositories
        for key in "abcde":
            self.fetch(key=f"tenant/{key}")
        self.assertEqual(len(self.caches()), 3)
        self.assertIn(victim, self.caches())

    def cache_of(self, key):
        return f"{self.dir}/cache/{hashlib.sha256(key.encode()).hexdigest()}"

    def test_recovers_from_a_crash_and_forgets_another_url(self):
        self.fetch()
        (cache,) = self.caches()
        os.rename(f"{cache}/url", f"{cache}/shallow.lock")
        self.assertEqual(self.names(), ["a"])
        other = self.server.create("other")
        other.commit({"b.yaml": manifest("b")})
        self.fetch("TT_ENOTFOUND", url=other.url, commit=self.first)


class Https(Case):
    tls = True

    def test_verifies_the_server_and_authenticates(self):
        self.start(f"localhost:{self.server.server_port}")
        self.repository.url = self.repository.url.replace("127.0.0.1", "localhost")
        self.fetch("TT_ETLS", "ca.crt", password=PASSWORD)
        self.assertEqual(self.server.requests, [])
        self.server.authorization = "Bearer token"
        self.fetch("TT_EUNAUTHORIZED", ca=self.server.ca, bearerToken="wrong")
        self.assertEqual(self.names(ca=self.server.ca, bearerToken="token\n"), ["a"])
        self.fetch("TT_EUNAUTHORIZED", ca=self.server.ca, commit=self.first, key="other")


class Credentials(Case):
    def test_basic_authentication(self):
        with GitServer(self.server.directory, password=PASSWORD) as private:
            self.start(private.egress)
            self.assertEqual(self.names(url=f"{private.url}/shop.git", password=PASSWORD), ["a"])
            self.fetch("TT_EUNAUTHORIZED", url=f"{private.url}/shop.git", password="wrong")

    def test_stay_out_of_redirects_processes_and_errors(self):
        token, exposed = "token-" + noise(8, None).hex(), []

        def redirect(handler):
            for path in glob.glob("/proc/[0-9]*/cmdline") + glob.glob("/proc/[0-9]*/environ"):
                try:
                    exposed.extend([path] if token in read(path) else [])
                except OSError:
                    pass  # the process has exited or belongs to another user
            handler.respond(301, [("Location", f"{self.server.url}/moved{handler.path}")])

        def echo(handler):
            line = f"ERR {handler.headers['Authorization']}".encode()
            handler.respond(200, [("Content-Type", "application/x-git-upload-pack-advertisement")],
                            b"%04x%s" % (len(line) + 4, line))  # fmt: skip

        self.server.intercept = redirect
        self.fetch("TT_EINVALID", "redirect", bearerToken=token)
        self.assertEqual((len(self.server.requests), exposed), (1, []))
        self.server.intercept = echo
        outcome = self.fetch("TT_EUNAVAILABLE", "contains credentials", bearerToken=token)
        self.assertNotIn(token, outcome["message"])

    def test_error_that_quotes_a_form_of_the_credentials_is_hidden(self):
        key = "ghp_0123456789abcdefghijklmnop"

        def quote(handler):
            line = f"ERR access denied for {quoted}".encode()
            handler.respond(200, [("Content-Type", "application/x-git-upload-pack-advertisement")],
                            b"%04x%s" % (len(line) + 4, line))  # fmt: skip

        self.server.intercept = quote
        for quoted, credentials in ((key, {"username": key, "password": "x-oauth-basic"}),
                                    (key[:-1], {"username": key}),
                                    ("pass%2Fword", {"password": "pass/word"}),
                                    (key[:-1], {"bearerToken": key})):  # fmt: skip
            self.fetch("TT_EUNAVAILABLE", "contains credentials", **credentials)
        quoted = "ann"
        self.fetch("TT_EUNAVAILABLE", "access denied for ann", username="ann", password=key)


@unittest.skipUnless(SSHD and shutil.which("ssh"), "OpenSSH is not installed")
class Ssh(Case):
    def keygen(self, name):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{self.dir}/{name}"],
                       check=True)  # fmt: skip
        return read(f"{self.dir}/{name}"), read(f"{self.dir}/{name}.pub")

    def start_sshd(self):
        """Runs sshd for each connection, as inetd does, and returns the port."""
        pam = "yes" if os.geteuid() == 0 else "no"  # PAM admits root without a password entry
        options = [f"HostKey={self.dir}/host", f"AuthorizedKeysFile={self.dir}/user.pub",
                   "StrictModes=no", f"UsePAM={pam}",
                   "KexAlgorithms=curve25519-sha256"]  # fmt: skip
        command = [SSHD, "-i", "-e", "-f", "/dev/null", *(f"-o{option}" for option in options)]
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        if os.geteuid() == 0:
            os.makedirs("/run/sshd", mode=0o755, exist_ok=True)

        def serve():
            while True:
                try:
                    connection, _ = listener.accept()
                except OSError:
                    return
                with connection:
                    subprocess.run(command, stdin=connection, stdout=connection, check=False,
                                   stderr=subprocess.DEVNULL, env={})  # fmt: skip

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        self.addCleanup(thread.join, HANG_S)
        self.addCleanup(listener.shutdown, socket.SHUT_RDWR)
        return listener.getsockname()[1]

    def test_verifies_the_host_and_authenticates(self):
        (_, host_key), (identity, _) = self.keygen("host"), self.keygen("user")
        other_identity, other_key = self.keygen("other")
        port, user = self.start_sshd(), pwd.getpwuid(os.geteuid()).pw_name
        self.start(f"ssh://127.0.0.1:{port}")
        self.repository.url = f"ssh://{user}@127.0.0.1:{port}{self.repository.path}"
        known_hosts = f"[127.0.0.1]:{port} {host_key}"
        edited = identity.strip().replace("\n", "\r\n")
        self.assertEqual(self.names(identity=edited, known_hosts=known_hosts), ["a"])
        self.fetch("TT_EINVALID", "known_hosts", identity=identity)
        self.fetch("TT_ETLS", "host key", identity=identity,
                   known_hosts=f"[127.0.0.1]:{port} {other_key}")  # fmt: skip
        self.fetch("TT_EUNAUTHORIZED", "SSH key", identity=other_identity, known_hosts=known_hosts)

    def test_reports_an_unreachable_host(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            host = f"127.0.0.1:{closed.getsockname()[1]}"
            self.start(f"ssh://{host},http://{host}")
            self.fetch("TT_EUNAVAILABLE", "Connection refused", url=f"ssh://git@{host}/a",
                       identity="x", known_hosts="x")  # fmt: skip
            self.fetch("TT_EUNAVAILABLE", "git failed: Failed to connect", url=f"http://{host}/a")


if __name__ == "__main__":
    run_tests(__doc__)
