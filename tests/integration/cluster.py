"""A test cluster of real server processes: certificates, start, kill, pause, restart, HTTP.

    with Cluster() as cluster:
        cluster.servers["s1"].kill()
        cluster.client().call("GET", "/tutti/v1/cluster").json

tuttid and tuttictl are taken from $TUTTI_BUILD, build/ or build/dev, in that order. With relay=True
the servers connect to each other through relay.py, which can partition them. Every wait has a
condition and a timeout. Every process exits with the test, however the test ends. Leaving the
block fails the test if a server or agent has crashed, unless `expects_crashes` is set.
"""
import contextlib
import ctypes
import glob
import http.client
import json
import math
import os
import random
import select
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import traceback

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
PORTS = (18440, 20400)
READY_S = 30
SLOWDOWN_MAX = 4  # how much slower a busy machine may be
HANG_S = READY_S * SLOWDOWN_MAX  # for any timeout whose expiry fails the test
PROBE_S = 5  # for a request that may get no response and is then retried
KEEP_ALIVE_S = 3  # how long a connection is reused
TRIES = 3  # attempts for checks that a busy host may disturb
SKIP = 77
CRASH_SIGNALS = (signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV)


def programs():
    """Returns the directory that contains tuttid and tuttictl."""
    for directory in (os.environ.get("TUTTI_BUILD"), f"{ROOT}/build", f"{ROOT}/build/dev"):
        if directory and os.access(f"{directory}/tuttid", os.X_OK):
            return directory
    sys.exit("tuttid is not built: run ./dev build")


def seed_from(arguments):
    """Prints and returns the seed of this run: --seed, or a random one."""
    seed = arguments.seed if arguments.seed is not None else random.randrange(1 << 32)
    print(f"seed {seed}", flush=True)
    return seed


def landlock_abi():
    """Returns the kernel's Landlock ABI version, or 0 if Landlock is unavailable."""
    return max(0, ctypes.CDLL(None).syscall(444, None, 0, 1))


def write_profile(program, *lines):
    """Writes the sandbox profile of a provider executable or a playbook."""
    with open(f"{program}.sandbox", "w", encoding="utf-8") as profile:
        profile.write("\n".join(lines) + "\n")
    os.chmod(profile.name, 0o644)


def free_ports(count):
    """Returns `count` ports that are reserved until this process exits.

    A socket stays bound to each port, so that no other test run or outgoing connection gets it,
    even while a server restarts. Listeners that set SO_REUSEADDR, as tutti's do, can share it.
    """
    first = random.randrange(*PORTS)
    found = []
    for offset in range(PORTS[1] - PORTS[0]):
        port = PORTS[0] + (first - PORTS[0] + offset) % (PORTS[1] - PORTS[0])
        holder = socket.socket()
        try:
            holder.bind(("127.0.0.1", port))
        except OSError:
            holder.close()
            continue
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.detach()  # stays open until exit
        found.append(port)
        if len(found) == count:
            return found
    raise RuntimeError("no free ports")


class KeepAlive(threading.local):
    """Keeps a thread's connections open for its next requests.

    A TLS handshake costs more than ten requests. A connection is not reused after KEEP_ALIVE_S, so
    a test still detects a server that no longer accepts new connections.
    """

    def __init__(self):
        self.clients = {}  # (client, expiry time)

    def close(self, now=math.inf):
        """Closes the connections that have expired at `now`, by default all."""
        for key in [key for key, (_, expiry) in self.clients.items() if expiry <= now]:
            self.clients.pop(key)[0].close()

    def reuse(self, client):
        """Returns a context manager for `client`, or for an equivalent one that is connected."""
        now = time.monotonic()
        self.close(now)
        key = (client.port, client.context, client.timeout_s)
        client, _ = self.clients.setdefault(key, (client, now + KEEP_ALIVE_S))
        if client.connection and not is_idle(client.connection.sock):
            client.close()
        return contextlib.nullcontext(client)


def is_idle(sock):
    """Returns whether a socket is open and has neither data nor an end of file to read."""
    if sock is None:
        return False
    poll = select.poll()
    poll.register(sock, select.POLLIN)
    return not poll.poll(0)


KEEP_ALIVE = KeepAlive()


def is_suspended(pid):
    """Reports whether all threads have stopped, which happens some time after SIGSTOP."""
    for path in glob.glob(f"/proc/{pid}/task/*/stat"):
        try:
            with open(path, encoding="ascii") as handle:
                if handle.read().rpartition(")")[2].split()[0] != "T":
                    return False
        except OSError:  # the thread has exited
            continue
    return True


def wait_for(what, condition, timeout_s=READY_S, step_s=None, strict=False):
    """Waits until condition() is true and returns its value, or raises AssertionError.

    timeout_s is the limit on an idle machine. It is multiplied by SLOWDOWN_MAX, so that only a hang
    fails the test, unless `strict` states that the limit itself is the behaviour under test.

    Without step_s, the interval between polls grows from 20 to 100 ms during the first second,
    which leaves the CPU to concurrent tests. Pass step_s to measure a time or catch a brief state.
    """
    timeout_s *= 1 if strict else SLOWDOWN_MAX
    start = time.monotonic()
    while True:
        value = condition()
        if value:
            return value
        elapsed_s = time.monotonic() - start
        if elapsed_s >= timeout_s:
            raise AssertionError(f"waited {timeout_s} s for: {what}")
        time.sleep(min(max(elapsed_s / 10, 0.02), 0.1) if step_s is None else step_s)


def preload(library):
    """Returns a value for LD_PRELOAD that keeps the library of ./dev test --stall and --lag."""
    return f"{os.environ.get('LD_PRELOAD', '')} {library}".strip()


def client_context(ca_path):
    """Returns a TLS context that trusts a test CA.

    The context offers P-256 for the key exchange. Some systems default to P-384, with which
    OpenSSL 3.0 needs three times as long for a handshake.
    """
    context = ssl.create_default_context(cafile=ca_path)
    context.set_ecdh_curve("prime256v1")
    return context


class Unknown(Exception):
    """The outcome of a request is unknown: timeout, connection reset or 5xx."""


class Response:
    """Status, headers and body of a response."""

    def __init__(self, raw):
        self.code = raw.status
        self.headers = raw.headers
        self.text = raw.read().decode("utf-8", "replace")

    @property
    def json(self):
        return json.loads(self.text)

    @property
    def revision(self):
        return int(self.json["metadata"]["resourceVersion"])


class Client:
    """Sends requests to one server over a persistent connection, reconnecting after errors."""

    def __init__(self, port, context, timeout_s=HANG_S, place=None):
        """`place` is the machine to connect from (lan.py), or None for this host. The default
        timeout only detects hangs: pass a short one if the server may not respond.
        """
        self.port = port
        self.place = place
        self.context = context
        self.timeout_s = timeout_s
        self.connection = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self.connection:
            self.connection.close()
            self.connection = None

    def open(self, timeout_s=None):
        connection = http.client.HTTPSConnection(
            "127.0.0.1", self.port, context=self.context, timeout=timeout_s or self.timeout_s
        )
        if self.place:
            with self.place.inside():
                connection.connect()
        return connection

    def call(self, method, path, body=None, headers=None):
        """Returns the Response for any status; raises OSError or HTTPException if none arrives."""
        if isinstance(body, (dict, list)):
            body = json.dumps(body)
        sent = {"Content-Type": "application/json"} if body is not None else {}
        sent.update(headers or {})
        try:
            if self.connection is None:
                self.connection = self.open()
                if self.connection.sock is None:
                    self.connection.connect()
                self.connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.connection.request(method, path, body, sent)
            return Response(self.connection.getresponse())
        except BaseException:
            self.close()
            raise

    def try_call(self, *args, **kwargs):
        """Returns the Response, or raises Unknown if none arrives or its status is 5xx."""
        try:
            response = self.call(*args, **kwargs)
        except (OSError, http.client.HTTPException) as error:
            raise Unknown(repr(error)) from error
        if response.code >= 500:
            raise Unknown(response.text)
        return response


class Server:
    """One tuttid server process and its directory."""

    def __init__(self, cluster, name, data_dir=None):
        self.cluster = cluster
        self.name = name
        self.dir = f"{cluster.dir}/{name}"
        self.data_dir = data_dir or f"{self.dir}/data"
        self.log_path = f"{self.dir}/log"
        self.api_port, self.peer_port = free_ports(2)
        self.peer_address = f"127.0.0.1:{self.peer_port}"
        self.membership = []  # --bootstrap LIST or --join ...
        self.options = []  # extra options for this server
        self.process = None
        self.pid = 0  # of tuttid, even when a wrapper started it
        self.paused = False
        os.makedirs(self.dir, exist_ok=True)

    def command(self):
        pki = self.cluster.pki
        return [
            f"{self.cluster.build}/tuttid", "server", "--name", self.name,
            "--data-dir", self.data_dir, *self.api_options(),
            "--peer-listen", f"127.0.0.1:{self.peer_port}", "--cert", f"{pki}/{self.name}.crt",
            "--key", f"{pki}/{self.name}.key", "--ca", f"{pki}/ca.crt",
            "--ca-key", f"{pki}/ca.key", "--encryption-key", f"{pki}/seal.key",
            "--log-level", self.cluster.log_level, *self.cluster.options, *self.options,
            *self.membership,
        ]  # fmt: skip

    def api_options(self):
        """Returns the API listen options; other machines can connect if the cluster has an address.
        """
        if not self.cluster.address:
            return ["--api-listen", f"127.0.0.1:{self.api_port}"]
        return ["--api-listen", f"0.0.0.0:{self.api_port}",
                "--api-advertise", f"{self.cluster.address}:{self.api_port}"]  # fmt: skip

    def start(self, wrapper=(), wait=False):
        """Starts the server, under the `wrapper` command if one is given."""
        assert self.process is None
        command = [*self.cluster.enter, *wrapper, *self.command()]
        self.process = self.cluster.spawn(command, self.log_path)
        self.pid = self.process.pid
        with open(f"{self.dir}/pid", "w", encoding="ascii") as handle:
            handle.write(str(self.pid))
        if wait:
            self.wait_ready()

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def wait_ready(self, timeout_s=READY_S):
        """Waits until the server serves a linearizable read, and so has caught up with a leader."""

        def ready():
            assert self.alive(), f"{self.name} exited with {self.process.returncode}: {self.tail()}"
            try:
                with KEEP_ALIVE.reuse(self.client(timeout_s=2)) as client:
                    return client.call("GET", "/api/v1/namespaces/default").code == 200
            except (OSError, http.client.HTTPException):
                return False

        wait_for(f"{self.name} is ready: {self.log_path}", ready, timeout_s)

    def wait_exit(self, timeout_s=READY_S):
        """Waits for the server to exit and returns its exit code (negative for a signal)."""
        code = self.process.wait(timeout_s * SLOWDOWN_MAX)
        self.process = None
        KEEP_ALIVE.close()  # a socket keeps its network namespace alive
        return code

    def kill(self):
        self.process.kill()
        self.paused = False
        self.wait_exit()

    def stop(self):
        """Stops the server gracefully and returns its exit code."""
        self.resume()
        self.process.send_signal(signal.SIGTERM)
        return self.wait_exit()

    def pause(self):
        """Suspends the server with SIGSTOP and waits until all its threads have stopped."""
        self.process.send_signal(signal.SIGSTOP)
        self.paused = True
        wait_for(f"{self.name} is suspended", lambda: is_suspended(self.pid), 10, 0.001)

    def resume(self):
        if self.paused:
            self.process.send_signal(signal.SIGCONT)
            self.paused = False

    def client(self, user="admin", timeout_s=HANG_S):
        return Client(self.api_port, self.cluster.context(user), timeout_s, self.cluster.place)

    def status(self):
        """Returns the server's view of the cluster, or {} if it does not respond promptly."""
        try:
            with KEEP_ALIVE.reuse(self.client(timeout_s=1)) as client:
                response = client.call("GET", "/tutti/v1/cluster")
                return response.json if response.code == 200 else {}
        except (OSError, http.client.HTTPException):
            return {}

    def wait_status(self):
        """Returns the server's view of the cluster, retrying until the server responds."""
        return wait_for(f"the status of {self.name}", self.status)

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as handle:
            return handle.read()

    def tail(self, lines=20):
        return "\n".join(self.log().splitlines()[-lines:])


class Cluster:
    """Manages a set of servers and their certificates in one temporary directory."""

    def __init__(self, count=3, relay=False, address="", options=(), place=None):
        """`address` is where other machines reach the servers ("" for loopback only). `options` are
        added to every server. `place` is the machine that runs them (lan.py), or None for this
        host.
        """
        self.address = address
        self.place = place
        self.enter = place.enter if place else []  # command prefix to run on that machine
        self.dir = tempfile.mkdtemp(prefix="tutti-test-")
        self.build = programs()
        self.pki = f"{self.dir}/pki"
        self.servers = {}
        self.relay = None
        self.with_relay = relay
        self.options = options
        if "--providers" in options and not landlock_abi():
            self.options = [*options, "--provider-sandbox", "best-effort"]
        self.keep = False
        self.expects_crashes = False  # set by tests that inject crashes
        self.spawned = []  # (process, log path, offset in the log) of every server and agent
        self.log_level = "debug"  # for servers and agents
        self.contexts = {}
        self.ctl("pki", "init", "--dir", self.pki, "--cluster", "tutti-test")
        self.issue("user", "admin", "--groups", "tutti:admins")
        self.first = [self.add_server(f"s{i + 1}") for i in range(count)]

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def __exit__(self, kind, *_):
        if kind is not None:  # before the logs, because CI services truncate long output
            traceback.print_exc(file=sys.stdout)
        for server in self.servers.values():
            if server.alive():
                server.kill()
        if self.relay:
            self.relay.close()
        crashes = "" if self.expects_crashes else "\n".join(self.crashes())
        if kind is not None or self.keep:
            for server in self.servers.values():
                if os.path.exists(server.log_path):
                    print(f"--- end of the log of {server.name}\n{server.tail()}", flush=True)
        if os.environ.get("TUTTI_KEEP"):
            print(f"kept {self.dir}", flush=True)
        else:
            shutil.rmtree(self.dir, ignore_errors=True)
        assert not crashes, crashes

    def spawn(self, command, log_path):
        """Starts a server or agent, which the kernel kills when the test process exits."""
        with open(log_path, "ab") as log:
            offset = log.tell()
            process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *command],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
            )  # fmt: skip
        self.spawned.append((process, log_path, offset))
        return process

    def crashes(self):
        """Yields the signal and the last log lines of each spawned process that has crashed."""
        for i, (process, log_path, _) in enumerate(self.spawned):
            number = -(process.poll() or 0)
            if number in CRASH_SIGNALS:
                yield f"a process died of {signal.Signals(number).name}; end of {log_path}:"
                restarts = (offset for _, path, offset in self.spawned[i + 1:] if path == log_path)
                with contextlib.suppress(FileNotFoundError), open(log_path, "rb") as log:
                    text = log.read(next(restarts, -1)).decode(errors="replace")
                    yield from text.splitlines()[-20:]

    def ctl(self, *args, code=0):
        environment = dict(os.environ, KUBECONFIG=f"{self.dir}/admin.kubeconfig")
        done = subprocess.run(
            [*self.enter, f"{self.build}/tuttictl", *args], capture_output=True, text=True,
            timeout=HANG_S, env=environment,
        )  # fmt: skip
        if code is not None and done.returncode != code:
            raise RuntimeError(f"tuttictl {' '.join(args)}: {done.returncode}: {done.stderr}")
        return done.stdout

    def drift(self, *args):
        """Returns the drift that tuttictl reports as {"kind/name": {field: (actual, desired)}}.
        Fails if there is none.
        """
        report = json.loads(self.ctl("drift", *args, "-o", "json", code=2))
        return {f"{one['kind']}/{one['name']}": {
            what["field"]: (what.get("actual"), what.get("desired")) for what in one["differences"]}
            for one in report["outside"]}  # fmt: skip

    def issue(self, role, name, *args, pki=None):
        self.ctl("pki", "issue", "--dir", pki or self.pki, role, name, *args)

    def add_server(self, name, data_dir=None):
        """Adds a server and issues its certificate, without starting it."""
        hosts = ("--hosts", f"localhost,127.0.0.1,{self.address}") if self.address else ()
        self.issue("server", name, "--hours", "24", *hosts)
        server = self.servers[name] = Server(self, name, data_dir)
        return server

    def start(self):
        if self.with_relay:
            from relay import Relay

            self.relay = Relay(self.dir, {s.name: s.peer_port for s in self.first})
            for server in self.first:
                server.peer_address = f"127.0.0.1:{self.relay.ports[server.name]}"
        members = ",".join(f"{s.name}={s.peer_address}" for s in self.first)
        is_new = not any(os.path.exists(f"{s.data_dir}/member") for s in self.first)
        for server in self.first:
            server.membership = ["--bootstrap", members]
            server.start()
        for server in self.first:
            server.wait_ready()
        if is_new and self.build == programs():  # an earlier release may have a lower level
            wait_for("the feature level that enables events and the audit log",
                     lambda: all(s.status().get("featureLevel", 0) >= 3 for s in self.first))
        # With a kubeconfig, new certificates record when they were issued, so they are valid even
        # after an earlier revocation.
        pair = ("--cert", f"{self.pki}/admin.crt", "--key", f"{self.pki}/admin.key")
        self.ctl("kubeconfig", *(f"--server=127.0.0.1:{s.api_port}" for s in self.first),
                 "--ca", f"{self.pki}/ca.crt", *pair, "-o", f"{self.dir}/admin.kubeconfig",
                 )  # fmt: skip

    def context(self, user):
        """Returns the TLS context of a user, without a client certificate if `user` is ""."""
        if user not in self.contexts:
            context = client_context(f"{self.pki}/ca.crt")
            if user:
                context.load_cert_chain(f"{self.pki}/{user}.crt", f"{self.pki}/{user}.key")
            self.contexts[user] = context
        return self.contexts[user]

    def client(self, name=None, user="admin", timeout_s=HANG_S):
        server = self.servers[name] if name else next(s for s in self.running())
        return server.client(user, timeout_s)

    def pooled_client(self, name=None, user="admin"):
        """Returns a context manager for a client that may reuse a recent connection."""
        return KEEP_ALIVE.reuse(self.client(name, user))

    def start_pods(self, namespace):
        """Reports the pending pods of a namespace as running, in a cluster without nodes."""
        path = f"/api/v1/namespaces/{namespace}/pods"
        for pod in self.call("GET", f"{path}?fieldSelector=status.phase%3DPending")["items"]:
            self.call("PATCH", f"{path}/{pod['metadata']['name']}/status",
                      {"status": {"phase": "Running"}},
                      {"Content-Type": "application/merge-patch+json"}, (200, 404))  # fmt: skip

    def call(self, method, path, body=None, headers=None, codes=(200,)):
        """Returns the JSON response of any running server, retrying while there is no leader."""

        last = ["no response"]

        def done():
            try:
                with self.pooled_client() as client:
                    response = client.call(method, path, body, headers)
            except (OSError, http.client.HTTPException):
                return None  # the server was just killed
            last[0] = response.text
            return response if response.code < 500 else None

        try:
            response = wait_for(f"{method} {path}", done, 60)
        except AssertionError as error:
            raise AssertionError(f"{error}: {last[0]}") from None
        assert response.code in codes, response.text
        return response.json

    def call_together(self, requests, user="admin", content_type="application/json"):
        """Makes each (method, path, body) arrive at the leader at once, and returns the codes."""
        server = self.leader()
        with contextlib.ExitStack() as stack:
            client = stack.enter_context(server.client(user))
            connections = [stack.enter_context(contextlib.closing(client.open())) for _ in requests]
            for connection in connections:
                connection.request("GET", "/version")
                connection.getresponse().read()
            server.pause()
            for connection, (method, path, body) in zip(connections, requests):
                connection.request(method, path, json.dumps(body), {"Content-Type": content_type})
            server.resume()
            return [connection.getresponse().status for connection in connections]

    def allow_privileged_pods(self):
        """Turns the default Pod Security level off, for tests that use hostNetwork or hostPath."""
        level = {"metadata": {"annotations": {"tutti.dev/default-pod-security": "privileged"}}}
        path = "/api/v1/namespaces/kube-system"
        wait_for(path, lambda: "uid" in self.call("GET", path, codes=(200, 404))["metadata"])
        self.call("PATCH", path, level, {"Content-Type": "application/merge-patch+json"})

    def running(self):
        return [s for s in self.servers.values() if s.alive() and not s.paused]

    def find_leader(self):
        """Returns the running server that claims leadership in the highest term, or None."""
        best, best_term = None, 0
        for server in self.running():
            status = server.status()
            if status.get("state") == "leader" and status["term"] > best_term:
                best, best_term = server, status["term"]
        return best

    def leader(self, timeout_s=READY_S):
        return wait_for("a leader", self.find_leader, timeout_s)

    def wait_equal(self, servers=None, timeout_s=READY_S):
        """Waits for equal applied indexes, asserts equal state hashes, and returns the hash."""
        seen = {}

        def equal():
            for server in servers or self.running():
                seen[server.name] = server.status()
            indexes = {s.get("appliedIndex") for s in seen.values()}
            return len(indexes) == 1 and None not in indexes

        wait_for(f"one applied index of {seen}", equal, timeout_s, 0.05)
        hashes = {name: s["stateHash"] for name, s in seen.items()}
        assert len(set(hashes.values())) == 1, f"the servers' states differ: {seen}"
        return next(iter(hashes.values()))


class Settings:
    """Settings of this run: the seed and the length of randomized tests."""

    seed = 0
    rounds = 1


def run_tests(description):
    """Runs the tests of the main module, with the options --seed and --long (more rounds)."""
    import argparse
    import faulthandler
    import unittest

    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--seed", type=int, help="repeat the random choices of a run")
    parser.add_argument("--long", type=int, default=int(os.environ.get("TUTTI_LONG", "1")),
                        metavar="N", help="N times as many rounds [$TUTTI_LONG or 1]")  # fmt: skip
    arguments, rest = parser.parse_known_args()
    Settings.seed = seed_from(arguments)
    Settings.rounds = arguments.long
    faulthandler.register(signal.SIGUSR1, all_threads=True)
    faulthandler.dump_traceback_later(1400 * arguments.long, exit=True)
    unittest.main(module="__main__", argv=[sys.argv[0], *rest], verbosity=2)
