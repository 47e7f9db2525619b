"""Support for record set tests: a real BIND, a base class, and a DNS proxy that can delay, drop or
corrupt messages.

    with Bind() as bind, DnsProxy(bind.port) as proxy:
        stop = proxy.stop("done", "update")  # the zone has changed; the response is held
        ...                                  # cause an update to be sent to proxy.server
        stop.wait()
        stop.lose()
"""
import contextlib
import shutil
import socket
import subprocess
import tempfile
import threading
import unittest

from cluster import HANG_S, ROOT, Cluster, free_ports, wait_for

ZONE = "example.test"
PATH = "/apis/dns.tutti.dev/v1/namespaces/default/dnsrecordsets"
TOOL = 'cd "$1" && source tools/lib.sh && source tools/bind.sh && shift && "$@"'


class Bind:
    """A BIND process with one zone, managed by tools/bind.sh."""

    def __enter__(self):
        self.dir = tempfile.mkdtemp(prefix="tutti-bind-")
        self.port = free_ports(1)[0]
        self.tool("bind_start", self.dir, str(self.port), ZONE)
        wait_for("BIND serves the zone", lambda: self.query(f"ns.{ZONE}") == ["127.0.0.1"])
        return self

    def __exit__(self, *_):
        self.tool("bind_stop", self.dir)
        shutil.rmtree(self.dir, ignore_errors=True)

    def tool(self, *words):
        done = subprocess.run(["bash", "-c", TOOL, "bash", ROOT, *words], capture_output=True,
                              text=True, timeout=HANG_S)  # fmt: skip
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def query(self, name, kind="A"):
        done = subprocess.run(
            ["dig", "@127.0.0.1", "-p", str(self.port), "+short", "+time=30", f"{name}", kind],
            capture_output=True, text=True, timeout=HANG_S,
        )  # fmt: skip
        return sorted(done.stdout.split("\n")[:-1])

    def referral(self, name):
        """Returns the record data of the referral for `name`, including glue."""
        done = subprocess.run(
            ["dig", "@127.0.0.1", "-p", str(self.port), "+norecurse", "+noall", "+authority",
             "+additional", "+time=30", name, "NS"], capture_output=True, text=True, timeout=HANG_S,
        )  # fmt: skip
        records = [line.split() for line in done.stdout.splitlines()]
        return sorted(words[4] for words in records if words[3] != "SOA")

    def serial(self):
        """Returns the zone's serial number, which each effective update increments."""
        return int(self.query(ZONE, "SOA")[0].split()[2])

    def update(self, lines):
        self.tool("bind_update", self.dir, str(self.port), ZONE, lines)


class Breakpoint:
    """A step at which one message is held until the test releases it."""

    def __init__(self, step, kind, repeats):
        self.place = (step, kind)
        self.repeats = repeats
        self.reached = threading.Event()
        self.released = threading.Event()
        self.instead = None

    def wait(self):
        assert self.reached.wait(HANG_S), f"no {self.place[1]} has {self.place[0]}"

    def release(self, instead=None):
        """Releases the message, or sends `instead` in its place."""
        self.instead = instead
        self.released.set()

    def lose(self):
        """Drops the message and closes the connection."""
        self.release(b"")

    def hold(self, message):
        self.reached.set()
        self.released.wait()
        return message if self.instead is None else self.instead


class DnsProxy:
    """A TCP proxy for the name server at `port`.

    Each message, a query or an update, passes three steps: `arrived` at the proxy, `done` by the
    server, and `ended` once the client has read the response and closed the connection.
    """

    def __init__(self, port):
        self.port = port
        self.next = None
        self.lock = threading.Lock()

    def __enter__(self):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.server = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.listen, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)  # unblocks accept()
        self.listener.close()

    def stop(self, step, kind, repeats=False):
        """Returns a Breakpoint that holds the next message of this kind at this step. With
        `repeats`, it treats later ones alike, such as the retry of a new leader.
        """
        self.next = Breakpoint(step, kind, repeats)
        return self.next

    def clear(self):
        """Lets later messages pass. Held messages stay held."""
        self.next = None

    def listen(self):
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.forward, args=(near,), daemon=True).start()

    def forward(self, near):
        with contextlib.suppress(OSError), near, \
                socket.create_connection(("127.0.0.1", self.port)) as far:  # fmt: skip
            message = b""
            while request := read_message(near):
                message = self.intercept("arrived", request)
                if message:
                    far.sendall(message)
                    message = self.intercept("done", read_message(far))
                if not message:
                    return
                near.sendall(message)
            if message:
                self.intercept("ended", message)

    def intercept(self, step, message):
        """Returns the message to forward; an empty one closes the connection."""
        kind = "update" if len(message) > 4 and message[4] >> 3 & 15 == 5 else "query"
        with self.lock:
            stop = self.next
            if stop is None or stop.place != (step, kind):
                return message
            if not stop.repeats:
                self.next = None
        return stop.hold(message)


def read_message(connection):
    """Returns one message with its length prefix, or b"" at the end of the stream."""
    message = b""
    while len(message) < 2 or len(message) < 2 + int.from_bytes(message[:2], "big"):
        chunk = connection.recv(1 << 16)
        if not chunk:
            return b""
        message += chunk
    return message


class RecordTest(unittest.TestCase):
    """Base class with three servers, a BIND, and the zone's TSIG key in a Secret."""

    @classmethod
    def setUpClass(cls):
        cls.bind = cls.enterClassContext(Bind())
        cls.cluster = cls.enterClassContext(Cluster())
        cls.server = f"127.0.0.1:{cls.bind.port}"
        key = {"keyname": "tutti", "secret": cls.bind.tool("bind_secret", cls.bind.dir)}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "zone-key"},
                  "stringData": key}  # fmt: skip
        with cls.cluster.client() as client:
            assert client.call("POST", "/api/v1/namespaces/default/secrets", secret).code == 201

    def call(self, method, path, body=None, headers=None, code=200):
        return self.cluster.call(method, path, body, headers, (code,))

    def create(self, name, server, *values, is_signed=True, **more):
        spec = {"zone": ZONE, "name": name, "type": "A", "values": values, "server": server}
        spec.update(more)
        if is_signed:
            spec["tsigSecretRef"] = {"name": "zone-key"}
        manifest = {"apiVersion": "dns.tutti.dev/v1", "kind": "DNSRecordSet",
                    "metadata": {"name": name}, "spec": spec}  # fmt: skip
        self.call("POST", PATH, manifest, code=201)

    def change(self, name, **spec):
        self.call("PATCH", f"{PATH}/{name}", {"spec": spec},
                  {"Content-Type": "application/merge-patch+json"})  # fmt: skip

    def reason(self, name):
        status = self.call("GET", f"{PATH}/{name}")["status"]
        return next((c["reason"] for c in status.get("conditions", [])), "")

    def wait_reason(self, name, reason):
        wait_for(f"{name} reports {reason}", lambda: self.reason(name) == reason, 60)

    def wait_values(self, name, *values):
        wait_for(f"{name} is {values}",
                 lambda: self.bind.query(f"{name}.{ZONE}") == sorted(values), 60)  # fmt: skip

    def wait_applied(self, name, value):
        """Waits until the status reports that the latest spec, with `value`, is in the zone."""

        def is_applied():
            item = self.call("GET", f"{PATH}/{name}")
            status = item["status"]
            return (status.get("appliedGeneration") == item["metadata"]["generation"]
                    and status["values"] == [value])  # fmt: skip

        wait_for(f"{name} is known to be {value}", is_applied, 60)

    def wait_deleted(self, name):
        def names():
            return [item["metadata"]["name"] for item in self.call("GET", PATH)["items"]]

        wait_for(f"{name} is gone", lambda: name not in names(), 60)
