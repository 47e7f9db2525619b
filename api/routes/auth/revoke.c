/* Serves /tutti/v1/certificates/revoked: lists and adds revocations (api/serve/revocations.h).
 * Also lists and revokes unused join tokens. */
#include <stdio.h>

#include "api/routes/features.h"
#include "api/serve/names.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "lib/json/json.h"
#include "lib/tls/join_token.h"

enum { SERIAL_SIZE_MAX = 63 };

static void list_identities(struct tt_json_writer *w, struct tt_scan *scan, size_t prefix_size)
{
    const struct tt_item *item;
    tt_json_array(w, "identities");
    while ((item = tt_scan_next(scan))) {
        struct tt_str name = tt_str_skip(item->key, prefix_size);
        if (!tt_revocation_is_identity(name)) {
            continue;
        }
        char text[TT_REVOCATION_ID_SIZE];
        struct tt_str role = TT_STR_NONE;
        (void)tt_str_cut(&name, '.', &role); /* the separator exists */
        (void)snprintf(text, sizeof text, "%.*s/%.*s", TT_STR_ARG(role), TT_STR_ARG(name));
        tt_json_object(w, NULL);
        tt_json_c(w, "identity", text);
        tt_json_u64(w, "revision", item->mod_revision);
        tt_json_str(w, "storeId", api_revocation_of(item, TT_STR_NONE).store_id);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

static void list_serials(struct tt_json_writer *w, struct tt_scan *scan, size_t prefix_size)
{
    const struct tt_item *item;
    tt_json_array(w, "revoked");
    while ((item = tt_scan_next(scan))) {
        struct tt_str id = tt_str_skip(item->key, prefix_size);
        if (!tt_revocation_is_identity(id)) {
            tt_json_str(w, NULL, id);
        }
    }
    tt_json_array_end(w);
}

static bool has_newer(struct tt_scan *scan, uint64_t revision)
{
    const struct tt_item *item;
    while ((item = tt_scan_next(scan)) && item->mod_revision <= revision) {
    }
    return item != NULL;
}

/* With ?resourceVersion=N, writes the lists only if an entry is newer than N, because agents poll
 * frequently. */
static int write_lists(struct api_request *rq, struct tt_version *version, struct tt_json_writer *w,
                       struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    int r = api_revocations_range(&from, &to);
    for (int pass = 0; r == TT_OK && pass < 3; pass++) {
        TT_AUTO(tt_scan) scan = NULL;
        r = tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
        if (r == TT_OK && pass == 0 && rq->query.revision > 0 &&
            !has_newer(scan, rq->query.revision)) {
            tt_json_bool(w, "unchanged", true);
            return TT_OK;
        }
        if (r == TT_OK && pass == 1) {
            list_serials(w, scan, from.len);
        } else if (r == TT_OK && pass == 2) {
            list_identities(w, scan, from.len);
        }
    }
    return r;
}

static int list_revocations(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    char store_id[TT_STORE_ID_SIZE];
    struct tt_buf *buf = &rq->worker->text;
    struct tt_json_writer w;
    api_store_id(rq->worker->api, version, store_id);
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "storeId", store_id);
    tt_json_u64(&w, "revision", tt_version_revision(version));
    tt_json_u64(&w, "timeMs", tt_clock_wall_ms(rq->worker->api->config.clock));
    int r = write_lists(rq, version, &w, err);
    if (r) {
        return r;
    }
    tt_json_object_end(&w);
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

static int revoked(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    if (outcome->code) {
        return TT_FAIL(err, outcome->code, "the revocation could not be committed");
    }
    api_respond_success(rq, 200, TT_STR(""), TT_STR(""));
    return TT_OK;
}

static bool is_serial(struct tt_str text)
{
    if (text.len == 0 || text.len > SERIAL_SIZE_MAX) {
        return false;
    }
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (!((c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'))) {
            return false;
        }
    }
    return true;
}

static int parse_body(struct api_request *rq, yyjson_mut_doc **ret_doc, struct tt_err *err)
{
    struct tt_str json;
    int r = api_body_json(rq, &json, err);
    return r ? r : tt_json_parse(rq->arena, json, TT_JSON_DUPLICATES_REJECT, NULL, ret_doc, err);
}

/* Reads the ID of the revocation row from the request body. */
static int read_id(struct api_request *rq, char out[TT_REVOCATION_ID_SIZE], struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    int r = parse_body(rq, &doc, err);
    if (r) {
        return r;
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    struct tt_str serial = tt_json_mut_get_str(root, "serial");
    struct tt_str identity = tt_json_mut_get_str(root, "identity");
    if (identity.len > 0 && serial.len == 0) {
        return tt_revocation_id_parse(identity, rq->worker->api->config.cluster_name, out, err);
    }
    if (identity.len > 0 || !is_serial(serial)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "specify either serial (a certificate's serial in lower-case hex) or "
                       "identity (user/NAME, agent/NAME, server/NAME or a spiffe:// URI)");
    }
    memcpy(out, serial.ptr, serial.len);
    out[serial.len] = '\0';
    return TT_OK;
}

static int add_revocation(struct api_request *rq, struct tt_err *err)
{
    char id[TT_REVOCATION_ID_SIZE];
    struct tt_bytes *command = NULL;
    int r = read_id(rq, id, err);
    if (r == TT_OK) {
        r = api_revocation_command(rq, id, &command, err);
    }
    if (r == TT_OK) {
        api_propose(rq, command, revoked);
    }
    return r;
}

static int handle_revocations(struct api_request *rq, struct tt_err *err)
{
    if (rq->http->method == TT_HTTP_POST) {
        return add_revocation(rq, err);
    }
    api_barrier(rq, list_revocations);
    return TT_OK;
}

/* ---- join tokens ---- */

static int list_tokens(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR("t/tokens/"), TT_STR("t/tokens0"), 0, &scan, err);
    if (r) {
        return r;
    }
    uint64_t now_ms = tt_clock_wall_ms(rq->worker->api->config.clock);
    struct tt_buf *buf = &rq->worker->text;
    struct tt_json_writer w;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "tokens");
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        struct tt_join_token_stored token;
        char stamp[TT_TIME_TEXT_SIZE];
        if (tt_join_stored_parse(item->value.bytes, &token, NULL) == TT_OK &&
            now_ms < token.expires_ms &&
            item->mod_revision > api_revoked_at(version, token.role, token.name)) {
            tt_json_object(&w, NULL);
            tt_json_c(&w, "id", token.id);
            tt_json_c(&w, "role", tt_role_name(token.role));
            tt_json_c(&w, "name", token.name);
            tt_json_str(&w, "expires", tt_str(stamp, tt_time_format(token.expires_ms, stamp)));
            tt_json_object_end(&w);
        }
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    if (!tt_buf_ok(buf)) {
        return api_no_memory(err);
    }
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

static int handle_list_tokens(struct api_request *rq, struct tt_err *err)
{
    (void)err; /* list_tokens reports the errors */
    api_barrier(rq, list_tokens);
    return TT_OK;
}

/* Deletes the token's row, unless a join has consumed it. */
static int revoke_token(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    struct tt_str key;
    int r = parse_body(rq, &doc, err);
    if (r == TT_OK) {
        struct tt_str id = tt_json_mut_get_str(yyjson_mut_doc_get_root(doc), "id");
        r = api_row_key(rq, TT_STR("tokens"), id, &key, err);
    }
    if (r) {
        return r;
    }
    const struct tt_item *item = tt_version_get(version, key);
    if (item == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "no unused token has this ID; run \"tuttictl pki tokens\" to list them. If "
                       "a machine has used the token, revoke that machine's identity");
    }
    const struct tt_compare unused = {key, item->mod_revision};
    const struct tt_txn_op op = {.kind = TT_OP_DELETE, .key = key};
    const struct tt_txn txn = {.compares = &unused,
                               .compare_count = 1,
                               .ops = &op,
                               .op_count = 1,
                               .actor = rq->subject.actor,
                               .impersonator = rq->subject.impersonator,
                               .verb = TT_STR("revoke")};
    return api_propose_txn(rq, &txn, revoked, err);
}

static int handle_revoke_token(struct api_request *rq, struct tt_err *err)
{
    (void)err; /* revoke_token reports the errors */
    api_barrier(rq, revoke_token);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/tokens", TT_HTTP_GET, TT_ACCESS_ADMIN, handle_list_tokens},
    {"/tutti/v1/tokens/revoke", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_revoke_token},
    {"/tutti/v1/certificates/revoked", TT_HTTP_GET, TT_ACCESS_REVOKED, handle_revocations},
    {"/tutti/v1/certificates/revoked", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_revocations},
};
const struct api_feature api_revoke_feature = {.name = "revocations", API_ROUTES(routes)};
