#!/usr/bin/env python3
"""Topics and Subscriptions: publishing, every target, bad input, and the failure of the leader."""
import collections
import concurrent.futures
import http.server
import json
import re
import threading
import unittest

from cluster import HANG_S, Cluster, Server, Settings, Unknown, run_tests, wait_for

BATCH = {"Content-Type": "application/cloudevents-batch+json"}
STRUCTURED = {"Content-Type": "application/cloudevents+json"}
BINARY = {"ce-specversion": "1.0", "ce-source": "/shop", "ce-type": "t"}
PASS = json.dumps({"StartAt": "A", "States": {"A": {"Type": "Pass", "End": True}}})
Request = collections.namedtuple("Request", "id headers body status")


def event(name, **members):
    return {"specversion": "1.0", "id": str(name), "source": "/shop", "type": "t", **members}


class Receiver(http.server.ThreadingHTTPServer):
    """Records requests by path. `rules[path](id)` returns the status; the default is 204."""

    request_queue_size = 256

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status = self.server.rules.get(self.path, lambda _: 204)(self.headers["ce-id"])
            request = Request(self.headers["ce-id"], self.headers, body, status)
            self.server.requests[self.path].append(request)
            self.send_response(status)
            if status == 429:
                self.send_header("Retry-After", "3600")
            reply = b"x" * 300_000 if self.path.endswith("/verbose") else b""
            self.send_header("Content-Length", str(len(reply)))
            self.end_headers()
            self.wfile.write(reply)

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.rules, self.requests = {}, collections.defaultdict(list)
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def shutdown(self):
        super().shutdown()
        self.socket.close()

    def handle_error(self, *_):
        pass  # a killed server resets its connections


class Base(unittest.TestCase):
    """Gives each test a namespace with the Topic "orders"."""

    SERVERS = 1
    OPTIONS = ()

    @classmethod
    def setUpClass(cls):
        cls.receiver = Receiver()
        cls.addClassCleanup(cls.receiver.shutdown)
        options = ("--egress", cls.receiver.url, *cls.OPTIONS)
        cls.cluster = cls.enterClassContext(Cluster(cls.SERVERS, options=options))

    def setUp(self):
        self.ns = self._testMethodName[5:45].replace("_", "-").strip("-")
        self.cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.ns}},
                          codes=(201, 409))  # fmt: skip
        self.base = f"/apis/events.tutti.dev/v1/namespaces/{self.ns}"
        self.flows = f"/apis/workflow.tutti.dev/v1/namespaces/{self.ns}"
        self.create("topics", "orders")

    def create(self, plural, name, base=None, codes=(201, 409), headers=None, **spec):
        body = {"metadata": {"name": name}, "spec": spec}
        return self.cluster.call("POST", f"{base or self.base}/{plural}", body, headers, codes)

    def subscribe(self, name, target=None, topic="orders", **spec):
        target = target or {"http": {"url": f"{self.receiver.url}/{self.ns}/{name}"}}
        return self.create("subscriptions", name, topic=topic, target=target, **spec)

    def publish(self, *events, topic="orders", codes=(202,)):
        return self.cluster.call("POST", f"{self.base}/topics/{topic}/publish", list(events), BATCH,
                                 codes)  # fmt: skip

    def get(self, path):
        return self.cluster.call("GET", f"{self.base}/{path}")

    def stored(self, path="topics/orders/events"):
        return [item["event"] for item in self.get(f"{path}?limit=1000")["items"]]

    def ctl(self, *args):
        return self.cluster.ctl(*args, "-n", self.ns)

    def respond(self, name, rule):
        self.receiver.rules[f"/{self.ns}/{name}"] = rule

    def requests(self, name):
        return list(self.receiver.requests[f"/{self.ns}/{name}"])

    def accepted(self, name):
        """Returns the IDs of the accepted events, in the order of their first delivery."""
        return list(dict.fromkeys(r.id for r in self.requests(name) if r.status < 300))

    def wait_accepted(self, name, count):
        wait_for(f"{count} deliveries", lambda: len(self.accepted(name)) >= count, HANG_S)
        return self.accepted(name)

    def wait_status(self, name, reason=None, **fields):
        def reached():
            status = self.get(f"subscriptions/{name}")["status"]
            reasons = [condition["reason"] for condition in status.get("conditions", [])]
            is_reached = all(status.get(key, 0) == value for key, value in fields.items())
            return status if is_reached and reason in (None, *reasons) else None

        return wait_for(f"{name} to have {reason} {fields}", reached, HANG_S, 0.1)

    def executions(self):
        return self.cluster.call("GET", f"{self.flows}/executions")["items"]


class TopicsTest(Base):
    def test_all_content_modes_reach_a_url(self):
        self.publish(event("before"))
        self.subscribe("all")
        path = f"{self.base}/topics/orders/publish"
        bodies = {"application/json": b'{"n":1e400}', "text/plain": "é".encode(),
                  "image/png": b"\xff\x00"}  # fmt: skip
        for kind, body in bodies.items():
            headers = {**BINARY, "ce-id": kind, "ce-subject": "caf%C3%A9", "Content-Type": kind,
                       "ce-tuttipublisher": "forged"}  # fmt: skip
            self.cluster.call("POST", path, body, headers, (202,))
        for _ in range(2):
            self.cluster.call("POST", path, event("twice", subject="café"), STRUCTURED, (202,))
        self.ctl("events", "publish", "orders", "--type", "t", "--id", "cli", "--subject", "café")
        self.assertEqual(self.wait_accepted("all", 5), [*bodies, "twice", "cli"])
        for request in self.requests("all")[:3]:
            self.assertEqual(request.body, bodies[request.headers["Content-Type"]])
            self.assertEqual(request.headers["ce-subject"], "caf%C3%A9")
            self.assertIn("admin", request.headers["ce-tuttipublisher"])
        self.assertEqual(len(self.stored()), 6)

    def test_data_cannot_replace_the_attributes(self):
        self.subscribe("all")
        forged = event("forged", type="refund", tuttipublisher="root")
        kinds = ("application/cloudevents+json", " Application/CloudEvents-Batch+json; a=b",
                 "\u00a0application/cloudevents+json")  # fmt: skip
        self.publish(*(event(kind, datacontenttype=kind, data=forged) for kind in kinds))
        wait_for("the deliveries", lambda: len(self.requests("all")) >= len(kinds), HANG_S)
        for request in self.requests("all"):
            sent = json.loads(request.body)
            self.assertEqual((sent["type"], sent.get("data")), ("t", forged))
            self.assertIn("admin", sent["tuttipublisher"])
            self.assertEqual(request.headers["Content-Type"], STRUCTURED["Content-Type"])
            self.assertIsNone(request.id)

    def test_bad_events_are_rejected_with_a_reason(self):
        deep = json.loads("[" * 50 + "]" * 50)
        for bad, code, text in (
            ({"id": "1"}, 400, '"specversion" is required'),
            (event(1, specversion="0.3"), 400, 'must be "1.0"'),
            (event(1, Bad="x"), 400, "lower-case"),
            (event(1, subject="a\r\nb: c"), 400, "control characters"),
            (event(1, time="today"), 400, "RFC 3339"),
            (event(1, extra={}), 400, "32-bit integer"),
            (event(1, data_base64="*"), 400, "base64"),
            (event(1, data=deep), 400, "nested"),
            (event(1, data="x" * (256 << 10)), 413, "256 KiB"),
            (event(1, extra="x" * 5000), 413, "4096 bytes"),
        ):  # fmt: skip
            message = self.publish(event("good"), bad, codes=(code,))["message"]
            self.assertIn(text, message)
            self.assertIn("index 1", message)
        path = f"{self.base}/topics/orders/publish"
        self.cluster.call("POST", path, b"{", {**BINARY, "ce-id": "1"}, (400,))
        self.cluster.call("POST", path, b"{}", {**BINARY, "ce-id": "%ff"}, (400,))
        self.cluster.call("POST", path, b"{}", codes=(400,))
        self.publish(event(1), topic="absent", codes=(404,))
        self.assertEqual(self.stored(), [])
        for spec in ({"filter": {"pattern": {"type": "t"}}}, {"filter": {"when": "1 +"}},
                     {"target": {"pull": True, "topic": {"name": "b"}}}):  # fmt: skip
            self.subscribe("bad", codes=(422,), **spec)

    def test_a_failing_event_holds_back_only_its_key(self):
        self.respond("keys", lambda name: 503 if name == "a1" else 204)
        self.subscribe("keys", delivery={"backoff": "20ms"})
        self.publish(*(event(name, subject=name[0]) for name in ("a1", "b1", "a2", "b2")))
        self.wait_status("keys", "DeliveryFailing", retrying=1, lag=2, delivered=2)
        self.assertEqual(self.accepted("keys"), ["b1", "b2"])
        self.respond("keys", lambda _: 200)
        self.assertEqual(self.wait_accepted("keys", 4), ["b1", "b2", "a1", "a2"])

    def test_retry_after_delays_only_its_event(self):
        self.respond("busy", {"later": 429, "soon": 503}.get)
        self.subscribe("busy", delivery={"backoff": "1ms", "maxAttempts": 8})
        self.publish(event("later"), event("soon"))
        self.wait_status("busy", deadLetters=1, retrying=1)
        attempts = collections.Counter(request.id for request in self.requests("busy"))
        self.assertEqual(attempts, {"later": 1, "soon": 8})

    def test_an_event_that_fails_past_max_age_expires(self):
        self.respond("aged", {"old": 503, "next": 204}.get)
        self.subscribe("aged", delivery={"backoff": "50ms", "maxAge": "1s"})
        self.publish(event("old", subject="k"), event("next", subject="k"))
        self.wait_status("aged", deadLetters=1, delivered=1, lag=0)
        self.assertEqual([e["id"] for e in self.stored("subscriptions/aged/deadletters")], ["old"])

    def test_dead_letters_redrive_and_replay(self):
        self.respond("strict", {"refused": 400, "failing": 500, "fine": 200}.get)
        self.subscribe("strict", delivery={"backoff": "1ms", "maxAttempts": 3},
                       filter={"pattern": {"type": ["t"]}, "when": "event.data.n > 0"})  # fmt: skip
        names = ("refused", "failing", "fine")
        self.publish(*(event(name, subject="k", data={"n": 1}) for name in names),
                     event("other", type="u"), event("zero", data={"n": 0}),
                     event("no-data", subject="k"))  # fmt: skip
        self.wait_status("strict", deadLetters=3, lag=0, delivered=1)
        lines = self.ctl("events", "dead-letters", "strict").splitlines()
        self.assertEqual(
            [(dead["id"], dead["tuttiattempts"]) for dead in map(json.loads, lines)],
            [("refused", 1), ("failing", 3), ("no-data", 0)],
        )
        self.assertIn("status 400", lines[0])
        metric = re.compile(r"(?m)^tutti_subscription_dead_letters [3-9]")
        with self.cluster.client() as client:
            wait_for(metric, lambda: metric.search(client.call("GET", "/metrics").text), HANG_S, 1)
        self.respond("strict", lambda _: 200)
        self.assertIn("3 dead letters", self.ctl("events", "redrive", "strict"))
        self.wait_status("strict", deadLetters=1, deadLettered=4, delivered=3)
        self.assertEqual(self.accepted("strict"), ["fine", "refused", "failing"])
        self.ctl("events", "replay", "strict", "--from", "2")
        self.wait_status("strict", delivered=4)
        last = self.requests("strict")[-1]
        self.assertEqual((last.id, last.headers["ce-tuttireplay"]), ("fine", "true"))

    def test_pull_waits_and_acknowledges(self):
        self.subscribe("worker", {"pull": True}, format="EventBridge",
                       filter={"pattern": {"detail": {"n": [{"numeric": [">", 0]}]}}})  # fmt: skip
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(self.get, "subscriptions/worker/pull?limit=1&waitSeconds=60")
            self.publish(event(0, data={"n": 0}))
            self.wait_status("worker", cursor=1)
            self.publish(*(event(n, data={"n": n}) for n in (1, 2)))
            first = waiting.result(30)
        self.assertEqual([e["detail"] for e in first["events"]], [{"n": 1}])
        self.assertEqual(len(self.get("subscriptions/worker/pull")["events"]), 2)
        ack = f"{self.base}/subscriptions/worker/ack?receipt={first['receipt']}"
        self.cluster.call("POST", ack)
        self.assertEqual([e["id"] for e in self.get("subscriptions/worker/pull")["events"]], ["2"])
        self.ctl("events", "replay", "worker", "--from", "earliest")
        self.cluster.call("POST", ack, codes=(409,))

    def test_targets_that_appear_later_lose_nothing(self):
        self.subscribe("flow", {"workflow": {"stateMachine": "ship"}}, topic="later")
        self.subscribe("call", {"function": {"name": "mail"}}, topic="later")
        self.subscribe("far", {"http": {"url": "https://example.com/"}}, topic="later")
        self.wait_status("flow", "TopicNotFound")
        self.create("topics", "later")
        self.publish(event(1, data=[7]), topic="later")
        self.wait_status("flow", "TargetNotFound", lag=1)
        self.wait_status("far", "EgressDenied")
        self.create("statemachines", "ship", self.flows, definition=PASS)
        self.create("functions", "mail", self.flows, endpoint=f"{self.receiver.url}/{self.ns}/mail")
        (execution,) = wait_for("the execution", self.executions)
        self.assertEqual(execution["spec"]["input"]["data"], [7])
        self.wait_accepted("mail", 1)
        self.assertEqual(json.loads(self.requests("mail")[0].body)["data"], [7])

    def test_a_loop_ends_in_a_dead_letter(self):
        self.create("topics", "echo")
        self.subscribe("there", {"topic": {"name": "echo"}})
        self.subscribe("back", {"topic": {"name": "orders"}}, topic="echo")
        self.publish(event(1))
        self.assertIn("loop", self.wait_status("there", deadLetters=1)["lastError"])
        self.assertEqual((len(self.stored()), len(self.stored("topics/echo/events"))), (9, 8))

    def test_a_loop_with_fan_out_stops_at_the_size_limit(self):
        for topic, other in ("ab", "ba"):
            self.create("topics", topic, maxSize="1Mi")
            for n in range(12):
                self.subscribe(f"{topic}{n}", {"topic": {"name": other}}, topic=topic)
        self.publish(event(1, data="x" * 100_000), topic="a")
        wait_for("a full Topic", lambda: "TargetFull" in json.dumps(self.get("subscriptions")),
                 HANG_S, 0.1)  # fmt: skip
        for topic in "ab":  # maxSize, and 256 KiB that were in flight
            page = self.get(f"topics/{topic}/events?limit=1")
            self.assertLessEqual(page["nextOffset"] - page["firstOffset"], 13)
        self._testMethodName = "test_beside_the_loop"
        self.setUp()
        self.subscribe("fine")
        self.publish(event(1))
        self.wait_accepted("fine", 1)

    def test_a_dead_subscriber_fills_only_its_topic(self):
        self.create("topics", "small", maxSize="1Mi")
        self.create("topics", "lossy", maxSize="1Mi", whenFull="DropOldest")
        for topic in ("small", "lossy"):
            self.subscribe(topic, {"pull": True}, topic=topic)
        large = [event(n, data="x" * 200_000) for n in range(7)]
        for one in large[:5]:
            self.publish(one, topic="small")
        self.assertIn("is full", self.publish(large[5], topic="small", codes=(429,))["message"])
        for one in large:
            self.publish(one, topic="lossy")
        self.wait_status("lossy", dropped=2, lag=5)
        self.assertEqual(len(self.stored("topics/small/events")), 5)
        self.ctl("events", "replay", "small", "--from", "latest")
        either = {"topic": "small", "codes": (202, 429)}
        wait_for("room", lambda: "accepted" in self.publish(large[5], **either), HANG_S, 0.1)

    def test_a_hanging_subscriber_leaves_room_for_others(self):
        arrived, release = [], threading.Event()
        self.addCleanup(release.set)
        for n in range(8):
            self.respond(f"hang{n}", lambda name: arrived.append(name) or release.wait() and 204)
            self.subscribe(f"hang{n}", delivery={"maxConcurrency": 64, "timeout": "10m"})
        self.publish(*(event(n) for n in range(64)))
        wait_for("the namespace's share of requests", lambda: len(arrived) >= 384, HANG_S)
        self._testMethodName = "test_neighbour"
        self.setUp()
        self.subscribe("fine")
        self.publish(event(1))
        self.wait_accepted("fine", 1)
        self.assertEqual(len(arrived), 384)

    def test_progress_stays_small_in_a_full_namespace(self):
        limit = {"metadata": {"annotations": {"tutti.dev/store-limit": "1Mi"}}}
        self.cluster.call("PATCH", f"/api/v1/namespaces/{self.ns}", limit,
                          {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        filler = {"metadata": {"name": "filler"}, "data": {"a": "x" * 850_000}}
        self.cluster.call("POST", f"/api/v1/namespaces/{self.ns}/configmaps", filler, codes=(201,))
        is_down = [True]
        self.respond("held", lambda name: 503 if is_down and name == "0" else 204)
        self.subscribe("held", delivery={"backoff": "10ms"})
        self.publish(*(event(n, subject="a") for n in range(20)), event("unread"))
        wait_for("three attempts", lambda: len(self.requests("held")) >= 3, HANG_S)
        self.assertEqual(self.accepted("held"), [])
        is_down.clear()
        self.wait_accepted("held", 21)

    def test_retention_keeps_undelivered_events(self):
        self.create("topics", "brief", retention="1ms")
        self.subscribe("slow", {"pull": True}, topic="brief")
        for n in range(2):
            self.publish(event(n), topic="brief")
        receipt = self.get("subscriptions/slow/pull?limit=1")["receipt"]
        self.cluster.call("POST", f"{self.base}/subscriptions/slow/ack?receipt={receipt}")
        wait_for("the trim", lambda: self.get("topics/brief")["status"].get("firstOffset"))
        self.assertEqual([e["id"] for e in self.stored("topics/brief/events")], ["1"])
        self.cluster.call("DELETE", f"{self.base}/topics/brief")
        self.create("topics", "brief")
        self.publish(event(1, data="new"), topic="brief")
        self.assertEqual(self.get("subscriptions/slow/pull")["events"][0]["data"], "new")

    def test_a_subscription_acts_as_its_author(self):
        rbac = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.ns}"
        rules = [{"apiGroups": ["events.tutti.dev"], "verbs": ["create", "get"],
                  "resources": ["subscriptions", "topics/events"]}]  # fmt: skip
        self.cluster.call("POST", f"{rbac}/roles", {"metadata": {"name": "r"}, "rules": rules},
                          codes=(201, 409))  # fmt: skip
        binding = {"metadata": {"name": "r"}, "subjects": [{"kind": "User", "name": "eve"}],
                   "roleRef": {"kind": "Role", "name": "r"}}  # fmt: skip
        self.cluster.call("POST", f"{rbac}/rolebindings", binding, codes=(201, 409))
        eve = {"Impersonate-User": "eve"}
        self.cluster.call("POST", f"{self.base}/topics/orders/publish", [event(1)],
                          {**BATCH, **eve}, (403,))  # fmt: skip
        for target in ({"workflow": {"stateMachine": "m"}}, {"topic": {"name": "b"}},
                       {"service": {"name": "s"}}, {"function": {"name": "f"}},
                       {"http": {"url": self.receiver.url, "secret": "s"}}):  # fmt: skip
            refusal = self.subscribe("eve", target, headers=eve, codes=(403,))
            self.assertIn("permission to", refusal["message"])
        self.subscribe("eve", headers=eve)
        self.subscribe("pull", {"pull": True}, headers=eve)
        self.cluster.call("DELETE", f"{rbac}/rolebindings/r")
        self.publish(event(1))
        self.wait_status("eve", "Paused", lag=1)
        self.assertEqual(self.requests("eve"), [])
        self.wait_status("pull", "Paused")
        refusal = self.cluster.call("GET", f"{self.base}/subscriptions/pull/pull", codes=(403,))
        self.assertIn('paused because it runs as "eve"', refusal["message"])
        self.cluster.call("POST", f"{rbac}/rolebindings", binding, codes=(201, 409))
        self.wait_status("pull", "Ready")
        self.assertEqual(len(self.get("subscriptions/pull/pull")["events"]), 1)

    def test_a_large_response_counts_by_its_status(self):
        self.respond("verbose", {"1": 200, "2": 400}.get)
        self.subscribe("verbose")
        self.publish(event(1), event(2))
        self.wait_status("verbose", delivered=1, deadLetters=1)

    def test_a_backup_restores_events_and_pauses_delivery(self):
        self.subscribe("worker", {"pull": True})
        self.publish(event(1), event(2))
        path = f"{self.cluster.dir}/backup"
        self.cluster.ctl("cluster", "backup", path)
        self.publish(event(4))
        receipt = self.get("subscriptions/worker/pull")["receipt"]
        server = Server(self.cluster, "s1", f"{self.cluster.dir}/restored")
        self.cluster.ctl("cluster", "restore", "--from", path, "--data-dir", server.data_dir,
                         "--name", "s1", "--peer-address", server.peer_address)  # fmt: skip
        server.start(wait=True)
        self.addCleanup(server.kill)
        with server.client() as client:
            client.call("POST", f"{self.base}/topics/orders/publish", [event(2), event(3)], BATCH)
            items = client.call("GET", f"{self.base}/topics/orders/events").json["items"]
            self.assertEqual([item["event"]["id"] for item in items], ["1", "2", "3"])
            self.assertEqual(client.call("GET", f"{self.base}/subscriptions/worker/pull").code, 503)
            client.call("POST", "/tutti/v1/cluster/resume")
            # The receipt covers the offset that event 3 has reused.
            stale = client.call("POST", f"{self.base}/subscriptions/worker/ack?receipt={receipt}")
            self.assertIn("the receipt is not valid", stale.text)

    def test_a_secret_authenticates_requests(self):
        self.cluster.call("POST", f"/api/v1/namespaces/{self.ns}/secrets",
                          {"metadata": {"name": "s"}, "stringData": {"token": "sesame"}},
                          codes=(201, 409))  # fmt: skip
        self.subscribe("s", {"http": {"url": f"{self.receiver.url}/{self.ns}/s", "secret": "s"}})
        self.publish(event(1))
        self.wait_accepted("s", 1)
        self.assertEqual(self.requests("s")[0].headers["Authorization"], "Bearer sesame")


class ShareTest(Base):
    OPTIONS = ("--store-limit", "16Mi")  # 8 MiB for events, and 6 MiB for one namespace

    def fill(self, count):
        """Publishes up to `count` events of 200 kB, and returns the first refusal or None."""
        for n in range(count):
            response = self.publish(event(n, data="x" * 200_000), codes=(202, 429))
            if "accepted" not in response:
                return response["message"]
        return None

    def test_a_namespace_gets_only_its_share(self):
        self.assertIsNone(self.fill(20))
        idle = f"{self.base}/topics/orders/events?limit=1"
        self.assertEqual(self.cluster.call("GET", idle)["firstOffset"], 0)
        self._testMethodName = "test_greedy"
        self.setUp()
        self.subscribe("dead", {"pull": True})
        self.assertIn('"greedy" has used its share', self.fill(32))
        wait_for("the idle Topic to shrink", lambda: self.cluster.call("GET", idle)["firstOffset"],
                 HANG_S, 0.2)  # fmt: skip
        self._testMethodName = "test_modest"
        self.setUp()
        self.assertIsNone(self.fill(1))


class MetricsTest(Base):
    OPTIONS = ("--controllers", "state-metrics")  # other controllers would create revisions

    def test_metrics_follow_streams_without_a_new_revision(self):
        with self.cluster.client() as client:
            for count in (1, 2, 3):
                self.publish(event(count))
                line = f"\ntutti_topic_events_total {count}\n"
                wait_for(line, lambda: line in client.call("GET", "/metrics").text)


class FailoverTest(Base):
    SERVERS = 3

    def keep_publishing(self, key, acknowledged, stop):
        """Publishes the events of one key in order, repeating each until it is acknowledged."""
        path = f"{self.base}/topics/orders/publish"
        while not stop.wait(0.03):
            name = f"{key}-{len(acknowledged):04}"
            for server in list(self.cluster.servers.values()):
                try:
                    with server.client() as client:
                        code = client.try_call("POST", path, [event(name, subject=key)], BATCH).code
                except Unknown:
                    continue
                if code == 202:
                    acknowledged.append(name)
                    break

    def test_killed_leaders_lose_and_repeat_nothing(self):
        self.create("statemachines", "ship", self.flows, definition=PASS)
        self.create("topics", "copy")
        self.subscribe("flow", {"workflow": {"stateMachine": "ship"}})
        self.subscribe("copy", {"topic": {"name": "copy"}})
        self.subscribe("web")
        keys, stop = {key: [] for key in "abc"}, threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            try:
                futures = [pool.submit(self.keep_publishing, *pair, stop) for pair in keys.items()]
                for _ in range(2 * Settings.rounds):
                    self.wait_accepted("web", len(self.accepted("web")) + 15)
                    leader = self.cluster.leader()
                    leader.kill()
                    self.cluster.leader()
                    leader.start(wait=True)
            finally:
                stop.set()
        for future in futures:
            future.result()
        self.publish(event("z-last"))
        stored, page = [], {"continueFrom": 0, "items": True}
        while page["items"]:
            page = self.get(f"topics/orders/events?from={page['continueFrom']}")
            stored += [item["event"]["id"] for item in page["items"]]
        self.assertEqual(len(stored), len(set(stored)))
        for name in ("flow", "copy"):
            self.wait_status(name, cursor=len(stored))
        self.assertCountEqual([e["spec"]["input"]["id"] for e in self.executions()], stored)
        self.assertEqual(self.get("topics/copy/events")["nextOffset"], len(stored))
        received = self.wait_accepted("web", len(stored))
        for key, acknowledged in keys.items():
            own = [name for name in received if name[0] == key]
            self.assertEqual(own[: len(acknowledged)], acknowledged)
        self.cluster.wait_equal()


if __name__ == "__main__":
    run_tests(__doc__)
