/* tuttictl top: prints the live usage of pods or nodes from metrics.k8s.io. A value that the server
 * does not know is printed as <unknown>, and a node without metrics is still listed. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "ctl/common/listing.h"
#include "ctl/common/output.h"
#include "ctl/common/table.h"
#include "lib/http/uri.h"
#include "model/metrics/report.h"
#include "model/schema/quantity.h"

struct top {
    const char *selector;
    const char *sort_by;
    bool all_namespaces, containers;
};

/* Amounts are millicores and bytes, or -1 if unknown. */
struct row {
    yyjson_val *object;    /* the Pod's metrics, or the Node */
    yyjson_val *metrics;   /* NULL: unknown */
    yyjson_val *container; /* with --containers */
    int64_t cpu, memory;
    int64_t rank; /* rows are sorted by descending rank */
    size_t index;
};

static bool is_node(const char *word)
{
    return strcmp(word, "node") == 0 || strcmp(word, "nodes") == 0 || strcmp(word, "no") == 0;
}

static int prepare(const struct ctl_args *args, struct tt_err *err)
{
    const struct top *top = args->state;
    const char *word = args->words[0];
    if (!is_node(word) && strcmp(word, "pod") != 0 && strcmp(word, "pods") != 0 &&
        strcmp(word, "po") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "top shows pods or nodes, not \"%s\"", word);
    }
    if (top->sort_by != NULL && strcmp(top->sort_by, "cpu") != 0 &&
        strcmp(top->sort_by, "memory") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--sort-by must be cpu or memory");
    }
    if (is_node(word) && top->containers) {
        return TT_FAIL(err, TT_EBADREQUEST, "--containers applies only to pods");
    }
    return TT_OK;
}

static int64_t amount(yyjson_val *resources, const char *name)
{
    struct tt_quantity quantity;
    int64_t value = -1;
    bool is_known = tt_quantity_parse(tt_json_get_str(resources, name), &quantity) &&
                    (strcmp(name, "cpu") == 0 ? tt_quantity_milli(&quantity, &value)
                                              : tt_quantity_value(&quantity, &value));
    return is_known ? value : -1;
}

static int fetch(const struct ctl_args *args, const char *group, struct ctl_response *ret,
                 struct tt_err *err)
{
    const struct top *top = args->state;
    bool has_nodes = is_node(args->words[0]);
    const struct tt_api_resource resource = {group, group[0] != '\0' ? "v1beta1" : "v1",
                                             has_nodes ? "nodes" : "pods"};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, 64 << 10);
    tt_api_path(&path, &resource,
                has_nodes || top->all_namespaces ? TT_STR("")
                                                 : ctl_session_namespace(args->session),
                TT_STR(""), TT_STR(""), TT_STR(""));
    tt_buf_c(&path, "?labelSelector=");
    tt_uri_encode(&path, tt_str_c(top->selector));
    if (args->word_count > 1) {
        tt_buf_c(&path, "&fieldSelector=metadata.name%3D");
        tt_uri_encode(&path, tt_str_c(ctl_plain_name(args->words[1], has_nodes ? "node" : "pod")));
    }
    tt_buf_char(&path, '&');
    return ctl_list(args->session, tt_buf_view(&path), ret, err);
}

static yyjson_arr_iter items_of(const struct ctl_response *list)
{
    return yyjson_arr_iter_with(yyjson_obj_get(yyjson_doc_get_root(list->doc), "items"));
}

/* Appends a struct row to `rows`. */
static void add_row(const struct top *top, struct tt_buf *rows, struct row row)
{
    row.index = rows->len;
    if (top->sort_by != NULL) {
        row.rank = strcmp(top->sort_by, "cpu") == 0 ? row.cpu : row.memory;
    }
    tt_buf_append(rows, &row, sizeof row);
}

static void add_pods(const struct top *top, const struct ctl_response *metrics, struct tt_buf *rows)
{
    yyjson_arr_iter pods = items_of(metrics);
    for (yyjson_val *pod; (pod = yyjson_arr_iter_next(&pods)) != NULL;) {
        struct row total = {.object = pod, .metrics = pod};
        yyjson_arr_iter containers = yyjson_arr_iter_with(yyjson_obj_get(pod, "containers"));
        for (yyjson_val *container; (container = yyjson_arr_iter_next(&containers)) != NULL;) {
            yyjson_val *usage = yyjson_obj_get(container, "usage");
            const struct row row = {.object = pod,
                                    .container = container,
                                    .cpu = amount(usage, "cpu"),
                                    .memory = amount(usage, "memory")};
            total.cpu += row.cpu;
            total.memory += row.memory;
            if (top->containers) {
                add_row(top, rows, row);
            }
        }
        if (!top->containers) {
            add_row(top, rows, total);
        }
    }
}

/* Joins the nodes with their metrics. Both lists are sorted by name. */
static void add_nodes(const struct top *top, const struct ctl_response *nodes,
                      const struct ctl_response *metrics, struct tt_buf *rows)
{
    yyjson_arr_iter all = items_of(nodes), measured = items_of(metrics);
    yyjson_val *next = yyjson_arr_iter_next(&measured);
    for (yyjson_val *node; (node = yyjson_arr_iter_next(&all)) != NULL;) {
        struct tt_str name = tt_json_get_str(node, "metadata.name");
        while (next != NULL && tt_str_cmp(tt_json_get_str(next, "metadata.name"), name) < 0) {
            next = yyjson_arr_iter_next(&measured);
        }
        yyjson_val *own = tt_str_eq(tt_json_get_str(next, "metadata.name"), name) ? next : NULL;
        yyjson_val *usage = yyjson_obj_get(own, "usage");
        add_row(top, rows,
                (struct row){.object = node,
                             .metrics = own,
                             .cpu = amount(usage, "cpu"),
                             .memory = amount(usage, "memory")});
    }
}

static int compare(const void *left, const void *right)
{
    const struct row *a = left, *b = right;
    return a->rank != b->rank ? (a->rank > b->rank ? -1 : 1) : (a->index < b->index ? -1 : 1);
}

static void number_cell(struct ctl_table *table, int64_t value, int64_t divisor, const char *unit)
{
    char text[48] = "<unknown>";
    if (value >= 0 && divisor > 0) {
        (void)snprintf(text, sizeof text, "%" PRId64 "%s", value / divisor, unit);
    }
    ctl_table_c(table, text);
}

static void traffic_cell(struct ctl_table *table, yyjson_val *metrics, const char *annotation)
{
    int64_t rate = -1;
    yyjson_val *value = yyjson_obj_get(tt_json_get(metrics, "metadata.annotations"), annotation);
    (void)tt_str_to_i64(tt_json_str_of(value), &rate); /* absent if unknown */
    if (rate >= 10 << 20) {
        number_cell(table, rate, 1 << 20, "MiB/s");
    } else {
        number_cell(table, rate, rate >= 10 << 10 ? 1 << 10 : 1,
                    rate >= 10 << 10 ? "KiB/s" : "B/s");
    }
}

static void write_row(struct ctl_table *table, const struct row *row, bool has_nodes,
                      bool has_namespace)
{
    yyjson_val *allocatable = tt_json_get(row->object, "status.allocatable");
    if (has_namespace) {
        ctl_table_cell(table, tt_json_get_str(row->object, "metadata.namespace"));
    }
    ctl_table_cell(table, tt_json_get_str(row->object, "metadata.name"));
    if (row->container != NULL) {
        ctl_table_cell(table, tt_json_get_str(row->container, "name"));
    }
    number_cell(table, row->cpu, 1, "m");
    if (has_nodes) {
        number_cell(table, row->cpu * 100, amount(allocatable, "cpu"), "%");
    }
    number_cell(table, row->memory, 1 << 20, "Mi");
    if (has_nodes) {
        number_cell(table, row->memory * 100, amount(allocatable, "memory"), "%");
    }
    if (row->container == NULL) {
        traffic_cell(table, row->metrics, TT_METRICS_RX_ANNOTATION);
        traffic_cell(table, row->metrics, TT_METRICS_TX_ANNOTATION);
    }
}

static void print_rows(const struct top *top, bool has_nodes, struct row *rows, size_t count)
{
    static const char *const headers[][8] = {
        {"NAME", "CPU(cores)", "CPU(%)", "MEMORY(bytes)", "MEMORY(%)", "RECEIVE", "TRANSMIT"},
        {"NAME", "CPU(cores)", "MEMORY(bytes)", "RECEIVE", "TRANSMIT"},
        {"POD", "NAME", "CPU(cores)", "MEMORY(bytes)"}};
    const char *const *header = headers[has_nodes ? 0 : 1 + top->containers];
    bool has_namespace = top->all_namespaces && !has_nodes;
    size_t columns = 0;
    while (header[columns] != NULL) {
        columns++;
    }
    TT_AUTO(ctl_table) table = ctl_table_new(columns + has_namespace);
    if (has_namespace) {
        ctl_table_c(table, "NAMESPACE");
    }
    for (size_t i = 0; i < columns; i++) {
        ctl_table_c(table, header[i]);
    }
    qsort(rows, count, sizeof *rows, compare);
    for (size_t i = 0; i < count; i++) {
        write_row(table, &rows[i], has_nodes, has_namespace);
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 256 << 20);
    ctl_table_write(table, &text);
    ctl_print("%.*s", TT_STR_ARG(tt_buf_view(&text)));
}

static int run(const struct ctl_args *args, struct tt_err *err)
{
    const struct top *top = args->state;
    bool has_nodes = is_node(args->words[0]);
    CTL_AUTO_RESPONSE struct ctl_response metrics = {0}, nodes = {0};
    TT_AUTO_BUF struct tt_buf rows;
    tt_buf_init(&rows, 256 << 20);
    int r = fetch(args, "metrics.k8s.io", &metrics, err);
    if (r == TT_OK && has_nodes) {
        r = fetch(args, "", &nodes, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (has_nodes) {
        add_nodes(top, &nodes, &metrics, &rows);
    } else {
        add_pods(top, &metrics, &rows);
    }
    if (rows.len > 0) {
        print_rows(top, has_nodes, (struct row *)(void *)rows.ptr, rows.len / sizeof(struct row));
    } else if (args->word_count > 1) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "%s has no metrics: it does not exist, is not running or has just started",
                       args->words[1]);
    } else {
        (void)fputs(has_nodes ? "No nodes found.\n" : "No running pods with metrics found.\n",
                    stderr);
    }
    return TT_OK;
}

static const struct ctl_option options[] = {
    CTL_OPTION(struct top, all_namespaces, "all-namespaces", 'A', NULL, "Show all namespaces"),
    CTL_OPTION(struct top, selector, "selector", 'l', "SELECTOR", "Select objects by label"),
    CTL_OPTION(struct top, containers, "containers", 0, NULL, "Show each container of a pod"),
    CTL_OPTION(struct top, sort_by, "sort-by", 0, "cpu|memory", "Show the highest usage first"),
    {0},
};

const struct ctl_command ctl_top_commands[] = {
    {.name = "top",
     .usage = "pods|nodes [NAME] [OPTIONS]",
     .summary = "Show the CPU, memory and network usage of pods or nodes.",
     .help = "Percentages are relative to a node's allocatable resources.\n\n"
             "Examples:\n"
             "  tuttictl top nodes\n"
             "  tuttictl top pods -A --sort-by cpu\n"
             "  tuttictl top pod web-0 --containers\n",
     .options = options,
     .state = CTL_ZERO_STATE(struct top),
     .args_min = 1,
     .args_max = 2,
     .needs_session = true,
     .prepare = prepare,
     .run = run},
    {0},
};
