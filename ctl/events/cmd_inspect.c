/* tuttictl events tail, trace and graph. The server computes the trace and the graph, and tail
 * repeats a long poll. Text from events is printed without control characters. */
#include "ctl/events/events.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/intmath.h"
#include "ctl/common/output.h"
#include "ctl/common/table.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { PATH_SIZE_MAX = 16 << 10, TEXT_SIZE_MAX = 64 << 20, WAIT_S = 20, RETRIES_MAX = 30 };

struct options {
    const char *output, *from, *topic;
    uint64_t last;
    bool no_follow, strict;
    enum ctl_format format;
};

static int prepare(const struct ctl_args *args, struct tt_err *err)
{
    struct options *options = args->state;
    return ctl_format_parse_data(options->output, &options->format, err);
}

static int prepare_tail(const struct ctl_args *args, struct tt_err *err)
{
    const struct options *options = args->state;
    return options->output == NULL || strcmp(options->output, "json") == 0
               ? prepare(args, err)
               : TT_FAIL(err, TT_EBADREQUEST, "--output must be json");
}

static void put(struct tt_buf *out, const char *prefix, yyjson_val *object, const char *path)
{
    struct tt_str text = tt_json_get_str(object, path);
    if (text.len > 0) {
        tt_buf_c(out, prefix);
        (void)ctl_write_printable(out, text);
    }
}

static void print_item(const struct options *options, yyjson_val *item)
{
    yyjson_val *event = yyjson_obj_get(item, "event"), *data = yyjson_obj_get(event, "data");
    TT_AUTO_BUF struct tt_buf line;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&line, TEXT_SIZE_MAX);
    tt_buf_init(&json, TEXT_SIZE_MAX);
    if (options->format == CTL_FORMAT_JSON) {
        ctl_write_compact_json(&line, item);
    } else {
        tt_buf_printf(&line, "%" PRId64, tt_json_get_i64(item, "offset", 0));
        put(&line, " ", item, "time");
        put(&line, " ", event, "type");
        put(&line, " id=", event, "id");
        put(&line, " source=", event, "source");
        put(&line, " subject=", event, "subject");
        put(&line, " data_base64=", event, "data_base64");
    }
    if (options->format != CTL_FORMAT_JSON && data != NULL) {
        tt_json_write(&json, data);
        tt_buf_char(&line, ' ');
        (void)ctl_write_printable(&line, tt_buf_view(&json));
    }
    tt_buf_char(&line, '\n');
    ctl_print_buf(&line);
}

/* Reads the events from `position` on, or from `offset` if that is NULL. */
static int read_events(const struct ctl_args *args, const char *position, uint64_t offset,
                       struct ctl_response *ret_response, struct tt_err *err)
{
    const struct options *options = args->state;
    TT_AUTO_BUF struct tt_buf path;
    ctl_subresource_path(&path, args->session, "topic", args->words[0], "events?limit=1000&from=");
    if (position != NULL) {
        tt_uri_encode(&path, tt_str_c(position));
    } else {
        tt_buf_printf(&path, "%" PRIu64 "&waitSeconds=%d", offset, options->no_follow ? 0 : WAIT_S);
    }
    const struct ctl_request request = {
        .method = "GET", .path = tt_buf_view(&path), .timeout_ms = 2 * WAIT_S * 1000};
    return ctl_send_json(args->session, &request, ret_response, err);
}

static uint64_t number_in(yyjson_val *object, const char *name)
{
    return (uint64_t)tt_json_get_i64(object, name, 0);
}

/* Prints a page, and returns the offset at which to continue. */
static uint64_t print_page(const struct options *options, yyjson_val *page, uint64_t offset)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(yyjson_obj_get(page, "items"));
    if (number_in(page, "firstOffset") > offset + UINT32_MAX) { /* a new epoch */
        (void)fprintf(stderr,
                      "warning: the cluster was restored or recovered; events may be lost\n");
    } else if (number_in(page, "firstOffset") > offset) {
        (void)fprintf(stderr, "warning: %" PRIu64 " events were removed before they were read\n",
                      number_in(page, "firstOffset") - offset);
    }
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        print_item(options, item);
    }
    return tt_u64_max(number_in(page, "continueFrom"), number_in(page, "firstOffset"));
}

static int run_tail(const struct ctl_args *args, struct tt_err *err)
{
    const struct options *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = read_events(args, options->from != NULL ? options->from : "latest", 0, &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *page = yyjson_doc_get_root(response.doc);
    uint64_t first = number_in(page, "firstOffset"), end = number_in(page, "nextOffset");
    uint64_t offset = options->from != NULL ? print_page(options, page, first)
                                            : end - tt_u64_min(end - first, options->last);
    for (unsigned failures = 0; !options->no_follow || offset < end;) {
        r = ctl_output_end(err);
        if (r != TT_OK) {
            return r;
        }
        r = read_events(args, NULL, offset, &response, err);
        if (r == TT_OK) {
            offset = print_page(options, yyjson_doc_get_root(response.doc), offset);
            failures = 0;
            continue;
        }
        bool is_temporary = response.status < 300 || response.status >= 429;
        if (!is_temporary || options->no_follow || ++failures > RETRIES_MAX) {
            return r;
        }
        tt_err_init(err);
        (void)sleep(1);
    }
    return TT_OK;
}

static int get_view(const struct ctl_args *args, const char *view,
                    struct ctl_response *ret_response, struct tt_err *err)
{
    const struct options *options = args->state;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    tt_buf_printf(&path, "/tutti/v1/events/%s?namespace=", view);
    tt_uri_encode(&path, ctl_session_namespace(args->session));
    if (strcmp(view, "trace") == 0) {
        tt_buf_c(&path, "&id=");
        tt_uri_encode(&path, tt_str_c(args->words[0]));
        tt_buf_c(&path, "&topic=");
        tt_uri_encode(&path, tt_str_c(options->topic != NULL ? options->topic : ""));
    }
    int r = ctl_get(args->session, tt_buf_view(&path), ret_response, err);
    if (r == TT_OK &&
        yyjson_is_true(yyjson_obj_get(yyjson_doc_get_root(ret_response->doc), "truncated"))) {
        (void)fprintf(
            stderr, "warning: the %s is incomplete, because of its size or a missing permission\n",
            view);
    }
    return r;
}

static void write_occurrence(struct tt_buf *out, yyjson_val *item)
{
    TT_AUTO(ctl_table) table = ctl_table_new(3);
    yyjson_val *subscriptions = yyjson_obj_get(item, "subscriptions"), *one;
    put(out, out->len > 0 ? "\ntopic/" : "topic/", item, "topic");
    tt_buf_printf(out, " offset %" PRIu64 ":", number_in(item, "offset"));
    put(out, " ", item, "event.type");
    put(out, " from ", item, "event.source");
    put(out, ", published by ", item, "event.tuttipublisher");
    put(out, " at ", item, "time");
    if (yyjson_arr_size(subscriptions) == 0) {
        tt_buf_c(out, "\nNo Subscription reads this Topic.\n");
        return;
    }
    tt_buf_char(out, '\n');
    ctl_table_c(table, "SUBSCRIPTION");
    ctl_table_c(table, "OUTCOME");
    ctl_table_c(table, "DETAIL");
    yyjson_arr_iter each = yyjson_arr_iter_with(subscriptions);
    while ((one = yyjson_arr_iter_next(&each)) != NULL) {
        ctl_table_cell(table, tt_json_get_str(one, "name"));
        ctl_table_cell(table, tt_json_get_str(one, "outcome"));
        ctl_table_cell(table, tt_json_get_str(one, "detail"));
    }
    ctl_table_write(table, out);
}

static int run_trace(const struct ctl_args *args, struct tt_err *err)
{
    const struct options *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = get_view(args, "trace", &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc), *items = yyjson_obj_get(root, "items");
    if (yyjson_arr_size(items) == 0) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "cannot find an event with the ID \"%s\" in namespace %.*s; it was not "
                       "published there, or is no longer retained",
                       args->words[0], TT_STR_ARG(ctl_session_namespace(args->session)));
    }
    if (options->format != CTL_FORMAT_TABLE) {
        ctl_print_value(options->format, root);
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, TEXT_SIZE_MAX);
    yyjson_arr_iter each = yyjson_arr_iter_with(items);
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&each)) != NULL;) {
        write_occurrence(&out, item);
    }
    ctl_print_buf(&out);
    return TT_OK;
}

/* Writes the producers of a Topic, and then its Subscriptions with their targets. */
static void write_topic(struct tt_buf *out, yyjson_val *topic, yyjson_val *edges)
{
    struct tt_str id = tt_json_get_str(topic, "id"), subscription = TT_STR("");
    yyjson_arr_iter each = yyjson_arr_iter_with(edges);
    put(out, "", topic, "id");
    for (yyjson_val *edge; (edge = yyjson_arr_iter_next(&each)) != NULL;) {
        struct tt_str from = tt_json_get_str(edge, "from");
        if (tt_str_eq(tt_json_get_str(edge, "to"), id)) {
            put(out, "\n  <- ", edge, "from");
            put(out, ": ", edge, "type");
        } else if (tt_str_eq(from, id)) {
            put(out, "\n  -> ", edge, "to");
            subscription = tt_json_get_str(edge, "to");
        } else if (tt_str_eq(from, subscription)) {
            put(out, " -> ", edge, "to");
        }
    }
    tt_buf_char(out, '\n');
}

static void print_graph(yyjson_val *root)
{
    TT_AUTO_BUF struct tt_buf out;
    yyjson_arr_iter each = yyjson_arr_iter_with(yyjson_obj_get(root, "nodes"));
    yyjson_val *one;
    tt_buf_init(&out, TEXT_SIZE_MAX);
    while ((one = yyjson_arr_iter_next(&each)) != NULL) {
        if (tt_str_eq_c(tt_json_get_str(one, "kind"), "Topic")) {
            write_topic(&out, one, yyjson_obj_get(root, "edges"));
        }
    }
    tt_buf_c(&out, out.len == 0 ? "The namespace has no Topics.\n" : "");
    each = yyjson_arr_iter_with(yyjson_obj_get(root, "warnings"));
    while ((one = yyjson_arr_iter_next(&each)) != NULL) {
        put(&out, each.idx == 1 ? "\nwarning: " : "warning: ", one, "reason");
        put(&out, ": ", one, "message");
        tt_buf_char(&out, '\n');
    }
    ctl_print_buf(&out);
}

static int run_graph(const struct ctl_args *args, struct tt_err *err)
{
    const struct options *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = get_view(args, "graph", &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    if (options->format == CTL_FORMAT_TABLE) {
        print_graph(root);
    } else {
        ctl_print_value(options->format, root);
    }
    return options->strict && yyjson_arr_size(yyjson_obj_get(root, "warnings")) > 0
               ? TT_FAIL(err, TT_EINVALID, "the event graph has warnings")
               : TT_OK;
}

#define OPTION(...) CTL_OPTION(struct options, __VA_ARGS__)
static const struct ctl_option tail_options[] = {
    OPTION(last, "last", 0, "COUNT", "Number of stored events to print first (default: 10)"),
    OPTION(from, "from", 0, "POSITION",
           "Start at earliest, latest, an offset or an RFC 3339 time instead"),
    OPTION(no_follow, "no-follow", 0, NULL, "Exit after the stored events"),
    OPTION(output, "output", 'o', "FORMAT", "Output format: json, with one event on each line"),
    {.name = NULL},
};
static const struct ctl_option trace_options[] = {
    OPTION(topic, "topic", 0, "TOPIC", "Search only this Topic"),
    OPTION(output, "output", 'o', "FORMAT", "Output format: json or yaml"),
    {.name = NULL},
};
static const struct ctl_option graph_options[] = {
    OPTION(strict, "strict", 0, NULL, "Exit with code 2 if there is a warning"),
    OPTION(output, "output", 'o', "FORMAT", "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_inspect_commands[] = {
    {
        .name = "events tail",
        .usage = "TOPIC [OPTIONS]",
        .summary = "Print the newest events of a Topic, and follow it.",
        .help =
            "Each line starts with the event's offset and the time of its arrival. Reading does\n"
            "not affect any Subscription.\n\n"
            "Examples:\n"
            "  tuttictl events tail orders\n"
            "  tuttictl events tail orders --from earliest --no-follow -o json",
        .options = tail_options,
        .state = CTL_STATE(struct options, .last = 10),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .prepare = prepare_tail,
        .run = run_tail,
    },
    {
        .name = "events trace",
        .usage = "ID [OPTIONS]",
        .summary = "Show what each Subscription did with an event.",
        .help =
            "Searches the namespace's Topics for the event. The outcome is Delivered, Pending,\n"
            "Retrying, DeadLetter, FilteredOut or Skipped.\n\n"
            "Examples:\n"
            "  tuttictl events trace order-17",
        .options = trace_options,
        .state = CTL_ZERO_STATE(struct options),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .prepare = prepare,
        .run = run_trace,
    },
    {
        .name = "events graph",
        .usage = "[OPTIONS]",
        .summary = "Show the producers and consumers of each Topic.",
        .help =
            "Warns of loops, events that no Subscription receives, patterns that match no known\n"
            "event, and missing Topics and targets.\n\n"
            "Examples:\n"
            "  tuttictl events graph -n shop --strict",
        .options = graph_options,
        .state = CTL_ZERO_STATE(struct options),
        .needs_session = true,
        .prepare = prepare,
        .run = run_graph,
    },
    {.name = NULL},
};
