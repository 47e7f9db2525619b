/* A record is "<bits> <id>", padded to a fixed size so that a single write replaces it entirely. */
#include "agent/pod/milestones.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/runtime/runtime.h"
#include "agent/volumes/volumes.h"
#include "base/file.h"
#include "base/log.h"

enum { RECORD_SIZE = RT_ID_SIZE + 16 };

static int path_of(const char *root, const struct pod *pod, size_t index,
                   char out[VOLUMES_PATH_SIZE])
{
    char directory[VOLUMES_PATH_SIZE];
    const char *name = pod->containers[index].name;
    if (volumes_pod_path(root, pod->uid, directory, NULL) != TT_OK || strchr(name, '/') != NULL) {
        return TT_EBADREQUEST;
    }
    int size = snprintf(out, VOLUMES_PATH_SIZE, "%s/reached.%s", directory, name);
    return size < VOLUMES_PATH_SIZE ? TT_OK : TT_EBADREQUEST;
}

unsigned milestones_read(const char *root, const struct pod *pod, size_t index, const char *id)
{
    char path[VOLUMES_PATH_SIZE];
    struct tt_buf text;
    unsigned reached = 0;
    if (path_of(root, pod, index, path) != TT_OK ||
        tt_file_read(path, RECORD_SIZE, &text, NULL) != TT_OK) {
        return 0;
    }
    struct tt_str record = tt_buf_view(&text);
    struct tt_str rest = tt_str_skip(record, record.len > 2 ? 2 : record.len);
    if (rest.len > strlen(id) && tt_str_starts(rest, tt_str_c(id)) && rest.ptr[strlen(id)] == ' ') {
        reached = (unsigned)(record.ptr[0] - '0') & 7u;
    }
    tt_buf_fini(&text);
    return reached;
}

void milestones_write(const char *root, const struct pod *pod, size_t index, const char *id,
                      unsigned reached)
{
    char path[VOLUMES_PATH_SIZE];
    char record[RECORD_SIZE + 1];
    if (path_of(root, pod, index, path) != TT_OK) {
        return;
    }
    /* IDs always fit. */
    (void)snprintf(record, sizeof record, "%u %-*s", reached, RECORD_SIZE - 2, id);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    ssize_t size = fd >= 0 ? write(fd, record, RECORD_SIZE) : -1;
    int failed = size < 0 ? errno : 0;
    if (fd >= 0) {
        (void)close(fd); /* the record is validated when read */
    }
    if (size != RECORD_SIZE) {
        TT_LOG(TT_LOG_WARN, "sync", "failed to checkpoint the container's state",
               TT_F_C("name", pod->name), TT_F_C("container", pod->containers[index].name),
               TT_F_C("err", failed != 0 ? strerror(failed) : "no space"));
    }
}
