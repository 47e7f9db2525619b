#!/usr/bin/env python3
"""Measures startup: seconds from process start to the first linearizable read.

A single server is started from empty state and again with existing data. Three servers are started
from empty state and timed until each responds. Reads are retried every few milliseconds, each on a
new TLS connection.
"""
from clusters import Etcd, Tutti
from common import Results, options, progress, run, work_dir


def measure(cluster, rounds):
    fresh, again = [], []
    for _ in range(rounds):
        fresh.append(cluster.start_fresh())
        cluster.kill_all()
        again.append(cluster.start())
        cluster.kill_all()
    progress(f"{cluster.kind} of {cluster.count}: {[round(s, 3) for s in fresh]}, restart "
             f"{[round(s, 3) for s in again]}")
    return fresh, again


def main():
    parser = options(__doc__)
    parser.add_argument("--rounds", type=int, default=15)
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.rounds = 3
    results = Results("start")
    for count, bar in ((1, 0.5), (3, 2.0)):
        with work_dir() as work, Tutti(work, arguments.base_port, count) as tutti, \
                Etcd(work, arguments.base_port + 300, count) as etcd:
            own, own_again = measure(tutti, arguments.rounds)
            peer, peer_again = measure(etcd, arguments.rounds)
        results.add(f"fresh start of {count}", own, peer, "s")
        results.add(f"restart of {count} after a kill", own_again, peer_again, "s")
        results.add_bar(f"fresh start of {count}", own, bar, "s")
    results.table()


if __name__ == "__main__":
    run(main)
