/* Regular expressions of schemas that users write, matched without backtracking: the time grows
 * with the text times the length of the expression, whatever they are, and is counted.
 *
 * The syntax is RE2's (github.com/google/re2/wiki/Syntax), which Kubernetes' schemas are written
 * in, without Unicode classes (\pL) and \Q…\E: these are refused when the pattern is made.
 * Ownership: a pattern lives in its arena. Thread: any, read-only. Errors: TT_EINVALID saying what
 * is wrong, TT_ETOOLARGE for one that repeats too much. */
#ifndef LIB_REGEX_REGEX_H
#define LIB_REGEX_REGEX_H

#include "base/mem.h"
#include "base/str.h"

struct tt_pattern;
int tt_pattern_new(struct tt_arena *arena, struct tt_str text, struct tt_pattern **ret_pattern,
                   struct tt_err *err) TT_MUST_USE;
/* Steps that making it took, in the measure of the next one. */
uint64_t tt_pattern_work(const struct tt_pattern *pattern);
/* Does it match anywhere in the text (valid UTF-8)? work: steps that are left, lowered by those it
 * took; false and 0 left: nobody knows. */
bool tt_pattern_matches(const struct tt_pattern *pattern, struct tt_str text, uint64_t *work);

#endif
