/* Happy path: the guard puts the session's credential in the request's authorization, its digest
 * names a row, and the row names the user. An open request is confirmed twice a second together
 * with those that have a bearer token (guard.c), so streams and terminals end with their session.
 *
 * Failure: a row from before a restore or a recovery is invalid, because the sign-outs and
 * revocations that followed the backup are lost. */
#include "api/serve/console/session.h"

#include "api/browser/credential.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "lib/json/json.h"

enum { ID_DIGITS = API_CONSOLE_EXPIRY_DIGITS + API_CONSOLE_USER_DIGITS, ROW_SIZE_MAX = 12 << 10 };

bool api_is_console(const struct tt_api_worker *worker, const struct tt_http_exchange *ex)
{
    return worker->console_server != NULL && tt_http_exchange_server(ex) == worker->console_server;
}

/* ---- rows ---- */

static struct tt_str row_key(struct tt_arena *arena, struct tt_str secret)
{
    char digest[TT_BROWSER_DIGEST_SIZE];
    tt_browser_digest(secret, digest);
    return tt_str_c(tt_arena_printf(arena, API_CONSOLE_ROWS "%.*s:%s",
                                    TT_STR_ARG(tt_str_head(secret, ID_DIGITS)), digest));
}

int api_console_put(struct api_request *rq, struct tt_version *version, struct tt_str secret,
                    const struct api_session *session, struct tt_txn_op *ret_op, struct tt_err *err)
{
    char store_id[TT_STORE_ID_SIZE];
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    api_store_id(rq->worker->api, version, store_id);
    tt_buf_init(&text, ROW_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "user", session->user);
    tt_json_strs(&w, "groups", session->groups, session->group_count);
    tt_json_str(&w, "serial", session->serial);
    tt_json_str(&w, "issuer", session->issuer);
    tt_json_c(&w, "storeId", store_id);
    tt_json_u64(&w, "revision", session->revision);
    tt_json_u64(&w, "expires", session->expires_s);
    tt_json_object_end(&w);
    if (!tt_buf_ok(&text)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the user has too many groups for a session: select them with filter() in "
                       "the OIDCIssuer's spec.groups");
    }
    *ret_op = (struct tt_txn_op){
        .kind = TT_OP_PUT,
        .key = row_key(rq->arena, secret),
        .value = {.codec = TT_CODEC_RECORD,
                  .bytes = tt_str_c(tt_arena_strndup(rq->arena, text.ptr, text.len))}};
    return ret_op->key.len > 0 && ret_op->value.bytes.len > 0 ? TT_OK : api_no_memory(err);
}

/* Returns the row `prefix` + `name`, or NULL. */
static const struct tt_item *get_row(struct api_request *rq, struct tt_version *version,
                                     const char *prefix, struct tt_str name)
{
    struct tt_buf *key = &rq->worker->key;
    tt_buf_reset(key);
    tt_buf_c(key, prefix);
    tt_buf_str(key, name);
    return name.len > 0 ? tt_version_get(version, tt_buf_view(key)) : NULL;
}

int api_console_confirm(struct api_request *rq, struct tt_version *version,
                        const struct api_session *session, struct tt_err *err)
{
    uint64_t expires_s = 0;
    struct tt_str digits = tt_str_head(tt_str_skip(session->key, sizeof API_CONSOLE_ROWS - 1),
                                       API_CONSOLE_EXPIRY_DIGITS);
    if (!tt_str_to_u64(digits, &expires_s) ||
        tt_clock_wall_ms(rq->worker->api->config.clock) / 1000 >= expires_s) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the session has expired: sign in again");
    }
    if (tt_version_get(version, session->key) == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "the session has ended: sign in again");
    }
    const struct tt_item *revocation = get_row(rq, version, "t/revocations/user.", session->user);
    if ((revocation != NULL && revocation->mod_revision > session->revision) ||
        get_row(rq, version, "t/revocations/", session->serial) != NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the session's identity was revoked");
    }
    const struct tt_item *issuer =
        get_row(rq, version, "o/auth.tutti.dev/oidcissuers//", session->issuer);
    if (session->issuer.len > 0 &&
        (issuer == NULL || issuer->create_revision > session->revision)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the session's OIDCIssuer was deleted");
    }
    return TT_OK;
}

static int read_row(struct api_request *rq, struct tt_version *version, struct api_session *session,
                    struct tt_err *err)
{
    char store_id[TT_STORE_ID_SIZE];
    yyjson_doc *doc = NULL;
    int r = tt_json_read(rq->arena, session->item->value.bytes, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc), *list = tt_json_get(root, "groups");
    api_store_id(rq->worker->api, version, store_id);
    if (!tt_str_eq_c(tt_json_get_str(root, "storeId"), store_id)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the cluster was restored: sign in again");
    }
    size_t count = yyjson_arr_size(list);
    struct tt_str *groups = tt_arena_alloc(rq->arena, (count + 1) * sizeof *groups);
    if (groups == NULL) {
        return api_no_memory(err);
    }
    for (size_t i = 0; i < count; i++) {
        groups[i] = tt_json_str_of(yyjson_arr_get(list, i));
    }
    groups[count] = TT_STR("system:authenticated"); /* for the subject only */
    session->user = tt_json_get_str(root, "user");
    session->groups = groups;
    session->group_count = count;
    session->serial = tt_json_get_str(root, "serial");
    session->issuer = tt_json_get_str(root, "issuer");
    session->revision = (uint64_t)tt_json_get_i64(root, "revision", 0);
    session->expires_s = (uint64_t)tt_json_get_i64(root, "expires", 0);
    return TT_OK;
}

int api_console_find(struct api_request *rq, struct tt_version *version, struct tt_str secret,
                     struct api_session *ret_session, struct tt_err *err)
{
    if (secret.len <= ID_DIGITS) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the request has no valid session: sign in again");
    }
    *ret_session = (struct api_session){.key = row_key(rq->arena, secret)};
    ret_session->item = tt_version_get(version, ret_session->key);
    int r = ret_session->item != NULL ? read_row(rq, version, ret_session, err) : TT_OK;
    return r != TT_OK ? r : api_console_confirm(rq, version, ret_session, err);
}

/* ---- requests ---- */

/* Sets the subject that a certificate of the same user and groups would have. */
static int authenticate(struct api_request *rq, struct tt_version *version,
                        struct tt_str credential, struct tt_err *err)
{
    enum { URI_SIZE = sizeof((struct tt_peer_identity *)NULL)->uri };
    struct api_session *session = tt_arena_alloc(rq->arena, sizeof *session);
    char *uri = tt_arena_alloc(rq->arena, URI_SIZE);
    if (session == NULL || uri == NULL) {
        return api_no_memory(err);
    }
    TT_AUTO(tt_version) newest = version ? NULL : tt_store_version(rq->worker->api->config.store);
    int r = api_console_find(rq, version ? version : newest, credential, session, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_identity_format(rq->worker->api->config.cluster_name, TT_IDENTITY_USER, session->user,
                           uri, URI_SIZE, err);
    if (r != TT_OK) {
        return r;
    }
    rq->session = session;
    rq->subject = (struct tt_subject){.kind = TT_SUBJECT_USER,
                                      .user = session->user,
                                      .uid = tt_str_c(uri),
                                      .groups = session->groups,
                                      .group_count = (uint32_t)session->group_count + 1,
                                      .node = TT_STR(""),
                                      .site = TT_STR(""),
                                      .actor = tt_str_c(uri),
                                      .impersonator = TT_STR(""),
                                      .expires_ms = session->expires_s * 1000};
    tt_http_authenticate(rq->ex, rq->subject.actor);
    return TT_OK;
}

int api_console_identify(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    tt_list_remove(&rq->bearer_link); /* from an earlier attempt */
    rq->session = NULL;
    if (!tt_subject_from_peer(rq->arena, NULL, &rq->subject)) {
        return api_no_memory(err);
    }
    if (tt_str_starts(rq->http->path, TT_STR(TT_BROWSER_FILES_PATH "/"))) {
        return TT_OK;
    }
    int r = authenticate(rq, version, rq->http->authorization, err);
    if (r == TT_ENOTFOUND && version != NULL) {
        r = err->code = TT_EUNAUTHORIZED;
    }
    if (r == TT_EUNAUTHORIZED && tt_str_starts(rq->http->path, TT_STR("/auth/"))) {
        tt_err_init(err);
        return TT_OK;
    }
    if (r == TT_OK) {
        rq->uses_rbac = tt_auth_uses_rbac(&rq->subject);
        tt_list_push_back(&rq->worker->bearers.requests, &rq->bearer_link);
    }
    return r;
}

void api_console_announce(struct api_request *rq)
{
    struct tt_str credential =
        tt_browser_credential(rq->worker->api->config.console_origin, rq->http, rq->arena);
    TT_IGNORE(authenticate(rq, NULL, credential, NULL));
}
