/* Serves Kubernetes login and the operations on the caller's own token.
 *
 * Happy path: login exchanges a ServiceAccount token for a login token (api/auth/login_token.h)
 * with the same account and bindings, which expires no later. Nothing is stored until the token is
 * revoked. Failure: a token for another audience is rejected, because its audience could otherwise
 * turn it into a token for this API. */
#include "api/auth/jwt.h"
#include "api/auth/login_token.h"
#include "api/serve/audit/audit.h"
#include "api/serve/throttle.h"
#include "api/vault/call.h"
#include "base/intmath.h"
#include "base/rng.h"
#include "store/usage.h"

enum {
    TTL_S = 3600,
    REVOKED_MAX = 10000, /* unexpired revoked tokens per namespace */
    SWEEP_MAX = 32,      /* rows of expired tokens that one revocation deletes */
};

/* Returns the token of the request, or "" if a certificate authenticated it. */
static struct tt_str caller_token(const struct vault_call *call)
{
    struct tt_str rest = tt_str_trim(call->http->authorization), scheme;
    return call->rq->bearer != NULL && tt_str_cut(&rest, ' ', &scheme) ? tt_str_trim(rest)
                                                                       : TT_STR("");
}

static int64_t ttl_of(const struct vault_call *call, const struct tt_subject *subject)
{
    uint64_t now_ms = vault_now_ms(call);
    return (int64_t)((tt_u64_max(subject->expires_ms, now_ms) - now_ms) / 1000);
}

static yyjson_mut_val *auth_of(const struct vault_call *call, const struct tt_subject *subject,
                               struct tt_str token)
{
    return TT_JSON_BUILD(call->doc,
                         "{auth: {client_token: %, accessor: %, policies: [%],"
                         " token_policies: [%], metadata: {username: %}, lease_duration: %,"
                         " renewable: %, token_type: %, orphan: true}}",
                         TT_IN(token), TT_IN(""), TT_IN("default"), TT_IN("default"),
                         TT_IN(subject->user), TT_IN(ttl_of(call, subject)), TT_IN((bool)false),
                         TT_IN("service"));
}

/* ---- login ---- */

/* The state of a call while api_throttle_login runs. */
struct login {
    struct tt_version *version;
    struct tt_account_token token;
};

/* Returns the code of a login whose token check returned `r`. Keeps the message of the error. */
static int login_code(int r, struct tt_err *err)
{
    if (r == TT_ENOTFOUND) {
        r = err->code = TT_EUNAUTHORIZED;
    }
    return r;
}

static int verify_jwt(struct api_request *rq, struct tt_version *version, struct tt_str jwt,
                      struct tt_account_token *ret_token, struct tt_err *err)
{
    int r = api_token_verify(rq->worker, version, rq->arena, jwt, ret_token, err);
    if (r != TT_OK) {
        return login_code(r, err);
    }
    if (!api_token_has_api_audience(ret_token)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the token has the wrong audience: expected %.*s",
                       TT_STR_ARG(ret_token->issuer));
    }
    /* The new token would outlive the revocation of this one. */
    return tt_token_is_login(ret_token)
               ? TT_FAIL(err, TT_EUNAUTHORIZED, "a token from a login cannot be used to log in")
               : TT_OK;
}

/* Returns the store key of the token's ServiceAccount, or "" if the arena is full. */
static struct tt_str account_key(const struct api_request *rq, const struct tt_account_token *token)
{
    return tt_str_c(tt_arena_printf(rq->arena, "o/core/serviceaccounts/%.*s/%.*s",
                                    TT_STR_ARG(token->ns), TT_STR_ARG(token->account.name)));
}

static int respond_login(struct api_request *rq, struct tt_err *err)
{
    struct vault_call *call = rq->dialect_op;
    (void)err;
    vault_respond(call, 200, call->state);
    return TT_OK;
}

static int issue_token(struct api_request *rq, struct tt_err *err)
{
    struct vault_call *call = rq->dialect_op;
    const struct login *state = TT_TAKE(call->state);
    const struct tt_token_keys *keys = NULL;
    struct tt_account_token token = state->token;
    struct tt_subject subject;
    char uuid[TT_UUID_TEXT_SIZE];
    TT_AUTO_BUF struct tt_buf text;
    int r;
    tt_buf_init(&text, TT_JWT_SIZE_MAX);
    if ((r = api_token_check_objects(rq->worker, state->version, &token, err)) != TT_OK ||
        (r = api_token_keys(rq->worker, state->version, &keys, err)) != TT_OK) {
        return login_code(r, err);
    }
    const struct tt_token_key *key = tt_token_keys_at(keys, 0);
    tt_uuid_v4(uuid);
    token.id = tt_str_c(tt_arena_printf(rq->arena, TT_LOGIN_TOKEN_ID_PREFIX "%s", uuid));
    token.audiences[0] = tt_str_c(key->issuer);
    token.audience_count = 1;
    token.issued_s = tt_u64_min(vault_now_ms(call) / 1000, token.expires_s - 1);
    token.expires_s = tt_u64_min(token.expires_s, token.issued_s + TTL_S);
    if (token.id.len == 0 || !api_token_subject(rq->arena, &token, &subject)) {
        return api_no_memory(err);
    }
    r = tt_account_token_sign(key, &token, &text, err);
    if (r != TT_OK) {
        return r;
    }
    call->state = auth_of(call, &subject, tt_buf_view(&text));
    const struct tt_audit_event event = {
        .verb = TT_STR("login"), .user = subject.user, .key = account_key(rq, &token)};
    return api_audit_commit(rq, &event, respond_login, err);
}

/* Charges the login to the token's namespace. An invalid token is charged to no account, because
 * anyone could use up the share of that account. */
static int exchange(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct vault_call *call = rq->dialect_op;
    struct login *state = tt_arena_alloc(rq->arena, sizeof *state);
    if (state == NULL) {
        return api_no_memory(err);
    }
    struct tt_str jwt = tt_str_trim(tt_json_mut_get_text(call->in, "jwt"));
    int r = verify_jwt(rq, version, jwt, &state->token, err);
    if (r != TT_OK) {
        return r;
    }
    state->version = version;
    call->state = state;
    return api_throttle_login(rq, state->token.ns, issue_token, err);
}

static void login(struct vault_call *call)
{
    if (tt_json_mut_get_text(call->in, "jwt").len == 0) {
        vault_fail(call, 400, "missing jwt");
    } else {
        api_barrier(call->rq, exchange);
    }
}

/* ---- the caller's token ---- */

static void lookup_self(struct vault_call *call)
{
    const struct tt_subject *subject = &call->rq->subject;
    vault_respond_data(
        call, 200,
        TT_JSON_BUILD(call->doc,
                      "{id: %, accessor: %, display_name: %, policies: [%], meta: {username: %},"
                      " expire_time: %, ttl: %, renewable: %, orphan: true, num_uses: %, type: %}",
                      TT_IN(caller_token(call)), TT_IN(""), TT_IN(subject->user), TT_IN("default"),
                      TT_IN(subject->user), TT_IN(vault_time(call, subject->expires_ms)),
                      TT_IN(ttl_of(call, subject)), TT_IN((bool)false), TT_IN(0),
                      TT_IN("service")));
}

/* Reports the remaining lifetime, as Vault does for a token that has reached its maximum TTL. */
static void renew_self(struct vault_call *call)
{
    vault_respond(call, 200, auth_of(call, &call->rq->subject, caller_token(call)));
}

static int on_revoked(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    if (outcome->code != TT_OK) {
        return TT_FAIL(err, outcome->code, "the revocation could not be committed");
    }
    vault_respond_empty(rq->dialect_op);
    return TT_OK;
}

/* Proposes the token's row, and the deletion of some rows of its namespace that have expired. */
static int propose_revocation(struct api_request *rq, struct tt_version *version,
                              const struct tt_account_token *token, struct tt_err *err)
{
    struct tt_txn_op ops[SWEEP_MAX + 1];
    /* A leaked token must be revocable while disk space is low. REVOKED_MAX bounds the growth. */
    struct tt_txn txn = {
        .ops = ops, .actor = rq->subject.actor, .verb = TT_STR(TT_TXN_VERB_ESSENTIAL)};
    struct tt_bytes *command = NULL;
    const struct tt_item *item;
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_KEY_SIZE_MAX);
    tt_login_token_rows(token->ns, 0, &from);
    tt_login_token_rows(token->ns, UINT64_MAX, &to);
    uint64_t count = tt_version_count_range(version, tt_buf_view(&from), tt_buf_view(&to));
    tt_login_token_rows(token->ns, vault_now_ms(rq->dialect_op) / 1000 - TT_TOKEN_SKEW_S, &to);
    int r = tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    if (r != TT_OK) {
        return r;
    }
    while (txn.op_count < SWEEP_MAX && (item = tt_scan_next(scan)) != NULL) {
        ops[txn.op_count++] = (struct tt_txn_op){.kind = TT_OP_DELETE, .key = item->key};
    }
    if (count >= REVOKED_MAX && txn.op_count == 0) {
        return TT_FAIL(err, TT_EBUSY, "the namespace has revoked %d tokens within an hour",
                       REVOKED_MAX);
    }
    tt_login_token_row(token, &rq->worker->key);
    ops[txn.op_count++] =
        (struct tt_txn_op){.kind = TT_OP_PUT,
                           .key = tt_buf_view(&rq->worker->key),
                           .value = {.codec = TT_CODEC_RECORD, .bytes = TT_STR("{}")}};
    const struct tt_audit_event event = {.verb = TT_STR("logout"), .key = account_key(rq, token)};
    r = api_audit_encode(rq, &txn, &event, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, on_revoked);
    }
    return r;
}

static int revoke_token(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_account_token token;
    int r =
        api_token_read(rq->worker, version, rq->arena, caller_token(rq->dialect_op), &token, NULL);
    if (r != TT_OK || !tt_token_is_login(&token)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "only a valid token from auth/kubernetes/login can be revoked here");
    }
    return propose_revocation(rq, version, &token, err);
}

static void revoke_self(struct vault_call *call)
{
    api_barrier(call->rq, revoke_token);
}

const struct vault_route vault_token_routes[] = {
    {"auth/kubernetes/login", VAULT_WRITE, login},
    {"auth/token/lookup-self", VAULT_READ, lookup_self},
    {"auth/token/renew-self", VAULT_WRITE, renew_self},
    {"auth/token/revoke-self", VAULT_WRITE, revoke_self},
    {NULL, VAULT_READ, NULL},
};
