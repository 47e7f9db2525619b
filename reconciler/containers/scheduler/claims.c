/* A claim's node is in its selected-node annotation, TT_VOLUME_SELECTED_NODE. It is written in the
 * transaction that binds the first pod, so later pods with the claim go to the same node.
 * volume_controller.c provisions the volume there, and sets the annotation for existing volumes. */
#include "reconciler/containers/scheduler/claims.h"

#include "model/kinds/storage/claim_name.h"
#include "model/kinds/storage/volume.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/storage/external.h"

static struct tt_str node_of(const struct tt_view *claim)
{
    yyjson_val *annotations = tt_json_get(claim->root, "metadata.annotations");
    return tt_json_str_of(yyjson_obj_get(annotations, TT_VOLUME_SELECTED_NODE));
}

static bool is_bound(const struct tt_view *claim)
{
    return tt_str_eq_c(tt_view_str(claim, "status.phase"), "Bound");
}

/* Reports whether the claim's volume is provisioned on the node of its first pod. */
static int waits_for_consumer(struct tt_pass *pass, const struct tt_view *claim, bool *ret_waits,
                              struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR("storage.k8s.io"),
                                      .resource = TT_STR("storageclasses"),
                                      .name = tt_view_str(claim, "spec.storageClassName")};
    struct tt_view class = {.item = NULL};
    int r = ref.name.len > 0 ? tt_pass_get(pass, &ref, &class, err) : TT_OK;
    *ret_waits = class.item != NULL &&
                 (tt_str_eq_c(tt_view_str(&class, "provisioner"), TT_VOLUME_PROVISIONER) ||
                  external_waits_for_consumer(&class)) &&
                 tt_view_str(claim, "spec.volumeName").len == 0 &&
                 tt_json_get(claim->root, "spec.selector") == NULL &&
                 !tt_str_eq_c(tt_view_str(claim, "spec.volumeMode"), "Block");
    return r;
}

static int set_problem(struct tt_pass *pass, struct claims *claims, const struct tt_view *claim,
                       const char *what, struct tt_err *err)
{
    claims->problem = tt_arena_printf(pass->arena, "persistentvolumeclaim \"%.*s\" %s",
                                      TT_STR_ARG(claim->ref.name), what);
    return claims->problem != NULL
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "report a claim's state: memory limit exceeded");
}

static int check_claim(struct tt_pass *pass, struct claims *claims, const struct tt_view *claim,
                       struct tt_err *err)
{
    bool waits = false;
    if (claim->item == NULL || tt_view_is_deleting(claim)) {
        return set_problem(pass, claims, claim,
                           claim->item == NULL ? "not found" : "is being deleted", err);
    }
    for (size_t i = 0; i < pass->write_count; i++) {
        if (tt_str_eq(pass->writes[i].key, claim->item->key)) {
            return TT_FAIL(err, TT_EBUSY,
                           "another pod in this pass selects the node of its volume");
        }
    }
    struct tt_str node = node_of(claim);
    if (node.len > 0 && claims->node.len > 0 && !tt_str_eq(node, claims->node)) {
        return set_problem(pass, claims, claim,
                           "is on a different node than the pod's other volumes", err);
    }
    claims->node = node.len > 0 ? node : claims->node;
    claims->items[claims->count++] = *claim;
    if (tt_str_eq_c(tt_view_str(claim, "status.phase"), "Lost")) {
        return set_problem(pass, claims, claim, "has lost its volume", err);
    }
    if (node.len > 0 || is_bound(claim)) {
        return TT_OK;
    }
    int r = waits_for_consumer(pass, claim, &waits, err);
    return r != TT_OK || waits ? r : set_problem(pass, claims, claim, "has no volume yet", err);
}

static bool is_known(const struct claims *claims, struct tt_str name)
{
    bool known = false;
    for (size_t i = 0; i < claims->count && !known; i++) {
        known = tt_str_eq(claims->items[i].ref.name, name);
    }
    return known;
}

/* Reports whether an unrelated claim has the name of an ephemeral volume's claim. */
static bool is_foreign(const struct tt_view *pod, yyjson_val *volume, const struct tt_view *claim)
{
    return claim->item != NULL && yyjson_obj_get(volume, "ephemeral") != NULL &&
           !tt_claim_is_owned(claim->root, tt_view_uid(pod));
}

int claims_of_pod(struct tt_pass *pass, const struct tt_view *pod, struct claims *ret_claims,
                  struct tt_err *err)
{
    yyjson_val *volumes = tt_json_get(pod->root, "spec.volumes"), *volume;
    size_t i, n;
    int r = TT_OK;
    *ret_claims = (struct claims){.node = TT_STR("")};
    yyjson_arr_foreach(volumes, i, n, volume)
    {
        char name[TT_CLAIM_NAME_SIZE];
        struct tt_object_ref ref = {.resource = TT_STR("persistentvolumeclaims"),
                                    .ns = pod->ref.ns,
                                    .name = tt_claim_name(pod->ref.name, volume, name)};
        struct tt_view claim;
        if (r != TT_OK || ret_claims->problem != NULL || ref.name.len == 0 ||
            is_known(ret_claims, ref.name)) {
            continue;
        }
        if (ret_claims->items == NULL) {
            ret_claims->items = tt_arena_alloc(pass->arena, n * sizeof *ret_claims->items);
        }
        ref.name = tt_str_c(tt_arena_strndup(pass->arena, ref.name.ptr, ref.name.len));
        r = ret_claims->items != NULL && ref.name.len > 0
                ? tt_pass_get(pass, &ref, &claim, err)
                : TT_FAIL(err, TT_ETOOLARGE, "read the pod's claims: memory limit exceeded");
        if (r == TT_OK) {
            r = is_foreign(pod, volume, &claim)
                    ? set_problem(pass, ret_claims, &claim, "was not created for this pod", err)
                    : check_claim(pass, ret_claims, &claim, err);
        }
    }
    return r;
}

int claims_select_node(struct tt_pass *pass, const struct claims *claims, struct tt_str node,
                       struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < claims->count; i++) {
        const struct tt_view *claim = &claims->items[i];
        struct tt_object object;
        if (node_of(claim).len > 0 || is_bound(claim)) {
            r = tt_pass_rely(pass, claim, err); /* fails the commit if it is deleted meanwhile */
            continue;
        }
        r = tt_pass_edit(pass, claim, &object, err);
        if (r == TT_OK &&
            !put_metadata_entry(object.doc, "annotations", TT_VOLUME_SELECTED_NODE, node)) {
            r = TT_FAIL(err, TT_ETOOLARGE, "set the claim's node: memory limit exceeded");
        }
        if (r == TT_OK) {
            r = tt_pass_update(pass, claim, &object, TT_PART_MAIN, err);
        }
    }
    return r;
}
