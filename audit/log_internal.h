/* The state of struct tt_audit_log, shared by the files of this folder.
 *
 * Ownership: the log owns everything; a view is a copy.
 * Thread: as noted per member. `lock` is taken before `pending_lock`.
 * Errors: as in log.h. */
#ifndef AUDIT_LOG_INTERNAL_H
#define AUDIT_LOG_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "audit/log.h"
#include "audit/segment.h"
#include "base/map.h"
#include "base/work.h"

struct audit_segment {
    struct audit_span span;
    uint64_t size;   /* bytes */
    bool is_open;    /* blocks are still appended; it has no footer */
    bool is_counted; /* included in tt_audit_log.usage */
};
struct audit_chain {
    struct audit_segment *segments; /* by position; only the last can be open */
    size_t count;
    int fd;                    /* of the open segment, or -1 */
    struct audit_builder tail; /* the records after the last segment */
};

struct tt_audit_log {
    struct tt_audit_config config; /* owns `dir` */
    struct tt_audit_sink sink;
    struct tt_pool *pool; /* one thread, which runs `work` */
    struct tt_work work;
    atomic_bool is_verifying;
    struct tt_map *usage; /* maintenance only: tenant to its bytes (uint64_t) */

    pthread_mutex_t pending_lock; /* never held during I/O; guards the next two */
    struct tt_buf pending;        /* records from the store */
    bool is_scheduled;            /* `work` is queued */

    pthread_mutex_t lock; /* guards the rest */
    struct tt_buf batch;  /* taken from `pending` */
    size_t batch_offset;  /* the records before it are in the chains */
    struct audit_chain chains[TT_AUDIT_CHAIN_COUNT];
    struct audit_codec *codec;
    struct tt_buf out; /* the block being written */
};

/* One chain at one moment. The records in memory appear as a last segment, whose bytes are
 * `tail`. */
struct audit_chain_view {
    enum tt_audit_chain chain;
    struct audit_segment *segments;
    size_t count;
    struct tt_buf tail;        /* empty: the last segment is a file, or was not requested */
    uint64_t start;            /* from the replicated state */
    struct tt_audit_head head; /* from the replicated state; the segments may extend beyond it */
};
struct audit_view {
    const char *dir;
    struct audit_chain_view chains[TT_AUDIT_CHAIN_COUNT];
    uint64_t last_id; /* the records up to this one are in the segments, unless they are in a gap */
};
/* Moves the pending records to the chains, which may write to disk, and copies the log's state.
 * Records that cannot be written appear as a gap. Omits the bytes of a tail that has no record
 * after `after_id`. Takes log->lock. Release the view with audit_view_fini. */
void audit_view_init(struct tt_audit_log *log, uint64_t after_id, struct audit_view *ret_view);
void audit_view_fini(struct audit_view *view);
/* Replaces the contents of `buf` with the unverified bytes of chain->segments[i]. Of an open
 * segment, reads only what the view includes. Returns TT_ENOTFOUND if the file is missing, for
 * example because it expired after the view was taken. */
int audit_view_read(const struct audit_view *view, const struct audit_chain_view *chain, size_t i,
                    struct tt_buf *buf, struct tt_err *err) TT_MUST_USE;
/* Stores up to `capacity` gaps, each chain's newest first. Returns the number stored, and the total
 * number of missing records in *ret_missing_count. */
size_t audit_view_gaps(const struct audit_view *view, struct tt_audit_gap *ret_gaps,
                       size_t capacity, uint64_t *ret_missing_count);
uint64_t audit_start(const struct tt_version *version, enum tt_audit_chain chain);

/* Returns the path of the segment that begins at `first`, which the caller frees. */
char *audit_path(const char *dir, enum tt_audit_chain chain, uint64_t first);
/* Lists the first positions of a chain's segment files in ascending order. The caller frees
 * *ret_firsts with tt_free. */
int audit_list(const char *dir, enum tt_audit_chain chain, uint64_t **ret_firsts, size_t *ret_count,
               struct tt_err *err) TT_MUST_USE;
/* Replaces the contents of `buf` with the file's first `size_max` bytes. */
int audit_read(const char *path, size_t size_max, struct tt_buf *buf,
               struct tt_err *err) TT_MUST_USE;
/* Fills `chain` from the directory, and closes the segment that a crash left open. Renames a
 * segment that is incomplete or has the wrong name to NAME.damaged, and skips it. */
int audit_chain_load(const char *dir, enum tt_audit_chain id, struct audit_chain *chain,
                     struct tt_err *err) TT_MUST_USE;
void audit_chain_insert(struct audit_chain *chain, const struct audit_segment *segment);

/* Moves the records received from the store to their chains' tails, and writes a tail to disk when
 * it is full or a gap follows it. Skips records that the chain already has. After an error, the
 * next call continues with the remaining records. The caller holds log->lock. */
int audit_drain(struct tt_audit_log *log, struct tt_err *err) TT_MUST_USE;
/* Writes the chain's buffered records, if any, as one block, without fsync. First closes the open
 * segment, with fsync, if it is full or would span more than a day. The caller holds log->lock. */
int audit_flush(struct tt_audit_log *log, enum tt_audit_chain id, struct tt_err *err) TT_MUST_USE;
/* Writes the chain's buffered records, and closes its open segment with a footer and fsync. Calls
 * config.fatal if fsync fails. The caller holds log->lock. */
int audit_seal(struct tt_audit_log *log, enum tt_audit_chain id, struct tt_err *err) TT_MUST_USE;

#endif
