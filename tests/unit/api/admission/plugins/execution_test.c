/* Tests admission of a new Execution, which runs the first step in the same write when possible. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/object.h"
#include "tests/support/store_fixture.h"

#define UID "0b8cd57a-7a58-4d3e-9c3c-111111111111"
#define STATE_MACHINE(definition)                                                                  \
    "{\"kind\":\"StateMachine\",\"apiVersion\":\"workflow.tutti.dev/v1\",\"metadata\":{\"name\":"  \
    "\"m\",\"namespace\":\"shop\"},\"spec\":{\"definition\":\"" definition "\"}}"
#define STATES(first)                                                                              \
    "{\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":" first "}}}"

static const struct {
    const char *name, *stored; /* a StateMachine */
    const char *phase;         /* phase after admission; "" if left to the controller */
    size_t rows;               /* additional rows in the same write */
} machines[] = {
    {"echo", STATE_MACHINE(STATES("\\\"Pass\\\",\\\"End\\\":true")), "Succeeded", 1},
    {"late", STATE_MACHINE(STATES("\\\"Wait\\\",\\\"Seconds\\\":5,\\\"End\\\":true")), "Running",
     3},
    {"work", STATE_MACHINE(STATES("\\\"Task\\\",\\\"Resource\\\":\\\"w\\\",\\\"End\\\":true")), "",
     0},
    {"fail", STATE_MACHINE(STATES("\\\"Fail\\\"")), "", 0},
    {"spin", STATE_MACHINE(STATES("\\\"Pass\\\",\\\"Next\\\":\\\"A\\\"")), "", 0},
    {"fast", STATE_MACHINE(STATES("\\\"Pass\\\",\\\"End\\\":true") "\",\"type\":\"Express"),
     "Succeeded", 1},
    {"kept",
     STATE_MACHINE(STATES("\\\"Fail\\\"") "\",\"ttlSecondsAfterFinished\":7,\"type\":\"Express"),
     "", 0},
    /* A stored definition that current validation would reject still runs. */
    {"once",
     STATE_MACHINE(
         "{\\\"Version\\\":\\\"0.9\\\",\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{"
         "\\\"Type\\\":\\\"Succeed\\\"}}}"),
     "Succeeded", 1},
    {"none", NULL, "", 0},
};

struct bench {
    struct store_fixture fixture;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
    struct tt_subject subject;
    struct tt_issues causes;
    struct tt_admission admission;
};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    char key[100];
    store_fixture_init(&b->fixture);
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//shop",
                            "{\"kind\":\"Namespace\",\"metadata\":{\"name\":\"shop\"}}");
    for (size_t i = 0; machines[i].stored != NULL; i++) {
        (void)snprintf(key, sizeof key, "o/workflow.tutti.dev/statemachines/shop/%s",
                       machines[i].name);
        (void)store_fixture_put(&b->fixture, key, machines[i].stored);
    }
    assert_int_equal(tt_registry_new(&b->registry, NULL), TT_OK);
    b->kinds = tt_registry_get(b->registry);
    b->arena = tt_arena_new(1 << 16, 1 << 24);
    b->subject = (struct tt_subject){.kind = TT_SUBJECT_USER};
    tt_issues_init(&b->causes, b->arena);
    b->admission = (struct tt_admission){.version = tt_store_version(b->fixture.store),
                                         .arena = b->arena,
                                         .subject = &b->subject,
                                         .kinds = b->kinds,
                                         .causes = &b->causes,
                                         .now_ms = 1000000};
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_version_unref(b->admission.version);
    tt_arena_free(b->arena);
    tt_kinds_unref(b->kinds);
    tt_registry_free(b->registry);
    store_fixture_fini(&b->fixture);
    tt_free(b);
    return 0;
}

static struct tt_object create(struct bench *b, const char *machine)
{
    char json[200];
    struct tt_object execution;
    const struct tt_kind *kind =
        tt_kinds_kind(b->kinds, TT_STR("workflow.tutti.dev/v1"), TT_STR("Execution"));
    const struct tt_object_create params = {
        .ns = TT_STR("shop"), .now_ms = 1000000, .uid = UID, .name_suffix = "bcdfg"};
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"e\"},\"spec\":{\"stateMachine\":\"%s\",\"input\":[7]}}",
        machine);
    b->admission.compare_count = b->admission.extra_op_count = 0;
    assert_int_equal(
        tt_object_decode(kind, tt_str_c(json), TT_FIELDS_STRICT, &b->causes, &execution, NULL),
        TT_OK);
    assert_int_equal(tt_admit_create(&b->admission, &execution, &params, NULL), TT_OK);
    return execution;
}

static void first_step_runs_in_create_write(void **state)
{
    struct bench *b = *state;
    for (size_t i = 0; i < sizeof machines / sizeof machines[0]; i++) {
        struct tt_object execution = create(b, machines[i].name);
        struct tt_str phase = tt_json_mut_get_str(execution.root, "status.phase");
        size_t finalizers =
            yyjson_mut_arr_size(tt_json_mut_get(execution.root, "metadata.finalizers"));
        if (!tt_str_eq_c(phase, machines[i].phase)) {
            fail_msg("%s: %.*s", machines[i].name, TT_STR_ARG(phase));
        }
        assert_int_equal(b->admission.extra_op_count, machines[i].rows);
        assert_int_equal(finalizers, machines[i].rows > 0 ? 1 : 0);
    }
}

static void waiting_execution_has_wake_time(void **state)
{
    struct tt_object execution = create(*state, "late");
    assert_true(tt_str_eq_c(tt_json_mut_get_str(execution.root, "status.wakeTime"),
                            "1970-01-01T00:16:45.000000Z"));
    assert_int_equal(tt_json_mut_get_i64(execution.root, "status.observedGeneration", 0), 1);
}

static void write_includes_history_and_state_machine_compare(void **state)
{
    struct bench *b = *state;
    struct tt_object execution = create(b, "echo");
    const struct tt_txn_op *row = &b->admission.extra_ops[0];
    bool has_machine = false;
    assert_int_equal(yyjson_mut_arr_size(tt_json_mut_get(execution.root, "status.output")), 1);
    assert_true(tt_str_eq_c(row->key, "t/histories/" UID ".000000000001"));
    assert_true(tt_str_find_str(row->value.bytes, TT_STR("ExecutionSucceeded")) > 0);
    for (size_t i = 0; i < b->admission.compare_count; i++) {
        has_machine |= tt_str_eq_c(b->admission.compares[i].key,
                                   "o/workflow.tutti.dev/statemachines/shop/echo");
    }
    assert_true(has_machine);
}

static void ttl_defaults_from_state_machine(void **state)
{
    static const struct {
        const char *machine;
        int64_t ttl_s;
    } rows[] = {{"echo", 7776000}, {"fast", 300}, {"kept", 7}, {"none", 7776000}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct tt_object execution = create(*state, rows[i].machine);
        assert_int_equal(tt_json_mut_get_i64(execution.root, "spec.ttlSecondsAfterFinished", -1),
                         rows[i].ttl_s);
    }
}

static void update_without_ttl_keeps_ttl(void **state)
{
    struct bench *b = *state;
    struct tt_object old = create(b, "kept"), again = create(b, "kept");
    assert_true(tt_json_remove_path(again.root, "spec.ttlSecondsAfterFinished"));
    assert_int_equal(tt_admit_update(&b->admission, &again, &old, NULL), TT_OK);
    assert_int_equal(tt_json_mut_get_i64(again.root, "spec.ttlSecondsAfterFinished", -1), 7);
}

static void redrive_clears_stop(void **state)
{
    struct bench *b = *state;
    struct tt_object old = create(b, "kept"), again = create(b, "kept");
    assert_true(tt_json_set(old.doc, old.root, "spec.stop", yyjson_mut_true(old.doc)));
    assert_true(tt_json_set(again.doc, again.root, "spec.stop", yyjson_mut_true(again.doc)));
    assert_int_equal(tt_admit_update(&b->admission, &again, &old, NULL), TT_OK);
    assert_non_null(tt_json_mut_get(again.root, "spec.stop"));
    assert_true(tt_json_set(again.doc, again.root, "spec.redrive", yyjson_mut_sint(again.doc, 1)));
    assert_int_equal(tt_admit_update(&b->admission, &again, &old, NULL), TT_OK);
    assert_null(tt_json_mut_get(again.root, "spec.stop"));
}

/* The controller is already running for the object that starts the execution. */
static void internal_create_defers_first_step(void **state)
{
    struct bench *b = *state;
    b->admission.subject = NULL;
    struct tt_object execution = create(b, "echo");
    assert_null(tt_json_mut_get(execution.root, "status.phase"));
}

/* Creates an Execution with an inline definition that is preceded by `spaces` spaces. */
static int create_inline(struct bench *b, const char *name, int spaces)
{
    TT_AUTO_BUF struct tt_buf json;
    struct tt_object execution;
    const struct tt_kind *kind =
        tt_kinds_kind(b->kinds, TT_STR("workflow.tutti.dev/v1"), TT_STR("Execution"));
    const struct tt_object_create params = {
        .ns = TT_STR("shop"), .now_ms = 1000000, .uid = UID, .name_suffix = "bcdfg"};
    tt_buf_init(&json, 1 << 20);
    tt_buf_printf(&json,
                  "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"stateMachine\":\"%s\","
                  "\"definition\":\"%*s" STATES("\\\"Succeed\\\"") "\"}}",
                  name, name, spaces, "");
    assert_int_equal(
        tt_object_decode(kind, tt_buf_view(&json), TT_FIELDS_STRICT, &b->causes, &execution, NULL),
        TT_OK);
    return tt_admit_create(&b->admission, &execution, &params, NULL);
}

/* Permission to create Executions does not include inline definitions. An inline definition also
 * cannot use the name of an existing state machine or exceed the size limit. */
static void inline_definition_has_extra_checks(void **state)
{
    struct bench *b = *state;
    assert_int_equal(create_inline(b, "mine", 0), TT_EFORBIDDEN);
    assert_int_equal(create_inline(b, "echo", 0), TT_EINVALID);
    assert_int_equal(create_inline(b, "mine", 128 << 10), TT_EINVALID);
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(first_step_runs_in_create_write, setup, teardown),
        cmocka_unit_test_setup_teardown(waiting_execution_has_wake_time, setup, teardown),
        cmocka_unit_test_setup_teardown(write_includes_history_and_state_machine_compare, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(ttl_defaults_from_state_machine, setup, teardown),
        cmocka_unit_test_setup_teardown(redrive_clears_stop, setup, teardown),
        cmocka_unit_test_setup_teardown(update_without_ttl_keeps_ttl, setup, teardown),
        cmocka_unit_test_setup_teardown(internal_create_defers_first_step, setup, teardown),
        cmocka_unit_test_setup_teardown(inline_definition_has_extra_checks, setup, teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
