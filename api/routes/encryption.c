/* Serves the steps with which "tuttictl cluster rotate-root-key" replaces the root key.
 *
 * The client adds the new key to every server, activates it on every server, re-encrypts the store
 * in batches, and retires the old keys on every server. Keys never pass through the Raft log, so an
 * old key does not reveal its successor (ADR 0417).
 * Failure: every step can be repeated. A server retires no key that a stored value still needs. */
#include <inttypes.h>
#include <stdio.h>

#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "model/stack/policy/drift.h"

enum {
    BATCH_ROWS_MAX = 20000,   /* rows examined by one request */
    BATCH_SIZE_MAX = 1 << 19, /* bytes rewritten, apart from the last value */
    /* The shortest base64 text that covers the TT_SEAL_OVERHEAD bytes that every value has. */
    EMBEDDED_HEAD_SIZE = (TT_SEAL_OVERHEAD + 2) / 3 * 4,
    /* A write that was encrypted before the activation has committed or timed out by then. */
    SETTLE_MS = 12000
};
/* The rows of effects hold provider state as encrypted values in base64 (tt_effect_seal). */
#define EFFECTS_PREFIX "t/effects/"
#define EMBEDDED_START "\"VFRTMQAAAA" /* a quote, then "TTS1" and zeros in base64 */

/* ---- re-encrypting one row ---- */

/* Rewraps `sealed` into `ret_sealed`, which the caller releases. Returns false if it has the active
 * key already, or cannot be decrypted and therefore needs no key. */
static bool rewrap(const struct tt_seal_ring *ring, struct tt_str name, struct tt_str sealed,
                   struct tt_buf *ret_sealed)
{
    uint64_t id = 0;
    return tt_seal_key_id(sealed, &id) && id != tt_seal_ring_active_id(ring) &&
           tt_seal_rewrap(ring, name, sealed, ret_sealed, NULL) == TT_OK;
}

/* Rewraps the base64 values within an effect's row. A rewrap changes only a value's first bytes. */
static bool rewrap_embedded(const struct tt_seal_ring *ring, const struct tt_item *item,
                            struct tt_buf *ret_text)
{
    const struct tt_str text = item->value.bytes;
    size_t offset = 0;
    ptrdiff_t at;
    tt_buf_init(ret_text, text.len + 1);
    while ((at = tt_str_find_str(tt_str_skip(text, offset), TT_STR(EMBEDDED_START))) >= 0) {
        char head[EMBEDDED_HEAD_SIZE + 1];
        TT_AUTO_BUF struct tt_buf sealed = {0};
        offset += (size_t)at + 1;
        struct tt_str base64 = tt_str_head(tt_str_skip(text, offset), EMBEDDED_HEAD_SIZE);
        ptrdiff_t size = tt_base64_decode(base64, head, sizeof head);
        if (size < 0 || !rewrap(ring, item->key, tt_str(head, (size_t)size), &sealed)) {
            continue;
        }
        if (ret_text->len == 0) {
            tt_buf_str(ret_text, text);
        }
        memcpy(ret_text->ptr + offset, head, tt_base64_encode(sealed.ptr, sealed.len, head));
    }
    return ret_text->len > 0;
}

/* Rewraps the manifest digest with which a Stack's inventory row begins (ADR 0727). */
static bool rewrap_digest(const struct tt_seal_ring *ring, const struct tt_item *item,
                          struct tt_buf *ret_text)
{
    const struct tt_str row = item->value.bytes, start = TT_STR(TT_MANIFEST_DIGEST_START);
    char bytes[TT_SEAL_OVERHEAD + TT_MANIFEST_DIGEST_SIZE], hex[2 * sizeof bytes + 1];
    TT_AUTO_BUF struct tt_buf sealed = {0};
    if (!tt_str_starts(row, start) ||
        tt_hex_decode(tt_str_head(tt_str_skip(row, start.len), 2 * sizeof bytes), bytes,
                      sizeof bytes) != (ptrdiff_t)sizeof bytes ||
        !rewrap(ring, TT_STR(TT_MANIFEST_DIGEST_NAME), tt_str(bytes, sizeof bytes), &sealed)) {
        return false;
    }
    tt_buf_init(ret_text, TT_VALUE_SIZE_MAX);
    tt_manifest_replace_digest(item, tt_str(hex, tt_hex_encode(sealed.ptr, sealed.len, hex)),
                               ret_text);
    return tt_buf_ok(ret_text);
}

/* Returns whether the row needs an old key. If so, `ret_bytes` is its value with the active key. */
static bool rewrap_item(const struct tt_seal_ring *ring, const struct tt_item *item,
                        struct tt_buf *ret_bytes)
{
    if (item->value.codec == TT_CODEC_SEALED) {
        return rewrap(ring, item->key, item->value.bytes, ret_bytes);
    }
    if (tt_str_starts(item->key, TT_STR("t/" TT_STACK_TABLE "/"))) {
        return rewrap_digest(ring, item, ret_bytes);
    }
    return tt_str_starts(item->key, TT_STR(EFFECTS_PREFIX)) &&
           rewrap_embedded(ring, item, ret_bytes);
}

/* Reports whether the row is an effect that may be running. Writing it would discard the result. */
static bool is_open_effect(const struct tt_item *item)
{
    const struct tt_str field = TT_STR("\"state\":\"");
    ptrdiff_t at = tt_str_find_str(item->value.bytes, field);
    return item->value.codec == TT_CODEC_JSON && tt_str_starts(item->key, TT_STR(EFFECTS_PREFIX)) &&
           (at < 0 ||
            !tt_str_starts(tt_str_skip(item->value.bytes, (size_t)at + field.len), TT_STR("done")));
}

/* ---- batches ---- */

struct batch {
    struct tt_str from; /* the first key */
    struct tt_str next; /* the first key of the next batch; empty at the end */
    struct tt_compare compares[TT_TXN_OPS_MAX];
    struct tt_txn_op ops[TT_TXN_OPS_MAX];
    size_t count;
    size_t size;    /* bytes of the values */
    size_t pending; /* rows that were left with an old key */
};

static struct tt_str copy_to(struct tt_arena *arena, struct tt_str text)
{
    return tt_str(tt_arena_strndup(arena, text.ptr, text.len), text.len);
}

static int add_to_batch(struct api_request *rq, const struct tt_item *item, struct tt_str bytes,
                        struct tt_err *err)
{
    struct batch *batch = rq->op;
    struct tt_txn_op op = {
        .kind = TT_OP_PUT, .key = copy_to(rq->arena, item->key), .value = item->value};
    uint64_t id = 0;
    op.value.bytes = copy_to(rq->arena, bytes);
    op.value.key_id = item->value.codec == TT_CODEC_SEALED && tt_seal_key_id(bytes, &id)
                          ? tt_str(tt_arena_printf(rq->arena, "%016" PRIx64, id), 16)
                          : copy_to(rq->arena, item->value.key_id);
    if (op.key.ptr == NULL || op.value.bytes.ptr == NULL || op.value.key_id.ptr == NULL) {
        return api_no_memory(err);
    }
    batch->compares[batch->count] = (struct tt_compare){op.key, item->mod_revision};
    batch->ops[batch->count++] = op;
    batch->size += op.key.len * 2 + bytes.len;
    return TT_OK;
}

static int fill_batch(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct batch *batch = rq->op;
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, batch->from, TT_STR(""), 0, &scan, err);
    const struct tt_item *item;
    for (size_t rows = 0; r == TT_OK && (item = tt_scan_next(scan)) != NULL; rows++) {
        TT_AUTO_BUF struct tt_buf bytes = {0};
        if (rows == BATCH_ROWS_MAX || batch->count == TT_TXN_OPS_MAX ||
            batch->size > BATCH_SIZE_MAX) {
            char *next = tt_arena_alloc(rq->arena, 2 * item->key.len + 1);
            batch->next =
                tt_str(next, next ? tt_hex_encode(item->key.ptr, item->key.len, next) : 0);
            return next != NULL ? TT_OK : api_no_memory(err);
        }
        if (!rewrap_item(rq->worker->api->config.key_ring, item, &bytes)) {
            continue;
        }
        if (is_open_effect(item)) {
            batch->pending++;
        } else {
            r = add_to_batch(rq, item, tt_buf_view(&bytes), err);
        }
    }
    return r;
}

static int batch_committed(struct api_request *rq, const struct api_outcome *outcome,
                           struct tt_err *err)
{
    const struct batch *batch = rq->op;
    struct tt_buf *buf = &rq->worker->text;
    if (outcome->code != TT_OK && outcome->code != TT_ECONFLICT) {
        return TT_FAIL(err, outcome->code, "the re-encrypted values could not be committed");
    }
    size_t done = outcome->code == TT_OK ? batch->count : 0;
    tt_buf_reset(buf);
    tt_buf_printf(buf, "{\"reencrypted\":%zu,\"pending\":%zu,\"continue\":\"%.*s\"}", done,
                  batch->pending + batch->count - done, TT_STR_ARG(batch->next));
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

static int reencrypt(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct batch *batch = rq->op;
    int r = fill_batch(rq, version, err);
    if (r != TT_OK || batch->count == 0) {
        return r != TT_OK ? r : batch_committed(rq, &(struct api_outcome){.code = TT_OK}, err);
    }
    const struct tt_txn txn = {.compares = batch->compares,
                               .compare_count = batch->count,
                               .ops = batch->ops,
                               .op_count = batch->count,
                               .actor = rq->subject.actor,
                               .verb = TT_STR("reencrypt")};
    return api_propose_txn(rq, &txn, batch_committed, err);
}

/* Parses the body of a request that needs a key file. */
static int read_body(struct api_request *rq, yyjson_val **ret_root, struct tt_err *err)
{
    struct tt_str json;
    yyjson_doc *doc = NULL;
    if (rq->worker->api->config.key_path == NULL) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "this server has no key file to update: restart it with --encryption-key "
                       "(docs/guides/governance/encryption-key.md)");
    }
    tt_arena_hold_secret(rq->arena);
    int r = api_body_json(rq, &json, err);
    if (r != TT_OK) {
        return r;
    }
    /* The parser's error could quote the key. */
    if (tt_json_read(rq->arena, json, &doc, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EBADREQUEST, "the body is not valid JSON");
    }
    *ret_root = yyjson_doc_get_root(doc);
    return TT_OK;
}

static int handle_reencrypt(struct api_request *rq, struct tt_err *err)
{
    yyjson_val *root = NULL;
    int r = read_body(rq, &root, err);
    if (r != TT_OK) {
        return r;
    }
    struct batch *batch = tt_arena_alloc(rq->arena, sizeof *batch);
    char *from = tt_arena_alloc(rq->arena, TT_KEY_SIZE_MAX);
    if (batch == NULL || from == NULL) {
        return api_no_memory(err);
    }
    ptrdiff_t size = tt_hex_decode(tt_json_get_str(root, "continue"), from, TT_KEY_SIZE_MAX);
    if (size < 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "continue is not a value from an earlier response");
    }
    *batch = (struct batch){.from = tt_str(from, (size_t)size), .next = TT_STR("")};
    rq->op = batch;
    api_barrier(rq, reencrypt);
    return TT_OK;
}

/* ---- this server's keys ---- */

static int handle_list(struct api_request *rq, struct tt_err *err)
{
    struct tt_seal_ring *ring = rq->worker->api->config.key_ring;
    struct tt_seal_ring_status status = {.count = 0};
    struct tt_buf *buf = &rq->worker->text;
    (void)err;
    if (ring != NULL) {
        tt_seal_ring_status(ring, &status);
    }
    tt_buf_reset(buf);
    tt_buf_c(buf, "{\"keys\":[");
    for (size_t i = 0; i < status.count; i++) {
        tt_buf_printf(buf, "%s{\"id\":\"%016" PRIx64 "\",\"active\":%s}", i > 0 ? "," : "",
                      status.ids[i], i == 0 ? "true" : "false");
    }
    tt_buf_char(buf, ']');
    if (status.activated_ms != 0) {
        tt_buf_printf(buf, ",\"secondsSinceActivation\":%" PRIu64,
                      (tt_clock_ms(rq->worker->api->config.clock) - status.activated_ms) / 1000);
    }
    tt_buf_char(buf, '}');
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

/* Sets *ret_is_needed if a stored value, or a write that is still in flight, needs an old key. */
static int needs_old_key(const struct tt_api_config *config, struct tt_version *version,
                         bool *ret_is_needed, struct tt_err *err)
{
    struct tt_seal_ring_status status;
    TT_AUTO(tt_scan) scan = NULL;
    tt_seal_ring_status(config->key_ring, &status);
    *ret_is_needed =
        status.activated_ms != 0 && tt_clock_ms(config->clock) < status.activated_ms + SETTLE_MS;
    int r = tt_scan_new(version, TT_STR(""), TT_STR(""), 0, &scan, err);
    const struct tt_item *item;
    while (r == TT_OK && !*ret_is_needed && (item = tt_scan_next(scan)) != NULL) {
        TT_AUTO_BUF struct tt_buf bytes = {0};
        *ret_is_needed = rewrap_item(config->key_ring, item, &bytes);
    }
    return r;
}

/* Performs the step, unless a retirement is premature, and responds with the keys. */
static int perform_step(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_api_config *config = &rq->worker->api->config;
    struct tt_seal_rotation *rotation = rq->op;
    bool is_early = false;
    int r =
        rotation->step == TT_SEAL_RETIRE ? needs_old_key(config, version, &is_early, err) : TT_OK;
    rotation->now_ms = tt_clock_ms(config->clock);
    if (r == TT_OK && !is_early) {
        r = tt_seal_ring_rotate(config->key_ring, rotation, err);
    }
    return r != TT_OK ? TT_WRAP(err, r, "update the encryption keys") : handle_list(rq, err);
}

static int handle_step(struct api_request *rq, struct tt_err *err)
{
    static const char *const steps[] = {
        [TT_SEAL_ADD] = "Add", [TT_SEAL_ACTIVATE] = "Activate", [TT_SEAL_RETIRE] = "Retire"};
    yyjson_val *root = NULL;
    int r = read_body(rq, &root, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_seal_rotation *rotation = tt_arena_alloc(rq->arena, sizeof *rotation);
    if (rotation == NULL) {
        return api_no_memory(err);
    }
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        if (tt_str_eq_c(tt_json_get_str(root, "step"), steps[i])) {
            *rotation = (struct tt_seal_rotation){.step = (enum tt_seal_step)i,
                                                  .key = tt_json_get_str(root, "key"),
                                                  .path = rq->worker->api->config.key_path};
            rq->op = rotation;
            api_barrier(rq, perform_step);
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST, "step must be Add, Activate or Retire");
}

static const struct api_route routes[] = {
    {"/tutti/v1/encryption-keys", TT_HTTP_GET, TT_ACCESS_ADMIN, handle_list},
    {"/tutti/v1/encryption-keys", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_step},
    {"/tutti/v1/encryption-keys/reencrypt", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_reencrypt},
};
const struct api_feature api_encryption_feature = {.name = "encryption keys", API_ROUTES(routes)};
