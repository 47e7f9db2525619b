/* What of a pod this version stores but does not act upon yet, said where it is written.
 *
 * Such fields are accepted, because manifests written for Kubernetes are full of them and most are
 * harmless to leave out; but never silently: each becomes a Warning header. docs/guides/containers/containers.md is
 * the list for people.
 * Ownership: findings go to the issues' arena. Thread: any. Errors: none. */
#ifndef MODEL_OBJECT_WARNINGS_H
#define MODEL_OBJECT_WARNINGS_H

#include "model/kinds/core/pod_security.h"
#include "model/object/object.h"

/* A field that is accepted but not fully supported. */
struct tt_field_warning {
    /* Dotted path from the root. Descends into lists; "containers" includes initContainers. */
    const char *path;
    /* The value that causes the warning. NULL: any value except null, false, "", [] and {}. */
    const char *value;
    const char *text; /* follows the path in the Warning header */
};
#define TT_WARN_NO_EFFECT "not supported yet: it is stored and has no effect"
#define TT_WARN_NO_START  "not supported yet: the pod's containers will not start"
#define TT_WARN_NO_LIMIT  "not supported yet: more than this may be used"
#define TT_WARN_NO_BOUND  "the node has to have this much free at first; more may be used later"
#define TT_WARN_NO_SINGLE "not supported yet: it counts as ReadWriteOnce"

/* Looks at pods and at the pod templates of workloads; other kinds have little to say. wished: what
 * their namespace wants of pods. */
void tt_object_advise(const struct tt_object *object, enum tt_pod_security wished,
                      struct tt_issues *ret_issues);

#endif
