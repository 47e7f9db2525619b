/* Maintains the Available condition and the stored resources of each APIService.
 *
 * Happy path: the leader's first worker requests each server's discovery document every 30 s, or
 * every 2 s while that fails, and at once when the APIService's spec changes. It proposes a
 * transaction only if the result differs from what is stored. Failure: a proposal that fails is
 * repeated after the next check. */
#include "api/routes/aggregation/aggregation.h"
#include "api/routes/features.h"
#include "base/map.h"
#include "lib/json/find.h"
#include "model/object/condition.h"

enum {
    CHECKS_MAX = 1024,
    INTERVAL_MS = 30000,
    RETRY_MS = 2000,
    TIMEOUT_MS = 5000,
    RESOURCES_SIZE_MAX = 1 << 20,
    ARENA_MAX = 32 << 20,
};

struct availability {
    struct tt_api_worker *worker;
    struct tt_map *checks; /* the key of an APIService -> struct check */
    struct front_proxy_credential credential;
};
struct check {
    struct tt_api_worker *worker;
    struct tt_propose_op op;
    char key[TT_OBJECT_KEY_SIZE_MAX + 1];
    uint64_t spec_hash; /* of the spec that is being checked, or was last */
    uint64_t due_ms;    /* monotonic */
    bool is_busy;       /* a call or a proposal is in flight */
    bool is_first;      /* no result for this spec has been recorded */
};

static uint64_t hash_spec(const struct tt_item *item)
{
    return tt_str_hash(tt_json_find_value(item->value.bytes, TT_STR("spec")));
}

static void proposed(struct tt_propose_op *op)
{
    struct check *check = op->ctx;
    check->is_busy = false;
    api_worker_release(check->worker);
}

static void propose(struct check *check, struct tt_txn *txn)
{
    struct tt_api_worker *worker = check->worker;
    struct tt_proposer *proposer = worker->api->config.proposer;
    txn->actor = TT_STR("tutti:aggregator");
    txn->verb = TT_STR("update");
    check->due_ms = api_now_ms(worker) + RETRY_MS;
    check->op = (struct tt_propose_op){.deadline_ms = api_now_ms(worker) + API_READ_WAIT_MS,
                                       .reply = tt_loop_mailbox(worker->loop),
                                       .done = proposed,
                                       .ctx = check};
    check->is_busy = tt_txn_encode(txn, &check->op.command, NULL) == TT_OK &&
                     proposer->propose(proposer, &check->op) == TT_OK;
    if (check->is_busy) {
        api_worker_hold(worker);
    }
}

/* Encodes the APIService with the condition into `buf`, unless it has that condition. A message
 * alone causes no write, because it may differ in each check. */
static void encode_status(const struct check *check, const struct tt_item *item,
                          const struct tt_condition *condition, struct tt_buf *buf,
                          uint32_t *ret_splice)
{
    const struct tt_api_config *config = &check->worker->api->config;
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_MAX);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(config->registry);
    const struct tt_kind *kind =
        tt_kinds_kind(kinds, TT_STR("apiregistration.k8s.io/v1"), TT_STR("APIService"));
    struct tt_object object;
    if (tt_object_stored(kind, arena, item->value.bytes, 0, &object, NULL) != TT_OK) {
        return;
    }
    yyjson_mut_val *old = tt_object_condition(&object, "Available");
    bool is_same =
        tt_str_eq_c(tt_json_mut_get_text(old, "status"), condition->status) &&
        tt_str_eq_c(tt_json_mut_get_text(old, "reason"), condition->reason) &&
        (!check->is_first || tt_str_eq(tt_json_mut_get_text(old, "message"), condition->message));
    if (!is_same &&
        tt_object_set_condition(&object, condition, tt_clock_wall_ms(config->clock), false) &&
        tt_object_encode(&object, buf, ret_splice, NULL) != TT_OK) {
        tt_buf_reset(buf);
    }
}

/* Stores the result of a check. Empty `resources` leave the stored ones unchanged. */
static void record(struct check *check, const struct tt_condition *condition,
                   struct tt_str resources)
{
    TT_AUTO(tt_version) version = tt_store_version(check->worker->api->config.store);
    const struct tt_item *item = tt_version_get(version, tt_str_c(check->key));
    if (item == NULL || hash_spec(item) != check->spec_hash) {
        return;
    }
    TT_AUTO_FREE char *row =
        tt_xasprintf(AGGREGATION_RESOURCES_PREFIX "%s", check->key + strlen(API_SERVICE_PREFIX));
    const struct tt_item *stored = tt_version_get(version, tt_str_c(row));
    const struct tt_compare compare = {item->key, item->mod_revision};
    struct tt_txn_op ops[2];
    struct tt_txn txn = {.compares = &compare, .compare_count = 1, .ops = ops};
    TT_AUTO_BUF struct tt_buf status;
    uint32_t splice = 0;
    tt_buf_init(&status, TT_OBJECT_GROWN_MAX);
    encode_status(check, item, condition, &status, &splice);
    if (status.len > 0) {
        ops[txn.op_count++] = (struct tt_txn_op){
            .kind = TT_OP_PUT,
            .key = item->key,
            .value = {.codec = TT_CODEC_JSON, .splice = splice, .bytes = tt_buf_view(&status)}};
    }
    if (resources.len > 0 && (stored == NULL || !tt_str_eq(stored->value.bytes, resources))) {
        ops[txn.op_count++] =
            (struct tt_txn_op){.kind = TT_OP_PUT,
                               .key = tt_str_c(row),
                               .value = {.codec = TT_CODEC_RECORD, .bytes = resources}};
    }
    check->is_first = false;
    check->due_ms = api_now_ms(check->worker) +
                    (strcmp(condition->status, "True") == 0 ? INTERVAL_MS : RETRY_MS);
    if (txn.op_count > 0) {
        propose(check, &txn);
    }
}

static void record_failure(struct check *check, const char *reason, const char *message)
{
    record(check, &(struct tt_condition){"Available", "False", reason, tt_str_c(message)},
           TT_STR(""));
}

static void responded(struct tt_webhook_call *call)
{
    struct check *check = call->ctx;
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf resources;
    tt_buf_init(&resources, RESOURCES_SIZE_MAX);
    check->is_busy = false;
    if (check->worker->stopping || call->code == TT_EBUSY) {
        /* The check did not take place, and is repeated. */
    } else if (call->code != TT_OK) {
        bool has_none = strstr(call->message, "no endpoints") != NULL;
        record_failure(check,
                       call->code == TT_ENOTFOUND ? "ServiceNotFound"
                       : has_none                 ? "MissingEndpoints"
                                                  : "FailedDiscoveryCheck",
                       call->message);
    } else if (!aggregation_convert_resources(arena, call->response, &resources)) {
        record_failure(check, "FailedDiscoveryCheck",
                       "the discovery document is not an APIResourceList of at most 1 MiB");
    } else {
        record(check,
               &(struct tt_condition){"Available", "True", "Passed", TT_STR("all checks passed")},
               tt_buf_view(&resources));
    }
    tt_webhook_call_free(call);
}

static struct tt_str keep(struct tt_arena *arena, const struct tt_buf *buf)
{
    return tt_str_c(tt_arena_strndup(arena, buf->ptr, buf->len));
}

static int build_call(struct availability *self, struct tt_version *version,
                      const struct tt_item *item, struct tt_webhook_call *call, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = front_proxy_refresh(&self->credential, &self->worker->api->config, version, err);
    if (r == TT_OK) {
        r = tt_json_read(call->arena, item->value.bytes, &doc, err);
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    if (r == TT_OK) {
        r = aggregation_endpoint(call->arena, root, &call->endpoint, err);
    }
    if (r != TT_OK) {
        return r;
    }
    tt_arena_hold_secret(call->arena);
    call->endpoint.path = tt_str_c(tt_arena_printf(
        call->arena, "/apis/%.*s/%.*s", TT_STR_ARG(tt_json_get_str(root, "spec.group")),
        TT_STR_ARG(tt_json_get_str(root, "spec.version"))));
    call->endpoint.headers = TT_STR(FRONT_PROXY_OWN_HEADERS "accept: application/json\r\n");
    call->endpoint.cert_pem = keep(call->arena, &self->credential.cert);
    call->endpoint.key_pem = keep(call->arena, &self->credential.key);
    call->timeout_ms = TIMEOUT_MS;
    call->webhook_id = call->ns_hash = tt_str_hash(TT_STR(API_SERVICE_PREFIX));
    call->reply = tt_loop_mailbox(self->worker->loop);
    call->done = responded;
    return TT_OK;
}

static void start(struct availability *self, struct check *check, struct tt_version *version,
                  const struct tt_item *item)
{
    const struct tt_api_config *config = &self->worker->api->config;
    TT_AUTO(tt_kinds) kinds = tt_registry_get(config->registry);
    struct tt_str group = tt_json_find_str(item->value.bytes, TT_STR("spec"), TT_STR("group"));
    struct tt_str name = tt_json_find_str(item->value.bytes, TT_STR("spec"), TT_STR("version"));
    struct tt_str spec = tt_json_find_value(item->value.bytes, TT_STR("spec"));
    if (tt_kinds_has_group_version(kinds, group, name) ||
        tt_json_find_str(spec, TT_STR("service"), TT_STR("name")).len == 0) {
        record(check,
               &(struct tt_condition){"Available", "True", "Local",
                                      TT_STR("Local APIServices are always available")},
               TT_STR(""));
        return;
    }
    if (api_service_find(version, group, name) != item) { /* stored before names were validated */
        record_failure(check, "InvalidName", "the name must be spec.version+\".\"+spec.group");
        return;
    }
    struct tt_webhook_call *call = tt_webhook_call_new();
    struct tt_err err;
    tt_err_init(&err);
    call->ctx = check;
    if (build_call(self, version, item, call, &err) != TT_OK) {
        record_failure(check, "FailedDiscoveryCheck", tt_err_cause(&err));
    } else if (config->webhooks->call(config->webhooks, call) == TT_OK) {
        check->is_busy = true;
        return;
    }
    tt_webhook_call_free(call);
}

/* Returns the check of the APIService `key`, or NULL if there are too many. */
static struct check *check_of(struct availability *self, struct tt_str key)
{
    struct check *check = tt_map_get(self->checks, key);
    if (check != NULL || key.len >= sizeof check->key) {
        return check;
    }
    check = TT_NEW(struct check);
    check->worker = self->worker;
    memcpy(check->key, key.ptr, key.len);
    if (tt_map_set(self->checks, key, check, NULL) != TT_OK) {
        tt_free(TT_TAKE(check));
    }
    return check;
}

/* Deletes the resources of deleted APIServices, and then their checks. */
static void remove_deleted(struct availability *self, struct tt_version *version)
{
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR(AGGREGATION_RESOURCES_PREFIX),
                        TT_STR(AGGREGATION_RESOURCES_END), 0, &scan, NULL);
    for (const struct tt_item *row; r == TT_OK && (row = tt_scan_next(scan)) != NULL;) {
        struct tt_str name = tt_str_skip(row->key, strlen(AGGREGATION_RESOURCES_PREFIX));
        TT_AUTO_FREE char *key = tt_xasprintf(API_SERVICE_PREFIX "%.*s", TT_STR_ARG(name));
        const struct tt_compare absent = {tt_str_c(key), 0};
        const struct tt_txn_op op = {.kind = TT_OP_DELETE, .key = row->key};
        struct check *check =
            tt_version_get(version, absent.key) == NULL ? check_of(self, absent.key) : NULL;
        if (check != NULL && !check->is_busy) {
            propose(check, &(struct tt_txn){
                               .compares = &absent, .compare_count = 1, .ops = &op, .op_count = 1});
        }
    }
    struct tt_str key;
    void *check;
    for (size_t at = 0; tt_map_next(self->checks, &at, &key, &check);) {
        if (!((struct check *)check)->is_busy && tt_version_get(version, key) == NULL) {
            tt_map_remove(self->checks, key);
        }
    }
}

static void tick(void *state, struct tt_version *version)
{
    struct availability *self = state;
    struct tt_api_worker *worker = self->worker;
    const struct tt_api_config *config = &worker->api->config;
    struct tt_cluster_status status;
    if (worker->index != 0 || worker->stopping || config->webhooks == NULL) {
        return;
    }
    config->cluster->status(config->cluster, &status);
    if (status.state != TT_STATE_LEADER) {
        return;
    }
    remove_deleted(self, version);
    TT_AUTO(tt_scan) scan = NULL;
    int r =
        tt_scan_new(version, TT_STR(API_SERVICE_PREFIX), TT_STR(API_SERVICE_END), 0, &scan, NULL);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct check *check = check_of(self, item->key);
        if (check == NULL || check->is_busy) {
            continue;
        }
        bool is_changed = check->spec_hash != hash_spec(item);
        bool has_result = tt_str_find_str(item->value.bytes, TT_STR("\"Available\"")) >= 0;
        if (is_changed || !has_result || api_now_ms(worker) >= check->due_ms) {
            check->is_first |= is_changed;
            check->spec_hash = hash_spec(item);
            check->due_ms = api_now_ms(worker) + RETRY_MS;
            start(self, check, version, item);
        }
    }
}

static int open_checks(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)err;
    struct availability *self = TT_NEW(struct availability);
    self->worker = worker;
    self->checks = tt_map_new(CHECKS_MAX, tt_free);
    *ret_state = self;
    return TT_OK;
}

static void free_checks(void *state)
{
    struct availability *self = state;
    if (self != NULL) {
        tt_map_free(self->checks);
        front_proxy_fini(&self->credential);
        tt_free(self);
    }
}

const struct api_feature api_availability_feature = {
    .name = "APIService availability", .open = open_checks, .tick = tick, .free = free_checks};
