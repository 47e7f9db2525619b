/* JSONPath: .name ['name'] [3] [-1] [1:3] [*] ['a','b'] [?(@.price < 10 && @.name)] ..name
 *
 * A path is parsed once and can then be applied to any document. The caller handles the root ($, @
 * or a variable name): a path's text starts after it, and "" is the root itself. A path is definite
 * if it selects at most one value (only names and indexes). It is a reference, which can be written
 * to, if it is definite and has no negative indexes.
 *
 * Ownership: paths and results are allocated in the given arena. Documents are borrowed and never
 * modified; tt_json_path_put builds a new root that shares the unchanged values (see
 * tt_json_share).
 * Thread: one per arena.
 * Errors: TT_EBADREQUEST for a malformed path, with its position; TT_ETOOLARGE if the budget or the
 * arena is exhausted. */
#ifndef LIB_JSON_PATH_H
#define LIB_JSON_PATH_H

#include "lib/json/json.h"

enum { TT_JSON_PATH_STEPS_MAX = 64 };

struct tt_json_path;
int tt_json_path_parse(struct tt_arena *arena, struct tt_str text, const struct tt_json_path **ret,
                       struct tt_err *err) TT_MUST_USE;
/* Parses a path in the dialect of Jayway JsonPath, which Step Functions uses. It also allows a dot
 * before "[", trailing whitespace and more characters in names. Filters may have unquoted strings,
 * lists, and the operators in, nin, subsetof, anyof, noneof, contains, size and empty. */
int tt_json_path_parse_jayway(struct tt_arena *arena, struct tt_str text,
                              const struct tt_json_path **ret, struct tt_err *err) TT_MUST_USE;
/* Returns the size, with its quotes, of the string that starts with the quote at the start of
 * `text`. A backslash escapes the next character. Returns text.len if the string does not end. */
size_t tt_json_path_quoted_size(struct tt_str text);
/* Parses the JSON `text` into a value of `doc`, which takes far less memory than a document for
 * each constant. Returns false if it is invalid. *ret is NULL if `doc` is NULL or full. */
bool tt_json_path_parse_constant(yyjson_mut_doc *doc, struct tt_str text, yyjson_mut_val **ret);
bool tt_json_path_is_definite(const struct tt_json_path *path);
bool tt_json_path_is_reference(const struct tt_json_path *path);

/* Returns the value in `root` that `path` selects, borrowed, or NULL if there is none. `path` must
 * satisfy tt_json_path_is_definite. */
yyjson_mut_val *tt_json_path_get(const struct tt_json_path *path, yyjson_mut_val *root);

struct tt_json_found {
    yyjson_mut_val **items; /* borrowed; a union such as [1,1] may repeat one; NULL: none */
    size_t count;
};
/* Finds all values that `path` selects. Decrements *budget for each value that it selects or
 * compares, and by a fraction for each one that it skips, so that several lookups can share one
 * budget. No match is TT_OK with a count of 0. Returns TT_ETOOLARGE if the budget or the arena runs
 * out. */
int tt_json_path_find(struct tt_arena *arena, const struct tt_json_path *path, yyjson_mut_val *root,
                      size_t *budget, struct tt_json_found *ret, struct tt_err *err) TT_MUST_USE;

/* Returns the cost of comparing `val` with another value, in the units of tt_json_path_find's
 * budget: one for each value in it, and more for long text and large objects. A result of at most
 * `cost_max` is exact; a greater one is only a lower bound. The estimate visits the values that it
 * counts, so the caller must charge it even if no comparison follows. */
size_t tt_json_compare_cost(yyjson_mut_val *val, size_t cost_max);
/* Compares two numbers by value or two strings bytewise, as filters do, and sets *ret to a
 * negative, zero or positive value. Returns false for other types. */
bool tt_json_compare(yyjson_mut_val *a, yyjson_mut_val *b, int *ret);

/* Returns a shallow copy of `val` for use in a second container, because a value can belong to only
 * one. Both share their children, so neither may be modified afterwards. Returns NULL if `val` is
 * NULL or the arena is exhausted. */
yyjson_mut_val *tt_json_share(yyjson_mut_doc *doc, yyjson_mut_val *val);
/* Builds in *ret_root a copy of `root` with `val` at the single location that `path` names,
 * creating missing intermediate objects. The copy shares unchanged values with `root` and attaches
 * `val` itself, which must be in no other container. `path` must satisfy tt_json_path_is_reference.
 * Returns TT_ECONFLICT if an intermediate value is not an object or an index is out of range. */
int tt_json_path_put(yyjson_mut_doc *doc, const struct tt_json_path *path, yyjson_mut_val *root,
                     yyjson_mut_val *val, yyjson_mut_val **ret_root,
                     struct tt_err *err) TT_MUST_USE;

#endif
