/* Writes execution history events to a log file on the leader, for Executions with spec.logging
 * (copied from their StateMachine at creation).
 *
 * Each change of an Execution logs its new events that match the log level, in the Step Functions
 * format plus the log group name. The controller writes nothing to the store, and executions never
 * wait for it. Delivery is best effort, as in Step Functions: events may be lost during a failover.
 *
 * A namespace with tenants has its own file, so that it cannot rotate other lines away (ADR 0586).
 *
 * Changes that exceed the buffer or their namespace's share, fail to be written or may have been
 * missed are counted. The common file reports the total since this server started. */
#include <stdio.h>

#include "api/admission/capacity.h"
#include "base/intmath.h"
#include "base/line_file.h"
#include "base/map.h"
#include "base/siphash.h"
#include "lib/json/build.h"
#include "lib/json/find.h"
#include "model/kinds/workflow/resource.h"
#include "model/lookup/item.h"
#include "reconciler/engine/observer.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"

enum {
    FILE_SIZE_MAX = 64 << 20, /* bytes; one rotated file is kept too */
    TENANT_FILE_SIZE_MAX = 32 << 20,
    TENANTS_SIZE_MAX = 256 << 20, /* of all their files */
    LINES_SIZE_MAX = 8 << 20,     /* bytes per change; a row has at most 256 KiB */
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 64 << 20,
    /* A namespace with tenants can log SHARE_SIZE bytes per PERIOD_MS, because the lines are
     * formatted while no pass can run. For SHARED_MS after a namespace has logged, so can every
     * other one. It then cannot rotate lines away before a collector has read them. */
    SHARE_SIZE = 8 << 20,
    PERIOD_MS = 4000,
    SHARED_MS = 60000,
    NAMESPACES_MAX = 1 << 16, /* per period; further ones are not limited */
    LATE_MS = 1000,           /* object timestamps are whole seconds */
};

struct event_log {
    struct tt_controller base;    /* first member */
    char *dir;                    /* owned */
    struct tt_line_file *file;    /* owned; NULL: nothing logged yet */
    struct tt_line_file *tenants; /* like `file`; a directory */
    struct tt_arena *scratch;     /* owned; reset after each change */
    struct tt_map
        *sizes;      /* owned; namespace to the size_t bytes that it has logged in the period */
    uint64_t period; /* monotonic time divided by PERIOD_MS */
    uint64_t last_ns,
        last_ms;       /* hash of the namespace of the last change, and its monotonic time */
    uint64_t other_ms; /* time of the last change in any other namespace; 0: none */
    uint64_t since_ms; /* wall time when observing began; 0: not yet */
    uint64_t newest;   /* newest observed revision */
    uint64_t before;   /* `newest` at the last reset */
    uint64_t lost;     /* total changes dropped or possibly missed */
    uint64_t reported; /* losses reported so far, including write failures */
};
/* The output for one change. */
struct batch {
    struct event_log *log;        /* borrowed */
    struct tt_observer *observer; /* borrowed */
    const struct tt_view *view;   /* the Execution */
    struct tt_str arn;
    int64_t after, last; /* event ids in (after, last] */
    bool has_data;       /* spec.logging.includeExecutionData */
    size_t parsed_size;  /* bytes of the expanded rows */
    struct tt_buf lines;
};

static struct event_log *log_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct event_log, base);
}

/* ---- log levels ---- */

static const char *const ends[] = {"Failed", "TimedOut", "Aborted"};

static bool matches_level(struct tt_str level, struct tt_str type)
{
    bool is_error = tt_str_eq_c(type, "FailStateEntered");
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        is_error = is_error || tt_str_ends(type, tt_str_c(ends[i]));
    }
    return tt_str_eq_c(level, "All") ||
           (is_error &&
            (tt_str_eq_c(level, "Error") ||
             (tt_str_eq_c(level, "Fatal") && tt_str_starts(type, TT_STR("Execution")))));
}

/* Returns false if no event in the text of a history row matches the level. */
static bool may_match_level(struct tt_str level, struct tt_str row)
{
    bool is_fatal = tt_str_eq_c(level, "Fatal");
    if (!is_fatal && !tt_str_eq_c(level, "Error")) {
        return tt_str_eq_c(level, "All");
    }
    bool is_found = !is_fatal && tt_str_find_str(row, TT_STR("FailStateEntered")) >= 0;
    for (size_t i = 0; !is_found && i < sizeof ends / sizeof ends[0]; i++) {
        char text[32];
        (void)snprintf(text, sizeof text, "%s%s", is_fatal ? "Execution" : "", ends[i]);
        is_found = tt_str_find_str(row, tt_str_c(text)) >= 0;
    }
    return is_found;
}

/* ---- lines ---- */

static yyjson_mut_val *number_text(yyjson_mut_doc *doc, int64_t number)
{
    char digits[TT_U64_DIGITS_MAX];
    return yyjson_mut_strncpy(doc, digits, tt_u64_digits((uint64_t)number, digits));
}

static bool write_line(struct batch *batch, yyjson_val *event)
{
    const struct tt_view *view = batch->view;
    yyjson_mut_doc *doc = tt_json_new(batch->log->scratch);
    yyjson_val *groups = tt_json_get(view->root, "spec.logging.destinations");
    if (doc == NULL) {
        return false;
    }
    yyjson_mut_val *details = tt_journal_event_details(doc, event, batch->has_data);
    if (!batch->has_data) { /* a cause may contain response data */
        (void)tt_json_remove(details, TT_STR("cause"));
    }
    yyjson_mut_val *line = TT_JSON_BUILD(
        doc,
        "{id: %, type: %, details: %, previous_event_id: %, event_timestamp: %, execution_arn: %, "
        "redrive_count: %, log_group: %, namespace: %}",
        TT_IN(number_text(doc, tt_json_get_i64(event, "id", 0))),
        TT_IN(tt_json_get_str(event, "type")), TT_IN(details),
        TT_IN(number_text(doc, tt_json_get_i64(event, "previous", 0))),
        TT_IN(number_text(doc, tt_json_get_i64(event, "timeMs", 0))), TT_IN(batch->arn),
        TT_IN(number_text(doc, tt_view_i64(view, "status.redriveCount", 0))),
        TT_IN(tt_json_str_of(yyjson_arr_get_first(groups))), TT_IN(view->ref.ns));
    if (line != NULL) {
        tt_json_mut_write(&batch->lines, line);
        tt_buf_char(&batch->lines, '\n');
    }
    return line != NULL && tt_buf_ok(&batch->lines);
}

/* Logs the events of one history row that belong to this change. */
static bool write_row(struct batch *batch, const struct tt_item *row)
{
    struct tt_arena *scratch = batch->log->scratch;
    struct tt_str level = tt_view_str(batch->view, "spec.logging.level");
    if (!may_match_level(level, row->value.bytes)) {
        return true;
    }
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    size_t i, count;
    yyjson_val *event;
    tt_buf_init(&text, LINES_SIZE_MAX);
    tt_buf_char(&text, '[');
    struct tt_journal_page all = {
        .count_max = SIZE_MAX, .size_max = SIZE_MAX, .omits_data = !batch->has_data};
    bool ok =
        tt_journal_expand(&text, row->value.bytes, batch->view->root, &all, scratch, NULL) == TT_OK;
    tt_buf_char(&text, ']');
    batch->parsed_size += tt_buf_ok(&text) ? text.len : LINES_SIZE_MAX;
    ok = ok && tt_buf_ok(&text) && tt_json_read(scratch, tt_buf_view(&text), &doc, NULL) == TT_OK;
    yyjson_arr_foreach(yyjson_doc_get_root(doc), i, count, event)
    {
        int64_t id = tt_json_get_i64(event, "id", 0);
        if (id > batch->after && id <= batch->last &&
            matches_level(level, tt_json_get_str(event, "type"))) {
            ok = ok && write_line(batch, event);
        }
    }
    return ok;
}

/* Logs the history rows of this change. A row's key holds its first event id, and no step spans two
 * rows. The version may already contain later rows, which their own changes log. */
static bool write_rows(struct batch *batch)
{
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    struct tt_str uid = tt_view_uid(batch->view);
    bool ok = true;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&from, "t/" TT_HISTORY_TABLE "/%.*s.", TT_STR_ARG(uid));
    tt_buf_printf(&to, "%.*s%012lld", TT_STR_ARG(tt_buf_view(&from)), (long long)batch->last + 1);
    tt_buf_printf(&from, "%012lld", (long long)batch->after + 1);
    if (tt_scan_new(batch->observer->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan,
                    NULL) != TT_OK) {
        return false;
    }
    for (const struct tt_item *row; ok && (row = tt_scan_next(scan)) != NULL;) {
        ok = write_row(batch, row);
    }
    return ok;
}

/* ---- changes ---- */

/* Returns `title` if the Step Functions API could have set it, and `name` otherwise. An object can
 * have a title of any size, which every line would repeat. */
static struct tt_str title_or(struct tt_str title, struct tt_str name)
{
    struct tt_str head = tt_workflow_execution_name(title);
    struct tt_str uuid = tt_str_skip(title, head.len + 1); /* of an express execution */
    return tt_workflow_is_title(head) && (uuid.len == 0 || tt_workflow_is_title(uuid)) ? title
                                                                                       : name;
}

/* Returns the execution's ARN. It contains the StateMachine's title or, if that was deleted, its
 * name. */
static struct tt_str arn_of(const struct event_log *log, const struct tt_observer *observer,
                            const struct tt_view *view)
{
    struct tt_str name = tt_view_str(view, "spec.stateMachine"), title = TT_STR("");
    const struct tt_object_ref ref = tt_workflow_machine(log->scratch, view->ref.ns, name, 0);
    const struct tt_item *machine = tt_object_item(observer->version, &ref);
    if (machine != NULL) { /* valid names never need escapes */
        title = tt_json_find_str(machine->value.bytes, TT_STR("spec"), TT_STR("title"));
    }
    return tt_execution_arn(log->scratch, title_or(title, name),
                            title_or(tt_view_str(view, "spec.title"), view->ref.name));
}

/* Returns the counter of the bytes that `ns` has logged in the current period, or NULL if it is not
 * limited. */
static size_t *logged_size(struct event_log *log, struct tt_str ns, bool has_tenants,
                           uint64_t now_ms)
{
    uint64_t hash = tt_keyed_hash(ns);
    log->other_ms = hash != log->last_ns ? log->last_ms : log->other_ms;
    log->last_ns = hash;
    log->last_ms = now_ms;
    if (!has_tenants && (log->other_ms == 0 || now_ms - log->other_ms >= SHARED_MS)) {
        return NULL;
    }
    if (log->sizes == NULL || log->period != now_ms / PERIOD_MS) {
        tt_map_free(log->sizes);
        log->sizes = tt_map_new(NAMESPACES_MAX, tt_free);
        log->period = now_ms / PERIOD_MS;
    }
    size_t *size = tt_map_get(log->sizes, ns);
    if (size == NULL) {
        size = TT_NEW(size_t);
        if (tt_map_set(log->sizes, ns, size, NULL) != TT_OK) {
            tt_free(TT_TAKE(size));
        }
    }
    return size;
}

static void report_losses(struct event_log *log)
{
    uint64_t lost = log->lost + tt_line_file_failed(log->file) + tt_line_file_failed(log->tenants);
    if (lost > log->reported) {
        TT_AUTO_FREE char *line =
            tt_xasprintf("{\"type\":\"LinesLost\",\"changes\":%llu}\n", (unsigned long long)lost);
        log->reported = tt_line_file_add(log->file, tt_str_c(line)) ? lost : log->reported;
    }
}

static void log_change(struct event_log *log, struct tt_observer *observer,
                       const struct tt_view *view, int64_t after)
{
    bool has_tenants = tt_capacity_has_tenants(observer->version, view->ref.ns);
    size_t *size = logged_size(log, view->ref.ns, has_tenants, observer->now_ms);
    if (size != NULL && *size >= SHARE_SIZE) {
        log->lost++;
        return;
    }
    struct batch batch = {
        .log = log,
        .observer = observer,
        .view = view,
        .arn = arn_of(log, observer, view),
        .after = after,
        .last = tt_view_i64(view, "status.eventCount", 0),
        .has_data = yyjson_is_true(tt_json_get(view->root, "spec.logging.includeExecutionData")),
    };
    if (log->file == NULL) {
        TT_AUTO_FREE char *path = tt_xasprintf("%s/executions.log", log->dir);
        TT_AUTO_FREE char *tenants = tt_xasprintf("%s/execution-logs", log->dir);
        log->file = tt_line_file_new(path, FILE_SIZE_MAX);
        log->tenants = tt_line_file_new_directory(tenants, TENANT_FILE_SIZE_MAX, TENANTS_SIZE_MAX);
    }
    report_losses(log);
    tt_buf_init(&batch.lines, LINES_SIZE_MAX);
    bool ok = write_rows(&batch);
    if (ok && batch.lines.len > 0) {
        ok = has_tenants
                 ? tt_line_file_add_to(log->tenants, view->ref.ns, tt_buf_view(&batch.lines))
                 : tt_line_file_add(log->file, tt_buf_view(&batch.lines));
    }
    if (size != NULL) {
        /* Events that the level omits, and lines that did not fit, have taken time too. */
        *size += tt_size_max(batch.parsed_size,
                             tt_buf_ok(&batch.lines) ? batch.lines.len : LINES_SIZE_MAX);
    }
    log->lost += !ok;
    tt_buf_fini(&batch.lines);
    tt_arena_reset(log->scratch);
}

/* Reports whether a listed Execution was already logged, by an earlier leader or by this server
 * before a relist. */
static bool was_logged(const struct event_log *log, const struct tt_view *view)
{
    uint64_t created_ms = 0;
    return view->item->mod_revision <= log->before ||
           (tt_time_parse(tt_view_str(view, "metadata.creationTimestamp"), &created_ms) &&
            created_ms + LATE_MS < log->since_ms);
}

static void log_observe(struct tt_controller *base, const struct tt_change *change,
                        const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct event_log *log = log_of(base);
    struct tt_view view, before;
    log->since_ms = log->since_ms > 0 ? log->since_ms : observer->wall_ms;
    log->newest = tt_u64_max(log->newest, change->revision);
    if (change->item == NULL || !tt_str_eq_c(ref->group, WORKFLOW_GROUP) ||
        !tt_str_eq_c(ref->resource, "executions") ||
        !tt_observe_view(observer, change->item, &view) ||
        tt_json_get(view.root, "spec.logging.level") == NULL) {
        return;
    }
    bool has_before = change->prev != NULL && tt_observe_view(observer, change->prev, &before);
    int64_t after = has_before ? tt_view_i64(&before, "status.eventCount", 0) : 0;
    if (tt_view_i64(&view, "status.eventCount", 0) > after &&
        (has_before || !was_logged(log, &view))) {
        log_change(log, observer, &view, after);
    }
}

static int reconcile_log(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                         struct tt_err *err)
{
    (void)base; /* no key is ever enqueued */
    (void)pass;
    (void)key;
    (void)err;
    return TT_OK;
}

/* Counts a possible loss, because changes before a relist or a new term may never be observed. */
static void log_reset(struct tt_controller *base)
{
    struct event_log *log = log_of(base);
    log->lost += log->since_ms > 0;
    log->since_ms = 0;
    log->before = log->newest;
}

static void log_free(struct tt_controller *base)
{
    struct event_log *log = log_of(base);
    tt_line_file_free(log->file);
    tt_line_file_free(log->tenants);
    tt_arena_free(log->scratch);
    tt_map_free(log->sizes);
    tt_free(log->dir);
    tt_free(log);
}

static const struct tt_controller declaration = {
    .name = "event-log",
    .observe = log_observe,
    .reconcile = reconcile_log,
    .reset = log_reset,
    .free = log_free,
};

struct tt_controller *tt_event_log_controller_new(const char *dir)
{
    struct event_log *log = TT_NEW(struct event_log);
    log->dir = tt_xstrdup(dir);
    log->scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_controller_init(&log->base, &declaration);
    return &log->base;
}
