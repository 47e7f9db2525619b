/* Runs previews (api/admission/preview.h): effector calls that have no row and no side effects.
 *
 * Ownership: embedded in the owner of the effectors.
 * Thread: the effectors' loop; any thread may call the previewer.
 * Errors: each item of a preview has its own result code. */
#ifndef RECONCILER_ENGINE_EFFECTS_PREVIEW_H
#define RECONCILER_ENGINE_EFFECTS_PREVIEW_H

#include <stdatomic.h>

#include "reconciler/engine/effects/effector.h"

enum { QUESTIONS_FORECASTS_MAX = 32 }; /* concurrent; each may hold a large plan for seconds */

struct questions {
    struct tt_forecaster forecaster;        /* the public interface */
    const struct tt_effects_config *config; /* kept; provides the effectors */
    struct tt_loop *loop;                   /* kept; the effectors' loop */
    struct tt_list forecasts;               /* previews in progress */
    atomic_uint held;                       /* previews accepted and not yet returned */
    struct tt_list calls;                   /* effector calls in progress */
    uint32_t call_count;
    struct tt_timer tick;                   /* runs while there are previews */
    bool is_stopping;                       /* no new calls start */
};
/* Initializes the runner. Call it before the previewer is used. */
void questions_init(struct questions *questions, const struct tt_effects_config *config,
                    struct tt_loop *loop);
void questions_open(struct questions *questions); /* on the running loop */
void questions_stop(struct questions *questions); /* cancels all previews */
bool questions_are_done(const struct questions *questions);
void questions_close(struct questions *questions); /* requires preview_runner_is_idle */

#endif
