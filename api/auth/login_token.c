/* Names the rows of revoked login tokens: t/revokedtokens/NAMESPACE:EXPIRY:ID. The expiry is in
 * hexadecimal with a fixed width. */
#include "api/auth/login_token.h"

#include <endian.h>

bool tt_token_is_login(const struct tt_account_token *token)
{
    return tt_str_starts(token->id, TT_STR(TT_LOGIN_TOKEN_ID_PREFIX));
}

void tt_login_token_rows(struct tt_str ns, uint64_t expires_s, struct tt_buf *key)
{
    uint64_t big_endian = htobe64(expires_s);
    char hex[2 * sizeof big_endian + 1];
    tt_buf_reset(key);
    tt_buf_c(key, TT_LOGIN_TOKEN_ROWS);
    tt_buf_str(key, ns);
    tt_buf_char(key, ':');
    tt_buf_append(key, hex, tt_hex_encode(&big_endian, sizeof big_endian, hex));
    tt_buf_char(key, ':');
}

void tt_login_token_row(const struct tt_account_token *token, struct tt_buf *key)
{
    tt_login_token_rows(token->ns, token->expires_s, key);
    tt_buf_str(key, token->id);
}

int tt_login_token_check(const struct tt_version *version, const struct tt_account_token *token,
                         struct tt_buf *scratch, struct tt_err *err)
{
    if (!tt_token_is_login(token)) {
        return TT_OK;
    }
    tt_login_token_row(token, scratch);
    return tt_buf_ok(scratch) && tt_version_get(version, tt_buf_view(scratch)) == NULL
               ? TT_OK
               : TT_FAIL(err, TT_EUNAUTHORIZED, "the bearer token was revoked");
}
