/* Fuzzes JSONata expressions. Every result must be JSON that tutti can read again. */
#include "lib/jsonata/jsonata.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

static void ignore(void *context, const struct tt_jsonata_reference *reference)
{
    (void)context;
    (void)reference;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    static const char input[] =
        "{\"a\":[{\"b\":1,\"c\":[\"x\",\"é\"]},{\"b\":2.5,\"c\":[[],null]}]}";
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 64 << 20);
    TT_AUTO_BUF struct tt_buf json;
    struct tt_str text = tt_str((const char *)data, size);
    struct tt_rng rng;
    /* Varying the limits makes them interrupt every operation. */
    struct tt_jsonata_env env = {.rng = &rng,
                                 .budget = size % 4 == 0 ? 13 * size : 20000,
                                 .memory_size_max = size % 4 == 1 ? 211 * size : 1 << 20};
    yyjson_mut_val *result = NULL;
    yyjson_doc *read = NULL;
    tt_buf_init(&json, 1 << 20);
    tt_rng_seed(&rng, 1);
    int r = tt_json_parse(arena, TT_STR(input), TT_JSON_DUPLICATES_REJECT, NULL, &env.doc, NULL);
    TT_ASSERT(r == TT_OK);
    env.input = yyjson_mut_doc_get_root(env.doc);
    int checked = tt_jsonata_check(text, &(struct tt_jsonata_visitor){ignore, NULL}, NULL);
    if (tt_jsonata_evaluate(text, &env, &result, NULL) != TT_OK || result == NULL) {
        return 0;
    }
    TT_ASSERT(checked != TT_EINVALID);
    tt_json_mut_write(&json, result);
    if (tt_buf_ok(&json) && tt_json_check(result, 1 << 20, NULL) == TT_OK) {
        TT_ASSERT(tt_json_read(arena, tt_buf_view(&json), &read, NULL) == TT_OK);
    }
    return 0;
}
