/* Splits text into words that are separated by whitespace.
 *
 * Ownership: words borrow from the text.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_WORD_H
#define BASE_WORD_H

#include "base/str.h"

/* Removes the next word from *text and returns it. Returns "" at the end. */
struct tt_str tt_str_next_word(struct tt_str *text);

#endif
