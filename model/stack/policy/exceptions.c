/* Scans the exceptions, and parses only those whose text contains the policy's name. */
#include "model/stack/policy/exceptions.h"

#include "model/object/keys.h"

#define PREFIX "o/" TT_POLICY_GROUP "/" TT_POLICY_EXCEPTIONS

enum { ARENA_CHUNK = 4 << 10, ARENA_MAX = 32 << 20 };

static bool covers(const struct tt_item *item, const struct tt_exception_query *query)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    return tt_json_read(arena, item->value.bytes, &doc, NULL) == TT_OK &&
           tt_exception_covers(yyjson_doc_get_root(doc), query);
}

struct tt_str tt_exceptions_find(struct tt_version *version, const struct tt_exception_query *query)
{
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *item;
    struct tt_object_ref ref;
    /* '0' follows '/'. */
    int r = tt_scan_new(version, TT_STR(PREFIX "/"), TT_STR(PREFIX "0"), 0, &scan, NULL);
    while (r == TT_OK && (item = tt_scan_next(scan)) != NULL) {
        if (tt_str_find_str(item->value.bytes, query->policy) >= 0 && covers(item, query) &&
            tt_key_parse(item->key, &ref)) {
            return ref.name;
        }
    }
    return TT_STR("");
}
