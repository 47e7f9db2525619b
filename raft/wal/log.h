/* The Raft log on disk: a segmented, append-only write-ahead log (WAL) of entries, hard state (term
 * and vote), truncations and snapshots. The engine has no thread or clock; the production log
 * thread (log_thread.h) and the simulator make the same calls.
 *   stage (encode, no I/O) → write → sync → everything staged is durable
 * The log only grows: truncations and snapshots are records in it. Recovery distinguishes a torn
 * write (a zero tail) from corruption and never drops anything that may have been acknowledged. See
 * log_format.h for the format and log_scan.c for the recovery rules. The prefix is tt_wal because
 * tt_log is the diagnostic logger.
 *
 * Ownership: the log owns its files and memory; entries are borrowed for the duration of a call.
 * Thread: one at a time, except tt_wal_prepare_run, tt_wal_removal_run and tt_wal_read, which
 * access only files.
 * Errors: after a failed write or sync, staging, writing, syncing and planning fail with TT_EIO,
 * and the member must stop (rule 10). For TT_ECORRUPT, see tt_wal_open. */
#ifndef RAFT_WAL_LOG_H
#define RAFT_WAL_LOG_H

#include "base/buf.h"
#include "base/mem.h"
#include "raft/storage/disk.h"

enum {
    TT_WAL_ENTRY_SIZE_MAX = 3 << 20, /* payload of one entry */
    TT_WAL_BATCH_SIZE_MAX = 4 << 20, /* payload and record headers of one write */
    TT_WAL_SEGMENT_SIZE_DEFAULT = 32 << 20,
    TT_WAL_SEGMENT_SIZE_MIN = 64 << 10,
    TT_WAL_SEGMENT_SIZE_MAX = 1 << 30,
    TT_WAL_SNAPSHOT_HANDLE_SIZE_MAX = 128, /* opaque bytes that identify a snapshot file */
    TT_WAL_REASON_SIZE = 160,
};

struct tt_wal_entry {
    uint64_t index;           /* contiguous, starting at 1 */
    uint64_t term;            /* never 0; never decreases */
    uint8_t type;             /* enum raft_entry_type */
    struct tt_bytes *payload; /* NULL = empty */
};

/* A snapshot that replaces the entries up to `index`. */
struct tt_wal_snapshot {
    uint64_t index;                                  /* last included index; 0 = no snapshot */
    uint64_t term;                                   /* last included term */
    uint32_t handle_size;                            /* bytes used in `handle` */
    uint8_t handle[TT_WAL_SNAPSHOT_HANDLE_SIZE_MAX]; /* the caller's, e.g. hash and size */
};

struct tt_wal_config {
    const struct tt_disk *disk; /* borrowed */
    const char *dir;            /* the log's own directory; must exist; copied */
    uint64_t segment_size;      /* bytes, a multiple of 4096; 0 = default; fixed at bootstrap */
    uint64_t log_id;            /* 0 = random; fixed at bootstrap */
};

enum tt_wal_verdict {
    TT_WAL_CLEAN,     /* every written batch is present */
    TT_WAL_TORN_TAIL, /* an incomplete, unacknowledged batch was dropped */
    TT_WAL_CORRUPT,   /* must never vote again; quarantine it (datadir.h) */
};

/* The result of recovery. tt_wal_open syncs the recovered state before it returns. */
struct tt_wal_recovered {
    enum tt_wal_verdict verdict;     /* the other members are valid unless TT_WAL_CORRUPT */
    char reason[TT_WAL_REASON_SIZE]; /* "" if clean */
    uint64_t segment;                /* segment that `reason` refers to */
    uint64_t offset;                 /* byte offset in that segment */
    uint64_t term;                   /* from the newest hard state */
    uint64_t voted_for;              /* in `term`; 0 = no vote */
    struct tt_wal_snapshot snapshot; /* the newest; index 0 = none */
    uint64_t first_index;            /* first retained entry; last_index + 1 if there are none */
    uint64_t last_index;             /* snapshot.index if there are no entries */
};

struct tt_wal;
/* Creates and syncs a log with the given initial entries in config->dir. This is not atomic, so
 * call it inside the temporary directory of datadir.h. */
int tt_wal_bootstrap(const struct tt_wal_config *config, const struct tt_wal_entry *entries,
                     size_t count, struct tt_err *err) TT_MUST_USE;
/* Opens the log and verifies all of it. On success it has also erased a torn last write, persisted
 * the watermark (the position that the next recovery must reach) and removed temporary files and
 * obsolete segments. *ret_log is set only on success. *ret is valid if the result is 0 or
 * TT_ECORRUPT, for which it holds TT_WAL_CORRUPT and a reason. */
int tt_wal_open(const struct tt_wal_config *config, struct tt_wal **ret_log,
                struct tt_wal_recovered *ret, struct tt_err *err) TT_MUST_USE;
/* Frees the log without syncing it, as in a crash. Accepts NULL. */
void tt_wal_free(struct tt_wal *log);
TT_DEFINE_AUTO(tt_wal)
/* Shuts the log down cleanly: writes and syncs the staged batch and persists the end of the log as
 * the position that recovery must reach (the watermark). If a batch is staged, the previous one
 * must be synced. The caller still calls tt_wal_free. */
int tt_wal_stop(struct tt_wal *log, struct tt_err *err) TT_MUST_USE;

/* Adds a log entry to the batch that tt_wal_write writes next. Like all tt_wal_stage_* functions,
 * it keeps the call order, and returns TT_ETOOLARGE if the batch is full (write, sync and retry) or
 * TT_EBADREQUEST if the record can never be added (out of order, or larger than
 * TT_WAL_ENTRY_SIZE_MAX or a segment). */
int tt_wal_stage_entry(struct tt_wal *log, const struct tt_wal_entry *entry,
                       struct tt_err *err) TT_MUST_USE;
int tt_wal_stage_hard_state(struct tt_wal *log, uint64_t term, uint64_t voted_for,
                            struct tt_err *err) TT_MUST_USE;
/* Adds a record to the next write batch that removes all entries from `from_index` onwards. Returns
 * TT_EBADREQUEST unless that is a retained entry after the newest snapshot. */
int tt_wal_stage_truncate(struct tt_wal *log, uint64_t from_index, struct tt_err *err) TT_MUST_USE;
/* Adds a record of a local snapshot, whose file is already durable, to the next write batch.
 * Entries below `keep_from` immediately become unreadable. Returns TT_EBADREQUEST if
 * snapshot->index is 0, below the previous snapshot's or above the last entry's, or unless
 * `keep_from` is between 1 and snapshot->index + 1. */
int tt_wal_stage_snapshot(struct tt_wal *log, const struct tt_wal_snapshot *snapshot,
                          uint64_t keep_from, struct tt_err *err) TT_MUST_USE;
/* Adds a record of a leader's snapshot, whose file is already durable, to the next write batch. All
 * entries are dropped, and the log continues at snapshot->index + 1. Fails like tt_wal_stage_entry,
 * and with TT_EBADREQUEST if snapshot->index is 0 or below the previous snapshot's. */
int tt_wal_stage_install(struct tt_wal *log, const struct tt_wal_snapshot *snapshot,
                         struct tt_err *err) TT_MUST_USE;
/* Writes the staged batch with one call, or does nothing if it is empty. Rolls over to the next
 * segment if the batch does not fit. Call tt_wal_sync before writing another batch. */
int tt_wal_write(struct tt_wal *log, struct tt_err *err) TT_MUST_USE;
/* Makes the batch that tt_wal_write wrote durable, blocking on the disk. Does not write staged
 * records, and does nothing if no batch is unsynced. */
int tt_wal_sync(struct tt_wal *log, struct tt_err *err) TT_MUST_USE;

/* Reports whether tt_wal_watermark has work to do: persisting a new position that recovery must
 * reach, or removing an obsolete segment file. */
bool tt_wal_watermark_due(const struct tt_wal *log);
/* Persists the watermark, the synced log position that recovery must reach to rule out data loss,
 * if it has moved. Then removes at most one segment that a durable snapshot has made obsolete. Call
 * it within 100 ms of a sync; acknowledgements need not wait for it. */
int tt_wal_watermark(struct tt_wal *log, struct tt_err *err) TT_MUST_USE;

/* tt_wal_mark and the removal job are the two halves of tt_wal_watermark, for callers that must not
 * block: a removal is slow if the file system discards blocks synchronously. When
 * tt_wal_removal_want returns true, run the job on any thread. The caller must treat a failure as
 * fatal. */
struct tt_wal_removal {
    const struct tt_disk *disk; /* borrowed from the log */
    char *path;                 /* owned: tt_wal_removal_run frees it */
};
/* Persists the synced log position that recovery must reach (the watermark) if it has moved,
 * without removing segments. */
int tt_wal_mark(struct tt_wal *log, struct tt_err *err) TT_MUST_USE;
/* Returns true if an obsolete segment file should be deleted, and fills *ret_job for
 * tt_wal_removal_run. Yields each segment once. */
bool tt_wal_removal_want(struct tt_wal *log, struct tt_wal_removal *ret_job);
int tt_wal_removal_run(struct tt_wal_removal *job, struct tt_err *err) TT_MUST_USE;

/* Segments are preallocated (zero-filled) so that a rollover does not stall. When
 * tt_wal_prepare_want returns true, run the job on any thread and pass it to tt_wal_prepare_done.
 * Otherwise tt_wal_write creates the segment itself. */
struct tt_pace;
struct tt_wal_prepare {
    const struct tt_disk *disk; /* borrowed from the log */
    char *dir;                  /* owned: tt_wal_prepare_done frees it */
    uint64_t number;            /* segment number */
    uint64_t size;              /* bytes */
    struct tt_pace *pace;       /* borrowed; NULL (the initial value): no pacing */
};
/* Returns true if a segment file should be preallocated, and fills *ret_job for tt_wal_prepare_run.
 * Yields no further job until tt_wal_prepare_done, and the same segment again if the job failed.
 * The log keeps two spare segments, or one while the disk is low on space. */
bool tt_wal_prepare_want(struct tt_wal *log, struct tt_wal_prepare *ret_job);
int tt_wal_prepare_run(const struct tt_wal_prepare *job, struct tt_err *err) TT_MUST_USE;
void tt_wal_prepare_done(struct tt_wal *log, struct tt_wal_prepare *job, int result);
/* Returns the percentage of disk time (1 to 100) that preallocation may use. It rises linearly from
 * 1 to 100 as the current segment goes from a quarter to half full, or from half to three quarters
 * full if a spare segment is ready. */
unsigned tt_wal_prepare_share(const struct tt_wal *log);
/* Reports whether the staged batch needs a segment that is still being preallocated. If so, the
 * caller must wait for the job and call tt_wal_prepare_done before tt_wal_write. */
bool tt_wal_prepare_needed(const struct tt_wal *log);

/* Reads entries back, for apply after a restart and for lagging followers. tt_wal_plan is cheap and
 * runs on the log's thread; tt_wal_read does the I/O on any thread. */
enum { TT_WAL_READ_COUNT_MAX = 256 };
struct tt_wal_plan {
    const struct tt_disk *disk;               /* borrowed from the log */
    char *dir;                                /* owned */
    uint64_t log_id;                          /* random log ID; seeds the checksums */
    uint64_t segment_size;                    /* bytes */
    uint64_t first_index;                     /* index of the entry at position[0] */
    size_t count;                             /* entries, at most TT_WAL_READ_COUNT_MAX */
    uint64_t position[TT_WAL_READ_COUNT_MAX]; /* byte address of each entry's record */
};
/* Locates synced entries on disk for a later tt_wal_read: from `first_index`, as many as fit in
 * `size_max` payload bytes, at least one and at most TT_WAL_READ_COUNT_MAX. On success, release
 * *ret_plan with tt_wal_plan_fini. Returns TT_ENOTFOUND if `first_index` is compacted or not synced
 * yet. */
int tt_wal_plan(struct tt_wal *log, uint64_t first_index, uint64_t size_max,
                struct tt_wal_plan *ret_plan, struct tt_err *err) TT_MUST_USE;
void tt_wal_plan_fini(struct tt_wal_plan *plan);
/* Reads the plan->count planned entries into `entries`, each with a payload reference that the
 * caller releases (NULL if empty). On failure there is nothing to release. Returns TT_ENOTFOUND if
 * the segment has since been removed, and TT_ECORRUPT if the data differs from what was written. */
int tt_wal_read(const struct tt_wal_plan *plan, struct tt_wal_entry *entries,
                struct tt_err *err) TT_MUST_USE;

/* Returns the Raft term of the newest hard state, even if that is only staged. tt_wal_voted_for,
 * tt_wal_first_index and tt_wal_last_index also include staged records. */
uint64_t tt_wal_term(const struct tt_wal *log);
uint64_t tt_wal_voted_for(const struct tt_wal *log);
uint64_t tt_wal_first_index(const struct tt_wal *log);
uint64_t tt_wal_last_index(const struct tt_wal *log);
/* Stores the term and type of entry `index`, which may be only staged, in *ret_term and *ret_type,
 * without I/O. Returns false if the entry is compacted or beyond the end of the log. */
bool tt_wal_entry_info(const struct tt_wal *log, uint64_t index, uint64_t *ret_term,
                       uint8_t *ret_type);
/* Returns the bytes written since the last snapshot, which determine when the next one is due. */
uint64_t tt_wal_bytes_since_snapshot(const struct tt_wal *log);
/* Returns the total size of the segment files in bytes, including preallocated ones but not those
 * still being preallocated or already handed out for removal. */
uint64_t tt_wal_disk_bytes(const struct tt_wal *log);

#endif
