/* Collects the objects that a pod references, once, when the pod is parsed.
 *
 * Ownership: the list is allocated in the pod's arena.
 * Thread: the loop thread.
 * Errors: none; exceeding POD_OBJECTS_MAX sets pod->has_more_objects. */
#ifndef AGENT_POD_POD_OBJECTS_H
#define AGENT_POD_POD_OBJECTS_H

#include "agent/pod/pod.h"

/* Lists in pod->objects the kind and name of each ConfigMap, Secret and RuntimeClass that the pod
 * references, without duplicates. Beyond POD_OBJECTS_MAX, sets pod->has_more_objects instead. The
 * pod's containers must already be parsed. */
void pod_objects_read(struct pod *pod);

#endif
