/* Regular expressions for user-written schemas, matched without backtracking. Matching time is at
 * most proportional to the text length times the pattern length, and is charged to a budget.
 *
 * The syntax is RE2's (github.com/google/re2/wiki/Syntax), as in Kubernetes schemas, except that
 * Unicode classes (\pL) and \Q...\E are rejected at compile time.
 *
 * Ownership: a compiled pattern lives in its arena.
 * Thread: any; compiled patterns are read-only.
 * Errors: TT_EINVALID with the reason; TT_ETOOLARGE for a pattern that is too long or expands too
 * much. */
#ifndef LIB_REGEX_REGEX_H
#define LIB_REGEX_REGEX_H

#include "base/mem.h"
#include "base/str.h"

struct tt_regex;
int tt_regex_new(struct tt_arena *arena, struct tt_str text, struct tt_regex **ret_pattern,
                 struct tt_err *err) TT_MUST_USE;
/* Returns the work that compiling the pattern took, in the units of the budget of tt_regex_matches.
 * The caller charges it to its own budget. */
uint64_t tt_regex_cost(const struct tt_regex *pattern);
/* Validates a pattern in time proportional to its length, whereas compiling unrolls repetitions.
 * Sets *ret_cost, unless that is NULL, to what tt_regex_cost would return. `captures` selects the
 * limits of tt_regex_new_capturing. */
int tt_regex_check(struct tt_str text, bool captures, uint64_t *ret_cost,
                   struct tt_err *err) TT_MUST_USE;
/* Reports whether the pattern matches anywhere in `text`, which must be valid UTF-8. Subtracts the
 * steps taken from the budget *work. If it returns false and *work is 0, the budget ran out and the
 * result is unknown. */
bool tt_regex_matches(const struct tt_regex *pattern, struct tt_str text, uint64_t *work);
/* Finds the leftmost match that starts at or after the byte offset `from`, preferring alternatives
 * and repetitions as Go does, and sets *ret_match to that part of `text`. Subtracts the steps taken
 * from the budget *work. Returns false if there is no match, or if the budget ran out (*work is
 * 0). */
bool tt_regex_find(const struct tt_regex *pattern, struct tt_str text, size_t from, uint64_t *work,
                   struct tt_str *ret_match);

/* Compiles the pattern `text` and keeps its capturing groups for tt_regex_capture. A pattern from
 * tt_regex_new has no groups. */
int tt_regex_new_capturing(struct tt_arena *arena, struct tt_str text,
                           struct tt_regex **ret_pattern, struct tt_err *err) TT_MUST_USE;
size_t tt_regex_group_count(const struct tt_regex *pattern);
/* Finds a match like tt_regex_find, and stores it in ret_groups[0], followed by the text of each
 * capturing group. The ptr of a group that took no part in the match is NULL. `ret_groups` needs
 * room for tt_regex_group_count + 1 entries. */
bool tt_regex_capture(const struct tt_regex *pattern, struct tt_str text, size_t from,
                      uint64_t *work, struct tt_str *ret_groups);

#endif
