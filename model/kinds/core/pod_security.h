/* The Pod Security Standards of Kubernetes 1.34. `baseline` prevents a pod from taking control of
 * its node, and `restricted` also enforces hardening best practices. A namespace label selects the
 * level (api/admission/plugins/core/pod_security.c).
 * Source: kubernetes.io, "Pod Security Standards"; messages follow its admission plugin.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none; an unknown level is treated as restricted. */
#ifndef MODEL_KINDS_CORE_POD_SECURITY_H
#define MODEL_KINDS_CORE_POD_SECURITY_H

#include "lib/json/json.h"

enum tt_pod_security { TT_POD_PRIVILEGED, TT_POD_BASELINE, TT_POD_RESTRICTED };

/* Returns the Pod Security level with this name. "" means privileged, and an unknown name means
 * restricted. */
enum tt_pod_security tt_pod_security_level(struct tt_str name);
const char *tt_pod_security_name(enum tt_pod_security level);
/* Appends the pod's violations of the level to out, separated by ", " from each other and from any
 * text already there. Appends nothing if the pod is allowed. metadata is checked for legacy
 * AppArmor annotations and may be NULL. The baseline level lets lifecycle hooks send HTTP requests
 * to hook_host, unless that is "". */
void tt_pod_security_check(enum tt_pod_security level, yyjson_mut_val *metadata,
                           yyjson_mut_val *spec, struct tt_str hook_host, struct tt_buf *out);
/* Reports whether `name` is in the fixed list of sysctls that the baseline Pod Security level
 * allows, such as net.ipv4.tcp_syncookies. The name must match exactly. */
bool tt_sysctl_is_safe(struct tt_str name);

#endif
