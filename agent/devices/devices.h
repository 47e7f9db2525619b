/* Manages the node's extended resources, such as GPUs. A resource is either advertised by a device
 * plugin, whose devices the agent assigns to pods, or patched into the Node's status.capacity.
 * Source: Kubernetes, "Device Plugins" (API v1beta1). See ADR 0445.
 *
 *   ROOT/device-resources    the resources that plugins have registered, one per line
 *   ROOT/pods/UID/devices    the pod's devices, one "RESOURCE ID" per line
 *
 * Ownership: borrows the loop and the strings of its configuration.
 * Thread: the loop thread.
 * Errors: TT_EBUSY while a plugin is absent or has too few free devices. */
#ifndef AGENT_DEVICES_DEVICES_H
#define AGENT_DEVICES_DEVICES_H

#include "agent/pod/pod.h"
#include "base/json.h"
#include "base/loop.h"
#include "proto/cri.pb-c.h"

struct devices;
/* Loads the saved assignments. Unless `directory` is "", deletes the sockets in it, so that plugins
 * register again, and serves `directory`/kubelet.sock. A failure to serve it is logged. */
struct devices *devices_new(struct tt_loop *loop, const char *root, const char *directory);
/* Disconnects the plugins and fails the running allocations. Accepts NULL, as does devices_free,
 * which must be called after the loop has exited. */
void devices_stop(struct devices *devices);
void devices_free(struct devices *devices);
/* Reconnects to the plugins whose connection has failed. Call it periodically. */
void devices_tick(struct devices *devices);

/* Copies the extended resources from the status of `node`, the Node object as the servers store
 * it. */
void devices_set_node(struct devices *devices, yyjson_val *node);
/* Reports whether the Node last passed to devices_set_node has the amounts that devices_write would
 * set, in both `capacity` and `allocatable`. */
bool devices_are_reported(const struct devices *devices);
/* Writes the merge patch members for the Node's `capacity` or, unless `is_capacity`, `allocatable`.
 * A plugin's capacity counts all its devices and its allocatable amount the healthy ones; both are
 * 0 while it is disconnected. Any other extended resource is allocatable up to its capacity. */
void devices_write(const struct devices *devices, bool is_capacity, struct tt_json_writer *json);
/* Returns the Node's status.capacity of an extended resource, or -1 if the Node lacks the resource
 * or a device plugin has ever registered it. */
int64_t devices_patched_capacity(const struct devices *devices, const char *resource);
/* Returns the largest amount of an extended resource that the pod's containers need at the same
 * time, according to their resources.limits. Includes init containers and sidecars. */
int64_t devices_requested(const struct pod *pod, const char *resource);

/* The plugins' responses for one container. */
struct allocation;
struct allocation_config {
    const struct pod *pod;
    size_t index;
    void (*done)(void *ctx, const struct tt_err *err);
    void *ctx;
};
/* Starts allocating the plugin devices of the container config->index; the pod keeps them until
 * devices_release. Sets *ret_allocation to NULL on failure or if the container needs none.
 * Otherwise calls `done` later, and borrows the pod until then; the caller then frees the
 * allocation. */
int devices_allocate(struct devices *devices, const struct allocation_config *config,
                     struct allocation **ret_allocation, struct tt_err *err) TT_MUST_USE;
/* Adds the allocated devices, mounts, variables and annotations to `config`, which then borrows
 * from `allocation` and `arena`. */
void allocation_apply(const struct allocation *allocation, struct tt_arena *arena,
                      Tutti__Cri__ContainerConfig *config);
void allocation_free(struct allocation *allocation); /* accepts NULL */
/* Releases the devices of a pod whose containers have terminated for good. */
void devices_release(struct devices *devices, const char *uid);

#endif
