/* Enforces the limits of a run, and implements arrays, objects and the comparison of values. */
#include "lib/jsonata/value.h"

#include <math.h>

#include "base/hash.h"

enum {
    NESTING_MAX = 256,
    SCANNED_PER_STEP = 32,    /* bytes */
    ALLOCATED_PER_STEP = 256, /* bytes */
    UNINDEXED_MAX = 16,       /* members of an object without a hash table */
};

/* ---- limits ---- */

struct jn_value jn_fail(struct jn_run *run, const char *message, ...)
{
    if (run->code == TT_OK) {
        char text[512];
        va_list args;
        va_start(args, message);
        (void)vsnprintf(text, sizeof text, message, args);
        va_end(args);
        size_t size = 0, length;
        for (struct tt_str all = tt_str_c(text);
             (length = tt_utf8_sequence(tt_str_skip(all, size))) > 0;) {
            size += length; /* omits a truncated character */
        }
        run->code = TT_FAIL(run->err, TT_EINVALID, "%.*s", (int)size, text);
    }
    return JN_NONE;
}

void jn_exceed(struct jn_run *run, const char *limit)
{
    if (run->code == TT_OK) {
        run->code = TT_FAIL(run->err, TT_ETOOLARGE, "U1001: The expression exceeds the %s", limit);
    }
}

bool jn_spend(struct jn_run *run, size_t steps)
{
    if (run->code != TT_OK) {
        return false;
    }
    if (steps > run->env.budget) {
        run->env.budget = 0;
        jn_exceed(run, "limit on evaluation steps");
        return false;
    }
    run->env.budget -= steps;
    return true;
}

bool jn_scan(struct jn_run *run, size_t size)
{
    size_t total = run->scanned + size;
    run->scanned = total % SCANNED_PER_STEP;
    return jn_spend(run, total / SCANNED_PER_STEP);
}

bool jn_enter(struct jn_run *run)
{
    if (run->nesting >= NESTING_MAX) {
        jn_exceed(run, "nesting limit");
    }
    bool ok = jn_spend(run, 1);
    run->nesting += ok;
    return ok;
}

static bool charge_memory(struct jn_run *run, size_t size)
{
    size_t max = run->env.memory_size_max;
    if (size > max || run->memory_size + size > max) {
        jn_exceed(run, "memory limit");
        return false;
    }
    run->memory_size += (size + 15) / 16 * 16;
    return jn_scan(run, size / (ALLOCATED_PER_STEP / SCANNED_PER_STEP));
}

void *jn_new(struct jn_run *run, size_t size)
{
    (void)charge_memory(run, size);
    void *block = tt_arena_alloc(run->arena, size);
    TT_ASSERT(block != NULL); /* the arena has no limit of its own */
    return memset(block, 0, size);
}

void *jn_alloc(struct jn_run *run, size_t size)
{
    return charge_memory(run, size) ? tt_arena_alloc(run->arena, size + (size == 0)) : NULL;
}

/* ---- arrays ---- */

struct jn_value jn_array(struct jn_run *run, unsigned flags)
{
    return (struct jn_value){.type = JN_ARRAY,
                             .flags = (uint8_t)flags,
                             .container = jn_new(run, sizeof(struct jn_container))};
}

static struct jn_value read_slot(struct jn_run *run, struct jn_value *slot)
{
    if (slot->type == JN_JSON) {
        *slot = jn_from_json(run, slot->json);
    }
    return *slot;
}

struct jn_value jn_item(struct jn_run *run, struct jn_value array, size_t index)
{
    if (index >= jn_count(array)) {
        return JN_NONE;
    }
    return array.type == JN_ARRAY ? read_slot(run, &array.container->slots[index]) : array;
}

bool jn_reserve(struct jn_run *run, struct jn_value array, size_t count)
{
    struct jn_container *c = array.container;
    if (count <= c->capacity - c->count) {
        return run->code == TT_OK;
    }
    size_t capacity = c->count + (count > c->capacity ? count : c->capacity);
    struct jn_value *slots = jn_alloc(run, capacity * sizeof *slots);
    if (slots == NULL) {
        return false;
    }
    if (c->count > 0) {
        memcpy(slots, c->slots, c->count * sizeof *slots);
    }
    c->slots = slots;
    c->capacity = capacity;
    return true;
}

void jn_push(struct jn_run *run, struct jn_value array, struct jn_value item)
{
    if (jn_reserve(run, array, 1)) {
        array.container->slots[array.container->count++] = item;
    }
}

void jn_extend(struct jn_run *run, struct jn_value array, struct jn_value items)
{
    size_t count = jn_count(items);
    if (count > 0 && jn_reserve(run, array, count)) {
        struct jn_container *c = array.container;
        memcpy(c->slots + c->count, items.type == JN_ARRAY ? items.container->slots : &items,
               count * sizeof items);
        c->count += count;
    }
}

struct jn_value jn_array_of(struct jn_run *run, struct jn_value items, unsigned flags)
{
    struct jn_value array = jn_array(run, flags);
    jn_extend(run, array, items);
    return array;
}

void jn_flatten(struct jn_run *run, struct jn_value array, struct jn_value value)
{
    if (value.type != JN_ARRAY) {
        jn_extend(run, array, value);
    } else if (jn_enter(run)) {
        for (size_t i = 0; i < jn_count(value) && jn_scan(run, sizeof value); i++) {
            jn_flatten(run, array, jn_item(run, value, i));
        }
        jn_leave(run);
    }
}

bool jn_all(struct jn_run *run, struct jn_value array, enum jn_type type)
{
    for (size_t i = 0; i < jn_count(array); i++) {
        if (!jn_scan(run, 8) || jn_item(run, array, i).type != type) {
            return false;
        }
    }
    return true;
}

struct sorter {
    struct jn_run *run;
    bool (*is_after)(void *context, struct jn_value a, struct jn_value b);
    void *context;
    struct jn_value *spare; /* room for half of the items */
};

static void merge_sort(const struct sorter *s, struct jn_value *items, size_t count)
{
    size_t half = count / 2, left = 0, right = half;
    if (count < 2 || s->run->code != TT_OK) {
        return;
    }
    merge_sort(s, items, half);
    merge_sort(s, items + half, count - half);
    memcpy(s->spare, items, half * sizeof *items);
    for (size_t out = 0; left < half; out++) {
        bool takes_right = right < count && jn_spend(s->run, 1) &&
                           s->is_after(s->context, read_slot(s->run, &s->spare[left]),
                                       read_slot(s->run, &items[right]));
        items[out] = takes_right ? items[right++] : s->spare[left++];
    }
}

void jn_sort(struct jn_run *run, struct jn_value array,
             bool (*is_after)(void *context, struct jn_value a, struct jn_value b), void *context)
{
    struct sorter s = {run, is_after, context, jn_alloc(run, jn_count(array) / 2 * sizeof array)};
    if (s.spare != NULL) {
        merge_sort(&s, array.container->slots, jn_count(array));
    }
}

/* ---- objects ---- */

struct jn_value jn_object(struct jn_run *run)
{
    struct jn_value object = jn_array(run, 0);
    object.type = JN_OBJECT;
    return object;
}

struct tt_str jn_name_at(struct jn_value object, size_t index)
{
    return jn_text(object.container->slots[2 * index]);
}

struct jn_value jn_value_at(struct jn_run *run, struct jn_value object, size_t index)
{
    return read_slot(run, &object.container->slots[2 * index + 1]);
}

static bool has_name(struct jn_run *run, struct jn_value object, size_t index, struct tt_str name)
{
    struct tt_str other = jn_name_at(object, index);
    return jn_scan(run, 4 + (other.len == name.len ? name.len / 8 : 0)) && tt_str_eq(other, name);
}

/* Returns the entry of the hash table that holds `name`, or the free one for it. The hash (FNV-1a)
 * is fixed so that the cost is reproducible; collisions are charged. */
static uint32_t *probe(struct jn_run *run, struct jn_value object, struct tt_str name)
{
    const struct jn_container *c = object.container;
    uint32_t hash = tt_fnv1a32_str(name);
    (void)jn_scan(run, name.len);
    size_t at = (hash ^ hash >> 16) & (c->index_count - 1);
    while (c->index[at] != 0 && !has_name(run, object, c->index[at] - 1, name) &&
           run->code == TT_OK) {
        at = (at + 1) & (c->index_count - 1);
    }
    return &c->index[at];
}

/* Builds the hash table of a large object if it is missing or half full. */
static void update_index(struct jn_run *run, struct jn_value object)
{
    struct jn_container *c = object.container;
    size_t count = jn_member_count(object);
    if (count <= UNINDEXED_MAX || (c->index != NULL && 2 * count < c->index_count)) {
        return;
    }
    for (c->index_count = 64; c->index_count <= 2 * count;) {
        c->index_count *= 2;
    }
    c->index = jn_alloc(run, c->index_count * sizeof *c->index);
    if (c->index != NULL) {
        memset(c->index, 0, c->index_count * sizeof *c->index);
        for (size_t i = 0; i < count && jn_scan(run, 8); i++) {
            *probe(run, object, jn_name_at(object, i)) = (uint32_t)i + 1;
        }
    }
}

/* Returns the position of the member `name`, or the member count if there is none. */
static size_t find_member(struct jn_run *run, struct jn_value object, struct tt_str name)
{
    size_t count = jn_member_count(object), at = 0;
    if (count == 0 || run->code != TT_OK) {
        return count;
    }
    update_index(run, object);
    if (object.container->index != NULL) {
        at = *probe(run, object, name);
        return at > 0 ? at - 1 : count;
    }
    while (at < count && !has_name(run, object, at, name)) {
        at++;
    }
    return at;
}

struct jn_value jn_get(struct jn_run *run, struct jn_value object, struct tt_str name)
{
    size_t at = find_member(run, object, name);
    return at < jn_member_count(object) ? jn_value_at(run, object, at) : JN_NONE;
}

void jn_put(struct jn_run *run, struct jn_value object, struct tt_str name, struct jn_value value)
{
    if (object.type != JN_OBJECT || !jn_is_defined(value)) {
        return;
    }
    struct jn_container *c = object.container;
    size_t at = find_member(run, object, name);
    c->source = NULL;
    if (at < jn_member_count(object)) {
        c->slots[2 * at + 1] = value;
    } else if (jn_reserve(run, object, 2)) {
        c->slots[c->count++] = jn_string(name);
        c->slots[c->count++] = value;
        if (c->index != NULL) {
            *probe(run, object, name) = (uint32_t)at + 1;
        }
    }
}

void jn_put_all(struct jn_run *run, struct jn_value object, struct jn_value from)
{
    for (size_t i = 0; i < jn_member_count(from) && jn_spend(run, 1); i++) {
        jn_put(run, object, jn_name_at(from, i), from.container->slots[2 * i + 1]);
    }
}

struct jn_value jn_list_in(struct jn_run *run, struct jn_value object, struct tt_str name)
{
    struct jn_value list = jn_get(run, object, name);
    if (!jn_is_defined(list)) {
        list = jn_array(run, 0);
        jn_put(run, object, name, list);
    }
    return list;
}

void jn_remove(struct jn_run *run, struct jn_value object, struct tt_str name)
{
    size_t at = 2 * find_member(run, object, name);
    if (at < 2 * jn_member_count(object) && jn_scan(run, object.container->count)) {
        struct jn_container *c = object.container;
        c->count -= 2;
        memmove(c->slots + at, c->slots + at + 2, (c->count - at) * sizeof *c->slots);
        c->index = NULL;
        c->source = NULL;
    }
}

struct jn_value jn_lookup(struct jn_run *run, struct jn_value value, struct tt_str name)
{
    if (value.type != JN_ARRAY || !jn_enter(run)) {
        return jn_get(run, value, name);
    }
    struct jn_value found = jn_array(run, JN_SEQUENCE);
    for (size_t i = 0; i < jn_count(value) && jn_spend(run, 1); i++) {
        jn_extend(run, found, jn_lookup(run, jn_item(run, value, i), name));
    }
    jn_leave(run);
    return found;
}

/* ---- comparison ---- */

bool jn_is_numeric(struct jn_run *run, struct jn_value value)
{
    if (value.type == JN_NUMBER && isinf(value.number)) {
        (void)jn_fail(run, "D1001: A number is out of range");
    }
    return value.type == JN_NUMBER && isfinite(value.number);
}

bool jn_is_true(struct jn_run *run, struct jn_value value)
{
    bool is_true = false;
    switch (value.type) {
    case JN_BOOLEAN:
        return value.boolean;
    case JN_NUMBER:
        return jn_is_numeric(run, value) && value.number != 0;
    case JN_STRING:
        return value.size > 0;
    case JN_ARRAY:
        if (jn_enter(run)) {
            for (size_t i = 0; i < jn_count(value) && !is_true && jn_spend(run, 1); i++) {
                is_true = jn_is_true(run, jn_item(run, value, i));
            }
            jn_leave(run);
        }
        return is_true;
    default:
        return jn_member_count(value) > 0;
    }
}

int jn_compare(struct jn_run *run, struct jn_value a, struct jn_value b)
{
    if (a.type == JN_NUMBER && b.type == JN_NUMBER) {
        return (a.number > b.number) - (a.number < b.number);
    }
    (void)jn_scan(run, (a.size < b.size ? a.size : b.size) / 8);
    return tt_str_cmp(jn_text(a), jn_text(b));
}

static bool containers_equal(struct jn_run *run, struct jn_value a, struct jn_value b)
{
    if (a.container->count != b.container->count || !jn_enter(run)) {
        return false;
    }
    bool is_equal = true;
    for (size_t i = 0; a.type == JN_ARRAY && is_equal && i < jn_count(a); i++) {
        is_equal = jn_spend(run, 1) && jn_equal(run, jn_item(run, a, i), jn_item(run, b, i));
    }
    for (size_t i = 0; is_equal && i < jn_member_count(a); i++) {
        is_equal = jn_spend(run, 1) &&
                   jn_equal(run, jn_value_at(run, a, i), jn_get(run, b, jn_name_at(a, i)));
    }
    jn_leave(run);
    return is_equal;
}

bool jn_equal(struct jn_run *run, struct jn_value a, struct jn_value b)
{
    if (a.type != b.type) {
        return false;
    }
    switch (a.type) {
    case JN_BOOLEAN:
        return a.boolean == b.boolean;
    case JN_NUMBER:
        return a.number == b.number;
    case JN_STRING:
        return a.size == b.size && jn_compare(run, a, b) == 0;
    case JN_ARRAY:
    case JN_OBJECT:
        return a.container == b.container || containers_equal(run, a, b);
    case JN_FUNCTION:
        return a.function == b.function;
    default:
        return true;
    }
}
