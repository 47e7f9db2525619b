/* So much of what a site runs would change at once that people have to confirm it first.
 *
 * Counted is the work of one namespace at one site: what is to go or to end there, and what is to
 * have its pods replaced. What is confirmed is all that the site is to have of the namespace then,
 * by its sign: a plan that commits in several parts stays confirmed, and another wish does not.
 * Ownership: values. Thread: any. Errors: none. */
#ifndef RECONCILER_SITES_HOLD_H
#define RECONCILER_SITES_HOLD_H

#include <stdbool.h>

#include "lib/json/json.h"

enum { HOLD_SIGN_SIZE = 9 };
struct hold {
    struct tt_str site;        /* its name; borrowed */
    uint32_t had;              /* works it was given */
    uint32_t lost;             /* of these: to go or to end, or their pods replaced */
    uint32_t sum;              /* of what it is to have; only once that is needed */
    char sign[HOLD_SIGN_SIZE]; /* the same for people */
    bool is_held;              /* nothing of it is changed now */
};
/* Manifests of the same work, as the site has it and as it is to be: would its last pods go, or
 * something that a Stack made? */
bool hold_ends(yyjson_val *before, yyjson_mut_val *now);
/* More than 10, and more than a quarter. */
bool hold_is_mass(const struct hold *hold);
/* One more thing that the site is to have, in the order of the wishes. */
void hold_want(struct hold *hold, struct tt_str what);
/* What a Stack is to make, by name: all else of it is secret, and the sign is shown. */
void hold_want_parts(struct hold *hold, yyjson_mut_val *stack);
/* After all of them: is_held unless this sign was confirmed. */
void hold_judge(struct hold *hold, struct tt_str confirmed);

#endif
