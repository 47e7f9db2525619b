/* Compares the pod templates of a Deployment and its ReplicaSets.
 *
 * Ownership: copies are in the pass's arena.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_TEMPLATE_H
#define RECONCILER_CONTAINERS_WORKLOADS_TEMPLATE_H

#include "reconciler/engine/pass.h"

#define HASH_LABEL "pod-template-hash"

/* Returns a mutable copy of the owner's template without the pod-template-hash label. */
int template_copy(struct tt_pass *pass, yyjson_val *owner, yyjson_mut_doc **ret_doc,
                  struct tt_err *err) TT_MUST_USE;
/* Sets *ret_same to whether the set's template produces the same pods as `desired`. They can
 * differ in form if different versions stored them. *completed caches the side of `desired`. */
int template_compare(struct tt_pass *pass, yyjson_mut_val *desired, yyjson_val *set,
                     yyjson_mut_val **completed, bool *ret_same, struct tt_err *err) TT_MUST_USE;
/* Returns TT_EFORBIDDEN if the template of a new set differs from the Deployment's. */
int template_check_set(struct tt_pass *pass, const struct tt_view *deployment,
                       yyjson_mut_val *requested, yyjson_val *set, struct tt_err *err) TT_MUST_USE;

#endif
