#!/usr/bin/env python3
"""Tests what the web console needs from the API: the channels of /tutti/v1/stream, the state and
timestamps of Table rows, YAML and gzip.
"""
import collections
import contextlib
import gzip
import json
import socket
import struct
import unittest

from cluster import HANG_S, Cluster, run_tests, wait_for

MAPS = "/api/v1/namespaces/default/configmaps"
RBAC = "rbac.authorization.k8s.io"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
STATUS, DATA, END, ABORT = range(4)


class Stream:
    """A client of the protocol. It collects the status, the data and the end of each channel."""

    def __init__(self, cluster, user="admin", protocol="v1.stream.tutti.dev", headers=""):
        raw = socket.create_connection(("127.0.0.1", cluster.leader().api_port), HANG_S)
        self.socket = cluster.context(user).wrap_socket(raw, server_hostname="127.0.0.1")
        self.socket.sendall(
            "GET /tutti/v1/stream HTTP/1.1\r\nhost: x\r\nconnection: Upgrade\r\n"
            "upgrade: websocket\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
            f"sec-websocket-protocol: other, {protocol}\r\n{headers}\r\n".encode())
        self.file = self.socket.makefile("rb")
        self.head = b"".join(iter(self.file.readline, b"\r\n")).decode()
        self.status, self.ends, self.data = {}, {}, collections.defaultdict(bytes)
        self.last = 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()

    def send(self, text):
        self.socket.sendall(struct.pack(">BBHI", 0x81, 0xFE, len(text), 0) + text.encode())

    def open(self, path, credit=1 << 20, accept="application/json"):
        self.last += 1
        self.send(f"open {self.last} {credit} {path} {accept}\n")
        return self.last

    def read(self):
        """Reads one message. Returns False if the server has closed the connection."""
        try:
            head = self.file.read(2)
        except ConnectionError:
            return False
        if not head or head[0] == 0x88:
            return False
        message = self.file.read(int.from_bytes(self.file.read(2), "big")
                                 if head[1] == 126 else head[1])
        kind, channel = struct.unpack(">BI", message[:5])
        if kind == STATUS:
            self.status[channel] = int.from_bytes(message[5:], "big")
        elif kind == DATA:
            self.data[channel] += message[5:]
        else:
            self.ends[channel] = kind
        return True

    def until(self, condition):
        while not condition():
            assert self.read(), "the server closed the stream"

    def get(self, path):
        channel = self.open(path)
        self.until(lambda: channel in self.ends)
        return self.status[channel]

    def watch(self, path):
        channel = self.open(path)
        self.until(lambda: channel in self.status)
        return channel


class StreamTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))

    def create(self, name, size=1, path=MAPS):
        body = {"metadata": {"name": name}, "data": {"text": "é" * size}}
        return self.cluster.call("POST", path, body, codes=(201,))

    def test_many_watches_share_one_connection(self):
        with Stream(self.cluster) as stream:
            self.assertIn("s3pPLMBiTxaQ9kYGzzhZRbK+xOo=", stream.head)  # RFC 6455, 1.3
            path = f"{MAPS}?watch=true&fieldSelector=metadata.name%3Dshared"
            closed, *channels = [stream.watch(path) for _ in range(50)]
            stream.send(f"close {closed}\n")
            self.assertEqual(stream.get("/tutti/v1/stream"), 200)
            self.create("shared")
            stream.until(lambda: all(stream.data[one].endswith(b"\n") for one in channels))
            self.assertEqual({json.loads(stream.data[one])["type"] for one in channels}, {"ADDED"})
            self.assertEqual(stream.data[closed], b"")

    def test_a_channel_without_credit_delays_no_other(self):
        self.create("large", 200_000)
        with Stream(self.cluster) as stream:
            slow = stream.open(f"{MAPS}/large", credit=1000)
            stream.until(lambda: stream.data[slow])
            self.assertEqual(stream.get(f"{MAPS}/large"), 200)
            self.assertEqual(len(stream.data[slow]), 1000)
            stream.send(f"credit {slow} 1000000\n")
            stream.until(lambda: slow in stream.ends)
            self.assertEqual(json.loads(stream.data[slow])["data"]["text"], "é" * 200_000)

    def test_each_channel_is_authorized_until_it_ends(self):
        self.cluster.issue("user", "ann")
        bindings = f"/apis/{RBAC}/v1/namespaces/default/rolebindings"
        self.cluster.call("POST", bindings, {
            "metadata": {"name": "ann"}, "subjects": [{"kind": "User", "name": "ann"}],
            "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "view"}}, codes=(201,))
        with Stream(self.cluster, headers="impersonate-user: ann\r\n") as stream:
            self.assertEqual(stream.get("/api/v1/secrets"), 403)
        with Stream(self.cluster, "ann") as stream:
            self.assertEqual(stream.get("/api/v1/namespaces/default/secrets"), 403)
            channel = stream.watch(f"{MAPS}?watch=true")
            self.assertEqual(stream.status[channel], 200)
            self.cluster.call("DELETE", f"{bindings}/ann")
            stream.until(lambda: channel in stream.ends)
            self.assertEqual(stream.get(MAPS), 403)

    def test_proxies_of_pods_and_services_are_refused(self):
        site = "/apis/site.tutti.dev/v1/sites/a/proxy"
        with Stream(self.cluster) as stream:
            for prefix in ("", site, site + site):
                for rest in ("pods/a/proxy/x", "services/a:80/proxy", "pods/a/%70roxy",
                             "pods/a/%70roxy/x"):  # fmt: skip
                    self.assertEqual(stream.get(f"{prefix}/api/v1/namespaces/default/{rest}"), 403)
            self.assertNotEqual(stream.get(f"{site}/api/v1/namespaces/proxy/pods/proxy"), 403)

    def test_channels_are_limited(self):
        with Stream(self.cluster) as stream:
            channels = [stream.open(f"{MAPS}?watch=true", credit=0) for _ in range(257)]
            stream.until(lambda: channels[-1] in stream.ends)
            self.assertEqual(stream.status[channels[-1]], 429)

    def test_malformed_input_ends_the_connection(self):
        with Stream(self.cluster, protocol="v2") as stream:
            self.assertIn(" 400 ", stream.head)
        for text in ("post 1 1 /version\n", "open 0 1 /version\n", "open 1 1 version\n",
                     "open 1 0 /version\nopen 1 0 /version\n", "open 1 1 /a\rb\n", "x" * 9000):
            with self.subTest(text[:40]), Stream(self.cluster) as stream:
                stream.send(text)
                while stream.read():
                    pass

    def test_rows_have_a_state_and_timestamps(self):
        pods = "/api/v1/namespaces/default/pods"
        pod = {"metadata": {"name": "lone"}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
        created = self.cluster.call("POST", pods, pod, codes=(201,))["metadata"]

        def unschedulable():
            (row,) = self.cluster.call("GET", pods, headers={"Accept": TABLE})["rows"]
            return row["state"] == "warning" and row

        row = wait_for("the pod to be unschedulable", unschedulable)
        self.assertIn("node", row["message"])
        self.assertEqual(row["timestamps"], {"4": created["creationTimestamp"]})

    def test_rows_of_secrets_omit_the_applied_manifest(self):
        path = "/api/v1/namespaces/default/secrets"
        applied = {"kubectl.kubernetes.io/last-applied-configuration": '{"data":"hunter2"}'}
        self.cluster.call("POST", path, {"metadata": {"name": "s", "annotations": applied}},
                          codes=(201,))
        table = self.cluster.call("GET", f"{path}/s", headers={"Accept": TABLE})
        self.assertEqual(table["rows"][0]["object"]["metadata"]["name"], "s")
        self.assertNotIn("hunter2", json.dumps(table))

    def test_yaml_and_gzip(self):
        path = "/api/v1/namespaces/kube-public/configmaps"
        for number in range(70):  # more than one chunk of a list
            self.create(f"map-{number}", 300, path)
        yaml = {"Accept": "application/yaml"}
        client = self.enterContext(self.cluster.client())
        one = client.call("GET", f"{path}/map-0", headers=yaml)
        self.assertEqual(one.headers["content-type"], "application/yaml")
        self.assertIn("\nmetadata:\n  resourceVersion: ", one.text)
        self.assertEqual(client.call("GET", path, headers=yaml).text.count(" name: map-"), 70)
        self.cluster.call("GET", f"{path}?watch=true", headers=yaml, codes=(406,))

        def table(coding):
            with contextlib.closing(client.open()) as connection:
                connection.request("GET", f"{path}?limit=500&includeObject=Object",
                                   headers={"Accept": TABLE, "Accept-Encoding": coding})
                response = connection.getresponse()
                return response.headers["content-encoding"], response.read()

        (no_coding, plain), (coding, packed) = table("gzip;q=0, br"), table("br, gzip")
        self.assertEqual((no_coding, coding), (None, "gzip"))
        self.assertEqual(*([row["object"] for row in json.loads(body)["rows"]]
                           for body in (plain, gzip.decompress(packed))))
        self.assertLess(len(packed) * 5, len(plain))


if __name__ == "__main__":
    run_tests(__doc__)
