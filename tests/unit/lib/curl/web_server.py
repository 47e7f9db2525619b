"""Web server for client_test.c. The request path selects normal or faulty behaviour.

Usage: web_server.py DIR, where DIR holds server.crt, server.key and ca.crt. Prints the HTTPS and
HTTP ports, and exits when standard input is closed.
"""
import hashlib
import hmac
import json
import os
import ssl
import sys
import threading
import types
from http.client import HTTPMessage
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

BIG = b"x" * (1 << 20)
released = threading.Event()  # set by /release; /half waits for it
seen = {}  # requests to /lost per Idempotency-Key


def signature(secret, handler, body):
    """Returns the computed and the received AWS Signature Version 4 of a request."""
    fields = dict(
        part.strip().split("=", 1)
        for part in handler.headers["Authorization"].split(" ", 1)[1].split(",")
    )
    _, day, region, service, end = fields["Credential"].split("/")
    names = fields["SignedHeaders"].split(";")
    path, _, query = handler.path.partition("?")
    canonical = "\n".join(
        [handler.command, path, query]
        + [f"{name}:{handler.headers[name].strip()}" for name in names]
        + ["", ";".join(names), hashlib.sha256(body).hexdigest()]
    )
    key = b"AWS4" + secret
    for part in (day, region, service, end):
        key = hmac.new(key, part.encode(), "sha256").digest()
    text = "\n".join(
        [
            "AWS4-HMAC-SHA256",
            handler.headers["X-Amz-Date"],
            "/".join([day, region, service, end]),
            hashlib.sha256(canonical.encode()).hexdigest(),
        ]
    )
    return hmac.new(key, text.encode(), "sha256").hexdigest(), fields["Signature"]


def check_signature():
    """Verifies signature() against the get-vanilla and post-x-www-form-urlencoded cases of the AWS
    test suite.
    """
    scope = "AKIDEXAMPLE/20150830/us-east-1/service/aws4_request"
    cases = (
        ("GET", b"", "host;x-amz-date",
         "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31"),
        ("POST", b"Param1=value1", "content-type;host;x-amz-date",
         "ff11897932ad3f4e8b18135d722051e5ac45fc38421b1da7b9d196a0fe09473a"),
    )  # fmt: skip
    for method, body, names, published in cases:
        headers = HTTPMessage()
        headers["Host"] = "example.amazonaws.com"
        headers["X-Amz-Date"] = "20150830T123600Z"
        headers["Content-Type"] = "application/x-www-form-urlencoded"
        headers["Authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders={names}, Signature={published}"
        )
        request = types.SimpleNamespace(command=method, path="/", headers=headers)
        computed, received = signature(b"wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", request, body)
        assert computed == received, f"{method}: {computed}"


class Handler(BaseHTTPRequestHandler):
    """Serves one connection. The first path segment selects an on_* method."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def respond(self, status, value, **headers):
        body = value if isinstance(value, bytes) else json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        for name, text in headers.items():
            self.send_header(name, text)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def serve(self):
        if self.path == "/unread":  # leaves the body to be parsed as the next request
            self.respond(200, {})
            return
        body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
        getattr(self, "on_" + self.path.split("?")[0].split("/")[1])(body)

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = serve

    def on_echo(self, body):
        peer = self.connection.getpeercert() if hasattr(self.connection, "getpeercert") else None
        echo = {
            "method": self.command,
            "headers": {name.lower(): text for name, text in self.headers.items()},
            "body": body.decode(),
            "has_certificate": bool(peer),
            "port": self.client_address[1],
        }
        self.respond(200, echo, Kept="yes")

    def on_refuse(self, _):
        self.respond(403, {"why": "no"})

    def on_hang(self, _):
        self.rfile.read(1)  # until the client disconnects

    def on_lost(self, _):
        key = self.headers["Idempotency-Key"]
        seen[key] = seen.get(key, 0) + 1
        if seen[key] == 1:
            self.close_connection = True  # processed, but no response is sent
        else:
            self.respond(200, {"times": seen[key]})

    def on_big(self, _):
        self.respond(200, BIG)

    def on_half(self, _):
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"1")
        released.wait()
        self.wfile.write(b"2")

    def on_release(self, _):
        self.send_response(204)
        self.end_headers()
        released.set()

    def on_headers(self, _):
        self.respond(200, {}, **{f"X-{number}": "x" * 8000 for number in range(20)})

    def on_nonsense(self, _):
        self.wfile.write(b"\x00\x01 hello\r\n\r\n")
        self.close_connection = True

    def on_to(self, _):
        self.respond(302, {}, Location=self.path.split("?", 1)[1])

    def on_signed(self, body):
        wanted, is_there = signature(b"secret/key", self, body)
        self.respond(200 if hmac.compare_digest(wanted, is_there) else 401, {})


class Server(ThreadingHTTPServer):
    """Uses one thread per connection and ignores errors, since tests disconnect early on purpose.
    """

    daemon_threads = True

    def handle_error(self, *_):
        pass


def main():
    check_signature()
    folder = sys.argv[1]
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(os.path.join(folder, "server.crt"), os.path.join(folder, "server.key"))
    context.load_verify_locations(os.path.join(folder, "ca.crt"))
    context.verify_mode = ssl.CERT_OPTIONAL
    secure, plain = (Server(("127.0.0.1", 0), Handler) for _ in range(2))
    secure.socket = context.wrap_socket(secure.socket, server_side=True)
    for server in (secure, plain):
        threading.Thread(target=server.serve_forever, daemon=True).start()
    sys.stdout.write(f"{secure.server_address[1]} {plain.server_address[1]}\n")
    sys.stdout.flush()
    sys.stdin.read()


if __name__ == "__main__":
    main()
