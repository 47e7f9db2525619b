#!/usr/bin/env python3
"""ansible/ on machines with a real systemd and sshd, step by step.

Usage: delivery_test.py --root DIR --package FILE.deb --runtime DIR --images FILE [STEP…]; without
steps: all
"""
import argparse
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
# The images of the tests, one of them in the place of what holds a pod together. Where these
# machines run, nobody may ask for more protection from the end of memory.
IMPORT = """
set -e
sed -i 's/^ *\\[plugins."io.containerd.grpc.v1.cri"\\]$/&\\nrestrict_oom_score_adj = true/' \\
    /etc/containerd/config.toml
systemctl restart containerd
ctr -n k8s.io images import --base-name tutti.local/sys /root/images.tar
holder=$(containerd config dump | sed -n 's/.*sandbox_image = "\\(.*\\)"/\\1/p')
ctr -n k8s.io images tag --force tutti.local/sys:pause "$holder"
"""
# All that a server's machine shows of itself, and what may have been left behind.
SAID = """
journalctl --no-pager; cat /etc/tutti/* /usr/lib/systemd/system/tuttid* /dev/shm/*; true
"""
ASK = "tuttictl --kubeconfig /etc/tutti/node.kubeconfig"
# A folder of the machine's own, as a pod on it sees a part of it.
BOUND = """
set -e
mkdir -p /srv/kept /var/lib/tutti-agent/pods/1/parts/0
touch /srv/kept/file
mount --bind /srv/kept /var/lib/tutti-agent/pods/1/parts/0
"""
PACKAGING = ("Bring the package", "Install it")


class Trial:
    """The machines, who installs on them, and questions to the cluster."""

    def __init__(self, folder, options):
        self.dir = folder
        self.nodes = Nodes(folder, options.root)
        self.control = Control(self.nodes, options.package)
        self.former = options.package
        self.runtime, self.images = options.runtime, options.images
        self.play = self.control.play

    def status(self, name="s1"):
        """What that server says of the cluster."""
        return json.loads(self.nodes.all[name].ssh(f"{ASK} cluster status -o json").stdout)

    def voters(self, name="s1"):
        return sorted(m["name"] for m in self.status(name)["members"] if m["role"] == "voter")

    def unchanged(self, *words, **variables):
        changed = self.play("site", *words, **variables)
        assert changed and not any(changed.values()), f"{words}: {changed}: {self.control.output}"

    def stopped(self, reason, **variables):
        """A run ends for that reason before it has changed anything."""
        changed = self.play("site", fails=True, **variables)
        assert reason in self.control.output and "othing was changed" in self.control.output
        assert not any(changed.values()), changed

    def finish(self, **variables):
        """Runs site.yml, killed after each kind of change, until it gets through; these kinds."""
        seen = set()
        while task := self.control.interrupt("site", lambda name: name not in seen, **variables):
            seen.add(task)
        assert self.voters() == SERVERS, self.status()
        self.unchanged(**variables)
        return seen

    def next_package(self, change="true"):
        """The same programs in a package of a later version, after a change to its files."""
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


def install(trial):
    """Three bare machines become one cluster."""
    trial.control.inventory(SERVERS)
    trial.play("site")
    spent = trial.control.spent
    packaging = sum(spent.get(task, 0) for task in PACKAGING)
    rest = sum(spent.values()) - packaging
    print(f"   {packaging:.0f} s for the packages, {rest:.0f} s for the rest", flush=True)
    assert trial.voters() == SERVERS, trial.status()
    assert os.stat(trial.control.kubeconfig).st_mode & 0o777 == 0o600
    for name in SERVERS:
        said = trial.nodes.all[name].ssh(SAID).stdout
        assert not SECRET.search(said), f"the journal, a setting or a unit of {name} has a secret"


def metrics(trial):
    """Prometheus watches the servers, loads the alerts, and answers what the dashboard asks."""
    run("promtool", "test", "rules", f"{ROOT}/tests/delivery/alerts_test.yml")
    monitoring.grafana_reads_dashboard()
    assert not monitoring.short_ranges(), "too short for how often Prometheus asks by itself"
    with monitoring.prometheus(trial.control, trial.nodes.all["s1"]):
        wait_for("server that is watched", lambda: monitoring.watched_servers() == len(SERVERS))
        wait_for("evaluation of the alerts, and none that is due", monitoring.rules_are_calm)
        for query in monitoring.dashboard() + monitoring.alerts():
            wait_for(query, lambda query=query: monitoring.ask("query", query=query)["result"])
        assert monitoring.clusters() == [monitoring.JOB]


def again(trial):
    """What is as it should be is left alone, and --check says so; old credentials are renewed."""
    trial.unchanged()
    trial.unchanged("--check")
    os.utime(trial.control.kubeconfig, (1, 1))
    trial.play("site")
    assert os.stat(trial.control.kubeconfig).st_mtime > 1, trial.control.output
    trial.unchanged()


def upgrade(trial):
    """Each server is restarted once, the leader last, and no writer fails."""
    leader = trial.status()["leader"]
    trial.former = trial.control.package
    trial.control.package = trial.next_package()
    with Load(trial.control, "upgrade"):
        changed = trial.play("site")
    assert all(changed[name] for name in SERVERS), changed
    starts = {}
    for name in SERVERS:
        node = trial.nodes.all[name]
        assert "+next" in node.ssh("dpkg-query -W tutti").stdout
        show = "systemctl show -p ExecMainStartTimestampMonotonic --value tuttid-server"
        starts[name] = int(node.ssh(show).stdout)
    assert max(starts, key=starts.get) == leader, (leader, starts)
    trial.unchanged()


def back(trial):
    """The former package and other options under load, by runs that are killed again and again."""
    trial.control.package = trial.former
    trial.control.inventory(SERVERS, tutti_server_options={"log-level": "warn"})
    with Load(trial.control, "back"):
        kills = trial.finish()
    assert len(kills) >= 4, kills


def broken(trial):
    """An upgrade that does not come up takes one server, and the former package brings it back."""
    package = trial.next_package("printf '#!/bin/sh\\nexit 1\\n' >usr/bin/tuttid")
    with Load(trial.control, "broken"):
        trial.play("site", fails=True, tutti_package=package)
        assert "To roll back: " in trial.control.output, trial.control.output
        look = "systemctl is-active tuttid-server"
        down = [name for name in SERVERS if trial.nodes.all[name].ssh(look, check=False).returncode]
        assert len(down) == 1, down
        trial.play("site")
    assert trial.voters() == SERVERS
    trial.unchanged()


def killed(trial):
    """An upgrade under load gets through, too, by runs that are killed again and again."""
    trial.control.package = trial.next_package()
    with Load(trial.control, "killed"):
        kills = trial.finish()
    assert len(kills) >= 3, kills


def serve(trial, node):
    """A pod that answers on that node; the id of its container."""
    shutil.copy(trial.images, f"{node.root}/root/images.tar")
    node.ssh(IMPORT)
    script = "mkdir /www && echo served >/www/index.html && httpd -f -p 80 -h /www"
    web = {"name": "web", "image": "tutti.local/sys:busybox", "command": ["sh", "-c", script]}
    trial.control.call("POST", PODS, {"metadata": {"name": "web"}, "spec": {"containers": [web]}})

    def status():
        found = trial.control.call("GET", f"{PODS}/web")["status"]
        return found if found.get("phase") == "Running" else None

    found = wait_for("running pod", status)
    ask = "printf 'GET / HTTP/1.0\\r\\n\\r\\n'"
    fetch = f"exec 3<>/dev/tcp/{found['podIP']}/80; {ask} >&3; cat <&3"
    wait_for("answer", lambda: "served" in node.ssh(f'bash -c "{fetch}"', check=False).stdout)
    return found["containerStatuses"][0]["containerID"]


def node(trial):
    """A node more touches that host and one server; its pods run on when its agent starts anew."""
    trial.nodes.start("n1")
    new = trial.nodes.all["n1"]
    new.host_containers(trial.runtime)
    trial.control.inventory(SERVERS, ["n1"])
    changed = trial.play("site", "--limit", "n1")
    assert set(changed) == {"n1"}, changed
    container = serve(trial, new)
    trial.unchanged()
    new.ssh("touch --date '2 days ago' /var/lib/tutti-agent/n1.crt")
    assert trial.play("site", "--limit", "n1")["n1"], "a node that was off for days"
    assert container.rpartition("/")[2] in new.ssh("ctr -n k8s.io tasks ls | grep RUNNING").stdout
    trial.unchanged()


def hindered(trial):
    """Wrong addresses and a machine that is off stop the run before anything is changed."""
    trial.stopped("does not have the address 10.94.7.99", tutti_address="10.94.7.99")
    trial.stopped("names s4, which is no server", tutti_replace="s3, s4")
    trial.stopped("cannot be changed on a running cluster", tutti_api_port=6444)
    lost, other = trial.nodes.all["s3"], trial.nodes.all["s2"]
    lost.address, other.address = other.address, lost.address
    trial.control.inventory(SERVERS, ["n1"])
    trial.stopped("where a host of another name was installed")
    lost.address, other.address = other.address, lost.address
    trial.control.inventory(SERVERS, ["n1"])
    lost.kill()
    trial.stopped("s3 cannot be reached", tutti_server_options={"log-level": "error"})
    trial.unchanged("--limit", "all:!s3")
    lost.boot()
    lost.wait()


def lost_disk(trial):
    """The server that began the cluster comes back with an empty disk: it begins no other one."""
    before = trial.status("s2")["clusterId"]
    trial.nodes.all["s1"].replace()
    trial.nodes.all["s1"].boot()
    trial.nodes.all["s1"].wait()
    trial.play("site", fails=True)
    assert "-e tutti_replace=s1" in trial.control.output, trial.control.output
    trial.play("site", tutti_replace="s1")
    assert trial.voters() == SERVERS
    assert {trial.status(name)["clusterId"] for name in SERVERS} == {before}


def majority(trial):
    """Two of three servers are lost for good: the runbook's commands bring the cluster back."""
    with open(f"{ROOT}/docs/ops/recovery.md", encoding="utf-8") as handle:
        section = handle.read().split("## Permanent loss of quorum")[1].split("\n## ")[0]
    for name in ("s2", "s3"):
        trial.nodes.all[name].replace()
        trial.nodes.all[name].boot()
    for commands in re.findall(r"```\n(.*?)```", section, re.S):
        trial.nodes.all["s1"].ssh(f"set -e; {commands}")
    trial.nodes.all["s1"].ssh("systemctl start tuttid-server")
    for name in ("s2", "s3"):
        trial.nodes.all[name].wait()
    trial.play("site", tutti_replace="s2,s3")
    assert trial.voters() == SERVERS
    assert trial.control.call("GET", "/api/v1/nodes/n1")["metadata"]["name"] == "n1"


def restore(trial):
    """All machines are lost: a cluster on new ones has what the backup has, Secrets, too."""
    secret = {"metadata": {"name": "kept"}, "stringData": {"a": "b"}}
    trial.control.call("POST", "/api/v1/namespaces/default/secrets", secret)
    passphrase = "correct horse battery staple"
    trial.play("backup", fails=True)
    assert "cannot be restored without" in trial.control.output, trial.control.output
    trial.play("backup", tutti_passphrase="", fails=True)
    assert "at least 12 characters" in trial.control.output, trial.control.output
    trial.play("backup", tutti_passphrase=passphrase)
    trial.play("backup")
    backup = max(glob.glob(f"{trial.control.dir}/backups/{CLUSTER}-*/{CLUSTER}-*Z"))
    # Those keys are not the keys of a cluster that has another authority.
    trial.nodes.all["s1"].ssh("cd /var/lib/tutti/pki && cat ca.crt ca.crt >new && cat new >ca.crt")
    trial.play("backup", fails=True)
    assert "cannot be restored without" in trial.control.output, trial.control.output
    for name in SERVERS:
        trial.nodes.all[name].replace()
        trial.nodes.all[name].boot()
    for name in SERVERS:
        trial.nodes.all[name].wait()
    trial.play("site", fails=True)
    assert "playbooks/restore.yml" in trial.control.output, trial.control.output
    # As if the former machines had had other addresses.
    run("sed", "-i", "s/10[.]94[.]7[.]/10.94.8./", trial.control.kubeconfig)
    given = {"tutti_passphrase": passphrase, "tutti_confirm": CLUSTER,
             "tutti_backup": os.path.relpath(backup, ANSIBLE)}  # fmt: skip
    trial.play("restore", "--limit", "s2", fails=True, **given)
    assert "no --limit" in trial.control.output, trial.control.output
    # Older playbooks kept them under another name.
    keys = f"{os.path.dirname(backup)}/keys"
    os.rename(keys, f"{keys}.away")
    trial.play("restore", fails=True, **given)
    assert f"/{CLUSTER}.keys. Nothing was changed" in trial.control.output, trial.control.output
    os.rename(f"{keys}.away", f"{os.path.dirname(backup)}/{CLUSTER}.keys")
    for task in ("Make the data of a new cluster from it", "Enable and start the service"):
        assert trial.control.interrupt("restore", task.__eq__, **given) == task
    trial.play("restore", **given)
    assert trial.voters() == SERVERS
    kept = trial.control.call("GET", "/api/v1/namespaces/default/secrets/kept")
    assert kept["data"] == {"a": "Yg=="}, kept


def remove(trial):
    """One server less, and all of it gone in the end; data only when told."""
    trial.nodes.all["s2"].kill()
    trial.play("remove", fails=True, tutti_remove="s3", tutti_confirm=CLUSTER)
    trial.nodes.all["s3"].ssh("systemctl is-active tuttid-server")  # the others need it
    trial.nodes.all["s2"].boot()
    trial.nodes.all["s2"].wait()
    trial.nodes.all["s3"].ssh(f"{ASK} cluster check --wait 60")
    trial.play("remove", tutti_remove="s1", tutti_confirm=CLUSTER)
    # As if that run had been killed before it stopped the server.
    trial.nodes.all["s1"].ssh("systemctl start --no-block tuttid-server")
    trial.play("remove", tutti_remove="s1", tutti_confirm=CLUSTER)
    look = "systemctl is-active tuttid-server"
    assert trial.nodes.all["s1"].ssh(look, check=False).returncode != 0
    assert trial.voters("s2") == ["s2", "s3"]
    trial.play("uninstall", "--limit", "n1", tutti_confirm=CLUSTER)
    assert "RUNNING" not in trial.nodes.all["n1"].ssh("ctr -n k8s.io tasks ls").stdout
    trial.control.inventory(["s2", "s3"])
    trial.play("site")
    trial.unchanged()
    trial.play("uninstall", fails=True)
    trial.play("uninstall", tutti_confirm=CLUSTER)
    look = "test ! -e /usr/bin/tuttid && test -e /var/lib/tutti/server/member"
    trial.nodes.all["s2"].ssh(look)
    trial.play("site")  # what was kept counts again
    assert trial.voters("s2") == ["s2", "s3"]
    trial.nodes.all["s2"].ssh(BOUND)
    trial.play("uninstall", tutti_confirm=CLUSTER, tutti_delete_data=True)
    gone = "test ! -e /var/lib/tutti && test ! -e /var/lib/tutti-agent"
    trial.nodes.all["s2"].ssh(f"{gone} && test -e /srv/kept/file")


def begin(trial):
    """Bare machines, full disks, runs that are killed again and again: one cluster in the end."""
    for name in SERVERS:
        trial.nodes.all[name].replace()
        trial.nodes.all[name].boot()
    for name in SERVERS:
        trial.nodes.all[name].wait()
    with contextlib.suppress(FileNotFoundError):
        os.remove(trial.control.kubeconfig)
    trial.control.inventory(SERVERS)
    full = trial.nodes.all["s2"]
    full.ssh("mount -t tmpfs -o size=1m tmpfs /var/lib")
    trial.stopped("s2 has less than 512 MiB of disk left")
    full.ssh("umount /var/lib && mkdir /usr/lib/tutti")
    full.ssh("mount -t tmpfs -o size=100k tmpfs /usr/lib/tutti")
    trial.play("site", fails=True)
    assert "No space left on device" in trial.control.output, trial.control.output
    full.ssh("umount /usr/lib/tutti")
    full.ssh("dpkg --unpack /var/cache/tutti.deb")  # all files are there, but no user
    kills = trial.finish()
    assert len(kills) >= 8, kills
    assert len({trial.status(name)["clusterId"] for name in SERVERS}) == 1


STEPS = {
    step.__name__: step
    for step in (
        install, again, metrics, upgrade, back, broken, killed, node, hindered, lost_disk,
        majority, restore, remove, begin,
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
        trial = Trial(folder, options)
        try:
            begin = time.monotonic()
            trial.nodes.start(*SERVERS)
            print(f"ok start ({time.monotonic() - begin:.1f} s)", flush=True)
            for name in options.steps or STEPS:
                begin = time.monotonic()
                STEPS[name](trial)
                print(f"ok {name} ({time.monotonic() - begin:.1f} s)", flush=True)
        finally:
            trial.nodes.stop()
            for node in trial.nodes.all.values():
                subprocess.run(["umount", "-l", node.root], check=False)


if __name__ == "__main__":
    sys.exit(main())
