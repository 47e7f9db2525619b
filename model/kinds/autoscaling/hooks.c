/* The hooks, validation and table cells of the VerticalPodAutoscaler; see model/kinds/area.h. */
#include "model/kinds/area.h"
#include "model/kinds/autoscaling/vpa.h"
#include "model/object/condition.h"

#define NEVER_EVICTS "has no effect, because pods are resized in place and never evicted"

enum { POLICIES_MAX = 256 };

static const struct tt_field_warning vpa_warnings[] = {
    {"spec.updatePolicy.updateMode", "Recreate", "pods are resized in place and never evicted"},
    {"spec.updatePolicy.evictionRequirements", NULL, NEVER_EVICTS},
    {"spec.updatePolicy.evictAfterOOMSeconds", NULL, NEVER_EVICTS},
    {"spec.recommenders", NULL, "has no effect, because there is a single recommender"},
    {.path = NULL},
};

static void check_policy(struct rule_check *ctx, yyjson_mut_val *policy,
                         const struct tt_field_path *path)
{
    yyjson_mut_val *name;
    size_t i, n;
    for (enum tt_resource k = 0; k < TT_RESOURCES; k++) {
        const char *resource = tt_resource_name(k);
        int64_t least = tt_amount_parse(
            k, tt_json_mut_get_str(yyjson_mut_obj_get(policy, "minAllowed"), resource));
        int64_t most = tt_amount_parse(
            k, tt_json_mut_get_str(yyjson_mut_obj_get(policy, "maxAllowed"), resource));
        if (most > 0 && most < least) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "maxAllowed",
                       "Forbidden: max resource for %s is lower than min", resource);
        }
    }
    yyjson_mut_val *controlled = yyjson_mut_obj_get(policy, "controlledResources");
    if (yyjson_mut_arr_size(controlled) > TT_RESOURCES) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "controlledResources",
                   "Too many: must have at most %d items", TT_RESOURCES);
        return;
    }
    yyjson_mut_arr_foreach(controlled, i, n, name)
    {
        if (!yyjson_mut_equals_str(name, "cpu") && !yyjson_mut_equals_str(name, "memory")) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "controlledResources",
                       "Unsupported value: %s: supported values: \"cpu\", \"memory\"",
                       rule_format_value(ctx, name));
        }
    }
}

/* Limits the lists that admission and the controller search for each container of each pod. */
static void check_policies(struct rule_check *ctx, yyjson_mut_val *all,
                           const struct tt_field_path *path)
{
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(all, "containerPolicies")) > POLICIES_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "containerPolicies",
                   "Too many: must have at most %d items", POLICIES_MAX);
    }
}

static const struct tt_rule rules[] = {
    {"podResourcePolicy", NULL, check_policies, NULL},
    {"containerResourcePolicy", NULL, check_policy, NULL},
    {.name = NULL},
};

static void write_target(struct cell *cell, const char *dotted)
{
    yyjson_val *list = tt_json_get(cell->root, "status.recommendation.containerRecommendations");
    tt_buf_str(cell->buf, tt_json_get_str(yyjson_arr_get_first(list), dotted));
}

static void cpu_cell(struct cell *cell)
{
    write_target(cell, "target.cpu");
}

static void memory_cell(struct cell *cell)
{
    write_target(cell, "target.memory");
}

static void provided_cell(struct cell *cell)
{
    tt_buf_str(cell->buf,
               tt_json_get_str(tt_condition_find(cell->root, "RecommendationProvided"), "status"));
}

static const struct cell_rendering cells[] = {
    {"#vpaCPU", cpu_cell},
    {"#vpaMemory", memory_cell},
    {"#vpaProvided", provided_cell},
    {.name = NULL},
};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND(TT_VPA_GROUP, "VerticalPodAutoscaler", TT_VPA_RESOURCE), .warnings = vpa_warnings},
};

static const struct tt_rule *const validators[] = {rules, NULL};

const struct tt_area kinds_area_autoscaling = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = cells,
};
