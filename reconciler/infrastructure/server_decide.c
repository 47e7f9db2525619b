#include "reconciler/infrastructure/server_decide.h"

#include "base/err.h"
#include "reconciler/engine/condition.h"

#define UPDATE_FAILED "UpdateFailed"

static enum server_action decide_deletion(const struct server_state *state)
{
    bool is_deleted = state->last == SERVER_RUN_DELETE && state->has_succeeded;
    if (!state->may_exist || is_deleted) {
        return SERVER_RELEASE;
    }
    return state->last == SERVER_RUN_DELETE && state->is_recent ? SERVER_REPORT : SERVER_DELETE;
}

/* Repeats the stop under the Repair policy, which reverts an external start. */
static enum server_action decide_stop(const struct server_state *state)
{
    bool is_due = !state->is_recent && (!state->has_succeeded || state->drift == TT_DRIFT_REPAIR);
    return state->last != SERVER_RUN_STOP || is_due ? SERVER_STOP : SERVER_REPORT;
}

/* If the drift policy leaves a terminated machine down, no other change recreates it either. */
static enum server_action decide_running(const struct server_state *state)
{
    bool stays_down = state->is_down && state->drift != TT_DRIFT_REPAIR;
    bool has_run = state->last == SERVER_RUN_APPLY || state->last == SERVER_RUN_REFRESH;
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

/* Refreshes before each retry, because a rejected update does not show whether the machine runs. */
static enum server_action decide_failed_update(const struct server_state *state)
{
    if (state->last == SERVER_RUN_REFRESH) {
        return SERVER_APPLY;
    }
    bool is_due = !state->has_succeeded && !state->is_recent && state->is_applied;
    return is_due ? SERVER_REFRESH : decide_running(state);
}

enum server_action server_decide(const struct server_state *state)
{
    if (state->is_deleting) {
        return decide_deletion(state);
    }
    if (state->should_stop && state->can_stop) {
        return decide_stop(state);
    }
    if (state->has_failed_update && !state->is_down) {
        return decide_failed_update(state);
    }
    /* A machine that was deleted while it was stopped is drift, which a refresh confirms. */
    return state->last == SERVER_RUN_STOP && state->is_down ? SERVER_REFRESH
                                                            : decide_running(state);
}

bool server_is_in_doubt(int code, bool is_certain)
{
    return code == TT_ETIMEOUT ? !is_certain : code != TT_EINVALID;
}

const char *server_failure_reason(const struct server_state *state, bool is_in_doubt,
                                  bool is_update)
{
    if (is_in_doubt || state->last == SERVER_RUN_REFRESH) {
        return "Unreachable";
    }
    return state->is_deleting ? "DeleteFailed" : is_update ? UPDATE_FAILED : "CreateFailed";
}

bool server_update_has_failed(const struct tt_view *server)
{
    return tt_str_eq_c(tt_json_get_str(tt_view_condition(server, "Ready"), "reason"),
                       UPDATE_FAILED);
}
