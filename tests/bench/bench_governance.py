#!/usr/bin/env python3
"""Measures auditing, secret reads, policies and the compliance scan.

Each part is a file bench_governance_PART.py with a function measure(arguments, results).
"""
import glob
import importlib
import os

from common import Results, options, progress, run

PREFIX = "bench_governance_"


def main():
    files = glob.glob(os.path.join(os.path.dirname(os.path.abspath(__file__)), f"{PREFIX}*.py"))
    parts = sorted(os.path.basename(file)[len(PREFIX):-len(".py")] for file in files)
    parser = options(__doc__)
    parser.add_argument("--part", action="append", choices=parts, help="run only this part")
    arguments = parser.parse_args()
    results = Results("governance")
    for part in arguments.part or parts:
        progress(f"governance: {part}")
        importlib.import_module(PREFIX + part).measure(arguments, results)
    results.table()


if __name__ == "__main__":
    run(main)
