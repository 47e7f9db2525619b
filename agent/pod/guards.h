/* Enforces a pod's security settings: a container starts only if the node can honour them.
 *
 * Users rely on fields that restrict a container (a non-root user, a profile, fewer system calls).
 * A restriction that the node or runtime cannot enforce is rejected before anything runs, with the
 * reason in the pod's status and an Event. The checks use exactly what is passed to the runtime:
 * the image by ID and profiles by path. Source: Kubernetes API, SecurityContext.
 *
 * Ownership: results are allocated in the arena.
 * Thread: the loop thread.
 * Errors: TT_EBADREQUEST, stating the setting, why it cannot be honoured and the remedy. */
#ifndef AGENT_POD_GUARDS_H
#define AGENT_POD_GUARDS_H

#include "agent/pod/pod.h"
#include "agent/runtime/runtime.h"

struct guards {
    const char *root;           /* data directory; profiles are in ROOT/seccomp */
    const char *unsafe_sysctls; /* comma-separated allowlist; "" or NULL = none */
    bool has_seccomp_default;   /* --seccomp-default */
};

/* Returns TT_EBADREQUEST if the pod sets hostUsers: false, os.name: windows,
 * supplementalGroupsPolicy: Strict, or a sysctl that would affect the node or is unsafe and not
 * allowlisted. Call before creating the sandbox. */
int guards_pod(const struct guards *guards, const struct pod *pod, struct tt_err *err) TT_MUST_USE;
/* Checks that the container, with its resolved `image`, satisfies runAsNonRoot, that the node has
 * AppArmor and SELinux enabled if an unprivileged container requests them, and that a Localhost
 * seccomp profile exists under ROOT/seccomp. Sets config->seccomp_profile to that profile's path.
 * Also sets config->has_seccomp_default. Returns TT_EBADREQUEST if a check fails. */
int guards_container(const struct guards *guards, const struct rt_image *image,
                     struct rt_container_config *config, struct tt_arena *arena,
                     struct tt_err *err) TT_MUST_USE;

#endif
