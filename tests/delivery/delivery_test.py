#!/usr/bin/env python3
"""Tests ansible/ step by step on machines with a real systemd and sshd.

Usage: delivery_test.py --root DIR --package FILE.deb --runtime DIR --images FILE [STEP...]
Runs all steps if none is given.
"""
import argparse
import base64
import contextlib
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import monitoring
from control import ANSIBLE, CLUSTER, ROOT, SECRET, Control, Load
from nodes import Nodes, isolate, run, wait_for

SERVERS = ["s1", "s2", "s3"]
PODS = "/api/v1/namespaces/default/pods"
# Imports the test images and tags one of them as the pod sandbox image. Processes on these machines
# are not allowed to lower their OOM score adjustment.
IMPORT = """
set -e
sed -i 's/^ *\\[plugins."io.containerd.grpc.v1.cri"\\]$/&\\nrestrict_oom_score_adj = true/' \\
    /etc/containerd/config.toml
systemctl restart containerd
ctr -n k8s.io images import --base-name tutti.local/sys /root/images.tar
holder=$(containerd config dump | sed -n 's/.*sandbox_image = "\\(.*\\)"/\\1/p')
ctr -n k8s.io images tag --force tutti.local/sys:pause "$holder"
"""
# Prints a server's journal, configuration and units, and any leftover temporary files.
DUMP_STATE = """
journalctl --no-pager; cat /etc/tutti/* /usr/lib/systemd/system/tuttid* /dev/shm/*; true
"""
TUTTICTL = "tuttictl --kubeconfig /etc/tutti/node.kubeconfig"
# Bind-mounts a host directory into the agent's state, as for a pod's subPath mount.
BIND_MOUNT = """
set -e
mkdir -p /srv/kept /var/lib/tutti-agent/pods/1/parts/0
touch /srv/kept/file
mount --bind /srv/kept /var/lib/tutti-agent/pods/1/parts/0
"""
# Starts a site agent whose hub and site are the host's own cluster. Its credential plugin lists the
# ways in which it can access the server. The token is invalid, so the plugin runs repeatedly.
START_SITE_AGENT = """
set -e
export KUBECONFIG=/root/admin.kubeconfig
mkdir -m 700 /var/lib/tutti-site && cd /var/lib/tutti-site
tuttictl site invite own | tuttictl site join --hub $hub --name own --certificate-only --out hub
printf '%s\\n' 'name = own' "hub = $hub" "hub-pki = $PWD/hub" "kubeconfig = $PWD/kubeconfig" \\
    >/etc/tutti/site.conf
cat >kubeconfig <<END
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "$hub", certificate-authority: hub/ca.crt}}]
users: [{name: u, user: {exec: {apiVersion: client.authentication.k8s.io/v1beta1,
                                command: /bin/sh, args: [$PWD/plugin]}}}]
END
cat >plugin <<'END'
cd /var/lib/tutti-site
if pid=$(cat /run/server.pid) && [ ! -e access ]; then
    {
        id -un
        (: </var/lib/tutti/pki/ca.key) && echo key
        (cd /var/lib/tutti/server) && echo data
        (: </proc/$pid/root/var/lib/tutti/pki/ca.key) && echo root
        (: </proc/$pid/mem) && echo ptrace
        kill -0 $pid && echo signal
        [ -w hub/own.key ] && echo renewal
    } >access.new 2>/dev/null
    mv access.new access
fi
echo '{"apiVersion": "client.authentication.k8s.io/v1beta1", "kind": "ExecCredential",
       "status": {"token": "invalid"}}'
END
systemctl start tuttid-site
"""
SHARE_USER = r"sed -i -E 's/(User=|Group=|-R )tutti-site/\1tutti/' usr/lib/systemd/system/*site*"
PACKAGING = ("Copy the package", "Install the package")


class Testbed:
    """Holds the machines and the control node, and queries the cluster."""

    def __init__(self, folder, options):
        self.dir = folder
        self.nodes = Nodes(folder, options.root)
        self.control = Control(self.nodes, options.package)
        self.previous_package = options.package
        self.runtime, self.images = options.runtime, options.images
        self.play = self.control.play

    def status(self, name="s1"):
        """Returns the cluster status as reported by the server `name`."""
        return json.loads(self.nodes.all[name].ssh(f"{TUTTICTL} cluster status -o json").stdout)

    def voters(self, name="s1"):
        return sorted(m["name"] for m in self.status(name)["members"] if m["role"] == "voter")

    def assert_unchanged(self, *words, **variables):
        changed = self.play("site", *words, **variables)
        assert changed and not any(changed.values()), f"{words}: {changed}: {self.control.output}"

    def stopped(self, reason, *words, playbook="site", **variables):
        """Asserts that the playbook fails with `reason` before it changes anything."""
        changed = self.play(playbook, *words, fails=True, **variables)
        assert reason in self.control.output and "othing was changed" in self.control.output
        assert not any(changed.values()), changed

    def finish(self, **variables):
        """Runs site.yml until it completes, killing it once after each task that makes a change.
        Returns the names of those tasks.
        """
        seen = set()
        while task := self.control.interrupt("site", lambda name: name not in seen, **variables):
            seen.add(task)
        assert self.voters() == SERVERS, self.status()
        self.assert_unchanged(**variables)
        return seen

    def next_package(self, change="true"):
        """Repackages the executables with a later version, after running the shell command `change`
        on the package's files. Returns the path of the package.
        """
        tree = f"{self.dir}/next"
        shutil.rmtree(tree, ignore_errors=True)
        run("dpkg-deb", "-R", self.control.package, tree)
        run("sh", "-c", change, cwd=tree)
        with open(f"{tree}/usr/share/doc/tutti/next", "w", encoding="ascii") as handle:
            handle.write(f"{time.monotonic_ns()}\n")
        run("sed", "-i", "/^Version:/s/$/+next/", f"{tree}/DEBIAN/control")
        sums = f"(cd {tree} && md5sum usr/share/doc/tutti/next >>DEBIAN/md5sums)"
        run("sh", "-c", sums)
        run("dpkg-deb", "-b", "--root-owner-group", "-Znone", tree, f"{tree}.deb",
            stdout=subprocess.DEVNULL)  # fmt: skip
        return f"{tree}.deb"


def install(testbed):
    """Three bare machines form one cluster."""
    testbed.control.inventory(SERVERS)
    release = f"{testbed.control.dir}/release"  # the playbook must select by architecture
    os.mkdir(release)
    for architecture in ("amd64", "arm64"):
        name = re.sub("_[a-z0-9]*.deb$", f"_{architecture}.deb", testbed.control.package)
        os.symlink(name if os.path.exists(name) else os.path.abspath(__file__),
                   f"{release}/{os.path.basename(name)}")  # fmt: skip
    testbed.play("site", tutti_package=release)
    spent = testbed.control.spent
    packaging = sum(spent.get(task, 0) for task in PACKAGING)
    rest = sum(spent.values()) - packaging
    print(f"   {packaging:.0f} s for the packages, {rest:.0f} s for the rest", flush=True)
    assert testbed.voters() == SERVERS, testbed.status()
    assert os.stat(testbed.control.kubeconfig).st_mode & 0o777 == 0o600
    for name in SERVERS:
        dumped = testbed.nodes.all[name].ssh(DUMP_STATE).stdout
        assert not SECRET.search(dumped), f"the journal, a setting or a unit of {name} has a secret"


def metrics(testbed):
    """Prometheus scrapes the servers, loads the alerts, and has data for the dashboard's queries.
    """
    run("promtool", "test", "rules", f"{ROOT}/tests/delivery/alerts_test.yml")
    monitoring.grafana_reads_dashboard()
    assert not monitoring.short_ranges(), "too short for how often Prometheus asks by itself"
    with monitoring.prometheus(testbed.control, testbed.nodes.all["s1"]):
        wait_for("server that is watched", lambda: monitoring.scraped_servers() == len(SERVERS))
        wait_for("evaluation of the alerts, and none that is due", monitoring.no_alerts_active)
        for query in monitoring.dashboard() + monitoring.alerts():
            query = query.removesuffix(" > 0")  # such a series is shown only during a fault
            wait_for(query, lambda query=query: monitoring.api_get("query", query=query)["result"])
        assert monitoring.clusters() == [monitoring.JOB]


def again(testbed):
    """A rerun changes nothing, with or without --check. Old credentials are renewed."""
    testbed.assert_unchanged()
    testbed.assert_unchanged("--check")
    os.utime(testbed.control.kubeconfig, (1, 1))
    testbed.play("site")
    assert os.stat(testbed.control.kubeconfig).st_mtime > 1, testbed.control.output
    testbed.assert_unchanged()


def upgrade(testbed):
    """Each server is restarted once, the leader last, and no writer fails."""
    leader = testbed.status()["leader"]
    testbed.previous_package = testbed.control.package
    testbed.control.package = testbed.next_package()
    with Load(testbed.control, "upgrade"):
        changed = testbed.play("site")
    assert all(changed[name] for name in SERVERS), changed
    starts = {}
    for name in SERVERS:
        node = testbed.nodes.all[name]
        assert "+next" in node.ssh("dpkg-query -W tutti").stdout
        show = "systemctl show -p ExecMainStartTimestampMonotonic --value tuttid-server"
        starts[name] = int(node.ssh(show).stdout)
    assert max(starts, key=starts.get) == leader, (leader, starts)
    testbed.assert_unchanged()


def rollback(testbed):
    """A rollback to the previous package with new options succeeds under load, although the
    playbook is killed repeatedly.
    """
    testbed.control.package = testbed.previous_package
    testbed.control.inventory(SERVERS, tutti_server_options={"log-level": "warn"})
    with Load(testbed.control, "back"):
        kills = testbed.finish()
    assert len(kills) >= 4, kills


def site_user(testbed):
    """A site agent's credential plugin cannot access the server. The agent keeps its own files
    after a rollback to a package in which both have the same user, and after the next upgrade.
    """
    host = testbed.nodes.all["s1"]

    def access():
        host.ssh("systemctl show -p MainPID --value tuttid-server >/run/server.pid && "
                 "rm -f /var/lib/tutti-site/access && systemctl kill -s HUP --kill-who=main "
                 "tuttid-site")  # fmt: skip
        return wait_for("run of the plugin", lambda: host.ssh(
            "cat /var/lib/tutti-site/access", check=False).stdout.split())  # fmt: skip

    shutil.copy(testbed.control.kubeconfig, f"{host.root}/root/admin.kubeconfig")
    host.ssh(f"hub=https://{host.address}:6443{START_SITE_AGENT}")
    assert (found := access()) == ["tutti-site", "renewal"], found
    testbed.play("site", "--limit", "s1", tutti_package=testbed.next_package(SHARE_USER))
    assert (found := access())[0] == "tutti" and {"key", "signal", "renewal"} < set(found), found
    print(f"   as the server's user: {' '.join(found[1:])}", flush=True)
    shutil.copy(testbed.control.package, f"{host.root}/root/tutti.deb")
    assert "restart tuttid-site" in host.ssh("dpkg -i /root/tutti.deb").stderr
    assert "renewal" in access()
    testbed.play("site")
    assert (found := access()) == ["tutti-site", "renewal"], found
    testbed.assert_unchanged()
    host.ssh("systemctl stop tuttid-site && rm -r /etc/tutti/site.conf /var/lib/tutti-site "
             "/root/admin.kubeconfig")  # fmt: skip


def broken(testbed):
    """An upgrade that fails to start affects only one server, and the previous package restores it.
    """
    package = testbed.next_package("printf '#!/bin/sh\\nexit 1\\n' >usr/bin/tuttid")
    with Load(testbed.control, "broken"):
        testbed.play("site", fails=True, tutti_package=package)
        assert "To roll back: " in testbed.control.output, testbed.control.output
        look = "systemctl is-active tuttid-server"
        down = [name for name in SERVERS
                if testbed.nodes.all[name].ssh(look, check=False).returncode]
        assert len(down) == 1, down
        testbed.play("site")
    assert testbed.voters() == SERVERS
    testbed.assert_unchanged()


def degraded(testbed):
    """While a server is down, the files of the others do not change. A run can still repair it."""
    testbed.nodes.all["s3"].ssh("systemctl stop tuttid-server && echo x >/etc/tutti/server.conf")
    for change in ({"tutti_package": testbed.next_package()},
                   {"tutti_server_options": {"log-level": "error"}}):  # fmt: skip
        changed = testbed.play("site", "--limit", "all:!s3", fails=True, tutti_precheck_timeout=1,
                               **change)  # fmt: skip
        assert "not reachable" in testbed.control.output, testbed.control.output
        assert not any(changed.values()), changed
    testbed.play("site")
    testbed.assert_unchanged()


def killed(testbed):
    """An upgrade succeeds under load, although the playbook is killed repeatedly."""
    testbed.control.package = testbed.next_package()
    with Load(testbed.control, "killed"):
        kills = testbed.finish()
    assert len(kills) >= 3, kills


def serve(testbed, node):
    """Starts a pod that serves HTTP on `node` and returns its container ID."""
    shutil.copy(testbed.images, f"{node.root}/root/images.tar")
    node.ssh(IMPORT)
    script = "mkdir /www && echo served >/www/index.html && httpd -f -p 80 -h /www"
    web = {"name": "web", "image": "tutti.local/sys:busybox", "command": ["sh", "-c", script]}
    testbed.control.call("POST", PODS, {"metadata": {"name": "web"}, "spec": {"containers": [web]}})

    def status():
        found = testbed.control.call("GET", f"{PODS}/web")["status"]
        return found if found.get("phase") == "Running" else None

    found = wait_for("running pod", status)
    request = "printf 'GET / HTTP/1.0\\r\\n\\r\\n'"
    fetch = f"exec 3<>/dev/tcp/{found['podIP']}/80; {request} >&3; cat <&3"
    wait_for("answer", lambda: "served" in node.ssh(f'bash -c "{fetch}"', check=False).stdout)
    return found["containerStatuses"][0]["containerID"]


def node(testbed):
    """Adding a node affects only that host and one server. Its pods survive an agent restart."""
    testbed.nodes.start("n1")
    new = testbed.nodes.all["n1"]
    new.host_containers(testbed.runtime)
    testbed.control.inventory(SERVERS, ["n1"])
    changed = testbed.play("site", "--limit", "n1")
    assert set(changed) == {"n1"}, changed
    container = serve(testbed, new)
    testbed.assert_unchanged()
    new.ssh("touch --date '2 days ago' /var/lib/tutti-agent/n1.crt")
    assert testbed.play("site", "--limit", "n1")["n1"], "a node that was off for days"
    assert container.rpartition("/")[2] in new.ssh("ctr -n k8s.io tasks ls | grep RUNNING").stdout
    testbed.assert_unchanged()


def preflight(testbed):
    """Wrong addresses and a powered-off machine stop the run before anything is changed."""
    testbed.stopped("does not have the address 10.94.7.99", tutti_address="10.94.7.99")
    testbed.stopped("names s4, which is not a server", tutti_replace="s3, s4")
    testbed.stopped("cannot be changed on a running cluster", tutti_api_port=6444)
    lost, other = testbed.nodes.all["s3"], testbed.nodes.all["s2"]
    lost.address, other.address = other.address, lost.address
    testbed.control.inventory(SERVERS, ["n1"])
    testbed.stopped("where a host of another name was installed")
    testbed.stopped("another name", playbook="uninstall", tutti_confirm=CLUSTER)
    lost.address, other.address = other.address, lost.address
    testbed.control.inventory(SERVERS, ["n1"])
    lost.kill()
    testbed.stopped("s3 cannot be reached", tutti_server_options={"log-level": "error"})
    testbed.assert_unchanged("--limit", "all:!s3")
    lost.boot()
    lost.wait()


def wrong_cluster(testbed):
    """An inventory for another cluster changes neither servers nor nodes."""
    given = {"tutti_cluster": "staging", "tutti_confirm": "staging", "tutti_delete_data": True}
    for playbook in ("site", "uninstall"):
        for limit in ("all", "n1"):
            testbed.stopped("other than staging", "--limit", limit, playbook=playbook, **given)
    testbed.stopped("of the cluster staging", playbook="remove", tutti_remove="s3", **given)


def lost_disk(testbed):
    """The bootstrap server returns with an empty disk and does not bootstrap a second cluster."""
    before = testbed.status("s2")["clusterId"]
    testbed.nodes.all["s1"].replace()
    testbed.nodes.all["s1"].boot()
    testbed.nodes.all["s1"].wait()
    testbed.play("site", fails=True)
    assert "-e tutti_replace=s1" in testbed.control.output, testbed.control.output
    testbed.play("site", tutti_replace="s1")
    assert testbed.voters() == SERVERS
    assert {testbed.status(name)["clusterId"] for name in SERVERS} == {before}


def quorum_loss(testbed):
    """After two of three servers are permanently lost, the runbook's commands recover the cluster.
    """
    with open(f"{ROOT}/docs/ops/recovery.md", encoding="utf-8") as handle:
        section = handle.read().split("## Permanent loss of quorum")[1].split("\n## ")[0]
    for name in ("s2", "s3"):
        testbed.nodes.all[name].replace()
        testbed.nodes.all[name].boot()
    for commands in re.findall(r"```\n(.*?)```", section, re.S):
        testbed.nodes.all["s1"].ssh(f"set -e; {commands}")
    testbed.nodes.all["s1"].ssh("systemctl start tuttid-server")
    for name in ("s2", "s3"):
        testbed.nodes.all[name].wait()
    testbed.play("site", tutti_replace="s2,s3")
    assert testbed.voters() == SERVERS
    assert testbed.control.call("GET", "/api/v1/nodes/n1")["metadata"]["name"] == "n1"


def restore(testbed):
    """After all machines are lost, a restore on new machines recovers the data, including Secrets.
    """
    secret = {"metadata": {"name": "kept"}, "stringData": {"a": "b"}}
    testbed.control.call("POST", "/api/v1/namespaces/default/secrets", secret)
    passphrase = "correct horse battery staple"
    testbed.play("backup", fails=True)
    assert "cannot be restored without" in testbed.control.output, testbed.control.output
    testbed.play("backup", tutti_passphrase="", fails=True)
    assert "at least 12 characters" in testbed.control.output, testbed.control.output
    testbed.play("backup", tutti_passphrase=passphrase)
    # Retention keeps unrelated files, and the new backup even if the clock is behind.
    (folder,) = glob.glob(f"{testbed.control.dir}/backups/{CLUSTER}-*")
    run("touch", f"{folder}/A-Z", f"{folder}/{CLUSTER}-29990101T000000Z")
    testbed.play("backup", tutti_backups_kept=1)
    (backup,) = glob.glob(f"{folder}/{CLUSTER}-*Z")
    assert os.path.getsize(backup) > 0 and os.path.exists(f"{folder}/A-Z"), os.listdir(folder)
    # The saved keys do not belong to a cluster with a different CA.
    testbed.nodes.all["s1"].ssh(
        "cd /var/lib/tutti/pki && cat ca.crt ca.crt >new && cat new >ca.crt"
    )
    testbed.play("backup", fails=True)
    assert "cannot be restored without" in testbed.control.output, testbed.control.output
    for name in SERVERS:
        testbed.nodes.all[name].replace()
        testbed.nodes.all[name].boot()
    for name in SERVERS:
        testbed.nodes.all[name].wait()
    testbed.play("site", fails=True)
    assert "playbooks/restore.yml" in testbed.control.output, testbed.control.output
    # Simulate that the previous machines had different addresses.
    run("sed", "-i", "s/10[.]94[.]7[.]/10.94.8./", testbed.control.kubeconfig)
    given = {"tutti_passphrase": passphrase, "tutti_confirm": CLUSTER,
             "tutti_backup": os.path.relpath(backup, ANSIBLE)}  # fmt: skip
    testbed.play("restore", "--limit", "s2", fails=True, **given)
    assert "no --limit" in testbed.control.output, testbed.control.output
    # Older playbooks stored the keys under a different name.
    keys = f"{os.path.dirname(backup)}/keys"
    os.rename(keys, f"{keys}.away")
    testbed.play("restore", fails=True, **given)
    assert f"/{CLUSTER}.keys. Nothing was changed" in testbed.control.output, testbed.control.output
    os.rename(f"{keys}.away", f"{os.path.dirname(backup)}/{CLUSTER}.keys")
    for task in ("Restore the data directory", "Enable and start the service"):
        assert testbed.control.interrupt("restore", task.__eq__, **given) == task
    testbed.play("restore", **given)
    assert testbed.voters() == SERVERS
    kept = testbed.control.call("GET", "/api/v1/namespaces/default/secrets/kept")
    assert kept["data"] == {"a": "Yg=="}, kept
    assert "tuttictl cluster resume" in testbed.control.output, testbed.control.output
    assert all(testbed.status(name)["paused"] for name in SERVERS)
    # Resuming requires an administrator; a server's own certificate is not enough.
    with open(testbed.control.kubeconfig, encoding="utf-8") as admin:
        testbed.nodes.all["s1"].ssh(
            "cat >admin && tuttictl --kubeconfig admin cluster resume --yes", input=admin.read()
        )
    assert testbed.control.call("GET", "/tutti/v1/cluster/pause") == {}


def remove(testbed):
    """Removes one server, then uninstalls everything. Data is deleted only on request."""
    testbed.nodes.all["s2"].kill()
    testbed.play("remove", fails=True, tutti_remove="s3", tutti_confirm=CLUSTER)
    testbed.nodes.all["s3"].ssh("systemctl is-active tuttid-server")  # needed for quorum
    testbed.nodes.all["s2"].boot()
    testbed.nodes.all["s2"].wait()
    testbed.nodes.all["s3"].ssh(f"{TUTTICTL} cluster check --wait 60")
    testbed.play("remove", tutti_remove="s1", tutti_confirm=CLUSTER)
    # Simulate a run that was killed before it stopped the server.
    testbed.nodes.all["s1"].ssh("systemctl start --no-block tuttid-server")
    testbed.play("remove", tutti_remove="s1", tutti_confirm=CLUSTER)
    look = "systemctl is-active tuttid-server"
    assert testbed.nodes.all["s1"].ssh(look, check=False).returncode != 0
    assert testbed.voters("s2") == ["s2", "s3"]
    testbed.play("uninstall", "--limit", "n1", tutti_confirm=CLUSTER)
    assert "RUNNING" not in testbed.nodes.all["n1"].ssh("ctr -n k8s.io tasks ls").stdout
    testbed.control.inventory(["s2", "s3"])
    testbed.play("site")
    testbed.assert_unchanged()
    testbed.play("uninstall", fails=True)
    testbed.play("uninstall", tutti_confirm=CLUSTER)
    look = "test ! -e /usr/bin/tuttid && test -e /var/lib/tutti/server/member"
    testbed.nodes.all["s2"].ssh(look)
    testbed.play("site")  # reuses the retained data
    assert testbed.voters("s2") == ["s2", "s3"]
    testbed.nodes.all["s2"].ssh(BIND_MOUNT)
    testbed.play("uninstall", tutti_confirm=CLUSTER, tutti_delete_data=True)
    gone = "test ! -e /var/lib/tutti && test ! -e /var/lib/tutti-agent"
    testbed.nodes.all["s2"].ssh(f"{gone} && test -e /srv/kept/file")


def begin(testbed):
    """Bare machines form a single cluster despite full disks and repeatedly killed runs."""
    for name in SERVERS:
        testbed.nodes.all[name].replace()
        testbed.nodes.all[name].boot()
    for name in SERVERS:
        testbed.nodes.all[name].wait()
    with contextlib.suppress(FileNotFoundError):
        os.remove(testbed.control.kubeconfig)
    testbed.control.inventory(SERVERS)
    full = testbed.nodes.all["s2"]
    full.ssh("mount -t tmpfs -o size=1m tmpfs /var/lib")
    testbed.stopped("s2 has less than 512 MiB of disk left")
    full.ssh("umount /var/lib && mkdir /usr/lib/tutti")
    full.ssh("mount -t tmpfs -o size=100k tmpfs /usr/lib/tutti")
    testbed.play("site", fails=True)
    assert "No space left on device" in testbed.control.output, testbed.control.output
    full.ssh("umount /usr/lib/tutti")
    full.ssh("dpkg --unpack /var/cache/tutti.deb")  # the files exist, but the user does not
    kills = testbed.finish()
    assert len(kills) >= 8, kills
    assert len({testbed.status(name)["clusterId"] for name in SERVERS}) == 1


def backup_keys(testbed):
    """Neither a wrong passphrase nor a removed server's keys make a backup unusable."""
    control, first, second = testbed.control, "the first passphrase", "the second passphrase"
    folder = f"{control.dir}/backups"
    shutil.rmtree(folder, ignore_errors=True)
    testbed.play("remove", tutti_remove="s1", tutti_confirm=CLUSTER)
    member, key_file = testbed.nodes.all["s2"], "/var/lib/tutti/pki/seal.key"
    shutil.copy(control.kubeconfig, f"{member.root}/root/admin")
    member.ssh("tuttictl --kubeconfig admin cluster rotate-root-key --new-key new.key")
    testbed.play("backup", tutti_passphrase=first)
    (keys,) = glob.glob(f"{folder}/*/keys")
    testbed.play("backup", tutti_passphrase=second, fails=True)
    assert "does not decrypt" in control.output, control.output
    for passphrase in (first, second):
        with open(f"{folder}/{passphrase}", "w", encoding="ascii") as handle:
            handle.write(passphrase)

    def vault(*words):
        return run("ansible-vault", *words, "--vault-password-file", first, keys, cwd=folder,
                   stdin=subprocess.DEVNULL, capture_output=True).stdout  # fmt: skip

    saved = base64.b64decode(json.loads(vault("view"))["seal.key"]).decode()
    assert saved.split() == member.ssh("cat new.key").stdout.split()
    vault("rekey", "--new-vault-password-file", second)
    testbed.play("backup", tutti_passphrase=second)
    member.write(key_file, testbed.nodes.all["s1"].ssh(f"cat {key_file}").stdout)
    member.ssh("systemctl restart tuttid-server")
    check = f"{TUTTICTL} cluster check"
    wait_for("key mismatch", lambda: "wrong encryption" in member.ssh(check, check=False).stderr)
    testbed.play("backup", tutti_passphrase=second, fails=True)
    assert "s2 has the wrong encryption key" in control.output, control.output
    assert glob.glob(f"{folder}/*/keys") == [keys]


def agent_rollout(testbed):
    """A wrong option affects one batch, even if the run is repeated. A node without a container
    runtime does not block a rollout. Creates a cluster whose only server, a1, is also a node.
    """
    testbed.nodes.start("a1", "a2")
    testbed.nodes.all["a1"].host_containers(testbed.runtime)
    with contextlib.suppress(FileNotFoundError):
        os.remove(testbed.control.kubeconfig)
    testbed.control.inventory(
        ["a1"], ["a1", "a2"], tutti_containerd="{{ inventory_hostname == 'a1' }}"
    )
    testbed.play("site")
    wrong = {"runtime-endpoint": "unix:///run/missing.sock"}
    for _ in range(2):
        changed = testbed.play(
            "site", fails=True, tutti_agent_options=wrong, tutti_agent_ready_timeout=3
        )
        assert "a1 is not Ready" in testbed.control.output, testbed.control.output
        assert not changed["a2"], changed
    options = {"node-labels": "zone=a"}
    assert testbed.play("site", tutti_agent_options=options)["a2"]
    testbed.assert_unchanged(tutti_agent_options=options)
    changed = testbed.play("site", fails=True, tutti_server_urls=["https://127.0.0.1:1"],
                           tutti_agent_ready_timeout=3)  # fmt: skip
    assert "a1 is not Ready" in testbed.control.output, testbed.control.output
    assert not changed["a2"], changed
    testbed.play("site", tutti_agent_options=options)


def colocated(testbed):
    """Uninstalling one role of a host leaves the other running."""
    host, given = testbed.nodes.all["a1"], {"tutti_confirm": CLUSTER, "tutti_delete_data": True}
    testbed.stopped("-e tutti_uninstall=", "--limit", "a1", playbook="uninstall", **given)
    testbed.play("uninstall", "--limit", "a1", tutti_confirm=CLUSTER, tutti_uninstall="server")
    host.ssh("systemctl is-active tuttid-agent && ! systemctl is-active tuttid-server")
    testbed.control.inventory(["a1"])
    testbed.play("site")
    testbed.play("uninstall", "--limit", "a1", tutti_uninstall="agent", **given)
    host.ssh("test ! -e /var/lib/tutti-agent && ! systemctl is-active tuttid-agent")
    testbed.assert_unchanged()


def lost_volume(testbed):
    """A server without its data does not bootstrap again, even if the kubeconfig is missing."""
    testbed.nodes.all["a1"].ssh("systemctl stop tuttid-server && mv /var/lib/tutti/server /root")
    os.remove(testbed.control.kubeconfig)
    testbed.stopped("is mounted")
    testbed.play("uninstall", tutti_confirm=CLUSTER, tutti_delete_data=True)
    assert testbed.control.interrupt("site", lambda task: task.startswith("Create the CA"))
    testbed.play("site")
    assert testbed.voters("a1") == ["a1"]


STEPS = {
    step.__name__: step
    for step in (
        install, again, metrics, upgrade, rollback, site_user, broken, degraded, killed, node,
        preflight, wrong_cluster, lost_disk, quorum_loss, restore, remove, begin, backup_keys,
        agent_rollout, colocated, lost_volume,
    )  # fmt: skip
}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--root", required=True)
    parser.add_argument("--package", required=True)
    parser.add_argument("--runtime", help="packages of the container runtime, for the step node")
    parser.add_argument("--images", help="archive of tools/image.sh, for the step node")
    parser.add_argument("steps", nargs="*", choices=[[], *STEPS], metavar="STEP")
    options = parser.parse_args()
    isolate()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    with tempfile.TemporaryDirectory(prefix="tutti-delivery-") as folder:
        testbed = Testbed(folder, options)
        try:
            begin = time.monotonic()
            testbed.nodes.start(*SERVERS)
            print(f"ok start ({time.monotonic() - begin:.1f} s)", flush=True)
            for name in options.steps or STEPS:
                begin = time.monotonic()
                STEPS[name](testbed)
                print(f"ok {name} ({time.monotonic() - begin:.1f} s)", flush=True)
        finally:
            testbed.nodes.stop()
            for node in testbed.nodes.all.values():
                subprocess.run(["umount", "-l", node.root], check=False)


if __name__ == "__main__":
    sys.exit(main())
