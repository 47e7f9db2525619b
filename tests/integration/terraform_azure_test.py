#!/usr/bin/env python3
"""An ARM template, run by the published azurerm provider against a local endpoint.

The endpoint implements sign-in and the deployments API of Azure Resource Manager. It evaluates only
outputs of the form [parameters('NAME')], and creates no resources.
"""
import base64
import json
import os
import re
import ssl
import subprocess
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cluster import run_tests
from published import PublishedTest, cluster_with

ID = "11111111-1111-1111-1111-111111111111"  # of the subscription, the tenant and the client
CERTIFICATES = "/etc/ssl/certs"


def metadata(url):
    return {"name": "local", "resourceManager": url, "microsoftGraphResourceId": url,
            "authentication": {"loginEndpoint": url, "audiences": [url], "tenant": "common",
                               "identityProvider": "AAD"},
            "suffixes": {"keyVaultDns": "vault.test", "storage": "storage.test"}}  # fmt: skip


def token():
    claims = json.dumps({"oid": ID, "tid": ID, "appid": ID}).encode()
    payload = base64.urlsafe_b64encode(claims).decode().rstrip("=")
    return {"access_token": f"e30.{payload}.x", "token_type": "Bearer", "expires_in": 3600}


def deployment(path, request):
    """Returns the completed deployment for the properties of a request."""
    template, given = request["template"], request["parameters"]
    parameters = {name: {"type": definition["type"], "value": given[name]["value"]}
                  for name, definition in template["parameters"].items()}  # fmt: skip
    outputs = {name: parameters[re.fullmatch(r"\[parameters\('(.*)'\)\]", output["value"])[1]]
               for name, output in template["outputs"].items()}  # fmt: skip
    return {"id": path, "name": os.path.basename(path), "properties": {
        "provisioningState": "Succeeded", "mode": request["mode"], "parameters": parameters,
        "outputs": outputs, "providers": [], "outputResources": []}}  # fmt: skip


class Arm(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def respond(self, path, body):
        """Returns the status and the body of the response."""
        requests = self.server.deployments
        if path == "/metadata/endpoints":
            return 200, metadata(f"https://{self.headers['Host']}")
        if path.endswith("/token"):
            return 200, token()
        if path.endswith("/providers"):
            return 200, {"value": []}
        if path.endswith("/validate"):
            return 200, deployment(path, json.loads(body)["properties"])
        if path.endswith("/exportTemplate"):
            return 200, {"template": requests[os.path.dirname(path)]["template"]}
        if self.command == "PUT":
            requests[path] = json.loads(body)["properties"]
        if path not in requests:
            return 404, {"error": {"code": "DeploymentNotFound", "message": path}}
        request = requests.pop(path) if self.command == "DELETE" else requests[path]
        return 200, deployment(path, request)

    def handle_request(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, response = self.respond(re.sub("/+", "/", self.path.partition("?")[0]), body)
        text = json.dumps(response).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = do_POST = do_DELETE = handle_request


class AzureProvider(PublishedTest):
    provider = "azurerm"

    def start_endpoint(self):
        """Starts the endpoint, and makes its certificate the only one that this test trusts."""
        if os.readlink("/proc/self/ns/mnt") == os.readlink(f"/proc/{os.getppid()}/ns/mnt"):
            raise unittest.SkipTest("replacing the trusted certificates requires a mount namespace")
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-arm-"))
        os.chmod(directory, 0o755)
        certificate, key = f"{directory}/ca-certificates.crt", f"{directory}/key"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
             "-nodes", "-days", "2", "-subj", "/CN=arm", "-addext", "subjectAltName=IP:127.0.0.1",
             "-keyout", key, "-out", certificate], check=True, capture_output=True)  # fmt: skip
        subprocess.run(["mount", "--bind", directory, CERTIFICATES], check=True)
        self.addCleanup(subprocess.run, ["umount", "-l", CERTIFICATES], check=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Arm))
        server.deployments = {}
        server.socket = context.wrap_socket(server.socket, server_side=True,
                                            do_handshake_on_connect=False)  # fmt: skip
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return server

    def test_an_arm_output_reaches_another_resource(self):
        server = self.start_endpoint()
        self.cluster = self.enterContext(cluster_with(
            "azurerm", ["azurerm_resource_group_template_deployment"], configuration={
                "features": [{}], "metadata_host": f"127.0.0.1:{server.server_port}",
                "subscription_id": ID, "tenant_id": ID, "client_id": ID, "client_secret": "x",
                "resource_provider_registrations": "none", "use_cli": False}))  # fmt: skip
        self.check_template("arm.yaml", "network", "network", {"shop": "shop", "depot": "depot"})
        self.assertEqual(server.deployments, {})


if __name__ == "__main__":
    run_tests(__doc__)
