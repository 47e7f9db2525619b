/* Applies one item of a MutatingAdmissionPolicy's spec.mutations to an object.
 *
 * Ownership: the result lives in the object's document.
 * Thread: the document's.
 * Errors: the reason why the expression or its patch failed; the object is then unchanged.
 * Source: Kubernetes 1.34. */
#ifndef MODEL_KINDS_POLICY_MUTATION_H
#define MODEL_KINDS_POLICY_MUTATION_H

#include "lib/cel/cel.h"
#include "model/object/object.h"

/* Returns the text of the mutation's CEL expression. */
struct tt_str tt_mutation_expression(yyjson_val *mutation);
/* Evaluates `cel`, the compiled expression of `mutation`, and patches the object with the result,
 * which is then type-checked and defaulted. Fails if the name, namespace or uid changes. A change
 * replaces object->root with a new value and leaves the former root intact. A failed JSON Patch
 * `test` is not an error and changes nothing. object->doc must allocate from run->arena. */
int tt_mutation_apply(yyjson_val *mutation, const struct tt_cel *cel, const struct tt_cel_run *run,
                      struct tt_object *object, struct tt_err *err) TT_MUST_USE;

#endif
