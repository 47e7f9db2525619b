/* Checkpoints the state of a container instance that the runtime does not track: whether its
 * postStart hook has run, its startup probe has passed and it is ready. A restarted agent reads
 * this state, so that no hook is skipped and healthy containers keep their probe results.
 *
 * Each container has one small file in the pod's directory, which is removed with the pod. The file
 * is not synced, because no container survives a reboot.
 *
 * Ownership: arguments are borrowed.
 * Thread: the agent's loop.
 * Errors: logged; after an agent restart, an unsaved milestone counts as not reached. */
#ifndef AGENT_POD_MILESTONES_H
#define AGENT_POD_MILESTONES_H

#include "agent/pod/pod.h"

enum {
    MILESTONE_HOOK = 1,    /* postStart has finished */
    MILESTONE_STARTED = 2, /* the startup probe has passed */
    MILESTONE_READY = 4,   /* the readiness probe is passing */
};
/* Reads from disk the MILESTONE_* bits (postStart finished, started, ready) of the instance `id` of
 * the pod's container `index`. Returns 0 if none are recorded for it. `root` is the agent's data
 * directory. */
unsigned milestones_read(const char *root, const struct pod *pod, size_t index, const char *id);
void milestones_write(const char *root, const struct pod *pod, size_t index, const char *id,
                      unsigned reached);

#endif
