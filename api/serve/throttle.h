/* Rejects the requests of a client that has used its share of the worker's CPU time (ADR 0357), or
 * has exceeded its write rate (ADR 0568).
 *
 * Ownership: the worker owns the accounts (worker->cpu).
 * Thread: the worker's.
 * Errors: TT_EBUSY, which the client receives as 429 with Retry-After. */
#ifndef API_SERVE_THROTTLE_H
#define API_SERVE_THROTTLE_H

#include "api/serve/request.h"
#include "base/cpu_share.h"

/* Sets rq->account for the authenticated caller, and returns TT_EBUSY if that account has exceeded
 * its CPU share. Sites and users who are not administrators are throttled; the ServiceAccounts of a
 * namespace share one account, and a site agent has one for each namespace that it delivers to.
 * Nodes share one for each namespace whose Secrets and ConfigMaps they read. Call it before
 * impersonation, which must not change who is charged. */
int api_throttle_admit(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Returns TT_EBUSY if an admitted request that was postponed before its first step must not begin:
 * its account has exceeded its CPU share meanwhile, or it has waited for too long. */
int api_throttle_dequeue(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Exempts a node's denied or invalid request, and its running *step, so that a node cannot exhaust
 * the account of an unrelated namespace. The request stays charged if the namespace's pods made it
 * slow, because a tenant can cause denials by deleting pods. Does nothing for other callers. */
void api_throttle_rejected(struct api_request *rq, struct tt_cpu_step *step);
/* Runs `handle` for a public route whose cost depends on the objects of the namespace `ns`. An
 * anonymous caller is charged to an account that all such requests for `ns` share. That is not the
 * account of the namespace's ServiceAccounts, because anyone can send these requests. */
int api_throttle_public(struct api_request *rq, struct tt_str ns,
                        int (*handle)(struct api_request *rq, struct tt_err *err),
                        struct tt_err *err) TT_MUST_USE;
/* Runs `handle` for a login with a ServiceAccount token of the namespace `ns`. An anonymous caller
 * is charged to the account of that namespace's ServiceAccounts, so verify the token's signature
 * first. */
int api_throttle_login(struct api_request *rq, struct tt_str ns,
                       int (*handle)(struct api_request *rq, struct tt_err *err),
                       struct tt_err *err) TT_MUST_USE;
/* Moves an exempt request to the account of the user whose ID token it has presented, and returns
 * whether it did. The account applies from the next time that the request resumes. */
bool api_throttle_sign_in(struct api_request *rq, struct tt_str user);
/* Returns TT_EBUSY if a suspended request must not continue, because its account has exceeded its
 * CPU share or its client has too much unsent or retained data. Without this check, a client could
 * have many requests admitted before the first one is charged for its CPU time or its response. A
 * request that has written is subject only to the limit on retained data, and then fails with
 * TT_ETIMEOUT, because clients assume that a 429 had no effect. */
int api_throttle_resume(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Checks, as api_throttle_resume does, a write that has failed a compare and is retried at once.
 * Each round of N competing writes admits all of them again, so their cost is quadratic. */
int api_throttle_retry(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Counts the request as a long poll of its account until it ends, or returns TT_EBUSY at the limit.
 * Call it before a request that may use api_wait has any effect. Further calls return TT_OK. */
int api_throttle_poll(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Charges the puts of `txn`, which must not be shortened to edits yet, to the write rate of the
 * request's account in the namespace of its first operation (ADR 0568). Returns TT_EBUSY instead if
 * that account has exceeded its rate, unless the request only removes objects, has already written,
 * or is permitted in all namespaces. The deletion of a collection can fail at any
 * batch. */
int api_throttle_write(struct api_request *rq, const struct tt_version *version,
                       const struct tt_txn *txn, struct tt_err *err) TT_MUST_USE;
/* Acts like api_throttle_write for a subresource that writes `size` bytes: a Subscription's
 * progress, or a Topic's events, which have their own account and rate. */
int api_throttle_events(struct api_request *rq, const struct tt_version *version, size_t size,
                        struct tt_err *err) TT_MUST_USE;
/* Returns the name of the account to which another server must charge the request if this server
 * relays it, or "" if the request is exempt. The name is borrowed from its subject. */
struct tt_str api_throttle_relayed_name(const struct api_request *rq);
/* Returns the client that the request counts for in a shared limit, borrowed from its subject. The
 * ServiceAccounts of a namespace count as one, because a tenant can create any number of them. */
struct tt_str api_throttle_client(const struct api_request *rq);
/* Moves a request that a site agent relays for a user of its hub, "site:HUB/NAME", to that user's
 * own account and backlog, so that the user cannot exhaust the agent's. Replaces *step with a step
 * of that account, and returns TT_EBUSY if it has exceeded a limit. Does nothing for other
 * requests, or if the caller may not impersonate the user. Call it after api_impersonate. */
int api_throttle_hub_user(struct api_request *rq, struct tt_cpu_step *step,
                          struct tt_err *err) TT_MUST_USE;

#endif
