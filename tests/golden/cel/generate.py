#!/usr/bin/env python3
"""Generates calls of the function library and records Terraform's results in terraform.txt.

Usage: generate.py TERRAFORM [SEED]. Each line holds a call, a tab, and its JSON result or "error".
The calls use only the syntax that CEL and HCL share.
"""
import base64
import itertools
import json
import pathlib
import random
import subprocess
import sys
import tempfile

STRINGS = ["", "a", "a,b,,c", " Web-01\n", "é€😀Ж", "<a&b>\"\\\t", "12", "true", "aaa", ","]
NUMBERS = [0, 1, 2, 3, -1, -7, 255, 1000000, 0.5, -2.25, "4"]
INDEXES = [0, 1, 2, 3, 5, -1, -4]
LISTS = [[], ["a"], ["b", "a", "b", ""], ["c", "a", "B"], ["10", "9", "a"]]
NUMBER_LISTS = [[3, 1, 20, 1], [0.5, 2], []]
NESTED = [[["a"], [], [["b", 1]], {"k": [1]}], [None, "", "x", 1, True]]
MAPS = [{}, {"b": 1, "a": "x"}, {"a": {"z": [1, None]}, "B": True, "c": None}]
VALUES = ["a", "", 1, 0.5, True, None, *NESTED, *MAPS, [{"a": [], "b": [{"c": 1, "d": [2, 3]}]}]]
PREFIXES = ["10.0.0.0/16", "10.1.2.3/24", "0.0.0.0/0", "255.255.255.252/30", "192.168.0.1/32",
            "fd00:fd12:3456:7890::/56", "2001:db8::1/64", "ffff::/16", "10.0.0.0", "10.0.0.0/33"]
BITS = [0, 1, 2, 4, 8, 8, 16]
VERBS = ["%s", "%5s|", "%-5s|", "%.2s", "%q", "%v", "%#v", "%d", "%03d", "%+d", "%-4d|",
         "%x", "%#X", "%o", "%b", "%f", "%.1f", "%08.2f", "%e", "%G", "%t", "100%% %[1]v %[1]v",
         "%z", "%s %s", "x"]
SIGNATURES = {
    "merge": [MAPS + [None], MAPS, MAPS], "keys values length": [MAPS + LISTS[:2]],
    "lookup": [MAPS, ["a", "c", "x"], ["d", None]], "zipmap": [LISTS[2:], LISTS[2:]],
    "element chunklist": [LISTS[1:], INDEXES], "slice": [LISTS[2:], INDEXES[:3], INDEXES],
    "one compact flatten reverse sort": [LISTS + NESTED], "contains index": [LISTS, ["a", "b"]],
    "distinct toset": [LISTS + NUMBER_LISTS], "coalesce": [["", None, "a"], ["", None, "b"]],
    "coalescelist concat setunion setsubtract setintersection setproduct": [LISTS, LISTS],
    "alltrue anytrue": [[[], [True, "true"], [True, False], [None], ["x"]]],
    "range": [NUMBERS, NUMBERS, [1, 2, -1, 0.5]], "min max range": [NUMBERS, NUMBERS],
    "floor ceil abs range": [NUMBERS], "sum": [NUMBER_LISTS],
    "tostring tonumber tobool": [["12", "1e3", "0x1", "true", "", 0.25, False, None, []]],
    "join": [STRINGS, LISTS + NUMBER_LISTS], "replace": [STRINGS, ["a", "", ",", "aa"], STRINGS],
    "split": [[",", "", "aa"], STRINGS], "substr": [STRINGS[2:5], INDEXES[:6], INDEXES[1:]],
    "trimprefix trimsuffix startswith endswith strcontains": [STRINGS[:3], ["a", "", "c", "b"]],
    "lower upper trimspace length base64encode md5 sha1 sha256 sha512 base64sha256": [STRINGS[:5]],
    "base64decode": [["", "YQ==", "w6k=\n", "YQ", "/w==", "!"]],
    "jsonencode": [VALUES + STRINGS], "yamlencode": [VALUES[6:]],
    "jsondecode": [['{"b": [1, 2.5, null], "a": "\\u00e9"}', "1", "{", "", "[] x"]],
    "format": [VERBS, ["héllo", "7", 0, 42, -3, 1.5, 1234567, True, None, [1, "a"]]],
    "formatlist": [["%s-%v", "%s"], LISTS, LISTS[2:] + ["x", 1]],
    "cidrsubnet": [PREFIXES, BITS, [0, 1, 3, 15, 255]],
    # Terraform wrongly finds no room in 0.0.0.0/0.
    "cidrsubnets": [[p for p in PREFIXES if p != "0.0.0.0/0"], BITS, BITS, BITS],
    "cidrhost": [PREFIXES, [0, 1, 5, 256, -1, -2, -300]], "cidrnetmask": [PREFIXES],
}
COUNTS = {"format": 150, "cidrsubnet": 40, "cidrsubnets": 40, "cidrhost": 30, "jsonencode": 30}


def generate_calls(rng):
    for names, pools in SIGNATURES.items():
        for name in names.split():
            rows = list(itertools.product(*pools))
            for row in rng.sample(rows, min(len(rows), COUNTS.get(name, 10))):
                yield f"{name}({', '.join(json.dumps(v, ensure_ascii=False) for v in row)})"


def main():
    calls = list(generate_calls(random.Random(sys.argv[2] if len(sys.argv) > 2 else "1")))
    results = ", ".join(f'try(jsonencode({call}), "error")' for call in calls)
    with tempfile.TemporaryDirectory() as empty:
        pathlib.Path(empty, "main.tf").write_text(f"locals {{ results = [{results}] }}\n")
        output = subprocess.run([sys.argv[1], "console"], cwd=empty, text=True, check=True,
                                input='base64encode(join("\\n", local.results))\n',
                                stdout=subprocess.PIPE).stdout
    lines = base64.b64decode(output.split('"')[-2]).decode().split("\n")
    pathlib.Path(__file__).with_name("terraform.txt").write_text(
        "".join(f"{call}\t{line}\n" for call, line in zip(calls, lines, strict=True)))


if __name__ == "__main__":
    main()
