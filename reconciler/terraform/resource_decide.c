/* An unknown outcome never causes a deletion or a second create; it waits for the user. */
#include "reconciler/terraform/resource_decide.h"

static enum resource_action end(const struct resource_situation *is)
{
    bool has_failed = !is->has_succeeded && is->is_recent;
    if (is->is_kept) {
        return RESOURCE_LET_GO;
    }
    if (is->is_there || is->was_there) {
        return is->last == RUN_DELETE && has_failed ? RESOURCE_TELL : RESOURCE_DELETE;
    }
    if (!is->is_unsure || is->may_repeat) {
        return RESOURCE_LET_GO;
    }
    return is->has_import && !(is->last == RUN_LOOK && is->is_recent && is->is_same_wish)
               ? RESOURCE_LOOK
               : RESOURCE_TELL;
}

enum tt_drift_action resource_judge(const struct resource_situation *is)
{
    return tt_drift_decide(
        &(struct tt_drift_situation){.differs = is->has_succeeded && is->pending != PENDING_NOTHING,
                                     .is_changed = !is->is_applied,
                                     .policy = is->drift});
}

/* Decides after a successful refresh or apply. */
static enum resource_action go_on(const struct resource_situation *is)
{
    enum tt_drift_action drift = resource_judge(is);
    if (drift == TT_DRIFT_TELL || drift == TT_DRIFT_LEAVE) {
        return RESOURCE_TELL;
    }
    switch (is->pending) {
    case PENDING_CREATE: /* the import found nothing, but a copy may exist */
        return is->is_unsure && !is->may_repeat ? RESOURCE_TELL : RESOURCE_APPLY;
    case PENDING_UPDATE:
        return RESOURCE_APPLY;
    case PENDING_REPLACE:
        return is->may_replace ? RESOURCE_DELETE : RESOURCE_TELL;
    case PENDING_NOTHING:
        break;
    }
    return RESOURCE_TELL;
}

enum resource_action resource_decide(const struct resource_situation *is)
{
    if (is->is_going) {
        return end(is);
    }
    if (is->is_unsure && !is->has_import && !is->may_repeat) {
        return RESOURCE_TELL;
    }
    if (is->last == RUN_NONE || !is->is_same_wish || !is->is_recent) {
        return RESOURCE_LOOK;
    }
    if (!is->has_succeeded) {
        return RESOURCE_TELL;
    }
    /* The deletion was the first half of a replacement. */
    return is->last == RUN_DELETE ? RESOURCE_LOOK : go_on(is);
}
