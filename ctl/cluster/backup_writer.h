/* Writes a backup file (backup_file.h) under a temporary name, and gives it its final name only
 * after it has been read back and verified.
 *
 * Ownership: the writer owns the temporary file, and removes it unless it was committed.
 * Thread: one at a time; all functions block.
 * Errors: I/O errors with the path; TT_ECORRUPT if the verification fails. */
#ifndef CTL_CLUSTER_BACKUP_WRITER_H
#define CTL_CLUSTER_BACKUP_WRITER_H

#include "ctl/cluster/backup_file.h"

/* The metadata that a restore needs in addition to the objects. */
struct ctl_backup_header {
    struct tt_str cluster_id;
    uint64_t term;
    uint64_t created_ms; /* Unix time */
};
struct ctl_backup_writer;
/* Creates (with mode 0600) or truncates the temporary file `part_path`, which must not be a
 * symbolic link, and writes the header. The caller frees *ret_writer. */
int ctl_backup_writer_new(const char *part_path, const struct ctl_backup_header *header,
                          struct ctl_backup_writer **ret_writer, struct tt_err *err) TT_MUST_USE;
/* Appends the next bytes of the snapshot stream, which may be split anywhere. Does not validate
 * them; ctl_backup_writer_finish does. */
int ctl_backup_writer_add(struct ctl_backup_writer *writer, struct tt_str bytes,
                          struct tt_err *err) TT_MUST_USE;
/* Appends the SHA-256 trailer, syncs the temporary file, and reads it back to verify its checksums
 * and structure. Stores the stream's revision, row count and size in `ret_info`, and appends the
 * JSON header line to `header` unless that is NULL. Does not rename the file. */
int ctl_backup_writer_finish(struct ctl_backup_writer *writer, struct ctl_stream_info *ret_info,
                             struct tt_buf *header, struct tt_err *err) TT_MUST_USE;
/* Durably renames the temporary file to `path`, which must be in the same directory, replacing any
 * existing file. Does not check that ctl_backup_writer_finish succeeded; the caller must. If only
 * the directory fsync fails, the file remains at `path`. */
int ctl_backup_writer_commit(struct ctl_backup_writer *writer, const char *path,
                             struct tt_err *err) TT_MUST_USE;
void ctl_backup_writer_free(struct ctl_backup_writer *writer);
TT_DEFINE_AUTO(ctl_backup_writer)

#endif
