/* Serves the validation and the test run of a workflow definition. Both are pure functions of the
 * request body: they read no object and run no task, so any authenticated user may call them. The
 * limits keep one request short, and its CPU time is charged to the caller (throttle.h). */
#include "api/routes/views/features.h"
#include "api/serve/worker.h"
#include "base/rng.h"
#include "model/view/workflow/definition.h"

enum {
    ARENA_SIZE_MAX = 48 << 20,
    RESULT_SIZE_MAX = 8 << 20,
    EVENTS_SIZE_MAX = 1 << 20,
    STEPS_MAX = 2000,
    BUDGET = 2000000,
    TIME_MAX_MS = 1000, /* the budget covers expressions, but not all the work of a step */
};

static int serve(struct api_request *rq,
                 int (*compute)(const struct tt_definition_call *call, struct tt_buf *out,
                                struct tt_err *err),
                 struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf out;
    struct tt_str body;
    yyjson_doc *doc = NULL;
    tt_buf_init(&out, RESULT_SIZE_MAX);
    int r = api_body_json(rq, &body, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_json_read(arena, body, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_definition_call call = {
        .arena = arena,
        .request = yyjson_doc_get_root(doc),
        .env = {.now_ms = tt_clock_wall_ms(rq->worker->api->config.clock), .seed = tt_random_u64()},
        .steps_max = STEPS_MAX,
        .budget = BUDGET,
        .events_size_max = EVENTS_SIZE_MAX,
        .time_max_ms = TIME_MAX_MS};
    tt_random_bytes(call.env.secret, sizeof call.env.secret);
    r = compute(&call, &out, err);
    if (r == TT_OK) {
        api_respond_json(rq, 200, tt_buf_view(&out));
    }
    return r;
}

static int handle_validate(struct api_request *rq, struct tt_err *err)
{
    return serve(rq, tt_definition_validate, err);
}

static int handle_test(struct api_request *rq, struct tt_err *err)
{
    return serve(rq, tt_definition_test, err);
}

static const struct api_route routes[] = {
    {TT_DEFINITION_VALIDATE_PATH, TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, handle_validate},
    {TT_DEFINITION_TEST_PATH, TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, handle_test},
};
const struct api_feature api_workflow_definition_feature = {.name = "workflow definitions",
                                                            API_ROUTES(routes)};
