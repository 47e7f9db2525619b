"""Reduces botocore's service models to what a call needs, and writes them as compressed C strings.

Usage: models.py BOTOCORE_DATA OUTPUT.c. README.md describes the format.
"""
import gzip
import json
import os
import re
import sys
import zlib

SIZE_MAX = 2 << 20  # bytes of all compressed models; the build fails above it
PROTOCOLS = ("json", "rest-json", "rest-xml", "query", "ec2")
LETTERS = {"string": "s", "character": "s", "integer": "i", "long": "i", "short": "i", "byte": "i",
           "float": "f", "double": "f", "boolean": "b", "timestamp": "t", "blob": "y", "list": "l",
           "map": "m"}  # fmt: skip
TRAITS = {"locationName": "n", "location": "l", "queryName": "q", "timestampFormat": "d",
          "flattened": "f", "xmlAttribute": "a", "idempotencyToken": "i", "jsonvalue": "j",
          "streaming": "z"}  # fmt: skip
# The endpoints that endpoint_of cannot infer.
HOSTS = {"bcm-data-exports": "bcm-data-exports.us-east-1.api.aws",
         "freetier": "freetier.us-east-1.api.aws",
         **{f"geo-{name}": name + ".geo.{Region}.amazonaws.com/v2"
            for name in ("maps", "places", "routes")}}  # fmt: skip
# The splitting rules of the AWS SDK for Java, whose class names Step Functions uses in errors.
WORD_BREAKS = ((r"[^A-Za-z0-9]+", " "), (r"([^a-z]{2,})v([0-9]+)", r"\1 v\2 "),
               (r"([^A-Z]{2,})V([0-9]+)", r"\1 V\2 "), (r"(?<=[a-z])(?=[A-Z][a-zA-Z0-9])", " "),
               (r"([A-Z]+)([A-Z][a-z])", r"\1 \2"), (r"([0-9])([a-zA-Z])", r"\1 \2"))  # fmt: skip


def pascal_case(text):
    for pattern, replacement in WORD_BREAKS:
        text = re.sub(pattern, replacement, text)
    return "".join(word.capitalize() for word in text.split())


def service_title(metadata):
    return re.sub(r"(?i)^(amazon|aws)|service$", "", pascal_case(metadata.get("serviceId", "")))


def exception_name(shape):
    return pascal_case(re.sub(r"(Fault|Exception)$", "", shape)) + "Exception"


class Shapes:
    """Numbers the structures that the operations of one service use."""

    def __init__(self, shapes):
        self.shapes, self.numbers, self.structures = shapes, {}, []

    def structure(self, name):
        if name not in self.numbers:
            shape, members = self.shapes[name], {}
            self.numbers[name] = len(self.structures)
            self.structures.append(members)
            for member, reference in shape.get("members", {}).items():
                members[member] = self.node(reference, member, member == shape.get("payload"))
        return self.numbers[name]

    def node(self, reference, name=None, is_payload=False):
        """Returns the type of a member, or an object with the type and the member's traits."""
        shape = {**self.shapes[reference["shape"]], **reference}
        node = {short: 1 if shape[long] is True else shape[long]
                for long, short in TRAITS.items() if shape.get(long)}  # fmt: skip
        if node.get("n", "") == name:
            del node["n"]
        if is_payload:
            node["l"] = "payload"
        if "xmlNamespace" in shape:
            node["x"] = namespace(shape["xmlNamespace"])
        if shape["type"] == "list":
            node["e"] = self.node(shape["member"])
        elif shape["type"] == "map":
            node["k"], node["e"] = self.node(shape["key"]), self.node(shape["value"])
        if shape.get("document"):
            kind = "d"
        else:
            kind = LETTERS.get(shape["type"]) or self.structure(reference["shape"])
        return {"t": kind, **node} if node else kind

    def is_event_stream(self, reference):
        members = self.shapes[reference["shape"]].get("members", {}).values()
        return any(self.shapes[member["shape"]].get("eventstream") for member in members)


def namespace(trait):
    """Returns the attribute that declares an XML namespace."""
    trait = trait if isinstance(trait, dict) else {"uri": trait}
    return f'xmlns{":" + trait["prefix"] if trait.get("prefix") else ""}="{trait["uri"]}"'


def reduce_operation(operation, shapes):
    http = operation.get("http", {})
    needs_checksum = operation.get("httpChecksumRequired") or operation.get(
        "httpChecksum", {}).get("requestChecksumRequired")  # fmt: skip
    fields = {"m": http.get("method", "POST"), "u": http.get("requestUri", "/"),
              "h": operation.get("endpoint", {}).get("hostPrefix"),
              "c": 1 if needs_checksum else None}  # fmt: skip
    fields = {key: value for key, value in fields.items() if value not in (None, "POST", "/")}
    fields.update({part[0]: shapes.node(operation[part]) for part in ("input", "output")
                   if part in operation})  # fmt: skip
    return fields


def protocol_of(metadata):
    offered = [metadata["protocol"], *metadata.get("protocols", ())]
    return next((protocol for protocol in offered if protocol in PROTOCOLS), None)


def reduce_model(model, endpoint):
    """Returns the two lines of a service: the names of its operations, and its description."""
    metadata, shapes = model["metadata"], Shapes(model["shapes"])
    operations = {
        name: reduce_operation(operation, shapes)
        for name, operation in model["operations"].items()
        if not any(shapes.is_event_stream(operation[part])
                   for part in ("input", "output") if part in operation)
    }  # fmt: skip
    errors = {}
    for name, shape in model["shapes"].items():
        if shape.get("exception"):
            code = shape.get("error", {}).get("code", name)
            errors[name if "awsQueryCompatible" in metadata else code] = exception_name(name)
    service = {
        "protocol": protocol_of(metadata), "title": service_title(metadata),
        "version": metadata.get("apiVersion"), "target": metadata.get("targetPrefix"),
        "json": metadata.get("jsonVersion"), "wasQuery": "awsQueryCompatible" in metadata,
        "signingName": metadata.get("signingName", metadata.get("endpointPrefix")), **endpoint,
        "errors": errors, "operations": list(operations.values()), "structures": shapes.structures,
    }  # fmt: skip
    return " ".join(operations) + "\n", json.dumps(service, separators=(",", ":"))


def read(path):
    """Returns the text of a data file, which wheels compress and Debian does not."""
    opener = open if os.path.exists(path) else lambda name, mode: gzip.open(name + ".gz", mode)
    with opener(path, "rb") as file:
        return file.read().decode()


def endpoint_of(folder, metadata, partition):
    """Returns the host, with % for the region, and the signing region of a global service."""
    prefix = metadata["endpointPrefix"]
    entry = partition["services"].get(prefix, {})
    shared = entry.get("endpoints", {}).get(entry.get("partitionEndpoint"), {})
    if "hostname" in shared and (entry.get("isRegionalized") is False or prefix == "support"):
        return {"host": shared["hostname"], "region": shared["credentialScope"]["region"]}
    # The last rule of a rule set is the endpoint without FIPS and other options. A service that
    # has no dual-stack option is dual-stack wherever that is possible.
    rules = read(f"{folder}/endpoint-rule-set-1.json")
    hosts = re.findall(r'"url": ?"https://([^"/]*)', rules)
    if "UseDualStack" not in rules:
        hosts += [host for host in hosts if "dualStack" in host]
    host = HOSTS.get(prefix, "".join(hosts[-1:]))
    region = "us-east-1" if "implicitGlobalRegion" in host or "{Region}" not in host else None
    for name, value in (("Region", "%"), ("PartitionResult#dnsSuffix", "amazonaws.com"),
                        ("PartitionResult#dualStackDnsSuffix", "api.aws"),
                        ("PartitionResult#implicitGlobalRegion", "us-east-1")):  # fmt: skip
        host = host.replace("{" + name + "}", value)
    if not host or "{" in host or prefix.startswith("s3"):
        return {"host": f"{prefix}.%.amazonaws.com"}
    return {"host": host, "region": region} if region else {"host": host}


def services(data):
    """Yields the name, as in an aws-sdk resource, and the two lines of each service."""
    partitions = json.loads(read(f"{data}/endpoints.json"))["partitions"]
    partition = next(one for one in partitions if one["partition"] == "aws")
    for name in sorted(os.listdir(data)):
        if os.path.isdir(f"{data}/{name}") and name != "sms-voice":  # a copy of pinpoint-sms-voice
            folder = f"{data}/{name}/{max(os.listdir(f'{data}/{name}'))}"
            model = json.loads(read(f"{folder}/service-2.json"))
            metadata = model["metadata"]
            if protocol_of(metadata) and metadata["signatureVersion"] in ("v4", "s3", "s3v4"):
                endpoint = endpoint_of(folder, metadata, partition)
                yield service_title(metadata).lower(), *reduce_model(model, endpoint)


def main():
    escapes = [f"\\{byte:03o}" for byte in range(256)]
    rows, total = [], 0
    for name, head, body in services(sys.argv[1]):
        text = (head + body).encode()
        packed = zlib.compress(text, 9)
        total += len(packed)
        rows.append(f'{{"{name}", {len(head)}, {len(text)}, {len(packed)},\n'
                    f'"{"".join(map(escapes.__getitem__, packed))}"}},\n')  # fmt: skip
    if total > SIZE_MAX:
        sys.exit(f"the AWS models take {total} bytes, which exceeds SIZE_MAX")
    os.makedirs(os.path.dirname(sys.argv[2]), exist_ok=True)
    with open(sys.argv[2], "w", encoding="ascii") as out:
        out.write('/* Generated by models.py. Do not edit. */\n#include "lib/aws/model.h"\n')
        out.write(f"const struct aws_packed_model aws_models[] = {{\n{''.join(rows)}}};\n")
        out.write(f"const size_t aws_model_count = {len(rows)};\n")


if __name__ == "__main__":
    main()
