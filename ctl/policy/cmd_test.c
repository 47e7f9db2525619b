/* tuttictl policy test: checks manifests against admission policies, without a cluster.
 *
 * An invalid policy is an error (exit code 1). An invalid or denied manifest is a failure (2). */
#include <stdio.h>

#include "api/admission/policy/offline.h"
#include "base/clock.h"
#include "ctl/common/command.h"
#include "ctl/common/output.h"
#include "ctl/stack/module.h"
#include "lib/json/build.h"
#include "model/stack/plan.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 1 << 30, GROUPS_MAX = 64, LINE_SIZE_MAX = 64 << 10 };
enum outcome { PASS, WARN, FAIL, SKIP, OUTCOMES };

static const char *const outcomes[OUTCOMES] = {"pass", "warn", "fail", "skip"};

struct policy_test {
    struct tt_option_values policies, files, groups;
    bool recursive;
    struct ctl_values values;
    const char *ns, *user, *fail_on, *output;
};

static int check_options(const struct ctl_args *args, struct tt_err *err)
{
    const struct policy_test *test = args->state;
    if (test->policies.count == 0 || test->files.count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "specify the policies with -p and the manifests with -f");
    }
    if (strcmp(test->fail_on, "fail") != 0 && strcmp(test->fail_on, "warn") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--fail-on must be fail or warn");
    }
    return test->groups.count < GROUPS_MAX ? TT_OK
                                           : TT_FAIL(err, TT_EBADREQUEST, "too many groups");
}

static int define_kinds(struct tt_offline *offline, const struct ctl_manifest *manifest,
                        struct tt_err *err)
{
    for (const struct ctl_object *object = manifest->items;
         object < manifest->items + manifest->count; object++) {
        int r = tt_offline_define(offline, object->root, err);
        if (r != TT_OK) {
            return TT_WRAP(err, r, "%s:%u", object->source, object->line);
        }
    }
    return TT_OK;
}

static int add_policies(struct tt_offline *offline, const struct ctl_manifest *policies,
                        struct tt_err *err)
{
    for (const struct ctl_object *object = policies->items;
         object < policies->items + policies->count; object++) {
        struct tt_issues warnings;
        tt_issues_init(&warnings, policies->arena);
        int r = tt_offline_add(offline, object->root, &warnings, err);
        if (r != TT_OK) {
            return TT_WRAP(err, r, "%s:%u", object->source, object->line);
        }
        for (size_t i = 0; i < warnings.count; i++) {
            (void)fprintf(stderr, "Warning: %s:%u: %.*s\n", object->source,
                          ctl_object_line(object, warnings.items[i].field),
                          TT_STR_ARG(warnings.items[i].message));
        }
    }
    return TT_OK;
}

/* Checks the objects from `first` on, as many as one plan can hold, and adds their results. */
static int check_batch(struct tt_offline *offline, const struct ctl_manifest *manifest,
                       size_t first, yyjson_mut_doc *doc, yyjson_mut_val *results,
                       struct tt_err *err)
{
    yyjson_mut_val *objects = yyjson_mut_arr(doc), *batch = yyjson_mut_arr(doc), *result;
    bool ok = true;
    for (size_t i = first; ok && i < manifest->count && i < first + TT_PLAN_OBJECTS_MAX; i++) {
        if (tt_offline_kind(offline, manifest->items[i].root, err) == NULL) {
            return TT_WRAP(err, TT_EINVALID, "%s:%u", manifest->items[i].source,
                           manifest->items[i].line);
        }
        ok = yyjson_mut_arr_append(objects, tt_json_copy_values(doc, manifest->items[i].root));
    }
    int r = ok ? tt_offline_check(offline, objects, doc, batch, err) : TT_OK;
    while (r == TT_OK && ok && (result = yyjson_mut_arr_remove_first(batch)) != NULL) {
        const struct ctl_object *object =
            &manifest->items[first + (size_t)tt_json_mut_get_i64(result, "index", 0)];
        (void)tt_json_remove(result, TT_STR("index"));
        ok = tt_json_put_str(doc, result, TT_STR("file"), tt_str_c(object->source)) &&
             tt_json_put_i64(doc, result, TT_STR("line"), object->line) &&
             yyjson_mut_arr_append(results, result);
    }
    return ok ? r : TT_TOO_LARGE(err, "the input");
}

static void print_result(yyjson_val *result)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_str stack = tt_json_get_str(result, "stack");
    yyjson_val *item;
    size_t i, n;
    tt_buf_init(&text, LINE_SIZE_MAX);
    tt_buf_printf(
        &text, "%.*s  %.*s:%lld  %.*s %.*s", TT_STR_ARG(tt_json_get_str(result, "result")),
        TT_STR_ARG(tt_json_get_str(result, "file")),
        (long long)ctl_number(yyjson_obj_get(result, "line")),
        TT_STR_ARG(tt_json_get_str(result, "kind")), TT_STR_ARG(tt_json_get_str(result, "name")));
    if (stack.len > 0) {
        tt_buf_printf(&text, " (Stack %.*s)", TT_STR_ARG(stack));
    }
    yyjson_arr_foreach(yyjson_obj_get(result, "notes"), i, n, item)
    {
        tt_buf_c(&text, "\n      ");
        (void)ctl_write_printable(&text, tt_json_str_of(item));
    }
    yyjson_arr_foreach(yyjson_obj_get(result, "violations"), i, n, item)
    {
        tt_buf_printf(&text, "\n      %.*s (%.*s): ", TT_STR_ARG(tt_json_get_str(item, "policy")),
                      TT_STR_ARG(tt_json_get_str(item, "action")));
        (void)ctl_write_printable(&text, tt_json_get_str(item, "message"));
    }
    ctl_print("%.*s\n", TT_STR_ARG(tt_buf_view(&text)));
}

/* Prints the report and returns the exit code. */
static int report(const struct policy_test *test, enum ctl_format format, yyjson_mut_doc *doc,
                  yyjson_mut_val *results, struct tt_err *err)
{
    int64_t counts[OUTCOMES] = {0};
    yyjson_mut_val *item;
    yyjson_val *result;
    size_t i, n;
    yyjson_mut_arr_foreach(results, i, n, item)
    {
        for (size_t k = 0; k < OUTCOMES; k++) {
            counts[k] += tt_str_eq_c(tt_json_mut_get_text(item, "result"), outcomes[k]);
        }
    }
    yyjson_doc *frozen = yyjson_mut_val_imut_copy(
        TT_JSON_BUILD(doc, "{summary: {pass: %, warn: %, fail: %, skip: %}, results: %}",
                      TT_IN(counts[PASS]), TT_IN(counts[WARN]), TT_IN(counts[FAIL]),
                      TT_IN(counts[SKIP]), TT_IN(results)),
        NULL);
    if (frozen == NULL) {
        return TT_TOO_LARGE(err, "the report");
    }
    if (format != CTL_FORMAT_TABLE) {
        ctl_print_value(format, yyjson_doc_get_root(frozen));
    } else {
        yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(frozen), "results"), i, n, result)
        {
            print_result(result);
        }
        ctl_print("%lld passed, %lld with warnings, %lld failed, %lld skipped\n",
                  (long long)counts[PASS], (long long)counts[WARN], (long long)counts[FAIL],
                  (long long)counts[SKIP]);
    }
    yyjson_doc_free(frozen);
    return counts[FAIL] > 0 || (counts[WARN] > 0 && strcmp(test->fail_on, "warn") == 0)
               ? CTL_CHANGES
               : TT_OK;
}

static int check_all(const struct policy_test *test, const struct ctl_manifest *policies,
                     const struct ctl_manifest *manifest, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO(tt_offline) offline = NULL;
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *results = yyjson_mut_arr(doc);
    struct tt_str groups[GROUPS_MAX] = {TT_STR("system:authenticated")};
    struct tt_subject subject;
    enum ctl_format format;
    for (size_t i = 0; i < test->groups.count; i++) {
        groups[i + 1] = tt_str_c(test->groups.items[i]);
    }
    tt_subject_from_names(tt_str_c(test->user), groups, (uint32_t)test->groups.count + 1, &subject);
    int r = ctl_format_parse_data(test->output, &format, err);
    if (r != TT_OK ||
        (r = tt_offline_new(tt_str_c(test->ns), &subject, tt_clock_wall_ms(tt_clock_real()),
                            &offline, err)) != TT_OK ||
        (r = define_kinds(offline, policies, err)) != TT_OK ||
        (r = define_kinds(offline, manifest, err)) != TT_OK) {
        return r;
    }
    r = add_policies(offline, policies, err);
    for (size_t first = 0; r == TT_OK && first < manifest->count; first += TT_PLAN_OBJECTS_MAX) {
        r = check_batch(offline, manifest, first, doc, results, err);
    }
    return r != TT_OK ? r : report(test, format, doc, results, err);
}

static int run_test(const struct ctl_args *args, struct tt_err *err)
{
    const struct policy_test *test = args->state;
    struct ctl_manifest policies, manifest;
    ctl_manifest_init(&policies);
    ctl_manifest_init(&manifest);
    int r = ctl_manifest_read(&policies, &test->policies, test->recursive, err);
    if (r == TT_OK) {
        r = ctl_manifest_resolve(&manifest, &test->files, test->recursive, &test->values, err);
    }
    if (r == TT_OK) {
        r = check_all(test, &policies, &manifest, err);
    }
    ctl_manifest_fini(&manifest);
    ctl_manifest_fini(&policies);
    return r;
}

static const struct ctl_option test_options[] = {
    CTL_OPTION(struct policy_test, policies, "policies", 'p', "PATH",
               "File or directory with policies and the objects that they read (repeatable)"),
    CTL_OPTION(struct policy_test, files, "filename", 'f', "PATH",
               "Manifest file, directory, or - for standard input (repeatable)"),
    CTL_OPTION(struct policy_test, recursive, "recursive", 'R', NULL,
               "Process the directories given by -p and -f recursively"),
    CTL_VALUES_OPTIONS(struct policy_test, values),
    CTL_OPTION(struct policy_test, ns, "namespace", 'n', "NAME",
               "Namespace of objects that have none (default: default)"),
    CTL_OPTION(struct policy_test, user, "as", 0, "USER",
               "User who makes the requests (default: policy-test)"),
    CTL_OPTION(struct policy_test, groups, "as-group", 0, "GROUP",
               "Group of that user (repeatable)"),
    CTL_OPTION(struct policy_test, fail_on, "fail-on", 0, "RESULT",
               "Lowest result that exits with 2: warn or fail (default: fail)"),
    CTL_OPTION(struct policy_test, output, "output", 'o', "FORMAT",
               "Output format: json or yaml; includes the mutated objects"),
    {.name = NULL},
};

const struct ctl_command ctl_policy_test_commands[] = {
    {
        .name = "policy test",
        .usage = "-p PATH… -f PATH… [OPTIONS]",
        .summary = "Check manifests against admission policies, without a cluster.",
        .help = "Runs the mutating and then the validating policies on each object, including the\n"
                "resources of Stacks. Besides policies and their bindings, -p may contain\n"
                "PolicyExceptions, parameters, Namespaces, CustomResourceDefinitions and roles.\n"
                "Exits with 2 if an object is invalid or denied, and with 1 on an error.\n\n"
                "Examples:\n"
                "  tuttictl policy test -p policies/ -f shop.yaml\n"
                "  tuttictl policy test -p policies/ -f manifests/ --fail-on warn -o json",
        .options = test_options,
        .state = CTL_STATE(struct policy_test, .ns = "default", .user = "policy-test",
                           .fail_on = "fail"),
        .has_detailed_exit_code = true,
        .prepare = check_options,
        .run = run_test,
    },
    {.name = NULL},
};
