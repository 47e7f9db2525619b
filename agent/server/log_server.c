/* Each request is a stream that reads a block, filters it and writes it to the connection, pausing
 * while the connection is full. At the end of the file, a follower polls until the container has
 * exited and no more data arrives. A start can read a whole log, so one stream starts per iteration
 * of the loop, which also runs the probes of all pods.
 *
 * Files are opened under ROOT/logs with RESOLVE_BENEATH and without following symlinks, so a
 * container cannot redirect the path. After a rotation (the name has a new inode), the old file is
 * read to its end before the new one is opened. */
#include "agent/server/log_server.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/runtime/cri_config.h"
#include "agent/server/log_line.h"
#include "agent/volumes/regular_file.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/share.h"
#include "lib/http/uri.h"

enum {
    STREAMS_MAX = 128,
    BLOCK = 32 << 10,
    FOLLOW_MS = 200,
    SKIPPED_BLOCKS_MAX = 256, /* per FOLLOW_MS, divided among the streams */
    SPARSE_RATIO = 4,         /* a block counts as skipped if it is this many times its output */
};

struct log_server {
    struct log_server_config config; /* copy; its pointers are borrowed */
    struct tt_list streams;          /* active streams */
    struct tt_share_pool *shares;    /* owned; divides STREAMS_MAX among namespaces */
    struct tt_timer timer;           /* polls followed logs */
    struct tt_timer starter;         /* starts the oldest waiting stream */
    bool is_starting;                /* `starter` is running */
    int logs_fd;                     /* ROOT/logs; -1 until it exists */
    void (*closed)(void *ctx);       /* called once closing is complete */
    void *closed_ctx;
};
struct stream {
    struct tt_list link;         /* in server->streams */
    struct log_server *server;   /* borrowed; outlives its streams */
    struct tt_share *share;      /* NULL until admitted */
    struct tt_http_exchange *ex; /* its user pointer is this stream */
    struct sync_log_query query; /* in the exchange's arena */
    struct sync_log log;         /* location at the time of the request */
    char path[384];              /* relative to ROOT/logs */
    struct log_filter filter;
    struct tt_buf in;    /* read, not yet filtered */
    struct tt_buf out;   /* filtered, not yet written */
    uint64_t tail_lines; /* UINT64_MAX = all */
    uint64_t read_left;  /* bytes up to the end of the response; UINT64_MAX = unbounded */
    int fd;              /* the open log; -1 = none */
    bool follow;         /* wait for more data at the end */
    bool previous;       /* read the instance before the newest */
    bool is_started;     /* the file position is set */
    bool is_blocked;     /* the connection is full */
    bool is_rotating;    /* the rotated file has been at EOF once */
};

/* ---- files ---- */

static int open_beneath(struct log_server *server, const char *path)
{
    if (server->logs_fd < 0) {
        char logs[512];
        (void)snprintf(logs, sizeof logs, "%s/logs", server->config.root);
        server->logs_fd = open(logs, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    struct open_how how = {.flags = O_PATH | O_CLOEXEC,
                           .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
    return (int)syscall(SYS_openat2, server->logs_fd, path, &how, sizeof how);
}

/* Opens the log file with `suffix`. Returns false if it is missing or not a regular file. */
static bool open_log(struct stream *stream, const char *suffix)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s%s", stream->path, suffix);
    stream->fd = regular_file_reopen(open_beneath(stream->server, path), O_RDONLY);
    return stream->fd >= 0;
}

/* Reports whether the log's path with `suffix` refers to a file other than the open one. */
static bool is_other_file(const struct stream *stream, const char *suffix)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s%s", stream->path, suffix);
    struct stat opened;
    struct stat named;
    return fstat(stream->fd, &opened) == 0 &&
           fstatat(stream->server->logs_fd, path, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
           (opened.st_ino != named.st_ino || opened.st_dev != named.st_dev);
}

/* ---- streams ---- */

static void stream_free(struct stream *stream)
{
    tt_list_remove(&stream->link);
    tt_share_release(stream->share);
    if (stream->fd >= 0) {
        (void)close(stream->fd);
    }
    tt_buf_fini(&stream->in);
    tt_buf_fini(&stream->out);
    tt_free(stream);
}

static void stream_end(struct stream *stream)
{
    struct tt_http_exchange *ex = stream->ex;
    tt_http_set_user(ex, NULL);
    stream_free(stream);
    tt_http_stream_end(ex);
}

/* Writes the pending output. Returns false if the connection is full. */
static bool flush(struct stream *stream)
{
    if (stream->out.len > 0) {
        const struct tt_http_part part = {.bytes = tt_buf_view(&stream->out)};
        if (tt_http_stream_write(stream->ex, &part, 1) != TT_OK) {
            stream->is_blocked = true;
            return false;
        }
        tt_buf_reset(&stream->out);
    }
    return true;
}

/* Reads one block and returns its size, or 0 at the end of the file or on an error. */
static size_t fill(struct stream *stream)
{
    char *at = tt_buf_reserve(&stream->in, BLOCK);
    ssize_t size = at != NULL ? read(stream->fd, at,
                                     stream->read_left < BLOCK ? (size_t)stream->read_left : BLOCK)
                              : 0;
    if (size <= 0) {
        return 0;
    }
    stream->in.len += (size_t)size;
    stream->read_left -= (uint64_t)size;
    return (size_t)size;
}

static void filter(struct stream *stream)
{
    struct tt_str rest = tt_buf_view(&stream->in);
    size_t before = rest.len;
    log_filter_run(&stream->filter, &rest, (size_t)2 * LOG_RECORD_MAX, &stream->out);
    tt_buf_consume(&stream->in, before - rest.len);
}

/* Reports whether the stream follows an instance that is still running. */
static bool may_grow(struct stream *stream)
{
    struct sync_log now;
    return stream->follow &&
           sync_find_log(stream->server->config.sync, &stream->query, &now, NULL) == TT_OK &&
           now.attempt == stream->log.attempt && now.is_running;
}

enum at_end { AT_END_STOP, AT_END_WAIT, AT_END_READ };

/* Decides what to do at the end of the file. A rotated file may still grow while the runtime
 * switches to the new one, so it is closed only if it is still at EOF on the next poll. */
static enum at_end at_end(struct stream *stream, bool more)
{
    if (!stream->follow || !is_other_file(stream, "")) {
        return more ? AT_END_WAIT : AT_END_STOP;
    }
    if (!stream->is_rotating) {
        stream->is_rotating = true;
        return AT_END_WAIT;
    }
    stream->is_rotating = false;
    const char *next = is_other_file(stream, ".1") ? ".1" : ""; /* rotated again meanwhile */
    (void)close(stream->fd);
    return open_log(stream, next) ? AT_END_READ : AT_END_STOP;
}

/* Returns the number of blocks with little or no output after which a stream yields to the loop.
 * Such a stream would read much of the log before a full connection pauses it. */
static size_t skip_allowance(const struct log_server *server)
{
    size_t count = 0;
    for (const struct tt_list *node = server->streams.next; node != &server->streams;
         node = node->next) {
        count++;
    }
    return SKIPPED_BLOCKS_MAX / (count > 0 ? count : 1);
}

static void pump(struct stream *stream)
{
    if (!stream->is_started || !flush(stream)) {
        return;
    }
    size_t skips_left = skip_allowance(stream->server);
    while (!log_filter_is_full(&stream->filter)) { /* until the connection is full */
        /* Check before reading, so that an exiting container's last output is not missed. */
        bool more = may_grow(stream);
        size_t size = fill(stream);
        filter(stream);
        bool yields = stream->out.len * SPARSE_RATIO < size && --skips_left == 0;
        if (!flush(stream) || yields) {
            return;
        }
        enum at_end next = size > 0 ? AT_END_READ : at_end(stream, more);
        stream->is_rotating = stream->is_rotating && size == 0;
        if (next == AT_END_STOP) {
            break;
        }
        if (next == AT_END_WAIT) {
            return; /* the timer polls again */
        }
    }
    stream_end(stream);
}

static void drained(void *ctx, struct tt_http_exchange *ex)
{
    struct stream *stream = tt_http_user(ex);
    (void)ctx; /* unused */
    if (stream != NULL) {
        stream->is_blocked = false;
        pump(stream);
    }
}

static void timer_fired(struct tt_timer *timer)
{
    struct log_server *server = TT_CONTAINER_OF(timer, struct log_server, timer);
    struct tt_list *next;
    for (struct tt_list *node = server->streams.next; node != &server->streams; node = next) {
        next = node->next;
        struct stream *stream = TT_CONTAINER_OF(node, struct stream, link);
        if (!stream->is_blocked) {
            pump(stream);
        }
    }
}

/* ---- requests ---- */

static int read_query(struct stream *stream, const struct tt_http_request *request,
                      struct tt_err *err)
{
    struct tt_query query;
    uint64_t since_s = 0;
    int r = tt_query_parse(request->query, tt_http_arena(stream->ex), &query, err);
    stream->tail_lines = UINT64_MAX;
    stream->filter.bytes_max = UINT64_MAX;
    if (r == TT_OK) {
        r = tt_query_bool(&query, "follow", &stream->follow, err);
    }
    if (r == TT_OK) {
        r = tt_query_bool(&query, "previous", &stream->previous, err);
    }
    if (r == TT_OK) {
        r = tt_query_bool(&query, "timestamps", &stream->filter.timestamps, err);
    }
    if (r == TT_OK) {
        r = tt_query_u64(&query, "tailLines", &stream->tail_lines, err);
    }
    if (r == TT_OK) {
        r = tt_query_u64(&query, "limitBytes", &stream->filter.bytes_max, err);
    }
    if (r == TT_OK) {
        r = tt_query_u64(&query, "sinceSeconds", &since_s, err);
    }
    const struct tt_str *uid = r == TT_OK ? tt_query_get(&query, "podUID") : NULL;
    stream->query.uid = uid != NULL ? *uid : TT_STR("");
    const struct tt_str *since = r == TT_OK ? tt_query_get(&query, "sinceTime") : NULL;
    if (since != NULL && !tt_time_parse(*since, &stream->filter.since_ms)) {
        r = TT_FAIL(err, TT_EBADREQUEST, "sinceTime is not a valid timestamp");
    }
    uint64_t now_ms = tt_clock_wall_ms(stream->server->config.clock);
    if (since_s > 0 && since_s < now_ms / 1000) {
        stream->filter.since_ms = now_ms - since_s * 1000;
    }
    return r;
}

static int find(struct stream *stream, const struct tt_uri_path *path, struct tt_err *err)
{
    char file[CRI_LOG_PATH_SIZE];
    if (path->count != 4) {
        return TT_FAIL(err, TT_ENOTFOUND, "not found");
    }
    stream->share = tt_share_take(stream->server->shares, path->segment[1]);
    if (stream->share == NULL) {
        return TT_FAIL(err, TT_EBUSY,
                       "namespace %.*s has used its share of this node's concurrent log streams",
                       TT_STR_ARG(path->segment[1]));
    }
    stream->query = (struct sync_log_query){.namespace = path->segment[1],
                                            .pod = path->segment[2],
                                            .container = path->segment[3],
                                            .previous = stream->previous,
                                            .uid = stream->query.uid};
    int r = sync_find_log(stream->server->config.sync, &stream->query, &stream->log, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_FREE char *container = tt_str_xdup(path->segment[3]);
    cri_log_path(container, stream->log.attempt, file);
    const char *directory = strrchr(stream->log.directory, '/');
    TT_ASSERT(directory != NULL);
    (void)snprintf(stream->path, sizeof stream->path, "%s/%s", directory + 1, file);
    /* During a rotation, only the rotated file exists. */
    return open_log(stream, "") || open_log(stream, ".1")
               ? TT_OK
               : TT_FAIL_ERRNO(err, errno, "read the log %s", stream->path);
}

static void start(struct stream *stream)
{
    struct stat st;
    stream->read_left = UINT64_MAX;
    if (stream->tail_lines != UINT64_MAX && fstat(stream->fd, &st) == 0) {
        int64_t offset = log_tail_offset(stream->fd, st.st_size, stream->tail_lines);
        offset = offset > 0 ? offset : 0;
        (void)lseek(stream->fd, offset, SEEK_SET); /* a regular file */
        stream->read_left = stream->follow ? UINT64_MAX : (uint64_t)(st.st_size - offset);
    }
    stream->is_started = true;
    pump(stream);
}

static void starter_fired(struct tt_timer *timer)
{
    struct log_server *server = TT_CONTAINER_OF(timer, struct log_server, starter);
    for (struct tt_list *node = server->streams.next; node != &server->streams; node = node->next) {
        struct stream *stream = TT_CONTAINER_OF(node, struct stream, link);
        if (!stream->is_started) {
            start(stream);
            tt_timer_start(timer, 1, 0);
            return;
        }
    }
    server->is_starting = false;
}

static void begin(struct stream *stream)
{
    static const struct tt_http_header headers[] = {
        {{"content-type", 12}, {"text/plain", 10}},
    };
    struct log_server *server = stream->server;
    tt_http_set_user(stream->ex, stream);
    tt_http_stream_begin(stream->ex, 200, headers, 1, drained);
    if (!server->is_starting) {
        server->is_starting = true;
        tt_timer_start(&server->starter, 1, 0);
    }
}

static void on_request(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path)
{
    struct log_server *server = ctx;
    const struct tt_http_request *request = tt_http_request(ex);
    struct tt_err err;
    tt_err_init(&err);
    if (request->method != TT_HTTP_GET) {
        TT_IGNORE(TT_FAIL(&err, TT_EMETHOD, "logs support only GET"));
        port_respond_error(ex, &err);
        return;
    }
    struct stream *stream = TT_NEW(struct stream);
    stream->server = server;
    stream->ex = ex;
    stream->fd = -1;
    tt_buf_init(&stream->in, (size_t)2 * LOG_RECORD_MAX);
    tt_buf_init(&stream->out, (size_t)4 * LOG_RECORD_MAX);
    tt_list_push_back(&server->streams, &stream->link);
    int r = read_query(stream, request, &err);
    if (r == TT_OK) {
        r = find(stream, path, &err);
    }
    if (r != TT_OK) {
        stream_free(stream);
        port_respond_error(ex, &err);
        return;
    }
    begin(stream);
}

static void on_cancelled(void *ctx, struct tt_http_exchange *ex)
{
    struct stream *stream = tt_http_user(ex);
    (void)ctx; /* unused */
    if (stream != NULL) {
        stream_free(stream);
    }
}

static void on_drain(void *ctx)
{
    struct log_server *server = ctx;
    while (!tt_list_empty(&server->streams)) {
        stream_end(TT_CONTAINER_OF(server->streams.next, struct stream, link));
    }
}

/* ---- lifecycle ---- */

struct log_server *log_server_new(const struct log_server_config *config)
{
    struct log_server *server = TT_NEW(struct log_server);
    server->config = *config;
    server->shares = tt_share_pool_new(STREAMS_MAX);
    server->logs_fd = -1;
    tt_list_init(&server->streams);
    tt_timer_init(&server->timer, config->loop, timer_fired);
    tt_timer_init(&server->starter, config->loop, starter_fired);
    tt_timer_start(&server->timer, FOLLOW_MS, FOLLOW_MS);
    return server;
}

struct port_service log_server_service(struct log_server *server)
{
    return (struct port_service){"/containerLogs/", on_request, on_cancelled, on_drain, server};
}

static void timer_closed(struct tt_timer *timer)
{
    struct log_server *server = TT_CONTAINER_OF(timer, struct log_server, timer);
    void (*closed)(void *) = server->closed;
    void *closed_ctx = server->closed_ctx;
    TT_ASSERT(tt_list_empty(&server->streams));
    if (server->logs_fd >= 0) {
        (void)close(server->logs_fd);
    }
    tt_share_pool_free(server->shares);
    tt_free(server);
    closed(closed_ctx);
}

static void starter_closed(struct tt_timer *timer)
{
    tt_timer_close(&TT_CONTAINER_OF(timer, struct log_server, starter)->timer, timer_closed);
}

void log_server_close(struct log_server *server, void (*closed)(void *ctx), void *ctx)
{
    server->closed = closed;
    server->closed_ctx = ctx;
    tt_timer_close(&server->starter, starter_closed);
}
