"""Compares lib/aws with botocore: requests, signatures, endpoints and parsed responses.

Every operation of SERVICES is called with generated parameters that set all members. With --long 2,
every operation of every service is. BOTOCORE_PROTOCOLS=DIR also runs the protocol test cases of
botocore's source tree, whose folder is tests/unit/protocols.
"""
import base64
import glob
import json
import math
import os
import subprocess
import sys
import unittest
import urllib.parse
import xml.etree.ElementTree

from cluster import HANG_S, ROOT, Settings, programs, run_tests

sys.path[:0] = [f"{ROOT}/lib/aws", "/usr/lib/python3/dist-packages"]
# pylint: disable=wrong-import-position,wrong-import-order
import botocore.auth
import botocore.awsrequest
import botocore.credentials
import botocore.model
import botocore.parsers
import botocore.serialize
import botocore.session
import botocore.utils
import models

SERVICES = ("dynamodb", "sqs", "sns", "sts", "ec2", "lambda", "s3", "route53")
OPERATIONS_MAX = 40  # per service, unless all services are tested
SDK, OPTIMIZED = 0, 1
TEXT = "a/b c:<&\"'>+%é="
TIME = "2026-01-02T03:04:05Z"
SCALARS = {"integer": 3, "long": -(2**53) - 1, "float": 1.5, "double": -0.25, "boolean": True,
           "timestamp": TIME, "blob": "bytes"}  # fmt: skip
# botocore's client adds the first to the models. The second replaces the hash in the signature.
SPECIAL_MEMBERS = ("SourceRegion", "assetSHA256")
SESSION = botocore.session.Session()


def run(jobs):
    program = f"{programs()}/tests/aws_codec"
    lines = "".join(json.dumps(job) + "\n" for job in jobs)
    done = subprocess.run([program], input=lines.encode(), stdout=subprocess.PIPE, check=True,
                          timeout=10 * HANG_S)  # fmt: skip
    return [json.loads(line) for line in done.stdout.splitlines()]


def example(shape, above=()):
    """Returns a value with every member set, down to a fixed depth."""
    kind, traits = shape.type_name, shape.serialization
    if kind == "structure" and shape.is_document_type:
        return {"any": [1, None, "x"]}
    if kind == "structure":
        members = [one for one in shape.members.items() if one[0] not in SPECIAL_MEMBERS]
        if shape.is_tagged_union:  # has exactly one member
            members = sorted(members, key=lambda one: one[1].type_name not in (*SCALARS, "string"))
            members = members[:1] if shape.name not in above[:-2] else []
        elif shape.name in above or len(above) > 3:
            return {}
        return {name: example(member, (*above, shape.name)) for name, member in members}
    if kind == "list":
        if traits.get("location") == "header":
            return ["a", "b"] if shape.member.type_name == "string" else []
        return [example(shape.member, above)] * (2 if len(above) < 3 else 1)
    if kind == "map":
        return {"k-1": example(shape.value, above)}
    if traits.get("jsonvalue") and traits.get("location") == "header":
        return {"a": 1}
    is_plain = traits.get("hostLabel") or traits.get("location") == "header"
    return SCALARS.get(kind, "plain" if is_plain else TEXT)


def encoded(shape, value):
    """Converts botocore's parameters to the optimized style."""
    if value is None or getattr(shape, "is_document_type", False):
        return value
    if shape.type_name == "structure":
        return {name: encoded(shape.members[name], item) for name, item in value.items()}
    if shape.type_name == "list":
        return [encoded(shape.member, item) for item in value]
    if shape.type_name == "map":
        return {key: encoded(shape.value, item) for key, item in value.items()}
    return base64.b64encode(value.encode()).decode() if shape.type_name == "blob" else value


def as_result(shape, value):
    """Converts what botocore has parsed to the optimized style."""
    if getattr(shape, "is_document_type", False):
        return value
    if shape.type_name == "structure":
        return {name[0].upper() + name[1:]: as_result(shape.members[name], item)
                for name, item in value.items()
                if name in shape.members and item is not None}  # fmt: skip
    if shape.type_name == "list":
        return [as_result(shape.member, item) for item in value if item is not None]
    if shape.type_name == "map":
        return {k: as_result(shape.value, item) for k, item in value.items() if item is not None}
    if shape.type_name == "blob":
        return base64.b64encode(value if isinstance(value, bytes) else value.encode()).decode()
    if shape.type_name == "timestamp":
        return round(botocore.utils.parse_to_aware_datetime(value).timestamp() * 1000)
    if shape.type_name == "string" and not isinstance(value, str):
        return json.dumps(value, separators=(",", ":"))
    if isinstance(value, float) and not math.isfinite(value):
        return json.dumps(value)
    return value


def body_of(text, kind):
    """Returns a request body in a form that is independent of its formatting."""
    text = text.decode() if isinstance(text, bytes) else text
    if isinstance(text, dict):
        return sorted((name, str(value)) for name, value in text.items())
    if "urlencoded" in kind:
        return sorted(urllib.parse.parse_qsl(text, keep_blank_values=True))
    if "json" in kind and text:
        return json.loads(text)
    if "xml" in kind and text:
        return xml.etree.ElementTree.canonicalize(text, strip_text=True)
    return text


def header_text(value):
    """Returns a header's value. botocore writes booleans as Python does; AWS accepts both."""
    return str(value).replace("True", "true")


def query_of(query):
    return sorted(urllib.parse.parse_qsl(query, keep_blank_values=True))


def signature_of(request, operation):
    """Returns the signature that botocore computes for a request."""
    headers = {name: value for name, value in request["headers"].items() if name != "Authorization"}
    url = f"{request['endpoint']}{request['path']}?{request['query']}"
    body = request["body"].encode()
    signed = botocore.awsrequest.AWSRequest(request["method"], url, headers, body)
    signed.context["timestamp"] = headers["X-Amz-Date"]
    name = operation.service_model.signing_name
    auth = botocore.auth.S3SigV4Auth if name == "s3" else botocore.auth.SigV4Auth
    signer = auth(botocore.credentials.Credentials("AKID", "secret"), name, request["region"])
    return signer.signature(signer.string_to_sign(signed, signer.canonical_request(signed)), signed)


def serialize(operation, parameters, protocol):
    serializer = botocore.serialize.create_serializer(protocol, include_validation=False)
    return serializer.serialize_to_request(parameters, operation)


def response_to(operation):
    """Builds a response by serializing the output as if it were a request."""
    protocol, shape = operation.metadata["protocol"], operation.output_shape
    wrapper = shape.serialization.get("resultWrapper")
    reversed_model = {"name": operation.name, "http": {"method": "POST", "requestUri": "/"},
                      "input": {"shape": shape.name, "locationName": wrapper or "Root"}}
    value = {name: item for name, item in example(shape).items()
             if shape.members[name].serialization.get("location") in (None, "header", "headers")}
    reverse = botocore.model.OperationModel(reversed_model, operation.service_model)
    payload = reverse.input_shape.members.get(shape.serialization.get("payload"))
    if payload is not None:
        payload.serialization.setdefault("name", payload.name)
    written = serialize(reverse, value, "rest-xml" if protocol in ("query", "ec2") else protocol)
    body = written["body"].decode() if isinstance(written["body"], bytes) else written["body"]
    headers = {name: header_text(text) for name, text in written["headers"].items()}
    body = body or ("<Root/>" if protocol == "ec2" else "")
    return {"status": 200, "headers": headers,
            "body": f"<Root>{body or f'<{wrapper}/>'}</Root>" if wrapper else body}  # fmt: skip


def streams(operation):
    return operation.has_event_stream_input or operation.has_event_stream_output


def services():
    """Yields the name, the model and the operations of each service to test."""
    is_all = Settings.rounds > 1
    for name in SESSION.get_available_services() if is_all else SERVICES:
        service = SESSION.get_service_model(name)
        if service.signature_version in ("v4", "s3", "s3v4") and name != "sms-voice":
            names = service.operation_names
            step = 1 if is_all else math.ceil(len(names) / OPERATIONS_MAX)
            chosen = [service.operation_model(one) for one in names[::step]]
            yield (models.service_title(service.metadata).lower(), service,
                   [one for one in chosen if not streams(one)])  # fmt: skip


class Botocore(unittest.TestCase):
    def check_request(self, operation, parameters, found):
        self.assertNotIn("error", found)
        wanted = serialize(operation, parameters, operation.metadata["protocol"])
        path, _, query = wanted["url_path"].partition("?")
        extra = botocore.utils.percent_encode_sequence(wanted["query_string"] or {})
        kind = found["headers"].get("Content-Type", "")
        kind = "xml" if kind == "plain" and found["body"].startswith("<") else kind
        kind = "json" if kind == "plain" and found["body"].startswith("{") else kind
        self.assertEqual((found["method"], found["path"], query_of(found["query"])),
                         (wanted["method"], path, query_of(f"{query}&{extra}")))  # fmt: skip
        self.assertEqual(body_of(found["body"], kind), body_of(wanted["body"], kind))
        self.assertTrue(found["endpoint"].startswith("https://" + wanted.get("host_prefix", "")))
        for name, value in wanted["headers"].items():
            if name.lower() != "content-length":
                self.assertEqual(found["headers"][name].replace(", ", ","),
                                 header_text(value).replace(", ", ","))  # fmt: skip
        self.assertEqual(found["headers"]["Authorization"][-64:], signature_of(found, operation))

    def test_requests_and_signatures(self):
        for name, _, operations in services():
            inputs = [example(one.input_shape) if one.input_shape else {} for one in operations]
            results = run({"service": name, "operation": one.name, "style": OPTIMIZED,
                           "parameters": encoded(one.input_shape, value) if value else {}}
                          for one, value in zip(operations, inputs))  # fmt: skip
            for operation, value, found in zip(operations, inputs, results, strict=True):
                with self.subTest(f"{name}:{operation.name}"):
                    self.check_request(operation, value, found)

    def test_responses(self):
        for name, service, operations in services():
            # botocore's parser cannot read these two responses on its own.
            operations = [one for one in operations if one.output_shape
                          and one.name not in ("GetBucketLocation", "GetBucketNotification")]
            responses = [response_to(one) for one in operations]
            results = run({"service": name, "operation": one.name, "style": OPTIMIZED,
                           "response": response}
                          for one, response in zip(operations, responses))  # fmt: skip
            parser = botocore.parsers.create_parser(service.protocol)
            for operation, response, found in zip(operations, responses, results, strict=True):
                with self.subTest(f"{name}:{operation.name}"):
                    headers = botocore.awsrequest.HeadersDict(response["headers"])
                    wanted = parser.parse({"status_code": 200, "headers": headers,
                                           "body": response["body"].encode()},
                                          operation.output_shape)  # fmt: skip
                    self.assertEqual(found.get("output", found),
                                     as_result(operation.output_shape, wanted))  # fmt: skip

    def test_endpoints(self):
        wanted = {
            "sqs:ListQueues": ("https://sqs.eu-west-1.amazonaws.com", "eu-west-1"),
            "s3:ListBuckets": ("https://s3.eu-west-1.amazonaws.com", "eu-west-1"),
            "ecr:DescribeRegistry": ("https://api.ecr.eu-west-1.amazonaws.com", "eu-west-1"),
            "sts:GetCallerIdentity": ("https://sts.eu-west-1.amazonaws.com", "eu-west-1"),
            "iam:ListRoles": ("https://iam.amazonaws.com", "us-east-1"),
            "route53:ListHostedZones": ("https://route53.amazonaws.com", "us-east-1"),
            "organizations:ListRoots":
                ("https://organizations.us-east-1.amazonaws.com", "us-east-1"),
            "sfn:StartSyncExecution": ("https://sync-states.eu-west-1.amazonaws.com", "eu-west-1"),
        }  # fmt: skip
        found = run(dict(zip(("service", "operation"), name.split(":"))) for name in wanted)
        self.assertEqual([(one["endpoint"], one["region"]) for one in found], list(wanted.values()))

    def test_parameters_that_do_not_fit(self):
        for call, parameters, message in (
            ("sqs:SendMessage", {"Queue": "q"}, 'the field "Queue" is not supported'),
            ("sqs:SendMessage", {"DelaySeconds": "soon"}, '"DelaySeconds" must be an integer'),
            ("sqs:SendMessage", [], "the input must be an object"),
            ("dynamodb:PutItem", {"Item": {"id": {"L": [7]}}}, '"Item.id.L[]" must be an object'),
            ("s3:DeleteObject", {"Bucket": "b", "Key": ""}, '"Key" is required'),
            ("s3:GetObject", {"Bucket": "..", "Key": "k"}, '"Bucket" is not valid in a URL'),
            ("s3control:ListJobs", {"AccountId": "evil.example/"}, "is not valid in a URL"),
            ("s3:Explode", {}, "no operation Explode"),
        ):
            service, operation = call.split(":")
            found = run([{"service": service, "operation": operation, "parameters": parameters}])
            self.assertIn(message, found[0].get("error", ""))

    def test_names_and_values_of_sdk_tasks(self):
        item = {"a": {"BOOL": True}, "b": {"NULL": True}, "c": {"SS": ["x"]}, "d": {"B": "aGk="}}
        secret = {"ARN": "a", "CreatedDate": 1767323045.5}
        found = run({"service": service, "operation": name, "style": SDK,
                     "response": {"body": json.dumps(body)}}
                    for service, name, body in (("dynamodb", "getItem", {"Item": item}),
                                                ("secretsmanager", "describeSecret", secret)))
        named = {"a": {"Bool": True}, "b": {"Nul": True}, "c": {"Ss": ["x"]}, "d": {"B": "hi"}}
        self.assertEqual(found[0]["output"], {"Item": named})
        self.assertEqual(found[1]["output"], {"Arn": "a", "CreatedDate": TIME[:-1] + ".500Z"})
        found = run([{"service": "dynamodb", "operation": "putItem", "parameters": {"Item": named}},
                     {"service": "ec2", "operation": "runInstances", "token": "uid"}])  # fmt: skip
        self.assertEqual(json.loads(found[0]["body"]), {"Item": item})
        self.assertIn(("ClientToken", "uid"), query_of(found[1]["body"]))


def protocol_cases(direction):
    """Yields the cases that botocore does not ignore, each with its operation and its job."""
    folder = os.environ["BOTOCORE_PROTOCOLS"]
    with open(f"{folder}/protocol-tests-ignore-list.json", encoding="utf-8") as file:
        ignored = json.load(file)
    for path in sorted(glob.glob(f"{folder}/{direction}/*.json")):
        own = ignored["protocols"].get(os.path.basename(path)[:-5], {}).get(direction, {})
        with open(path, encoding="utf-8") as file:
            suites = [one for one in json.load(file) if "cbor" not in path and one["description"]
                      not in ignored["general"].get(direction, {}).get("suites", ())]  # fmt: skip
        for suite, case in ((suite, case) for suite in suites for case in suite["cases"]):
            metadata = {"endpointPrefix": "x", **suite["metadata"]}
            name = case["given"]["name"]
            model = {**suite, "metadata": metadata, "operations": {name: case["given"]}}
            operation = botocore.model.ServiceModel(model).operation_model(name)
            if case["id"] not in own.get("cases", ()) and not streams(operation):
                text = "".join(models.reduce_model(model, {"host": "example.com"}))
                yield case, operation, {"model": text, "operation": name, "style": OPTIMIZED}


class Protocols:
    """botocore's protocol test cases."""

    def test_input(self):
        cases = list(protocol_cases("input"))
        results = run({**job, "parameters": encoded(operation.input_shape, case["params"])
                       if case.get("params") else {}} for case, operation, job in cases)
        print(len(cases), "cases", end=" ")
        for (case, _, _), found in zip(cases, results, strict=True):
            with self.subTest(case["id"]):
                self.assertNotIn("error", found)
                wanted, kind = case["serialized"], found["headers"].get("Content-Type", "")
                path, _, query = wanted["uri"].partition("?")
                self.assertEqual((found["method"], found["path"], query_of(found["query"])),
                                 (wanted.get("method", "POST"), path, query_of(query)))  # fmt: skip
                self.assertEqual(body_of(found["body"], kind),
                                 body_of(wanted.get("body", found["body"]), kind))  # fmt: skip
                headers = {name.lower(): value for name, value in found["headers"].items()}
                headers["content-type"] = kind.partition(";")[0]
                headers["content-length"] = str(len(found["body"].encode()))
                for name, value in wanted.get("headers", {}).items():
                    self.assertEqual(headers.get(name.lower()), value, name)
                self.assertEqual(found["endpoint"], "https://" + wanted.get("host", "example.com"))

    def test_output(self):
        cases = list(protocol_cases("output"))
        results = run({**job, "response": {"status": case["response"]["status_code"],
                                           **case["response"]}} for case, _, job in cases)
        print(len(cases), "cases", end=" ")
        for (case, operation, _), found in zip(cases, results, strict=True):
            with self.subTest(case["id"]):
                if "errorCode" in case:
                    self.assertEqual(found.get("code"), case["errorCode"])
                    self.assertEqual(found["message"], case.get("errorMessage", found["message"]))
                else:
                    shape = operation.output_shape
                    wanted = as_result(shape, case.get("result", {})) if shape else {}
                    self.assertEqual(found.get("output", found), wanted)


if "BOTOCORE_PROTOCOLS" in os.environ:
    ProtocolCases = type("ProtocolCases", (Protocols, unittest.TestCase), {})

if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
