#include "reconciler/infrastructure/server_decide.h"

#include "base/err.h"

static enum server_action decide_going(const struct server_situation *is)
{
    bool is_deleted = is->last == SERVER_RUN_DELETE && is->has_succeeded;
    if (!is->may_exist || is_deleted) {
        return SERVER_LET_GO;
    }
    return is->last == SERVER_RUN_DELETE && is->is_recent ? SERVER_TELL : SERVER_DELETE;
}

/* If the drift policy leaves a terminated machine down, no other change recreates it either. */
enum server_action server_decide(const struct server_situation *is)
{
    bool stays_down = is->is_down && is->drift != TT_DRIFT_REPAIR;
    bool has_run = is->last == SERVER_RUN_APPLY || is->last == SERVER_RUN_LOOK;
    if (is->is_going) {
        return decide_going(is);
    }
    if (!has_run || (!is->is_same && !is->is_down)) { /* a lost machine waits for a repair slot */
        return SERVER_APPLY;
    }
    if (is->is_recent) {
        return is->is_mended ? SERVER_MEND : SERVER_TELL;
    }
    if (is->last == SERVER_RUN_APPLY && !is->has_succeeded && !stays_down) {
        return SERVER_APPLY;
    }
    if (is->can_look) {
        return SERVER_LOOK;
    }
    return is->drift == TT_DRIFT_REPAIR ? SERVER_APPLY : SERVER_TELL;
}

bool server_is_in_doubt(int code, bool is_certain)
{
    return code == TT_ETIMEOUT ? !is_certain : code != TT_EINVALID;
}
