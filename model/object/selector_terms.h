/* Exposes the requirements of a label selector (selector.h) that an index can look up.
 *
 * Ownership: results borrow from the selector.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_OBJECT_SELECTOR_TERMS_H
#define MODEL_OBJECT_SELECTOR_TERMS_H

#include "base/str.h"

struct tt_label_selector;

/* A label that every matching object has. */
struct tt_label_term {
    struct tt_str key;
    const struct tt_str *values; /* the label has one of them */
    size_t value_count; /* 0: any value, or none if the requirements contradict each other */
};
/* Stores the next requirement with the operator In or Exists in *ret_term, or returns false at the
 * end. Start with *cursor set to 0. */
bool tt_label_selector_next_term(const struct tt_label_selector *selector, size_t *cursor,
                                 struct tt_label_term *ret_term);

#endif
