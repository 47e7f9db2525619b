/* See history.h. */
#include "store/history.h"

#include "base/intmath.h"

static uint64_t number_of(uint64_t revision)
{
    return revision / STORE_CHUNK_CHANGES;
}

static struct store_chunk *chunk_new(struct store_tree_writer *writer, uint64_t revision)
{
    struct store_chunk *chunk = tt_xmalloc(sizeof *chunk);
    chunk->node = (struct store_node){.kind = STORE_NODE_CHUNK};
    chunk->node.birth = writer->batch & ((UINT64_C(1) << 56) - 1);
    chunk->number = number_of(revision);
    chunk->first = (uint32_t)(revision % STORE_CHUNK_CHANGES);
    chunk->end = chunk->first;
    chunk->time_ms = 0;
    return chunk;
}

static struct store_directory *directory_new(struct store_tree_writer *writer,
                                             uint64_t first_number, size_t capacity)
{
    struct store_directory *directory =
        tt_xcalloc(1, sizeof *directory + capacity * sizeof directory->chunks[0]);
    directory->node = (struct store_node){.kind = STORE_NODE_DIRECTORY};
    directory->node.birth = writer->batch & ((UINT64_C(1) << 56) - 1);
    directory->first_number = first_number;
    directory->capacity = capacity;
    return directory;
}

/* Replaces the directory with one that has free slots after the retained chunks. */
static void directory_renew(struct store_history *history, struct store_tree_writer *writer)
{
    struct store_directory *old = history->directory;
    uint64_t next = history->revision + 1;
    if (!old || history->compacted == history->revision) {
        history->directory = directory_new(writer, number_of(next), 64);
        if (old && next % STORE_CHUNK_CHANGES != 0 && number_of(next) >= old->first_number &&
            number_of(next) - old->first_number < old->capacity) {
            history->directory->chunks[0] = old->chunks[number_of(next) - old->first_number];
        }
    } else {
        uint64_t first = number_of(history->compacted + 1);
        size_t used = (size_t)(number_of(history->revision) - first + 1);
        history->directory = directory_new(writer, first, 2 * used + 64);
        memcpy(history->directory->chunks, old->chunks + (first - old->first_number),
               used * sizeof old->chunks[0]);
    }
    if (old) {
        store_tree_retire(writer, &old->node);
    }
}

void store_history_append(struct store_history *history, struct store_tree_writer *writer,
                          const struct tt_item *item, struct store_item *prev, uint64_t time_ms)
{
    TT_ASSERT(item || prev);
    uint64_t revision = history->revision + 1;
    uint64_t number = number_of(revision);
    if (!history->directory ||
        number - history->directory->first_number >= history->directory->capacity) {
        directory_renew(history, writer);
    }
    struct store_directory *directory = history->directory;
    TT_ASSERT(number >= directory->first_number);
    struct store_chunk **slot = &directory->chunks[number - directory->first_number];
    if (!*slot) {
        *slot = chunk_new(writer, revision);
    }
    struct store_chunk *chunk = *slot;
    TT_ASSERT(chunk->end == revision % STORE_CHUNK_CHANGES && chunk->number == number);
    chunk->changes[chunk->end] = (struct store_change){.item = item, .prev = prev};
    chunk->end++;
    chunk->time_ms = time_ms;
    history->revision = revision;
}

uint64_t store_history_bytes(const struct store_item *prev)
{
    return STORE_HISTORY_OVERHEAD + (prev ? store_item_bytes(&prev->item) : 0);
}

struct store_chunk *store_history_chunk(const struct store_history *history, uint64_t revision)
{
    TT_ASSERT(revision > history->compacted && revision <= history->revision);
    const struct store_directory *directory = history->directory;
    return directory->chunks[number_of(revision) - directory->first_number];
}

const struct store_change *store_history_get(const struct store_history *history, uint64_t revision)
{
    return &store_history_chunk(history, revision)->changes[revision % STORE_CHUNK_CHANGES];
}

/* Retires the previous items of the chunk's changes before index `end`, which can take hundreds of
 * MiB. A copy of the chunk takes them over. If they were retired as items, a snapshot would release
 * them (store_clone_release_before) before it has written their changes. */
static void retire_prefix(struct store_tree_writer *writer, struct store_chunk *chunk, uint32_t end)
{
    struct store_chunk *prefix = tt_xmalloc(sizeof *prefix);
    *prefix = *chunk;
    prefix->end = end;
    chunk->first = end;
    store_tree_retire(writer, &prefix->node);
}

uint64_t store_history_compact(struct store_history *history, struct store_tree_writer *writer,
                               uint64_t revision)
{
    TT_ASSERT(revision > history->compacted && revision <= history->revision);
    uint64_t dropped = 0;
    for (uint64_t at = history->compacted + 1; at <= revision;) {
        struct store_chunk *chunk = store_history_chunk(history, at);
        uint64_t next = (chunk->number + 1) * STORE_CHUNK_CHANGES;
        uint64_t last = tt_u64_min(revision, next - 1);
        for (; at <= last; at++) {
            dropped += store_history_bytes(store_history_get(history, at)->prev);
        }
        if (at == next) { /* never true for the chunk being appended to */
            store_tree_retire(writer, &chunk->node);
        } else {
            retire_prefix(writer, chunk, (uint32_t)(at % STORE_CHUNK_CHANGES));
        }
    }
    history->compacted = revision;
    return dropped;
}

/* Returns the chunk for the next change, or NULL if it does not exist yet. */
static struct store_chunk *open_chunk(const struct store_history *history)
{
    const struct store_directory *directory = history->directory;
    uint64_t next = history->revision + 1;
    uint64_t number = number_of(next);
    if (!directory || next % STORE_CHUNK_CHANGES == 0 || number < directory->first_number ||
        number - directory->first_number >= directory->capacity) {
        return NULL;
    }
    return directory->chunks[number - directory->first_number];
}

uint64_t store_history_leap(struct store_history *history, struct store_tree_writer *writer,
                            uint64_t revision)
{
    TT_ASSERT(revision >= history->revision);
    uint64_t dropped = 0;
    if (history->compacted < history->revision) {
        dropped = store_history_compact(history, writer, history->revision);
    }
    struct store_chunk *open = open_chunk(history);
    if (open) {
        store_tree_retire(writer, &open->node);
    }
    if (history->directory) {
        store_tree_retire(writer, &history->directory->node);
    }
    *history = (struct store_history){.compacted = revision, .revision = revision};
    return dropped;
}

/* Returns the inclusive range of chunk numbers in use, or false if there are none. The tail chunk
 * is included even if fully compacted, because it still receives appends. */
static bool chunk_range(const struct store_history *history, uint64_t *ret_first,
                        uint64_t *ret_last)
{
    if (!history->directory) {
        return false;
    }
    *ret_first = number_of(history->compacted + 1);
    *ret_last = number_of(history->revision);
    return *ret_first <= *ret_last;
}

void store_history_collect(const struct store_history *history, struct store_garbage_list *list)
{
    struct store_directory *directory = history->directory;
    uint64_t first;
    uint64_t last;
    if (chunk_range(history, &first, &last)) {
        for (uint64_t i = first; i <= last; i++) {
            if (i >= directory->first_number && directory->chunks[i - directory->first_number]) {
                store_garbage_push(list, &directory->chunks[i - directory->first_number]->node);
            }
        }
    }
    if (directory) {
        store_garbage_push(list, &directory->node);
    }
}

uint64_t store_history_due(const struct store_history *history, uint64_t bytes_over,
                           uint64_t time_ms_min, uint64_t last)
{
    uint64_t due = history->compacted;
    uint64_t freed = 0;
    while (due < tt_u64_min(last, history->revision)) {
        const struct store_chunk *chunk = store_history_chunk(history, due + 1);
        if (freed >= bytes_over && chunk->time_ms >= time_ms_min) {
            break;
        }
        due++;
        freed += store_history_bytes(chunk->changes[due % STORE_CHUNK_CHANGES].prev);
    }
    return due;
}
