/* Keeps a failure in another namespace than the Stack's from affecting the Stack's other resources,
 * because the users of that namespace can cause it (ADR 0560). Such a namespace is "foreign".
 *
 * Ownership: the controller owns the table of turns; everything else ends with the pass.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_ISOLATION_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_ISOLATION_H

#include "reconciler/infrastructure/stack/stack.h"

#define STACK_AWAITS_TURN "for its turn: another writer keeps changing the objects"

/* The state of one namespace in a pass. */
struct stack_namespace {
    size_t read_size;      /* as in struct tt_stack_world */
    uint64_t cpu_ns;       /* spent on its resources */
    bool is_repairing;     /* one of its resources has a repair slot */
    bool has_tried_repair; /* in this pass */
    bool is_searched;      /* has_tenants is known */
    bool has_tenants;      /* its resources are isolated */
    bool is_pending;       /* one of its resources is not settled, which delays its pruning */
};
/* Returns the state of the namespace `ns`, which is "" for cluster-scoped objects. */
struct stack_namespace *stack_namespace_of(const struct stack_pass *stack, struct tt_str ns);
bool stack_is_foreign(const struct stack_pass *stack, const struct tt_object_ref *ref);
/* Reports whether the namespace exists and is not being deleted. Only the Stack's own namespace is
 * guaranteed to exist. */
bool stack_has_namespace(const struct stack_pass *stack, struct tt_str ns, struct tt_err *err);

/* Sets is_isolated in the states of the resources that the tenants of a foreign namespace can make
 * fail, and sets stack->is_acceptable. Call it after stack_apply. */
int stack_isolate(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;

/* Returns an empty table of the Stacks that are writing foreign objects. Free it with
 * tt_map_free. */
struct tt_map *stack_turns_new(void);
/* Reports whether this pass must not write the object `ref`, so that the other writes can commit.
 * If so, requeues the Stack. */
bool stack_awaits_turn(struct stack_pass *stack, const struct tt_object_ref *ref);
/* Records the foreign objects that the pass writes. Call it at the end of the pass. */
void stack_end_turn(const struct stack_pass *stack);

#endif
