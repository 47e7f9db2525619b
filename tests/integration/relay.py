"""A TCP relay in front of each server's peer port that can partition the servers.

The relay is a separate process, so that the test's threads do not slow it down:

    relay.py DIR NAME=PORT...

It listens on one port per NAME and forwards to PORT. It identifies the connecting server by the
socket's owner, using the PIDs in DIR/<name>/pid. Commands are JSON lines on standard input, and
each gets a one-line response:

    {"cut": [["s1", "s2"], ...], "close": false}   stall existing and new connections
                                                   from s1 to s2 (close: break them)
    {"cut": []}                                    heal; buffered data is delivered
    {"distant": "s3", "latency_s": 0.05}           delay all data from and to s3

A pair is (opener, target). Two servers have one connection in each direction, so cutting one of
them is a one-way partition.
"""
import collections
import glob
import json
import os
import selectors
import socket
import subprocess
import sys
import time

CHUNK_SIZE = 1 << 16
HELD_MAX = 1 << 20


def socket_inode(port, peer_port):
    """Returns the inode of the loopback socket bound to `port` and connected to `peer_port`."""
    local, remote = f":{port:04X}", f":{peer_port:04X}"
    with open("/proc/net/tcp", encoding="ascii") as table:
        for line in table:
            field = line.split()
            if field[1].endswith(local) and field[2].endswith(remote):
                return field[9]
    return None


def owner_of(directory, inode):
    """Returns the name of the server that has the socket open, or ""."""
    for path in glob.glob(f"{directory}/*/pid"):
        try:
            with open(path, encoding="ascii") as handle:
                pid = handle.read().strip()
            for fd in os.scandir(f"/proc/{pid}/fd"):
                if os.readlink(fd.path) == f"socket:[{inode}]":
                    return os.path.basename(os.path.dirname(path))
        except OSError:
            continue  # the process has exited
    return ""


class Pipe:
    """A relayed connection: two sockets and the data read from each but not yet written."""

    def __init__(self, source, target, ends):
        self.pair = (source, target)
        self.ends = ends
        # Keyed by the socket it was read from. With bytes, every append would copy the backlog, and
        # a few MiB would stall all connections for longer than an election timeout.
        self.held = {end: bytearray() for end in ends}

    def other(self, end):
        return self.ends[1] if end is self.ends[0] else self.ends[0]


class Switch:
    """The relay's event loop."""

    def __init__(self, directory, targets):
        self.directory = directory
        self.selector = selectors.DefaultSelector()
        self.pipes = set()
        self.cut = set()
        self.close_cut = False
        self.distant, self.latency_s = None, 0
        self.in_transit = collections.deque()  # (arrival time, pipe, socket read from, data)
        ports = {}
        for name, port in targets.items():
            listener = socket.create_server(("127.0.0.1", 0))
            listener.setblocking(False)
            ports[name] = listener.getsockname()[1]
            self.selector.register(listener, selectors.EVENT_READ, (name, port))
        self.selector.register(sys.stdin, selectors.EVENT_READ, None)
        print(json.dumps(ports), flush=True)

    def run(self):
        while True:
            for key, events in self.selector.select(self.deliver()):
                if key.fileobj is sys.stdin:
                    line = sys.stdin.readline()
                    if not line:
                        return
                    self.command(json.loads(line))
                    print("ok", flush=True)
                elif isinstance(key.data, tuple):
                    self.accept(key.fileobj, *key.data)
                elif key.data in self.pipes:
                    self.move(key.data, key.fileobj, events)

    def deliver(self):
        """Releases the delayed data that is due. Returns the seconds until more is, or None."""
        while self.in_transit and self.in_transit[0][0] <= time.monotonic():
            _, pipe, end, chunk = self.in_transit.popleft()
            if pipe in self.pipes:
                pipe.held[end] += chunk
                self.watch(pipe)
        return self.in_transit[0][0] - time.monotonic() if self.in_transit else None

    def command(self, command):
        if "distant" in command:
            self.distant, self.latency_s = command["distant"], command["latency_s"]
            return
        self.cut = {tuple(pair) for pair in command["cut"]}
        self.close_cut = command.get("close", False)
        for pipe in list(self.pipes):
            if pipe.pair in self.cut and self.close_cut:
                self.drop(pipe)
            else:
                self.watch(pipe)

    def accept(self, listener, name, port):
        try:
            near, address = listener.accept()
        except OSError:
            return
        inode = socket_inode(address[1], listener.getsockname()[1])
        pair = (owner_of(self.directory, inode), name)
        if pair[0] == "":
            # An unidentified connection could not be cut. The server reconnects, and by then its
            # PID file exists.
            near.close()
            return
        try:
            if pair in self.cut and self.close_cut:
                raise OSError("cut")
            far = socket.create_connection(("127.0.0.1", port), timeout=1)
        except OSError:
            near.close()
            return
        pipe = Pipe(*pair, (near, far))
        for end in pipe.ends:
            end.setblocking(False)
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.pipes.add(pipe)
        self.watch(pipe)

    def watch(self, pipe):
        """Updates the selector's events for a pipe; a pipe that is cut has none."""
        for end in pipe.ends:
            mask = 0
            if pipe.pair not in self.cut:
                if len(pipe.held[end]) < HELD_MAX:
                    mask |= selectors.EVENT_READ
                if pipe.held[pipe.other(end)]:
                    mask |= selectors.EVENT_WRITE
            known = end in self.selector.get_map()
            if mask and known:
                self.selector.modify(end, mask, pipe)
            elif mask:
                self.selector.register(end, mask, pipe)
            elif known:
                self.selector.unregister(end)

    def move(self, pipe, end, events):
        try:
            if events & selectors.EVENT_READ:
                chunk = end.recv(CHUNK_SIZE)
                if not chunk:
                    raise OSError("end")
                if self.distant in pipe.pair:
                    self.in_transit.append((time.monotonic() + self.latency_s, pipe, end, chunk))
                else:
                    pipe.held[end] += chunk
            for reader in pipe.ends:
                writer = pipe.other(reader)
                if pipe.held[reader]:
                    try:
                        sent = writer.send(pipe.held[reader])
                    except BlockingIOError:
                        sent = 0
                    del pipe.held[reader][:sent]
        except OSError:
            self.drop(pipe)
            return
        self.watch(pipe)

    def drop(self, pipe):
        self.pipes.discard(pipe)
        for end in pipe.ends:
            if end in self.selector.get_map():
                self.selector.unregister(end)
            end.close()


class Relay:
    """The test's handle on the relay process."""

    def __init__(self, directory, targets):
        words = [f"{name}={port}" for name, port in targets.items()]
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", sys.executable, __file__, directory, *words],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        self.names = list(targets)
        self.ports = json.loads(self.process.stdout.readline())

    def send(self, **command):
        self.process.stdin.write(json.dumps(command) + "\n")
        self.process.stdin.flush()
        assert self.process.stdout.readline() == "ok\n", "the relay has ended"

    def cut(self, pairs, close=False):
        """Cuts exactly these ordered pairs and heals all others."""
        self.send(cut=list(pairs), close=close)

    def delay(self, name, latency_s):
        """Adds a one-way latency to the connections of one server, for the relay's lifetime."""
        self.send(distant=name, latency_s=latency_s)

    def isolate(self, name, close=False):
        others = [n for n in self.names if n != name]
        self.cut([(name, n) for n in others] + [(n, name) for n in others], close)

    def heal(self):
        self.cut([])

    def close(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        self.process.stdout.close()


if __name__ == "__main__":
    Switch(sys.argv[1], {k: int(v) for k, v in (w.split("=") for w in sys.argv[2:])}).run()
