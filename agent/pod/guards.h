/* What of a pod guards its node: held to, or the container does not start.
 *
 * A field that promises less than a container could do otherwise (another user, a profile, fewer
 * system calls) is relied upon. So what the node or its runtime cannot keep is refused here, before
 * anything runs, with a reason that the pod's status and an Event show. What is checked is what the
 * runtime is told: the image by its id, a profile by its path.
 * Ownership: results live in the arena. Thread: that of the loop. Errors: TT_EBADREQUEST says what
 * is asked for, why it cannot be had and what to do. Source: Kubernetes API, SecurityContext. */
#ifndef AGENT_POD_GUARDS_H
#define AGENT_POD_GUARDS_H

#include "agent/pod/pod.h"
#include "agent/runtime/runtime.h"

struct guards {
    const char *root;           /* the data directory: profiles lie in ROOT/seccomp */
    const char *unsafe_sysctls; /* "kernel.msg*,net.core.somaxconn": allowed; "" or NULL: none */
};

/* What concerns all containers of a pod: asked before its sandbox is made. */
int guards_pod(const struct guards *guards, const struct pod *pod, struct tt_err *err) TT_MUST_USE;
/* Sets config->seccomp_profile. image: what the container's image is now. */
int guards_container(const struct guards *guards, const struct rt_image *image,
                     struct rt_container_config *config, struct tt_arena *arena,
                     struct tt_err *err) TT_MUST_USE;

#endif
