/* Checks the types of a compiled expression, and estimates its worst-case cost in the units of
 * Kubernetes' cost limits. Checking is optional: evaluation verifies types again.
 *
 * The checker accepts some expressions that Kubernetes rejects, such as lists of mixed types, and
 * it counts unknown sizes as zero. It therefore does not reject what Kubernetes accepts.
 *
 * Ownership: types live in the arena or are static.
 * Thread: one; checking modifies the expression, so check it before sharing it.
 * Errors: TT_EINVALID for the first type error, in Kubernetes' wording. */
#ifndef LIB_CEL_CHECK_H
#define LIB_CEL_CHECK_H

#include "lib/cel/cel.h"

/* A static type. NULL stands for dyn, the type of a value that is only known at runtime. */
struct tt_cel_decl {
    enum tt_cel_type type;
    const struct tt_cel_decl *key;  /* MAP */
    const struct tt_cel_decl *item; /* LIST, MAP, OPTIONAL */
    uint64_t size_max;              /* bytes, items or entries; 0: unknown */
    /* For an object, a MAP with fixed fields: sets *ret_type to the type of a field, or returns
     * false if the object has no such field. */
    bool (*field)(struct tt_arena *arena, const struct tt_cel_decl *object, struct tt_str name,
                  const struct tt_cel_decl **ret_type);
    union { /* for `field` */
        const void *source;
        yyjson_mut_val *schema;
    };
};
struct tt_cel_checked {
    const struct tt_cel_decl *type; /* of the result */
    uint64_t cost;                  /* saturates */
};
/* Checks `cel`, given the types of its variables in the order of their names; a NULL `variables`
 * makes them all dyn. Afterwards, even after an error, the expression converts the JSON values that
 * it reads to the declared type if that is a double, bytes, a timestamp or a duration. */
int tt_cel_check(struct tt_arena *arena, struct tt_cel *cel,
                 const struct tt_cel_decl *const *variables, struct tt_cel_checked *ret_checked,
                 struct tt_err *err) TT_MUST_USE;
/* Copies `decl` into the arena. Returns dyn if the arena is full. */
const struct tt_cel_decl *tt_cel_decl_new(struct tt_arena *arena, struct tt_cel_decl decl);
/* Reports whether a value of the static type `decl` may have the runtime type `type`. */
static inline bool tt_cel_decl_may_be(const struct tt_cel_decl *decl, enum tt_cel_type type)
{
    return decl == NULL || decl->type == type;
}
/* Add and multiply costs, saturating at UINT64_MAX. */
static inline uint64_t tt_cel_cost_add(uint64_t a, uint64_t b)
{
    return a > UINT64_MAX - b ? UINT64_MAX : a + b;
}
static inline uint64_t tt_cel_cost_times(uint64_t a, uint64_t b)
{
    return b > 0 && a > UINT64_MAX / b ? UINT64_MAX : a * b;
}

#endif
