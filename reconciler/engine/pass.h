/* A pass is one run of a reconcile function for one key: its reads and its buffered writes.
 *
 * A reconcile function is pure. It reads the pass's store version, clock and random generator, adds
 * writes to the pass and does no I/O. The writes commit as one transaction that compares every
 * object that the pass changed or relied on, so a pass over a stale version changes nothing.
 *
 * Ownership: a pass owns its arena and references its version; views and documents end with it.
 * Thread: one.
 * Errors: TT_EBUSY when the transaction is full by count or size (the engine commits it and
 * reconciles again); TT_ETOOLARGE when the arena is full; errors from decoding stored objects. */
#ifndef RECONCILER_ENGINE_PASS_H
#define RECONCILER_ENGINE_PASS_H

#include "api/admission/object.h"
#include "base/clock.h"
#include "base/rng.h"
#include "model/kinds/core/event_aggregator.h"
#include "model/object/deletion.h"
#include "model/object/keys.h"
#include "reconciler/engine/view.h"
#include "store/proposer.h"

enum {
    TT_PASS_WRITES_MAX = TT_TXN_OPS_MAX - TT_ADMISSION_EXTRA_OPS_MAX,
    TT_PASS_SIZE_MAX = TT_TXN_SIZE_MAX - (256 << 10), /* of writes; the rest is for compares */
    TT_PASS_ARENA_MAX = 64 << 20,
    TT_PASS_EVENTS_MAX = 128, /* further Events are dropped */
};

/* Decrypts and encrypts objects that are encrypted at rest (Secrets) with the server's key ring, so
 * that their owner references and finalizers work like those of other objects. */
struct tt_pass_seal {
    /* Decrypts `item` and returns its JSON text in the arena. */
    int (*open)(const struct tt_pass_seal *seal, const struct tt_item *item, struct tt_arena *arena,
                struct tt_str *ret_text, struct tt_err *err) TT_MUST_USE;
    /* Encrypts the JSON value of a put in place if objects under `key` are encrypted at rest. */
    int (*close)(const struct tt_pass_seal *seal, struct tt_str key, struct tt_value *value,
                 struct tt_arena *arena, struct tt_err *err) TT_MUST_USE;
    void *ctx;                      /* borrowed; belongs to the implementation */
    const struct tt_sealer *sealer; /* borrowed; for admission; may be NULL */
};
/* Returns the JSON text of a stored object, decrypting it if necessary. Decrypted text is wiped
 * when the arena is reset or freed. Returns false if item is NULL or not an object, or if it is
 * encrypted and seal is NULL or fails. */
bool tt_item_json(const struct tt_pass_seal *seal, const struct tt_item *item,
                  struct tt_arena *arena, struct tt_str *ret_text);

struct tt_pass_write {
    enum tt_txn_op_kind kind; /* put (create or update) or delete */
    struct tt_str key;        /* in the arena */
    uint64_t mod_revision;    /* compared; 0 = must be absent */
    struct tt_str json;       /* stored form, in the arena; empty for deletes */
    uint32_t splice;          /* splice offset in `json` */
    int64_t growth;           /* bytes that an admitted write adds to the store's usage, or 0 */
    struct tt_str user;       /* on whose behalf it is made; in the arena; "": no user */
};

/* The nondeterministic inputs of a pass. A pass that replays them produces the same objects. */
struct tt_pass_replay_state {
    uint64_t seed;      /* for generated names */
    uint64_t now_ms;    /* wall clock */
    struct tt_rng uids; /* initial uid generator; valid if has_uids */
    bool has_uids;      /* a uid was generated */
};

struct tt_contention_table;
struct tt_pass_read;
struct tt_round;
struct tt_pass {
    struct tt_version *version;         /* referenced */
    struct tt_kinds *kinds;             /* referenced snapshot */
    struct tt_arena *arena;             /* owned */
    const struct tt_item *edited;       /* last item that tt_pass_edit decoded; NULL: none */
    struct tt_str edited_text;          /* its text, in the arena */
    struct tt_arena *peeked;            /* owned; holds the peeked view; NULL: none yet */
    const struct tt_pass_seal *seal;    /* borrowed; NULL: encrypted objects are opaque */
    const struct tt_deputy *deputy;     /* borrowed (deputy.h); NULL: acts for no user */
    uint64_t now_ms;                    /* wall clock at the start of the pass */
    uint64_t monotonic_ms;              /* monotonic clock at the start, for durations */
    uint64_t (*cpu_ns)(void);           /* returns the thread's CPU time; NULL in unit tests */
    uint64_t wall_ms;                   /* like now_ms, but current even in a replayed pass */
    uint64_t active_since_ms;           /* wall time at which the last downtime ended; 0: none */
    struct tt_rng rng;                  /* for names */
    struct tt_rng uids;                 /* for uids; seeded on first use */
    struct tt_pass_replay_state replay; /* as at the start of the pass */
    struct tt_reviews *reviews; /* borrowed; webhook reviews (api/admission/review.h), or NULL */
    bool is_pending;            /* webhooks must be called first; discard the writes */
    uint64_t requeue_after_ms;  /* 0: reconcile again only after a change */
    struct tt_pass_write writes[TT_PASS_WRITES_MAX]; /* in commit order; each key at most once */
    size_t write_count, write_size;                  /* the size is approximate */
    struct tt_compare relied[TT_TXN_COMPARES_MAX - TT_PASS_WRITES_MAX]; /* rows only read */
    size_t relied_count;
    /* Writes added by admission; in the arena. */
    struct tt_txn_op side_writes[TT_ADMISSION_EXTRA_OPS_MAX];
    size_t side_write_count;
    struct tt_pass_read *reads; /* of Secrets, for the audit log (audit/record.h) */
    bool ns_is_terminating;     /* a create failed: the namespace is terminating */
    const char *controller;     /* static; recorded in effects */
    struct tt_str key;          /* borrowed; the key being reconciled */
    struct tt_str ns;           /* borrowed; the namespace charged for the pass; "": none */
    bool is_essential;          /* only the ceiling of `ns` can block it (pass_capacity.h) */
    bool is_teardown;           /* its object is being deleted, so it may add a little above that */
    bool is_bounded;       /* it adds little to an object, and only once; ignores the ceiling */
    uint64_t term;         /* the leader's Raft term; 0 in unit tests */
    const char *component; /* static; the source of Events */
    struct tt_event_occurrence events[TT_PASS_EVENTS_MAX]; /* their strings are in event_arena */
    size_t event_count;
    struct tt_arena *event_arena;           /* owned; NULL before the first event */
    struct tt_contention_table *contention; /* borrowed (contention.h); NULL: not tracked */
    struct tt_round *round;                 /* borrowed (admission/reviewed.h), or NULL */
    uint64_t scanned_size;           /* of the objects and inventory rows that its scans read */
    uint64_t admission_scanned_size; /* charged for the scans of admission (admission/round.h) */
    struct tt_map *protected_rows;   /* owned; cache (api/admission/protection.h); NULL: none yet */
};

/* Creates a pass: one run of a reconcile function, which reads the store snapshot `version` and
 * buffers its writes. References `version` and `kinds`; `seed` determines generated names. */
struct tt_pass *tt_pass_new(struct tt_version *version, struct tt_kinds *kinds,
                            const struct tt_clock *clock, uint64_t seed);
/* Restores the time and random state of an earlier pass. Call it before the reconcile function. */
void tt_pass_replay(struct tt_pass *pass, const struct tt_pass_replay_state *replay);
/* Frees the pass's views and writes early. Afterwards, only record its Events and free it. */
void tt_pass_keep_events(struct tt_pass *pass);
void tt_pass_free(struct tt_pass *pass);
TT_DEFINE_AUTO(tt_pass)

/* Reads the object `ref` from the pass's store snapshot, which lacks the pass's own writes, into
 * *ret_view. A missing object yields TT_OK with ret_view->item NULL. */
int tt_pass_get(struct tt_pass *pass, const struct tt_object_ref *ref, struct tt_view *ret_view,
                struct tt_err *err) TT_MUST_USE;
/* Parses a stored object (`item` must not be NULL) into a read-only view that is valid until the
 * pass ends. ret_view->root is NULL if the object cannot be decrypted. */
int tt_pass_view(struct tt_pass *pass, const struct tt_item *item, struct tt_view *ret_view,
                 struct tt_err *err) TT_MUST_USE;
/* Parses `item` into a view that is valid only until the next peek, tt_pass_each or tt_pass_search.
 * A pass can thus read any number of objects in constant memory. */
int tt_pass_peek(struct tt_pass *pass, const struct tt_item *item, struct tt_view *ret_view,
                 struct tt_err *err) TT_MUST_USE;
/* Calls each(ctx, view) in key order for the objects of prefix's resource in prefix->ns (empty: all
 * namespaces). A non-zero result ends the scan and is returned. The view is temporary (to keep it,
 * call tt_pass_view on its item), and its root is NULL if the object cannot be decrypted. */
int tt_pass_each(struct tt_pass *pass, const struct tt_object_ref *prefix,
                 int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err), void *ctx,
                 struct tt_err *err) TT_MUST_USE;
/* Arguments of tt_pass_search, which scans like tt_pass_each but skips objects whose stored text
 * lacks `needle`, without parsing them. Encrypted objects are always visited. */
struct tt_pass_search {
    const struct tt_object_ref *prefix; /* borrowed; ns may be empty */
    struct tt_str needle;               /* borrowed; empty: every object is visited */
    int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err);
    void *ctx;
};
int tt_pass_search(struct tt_pass *pass, const struct tt_pass_search *search,
                   struct tt_err *err) TT_MUST_USE;
/* Makes the pass's commit conditional on an object that it only read: the commit fails if the
 * object has changed or, for a view without an item, has been created. */
int tt_pass_rely(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err) TT_MUST_USE;
/* Stores a mutable copy of the viewed object, which must exist, in *ret_object (in the pass's
 * arena). Returns TT_EINVALID if its kind is unknown or it cannot be decrypted. */
int tt_pass_edit(struct tt_pass *pass, const struct tt_view *view, struct tt_object *ret_object,
                 struct tt_err *err) TT_MUST_USE;

/* Adds the creation of an object to the pass. `doc` is in the pass's arena and has metadata.name or
 * generateName; apiVersion and kind come from `kind`. The object goes through the same admission as
 * a client's (api/admission/object.h). If the namespace is terminating, the caller can simply
 * return the error: the engine does not retry the key. */
int tt_pass_create(struct tt_pass *pass, const struct tt_kind *kind, struct tt_str ns,
                   yyjson_mut_doc *doc, struct tt_err *err) TT_MUST_USE;
/* Adds an update of the object to the pass, taking `part` (the main part or the status) from the
 * edited copy `object`. Skips admission and validation, but maintains metadata.generation. Adds no
 * write if the copy equals the stored object. Deletes the object instead if the update completes
 * its deletion, such as by removing its last finalizer. */
int tt_pass_update(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                   enum tt_object_part part, struct tt_err *err) TT_MUST_USE;
/* Adds an update of the object, except its status, from the edited copy `object`, if it has
 * changed. It goes through the same admission as a client's, on behalf of pass->deputy, if set. */
int tt_pass_update_admitted(struct tt_pass *pass, const struct tt_view *view,
                            struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Adds an update of the object's status from the edited copy `object`, if it has changed. If it has
 * not and the pass has other writes, makes the commit conditional on the object being unchanged. */
int tt_pass_update_status(struct tt_pass *pass, const struct tt_view *view,
                          struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Stores a mutable copy of only the object's `status` in *ret_object, for tt_pass_put_status. This
 * avoids copying a large object. It must be readable and of a built-in kind. */
int tt_pass_edit_status(struct tt_pass *pass, const struct tt_view *view,
                        struct tt_object *ret_object, struct tt_err *err) TT_MUST_USE;
/* Adds a write of the status in `object` (from tt_pass_edit_status) if it has changed. If it has
 * not and the pass has other writes, makes the commit conditional on the object being unchanged. */
int tt_pass_put_status(struct tt_pass *pass, const struct tt_view *view,
                       const struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Adds a write of the whole edited copy, including its status, even if it is unchanged. Skips
 * admission and keeps the generation. Use it to change spec and status in one step. */
int tt_pass_replace(struct tt_pass *pass, const struct tt_view *view,
                    const struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Runs admission's check_unused callbacks for deleting `ref`: returns TT_ECONFLICT if an alias
 * references the StateMachineVersion, and authorizes the removal of a ScalingBound. Checks no
 * other permission, nor deletion protection. Makes the commit conditional on what it read. */
int tt_pass_check_delete(struct tt_pass *pass, const struct tt_object_ref *ref,
                         struct tt_err *err) TT_MUST_USE;
/* Adds the deletion of an existing object without admission: removes it or marks it for deletion
 * (model/object/deletion.h). Follows its orphan or foregroundDeletion finalizer, and otherwise uses
 * background propagation. A negative grace_seconds selects its default. A protected object is not
 * deleted: the result is TT_OK, with a warning Event and a requeue. An object that cannot be
 * decrypted is removed regardless of finalizers and protection. */
int tt_pass_delete(struct tt_pass *pass, const struct tt_view *view, int64_t grace_seconds,
                   struct tt_err *err) TT_MUST_USE;
/* Adds the removal of an existing object to the pass, regardless of finalizers and grace period.
 * The caller must have decided that this is safe. */
int tt_pass_remove(struct tt_pass *pass, const struct tt_view *view,
                   struct tt_err *err) TT_MUST_USE;
/* Reads the internal (non-API) store record t/<table>/<id> from the snapshot; *ret_item is NULL if
 * it is absent. Does not see the pass's own writes or make the commit conditional on the record. */
int tt_pass_row(struct tt_pass *pass, struct tt_str table, struct tt_str id,
                const struct tt_item **ret_item, struct tt_err *err) TT_MUST_USE;
/* Adds a write that creates or replaces the internal (non-API) store record t/<table>/<id> with the
 * JSON text `json`. */
int tt_pass_put_row(struct tt_pass *pass, struct tt_str table, struct tt_str id,
                    const struct tt_buf *json, struct tt_err *err) TT_MUST_USE;
/* Adds the deletion of the internal (non-API) store record t/<table>/<id>, if it exists. */
int tt_pass_remove_row(struct tt_pass *pass, struct tt_str table, struct tt_str id,
                       struct tt_err *err) TT_MUST_USE;
/* Reconciles the key again after `ms` milliseconds. The shortest delay wins; 0 has no effect. */
void tt_pass_requeue_after(struct tt_pass *pass, uint64_t ms);
enum tt_pass_event_type { TT_EVENT_NORMAL, TT_EVENT_WARNING };
/* Records a Kubernetes Event about an object once the pass commits or its reconcile function fails.
 * `reason` is copied, and the message is printf-style. Drops the Event if the object's kind is
 * unknown or the pass already has TT_PASS_EVENTS_MAX Events or 1 MiB of their text. */
void tt_pass_event(struct tt_pass *pass, const struct tt_view *about, enum tt_pass_event_type type,
                   const char *reason, const char *fmt, ...) TT_PRINTF(5, 6);
/* Discards the pass's buffered writes after the first write_count, to undo an incomplete group of
 * writes. Does not undo Events, tt_pass_rely or the writes that admission added. */
void tt_pass_truncate(struct tt_pass *pass, size_t write_count);
/* Reports whether the pass already writes the store key `key`, not counting admission's writes. A
 * second write of a key fails with TT_EINVALID, except that tt_pass_create returns TT_EBUSY. */
bool tt_pass_has_written(const struct tt_pass *pass, struct tt_str key);
/* Reports whether the pass's transaction is so close to its count or size limit that the next write
 * could fail with TT_EBUSY, or has writes and half its arena is used. Use it between objects. */
bool tt_pass_is_full(const struct tt_pass *pass);
/* Returns the possibly generated name in the latest write, which must exist and be of an object. */
struct tt_str tt_pass_written_name(const struct tt_pass *pass);
/* Encodes the pass's transaction and audit events as one Command for the Raft log and stores it in
 * *ret_command. `actor` is the identity recorded for audit. Returns TT_EFORBIDDEN or TT_ENOSPACE if
 * the writes exceed the store's limits (pass_capacity.h). */
int tt_pass_encode(const struct tt_pass *pass, struct tt_str actor, struct tt_bytes **ret_command,
                   struct tt_err *err) TT_MUST_USE;

/* Returns the kind that stores the group and resource of `ref`, or NULL if there is none. */
const struct tt_kind *tt_pass_kind(const struct tt_pass *pass, const struct tt_object_ref *ref);

#endif
