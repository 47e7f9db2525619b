/* Two levels of hash maps: from a term to a set of keys. A term without keys is dropped. */
#include "reconciler/engine/index.h"

#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"

struct tt_index {
    const char *what;       /* static, for the log */
    struct tt_map *by_term; /* owned; term to struct tt_map of keys */
    size_t count_max;       /* limit of terms, and of keys per term */
    bool overflow;          /* a key was dropped and logged; never cleared */
};

static void free_keys(void *value)
{
    tt_map_free(value);
}

struct tt_index *tt_index_new(const char *what, size_t count_max)
{
    struct tt_index *index = TT_NEW(struct tt_index);
    index->what = what;
    index->count_max = count_max;
    index->by_term = tt_map_new(count_max, free_keys);
    return index;
}

void tt_index_free(struct tt_index *index)
{
    if (index != NULL) {
        tt_map_free(index->by_term);
        tt_free(index);
    }
}

bool tt_index_empty(const struct tt_index *index)
{
    return tt_map_count(index->by_term) == 0;
}

bool tt_index_is_complete(const struct tt_index *index)
{
    return !index->overflow;
}

static void report_overflow(struct tt_index *index, struct tt_str key)
{
    if (!index->overflow) {
        index->overflow = true;
        TT_LOG(TT_LOG_ERROR, "reconciler",
               "index is full, so this object and others may be missed; delete unneeded objects, "
               "then restart this server",
               TT_F_C("index", index->what), TT_F_STR("name", key),
               TT_F_U64("max", index->count_max));
    }
}

void tt_index_add(struct tt_index *index, struct tt_str term, struct tt_str key)
{
    if (term.len == 0) {
        return;
    }
    struct tt_map *keys = tt_map_get(index->by_term, term);
    if (keys == NULL) {
        keys = tt_map_new(index->count_max, NULL);
        if (tt_map_set(index->by_term, term, keys, NULL) != TT_OK) {
            tt_map_free(keys);
            report_overflow(index, key);
            return;
        }
    }
    /* The map is used as a set; any non-NULL value works. */
    if (tt_map_set(keys, key, keys, NULL) != TT_OK) {
        report_overflow(index, key);
    }
}

bool tt_index_has_room(const struct tt_index *index, struct tt_str term)
{
    const struct tt_map *keys = tt_map_get(index->by_term, term);
    return tt_map_count(keys != NULL ? keys : index->by_term) < index->count_max;
}

void tt_index_remove(struct tt_index *index, struct tt_str term, struct tt_str key)
{
    struct tt_map *keys = tt_map_get(index->by_term, term);
    if (keys != NULL && tt_map_remove(keys, key) && tt_map_count(keys) == 0) {
        (void)tt_map_remove(index->by_term, term); /* it was found above */
    }
}

size_t tt_index_count(const struct tt_index *index, struct tt_str term)
{
    const struct tt_map *keys = tt_map_get(index->by_term, term);
    return keys != NULL ? tt_map_count(keys) : 0;
}

void tt_index_each(const struct tt_index *index, struct tt_str term,
                   void (*each)(void *ctx, struct tt_str key), void *ctx)
{
    const struct tt_map *keys = tt_map_get(index->by_term, term);
    struct tt_str key;
    void *value;
    for (size_t i = 0; keys != NULL && tt_map_next(keys, &i, &key, &value);) {
        each(ctx, key);
    }
}
