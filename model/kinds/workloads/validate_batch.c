/* Defaulting and validation of Jobs and CronJobs. Source: Kubernetes 1.32. */
#include "base/cron.h"
#include "model/kinds/workloads/hooks.h"
#include "model/schema/format.h"
#include "model/schema/validation.h"

enum { BACKOFF_DEFAULT = 6, INDEXES_MAX = 100000, SUCCESS_RULES_MAX = 20 };
enum { FAILURE_RULES_MAX = 20, EXIT_CODES_MAX = 255, PATTERNS_MAX = 20 };

static bool put_default(struct rule_default *ctx, yyjson_mut_val *spec, const char *name,
                        yyjson_mut_val *value)
{
    return yyjson_mut_obj_get(spec, name) != NULL ||
           tt_json_put(ctx->doc, spec, tt_str_c(name), value);
}

static bool default_job(struct rule_default *ctx, yyjson_mut_val *val)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(val, "spec");
    yyjson_mut_val *metadata = yyjson_mut_obj_get(val, "metadata");
    yyjson_mut_val *labels = tt_json_mut_get(spec, "template.metadata.labels");
    bool is_single = yyjson_mut_obj_get(spec, "completions") == NULL &&
                     yyjson_mut_obj_get(spec, "parallelism") == NULL;
    bool has_policy = yyjson_mut_obj_get(spec, "podFailurePolicy") != NULL;
    bool by_index = yyjson_mut_obj_get(spec, "backoffLimitPerIndex") != NULL;
    if (spec == NULL) {
        return true;
    }
    return (!is_single || put_default(ctx, spec, "completions", yyjson_mut_sint(ctx->doc, 1))) &&
           put_default(ctx, spec, "parallelism", yyjson_mut_sint(ctx->doc, 1)) &&
           put_default(ctx, spec, "backoffLimit",
                       yyjson_mut_sint(ctx->doc, by_index ? INT32_MAX : BACKOFF_DEFAULT)) &&
           put_default(ctx, spec, "completionMode", yyjson_mut_str(ctx->doc, "NonIndexed")) &&
           put_default(ctx, spec, "manualSelector", yyjson_mut_bool(ctx->doc, false)) &&
           put_default(ctx, spec, "suspend", yyjson_mut_bool(ctx->doc, false)) &&
           put_default(ctx, spec, "podReplacementPolicy",
                       yyjson_mut_str(ctx->doc, has_policy ? "Failed" : "TerminatingOrFailed")) &&
           (labels == NULL || yyjson_mut_obj_size(yyjson_mut_obj_get(metadata, "labels")) > 0 ||
            tt_json_put(ctx->doc, metadata, TT_STR("labels"), tt_json_copy(ctx->doc, labels)));
}

static void check_restart(struct rule_check *ctx, yyjson_mut_val *spec,
                          const struct tt_field_path *path)
{
    struct tt_field_path template = {.parent = path, .name = TT_STR("template")};
    struct tt_field_path here = {.parent = &template, .name = TT_STR("spec")};
    struct tt_str restart = tt_json_mut_get_str(spec, "template.spec.restartPolicy");
    if (!tt_str_eq_c(restart, "OnFailure") && !tt_str_eq_c(restart, "Never")) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &here, "restartPolicy",
                   "Required value: valid values: \"OnFailure\", \"Never\"");
    }
}

static void check_indexed(struct rule_check *ctx, yyjson_mut_val *spec,
                          const struct tt_field_path *path)
{
    static const char *const indexed_only[] = {"backoffLimitPerIndex", "maxFailedIndexes",
                                               "successPolicy"};
    bool is_indexed = tt_str_eq_c(tt_json_mut_get_str(spec, "completionMode"), "Indexed");
    int64_t completions = tt_json_mut_get_i64(spec, "completions", -1);
    if (is_indexed && completions < 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "completions",
                   "Required value: when completion mode is Indexed");
    }
    if (is_indexed && completions > INDEXES_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "completions",
                   "Invalid value: %lld: must be less than or equal to %d when completion mode is "
                   "Indexed",
                   (long long)completions, (int)INDEXES_MAX);
    }
    for (size_t i = 0; !is_indexed && i < sizeof indexed_only / sizeof indexed_only[0]; i++) {
        if (yyjson_mut_obj_get(spec, indexed_only[i]) != NULL) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, indexed_only[i],
                       "Invalid value: requires indexed completion mode");
        }
    }
}

/* Reports whether text lists indexes and ranges in increasing order, such as "0,2-5". */
static bool is_index_list(struct tt_str text)
{
    struct tt_str part;
    uint64_t next = 0, first, last;
    while (text.len > 0 && tt_str_cut(&text, ',', &part)) {
        ptrdiff_t dash = tt_str_find(part, '-');
        if (!tt_str_to_u64(dash < 0 ? part : tt_str_head(part, (size_t)dash), &first) ||
            !tt_str_to_u64(tt_str_skip(part, (size_t)(dash + 1)), &last) || first < next ||
            last < first || last >= INDEXES_MAX) {
            return false;
        }
        next = last + 1;
    }
    return true;
}

/* Validates the success policy. The limits bound the work of each reconcile pass. A stored
 * policy is accepted as it is, because the field is immutable. */
static void check_success_policy(struct rule_check *ctx, yyjson_mut_val *spec,
                                 const struct tt_field_path *path)
{
    struct tt_field_path policy = {.parent = path, .name = TT_STR("successPolicy")};
    struct tt_field_path list = {.parent = &policy, .name = TT_STR("rules")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *rule, *rules = tt_json_mut_get(spec, "successPolicy.rules");
    size_t count = yyjson_mut_arr_size(rules);
    if (ctx->old != NULL &&
        tt_json_equal(rules, tt_json_mut_get(ctx->old, "spec.successPolicy.rules"))) {
        return;
    }
    if (count > SUCCESS_RULES_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, &policy, "rules",
                   "Too many: %zu: must have at most %d items", count, (int)SUCCESS_RULES_MAX);
        return;
    }
    yyjson_mut_arr_foreach(rules, here.index, count, rule)
    {
        if (!is_index_list(tt_json_mut_get_str(rule, "succeededIndexes"))) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "succeededIndexes",
                       "Invalid value: must list indexes below %d in increasing order, for "
                       "example 0,2-5",
                       (int)INDEXES_MAX);
        }
    }
}

static void check_count(struct rule_check *ctx, yyjson_mut_val *parent, const char *name,
                        size_t count_max, const struct tt_field_path *path)
{
    size_t count = yyjson_mut_arr_size(tt_json_mut_get(parent, name));
    if (count > count_max) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, name, "Too many: %zu: must have at most %zu items",
                   count, count_max);
    }
}

/* Limits the size of a new Job's failure policy, which is matched against each failed container. */
static void check_failure_policy(struct rule_check *ctx, yyjson_mut_val *spec,
                                 const struct tt_field_path *path)
{
    struct tt_field_path list = {.parent = path, .name = TT_STR("podFailurePolicy.rules")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *rule;
    size_t count;
    if (ctx->old != NULL) {
        return; /* the field is immutable */
    }
    check_count(ctx, spec, "podFailurePolicy.rules", FAILURE_RULES_MAX, path);
    yyjson_mut_arr_foreach(tt_json_mut_get(spec, "podFailurePolicy.rules"), here.index, count, rule)
    {
        check_count(ctx, rule, "onExitCodes.values", EXIT_CODES_MAX, &here);
        check_count(ctx, rule, "onPodConditions", PATTERNS_MAX, &here);
    }
}

/* Validates the selector, which is generated unless manualSelector is set. */
static void check_selector(struct rule_check *ctx, yyjson_mut_val *spec,
                           const struct tt_field_path *path)
{
    if (yyjson_mut_obj_get(spec, "selector") == NULL &&
        yyjson_mut_is_true(yyjson_mut_obj_get(spec, "manualSelector"))) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "selector",
                   "Required value: when manualSelector is true");
    }
    rule_selects_template(ctx, spec, path);
}

/* Checks that the name of a new Indexed Job is valid in the host names of its pods. */
static void check_job_name(struct rule_check *ctx, yyjson_mut_val *spec)
{
    const struct tt_field_path metadata = {.name = TT_STR("metadata")};
    struct tt_str name = tt_str_head(tt_json_mut_get_str(ctx->root, "metadata.name"), 128);
    int64_t completions = tt_json_mut_get_i64(spec, "completions", 0);
    if (ctx->old != NULL || name.len == 0) {
        return;
    }
    if (completions > 0 && tt_str_eq_c(tt_json_mut_get_str(spec, "completionMode"), "Indexed")) {
        const char *host =
            tt_arena_printf(ctx->arena, "%.*s-%lld", TT_STR_ARG(name), (long long)completions - 1);
        if (host != NULL && format_dns1123_label(tt_str_c(host)) != NULL) {
            rule_cause(ctx, TT_ISSUE_INVALID, &metadata, "name",
                       "Invalid value: \"%.*s\": the pod's host name %s would not be a DNS label",
                       TT_STR_ARG(name), host);
        }
    }
}

static void validate_job(struct rule_check *ctx, yyjson_mut_val *val,
                         const struct tt_field_path *path)
{
    struct tt_field_path here = {.parent = path, .name = TT_STR("spec")};
    yyjson_mut_val *spec = yyjson_mut_obj_get(val, "spec");
    check_restart(ctx, spec, &here);
    check_indexed(ctx, spec, &here);
    check_success_policy(ctx, spec, &here);
    check_failure_policy(ctx, spec, &here);
    check_selector(ctx, spec, &here);
    check_job_name(ctx, spec);
    if (yyjson_mut_obj_get(spec, "podFailurePolicy") != NULL &&
        !tt_str_eq_c(tt_json_mut_get_str(spec, "template.spec.restartPolicy"), "Never")) {
        rule_cause(ctx, TT_ISSUE_INVALID, &here, "podFailurePolicy",
                   "Invalid value: only \"Never\" is supported for restartPolicy when "
                   "podFailurePolicy is specified");
    }
}

/* Reports whether spec is an elastic Indexed Job, whose completions equal its parallelism and may
 * change with it. */
static bool is_elastic(yyjson_mut_val *spec)
{
    return tt_str_eq_c(tt_json_mut_get_str(spec, "completionMode"), "Indexed") &&
           tt_json_equal(yyjson_mut_obj_get(spec, "completions"),
                         yyjson_mut_obj_get(spec, "parallelism"));
}

/* Returns a copy of a Job's template without the fields that may change before the Job first runs,
 * or NULL if the arena is full. */
static yyjson_mut_val *without_directives(struct tt_arena *arena, yyjson_mut_val *spec)
{
    static const char *const directives[] = {"metadata.labels",   "metadata.annotations",
                                             "spec.nodeSelector", "spec.affinity.nodeAffinity",
                                             "spec.tolerations",  "spec.schedulingGates"};
    static const char *const parents[] = {"metadata", "spec.affinity"};
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *template = yyjson_mut_obj_get(spec, "template");
    yyjson_mut_val *copy = doc != NULL && template != NULL ? tt_json_copy(doc, template) : NULL;
    for (size_t i = 0; copy != NULL && i < sizeof directives / sizeof directives[0]; i++) {
        (void)tt_json_remove_path(copy, directives[i]); /* may be absent */
    }
    for (size_t i = 0; copy != NULL && i < sizeof parents / sizeof parents[0]; i++) {
        if (yyjson_mut_obj_size(tt_json_mut_get(copy, parents[i])) == 0) {
            (void)tt_json_remove_path(copy, parents[i]); /* may be absent */
        }
    }
    return copy;
}

/* Reports whether the templates of two Job specs differ at most in their scheduling directives. */
static bool has_same_pods(struct tt_arena *arena, yyjson_mut_val *spec, yyjson_mut_val *old)
{
    yyjson_mut_val *template = without_directives(arena, spec);
    return template != NULL && tt_json_equal(template, without_directives(arena, old));
}

static void validate_job_update(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old)
{
    static const char *const fixed[] = {"completions",          "selector",         "template",
                                        "completionMode",       "podFailurePolicy", "successPolicy",
                                        "backoffLimitPerIndex", "managedBy"};
    struct tt_field_path here = {.name = TT_STR("spec")};
    yyjson_mut_val *spec_now = yyjson_mut_obj_get(val, "spec");
    yyjson_mut_val *spec_old = yyjson_mut_obj_get(old, "spec");
    bool never_ran = yyjson_mut_is_true(yyjson_mut_obj_get(spec_old, "suspend")) &&
                     tt_json_mut_get(old, "status.startTime") == NULL;
    for (size_t i = is_elastic(spec_now) && is_elastic(spec_old) ? 1 : 0;
         i < sizeof fixed / sizeof fixed[0]; i++) {
        bool may_change = never_ran && strcmp(fixed[i], "template") == 0 &&
                          has_same_pods(ctx->arena, spec_now, spec_old);
        if (!may_change && !tt_json_equal(yyjson_mut_obj_get(spec_now, fixed[i]),
                                          yyjson_mut_obj_get(spec_old, fixed[i]))) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, fixed[i], "Invalid value: field is immutable");
        }
    }
}

enum { CRON_JOB_NAME_MAX = 52 }; /* the name of its Jobs, with a suffix, is a label value */

static void validate_cron_job(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    struct tt_field_path template = {.parent = path, .name = TT_STR("jobTemplate")};
    struct tt_field_path here = {.parent = &template, .name = TT_STR("spec")};
    struct tt_str schedule = tt_json_mut_get_str(val, "schedule");
    struct tt_str name = tt_json_mut_get_str(ctx->root, "metadata.name");
    struct tt_cron cron;
    if (ctx->old == NULL && name.len > CRON_JOB_NAME_MAX) {
        const struct tt_field_path metadata = {.name = TT_STR("metadata")};
        rule_cause(ctx, TT_ISSUE_INVALID, &metadata, "name",
                   "Invalid value: \"%.*s\": must be no more than %d characters",
                   TT_STR_ARG(tt_str_head(name, 128)), (int)CRON_JOB_NAME_MAX);
    }
    if (schedule.len > 0 && !tt_cron_parse(schedule, &cron)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "schedule",
                   "Invalid value: \"%.*s\": expected five fields: minute, hour, day of month, "
                   "month and day of week",
                   TT_STR_ARG(tt_str_head(schedule, 128)));
    }
    check_restart(ctx, tt_json_mut_get(val, "jobTemplate.spec"), &here);
}

const struct tt_rule kinds_validate_batch[] = {
    {"job", default_job, validate_job, validate_job_update},
    {"cronJobSpec", NULL, validate_cron_job, NULL},
    {.name = NULL},
};
