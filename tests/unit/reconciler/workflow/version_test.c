/* Tests executions of state machine versions, and the execution log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/file.h"
#include "tests/unit/reconciler/workflow/executions.h"

#define API GROUP "/v1"
/* Quotes text inside a JSON string. */
#define Q(text)    "\\\"" text "\\\""
#define ONE(state) "{" Q("StartAt") ":" Q("A") "," Q("States") ":{" Q("A") ":{" state "}}}"
#define TASK(what) Q("Type") ":" Q("Task") "," Q("Resource") ":" Q(what) "," Q("End") ":true"
#define WORK       ONE(TASK("w"))
#define FAIL       ONE(Q("Type") ":" Q("Fail") "," Q("Cause") ":" Q("secret"))
#define GIVEN      Q("StateMachineArn") ":" Q("m:prod")
#define NESTED                                                                                     \
    ONE(TASK("arn:aws:states:::states:startExecution.sync:2") "," Q("Parameters") ":{" GIVEN "}")
#define OBJECT(name, spec) "{\"metadata\":{\"name\":\"" name "\"},\"spec\":{" spec "}}"

static void publish(struct world *world, const char *definition)
{
    char text[1000];
    (void)snprintf(text, sizeof text, OBJECT("m", "\"definition\":\"%s\""), definition);
    world_create(world, API, "StateMachine", "shop", text);
    world_create(world, API, "StateMachineVersion", "shop",
                 OBJECT("m.1", "\"stateMachine\":\"m\""));
}

static void stop(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "spec.stop", yyjson_mut_true(object->doc)));
}

static void an_execution_keeps_a_version_that_is_deleted(void **state)
{
    struct world *world = *state;
    publish(world, WORK);
    world_create(world, API, "Execution", "shop",
                 OBJECT("e", "\"stateMachine\":\"m\",\"version\":1"));
    world_settle(world);
    assert_status(world, "status.phase", "\"Running\"");
    assert_int_equal(rows(world, "machines"), 1);
    world_delete(world, world_ref(GROUP, "statemachineversions", "shop", "m.1"));
    world_delete(world, world_ref(GROUP, "statemachines", "shop", "m"));
    world_settle(world);
    assert_int_equal(rows(world, "machines"), 1);
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), stop);
    world_settle(world);
    assert_status(world, "status.phase", "\"Aborted\"");
    world_delete(world, world_ref(GROUP, "executions", "shop", "e"));
    world_settle(world);
    assert_int_equal(rows(world, "machines"), 0);
}

static void missing_version_is_reported(void **state)
{
    struct world *world = *state;
    publish(world, FAIL);
    world_create(world, API, "Execution", "shop",
                 OBJECT("e", "\"stateMachine\":\"m\",\"version\":2"));
    world_settle(world);
    assert_status(world, "status.cause", "\"the StateMachine has no such version or alias\"");
}

/* The original state machine was deleted, and its versions were orphaned. */
static void orphaned_version_is_not_run(void **state)
{
    struct world *world = *state;
    publish(world, WORK);
    world_delete(world, world_ref(GROUP, "statemachines", "shop", "m"));
    world_create(world, API, "StateMachine", "shop", OBJECT("m", "\"definition\":\"" FAIL "\""));
    world_create(world, API, "Execution", "shop",
                 OBJECT("e", "\"stateMachine\":\"m\",\"version\":1"));
    world_settle(world);
    assert_status(world, "status.cause", "\"the StateMachine has no such version or alias\"");
}

static void another_workflow_may_start_an_alias(void **state)
{
    struct world *world = *state;
    struct tt_view view;
    const struct tt_object_ref tasks = world_ref(GROUP, "tasks", "shop", "");
    publish(world, WORK);
    world_create(world, API, "StateMachineAlias", "shop",
                 OBJECT("m.prod", "\"stateMachine\":\"m\",\"routes\":[{\"version\":1,"
                                  "\"weight\":100}]"));
    world_create(world, API, "StateMachine", "shop", OBJECT("o", "\"definition\":\"" NESTED "\""));
    world_create(world, API, "Execution", "shop", OBJECT("e", "\"stateMachine\":\"o\""));
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    tt_buf_init(&from, 200);
    tt_buf_init(&to, 200);
    assert_int_equal(tt_key_list_prefix(&from, &tasks, NULL), TT_OK);
    tt_key_prefix_end(tt_buf_view(&from), &to);
    assert_int_equal(
        tt_scan_new(pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL), TT_OK);
    const struct tt_item *task = tt_scan_next(scan); /* the nested execution's task */
    assert_non_null(task);
    assert_int_equal(tt_pass_view(pass, task, &view, NULL), TT_OK);
    const struct tt_object_ref inner = {TT_STR(GROUP), TT_STR("executions"), TT_STR("shop"),
                                        tt_view_str(&view, "spec.execution")};
    assert_int_equal(tt_pass_get(pass, &inner, &view, NULL), TT_OK);
    assert_int_equal(tt_view_i64(&view, "spec.version", 0), 1);
    assert_true(tt_str_eq_c(tt_view_str(&view, "spec.alias"), "prod"));
    tt_pass_free(pass);
}

/* ---- the log ---- */

static size_t count_lines_of(const char *dir, const char *file, const char *word)
{
    char path[100];
    TT_AUTO_BUF struct tt_buf text = {0};
    size_t count = 0;
    (void)snprintf(path, sizeof path, "%s/%s", dir, file);
    if (!tt_path_exists(path)) {
        return 0;
    }
    assert_int_equal(tt_file_read(path, 16 << 20, &text, NULL), TT_OK);
    struct tt_str rest = tt_buf_view(&text), line;
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &line)) {
        count += tt_str_find_str(line, tt_str_c(word)) >= 0;
    }
    return count;
}

static size_t count_lines(const char *dir, const char *word)
{
    return count_lines_of(dir, "executions.log", word);
}

static void create_logged(struct world *world, const char *level)
{
    char text[1000];
    (void)snprintf(text, sizeof text,
                   OBJECT("m%c", "\"definition\":\"" FAIL "\",\"logging\":{\"level\":\"%s\"}"),
                   level[0] + 'a' - 'A', level);
    world_create(world, API, "StateMachine", "shop", text);
    (void)snprintf(text, sizeof text, OBJECT("e%c", "\"stateMachine\":\"m%c\",\"input\":[7]"),
                   level[0] + 'a' - 'A', level[0] + 'a' - 'A');
    world_create(world, API, "Execution", "shop", text);
}

/* The log file is complete only after its controller has been freed. */
static void each_level_logs_its_events_once(void **state)
{
    char dir[] = "/tmp/tutti-events-XXXXXX", other[] = "/tmp/tutti-events-XXXXXX";
    struct world *world = *state;
    assert_non_null(mkdtemp(dir));
    assert_non_null(mkdtemp(other));
    struct tt_controller *log = tt_event_log_controller_new(dir);
    world_add(world, log);
    create_logged(world, "All");
    create_logged(world, "Error");
    create_logged(world, "Fatal");
    create_logged(world, "Off");
    world_run(world);
    tt_controller_reset(log); /* cache reset: replayed objects are not logged again */
    world_show_all(world);
    world->now_ms += 60000; /* leadership moves away and returns */
    world_add(world, tt_event_log_controller_new(other));
    tt_controller_reset(log);
    world_show_all(world);
    world_create(world, API, "Execution", "shop", OBJECT("new", "\"stateMachine\":\"ma\""));
    world_run(world);
    world_free(world);
    *state = NULL;
    assert_int_equal(count_lines(dir, ":execution:ma:ea\""), 3);
    /* The state's failure and the execution's. */
    assert_int_equal(count_lines(dir, ":execution:me:ee\""), 2);
    assert_int_equal(count_lines(dir, ":execution:mf:ef\""), 1);
    assert_int_equal(count_lines(dir, ":execution:mo:eo\""), 0);
    assert_int_equal(count_lines(dir, "\"LinesLost\",\"changes\":2}"), 1);
    assert_int_equal(count_lines(dir, ":execution:ma:new\""), 3);
    assert_int_equal(count_lines(other, ":execution:"), 3);
    assert_int_equal(count_lines(dir, "[7]"), 0); /* data is not logged by default */
    assert_int_equal(count_lines(dir, "secret"), 0);
    assert_int_equal(tt_dir_remove_tree(dir, NULL), TT_OK);
    assert_int_equal(tt_dir_remove_tree(other, NULL), TT_OK);
}

/* Runs `count` executions in `ns` that each log more than 100 KB. */
static void log_much(struct world *world, const char *ns, int first, int count)
{
    for (int i = first; i < first + count; i++) {
        TT_AUTO_FREE char *text =
            tt_xasprintf(OBJECT("e%d", "\"stateMachine\":\"m\",\"input\":\"%060000d\""), i, 0);
        world_create(world, API, "Execution", ns, text);
        world_run(world);
    }
}

static void a_namespace_cannot_flood_a_shared_log(void **state)
{
    char dir[] = "/tmp/tutti-events-XXXXXX";
    struct world *world = *state;
    const char *machine = OBJECT("m", "\"definition\":\"" FAIL "\",\"logging\":{\"level\":\"All\","
                                      "\"includeExecutionData\":true}");
    assert_non_null(mkdtemp(dir));
    world_add(world, tt_event_log_controller_new(dir));
    world_create(world, API, "StateMachine", "shop", machine);
    world_create(world, API, "StateMachine", "other", machine);
    log_much(world, "other", 0, 1);
    log_much(world, "shop", 0, 90);
    log_much(world, "other", 1, 1);
    world->now_ms += 4000;
    log_much(world, "shop", 90, 1);
    world_free(world);
    *state = NULL;
    assert_int_equal(count_lines(dir, "\"namespace\":\"other\""), 6);
    assert_int_equal(count_lines(dir, ":execution:m:e89\""), 0);
    assert_int_equal(count_lines(dir, ":execution:m:e90\""), 3);
    assert_int_equal(count_lines(dir, "LinesLost"), 1);
    assert_int_equal(tt_dir_remove_tree(dir, NULL), TT_OK);
}

static void log_omits_invalid_titles(void **state)
{
    char dir[] = "/tmp/tutti-events-XXXXXX";
    struct world *world = *state;
    assert_non_null(mkdtemp(dir));
    world_add(world, tt_event_log_controller_new(dir));
    TT_AUTO_FREE char *machine = tt_xasprintf(
        OBJECT("m", "\"definition\":\"" FAIL "\",\"title\":\"%09000d\",\"logging\":%s"), 0,
        "{\"level\":\"All\"}");
    world_create(world, API, "StateMachine", "shop", machine);
    static const struct {
        const char *name, *prefix;
        int digit_count;
    } titles[] = {{"long", "", 9000}, {"suffix", "A:", 9000}, {"plain", "A", 1}, {"uuid", "A:", 1}};
    for (size_t i = 0; i < sizeof titles / sizeof titles[0]; i++) {
        TT_AUTO_FREE char *text =
            tt_xasprintf(OBJECT("%s", "\"stateMachine\":\"m\",\"title\":\"%s%0*d\""),
                         titles[i].name, titles[i].prefix, titles[i].digit_count, 0);
        world_create(world, API, "Execution", "shop", text);
    }
    world_run(world);
    world_free(world);
    *state = NULL;
    assert_int_equal(count_lines(dir, ":execution:m:long\""), 3);
    assert_int_equal(count_lines(dir, ":execution:m:suffix\""), 3);
    assert_int_equal(count_lines(dir, ":execution:m:A0\""), 3);
    assert_int_equal(count_lines(dir, ":express:m:A:0\""), 3);
    assert_int_equal(tt_dir_remove_tree(dir, NULL), TT_OK);
}

static void a_role_enqueues_only_the_machines_of_its_namespace(void **state)
{
    struct world *world = *state;
    const size_t i = world->controller_count;
    world_add(world, tt_machine_pause_controller_new());
    world_create(world, API, "StateMachine", "shop", OBJECT("m", "\"definition\":\"" FAIL "\""));
    world_run(world);
    static const char *const namespaces[] = {"other", "shop"};
    for (size_t k = 0; k < 2; k++) {
        const char *group = "rbac.authorization.k8s.io";
        world_create(world, "rbac.authorization.k8s.io/v1", "Role", namespaces[k],
                     "{\"metadata\":{\"name\":\"r\"}}");
        world_delete(world, world_ref(group, "roles", namespaces[k], "r"));
        world_observe(world);
        assert_int_equal(tt_key_queue_has(world->queues[i], TT_STR("shop/m")), k);
    }
}

static int teardown_if_needed(void **state)
{
    return *state != NULL ? teardown(state) : 0;
}

static void a_tenant_has_its_own_log(void **state)
{
    char dir[] = "/tmp/tutti-events-XXXXXX";
    struct world *world = *state;
    assert_non_null(mkdtemp(dir));
    TT_AUTO_FREE char *own = tt_xasprintf("%s/execution-logs/shop.log", dir);
    world_add(world, tt_event_log_controller_new(dir));
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"shop\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    create_logged(world, "All");
    world_run(world);
    world_free(world);
    *state = NULL;
    assert_int_equal(count_lines(dir, "shop"), 0);
    assert_true(tt_path_exists(own));
    assert_int_equal(tt_dir_remove_tree(dir, NULL), TT_OK);
}

static void exclude_data(struct tt_object *machine)
{
    assert_true(tt_json_remove_path(machine->root, "spec.logging.includeExecutionData"));
}

/* The level omits the large events, but they count unless their data is excluded. */
static void a_tenant_is_limited_while_no_other_namespace_logs(void **state)
{
    char dir[] = "/tmp/tutti-events-XXXXXX";
    struct world *world = *state;
    assert_non_null(mkdtemp(dir));
    world_add(world, tt_event_log_controller_new(dir));
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"shop\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    world_create(world, API, "StateMachine", "shop",
                 OBJECT("m", "\"definition\":\"" FAIL "\",\"logging\":{\"level\":\"Fatal\","
                             "\"includeExecutionData\":true}"));
    log_much(world, "shop", 0, 90);
    world->now_ms += 4000;
    log_much(world, "shop", 90, 1);
    world_edit(world, world_ref(GROUP, "statemachines", "shop", "m"), exclude_data);
    log_much(world, "shop", 100, 90);
    world_free(world);
    *state = NULL;
    assert_int_equal(count_lines_of(dir, "execution-logs/shop.log", ":execution:m:e0\""), 1);
    assert_int_equal(count_lines_of(dir, "execution-logs/shop.log", ":execution:m:e89\""), 0);
    assert_int_equal(count_lines_of(dir, "execution-logs/shop.log", ":execution:m:e90\""), 1);
    assert_int_equal(count_lines_of(dir, "execution-logs/shop.log", ":execution:m:e189\""), 1);
    assert_int_equal(count_lines(dir, "LinesLost"), 1);
    assert_int_equal(tt_dir_remove_tree(dir, NULL), TT_OK);
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(a_tenant_has_its_own_log, setup, teardown_if_needed),
        cmocka_unit_test_setup_teardown(an_execution_keeps_a_version_that_is_deleted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_role_enqueues_only_the_machines_of_its_namespace, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(missing_version_is_reported, setup, teardown),
        cmocka_unit_test_setup_teardown(orphaned_version_is_not_run, setup, teardown),
        cmocka_unit_test_setup_teardown(another_workflow_may_start_an_alias, setup, teardown),
        cmocka_unit_test_setup_teardown(each_level_logs_its_events_once, setup, teardown_if_needed),
        cmocka_unit_test_setup_teardown(a_namespace_cannot_flood_a_shared_log, setup,
                                        teardown_if_needed),
        cmocka_unit_test_setup_teardown(a_tenant_is_limited_while_no_other_namespace_logs, setup,
                                        teardown_if_needed),
        cmocka_unit_test_setup_teardown(log_omits_invalid_titles, setup, teardown_if_needed),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
