/* Tests that a dialect cannot continue after its response or after a failed allocation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/stepfunctions/call.h"
#include "api/stepfunctions/states.h"

static void steps_after_the_response_are_dropped(void **state)
{
    struct api_request rq = {.dialect = &tt_states_dialect, .sm = {.state = API_DONE}};
    const struct tt_http_request http = {.method = TT_HTTP_DELETE};
    struct tt_err err;
    (void)state;
    tt_err_init(&err);
    api_subrequest(&rq, &http);
    api_read_version(&rq, NULL);
    api_dialect_respond(&rq, 200, "application/json", TT_STR("{}"));
    api_settle(&rq, api_no_memory(&err), &err);
    rq.worker = TT_NEW(struct tt_api_worker);
    api_barrier(&rq, NULL);
    tt_free(rq.worker);
    assert_null(rq.http);
    assert_int_equal(tt_sm_state(&rq.sm), API_DONE);
}

/* The request has ended, so that neither the subrequest nor the response needs a server. */
static void no_subrequest_follows_a_failed_allocation(void **state)
{
    struct tt_api_worker *worker = TT_NEW(struct tt_api_worker);
    struct api_request rq = {
        .dialect = &tt_states_dialect, .sm = {.state = API_DONE}, .worker = worker};
    struct tt_arena *arena = tt_arena_new(4 << 10, 64 << 10);
    struct states_call call = {
        .rq = &rq, .arena = arena, .doc = tt_json_new(arena), .ns = TT_STR("a")};
    const struct states_subrequest request = {
        .plural = "tasks", .name = TT_STR("t"), .next = states_forward_error};
    (void)state;
    tt_buf_init(&worker->text, 4 << 10);
    assert_null(tt_arena_alloc(arena, 1 << 20));
    states_send(&call, &request);
    assert_true(call.next == NULL);
    assert_non_null(strstr(worker->text.ptr, "the request is too large"));
    tt_buf_fini(&worker->text);
    tt_arena_free(arena);
    tt_free(worker);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(steps_after_the_response_are_dropped),
        cmocka_unit_test(no_subrequest_follows_a_failed_allocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
