/* Validation of Ingresses: every matching request must have a backend. Source: Kubernetes 1.32. */
#include "model/schema/validation.h"

#include "model/kinds/network/hooks.h"

static void validate_spec(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(val, "rules")) == 0 &&
        yyjson_mut_obj_get(val, "defaultBackend") == NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: []: either `defaultBackend` or `rules` must be specified");
    }
}

static void validate_path(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    struct tt_str type = tt_json_mut_get_str(val, "pathType");
    struct tt_str text = tt_json_mut_get_str(val, "path");
    bool may_be_empty = tt_str_eq_c(type, "ImplementationSpecific") && text.len == 0;
    if (!may_be_empty && !tt_str_starts(text, TT_STR("/"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "path",
                   "Invalid value: \"%.*s\": must be an absolute path",
                   TT_STR_ARG(tt_str_head(text, 128)));
    }
}

static void check_port(struct rule_check *ctx, yyjson_mut_val *service,
                       const struct tt_field_path *path)
{
    bool has_name = tt_json_mut_get_str(service, "port.name").len > 0;
    bool has_number = tt_json_mut_get_i64(service, "port.number", 0) > 0;
    if (has_name == has_number) {
        rule_cause(ctx, has_name ? TT_ISSUE_INVALID : TT_ISSUE_REQUIRED, path, "port", "%s",
                   has_name ? "Invalid value: cannot set both port name & port number"
                            : "Required value: port name or number is required");
    }
}

static void validate_backend(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    yyjson_mut_val *service = yyjson_mut_obj_get(val, "service");
    bool has_resource = yyjson_mut_obj_get(val, "resource") != NULL;
    if (has_resource == (service != NULL)) {
        rule_cause(ctx, has_resource ? TT_ISSUE_INVALID : TT_ISSUE_REQUIRED, path, "", "%s",
                   has_resource ? "Invalid value: cannot set both resource and service backends"
                                : "Required value: resource or service backend is required");
    } else if (service != NULL) {
        struct tt_field_path here = {.parent = path, .name = TT_STR("service")};
        check_port(ctx, service, &here);
    }
}

const struct tt_rule kinds_validate_ingress[] = {
    {"ingressSpec", NULL, validate_spec, NULL},
    {"ingressPath", NULL, validate_path, NULL},
    {"ingressBackend", NULL, validate_backend, NULL},
    {.name = NULL},
};
