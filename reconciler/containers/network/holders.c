/* An entry moves from `held` to `reserved` once no Service holds it. The row lists the
 * entries of `reserved` as {KEY: {"namespace": NAME, "time": MILLISECONDS}}. */
#include "reconciler/containers/network/holders.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/intmath.h"
#include "model/kinds/network/service_address.h"
#include "model/object/keys.h"

#define TABLE TT_STR("network")
#define ROW   TT_STR("released")

enum {
    GRACE_MS = 600000,
    HELD_MAX = 1 << 20,
    RESERVED_MAX = 4096,
    NAMESPACE_RESERVED_MAX = 256,
    NAMESPACE_SIZE = 64,
    KEY_SIZE_MAX = 15, /* of an IPv4 address; a port is shorter */
    ROW_SIZE_MAX = 128 * RESERVED_MAX,
};

struct holder {
    char ns[NAMESPACE_SIZE];
    uint64_t release_ms; /* wall clock; only in `reserved` */
};
struct holders {
    struct tt_map *held, *reserved; /* owned; address or port to an owned struct holder */
    bool is_loaded;                 /* `reserved` includes the row */
    uint64_t term;                  /* the Raft term in which it was loaded */
};

static void create_maps(struct holders *holders)
{
    holders->held = tt_map_new(HELD_MAX, tt_free);
    holders->reserved = tt_map_new(RESERVED_MAX, tt_free);
}

struct holders *holders_new(void)
{
    struct holders *holders = TT_NEW(struct holders);
    create_maps(holders);
    return holders;
}

void holders_free(struct holders *holders)
{
    tt_map_free(holders->held);
    tt_map_free(holders->reserved);
    tt_free(holders);
}

/* Reports whether `key` can be an address or a port. It then needs no escaping in JSON. */
static bool is_valid_key(struct tt_str key)
{
    bool is_valid = key.len <= KEY_SIZE_MAX;
    for (size_t i = 0; is_valid && i < key.len; i++) {
        is_valid = key.ptr[i] >= '.' && key.ptr[i] <= 'Z';
    }
    return is_valid;
}

static void put(struct tt_map *map, struct tt_str key, struct tt_str ns, uint64_t release_ms)
{
    struct holder *known = tt_map_get(map, key);
    struct holder *holder = known != NULL ? known : TT_NEW(struct holder);
    holder->release_ms = release_ms;
    if (!tt_str_eq_c(ns, holder->ns)) {
        (void)snprintf(holder->ns, sizeof holder->ns, "%.*s", TT_STR_ARG(ns));
    }
    if (known == NULL && (!is_valid_key(key) || tt_map_set(map, key, holder, NULL) != TT_OK)) {
        tt_free(holder);
    }
}

/* Replaces what an earlier term has left in memory with the row. Ignores a damaged row. */
static int load(struct holders *holders, struct tt_pass *pass, struct tt_err *err)
{
    const struct tt_item *row = NULL;
    yyjson_doc *doc = NULL;
    int r = tt_pass_row(pass, TABLE, ROW, &row, err);
    holders->is_loaded = r == TT_OK;
    holders->term = pass->term;
    tt_map_free(holders->held);
    tt_map_free(holders->reserved);
    create_maps(holders);
    if (row == NULL || tt_json_read(pass->arena, row->value.bytes, &doc, NULL) != TT_OK) {
        return r;
    }
    yyjson_obj_iter entries = yyjson_obj_iter_with(yyjson_doc_get_root(doc));
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&entries)) != NULL;) {
        yyjson_val *entry = yyjson_obj_iter_get_val(key);
        put(holders->reserved, tt_json_str_of(key), tt_json_get_str(entry, "namespace"),
            (uint64_t)tt_json_get_i64(entry, "time", 0));
    }
    return TT_OK;
}

/* Counts a reservation in `counts`, and reports whether its namespace is within the limit. */
static bool count_reservation(struct tt_map *counts, const struct holder *holder)
{
    uintptr_t count = (uintptr_t)tt_map_get(counts, tt_str_c(holder->ns)) + 1;
    return count <= NAMESPACE_RESERVED_MAX &&
           tt_map_set(counts, tt_str_c(holder->ns), (void *)count, NULL) == TT_OK;
}

/* Removes the reservations that have expired or are held again, and counts the others. */
static void expire(struct holders *holders, struct tt_pass *pass, const struct tt_map *held,
                   struct tt_map *counts)
{
    struct tt_str key;
    void *value;
    for (size_t at = 0; tt_map_next(holders->reserved, &at, &key, &value);) {
        struct holder *holder = value;
        holder->release_ms = tt_u64_min(holder->release_ms, pass->now_ms); /* the clock went back */
        uint64_t age_ms = pass->now_ms - holder->release_ms;
        if (age_ms < GRACE_MS && tt_map_get(held, key) == NULL &&
            count_reservation(counts, holder)) {
            tt_pass_requeue_after(pass, GRACE_MS - age_ms);
        } else {
            (void)tt_map_remove(holders->reserved, key); /* known to exist */
        }
    }
}

static void reserve_released(struct holders *holders, struct tt_pass *pass,
                             const struct tt_map *held, struct tt_map *counts)
{
    struct tt_str key;
    void *value;
    for (size_t at = 0; tt_map_next(holders->held, &at, &key, &value);) {
        const struct holder *holder = value;
        if (tt_map_get(held, key) != NULL) {
            continue;
        }
        if (tt_map_get(holders->reserved, key) == NULL && count_reservation(counts, holder)) {
            put(holders->reserved, key, tt_str_c(holder->ns), pass->now_ms);
            tt_pass_requeue_after(pass, GRACE_MS);
        }
        (void)tt_map_remove(holders->held, key); /* known to exist */
    }
}

int holders_update(struct holders *holders, struct tt_pass *pass, const struct tt_map *held,
                   struct tt_err *err)
{
    int r = holders->is_loaded && holders->term == pass->term ? TT_OK : load(holders, pass, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_map *counts = tt_map_new(RESERVED_MAX, NULL);
    expire(holders, pass, held, counts);
    reserve_released(holders, pass, held, counts);
    tt_map_free(counts);
    struct tt_object_ref ref;
    struct tt_str key;
    void *service;
    for (size_t at = 0; tt_map_next(held, &at, &key, &service);) {
        if (tt_key_parse(((const struct tt_item *)service)->key, &ref)) {
            put(holders->held, key, ref.ns, 0);
        }
    }
    return TT_OK;
}

int holders_save(const struct holders *holders, struct tt_pass *pass, const struct tt_map *held,
                 struct tt_err *err)
{
    const struct tt_item *row = NULL;
    int r = tt_pass_row(pass, TABLE, ROW, &row, err);
    if (r != TT_OK || !holders->is_loaded) {
        return r;
    }
    TT_AUTO_BUF struct tt_buf text;
    struct tt_str key;
    void *value;
    tt_buf_init(&text, ROW_SIZE_MAX);
    for (size_t at = 0; tt_map_next(holders->reserved, &at, &key, &value);) {
        const struct holder *holder = value;
        if (tt_map_get(held, key) == NULL) {
            tt_buf_printf(&text, "%c\"%.*s\":{\"namespace\":\"%s\",\"time\":%" PRIu64 "}",
                          text.len == 0 ? '{' : ',', TT_STR_ARG(key), holder->ns,
                          holder->release_ms);
        }
    }
    if (text.len == 0) {
        return row != NULL ? tt_pass_remove_row(pass, TABLE, ROW, err) : TT_OK;
    }
    tt_buf_char(&text, '}');
    return row != NULL && tt_str_eq(row->value.bytes, tt_buf_view(&text))
               ? TT_OK
               : tt_pass_put_row(pass, TABLE, ROW, &text, err);
}

struct tt_str holders_reserved_for(const struct holders *holders, struct tt_str key)
{
    const struct holder *holder = tt_map_get(holders->reserved, key);
    return holder != NULL ? tt_str_c(holder->ns) : TT_STR("");
}

/* Reports whether `filter` selects the reservation, and stores its address unless it is a port. */
static bool is_selected(const struct reservation_filter *filter, struct tt_str key,
                        const struct holder *holder, uint32_t *ret_address)
{
    if (!tt_str_eq_c(filter->ns, holder->ns) || tt_map_get(filter->held, key) != NULL) {
        return false;
    }
    return tt_ipv4_parse(key, ret_address)
               ? tt_address_is_assignable(*ret_address) &&
                     tt_address_pool_contains(filter->pool, *ret_address)
               : filter->pool == NULL;
}

void holders_trim(struct holders *holders, const struct reservation_filter *filter, size_t kept_max)
{
    struct tt_str key, oldest = TT_STR("");
    uint64_t oldest_ms = UINT64_MAX;
    uint32_t address;
    size_t count = 0;
    void *value;
    for (size_t at = 0; tt_map_next(holders->reserved, &at, &key, &value);) {
        const struct holder *holder = value;
        if (is_selected(filter, key, holder, &address)) {
            count++;
            oldest = holder->release_ms < oldest_ms ? key : oldest;
            oldest_ms = tt_u64_min(oldest_ms, holder->release_ms);
        }
    }
    if (count > kept_max) {
        (void)tt_map_remove(holders->reserved, oldest); /* known to exist */
    }
}

struct tt_str holders_lowest(const struct holders *holders, const struct reservation_filter *filter)
{
    struct tt_str key, lowest = TT_STR("");
    uint32_t address = 0, lowest_address = UINT32_MAX;
    void *holder;
    for (size_t at = 0; tt_map_next(holders->reserved, &at, &key, &holder);) {
        if (is_selected(filter, key, holder, &address) && address < lowest_address) {
            lowest = key;
            lowest_address = address;
        }
    }
    return lowest;
}

bool holders_next_reservation(const struct holders *holders, size_t *cursor, struct tt_str *ret_key,
                              struct tt_str *ret_ns)
{
    void *holder;
    bool is_found = tt_map_next(holders->reserved, cursor, ret_key, &holder);
    *ret_ns = is_found ? tt_str_c(((const struct holder *)holder)->ns) : TT_STR("");
    return is_found;
}
