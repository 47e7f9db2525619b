/* Parses Go durations such as "1h30m", "1.5s" and "-2ms".
 *
 * Ownership: values only.
 * Thread: any.
 * Errors: false for malformed or out-of-range text. */
#ifndef BASE_DURATION_H
#define BASE_DURATION_H

#include "base/str.h"

bool tt_duration_parse(struct tt_str text, int64_t *ret_ns);

#endif
