/* The hooks of the infra kinds; see model/kinds/area.h. */
#include "model/kinds/infra/hooks.h"

#include "model/kinds/infra/node_pool.h"
#include "model/kinds/infra/power.h"

/* Rejects deleting a state that is locked or may still manage resources, because those resources
 * would be orphaned. */
static int check_terraform_state(const struct tt_object *state, struct tt_err *err)
{
    struct tt_str name = tt_object_name(state);
    struct tt_str holder = tt_json_mut_get_str(state->root, "status.lock.who");
    int64_t count = tt_json_mut_get_i64(state->root, "status.resources", 0);
    if (tt_json_mut_get_str(state->root, "status.lock.id").len > 0) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "terraformstates \"%.*s\" is locked by %.*s: wait, or release the lock "
                       "(tuttictl terraform unlock)",
                       TT_STR_ARG(name), TT_STR_ARG(holder));
    }
    if (count < 0) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "terraformstates \"%.*s\" is encrypted and may still manage resources: "
                       "first have OpenTofu write an empty, unencrypted state",
                       TT_STR_ARG(name));
    }
    return count == 0
               ? TT_OK
               : TT_FAIL(
                     err, TT_ECONFLICT,
                     "terraformstates \"%.*s\" still manages %lld resources: first destroy them "
                     "(terraform destroy) or remove them from the state (terraform state rm)",
                     TT_STR_ARG(name), (long long)count);
}

/* Keeps the size of a pool whose update omits spec.replicas. When autoscaling ends, an unchanged 1
 * counts as omitted, because a patch carries the stored default forward (ADR 0609). */
static bool default_pool_replicas(struct tt_object *pool, const struct tt_object *old)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(pool->root, "spec");
    int64_t replicas = tt_json_mut_get_i64(old->root, "spec.replicas", 1);
    bool ends_autoscaling = tt_json_mut_get(old->root, "spec.nodeAutoscaling") != NULL &&
                            !yyjson_mut_is_obj(yyjson_mut_obj_get(spec, "nodeAutoscaling"));
    yyjson_mut_val *value = yyjson_mut_obj_get(spec, "replicas");
    bool is_omitted =
        value == NULL || yyjson_mut_is_null(value) ||
        (ends_autoscaling && replicas == 1 && tt_json_mut_get_i64(spec, "replicas", 0) == 1);
    if (!is_omitted || !yyjson_mut_is_obj(spec)) {
        return true;
    }
    if (ends_autoscaling) {
        yyjson_doc *stored = yyjson_mut_val_imut_copy(old->root, &pool->doc->alc);
        if (stored == NULL) {
            return false;
        }
        replicas = tt_pool_size(yyjson_doc_get_root(stored));
    }
    return tt_json_put_i64(pool->doc, spec, TT_STR("replicas"), replicas);
}

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("infra.tutti.dev", "Quarantine", "quarantines"), .readiness.has_no_condition = true},
    {TT_KIND("infra.tutti.dev", "Server", "servers"), .readiness.is_ready = infra_server_is_ready},
    {TT_KIND("infra.tutti.dev", "ServerPool", "serverpools"),
     .strategy = {.containment = TT_CONTAINMENT_SMALL_EDIT,
                  .default_update = default_pool_replicas},
     .readiness.is_ready = infra_pool_is_ready},
    {TT_KIND("infra.tutti.dev", "Stack", "stacks"),
     .strategy = {.containment = TT_CONTAINMENT_SMALL_EDIT, .is_encrypted = true}},
    {TT_KIND("infra.tutti.dev", "StackRevision", "stackrevisions"), .strategy.is_encrypted = true,
     .readiness.has_no_condition = true},
    /* A lock must fail at a limit, because Terraform could not save its changes. */
    {TT_KIND("infra.tutti.dev", "TerraformState", "terraformstates"),
     .strategy = {.containment = TT_CONTAINMENT_SHRINK_EDIT, .check_delete = check_terraform_state},
     .readiness.has_no_condition = true},
    {TT_KIND("infra.tutti.dev", "TerraformStateRevision", "terraformstaterevisions"),
     .strategy.is_encrypted = true, .readiness.has_no_condition = true},
};

static const struct tt_rule *const validators[] = {kinds_validate_cloud, kinds_validate_dns, NULL};

const struct tt_area kinds_area_infra = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
};
