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
