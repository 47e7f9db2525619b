/* The hooks and validation of the policy kinds; see model/kinds/area.h. */
#include "model/kinds/area.h"
#include "model/kinds/policy/exception.h"

/* Rejects an empty selector, because a misspelled field would otherwise exempt every object. */
static void check_exception(struct rule_check *ctx, yyjson_mut_val *spec,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *selector = yyjson_mut_obj_get(spec, "selector"), *key, *val;
    yyjson_mut_val *policies = yyjson_mut_obj_get(spec, "policies");
    size_t i, n, count = 0;
    yyjson_mut_obj_foreach(selector, i, n, key, val)
    {
        count += yyjson_mut_get_len(val);
    }
    if (selector != NULL && count == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "selector",
                   "Required value: set namespaces, kinds, names or matchLabels; namespaces: "
                   "[\"*\"] selects every object");
    }
    if (policies != NULL && yyjson_mut_arr_size(policies) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "policies", "Required value");
    }
}

static const struct tt_rule rules[] = {
    {"policyException", NULL, check_exception, NULL},
    {.name = NULL},
};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND(TT_POLICY_GROUP, "PolicyException", TT_POLICY_EXCEPTIONS),
     .readiness.has_no_condition = true},
};

static const struct tt_rule *const validators[] = {rules, NULL};

const struct tt_area kinds_area_policy = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
};
