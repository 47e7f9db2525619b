/* ControllerRevisions: what the templates of a DaemonSet or StatefulSet were, so that its pods can
 * be told apart and it can go back (`kubectl rollout undo`).
 *
 * A revision is found by what it says, so a template that comes back gets its old one again, as the
 * newest. Ownership: texts lie in the pass's arena. Thread: the plan's. Errors: as of the pass. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_REVISIONS_H
#define RECONCILER_CONTAINERS_WORKLOADS_REVISIONS_H

#include "reconciler/engine/pass.h"

#define REVISION_LABEL "controller-revision-hash" /* of revisions and pods */

struct revision {
    struct tt_str name;   /* "<owner>-<hash>" */
    struct tt_str hash;   /* its label */
    int64_t number;       /* the newest has the highest */
    yyjson_val *template; /* of pods */
};
enum { REVISIONS_MAX = 128 };
struct revisions {
    struct revision items[REVISIONS_MAX]; /* those that were there, in no order */
    size_t count;                         /* of items */
    struct revision newest;               /* of the owner's template now */
};
/* Reads them; makes the one of the template when there is none, or the newest when it is not; and
 * deletes the oldest beyond spec.revisionHistoryLimit, but none that is_used says pods have. */
int revisions_settle(struct tt_pass *pass, const struct tt_view *owner,
                     bool (*is_used)(void *ctx, const struct revision *revision), void *ctx,
                     struct revisions *ret, struct tt_err *err) TT_MUST_USE;
/* NULL: there is none of that name. */
const struct revision *revisions_find(const struct revisions *revisions, struct tt_str name);

#endif
