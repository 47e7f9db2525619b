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

/* The effect of one operation of a transaction. */
struct store_op_result {
    uint64_t revision; /* 0: the operation changed nothing */
    bool is_create;
};

struct tt_store {
    struct store_slot slot; /* the published version; the only member that other threads access */
    struct store_lineage *lineage;         /* shared with the versions; freed with the last one */
    struct store_state state;              /* working copy, ahead of the published version */
    struct store_tree_writer writer;       /* the open batch */
    struct store_once *once;               /* owned; index over state.onces */
    struct store_dedup *dedup;             /* owned; cache over state.streams */
    struct store_usage *usage;             /* owned; the pointer never changes */
    struct tt_write_rate *write_rate;      /* owned; the pointer never changes */
    struct store_watch_cache *watch_cache; /* likewise */
    struct store_decoder decoder;
    struct store_command command;                      /* the one being applied */
    struct store_op_result op_results[TT_TXN_OPS_MAX]; /* of `command` */
    bool dirty;                                        /* changed since the last publish */
    struct tt_str marks[TT_MARK_COUNT];   /* static strings; "": changes are not scanned */
    struct tt_list listeners;             /* struct tt_store_listener */
    struct tt_store_reclaimer *reclaimer; /* borrowed; NULL: large versions are freed inline */
    struct tt_audit_sink *audit_sink;     /* borrowed; may be NULL */
    uint8_t audit_record[TT_AUDIT_RECORD_SIZE_MAX]; /* the one being encoded */
};

/* Creates the audit records of `txn`, which was just applied: one per audit event, and one per
 * changed object ("o/...") that no event names. A change to another key gets a record only if there
 * is none so far. Passes each record to the audit sink, if any, and advances its hash chain.
 * `changes` has one entry per operation. */
void store_audit_txn(struct tt_store *store, const struct tt_txn *txn,
                     const struct store_op_result *changes);

/* Creates or replaces `key` with a copy of `value` at the next revision, and records the change in
 * the history. Readers see it after the next publish. */
void store_apply_put(struct tt_store *store, struct tt_str key, const struct tt_value *value);
/* Deletes `key` and consumes the next revision. Returns false, and consumes none, if the key is
 * absent. */
bool store_apply_delete(struct tt_store *store, struct tt_str key);
/* Allocates the item for a key and value in the batch being applied, without inserting it or
 * setting its revisions (store_item_seal). The value is copied to memory, or to disk if the
 * reclaimer classifies it as rarely read. */
struct store_item *store_row_new(const struct tt_store *store, struct tt_str key,
                                 const struct tt_value *value);
/* Inserts an item from a snapshot being restored, as it was at the compaction revision, and takes
 * its reference. The caller must have set its revisions (store_item_seal), and its key must be
 * absent. Adds no history and consumes no revision. */
void store_apply_row(struct tt_store *store, struct store_item *item);
/* Returns the hash of a store state (hash.h), which cluster members compare to detect
 * divergence. */
uint64_t store_state_hash(const struct store_state *state);
/* Empties the store after an incomplete snapshot restore, freeing what was restored. The store must
 * have been empty before the restore, with nothing published since. */
void store_discard(struct tt_store *store);
/* Makes the applied changes visible to readers as a new version, without notifying the listeners.
 * Does nothing if no command was applied since the last publish. */
void store_publish_quietly(struct tt_store *store);

#endif
