/* What an instance of a container has reached and the runtime does not know: its postStart hook
 * ran, it passed its start-up check, it is ready. An agent that was killed reads it again, so that
 * no hook is forgotten and nothing that runs well has to prove itself anew.
 *
 * One small file a container, in the pod's directory, which goes with the pod. It is not forced to
 * disk: a machine that restarts has no instances. Ownership: borrows. Thread: the agent's loop.
 * Errors: logged; what cannot be kept counts as not reached by the next agent. */
#ifndef AGENT_POD_MILESTONES_H
#define AGENT_POD_MILESTONES_H

#include "agent/pod/pod.h"

enum {
    MILESTONE_HOOK = 1,    /* postStart is over */
    MILESTONE_STARTED = 2, /* passed its start-up check */
    MILESTONE_READY = 4,   /* passes its readiness check */
};
/* Of this instance; 0 when the file is about another one. */
unsigned milestones_read(const char *root, const struct pod *pod, size_t index, const char *id);
void milestones_write(const char *root, const struct pod *pod, size_t index, const char *id,
                      unsigned reached);

#endif
