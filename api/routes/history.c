/* Serves GET executions/NAME/history: the retained events with their input and output, paginated
 * like a list (?limit=, ?continue= from metadata.continue, and ?reverse=true for newest first).
 * Also serves executions/NAME/machine: the StateMachine or version as it was when the execution
 * started (model/execution), and executions/NAME/timeline, a view of both. */
#include "api/routes/features.h"
#include "api/routes/views/view.h"
#include "api/serve/worker.h"
#include "model/execution/journal.h"
#include "model/kinds/workflow/workflow.h"
#include "model/view/workflow/timeline.h"

#include <inttypes.h>

enum { PAGE_SIZE_MAX = 1 << 20 /* bytes; may be exceeded by one event */ };

/* All history rows of an execution, in order. */
struct rows {
    struct tt_scan *scan;         /* owned; the items are borrowed from it */
    const struct tt_item **items; /* in the request's arena */
    size_t count;
};

static int find_rows(struct tt_arena *arena, struct tt_version *version, yyjson_val *execution,
                     struct rows *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&from, TT_STR(TT_HISTORY_TABLE), tt_json_get_str(execution, "metadata.uid"),
                       err);
    if (r != TT_OK) {
        return r;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    size_t count_max = tt_version_count_range(version, tt_buf_view(&from), tt_buf_view(&to));
    ret->items = tt_arena_alloc(arena, (count_max + 1) * sizeof(const struct tt_item *));
    if (ret->items == NULL) {
        return api_no_memory(err);
    }
    r = tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &ret->scan, err);
    for (const struct tt_item *item;
         r == TT_OK && ret->count < count_max && (item = tt_scan_next(ret->scan)) != NULL;) {
        ret->items[ret->count++] = item;
    }
    return r;
}

/* Returns the ID of a row's first event, which is the suffix of its key. */
static uint64_t first_event(const struct tt_item *item)
{
    enum { DIGITS = 12 };
    uint64_t id = 0;
    /* Stays 0 on failure. */
    (void)tt_str_to_u64(tt_str_skip(item->key, item->key.len - DIGITS), &id);
    return id;
}

/* Returns the index of the row that contains the event, or would contain it. */
static size_t row_of(const struct rows *rows, uint64_t id)
{
    size_t at = rows->count - 1;
    while (at > 0 && first_event(rows->items[at]) > id) {
        at--;
    }
    return at;
}

static int write_rows(struct api_request *rq, struct tt_version *version, yyjson_val *execution,
                      struct tt_journal_page *page, struct tt_err *err)
{
    struct rows rows = {.count = 0};
    int r = find_rows(rq->arena, version, execution, &rows, err);
    bool has_any = r == TT_OK && rows.count > 0;
    uint64_t from = page->from == 0 && page->is_reverse ? UINT64_MAX : page->from;
    size_t at = has_any ? row_of(&rows, from) : 0;
    while (has_any && r == TT_OK && at < rows.count && page->next == 0) {
        r = tt_journal_expand(&rq->worker->text, rows.items[at]->value.bytes, execution, page,
                              rq->worker->scratch, err);
        tt_arena_reset(rq->worker->scratch);
        at = page->is_reverse ? at - 1 : at + 1; /* decrementing 0 wraps, which ends the loop */
    }
    tt_scan_free(rows.scan);
    return r;
}

/* Reads the execution that the request names. Returns TT_ENOTFOUND if it does not exist. */
static int read_execution(struct api_request *rq, struct tt_version *version, yyjson_val **ret,
                          struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(version, rq->key);
    yyjson_doc *doc = NULL;
    int r = item != NULL ? tt_json_read(rq->arena, item->value.bytes, &doc, err)
                         : api_not_found(rq, rq->path.name, err);
    *ret = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

static int respond_history(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_buf *out = &rq->worker->text;
    struct tt_str token = rq->query.continue_token;
    yyjson_val *execution;
    struct tt_journal_page page = {
        .is_reverse = rq->query.reverse,
        .count_max = rq->query.limit > 0 ? rq->query.limit : SIZE_MAX,
        .size_max = PAGE_SIZE_MAX,
    };
    if (token.len > 0 && (!tt_str_to_u64(token, &page.from) || page.from == 0)) {
        return TT_FAIL(err, TT_EBADREQUEST, "continue: %.*s is not an event ID", TT_STR_ARG(token));
    }
    int r = read_execution(rq, version, &execution, err);
    tt_buf_reset(out);
    tt_buf_c(out, "{\"kind\":\"ExecutionHistory\",\"apiVersion\":\"workflow.tutti.dev/v1\","
                  "\"events\":[");
    r = r ? r : write_rows(rq, version, execution, &page, err);
    tt_buf_c(out, "],\"metadata\":{");
    if (page.next > 0) {
        tt_buf_printf(out, "\"continue\":\"%" PRIu64 "\"", page.next);
    }
    tt_buf_c(out, "}}\n");
    if (r == TT_OK && !tt_buf_ok(out)) {
        r = api_no_memory(err);
    }
    if (r == TT_OK) {
        api_respond_json(rq, 200, tt_buf_view(out));
    }
    return r;
}

/* Returns the StateMachine if its spec is unchanged since the execution started, or else its
 * snapshot row. Returns NULL if the snapshot has been deleted. */
static const struct tt_item *find_machine(struct tt_arena *arena, struct tt_version *version,
                                          yyjson_val *execution)
{
    TT_AUTO_BUF struct tt_buf key;
    const struct tt_object_ref ref =
        tt_workflow_machine(arena, tt_json_get_str(execution, "metadata.namespace"),
                            tt_json_get_str(execution, "spec.stateMachine"),
                            tt_json_get_i64(execution, "spec.version", 0));
    uint64_t revision = (uint64_t)tt_json_get_i64(execution, "status.machineRevision", 0);
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_object(&key, &ref, NULL) != TT_OK) {
        return NULL;
    }
    const struct tt_item *item = tt_version_get(version, tt_buf_view(&key));
    yyjson_doc *doc = NULL;
    if (item != NULL && item->mod_revision >= revision &&
        tt_json_read(arena, item->value.bytes, &doc, NULL) == TT_OK &&
        tt_workflow_spec_revision(yyjson_doc_get_root(doc), item->mod_revision) <= revision) {
        return item;
    }
    struct tt_str id = tt_journal_machine_row(arena, &ref, revision);
    tt_buf_reset(&key);
    return tt_key_row(&key, TT_STR(TT_MACHINE_TABLE), id, NULL) == TT_OK
               ? tt_version_get(version, tt_buf_view(&key))
               : NULL;
}

static int respond_machine(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    yyjson_val *execution;
    int r = read_execution(rq, version, &execution, err);
    bool is_inline = r == TT_OK && tt_json_get_str(execution, "spec.definition").len > 0;
    const struct tt_item *item = r != TT_OK  ? NULL
                                 : is_inline ? tt_version_get(version, rq->key)
                                             : find_machine(rq->arena, version, execution);
    if (r != TT_OK) {
        return r;
    }
    if (item == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "the state machine has changed, and the definition that %s started with is "
                       "no longer retained",
                       api_object_title(rq, rq->path.name));
    }
    api_respond_json(rq, 200, item->value.bytes);
    return TT_OK;
}

/* ---- timeline ---- */

static int authorize_part(struct api_view_context *view, const char *subresource,
                          struct tt_err *err)
{
    const struct tt_auth_request request = {.verb = TT_VERB_GET,
                                            .group = view->rq->kind->group,
                                            .resource = view->rq->kind->plural,
                                            .subresource = tt_str_c(subresource),
                                            .ns = view->id.ns,
                                            .name = view->id.name};
    return api_view_authorize(view, &request, err);
}

/* Returns the definition that the execution runs, or NULL if it is no longer retained or the caller
 * may not read it. */
static yyjson_val *definition_of(struct api_view_context *view, yyjson_val *execution)
{
    struct tt_str text = tt_json_get_str(execution, "spec.definition");
    yyjson_doc *doc = NULL;
    if (text.len == 0 && authorize_part(view, "machine", NULL) == TT_OK) {
        const struct tt_item *item = find_machine(view->arena, view->version, execution);
        if (item != NULL && tt_json_read(view->arena, item->value.bytes, &doc, NULL) == TT_OK) {
            text = tt_json_get_str(yyjson_doc_get_root(doc), "spec.definition");
        }
    }
    return tt_json_read(view->arena, text, &doc, NULL) == TT_OK ? yyjson_doc_get_root(doc) : NULL;
}

/* Returns the Unix time in a field of the execution, or 0 if it is not set. */
static int64_t time_of(yyjson_val *execution, const char *field)
{
    uint64_t ms = 0;
    return tt_time_parse(tt_json_get_str(execution, field), &ms) ? (int64_t)ms : 0;
}

static int add_history(struct api_view_context *view, yyjson_val *execution,
                       struct tt_timeline *timeline, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(64 << 10, 32 << 20);
    struct rows rows = {.count = 0};
    int r = find_rows(view->arena, view->version, execution, &rows, err);
    for (size_t i = 0; r == TT_OK && i < rows.count; i++) {
        yyjson_doc *doc = NULL;
        tt_arena_reset(scratch);
        r = tt_json_read(scratch, rows.items[i]->value.bytes, &doc, err);
        yyjson_val *row = yyjson_doc_get_root(doc);
        tt_timeline_add(timeline, yyjson_obj_get(row, "events"), tt_json_get_i64(row, "timeMs", 0));
        if (r == TT_OK) {
            r = api_view_check_time(view, err);
        }
    }
    tt_scan_free(rows.scan);
    if (time_of(execution, "status.completionTime") > 0) {
        tt_timeline_end(timeline, time_of(execution, "status.completionTime"));
    }
    return r;
}

/* Renders the timeline. Each step also writes the Execution, so a watch needs no other source. */
static int render_timeline(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    struct tt_str span = api_view_parameter(view, "span");
    struct tt_timeline_options options = {.span = 0};
    struct tt_timeline *timeline = NULL;
    struct tt_json_writer w;
    yyjson_val *execution = NULL;
    if (span.len > 0 && (!tt_str_to_u64(span, &options.span) || options.span == 0)) {
        return TT_FAIL(err, TT_EBADREQUEST, "span: %.*s is not an event ID", TT_STR_ARG(span));
    }
    int r = authorize_part(view, "history", err);
    if (r != TT_OK) {
        return r;
    }
    r = api_view_object(view, &execution, err);
    if (r != TT_OK) {
        return r;
    }
    options.definition = definition_of(view, execution);
    options.input = tt_json_get(execution, "spec.input");
    options.start_ms = time_of(execution, "status.startTime");
    r = tt_timeline_new(view->arena, &options, &timeline, err);
    if (r != TT_OK) {
        return r;
    }
    r = add_history(view, execution, timeline, err);
    if (r != TT_OK) {
        return r;
    }
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "ExecutionTimeline");
    tt_json_c(&w, "status", tt_workflow_status(execution));
    r = tt_timeline_write(timeline, &w, err);
    tt_json_object_end(&w);
    return r;
}

static int handle_timeline(struct api_request *rq, struct tt_err *err)
{
    return tt_str_eq_c(rq->kind->plural, "executions")
               ? api_view_serve(rq, render_timeline, err)
               : TT_FAIL(err, TT_ENOTFOUND, "only executions have a timeline");
}

static int handle_history(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_read_version(rq, respond_history);
    return TT_OK;
}

static int handle_machine(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_read_version(rq, respond_machine);
    return TT_OK;
}

static const struct api_operation operations[] = {
    {TT_VERB_GET, "history", "workflow.tutti.dev", handle_history},
    {TT_VERB_GET, "timeline", "workflow.tutti.dev", handle_timeline},
    {TT_VERB_GET, "machine", "workflow.tutti.dev", handle_machine}};
const struct api_feature api_history_feature = {.name = "history", API_OPERATIONS(operations)};
