/* Applies commands.
 * tt_store_apply decodes and validates the whole command before it changes the working copy.
 * Nothing can fail after that, so a transaction is atomic without rollback. It then advances the
 * time, removes expired exactly-once entries, returns the recorded result for a known request ID,
 * checks the compares, and gives each put or delete its own revision. tt_store_publish turns the
 * working copy into a version (a struct copy; the trees are shared) and opens the next batch.
 * Failure modes: TT_ECORRUPT, before anything has changed. A failed compare is not an apply error;
 * it is reported as TT_ECONFLICT in the result. */
#include "store/apply.h"

#include <inttypes.h>

#include "base/intmath.h"
#include "store/cache/watch_cache.h"
#include "store/hash.h"
#include "store/streams/tree.h"
#include "store/usage.h"
#include "store/write_rate.h"

enum {
    HISTORY_BYTES_MAX = 64 << 20,
    HISTORY_BURST_BYTES_MAX = 256 << 20, /* while the changes are recent */
    HISTORY_MS_MAX = 300000,
    HISTORY_MS_KEEP = 290000,
    DECODER_SIZE_MAX = 8 << 20 /* a command of 2 MiB and its message structs */
};
enum chain_tag { CHAIN_DELETE = 4, CHAIN_COMPACT = 5, CHAIN_LEVEL = 6, CHAIN_LEAP = 7 };

static void state_init(struct tt_store *store)
{
    store->state = (struct store_state){.usage = store->usage,
                                        .write_rate = store->write_rate,
                                        .watch_cache = store->watch_cache,
                                        .feature_level = STORE_FEATURE_LEVEL_FIRST};
    store_usage_clear(store->usage);
}

struct tt_store *tt_store_new(void)
{
    struct tt_store *store = TT_NEW(struct tt_store);
    store->usage = store_usage_new();
    store->write_rate = tt_write_rate_new(TT_WRITE_BURST_MS, TT_WRITE_WAIT_MS_MAX);
    store->watch_cache = store_watch_cache_new();
    state_init(store);
    tt_list_init(&store->listeners);
    store->once = store_once_new();
    store->dedup = store_dedup_new();
    store_decoder_init(&store->decoder, DECODER_SIZE_MAX);
    store->writer.batch = 1;
    store->lineage = store_lineage_new(&store->slot, &store->state, store->writer.batch++, NULL);
    return store;
}

void tt_store_free(struct tt_store *store)
{
    if (!store) {
        return;
    }
    store_publish_quietly(store);
    store_watch_cache_free(store->watch_cache);
    store_lineage_close(store->lineage, &store->slot);
    store_once_free(store->once);
    store_dedup_free(store->dedup);
    store_usage_free(store->usage);
    tt_write_rate_free(store->write_rate);
    store_decoder_fini(&store->decoder);
    tt_free(store);
}

void tt_store_reclaim_with(struct tt_store *store, struct tt_store_reclaimer *reclaimer)
{
    TT_ASSERT(store->state.index == 0);
    store->reclaimer = reclaimer;
    store->lineage->reclaimer = reclaimer;
}

void tt_store_mark(struct tt_store *store, enum tt_store_mark mark, struct tt_str prefix)
{
    store->marks[mark] = prefix;
    store->state.marked[mark] = store->state.history.revision; /* earlier changes are unknown */
}

/* Updates the revision of each marked prefix that matches `key`. Call it after the change. */
static void update_marks(struct tt_store *store, struct tt_str key)
{
    for (size_t i = 0; i < TT_MARK_COUNT; i++) {
        if (store->marks[i].len > 0 && tt_str_starts(key, store->marks[i])) {
            store->state.marked[i] = store->state.history.revision;
        }
    }
}

void tt_store_clear(struct tt_store *store)
{
    store_publish_quietly(store);
    store_lineage_end(store->lineage, &store->slot);
    state_init(store);
    store_once_free(store->once);
    store->once = store_once_new();
    store_dedup_free(store->dedup);
    store->dedup = store_dedup_new();
    store->lineage =
        store_lineage_new(&store->slot, &store->state, store->writer.batch++, store->reclaimer);
}

void store_discard(struct tt_store *store)
{
    struct store_garbage_list all = {0};
    TT_ASSERT(!store->dirty && !store->writer.retired.first); /* everything belongs to this batch */
    store_tree_collect(&store->state.rows, &all);
    store_tree_collect(&store->state.onces, &all);
    store_tree_collect(&store->state.streams, &all);
    store_history_collect(&store->state.history, &all);
    store_garbage_list_free(&all);
    state_init(store);
    store_once_free(store->once);
    store->once = store_once_new();
}

struct tt_version *tt_store_version(struct tt_store *store)
{
    return store_slot_acquire(&store->slot);
}

/* Updates the totals for an item that has moved to the history. */
static void row_removed(struct tt_store *store, const struct store_item *item)
{
    store->state.content_hash -= item->digest;
    store->state.row_bytes -= store_item_bytes(&item->item);
    store_usage_remove(store->usage, &item->item);
}

static void row_added(struct tt_store *store, const struct store_item *item)
{
    store->state.content_hash += item->digest;
    store->state.row_bytes += store_item_bytes(&item->item);
    store_usage_add(store->usage, &item->item);
}

struct store_item *store_row_new(const struct tt_store *store, struct tt_str key,
                                 const struct tt_value *value)
{
    const struct tt_store_reclaimer *reclaimer = store->reclaimer;
    bool is_cold = reclaimer && reclaimer->cold && reclaimer->is_cold(key, value);
    return store_item_new(key, value, store->writer.batch, is_cold ? reclaimer->cold : NULL,
                          is_cold ? tt_usage_namespace_of(key, value) : TT_STR(""));
}

void store_apply_row(struct tt_store *store, struct store_item *item)
{
    struct store_item *replaced = store_tree_put(&store->state.rows, &store->writer, item);
    TT_ASSERT(!replaced); /* snapshot rows have ascending keys */
    row_added(store, item);
}

/* The part of a put that can be prepared before the compares are checked. */
struct put_start {
    struct store_tree_path path; /* path to the key; valid until the next change */
    struct store_item *item;     /* owned; not sealed */
};

/* Prepares a put. Overlaps two cache misses: reading the replaced item and reading the new
 * value. */
static void put_start(const struct tt_store *store, struct tt_str key, const struct tt_value *value,
                      struct put_start *ret_start)
{
    store_tree_find_begin(&store->state.rows, key, &ret_start->path);
    ret_start->item = store_row_new(store, key, value);
}

static void put_finish(struct tt_store *store, struct put_start *start)
{
    struct store_state *state = &store->state;
    uint64_t revision = state->history.revision + 1;
    struct store_item *item = TT_TAKE(start->item);
    struct store_item *prev = store_tree_find_end(&start->path, item->item.key);
    store_item_seal(item, prev ? prev->item.create_revision : revision, revision);
    struct store_item *replaced =
        store_tree_put_at(&state->rows, &store->writer, &start->path, item);
    TT_ASSERT(replaced == prev);
    store_history_append(&state->history, &store->writer, &item->item, prev, state->time_ms);
    update_marks(store, item->item.key);
    state->history_bytes += store_history_bytes(prev);
    state->chain_hash = store_fold(state->chain_hash, item->digest);
    row_added(store, item);
    if (prev) {
        row_removed(store, prev);
    }
}

void store_apply_put(struct tt_store *store, struct tt_str key, const struct tt_value *value)
{
    struct put_start start;
    put_start(store, key, value, &start);
    put_finish(store, &start);
}

/* Applies an edit. The sender compared the revision, so it knew the value. Every edit is still
 * deterministic: head and tail are clamped to the value's size, and an edit that would produce an
 * invalid value changes nothing. */
static void apply_edit(struct tt_store *store, const struct tt_txn_op *op,
                       struct tt_apply_result *ret)
{
    struct put_start start;
    store_tree_find_begin(&store->state.rows, op->key, &start.path);
    const struct store_item *prev = store_tree_find_end(&start.path, op->key);
    if (!prev) {
        return;
    }
    struct tt_value value = prev->item.value;
    struct tt_str head = tt_str_head(value.bytes, op->head);
    struct tt_str rest = tt_str_skip(value.bytes, head.len), between = op->value.bytes;
    struct tt_str tail = tt_str_skip(rest, rest.len - tt_size_min(rest.len, op->tail));
    size_t size = head.len + between.len + tail.len;
    if (value.splice > head.len || size > TT_VALUE_SIZE_MAX) {
        return;
    }
    TT_AUTO_FREE char *bytes = tt_xmalloc(size);
    const struct tt_str parts[] = {head, between, tail};
    char *end = bytes;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        if (parts[i].len > 0) {
            end = (char *)memcpy(end, parts[i].ptr, parts[i].len) + parts[i].len;
        }
    }
    value.bytes = tt_str(bytes, size);
    start.item = store_row_new(store, op->key, &value);
    put_finish(store, &start);
    ret->edited += size;
}

bool store_apply_delete(struct tt_store *store, struct tt_str key)
{
    struct store_state *state = &store->state;
    struct store_item *prev = store_tree_remove(&state->rows, &store->writer, key);
    if (!prev) {
        return false;
    }
    store_history_append(&state->history, &store->writer, NULL, prev, state->time_ms);
    update_marks(store, key);
    state->history_bytes += store_history_bytes(prev);
    state->chain_hash = store_fold(store_fold(state->chain_hash, CHAIN_DELETE), prev->digest);
    row_removed(store, prev);
    return true;
}

/* Checks the compares. Most transactions compare the key of their first put and succeed, so that
 * put is prepared first and the compares reuse its search. */
static bool compares_hold(const struct tt_store *store, const struct tt_txn *txn,
                          struct put_start *first, int32_t *ret_failed)
{
    struct tt_str first_key = first ? txn->ops[0].key : TT_STR_NONE;
    for (size_t i = 0; i < txn->compare_count; i++) {
        const struct tt_compare *compare = &txn->compares[i];
        bool started = first && tt_str_eq(compare->key, first_key);
        const struct store_item *item = started ? store_tree_find_end(&first->path, first_key)
                                                : store_tree_get(&store->state.rows, compare->key);
        if ((item ? item->item.mod_revision : 0) != compare->mod_revision) {
            *ret_failed = (int32_t)i;
            return false;
        }
    }
    return true;
}

static void apply_ops(struct tt_store *store, const struct tt_txn *txn, struct put_start *first,
                      struct tt_apply_result *ret)
{
    uint64_t before = store->state.history.revision;
    struct store_op_result *changes = store->op_results;
    for (size_t i = 0; i < txn->op_count; i++) {
        const struct tt_txn_op *op = &txn->ops[i];
        uint64_t revision = store->state.history.revision, row_count = store->state.rows.count;
        if (op->kind == TT_OP_DELETE) {
            (void)store_apply_delete(store, op->key); /* a missing key is a no-op */
        } else if (op->kind == TT_OP_EDIT) {
            apply_edit(store, op, ret);
        } else if (op->kind == TT_OP_APPEND || op->kind == TT_OP_TRIM) {
            store_stream_apply(store, op);
        } else if (i == 0 && first) {
            put_finish(store, first);
        } else {
            store_apply_put(store, op->key, &op->value);
        }
        changes[i].revision = store->state.history.revision > revision ? revision + 1 : 0;
        changes[i].is_create = store->state.rows.count > row_count;
    }
    if (store->state.feature_level >= STORE_FEATURE_LEVEL_AUDIT) {
        store_audit_txn(store, txn, changes);
    }
    if (store->state.history.revision > before) {
        ret->revision_first = before + 1;
        ret->revision_last = store->state.history.revision;
    }
}

static void apply_txn(struct tt_store *store, const struct tt_txn *txn, struct tt_apply_result *ret)
{
    struct store_state *state = &store->state;
    struct store_once_record record = {
        .time_ms = state->time_ms,
        .actor = txn->actor,
        .request_id = txn->request_id,
    };
    struct store_once_record known;
    store_once_expire(store->once, state, &store->writer);
    if (record.request_id.len > 0 &&
        store_once_find(store->once, record.actor, record.request_id, state->time_ms, &known)) {
        ret->revision_first = known.revision_first;
        ret->revision_last = known.revision_last;
        return;
    }
    struct put_start start;
    struct put_start *first = NULL;
    if (txn->op_count > 0 && txn->ops[0].kind == TT_OP_PUT) {
        first = &start;
        put_start(store, txn->ops[0].key, &txn->ops[0].value, first);
    }
    if (!compares_hold(store, txn, first, &ret->failed_compare)) {
        if (first) {
            tt_item_unref(&first->item->item);
        }
        ret->code = TT_ECONFLICT;
        return;
    }
    apply_ops(store, txn, first, ret);
    if (record.request_id.len > 0) {
        record.sequence = ++state->once_sequence;
        record.revision_first = ret->revision_first;
        record.revision_last = ret->revision_last;
        store_once_add(store->once, state, &store->writer, &record);
    }
}

/* Compacts the history. A revision that is already compacted or in the future is a no-op on every
 * member. */
static void apply_compact(struct tt_store *store, uint64_t revision)
{
    struct store_state *state = &store->state;
    if (revision > state->history.compacted && revision <= state->history.revision) {
        store_watch_cache_catch_up(store->watch_cache, &state->history, revision);
        state->history_bytes -= store_history_compact(&state->history, &store->writer, revision);
        state->chain_hash = store_fold(store_fold(state->chain_hash, CHAIN_COMPACT), revision);
    }
}

static void apply_level(struct tt_store *store, uint32_t level)
{
    struct store_state *state = &store->state;
    if (level > state->feature_level) {
        state->feature_level = level;
        state->chain_hash = store_fold(store_fold(state->chain_hash, CHAIN_LEVEL), level);
    }
}

static void delete_prefix(struct tt_store *store, struct tt_str prefix)
{
    struct store_tree_cursor cursor;
    const struct store_item *item = NULL;
    do {
        store_tree_seek(&store->state.rows, prefix, &cursor);
        item = store_tree_next(&cursor);
    } while (item && tt_str_starts(item->item.key, prefix) &&
             store_apply_delete(store, item->item.key));
}

static void apply_leap(struct tt_store *store, const struct tt_leap *leap)
{
    struct store_state *state = &store->state;
    if (leap->delete_prefix.len > 0) {
        delete_prefix(store, leap->delete_prefix);
    }
    uint64_t revision = state->history.revision;
    if (leap->by > TT_LEAP_REVISION_MAX || leap->at_least > TT_LEAP_REVISION_MAX ||
        revision + leap->by > TT_LEAP_REVISION_MAX) {
        return; /* a no-op on every member */
    }
    revision = tt_u64_max(revision + leap->by, leap->at_least);
    if (revision > state->history.revision) {
        state->history_bytes -= store_history_leap(&state->history, &store->writer, revision);
        state->chain_hash = store_fold(store_fold(state->chain_hash, CHAIN_LEAP), revision);
    }
}

int tt_store_apply(struct tt_store *store, uint64_t index, struct tt_str command,
                   struct tt_apply_result *ret, struct tt_err *err)
{
    struct store_command *decoded = &store->command;
    int r =
        store_command_decode(&store->decoder, command, store->state.feature_level, decoded, err);
    if (r != 0) {
        return TT_WRAP(err, r, "apply index %" PRIu64, index);
    }
    if (decoded->body == STORE_BODY_RAISE && decoded->raise > TT_FEATURE_LEVEL_MAX) {
        return TT_FAIL(err, TT_ECORRUPT,
                       "apply index %" PRIu64 ": feature level %" PRIu32
                       " is above %d of this build",
                       index, decoded->raise, TT_FEATURE_LEVEL_MAX);
    }
    TT_ASSERT(index > store->state.index);
    *ret = (struct tt_apply_result){.failed_compare = -1};
    store->dirty = true;
    store->state.index = index;
    store->state.time_ms = tt_u64_max(store->state.time_ms, decoded->leader_time_ms);
    switch (decoded->body) {
    case STORE_BODY_TXN:
        apply_txn(store, &decoded->txn, ret);
        break;
    case STORE_BODY_COMPACT:
        apply_compact(store, decoded->compact);
        break;
    case STORE_BODY_RAISE:
        apply_level(store, decoded->raise);
        break;
    case STORE_BODY_LEAP:
        apply_leap(store, &decoded->leap);
        break;
    }
    return 0;
}

int tt_store_check(struct tt_store *store, struct tt_str command, struct tt_err *err)
{
    struct store_command *decoded = &store->command;
    int r =
        store_command_decode(&store->decoder, command, store->state.feature_level, decoded, err);
    if (r == 0 && decoded->body != STORE_BODY_TXN) {
        r = TT_FAIL(err, TT_EFORBIDDEN, "the command is not a transaction");
    }
    return r;
}

void store_publish_quietly(struct tt_store *store)
{
    if (store->dirty) {
        store->dirty = false;
        store_lineage_publish(store->lineage, &store->slot, &store->state, store->writer.batch,
                              &store->writer.retired);
        store->writer.batch++;
    }
}

void tt_store_publish(struct tt_store *store)
{
    bool has_changes = store->dirty;
    store_publish_quietly(store);
    struct tt_list *at = store->listeners.next;
    while (has_changes && at != &store->listeners) {
        struct tt_store_listener *listener = TT_CONTAINER_OF(at, struct tt_store_listener, link);
        at = at->next;
        listener->published(listener, store->state.history.revision);
    }
}

void tt_store_listen(struct tt_store *store, struct tt_store_listener *listener)
{
    tt_list_push_back(&store->listeners, &listener->link);
}

void tt_store_unlisten(struct tt_store *store, struct tt_store_listener *listener)
{
    (void)store; /* the list is intrusive */
    tt_list_remove(&listener->link);
}

uint64_t store_state_hash(const struct store_state *state)
{
    uint64_t h = store_fold(state->chain_hash, state->content_hash);
    h = store_fold(h, state->history.revision);
    h = store_fold(h, state->history.compacted);
    h = store_fold(h, state->time_ms);
    h = store_fold(h, state->once_sequence);
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        if (state->audit[i].count > 0) { /* builds without the chains must get the same hash */
            h = store_fold(h, tt_le64_get(state->audit[i].hash));
        }
    }
    return store_fold(h, state->feature_level);
}

uint64_t tt_store_hash(const struct tt_store *store)
{
    return store_state_hash(&store->state);
}

uint32_t tt_store_feature_level(const struct tt_store *store)
{
    return store->state.feature_level;
}

/* Returns how many bytes of history to drop for a limit of `bytes_max`, or 0 if it is within it. */
static uint64_t history_excess(const struct tt_store *store, uint64_t bytes_max)
{
    uint64_t limit = store_usage_limit(store->usage), bytes = store->state.history_bytes;
    bytes_max = limit > 0 ? tt_u64_min(limit / 2, bytes_max) : bytes_max;
    return bytes > bytes_max ? bytes - bytes_max / 8 * 7 : 0; /* not due again at once */
}

uint64_t tt_store_compaction_due(const struct tt_store *store, uint64_t recent_after)
{
    const struct store_state *state = &store->state;
    const struct store_history *history = &state->history;
    if (history->revision == history->compacted) {
        return 0;
    }
    uint64_t oldest_ms = store_history_chunk(history, history->compacted + 1)->time_ms;
    uint64_t over = history_excess(store, HISTORY_BYTES_MAX);
    if (over == 0 && oldest_ms + HISTORY_MS_MAX > state->time_ms) {
        return 0;
    }
    uint64_t time_ms_min = state->time_ms > HISTORY_MS_KEEP ? state->time_ms - HISTORY_MS_KEEP : 0;
    uint64_t burst_over = history_excess(store, HISTORY_BURST_BYTES_MAX);
    uint64_t due = tt_u64_max(store_history_due(history, over, time_ms_min, recent_after),
                              store_history_due(history, burst_over, 0, history->revision));
    return due > history->compacted ? due : 0;
}
