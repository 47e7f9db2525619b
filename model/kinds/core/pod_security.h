/* What pods of a namespace may ask of their node: the Pod Security Standards of Kubernetes, as of
 * 1.33. `baseline` lets nobody take over a node, `restricted` asks for what is good practice, too.
 *
 * A label of the namespace names the level (api/admission/plugins/pod_security.c).
 * Ownership: borrows. Thread: any. Errors: none; a level that nobody knows is the strictest.
 * Source: kubernetes.io, "Pod Security Standards"; the words are those of its admission. */
#ifndef MODEL_KINDS_CORE_POD_SECURITY_H
#define MODEL_KINDS_CORE_POD_SECURITY_H

#include "lib/json/json.h"

enum tt_pod_security { TT_POD_PRIVILEGED, TT_POD_BASELINE, TT_POD_RESTRICTED };

/* "": privileged. */
enum tt_pod_security tt_pod_security_level(struct tt_str name);
const char *tt_pod_security_name(enum tt_pod_security level);
/* Appends what the level forbids of a pod, with ", " between; nothing: it is allowed. metadata: for
 * older ways to name an AppArmor profile; may be NULL. */
void tt_pod_security_check(enum tt_pod_security level, yyjson_mut_val *metadata,
                           yyjson_mut_val *spec, struct tt_buf *out);
/* A kernel parameter that concerns nobody but the pod. */
bool tt_sysctl_is_safe(struct tt_str name);

#endif
