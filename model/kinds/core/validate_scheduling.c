/* Validation of tolerations, node selectors, topology spread constraints and PriorityClasses.
 * Source: Kubernetes 1.32. */
#include "model/kinds/core/hooks.h"
#include "model/schema/format.h"
#include "model/schema/validation.h"

static void validate_toleration(struct rule_check *ctx, yyjson_mut_val *val,
                                const struct tt_field_path *path)
{
    struct tt_str op = tt_json_mut_get_str(val, "operator");
    bool exists = tt_str_eq(op, TT_STR("Exists"));
    if (tt_json_mut_get_str(val, "key").len == 0 && !exists) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "operator",
                   "Invalid value: \"%.*s\": operator must be Exists when `key` is empty, which "
                   "means \"match all values and all keys\"",
                   TT_STR_ARG(op));
    }
    if (exists && tt_json_mut_get_str(val, "value").len > 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "operator",
                   "Invalid value: \"%.*s\": value must be empty when `operator` is 'Exists'",
                   TT_STR_ARG(op));
    }
    const char *why = exists ? NULL : format_label_value(tt_json_mut_get_str(val, "value"));
    if (why != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "operator", "Invalid value: \"%.*s\": %s",
                   TT_STR_ARG(tt_str_head(tt_json_mut_get_str(val, "value"), 128)), why);
    }
    if (yyjson_mut_obj_get(val, "tolerationSeconds") != NULL &&
        !tt_str_eq(tt_json_mut_get_str(val, "effect"), TT_STR("NoExecute"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "effect",
                   "Invalid value: \"%.*s\": effect must be 'NoExecute' when `tolerationSeconds` "
                   "is set",
                   TT_STR_ARG(tt_json_mut_get_str(val, "effect")));
    }
}

/* Validates a matchFields requirement, which supports only metadata.name with a single value. */
static void check_node_field(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    struct tt_str key = tt_json_mut_get_str(val, "key");
    struct tt_str op = tt_json_mut_get_str(val, "operator");
    if (!tt_str_eq_c(key, "metadata.name")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "key",
                   "Invalid value: \"%.*s\": not a valid field selector key",
                   TT_STR_ARG(tt_str_head(key, 128)));
    }
    if (!tt_str_eq_c(op, "In") && !tt_str_eq_c(op, "NotIn")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "operator",
                   "Invalid value: \"%.*s\": not a valid selector operator", TT_STR_ARG(op));
    } else if (yyjson_mut_arr_size(yyjson_mut_obj_get(val, "values")) != 1) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "values",
                   "Required value: must be only one value when `operator` is 'In' or 'NotIn' for "
                   "node field selector");
    }
}

static void validate_node_requirement(struct rule_check *ctx, yyjson_mut_val *val,
                                      const struct tt_field_path *path)
{
    struct tt_str op = tt_json_mut_get_str(val, "operator");
    size_t count = yyjson_mut_arr_size(yyjson_mut_obj_get(val, "values"));
    bool set = tt_str_eq(op, TT_STR("In")) || tt_str_eq(op, TT_STR("NotIn"));
    bool order = tt_str_eq(op, TT_STR("Gt")) || tt_str_eq(op, TT_STR("Lt"));
    if (path->parent != NULL && tt_str_eq_c(path->parent->name, "matchFields")) {
        check_node_field(ctx, val, path);
        return;
    }
    if (set && count == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "values",
                   "Required value: must be specified when `operator` is 'In' or 'NotIn'");
    } else if (order && count != 1) {
        rule_cause(
            ctx, TT_ISSUE_REQUIRED, path, "values",
            "Required value: must be specified single value when `operator` is 'Lt' or 'Gt'");
    } else if (!set && !order && count > 0) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "values",
                   "Forbidden: may not be specified when `operator` is 'Exists' or 'DoesNotExist'");
    }
}

static void validate_spread(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *domains = yyjson_mut_obj_get(val, "minDomains");
    struct tt_str otherwise = tt_json_mut_get_str(val, "whenUnsatisfiable");
    if (domains != NULL && !tt_str_eq_c(otherwise, "DoNotSchedule")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "minDomains",
                   "Invalid value: %s: can only use minDomains if "
                   "whenUnsatisfiable=DoNotSchedule, not %.*s",
                   rule_format_value(ctx, domains), TT_STR_ARG(otherwise));
    }
}

/* Rejects the names and values that are reserved for system priority classes. */
static void validate_priority_class(struct rule_check *ctx, yyjson_mut_val *val,
                                    const struct tt_field_path *path)
{
    enum { USER_MAX = 1000000000 };
    static const struct {
        const char *name;
        int64_t value;
    } reserved[] = {{"system-cluster-critical", 2000000000}, {"system-node-critical", 2000001000}};
    struct tt_str name = tt_json_mut_get_str(val, "metadata.name");
    int64_t value = tt_json_mut_get_i64(val, "value", 0);
    for (size_t i = 0; i < sizeof reserved / sizeof reserved[0]; i++) {
        if (tt_str_eq_c(name, reserved[i].name) && value == reserved[i].value) {
            return;
        }
    }
    if (tt_str_starts(name, TT_STR("system-"))) {
        const struct tt_field_path metadata = {.parent = path, .name = TT_STR("metadata")};
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, &metadata, "name",
                   "Forbidden: priority class names with 'system-' prefix are reserved for system "
                   "use only");
    }
    if (value > USER_MAX) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "value",
                   "Forbidden: maximum allowed value of a user defined priority is %d", USER_MAX);
    }
}

const struct tt_rule kinds_validate_scheduling[] = {
    {"priorityClass", NULL, validate_priority_class, NULL},
    {"toleration", NULL, validate_toleration, NULL},
    {"nodeSelectorRequirement", NULL, validate_node_requirement, NULL},
    {"spread", NULL, validate_spread, NULL},
    {.name = NULL},
};
