/* Reads the literals that JSONPaths and the intrinsic functions of workflows have in common. */
#include "lib/json/path.h"

bool tt_json_path_parse_constant(yyjson_mut_doc *doc, struct tt_str text, yyjson_mut_val **ret)
{
    enum { CHUNK = 2 << 10, SCRATCH_MAX = 32 << 20 };
    TT_AUTO(tt_arena) scratch = tt_arena_new(CHUNK, SCRATCH_MAX);
    yyjson_mut_doc *parsed = NULL;
    if (tt_json_parse(scratch, text, TT_JSON_DUPLICATES_REJECT, NULL, &parsed, NULL) != TT_OK) {
        return false;
    }
    *ret = doc != NULL ? tt_json_copy(doc, yyjson_mut_doc_get_root(parsed)) : NULL;
    return true;
}

size_t tt_json_path_quoted_size(struct tt_str text)
{
    size_t at = 1;
    while (at < text.len && text.ptr[at] != text.ptr[0]) {
        at += text.ptr[at] == '\\' ? 2 : 1;
    }
    return at < text.len ? at + 1 : text.len;
}
