/* Tracks the versions of one store and frees memory that no version can reach.
 * Nodes are not reference-counted, because copying a leaf would touch 64 items. Instead, each
 * version lists the nodes that the next batch removed. When a version is released, its list is
 * scanned once: nodes created after the next older live version are unreachable and are freed, and
 * the rest move to that older version's list. A replaced item is on no list; its history change
 * owns it, and the same rule applies to each item when the change's chunk is freed. A version
 * pinned for minutes therefore retains only what it can reach itself. The thread that drops the
 * last reference does this work, or passes it to the reclaimer if it is large.
 *
 * Ownership: a lineage lives as long as its store and its versions.
 * Thread: the writer publishes; any thread may acquire and unref. The lock guards only O(1) list
 * operations, and readers take it only to release a version's last reference.
 * Errors: none. */
#ifndef STORE_LINEAGE_H
#define STORE_LINEAGE_H

#include <pthread.h>

#include "base/queue.h"
#include "store/audit.h"
#include "store/history.h"
#include "store/store.h"

struct store_lineage {
    pthread_mutex_t lock; /* guards `versions`, `closed` and the version members marked as locked */
    struct tt_list versions;              /* oldest first; includes versions being reclaimed */
    bool closed;                          /* no further versions; freed with the last one */
    struct tt_store_reclaimer *reclaimer; /* NULL: always free inline */
};

/* The state that commands change: the writer's working copy, and an immutable copy in each
 * version. */
struct store_state {
    struct store_tree rows;                /* the ordered map */
    struct store_tree onces;               /* exactly-once entries by sequence (once.h) */
    struct store_tree streams;             /* stream_tree.h */
    struct store_history history;          /* chunks are shared between versions */
    struct store_usage *usage;             /* borrowed from the store; live, not replicated */
    struct tt_write_rate *write_rate;      /* likewise */
    struct store_watch_cache *watch_cache; /* likewise */
    uint64_t index;                        /* last applied Raft index */
    uint64_t time_ms;                      /* latest leader time */
    uint64_t row_bytes;                    /* size of live keys and values */
    uint64_t history_bytes;                /* bytes retained only by the history */
    uint64_t trimmed_bytes;                /* ever removed from streams; not replicated */
    uint64_t once_sequence;                /* last sequence assigned */
    uint64_t chain_hash;                   /* hash.h */
    uint64_t content_hash;                 /* hash.h */
    /* Revision of the newest change per marked prefix; not replicated. */
    uint64_t marked[TT_MARK_COUNT];
    uint32_t feature_level; /* highest level that commands may use; only increases */
    struct tt_audit_head audit[TT_AUDIT_CHAIN_COUNT];
};

struct tt_version {
    atomic_int_fast64_t refs;          /* the store's reference counts as STORE_SLOT_BIAS */
    struct store_lineage *lineage;     /* kept alive by this version */
    uint64_t batch;                    /* the batch that produced it; strictly increasing */
    struct store_state state;          /* immutable */
    struct tt_list link;               /* lineage->versions; under its lock */
    struct store_garbage_list garbage; /* locked: nodes removed by later batches */
    bool last;                         /* locked: the trees and history are freed with it */
};

/* Creates a private clone of `version` for writing a snapshot. The clone has the same contents, but
 * can release rows that the snapshot has already written (store_clone_release_before). Returns one
 * reference, which must not be shared. Callable from any thread. */
struct tt_version *store_version_clone(struct tt_version *version);
/* Reduces the memory that a snapshot's private `clone` retains: releases its items that sort before
 * `key` (empty: all) and that the store has since replaced. The caller must not read keys before
 * `key` from the clone again. Keeps items that are newer than the compaction revision or that an
 * older version may use. Takes time proportional to everything that was replaced. */
void store_clone_release_before(struct tt_version *clone, struct tt_str key);

/* The published version. One word holds the pointer and the number of references acquired through
 * it, so a reader needs a single atomic add and the writer a single exchange. */
struct store_slot {
    _Atomic uint64_t word; /* low 48 bits: struct tt_version *; high 16: references acquired */
};
/* Returns a new reference to the version published in `slot`, without locking. */
struct tt_version *store_slot_acquire(struct store_slot *slot);

/* Creates a lineage, which tracks a store's successive versions in order to free their memory, and
 * publishes a copy of `state` in `slot` as its first version. If `slot` holds a version, call
 * store_lineage_end on its lineage first; the slot's reference to it is released. Borrows
 * `reclaimer`, which may be NULL. */
struct store_lineage *store_lineage_new(struct store_slot *slot, const struct store_state *state,
                                        uint64_t batch, struct tt_store_reclaimer *reclaimer);
/* Makes a copy of `state` the newest version that readers get from `slot`. `batch` must exceed that
 * of the previous version. Takes over `retired`, the nodes that this write batch removed, to free
 * them once no version can reach them; the list is left empty. */
void store_lineage_publish(struct store_lineage *lineage, struct store_slot *slot,
                           const struct store_state *state, uint64_t batch,
                           struct store_garbage_list *retired);
/* Marks the version published in `slot` as the last of its lineage (a store's sequence of
 * versions), so that the trees and the history are freed with it. The version stays published until
 * store_lineage_new replaces it. */
void store_lineage_end(struct store_lineage *lineage, const struct store_slot *slot);
/* Shuts down a store's sequence of versions: marks the published version as the last, empties
 * `slot` and releases the slot's reference. Versions that readers hold stay valid. The lineage is
 * freed with its last version, possibly within this call, so the caller must not use it again. */
void store_lineage_close(struct store_lineage *lineage, struct store_slot *slot);

#endif
