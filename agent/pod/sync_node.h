/* The parts of a sync pass that concern log links, extended resources, shutdown and the limits
 * that namespaces share.
 *
 * Ownership: as in sync.h.
 * Thread: the loop thread.
 * Errors: as in sync.h. */
#ifndef AGENT_POD_SYNC_NODE_H
#define AGENT_POD_SYNC_NODE_H

#include "agent/pod/guards.h"
#include "agent/pod/sync_internal.h"
#include "agent/volumes/subpaths.h"

/* Updates the symbolic links to container logs in config.log_dir (log_links.h) if the snapshot's
 * containers of desired pods have changed. Does nothing if log_dir is NULL. */
void sync_link_logs(struct sync *sync);
/* Reports whether a container of the pod is running, in an unknown state, or has a step that the
 * snapshot does not reflect yet. The sandbox does not count. */
bool sync_may_run_containers(const struct sync_pod *sp);
/* Releases the devices of a pod that is finished, rejected, orphaned or being deleted, and unmounts
 * the volumes of a finished pod that is not being deleted. Does nothing while a container may be
 * running. */
void sync_release_resources(struct sync_pod *sp);
/* Admits the pod, or rejects it if it does not fit alongside those already admitted. Always admits
 * a pod that has a sandbox. Leaves sp->is_admitted false while a new pod must wait for a pod that
 * the servers have not listed; call it again in the next pass. */
void sync_admit(struct sync_pod *sp);
/* Closes the allocation gate if `pod`, the new version of sp->pod, has new gated requests. */
void sync_close_gate(struct sync_pod *sp, const struct pod *pod);
/* Reports whether the pod is new and must not be synced until its allocation gate opens. */
bool sync_awaits_gate(const struct sync_pod *sp);
/* Opens an allocation gate that was removed or has expired, and requeues the pod. Call it after the
 * pod's turn, so that the current pass first admits the other pods that the agent has received. */
void sync_open_gate(struct sync_pod *sp);
/* Rejects a new pod that needs more of an extended resource than is free. Returns true if so.
 * Checks only resources that were patched into the Node, not those of device plugins. */
bool sync_reject_out_of_extended(struct sync_pod *sp);
/* Rejects a new pod if its namespace would exceed its share of the runtime's containers, including
 * those of finished and force-deleted pods. Returns true if so. sp->is_admitted must be set. */
bool sync_reject_out_of_containers(struct sync_pod *sp);
/* Counts the container `index`, if it is an ephemeral one, and those before it against the share of
 * the pod's namespace. Returns TT_EUNAVAILABLE, and counts none, if they exceed it. */
int sync_reserve_container(struct sync_pod *sp, size_t index, struct tt_err *err) TT_MUST_USE;
/* Marks an active pod as failed during a node shutdown: a new pod with the reason NodeShutdown, any
 * other with Terminated. Spares an existing pod of system-critical priority until the stage has
 * includes_critical. Does nothing without a shutdown or for a pod that is being deleted. */
void sync_apply_shutdown(struct sync_pod *sp);
/* Starts or shortens the grace period if `pod`, the new version of sp->pod, is being deleted.
 * Ignores the value of deletionTimestamp, which comes from another clock (ADR 0777). */
void sync_observe_deletion(struct sync_pod *sp, const struct pod *pod);
/* Returns `grace_s`, limited to 10 years, to the seconds left until sync->shutdown.end_ms if the
 * node is shutting down, and until sp->kill_ms if the Pod object no longer exists. */
uint64_t sync_limit_grace_s(const struct sync_pod *sp, uint64_t grace_s);
/* Sets sp->kill_ms for a pod that is finished, has no object or has passed its deletion timestamp.
 * Returns true, and cancels the pod's hooks, once that time has been reached. */
bool sync_check_overdue(struct sync_pod *sp);
/* Reports whether a container has grown beyond its size in the last status that was sent. */
bool sync_exceeds_reported_size(const struct sync_pod *sp);
/* Reports whether the pod has TT_HELD_SIZES_ANNOTATION, although no container is larger than its
 * spec or can become so. */
bool sync_may_release_sizes(const struct sync_pod *sp);

enum { SYNC_HEAVY_MAX = 6 }; /* concurrent heavy steps; more only adds latency */
/* The place of a step in sync->heavy. */
struct sync_heavy {
    struct tt_list link; /* unlinked if the step is not heavy */
    const struct sync_pod *sp;
    bool is_reserved; /* started beyond SYNC_HEAVY_MAX */
};
/* Requeues the pod and returns true if its namespace has used its time for volumes in this pass. */
bool sync_defer_volumes(struct sync_pod *sp);
/* Reports whether the pod has a claim and must not prepare its volumes yet, because its namespace
 * has too many file jobs in the lane (files.h). sp->pod must not be NULL. */
bool sync_defer_claims(const struct sync_pod *sp);
/* Records the memory of the applied `volumes`, and a warning if one has no size limit. */
void sync_report_volumes(struct sync_pod *sp, const struct volumes *volumes);
/* Starts releasing the in-memory volumes of a finished pod, once. */
void sync_unmount(struct sync_pod *sp);
struct subpath_reservation;
/* Counts the planned mounts of a start attempt against the namespace's limit, and returns TT_EBUSY
 * beyond it. Sets *ret_reservation only if there are mounts. */
int sync_reserve_subpaths(struct sync_pod *sp, const struct subpaths *subpaths,
                          struct subpath_reservation **ret_reservation,
                          struct tt_err *err) TT_MUST_USE;
/* Takes the applied mounts, and detaches them early if the path of a source becomes too long.
 * Accepts a NULL `reservation`. */
void sync_monitor_subpaths(struct subpath_reservation *reservation,
                           const struct subpaths *subpaths);
/* Starts removing the mounts, and then frees `reservation`. Accepts NULL. */
void sync_release_subpaths(struct subpath_reservation *reservation);
/* Records the deadline and a BackOff Event, once for each instance whose restart is delayed. */
void sync_record_backoff(struct sync_pod *sp, uint64_t now_ms);
/* Returns the node's settings for the checks in guards.h. */
struct guards sync_guards(const struct sync *sync);
void sync_reset_volume_time(struct sync *sync);
void sync_checks_cancel(struct sync *sync);
/* Cancels the network probes of one pod. A connection can stay open after the pod has stopped. */
void sync_cancel_pod_checks(struct sync_pod *sp);
/* Cancels the running httpGet and sleep lifecycle hooks of all pods. Exec hooks keep running. */
void sync_hooks_cancel(struct sync *sync);
/* Cancels the running httpGet and sleep lifecycle hooks of one pod. */
void sync_cancel_pod_hooks(struct sync_pod *sp);
/* Reports whether the pod may start a heavy step. */
bool sync_heavy_has_room(const struct sync_pod *sp);
/* Counts a step as heavy, even without room. Does nothing if it already counts. */
void sync_heavy_take(struct sync_pod *sp, struct sync_heavy *heavy);
/* Stops counting a step as heavy. Does nothing if it does not count. */
void sync_heavy_release(struct sync_heavy *heavy);

/* Applies the namespace's memory limit to *pod, the new version of sp->pod. If a pod that was
 * accepted earlier does not fit, reduces and rejects other pods first: those that are ending, then
 * those that have not started, then newer ones. If *pod still does not fit, replaces it with a
 * reduced form, parsed from `json`. Leaves *pod unchanged on failure. */
int sync_limit_memory(struct sync_pod *sp, struct pod **pod, struct tt_str json,
                      struct tt_err *err) TT_MUST_USE;
/* Rejects the pod if it is active and sync_limit_memory has reduced it. */
void sync_reject_reduced(struct sync_pod *sp);
/* Passes the latest snapshot to the pod network, which collects the sandboxes that it lacks. */
void sync_collect_attachments(const struct sync *sync);

/* Records on disk that the pod has failed, or which of its containers must restart. Call before
 * stopping them, because their exit codes may be 0. */
void sync_save_checkpoint(const struct sync_pod *sp);
/* Restores what a previous agent saved. Call when the entry receives its first pod. */
void sync_load_checkpoint(struct sync_pod *sp);

#endif
