/* Validation of ephemeral containers (`kubectl debug`), which are added to a running pod and never
 * removed. They are not part of the workload, so they cannot have ports, probes, hooks or
 * resources. */
#include "lib/json/json.h"
#include "model/kinds/core/pod_slots.h"
#include "model/schema/name_set.h"
#include "model/schema/validation.h"

static yyjson_mut_val *find(yyjson_mut_val *pod, const char *list, struct tt_str name)
{
    size_t i, n;
    yyjson_mut_val *container;
    yyjson_mut_arr_foreach(tt_json_mut_get(pod, list), i, n, container)
    {
        if (tt_str_eq(tt_json_mut_get_str(container, "name"), name)) {
            return container;
        }
    }
    return NULL;
}

static void check_fields(struct rule_check *ctx, yyjson_mut_val *container,
                         const struct tt_field_path *path)
{
    static const char *const fields[] = {"ports",         "livenessProbe", "readinessProbe",
                                         "startupProbe",  "lifecycle",     "resources",
                                         "restartPolicy", "resizePolicy"};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        yyjson_mut_val *value = yyjson_mut_obj_get(container, fields[i]);
        bool is_empty = value == NULL || yyjson_mut_is_null(value) ||
                        (unsafe_yyjson_is_ctn(value) && unsafe_yyjson_get_len(value) == 0);
        if (!is_empty) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, fields[i],
                       "Forbidden: cannot be set for an Ephemeral Container");
        }
    }
}

static struct name_set volume_names(const struct rule_check *ctx)
{
    yyjson_mut_val *volumes = tt_json_mut_get(ctx->root, "spec.volumes"), *volume;
    struct name_set names;
    size_t i, n;
    name_set_init(&names, ctx->arena, yyjson_mut_arr_size(volumes));
    yyjson_mut_arr_foreach(volumes, i, n, volume)
    {
        (void)name_set_add(&names,
                           tt_json_mut_get_str(volume, "name")); /* duplicates are invalid */
    }
    return names;
}

static void check_new(struct rule_check *ctx, yyjson_mut_val *container,
                      const struct tt_field_path *path)
{
    struct tt_str name = tt_json_mut_get_str(container, "name");
    struct tt_str target = tt_json_mut_get_str(container, "targetContainerName");
    struct tt_str image = tt_json_mut_get_str(container, "image");
    if (find(ctx->root, "spec.containers", name) != NULL ||
        find(ctx->root, "spec.initContainers", name) != NULL ||
        find(ctx->root, "spec.ephemeralContainers", name) != container) {
        rule_cause(ctx, TT_ISSUE_DUPLICATE, path, "name", "Duplicate value: \"%.*s\"",
                   TT_STR_ARG(tt_str_head(name, 128)));
    }
    if (image.len == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "image", "Required value");
    }
    if (target.len > 0 && find(ctx->root, "spec.containers", target) == NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "targetContainerName", "Not found: \"%.*s\"",
                   TT_STR_ARG(tt_str_head(target, 128)));
    }
    check_fields(ctx, container, path);
    kinds_rule(TT_STR("container"))->check(ctx, container, path);
}

/* Limits the containers, because the agent would silently ignore further containers. Returns
 * false if it is exceeded. */
static bool check_count(struct rule_check *ctx, yyjson_mut_val *old,
                        const struct tt_field_path *spec)
{
    size_t now = yyjson_mut_arr_size(tt_json_mut_get(ctx->root, "spec.ephemeralContainers"));
    size_t all = now + yyjson_mut_arr_size(tt_json_mut_get(ctx->root, "spec.containers")) +
                 yyjson_mut_arr_size(tt_json_mut_get(ctx->root, "spec.initContainers"));
    if (all > TT_POD_CONTAINERS_MAX &&
        now > yyjson_mut_arr_size(tt_json_mut_get(old, "spec.ephemeralContainers"))) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, spec, "ephemeralContainers",
                   "Forbidden: a pod may have at most %d containers in total",
                   TT_POD_CONTAINERS_MAX);
        return false;
    }
    return true;
}

void kinds_validate_ephemeral(struct tt_issues *causes, yyjson_mut_val *pod, yyjson_mut_val *old)
{
    struct rule_check ctx = {.causes = causes, .arena = causes->arena, .root = pod};
    struct tt_field_path spec = {.name = TT_STR("spec")};
    struct tt_field_path list = {.parent = &spec, .name = TT_STR("ephemeralContainers")};
    struct tt_field_path here = {.parent = &list};
    size_t n, i;
    yyjson_mut_val *container;
    if (!check_count(&ctx, old, &spec)) {
        return; /* the checks below compare containers pairwise */
    }
    const struct name_set volumes = volume_names(&ctx);
    yyjson_mut_arr_foreach(tt_json_mut_get(pod, "spec.ephemeralContainers"), here.index, n,
                           container)
    {
        struct tt_str name = tt_json_mut_get_str(container, "name");
        /* Only the first container with a name is compared with the stored one below. */
        if (find(old, "spec.ephemeralContainers", name) == NULL ||
            find(pod, "spec.ephemeralContainers", name) != container) {
            check_new(&ctx, container, &here);
            rule_check_mounts(&ctx, &volumes, container, &here);
        }
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(old, "spec.ephemeralContainers"), i, n, container)
    {
        struct tt_str name = tt_json_mut_get_str(container, "name");
        yyjson_mut_val *now = find(pod, "spec.ephemeralContainers", name);
        if (now == NULL || !tt_json_equal(now, container)) {
            rule_cause(&ctx, TT_ISSUE_FORBIDDEN, &spec, "ephemeralContainers",
                       "Forbidden: existing ephemeral containers \"%.*s\" may not be %s",
                       TT_STR_ARG(name), now == NULL ? "removed" : "changed");
        }
    }
}
