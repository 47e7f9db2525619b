/* The interface between the Raft node and its log: FIFO requests, with completions on the node's
 * thread. Production implements it with a thread and group commit (log_thread.h), and the simulator
 * with a virtual disk. Both execute requests through tt_wal_req_stage.
 * Every request carries its sender's epoch (rule 2: incremented on truncation and install), so that
 * completions from an older epoch can be recognised. Requests complete in submission order, except
 * READ, which sees what was durable when it was processed.
 *
 * Ownership: the submitter owns a request and everything that it points to, and keeps them in place
 * until `done`.
 * Thread: submit and `done` on the node's (core) thread.
 * Errors: in req->result. A failed write or sync fails that request and all later ones, and the
 * member must stop (rule 10). */
#ifndef RAFT_WAL_LOG_QUEUE_H
#define RAFT_WAL_LOG_QUEUE_H

#include "base/queue.h"
#include "raft/wal/log.h"

enum tt_wal_op {
    TT_WAL_OP_APPEND,     /* entries, count; first truncates at truncate_from if it is not 0 */
    TT_WAL_OP_HARD_STATE, /* term, voted_for */
    TT_WAL_OP_TRUNCATE,   /* truncate_from */
    TT_WAL_OP_SNAPSHOT,   /* snapshot, keep_from: a local snapshot file is durable */
    TT_WAL_OP_INSTALL,    /* snapshot: a leader's snapshot file is durable; drop all entries */
    TT_WAL_OP_READ,       /* first_index, size_max → read_entries, read_count */
    TT_WAL_OP_STOP,       /* clean shutdown; must be the last request */
};

struct tt_wal_req {
    struct tt_msg msg;                      /* used by the queue while the request is in flight */
    enum tt_wal_op op;                      /* selects the members below that are read */
    uint64_t epoch;                         /* returned unchanged */
    const struct tt_wal_entry *entries;     /* APPEND: borrowed until done */
    size_t count;                           /* APPEND */
    uint64_t truncate_from;                 /* APPEND (0 = none), TRUNCATE */
    uint64_t term;                          /* HARD_STATE */
    uint64_t voted_for;                     /* HARD_STATE; 0 = no vote */
    const struct tt_wal_snapshot *snapshot; /* SNAPSHOT, INSTALL: borrowed until done */
    uint64_t keep_from;                     /* SNAPSHOT */
    uint64_t first_index;                   /* READ */
    uint64_t size_max;                      /* READ: payload bytes; at least one entry is read */
    /* READ: output array of TT_WAL_READ_COUNT_MAX; the submitter owns the payload references. */
    struct tt_wal_entry *read_entries;
    size_t read_count; /* READ: entries filled */
    size_t progress;   /* internal: APPEND entries already staged */
    void *queue;       /* internal: the queue */
    bool truncated;    /* internal: the APPEND's truncation is staged */
    int result;        /* 0 or a TT_E* code; READ: TT_ENOTFOUND = a snapshot is needed */
    uint64_t bytes_since_snapshot; /* result: triggers snapshots */
    uint64_t sync_count;           /* result: batches made durable so far (metrics) */
    uint64_t sync_ns;              /* result: duration of the newest write and sync */
    struct tt_err *err;            /* receives the details of a failure; may be NULL */
    /* called once, on the core thread; returns the request to the submitter */
    void (*done)(struct tt_wal_req *req);
    void *owner; /* for the submitter's use */
};

struct tt_wal_queue {
    /* Holds the request until req->done, which is never called from within submit. Never rejects a
     * request; the submitter limits how many are in flight. */
    void (*submit)(void *ctx, struct tt_wal_req *req);
    void *ctx; /* passed to submit */
};

/* Adds the records of a write request to the log's next batch; req->progress and req->truncated
 * must start at zero. Returns true if all were added (the request completes when the batch is
 * written and synced) or it failed with req->result. Returns false if the batch is full: write,
 * sync and call again with the same request. Do not pass READ (tt_wal_req_read) or STOP
 * (tt_wal_stop). */
bool tt_wal_req_stage(struct tt_wal *log, struct tt_wal_req *req);
/* Reads synced entries from req->first_index into req->read_entries: as many as fit in
 * req->size_max, at least one and at most TT_WAL_READ_COUNT_MAX. Sets req->read_count and
 * req->result (TT_ENOTFOUND if the first entry is compacted or not synced), without calling
 * req->done. Blocks on the disk, and must run on the thread that owns `log`. */
void tt_wal_req_read(struct tt_wal *log, struct tt_wal_req *req);

#endif
