/* Converts objects to the API version of a Stack's manifest, in which the Stack compares them and
 * resolves references to them (ADR 0663).
 *
 * Ownership: results are in the arena of the world or of the object.
 * Thread: any.
 * Errors: those of world->convert; TT_EUNAVAILABLE if the object cannot be converted. */
#ifndef MODEL_STACK_VERSIONS_CONVERT_H
#define MODEL_STACK_VERSIONS_CONVERT_H

#include "model/stack/change.h"

/* Replaces *root, the parsed `item`, with the object in the API version `kind`. */
int tt_stack_convert_stored(const struct tt_stack_world *world, const struct tt_kind *kind,
                            const struct tt_item *item, yyjson_val **root,
                            struct tt_err *err) TT_MUST_USE;
/* Returns `last`, the last applied manifest of `old` or NULL, in the API version of `old`. Returns
 * it unchanged if it is malformed or of a custom resource. */
yyjson_mut_val *tt_stack_convert_applied(const struct tt_stack_world *world,
                                         const struct tt_object *old, yyjson_mut_val *last);
/* Reports whether `object`, once it is stored and read again, equals `old`. */
bool tt_stack_convert_equal(const struct tt_object *object, const struct tt_object *old);

#endif
