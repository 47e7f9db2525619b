/* JSONPath: .name ['name'] [3] [-1] [1:3] [*] ['a','b'] [?(@.price < 10 && @.name)] ..name
 *
 * A path is parsed once and then looked up in any document. What stands before the first step ($,
 * @, a variable's name) is the caller's business: the text of a path begins behind it, and "" is
 * the root itself.
 * A path is definite when it can lead to one value at most (names and indexes only); it is a
 * reference, a place to write to, when its indexes count from the front as well.
 * Documents are borrowed and never changed: tt_json_path_put builds a new root that shares all that
 * stays (tt_json_share says what that asks of both).
 *
 * Ownership: paths and what is found lie in the given arena. Thread: one per arena.
 * Errors: TT_EBADREQUEST (a malformed path, with its place), TT_ETOOLARGE (more steps than allowed,
 * arena full). */
#ifndef LIB_JSON_PATH_H
#define LIB_JSON_PATH_H

#include "lib/json/json.h"

enum { TT_JSON_PATH_STEPS_MAX = 64 };

struct tt_json_path;
int tt_json_path_parse(struct tt_arena *arena, struct tt_str text, const struct tt_json_path **ret,
                       struct tt_err *err) TT_MUST_USE;
bool tt_json_path_is_definite(const struct tt_json_path *path);
bool tt_json_path_is_reference(const struct tt_json_path *path);

/* The value a definite path leads to; NULL when there is none. */
yyjson_mut_val *tt_json_path_get(const struct tt_json_path *path, yyjson_mut_val *root);

struct tt_json_found {
    yyjson_mut_val **items; /* in the order of the document; NULL while count is 0 */
    size_t count;           /* of items */
};
/* All values any path leads to. *budget counts values looked at down to 0, so that one budget can
 * hold for many look-ups. */
int tt_json_path_find(struct tt_arena *arena, const struct tt_json_path *path, yyjson_mut_val *root,
                      size_t *budget, struct tt_json_found *ret, struct tt_err *err) TT_MUST_USE;

/* The order that filters go by: two numbers by value or two strings by their bytes; *ret is below,
 * at or above 0. False: values of other types have none. */
bool tt_json_compare(yyjson_mut_val *a, yyjson_mut_val *b, int *ret);

/* Another value of the same content, for a second place: a value can be in one container only. Both
 * share what is below, so neither may be changed from then on. NULL when the arena is full. */
yyjson_mut_val *tt_json_share(yyjson_mut_doc *doc, yyjson_mut_val *val);
/* A root like the given one in which the reference leads to val; missing objects on the way are
 * made. TT_ECONFLICT: something else stands in the way, or an index beyond its list. */
int tt_json_path_put(yyjson_mut_doc *doc, const struct tt_json_path *path, yyjson_mut_val *root,
                     yyjson_mut_val *val, yyjson_mut_val **ret_root,
                     struct tt_err *err) TT_MUST_USE;

#endif
