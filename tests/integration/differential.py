"""Sends each request to tutti and to kube-apiserver, and records how the responses differ.

A difference is one line, `OBJECT STEP FIELD: TUTTI != KUBERNETES`. It is documented if it matches
a pattern in fixtures/differential/documented.txt.
"""
import base64
import json
import re
import string

from cluster import ROOT

FIXTURES = f"{ROOT}/tests/integration/fixtures/differential"
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|\+00:00)")
# Values that each server generates, and that are therefore compared by their form.
GENERATED = [
    (re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"), "UID"),
    (re.compile(r"\b10\.96\.\d+\.\d+"), "SERVICE-IP"),
    (re.compile(r"\b(kube-api-access|generated)-\w{5}"), r"\1-SUFFIX"),
]
GENERATED_FIELDS = {"resourceVersion", "continue", "token", "nodePort", "healthCheckNodePort"}
ABSENT = type("Absent", (), {"__repr__": lambda _: "absent"})()


def normalize(value, key=""):
    if isinstance(value, dict):
        return {name: normalize(each, name) for name, each in value.items()}
    if isinstance(value, list):
        return [normalize(each) for each in value]
    if key in GENERATED_FIELDS and value:
        return type(value).__name__
    if isinstance(value, str):
        value = TIME.sub(lambda time: re.sub(f"[{string.digits}]", "0", time[0]), value)
        for pattern, replacement in GENERATED:
            value = pattern.sub(replacement, value)
    return value


def differences(ours, theirs, path=""):
    """Yields (path, ours, theirs) for each value that differs."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for key in sorted({*ours, *theirs}):
            yield from differences(ours.get(key, ABSENT), theirs.get(key, ABSENT), f"{path}.{key}")
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        for one, other in zip(ours, theirs):
            yield from differences(one, other, f"{path}[]")
    elif ours != theirs or type(ours) is not type(theirs):
        yield path, ours, theirs


def read_documented():
    """Returns the patterns of documented differences, each with the name of its row."""
    with open(f"{FIXTURES}/documented.txt", encoding="utf-8") as handle:
        rows = [line.rstrip("\n").split(None, 1) for line in handle if line[0] not in "#\n"]
    return [(name, re.compile(pattern)) for name, pattern in rows]


def summary(body):
    """Reduces a failure to what programs act on: the reason and the fields that caused it."""
    if not isinstance(body, dict) or body.get("status") != "Failure":
        return body
    causes = body.get("details", {}).get("causes", [])
    fields = sorted({cause.get("field", "") for cause in causes})
    return {"reason": body.get("reason"), "causes": " ".join(fields)}


class Pair:
    """`clients` are the Clients of tutti and of kube-apiserver, in this order."""

    def __init__(self, *clients):
        self.clients = clients
        self.found = {}  # the first line for each object and field, without repeats in later steps
        self.request_count = 0
        self.documented = read_documented()

    def reconnect(self):
        """Drops the connections, which a server may have closed while they were idle."""
        for client in self.clients:
            client.close()

    def compare(self, label, ours, theirs):
        for path, one, other in differences(normalize(ours), normalize(theirs)):
            line = f"{label} {path}: {one!r} != {other!r}"
            if not any(pattern.search(line) for _, pattern in self.documented):
                is_outcome = path.startswith((".HTTP", ".reason", ".causes", ".changed"))
                field = re.sub(r"^(\.items\[]|\.object)", "", path)
                key = line if is_outcome else (label.split()[0], field, repr(one), repr(other))
                self.found.setdefault(key, line[:300])

    def send(self, method, path, body=None, headers=None):
        """Returns both (status, body). `body` may be a function of the server's Client."""
        self.request_count += 1
        results = []
        for client in self.clients:
            sent = body(client) if callable(body) else body
            text = None if sent is None else json.dumps(sent, separators=(",", ":"))
            response = client.call(method, path, text, headers)
            is_json = "json" in response.headers.get("Content-Type", "")
            results.append((response.code, response.json if is_json else response.text))
        return results

    def check(self, label, method, path, body=None, headers=None, view=summary):
        """Compares the statuses and, if equal, view(body). Returns whether both succeeded."""
        (code, ours), (other_code, theirs) = self.send(method, path, body, headers)
        if code != other_code:
            failure = ours if code >= 400 else theirs
            why = failure.get("message", "") if isinstance(failure, dict) else ""
            self.compare(label, {"HTTP": code}, {"HTTP": f"{other_code} {why}".strip()})
        else:
            self.compare(label, *((view if code < 400 else summary)(x) for x in (ours, theirs)))
        return max(code, other_code) < 400

    def check_watch(self, label, path):
        """Compares the first event of a watch."""
        events = []
        for client in self.clients:
            connection = client.open()
            connection.request("GET", path)
            events.append(json.loads(connection.getresponse().readline()))
            connection.close()
        self.compare(label, *events)

    def take(self):
        """Returns and forgets the differences that are not documented."""
        lines, self.found = list(self.found.values()), {}
        return lines


def encode(text):
    return base64.b64encode(text).decode()
