/* Authorizes the resources of a Stack, and their removal. Admission and the controllers share
 * these checks; api/admission/deputy.h declares tt_authorize_stack and tt_authorize_stack_spec.
 *
 * Ownership: the functions borrow their arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the resource and the missing permission. */
#ifndef API_ADMISSION_PLUGINS_INFRA_STACK_ACCESS_H
#define API_ADMISSION_PLUGINS_INFRA_STACK_ACCESS_H

#include "api/admission/context.h"
#include "model/stack/inventory.h"

/* Returns an arena for the spec and graph of a Stack, which may contain secrets. */
struct tt_arena *admission_stack_scratch_new(void);
/* Calls tt_graph_read with the kinds of `admission`, and charges the work to the request. */
int admission_read_stack_graph(struct tt_admission *admission, struct tt_graph_source source,
                               struct tt_graph *ret_graph, struct tt_err *err) TT_MUST_USE;

/* An edit or the deletion of a Stack. */
struct admission_stack_removals {
    struct tt_stack_id stack;
    const struct tt_graph *before; /* NULL if the spec is unreadable: the inventory is used */
    const struct tt_graph *after;  /* NULL for a deletion */
    bool ignores_protection;       /* authorizes a deletion that may happen later */
    bool ignores_permissions;      /* checks only the protection of removed resources */
};
/* Checks that admission->subject may delete the removed resources of a Stack and its nested Stacks,
 * and that none of them is protected. */
int admission_authorize_stack_removals(struct tt_admission *admission,
                                       const struct admission_stack_removals *removals,
                                       struct tt_err *err) TT_MUST_USE;
/* Authorizes the new spec `graph` as tt_authorize_stack does, and treats its unchanged resources as
 * stored. `before`, the stored graph, and `is_edited` are as in tt_edit_find, or NULL. */
int admission_authorize_stack_edit(struct tt_admission *admission, const struct tt_graph *graph,
                                   const struct tt_graph *before, const bool *is_edited,
                                   yyjson_val *outputs, struct tt_err *err) TT_MUST_USE;

#endif
