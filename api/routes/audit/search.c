/* Serves GET /tutti/v1/audit, a page of the audit log, and GET /tutti/v1/history, a page of one
 * object's changes (docs/reference/api.md).
 *
 * Happy path: a pool thread collects the matching records, and the worker renders them. Changed
 * fields are shown only to a caller who may get the object. A caller whose permission is limited to
 * a namespace sees nothing from before that namespace was created, when another tenant may have had
 * its name. Failure: 400 for an invalid parameter, 403 without the permission. */
#include "api/routes/audit/job.h"
#include "api/routes/audit/render.h"
#include "audit/epochs.h"
#include "base/duration.h"
#include "base/intmath.h"
#include "lib/http/uri.h"
#include "lib/json/find.h"

enum { LIMIT_MAX = 1000, TEXT_SIZE_MAX = 512, DATA_SIZE_MAX = 16 << 20 };
enum parameter { USER, VERB, GROUP, RESOURCE, NAMESPACE, NAME, PARAMETER_COUNT };

struct search {
    struct audit_job job; /* its data holds the records, each after its size */
    char texts[PARAMETER_COUNT][TEXT_SIZE_MAX];
    struct tt_audit_query query; /* its strings are in `texts` */
    struct tt_audit_epochs epochs;
    bool is_history, is_kubernetes;
    bool is_namespaced; /* the caller's permission is limited to query.ns */
    struct tt_audit_page page;
    uint8_t record[TT_AUDIT_RECORD_SIZE_MAX];
};

/* ---- on the pool ---- */

/* Reports whether the record is that of a cluster-wide list, for a caller of one namespace. */
static bool is_foreign(const struct search *self, const struct tt_audit_event *event)
{
    return self->is_namespaced && audit_key_ref(event->key).ns.len == 0;
}

static bool is_included(void *ctx, const struct tt_audit_record *record)
{
    const struct search *self = ctx;
    const struct tt_audit_event *event = &record->event;
    if (self->is_history) { /* an update without changed fields wrote only the status */
        bool is_update = tt_str_eq_c(event->verb, "update") || tt_str_eq_c(event->verb, "patch");
        return record->revision > 0 && (!is_update || event->diff.len > 0);
    }
    return event->code < 400 || !is_foreign(self, event); /* a denied list has read nothing */
}

static void keep(void *ctx, const struct tt_audit_record *record)
{
    struct search *self = ctx;
    size_t size = tt_audit_record_encode(record, self->record);
    tt_buf_append(&self->job.data, &size, sizeof size);
    tt_buf_append(&self->job.data, self->record, size);
}

static int collect(struct audit_job *job, struct tt_audit_log *log, struct tt_err *err)
{
    struct search *self = (struct search *)job;
    self->query.includes = is_included;
    return tt_audit_search(log, &self->query, keep, self, &self->page, err);
}

/* ---- the response ---- */

static void write_item(struct tt_json_writer *w, const struct search *self, struct api_request *rq,
                       struct tt_audit_record *record)
{
    struct tt_audit_event *event = &record->event;
    struct tt_object_ref ref = audit_key_ref(event->key);
    if (event->diff.len > 0 && !audit_allows(rq, "get", &ref)) {
        event->diff = TT_STR("");
    }
    /* Readers of an object need not be auditors. */
    if (self->is_history || is_foreign(self, event)) {
        event->source = event->binding = event->detail = TT_STR("");
    }
    record->id = tt_audit_public_id(&self->epochs, record->id);
    if (self->is_kubernetes) {
        audit_write_event(w, rq->kinds, record);
    } else {
        audit_write_record(w, record);
    }
}

static int respond(struct audit_job *job, struct api_request *rq, struct tt_err *err)
{
    const struct search *self = (struct search *)job;
    struct tt_buf *out = &rq->worker->text;
    struct tt_json_writer w;
    tt_buf_reset(out);
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "items");
    for (size_t at = 0, size; tt_buf_ok(&job->data) && at < job->data.len; at += size) {
        struct tt_audit_record record;
        memcpy(&size, job->data.ptr + at, sizeof size);
        at += sizeof size;
        bool is_decoded = tt_audit_record_decode(tt_str(job->data.ptr + at, size), &record);
        TT_ASSERT(is_decoded); /* `keep` encoded it */
        write_item(&w, self, rq, &record);
    }
    tt_json_array_end(&w);
    tt_json_bool(&w, "more", self->page.has_more);
    tt_json_u64(&w, "next", tt_audit_public_id(&self->epochs, self->page.next_id));
    tt_json_u64(&w, "last", tt_audit_public_id(&self->epochs, self->page.last_id));
    tt_json_bool(&w, "incomplete", self->page.is_incomplete);
    tt_json_object_end(&w);
    if (!tt_buf_ok(&job->data) || !tt_buf_ok(out)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the page is too large: use a smaller limit");
    }
    api_respond_json(rq, 200, tt_buf_view(out));
    return TT_OK;
}

/* ---- parameters ---- */

static struct tt_str parameter(const struct tt_query *parameters, const char *name)
{
    const struct tt_str *value = tt_query_get(parameters, name);
    return value != NULL ? *value : TT_STR("");
}

/* Parses a date, an RFC 3339 time or an age. Keeps *ret_ms if the parameter is absent. */
static int parse_time(const struct tt_query *parameters, const char *name, uint64_t now_ms,
                      uint64_t *ret_ms, struct tt_err *err)
{
    struct tt_str text = parameter(parameters, name);
    char midnight[] = "YYYY-MM-DDT00:00:00Z";
    uint64_t age_ms;
    if (text.len == 0) {
        return TT_OK;
    }
    if (tt_duration_parse_age(text, &age_ms)) {
        *ret_ms = now_ms - tt_u64_min(now_ms - 1, age_ms);
        return TT_OK;
    }
    if (text.len == strlen("YYYY-MM-DD")) {
        memcpy(midnight, text.ptr, text.len);
        text = tt_str_c(midnight);
    }
    if (!tt_time_parse(text, ret_ms)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s must be a date (2027-01-31), an RFC 3339 time, or an age such as 30m, "
                       "12h or 7d",
                       name);
    }
    *ret_ms = tt_u64_max(*ret_ms, 1); /* 0 would mean no limit */
    return TT_OK;
}

static int parse_texts(struct search *self, const struct tt_query *parameters, struct tt_err *err)
{
    static const char *const names[] = {"user", "verb", "group", "resource", "namespace", "name"};
    struct tt_audit_query *query = &self->query;
    struct tt_str *targets[] = {&query->user,     &query->verb, &query->group,
                                &query->resource, &query->ns,   &query->name};
    for (size_t i = 0; i < PARAMETER_COUNT; i++) {
        struct tt_str text = parameter(parameters, names[i]);
        if (text.len >= TEXT_SIZE_MAX || (i >= GROUP && tt_str_find(text, '/') >= 0)) {
            return TT_FAIL(err, TT_EBADREQUEST, "%s is not a valid name", names[i]);
        }
        *targets[i] = tt_str(memcpy(self->texts[i], text.ptr, text.len), text.len);
    }
    return TT_OK;
}

static int parse_page(struct search *self, const struct tt_query *parameters, struct tt_err *err)
{
    struct tt_audit_query *query = &self->query;
    struct tt_str format = parameter(parameters, "format");
    uint64_t limit = 0;
    bool has_system = false;
    if (tt_query_u64(parameters, "limit", &limit, err) != TT_OK ||
        tt_query_u64(parameters, "after", &query->after_id, err) != TT_OK ||
        tt_query_u64(parameters, "before", &query->before_id, err) != TT_OK ||
        tt_query_bool(parameters, "newestFirst", &query->newest_first, err) != TT_OK ||
        tt_query_bool(parameters, "failed", &query->only_failed, err) != TT_OK ||
        tt_query_bool(parameters, "system", &has_system, err) != TT_OK) {
        return TT_EBADREQUEST;
    }
    query->limit = limit > 0 && limit < LIMIT_MAX ? limit : LIMIT_MAX;
    query->only_users = !has_system && !self->is_history;
    self->is_kubernetes = tt_str_eq_c(format, "kubernetes");
    return format.len == 0 || self->is_kubernetes
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "format must be kubernetes");
}

static int parse(struct search *self, struct api_request *rq, struct tt_err *err)
{
    uint64_t now_ms = tt_clock_wall_ms(rq->worker->api->config.clock);
    struct tt_query parameters;
    int r = tt_query_parse(rq->http->query, rq->arena, &parameters, err);
    if (r == TT_OK) {
        r = parse_texts(self, &parameters, err);
    }
    if (r == TT_OK) {
        r = parse_page(self, &parameters, err);
    }
    if (r == TT_OK) {
        r = parse_time(&parameters, "since", now_ms, &self->query.since_ms, err);
    }
    return r != TT_OK ? r : parse_time(&parameters, "until", now_ms, &self->query.until_ms, err);
}

/* ---- permissions ---- */

/* Moves the start of the search to the creation of its namespace. */
static void limit_to_namespace(struct search *self, struct api_request *rq,
                               struct tt_version *version)
{
    const char *key =
        tt_arena_printf(rq->arena, "o/core/namespaces//%.*s", TT_STR_ARG(self->query.ns));
    const struct tt_item *item = key != NULL ? tt_version_get(version, tt_str_c(key)) : NULL;
    uint64_t created_ms = UINT64_MAX;
    if (item != NULL) {
        (void)tt_time_parse(/* on failure, nothing matches */
                            tt_json_find_str(item->value.bytes, TT_STR("metadata"),
                                             TT_STR("creationTimestamp")),
                            &created_ms);
    }
    self->query.since_ms = tt_u64_max(self->query.since_ms, created_ms);
}

static int authorize(struct search *self, struct api_request *rq, struct tt_version *version,
                     struct tt_err *err)
{
    const struct tt_audit_query *query = &self->query;
    struct tt_object_ref ref = {query->group, query->resource, TT_STR(""), query->name};
    if (self->is_history ? audit_allows(rq, "get", &ref)
                         : audit_authorize(rq, TT_STR(""), NULL) == TT_OK) {
        return TT_OK;
    }
    self->is_namespaced = true;
    limit_to_namespace(self, rq, version);
    ref.ns = query->ns;
    if (!self->is_history) {
        return audit_authorize(rq, query->ns, err);
    }
    return audit_allows(rq, "get", &ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "you need permission to get %.*s \"%.*s\" to see its history",
                         TT_STR_ARG(ref.resource), TT_STR_ARG(ref.name));
}

/* Checks the object that the query names, and converts the group to the form in keys. */
static int resolve(struct search *self, const struct api_request *rq, struct tt_err *err)
{
    struct tt_audit_query *query = &self->query;
    const struct tt_kind *kind = audit_kind(rq->kinds, query->group, query->resource);
    if (self->is_history &&
        (kind == NULL || query->name.len == 0 || kind->namespaced != (query->ns.len > 0))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "a history needs a known group and resource, a name, and a namespace if the "
                       "resource has one");
    }
    if (kind != NULL && tt_kind_stored(kind) != kind) {
        const struct tt_kind *stored = tt_kind_stored(kind);
        /* Both fit, because they are DNS names. */
        query->group = tt_str(memcpy(self->texts[GROUP], stored->group.ptr, stored->group.len),
                              stored->group.len);
        query->resource =
            tt_str(memcpy(self->texts[RESOURCE], stored->plural.ptr, stored->plural.len),
                   stored->plural.len);
    }
    if (query->group.len == 0 && query->resource.len > 0) {
        query->group = TT_STR("core");
    }
    query->with_lists =
        !self->is_history && kind != NULL && tt_kind_is_sealed(kind) && query->name.len > 0;
    return TT_OK;
}

/* Converts the public IDs of the query to stored IDs. */
static int resolve_cursors(struct search *self, struct tt_version *version, struct tt_err *err)
{
    struct tt_audit_query *query = &self->query;
    int r = tt_audit_epochs_load(&self->epochs, version, err);
    query->after_id = tt_audit_stored_id(&self->epochs, query->after_id);
    if (query->before_id > 0) {
        query->before_id = tt_audit_stored_id(&self->epochs, query->before_id - 1) + 1;
    }
    return r;
}

int audit_search_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct search *self = TT_NEW(struct search);
    self->is_history = tt_str_ends(tt_str_c(rq->path.route->path), TT_STR("/history"));
    int r = parse(self, rq, err);
    if (r == TT_OK) {
        r = authorize(self, rq, version, err);
    }
    if (r == TT_OK) {
        r = resolve(self, rq, err);
    }
    if (r == TT_OK) {
        r = resolve_cursors(self, version, err);
    }
    if (r != TT_OK) {
        tt_free(self);
        return r;
    }
    tt_buf_init(&self->job.data, DATA_SIZE_MAX);
    self->job.work = collect;
    self->job.respond = respond;
    return audit_job_start(rq, &self->job, err);
}
