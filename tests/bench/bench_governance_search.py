"""Measures filtered searches of an audit log with 10 million records, whose files are cached."""
import collections
import os
import subprocess

from common import LOAD, progress, work_dir


def measure(arguments, results):
    count = 100_000 if arguments.quick else 10_000_000
    program = os.path.join(os.path.dirname(LOAD), "audit_bench")
    with work_dir() as directory:
        output = subprocess.run([program, directory, str(count)], check=True, text=True,
                                stdout=subprocess.PIPE, timeout=1800).stdout
    searches = collections.defaultdict(list)
    for line in output.splitlines():
        name, unit, value = line.split("\t")
        if name.startswith("search"):
            searches[name].append(float(value))
        else:
            progress(f"  {count} records: {name}: {value} {unit}")
    for name, values in searches.items():
        results.add_bar(name, values, count / 10_000_000, "s")
