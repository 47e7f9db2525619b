/* The engine's state. Private to raft/wal.
 *
 * Ownership: as in log.h.
 * Thread: as in log.h.
 * Errors: as in log.h. */
#ifndef RAFT_WAL_LOG_INTERNAL_H
#define RAFT_WAL_LOG_INTERNAL_H

#include "raft/wal/log_model.h"

/* Two, so that one full segment is in reserve while the next is being filled. */
enum { LOG_SEGMENTS_AHEAD = 2 };

struct tt_wal {
    const struct tt_disk *disk;   /* borrowed */
    char *dir;                    /* owned */
    uint64_t log_id;              /* random log ID; seeds the checksums */
    uint64_t sectors_per_segment; /* identical for all segments */
    bool dead;                    /* a write or sync failed: the state is unknown */

    struct log_model model;   /* including staged records */
    struct log_state written; /* as of the last written batch; the base of a new segment */

    struct tt_disk_file *file; /* current segment; owned */
    uint64_t segment;          /* current segment number; 0 before the first */
    uint64_t position;         /* virtual sector of the next batch */
    uint64_t chain;            /* chain value after the last written batch */
    uint64_t batch;            /* number of the next batch */
    bool unsynced;             /* a batch was written and not synced */

    uint8_t *stage;          /* sectors of the batch being staged; owned */
    size_t stage_capacity;   /* bytes */
    size_t stage_size;       /* payload bytes staged; 0 = nothing */
    size_t stage_size_max;   /* payload capacity of a batch */
    uint32_t stage_records;  /* records staged */
    bool stage_has_snapshot; /* a staged record is a snapshot */

    uint64_t prepared;              /* highest preallocated segment on disk */
    bool prepare_pending;           /* a job for prepared + 1 is in flight */
    uint64_t oldest;                /* lowest segment that may exist */
    uint64_t needed;                /* lowest segment that the synced log needs */
    struct tt_disk_file *mark_file; /* owned */
    struct log_watermark mark;      /* as last written */
    struct log_watermark synced;    /* end, chain and batch as of the last sync */
};

/* Returns the size of a segment in bytes. */
uint64_t log_segment_size(const struct tt_wal *wal);
/* Allocates the in-memory state of an empty write-ahead log, positioned before its first segment.
 * `mark` supplies the log ID and the segment size. */
struct tt_wal *log_new(const struct tt_wal_config *config, const struct log_watermark *mark);
/* Rolls over to the next segment: preallocates it if needed, then writes and syncs its header. The
 * previous batch must be synced, and no job may still be preallocating that segment. A failure
 * marks the log as failed. */
int log_roll(struct tt_wal *wal, struct tt_err *err) TT_MUST_USE;
int log_segment_open(struct tt_wal *wal, uint64_t number, struct tt_err *err) TT_MUST_USE;
/* Marks the log as failed, so that later operations return TT_EIO. Adds the operation `what` to
 * `err` and returns the error code `r`, which must not be 0. */
int log_dead(struct tt_wal *wal, int r, struct tt_err *err, const char *what) TT_MUST_USE;
/* Records in memory that everything written so far is durable; the caller must have synced it.
 * Unless a batch is staged, also updates wal->needed, the oldest segment that must be kept. */
void log_synced(struct tt_wal *wal);
int log_mark_write(struct tt_wal *wal, struct tt_err *err) TT_MUST_USE;

#endif
