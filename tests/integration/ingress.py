"""Certificates and clients for requests through an Ingress."""
import base64
import contextlib
import http.client
import os
import socket
import ssl
import subprocess
import tempfile

from cluster import HANG_S

# Seven TLS records with the first 112 KiB of a 128 KiB message, which the server must buffer.
INCOMPLETE_CLIENT_HELLO = (b"\x16\3\1\x40\0" + b"\1\2\0\0".ljust(16384, b"\3")) * 7


def skip_reason():
    return "" if os.path.exists("/usr/sbin/haproxy") else "HAProxy is not installed"


class Certificate:
    """A self-signed certificate for the hosts, with files in a new subdirectory."""

    def __init__(self, directory, *hosts, key=("ec", "-pkeyopt", "ec_paramgen_curve:P-256")):
        directory = tempfile.mkdtemp(dir=directory)
        self.files = {name: f"{directory}/{name}" for name in ("tls.crt", "tls.key")}
        subprocess.run(
            ["openssl", "req", "-x509", "-nodes", "-newkey", *key,
             "-subj", f"/CN={os.path.basename(directory)}",
             "-addext", "subjectAltName=" + ",".join(f"DNS:{host}" for host in hosts),
             "-out", self.files["tls.crt"], "-keyout", self.files["tls.key"]],
            check=True, capture_output=True, timeout=HANG_S)  # fmt: skip

    def secret(self, name):
        data = {}
        for key, path in self.files.items():
            with open(path, "rb") as handle:
                data[key] = base64.b64encode(handle.read()).decode()
        return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
                "type": "kubernetes.io/tls", "data": data}  # fmt: skip


@contextlib.contextmanager
def connect(address, host, trusted=()):
    """Yields a connection for `host`, which uses TLS if any Certificates are trusted."""
    with contextlib.closing(http.client.HTTPConnection(host)) as connection:
        connection.auto_open = False
        connection.sock = socket.create_connection((address, 443 if trusted else 80), HANG_S)
        if trusted:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            for certificate in trusted:
                context.load_verify_locations(certificate.files["tls.crt"])
            connection.sock = context.wrap_socket(connection.sock, server_hostname=host)
        yield connection


def stall_streams(client, host):
    """Sends 100 HTTP/2 requests with a zero window, and returns how many responses are stalled."""

    def frame(kind, flags, stream, payload):
        return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload

    headers, settings, end_stream, end_headers = 1, 4, 1, 4
    get = b"\x82\x86\x84\x01" + bytes([len(host)]) + host.encode()
    client.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(settings, 0, 0, b"\0\4\0\0\0\0")
                   + b"".join(frame(headers, end_stream | end_headers, stream, get)
                              for stream in range(1, 200, 2)))  # fmt: skip
    stalled = []
    with client.makefile("rb") as frames:
        while len(stalled) < 100:
            header = frames.read(9)
            frames.read(int.from_bytes(header[:3]))
            if header[3] == headers:
                stalled.append(not header[4] & end_stream)
    return sum(stalled)
