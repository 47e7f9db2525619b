/* Tests when an object counts as ready, and the reason that is reported until then. */
#include "model/object/ready.h"
#include "tests/unit/model/fixture.h"

/* Asserts the reason why the object is not ready. `missing` is "" for a ready object. */
static void expect(const char *group, const char *kind, const char *json, const char *missing)
{
    char text[TT_MISSING_SIZE];
    yyjson_doc *doc = yyjson_read(json, strlen(json), YYJSON_READ_NUMBER_AS_RAW);
    assert_non_null(doc);
    bool is_ready =
        tt_object_is_ready(tt_str_c(group), tt_str_c(kind), yyjson_doc_get_root(doc), text);
    assert_string_equal(text, missing);
    assert_int_equal(is_ready, missing[0] == '\0');
    yyjson_doc_free(doc);
}

static bool has_failed(const char *group, const char *kind, const char *json)
{
    yyjson_doc *doc = yyjson_read(json, strlen(json), YYJSON_READ_NUMBER_AS_RAW);
    assert_non_null(doc);
    bool result = tt_object_has_failed(tt_str_c(group), tt_str_c(kind), yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
    return result;
}

#define STATUS(type, status, more)                                                                 \
    "{\"status\":{\"conditions\":[{\"type\":\"" type "\",\"status\":\"" status "\"" more "}]}}"

static void a_job_is_ready_when_it_has_completed(void **state)
{
    const char *failed = STATUS("Failed", "True", ",\"message\":\"too many pods failed\"");
    (void)state;
    expect("batch", "Job", "{\"spec\":{}}", "has not completed");
    expect("batch", "Job", STATUS("SuccessCriteriaMet", "True", ""), "has not completed");
    expect("batch", "Job", STATUS("Complete", "True", ""), "");
    expect("batch", "Job", failed, "has failed: too many pods failed");
    assert_true(has_failed("batch", "Job", failed));
    assert_false(has_failed("batch", "Job", STATUS("Complete", "True", "")));
    assert_false(has_failed("batch", "Job", "{}"));
}

static void suspended_job_is_ready(void **state)
{
    (void)state;
    expect("batch", "Job", "{\"spec\":{\"suspend\":true}}", "");
    expect("batch", "Job", "{\"spec\":{\"suspend\":false}}", "has not completed");
    expect("batch", "CronJob", "{\"spec\":{}}", "");
}

static void an_execution_is_ready_when_it_has_succeeded(void **state)
{
    const char *const group = "workflow.tutti.dev";
    const char *late = STATUS("Complete", "False", ",\"reason\":\"TimedOut\",\"message\":\"\"");
    (void)state;
    expect(group, "Execution", "{\"status\":{\"phase\":\"Running\"}}", "has not completed");
    expect(group, "Execution", STATUS("Complete", "True", ""), "");
    expect(group, "Execution", late, "has failed: TimedOut");
    assert_true(has_failed(group, "Execution", late));
    assert_false(has_failed(group, "Execution", "{}"));
}

static void site_is_ready_without_observed_generation(void **state)
{
    const char *ready = "{\"metadata\":{\"generation\":2},\"status\":{\"conditions\":[{\"type\":"
                        "\"Ready\",\"status\":\"True\"}]}}";
    const char *old = "{\"metadata\":{\"generation\":2},\"status\":{\"observedGeneration\":1,"
                      "\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}";
    (void)state;
    expect("site.tutti.dev", "Site", ready, "");
    expect("infra.tutti.dev", "Server", old, "the latest change has not been observed yet");
}

/* Reports whether the kind's schema has status.conditions, other than a StateMachine's Paused. */
static bool has_conditions(const struct tt_kind *kind)
{
    const struct tt_field *status = tt_type_field(kind->type, TT_STR("status"));
    return status != NULL && tt_type_field(status->type, TT_STR("conditions")) != NULL &&
           !tt_str_eq_c(kind->kind, "StateMachine");
}

/* Waiting for a condition that no controller sets would cause the object's Stack to roll back. */
static void only_kinds_with_conditions_are_waited_for(void **state)
{
    struct fixture *f = *state;
    size_t ours = 0;
    for (size_t i = 0; i < tt_kinds_count(f->kinds); i++) {
        char missing[TT_MISSING_SIZE];
        const struct tt_kind *kind = tt_kinds_at(f->kinds, i);
        if (tt_str_ends(kind->group, TT_STR(".tutti.dev"))) {
            bool is_ready = tt_object_is_ready(kind->group, kind->kind, NULL, missing);
            if (is_ready == has_conditions(kind)) {
                fail_msg("%.*s: %s", TT_STR_ARG(kind->kind),
                         is_ready ? "ready too early" : missing);
            }
            ours++;
        }
    }
    assert_true(ours > 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_job_is_ready_when_it_has_completed),
        cmocka_unit_test(suspended_job_is_ready),
        cmocka_unit_test(an_execution_is_ready_when_it_has_succeeded),
        cmocka_unit_test(site_is_ready_without_observed_generation),
        cmocka_unit_test_setup_teardown(only_kinds_with_conditions_are_waited_for, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
