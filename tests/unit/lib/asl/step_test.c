/* Tests execution steps: time, tasks, limits and determinism. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/lib/asl/cases.h"

enum { BEGIN_MS = 1000000 };

struct trial {
    struct tt_arena *arena;
    struct tt_asl_machine *machine;
    struct tt_asl_limits limits;
    struct tt_asl_run run;
    struct tt_asl_outcome now;
};

static void begin(struct trial *trial, const char *definition, const char *input)
{
    struct tt_asl_faults faults;
    *trial =
        (struct trial){.arena = tt_arena_new(64 << 10, 64 << 20), .limits = tt_asl_limits_default};
    faults = (struct tt_asl_faults){.arena = trial->arena};
    if (tt_asl_machine_new(tt_str_c(definition), &faults, &trial->machine, NULL) != TT_OK) {
        print_error("%.*s\n", TT_STR_ARG(faults.items[0].message));
        fail();
    }
    trial->run = (struct tt_asl_run){
        .machine = trial->machine,
        .limits = &trial->limits,
        .arena = trial->arena,
        .begin = {.id = TT_STR("id"), .name = TT_STR("n"), .input = tt_str_c(input)},
        .moment = {.now_ms = BEGIN_MS, .seed = 1}};
    assert_int_equal(tt_asl_start(&trial->run, &trial->now, NULL), TT_OK);
}

static void end(struct trial *trial)
{
    tt_asl_machine_free(trial->machine);
    tt_arena_free(trial->arena);
}

static int give(struct trial *trial, struct tt_asl_signal signal)
{
    return tt_asl_step(&trial->run, trial->now.state, &signal, &trial->now, NULL);
}

static void wait_until_due(struct trial *trial, uint64_t after_ms)
{
    assert_int_equal(trial->now.wake_ms - trial->run.moment.now_ms, after_ms);
    trial->run.moment.now_ms = trial->now.wake_ms;
    assert_int_equal(give(trial, (struct tt_asl_signal){.kind = TT_ASL_TIME}), TT_OK);
}

static struct tt_asl_signal failure(const struct trial *trial, const char *error)
{
    assert_int_equal(trial->now.task_count, 1);
    return (struct tt_asl_signal){
        .kind = TT_ASL_TASK_FAILED, .task = trial->now.tasks[0].number, .error = tt_str_c(error)};
}

static void assert_failed(const struct trial *trial, const char *error)
{
    assert_int_equal(trial->now.status, TT_ASL_FAILED);
    if (!tt_str_eq_c(trial->now.error, error)) {
        print_error("%.*s: %.*s\n", TT_STR_ARG(trial->now.error), TT_STR_ARG(trial->now.cause));
        fail();
    }
}

static void retries_come_later_and_later_up_to_the_longest_delay(void **state)
{
    (void)state;
    struct trial t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true,"
          "\"Retry\":[{\"ErrorEquals\":[\"E\"],\"IntervalSeconds\":2,\"BackoffRate\":3,"
          "\"MaxDelaySeconds\":10,\"MaxAttempts\":3}]}}}",
          "{}");
    uint64_t first = t.now.tasks[0].number;
    static const uint64_t delays_ms[] = {2000, 6000, 10000};
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(give(&t, failure(&t, "E")), TT_OK);
        assert_int_equal(t.now.task_count, 0);
        wait_until_due(&t, delays_ms[i]);
        assert_int_equal(t.now.tasks[0].number, first + i + 1); /* each attempt has its own number */
    }
    assert_int_equal(give(&t, failure(&t, "E")), TT_OK);
    assert_failed(&t, "E");
    end(&t);
}

static void jitter_shortens_a_delay_by_the_seed(void **state)
{
    (void)state;
    uint64_t seen[3];
    for (uint64_t i = 0; i < 3; i++) {
        struct trial t;
        begin(&t,
              "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":"
              "true,\"Retry\":[{\"ErrorEquals\":[\"States.ALL\"],\"IntervalSeconds\":100,"
              "\"JitterStrategy\":\"FULL\"}]}}}",
              "{}");
        t.run.moment.seed = 40 + i / 2;
        assert_int_equal(give(&t, failure(&t, "E")), TT_OK);
        seen[i] = t.now.wake_ms;
        assert_in_range(seen[i], BEGIN_MS, BEGIN_MS + 100000);
        end(&t);
    }
    assert_int_equal(seen[0], seen[1]);
    assert_int_not_equal(seen[1], seen[2]);
}

static void heartbeats_keep_a_task_until_its_deadline(void **state)
{
    (void)state;
    struct trial t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true,"
          "\"TimeoutSeconds\":25,\"HeartbeatSeconds\":10}}}",
          "{}");
    uint64_t number = t.now.tasks[0].number;
    for (int i = 0; i < 2; i++) {
        t.run.moment.now_ms += 9000;
        struct tt_asl_signal beat = {.kind = TT_ASL_TASK_HEARTBEAT, .task = number};
        assert_int_equal(give(&t, beat), TT_OK);
        assert_int_equal(t.now.event_count, 0);
    }
    wait_until_due(&t, 7000); /* the 25 s timeout precedes the heartbeat timeout */
    assert_failed(&t, "States.Timeout");
    assert_int_equal(t.now.cancelled[0], number);
    end(&t);
}

static void a_result_counts_once_and_only_while_it_is_waited_for(void **state)
{
    (void)state;
    struct trial t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"Next\":"
          "\"B\"},\"B\":{\"Type\":\"Wait\",\"Seconds\":5,\"End\":true}}}",
          "{}");
    struct tt_asl_signal signal = {
        .kind = TT_ASL_TASK_SUCCEEDED, .token = t.now.tasks[0].token, .output = TT_STR("{\"x\":")};
    assert_int_equal(give(&t, signal), TT_EBADREQUEST); /* invalid JSON: the signal has no effect */
    signal.output = TT_STR("{\"x\":1}");
    assert_int_equal(give(&t, signal), TT_OK);
    assert_int_equal(give(&t, signal), TT_ENOTFOUND);
    wait_until_due(&t, 5000);
    assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
    assert_int_equal(tt_json_mut_get_i64(t.now.output, "x", 0), 1);
    end(&t);
}

static void a_step_taken_again_gives_the_same_bytes(void **state)
{
    (void)state;
    struct trial t;
    struct tt_asl_outcome again;
    begin(&t,
          "{\"StartAt\":\"W\",\"States\":{\"W\":{\"Type\":\"Wait\",\"Seconds\":1,\"Next\":\"P\"},"
          "\"P\":{\"Type\":\"Pass\",\"Parameters\":{\"id.$\":\"States.UUID()\",\"n.$\":"
          "\"States.MathRandom(0, 1000000)\",\"at.$\":\"$$.State.EnteredTime\"},\"Next\":\"T\"},"
          "\"T\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true}}}",
          "{}");
    struct tt_str before = t.now.state;
    wait_until_due(&t, 1000);
    struct tt_asl_signal time = {.kind = TT_ASL_TIME};
    assert_int_equal(tt_asl_step(&t.run, before, &time, &again, NULL), TT_OK);
    assert_true(tt_str_eq(again.state, t.now.state));
    assert_true(tt_str_eq(again.tasks[0].token, t.now.tasks[0].token));
    t.run.moment.seed++;
    assert_int_equal(tt_asl_step(&t.run, before, &time, &again, NULL), TT_OK);
    assert_false(tt_str_eq(again.state, t.now.state));
    end(&t);
}

static const char loop[] =
    "{\"StartAt\":\"M\",\"States\":{\"M\":{\"Type\":\"Map\",\"ItemsPath\":\"$.l\",\"ResultPath\":"
    "\"$.l\",\"MaxConcurrency\":2,\"ItemProcessor\":{\"StartAt\":\"I\",\"States\":{\"I\":{\"Type\":"
    "\"Pass\",\"Parameters\":{\"v.$\":\"$\"},\"End\":true}}},\"Next\":\"P\"},"
    "\"P\":{\"Type\":\"Parallel\",\"Branches\":[{\"StartAt\":\"X\",\"States\":{\"X\":{\"Type\":"
    "\"Pass\",\"End\":true}}},{\"StartAt\":\"Y\",\"States\":{\"Y\":{\"Type\":\"Succeed\"}}}],"
    "\"End\":true}}}";

static void cutting_a_run_into_steps_changes_nothing(void **state)
{
    (void)state;
    struct trial whole, cut;
    begin(&whole, loop, "{\"l\":[1,2,3,4,5]}");
    assert_int_equal(whole.now.status, TT_ASL_SUCCEEDED);
    begin(&cut, loop, "{\"l\":[]}"); /* only to compile the state machine */
    cut.limits.transitions_max = 1;
    cut.run.begin.input = TT_STR("{\"l\":[1,2,3,4,5]}");
    size_t events = 0, steps = 1;
    assert_int_equal(tt_asl_start(&cut.run, &cut.now, NULL), TT_OK);
    for (events = cut.now.event_count; cut.now.status == TT_ASL_RUNNING; steps++) {
        wait_until_due(&cut, 0);
        events += cut.now.event_count;
        assert_true(steps < 100);
    }
    assert_true(steps >= 9); /* one step per state */
    assert_int_equal(events, whole.now.event_count);
    assert_true(tt_json_equal(cut.now.output, whole.now.output));
    end(&whole);
    end(&cut);
}

/* Returns {"l": [...]} with `count` strings of `size` bytes each. */
static char *write_items(struct trial *t, size_t count, size_t size)
{
    struct tt_buf text;
    tt_buf_init(&text, 4 << 20);
    tt_buf_c(&text, "{\"l\":[");
    for (size_t i = 0; i < count; i++) {
        tt_buf_c(&text, i > 0 ? ",\"" : "\"");
        for (size_t c = 0; c < size; c++) {
            tt_buf_char(&text, 'x');
        }
        tt_buf_char(&text, '"');
    }
    tt_buf_c(&text, "]}");
    char *copy = tt_arena_strndup(t->arena, text.ptr, text.len);
    assert_non_null(copy);
    tt_buf_fini(&text);
    return copy;
}

#define EACH(last)                                                                                 \
    "{\"StartAt\":\"M\",\"States\":{\"M\":{\"Type\":\"Map\",\"ItemsPath\":\"$.l\",\"ResultPath\":" \
    "null,\"ItemProcessor\":{\"StartAt\":\"W\",\"States\":{\"W\":{\"Type\":\"Wait\",\"Seconds\":"  \
    "1,"                                                                                           \
    "\"Next\":\"P\"},\"P\":{\"Type\":\"Pass\",\"Parameters\":{" last "},\"End\":true}}},\"End\":"  \
    "true}}}"
static const char each[] = EACH("\"v.$\":\"$$.Map.Item.Value\",\"in.$\":\"$\"");
static const char plain[] = EACH("\"in.$\":\"$\"");

/* Asserts that each thread stores its item as input, and also for $$.Map.Item.Value if
 * `in_context`. Older servers do not recompute the items. */
static void assert_items_are_kept(const struct trial *t, bool in_context)
{
    size_t i, count;
    yyjson_val *thread;
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(t->arena, t->now.state, &doc, NULL), TT_OK);
    yyjson_val *threads = tt_json_get(yyjson_doc_get_root(doc), "threads");
    assert_true(yyjson_arr_size(threads) > 1);
    yyjson_arr_foreach(threads, i, count, thread)
    {
        assert_int_equal(tt_json_get_str(thread, "input").len > 0, i > 0);
        assert_int_equal(tt_json_get_str(thread, "item").len > 0, i > 0 && in_context);
    }
}

static void maps_go_on_under_servers_from_before(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        struct trial t;
        begin(&t, i == 0 ? plain : each, "{\"l\":[]}");
        t.run.begin.input = tt_str_c(write_items(&t, 40, 5000));
        assert_int_equal(tt_asl_start(&t.run, &t.now, NULL), TT_OK);
        assert_items_are_kept(&t, i > 0);
        assert_true(t.now.state.len < (i + 1) * 40 * 5500);
        wait_until_due(&t, 1000);
        assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
        end(&t);
    }
}

static void a_map_begins_as_many_items_as_there_is_room_for(void **state)
{
    (void)state;
    struct trial t;
    begin(&t, each, "{\"l\":[]}");
    t.limits.state_size_max = 100000;
    t.run.begin.input = tt_str_c(write_items(&t, 1000, 3));
    assert_int_equal(tt_asl_start(&t.run, &t.now, NULL), TT_OK);
    int rounds = 0;
    for (; t.now.status == TT_ASL_RUNNING; rounds++) {
        wait_until_due(&t, t.now.wake_ms - t.run.moment.now_ms);
    }
    assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
    assert_in_range(rounds, 5, 50); /* several items per round, but not all */
    end(&t);
}

static void an_endless_loop_gets_no_more_than_its_share(void **state)
{
    (void)state;
    struct trial t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Choice\",\"Choices\":[{\"Variable\":"
          "\"$.stop\",\"IsPresent\":true,\"Next\":\"B\"}],\"Default\":\"A\"},\"B\":{\"Type\":"
          "\"Succeed\"}}}",
          "{}");
    assert_int_equal(t.now.status, TT_ASL_RUNNING);
    assert_int_equal(t.now.event_count, 1 + 2 * t.limits.transitions_max);
    assert_int_equal(t.now.wake_ms, BEGIN_MS);
    assert_int_equal(give(&t, (struct tt_asl_signal){.kind = TT_ASL_STOP}), TT_OK);
    assert_int_equal(t.now.status, TT_ASL_ABORTED);
    end(&t);
}

/* Each iteration doubles the value. Sharing makes that free in memory, but serialized it would
 * reach 2^1000. */
static void a_value_that_explodes_is_a_defined_error(void **state)
{
    (void)state;
    struct trial t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Pass\",\"Parameters\":{\"a.$\":\"$\","
          "\"b.$\":\"$\"},\"Next\":\"C\"},\"C\":{\"Type\":\"Choice\",\"Choices\":[{\"Variable\":"
          "\"$.stop\",\"IsPresent\":true,\"Next\":\"B\"}],\"Default\":\"A\"},\"B\":{\"Type\":"
          "\"Succeed\"}}}",
          "{\"x\":1}");
    assert_failed(&t, "States.DataLimitExceeded");
    end(&t);
}

static void expressions_have_a_budget(void **state)
{
    (void)state;
    struct trial t;
    char input[6000] = "{\"s\":\"";
    memset(input + 6, 'a', 4000);
    (void)snprintf(input + 4006, 10, "\"}");
    begin(
        &t,
        "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Choice\",\"Choices\":[{\"Variable\":"
        "\"$.s\",\"StringMatches\":\"*aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab\","
        "\"Next\":\"B\"}],\"Default\":\"B\"},\"B\":{\"Type\":\"Succeed\"}}}",
        input);
    assert_failed(&t, "States.Runtime");
    assert_true(tt_str_find_str(t.now.cause, TT_STR("more steps than allowed")) >= 0);
    end(&t);
}

static void a_state_that_is_none_is_refused(void **state)
{
    (void)state;
    struct trial t;
    begin(&t, loop, "{\"l\":[]}");
    static const char *const bad[] = {
        "",
        "[]",
        "{\"input\":{},\"threads\":[]}",
        "{\"input\":{},\"threads\":[{\"at\":\"Nowhere\",\"input\":{}}]}",
        "{\"input\":{},\"threads\":[{\"at\":\"M\",\"input\":{},\"phase\":77}]}",
        "{\"input\":{},\"threads\":[{\"at\":\"M\",\"phase\":5,\"count\":1,\"begun\":9}]}",
        "{\"input\":{},\"threads\":[{\"at\":\"M\",\"input\":{}},{\"at\":\"M\",\"input\":{}}]}",
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        t.now.state = tt_str_c(bad[i]);
        int r = give(&t, (struct tt_asl_signal){.kind = TT_ASL_TIME});
        assert_true(r == TT_ECORRUPT || r == TT_EBADREQUEST);
    }
    end(&t);
}

static const char branches[] =
    "{\"StartAt\":\"P\",\"States\":{\"P\":{\"Type\":\"Parallel\",\"End\":true,\"Branches\":["
    "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true}}},"
    "{\"StartAt\":\"M\",\"States\":{\"M\":{\"Type\":\"Map\",\"End\":true,\"MaxConcurrency\":2,"
    "\"ItemProcessor\":{\"StartAt\":\"B\",\"States\":{"
    "\"B\":{\"Type\":\"Task\",\"Resource\":\"w\",\"Next\":\"C\"},"
    "\"C\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true}}}}}}]}}}";

/* Completes a task. Returns the state of the next task, or "" if there is none. */
static const char *do_task(struct trial *t, uint64_t number, const char *output)
{
    const struct tt_asl_signal done = {
        .kind = TT_ASL_TASK_SUCCEEDED, .task = number, .output = tt_str_c(output)};
    assert_int_equal(give(t, done), TT_OK);
    return t->now.task_count > 0 ? t->now.tasks[0].state.ptr : "";
}

static void a_redrive_does_nothing_again_that_succeeded(void **state)
{
    (void)state;
    for (int is_stopped = 0; is_stopped < 2; is_stopped++) {
        struct trial t;
        begin(&t, branches, "[1,2,3]"); /* task 1 is A; 2 and 3 are B for two items */
        assert_int_equal(t.now.task_count, 3);
        assert_string_equal(do_task(&t, 1, "\"a\""), "");
        assert_string_equal(do_task(&t, 2, "0"), "C");      /* starts task 4 */
        assert_string_equal(do_task(&t, 4, "\"m1\""), "B"); /* starts task 5, for the third item */
        assert_string_equal(do_task(&t, 3, "0"), "C");      /* starts task 6 */
        const struct tt_asl_signal end_it = {
            .kind = is_stopped ? TT_ASL_STOP : TT_ASL_TASK_FAILED, .task = 6, .error = TT_STR("E")};
        assert_int_equal(give(&t, end_it), TT_OK);
        assert_int_equal(t.now.status, is_stopped ? TT_ASL_ABORTED : TT_ASL_FAILED);
        t.run.begin.redrive_count = 1;
        assert_int_equal(give(&t, (struct tt_asl_signal){.kind = TT_ASL_REDRIVE}), TT_OK);
        assert_int_equal(t.now.task_count, 2); /* C of the second item and B of the third */
        size_t c = tt_str_eq_c(t.now.tasks[0].state, "C") ? 0 : 1;
        assert_true(tt_str_eq_c(t.now.tasks[c].state, "C"));
        assert_true(tt_str_eq_c(t.now.tasks[1 - c].state, "B"));
        uint64_t of_c = t.now.tasks[c].number, of_b = t.now.tasks[1 - c].number;
        assert_string_equal(do_task(&t, of_c, "\"m2\""), "");
        assert_string_equal(do_task(&t, of_b, "0"), "C");
        assert_string_equal(do_task(&t, t.now.tasks[0].number, "\"m3\""), "");
        assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 4096);
        tt_json_mut_write(&text, t.now.output);
        assert_true(tt_str_eq_c(tt_buf_view(&text), "[\"a\",[\"m1\",\"m2\",\"m3\"]]"));
        end(&t);
    }
}

static void a_redrive_begins_with_what_follows_the_branches(void **state)
{
    (void)state;
    struct trial t;
    begin(&t,
          "{\"StartAt\":\"P\",\"States\":{\"P\":{\"Type\":\"Parallel\",\"End\":true,"
          "\"ResultSelector\":{\"x.$\":\"$[0].none\"},\"Branches\":[{\"StartAt\":\"A\","
          "\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true}}}]}}}",
          "{}");
    for (int i = 0; i < 2; i++) {
        if (i == 0) {
            assert_string_equal(do_task(&t, 1, "{}"), "");
        } else {
            assert_int_equal(give(&t, (struct tt_asl_signal){.kind = TT_ASL_REDRIVE}), TT_OK);
        }
        assert_int_equal(t.now.task_count, 0);
        assert_int_equal(t.now.status, TT_ASL_FAILED);
    }
    end(&t);
}

static void own_cases_come_out_as_written(void **state)
{
    (void)state;
    struct tt_arena *arena = NULL;
    size_t bad = 0, count = 0;
    struct cases *cases = cases_open("tests/golden/workflow/cases.jsonl");
    assert_non_null(cases);
    for (yyjson_mut_val *one; (one = cases_next(cases, &arena)) != NULL; count++) {
        struct tt_str trouble = case_run(arena, one);
        bad += trouble.len > 0;
        if (trouble.len > 0) {
            print_error("%.*s\n  %.*s\n", TT_STR_ARG(tt_json_mut_get_str(one, "name")),
                        TT_STR_ARG(trouble));
        }
    }
    cases_close(cases);
    assert_int_equal(bad, 0);
    assert_true(count >= 12);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(retries_come_later_and_later_up_to_the_longest_delay),
        cmocka_unit_test(jitter_shortens_a_delay_by_the_seed),
        cmocka_unit_test(heartbeats_keep_a_task_until_its_deadline),
        cmocka_unit_test(a_result_counts_once_and_only_while_it_is_waited_for),
        cmocka_unit_test(a_step_taken_again_gives_the_same_bytes),
        cmocka_unit_test(cutting_a_run_into_steps_changes_nothing),
        cmocka_unit_test(maps_go_on_under_servers_from_before),
        cmocka_unit_test(a_map_begins_as_many_items_as_there_is_room_for),
        cmocka_unit_test(an_endless_loop_gets_no_more_than_its_share),
        cmocka_unit_test(a_value_that_explodes_is_a_defined_error),
        cmocka_unit_test(expressions_have_a_budget),
        cmocka_unit_test(a_state_that_is_none_is_refused),
        cmocka_unit_test(a_redrive_does_nothing_again_that_succeeded),
        cmocka_unit_test(a_redrive_begins_with_what_follows_the_branches),
        cmocka_unit_test(own_cases_come_out_as_written),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
