"""Tests that an image or a container's files cannot take over or exhaust containerd."""
import glob
import gzip
import io
import json
import os
import re
import resource
import socketserver
import subprocess
import sys
import tarfile
import threading
import unittest

import lan
from cluster import SKIP, Cluster, run_tests, wait_for
from network_test import pod
from nodes import Nodes, skip_reason
from tenant_pods_test import LOGIN, SLEEP, PrivateRegistry, digest_of, private_blobs

PODS = "/api/v1/namespaces/default/pods"
DESCRIPTORS = 256  # containerd needs one for each level of a tree that it deletes


def entry(name, **fields):
    member = tarfile.TarInfo(name)
    for field, value in fields.items():
        setattr(member, field, value)
    return member


def image_blobs(tag, members, settings):
    """Returns the blobs of BusyBox with one more layer, and with `settings` in its `config`."""
    blobs, layer = private_blobs(), io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        for member in (entry(tag), *members):
            archive.addfile(member, io.BytesIO(b"\n" * member.size))
    manifest, packed = json.loads(blobs["copy"]), gzip.compress(layer.getvalue(), 1)
    config = json.loads(blobs[manifest["config"]["digest"]])
    config["rootfs"]["diff_ids"].append(digest_of(layer.getvalue()))
    config["config"].update(settings)
    config = json.dumps(config).encode()
    manifest["config"].update(digest=digest_of(config), size=len(config))
    manifest["layers"].append({**manifest["layers"][0], "digest": digest_of(packed),
                               "size": len(packed)})  # fmt: skip
    own = json.dumps(manifest).encode()
    return {**blobs, tag: own, **{digest_of(blob): blob for blob in (own, config, packed)}}


def nest_directories(path, depth):
    directory = os.open(path, os.O_PATH)
    for _ in range(depth):
        os.mkdir("d", dir_fd=directory)
        directory, parent = os.open("d", os.O_PATH, dir_fd=directory), directory
        os.close(parent)
    os.close(directory)


class HostileImages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        network = cls.enterClassContext(lan.Lan())
        cls.cluster = cls.enterClassContext(Cluster(1, address=lan.HUB))
        cls.node = cls.enterClassContext(Nodes(cls.cluster, 1, network))["n1"]
        with cls.node.place.inside():  # containerd accepts plain HTTP on loopback
            cls.registry = socketserver.ThreadingTCPServer(("127.0.0.1", 0), PrivateRegistry)
        cls.enterClassContext(cls.registry)
        cls.registry.daemon_threads, cls.registry.blobs = True, {}
        threading.Thread(target=cls.registry.serve_forever, daemon=True).start()
        cls.addClassCleanup(cls.registry.shutdown)
        cls.host = f"127.0.0.1:{cls.registry.server_address[1]}"
        cls.cluster.call("POST", "/api/v1/namespaces/default/secrets", {
            "metadata": {"name": "login"}, "type": "kubernetes.io/dockerconfigjson",
            "stringData": {".dockerconfigjson": json.dumps({"auths": {cls.host: {"auth": LOGIN}}})},
        }, codes=(201,))  # fmt: skip

    def start(self, name, tag, policy="IfNotPresent"):
        """Creates a pod, and returns its container's status once it runs or has failed."""

        def decided():
            status = self.cluster.call("GET", f"{PODS}/{name}")["status"]
            is_decided = status["phase"] == "Running" or re.search(
                "ImagePull|Error", json.dumps(status))  # fmt: skip
            return is_decided and status["containerStatuses"][0]

        manifest = pod(name, "n1", SLEEP, image=f"{self.host}/app:{tag}", imagePullPolicy=policy)
        manifest["spec"]["imagePullSecrets"] = [{"name": "login"}]
        self.cluster.call("POST", PODS, manifest, codes=(201,))
        return wait_for(f"{name} runs or is rejected", decided)

    def assert_rejected(self, message, tag, *members, **settings):
        self.registry.blobs.update(image_blobs(tag, members, settings))
        for name in (f"{tag}-pulled", f"{tag}-cached"):
            self.assertIn(message, json.dumps(self.start(name, tag)["state"]))

    def test_image_cannot_configure_the_restart_monitor(self):
        labels = {"containerd.io/restart.loguri": "binary:///bin/true"}
        self.assert_rejected("is reserved", "label", labels=labels)  # Go ignores a key's case

    def test_large_group_file_is_rejected(self):
        link = entry("etc/group", type=tarfile.SYMTYPE, linkname="../groups")
        self.assert_rejected("/etc/group must be", "large", link, entry("groups", size=2 << 20))

    def test_path_that_would_block_runc_is_rejected(self):
        path = "/" + "x" * 120000
        self.assert_rejected("working directory exceeds", "cwd", WorkingDir=path)
        self.cluster.call("POST", PODS, pod("command", "n1", command=[path]), codes=(201,))
        wait_for("the command is rejected", lambda: "executable name exceeds" in json.dumps(
            self.cluster.call("GET", f"{PODS}/command")["status"]))  # fmt: skip
        for name in ("cwd-pulled", "cwd-cached", "command"):
            self.cluster.call("DELETE", f"{PODS}/{name}")

    def edit_manifest(self, tag, **members):
        manifest = json.dumps({**json.loads(self.registry.blobs[tag]), **members}).encode()
        self.registry.blobs.update({tag: manifest, digest_of(manifest): manifest})

    def test_checkpoint_is_rejected(self):
        self.registry.blobs.update(image_blobs("checkpoint", [], {}))
        self.edit_manifest("checkpoint", Annotations={"org.criu.checkpoint.container.name": ""})
        self.assertIn("checkpoints are not", json.dumps(self.start("checkpoint", "checkpoint")))

    def test_moved_tag_does_not_replace_the_image_of_other_pods(self):
        blobs = self.registry.blobs
        blobs.update(image_blobs("good", [], {}))
        blobs["a"] = blobs["good"]
        self.assertIn("running", self.start("alias", "a")["state"])
        blobs.update(image_blobs("a", [], {}))
        # containerd moves the tag, but CRI cannot measure this manifest and keeps the old entry.
        missing = {"mediaType": "application/vnd.oci.image.manifest.v1+json", "size": 1,
                   "digest": digest_of(b"x"), "platform": {"os": "plan9", "architecture": "arm"}}
        self.edit_manifest("a", layers=[*json.loads(blobs["a"])["layers"], missing])
        self.assertIn("update image store", json.dumps(self.start("mover", "a", "Always")))
        container = self.start("victim", "good")["containerID"].split("//")[1]
        self.assertIn("good", os.listdir(f"/proc/{self.node.tasks()[container]}/root"))
        self.assertIn(digest_of(blobs["good"]), self.node.ctr("containers", "info", container))
        self.assertIn("sys:pause@sha256:", self.node.ctr("images", "ls", "-q"))
        self.cluster.ctl("delete", "pod", "mover")
        wait_for("the image that CRI ignores is removed",
                 lambda: digest_of(blobs["a"]) not in self.node.ctr("images", "ls"))  # fmt: skip

    def test_every_sandbox_uses_an_immutable_name(self):
        self.registry.blobs.update(image_blobs("plain", [], {}))
        self.start("plain", "plain")
        self.assertNotIn("sys:pause ", self.node.ctr("containers", "ls"))

    def test_image_that_is_not_unpacked_is_pulled_again(self):
        self.registry.blobs.update(image_blobs("packed", [], {}))
        container = self.start("unpacks", "packed")["containerID"].split("//")[1]
        layer = json.loads(self.node.ctr("snapshots", "info", container))["Parent"]
        config = json.loads(self.registry.blobs["packed"])["config"]["digest"]
        # Without this label, the image loses its layers as after a change of the snapshotter.
        self.node.ctr("content", "label", config, "containerd.io/gc.ref.snapshot.overlayfs=")
        self.cluster.ctl("delete", "pod", "unpacks", "--grace-period", "1")
        wait_for("the layer is removed", lambda: layer not in self.node.ctr("snapshots", "ls"))
        self.node.agent.stop()
        self.node.agent.start()
        self.assertIn("running", self.start("packed", "packed")["state"])

    def test_file_that_cannot_be_deleted_is_logged(self):
        self.registry.blobs.update(image_blobs("busy", [], {"Volumes": {"/data": {}}}))
        container = self.start("busy", "busy")["containerID"].split("//")[1]
        (volume,) = glob.glob(f"{self.node.runtime_dir}/root/*/containers/{container}/volumes/*")
        if subprocess.run(["chattr", "+i", volume], check=False).returncode != 0:
            self.skipTest("the file system has no immutable files")
        self.addCleanup(lan.sh, f"chattr -i {volume}")
        self.cluster.call("DELETE", f"{PODS}/busy?gracePeriodSeconds=1")
        wait_for("the agent logs it", lambda: "cannot delete all files" in self.node.log())

    def test_name_that_the_agent_cannot_record_is_rejected(self):
        self.assertIn("image is too long", json.dumps(self.start("long", "t" * 600)))

    def test_deep_trees_of_a_container_are_deleted(self):
        members = [entry("etc/.wh.group")]  # a whiteout passes the check
        self.registry.blobs.update(image_blobs("deep", members, {"Volumes": {"/data": {}}}))
        container = self.start("deep", "deep")["containerID"].split("//")[1]
        resource.prlimit(self.node.containerd_pid(), resource.RLIMIT_NOFILE, (DESCRIPTORS,) * 2)
        for path in ("/", "/data"):
            nest_directories(f"/proc/{self.node.tasks()[container]}/root{path}", 2 * DESCRIPTORS)
        trees = [tree for pattern in ("snapshots/*/fs", "containers/*/volumes/*")
                 for tree in glob.glob(f"{self.node.runtime_dir}/root/*/{pattern}/d")]  # fmt: skip
        self.assertEqual(len(trees), 2)
        self.cluster.ctl("delete", "pod", "deep", "--grace-period", "1")
        wait_for("the trees are deleted", lambda: not any(map(os.path.exists, trees)))


if __name__ == "__main__":
    reason = skip_reason() or lan.skip_reason()
    if reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    lan.enter()
    run_tests(__doc__)
