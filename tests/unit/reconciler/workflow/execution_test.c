/* Tests executions on a virtual clock. The test acts as the worker. */
#include "lib/json/build.h"
#include "model/object/condition.h"
#include "tests/unit/reconciler/workflow/executions.h"

static int take_name(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct tt_buf *names = ctx;
    (void)err;
    tt_buf_str(names, view->ref.name);
    tt_buf_char(names, ' ');
    return 0;
}

/* Writes the names of all tasks to `names` in order, each followed by a space, and returns their
 * number. */
static size_t tasks(struct world *world, struct tt_buf *names)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref(GROUP, "tasks", "shop", "");
    size_t count = 0;
    tt_buf_reset(names);
    tt_buf_c(names, "");
    assert_int_equal(tt_pass_each(pass, &ref, take_name, names, NULL), 0);
    tt_pass_free(pass);
    for (size_t i = 0; i < names->len; i++) {
        count += names->ptr[i] == ' ';
    }
    return count;
}

static void succeed(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Succeeded")));
    assert_true(tt_json_set_str(object->doc, object->root, "status.output", TT_STR("done")));
}

static void fail_busy(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Failed")));
    assert_true(tt_json_set_str(object->doc, object->root, "status.error", TT_STR("Busy")));
}

/* Completes the first task by applying `how` to it. */
static void complete_task(struct world *world, void (*how)(struct tt_object *object))
{
    TT_AUTO_BUF struct tt_buf names;
    char name[300];
    tt_buf_init(&names, 4096);
    assert_true(tasks(world, &names) > 0);
    struct tt_str rest = tt_buf_view(&names), first;
    assert_true(tt_str_cut(&rest, ' ', &first));
    (void)snprintf(name, sizeof name, "%.*s", TT_STR_ARG(first));
    world_edit(world, world_ref(GROUP, "tasks", "shop", name), how);
    world_settle(world);
}

static void assert_tasks(struct world *world, size_t count)
{
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, 1 << 20);
    assert_int_equal(tasks(world, &names), count);
}

static void execution_without_tasks_ends_in_one_commit(void **state)
{
    struct world *world = *state;
    uint64_t before = world->index;
    run(world, quick, "\"stateMachine\":\"m\",\"input\":{\"n\":5},\"ttlSecondsAfterFinished\":60");
    assert_int_equal(world->index - before, 4); /* namespace, two objects, and the completion */
    assert_status(world, "status.phase", "\"Succeeded\"");
    assert_status(world, "status.output", "{\"x\":5}");
    assert_status(world, "status.eventCount", "6");
    assert_int_equal(rows(world, "executions"), 0);
    assert_int_equal(rows(world, "histories"), 1);
    before = world->index;
    world->now_ms += 61000;
    world_settle(world);
    assert_deleted(world);
    assert_int_equal(rows(world, "histories"), 0);
    assert_int_equal(world->index - before, 1);
}

static const char sleeps[] =
    "{'StartAt':'A','States':{'A':{'Type':'Wait','Seconds':100,'Next':'B'},'B':{'Type':'Wait',"
    "'Seconds':100,'End':true}}}";

/* A new leader does not reconcile a waiting execution before its wake time. */
static void waiting_execution_is_not_reconciled_early(void **state)
{
    struct world *world = *state;
    struct tt_str key;
    run(world, sleeps, "\"stateMachine\":\"m\"");
    tt_key_queue_clear(world->queues[0]);
    world_settle(world); /* replays every object */
    assert_false(tt_key_queue_take(world->queues[0], world->now_ms + 99999, &key));
    world->now_ms += 100000;
    world_settle(world);
    assert_status(world, "status.state", "\"B\"");
    world->now_ms += 100000;
    world_settle(world);
    assert_status(world, "status.phase", "\"Succeeded\"");
    assert_int_equal(rows(world, "executions"), 0);
}

static void shorten_definition(struct tt_object *machine)
{
    assert_true(tt_json_set_str(
        machine->doc, machine->root, "spec.definition",
        TT_STR("{\"StartAt\":\"Q\",\"States\":{\"Q\":{\"Type\":\"Wait\",\"Seconds\":5,"
               "\"End\":true}}}")));
}

/* A definition is stored once for all executions that started with it, and kept as long as any of
 * them needs it. */
static void executions_share_their_original_definition(void **state)
{
    struct world *world = *state;
    static const char next[] = "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"stateMachine\":\"m\"}}";
    char text[100];
    run(world, sleeps, "\"stateMachine\":\"m\"");
    (void)snprintf(text, sizeof text, next, "second");
    world_create(world, GROUP "/v1", "Execution", "shop", text);
    world_settle(world);
    assert_int_equal(rows(world, "executions"), 2);
    assert_int_equal(rows(world, "machines"), 1);
    world_edit(world, world_ref(GROUP, "statemachines", "shop", "m"), shorten_definition);
    (void)snprintf(text, sizeof text, next, "third");
    world_create(world, GROUP "/v1", "Execution", "shop", text);
    world_settle(world);
    assert_int_equal(rows(world, "machines"), 2);
    world_delete(world, world_ref(GROUP, "statemachines", "shop", "m"));
    world->now_ms += 100000;
    world_settle(world);
    assert_status(world, "status.state", "\"B\"");
    assert_int_equal(rows(world, "machines"), 1); /* the third execution has finished */
    world->now_ms += 100000;
    world_settle(world);
    assert_status(world, "status.phase", "\"Succeeded\"");
    assert_int_equal(rows(world, "machines"), 0);
}

static void put_row(struct tt_pass *pass, const char *id, const char *json)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    tt_buf_c(&text, json);
    assert_int_equal(tt_pass_put_row(pass, TT_STR("executions"), tt_str_c(id), &text, NULL), 0);
}

static void set_running(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Running")));
}

/* Before ADR 0135, each execution stored its own definition, and its state row held its identity.
 * The language version used here would be rejected today. */
static void execution_in_the_legacy_format_continues(void **state)
{
    struct world *world = *state;
    struct tt_view view;
    char id[64];
    world_create(world, GROUP "/v1", "Execution", "shop",
                 "{\"metadata\":{\"name\":\"e\"},\"spec\":{\"stateMachine\":\"gone\"}}");
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), set_running);
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref(GROUP, "executions", "shop", "e");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    (void)snprintf(id, sizeof id, "%.*s.machine", TT_STR_ARG(tt_view_uid(&view)));
    put_row(pass, id,
            "{\"definition\":\"{\\\"Version\\\":\\\"0.9\\\",\\\"StartAt\\\":\\\"A\\\","
            "\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":"
            "\\\"Wait\\\",\\\"Seconds\\\":1,\\\"Next\\\":\\\"B\\\"},\\\"B\\\":{\\\"Type\\\":"
            "\\\"Wait\\\",\\\"Seconds\\\":1,\\\"Next\\\":\\\"C\\\"},\\\"C\\\":{\\\"Type\\\":"
            "\\\"Pass\\\",\\\"Parameters\\\":{\\\"name.$\\\":\\\"$$.Execution.Name\\\"},"
            "\\\"End\\\":true}}}\"}");
    (void)snprintf(id, sizeof id, "%.*s.state", TT_STR_ARG(tt_view_uid(&view)));
    put_row(
        pass, id,
        "{\"id\":\"arn\",\"name\":\"Old One\",\"role\":\"r\",\"machineId\":\"arn\",\"machineName\":"
        "\"M\",\"taskPrefix\":\"e-1\",\"input\":{\"a\":1},\"start\":1699999999000,\"events\":2,"
        "\"threads\":[{\"phase\":2,\"at\":\"A\",\"lastEvent\":2,\"enteredEvent\":2,\"entered\":"
        "1699999999000,\"due\":1700000000000}]}");
    world_commit(world, pass);
    world_settle(world);
    assert_status(world, "status.state", "\"B\"");
    world->now_ms += 1000;
    world_settle(world);
    assert_status(world, "status.output", "{\"name\":\"Old One\"}");
    assert_int_equal(rows(world, "executions"), 0);
}

/* Each pass runs a thousand transitions. Without a delay between passes, such an execution would
 * flood the log. */
static void endless_execution_is_throttled(void **state)
{
    struct world *world = *state;
    run(world,
        "{'StartAt':'A','States':{'A':{'Type':'Choice','Choices':[{'Variable':'$.stop','IsPresent':"
        "true,'Next':'B'}],'Default':'A'},'B':{'Type':'Succeed'}}}",
        "\"stateMachine\":\"m\"");
    uint64_t before = world->index;
    for (int i = 0; i < 1000; i++) {
        world->now_ms++;
        world_run(world);
    }
    assert_in_range(world->index - before, 2, 20);
}

static void clear_wake_time(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "status.wakeTime"));
}

static void removed_wake_time_is_restored(void **state)
{
    struct world *world = *state;
    run(world, sleeps, "\"stateMachine\":\"m\"");
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), clear_wake_time);
    world_settle(world);
    world->now_ms += 100000;
    world_settle(world);
    assert_status(world, "status.state", "\"B\"");
}

static void execution_stopped_before_its_start_is_aborted(void **state)
{
    struct world *world = *state;
    run(world, sleeps, "\"stateMachine\":\"m\",\"stop\":true");
    assert_status(world, "status.phase", "\"Aborted\"");
}

static void retry_creates_a_new_task(void **state)
{
    struct world *world = *state;
    run(world,
        "{'StartAt':'A','States':{'A':{'Type':'Task','Resource':'w','Next':'B','Retry':[{"
        "'ErrorEquals':['Busy'],'IntervalSeconds':10}]},'B':{'Type':'Wait','Seconds':30,"
        "'End':true}}}",
        "\"stateMachine\":\"m\"");
    assert_status(world, "status.phase", "\"Running\"");
    assert_tasks(world, 1);
    complete_task(world, fail_busy);
    assert_tasks(world, 0); /* until the retry interval has passed */
    world->now_ms += 10000;
    world_settle(world);
    complete_task(world, succeed);
    assert_tasks(world, 0);
    assert_status(world, "status.state", "\"B\"");
    world->now_ms += 30000;
    world_settle(world);
    assert_status(world, "status.phase", "\"Succeeded\"");
    assert_status(world, "status.output", "\"done\"");
    assert_int_equal(rows(world, "executions"), 0);
}

static void stop(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "spec.stop", yyjson_mut_true(object->doc)));
}

static const char wide[] =
    "{'StartAt':'M','States':{'M':{'Type':'Map','ItemProcessor':{'StartAt':'T','States':{'T':{"
    "'Type':'Task','Resource':'w','End':true}}},'End':true}}}";

static void many_tasks_are_created_and_deleted_in_batches(void **state)
{
    struct world *world = *state;
    char spec[2000];
    int size = snprintf(spec, sizeof spec, "\"stateMachine\":\"m\",\"input\":[0");
    for (int i = 1; i < 300; i++) {
        size += snprintf(spec + size, sizeof spec - (size_t)size, ",0");
    }
    (void)snprintf(spec + size, sizeof spec - (size_t)size, "]");
    run(world, wide, spec);
    assert_tasks(world, 300);
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), stop);
    world_settle(world);
    assert_tasks(world, 0);
    assert_status(world, "status.phase", "\"Aborted\"");
    assert_int_equal(rows(world, "executions"), 1); /* the state is kept for a redrive */
}

static void redrive(struct tt_object *object)
{
    yyjson_mut_doc *doc = object->doc;
    assert_true(tt_json_set(doc, object->root, "spec.redrive", yyjson_mut_sint(doc, 1)));
    assert_true(tt_json_set(doc, object->root, "metadata.generation", yyjson_mut_sint(doc, 2)));
}

static const char fallible[] =
    "{'StartAt':'A','States':{'A':{'Type':'Pass','Result':{'n':1},'Next':'B'},'B':{'Type':'Task',"
    "'Resource':'w','End':true}}}";

static void redrive_resumes_at_the_failed_state(void **state)
{
    struct world *world = *state;
    run(world, fallible, "\"stateMachine\":\"m\"");
    complete_task(world, fail_busy);
    assert_status(world, "status.phase", "\"Failed\"");
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), redrive);
    world_settle(world);
    assert_status(world, "status.phase", "\"Running\"");
    assert_status(world, "status.state", "\"B\"");
    assert_status(world, "status.error", "null");
    complete_task(world, succeed);
    assert_status(world, "status.phase", "\"Succeeded\"");
    assert_status(world, "status.redriveCount", "1");
    assert_int_equal(rows(world, "executions"), 0);
}

static void missing_activity_fails_the_execution(void **state)
{
    struct world *world = *state;
    run(world,
        "{'StartAt':'A','States':{'A':{'Type':'Task','Resource':"
        "'arn:aws:states:us-east-1:111111111111:activity:w','Catch':[{'ErrorEquals':['States.ALL'],"
        "'Next':'B'}],'End':true},'B':{'Type':'Succeed'}}}",
        "\"stateMachine\":\"m\"");
    assert_status(world, "status.error", "\"States.Runtime\"");
    world_create(world, GROUP "/v1", "Activity", "shop", "{\"metadata\":{\"name\":\"w\"}}");
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), redrive);
    world_settle(world);
    assert_status(world, "status.phase", "\"Running\"");
    assert_tasks(world, 1);
}

static void approve(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.decision", TT_STR("Approved")));
    assert_true(tt_json_set_str(object->doc, object->root, "status.by", TT_STR("eve")));
}

static void reject(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.decision", TT_STR("Rejected")));
    assert_true(tt_json_set_str(object->doc, object->root, "status.by", TT_STR("eve")));
}

static const char needs_approval[] =
    "{'StartAt':'A','States':{'A':{'Type':'Task','Resource':'approval','Parameters':{'title':'?',"
    "'assignees':['eve']},'Next':'B'},'B':{'Type':'Task','Resource':'approval','End':true}}}";

/* Returns a reference to the object created for a task. Its name consists of the execution's name,
 * a prefix of its uid, and `number`. */
static struct tt_object_ref task_object_ref(struct world *world, const char *plural, int number,
                                            char name[64])
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref(GROUP, "executions", "shop", "e");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    (void)snprintf(name, 64, "e-%.8s-%d", tt_view_uid(&view).ptr, number);
    tt_pass_free(pass);
    return world_ref(GROUP, plural, "shop", name);
}

static void approval_decisions_are_applied(void **state)
{
    struct world *world = *state;
    char name[64];
    run(world, needs_approval, "\"stateMachine\":\"m\"");
    world_edit(world, task_object_ref(world, "approvals", 1, name), approve);
    world_settle(world);
    assert_status(world, "status.state", "\"B\"");
    world_edit(world, task_object_ref(world, "approvals", 2, name), reject);
    world_settle(world);
    assert_status(world, "status.error", "\"Rejected\"");
    assert_status(world, "status.cause", "\"rejected by eve\"");
}

static void create_foreign_approval(struct world *world, const char *name)
{
    char text[200];
    (void)snprintf(text, sizeof text,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"execution\":\"e\",\"state\":"
                   "\"A\"}}",
                   name);
    world_create(world, GROUP "/v1", "Approval", "shop", text);
}

static void assert_exists(struct world *world, struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    tt_pass_free(pass);
}

/* Permission to create Approvals must not allow deciding an approval that is assigned to others. */
static void forged_approval_fails_the_task(void **state)
{
    struct world *world = *state;
    char name[64];
    run(world, needs_approval, "\"stateMachine\":\"m\"");
    struct tt_object_ref ref = task_object_ref(world, "approvals", 1, name);
    world_delete(world, ref);
    create_foreign_approval(world, name);
    world_edit(world, ref, approve);
    world_settle(world);
    assert_status(world, "status.phase", "\"Failed\"");
    assert_status(world, "status.error", "\"States.TaskFailed\"");
    assert_exists(world, ref); /* not deleted: the execution does not own it */
}

/* Otherwise the creation would be retried forever. */
static void a_name_that_is_taken_fails_the_task(void **state)
{
    struct world *world = *state;
    char first[64], second[64];
    run(world, needs_approval, "\"stateMachine\":\"m\"");
    struct tt_object_ref taken = task_object_ref(world, "approvals", 2, second);
    create_foreign_approval(world, second);
    world_edit(world, task_object_ref(world, "approvals", 1, first), approve);
    world_settle(world);
    assert_status(world, "status.error", "\"States.TaskFailed\"");
    assert_exists(world, taken);
}

static const char nests[] =
    "{'StartAt':'A','States':{'A':{'Type':'Choice','Choices':[{'Variable':'$.stop','IsPresent':"
    "true,'Next':'C'}],'Default':'B'},'B':{'Type':'Task','Resource':'arn:aws:states:::states:"
    "startExecution.sync:2','Parameters':{'StateMachineArn':'m','Input':{'stop':7}},'OutputPath':"
    "'$.Output','End':true},'C':{'Type':'Pass','End':true}}}";

static void an_execution_waits_for_another(void **state)
{
    struct world *world = *state;
    run(world, nests, "\"stateMachine\":\"m\"");
    assert_status(world, "status.output", "{\"stop\":7}");
}

static const char twice[] =
    "{'StartAt':'B','States':{'B':{'Type':'Task','Resource':'arn:aws:states:::states:"
    "startExecution.sync:2','Parameters':{'StateMachineArn':'within','Name':'daily'},'Next':'C'},"
    "'C':{'Type':'Task','Resource':'arn:aws:states:::states:startExecution.sync:2','Parameters':{"
    "'StateMachineArn':'within','Name':'daily'},'OutputPath':'$.Name','End':true}}}";

static void express_executions_may_share_a_name(void **state)
{
    struct world *world = *state;
    world_create(
        world, GROUP "/v1", "StateMachine", "shop",
        "{\"metadata\":{\"name\":\"within\"},\"spec\":{\"type\":\"Express\",\"definition\":"
        "\"{\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":"
        "\\\"Succeed\\\"}}}\"}}");
    run(world, twice, "\"stateMachine\":\"m\"");
    assert_status(world, "status.output", "\"daily\"");
}

static const char endless[] =
    "{'StartAt':'B','States':{'B':{'Type':'Task','Resource':'arn:aws:states:::states:"
    "startExecution.sync','Parameters':{'StateMachineArn':'m'},'End':true}}}";

static void recursive_execution_is_bounded(void **state)
{
    struct world *world = *state;
    run(world, endless, "\"stateMachine\":\"m\"");
    assert_status(world, "status.phase", "\"Failed\"");
}

static void create_nested(struct world *world, int number)
{
    char text[200];
    (void)snprintf(text, sizeof text,
                   "{\"metadata\":{\"name\":\"inner-%d\"},\"spec\":{\"stateMachine\":\"waits\","
                   "\"depth\":2,\"outermost\":\"e\"}}",
                   number);
    world_create(world, GROUP "/v1", "Execution", "shop", text);
}

static void give_to_root(struct tt_object *execution)
{
    yyjson_mut_val *owners = TT_JSON_BUILD(
        execution->doc, "[{apiVersion: %, kind: %, name: %, uid: %, controller: true}]",
        TT_IN(GROUP "/v1"), TT_IN("Execution"), TT_IN("e"), TT_IN("u"));
    assert_true(tt_json_set(execution->doc, execution->root, "metadata.ownerReferences", owners));
}

static void executions_within_executions_are_counted(void **state)
{
    enum { INNER = 10000, BATCH = 1000 };
    struct world *world = *state;
    const struct tt_key_queue_limits limits = {
        .key_count_max = 2 * INNER, .backoff_ms_min = 10, .backoff_ms_max = 1000};
    for (size_t i = 0; i < world->controller_count; i++) { /* room for every timer */
        tt_key_queue_free(world->queues[i]);
        world->queues[i] = tt_key_queue_new(&limits);
    }
    world_create(world, GROUP "/v1", "StateMachine", "shop",
                 "{\"metadata\":{\"name\":\"waits\"},\"spec\":{\"definition\":"
                 "\"{\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":"
                 "\\\"Wait\\\",\\\"Seconds\\\":100000,\\\"End\\\":true}}}\"}}");
    for (int i = 0; i < INNER; i++) {
        create_nested(world, i);
        if (i % BATCH == BATCH - 1) {
            world_settle(world);
        }
    }
    run(world, endless, "\"stateMachine\":\"m\",\"depth\":1,\"outermost\":\"e\"");
    assert_status(world, "status.error", "\"StepFunctions.ExecutionLimitExceeded\"");
    /* A change of the owner must remove the entries, which would otherwise outlive the objects. */
    world_edit(world, world_ref(GROUP, "executions", "shop", "inner-0"), give_to_root);
    world_edit(world, world_ref(GROUP, "executions", "shop", "inner-1"), give_to_root);
    world_create(world, GROUP "/v1", "Execution", "shop",
                 "{\"metadata\":{\"name\":\"f\"},\"spec\":{\"stateMachine\":\"m\",\"depth\":1,"
                 "\"outermost\":\"e\"}}");
    world_settle(world);
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    assert_true(tt_version_count_range(version, TT_STR("o/" GROUP "/executions/"),
                                       TT_STR("o/" GROUP "/executions0")) > INNER + 2);
}

static const char waits_for_nested[] =
    "{'StartAt':'A','States':{'A':{'Type':'Choice','Choices':[{'Variable':'$.wait','IsPresent':"
    "true,'Next':'C'}],'Default':'B'},'B':{'Type':'Task','Resource':'arn:aws:states:::states:"
    "startExecution.sync','Parameters':{'StateMachineArn':'m','Input':{'wait':1}},'End':true},"
    "'C':{'Type':'Wait','Seconds':1000,'End':true}}}";

static void stopping_aborts_the_awaited_execution(void **state)
{
    struct world *world = *state;
    struct tt_view view;
    char name[64];
    run(world, waits_for_nested, "\"stateMachine\":\"m\"");
    struct tt_object_ref inner = task_object_ref(world, "executions", 1, name);
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), stop);
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &inner, &view, NULL), 0);
    assert_true(tt_str_eq_c(tt_view_str(&view, "status.phase"), "Aborted"));
    tt_pass_free(pass);
}

static void open_port(struct tt_object *machine)
{
    assert_true(tt_json_set_str(
        machine->doc, machine->root, "spec.definition",
        TT_STR(
            "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"object:apply\","
            "\"Parameters\":{\"apiVersion\":\"v1\",\"kind\":\"Service\",\"metadata\":{\"name\":"
            "\"s\"},"
            "\"spec\":{\"type\":\"NodePort\"}},\"End\":true}}}")));
}

static void allow_none(struct tt_object *quota)
{
    yyjson_mut_val *used = yyjson_mut_obj(quota->doc);
    assert_true(tt_json_put_str(quota->doc, used, TT_STR("services.nodeports"), TT_STR("0")) &&
                tt_json_set(quota->doc, quota->root, "status.used", used));
}

/* Quotas apply to the objects that an execution updates, as to those that it creates. */
static void an_object_is_not_changed_beyond_a_quota(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "Service", "shop",
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"ports\":[{\"port\":80}]}}");
    world_create(
        world, "v1", "ResourceQuota", "shop",
        "{\"metadata\":{\"name\":\"few\"},\"spec\":{\"hard\":{\"services.nodeports\":\"0\"}}}");
    world_edit(world, world_ref("", "resourcequotas", "shop", "few"), allow_none);
    world_create(
        world, GROUP "/v1", "StateMachine", "shop",
        "{\"metadata\":{\"name\":\"m\"},\"spec\":{\"definition\":\"{\\\"StartAt\\\":\\\"A\\\","
        "\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":\\\"Succeed\\\"}}}\"}}");
    world_edit(world, world_ref(GROUP, "statemachines", "shop", "m"), open_port);
    world_create(world, GROUP "/v1", "Execution", "shop",
                 "{\"metadata\":{\"name\":\"e\"},\"spec\":{\"stateMachine\":\"m\"}}");
    world_settle(world);
    assert_status(world, "status.phase", "\"Failed\"");
    assert_status(world, "status.cause",
                  "\"services \\\"s\\\" is forbidden: exceeded quota: few, requested: "
                  "services.nodeports=1, used: services.nodeports=0, limited: "
                  "services.nodeports=0\"");
}

/* Runs a definition that bypasses admission. The author's permissions are checked elsewhere. */
static void run_trusted(struct world *world, void (*define)(struct tt_object *machine))
{
    world_create(
        world, GROUP "/v1", "StateMachine", "shop",
        "{\"metadata\":{\"name\":\"m\"},\"spec\":{\"definition\":\"{\\\"StartAt\\\":\\\"A\\\","
        "\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":\\\"Succeed\\\"}}}\"}}");
    world_edit(world, world_ref(GROUP, "statemachines", "shop", "m"), define);
    world_create(world, GROUP "/v1", "Execution", "shop",
                 "{\"metadata\":{\"name\":\"e\"},\"spec\":{\"stateMachine\":\"m\","
                 "\"input\":[\"1\",\"2\"]}}");
    world_settle(world);
}

static void apply_each_item(struct tt_object *machine)
{
    assert_true(tt_json_set_str(
        machine->doc, machine->root, "spec.definition",
        TT_STR("{\"StartAt\":\"M\",\"States\":{\"M\":{\"Type\":\"Map\",\"End\":true,"
               "\"ItemProcessor\":{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\","
               "\"Resource\":\"object:apply\",\"Parameters\":{\"apiVersion\":\"v1\","
               "\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"c\"},\"data\":{\"n.$\":\"$\"}},"
               "\"End\":true}}}}}}")));
}

/* A transaction cannot write the same key twice. */
static void tasks_on_one_object_are_serialized(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"c\"}}");
    run_trusted(world, apply_each_item);
    assert_status(world, "status.phase", "\"Succeeded\"");
}

static void apply_job(struct tt_object *machine)
{
    assert_true(tt_json_set_str(
        machine->doc, machine->root, "spec.definition",
        TT_STR("{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"End\":true,"
               "\"Resource\":\"object:apply.sync\",\"Parameters\":{\"apiVersion\":\"batch/v1\","
               "\"kind\":\"Job\",\"metadata\":{\"name\":\"j\"}}}}}")));
}

static void fail_job(struct tt_object *job)
{
    const struct tt_condition failed = {"Failed", "True", "BackoffLimitExceeded",
                                        TT_STR("too many pods failed")};
    assert_true(tt_object_set_condition(job, &failed, 1, false));
}

static void a_job_that_fails_fails_its_state(void **state)
{
    struct world *world = *state;
    world_create(
        world, "batch/v1", "Job", "shop",
        "{\"metadata\":{\"name\":\"j\"},\"spec\":{\"template\":{\"spec\":{"
        "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}");
    run_trusted(world, apply_job);
    assert_status(world, "status.phase", "\"Running\"");
    world_edit(world, world_ref("batch", "jobs", "shop", "j"), fail_job);
    world->now_ms += 1000;
    world_settle(world);
    assert_status(world, "status.phase", "\"Failed\"");
    assert_status(world, "status.cause", "\"has failed: too many pods failed\"");
}

static void delete_itself(struct tt_object *machine)
{
    assert_true(tt_json_set_str(
        machine->doc, machine->root, "spec.definition",
        TT_STR("{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"End\":true,"
               "\"Resource\":\"object:delete\",\"Parameters\":{\"kind\":\"Execution\","
               "\"apiVersion\":\"workflow.tutti.dev/v1\",\"metadata\":{\"name\":\"e\"}}}}}")));
}

static void an_execution_does_not_delete_itself(void **state)
{
    struct world *world = *state;
    run_trusted(world, delete_itself);
    assert_status(world, "status.phase", "\"Failed\"");
}

static void delete_state(struct tt_object *machine)
{
    assert_true(tt_json_set_str(
        machine->doc, machine->root, "spec.definition",
        TT_STR("{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"End\":true,"
               "\"Resource\":\"object:delete\",\"Parameters\":{\"kind\":\"TerraformState\","
               "\"apiVersion\":\"infra.tutti.dev/v1\",\"metadata\":{\"name\":\"web\"}}}}}")));
}

static void delete_version(struct tt_object *machine)
{
    assert_true(tt_json_set_str(
        machine->doc, machine->root, "spec.definition",
        TT_STR("{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"End\":true,"
               "\"Resource\":\"object:delete\",\"Parameters\":{\"kind\":\"StateMachineVersion\","
               "\"apiVersion\":\"workflow.tutti.dev/v1\",\"metadata\":{\"name\":\"n.1\"}}}}}")));
}

static void workflow_cannot_delete_an_aliased_version(void **state)
{
    static const char *const rows[][2] = {
        {"StateMachine", "{\"metadata\":{\"name\":\"n\"},\"spec\":{\"definition\":\"{"
                         "\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":"
                         "\\\"Fail\\\"}}}\"}}"},
        {"StateMachineVersion",
         "{\"metadata\":{\"name\":\"n.1\"},\"spec\":{\"stateMachine\":\"n\"}}"},
        {"StateMachineAlias", "{\"metadata\":{\"name\":\"n.a\"},\"spec\":{\"stateMachine\":\"n\","
                              "\"routes\":[{\"version\":1,\"weight\":100}]}}"}};
    struct world *world = *state;
    for (size_t i = 0; i < 3; i++) {
        world_create(world, GROUP "/v1", rows[i][0], "shop", rows[i][1]);
    }
    run_trusted(world, delete_version);
    assert_status(world, "status.cause",
                  "\"Version to be deleted must not be referenced by an alias. Current list of "
                  "aliases referencing this version: [a]\"");
}

static void manage_some(struct tt_object *state)
{
    yyjson_mut_val *count = yyjson_mut_sint(state->doc, 3);
    assert_true(tt_json_set(state->doc, state->root, "status.resources", count));
}

/* Such a definition is rejected today, but an older one may still be stored. */
static void workflow_cannot_delete_a_terraform_state_in_use(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref web = world_ref("infra.tutti.dev", "terraformstates", "shop", "web");
    world_create(world, "infra.tutti.dev/v1", "TerraformState", "shop",
                 "{\"metadata\":{\"name\":\"web\"}}");
    world_edit(world, web, manage_some);
    run_trusted(world, delete_state);
    assert_status(world, "status.cause",
                  "\"terraformstates \\\"web\\\" still manages 3 resources: first destroy them "
                  "(terraform destroy) or remove them from the state (terraform state rm)\"");
}

/* Its tasks have an owner reference to it, so the garbage collector deletes them. */
static void deleted_execution_is_removed(void **state)
{
    struct world *world = *state;
    run(world, wide, "\"stateMachine\":\"m\",\"input\":[1,2]");
    world_delete(world, world_ref(GROUP, "executions", "shop", "e"));
    world_settle(world);
    assert_deleted(world);
}

static void missing_state_machine_is_reported(void **state)
{
    struct world *world = *state;
    run(world, quick, "\"stateMachine\":\"other\"");
    assert_status(world, "status.phase", "\"Failed\"");
    assert_status(world, "status.cause", "\"the StateMachine does not exist\"");
}

#define RANGES(key) "'" key ".$':'States.Array(" RANGE "," RANGE "," RANGE "," RANGE ")'"
#define RANGE       "States.ArrayRange(1,999,1)"

static void step_that_exhausts_the_memory_fails_the_execution(void **state)
{
    run(*state,
        "{'StartAt':'A','States':{'A':{'Type':'Pass','Next':'B','ResultPath':null,'Parameters':"
        "{" RANGES("a") "," RANGES(
            "b") "}},'B':{'Type':'Choice','Default':'A','Choices':[{"
                 "'Variable':'$','IsNull':true,'Next':'C'}]},'C':{'Type':'Succeed'}}}",
        "\"stateMachine\":\"m\"");
    assert_status(*state, "status.phase", "\"Failed\"");
    assert_status(*state, "status.cause", "\"the execution step exceeds the memory limit\"");
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(execution_without_tasks_ends_in_one_commit, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(waiting_execution_is_not_reconciled_early, setup, teardown),
        cmocka_unit_test_setup_teardown(workflow_cannot_delete_an_aliased_version, setup, teardown),
        cmocka_unit_test_setup_teardown(workflow_cannot_delete_a_terraform_state_in_use, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(executions_share_their_original_definition, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(execution_in_the_legacy_format_continues, setup, teardown),
        cmocka_unit_test_setup_teardown(endless_execution_is_throttled, setup, teardown),
        cmocka_unit_test_setup_teardown(removed_wake_time_is_restored, setup, teardown),
        cmocka_unit_test_setup_teardown(execution_stopped_before_its_start_is_aborted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(retry_creates_a_new_task, setup, teardown),
        cmocka_unit_test_setup_teardown(many_tasks_are_created_and_deleted_in_batches, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(redrive_resumes_at_the_failed_state, setup, teardown),
        cmocka_unit_test_setup_teardown(missing_activity_fails_the_execution, setup, teardown),
        cmocka_unit_test_setup_teardown(approval_decisions_are_applied, setup, teardown),
        cmocka_unit_test_setup_teardown(forged_approval_fails_the_task, setup, teardown),
        cmocka_unit_test_setup_teardown(a_name_that_is_taken_fails_the_task, setup, teardown),
        cmocka_unit_test_setup_teardown(an_execution_waits_for_another, setup, teardown),
        cmocka_unit_test_setup_teardown(express_executions_may_share_a_name, setup, teardown),
        cmocka_unit_test_setup_teardown(recursive_execution_is_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(executions_within_executions_are_counted, setup, teardown),
        cmocka_unit_test_setup_teardown(stopping_aborts_the_awaited_execution, setup, teardown),
        cmocka_unit_test_setup_teardown(an_object_is_not_changed_beyond_a_quota, setup, teardown),
        cmocka_unit_test_setup_teardown(tasks_on_one_object_are_serialized, setup, teardown),
        cmocka_unit_test_setup_teardown(a_job_that_fails_fails_its_state, setup, teardown),
        cmocka_unit_test_setup_teardown(an_execution_does_not_delete_itself, setup, teardown),
        cmocka_unit_test_setup_teardown(step_that_exhausts_the_memory_fails_the_execution, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(deleted_execution_is_removed, setup, teardown),
        cmocka_unit_test_setup_teardown(missing_state_machine_is_reported, setup, teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
