/* Validation of webhook configurations and admission policies. Source: Kubernetes 1.32. */
#include "model/kinds/extensions/expression.h"
#include "model/kinds/extensions/hooks.h"
#include "model/schema/name_set.h"
#include "model/schema/validation.h"

enum {
    SEGMENTS_MIN = 3, /* in a webhook's name */
    CONDITIONS_MAX = 64,
};

static size_t count_of(yyjson_mut_val *list, const char *word)
{
    size_t i, n, count = 0;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        count += tt_str_eq_c(tt_json_mut_str_of(item), word);
    }
    return count;
}

/* ---- clientConfig ---- */

static void check_url(struct rule_check *ctx, struct tt_str url, const struct tt_field_path *path)
{
    struct tt_str rest = tt_str_skip(url, sizeof "https://" - 1);
    const char *problem = NULL;
    if (!tt_str_starts(url, TT_STR("https://")) || rest.len == 0 || rest.ptr[0] == '/') {
        problem = "must be https://HOST:PORT/PATH";
    } else if (tt_str_find(rest, '@') >= 0) {
        problem = "user information is not permitted in the URL";
    } else if (tt_str_find(rest, '?') >= 0 || tt_str_find(rest, '#') >= 0) {
        problem = "query parameters and fragments are not permitted in the URL";
    }
    if (problem != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "url", "Invalid value: \"%.*s\": %s",
                   TT_STR_ARG(tt_str_head(url, 128)), problem);
    }
}

void rule_check_client(struct rule_check *ctx, yyjson_mut_val *client,
                       const struct tt_field_path *parent)
{
    const struct tt_field_path path = {.parent = parent, .name = TT_STR("clientConfig")};
    const struct tt_field_path service = {.parent = &path, .name = TT_STR("service")};
    struct tt_str url = tt_json_mut_get_str(client, "url");
    struct tt_str at = tt_json_mut_get_str(client, "service.path");
    bool has_service = yyjson_mut_is_obj(yyjson_mut_obj_get(client, "service"));
    if ((url.len > 0) == has_service) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, parent, "clientConfig",
                   "Required value: exactly one of url or service is required");
    } else if (url.len > 0) {
        check_url(ctx, url, &path);
    } else if (at.len > 0 && at.ptr[0] != '/') {
        rule_cause(ctx, TT_ISSUE_INVALID, &service, "path",
                   "Invalid value: \"%.*s\": must start with a '/'",
                   TT_STR_ARG(tt_str_head(at, 128)));
    }
}

/* ---- expressions ---- */

/* Compiles the CEL expression in a member. An expected type of TT_CEL_FAILED accepts any type. */
static void check_expression(struct rule_check *ctx, yyjson_mut_val *val, const char *member,
                             enum tt_expression_variable scope, enum tt_cel_type expected,
                             const struct tt_field_path *path)
{
    struct tt_str text = tt_json_mut_get_str(val, member);
    struct tt_cel *cel;
    struct tt_err why;
    tt_err_init(&why);
    if (text.len > 0 &&
        tt_expression_compile(ctx->arena, text, scope, expected, &cel, &why) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, member, "Invalid value: \"%.*s\": %s",
                   TT_STR_ARG(tt_str_head(text, 128)), tt_err_cause(&why));
    }
}

static void validate_match_condition(struct rule_check *ctx, yyjson_mut_val *val,
                                     const struct tt_field_path *path)
{
    bool is_webhook = yyjson_mut_obj_get(ctx->root, "webhooks") != NULL;
    check_expression(ctx, val, "expression",
                     is_webhook ? TT_EXPRESSION_OF_WEBHOOK : TT_EXPRESSION_OF_POLICY, TT_CEL_BOOL,
                     path);
}

static void check_conditions(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(val, "matchConditions")) > CONDITIONS_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "matchConditions",
                   "Too many: must have at most %d items", CONDITIONS_MAX);
    }
}

/* ---- policies ---- */

static void validate_policy_validation(struct rule_check *ctx, yyjson_mut_val *val,
                                       const struct tt_field_path *path)
{
    check_expression(ctx, val, "expression", TT_EXPRESSION_ALL, TT_CEL_BOOL, path);
    check_expression(ctx, val, "messageExpression", TT_EXPRESSION_ALL, TT_CEL_STRING, path);
}

static void validate_variable(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    check_expression(ctx, val, "expression", TT_EXPRESSION_ALL, TT_CEL_FAILED, path);
}

static void validate_policy(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    const struct tt_field_path spec = {.parent = path, .name = TT_STR("spec")};
    const struct tt_field_path match = {.parent = &spec, .name = TT_STR("matchConstraints")};
    yyjson_mut_val *spec_val = yyjson_mut_obj_get(val, "spec");
    yyjson_mut_val *constraints = yyjson_mut_obj_get(spec_val, "matchConstraints");
    if (constraints != NULL &&
        yyjson_mut_arr_size(yyjson_mut_obj_get(constraints, "resourceRules")) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &match, "resourceRules", "Required value");
    }
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(spec_val, "validations")) +
            yyjson_mut_arr_size(yyjson_mut_obj_get(spec_val, "auditAnnotations")) ==
        0) {
        rule_cause(
            ctx, TT_ISSUE_REQUIRED, &spec, "validations",
            "Required value: validations or auditAnnotations must contain at least one item");
    }
    check_conditions(ctx, spec_val, &spec);
}

static void validate_mutation(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    static const char *const members[] = {"applyConfiguration", "jsonPatch"};
    struct tt_str type = tt_json_mut_get_str(val, "patchType");
    size_t chosen = tt_str_eq_c(type, "JSONPatch");
    const struct tt_field_path inner = {.parent = path, .name = tt_str_c(members[chosen])};
    yyjson_mut_val *patch = yyjson_mut_obj_get(val, members[chosen]);
    if (type.len == 0) {
        return;
    }
    if (patch == NULL) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, members[chosen],
                   "Required value: must be specified when patchType is %.*s", TT_STR_ARG(type));
    }
    if (yyjson_mut_obj_get(val, members[!chosen]) != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, members[!chosen],
                   "Invalid value: must not be specified when patchType is %.*s", TT_STR_ARG(type));
    }
    check_expression(ctx, patch, "expression", TT_EXPRESSION_ALL, TT_CEL_FAILED, &inner);
}

static void validate_mutating_policy(struct rule_check *ctx, yyjson_mut_val *val,
                                     const struct tt_field_path *path)
{
    const struct tt_field_path spec = {.parent = path, .name = TT_STR("spec")};
    const struct tt_field_path match = {.parent = &spec, .name = TT_STR("matchConstraints")};
    yyjson_mut_val *spec_val = yyjson_mut_obj_get(val, "spec"), *rule;
    yyjson_mut_val *rules = tt_json_mut_get(spec_val, "matchConstraints.resourceRules");
    size_t i, n;
    if (yyjson_mut_obj_get(spec_val, "matchConstraints") != NULL &&
        yyjson_mut_arr_size(rules) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &match, "resourceRules", "Required value");
    }
    yyjson_mut_arr_foreach(rules, i, n, rule)
    {
        if (count_of(yyjson_mut_obj_get(rule, "operations"), "DELETE") > 0) {
            rule_cause(ctx, TT_ISSUE_INVALID, &match, "resourceRules",
                       "Unsupported value: \"DELETE\": a deletion cannot be mutated");
        }
    }
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(spec_val, "mutations")) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &spec, "mutations",
                   "Required value: mutations must contain at least one item");
    }
    check_conditions(ctx, spec_val, &spec);
}

static void validate_binding(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    const struct tt_field_path spec = {.parent = path, .name = TT_STR("spec")};
    const struct tt_field_path params = {.parent = &spec, .name = TT_STR("paramRef")};
    yyjson_mut_val *spec_val = yyjson_mut_obj_get(val, "spec");
    yyjson_mut_val *actions = yyjson_mut_obj_get(spec_val, "validationActions");
    yyjson_mut_val *param_ref = yyjson_mut_obj_get(spec_val, "paramRef");
    if (count_of(actions, "Deny") > 0 && count_of(actions, "Warn") > 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, &spec, "validationActions",
                   "Invalid value: must not contain both Deny and Warn (repeating the same "
                   "validation failure information in the API response and headers serves no "
                   "purpose)");
    }
    if (yyjson_mut_obj_get(param_ref, "selector") != NULL) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, &params, "selector",
                   "Forbidden: selectors are not supported; specify one parameter object by name");
    } else if (param_ref != NULL && tt_json_mut_get_str(param_ref, "name").len == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &params, "name", "Required value");
    }
}

/* ---- webhooks ---- */

static void check_name(struct rule_check *ctx, struct tt_str name, const struct tt_field_path *path)
{
    struct tt_str rest = name, segment;
    size_t count = 0;
    while (rest.len > 0 && tt_str_cut(&rest, '.', &segment) && segment.len > 0) {
        count++;
    }
    if (name.len > 0 && (rest.len > 0 || count < SEGMENTS_MIN)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "name",
                   "Invalid value: \"%.*s\": should be a domain with at least three segments "
                   "separated by dots",
                   TT_STR_ARG(tt_str_head(name, 128)));
    }
}

/* Rejects duplicate webhook names. */
static void validate_configuration(struct rule_check *ctx, yyjson_mut_val *val,
                                   const struct tt_field_path *path)
{
    const struct tt_field_path list = {.parent = path, .name = TT_STR("webhooks")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *webhooks = yyjson_mut_obj_get(val, "webhooks"), *webhook;
    struct name_set names;
    size_t n;
    name_set_init(&names, ctx->arena, yyjson_mut_arr_size(webhooks));
    yyjson_mut_arr_foreach(webhooks, here.index, n, webhook)
    {
        struct tt_str name = tt_json_mut_get_str(webhook, "name");
        if (name.len > 0 && !name_set_add(&names, name)) {
            rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "name", "Duplicate value: \"%.*s\"",
                       TT_STR_ARG(tt_str_head(name, 128)));
        }
    }
}

static void validate_webhook(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    struct tt_str name = tt_json_mut_get_str(val, "name");
    yyjson_mut_val *versions = yyjson_mut_obj_get(val, "admissionReviewVersions");
    check_name(ctx, name, path);
    rule_check_client(ctx, yyjson_mut_obj_get(val, "clientConfig"), path);
    if (versions != NULL && count_of(versions, "v1") + count_of(versions, "v1beta1") == 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "admissionReviewVersions",
                   "Invalid value: must include at least one of v1, v1beta1");
    }
    check_conditions(ctx, val, path);
}

/* ---- webhook rules ---- */

static void check_wildcard(struct rule_check *ctx, yyjson_mut_val *rule, const char *member,
                           const char *wildcard, const struct tt_field_path *path)
{
    yyjson_mut_val *list = yyjson_mut_obj_get(rule, member);
    bool is_name = strcmp(member, "apiVersions") == 0 || strcmp(member, "resources") == 0;
    if (yyjson_mut_arr_size(list) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, member, "Required value");
    } else if (is_name && count_of(list, "") > 0) { /* it would match no request */
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, member, "Required value: an item is empty");
    } else if (count_of(list, wildcard) > 0 && yyjson_mut_arr_size(list) > 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, member,
                   "Invalid value: if '%s' is present, must not specify others", wildcard);
    }
}

static void validate_webhook_rule(struct rule_check *ctx, yyjson_mut_val *val,
                                  const struct tt_field_path *path)
{
    check_wildcard(ctx, val, "operations", "*", path);
    check_wildcard(ctx, val, "apiGroups", "*", path);
    check_wildcard(ctx, val, "apiVersions", "*", path);
    check_wildcard(ctx, val, "resources", "*/*", path);
}

const struct tt_rule kinds_validate_webhook[] = {
    {"webhookConfiguration", NULL, validate_configuration, NULL},
    {"webhook", NULL, validate_webhook, NULL},
    {"webhookRule", NULL, validate_webhook_rule, NULL},
    {"matchCondition", NULL, validate_match_condition, NULL},
    {"policy", NULL, validate_policy, NULL},
    {"mutatingPolicy", NULL, validate_mutating_policy, NULL},
    {"policyMutation", NULL, validate_mutation, NULL},
    {"policyValidation", NULL, validate_policy_validation, NULL},
    {"policyVariable", NULL, validate_variable, NULL},
    {"policyBinding", NULL, validate_binding, NULL},
    {.name = NULL},
};
