#!/usr/bin/env python3
"""Tests that the hub's proxy contains a compromised site and a hostile user.

Usage: site_proxy_test.py [unittest arguments]
"""
import concurrent.futures
import unittest

from cluster import Cluster, run_tests, wait_for
from link import FakeLink, Link
from stream_test import Stream

RBAC = "/apis/rbac.authorization.k8s.io/v1"


class SiteProxy(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        # With one thread, every response reaches the thread that has the link.
        cls.hub = cls.enterClassContext(Cluster(count=1, options=["--api-threads", "1"]))
        cls.link = cls.enterClassContext(FakeLink("north", cls.hub, cls.hub))
        cls.proxy = cls.link.path.replace("/link", "/proxy")
        rule = {"verbs": ["*"], "apiGroups": ["site.tutti.dev"], "resources": ["sites/proxy"]}
        role = {"metadata": {"name": "proxy"}, "rules": [rule]}
        binding = {"metadata": {"name": "proxy"},
                   "roleRef": {"kind": "ClusterRole", "name": "proxy"},
                   "subjects": [{"kind": "Group", "name": "system:authenticated"}]}  # fmt: skip
        cls.hub.call("POST", f"{RBAC}/clusterroles", role, codes=(201,))
        cls.hub.call("POST", f"{RBAC}/clusterrolebindings", binding, codes=(201,))

    def setUp(self):
        self.link.open("?changes")

    def send(self, path, user="alice", headers=None):
        """Sends a GET to the proxy, and returns its connection without waiting for the response."""
        connection = self.hub.client().open()
        self.addCleanup(connection.close)
        connection.request("GET", self.proxy + path,
                           headers={"Impersonate-User": user, **(headers or {})})  # fmt: skip
        return connection

    def respond(self, headers=None):
        """Starts a streaming response to the next request. Returns whether the hub accepts it."""
        while "gone" in (request := self.link.next_request()):
            pass
        with self.link.link.client() as client:
            path = f"{self.link.path}?id={request['id']}&status=200&more"
            return client.call("POST", path, "", headers).code == 200

    def watch(self, user="alice", headers=None):
        """Returns the response to a watch that the site accepts with `headers`."""

        def attempt():
            connection = self.send("/api/v1/pods?watch=true", user)
            return connection.getresponse() if self.respond(headers) else None

        return wait_for("the site responds in time", attempt)

    def test_a_site_cannot_serve_pages_or_scripts(self):
        for sent in ("text/html", "text/plain, text/html", "text/plain;a=b,text/javascript",
                     "application/json+xml"):  # fmt: skip
            response = self.watch(headers={"Content-Type": sent})
            self.assertEqual(response.headers["Content-Type"], "application/octet-stream", sent)
        for sent in ("application/json", "application/json;as=Table", "text/plain; charset=utf-8"):
            response = self.watch(headers={"Content-Type": sent})
            self.assertEqual(response.headers["Content-Type"], sent)

    def test_an_invalid_status_does_not_count_as_a_timeout_of_the_link(self):
        def attempt():
            connection = self.send("/api/v1/namespaces/a/pods/b/proxy/")
            path = f"{self.link.path}?id={self.link.next_request()['id']}&status=999"
            with self.link.link.client() as client:
                code = client.call("POST", path, "").code
            return None if code == 404 else (code, connection.getresponse().status)

        self.assertEqual(wait_for("the site responds in time", attempt), (200, 502))

    def test_service_accounts_of_a_namespace_share_their_limits(self):
        watches = [self.watch(f"system:serviceaccount:shop:a{index}") for index in range(17)]
        self.assertEqual([one.status for one in watches], [200] * 16 + [429])
        self.assertEqual(self.watch("system:serviceaccount:other:a0").status, 200)

    def test_a_session_cannot_multiplex_requests(self):
        headers = {"Connection": "Upgrade", "Upgrade": "websocket",
                   "Sec-WebSocket-Protocol": "v1.stream.tutti.dev"}  # fmt: skip
        self.assertEqual(self.send("/tutti/v1/stream", headers=headers).getresponse().status, 400)

    def test_a_channel_of_the_hubs_stream_can_watch_a_site(self):
        def attempt():
            with Stream(self.hub) as stream:
                channel = stream.open(f"{self.proxy}/api/v1/pods?watch=true")
                if not self.respond():
                    return None
                while channel not in stream.status:
                    self.assertTrue(stream.read())
                return stream.status[channel]

        self.assertEqual(wait_for("the site responds in time", attempt), 200)

    def test_one_user_cannot_fill_the_buffer_for_writes(self):
        """The hub holds a body for 1.5 s, so the bodies are uploaded before any is complete."""
        size = 2 << 20

        def attempt():
            self.link.open("?changes")
            connections = [self.hub.client().open() for _ in range(5)]
            for connection in connections:
                connection.request("POST", f"{self.proxy}/api", b"x" * (size - 1),
                                   {"Content-Length": str(size)})  # fmt: skip
            for connection in connections:
                connection.send(b"x")
            texts = [connection.getresponse().read() for connection in connections]
            for connection in connections:
                connection.close()
            return any(b"exceed 8 MiB" in text for text in texts)

        wait_for("the fifth write is rejected", attempt)

    def test_one_user_cannot_fill_the_site_agents_buffer(self):
        """The site's server is stopped, so the agent holds each write that it has fetched."""
        site = self.enterContext(Cluster(count=1))
        link = Link("south", self.hub, site)
        link.join()
        link.start()
        self.addCleanup(link.stop)
        proxy = self.proxy.replace("north", "south")
        link.proxy("GET", f"{proxy}/version")
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(8))
        self.addCleanup(site.servers["s1"].resume)
        site.servers["s1"].pause()
        writes = []

        def write():
            with self.hub.client() as client:
                return client.call("POST", f"{proxy}/api", b"x" * (2 << 20)).text

        def is_rejected():
            if sum(not one.done() for one in writes) < 5:
                writes.append(pool.submit(write))
            return any(one.done() and "you already have" in one.result() for one in writes)

        wait_for("the fifth write is rejected", is_rejected, step_s=0.2)

    def test_lists_from_a_hostile_site_are_limited(self):
        def respond(page):
            with self.link.link.client() as client:
                for _ in range(2000):
                    request = self.link.next_request()
                    client.call("POST", f"{self.link.path}?id={request['id']}&status=200", page)
                    if request["path"] == "/version":
                        return

        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        for page, message in (({"metadata": {"continue": "x"}}, "too large"),
                              ("[" * 1000 + "]" * 1000, "too deeply")):  # fmt: skip
            responder = pool.submit(respond, page)
            try:
                with self.assertRaisesRegex(RuntimeError, f"is unavailable: .*{message}"):
                    self.link.link.hub_ctl("get", "pods", "--sites", "north", "-o", "json")
            finally:
                self.link.probe_hub()  # ends the responder
            responder.result()


if __name__ == "__main__":
    run_tests(__doc__)
