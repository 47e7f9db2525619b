"""A minimal OpenStack emulator with one account and instances that start immediately.

    with OpenStack() as cloud:
        cloud.url      the auth_url for clients
        cloud.servers  the instances: {id: server}
"""
import datetime
import http.server
import json
import re
import threading
import uuid

PASSWORD = "open sesame"
FLAVORS = {"1": "small", "2": "large"}
IMAGE = "9a1e7254-0000-4000-8000-000000000001"


class OpenStack:
    def __init__(self):
        self.servers = {}
        self.created_count = 0
        self.lock = threading.Lock()
        self.http = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler_of(self))
        self.base = f"http://127.0.0.1:{self.http.server_port}"
        self.url = f"{self.base}/identity/v3"

    def __enter__(self):
        threading.Thread(target=self.http.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.http.shutdown()
        self.http.server_close()

    def token(self, body):
        """Checks the password and returns a token with the service catalog."""
        user = body["auth"]["identity"].get("password", {}).get("user", {})
        if user.get("password") != PASSWORD:
            return 401, {"error": {"code": 401, "message": "The request you have made requires "
                                                           "authentication."}}  # fmt: skip
        end = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(hours=1)
        catalog = [{"type": kind, "name": kind, "id": kind, "endpoints": [
            {"id": kind, "interface": "public", "region": "here", "region_id": "here",
             "url": f"{self.base}/{kind}{path}"}]}
            for kind, path in (("compute", "/v2.1"), ("image", ""), ("network", ""))]  # fmt: skip
        return 201, {"token": {"expires_at": end.strftime("%Y-%m-%dT%H:%M:%S.000000Z"),
                               "methods": ["password"], "catalog": catalog,
                               "user": {"id": "u", "name": "tutti", "domain": {"id": "default"}},
                               "project": {"id": "p", "name": "tests"}}}  # fmt: skip

    def make(self, body):
        spec = body["server"]
        self.created_count += 1
        identity = str(uuid.uuid4())
        now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
        mac = f"fa:16:3e:00:00:{self.created_count:02x}"
        address = {"addr": f"10.0.0.{self.created_count}", "version": 4, "OS-EXT-IPS:type": "fixed",
                   "OS-EXT-IPS-MAC:mac_addr": mac}  # fmt: skip
        self.servers[identity] = {
            "id": identity, "name": spec["name"], "status": "ACTIVE", "created": now,
            "updated": now, "flavor": {"id": spec["flavorRef"]}, "image": {"id": spec["imageRef"]},
            "metadata": spec.get("metadata", {}), "key_name": spec.get("key_name"), "links": [],
            "tenant_id": "p", "user_id": "u", "addresses": {"internal": [address]},
            "security_groups": [{"name": "default"}], "OS-EXT-AZ:availability_zone": "nova",
        }  # fmt: skip
        return 202, {"server": {"id": identity, "links": [], "adminPass": "x"}}

    def server(self, method, identity, body):
        if identity not in self.servers:
            return 404, {"itemNotFound": {"code": 404, "message": "instance not found"}}
        if method == "DELETE":
            del self.servers[identity]
            return 204, None
        if method == "PUT":
            self.servers[identity].update(body["server"])
        return 200, {"server": self.servers[identity]}

    def answer(self, method, path, body):
        if path == "/identity/v3/auth/tokens":
            return self.token(body)
        if path == "/compute/v2.1/servers" and method == "POST":
            return self.make(body)
        if found := re.fullmatch("/compute/v2.1/servers/([^/]+)", path):
            return self.server(method, found[1], body)
        if found := re.fullmatch("/compute/v2.1/flavors/([12])", path):
            return 200, {"flavor": {"id": found[1], "name": FLAVORS[found[1]], "ram": 512,
                                    "vcpus": 1, "disk": 1, "links": []}}  # fmt: skip
        if path == f"/image/v2/images/{IMAGE}":
            return 200, {"id": IMAGE, "name": "debian", "status": "active"}
        if path == "/network/v2.0/networks":
            return 200, {"networks": [{"id": "n", "name": "internal", "status": "ACTIVE"}]}
        return 404, {"itemNotFound": {"code": 404, "message": f"no {method} {path}"}}


def handler_of(cloud):
    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle_any(self):
            size = int(self.headers.get("Content-Length") or 0)
            body = json.loads(self.rfile.read(size)) if size else None
            with cloud.lock:
                status, answer = cloud.answer(self.command, self.path.split("?")[0], body)
                text = b"" if answer is None else json.dumps(answer).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            if status != 204:
                self.send_header("Content-Length", str(len(text)))
            if self.path.endswith("/auth/tokens"):
                self.send_header("X-Subject-Token", "t")
            self.end_headers()
            self.wfile.write(text)

        do_GET = do_POST = do_PUT = do_DELETE = handle_any

        def log_message(self, *_):
            pass

    return Handler
