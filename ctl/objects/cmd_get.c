/* tuttictl get, api-resources and workflow list: list objects and resource types.
 *
 * The server renders the tables, so the columns are correct for every kind. Lists are fetched in
 * pages of 500 and printed when complete, so that columns line up. With --watch, rows are printed
 * as they arrive. */
#include <stdio.h>

#include "ctl/common/jsonpath.h"
#include "ctl/common/listing.h"
#include "ctl/common/output.h"
#include "ctl/common/printer.h"
#include "ctl/common/sites.h"
#include "ctl/common/watch.h"
#include "ctl/common/workflow_name.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { TEMPLATE_SIZE_MAX = 256 << 20 };
#define JSONPATH        "jsonpath="
#define SITE_ANNOTATION "site.tutti.dev/site"

struct get {
    struct ctl_selection selection; /* -l, --field-selector and -A */
    const char *output_text;        /* -o; NULL: a table */
    const char *template;           /* from -o jsonpath=..., or NULL */
    const char *sites;              /* --sites; NULL: this cluster */
    bool watch;                     /* -w; requires a single target */
    bool show_labels;
    bool no_headers;
    bool ignore_not_found;
    enum ctl_format format;              /* parsed from output_text; JSON with a template */
    struct ctl_session *session;         /* borrowed */
    struct ctl_resources *resources;     /* owned; NULL until loaded */
    struct ctl_targets targets;          /* parsed from the arguments */
    yyjson_mut_doc *objects;             /* the List for -o json and -o yaml */
    yyjson_mut_val *items;               /* the items array of `objects` */
    bool is_list;                        /* print a List even for one object */
    struct ctl_printer *printer;         /* printer of the current resource type */
    const struct ctl_resource *resource; /* borrowed; the current resource type */
    struct tt_buf version;               /* of the last list; a watch starts here */
    struct tt_err template_failure;      /* code TT_OK: none */
    size_t found;                        /* number of objects and printed table rows */
};

static bool is_value_format(const struct get *get)
{
    return get->format == CTL_FORMAT_JSON || get->format == CTL_FORMAT_YAML;
}

static bool is_table_format(const struct get *get)
{
    return get->format == CTL_FORMAT_TABLE || get->format == CTL_FORMAT_WIDE;
}

static void print_name(const struct ctl_resource *resource, yyjson_val *object)
{
    TT_AUTO_BUF struct tt_buf label;
    tt_buf_init(&label, CTL_PATH_SIZE_MAX);
    ctl_resource_label(resource, tt_json_get_str(object, "metadata.name"), &label);
    ctl_print("%.*s\n", TT_STR_ARG(tt_buf_view(&label)));
}

/* Adds a copy of the object to the output List. Adds apiVersion and kind, which list items lack. */
static void append_object(struct get *get, const struct ctl_resource *resource, yyjson_val *object)
{
    yyjson_mut_doc *doc = get->objects;
    yyjson_mut_val *copy = yyjson_val_mut_copy(doc, object);
    if (yyjson_obj_get(object, "kind") == NULL) {
        TT_AUTO_FREE char *version =
            tt_xasprintf("%.*s%s%.*s", TT_STR_ARG(resource->group),
                         resource->group.len > 0 ? "/" : "", TT_STR_ARG(resource->version));
        yyjson_mut_val *kind = yyjson_mut_strncpy(doc, resource->kind.ptr, resource->kind.len);
        (void)(yyjson_mut_obj_insert(copy, yyjson_mut_str(doc, "kind"), kind, 0) &&
               yyjson_mut_obj_insert(copy, yyjson_mut_str(doc, "apiVersion"),
                                     yyjson_mut_strcpy(doc, version), 0));
    }
    (void)yyjson_mut_arr_append(get->items, copy); /* rejects NULL, which means out of memory */
}

static void emit_object(struct get *get, const struct ctl_resource *resource, yyjson_val *object)
{
    get->found++;
    if (get->format == CTL_FORMAT_NAME) {
        print_name(resource, object);
    } else {
        append_object(get, resource, object);
    }
}

static void emit_page(struct get *get, const struct ctl_resource *resource, yyjson_val *root)
{
    if (is_table_format(get)) {
        ctl_printer_add(get->printer, root);
        return;
    }
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "items"));
    yyjson_val *item;
    while ((item = yyjson_arr_iter_next(&iter)) != NULL) {
        emit_object(get, resource, item);
    }
}

static int on_list_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    struct get *get = ctx;
    (void)err;
    emit_page(get, get->resource, root);
    if (get->version.len == 0) {
        tt_buf_str(&get->version, tt_json_get_str(root, "metadata.resourceVersion"));
    }
    return TT_OK;
}

static int get_list(struct get *get, const struct ctl_target *target, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_collection_path(get->session, &get->selection, target, &path);
    get->resource = target->resource;
    tt_buf_reset(&get->version);
    const struct ctl_listing listing = {.path = tt_buf_view(&path),
                                        .accept = is_table_format(get) ? CTL_ACCEPT_TABLE : NULL,
                                        .page = on_list_page,
                                        .ctx = get};
    return ctl_list_pages(get->session, &listing, err);
}

static int get_named(struct get *get, const struct ctl_target *target, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_resource_path(target->resource,
                      ctl_target_namespace(get->session, &get->selection, target->resource),
                      target->name, &path);
    const struct ctl_request request = {.method = "GET",
                                        .path = tt_buf_view(&path),
                                        .accept = is_table_format(get) ? CTL_ACCEPT_TABLE : NULL};
    int r = ctl_send_json(get->session, &request, &response, err);
    if (r == TT_ENOTFOUND && get->ignore_not_found) {
        tt_err_init(err);
        return TT_OK;
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    if (is_table_format(get)) {
        ctl_printer_add(get->printer, root);
        tt_buf_reset(&get->version);
        tt_buf_str(&get->version, tt_json_get_str(root, "metadata.resourceVersion"));
    } else {
        emit_object(get, target->resource, root);
    }
    return TT_OK;
}

static void print_value(struct get *get, yyjson_val *val)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEMPLATE_SIZE_MAX);
    if (get->template == NULL) {
        ctl_print_value(get->format, val);
        return;
    }
    /* The template is valid, but the objects may exceed its limits. */
    if (ctl_template(val, tt_str_c(get->template), &text, &get->template_failure) == TT_OK) {
        ctl_print_buf(&text);
    }
}

/* ---- watching ---- */

static bool show_event(void *ctx, const struct ctl_event *event)
{
    struct get *get = ctx;
    if (tt_str_eq_c(event->type, "BOOKMARK")) {
        return true;
    }
    if (is_table_format(get)) {
        ctl_printer_add(get->printer, event->object);
        ctl_printer_flush(get->printer);
    } else if (get->format == CTL_FORMAT_NAME) {
        print_name(get->targets.items[0].resource, event->object);
    } else {
        if (get->format == CTL_FORMAT_YAML) {
            ctl_print("---\n");
        }
        print_value(get, event->object);
    }
    return fflush(stdout) == 0; /* a closed pipe ends the watch */
}

static int watch(struct get *get, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_collection_path(get->session, &get->selection, &get->targets.items[0], &path);
    const struct ctl_watch watch = {.path = tt_buf_view(&path),
                                    .resource_version = tt_buf_view(&get->version),
                                    .accept = is_table_format(get) ? CTL_ACCEPT_TABLE : NULL,
                                    .each = show_event,
                                    .ctx = get};
    return ctl_watch_resuming(get->session, &watch, err);
}

/* ---- sites ---- */

/* Annotates the most recently added object with the site that it came from. */
static void annotate_site(struct get *get, const char *site)
{
    yyjson_mut_doc *doc = get->objects;
    yyjson_mut_val *metadata = yyjson_mut_obj_get(yyjson_mut_arr_get_last(get->items), "metadata");
    yyjson_mut_val *annotations = yyjson_mut_obj_get(metadata, "annotations");
    if (annotations == NULL) {
        annotations = yyjson_mut_obj_add_obj(doc, metadata, "annotations");
    }
    (void)yyjson_mut_obj_remove_key(annotations, SITE_ANNOTATION); /* the site could forge it */
    /* Rejects NULL, which means out of memory. */
    (void)yyjson_mut_obj_add_strcpy(doc, annotations, SITE_ANNOTATION, site);
}

static void on_site_page(void *ctx, const char *site, yyjson_val *root)
{
    struct get *get = ctx;
    if (is_table_format(get)) {
        ctl_printer_set_site(get->printer, site);
        ctl_printer_add(get->printer, root);
        return;
    }
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "items"));
    yyjson_val *item;
    while ((item = yyjson_arr_iter_next(&iter)) != NULL) {
        if (get->format == CTL_FORMAT_NAME) {
            ctl_print("%s ", site);
        }
        emit_object(get, get->resource, item);
        if (get->format != CTL_FORMAT_NAME) {
            annotate_site(get, site);
        }
    }
}

static void on_sites_listed(void *ctx)
{
    struct get *get = ctx;
    ctl_printer_flush(get->printer);
    (void)fflush(stdout); /* before the first event arrives */
}

static bool on_site_event(void *ctx, const char *site, const struct ctl_event *event)
{
    struct get *get = ctx;
    ctl_printer_set_site(get->printer, site);
    return show_event(get, event);
}

static int get_from_sites(struct get *get, const struct ctl_target *target, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_collection_path(get->session, &get->selection, target, &path);
    get->resource = target->resource;
    const struct ctl_sites_query query = {.names = get->sites,
                                          .path = tt_buf_view(&path),
                                          .accept = is_table_format(get) ? CTL_ACCEPT_TABLE : NULL,
                                          .page = on_site_page,
                                          .listed = get->watch ? on_sites_listed : NULL,
                                          .event = get->watch ? on_site_event : NULL,
                                          .ctx = get};
    return ctl_sites_list(get->session, &query, err);
}

/* ---- all targets ---- */

static struct ctl_printer *printer_for(const struct get *get, const struct ctl_resource *resource,
                                       bool several)
{
    const struct ctl_printer_config config = {
        .wide = get->format == CTL_FORMAT_WIDE,
        .with_site = get->sites != NULL,
        .with_namespace = get->selection.all_namespaces && resource->namespaced,
        .with_labels = get->show_labels,
        .no_headers = get->no_headers,
        .prefix = several ? resource : NULL,
    };
    return ctl_printer_new(&config);
}

static bool has_several_types(const struct ctl_targets *targets)
{
    for (size_t i = 1; i < targets->count; i++) {
        if (targets->items[i].resource != targets->items[0].resource) {
            return true;
        }
    }
    return false;
}

static void end_table(struct get *get)
{
    size_t rows = get->printer != NULL ? ctl_printer_row_count(get->printer) : 0;
    if (rows > 0) {
        if (get->found > 0) {
            ctl_print("\n"); /* between two tables */
        }
        ctl_printer_flush(get->printer);
    }
    get->found += rows;
    ctl_printer_free(TT_TAKE(get->printer));
}

/* Fetches all targets; consecutive targets of one type share a table. A failure does not stop the
 * others: the first is returned, and later ones are printed. */
static int get_all(struct get *get, struct tt_err *err)
{
    bool several = has_several_types(&get->targets);
    int first = TT_OK;
    for (size_t i = 0; i < get->targets.count; i++) {
        const struct ctl_target *target = &get->targets.items[i];
        bool is_same_type = i > 0 && target->resource == target[-1].resource;
        if (!is_same_type && i > 0) {
            end_table(get);
        }
        if (get->printer == NULL && is_table_format(get)) {
            get->printer = printer_for(get, target->resource, several);
        }
        struct tt_err cause;
        tt_err_init(&cause);
        bool by_name = target->name.len > 0 && !(get->watch && !is_table_format(get));
        int r = get->sites != NULL ? get_from_sites(get, target, &cause)
                : by_name          ? get_named(get, target, &cause)
                                   : get_list(get, target, &cause);
        if (r != TT_OK && first == TT_OK) {
            first = r;
            *err = cause;
        } else if (r != TT_OK) {
            ctl_print_error(NULL, &cause);
        }
    }
    return first;
}

static void print_objects(struct get *get)
{
    yyjson_mut_val *root =
        get->is_list ? yyjson_mut_doc_get_root(get->objects) : yyjson_mut_arr_get_first(get->items);
    yyjson_doc *doc = yyjson_mut_val_imut_copy(root, NULL);
    if (doc != NULL) {
        print_value(get, yyjson_doc_get_root(doc));
    }
    yyjson_doc_free(doc);
}

static void print_not_found(const struct get *get)
{
    if (get->ignore_not_found || get->watch) {
        return;
    }
    const struct ctl_resource *resource = get->targets.items[0].resource;
    struct tt_str ns = ctl_target_namespace(get->session, &get->selection, resource);
    if (ns.len > 0) {
        (void)fprintf(stderr, "No resources found in %.*s namespace.\n", TT_STR_ARG(ns));
    } else {
        (void)fprintf(stderr, "No resources found\n");
    }
}

static int show(struct get *get, struct tt_err *err)
{
    get->is_list = get->targets.count > 1 || get->targets.items[0].name.len == 0;
    int r = get_all(get, err);
    if (get->watch && get->sites == NULL && r == TT_OK) {
        if (is_table_format(get)) {
            ctl_printer_flush(get->printer);
        } else if (is_value_format(get)) {
            print_objects(get);
        }
        (void)fflush(stdout); /* before the first event arrives */
        r = watch(get, err);
        ctl_printer_free(TT_TAKE(get->printer));
        return r;
    }
    end_table(get);
    bool has_something = get->is_list || get->found > 0;
    if (is_value_format(get) && (r == TT_OK || get->found > 0) && has_something) {
        print_objects(get);
    } else if (get->found == 0 && r == TT_OK) {
        print_not_found(get);
    }
    return r;
}

static int prepare_get(const struct ctl_args *args, struct tt_err *err)
{
    struct get *get = args->state;
    if (!tt_str_starts(tt_str_c(get->output_text), TT_STR(JSONPATH))) {
        return ctl_format_parse(get->output_text, &get->format, err);
    }
    TT_AUTO_BUF struct tt_buf scratch;
    tt_buf_init(&scratch, TEMPLATE_SIZE_MAX);
    get->template = get->output_text + strlen(JSONPATH);
    get->format = CTL_FORMAT_JSON;
    return ctl_template(NULL, tt_str_c(get->template), &scratch, err);
}

static int resolve_and_show(struct get *get, const struct ctl_args *args, struct tt_err *err)
{
    int r = ctl_resources_load(get->session, &get->resources, err);
    if (r == TT_OK) {
        r = ctl_targets_parse(get->resources, args->words, args->word_count, &get->targets, err);
    }
    if (r == TT_OK && get->sites == NULL) { /* sites are searched with a field selector */
        r = ctl_targets_check(&get->targets, &get->selection, err);
    }
    if (r == TT_OK && get->sites != NULL && get->watch && !is_table_format(get)) {
        r = TT_FAIL(err, TT_EBADREQUEST,
                    "--sites with --watch supports only table output (the default, or -o wide)");
    }
    if (r == TT_OK && get->watch && get->targets.count > 1) {
        r = TT_FAIL(err, TT_EBADREQUEST, "--watch requires a single resource type or object");
    }
    return r == TT_OK ? show(get, err) : r;
}

static int run_get(const struct ctl_args *args, struct tt_err *err)
{
    struct get *get = args->state;
    get->session = args->session;
    tt_buf_init(&get->version, 256);
    get->objects = yyjson_mut_doc_new(NULL);
    get->items = yyjson_mut_arr(get->objects);
    yyjson_mut_val *list = yyjson_mut_obj(get->objects);
    yyjson_mut_doc_set_root(get->objects, list);
    bool ok = yyjson_mut_obj_add_str(get->objects, list, "apiVersion", "v1") &&
              yyjson_mut_obj_add_val(get->objects, list, "items", get->items) &&
              yyjson_mut_obj_add_str(get->objects, list, "kind", "List");
    int r = ok ? resolve_and_show(get, args, err) : TT_FAIL(err, TT_ENOMEM, "out of memory");
    if (r == TT_OK && get->template_failure.code != TT_OK) {
        *err = get->template_failure;
        r = TT_WRAP(err, err->code, "evaluate the JSONPath template");
    }
    yyjson_mut_doc_free(get->objects);
    tt_buf_fini(&get->version);
    ctl_printer_free(get->printer);
    ctl_resources_free(get->resources);
    return r;
}

/* ---- resources ---- */

static void print_resources(const struct ctl_resources *resources)
{
    TT_AUTO(ctl_table) table = ctl_table_new(5);
    static const char *const head[] = {"NAME", "SHORTNAMES", "APIVERSION", "NAMESPACED", "KIND"};
    for (size_t i = 0; i < 5; i++) {
        ctl_table_c(table, head[i]);
    }
    for (size_t i = 0; i < ctl_resources_count(resources); i++) {
        const struct ctl_resource *resource = ctl_resources_at(resources, i);
        TT_AUTO_FREE char *version =
            tt_xasprintf("%.*s%s%.*s", TT_STR_ARG(resource->group),
                         resource->group.len > 0 ? "/" : "", TT_STR_ARG(resource->version));
        ctl_table_cell(table, resource->plural);
        ctl_table_cell(table,
                       resource->short_name_count > 0 ? resource->short_names[0] : TT_STR("-"));
        ctl_table_c(table, version);
        ctl_table_c(table, resource->namespaced ? "yes" : "no");
        ctl_table_cell(table, resource->kind);
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4 << 20);
    ctl_table_write(table, &text);
    ctl_print_buf(&text);
}

static int run_api_resources(const struct ctl_args *args, struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    int r = ctl_resources_load(args->session, &resources, err);
    if (r == TT_OK) {
        print_resources(resources);
    }
    return r;
}

static const struct ctl_option get_options[] = {
    CTL_OPTION(struct get, output_text, "output", 'o', "FORMAT",
               "Output format: wide, json, yaml, name or jsonpath=TEMPLATE"),
    CTL_OPTION(struct get, selection.all_namespaces, "all-namespaces", 'A', NULL,
               "List objects in all namespaces"),
    CTL_OPTION(struct get, selection.labels, "selector", 'l', "SELECTOR",
               "Filter by label selector, such as a=b,c!=d"),
    CTL_OPTION(struct get, selection.fields, "field-selector", 0, "SELECTOR",
               "Filter by field selector, such as status.phase=Running"),
    CTL_OPTION(struct get, watch, "watch", 'w', NULL, "Watch for changes after listing"),
    CTL_OPTION(struct get, show_labels, "show-labels", 0, NULL, "Show labels in the last column"),
    CTL_OPTION(struct get, no_headers, "no-headers", 0, NULL, "Do not print column headers"),
    CTL_OPTION(struct get, ignore_not_found, "ignore-not-found", 0, NULL,
               "Treat a missing object as success"),
    CTL_OPTION(struct get, sites, "sites", 0, "NAME,…",
               "List objects at these sites through the hub; \"all\" selects every site"),
    {.name = NULL},
};

const struct ctl_command ctl_get_commands[] = {
    {
        .name = "get",
        .usage = "TYPE[,TYPE…] [NAME…] | TYPE/NAME… [OPTIONS]",
        .summary = "Display one or many resources.",
        .help = "Examples:\n"
                "  tuttictl get pods -A -o wide\n"
                "  tuttictl get deploy/web -o yaml\n"
                "  tuttictl get pods -l app=web --watch\n"
                "  tuttictl get pods -A --sites all",
        .options = get_options,
        .state = CTL_ZERO_STATE(struct get),
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .prepare = prepare_get,
        .run = run_get,
    },
    {
        .name = "api-resources",
        .alias = "resources",
        .usage = "",
        .summary = "List the resource types that the cluster serves.",
        .help = "Examples:\n"
                "  tuttictl api-resources",
        .needs_session = true,
        .run = run_api_resources,
    },
    {.name = NULL},
};

/* Runs "get executions", filtered by the state machine if one is given. */
static int run_execution_list(const struct ctl_args *args, struct tt_err *err)
{
    struct get *get = args->state;
    TT_AUTO_FREE char *fields = NULL;
    if (args->word_count > 0) {
        const char *given = get->selection.fields;
        TT_AUTO(tt_arena) arena = tt_arena_new(4096, 8 << 20);
        struct tt_str machine = tt_str_c(args->words[0]);
        int r = ctl_workflow_name(args->session, arena, TT_STR("statemachines"), &machine, err);
        if (r != TT_OK) {
            return r;
        }
        fields = tt_xasprintf("spec.stateMachine=%.*s%s%s", TT_STR_ARG(machine),
                              given != NULL ? "," : "", given != NULL ? given : "");
        get->selection.fields = fields;
    }
    struct ctl_args executions = *args;
    executions.words[0] = "executions";
    executions.word_count = 1;
    return run_get(&executions, err);
}

const struct ctl_command ctl_execution_list_commands[] = {
    {
        .name = "workflow list",
        .usage = "[STATE-MACHINE] [OPTIONS]",
        .summary = "List the executions of one or all state machines.",
        .help = "Examples:\n"
                "  tuttictl workflow list order -o wide",
        .options = get_options,
        .state = CTL_ZERO_STATE(struct get),
        .args_max = 1,
        .needs_session = true,
        .prepare = prepare_get,
        .run = run_execution_list,
    },
    {.name = NULL},
};
