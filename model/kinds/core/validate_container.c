/* Defaulting and validation of containers: image, ports, mounts, environment, probes, hooks and
 * security context. See also validate_resources.c and validate_volume.c.
 * The field path shows which list a container is in (containers, initContainers). Each list is
 * traversed once. Source of the checks and their wording: Kubernetes 1.32. */
#include "model/kinds/core/hooks.h"
#include "model/schema/format.h"
#include "model/schema/name_set.h"
#include "model/schema/validation.h"

#define WITHOUT_RESTART "Forbidden: may not be set for init containers without restartPolicy=Always"

static bool is_true(yyjson_mut_val *obj, const char *name)
{
    return yyjson_mut_is_true(yyjson_mut_obj_get(obj, name));
}

/* Defaults imagePullPolicy: Always for :latest and for images without a tag or digest, else
 * IfNotPresent. */
static bool default_container(struct rule_default *ctx, yyjson_mut_val *val)
{
    struct tt_str image = tt_json_mut_get_str(val, "image"), last = image;
    ptrdiff_t slash;
    while ((slash = tt_str_find(last, '/')) >= 0) {
        last = tt_str_skip(last, (size_t)slash + 1);
    }
    ptrdiff_t tag = tt_str_find(last, ':');
    bool latest = tt_str_find(last, '@') < 0 &&
                  (tag < 0 || tt_str_eq(tt_str_skip(last, (size_t)tag + 1), TT_STR("latest")));
    return yyjson_mut_obj_get(val, "imagePullPolicy") != NULL ||
           tt_json_put_str(ctx->doc, val, TT_STR("imagePullPolicy"),
                           latest ? TT_STR("Always") : TT_STR("IfNotPresent"));
}

/* Rejects whitespace around a Pod's image. Templates may have it, because some tools use it as a
 * marker. */
static void check_image(struct rule_check *ctx, yyjson_mut_val *container,
                        const struct tt_field_path *path)
{
    struct tt_str image = tt_json_mut_get_str(container, "image");
    if (tt_str_trim(image).len != image.len &&
        tt_str_eq_c(tt_json_mut_get_str(ctx->root, "kind"), "Pod")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "image",
                   "Invalid value: \"%.*s\": must not have leading or trailing whitespace",
                   TT_STR_ARG(tt_str_head(image, 128)));
    }
}

static void check_ports(struct rule_check *ctx, yyjson_mut_val *container,
                        const struct tt_field_path *path)
{
    struct tt_field_path list = {.parent = path, .name = TT_STR("ports")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *ports = yyjson_mut_obj_get(container, "ports"), *port;
    struct name_set names;
    size_t n;
    if (yyjson_mut_arr_size(ports) == 0) {
        return;
    }
    name_set_init(&names, ctx->arena, yyjson_mut_arr_size(ports));
    yyjson_mut_arr_foreach(ports, here.index, n, port)
    {
        struct tt_str name = tt_json_mut_get_str(port, "name");
        if (name.len > 0 && !name_set_add(&names, name)) {
            rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "name", "Duplicate value: \"%.*s\"",
                       TT_STR_ARG(name));
        }
    }
}

static void check_mount(struct rule_check *ctx, yyjson_mut_val *container, yyjson_mut_val *mount,
                        const struct tt_field_path *path)
{
    struct tt_str propagation = tt_json_mut_get_str(mount, "mountPropagation");
    struct tt_str recursive = tt_json_mut_get_str(mount, "recursiveReadOnly");
    if (tt_json_mut_get_str(mount, "subPath").len > 0 &&
        tt_json_mut_get_str(mount, "subPathExpr").len > 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "subPathExpr",
                   "Invalid value: \"%.*s\": subPathExpr and subPath are mutually exclusive",
                   TT_STR_ARG(tt_json_mut_get_str(mount, "subPathExpr")));
    }
    if (tt_str_eq_c(propagation, "Bidirectional") &&
        !is_true(yyjson_mut_obj_get(container, "securityContext"), "privileged")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "mountPropagation",
                   "Forbidden: Bidirectional mount propagation is available only to privileged "
                   "containers");
    }
    if (recursive.len > 0 && !tt_str_eq_c(recursive, "Disabled") && !is_true(mount, "readOnly")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "recursiveReadOnly",
                   "Forbidden: may only be specified when readOnly is true");
    }
}

static void check_mounts(struct rule_check *ctx, yyjson_mut_val *container,
                         const struct tt_field_path *path)
{
    struct tt_field_path list = {.parent = path, .name = TT_STR("volumeMounts")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *mounts = yyjson_mut_obj_get(container, "volumeMounts"), *mount;
    struct name_set paths;
    size_t n;
    if (yyjson_mut_arr_size(mounts) == 0) {
        return;
    }
    name_set_init(&paths, ctx->arena, yyjson_mut_arr_size(mounts));
    yyjson_mut_arr_foreach(mounts, here.index, n, mount)
    {
        struct tt_str where = tt_json_mut_get_str(mount, "mountPath");
        if (where.len > 0 && !name_set_add(&paths, where)) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "mountPath",
                       "Invalid value: \"%.*s\": must be unique", TT_STR_ARG(where));
        }
        check_mount(ctx, container, mount, &here);
    }
}

/* Checks the fields that depend on the container's list. An ordinary init container exits before
 * the others start, so it cannot have probes or hooks. */
static void check_init_fields(struct rule_check *ctx, yyjson_mut_val *container,
                              const struct tt_field_path *path)
{
    static const char *const long_running[] = {"lifecycle", "livenessProbe", "readinessProbe",
                                               "startupProbe"};
    bool restarts = tt_json_mut_get_str(container, "restartPolicy").len > 0;
    bool is_init = path->parent != NULL && tt_str_eq_c(path->parent->name, "initContainers");
    if (!is_init && restarts) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "restartPolicy",
                   "Forbidden: may not be set for non-init containers");
    }
    for (size_t i = 0; is_init && !restarts && i < sizeof long_running / sizeof long_running[0];
         i++) {
        if (yyjson_mut_obj_get(container, long_running[i]) != NULL) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, long_running[i], WITHOUT_RESTART);
        }
    }
}

static void validate_container(struct rule_check *ctx, yyjson_mut_val *val,
                               const struct tt_field_path *path)
{
    check_image(ctx, val, path);
    check_ports(ctx, val, path);
    check_mounts(ctx, val, path);
    check_init_fields(ctx, val, path);
}

/* ---- probes and hooks ---- */

/* Requires exactly one handler, and a command if it is exec. */
static void check_handlers(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    static const char *const handlers[] = {"exec", "httpGet", "tcpSocket", "grpc", "sleep"};
    size_t count = 0;
    for (size_t i = 0; i < sizeof handlers / sizeof handlers[0]; i++) {
        count += yyjson_mut_obj_get(val, handlers[i]) != NULL;
    }
    if (count == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "", "Required value: must specify a handler type");
    } else if (count > 1) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "",
                   "Forbidden: may not specify more than 1 handler type");
    }
    yyjson_mut_val *exec = yyjson_mut_obj_get(val, "exec");
    if (exec != NULL && yyjson_mut_arr_size(yyjson_mut_obj_get(exec, "command")) == 0) {
        struct tt_field_path here = {.parent = path, .name = TT_STR("exec")};
        rule_cause(ctx, TT_ISSUE_REQUIRED, &here, "command", "Required value");
    }
}

static void validate_probe(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    int64_t successes = 1;
    bool is_readiness = tt_str_eq_c(path->name, "readinessProbe");
    check_handlers(ctx, val, path);
    if (!is_readiness &&
        tt_json_mut_to_i64(yyjson_mut_obj_get(val, "successThreshold"), &successes) &&
        successes != 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "successThreshold",
                   "Invalid value: %lld: must be 1", (long long)successes);
    }
    if (is_readiness && yyjson_mut_obj_get(val, "terminationGracePeriodSeconds") != NULL) {
        rule_cause(
            ctx, TT_ISSUE_INVALID, path, "terminationGracePeriodSeconds",
            "Invalid value: %s: must not be set for readinessProbes",
            rule_format_value(ctx, yyjson_mut_obj_get(val, "terminationGracePeriodSeconds")));
    }
}

static void validate_lifecycle(struct rule_check *ctx, yyjson_mut_val *val,
                               const struct tt_field_path *path)
{
    static const char *const hooks[] = {"postStart", "preStop"};
    for (size_t i = 0; i < 2; i++) {
        yyjson_mut_val *hook = yyjson_mut_obj_get(val, hooks[i]);
        struct tt_field_path here = {.parent = path, .name = tt_str_c(hooks[i])};
        if (hook != NULL) {
            check_handlers(ctx, hook, &here);
        }
    }
}

/* ---- environment ---- */

static void validate_env_var(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    yyjson_mut_val *from = yyjson_mut_obj_get(val, "valueFrom");
    size_t sources = yyjson_mut_obj_size(from);
    if (from == NULL) {
        return;
    }
    if (sources == 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "valueFrom",
                   "Invalid value: \"\": must specify one of: `fieldRef`, `resourceFieldRef`, "
                   "`configMapKeyRef` or `secretKeyRef`");
    } else if (tt_json_mut_get_str(val, "value").len > 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "valueFrom",
                   "Invalid value: \"\": may not be specified when `value` is not empty");
    } else if (sources > 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "valueFrom",
                   "Invalid value: \"\": may not have more than one field specified at a time");
    }
}

/* Requires a valid name in a reference to a ConfigMap or Secret. */
static void validate_reference(struct rule_check *ctx, yyjson_mut_val *val,
                               const struct tt_field_path *path)
{
    struct tt_str name = tt_json_mut_get_str(val, "name");
    const char *why = format_dns1123_subdomain(name);
    if (name.len == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "name", "Required value");
    } else if (why != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "name", "Invalid value: \"%.*s\": %s",
                   TT_STR_ARG(tt_str_head(name, 128)), why);
    }
}

static void validate_env_from(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    bool is_map = yyjson_mut_obj_get(val, "configMapRef") != NULL;
    bool is_secret = yyjson_mut_obj_get(val, "secretRef") != NULL;
    if (is_map == is_secret) {
        rule_cause(
            ctx, TT_ISSUE_INVALID, path, "",
            !is_map ? "Invalid value: \"\": must specify one of: `configMapRef` or `secretRef`"
                    : "Invalid value: \"\": may not have more than one field specified at a time");
    }
}

/* ---- security context ---- */

static void validate_security_context(struct rule_check *ctx, yyjson_mut_val *val,
                                      const struct tt_field_path *path)
{
    yyjson_mut_val *added = tt_json_mut_get(val, "capabilities.add"), *name;
    size_t i, n;
    if (!yyjson_mut_is_false(yyjson_mut_obj_get(val, "allowPrivilegeEscalation"))) {
        return;
    }
    if (is_true(val, "privileged")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: %s: cannot set `allowPrivilegeEscalation` to false and "
                   "`privileged` to true",
                   rule_format_value(ctx, val));
    }
    yyjson_mut_arr_foreach(added, i, n, name)
    {
        if (tt_str_eq_c(tt_json_mut_str_of(name), "CAP_SYS_ADMIN") ||
            tt_str_eq_c(tt_json_mut_str_of(name), "SYS_ADMIN")) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                       "Invalid value: %s: cannot set `allowPrivilegeEscalation` to false and "
                       "`capabilities.Add` CAP_SYS_ADMIN",
                       rule_format_value(ctx, val));
            return;
        }
    }
}

/* Validates a seccomp or AppArmor profile: localhostProfile is set if and only if the type is
 * Localhost. */
static void validate_profile(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    const char *what = tt_str_eq_c(path->name, "appArmorProfile") ? "AppArmor" : "seccomp";
    bool is_local = tt_str_eq_c(tt_json_mut_get_str(val, "type"), "Localhost");
    struct tt_str profile = tt_json_mut_get_str(val, "localhostProfile");
    if (is_local && tt_str_trim(profile).len == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "localhostProfile",
                   "Required value: must be set when %s type is Localhost", what);
    } else if (!is_local && yyjson_mut_obj_get(val, "localhostProfile") != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "localhostProfile",
                   "Invalid value: \"%.*s\": can only be set when %s type is Localhost",
                   TT_STR_ARG(tt_str_head(profile, 128)), what);
    }
}

const struct tt_rule kinds_validate_container[] = {
    {"container", default_container, validate_container, NULL},
    {"ephemeralContainer", default_container, NULL, NULL},
    {"probe", NULL, validate_probe, NULL},
    {"lifecycle", NULL, validate_lifecycle, NULL},
    {"envVar", NULL, validate_env_var, NULL},
    {"envFrom", NULL, validate_env_from, NULL},
    {"reference", NULL, validate_reference, NULL},
    {"securityContext", NULL, validate_security_context, NULL},
    {"profile", NULL, validate_profile, NULL},
    {.name = NULL},
};
