/* What somebody has changed outside, as objects tell it in status.drift.
 *
 * Ownership: the list lies in the caller's document, names of stacks in its arena. Thread: one.
 * Errors: those of the session; what could be read is found all the same. Kinds that the user may
 * not list are no error, but are named. */
#ifndef CTL_STACK_DRIFT_H
#define CTL_STACK_DRIFT_H

#include "ctl/common/resources.h"

enum { CTL_DRIFT_STACKS_MAX = 1000 };

struct ctl_drift {
    struct tt_arena *arena; /* borrowed */
    yyjson_mut_doc *doc;    /* borrowed */
    yyjson_mut_val *list;   /* {apiVersion, kind, namespace, name, driftPolicy, since,
                               differences} each */
    struct tt_str *stacks; /* names of those of the namespace, or the one asked for; in the arena */
    size_t stack_count;    /* of stacks */
    struct tt_buf unread;  /* owned; "servers, stacks": kinds that the user may not list */
    struct tt_buf places;  /* owned; "shop, db": not in all namespaces could be looked, but there */
};
void ctl_drift_fini(struct ctl_drift *drift);
/* Looks through the session's namespace, and what lies in none. stack: only what belongs to it,
 * also by way of other objects and in other namespaces; "": everything. */
int ctl_drift_find(struct ctl_session *session, struct tt_str stack, struct ctl_drift *drift,
                   struct tt_err *err) TT_MUST_USE;
void ctl_drift_show(yyjson_mut_val *list, struct tt_buf *text);

#endif
