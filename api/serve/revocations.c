/* Happy path: a row is added (api/routes/auth/revoke.c). When a worker sees the number of rows
 * change, and every REFRESH_MS, it passes the whole set to the TLS contexts, so that handshakes
 * fail, and closes its own revoked connections. This happens well within 5 s of the commit.
 * Failure: an unreadable row still revokes, because its key gives the identity and its revision the
 * time. */
#include "api/serve/revocations.h"

#include <stdio.h>

#include "api/serve/audit/audit.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "lib/json/json.h"
#include "lib/tls/context_revision.h"
#include "model/object/keys.h"

#define TABLE       "revocations"
#define REVOCATIONS TT_STR(TABLE)
#define ROW_PREFIX  "t/" TABLE "/"
enum { REFRESH_MS = 2000 };

struct revocations {
    size_t count;
    struct tt_revocation items[]; /* borrowed from the version */
};

int api_revocations_range(struct tt_buf *from, struct tt_buf *to)
{
    tt_buf_init(from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(to, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(from, REVOCATIONS, TT_STR(""), NULL);
    if (r == TT_OK) {
        tt_key_prefix_end(tt_buf_view(from), to);
    }
    return r;
}

struct tt_revocation api_revocation_of(const struct tt_item *item, struct tt_str id)
{
    return tt_revocation_read(id, item->mod_revision, item->value.bytes);
}

static bool is_peer_revoked(void *ctx, const struct tt_peer_identity *peer)
{
    return tt_tls_context_is_revoked(ctx, peer);
}

void api_store_id(const struct tt_api *api, struct tt_version *version, char out[TT_STORE_ID_SIZE])
{
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"),
                                      .name = TT_STR("kube-system")};
    struct tt_cluster *cluster = api->config.cluster;
    struct tt_cluster_status *status = TT_NEW(struct tt_cluster_status);
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 4 << 20);
    TT_AUTO_BUF struct tt_buf key;
    yyjson_doc *doc = NULL;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, &ref, NULL);
    const struct tt_item *item = r == TT_OK ? tt_version_get(version, tt_buf_view(&key)) : NULL;
    struct tt_str uid = TT_STR_NONE;
    if (item && tt_json_read(arena, item->value.bytes, &doc, NULL) == TT_OK) {
        uid = tt_json_get_str(yyjson_doc_get_root(doc), "metadata.uid");
    }
    cluster->status(cluster, status);
    (void)snprintf(out, TT_STORE_ID_SIZE, "%.*s-%.*s", TT_STORE_ID_HALF,
                   status->cluster_id, /* both halves fit */
                   (int)tt_u64_min(uid.len, TT_STORE_ID_HALF), uid.len > 0 ? uid.ptr : "");
    tt_free(status);
}

/* Updates every TLS context, so that revoked peers can neither connect nor be dialled. The
 * workers share the contexts, so `revision` keeps a stalled worker from restoring an older set. */
static void revoke_everywhere(const struct tt_api_config *config, uint64_t revision,
                              const char *store_id, const struct revocations *revocations)
{
    struct tt_tls_context *contexts[] = {config->server_tls, config->peer_tls,
                                         config->peer_client_tls, config->client_tls};
    for (size_t i = 0; i < sizeof contexts / sizeof contexts[0]; i++) {
        if (contexts[i]) {
            tt_tls_context_revoke_at(contexts[i], revision, store_id, revocations->items,
                                     revocations->count);
        }
    }
}

static void load_revocations(struct tt_api_worker *worker, struct tt_version *version,
                             struct tt_str from, struct tt_str to)
{
    struct tt_scan *scan = NULL;
    if (tt_scan_new(version, from, to, 0, &scan, NULL)) {
        return;
    }
    size_t count_max = (size_t)tt_version_count_range(version, from, to);
    struct revocations *revocations =
        tt_xcalloc(1, sizeof *revocations + count_max * sizeof revocations->items[0]);
    const struct tt_item *item;
    while (revocations->count < count_max && (item = tt_scan_next(scan))) {
        revocations->items[revocations->count++] =
            api_revocation_of(item, tt_str_skip(item->key, from.len));
    }
    struct tt_api_config *config = &worker->api->config;
    char store_id[TT_STORE_ID_SIZE];
    api_store_id(worker->api, version, store_id);
    revoke_everywhere(config, tt_version_revision(version), store_id, revocations);
    if (config->server_tls) {
        tt_http_server_cut(worker->server, is_peer_revoked, config->server_tls);
    }
    tt_scan_free(scan);
    tt_free(revocations);
}

/* Reads the row for `id`. Returns false if there is none. Each write calls this several times, so
 * it allocates nothing. */
static bool find_row(struct tt_version *version, struct tt_str id, struct tt_revocation *ret)
{
    enum { PREFIX_SIZE = sizeof ROW_PREFIX - 1 };
    char key[PREFIX_SIZE + TT_REVOCATION_ID_SIZE] = ROW_PREFIX;
    if (id.len > TT_REVOCATION_ID_SIZE) {
        return false;
    }
    memcpy(key + PREFIX_SIZE, id.ptr, id.len);
    const struct tt_item *item = tt_version_get(version, tt_str(key, PREFIX_SIZE + id.len));
    if (item) {
        *ret = api_revocation_of(item, id);
    }
    return item != NULL;
}

bool api_is_serial_revoked(struct tt_version *version, const char *serial)
{
    struct tt_revocation found;
    return serial[0] != '\0' && find_row(version, tt_str_c(serial), &found);
}

static bool is_chain_revoked(struct tt_version *version, const struct tt_peer_identity *peer)
{
    return api_is_serial_revoked(version, peer->serial) ||
           api_is_serial_revoked(version, peer->intermediate_serial);
}

bool api_is_revoked(struct tt_version *version, const char *store_id,
                    const struct tt_peer_identity *peer)
{
    char id[TT_REVOCATION_ID_SIZE];
    struct tt_revocation found;
    tt_revocation_id(peer->role, peer->name, id);
    return is_chain_revoked(version, peer) || (find_row(version, tt_str_c(id), &found) &&
                                               tt_revocation_covers(&found, store_id, peer));
}

uint64_t api_revoked_at(struct tt_version *version, enum tt_role role, const char *name)
{
    char id[TT_REVOCATION_ID_SIZE];
    struct tt_revocation found;
    tt_revocation_id(role, name, id);
    return find_row(version, tt_str_c(id), &found) ? found.revision : 0;
}

int api_certificate_confirm(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_peer_identity *peer = tt_http_peer(rq->ex);
    char store_id[TT_STORE_ID_SIZE] = "";
    if (peer == NULL) {
        return TT_OK;
    }
    bool has_row = api_revoked_at(version, peer->role, peer->name) > 0;
    if (has_row) { /* the ID is slow to compute */
        api_store_id(rq->worker->api, version, store_id);
    }
    return (has_row ? api_is_revoked(version, store_id, peer) : is_chain_revoked(version, peer))
               ? TT_FAIL(err, TT_EUNAUTHORIZED,
                         "the certificate is revoked: an administrator must readmit its holder "
                         "(docs/ops/joining.md)")
               : TT_OK;
}

void api_revocations_refresh(struct tt_api_worker *worker, struct tt_version *version)
{
    struct api_revocations *state = &worker->revocations;
    uint64_t revision = tt_version_revision(version);
    if (revision < state->revision) {
        return; /* a snapshot is being installed; keep the revocations */
    }
    state->revision = revision;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    int r = api_revocations_range(&from, &to);
    TT_ASSERT(r == TT_OK);
    uint64_t count = tt_version_count_range(version, tt_buf_view(&from), tt_buf_view(&to));
    uint64_t now_ms = api_now_ms(worker);
    bool due = count > 0 && now_ms - state->checked_ms >= REFRESH_MS;
    if (count == state->count && !due) {
        return;
    }
    state->count = count;
    state->checked_ms = now_ms;
    load_revocations(worker, version, tt_buf_view(&from), tt_buf_view(&to));
}

void api_revocations_catch_up(struct tt_api_worker *worker, struct tt_version *version)
{
    uint64_t index = atomic_load(&worker->api->first_read_index);
    if (!worker->caught_up && index > 0 && tt_version_revision(version) >= index - 1) {
        worker->revocations.count = UINT64_MAX; /* force a refresh */
        api_revocations_refresh(worker, version);
        worker->caught_up = true;
    }
}

/* ---- revoking ---- */

static void row_text(struct api_request *rq, char out[TT_REVOCATION_TEXT_SIZE])
{
    char store_id[TT_STORE_ID_SIZE];
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    api_store_id(rq->worker->api, version, store_id);
    tt_revocation_format(tt_clock_wall_ms(rq->worker->api->config.clock), rq->subject.actor,
                         store_id, out);
}

int api_revocation_op(struct api_request *rq, const char *id, struct tt_txn_op *ret_op,
                      struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_row(&buf, REVOCATIONS, tt_str_c(id), err);
    if (r != TT_OK) {
        return r;
    }
    char *key = tt_arena_strndup(rq->arena, buf.ptr, buf.len);
    char *text = tt_arena_alloc(rq->arena, TT_REVOCATION_TEXT_SIZE);
    if (key == NULL || text == NULL) {
        return api_no_memory(err);
    }
    row_text(rq, text);
    *ret_op = (struct tt_txn_op){.kind = TT_OP_PUT,
                                 .key = tt_str_c(key),
                                 .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str_c(text)}};
    return TT_OK;
}

int api_revocation_command(struct api_request *rq, const char *id, struct tt_bytes **ret_command,
                           struct tt_err *err)
{
    struct tt_txn_op op;
    int r = api_revocation_op(rq, id, &op, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_txn txn = {.ops = &op,
                         .op_count = 1,
                         .actor = rq->subject.actor,
                         .impersonator = rq->subject.impersonator,
                         .verb = TT_STR("revoke"),
                         .request_id = rq->http->request_key};
    return api_audit_encode_essential(rq, &txn, ret_command, err);
}
