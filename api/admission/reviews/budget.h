/* Budgets the CEL steps of a pass that admits many objects with one struct tt_reviews: a reconcile
 * pass, or one batch of a collection's deletion.
 *
 * Each object is evaluated with the full budget of a request. Otherwise other objects could make
 * its evaluation fail, which failurePolicy Ignore turns into an approval. Between objects,
 * reviews->budget is what remains for the pass.
 *
 * Ownership: none.
 * Thread: that of `reviews`.
 * Errors: documented per function. */
#ifndef API_ADMISSION_REVIEWS_BUDGET_H
#define API_ADMISSION_REVIEWS_BUDGET_H

#include "api/admission/review.h"

/* Starts the admission of one object, and stores the pass's remaining budget in *ret_left. Returns
 * TT_EBUSY if the pass must end first: once it is depleted if it `has_writes` to commit, and
 * otherwise once nothing remains. `reviews` may be NULL. */
int tt_reviews_begin_object(struct tt_reviews *reviews, bool has_writes, uint64_t *ret_left,
                            struct tt_err *err) TT_MUST_USE;
/* Charges the object's steps to the pass. `left` is from tt_reviews_begin_object. */
void tt_reviews_end_object(struct tt_reviews *reviews, uint64_t left);

#endif
