/* Fuzzes JSONPath. The first line of the input is the path, and the rest is the JSON document.
 * Every match must be part of the document, a definite path must match at most one value, and the
 * budget must bound all other evaluations. */
#include "lib/json/path.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 64 << 20);
    struct tt_str rest = tt_str((const char *)data, size), line;
    const struct tt_json_path *path = NULL;
    struct tt_json_found found;
    yyjson_mut_doc *doc = NULL;
    yyjson_mut_val *root = NULL;
    size_t budget = 10000;
    if (!tt_str_cut(&rest, '\n', &line) ||
        (size % 2 == 0 ? tt_json_path_parse : tt_json_path_parse_jayway)(arena, line, &path,
                                                                         NULL) != TT_OK ||
        tt_json_parse(arena, rest, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) != TT_OK) {
        return 0;
    }
    if (tt_json_path_find(arena, path, yyjson_mut_doc_get_root(doc), &budget, &found, NULL) !=
        TT_OK) {
        return 0;
    }
    if (tt_json_path_is_definite(path)) {
        yyjson_mut_val *val = tt_json_path_get(path, yyjson_mut_doc_get_root(doc));
        TT_ASSERT(found.count == (val != NULL) && (val == NULL || found.items[0] == val));
    }
    if (tt_json_path_is_reference(path) &&
        tt_json_path_put(doc, path, yyjson_mut_doc_get_root(doc), yyjson_mut_true(doc), &root,
                         NULL) == TT_OK) {
        TT_ASSERT(yyjson_mut_is_true(tt_json_path_get(path, root)));
    }
    return 0;
}
