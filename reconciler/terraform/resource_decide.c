/* An unknown outcome never causes a deletion or a second create; it waits for the user. */
#include "reconciler/terraform/resource_decide.h"

static bool has_delete_failed(const struct resource_state *state)
{
    return state->last == RUN_DELETE && !state->has_succeeded && state->is_recent;
}

static enum resource_action decide_deletion(const struct resource_state *state)
{
    bool is_refreshed = state->last == RUN_REFRESH && state->is_recent && state->is_same_request;
    if (state->is_retained || state->is_shared) {
        return RESOURCE_RELEASE;
    }
    if (state->must_find) {
        return is_refreshed ? RESOURCE_REPORT : RESOURCE_REFRESH;
    }
    if (state->exists || state->existed) {
        return has_delete_failed(state) ? RESOURCE_REPORT : RESOURCE_DELETE;
    }
    if (!state->is_unconfirmed || state->may_repeat) {
        return RESOURCE_RELEASE;
    }
    return state->has_import && !is_refreshed ? RESOURCE_REFRESH : RESOURCE_REPORT;
}

enum tt_drift_action resource_drift_action(const struct resource_state *state)
{
    return tt_drift_decide(&(struct tt_drift_state){.differs = state->has_succeeded &&
                                                               state->pending != PENDING_NOTHING,
                                                    .is_changed = !state->is_applied,
                                                    .policy = state->drift});
}

bool resource_has_perpetual_diff(const struct resource_state *state)
{
    return state->is_repeating && (state->pending == PENDING_UPDATE ||
                                   (state->pending == PENDING_REPLACE && state->may_replace));
}

/* Decides after a successful refresh or apply. */
static enum resource_action decide_pending(const struct resource_state *state)
{
    enum tt_drift_action drift = resource_drift_action(state);
    if (drift == TT_DRIFT_ACTION_REPORT || drift == TT_DRIFT_ACTION_IGNORE ||
        resource_has_perpetual_diff(state)) {
        return RESOURCE_REPORT;
    }
    switch (state->pending) {
    case PENDING_CREATE: /* the import found nothing, but a copy may exist */
        return state->is_unconfirmed && !state->may_repeat ? RESOURCE_REPORT : RESOURCE_APPLY;
    case PENDING_UPDATE:
        return RESOURCE_APPLY;
    case PENDING_REPLACE:
        return state->may_replace && !state->has_stack ? RESOURCE_DELETE : RESOURCE_REPORT;
    case PENDING_NOTHING:
        break;
    }
    return RESOURCE_REPORT;
}

enum resource_action resource_decide(const struct resource_state *state)
{
    if (state->is_deleting) {
        return decide_deletion(state);
    }
    if (state->is_unconfirmed && !state->has_import && !state->may_repeat) {
        return RESOURCE_REPORT;
    }
    if (state->last == RUN_NONE || !state->is_same_request || !state->is_recent) {
        return RESOURCE_REFRESH;
    }
    if (!state->has_succeeded) {
        return RESOURCE_REPORT;
    }
    /* The deletion was the first half of a replacement. */
    return state->last == RUN_DELETE ? RESOURCE_REFRESH : decide_pending(state);
}
