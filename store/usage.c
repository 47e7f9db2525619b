/* Only the writer changes the totals. It reads the map of namespaces without the lock and takes the
 * lock only to add or remove an entry, so readers do not delay ordinary writes. */
#include "store/usage.h"

#include <pthread.h>

#include "base/map.h"
#include "store/apply.h"

#define PODS_PREFIX       "o/core/pods/"
#define DELIVERIES_PREFIX "o/site.tutti.dev/deliveries/"

enum {
    ROW_OVERHEAD = 256,  /* the item's header, the tree, and the garbage collector's index */
    POD_OVERHEAD = 1024, /* also the indexes of the scheduler and the workload controllers */
    COLD_DIVISOR = 8,    /* a value on disk uses memory only while it is written or read */
    /* Any write of an object, including a deletion, can move it back into memory unchecked. */
    OBJECT_DISCOUNT_MAX = 1024,
};

struct counter {
    _Atomic uint64_t bytes;
};
struct store_usage {
    pthread_mutex_t lock;      /* guards the set of entries in `namespaces` */
    struct tt_map *namespaces; /* owned; name → struct counter, never 0 */
    struct counter total;
    _Atomic uint64_t limit, namespace_limit, excess, disk_size;
};

static void lock(struct store_usage *usage)
{
    int r = pthread_mutex_lock(&usage->lock);
    TT_ASSERT(r == 0);
}

static void unlock(struct store_usage *usage)
{
    int r = pthread_mutex_unlock(&usage->lock);
    TT_ASSERT(r == 0);
}

struct store_usage *store_usage_new(void)
{
    struct store_usage *usage = TT_NEW(struct store_usage);
    int r = pthread_mutex_init(&usage->lock, NULL);
    TT_ASSERT(r == 0);
    store_usage_clear(usage);
    return usage;
}

void store_usage_free(struct store_usage *usage)
{
    tt_map_free(usage->namespaces);
    (void)pthread_mutex_destroy(&usage->lock); /* fails only if it is locked */
    tt_free(usage);
}

void store_usage_clear(struct store_usage *usage)
{
    enum { NAMESPACES_MAX = 1 << 24 };
    lock(usage);
    tt_map_free(usage->namespaces);
    usage->namespaces = tt_map_new(NAMESPACES_MAX, tt_free);
    unlock(usage);
    atomic_store(&usage->total.bytes, 0);
}

uint64_t tt_usage_of_row(struct tt_str key, size_t value_size)
{
    return key.len + value_size +
           (tt_str_starts(key, TT_STR(PODS_PREFIX)) ? POD_OVERHEAD : ROW_OVERHEAD);
}

struct tt_str tt_usage_namespace_of(struct tt_str key, const struct tt_value *value)
{
    if (!tt_str_starts(key, TT_STR("o/"))) {
        return value->codec == TT_CODEC_SEALED ? TT_STR("") : value->key_id;
    }
    struct tt_str rest = key, part = TT_STR("");
    for (int i = 0; i < 4; i++) { /* o/GROUP/RESOURCE/NAMESPACE/NAME */
        if (!tt_str_cut(&rest, '/', &part)) {
            return TT_STR("");
        }
    }
    /* A Delivery is stored in the namespace of a site, which all tenants share. Its name begins
     * with the namespace that placed it. */
    if (tt_str_starts(key, TT_STR(DELIVERIES_PREFIX)) && !tt_str_cut(&rest, '.', &part)) {
        return TT_STR("");
    }
    return part;
}

uint64_t tt_usage_of_item(const struct tt_item *item)
{
    size_t size = item->value.bytes.len;
    size_t discount = store_item_of(item)->is_cold ? size - size / COLD_DIVISOR : 0;
    if (discount > OBJECT_DISCOUNT_MAX && tt_str_starts(item->key, TT_STR("o/"))) {
        discount = OBJECT_DISCOUNT_MAX;
    }
    return tt_usage_of_row(item->key, size - discount);
}

/* Adds `delta` modulo 2^64 and returns the sum. A counter has one writer, so this needs no atomic
 * read-modify-write. */
static uint64_t adjust(struct counter *counter, uint64_t delta)
{
    uint64_t sum = atomic_load_explicit(&counter->bytes, memory_order_relaxed) + delta;
    atomic_store_explicit(&counter->bytes, sum, memory_order_relaxed);
    return sum;
}

void store_usage_add(struct store_usage *usage, const struct tt_item *item)
{
    struct tt_str ns = tt_usage_namespace_of(item->key, &item->value);
    uint64_t cost = tt_usage_of_item(item);
    (void)adjust(&usage->total, cost);
    if (ns.len == 0) {
        return;
    }
    struct counter *counter = tt_map_get(usage->namespaces, ns);
    if (counter != NULL) {
        (void)adjust(counter, cost);
        return;
    }
    counter = tt_xmalloc(sizeof *counter);
    atomic_init(&counter->bytes, cost);
    lock(usage);
    if (tt_map_set(usage->namespaces, ns, counter, NULL) != TT_OK) {
        tt_free(counter); /* the namespace counts only towards the total */
    }
    unlock(usage);
}

void store_usage_remove(struct store_usage *usage, const struct tt_item *item)
{
    struct tt_str ns = tt_usage_namespace_of(item->key, &item->value);
    uint64_t cost = tt_usage_of_item(item);
    (void)adjust(&usage->total, -cost);
    struct counter *counter = ns.len > 0 ? tt_map_get(usage->namespaces, ns) : NULL;
    if (counter != NULL && adjust(counter, -cost) == 0) {
        lock(usage);
        (void)tt_map_remove(usage->namespaces, ns);
        unlock(usage);
    }
}

uint64_t store_usage_limit(const struct store_usage *usage)
{
    return usage->limit;
}

void tt_store_set_limits(struct tt_store *store, struct tt_store_limits limits)
{
    store->usage->limit = limits.total;
    store->usage->namespace_limit = limits.per_namespace;
}

struct tt_store_limits tt_usage_limits(const struct tt_version *version)
{
    const struct store_usage *usage = version->state.usage;
    return (struct tt_store_limits){usage->limit, usage->namespace_limit};
}

void tt_store_set_excess(struct tt_store *store, uint64_t bytes)
{
    store->usage->excess = bytes;
}

void tt_store_set_disk_size(struct tt_store *store, uint64_t bytes)
{
    store->usage->disk_size = bytes;
}

uint64_t tt_usage_disk_size(const struct tt_version *version)
{
    return version->state.usage->disk_size;
}

uint64_t tt_usage_total(const struct tt_version *version)
{
    return version->state.usage->total.bytes;
}

uint64_t tt_usage_counted(const struct tt_version *version)
{
    uint64_t total = tt_usage_total(version), excess = version->state.usage->excess;
    return total > excess ? total - excess : 0;
}

uint64_t tt_usage_in(const struct tt_version *version, struct tt_str ns)
{
    struct store_usage *usage = version->state.usage;
    lock(usage);
    const struct counter *counter = tt_map_get(usage->namespaces, ns);
    uint64_t bytes = counter != NULL ? counter->bytes : 0;
    unlock(usage);
    return bytes;
}

void tt_usage_namespaces(const struct tt_version *version, struct tt_buf *names)
{
    struct store_usage *usage = version->state.usage;
    struct tt_str name;
    void *counter;
    lock(usage);
    for (size_t cursor = 0; tt_map_next(usage->namespaces, &cursor, &name, &counter);) {
        tt_buf_str(names, name);
        tt_buf_char(names, '\n');
    }
    unlock(usage);
}
