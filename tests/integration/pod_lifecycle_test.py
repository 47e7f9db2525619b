"""Tests pod cgroups, final statuses, log paths, extended resources and node shutdown."""
import glob
import os
import signal
import socket
import socketserver
import struct
import sys
import threading
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

from cluster import HANG_S, SKIP, Cluster, run_tests, wait_for  # noqa: E402
from network_test import pod  # noqa: E402
from nodes import Nodes, skip_reason  # noqa: E402

PODS = "/api/v1/namespaces/default/pods"
NODE = "/api/v1/nodes/n1"
MERGE = {"Content-Type": "application/merge-patch+json"}
GPU = "example.com/gpu"
SLEEP = "exec sleep 1000"
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS = 1, 4
GRPC_OK = {b":status": b"200", b"content-type": b"application/grpc"}


def field(number, value):
    """Encodes a protobuf field of fewer than 128 bytes."""
    return bytes([number << 3 | 2, len(value)]) + value


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack("!BBI", kind, flags, stream) + payload


def headers(stream, flags, pairs):
    block = b"".join(b"\0%c%s%c%s" % (len(k), k, len(v), v) for k, v in pairs.items())
    return frame(HEADERS, END_HEADERS | flags, stream, block)


def message(stream, payload, flags=0):
    data, size = struct.pack("!BI", 0, len(payload)) + payload, 16384
    return b"".join(frame(DATA, flags if at + size >= len(data) else 0, stream, data[at:at + size])
                    for at in range(0, len(data), size))  # fmt: skip


def frames(reader):
    while len(head := reader.read(9)) == 9:
        yield *struct.unpack("!BBI", head[3:]), reader.read(int.from_bytes(head[:3], "big"))


class Plugin(socketserver.StreamRequestHandler):
    """A device plugin. It identifies a method by the order and shape of the request."""

    def handle(self):
        self.rfile.read(len(PREFACE))
        self.wfile.write(frame(SETTINGS, 0, 0) + frame(SETTINGS, 1, 0))
        for kind, _, stream, payload in frames(self.rfile):
            if kind != DATA or not payload:
                continue
            request = payload[5:]
            self.wfile.write(headers(stream, 0, GRPC_OK))
            if stream == 3:  # ListAndWatch
                health = {b"a": b"Healthy", b"b": b"Unhealthy", b"c": b"Healthy"}
                devices = (field(1, field(1, k) + field(2, v)) for k, v in health.items())
                self.wfile.write(message(stream, b"".join(devices)))
                continue
            if stream == 1:  # GetDevicePluginOptions: pre_start_required
                response = b"\x08\x01"
            elif request[2] == 0x0A:  # Allocate
                node = field(1, b"/dev/gpu") + field(2, b"/dev/zero") + field(3, b"r")
                variable = field(1, b"GPU") + field(2, request[4:])
                response = field(1, field(1, variable) + field(3, node))
                response = getattr(self.server, "allocate_response", response)
            else:
                self.server.pre_started.append(request[2:].decode())
                response = b""
            trailers = headers(stream, END_STREAM, {b"grpc-status": b"0"})
            self.wfile.write(message(stream, response) + trailers)


class HostNodes(Nodes):
    def prepare(self, node):
        node.agent.options = [
            "--log-dir", f"{node.dir}/var-log",
            "--device-plugin-dir", f"{node.dir}/plugins",
            "--shutdown-grace-period", "200", "--shutdown-grace-period-critical-pods", "100",
        ]  # fmt: skip


class PodLifecycleTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.node = cls.enterClassContext(HostNodes(cls.cluster, 1))["n1"]
        wait_for("the Node exists", lambda: cls.cluster.call("GET", "/api/v1/nodes")["items"])

    def call(self, method, path, body=None):
        return self.cluster.call(method, path, body, headers=MERGE if method == "PATCH" else None,
                                 codes=(200, 201))  # fmt: skip

    def create(self, name, script, spec=None, **container):
        manifest = pod(name, "n1", script, **container)
        manifest["spec"].update(hostNetwork=True, **(spec or {}))
        return self.call("POST", PODS, manifest)

    def status(self, name):
        return self.call("GET", f"{PODS}/{name}")["status"]

    def wait_phase(self, name, phase):
        wait_for(f"{name} is {phase}", lambda: self.status(name)["phase"] == phase, HANG_S, 0.1)
        return self.status(name)

    def wait_log(self, name):
        """Returns the first line of a pod's log, read as a log shipper does."""

        def line():
            for path in glob.glob(f"{self.node.dir}/var-log/containers/{name}_default_main-*.log"):
                if not os.path.exists(path):
                    continue  # the link precedes the file, which the runtime creates at the start
                with open(path, encoding="utf-8") as handle:
                    return handle.readline().partition(" F ")[2].strip()
            return None

        return wait_for(f"the log of {name}", line, HANG_S, 0.1)

    def wait_allocatable(self, resource, amount):
        def amounts():
            return self.call("GET", NODE).get("status", {}).get("allocatable", {})

        wait_for(f"{amount} of {resource}", lambda: amounts().get(resource) == amount, HANG_S, 0.1)

    def start_plugin(self):
        directory = f"{self.node.dir}/plugins"
        client = self.enterContext(socket.socket(socket.AF_UNIX))
        wait_for("the agent listens", lambda: client.connect_ex(f"{directory}/kubelet.sock") == 0)
        server = socketserver.ThreadingUnixStreamServer(f"{directory}/gpu.sock", Plugin)
        server.daemon_threads, server.pre_started = True, []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        request = field(1, b"v1beta1") + field(2, b"gpu.sock") + field(3, GPU.encode())
        call = {b":method": b"POST", b":scheme": b"http", b":authority": b"localhost",
                b":path": b"/v1beta1.Registration/Register"}  # fmt: skip
        client.sendall(PREFACE + frame(SETTINGS, 0, 0) + headers(1, 0, call)
                       + message(1, request, END_STREAM))  # fmt: skip
        return server

    def test_0_container_is_not_ready_until_its_post_start_hook_succeeds(self):
        def container():
            return self.status("hooked")["containerStatuses"][0]

        command = ["/bin/sh", "-c", "until [ -e /s/done ]; do sleep 0.1; done"]
        os.mkdir(shared := f"{self.node.dir}/hooked")
        self.create("hooked", SLEEP, {"volumes": [{"name": "s", "hostPath": {"path": shared}}]},
                    volumeMounts=[{"name": "s", "mountPath": "/s"}],
                    lifecycle={"postStart": {"exec": {"command": command}}})
        self.wait_phase("hooked", "Running")
        self.assertEqual((container()["started"], container()["ready"]), (False, False))
        os.mkdir(f"{shared}/done")
        wait_for("the container is ready", lambda: container()["ready"], HANG_S, 0.1)
        self.call("DELETE", f"{PODS}/hooked?gracePeriodSeconds=0")

    def test_0_post_start_hook_does_not_delay_the_deadline(self):
        def state():
            return self.status("hung")["containerStatuses"][0]["state"]

        hook = {"exec": {"command": ["/bin/sh", "-c", SLEEP]}}
        self.create("hung", SLEEP, lifecycle={"postStart": hook})
        self.wait_phase("hung", "Running")
        self.call("PATCH", f"{PODS}/hung", {"spec": {"activeDeadlineSeconds": 1}})
        wait_for("the container is stopped", lambda: "terminated" in state(), HANG_S, 0.1)
        self.call("DELETE", f"{PODS}/hung?gracePeriodSeconds=0")

    def test_1_pod_cgroup_limits_memory_volumes_until_the_pod_finishes(self):
        volume = {"name": "m", "emptyDir": {"medium": "Memory"}}
        script = "df -m /m | awk 'END {print $2}'; until [ -e /m/end ]; do sleep 0.1; done"
        uid = self.create("limited", script, {"volumes": [volume], "restartPolicy": "Never"},
                          volumeMounts=[{"name": "m", "mountPath": "/m"}],
                          resources={"limits": {"memory": "32Mi"}})["metadata"]["uid"]  # fmt: skip
        self.assertEqual(self.wait_log("limited"), "32")

        cgroup = f"k8s.io/ns-default/pod-{uid}"
        limit = (glob.glob(f"/sys/fs/cgroup/{cgroup}/memory.max")
                 + [f"/sys/fs/cgroup/memory/{cgroup}/memory.limit_in_bytes"])[0]  # fmt: skip
        with open(limit, encoding="ascii") as file:
            self.assertEqual(int(file.read()), 32 << 20)
        directory = f"{self.node.data_dir}/pods/{uid}/volumes/m"
        os.mkdir(f"{directory}/end")
        self.wait_phase("limited", "Succeeded")
        wait_for("the volume is unmounted", lambda: not os.path.ismount(directory))
        wait_for("the cgroup is removed", lambda: not os.path.exists(limit))
        self.call("DELETE", f"{PODS}/limited")
        wait_for("no link", lambda: not glob.glob(f"{self.node.dir}/var-log/containers/limited_*"))

    def test_2_removed_container_stays_terminated(self):
        manifest = pod("once", "n1", "exit 7")
        main = manifest["spec"]["containers"][0]
        other = {**main, "name": "other", "command": ["/bin/sh", "-c", SLEEP]}
        manifest["spec"].update(hostNetwork=True, restartPolicy="Never", containers=[main, other],
                                terminationGracePeriodSeconds=1)  # fmt: skip
        manifest["metadata"]["finalizers"] = ["example.com/keep"]
        self.call("POST", PODS, manifest)

        def ended():
            statuses = self.status("once").get("containerStatuses", [])
            return [s["state"]["terminated"] for s in statuses if "terminated" in s["state"]]

        first = wait_for("one container has exited", ended, HANG_S, 0.1)[0]
        self.node.agent.stop()
        self.node.ctr("containers", "rm", first["containerID"].split("//")[1])
        self.node.kill_containerd()
        self.node.start_containerd()
        self.node.agent.start()
        self.create("later", "echo started")
        self.wait_log("later")
        self.call("DELETE", f"{PODS}/later")
        self.call("DELETE", f"{PODS}/once")
        self.wait_phase("once", "Failed")
        logs = f"{self.node.data_dir}/logs/*_once_*"
        wait_for("the files are removed", lambda: not glob.glob(logs))
        self.assertEqual(ended()[0], first)
        self.assertEqual(ended()[1]["exitCode"], 137)

    def test_3_patched_capacity_becomes_allocatable(self):
        name = "example.com/license"
        self.wait_allocatable("pods", "110")
        self.call("PATCH", f"{NODE}/status", {"status": {"capacity": {name: "1"}}})
        self.wait_allocatable(name, "1")
        resources = {"limits": {name: "1"}}
        self.create("licensed", SLEEP, {"nodeName": None}, resources=resources)
        self.wait_phase("licensed", "Running")
        self.create("unlicensed", SLEEP, resources=resources)
        self.assertEqual(self.wait_phase("unlicensed", "Failed")["reason"], f"OutOf{name}")
        self.call("PATCH", f"{NODE}/status", {"status": {"capacity": {name: None}}})
        self.wait_allocatable(name, None)

    def test_4_devices_are_exclusive_across_restarts(self):
        def create(name):
            self.create(name, f"[ -c /dev/gpu ] && echo $GPU; {SLEEP}",
                        resources={"limits": {GPU: "1"}})  # fmt: skip

        plugin = self.start_plugin()
        self.wait_allocatable(GPU, "2")
        self.assertEqual(self.call("GET", NODE)["status"]["capacity"][GPU], "3")
        create("first")
        self.assertEqual(self.wait_log("first"), "a")
        self.assertEqual(plugin.pre_started, ["a"])
        self.wait_phase("first", "Running")  # the log can precede the end of the start request
        self.node.agent.stop()
        self.node.agent.start()
        self.wait_allocatable(GPU, "0")
        create("second")  # must not start without its device
        plugin = self.start_plugin()
        self.assertEqual(self.wait_log("second"), "c")
        create("third")
        self.assertEqual(self.status("first")["containerStatuses"][0]["restartCount"], 0)
        self.call("DELETE", f"{PODS}/first")
        self.assertEqual(self.wait_log("third"), "a")
        # 30,000 empty mounts take 60,000 bytes, but exceed the memory limit when they are decoded.
        plugin.allocate_response = b"\x0a\xe0\xd4\x03" + field(2, b"") * 30000
        self.call("DELETE", f"{PODS}/third")
        create("fourth")
        wait_for("the rejection", lambda: "AllocateResponse" in str(self.status("fourth")))
        self.call("DELETE", f"{PODS}/fourth")

    def test_5_shutdown_terminates_regular_pods_before_critical_ones(self):
        scope = {"scopeName": "PriorityClass", "operator": "In", "values": ["system-node-critical"]}
        quotas = "/api/v1/namespaces/default/resourcequotas"
        self.call("POST", quotas, {"metadata": {"name": "critical"}, "spec": {
            "hard": {"pods": "1"}, "scopeSelector": {"matchExpressions": [scope]}}})  # fmt: skip
        wait_for("the quota applies", lambda: self.call("GET", f"{quotas}/critical").get(
            "status", {}).get("used"))  # fmt: skip
        shared = f"{self.node.dir}/shared"
        os.mkdir(shared)
        spec = {"terminationGracePeriodSeconds": 600,
                "volumes": [{"name": "s", "hostPath": {"path": shared}}]}  # fmt: skip
        mounts = [{"name": "s", "mountPath": "/s"}]
        script = "trap '%s; exit 0' TERM; echo up; sleep 1000 & wait"
        self.create("regular", script % "until [ -e /s/go ]; do sleep 0.1; done; echo 1 >>/s/order",
                    spec, volumeMounts=mounts)  # fmt: skip
        spec["priorityClassName"] = "system-node-critical"
        self.create("critical", script % "echo 2 >>/s/order", spec, volumeMounts=mounts)
        self.wait_log("regular")
        self.wait_log("critical")
        for name in ("regular", "critical"):  # a container that is still starting is killed at once
            self.wait_phase(name, "Running")
        self.node.agent.process.send_signal(signal.SIGUSR1)
        wait_for("not ready", lambda: "node is shutting down" in str(self.call("GET", NODE)))
        self.create("late", SLEEP)
        self.assertEqual(self.wait_phase("late", "Failed")["reason"], "NodeShutdown")
        os.mkdir(f"{shared}/go")
        self.assertEqual(self.node.agent.process.wait(HANG_S), 0)
        with open(f"{shared}/order", encoding="ascii") as handle:
            self.assertEqual(handle.read().split(), ["1", "2"])
        for name in ("regular", "critical"):
            status = self.status(name)
            self.assertEqual((status["phase"], status["reason"]), ("Failed", "Terminated"))
            self.assertEqual(status["containerStatuses"][0]["state"]["terminated"]["exitCode"], 0)
            self.assertIn("DisruptionTarget", [c["type"] for c in status["conditions"]])


if __name__ == "__main__":
    if reason := skip_reason():
        print(f"skipped: {reason}")
        sys.exit(SKIP)
    run_tests(__doc__)
