/* Keeps a tenant from taking the resources that preemption frees on a node. A pod with
 * spec.nodeName and a resize both bypass the scheduler, which respects nominations (ADR 0583).
 * Also sets TT_ALLOCATION_GATE_ANNOTATION on both, which clients cannot set or remove. */
#include "model/kinds/workloads/node_reservation.h"

#include <stdio.h>

#include "api/admission/capacity.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/site/hub_tenants.h"
#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/quota_usage.h"

static int set_gate(struct tt_object *pod, struct tt_str value, struct tt_err *err)
{
    return tt_object_annotate(pod, TT_STR(TT_ALLOCATION_GATE_ANNOTATION), value, err);
}

static struct tt_str gate_of(const struct tt_object *pod)
{
    yyjson_mut_val *annotations = tt_json_mut_get(pod->root, "metadata.annotations");
    return tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_ALLOCATION_GATE_ANNOTATION));
}

/* Returns the pod's quota usage of `name` in units of `nano`, rounded up. */
static long long usage_of(yyjson_val *pod, struct tt_str name, tt_i128 nano)
{
    const struct tt_quota_object object = {.resource = TT_STR("pods"), .root = pod};
    struct tt_quantity amount;
    tt_quota_amount(name, &object, &amount);
    tt_i128 units = (amount.nano + nano - 1) / nano;
    return units < INT64_MAX ? (long long)units : INT64_MAX;
}

/* Sets the gate of a new pod, or of a pod that was resized from `old`. Keeps a gate that awaits
 * approval, because it records the last approved requests. */
static int close_gate(struct tt_admission *admission, struct tt_object *pod, yyjson_val *old,
                      struct tt_err *err)
{
    char text[TT_OBJECT_KEY_SIZE_MAX];
    if (gate_of(pod).len > 0 && !tt_str_eq_c(gate_of(pod), TT_GATE_EXPIRING)) {
        return TT_OK;
    }
    (void)snprintf(text, sizeof text, "o/core/resourcequotas/%.*s/" TT_DEFAULT_QUOTA_NAME,
                   TT_STR_ARG(tt_object_namespace(pod))); /* a name fits */
    if (tt_version_get(admission->version, tt_str_c(text)) == NULL) {
        return set_gate(pod, TT_STR(TT_GATE_EXPIRING), err);
    }
    if (old == NULL) {
        return set_gate(pod, TT_STR(TT_GATE_NEW_POD), err);
    }
    (void)snprintf(text, sizeof text, "%lld,%lld", /* two numbers fit */
                   usage_of(old, TT_STR("requests.cpu"), TT_QUANTITY_ONE / 1000),
                   usage_of(old, TT_STR("requests.memory"), TT_QUANTITY_ONE));
    return set_gate(pod, tt_str_c(text), err);
}

/* Rejects a tenant's pod on a node that is reserved for a higher priority. Compares the record, so
 * that the scheduler observes every admitted pod before it observes the reservation. */
static int check_reservation(struct tt_admission *admission, struct tt_object *pod, yyjson_val *old,
                             struct tt_err *err)
{
    enum { NODE_NAME_SIZE_MAX = 253 };
    struct tt_str node = tt_json_mut_get_str(pod->root, "spec.nodeName");
    if (node.len == 0 || node.len > NODE_NAME_SIZE_MAX || !admission_has_tenants(admission, pod)) {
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
    return r != TT_OK ? r : close_gate(admission, pod, old, err);
}

static int check_create(struct tt_admission *admission, struct tt_object *pod, struct tt_err *err)
{
    int r = set_gate(pod, TT_STR(""), err);
    return r != TT_OK ? r : check_reservation(admission, pod, NULL, err);
}

/* Reports whether a container in the list at `path` requests more than in `old`. A decrease of
 * another container does not compensate, because it counts only once the node has applied it. */
static bool has_increase(yyjson_val *pod, yyjson_val *old, const char *path)
{
    yyjson_arr_iter previous = yyjson_arr_iter_with(tt_json_get(old, path));
    yyjson_val *container;
    size_t i, count;
    bool is_found = false;
    yyjson_arr_foreach(tt_json_get(pod, path), i, count, container)
    {
        const struct tt_size now = tt_size_of(container);
        const struct tt_size before = tt_size_of(yyjson_arr_iter_next(&previous));
        is_found |= now.requests[TT_CPU] > before.requests[TT_CPU] ||
                    now.requests[TT_MEMORY] > before.requests[TT_MEMORY];
    }
    return is_found;
}

static int check_resize(struct tt_admission *admission, struct tt_object *pod,
                        const struct tt_object *old, struct tt_err *err)
{
    int r = set_gate(pod, gate_of(old), err);
    if (r != TT_OK || !tt_pod_is_resized(pod->root, old->root)) {
        return r;
    }
    yyjson_val *now = admission_freeze(admission, pod->root);
    yyjson_val *before = admission_freeze(admission, old->root);
    if (now == NULL || before == NULL) {
        return TT_TOO_LARGE(err, "the pod");
    }
    bool may_grow = has_increase(now, before, "spec.containers") ||
                    has_increase(now, before, "spec.initContainers");
    return may_grow ? check_reservation(admission, pod, before, err) : TT_OK;
}

const struct tt_admission_plugin admission_node_reservation_plugin = {
    .name = "NodeReservation",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = check_create,
    .on_update = check_resize,
};
