/* Decides which requests are recorded, and commits their records.
 *
 * Happy path: a write carries its record. A read of a secret commits an audit-only transaction,
 * before its handler if it streams, and otherwise before its response. Failure: if that transaction
 * is not known to be committed, the client gets a 503 and no data. A renewed certificate is
 * returned anyway, and its event is counted instead. */
#include "api/serve/audit/audit.h"

#include "api/admission/policy/audit.h"
#include "api/serve/audit/event.h"
#include "api/serve/throttle.h"
#include "api/serve/worker.h"
#include "lib/http/uri.h"
#include "model/object/object.h"
#include "store/usage.h"

enum { EVENTS_SIZE_MAX = 192 << 10, PENDING_MAX = TT_AUDIT_EVENTS_MAX - 8, WORD_SIZE_MAX = 63 };
enum { RENEWAL_WAIT_MS = 3000 }; /* for its record; less than the timeouts of the clients */

struct pending_event {
    struct pending_event *next;
    struct tt_str encoded;
};
/* What a request's response waits for. Everything is in the request's arena. */
struct api_audit {
    struct pending_event *events;
    size_t count, size;
    bool has_secret_reads;  /* that are not proposed yet; they are recorded even on failure */
    struct tt_err *failure; /* held back; NULL if none */
    struct tt_str user;     /* who signs in, if the caller is anonymous; in the arena */
    api_handler next;
    struct api_response response; /* held back */
    struct tt_http_part body;
    api_sender send;
};

bool api_audit_is_enabled(struct tt_api_worker *worker)
{
    if (!worker->is_audited) { /* the feature level never decreases */
        TT_AUTO(tt_version) version = tt_store_version(worker->api->config.store);
        worker->is_audited = tt_audit_is_enabled(version);
    }
    return worker->is_audited;
}

/* Returns NULL if the arena is full. */
static struct api_audit *state_of(struct api_request *rq)
{
    if (rq->audit == NULL && (rq->audit = tt_arena_alloc(rq->arena, sizeof *rq->audit)) != NULL) {
        *rq->audit = (struct api_audit){.count = 0};
    }
    return rq->audit;
}

/* Makes the user of a sign-in the actor of its record, so that the leader can limit the rate of
 * each user while disk space is low. */
static void set_user(struct api_request *rq, const struct tt_audit_event *event)
{
    if (event != NULL && event->user.len > 0 && rq->subject.actor.len == 0) {
        struct tt_str user = tt_str_head(event->user, TT_AUDIT_TEXT_SIZE_MAX);
        const char *copy = tt_arena_strndup(rq->arena, user.ptr, user.len);
        rq->audit->user = tt_str(copy, copy != NULL ? user.len : 0);
    }
}

/* Replaces the content of the worker's buffer with the encoded event, and returns the buffer. */
static struct tt_buf *encode_event(struct api_request *rq, const struct tt_audit_event *given)
{
    const struct tt_audit_event event = api_audit_event(rq, given);
    struct tt_buf *buf = &rq->worker->audit;
    tt_buf_reset(buf);
    tt_audit_event_encode(buf, &event);
    return buf;
}

static void append_pending(const struct api_request *rq, struct tt_buf *buf)
{
    for (const struct pending_event *at = rq->audit != NULL ? rq->audit->events : NULL; at != NULL;
         at = at->next) {
        tt_buf_str(buf, at->encoded);
    }
}

static bool has_secret_reads(const struct api_request *rq)
{
    return rq->audit != NULL && rq->audit->has_secret_reads;
}

static bool is_sealed(const struct api_request *rq)
{
    return rq->kind != NULL && tt_kind_is_sealed(rq->kind);
}

static bool is_route(const struct api_request *rq, const char *path)
{
    return rq->path.route != NULL && strcmp(rq->path.route->path, path) == 0;
}

static bool is_renewal(const struct api_request *rq)
{
    return is_route(rq, "/tutti/v1/certificates/renew") ||
           is_route(rq, "/tutti/v1/certificates/reissue");
}

/* Returns the read that a write implies, because its response contains the object. */
static struct tt_audit_event response_read(const struct api_request *rq)
{
    return (struct tt_audit_event){.verb = TT_STR("get"),
                                   .key = rq->returned_key,
                                   .detail = api_is_dry_run(rq) ? TT_STR("response to a dry run")
                                                                : TT_STR("response to a write")};
}

/* Moves failed validations of event->key, or else of any one object, into event->detail. Returns
 * false if none is left. */
static bool take_validations(struct api_request *rq, struct tt_audit_event *event, size_t size_max)
{
    struct tt_str detail = TT_STR("");
    if (rq->reviews != NULL) {
        detail = tt_policy_audit_take(&rq->reviews->async.reviews, &event->key, size_max);
    }
    event->detail = detail.len > 0 ? detail : event->detail;
    return detail.len > 0;
}

/* Appends events for the failed validations that the request's own event `first` does not hold:
 * those of a collection's objects, and those that did not fit. */
static void append_validations(struct api_request *rq, const struct tt_audit_event *first,
                               struct tt_buf *buf)
{
    const struct tt_audit_event blank = {
        .verb = rq->verb == TT_VERB_DELETECOLLECTION ? TT_STR("delete") : first->verb,
        .code = first->code};
    for (struct tt_audit_event given = blank;
         buf->len < EVENTS_SIZE_MAX && take_validations(rq, &given, TT_AUDIT_TEXT_SIZE_MAX);
         given = blank) {
        const struct tt_audit_event event = api_audit_event(rq, &given);
        tt_audit_event_encode(buf, &event);
    }
}

int api_audit_encode(struct api_request *rq, const struct tt_txn *txn,
                     const struct tt_audit_event *event, struct tt_bytes **ret_command,
                     struct tt_err *err)
{
    struct tt_txn audited = *txn;
    if (rq->lacks_record) {
        return api_no_memory(err);
    }
    if (api_audit_is_enabled(rq->worker)) {
        struct tt_audit_event first = event != NULL ? *event : (struct tt_audit_event){.code = 0};
        if (first.key.len > 0 && first.detail.len == 0) {
            take_validations(rq, &first, TT_AUDIT_TEXT_SIZE_MAX);
        }
        struct tt_buf *buf = encode_event(rq, &first);
        if (rq->returned_key.len > 0 && is_sealed(rq)) {
            const struct tt_audit_event given = response_read(rq);
            const struct tt_audit_event read = api_audit_event(rq, &given);
            tt_audit_event_encode(buf, &read);
        }
        if (has_secret_reads(rq)) {
            append_pending(rq, buf);
            rq->audit = NULL; /* after a conflict, the next attempt reads them again */
        }
        append_validations(rq, &first, buf);
        audited.audit = tt_buf_view(buf);
        rq->carries_record = true;
    }
    return tt_txn_encode(&audited, ret_command, err);
}

int api_audit_encode_essential(struct api_request *rq, const struct tt_txn *txn,
                               struct tt_bytes **ret_command, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf events;
    tt_buf_init(&events, EVENTS_SIZE_MAX);
    for (size_t i = 0; i < txn->op_count && api_audit_is_enabled(rq->worker); i++) {
        const struct tt_audit_event event = {.verb = txn->verb,
                                             .key = txn->ops[i].key,
                                             .is_system = rq->subject.kind != TT_SUBJECT_USER};
        tt_audit_event_encode(&events, &event);
    }
    struct tt_txn essential = *txn;
    essential.verb = TT_STR(TT_TXN_VERB_ESSENTIAL);
    essential.audit = tt_buf_view(&events);
    return tt_buf_ok(&events) ? tt_txn_encode(&essential, ret_command, err) : api_no_memory(err);
}

int api_audit_propose_essential(struct api_request *rq, const struct tt_txn *txn,
                                api_result_fn *result, struct tt_err *err)
{
    struct tt_bytes *command = NULL;
    int r = api_audit_encode_essential(rq, txn, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, result);
    }
    return r;
}

void api_audit_before_response(struct api_request *rq, const struct tt_audit_event *event)
{
    if (!api_audit_is_enabled(rq->worker)) {
        return;
    }
    struct tt_str encoded = tt_buf_view(encode_event(rq, event));
    struct api_audit *audit = state_of(rq);
    if (audit == NULL) {
        rq->lacks_record = true;
        return;
    }
    set_user(rq, event);
    struct pending_event **link = &audit->events;
    for (; *link != NULL; link = &(*link)->next) {
        if (tt_str_eq((*link)->encoded, encoded)) {
            return;
        }
    }
    bool fits = audit->count < PENDING_MAX && audit->size + encoded.len < EVENTS_SIZE_MAX;
    struct pending_event *pending = fits ? tt_arena_alloc(rq->arena, sizeof *pending) : NULL;
    const char *copy = fits ? tt_arena_strndup(rq->arena, encoded.ptr, encoded.len) : NULL;
    if (pending == NULL || copy == NULL) {
        rq->lacks_record = true;
        return;
    }
    *pending = (struct pending_event){.encoded = tt_str(copy, encoded.len)};
    *link = pending;
    audit->count++;
    audit->size += encoded.len;
}

static void record_read(struct api_request *rq, const struct tt_audit_event *event)
{
    api_audit_before_response(rq, event);
    if (rq->audit != NULL) {
        rq->audit->has_secret_reads = true;
    }
}

void api_audit_sealed_read(struct api_request *rq, struct tt_str detail)
{
    if (is_sealed(rq)) {
        record_read(rq, &(struct tt_audit_event){.verb = TT_STR("get"), .detail = detail});
    }
}

void api_audit_secret_read(struct api_request *rq, struct tt_str key, struct tt_str detail)
{
    const struct tt_str prefix = TT_STR("o/core/secrets/");
    if (tt_str_starts(key, prefix)) {
        bool is_full = rq->audit != NULL && rq->audit->count >= PENDING_MAX - 1;
        const struct tt_audit_event event = {.verb = is_full ? TT_STR("list") : TT_STR("get"),
                                             .key = is_full ? prefix : key,
                                             .detail = detail};
        record_read(rq, &event);
    }
}

void api_audit_count(struct api_request *rq, const struct tt_audit_event *event)
{
    if (api_audit_is_enabled(rq->worker)) {
        const struct tt_audit_event whole = api_audit_event(rq, event);
        api_audit_counter_add(rq->worker->audit_counter, &whole);
    }
}

bool api_audit_count_validations(struct api_request *rq, int http_status)
{
    struct tt_audit_event event = {.code = (uint32_t)http_status};
    bool has_any = false;
    while (take_validations(rq, &event, API_AUDIT_COUNTED_TEXT_SIZE_MAX)) {
        api_audit_count(rq, &event);
        event.key = TT_STR("");
        has_any = true;
    }
    return has_any;
}

/* ---- audit-only transactions ---- */

static int on_committed(struct api_request *rq, const struct api_outcome *outcome,
                        struct tt_err *err)
{
    const struct api_audit *audit = rq->audit;
    rq->audit = NULL;
    /* Certificates must not expire because the disks are full. A tenant can cause TT_EBUSY. */
    if (outcome->code != TT_OK && outcome->code != TT_EBUSY && is_renewal(rq)) {
        api_audit_count(rq,
                        &(struct tt_audit_event){.code = (uint32_t)audit->response.http_status});
    } else if (outcome->code != TT_OK) {
        return TT_FAIL(err, outcome->code == TT_EBUSY ? TT_EBUSY : TT_EUNAVAILABLE,
                       "the request was refused because its audit record could not be committed "
                       "(%s): retry, or check the cluster with \"tuttictl doctor\"",
                       tt_err_name(outcome->code));
    }
    if (audit->failure != NULL) {
        *err = *audit->failure;
        return err->code;
    }
    /* A dialect parses the response and continues, and many records commit together. */
    int r = rq->dialect != NULL ? api_throttle_resume(rq, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (audit->next != NULL) {
        rq->is_recorded = rq->is_up_to_date = true;
        return audit->next(rq, err);
    }
    audit->send(rq, audit->response.http_status, audit->response.content_type, &audit->body,
                audit->body.bytes.len > 0);
    return TT_OK;
}

static int propose(struct api_request *rq, const struct tt_buf *events, struct tt_err *err)
{
    const struct tt_txn txn = {.actor =
                                   rq->audit->user.len > 0 ? rq->audit->user : rq->subject.actor,
                               .verb = TT_STR(TT_TXN_VERB_ESSENTIAL),
                               .audit = tt_buf_view(events)};
    struct tt_bytes *command = NULL;
    rq->audit->has_secret_reads = false;
    int r = tt_buf_ok(events) ? tt_txn_encode(&txn, &command, err) : api_no_memory(err);
    if (r == TT_OK) {
        api_propose(rq, command, on_committed);
        struct api_proposal *proposal = rq->proposal;
        proposal->is_bookkeeping = true;
        /* The wait starts now: a plan can spend minutes on its providers before it is recorded. */
        proposal->op.deadline_ms += api_now_ms(rq->worker) - rq->start_ns / 1000000;
        if (is_renewal(rq)) {
            proposal->op.deadline_ms = api_now_ms(rq->worker) + RENEWAL_WAIT_MS;
        }
    }
    return r;
}

int api_audit_commit(struct api_request *rq, const struct tt_audit_event *event, api_handler next,
                     struct tt_err *err)
{
    if (!api_audit_is_enabled(rq->worker)) {
        return next(rq, err);
    }
    if (state_of(rq) == NULL) {
        return api_no_memory(err);
    }
    rq->audit->next = next;
    set_user(rq, event);
    struct tt_buf *events = encode_event(rq, event);
    append_pending(rq, events);
    return propose(rq, events, err);
}

/* ---- which requests are recorded ---- */

static bool is_word(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (!((c | 0x20) >= 'a' && (c | 0x20) <= 'z') && !(c >= '-' && c <= '9') && c != '_') {
            return false;
        }
    }
    return text.len > 0 && text.len <= WORD_SIZE_MAX;
}

/* Describes a session by its container, its ports and the name of its program. The arguments are
 * only counted. */
static struct tt_str describe_session(struct api_request *rq)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_query query = {.count = 0};
    size_t word_count = 0;
    tt_buf_init(&text, TT_AUDIT_TEXT_SIZE_MAX);
    TT_IGNORE(tt_query_parse(rq->http->query, rq->arena, &query, NULL));
    for (uint32_t i = 0; i < query.count; i++) {
        const struct tt_query_param *param = &query.param[i];
        bool is_program = tt_str_eq_c(param->name, "command") && word_count++ == 0;
        if (is_word(param->value) && (is_program || tt_str_eq_c(param->name, "container") ||
                                      tt_str_eq_c(param->name, "ports"))) {
            tt_buf_printf(&text, " %.*s=%.*s", TT_STR_ARG(param->name), TT_STR_ARG(param->value));
        }
    }
    if (word_count > 1) {
        tt_buf_printf(&text, " arguments=%zu", word_count - 1);
    }
    return tt_str_c(text.len > 0 ? tt_arena_strndup(rq->arena, text.ptr + 1, text.len - 1) : "");
}

/* Reports whether the request reaches a pod or a site in a way that may change or expose it, and
 * describes it in *ret_detail. */
static bool is_session(struct api_request *rq, struct tt_str *ret_detail)
{
    struct tt_str sub = rq->path.subresource, rest = rq->path.rest;
    if (rq->path.is_proxied) {
        bool is_site = tt_str_eq_c(rq->path.resource, "sites");
        ptrdiff_t inner = tt_str_find_str(rest, TT_STR("/proxy/")); /* free text follows */
        *ret_detail =
            is_site ? tt_str_head(rest, inner < 0 ? rest.len : (size_t)inner) : TT_STR("");
        return rq->subject.kind == TT_SUBJECT_USER && (is_site || rq->verb != TT_VERB_GET);
    }
    if (!tt_str_eq_c(sub, "exec") && !tt_str_eq_c(sub, "attach") &&
        !tt_str_eq_c(sub, "portforward")) {
        return false;
    }
    *ret_detail = describe_session(rq);
    return true;
}

static bool exists(const struct api_request *rq)
{
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    return tt_version_get(version, rq->key) != NULL;
}

/* Reports whether the request is a JSON Patch. Even a rejected one can disclose the object: `test`
 * compares a value, and `copy` puts it in a field that the error message quotes. */
static bool is_json_patch(const struct api_request *rq)
{
    enum tt_patch_type type;
    return rq->verb == TT_VERB_PATCH &&
           tt_patch_type_parse(rq->kind, rq->http->content_type, &type, NULL) == TT_OK &&
           type == TT_PATCH_JSON;
}

/* Reports whether a successful response contains a secret or a new credential. */
static bool returns_secret(const struct api_request *rq)
{
    return is_renewal(rq) ||
           ((rq->verb <= TT_VERB_WATCH || rq->returned_key.len > 0) && is_sealed(rq)) ||
           (rq->verb == TT_VERB_GET && tt_str_eq(rq->path.subresource, TT_STR("content"))) ||
           (rq->verb == TT_VERB_CREATE && tt_str_eq(rq->path.subresource, TT_STR("token")));
}

int api_audit_dispatch(struct api_request *rq, api_handler handle, struct tt_err *err)
{
    struct tt_audit_event event = {.code = 0};
    bool is_first;
    if (rq->is_recorded) {
        is_first = false;
    } else if (rq->path.route != NULL) {
        is_first = is_route(rq, "/tutti/v1/cluster/backup");
    } else if (rq->verb == TT_VERB_LIST || rq->verb == TT_VERB_WATCH) {
        is_first = is_sealed(rq);
    } else if (rq->path.subresource.len > 0 && is_session(rq, &event.detail)) {
        is_first = true;
    } else if (is_sealed(rq) && is_json_patch(rq)) {
        event = (struct tt_audit_event){.verb = TT_STR("get"), .detail = TT_STR("JSON Patch")};
        is_first = true;
    } else { /* saves the read barrier; a missing object discloses nothing */
        is_first = rq->verb == TT_VERB_GET && is_sealed(rq) && exists(rq);
    }
    return is_first ? api_audit_commit(rq, &event, handle, err) : handle(rq, err);
}

/* Reports whether the request changes the cluster or concerns certificates, outside the store.
 * Unless it returns a certificate, its response does not wait for the record, because it may be
 * needed to restore the quorum. */
static bool is_administrative(const struct api_request *rq)
{
    return rq->path.route != NULL && rq->http->method != TT_HTTP_GET &&
           (rq->path.access == TT_ACCESS_ADMIN ||
            tt_str_starts(rq->http->path, TT_STR("/tutti/v1/certificates/")));
}

/* Copies the response into the request's arena and releases its parts. */
static bool hold(struct api_request *rq, const struct api_response *response, api_sender send)
{
    size_t size = 0, at = 0;
    for (size_t i = 0; i < response->part_count; i++) {
        size += response->parts[i].bytes.len;
    }
    tt_arena_hold_secret(rq->arena);
    char *body = rq->lacks_record ? NULL : tt_arena_alloc(rq->arena, size + 1);
    const char *type = tt_arena_printf(rq->arena, "%s", response->content_type);
    for (size_t i = 0; i < response->part_count; i++) {
        const struct tt_http_part *part = &response->parts[i];
        if (body != NULL && part->bytes.len > 0) {
            memcpy(body + at, part->bytes.ptr, part->bytes.len);
            at += part->bytes.len;
        }
        if (part->release != NULL) {
            part->release(part->owner);
        }
    }
    if (body == NULL || type == NULL) {
        return false;
    }
    rq->audit->response = (struct api_response){response->http_status, type, NULL, 0};
    rq->audit->body = (struct tt_http_part){.bytes = tt_str(body, size), .owner = rq->arena};
    rq->audit->send = send;
    return true;
}

int api_audit_respond(struct api_request *rq, const struct api_response *response, api_sender send,
                      struct tt_err *err)
{
    bool is_success = response->http_status < 300;
    if (is_success) { /* for a write that changed nothing, or a token request */
        api_audit_count_validations(rq, response->http_status);
    }
    if (is_success && !rq->is_recorded && returns_secret(rq)) {
        struct tt_audit_event event = {.code = (uint32_t)response->http_status};
        if (rq->returned_key.len > 0) {
            event = response_read(rq);
        }
        api_audit_before_response(rq, &event);
    } else if (!rq->is_recorded && rq->audit == NULL && is_administrative(rq)) {
        api_audit_count(rq, &(struct tt_audit_event){.code = (uint32_t)response->http_status});
    }
    if (!is_success || (rq->audit == NULL && !rq->lacks_record)) {
        send(rq, response->http_status, response->content_type, response->parts,
             response->part_count);
        return TT_OK;
    }
    if (!hold(rq, response, send)) {
        return api_no_memory(err);
    }
    tt_buf_reset(&rq->worker->audit);
    append_pending(rq, &rq->worker->audit);
    return propose(rq, &rq->worker->audit, err);
}

bool api_audit_hold_failure(struct api_request *rq, struct tt_err *err)
{
    if (tt_sm_state(&rq->sm) != API_RUNNING || !(has_secret_reads(rq) || rq->lacks_record)) {
        return false;
    }
    struct tt_err failure = *err;
    tt_err_init(err);
    tt_arena_hold_secret(rq->arena);
    if (rq->lacks_record ||
        (rq->audit->failure = tt_arena_alloc(rq->arena, sizeof failure)) == NULL) {
        TT_IGNORE(api_no_memory(err));
        return false;
    }
    *rq->audit->failure = failure;
    tt_buf_reset(&rq->worker->audit);
    append_pending(rq, &rq->worker->audit);
    return propose(rq, &rq->worker->audit, err) == TT_OK;
}

void api_audit_failure(struct api_request *rq, int http_status)
{
    bool is_write = rq->kind != NULL && rq->verb >= TT_VERB_CREATE;
    bool is_rejection = http_status == 400 || http_status == 422;
    if (api_audit_count_validations(rq, http_status)) {
        return;
    }
    if (http_status == 401 || http_status == 403 || (is_write && is_rejection) ||
        (is_administrative(rq) && http_status != 429)) {
        struct tt_audit_event event = {.code = (uint32_t)http_status};
        if (rq->kind != NULL && rq->key.len == 0 && rq->status_name.len > 0) {
            TT_IGNORE(api_object_key(rq, rq->status_name, &event.key, NULL));
        }
        event.detail = api_is_dry_run(rq) ? TT_STR("dry run") : TT_STR("");
        api_audit_count(rq, &event);
    }
}
