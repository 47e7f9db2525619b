#include "reconciler/infrastructure/bucket_decide.h"

enum bucket_action bucket_decide(const struct bucket_state *state)
{
    const struct tt_drift_state drift = {
        .differs = state->is_drifted, .is_changed = !state->is_applied, .policy = state->drift};
    bool is_deleted = state->last == BUCKET_RUN_DELETE && state->has_succeeded;
    if (state->is_deleting) {
        if (state->is_retained || !state->is_owned || is_deleted) {
            return BUCKET_FINALIZE;
        }
        return state->last == BUCKET_RUN_DELETE && state->is_recent ? BUCKET_REPORT : BUCKET_DELETE;
    }
    if (state->last != BUCKET_RUN_APPLY || !state->is_recent) {
        return state->is_applied ? BUCKET_REFRESH : BUCKET_APPLY;
    }
    if (tt_drift_decide(&drift) == TT_DRIFT_ACTION_REPAIR) {
        return BUCKET_REPAIR;
    }
    return state->has_succeeded && state->is_absent && !state->is_owned ? BUCKET_CLAIM
                                                                        : BUCKET_REPORT;
}
