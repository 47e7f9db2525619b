/* Log recovery as a pure function of the sectors: feed them in order, then finish. Private to
 * raft/wal; the fuzzer and the corruption matrix exercise it through tt_wal_open.
 * The rules (docs/internals/raft.md, "The log"): a sector that is neither valid nor zero is
 * corruption. An incomplete batch followed by a later batch is corruption. An incomplete batch at
 * the very end is a torn, unacknowledged write and is dropped. A log that ends before its
 * watermark, or has a different chain value there, has lost data.
 *
 * Ownership: plain struct that owns its buffers.
 * Thread: one.
 * Errors: reported as a verdict; invalid input never causes a crash. */
#ifndef RAFT_WAL_LOG_SCAN_H
#define RAFT_WAL_LOG_SCAN_H

#include "raft/wal/log_model.h"

struct log_scan {
    struct log_watermark mark; /* known minimum log end, log ID and segment size */
    uint64_t sectors_per_segment;
    struct log_model model; /* freed by fini, unless the engine takes it */
    uint64_t segment;       /* segment of the newest header */
    uint64_t end;           /* virtual sector after the last complete batch */
    uint64_t chain;         /* chain value at `end` */
    uint64_t batch;         /* next expected batch number; 0 before the first header */
    bool mark_seen;         /* a batch ended at the watermark with a matching chain */

    uint8_t *payload;        /* joined payloads of the current batch */
    size_t payload_capacity; /* bytes */
    uint16_t have;           /* sectors collected of the current batch */
    uint16_t count;          /* total sectors of the current batch */
    uint64_t chain_next;     /* chain value over the collected sectors */

    bool gap;           /* zeros since `end` */
    bool torn;          /* parts of an incomplete batch since `end` */
    uint64_t torn_end;  /* virtual sector after the last torn part */
    const char *reason; /* static; not NULL = corrupt */
    uint64_t reason_at; /* virtual sector that `reason` refers to */
};

/* Initialises the recovery scan of a write-ahead log, which starts at the first sector of
 * mark->first_segment. */
void log_scan_init(struct log_scan *scan, const struct log_watermark *mark);
void log_scan_fini(struct log_scan *scan);
/* Passes the next consecutive sector of the log, whose virtual sector number is `position`, to the
 * recovery scan. Returns false, with scan->reason set, if the log is corrupt; feed no more then. */
bool log_scan_feed(struct log_scan *scan, uint64_t position, const uint8_t sector[LOG_SECTOR]);
/* Ends the scan after the last sector. Returns false, with scan->reason set, if the log is corrupt
 * or has lost data. An incomplete last batch only sets scan->torn. */
bool log_scan_finish(struct log_scan *scan);

#endif
