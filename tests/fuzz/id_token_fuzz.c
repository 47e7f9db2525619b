/* Fuzzes ID tokens and key sets. The input is a token, a newline and the JSON array of keys. */
#include "api/auth/id_token.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct tt_str keys = tt_str((const char *)data, size), token;
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 16 << 20);
    yyjson_mut_doc *doc = NULL;
    if (!tt_str_cut(&keys, '\n', &token) ||
        tt_json_parse(arena, keys, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) != TT_OK) {
        return 0;
    }
    const struct tt_str audience = TT_STR("tutti");
    const struct tt_id_token_check check = {.keys = yyjson_mut_doc_get_root(doc),
                                            .issuer = tt_id_token_issuer(arena, token),
                                            .audiences = &audience,
                                            .audience_count = 1};
    yyjson_mut_val *claims = NULL;
    if (tt_id_token_verify(arena, token, &check, &claims, NULL) == TT_OK) {
        TT_ASSERT(tt_json_mut_get_text(claims, "sub").len > 0);
    }
    return 0;
}
