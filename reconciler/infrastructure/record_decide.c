#include "reconciler/infrastructure/record_decide.h"

/* Externally added values are removed along with the applied ones only under the Repair policy,
 * which would have removed them anyway. */
static enum record_action decide_going(const struct record_situation *is)
{
    if (!is->exists || !is->is_owned || is->keeps_records) {
        return RECORD_LET_GO;
    }
    bool is_ours = is->is_intact || (is->has_ours && is->drift == TT_DRIFT_REPAIR);
    return is_ours ? RECORD_REMOVE : RECORD_ABANDON;
}

static enum record_action decide_drift(const struct record_situation *is)
{
    static const enum record_action actions[] = {[TT_DRIFT_NOTHING] = RECORD_IN_PLACE,
                                                 [TT_DRIFT_APPLY] = RECORD_WRITE,
                                                 [TT_DRIFT_MEND] = RECORD_MEND,
                                                 [TT_DRIFT_TELL] = RECORD_TELL,
                                                 [TT_DRIFT_LEAVE] = RECORD_IN_PLACE};
    return actions[tt_drift_decide(
        &(struct tt_drift_situation){.differs = !is->matches,
                                     .is_changed = !is->is_owned || is->is_changed,
                                     .policy = is->drift})];
}

enum record_action record_decide(const struct record_situation *is)
{
    if (is->is_going) {
        return decide_going(is);
    }
    if (is->exists && !is->is_owned && !is->may_adopt) {
        return is->is_confirmed ? RECORD_REFUSE : RECORD_WRITE;
    }
    return decide_drift(is);
}
