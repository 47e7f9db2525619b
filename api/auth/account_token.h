/* The tokens of ServiceAccounts: what they say, in the claims that Kubernetes' clients and those
 * who trust our issuer read.
 *
 * A token is bound by uid to its ServiceAccount and, when asked for, to a Pod, a Secret or a Node:
 * it is dead once that object is gone, whatever bears the name since (api/admission/token.h).
 * Ownership: texts lie in the arena given, or borrow from the caller's. Thread: any.
 * Errors: TT_EUNAUTHORIZED says what is wrong with a token, never its text. */
#ifndef API_AUTH_ACCOUNT_TOKEN_H
#define API_AUTH_ACCOUNT_TOKEN_H

#include "api/auth/token_keys.h"

enum {
    TT_TOKEN_LIFE_S_MIN = 600,
    TT_TOKEN_LIFE_S_DEFAULT = 3600,
    TT_TOKEN_AUDIENCES_MAX = 16,
    TT_TOKEN_SKEW_S = 60, /* servers' clocks may differ by so much */
};

/* An object that a token is bound to; both "" when it is not. */
struct tt_token_object {
    struct tt_str name; /* in the token's namespace, but for a Node */
    struct tt_str uid;  /* which of all that bore the name */
};
struct tt_account_token {
    struct tt_str key_id;                            /* of the key it was signed with; read only */
    struct tt_str issuer;                            /* of the key that signed it */
    struct tt_str audiences[TT_TOKEN_AUDIENCES_MAX]; /* whom it is for */
    size_t audience_count;                           /* at least 1 */
    struct tt_str id;                                /* unique; for the record */
    struct tt_str ns;                                /* of the ServiceAccount */
    struct tt_token_object account;                  /* the ServiceAccount */
    struct tt_token_object pod, secret, node; /* bound to; of a pod's token node only tells */
    uint64_t issued_s, expires_s;             /* Unix time */
};

/* Appends the signed token; issuer is that of the key. */
int tt_account_token_sign(const struct tt_token_key *key, const struct tt_account_token *token,
                          struct tt_buf *buf, struct tt_err *err) TT_MUST_USE;
/* Signature, issuer, times and form. TT_ENOTFOUND: signed by a key that is not in the set, which
 * may be older than the token. */
int tt_account_token_read(struct tt_arena *arena, const struct tt_token_keys *keys,
                          struct tt_str text, uint64_t wall_ms, struct tt_account_token *ret_token,
                          struct tt_err *err) TT_MUST_USE;
bool tt_account_token_is_for(const struct tt_account_token *token, struct tt_str audience);

#endif
