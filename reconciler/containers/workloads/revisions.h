/* ControllerRevisions record the templates of a DaemonSet or StatefulSet, to identify outdated pods
 * and to support `kubectl rollout undo`.
 *
 * Revisions are matched by content, so a restored template reuses its revision, which becomes the
 * newest.
 *
 * Ownership: strings are in the pass's arena.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_REVISIONS_H
#define RECONCILER_CONTAINERS_WORKLOADS_REVISIONS_H

#include "reconciler/engine/pass.h"

struct revision {
    struct tt_str name;    /* "<owner>-<hash>" */
    struct tt_str hash;    /* value of POD_REVISION_LABEL */
    int64_t number;        /* highest for the newest */
    yyjson_val *template;  /* the pod template */
    bool is_name_too_long; /* for the label of a pod, so the revision is never selected */
};
enum { REVISIONS_MAX = 128 };
struct revisions {
    struct revision items[REVISIONS_MAX]; /* existing revisions, in no order */
    size_t count;
    struct revision newest; /* matches the owner's current template */
};
/* Reads the ControllerRevisions of a DaemonSet or StatefulSet into *ret, and adds the write that
 * creates, adopts or renumbers the one for its current template, if needed. Also adds up to ten
 * deletions of old revisions beyond spec.revisionHistoryLimit; these stay in *ret. The current
 * revision and those for which is_used returns true are kept and do not count toward the limit.
 * Returns TT_ETOOLARGE if the owner has more than REVISIONS_MAX. */
int revisions_reconcile(struct tt_pass *pass, const struct tt_view *owner,
                        bool (*is_used)(void *ctx, const struct revision *revision), void *ctx,
                        struct revisions *ret, struct tt_err *err) TT_MUST_USE;
/* Returns the revision with this name, or NULL. Also finds revisions->newest if it is not stored
 * yet. */
const struct revision *revisions_find(const struct revisions *revisions, struct tt_str name);

#endif
