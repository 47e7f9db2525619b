/* The engine runs controllers: on the leader it follows the store, fills work queues and runs
 * passes.
 *
 *   store version published → changes since the last one → dispatch (controller.h) → key queues →
 *   reconcile on the last observed version → one transaction → done, retry with backoff or requeue
 *
 * Controllers run round-robin, one pass each, so a busy controller cannot starve the others.
 *
 * Only the leader reconciles. On gaining leadership the engine lists all objects, because
 * controllers are level-triggered. On losing it the engine clears all queues. Commits still in
 * flight are harmless, because each compares every row that its pass relied on.
 *
 * Ownership: borrows everything in the config until it is freed; owns its loop thread.
 * Thread: new and free on the composition root's thread; everything else on the engine's loop.
 * Errors: a failed pass is logged with its key and retried with backoff; other keys continue. */
#ifndef RECONCILER_ENGINE_ENGINE_H
#define RECONCILER_ENGINE_ENGINE_H

#include "base/clock.h"
#include "reconciler/engine/controller.h"
#include "reconciler/engine/key_queue.h"
#include "reconciler/engine/pass.h"
#include "store/store.h"

struct tt_crash_guard;
struct tt_effects;
struct tt_webhook_caller;
struct tt_engine;

/* Adds `key` to the observing controller's work queue, to be reconciled after delay_ms. Ignores an
 * empty key. A key that is already due earlier or is backing off keeps its time. */
void tt_observe_add(struct tt_observer *observer, struct tt_str key, uint64_t delay_ms);
/* Adds `key` to the observing controller's work queue, to be reconciled at the Unix time wall_ms,
 * or immediately if that time has passed. Do not use it in `poll` or `observe_effect`, whose
 * observer has no wall clock. */
void tt_observe_add_at(struct tt_observer *observer, struct tt_str key, uint64_t wall_ms);
/* Adds the key "<ns>/<name>" to the observing controller's work queue, to be reconciled now. This
 * function and the next ignore a non-empty name that fails tt_object_name_is_possible. */
void tt_observe_object(struct tt_observer *observer, struct tt_str ns, struct tt_str name);
/* Adds the key "<ns>/<name>" to the observing controller's work queue, to be reconciled at the Unix
 * time wall_ms. Do not use it in `poll` or `observe_effect`, whose observer has no wall clock. */
void tt_observe_object_at(struct tt_observer *observer, struct tt_str ns, struct tt_str name,
                          uint64_t wall_ms);
/* Reports whether the JSON text of `item`, the old or new object of the observed change, contains
 * `word` anywhere as a substring, as a cheap test before parsing. Returns false if item is NULL or
 * cannot be decrypted. */
bool tt_observe_contains(struct tt_observer *observer, const struct tt_item *item,
                         const char *word);
/* Returns which of at most 32 members the metadata of `item`, the old or new object of the observed
 * change, has: bit i is set for names[i]. Returns 0 if item is NULL or cannot be decrypted. */
unsigned tt_observe_metadata(struct tt_observer *observer, const struct tt_item *item,
                             const struct tt_str names[], size_t count);
/* Reports whether the stored `metadata` text of two versions of an object is identical byte for
 * byte. The stored text omits resourceVersion, so a status-only update yields true. Returns false
 * if either is NULL or cannot be decrypted. */
bool tt_observe_same_metadata(struct tt_observer *observer, const struct tt_item *a,
                              const struct tt_item *b);
/* Reports whether the stored metadata.ownerReferences text of two versions of an object is
 * identical byte for byte, or absent from both. Returns false if either is NULL or cannot be
 * decrypted. */
bool tt_observe_same_owners(struct tt_observer *observer, const struct tt_item *a,
                            const struct tt_item *b);
/* Returns the string at part.name (such as metadata.uid) of `item`, the old or new object of the
 * observed change, without parsing it; use it only for values without escapes. Returns "" if the
 * value is absent or item is NULL or cannot be decrypted. The result is valid until the observe
 * callback returns. */
struct tt_str tt_observe_text(struct tt_observer *observer, const struct tt_item *item,
                              struct tt_str part, struct tt_str name);
/* Returns spec.nodeName of `pod`, the old or new object of the observed change, or "" if it has
 * none or is NULL. `before` is the pod's previous version or NULL; it only speeds up the lookup.
 * The result is valid until the controller's observe callback returns. */
struct tt_str tt_observe_node(struct tt_observer *observer, const struct tt_item *pod,
                              const struct tt_item *before);
/* Parses `item`, the old or new object of the change being observed, into *ret_view; all
 * controllers share the result. Returns false if item is NULL, is not an object or cannot be
 * decrypted. The view is valid until the observe callback returns. */
bool tt_observe_view(struct tt_observer *observer, const struct tt_item *item,
                     struct tt_view *ret_view);
/* Enqueues "<namespace of item>/<owner name>" if the controller owner reference of `item` is of
 * this kind. Does nothing if item is NULL or cannot be decrypted. */
void tt_observe_owner(struct tt_observer *observer, const struct tt_item *item, const char *kind);
/* Splits "<namespace>/<name>" at the first '/'; both parts point into `key`. Returns false if key
 * has no '/'. */
bool tt_object_key_split(struct tt_str key, struct tt_str *ret_ns, struct tt_str *ret_name);
/* Reports whether `name` has 1 to 253 bytes and no '/'. Check a name from an unvalidated field,
 * such as an owner reference, before it becomes part of a key: tt_pass_get fails for a malformed
 * key, and a key whose passes fail never leaves the work queue. */
bool tt_object_name_is_possible(struct tt_str name);

struct tt_engine_config {
    const char *name;                         /* thread name, at most 15 bytes; NULL: "reconcile" */
    struct tt_store *store;                   /* borrowed */
    struct tt_proposer *proposer;             /* borrowed */
    struct tt_cluster *cluster;               /* borrowed; its leadership drives the engine */
    struct tt_registry *registry;             /* borrowed */
    const struct tt_clock *clock;             /* borrowed */
    struct tt_str actor;                      /* SPIFFE identity that commits; borrowed */
    const struct tt_pass_seal *seal;          /* borrowed; NULL: encrypted objects stay opaque */
    struct tt_webhook_caller *webhooks;       /* borrowed; calls admission webhooks; NULL: none */
    struct tt_effects *effects;               /* borrowed; executes effects; NULL: none */
    struct tt_crash_guard *crash_guard;       /* borrowed; records crashes; NULL: none */
    struct tt_queue_budget *queue_budget;     /* borrowed; shared by engines; NULL: none */
    struct tt_headroom *headroom;             /* borrowed; may be NULL */
    struct tt_controller *const *controllers; /* the array and its items are borrowed */
    size_t controller_count;                  /* 0: the engine stays idle */
    /* Minimum interval between reads of new store versions. Each read wakes the thread, which takes
     * a core from writers. 0: read every version immediately. */
    uint32_t sync_interval_ms;
};
/* Creates an engine and starts its thread. It runs the controllers whenever this server is the
 * leader. It listens to the store and the cluster, so stop the core thread before
 * tt_engine_free. */
int tt_engine_new(const struct tt_engine_config *config, struct tt_engine **ret_engine,
                  struct tt_err *err) TT_MUST_USE;
/* Returns the counts of written and dropped Events. Any thread may call it. */
struct tt_event_stats tt_engine_event_stats(const struct tt_engine *engine);
void tt_engine_free(struct tt_engine *engine); /* stops and joins; accepts NULL */

#endif
