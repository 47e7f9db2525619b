/* The HAProxy effector uses the runtime API, which accepts one line per connection and closes it
 * after the response.
 *
 *   write   DIALLING → EXCHANGING → DISCONNECTING → done
 *   watch   DIALLING → EXCHANGING → DISCONNECTING ─▶ unchanged: PAUSED ─▶ DIALLING ...
 *                                          └─▶ changed → done
 *
 * A watch is read-only and polls until something changes or it times out, so a failed server is
 * reported immediately and nothing is written while the state is stable. Writes are short and safe
 * to repeat: adding an existing server or removing a missing one only yields an error message, and
 * the next watch reports the actual state. */
#include "base/sm.h"
#include "lib/curl/dial.h"
#include "reconciler/provider/haproxy_text.h"
#include "reconciler/provider/provider.h"

enum {
    RUNNING_MAX = 512, /* one watch per load balancer */
    SHARE_MAX = 512,   /* load balancers are cluster-scoped */
    STARTS_PER_S = 1000,
    POLL_MS = 250,
    EXCHANGE_MS_MAX = 2000,
    ARENA_CHUNK = 16 << 10,
    READ_SIZE = 16 << 10,
    RESPONSE_SIZE_MAX = 4 << 20, /* over 2 KiB for each server, including the text of its check */
    LINE_SIZE_MAX = 15 << 10,    /* HAProxy's maximum line length */
};
enum state { DIALLING, EXCHANGING, DISCONNECTING, PAUSED, ENDING };

struct work {
    struct tt_effect_call *call; /* the dispatcher's, until tt_effect_done */
    struct tt_loop *loop;        /* borrowed */
    struct tt_sm sm;             /* enum state */
    bool is_watch;               /* otherwise a write */
    bool is_cancelled;           /* completes with the current state */
    struct tt_timer timer;       /* poll interval and exchange timeout; always open */
    struct tt_dial *dial;        /* while DIALLING */
    uv_tcp_t socket;             /* open from DIALLING to DISCONNECTING */
    uv_write_t write;
    struct tt_buf line;     /* the commands to send */
    struct tt_buf response; /* received so far */
    struct tt_buf result;   /* a watch's observed state, or a write's result */
    int code;               /* outcome of the call */
    struct tt_err err;      /* error of the call */
};

static bool is_sane(const struct tt_sm *sm, uint32_t state)
{
    const struct work *work = TT_CONTAINER_OF(sm, const struct work, sm);
    return (state == DIALLING || work->dial == NULL) && (state != PAUSED || work->is_watch);
}
#define TO(state) TT_SM_BIT(state)
static const struct tt_sm_state states[] = {
    [DIALLING] = {"dialling", TO(EXCHANGING) | TO(DISCONNECTING), false},
    [EXCHANGING] = {"exchanging", TO(DISCONNECTING), false},
    [DISCONNECTING] = {"disconnecting", TO(PAUSED) | TO(ENDING), false},
    [PAUSED] = {"paused", TO(DIALLING) | TO(ENDING), false},
    [ENDING] = {"ending", 0, true},
};
static const struct tt_sm_def machine = {"haproxy", states, 5, is_sane};

/* ---- completion ---- */

static void timer_closed(struct tt_timer *timer)
{
    struct work *work = TT_CONTAINER_OF(timer, struct work, timer);
    const struct tt_effect_end end = {
        .code = work->code,
        .result = work->code == TT_OK ? tt_buf_view(&work->result) : TT_STR_NONE,
        .message = work->code != TT_OK ? tt_str_c(tt_err_cause(&work->err)) : TT_STR("")};
    tt_effect_done(work->call, &end);
    tt_sm_fini(&work->sm);
    tt_buf_fini(&work->line);
    tt_buf_fini(&work->response);
    tt_buf_fini(&work->result);
    tt_free(work);
}

static void finish(struct work *work, int code)
{
    work->code = code;
    tt_sm_move(&work->sm, ENDING);
    tt_timer_close(&work->timer, timer_closed);
}

/* ---- one exchange ---- */

static void begin(struct work *work);

/* Reports whether the state equals the request's `seen`. */
static bool is_unchanged(const struct work *work)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, RESPONSE_SIZE_MAX);
    yyjson_val *seen = yyjson_obj_get(work->call->request, "seen");
    yyjson_doc *now = NULL;
    return tt_json_read(arena, tt_buf_view(&work->result), &now, NULL) == TT_OK &&
           tt_json_iequal(yyjson_doc_get_root(now), seen);
}

/* Processes the response after the connection is closed. */
static void handle_response(struct work *work)
{
    struct tt_str response = tt_buf_view(&work->response);
    tt_buf_reset(&work->result);
    if (!work->is_watch) {
        haproxy_read_errors(response, yyjson_obj_get(work->call->request, "orders"), &work->result);
        finish(work, TT_OK);
        return;
    }
    int r = haproxy_read(response, &work->result, &work->err);
    if (r == TT_OK && !tt_buf_ok(&work->result)) {
        r = TT_FAIL(&work->err, TT_ETOOLARGE, "the backend has too many servers");
    }
    if (r != TT_OK || work->is_cancelled || !is_unchanged(work)) {
        finish(work, r);
        return;
    }
    tt_sm_move(&work->sm, PAUSED);
    tt_timer_start(&work->timer, POLL_MS, 0);
}

static void hung_up(uv_handle_t *handle)
{
    struct work *work = handle->data;
    TT_CRASH_SCOPE(work->call->crash_context);
    if (work->code != TT_OK) {
        finish(work, work->code);
    } else {
        handle_response(work);
    }
}

static void hang_up(struct work *work, int code)
{
    if (tt_sm_state(&work->sm) == DISCONNECTING) {
        return; /* the first outcome wins */
    }
    if (work->dial != NULL) {
        tt_dial_cancel(work->dial);
        work->dial = NULL;
    }
    work->code = code;
    tt_timer_stop(&work->timer);
    tt_sm_move(&work->sm, DISCONNECTING);
    uv_close((uv_handle_t *)&work->socket, hung_up);
}

static void alloc_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
    struct work *work = handle->data;
    (void)suggested;
    char *at = tt_buf_reserve(&work->response, READ_SIZE);
    *ret = uv_buf_init(at, at != NULL ? READ_SIZE : 0);
}

static void received(uv_stream_t *stream, ssize_t size, const uv_buf_t *buf)
{
    struct work *work = stream->data;
    (void)buf;
    if (size > 0) {
        work->response.len += (size_t)size;
    } else if (size == UV_EOF) {
        hang_up(work, TT_OK);
    } else if (size < 0) {
        hang_up(work, TT_FAIL_UV(&work->err, (int)size, "read from the load balancer"));
    }
}

static void sent(uv_write_t *write, int status)
{
    struct work *work = write->data;
    if (status < 0) {
        hang_up(work, TT_FAIL_UV(&work->err, status, "write to the load balancer"));
    }
}

static void dialled(void *ctx, int code, const struct tt_err *err)
{
    struct work *work = ctx;
    uv_buf_t line = uv_buf_init(work->line.ptr, (unsigned)work->line.len);
    work->dial = NULL;
    if (code != TT_OK) {
        hang_up(work,
                TT_FAIL(&work->err, code, "cannot reach the load balancer: %s", tt_err_cause(err)));
        return;
    }
    tt_sm_move(&work->sm, EXCHANGING);
    work->write.data = work;
    int r = uv_read_start((uv_stream_t *)&work->socket, alloc_buffer, received);
    if (r == 0) {
        r = uv_write(&work->write, (uv_stream_t *)&work->socket, &line, 1, sent);
    }
    if (r < 0) {
        hang_up(work, TT_FAIL_UV(&work->err, r, "communicate with the load balancer"));
    }
}

static void begin(struct work *work)
{
    const struct tt_dial_request dial = {.server = tt_json_get_str(work->call->request, "server"),
                                         .socket = &work->socket,
                                         .done = dialled,
                                         .ctx = work};
    int r = uv_tcp_init(tt_loop_uv(work->loop), &work->socket);
    TT_ASSERT(r == 0); /* does not create a socket yet */
    work->socket.data = work;
    tt_buf_reset(&work->response);
    tt_timer_start(&work->timer, EXCHANGE_MS_MAX, 0);
    r = tt_dial_start(work->loop, &dial, &work->dial, &work->err);
    if (r != TT_OK) {
        hang_up(work, r);
    }
}

static void fired(struct tt_timer *timer)
{
    struct work *work = TT_CONTAINER_OF(timer, struct work, timer);
    if (tt_sm_state(&work->sm) == PAUSED) {
        tt_sm_move(&work->sm, DIALLING);
        begin(work);
    } else {
        hang_up(work, TT_FAIL(&work->err, TT_ETIMEOUT, "the load balancer does not respond"));
    }
}

/* ---- the effector ---- */

static bool read_request(struct work *work)
{
    yyjson_val *request = work->call->request;
    struct tt_str backend = tt_json_get_str(request, "section");
    work->is_watch = tt_str_eq_c(tt_json_get_str(request, "do"), "watch");
    return work->is_watch
               ? haproxy_write_query(&work->line, backend)
               : haproxy_write_commands(&work->line, backend, yyjson_obj_get(request, "orders"));
}

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    struct work *work = TT_NEW(struct work);
    call->work = work;
    work->call = call;
    work->loop = base->loop;
    tt_err_init(&work->err);
    tt_buf_init(&work->line, LINE_SIZE_MAX);
    tt_buf_init(&work->response, RESPONSE_SIZE_MAX);
    tt_buf_init(&work->result, TT_EFFECT_RESULT_SIZE_MAX);
    tt_timer_init(&work->timer, work->loop, fired);
    if (read_request(work)) {
        tt_sm_init(&work->sm, &machine, DIALLING);
        begin(work);
    } else {
        tt_sm_init(&work->sm, &machine, DISCONNECTING);
        finish(work, TT_FAIL(&work->err, TT_EINVALID, "invalid command for the load balancer"));
    }
}

/* Completes a watch with its current state, and aborts a write. */
static void cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct work *work = call->work;
    (void)self;
    work->is_cancelled = true;
    if (tt_sm_state(&work->sm) == PAUSED) {
        finish(work, TT_OK);
    } else if (!work->is_watch && tt_sm_state(&work->sm) != ENDING) {
        hang_up(work, TT_FAIL(&work->err, TT_ETIMEOUT, "the load balancer does not respond"));
    }
}

struct tt_effector *tt_haproxy_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct tt_effector *self = TT_NEW(struct tt_effector);
    (void)env; /* the effector has no settings */
    *self = (struct tt_effector){.class = class,
                                 .running_max = RUNNING_MAX,
                                 .namespace_max = SHARE_MAX,
                                 .starts_per_s = STARTS_PER_S,
                                 .start = start,
                                 .cancel = cancel};
    return self;
}
