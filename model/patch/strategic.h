/* Strategic merge patch, which merges lists by the keys in the schema.
 * Directives: $patch: delete | replace | merge, $setElementOrder/<list>,
 * $deleteFromPrimitiveList/<list> and $retainKeys. Lists without the patchStrategy merge are
 * replaced.
 *
 * Ownership: values live in doc's arena.
 * Thread: one.
 * Errors: TT_EBADREQUEST for a malformed directive or an element without its merge key;
 * TT_ETOOLARGE. */
#ifndef MODEL_PATCH_STRATEGIC_H
#define MODEL_PATCH_STRATEGIC_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

/* Applies the strategic merge patch `patch` to `target`, an object of `type` in `doc`, in place.
 * Values are copied from the patch. Treats every member name that starts with '$' as a directive.
 * Returns TT_EBADREQUEST for a malformed patch, and TT_ETOOLARGE if the lists are too long to
 * merge; `target` may then be partly patched. Sets *ret_work to the cost in comparisons of short
 * keys, at most 4 million, which a caller that merges many patches must limit. */
int tt_strategic_merge(const struct tt_type *type, yyjson_mut_doc *doc, yyjson_mut_val *target,
                       yyjson_mut_val *patch, size_t *ret_work, struct tt_err *err) TT_MUST_USE;

#endif
