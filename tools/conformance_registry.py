#!/usr/bin/env python3
"""Serves an OCI image layout as a read-only registry: conformance_registry.py LAYOUT URL.

The last component of a repository name selects the layout's tag, whatever version is requested.
"""
import http.server
import json
import os
import re
import shutil
import sys
import urllib.parse

REQUEST = re.compile(r"/v2/(?:.*/)?([^/]+)/(manifests|blobs)/(sha256:[0-9a-f]{64}|[\w.-]+)")


class Handler(http.server.BaseHTTPRequestHandler):
    def find_digest(self):
        """Returns the digest that the request refers to, or None."""
        match = REQUEST.fullmatch(urllib.parse.urlparse(self.path).path)
        if not match:
            return None
        return match[3] if ":" in match[3] else self.server.tags.get(match[1])

    def do_GET(self):
        if self.path == "/v2/":
            self.send_response(200)
            self.end_headers()
            return
        digest = self.find_digest()
        path = digest and os.path.join(self.server.layout, "blobs", *digest.split(":"))
        if not path or not os.path.exists(path):
            self.send_error(404)
            return
        self.send_response(200)
        self.send_header("Content-Type", "application/vnd.oci.image.manifest.v1+json"
                         if "/manifests/" in self.path else "application/octet-stream")
        self.send_header("Content-Length", str(os.path.getsize(path)))
        self.send_header("Docker-Content-Digest", digest)
        self.end_headers()
        if self.command == "GET":
            with open(path, "rb") as blob:
                shutil.copyfileobj(blob, self.wfile)

    do_HEAD = do_GET


def main(layout, url):
    address = urllib.parse.urlparse(url)
    server = http.server.ThreadingHTTPServer((address.hostname, address.port), Handler)
    server.layout = layout
    with open(os.path.join(layout, "index.json"), encoding="utf-8") as index:
        server.tags = {entry["annotations"]["org.opencontainers.image.ref.name"]: entry["digest"]
                       for entry in json.load(index)["manifests"]}
    server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
