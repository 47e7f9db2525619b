/* The engine of all reconcilers: follows the store on the leader, feeds key queues, runs passes.
 *
 *   store version published → changes since the last one → dispatch (controller.h) → key queues →
 *   reconcile on the last observed version → one transaction → done, retry with backoff, or requeue
 * Controllers take turns, a pass each: however much one has to do, the others go on.
 *
 * Only the leader reconciles: gaining leadership lists everything (the truth is level-triggered),
 * losing it drops all queues; commits that are still out are harmless because each compares every
 * row its plan relied upon.
 * Ownership: keeps everything in the config; owns its loop thread. Thread: new/free from the
 * composition root; the rest inside its own loop. Errors: a failing plan is logged with its key
 * and retried with back-off; it never stops the others. */
#ifndef RECONCILER_ENGINE_ENGINE_H
#define RECONCILER_ENGINE_ENGINE_H

#include "base/clock.h"
#include "reconciler/engine/controller.h"
#include "reconciler/engine/key_queue.h"
#include "reconciler/engine/pass.h"
#include "store/store.h"

struct tt_effects;
struct tt_webhook_caller;
struct tt_engine;

/* Where observe puts keys; `delay_ms` > 0 plans later. */
void tt_observe_add(struct tt_observer *observer, struct tt_str key, uint64_t delay_ms);
/* The same at this Unix time, or at once when it is over. */
void tt_observe_add_at(struct tt_observer *observer, struct tt_str key, uint64_t wall_ms);
/* Adds "<namespace>/<name>", the usual key of an object. */
void tt_observe_object(struct tt_observer *observer, struct tt_str ns, struct tt_str name);
void tt_observe_object_at(struct tt_observer *observer, struct tt_str ns, struct tt_str name,
                          uint64_t wall_ms);
/* Does the text of a stored object hold this word? A cheap test before it is parsed; false when
 * item is NULL or does not open. */
bool tt_observe_mentions(struct tt_observer *observer, const struct tt_item *item,
                         const char *word);
/* Which of at most 32 members has a stored object's metadata: bit i for names[i]. Cheaper still:
 * only that part of the text is looked at. 0 when item is NULL or does not open. */
unsigned tt_observe_metadata(struct tt_observer *observer, const struct tt_item *item,
                             const struct tt_str names[], size_t count);
/* Have two states of an object the same metadata? False when one is NULL or does not open. */
bool tt_observe_same_metadata(struct tt_observer *observer, const struct tt_item *a,
                              const struct tt_item *b);
/* Returns whether two states of an object have the same owner references, without parsing them.
 * Returns false if either is NULL or cannot be decrypted. */
bool tt_observe_same_owners(struct tt_observer *observer, const struct tt_item *a,
                            const struct tt_item *b);
/* A string of a stored object, as in "metadata", "uid", found without parsing: only for values that
 * need no escapes. Empty when there is none, or item is NULL or does not open. Valid until observe
 * returns. */
struct tt_str tt_observe_text(struct tt_observer *observer, const struct tt_item *item,
                              struct tt_str part, struct tt_str name);
/* The node that a stored pod is bound to (api/auth/pod_node.h: before, too); likewise valid. */
struct tt_str tt_observe_node(struct tt_observer *observer, const struct tt_item *pod,
                              const struct tt_item *before);
/* A stored object, parsed once however many controllers ask; false when item is NULL, no object or
 * does not open. `item` is one of the change at hand. The view is valid until observe returns. */
bool tt_observe_view(struct tt_observer *observer, const struct tt_item *item,
                     struct tt_view *ret_view);
/* Adds its owner's key, from a stored object's controller owner reference of this kind; parses the
 * item. */
void tt_observe_owner(struct tt_observer *observer, const struct tt_item *item, const char *kind);
/* "<namespace>/<name>" apart again; false when key has no '/'. */
bool tt_object_key_split(struct tt_str key, struct tt_str *ret_ns, struct tt_str *ret_name);

struct tt_engine_config {
    const char *name;                   /* of its thread, at most 15 bytes; NULL: "reconcile" */
    struct tt_store *store;             /* keeps */
    struct tt_proposer *proposer;       /* keeps */
    struct tt_cluster *cluster;         /* keeps; its leadership drives the engine */
    struct tt_registry *registry;       /* keeps */
    const struct tt_clock *clock;       /* keeps */
    struct tt_str actor;                /* SPIFFE identity that commits; keeps the bytes */
    const struct tt_pass_seal *seal;    /* keeps; NULL: sealed objects stay opaque */
    struct tt_webhook_caller *webhooks; /* keeps; asks those about new objects; NULL: nobody does */
    struct tt_effects *effects;         /* keeps; does what plans want; NULL: nothing */
    struct tt_controller *const *controllers; /* keeps, with what they point to */
    size_t controller_count;                  /* of controllers; at least one */
    /* It looks at new versions no more often than this: each look wakes a thread, which takes a
     * core from whoever writes. 0: as they come. */
    uint32_t rest_ms;
};
int tt_engine_new(const struct tt_engine_config *config, struct tt_engine **ret_engine,
                  struct tt_err *err) TT_MUST_USE;
/* Of the Events that reconcilers wrote and dropped; any thread. */
struct tt_event_stats tt_engine_event_stats(const struct tt_engine *engine);
void tt_engine_free(struct tt_engine *engine); /* stops and joins; NULL is fine */

#endif
