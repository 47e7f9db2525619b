#!/usr/bin/env python3
"""Measures durable publishing and the time from publishing to delivery, on three servers.

The baselines are the creation of ConfigMaps of the same size, and NATS JetStream with three
replicas in files. JetStream acknowledges a message before fsync, and runs without TLS and
authorization here. It has no batches, so its "batch" case has as many single messages in flight.
"""
import contextlib
import json
import os
import re
import select
import selectors
import shutil
import socket
import subprocess
import threading
import time

import common
from clusters import READY_S, BenchError, Tutti, wait_until

SIZE, BATCH, RATE = 256, 100, 1000
OUTSTANDING, BATCHES_OUTSTANDING = 256, 16
WARMUP_S = 1
BASE = "/apis/events.tutti.dev/v1/namespaces/default"
MARK = re.compile(rb"@t=([0-9a-f]{16})@")  # the monotonic time at which an event was due


class Arrivals:
    """Records the time from publishing to arrival of each event in a byte stream."""

    def __init__(self):
        self.latency_ns = {}  # by the time of publishing; a repeated delivery does not count

    def feed(self, data):
        """Returns the number of events in `data`, and the bytes after the last one."""
        now, count, end = time.monotonic_ns(), 0, 0
        for count, match in enumerate(MARK.finditer(data), 1):
            due, end = int(match[1], 16), match.end()
            self.latency_ns.setdefault(due, now - due)
        return count, data[end:]

    def quantiles_ms(self):
        start = min(self.latency_ns) + WARMUP_S * 10**9
        values = [ns / 1e6 for due, ns in self.latency_ns.items() if due >= start]
        return common.quantile(values, 0.5), common.quantile(values, 0.99)


class Receiver:
    """An HTTP endpoint that responds to each event with 204, at little cost."""

    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=256)
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.arrivals = Arrivals()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        selector, rests = selectors.DefaultSelector(), {}
        selector.register(self.listener, selectors.EVENT_READ)
        while True:
            for key, _ in selector.select():
                peer, data = key.fileobj, b""
                if peer is self.listener:
                    selector.register(peer.accept()[0], selectors.EVENT_READ)
                    continue
                with contextlib.suppress(ConnectionError):
                    data = peer.recv(65536)
                    count, rests[peer] = self.arrivals.feed(rests.get(peer, b"") + data)
                    peer.sendall(b"HTTP/1.1 204 No Content\r\n\r\n" * count)
                if not data:
                    selector.unregister(peer)
                    peer.close()


def create(cluster, plural, **spec):
    body = json.dumps({"metadata": {"name": "bench"}, "spec": spec})
    status, text = cluster.request(cluster.leader(), "POST", f"{BASE}/{plural}", body, READY_S)
    if status != 201:
        raise BenchError(f"create {plural}: {text.decode()}")


def measure_tutti(cluster, receiver, seconds):
    def run(mode, **settings):
        report = common.load(cluster, mode, [cluster.endpoints[cluster.leader()]], size=SIZE,
                             warmup=WARMUP_S, connections=4, **{"seconds": seconds, **settings})
        if report["errors"]:
            common.progress(f"{mode}: {report['errors']} errors: {report['first_error']}")
        return report

    def start():
        cluster.start_fresh()
        create(cluster, "topics", maxSize="1Gi")

    def is_delivered():
        reply = cluster.request(cluster.leader(), "GET", f"{BASE}/topics/bench/events?from=latest",
                                timeout=READY_S)
        return len(receiver.arrivals.latency_ns) >= json.loads(reply[1])["nextOffset"]

    found = {}
    for name, mode, outstanding, factor in (("create", "k8s-create", OUTSTANDING, 1),
                                            ("single", "publish", OUTSTANDING, 1),
                                            ("batch", "publish-batch", BATCHES_OUTSTANDING, BATCH)):
        start()
        found[name] = run(mode, outstanding=outstanding)["per_second"] * factor
    start()
    receiver.arrivals = Arrivals()
    create(cluster, "subscriptions", topic="bench", target={"http": {"url": receiver.url}})
    run("publish", rate=RATE, seconds=2 * seconds)
    wait_until(is_delivered, READY_S, "the delivery of all events", 0.1)
    found["p50"], found["p99"] = receiver.arrivals.quantiles_ms()
    cluster.kill_all()
    return found


class Nats:
    """A connection that speaks NATS' text protocol."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), READY_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.inbox = b"inbox" + os.urandom(8).hex().encode()
        self.socket.sendall(b'CONNECT {"verbose":false}\r\nSUB %s 1\r\n' % self.inbox)

    def message(self, subject, payload):
        return b"PUB %s %s %d\r\n%s\r\n" % (subject, self.inbox, len(payload), payload)

    def receive(self):
        data = self.socket.recv(1 << 20)
        if not data:
            raise BenchError("nats-server has closed the connection")
        if b"PING\r\n" in data:
            self.socket.sendall(b"PONG\r\n")
        return data


def nats_request(port, subject, body):
    """Returns the response of JetStream's API, or None while that is unavailable."""
    with contextlib.suppress(OSError):
        client, data = Nats(port), b""
        with client.socket:
            client.socket.settimeout(2)
            client.socket.sendall(client.message(b"$JS.API." + subject, json.dumps(body).encode()))
            while not (match := re.search(rb"MSG [^\r]*\r\n([^\r]*)\r\n", data)):
                data += client.receive()
            return None if "error" in json.loads(match[1]) else json.loads(match[1])
    return None


@contextlib.contextmanager
def jetstream(directory, base_port):
    """Runs three servers with one replicated stream, and yields the port of its leader."""
    program = shutil.which("nats-server", path=os.environ["PATH"] + ":/usr/sbin")
    if program is None:
        raise BenchError("nats-server is not installed")
    routes = [f"nats://127.0.0.1:{base_port + 10 + n}" for n in range(3)]
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, directory, ignore_errors=True)
        for n, route in enumerate(routes):
            server = stack.enter_context(subprocess.Popen(
                [program, "-js", "-sd", f"{directory}/{n}", "-a", "127.0.0.1", "-p",
                 str(base_port + n), "-n", str(n), "--cluster_name", "bench", "--cluster", route,
                 "--routes", ",".join(routes)], stderr=subprocess.DEVNULL))
            stack.callback(server.kill)
        config = {"name": "bench", "subjects": ["bench"], "storage": "file", "num_replicas": 3}

        def leader():
            stream = nats_request(base_port, b"STREAM.CREATE.bench", config) or {}
            return stream.get("cluster", {}).get("leader")

        yield base_port + int(wait_until(leader, READY_S, "a JetStream leader", 0.1))


def nats_throughput(port, outstanding, seconds):
    client = Nats(port)
    message = client.message(b"bench", os.urandom(SIZE // 2).hex().encode())
    start = time.monotonic() + WARMUP_S
    done, count, rest = 0, outstanding, b""
    with client.socket:
        while time.monotonic() < start + seconds:
            client.socket.sendall(message * count)
            whole, _, rest = (rest + client.receive()).rpartition(b"\n")
            if b'"error"' in whole:
                raise BenchError(f"JetStream rejects messages: {whole[-200:]}")
            count = whole.count(b'"seq"')
            done += count if time.monotonic() >= start else 0
    return done / seconds


def nats_latency(port, seconds):
    publisher, consumer, arrivals = Nats(port), Nats(port), Arrivals()
    config = {"durable_name": "c", "deliver_subject": consumer.inbox.decode(),
              "deliver_policy": "new", "ack_policy": "explicit"}
    request = {"stream_name": "bench", "config": config}
    wait_until(lambda: nats_request(port, b"CONSUMER.DURABLE.CREATE.bench.c", request), READY_S,
               "a JetStream consumer", 0.1)
    total = int((WARMUP_S + seconds) * RATE)

    def publish():
        start = time.monotonic_ns()
        for number in range(total):
            due = start + number * 10**9 // RATE
            time.sleep(max(0, due - time.monotonic_ns()) / 1e9)
            payload = (b"@t=%016x@" % due).ljust(SIZE, b"x")
            publisher.socket.sendall(publisher.message(b"bench", payload))
            if select.select([publisher.socket], [], [], 0)[0]:
                publisher.receive()  # acknowledgements

    with publisher.socket, consumer.socket:
        thread = threading.Thread(target=publish, daemon=True)
        thread.start()
        rest = b""
        while len(arrivals.latency_ns) < total:
            whole, _, rest = (rest + consumer.receive()).rpartition(b"\n")
            arrivals.feed(whole)
            replies = re.findall(rb"\$JS\.ACK\.\S+", whole)
            consumer.socket.sendall(b"".join(b"PUB %s 0\r\n\r\n" % reply for reply in replies))
        thread.join()
    return arrivals.quantiles_ms()


def measure_nats(directory, base_port, seconds):
    with jetstream(directory, base_port) as port:
        p50, p99 = nats_latency(port, 2 * seconds)
        wait_until(lambda: nats_request(port, b"CONSUMER.DELETE.bench.c", {}), READY_S,
                   "the deletion of the consumer", 0.1)
        return {"p50": p50, "p99": p99, "single": nats_throughput(port, OUTSTANDING, seconds),
                "batch": nats_throughput(port, BATCH * BATCHES_OUTSTANDING, seconds)}


def main():
    parser = common.options(__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3, help="duration of each measurement")
    options = parser.parse_args()
    rounds, seconds = (1, 1) if options.quick else (options.rounds, options.seconds)
    receiver, own, peer = Receiver(), [], []
    with common.work_dir() as work, \
            Tutti(work, options.base_port, 3, "--egress", receiver.url) as cluster:
        for number in range(rounds):
            own.append(measure_tutti(cluster, receiver, seconds))
            common.progress(f"round {number + 1}: tutti {own[-1]}")
            peer.append(measure_nats(f"{work}/nats", options.base_port + 300, seconds))
            common.progress(f"round {number + 1}: JetStream {peer[-1]}")
    tutti, nats = ({key: [one[key] for one in side] for key in side[0]} for side in (own, peer))
    results = common.Results("events")
    for case, key, outstanding, factor in (("publish", "single", OUTSTANDING, 1),
                                           ("batches", "batch", BATCHES_OUTSTANDING, 5)):
        results.add(f"{case}, vs {factor} x creates (bar)", tutti[key],
                    [factor * value for value in tutti["create"]], "ops/s", SIZE, outstanding)
        results.add(f"{case}, vs JetStream", tutti[key], nats[key], "ops/s", SIZE, outstanding)
    results.add_bar("delivery p99", tutti["p99"], 25, "ms", SIZE)
    for key in ("p50", "p99"):
        results.add(f"delivery {key}, vs JetStream", tutti[key], nats[key], "ms", SIZE)
    results.table()
    print("tutti acknowledges after fsync on a majority, and JetStream before fsync.")


if __name__ == "__main__":
    common.run(main)
