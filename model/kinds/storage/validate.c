/* Validation of PersistentVolumes and their claims. Source: Kubernetes 1.32, plus tutti's
 * restriction that a volume is on either one node or any node. */
#include "model/kinds/storage/hooks.h"
#include "model/kinds/storage/volume.h"
#include "model/schema/validation.h"

enum { MODES_MAX = 16 }; /* Kubernetes accepts duplicates */

static void require_modes(struct rule_check *ctx, yyjson_mut_val *spec,
                          const struct tt_field_path *path)
{
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(spec, "accessModes")) == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "accessModes",
                   "Required value: at least 1 access mode is required");
    }
}

static void validate_claim_spec(struct rule_check *ctx, yyjson_mut_val *val,
                                const struct tt_field_path *path)
{
    struct tt_str size = tt_json_mut_get_str(val, "resources.requests.storage");
    require_modes(ctx, val, path);
    /* The list is copied into a PersistentVolume, outside the namespace's share of the store. */
    size_t modes = yyjson_mut_arr_size(yyjson_mut_obj_get(val, "accessModes"));
    if (modes > MODES_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "accessModes",
                   "Invalid value: %zu items: must have at most %d items", modes, MODES_MAX);
    }
    if (size.len == 0 || size.ptr[0] == '-' || tt_str_eq_c(size, "0")) {
        rule_cause(ctx, size.len == 0 ? TT_ISSUE_REQUIRED : TT_ISSUE_INVALID, path,
                   "resources[storage]", "%s",
                   size.len == 0 ? "Required value" : "Invalid value: must be greater than zero");
    }
}

/* Requires a spec. Without a default StorageClass, nothing else creates one. */
static void validate_claim(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    if (!yyjson_mut_is_obj(yyjson_mut_obj_get(val, "spec"))) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "spec", "Required value");
    }
}

static struct tt_str annotated_class(yyjson_mut_val *claim)
{
    return tt_json_mut_str_of(
        yyjson_mut_obj_get(tt_json_mut_get(claim, "metadata.annotations"), TT_BETA_STORAGE_CLASS));
}

/* Rejects a change of the class annotation, which would release the quota of a provisioned volume.
 * An annotation that only repeats spec.storageClassName may be removed. */
static void keep_annotated_class(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old)
{
    const struct tt_field_path metadata = {.name = TT_STR("metadata")};
    struct tt_str was = annotated_class(old), now = annotated_class(val);
    bool is_redundant = tt_str_eq(was, tt_json_mut_get_str(old, "spec.storageClassName"));
    if (!tt_str_eq(was, now) && !(is_redundant && now.len == 0)) {
        rule_cause(ctx, TT_ISSUE_INVALID, &metadata, "annotations." TT_BETA_STORAGE_CLASS,
                   "Invalid value: \"%.*s\": field is immutable",
                   TT_STR_ARG(tt_str_head(now, 128)));
    }
}

/* Rejects a change of spec.storageClassName, unless the claim is unbound and has no class yet. */
static void keep_class(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old)
{
    const struct tt_field_path spec = {.name = TT_STR("spec")};
    yyjson_mut_val *was = tt_json_mut_get(old, "spec.storageClassName");
    yyjson_mut_val *now = tt_json_mut_get(val, "spec.storageClassName");
    bool is_unset = was == NULL && annotated_class(old).len == 0 &&
                    tt_json_mut_get_str(old, "spec.volumeName").len == 0;
    if (!is_unset && !tt_json_equal(was, now)) {
        rule_cause(ctx, TT_ISSUE_INVALID, &spec, "storageClassName",
                   "Invalid value: %s: field is immutable",
                   now != NULL ? rule_format_value(ctx, now) : "null");
    }
}

/* Rejects a change of the class, and of spec.volumeName once it is set. */
static void validate_claim_update(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old)
{
    struct tt_str was = tt_json_mut_get_str(old, "spec.volumeName");
    const struct tt_field_path spec = {.name = TT_STR("spec")};
    if (was.len > 0 && !tt_str_eq(was, tt_json_mut_get_str(val, "spec.volumeName"))) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, &spec, "volumeName",
                   "Forbidden: the claim is already bound to volume %.*s", TT_STR_ARG(was));
    }
    keep_class(ctx, val, old);
    keep_annotated_class(ctx, val, old);
}

static void check_path(struct rule_check *ctx, struct tt_str given, const char *source,
                       const struct tt_field_path *path)
{
    struct tt_str rest = given, part;
    bool is_valid = tt_str_starts(given, TT_STR("/"));
    while (is_valid && tt_str_cut(&rest, '/', &part)) {
        is_valid = !tt_str_eq_c(part, "..");
    }
    if (given.len > 0 && !is_valid) {
        const struct tt_field_path here = {.parent = path, .name = tt_str_c(source)};
        rule_cause(ctx, TT_ISSUE_INVALID, &here, "path",
                   "Invalid value: \"%.*s\": must be an absolute path without '..'",
                   TT_STR_ARG(tt_str_head(given, 128)));
    }
}

static void check_location(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    yyjson_alc alc;
    tt_json_alc(ctx->arena, &alc);
    yyjson_val *spec = yyjson_doc_get_root(yyjson_mut_val_imut_copy(val, &alc));
    bool is_local = yyjson_obj_get(spec, "local") != NULL;
    bool has_affinity = yyjson_obj_get(spec, "nodeAffinity") != NULL;
    if (!tt_volume_is_provisioned(spec, tt_json_mut_get_str(ctx->root, "metadata.name"))) {
        check_path(ctx, tt_json_get_str(spec, "local.path"), "local", path);
    }
    check_path(ctx, tt_json_get_str(spec, "hostPath.path"), "hostPath", path);
    if (is_local && !has_affinity) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "nodeAffinity",
                   "Required value: Local volume requires node affinity");
    } else if ((is_local || yyjson_obj_get(spec, "hostPath") != NULL) && has_affinity &&
               tt_volume_node(spec).len == 0) {
        rule_cause(ctx, TT_ISSUE_NOT_SUPPORTED, path, "nodeAffinity",
                   "Unsupported value: must select exactly one node: one term with one expression, "
                   "kubernetes.io/hostname In [NODE]");
    }
}

static void validate_volume_spec(struct rule_check *ctx, yyjson_mut_val *val,
                                 const struct tt_field_path *path)
{
    static const char *const sources[] = {"hostPath", "nfs", "local", "csi"};
    size_t count = 0;
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        count += yyjson_mut_obj_get(val, sources[i]) != NULL;
    }
    if (count != 1) {
        rule_cause(ctx, count == 0 ? TT_ISSUE_REQUIRED : TT_ISSUE_FORBIDDEN, path, "", "%s",
                   count == 0 ? "Required value: must specify a volume type"
                              : "Forbidden: may not specify more than 1 volume type");
    }
    if (tt_json_mut_get_str(val, "capacity.storage").len == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "capacity", "Required value");
    }
    require_modes(ctx, val, path);
    check_location(ctx, val, path);
}

const struct tt_rule kinds_validate_storage[] = {
    {"claimSpec", NULL, validate_claim_spec, NULL},
    {"claim", NULL, validate_claim, validate_claim_update},
    {"volumeSpec", NULL, validate_volume_spec, NULL},
    {.name = NULL},
};
