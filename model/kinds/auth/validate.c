/* Validation of roles and bindings, following Kubernetes. */
#include "model/schema/validation.h"

#include "model/kinds/auth/hooks.h"
#include "model/schema/format.h"

#define RBAC_GROUP "rbac.authorization.k8s.io"

static size_t count_of(yyjson_mut_val *val, const char *name)
{
    return yyjson_mut_arr_size(yyjson_mut_obj_get(val, name));
}

static void check_policy_rule(struct rule_check *ctx, yyjson_mut_val *rule, bool is_namespaced,
                              const struct tt_field_path *path)
{
    if (count_of(rule, "verbs") == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "verbs",
                   "Required value: verbs must contain at least one value");
    }
    bool has_urls = count_of(rule, "nonResourceURLs") > 0;
    size_t groups = count_of(rule, "apiGroups"), resources = count_of(rule, "resources");
    if (has_urls && is_namespaced) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "nonResourceURLs",
                   "Invalid value: %s: namespaced rules cannot apply to non-resource URLs",
                   rule_format_value(ctx, yyjson_mut_obj_get(rule, "nonResourceURLs")));
    }
    if (has_urls && groups + resources + count_of(rule, "resourceNames") > 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "nonResourceURLs",
                   "Invalid value: %s: rules cannot apply to both regular resources and "
                   "non-resource URLs",
                   rule_format_value(ctx, yyjson_mut_obj_get(rule, "nonResourceURLs")));
    }
    if (!has_urls && groups == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "apiGroups",
                   "Required value: resource rules must supply at least one api group");
    }
    if (!has_urls && resources == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "resources",
                   "Required value: resource rules must supply at least one resource");
    }
}

static void check_policy_rules(struct rule_check *ctx, yyjson_mut_val *role, bool is_namespaced)
{
    size_t i, n;
    yyjson_mut_val *rule;
    const struct tt_field_path all = {.name = TT_STR("rules")};
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(role, "rules"), i, n, rule)
    {
        const struct tt_field_path path = {.parent = &all, .index = i};
        check_policy_rule(ctx, rule, is_namespaced, &path);
    }
}

static void validate_role(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    (void)path; /* always the root */
    check_policy_rules(ctx, val, true);
}

static void validate_cluster_role(struct rule_check *ctx, yyjson_mut_val *val,
                                  const struct tt_field_path *path)
{
    yyjson_mut_val *aggregation = yyjson_mut_obj_get(val, "aggregationRule");
    check_policy_rules(ctx, val, false);
    if (yyjson_mut_is_obj(aggregation) && count_of(aggregation, "clusterRoleSelectors") == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "aggregationRule.clusterRoleSelectors",
                   "Required value: at least one clusterRoleSelector required if aggregationRule "
                   "is non-nil");
    }
}

static bool field_equals(yyjson_mut_val *val, const char *name, const char *text)
{
    struct tt_str found = tt_json_mut_str_of(yyjson_mut_obj_get(val, name));
    return tt_str_eq_c(found.ptr ? found : TT_STR(""), text);
}

/* ---- bindings ---- */

static bool default_group(yyjson_mut_doc *doc, yyjson_mut_val *val, bool is_account)
{
    return !yyjson_mut_is_obj(val) || is_account || !field_equals(val, "apiGroup", "") ||
           tt_json_put_str(doc, val, TT_STR("apiGroup"), TT_STR(RBAC_GROUP));
}

static bool default_binding(struct rule_default *ctx, yyjson_mut_val *val)
{
    size_t i, n;
    yyjson_mut_val *subject;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(val, "subjects"), i, n, subject)
    {
        if (!default_group(ctx->doc, subject, field_equals(subject, "kind", "ServiceAccount"))) {
            return false;
        }
    }
    return default_group(ctx->doc, yyjson_mut_obj_get(val, "roleRef"), false);
}

static void check_name(struct rule_check *ctx, yyjson_mut_val *val,
                       const char *(*format)(struct tt_str text), const struct tt_field_path *path)
{
    struct tt_str name = tt_json_mut_str_of(yyjson_mut_obj_get(val, "name"));
    const char *why = name.len > 0 && format ? format(name) : NULL;
    if (name.len == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "name", "Required value");
    } else if (why != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "name", "Invalid value: %s: %s",
                   rule_format_value(ctx, yyjson_mut_obj_get(val, "name")), why);
    }
}

static void check_group(struct rule_check *ctx, yyjson_mut_val *val, const char *group,
                        const struct tt_field_path *path)
{
    if (!field_equals(val, "apiGroup", group)) {
        rule_cause(ctx, TT_ISSUE_NOT_SUPPORTED, path, "apiGroup",
                   "Unsupported value: %s: supported values: \"%s\"",
                   rule_format_value(ctx, yyjson_mut_obj_get(val, "apiGroup")), group);
    }
}

static void check_subject(struct rule_check *ctx, yyjson_mut_val *subject, bool is_namespaced,
                          const struct tt_field_path *path)
{
    bool is_account = field_equals(subject, "kind", "ServiceAccount");
    if (!is_account && !field_equals(subject, "kind", "User") &&
        !field_equals(subject, "kind", "Group")) {
        rule_cause(ctx, TT_ISSUE_NOT_SUPPORTED, path, "kind",
                   "Unsupported value: %s: supported values: \"ServiceAccount\", \"User\", "
                   "\"Group\"",
                   rule_format_value(ctx, yyjson_mut_obj_get(subject, "kind")));
        return;
    }
    check_name(ctx, subject, is_account ? format_dns1123_subdomain : NULL, path);
    check_group(ctx, subject, is_account ? "" : RBAC_GROUP, path);
    if (is_account && !is_namespaced && field_equals(subject, "namespace", "")) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "namespace", "Required value");
    }
}

static void check_binding(struct rule_check *ctx, yyjson_mut_val *val, bool is_namespaced)
{
    yyjson_mut_val *ref = yyjson_mut_obj_get(val, "roleRef"), *subject;
    const struct tt_field_path ref_path = {.name = TT_STR("roleRef")};
    const struct tt_field_path all = {.name = TT_STR("subjects")};
    size_t i, n;
    if (yyjson_mut_is_obj(ref)) {
        check_group(ctx, ref, RBAC_GROUP, &ref_path);
        if (!field_equals(ref, "kind", "ClusterRole") &&
            (!is_namespaced || !field_equals(ref, "kind", "Role"))) {
            rule_cause(ctx, TT_ISSUE_NOT_SUPPORTED, &ref_path, "kind",
                       "Unsupported value: %s: supported values: %s\"ClusterRole\"",
                       rule_format_value(ctx, yyjson_mut_obj_get(ref, "kind")),
                       is_namespaced ? "\"Role\", " : "");
        }
        check_name(ctx, ref, format_path_segment, &ref_path);
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(val, "subjects"), i, n, subject)
    {
        const struct tt_field_path path = {.parent = &all, .index = i};
        check_subject(ctx, subject, is_namespaced, &path);
    }
}

static void validate_role_binding(struct rule_check *ctx, yyjson_mut_val *val,
                                  const struct tt_field_path *path)
{
    (void)path; /* always the root */
    check_binding(ctx, val, true);
}

static void validate_cluster_role_binding(struct rule_check *ctx, yyjson_mut_val *val,
                                          const struct tt_field_path *path)
{
    (void)path; /* always the root */
    check_binding(ctx, val, false);
}

/* Rejects a change of roleRef, because permission to change the subjects was checked against that
 * role. */
static void validate_binding_update(struct rule_check *ctx, yyjson_mut_val *val,
                                    yyjson_mut_val *old)
{
    yyjson_mut_val *ref = yyjson_mut_obj_get(val, "roleRef");
    if (!tt_json_equal(ref, yyjson_mut_obj_get(old, "roleRef"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, NULL, "roleRef",
                   "Invalid value: %s: cannot change roleRef", rule_format_value(ctx, ref));
    }
}

const struct tt_rule kinds_validate_rbac[] = {
    {"role", NULL, validate_role, NULL},
    {"clusterRole", NULL, validate_cluster_role, NULL},
    {"roleBinding", default_binding, validate_role_binding, validate_binding_update},
    {"clusterRoleBinding", default_binding, validate_cluster_role_binding, validate_binding_update},
    {.name = NULL},
};
