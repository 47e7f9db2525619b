/* Tracks every object of a randomized scenario by reading the store's history after each step, so
 * that violations need not be inferred from the final state.
 *
 * A Stack may delete only objects that it owns, and never:
 *   - an object that the user protects, or last listed with deletionPolicy: Retain;
 *   - during a rollback, an object that existed before a Stack adopted it;
 *   - an object removed from a nested Stack, while the outer Stack may still roll back
 *     to a spec that lists it.
 *
 * Ownership: plain values.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_LEDGER_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_LEDGER_H

#include "tests/unit/reconciler/infrastructure/stack/stack_desired.h"

enum { ENTRIES_MAX = 128, UID_SIZE = 40, STACK_NAMES_MAX = RESOURCES + 1 };

struct entry {
    char uid[UID_SIZE]; /* "": unused entry */
    char plural[NAME_SIZE], name[NAME_SIZE];
    char owner[NAME_SIZE]; /* owning Stack, as "default/shop"; "": none */
    bool is_adopted;       /* existed before a Stack adopted it */
    bool is_deleting;
    bool is_replaced;         /* Has a replacement, and is deleted once everything else is ready. */
    bool is_listed;           /* listed in a spec */
    struct lifecycle by_user; /* from the user's last spec that listed it */
    struct lifecycle by_stack; /* from the nested Stack's spec, which may lag */
    /* Nested Stacks only: last written or deleted during the outer Stack's rollback. */
    bool changed_by_rollback;
};
struct ledger {
    struct entry entries[ENTRIES_MAX];
    struct tt_history_cursor cursor;     /* next change to read */
    const struct desired_stack *desired; /* the user's current desired state; borrowed */
    const char *violation;               /* first violation; NULL: none */
    struct entry culprit;                /* the object of the violation */
    bool is_rolling_back;                /* the outer Stack's state before this step */
    bool may_roll_back;                  /* newest spec was not ready before this step */
};

static inline struct entry *entry_of(struct ledger *ledger, const char *uid)
{
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        if (strcmp(ledger->entries[i].uid, uid) == 0) {
            return &ledger->entries[i];
        }
    }
    return NULL;
}

/* Returns the nested Stack that owns `entry`, or NULL if it does not exist or the owner is the
 * outer Stack. */
static inline const struct entry *owner_of(const struct ledger *ledger, const struct entry *entry)
{
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        const struct entry *stack = &ledger->entries[i];
        const char *slash = strchr(entry->owner, '/');
        if (stack->uid[0] != '\0' && slash != NULL &&
            strcmp(stack->plural, plurals[KIND_STACK]) == 0 &&
            strcmp(stack->name, slash + 1) == 0) {
            return stack;
        }
    }
    return NULL;
}

/* Updates the entry's lifecycle settings from the current specs. An object that is no longer listed
 * keeps its last settings. */
static inline void update_lifecycle(struct ledger *ledger, struct entry *entry, yyjson_val *inner)
{
    const struct lifecycle *lifecycle =
        lifecycle_of(ledger->desired, tt_str_c(entry->plural), tt_str_c(entry->name));
    yyjson_val *resource;
    size_t i, n;
    entry->is_listed = inner == NULL && lifecycle != NULL;
    entry->by_user = lifecycle != NULL ? *lifecycle : entry->by_user;
    entry->by_stack = inner == NULL ? entry->by_user : entry->by_stack;
    yyjson_arr_foreach(tt_json_get(inner, "spec.resources"), i, n, resource)
    {
        struct tt_str name = tt_json_get_str(resource, "name");
        if (tt_str_eq(name, tt_str_head(tt_str_c(entry->name), name.len))) {
            struct tt_str policy = tt_json_get_str(resource, "deletionPolicy");
            entry->is_listed = true;
            entry->by_stack.is_protected = yyjson_is_true(yyjson_obj_get(resource, "protect"));
            entry->by_stack.is_retained = tt_str_eq_c(policy, "Retain");
        }
    }
}

static inline void record_violation(struct ledger *ledger, const struct entry *entry,
                                    const char *why)
{
    if (ledger->violation == NULL) {
        ledger->violation = why;
        ledger->culprit = *entry;
    }
}

/* Finds the entry's row in its Stack's inventory. Returns false if there is none. */
static inline bool find_row(struct entry *entry, struct tt_version *version, struct tt_arena *arena,
                            struct tt_inventory_entry *ret_row)
{
    struct tt_inventory inventory = {0};
    struct tt_stack_id id = {.name = tt_str_c(entry->owner)};
    bool is_found = false;
    if (tt_str_cut(&id.name, '/', &id.ns) && id.name.len > 0) {
        assert_int_equal(tt_inventory_read(version, arena, &id, &inventory, NULL), 0);
    }
    for (size_t i = 0; !is_found && i < inventory.count; i++) {
        *ret_row = inventory.items[i];
        is_found = tt_str_eq_c(ret_row->ref.name, entry->name) &&
                   tt_str_eq_c(ret_row->ref.resource, entry->plural);
    }
    entry->is_replaced = is_found && has_successor(&inventory, ret_row);
    return is_found;
}

/* Reports whether the object is deleted in order to be recreated, because the active spec lists
 * it. */
static inline bool is_being_replaced(const struct entry *of, struct tt_version *version)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    struct entry entry = *of; /* a copy, because find_row() modifies it */
    struct tt_inventory_entry row;
    return find_row(&entry, version, arena, &row) && (row.flags & TT_INVENTORY_REPLACED) != 0;
}

/* Checks the deletion of an object that its Stack no longer lists. `owner` is its nested Stack, or
 * NULL. */
static inline void check_pruning(struct ledger *ledger, const struct entry *entry,
                                 const struct entry *owner)
{
    if (entry->by_user.is_retained && entry->by_stack.is_retained && !entry->is_replaced) {
        record_violation(ledger, entry, "was deleted despite deletionPolicy: Retain");
    } else if (owner != NULL && !owner->is_deleting && ledger->may_roll_back) {
        record_violation(ledger, entry,
                         "was pruned from a nested Stack before the outer Stack was ready");
    }
}

/* Checks that a Stack was allowed to delete the object. */
static inline void check_deletion(struct ledger *ledger, const struct entry *entry,
                                  struct tt_version *version)
{
    const struct entry *owner = owner_of(ledger, entry);
    bool is_rollback = owner != NULL ? owner->changed_by_rollback : ledger->is_rolling_back;
    if (entry->owner[0] == '\0') {
        record_violation(ledger, entry, "was deleted by a Stack but has no owner");
    } else if (entry->by_user.is_protected && entry->by_stack.is_protected && !entry->is_replaced) {
        record_violation(ledger, entry, "was deleted despite being protected");
    } else if (entry->is_adopted && is_rollback) {
        record_violation(ledger, entry, "was adopted, then deleted by a rollback");
    } else if (!entry->is_listed && !is_being_replaced(entry, version)) {
        check_pruning(ledger, entry, owner);
    }
}

static inline struct entry *add_entry(struct ledger *ledger, const struct tt_object_ref *ref,
                                      const char *uid)
{
    struct entry *entry = entry_of(ledger, "");
    assert_non_null(entry);
    *entry = (struct entry){.is_listed = false};
    copy_text(entry->uid, UID_SIZE, tt_str_c(uid));
    copy_text(entry->plural, NAME_SIZE, ref->resource);
    copy_text(entry->name, NAME_SIZE, ref->name);
    return entry;
}

static inline void track_change(struct ledger *ledger, const struct tt_object_ref *ref,
                                yyjson_val *previous, yyjson_val *current,
                                struct tt_version *by_stack)
{
    char uid[UID_SIZE];
    copy_text(uid, sizeof uid,
              tt_json_get_str(current != NULL ? current : previous, "metadata.uid"));
    struct entry *entry = previous == NULL ? add_entry(ledger, ref, uid) : entry_of(ledger, uid);
    assert_non_null(entry);
    bool is_deleting =
        current == NULL || tt_json_get(current, "metadata.deletionTimestamp") != NULL;
    if (by_stack != NULL && is_deleting && !entry->is_deleting) {
        check_deletion(ledger, entry, by_stack);
    }
    bool is_changed =
        by_stack != NULL && /* relevant only for Stacks */
        (is_deleting != entry->is_deleting ||
         !yyjson_equals(yyjson_obj_get(previous, "spec"), yyjson_obj_get(current, "spec")));
    entry->changed_by_rollback = is_changed ? ledger->is_rolling_back : entry->changed_by_rollback;
    entry->is_deleting = is_deleting;
    struct tt_str mark = current != NULL ? tt_stack_mark(current) : TT_STR("");
    entry->is_adopted =
        mark.len > 0 && (entry->is_adopted || (previous != NULL && !entry->owner[0]));
    copy_text(entry->owner, NAME_SIZE, mark);
    if (current == NULL) {
        entry->uid[0] = '\0';
    }
}

/* Processes the changes since the last call. `by_stack` is true if Stacks made them. */
static inline void audit(struct world *world, struct ledger *ledger, bool by_stack)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    struct tt_version *version = tt_store_version(world->store);
    struct tt_object_ref ref;
    struct tt_change change;
    while (tt_history_next(version, &ledger->cursor, &change)) {
        struct tt_str key = change.item != NULL ? change.item->key : change.prev->key;
        bool is_tracked = tt_key_parse(key, &ref) && tt_str_eq_c(ref.ns, "default") &&
                          !tt_str_eq_c(ref.resource, "stackrevisions") &&
                          (ref.name.ptr[0] == 'm' || ref.name.ptr[0] == 'n');
        if (is_tracked) {
            track_change(ledger, &ref, root_of(arena, change.prev), root_of(arena, change.item),
                         by_stack ? version : NULL);
        }
        tt_arena_reset(arena);
    }
    tt_version_unref(version);
}

#endif
