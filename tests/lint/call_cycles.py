#!/usr/bin/env python3
"""Checks that the source files within each of FOLDERS do not depend on each other in a cycle.

A file depends on another if its object file references a symbol that the other one defines.

Usage: call_cycles.py BUILD_DIR [--layers]. Exits with 1 if there is a cycle and with 2 if an
object file is missing. --layers also prints the files of each folder, lowest layer first.
"""
import argparse
import graphlib
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = ("api/admission", "api/serve")


def object_files(build, folder):
    """Maps each source to its object file. Starting from the sources ignores stale objects."""
    objects = build / "CMakeFiles" / f"tt_{folder.replace('/', '_')}.dir" / folder
    sources = (path.relative_to(ROOT / folder) for path in sorted((ROOT / folder).rglob("*.c")))
    return {str(source): objects / f"{source}.o" for source in sources}


def dependencies(objects):
    """Returns {source: {other source: [symbols used from it]}}."""
    definitions, references = {}, []
    for source, path in objects.items():
        for line in subprocess.check_output(["nm", "-g", "-P", path], text=True).splitlines():
            symbol, kind = line.split()[:2]
            if kind == "U":
                references.append((source, symbol))
            else:
                definitions[symbol] = source
    graph = {source: {} for source in objects}
    for source, symbol in references:
        if symbol in definitions:
            graph[source].setdefault(definitions[symbol], []).append(symbol)
    return graph


def check(folder, graph, prints_layers):
    """Returns False, after printing one cycle, if the graph has any."""
    sorter = graphlib.TopologicalSorter(graph)
    try:
        sorter.prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1][::-1]
        print(f"{folder}: call cycle:")
        for caller, callee in zip(cycle, cycle[1:]):
            print(f"  {caller} -> {callee}: {', '.join(graph[caller][callee])}")
        return False
    while prints_layers and sorter.is_active():
        layer = sorter.get_ready()
        print(f"{folder}: {' '.join(sorted(layer))}")
        sorter.done(*layer)
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=pathlib.Path, help="a CMake build directory")
    parser.add_argument("--layers", action="store_true", help="print the layers of each folder")
    args = parser.parse_args()
    status = 0
    for folder in FOLDERS:
        objects = object_files(args.build, folder)
        missing = [path for path in objects.values() if not path.exists()]
        if missing:
            print(f"{missing[0]} does not exist: build {args.build} first", file=sys.stderr)
            return 2
        if not check(folder, dependencies(objects), args.layers):
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
