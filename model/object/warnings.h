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

/* Looks at pods and at the pod templates of workloads; other kinds have little to say. wished: what
 * their namespace wants of pods. */
void tt_object_advise(const struct tt_object *object, enum tt_pod_security wished,
                      struct tt_issues *ret_issues);

#endif
