/* Signs and verifies ServiceAccount tokens, using the claims that Kubernetes clients and relying
 * parties expect.
 *
 * A token is bound by uid to its ServiceAccount and, on request, to a Pod, Secret or Node. It
 * becomes invalid when that object is deleted, even if the name is reused (api/admission/token.h).
 *
 * Ownership: strings live in the given arena or are borrowed from the caller.
 * Thread: any.
 * Errors: TT_EUNAUTHORIZED describes the problem and never includes the token. */
#ifndef API_AUTH_ACCOUNT_TOKEN_H
#define API_AUTH_ACCOUNT_TOKEN_H

#include "api/auth/token_keys.h"

enum {
    TT_TOKEN_TTL_S_MIN = 600,
    TT_TOKEN_TTL_S_DEFAULT = 3600,
    TT_TOKEN_AUDIENCES_MAX = 16,
    TT_TOKEN_SKEW_S = 60, /* tolerated clock skew between servers */
};

/* An object that a token is bound to. Both members are "" if there is no binding. */
struct tt_token_object {
    struct tt_str name; /* in the token's namespace, except for a Node */
    struct tt_str uid;
};
struct tt_account_token {
    struct tt_str key_id; /* signing key; set only when reading */
    struct tt_str issuer; /* issuer of the signing key */
    struct tt_str audiences[TT_TOKEN_AUDIENCES_MAX];
    size_t audience_count;                    /* at least 1 */
    struct tt_str id;                         /* unique, for auditing */
    struct tt_str ns;                         /* of the ServiceAccount */
    struct tt_token_object account;           /* the ServiceAccount */
    struct tt_token_object pod, secret, node; /* bindings; node is informational if pod is set */
    uint64_t issued_s, expires_s;             /* Unix time */
};

/* Signs the ServiceAccount token with `key` and appends it to `buf` as a JWT. The issuer is taken
 * from the key. `token` must have at least one audience and the account's uid, and must expire
 * after it is issued. */
int tt_account_token_sign(const struct tt_token_key *key, const struct tt_account_token *token,
                          struct tt_buf *buf, struct tt_err *err) TT_MUST_USE;
/* Parses the JWT `text` into *ret_token and verifies its signature, issuer, form and validity at
 * `wall_ms` (Unix time). The caller must check the audience and the bound objects (token.h).
 * Returns TT_ENOTFOUND if its key is no longer live or is not in `keys`, which may be older than
 * the token. */
int tt_account_token_read(struct tt_arena *arena, const struct tt_token_keys *keys,
                          struct tt_str text, uint64_t wall_ms, struct tt_account_token *ret_token,
                          struct tt_err *err) TT_MUST_USE;
bool tt_account_token_has_audience(const struct tt_account_token *token, struct tt_str audience);

#endif
