/* Sends responses: Status, JSON, objects in the three formats that clients request, and streams.
 *
 * Happy path: the parts of a stored object (head, resourceVersion, tail) are sent without
 * re-encoding. The HTTP server copies small objects; large ones stay in the store's item, which is
 * retained until they are sent. Each response ends the request exactly once. Failure: a rendering
 * error becomes a Status. */
#include "api/serve/audit/audit.h"
#include "api/serve/convert.h"
#include "api/serve/dialect.h"
#include "api/serve/encoding/encoding.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "model/object/status.h"
#include "model/render/table.h"

enum {
    SHARE_SIZE_MIN = 4096, /* bytes; below it, a copy is cheaper than two references */
    WARNINGS_MAX = 16,
    HEADERS_MAX = 4 + WARNINGS_MAX, /* content-type, retry-after, two for gzip, the warnings */
};

static void release_item(const void *owner)
{
    tt_item_unref(owner);
}

/* Formats `299 - "text"`, escaping quotes and backslashes (RFC 7234, section 5.5). */
static bool warning_text(struct tt_arena *arena, struct tt_str message, struct tt_str *ret_value)
{
    char *out = tt_arena_alloc(arena, message.len * 2 + 8);
    if (!out) {
        return false;
    }
    size_t size = 7;
    memcpy(out, "299 - \"", size);
    for (size_t i = 0; i < message.len; i++) {
        char c = message.ptr[i];
        if (c == '"' || c == '\\') {
            out[size++] = '\\';
        }
        out[size++] = (unsigned char)c < ' ' ? ' ' : c;
    }
    out[size++] = '"';
    *ret_value = tt_str(out, size);
    return true;
}

static size_t build_headers(struct api_request *rq, int http_status, const char *content_type,
                            struct tt_http_header headers[HEADERS_MAX])
{
    size_t count = 0;
    headers[count++] = (struct tt_http_header){TT_STR("content-type"), tt_str_c(content_type)};
    if (http_status == 429) { /* from a site; match what api_fail sends */
        headers[count++] = (struct tt_http_header){TT_STR("retry-after"), TT_STR("1")};
    }
    for (size_t i = 0; i < rq->warnings.count && i < WARNINGS_MAX; i++) {
        headers[count].name = TT_STR("warning");
        if (warning_text(rq->arena, rq->warnings.items[i].message, &headers[count].value)) {
            count++;
        }
    }
    return count;
}

/* Passes the response to the request's dialect instead of the client. */
static void respond_to_dialect(struct api_request *rq, int http_status,
                               const struct tt_http_part *parts, size_t part_count)
{
    size_t size = 0, at = 0;
    for (size_t i = 0; i < part_count; i++) {
        size += parts[i].bytes.len;
    }
    char *text = tt_arena_alloc(rq->arena, size + 1);
    for (size_t i = 0; i < part_count; i++) {
        if (text && parts[i].bytes.len > 0) {
            memcpy(text + at, parts[i].bytes.ptr, parts[i].bytes.len);
            at += parts[i].bytes.len;
        }
        if (parts[i].release) {
            parts[i].release(parts[i].owner);
        }
    }
    void (*cleanup)(struct api_request * rq) = rq->cleanup;
    rq->cleanup = NULL;
    if (cleanup) {
        cleanup(rq);
    }
    rq->dialect->on_response(rq, text ? http_status : 503, tt_str(text ? text : "", at));
}

static void send_now(struct api_request *rq, int http_status, const char *content_type,
                     const struct tt_http_part *parts, size_t part_count)
{
    if (rq->dialect) {
        respond_to_dialect(rq, http_status, parts, part_count);
        return;
    }
    struct tt_http_header headers[HEADERS_MAX];
    struct api_encoded encoded = {.content_type = content_type};
    if (api_encode(rq, content_type, parts, part_count, &encoded)) {
        parts = &encoded.body;
        part_count = 1;
    }
    size_t count = build_headers(rq, http_status, encoded.content_type, headers);
    if (encoded.is_gzip) {
        headers[count++] = (struct tt_http_header){TT_STR("content-encoding"), TT_STR("gzip")};
        headers[count++] = (struct tt_http_header){TT_STR("vary"), TT_STR("Accept-Encoding")};
    }
    struct tt_http_exchange *ex = rq->ex;
    api_request_end(rq, http_status);
    tt_http_respond(ex, http_status, headers, count, parts, part_count);
}

static void respond(struct api_request *rq, int http_status, const char *content_type,
                    const struct tt_http_part *parts, size_t part_count)
{
    const struct api_response response = {http_status, content_type, parts, part_count};
    struct tt_err err;
    tt_err_init(&err);
    api_settle(rq, api_audit_respond(rq, &response, send_now, &err), &err);
}

void api_respond_typed(struct api_request *rq, int http_status, const char *content_type,
                       struct tt_str body)
{
    const struct tt_http_part part = {.bytes = body};
    respond(rq, http_status, content_type, &part, body.len > 0 ? 1 : 0);
}

void api_respond_json(struct api_request *rq, int http_status, struct tt_str body)
{
    api_respond_typed(rq, http_status, "application/json", body);
}

void api_respond_parts(struct api_request *rq, int http_status, const struct tt_http_part *parts,
                       size_t part_count)
{
    respond(rq, http_status, "application/json", parts, part_count);
}

/* Kubernetes names the object in details only for errors about an object. For a 422 without causes,
 * kubectl prints the message only if details names nothing. */
static void add_details(const struct api_request *rq, int code, struct tt_status *status)
{
    bool has_causes = rq->causes && tt_issues_total(rq->causes) > 0;
    bool about_object = code == TT_ENOTFOUND || code == TT_ECONFLICT || code == TT_EEXISTS ||
                        code == TT_EFORBIDDEN || (code == TT_EINVALID && has_causes);
    status->causes = has_causes ? rq->causes : NULL;
    if (!about_object || !api_path_is_resource(&rq->path)) {
        return;
    }
    status->name = rq->path.name.len > 0 ? rq->path.name : rq->status_name;
    status->group = rq->path.group;
    status->resource = rq->path.resource;
    if (code == TT_EINVALID) {
        status->resource = rq->kind ? rq->kind->kind : rq->path.resource;
    } else if (code == TT_ENOTFOUND && rq->missing_ns.len > 0) {
        status->name = rq->missing_ns;
        status->group = TT_STR("");
        status->resource = TT_STR("namespaces");
    }
}

/* Uses the full rejection message, which the error may have truncated. */
static void set_full_message(const struct api_request *rq, int code, struct tt_status *status)
{
    struct tt_str whole = TT_STR("");
    if (rq->causes && rq->causes->rejection.len > 0) {
        whole = rq->causes->rejection;
    } else if (code == TT_EBADREQUEST) {
        whole = rq->warnings.rejection;
    }
    status->message = whole.len > 0 ? whole : status->message;
}

/* Reports whether the client may retry the request as it is. */
static bool is_retryable(const struct api_request *rq, int code)
{
    bool too_new =
        rq->causes && rq->causes->count > 0 && rq->causes->items[0].kind == TT_ISSUE_TOO_NEW;
    return code == TT_ETIMEOUT ? too_new : tt_err_retryable(code);
}

/* Writes a list's 410, with a token that continues from the same key at the current revision. */
static void write_expired(struct tt_buf *buf, const struct tt_status *status, struct tt_str token)
{
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "Status");
    tt_json_c(&w, "apiVersion", "v1");
    tt_json_object(&w, "metadata");
    tt_json_str(&w, "continue", token);
    tt_json_object_end(&w);
    tt_json_c(&w, "status", "Failure");
    tt_json_str(&w, "message", status->message);
    tt_json_str(&w, "reason", status->reason);
    tt_json_i64(&w, "code", status->http_code);
    tt_json_object_end(&w);
}

void api_fail(struct api_request *rq, const struct tt_err *err)
{
    struct tt_err unknown;
    if (err->code == TT_OK) { /* a handler's bug must not stop the server */
        tt_err_init(&unknown);
        (void)TT_FAIL(&unknown, TT_EINTERNAL,
                      "the request failed without a cause; report this bug");
        err = &unknown;
    }
    struct tt_status status = {0};
    tt_status_from_err(&status, err, rq->arena);
    api_audit_failure(rq, status.http_code);
    add_details(rq, err->code, &status);
    set_full_message(rq, err->code, &status);
    struct tt_http_header headers[2];
    size_t count = 0;
    headers[count++] = (struct tt_http_header){TT_STR("content-type"), TT_STR("application/json")};
    if (is_retryable(rq, err->code)) {
        uint32_t wait_s = rq->retry_after_s > 0 ? rq->retry_after_s : 1;
        const char *text = tt_arena_printf(rq->arena, "%u", (unsigned)wait_s);
        status.retry_after_s = wait_s;
        headers[count++] =
            (struct tt_http_header){TT_STR("retry-after"), tt_str_c(text ? text : "1")};
    }
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    if (rq->expired_token.len > 0) {
        write_expired(buf, &status, rq->expired_token);
    } else {
        tt_status_write(buf, &status);
    }
    struct tt_http_part part = {.bytes = tt_buf_view(buf)};
    struct tt_http_exchange *ex = rq->ex;
    if (rq->dialect) {
        respond_to_dialect(rq, status.http_code, &part, 1);
        return;
    }
    if (tt_sm_state(&rq->sm) == API_STREAMING) {
        api_stream_abort(rq);
        return;
    }
    api_request_end(rq, status.http_code);
    tt_http_respond(ex, status.http_code, headers, count, &part, 1);
}

void api_settle(struct api_request *rq, int code, struct tt_err *err)
{
    if (code && api_dialect_may_continue(rq) && !api_audit_hold_failure(rq, err)) {
        api_fail(rq, err);
    }
}

static int respond_table(struct api_request *rq, int http_status, const struct tt_table_row *row,
                         struct tt_err *err)
{
    enum tt_table_include include;
    if (!tt_table_include_parse(rq->query.include_object, &include)) {
        return TT_FAIL(err, TT_EBADREQUEST, "Invalid value: \"%.*s\": unknown includeObject",
                       TT_STR_ARG(rq->query.include_object));
    }
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    struct tt_table_list_meta meta = {.revision = row->revision, .is_beta = rq->is_beta_table};
    tt_table_begin(buf, rq->kind, &meta, true);
    struct tt_table_style style = {rq->kind, include,
                                   tt_clock_wall_ms(rq->worker->api->config.clock)};
    int r = tt_table_row(buf, rq->arena, &style, row, err);
    if (r) {
        return r;
    }
    tt_table_end(buf);
    if (!tt_buf_ok(buf)) {
        return api_no_memory(err);
    }
    api_respond_json(rq, http_status, tt_buf_view(buf));
    return TT_OK;
}

static int respond_metadata(struct api_request *rq, int http_status, const struct tt_table_row *row,
                            struct tt_err *err)
{
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    int r = tt_object_write_metadata(buf, rq->arena, row, err);
    if (r) {
        return r;
    }
    if (!tt_buf_ok(buf)) {
        return api_no_memory(err);
    }
    api_respond_json(rq, http_status, tt_buf_view(buf));
    return TT_OK;
}

int api_respond_object(struct api_request *rq, int http_status, const struct api_view *view,
                       struct tt_err *err)
{
    struct tt_str text = view->text;
    uint32_t splice = view->splice;
    uint64_t revision = view->revision;
    const struct tt_item *owner = view->owner;
    TT_ASSERT(splice > 0 && splice < text.len);
    struct tt_table_row row = {
        .stored = text, .splice = splice, .revision = revision, .first = true};
    if (rq->format == API_FORMAT_TABLE) {
        return respond_table(rq, http_status, &row, err);
    }
    if (rq->format == API_FORMAT_METADATA) {
        return respond_metadata(rq, http_status, &row, err);
    }
    char *spliced = tt_arena_alloc(rq->arena, TT_SPLICE_SIZE);
    if (!spliced) {
        return api_no_memory(err);
    }
    size_t splice_size = revision > 0 ? tt_object_splice(revision, spliced) : 0;
    bool share = owner && text.len >= SHARE_SIZE_MIN;
    /* Data in the request's arena stays valid until it is sent, so it is not copied either. */
    const void *arena_owner = owner ? NULL : rq->arena;
    struct tt_http_part parts[3] = {
        {.bytes = tt_str_head(text, splice), .owner = arena_owner},
        {.bytes = tt_str(spliced, splice_size), .owner = rq->arena},
        {.bytes = tt_str_skip(text, splice), .owner = arena_owner},
    };
    if (share) {
        for (unsigned i = 0; i < 3; i += 2) {
            parts[i].owner = tt_item_ref(owner);
            parts[i].release = release_item;
        }
    }
    api_respond_parts(rq, http_status, parts, 3);
    return TT_OK;
}

int api_respond_item(struct api_request *rq, const struct tt_item *item, struct tt_err *err)
{
    struct tt_str text;
    int r = tt_item_text(item, rq->worker->api->config.sealer, rq->arena, &text, err);
    if (r) {
        return r;
    }
    const char *stored = text.ptr;
    r = api_convert(rq, rq->kind, TT_CONVERT_FRESH, rq->arena, &text, err);
    if (r) {
        return r;
    }
    uint32_t splice = text.ptr == stored ? item->value.splice : (uint32_t)rq->kind->head.len;
    struct tt_str own = tt_object_text(rq->kind, rq->arena, text, item->mod_revision, &splice);
    if (own.len == 0) {
        return api_no_memory(err);
    }
    bool is_shared = item->value.codec == TT_CODEC_JSON && own.ptr == stored;
    struct api_view view = {own, splice, item->mod_revision, is_shared ? item : NULL};
    return api_respond_object(rq, 200, &view, err);
}

void api_respond_success(struct api_request *rq, int http_status, struct tt_str name,
                         struct tt_str uid)
{
    TT_ASSERT(http_status == 200 || http_status == 201);
    struct tt_status status = {.http_code = http_status,
                               .name = name,
                               .group = rq->path.group,
                               .resource = rq->path.resource,
                               .uid = uid};
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    tt_status_write(buf, &status);
    api_respond_json(rq, http_status, tt_buf_view(buf));
}

const char *api_object_title(struct api_request *rq, struct tt_str name)
{
    const char *title = tt_arena_printf(
        rq->arena, "%.*s%s%.*s \"%.*s\"", TT_STR_ARG(rq->path.resource),
        rq->path.group.len > 0 ? "." : "", TT_STR_ARG(rq->path.group), TT_STR_ARG(name));
    return title ? title : "the object";
}

int api_not_found(struct api_request *rq, struct tt_str name, struct tt_err *err)
{
    return TT_FAIL(err, TT_ENOTFOUND, "%s not found", api_object_title(rq, name));
}

/* Registers a stream whose permission can end before the stream does; guard.c checks it again. */
static void add_guard(struct api_request *rq)
{
    struct api_guards *guards = &rq->worker->guards;
    TT_ASSERT(tt_list_empty(&rq->guard));
    if (api_guard_needed(rq)) {
        tt_list_push_back(&guards->requests, &rq->guard);
    } else if (rq->uses_rbac) {
        tt_list_push_back(&guards->by_rbac, &rq->guard);
    }
    /* It may have been authorized on a stale version. For an agent, that matters only if guard.c
     * has already scanned later changes. */
    rq->guard_due = !api_guard_needed(rq) || rq->confirmed_revision < guards->revision;
}

void api_stream_begin(struct api_request *rq, const char *content_type,
                      void (*on_drain)(void *ctx, struct tt_http_exchange *ex))
{
    struct tt_http_header headers[HEADERS_MAX];
    size_t count = build_headers(rq, 200, content_type, headers);
    TT_ASSERT(!rq->dialect); /* dialects need complete responses */
    tt_sm_move(&rq->sm, API_STREAMING);
    add_guard(rq); /* first, because the next call may end the request */
    tt_http_stream_begin(rq->ex, 200, headers, count, on_drain);
}

void api_stream_upgrade(struct api_request *rq, const struct tt_http_upgrade *upgrade)
{
    tt_sm_move(&rq->sm, API_STREAMING);
    add_guard(rq);
    tt_http_upgrade(rq->ex, upgrade);
}

void api_stream_proxy(struct api_request *rq, int http_status, const struct tt_http_header *headers,
                      size_t header_count, void (*on_drain)(void *ctx, struct tt_http_exchange *ex))
{
    tt_sm_move(&rq->sm, API_STREAMING);
    add_guard(rq);
    tt_http_stream_begin(rq->ex, http_status, headers, header_count, on_drain);
}

void api_stream_end(struct api_request *rq)
{
    struct tt_http_exchange *ex = rq->ex;
    api_request_end(rq, 200);
    tt_http_stream_end(ex);
}

void api_stream_abort(struct api_request *rq)
{
    struct tt_http_exchange *ex = rq->ex;
    api_request_end(rq, 0);
    tt_http_stream_abort(ex);
}

void api_stream_revoke(struct api_request *rq)
{
    TT_ASSERT(tt_sm_state(&rq->sm) == API_STREAMING);
    if (rq->revoked) {
        rq->revoked(rq);
    } else {
        api_stream_abort(rq);
    }
}
