/* A directory is listed with one name per line, and a file is cut to its last 4 MiB. Symbolic
 * links cannot lead out of /var/log, because a pod that mounts it could otherwise expose any file
 * of the node. */
#include "agent/server/node_logs.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/volumes/regular_file.h"
#include "base/loop.h"

enum { RESPONSE_SIZE_MAX = 4 << 20, PATH_SIZE_MAX = 4096, CHUNK_SIZE = 8 << 10 };

struct reading {
    uv_work_t work;
    struct tt_http_exchange *ex; /* NULL after a disconnect */
    struct tt_buf path;          /* relative to /var/log; NUL-terminated */
    struct tt_buf text;
    bool is_found;
};

static bool list_directory(int fd, struct tt_buf *text)
{
    DIR *directory = fdopendir(fd);
    if (directory == NULL) {
        close(fd);
        return false;
    }
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        if (entry->d_name[0] != '.') {
            tt_buf_printf(text, "%s%s\n", entry->d_name, entry->d_type == DT_DIR ? "/" : "");
        }
    }
    closedir(directory);
    return true;
}

static bool read_tail(int fd, off_t size, struct tt_buf *text)
{
    char chunk[CHUNK_SIZE];
    off_t at = size > RESPONSE_SIZE_MAX ? size - RESPONSE_SIZE_MAX : 0;
    ssize_t count = 1;
    while (at < size && count > 0) {
        count = pread(fd, chunk, size - at < CHUNK_SIZE ? (size_t)(size - at) : sizeof chunk, at);
        tt_buf_append(text, chunk, count > 0 ? (size_t)count : 0);
        at += count;
    }
    return count >= 0;
}

static void read_path(uv_work_t *work)
{
    struct reading *reading = work->data;
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_BENEATH};
    struct stat file;
    int root = open("/var/log", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0) {
        return;
    }
    int fd = (int)syscall(SYS_openat2, root, reading->path.ptr, &how, sizeof how);
    close(root);
    if (fd < 0) {
        return;
    }
    bool is_known = fstat(fd, &file) == 0;
    if (is_known && S_ISDIR(file.st_mode)) {
        int directory = openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        close(fd);
        reading->is_found = directory >= 0 && list_directory(directory, &reading->text);
        return;
    }
    fd = regular_file_reopen(fd, O_RDONLY);
    if (fd >= 0) {
        reading->is_found = is_known && read_tail(fd, file.st_size, &reading->text);
        close(fd);
    }
}

static void respond(uv_work_t *work, int status)
{
    struct reading *reading = work->data;
    (void)status; /* a cancelled read has found nothing */
    if (reading->ex != NULL) {
        tt_http_respond_text(reading->ex, reading->is_found ? 200 : 404, "text/plain",
                             reading->is_found ? tt_buf_view(&reading->text)
                                               : TT_STR("no such file below /var/log\n"));
    }
    tt_buf_fini(&reading->path);
    tt_buf_fini(&reading->text);
    tt_free(reading);
}

static void serve_logs(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path)
{
    struct reading *reading = TT_NEW(struct reading);
    reading->ex = ex;
    reading->work.data = reading;
    tt_buf_init(&reading->path, PATH_SIZE_MAX);
    tt_buf_init(&reading->text, RESPONSE_SIZE_MAX + 1);
    tt_buf_char(&reading->path, '.');
    for (uint32_t i = 1; i < path->count; i++) {
        tt_buf_printf(&reading->path, "/%.*s", TT_STR_ARG(path->segment[i]));
    }
    tt_buf_char(&reading->path, '\0');
    tt_http_set_user(ex, reading);
    if (!tt_buf_ok(&reading->path) ||
        uv_queue_work(tt_loop_uv(ctx), &reading->work, read_path, respond) != 0) {
        respond(&reading->work, 0);
    }
}

static void cancelled(void *ctx, struct tt_http_exchange *ex)
{
    struct reading *reading = tt_http_user(ex);
    (void)ctx;
    if (reading != NULL) {
        reading->ex = NULL;
    }
}

/* Every response is finite, so nothing needs to end early. */
static void drain(void *ctx)
{
    (void)ctx;
}

struct port_service node_logs_service(struct tt_loop *loop)
{
    return (struct port_service){"/logs/", serve_logs, cancelled, drain, loop};
}

static void serve_health(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path)
{
    (void)ctx;
    (void)path;
    tt_http_respond_text(ex, 200, "text/plain", TT_STR("ok"));
}

struct port_service node_health_service(void)
{
    return (struct port_service){"/healthz", serve_health, cancelled, drain, NULL};
}
