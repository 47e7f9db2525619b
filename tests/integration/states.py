"""A minimal Step Functions API client that signs its requests with Signature Version 4."""

import datetime
import hashlib
import hmac
import json

TYPE = "application/x-amz-json-1.0"


def sign(key, text):
    return hmac.new(key, text.encode(), hashlib.sha256)


class States:
    """A signing client. call("StartExecution", name=...) returns (HTTP status, body)."""

    def __init__(self, client, key_id, secret):
        self.client = client
        self.key_id = key_id
        self.secret = secret

    def headers(self, target, body, timestamp=None, host=None):
        timestamp = timestamp or datetime.datetime.now(datetime.timezone.utc)
        time = timestamp.strftime("%Y%m%dT%H%M%SZ")
        scope = f"{time[:8]}/us-east-1/states/aws4_request"
        signed = {
            "host": host or f"127.0.0.1:{self.client.port}",
            "x-amz-date": time,
            "x-amz-target": target,
        }
        names = ";".join(signed)
        lines = "".join(f"{name}:{value}\n" for name, value in signed.items())
        digest = hashlib.sha256(body.encode()).hexdigest()
        request = f"POST\n/\n\n{lines}\n{names}\n{digest}"
        text = f"AWS4-HMAC-SHA256\n{time}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        key = b"AWS4" + self.secret.encode()
        for part in scope.split("/"):
            key = sign(key, part).digest()
        signed["Authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={self.key_id}/{scope}, SignedHeaders={names}, "
            f"Signature={sign(key, text).hexdigest()}"
        )
        return {**signed, "Content-Type": TYPE}

    def call(self, operation, **params):
        body = json.dumps(params)
        response = self.client.call(
            "POST", "/", body, self.headers(f"AWSStepFunctions.{operation}", body)
        )
        return response.code, response.json

    def good(self, operation, **params):
        code, body = self.call(operation, **params)
        assert code == 200, f"{operation}: {code} {body}"
        return body

    def error(self, operation, **params):
        """Calls an operation that must fail and returns the error name."""
        code, body = self.call(operation, **params)
        assert code == 400, f"{operation}: {code} {body}"
        return body["__type"]
