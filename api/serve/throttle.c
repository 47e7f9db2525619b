/* Maps callers to CPU accounts, and turns an account's wait into an error. */
#include "api/serve/throttle.h"

#include <inttypes.h>

#include "api/admission/capacity.h"
#include "api/auth/site_agent.h"
#include "api/serve/audit/event.h"
#include "api/serve/selection.h"
#include "api/serve/worker.h"
#include "base/share.h"
#include "lib/http/retained.h"
#include "lib/http/tenant.h"
#include "model/object/strategy.h"
#include "store/write_rate.h"

/* A request that was admitted may overdraw the bucket, or its own first step could stop it. */
enum { OVERDRAFT_MS = 2000 };
/* Limits how long after its authentication a request begins, and leaves a write time to commit. */
enum { QUEUED_MS_MAX = API_WRITE_WAIT_MS / 2 };
enum { HEARTBEAT_ACCOUNT_BIT = 4 }; /* keeps the account odd; watches use 2 */
enum { ACCOUNT_POLLS_MAX = 1000 };  /* each one adds uncharged work to every commit */

struct tt_str api_throttle_client(const struct api_request *rq)
{
    return tt_http_tenant_of(rq->subject.actor);
}

/* Returns the caller's account. Anonymous callers are exempt, because one of them could otherwise
 * make a load balancer's health checks fail; see run_as for the exceptions. */
static uint64_t account_of(const struct tt_subject *subject)
{
    if (subject->kind != TT_SUBJECT_SITE && !tt_auth_uses_rbac(subject)) {
        return TT_CPU_EXEMPT;
    }
    return tt_cpu_account(tt_http_tenant_of(subject->user));
}

static int check(struct api_request *rq, uint64_t overdraft_ms, struct tt_err *err)
{
    struct tt_api_worker *worker = rq->worker;
    if (rq->account == TT_CPU_EXEMPT) {
        return TT_OK;
    }
    uint64_t wait_ms =
        tt_cpu_share_wait_ms(worker->cpu, rq->account, overdraft_ms, api_now_ms(worker));
    if (wait_ms == 0) {
        return TT_OK;
    }
    worker->metrics.throttled++;
    rq->retry_after_s = (uint32_t)((wait_ms + 999) / 1000);
    return TT_FAIL(err, TT_EBUSY,
                   "Too many requests: this user, or the ServiceAccounts of this namespace, "
                   "exceeded their share of the server's CPU time; try again in %" PRIu32 " s",
                   rq->retry_after_s);
}

/* Reports whether a site is writing its heartbeat. That has an account of its own, because tenants
 * determine the cost of the site's other requests, and missed heartbeats cause failovers. */
static bool is_heartbeat(const struct api_request *rq)
{
    return rq->subject.kind == TT_SUBJECT_SITE &&
           tt_str_starts(rq->http->path, TT_STR("/apis/site.tutti.dev/v1/sites/")) &&
           tt_str_ends(rq->http->path, TT_STR("/status"));
}

/* Reports whether the path names a stored Delivery, so that a site cannot invent accounts. */
static bool is_existing_delivery(const struct api_request *rq, const struct api_path *path)
{
    const struct tt_object_ref ref = {path->group, path->resource, path->ns, path->name};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (!tt_str_eq_c(path->group, "site.tutti.dev") || !tt_str_eq_c(path->resource, "deliveries") ||
        path->name.len == 0 || tt_key_object(&key, &ref, NULL) != TT_OK) {
        return false;
    }
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    return tt_version_get(version, tt_buf_view(&key)) != NULL;
}

/* Returns the namespace of the tenant for which a site agent sends the request, or "". The agent
 * acts for all tenants of its hub, and one of them must not exhaust the share of the others. */
static struct tt_str delivered_namespace(struct api_request *rq)
{
    struct tt_str user = rq->subject.user, ns = TT_STR("");
    struct api_path path;
    bool is_at_hub = rq->subject.kind == TT_SUBJECT_SITE;
    bool is_at_site = tt_auth_is_site_agent(user);
    if ((!is_at_hub && !is_at_site) || rq->http->impersonation != NULL ||
        api_path_parse(&rq->worker->api->routing, rq->arena, rq->http->method, rq->http->path,
                       &path, NULL) != TT_OK) {
        return ns;
    }
    if (!is_at_hub) {
        return path.ns;
    }
    if (is_existing_delivery(rq, &path)) {
        (void)tt_str_cut(&path.name, '.', &ns); /* NAMESPACE.TYPE.NAME */
    }
    return ns;
}

/* Returns the account for a node's request. Reads of Secrets and ConfigMaps share one for each
 * namespace, because its pods determine their number and the cost of authorizing each. */
static uint64_t node_account_of(struct api_request *rq)
{
    struct api_path path;
    if (rq->http->method != TT_HTTP_GET || rq->dialect || rq->http->impersonation != NULL ||
        api_path_parse(&rq->worker->api->routing, rq->arena, rq->http->method, rq->http->path,
                       &path, NULL) != TT_OK ||
        tt_strategy_of(path.group, path.resource)->agents != TT_AGENT_REFERENCED) {
        return TT_CPU_EXEMPT;
    }
    return (tt_cpu_account(TT_STR("system:nodes")) ^ tt_cpu_account(path.ns)) | 1;
}

int api_throttle_admit(struct api_request *rq, struct tt_err *err)
{
    if (rq->subject.kind == TT_SUBJECT_AGENT) {
        rq->account = node_account_of(rq);
        return check(rq, 0, err);
    }
    rq->account = account_of(&rq->subject);
    if (is_heartbeat(rq)) {
        rq->account ^= HEARTBEAT_ACCOUNT_BIT;
    }
    struct tt_str ns = rq->account != TT_CPU_EXEMPT ? delivered_namespace(rq) : TT_STR("");
    if (ns.len > 0) {
        rq->account = (rq->account ^ tt_cpu_account(ns)) | 1; /* never TT_CPU_EXEMPT */
    }
    return check(rq, 0, err);
}

/* Reports whether the search for a pod that references the requested object is slow. */
static bool is_search_slow(const struct api_request *rq)
{
    const struct api_path *path = &rq->path;
    struct tt_str name = path->name.len > 0 ? path->name : api_selectors_exact(rq, "metadata.name");
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    uint64_t began_ns = tt_clock_thread_ns();
    (void)tt_auth_node_references(version, rq->subject.node, path->resource, path->ns, name);
    return tt_clock_thread_ns() - began_ns >= (uint64_t)TT_CPU_SLOW_MS * 1000000;
}

void api_throttle_rejected(struct api_request *rq, struct tt_cpu_step *step)
{
    if (rq->subject.kind == TT_SUBJECT_AGENT && rq->account != TT_CPU_EXEMPT &&
        !is_search_slow(rq)) {
        rq->account = TT_CPU_EXEMPT;
        step->account = TT_CPU_EXEMPT;
    }
}

/* Runs `handle`, and charges an anonymous caller to the account `name`, which is NULL if the arena
 * is full. */
static int run_as(struct api_request *rq, const char *name,
                  int (*handle)(struct api_request *rq, struct tt_err *err), struct tt_err *err)
{
    if (rq->subject.kind != TT_SUBJECT_ANONYMOUS) {
        return handle(rq, err);
    }
    if (name == NULL) {
        return api_no_memory(err);
    }
    rq->account = tt_cpu_account(tt_str_c(name));
    int r = check(rq, 0, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_cpu_share *cpu = rq->worker->cpu; /* the step may free rq */
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, rq->account);
    r = handle(rq, err);
    tt_cpu_share_end(cpu, step);
    return r;
}

int api_throttle_public(struct api_request *rq, struct tt_str ns,
                        int (*handle)(struct api_request *rq, struct tt_err *err),
                        struct tt_err *err)
{
    const char *name = tt_arena_printf(rq->arena, "system:anonymous:%.*s", TT_STR_ARG(ns));
    return run_as(rq, name, handle, err);
}

int api_throttle_login(struct api_request *rq, struct tt_str ns,
                       int (*handle)(struct api_request *rq, struct tt_err *err),
                       struct tt_err *err)
{
    const char *name =
        tt_arena_printf(rq->arena, TT_SERVICE_ACCOUNT_PREFIX "%.*s:", TT_STR_ARG(ns));
    return run_as(rq, name, handle, err);
}

bool api_throttle_sign_in(struct api_request *rq, struct tt_str user)
{
    if (rq->account != TT_CPU_EXEMPT) {
        return false;
    }
    rq->account = tt_cpu_account(user);
    return true;
}

int api_throttle_resume(struct api_request *rq, struct tt_err *err)
{
    if (rq->has_written) {
        return rq->account == TT_CPU_EXEMPT || rq->ex == NULL || tt_http_may_allocate(rq->ex)
                   ? TT_OK
                   : TT_FAIL(err, TT_ETIMEOUT,
                             "the request was stopped after its first "
                             "write: " TT_HTTP_RETAINED_MESSAGE);
    }
    if (rq->ex != NULL && tt_http_is_backlogged(rq->ex)) {
        return TT_FAIL(err, TT_EBUSY, TT_HTTP_BACKLOGGED);
    }
    if (rq->ex && !tt_http_may_allocate(rq->ex)) {
        return TT_FAIL(err, TT_EBUSY, "Too many requests: " TT_HTTP_RETAINED_MESSAGE);
    }
    return check(rq, OVERDRAFT_MS, err);
}

int api_throttle_dequeue(struct api_request *rq, struct tt_err *err)
{
    if (api_now_ms(rq->worker) - rq->start_ns / 1000000 < QUEUED_MS_MAX) {
        return api_throttle_resume(rq, err);
    }
    rq->worker->metrics.throttled++;
    return TT_FAIL(err, TT_EBUSY,
                   "Too many requests: this request waited %d s behind others of this user, or of "
                   "the ServiceAccounts of this namespace; send fewer at a time",
                   QUEUED_MS_MAX / 1000);
}

int api_throttle_retry(struct api_request *rq, struct tt_err *err)
{
    return rq->account == TT_CPU_EXEMPT ? TT_OK : api_throttle_resume(rq, err);
}

/* Reports whether `txn` puts no object of the kind of `first`. A deletion can also update a
 * quota. */
static bool only_deletes(const struct tt_txn *txn, const struct tt_object_ref *first)
{
    struct tt_object_ref ref;
    bool is_deletion = true;
    for (size_t i = 0; is_deletion && i < txn->op_count; i++) {
        is_deletion = txn->ops[i].kind == TT_OP_DELETE || !tt_key_parse(txn->ops[i].key, &ref) ||
                      !tt_str_eq(ref.resource, first->resource);
    }
    return is_deletion;
}

/* Reports whether the caller may make this request in all namespaces. Such a client is usually an
 * operator, whose workers would wait for a tenant's large objects while other namespaces queue. */
static bool serves_all_namespaces(struct api_request *rq, const struct tt_object_ref *ref)
{
    const struct tt_rbac_request request = {.verb = tt_str_c(tt_verb_name(rq->verb)),
                                            .group = ref->group,
                                            .resource = ref->resource,
                                            .subresource = rq->path.subresource,
                                            .every_name = true};
    const struct tt_auth_basis basis = {.rbac = api_rbac_index(rq->worker)};
    struct tt_rbac_grant rows;
    return tt_auth_uses_rbac(&rq->subject) && tt_auth_allows(&rq->subject, &request, &basis, &rows);
}

/* Charges a write of `ref`'s kind in `ns`, or rejects it if its account has exceeded the rate. */
static int charge_write(struct api_request *rq, const struct tt_version *version,
                        const struct tt_object_ref *ref, struct tt_str ns,
                        struct tt_write_charge charge, struct tt_err *err)
{
    /* Each namespace has its own account, or a tenant could exhaust that of a shared client. */
    charge.account += rq->account + tt_cpu_account(ns);
    charge.now_ms = api_now_ms(rq->worker);
    uint64_t wait_ms = charge.bytes_per_second > 0
                           ? tt_write_rate_wait_ms(version, charge.account, charge.now_ms)
                           : 0;
    /* A repeated deletion of a collection continues where this one stops. */
    bool may_fail = !rq->has_written || rq->verb == TT_VERB_DELETECOLLECTION;
    if (wait_ms > 0 && may_fail && !serves_all_namespaces(rq, ref)) {
        rq->worker->metrics.throttled++;
        rq->retry_after_s = (uint32_t)((wait_ms + 999) / 1000);
        return TT_FAIL(err, TT_EBUSY,
                       "Too many requests: this client exceeded its write rate of %" PRIu64
                       " MiB/s in namespace %.*s; try again in %" PRIu32
                       " s, or ask an administrator to raise the annotation %s",
                       charge.bytes_per_second >> 20, TT_STR_ARG(ns), rq->retry_after_s,
                       TT_STORE_LIMIT_ANNOTATION);
    }
    tt_write_rate_charge(version, charge);
    return TT_OK;
}

int api_throttle_write(struct api_request *rq, const struct tt_version *version,
                       const struct tt_txn *txn, struct tt_err *err)
{
    struct tt_object_ref ref;
    if (rq->account == TT_CPU_EXEMPT || !tt_key_parse(txn->ops[0].key, &ref) ||
        only_deletes(txn, &ref)) {
        return TT_OK;
    }
    struct tt_str ns = tt_usage_namespace_of(txn->ops[0].key, &txn->ops[0].value);
    struct tt_write_charge charge = {.bytes_per_second = tt_capacity_write_rate(version, ns)};
    for (size_t i = 0; i < txn->op_count; i++) {
        charge.bytes += txn->ops[i].kind == TT_OP_PUT ? txn->ops[i].value.bytes.len : 0;
    }
    return charge_write(rq, version, &ref, ns, charge, err);
}

int api_throttle_events(struct api_request *rq, const struct tt_version *version, size_t size,
                        struct tt_err *err)
{
    const struct tt_object_ref ref = {rq->kind->group, rq->kind->plural, rq->path.ns,
                                      rq->path.name};
    struct tt_write_charge charge = {.bytes = size,
                                     .bytes_per_second = tt_capacity_write_rate(version, ref.ns)};
    if (tt_str_eq_c(ref.resource, "topics")) {
        charge.account = 2; /* stays even, and so distinct from the controllers' accounts */
        charge.bytes_per_second = tt_capacity_event_rate(version, ref.ns);
    }
    return rq->account == TT_CPU_EXEMPT ? TT_OK
                                        : charge_write(rq, version, &ref, ref.ns, charge, err);
}

/* Returns the account name of an impersonated user site:HUB/USER, or "" for any other request. */
static struct tt_str hub_user_account(const struct api_request *rq)
{
    struct tt_str user = rq->subject.user, at_hub = user, hub;
    if (rq->claims == NULL || !tt_str_starts(user, TT_STR("site:")) ||
        !tt_str_cut(&at_hub, '/', &hub) || at_hub.len == 0) {
        return TT_STR("");
    }
    return tt_str_head(user, hub.len + 1 + tt_http_tenant_of(at_hub).len);
}

struct tt_str api_throttle_relayed_name(const struct api_request *rq)
{
    bool is_granted;
    const struct tt_subject *caller =
        rq->claims != NULL ? api_claims_caller(rq->claims, &is_granted) : &rq->subject;
    struct tt_str name = hub_user_account(rq);
    if (rq->account == TT_CPU_EXEMPT) {
        return TT_STR("");
    }
    return name.len > 0 ? name : tt_http_tenant_of(caller->user);
}

int api_throttle_hub_user(struct api_request *rq, struct tt_cpu_step *step, struct tt_err *err)
{
    struct tt_str name = hub_user_account(rq);
    if (name.len == 0) {
        return TT_OK;
    }
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    const struct tt_auth_basis basis = {version, api_rbac_index(rq->worker)};
    if (api_claims_authorize(rq->claims, &basis, NULL) != TT_OK) {
        return TT_OK; /* the request's authorization reports it */
    }
    if (rq->ex != NULL) { /* a slow hub user must not stop the deliveries */
        tt_http_relay_for(rq->ex, tt_cpu_account(name));
        if (tt_http_is_backlogged(rq->ex)) {
            return TT_FAIL(err, TT_EBUSY, TT_HTTP_BACKLOGGED);
        }
    }
    if (rq->account == TT_CPU_EXEMPT) {
        return TT_OK;
    }
    tt_cpu_share_end(rq->worker->cpu, *step);
    rq->account = tt_cpu_account(name);
    *step = tt_cpu_share_begin(rq->worker->cpu, rq->account);
    return check(rq, 0, err);
}

int api_throttle_poll(struct api_request *rq, struct tt_err *err)
{
    if (rq->account == TT_CPU_EXEMPT || rq->poll_share != NULL) {
        return TT_OK;
    }
    rq->poll_share =
        tt_share_take(rq->worker->polls, tt_str((const char *)&rq->account, sizeof rq->account));
    if (rq->poll_share != NULL && tt_share_count(rq->poll_share) <= ACCOUNT_POLLS_MAX) {
        return TT_OK;
    }
    tt_share_release(TT_TAKE(rq->poll_share));
    return TT_FAIL(err, TT_EBUSY,
                   "too many long polls: this account already has %d waiting requests; try "
                   "again later",
                   ACCOUNT_POLLS_MAX);
}
