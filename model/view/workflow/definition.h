/* Validates a workflow definition, and runs it with mocked task results. The server and tuttictl
 * produce the same JSON with these functions; docs/reference/api.md describes it.
 *
 * Ownership: arguments are borrowed; all memory comes from the caller's arena.
 * Thread: the arena's.
 * Errors: TT_EBADREQUEST for a malformed request, and TT_ETOOLARGE if a limit is exceeded. An
 * invalid definition and a failed execution are results, not errors. */
#ifndef MODEL_VIEW_WORKFLOW_DEFINITION_H
#define MODEL_VIEW_WORKFLOW_DEFINITION_H

#include "lib/asl/asl.h"

#define TT_DEFINITION_VALIDATE_PATH "/tutti/v1/workflows/validate"
#define TT_DEFINITION_TEST_PATH     "/tutti/v1/workflows/test"

struct tt_definition_call {
    struct tt_arena *arena;
    yyjson_val *request;    /* {"definition", and for a test "input", "name" and "mocks"} */
    struct tt_asl_env env;  /* for a test: its start time and randomness */
    size_t steps_max;       /* for a test */
    size_t budget;          /* for a test: the evaluation budget of all steps */
    size_t events_size_max; /* for a test: bytes of JSON */
    uint64_t time_max_ms;   /* for a test: CPU time of all steps; 0: no limit */
};
/* Appends a WorkflowValidation to `out`: the diagnostics and the state graph. */
int tt_definition_validate(const struct tt_definition_call *call, struct tt_buf *out,
                           struct tt_err *err) TT_MUST_USE;
/* Appends a WorkflowTest to `out`: the diagnostics and, if there are none, the result, events and
 * timeline of a simulated execution. Waits complete immediately. Tasks take their state's mocks in
 * order, repeating the last. A task without a mock times out if it has a timeout; otherwise the
 * test stops and names the state in `missingMock`. */
int tt_definition_test(const struct tt_definition_call *call, struct tt_buf *out,
                       struct tt_err *err) TT_MUST_USE;

#endif
