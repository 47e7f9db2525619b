/* Snapshot files: Raft metadata and the store's opaque byte stream in zstd-compressed chunks, with
 * a SHA-256 over the whole file.
 * A file is written under a temporary name, synced and renamed, so every listed snapshot is
 * complete. Its name contains the index and the term. Readers verify each chunk's CRC and finally
 * the SHA-256, so corruption never causes an undetected partial restore. Peers receive the same
 * bytes: the sender reads raw ranges, and the receiver writes them to a temporary file and verifies
 * it before installing.
 *
 * Ownership: each struct owns its file.
 * Thread: one at a time; calls block on the disk, so use the pool.
 * Errors: TT_ECORRUPT for corrupt contents; otherwise the disk's errors. */
#ifndef RAFT_STORAGE_SNAPSHOT_FILE_H
#define RAFT_STORAGE_SNAPSHOT_FILE_H

#include "base/buf.h"
#include "base/mem.h"
#include "raft/storage/disk.h"

enum {
    TT_SNAPSHOT_HASH_SIZE = 32,
    TT_SNAPSHOT_CONFIGURATION_SIZE_MAX = 64 << 10,
    TT_SNAPSHOT_CHUNK_SIZE = 256 << 10, /* stream bytes per chunk, before compression */
    TT_SNAPSHOT_RAW_SIZE_MAX = 1 << 20,
    TT_SNAPSHOT_HANDLE_SIZE = 56, /* output of tt_snapshot_handle_encode */
};

struct tt_snapshot_meta {
    uint64_t index;               /* last included index */
    uint64_t term;                /* last included term */
    uint64_t configuration_index; /* index of the configuration entry */
    uint64_t revision;            /* store revision */
    uint32_t feature_level;       /* the store's feature level */
    struct tt_str configuration;  /* encoded members; borrowed */
};

/* Identifies a snapshot in the log and between peers. Opaque to the Raft core. */
struct tt_snapshot_handle {
    uint64_t index;                      /* last included index */
    uint64_t term;                       /* last included term */
    uint64_t size;                       /* file size, in bytes */
    uint8_t hash[TT_SNAPSHOT_HASH_SIZE]; /* SHA-256 of the file without its trailer */
};
void tt_snapshot_handle_encode(const struct tt_snapshot_handle *handle,
                               uint8_t out[TT_SNAPSHOT_HANDLE_SIZE]);
int tt_snapshot_handle_decode(struct tt_str bytes, struct tt_snapshot_handle *ret,
                              struct tt_err *err) TT_MUST_USE;

/* A writer creates a local snapshot file. */
struct tt_snapshot_file_writer;
int tt_snapshot_file_create(const struct tt_disk *disk, const char *dir,
                            const struct tt_snapshot_meta *meta,
                            struct tt_snapshot_file_writer **ret, struct tt_err *err) TT_MUST_USE;
/* Appends the next bytes of the serialized store to the snapshot file being written. The stream may
 * be split anywhere. */
int tt_snapshot_file_append(struct tt_snapshot_file_writer *writer, struct tt_str bytes,
                            struct tt_err *err) TT_MUST_USE;
/* Finishes the snapshot file and stores its index, term, size and hash in *ret. On success the file
 * is durable under its final name. The caller still frees the writer. */
int tt_snapshot_file_commit(struct tt_snapshot_file_writer *writer, struct tt_snapshot_handle *ret,
                            struct tt_err *err) TT_MUST_USE;
/* Frees the writer, and removes the temporary file unless it was committed. */
void tt_snapshot_file_writer_free(struct tt_snapshot_file_writer *writer);
TT_DEFINE_AUTO(tt_snapshot_file_writer)

/* Receives a snapshot from a peer as raw ranges, in order. The commit verifies the whole file
 * against `handle` before renaming it. */
struct tt_snapshot_file_receiver;
int tt_snapshot_file_receive(const struct tt_disk *disk, const char *dir,
                             const struct tt_snapshot_handle *handle,
                             struct tt_snapshot_file_receiver **ret,
                             struct tt_err *err) TT_MUST_USE;
uint64_t tt_snapshot_file_receiver_offset(const struct tt_snapshot_file_receiver *receiver);
int tt_snapshot_file_receiver_append(struct tt_snapshot_file_receiver *receiver, struct tt_str raw,
                                     struct tt_err *err) TT_MUST_USE;
int tt_snapshot_file_receiver_commit(struct tt_snapshot_file_receiver *receiver,
                                     struct tt_err *err) TT_MUST_USE;
void tt_snapshot_file_receiver_free(struct tt_snapshot_file_receiver *receiver);
TT_DEFINE_AUTO(tt_snapshot_file_receiver)

/* Reads a snapshot. Opening checks the header, and tt_snapshot_file_next yields verified chunks.
 * The end is reported only after the whole file's hash has been verified; until then the restored
 * data is provisional. */
struct tt_snapshot_file;
int tt_snapshot_file_open(const struct tt_disk *disk, const char *dir, uint64_t index,
                          uint64_t term, struct tt_snapshot_file **ret,
                          struct tt_err *err) TT_MUST_USE;
const struct tt_snapshot_meta *tt_snapshot_file_meta(const struct tt_snapshot_file *file);
struct tt_snapshot_handle tt_snapshot_file_handle(const struct tt_snapshot_file *file);
/* Reads the next chunk of the serialized store into *ret_chunk, borrowed until the next call. An
 * empty chunk means that the file has ended and is fully verified. */
int tt_snapshot_file_next(struct tt_snapshot_file *file, struct tt_str *ret_chunk,
                          struct tt_err *err) TT_MUST_USE;
/* Appends raw file bytes at `offset` to `out`, for a peer. Reads `size` bytes, capped at
 * TT_SNAPSHOT_RAW_SIZE_MAX; fewer only at the end of the file. Does not verify them. Returns
 * TT_ETOOLARGE unless `out` can hold the capped size. */
int tt_snapshot_file_read_raw(struct tt_snapshot_file *file, uint64_t offset, size_t size,
                              struct tt_buf *out, struct tt_err *err) TT_MUST_USE;
/* Verifies the checksums by reading the whole file from its start. On success,
 * tt_snapshot_file_next starts again at the first chunk. */
int tt_snapshot_file_verify(struct tt_snapshot_file *file, struct tt_err *err) TT_MUST_USE;
void tt_snapshot_file_free(struct tt_snapshot_file *file);
TT_DEFINE_AUTO(tt_snapshot_file)

struct tt_pace; /* base/pace.h */

/* The snapshot directory. */
enum { TT_SNAPSHOT_LIST_MAX = 64 };
struct tt_snapshot_name {
    uint64_t index; /* last included index */
    uint64_t term;  /* last included term */
};
/* Lists the complete snapshots in `dir` by file name, highest index first, without verifying their
 * contents. If there are more than TT_SNAPSHOT_LIST_MAX, an arbitrary subset is listed. */
int tt_snapshot_file_list(const struct tt_disk *disk, const char *dir,
                          struct tt_snapshot_name ret[TT_SNAPSHOT_LIST_MAX], size_t *ret_count,
                          struct tt_err *err) TT_MUST_USE;
/* Removes up to 64 leftovers of interrupted writes and removals. Also removes the complete
 * snapshots that are newer than `recorded` or have its index with another term; older ones stay.
 * `recorded` is the snapshot that the log refers to, and index 0 (none) removes all snapshots. Call
 * it at startup, before any writer or receiver. */
int tt_snapshot_file_clean(const struct tt_disk *disk, const char *dir,
                           const struct tt_snapshot_name *recorded, struct tt_err *err) TT_MUST_USE;
struct tt_snapshot_retention {
    size_t keep;           /* number of newest snapshots to keep; normally 2 */
    uint64_t pinned_index; /* also kept (e.g. being sent to a peer); 0 = none */
    struct tt_pace *pace;  /* throttles the removal of large files; borrowed; NULL: none */
};
/* Removes the snapshots that `retention` does not keep. A concurrent reader of a removed file may
 * get an error. */
int tt_snapshot_file_retain(const struct tt_disk *disk, const char *dir,
                            const struct tt_snapshot_retention *retention,
                            struct tt_err *err) TT_MUST_USE;

#endif
