"""Simulated machines for one test: network namespaces attached to a bridge.

    if __name__ == "__main__":
        lan.enter()    # moves the test into a new namespace, which holds the bridge
    with Lan() as lan: place = lan.add("n1"); shop = lan.add_behind(lan.add("router"))

The host's network is not changed, and each namespace is removed with its last process.
"""
import collections
import contextlib
import ctypes
import os
import socket
import struct
import subprocess

from cluster import HANG_S, wait_for

HUB = "10.200.0.254"
OUTSIDE = "192.0.2.1"  # an address outside the nodes' subnet
CLONE_NEWNET = 0x40000000
ETH_P_ARP = 0x806
PROBE = """
ip link add hub type bridge && ip link add probe type vxlan id 1 dstport 4789 nolearning &&
ip link add one type veth peer name two && nft -f - <<'RULES'
table ip probe {
    map services { type ipv4_addr . inet_proto . inet_service : verdict; }
    chain nat { type nat hook output priority -100;
                ip daddr . meta l4proto . th dport vmap @services; }
    chain raw { type filter hook prerouting priority -300; fib saddr . iif oif missing drop; }
}
RULES
"""
LIBC = ctypes.CDLL(None, use_errno=True)
GATEWAY, SHOP = "192.168.7.1", "192.168.7.2"  # in each private network
MASQUERADE = """
table ip nat {
    chain out { type nat hook postrouting priority 100; oifname "eth0" masquerade; }
}
"""
CUT = """
table inet cut {
    chain in { type filter hook prerouting priority -300; iifname "eth0" drop; }
    chain out { type filter hook postrouting priority 300; oifname "eth0" drop; }
}
"""


class Place(collections.namedtuple("Place", "name address enter")):
    """A simulated machine: its name, its address, and the command prefix to run a process on it."""

    @contextlib.contextmanager
    def inside(self):
        """Runs the calling thread in this namespace. Sockets opened meanwhile stay in it."""
        with (open("/proc/thread-self/ns/net", encoding="ascii") as own,
              open(self.enter[1].partition("=")[2], encoding="ascii") as target):  # fmt: skip
            move(target)
            try:
                yield
            finally:
                move(own)

    def cut(self):
        """Silently drops all of the machine's traffic."""
        sh(f"nft -f - <<'RULES'\n{CUT}RULES", self.enter)

    def heal(self):
        sh("nft delete table inet cut", self.enter)


def send_arp_requests(interface, address, count=1):
    """Broadcasts ARP requests for `address`. Returns the socket, which receives the replies."""
    raw = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
    raw.bind((interface, ETH_P_ARP))
    request = struct.pack("!HHBBH6s4s6x4s", 1, 0x800, 6, 4, 1, raw.getsockname()[4],
                          socket.inet_aton(HUB), socket.inet_aton(address))  # fmt: skip
    for _ in range(count):
        raw.sendto(request, (interface, ETH_P_ARP, 0, 0, b"\xff" * 6))
    return raw


def read_arp_reply(raw, address, timeout_s):
    """Returns the MAC address in the next ARP reply for `address`, or None. Closes the socket."""
    raw.settimeout(timeout_s)
    with raw, contextlib.suppress(TimeoutError):
        while True:
            operation, mac, sender = struct.unpack_from("!6xH6s4s", raw.recv(100))
            if operation == 2 and sender == socket.inet_aton(address):
                return mac.hex(":")
    return None


def move(namespace):
    """Moves the calling thread into a network namespace."""
    if LIBC.setns(namespace.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


def sh(script, enter=()):
    done = subprocess.run([*enter, "sh", "-ec", script], capture_output=True, text=True,
                          check=False, timeout=HANG_S)  # fmt: skip
    assert done.returncode == 0, f"{script}: {done.stderr}"
    return done.stdout


def skip_reason():
    """Returns the reason why this kernel cannot run the tests, or ""."""
    done = subprocess.run(["unshare", "--net", "sh", "-ec", PROBE], capture_output=True, text=True,
                          check=False, timeout=HANG_S)  # fmt: skip
    return f"the kernel lacks a required feature: {done.stderr.strip()}" if done.returncode else ""


def enter():
    """Moves the calling thread to an empty network namespace. Existing threads do not move."""
    if LIBC.unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    sh("ip link set lo up")


class Lan:
    """A bridge in the test's own network namespace."""

    def __init__(self):
        self.holders = []

    def __enter__(self):
        sh(f"""ip link add hub type bridge
               ip address add {HUB}/24 dev hub
               ip address add {OUTSIDE}/32 dev lo
               ip link set hub up""")
        return self

    def __exit__(self, *_):
        for holder in self.holders:
            holder.kill()
            holder.wait()
        sh(f"ip link delete hub; ip address delete {OUTSIDE}/32 dev lo")

    def begin(self, name, address):
        """Returns a new, unconnected machine and the PID of the process that holds its namespace.
        """
        holder = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "sleep",
                                   "infinity"])  # fmt: skip
        self.holders.append(holder)
        own = os.readlink("/proc/self/ns/net")
        wait_for("a network namespace", lambda: os.readlink(f"/proc/{holder.pid}/ns/net") != own)
        return Place(name, address, ["nsenter", f"--net=/proc/{holder.pid}/ns/net"]), holder.pid

    @staticmethod
    def connect(place, gateway):
        sh(f"""ip link set lo up
               ip link set eth0 up
               ip address add {place.address}/24 dev eth0
               ip route add default via {gateway}""", place.enter)
        return place

    def add(self, name):
        """Adds a machine to the bridge."""
        place, pid = self.begin(name, f"10.200.0.{len(self.holders) + 1}")
        sh(f"""ip link add {name} type veth peer name eth0 netns {pid}
               ip link set {name} master hub up""")
        return self.connect(place, HUB)

    def add_behind(self, router):
        """Adds a machine in a private network behind `router`, which masquerades its traffic."""
        place, pid = self.begin(f"behind-{router.name}", SHOP)
        sh(f"""ip link add inside type veth peer name eth0 netns {pid}
               ip link set inside up
               ip address add {GATEWAY}/24 dev inside
               echo 1 >/proc/sys/net/ipv4/ip_forward
               nft -f - <<'RULES'\n{MASQUERADE}RULES""", router.enter)
        return self.connect(place, GATEWAY)
