#include "model/stack/policy/rollback.h"

#include "model/kinds/storage/stateful.h"
#include "model/stack/provider/plan.h"

#define CLAIMS       "persistentvolumeclaims"
#define WHEN_DELETED "spec.persistentVolumeClaimRetentionPolicy.whenDeleted"
#define WHEN_SCALED  "spec.persistentVolumeClaimRetentionPolicy.whenScaled"
enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20, SCANNED_CLAIMS_MAX = 10000 };

/* A range of a StatefulSet's replicas. */
struct ordinals {
    uint64_t start, count;
};

static bool is_stateful_set(const struct tt_object_ref *ref)
{
    return tt_str_eq_c(ref->group, "apps") && tt_str_eq_c(ref->resource, "statefulsets");
}

static bool is_delete(yyjson_val *object, const char *policy)
{
    return tt_str_eq_c(tt_json_get_str(object, policy), "Delete");
}

static bool predates_update(const struct tt_stack_world *world, const struct tt_item *item)
{
    return item != NULL && item->create_revision <= world->update_revision;
}

static bool holds_data(const struct tt_stack_change *change)
{
    const struct tt_stack_resource *resource = change->resource;
    return change->item != NULL && !tt_kind_is_stack(resource->kind) &&
           (resource->is_retained || tt_object_is_stateful(resource->kind, change->stored));
}

/* Reports whether the Stack may have updated the object since its last spec became ready. */
static bool was_updated(const struct tt_stack_world *world,
                        const struct tt_stack_resource *resource)
{
    struct tt_inventory_entry entry;
    int r =
        tt_inventory_get(world->version, world->arena, &world->stack, resource->name, &entry, NULL);
    return r != TT_OK || entry.item == NULL || entry.revision > world->ready_revision;
}

/* Reports whether the change may revert an update of the failed spec. A rollback can finish before
 * a reverted value arrives through an external reference. */
static bool may_revert(const struct tt_stack_world *world, const struct tt_stack_change *change)
{
    const struct tt_stack_resource *resource = change->resource;
    struct tt_inventory_entry entry;
    int r =
        tt_inventory_get(world->version, world->arena, &world->stack, resource->name, &entry, NULL);
    if (r != TT_OK || entry.item == NULL || (entry.flags & TT_INVENTORY_KEPT)) {
        return true;
    }
    bool may_be_late =
        resource->has_external_refs && !tt_managed_awaits_replacement(change->stored);
    return (!world->is_rolled_back || may_be_late) && was_updated(world, resource);
}

/* Reports whether the StatefulSet `set` has a claim outside `kept` that predates the update. */
static bool has_earlier_claim(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                              yyjson_val *set, struct ordinals kept)
{
    const struct tt_object_ref claims = {TT_STR(""), TT_STR(CLAIMS), ref->ns, TT_STR("")};
    yyjson_arr_iter templates = yyjson_arr_iter_with(tt_json_get(set, "spec.volumeClaimTemplates"));
    size_t scanned_count = 0;
    for (yyjson_val *template; (template = yyjson_arr_iter_next(&templates)) != NULL;) {
        TT_AUTO(tt_scan) scan = NULL;
        TT_AUTO_BUF struct tt_buf from;
        TT_AUTO_BUF struct tt_buf to;
        tt_buf_init(&from, 2 * TT_OBJECT_KEY_SIZE_MAX);
        tt_buf_init(&to, 2 * TT_OBJECT_KEY_SIZE_MAX);
        int r = tt_key_list_prefix(&from, &claims, NULL);
        tt_buf_printf(&from, "%.*s-%.*s-", TT_STR_ARG(tt_json_get_str(template, "metadata.name")),
                      TT_STR_ARG(ref->name));
        if (r != TT_OK || !tt_buf_ok(&from)) {
            continue; /* no claim can have such a name */
        }
        tt_key_prefix_end(tt_buf_view(&from), &to);
        if (tt_scan_new(world->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL)) {
            return true;
        }
        for (const struct tt_item *claim; (claim = tt_scan_next(scan)) != NULL;) {
            uint64_t ordinal = 0;
            if (++scanned_count > SCANNED_CLAIMS_MAX ||
                (predates_update(world, claim) &&
                 tt_str_to_u64(tt_str_skip(claim->key, from.len), &ordinal) &&
                 (ordinal < kept.start || ordinal - kept.start >= kept.count))) {
                return true;
            }
        }
    }
    return false;
}

/* Reports whether the claim's volume predates the update and is deleted with the claim. */
static bool has_earlier_volume(const struct tt_stack_world *world, yyjson_val *claim)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("persistentvolumes"), TT_STR(""),
                                      tt_json_get_str(claim, "spec.volumeName")};
    const struct tt_item *item = NULL;
    yyjson_val *volume = NULL;
    if (ref.name.len == 0 || !predates_update(world, tt_world_item(world, &ref))) {
        return false;
    }
    return tt_world_get(world, &ref, &item, &volume, NULL) != TT_OK ||
           (is_delete(volume, "spec.persistentVolumeReclaimPolicy") &&
            tt_str_eq(tt_json_get_str(volume, "spec.claimRef.uid"),
                      tt_json_get_str(claim, "metadata.uid")));
}

bool tt_rollback_tracks(const struct tt_stack_world *world, const struct tt_stack_change *change)
{
    return !world->is_rollback && (holds_data(change) || is_stateful_set(&change->resource->ref));
}

bool tt_rollback_keeps(const struct tt_stack_world *world, const struct tt_stack_change *change)
{
    if (!world->is_rollback || change->is_adoption || !holds_data(change)) {
        return false;
    }
    return predates_update(world, change->item)
               ? may_revert(world, change)
               : tt_rollback_loses_volume(world, &change->resource->ref);
}

bool tt_rollback_loses_volume(const struct tt_stack_world *world, const struct tt_object_ref *ref)
{
    bool is_claim = ref->group.len == 0 && tt_str_eq_c(ref->resource, CLAIMS);
    if (!is_claim && !is_stateful_set(ref)) {
        return false;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_stack_world reading = *world;
    const struct tt_item *item = NULL;
    yyjson_val *object = NULL;
    reading.arena = scratch;
    if (tt_world_get(&reading, ref, &item, &object, NULL) != TT_OK) {
        return true;
    }
    return is_claim ? has_earlier_volume(&reading, object)
                    : is_delete(object, WHEN_DELETED) &&
                          has_earlier_claim(world, ref, object, (struct ordinals){0});
}

bool tt_rollback_reads_claims(const struct tt_stack_world *world,
                              const struct tt_stack_resource *resource)
{
    return world->is_rollback && is_stateful_set(&resource->ref);
}

bool tt_rollback_retain_claims(const struct tt_stack_world *world,
                               const struct tt_stack_change *change)
{
    const struct tt_object_ref *ref = &change->resource->ref;
    yyjson_mut_val *set = change->desired.root;
    if (!tt_rollback_reads_claims(world, change->resource) ||
        !tt_str_eq_c(tt_json_mut_get_str(set, WHEN_SCALED), "Delete")) {
        return true;
    }
    const struct ordinals kept = {(uint64_t)tt_json_mut_get_i64(set, "spec.ordinals.start", 0),
                                  (uint64_t)tt_json_mut_get_i64(set, "spec.replicas", 1)};
    return !was_updated(world, change->resource) ||
           !has_earlier_claim(world, ref, change->stored, kept) ||
           tt_json_set_str(change->desired.doc, set, WHEN_SCALED, TT_STR("Retain"));
}
