/* Caches one entry per stored object, which is valid while the object keeps its revision. A pass
 * that scans all objects of a resource therefore parses only those that have changed.
 *
 * Ownership: the cache owns its entries.
 * Thread: the controller's.
 * Errors: an error of the callback ends the scan. */
#ifndef RECONCILER_CONTAINERS_REVISION_CACHE_H
#define RECONCILER_CONTAINERS_REVISION_CACHE_H

#include "base/map.h"
#include "reconciler/engine/pass.h"

/* The first member of each entry. */
struct revision_entry {
    uint64_t revision;
};

/* Returns an empty cache, which the caller frees with tt_map_free. */
struct tt_map *revision_cache_new(void (*free_entry)(void *entry));
/* Stores `entry` for the item's revision. Takes the entry unless the cache is full. */
int revision_cache_set(struct tt_map *cache, const struct tt_item *item,
                       struct revision_entry *entry, struct tt_err *err) TT_MUST_USE;
/* Calls `visit` in key order for the items whose key starts with `prefix`. `entry` is the one for
 * the item's revision; if it is NULL, `visit` may set one. Then removes the outdated entries. */
int revision_cache_each(struct tt_map *cache, struct tt_version *version, struct tt_str prefix,
                        int (*visit)(void *ctx, const struct tt_item *item, const void *entry,
                                     struct tt_err *err),
                        void *ctx, struct tt_err *err) TT_MUST_USE;

#endif
