#include "reconciler/sites/settled.h"

#include "base/map.h"
#include "base/mem.h"

enum { SETTLED_MAX = 1 << 18, CURSORS_MAX = 1 << 16 };

struct found {
    uint64_t revision; /* when the state was observed */
    enum settled_state state;
    bool has_tenants;
};
struct settled {
    struct tt_map *entries; /* owned; struct entry by Delivery key */
    struct tt_map *cursors; /* owned; size_t by namespace; usually absent */
};

struct settled *settled_new(void)
{
    struct settled *settled = TT_NEW(struct settled);
    settled->entries = tt_map_new(SETTLED_MAX, tt_free);
    settled->cursors = tt_map_new(CURSORS_MAX, tt_free);
    return settled;
}

void settled_free(struct settled *settled)
{
    tt_map_free(settled->entries);
    tt_map_free(settled->cursors);
    tt_free(settled);
}

void settled_record(struct settled *settled, struct tt_str delivery, enum settled_state state,
                    bool has_tenants, const struct tt_version *version)
{
    struct found *entry = tt_map_get(settled->entries, delivery);
    if (entry == NULL) {
        entry = TT_NEW(struct found);
        if (tt_map_set(settled->entries, delivery, entry, NULL) != TT_OK) {
            tt_free(entry);
            return;
        }
    }
    *entry = (struct found){tt_version_revision(version), state, has_tenants};
}

void settled_remove(struct settled *settled, struct tt_str delivery)
{
    (void)tt_map_remove(settled->entries, delivery); /* may be absent */
}

static bool is_unchanged(const struct tt_version *version, struct tt_str key, uint64_t since)
{
    const struct tt_item *item = tt_version_get(version, key);
    return item != NULL && item->mod_revision <= since;
}

enum settled_state settled_state(const struct settled *settled, struct tt_str delivery,
                                 const struct tt_object_ref *source, bool has_tenants,
                                 const struct tt_version *version)
{
    const struct found *entry = tt_map_get(settled->entries, delivery);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return entry != NULL && entry->has_tenants == has_tenants &&
                   is_unchanged(version, delivery, entry->revision) &&
                   tt_key_object(&key, source, NULL) == TT_OK &&
                   is_unchanged(version, tt_buf_view(&key), entry->revision)
               ? entry->state
               : SETTLED_NOT;
}

size_t settled_cursor(const struct settled *settled, struct tt_str ns)
{
    const size_t *cursor = tt_map_get(settled->cursors, ns);
    return cursor != NULL ? *cursor : 0;
}

void settled_set_cursor(struct settled *settled, struct tt_str ns, size_t cursor)
{
    size_t *kept = cursor > 0 ? TT_NEW(size_t) : NULL;
    (void)tt_map_remove(settled->cursors, ns); /* may be absent */
    if (kept != NULL) {
        *kept = cursor;
        if (tt_map_set(settled->cursors, ns, kept, NULL) != TT_OK) {
            tt_free(kept);
        }
    }
}
