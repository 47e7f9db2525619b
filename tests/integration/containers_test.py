"""Tests real containers with three servers and two nodes, each with an agent and a containerd.

Slow workloads are started once, and each test waits for those that it checks. The tests run in
numeric order, and each leaves the cluster in the state that the next one needs.
"""
import collections
import glob
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time
import unittest
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cluster import (  # noqa: E402
    HANG_S, SKIP, SLOWDOWN_MAX, Cluster, free_ports, run_tests, wait_for,
)  # fmt: skip
from ctl_test import Ctl  # noqa: E402
from nodes import Nodes, mounts_below, skip_reason  # noqa: E402

IMAGE = "tutti.local/sys:busybox"
COUNTERS = ("counter", "counter-2")  # one for each client that follows logs
PODS = "/api/v1/namespaces/default/pods"
REPLICAS = 3
ROTATED_LINES = 400000  # about 30 MB of log, three times the file size limit
SERVE = """
mkdir -p /www && ln -s /config /www/config && echo "$POD_NAME" > /www/index.html
for port in PORTS; do
    echo "trying port $port"
    httpd -f -p "127.0.0.1:$port" -h /www && exit 0
done
exit 1
"""


def container(script, **more):
    return {
        "name": "main", "image": IMAGE, "imagePullPolicy": "Never",
        "command": ["/bin/sh", "-c", script],
        "resources": {"requests": {"cpu": "5m", "memory": "4Mi"}}, **more,
    }  # fmt: skip


def pod(name, main, volumes=(), grace_s=1, **more):
    return {
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {"hostNetwork": True, "terminationGracePeriodSeconds": grace_s,
                 "containers": [main], "volumes": list(volumes), **more},
    }  # fmt: skip


def hello(ports):
    field = [{"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}]
    main = container(
        SERVE.replace("PORTS", " ".join(map(str, ports))), env=field,
        volumeMounts=[{"name": "config", "mountPath": "/config"}],
    )  # fmt: skip
    toleration = {"key": "node.kubernetes.io/unreachable", "operator": "Exists",
            "effect": "NoExecute", "tolerationSeconds": 1}  # fmt: skip
    spec = pod("hello", main, [{"name": "config", "configMap": {"name": "hello"}}],
               tolerations=[toleration])["spec"]  # fmt: skip
    labels = {"app": "hello"}
    return {
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "hello"},
        "spec": {"replicas": REPLICAS, "selector": {"matchLabels": labels},
                 "template": {"metadata": {"labels": labels}, "spec": spec}},
    }  # fmt: skip


def shared(name="shared"):
    return {"name": name, "emptyDir": {}}


def mounted(name, path):
    return [{"name": name, "mountPath": path}]


def probe(command, **more):
    return {"exec": {"command": command}, "periodSeconds": 1, "failureThreshold": 2, **more}


def fixtures():
    """Returns the pods that later tests check, with their ConfigMap and Secrets."""
    both = [
        {"name": "FROM_MAP", "valueFrom": {"configMapKeyRef": {"name": "values", "key": "word"}}},
        {"name": "FROM_SECRET", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "token"}}},
    ]
    reader = container(
        'echo "env $FROM_MAP $FROM_SECRET $word $token"; exec sleep 1000', env=both,
        envFrom=[{"configMapRef": {"name": "values"}}, {"secretRef": {"name": "keys"}}],
        volumeMounts=mounted("secret", "/secret"),
    )  # fmt: skip
    secret = {"name": "secret", "secret": {"secretName": "files", "defaultMode": 0o400}}
    shared_mount = mounted("shared", "/shared")
    crash = container("date +%s >> /shared/starts; exit 3", volumeMounts=shared_mount)
    counter = container("n=0; while true; do n=$((n + 1)); echo line $n; sleep 0.2; done")
    unhealthy = container(
        "touch /tmp/well; sleep 4; rm /tmp/well; exec sleep 1000",
        livenessProbe=probe(["test", "-e", "/tmp/well"]),
    )
    unready = container(
        "exec sleep 1000", volumeMounts=shared_mount,
        readinessProbe=probe(["test", "-e", "/shared/ready"]),
    )  # fmt: skip
    hooks = {"postStart": {"exec": {"command": ["touch", "/shared/hello"]}},
             "preStop": {"exec": {"command": ["touch", "/shared/leaving"]}}}  # fmt: skip
    graceful = container(
        "trap 'test -e /shared/leaving && sleep 2 && echo bye > /shared/bye; exit 0' TERM;"
        "while true; do sleep 0.1; done",
        volumeMounts=shared_mount, lifecycle=hooks,
    )  # fmt: skip
    ignores_term = container("trap '' TERM; while true; do sleep 0.1; done")
    return [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "values"},
         "data": {"word": "plain"}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "keys"},
         "stringData": {"token": "in-env"}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "files"},
         "stringData": {"token": "hidden-1"}},
        pod("reader", reader, [secret]),
        pod("crash", crash, [shared()]),
        *(pod(name, counter) for name in COUNTERS),
        pod("sick", unhealthy),
        pod("shy", unready, [shared()]),
        pod("polite", graceful, [{"name": "shared", "hostPath": {"path": "POLITE"}}], grace_s=20),
        pod("deaf", ignores_term, grace_s=2),
    ]  # fmt: skip


def status_of(pod_object):
    """Returns the status of the first container, or {} if there is none yet."""
    return (pod_object["status"].get("containerStatuses") or [{}])[0]


def restarts(pod_object):
    return status_of(pod_object).get("restartCount", 0)


def is_ready(pod_object):
    return any(c["type"] == "Ready" and c["status"] == "True"
               for c in pod_object["status"].get("conditions", []))  # fmt: skip


def id_of(pod_object):
    return status_of(pod_object)["containerID"].removeprefix("containerd://")


class ContainersTest(unittest.TestCase):
    """All tests share one cluster."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.nodes = cls.enterClassContext(Nodes(cls.cluster, 2))
        cls.ctl = Ctl(cls.cluster, list(cls.cluster.servers.values()))
        cls.ports = free_ports(2 * REPLICAS + 2)
        cls.graceful_dir = f"{cls.cluster.dir}/polite"
        os.mkdir(cls.graceful_dir)
        for name in cls.nodes:
            cls.ctl.ok("wait", f"node/{name}", "--for=create", f"--timeout={HANG_S}s")
            cls.ctl.ok("wait", f"node/{name}", "--for=condition=Ready", f"--timeout={HANG_S}s")
        greeting = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "hello"},
                    "data": {"greeting": "first"}}  # fmt: skip
        cls.apply(greeting, hello(cls.ports), *fixtures())

    def setUp(self):
        if not self.cluster.keep:
            print(f"[{time.monotonic():.0f}] {self.id().rpartition('.')[2]}", flush=True)

    def run(self, result=None):
        failed = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > failed:
            type(self).cluster.keep = True  # prints the log tails

    @classmethod
    def apply(cls, *objects):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        return cls.ctl.ok("apply", "-f", "-", stdin=text.replace("POLITE", cls.graceful_dir))

    def get(self, path):
        with self.cluster.pooled_client() as client:
            response = client.call("GET", path)
        self.assertEqual(response.code, 200, response.text)
        return response.json

    def pod(self, name):
        return self.get(f"{PODS}/{name}")

    def wait_pod(self, name, what, condition, timeout_s=30):
        return wait_for(f"pod {name}: {what}", lambda: (p := self.pod(name)) and condition(p) and p,
                        timeout_s, 0.05)  # fmt: skip

    def wait_running(self, name):
        return self.wait_pod(name, "runs", lambda p: "running" in status_of(p).get("state", {}))

    def web(self):
        """Returns the Deployment's pods that are not being deleted, by name."""
        items = self.get(f"{PODS}?labelSelector=app%3Dhello")["items"]
        return {p["metadata"]["name"]: p for p in items
                if "deletionTimestamp" not in p["metadata"]}  # fmt: skip

    def wait_web(self, timeout_s=30):
        def complete():
            pods = self.web()
            return len(pods) == REPLICAS and all(map(is_ready, pods.values())) and pods

        return wait_for("all replicas are ready", complete, timeout_s, 0.05)

    def wait_serving(self):
        """Waits until exactly the current replicas respond; Ready does not imply listening."""
        pods = self.wait_web()
        wait_for("each replica responds", lambda: set(self.pages().values()) == set(pods))
        return pods

    def node_of(self, pod_object):
        return self.nodes[pod_object["spec"]["nodeName"]]

    def fetch(self, port, path):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=20) as response:
                return response.read().decode().strip()
        except (OSError, http.client.HTTPException):
            return None

    def pages(self, path="/"):
        """Returns the response of each web server, by port."""
        found = {port: self.fetch(port, path) for port in self.ports}
        return {port: text for port, text in found.items() if text is not None}

    def volume(self, pod_object, name):
        data = self.node_of(pod_object).data_dir
        return f"{data}/pods/{pod_object['metadata']['uid']}/volumes/{name}"

    def delete(self, path, **options):
        with self.cluster.pooled_client() as client:
            response = client.call("DELETE", path, options)
        self.assertIn(response.code, (200, 202), response.text)
        return response.json

    def wait_deleted(self, name, timeout_s=30):
        def is_deleted():
            with self.cluster.pooled_client() as client:
                return client.call("GET", f"{PODS}/{name}").code == 404

        wait_for(f"pod {name} is gone", is_deleted, timeout_s, 0.02)

    # ---- basics ----

    def test_01_a_deployment_serves_its_config_map(self):
        self.wait_serving()
        self.assertEqual(set(self.pages("/config/greeting").values()), {"first"})
        path = "/apis/apps/v1/namespaces/default/deployments/hello"
        wait_for("available", lambda: self.get(path)["status"].get("availableReplicas") == REPLICAS)
        used = {self.node_of(p).name for p in self.web().values()}
        self.assertEqual(used, set(self.nodes), "the replicas share one node")

    def test_02_a_changed_config_map_reaches_running_containers(self):
        before = {name: id_of(p) for name, p in self.web().items()}
        self.ctl.ok("apply", "-f", "-", stdin=json.dumps(
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "hello"},
             "data": {"greeting": "second"}}))  # fmt: skip
        wait_for("the new text",
                 lambda: set(self.pages("/config/greeting").values()) == {"second"})
        self.assertEqual({name: id_of(p) for name, p in self.web().items()}, before)

    def test_03_environment_and_secret_volume(self):
        reader = self.wait_running("reader")
        output = wait_for("its first line", lambda: self.ctl.ok("logs", "reader"))
        self.assertEqual(output, "env plain in-env plain in-env\n")
        path = f"{self.volume(reader, 'secret')}/token"
        with open(path, encoding="ascii") as handle:
            self.assertEqual(handle.read(), "hidden-1")
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o400)
        mount = next(line for line in mounts_below(self.node_of(reader).data_dir)
                     if line.split()[1] == self.volume(reader, "secret"))  # fmt: skip
        self.assertEqual(mount.split()[2], "tmpfs")
        self.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "files"},
                    "stringData": {"token": "hidden-2"}})  # fmt: skip

        def renewed():
            with open(path, encoding="ascii") as handle:
                return handle.read() == "hidden-2"

        wait_for("the new secret in the volume", renewed)
        found = subprocess.run(["grep", "-rlsF", "hidden-", "--exclude=*.log", self.cluster.dir],
                               capture_output=True, text=True, check=False,
                               timeout=HANG_S)  # fmt: skip
        leaks = [name for name in found.stdout.split() if not name.startswith(path[:-5])]
        self.assertEqual(leaks, [], "a secret is stored on disk")

    def test_21_container_authenticates_as_its_service_account(self):
        token_dir = "/var/run/secrets/kubernetes.io/serviceaccount"
        script = (f"cd {token_dir}; cat namespace; echo; cat token; echo;"
                  "echo $KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT; exec sleep 1000")
        robot = pod("robot", container(script, securityContext={"runAsUser": 4711}))
        robot["spec"]["serviceAccountName"] = "robot"
        account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "robot"}}
        self.apply(account, robot)
        found = self.wait_running("robot")
        lines = wait_for("what it sees", lambda: len(
            output := self.ctl.ok("logs", "robot").splitlines()) == 3 and output)  # fmt: skip
        self.assertEqual(lines[0], "default")
        host, _, port = lines[2].rpartition(":")
        with open(f"{self.access(found)}/ca.crt", encoding="ascii") as handle:
            context = ssl.create_default_context(cadata=handle.read())

        def whoami():
            connection = http.client.HTTPSConnection(
                host, int(port), context=context, timeout=HANG_S
            )
            headers = {"Authorization": "Bearer " + lines[1], "Content-Type": "application/json"}
            path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
            connection.request("POST", path, "{}", headers)
            response = connection.getresponse()
            text = response.read()
            connection.close()
            return response.status, json.loads(text)

        code, review = whoami()
        self.assertEqual(code, 201, review)
        user = review["status"]["userInfo"]
        self.assertEqual(user["username"], "system:serviceaccount:default:robot")
        self.assertEqual(user["extra"]["authentication.kubernetes.io/pod-name"], ["robot"])
        self.delete(f"{PODS}/robot")
        self.wait_deleted("robot")
        wait_for("the token is dead", lambda: whoami()[0] == 401)

    def access(self, pod_object):
        """Returns the path of the pod's ServiceAccount volume on its node."""
        names = [volume["name"] for volume in pod_object["spec"]["volumes"]]
        return self.volume(pod_object, next(n for n in names if n.startswith("kube-api-access-")))

    # ---- container restarts ----

    def test_04_a_killed_container_is_restarted_and_counted(self):
        before = self.web()
        name = sorted(before)[0]
        self.node_of(before[name]).kill_container(id_of(before[name]))
        began = time.monotonic()
        after = self.wait_pod(name, "one restart", lambda p: restarts(p) == 1 and is_ready(p))
        print(f"restart reported after {time.monotonic() - began:.2f} s", flush=True)
        ended = status_of(after)["lastState"]["terminated"]
        self.assertEqual(ended["exitCode"], 137)
        self.assertEqual(ended["containerID"], f"containerd://{id_of(before[name])}")
        for other in set(before) - {name}:
            self.assertEqual(id_of(self.pod(other)), id_of(before[other]))
        self.node_of(after).kill_container(id_of(after))
        waiting = self.wait_pod(name, "backs off", lambda p: "waiting" in status_of(p)["state"])
        self.assertEqual(status_of(waiting)["state"]["waiting"]["reason"], "CrashLoopBackOff")
        self.assertFalse(is_ready(waiting))

    def test_08_restarts_back_off(self):
        crash = self.pod("crash")
        path = f"{self.volume(crash, 'shared')}/starts"

        def starts():
            with open(path, encoding="ascii") as handle:
                return [int(line) for line in handle]

        times = wait_for("three starts", lambda: len(s := starts()) >= 3 and s, 60, 0.2)
        self.assertLess(times[1] - times[0], 9, "the first restart is at once, not 10 s later")
        self.assertGreaterEqual(times[2] - times[1], 9, "the second one waits 10 s")
        crash = self.wait_pod("crash", "counts", lambda p: restarts(p) >= 2)
        self.assertEqual(status_of(crash)["lastState"]["terminated"]["exitCode"], 3)

    # ---- logs ----

    def test_05_logs(self):
        self.wait_running("counter")
        wait_for("some lines", lambda: self.ctl.ok("logs", "counter").count("\n") > 5)
        lines = self.ctl.ok("logs", "counter").splitlines()
        self.assertEqual(lines, [f"line {i + 1}" for i in range(len(lines))])
        tail = self.ctl.ok("logs", "counter", "--tail=2").splitlines()
        self.assertEqual(len(tail), 2)
        self.assertGreaterEqual(int(tail[0].split()[1]), len(lines) - 1)
        self.assertIn("previous terminated container", self.ctl.fails(2, "logs", "counter", "-p"))
        for name, command in zip(COUNTERS, self.clients()):
            self.follow(command, name)

    def clients(self):
        """Returns the `logs` command lines of tuttictl and, if installed, kubectl."""
        tuttictl = [self.ctl.program, "logs", f"--kubeconfig={self.ctl.kubeconfig}"]
        kubectl = ["kubectl", f"--kubeconfig={self.ctl.kubeconfig}",
                  f"--cache-dir={self.cluster.dir}/cache", "logs"]  # fmt: skip
        return [tuttictl, kubectl] if shutil.which("kubectl") else [tuttictl]

    def follow(self, command, name):
        """Checks that `logs -f` streams new lines and exits when the container is killed."""
        counter = self.wait_running(name)
        with subprocess.Popen([*command, name, "-f", "--tail=1"], stdout=subprocess.PIPE,
                              text=True) as follower:  # fmt: skip
            numbers = [int(follower.stdout.readline().split()[1]) for _ in range(4)]
            self.assertEqual(numbers, list(range(numbers[0], numbers[0] + 4)))
            self.node_of(counter).kill_container(id_of(counter))
            rest = follower.stdout.read().splitlines()
            self.assertEqual(follower.wait(10 * SLOWDOWN_MAX), 0)
        last = int(rest[-1].split()[1]) if rest else numbers[-1]
        self.wait_pod(name, "is restarted", lambda p: restarts(p) == 1
                      and "running" in status_of(p)["state"])  # fmt: skip
        done = subprocess.run([*command, name, "--previous", "--tail=1"], capture_output=True,
                              text=True, check=True, timeout=HANG_S)  # fmt: skip
        self.assertEqual(done.stdout, f"line {last}\n")

    def test_06_logs_are_rotated_and_lose_nothing(self):
        # The writer stays at most two steps ahead of the reader; one rotated file (10 MB) is kept.
        step = 20000
        script = (f"i=1; while [ $i -lt {ROTATED_LINES} ]; do seq $i $((i + {step - 1})); "
                  f"until [ -e /shared/$i ]; do sleep 0.05; done; sleep 0.3; i=$((i + {step})); "
                  "done; exec sleep 1000")  # fmt: skip
        shared_mount = mounted("shared", "/shared")
        self.apply(pod("writer", container(script, volumeMounts=shared_mount), [shared()]))
        writer = self.wait_running("writer")
        seen_dir = self.volume(writer, "shared")
        command = [*self.clients()[0], "writer", "-f"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as follower:
            timer = threading.Timer(HANG_S, follower.kill)
            timer.start()
            due = 1
            for line in follower.stdout:
                self.assertEqual(int(line), due, "lines were lost or mixed")
                if due % step == 1:
                    open(f"{seen_dir}/{due}", "w", encoding="ascii").close()
                due += 1
                if due > ROTATED_LINES:
                    break
            timer.cancel()
            follower.kill()
        self.assertGreater(due, ROTATED_LINES, "the follower's stream ended early")
        uid = writer["metadata"]["uid"]
        logs = f"{self.node_of(writer).data_dir}/logs/default_writer_{uid}/main"
        names = ["0.log", "0.log.1"]
        wait_for("two files of the log", lambda: sorted(os.listdir(logs)) == names)
        total = sum(os.path.getsize(f"{logs}/{name}") for name in names)
        self.assertLess(total, 45 << 20, "rotation keeps too much")
        self.delete(f"{PODS}/writer", gracePeriodSeconds=0)

    # ---- probes ----

    def test_07_liveness_and_readiness(self):
        unhealthy = self.wait_pod("sick", "is restarted", lambda p: restarts(p) >= 1)
        self.assertEqual(status_of(unhealthy)["lastState"]["terminated"]["exitCode"], 137)
        unready = self.wait_running("shy")
        self.assertFalse(is_ready(unready))
        with open(f"{self.volume(unready, 'shared')}/ready", "w", encoding="ascii"):
            pass
        self.wait_pod("shy", "is ready", is_ready)
        os.unlink(f"{self.volume(unready, 'shared')}/ready")
        unready = self.wait_pod("shy", "is ready no more", lambda p: not is_ready(p))
        self.assertEqual(restarts(unready), 0)

    # ---- pod termination ----

    def assert_nothing_left(self, pod_object):
        node, uid = self.node_of(pod_object), pod_object["metadata"]["uid"]

        def left():
            files = [path for below in ("pods", "logs")
                     for path in glob.glob(f"{node.data_dir}/{below}/*{uid}*")]  # fmt: skip
            with open("/proc/self/mounts", encoding="utf-8") as handle:
                mounts = [line for line in handle if uid in line]
            return files + mounts + [i for i in node.containers() if i == id_of(pod_object)]

        wait_for(f"nothing is left: {left()}", lambda: not left())

    def test_09_deletion_with_grace_leaves_nothing(self):
        graceful, ignores_term = self.wait_running("polite"), self.wait_running("deaf")
        began = time.monotonic()
        self.assertTrue(os.path.exists(f"{self.graceful_dir}/hello"), "no postStart hook")
        marked = self.delete(f"{PODS}/polite")
        self.delete(f"{PODS}/deaf")
        self.assertEqual(marked["metadata"]["deletionGracePeriodSeconds"], 20)
        self.wait_deleted("polite")
        self.assertGreaterEqual(time.monotonic() - began, 2)
        self.assertTrue(os.path.exists(f"{self.graceful_dir}/bye"), "killed before it finished")
        self.wait_deleted("deaf")
        self.assertGreaterEqual(time.monotonic() - began, 2)
        self.assertLess(time.monotonic() - began, 20, "the whole grace was waited out")
        self.assert_nothing_left(graceful)
        self.assert_nothing_left(ignores_term)

    # ---- process failures ----

    def test_10_restarted_agent_adopts_running_containers(self):
        self.wait_serving()
        before = {p["metadata"]["name"]: p for p in self.get(PODS)["items"]
                  if p["metadata"]["name"] in {*self.web(), "reader", "shy"}}  # fmt: skip
        for node in self.nodes.values():
            node.agent.kill()
        self.assertEqual(len(self.pages()), REPLICAS, "containers end with their agent")
        victim = before["reader"]
        self.node_of(victim).kill_container(id_of(victim))
        with self.node_of(victim).expect_subpath_cleanup(victim["metadata"]["uid"]):
            for node in self.nodes.values():
                node.agent.start()
        name, count = victim["metadata"]["name"], restarts(victim)
        self.wait_pod(name, "its end while the agent was away is seen",
                      lambda p: restarts(p) == count + 1)
        for other in set(before) - {name}:
            now = self.pod(other)
            self.assertEqual(id_of(now), id_of(before[other]), f"{other} was restarted")
            self.assertEqual(restarts(now), restarts(before[other]))

    def test_11_a_killed_leader_keeps_containers(self):
        before = self.wait_web()
        leader = self.cluster.leader()
        leader.kill()
        began = time.monotonic()
        self.assertEqual(len(self.pages()), REPLICAS)
        self.cluster.leader()
        used = [self.node_of(p) for p in before.values()]  # each node must keep a replica
        name = max(sorted(before), key=lambda n: used.count(self.node_of(before[n])))
        self.delete(f"{PODS}/{name}")
        after = self.wait_web()
        self.assertNotIn(name, after)
        print(f"replaced {time.monotonic() - began:.1f} s after the leader's end", flush=True)
        for other in set(before) - {name}:
            self.assertEqual(id_of(after[other]), id_of(before[other]), f"{other} was restarted")
        leader.start(wait=True)

    def check_endpoint_is_restored(self):
        """Checks that the agent restores its port, which typed Kubernetes clients set to 0 when
        they patch the status.
        """
        at = "/api/v1/nodes/n1"
        endpoints = self.get(at)["status"]["daemonEndpoints"]
        wrong = {"status": {"daemonEndpoints": {"kubeletEndpoint": {"Port": 0}}}}
        with self.cluster.pooled_client() as client:
            response = client.call("PATCH", f"{at}/status", wrong,
                                 {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        self.assertEqual(response.code, 200, response.text)
        wait_for("the node reports its agent's port",
                 lambda: self.get(at)["status"]["daemonEndpoints"] == endpoints)  # fmt: skip

    def test_12_a_killed_containerd_keeps_containers(self):
        before = self.wait_serving()
        node = self.nodes["n1"]
        node.kill_containerd()

        def ready(expected_status):
            conditions = self.get("/api/v1/nodes/n1")["status"]["conditions"]
            return next(c["status"] for c in conditions if c["type"] == "Ready") == expected_status

        wait_for("the node is not ready without a runtime", lambda: ready("False"))
        self.assertEqual(len(self.pages()), REPLICAS)
        node.start_containerd()
        wait_for("the node is ready again", lambda: ready("True"))
        self.check_endpoint_is_restored()
        for name, was in before.items():
            self.assertEqual(id_of(self.pod(name)), id_of(was), f"{name} was restarted")
        victim = next(p for p in before.values() if self.node_of(p) is node)
        node.kill_container(id_of(victim))
        self.wait_pod(victim["metadata"]["name"], "its end is seen", lambda p: id_of(p) !=
                      id_of(victim) or "waiting" in status_of(p)["state"])  # fmt: skip

    def test_13_new_certificates_are_used_without_a_restart(self):
        node = self.nodes["n1"]

        def serial():
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.load_verify_locations(f"{self.cluster.pki}/ca.crt")
            context.load_cert_chain(f"{self.cluster.pki}/s1.crt", f"{self.cluster.pki}/s1.key")
            with socket.create_connection(("127.0.0.1", node.port), HANG_S) as plain:
                with context.wrap_socket(plain) as tls:
                    return tls.getpeercert()["serialNumber"]

        before, pid = serial(), node.agent.process.pid
        self.cluster.issue("agent", "n1")
        wait_for("the new certificate is shown", lambda: serial() != before)
        self.assertEqual(node.agent.process.pid, pid)
        self.assertTrue(self.ctl.ok("logs", "reader"))

    # ---- Events ----

    def reasons(self, kind, name):
        """Returns an object's Event counts by reason, summed because a restarted agent creates new
        Events.
        """
        items = self.get("/api/v1/events?fieldSelector="
                         f"involvedObject.kind%3D{kind},involvedObject.name%3D{name}")["items"]
        counts = collections.Counter()
        for event in items:
            counts[event["reason"]] += event["count"]
        return counts

    def test_14_events_are_recorded(self):
        expected = {
            ("Deployment", "hello"): {"ScalingReplicaSet"},
            ("Pod", "crash"): {"Scheduled", "Pulled", "Created", "Started", "BackOff"},
            ("Pod", "sick"): {"Unhealthy", "Killing"},
            ("Pod", "shy"): {"Unhealthy"},
            ("Node", "n1"): {"Starting", "NodeNotReady", "NodeReady"},
        }
        for (kind, name), reasons in expected.items():
            wait_for(f"{reasons} of {kind} {name}, not only {self.reasons(kind, name)}",
                     lambda k=kind, n=name, r=reasons: r <= set(self.reasons(k, n)))
        wait_for("three starts", lambda: self.reasons("Pod", "crash")["Started"] >= 3)
        owner = next(iter(self.web().values()))["metadata"]["ownerReferences"][0]["name"]
        self.assertIn("SuccessfulCreate", self.reasons("ReplicaSet", owner))
        self.assertIn("Started container main", self.ctl.ok("describe", "pod/crash"))
        self.assertIn("BackOff", self.ctl.ok("events", "pod/crash"))
        metrics = ""
        for server in self.cluster.running():  # a newly elected leader has written none
            with server.client() as client:
                metrics += client.call("GET", "/metrics").text
        self.assertRegex(metrics, r"(?m)^tutti_events_written_total [1-9]")
        self.assertRegex(metrics, r"(?m)^tutti_events_dropped_total \d")

    # ---- pod spec features ----

    def waiting(self, name, reason="CreateContainerConfigError"):
        """Waits until the container is waiting for `reason` and returns the message."""
        found = self.wait_pod(name, f"waits: {reason}", lambda p: status_of(p).get(
            "state", {}).get("waiting", {}).get("reason") == reason)  # fmt: skip
        return status_of(found)["state"]["waiting"]["message"]

    def ended(self, name):
        """Waits for a single-container pod to finish and returns its terminated state."""
        found = self.wait_pod(name, "ended", lambda p: p["status"]["phase"] in
                              ("Succeeded", "Failed") and status_of(p)["state"])  # fmt: skip
        return status_of(found)["state"]["terminated"]

    def test_18_security_settings_are_enforced_or_block_start(self):
        once = {"restartPolicy": "Never"}
        show = "echo $(id -u) $(cat /proc/sys/kernel/shm_rmid_forced) >/dev/termination-log"
        non_root = {"runAsNonRoot": True, "runAsUser": 65534}
        sysctls = [{"name": "kernel.shm_rmid_forced", "value": "1"}]
        absent = {"seccompProfile": {"type": "Localhost", "localhostProfile": "absent.json"}}
        self.apply(
            pod("root", container("id", securityContext={"runAsNonRoot": True}), **once),
            pod("filter", container("id", securityContext=absent), **once),
            pod("users", container("id"), hostUsers=False, hostNetwork=False, **once),
            pod("tuned", container(show, securityContext=non_root),
                securityContext={"sysctls": sysctls}, **once),
        )  # fmt: skip
        self.assertIn("image will run as root", self.waiting("root"))
        self.assertIn("absent.json", self.waiting("filter"))
        self.assertIn("user namespaces", self.waiting("users"))
        self.assertEqual(self.ended("tuned")["message"], "65534 1\n")
        self.assertIn("runAsNonRoot", self.ctl.ok("describe", "pod/root"))
        for name in ("root", "filter", "users", "tuned"):
            self.delete(f"{PODS}/{name}")

    def test_23_runtime_class_selects_the_handler(self):
        self.apply(*({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass",
                      "metadata": {"name": f"by-{handler}"}, "handler": handler}
                     for handler in ("runc", "absent")))  # fmt: skip
        self.apply(*(pod(handler, container("exec sleep 1000"), runtimeClassName=f"by-{handler}")
                     for handler in ("runc", "absent")))  # fmt: skip
        self.wait_running("runc")
        wait_for("an Event reports the reason", lambda: "FailedCreatePodSandBox" in
                 self.reasons("Pod", "absent"))  # fmt: skip
        self.assertIn('no runtime for "absent" is configured',
                      self.ctl.ok("describe", "pod/absent"))
        for name in ("runc", "absent"):
            self.delete(f"{PODS}/{name}", gracePeriodSeconds=0)

    def test_19_sub_paths_and_resource_field_refs(self):
        limits = {"limits": {"memory": "64Mi", "cpu": "500m"}}
        field = [{"name": name, "valueFrom": {"resourceFieldRef": {"resource": what, **more}}}
                 for name, what, more in (("MEMORY", "limits.memory", {}),
                                          ("CPU", "limits.cpu", {"divisor": "1m"}))]  # fmt: skip
        mounts = [{"name": "map", "mountPath": "/etc/word", "subPath": "word"},
                  {"name": "shared", "mountPath": "/own", "subPathExpr": "$(MEMORY)/x"},
                  {"name": "shared", "mountPath": "/all"}]  # fmt: skip
        script = ("touch /own/made; echo $MEMORY $CPU $(cat /etc/word) $(ls /all/67108864/x) "
                  ">/dev/termination-log; exit 3")  # fmt: skip
        good = container(script, env=field, volumeMounts=mounts) | {"resources": limits}
        out = container("ls /x", volumeMounts=[{"name": "h", "mountPath": "/x", "subPath": "out"}])
        os.symlink("/etc", f"{self.graceful_dir}/out")
        self.apply(
            pod("parts", good, [shared(), {"name": "map", "configMap": {"name": "values"}}],
                restartPolicy="Never"),
            pod("thief", out, [{"name": "h", "hostPath": {"path": "POLITE"}}]),
        )  # fmt: skip
        ended = self.ended("parts")
        self.assertEqual((ended["exitCode"], ended.get("message")),
                         (3, "67108864 500 plain made\n"), ended)  # fmt: skip
        self.assertIn("escapes its volume", self.waiting("thief"))
        parts = self.pod("parts")
        for name in ("parts", "thief"):
            self.delete(f"{PODS}/{name}")
            self.wait_deleted(name)
        self.assert_nothing_left(parts)
        self.assertTrue(os.path.islink(f"{self.graceful_dir}/out"))

    def test_20_active_deadline_and_readiness_gates(self):
        gates = [{"conditionType": "example.org/open"}]
        self.apply(pod("brief", container("exec sleep 1000"), activeDeadlineSeconds=2),
                   pod("gated", container("exec sleep 1000"), readinessGates=gates))  # fmt: skip
        brief = self.wait_pod("brief", "is over", lambda p: p["status"]["phase"] == "Failed")
        self.assertEqual(brief["status"]["reason"], "DeadlineExceeded")
        self.wait_running("gated")
        self.assertFalse(is_ready(self.pod("gated")))
        condition = {"type": "example.org/open", "status": "True"}
        with self.cluster.client() as client:
            response = client.call(
                "PATCH", f"{PODS}/gated/status", {"status": {"conditions": [condition]}},
                {"Content-Type": "application/strategic-merge-patch+json"},
            )  # fmt: skip
        self.assertEqual(response.code, 200, response.text)
        self.wait_pod("gated", "is ready", is_ready)
        for name in ("brief", "gated"):
            self.delete(f"{PODS}/{name}", gracePeriodSeconds=0)

    def test_22_sidecar_runs_until_the_main_container_exits(self):
        shared_mount = mounted("shared", "/shared")
        serve = ("trap 'touch /shared/late; exit 0' TERM; touch /shared/up;"
                 "while true; do sleep 0.1; done")  # fmt: skip
        serves = probe(["test", "-e", "/shared/up"], failureThreshold=30)
        side = container(serve, volumeMounts=shared_mount, restartPolicy="Always",
                         startupProbe=serves) | {"name": "side"}  # fmt: skip
        work = container("test -e /shared/up && ! test -e /shared/late", volumeMounts=shared_mount)
        self.apply(pod("paired", work, [shared()], restartPolicy="Never", initContainers=[side]))
        self.assertEqual(self.ended("paired")["exitCode"], 0)
        paired = self.pod("paired")
        self.assertEqual(paired["status"]["phase"], "Succeeded")
        wait_for("the sidecar receives SIGTERM",
                 lambda: os.path.exists(f"{self.volume(paired, 'shared')}/late"))
        self.delete(f"{PODS}/paired")

    # ---- unsupported features ----

    def test_15_unsupported_fields_produce_a_warning(self):
        odd = pod("odd", container("exec sleep 1000"), schedulingGates=[{"name": "a/b"}])
        text = json.dumps(odd)
        expected = "spec.schedulingGates: not supported yet: the field is stored but has no effect"
        done = self.ctl.run("apply", "--dry-run=server", "-f", "-", stdin=text)
        self.assertEqual((done.returncode, done.stderr), (0, f"Warning: {expected}\n"))
        if shutil.which("kubectl"):
            done = subprocess.run(
                ["kubectl", f"--kubeconfig={self.ctl.kubeconfig}",
                 f"--cache-dir={self.cluster.dir}/cache", "create", "--dry-run=server", "-f", "-"],
                input=text, capture_output=True, text=True, check=True, timeout=HANG_S,
            )  # fmt: skip
            self.assertIn(f"Warning: {expected}", done.stderr)

    def test_17_pod_without_a_network_is_pending_and_deleted_immediately(self):
        # These nodes have no CNI configuration, so only hostNetwork pods can start.
        alone = pod("alone", container("exec sleep 1000"), grace_s=30, hostNetwork=False)
        self.apply(alone)
        wait_for("an Event reports the reason", lambda: "FailedCreatePodSandBox" in
                 self.reasons("Pod", "alone"))  # fmt: skip
        self.assertIn("network is not ready", self.ctl.ok("describe", "pod/alone"))
        self.assertEqual(self.pod("alone")["status"]["phase"], "Pending")
        self.delete(f"{PODS}/alone")
        self.wait_deleted("alone", 25)  # its grace period is 30 s

    # ---- node failure ----

    def test_16_pods_of_a_lost_node_are_replaced(self):
        before = self.wait_web(60)
        used = [self.node_of(p) for p in before.values()]
        lost, other = sorted(self.nodes.values(), key=used.count, reverse=True)
        moved = [name for name, p in before.items() if self.node_of(p) is lost]
        lost.agent.kill()

        def marked():
            node = self.get(f"/api/v1/nodes/{lost.name}")
            taints = {t["key"] for t in node.get("spec", {}).get("taints", [])}
            status = next(c["status"] for c in node["status"]["conditions"] if c["type"] == "Ready")
            return status == "Unknown" and "node.kubernetes.io/unreachable" in taints

        wait_for("the node is marked", marked, 60)
        wait_for("its pods have left", lambda: not set(moved) & set(self.web()), 30)
        after = self.wait_web(30)
        self.assertEqual({self.node_of(p).name for p in after.values()}, {other.name})
        for name in set(before) - set(moved):
            self.assertEqual(id_of(after[name]), id_of(before[name]), f"{name} was restarted")
        lost.agent.start()

        def back():
            node = self.get(f"/api/v1/nodes/{lost.name}")
            status = next(c["status"] for c in node["status"]["conditions"] if c["type"] == "Ready")
            return status == "True" and not node.get("spec", {}).get("taints")

        wait_for("the node is back", back)
        replaced = {id_of(before[name]) for name in moved}
        wait_for("what was replaced is stopped", lambda: not replaced & set(lost.tasks()), 30)
        wait_for("only the live replicas answer",
                 lambda: set(self.pages().values()) == set(self.web()))  # fmt: skip


if __name__ == "__main__":
    reason = skip_reason()
    if reason:
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    run_tests(__doc__)
