/* The dispatcher of effects: does what plans have committed, on a loop of its own.
 *
 *   offered → waits for room in its class → claimed (a row of an earlier leader) → confirmed (this
 *   server still leads, the row still stands) → the effector's → result committed
 *
 * A leader first takes over every intent that an earlier one has left open, and tells effectors
 * that those may have been done. Losing the leadership ends what runs; the next leader goes on.
 * Ownership: keeps everything in the config but the effectors, which it frees. Thread: new and free
 * from the owner; the rest from any. Errors: told in the effects' rows. */
#ifndef RECONCILER_ENGINE_EFFECTS_EFFECTS_H
#define RECONCILER_ENGINE_EFFECTS_EFFECTS_H

#include "api/admission/seal.h"
#include "reconciler/engine/effects/effector.h"
#include "store/store.h"

enum { TT_EFFECTORS_MAX = 32 };

struct tt_effects;
struct tt_effects_config {
    const char *name;                /* of the thread, at most 15 bytes */
    struct tt_store *store;          /* keeps, as the others */
    struct tt_proposer *proposer;    /* commits claims and results */
    struct tt_cluster *cluster;      /* asked whether this server still leads */
    const struct tt_clock *clock;    /* of deadlines */
    const struct tt_pass_seal *seal; /* opens Secrets for effectors; NULL: there are none */
    const struct tt_sealer *sealer;  /* of what effectors remember; NULL: there is no key */
    struct tt_str actor;             /* SPIFFE identity that commits */
    struct tt_effector *effectors[TT_EFFECTORS_MAX]; /* taken, on failure as well */
    size_t effector_count;                           /* of effectors */
};
int tt_effects_new(const struct tt_effects_config *config, struct tt_effects **ret_effects,
                   struct tt_err *err) TT_MUST_USE;
void tt_effects_free(struct tt_effects *effects); /* NULL is fine */
/* This server leads in `term` (0: no more). */
void tt_effects_lead(struct tt_effects *effects, uint64_t term);
/* A row of the table has changed in a version that is published: does it need anybody? When it is
 * gone, its call is cancelled. */
void tt_effects_offer(struct tt_effects *effects, struct tt_str key);
/* Says what they would do, for plans of the API: leader or not, and without a row. */
struct tt_forecaster *tt_effects_forecaster(struct tt_effects *effects);
size_t tt_effects_running(const struct tt_effects *effects); /* calls of effectors, for metrics */

#endif
