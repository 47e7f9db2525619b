/* Finds the dependencies of a Stack or StateMachine, which are propagated to its sites like those
 * of pods.
 *
 *   Stack         ${secret/zone-key:data.secret}, unless the Stack creates that object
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
    /* `resource` is "configmaps", "secrets" or "functions" (static). `name` is valid during the
     * call. A non-zero result stops the visit and is returned. */
    int (*each)(void *ctx, const char *resource, struct tt_str name);
    void *ctx;
};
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
