"""Tracks the state of a tutti server's snapshots and log by reading its data directory.

A snapshot file is written under a temporary name, synced, and renamed to snapshot-INDEX-TERM. All
but the newest two snapshots are deleted, and the server responds to the request. Then the log
records the snapshot, the log's watermark names the first segment that is still needed, and earlier
segments are removed, one per watermark.

The record is queued for the log thread before the response is sent. That thread repeatedly writes
everything queued and then a watermark, and one watermark may already be in progress. The second
watermark after the response therefore reflects the snapshot, and the log is truncated once the
oldest segment in the directory is the one that this watermark names. Watermarks are written only
when the log grows, so a client must be writing.
"""
import concurrent.futures
import os
import re
import struct
import time

from clusters import BenchError, wait_until

LIMIT_S = 180
POLL_S = 0.05
SETTLED_WATERMARKS = 2
SNAPSHOT_NAME = re.compile("snapshot-([0-9a-f]{16})-[0-9a-f]{16}")
SEGMENT_NAME = re.compile("segment-([0-9a-f]{16})")
# Matches raft/wal/log_format.h and log_watermark_encode: two slots; the higher generation wins.
WATERMARK_STRIDE = 4096
WATERMARK_FIELDS = struct.Struct("<40xQQQ")  # generation, first segment needed, end
SECTOR = 512
# Matches raft/node/node_snapshot.c: the log size, in bytes, that triggers a snapshot.
DUE_MIN = 256 << 20
DUE_FILE_DIVISOR = 2


class DataDir:
    def __init__(self, path):
        self.snapshots = os.path.join(path, "member", "snapshots")
        self.log = os.path.join(path, "member", "log")

    def newest(self):
        """Returns the index and file size of the newest snapshot, or zeros if there is none."""
        found = [(int(match[1], 16), match[0]) for match in
                 map(SNAPSHOT_NAME.fullmatch, os.listdir(self.snapshots)) if match]
        if not found:
            return 0, 0
        index, name = max(found)
        return index, os.path.getsize(os.path.join(self.snapshots, name))

    def is_in_progress(self):
        return any(name.endswith(".tmp") for name in os.listdir(self.snapshots))

    def watermark(self):
        """Returns the watermark's generation, the first segment needed, and the log end in bytes.
        """
        with open(os.path.join(self.log, "watermark"), "rb") as handle:
            slots = handle.read()
        generation, first, end = max(WATERMARK_FIELDS.unpack_from(slots, at)
                                     for at in (0, WATERMARK_STRIDE))
        return generation, first, end * SECTOR

    def oldest_segment(self):
        return min(int(match[1], 16) for match in
                   map(SEGMENT_NAME.fullmatch, os.listdir(self.log)) if match)


class Snapshots:
    """Takes snapshots on all servers concurrently and tracks when the next one is due."""

    def __init__(self, cluster, limit_s=LIMIT_S):
        self.cluster = cluster
        self.limit_s = limit_s
        self.dirs = {name: DataDir(cluster.data_dirs[name]) for name in cluster.names()}
        self.taken = {}  # name -> (newest snapshot index, log end at that time)

    def in_parallel(self, step):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return list(pool.map(step, self.dirs))

    def request_all(self):
        """Requests a snapshot on every server and returns the elapsed seconds. If no client is
        writing, no snapshot is due or in progress afterwards.
        """
        begin = time.monotonic()

        def request_snapshot(name):
            wait_until(lambda: self.request_snapshot(name, self.limit_s).startswith("200"),
                       self.limit_s,
                       f"a snapshot of {name}", pause=POLL_S)
        self.in_parallel(request_snapshot)
        return time.monotonic() - begin

    def settle_all(self):
        """Waits until every log is truncated to the newest snapshot. Requires ongoing writes."""
        end = time.monotonic() + self.limit_s
        self.in_parallel(lambda name: self.settle(name, end))

    def take_all(self):
        """Takes a snapshot on every server. Returns the seconds until every new file exists (the
        third-newest is deleted by then) and until every log is truncated. Requires ongoing writes.
        """
        begin = time.monotonic()
        steps = self.in_parallel(lambda name: self.take(name, begin))
        return max(file - begin for file, _ in steps), max(log - begin for _, log in steps)

    def take(self, name, begin):
        """Takes a snapshot on one server. Returns the monotonic times at which the file was durable
        and the log was truncated.
        """
        directory = self.dirs[name]
        before = directory.newest()[0]
        response = "no answer"
        while directory.newest()[0] == before:
            left = begin + self.limit_s - time.monotonic()
            if left <= 0:
                raise self.error(name, f"no new snapshot file ({response})")
            response = self.request_snapshot(name, left)
        durable = time.monotonic()
        self.settle(name, begin + self.limit_s)
        return durable, time.monotonic()

    def request_snapshot(self, name, seconds):
        """Requests a snapshot. The server responds when the file is durable."""
        try:
            status, body = self.cluster.request(
                name, "POST", "/tutti/v1/cluster/snapshot", b"{}", timeout=seconds)
        except TimeoutError:
            return "no answer"
        if status != 200:
            time.sleep(POLL_S)  # another snapshot failed or was requested; the caller retries
        return f"{status} {body.decode(errors='replace')}"

    def settle(self, name, end):
        directory = self.dirs[name]
        generation, _, log_end = directory.watermark()
        from_generation = generation + SETTLED_WATERMARKS
        self.taken[name] = directory.newest()[0], log_end

        def truncated():
            generation, first, _ = directory.watermark()
            return generation >= from_generation and directory.oldest_segment() >= first
        try:
            wait_until(truncated, max(0.0, end - time.monotonic()), "the log", pause=POLL_S)
        except BenchError:
            generation, first, _ = directory.watermark()
            raise self.error(
                name,
                f"the log still has segment {directory.oldest_segment()} but needs only those "
                f"from {first} (watermark {generation} of {from_generation})") from None

    def error(self, name, why):
        return BenchError(f"the snapshot of {name} is not done after {self.limit_s:.0f} s: {why}")

    def due_fraction(self):
        """Returns the largest log growth on any server as a fraction of the snapshot threshold."""
        parts = []
        for name, directory in self.dirs.items():
            due = max(DUE_MIN, directory.newest()[1] // DUE_FILE_DIVISOR)
            parts.append((directory.watermark()[2] - self.taken[name][1]) / due)
        return max(parts)

    def none_started(self):
        """Reports whether no snapshot has started since the last one settled."""
        return not any(directory.is_in_progress() or directory.newest()[0] != self.taken[name][0]
                       for name, directory in self.dirs.items())
