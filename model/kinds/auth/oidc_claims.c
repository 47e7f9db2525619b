/* Validates OIDCIssuers and evaluates their expressions, whose only variable is `claims`.
 *
 * Failure: an expression that fails, for example on a missing claim, rejects the token. */
#include "model/kinds/auth/oidc_claims.h"

#include "base/egress.h"
#include "lib/cel/cel.h"
#include "model/kinds/auth/hooks.h"

enum { COST_MAX = 100000 };

static int compile(struct tt_arena *arena, struct tt_str text, struct tt_cel **ret_cel,
                   struct tt_err *err)
{
    const struct tt_str variable = TT_STR("claims");
    const struct tt_cel_names names = {.items = &variable, .count = 1};
    return tt_cel_compile(arena, text, &names, ret_cel, err);
}

/* Returns the value of an expression as JSON, or NULL with `err` set. */
static yyjson_mut_val *evaluate(struct tt_arena *arena, struct tt_str text, yyjson_mut_val *claims,
                                struct tt_err *err)
{
    uint64_t budget = COST_MAX;
    const struct tt_cel_value variable = tt_cel_json(claims);
    const struct tt_cel_run run = {.arena = arena, .values = &variable, .budget = &budget};
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *json = NULL;
    struct tt_cel *cel = NULL;
    struct tt_cel_value value;
    if (doc == NULL || compile(arena, text, &cel, err) != TT_OK ||
        tt_cel_eval(cel, &run, &value, err) != TT_OK ||
        tt_cel_to_json(&run, &value, doc, &json, err) != TT_OK) {
        return NULL;
    }
    return json;
}

static int check_rules(struct tt_arena *arena, yyjson_mut_val *issuer, yyjson_mut_val *claims,
                       struct tt_err *err)
{
    yyjson_mut_val *rules = tt_json_mut_get(issuer, "spec.claimValidationRules"), *rule;
    size_t index, count;
    yyjson_mut_arr_foreach(rules, index, count, rule)
    {
        struct tt_str message = tt_json_mut_get_text(rule, "message");
        if (!yyjson_mut_is_true(
                evaluate(arena, tt_json_mut_get_text(rule, "expression"), claims, NULL))) {
            return TT_FAIL(err, TT_EUNAUTHORIZED, "the token fails claimValidationRules[%zu]%s%.*s",
                           index, message.len > 0 ? ": " : "", TT_STR_ARG(message));
        }
    }
    return TT_OK;
}

/* Returns "ISSUER:NAME", or an empty string unless `name` is a non-empty string. */
static struct tt_str qualify(struct tt_arena *arena, yyjson_mut_val *issuer, yyjson_mut_val *name)
{
    struct tt_str prefix = tt_json_mut_get_text(issuer, "metadata.name");
    struct tt_str text = tt_json_mut_str_of(name);
    return text.len == 0 ? TT_STR_NONE
                         : tt_str_c(tt_arena_printf(arena, "%.*s:%.*s", TT_STR_ARG(prefix),
                                                    TT_STR_ARG(text)));
}

static int mapping_failed(const char *field, const struct tt_err *cause, struct tt_err *err)
{
    return TT_FAIL(err, TT_EUNAUTHORIZED, "spec.%s fails for the token's claims: %s", field,
                   cause->code != TT_OK ? tt_err_cause(cause)
                                        : "a name must be a non-empty string");
}

static int map_groups(struct tt_arena *arena, yyjson_mut_val *issuer, yyjson_mut_val *claims,
                      struct tt_oidc_identity *identity, struct tt_err *err)
{
    struct tt_str text = tt_json_mut_get_text(issuer, "spec.groups");
    if (text.len == 0) {
        return TT_OK;
    }
    struct tt_err cause;
    tt_err_init(&cause);
    yyjson_mut_val *value = evaluate(arena, text, claims, &cause);
    bool is_list = yyjson_mut_is_arr(value);
    size_t count = is_list ? yyjson_mut_arr_size(value) : 1;
    struct tt_str *groups = tt_arena_alloc(arena, (count + 1) * sizeof *groups);
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(value);
    for (size_t i = 0; i < count; i++) {
        struct tt_str name =
            qualify(arena, issuer, is_list ? yyjson_mut_arr_iter_next(&items) : value);
        if (groups == NULL || name.len == 0) {
            return mapping_failed("groups", &cause, err);
        }
        groups[i] = name;
    }
    identity->groups = groups;
    identity->group_count = count;
    return TT_OK;
}

int tt_oidc_map_claims(struct tt_arena *arena, yyjson_mut_val *issuer, yyjson_mut_val *claims,
                       struct tt_oidc_identity *ret_identity, struct tt_err *err)
{
    int r = check_rules(arena, issuer, claims, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_err cause;
    tt_err_init(&cause);
    struct tt_str text = tt_json_mut_get_text(issuer, "spec.username");
    yyjson_mut_val *name =
        evaluate(arena, text.len > 0 ? text : TT_STR("claims.sub"), claims, &cause);
    *ret_identity = (struct tt_oidc_identity){.user = qualify(arena, issuer, name)};
    if (ret_identity->user.len == 0) {
        return mapping_failed("username", &cause, err);
    }
    /* Some providers let their users enter any address. */
    yyjson_mut_val *verified = yyjson_mut_obj_get(claims, "email_verified");
    if (tt_str_find_str(text, TT_STR("email")) >= 0 && verified != NULL &&
        !yyjson_mut_is_true(verified) && !yyjson_mut_equals_str(verified, "true")) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the provider has not verified the email address");
    }
    return map_groups(arena, issuer, claims, ret_identity, err);
}

/* ---- validation ---- */

static void check_expression(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path, const char *field)
{
    struct tt_str text = tt_json_mut_get_text(val, field);
    struct tt_cel *cel = NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (text.len > 0 && compile(ctx->arena, text, &cel, &err) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, field, "Invalid value: compilation failed: %s",
                   tt_err_cause(&err));
    }
}

static void validate_name(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    struct tt_str name = tt_json_mut_get_text(val, "metadata.name");
    if (tt_str_eq_c(name, "system") || tt_str_eq_c(name, "tutti")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "metadata.name",
                   "Forbidden: the prefixes system: and tutti: are reserved");
    }
}

static void validate_spec(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    struct tt_str url = tt_json_mut_get_text(val, "url");
    bool has_client = tt_json_mut_get_text(val, "clientID").len > 0;
    bool has_audiences = yyjson_mut_arr_size(yyjson_mut_obj_get(val, "audiences")) > 0;
    if (tt_egress_host(url).len == 0 || tt_str_find(url, '?') >= 0 || tt_str_find(url, '#') >= 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "url",
                   "Invalid value: must be a URL without credentials, query or fragment");
    }
    if (!has_client && !has_audiences) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "clientID",
                   "Required value: set clientID for people, or audiences for token exchange");
    }
    if (has_audiences &&
        yyjson_mut_arr_size(yyjson_mut_obj_get(val, "claimValidationRules")) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "claimValidationRules",
                   "Required value: a CI service issues tokens for any audience to all of its "
                   "customers, so a rule must select yours");
    }
    if (!has_client && (yyjson_mut_obj_get(val, "clientSecretName") != NULL ||
                        yyjson_mut_obj_get(val, "scopes") != NULL)) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "clientID",
                   "Required value: clientSecretName and scopes apply to a client");
    }
    check_expression(ctx, val, path, "username");
    check_expression(ctx, val, path, "groups");
}

static void validate_rule(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    check_expression(ctx, val, path, "expression");
}

const struct tt_rule kinds_validate_oidc[] = {
    {"oidcIssuerName", NULL, validate_name, NULL},
    {"oidcIssuer", NULL, validate_spec, NULL},
    {"oidcClaimRule", NULL, validate_rule, NULL},
    {.name = NULL},
};
