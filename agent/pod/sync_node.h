/* The parts of a sync pass that concern log links, extended resources and shutdown.
 *
 * Ownership: as in sync.h.
 * Thread: the loop thread.
 * Errors: as in sync.h. */
#ifndef AGENT_POD_SYNC_NODE_H
#define AGENT_POD_SYNC_NODE_H

#include "agent/pod/sync_internal.h"

/* Updates the log links if the snapshot's containers have changed. */
void sync_link_logs(struct sync *sync);
/* Releases the devices and in-memory volumes of a pod whose containers have exited for good. */
void sync_release_resources(struct sync_pod *sp);
/* Rejects a new pod that needs more of an extended resource than is free. Returns true if so. */
bool sync_reject_out_of_extended(struct sync_pod *sp);
/* Fails the pod if the current stage of a shutdown includes it. */
void sync_apply_shutdown(struct sync_pod *sp);
/* Returns `grace_s`, shortened to what is left of the current stage of a shutdown. */
uint64_t sync_limit_grace_s(const struct sync *sync, uint64_t grace_s);

#endif
