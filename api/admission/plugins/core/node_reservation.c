/* Keeps a tenant from taking the resources that preemption frees on a node. A pod with
 * spec.nodeName and a resize both bypass the scheduler, which respects nominations (ADR 0583).
 * Also sets TT_ALLOCATION_GATE_ANNOTATION on both, which clients cannot set or remove. */
#include "model/kinds/workloads/node_reservation.h"

#include "api/admission/capacity.h"
#include "api/admission/plugin.h"
#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/quota_usage.h"

static int set_gate(struct tt_object *pod, bool is_gated, struct tt_err *err)
{
    return tt_object_annotate(pod, TT_STR(TT_ALLOCATION_GATE_ANNOTATION),
                              tt_str_c(is_gated ? "true" : ""), err);
}

/* Rejects a tenant's pod on a node that is reserved for a higher priority. Compares the record, so
 * that the scheduler observes every admitted pod before it observes the reservation. */
static int check_reservation(struct tt_admission *admission, struct tt_object *pod,
                             struct tt_err *err)
{
    enum { NODE_NAME_SIZE_MAX = 253 };
    struct tt_str node = tt_json_mut_get_str(pod->root, "spec.nodeName");
    if (node.len == 0 || node.len > NODE_NAME_SIZE_MAX ||
        !tt_capacity_has_tenants(admission->version, tt_object_namespace(pod))) {
        return TT_OK;
    }
    const char *key =
        tt_arena_printf(admission->arena, "t/" TT_RESERVATION_TABLE "/%.*s", TT_STR_ARG(node));
    if (key == NULL) {
        return TT_TOO_LARGE(err, "the pod");
    }
    const struct tt_item *row = tt_version_get(admission->version, tt_str_c(key));
    if (row != NULL && tt_json_mut_get_i64(pod->root, "spec.priority", 0) <
                           tt_reservation_priority(row->value.bytes)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: node \"%.*s\" is reserved for a pod of higher priority; "
                       "retry after that pod has started",
                       admission_title(pod, admission->arena), TT_STR_ARG(node));
    }
    int r =
        tt_admission_compare(admission, tt_str_c(key), row != NULL ? row->mod_revision : 0, err);
    return r != TT_OK ? r : set_gate(pod, true, err);
}

static int check_create(struct tt_admission *admission, struct tt_object *pod, struct tt_err *err)
{
    int r = set_gate(pod, false, err);
    return r != TT_OK ? r : check_reservation(admission, pod, err);
}

static int check_resize(struct tt_admission *admission, struct tt_object *pod,
                        const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *annotations = tt_json_mut_get(old->root, "metadata.annotations");
    int r =
        set_gate(pod, yyjson_mut_obj_get(annotations, TT_ALLOCATION_GATE_ANNOTATION) != NULL, err);
    if (r != TT_OK || !tt_pod_is_resized(pod->root, old->root)) {
        return r;
    }
    yyjson_val *spec = admission_freeze(admission, yyjson_mut_obj_get(pod->root, "spec"));
    yyjson_val *old_spec = admission_freeze(admission, yyjson_mut_obj_get(old->root, "spec"));
    bool may_grow = spec == NULL;
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        struct tt_str name = tt_str_c(tt_resource_name(i));
        struct tt_quantity now, before;
        (void)tt_pod_amount(spec, "requests", name, &now); /* zero if unspecified */
        (void)tt_pod_amount(old_spec, "requests", name, &before);
        may_grow |= tt_quantity_cmp(&now, &before) > 0;
    }
    return may_grow ? check_reservation(admission, pod, err) : TT_OK;
}

const struct tt_admission_plugin admission_node_reservation_plugin = {
    .name = "NodeReservation",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = check_create,
    .on_update = check_resize,
};
