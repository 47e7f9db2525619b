/* Helpers for small files such as certificates, configuration and watermarks: read a whole file,
 * replace one atomically (temporary file, fsync, rename, directory fsync) and create directories.
 *
 * Ownership: the caller owns all buffers.
 * Thread: all functions block, so call them only during startup, in the pool or on the log thread.
 * Errors: the errno, reported with the path. */
#ifndef BASE_FILE_H
#define BASE_FILE_H

#include "base/buf.h"

/* Reads a whole file. Returns TT_ETOOLARGE if it exceeds `size_max` bytes. Initializes `ret_buf`
 * with `size_max`; the caller must call tt_buf_fini, even on failure. */
int tt_file_read(const char *path, size_t size_max, struct tt_buf *ret_buf,
                 struct tt_err *err) TT_MUST_USE;
/* Reads the start of a file with one system call, and terminates it within `size` > 0 bytes. `path`
 * is relative to `dir`, as in openat(2). Returns the length, or -errno and an empty text. */
ptrdiff_t tt_file_read_head(int dir, const char *path, char *out, size_t size);
/* Atomically and durably creates or replaces `path`, with exactly `mode` regardless of the umask.
 * On failure the old file remains, unless only the final directory fsync failed. */
int tt_file_write_atomic(const char *path, struct tt_str bytes, unsigned mode,
                         struct tt_err *err) TT_MUST_USE;
/* Creates a directory and its missing parents with `mode`, reduced by the umask. Succeeds if the
 * directory already exists, without changing its mode. */
int tt_dir_create(const char *path, unsigned mode, struct tt_err *err) TT_MUST_USE;
int tt_dir_sync(const char *path, struct tt_err *err) TT_MUST_USE;
/* Removes a tree of any depth, and succeeds if it does not exist. `path` may also be a file.
 * Removes symbolic links without following them, and fails with TT_EBUSY at a mount point without
 * entering it. Removes as much as possible and returns the first failure. */
int tt_dir_remove_tree(const char *path, struct tt_err *err) TT_MUST_USE;
bool tt_path_exists(const char *path);

#endif
