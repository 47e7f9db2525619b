/* Drift: what somebody else has changed outside, where nobody asked for a change here.
 *
 * Every kind that keeps something outside decides by tt_drift_decide, tells it in status.drift, for
 * `tuttictl drift`, and puts back no more at once than tt_drift_take_turn lets it.
 * status.repairTime says since when something is being put back.
 * Ownership: borrows; what is told is copied into the object's document. Thread: the plan's.
 * Errors: those of passes (pass.h); false when the pass's arena is full. */
#ifndef RECONCILER_ENGINE_DRIFT_H
#define RECONCILER_ENGINE_DRIFT_H

#include "reconciler/engine/pass.h"

enum {
    TT_DRIFT_LIMIT = 10,           /* objects of a kind and namespace put back at a time */
    TT_DRIFT_LIMIT_ALL = 50,       /* the same of all namespaces together */
    TT_DRIFT_DIFFERENCES_MAX = 20, /* told of one object */
};

enum tt_drift_policy { TT_DRIFT_REPAIR, TT_DRIFT_REPORT, TT_DRIFT_IGNORE };
/* repair where it says nothing. */
enum tt_drift_policy tt_drift_policy_from(struct tt_str text);
enum tt_drift_policy tt_drift_policy_of(yyjson_val *root); /* spec.driftPolicy of an object */

/* What an object asks for outside, as a short text: its spec, but for what becomes of drift and
 * when it is deleted, which may change without anything being asked for outside; and `with`, what
 * else that depends on. NULL: nothing. */
struct tt_str tt_drift_wish(struct tt_pass *pass, const struct tt_view *view, yyjson_val *with);
/* It was there as the object asks now: status.appliedHash says so, and of objects that have none
 * yet status.appliedGeneration. */
bool tt_drift_is_applied(struct tt_pass *pass, const struct tt_view *view, yyjson_val *with);
/* It is so: into the object's copy. */
bool tt_drift_note_applied(struct tt_pass *pass, const struct tt_view *view,
                           struct tt_object *object, yyjson_val *with) TT_MUST_USE;
void tt_drift_forget_applied(struct tt_object *object);

struct tt_drift_situation {
    bool differs;                /* what is there is not what is wanted */
    bool is_changed;             /* nor is it what was wanted when both were last the same */
    enum tt_drift_policy policy; /* of the object */
};
enum tt_drift_action {
    TT_DRIFT_NOTHING, /* it is as wanted */
    TT_DRIFT_APPLY,   /* somebody asked for a change here: no policy holds it back */
    TT_DRIFT_MEND,    /* put it back, when its turn has come */
    TT_DRIFT_TELL,    /* leave it, and say that it is not as wanted */
    TT_DRIFT_LEAVE,   /* leave it */
};
enum tt_drift_action tt_drift_decide(const struct tt_drift_situation *is);

/* What differs. Begins with the document of the object's copy, and no differences. */
struct tt_drift {
    yyjson_mut_doc *doc;         /* borrowed */
    yyjson_mut_val *differences; /* in doc; NULL: none */
};
/* A value as people read it: text as it is, all else as JSON. NULL is fine. */
struct tt_str tt_drift_text(struct tt_pass *pass, yyjson_val *value);
/* Never a secret: everybody may read it who may read the object. "" for a value: there is none. */
bool tt_drift_add(struct tt_drift *drift, struct tt_str field, struct tt_str wanted,
                  struct tt_str found) TT_MUST_USE;
/* Into status.drift, with the time since when anything has differed; without differences it goes,
 * and nothing is being put back any more. */
bool tt_drift_write(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                    const struct tt_drift *drift) TT_MUST_USE;

/* It is being put back, and has not been for so long that others need not wait for it. */
bool tt_drift_has_turn(const struct tt_view *view, uint64_t now_ms);
#define TT_DRIFT_WAITS "others are put back first"
/* May the object be put back now? Then that stands in its copy (status.repairTime), which must
 * commit with what does it, and in an Event with what has happened. Otherwise so many others are
 * being put back that it waits: it is planned again soon. */
int tt_drift_take_turn(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                       struct tt_str what, bool *ret_may, struct tt_err *err) TT_MUST_USE;

#endif
