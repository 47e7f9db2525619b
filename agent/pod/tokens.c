/* Entries are keyed by POD-UID/LIFETIME/AUDIENCE. An entry that is dropped with a request in flight
 * lives until the response, which is discarded. Renewal times combine the lifetime that the server
 * granted with the local monotonic clock. A token whose dates conflict with the local wall clock is
 * renewed early, with a backoff because the local clock may be the wrong one (ADR 0772).
 *
 * The requests of each namespace pass through a queue, because thousands can be due at once, and
 * the node's other requests share their connections. */
#include "agent/pod/tokens.h"

#include "base/clock_filter.h"
#include "base/intmath.h"
#include "base/json.h"
#include "base/log.h"
#include "base/map.h"
#include "base/queue.h"
#include "base/share.h"
#include "lib/json/json.h"
#include "lib/tls/seal.h"

enum {
    TOKENS_MAX = 4096,
    REQUESTS_MAX = 8, /* in flight, per namespace */
    KEY_MAX = 1024,
    BODY_MAX = 4096,
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 256 << 10,
    RETRY_MS = 5000,
    BACKOFF_MS_MAX = 120000,
    EARLY_MS_MIN = 15000,
    EARLY_MS_MAX = 480000,
    RENEW_MS_MAX = 24 * 3600 * 1000, /* renewed at least daily */
};
static const struct tt_api_resource accounts = {"", "v1", "serviceaccounts"};

struct tokens {
    struct tokens_config config;
    struct tt_map *entries;       /* owned; key -> struct entry */
    struct tt_share_pool *shares; /* owned; one unit per entry in the map */
    struct tt_map *queues;        /* owned; namespace -> struct queue, while it has requests */
};
struct queue {
    struct tt_list waiting; /* of struct entry, oldest first */
    size_t requests;        /* in flight, including those of dropped entries */
};
struct entry {
    struct tokens *tokens;  /* borrowed */
    struct tt_share *share; /* of its namespace; held while in the map */
    struct tt_list link;    /* in its queue, or unlinked */
    char *namespace;        /* owned, as are the next four */
    char *name;
    char *uid;
    char *account;           /* ServiceAccount name */
    char *audience;          /* "" = the API server */
    int64_t expiration_s;    /* requested lifetime */
    struct tt_secret *token; /* owned; NULL = none yet */
    struct tt_err failure;   /* last error; code 0 if there is none */
    bool is_rejected;        /* rejected by the server, not a transient error */
    uint64_t backoff_ms;     /* after the last rejection; 0 if the last response was not one */
    uint64_t due_ms;         /* monotonic time of the next request */
    uint64_t issued_ms;      /* by the server's wall clock; 0 = unknown */
    uint64_t stale_ms;       /* by that clock; at 80% of the token's lifetime */
    uint64_t received_ms;    /* monotonic */
    uint64_t early_ms;       /* minimum age of the token for an early renewal */
    bool is_requesting;      /* a request is in flight */
    bool is_dropped;         /* removed from the map; freed by the response */
};

struct tokens *tokens_new(const struct tokens_config *config)
{
    struct tokens *tokens = TT_NEW(struct tokens);
    tokens->config = *config;
    tokens->entries = tt_map_new(TOKENS_MAX, NULL);
    tokens->shares = tt_share_pool_new(TOKENS_MAX);
    tokens->queues = tt_map_new(TOKENS_MAX, tt_free);
    return tokens;
}

static void entry_free(struct entry *entry)
{
    tt_secret_free(entry->token);
    tt_free(entry->namespace);
    tt_free(entry->name);
    tt_free(entry->uid);
    tt_free(entry->account);
    tt_free(entry->audience);
    tt_free(entry);
}

/* ---- requests ---- */

/* Reports whether, by the local wall clock, the token is not valid yet or overdue for renewal. */
static bool is_misdated(const struct entry *entry)
{
    if (entry->issued_ms == 0) {
        return false;
    }
    uint64_t wall_ms = tt_clock_wall_ms(entry->tokens->config.clock);
    return tt_time_is_future(entry->issued_ms, wall_ms) ||
           tt_time_is_future(wall_ms, entry->stale_ms);
}

static bool is_due(const struct entry *entry, uint64_t now_ms)
{
    return now_ms >= entry->due_ms ||
           (entry->failure.code == TT_OK && now_ms >= entry->received_ms + entry->early_ms &&
            is_misdated(entry));
}

static void store_token(struct entry *entry, struct tt_str response, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(arena);
    if (tt_json_read(arena, response, &doc, err) != TT_OK) {
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    struct tt_str token = tt_json_get_str(root, "status.token");
    int64_t expiration_s = tt_json_get_i64(root, "spec.expirationSeconds", 0);
    if (token.len == 0 || expiration_s <= 0) {
        (void)TT_FAIL(err, TT_ECORRUPT, "the server's response contains no token");
        return;
    }
    uint64_t renew_ms = (uint64_t)expiration_s * 800; /* 80%, in ms */
    tt_secret_free(entry->token);
    entry->token = tt_secret_new(token);
    entry->received_ms = tt_clock_ms(entry->tokens->config.clock);
    entry->due_ms = entry->received_ms + tt_u64_min(renew_ms, RENEW_MS_MAX);
    uint64_t end_ms = 0;
    (void)tt_time_parse(tt_json_get_str(root, "status.expirationTimestamp"), &end_ms); /* or 0 */
    entry->issued_ms = end_ms - tt_u64_min(end_ms, (uint64_t)expiration_s * 1000);
    entry->stale_ms = entry->issued_ms + renew_ms;
    uint64_t early_ms = is_misdated(entry) ? 2 * entry->early_ms : 0;
    entry->early_ms = tt_u64_min(tt_u64_max(early_ms, EARLY_MS_MIN), EARLY_MS_MAX);
}

static void send_waiting(struct tokens *tokens, struct tt_str ns);

static void request_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct entry *entry = ctx;
    struct tokens *tokens = entry->tokens;
    struct tt_err failure;
    tt_err_init(&failure);
    struct queue *queue = tt_map_get(tokens->queues, tt_str_c(entry->namespace));
    queue->requests--;
    send_waiting(tokens, tt_str_c(entry->namespace));
    entry->is_requesting = false;
    if (entry->is_dropped) {
        entry_free(entry);
        return;
    }
    if (err == NULL) {
        store_token(entry, response, &failure);
    } else {
        failure = *err;
    }
    if (failure.code == TT_ECANCELED) {
        return; /* the agent is stopping */
    }
    entry->is_rejected = status >= 400 && status < 500 && status != 401 && status != 429;
    /* A tenant can make thousands of requests fail by deleting a ServiceAccount. */
    uint64_t backoff_ms = tt_u64_min(tt_u64_max(2 * entry->backoff_ms, RETRY_MS), BACKOFF_MS_MAX);
    entry->backoff_ms = entry->is_rejected ? backoff_ms : 0;
    if (failure.code != TT_OK) {
        entry->due_ms = tt_clock_ms(tokens->config.clock) + tt_u64_max(entry->backoff_ms, RETRY_MS);
        TT_LOG(TT_LOG_WARN, "tokens", "failed to obtain a pod's service account token; will retry",
               TT_F_C("namespace", entry->namespace), TT_F_C("name", entry->name),
               TT_F_ERR(&failure));
    }
    entry->failure = failure;
    tokens->config.changed(tokens->config.ctx, tt_str_c(entry->uid));
}

static struct tt_str account_of(const struct pod *pod)
{
    struct tt_str name = tt_json_get_str(pod->spec, "serviceAccountName");
    return name.len > 0 ? name : TT_STR("default");
}

static void write_body(const struct entry *entry, struct tt_buf *buf)
{
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "spec");
    if (entry->audience[0] != '\0') {
        tt_json_array(&w, "audiences");
        tt_json_c(&w, NULL, entry->audience);
        tt_json_array_end(&w);
    }
    tt_json_i64(&w, "expirationSeconds", entry->expiration_s);
    tt_json_object(&w, "boundObjectRef");
    tt_json_c(&w, "kind", "Pod");
    tt_json_c(&w, "apiVersion", "v1");
    tt_json_c(&w, "name", entry->name);
    tt_json_c(&w, "uid", entry->uid);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
}

static void send_request(struct entry *entry)
{
    const struct tokens_config *config = &entry->tokens->config;
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, BODY_MAX);
    write_body(entry, &body);
    const struct request request = {.method = "POST",
                                    .resource = &accounts,
                                    .namespace = tt_str_c(entry->namespace),
                                    .name = tt_str_c(entry->account),
                                    .subresource = TT_STR("token"),
                                    .body = tt_buf_view(&body),
                                    .done = request_done,
                                    .ctx = entry};
    tt_err_init(&entry->failure);
    entry->is_rejected = false;
    int r = tt_buf_ok(&body) ? config->send(config->client, &request, &entry->failure)
                             : TT_FAIL(&entry->failure, TT_EBADREQUEST, "the audience is too long");
    entry->is_requesting = r == TT_OK;
    entry->due_ms = tt_clock_ms(entry->tokens->config.clock) + RETRY_MS;
}

/* Starts the namespace's waiting requests up to its limit, and frees its queue if it is idle. */
static void send_waiting(struct tokens *tokens, struct tt_str ns)
{
    struct queue *queue = tt_map_get(tokens->queues, ns);
    while (queue->requests < REQUESTS_MAX && !tt_list_empty(&queue->waiting)) {
        struct entry *entry =
            TT_CONTAINER_OF(tt_list_pop_front(&queue->waiting), struct entry, link);
        send_request(entry);
        queue->requests += entry->is_requesting;
    }
    if (queue->requests == 0) {
        (void)tt_map_remove(tokens->queues, ns); /* always present */
    }
}

static void request_token(struct entry *entry)
{
    struct tokens *tokens = entry->tokens;
    struct tt_str ns = tt_str_c(entry->namespace);
    struct queue *queue = tt_map_get(tokens->queues, ns);
    if (queue == NULL) {
        queue = TT_NEW(struct queue);
        tt_list_init(&queue->waiting);
        if (tt_map_set(tokens->queues, ns, queue, NULL) != TT_OK) {
            tt_free(queue);
            return; /* the entry stays due */
        }
    }
    tt_list_push_back(&queue->waiting, &entry->link);
    send_waiting(tokens, ns);
}

/* ---- lookups ---- */

static int add(struct tokens *tokens, struct tt_str key, const struct token_spec *spec,
               struct entry **ret_entry, struct tt_err *err)
{
    struct tt_share *share = tt_share_take(tokens->shares, tt_str_c(spec->pod->namespace));
    if (share == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the pods of namespace %s have used its share of this node's %d tokens",
                       spec->pod->namespace, TOKENS_MAX);
    }
    struct entry *entry = TT_NEW(struct entry);
    int r = tt_map_set(tokens->entries, key, entry, err);
    TT_ASSERT(r == TT_OK); /* the pool has the same limit */
    entry->share = share;
    tt_list_init(&entry->link);
    entry->tokens = tokens;
    entry->namespace = tt_xstrdup(spec->pod->namespace);
    entry->name = tt_xstrdup(spec->pod->name);
    entry->uid = tt_xstrdup(spec->pod->uid);
    entry->account = tt_str_xdup(account_of(spec->pod));
    entry->audience = tt_str_xdup(spec->audience);
    entry->expiration_s = spec->expiration_s;
    request_token(entry);
    *ret_entry = entry;
    return TT_OK;
}

static int get(void *ctx, const struct token_spec *spec, struct tt_str *ret_token,
               struct tt_err *err)
{
    struct tokens *tokens = ctx;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, KEY_MAX);
    tt_buf_printf(&key, "%s/%lld/%.*s", spec->pod->uid, (long long)spec->expiration_s,
                  TT_STR_ARG(spec->audience));
    struct entry *entry = tt_buf_ok(&key) ? tt_map_get(tokens->entries, tt_buf_view(&key)) : NULL;
    int r = tt_buf_ok(&key) ? TT_OK : TT_FAIL(err, TT_EBADREQUEST, "the audience is too long");
    if (r == TT_OK && entry == NULL) {
        r = add(tokens, tt_buf_view(&key), spec, &entry, err);
    }
    if (r != TT_OK) {
        return r;
    }
    TT_ASSERT(entry != NULL);
    if (entry->token != NULL) {
        *ret_token = tt_secret_reveal(entry->token);
        return TT_OK;
    }
    if (entry->is_rejected && !entry->is_requesting) {
        if (err != NULL) {
            *err = entry->failure;
        }
        return entry->failure.code;
    }
    return TT_FAIL(err, TT_EBUSY, "the token of serviceaccount \"%.*s\" is not available yet",
                   TT_STR_ARG(account_of(spec->pod)));
}

struct token_source tokens_source(struct tokens *tokens)
{
    return (struct token_source){.get = get, .ctx = tokens};
}

void tokens_tick(struct tokens *tokens)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    uint64_t now_ms = tt_clock_ms(tokens->config.clock);
    while (tt_map_next(tokens->entries, &cursor, &key, &value)) {
        struct entry *entry = value;
        if (!entry->is_requesting && tt_list_empty(&entry->link) && is_due(entry, now_ms)) {
            request_token(entry);
        }
    }
}

static void drop(struct entry *entry)
{
    tt_share_release(entry->share);
    tt_list_remove(&entry->link);
    if (entry->is_requesting) {
        entry->is_dropped = true;
    } else {
        entry_free(entry);
    }
}

void tokens_drop(struct tokens *tokens, struct tt_str pod_uid)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    while (tt_map_next(tokens->entries, &cursor, &key, &value)) {
        if (tt_str_starts(key, pod_uid) && key.ptr[pod_uid.len] == '/') {
            (void)tt_map_remove(tokens->entries, key); /* always present */
            drop(value);
        }
    }
}

void tokens_free(struct tokens *tokens)
{
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    while (tokens != NULL && tt_map_next(tokens->entries, &cursor, &key, &value)) {
        entry_free(value);
    }
    if (tokens != NULL) {
        tt_map_free(tokens->entries);
        tt_map_free(tokens->queues);
        tt_share_pool_free(tokens->shares);
        tt_free(tokens);
    }
}
