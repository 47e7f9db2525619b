/* What effectors say would happen, for forecasts (api/admission/preview.h): calls without a row.
 *
 * Ownership: a value inside of whoever has the effectors. Thread: the effectors' loop, but for the
 * forecaster, which any may call. Errors: each part of a forecast has its own. */
#ifndef RECONCILER_ENGINE_EFFECTS_PREVIEW_H
#define RECONCILER_ENGINE_EFFECTS_PREVIEW_H

#include <stdatomic.h>

#include "reconciler/engine/effects/effector.h"

enum { QUESTIONS_FORECASTS_MAX = 32 }; /* at a time: each may hold a large plan for seconds */

struct questions {
    struct tt_forecaster forecaster;        /* what others ask */
    const struct tt_effects_config *config; /* kept: who the effectors are, and what they read */
    struct tt_loop *loop;                   /* kept; theirs */
    struct tt_list forecasts;               /* that are not answered yet */
    atomic_uint held;                       /* forecasts that were taken and not given back */
    struct tt_list calls;                   /* of effectors, under way */
    uint32_t call_count;                    /* of calls */
    struct tt_timer tick;                   /* while there are forecasts */
    bool is_stopping;                       /* nothing begins any more */
};
/* Before anybody asks. */
void questions_init(struct questions *questions, const struct tt_effects_config *config,
                    struct tt_loop *loop);
void questions_open(struct questions *questions); /* once the loop runs */
void questions_stop(struct questions *questions); /* what is asked ends soon */
bool questions_are_done(const struct questions *questions);
void questions_close(struct questions *questions); /* all are done */

#endif
