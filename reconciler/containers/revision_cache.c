/* Maps store keys to entries. A scan counts the current entries, and searches for outdated ones
 * only if the cache has more than that. */
#include "reconciler/containers/revision_cache.h"

#include "model/object/keys.h"

enum { ENTRIES_MAX = 1 << 20 };

struct tt_map *revision_cache_new(void (*free_entry)(void *entry))
{
    return tt_map_new(ENTRIES_MAX, free_entry);
}

int revision_cache_set(struct tt_map *cache, const struct tt_item *item,
                       struct revision_entry *entry, struct tt_err *err)
{
    entry->revision = item->mod_revision;
    return tt_map_set(cache, item->key, entry, err);
}

static bool is_current(const struct revision_entry *entry, const struct tt_item *item)
{
    return entry != NULL && item != NULL && entry->revision == item->mod_revision;
}

static void remove_outdated(struct tt_map *cache, const struct tt_version *version)
{
    struct tt_str key;
    void *entry;
    for (size_t i = 0; tt_map_next(cache, &i, &key, &entry);) {
        if (!is_current(entry, tt_version_get(version, key))) {
            (void)tt_map_remove(cache, key); /* present */
        }
    }
}

int revision_cache_each(struct tt_map *cache, struct tt_version *version, struct tt_str prefix,
                        int (*visit)(void *ctx, const struct tt_item *item, const void *entry,
                                     struct tt_err *err),
                        void *ctx, struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf end;
    tt_buf_init(&end, TT_OBJECT_KEY_SIZE_MAX);
    tt_key_prefix_end(prefix, &end);
    size_t current_count = 0;
    int r = tt_scan_new(version, prefix, tt_buf_view(&end), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        const struct revision_entry *entry = tt_map_get(cache, item->key);
        bool is_hit = is_current(entry, item);
        r = visit(ctx, item, is_hit ? entry : NULL, err);
        current_count += is_hit || is_current(tt_map_get(cache, item->key), item);
    }
    if (tt_map_count(cache) > current_count) {
        remove_outdated(cache, version);
    }
    return r;
}
