/* The kinds that users define are compiled by the same job: what is said here of rules is true of
 * them, too.
 * Building: at most one build is out; it takes versions until the newest has no newer rules, so
 * that a burst of changes costs a build or two. The question whether there is more to do is asked
 * under the lock on both sides: a change is either seen by the running build or begins the next.
 * Waiting: a request keeps the version it waits with, so that it is judged by the rules of what it
 * sees, not of something later. Failure: the pool is full: the next tick asks again. */
#include "api/serve/rbac_cache.h"

#include "api/admission/definitions.h"
#include "api/serve/worker.h"

/* What the rules of a version need. */
static bool is_known(const struct tt_version *version, uint64_t revision)
{
    return revision >= tt_version_marked(version, TT_MARK_RIGHTS);
}

static void replace(struct api_rules *rules, struct tt_rbac *next)
{
    struct tt_rbac *old = rules->newest;
    rules->newest = next;
    atomic_store_explicit(&rules->revision, tt_rbac_revision(next), memory_order_release);
    tt_rbac_unref(old); /* workers have their own */
}

static void wake_all(struct tt_api *api)
{
    for (uint32_t i = 0; i < api->worker_count; i++) {
        tt_poke_fire(&api->workers[i]->published);
    }
}

/* On the pool. */
static void build(struct tt_work *work)
{
    struct api_rules *rules = TT_CONTAINER_OF(work, struct api_rules, work);
    struct tt_api *api = TT_CONTAINER_OF(rules, struct tt_api, rules);
    (void)pthread_mutex_lock(&rules->lock);
    for (;;) {
        struct tt_version *version = tt_store_version(api->config.store);
        bool is_ruled = is_known(version, tt_rbac_revision(rules->newest));
        if (rules->closed ||
            (is_ruled && tt_definitions_are_known(api->config.registry, version))) {
            tt_version_unref(version);
            break;
        }
        (void)pthread_mutex_unlock(&rules->lock);
        struct tt_rbac *next = is_ruled ? NULL : tt_rbac_new(version);
        if (next == NULL) { /* rights first: more depends on them */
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
    bool known =
        is_known(version, atomic_load_explicit(&api->rules.revision, memory_order_acquire)) &&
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
    (void)pthread_cond_destroy(&rules->idle);  /* nobody waits */
    (void)pthread_mutex_destroy(&rules->lock); /* unlocked */
}

/* ---- a worker's side ---- */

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

/* Is what the request waits for there? */
static bool is_ready(const struct api_request *rq, const struct tt_version *version)
{
    return rq->wants_kinds ? tt_definitions_are_known(rq->worker->api->config.registry, version)
                           : is_known(version, tt_rbac_revision(api_rules_of(rq->worker)));
}

static void wait(struct api_request *rq, struct tt_version *version,
                 int (*resume)(struct api_request *rq, struct tt_version *version,
                               struct tt_err *err))
{
    TT_ASSERT(rq->unruled == NULL);
    rq->unruled = tt_version_ref(version);
    rq->resume = resume;
    rq->deadline_ms = api_now_ms(rq->worker) + API_WRITE_WAIT_MS;
    tt_list_push_back(&rq->worker->unruled, &rq->link);
    tt_sm_move(&rq->sm, API_WAITING);
    api_rules_follow(rq->worker->api);
}

bool api_rules_wait(struct api_request *rq, struct tt_version *version,
                    int (*resume)(struct api_request *rq, struct tt_version *version,
                                  struct tt_err *err))
{
    rq->wants_kinds = false;
    if (!rq->by_rules || is_ready(rq, version)) {
        return false;
    }
    wait(rq, version, resume);
    return true;
}

bool api_kinds_wait(struct api_request *rq, struct tt_version *version,
                    int (*resume)(struct api_request *rq, struct tt_version *version,
                                  struct tt_err *err))
{
    rq->wants_kinds = true;
    if (is_ready(rq, version)) {
        return false;
    }
    wait(rq, version, resume);
    return true;
}

int api_rules_confirm(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    if (rq->judged_by == 0 || rq->judged_by > tt_version_marked(version, TT_MARK_RIGHTS) ||
        !rq->by_rules) {
        return TT_OK;
    }
    return api_authorise(rq, version, err);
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

void api_rules_resume(struct tt_api_worker *worker)
{
    uint64_t now_ms = api_now_ms(worker);
    struct tt_list ready;
    struct tt_list *next;
    tt_list_init(&ready);
    for (struct tt_list *node = worker->unruled.next; node != &worker->unruled; node = next) {
        next = node->next;
        const struct api_request *rq = TT_CONTAINER_OF(node, struct api_request, link);
        if (is_ready(rq, rq->unruled) || now_ms >= rq->deadline_ms) {
            tt_list_remove(node);
            tt_list_push_back(&ready, node);
        }
    }
    while (!tt_list_empty(&ready)) {
        struct api_request *rq = TT_CONTAINER_OF(ready.next, struct api_request, link);
        struct tt_version *version = TT_TAKE(rq->unruled);
        api_resume(rq, version, is_ready(rq, version) ? TT_OK : TT_ETIMEOUT);
        tt_version_unref(version);
    }
}
