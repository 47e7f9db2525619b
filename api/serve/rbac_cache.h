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
#include "api/serve/feature.h"
#include "base/work.h"
#include "store/txn.h"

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

/* Builds the server's first RBAC index, loads the CustomResourceDefinitions, and makes the store
 * track changes to RBAC objects, definitions and webhooks. Call it before the store's first change
 * and before creating workers. */
void api_rbac_init(struct tt_api *api);
/* Waits for a running build of the RBAC index and prevents new ones, so that none wakes a freed
 * worker. Call it before freeing the first worker. It is idempotent. */
void api_rbac_close(struct tt_api *api);
void api_rbac_fini(struct tt_api *api);
/* Starts rebuilding the RBAC index and the registry of kinds in the background if roles, bindings
 * or CustomResourceDefinitions have changed in the newest store version. Does nothing during a
 * build or after api_rbac_close. Callable from any thread. */
void api_rbac_refresh(struct tt_api *api);
/* Reports whether an RBAC index built at `revision` includes every change to roles and bindings in
 * `version`. */
bool api_rbac_covers(const struct tt_version *version, uint64_t revision);
/* Reports whether the RBAC index and the registry of kinds are both up to date with the newest
 * local store version. */
bool api_rbac_is_current(struct tt_api *api);

/* Returns the worker's RBAC index (compiled roles and bindings), borrowed until the end of the loop
 * iteration. The worker switches to the newest index at most once per iteration. */
const struct tt_rbac *api_rbac_index(struct tt_api_worker *worker);
/* Releases the index that the worker replaced in this loop iteration, if any. Call it only when no
 * handler is running. */
void api_rbac_release_previous(struct tt_api_worker *worker);
/* Suspends the request and returns true if rq->uses_rbac is set and the RBAC index lacks a change
 * of the store snapshot `version`; `resume` later continues with the same version, unless the
 * request loses its permission, is throttled or times out after API_WRITE_WAIT_MS. Returns false if
 * the request can proceed. Must be called before a request uses a version. */
bool api_rbac_wait(struct api_request *rq, struct tt_version *version, api_resume_fn *resume);
/* Suspends the request and returns true if the registry of kinds lacks a CustomResourceDefinition
 * change of `version`; `resume` later continues with the same version and must take a new registry
 * snapshot. The request fails instead after API_WRITE_WAIT_MS. Returns false if the request can
 * proceed. */
bool api_kinds_wait(struct api_request *rq, struct tt_version *version, api_resume_fn *resume);
/* Authorizes the request again (api_authorize) if it was authorized with an RBAC index older than
 * the roles and bindings of `version`. Otherwise returns TT_OK, also if it has not been authorized
 * yet or does not use RBAC. Call api_rbac_wait first. */
int api_rbac_confirm(struct api_request *rq, struct tt_version *version,
                     struct tt_err *err) TT_MUST_USE;
enum { API_RBAC_ROWS_MAX = 19 }; /* 3 for the permission, 16 for impersonation */
/* Writes the store keys and revisions of the roles and bindings that granted the last api_authorize
 * call to `ret_rows`, including those for impersonation, and returns their number. A write is
 * conditional on them, so that it fails if the permission is revoked concurrently. The keys are
 * borrowed until the loop's next request. */
size_t api_rbac_rows(const struct api_request *rq, struct tt_compare ret_rows[API_RBAC_ROWS_MAX]);
/* Resumes the requests that wait for the RBAC index or the registry of kinds, if that has caught
 * up, and fails the others with TT_ETIMEOUT once their deadline has passed. Runs on each tick and
 * for each new index. */
void api_rbac_resume(struct tt_api_worker *worker);

#endif
