/* Implements the protocol v4.channel.k8s.io, which has one stream each for errors, stdin, stdout,
 * stderr and the terminal size. Input starts once the server has accepted all streams. The session
 * ends with a Status on the error stream, which contains the exit code.
 *
 * Input is read when it is available and the link is not full. Regular files are always ready and
 * cannot be used with epoll, so they are read whenever the link is not full. */
#include "ctl/pods/remote.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "ctl/common/output.h"
#include "ctl/pods/link.h"
#include "ctl/pods/terminal.h"
#include "lib/json/json.h"

enum {
    MAILBOX_MAX = 16,
    READ_SIZE = 32 << 10,
    STATUS_MAX = 64 << 10,
    FAILED = 1,
    STALL_MS_MAX = 3600 * 1000
};
enum stream_id {
    STREAM_STATUS = 1,
    STREAM_IN = 3,
    STREAM_OUT = 5,
    STREAM_ERR = 7,
    STREAM_SIZE = 9
};

struct session {
    struct ctl_link link;
    const struct ctl_remote *remote; /* borrowed */
    struct tt_loop *loop;            /* owned; runs on the caller's thread */
    struct ctl_terminal terminal;    /* raw while the session runs */
    uv_poll_t input;                 /* standard input, unless it is a file */
    uv_signal_t resized;             /* SIGWINCH */
    uint32_t opened_count;           /* number of streams opened */
    uint32_t accepted_count;         /* number of streams that the server accepted */
    struct tt_buf status;            /* contents of the error stream */
    struct tt_err err;               /* code 0: no error */
    bool is_file;                    /* input is read without polling */
    bool is_polled;                  /* the `input` handle is open */
    bool has_ended;                  /* the link is closed */
};

/* ---- input ---- */

static void input_end(struct session *session)
{
    if (session->is_polled) {
        session->is_polled = false;
        uv_close((uv_handle_t *)&session->input, NULL);
    }
    session->is_file = false;
}

/* Reads and forwards one chunk of input. Returns false at EOF or on an error. */
static bool input_read(struct session *session)
{
    char bytes[READ_SIZE / 4];
    ssize_t size = read(STDIN_FILENO, bytes, sizeof bytes);
    if (size < 0 && (errno == EINTR || errno == EAGAIN)) {
        return true;
    }
    ctl_link_send(&session->link, STREAM_IN, tt_str(bytes, size > 0 ? (size_t)size : 0), size <= 0);
    return size > 0;
}

static void on_input(uv_poll_t *poll, int status, int events)
{
    struct session *session = poll->data;
    (void)status; /* read reports the error */
    (void)events;
    if (ctl_link_is_full(&session->link)) {
        (void)uv_poll_stop(poll); /* cannot fail */
    } else if (!input_read(session)) {
        input_end(session);
    }
}

/* Resumes reading input once the link accepts more data. */
static void input_resume(struct session *session)
{
    while (session->is_file && !ctl_link_is_full(&session->link)) {
        if (!input_read(session)) {
            input_end(session);
        }
    }
    if (session->is_polled) {
        (void)uv_poll_start(&session->input, UV_READABLE | UV_DISCONNECT, on_input);
    }
}

static void input_begin(struct session *session)
{
    int flags = fcntl(STDIN_FILENO, F_GETFL);
    int r = uv_poll_init(tt_loop_uv(session->loop), &session->input, STDIN_FILENO);
    /* Undo libuv's O_NONBLOCK, which would also affect the shell and our own output. */
    if (flags >= 0) {
        (void)fcntl(STDIN_FILENO, F_SETFL, flags);
    }
    session->input.data = session;
    session->is_polled = r == 0;
    session->is_file = r != 0;
    input_resume(session);
}

static void send_size(struct session *session)
{
    char text[64];
    size_t size = ctl_terminal_size(text, sizeof text);
    if (size > 0 && session->link.tunnel != NULL) {
        ctl_link_send(&session->link, STREAM_SIZE, tt_str(text, size), false);
    }
}

static void on_resized(uv_signal_t *handle, int signum)
{
    (void)signum;
    send_size(handle->data);
}

/* ---- the connection ---- */

static void open_stream(struct session *session, enum stream_id id, const char *type)
{
    const struct tt_http_header header = {TT_STR("streamtype"), tt_str_c(type)};
    ctl_link_stream(&session->link, id, &header, 1);
    session->opened_count++;
}

static void link_opened(struct ctl_link *link)
{
    struct session *session = TT_CONTAINER_OF(link, struct session, link);
    bool has_terminal = session->remote->has_terminal;
    open_stream(session, STREAM_STATUS, "error");
    if (session->remote->has_input) {
        open_stream(session, STREAM_IN, "stdin");
    }
    open_stream(session, STREAM_OUT, "stdout");
    open_stream(session, has_terminal ? STREAM_SIZE : STREAM_ERR,
                has_terminal ? "resize" : "stderr");
}

static void begin(struct session *session)
{
    if (session->remote->has_terminal) {
        send_size(session);
        /* Cannot fail for this signal. */
        (void)uv_signal_start(&session->resized, on_resized, SIGWINCH);
    }
    if (session->remote->has_input) {
        input_begin(session);
    }
}

static void write_out(struct session *session, FILE *out, struct tt_str bytes)
{
    if (fwrite(bytes.ptr, 1, bytes.len, out) != bytes.len || fflush(out) != 0) {
        ctl_link_close(&session->link); /* the reader has closed its end */
    }
}

static void link_event(struct ctl_link *link, const struct tt_spdy_event *event)
{
    struct session *session = TT_CONTAINER_OF(link, struct session, link);
    if (event->kind == TT_SPDY_REPLY) {
        if (++session->accepted_count == session->opened_count) {
            begin(session);
        }
    } else if (event->kind == TT_SPDY_DATA && event->id == STREAM_OUT) {
        write_out(session, stdout, event->bytes);
    } else if (event->kind == TT_SPDY_DATA && event->id == STREAM_ERR) {
        write_out(session, stderr, event->bytes);
    } else if (event->kind == TT_SPDY_DATA && event->id == STREAM_STATUS) {
        tt_buf_str(&session->status, event->bytes);
    }
}

static void link_writable(struct ctl_link *link)
{
    input_resume(TT_CONTAINER_OF(link, struct session, link));
}

static void link_closed(struct ctl_link *link, const struct tt_err *err)
{
    struct session *session = TT_CONTAINER_OF(link, struct session, link);
    session->has_ended = true;
    if (err != NULL && session->status.len == 0) { /* the Status follows all output */
        session->err = *err;
    }
    tt_loop_stop(session->loop);
}

/* ---- the loop ---- */

static void on_start(void *ctx)
{
    struct session *session = ctx;
    /* Cannot fail on a new loop. */
    (void)uv_signal_init(tt_loop_uv(session->loop), &session->resized);
    session->resized.data = session;
    session->link = (struct ctl_link){.loop = session->loop,
                                      .kubeconfig = session->remote->kubeconfig,
                                      .path = session->remote->path,
                                      .protocol = "v4.channel.k8s.io",
                                      .opened = link_opened,
                                      .event = link_event,
                                      .writable = link_writable,
                                      .closed = link_closed};
    if (ctl_link_open(&session->link, &session->err) != TT_OK) {
        session->has_ended = true;
        tt_loop_stop(session->loop);
    }
}

static void on_stop(void *ctx)
{
    struct session *session = ctx;
    input_end(session);
    uv_close((uv_handle_t *)&session->resized, NULL);
    TT_ASSERT(session->has_ended);
}

/* Returns the exit code from the final Status, or an error if it has none. */
static int exit_code_of(const struct session *session, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 4 * STATUS_MAX);
    yyjson_doc *doc = NULL;
    int64_t code = 0;
    if (session->status.len == 0 ||
        tt_json_read(arena, tt_buf_view(&session->status), &doc, NULL) != TT_OK) {
        return TT_FAIL(err, TT_ECLOSED, "the connection was closed before the session ended");
    }
    yyjson_val *status = yyjson_doc_get_root(doc);
    if (tt_str_eq_c(tt_json_get_str(status, "status"), "Success")) {
        return TT_OK;
    }
    yyjson_val *cause = yyjson_arr_get_first(tt_json_get(status, "details.causes"));
    if (tt_str_eq_c(tt_json_get_str(cause, "reason"), "ExitCode") &&
        tt_str_to_i64(tt_json_get_str(cause, "message"), &code) && code > 0) {
        return (int)(code <= UINT8_MAX ? code : FAILED);
    }
    struct tt_str message = tt_json_get_str(status, "message");
    if (tt_str_eq_c(tt_json_get_str(status, "reason"), "ServiceUnavailable")) {
        return TT_FAIL(err, TT_ECLOSED, "%.*s", TT_STR_ARG(message));
    }
    /* Print the runtime's message separately: it is long, and the cause is at its end. */
    ctl_print_to(stderr, "%.*s\n", TT_STR_ARG(message));
    return TT_FAIL(err, TT_EBADREQUEST, "the session failed to start");
}

int ctl_remote_run(const struct ctl_remote *remote, struct tt_err *err)
{
    struct session session = {.remote = remote};
    const struct tt_loop_config config = {.name = "session",
                                          .mailbox_max = MAILBOX_MAX,
                                          .on_start = on_start,
                                          .on_stop = on_stop,
                                          .ctx = &session,
                                          .stall_ms_max = STALL_MS_MAX}; /* may block on the user */
    tt_err_init(&session.err);
    tt_buf_init(&session.status, STATUS_MAX);
    int r = remote->has_terminal ? ctl_terminal_raw(&session.terminal, err) : TT_OK;
    if (r == TT_OK) {
        session.loop = tt_loop_new(&config, err);
        r = session.loop != NULL ? TT_OK : TT_EINTERNAL;
    }
    if (r == TT_OK) {
        tt_loop_run_here(session.loop);
        r = session.err.code;
        *err = session.err;
    }
    ctl_terminal_restore(&session.terminal);
    tt_loop_free(session.loop);
    ctl_link_fini(&session.link);
    if (r == TT_OK) {
        r = exit_code_of(&session, err);
    }
    tt_buf_fini(&session.status);
    return r;
}
