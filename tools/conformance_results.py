#!/usr/bin/env python3
"""Selects Kubernetes' end-to-end tests and records their results, for ./dev conformance.

  select DIR REPORT [OPTIONS]   writes DIR/selected, from Ginkgo's REPORT of a dry run
  focus DIR                     prints a regular expression for the selected tests
  record DIR                    merges DIR/report.json into DIR/results.tsv and prints a summary

results.tsv has one line per test: state, attempts, seconds, name and the first line of the reason.
A run of the whole suite replaces the file, and a partial run updates its tests. The output of each
test that did not pass is in DIR/failures/.
"""
import argparse
import collections
import json
import os
import re
import shutil
import sys

Result = collections.namedtuple("Result", "state attempts seconds name reason")
NOT_FAILED = ("passed", "skipped")


def name_of(spec):
    return " ".join(filter(None, [*(spec["ContainerHierarchyTexts"] or []), spec["LeafNodeText"]]))


def read_tests(path):
    """Returns the tests of a Ginkgo report by name."""
    with open(path, encoding="utf-8") as handle:
        specs = [spec for suite in json.load(handle) for spec in suite["SpecReports"] or []]
    return {name_of(spec): spec for spec in specs if spec["LeafNodeType"] == "It"
            and (spec["NumAttempts"] > 0 or spec["State"] == "passed")}


def read_lines(path):
    if not os.path.exists(path):
        return []
    with open(path, encoding="utf-8") as handle:
        return handle.read().splitlines()


def write_lines(path, lines):
    with open(path, "w", encoding="utf-8") as handle:
        handle.writelines(f"{line}\n" for line in lines)


def read_results(directory):
    rows = (Result(*line.split("\t")) for line in read_lines(f"{directory}/results.tsv"))
    return {row.name: row for row in rows}


def select(arguments):
    suite = sorted(read_tests(arguments.report))
    names = [name for name in suite if re.search(arguments.focus, name)
             and not (arguments.skip and re.search(arguments.skip, name))]
    if arguments.failed:
        names = [row.name for row in read_results(arguments.dir).values()
                 if row.name in names and row.state not in NOT_FAILED]
    if not names:
        sys.exit("dev: no test is selected")
    write_lines(f"{arguments.dir}/suite", suite)
    write_lines(f"{arguments.dir}/selected", names)


def focus(arguments):
    names = (re.sub(r"[][(){}.*+?^$|\\]", r"\\\g<0>", name)
             for name in read_lines(f"{arguments.dir}/selected"))
    print(f"^Kubernetes e2e suite (?:{'|'.join(names)})$")


def failure_path(directory, name):
    return f"{directory}/failures/{re.sub(r'[^A-Za-z0-9]+', '-', name).strip('-')[:240]}.log"


def result_of(directory, name, spec, attempts):
    """Returns the row of a test, and saves its output if it failed."""
    if spec is None:
        return Result("not-run", attempts, 0, name, "")
    message = spec.get("Failure", {}).get("Message", "")
    if spec["State"] not in NOT_FAILED:
        write_lines(failure_path(directory, name),
                    [name, message, spec.get("CapturedGinkgoWriterOutput", "")])
    return Result(spec["State"], attempts + 1, round(spec["RunTime"] / 1e9), name,
                  " ".join(message.split())[:300])


def summarize(results):
    groups = collections.defaultdict(collections.Counter)
    for row in results:
        state = row.state if row.state in NOT_FAILED else "failed"
        for group in (row.name.split()[0].strip("[]"), "total"):
            groups[group][state] += 1
        if state == "failed":
            print(f"{row.state}: {row.name}")
    print(f"{'group':<24}{'passed':>8}{'failed':>8}{'skipped':>8}")
    for group, counts in sorted(groups.items()):
        print(f"{group:<24}{counts['passed']:>8}{counts['failed']:>8}{counts['skipped']:>8}")
    repeated = sum(row.state == "passed" and int(row.attempts) > 1 for row in results)
    if repeated:
        print(f"{repeated} of the passed tests were run more than once")


def record(arguments):
    directory = arguments.dir
    selected, results = read_lines(f"{directory}/selected"), read_results(directory)
    tests = read_tests(f"{directory}/report.json")
    if not tests:
        sys.exit(f"dev: the suite reported no test: see {directory}/ginkgo.log")
    if selected == read_lines(f"{directory}/suite"):
        results = {}
        shutil.rmtree(f"{directory}/failures", ignore_errors=True)
    os.makedirs(f"{directory}/failures", exist_ok=True)
    for name in selected:
        if os.path.exists(failure_path(directory, name)):
            os.remove(failure_path(directory, name))
        attempts = int(results[name].attempts) if name in results else 0
        results[name] = result_of(directory, name, tests.get(name), attempts)
    rows = [results[name] for name in sorted(results)]
    write_lines(f"{directory}/results.tsv", ("\t".join(map(str, row)) for row in rows))
    summarize(rows)
    print(f"results: {directory}/results.tsv")
    sys.exit(any(results[name].state not in NOT_FAILED for name in selected))


def main():
    commands = {"select": select, "focus": focus, "record": record}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=commands)
    parser.add_argument("dir")
    parser.add_argument("report", nargs="?")
    parser.add_argument("--focus", default="")
    parser.add_argument("--skip")
    parser.add_argument("--failed", action="store_true")
    arguments = parser.parse_args()
    commands[arguments.command](arguments)


if __name__ == "__main__":
    main()
