/* JSON documents on top of yyjson: bounded parsing into a request's arena, path access, comparison
 * and deterministic writing.
 *
 * External input must go through tt_json_parse or tt_json_read_strict. They limit size and depth
 * before any recursive code runs, handle duplicate members, and reject invalid UTF-8, lone
 * surrogates, trailing bytes and NUL in strings. Parsed numbers stay raw text (yyjson type RAW), so
 * 2^53+1 and 1e400 round-trip; numbers created by tutti are integers. Read numbers with
 * tt_json_mut_to_i64 and related functions, never with yyjson_mut_get_int.
 *
 * A parsed document has at most TT_JSON_DEPTH_MAX levels, so recursion over it is bounded.
 * Documents built in other ways, such as by patches, must pass tt_json_check.
 *
 * Ownership: documents and values live in the arena and are not freed individually. Strings borrow
 * from the input only where documented.
 * Thread: one per arena.
 * Errors: TT_EBADREQUEST (malformed or too deep), TT_ETOOLARGE (size, arena exhausted). */
#ifndef LIB_JSON_JSON_H
#define LIB_JSON_JSON_H

#include <yyjson.h>

#include "base/buf.h"
#include "base/mem.h"
#include "lib/json/issues.h"

enum {
    TT_JSON_DEPTH_MAX = 64,
    TT_JSON_SIZE_MAX = 3 << 20, /* bytes of text */
};

/* Initializes *ret_alc as a yyjson allocator that allocates from `arena`, which it borrows. */
void tt_json_alc(struct tt_arena *arena, yyjson_alc *ret_alc);

enum tt_json_duplicates {
    TT_JSON_DUPLICATES_REJECT, /* TT_EBADREQUEST naming the path */
    TT_JSON_DUPLICATES_REPORT, /* one TT_ISSUE_DUPLICATE_FIELD each; the last member wins */
};
/* Parses `text` into a mutable document in the arena, copying everything. With
 * TT_JSON_DUPLICATES_REPORT, duplicate members are added to `issues`, or rejected if it is NULL.
 * Empty text is TT_EBADREQUEST. */
int tt_json_parse(struct tt_arena *arena, struct tt_str text, enum tt_json_duplicates duplicates,
                  struct tt_issues *issues, yyjson_mut_doc **ret_doc,
                  struct tt_err *err) TT_MUST_USE;
/* Parses text that tutti stored into an immutable document, which is faster than building a mutable
 * tree. Enforces TT_JSON_SIZE_MAX and TT_JSON_DEPTH_MAX, and rejects invalid UTF-8 and NUL, but
 * does not check for duplicate members. Strings are copied into the arena. */
int tt_json_read(struct tt_arena *arena, struct tt_str text, yyjson_doc **ret_doc,
                 struct tt_err *err) TT_MUST_USE;
/* Parses text of up to `size_max` bytes into an immutable document, for large text that is only
 * inspected and stored unchanged. Does not check for duplicates. */
int tt_json_read_large(struct tt_arena *arena, struct tt_str text, size_t size_max,
                       yyjson_doc **ret_doc, struct tt_err *err) TT_MUST_USE;
/* Parses external input into an immutable document and rejects duplicate members. */
int tt_json_read_strict(struct tt_arena *arena, struct tt_str text, yyjson_doc **ret_doc,
                        struct tt_err *err) TT_MUST_USE;
/* Copies the immutable `val`, which must not be NULL, into a new mutable document in the arena.
 * Strings are shared, not copied, so the document of `val` must outlive the result. */
int tt_json_mutable(struct tt_arena *arena, yyjson_val *val, yyjson_mut_doc **ret_doc,
                    struct tt_err *err) TT_MUST_USE;
/* Creates an empty document without a root. Returns NULL if the arena is exhausted. */
yyjson_mut_doc *tt_json_new(struct tt_arena *arena) TT_MUST_USE;
/* Deep-copies `val` into `doc`, which may be its own document. Returns NULL if the arena is
 * exhausted or `val` is too deep. */
yyjson_mut_val *tt_json_copy(yyjson_mut_doc *doc, yyjson_mut_val *val) TT_MUST_USE;
/* Deep-copies `val` into `doc` but shares its strings, which must live as long as `doc`. Changes to
 * either tree do not affect the other. Returns NULL if the arena is exhausted or `val` is too
 * deep. */
yyjson_mut_val *tt_json_copy_values(yyjson_mut_doc *doc, yyjson_mut_val *val) TT_MUST_USE;
/* Returns TT_ETOOLARGE if `val` is deeper than TT_JSON_DEPTH_MAX or has more than `count_max`
 * values. */
int tt_json_check(yyjson_mut_val *val, size_t count_max, struct tt_err *err) TT_MUST_USE;

/* Accessors. All accept NULL and then return NULL, false or TT_STR_NONE. */
/* Returns the borrowed text of a string, or TT_STR_NONE if `val` is not a string. */
struct tt_str tt_json_mut_str_of(yyjson_mut_val *val);
struct tt_str tt_json_str_of(yyjson_val *val);
/* Reads an integer into *ret; parsed forms such as 3.0 and 3e2 count as integers up to a magnitude
 * of 2^53. Returns false if `val` is not an integer that fits in int64_t, or was created as a
 * real. */
bool tt_json_mut_to_i64(yyjson_mut_val *val, int64_t *ret);
/* Converts a number to the nearest double in *ret, which is infinite for one such as 1e400. Returns
 * false for other types and for a number whose text has 512 or more characters. */
bool tt_json_to_double(yyjson_mut_val *val, double *ret);
/* Reads an integer into *ret; forms such as 3.0 and 3e2 count up to a magnitude of 2^53. Returns
 * false if `val` is not an integer that fits in int64_t, or was created as a real. */
bool tt_json_to_i64(yyjson_val *val, int64_t *ret);
/* Reports whether `val` is a number, whether parsed or created. */
bool tt_json_is_number(yyjson_mut_val *val);
/* Returns the borrowed member `name` of `obj`, or NULL if it is absent. */
yyjson_mut_val *tt_json_member(yyjson_mut_val *obj, struct tt_str name);
/* Returns the value at a dotted path such as "metadata.name" (no escapes, at most 16 parts), or
 * NULL if a part is missing. tt_json_get and the typed variants work alike, and return NULL,
 * TT_STR_NONE or `fallback`. */
yyjson_mut_val *tt_json_mut_get(yyjson_mut_val *root, const char *dotted);
yyjson_val *tt_json_get(yyjson_val *root, const char *dotted);
struct tt_str tt_json_mut_get_str(yyjson_mut_val *root, const char *dotted);
struct tt_str tt_json_get_str(yyjson_val *root, const char *dotted);
/* Returns the string at the path `dotted` (such as "metadata.name"), or an empty string (never a
 * NULL pointer) if there is none. */
struct tt_str tt_json_mut_get_text(yyjson_mut_val *root, const char *dotted);
struct tt_str tt_json_get_text(yyjson_val *root, const char *dotted);
/* Returns the integer at the path `dotted` (such as "spec.replicas"), or `fallback` if the value is
 * missing or is not an integer that fits in int64_t. */
int64_t tt_json_mut_get_i64(yyjson_mut_val *root, const char *dotted, int64_t fallback);
int64_t tt_json_get_i64(yyjson_val *root, const char *dotted, int64_t fallback);

/* Mutators. Names and strings are copied into the document. They return false if the arena is
 * exhausted or an intermediate value exists but is not an object. */
/* Sets the member `name` of `obj` to `val`, replacing it in place or appending it. `val` is
 * attached, so it must belong to `doc` and be in no other container. If it replaces a container of
 * the same type, `val` is copied shallowly: look up the member again before adding to it. Returns
 * false if `obj` is not an object, `val` is NULL or the arena is exhausted. */
bool tt_json_put(yyjson_mut_doc *doc, yyjson_mut_val *obj, struct tt_str name,
                 yyjson_mut_val *val) TT_MUST_USE;
bool tt_json_put_str(yyjson_mut_doc *doc, yyjson_mut_val *obj, struct tt_str name,
                     struct tt_str value) TT_MUST_USE;
bool tt_json_put_i64(yyjson_mut_doc *doc, yyjson_mut_val *obj, struct tt_str name,
                     int64_t value) TT_MUST_USE;
/* Attaches `val`, as tt_json_put does, at a dotted path such as "metadata.name", creating
 * intermediate objects that are missing or null. Returns false if any other intermediate value is
 * not an object, `val` is NULL or the arena is exhausted. */
bool tt_json_set(yyjson_mut_doc *doc, yyjson_mut_val *root, const char *dotted,
                 yyjson_mut_val *val) TT_MUST_USE;
/* Sets a copy of `value` at a dotted path, creating intermediate objects that are missing or null.
 * Returns false if any other intermediate value is not an object or the arena is exhausted. */
bool tt_json_set_str(yyjson_mut_doc *doc, yyjson_mut_val *root, const char *dotted,
                     struct tt_str value) TT_MUST_USE;
/* Removes the member `name` and returns whether it existed. */
bool tt_json_remove(yyjson_mut_val *obj, struct tt_str name);
bool tt_json_remove_path(yyjson_mut_val *root, const char *dotted);
/* Removes the item that the iterator returned last. Iteration continues with the following item. */
void tt_json_remove_item(yyjson_mut_arr_iter *items);

/* Reports whether two values are deeply equal, ignoring member order. Numbers are equal if they
 * have the same text or the same integer value, so 3 equals 3.0 but 0.5 differs from 0.50, and a
 * number created as a real equals nothing. A NULL pointer equals only another NULL pointer. */
bool tt_json_equal(yyjson_mut_val *a, yyjson_mut_val *b);
/* Reports whether two parsed values are deeply equal, ignoring member order. Numbers must have the
 * same text. Returns false if either pointer is NULL. */
bool tt_json_iequal(yyjson_val *a, yyjson_val *b);
/* Reports whether `part` is a recursive subset of `whole`: objects in `whole` may have extra
 * members, even inside lists, but lists must match item by item. Returns false if `part` contains a
 * null, which means deletion in a merge. May return a false negative for large objects with very
 * different member order. */
bool tt_json_within(yyjson_mut_val *part, yyjson_val *whole);
/* Reports whether a mutable value deeply equals a parsed one, ignoring member order. Numbers must
 * have the same text or the same integer value. Returns false if either pointer is NULL, and may do
 * so for large objects with very different member order. */
bool tt_json_same(yyjson_mut_val *val, yyjson_val *read);

/* Appends `val` as compact, deterministic JSON with members in document order, or "null" if `val`
 * is NULL. Writes invalid UTF-8 and NUL as U+FFFD. Sets the buffer's `failed` flag if the text does
 * not fit. */
void tt_json_mut_write(struct tt_buf *buf, yyjson_mut_val *val);
/* Appends `val` as compact JSON with members in document order, or "null" if `val` is NULL. Its
 * numbers must be raw, as the tt_json_read functions leave them; others are written as null. Sets
 * the buffer's `failed` flag if the text does not fit. */
void tt_json_write(struct tt_buf *buf, yyjson_val *val);

#endif
