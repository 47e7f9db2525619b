/* Converts pods and containers to the configs of CRI's RunPodSandbox and CreateContainer.
 *
 * Ownership: messages are allocated in the given arena and borrow the pod's strings.
 * Thread: any.
 * Errors: none; the arena must be large enough for a pod, whose size the API limits. */
#ifndef AGENT_RUNTIME_CRI_CONFIG_H
#define AGENT_RUNTIME_CRI_CONFIG_H

#include "agent/pod/pod.h"
#include "agent/runtime/runtime.h"
#include "proto/cri.pb-c.h"

#define CRI_LABEL_UID         "io.kubernetes.pod.uid"
#define CRI_LABEL_NAMESPACE   "io.kubernetes.pod.namespace"
#define CRI_LABEL_POD         "io.kubernetes.pod.name"
#define CRI_LABEL_CONTAINER   "io.kubernetes.container.name"
#define CRI_LABEL_OWNER       "tutti.io/managed" /* other sandboxes are ignored */
#define CRI_ANNOT_GRACE       "tutti.io/termination-grace-seconds"
#define CRI_ANNOT_BACKOFF     "tutti.io/backoff-ms"
#define CRI_ANNOT_SIZE        "tutti.io/process-size"
#define CRI_ANNOT_MESSAGE     "tutti.io/termination-message"     /* file path */
#define CRI_ANNOT_MESSAGE_LOG "tutti.io/termination-message-log" /* fall back to the log */

/* Builds a pod's CRI sandbox config. `name_server` is the cluster's name server, or NULL. `attempt`
 * numbers the pod's sandboxes from 0. `log_directory` is the pod's, and is borrowed. May read the
 * node's /etc/resolv.conf. */
Tutti__Cri__PodSandboxConfig *cri_sandbox_config(struct tt_arena *arena, const struct pod *pod,
                                                 const char *name_server, uint32_t attempt,
                                                 const char *log_directory);
Tutti__Cri__ContainerConfig *cri_container_config(struct tt_arena *arena,
                                                  const struct rt_container_config *config,
                                                  const struct rt_image *image);
/* Returns the CRI resource settings of a container: CPU shares from its allocated CPU request, a
 * CPU quota and a memory limit from its allocated limits, and an OOM score adjustment from the
 * pod's QoS class and the memory request. */
Tutti__Cri__LinuxContainerResources *cri_resources(struct tt_arena *arena, const struct pod *pod,
                                                   const struct pod_container *container);
/* Estimates the size of the environment, command and arguments in JSON. */
uint64_t cri_process_size(const struct rt_container_config *config);
enum { CRI_LOG_PATH_SIZE = 96 };
/* Formats "CONTAINER/ATTEMPT.log", the path of a container's log relative to the pod's log
 * directory. */
void cri_log_path(const char *container, uint32_t attempt, char out[CRI_LOG_PATH_SIZE]);
/* Casts away const for a protobuf-c string field. Packing a message never modifies its strings. */
char *cri_text(const char *text);

#endif
