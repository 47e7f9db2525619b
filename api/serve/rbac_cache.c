/* One job builds the RBAC index and compiles custom resource definitions. At most one build runs,
 * and it loops until the newest version has no further changes, so a burst of changes costs one or
 * two builds. Both sides check for more work under the lock, so a change is either seen by the
 * running build or starts the next. Failure: if the pool is full, the next tick retries. */
#include "api/serve/rbac_cache.h"

#include "api/admission/definitions.h"
#include "api/serve/worker.h"

bool api_rules_cover(const struct tt_version *version, uint64_t revision)
{
    return revision >= tt_version_marked(version, TT_MARK_RIGHTS);
}

static void replace(struct api_rules *rules, struct tt_rbac *next)
{
    struct tt_rbac *old = rules->newest;
    rules->newest = next;
    atomic_store_explicit(&rules->revision, tt_rbac_revision(next), memory_order_release);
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
    struct api_rules *rules = TT_CONTAINER_OF(work, struct api_rules, work);
    struct tt_api *api = TT_CONTAINER_OF(rules, struct tt_api, rules);
    (void)pthread_mutex_lock(&rules->lock);
    for (;;) {
        struct tt_version *version = tt_store_version(api->config.store);
        bool is_ruled = api_rules_cover(version, tt_rbac_revision(rules->newest));
        if (rules->closed ||
            (is_ruled && tt_definitions_are_known(api->config.registry, version))) {
            tt_version_unref(version);
            break;
        }
        (void)pthread_mutex_unlock(&rules->lock);
        struct tt_rbac *next = is_ruled ? NULL : tt_rbac_new(version);
        if (next == NULL) { /* RBAC goes first, because more depends on it */
            tt_definitions_take(api->config.registry, version);
        }
        tt_version_unref(version);
        (void)pthread_mutex_lock(&rules->lock);
        if (next != NULL) {
            replace(rules, next);
        }
        wake_all(api);
    }
    rules->building = false;
    (void)pthread_cond_broadcast(&rules->idle);
    (void)pthread_mutex_unlock(&rules->lock);
}

void api_rules_follow(struct tt_api *api)
{
    struct api_rules *rules = &api->rules;
    if (api_rules_are_known(api)) {
        return;
    }
    (void)pthread_mutex_lock(&rules->lock);
    if (!rules->building && !rules->closed) {
        rules->work = (struct tt_work){.work = build};
        rules->building = tt_pool_submit(api->config.pool, &rules->work) == TT_OK;
    }
    (void)pthread_mutex_unlock(&rules->lock);
}

bool api_rules_are_known(struct tt_api *api)
{
    struct tt_version *version = tt_store_version(api->config.store);
    bool known = api_rules_cover(
                     version, atomic_load_explicit(&api->rules.revision, memory_order_acquire)) &&
                 tt_definitions_are_known(api->config.registry, version);
    tt_version_unref(version);
    return known;
}

void api_rules_init(struct tt_api *api)
{
    struct api_rules *rules = &api->rules;
    int r = pthread_mutex_init(&rules->lock, NULL);
    TT_ASSERT(r == 0);
    r = pthread_cond_init(&rules->idle, NULL);
    TT_ASSERT(r == 0);
    tt_store_mark(api->config.store, TT_MARK_RIGHTS, TT_STR(TT_RBAC_PREFIX));
    tt_store_mark(api->config.store, TT_MARK_DEFINITIONS, TT_STR(TT_DEFINITIONS_PREFIX));
    tt_store_mark(api->config.store, TT_MARK_WEBHOOKS, TT_STR(TT_WEBHOOKS_PREFIX));
    struct tt_version *version = tt_store_version(api->config.store);
    replace(rules, tt_rbac_new(version));
    tt_definitions_take(api->config.registry, version);
    tt_version_unref(version);
}

void api_rules_close(struct tt_api *api)
{
    struct api_rules *rules = &api->rules;
    (void)pthread_mutex_lock(&rules->lock);
    rules->closed = true;
    while (rules->building) {
        (void)pthread_cond_wait(&rules->idle, &rules->lock);
    }
    (void)pthread_mutex_unlock(&rules->lock);
}

void api_rules_fini(struct tt_api *api)
{
    struct api_rules *rules = &api->rules;
    api_rules_close(api);
    tt_rbac_unref(rules->newest);
    (void)pthread_cond_destroy(&rules->idle);  /* no waiters remain */
    (void)pthread_mutex_destroy(&rules->lock); /* unlocked */
}

/* ---- worker side ---- */

const struct tt_rbac *api_rules_of(struct tt_api_worker *worker)
{
    struct api_rules *rules = &worker->api->rules;
    uint64_t revision = atomic_load_explicit(&rules->revision, memory_order_acquire);
    if (!worker->rbac || tt_rbac_revision(worker->rbac) != revision) {
        (void)pthread_mutex_lock(&rules->lock);
        struct tt_rbac *newest = tt_rbac_ref(rules->newest);
        (void)pthread_mutex_unlock(&rules->lock);
        tt_rbac_unref(worker->rbac);
        worker->rbac = newest;
    }
    return worker->rbac;
}

size_t api_rules_rows(const struct api_request *rq, struct tt_compare ret_rows[API_RULES_ROWS_MAX])
{
    const struct tt_rbac_grant *grant = &rq->grant.rows;
    const struct tt_item *const items[] = {grant->binding, grant->role, grant->part};
    const struct tt_compare *claimed = NULL;
    size_t count = rq->claims ? api_claims_rows(rq->claims, &claimed) : 0;
    TT_ASSERT(count + 3 <= API_RULES_ROWS_MAX);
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
