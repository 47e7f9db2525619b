/* Runs a request's search or verification of the audit log on a pool thread, and checks who may
 * read the log.
 *
 * Ownership: a job frees itself after it has run, even if its client has disconnected.
 * Thread: the worker's, except `work`.
 * Errors: TT_EBUSY if the worker or the caller has too many jobs. */
#ifndef API_ROUTES_AUDIT_JOB_H
#define API_ROUTES_AUDIT_JOB_H

#include "api/serve/worker.h"
#include "audit/reader.h"

/* Embed it as the first member of a struct from TT_NEW. */
struct audit_job {
    /* Runs on a pool thread, and must not use the request. */
    int (*work)(struct audit_job *job, struct tt_audit_log *log, struct tt_err *err);
    /* Responds if `work` has succeeded and the client is still connected. */
    int (*respond)(struct audit_job *job, struct api_request *rq, struct tt_err *err);
    struct tt_buf data; /* freed with the job */
    /* Private. */
    struct tt_work item;
    struct tt_list link; /* in the feature's state */
    struct tt_api_worker *worker;
    struct api_request *rq; /* NULL after the client has disconnected */
    uint64_t account;
    int code;
    struct tt_err err;
};
/* Starts the job and takes ownership of it, even on failure. Returns TT_ENOTFOUND if the cluster
 * has no audit log yet. The handler must return the result. */
int audit_job_start(struct api_request *rq, struct audit_job *job, struct tt_err *err) TT_MUST_USE;

/* Reports whether the caller may use `verb` on `ref`, by the worker's RBAC index. Returns false for
 * servers, agents and sites. */
bool audit_allows(struct api_request *rq, const char *verb, const struct tt_object_ref *ref);
/* Returns TT_EFORBIDDEN unless the caller is a user who may list auditrecords.audit.tutti.dev in
 * `ns`, or in all namespaces if it is "". */
int audit_authorize(struct api_request *rq, struct tt_str ns, struct tt_err *err) TT_MUST_USE;

/* Handle GET /tutti/v1/audit and /tutti/v1/history (search.c), and /tutti/v1/audit/verify
 * (verify.c): each authorizes the caller and starts a job that responds later. */
int audit_search_from(struct api_request *rq, struct tt_version *version, struct tt_err *err);
int audit_verify_from(struct api_request *rq, struct tt_version *version, struct tt_err *err);

#endif
