/* Tests tasks that invoke Lambda functions: which endpoint is called, and how responses are
 * interpreted. The test acts as the endpoint. */
#include "tests/unit/reconciler/outcome.h"

#include "reconciler/workflow/function.h"
#include "reconciler/workflow/workflow.h"

#define GROUP  "workflow.tutti.dev"
#define ARN    "arn:aws:lambda:us-east-1:111111111111:function:"
#define INVOKE "arn:aws:states:::lambda:invoke"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_http_controller_new());
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void create_task(struct world *world, const char *name, const char *resource,
                        const char *input)
{
    char text[1024];
    (void)snprintf(text, sizeof text,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"execution\":\"e\",\"state\":\"s\","
                   "\"resource\":\"%s\",\"input\":%s}}",
                   name, resource, input);
    world_create(world, GROUP "/v1", "Task", "shop", text);
    world_settle(world);
}

static void create_function(struct world *world, const char *name, const char *spec)
{
    char text[1024];
    (void)snprintf(text, sizeof text, "{\"metadata\":{\"name\":\"%s\"},\"spec\":%s}", name, spec);
    world_create(world, GROUP "/v1", "Function", "shop", text);
    world_settle(world);
}

static void assert_json(yyjson_val *value, const char *expected)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 64 << 10);
    tt_buf_c(&text, "");
    tt_json_write(&text, value);
    if (!tt_str_eq_c(tt_buf_view(&text), expected)) {
        fail_msg("%.*s, not %s", TT_STR_ARG(tt_buf_view(&text)), expected);
    }
}

static void assert_status(struct world *world, const char *task, const char *expected)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass,
                                 &(struct tt_object_ref){TT_STR(GROUP), TT_STR("tasks"),
                                                         TT_STR("shop"), tt_str_c(task)},
                                 &view, NULL),
                     0);
    assert_non_null(view.item);
    assert_json(tt_json_get(view.root, "status"), expected);
    tt_pass_free(pass);
}

static void functions_are_invoked_at_their_endpoints(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *resource, *input, *request; /* request: the effect's expected input */
    } rows[] = {
        {ARN "Charge_Card", "{\"n\":1}",
         "{\"ApiEndpoint\":\"https://f.example.com/2015-03-31/functions/Charge_Card/invocations\","
         "\"Method\":\"POST\",\"RequestBody\":{\"n\":1},\"QueryParameters\":{},\"Headers\":{},"
         "\"Authentication\":{\"ConnectionArn\":\"key\"}}"},
        {ARN "other:live", "\"text\"",
         "{\"ApiEndpoint\":\"http://10.9.8.7:8080/any/path\",\"Method\":\"POST\","
         "\"RequestBody\":\"\\\"text\\\"\",\"QueryParameters\":{\"Qualifier\":\"live\"},"
         "\"Headers\":{},\"Authentication\":{}}"},
        {INVOKE, "{\"FunctionName\":\"" ARN "charge-card\",\"InvocationType\":\"Event\"}",
         "{\"ApiEndpoint\":\"https://f.example.com/2015-03-31/functions/charge-card/invocations\","
         "\"Method\":\"POST\",\"RequestBody\":{},\"QueryParameters\":{},"
         "\"Headers\":{\"X-Amz-Invocation-Type\":\"Event\"},"
         "\"Authentication\":{\"ConnectionArn\":\"key\"}}"},
        {INVOKE ".waitForTaskToken", "{\"FunctionName\":\"otherfunction:PROD\",\"Payload\":[null]}",
         "{\"ApiEndpoint\":\"http://10.9.8.7:8080/any/path\",\"Method\":\"POST\","
         "\"RequestBody\":[null],\"QueryParameters\":{\"Qualifier\":\"PROD\"},\"Headers\":{},"
         "\"Authentication\":{}}"},
    };
    create_function(world, "charge-card",
                    "{\"endpoint\":\"https://f.example.com/\",\"secret\":\"key\"}");
    create_function(world, "default", "{\"endpoint\":\"http://10.9.8.7:8080/any/path\"}");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "t%zu", i);
        create_task(world, name, rows[i].resource, rows[i].input);
        struct tt_pass *pass = world_pass(world);
        struct tt_effect_row row =
            world_effect(pass, world_ref(GROUP, "tasks", "shop", name), "call");
        assert_true(tt_str_eq_c(row.class, "function"));
        assert_json(yyjson_obj_get(row.request, "input"), rows[i].request);
        tt_pass_free(pass);
    }
}

static void responses_map_to_standard_error_names(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *resource; /* the ARN of function f, or lambda:invoke */
        int code;             /* the effect's result code */
        const char *result;   /* the effect's result */
        const char *status;   /* the task's expected status */
    } rows[] = {
        {ARN "f", 0, "{\"StatusCode\":200,\"Headers\":{},\"ResponseBody\":{\"a\":null}}",
         "{\"phase\":\"Succeeded\",\"output\":{\"a\":null}}"},
        {INVOKE, 0,
         "{\"StatusCode\":200,\"Headers\":{\"x-amz-executed-version\":[\"7\"]},"
         "\"ResponseBody\":5}",
         "{\"phase\":\"Succeeded\",\"output\":{\"ExecutedVersion\":\"7\",\"Payload\":5,"
         "\"SdkHttpMetadata\":{\"HttpStatusCode\":200},\"StatusCode\":200}}"},
        {INVOKE ".waitForTaskToken", 0, "{\"StatusCode\":200,\"ResponseBody\":{\"b\":1}}",
         "{\"phase\":\"Running\"}"},
        {INVOKE ".waitForTaskToken", 0,
         "{\"StatusCode\":200,\"Headers\":{\"x-amz-function-error\":[\"Unhandled\"]},"
         "\"ResponseBody\":{\"errorMessage\":\"no\"}}",
         "{\"phase\":\"Failed\",\"error\":\"Lambda.Unknown\",\"cause\":\"{\\\"errorMessage\\\":"
         "\\\"no\\\"}\"}"},
        {ARN "f", 0,
         "{\"StatusCode\":200,\"ResponseBody\":{\"errorMessage\":\"no\",\"errorType\":\"Empty\"}}",
         "{\"phase\":\"Failed\",\"error\":\"Empty\",\"cause\":\"{\\\"errorMessage\\\":\\\"no\\\","
         "\\\"errorType\\\":\\\"Empty\\\"}\"}"},
        {ARN "f", 0,
         "{\"StatusCode\":404,\"Headers\":{\"x-amzn-errortype\":[\"NoSuchThing:http://x\"]},"
         "\"ResponseBody\":\"gone\"}",
         "{\"phase\":\"Failed\",\"error\":\"Lambda.NoSuchThing\",\"cause\":\"gone\"}"},
        {ARN "f", 0, "{\"StatusCode\":429,\"ResponseBody\":\"\"}",
         "{\"phase\":\"Failed\",\"error\":\"Lambda.TooManyRequestsException\",\"cause\":\"\"}"},
        {ARN "f", TT_EUNAVAILABLE, "",
         "{\"phase\":\"Failed\",\"error\":\"Lambda.SdkClientException\",\"cause\":\"\"}"},
        {ARN "f", TT_ETOOLARGE, "",
         "{\"phase\":\"Failed\",\"error\":\"States.DataLimitExceeded\",\"cause\":\"\"}"},
        {ARN "f", TT_ETIMEOUT, "",
         "{\"phase\":\"Failed\",\"error\":\"States.Timeout\",\"cause\":\"\"}"},
    };
    create_function(world, "f", "{\"endpoint\":\"https://f.example.com\"}");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "t%zu", i);
        create_task(world, name, rows[i].resource, "{\"FunctionName\":\"f\"}");
        world_end_effect(world, world_ref(GROUP, "tasks", "shop", name), "call", rows[i].code,
                         rows[i].result);
        assert_status(world, name, rows[i].status);
    }
}

static void new_function_picks_up_its_pending_tasks(void **state)
{
    struct world *world = *state;
    create_task(world, "waits", ARN "late", "{}");
    create_task(world, "strange", ARN "..%2fx", "{}");
    create_task(world, "worker", "payment", "{}");
    assert_status(world, "waits", "{}");
    create_function(world, "late", "{\"endpoint\":\"https://f.example.com\"}");
    assert_status(world, "waits", "{\"phase\":\"Running\"}");
    assert_status(world, "strange", "{}");
    assert_status(world, "worker", "{}");
}

static void succeed(struct tt_object *task)
{
    assert_true(tt_json_set_str(task->doc, task->root, "status.phase", TT_STR("Succeeded")));
}

/* A function may complete its task with the task token before it returns. */
static void completion_by_token_is_not_overwritten(void **state)
{
    struct world *world = *state;
    struct tt_object_ref ref = world_ref(GROUP, "tasks", "shop", "t");
    create_function(world, "f", "{\"endpoint\":\"https://f.example.com\"}");
    create_task(world, "t", INVOKE ".waitForTaskToken", "{\"FunctionName\":\"f\"}");
    world_edit(world, ref, succeed);
    world_end_effect(world, ref, "call", 0, "{\"StatusCode\":500,\"ResponseBody\":\"late\"}");
    assert_status(world, "t", "{\"phase\":\"Succeeded\"}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(functions_are_invoked_at_their_endpoints, setup, teardown),
        cmocka_unit_test_setup_teardown(responses_map_to_standard_error_names, setup, teardown),
        cmocka_unit_test_setup_teardown(new_function_picks_up_its_pending_tasks, setup, teardown),
        cmocka_unit_test_setup_teardown(completion_by_token_is_not_overwritten, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
