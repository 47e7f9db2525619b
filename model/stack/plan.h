/* Computes a plan: the changes that applying a set of objects would make.
 *
 * For a Stack, the plan covers all its resources, those of nested Stacks, and the objects that it
 * would prune. A plan is a pure function of one store version and the desired objects. Values known
 * only after apply remain unknown, as do values derived from them.
 *
 *   {"summary": {"create": 1, ...}, "changes": [{"action": "create", "stack": "default/shop",
 *    "resource": "web", "apiVersion", "kind", "namespace", "name", "resourceVersion", "why",
 *    "successor": "web-2" (the replacement that is created before the deletion),
 *    "previewMissing": true (the provider has not planned the change),
 *    "object": 0 (index of the input object that causes the change),
 *    "fields": [see diff.h], "moreFields": 0 (unlisted fields), "moreHash" (their hash),
 *    "within": ["network"] (for a refusal: the resources that are the enclosing nested Stacks),
 *    "needs": [...]}],
 *    "violations": [{"policy", "stack", "action", "message"}] (of PlanPolicies; absent if none)}
 *
 * Ownership: the result is allocated in the given document.
 * Thread: the document's.
 * Errors: TT_EBADREQUEST for objects without a kind or name, TT_ETOOLARGE. An invalid object yields
 * a change with the action "refuse" and a reason. */
#ifndef MODEL_STACK_PLAN_H
#define MODEL_STACK_PLAN_H

#include "model/stack/change.h"
#include "model/stack/edit.h"

struct tt_prices;

enum { TT_PLAN_OBJECTS_MAX = 1000 };

/* An object as it would be written, or as it remains; all members are borrowed. */
struct tt_plan_write {
    const struct tt_object *object;   /* a Stack may be trimmed, like `old` (edit.h) */
    const struct tt_object *old;      /* a copy of the stored object, or NULL */
    const struct tt_stack_edit *edit; /* a Stack's full content; otherwise NULL */
    bool is_changing;                 /* false if nothing would be written */
};
/* Returns TT_EFORBIDDEN if the user lacks a permission on the object `ref`. */
typedef int (*tt_plan_authorize)(void *ctx, const struct tt_object_ref *ref, struct tt_err *err);
struct tt_plan_source {
    struct tt_version *version;   /* borrowed */
    const struct tt_kinds *kinds; /* borrowed */
    struct tt_str ns;             /* the default namespace */
    yyjson_val *objects;          /* array of desired objects; borrowed; may be NULL */
    yyjson_val *stacks;           /* names of stored Stacks; borrowed; may be NULL */
    bool is_full;                 /* also lists unchanged objects and dependencies */
    bool is_destroy;              /* plans the deletion of the objects and Stacks */
    bool replaces;                /* plans a PUT of each object instead of a three-way merge */
    bool checks_policies;         /* evaluates the PlanPolicies for each Stack */
    bool omits_kept_drift;        /* of `stacks`: drift that their driftPolicy does not repair */
    bool omits_foreign_stacks;    /* unchanged nested Stacks that another client edited last */
    yyjson_val *revision; /* a StackRevision to plan in place of the spec of `stacks`, or NULL */
    const struct tt_prices *prices; /* for the cost (plan_cost.h); NULL: none is shown */
    uint64_t now_ms;                /* the wall time of the prices */
    /* As in tt_stack_world. */
    bool (*text)(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                 struct tt_str *ret_text);
    /* As in struct tt_stack_world. */
    int (*convert)(void *ctx, const struct tt_kind *kind, struct tt_arena *arena,
                   struct tt_str *text, struct tt_err *err);
    /* As in tt_stack_world; called before a stored object is read. */
    tt_plan_authorize may_read;
    /* Checks that the user may read the object and perform the write. NULL allows everything. */
    int (*admit)(void *ctx, const struct tt_plan_write *write, struct tt_err *err);
    /* Checks that the user may delete `object`, a copy of `item`. Required with is_destroy. */
    int (*admit_delete)(void *ctx, struct tt_object *object, const struct tt_item *item,
                        struct tt_err *err);
    /* Predicts the verdict of admission on a create, update or replace. Makes `change` REJECTED or
     * adds a note to change->why, in world->arena. May be NULL. */
    int (*review)(void *reviewer, const struct tt_stack_world *world,
                  struct tt_stack_change *change, struct tt_err *err);
    /* As in struct tt_stack_world. */
    bool (*mutate)(const struct tt_stack_world *world, struct tt_object *object,
                   const struct tt_object *old);
    void *reviewer;         /* passed to `review`, and the world's `mutator` */
    bool needs_full_stacks; /* `review` reads the resources of Stacks, so none is trimmed */
    /* Called for each planned object, whether or not it exists. May be NULL. */
    void (*visit)(void *ctx, const struct tt_object_ref *ref, bool is_changing);
    /* Sets *ret_plan to the provider's plan for the change (provider/plan.h), or to NULL if there
     * is none. A plan with the action "refuse" rejects the change. May be NULL. */
    int (*preview)(void *ctx, const struct tt_stack_change *change, yyjson_val **ret_plan,
                   struct tt_err *err);
    void *ctx; /* passed to the other callbacks */
    /* Checks that the user may write an input object at all. It precedes validation, which takes
     * seconds for some kinds; `admit` follows it. NULL allows everything. */
    tt_plan_authorize may_write;
    /* Rejects the change of a Stack's resource without reading its object. May be NULL. */
    tt_plan_authorize may_compare;
    /* Returns the thread's CPU time. NULL: TT_STACK_CPU_NS_MAX does not apply. */
    uint64_t (*cpu_ns)(void);
    /* Returns a counter that is charged for the CPU time of a Stack's resource instead of the plan,
     * or NULL. The caller limits it through `may_compare`. May be NULL. */
    uint64_t *(*cpu_counter)(void *ctx, const struct tt_object_ref *ref);
    bool must_be_complete; /* exceeding the cost limit fails the plan, not only further changes */
};
/* Computes the plan for the stored Stacks source->stacks and then for source->objects, and stores
 * it in *ret_plan, in `doc`. Writes nothing to the store. Returns TT_ENOTFOUND if a named Stack
 * does not exist, and TT_EBADREQUEST for more than TT_PLAN_OBJECTS_MAX inputs. */
int tt_plan_create(const struct tt_plan_source *source, yyjson_mut_doc *doc,
                   yyjson_mut_val **ret_plan, struct tt_err *err) TT_MUST_USE;

#endif
