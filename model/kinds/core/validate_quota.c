/* Defaulting and validation of LimitRanges and ResourceQuotas. Source: Kubernetes 1.32. */
#include "lib/json/members.h"
#include "model/kinds/core/hooks.h"
#include "model/schema/quantity.h"
#include "model/schema/validation.h"

/* ---- LimitRange ---- */

/* Copies the entries of the map `from` that are missing in the map `to`. */
static bool inherit(struct rule_default *ctx, yyjson_mut_val *item, const char *to,
                    const char *from)
{
    yyjson_mut_val *target = yyjson_mut_obj_get(item, to);
    yyjson_mut_val *key;
    yyjson_mut_val *value;
    size_t i, n;
    bool ok = true;
    if (yyjson_mut_obj_size(yyjson_mut_obj_get(item, from)) == 0) {
        return true;
    }
    if (target == NULL) {
        target = yyjson_mut_obj(ctx->doc);
        ok = tt_json_put(ctx->doc, item, tt_str_c(to), target);
    }
    struct tt_json_members present = tt_json_members_of(target);
    yyjson_mut_obj_foreach(yyjson_mut_obj_get(item, from), i, n, key, value)
    {
        ok = ok && (tt_json_members_get(&present, tt_json_mut_str_of(key)) != NULL ||
                    yyjson_mut_obj_add(target, tt_json_copy(ctx->doc, key),
                                       tt_json_copy(ctx->doc, value)));
    }
    tt_json_members_fini(&present);
    return ok;
}

static bool default_limit(struct rule_default *ctx, yyjson_mut_val *val)
{
    return !tt_str_eq_c(tt_json_mut_get_str(val, "type"), "Container") ||
           (inherit(ctx, val, "default", "max") && inherit(ctx, val, "defaultRequest", "default") &&
            inherit(ctx, val, "defaultRequest", "min"));
}

static void check_order(struct rule_check *ctx, yyjson_mut_val *val, const char *low,
                        const char *high, const struct tt_field_path *path)
{
    struct tt_field_path list = {.parent = path, .name = tt_str_c(low)};
    struct tt_field_path here = {.parent = &list, .is_key = true};
    yyjson_mut_val *key;
    yyjson_mut_val *value;
    size_t i, n;
    struct tt_json_members highs = tt_json_members_of(yyjson_mut_obj_get(val, high));
    yyjson_mut_obj_foreach(yyjson_mut_obj_get(val, low), i, n, key, value)
    {
        struct tt_quantity least, most;
        here.name = tt_json_mut_str_of(key);
        yyjson_mut_val *other = tt_json_members_get(&highs, here.name);
        if (tt_quantity_parse(tt_json_mut_str_of(value), &least) &&
            tt_quantity_parse(tt_json_mut_str_of(other), &most) &&
            tt_quantity_cmp(&least, &most) > 0) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "",
                       "Invalid value: %s: %s value %s is greater than %s value %s",
                       rule_format_value(ctx, value), low, rule_format_value(ctx, value), high,
                       rule_format_value(ctx, other));
        }
    }
    tt_json_members_fini(&highs);
}

static void validate_limit(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    static const char *const pairs[][2] = {{"min", "max"},
                                           {"min", "defaultRequest"},
                                           {"min", "default"},
                                           {"defaultRequest", "default"},
                                           {"defaultRequest", "max"},
                                           {"default", "max"}};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        check_order(ctx, val, pairs[i][0], pairs[i][1], path);
    }
}

/* ---- ResourceQuota ---- */

static bool is_one_of(struct tt_str text, const char *const *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (tt_str_eq_c(text, words[i])) {
            return true;
        }
    }
    return false;
}

/* Reports whether name is a pod resource, which a scoped quota may limit. */
static bool is_pod_resource(struct tt_str name)
{
    static const char *const names[] = {"pods", "cpu", "memory", "ephemeral-storage"};
    return is_one_of(name, names, sizeof names / sizeof names[0]) ||
           tt_str_starts(name, TT_STR("requests.")) || tt_str_starts(name, TT_STR("limits.")) ||
           tt_str_starts(name, TT_STR("hugepages-"));
}

static bool is_known(struct tt_str name)
{
    static const char *const names[] = {"configmaps",
                                        "persistentvolumeclaims",
                                        "resourcequotas",
                                        "replicationcontrollers",
                                        "secrets",
                                        "services",
                                        "services.nodeports",
                                        "services.loadbalancers"};
    return is_one_of(name, names, sizeof names / sizeof names[0]) || is_pod_resource(name) ||
           tt_str_find(name, '/') > 0;
}

static bool has_scope(yyjson_mut_val *spec, const char *scope)
{
    yyjson_mut_val *item;
    size_t i, n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "scopes"), i, n, item)
    {
        if (tt_str_eq_c(tt_json_mut_str_of(item), scope)) {
            return true;
        }
    }
    return false;
}

static void validate_quota(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    struct tt_field_path list = {.parent = path, .name = TT_STR("hard")};
    struct tt_field_path here = {.parent = &list, .is_key = true};
    bool has_scopes = yyjson_mut_arr_size(yyjson_mut_obj_get(val, "scopes")) > 0 ||
                      yyjson_mut_obj_get(val, "scopeSelector") != NULL;
    bool is_best_effort = has_scope(val, "BestEffort");
    yyjson_mut_val *key;
    yyjson_mut_val *value;
    size_t i, n;
    yyjson_mut_obj_foreach(yyjson_mut_obj_get(val, "hard"), i, n, key, value)
    {
        struct tt_quantity amount = {.nano = 0};
        here.name = tt_json_mut_str_of(key);
        if (!is_known(here.name)) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "",
                       "Invalid value: %s: must be a standard resource for quota",
                       rule_format_value(ctx, key));
        }
        if (tt_quantity_parse(tt_json_mut_str_of(value), &amount) && amount.nano < 0) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "",
                       "Invalid value: %s: must be greater than or equal to 0",
                       rule_format_value(ctx, value));
        }
        bool fits_scope =
            is_best_effort ? tt_str_eq_c(here.name, "pods") : is_pod_resource(here.name);
        if (has_scopes && !fits_scope) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "scopes",
                       "Invalid value: %s: unsupported scope applied to resource",
                       rule_format_value(ctx, key));
        }
    }
    if ((is_best_effort && has_scope(val, "NotBestEffort")) ||
        (has_scope(val, "Terminating") && has_scope(val, "NotTerminating"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "scopes", "Invalid value: conflicting scopes");
    }
}

const struct tt_rule kinds_validate_quota[] = {
    {"limitRangeItem", default_limit, validate_limit, NULL},
    {"resourceQuotaSpec", NULL, validate_quota, NULL},
    {.name = NULL},
};
