#include "model/stack/policy/drift.h"

#include "model/kinds/storage/stateful.h"
#include "model/object/autoscaled.h"
#include "model/stack/versions/convert.h"

#include <openssl/evp.h>

#define WHEN_SCALED "spec.persistentVolumeClaimRetentionPolicy.whenScaled"

void tt_manifest_digest(struct tt_str manifest, char ret_digest[TT_MANIFEST_DIGEST_SIZE])
{
    unsigned char hash[EVP_MAX_MD_SIZE];
    int ok = EVP_Digest(manifest.ptr, manifest.len, hash, NULL, EVP_sha256(), NULL);
    TT_ASSERT(ok == 1);
    memcpy(ret_digest, hash, TT_MANIFEST_DIGEST_SIZE);
}

struct tt_str tt_manifest_recorded(const struct tt_stack_world *world,
                                   const struct tt_inventory_entry *entry)
{
    size_t size = entry->applied.len / 2;
    char *bytes = size > 0 ? tt_arena_alloc(world->arena, size) : NULL;
    if (bytes == NULL || tt_hex_decode(entry->applied, bytes, size) < 0) {
        return TT_STR("");
    }
    struct tt_str digest = tt_str(bytes, size);
    const struct tt_item sealed = {.key = TT_STR(TT_MANIFEST_DIGEST_NAME),
                                   .value = {.codec = TT_CODEC_SEALED, .bytes = digest}};
    return size == TT_MANIFEST_DIGEST_SIZE ||
                   world->text(world->ctx, &sealed, world->arena, &digest)
               ? digest
               : TT_STR("");
}

void tt_manifest_replace_digest(const struct tt_item *item, struct tt_str hex, struct tt_buf *text)
{
    struct tt_str members =
        tt_str_skip(item->value.bytes, strlen(TT_MANIFEST_DIGEST_START "\",") + hex.len);
    tt_buf_printf(text, TT_MANIFEST_DIGEST_START "%.*s\",", TT_STR_ARG(hex));
    if (!tt_str_starts(members, TT_STR("\"revision\":"))) {
        tt_buf_printf(text, "\"revision\":%llu,", (unsigned long long)item->mod_revision);
    }
    tt_buf_str(text, members);
}

static bool has_digest(struct tt_str manifest, struct tt_str expected)
{
    char digest[TT_MANIFEST_DIGEST_SIZE];
    tt_manifest_digest(manifest, digest);
    return tt_str_eq(tt_str(digest, sizeof digest), expected);
}

/* Reads the entry of the resource's object. After a rename, that is the object's newest entry under
 * another name. ret_entry->item is NULL if there is none. */
static int find_entry(const struct tt_stack_world *world, const struct tt_stack_resource *resource,
                      struct tt_inventory_entry *ret_entry, struct tt_err *err)
{
    struct tt_inventory others = {0};
    int r = tt_inventory_get(world->version, world->arena, &world->stack, resource->name, ret_entry,
                             err);
    if (r != TT_OK || (ret_entry->item && tt_is_same_object(&ret_entry->ref, &resource->ref))) {
        return r;
    }
    *ret_entry = (struct tt_inventory_entry){0};
    if (world->rows != NULL) {
        r = tt_inventory_find(world->version, world->arena, world->rows, &resource->ref, &others,
                              err);
    }
    for (size_t i = 0; i < others.count; i++) {
        if (others.items[i].revision > ret_entry->revision) {
            *ret_entry = others.items[i];
        }
    }
    return r;
}

bool tt_drift_keeps_applied_fields(const struct tt_stack_change *change)
{
    return change->is_reapplied &&
           (change->is_drift || tt_object_is_stateful(change->resource->kind, change->stored));
}

int tt_drift_classify(const struct tt_stack_world *world, struct tt_stack_change *change,
                      struct tt_err *err)
{
    struct tt_inventory_entry entry;
    struct tt_str annotation = tt_json_str_of(
        yyjson_obj_get(tt_json_get(change->stored, "metadata.annotations"), TT_LAST_APPLIED));
    if (change->is_adoption || world->replaces) { /* an adopted object may have an old annotation */
        return TT_OK;
    }
    change->is_drift = tt_str_eq(annotation, change->manifest);
    if (change->is_drift || world->stack.name.len == 0) {
        return TT_OK;
    }
    int r = find_entry(world, change->resource, &entry, err);
    if (r != TT_OK || entry.item == NULL) {
        return r;
    }
    struct tt_str recorded = tt_manifest_recorded(world, &entry);
    change->is_reapplied = recorded.len > 0 && !has_digest(annotation, recorded);
    change->is_drift = change->is_reapplied && has_digest(change->manifest, recorded);
    return TT_OK;
}

/* Compares two objects without the last-applied annotation and the optional field `path`. */
static bool equal_except(const struct tt_object *updated, const struct tt_object *old,
                         const char *path)
{
    struct tt_object copies[] = {*updated, *old};
    for (size_t i = 0; i < sizeof copies / sizeof copies[0]; i++) {
        copies[i].root = tt_json_copy_values(copies[i].doc, copies[i].root);
        if (copies[i].root == NULL) {
            return false;
        }
        (void)tt_json_remove(tt_json_mut_get(copies[i].root, "metadata.annotations"),
                             TT_STR(TT_LAST_APPLIED)); /* may be absent */
        /* The generation of a Deployment also counts changes of its annotations. */
        (void)tt_json_remove_path(copies[i].root, "metadata.generation");
        if (path != NULL) {
            (void)tt_json_remove_path(copies[i].root, path); /* may be absent */
        }
    }
    return tt_stack_convert_equal(&copies[0], &copies[1]);
}

const char *tt_drift_destructive_scale(const struct tt_stack_change *change)
{
    const struct tt_kind *kind = change->resource->kind;
    yyjson_mut_val *desired = change->desired.root;
    if (change->kind != TT_STACK_UPDATE || (kind->defined_at != 0 && kind->scale.spec.len == 0)) {
        return NULL;
    }
    bool deletes_claims = tt_str_eq_c(tt_json_mut_get_str(desired, WHEN_SCALED), "Delete") &&
                          yyjson_arr_size(tt_json_get(change->stored, "spec.volumeClaimTemplates"));
    const char *path = deletes_claims || tt_object_is_stateful(kind, NULL)
                           ? tt_replicas_path(kind, change->desired.arena)
                           : NULL;
    return path != NULL &&
                   tt_json_mut_get_i64(desired, path, 0) < tt_json_get_i64(change->stored, path, 0)
               ? path
               : NULL;
}

void tt_drift_refine(struct tt_stack_change *change, const struct tt_object *admitted)
{
    if (change->is_reapplied && equal_except(admitted, &change->old, NULL)) {
        change->is_drift = false; /* the Stack restores its annotation under any drift policy */
    }
    const char *count = change->is_drift ? tt_drift_destructive_scale(change) : NULL;
    change->has_other_drift = count != NULL && !equal_except(admitted, &change->old, count);
}

bool tt_drift_keep_count(struct tt_stack_change *change)
{
    const struct tt_object *desired = &change->desired;
    const char *path = tt_drift_destructive_scale(change);
    return path == NULL ||
           tt_json_set(desired->doc, desired->root, path,
                       yyjson_val_mut_copy(desired->doc, tt_json_get(change->stored, path)));
}

int tt_drift_drop_unrepaired(const struct tt_stack_world *world, yyjson_val *stack,
                             struct tt_stack_change *change, struct tt_err *err)
{
    struct tt_str policy = tt_json_get_str(stack, "spec.driftPolicy");
    if (!tt_stack_change_writes(change) ||
        (!tt_str_eq_c(policy, "Report") && !tt_str_eq_c(policy, "Ignore"))) {
        return TT_OK;
    }
    bool was_ready = tt_json_get_i64(stack, "status.lastReadyGeneration", 0) ==
                     tt_json_get_i64(stack, "metadata.generation", -1);
    int r = change->kind == TT_STACK_CREATE
                ? tt_stack_change_check_deleted(world, was_ready, change, err)
                : TT_OK;
    if (change->is_drift) {
        *change = (struct tt_stack_change){.resource = change->resource,
                                           .kind = TT_STACK_UNCHANGED,
                                           .item = change->item,
                                           .stored = change->stored};
    }
    return r;
}
