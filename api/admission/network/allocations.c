/* Maps the store key of a Service to the values of one item. Callers use different versions, so an
 * entry can be older or newer than the item that a scan finds. */
#include "api/admission/network/allocations.h"

#include "base/map.h"
#include "lib/json/find.h"
#include "model/kinds/network/service_address.h"

enum { PORT_DIGITS = 5, ENTRY_SCAN_SIZE = 64 /* bytes that a cached Service counts as */ };

struct entry {
    uintptr_t item; /* with `revision`, identifies the item, which may have been freed */
    uint64_t revision;
    size_t count;
    uint32_t values[];
};
struct scan {
    struct tt_map *cache;
    struct tt_str skipped;
    const struct tt_allocation_visitor *visitor;
    size_t count;
    uint64_t read_size;
};

static void read_port(struct tt_str digits, const struct tt_allocation_visitor *visitor)
{
    uint64_t port;
    if (tt_str_to_u64(digits, &port) && port >= TT_NODE_PORT_FIRST && port <= TT_NODE_PORT_LAST) {
        visitor->each(visitor->ctx, TT_SERVICE_ADDRESSES + port - TT_NODE_PORT_FIRST);
    }
}

/* Builds no document. Within the ports, the schema defines every key. */
void tt_allocations_read(struct tt_str json, const struct tt_allocation_visitor *visitor)
{
    const struct tt_str member = TT_STR("\"nodePort\":");
    struct tt_str spec = tt_json_find_value(json, TT_STR("spec"));
    struct tt_str value = tt_json_find_value(spec, TT_STR("clusterIP"));
    uint32_t address;
    if (value.len > 2 && tt_ipv4_parse(tt_str(value.ptr + 1, value.len - 2), &address) &&
        tt_cidr_has(tt_service_range(), address)) {
        visitor->each(visitor->ctx, address - TT_SERVICE_RANGE_FIRST);
    }
    struct tt_str rest = tt_json_find_value(spec, TT_STR("ports"));
    ptrdiff_t at;
    while ((at = tt_str_find_str(rest, member)) >= 0) {
        rest = tt_str_skip(rest, (size_t)at + member.len);
        read_port(tt_str_head(rest, PORT_DIGITS), visitor);
    }
    read_port(tt_json_find_value(spec, TT_STR("healthCheckNodePort")), visitor);
}

static void append_value(void *ctx, uint64_t value)
{
    struct entry **entry = ctx;
    *entry = tt_xrealloc(*entry, sizeof **entry + ((*entry)->count + 1) * sizeof(uint32_t));
    (*entry)->values[(*entry)->count++] = (uint32_t)value;
}

static void visit_entry(const struct entry *entry, const struct tt_allocation_visitor *visitor)
{
    for (size_t i = 0; i < entry->count; i++) {
        visitor->each(visitor->ctx, entry->values[i]);
    }
}

static int visit_service(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct scan *scan = ctx;
    (void)err;
    scan->count++;
    if (tt_str_eq(item->key, scan->skipped) || item->value.codec != TT_CODEC_JSON) {
        return TT_OK;
    }
    const struct entry *cached = tt_map_get(scan->cache, item->key);
    if (cached != NULL && cached->item == (uintptr_t)item &&
        cached->revision == item->mod_revision) {
        visit_entry(cached, scan->visitor);
        return TT_OK;
    }
    struct entry *entry = TT_NEW(struct entry);
    entry->item = (uintptr_t)item;
    entry->revision = item->mod_revision;
    tt_allocations_read(item->value.bytes, &(struct tt_allocation_visitor){append_value, &entry});
    scan->read_size += item->value.bytes.len;
    visit_entry(entry, scan->visitor);
    if (tt_map_set(scan->cache, item->key, entry, NULL) != TT_OK) {
        tt_free(entry); /* the cache is full */
    }
    return TT_OK;
}

static void remove_deleted(struct tt_map *cache, const struct tt_version *version)
{
    struct tt_str key;
    void *entry;
    for (size_t i = 0; tt_map_next(cache, &i, &key, &entry);) {
        if (tt_version_get(version, key) == NULL) {
            (void)tt_map_remove(cache, key); /* present */
        }
    }
}

int tt_allocations_each(const struct tt_admission *admission, struct tt_str ns,
                        struct tt_str skipped, const struct tt_allocation_visitor *visitor,
                        struct tt_err *err)
{
    const struct tt_object_ref services = {.resource = TT_STR("services"), .ns = ns};
    const struct tt_admission reader = {.version = admission->version};
    struct scan scan = {
        .cache = tt_kinds_lock_cache(admission->kinds), .skipped = skipped, .visitor = visitor};
    int r = admission_each(&reader, &services, visit_service, &scan, err);
    if (ns.len == 0 && tt_map_count(scan.cache) > scan.count) {
        remove_deleted(scan.cache, admission->version);
    }
    tt_kinds_unlock_cache(admission->kinds);
    if (admission->scanned_size != NULL) {
        *admission->scanned_size += scan.read_size + scan.count * ENTRY_SCAN_SIZE;
    }
    return r;
}
