/* Activity polling and task token callbacks.
 * A worker claims a Task by writing its status against the revision that it read, so only one
 * worker gets it. A token starts with the name of its Task and is compared in full with the Task's
 * token, so knowing the name is not enough.
 * Activities and Tasks are read from the local version, because a write that is based on a stale
 * Task conflicts. A conflict or a rejection is followed by a linearizable read. */
#include "api/stepfunctions/call.h"
#include "api/stepfunctions/work.h"

#include <openssl/crypto.h>

enum {
    POLL_MS = 60 * 1000,
    CHOICES = 8, /* spreads concurrent pollers over several Tasks */
    TRIES_MAX = 16,
};

/* ---- GetActivityTask ---- */

static int search(struct api_request *rq, struct tt_version *version, struct tt_err *err);

static void on_claim(struct states_call *call)
{
    if (call->http_status == 200) {
        yyjson_val *input = tt_json_get(call->out, "spec.input");
        states_respond(call, TT_JSON_BUILD(call->doc, "{taskToken: %, input: %}",
                                           TT_IN(tt_json_get_str(call->out, "spec.token")),
                                           TT_IN(states_json_text(call, input))));
    } else if (call->http_status == 409 || call->http_status == 404) {
        api_barrier(call->rq, search);
    } else {
        states_forward_error(call);
    }
}

/* Replaces the status of the Task that was just read. */
static void put_status(struct states_call *call, yyjson_mut_val *status,
                       void (*next)(struct states_call *call))
{
    yyjson_mut_val *task = yyjson_val_mut_copy(call->doc, call->out);
    bool ok = status != NULL && tt_json_put(call->doc, task, TT_STR("status"), status);
    const struct states_subrequest request = {.method = TT_HTTP_PUT,
                                              .plural = "tasks",
                                              .name = call->name,
                                              .suffix = "/status",
                                              .body = ok ? task : NULL,
                                              .next = next};
    states_send(call, &request);
}

static void on_candidate(struct states_call *call)
{
    if (call->http_status == 200 && tt_json_get_str(call->out, "status.phase").len == 0) {
        put_status(call,
                   TT_JSON_BUILD(call->doc, "{phase: %, worker: %?}", TT_IN("Running"),
                                 TT_IN(states_text(call, "workerName"))),
                   on_claim);
    } else if (call->http_status == 200 || call->http_status == 404) {
        api_barrier(call->rq, search);
    } else {
        states_forward_error(call);
    }
}

/* Returns the API worker's own Task index, which is created on the first poll. */
static struct states_work *work_of(struct tt_api_worker *worker)
{
    if (worker->dialect_state == NULL) {
        worker->dialect_state = states_work_new();
    }
    return worker->dialect_state;
}

static int search(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct states_call *call = rq->dialect_op;
    struct states_work *work = work_of(rq->worker);
    uint64_t now_ms = api_now_ms(rq->worker);
    uint8_t random = 0;
    bool has_reserved;
    if (!states_work_sync(work, version, rq->worker->scratch)) {
        api_barrier(rq, search); /* yield to the loop between steps */
        return TT_OK;
    }
    api_worker_random(rq->worker, &random, sizeof random);
    struct tt_str name =
        states_work_find(work, call->ns, call->arn, random % CHOICES + 1, now_ms, &has_reserved);
    const char *copy = tt_arena_strndup(call->arena, name.ptr, name.len);
    call->name = tt_str(copy, copy != NULL ? name.len : 0);
    const struct states_subrequest request = {
        .plural = "tasks", .name = call->name, .suffix = STATES_LOCAL_READ, .next = on_candidate};
    if (call->name.len > 0) {
        int r = api_signature_confirm(rq, version, err); /* the poll may have waited for a minute */
        if (r != TT_OK) {
            return r;
        }
        states_send(call, &request);
    } else if (now_ms < call->deadline_ms) {
        /* A claim that is abandoned publishes no version. */
        uint64_t wait_ms = has_reserved ? STATES_RESERVATION_MS : call->deadline_ms - now_ms;
        api_wait(rq, tt_version_revision(version), wait_ms, search);
    } else {
        states_respond(
            call, TT_JSON_BUILD(call->doc, "{taskToken: %}", TT_IN(yyjson_mut_null(call->doc))));
    }
    return TT_OK;
}

static void get_task(struct states_call *call);

static void on_activity(struct states_call *call)
{
    if (call->http_status == 200) {
        call->deadline_ms = api_now_ms(call->rq->worker) + POLL_MS;
        call->rq->is_up_to_date = true; /* a Task that this version lacks ends the wait */
        api_read_version(call->rq, search);
    } else if (!call->is_retry) {
        call->is_retry = true;
        get_task(call);
    } else if (call->http_status == 404) {
        states_fail_missing(call, "ActivityDoesNotExist");
    } else {
        states_forward_error(call);
    }
}

/* Reads the Activity, linearizably if call->is_retry is set. */
static void get_task(struct states_call *call)
{
    states_send_activity(call, TT_HTTP_GET, call->is_retry ? NULL : STATES_LOCAL_READ, on_activity);
}

static void begin_poll(struct states_call *call)
{
    if (states_may_wait(call, "ActivityWorkerLimitExceeded")) {
        get_task(call);
    }
}

/* ---- task token callbacks ---- */

static void on_token_task(struct states_call *call);

/* Reads the Task, linearizably if call->is_retry is set. */
static void get_token_task(struct states_call *call)
{
    const struct states_subrequest request = {.plural = "tasks",
                                              .name = call->name,
                                              .suffix = call->is_retry ? NULL : STATES_LOCAL_READ,
                                              .next = on_token_task};
    states_send(call, &request);
}

static void on_put_status(struct states_call *call)
{
    if (call->http_status == 200) {
        states_respond(call, yyjson_mut_obj(call->doc));
    } else if ((call->http_status == 409 && ++call->tries < TRIES_MAX) ||
               call->http_status == 404) {
        call->is_retry = true;
        get_token_task(call); /* concurrent heartbeat or deletion */
    } else {
        states_forward_error(call);
    }
}

static void on_token_task(struct states_call *call)
{
    struct tt_str token = states_text(call, "taskToken");
    struct tt_str expected = tt_json_get_str(call->out, "spec.token");
    struct tt_str phase = tt_json_get_str(call->out, "status.phase");
    bool is_finished = tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed");
    bool is_match =
        expected.len == token.len && CRYPTO_memcmp(expected.ptr, token.ptr, token.len) == 0;
    if (call->http_status == 200 && !is_finished && is_match) {
        call->found(call);
    } else if (!call->is_retry && (call->http_status == 200 || call->http_status == 404)) {
        call->is_retry = true;
        get_token_task(call);
    } else if (call->http_status == 404 || (call->http_status == 200 && is_finished)) {
        states_fail(call, "TaskTimedOut", "Task Timed Out: 'Provided task does not exist anymore'");
    } else if (call->http_status != 200) {
        states_forward_error(call);
    } else {
        states_fail(call, "InvalidToken", "Invalid Token: 'Invalid token'");
    }
}

/* Reads the Task named by the request's taskToken and verifies the token, then calls found to write
 * the status. */
static void with_token(struct states_call *call, void (*found)(struct states_call *call))
{
    struct tt_str token = states_text(call, "taskToken");
    ptrdiff_t dot = tt_str_find(token, '.');
    for (ptrdiff_t at = dot; at >= 0;) { /* find the last dot; names may contain dots */
        dot = at;
        ptrdiff_t next = tt_str_find(tt_str_skip(token, (size_t)at + 1), '.');
        at = next >= 0 ? at + 1 + next : -1;
    }
    call->name = tt_str_head(token, dot > 0 ? (size_t)dot : 0);
    call->found = found;
    bool is_name = call->name.len > 0;
    for (size_t i = 0; i < call->name.len; i++) {
        char c = call->name.ptr[i];
        is_name =
            is_name && ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '.');
    }
    if (is_name) {
        get_token_task(call);
    } else {
        states_fail(call, "InvalidToken", "Invalid Token: 'Invalid token'");
    }
}

/* Returns status.worker, which every status write preserves because the execution may not have
 * observed the claim yet. */
static struct tt_str worker_of(const struct states_call *call)
{
    return tt_json_get_str(call->out, "status.worker");
}

static void succeed_found(struct states_call *call)
{
    yyjson_doc *doc = NULL;
    if (tt_json_read(call->arena, states_text(call, "output"), &doc, NULL) != TT_OK) {
        states_fail(call, "InvalidOutput", "Invalid Output: 'the output is not valid JSON'");
        return;
    }
    put_status(call,
               TT_JSON_BUILD(call->doc, "{phase: %, worker: %?, output: %}", TT_IN("Succeeded"),
                             TT_IN(worker_of(call)), TT_IN(yyjson_doc_get_root(doc))),
               on_put_status);
}

static void succeed(struct states_call *call)
{
    with_token(call, succeed_found);
}

static void fail_found(struct states_call *call)
{
    put_status(call,
               TT_JSON_BUILD(call->doc, "{phase: %, worker: %?, error: %?, cause: %?}",
                             TT_IN("Failed"), TT_IN(worker_of(call)),
                             TT_IN(states_text(call, "error")), TT_IN(states_text(call, "cause"))),
               on_put_status);
}

static void fail(struct states_call *call)
{
    with_token(call, fail_found);
}

static void heartbeat_found(struct states_call *call)
{
    char now[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format(tt_clock_wall_ms(call->rq->worker->api->config.clock), now);
    put_status(call,
               TT_JSON_BUILD(call->doc, "{phase: %, worker: %?, heartbeatTime: %}",
                             TT_IN("Running"), TT_IN(worker_of(call)), TT_IN(tt_str(now, size))),
               on_put_status);
}

static void heartbeat(struct states_call *call)
{
    with_token(call, heartbeat_found);
}

const struct states_operation states_task_operations[] = {
    {"GetActivityTask", begin_poll},
    {"SendTaskSuccess", succeed},
    {"SendTaskFailure", fail},
    {"SendTaskHeartbeat", heartbeat},
    {NULL, NULL},
};
