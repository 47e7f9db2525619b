/* Maintains the server's RBAC index (api/auth/rbac.h) and the requests that wait for it.
 *
 * When a role or binding changes, the store's writer starts building a new index on the pool. A
 * request whose version is newer than the index waits a few milliseconds, so that it is authorized
 * by the rules of the version that it reads or writes. A decision made with older rules is
 * repeated.
 *
 * Ownership: the API holds the newest index, and each worker holds a reference.
 * Thread: documented per function; otherwise the worker's.
 * Errors: none of its own. */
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

struct api_rbac_cache {
    pthread_mutex_t lock;      /* protects newest, building and closed */
    pthread_cond_t idle;       /* signalled when building becomes false */
    struct tt_rbac *newest;    /* retained */
    _Atomic uint64_t revision; /* of newest; readable without the lock */
    bool building;             /* a build is queued or running */
    bool closed;               /* no new builds start */
    struct tt_work work;       /* runs on the pool */
};

/* Builds the first index. Call it before the store's first change and before creating workers. */
void api_rbac_init(struct tt_api *api);
/* Waits for a running build and prevents new ones, so that none wakes a freed worker. Call it
 * before freeing the first worker. It is idempotent. */
void api_rbac_close(struct tt_api *api);
void api_rbac_fini(struct tt_api *api);
/* Starts a build if the newest version has RBAC or definition changes. Callable from any thread. */
void api_rbac_refresh(struct tt_api *api);
/* Returns true if an index built at `revision` includes every RBAC change of the version. */
bool api_rbac_covers(const struct tt_version *version, uint64_t revision);
/* Reports whether the RBAC index and the registry are up to date with the newest version. */
bool api_rbac_is_current(struct tt_api *api);

/* Returns the worker's reference to the newest index, borrowed until the loop's next request. */
const struct tt_rbac *api_rbac_index(struct tt_api_worker *worker);
/* Must be called before a request uses a version. Returns true if the index does not cover that
 * version yet; the request then waits, and `resume` continues with the same version. */
bool api_rbac_wait(struct api_request *rq, struct tt_version *version,
                   int (*resume)(struct api_request *rq, struct tt_version *version,
                                 struct tt_err *err));
/* Returns true if the registry lacks custom resource definitions of `version`; the request then
 * waits. `resume` must take a new registry snapshot. */
bool api_kinds_wait(struct api_request *rq, struct tt_version *version,
                    int (*resume)(struct api_request *rq, struct tt_version *version,
                                  struct tt_err *err));
/* Authorizes the request again if it was authorized with rules older than those of `version`. */
int api_rbac_confirm(struct api_request *rq, struct tt_version *version,
                     struct tt_err *err) TT_MUST_USE;
/* api_rbac_rows returns the rows that granted the last api_authorize call, and their number. A
 * write compares them, so that it fails if the permission is revoked concurrently. The keys are
 * borrowed until the loop's next request. */
enum { API_RBAC_ROWS_MAX = 19 }; /* 3 for the permission, 16 for impersonation */
size_t api_rbac_rows(const struct api_request *rq, struct tt_compare ret_rows[API_RBAC_ROWS_MAX]);
/* Resumes the requests that no longer need to wait. Runs on each tick and for each new index. */
void api_rbac_resume(struct tt_api_worker *worker);

#endif
