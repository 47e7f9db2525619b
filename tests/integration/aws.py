"""An AWS emulator for tests: moto (tools/moto.sh) behind a proxy that injects AWS's failures.

    with Aws() as aws:
        aws.lose("RunInstances")            drops the next response, after the effect
        aws.blind("DescribeInstances", 2)   the next two are empty (eventual consistency)
        aws.slow("RunInstances")            throttles the next request
        aws.exhaust("StartInstances")       rejects the next request for lack of capacity
        aws.ec2("DescribeInstances")        queries moto directly; returns an ElementTree

The proxy uses TLS, as AWS does; moto does not.
"""
import collections
import hashlib
import http.client
import json
import random
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.parse
import xml.etree.ElementTree
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cluster import ROOT, Cluster, Settings, free_ports, wait_for

TOOL = (
    'cd "$1" && export TT_ROOT=$1 && source tools/lib.sh && source tools/packages.sh &&'
    ' source tools/moto.sh && moto_install && echo "$MOTO_DIR"'
)
DAY = time.strftime("%Y%m%d", time.gmtime())
THROTTLED = b"""<?xml version="1.0"?><Response><Errors><Error><Code>RequestLimitExceeded</Code>
<Message>Request limit exceeded.</Message></Error></Errors></Response>"""
NO_CAPACITY = b"""<Response><Errors><Error><Code>InsufficientInstanceCapacity</Code>
<Message>Insufficient capacity.</Message></Error></Errors></Response>"""
BAD_HASH = b"<Error><Code>XAmzContentSHA256Mismatch</Code><Message>Bad hash</Message></Error>"


class Proxy(BaseHTTPRequestHandler):
    """Forwards requests and responses, injecting any queued fault."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def handle_one_request(self):
        try:
            super().handle_one_request()
        except (OSError, http.client.HTTPException):
            self.close_connection = True

    def handle_request(self):
        aws = self.server.aws
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        action = dict(urllib.parse.parse_qsl(body.decode("utf-8", "replace"))).get("Action")
        action = action or self.headers.get("X-Amz-Target", "").rpartition(".")[2]
        action = action or f"{self.command} {self.path}"
        with aws.lock:
            aws.request_counts[action] += 1
            aws.last_requests[action] = self.headers, body
            fault = aws.faults[action].popleft() if aws.faults[action] else None
        is_s3 = "/s3/aws4_request" in self.headers.get("Authorization", "")
        if is_s3 and self.headers.get("x-amz-content-sha256") != hashlib.sha256(body).hexdigest():
            self.reply(400, "text/xml", BAD_HASH)  # S3 checks this header; moto does not
            return
        if fault == "slow":
            self.reply(503, "text/xml", THROTTLED)
            return
        if fault == "exhaust":
            self.reply(500, "text/xml", NO_CAPACITY)
            return
        if isinstance(fault, bytes):  # a response that moto cannot produce
            self.reply(200, "text/xml", fault)
            return
        if isinstance(fault, tuple):  # the status, the JSON body and further headers
            self.reply(fault[0], "application/json", json.dumps(fault[1]).encode(), fault[2:])
            return
        if fault == "blind":
            body = urllib.parse.urlencode(
                {"Action": action, "Version": "2016-11-15", "Filter.1.Name": "tag:none",
                 "Filter.1.Value.1": "none"}).encode()  # fmt: skip
        response = aws.forward(self.command, self.path, body, dict(self.headers))
        if fault == "lose":
            self.close_connection = True
            return
        self.reply(response.status, response.headers.get("Content-Type", ""), response.body,
                   [("ETag", tag) for tag in response.headers.get_all("ETag", ())])

    do_GET = do_PUT = do_POST = do_DELETE = do_HEAD = handle_request

    def reply(self, status, kind, body, headers=()):
        self.send_response(status)
        for header in headers:
            self.send_header(*header)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


class Aws:
    """The emulator, its proxy, and a client that bypasses the proxy."""

    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="tutti-aws-")
        self.port, self.moto_port = free_ports(2)
        self.lock = threading.Lock()
        self.moto_lock = threading.Lock()  # moto is not thread-safe and ignores client tokens
        self.faults = collections.defaultdict(collections.deque)
        self.request_counts = collections.Counter()
        self.last_requests = {}  # the headers and the body, by action

    def __enter__(self):
        found = subprocess.run(["bash", "-c", TOOL, "bash", ROOT], stdout=subprocess.PIPE,
                               text=True, check=False)  # fmt: skip
        if found.returncode != 0:
            print("skipped: cannot find or install moto, the AWS emulator")
            sys.exit(77)
        with open(f"{self.dir}/log", "wb") as log:
            self.moto = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", f"{found.stdout.strip()}/bin/python", "-m",
                 "moto.server", "-H", "127.0.0.1", "-p", str(self.moto_port)],
                stdout=log, stderr=log)  # fmt: skip
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2", "-subj", "/CN=aws", "-addext",
             "subjectAltName=IP:127.0.0.1,DNS:localhost", "-keyout", f"{self.dir}/key", "-out",
             f"{self.dir}/ca.crt"], check=True, capture_output=True)  # fmt: skip
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{self.dir}/ca.crt", f"{self.dir}/key")
        self.proxy = ThreadingHTTPServer(("127.0.0.1", self.port), Proxy)
        self.proxy.aws = self
        self.proxy.daemon_threads = True
        self.proxy.socket = context.wrap_socket(
            self.proxy.socket, server_side=True, do_handshake_on_connect=False
        )
        threading.Thread(target=self.proxy.serve_forever, daemon=True).start()
        wait_for("moto answers", self.is_up, 60)
        return self

    def __exit__(self, *_):
        self.proxy.shutdown()
        self.proxy.server_close()
        self.moto.kill()
        self.moto.wait()
        shutil.rmtree(self.dir, ignore_errors=True)

    def is_up(self):
        try:
            return self.forward("GET", "/moto-api/data.json", b"", {}).status == 200
        except OSError:
            return False

    def forward(self, method, path, body, headers):
        connection = http.client.HTTPConnection("127.0.0.1", self.moto_port, timeout=120)
        dropped = ("connection", "content-length")
        headers = {k: v for k, v in headers.items() if k.lower() not in dropped}
        with self.moto_lock:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            response.body = response.read()
        connection.close()
        return response

    def inject(self, fault, action, times):
        with self.lock:
            self.faults[action].extend([fault] * times)

    def lose(self, action, times=1):
        self.inject("lose", action, times)

    def blind(self, action, times=1):
        self.inject("blind", action, times)

    def slow(self, action, times=1):
        self.inject("slow", action, times)

    def exhaust(self, action, times=1):
        self.inject("exhaust", action, times)

    def request(self, service, method="POST", path="/", body=b""):
        """Sends a request directly to moto, which checks the service but not the signature."""
        scope = f"AKIA/{DAY}/eu-central-1/{service}/aws4_request"
        is_rest = service in ("s3", "route53")
        kind = "application/xml" if is_rest else "application/x-www-form-urlencoded"
        return self.forward(method, path, body, {
            "Authorization": f"AWS4-HMAC-SHA256 Credential={scope}, Signature=0",
            "Host": f"{service}.eu-central-1.amazonaws.com", "Content-Type": kind})  # fmt: skip

    def query(self, service, action, **fields):
        versions = {"ec2": "2016-11-15", "monitoring": "2010-08-01", "rds": "2014-10-31"}
        version = versions.get(service, "2015-12-01")
        fields = {name.replace("_", "."): value for name, value in fields.items()}
        body = urllib.parse.urlencode({"Action": action, "Version": version, **fields}).encode()
        response = self.request(service, body=body)
        assert response.status == 200, response.body
        # Strip the XML namespaces.
        root = xml.etree.ElementTree.fromstring(response.body)
        for element in root.iter():
            element.tag = element.tag.rpartition("}")[2]
        return root

    def ec2(self, action, **fields):
        return self.query("ec2", action, **fields)

    def instances(self, uid):
        """Returns (id, state) of each instance created for the object with this UID."""
        root = self.ec2("DescribeInstances", Filter_1_Name="tag:infra.tutti.dev/uid",
                        Filter_1_Value_1=uid)  # fmt: skip
        return [(item.findtext("instanceId"), item.findtext("instanceState/name"))
                for item in root.iterfind("reservationSet/item/instancesSet/item")]  # fmt: skip

    def secret(self, name="aws"):
        """Returns a Secret with credentials for the emulator."""
        with open(f"{self.dir}/ca.crt", encoding="ascii") as file:
            return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
                    "stringData": {"accessKeyId": "AKIATEST", "secretAccessKey": "never-to-be-seen",
                                   "endpoint": f"https://127.0.0.1:{self.port}",
                                   "ca.crt": file.read()}}  # fmt: skip


class AwsTest(unittest.TestCase):
    """Base class with a cluster that has the emulator's credentials in the Secret `aws`."""

    options = ()  # extra options for every server
    server_count = 3

    @classmethod
    def setUpClass(cls):
        cls.aws = cls.enterClassContext(Aws())
        options = ["--egress", f"127.0.0.1:{cls.aws.port},localhost:{cls.aws.port}", *cls.options]
        cls.cluster = cls.enterClassContext(Cluster(cls.server_count, options=options))
        cls.call("POST", "/api/v1/namespaces/default/secrets", cls.aws.secret(), (201,))

    @classmethod
    def call(cls, method, path, body=None, codes=(200,)):
        return cls.cluster.call(method, path, body, codes=codes)

    def setUp(self):
        self.rng = random.Random(f"{Settings.seed}/{self.id()}")

    def create(self, path, manifest):
        created = self.call("POST", path, manifest, (201, 409))  # 409: an earlier response was lost
        name = manifest["metadata"]["name"]
        return created["metadata"].get("uid") or self.get(path, name)["metadata"]["uid"]

    def get(self, path, name):
        return self.call("GET", f"{path}/{name}")

    def change(self, path, name, **spec):
        """Patches the spec and returns the object. A PUT could conflict with a status update."""
        return self.cluster.call("PATCH", f"{path}/{name}", {"spec": spec},
                                 {"Content-Type": "application/merge-patch+json"})  # fmt: skip

    def ready(self, path, name):
        """Returns the status, reason and message of the object's first condition."""
        for condition in self.get(path, name).get("status", {}).get("conditions", []):
            return condition["status"], condition["reason"], condition.get("message", "")
        return None, None, ""

    def wait_ready(self, path, name, timeout_s=60):
        wait_for(f"{name} is ready", lambda: self.ready(path, name)[0] == "True", timeout_s)
        return self.get(path, name)["status"]

    def remove(self, path, name):
        self.call("DELETE", f"{path}/{name}", codes=(200, 404))
        wait_for(f"{name} is gone", lambda: self.call(
            "GET", f"{path}/{name}", codes=(200, 404))["kind"] == "Status", 90)  # fmt: skip

    def tearDown(self):
        for server in self.cluster.servers.values():
            self.assertNotIn("never-to-be-seen", server.log())
