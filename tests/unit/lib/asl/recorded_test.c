/* Replays executions, definitions and validation results recorded from Step Functions and from
 * public test suites.
 *
 * The data is in a directory beside the source tree, or in TT_ASL_CASES. Without it these tests are
 * skipped. `exceptions` lists the excluded cases and the reasons. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/unit/lib/asl/cases.h"

static const struct {
    const char *name; /* substring of the case name */
    const char *why;
} exceptions[] = {
    {"test_wait_timestamppath[Z]", "its input was not recorded"},
    {"test_parallel_state_lambda", "the result of each branch was not recorded"},
    {"test_map_state_lambda", "the function results were not recorded"},
    {"test_lambda_service_invoke_sync_execution", "the function results were not recorded"},
    {"test_express_sync::TestExpressSync::test_retry", "the function results were not recorded"},
    {"valid-task-intrisic-function", "CloudFormation resolves its functions first"},
    {"invalid-cfn-definition-substitutions", "CloudFormation applies substitutions first"},
    {"test_illegal_activity_task", "the rule applies only to Express state machines"},
    {"test_invalid_integration", "the executor decides which services exist"},
    {"surround-syntax-extra-spaces", "Step Functions allows line breaks in an expression"},
    {"aslv:valid-task-credentials", "Step Functions requires RoleArn"},
    {"should validate ARNs by default", "other suites require non-ARN names to be accepted"},
};

/* Cases for which only the event types can be compared, or no events at all. */
static const struct {
    const char *name; /* substring of the case name */
    const char *why;
    bool has_types;
} partial_histories[] = {
    {"test_lambda_invoke_with_retry_extended_input", "recorded before RedriveCount existed", true},
    {"test_service_lambda_map_timeout", "the order of task timeouts is nondeterministic", true},
    {"test_partial_log_levels", "the recorded log omits some events", false},
};

static struct cases *open_cases(const char *file)
{
    char path[4096];
    const char *folder = getenv("TT_ASL_CASES");
    const char *const places[] = {"../shared/data/asl", "../../shared/data/asl"};
    for (size_t i = 0; i < 2; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", folder != NULL ? folder : places[i], file);
        struct cases *cases = cases_open(path);
        if (cases != NULL) {
            return cases;
        }
    }
    return NULL;
}

struct histories {
    struct cases *cases; /* histories.jsonl */
    yyjson_mut_val *now; /* last history read, or NULL */
};

static bool is_exception(yyjson_mut_val *the_case)
{
    struct tt_str name = tt_json_mut_get_str(the_case, "name");
    for (size_t i = 0; i < sizeof exceptions / sizeof exceptions[0]; i++) {
        if (tt_str_find_str(name, tt_str_c(exceptions[i].name)) >= 0) {
            return true;
        }
    }
    return false;
}

/* Reports whether a case is disputed or needs an unsupported feature: items in S3 files. */
static bool is_unsupported_case(yyjson_mut_val *the_case)
{
    yyjson_mut_val *needs = tt_json_member(the_case, TT_STR("needs"));
    return case_has(needs, "item-reader") || case_has(needs, "result-writer") ||
           yyjson_mut_is_true(tt_json_member(the_case, TT_STR("disputed")));
}

/* Attaches the recorded history to a case, if there is one. Histories are in the same order as
 * their cases. */
static void add_history(struct histories *histories, struct tt_arena *arena, yyjson_mut_val *one)
{
    struct tt_arena *unused;
    struct tt_str name = tt_json_mut_get_str(one, "name");
    bool is_partial = tt_json_member(one, TT_STR("expected_event_types")) == NULL;
    for (size_t i = 0; i < sizeof partial_histories / sizeof partial_histories[0]; i++) {
        bool is_this = tt_str_find_str(name, tt_str_c(partial_histories[i].name)) >= 0;
        is_partial = is_partial || is_this;
        if (is_this && !partial_histories[i].has_types) {
            (void)yyjson_mut_obj_remove_key(one, "expected_event_types");
        }
    }
    if (is_partial) {
        return;
    }
    while (!tt_str_eq(tt_json_mut_get_str(histories->now, "name"), name)) {
        histories->now = cases_next(histories->cases, &unused);
        assert_non_null(histories->now);
    }
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *events = tt_json_member(histories->now, TT_STR("events"));
    assert_true(tt_json_put(doc, one, TT_STR("history"), tt_json_copy(doc, events)));
}

static void run_all(const char *file, size_t min_passed)
{
    struct cases *cases = open_cases(file);
    struct histories histories = {.cases = open_cases("histories.jsonl")};
    struct tt_arena *arena = NULL;
    size_t good = 0, bad = 0, out = 0;
    if (cases == NULL || histories.cases == NULL) {
        skip();
    }
    for (yyjson_mut_val *one; (one = cases_next(cases, &arena)) != NULL;) {
        if (is_unsupported_case(one) || is_exception(one)) {
            out++;
            continue;
        }
        add_history(&histories, arena, one);
        struct tt_str failure = case_run(arena, one);
        good += failure.len == 0;
        bad += failure.len > 0;
        if (failure.len > 0) {
            print_error("%.*s\n  %.*s\n", TT_STR_ARG(tt_json_mut_get_str(one, "name")),
                        TT_STR_ARG(tt_str_head(failure, 1000)));
        }
    }
    cases_close(cases);
    cases_close(histories.cases);
    print_message("%s: %zu matched, %zu differed, %zu skipped\n", file, good, bad, out);
    assert_int_equal(bad, 0);
    assert_true(good >= min_passed);
}

static void recorded_executions_match(void **state)
{
    (void)state;
    run_all("corpus.jsonl", 600);
}

static void recorded_executions_with_tasks_match(void **state)
{
    (void)state;
    run_all("corpus_services.jsonl", 80);
}

/* Checks that each definition in `file` has the expected validity. Diagnostics about unsupported
 * features do not make a definition invalid. */
static void check_all(const char *file, bool is_valid)
{
    struct cases *cases = open_cases(file);
    struct tt_arena *arena = NULL;
    size_t bad = 0;
    if (cases == NULL) {
        skip();
    }
    for (yyjson_mut_val *one; (one = cases_next(cases, &arena)) != NULL;) {
        struct tt_asl_diagnostics diagnostics = {.arena = arena};
        TT_AUTO(tt_asl_machine) machine = NULL;
        struct tt_str text = tt_json_mut_get_str(one, "definition_text");
        size_t unsupported = 0;
        if (is_exception(one)) {
            continue;
        }
        int r = tt_asl_machine_new(text, &diagnostics, &machine, NULL);
        assert_int_equal(r == TT_OK, diagnostics.count == 0);
        for (size_t i = 0; i < diagnostics.count; i++) {
            unsupported += diagnostics.items[i].is_unsupported;
            assert_true(diagnostics.items[i].line > 0);
        }
        if ((diagnostics.count == unsupported) != is_valid) {
            bad++;
            print_error("%.*s\n", TT_STR_ARG(tt_json_mut_get_str(one, "name")));
        }
    }
    cases_close(cases);
    assert_int_equal(bad, 0);
}

static void valid_definitions_are_accepted(void **state)
{
    (void)state;
    check_all("valid.jsonl", true);
}

static void invalid_definitions_are_rejected(void **state)
{
    (void)state;
    check_all("invalid.jsonl", false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(recorded_executions_match),
        cmocka_unit_test(recorded_executions_with_tasks_match),
        cmocka_unit_test(valid_definitions_are_accepted),
        cmocka_unit_test(invalid_definitions_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
