/* A Delivery names neither its Placement nor its Stack. Any object may therefore belong to any
 * Placement that expands Stacks, and a PersistentVolumeClaim to any Placement at all. */
#include "reconciler/sites/excluded.h"

#include "model/object/selector.h"
#include "reconciler/sites/binder.h"

enum { STEPS_MAX = 1 << 26, PAIR_STEPS = 16 }; /* in string comparisons */

static void index_workloads(struct excluded *excluded)
{
    const struct placement_objects *workloads = &excluded->run->rows.workloads;
    excluded->workloads = tt_map_new(workloads->count + 1, NULL);
    for (size_t i = 0; i < workloads->count; i++) {
        const struct tt_object_ref *ref = &workloads->views[i].ref;
        char type[TT_PLACED_NAME_SIZE], name[TT_PLACED_NAME_SIZE];
        tt_placed_type(ref->group, ref->resource, type);
        tt_delivery_name(ref->ns, type, ref->name, name);
        int r = tt_map_set(excluded->workloads, tt_str_c(name), workloads->items[i], NULL);
        TT_ASSERT(r == TT_OK); /* the map has room for all */
    }
}

static bool matches(struct excluded *excluded, yyjson_val *selector, yyjson_val *object)
{
    const struct tt_label_selector *parsed = NULL;
    yyjson_val *labels = tt_json_get(object, "metadata.labels");
    excluded->steps += binder_count_values(selector) * (PAIR_STEPS + yyjson_obj_size(labels));
    tt_arena_reset(excluded->run->scratch);
    return tt_label_selector_ifrom(excluded->run->scratch, selector, &parsed, NULL) == TT_OK &&
           tt_label_selector_imatch(parsed, labels);
}

/* Reports whether the Placement expands Stacks or selects `workload`, which may be NULL. */
static bool may_deliver(struct excluded *excluded, yyjson_val *placement, yyjson_val *workload)
{
    struct tt_str group = tt_placed_group(tt_json_get_str(workload, "apiVersion"));
    return yyjson_is_true(tt_json_get(placement, "spec.expandStacks")) ||
           (workload != NULL &&
            tt_placement_lists_kind(placement, group, tt_json_get_str(workload, "kind")) &&
            matches(excluded, tt_json_get(placement, "spec.selector"), workload));
}

bool excluded_by_labels(struct excluded *excluded, const struct tt_view *site,
                        const struct tt_view *delivery)
{
    const struct placement_objects *placements = &excluded->run->rows.placements;
    if (excluded->workloads == NULL) {
        index_workloads(excluded);
    }
    yyjson_val *workload = tt_map_get(excluded->workloads, delivery->ref.name);
    bool is_claim = tt_str_eq_c(tt_view_str(delivery, "spec.object.kind"), "PersistentVolumeClaim");
    for (size_t i = 0; i < placements->count; i++) {
        yyjson_val *placement = placements->items[i];
        excluded->steps += PAIR_STEPS + yyjson_arr_size(tt_json_get(placement, "spec.siteNames")) +
                           yyjson_arr_size(tt_json_get(placement, "spec.kinds"));
        if (excluded->steps > STEPS_MAX ||
            (placement_allows_site(placement, site->ref.name) &&
             (is_claim || may_deliver(excluded, placement, workload)) &&
             !matches(excluded, tt_json_get(placement, "spec.sites"), site->root))) {
            return true;
        }
    }
    return false;
}

void excluded_fini(struct excluded *excluded)
{
    tt_map_free(excluded->workloads);
}
