/* What a Stack or a StateMachine names: it goes along to its sites, as what pods name does.
 *
 *   Stack         ${secret/zone-key:data.secret}, unless a resource of it is that object
 *   StateMachine  "ConnectionArn": "payments", a Secret
 *                 "FunctionName": "Charge" and …:function:Charge, a Function
 *
 * Ownership: borrows. Thread: any. Errors: TT_ETOOLARGE when too much is named. */
#ifndef RECONCILER_SITES_NAMED_H
#define RECONCILER_SITES_NAMED_H

#include "lib/json/json.h"

struct named_visit {
    /* resource: "configmaps", "secrets" or "functions"; static. name: until the end of the call.
     * Not 0: ends the visit and is returned. */
    int (*each)(void *ctx, const char *resource, struct tt_str name);
    void *ctx; /* passed to each */
};
/* Both take a manifest; a name may come more than once. */
int named_by_stack(yyjson_mut_val *stack, const struct named_visit *visit,
                   struct tt_err *err) TT_MUST_USE;
/* ret_is_open: some names are known only when it runs. */
int named_by_machine(yyjson_mut_val *machine, const struct named_visit *visit,
                     bool *ret_is_open) TT_MUST_USE;

#endif
