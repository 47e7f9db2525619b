#include "reconciler/containers/workloads/indexes.h"

bool indexes_init(struct indexes *set, struct tt_arena *arena, size_t size)
{
    size_t words = size / 64 + 1;
    *set =
        (struct indexes){.size = size, .words = tt_arena_alloc(arena, words * sizeof *set->words)};
    if (set->words != NULL) {
        memset(set->words, 0, words * sizeof *set->words);
    }
    return set->words != NULL;
}

bool indexes_has(const struct indexes *set, size_t index)
{
    return index < set->size && (set->words[index / 64] >> index % 64 & 1) != 0;
}

void indexes_add(struct indexes *set, size_t index)
{
    if (index < set->size && !indexes_has(set, index)) {
        set->words[index / 64] |= UINT64_C(1) << index % 64;
        set->count++;
    }
}

void indexes_read(struct indexes *set, struct tt_str text)
{
    struct tt_str part;
    while (text.len > 0 && tt_str_cut(&text, ',', &part)) {
        uint64_t first;
        uint64_t last;
        ptrdiff_t dash = tt_str_find(part, '-');
        size_t size = dash > 0 ? (size_t)dash : part.len;
        if (!tt_str_to_u64(tt_str_head(part, size), &first)) {
            return;
        }
        last = first;
        if (dash > 0 && !tt_str_to_u64(tt_str_skip(part, size + 1), &last)) {
            return;
        }
        for (uint64_t i = first; i <= last && i < set->size; i++) {
            indexes_add(set, i);
        }
    }
}

void indexes_write(const struct indexes *set, struct tt_buf *buf)
{
    size_t before = buf->len;
    for (size_t i = 0; i < set->size; i++) {
        size_t last = i;
        if (!indexes_has(set, i)) {
            continue;
        }
        while (indexes_has(set, last + 1)) {
            last++;
        }
        tt_buf_printf(buf, buf->len > before ? ",%zu" : "%zu", i);
        if (last > i) {
            tt_buf_printf(buf, last > i + 1 ? "-%zu" : ",%zu", last);
        }
        i = last;
    }
}
