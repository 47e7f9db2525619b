/* Runs a chain of AWS requests as one effect. A struct aws_work ("the work") is the state of one
 * such chain. The aws_*.c files are built on this API.
 *
 *   aws_server_apply → DescribeInstances → then: RunInstances → then: wait → ... → done
 *
 * Each function sends a request or waits, and names its continuation. Every path ends in aws_done
 * or aws_fail. Resources are found by tag, so an interrupted chain can restart from the beginning.
 *
 * Ownership: the work frees itself when it ends. A response is valid until `then` returns; copy
 * anything longer-lived into call->arena.
 * Thread: the dispatcher's loop.
 * Errors: rejected credentials and requests, timeouts and throttling are handled here; `then` sees
 * only the errors that it expects. */
#ifndef RECONCILER_PROVIDER_AWS_AWS_H
#define RECONCILER_PROVIDER_AWS_AWS_H

#include "lib/xml/xml.h"
#include "reconciler/engine/effects/effector.h"

/* Tags every created resource with the UID of its object. */
#define AWS_TAG "infra.tutti.dev/uid"

struct aws_work;
struct aws_response {
    uint32_t status;             /* HTTP status */
    const struct xml_node *root; /* NULL if there is no body */
    struct tt_str error;         /* "InvalidGroup.NotFound"; empty on success */
    struct tt_str message;       /* AWS's error message */
};
typedef void (*aws_then)(struct aws_work *work, const struct aws_response *response);

struct tt_effect_call *aws_call(const struct aws_work *work);
/* Returns the `input` member of the effect request that `work` executes. */
yyjson_val *aws_input(const struct aws_work *work);
/* Returns the address of a pointer in which a chain of AWS requests keeps its own state between
 * steps. Allocate that state in the call's arena. */
void **aws_state(struct aws_work *work);
/* Reports whether this attempt, or a previous leader's, may already have changed a resource in
 * AWS. */
bool aws_has_changed(const struct aws_work *work);

/* Returns the host and port of the Secret's endpoint, or "amazonaws.com" if it has none. */
struct tt_str aws_endpoint_host(const struct aws_work *work);
/* Records the `ownerId` of an EC2 reservation (may be NULL), which identifies the account of the
 * credentials without a request to STS. */
void aws_observe_reservation(struct aws_work *work, const struct xml_node *reservation);
/* Records and reports whether a security group (may be NULL) belongs to the input's `accountId`.
 * The owner of a shared VPC can also list that group, so it verifies the credentials only if the
 * endpoint does not implement STS. */
bool aws_observe_group(struct aws_work *work, const struct xml_node *group);
/* Returns true if the input has no `accountId` or the credentials are known to belong to it.
 * Otherwise returns false and queries STS, then calls `retry` or fails the effect. Call it before
 * concluding that a resource does not exist. */
bool aws_require_account(struct aws_work *work, void (*retry)(struct aws_work *work));

#define AWS_ANY_ERROR     "*"  /* for `expected`: all but credential and permission errors */
#define AWS_ANY_REJECTION "**" /* also permission errors, which may concern one resource */

/* Begins an AWS Query API request for `action` of `service`. Add parameters with aws_put and send
 * it with aws_send. Both strings are borrowed until the response is handled. */
void aws_query(struct aws_work *work, const char *service, const char *action);
/* Adds a parameter to the request begun by aws_query. `value` is copied and URL-escaped; `name` is
 * a printf format for the parameter's name. */
void aws_put(struct aws_work *work, struct tt_str value, const char *name, ...) TT_PRINTF(3, 4);
/* Sends the request begun by aws_query and returns; `then` gets the response later. `expected`
 * (borrowed) lists the errors that `then` handles, such as "InvalidGroup.NotFound
 * InvalidGroup.Duplicate", or is AWS_ANY_ERROR. Other errors, and authentication or permission
 * errors, fail the effect without calling `then`. Throttling and status 503 are retried up to four
 * times. If the response to a mutation is lost, the chain restarts instead, at most twice. */
void aws_send(struct aws_work *work, const char *expected, aws_then then);
/* A REST request. `path` includes the query, with sorted names and escaped values. `body` may be
 * "". */
struct aws_rest {
    const char *service; /* "s3" */
    const char *method;  /* "PUT" */
    const char *action;  /* the IAM action: "CreateBucket" */
    struct tt_str path;  /* "/name?encryption=" */
    struct tt_str body;  /* XML */
};
/* Sends a REST request, copying its path and body; `then` gets the response later. Errors that are
 * not in `expected` fail the effect without calling `then`. See aws_send for the format of
 * `expected` and for retries. */
void aws_send_rest(struct aws_work *work, const struct aws_rest *rest, const char *expected,
                   aws_then then);

/* Schedules `next` to run after an exponential backoff, to poll AWS again. If `work` has already
 * waited 16 times, fails the effect instead, with TT_ETIMEOUT and the printf-style message
 * `what`. */
void aws_wait(struct aws_work *work, void (*next)(struct aws_work *work), const char *what, ...)
    TT_PRINTF(3, 4);

/* Schedules `next` to run after `ms` milliseconds, unless the effect is cancelled first. Unlike
 * aws_wait, it may be called any number of times. */
void aws_sleep(struct aws_work *work, uint32_t ms, void (*next)(struct aws_work *work));

/* Completes the effect successfully with a copy of the JSON text `result`, and ends `work`. Calls
 * aws_fail instead if `result` is invalid JSON or too large. */
void aws_done(struct aws_work *work, struct tt_str result);
/* Fails the effect with `code` and the printf-style message `why`, and ends `work`. Reports
 * TT_ETIMEOUT (outcome unknown) instead of `code` if aws_has_changed is true. */
void aws_fail(struct aws_work *work, int code, const char *why, ...) TT_PRINTF(3, 4);

/* ---- The request chains, selected by the effect request's `do` (provider.h) ---- */

void aws_server_apply(struct aws_work *work);
void aws_server_refresh(struct aws_work *work);
void aws_server_stop(struct aws_work *work);
void aws_server_delete(struct aws_work *work);
void aws_session_check(struct aws_work *work);
void aws_session_issue(struct aws_work *work);
void aws_power(struct aws_work *work);
void aws_bucket_apply(struct aws_work *work);
void aws_bucket_refresh(struct aws_work *work);
void aws_bucket_delete(struct aws_work *work);
/* Starts the AWS requests that read, write or remove a Route 53 record set, according to the `do`
 * member of the effect request. */
void aws_records(struct aws_work *work);
/* Starts the AWS requests that watch or change the targets of a load balancer's target group,
 * according to the `do` member of the effect request. */
void aws_targets(struct aws_work *work);
/* Starts the AWS requests that list the unattached volumes and addresses, the instances and, if the
 * input sets `rds`, the databases that have its `tags`, and read the CloudWatch metrics of those
 * that run. */
void aws_waste_find(struct aws_work *work);
/* Starts the AWS requests that stop the EC2 instance with the input's `id`, if it is running and
 * still has the input's `tags`. Does not check its activity again. */
void aws_waste_stop(struct aws_work *work);
/* Starts the AWS requests that delete the resource with the input's `kind` and `id`, after a backup
 * if it holds data. Skips one that is attached, is running or lacks the input's `tags`. */
void aws_waste_delete(struct aws_work *work);

#endif
