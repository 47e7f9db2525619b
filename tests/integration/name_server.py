"""An upstream name server for the tests of cluster DNS."""
import socket
import socketserver
import threading


class NameServer:
    """A name server that resolves every name to the same address, over UDP and TCP."""

    ANSWER = "192.0.2.53"

    def __init__(self, address):
        self.servers = []
        for kind, base in ((socketserver.ThreadingUDPServer, self.Datagram),
                           (socketserver.ThreadingTCPServer, self.Stream)):  # fmt: skip
            self.servers.append(kind((address, 53), base))

    def __enter__(self):
        for server in self.servers:
            threading.Thread(target=server.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        for server in self.servers:
            server.shutdown()
            server.server_close()

    @classmethod
    def answer(cls, asked):
        """Returns a response with an A record for an A query, and an empty one otherwise."""
        end = asked.index(b"\0", 12) + 5
        is_a = asked[end - 4 : end - 2] == b"\0\1"
        head = asked[:2] + b"\x81\x80\0\1" + (b"\0\1" if is_a else b"\0\0") + b"\0\0\0\0"
        record = b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton(cls.ANSWER)
        return head + asked[12:end] + (record if is_a else b"")

    class Datagram(socketserver.BaseRequestHandler):
        """Handles one UDP query."""

        def handle(self):
            asked, sock = self.request
            sock.sendto(NameServer.answer(asked), self.client_address)

    class Stream(socketserver.BaseRequestHandler):
        """Handles one length-prefixed TCP query."""

        def handle(self):
            asked = self.request.recv(4096)
            while len(asked) < 2 or len(asked) < 2 + int.from_bytes(asked[:2], "big"):
                asked += self.request.recv(4096)
            answer = NameServer.answer(asked[2:])
            self.request.sendall(len(answer).to_bytes(2, "big") + answer)


def query(name):
    """Returns a DNS query for an A record."""
    labels = b"".join(bytes([len(part)]) + part.encode() for part in name.split("."))
    return b"\x12\x34\1\0\0\1\0\0\0\0\0\0" + labels + b"\0\0\1\0\1"


def ask_over_tcp(server, name):
    """Resolves `name` over TCP and returns the address in the last four bytes of the response."""
    with socket.create_connection((server, 53), 10) as connection:
        message = query(name)
        connection.sendall(len(message).to_bytes(2, "big") + message)
        answer = connection.recv(4096)
        while len(answer) < 2 or len(answer) < 2 + int.from_bytes(answer[:2], "big"):
            answer += connection.recv(4096)
    return socket.inet_ntoa(answer[-4:])
