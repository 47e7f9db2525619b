/* This server's copy of the audit log: one directory with the segments of all chains
 * (audit/segment.h). The store passes it every record (store/audit.h), and a background thread
 * writes them. Until tt_audit_log_sync returns, the Raft log is what makes a record durable.
 * The replicated state says which records each chain must have: those from its start, the row
 * TT_AUDIT_START_PREFIX + the chain's name, to its head. Missing ones are fetched from peers.
 *
 * Ownership: borrows the store, which must not apply commands after the log is freed.
 * Thread: any that may block, unless noted. One thread at a time calls the maintenance functions.
 * Errors: the errno, with the path. A failed write is retried by the next call. */
#ifndef AUDIT_LOG_H
#define AUDIT_LOG_H

#include "audit/reader.h"

#define TT_AUDIT_START_PREFIX "t/audit-start/"

struct tt_audit_config {
    const char *dir; /* copied; created if missing */
    struct tt_store *store;
    uint64_t size_max; /* bytes of all segments */
    uint64_t retention_ms[TT_AUDIT_CHAIN_COUNT];
    /* Called on the store's writer if the disk fails and no more records fit in memory. Must exit
     * the process; the records are derived again after the restart. */
    void (*fatal)(void *ctx, const struct tt_err *err);
    void *ctx;
};
/* Opens the log and subscribes to the store's records. Call it before the store's writer starts. */
int tt_audit_log_new(const struct tt_audit_config *config, struct tt_audit_log **ret_log,
                     struct tt_err *err) TT_MUST_USE;
/* Writes the remaining records, ignoring errors, and frees the log. Accepts NULL. */
void tt_audit_log_free(struct tt_audit_log *log);
TT_DEFINE_AUTO(tt_audit_log)
/* Makes all records that the store has derived durable. The Raft log may then be compacted. Calls
 * config.fatal if fsync of a segment fails. */
int tt_audit_log_sync(struct tt_audit_log *log, struct tt_err *err) TT_MUST_USE;

/* ---- maintenance ---- */

/* Deletes the closed segments that lie entirely before their chain's start. Writes a chain's
 * buffered records, without fsync, if the oldest is at least a minute old at `now_ms` (Unix
 * time). */
int tt_audit_log_maintain(struct tt_audit_log *log, uint64_t now_ms,
                          struct tt_err *err) TT_MUST_USE;
/* Returns the transaction that moves the chains' starts past records that have expired or, except
 * in the users chain, exceed the size limit. It also starts or stops redirecting tenants to the
 * overflow chain, according to their share. Returns NULL if nothing is due. The leader proposes it.
 * `now_ms` is the Unix time; 0 expires nothing by age. */
struct tt_bytes *tt_audit_log_plan(struct tt_audit_log *log, uint64_t now_ms);
/* Returns the transaction that sets the start of each chain whose entry in `starts` is not 0, or
 * NULL if all are 0. */
struct tt_bytes *tt_audit_start_command(const uint64_t starts[TT_AUDIT_CHAIN_COUNT]);

/* Records that this server must have and lacks. */
struct tt_audit_gap {
    enum tt_audit_chain chain;
    uint64_t first;           /* position of the first one */
    struct tt_audit_head end; /* the chain's state after the last one */
};
/* Stores up to `capacity` gaps, each chain's newest first, and returns their number. */
size_t tt_audit_log_gaps(struct tt_audit_log *log, struct tt_audit_gap *ret_gaps, size_t capacity);
/* Initializes `ret_buf` with the segment that holds the record at `position`, for a peer. The
 * caller must call tt_buf_fini, even on failure. Returns TT_ENOTFOUND if this server lacks the
 * record. */
int tt_audit_log_export(struct tt_audit_log *log, enum tt_audit_chain chain, uint64_t position,
                        struct tt_buf *ret_buf, struct tt_err *err) TT_MUST_USE;
/* Stores the records of `gap` that `segment`, from an untrusted source, holds. They must include
 * the gap's last record and hash to gap->end; otherwise returns TT_ECORRUPT and stores nothing.
 * Older records of the gap may remain missing. Succeeds without storing if the log already has any
 * of the records. */
int tt_audit_log_import(struct tt_audit_log *log, const struct tt_audit_gap *gap,
                        struct tt_str segment, struct tt_err *err) TT_MUST_USE;
/* Imports as much of `gap` as possible, newest records first, from `dir`, a copy of another
 * server's log. Stops with TT_ECORRUPT at a segment that does not hash to the end of the remaining
 * gap, and returns TT_ENOTFOUND if no older segment is left. Keeps what it has imported. */
int tt_audit_log_import_dir(struct tt_audit_log *log, const struct tt_audit_gap *gap,
                            const char *dir, struct tt_err *err) TT_MUST_USE;

struct tt_audit_stats {
    uint64_t size[TT_AUDIT_CHAIN_COUNT]; /* bytes on disk */
    uint64_t missing_count;              /* records in gaps */
};
void tt_audit_log_stats(struct tt_audit_log *log, struct tt_audit_stats *ret_stats);

#endif
