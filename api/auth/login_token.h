/* A login token is a ServiceAccount token that was issued in exchange for another one, and that its
 * holder can revoke. A revoked token has a row in the store until it has expired.
 *
 * Ownership: writes to the caller's buffer.
 * Thread: any.
 * Errors: reported through the buffer. */
#ifndef API_AUTH_LOGIN_TOKEN_H
#define API_AUTH_LOGIN_TOKEN_H

#include "api/auth/account_token.h"
#include "store/version.h"

#define TT_LOGIN_TOKEN_ID_PREFIX "login-"
#define TT_LOGIN_TOKEN_TABLE     "revokedtokens"
#define TT_LOGIN_TOKEN_ROWS      "t/" TT_LOGIN_TOKEN_TABLE "/"

bool tt_token_is_login(const struct tt_account_token *token);
/* Replaces the contents of `key` with the common prefix of the store keys of the namespace's
 * revoked tokens that expire at `expires_s` (Unix time). A namespace's keys sort by that time. */
void tt_login_token_rows(struct tt_str ns, uint64_t expires_s, struct tt_buf *key);
/* Replaces the contents of `key` with the key of the row that revokes `token`. */
void tt_login_token_row(const struct tt_account_token *token, struct tt_buf *key);
/* Returns TT_EUNAUTHORIZED if `token` is a login token that is revoked in `version`, or whose store
 * key does not fit in `scratch`, which is overwritten. */
int tt_login_token_check(const struct tt_version *version, const struct tt_account_token *token,
                         struct tt_buf *scratch, struct tt_err *err) TT_MUST_USE;

#endif
