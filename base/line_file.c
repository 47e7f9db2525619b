/* Happy path: each addition becomes a work item for a single-threaded pool, which opens, writes and
 * closes the file. The file is not kept open, so it is recreated if it is moved or deleted. Lines
 * arrive in large chunks.
 * Failure modes: if the writer falls behind by WAITING_MAX, the addition fails. If the disk is
 * full, the failure is counted and the next addition tries again. */
#include "base/line_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/work.h"

enum { WAITING_MAX = 16 << 20 /* bytes */, CHUNKS_MAX = 4096, MODE = 0600 };

struct tt_line_file {
    struct tt_pool *pool;     /* owned; one thread, to preserve order */
    char *path, *old_path;    /* owned */
    uint64_t size_max;        /* bytes per file */
    _Atomic uint64_t waiting; /* bytes queued but not yet written */
    _Atomic uint64_t failed;  /* chunks that failed to be written */
};
struct chunk {
    struct tt_work work;       /* freed with the chunk */
    struct tt_line_file *file; /* borrowed; outlives the pool */
    size_t len;
    char text[]; /* whole lines */
};

struct tt_line_file *tt_line_file_new(const char *path, uint64_t size_max)
{
    struct tt_line_file *file = TT_NEW(struct tt_line_file);
    file->path = tt_xasprintf("%s", path);
    file->old_path = tt_xasprintf("%s.1", path);
    file->size_max = size_max;
    file->pool = tt_pool_new(1, 0, CHUNKS_MAX);
    return file;
}

void tt_line_file_free(struct tt_line_file *file)
{
    if (file != NULL) {
        tt_pool_free(file->pool); /* writes the queued chunks */
        tt_free(file->path);
        tt_free(file->old_path);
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
    bool is_full = stat(file->path, &now) == 0 && now.st_size > 0 &&
                   (uint64_t)now.st_size + chunk->len > file->size_max;
    if (is_full && rename(file->path, file->old_path) != 0) {
        return false;
    }
    int fd = open(file->path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, MODE);
    if (fd < 0) {
        return false;
    }
    bool is_good = fstat(fd, &now) == 0 && append(fd, now.st_size, chunk);
    return close(fd) == 0 && is_good;
}

static void run(struct tt_work *work)
{
    struct chunk *chunk = TT_CONTAINER_OF(work, struct chunk, work);
    struct tt_line_file *file = chunk->file;
    if (!write_chunk(file, chunk)) {
        atomic_fetch_add(&file->failed, 1);
    }
    atomic_fetch_sub(&file->waiting, chunk->len);
    tt_free(chunk);
}

bool tt_line_file_add(struct tt_line_file *file, struct tt_str lines)
{
    TT_ASSERT(lines.len > 0 && lines.ptr[lines.len - 1] == '\n');
    if (atomic_fetch_add(&file->waiting, lines.len) + lines.len <= WAITING_MAX) {
        struct chunk *chunk = tt_xcalloc(1, sizeof *chunk + lines.len);
        chunk->work.work = run;
        chunk->file = file;
        chunk->len = lines.len;
        memcpy(chunk->text, lines.ptr, lines.len);
        if (tt_pool_submit(file->pool, &chunk->work) == TT_OK) {
            return true;
        }
        tt_free(chunk);
    }
    atomic_fetch_sub(&file->waiting, lines.len);
    return false;
}
