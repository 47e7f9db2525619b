#include "reconciler/infrastructure/stack/stack_digest.h"

#include "api/admission/capacity.h"
#include "api/admission/seal.h"
#include "lib/json/find.h"
#include "model/stack/policy/drift.h"

enum { HEX_SIZE_MAX = 2 * TT_MANIFEST_SEALED_SIZE_MAX + 1 };

struct tt_str stack_row_members(const struct tt_inventory_entry *entry)
{
    struct tt_str row = entry->item->value.bytes;
    ptrdiff_t at = entry->applied.len > 0 ? tt_str_find_str(row, TT_STR("\"kind\":")) : -1;
    return tt_str_skip(row, at > 0 ? (size_t)at : 1);
}

/* Returns the member "applied" for change->manifest, which borrows from `old` or `hex`. */
static struct tt_str encode_digest(const struct stack_pass *stack,
                                   const struct tt_stack_change *change,
                                   const struct tt_inventory_entry *old, char hex[HEX_SIZE_MAX])
{
    const struct tt_sealer *sealer = stack->pass->seal != NULL ? stack->pass->seal->sealer : NULL;
    char bytes[TT_MANIFEST_DIGEST_SIZE], key_id[TT_SEAL_KEY_ID_SIZE];
    TT_AUTO_BUF struct tt_buf sealed;
    tt_buf_init(&sealed, TT_MANIFEST_SEALED_SIZE_MAX);
    tt_manifest_digest(change->manifest, bytes);
    struct tt_str digest = tt_str(bytes, sizeof bytes);
    if (!tt_kind_is_sealed(change->resource->kind)) {
        return tt_str(hex, tt_hex_encode(digest.ptr, digest.len, hex));
    }
    if (tt_str_eq(digest, tt_manifest_recorded(&stack->world, old))) {
        return old->applied; /* each encryption has a different result */
    }
    bool ok = sealer != NULL && sealer->seal(sealer, TT_STR(TT_MANIFEST_DIGEST_NAME), digest,
                                             &sealed, key_id, NULL) == TT_OK;
    return ok && tt_buf_ok(&sealed) ? tt_str(hex, tt_hex_encode(sealed.ptr, sealed.len, hex))
                                    : TT_STR("");
}

/* Reports whether a digest may be added to `old` without a write of its object. In a full store,
 * that would fail the pass and delay its deletions. */
static bool has_room(const struct stack_pass *stack, const struct tt_inventory_entry *old)
{
    const struct tt_capacity_request request = {stack->id.ns, HEX_SIZE_MAX, TT_WRITE_NEW};
    return old->applied.len > 0 || tt_capacity_check(stack->pass->version, &request, NULL) == TT_OK;
}

struct tt_str stack_server_uid(struct stack_pass *stack, const struct tt_object_ref *ref)
{
    struct tt_inventory rows = {0};
    const struct tt_inventory_entry *newest = NULL;
    int r =
        tt_inventory_find(stack->pass->version, stack->world.arena, &stack->rows, ref, &rows, NULL);
    for (size_t i = 0; r == TT_OK && i < rows.count; i++) {
        if (newest == NULL || rows.items[i].revision > newest->revision) {
            newest = &rows.items[i];
        }
    }
    return newest != NULL ? newest->uid : TT_STR("none");
}

/* Adds the member "uid" to the row of a Server. Only a creation or an adoption records a new UID,
 * because any writer can forge the mark (ADR 0901). */
static void add_server_uid(struct stack_pass *stack, const struct tt_stack_change *change,
                           const struct tt_inventory_entry *old, unsigned flags,
                           struct tt_buf *json)
{
    const struct tt_object_ref *ref = &change->resource->ref;
    if (!stack_is_server(ref) || !tt_buf_ok(json)) {
        return;
    }
    struct tt_str uid = old->uid;
    if (flags & TT_INVENTORY_CREATED) {
        uid = tt_json_find_str(stack->pass->writes[stack->pass->write_count - 1].json,
                               TT_STR("metadata"), TT_STR("uid"));
    } else if (change->is_adoption && (flags & TT_INVENTORY_APPLIED)) {
        uid = tt_json_get_str(change->stored, "metadata.uid");
    } else if (old->item == NULL || !tt_is_same_object(&old->ref, ref)) {
        uid = stack_server_uid(stack, ref);
    }
    if (uid.len > 0) {
        json->len--; /* reopens the object */
        tt_buf_printf(json, ",\"uid\":\"%.*s\"}", TT_STR_ARG(uid));
    }
}

void stack_add_digest(struct stack_pass *stack, const struct tt_stack_change *change,
                      const struct tt_inventory_entry *old, unsigned flags, struct tt_buf *json)
{
    char hex[HEX_SIZE_MAX];
    add_server_uid(stack, change, old, flags, json);
    bool is_same = old->item != NULL && tt_is_same_object(&old->ref, &change->resource->ref);
    bool is_applied =
        (flags & (TT_INVENTORY_CREATED | TT_INVENTORY_APPLIED)) ||
        (change->is_drift && change->stored != NULL && (!is_same || has_room(stack, old)));
    struct tt_str applied = is_applied ? encode_digest(stack, change, old, hex)
                            : is_same  ? old->applied
                                       : TT_STR("");
    if (applied.len == 0 || !tt_buf_ok(json)) {
        return;
    }
    TT_AUTO_FREE char *members = tt_xasprintf("%.*s", (int)json->len - 1, json->ptr + 1);
    bool keeps_revision =
        is_same && !(flags & TT_INVENTORY_UPDATED) && tt_str_eq_c(stack_row_members(old), members);
    tt_buf_reset(json);
    if (keeps_revision && tt_str_eq(applied, old->applied)) {
        tt_buf_str(json, old->item->value.bytes);
        return;
    }
    tt_buf_printf(json, TT_MANIFEST_DIGEST_START "%.*s\",", TT_STR_ARG(applied));
    if (keeps_revision) {
        tt_buf_printf(json, "\"revision\":%llu,", (unsigned long long)old->revision);
    }
    tt_buf_c(json, members);
}
