/* The file operations that Raft storage needs, as a vtable. Production uses the file system; the
 * simulator and the fault tests supply their own implementations.
 * A disk guarantees, and a simulated disk must model, the following. A write is durable only after
 * the file is synced. After a crash, any subset of the 512-byte sectors of an unsynced write may
 * survive, but each sector is entirely old or entirely new. A create, rename or unlink is durable
 * only after sync_dir of its directory (both directories for a rename).
 *
 * Ownership: a disk is borrowed and outlives its users; the caller owns an open file until close.
 * Paths are NUL-terminated and use '/'.
 * Thread: any for the production disk; one at a time for a file, except that reads may be
 * concurrent.
 * Errors: errno, converted and annotated with the path. TT_ENOSPACE and TT_EIO from write or sync
 * are fatal for the member (rule 10), because the disk's contents are unknown after a failed sync.
 */
#ifndef RAFT_STORAGE_DISK_H
#define RAFT_STORAGE_DISK_H

#include "base/buf.h"
#include "base/err.h"
#include "base/str.h"

enum {
    TT_DISK_SECTOR_SIZE = 512,
    TT_DISK_DIRECT_ALIGN = 512, /* of offset, size and address, for direct I/O */
};

enum tt_disk_open {
    TT_DISK_READ,   /* must exist, read only */
    TT_DISK_WRITE,  /* must exist, read and write */
    TT_DISK_CREATE, /* read and write; truncates an existing file */
};

/* An open file. Each disk embeds it as the first member of its own struct. */
struct tt_disk_file {
    const struct tt_disk_file_ops *ops; /* from the disk that opened it */
};
struct tt_disk_file_ops {
    void (*close)(struct tt_disk_file *file); /* does not sync */
    /* Reads up to `size` bytes; *ret_size is smaller only at the end of the file. */
    int (*read)(struct tt_disk_file *file, uint64_t offset, void *out, size_t size,
                size_t *ret_size, struct tt_err *err);
    /* Writes all bytes or fails. Extends the file if needed; a gap reads as zeros. */
    int (*write)(struct tt_disk_file *file, uint64_t offset, const void *bytes, size_t size,
                 struct tt_err *err);
    int (*sync)(struct tt_disk_file *file, struct tt_err *err); /* data and size */
    /* Writes the range back and waits, without making it durable. */
    int (*drain)(struct tt_disk_file *file, uint64_t offset, uint64_t size, struct tt_err *err);
    /* Returns the current size, including unsynced writes. */
    int (*size)(struct tt_disk_file *file, uint64_t *ret_size, struct tt_err *err);
    void (*direct)(struct tt_disk_file *file); /* NULL: the disk has no page cache */
    /* NULL: freeing blocks is instantaneous */
    int (*shrink)(struct tt_disk_file *file, uint64_t size, struct tt_err *err);
};

struct tt_disk_ops {
    /* Absent: TT_ENOTFOUND. */
    int (*open)(void *ctx, const char *path, enum tt_disk_open how, struct tt_disk_file **ret,
                struct tt_err *err);
    /* Replaces an existing target. */
    int (*rename)(void *ctx, const char *from, const char *to, struct tt_err *err);
    /* A file or an empty directory. Absent: TT_ENOTFOUND. */
    int (*unlink)(void *ctx, const char *path, struct tt_err *err);
    int (*mkdir)(void *ctx, const char *path, struct tt_err *err); /* mode 0700; TT_EEXISTS */
    /* Calls each(arg, name) for every entry except "." and "..", in any order. */
    int (*list)(void *ctx, const char *path, void (*each)(void *arg, const char *name), void *arg,
                struct tt_err *err);
    /* Makes the directory's entries durable. */
    int (*sync_dir)(void *ctx, const char *path, struct tt_err *err);
    /* Returns the bytes that an unprivileged process can allocate on the file system of `path`. */
    int (*free_space)(void *ctx, const char *path, uint64_t *ret_bytes, struct tt_err *err);
};

struct tt_disk {
    const struct tt_disk_ops *ops; /* shared by all disks of one type */
    void *ctx;                     /* passed to ops */
};

/* Returns the real disk, which uses pread, pwrite, fdatasync, rename and fsync of directories. */
const struct tt_disk *tt_disk_system(void);

int tt_disk_open(const struct tt_disk *disk, const char *path, enum tt_disk_open how,
                 struct tt_disk_file **ret, struct tt_err *err) TT_MUST_USE;
void tt_disk_close(struct tt_disk_file *file); /* accepts NULL */
int tt_disk_read(struct tt_disk_file *file, uint64_t offset, void *out, size_t size,
                 size_t *ret_size, struct tt_err *err) TT_MUST_USE;
int tt_disk_write(struct tt_disk_file *file, uint64_t offset, const void *bytes, size_t size,
                  struct tt_err *err) TT_MUST_USE;
int tt_disk_sync(struct tt_disk_file *file, struct tt_err *err) TT_MUST_USE;
/* Writes the dirty pages of a file range to the device and waits, without making them durable (no
 * metadata, no device flush). This keeps a large file from building up dirty pages that would delay
 * other syncs. */
int tt_disk_drain(struct tt_disk_file *file, uint64_t offset, uint64_t size,
                  struct tt_err *err) TT_MUST_USE;
int tt_disk_size(struct tt_disk_file *file, uint64_t *ret_size, struct tt_err *err) TT_MUST_USE;
/* Requests direct I/O for later writes that are aligned to TT_DISK_DIRECT_ALIGN, if the file system
 * supports it. This saves a copy and cache memory for data that is rarely read. The durability
 * guarantees are unchanged. */
void tt_disk_direct(struct tt_disk_file *file);
/* Truncates a file that is no longer read to `size`, or does nothing if the disk does not support
 * that. Shrinking in steps before an unlink avoids stalling the device and its other writers. */
int tt_disk_shrink(struct tt_disk_file *file, uint64_t size, struct tt_err *err) TT_MUST_USE;
int tt_disk_rename(const struct tt_disk *disk, const char *from, const char *to,
                   struct tt_err *err) TT_MUST_USE;
int tt_disk_unlink(const struct tt_disk *disk, const char *path, struct tt_err *err) TT_MUST_USE;
int tt_disk_mkdir(const struct tt_disk *disk, const char *path, struct tt_err *err) TT_MUST_USE;
int tt_disk_list(const struct tt_disk *disk, const char *path,
                 void (*each)(void *arg, const char *name), void *arg,
                 struct tt_err *err) TT_MUST_USE;
int tt_disk_sync_dir(const struct tt_disk *disk, const char *path, struct tt_err *err) TT_MUST_USE;
int tt_disk_free_space(const struct tt_disk *disk, const char *path, uint64_t *ret_bytes,
                       struct tt_err *err) TT_MUST_USE;

/* Writes zeros over [offset, offset + size), without syncing. */
int tt_disk_fill_zero(struct tt_disk_file *file, uint64_t offset, uint64_t size,
                      struct tt_err *err) TT_MUST_USE;
/* Atomically and durably creates or replaces the small file `name` in `dir` with `bytes`. A failure
 * may leave the temporary file NAME.tmp behind. */
int tt_disk_replace(const struct tt_disk *disk, const char *dir, const char *name,
                    struct tt_str bytes, struct tt_err *err) TT_MUST_USE;
/* Reads a whole file, or returns TT_ETOOLARGE if it exceeds `size_max` bytes. Initialises `ret_buf`
 * even on failure, and the caller releases it with tt_buf_fini. */
int tt_disk_load(const struct tt_disk *disk, const char *path, size_t size_max,
                 struct tt_buf *ret_buf, struct tt_err *err) TT_MUST_USE;

#endif
