/* The internals of struct tt_store: the writer's working copy and the operations that change it.
 * Shared by store.c (commands) and the snapshot reader, which replays changes through the same
 * code.
 *
 * Ownership: the store owns everything.
 * Thread: the writer's.
 * Errors: none; input is validated beforehand. */
#ifndef STORE_APPLY_H
#define STORE_APPLY_H

#include "store/command.h"
#include "store/lineage.h"
#include "store/once.h"

struct tt_store {
    struct store_slot slot; /* the published version; the only member that other threads access */
    struct store_lineage *lineage;   /* shared with the versions; freed with the last one */
    struct store_state state;        /* working copy, ahead of the published version */
    struct store_tree_writer writer; /* the open batch */
    struct store_once *once;         /* owned; index over state.onces */
    struct store_decoder decoder;
    struct store_command command;         /* the one being applied */
    bool dirty;                           /* changed since the last publish */
    struct tt_str marks[TT_MARK_COUNT];   /* static strings; "": changes are not scanned */
    struct tt_list listeners;             /* struct tt_store_listener */
    struct tt_store_reclaimer *reclaimer; /* borrowed; NULL: large versions are freed inline */
};

/* store_apply_put and store_apply_delete each consume the next revision. */
void store_apply_put(struct tt_store *store, struct tt_str key, const struct tt_value *value);
/* False: key absent, no revision consumed. */
bool store_apply_delete(struct tt_store *store, struct tt_str key);
/* Creates an unsealed item in the open batch. Its value is in memory, or on disk if the reclaimer
 * classifies it as cold. */
struct store_item *store_row_new(const struct tt_store *store, struct tt_str key,
                                 const struct tt_value *value);
/* Inserts a snapshot row as it was at the compaction revision. Adds no history and consumes no
 * revision. */
void store_apply_row(struct tt_store *store, struct store_item *item);
/* Returns the state hash (hash.h) of a working copy or a version. */
uint64_t store_state_hash(const struct store_state *state);
/* Empties a working copy that was filled by a restore and never published. */
void store_discard(struct tt_store *store);
/* Publishes the working copy without notifying the listeners. */
void store_publish_quietly(struct tt_store *store);

#endif
