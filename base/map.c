#include "base/map.h"

#include "base/mem.h"
#include "base/siphash.h"

/* Entries are kept in an array in insertion order, and found through a power-of-two table of slots
 * with linear probing. The hash is keyed per process, so clients cannot choose colliding keys.
 * Iteration reads only the array, so its order is the same in every process.
 * A removal leaves a gap in the array and a tombstone in the table, which keeps probe chains intact
 * and lets an iteration remove its current entry. An insertion into a full array rebuilds both.
 * So does a removal that leaves the map sparse. It records the entries' previous positions, which
 * cursors keep referring to until the next insertion.
 * Failure modes: the map is full (count_max entries). */

enum {
    MAP_FIRST_SLOTS = 4, /* many maps never have more than one entry */
    MAP_REBUILT_SLOTS_MIN = 16,
    MAP_SLOTS_PER_ENTRY_MAX = 8, /* a rebuild leaves at most 4 */
};
enum { SLOT_EMPTY, SLOT_TOMBSTONE, SLOT_FIRST_ENTRY }; /* a larger slot refers to a later entry */

/* Kept at 24 bytes because large maps have millions of entries. */
struct map_entry {
    char *key;        /* owned copy; NULL: removed */
    void *value;      /* never NULL when used */
    uint32_t key_len; /* bytes */
    uint32_t hash;    /* cached to avoid comparisons and rehashing */
};

struct tt_map {
    uint32_t *slots;                 /* NULL before the first insertion */
    size_t slot_count;               /* a power of two */
    struct map_entry *entries;       /* has room for capacity_of(slot_count) */
    uint32_t *positions;             /* ascending, one per entry; NULL: equal to the indexes */
    size_t entry_count;              /* including removed entries */
    size_t used;                     /* entries that are not removed */
    size_t count_max;                /* limit of used; 0 while the map is being freed */
    void (*free_value)(void *value); /* may be NULL */
};

static uint32_t hash_of(struct tt_str key)
{
    return (uint32_t)tt_keyed_hash(key);
}

static size_t capacity_of(size_t slot_count)
{
    return slot_count * 5 / 8;
}

struct tt_map *tt_map_new(size_t count_max, void (*free_value)(void *value))
{
    TT_ASSERT(count_max <= SIZE_MAX / 8 / sizeof(struct map_entry));
    struct tt_map *map = TT_NEW(struct tt_map);
    map->count_max = count_max;
    map->free_value = free_value;
    return map;
}

static void drop_value(const struct tt_map *map, void *value)
{
    if (map->free_value) {
        map->free_value(value);
    }
}

void tt_map_free(struct tt_map *map)
{
    if (!map) {
        return;
    }
    map->count_max = 0; /* free_value may remove entries, which must not move the others */
    for (size_t i = 0; i < map->entry_count; i++) {
        if (map->entries[i].key != NULL) {
            tt_free(map->entries[i].key);
            drop_value(map, map->entries[i].value);
        }
    }
    tt_free(map->positions);
    tt_free(map->entries);
    tt_free(map->slots);
    tt_free(map);
}

static struct map_entry *entry_of(const struct tt_map *map, const uint32_t *slot)
{
    return &map->entries[*slot - SLOT_FIRST_ENTRY];
}

static uint32_t *find_slot(const struct tt_map *map, struct tt_str key, uint32_t hash)
{
    if (map->slot_count == 0) {
        return NULL;
    }
    size_t mask = map->slot_count - 1;
    for (size_t i = hash & mask; map->slots[i] != SLOT_EMPTY; i = (i + 1) & mask) {
        if (map->slots[i] == SLOT_TOMBSTONE) {
            continue;
        }
        const struct map_entry *entry = entry_of(map, &map->slots[i]);
        if (entry->hash == hash && tt_str_eq(tt_str(entry->key, entry->key_len), key)) {
            return &map->slots[i];
        }
    }
    return NULL;
}

void *tt_map_get(const struct tt_map *map, struct tt_str key)
{
    const uint32_t *slot = find_slot(map, key, hash_of(key));
    return slot ? entry_of(map, slot)->value : NULL;
}

struct tt_str tt_map_key(const struct tt_map *map, struct tt_str key)
{
    const uint32_t *slot = find_slot(map, key, hash_of(key));
    return slot ? tt_str(entry_of(map, slot)->key, entry_of(map, slot)->key_len) : TT_STR_NONE;
}

/* Appends an entry, and gives it the first tombstone or empty slot in its probe sequence. */
static void append(struct tt_map *map, struct map_entry entry)
{
    size_t mask = map->slot_count - 1;
    size_t i = entry.hash & mask;
    while (map->slots[i] >= SLOT_FIRST_ENTRY) {
        i = (i + 1) & mask;
    }
    map->slots[i] = (uint32_t)(SLOT_FIRST_ENTRY + map->entry_count);
    map->entries[map->entry_count++] = entry;
}

/* Closes the gaps, and sizes the map for its entries and at least one more. */
static void rebuild(struct tt_map *map)
{
    struct map_entry *old = map->entries;
    size_t old_count = map->entry_count;
    map->slot_count = old == NULL ? MAP_FIRST_SLOTS : MAP_REBUILT_SLOTS_MIN;
    while (map->slot_count / 2 < map->used + 1) {
        map->slot_count *= 2;
    }
    TT_ASSERT(map->slot_count <= UINT32_MAX); /* hashes and slots have 32 bits */
    tt_free(map->slots);
    map->slots = tt_xcalloc(map->slot_count, sizeof *map->slots);
    map->entries = tt_xcalloc(capacity_of(map->slot_count), sizeof *map->entries);
    map->entry_count = 0;
    for (size_t i = 0; i < old_count; i++) {
        if (old[i].key != NULL) {
            append(map, old[i]);
        }
    }
    tt_free(old);
}

static void reserve_entry(struct tt_map *map)
{
    tt_free(TT_TAKE(map->positions));
    if (map->entry_count == capacity_of(map->slot_count)) {
        rebuild(map);
    }
}

static size_t position_of(const struct tt_map *map, size_t index)
{
    return map->positions != NULL ? map->positions[index] : index;
}

/* Returns the index of the first entry at or after `position`. */
static size_t index_of(const struct tt_map *map, size_t position)
{
    if (map->positions == NULL) {
        return position;
    }
    size_t low = 0, high = map->entry_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (map->positions[middle] < position) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void shrink_if_sparse(struct tt_map *map)
{
    if (map->count_max == 0 || map->slot_count <= MAP_REBUILT_SLOTS_MIN ||
        map->slot_count / MAP_SLOTS_PER_ENTRY_MAX <= map->used) {
        return;
    }
    uint32_t *positions = tt_xcalloc(map->used + 1, sizeof *positions);
    for (size_t i = 0, count = 0; i < map->entry_count; i++) {
        if (map->entries[i].key != NULL) {
            positions[count++] = (uint32_t)position_of(map, i);
        }
    }
    tt_free(map->positions);
    map->positions = positions;
    rebuild(map);
}

int tt_map_set(struct tt_map *map, struct tt_str key, void *value, struct tt_err *err)
{
    TT_ASSERT(value != NULL && key.len <= UINT32_MAX);
    uint32_t hash = hash_of(key);
    const uint32_t *slot = find_slot(map, key, hash);
    if (slot) {
        void *old = entry_of(map, slot)->value;
        entry_of(map, slot)->value = value;
        if (old != value) {
            drop_value(map, old);
        }
        return TT_OK;
    }
    if (map->used >= map->count_max) {
        return TT_FAIL(err, TT_EBUSY, "map is full: %zu entries", map->used);
    }
    reserve_entry(map);
    append(map, (struct map_entry){tt_str_xdup(key), value, (uint32_t)key.len, hash});
    map->used++;
    return TT_OK;
}

bool tt_map_remove(struct tt_map *map, struct tt_str key)
{
    uint32_t *slot = find_slot(map, key, hash_of(key));
    if (!slot) {
        return false;
    }
    struct map_entry old = *entry_of(map, slot);
    *entry_of(map, slot) = (struct map_entry){.key = NULL};
    *slot = SLOT_TOMBSTONE;
    map->used--;
    shrink_if_sparse(map);
    tt_free(old.key);
    drop_value(map, old.value);
    return true;
}

size_t tt_map_count(const struct tt_map *map)
{
    return map->used;
}

bool tt_map_next(const struct tt_map *map, size_t *cursor, struct tt_str *ret_key, void **ret_value)
{
    for (size_t i = index_of(map, *cursor); i < map->entry_count; i++) {
        const struct map_entry *entry = &map->entries[i];
        if (entry->key != NULL) {
            *ret_key = tt_str(entry->key, entry->key_len);
            *ret_value = entry->value;
            *cursor = position_of(map, i) + 1;
            return true;
        }
    }
    return false;
}
