/* Which other objects a pod names: read once, when the pod comes.
 *
 * Ownership: the list lives in the pod's arena. Thread: that of the loop. Errors: none; what is
 * beyond POD_OBJECTS_MAX is marked in the pod. */
#ifndef AGENT_POD_POD_OBJECTS_H
#define AGENT_POD_POD_OBJECTS_H

#include "agent/pod/pod.h"

/* Fills pod->objects; the containers must be there. */
void pod_objects_read(struct pod *pod);

#endif
