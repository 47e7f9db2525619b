/* Replays recorded executions: a definition, an input, the results of its tasks and the expected
 * outcome.
 *
 * A case is one JSON object per line with these members: name, definition, input, expected_status,
 * expected_output, expected_error, expected_event_types, tasks ([{state, outcome:
 * succeed|fail|timeout, output, error, cause}], consumed in order) and needs (features, for the
 * summary). Time is simulated, so waits complete immediately.
 *
 * Ownership: arguments are borrowed.
 * Thread: single-threaded.
 * Errors: case_run returns a description of the mismatch. */
#ifndef TESTS_UNIT_LIB_ASL_CASES_H
#define TESTS_UNIT_LIB_ASL_CASES_H

#include "lib/asl/asl.h"
#include "lib/json/path.h"

/* cases_open opens a file of cases. It returns NULL if the file cannot be read. */
struct cases;
struct cases *cases_open(const char *path);
/* Returns the next case, which stays valid until the next call, or NULL at the end of the file. */
yyjson_mut_val *cases_next(struct cases *cases, struct tt_arena **ret_arena);
void cases_close(struct cases *cases);

/* Runs a case. Returns "" if the outcome is as expected, and otherwise a description allocated in
 * the arena. */
struct tt_str case_run(struct tt_arena *arena, yyjson_mut_val *the_case);
bool case_has(yyjson_mut_val *list, const char *text);

#endif
