/* tuttictl describe and events. describe reads an object, its related objects (describe.h) and its
 * events. */
#include <stdio.h>

#include "base/clock.h"
#include "ctl/common/listing.h"
#include "ctl/common/output.h"
#include "ctl/describe/describe.h"
#include "ctl/describe/events.h"
#include "lib/json/json.h"
#include "model/object/selector.h"

enum { TEXT_SIZE_MAX = 64 << 20 };

/* State shared by both commands. */
struct inspect {
    const char *output;              /* events only */
    bool watch;                      /* events only */
    struct ctl_selection selection;  /* -l (describe only) and -A */
    struct ctl_session *session;     /* borrowed */
    struct ctl_resources *resources; /* owned; NULL without arguments */
    struct ctl_targets targets;      /* parsed from the arguments; may be empty */
};

static void inspect_fini(struct inspect *inspect)
{
    ctl_resources_free(inspect->resources);
}

static int inspect_open(struct inspect *inspect, const struct ctl_args *args, struct tt_err *err)
{
    inspect->session = args->session;
    if (args->word_count == 0) {
        return TT_OK;
    }
    int r = ctl_resources_load(inspect->session, &inspect->resources, err);
    if (r != TT_OK) {
        return r;
    }
    return ctl_targets_parse(inspect->resources, args->words, args->word_count, &inspect->targets,
                             err);
}

/* Appends the field selector for the Events of an object. */
static void select_events(struct tt_buf *fields, struct tt_str kind, struct tt_str name)
{
    TT_AUTO_FREE char *escaped = tt_field_selector_escape(name);
    tt_buf_printf(fields, "involvedObject.kind=%.*s,involvedObject.name=%s", TT_STR_ARG(kind),
                  escaped);
}

/* ---- describe ---- */

static int add_events(struct inspect *inspect, const struct ctl_description *d, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf fields;
    TT_AUTO_BUF struct tt_buf rows;
    tt_buf_init(&fields, 4096);
    tt_buf_init(&rows, TEXT_SIZE_MAX);
    select_events(&fields, tt_json_get_str(d->object, "kind"),
                  tt_json_get_str(d->object, "metadata.name"));
    /* The Events of cluster-scoped objects are in "default"; a tenant could forge others. */
    struct tt_str ns = tt_json_get_str(d->object, "metadata.namespace");
    const struct ctl_event_query query = {.ns = ns.len > 0 ? ns : TT_STR("default"),
                                          .fields = tt_buf_view(&fields)};
    int r = ctl_events_write(inspect->session, &query, &rows, NULL, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "events");
    }
    if (rows.len == 0) {
        ctl_page_field(d->page, "Events", TT_STR(""));
        return TT_OK;
    }
    ctl_page_open(d->page, TT_STR("Events"), TT_STR(""));
    ctl_page_lines(d->page, tt_buf_view(&rows));
    ctl_page_close(d->page);
    return TT_OK;
}

/* Lists the related objects. If that fails, the page shows them as <unknown>. */
static int read_related(struct inspect *inspect, yyjson_val *object, struct ctl_response *ret,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, 2 * CTL_PATH_SIZE_MAX);
    ctl_describe_related(object, &path);
    if (path.len == 0) {
        return TT_OK;
    }
    tt_buf_char(&path, '&');
    return ctl_list(inspect->session, tt_buf_view(&path), ret, err);
}

/* Prints everything that could be read, and returns the first error. */
static int describe(struct inspect *inspect, yyjson_val *object, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response related = {0};
    TT_AUTO(ctl_page) page = ctl_page_new();
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    int r = read_related(inspect, object, &related, err);
    const struct ctl_description d = {.page = page,
                                      .object = object,
                                      .related =
                                          yyjson_obj_get(yyjson_doc_get_root(related.doc), "items"),
                                      .now_ms = tt_clock_wall_ms(tt_clock_real())};
    ctl_describe(&d);
    if (r == TT_OK) {
        r = add_events(inspect, &d, err);
    }
    ctl_page_write(page, &text);
    ctl_print_buf(&text);
    if (r == TT_OK && !tt_buf_ok(&text)) {
        r = TT_FAIL(err, TT_ETOOLARGE, "the description exceeds %d MiB", TEXT_SIZE_MAX >> 20);
    }
    return r;
}

static int describe_named(struct inspect *inspect, const struct ctl_resource *resource,
                          struct tt_str ns, struct tt_str name, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_resource_path(resource, ns, name, &path);
    int r = ctl_get(inspect->session, tt_buf_view(&path), &response, err);
    return r == TT_OK ? describe(inspect, yyjson_doc_get_root(response.doc), err) : r;
}

static int describe_listed(struct inspect *inspect, const struct ctl_target *target,
                           struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_collection_path(inspect->session, &inspect->selection, target, &path);
    int r = ctl_list(inspect->session, tt_buf_view(&path), &response, err);
    yyjson_val *root = r == TT_OK ? yyjson_doc_get_root(response.doc) : NULL;
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "items"));
    yyjson_val *item;
    if (r == TT_OK && iter.max == 0) {
        (void)fprintf(stderr, "No %.*s found\n", TT_STR_ARG(target->resource->plural));
    }
    for (bool first = true; r == TT_OK && (item = yyjson_arr_iter_next(&iter)) != NULL;
         first = false) {
        ctl_print("%s", first ? "" : "\n");
        r = describe_named(inspect, target->resource, tt_json_get_str(item, "metadata.namespace"),
                           tt_json_get_str(item, "metadata.name"), err);
    }
    return r;
}

static int run_describe(const struct ctl_args *args, struct tt_err *err)
{
    struct inspect *inspect = args->state;
    int r = inspect_open(inspect, args, err);
    if (r == TT_OK) {
        r = ctl_targets_check(&inspect->targets, &inspect->selection, err);
    }
    for (size_t i = 0; r == TT_OK && i < inspect->targets.count; i++) {
        const struct ctl_target *target = &inspect->targets.items[i];
        struct tt_str ns =
            ctl_target_namespace(inspect->session, &inspect->selection, target->resource);
        ctl_print("%s", i > 0 ? "\n" : "");
        r = target->name.len > 0 ? describe_named(inspect, target->resource, ns, target->name, err)
                                 : describe_listed(inspect, target, err);
    }
    inspect_fini(inspect);
    return r;
}

/* ---- events ---- */

static bool show_event(void *ctx, const struct ctl_event *event)
{
    const struct ctl_event_query *query = ctx;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    if (tt_str_eq_c(event->type, "ADDED") || tt_str_eq_c(event->type, "MODIFIED")) {
        ctl_event_line(query, event->object, &text);
        ctl_print_buf(&text);
    }
    return fflush(stdout) == 0; /* a closed pipe ends the watch */
}

static int print_events_value(struct inspect *inspect, const struct ctl_event_query *query,
                              enum ctl_format format, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_events_path(query, &path);
    int r = ctl_list(inspect->session, tt_buf_view(&path), &response, err);
    if (r == TT_OK) {
        ctl_print_value(format, yyjson_doc_get_root(response.doc));
    }
    return r;
}

static int print_events(struct inspect *inspect, const struct ctl_event_query *query, bool watch,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf version;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_init(&version, 256);
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    int r = ctl_events_write(inspect->session, query, &text, &version, err);
    if (r == TT_OK && text.len == 0 && !watch) {
        (void)fprintf(stderr, "No events found.\n");
    }
    ctl_print_buf(&text);
    if (r != TT_OK || !watch || fflush(stdout) != 0) {
        return r;
    }
    ctl_events_path(query, &path);
    struct ctl_event_query copy = *query;
    const struct ctl_watch watch_request = {.path = tt_buf_view(&path),
                                            .resource_version = tt_buf_view(&version),
                                            .each = show_event,
                                            .ctx = &copy};
    return ctl_watch_resuming(inspect->session, &watch_request, err);
}

static int parse_events_format(const struct inspect *inspect, enum ctl_format *ret,
                               struct tt_err *err)
{
    int r = ctl_format_parse(inspect->output, ret, err);
    if (r == TT_OK && *ret == CTL_FORMAT_NAME) {
        return TT_FAIL(err, TT_EBADREQUEST, "-o must be json or yaml");
    }
    if (r == TT_OK && inspect->watch && (*ret == CTL_FORMAT_JSON || *ret == CTL_FORMAT_YAML)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--watch cannot be used with -o; use \"tuttictl get events --watch\"");
    }
    return r;
}

static int run_events(const struct ctl_args *args, struct tt_err *err)
{
    struct inspect *inspect = args->state;

    enum ctl_format format = CTL_FORMAT_TABLE;
    int r = parse_events_format(inspect, &format, err);
    if (r == TT_OK) {
        r = inspect_open(inspect, args, err);
    }
    if (r == TT_OK && (inspect->targets.count > 1 ||
                       (inspect->targets.count == 1 && inspect->targets.items[0].name.len == 0))) {
        r = TT_FAIL(err, TT_EBADREQUEST, "expected at most one object, as TYPE/NAME");
    }
    TT_AUTO_BUF struct tt_buf fields;
    tt_buf_init(&fields, 4096);
    if (r == TT_OK) {
        const struct ctl_target *target = &inspect->targets.items[0];
        bool is_value = format == CTL_FORMAT_JSON || format == CTL_FORMAT_YAML;
        if (inspect->targets.count == 1) {
            select_events(&fields, target->resource->kind, target->name);
        }
        const struct ctl_event_query query = {.ns = inspect->selection.all_namespaces
                                                        ? TT_STR("")
                                                        : ctl_session_namespace(inspect->session),
                                              .fields = tt_buf_view(&fields),
                                              .with_namespace = inspect->selection.all_namespaces,
                                              .with_object = true};
        r = is_value ? print_events_value(inspect, &query, format, err)
                     : print_events(inspect, &query, inspect->watch, err);
    }
    inspect_fini(inspect);
    return r;
}

static const struct ctl_option describe_options[] = {
    CTL_OPTION(struct inspect, selection.labels, "selector", 'l', "SELECTOR",
               "Filter by label selector, such as a=b,c!=d"),
    CTL_OPTION(struct inspect, selection.all_namespaces, "all-namespaces", 'A', NULL,
               "List objects in all namespaces"),
    {.name = NULL},
};

static const struct ctl_option events_options[] = {
    CTL_OPTION(struct inspect, selection.all_namespaces, "all-namespaces", 'A', NULL,
               "List objects in all namespaces"),
    CTL_OPTION(struct inspect, watch, "watch", 'w', NULL, "Watch for new events after listing"),
    CTL_OPTION(struct inspect, output, "output", 'o', "FORMAT", "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_describe_commands[] = {
    {
        .name = "describe",
        .usage = "TYPE [NAME…] | TYPE/NAME… [OPTIONS]",
        .summary = "Show the details and events of resources.",
        .help = "Examples:\n"
                "  tuttictl describe deploy/web\n"
                "  tuttictl describe pods -l app=web",
        .options = describe_options,
        .state = CTL_ZERO_STATE(struct inspect),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_describe,
    },
    {
        .name = "events",
        .usage = "[TYPE/NAME] [OPTIONS]",
        .summary = "List Kubernetes Events, oldest first.",
        .help = "Subcommands such as \"events publish\" and \"events tail\" work with the events\n"
                "of Topics instead. \"tuttictl --help\" lists them.\n"
                "\n"
                "Examples:\n"
                "  tuttictl events -A --watch\n"
                "  tuttictl events pod/web-1",
        .options = events_options,
        .state = CTL_ZERO_STATE(struct inspect),
        .args_max = 2,
        .needs_session = true,
        .run = run_events,
    },
    {.name = NULL},
};
