/* Requests to Amazon's services, one after the other, as one effect: what the files aws_*.c are
 * written with.
 *
 *   aws_server_apply → ask "DescribeInstances" → then: ask "RunInstances" → then: wait → … → done
 *
 * A function asks, or waits, and names who goes on. Each way ends in aws_done or aws_fail. What was
 * begun is found by a tag, so a chain that was cut short at any point is begun again from its
 * start.
 *
 * Ownership: the work is its own until it has ended; answers live until `then` returns, what is to
 * stay is copied into call->arena. Thread: the dispatcher's loop. Errors: refused credentials,
 * refused requests, silence and haste are told here; `then` sees only what it may expect. */
#ifndef RECONCILER_PROVIDER_AWS_AWS_H
#define RECONCILER_PROVIDER_AWS_AWS_H

#include "lib/xml/xml.h"
#include "reconciler/engine/effects/effector.h"

/* Of all that we make: the uid of the object that it is for. */
#define AWS_TAG "infra.tutti.dev/uid"

struct aws_work;
struct aws_answer {
    uint32_t status;             /* of HTTP */
    const struct xml_node *root; /* NULL: it says nothing */
    struct tt_str error;         /* "InvalidGroup.NotFound"; empty: it was done */
    struct tt_str message;       /* what AWS says of it, for people */
};
typedef void (*aws_then)(struct aws_work *work, const struct aws_answer *answer);

struct tt_effect_call *aws_call(const struct aws_work *work);
yyjson_val *aws_input(const struct aws_work *work); /* what the plan says of the object */
void **aws_state(struct aws_work *work);            /* for what a chain remembers, in call->arena */
/* Something may have been changed already: by this try, or by one of an earlier leader. */
bool aws_has_changed(const struct aws_work *work);

/* A request: begun, filled in, sent. `expected`: errors that `then` deals with, as
 * "InvalidGroup.NotFound InvalidGroup.Duplicate", or AWS_ANY_ERROR; every other one, and what is
 * wrong with the account, ends the work. */
#define AWS_ANY_ERROR "*"
void aws_query(struct aws_work *work, const char *service, const char *action);
void aws_put(struct aws_work *work, struct tt_str value, const char *name, ...) TT_PRINTF(3, 4);
void aws_send(struct aws_work *work, const char *expected, aws_then then);
/* path: with its query, whose values are escaped and whose names are in order. body: "" for none.
 */
struct aws_rest {
    const char *service; /* "s3" */
    const char *method;  /* "PUT" */
    const char *action;  /* what rights call it: "CreateBucket" */
    struct tt_str path;  /* "/name?encryption=" */
    struct tt_str body;  /* XML */
};
void aws_send_rest(struct aws_work *work, const struct aws_rest *rest, const char *expected,
                   aws_then then);

/* Goes on in a moment; every time a longer one. When it has waited often enough the work ends with
 * `what` it waits for: people read it, and the next effect looks again. */
void aws_wait(struct aws_work *work, void (*next)(struct aws_work *work), const char *what, ...)
    TT_PRINTF(3, 4);

/* Goes on after this time, as often as it likes. */
void aws_rest_for(struct aws_work *work, uint32_t ms, void (*next)(struct aws_work *work));

void aws_done(struct aws_work *work, struct tt_str result); /* result: JSON */
void aws_fail(struct aws_work *work, int code, const char *why, ...) TT_PRINTF(3, 4);

/* Chains, by what the request's `do` says; see provider.h. */
void aws_server_apply(struct aws_work *work);
void aws_server_look(struct aws_work *work);
void aws_server_delete(struct aws_work *work);
void aws_bucket_apply(struct aws_work *work);
void aws_bucket_look(struct aws_work *work);
void aws_bucket_delete(struct aws_work *work);
void aws_records(struct aws_work *work); /* looks, writes or removes */
void aws_targets(struct aws_work *work); /* watches or writes */

#endif
