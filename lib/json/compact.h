/* Parses JSON that is kept for long, into memory of the exact size.
 *
 * tt_json_read leaves the text, spare capacity and outgrown buffers in its arena. A compact copy
 * takes 16 bytes for each key and value that is kept, plus its strings.
 *
 * Ownership: the caller frees the root value with tt_free.
 * Thread: any.
 * Errors: those of tt_json_read. */
#ifndef LIB_JSON_COMPACT_H
#define LIB_JSON_COMPACT_H

#include "lib/json/json.h"

/* An object member, at any depth. */
struct tt_json_compact_member {
    struct tt_str section; /* key of the top-level member that contains it, or its own */
    struct tt_str key;
    size_t depth; /* number of enclosing objects and arrays; 1 for a top-level member */
};
enum tt_json_compact_action { TT_JSON_KEEP, TT_JSON_DROP, TT_JSON_FIRST /* only its first item */ };

/* Parses `json` into one allocation of *ret_size bytes, with the members that `filter` keeps. */
int tt_json_compact_read(
    struct tt_str json,
    enum tt_json_compact_action (*filter)(const struct tt_json_compact_member *member),
    yyjson_val **ret_root, size_t *ret_size, struct tt_err *err) TT_MUST_USE;

#endif
