#include "base/map.h"

#include "base/mem.h"

/* Uses open addressing with linear probing in a power-of-two table that is at most three quarters
 * full. A removal leaves a tombstone, which keeps probe chains intact and lets an iteration remove
 * its current entry. Tombstones are cleared when an insertion rebuilds the table.
 * Failure modes: the map is full (count_max entries). */

enum { MAP_FIRST_SLOTS = 16 };

/* Kept at 24 bytes because large maps have millions of slots. */
struct map_slot {
    char *key;        /* owned copy; NULL: unused slot */
    void *value;      /* never NULL when used */
    uint32_t key_len; /* bytes; TOMBSTONE or 0 in an unused slot */
    uint32_t hash;    /* cached to avoid comparisons and rehashing */
};
enum { TOMBSTONE = 1 };

static bool is_empty(const struct map_slot *slot)
{
    return slot->key == NULL && slot->key_len != TOMBSTONE;
}

static uint32_t hash_of(struct tt_str key)
{
    return (uint32_t)tt_str_hash(key);
}

struct tt_map {
    struct map_slot *slots;          /* NULL before the first insertion */
    size_t slot_count;               /* a power of two */
    size_t used;                     /* slots in use */
    size_t tombstones;               /* slots of removed entries */
    size_t count_max;                /* limit of used */
    void (*free_value)(void *value); /* may be NULL */
};

struct tt_map *tt_map_new(size_t count_max, void (*free_value)(void *value))
{
    TT_ASSERT(count_max <= SIZE_MAX / 8 / sizeof(struct map_slot));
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
    for (size_t i = 0; i < map->slot_count; i++) {
        if (map->slots[i].key != NULL) {
            tt_free(map->slots[i].key);
            drop_value(map, map->slots[i].value);
        }
    }
    tt_free(map->slots);
    tt_free(map);
}

static struct map_slot *find_slot(const struct tt_map *map, struct tt_str key, uint32_t hash)
{
    if (map->slot_count == 0) {
        return NULL;
    }
    size_t mask = map->slot_count - 1;
    for (size_t i = hash & mask;; i = (i + 1) & mask) {
        struct map_slot *slot = &map->slots[i];
        if (is_empty(slot)) {
            return NULL;
        }
        if (slot->key != NULL && slot->hash == hash &&
            tt_str_eq(tt_str(slot->key, slot->key_len), key)) {
            return slot;
        }
    }
}

void *tt_map_get(const struct tt_map *map, struct tt_str key)
{
    const struct map_slot *slot = find_slot(map, key, hash_of(key));
    return slot ? slot->value : NULL;
}

struct tt_str tt_map_key(const struct tt_map *map, struct tt_str key)
{
    const struct map_slot *slot = find_slot(map, key, hash_of(key));
    return slot ? tt_str(slot->key, slot->key_len) : TT_STR_NONE;
}

/* Returns the slot for a new key: the first tombstone or empty slot in its probe sequence. */
static struct map_slot *free_slot(struct map_slot *slots, size_t slot_count, uint32_t hash)
{
    size_t mask = slot_count - 1;
    size_t i = hash & mask;
    while (slots[i].key != NULL) {
        i = (i + 1) & mask;
    }
    return &slots[i];
}

/* Rebuilds the table if one more entry would leave less than a quarter of it empty. */
static void reserve_slot(struct tt_map *map)
{
    if (map->slot_count > 0 && map->used + map->tombstones + 1 <= map->slot_count / 4 * 3) {
        return;
    }
    size_t slot_count = MAP_FIRST_SLOTS;
    while (slot_count / 2 < map->used + 1) {
        slot_count *= 2;
    }
    TT_ASSERT(slot_count <= UINT32_MAX); /* hashes have 32 bits */
    struct map_slot *slots = tt_xcalloc(slot_count, sizeof *slots);
    for (size_t i = 0; i < map->slot_count; i++) {
        if (map->slots[i].key != NULL) {
            *free_slot(slots, slot_count, map->slots[i].hash) = map->slots[i];
        }
    }
    tt_free(map->slots);
    map->slots = slots;
    map->slot_count = slot_count;
    map->tombstones = 0;
}

int tt_map_set(struct tt_map *map, struct tt_str key, void *value, struct tt_err *err)
{
    TT_ASSERT(value != NULL && key.len <= UINT32_MAX);
    uint32_t hash = hash_of(key);
    struct map_slot *slot = find_slot(map, key, hash);
    if (slot) {
        void *old = slot->value;
        slot->value = value;
        if (old != value) {
            drop_value(map, old);
        }
        return TT_OK;
    }
    if (map->used >= map->count_max) {
        return TT_FAIL(err, TT_EBUSY, "map is full: %zu entries", map->used);
    }
    reserve_slot(map);
    slot = free_slot(map->slots, map->slot_count, hash);
    map->tombstones -= is_empty(slot) ? 0 : 1;
    *slot = (struct map_slot){tt_str_xdup(key), value, (uint32_t)key.len, hash};
    map->used++;
    return TT_OK;
}

bool tt_map_remove(struct tt_map *map, struct tt_str key)
{
    struct map_slot *slot = find_slot(map, key, hash_of(key));
    if (!slot) {
        return false;
    }
    struct map_slot old = *slot;
    *slot = (struct map_slot){.key_len = TOMBSTONE};
    map->used--;
    map->tombstones++;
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
    for (size_t i = *cursor; i < map->slot_count; i++) {
        const struct map_slot *slot = &map->slots[i];
        if (slot->key != NULL) {
            *ret_key = tt_str(slot->key, slot->key_len);
            *ret_value = slot->value;
            *cursor = i + 1;
            return true;
        }
    }
    *cursor = map->slot_count;
    return false;
}
