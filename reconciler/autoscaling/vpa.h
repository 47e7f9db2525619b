/* The state of one pass of the VerticalPodAutoscaler controller, shared by its files.
 *
 * Ownership: everything is in the pass's arena.
 * Thread: the engine's loop.
 * Errors: those of the pass. */
#ifndef RECONCILER_AUTOSCALING_VPA_H
#define RECONCILER_AUTOSCALING_VPA_H

#include "model/kinds/autoscaling/vpa.h"
#include "reconciler/autoscaling/vpa_recommend.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/prices.h"

#define VPA_MAX(a, b) ((a) > (b) ? (a) : (b))
#define VPA_MIN(a, b) ((a) < (b) ? (a) : (b))

enum { VPA_HISTORY_S = 86400, VPA_POLL_MS = 15000, VPA_BUSY_POLL_MS = 1000, VPA_PODS_MAX = 8192 };

/* The lists of requests in the status. */
enum vpa_list { VPA_NEW, VPA_PREVIOUS, VPA_FLOOR, VPA_LISTS };
enum vpa_phase { VPA_NONE, VPA_CANARY, VPA_APPLIED, VPA_ROLLED_BACK };

struct vpa_container {
    struct tt_str name;
    yyjson_val *policy;              /* NULL: none */
    yyjson_val *spec;                /* in the template */
    struct tt_size base;             /* in the template */
    int64_t defaulted[TT_RESOURCES]; /* requests that only the pods have, as from a LimitRange */
    int64_t lists[VPA_LISTS][TT_RESOURCES];          /* 0: none */
    int64_t least[TT_RESOURCES], most[TT_RESOURCES]; /* by policy and LimitRanges; 0: unbounded */
    bool is_held[TT_RESOURCES];                      /* an HPA scales on this resource */
    bool has_live, has_estimate;
    struct tt_resource_usage live; /* the highest values of all pods */
    int64_t oom_memory;            /* the highest limit at which it was OOM-killed lately, or 0 */
    struct vpa_estimate estimate;  /* capped */
};

struct vpa_pod {
    const struct tt_item *item;
    bool is_ready;
    bool is_settled; /* its node has applied the sizes in its spec */
    bool has[2];     /* its spec has the requests of VPA_NEW, of VPA_PREVIOUS */
    bool is_canary;
    bool restarts_on_rollback; /* a resize to VPA_PREVIOUS restarts a container */
    bool is_deferred;          /* its node lacks the resources for its resize */
};

struct vpa_pass {
    struct tt_pass *pass;
    struct tt_metric_store *metrics;
    struct tt_price_cache *prices;
    const struct tt_view *view;
    struct tt_view target;
    struct tt_workload_ref workload; /* whose usage summaries describe the target */
    bool may_act;                    /* the mode is not Off, and the author is authorized */
    struct tt_object object;         /* the edited copy of `view` */
    bool is_full;                    /* the arena could not hold a change of `object` */
    const char *reason;              /* of the Ready condition; NULL: the default */
    const char *message;
    bool is_failing;
    struct vpa_container containers[TT_METRICS_CONTAINERS_MAX];
    size_t container_count;
    struct tt_usage_hour *hours; /* scratch space for TT_USAGE_HOURS_MAX summaries */
    struct vpa_pod *pods;
    size_t pod_count, ready_count;
    enum vpa_phase phase;
    uint64_t phase_ms;      /* wall time at which the phase began */
    const char *regression; /* what went wrong with a decreased pod, or NULL */
    bool is_canary_measured;
    bool has_unmeasured_pod;   /* a ready pod has no current sample */
    bool is_restart_postponed; /* the rollback of a ready pod waits for the other pods */
};

/* Sets the reason and message of the Ready condition, which is False if `is_failing`. */
void vpa_report(struct vpa_pass *vpa, bool is_failing, const char *reason, const char *fmt, ...)
    TT_PRINTF(4, 5);
/* Sets the field at the path `dotted` of vpa->object. Sets vpa->is_full instead if `value` is NULL
 * or the arena is full. */
void vpa_set(struct vpa_pass *vpa, const char *dotted, yyjson_mut_val *value);
void vpa_set_time(struct vpa_pass *vpa, const char *dotted);
/* Returns the timestamp at the path `dotted` of the stored VPA in Unix milliseconds, capped at the
 * pass's time. Returns 0 if it is missing or invalid. */
uint64_t vpa_time(const struct vpa_pass *vpa, const char *dotted);
/* Builds a resource list of the amounts that are not 0. Returns NULL if the arena is full. */
yyjson_mut_val *vpa_amounts(struct vpa_pass *vpa, const int64_t amounts[TT_RESOURCES]);
/* Limits an amount to the container's `least` and `most`. */
int64_t vpa_clamp(const struct vpa_container *container, enum tt_resource resource, int64_t amount);

/* Fills vpa->containers from the target's pod template, HPAs and LimitRanges, and vpa->pods and the
 * live usage from its pods. In the Canary and Applied phases, sets vpa->regression if a container
 * with decreased requests was OOM-killed, was throttled, crashed or failed a probe. */
int vpa_observe(struct vpa_pass *vpa, struct tt_err *err) TT_MUST_USE;
/* Returns the container with this name, or NULL. */
struct vpa_container *vpa_container(struct vpa_pass *vpa, struct tt_str name);
/* Returns the requests and limits that `spec`, a container of a pod, would have after a resize to
 * the requests in `list`. Returns its current size if `vpa` does not know the container. */
struct tt_size vpa_size(struct vpa_pass *vpa, yyjson_val *spec, enum vpa_list list);
/* Clears the floors (minimum requests) eight days after the last raise or OOM kill, and raises a
 * memory floor to 120 % of the limit at which the container was OOM-killed. If vpa->regression is
 * set, enters RolledBack and makes the previous values of decreased requests the floors. Resizes no
 * pod. */
void vpa_protect(struct vpa_pass *vpa);
/* Finds the Node of a Server and reads its usage as one container (vpa_server.c). If no Node has
 * the Server's name and address, reports NoMetrics, adds no container and returns TT_OK. */
int vpa_observe_server(struct vpa_pass *vpa, struct tt_err *err) TT_MUST_USE;
/* Writes the cheapest instance type that fits the estimate to status.recommendation. If
 * vpa->may_act and the provider can resize, sets it in the status of the Server once that is
 * stopped; a smaller type needs minHistorySeconds of usage. Restores the previous type after a
 * failed start, or at the next stop if a smaller machine was more than 90 % used. Sets no type
 * that admission would deny in the spec of a new Server. */
int vpa_size_server(struct vpa_pass *vpa, struct tt_err *err) TT_MUST_USE;
/* Adds a container, whose entry in the template is `spec`, with its policy and stored lists.
 * Ignores containers beyond TT_METRICS_CONTAINERS_MAX. */
void vpa_add_container(struct vpa_pass *vpa, struct tt_str name, yyjson_val *spec);
/* Replaces status.rollout with a new phase that starts now, and requeues the key. `pod` names the
 * canary; it and `message` may be empty. */
void vpa_enter(struct vpa_pass *vpa, enum vpa_phase phase, struct tt_str pod, const char *message);
/* Performs one step of a rollout, resizing at most one pod: evaluates the canary, resizes the next
 * pod to the applied or restored requests, or else starts a rollout if the requests should change.
 * The caller checks vpa->may_act first and calls vpa_write_lists afterwards. */
int vpa_roll_out(struct vpa_pass *vpa, struct tt_err *err) TT_MUST_USE;
/* Writes the containers' lists to vpa->object: status.floors and, unless the phase is VPA_NONE,
 * status.rollout.requests and status.rollout.previous. Removes the field of an empty list. */
void vpa_write_lists(struct vpa_pass *vpa);

#endif
