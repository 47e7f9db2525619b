/* Fuzzes bearer tokens. The input is used both as an untrusted token and as claims signed with a
 * trusted key, so that the code after signature verification is reached. An accepted token must
 * have every claim that callers rely on. */
#include "api/auth/account_token.h"
#include "api/auth/jwt.h"

#define NOW_MS UINT64_C(1800000000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_token(const struct tt_token_keys *keys, struct tt_str text)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 4 << 20);
    struct tt_account_token token;
    if (tt_account_token_read(arena, keys, text, NOW_MS, &token, NULL) == TT_OK) {
        TT_ASSERT(token.account.uid.len > 0 && token.account.name.len > 0 && token.ns.len > 0);
        TT_ASSERT(token.audience_count > 0 && token.audience_count <= TT_TOKEN_AUDIENCES_MAX);
        TT_ASSERT(token.expires_s > NOW_MS / 1000 && text.len <= TT_JWT_SIZE_MAX);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct tt_token_keys *keys;
    struct tt_str text = tt_str((const char *)data, size);
    TT_AUTO_BUF struct tt_buf token;
    if (keys == NULL) {
        int r = tt_token_keys_new(TT_STR("https://a"), NOW_MS, &keys, NULL);
        TT_ASSERT(r == TT_OK);
    }
    read_token(keys, text);
    tt_buf_init(&token, TT_JWT_SIZE_MAX);
    if (tt_jwt_sign(tt_token_keys_at(keys, 0)->key, text, &token, NULL) == TT_OK) {
        read_token(keys, tt_buf_view(&token));
    }
    return 0;
}
