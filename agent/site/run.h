/* The state of one run of deliver_run.h, and the steps that send its requests and end it.
 *
 * Ownership: a function that ends or rejects the run may free it before returning.
 * Thread: the clients' loop.
 * Errors: reported to the hub, or as the run's result. */
#ifndef AGENT_SITE_RUN_H
#define AGENT_SITE_RUN_H

#include "agent/request.h"
#include "agent/site/deliver_run.h"
#include "model/kinds/site/placed.h"
#include "model/object/ready.h"

enum { RUN_BODY_MAX = 2 << 20, RUN_MESSAGE_MAX = 4096 };

struct run {
    struct deliver_order order;         /* its json is valid only during deliver_run */
    struct tt_arena *arena;             /* owned; wiped when freed */
    yyjson_val *delivery;               /* parsed */
    enum tt_placed_readiness readiness; /* of the object's kind */
    struct tt_cpu_step step;            /* the current one */
    struct request pending;             /* in flight; only `done` remains valid */
    struct tt_api_resource resource;
    yyjson_mut_val *body;           /* the object to write; in the arena */
    void (*write)(struct run *run); /* the step that follows exposure_check */
    const struct tt_kind *kind;     /* NULL: a custom resource */
    struct tt_str live;             /* the object that a write replaces; in the arena */
    struct tt_str ns, name;         /* of the object */
    const char *state;              /* status.state to report; static */
    const char *denial;             /* message of a 403, during discovery; in the arena */
    uint64_t report_hash;           /* hash of the whole report */
    char message[RUN_MESSAGE_MAX];  /* reason for a rejection or ReplicaFailure */
    char health[TT_MISSING_SIZE];   /* why the object is not ready */
    int64_t replicas, ready;        /* pod counts, for workloads */
    bool is_autoscaled;             /* an autoscaler at the site owns the count */
    bool is_new;                    /* the object is being created */
    bool is_annotating;             /* the write changes only the agent's annotations */
    bool has_new_namespace;         /* the run has created the namespace */
    bool is_cached;                 /* using the cached object */
    bool is_paused;                 /* the last response had the cause ClusterPaused */
    bool is_settled;                /* the object has reached its desired state */
};

/* Frees the run and passes the result to its order. */
void run_end(struct run *run, enum deliver_result result);
/* Sends the request, or ends the run if that fails. */
void run_send(struct run *run, struct tt_api_client *client, const struct request *request);
/* Reports `state`, which is static, to the hub if the status has changed, and ends the run. */
void run_report(struct run *run, const char *state);
/* Records why the site rejects the agent's annotations; NULL clears the reason. */
void run_set_annotation_rejection(const struct run *run, const char *why);
/* Marks the namespace of an existing object that the run has not written. */
void run_mark_tenants(const struct run *run);
/* Reports a rejection. If only the annotations were rejected, the object remains Applied,
 * because Refused would start a failover. */
void run_reject(struct run *run, const char *why);
/* Reports whether the object is of this resource. */
bool run_is_kind(const struct run *run, const char *group, const char *plural);
/* Rejects the object with `hint`, followed by the cause of `err`. */
void run_reject_with_hint(struct run *run, const char *hint, const struct tt_err *err);
/* Reports whether repeating the request cannot help until something changes at the site. An
 * unreachable webhook yields a 500. */
bool run_is_rejection(int status, const struct tt_err *err);
/* Reports whether a local request succeeded. If not, this function has rejected or ended the
 * run. */
bool run_check_response(struct run *run, int status, const struct tt_err *err);
/* Ends the run after a response that may come from a proxy rather than the API server. */
void run_retry_unexpected(struct run *run, int status);

#endif
