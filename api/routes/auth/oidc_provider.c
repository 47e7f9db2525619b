/* A fetch reads the discovery document and then the key set. All requests that need it wait for the
 * same fetch, so anonymous callers cannot multiply the load on a provider.
 *
 * Failure: the previous documents stay in use for an hour, and the fetch is retried. The Ready
 * condition is written only when its reason changes, so an outage causes no periodic writes. */
#include "api/routes/auth/oidc_provider.h"

#include <stdio.h>

#include "api/routes/features.h"
#include "api/serve/dialect.h"
#include "api/serve/worker.h"
#include "base/egress.h"
#include "lib/curl/client.h"
#include "lib/tls/pki.h"
#include "model/object/condition.h"

enum {
    REFRESH_MS = 300000,
    USABLE_MS = 3600000,
    RETRY_MS = 5000,
    FETCH_INTERVAL_MS = 1000, /* between fetches that requests cause */
    CALL_TIMEOUT_MS = 10000,
    POSTS_MAX = 32,        /* for each provider */
    ADDRESS_POSTS_MAX = 8, /* for each provider and client address */
    CALLS_MAX = 1024,
    DOCUMENTS_SIZE_MAX = 8 << 20,
};

struct provider {
    struct tt_list link;
    struct providers *owner;
    char *url, *ca_pem;
    struct tt_arena *arena; /* holds `documents`; NULL until a fetch succeeds */
    struct oidc_documents documents;
    struct tt_arena *next_arena; /* holds `next_discovery` during a fetch */
    yyjson_mut_val *next_discovery;
    struct oidc_call *fetch; /* NULL unless a fetch is running */
    uint32_t post_count;
    uint64_t fetched_ms, tried_ms, used_ms; /* monotonic; the first two are 0 initially */
    const char *reason;                     /* of the last fetch's failure, or NULL */
    char message[320];
};

struct oidc_call {
    struct tt_list link, waiters;
    struct provider *provider;
    struct tt_web_call *web;
    struct tt_buf form; /* empty for a fetch */
    char *address;      /* of the client that caused a post; owned */
};

struct providers {
    struct tt_api_worker *worker;
    struct tt_web_client *web; /* created on first use */
    struct tt_list list, calls;
    struct tt_propose_op status_op;
    bool is_writing, is_closing;
    struct tt_timer closer;
};

yyjson_mut_val *oidc_parse(struct tt_arena *arena, struct tt_str text)
{
    yyjson_mut_doc *doc = NULL;
    int r = tt_json_parse(arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL);
    return r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
}

/* ---- calls ---- */

static struct oidc_call *call_new(struct provider *provider)
{
    struct oidc_call *call = TT_NEW(struct oidc_call);
    call->provider = provider;
    tt_buf_init(&call->form, TT_PKI_PEM_SIZE_MAX);
    tt_list_init(&call->waiters);
    tt_list_push_back(&provider->owner->calls, &call->link);
    return call;
}

/* Resumes the waiting requests after a new read index, and frees the call. */
static void call_end(struct oidc_call *call)
{
    struct tt_list *node;
    while ((node = tt_list_pop_front(&call->waiters)) != NULL) {
        struct oidc_wait *wait = TT_CONTAINER_OF(node, struct oidc_wait, link);
        wait->call = NULL;
        tt_list_remove(&wait->rq->link);
        tt_sm_move(&wait->rq->sm, API_RUNNING);
        api_barrier(wait->rq, wait->resume);
    }
    tt_list_remove(&call->link);
    tt_pki_buf_wipe(&call->form);
    tt_free(call->address);
    tt_free(call);
}

static int call_send(struct oidc_call *call, struct tt_str url, struct tt_str basic,
                     void (*done)(void *ctx, const struct tt_web_result *end), struct tt_err *err)
{
    struct providers *owner = call->provider->owner;
    if (owner->is_closing) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the server is stopping");
    }
    if (!tt_egress_allows(url, owner->worker->api->config.egress)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "the servers' --egress option does not allow %s%.*s",
                       tt_egress_is_plain(url) ? "http://" : "", TT_STR_ARG(tt_egress_host(url)));
    }
    if (owner->web == NULL) {
        const struct tt_web_limits limits = {.calls_max = CALLS_MAX};
        owner->web = tt_web_client_new(owner->worker->loop, &limits);
    }
    const struct tt_web_header headers[] = {
        {TT_STR("Accept"), TT_STR("application/json, application/jwk-set+json")},
        {TT_STR("Content-Type"), TT_STR("application/x-www-form-urlencoded")},
        {TT_STR("Authorization"), basic}};
    bool is_post = call->form.len > 0;
    const struct tt_web_request request = {.method = tt_str_c(is_post ? "POST" : "GET"),
                                           .url = url,
                                           .headers = headers,
                                           .header_count = 1u + is_post + (basic.len > 0),
                                           .body = tt_buf_view(&call->form),
                                           .ca_pem = tt_str_c(call->provider->ca_pem),
                                           .timeout_ms = CALL_TIMEOUT_MS,
                                           .redirects_max = is_post ? 0 : 3,
                                           .allows_plain = true, /* if --egress lists it */
                                           .done = done,
                                           .ctx = call};
    return tt_web_start(owner->web, &request, &call->web, err);
}

static int timed_out(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    (void)rq, (void)version;
    return TT_FAIL(err, TT_ETIMEOUT, "the identity provider did not respond in time");
}

static int await_call(struct oidc_wait *wait, struct oidc_call *call)
{
    wait->call = call;
    tt_list_push_back(&call->waiters, &wait->link);
    api_wait(wait->rq, UINT64_MAX - 1, (uint64_t)3 * CALL_TIMEOUT_MS, timed_out);
    return TT_EPENDING;
}

void oidc_wait_cancel(struct oidc_wait *wait)
{
    if (TT_TAKE(wait->call) != NULL) {
        tt_list_remove(&wait->link);
    }
}

/* ---- fetching ---- */

/* Ends the fetch. `reason` is NULL if it succeeded. */
static void fetch_end(struct provider *provider, const char *reason, const char *step,
                      const char *cause)
{
    provider->reason = reason;
    provider->tried_ms = api_now_ms(provider->owner->worker);
    (void)snprintf(provider->message, sizeof provider->message, "cannot fetch the %s of %s: %s",
                   step, provider->url, cause);
    tt_arena_free(TT_TAKE(provider->next_arena));
    call_end(TT_TAKE(provider->fetch));
}

static void fetch_get(struct provider *provider, struct tt_str url, const char *step,
                      void (*done)(void *ctx, const struct tt_web_result *end))
{
    struct tt_err err;
    tt_err_init(&err);
    int r = call_send(provider->fetch, url, TT_STR(""), done, &err);
    if (r != TT_OK) {
        fetch_end(provider, r == TT_EFORBIDDEN ? "EgressDenied" : "Unreachable", step,
                  tt_err_cause(&err));
    }
}

/* Returns the document in a response, or ends the fetch and returns NULL. */
static yyjson_mut_val *fetch_result(struct provider *provider, const struct tt_web_result *end,
                                    const char *step)
{
    if (end->code != TT_OK) {
        fetch_end(provider, "Unreachable", step, end->message);
        return NULL;
    }
    yyjson_mut_val *root = end->status == 200 ? oidc_parse(provider->next_arena, end->body) : NULL;
    if (root == NULL) {
        TT_AUTO_FREE char *cause = tt_xasprintf("HTTP status %u without it", end->status);
        fetch_end(provider, "InvalidResponse", step, cause);
    }
    return root;
}

static void keys_fetched(void *ctx, const struct tt_web_result *end)
{
    struct provider *provider = ((struct oidc_call *)ctx)->provider;
    yyjson_mut_val *root = fetch_result(provider, end, "key set");
    yyjson_mut_val *keys = yyjson_mut_obj_get(root, "keys");
    if (yyjson_mut_is_arr(keys)) {
        tt_arena_free(provider->arena);
        provider->arena = TT_TAKE(provider->next_arena);
        provider->documents = (struct oidc_documents){provider->next_discovery, keys};
        provider->fetched_ms = api_now_ms(provider->owner->worker);
        fetch_end(provider, NULL, "", "");
    } else if (root != NULL) {
        fetch_end(provider, "InvalidResponse", "key set", "the response has no keys");
    }
}

static void discovered(void *ctx, const struct tt_web_result *end)
{
    struct provider *provider = ((struct oidc_call *)ctx)->provider;
    yyjson_mut_val *root = fetch_result(provider, end, "discovery document");
    struct tt_str issuer = tt_json_mut_get_text(root, "issuer");
    if (tt_str_eq_c(issuer, provider->url)) {
        provider->next_discovery = root;
        fetch_get(provider, tt_json_mut_get_text(root, "jwks_uri"), "key set", keys_fetched);
    } else if (root != NULL) {
        TT_AUTO_FREE char *cause = tt_xasprintf("spec.url must equal its issuer, \"%.*s\"",
                                                TT_STR_ARG(tt_utf8_head(issuer, 128)));
        fetch_end(provider, "IssuerMismatch", "discovery document", cause);
    }
}

/* Starts a fetch unless one is running or the last one ended less than `interval_ms` ago. */
static void fetch_start(struct provider *provider, uint64_t interval_ms)
{
    if (provider->fetch != NULL ||
        (provider->tried_ms != 0 && provider->used_ms < provider->tried_ms + interval_ms)) {
        return;
    }
    struct tt_str base = tt_str_c(provider->url);
    base.len -= tt_str_ends(base, TT_STR("/"));
    TT_AUTO_FREE char *url =
        tt_xasprintf("%.*s/.well-known/openid-configuration", TT_STR_ARG(base));
    provider->fetch = call_new(provider);
    provider->next_arena = tt_arena_new(16 << 10, DOCUMENTS_SIZE_MAX);
    fetch_get(provider, tt_str_c(url), "discovery document", discovered);
}

static struct provider *provider_of(struct providers *owner, yyjson_mut_val *issuer)
{
    struct tt_str url = tt_json_mut_get_text(issuer, "spec.url");
    struct tt_str ca_pem = tt_json_mut_get_text(issuer, "spec.certificateAuthority");
    struct provider *provider = NULL;
    for (struct tt_list *node = owner->list.next; node != &owner->list; node = node->next) {
        struct provider *item = TT_CONTAINER_OF(node, struct provider, link);
        provider =
            tt_str_eq_c(url, item->url) && tt_str_eq_c(ca_pem, item->ca_pem) ? item : provider;
    }
    if (provider == NULL) {
        provider = TT_NEW(struct provider);
        provider->owner = owner;
        provider->url = tt_str_xdup(url);
        provider->ca_pem = tt_str_xdup(ca_pem);
        tt_list_push_back(&owner->list, &provider->link);
    }
    provider->used_ms = api_now_ms(owner->worker);
    return provider;
}

int oidc_documents(struct oidc_wait *wait, yyjson_mut_val *issuer, bool wants_newer,
                   struct oidc_documents *ret, struct tt_err *err)
{
    struct provider *provider = provider_of(api_state(wait->rq->worker, &api_oidc_feature), issuer);
    uint64_t age_ms = provider->arena ? provider->used_ms - provider->fetched_ms : UINT64_MAX;
    if ((wants_newer || age_ms >= REFRESH_MS) && !wait->has_fetched) {
        fetch_start(provider, FETCH_INTERVAL_MS);
        /* During an outage, requests that the cached keys can serve do not wait for a timeout. */
        bool can_proceed = !wants_newer && age_ms < USABLE_MS && provider->reason != NULL;
        if (provider->fetch != NULL && !can_proceed) {
            wait->has_fetched = true;
            return await_call(wait, provider->fetch);
        }
    }
    if (age_ms >= USABLE_MS) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "%s", provider->message);
    }
    *ret = provider->documents;
    return TT_OK;
}

static void posted(void *ctx, const struct tt_web_result *end)
{
    struct oidc_call *call = ctx;
    if (!tt_list_empty(&call->waiters)) {
        struct oidc_wait *wait = TT_CONTAINER_OF(call->waiters.next, struct oidc_wait, link);
        struct tt_str text = end->code == TT_OK ? end->body : tt_str_c(end->message);
        char *copy = text.len > 0 ? tt_arena_strndup(wait->rq->arena, text.ptr, text.len) : NULL;
        wait->has_response = true;
        wait->status = end->code == TT_OK ? end->status : 0;
        wait->body = copy != NULL ? tt_str(copy, text.len) : TT_STR("");
    }
    call->provider->post_count--;
    call_end(call);
}

static unsigned posts_from(const struct provider *provider, struct tt_str address)
{
    const struct tt_list *calls = &provider->owner->calls;
    unsigned count = 0;
    for (struct tt_list *node = calls->next; node != calls; node = node->next) {
        const struct oidc_call *call = TT_CONTAINER_OF(node, struct oidc_call, link);
        count += call->provider == provider && call->address && tt_str_eq_c(address, call->address);
    }
    return count;
}

int oidc_post(struct oidc_wait *wait, yyjson_mut_val *issuer, struct tt_str url, struct tt_str form,
              struct tt_str basic, struct tt_err *err)
{
    struct provider *provider = provider_of(api_state(wait->rq->worker, &api_oidc_feature), issuer);
    const char *remote = tt_http_remote(wait->rq->ex), *colon = strrchr(remote, ':');
    struct tt_str address = tt_str(remote, colon != NULL ? (size_t)(colon - remote) : 0);
    if (provider->post_count == POSTS_MAX || posts_from(provider, address) == ADDRESS_POSTS_MAX) {
        return TT_FAIL(err, TT_EBUSY, "Too many requests: other sign-ins are waiting for %s",
                       provider->url);
    }
    struct oidc_call *call = call_new(provider);
    call->address = tt_str_xdup(address);
    tt_buf_str(&call->form, form);
    int r = call_send(call, url, basic, posted, err);
    if (r != TT_OK) {
        call_end(call);
        return r;
    }
    provider->post_count++;
    return await_call(wait, call);
}

/* ---- the Ready condition ---- */

static void status_written(struct tt_propose_op *op)
{
    struct providers *owner = op->ctx;
    owner->is_writing = false; /* after a failure, the next tick finds the same difference */
    owner->worker->ops_in_flight--;
}

static void write_status(struct providers *owner, const struct tt_item *item,
                         const struct tt_object *object)
{
    struct tt_proposer *proposer = owner->worker->api->config.proposer;
    struct tt_txn_op put = {.kind = TT_OP_PUT, .key = item->key, .value = item->value};
    const struct tt_compare unchanged = {item->key, item->mod_revision};
    const struct tt_txn txn = {.compares = &unchanged,
                               .compare_count = 1,
                               .ops = &put,
                               .op_count = 1,
                               .actor = TT_STR("controller/oidc-issuer"),
                               .verb = TT_STR("update")};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    if (tt_object_encode(object, &text, &put.value.splice, NULL) != TT_OK) {
        return;
    }
    put.value.bytes = tt_buf_view(&text);
    owner->status_op = (struct tt_propose_op){
        .reply = tt_loop_mailbox(owner->worker->loop), .done = status_written, .ctx = owner};
    if (tt_txn_encode(&txn, &owner->status_op.command, NULL) == TT_OK &&
        proposer->propose(proposer, &owner->status_op) == TT_OK) {
        owner->is_writing = true;
        owner->worker->ops_in_flight++;
    }
}

static void check_issuer(struct providers *owner, const struct tt_kind *kind,
                         const struct tt_item *item)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(8 << 10, API_SCRATCH_SIZE_MAX);
    struct tt_object object;
    if (tt_object_stored(kind, arena, item->value.bytes, 0, &object, NULL) != TT_OK) {
        return;
    }
    struct provider *provider = provider_of(owner, object.root);
    fetch_start(provider, provider->reason != NULL ? RETRY_MS : REFRESH_MS);
    bool is_ready = provider->reason == NULL;
    const struct tt_condition ready = {"Ready", is_ready ? "True" : "False",
                                       is_ready ? "KeysFetched" : provider->reason,
                                       tt_str_c(is_ready ? "" : provider->message)};
    int64_t generation = tt_json_mut_get_i64(object.root, "metadata.generation", 0);
    bool is_current =
        tt_json_mut_get_i64(object.root, "status.observedGeneration", 0) == generation &&
        tt_str_eq_c(tt_json_mut_get_text(tt_object_condition(&object, "Ready"), "reason"),
                    ready.reason);
    uint64_t wall_ms = tt_clock_wall_ms(owner->worker->api->config.clock);
    if (!is_current && provider->tried_ms != 0 && !owner->is_writing &&
        tt_object_set_condition(&object, &ready, wall_ms, false) &&
        tt_json_put_i64(object.doc, tt_json_mut_get(object.root, "status"),
                        TT_STR("observedGeneration"), generation)) {
        write_status(owner, item, &object);
    }
}

static void check_issuers(struct providers *owner, struct tt_version *version)
{
    const struct tt_str from = TT_STR(OIDC_ISSUERS_FROM), to = TT_STR(OIDC_ISSUERS_TO);
    struct tt_cluster *cluster = owner->worker->api->config.cluster;
    struct tt_cluster_status status;
    TT_AUTO(tt_scan) scan = NULL;
    if (tt_version_count_range(version, from, to) == 0) {
        return;
    }
    cluster->status(cluster, &status);
    if (status.state != TT_STATE_LEADER ||
        tt_scan_new(version, from, to, 0, &scan, NULL) != TT_OK) {
        return;
    }
    struct api_kinds *kinds = api_kinds_get(owner->worker);
    const struct tt_kind *kind = tt_kinds_resource(kinds->kinds, TT_STR("auth.tutti.dev"),
                                                   TT_STR("v1"), TT_STR("oidcissuers"));
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        check_issuer(owner, kind, item);
    }
    api_kinds_put(kinds);
}

/* ---- feature ---- */

/* Frees the idle providers that were last used at or before `before_ms`. */
static void forget(struct providers *owner, uint64_t before_ms)
{
    for (struct tt_list *node = owner->list.next, *next; node != &owner->list; node = next) {
        struct provider *provider = TT_CONTAINER_OF(node, struct provider, link);
        next = node->next;
        if (provider->used_ms <= before_ms && !provider->fetch && provider->post_count == 0) {
            tt_list_remove(node);
            tt_arena_free(provider->arena);
            tt_free(provider->url);
            tt_free(provider->ca_pem);
            tt_free(provider);
        }
    }
}

static int open_providers(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    struct providers *owner = TT_NEW(struct providers);
    (void)err;
    owner->worker = worker;
    tt_list_init(&owner->list);
    tt_list_init(&owner->calls);
    *ret_state = owner;
    return TT_OK;
}

static void tick(void *state, struct tt_version *version)
{
    struct providers *owner = state;
    uint64_t now_ms = api_now_ms(owner->worker);
    forget(owner, now_ms > USABLE_MS ? now_ms - USABLE_MS : 0);
    if (owner->worker->index == 0 && !owner->worker->stopping) {
        check_issuers(owner, version);
    }
}

static void closed(struct tt_timer *timer)
{
    api_worker_release(TT_CONTAINER_OF(timer, struct providers, closer)->worker);
}

static void close_when_idle(struct tt_timer *timer)
{
    struct providers *owner = TT_CONTAINER_OF(timer, struct providers, closer);
    if (tt_list_empty(&owner->calls)) {
        tt_web_client_close(TT_TAKE(owner->web));
        tt_timer_close(timer, closed);
    }
}

static void close_providers(void *state)
{
    struct providers *owner = state;
    owner->is_closing = true;
    if (owner->web == NULL) {
        return;
    }
    for (struct tt_list *node = owner->calls.next; node != &owner->calls; node = node->next) {
        tt_web_cancel(TT_CONTAINER_OF(node, struct oidc_call, link)->web);
    }
    api_worker_hold(owner->worker);
    tt_timer_init(&owner->closer, owner->worker->loop, close_when_idle);
    tt_timer_start(&owner->closer, 0, 1);
}

static void free_providers(void *state)
{
    if (state != NULL) {
        forget(state, UINT64_MAX);
        tt_free(state);
    }
}

const struct api_feature api_oidc_feature = {.name = "OIDC providers",
                                             .open = open_providers,
                                             .tick = tick,
                                             .close = close_providers,
                                             .free = free_providers};
