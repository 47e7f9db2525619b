/* Elides a value that a message quotes, without an arena (see base/elide.h).
 *
 * Ownership: the result is valid until the end of the enclosing block.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_ELIDED_H
#define BASE_ELIDED_H

#include "base/elide.h"

/* Returns `text` elided to at most `max` bytes, a constant of at least 95. */
#define TT_ELIDED(text, max) tt_elided_in((text), (char[(max) + 1]){0}, (max) + 1)

/* Writes `text` to `out` as tt_elide does and returns a view of the result. */
static inline struct tt_str tt_elided_in(struct tt_str text, char *out, size_t out_size)
{
    return tt_str(out, tt_elide(text, out, out_size));
}

#endif
