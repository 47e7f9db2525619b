"""Measures the cost of the audit log to write throughput. The target is 5 %.

The "peer" is the same build at feature level 2, which has no audit log: it neither describes
requests nor derives, hashes or stores records. Rounds alternate, each on an empty cluster.
"""
from clusters import Tutti, wait_until
from common import load, progress, work_dir


def throughput(cluster, commands, level, mode, seconds):
    cluster.commands = {name: [*command, "--initial-feature-level", str(level)]
                        for name, command in commands.items()}
    cluster.start_fresh()
    leader = cluster.leader()
    wait_until(lambda: cluster.status(leader)["featureLevel"] == level, 30, "the feature level")
    report = load(cluster, mode, list(cluster.endpoints.values()), outstanding=128, connections=3,
                  size=256, objects=2000, warmup=1, seconds=seconds)
    return report["operations"] / seconds


def measure(arguments, results):
    rounds, seconds = (1, 1) if arguments.quick else (7, 4)
    with work_dir() as directory, Tutti(directory, arguments.base_port) as cluster:
        commands = dict(cluster.commands)
        for mode in ("k8s-create", "k8s-update"):
            rates = {2: [], 3: []}
            for number in range(rounds):
                for level in sorted(rates, reverse=number % 2 == 1):
                    rates[level].append(throughput(cluster, commands, level, mode, seconds))
                    progress(f"{mode}, level {level}: {rates[level][-1]:.0f}/s")
            results.add(f"audited {mode}", rates[3], rates[2], "ops/s", 256, 128)
