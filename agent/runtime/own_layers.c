/* A sparse file has one byte for each snapshot number. containerd never reuses a number while it
 * keeps its state, so the file is in the snapshotter's directory and is removed with it. */
#include "agent/runtime/own_layers.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/str.h"

#define SNAPSHOTS "/snapshots/"

/* Opens the records of the snapshotter in `path`, and stores the layer's number. Returns -1 on
 * failure. */
static int open_records(const char *path, int flags, uint64_t *ret_number)
{
    const char *last = NULL;
    for (const char *at = path; (at = strstr(at, SNAPSHOTS)) != NULL; at++) {
        last = at;
    }
    const char *number = last != NULL ? last + strlen(SNAPSHOTS) : "";
    if (!tt_str_to_u64(tt_str(number, strcspn(number, "/")), ret_number)) {
        return -1;
    }
    TT_AUTO_FREE char *file = tt_xasprintf("%.*s/tutti-layers", (int)(last - path), path);
    return open(file, flags | O_NOFOLLOW | O_CLOEXEC, 0600);
}

void own_layers_add(const char *path)
{
    uint64_t number = 0;
    int fd = open_records(path, O_WRONLY | O_CREAT, &number);
    if (fd >= 0) {
        TT_IGNORE(pwrite(fd, "\1", 1, (off_t)number));
        (void)close(fd); /* a lost record is harmless */
    }
}

bool own_layers_has(const char *path)
{
    uint64_t number = 0;
    char mark = 0;
    int fd = open_records(path, O_RDONLY, &number);
    if (fd < 0) {
        return false;
    }
    bool is_read = pread(fd, &mark, 1, (off_t)number) == 1;
    (void)close(fd); /* read-only */
    return is_read && mark == 1;
}
