/* Parses the references in a Stack's strings, such as ${database.status.address}.
 *
 *   ${NAME.PATH}         a field of another resource of the Stack
 *   ${parameters.NAME}   a parameter of the Stack
 *   ${KIND/NAME:PATH}    a field of an external object: ${secret/zone-key:data.secret}
 *   $${                  a literal ${
 *
 * A path separates members with dots, and uses brackets for list indexes and for names that contain
 * dots: status.conditions[0].type, data[tls.crt].
 *
 * Ownership: results borrow from the text.
 * Thread: any.
 * Errors: see each function. */
#ifndef MODEL_STACK_REFERENCE_H
#define MODEL_STACK_REFERENCE_H

#include "lib/json/json.h"
#include "model/object/renames.h"
#include "model/schema/schema.h"

enum tt_segment {
    TT_SEGMENT_END,
    TT_SEGMENT_TEXT,      /* literal text */
    TT_SEGMENT_REFERENCE, /* the text between the braces */
    TT_SEGMENT_OPEN,      /* an unterminated reference */
};
/* Splits the next segment, literal text or a ${...} reference (the text between the braces), off
 * *rest into *ret_segment, and returns its type. The escape "$${" gives the literal text "${".
 * Returns TT_SEGMENT_OPEN if the closing brace is missing, and TT_SEGMENT_END if *rest is empty. */
enum tt_segment tt_segment_next(struct tt_str *rest, struct tt_str *ret_segment);
/* Returns the offset after the CEL string literal whose opening quote is at `at`, or text.len if it
 * is unterminated. */
size_t tt_skip_literal(struct tt_str text, size_t at);
/* Returns the offset of the `close` character that ends a bracketed text, or -1. `text` must start
 * after the opening bracket. Skips CEL string literals and nested pairs of `open` and `close`. */
ptrdiff_t tt_find_closing(struct tt_str text, char open, char close);
/* Returns NAME for the instance NAME[KEY], and any other resource name unchanged. */
struct tt_str tt_name_without_key(struct tt_str name);
/* Reports whether the reference is to an external object (KIND/NAME:PATH). Tests only that a '/'
 * precedes any '.' or '['; tt_reference_parse checks the rest. */
bool tt_reference_is_external(struct tt_str text);
/* Reports whether `text` is exactly one ${...}, in which case the value keeps its type.
 * *ret_reference receives the text between the braces, which is not checked and may be any
 * expression. */
bool tt_is_reference(struct tt_str text, struct tt_str *ret_reference);

enum tt_reference_kind { TT_REFERENCE_RESOURCE, TT_REFERENCE_PARAMETER, TT_REFERENCE_OBJECT };
struct tt_reference {
    enum tt_reference_kind kind;
    struct tt_str type; /* an object's kind, as in "secret/x" */
    struct tt_str name; /* of the resource, parameter or object */
    struct tt_str path; /* may be empty for parameters */
};
/* Parses the text between the braces of a Stack's ${...} reference, such as "db.status.address",
 * into *ret_reference. Returns false unless it has one of the three forms above. Does not check
 * that the target exists or that the rest of the field path is well formed. */
bool tt_reference_parse(struct tt_str text, struct tt_reference *ret_reference);

/* Removes the first member name or list index from the field path *path and stores it, without
 * brackets, in *ret_member: "conditions[0].type" yields "conditions", "0" and "type" in turn.
 * Returns false at the end or if the path is malformed. */
bool tt_path_next(struct tt_str *path, struct tt_str *ret_member);
/* Returns the path with the renamed fields of `kind`, which may be NULL, in the spelling `to`. The
 * result is `path` or the new content of `buf`. */
struct tt_str tt_path_rename(const struct tt_kind *kind, struct tt_str path, enum tt_spelling to,
                             struct tt_buf *buf);
/* Returns the JSON value at a field path below `root`, such as "status.conditions[0].type", or NULL
 * if it is absent or null. */
yyjson_val *tt_path_value(yyjson_val *root, struct tt_str path);
/* Returns the schema type of the field at `path` below `type`, or NULL if there is no such field or
 * the path is malformed. Any path below a field of TT_TYPE_ANY has that type. */
const struct tt_type *tt_path_type(const struct tt_type *type, struct tt_str path);

#endif
