"""Tests tuttictl against a real cluster: apply, get, wait, delete, cluster administration,
identities, and both forms of disaster recovery. Also tests interoperation with kubectl, if it is
installed.
"""
import concurrent.futures
import json
import os
import re
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cluster import HANG_S, ROOT, SKIP, Cluster, Server, wait_for  # noqa: E402

PROMPT_S = 15  # half the request timeout, which a command that keeps retrying would reach
MANIFEST = """\
apiVersion: v1
kind: ConfigMap
metadata:
  name: one
  namespace: shop
data:
  a: "1"
  b: "2"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
spec:
  replicas: 1
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: c
        image: busybox
---
apiVersion: v1
kind: Namespace
metadata: {name: shop}
"""
BAD = """\
apiVersion: apps/v1
kind: Deployment
metadata:
  name: bad
  namespace: default
spec:
  replicas: -1
  wrong: 2
  selector:
    matchLabels: {app: x}
  template:
    metadata:
      labels: {app: x}
    spec:
      containers:
      - image: z
"""


class Ctl:
    """Runs tuttictl with a dedicated kubeconfig."""

    def __init__(self, cluster, servers, user="admin"):
        self.program = f"{cluster.build}/tuttictl"
        self.kubeconfig = f"{cluster.dir}/{user}.kubeconfig"
        options = [f"--server=127.0.0.1:{server.api_port}" for server in servers]
        pki = cluster.pki
        done = self.run(
            "kubeconfig", *options, "--ca", f"{pki}/ca.crt", "--cert", f"{pki}/{user}.crt",
            "--key", f"{pki}/{user}.key", "-o", self.kubeconfig,
        )  # fmt: skip
        assert done.returncode == 0, done.stderr

    def run(self, *args, stdin=None, timeout=HANG_S):
        environment = dict(os.environ, KUBECONFIG=self.kubeconfig)
        return subprocess.run(
            [self.program, *args], input=stdin, capture_output=True, text=True, timeout=timeout,
            env=environment,
        )  # fmt: skip

    def ok(self, *args, **kwargs):
        done = self.run(*args, **kwargs)
        assert done.returncode == 0, f"{args}: {done.returncode}: {done.stderr}"
        return done.stdout

    def change(self, *args):
        """Adds or promotes a member, retrying if an election leaves the outcome unknown."""
        codes = []

        def changed():
            done = self.run("cluster", *args)
            is_repeated = done.returncode == 6 and 7 in codes  # an earlier attempt took effect
            assert done.returncode in (0, 7) or is_repeated, f"{args}: {done.stderr}"
            codes.append(done.returncode)
            return done.returncode != 7

        wait_for(f"cluster {' '.join(args)}", changed)

    def fails(self, code, *args, **kwargs):
        done = self.run(*args, **kwargs)
        assert done.returncode == code, f"{args}: {done.returncode}, not {code}: {done.stderr}"
        return done.stderr

    def json(self, *args):
        return json.loads(self.ok(*args, "-o", "json"))

    def status_with_leader(self):
        """Returns the cluster status, waiting for any election to end."""

        def probe():
            status = self.json("cluster", "status")
            return status if status["leader"] else None

        return wait_for("a leader in the status", probe)


def check_apply(ctl):
    """Checks created, unchanged and configured, and that a field removed from a manifest is
    deleted.
    """
    out = ctl.ok("apply", "-f", "-", stdin=MANIFEST)
    assert out.splitlines() == [
        "namespace/shop created", "configmap/one created", "deployment.apps/web created",
    ], out  # fmt: skip
    out = ctl.ok("apply", "-f", "-", stdin=MANIFEST)
    assert [line.split()[1] for line in out.splitlines()] == ["unchanged"] * 3, out
    changed = MANIFEST.replace('  b: "2"\n', '  c: "3"\n')
    out = ctl.ok("apply", "-f", "-", "--dry-run=server", stdin=changed)
    assert "configmap/one configured (server dry run)" in out, out
    assert ctl.json("get", "cm/one", "-n", "shop")["data"] == {"a": "1", "b": "2"}
    out = ctl.ok("apply", "-f", "-", stdin=changed)
    assert "configmap/one configured" in out and "web unchanged" in out, out
    assert ctl.json("get", "cm/one", "-n", "shop")["data"] == {"a": "1", "c": "3"}


def check_kubectl(ctl):
    """Checks that kubectl finds nothing to change in what tuttictl applied, and vice versa."""
    kubectl = shutil.which("kubectl")
    if kubectl is None:
        print("skipped: kubectl is not installed", flush=True)
        return
    base = [kubectl, f"--kubeconfig={ctl.kubeconfig}", f"--cache-dir={ctl.kubeconfig}.cache"]
    theirs = MANIFEST.replace('  b: "2"\n', '  d: "4"\n').replace("replicas: 1", "replicas: 2")

    def run(*args, stdin=None):
        return subprocess.run(
            [*base, *args], input=stdin, capture_output=True, text=True, timeout=HANG_S
        )

    def apply():
        return run("apply", "-f", "-", stdin=theirs)

    done = apply()
    assert done.returncode == 0, done.stderr
    assert "configmap/one configured" in done.stdout, done.stdout
    out = ctl.ok("apply", "-f", "-", stdin=theirs)
    assert [line.split()[1] for line in out.splitlines()] == ["unchanged"] * 3, out
    out = ctl.ok("apply", "-f", "-", stdin=theirs.replace('d: "4"', 'd: "5"'))
    assert "configmap/one configured" in out, out
    theirs = theirs.replace('d: "4"', 'd: "5"')
    done = apply()
    assert done.returncode == 0 and "configured" not in done.stdout, done.stdout + done.stderr
    check_rollout(ctl, run)


def check_rollout(ctl, kubectl):
    """Checks that both clients can list revisions and roll back."""
    path = "{.spec.template.spec.containers[0].image}"
    image = ("get", "deploy/web", "-n", "shop", f"-o=jsonpath={path}")

    def revisions():
        out = kubectl("rollout", "history", "deploy/web", "-n", "shop").stdout
        return [line.split()[0] for line in out.splitlines() if line[:1].isdigit()]

    wait_for("the first revision", lambda: revisions() == ["1"])
    done = kubectl("set", "image", "deploy/web", "c=busybox:2", "-n", "shop")
    assert done.returncode == 0, done.stderr
    wait_for("the second revision", lambda: revisions() == ["1", "2"])
    status = ctl.fails(7, "rollout", "status", "deploy/web", "-n", "shop", "--timeout=1s")
    assert 'run "tuttictl why deployment.apps/web -n shop"' in status, status
    done = kubectl("rollout", "undo", "deploy/web", "-n", "shop")
    assert done.returncode == 0, done.stderr
    wait_for("the rollback creates revision 3", lambda: revisions() == ["2", "3"])
    assert ctl.ok(*image) == "busybox"
    ctl.ok("-n", "shop", "rollout", "undo", "deploy/web")
    wait_for("the rollback creates revision 4", lambda: revisions() == ["3", "4"])
    assert ctl.ok(*image) == "busybox:2"
    ours = ctl.ok("-n", "shop", "rollout", "history", "deploy/web").splitlines()
    assert [line.split()[0] for line in ours[2:]] == ["3", "4"], ours
    ctl.ok("-n", "shop", "rollout", "undo", "deploy/web", "--to-revision=3")
    wait_for("the rollback creates revision 5", lambda: revisions() == ["4", "5"])
    ctl.ok("-n", "shop", "scale", "deploy/web", "--replicas=3", "--current-replicas=2")
    ctl.ok("-n", "shop", "scale", "deploy/web", "--replicas=2")


def check_invalid_input(ctl, directory):
    """Checks that invalid manifests change nothing and report line numbers and exit codes."""
    path = f"{directory}/bad.yaml"
    with open(path, "w", encoding="utf-8") as handle:
        handle.write(BAD)
    err = ctl.fails(2, "apply", "-f", path)
    assert f'{path}:8: deployment.apps/bad: unknown field "spec.wrong"' in err, err
    err = ctl.fails(2, "apply", "-f", path, "--validate=ignore")
    assert f"{path}:7: deployment.apps/bad: spec.replicas: " in err, err
    assert f"{path}:16: deployment.apps/bad: spec.template.spec.containers[0].name" in err, err
    err = ctl.fails(2, "apply", "-f", "-", stdin=MANIFEST + "---\nkind: [\n")
    assert "standard input:" in err, err
    ctl.fails(5, "get", "deploy", "bad")
    ctl.fails(5, "get", "nonsense")
    ctl.fails(2, "get", "pods", "-o", "nonsense")
    ctl.fails(2, "nonsense")


def check_reading(ctl):
    """Checks tables, selectors, names, describe and watch."""
    out = ctl.ok("get", "ns")
    assert out.splitlines()[0].split() == ["NAME", "STATUS", "AGE"], out
    names = ctl.ok("get", "cm,deploy", "-n", "shop", "-o", "name").splitlines()
    ours = [name for name in names if name != "configmap/kube-root-ca.crt"]  # in every namespace
    assert ours == ["configmap/one", "deployment.apps/web"], names
    assert ctl.json("get", "pods", "-n", "shop", "-l", "app=none")["items"] == []
    pods = wait_for("a pod",
                    lambda: ctl.json("get", "pods", "-n", "shop", "-l", "app=web")["items"])
    assert pods[0]["metadata"]["namespace"] == "shop"
    out = ctl.ok("describe", "deploy/web", "-n", "shop")
    for expected in (r"^Name: +web$", r"^Replicas: +\d desired \| ", r"^NewReplicaSet: +web-\S+ \(",
                     r"^Events:"):  # fmt: skip
        assert re.search(expected, out, re.MULTILINE), (expected, out)
    assert "kind: ConfigMap" in ctl.ok("get", "cm/one", "-n", "shop", "-o", "yaml")
    watch = subprocess.Popen(
        [ctl.program, "get", "cm", "-n", "shop", "-w", "-o", "name"], text=True,
        stdout=subprocess.PIPE, env=dict(os.environ, KUBECONFIG=ctl.kubeconfig),
    )  # fmt: skip
    try:
        lines = (line for line in watch.stdout if line != "configmap/kube-root-ca.crt\n")
        assert next(lines) == "configmap/one\n"
        ctl.ok("apply", "-f", "-", stdin=MANIFEST.replace("name: one", "name: two"))
        assert next(lines) == "configmap/two\n"
    finally:
        watch.kill()
        watch.wait()


def check_waiting(ctl):
    """Checks that `wait` sees a change promptly and reports what is missing on timeout."""
    ctl.ok("wait", "cm/one", "-n", "shop", "--for=jsonpath={.data.a}=1")
    err = ctl.fails(7, "wait", "cm/one", "-n", "shop", "--for=jsonpath={.data.z}", "--timeout=1s")
    assert "(current state: not set)" in err, err
    ctl.fails(5, "wait", "cm/none", "--for=condition=Ready")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiter = pool.submit(ctl.ok, "wait", "cm/two", "-n", "shop", "--for=delete")
        ctl.ok("delete", "cm", "two", "-n", "shop")
        assert waiter.result() == "configmap/two deleted\n"
    ctl.ok("delete", "-f", "-", "--timeout", str(HANG_S), stdin=MANIFEST)
    ctl.fails(5, "get", "ns", "shop")
    ctl.ok("delete", "ns", "shop", "--ignore-not-found")


def check_cluster(ctl, cluster):
    """Checks the status fields that scripts rely on, and leadership transfer."""
    status = ctl.status_with_leader()
    assert status["leader"] in cluster.servers and status["revision"] > 0, status
    assert {"name", "id", "role", "state", "lastIndex"} <= set(status["members"][0]), status
    other = next(name for name in cluster.servers if name != status["leader"])
    assert f"leadership transferred to {other}" in ctl.ok("cluster", "transfer-leader", other)
    # Each server refreshes its status ten times a second, and any of them may respond.
    wait_for(f"{other} in the status", lambda: ctl.json("cluster", "status")["leader"] == other)
    ctl.ok("cluster", "snapshot")


def check_help(ctl):
    """Checks that every listed command and command group has help and is documented."""
    names = [line[2:27].strip() for line in ctl.ok("--help").splitlines() if line[:2] == "  "]
    assert {"get", "pki init", "cluster status", "version"} <= set(names), names
    titles = [line for line in ctl.ok("--help").splitlines() if line.endswith(":")]
    assert len(titles) == len(set(titles)), titles
    for name in names:
        assert ctl.ok(*name.split(), "--help").startswith("Usage: tuttictl" if name not in (
            "cluster restore", "cluster recover") else "Usage: tuttid"), name
    for name in ("pki", "cluster", "rollout"):
        listed = [line[2:27].strip() for line in ctl.ok(name, "--help").splitlines()]
        mine = [other for other in names if other.startswith(f"{name} ")]
        assert mine and set(mine) <= set(listed), (name, listed)
        assert ctl.ok(name) == ctl.ok(name, "--help")
        assert f'"{name} nonsense"' in ctl.fails(2, name, "nonsense")
    ctl.fails(2, "pk")
    with open(f"{ROOT}/docs/guides/tuttictl.md", encoding="utf-8") as handle:
        documented = handle.read().partition("## Commands")[2].partition("## Output")[0]
    words = set(re.findall(r"[a-z-]+", documented))
    undocumented = [name for name in names if set(name.split()) - words]
    assert not undocumented, f"docs/guides/tuttictl.md does not name {undocumented}"


def check_gate(ctl, cluster):
    """Checks that `cluster check` lets one server stop at a time, if the others are healthy."""
    check = ("cluster", "check", "--wait", str(HANG_S))  # outlasts an election or a stalled server
    assert "all 3 voters are healthy" in ctl.ok(*check)
    names = [server.name for server in cluster.first]
    for name in names:
        assert f"{name} can be stopped" in ctl.ok(*check, "--without", name)
    ctl.fails(5, *check, "--without", "s9")
    leader = ctl.status_with_leader()["leader"]
    down, other = [name for name in names if name != leader]
    cluster.servers[down].stop()
    wait_for("the check fails", lambda: ctl.run("cluster", "check").returncode == 7)
    refused = ("cluster", "check", "--without", other)
    wait_for("the check names the cause",
             lambda: f"{down} is not reachable" in ctl.fails(7, *refused))  # fmt: skip
    assert f"{down} can be stopped" in ctl.ok(*check, "--without", down)
    cluster.servers[down].start()
    ctl.ok(*check)


def reissue(cluster, name):
    """Issues a new certificate for a removed server, provably newer than its revocation."""
    Ctl(cluster, cluster.running()).ok("pki", "issue", "--dir", cluster.pki, "server", name,
                                       "--hours", "24")  # fmt: skip


def check_removal(ctl, cluster):
    """Checks that one command promptly removes the leader, which cannot see the result itself."""
    leader = ctl.status_with_leader()["leader"]
    began = time.monotonic()
    assert f"{leader} removed from the cluster" in ctl.ok("cluster", "remove", leader)
    assert time.monotonic() - began < PROMPT_S

    def shown():
        status = ctl.json("cluster", "status")
        names = [member["name"] for member in status["members"]]
        return leader not in names and status["leader"] in names

    wait_for(f"a status of two without {leader}", shown)  # the status is cached
    # Add the server again as a new member: later checks need all three.
    server = cluster.servers[leader]
    server.stop()
    shutil.rmtree(server.data_dir)
    err = ctl.fails(2, "cluster", "add", leader, "--peer-address", "s4/x:1")
    assert "invalid host name" in err, err
    reissue(cluster, leader)
    ctl.change("add", leader, "--peer-address", server.peer_address)
    others = [s for name, s in cluster.servers.items() if name != leader]
    # A follower's status lags, and a joining server exits if it is not listed there.
    wait_for(f"{others[0].name} lists the new member", lambda: (leader, "spare") in [
        (m["name"], m["role"]) for m in others[0].status().get("members", [])])  # fmt: skip
    server.membership = ["--join", f"https://127.0.0.1:{others[0].api_port}"]
    server.start()
    ctl.change("promote", leader)
    server.wait_ready()


def check_identities(ctl, cluster):
    """Checks that a token works once and only for its name, and that revoked certificates fail."""
    out = f"{cluster.dir}/joined"
    url = f"https://127.0.0.1:{cluster.first[0].api_port}"
    token = ctl.ok("pki", "token", "agent", "--name", "n1")
    ctl.fails(4, "pki", "join", "-s", url, "--name", "n2", "--out", out, stdin=token)
    ctl.ok("pki", "join", "-s", url, "--name", "n1", "--out", out, stdin=token)
    ctl.fails(4, "pki", "join", "-s", url, "--name", "n1", "--out", out, stdin=token)
    assert sorted(os.listdir(out)) == ["ca.crt", "n1.crt", "n1.key"]
    cluster.issue("user", "mallory", "--groups", "tutti:admins")
    mallory = Ctl(cluster, cluster.first, "mallory")
    pair = ["--cert", f"{cluster.pki}/mallory.crt", "--key", f"{cluster.pki}/mallory.key"]
    mallory.ok("pki", "renew", *pair)
    mallory.ok("get", "ns")
    ctl.ok("pki", "revoke", f"{cluster.pki}/mallory.crt")
    quick = ["get", "ns"]
    # A request gets 401 until the server's TLS layer has loaded the revocation.
    wait_for("a failed handshake", lambda: "alert" in mallory.run(*quick).stderr, 10, 0.2)
    check_rejected_credentials(mallory, quick)
    # A new certificate for the user is valid until the user is revoked by name.
    cluster.issue("user", "mallory", "--groups", "tutti:admins")
    mallory.ok(*quick)
    assert "spiffe://tutti-test/user/mallory" in ctl.ok(
        "pki", "revoke", f"{cluster.pki}/mallory.crt")
    ctl.ok("pki", "revoke", "user/mallory")
    wait_for("mallory is rejected again", lambda: mallory.run(*quick).returncode == 4, 10, 0.2)
    ctl.fails(2, "pki", "revoke", "mallory/user")
    # A certificate from another CA is rejected too.
    cluster.ctl("pki", "init", "--dir", f"{cluster.dir}/foreign", "--cluster", "tutti-test")
    cluster.issue("user", "mallory", "--groups", "tutti:admins", pki=f"{cluster.dir}/foreign")
    for end in ("crt", "key"):
        shutil.copy(f"{cluster.dir}/foreign/mallory.{end}", f"{cluster.pki}/mallory.{end}")
    check_rejected_credentials(mallory, quick)


def check_rejected_credentials(ctl, words):
    """Checks that rejected credentials fail a command immediately, with the cause and a remedy."""
    began = time.monotonic()
    done = ctl.run(*words)
    assert time.monotonic() - began < PROMPT_S, done.stderr
    assert done.returncode == 4, done.stderr
    for text in ("rejected the credentials", "alert", "tuttictl pki"):
        assert text in done.stderr, done.stderr


def check_watch_expired(server, revision):
    """Checks that a watch from `revision` of the old cluster, or slightly later, gets 410."""
    # The status is cached, not rebuilt for each request.
    wait_for("a revision far ahead",
             lambda: server.status().get("revision", 0) > revision + 1000000)  # fmt: skip
    for seen in (revision, revision + 1000):
        with server.client() as client:
            path = f"/api/v1/configmaps?watch=true&resourceVersion={seen}&timeoutSeconds=1"
            response = client.call("GET", path)
            assert response.code == 410 or '"code":410' in response.text, response.text


def check_restore(ctl, cluster):
    """Checks that a backup verifies, corruption is detected, and a new cluster restores from it."""
    path = f"{cluster.dir}/backup"
    ctl.ok("apply", "-f", "-", stdin=MANIFEST)
    written = ctl.ok("cluster", "backup", path)
    verified = ctl.ok("cluster", "verify", path)
    assert verified.count("revision") == 1 and ": verified; " in verified, verified
    assert verified.split("; ")[1] == written.split("; ")[1], (written, verified)
    with open(path, "rb") as handle:
        whole = handle.read()
    flipped = whole[:900] + bytes([whole[900] ^ 1]) + whole[901:]
    for name, damaged in (("cut", whole[:-200]), ("flipped", flipped)):
        with open(f"{path}.{name}", "wb") as handle:
            handle.write(damaged)
        ctl.fails(9, "cluster", "verify", f"{path}.{name}")
    before = ctl.json("cluster", "status")
    old = before["clusterId"]
    server = Server(cluster, "s1", f"{cluster.dir}/restored")
    options = ["--from", path, "--data-dir", server.data_dir, "--name", "s1", "--peer-address",
               server.peer_address]  # fmt: skip
    ctl.ok("cluster", "restore", *options)
    ctl.fails(6, "cluster", "restore", *options)
    server.start(wait=True)
    try:
        restored = Ctl(cluster, [server])
        assert restored.json("cluster", "status")["clusterId"] != old
        check_watch_expired(server, before["revision"])
        assert restored.json("get", "cm/one", "-n", "shop")["data"] == {"a": "1", "b": "2"}
        out = restored.ok("apply", "-f", "-", stdin=MANIFEST)
        assert "created" not in out, out
    finally:
        server.kill()


def check_recover(cluster):
    """Checks recovery from the permanent loss of all but one server. The survivor keeps every
    acknowledged write, and the old servers are fenced if they return.
    """
    survivor, lost = cluster.first[0], cluster.first[1:]
    ctl = Ctl(cluster, cluster.first)
    ctl.ok("apply", "-f", "-", stdin=MANIFEST.replace('b: "2"', 'b: "last"'))
    before = ctl.json("cluster", "status")
    for server in cluster.first:
        server.kill()
    program = f"{cluster.build}/tuttid"
    base = [program, "recover", "--data-dir"]
    furthest = {}
    for server in cluster.first:
        done = subprocess.run(
            [*base, server.data_dir, "--dry-run"], capture_output=True, text=True, timeout=HANG_S
        )
        assert done.returncode == 0, done.stderr
        words = done.stdout.splitlines()[0].replace(",", "").split()
        furthest[server.name] = (int(words[-4]), int(words[-1]))
    survivor = cluster.servers[max(furthest, key=furthest.get)]
    lost = [server for server in cluster.first if server is not survivor]
    ctl.ok("cluster", "recover", "--data-dir", survivor.data_dir)
    survivor.start(wait=True)
    alone = Ctl(cluster, [survivor])
    wait_for("a leader", lambda: alone.json("cluster", "status")["leader"] == survivor.name)
    assert len(alone.json("cluster", "status")["members"]) == 1
    check_watch_expired(survivor, before["revision"])
    began = time.monotonic()
    assert "the last voter" in alone.fails(6, "cluster", "remove", survivor.name)
    assert "the only voter" in alone.fails(6, "cluster", "transfer-leader")
    assert time.monotonic() - began < PROMPT_S
    assert alone.json("get", "cm/one", "-n", "shop")["data"]["b"] == "last"
    lost[0].start()
    lost[1].start()
    for server in lost:
        assert server.wait_exit() != 0
        assert "this server is fenced" in server.tail(), server.tail()
    # The fence holds without the new cluster, and against a second recovery.
    survivor.kill()
    lost[0].start()
    assert lost[0].wait_exit() != 0
    assert "is fenced" in ctl.fails(6, "cluster", "recover", "--data-dir", lost[1].data_dir)
    survivor.start(wait=True)
    alone.ok("apply", "-f", "-", stdin=MANIFEST)
    assert len(alone.json("cluster", "status")["members"]) == 1
    # Add one of them as a new member with an empty data directory.
    back = lost[0]
    shutil.rmtree(back.data_dir)
    back.membership = ["--join", f"https://127.0.0.1:{survivor.api_port}"]
    alone.change("add", back.name, "--peer-address", back.peer_address)
    back.start()
    alone.change("promote", back.name, "--timeout", str(HANG_S))
    voters = [m["name"] for m in alone.json("cluster", "status")["members"] if m["role"] == "voter"]
    assert sorted(voters) == sorted([survivor.name, back.name]), voters


def main():
    if shutil.which("setpriv") is None:
        print("skipped: setpriv is not installed")
        return SKIP
    with Cluster() as cluster:
        ctl = Ctl(cluster, cluster.first)
        for name, check in (
            ("help", lambda: check_help(ctl)),
            ("apply", lambda: check_apply(ctl)),
            ("kubectl", lambda: check_kubectl(ctl)),
            ("invalid input", lambda: check_invalid_input(ctl, cluster.dir)),
            ("reading", lambda: check_reading(ctl)),
            ("waiting", lambda: check_waiting(ctl)),
            ("cluster", lambda: check_cluster(ctl, cluster)),
            ("gate", lambda: check_gate(ctl, cluster)),
            ("removal", lambda: check_removal(ctl, cluster)),
            ("identities", lambda: check_identities(ctl, cluster)),
            ("restore", lambda: check_restore(ctl, cluster)),
            ("recover", lambda: check_recover(cluster)),
        ):
            began = time.monotonic()
            check()
            print(f"ok {name} ({time.monotonic() - began:.1f} s)", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
