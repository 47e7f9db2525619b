/* Creates and ends the sessions of the console listener, and issues tickets for them
 * (api/serve/console/session.h).
 *
 * An OIDC sign-in keeps no state on the server, so its steps may go to different servers. The page
 * keeps the PKCE verifier, from which the state and the nonce are derived. Every new row deletes
 * expired ones, so an idle cluster writes nothing.
 *
 * Failure: a credential is returned only after its row and its audit record are committed. Of two
 * concurrent uses of a ticket, one fails. */
#include <inttypes.h>
#include <openssl/sha.h>

#include "api/browser/credential.h"
#include "api/routes/auth/oidc.h"
#include "api/routes/auth/oidc_provider.h"
#include "api/routes/features.h"
#include "api/serve/audit/audit.h"
#include "api/serve/console/session.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "base/json.h"

enum { ROWS_MAX = 20000, USER_ROWS_MAX = 32, OPS_MAX = 100 };

struct sign_in {
    yyjson_mut_val *body;
    struct tt_str verifier; /* PKCE */
    struct tt_str secret;   /* the new credential or ticket; "" for a sign-out */
    uint64_t expires_s;     /* of that secret */
    struct tt_compare ticket;
    struct tt_txn_op ops[OPS_MAX];
    size_t op_count;
};

static const struct tt_browser_origin *origin_of(const struct api_request *rq)
{
    return rq->worker->api->config.console_origin;
}

static uint64_t now_s(const struct api_request *rq)
{
    return tt_clock_wall_ms(rq->worker->api->config.clock) / 1000;
}

static struct tt_json_writer begin_response(struct api_request *rq)
{
    struct tt_json_writer w;
    tt_buf_reset(&rq->worker->text);
    tt_json_begin(&w, &rq->worker->text);
    tt_json_object(&w, NULL);
    return w;
}

static int end_response(struct api_request *rq, struct tt_json_writer *w)
{
    tt_json_object_end(w);
    api_respond_json(rq, 200, tt_buf_view(&rq->worker->text));
    return TT_OK;
}

/* ---- rows ---- */

static int on_committed(struct api_request *rq, const struct api_outcome *outcome,
                        struct tt_err *err)
{
    const struct sign_in *op = rq->op;
    if (outcome->code == TT_ECONFLICT) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the sign-in link was already used");
    }
    if (outcome->code != TT_OK) {
        return TT_FAIL(err, outcome->code, "the session could not be stored: try again");
    }
    if (!api_is_console(rq->worker, rq->ex)) {
        struct tt_json_writer w = begin_response(rq);
        tt_json_c(&w, "url", origin_of(rq)->url);
        tt_json_str(&w, "ticket", op->secret);
        return end_response(rq, &w);
    }
    struct tt_http_exchange *ex = rq->ex;
    uint64_t lifetime_s = op->expires_s - tt_u64_min(op->expires_s, now_s(rq));
    api_request_end(rq, 200);
    tt_browser_respond_credential(ex, origin_of(rq), op->secret, lifetime_s);
    return TT_OK;
}

static int commit(struct api_request *rq, const char *verb, struct tt_str user, struct tt_err *err)
{
    const struct sign_in *op = rq->op;
    const struct tt_txn txn = {.compares = &op->ticket,
                               .compare_count = op->ticket.key.len > 0,
                               .ops = op->ops,
                               .op_count = op->op_count,
                               .actor = rq->subject.actor,
                               .verb = tt_str_c(verb)};
    const struct tt_audit_event event = {.verb = tt_str_c(verb), .user = user, .code = 200};
    struct tt_bytes *command = NULL;
    int r = api_audit_encode(rq, &txn, &event, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, on_committed);
    }
    return r;
}

static void add_delete(struct sign_in *op, struct tt_str key)
{
    if (op->op_count < OPS_MAX) {
        op->ops[op->op_count++] = (struct tt_txn_op){.kind = TT_OP_DELETE, .key = key};
    }
}

/* Deletes expired rows, and those of the user that expire first if they have too many. */
static int make_room(struct api_request *rq, struct tt_version *version, struct tt_str user_hash,
                     struct tt_err *err)
{
    struct sign_in *op = rq->op;
    struct tt_str own[USER_ROWS_MAX - 1];
    size_t own_count = 0, count = 0;
    const uint64_t now = now_s(rq);
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR(API_CONSOLE_ROWS), TT_STR("t/console0"), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_str id = tt_str_skip(item->key, sizeof API_CONSOLE_ROWS - 1);
        uint64_t expires_s = 0;
        if (tt_str_to_u64(tt_str_head(id, API_CONSOLE_EXPIRY_DIGITS), &expires_s) &&
            expires_s <= now) {
            add_delete(op, item->key);
        } else if (tt_str_starts(tt_str_skip(id, API_CONSOLE_EXPIRY_DIGITS), user_hash)) {
            struct tt_str *slot = &own[own_count % (USER_ROWS_MAX - 1)];
            if (own_count++ >= USER_ROWS_MAX - 1) {
                add_delete(op, *slot);
            }
            *slot = item->key;
        } else if (++count >= ROWS_MAX) {
            return TT_FAIL(err, TT_EBUSY, "the cluster has %d console sessions: try again later",
                           ROWS_MAX);
        }
    }
    return r;
}

/* Stores a new credential or ticket for `session`, and responds with it. */
static int create(struct api_request *rq, struct tt_version *version,
                  const struct api_session *session, bool is_ticket, struct tt_err *err)
{
    struct sign_in *op = rq->op;
    char user[TT_BROWSER_DIGEST_SIZE], first[TT_BROWSER_SECRET_SIZE], key[TT_BROWSER_SECRET_SIZE];
    tt_browser_digest(session->user, user);
    user[API_CONSOLE_USER_DIGITS] = '\0';
    tt_browser_secret(first);
    tt_browser_secret(key);
    op->expires_s =
        tt_u64_min(session->expires_s, is_ticket ? now_s(rq) + TT_BROWSER_TICKET_S : UINT64_MAX);
    op->secret = tt_str_c(tt_arena_printf(rq->arena, "%0*" PRIu64 "%s%s%s%s",
                                          API_CONSOLE_EXPIRY_DIGITS, op->expires_s, user, first,
                                          is_ticket ? "" : ".", is_ticket ? "" : key));
    if (op->secret.len == 0) {
        return api_no_memory(err);
    }
    int r = api_console_put(rq, version, op->secret, session, &op->ops[op->op_count++], err);
    if (r != TT_OK) {
        return r;
    }
    r = make_room(rq, version, tt_str_c(user), err);
    return r != TT_OK ? r : commit(rq, is_ticket ? "create" : "login", session->user, err);
}

/* Sets rq->op for a route that only the console listener serves, or only the API listener. */
static int begin(struct api_request *rq, bool is_for_browsers, struct tt_err *err)
{
    if (api_is_console(rq->worker, rq->ex) != is_for_browsers) {
        return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
    }
    struct sign_in *op = rq->op = tt_arena_alloc(rq->arena, sizeof *op);
    if (op == NULL) {
        return api_no_memory(err);
    }
    tt_arena_hold_secret(rq->arena);
    *op = (struct sign_in){.body = oidc_parse(rq->arena, rq->http->body), .secret = TT_STR("")};
    return TT_OK;
}

/* ---- tickets ---- */

static int issue_ticket(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_peer_identity *peer = tt_http_peer(rq->ex);
    char store_id[TT_STORE_ID_SIZE];
    api_store_id(rq->worker->api, version, store_id);
    if (api_is_revoked(version, store_id, peer)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate is revoked");
    }
    const struct api_session session = {
        .user = rq->subject.user,
        .groups = rq->subject.groups,
        .group_count = peer->group_count, /* without system:authenticated */
        .serial = tt_str_c(peer->serial),
        .issuer = TT_STR(""),
        .revision = tt_version_revision(version),
        .expires_s = tt_u64_min(peer->not_after_ms / 1000, now_s(rq) + TT_BROWSER_SESSION_S)};
    return create(rq, version, &session, true, err);
}

/* A tenant can create any number of ServiceAccounts, so their tokens get no tickets. */
static int handle_ticket(struct api_request *rq, struct tt_err *err)
{
    const struct tt_peer_identity *peer = tt_http_peer(rq->ex);
    if (peer == NULL || peer->role != TT_IDENTITY_USER || rq->claims != NULL) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "a sign-in link requires a user's own client certificate: with a token or "
                       "--as, run \"tuttictl console\" without --link");
    }
    if (origin_of(rq) == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "this server has no console listener (--console-listen): run \"tuttictl "
                       "console\" without --link");
    }
    int r = begin(rq, false, err);
    if (r == TT_OK) {
        api_barrier(rq, issue_ticket);
    }
    return r;
}

static int redeem_ticket(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct sign_in *op = rq->op;
    struct tt_str ticket = tt_json_mut_get_text(op->body, "ticket");
    struct api_session session;
    if (tt_str_find(ticket, '.') >= 0 || /* a session's credential */
        api_console_find(rq, version, ticket, &session, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the sign-in link has expired or was already used");
    }
    op->ticket = (struct tt_compare){session.key, session.item->mod_revision};
    add_delete(op, session.key);
    return create(rq, version, &session, false, err);
}

/* ---- OIDC ---- */

/* Returns the base64url of the SHA-256 of `purpose` and the verifier. With an empty purpose, that
 * is the S256 challenge (RFC 7636, 4.2). */
static struct tt_str derive(struct api_request *rq, const char *purpose)
{
    const struct sign_in *op = rq->op;
    uint8_t digest[SHA256_DIGEST_LENGTH];
    const char *text = tt_arena_printf(rq->arena, "%s%.*s", purpose, TT_STR_ARG(op->verifier));
    char *out = tt_arena_alloc(rq->arena, tt_base64_encoded_size(sizeof digest) + 1);
    if (text == NULL || out == NULL) {
        return TT_STR("");
    }
    (void)SHA256((const uint8_t *)text, strlen(text), digest);
    return tt_str(out, tt_base64url_encode(digest, sizeof digest, out));
}

static int on_oidc_step(struct api_request *rq, struct tt_version *version,
                        const struct api_oidc_result *result, struct tt_err *err)
{
    const struct sign_in *op = rq->op;
    if (result->identity.user.len == 0) {
        if (!tt_str_starts(result->url, TT_STR("https://")) &&
            !tt_str_starts(result->url, TT_STR("http://"))) { /* the page navigates to it */
            return TT_FAIL(err, TT_EUNAVAILABLE, "the provider's endpoint is not an HTTP URL");
        }
        struct tt_json_writer w = begin_response(rq);
        tt_json_str(&w, "url", result->url);
        tt_json_str(&w, "verifier", op->verifier);
        return end_response(rq, &w);
    }
    char uri[sizeof((struct tt_peer_identity *)NULL)->uri];
    if (tt_identity_format(rq->worker->api->config.cluster_name, TT_IDENTITY_USER,
                           result->identity.user, uri, sizeof uri, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the user \"%.*s\" must be at most 127 characters of [A-Za-z0-9._:@+-]: "
                       "change the OIDCIssuer's spec.username",
                       TT_STR_ARG(tt_utf8_head(result->identity.user, 64)));
    }
    const struct api_session session = {
        .user = result->identity.user,
        .groups = result->identity.groups,
        .group_count = result->identity.group_count,
        .serial = TT_STR(""),
        .issuer = result->issuer,
        .revision = tt_version_revision(version),
        .expires_s = now_s(rq) + tt_u64_min(result->ttl_s, TT_BROWSER_SESSION_S)};
    return create(rq, version, &session, false, err);
}

static int start_oidc(struct api_request *rq, enum api_oidc_step step, struct tt_err *err)
{
    const struct sign_in *op = rq->op;
    bool is_code = step == API_OIDC_CODE;
    const struct api_oidc_grant grant = {
        .step = step,
        .issuer = tt_json_mut_get_text(op->body, "issuer"),
        .value = is_code ? tt_json_mut_get_text(op->body, "code") : derive(rq, "state:"),
        .verifier = is_code ? op->verifier : derive(rq, ""),
        .redirect_uri =
            tt_str_c(tt_arena_printf(rq->arena, "%s/auth/callback", origin_of(rq)->url)),
        .nonce = derive(rq, "nonce:")};
    return api_oidc_start(rq, &grant, on_oidc_step, err);
}

static int handle_authorize(struct api_request *rq, struct tt_err *err)
{
    char verifier[TT_BROWSER_SECRET_SIZE];
    int r = begin(rq, true, err);
    if (r != TT_OK) {
        return r;
    }
    tt_browser_secret(verifier);
    struct sign_in *op = rq->op;
    op->verifier = tt_str_c(tt_arena_printf(rq->arena, "%s", verifier));
    return op->verifier.len > 0 ? start_oidc(rq, API_OIDC_AUTHORIZE, err) : api_no_memory(err);
}

/* ---- /auth/session ---- */

static int handle_sign_in(struct api_request *rq, struct tt_err *err)
{
    int r = begin(rq, true, err);
    if (r != TT_OK) {
        return r;
    }
    struct sign_in *op = rq->op;
    op->verifier = tt_json_mut_get_text(op->body, "verifier");
    if (op->verifier.len == 0) {
        api_barrier(rq, redeem_ticket);
        return TT_OK;
    }
    if (!tt_str_eq(tt_json_mut_get_text(op->body, "state"), derive(rq, "state:"))) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "this browser tab did not start the sign-in");
    }
    return start_oidc(rq, API_OIDC_CODE, err);
}

static int handle_sign_out(struct api_request *rq, struct tt_err *err)
{
    int r = begin(rq, true, err);
    if (r != TT_OK) {
        return r;
    }
    if (rq->session == NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the session has already ended");
    }
    add_delete(rq->op, rq->session->key);
    return commit(rq, "logout", rq->session->user, err);
}

/* Responds with the session's user, if there is one, and the issuers that people can use. */
static int handle_describe(struct api_request *rq, struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    TT_AUTO(tt_scan) scan = NULL;
    int r = begin(rq, true, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_scan_new(version, TT_STR(OIDC_ISSUERS_FROM), TT_STR(OIDC_ISSUERS_TO), 0, &scan, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_json_writer w = begin_response(rq);
    if (rq->session != NULL) {
        tt_json_str(&w, "user", rq->session->user);
    }
    tt_json_array(&w, "issuers");
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        yyjson_mut_val *issuer = oidc_parse(rq->arena, item->value.bytes);
        if (tt_json_mut_get_text(issuer, "spec.clientID").len > 0) {
            tt_json_str(&w, NULL, tt_json_mut_get_text(issuer, "metadata.name"));
        }
    }
    tt_json_array_end(&w);
    return end_response(rq, &w);
}

static const struct api_route routes[] = {
    {TT_BROWSER_TICKETS_PATH, TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, handle_ticket},
    {TT_BROWSER_SESSION_PATH, TT_HTTP_GET, TT_ACCESS_PUBLIC, handle_describe},
    {TT_BROWSER_SESSION_PATH, TT_HTTP_POST, TT_ACCESS_PUBLIC, handle_sign_in},
    {TT_BROWSER_SESSION_PATH, TT_HTTP_DELETE, TT_ACCESS_PUBLIC, handle_sign_out},
    {"/auth/authorize", TT_HTTP_POST, TT_ACCESS_PUBLIC, handle_authorize},
};
const struct api_feature api_console_session_feature = {.name = "console sessions",
                                                        API_ROUTES(routes)};
