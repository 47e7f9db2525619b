/* Open addressing with linear probing. */
#include "model/schema/name_set.h"

#include "base/siphash.h"

enum { SLOTS_MIN = 8 };

void name_set_init(struct name_set *set, struct tt_arena *arena, size_t count_max)
{
    size_t slots = SLOTS_MIN;
    while (slots < 2 * count_max) {
        slots *= 2;
    }
    *set = (struct name_set){.slots = tt_arena_alloc(arena, slots * sizeof(struct tt_str)),
                             .mask = slots - 1,
                             .count_max = count_max};
    if (set->slots != NULL) {
        memset(set->slots, 0, slots * sizeof(struct tt_str));
    }
}

/* Returns the slot that holds name, or the free slot where it belongs. */
static struct tt_str *slot_of(const struct name_set *set, struct tt_str name)
{
    size_t at = tt_keyed_hash(name) & set->mask;
    while (set->slots[at].ptr != NULL && !tt_str_eq(set->slots[at], name)) {
        at = (at + 1) & set->mask;
    }
    return &set->slots[at];
}

bool name_set_add(struct name_set *set, struct tt_str name)
{
    if (set->slots == NULL || set->count == set->count_max || name_set_has(set, name)) {
        return false;
    }
    *slot_of(set, name) = name.ptr != NULL ? name : TT_STR("");
    set->count++;
    return true;
}

bool name_set_has(const struct name_set *set, struct tt_str name)
{
    return set->slots == NULL || slot_of(set, name)->ptr != NULL;
}
