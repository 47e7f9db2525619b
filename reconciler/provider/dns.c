/* The DNS effector reads and writes record sets over TCP (RFC 7766), with one connection and one or
 * two messages per call.
 *
 *   DIALLING → REQUESTING ──response──▶ CLOSING → done
 *                ▲  └─ query first, then write ─┘
 *
 * A write lists the expected records as prerequisites, so the server itself prevents overwriting
 * foreign records, even if the write is delayed. If a repeated write finds that the records
 * already have the desired values, it has succeeded. If they had those values before the first
 * attempt, only the server can decide, and the write is sent.
 *
 * Every connection starts with a query. A tenant chooses the server and the records, and must not
 * be able to send arbitrary bytes to a service that is not a name server.
 *
 * The start of a call and the handling of each response count toward the namespace's CPU share.
 *
 * An error is reported once, when the socket is closed. Before the write is sent, nothing has
 * changed. Afterwards, the outcome is unknown without a response: TT_ETIMEOUT. */
#include "base/sm.h"
#include "lib/curl/dial.h"
#include "reconciler/engine/effects/allowed_networks.h"
#include "reconciler/provider/provider.h"
#include "reconciler/provider/record_set.h"

enum { RUNNING_MAX = 64, SHARE_MAX = 16, STARTS_PER_S = 500, READ_SIZE = 4096, DNS_PORT = 53 };
enum { PREFIX_SIZE = 2 }; /* length prefix of a message over TCP */
#define KEY_NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
enum state { DIALLING, REQUESTING, CLOSING };

struct dns_effector {
    struct tt_effector base;
    struct tt_dial_resolver *resolver; /* owned */
};
struct work {
    struct tt_effect_call *call;    /* the dispatcher's, until tt_effect_done */
    struct tt_sm sm;                /* enum state */
    struct tt_dial *dial;           /* while DIALLING */
    uv_tcp_t socket;                /* open from start() until closed() */
    uv_write_t write;               /* of the pending message */
    struct dns_record_set set;      /* desired records; in the call's arena */
    struct dns_record_set expected; /* a write's prerequisites */
    struct dns_key key;             /* in the call's arena */
    bool is_query;                  /* the pending message is a query */
    bool needs_write;               /* an update follows or is pending */
    bool is_written;                /* the update may have reached the server */
    struct dns_message request;     /* the pending message */
    uint8_t prefix[PREFIX_SIZE];    /* its length */
    struct tt_buf received;         /* the response, with its length prefix */
    struct tt_cpu_queue *cpu;       /* borrowed */
    struct tt_cpu_deferred reading; /* of the complete response */
    int code;                       /* outcome of the call */
    struct tt_buf result;           /* result of the call */
    struct tt_err err;              /* error of the call */
};

static bool is_sane(const struct tt_sm *sm, uint32_t state)
{
    const struct work *work = TT_CONTAINER_OF(sm, const struct work, sm);
    return state != REQUESTING || work->request.size > 0;
}
static const struct tt_sm_state states[] = {
    [DIALLING] = {"dialling", TT_SM_BIT(REQUESTING) | TT_SM_BIT(CLOSING), false},
    [REQUESTING] = {"requesting", TT_SM_BIT(REQUESTING) | TT_SM_BIT(CLOSING), false},
    [CLOSING] = {"closing", 0, true},
};
static const struct tt_sm_def machine = {"dns", states, 3, is_sane};

/* ---- completion ---- */

static void complete(struct tt_effect_call *call, int code, struct tt_str result,
                     const struct tt_err *err)
{
    const struct tt_effect_end end = {.code = code,
                                      .result = result,
                                      .message =
                                          code != TT_OK ? tt_str_c(tt_err_cause(err)) : TT_STR("")};
    tt_effect_done(call, &end);
}

static void work_free(struct work *work)
{
    tt_sm_fini(&work->sm);
    dns_message_free(&work->request);
    tt_buf_fini(&work->received);
    tt_buf_fini(&work->result);
    tt_free(work);
}

static void closed(uv_handle_t *handle)
{
    struct work *work = handle->data;
    struct tt_str result = work->code == TT_OK ? tt_buf_view(&work->result) : TT_STR("");
    complete(work->call, work->code, result, &work->err);
    work_free(work);
}

static void finish(struct work *work, int code)
{
    if (tt_sm_state(&work->sm) == CLOSING) {
        return; /* the first outcome wins */
    }
    work->code = code != TT_OK && work->is_written && code != TT_ECONFLICT && code != TT_EFORBIDDEN
                     ? TT_ETIMEOUT
                     : code;
    tt_sm_move(&work->sm, CLOSING);
    tt_list_remove(&work->reading.link);
    if (work->dial != NULL) {
        tt_dial_cancel(work->dial);
    }
    uv_close((uv_handle_t *)&work->socket, closed);
}

/* ---- responses ---- */

static void send_message(struct work *work, bool is_query);

static void handle_response(struct work *work, const struct dns_response *response)
{
    bool was_there = yyjson_is_true(yyjson_obj_get(work->call->request, "wasThere"));
    if (response->outcome == DNS_REJECTED) {
        finish(work, TT_FAIL(&work->err, TT_EFORBIDDEN, "%s", response->message));
    } else if (response->outcome == DNS_CHANGED) {
        finish(work, TT_FAIL(&work->err, TT_ECONFLICT, "the records were changed concurrently"));
    } else if (!work->is_query) {
        finish(work, TT_OK);
    } else if (!work->needs_write) {
        record_set_write_result(&work->set, response, work->call->arena, &work->result);
        finish(work, tt_buf_ok(&work->result)
                         ? TT_OK
                         : TT_FAIL(&work->err, TT_ETOOLARGE, "the records exceed the size limit"));
    } else if (work->call->is_repeated && !was_there &&
               record_set_matches(&work->set, response, work->call->arena)) {
        finish(work, TT_OK); /* an earlier attempt succeeded */
    } else {
        send_message(work, false);
    }
}

/* Returns the response without its length prefix, or TT_STR_NONE while it is incomplete. */
static struct tt_str response_of(const struct work *work)
{
    const uint8_t *bytes = (const uint8_t *)work->received.ptr;
    size_t size = work->received.len >= PREFIX_SIZE ? (size_t)bytes[0] << 8 | bytes[1] : SIZE_MAX;
    return size == SIZE_MAX || work->received.len < PREFIX_SIZE + size
               ? TT_STR_NONE
               : tt_str(work->received.ptr + PREFIX_SIZE, size);
}

static void read_response(struct tt_cpu_deferred *reading)
{
    struct work *work = TT_CONTAINER_OF(reading, struct work, reading);
    struct dns_response response;
    TT_CRASH_SCOPE(work->call->crash_context);
    const struct tt_cpu_step step = tt_cpu_share_begin(work->cpu->share, reading->account);
    int r =
        dns_response(&work->request, response_of(work), work->call->arena, &response, &work->err);
    tt_buf_reset(&work->received);
    if (r != TT_OK) {
        finish(work, r);
    } else {
        handle_response(work, &response);
    }
    tt_cpu_share_end(work->cpu->share, step);
}

/* ---- the socket ---- */

static void alloc_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
    struct work *work = handle->data;
    (void)suggested;
    char *at = tt_buf_reserve(&work->received, READ_SIZE);
    *ret = uv_buf_init(at, at != NULL ? READ_SIZE : 0);
}

static void received(uv_stream_t *stream, ssize_t size, const uv_buf_t *buf)
{
    struct work *work = stream->data;
    TT_CRASH_SCOPE(work->call->crash_context);
    (void)buf;
    if (size < 0) {
        finish(work, TT_FAIL_UV(&work->err, (int)size, "the name server closed the connection"));
        return;
    }
    work->received.len += (size_t)size;
    if (tt_sm_state(&work->sm) != REQUESTING || response_of(work).ptr == NULL) {
        return;
    }
    (void)uv_read_stop(stream); /* the server may close the connection while the response waits */
    if (!tt_cpu_queue_defer(work->cpu, &work->reading)) {
        read_response(&work->reading);
    }
}

static void sent(uv_write_t *write, int status)
{
    struct work *work = write->data;
    if (status < 0) {
        finish(work, TT_FAIL_UV(&work->err, status, "send to the name server"));
    }
}

static void send_message(struct work *work, bool is_query)
{
    dns_message_free(&work->request);
    int r = is_query
                ? dns_query(&work->set, &work->key, &work->request, &work->err)
                : dns_update(&work->set, &work->expected, &work->key, &work->request, &work->err);
    if (r != TT_OK) {
        finish(work, r);
        return;
    }
    work->is_query = is_query;
    work->is_written = !is_query;
    tt_sm_move(&work->sm, REQUESTING);
    work->prefix[0] = (uint8_t)(work->request.size >> 8);
    work->prefix[1] = (uint8_t)work->request.size;
    uv_buf_t parts[2] = {uv_buf_init((char *)work->prefix, PREFIX_SIZE),
                         uv_buf_init((char *)work->request.bytes, (unsigned)work->request.size)};
    work->write.data = work;
    r = uv_write(&work->write, (uv_stream_t *)&work->socket, parts, 2, sent);
    if (r == 0) {
        r = uv_read_start((uv_stream_t *)&work->socket, alloc_buffer, received);
    }
    if (r < 0) {
        finish(work, TT_FAIL_UV(&work->err, r, "communicate with the name server"));
    }
}

static void dialled(void *ctx, int code, const struct tt_err *err)
{
    struct work *work = ctx;
    TT_CRASH_SCOPE(work->call->crash_context);
    work->dial = NULL;
    if (code != TT_OK) {
        finish(work,
               TT_FAIL(&work->err, code, "cannot reach the name server: %s", tt_err_cause(err)));
        return;
    }
    send_message(work, true);
}

/* ---- the request ---- */

static int read_entry(struct tt_effect_call *call, const char *entry, const char *fallback,
                      const char **ret, struct tt_err *err)
{
    struct tt_str value = TT_STR_NONE;
    int r = tt_effect_secret(call, tt_json_get_str(call->request, "secret.namespace"),
                             tt_json_get_str(call->request, "secret.name"), tt_str_c(entry), &value,
                             err);
    if (r == TT_ENOTFOUND && fallback != NULL) {
        tt_err_init(err);
        *ret = fallback;
        return TT_OK;
    }
    value = tt_str_trim(value);
    *ret = r == TT_OK ? tt_arena_strndup(call->arena, value.ptr, value.len) : NULL;
    return r == TT_OK && *ret == NULL
               ? TT_FAIL(err, TT_ETOOLARGE, "the TSIG key exceeds the size limit")
               : r;
}

static int read_key(struct tt_effect_call *call, struct dns_key *ret, struct tt_err *err)
{
    *ret = (struct dns_key){.name = NULL};
    if (tt_json_get_str(call->request, "secret.name").len == 0) {
        return TT_OK;
    }
    int r = read_entry(call, "keyname", NULL, &ret->name, err);
    if (r == TT_OK && ret->name[strspn(ret->name, KEY_NAME_CHARACTERS)] != '\0') {
        return TT_FAIL(err, TT_EINVALID,
                       "the TSIG key's name may contain only letters, digits and \"-_.\"");
    }
    if (r == TT_OK) {
        r = read_entry(call, "secret", NULL, &ret->secret, err);
    }
    return r == TT_OK ? read_entry(call, "algorithm", "hmac-sha256", &ret->algorithm, err) : r;
}

static int read_request(struct work *work)
{
    struct tt_effect_call *call = work->call;
    struct tt_str verb = tt_json_get_str(call->request, "do");
    int r = record_set_read(call, "values", &work->set, &work->err);
    if (r == TT_OK) {
        r = record_set_read(call, "expected", &work->expected, &work->err);
    }
    if (r == TT_OK) {
        r = read_key(call, &work->key, &work->err);
    }
    work->needs_write = !tt_str_eq_c(verb, "look");
    if (tt_str_eq_c(verb, "remove")) {
        work->set.value_count = 0;
    }
    return r;
}

/* ---- the effector ---- */

static void start(struct tt_effector *self, struct tt_effect_call *call)
{
    struct work *work = TT_NEW(struct work);
    call->work = work;
    work->call = call;
    work->cpu = self->cpu;
    work->reading =
        (struct tt_cpu_deferred){.account = tt_cpu_account(call->ns), .run = read_response};
    tt_list_init(&work->reading.link);
    tt_err_init(&work->err);
    tt_buf_init(&work->received, DNS_MESSAGE_SIZE_MAX + PREFIX_SIZE + READ_SIZE);
    tt_buf_init(&work->result, TT_EFFECT_RESULT_SIZE_MAX);
    tt_sm_init(&work->sm, &machine, DIALLING);
    int r = uv_tcp_init(tt_loop_uv(self->loop), &work->socket);
    TT_ASSERT(r == 0); /* does not create a socket yet */
    work->socket.data = work;
    r = read_request(work);
    if (r == TT_OK) {
        const struct dns_effector *dns = TT_CONTAINER_OF(self, struct dns_effector, base);
        TT_AUTO_FREE char *networks = tt_allowed_networks_copy(call);
        const struct tt_dial_request dial = {.server = tt_json_get_str(call->request, "server"),
                                             .port = DNS_PORT,
                                             .socket = &work->socket,
                                             .resolver = dns->resolver,
                                             .tenant = call->ns,
                                             .networks = networks,
                                             .done = dialled,
                                             .ctx = work};
        r = tt_dial_start(self->loop, &dial, &work->dial, &work->err);
    }
    if (r != TT_OK) {
        finish(work, r);
    }
}

static void cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct work *work = call->work;
    (void)self;
    finish(work, TT_FAIL(&work->err, TT_ETIMEOUT, "the name server %.*s does not respond",
                         TT_STR_ARG(tt_json_get_str(call->request, "server"))));
}

static void free_effector(struct tt_effector *base)
{
    struct dns_effector *self = TT_CONTAINER_OF(base, struct dns_effector, base);
    tt_dial_resolver_free(self->resolver);
    tt_free(self);
}

struct tt_effector *tt_dns_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct dns_effector *self = TT_NEW(struct dns_effector);
    (void)env; /* the effector has no settings */
    self->resolver = tt_dial_resolver_new();
    self->base = (struct tt_effector){.class = class,
                                      .running_max = RUNNING_MAX,
                                      .namespace_max = SHARE_MAX,
                                      .starts_per_s = STARTS_PER_S,
                                      .is_cpu_metered = true,
                                      .start = start,
                                      .cancel = cancel,
                                      .free = free_effector};
    return &self->base;
}
