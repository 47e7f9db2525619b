/* Type-checks, normalizes, defaults and validates a JSON tree against a schema type.
 *
 * Ownership: modifies the tree in place.
 * Thread: the arena's.
 * Errors: TT_EBADREQUEST, naming the field, for a value of the wrong type. */
#ifndef MODEL_OBJECT_DECODE_H
#define MODEL_OBJECT_DECODE_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

struct decode {
    yyjson_mut_doc *doc;      /* owns the tree and new values */
    struct tt_arena *arena;   /* the document's; also holds field paths */
    struct tt_issues *issues; /* receives unknown fields; NULL: drop silently */
    struct tt_err *err;       /* borrowed */
};
/* Type-checks val, removes unknown and null members, and normalizes quantities and times. */
int kinds_decode(struct decode *ctx, const struct tt_type *type, yyjson_mut_val *val) TT_MUST_USE;

/* Reports whether a top-level member is anything other than kind, apiVersion, metadata or status.
 * Changes to such a member increment the generation, and status writes leave it unchanged. */
bool kinds_is_spec(struct tt_str member);

/* Applies field defaults and then defaulting functions, top-down. With is_status, skips the members
 * for which kinds_is_spec is true. Returns false if the arena is full. */
bool kinds_fill_defaults(yyjson_mut_doc *doc, const struct tt_type *type, yyjson_mut_val *root,
                         bool is_status) TT_MUST_USE;

/* kinds_validate checks required fields, enums, limits and formats, runs the validation functions,
 * and adds causes. old is the stored object or NULL; it lets newer checks exempt existing values.
 * With is_status, spec members are skipped. kinds_validate_update runs only the root type's update
 * checks. */
void kinds_validate(struct tt_issues *causes, const struct tt_type *type, yyjson_mut_val *root,
                    yyjson_mut_val *old, bool is_status);
void kinds_validate_update(struct tt_issues *causes, const struct tt_type *type,
                           yyjson_mut_val *root, yyjson_mut_val *old);

#endif
