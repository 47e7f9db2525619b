/* Fuzzes event patterns. The input is a JSON array of a pattern and an event. */
#include "lib/event_pattern/pattern.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 32 << 20);
    yyjson_mut_doc *doc = NULL;
    struct tt_pattern_result result;
    if (tt_json_parse(arena, tt_str((const char *)data, size), TT_JSON_DUPLICATES_REJECT, NULL,
                      &doc, NULL) != TT_OK) {
        return 0;
    }
    yyjson_mut_val *pair = yyjson_mut_doc_get_root(doc), *pattern = yyjson_mut_arr_get(pair, 0);
    if (tt_pattern_check(pattern, NULL) == TT_OK &&
        tt_pattern_match(pattern, yyjson_mut_arr_get(pair, 1), &result, NULL) == TT_OK) {
        TT_ASSERT(tt_utf8_valid(tt_str_c(result.field)));
    }
    return 0;
}
