/* tuttictl plan and drift: preview changes without making them.
 *
 * The server computes the plan (model/stack/plan.h); these commands print it or save it for apply.
 * The exit code indicates whether there are changes, for use in pipelines. */
#include "ctl/common/output.h"
#include "ctl/common/sources.h"
#include "ctl/common/status_error.h"
#include "ctl/stack/drift.h"
#include "ctl/stack/plan.h"
#include "ctl/stack/repair.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { TEXT_SIZE_MAX = 64 << 20, ARENA_CHUNK = 64 << 10, ARENA_MAX = 1 << 30 };

struct planning {
    struct ctl_session *session;     /* borrowed */
    struct ctl_plan_sources sources; /* the manifests with the desired state */
    const char *output_text;         /* -o; NULL: text */
    const char *out;                 /* --out; NULL: do not save */
    bool all_namespaces;             /* -A; drift only */
    bool is_destroy;                 /* --destroy; plan only */
    bool wants_repair;               /* --repair; drift only */
    enum ctl_format format;          /* parsed from output_text */
    bool is_markdown;                /* -o markdown; plan only */
};

static int show(const struct planning *planning, yyjson_val *plan)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (planning->is_markdown) {
        ctl_plan_show_markdown(plan, &text);
        ctl_print_buf(&text);
    } else if (planning->format != CTL_FORMAT_TABLE) {
        ctl_print_value(planning->format, plan);
    } else {
        ctl_plan_show(plan, &text);
        ctl_print_buf(&text);
    }
    return ctl_plan_exit_code(plan);
}

/* Prints the file and line of each impossible change to standard error. */
static void locate_rejections(const struct ctl_manifest *manifest, yyjson_val *plan)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_val *change;
    size_t i, n;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    yyjson_arr_foreach(yyjson_obj_get(plan, "changes"), i, n, change)
    {
        uint64_t index = (uint64_t)tt_json_get_i64(change, "object", -1);
        if (tt_str_eq_c(tt_json_get_str(change, "action"), "refuse") && index < manifest->count) {
            ctl_explain_change(&text, &manifest->items[index], change);
        }
    }
    (void)fflush(stdout); /* keeps the order if both streams go to one file */
    ctl_print_to(stderr, "%s%.*s", text.len > 0 ? "\n" : "", TT_STR_ARG(tt_buf_view(&text)));
}

static int run_plan(const struct ctl_args *args, struct tt_err *err)
{
    struct planning *planning = args->state;
    struct ctl_plan_sources *sources = &planning->sources;
    struct ctl_manifest manifest;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct tt_str stack =
        tt_str_c(args->word_count > 0 ? ctl_plain_name(args->words[0], "stack") : "");
    const struct ctl_plan_request request = {.manifest = &manifest,
                                             .stacks = &stack,
                                             .stack_count = args->word_count,
                                             .is_destroy = planning->is_destroy};
    sources->namespace = args->common.namespace;
    ctl_manifest_init(&manifest);
    int r = args->word_count > 0 ? ctl_values_check_used(&sources->values, false, err)
                                 : ctl_sources_read(args, &sources->files, sources->recursive,
                                                    &sources->values, &manifest, err);
    if (r == TT_OK) {
        r = ctl_plan_fetch(args->session, &request, &response, err);
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    if (r == TT_OK && planning->out != NULL) {
        r = ctl_plan_save(planning->out, sources, &manifest, root, err);
    }
    if (r == TT_OK) {
        r = show(planning, root);
        locate_rejections(&manifest, root);
    }
    ctl_manifest_fini(&manifest);
    return r;
}

static int prepare_plan(const struct ctl_args *args, struct tt_err *err)
{
    struct planning *planning = args->state;
    if (args->word_count > 0 && (!planning->is_destroy || planning->sources.files.count > 0)) {
        return TT_FAIL(err, TT_EBADREQUEST, "use either -f PATH or --destroy STACK");
    }
    if (planning->is_destroy && planning->out != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--out cannot be used with --destroy: use \"tuttictl delete\" to delete");
    }
    if (planning->sources.files.count + args->word_count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "no manifests given: use -f FILE, -f DIRECTORY or -f -");
    }
    planning->is_markdown = tt_str_eq_c(tt_str_c(planning->output_text), "markdown");
    if (!planning->is_markdown &&
        ctl_format_parse_data(planning->output_text, &planning->format, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EBADREQUEST, "-o must be json, yaml or markdown");
    }
    return TT_OK;
}

/* Prints the plan of the Stacks and the drift that objects report. `plan` is NULL if it could not
 * be computed. */
static int show_drift(const struct planning *planning, yyjson_val *plan,
                      const struct ctl_drift *drift)
{
    TT_AUTO_BUF struct tt_buf text;
    bool has_plan = plan != NULL && drift->stack_count > 0;
    bool has_drift = yyjson_mut_arr_size(drift->list) > 0;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (planning->format != CTL_FORMAT_TABLE) {
        yyjson_mut_val *root =
            plan != NULL ? yyjson_val_mut_copy(drift->doc, plan) : yyjson_mut_obj(drift->doc);
        (void)yyjson_mut_obj_add_val(drift->doc, root, "outside", drift->list);
        yyjson_mut_doc_set_root(drift->doc, root);
        yyjson_doc *whole = yyjson_mut_doc_imut_copy(drift->doc, NULL);
        ctl_print_value(planning->format, yyjson_doc_get_root(whole));
        yyjson_doc_free(whole);
    } else {
        if (has_plan) {
            ctl_plan_show(plan, &text);
        }
        tt_buf_c(&text, has_plan && has_drift ? "\n" : "");
        ctl_drift_show(drift->list, &text);
        tt_buf_c(&text, has_plan || has_drift ? ""
                        : plan != NULL && drift->unread.len == 0
                            ? "No drift detected.\n"
                            : "No drift detected in the resources that could be checked.\n");
        ctl_print_buf(&text);
    }
    return ctl_plan_has_changes(plan) || has_drift ? CTL_CHANGES : TT_OK;
}

/* Warns that the result may be incomplete because of missing permissions. */
static void warn_unchecked(const struct ctl_drift *drift)
{
    if (drift->namespaces.len > 0) {
        (void)fprintf(stderr,
                      "checked only these namespaces (no permission to list in all): %.*s\n",
                      TT_STR_ARG(tt_buf_view(&drift->namespaces)));
    }
    if (drift->unread.len > 0) {
        (void)fprintf(stderr, "not checked (no permission to list): %.*s\n",
                      TT_STR_ARG(tt_buf_view(&drift->unread)));
    }
}

/* Adds the changes and the counts of `plan` to `total`. */
static void merge_plan(yyjson_mut_doc *doc, yyjson_mut_val *total, yyjson_val *plan)
{
    yyjson_mut_val *summary = yyjson_mut_obj_get(total, "summary");
    yyjson_val *key, *val;
    size_t i, n;
    yyjson_obj_foreach(yyjson_obj_get(plan, "summary"), i, n, key, val)
    {
        const char *action = yyjson_get_str(key);
        int64_t sum = tt_json_mut_get_i64(summary, action, 0) +
                      tt_json_get_i64(yyjson_obj_get(plan, "summary"), action, 0);
        TT_IGNORE(tt_json_put_i64(doc, summary, tt_json_str_of(key), sum)); /* no arena limit */
    }
    yyjson_arr_foreach(yyjson_obj_get(plan, "changes"), i, n, val)
    {
        (void)yyjson_mut_arr_append(yyjson_mut_obj_get(total, "changes"),
                                    yyjson_val_mut_copy(doc, val));
    }
}

/* Keeps the first failure in `kept` and prints the others. A missing permission is only a warning,
 * so any later failure replaces it. */
static void keep_failure(const struct tt_err *cause, struct tt_err *kept)
{
    bool replaces = kept->code == TT_OK || kept->code == TT_EFORBIDDEN;
    if (kept->code != TT_OK) {
        ctl_print_error("Stacks were not checked", replaces ? kept : cause);
    }
    if (replaces) {
        *kept = *cause;
    }
}

/* Plans the Stacks with one request per namespace, and merges the plans into ret->doc, which stays
 * NULL if there are none. A failure does not stop the other namespaces. */
static int plan_stacks(struct ctl_session *session, const struct ctl_drift *drift,
                       struct ctl_response *ret, struct tt_err *err)
{
    yyjson_mut_doc *doc = yyjson_mut_doc_new(NULL);
    yyjson_mut_val *total = NULL;
    size_t first = 0;
    int r = TT_OK;
    do {
        CTL_AUTO_RESPONSE struct ctl_response response = {0};
        struct tt_err cause;
        tt_err_init(&cause);
        struct ctl_plan_request request = {.stacks = drift->stacks + first};
        request.ns = first < drift->stack_count ? drift->stack_namespaces[first] : TT_STR("");
        while (first < drift->stack_count &&
               tt_str_eq(drift->stack_namespaces[first], request.ns)) {
            request.stack_count++;
            first++;
        }
        int planned = ctl_plan_fetch(session, &request, &response, &cause);
        if (planned != TT_OK && drift->all_namespaces) {
            TT_IGNORE(TT_WRAP(&cause, planned, "namespace %.*s", TT_STR_ARG(request.ns)));
        }
        if (planned != TT_OK) {
            keep_failure(&cause, err);
            r = err->code;
        } else if (total == NULL) {
            total = yyjson_val_mut_copy(doc, yyjson_doc_get_root(response.doc));
        } else {
            merge_plan(doc, total, yyjson_doc_get_root(response.doc));
        }
    } while (first < drift->stack_count);
    size_t size = 0;
    TT_AUTO_FREE char *text = yyjson_mut_val_write(total, 0, &size);
    ret->doc = yyjson_read(text, size, YYJSON_READ_NUMBER_AS_RAW); /* as in any response */
    yyjson_mut_doc_free(doc);
    return r;
}

/* Finds and prints the drift of `stack`, or of everything if it is "". A read error is returned
 * after the partial results are printed. A missing list permission is only a warning. */
static int find_drift(struct planning *planning, struct tt_str stack, struct tt_err *err)
{
    struct ctl_session *session = planning->session;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct ctl_drift drift = {.doc = tt_json_new(arena),
                              .all_namespaces = planning->all_namespaces};
    int found = ctl_drift_find(session, stack, &drift, err);
    if (drift.list == NULL) {
        ctl_drift_fini(&drift);
        return found;
    }
    struct tt_err cause;
    tt_err_init(&cause);
    int planned = plan_stacks(session, &drift, &response, &cause);
    int r = planned == TT_ENOTFOUND && stack.len > 0
                ? planned
                : show_drift(planning, yyjson_doc_get_root(response.doc), &drift);
    warn_unchecked(&drift);
    if (r == CTL_CHANGES && found == TT_OK && planning->wants_repair) {
        r = ctl_drift_repair(session, yyjson_doc_get_root(response.doc), &drift, err);
    }
    ctl_drift_fini(&drift);
    if (planned == TT_EFORBIDDEN && stack.len == 0) {
        ctl_print_error("Stacks were not checked", &cause);
    } else if (planned != TT_OK && found == TT_OK) {
        *err = cause;
        return planned;
    }
    return found == TT_OK ? r : found;
}

static int prepare_drift(const struct ctl_args *args, struct tt_err *err)
{
    struct planning *planning = args->state;
    if (planning->all_namespaces && args->word_count > 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "-A cannot be used with the name of a Stack");
    }
    return ctl_format_parse_data(planning->output_text, &planning->format, err);
}

/* Returns TT_ENOTFOUND if the session's namespace is known not to exist. A misspelled namespace
 * must not pass as one without drift. */
static int check_namespace(struct ctl_session *session, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, 4096);
    tt_buf_c(&path, "/api/v1/namespaces/");
    tt_uri_encode(&path, ctl_session_namespace(session));
    if (ctl_get(session, tt_buf_view(&path), &response, err) == TT_ENOTFOUND) {
        return TT_ENOTFOUND;
    }
    tt_err_init(err);
    return TT_OK;
}

static int run_drift(const struct ctl_args *args, struct tt_err *err)
{
    struct planning *planning = args->state;
    const char *stack = args->word_count > 0 ? ctl_plain_name(args->words[0], "stack") : "";
    planning->session = args->session;
    int r = planning->all_namespaces ? TT_OK : check_namespace(args->session, err);
    return r != TT_OK ? r : find_drift(planning, tt_str_c(stack), err);
}

static const struct ctl_option plan_options[] = {
    CTL_OPTION(struct planning, sources.files, "filename", 'f', "PATH",
               "Manifest file, directory, or - for standard input (repeatable)"),
    CTL_OPTION(struct planning, sources.recursive, "recursive", 'R', NULL,
               "Process the directories given by -f recursively"),
    CTL_VALUES_OPTIONS(struct planning, sources.values),
    CTL_OPTION(struct planning, output_text, "output", 'o', "FORMAT",
               "Output format: json, yaml or markdown (for a pull request comment)"),
    CTL_OPTION(struct planning, is_destroy, "destroy", 0, NULL,
               "Show what deleting the manifests' objects, or STACK, would destroy"),
    CTL_OPTION(struct planning, out, "out", 0, "FILE",
               "Save the plan to a file for \"tuttictl apply FILE\""),
    {.name = NULL},
};

static const struct ctl_option drift_options[] = {
    CTL_OPTION(struct planning, all_namespaces, "all-namespaces", 'A', NULL,
               "Check all namespaces"),
    CTL_OPTION(struct planning, wants_repair, "repair", 0, NULL,
               "Repair the drift once, whatever the driftPolicy, and exit with 0"),
    CTL_OPTION(struct planning, output_text, "output", 'o', "FORMAT",
               "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_plan_commands[] = {
    {
        .name = "plan",
        .usage = "-f PATH… | --destroy STACK [OPTIONS]",
        .summary = "Show the changes that apply would make.",
        .help = "Prints a summary and then each changed field. Values that are known only after\n"
                "apply are marked. The plan of a Stack includes all its resources and those it\n"
                "would delete.\n"
                "Exit codes: 0 no changes; 2 changes are pending; 1 an error or an impossible\n"
                "change.\n\n"
                "Examples:\n"
                "  tuttictl plan -f shop.yaml\n"
                "  tuttictl plan -f shop/ --out shop.plan && tuttictl apply shop.plan\n"
                "  tuttictl plan -f shop.yaml --values production.yaml\n"
                "  tuttictl plan --destroy shop\n"
                "  tuttictl plan -f shop.yaml -o markdown > comment.md\n"
                "  tuttictl plan -f shop.yaml -o json | jq .summary",
        .options = plan_options,
        .args_max = 1,
        .state = CTL_ZERO_STATE(struct planning),
        .needs_session = true,
        .has_detailed_exit_code = true,
        .prepare = prepare_plan,
        .run = run_plan,
    },
    {
        .name = "drift",
        .usage = "[STACK] [OPTIONS]",
        .summary = "Show resources that have drifted from their desired state.",
        .help = "Reports the objects of Stacks and the external resources (machines, firewalls,\n"
                "load balancers, DNS records and cloud resources) that differ from their desired\n"
                "state, with the differences and their age. driftPolicy determines whether the\n"
                "drift is repaired. Without STACK, the whole namespace is checked. Kinds that you\n"
                "are not permitted to list are reported on standard error.\n"
                "Exit codes: 0 no drift; 2 drift was found; 1 an error.\n\n"
                "Examples:\n"
                "  tuttictl drift -n prod\n"
                "  tuttictl drift -A\n"
                "  tuttictl drift shop --repair\n"
                "  tuttictl drift shop -o json | jq .outside",
        .options = drift_options,
        .state = CTL_ZERO_STATE(struct planning),
        .args_max = 1,
        .needs_session = true,
        .has_detailed_exit_code = true,
        .prepare = prepare_drift,
        .run = run_drift,
    },
    {.name = NULL},
};
