/* What becomes of every object in a play, read from the store's history after each step: nobody's
 * wish has to be guessed from what is left at the end.
 *
 * A stack may delete an object only if it is its own, and then never
 *   - what its user protects, or has last listed with deletionPolicy: Retain;
 *   - on the way back from a spec that has failed: what was there before a stack took it over;
 *   - what left an inner stack, while the outer one may still go back to a spec that lists it.
 * Whatever carries a stack's mark has a row that remembers it.
 *
 * Ownership: plain values. Thread: the test's. Errors: assertions of cmocka. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_LEDGER_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_LEDGER_H

#include "tests/unit/reconciler/infrastructure/stack/stack_desired.h"

enum { ENTRIES_MAX = 128, UID_SIZE = 40, STACK_NAMES_MAX = PARTS + 1 };

struct entry {
    char uid[UID_SIZE]; /* "": free */
    char plural[NAME_SIZE], name[NAME_SIZE];
    char owner[NAME_SIZE];  /* the stack whose mark it carries: "default/shop"; "": none */
    bool was_there;         /* before a stack took it over */
    bool is_going;          /* it is being deleted */
    bool is_replaced;       /* another object has its place, and it goes once all else is ready */
    bool is_listed;         /* somebody wants it */
    struct manner by_user;  /* what the last wish that listed it said of it */
    struct manner by_stack; /* likewise of an inner stack's spec: it may not have heard yet */
    bool is_of_failed_wish; /* an inner stack: written, or deleted, on the outer one's way back */
};
struct ledger {
    struct entry entries[ENTRIES_MAX];
    struct tt_history_cursor cursor; /* what comes next */
    const struct wish *wish;         /* the user's, as it is now; borrowed */
    const char *why;                 /* what a stack must not have done; NULL: nothing */
    struct entry culprit;            /* with why */
    bool is_going_back;              /* the outer stack was, before this step */
    bool may_go_back;                /* likewise: it was not up with its newest spec */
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

/* The inner stack of that mark; NULL: it is not there, or the mark is the outer one's. */
static inline const struct entry *owner_of(const struct ledger *ledger, const struct entry *entry)
{
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        const struct entry *stack = &ledger->entries[i];
        const char *slash = strchr(entry->owner, '/');
        if (stack->uid[0] != '\0' && slash != NULL &&
            strcmp(stack->plural, plurals[PART_STACK]) == 0 &&
            strcmp(stack->name, slash + 1) == 0) {
            return stack;
        }
    }
    return NULL;
}

/* What is said of it by now; what is not listed any more keeps what was said last. */
static inline void heed(struct ledger *ledger, struct entry *entry, yyjson_val *inner)
{
    const struct manner *is =
        manner_of(ledger->wish, tt_str_c(entry->plural), tt_str_c(entry->name));
    yyjson_val *resource;
    size_t i, n;
    entry->is_listed = inner == NULL && is != NULL;
    entry->by_user = is != NULL ? *is : entry->by_user;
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

static inline void accuse(struct ledger *ledger, const struct entry *entry, const char *why)
{
    if (ledger->why == NULL) {
        ledger->why = why;
        ledger->culprit = *entry;
    }
}

/* The row of its stack that is about it; false: there is none. */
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

/* It goes for a new one to come: the spec in force lists it. */
static inline bool is_being_replaced(const struct entry *of, struct tt_version *version)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    struct entry entry = *of; /* stays as it was before this step */
    struct tt_inventory_entry row;
    return find_row(&entry, version, arena, &row) && (row.flags & TT_INVENTORY_REPLACED) != 0;
}

/* It was deleted since its stack does not list it any more. owner: an inner stack; may be NULL. */
static inline void judge_left(struct ledger *ledger, const struct entry *entry,
                              const struct entry *owner)
{
    if (entry->by_user.is_retained && entry->by_stack.is_retained && !entry->is_replaced) {
        accuse(ledger, entry, "was to stay, and was deleted");
    } else if (owner != NULL && !owner->is_going && ledger->may_go_back) {
        accuse(ledger, entry, "left its stack, and was deleted before the outer one was up");
    }
}

/* A stack has deleted it. */
static inline void judge_deletion(struct ledger *ledger, const struct entry *entry,
                                  struct tt_version *version)
{
    const struct entry *owner = owner_of(ledger, entry);
    bool is_back = owner != NULL ? owner->is_of_failed_wish : ledger->is_going_back;
    if (entry->owner[0] == '\0') {
        accuse(ledger, entry, "is no stack's, and was deleted by one");
    } else if (entry->by_user.is_protected && entry->by_stack.is_protected && !entry->is_replaced) {
        accuse(ledger, entry, "is protected, and was deleted");
    } else if (entry->was_there && is_back) {
        accuse(ledger, entry, "was there before, and was deleted on the way back");
    } else if (!entry->is_listed && !is_being_replaced(entry, version)) {
        judge_left(ledger, entry, owner);
    }
}

static inline struct entry *enter(struct ledger *ledger, const struct tt_object_ref *ref,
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

static inline void see_change(struct ledger *ledger, const struct tt_object_ref *ref,
                              yyjson_val *was, yyjson_val *is, struct tt_version *by_stack)
{
    char uid[UID_SIZE];
    copy_text(uid, sizeof uid, tt_json_get_str(is != NULL ? is : was, "metadata.uid"));
    struct entry *entry = was == NULL ? enter(ledger, ref, uid) : entry_of(ledger, uid);
    assert_non_null(entry);
    bool is_going = is == NULL || tt_json_get(is, "metadata.deletionTimestamp") != NULL;
    if (by_stack != NULL && is_going && !entry->is_going) {
        judge_deletion(ledger, entry, by_stack);
    }
    bool is_told = by_stack != NULL && /* something else; of interest for stacks only */
                   (is_going != entry->is_going ||
                    !yyjson_equals(yyjson_obj_get(was, "spec"), yyjson_obj_get(is, "spec")));
    entry->is_of_failed_wish = is_told ? ledger->is_going_back : entry->is_of_failed_wish;
    entry->is_going = is_going;
    struct tt_str mark = is != NULL ? tt_stack_mark(is) : TT_STR("");
    entry->was_there = mark.len > 0 && (entry->was_there || (was != NULL && !entry->owner[0]));
    copy_text(entry->owner, NAME_SIZE, mark);
    if (is == NULL) {
        entry->uid[0] = '\0';
    }
}

/* Reads what has happened since the last call; by_stack: stacks did it. */
static inline void audit(struct world *world, struct ledger *ledger, bool by_stack)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    struct tt_version *version = tt_store_version(world->store);
    struct tt_object_ref ref;
    struct tt_change change;
    while (tt_history_next(version, &ledger->cursor, &change)) {
        struct tt_str key = change.item != NULL ? change.item->key : change.prev->key;
        bool is_of_play = tt_key_parse(key, &ref) && tt_str_eq_c(ref.ns, "default") &&
                          !tt_str_eq_c(ref.resource, "stackrevisions") &&
                          (ref.name.ptr[0] == 'm' || ref.name.ptr[0] == 'n');
        if (is_of_play) {
            see_change(ledger, &ref, root_of(arena, change.prev), root_of(arena, change.item),
                       by_stack ? version : NULL);
        }
        tt_arena_reset(arena);
    }
    tt_version_unref(version);
}

/* The row of its stack that remembers it, and what its stack or its user says of it. */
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
    if (!is_found && !entry->is_going) {
        accuse(ledger, entry, "is a stack's, which does not remember it");
    }
    const struct tt_object_ref stack = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL), id.ns,
                                        id.name};
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    assert_int_equal(tt_key_object(&key, &stack, NULL), 0);
    yyjson_val *owner = root_of(arena, tt_version_get(version, tt_buf_view(&key)));
    if (is_meant(ledger->wish, entry->name, is_found ? row.name : TT_STR(""), entry->is_replaced) &&
        tt_json_get(owner, "metadata.deletionTimestamp") == NULL) {
        heed(ledger, entry, entry->name[0] == 'n' ? owner : NULL);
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
