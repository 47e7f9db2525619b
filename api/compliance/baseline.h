/* The baseline: the admission policies and bindings that tutti ships (baseline.yaml).
 *
 * Ownership: the result lives in the arena.
 * Thread: any.
 * Errors: TT_ETOOLARGE if the arena is full. */
#ifndef API_COMPLIANCE_BASELINE_H
#define API_COMPLIANCE_BASELINE_H

#include "lib/json/json.h"

/* Parses the baseline and sets *ret_list to an array of its manifests, with the bindings in warn
 * mode. */
int tt_baseline_read(struct tt_arena *arena, yyjson_mut_val **ret_list,
                     struct tt_err *err) TT_MUST_USE;

#endif
