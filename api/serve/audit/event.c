/* Takes an event's members from what the server has verified or parsed, never from free text.
 *
 * The counter bounds what clients without any permission can write to the log: per second and
 * worker, a share of distinct events for each tenant, then one without an object, and after
 * EVENTS_MAX one for all other tenants. Failure: a batch that does not commit is proposed again,
 * while new events are counted for the next. */
#include "api/serve/audit/event.h"

#include "api/serve/dialect.h"
#include "api/serve/selection.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "lib/http/tenant.h"
#include "store/usage.h"

enum {
    EVENTS_MAX = 128,
    TENANT_EVENTS_MAX = 32,
    FREE_DIVISOR = 3, /* a tenant holds at most a third as many events as still fit */
    ANONYMOUS_EVENTS_MAX = 4,
    EVENT_SIZE_MAX = 8 * TT_AUDIT_TEXT_SIZE_MAX,
    FLUSH_MS = 900,
};
#define ANONYMOUS "system:anonymous"

static struct tt_str or_else(struct tt_str given, struct tt_str fallback)
{
    return given.len > 0 ? given : fallback;
}

static struct tt_str key_of(struct api_request *rq)
{
    struct tt_buf *buf = &rq->worker->key;
    const struct api_path *path = &rq->path;
    if (rq->key.len > 0 || !api_path_is_resource(path)) {
        return rq->key;
    }
    struct tt_object_ref ref = {path->group, path->resource, path->ns, path->name};
    if (rq->kind != NULL) {
        ref = api_ref(rq, path->name);
    }
    ref.name = or_else(ref.name, api_selectors_exact(rq, "metadata.name"));
    bool is_named = ref.name.len > 0 && (ref.ns.len > 0 || path->name.len > 0);
    tt_buf_reset(buf);
    if (!is_named || tt_key_object(buf, &ref, NULL) != TT_OK) {
        ref.name = TT_STR("");
        tt_buf_reset(buf);
        if (tt_key_list_prefix(buf, &ref, NULL) != TT_OK) {
            return TT_STR("");
        }
    }
    return tt_str_c(tt_arena_strndup(rq->arena, buf->ptr, buf->len));
}

static struct tt_str api_of(const struct api_request *rq)
{
    if (rq->dialect != NULL) {
        return tt_str_c(rq->dialect->name);
    }
    if (tt_http_exchange_server(rq->ex) == rq->worker->console_server) {
        return TT_STR("console");
    }
    if (rq->subject.kind == TT_SUBJECT_SITE) {
        return TT_STR("site");
    }
    struct tt_str path = tt_http_request(rq->ex)->path; /* before any rewrite */
    if (tt_str_starts(path, TT_STR("/tutti/v1/terraform/"))) {
        return TT_STR("terraform");
    }
    return TT_STR("");
}

/* Returns the host of "host:port" or "[host]:port". */
static struct tt_str address_of(const struct api_request *rq)
{
    const char *remote = tt_http_remote(rq->ex), *colon = strrchr(remote, ':');
    size_t size = colon != NULL ? (size_t)(colon - remote) : 0;
    return remote[0] == '[' && size >= 2 ? tt_str(remote + 1, size - 2) : tt_str(remote, size);
}

static struct tt_str verb_of(const struct api_request *rq)
{
    if (api_path_is_resource(&rq->path)) {
        return tt_str_c(tt_verb_name(rq->verb));
    }
    return rq->http->method == TT_HTTP_GET ? TT_STR("get") : TT_STR("post");
}

static void set_caller(const struct api_request *rq, struct tt_audit_event *event)
{
    const struct tt_subject *caller = &rq->subject;
    bool is_granted = false;
    if (rq->claims != NULL) {
        caller = api_claims_caller(rq->claims, &is_granted);
    }
    event->user = or_else(is_granted ? rq->subject.user : caller->user, TT_STR(ANONYMOUS));
    event->impersonator = is_granted ? caller->user : TT_STR("");
    event->is_system = caller->kind != TT_SUBJECT_USER && caller->kind != TT_SUBJECT_ANONYMOUS;
}

/* Returns the key of the binding, or the group, that authorized the request. */
static struct tt_str binding_of(const struct api_request *rq)
{
    if (rq->subject.kind != TT_SUBJECT_USER || rq->path.access == TT_ACCESS_PUBLIC) {
        return TT_STR("");
    }
    const struct tt_str admins = TT_STR(TT_GROUP_ADMINS);
    return tt_subject_in_group(&rq->subject, admins) ? admins : rq->binding;
}

struct tt_audit_event api_audit_event(struct api_request *rq, const struct tt_audit_event *given)
{
    struct tt_audit_event event = given != NULL ? *given : (struct tt_audit_event){.code = 0};
    if (event.user.len == 0) {
        set_caller(rq, &event);
    }
    if (event.key.len == 0) {
        event.key = key_of(rq);
    }
    if (event.detail.len == 0 && rq->path.route != NULL) {
        event.detail = tt_str_c(rq->path.route->path); /* a wildcard's suffix is free text */
    }
    event.verb = or_else(event.verb, verb_of(rq));
    event.subresource = or_else(event.subresource, rq->path.subresource);
    event.source = address_of(rq);
    event.binding = or_else(event.binding, event.code < 400 ? binding_of(rq) : TT_STR(""));
    event.api = or_else(event.api, api_of(rq));
    return event;
}

/* ---- counting ---- */

struct api_audit_counter {
    struct tt_api_worker *worker;
    struct tt_arena *arena;                       /* owned */
    struct tt_audit_event events[EVENTS_MAX + 1]; /* their strings are in the arena */
    size_t count;
    struct tt_buf batch; /* encoded events that are not known to be committed */
    struct tt_propose_op op;
    bool is_proposing;
    uint64_t due_ms; /* monotonic */
};

struct api_audit_counter *api_audit_counter_new(struct tt_api_worker *worker)
{
    struct api_audit_counter *counter = TT_NEW(struct api_audit_counter);
    counter->worker = worker;
    counter->arena = tt_arena_new(4096, 2 * EVENTS_MAX * EVENT_SIZE_MAX);
    tt_buf_init(&counter->batch, TT_TXN_SIZE_MAX / 2);
    return counter;
}

void api_audit_counter_free(struct api_audit_counter *counter)
{
    if (counter != NULL) {
        tt_arena_free(counter->arena);
        tt_buf_fini(&counter->batch);
        tt_free(counter);
    }
}

enum { TEXT_COUNT = 9 };

static void texts_of(struct tt_audit_event *event, struct tt_str *ret[TEXT_COUNT])
{
    struct tt_str *texts[TEXT_COUNT] = {&event->user,   &event->key,     &event->verb,
                                        &event->source, &event->detail,  &event->subresource,
                                        &event->api,    &event->binding, &event->impersonator};
    memcpy(ret, texts, sizeof texts);
}

/* Returns the tenant of the event's real caller. */
static struct tt_str tenant_of(const struct tt_audit_event *event)
{
    return tt_http_tenant_of(or_else(event->impersonator, event->user));
}

/* Returns how many distinct events a tenant may hold. The share shrinks as the counter fills, so
 * that several flooding tenants still leave space for the others. */
static size_t share_of(const struct api_audit_counter *counter, struct tt_str tenant)
{
    size_t free_count = EVENTS_MAX - tt_u64_min(counter->count, EVENTS_MAX);
    return tt_u64_min(free_count / FREE_DIVISOR,
                      tt_str_eq_c(tenant, ANONYMOUS) ? ANONYMOUS_EVENTS_MAX : TENANT_EVENTS_MAX);
}

/* Counts the event in an equal one and returns true, or else sets *ret_same_tenant to the number of
 * its tenant's events. */
static bool count_in_equal(struct api_audit_counter *counter, struct tt_audit_event *event,
                           size_t *ret_same_tenant)
{
    struct tt_str *texts[TEXT_COUNT], *others[TEXT_COUNT];
    texts_of(event, texts);
    *ret_same_tenant = 0;
    for (size_t i = 0; i < counter->count; i++) {
        struct tt_audit_event *other = &counter->events[i];
        size_t same = 0;
        texts_of(other, others);
        while (same < TEXT_COUNT && tt_str_eq(*texts[same], *others[same])) {
            same++;
        }
        if (same == TEXT_COUNT && other->code == event->code) {
            other->count += other->count < UINT32_MAX;
            return true;
        }
        *ret_same_tenant += tt_str_eq(tenant_of(other), tenant_of(event));
    }
    return false;
}

void api_audit_counter_add(struct api_audit_counter *counter, const struct tt_audit_event *given)
{
    struct tt_audit_event event = *given;
    struct tt_str *texts[TEXT_COUNT];
    size_t same_tenant;
    texts_of(&event, texts);
    for (size_t i = 0; i < TEXT_COUNT; i++) {
        *texts[i] = tt_utf8_head(*texts[i], API_AUDIT_COUNTED_TEXT_SIZE_MAX);
    }
    if (count_in_equal(counter, &event, &same_tenant)) {
        return;
    }
    struct tt_str tenant = tenant_of(&event);
    if (same_tenant >= share_of(counter, tenant)) {
        event = (struct tt_audit_event){
            .verb = TT_STR("various"),
            .user = counter->count < EVENTS_MAX ? tenant : TT_STR("system:various"),
            .detail = TT_STR("too many different requests to list"),
            .code = 429};
        if (count_in_equal(counter, &event, &same_tenant)) {
            return;
        }
    }
    for (size_t i = 0; i < TEXT_COUNT; i++) {
        const char *copy = texts[i]->len > 0
                               ? tt_arena_strndup(counter->arena, texts[i]->ptr, texts[i]->len)
                               : NULL;
        *texts[i] = tt_str(copy, copy != NULL ? texts[i]->len : 0);
    }
    event.count = 1;
    event.diff = event.owner = event.on_behalf_of = TT_STR("");
    TT_ASSERT(counter->count <= EVENTS_MAX); /* the last event stands for all further ones */
    counter->events[counter->count++] = event;
}

static void on_proposed(struct tt_propose_op *op)
{
    struct api_audit_counter *counter = op->ctx;
    counter->is_proposing = false;
    if (op->code == TT_OK) {
        tt_buf_fini(&counter->batch);
        tt_buf_init(&counter->batch, TT_TXN_SIZE_MAX / 2);
    }
    api_worker_release(counter->worker);
}

void api_audit_counter_tick(struct api_audit_counter *counter)
{
    struct tt_api_worker *worker = counter->worker;
    struct tt_proposer *proposer = worker->api->config.proposer;
    uint64_t now_ms = api_now_ms(worker);
    if (counter->is_proposing || (now_ms < counter->due_ms && !worker->stopping) ||
        (counter->count == 0 && counter->batch.len == 0)) {
        return;
    }
    if (counter->batch.len == 0) {
        for (size_t i = 0; i < counter->count; i++) {
            tt_audit_event_encode(&counter->batch, &counter->events[i]);
        }
        counter->count = 0;
        tt_arena_reset(counter->arena);
    }
    const struct tt_txn txn = {.verb = TT_STR(TT_TXN_VERB_ESSENTIAL),
                               .audit = tt_buf_view(&counter->batch)};
    counter->due_ms = now_ms + FLUSH_MS;
    counter->op = (struct tt_propose_op){.deadline_ms = now_ms + API_READ_WAIT_MS,
                                         .reply = tt_loop_mailbox(worker->loop),
                                         .done = on_proposed,
                                         .ctx = counter};
    counter->is_proposing = tt_txn_encode(&txn, &counter->op.command, NULL) == TT_OK &&
                            proposer->propose(proposer, &counter->op) == TT_OK;
    if (counter->is_proposing) {
        api_worker_hold(worker);
    }
}
