#include "reconciler/containers/scheduler/deadlines.h"

enum { NAMES_MAX = 1 << 16 };

_Static_assert(sizeof(uintptr_t) >= sizeof(uint64_t), "a map value holds a deadline");

struct tt_map *deadlines_new(void)
{
    return tt_map_new(NAMES_MAX, NULL);
}

uint64_t deadlines_remaining_ms(const struct tt_map *deadlines, struct tt_str name, uint64_t now_ms)
{
    uint64_t deadline_ms = (uintptr_t)tt_map_get(deadlines, name);
    return deadline_ms > now_ms ? deadline_ms - now_ms : 0;
}

void deadlines_set(struct tt_map *deadlines, struct tt_str name, uint64_t now_ms,
                   uint64_t remaining_ms)
{
    bool is_new = tt_map_get(deadlines, name) == NULL;
    struct tt_str other;
    void *value;
    TT_ASSERT(remaining_ms > 0);
    for (size_t at = 0; is_new && tt_map_next(deadlines, &at, &other, &value);) {
        if ((uintptr_t)value <= now_ms) {
            (void)tt_map_remove(deadlines, other); /* present */
        }
    }
    void *deadline = (void *)(uintptr_t)(now_ms + remaining_ms);
    TT_IGNORE(tt_map_set(deadlines, name, deadline, NULL)); /* a full map ignores the name */
}
