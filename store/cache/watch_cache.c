/* Invariant: each change to an object in (floor, revision] is in `entries`, or is not newer than
 * the `evicted` revision of both of its collections. Raising `floor` is always safe, and is the
 * response to a gap in the history, a full map and the passing of time.
 *
 * The cache shares its items with the store, so it takes little memory until they are compacted. */
#include "store/cache/watch_cache.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/intmath.h"
#include "base/map.h"
#include "store/lineage.h"
#include "store/scan.h"
#include "store/usage.h"

enum {
    CACHE_SIZE_MAX = 32 << 20,
    STORE_LIMIT_DIVISOR = 8,
    ENTRY_OVERHEAD = 256, /* an item's header, and an entry in an array with spare capacity */
    COLLECTIONS_MAX = 1 << 17,
    SAMPLE_COUNT = 10,
    SAMPLE_MS = 30000,
    BURST_MS = 1000,
    PREFETCH_CHANGES = 8,
    BISECTIONS = 4,
};
enum { RESOURCE_SLASHES = 3, NAMESPACE_SLASHES = 4 }; /* o/GROUP/RESOURCE/NAMESPACE/NAME */

/* The part of the cache that a namespace, or a cluster-scoped resource, uses. */
struct share {
    uint64_t latest;     /* revision of its newest change; first, for remove_unused */
    uint64_t size;       /* bytes of its entries */
    uint64_t burst_size; /* bytes that it has written in the BURST_MS before burst_ms */
    uint64_t burst_ms;
    uint64_t bypass_ms; /* until then, its changes are not cached */
};
struct collection {
    uint64_t latest;             /* revision of its newest change; first, for remove_unused */
    uint64_t evicted;            /* newest change that is missing from the entries */
    struct collection *resource; /* the one for all namespaces; NULL in that one */
    struct share *share;         /* NULL if `resource` is */
};
struct entry {
    struct tt_change change;       /* holds a reference on each item */
    struct collection *collection; /* the one in the object's namespace */
};
struct store_watch_cache {
    /* `revision` at the last tick; UINT64_MAX before the first, as in a store without readers */
    _Atomic uint64_t ticked;
    pthread_mutex_t lock;           /* guards the rest */
    struct tt_map *collections;     /* key prefix to an owned struct collection */
    struct tt_map *shares;          /* namespace or key prefix to an owned struct share */
    struct entry *entries;          /* owned; ordered by revision */
    size_t count, capacity;         /* of `entries` */
    uint64_t size, size_max;        /* bytes */
    uint64_t floor;                 /* changes up to this revision are unknown */
    uint64_t revision;              /* changes up to this revision have been read */
    uint64_t samples[SAMPLE_COUNT]; /* `revision` every SAMPLE_MS, oldest first */
    uint64_t sample_ms;             /* when the next sample is due */
    uint64_t now_ms;                /* of the last tick */
};

struct store_watch_cache *store_watch_cache_new(void)
{
    struct store_watch_cache *cache = TT_NEW(struct store_watch_cache);
    int r = pthread_mutex_init(&cache->lock, NULL);
    TT_ASSERT(r == 0);
    atomic_init(&cache->ticked, UINT64_MAX);
    cache->size_max = CACHE_SIZE_MAX;
    cache->collections = tt_map_new(COLLECTIONS_MAX, tt_free);
    cache->shares = tt_map_new(COLLECTIONS_MAX, tt_free);
    return cache;
}

void store_watch_cache_free(struct store_watch_cache *cache)
{
    for (size_t i = 0; i < cache->count; i++) {
        store_change_unref(&cache->entries[i].change);
    }
    (void)pthread_mutex_destroy(&cache->lock); /* fails only if it is locked */
    tt_map_free(cache->collections);
    tt_map_free(cache->shares);
    tt_free(cache->entries);
    tt_free(cache);
}

/* ---- eviction ---- */

static uint64_t item_size(const struct tt_item *item)
{
    return ENTRY_OVERHEAD + (item != NULL ? store_item_bytes(item) : 0);
}

/* Returns the size of a change's larger item. One is enough, because the new item is either still
 * in the store or the previous item of a later change. */
static uint64_t change_size(const struct tt_change *change)
{
    return tt_u64_max(item_size(change->item), item_size(change->prev));
}

static void mark_evicted(struct collection *collection, uint64_t revision)
{
    collection->evicted = tt_u64_max(collection->evicted, revision);
    collection->resource->evicted = tt_u64_max(collection->resource->evicted, revision);
}

/* Evicts the changes up to the floor, those of bypassed shares, and the oldest changes of each
 * share that exceeds `share_max` bytes. */
static void evict(struct store_watch_cache *cache, uint64_t share_max)
{
    size_t kept = 0;
    for (size_t i = 0; i < cache->count; i++) {
        const struct entry *entry = &cache->entries[i];
        struct share *share = entry->collection->share;
        if (entry->change.revision > cache->floor && share->size <= share_max &&
            share->bypass_ms <= cache->now_ms) {
            cache->entries[kept++] = *entry;
            continue;
        }
        uint64_t size = change_size(&entry->change);
        share->size -= size;
        cache->size -= size;
        mark_evicted(entry->collection, entry->change.revision);
        store_change_unref(&entry->change);
    }
    cache->count = kept;
    cache->capacity = kept + 1;
    cache->entries = tt_xrealloc(cache->entries, cache->capacity * sizeof *cache->entries);
}

/* Returns the size of the cache if no share exceeded `share_max` bytes. */
static uint64_t size_within(const struct store_watch_cache *cache, uint64_t share_max)
{
    struct tt_str name;
    void *share;
    uint64_t size = 0;
    for (size_t cursor = 0; tt_map_next(cache->shares, &cursor, &name, &share);) {
        size += tt_u64_min(((const struct share *)share)->size, share_max);
    }
    return size;
}

/* Frees at least a quarter of the cache, so that the cost of an eviction is amortized. */
static void make_room(struct store_watch_cache *cache)
{
    uint64_t share_max = cache->size_max, target = cache->size_max / 4 * 3;
    while (size_within(cache, share_max) > target) {
        share_max /= 2;
    }
    for (uint64_t i = 0, step = share_max / 2; i < BISECTIONS; i++, step /= 2) {
        share_max += size_within(cache, share_max + step) <= target ? step : 0;
    }
    evict(cache, share_max);
}

/* Removes the shares or collections without a change after `floor`. No entry refers to them. */
static void remove_unused(struct tt_map *map, uint64_t floor)
{
    struct tt_str name;
    void *latest;
    for (size_t cursor = 0; tt_map_next(map, &cursor, &name, &latest);) {
        if (*(const uint64_t *)latest <= floor) {
            (void)tt_map_remove(map, name); /* known to exist */
        }
    }
}

/* Records a sample and evicts the changes up to the oldest one. */
static void take_sample(struct store_watch_cache *cache)
{
    memmove(cache->samples, cache->samples + 1, (SAMPLE_COUNT - 1) * sizeof(uint64_t));
    cache->samples[SAMPLE_COUNT - 1] = cache->revision;
    cache->floor = tt_u64_max(cache->floor, cache->samples[0]);
    evict(cache, UINT64_MAX);
    remove_unused(cache->collections, cache->floor);
    remove_unused(cache->shares, cache->floor);
}

/* ---- reading the history ---- */

/* Returns `key` through its slash number `count`, or through its last slash if it has fewer. */
static struct tt_str prefix_of(struct tt_str key, unsigned count)
{
    size_t size = 0;
    for (unsigned i = 0; i < count; i++) {
        size += (size_t)(tt_str_find(tt_str_skip(key, size), '/') + 1);
    }
    return tt_str_head(key, size);
}

/* Returns the value for `name`, which is `size` zero bytes if new, or NULL if the map is full. */
static void *find_or_add(struct tt_map *map, struct tt_str name, size_t size)
{
    void *value = tt_map_get(map, name);
    if (value == NULL) {
        value = tt_xcalloc(1, size);
        if (tt_map_set(map, name, value, NULL) != TT_OK) {
            tt_free(TT_TAKE(value));
        }
    }
    return value;
}

/* Returns the collection with a namespace's key prefix, or NULL if the cache cannot add it. */
static struct collection *collection_of(struct store_watch_cache *cache, struct tt_str prefix)
{
    struct collection *collection = find_or_add(cache->collections, prefix, sizeof *collection);
    if (collection == NULL || collection->resource != NULL) {
        return collection;
    }
    struct tt_str resource = prefix_of(prefix, RESOURCE_SLASHES);
    struct tt_str ns = tt_str_skip(prefix, resource.len); /* with its slash */
    collection->share = find_or_add(cache->shares, ns.len > 1 ? ns : prefix, sizeof(struct share));
    if (collection->share != NULL && ns.len > 0) { /* an object's key has all four slashes */
        collection->resource = find_or_add(cache->collections, resource, sizeof *collection);
    }
    return collection->resource != NULL ? collection : NULL;
}

/* Counts a write, and reports whether its share bypasses the cache. Changes that replace half of
 * the cache within a second would be evicted before they leave the history. */
static bool is_bypassed(struct store_watch_cache *cache, struct share *share, uint64_t size)
{
    if (cache->now_ms >= share->burst_ms) {
        share->burst_ms = cache->now_ms + BURST_MS;
        share->burst_size = 0;
    }
    share->burst_size += size;
    if (share->burst_size > cache->size_max / 2) {
        share->bypass_ms = share->burst_ms + BURST_MS;
        if (share->size > 0) {
            evict(cache, UINT64_MAX);
        }
    }
    return share->bypass_ms > cache->now_ms;
}

static void add_change(struct store_watch_cache *cache, struct collection *collection,
                       const struct tt_change *change)
{
    struct share *share = collection->share;
    collection->latest = collection->resource->latest = share->latest = change->revision;
    if (is_bypassed(cache, share, item_size(change->item != NULL ? change->item : change->prev))) {
        mark_evicted(collection, change->revision);
        return;
    }
    if (cache->count == cache->capacity) {
        cache->capacity = 2 * cache->capacity + 1;
        cache->entries = tt_xrealloc(cache->entries, cache->capacity * sizeof *cache->entries);
    }
    cache->entries[cache->count++] = (struct entry){store_change_ref(change), collection};
    share->size += change_size(change);
    cache->size += change_size(change);
    if (cache->size > cache->size_max) {
        make_room(cache);
    }
}

/* Prefetches the header and key of a change's item, which another thread has written. */
static void prefetch_change(const struct store_history *history, uint64_t revision)
{
    const char *item = revision <= history->revision
                           ? (const char *)store_history_get(history, revision)->item
                           : NULL;
    if (item != NULL) {
        __builtin_prefetch(item);
        __builtin_prefetch(item + 64);
        __builtin_prefetch(item + 128);
    }
}

/* Reads the changes up to `last`, which `history` must have reached. */
static void read_history(struct store_watch_cache *cache, const struct store_history *history,
                         uint64_t last)
{
    struct collection *collection = NULL;
    struct tt_str prefix = TT_STR(""); /* of `collection`; borrowed from the history */
    if (cache->revision < history->compacted) {
        cache->floor = cache->revision = history->compacted;
    }
    while (cache->revision < last) {
        const struct store_change *next = store_history_get(history, ++cache->revision);
        TT_ASSERT(next->item != NULL || next->prev != NULL);
        const struct tt_change change = {cache->revision, next->item,
                                         next->prev != NULL ? &next->prev->item : NULL};
        struct tt_str key = change.item != NULL ? change.item->key : change.prev->key;
        prefetch_change(history, change.revision + PREFETCH_CHANGES);
        if (!tt_str_starts(key, TT_STR("o/"))) {
            continue;
        }
        if (collection == NULL || !tt_str_starts(key, prefix)) {
            prefix = prefix_of(key, NAMESPACE_SLASHES);
            collection = collection_of(cache, prefix);
        }
        if (collection != NULL) {
            add_change(cache, collection, &change);
        } else {
            cache->floor = change.revision;
        }
    }
}

void tt_watch_cache_tick(const struct tt_version *version, uint64_t now_ms)
{
    struct store_watch_cache *cache = version->state.watch_cache;
    if (pthread_mutex_trylock(&cache->lock) != 0) {
        return; /* the holder reads the history */
    }
    cache->now_ms = tt_u64_max(cache->now_ms, now_ms);
    uint64_t limit = tt_usage_limits(version).total / STORE_LIMIT_DIVISOR;
    cache->size_max = limit > 0 ? tt_u64_min(limit, CACHE_SIZE_MAX) : CACHE_SIZE_MAX;
    read_history(cache, &version->state.history, tt_version_revision(version));
    atomic_store_explicit(&cache->ticked, cache->revision, memory_order_relaxed);
    if (now_ms >= cache->sample_ms) {
        cache->sample_ms = now_ms + SAMPLE_MS;
        take_sample(cache);
    }
    (void)pthread_mutex_unlock(&cache->lock); /* fails only for an invalid mutex */
}

void store_watch_cache_catch_up(struct store_watch_cache *cache,
                                const struct store_history *history, uint64_t revision)
{
    if (atomic_load_explicit(&cache->ticked, memory_order_relaxed) < revision) {
        (void)pthread_mutex_lock(&cache->lock); /* fails only for an invalid mutex */
        read_history(cache, history, revision);
        (void)pthread_mutex_unlock(&cache->lock);
    }
}

/* ---- reading the cache ---- */

/* Returns the index of the first entry after `revision`. */
static size_t first_after(const struct store_watch_cache *cache, uint64_t revision)
{
    size_t low = 0, high = cache->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (cache->entries[middle].change.revision <= revision) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Copies up to `count_max` of the collection's changes into the reader. */
static void copy_changes(const struct store_watch_cache *cache, const struct collection *collection,
                         size_t count_max, struct tt_change_reader *reader)
{
    uint64_t last = tt_u64_min(collection->latest, reader->end);
    size_t capacity = 0;
    for (size_t i = first_after(cache, reader->revision);
         i < cache->count && cache->entries[i].change.revision <= last; i++) {
        const struct entry *entry = &cache->entries[i];
        if (entry->collection != collection && entry->collection->resource != collection) {
            continue;
        }
        if (reader->count == count_max) {
            reader->end = entry->change.revision - 1;
            return;
        }
        if (reader->count == capacity) {
            capacity = 2 * capacity + 1;
            reader->cached = tt_xrealloc(reader->cached, capacity * sizeof *reader->cached);
        }
        reader->cached[reader->count++] = store_change_ref(&entry->change);
    }
}

/* Fills a reader, whose version and revision are set, from the cache. Returns false if the cache
 * lacks one of the changes, unless it can skip them by advancing up to the revision `skip_max`. */
static bool read_cache(struct tt_change_reader *reader, struct tt_str scope, size_t count_max,
                       uint64_t skip_max)
{
    struct store_watch_cache *cache = reader->version->state.watch_cache;
    reader->is_cached = true;
    reader->end = tt_version_revision(reader->version);
    /* The store is empty while a snapshot is being installed. */
    if (reader->revision > reader->end || !tt_str_starts(scope, TT_STR("o/"))) {
        return false;
    }
    (void)pthread_mutex_lock(&cache->lock); /* fails only for an invalid mutex */
    read_history(cache, &reader->version->state.history, reader->end);
    const struct collection *collection =
        tt_map_get(cache->collections, prefix_of(scope, NAMESPACE_SLASHES));
    uint64_t oldest = tt_u64_max(cache->floor, collection != NULL ? collection->evicted : 0);
    reader->revision = tt_u64_max(reader->revision, tt_u64_min(oldest, skip_max));
    bool is_complete = oldest <= reader->revision;
    if (is_complete && collection != NULL) {
        copy_changes(cache, collection, count_max, reader);
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return is_complete;
}

static int expired(uint64_t revision, struct tt_err *err)
{
    return TT_FAIL(err, TT_EEXPIRED, "revision %" PRIu64 " was compacted", revision);
}

int tt_change_reader_init(struct tt_change_reader *reader, const struct tt_version *version,
                          struct tt_str scope, uint64_t after, struct tt_err *err)
{
    *reader = (struct tt_change_reader){.revision = after, .version = version};
    if (after >= tt_version_compacted(version)) {
        return tt_history_seek(version, after, &reader->history, err);
    }
    return read_cache(reader, scope, TT_CHANGE_READER_CACHED_MAX, 0) ? TT_OK : expired(after, err);
}

int tt_change_reader_init_oldest(struct tt_change_reader *reader, const struct tt_version *version,
                                 struct tt_str scope, uint64_t after, struct tt_err *err)
{
    uint64_t compacted = tt_version_compacted(version);
    *reader = (struct tt_change_reader){.revision = after, .version = version};
    return after < compacted && read_cache(reader, scope, TT_CHANGE_READER_CACHED_MAX, compacted)
               ? TT_OK
               : tt_change_reader_init(reader, version, scope, tt_u64_max(after, compacted), err);
}

bool tt_change_reader_next(struct tt_change_reader *reader, struct tt_change *ret_change)
{
    if (reader->next < reader->count) {
        *ret_change = reader->cached[reader->next++];
    } else if (reader->is_cached) {
        reader->revision = reader->end;
        return false;
    } else if (!tt_history_next(reader->version, &reader->history, ret_change)) {
        return false;
    }
    reader->revision = ret_change->revision;
    return true;
}

void tt_change_reader_fini(struct tt_change_reader *reader)
{
    for (size_t i = 0; i < reader->count; i++) {
        store_change_unref(&reader->cached[i]);
    }
    tt_free(TT_TAKE(reader->cached));
    reader->count = 0;
}

int tt_watch_cache_scan(struct tt_version *version, const struct tt_cached_range *range,
                        struct tt_scan **ret_scan, struct tt_err *err)
{
    struct tt_change_reader reader = {.revision = range->revision, .version = version};
    if (!read_cache(&reader, range->scope, range->changes_max, 0) ||
        reader.end < tt_version_revision(version)) {
        tt_change_reader_fini(&reader);
        return expired(range->revision, err);
    }
    *ret_scan = store_scan_before(version, range->from, range->to, reader.cached, reader.count);
    return TT_OK;
}
