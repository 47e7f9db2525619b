/* Each source is one API call. All calls share one loop and one HTTP/2 connection, and the loop
 * stops when the last call ends.
 *
 * Lines of different sources never mix, because a partial line is buffered until it is complete. If
 * standard output is closed, all streams stop. */
#include "ctl/pods/log_stream.h"

#include <stdio.h>

#include "base/loop.h"
#include "base/version.h"
#include "ctl/common/output.h"

enum { MAILBOX_MAX = 16, LINE_SIZE_MAX = 1 << 20 };

struct stream {
    struct tt_api_call call;             /* call.ctx is the stream */
    struct log_run *log_run;             /* borrowed; NULL before start_one */
    const struct ctl_log_source *source; /* borrowed; NULL before start_one */
    struct tt_buf line;                  /* the incomplete line */
};
struct log_run {
    const struct ctl_log_show *show; /* borrowed */
    struct tt_loop *loop;            /* owned; runs on the caller's thread */
    struct tt_api_client *client;    /* closed when the loop stops */
    struct stream *streams;          /* one per source */
    size_t next;                     /* index of the next stream to start */
    size_t running;                  /* at most show->concurrency */
    size_t failed;                   /* number of failed streams */
    bool is_stopped;                 /* standard output is closed, or the loop stops */
    struct tt_err err;               /* the first failure; code TT_OK if none */
};

static void start_streams(struct log_run *log_run);

static void write_out(struct log_run *log_run, struct tt_str bytes)
{
    bool ok = fwrite(bytes.ptr, 1, bytes.len, stdout) == bytes.len;
    if (!ok && !log_run->is_stopped) {
        log_run->is_stopped = true;
        tt_loop_stop(log_run->loop);
    }
}

static void write_line(struct stream *stream)
{
    if (stream->log_run->show->prefix) {
        write_out(stream->log_run, tt_str_c(stream->source->prefix));
    }
    write_out(stream->log_run, tt_buf_view(&stream->line));
    tt_buf_reset(&stream->line);
}

/* Writes complete lines with their prefix. A line longer than LINE_SIZE_MAX is written in
 * chunks. */
static void write_lines(struct stream *stream, struct tt_str bytes)
{
    while (bytes.len > 0) {
        ptrdiff_t end = tt_str_find(bytes, '\n');
        size_t size = end >= 0 ? (size_t)end + 1 : bytes.len;
        size_t available = LINE_SIZE_MAX - stream->line.len;
        size = size < available ? size : available;
        tt_buf_str(&stream->line, tt_str_head(bytes, size));
        TT_ASSERT(tt_buf_ok(&stream->line));
        bytes = tt_str_skip(bytes, size);
        if (stream->line.len == LINE_SIZE_MAX || stream->line.ptr[stream->line.len - 1] == '\n') {
            write_line(stream);
        }
    }
}

static void on_data(struct tt_api_call *call, struct tt_str bytes)
{
    struct stream *stream = call->ctx;
    if (stream->log_run->show->prefix || stream->log_run->show->concurrency > 1) {
        write_lines(stream, bytes);
    } else {
        write_out(stream->log_run, bytes);
    }
    if (fflush(stdout) != 0) {
        write_out(stream->log_run, TT_STR("\n")); /* fails again, which stops the loop */
    }
}

/* Records a failure. It is printed here only if there are several sources; otherwise the caller
 * reports it. */
static void record_failure(struct log_run *log_run, const struct ctl_log_source *source,
                           const struct tt_err *err)
{
    log_run->failed++;
    if (log_run->show->sources->count > 1) {
        ctl_print_error(source->label, err);
    }
    if (log_run->err.code == TT_OK) {
        log_run->err = *err;
    }
}

static void on_done(struct tt_api_call *call, const struct tt_err *err)
{
    struct stream *stream = call->ctx;
    struct log_run *log_run = stream->log_run;
    log_run->running--;
    if (stream->line.len > 0 && !log_run->is_stopped) {
        tt_buf_char(&stream->line, '\n');
        write_line(stream);
    }
    if (err != NULL && !log_run->is_stopped) {
        record_failure(log_run, stream->source, err);
    }
    start_streams(log_run);
}

static int start_one(struct log_run *log_run, struct tt_err *err)
{
    size_t index = log_run->next++;
    struct stream *stream = &log_run->streams[index];
    stream->log_run = log_run;
    stream->source = &log_run->show->sources->items[index];
    tt_buf_init(&stream->line, LINE_SIZE_MAX + 1);
    stream->call = (struct tt_api_call){.method = "GET",
                                        .path = tt_str_c(stream->source->path),
                                        .accept = "text/plain, */*",
                                        .timeout_ms = log_run->show->timeout_ms,
                                        .data = on_data,
                                        .done = on_done,
                                        .ctx = stream};
    return tt_api_call_start(log_run->client, &stream->call, err);
}

static void start_streams(struct log_run *log_run)
{
    while (!log_run->is_stopped && log_run->next < log_run->show->sources->count &&
           log_run->running < log_run->show->concurrency) {
        struct tt_err cause;
        tt_err_init(&cause);
        if (start_one(log_run, &cause) == TT_OK) {
            log_run->running++;
        } else {
            record_failure(log_run, &log_run->show->sources->items[log_run->next - 1], &cause);
        }
    }
    if (log_run->running == 0) {
        tt_loop_stop(log_run->loop);
    }
}

static void on_start(void *ctx)
{
    start_streams(ctx);
}

static void on_stop(void *ctx)
{
    struct log_run *log_run = ctx;
    log_run->is_stopped = true;
    tt_api_client_close(log_run->client, NULL, NULL);
}

static int run(struct log_run *log_run, struct tt_err *err)
{
    const struct tt_loop_config loop = {.name = "logs",
                                        .mailbox_max = MAILBOX_MAX,
                                        .on_start = on_start,
                                        .on_stop = on_stop,
                                        .ctx = log_run};
    log_run->loop = tt_loop_new(&loop, err);
    if (log_run->loop == NULL) {
        return err->code;
    }
    const struct tt_api_client_config client = {.loop = log_run->loop,
                                                .kubeconfig = log_run->show->kubeconfig,
                                                .user_agent = "tuttictl/" TT_VERSION_TEXT};
    int r = tt_api_client_new(&client, &log_run->client, err);
    if (r == TT_OK) {
        tt_loop_run_here(log_run->loop);
        r = log_run->err.code;
        *err = log_run->err;
    }
    tt_loop_free(log_run->loop);
    if (log_run->failed > 0 && log_run->show->sources->count > 1) {
        tt_err_init(err);
        return TT_FAIL(err, r, "failed to read %zu of %zu logs", log_run->failed,
                       log_run->show->sources->count);
    }
    return r;
}

int ctl_log_show(const struct ctl_log_show *show, struct tt_err *err)
{
    TT_ASSERT(show->concurrency > 0);
    struct log_run log_run = {.show = show};
    tt_err_init(&log_run.err);
    log_run.streams = tt_xcalloc(show->sources->count, sizeof log_run.streams[0]);
    int r = run(&log_run, err);
    for (size_t i = 0; i < show->sources->count; i++) {
        tt_buf_fini(&log_run.streams[i].line);
    }
    tt_free(log_run.streams);
    return r;
}
