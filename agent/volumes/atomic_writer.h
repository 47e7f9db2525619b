/* Writes the content of a projected volume: a set of small files that is replaced atomically.
 *
 * Ownership: paths and contents are borrowed for the call.
 * Thread: a single thread.
 * Errors: TT_EBADREQUEST for a path that would escape the volume; file system errors. */
#ifndef AGENT_VOLUMES_ATOMIC_WRITER_H
#define AGENT_VOLUMES_ATOMIC_WRITER_H

#include "base/err.h"
#include "base/str.h"

enum { PROJECT_FILES_MAX = 1024 };
struct project_file {
    const char *path;    /* relative to the volume, e.g. "a/b" */
    struct tt_str bytes; /* content; borrowed */
    unsigned mode;       /* permission bits; the umask is ignored */
    unsigned group;      /* owning group; 0 = unchanged */
};
/* Atomically replaces the content of `directory` with `files`, unless it is already the same. */
int project_commit(const char *directory, const struct project_file *files, size_t count,
                   struct tt_err *err) TT_MUST_USE;
/* Writes one file in place at `path`, without fsync, so it may not survive a node crash. */
int project_write(const char *path, const struct project_file *file,
                  struct tt_err *err) TT_MUST_USE;
/* Reports whether content has been committed to `directory`. */
bool project_is_there(const char *directory);
/* Reports whether `path` is relative and has no component that is empty, "." or starts with
 * "..". */
bool project_path_valid(const char *path);

#endif
