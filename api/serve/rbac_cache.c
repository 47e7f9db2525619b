/* One job builds the RBAC index and compiles custom resource definitions. At most one build runs,
 * and it loops until the newest version has no further changes, so a burst of changes costs one or
 * two builds. Both sides check for more work under the lock, so a change is either seen by the
 * running build or starts the next. Failure: if the pool is full, the next tick retries. */
#include "api/serve/rbac_cache.h"

#include "api/admission/definitions.h"
#include "api/serve/worker.h"

bool api_rbac_covers(const struct tt_version *version, uint64_t revision)
{
    return revision >= tt_version_marked(version, TT_MARK_PERMISSIONS);
}

static void replace(struct api_rbac_cache *cache, struct tt_rbac *next)
{
    struct tt_rbac *old = cache->newest;
    cache->newest = next;
    atomic_store_explicit(&cache->revision, tt_rbac_revision(next), memory_order_release);
    tt_rbac_unref(old); /* workers hold their own references */
}

static void wake_all(struct tt_api *api)
{
    for (uint32_t i = 0; i < api->worker_count; i++) {
        tt_poke_fire(&api->workers[i]->published);
    }
}

/* Runs on the pool. */
static void build(struct tt_work *work)
{
    struct api_rbac_cache *cache = TT_CONTAINER_OF(work, struct api_rbac_cache, work);
    struct tt_api *api = TT_CONTAINER_OF(cache, struct tt_api, rbac_cache);
    (void)pthread_mutex_lock(&cache->lock);
    for (bool is_repeated = false;; is_repeated = true) {
        struct tt_version *version = tt_store_version(api->config.store);
        bool is_covered = api_rbac_covers(version, tt_rbac_revision(cache->newest));
        if (cache->closed ||
            (is_covered && tt_definitions_are_loaded(api->config.registry, version))) {
            tt_version_unref(version);
            break;
        }
        (void)pthread_mutex_unlock(&cache->lock);
        struct tt_rbac *next = is_covered ? NULL : tt_rbac_new(version);
        /* RBAC goes first, because more depends on it, but must not starve the definitions. */
        if (next == NULL ||
            (is_repeated && !tt_definitions_are_loaded(api->config.registry, version))) {
            tt_definitions_load(api->config.registry, version);
        }
        tt_version_unref(version);
        (void)pthread_mutex_lock(&cache->lock);
        if (next != NULL) {
            replace(cache, next);
        }
        wake_all(api);
    }
    cache->building = false;
    (void)pthread_cond_broadcast(&cache->idle);
    (void)pthread_mutex_unlock(&cache->lock);
}

void api_rbac_refresh(struct tt_api *api)
{
    struct api_rbac_cache *cache = &api->rbac_cache;
    if (api_rbac_is_current(api)) {
        return;
    }
    (void)pthread_mutex_lock(&cache->lock);
    if (!cache->building && !cache->closed) {
        cache->work = (struct tt_work){.work = build};
        cache->building = tt_pool_submit(api->config.pool, &cache->work) == TT_OK;
    }
    (void)pthread_mutex_unlock(&cache->lock);
}

bool api_rbac_is_current(struct tt_api *api)
{
    struct tt_version *version = tt_store_version(api->config.store);
    bool known = api_rbac_covers(version, atomic_load_explicit(&api->rbac_cache.revision,
                                                               memory_order_acquire)) &&
                 tt_definitions_are_loaded(api->config.registry, version);
    tt_version_unref(version);
    return known;
}

void api_rbac_init(struct tt_api *api)
{
    struct api_rbac_cache *cache = &api->rbac_cache;
    int r = pthread_mutex_init(&cache->lock, NULL);
    TT_ASSERT(r == 0);
    r = pthread_cond_init(&cache->idle, NULL);
    TT_ASSERT(r == 0);
    tt_store_mark(api->config.store, TT_MARK_PERMISSIONS, TT_STR(TT_RBAC_PREFIX));
    tt_store_mark(api->config.store, TT_MARK_DEFINITIONS, TT_STR(TT_DEFINITIONS_PREFIX));
    tt_store_mark(api->config.store, TT_MARK_WEBHOOKS, TT_STR(TT_WEBHOOKS_PREFIX));
    struct tt_version *version = tt_store_version(api->config.store);
    replace(cache, tt_rbac_new(version));
    tt_definitions_load(api->config.registry, version);
    tt_version_unref(version);
}

void api_rbac_close(struct tt_api *api)
{
    struct api_rbac_cache *cache = &api->rbac_cache;
    (void)pthread_mutex_lock(&cache->lock);
    cache->closed = true;
    while (cache->building) {
        (void)pthread_cond_wait(&cache->idle, &cache->lock);
    }
    (void)pthread_mutex_unlock(&cache->lock);
}

void api_rbac_fini(struct tt_api *api)
{
    struct api_rbac_cache *cache = &api->rbac_cache;
    api_rbac_close(api);
    tt_rbac_unref(cache->newest);
    (void)pthread_cond_destroy(&cache->idle);  /* no waiters remain */
    (void)pthread_mutex_destroy(&cache->lock); /* unlocked */
}

/* ---- worker side ---- */

const struct tt_rbac *api_rbac_index(struct tt_api_worker *worker)
{
    struct api_rbac_cache *cache = &worker->api->rbac_cache;
    uint64_t revision = atomic_load_explicit(&cache->revision, memory_order_acquire);
    if (worker->rbac != NULL && tt_rbac_revision(worker->rbac) == revision) {
        return worker->rbac;
    }
    if (worker->previous_rbac != NULL) {
        /* Both indexes may be in use. Requests that wait for the newest must be woken again. */
        tt_poke_fire(&worker->published);
        return worker->rbac;
    }
    worker->previous_rbac = worker->rbac;
    (void)pthread_mutex_lock(&cache->lock);
    worker->rbac = tt_rbac_ref(cache->newest);
    (void)pthread_mutex_unlock(&cache->lock);
    return worker->rbac;
}

void api_rbac_release_previous(struct tt_api_worker *worker)
{
    tt_rbac_unref(TT_TAKE(worker->previous_rbac));
}

size_t api_rbac_rows(const struct api_request *rq, struct tt_compare ret_rows[API_RBAC_ROWS_MAX])
{
    const struct tt_rbac_grant *grant = &rq->grant.rows;
    const struct tt_item *const items[] = {grant->binding, grant->role, grant->part};
    const struct tt_compare *claimed = NULL;
    size_t count = rq->claims ? api_claims_rows(rq->claims, &claimed) : 0;
    TT_ASSERT(count + 3 <= API_RBAC_ROWS_MAX);
    for (size_t i = 0; i < count; i++) {
        ret_rows[i] = claimed[i];
    }
    for (size_t i = 0; i < 3; i++) {
        if (items[i]) {
            ret_rows[count++] = (struct tt_compare){items[i]->key, items[i]->mod_revision};
        }
    }
    return count;
}
