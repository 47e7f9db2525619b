/* Validation of APIServices. Source: Kubernetes 1.32. */
#include "model/kinds/extensions/hooks.h"
#include "model/schema/validation.h"

static void check_range(struct rule_check *ctx, yyjson_mut_val *val,
                        const struct tt_field_path *path, const char *name, int max)
{
    int64_t value = tt_json_mut_get_i64(val, name, 0);
    if (value < 1 || value > max) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, name,
                   "Invalid value: %lld: must be between 1 and %d, inclusive", (long long)value,
                   max);
    }
}

static void check_service(struct rule_check *ctx, yyjson_mut_val *service,
                          const struct tt_field_path *parent)
{
    static const char *const required[] = {"namespace", "name"};
    const struct tt_field_path path = {.parent = parent, .name = TT_STR("service")};
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++) {
        if (tt_json_mut_get_text(service, required[i]).len == 0) {
            rule_cause(ctx, TT_ISSUE_REQUIRED, &path, required[i], "Required value");
        }
    }
    check_range(ctx, service, &path, "port", UINT16_MAX);
}

static void validate_api_service(struct rule_check *ctx, yyjson_mut_val *spec,
                                 const struct tt_field_path *path)
{
    const struct tt_field_path metadata = {.name = TT_STR("metadata")};
    struct tt_str name = tt_json_mut_get_text(ctx->root, "metadata.name"), group = name, version;
    yyjson_mut_val *service = yyjson_mut_obj_get(spec, "service");
    if (!tt_str_cut(&group, '.', &version) ||
        !tt_str_eq(version, tt_json_mut_get_text(spec, "version")) ||
        !tt_str_eq(group, tt_json_mut_get_text(spec, "group"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, &metadata, "name",
                   "Invalid value: \"%.*s\": must be spec.version+\".\"+spec.group",
                   TT_STR_ARG(tt_str_head(name, 253)));
    }
    check_range(ctx, spec, path, "groupPriorityMinimum", 20000);
    check_range(ctx, spec, path, "versionPriority", 1000);
    if (yyjson_mut_is_obj(service)) {
        check_service(ctx, service, path);
    }
    if (yyjson_mut_is_true(yyjson_mut_obj_get(spec, "insecureSkipTLSVerify")) &&
        tt_json_mut_get_text(spec, "caBundle").len > 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "insecureSkipTLSVerify",
                   "Invalid value: true: may not be true if caBundle is present");
    }
}

const struct tt_rule kinds_validate_api_service[] = {
    {"apiService", NULL, validate_api_service, NULL},
    {.name = NULL},
};
