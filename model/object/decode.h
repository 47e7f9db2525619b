/* Checking a tree against a type and bringing values into their normal form.
 *
 * Ownership: changes the tree in place. Thread: the arena's.
 * Errors: TT_EBADREQUEST naming the field for a value of the wrong type. */
#ifndef MODEL_OBJECT_DECODE_H
#define MODEL_OBJECT_DECODE_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

struct decode {
    yyjson_mut_doc *doc;      /* of the tree; new values are made in it */
    struct tt_arena *arena;   /* the document's; paths of messages */
    struct tt_issues *issues; /* receives unknown fields; NULL: they are dropped silently */
    struct tt_err *err;       /* borrowed */
};
/* Unknown and null members are removed, quantities and times normalised. */
int kinds_decode(struct decode *ctx, const struct tt_type *type, yyjson_mut_val *val) TT_MUST_USE;

/* Is this member of an object neither identity, metadata nor status? Generation counts its changes,
 * and whoever writes a status leaves it as it is stored. */
bool kinds_is_spec(struct tt_str member);

/* Field defaults, then rules, top-down; is_status: not below what kinds_is_spec. False: the arena
 * is full. */
bool kinds_fill_defaults(yyjson_mut_doc *doc, const struct tt_type *type, yyjson_mut_val *root,
                         bool is_status) TT_MUST_USE;

/* Required fields, enums, limits, formats, rules. Adds causes. old: what is stored, for rules that
 * came later than it; NULL: nothing. is_status: as above. */
void kinds_validate(struct tt_issues *causes, const struct tt_type *type, yyjson_mut_val *root,
                    yyjson_mut_val *old, bool is_status);
void kinds_validate_update(struct tt_issues *causes, const struct tt_type *type,
                           yyjson_mut_val *root, yyjson_mut_val *old);

#endif
