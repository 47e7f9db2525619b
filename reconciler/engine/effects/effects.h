/* The effect dispatcher executes committed effects on its own loop.
 *
 *   offered → queued in its class → claimed (if an earlier leader owned the row) → confirmed
 *   (still the leader, row unchanged) → executed by the effector → result committed
 *
 * A new leader claims every intent that an earlier leader left open and marks it as possibly
 * executed. Losing leadership cancels running calls; the next leader resumes them.
 *
 * Ownership: owns the effectors; borrows everything else in the config until it is freed.
 * Thread: new and free on the owner's thread; the other functions on any thread.
 * Errors: recorded in the effect rows. */
#ifndef RECONCILER_ENGINE_EFFECTS_EFFECTS_H
#define RECONCILER_ENGINE_EFFECTS_EFFECTS_H

#include "api/admission/seal.h"
#include "reconciler/engine/effects/effector.h"
#include "store/store.h"

enum { TT_EFFECTORS_MAX = 32 };

struct tt_crash_guard;
struct tt_effects;
struct tt_effects_config {
    const char *name;                /* thread name, at most 15 bytes */
    struct tt_store *store;          /* borrowed, like the other pointers */
    struct tt_proposer *proposer;    /* commits claims and results */
    struct tt_cluster *cluster;      /* confirms that this server still leads */
    const struct tt_clock *clock;    /* for deadlines */
    const struct tt_pass_seal *seal; /* decrypts Secrets for effectors; may be NULL */
    const struct tt_sealer *sealer;  /* encrypts effector state; NULL: no key */
    struct tt_headroom *headroom;    /* may be NULL */
    struct tt_str actor;             /* SPIFFE identity that commits */
    struct tt_effector *effectors[TT_EFFECTORS_MAX]; /* owned, even if creation fails */
    size_t effector_count;
    struct tt_crash_guard *crash_guard; /* records crashes; NULL: none */
};
/* Creates the dispatcher and starts its thread. It executes no effects until tt_effects_set_term
 * reports leadership. */
int tt_effects_new(const struct tt_effects_config *config, struct tt_effects **ret_effects,
                   struct tt_err *err) TT_MUST_USE;
void tt_effects_free(struct tt_effects *effects); /* accepts NULL */
/* Notifies the dispatcher that this server leads in the Raft term `term`, or no longer leads if
 * term is 0, and returns without waiting. The dispatcher's thread then cancels running calls other
 * than previews and, on a leader, scans the store for unfinished effects. */
void tt_effects_set_term(struct tt_effects *effects, uint64_t term);
/* Notifies the dispatcher that the record of an effect (an external operation) at the store key
 * `key` has changed. Copies `key` and returns without waiting. If this server leads, the
 * dispatcher's thread then cancels the call of a deleted record, or queues an unfinished effect
 * unless the cluster is paused after a restore or a Quarantine covers the effect. */
void tt_effects_offer(struct tt_effects *effects, struct tt_str key);
/* Returns the interface through which the API previews changes to external resources for `tuttictl
 * plan`. The dispatcher owns it. It works on followers too and writes nothing to the store. */
struct tt_previewer *tt_effects_previewer(struct tt_effects *effects);
/* Returns the number of effector calls in progress, excluding previews, for metrics. */
size_t tt_effects_running(const struct tt_effects *effects);

#endif
