#!/usr/bin/env python3
"""Runs the scripts of the pipelines in docs/examples/ci against a cluster. A loopback server plays
the CI service: it issues ID tokens, hosts tuttictl and stores comments.

Usage: ci_examples_test.py [unittest arguments]
"""
import hashlib
import http.server
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import time
import unittest

from cluster import HANG_S, Cluster, run_tests
from login_test import Documents, Key

try:
    import yaml
except ImportError:
    yaml = None

EXAMPLES = pathlib.Path(__file__).resolve().parents[2] / "docs/examples/ci"
BOT = {"user": {"login": "github-actions[bot]"}, "author": {"id": 1}}
HOSTILE = "\n```\n</details>\n/merge\n@everyone $(touch injected) \"'"


class Service(Documents):
    """Adds the comment APIs of GitHub and GitLab to an OIDC provider."""

    GITHUB, GITLAB = "/repos/acme/shop/issues", "/projects/4711/merge_requests/7/notes"
    COMMENTS = (f"{GITHUB}/7/comments", GITLAB)

    def respond(self, body, header=None):
        is_allowed = header is None or self.headers[header] in ("Bearer bot", "bot")
        self.send_response(200 if is_allowed else 401)
        self.end_headers()
        self.wfile.write(body if isinstance(body, bytes) else json.dumps(body).encode())

    def respond_api(self, body):
        self.respond(body, "Authorization" if self.GITHUB in self.path else "PRIVATE-TOKEN")

    def do_GET(self):
        if self.path == "/tuttictl":
            self.respond(self.server.program)
        elif self.path.startswith("/token?v=1&audience="):
            self.respond({"value": self.server.sign(self.path.split("=")[-1])}, "Authorization")
        elif self.path == "/user":
            self.respond_api(BOT["author"])
        elif self.path.split("?")[0] in self.COMMENTS:
            self.respond_api(self.server.comments)
        else:
            super().do_GET()

    def do_POST(self):
        comments = self.server.comments
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["body"]
        parent, _, number = self.path.rpartition("/")
        if self.command == "POST" and self.path in self.COMMENTS:
            comments.append({"id": len(comments), "body": body, **BOT})
        elif (self.command, parent) in (("PATCH", f"{self.GITHUB}/comments"), ("PUT", self.GITLAB)):
            comments[int(number)]["body"] = body
        else:
            return self.send_error(404)
        return self.respond_api({})

    do_PATCH = do_PUT = do_POST


@unittest.skipUnless(yaml and shutil.which("jq") and shutil.which("curl"),
                     "needs python3-yaml, jq and curl")
class Pipelines(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.service = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Service)
        cls.url = f"http://127.0.0.1:{cls.service.server_port}"
        cls.cluster = cls.enterClassContext(Cluster(1, options=("--egress", cls.url)))
        cls.key = Key(f"{cls.cluster.dir}/ci.key", "ci", is_ec=True)
        cls.service.keys = [cls.key]
        program = os.path.abspath(f"{cls.cluster.build}/tuttictl")
        cls.service.program = f'#!/bin/sh\nexec "{program}" "$@"\n'.encode()
        threading.Thread(target=cls.service.serve_forever, daemon=True).start()
        cls.addClassCleanup(cls.service.server_close)
        cls.addClassCleanup(cls.service.shutdown)
        access = pathlib.Path(cls.cluster.dir, "access.yaml")
        access.write_text(re.sub("url: .*", f"url: {cls.url}",
                                 (EXAMPLES / "access.yaml").read_text()))
        cls.cluster.ctl("apply", "-f", str(access))

    def start_job(self, **claims):
        """Returns the environment of a new job whose ID tokens have these claims."""
        self.service.sign = lambda audience: self.key.sign({
            "iss": self.url, "aud": audience, "sub": "job", "iat": int(time.time()),
            "exp": int(time.time()) + 3600, **claims})
        self.temp = tempfile.mkdtemp(dir=self.cluster.dir)
        return dict(os.environ, HOME=self.temp, TMPDIR=self.temp, no_proxy="127.0.0.1",
                    TUTTI_SERVER=f"https://127.0.0.1:{self.cluster.first[0].api_port}",
                    TUTTI_CA=pathlib.Path(self.cluster.pki, "ca.crt").read_text(),
                    TUTTICTL_URL=f"{self.url}/tuttictl",
                    TUTTICTL_SHA256=hashlib.sha256(self.service.program).hexdigest())

    def bash(self, script, env):
        done = subprocess.run(["bash", "-eo", "pipefail", "-c", script], env=env, cwd=self.checkout,
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              timeout=HANG_S, check=False)
        self.log += done.stdout
        return done.returncode == 0

    def run_github(self, job, is_push):
        workflow = yaml.safe_load((EXAMPLES / "github-workflow.yml").read_text())
        env = self.start_job(repository_id="4711", event_name="push" if is_push else "pull_request",
                             ref="refs/heads/main" if is_push else "refs/pull/7/merge")
        path, exports = pathlib.Path(self.temp, "path"), pathlib.Path(self.temp, "env")
        path.touch()
        exports.touch()
        env.update(RUNNER_TEMP=self.temp, GITHUB_PATH=str(path), GITHUB_ENV=str(exports),
                   GITHUB_API_URL=self.url, GITHUB_REPOSITORY="acme/shop",
                   ACTIONS_ID_TOKEN_REQUEST_URL=f"{self.url}/token?v=1",
                   ACTIONS_ID_TOKEN_REQUEST_TOKEN="bot")
        context = {"${{ github.token }}": "bot", "${{ github.event.pull_request.number }}": "7",
                   "${{ github.event.pull_request.head.sha }}": "abc123"}
        is_ok = True
        for step in workflow["jobs"][job]["steps"]:
            if "run" in step and (is_ok or step.get("if") == "${{ !cancelled() }}"):
                is_ok &= self.bash(step["run"], {
                    **env, **dict(line.split("=", 1) for line in exports.read_text().splitlines()),
                    **{name: context[value] for name, value in step.get("env", {}).items()},
                    "PATH": ":".join([*path.read_text().splitlines(), env["PATH"]])})
        return is_ok

    def run_gitlab(self, job, is_push):
        pipeline = yaml.safe_load((EXAMPLES / ".gitlab-ci.yml").read_text())
        job = {**pipeline[pipeline[job]["extends"]], **pipeline[job]}
        # The source branch of a merge request can also be called main.
        env = self.start_job(project_id="4711", ref="main", ref_type="branch", ref_protected="true",
                             pipeline_source="push" if is_push else "merge_request_event")
        env.update({name: self.service.sign(t["aud"]) for name, t in job["id_tokens"].items()},
                   CI_API_V4_URL=self.url, CI_MERGE_REQUEST_PROJECT_ID="4711", COMMENT_TOKEN="bot",
                   CI_MERGE_REQUEST_IID="7", CI_COMMIT_SHA="abc123")
        return self.bash("\n".join(job["before_script"] + job["script"]), env)

    def check(self, run, name):
        self.log, self.checkout = "", tempfile.mkdtemp(dir=self.cluster.dir)
        manifest = pathlib.Path(self.checkout, "deploy/shop.yaml")
        manifest.parent.mkdir()
        stack = yaml.safe_load((EXAMPLES / "deploy/shop.yaml").read_text())
        resources = stack["spec"]["resources"]
        for item in (stack, *(resource["object"] for resource in resources)):
            item["metadata"]["name"] += f"-{name}"
        planted = {"id": 0, "body": "<!-- tuttictl plan: shop -->", "user": {"login": "eve"},
                   "author": {"id": 2}}
        comments = self.service.comments = [planted]

        def plan(is_ok):
            self.assertEqual(run("plan", is_push=False), is_ok, self.log)
            self.assertEqual(len(comments), 2, self.log)
            return comments[1]["body"]

        manifest.write_text(json.dumps(stack))
        self.assertIn("| 3 | 0 | 0 | 0 |", plan(True))
        self.assertFalse(run("apply", is_push=False), self.log)
        self.assertIn("plan-identity-is-read-only", self.log)
        self.assertTrue(run("apply", is_push=True), self.log)

        resources[0]["object"]["data"]["greeting"] = HOSTILE
        del resources[1]
        manifest.write_text(json.dumps(stack))
        body = plan(True)
        self.assertIn(f'"hello" → {json.dumps(HOSTILE)}\n', body)
        self.assertTrue(body.endswith(f"```diff\n- Service shop/web-{name}\n```\n"), body)

        manifest.write_text("kind: [")
        self.assertIn("Plan: failed", plan(False))

    def test_github_actions(self):
        self.check(self.run_github, "github")

    def test_gitlab_ci(self):
        self.check(self.run_gitlab, "gitlab")

    def test_comment_has_policy_results_and_no_secret_values(self):
        self.cluster.call("POST", "/apis/policy.tutti.dev/v1/planpolicies", {
            "metadata": {"name": "no-secrets"}, "spec": {"validations": [{
                "expression": "!plan.changes.exists(c, c.kind == 'Secret')",
                "message": "ask @security"}]}}, codes=(201,))
        manifest = pathlib.Path(self.cluster.dir, "secret.json")
        manifest.write_text(json.dumps({
            "apiVersion": "infra.tutti.dev/v1", "kind": "Stack", "metadata": {"name": "db"},
            "spec": {"parameters": {"word": "hunter2"}, "resources": [{"name": "key", "object": {
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"},
                "stringData": {"a": "${parameters.word}", "b": "hunter2"}}}]}}))
        body = self.cluster.ctl("plan", "-f", str(manifest), "-o", "markdown", code=1)
        for expected in ("Plan: cannot be applied", "| 1 denied,", "ask @security", "(sensitive"):
            self.assertIn(expected, body)
        self.assertNotRegex(body, "hunter2|aHVudGVyM")


if __name__ == "__main__":
    run_tests(__doc__)
