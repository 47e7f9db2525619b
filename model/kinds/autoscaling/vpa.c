/* Reads a VerticalPodAutoscaler's policies and converts requests to container sizes. */
#include "model/kinds/autoscaling/vpa.h"

bool tt_vpa_is_active(yyjson_val *vpa)
{
    return !tt_str_eq_c(tt_json_get_str(vpa, "spec.updatePolicy.updateMode"), "Off");
}

yyjson_val *tt_vpa_entry(yyjson_val *list, struct tt_str name)
{
    yyjson_val *entry;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, entry)
    {
        if (tt_str_eq(tt_json_get_str(entry, "containerName"), name)) {
            return entry;
        }
    }
    return NULL;
}

yyjson_val *tt_vpa_policy(yyjson_val *vpa, struct tt_str container)
{
    yyjson_val *policies = tt_json_get(vpa, "spec.resourcePolicy.containerPolicies");
    yyjson_val *own = tt_vpa_entry(policies, container);
    return own != NULL ? own : tt_vpa_entry(policies, TT_STR("*"));
}

bool tt_vpa_controls(yyjson_val *policy, enum tt_resource resource)
{
    yyjson_val *list = yyjson_obj_get(policy, "controlledResources"), *name;
    bool is_listed = list == NULL;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, name)
    {
        is_listed |= tt_str_eq_c(tt_json_str_of(name), tt_resource_name(resource));
    }
    return is_listed && !tt_str_eq_c(tt_json_get_str(policy, "mode"), "Off");
}

/* Reports whether `name` is `stem`, a hyphen and a suffix without further hyphens. */
static bool is_derived(struct tt_str name, struct tt_str stem)
{
    return name.len > stem.len + 1 && tt_str_starts(name, stem) && name.ptr[stem.len] == '-' &&
           tt_str_find_str(tt_str_skip(name, stem.len + 1), TT_STR("-")) < 0;
}

static bool is_target(yyjson_val *target, yyjson_val *owner, yyjson_val *labels)
{
    struct tt_str kind = tt_json_get_str(target, "kind"), name = tt_json_get_str(target, "name");
    struct tt_str owner_kind = tt_json_get_str(owner, "kind");
    struct tt_str owner_name = tt_json_get_str(owner, "name");
    if (tt_str_eq_c(kind, "Deployment") && tt_str_eq_c(owner_kind, "ReplicaSet")) {
        return is_derived(owner_name, name) &&
               tt_str_eq(tt_str_skip(owner_name, name.len + 1),
                         tt_json_get_str(labels, "pod-template-hash"));
    }
    if (tt_str_eq_c(kind, "CronJob") && tt_str_eq_c(owner_kind, "Job")) {
        uint64_t scheduled;
        return is_derived(owner_name, name) &&
               tt_str_to_u64(tt_str_skip(owner_name, name.len + 1), &scheduled);
    }
    return tt_str_eq(kind, owner_kind) && tt_str_eq(name, owner_name);
}

bool tt_vpa_owns(yyjson_val *vpa, yyjson_val *metadata)
{
    yyjson_val *owner;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(metadata, "ownerReferences"), i, n, owner)
    {
        if (yyjson_is_true(yyjson_obj_get(owner, "controller"))) {
            return is_target(tt_json_get(vpa, "spec.targetRef"), owner,
                             yyjson_obj_get(metadata, "labels"));
        }
    }
    return false;
}

struct tt_size tt_vpa_size(yyjson_val *policy, const struct tt_size *base,
                           const int64_t requests[TT_RESOURCES])
{
    bool keeps_limits = tt_str_eq_c(tt_json_get_str(policy, "controlledValues"), "RequestsOnly");
    struct tt_size size = *base;
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        int64_t limit = base->limits[i];
        int64_t request = base->requests[i] > 0 ? base->requests[i] : limit;
        if (requests[i] == 0 || !tt_vpa_controls(policy, i)) {
            continue;
        }
        if (limit > 0 && !keeps_limits) {
            tt_i128 scaled = ((tt_i128)limit * requests[i] + request / 2) / request;
            size.limits[i] = scaled < TT_AMOUNT_MAX ? (int64_t)scaled : TT_AMOUNT_MAX;
        }
        size.requests[i] = limit > 0 && requests[i] > size.limits[i] ? size.limits[i] : requests[i];
    }
    return size;
}

static bool set_amount(yyjson_mut_doc *doc, yyjson_mut_val *container, bool is_limit,
                       enum tt_resource resource, int64_t amount)
{
    static const char *const paths[2][TT_RESOURCES] = {
        {"resources.requests.cpu", "resources.requests.memory"},
        {"resources.limits.cpu", "resources.limits.memory"}};
    char text[TT_QUANTITY_TEXT_SIZE];
    const char *path = paths[is_limit][resource];
    return amount == 0 ||
           amount == tt_amount_parse(resource, tt_json_mut_get_str(container, path)) ||
           tt_json_set_str(doc, container, path, tt_amount_format(resource, amount, text));
}

bool tt_vpa_set_size(yyjson_mut_doc *doc, yyjson_mut_val *container, const struct tt_size *size)
{
    bool ok = true;
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        ok = ok && set_amount(doc, container, false, i, size->requests[i]) &&
             set_amount(doc, container, true, i, size->limits[i]);
    }
    return ok;
}
