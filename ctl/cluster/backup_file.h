/* Verifies a backup incrementally. A backup file consists of:
 *   "tutti-backup 1\n"
 *   one line of JSON: clusterId, term, created (the revision is in the stream's head record)
 *   the server's snapshot stream: frames {u32 size, u32 CRC-32C, payload}, from head to foot
 *   "\nsha256 HEX\n": the hash of all preceding bytes
 * The trailer ensures that a file truncated in transit or on disk is never accepted.
 *
 * Ownership: a checker owns its memory.
 * Thread: one at a time.
 * Errors: TT_ECORRUPT. */
#ifndef CTL_CLUSTER_BACKUP_FILE_H
#define CTL_CLUSTER_BACKUP_FILE_H

#include "base/buf.h"
#include "base/mem.h"

#define CTL_BACKUP_MAGIC "tutti-backup 1\n"
enum { CTL_BACKUP_TRAILER_SIZE = 73 }; /* "\nsha256 ", 64 hex digits, "\n" */

/* Verifies the frames and records of a snapshot stream. */
struct ctl_stream_check;
struct ctl_stream_check *ctl_stream_check_new(void);
void ctl_stream_check_free(struct ctl_stream_check *check);
TT_DEFINE_AUTO(ctl_stream_check)
int ctl_stream_check_feed(struct ctl_stream_check *check, struct tt_str bytes,
                          struct tt_err *err) TT_MUST_USE;
/* Returns TT_OK if the bytes fed to the checker form a complete snapshot stream, and TT_ECORRUPT
 * otherwise. Call it when the stream ends. */
int ctl_stream_check_end(const struct ctl_stream_check *check, struct tt_err *err) TT_MUST_USE;
struct ctl_stream_info {
    uint64_t revision;  /* from the head record; 0 until it is read */
    uint64_t row_count; /* from the foot record; 0 until it is read */
    uint64_t size;      /* stream size, in bytes */
};
void ctl_stream_check_info(const struct ctl_stream_check *check, struct ctl_stream_info *ret);

/* Verifies the checksums and structure of the backup file at `path`, and stores the revision, row
 * count and size of its snapshot stream in `ret`. Appends the JSON header line, unvalidated, to
 * `header` unless that is NULL. Returns TT_ECORRUPT for a damaged file, or an I/O error. */
int ctl_backup_verify(const char *path, struct ctl_stream_info *ret, struct tt_buf *header,
                      struct tt_err *err) TT_MUST_USE;

#endif
