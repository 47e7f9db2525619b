/* Runs previews (api/admission/preview.h): effector calls that have no row and no side effects.
 *
 * Ownership: embedded in the owner of the effectors.
 * Thread: the effectors' loop; any thread may call the previewer.
 * Errors: each item of a preview has its own result code. */
#ifndef RECONCILER_ENGINE_EFFECTS_PREVIEW_H
#define RECONCILER_ENGINE_EFFECTS_PREVIEW_H

#include <stdatomic.h>

#include "reconciler/engine/effects/effector.h"

enum { PREVIEWS_MAX = 32 }; /* concurrent; each may hold a large plan for seconds */

struct preview_runner {
    struct tt_previewer previewer;          /* the public interface */
    const struct tt_effects_config *config; /* borrowed; provides the effectors */
    struct tt_loop *loop;                   /* borrowed; the effectors' loop */
    struct tt_list previews;                /* previews in progress */
    atomic_uint held;                       /* previews accepted and not yet returned */
    struct tt_list calls;                   /* effector calls in progress */
    uint32_t call_count;
    struct tt_timer tick; /* runs while there are previews */
    bool is_stopping;     /* no new calls start */
};
/* Initializes the runner, which borrows `config` and `loop` for its lifetime. Call it before
 * runner->previewer is used. */
void preview_runner_init(struct preview_runner *runner, const struct tt_effects_config *config,
                         struct tt_loop *loop);
/* Initializes the runner's timer. Call it on the running event loop. */
void preview_runner_open(struct preview_runner *runner);
/* Cancels all previews in progress and prevents new effector calls from starting. Cancelled calls
 * may end later, so wait for preview_runner_is_idle before closing the runner. */
void preview_runner_stop(struct preview_runner *runner);
bool preview_runner_is_idle(const struct preview_runner *runner);
/* Closes the runner's timer. Requires that preview_runner_is_idle is true. */
void preview_runner_close(struct preview_runner *runner);

#endif
