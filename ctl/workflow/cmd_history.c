/* tuttictl workflow show and history: print the events of an execution with their input and output.
 *
 * `show --follow` prints the existing events, and then the new ones after each change of the
 * Execution, until it ends. */
#include "base/clock.h"
#include "ctl/common/output.h"
#include "ctl/common/watch.h"
#include "ctl/workflow/workflow.h"
#include "lib/json/json.h"

enum {
    TEXT_SIZE_MAX = 8 << 20,
    DETAILS_SHOWN = 160,

    HISTORY_SIZE_MAX = 32 << 20,    /* bytes; more than a server stores */
    HISTORY_MEMORY_MAX = 512 << 20, /* for parsing and formatting it */
};

void ctl_print_history_event(double seconds, uint64_t id, const char *type, struct tt_str details)
{
    TT_AUTO_BUF struct tt_buf shown;
    struct tt_str head = tt_str_head(details, DETAILS_SHOWN);
    tt_buf_init(&shown, TEXT_SIZE_MAX);
    tt_buf_c(&shown, "");
    (void)ctl_write_printable(&shown, head); /* the last column needs no width */
    ctl_print("%8.1fs %4llu %-24s %s%s\n", seconds, (unsigned long long)id, type,
              shown.ptr != NULL ? shown.ptr : "", head.len < details.len ? "…" : "");
}

void ctl_print_failure(struct tt_str error, struct tt_str cause)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    (void)ctl_write_printable(&text, error);
    tt_buf_c(&text, ": ");
    struct tt_str line, rest = cause.len > 0 ? cause : TT_STR("");
    while (tt_str_cut(&rest, '\n', &line)) { /* a cause is often a stack trace */
        (void)ctl_write_printable(&text, line);
        tt_buf_char(&text, '\n');
    }
    ctl_print_buf(&text);
}

int ctl_call_history(struct ctl_call *call, uint64_t from,
                     void (*each)(void *ctx, yyjson_val *events), void *ctx, struct tt_err *err)
{
    int r = TT_OK;
    while (r == TT_OK && from > 0) {
        CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
        TT_AUTO_BUF struct tt_buf path;
        ctl_call_object_path(call, "executions", &path);
        tt_buf_printf(&path, "/history?continue=%llu", (unsigned long long)from);
        r = ctl_get(call->session, tt_buf_view(&path), &response, err);
        if (r == TT_OK) {
            yyjson_val *root = yyjson_doc_get_root(response.doc);
            struct tt_str next = tt_json_get_str(root, "metadata.continue");
            from = next.len > 0 && tt_str_to_u64(next, &from) ? from : 0;
            each(ctx, yyjson_obj_get(root, "events"));
        }
    }
    return r;
}

/* ---- show ---- */

struct timeline {
    bool follow;          /* --follow */
    struct ctl_call call; /* names the execution */
    uint64_t shown;       /* ID of the last event printed */
    uint64_t begin_ms;    /* Unix time of the first event; 0: none yet */
    bool has_ended;       /* no more events will follow */
};

static void print_events(void *ctx, yyjson_val *events)
{
    struct timeline *timeline = ctx;
    size_t i, count;
    yyjson_val *event;
    yyjson_arr_foreach(events, i, count, event)
    {
        uint64_t id = (uint64_t)tt_json_get_i64(event, "id", 0);
        uint64_t time_ms = (uint64_t)tt_json_get_i64(event, "timeMs", 0);
        TT_AUTO_BUF struct tt_buf details;
        TT_AUTO_FREE char *type = tt_str_xdup(tt_json_get_str(event, "type"));
        tt_buf_init(&details, TEXT_SIZE_MAX);
        timeline->begin_ms = timeline->begin_ms > 0 ? timeline->begin_ms : time_ms;
        if (id <= timeline->shown) {
            continue;
        }
        if (yyjson_obj_get(event, "details") != NULL) {
            tt_json_write(&details, yyjson_obj_get(event, "details"));
        }
        ctl_print_history_event((double)(time_ms - timeline->begin_ms) / 1000, id, type,
                                tt_buf_view(&details));
        timeline->shown = id;
    }
}

static void print_end(yyjson_val *execution)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_val *output = tt_json_get(execution, "status.output");
    struct tt_str error = tt_json_get_str(execution, "status.error");
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_str(&text, tt_json_get_str(execution, "status.phase"));
    tt_buf_char(&text, '\n');
    if (output != NULL) {
        ctl_write_compact_json(&text, output);
        tt_buf_char(&text, '\n');
    }
    ctl_print_buf(&text);
    if (output == NULL && error.len > 0) {
        ctl_print_failure(error, tt_json_get_str(execution, "status.cause"));
    }
}

/* Prints the new events, and the result if the execution has ended. `ret_revision` receives the
 * Execution's resourceVersion. */
static int print_new_events(struct timeline *timeline, struct tt_buf *ret_revision,
                            struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response object = {.status = 0};
    TT_AUTO_BUF struct tt_buf path;
    ctl_call_object_path(&timeline->call, "executions", &path);
    int r = ctl_get(timeline->call.session, tt_buf_view(&path), &object, err);
    if (r == TT_OK) {
        r = ctl_call_history(&timeline->call, timeline->shown + 1, print_events, timeline, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *execution = yyjson_doc_get_root(object.doc);
    tt_buf_reset(ret_revision);
    tt_buf_str(ret_revision, tt_json_get_str(execution, "metadata.resourceVersion"));
    timeline->has_ended = tt_json_get_str(execution, "status.completionTime").len > 0;
    if (timeline->has_ended) {
        print_end(execution);
    }
    return TT_OK;
}

static bool stop_watching(void *ctx, const struct ctl_event *event)
{
    (void)ctx, (void)event; /* any change ends the watch */
    return false;
}

static int wait_for_change(struct timeline *timeline, struct tt_str revision, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    ctl_call_path(&timeline->call, "executions", &path);
    tt_buf_printf(&path, "?fieldSelector=metadata.name%%3D%s&", timeline->call.name);
    /* The Execution's own revision may be too old to watch from. */
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    int r = ctl_get(timeline->call.session, tt_buf_view(&path), &response, err);
    yyjson_val *list = r == TT_OK ? yyjson_doc_get_root(response.doc) : NULL;
    yyjson_val *current = yyjson_arr_get_first(yyjson_obj_get(list, "items"));
    if (r != TT_OK || !tt_str_eq(tt_json_get_str(current, "metadata.resourceVersion"), revision)) {
        return r;
    }
    const struct ctl_watch watch = {.path = tt_buf_view(&path),
                                    .resource_version =
                                        tt_json_get_str(list, "metadata.resourceVersion"),
                                    .each = stop_watching};
    r = ctl_watch_resuming(timeline->call.session, &watch, err);
    return r == TT_EEXPIRED ? TT_OK : r; /* the revision was compacted: read again */
}

static int run_show(const struct ctl_args *args, struct tt_err *err)
{
    struct timeline *timeline = args->state;
    TT_AUTO_BUF struct tt_buf revision;
    tt_buf_init(&revision, 64);
    timeline->call = ctl_call_of(args);
    int r = ctl_call_resolve(&timeline->call, "executions", err);
    if (r == TT_OK) {
        r = print_new_events(timeline, &revision, err);
    }
    while (r == TT_OK && timeline->follow && !timeline->has_ended) {
        r = wait_for_change(timeline, tt_buf_view(&revision), err);
        if (r == TT_OK) {
            r = print_new_events(timeline, &revision, err);
        }
    }
    return r;
}

/* ---- history ---- */

/* Appends the events as comma-separated JSON. */
static void append_events(void *ctx, yyjson_val *events)
{
    struct tt_buf *text = ctx;
    size_t i, count;
    yyjson_val *event;
    yyjson_arr_foreach(events, i, count, event)
    {
        if (text->len > 1) {
            tt_buf_char(text, ',');
        }
        tt_json_write(text, event);
    }
}

static int print_history(struct ctl_call *call, enum ctl_format format, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, HISTORY_MEMORY_MAX);
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, HISTORY_SIZE_MAX);
    tt_buf_char(&text, '[');
    int r = ctl_call_history(call, 1, append_events, &text, err);
    tt_buf_char(&text, ']');
    if (r == TT_OK && !tt_buf_ok(&text)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the history exceeds %d bytes", HISTORY_SIZE_MAX);
    }
    if (r == TT_OK) {
        r = tt_json_read_large(arena, tt_buf_view(&text), HISTORY_SIZE_MAX, &doc, err);
    }
    if (r == TT_OK) {
        ctl_print_value(format == CTL_FORMAT_JSON ? format : CTL_FORMAT_YAML,
                        yyjson_doc_get_root(doc));
    }
    return r;
}

struct history_options {
    const char *output;
};

static int run_history(const struct ctl_args *args, struct tt_err *err)
{
    const struct history_options *options = args->state;
    struct ctl_call call = ctl_call_of(args);
    enum ctl_format format = CTL_FORMAT_YAML;
    int r = ctl_format_parse(options->output, &format, err);
    if (r == TT_OK && (format == CTL_FORMAT_NAME || format == CTL_FORMAT_WIDE)) {
        return TT_FAIL(err, TT_EBADREQUEST, "-o must be json or yaml");
    }
    if (r == TT_OK) {
        r = ctl_call_resolve(&call, "executions", err);
    }
    if (r != TT_OK) {
        return r;
    }
    return print_history(&call, format, err);
}

static const struct ctl_option show_options[] = {
    CTL_OPTION(struct timeline, follow, "follow", 'f', NULL,
               "Stream events until the execution ends"),
    {.name = NULL},
};

static const struct ctl_option history_options[] = {
    CTL_OPTION(struct history_options, output, "output", 'o', "FORMAT",
               "Output format: json or yaml (default: yaml)"),
    {.name = NULL},
};

const struct ctl_command ctl_history_commands[] = {
    {
        .name = "workflow show",
        .usage = "EXECUTION [--follow]",
        .summary = "Show the timeline of an execution.",
        .help = "Prints one line per event: the seconds since the start, the event ID, the type,\n"
                "and the beginning of the input or output. Use \"tuttictl workflow history\" for\n"
                "the full data.\n\n"
                "Examples:\n"
                "  tuttictl workflow show order-x7k2p --follow",
        .options = show_options,
        .state = CTL_ZERO_STATE(struct timeline),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_show,
    },
    {
        .name = "workflow history",
        .usage = "EXECUTION [-o FORMAT]",
        .summary = "Print the full event history of an execution.",
        .help = "Examples:\n"
                "  tuttictl workflow history order-x7k2p -o json",
        .options = history_options,
        .state = CTL_STATE(struct history_options, .output = "yaml"),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_history,
    },
    {.name = NULL},
};
