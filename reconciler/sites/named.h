/* Finds the objects that a pod template, a Stack or a StateMachine references by name.
 *
 *   Pod           its ServiceAccount, ConfigMaps, Secrets and PersistentVolumeClaims
 *   Stack         ${secret/zone-key:data.secret} and the ConfigMaps and Secrets of its pods, unless
 *                 the Stack creates that object
 *   StateMachine  "ConnectionArn": "payments", a Secret
 *                 "FunctionName": "Charge" and ...:function:Charge, a Function
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_ETOOLARGE if there are too many names. */
#ifndef RECONCILER_SITES_NAMED_H
#define RECONCILER_SITES_NAMED_H

#include "lib/json/json.h"

struct named_visit {
    /* `resource` is the plural of a tt_placed entry. Except for named_by_pod, `name` is valid only
     * during the call. `is_required`: a pod cannot start without the object. A non-zero result
     * stops the visit and is returned. */
    int (*each)(void *ctx, const char *resource, struct tt_str name, bool is_required);
    void *ctx;
    size_t *work; /* increased by the cost of the search, in steps of about one JSON value */
};
/* Returns the pod template of a manifest (the manifest itself for a Pod), or NULL. Recognizes a
 * custom resource's template if it is in spec.template. */
yyjson_mut_val *named_pod_template(yyjson_mut_val *manifest);
/* Calls visit->each for each object that a pod's spec references, possibly more than once. Skips
 * invalid names. `pod` may be NULL. */
int named_by_pod(yyjson_mut_val *pod, const struct named_visit *visit) TT_MUST_USE;
/* Calls visit->each for each ConfigMap or Secret that a Stack's manifest references but does not
 * create. Skips invalid object names and, except for its parameters, a nested Stack in another
 * namespace. A name may be visited more than once. A non-zero result stops the visit and is
 * returned. */
int named_by_stack(yyjson_mut_val *stack, const struct named_visit *visit,
                   struct tt_err *err) TT_MUST_USE;
/* Calls visit->each for each Secret and Function that a StateMachine's definition names, possibly
 * more than once. Skips invalid names. A non-zero result stops the visit and is returned. Sets
 * *ret_is_dynamic to whether it uses "ConnectionArn.$" or "FunctionName.$", whose values are known
 * only at run time. */
int named_by_state_machine(yyjson_mut_val *machine, const struct named_visit *visit,
                           bool *ret_is_dynamic) TT_MUST_USE;

#endif
