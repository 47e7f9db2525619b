/* Happy path: each addition becomes a work item for a single-threaded pool, which opens, writes and
 * closes the file. The file is not kept open, so it is recreated if it is moved or deleted. Lines
 * arrive in large chunks.
 * Failure modes: if the writer falls behind by WAITING_MAX, the addition fails. If the disk is
 * full, the failure is counted and the next addition tries again. */
#include "base/line_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/work.h"

enum { WAITING_MAX = 16 << 20 /* bytes */, CHUNKS_MAX = 4096, MODE = 0600 };
enum { DIRECTORY_MODE = 0700, PRUNE_DIVISOR = 16, FILE_OVERHEAD = 4096 /* bytes */ };

struct tt_line_file {
    struct tt_pool *pool;     /* owned; one thread, to preserve order */
    char *path;               /* owned */
    uint64_t size_max;        /* bytes per file */
    uint64_t total_size_max;  /* of the directory `path`; 0: `path` is a file */
    uint64_t unpruned_size;   /* written since the last pruning; for the pool's thread */
    _Atomic uint64_t waiting; /* bytes queued but not yet written */
    _Atomic uint64_t failed;  /* chunks that failed to be written */
};
struct chunk {
    struct tt_work work;       /* freed with the chunk */
    struct tt_line_file *file; /* borrowed; outlives the pool */
    char *path;                /* owned */
    size_t len;
    char text[]; /* whole lines */
};

struct tt_line_file *tt_line_file_new(const char *path, uint64_t size_max)
{
    struct tt_line_file *file = TT_NEW(struct tt_line_file);
    file->path = tt_xasprintf("%s", path);
    file->size_max = size_max;
    file->pool = tt_pool_new(1, 0, CHUNKS_MAX);
    return file;
}

struct tt_line_file *tt_line_file_new_directory(const char *path, uint64_t size_max,
                                                uint64_t total_size_max)
{
    struct tt_line_file *file = tt_line_file_new(path, size_max);
    file->total_size_max = total_size_max;
    file->unpruned_size = total_size_max; /* an earlier process may have filled the directory */
    return file;
}

void tt_line_file_free(struct tt_line_file *file)
{
    if (file != NULL) {
        tt_pool_free(file->pool); /* writes the queued chunks */
        tt_free(file->path);
        tt_free(file);
    }
}

uint64_t tt_line_file_failed(const struct tt_line_file *file)
{
    return atomic_load(&file->failed);
}

/* Appends a chunk. On failure, truncates the file back to `size` so that no partial line
 * remains. */
static bool append(int fd, off_t size, const struct chunk *chunk)
{
    size_t done = 0;
    while (done < chunk->len) {
        ssize_t count = write(fd, chunk->text + done, chunk->len - done);
        if (count < 0 && errno != EINTR) {
            int cut = ftruncate(fd, size);
            (void)cut; /* if this fails too, readers skip the partial line */
            return false;
        }
        done += count > 0 ? (size_t)count : 0;
    }
    return true;
}

static bool write_chunk(const struct tt_line_file *file, const struct chunk *chunk)
{
    struct stat now;
    TT_AUTO_FREE char *old_path = tt_xasprintf("%s.1", chunk->path);
    if (file->total_size_max > 0 && mkdir(file->path, DIRECTORY_MODE) != 0 && errno != EEXIST) {
        return false;
    }
    bool is_full = stat(chunk->path, &now) == 0 && now.st_size > 0 &&
                   (uint64_t)now.st_size + chunk->len > file->size_max;
    if (is_full && rename(chunk->path, old_path) != 0) {
        return false;
    }
    int fd = open(chunk->path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, MODE);
    if (fd < 0) {
        return false;
    }
    bool is_good = fstat(fd, &now) == 0 && append(fd, now.st_size, chunk);
    return close(fd) == 0 && is_good;
}

struct entry {
    char *name; /* owned */
    time_t modified;
    uint64_t size;
};

static int newest_first(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;
    return (a->modified < b->modified) - (a->modified > b->modified);
}

/* Deletes the oldest files that exceed total_size_max. The next call retries after a failure. */
static int prune(const struct tt_line_file *file, struct tt_err *err)
{
    DIR *dir = opendir(file->path);
    struct entry *entries = NULL;
    size_t count = 0, capacity = 0;
    uint64_t size = 0;
    struct stat status;
    int r = TT_OK;
    if (dir == NULL) {
        return TT_FAIL_ERRNO(err, errno, "open %s", file->path);
    }
    for (const struct dirent *at; (at = readdir(dir)) != NULL;) {
        if (fstatat(dirfd(dir), at->d_name, &status, 0) != 0 || !S_ISREG(status.st_mode)) {
            continue;
        }
        if (count == capacity) {
            capacity = 2 * capacity + 1;
            entries = tt_xrealloc(entries, capacity * sizeof *entries);
        }
        entries[count++] =
            (struct entry){tt_xstrdup(at->d_name), status.st_mtime, (uint64_t)status.st_size};
    }
    if (count > 0) {
        qsort(entries, count, sizeof *entries, newest_first);
    }
    for (size_t i = 0; i < count; i++) {
        size += entries[i].size + FILE_OVERHEAD;
        if (size > file->total_size_max && unlinkat(dirfd(dir), entries[i].name, 0) != 0 &&
            errno != ENOENT && r == TT_OK) {
            r = TT_FAIL_ERRNO(err, errno, "delete %s/%s", file->path, entries[i].name);
        }
        tt_free(entries[i].name);
    }
    tt_free(entries);
    (void)closedir(dir);
    return r;
}

static void run(struct tt_work *work)
{
    struct chunk *chunk = TT_CONTAINER_OF(work, struct chunk, work);
    struct tt_line_file *file = chunk->file;
    if (!write_chunk(file, chunk)) {
        atomic_fetch_add(&file->failed, 1);
    }
    file->unpruned_size += chunk->len;
    if (file->total_size_max > 0 && file->unpruned_size >= file->total_size_max / PRUNE_DIVISOR) {
        struct tt_err err;
        tt_err_init(&err);
        file->unpruned_size = 0;
        if (prune(file, &err) != TT_OK) {
            TT_LOG(TT_LOG_WARN, "log", "cannot delete old log files", TT_F_ERR(&err));
        }
    }
    atomic_fetch_sub(&file->waiting, chunk->len);
    tt_free(chunk->path);
    tt_free(chunk);
}

static bool enqueue(struct tt_line_file *file, const char *path, struct tt_str lines)
{
    TT_ASSERT(lines.len > 0 && lines.ptr[lines.len - 1] == '\n');
    if (atomic_fetch_add(&file->waiting, lines.len) + lines.len <= WAITING_MAX) {
        struct chunk *chunk = tt_xcalloc(1, sizeof *chunk + lines.len);
        chunk->work.work = run;
        chunk->file = file;
        chunk->path = tt_xstrdup(path);
        chunk->len = lines.len;
        memcpy(chunk->text, lines.ptr, lines.len);
        if (tt_pool_submit(file->pool, &chunk->work) == TT_OK) {
            return true;
        }
        tt_free(chunk->path);
        tt_free(chunk);
    }
    atomic_fetch_sub(&file->waiting, lines.len);
    return false;
}

bool tt_line_file_add(struct tt_line_file *file, struct tt_str lines)
{
    TT_ASSERT(file->total_size_max == 0);
    return enqueue(file, file->path, lines);
}

bool tt_line_file_add_to(struct tt_line_file *file, struct tt_str name, struct tt_str lines)
{
    TT_ASSERT(file->total_size_max > 0);
    TT_ASSERT(tt_str_find(name, '/') < 0);
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%.*s.log", file->path, TT_STR_ARG(name));
    return enqueue(file, path, lines);
}
