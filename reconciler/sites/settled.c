#include "reconciler/sites/settled.h"

#include "base/map.h"
#include "base/mem.h"

enum { SETTLED_MAX = 1 << 18, TURNS_MAX = 1 << 16 };

struct found {
    uint64_t revision;        /* when the state was observed */
    enum settled_state state;
};
struct settled {
    struct tt_map *found; /* owned; struct entry by Delivery key */
    struct tt_map *turns; /* owned; size_t by namespace; usually absent */
};

struct settled *settled_new(void)
{
    struct settled *settled = TT_NEW(struct settled);
    settled->found = tt_map_new(SETTLED_MAX, tt_free);
    settled->turns = tt_map_new(TURNS_MAX, tt_free);
    return settled;
}

void settled_free(struct settled *settled)
{
    tt_map_free(settled->found);
    tt_map_free(settled->turns);
    tt_free(settled);
}

void settled_note(struct settled *settled, struct tt_str delivery, enum settled_state state,
                  const struct tt_version *version)
{
    struct found *found = tt_map_get(settled->found, delivery);
    if (found == NULL) {
        found = TT_NEW(struct found);
        if (tt_map_set(settled->found, delivery, found, NULL) != TT_OK) {
            tt_free(found);
            return;
        }
    }
    *found = (struct found){tt_version_revision(version), state};
}

void settled_forget(struct settled *settled, struct tt_str delivery)
{
    (void)tt_map_remove(settled->found, delivery); /* may be absent */
}

static bool is_unchanged(const struct tt_version *version, struct tt_str key, uint64_t since)
{
    const struct tt_item *item = tt_version_get(version, key);
    return item != NULL && item->mod_revision <= since;
}

enum settled_state settled_state(const struct settled *settled, struct tt_str delivery,
                                 const struct tt_object_ref *source,
                                 const struct tt_version *version)
{
    const struct found *found = tt_map_get(settled->found, delivery);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return found != NULL && is_unchanged(version, delivery, found->revision) &&
                   tt_key_object(&key, source, NULL) == TT_OK &&
                   is_unchanged(version, tt_buf_view(&key), found->revision)
               ? found->state
               : SETTLED_NOT;
}

size_t settled_turn(const struct settled *settled, struct tt_str ns)
{
    const size_t *turn = tt_map_get(settled->turns, ns);
    return turn != NULL ? *turn : 0;
}

void settled_keep_turn(struct settled *settled, struct tt_str ns, size_t turn)
{
    size_t *kept = turn > 0 ? TT_NEW(size_t) : NULL;
    (void)tt_map_remove(settled->turns, ns); /* may be absent */
    if (kept != NULL) {
        *kept = turn;
        if (tt_map_set(settled->turns, ns, kept, NULL) != TT_OK) {
            tt_free(kept);
        }
    }
}
