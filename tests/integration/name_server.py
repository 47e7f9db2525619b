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
