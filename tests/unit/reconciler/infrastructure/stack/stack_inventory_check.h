/* Checks that every object of a randomized scenario that carries a Stack's annotation has a row in
 * that Stack's inventory.
 *
 * Ownership: plain values.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_INVENTORY_CHECK_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_INVENTORY_CHECK_H

#include "tests/unit/reconciler/infrastructure/stack/stack_ledger.h"

/* Checks that the entry has an inventory row, and updates its lifecycle settings. */
static inline void check_entry(struct ledger *ledger, struct entry *entry,
                               struct tt_version *version, struct tt_arena *arena)
{
    struct tt_stack_id id = {.name = tt_str_c(entry->owner)};
    struct tt_inventory_entry row;
    TT_AUTO_BUF struct tt_buf key;
    bool is_found = find_row(entry, version, arena, &row);
    if (!tt_str_cut(&id.name, '/', &id.ns) || id.name.len == 0) {
        return;
    }
    if (!is_found && !entry->is_deleting) {
        record_violation(ledger, entry, "is owned by a Stack but missing from its inventory");
    }
    const struct tt_object_ref stack = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL), id.ns,
                                        id.name};
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    assert_int_equal(tt_key_object(&key, &stack, NULL), 0);
    yyjson_val *owner = root_of(arena, tt_version_get(version, tt_buf_view(&key)));
    if (refers_to(ledger->desired, entry->name, is_found ? row.name : TT_STR(""),
                  entry->is_replaced) &&
        tt_json_get(owner, "metadata.deletionTimestamp") == NULL) {
        update_lifecycle(ledger, entry, entry->name[0] == 'n' ? owner : NULL);
    }
}

static inline void check_rows(struct world *world, struct ledger *ledger)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    struct tt_version *version = tt_store_version(world->store);
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        if (ledger->entries[i].uid[0] != '\0') {
            check_entry(ledger, &ledger->entries[i], version, arena);
            tt_arena_reset(arena);
        }
    }
    tt_version_unref(version);
}

#endif
