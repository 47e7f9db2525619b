#include "reconciler/infrastructure/server_decide.h"

#include "base/err.h"

static enum server_action decide_deletion(const struct server_state *state)
{
    bool is_deleted = state->last == SERVER_RUN_DELETE && state->has_succeeded;
    if (!state->may_exist || is_deleted) {
        return SERVER_RELEASE;
    }
    return state->last == SERVER_RUN_DELETE && state->is_recent ? SERVER_REPORT : SERVER_DELETE;
}

/* If the drift policy leaves a terminated machine down, no other change recreates it either. */
enum server_action server_decide(const struct server_state *state)
{
    bool stays_down = state->is_down && state->drift != TT_DRIFT_REPAIR;
    bool has_run = state->last == SERVER_RUN_APPLY || state->last == SERVER_RUN_REFRESH;
    if (state->is_deleting) {
        return decide_deletion(state);
    }
    /* A lost machine waits for a repair slot. */
    if (!has_run || (!state->is_applied && !state->is_down)) {
        return SERVER_APPLY;
    }
    if (state->is_recent) {
        return state->needs_repair ? SERVER_REPAIR : SERVER_REPORT;
    }
    if (state->last == SERVER_RUN_APPLY && !state->has_succeeded && !stays_down) {
        return SERVER_APPLY;
    }
    if (state->can_refresh) {
        return SERVER_REFRESH;
    }
    return state->drift == TT_DRIFT_REPAIR ? SERVER_APPLY : SERVER_REPORT;
}

bool server_is_in_doubt(int code, bool is_certain)
{
    return code == TT_ETIMEOUT ? !is_certain : code != TT_EINVALID;
}
