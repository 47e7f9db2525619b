/* Validation of Servers and LoadBalancers, which have more than one kind of provider. */
#include "model/schema/validation.h"

#include "model/kinds/infra/hooks.h"

static bool has(yyjson_mut_val *val, const char *name)
{
    yyjson_mut_val *member = yyjson_mut_obj_get(val, name);
    return yyjson_mut_is_obj(member) || tt_json_mut_str_of(member).len > 0;
}

/* Requires exactly one of provider and aws, and rejects settings that aws would ignore. */
static void validate_server(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    bool is_aws = has(val, "aws");
    if (!is_aws && !has(val, "provider")) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "provider",
                   "Required value: must specify either provider or aws");
    } else if (is_aws && has(val, "provider")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "provider",
                   "Forbidden: may not be set together with aws");
    }
    if (is_aws && yyjson_mut_obj_size(yyjson_mut_obj_get(val, "settings")) > 0) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "settings",
                   "Forbidden: applies only to external providers; use the fields of aws");
    }
}

static void validate_load_balancer(struct rule_check *ctx, yyjson_mut_val *val,
                                   const struct tt_field_path *path)
{
    bool is_aws = has(val, "aws");
    static const char *const fields[] = {"server", "backend"};
    for (size_t i = 0; i < 2; i++) {
        if (is_aws && has(val, fields[i])) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, fields[i],
                       "Forbidden: applies only to HAProxy; may not be set together with aws");
        } else if (!is_aws && !has(val, fields[i])) {
            rule_cause(ctx, TT_ISSUE_REQUIRED, path, fields[i], "Required value");
        }
    }
}

static void validate_health_check(struct rule_check *ctx, yyjson_mut_val *val,
                                  const struct tt_field_path *path)
{
    struct tt_str http_path = tt_json_mut_get_str(val, "path");
    bool has_port = tt_json_mut_get_i64(val, "port", 0) > 0;
    if (!has_port && (http_path.len > 0 || !yyjson_mut_is_true(yyjson_mut_obj_get(val, "agent")))) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "port",
                   "Required value: the port to probe, unless only the agent is checked");
    }
    if (http_path.len > 0 && !tt_str_starts(http_path, TT_STR("/"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "path", "Invalid value: must begin with '/'");
    }
}

const struct tt_rule kinds_validate_cloud[] = {
    {"healthCheck", NULL, validate_health_check, NULL},
    {"server", NULL, validate_server, NULL},
    {"loadBalancer", NULL, validate_load_balancer, NULL},
    {.name = NULL},
};
