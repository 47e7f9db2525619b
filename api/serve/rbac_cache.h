/* The index of roles and bindings (api/auth/rbac.h) that a server decides by, and requests that
 * wait for it.
 *
 * When a role or binding has changed, the store's writer has a new index built on the pool. A
 * version whose rules are newer than the index is not judged by it: the request waits, some
 * milliseconds, and is judged by the rules of the very version it reads or writes against. What was
 * decided by older rules is decided again.
 * Ownership: the API holds the newest index, each worker a reference. Thread: as named. Errors:
 * none of its own. */
#ifndef API_SERVE_RBAC_CACHE_H
#define API_SERVE_RBAC_CACHE_H

#include <pthread.h>
#include <stdatomic.h>

#include "api/auth/rbac.h"
#include "base/work.h"
#include "store/txn.h"

struct api_request;
struct tt_api;
struct tt_api_worker;

struct api_rules {
    pthread_mutex_t lock;      /* newest, building, closed */
    pthread_cond_t idle;       /* building became false */
    struct tt_rbac *newest;    /* a reference */
    _Atomic uint64_t revision; /* of newest: told without the lock */
    bool building;             /* work is out */
    bool closed;               /* none is begun any more */
    struct tt_work work;       /* on the pool */
};

/* Before the store's first change and the workers. */
void api_rules_init(struct tt_api *api);
/* Before the first worker is freed: no build reaches them any more. Again: nothing. */
void api_rules_close(struct tt_api *api);
void api_rules_fini(struct tt_api *api);
/* Any thread: has a new index built when the newest version has newer rules. */
void api_rules_follow(struct tt_api *api);
/* Returns true if an index built at `revision` includes every RBAC change of the version. */
bool api_rules_cover(const struct tt_version *version, uint64_t revision);
/* Are the rules of the newest version known here? */
bool api_rules_are_known(struct tt_api *api);

/* The worker's reference to the newest index; borrowed until the loop's next request. */
const struct tt_rbac *api_rules_of(struct tt_api_worker *worker);
/* Must be asked before a request goes on with a version: true when the rules of that version are
 * not known yet. The request then waits, and rq->resume goes on with the same version. */
bool api_rules_wait(struct api_request *rq, struct tt_version *version,
                    int (*resume)(struct api_request *rq, struct tt_version *version,
                                  struct tt_err *err));
/* The same for the kinds that users define: true when the registry lacks some of that version. What
 * resumes takes the newest snapshot (api_kinds_renew). */
bool api_kinds_wait(struct api_request *rq, struct tt_version *version,
                    int (*resume)(struct api_request *rq, struct tt_version *version,
                                  struct tt_err *err));
/* Judges again what was judged by rules older than the version's. */
int api_rules_confirm(struct api_request *rq, struct tt_version *version,
                      struct tt_err *err) TT_MUST_USE;
/* The rows that allowed what api_authorise has just judged: what is written compares them, so that
 * a right that was revoked meanwhile writes nothing. Returns their number; keys are borrowed until
 * the loop's next request. */
enum { API_RULES_ROWS_MAX = 19 }; /* 3 of the right itself, 16 of impersonation */
size_t api_rules_rows(const struct api_request *rq, struct tt_compare ret_rows[API_RULES_ROWS_MAX]);
/* The worker's tick and every new index: requests that need not wait any more. */
void api_rules_resume(struct tt_api_worker *worker);

#endif
