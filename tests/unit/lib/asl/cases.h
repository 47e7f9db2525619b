/* Runs recorded executions: a definition, an input, what its tasks give, and what has to come of
 * it.
 *
 * A case is a JSON object of a line: name, definition, input, expected_status, expected_output,
 * expected_error, expected_event_types, tasks ([{state, outcome: succeed|fail|timeout, output,
 * error, cause}], taken in order), needs (features, for the tally). Time is the runner's: waiting
 * takes none.
 *
 * Ownership: borrows. Thread: one. Errors: a case that does not come out as expected says how. */
#ifndef TESTS_UNIT_LIB_ASL_CASES_H
#define TESTS_UNIT_LIB_ASL_CASES_H

#include "lib/asl/asl.h"
#include "lib/json/path.h"

/* Opens a file of cases; NULL: it is not there. */
struct cases;
struct cases *cases_open(const char *path);
/* The next case, good until the one after it; NULL: no more. */
yyjson_mut_val *cases_next(struct cases *cases, struct tt_arena **ret_arena);
void cases_close(struct cases *cases);

/* "" when it came out as expected. Lies in the arena. */
struct tt_str case_run(struct tt_arena *arena, yyjson_mut_val *the_case);
bool case_has(yyjson_mut_val *list, const char *text);

#endif
