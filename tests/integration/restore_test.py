#!/usr/bin/env python3
"""Tests where a restore can write, the pause that follows it, and that it keeps idempotency keys.

Usage: restore_test.py [unittest arguments]
"""
import concurrent.futures
import http.server
import json
import os
import shutil
import subprocess
import threading
import time
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for
from security_test import openssl

FLOW = "/apis/workflow.tutti.dev/v1/namespaces/default"
EVENTS = "/apis/events.tutti.dev/v1/namespaces/default"
MERGE = {"Content-Type": "application/merge-patch+json"}


class Service(http.server.BaseHTTPRequestHandler):
    """Records the path and key of each request. Responds once the test releases it."""

    def do_POST(self):
        self.server.calls.append((self.path, self.headers["Idempotency-Key"]))
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.released.wait()
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def create(cluster, path, name, spec):
    cluster.call("POST", path, {"metadata": {"name": name}, "spec": spec}, codes=(201, 409))


def restore(cluster):
    """Replaces the only server with a restore of the backup, and restarts it once."""
    server = cluster.servers["s1"]
    server.kill()
    shutil.rmtree(server.data_dir)
    cluster.ctl("cluster", "restore", "--from", f"{cluster.dir}/backup", "--data-dir",
                server.data_dir, "--name", "s1", "--peer-address", server.peer_address)  # fmt: skip
    server.membership = []
    server.start(wait=True)
    server.kill()
    server.start(wait=True)


def is_paused(cluster):
    with cluster.client() as client:
        return "tutti_cluster_paused 1" in client.call("GET", "/metrics").text


class Nodes:
    """Joins nodes and acts as their agents."""

    def __init__(self, test, cluster):
        self.test, self.cluster = test, cluster

    def post(self, user, path, body):
        def attempt():
            with self.cluster.client(user=user) as client:
                response = client.call("POST", path, body)
            return response if response.code < 500 else None

        response = wait_for(f"POST {path}", attempt)
        self.test.assertEqual(response.code, 201, response.text)
        return response.json

    def certify(self, name, user, path, **body):
        """Replaces the node's key and certificate by a request that `user` makes."""
        files = f"{self.cluster.pki}/{name}"
        csr = openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                      "-nodes", "-subj", "/CN=x/OU=x", "-keyout", f"{files}.new")  # fmt: skip
        issued = self.post(user, f"/tutti/v1/{path}", {"csr": csr, "name": name, **body})
        os.replace(f"{files}.new", f"{files}.key")
        with open(f"{files}.crt", "w", encoding="ascii") as handle:
            handle.write(issued["certificate"])
        self.cluster.contexts.pop(name, None)

    def token(self, name, *options):
        return self.cluster.ctl("pki", "token", "agent", "--name", name, *options).strip()

    def register(self, name):
        node = self.post(name, "/api/v1/nodes", {"metadata": {"name": name}})
        return node["metadata"].get("labels", {}).get("tutti.dev/dedicated-namespace")


class Restore(unittest.TestCase):
    def start_with_service(self):
        service = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Service)
        service.calls, service.released = [], threading.Event()
        threading.Thread(target=service.serve_forever, daemon=True).start()
        self.addCleanup(service.server_close)
        self.addCleanup(service.shutdown)
        self.addCleanup(service.released.set)
        url = f"http://127.0.0.1:{service.server_port}"
        cluster = self.enterContext(Cluster(count=1, options=["--egress", url]))
        return service, url, cluster

    def test_data_directory(self):
        cluster = self.enterContext(Cluster(count=1))
        server = cluster.servers["s1"]
        create(cluster, f"{FLOW}/statemachines", "kept", {"definition": json.dumps(
            {"StartAt": "a", "States": {"a": {"Type": "Succeed"}}})})  # fmt: skip
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        server.kill()

        def restore_to(path, *options, name="s1", code=0):
            cluster.ctl("cluster", "restore", "--from", f"{cluster.dir}/backup", "--data-dir", path,
                        "--name", name, "--peer-address", server.peer_address, *options,
                        code=code)  # fmt: skip

        new, disk, used = (f"{cluster.dir}/{name}" for name in ("new", "disk", "used"))
        restore_to(f"{new}/")
        self.assertCountEqual(os.listdir(new), ["lock", "member"])
        restore_to(new, code=6)
        os.makedirs(f"{used}/other")
        restore_to(used, code=6)
        self.assertEqual(os.listdir(used), ["other"])

        # A mount point cannot be replaced, so the directory must keep its inode.
        os.makedirs(f"{disk}/lost+found")
        inode = os.stat(disk).st_ino
        restore_to(f"{disk}/", "--audit-dir", f"{cluster.dir}/absent", code=None)
        self.assertCountEqual(os.listdir(disk), [".restoring", "lock", "lost+found"])
        restore_to(disk)
        self.assertCountEqual(os.listdir(disk), ["lock", "lost+found", "member"])
        self.assertEqual(os.stat(disk).st_ino, inode)
        if os.geteuid() == 0:
            os.chown(f"{disk}/member", 1, -1)
            with self.assertRaisesRegex(RuntimeError, "belongs to the user ID 1,"):
                cluster.ctl("cluster", "recover", "--data-dir", disk)
            os.chown(f"{disk}/member", 0, -1)
        cluster.ctl("cluster", "recover", "--data-dir", f"{disk}/")

        server.data_dir, server.membership = f"{cluster.dir}/misnamed", []
        restore_to(server.data_dir, name="s2")
        done = subprocess.run(server.command(), text=True, capture_output=True, timeout=HANG_S)
        self.assertIn("the server s2, not of s1", done.stderr)
        server.data_dir = disk
        server.start(wait=True)
        cluster.call("GET", f"{FLOW}/statemachines/kept")

    def test_retried_creation_returns_no_object_that_does_not_exist(self):
        cluster = self.enterContext(Cluster(count=1))
        maps = "/api/v1/namespaces/default/configmaps"
        request = ("POST", maps, {"metadata": {"generateName": "x"}}, {"Tutti-Request-Id": "a"})
        name = cluster.call(*request, codes=(201,))["metadata"]["name"]
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        restore(cluster)
        self.assertEqual(cluster.call(*request, codes=(201,)).get("status"), "Success")
        names = [item["metadata"]["name"] for item in cluster.call("GET", maps)["items"]]
        self.assertEqual([each for each in names if each.startswith("x")], [name])

    def test_calls_wait_and_then_repeat_with_the_same_keys(self):
        """The backup has one call in progress. A later one is made by a child execution."""
        service, url, cluster = self.start_with_service()

        def post(path, **then):
            return {"Type": "Task", "Resource": "arn:aws:states:::http:invoke", **then,
                    "Parameters": {"ApiEndpoint": url + path, "Method": "POST"}}  # fmt: skip

        def has_succeeded():
            return cluster.call("GET", f"{FLOW}/executions/first")["status"]["phase"] == "Succeeded"

        child = {"Type": "Task", "Resource": "arn:aws:states:::states:startExecution.sync",
                 "Parameters": {"StateMachineArn": "charge"}, "End": True}  # fmt: skip
        for name, states in (("charge", {"a": post("/charge", End=True)}),
                             ("order", {"a": post("/slow", Next="b"), "b": child})):  # fmt: skip
            definition = json.dumps({"StartAt": "a", "States": states})
            create(cluster, f"{FLOW}/statemachines", name, {"definition": definition})
        create(cluster, f"{FLOW}/executions", "first", {"stateMachine": "order"})
        wait_for("the first call", lambda: service.calls)
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        service.released.set()
        wait_for("the execution succeeds", has_succeeded)
        before = set(service.calls)
        self.assertEqual(len({key for _, key in before}), 2)
        service.calls.clear()

        restore(cluster)
        create(cluster, f"{FLOW}/executions", "second", {"stateMachine": "charge"})
        create(cluster, "/apis/infra.tutti.dev/v1/namespaces/default/servers", "vm",
               {"provider": "absent"})  # fmt: skip
        create(cluster, f"{EVENTS}/subscriptions", "hook",
               {"topic": "orders", "target": {"http": {"url": url}}})  # fmt: skip
        for name in ("yearly", "suspended"):
            create(cluster, f"{EVENTS}/workflowschedules", name,
                   {"cron": "@yearly", "target": {"workflow": {"stateMachine": "absent"}},
                    "suspend": name == "suspended"})  # fmt: skip
        plan = cluster.ctl("cluster", "plan", code=2)
        self.assertRegex(plan, r"default +subscription\S*/hook +delivers events")
        self.assertRegex(plan, r"default +workflowschedule\S*/yearly +starts the ticks")
        self.assertNotIn("/suspended", plan)
        self.assertIn("creates duplicates", plan)
        self.assertRegex(plan, r"created or updated:\n +default +server\S*/vm")
        self.assertRegex(plan, r"default +http-task/first-\S+ +http")
        self.assertRegex(plan, r"default +execution\S*/first +order")
        self.assertIn("paused after a restore", cluster.ctl("doctor", code=2))
        self.assertIn("paused after a restore", cluster.ctl("cluster", "status"))
        self.assertIn("paused after a restore",
                      cluster.ctl("why", "execution/first", code=None))  # fmt: skip
        task = cluster.call("GET", f"{FLOW}/tasks")["items"][0]["metadata"]["name"]
        cluster.issue("user", "alice")
        with cluster.client() as admin, cluster.client(user="alice") as alice:
            claim = admin.call("PATCH", f"{FLOW}/tasks/{task}/status", {}, MERGE)
            self.assertEqual(claim.code, 503)
            self.assertEqual(alice.call("POST", "/tutti/v1/cluster/resume").code, 403)
        cluster.ctl("cluster", "resume", code=2)
        self.assertTrue(is_paused(cluster))
        second = cluster.call("GET", f"{FLOW}/executions/second")
        self.assertNotIn("phase", second.get("status", {}))
        cluster.ctl("delete", "execution/second")
        self.assertEqual(service.calls, [])

        cluster.ctl("cluster", "resume", "--yes")
        wait_for("the execution succeeds again", has_succeeded)
        self.assertEqual(set(service.calls), before)
        self.assertFalse(is_paused(cluster))
        self.assertIn("not paused", cluster.ctl("cluster", "plan"))

    def test_executions_that_controllers_start_keep_their_keys(self):
        service, url, cluster = self.start_with_service()
        server = cluster.servers["s1"]

        def machine(name, *tasks):
            states = {str(i): {"Type": "Task", "Resource": resource, "Parameters": parameters,
                               "Next": str(i + 1)}
                      for i, (resource, parameters) in enumerate(tasks)}  # fmt: skip
            states[str(len(tasks))] = {"Type": "Succeed"}
            create(cluster, f"{FLOW}/statemachines", name,
                   {"definition": json.dumps({"StartAt": "0", "States": states})})  # fmt: skip

        def post(path):
            return "arn:aws:states:::http:invoke", {"ApiEndpoint": url + path, "Method": "POST"}

        def workflow(name):
            return {"workflow": {"stateMachine": name}}

        def publish():
            cluster.ctl("events", "publish", "in", "--type", "x", "--data", "{}")

        def wait_keys(count):
            wait_for(f"{count} distinct keys", lambda: len(set(service.calls)) >= count)
            return set(service.calls)

        def run():
            """Publishes a new event, and unblocks the Subscriptions and WorkflowSchedules."""
            publish()
            for name in ("tick", "direct", "forwarded"):
                machine(name, post(f"/{name}"))
            create(cluster, f"{EVENTS}/topics", "out", {})
            service.released.set()

        create(cluster, f"{EVENTS}/topics", "in", {})
        for name, topic, target in (("direct", "in", workflow("direct")),
                                    ("forward", "in", {"topic": {"name": "out"}}),
                                    ("forwarded", "out", workflow("forwarded"))):  # fmt: skip
            create(cluster, f"{EVENTS}/subscriptions", name, {"topic": topic, "target": target})
        for name, target in (("a", workflow("tick")), ("b", {"topic": {"name": "out"}})):
            at = time.strftime("%FT%TZ", time.gmtime(time.time() + 5))
            create(cluster, f"{EVENTS}/workflowschedules", name, {"at": at, "target": target})
        entry = {"EventBusName": "in", "Source": "x", "DetailType": "y", "Detail": {}}
        vm = {"apiVersion": "infra.tutti.dev/v1", "kind": "Server",
              "metadata": {"name": "vm"}, "spec": {"provider": "absent"}}  # fmt: skip
        vm_path = "/apis/infra.tutti.dev/v1/namespaces/default/servers/vm"
        machine("order", post("/slow"), ("object:create", vm),
                ("arn:aws:states:::events:putEvents", {"Entries": [entry, entry]}))  # fmt: skip
        create(cluster, f"{FLOW}/executions", "first", {"stateMachine": "order"})
        publish()
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        run()
        before = wait_keys(11)  # /slow, two ticks, and four events on two routes
        uid = cluster.call("GET", vm_path)["metadata"]["uid"]

        restore(cluster)
        service.calls.clear()
        publish()  # reuses the stored offset of the lost event, and shifts those of putEvents
        run()
        cluster.ctl("cluster", "resume", "--yes")
        lost = before - wait_keys(13)
        self.assertCountEqual([path for path, _ in lost], ["/direct", "/forwarded"])
        self.assertEqual(cluster.call("GET", vm_path)["metadata"]["uid"], uid)

        # A replay has new keys even if the earlier Executions no longer exist.
        for i, name in enumerate(("direct", "direct", "forward"), 1):
            cluster.call("DELETE", f"{FLOW}/executions")
            wait_for("the deletion", lambda: not cluster.call("GET", f"{FLOW}/executions")["items"])
            cluster.call("POST", f"{EVENTS}/subscriptions/{name}/replay?from=earliest")
            wait_keys(13 + 5 * i)

    def test_controllers_of_the_cluster_do_not_act_on_outdated_state(self):
        cluster = self.enterContext(Cluster(count=1))
        core, batch = "/api/v1/namespaces/default", "/apis/batch/v1/namespaces/default"
        schedules = "/apis/cost.tutti.dev/v1/namespaces/default/schedules"
        pools = "/apis/infra.tutti.dev/v1/namespaces/default/serverpools"
        volumes = "/api/v1/persistentvolumes"

        def status(path):
            return cluster.call("GET", path).get("status", {})

        def post(path, metadata, spec):
            body = {"metadata": metadata, "spec": spec}
            return cluster.call("POST", path, body, codes=(201,))

        create(cluster, "/api/v1/nodes", "n1", {})
        modes, size = {"accessModes": ["ReadWriteOnce"]}, {"storage": "1Gi"}
        selected = {"volume.kubernetes.io/selected-node": "n1"}
        wait_for("the default class", lambda: cluster.call(
            "GET", "/apis/storage.k8s.io/v1/storageclasses")["items"])  # fmt: skip
        claim = post(f"{core}/persistentvolumeclaims", {"name": "data", "annotations": selected},
                     {**modes, "resources": {"requests": size}})  # fmt: skip
        local = f"{volumes}/pvc-{claim['metadata']['uid']}"
        wait_for("the claim is bound", lambda: cluster.call("GET", volumes)["items"])
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        restore(cluster)

        create(cluster, pools, "nodes",
               {"replicas": 0, "server": {"provider": "absent"}, "healthCheck": {"agent": True},
                "nodeAutoscaling": {"maxReplicas": 1}})  # fmt: skip
        members = [{"name": "late", "step": "Installing"},
                   {"name": "early", "step": "Serving", "served": True}]  # fmt: skip
        cluster.call("PATCH", f"{pools}/nodes/status", {"status": {"members": members}}, MERGE)
        pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "none"}]}
        create(cluster, f"{core}/pods", "waiting", pod)
        create(cluster, f"{batch}/cronjobs", "bill",
               {"schedule": "@yearly", "jobTemplate": {"spec": {"template": {"spec": pod}}}})
        cluster.call("PATCH", f"{batch}/cronjobs/bill/status",
                     {"status": {"lastScheduleTime": "2020-01-01T00:00:00Z"}}, MERGE)  # fmt: skip
        aws = {"region": "eu-central-1", "credentialsSecretRef": {"name": "aws"},
               "tags": {"env": "staging"}}  # fmt: skip
        create(cluster, schedules, "office",
               {"timeZone": "UTC", "targets": [{"aws": aws}],
                "windows": [{"start": "08:00", "end": "18:00"}]})  # fmt: skip
        post(volumes, {"name": "disk", "annotations": {"pv.kubernetes.io/provisioned-by": "x"}},
             {**modes, "capacity": size, "persistentVolumeReclaimPolicy": "Delete",
              "hostPath": {"path": "/disk"},
              "claimRef": {"namespace": "default", "name": "gone", "uid": "1"}})  # fmt: skip
        wait_for("the volume is bound", lambda: status(local).get("phase") == "Bound")
        cluster.call("DELETE", f"{core}/persistentvolumeclaims/data", codes=(200, 202))
        wait_for("the volume is unbound", lambda: status(local)["phase"] != "Bound")
        wait_for("the Schedule is evaluated", lambda: "state" in status(f"{schedules}/office"))
        plan = cluster.ctl("cluster", "plan", code=2)
        with self.subTest("volumes"):
            self.assertEqual(status(local)["phase"], "Pending")
            self.assertEqual(status(f"{volumes}/disk")["phase"], "Pending")
            self.assertRegex(plan, r"persistentvolume/pvc-\S+ +the data of the claim default/data")
        with self.subTest("Schedule"):
            self.assertEqual(cluster.call("GET", "/tutti/v1/cluster/effects")["items"], [])
            self.assertRegex(plan, r"schedule\S*/office +stops and starts")
        with self.subTest("CronJob"):
            self.assertEqual(cluster.call("GET", f"{batch}/jobs")["items"], [])
            self.assertRegex(plan, r"cronjob\S*/bill +starts the latest Job")
        with self.subTest("node autoscaler"):
            self.assertNotIn("nodeAutoscaling", status(f"{pools}/nodes"))
            self.assertRegex(plan, r"default +server/late +had not joined")
            self.assertNotIn("server/early", plan)
        with self.subTest("ServerPool"):
            self.assertRegex(plan, r"include deletions:\n +default +serverpool\S*/nodes +deletes")

        cluster.ctl("cluster", "resume", "--yes")
        wait_for("the volume is deleted",
                 lambda: "deletionTimestamp" in cluster.call("GET", local)["metadata"])  # fmt: skip
        wait_for("the disk is released", lambda: status(f"{volumes}/disk")["phase"] == "Released")
        wait_for("the Job starts", lambda: cluster.call("GET", f"{batch}/jobs")["items"])
        wait_for("the pool is autoscaled", lambda: "nodeAutoscaling" in status(f"{pools}/nodes"))
        wait_for("the Schedule calls AWS",
                 lambda: "InstancesReady" in str(status(f"{schedules}/office")))  # fmt: skip

    def test_plan_lists_only_claimed_tasks(self):
        cluster = self.enterContext(Cluster(count=1))
        tasks = "/apis/workflow.tutti.dev/v1/namespaces/default/tasks"
        for name in "claimed", "waiting":
            create(cluster, tasks, name, {"execution": "e", "state": "s", "resource": "r"})
        claim = {"status": {"phase": "Running", "worker": "w7"}}
        cluster.call("PATCH", f"{tasks}/claimed/status", claim, MERGE)
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        restore(cluster)
        plan = cluster.ctl("cluster", "plan", code=2)
        self.assertRegex(plan, r"default +task/claimed +w7")
        self.assertNotIn("task/waiting", plan)

    def test_worker_does_not_complete_another_task_of_the_same_name(self):
        """A restore can give the name of a claimed Task to another branch's Task."""
        cluster = self.enterContext(Cluster(count=1))
        path, gate = f"{FLOW}/tasks/t", f"{cluster.dir}/gate"
        spec = {"execution": "e", "state": "s", "resource": "r"}
        os.mkfifo(gate)
        for command in "cat $0", "cat $0; false":  # a JSON patch and a merge patch
            with self.subTest(command), concurrent.futures.ThreadPoolExecutor() as pool:
                create(cluster, f"{FLOW}/tasks", "t", spec)
                worker = pool.submit(cluster.ctl, "workflow", "worker", "r", "--count", "1", "--",
                                     "sh", "-c", command, gate)  # fmt: skip
                with open(gate, "w", encoding="ascii"):  # opens once the command runs
                    cluster.call("DELETE", path)
                    create(cluster, f"{FLOW}/tasks", "t", spec)
                self.assertIn("no longer exists", worker.result())
                self.assertNotIn("phase", cluster.call("GET", path).get("status", {}))

    def test_node_that_joined_after_the_backup_stays_dedicated(self):
        cluster = self.enterContext(Cluster(count=1))
        cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}}, codes=(201,))
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")

        nodes = Nodes(self, cluster)
        post, certify, token, register = nodes.post, nodes.certify, nodes.token, nodes.register
        certify("joined", "", "join", token=token("joined", "--owner", "shop"))
        certify("former", "", "join", token=token("former", "--owner", "reused"))
        certify("shared", "", "join", token=token("shared"))
        token("older", "--owner", "shop")
        cluster.issue("agent", "older")  # without an owner, which its renewal adds
        certify("older", "older", "certificates/renew")
        restore(cluster)
        certify("joined", "joined", "certificates/renew")
        self.assertEqual([register(name) for name in ("joined", "older", "shared")],
                         ["shop", "shop", None])  # fmt: skip
        token("joined", "--owner", "shop")  # the namespace owns the name again

        post("admin", "/api/v1/namespaces", {"metadata": {"name": "reused"}})
        with self.assertRaisesRegex(AssertionError, "earlier namespace named reused"):
            certify("former", "former", "certificates/renew")
        self.assertEqual(register("former"), "namespace.deleted")
        certify("former", "former", "certificates/renew")
        cluster.call("DELETE", "/api/v1/nodes/former")
        self.assertEqual(register("former"), "namespace.deleted")

    def test_nodes_of_a_later_tenant_are_denied_the_restored_namespace(self):
        cluster = self.enterContext(Cluster(count=1))
        nodes, shop = Nodes(self, cluster), "/api/v1/namespaces/shop"

        def create_namespace():
            nodes.post("admin", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
            nodes.post("admin", "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings", {
                "metadata": {"name": "tenant"}, "roleRef": {"kind": "ClusterRole", "name": "edit"},
                "subjects": [{"kind": "User", "name": "ann"}]})  # fmt: skip

        def delete_namespace():
            cluster.call("DELETE", shop, codes=(200, 202))
            wait_for("the deletion",
                     lambda: cluster.call("GET", shop, codes=(200, 404)).get("code") == 404)

        def join(name):
            nodes.certify(name, "", "join", token=nodes.token(name, "--owner", "shop"))

        def get(name, path):
            with cluster.client(user=name) as client:
                return client.call("GET", path)

        create_namespace()
        join("web")
        nodes.register("web")
        nodes.post("admin", f"{shop}/secrets", {"metadata": {"name": "key"}})
        cluster.call("POST", f"{shop}/pods", {"metadata": {"name": "app"}, "spec": {
            "nodeName": "web", "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "c", "image": "i",
                            "envFrom": [{"secretRef": {"name": "key"}}]}],
        }}, codes=(201,))  # fmt: skip
        self.assertEqual(get("web", f"{shop}/secrets/key").code, 200)
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        delete_namespace()
        create_namespace()
        join("web")
        join("new")
        nodes.certify("new", "new", "certificates/renew")
        restore(cluster)

        self.assertIn("later namespace named shop", get("web", f"{shop}/secrets/key").text)
        with self.assertRaisesRegex(AssertionError, "later namespace named shop"):
            nodes.register("new")
        with self.assertRaisesRegex(AssertionError, "later namespace named shop"):
            nodes.certify("web", "web", "certificates/renew")
        self.assertEqual(get("web", "/tutti/v1/certificates/revoked").code, 200)

        cluster.ctl("cluster", "resume", "--yes")
        delete_namespace()
        create_namespace()
        for name in "web", "new":  # only the first is in the backup
            join(name)
            self.assertEqual(nodes.register(name), "shop")

    def test_new_permission_does_not_bypass_the_pause(self):
        """A request that is denied at first is authorized again on a newer version."""
        cluster = self.enterContext(Cluster(count=1))
        rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
        rule = {"apiGroups": ["workflow.tutti.dev"], "resources": ["tasks/status"],
                "verbs": ["patch"]}  # fmt: skip
        binding = {"metadata": {"name": "worker"}, "roleRef": {"kind": "Role", "name": "worker"},
                   "subjects": [{"kind": "User", "name": "bob"}]}  # fmt: skip
        cluster.call("POST", f"{rbac}/roles", {"metadata": {"name": "worker"}, "rules": [rule]},
                     codes=(201,))  # fmt: skip
        cluster.issue("user", "bob")
        cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
        restore(cluster)
        codes, done = set(), threading.Event()

        def claim():
            with cluster.client(user="bob") as bob:
                while not done.is_set():
                    codes.add(bob.call("PATCH", f"{FLOW}/tasks/absent/status", {}, MERGE).code)

        workers = [threading.Thread(target=claim) for _ in range(4)]
        for worker in workers:
            worker.start()
            self.addCleanup(worker.join)
            self.addCleanup(done.set)
        for _ in range(20):
            cluster.call("POST", f"{rbac}/rolebindings", binding, codes=(201, 409))
            cluster.call("DELETE", f"{rbac}/rolebindings/worker", codes=(200, 404))
        self.assertNotIn(404, codes)

    def test_audit_export_continues_after_a_restore(self):
        cluster = self.enterContext(Cluster(count=1))

        def write(prefix):
            names = [f"{prefix}{i}" for i in range(10)]
            for name in names:
                create(cluster, "/api/v1/nodes", name, {})
            return names

        def export(after):
            text = cluster.ctl("audit", "export", "nodes", "--verb=create", f"--after={after}")
            events = [json.loads(line) for line in text.splitlines()]
            return {event["objectRef"]["name"]: event["annotations"]["audit.tutti.dev/id"]
                    for event in events}  # fmt: skip

        def page(query):
            return cluster.call("GET", f"/tutti/v1/audit?system=true&{query}")

        for prefix in ("first", "second"):  # the second backup is of a restored cluster
            cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
            write(f"lost-{prefix}")
            cursor = page("limit=1")["last"]
            restore(cluster)
            os.remove(f"{cluster.dir}/backup")
            names = write(prefix)
            ids = export(cursor)
            self.assertEqual(list(ids), names)
            self.assertEqual(list(export(ids[names[4]])), names[5:])
            self.assertIn("restore", [item["verb"] for item in page(f"after={cursor}")["items"]])
            newest = page("newestFirst=true&limit=1")
            older = page(f"newestFirst=true&limit=1&before={newest['next']}")
            self.assertEqual(older["items"][0]["id"], newest["items"][0]["id"] - 1)

    def test_cursors_continue_after_a_restore_and_a_recovery(self):
        cluster = self.enterContext(Cluster(count=1))
        server, lagging = cluster.servers["s1"], f"{cluster.dir}/lagging"
        create(cluster, f"{EVENTS}/topics", "t", {})
        create(cluster, f"{EVENTS}/subscriptions", "s", {"topic": "t", "target": {"pull": True}})

        def write(name):
            create(cluster, "/api/v1/nodes", name, {})
            cluster.ctl("events", "publish", "t", "--type", name, "--data", "{}")

        def read(position):
            page = cluster.call("GET", f"{EVENTS}/topics/t/events?from={position}")
            return {item["event"]["type"]: item["offset"] for item in page["items"]}, page

        def recover(_):
            server.kill()
            shutil.rmtree(server.data_dir)
            os.rename(lagging, server.data_dir)
            cluster.ctl("cluster", "recover", "--data-dir", server.data_dir)
            server.membership = []
            server.start(wait=True)

        # The first recovery replays only a log, and the second also a snapshot.
        for i, lose in enumerate((recover, restore, recover)):
            write(f"kept{i}")
            kept, _ = read("earliest")
            if lose is restore:
                cluster.ctl("cluster", "backup", f"{cluster.dir}/backup")
            else:
                server.kill()
                shutil.copytree(server.data_dir, lagging)
                server.start(wait=True)
            for name in ("a", "b", "c"):
                write(name)
            offset = read("latest")[1]["continueFrom"]
            last = cluster.call("GET", "/tutti/v1/audit?limit=1")["last"]
            lose(cluster)
            cluster.ctl("cluster", "resume", "--yes")
            write(f"new{i}")
            with self.subTest(f"audit IDs after {lose.__name__}"):
                text = cluster.ctl("audit", "export", "nodes", "--verb=create", f"--after={last}")
                names = [json.loads(line)["objectRef"]["name"] for line in text.splitlines()]
                self.assertEqual(names, [f"new{i}"])
            with self.subTest(f"offsets after {lose.__name__}"):
                new, page = read(offset)
                self.assertEqual(list(new), [f"new{i}"])
                self.assertGreater(new[f"new{i}"], offset)
                self.assertEqual(read(page["continueFrom"])[0], {})
                self.assertEqual(read(page["firstOffset"])[0], kept | new)
                for position in (page["nextOffset"] - 2, kept[f"kept{i}"]):
                    self.assertEqual(list(read(position)[0]), [f"kept{i}", f"new{i}"])
                events = cluster.call("GET", f"{EVENTS}/subscriptions/s/pull")["events"]
                self.assertEqual({e["type"]: int(e["tuttioffset"]) for e in events}, kept | new)


if __name__ == "__main__":
    run_tests(__doc__)
