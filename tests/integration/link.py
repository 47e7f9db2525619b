"""Runs a site agent (`tuttid site`) between two test clusters."""
import json
import re
import signal

from cluster import HANG_S, ROOT, Client, client_context, wait_for

# The errors of a read through the hub that missed a deadline of 1 to 1.5 s, as on a busy machine.
READ_TIMEOUT = re.compile("did not respond in time|within one second|to the hub in time|"
                          "timed out waiting for the response|in the time allotted")  # fmt: skip


def url(cluster):
    return f"https://127.0.0.1:{cluster.servers['s1'].api_port}"


class Link:
    """A site agent process and its credentials."""

    def __init__(self, name, hub, here, hub_url=None, user="admin"):
        """`hub_url` is how the site reaches the hub if they are on different machines. `user` is
        the local user that the agent acts as.
        """
        self.name = name
        self.hub = hub
        self.here = here
        self.hub_url = hub_url
        self.user = user
        self.pki = f"{here.dir}/{name}"
        self.log_path = f"{here.dir}/{name}.log"
        self.process = None

    def join(self):
        token = self.hub.ctl("site", "invite", self.name)
        with open(f"{self.here.dir}/token", "w", encoding="ascii") as file:
            file.write(token)
        self.here.ctl("site", "join", "--hub", self.hub_url or url(self.hub), "--name", self.name,
                      "--token-file", file.name, "--out", self.pki,
                      "--certificate-only")  # fmt: skip

    def start(self):
        self.process = self.here.spawn(
            [*self.here.enter, f"{self.here.build}/tuttid", "site", "--name", self.name,
             "--hub", self.hub_url or url(self.hub), "--hub-pki", self.pki,
             "--server", url(self.here), "--user", self.user, "--pki", self.here.pki],
            self.log_path)  # fmt: skip

    def grant_hub_users(self):
        """Applies docs/examples/sites/visitors.yaml, which grants permissions to hub users and the
        agent's user.
        """
        with open(f"{ROOT}/docs/examples/sites/visitors.yaml", encoding="utf-8") as file:
            text = file.read().replace("site:hq", "site:tutti-test")
        with open(f"{self.here.dir}/visitors.yaml", "w", encoding="utf-8") as file:
            file.write(text)
        self.here.ctl("apply", "-f", file.name)

    def client(self):
        """Returns a client of the hub that uses the site's certificate."""
        context = client_context(f"{self.pki}/ca.crt")
        context.load_cert_chain(f"{self.pki}/{self.name}.crt", f"{self.pki}/{self.name}.key")
        return Client(self.hub.servers["s1"].api_port, context)

    def call(self, method, path):
        with self.client() as client:
            return client.call(method, path)

    def proxy(self, method, path, body=None, headers=None, user="admin"):
        """Sends a request to the hub's proxy. Retries if the site was not reached (503), or if a
        read missed its deadline (504).
        """

        def attempt():
            with self.hub.client(user=user) as client:
                response = client.call(method, path, body, headers)
            is_late = response.code == 504 and method == "GET"
            return None if response.code == 503 or is_late else response

        return wait_for(f"the site responds to {method} {path}", attempt)

    def hub_ctl(self, *words):
        """Runs tuttictl against the hub. Retries if a read of the site missed its deadline."""

        def attempt():
            try:
                return [self.hub.ctl(*words)]
            except RuntimeError as error:
                if not READ_TIMEOUT.search(str(error)):
                    raise
                return None

        return wait_for(f"the site responds to tuttictl {' '.join(words)}", attempt)[0]

    def stop(self):
        if self.process:
            self.process.send_signal(signal.SIGTERM)
            code = self.process.wait(HANG_S)
            self.process = None
            assert code == 0, f"the site agent exited with {code}: {self.log()}"

    def log(self):
        with open(self.log_path, encoding="utf-8") as file:
            return file.read()


class FakeLink:
    """A fake site agent, with which a test reads the hub's requests and chooses the responses."""

    def __init__(self, name, hub, here):
        self.link = Link(name, hub, here)
        self.path = f"/apis/site.tutti.dev/v1/sites/{name}/link"
        self.connection = self.lines = self.body_client = None

    def __enter__(self):
        self.link.join()
        return self

    def __exit__(self, *_):
        self.close()
        self.link.hub.ctl("delete", f"site/{self.link.name}")

    def open(self, query):
        """Opens the stream. The hub has registered it once the first line arrives."""
        self.close()
        self.connection = self.link.client().open()
        self.connection.request("GET", self.path + query)
        self.lines = self.connection.getresponse()
        assert self.lines.readline() == b"\n"

    def close(self):
        """Closes the stream and waits until the hub notices, so that it stops sending on it."""
        if self.connection:
            self.lines.close()
            self.connection.close()
            self.connection = None
            if self.body_client:
                self.body_client.close()
                self.body_client = None
            wait_for("the stream is closed", lambda: self.probe_hub() == 503)

    def probe_hub(self):
        path = self.path.replace("/link", "/proxy/version")
        with self.link.hub.client() as client:
            return client.call("GET", path).code

    def next_request(self):
        while True:
            line = self.lines.readline()
            assert line, "the hub closed the stream"
            if line.strip():
                return json.loads(line)

    def fetch_write(self, submit):
        """Starts a write with submit() and fetches its body. Returns the write's future and the
        body. Repeats a write that the hub rejected because it was not fetched within 1.5 s.
        """

        def attempt():
            write = submit()
            fetched = self.fetch_body(self.next_request(), write)
            if fetched is write:
                assert "did not fetch the write" in write.result().text, write.result().text
                return None
            return write, fetched.text

        return wait_for("a write is fetched in time", attempt)

    def fetch_body(self, message, write):
        """Returns the response with the body of `write`, or `write` if it completes first. Only
        the hub thread that owns the stream has the body, so this reconnects until it reaches that
        thread and then keeps the connection.
        """

        def try_fetch():
            client = self.body_client or self.link.client()
            response = client.call("POST", f"{self.path}?id={message['id']}&ask")
            if response.code == 200:
                self.body_client = client
                return response
            client.close()
            return write if write.done() else None

        return wait_for("the hub returns the request body", try_fetch, step_s=0)
