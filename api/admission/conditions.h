/* Expressions of webhooks and policies, at work on a request.
 *
 *   tt_conditions_read, with the configuration
 *   tt_evaluation_begin → tt_conditions_hold, tt_evaluate …, for each request
 *
 * Ownership: what is read borrows from the configuration and lives in its arena; an evaluation
 * borrows from the request and lives in the admission's arena. Thread: any. Errors: why an
 * expression could not be worked out, TT_ETOOLARGE when all of a request take too long. */
#ifndef API_ADMISSION_CONDITIONS_H
#define API_ADMISSION_CONDITIONS_H

#include "api/admission/filter.h"
#include "model/kinds/extensions/expression.h"

struct tt_conditions {
    struct tt_cel **items; /* all must hold */
    yyjson_val *list;      /* as they are written, in the same order */
    size_t count;          /* of items */
};
/* list: [{"name", "expression"}]; NULL: none. */
int tt_conditions_read(struct tt_arena *arena, yyjson_val *list, enum tt_expression_variable place,
                       struct tt_conditions *ret_conditions, struct tt_err *err) TT_MUST_USE;

struct tt_evaluation {
    struct tt_cel_value values[TT_EXPRESSION_ALL]; /* null unless they are set */
    struct tt_arena *arena;                        /* of the admission */
    uint64_t *work;                                /* left to the whole request */
};
/* Sets object, oldObject and request. as: what the object is told as. */
int tt_evaluation_begin(struct tt_evaluation *evaluation, struct tt_admission *admission,
                        const struct tt_review *review, const struct tt_kind *as,
                        struct tt_err *err) TT_MUST_USE;
int tt_evaluate(const struct tt_evaluation *evaluation, const struct tt_cel *cel,
                struct tt_cel_value *ret_value, struct tt_err *err) TT_MUST_USE;
/* Must be true or false: all else is an error. */
int tt_evaluate_truth(const struct tt_evaluation *evaluation, const struct tt_cel *cel,
                      bool *ret_truth, struct tt_err *err) TT_MUST_USE;
/* One that is false decides, whatever is wrong with others. */
int tt_conditions_hold(const struct tt_conditions *conditions,
                       const struct tt_evaluation *evaluation, bool *ret_holds,
                       struct tt_err *err) TT_MUST_USE;

#endif
