/* The log's on-disk format: sectors, batches, records and the watermark. Private to raft/wal.
 * A segment is a zero-filled file of fixed size, made of 512-byte sectors. All segments form one
 * virtual address space: sector n of segment s is s * (segment_size / 512) + n.
 *   sector     0 crc32c, 4 index in batch, 6 sectors in batch, 8 batch number,
 *              16 payload (496). The CRC covers the rest of the sector and is seeded with
 *              the log's random ID and the virtual sector number, so a sector from another
 *              position, log or time (batch number) is detected.
 *   batch      The joined payloads of consecutive sectors: previous chain (8), size (4),
 *              record count (4), packed records, zero padding. One write and one sync.
 *              Batches are numbered consecutively, never cross a segment, and are chained:
 *              chain = mix(chain, number, sector CRCs).
 *   record     kind (1), type (1), zero (2), size (4), a (8), b (8), bytes (size)
 *   segment    Starts with a separately synced batch of one SEGMENT record: the end of the
 *              previous segment, and all state needed to start recovery here.
 *   watermark  A file with two alternately written slots, each in its own 4 KiB block: the
 *              log ID, the segment size, the oldest needed segment and the known log end.
 *
 * Ownership: everything is borrowed.
 * Thread: any.
 * Errors: false or NULL for malformed bytes. */
#ifndef RAFT_WAL_LOG_FORMAT_H
#define RAFT_WAL_LOG_FORMAT_H

#include "raft/wal/log.h"

enum {
    LOG_SECTOR = TT_DISK_SECTOR_SIZE,
    LOG_PREFIX = 16,                       /* bytes of a sector before its payload */
    LOG_PAYLOAD = LOG_SECTOR - LOG_PREFIX, /* 496 */
    LOG_BATCH_HEADER = 16,                 /* bytes of joined payload before the records */
    LOG_RECORD_HEADER = 24,                /* bytes of a record before its data */
    LOG_BATCH_SECTORS_MAX = 8500,          /* fits TT_WAL_BATCH_SIZE_MAX and the headers */
    LOG_WATERMARK_STRIDE = 4096,           /* between the two slots */
    LOG_WATERMARK_SIZE = 2 * LOG_WATERMARK_STRIDE,
    LOG_BASE_SIZE = 64 + 4 + TT_WAL_SNAPSHOT_HANDLE_SIZE_MAX, /* bytes of a SEGMENT record */
    LOG_VERSION = 1,
};
_Static_assert((LOG_BATCH_SECTORS_MAX - 1) * LOG_PAYLOAD >= TT_WAL_BATCH_SIZE_MAX, "batch fits");
_Static_assert(LOG_BATCH_HEADER + LOG_RECORD_HEADER + LOG_BASE_SIZE <= LOG_PAYLOAD, "one sector");

/* Exclusive limit for indexes and terms, so that sums of a few cannot overflow. */
#define LOG_INDEX_LIMIT (UINT64_C(1) << 62)

enum log_kind {
    LOG_KIND_ENTRY = 1,      /* type; a = index, b = term, bytes = payload */
    LOG_KIND_HARD_STATE = 2, /* a = term, b = voted for */
    LOG_KIND_TRUNCATE = 3,   /* a = first index dropped */
    /* Type: 0 own, 1 installed; a = index, b = term, bytes: keep_from (8), handle. */
    LOG_KIND_SNAPSHOT = 4,
    LOG_KIND_SEGMENT = 5, /* a = end of the previous segment, b = segment_size, bytes: base state */
};

enum log_sector_class {
    LOG_SECTOR_ZERO,  /* never written */
    LOG_SECTOR_VALID, /* intact and at the right position */
    LOG_SECTOR_BAD,   /* neither */
};

struct log_sector {
    uint16_t index; /* position within its batch */
    uint16_t count; /* sectors of the batch, at least 1 */
    uint32_t crc;   /* as stored */
    uint64_t batch; /* batch number, from 1 */
};

/* The log's state after a record. Shared by recovery and the engine, and stored in each segment's
 * header. */
struct log_state {
    uint64_t term;                   /* from the newest hard state */
    uint64_t voted_for;              /* in `term`; 0 = no vote */
    uint64_t first_index;            /* first retained entry */
    uint64_t last_index;             /* last retained entry; first_index - 1 if there are none */
    uint64_t snapshot_position;      /* virtual sector after the newest snapshot record */
    struct tt_wal_snapshot snapshot; /* the newest; index 0 = none */
};

struct log_record {
    uint8_t kind;  /* enum log_kind */
    uint8_t type;  /* ENTRY, SNAPSHOT: see enum log_kind; else 0 */
    uint32_t size; /* size of the data that follows */
    uint64_t a;    /* see enum log_kind */
    uint64_t b;    /* see enum log_kind */
};

struct log_watermark {
    uint64_t log_id;        /* random log ID; seeds the checksums */
    uint64_t segment_size;  /* bytes */
    uint64_t generation;    /* the slot with the higher value is current */
    uint64_t first_segment; /* oldest needed segment */
    uint64_t end;           /* virtual sector after the last synced batch */
    uint64_t chain;         /* chain value at `end` */
    uint64_t batch;         /* number of the next batch */
};

/* log_batch_seal fills in the headers and CRCs of `count` sectors whose payloads are already in
 * place, and returns the chain value after them. */
struct log_seal {
    uint64_t log_id;   /* random log ID; seeds the checksums */
    uint64_t position; /* virtual sector number of the first sector */
    uint64_t batch;    /* batch number */
    uint64_t chain;    /* chain value before the batch */
};
uint64_t log_batch_seal(const struct log_seal *seal, uint8_t *sectors, uint16_t count);
enum log_sector_class log_sector_check(uint64_t log_id, uint64_t position, const uint8_t *sector,
                                       struct log_sector *ret);
uint64_t log_chain_begin(uint64_t chain, uint64_t batch);
uint64_t log_chain_add(uint64_t chain, uint32_t sector_crc);

void log_record_encode(const struct log_record *record, uint8_t out[LOG_RECORD_HEADER]);
/* Decodes a record header into *ret. Returns false if its kind is unknown, its reserved bytes are
 * not zero, or its size, index or term is out of range. */
bool log_record_decode(const uint8_t in[LOG_RECORD_HEADER], struct log_record *ret);
void log_base_encode(const struct log_state *state, uint8_t out[LOG_BASE_SIZE]);
bool log_base_decode(const uint8_t *in, size_t size, struct log_state *ret);

void log_watermark_encode(const struct log_watermark *mark, uint8_t out[LOG_SECTOR]);
bool log_watermark_decode(const uint8_t in[LOG_SECTOR], struct log_watermark *ret);

/* Returns the path of log segment `number` in `dir`, which the caller frees with tt_free. */
char *log_segment_path(const char *dir, uint64_t number);
/* Returns the path of the file in `dir` that records how far the log is known to be synced. The
 * caller frees it with tt_free. */
char *log_watermark_path(const char *dir);
/* Parses a segment's file name, "segment-" and 16 hex digits, into *ret_number. Returns false for
 * any other name. */
bool log_segment_name_parse(const char *name, uint64_t *ret_number);

#endif
