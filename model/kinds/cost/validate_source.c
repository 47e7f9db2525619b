/* Validation of MetricSources. */
#include "base/egress.h"
#include "model/kinds/cost/hooks.h"
#include "model/schema/validation.h"

static int has(yyjson_mut_val *val, const char *name)
{
    return yyjson_mut_obj_get(val, name) != NULL;
}

static void validate_source(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    if (has(val, "prometheus") + has(val, "http") + has(val, "pods") + has(val, "workflow") != 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: must have exactly one of prometheus, http, pods and workflow");
    }
    if (has(val, "workflow") && yyjson_mut_is_true(yyjson_mut_obj_get(val, "rate"))) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "rate", "Forbidden: a backlog is not a counter");
    }
}

static void validate_endpoint(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    if (has(val, "url") + has(val, "service") != 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: must have exactly one of url and service");
    } else if (has(val, "url") && tt_egress_host(tt_json_mut_get_str(val, "url")).len == 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "url",
                   "Invalid value: must be an http or https URL without credentials");
    } else if (has(val, "service") && has(val, "secretRef")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "secretRef", "Forbidden: requires url");
    }
    if (has(val, "valuePath") && has(val, "series")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "series",
                   "Forbidden: cannot be used with valuePath");
    }
}

static void validate_backlog(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    if (has(val, "activity") + has(val, "stateMachine") != 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: must have exactly one of activity and stateMachine");
    }
}

const struct tt_rule kinds_validate_source[] = {
    {"metricSource", NULL, validate_source, NULL},
    {"metricEndpoint", NULL, validate_endpoint, NULL},
    {"metricBacklog", NULL, validate_backlog, NULL},
    {.name = NULL},
};
