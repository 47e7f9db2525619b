/* Implements "audit", "audit export" and "history", which print pages of the server's audit log.
 * Following the log repeats an oldest-first search after the last record that was seen. Record IDs
 * are equal on all servers, so nothing is lost or repeated if the client fails over. */
#include <stdio.h>
#include <time.h>

#include "ctl/common/output.h"
#include "ctl/common/table.h"
#include "ctl/common/targets.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { OUTPUT_SIZE_MAX = 1 << 30, POLL_MS = 300, LIMIT_MAX = 100000 };

struct audit_options {
    const char *user, *verb, *since, *until, *output;
    bool failed, system, follow, all_namespaces;
    uint64_t limit, after;
};

struct listing {
    const struct audit_options *options;
    struct ctl_session *session;
    enum ctl_format format;
    bool is_history, is_export, has_warned;
    struct tt_buf path;      /* up to the parameters that select a page */
    struct ctl_table *table; /* owned */
    uint64_t after;          /* ID of the newest record that the search has covered */
};

/* ---- printing ---- */

static void add_text(struct tt_buf *cell, const char *before, struct tt_str text)
{
    if (text.len > 0) {
        tt_buf_c(cell, cell->len > 0 ? before : "");
        tt_buf_str(cell, text);
    }
}

static void end_cell(struct ctl_table *table, struct tt_buf *cell)
{
    ctl_table_cell(table, cell->len > 0 ? tt_buf_view(cell) : TT_STR("-"));
    tt_buf_reset(cell);
}

/* Adds the cells TIME, USER and VERB. */
static void add_who(struct ctl_table *table, yyjson_val *record, struct tt_buf *cell)
{
    tt_buf_printf(cell, "%.*sZ", TT_STR_ARG(tt_str_head(tt_json_get_str(record, "time"), 19)));
    end_cell(table, cell);
    add_text(cell, "", tt_json_get_str(record, "impersonator"));
    add_text(cell, " as ", tt_json_get_str(record, "user"));
    add_text(cell, " for ", tt_json_get_str(record, "onBehalfOf"));
    end_cell(table, cell);
    add_text(cell, "", tt_json_get_str(record, "verb"));
    end_cell(table, cell);
}

static void add_record(const struct listing *self, yyjson_val *record, struct tt_buf *cell)
{
    static const char *const wide[] = {"source", "api", "authorizedBy", "reconciled"};
    struct ctl_table *table = self->table;
    int64_t count = tt_json_get_i64(record, "count", 1);
    add_who(table, record, cell);
    add_text(cell, "", tt_json_get_str(record, "object.namespace"));
    end_cell(table, cell);
    add_text(cell, "", tt_json_get_str(record, "object.resource"));
    add_text(cell, "/", tt_json_get_str(record, "object.name"));
    add_text(cell, "/", tt_json_get_str(record, "object.subresource"));
    end_cell(table, cell);
    add_text(cell, "", tt_json_get_str(record, "outcome"));
    if (count > 1) {
        tt_buf_printf(cell, " (%lld times)", (long long)count);
    }
    end_cell(table, cell);
    for (size_t i = 0; self->format == CTL_FORMAT_WIDE && i < sizeof wide / sizeof wide[0]; i++) {
        add_text(cell, "", tt_json_get_str(record, wide[i]));
        end_cell(table, cell);
    }
    add_text(cell, "", tt_json_get_str(record, "detail"));
    end_cell(table, cell);
}

static void add_value(struct tt_buf *cell, yyjson_val *value)
{
    if (value != NULL) {
        tt_json_write(cell, value);
    } else {
        tt_buf_c(cell, "(not recorded)");
    }
}

static void describe_change(struct tt_buf *cell, yyjson_val *change)
{
    yyjson_val *before = yyjson_obj_get(change, "before"), *after = yyjson_obj_get(change, "after");
    struct tt_str op = tt_json_get_str(change, "op");
    if (!tt_str_eq_c(op, "replace")) {
        tt_buf_c(cell, tt_str_eq_c(op, "add") ? "added" : "removed");
        if (before != NULL || after != NULL) {
            tt_buf_char(cell, ' ');
            add_value(cell, after != NULL ? after : before);
        }
    } else if (before == NULL && after == NULL) {
        tt_buf_c(cell, "changed");
    } else {
        add_value(cell, before);
        tt_buf_c(cell, " -> ");
        add_value(cell, after);
    }
}

/* Adds one row for each changed field, or one for the whole object. */
static void add_changes(struct ctl_table *table, yyjson_val *record, struct tt_buf *cell)
{
    yyjson_arr_iter changes = yyjson_arr_iter_with(yyjson_obj_get(record, "changes"));
    do {
        yyjson_val *change = yyjson_arr_iter_next(&changes);
        add_who(table, record, cell);
        add_text(cell, "", tt_json_get_str(change, "path"));
        end_cell(table, cell);
        if (change != NULL) {
            describe_change(cell, change);
        }
        end_cell(table, cell);
    } while (yyjson_arr_iter_has_next(&changes));
}

static void add_header(struct listing *self)
{
    struct tt_str names = tt_str_c(
        self->is_history ? "TIME,USER,VERB,FIELD,CHANGE"
        : self->format == CTL_FORMAT_WIDE
            ? "TIME,USER,VERB,NAMESPACE,OBJECT,OUTCOME,SOURCE,API,AUTHORIZED BY,RECONCILED,DETAIL"
            : "TIME,USER,VERB,NAMESPACE,OBJECT,OUTCOME,DETAIL");
    struct tt_str name;
    self->table = ctl_table_new(self->is_history ? 5 : self->format == CTL_FORMAT_WIDE ? 11 : 7);
    while (names.len > 0 && tt_str_cut(&names, ',', &name)) {
        ctl_table_cell(self->table, name);
    }
}

/* Prints a list of records: as rows of the table, or as one line of JSON each. */
static void print_records(struct listing *self, yyjson_val *records)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_val *record;
    size_t i, count;
    tt_buf_init(&text, OUTPUT_SIZE_MAX);
    if (self->table == NULL && self->format != CTL_FORMAT_JSON && yyjson_arr_size(records) > 0) {
        add_header(self);
    }
    yyjson_arr_foreach(records, i, count, record)
    {
        if (self->table == NULL) {
            ctl_write_compact_json(&text, record);
            tt_buf_char(&text, '\n');
        } else if (self->is_history) {
            add_changes(self->table, record, &text);
        } else {
            add_record(self, record, &text);
        }
    }
    if (self->table != NULL) {
        ctl_table_write(self->table, &text);
    }
    ctl_print_buf(&text);
    (void)fflush(stdout); /* ctl_output_end reports errors */
}

/* ---- requests ---- */

static void add_parameter(struct tt_buf *path, const char *name, struct tt_str value)
{
    if (value.len > 0) {
        tt_buf_printf(path, "%s=", name);
        tt_uri_encode(path, value);
        tt_buf_char(path, '&');
    }
}

/* Adds the parameters for the object or resource type in the arguments, and for the namespace. */
static int add_target(struct listing *self, const struct ctl_args *args, struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    struct ctl_targets targets = {.count = 0};
    struct tt_str ns = tt_str_c(args->common.namespace);
    int r = args->word_count > 0 ? ctl_resources_load(args->session, &resources, err) : TT_OK;
    if (r == TT_OK && args->word_count > 0) {
        r = ctl_targets_parse(resources, args->words, args->word_count, &targets, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct ctl_target *target = &targets.items[0];
    if (targets.count > 1 || (self->is_history && target->name.len == 0)) {
        return TT_FAIL(err, TT_EBADREQUEST, "name one object as TYPE/NAME, such as secret/db");
    }
    if (targets.count == 1) {
        ns = target->name.len > 0 ? ctl_session_namespace(args->session) : ns;
        ns = target->resource->namespaced ? ns : TT_STR("");
        add_parameter(&self->path, "group", target->resource->group);
        add_parameter(&self->path, "resource", target->resource->plural);
        add_parameter(&self->path, "name", target->name);
    }
    add_parameter(&self->path, "namespace", self->options->all_namespaces ? TT_STR("") : ns);
    return TT_OK;
}

/* Reports whether the search includes the records of servers, nodes and controllers. */
static bool has_system(const struct listing *self, const struct ctl_args *args)
{
    bool has_name = args->word_count > 1 || (args->word_count > 0 && strchr(args->words[0], '/'));
    return self->options->system || self->is_export || has_name || self->options->user != NULL;
}

static int build_path(struct listing *self, const struct ctl_args *args, struct tt_err *err)
{
    const struct audit_options *options = self->options;
    struct tt_buf *path = &self->path;
    tt_buf_c(path, self->is_history ? "/tutti/v1/history?" : "/tutti/v1/audit?");
    add_parameter(path, "user", tt_str_c(options->user));
    add_parameter(path, "verb", tt_str_c(options->verb));
    add_parameter(path, "since", tt_str_c(options->since));
    add_parameter(path, "until", tt_str_c(options->until));
    add_parameter(path, "failed", tt_str_c(options->failed ? "true" : ""));
    add_parameter(path, "system", tt_str_c(has_system(self, args) ? "true" : ""));
    add_parameter(path, "format", tt_str_c(self->is_export ? "kubernetes" : ""));
    return add_target(self, args, err);
}

static int get_page(struct listing *self, const char *page, struct ctl_response *ret,
                    struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, 2 * CTL_PATH_SIZE_MAX);
    tt_buf_printf(&path, "%s%s", self->path.ptr, page);
    int r = tt_buf_ok(&self->path) ? ctl_get(self->session, tt_buf_view(&path), ret, err)
                                   : TT_FAIL(err, TT_EBADREQUEST, "the filters are too long");
    if (r == TT_OK && !self->has_warned &&
        yyjson_is_true(yyjson_obj_get(yyjson_doc_get_root(ret->doc), "incomplete"))) {
        self->has_warned = true;
        (void)fputs("warning: the server is still fetching older records from its peers\n", stderr);
    }
    return r;
}

/* Collects the newest records into `items`, oldest first. Sets *ret_has_more if older ones may
 * match. */
static int collect_newest(struct listing *self, yyjson_mut_doc *doc, yyjson_mut_val *items,
                          bool *ret_has_more, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    uint64_t limit = self->options->limit;
    int64_t before = 0;
    for (*ret_has_more = true; *ret_has_more && yyjson_mut_arr_size(items) < limit;) {
        char page[96];
        (void)snprintf(page, sizeof page, "newestFirst=true&before=%lld&limit=%llu", /* fits */
                       (long long)before, (unsigned long long)(limit - yyjson_mut_arr_size(items)));
        int r = get_page(self, page, &response, err);
        if (r != TT_OK) {
            return r;
        }
        yyjson_val *root = yyjson_doc_get_root(response.doc), *record;
        size_t i, count;
        yyjson_arr_foreach(yyjson_obj_get(root, "items"), i, count, record)
        {
            if (!yyjson_mut_arr_prepend(items, yyjson_val_mut_copy(doc, record))) {
                return TT_TOO_LARGE(err, "the list of records");
            }
        }
        self->after = before == 0 ? (uint64_t)tt_json_get_i64(root, "last", 0) : self->after;
        before = tt_json_get_i64(root, "next", 0);
        *ret_has_more = yyjson_is_true(yyjson_obj_get(root, "more"));
    }
    return TT_OK;
}

static int print_newest(struct listing *self, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, OUTPUT_SIZE_MAX);
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *list = yyjson_mut_obj(doc), *items = yyjson_mut_obj_add_arr(doc, list, "items");
    yyjson_alc alc;
    bool has_more;
    int r = collect_newest(self, doc, items, &has_more, err);
    if (r != TT_OK) {
        return r;
    }
    tt_json_alc(arena, &alc);
    yyjson_val *root = yyjson_doc_get_root(yyjson_mut_val_imut_copy(list, &alc));
    bool is_table = self->format == CTL_FORMAT_TABLE || self->format == CTL_FORMAT_WIDE;
    if (!is_table && !self->options->follow) {
        ctl_print_value(self->format, root);
    } else {
        print_records(self, yyjson_obj_get(root, "items"));
    }
    if (is_table && !self->options->follow && (has_more || self->table == NULL)) {
        (void)fputs(has_more ? "There may be older records; raise --limit to see them.\n"
                             : "No records found.\n",
                    stderr);
    }
    return TT_OK;
}

/* Prints the records after self->after, until there are none or, with --follow, forever. */
static int print_following(struct listing *self, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    while (!ferror(stdout)) {
        char page[32];
        (void)snprintf(page, sizeof page, "after=%llu", (unsigned long long)self->after); /* fits */
        int r = get_page(self, page, &response, err);
        if (r != TT_OK) {
            return r;
        }
        yyjson_val *root = yyjson_doc_get_root(response.doc);
        print_records(self, yyjson_obj_get(root, "items"));
        self->after = (uint64_t)tt_json_get_i64(root, "next", 0);
        if (!yyjson_is_true(yyjson_obj_get(root, "more"))) {
            if (!self->options->follow) {
                break;
            }
            /* An interruption only shortens the delay. */
            (void)nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
        }
    }
    return TT_OK;
}

static int list(struct listing *self, const struct ctl_args *args, struct tt_err *err)
{
    const struct audit_options *options = self->options;
    int r = ctl_format_parse(self->is_export ? "json" : options->output, &self->format, err);
    if (r != TT_OK || self->format == CTL_FORMAT_NAME ||
        (options->follow && self->format == CTL_FORMAT_YAML)) {
        tt_err_init(err);
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--output must be wide, json or, without --follow, yaml");
    }
    if (!self->is_export && (options->limit == 0 || options->limit > LIMIT_MAX)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--limit must be between 1 and %d; \"tuttictl audit export\" has no limit",
                       LIMIT_MAX);
    }
    r = build_path(self, args, err);
    if (r == TT_OK && !self->is_export) {
        r = print_newest(self, err);
    }
    return r == TT_OK && (self->is_export || options->follow) ? print_following(self, err) : r;
}

static int run(const struct ctl_args *args, struct tt_err *err)
{
    const struct audit_options *options = args->state;
    struct listing self = {.options = options,
                           .session = args->session,
                           .is_history = strcmp(args->command->name, "history") == 0,
                           .is_export = strcmp(args->command->name, "audit export") == 0,
                           .after = options->after};
    tt_buf_init(&self.path, CTL_PATH_SIZE_MAX);
    int r = list(&self, args, err);
    tt_buf_fini(&self.path);
    ctl_table_free(self.table);
    return r;
}

#define OPTION(...) CTL_OPTION(struct audit_options, __VA_ARGS__)
#define COMMON_OPTIONS                                                                             \
    OPTION(user, "user", 'u', "NAME", "Only what this user did, or what was done for them"),       \
        OPTION(since, "since", 0, "TIME", "Only from this date, time or age, such as 12h"),        \
        OPTION(until, "until", 0, "TIME", "Only before this date, time or age"),                   \
        OPTION(follow, "follow", 'f', NULL, "Keep printing new records")
#define SEARCH_OPTIONS                                                                             \
    OPTION(verb, "verb", 0, "VERB", "Only this verb, such as get, list, create or delete"),        \
        OPTION(failed, "denied", 0, NULL, "Only requests that were denied or rejected"),           \
        OPTION(all_namespaces, "all-namespaces", 'A', NULL, "Find the object in any namespace")
#define LIMIT_OPTION OPTION(limit, "limit", 0, "COUNT", "Print the newest COUNT (default: 100)")

static const struct ctl_option audit_options[] = {
    COMMON_OPTIONS,
    SEARCH_OPTIONS,
    OPTION(system, "system", 0, NULL, "Include the records of servers, nodes and controllers"),
    LIMIT_OPTION,
    OPTION(output, "output", 'o', "FORMAT", "Output format: wide, json or yaml"),
    {.name = NULL},
};
static const struct ctl_option export_options[] = {
    COMMON_OPTIONS,
    SEARCH_OPTIONS,
    OPTION(after, "after", 0, "ID", "Continue after the event with this audit.tutti.dev/id"),
    {.name = NULL},
};
static const struct ctl_option history_options[] = {
    COMMON_OPTIONS,
    LIMIT_OPTION,
    OPTION(output, "output", 'o', "FORMAT", "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_audit_commands[] = {
    {
        .name = "audit export",
        .usage = "[TYPE[/NAME]] [OPTIONS]",
        .summary = "Print the audit log as Kubernetes audit events.",
        .help =
            "Prints all matching records, oldest first, with one audit.k8s.io/v1 Event on each\n"
            "line.\n\n"
            "Examples:\n"
            "  tuttictl audit export --since 24h > audit.jsonl\n"
            "  tuttictl audit export --after 81234 --follow >> audit.jsonl",
        .options = export_options,
        .state = CTL_ZERO_STATE(struct audit_options),
        .args_max = 2,
        .needs_session = true,
        .run = run,
    },
    {
        .name = "audit",
        .usage = "[TYPE[/NAME]] [OPTIONS]",
        .summary = "Search the audit log.",
        .help =
            "Shows who wrote objects, read Secrets, started sessions, signed in or was denied.\n"
            "Searches all namespaces unless you give --namespace or name an object. The records\n"
            "of a Secret include the lists and watches that could return it. What servers, nodes\n"
            "and controllers do is shown for a named object or user, or with --system.\n\n"
            "Examples:\n"
            "  tuttictl audit secret/db -n shop\n"
            "  tuttictl audit --user alice --verb delete --since 7d\n"
            "  tuttictl audit --denied --follow",
        .options = audit_options,
        .state = CTL_STATE(struct audit_options, .limit = 100),
        .args_max = 2,
        .needs_session = true,
        .run = run,
    },
    {
        .name = "history",
        .usage = "TYPE/NAME [OPTIONS]",
        .summary = "Show who changed which field of an object.",
        .help =
            "Lists the changes to an object, even a deleted one, oldest first. Values that may be\n"
            "secret are not recorded. You need permission to get the object.\n\n"
            "Examples:\n"
            "  tuttictl history deployment/web\n"
            "  tuttictl history secret/db -n shop --since 30d",
        .options = history_options,
        .state = CTL_STATE(struct audit_options, .limit = 100),
        .args_min = 1,
        .args_max = 2,
        .needs_session = true,
        .run = run,
    },
    {.name = NULL},
};
