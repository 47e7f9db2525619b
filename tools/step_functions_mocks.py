"""Generates api/stepfunctions/mock_shapes.c: the shapes of AWS responses, for TestState mocks.

    pip download --no-deps botocore==1.41.2 -d /tmp
    python3 tools/step_functions_mocks.py /tmp/botocore-*.whl

That botocore version dates from when the mocks in the tests were recorded. Only the operations that
state machines call most often are included. api/stepfunctions/mock.c explains the notation.
"""
import gzip
import json
import os
import re
import sys
import zipfile

OPERATIONS = {
    "events": "PutEvents",
    "lambda": "Invoke GetFunction GetFunctionConfiguration",
    "dynamodb": "GetItem PutItem UpdateItem DeleteItem Query Scan",
    "s3": "GetObject PutObject HeadObject DeleteObject CopyObject ListObjectsV2 ListBuckets",
    "kms": "Encrypt Decrypt GenerateDataKey",
    "sqs": "SendMessage ReceiveMessage GetQueueUrl",
    "sns": "Publish",
    "stepfunctions": "StartExecution StartSyncExecution DescribeExecution",
    "secretsmanager": "GetSecretValue",
    "ssm": "GetParameter",
}
# Service names in state machines: for the optimized integration, and after "aws-sdk:".
NAMES = {"events": ("events", "eventbridge"), "stepfunctions": ("states", "sfn")}
LETTERS = {"string": "s", "blob": "s", "boolean": "b", "timestamp": "s"}
HEAD = """/* AWS response shapes, written by tools/step_functions_mocks.py from botocore %s.
 *
 * mock.c explains the notation. */
#include "api/stepfunctions/mock.h"

/* clang-format off */
const struct states_shape states_shapes[] = {
"""


class Service:
    """Collects the shapes that the responses of one service use."""

    def __init__(self, name, shapes):
        self.name, self.shapes, self.texts = name, shapes, {}

    def kind(self, name):
        """Returns the notation for a value of the named shape."""
        shape = self.shapes[name]
        kind = shape["type"]
        if kind == "structure" and not shape.get("document"):
            self.add(name, shape)
            return f"@{self.name}.{name}"
        if kind == "list":
            return "[" + self.kind(shape["member"]["shape"])
        if kind == "map":
            return "{" + self.kind(shape["value"]["shape"])
        if "enum" in shape:
            self.texts[name] = f"|{'|'.join(shape['enum'])}|"
            return f"@{self.name}.{name}"
        minimum, maximum = shape.get("min", ""), shape.get("max", "")
        limits = f"{minimum}-{maximum}" if minimum != "" or maximum != "" else ""
        return LETTERS.get(kind, "n") + limits

    def add(self, name, shape):
        if name in self.texts:
            return
        self.texts[name] = ""  # placeholder for recursive shapes
        fields = []
        for field, member in shape["members"].items():
            required_flag = "!" if field in shape.get("required", ()) else ""
            # A Lambda function can return any JSON value.
            kind = "a" if field == "Payload" else self.kind(member["shape"])
            fields.append(f"{required_flag}{field[0].upper()}{field[1:]}:{kind}")
        self.texts[name] = " ".join(fields)


def model(wheel, service):
    files = [name for name in wheel.namelist() if f"/data/{service}/" in name]
    file = max(name for name in files if "/service-2.json" in name)
    data = wheel.read(file)
    return json.loads(gzip.decompress(data) if file.endswith(".gz") else data)


def entry(name, text):
    """Formats one table entry, wrapped to the line length limit."""
    lines = re.findall(r".{1,88}(?:[ |]|$)", text) or [""]
    quoted = "\n     ".join(f'"{line}"' for line in lines)
    return f'    {{"{name}",\n     {quoted}}},\n'


def main():
    wheel = zipfile.ZipFile(sys.argv[1])
    with open("api/stepfunctions/mock_shapes.c", "w", encoding="ascii") as out:
        out.write(HEAD % os.path.basename(sys.argv[1]).split("-")[1])
        for name, operations in OPERATIONS.items():
            found = model(wheel, name)
            service = Service(name, found["shapes"])
            for operation in operations.split():
                kind = service.kind(found["operations"][operation]["output"]["shape"])
                method = operation[0].lower() + operation[1:]
                for called in NAMES.get(name, (name,)):
                    out.write(f'    {{"{called}:{method}", "{kind}"}},\n')
            for shape, text in service.texts.items():
                out.write(entry(f"{name}.{shape}", text))
        out.write("    {NULL, NULL},\n};\n")


if __name__ == "__main__":
    main()
