/* What to do about a record set, from what is wanted and what the name server has: the core of its
 * plan, without objects or effects. Golden cases: tests/unit/reconciler/infrastructure.
 *
 * Ownership: plain values. Thread: any. Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_RECORD_DECIDE_H
#define RECONCILER_INFRASTRUCTURE_RECORD_DECIDE_H

#include "reconciler/engine/drift.h"

struct record_situation {
    bool is_owned;      /* the records there, if any, are this object's */
    bool exists;        /* the server answers with records of this name and type */
    bool is_confirmed;  /* and refused a write that expected none: they are no wildcard's */
    bool matches;       /* they are exactly those that are wanted */
    bool is_intact;     /* their values are those that were last applied */
    bool has_ours;      /* one of those is among them, at least */
    bool is_changed;    /* the object asks for something else than it did when they last matched */
    bool is_going;      /* the object is being deleted */
    bool may_adopt;     /* spec.adopt */
    bool keeps_records; /* spec.deletionPolicy is Retain */
    enum tt_drift_policy drift; /* what becomes of what others change */
};

enum record_action {
    RECORD_IN_PLACE, /* nothing to do */
    RECORD_WRITE,    /* make them as wanted; where they are not ours: only if there are none */
    RECORD_MEND,     /* the same, as somebody changed them */
    RECORD_REMOVE,   /* take them out */
    RECORD_TELL,     /* somebody changed them, and we only say so */
    RECORD_REFUSE,   /* they are others', and adopt does not allow to take them over */
    RECORD_ABANDON,  /* the object goes and leaves them: others have put theirs in place of ours */
    RECORD_LET_GO,   /* the object may go */
};
enum record_action record_decide(const struct record_situation *is);

#endif
