/* Fuzzes CEL expressions: compiles, type-checks and evaluates the input. */
#include "model/schema/cel.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 8 << 20);
    const struct tt_str text = tt_str((const char *)data, size), name = TT_STR("self");
    uint64_t budget = 20000;
    yyjson_mut_doc *doc = NULL;
    struct tt_cel *cel = NULL;
    struct tt_cel_checked checked;
    struct tt_cel_value value;
    if (!tt_utf8_valid(text) ||
        tt_schema_cel_compile(arena, text, &(struct tt_cel_names){&name, 1}, &cel, NULL) != TT_OK ||
        tt_json_parse(arena, TT_STR("{\"a\":[1,0.5,\"\",null],\"b\":{\"c\":\"d\"}}"),
                      TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) != TT_OK) {
        return 0;
    }
    const struct tt_cel_value self = tt_cel_json(yyjson_mut_doc_get_root(doc));
    TT_IGNORE(tt_cel_check(arena, cel, NULL, &checked, NULL)); /* either outcome is valid */
    TT_IGNORE(tt_cel_eval(cel, &(struct tt_cel_run){arena, &self, &budget}, &value, NULL));
    return 0;
}
