/* Generates a pod's status from its observed state, as a pure function.
 * Source: Kubernetes API, PodStatus.
 *
 * Ownership: appends JSON text to the caller's buffer.
 * Thread: any.
 * Errors: recorded in the buffer. */
#ifndef AGENT_POD_STATUS_H
#define AGENT_POD_STATUS_H

#include "agent/pod/plan.h"

#define STATUS_DEADLINE_EXCEEDED "DeadlineExceeded" /* a rejected_reason */

struct status_container {
    bool ready;                   /* the readiness probe is passing */
    bool started;                 /* the startup probe has passed */
    const char *reason;           /* start failure, e.g. "ErrImagePull"; or NULL */
    const char *message;          /* detail for reason; NULL or "" = none */
    const struct tt_size *actual; /* enforced by the runtime; NULL = the allocated size */
};
struct status_resize {
    bool is_deferred;    /* the node lacks free resources for the desired size */
    bool is_in_progress; /* the runtime does not enforce the allocated size yet */
    char shortage[128];  /* why it is deferred */
    char error[256];     /* of the last attempt to apply the size, or "" */
};
struct status_input {
    const struct pod *pod;                     /* borrowed */
    struct rt_pod observed;                    /* the runtime's state */
    const struct status_container *containers; /* one per container of the pod */
    bool is_settled;              /* the pod is being deleted, and no step can start a container */
    const char *runtime;          /* the prefix of container IDs; NULL or "" = containerd */
    const char *host_ip;          /* borrowed */
    const char *rejected_reason;  /* e.g. "OutOfcpu"; NULL if admitted */
    const char *rejected_message; /* used only with rejected_reason */
    bool is_disrupted;            /* the node failed the pod for its own sake */
    const struct status_resize *resize; /* NULL = none */
    yyjson_val *previous;               /* previous status; preserves transition times */
    uint64_t start_ms;                  /* wall time; startTime if there is none yet */
    uint64_t now_ms;                    /* wall time; for new transitions */
};
void status_write(const struct status_input *input, struct tt_buf *buf);

#endif
