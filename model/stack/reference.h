/* References in the texts of a Stack: ${database.status.address}.
 *
 *   ${NAME.PATH}            a field of another resource of the stack
 *   ${parameters.NAME}      a parameter of the stack
 *   ${KIND/NAME:PATH}       a field of an object beside it: ${secret/zone-key:data.secret}
 *   $${                     the text ${ itself
 * A path has members between dots, [..] around what has dots itself, numbers for items of lists:
 * status.conditions[0].type, data[tls.crt]. Ownership: parts borrow from the text. Thread: any.
 * Errors: as each function says. */
#ifndef MODEL_STACK_REFERENCE_H
#define MODEL_STACK_REFERENCE_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

enum tt_piece {
    TT_PIECE_END,
    TT_PIECE_TEXT,      /* to be taken as it is */
    TT_PIECE_REFERENCE, /* what stands between the braces */
    TT_PIECE_OPEN,      /* a reference without its end */
};
/* Cuts the next piece off *rest. */
enum tt_piece tt_piece_next(struct tt_str *rest, struct tt_str *ret_piece);
/* A text that is one reference and nothing else: then the value keeps its type. */
bool tt_is_reference(struct tt_str text, struct tt_str *ret_reference);

enum tt_reference_kind { TT_REFERENCE_PART, TT_REFERENCE_PARAMETER, TT_REFERENCE_OBJECT };
struct tt_reference {
    enum tt_reference_kind kind; /* what name is the name of */
    struct tt_str type;          /* of objects: as in "secret/x" */
    struct tt_str name;          /* of the resource, parameter or object */
    struct tt_str path;          /* below it; may be empty for parameters */
};
/* False: it is none of the forms above. */
bool tt_reference_parse(struct tt_str text, struct tt_reference *ret_reference);

/* Cuts the first member off a path; false at its end, or when it has none that can be read. */
bool tt_path_next(struct tt_str *path, struct tt_str *ret_member);
/* NULL: there is nothing. */
yyjson_val *tt_path_value(yyjson_val *root, struct tt_str path);
/* The type of what a path leads to; NULL: no such field. Below a value of any type is any type. */
const struct tt_type *tt_path_type(const struct tt_type *type, struct tt_str path);

#endif
