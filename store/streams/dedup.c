/* Finds duplicate records (stream.h) through one open-addressing table for each stream, which maps
 * an ID to the offset of its newest record. Entries are never removed: a hit is checked against the
 * tree, and a table that is half full is rebuilt without the entries that left the window. A stream
 * without a table gets one from its recent batches, so all members reach the same decisions whether
 * or not they have restarted. */
#include "store/streams/tree.h"

#include "base/intmath.h"
#include "base/map.h"
#include "base/queue.h"
#include "base/siphash.h"

enum { SLOTS_MIN = 16, STREAMS_MAX = 1 << 24 };

struct slot {
    uint64_t id; /* 0: empty */
    uint64_t offset;
};
struct table {
    struct tt_list link; /* in dedup->by_use */
    struct tt_str name;  /* the map's key */
    uint64_t used_ms;
    struct slot *slots;
    size_t slot_count; /* a power of two */
    size_t count;
};
struct store_dedup {
    struct tt_map *tables; /* stream name → struct table */
    struct tt_list by_use; /* least recently used first */
};
/* The stream that is being appended to. */
struct window {
    const struct store_tree *tree;
    struct tt_str name;
    struct tt_stream_info head; /* before the append */
    uint64_t time_ms;
};

static void table_free(void *value)
{
    struct table *table = value;
    tt_list_remove(&table->link);
    tt_free(table->slots);
    tt_free(table);
}

struct store_dedup *store_dedup_new(void)
{
    struct store_dedup *dedup = TT_NEW(struct store_dedup);
    dedup->tables = tt_map_new(STREAMS_MAX, table_free);
    tt_list_init(&dedup->by_use);
    return dedup;
}

void store_dedup_free(struct store_dedup *dedup)
{
    tt_map_free(dedup->tables);
    tt_free(dedup);
}

size_t store_dedup_slot_count(const struct store_dedup *dedup, struct tt_str name)
{
    const struct table *table = tt_map_get(dedup->tables, name);
    return table != NULL ? table->slot_count : 0;
}

void store_dedup_forget(struct store_dedup *dedup, struct tt_str name)
{
    (void)tt_map_remove(dedup->tables, name); /* it may have no table */
}

static uint64_t window_start(const struct window *window)
{
    uint64_t next = window->head.next;
    return tt_u64_max(window->head.first, next - tt_u64_min(next, TT_STREAM_DEDUP_COUNT));
}

static bool is_recent(const struct window *window, uint64_t time_ms)
{
    return window->time_ms - time_ms <= TT_STREAM_DEDUP_MS;
}

/* Returns the slot that has `id` or would receive it. Publishers choose the IDs, so the position
 * comes from a keyed hash. */
static struct slot *find(const struct table *table, uint64_t id)
{
    size_t mask = table->slot_count - 1;
    size_t at = tt_keyed_hash(tt_str((const char *)&id, sizeof id)) & mask;
    while (table->slots[at].id != 0 && table->slots[at].id != id) {
        at = (at + 1) & mask;
    }
    return &table->slots[at];
}

static void make_room(struct table *table, uint64_t start)
{
    if (2 * table->count < table->slot_count) {
        return;
    }
    TT_AUTO_FREE struct slot *old = table->slots;
    size_t old_count = table->slot_count;
    table->count = 0;
    for (size_t i = 0; i < old_count; i++) {
        table->count += old[i].id != 0 && old[i].offset >= start;
    }
    for (table->slot_count = SLOTS_MIN; table->slot_count < 3 * table->count;) {
        table->slot_count *= 2;
    }
    table->slots = tt_xcalloc(table->slot_count, sizeof *table->slots);
    for (size_t i = 0; i < old_count; i++) {
        if (old[i].id != 0 && old[i].offset >= start) {
            *find(table, old[i].id) = old[i];
        }
    }
}

static void set(struct table *table, struct slot *slot, struct slot entry, uint64_t start)
{
    table->count += slot->id == 0;
    *slot = entry;
    make_room(table, start);
}

static void load(struct table *table, const struct window *window)
{
    uint64_t start = window_start(window);
    struct store_batch batch;
    struct tt_stream_record record;
    for (uint64_t end = window->head.next; end > start; end = tt_u64_min(batch.first, end - 1)) {
        if (!store_batch_find(window->tree, window->name, end - 1, &batch) ||
            !is_recent(window, batch.time_ms)) {
            return;
        }
        for (uint64_t at = batch.first; store_record_take(&batch.records, &record); at++) {
            struct slot *slot = record.id != 0 ? find(table, record.id) : NULL;
            if (slot != NULL && (slot->id == 0 || slot->offset < at)) {
                set(table, slot, (struct slot){record.id, at}, start);
            }
        }
    }
}

static struct table *table_get(struct store_dedup *dedup, const struct window *window)
{
    if (!tt_list_empty(&dedup->by_use)) {
        const struct table *oldest = TT_CONTAINER_OF(dedup->by_use.next, struct table, link);
        if (!is_recent(window, oldest->used_ms) || tt_map_count(dedup->tables) == STREAMS_MAX) {
            store_dedup_forget(dedup, oldest->name);
        }
    }
    struct table *table = tt_map_get(dedup->tables, window->name);
    if (table == NULL) {
        table = TT_NEW(struct table);
        tt_list_init(&table->link);
        make_room(table, 0);
        int r = tt_map_set(dedup->tables, window->name, table, NULL);
        TT_ASSERT(r == TT_OK); /* a full map has just lost an entry */
        table->name = tt_map_key(dedup->tables, window->name);
        load(table, window);
    }
    table->used_ms = window->time_ms;
    tt_list_remove(&table->link);
    tt_list_push_back(&dedup->by_use, &table->link);
    return table;
}

static bool is_duplicate(const struct window *window, const struct slot *slot)
{
    struct store_batch batch;
    if (slot->id == 0 || slot->offset < window_start(window)) {
        return false;
    }
    return slot->offset >= window->head.next || /* earlier in the same append */
           (store_batch_find(window->tree, window->name, slot->offset, &batch) &&
            is_recent(window, batch.time_ms));
}

uint64_t store_dedup_filter(struct store_dedup *dedup, const struct store_tree *tree,
                            const struct tt_txn_op *op, uint64_t time_ms, struct tt_buf *kept)
{
    struct store_stream_key key;
    const struct window window = {
        tree, op->key, store_stream_head(tree, store_stream_key(&key, 'h', op->key)), time_ms};
    struct table *table = table_get(dedup, &window);
    struct tt_stream_record record;
    uint64_t count = 0;
    for (struct tt_str rest = op->value.bytes; store_record_take(&rest, &record);) {
        if (record.id != 0) {
            struct slot *slot = find(table, record.id);
            if (is_duplicate(&window, slot)) {
                continue;
            }
            set(table, slot, (struct slot){record.id, window.head.next + count},
                window_start(&window));
        }
        tt_stream_encode(kept, record.id, record.bytes);
        count++;
    }
    return count;
}
