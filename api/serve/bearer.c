/* Happy path: hash the header's token, find it in the cache, confirm that its objects are
 * unchanged, and use its subject. On a cache miss, verify the signature, claims and objects, and
 * cache the token.
 *
 * "Unchanged" compares one number, the newest revision among the rows that the token depends on, so
 * nothing is parsed. The objects are still checked every API_BEARER_RECHECK_MS, because an object
 * that is being deleted is valid only until its grace period ends.
 *
 * Failure: the local version may be stale, so a token whose key or objects are missing is rejected
 * only on an up-to-date version. */
#include "api/serve/bearer.h"

#include <openssl/evp.h>

#include "api/auth/login_token.h"
#include "api/serve/worker.h"
#include "base/intmath.h"

enum {
    DIGEST_SIZE = 32,
    ARENA_CHUNK = 4 << 10,
    ARENA_MAX = 64 << 10,
    CHECK_ARENA_CHUNK = 16 << 10,
    CHECK_ARENA_MAX = 32 << 20,
    EXTRA_MAX = 5,
};

struct api_bearer {
    uint32_t refs;            /* held by the cache and by requests */
    struct tt_list lru;       /* in bearers.lru; self-linked after eviction */
    char digest[DIGEST_SIZE]; /* SHA-256 of the token; the cache key */
    struct tt_arena *arena;   /* owned; holds the strings below */
    struct tt_account_token token;
    struct tt_subject subject; /* borrows from token */
    uint64_t stamp;            /* newest revision of its dependencies at the last check */
    uint64_t checked_ms;       /* monotonic time of the last check */
};

static void bearer_unref(struct api_bearer *bearer)
{
    if (bearer && --bearer->refs == 0) {
        tt_arena_free(bearer->arena);
        tt_free(bearer);
    }
}

void api_bearers_init(struct api_bearers *bearers)
{
    bearers->cache = tt_map_new(API_BEARERS_MAX, NULL);
    bearers->objects = tt_token_cache_new();
    tt_list_init(&bearers->lru);
    tt_list_init(&bearers->requests);
}

static void evict(struct api_bearers *bearers, struct api_bearer *bearer)
{
    tt_list_remove(&bearer->lru);
    (void)tt_map_remove(bearers->cache, tt_str(bearer->digest, DIGEST_SIZE));
    bearer_unref(bearer);
}

void api_bearers_fini(struct api_bearers *bearers)
{
    while (bearers->cache && !tt_list_empty(&bearers->lru)) {
        evict(bearers, TT_CONTAINER_OF(bearers->lru.next, struct api_bearer, lru));
    }
    tt_map_free(bearers->cache);
    tt_map_free(bearers->objects);
    tt_token_keys_free(bearers->keys);
}

/* ---- identity ---- */

bool api_token_has_api_audience(const struct tt_account_token *token)
{
    return tt_account_token_has_audience(token, token->issuer);
}

static void add_extra(struct tt_subject_extra *extra, uint32_t *count, const char *key,
                      const struct tt_str *value)
{
    if (value->len > 0) {
        extra[(*count)++] = (struct tt_subject_extra){tt_str_c(key), value, 1};
    }
}

bool api_token_subject(struct tt_arena *arena, const struct tt_account_token *token,
                       struct tt_subject *ret_subject)
{
    char *user = tt_arena_printf(arena, "system:serviceaccount:%.*s:%.*s", TT_STR_ARG(token->ns),
                                 TT_STR_ARG(token->account.name));
    char *group = tt_arena_printf(arena, "system:serviceaccounts:%.*s", TT_STR_ARG(token->ns));
    char *id = tt_arena_printf(arena, "JTI=%.*s", TT_STR_ARG(token->id));
    struct tt_str *texts = tt_arena_alloc(arena, 4 * sizeof *texts);
    struct tt_subject_extra *extra = tt_arena_alloc(arena, EXTRA_MAX * sizeof *extra);
    uint32_t count = 0;
    if (!user || !group || !id || !texts || !extra) {
        return false;
    }
    texts[0] = TT_STR("system:serviceaccounts");
    texts[1] = tt_str_c(group);
    texts[2] = TT_STR("system:authenticated");
    texts[3] = token->id.len > 0 ? tt_str_c(id) : TT_STR("");
    add_extra(extra, &count, "authentication.kubernetes.io/credential-id", &texts[3]);
    add_extra(extra, &count, "authentication.kubernetes.io/node-name", &token->node.name);
    add_extra(extra, &count, "authentication.kubernetes.io/node-uid", &token->node.uid);
    add_extra(extra, &count, "authentication.kubernetes.io/pod-name", &token->pod.name);
    add_extra(extra, &count, "authentication.kubernetes.io/pod-uid", &token->pod.uid);
    *ret_subject = (struct tt_subject){.kind = TT_SUBJECT_USER,
                                       .user = tt_str_c(user),
                                       .uid = token->account.uid,
                                       .groups = texts,
                                       .group_count = 3,
                                       .extra = extra,
                                       .extra_count = count,
                                       .actor = tt_str_c(user),
                                       .expires_ms = token->expires_s * 1000};
    return true;
}

/* ---- validation ---- */

int api_token_verify(struct tt_api_worker *worker, struct tt_version *version,
                     struct tt_arena *arena, struct tt_str text, struct tt_account_token *ret_token,
                     struct tt_err *err)
{
    const struct tt_token_keys *keys = NULL;
    uint64_t wall_ms = tt_clock_wall_ms(worker->api->config.clock);
    int r = api_token_keys(worker, version, &keys, err);
    if (r == TT_OK && !keys) {
        return TT_FAIL(err, TT_ENOTFOUND, "this cluster has not signed any tokens yet");
    }
    if (r == TT_OK) {
        r = tt_account_token_read(arena, keys, text, wall_ms, ret_token, err);
    }
    return r ? r : tt_login_token_check(version, ret_token, &worker->key, err);
}

int api_token_check_objects(struct tt_api_worker *worker, struct tt_version *version,
                            const struct tt_account_token *token, struct tt_err *err)
{
    const struct tt_api_config *config = &worker->api->config;
    TT_AUTO(tt_arena) objects = tt_arena_new(CHECK_ARENA_CHUNK, CHECK_ARENA_MAX);
    const struct tt_token_source source = {version, config->sealer, objects,
                                           tt_clock_wall_ms(config->clock)};
    return tt_token_check_cached(&source, worker->bearers.objects, token, err);
}

int api_token_read(struct tt_api_worker *worker, struct tt_version *version, struct tt_arena *arena,
                   struct tt_str text, struct tt_account_token *ret_token, struct tt_err *err)
{
    int r = api_token_verify(worker, version, arena, text, ret_token, err);
    return r ? r : api_token_check_objects(worker, version, ret_token, err);
}

/* Revalidates a cached token's expiry, key and objects. */
static int confirm(struct tt_api_worker *worker, struct tt_version *version,
                   struct api_bearer *bearer, struct tt_err *err)
{
    const struct tt_api_config *config = &worker->api->config;
    const struct tt_token_keys *keys = NULL;
    uint64_t wall_ms = tt_clock_wall_ms(config->clock);
    uint64_t now_ms = api_now_ms(worker);
    int r = api_token_keys(worker, version, &keys, err);
    if (r) {
        return r;
    }
    if (wall_ms >= bearer->subject.expires_ms) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the bearer token has expired");
    }
    r = tt_login_token_check(version, &bearer->token, &worker->key, err);
    if (r != TT_OK) {
        return r;
    }
    uint64_t objects_stamp = tt_token_stamp(version, &bearer->token); /* 0: one was deleted */
    uint64_t stamp = tt_u64_max(objects_stamp, worker->bearers.keys_revision);
    if (objects_stamp != 0 && stamp == bearer->stamp &&
        now_ms - bearer->checked_ms < API_BEARER_RECHECK_MS) {
        return TT_OK;
    }
    const struct tt_token_key *key = keys ? tt_token_keys_find(keys, bearer->token.key_id) : NULL;
    if (!key || !tt_token_key_is_live(key, wall_ms)) {
        return TT_FAIL(err, TT_ENOTFOUND, "the bearer token's key is no longer trusted");
    }
    TT_AUTO(tt_arena) objects = tt_arena_new(CHECK_ARENA_CHUNK, CHECK_ARENA_MAX);
    const struct tt_token_source source = {version, config->sealer, objects, wall_ms};
    r = tt_token_check_cached(&source, worker->bearers.objects, &bearer->token, err);
    if (r == TT_OK) {
        bearer->stamp = stamp;
        bearer->checked_ms = now_ms;
    }
    return r;
}

/* ---- requests ---- */

/* Some clients support only basic authentication. It is accepted only on their routes, because a
 * browser sends saved passwords with cross-site requests. */
static bool allows_basic_auth(const struct api_request *rq)
{
    return api_routing_allows_basic_auth(&rq->worker->api->routing, rq->http->path);
}

/* Returns the password from base64(USER:PASSWORD). The user is ignored, because the token
 * identifies it. */
static struct tt_str password(struct tt_arena *arena, struct tt_str encoded)
{
    struct tt_str user;
    char *text = tt_arena_alloc(arena, encoded.len + 1);
    ptrdiff_t size = text ? tt_base64_decode(encoded, text, encoded.len) : -1;
    struct tt_str pair = tt_str(text, size < 0 ? 0 : (size_t)size);
    return pair.len > 0 && tt_str_cut(&pair, ':', &user) ? pair : TT_STR("");
}

/* Extracts the token from a Bearer header, or from a Basic header where allowed. Returns false for
 * any other scheme. */
static bool token_text(const struct api_request *rq, struct tt_str *ret_text)
{
    struct tt_str scheme = TT_STR_NONE;
    struct tt_str rest = tt_str_trim(rq->http->authorization);
    if (!tt_str_cut(&rest, ' ', &scheme)) {
        return false;
    }
    rest = tt_str_trim(rest);
    if (tt_str_eq_nocase(scheme, TT_STR("basic")) && allows_basic_auth(rq)) {
        tt_arena_hold_secret(rq->arena);
        rest = password(rq->arena, rest);
    } else if (!tt_str_eq_nocase(scheme, TT_STR("bearer"))) {
        return false;
    }
    *ret_text = rest;
    return rest.len > 0;
}

static int verify_and_cache(struct api_request *rq, struct tt_version *version, struct tt_str text,
                            const char digest[DIGEST_SIZE], struct tt_err *err)
{
    struct api_bearers *bearers = &rq->worker->bearers;
    struct api_bearer *bearer = TT_NEW(struct api_bearer);
    bearer->refs = 1;
    tt_list_init(&bearer->lru);
    memcpy(bearer->digest, digest, DIGEST_SIZE);
    bearer->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    int r = api_token_read(rq->worker, version, bearer->arena, text, &bearer->token, err);
    if (r == TT_OK && !api_token_has_api_audience(&bearer->token)) {
        r = TT_FAIL(err, TT_EUNAUTHORIZED, "the bearer token has the wrong audience: expected %.*s",
                    TT_STR_ARG(bearer->token.issuer));
    }
    if (r == TT_OK && !api_token_subject(bearer->arena, &bearer->token, &bearer->subject)) {
        r = api_no_memory(err);
    }
    if (r) {
        bearer_unref(bearer);
        return r;
    }
    if (tt_map_count(bearers->cache) >= API_BEARERS_MAX) {
        evict(bearers, TT_CONTAINER_OF(bearers->lru.next, struct api_bearer, lru));
    }
    r = tt_map_set(bearers->cache, tt_str(bearer->digest, DIGEST_SIZE), bearer, err);
    TT_ASSERT(r == TT_OK); /* the cache has space and no such entry */
    tt_list_push_back(&bearers->lru, &bearer->lru);
    rq->bearer = bearer;
    return TT_OK;
}

static int authenticate(struct api_request *rq, struct tt_version *version, struct tt_str text,
                        struct tt_err *err)
{
    struct api_bearers *bearers = &rq->worker->bearers;
    char digest[DIGEST_SIZE];
    unsigned size = 0;
    int ok = EVP_Digest(text.ptr, text.len, (unsigned char *)digest, &size, EVP_sha256(), NULL);
    TT_ASSERT(ok == 1 && size == DIGEST_SIZE); /* SHA-256 over memory cannot fail */
    struct api_bearer *cached = tt_map_get(bearers->cache, tt_str(digest, DIGEST_SIZE));
    int r = cached ? confirm(rq->worker, version, cached, err)
                   : verify_and_cache(rq, version, text, digest, err);
    if (r) {
        return r;
    }
    if (cached) {
        tt_list_remove(&cached->lru);
        tt_list_push_back(&bearers->lru, &cached->lru);
        rq->bearer = cached;
    }
    rq->bearer->refs++;
    tt_list_push_back(&bearers->requests, &rq->bearer_link);
    rq->subject = rq->bearer->subject;
    tt_http_authenticate(rq->ex, rq->subject.actor);
    return TT_OK;
}

int api_bearer_identify(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_str text;
    /* An earlier attempt's subject borrows from its token, and the audit log reads the subject of a
     * rejected request. */
    rq->subject = (struct tt_subject){.kind = TT_SUBJECT_ANONYMOUS};
    api_bearer_release(rq);
    if (!token_text(rq, &text)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "Unauthorized: only bearer tokens are supported");
    }
    TT_AUTO(tt_version) newest = version ? NULL : tt_store_version(rq->worker->api->config.store);
    int r = authenticate(rq, version ? version : newest, text, err);
    if (r == TT_ENOTFOUND && version) {
        r = err->code = TT_EUNAUTHORIZED; /* keep the message about what is missing */
    }
    return r;
}

bool api_bearer_is_ours(struct api_request *rq)
{
    const struct tt_api_config *config = &rq->worker->api->config;
    const struct tt_token_keys *keys = NULL;
    struct tt_account_token token;
    struct tt_str text;
    TT_AUTO(tt_version) newest = tt_store_version(config->store);
    return token_text(rq, &text) && api_token_keys(rq->worker, newest, &keys, NULL) == TT_OK &&
           keys &&
           tt_account_token_read(rq->arena, keys, text, tt_clock_wall_ms(config->clock), &token,
                                 NULL) == TT_OK;
}

void api_bearer_release(struct api_request *rq)
{
    tt_list_remove(&rq->bearer_link);
    if (rq->bearer) {
        bearer_unref(rq->bearer);
        rq->bearer = NULL;
    }
}

int api_bearer_confirm(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    return confirm(rq->worker, version, rq->bearer, err);
}
