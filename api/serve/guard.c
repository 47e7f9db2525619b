/* Ends streams whose permission depended on stored objects that have changed. Users' streams are
 * authorized again with each new RBAC index. An agent may watch the Secrets and ConfigMaps that its
 * pods reference, until the last such pod is deleted.
 *
 * Happy path for agents: the changes since the last tick are scanned for deleted pods. Watches with
 * the same namespace and node are authorized again and ended if denied. (A pod's node and
 * references never change.) Failure: if the history was truncated by a snapshot, every guarded
 * watch is authorized again.
 *
 * A tenant controls the number of streams, including those of agents, and the cost of authorizing
 * each. Streams that exceed a budget are ended, so that their clients reconnect and are charged for
 * the check. */
#include "api/serve/worker.h"

#include "api/auth/pod_node.h"
#include "base/intmath.h"

enum {
    BUDGET_MS = 100,     /* CPU time per account and namespace for one check of all streams */
    PAUSE_FACTOR = 9,    /* the checks take a tenth of the thread */
    PAUSE_MS_MAX = 2000, /* bounds the delay of a revocation */
    BUDGETS_MAX = 1 << 16,
    PLACEMENTS_MAX = 1 << 20,
};

static void mark_all(struct tt_list *requests)
{
    for (struct tt_list *node = requests->next; node != requests; node = node->next) {
        TT_CONTAINER_OF(node, struct api_request, guard)->guard_due = true;
    }
}

/* Returns the key of a namespace on a node, in `buf`. A truncated key only causes more checks. */
static struct tt_str placement_key(struct tt_buf *buf, struct tt_str ns, struct tt_str node)
{
    tt_buf_reset(buf);
    tt_buf_str(buf, ns);
    tt_buf_char(buf, '/');
    tt_buf_str(buf, node);
    return tt_buf_view(buf);
}

/* Marks the streams whose namespace and node are in `deleted`. */
static void mark(struct tt_list *requests, const struct tt_map *deleted, struct tt_buf *buf)
{
    for (struct tt_list *node = requests->next; node != requests; node = node->next) {
        struct api_request *rq = TT_CONTAINER_OF(node, struct api_request, guard);
        rq->guard_due |=
            tt_map_get(deleted, placement_key(buf, rq->path.ns, rq->subject.node)) != NULL;
    }
}

/* Visits the streams once for all deleted pods, because a tenant controls the number of both. */
static void scan_deleted_pods(struct api_guards *guards, struct tt_version *version)
{
    struct tt_history_cursor cursor;
    struct tt_change change;
    if (guards->revision < tt_version_compacted(version) ||
        tt_history_seek(version, guards->revision, &cursor, NULL) != TT_OK) {
        mark_all(&guards->requests);
        return;
    }
    struct tt_map *deleted = tt_map_new(PLACEMENTS_MAX, NULL);
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_KEY_SIZE_MAX);
    int r = TT_OK;
    while (r == TT_OK && tt_history_next(version, &cursor, &change)) {
        struct tt_object_ref ref;
        if (change.item == NULL && change.prev != NULL &&
            tt_str_starts(change.prev->key, TT_STR("o/core/pods/")) &&
            change.prev->value.codec == TT_CODEC_JSON && tt_key_parse(change.prev->key, &ref)) {
            struct tt_str node = tt_pod_node(change.prev, change.prev->value.bytes, NULL);
            r = tt_map_set(deleted, placement_key(&buf, ref.ns, node), guards, NULL);
        }
    }
    if (r != TT_OK) {
        mark_all(&guards->requests);
    } else if (tt_map_count(deleted) > 0) {
        mark(&guards->requests, deleted, &buf);
    }
    tt_map_free(deleted);
}

/* Authorizes a stream again. `spent` holds nanoseconds by account and namespace. The first
 * check of each is free, because it may compile the namespace's roles. */
static bool is_still_allowed(struct api_request *rq, struct tt_version *version,
                             struct tt_map *spent)
{
    const uint64_t id[] = {rq->account, tt_cpu_account(rq->path.ns)};
    const struct tt_str key = tt_str((const char *)id, sizeof id);
    uint64_t *spent_ns = rq->account != TT_CPU_EXEMPT ? tt_map_get(spent, key) : NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (spent_ns == NULL) {
        spent_ns = TT_NEW(uint64_t);
        if (rq->account == TT_CPU_EXEMPT || tt_map_set(spent, key, spent_ns, NULL) != TT_OK) {
            tt_free(spent_ns);
        }
        return api_authorize(rq, version, &err) == TT_OK;
    }
    uint64_t began_ns = tt_clock_thread_ns();
    bool is_allowed =
        *spent_ns < (uint64_t)BUDGET_MS * 1000000 && api_authorize(rq, version, &err) == TT_OK;
    *spent_ns += tt_clock_thread_ns() - began_ns;
    return is_allowed;
}

static void reauthorize(struct tt_list *requests, struct tt_version *version, struct tt_map *spent)
{
    struct tt_list *next;
    for (struct tt_list *node = requests->next; node != requests; node = next) {
        struct api_request *rq = TT_CONTAINER_OF(node, struct api_request, guard);
        next = node->next;
        bool is_due = rq->guard_due;
        rq->guard_due = false;
        if (is_due && !is_still_allowed(rq, version, spent)) {
            api_stream_revoke(rq);
        }
    }
}

void api_guards_tick(struct tt_api_worker *worker, struct tt_version *version)
{
    struct api_guards *guards = &worker->guards;
    uint64_t known = tt_rbac_revision(api_rbac_index(worker));
    if (guards->rbac_revision != known) {
        mark_all(&guards->by_rbac);
        guards->rbac_revision = known;
    }
    uint64_t revision = tt_version_revision(version);
    bool is_current = revision >= guards->revision; /* not while a snapshot is being installed */
    if (is_current) {
        if (!tt_list_empty(&guards->requests)) {
            scan_deleted_pods(guards, version);
        }
        guards->revision = revision;
    }
    if (api_now_ms(worker) < guards->due_ms ||
        (tt_list_empty(&guards->by_rbac) && tt_list_empty(&guards->requests))) {
        return;
    }
    struct tt_map *spent = tt_map_new(BUDGETS_MAX, tt_free);
    uint64_t began_ns = tt_clock_thread_ns();
    reauthorize(&guards->by_rbac, version, spent);
    if (is_current) {
        reauthorize(&guards->requests, version, spent);
    }
    tt_map_free(spent);
    uint64_t used_ms = (tt_clock_thread_ns() - began_ns) / 1000000;
    guards->due_ms = api_now_ms(worker) + tt_u64_min(used_ms * PAUSE_FACTOR, PAUSE_MS_MAX);
}

/* Reports whether the roles and bindings that authorized the request are unchanged in `version`. */
static bool is_grant_current(const struct api_request *rq, const struct tt_version *version)
{
    struct tt_compare rows[API_RBAC_ROWS_MAX];
    size_t count = api_rbac_rows(rq, rows);
    for (size_t i = 0; i < count; i++) {
        const struct tt_item *item = tt_version_get(version, rows[i].key);
        if (item == NULL || item->mod_revision != rows[i].mod_revision) {
            return false;
        }
    }
    return true;
}

bool api_stream_is_allowed(struct api_request *rq)
{
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    uint64_t authorized_at = rq->authorized_at;
    struct tt_err err;
    tt_err_init(&err);
    if (api_identity_confirm(rq, version, &err) != TT_OK) {
        return false;
    }
    if (!rq->uses_rbac || authorized_at > tt_version_marked(version, TT_MARK_PERMISSIONS)) {
        return true;
    }
    /* The index may be older than the version. */
    bool is_allowed = api_authorize(rq, version, &err) == TT_OK && is_grant_current(rq, version);
    if (!is_allowed) {
        rq->authorized_at = authorized_at; /* the next call must not skip the check */
    }
    return is_allowed;
}

void api_bearers_tick(struct tt_api_worker *worker, struct tt_version *version)
{
    struct api_bearers *bearers = &worker->bearers;
    uint64_t now_ms = api_now_ms(worker);
    uint64_t revision = tt_version_revision(version);
    if (now_ms - bearers->swept_ms < API_BEARER_RECHECK_MS || revision < bearers->swept_revision) {
        return; /* a lower revision means a snapshot is being installed */
    }
    bearers->swept_ms = now_ms;
    bearers->swept_revision = revision;
    struct tt_list *next;
    for (struct tt_list *node = bearers->requests.next; node != &bearers->requests; node = next) {
        struct api_request *rq = TT_CONTAINER_OF(node, struct api_request, bearer_link);
        struct tt_err err;
        next = node->next;
        tt_err_init(&err);
        if (tt_sm_state(&rq->sm) == API_STREAMING &&
            api_identity_confirm(rq, version, &err) != TT_OK) {
            api_stream_revoke(rq);
        }
    }
}
