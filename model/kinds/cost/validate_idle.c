/* Validates IdlePolicies. */
#include "model/kinds/cost/hooks.h"
#include "model/schema/quantity.h"

enum { TAGS_MAX = 20, APPROVERS_MAX = 100 };

static void check_delay(struct rule_check *ctx, yyjson_mut_val *spec,
                        const struct tt_field_path *path, const char *name)
{
    yyjson_mut_val *value = yyjson_mut_obj_get(spec, name);
    int64_t ns = 0;
    if (tt_duration_parse(tt_json_mut_str_of(value), &ns) && ns < INT64_C(1000000000)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, name, "Invalid value: %s: must be at least 1s",
                   rule_format_value(ctx, value));
    }
}

static void validate_policy(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *aws = yyjson_mut_obj_get(val, "aws");
    size_t tag_count = yyjson_mut_obj_size(yyjson_mut_obj_get(aws, "tags"));
    if (aws == NULL && yyjson_mut_obj_get(val, "selector") == NULL) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "selector",
                   "Required value: set selector, aws or both; {} selects all objects");
    }
    if (aws != NULL && (tag_count == 0 || tag_count > TAGS_MAX)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "aws.tags", "Invalid value: must have 1 to %d tags",
                   TAGS_MAX);
    }
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(val, "approvers")) > APPROVERS_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "approvers",
                   "Too many: must have at most %d items", APPROVERS_MAX);
    }
    check_delay(ctx, val, path, "stopAfter");
    check_delay(ctx, val, path, "deleteAfter");
}

const struct tt_rule kinds_validate_idle[] = {
    {"idlePolicy", NULL, validate_policy, NULL},
    {.name = NULL},
};
