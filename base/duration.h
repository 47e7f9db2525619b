/* Parses Go durations such as "1h30m", "1.5s" and "-2ms".
 *
 * Ownership: values only.
 * Thread: any.
 * Errors: false for malformed or out-of-range text. */
#ifndef BASE_DURATION_H
#define BASE_DURATION_H

#include "base/str.h"

/* Parses a duration as Go and Kubernetes do. Returns false beyond about 292 years. */
bool tt_duration_parse(struct tt_str text, int64_t *ret_ns);
/* Parses an unsigned duration in which a final integer without a unit counts as seconds ("90",
 * "1.5h"). Returns false unless the result is a whole number of seconds below 2^32 days. */
bool tt_duration_parse_seconds(struct tt_str text, uint64_t *ret_s);
/* Parses an unsigned duration that can also use the unit "d" for 24 hours ("1d12h"), and rounds it
 * up to milliseconds. Returns false unless every number has a unit and the result is below 2^32
 * days. Kubernetes rejects "d", so do not use this function for its fields or flags. */
bool tt_duration_parse_age(struct tt_str text, uint64_t *ret_ms);

#endif
