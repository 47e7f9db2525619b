#!/usr/bin/env python3
"""Serves Git repositories on loopback, through the real `git http-backend`.

    with GitServer(directory, password="secret") as server:  # start tuttid with server.egress
        repository = server.create("shop")
        commit = repository.commit({"deploy/app.yaml": text, "deploy/old.yaml": None})
        ... repository.url ...

As a program, `git_server.py DIR [PORT]` prints its URL and serves the bare repositories in DIR
until it is terminated. It accepts pushes without authentication.
"""
import base64
import contextlib
import http.server
import os
import ssl
import subprocess
import sys
import threading
import urllib.parse

ENVIRONMENT = {
    "PATH": os.environ.get("PATH", "/usr/bin:/bin"),
    "GIT_CONFIG_GLOBAL": "/dev/null",
    "GIT_CONFIG_NOSYSTEM": "1",
    "GIT_AUTHOR_NAME": "Ada Author",
    "GIT_AUTHOR_EMAIL": "ada@example.com",
    "GIT_COMMITTER_NAME": "Carl Committer",
    "GIT_COMMITTER_EMAIL": "carl@example.com",
}


class Repository:
    """A bare repository that is modified in place. Its default branch is main."""

    def __init__(self, path, url):
        self.path, self.url = path, url
        self.git("init", "--quiet", "--bare", "--template=", "--initial-branch=main")
        with open(f"{path}/config", "a", encoding="ascii") as config:
            config.write("[core]\nfsync = none\n[uploadpack]\nallowFilter = true\n")

    def git(self, *arguments, stdin=b"", **environment):
        """Runs git in the repository and returns its output."""
        done = subprocess.run(["git", f"--git-dir={self.path}", *arguments], input=stdin,
                              stdout=subprocess.PIPE, check=True,
                              env={**ENVIRONMENT, **environment})  # fmt: skip
        return done.stdout.decode().strip()

    def commit(self, files, message="Update the manifests", branch="main", parent=None):
        """Commits `files` and returns the hash.

        A file's content is text, bytes, a pair (mode, content), or None to delete it. `parent`
        rewrites the history, as a force-push does; "" starts a new one.
        """
        ref = f"refs/heads/{branch}"
        if parent is None:
            parent = self.git("for-each-ref", "--format=%(objectname)", ref)
        stream = [f"commit {ref}\nmark :1\nauthor Ada Author <ada@example.com> now\n".encode(),
                  b"committer Carl Committer <carl@example.com> now\n", data(message),
                  f"from {parent}\n".encode() if parent else b""]  # fmt: skip
        for path, content in files.items():
            mode, content = content if isinstance(content, tuple) else ("100644", content)
            if content is None:
                stream.append(f"D {path}\n".encode())
            elif mode == "160000":
                stream.append(f"M {mode} {content} {path}\n".encode())
            else:
                stream += [f"M {mode} inline {path}\n".encode(), data(content)]
        return self.git("fast-import", "--quiet", "--force", "--date-format=now",
                        stdin=b"".join(stream) + b"\nget-mark :1\n")  # fmt: skip


def data(content):
    content = content.encode() if isinstance(content, str) else content
    return b"data %d\n%s\n" % (len(content), content)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def respond(self, status, headers=(), body=b""):
        self.send_response(status)
        for name, value in [*headers, ("Content-Length", len(body))]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def read_body(self):
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers["Content-Length"] or 0))
        chunks = []
        while not chunks or chunks[-1]:
            chunks.append(self.rfile.read(int(self.rfile.readline(), 16)))
            self.rfile.readline()
        return b"".join(chunks)

    def run_backend(self, body):
        path, _, query = self.path.partition("?")
        variables = {
            "GIT_PROJECT_ROOT": self.server.directory,
            "GIT_HTTP_EXPORT_ALL": "1",
            "REMOTE_USER": "git",  # enables pushes
            "REQUEST_METHOD": self.command,
            "PATH_INFO": urllib.parse.unquote(path),
            "QUERY_STRING": query,
            "CONTENT_TYPE": self.headers["Content-Type"] or "",
            "HTTP_CONTENT_ENCODING": self.headers["Content-Encoding"] or "",
            "GIT_PROTOCOL": self.headers["Git-Protocol"] or "",
        }
        done = subprocess.run(["git", "http-backend"], input=body, capture_output=True, check=False,
                              env={**ENVIRONMENT, **variables})  # fmt: skip
        head, _, content = done.stdout.partition(b"\r\n\r\n")
        headers = dict(line.split(": ", 1) for line in head.decode().splitlines())
        headers.pop("Content-Length", None)
        self.server.sent_size += len(content)
        self.respond(int(headers.pop("Status", "200")[:3]), headers.items(), content)

    def do_GET(self):
        body = self.read_body()
        self.server.requests.append((self.path, self.headers["Authorization"], body))
        if self.server.intercept:
            self.server.intercept(self)
        elif self.server.authorization not in (None, self.headers["Authorization"]):
            self.respond(401, [("WWW-Authenticate", 'Basic realm="git"')])
        else:
            self.run_backend(body)

    do_POST = do_GET


class GitServer(http.server.ThreadingHTTPServer):
    """Serves `directory` from a thread. With `password`, it requires it of the user git.

    url, egress    the base URL, and the value for tuttid's --egress
    ca             with `tls`, the certificate in PEM format
    authorization  the required Authorization header, or None
    intercept      None, or a function that takes the Handler and responds instead of Git
    requests       the path, Authorization header and body of each request
    """

    def __init__(self, directory, password=None, tls=False, port=0):
        super().__init__(("127.0.0.1", port), Handler)
        os.makedirs(directory, exist_ok=True)
        self.directory = os.path.abspath(directory)
        self.requests, self.sent_size, self.intercept, self.ca = [], 0, None, None
        self.authorization = password and "Basic " + base64.b64encode(
            f"git:{password}".encode()).decode()  # fmt: skip
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.egress = self.url.removeprefix("https://")
        if tls:
            self.enable_tls()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def enable_tls(self):
        key, certificate = f"{self.directory}/tls.key", f"{self.directory}/tls.crt"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=git", "-addext",
                        "subjectAltName=IP:127.0.0.1,DNS:localhost", "-keyout", key, "-out",
                        certificate], check=True, capture_output=True)  # fmt: skip
        with open(certificate, encoding="ascii") as file:
            self.ca = file.read()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        self.socket = context.wrap_socket(self.socket, True, do_handshake_on_connect=False)

    def create(self, name):
        """Creates the empty repository NAME.git and returns it."""
        return Repository(f"{self.directory}/{name}.git", f"{self.url}/{name}.git")

    def handle_error(self, request, client_address):
        if not isinstance(sys.exc_info()[1], OSError):  # clients may disconnect at any time
            super().handle_error(request, client_address)

    def close(self):
        self.shutdown()
        self.server_close()

    def __exit__(self, *_):
        self.close()


if __name__ == "__main__":
    with GitServer(sys.argv[1], port=int(sys.argv[2]) if sys.argv[2:] else 0) as git_server:
        print(git_server.url, flush=True)
        with contextlib.suppress(KeyboardInterrupt):
            threading.Event().wait()
