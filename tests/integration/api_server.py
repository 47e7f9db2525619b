"""Runs the test API server as a process and sends it HTTP requests as any of its users."""
import http.client
import json
import os
import re
import select
import shutil
import socket
import subprocess
import tempfile

from cluster import HANG_S, client_context


class Server:
    """An api_testd process in a temporary directory. Use as a context manager."""

    def __init__(self, program):
        self.program = program
        self.dir = tempfile.mkdtemp(prefix="tutti-api-")
        self.process = None
        self.port = 0
        self.agent_port = 0
        self.contexts = {}

    def __enter__(self):
        with open(self.path("log"), "wb") as log:
            self.process = subprocess.Popen(
                [self.program, self.dir],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
            )
        ready, _, _ = select.select([self.process.stdout], [], [], HANG_S)
        line = self.process.stdout.readline().decode() if ready else ""
        if not line.startswith("ready "):
            self.process.kill()
            raise RuntimeError("api_testd did not start: " + self.log())
        self.port, self.agent_port = (int(word) for word in line.split()[1:])
        return self

    def __exit__(self, *_):
        self.stop()
        shutil.rmtree(self.dir, ignore_errors=True)

    def stop(self):
        """Stops the process and returns its exit code."""
        if self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(HANG_S)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        self.process.stdout.close()
        self.process.stdin.close()
        return self.process.returncode

    def fail_next(self, count, code):
        """Makes the next `count` proposals fail with `code`, a value from base/err_codes.h."""
        self.process.stdin.write(f"fail {count} {code}\n".encode())
        self.process.stdin.flush()
        assert self.process.stdout.readline() == b"failing\n"

    def compact(self, revision):
        """Compacts the history up to `revision`."""
        self.process.stdin.write(f"compact {revision}\n".encode())
        self.process.stdin.flush()
        assert self.process.stdout.readline() == b"compacted TT_OK\n"

    def path(self, name):
        return os.path.join(self.dir, name)

    def memory(self):
        """Returns the resident memory of the process, in bytes."""
        with open(f"/proc/{self.process.pid}/statm", encoding="ascii") as handle:
            return int(handle.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def is_sanitized(self):
        with open(f"/proc/{self.process.pid}/maps", encoding="utf-8") as handle:
            return re.search("lib[at]san", handle.read()) is not None

    def log(self):
        with open(self.path("log"), encoding="utf-8", errors="replace") as handle:
            return handle.read()

    def context(self, user):
        if user not in self.contexts:
            context = client_context(self.path("ca.crt"))
            if user:
                context.load_cert_chain(self.path(user + ".crt"), self.path(user + ".key"))
            self.contexts[user] = context
        return self.contexts[user]

    def connect(self, user="admin"):
        """Returns a new connection, without a client certificate if `user` is None."""
        context = self.context(user)
        return http.client.HTTPSConnection(
            "127.0.0.1", self.port, context=context, timeout=HANG_S
        )

    def connect_slow(self, user="admin"):
        """Returns a connection with small TCP buffers, so that unread data stays in the server."""
        connection = self.connect()
        plain = socket.socket()
        plain.settimeout(HANG_S)
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 14)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        plain.connect(("127.0.0.1", self.port))
        context = self.context(user)
        connection.sock = context.wrap_socket(plain, server_hostname="127.0.0.1")
        return connection

    def call(self, method, path, body=None, user="admin", headers=None):
        """Sends one request on a new connection and returns the Response."""
        connection = self.connect(user)
        try:
            sent = dict(headers or {})
            if isinstance(body, (dict, list)):
                body = json.dumps(body)
                sent.setdefault("Content-Type", "application/json")
            connection.request(method, path, body, sent)
            return Response(connection.getresponse())
        finally:
            connection.close()

    def watch(self, path, user="admin"):
        return Watch(self.connect(user), path)


class Response:
    """Status, headers and body of a response."""

    def __init__(self, response):
        self.code = response.status
        self.headers = response.headers
        self.text = response.read().decode("utf-8", "replace")

    @property
    def json(self):
        return json.loads(self.text)

    @property
    def revision(self):
        return self.json["metadata"]["resourceVersion"]


class Watch:
    """A watch stream that is read one event at a time."""

    def __init__(self, connection, path):
        self.connection = connection
        connection.request("GET", path)
        self.response = connection.getresponse()

    def next(self):
        """Returns the next event, or None at the end of the stream."""
        line = self.response.readline()
        return json.loads(line) if line else None

    def skip_bookmarks(self):
        while True:
            event = self.next()
            if event is None or event["type"] != "BOOKMARK":
                return event

    def close(self):
        self.connection.close()
