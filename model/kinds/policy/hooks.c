/* The hooks and validation of the policy kinds; see model/kinds/area.h. */
#include "model/kinds/area.h"
#include "model/kinds/policy/exception.h"
#include "model/kinds/policy/plan_expression.h"
#include "model/object/selector.h"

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

/* Warns about a selector that depends only on what the author of an object chooses. */
static void warn_exception(struct tt_issues *issues, yyjson_mut_val *root)
{
    yyjson_mut_val *selector = tt_json_mut_get(root, "spec.selector");
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(selector, "namespaces")) == 0 &&
        (yyjson_mut_arr_size(yyjson_mut_obj_get(selector, "names")) > 0 ||
         yyjson_mut_obj_size(yyjson_mut_obj_get(selector, "matchLabels")) > 0)) {
        tt_issues_add(issues, TT_ISSUE_NOT_SUPPORTED, TT_STR("spec.selector.namespaces"),
                      "spec.selector.namespaces: without it, a user of any namespace can exempt an "
                      "object by choosing its name or labels; list the namespaces, or \"*\" for "
                      "all namespaces and cluster-scoped objects");
    }
}

static void check_plan_policy(struct rule_check *ctx, yyjson_mut_val *spec,
                              const struct tt_field_path *path)
{
    yyjson_mut_val *validations = yyjson_mut_obj_get(spec, "validations");
    const struct tt_label_selector *selector;
    struct tt_err why;
    tt_err_init(&why);
    if (validations != NULL && yyjson_mut_arr_size(validations) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "validations", "Required value");
    }
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(spec, "approvers")) > 0 &&
        !tt_str_eq_c(tt_json_mut_get_str(spec, "action"), "RequireApproval")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "approvers",
                   "Forbidden: requires action: RequireApproval");
    }
    if (tt_label_selector_from(ctx->arena, yyjson_mut_obj_get(spec, "namespaceSelector"), &selector,
                               &why) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "namespaceSelector", "Invalid value: %s",
                   tt_err_cause(&why));
    }
}

static void check_plan_validation(struct rule_check *ctx, yyjson_mut_val *validation,
                                  const struct tt_field_path *path)
{
    static const char *const members[] = {"expression", "messageExpression"};
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        struct tt_str text = tt_json_mut_get_str(validation, members[i]);
        struct tt_cel *cel;
        struct tt_err why;
        tt_err_init(&why);
        if (text.len > 0 &&
            tt_plan_expression_compile(ctx->arena, text, i == 0 ? TT_CEL_BOOL : TT_CEL_STRING, &cel,
                                       &why) != TT_OK) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, members[i], "Invalid value: \"%.*s\": %s",
                       TT_STR_ARG(tt_utf8_head(text, 128)), tt_err_cause(&why));
        }
    }
}

static const struct tt_rule rules[] = {
    {"planPolicy", NULL, check_plan_policy, NULL},
    {"planValidation", NULL, check_plan_validation, NULL},
    {"policyException", NULL, check_exception, NULL},
    {.name = NULL},
};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND(TT_POLICY_GROUP, "PlanPolicy", TT_PLAN_POLICIES), .readiness.has_no_condition = true},
    {TT_KIND(TT_POLICY_GROUP, "PolicyException", TT_POLICY_EXCEPTIONS), .warn = warn_exception,
     .readiness.has_no_condition = true},
};

static const struct tt_rule *const validators[] = {rules, NULL};

const struct tt_area kinds_area_policy = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
};
