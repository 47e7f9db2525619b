/* Writes the content of a projected volume: a set of small files that is replaced atomically.
 *
 * Ownership: paths and contents are borrowed for the call.
 * Thread: a single thread.
 * Errors: TT_EBADREQUEST for a path that would escape the volume; file system errors. */
#ifndef AGENT_VOLUMES_ATOMIC_WRITER_H
#define AGENT_VOLUMES_ATOMIC_WRITER_H

#include "base/err.h"
#include "base/str.h"

enum { ATOMIC_WRITER_FILES_MAX = 1024 };
struct atomic_writer_file {
    const char *path;    /* relative to the volume, e.g. "a/b" */
    struct tt_str bytes; /* content; borrowed */
    unsigned mode;       /* permission bits; the umask is ignored */
    unsigned group;      /* owning group; 0 = unchanged */
    unsigned owner;      /* owning user; 0 = unchanged */
};
/* Atomically replaces the content of `directory` with `files` by switching its ..data symlink,
 * unless the last commit had the same files in the same order. Creates `directory` if it is
 * missing. Keeps the mount points of nested mounts. */
int atomic_writer_commit(const char *directory, const struct atomic_writer_file *files,
                         size_t count, struct tt_err *err) TT_MUST_USE;
/* Creates or overwrites the file at `path` with the content, mode and owners of `file`; file->path
 * is ignored. The write is neither atomic nor synced, and fails if `path` is not a regular file. */
int atomic_writer_write_file(const char *path, const struct atomic_writer_file *file,
                             struct tt_err *err) TT_MUST_USE;
/* Reports whether `directory` has the ..data symlink that atomic_writer_commit creates. */
bool atomic_writer_has_content(const char *directory);
/* Reports whether `path` is relative and has no component that is empty, "." or starts with
 * "..". */
bool atomic_writer_path_valid(const char *path);

#endif
