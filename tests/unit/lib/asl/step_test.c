/* Tests execution steps: time, tasks, limits and determinism. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/lib/asl/cases.h"

enum { BEGIN_MS = 1000000 };

struct harness {
    struct tt_arena *arena;
    struct tt_asl_machine *machine;
    struct tt_asl_limits limits;
    struct tt_asl_run run;
    struct tt_asl_outcome now;
};

static void begin(struct harness *harness, const char *definition, const char *input)
{
    struct tt_asl_diagnostics diagnostics;
    *harness = (struct harness){.arena = tt_arena_new(64 << 10, 64 << 20),
                                .limits = tt_asl_limits_default};
    diagnostics = (struct tt_asl_diagnostics){.arena = harness->arena};
    if (tt_asl_machine_new(tt_str_c(definition), &diagnostics, &harness->machine, NULL) != TT_OK) {
        print_error("%.*s\n", TT_STR_ARG(diagnostics.items[0].message));
        fail();
    }
    harness->run = (struct tt_asl_run){
        .machine = harness->machine,
        .limits = &harness->limits,
        .arena = harness->arena,
        .info = {.id = TT_STR("id"), .name = TT_STR("n"), .input = tt_str_c(input)},
        .env = {.now_ms = BEGIN_MS, .seed = 1}};
    assert_int_equal(tt_asl_start(&harness->run, &harness->now, NULL), TT_OK);
}

static void end(struct harness *harness)
{
    tt_asl_machine_free(harness->machine);
    tt_arena_free(harness->arena);
}

static int send_signal(struct harness *harness, struct tt_asl_signal signal)
{
    return tt_asl_step(&harness->run, harness->now.state, &signal, &harness->now, NULL);
}

static void wait_until_due(struct harness *harness, uint64_t after_ms)
{
    assert_int_equal(harness->now.wake_ms - harness->run.env.now_ms, after_ms);
    harness->run.env.now_ms = harness->now.wake_ms;
    assert_int_equal(send_signal(harness, (struct tt_asl_signal){.kind = TT_ASL_TIME}), TT_OK);
}

static struct tt_asl_signal failure(const struct harness *harness, const char *error)
{
    assert_int_equal(harness->now.task_count, 1);
    return (struct tt_asl_signal){
        .kind = TT_ASL_TASK_FAILED, .task = harness->now.tasks[0].number, .error = tt_str_c(error)};
}

static void assert_failed(const struct harness *harness, const char *error)
{
    assert_int_equal(harness->now.status, TT_ASL_FAILED);
    if (!tt_str_eq_c(harness->now.error, error)) {
        print_error("%.*s: %.*s\n", TT_STR_ARG(harness->now.error), TT_STR_ARG(harness->now.cause));
        fail();
    }
}

static void retry_backoff_grows_up_to_max_delay(void **state)
{
    (void)state;
    struct harness t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true,"
          "\"Retry\":[{\"ErrorEquals\":[\"E\"],\"IntervalSeconds\":2,\"BackoffRate\":3,"
          "\"MaxDelaySeconds\":10,\"MaxAttempts\":3}]}}}",
          "{}");
    uint64_t first = t.now.tasks[0].number;
    static const uint64_t delays_ms[] = {2000, 6000, 10000};
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(send_signal(&t, failure(&t, "E")), TT_OK);
        assert_int_equal(t.now.task_count, 0);
        wait_until_due(&t, delays_ms[i]);
        /* Each attempt has its own number. */
        assert_int_equal(t.now.tasks[0].number, first + i + 1);
    }
    assert_int_equal(send_signal(&t, failure(&t, "E")), TT_OK);
    assert_failed(&t, "E");
    end(&t);
}

static void jitter_shortens_a_delay_by_the_seed(void **state)
{
    (void)state;
    uint64_t seen[3];
    for (uint64_t i = 0; i < 3; i++) {
        struct harness t;
        begin(&t,
              "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":"
              "true,\"Retry\":[{\"ErrorEquals\":[\"States.ALL\"],\"IntervalSeconds\":100,"
              "\"JitterStrategy\":\"FULL\"}]}}}",
              "{}");
        t.run.env.seed = 40 + i / 2;
        assert_int_equal(send_signal(&t, failure(&t, "E")), TT_OK);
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
    struct harness t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true,"
          "\"TimeoutSeconds\":25,\"HeartbeatSeconds\":10}}}",
          "{}");
    uint64_t number = t.now.tasks[0].number;
    for (int i = 0; i < 2; i++) {
        t.run.env.now_ms += 9000;
        struct tt_asl_signal heartbeat = {.kind = TT_ASL_TASK_HEARTBEAT, .task = number};
        assert_int_equal(send_signal(&t, heartbeat), TT_OK);
        assert_int_equal(t.now.event_count, 0);
    }
    wait_until_due(&t, 7000); /* the 25 s timeout precedes the heartbeat timeout */
    assert_failed(&t, "States.Timeout");
    assert_int_equal(t.now.cancelled[0], number);
    end(&t);
}

static void result_is_accepted_once_for_pending_task(void **state)
{
    (void)state;
    struct harness t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"Next\":"
          "\"B\"},\"B\":{\"Type\":\"Wait\",\"Seconds\":5,\"End\":true}}}",
          "{}");
    struct tt_asl_signal signal = {
        .kind = TT_ASL_TASK_SUCCEEDED, .token = t.now.tasks[0].token, .output = TT_STR("{\"x\":")};
    /* Invalid JSON: the signal has no effect. */
    assert_int_equal(send_signal(&t, signal), TT_EBADREQUEST);
    signal.output = TT_STR("{\"x\":1}");
    assert_int_equal(send_signal(&t, signal), TT_OK);
    assert_int_equal(send_signal(&t, signal), TT_ENOTFOUND);
    wait_until_due(&t, 5000);
    assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
    assert_int_equal(tt_json_mut_get_i64(t.now.output, "x", 0), 1);
    end(&t);
}

static void string_split_separates_by_characters(void **state)
{
    (void)state;
    struct harness t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Pass\",\"End\":true,"
          "\"Parameters\":{\"parts.$\":\"States.StringSplit($.text, $.by)\"}}}}",
          "{\"text\":\"りんご、みかん,é\",\"by\":\",、\"}");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 100);
    tt_json_mut_write(&text, t.now.output);
    assert_true(tt_str_eq_c(tt_buf_view(&text), "{\"parts\":[\"りんご\",\"みかん\",\"é\"]}"));
    end(&t);
}

static void steps_are_deterministic(void **state)
{
    (void)state;
    struct harness t;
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
    t.run.env.seed++;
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
    struct harness whole, split;
    begin(&whole, loop, "{\"l\":[1,2,3,4,5]}");
    assert_int_equal(whole.now.status, TT_ASL_SUCCEEDED);
    begin(&split, loop, "{\"l\":[]}"); /* only to compile the state machine */
    split.limits.transitions_max = 1;
    split.run.info.input = TT_STR("{\"l\":[1,2,3,4,5]}");
    size_t events = 0, steps = 1;
    assert_int_equal(tt_asl_start(&split.run, &split.now, NULL), TT_OK);
    for (events = split.now.event_count; split.now.status == TT_ASL_RUNNING; steps++) {
        wait_until_due(&split, 0);
        events += split.now.event_count;
        assert_true(steps < 100);
    }
    assert_true(steps >= 9); /* one step per state */
    assert_int_equal(events, whole.now.event_count);
    assert_true(tt_json_equal(split.now.output, whole.now.output));
    end(&whole);
    end(&split);
}

/* Returns {"l": [...]} with `count` strings of `size` bytes each. */
static char *write_items(struct harness *t, size_t count, size_t size)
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
static void assert_items_are_kept(const struct harness *t, bool in_context)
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

static void map_state_is_compatible_with_older_servers(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        struct harness t;
        begin(&t, i == 0 ? plain : each, "{\"l\":[]}");
        t.run.info.input = tt_str_c(write_items(&t, 40, 5000));
        assert_int_equal(tt_asl_start(&t.run, &t.now, NULL), TT_OK);
        assert_items_are_kept(&t, i > 0);
        assert_true(t.now.state.len < (i + 1) * 40 * 5500);
        wait_until_due(&t, 1000);
        assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
        end(&t);
    }
}

static void map_concurrency_is_limited_by_state_size(void **state)
{
    (void)state;
    struct harness t;
    begin(&t, each, "{\"l\":[]}");
    t.limits.state_size_max = 100000;
    t.run.info.input = tt_str_c(write_items(&t, 1000, 3));
    assert_int_equal(tt_asl_start(&t.run, &t.now, NULL), TT_OK);
    int rounds = 0;
    for (; t.now.status == TT_ASL_RUNNING; rounds++) {
        wait_until_due(&t, t.now.wake_ms - t.run.env.now_ms);
    }
    assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
    assert_in_range(rounds, 5, 50); /* several items per round, but not all */
    end(&t);
}

static void endless_loop_yields_at_transition_limit(void **state)
{
    (void)state;
    struct harness t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Choice\",\"Choices\":[{\"Variable\":"
          "\"$.stop\",\"IsPresent\":true,\"Next\":\"B\"}],\"Default\":\"A\"},\"B\":{\"Type\":"
          "\"Succeed\"}}}",
          "{}");
    assert_int_equal(t.now.status, TT_ASL_RUNNING);
    assert_int_equal(t.now.event_count, 1 + 2 * t.limits.transitions_max);
    assert_int_equal(t.now.wake_ms, BEGIN_MS);
    assert_int_equal(send_signal(&t, (struct tt_asl_signal){.kind = TT_ASL_STOP}), TT_OK);
    assert_int_equal(t.now.status, TT_ASL_ABORTED);
    end(&t);
}

/* Each iteration doubles the value. Sharing makes that free in memory, but serialized it would
 * reach 2^1000. */
static void exponential_value_exceeds_data_limit(void **state)
{
    (void)state;
    struct harness t;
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
    struct harness t;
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
    assert_true(tt_str_find_str(t.now.cause, TT_STR("exceed the evaluation limit")) >= 0);
    end(&t);
}

static void expensive_states_yield(void **state)
{
    (void)state;
    struct harness t;
    begin(&t,
          "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Pass\",\"Next\":\"B\",\"Parameters\":{"
          "\"x.$\":\"States.ArrayLength(States.ArrayUnique(States.ArrayRange(1,1000,1)))\","
          "\"y.$\":\"States.ArrayLength(States.ArrayUnique(States.ArrayRange(1,500,1)))\"}},"
          "\"B\":{\"Type\":\"Pass\",\"Next\":\"C\",\"Parameters\":{"
          "\"x.$\":\"States.ArrayLength(States.ArrayUnique(States.ArrayRange(1,1000,1)))\"}},"
          "\"C\":{\"Type\":\"Succeed\"}}}",
          "{}");
    assert_int_equal(t.now.status, TT_ASL_RUNNING);
    wait_until_due(&t, 0);
    assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
    end(&t);
}

static void intrinsics_are_charged_for_their_input(void **state)
{
    (void)state;
    static const char *const calls[] = {"Hash($.s,'MD5')", "StringToJson($.s)",
                                        "StringSplit($.t,$.s)", "JsonMerge($.o,$.o,false)"};
    TT_AUTO_BUF struct tt_buf input;
    tt_buf_init(&input, 1 << 20);
    tt_buf_printf(&input, "{\"s\":\"[%4000s]\",\"t\":\"abc\",\"o\":{\"a\":0", "");
    for (int i = 0; i < 60; i++) {
        tt_buf_printf(&input, ",\"%d\":0", i);
    }
    tt_buf_c(&input, "}}");
    tt_buf_char(&input, '\0');
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        struct harness t;
        char definition[256];
        (void)snprintf(definition, sizeof definition,
                       "{\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Pass\",\"End\":true,"
                       "\"Parameters\":{\"x.$\":\"States.%s\"}}}}",
                       calls[i]);
        begin(&t, definition, input.ptr);
        assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
        t.limits.budget = 100;
        assert_int_equal(tt_asl_start(&t.run, &t.now, NULL), TT_OK);
        assert_failed(&t, "States.Runtime");
        end(&t);
    }
}

static void corrupt_state_is_rejected(void **state)
{
    (void)state;
    struct harness t;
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
        int r = send_signal(&t, (struct tt_asl_signal){.kind = TT_ASL_TIME});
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
static const char *complete_task(struct harness *t, uint64_t number, const char *output)
{
    const struct tt_asl_signal done = {
        .kind = TT_ASL_TASK_SUCCEEDED, .task = number, .output = tt_str_c(output)};
    assert_int_equal(send_signal(t, done), TT_OK);
    return t->now.task_count > 0 ? t->now.tasks[0].state.ptr : "";
}

static void redrive_skips_succeeded_work(void **state)
{
    (void)state;
    for (int is_stopped = 0; is_stopped < 2; is_stopped++) {
        struct harness t;
        begin(&t, branches, "[1,2,3]"); /* task 1 is A; 2 and 3 are B for two items */
        assert_int_equal(t.now.task_count, 3);
        assert_string_equal(complete_task(&t, 1, "\"a\""), "");
        assert_string_equal(complete_task(&t, 2, "0"), "C"); /* starts task 4 */
        /* Starts task 5, for the third item. */
        assert_string_equal(complete_task(&t, 4, "\"m1\""), "B");
        assert_string_equal(complete_task(&t, 3, "0"), "C"); /* starts task 6 */
        const struct tt_asl_signal end_it = {
            .kind = is_stopped ? TT_ASL_STOP : TT_ASL_TASK_FAILED, .task = 6, .error = TT_STR("E")};
        assert_int_equal(send_signal(&t, end_it), TT_OK);
        assert_int_equal(t.now.status, is_stopped ? TT_ASL_ABORTED : TT_ASL_FAILED);
        t.run.info.redrive_count = 1;
        assert_int_equal(send_signal(&t, (struct tt_asl_signal){.kind = TT_ASL_REDRIVE}), TT_OK);
        assert_int_equal(t.now.task_count, 2); /* C of the second item and B of the third */
        size_t c = tt_str_eq_c(t.now.tasks[0].state, "C") ? 0 : 1;
        assert_true(tt_str_eq_c(t.now.tasks[c].state, "C"));
        assert_true(tt_str_eq_c(t.now.tasks[1 - c].state, "B"));
        uint64_t of_c = t.now.tasks[c].number, of_b = t.now.tasks[1 - c].number;
        assert_string_equal(complete_task(&t, of_c, "\"m2\""), "");
        assert_string_equal(complete_task(&t, of_b, "0"), "C");
        assert_string_equal(complete_task(&t, t.now.tasks[0].number, "\"m3\""), "");
        assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 4096);
        tt_json_mut_write(&text, t.now.output);
        assert_true(tt_str_eq_c(tt_buf_view(&text), "[\"a\",[\"m1\",\"m2\",\"m3\"]]"));
        end(&t);
    }
}

static void redrive_resumes_after_completed_branches(void **state)
{
    (void)state;
    struct harness t;
    begin(&t,
          "{\"StartAt\":\"P\",\"States\":{\"P\":{\"Type\":\"Parallel\",\"End\":true,"
          "\"ResultSelector\":{\"x.$\":\"$[0].none\"},\"Branches\":[{\"StartAt\":\"A\","
          "\"States\":{\"A\":{\"Type\":\"Task\",\"Resource\":\"w\",\"End\":true}}}]}}}",
          "{}");
    for (int i = 0; i < 2; i++) {
        if (i == 0) {
            assert_string_equal(complete_task(&t, 1, "{}"), "");
        } else {
            assert_int_equal(send_signal(&t, (struct tt_asl_signal){.kind = TT_ASL_REDRIVE}),
                             TT_OK);
        }
        assert_int_equal(t.now.task_count, 0);
        assert_int_equal(t.now.status, TT_ASL_FAILED);
    }
    end(&t);
}

static void golden_cases_match(void **state)
{
    (void)state;
    struct tt_arena *arena = NULL;
    size_t bad = 0, count = 0;
    struct cases *cases = cases_open("tests/golden/workflow/cases.jsonl");
    assert_non_null(cases);
    for (yyjson_mut_val *one; (one = cases_next(cases, &arena)) != NULL; count++) {
        struct tt_str mismatch = case_run(arena, one);
        bad += mismatch.len > 0;
        if (mismatch.len > 0) {
            print_error("%.*s\n  %.*s\n", TT_STR_ARG(tt_json_mut_get_str(one, "name")),
                        TT_STR_ARG(mismatch));
        }
    }
    cases_close(cases);
    assert_int_equal(bad, 0);
    assert_true(count >= 12);
}

/* Appends `count` copies of `text`. */
static void repeat(struct tt_buf *buf, const char *text, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        tt_buf_c(buf, text);
    }
}

/* Starts a state machine whose only state is `head`, `count` times `middle`, and `tail`. The input
 * has a list of 20,000 numbers, a list that contains that list, and a string of 64 KiB. */
static void begin_repeated(struct harness *harness, const char *head, const char *middle,
                           size_t count, const char *tail)
{
    TT_AUTO_BUF struct tt_buf definition;
    TT_AUTO_BUF struct tt_buf input;
    tt_buf_init(&definition, 1 << 20);
    tt_buf_printf(&definition, "{'StartAt':'A','States':{'A':{%s", head);
    repeat(&definition, middle, count);
    tt_buf_printf(&definition, "%s}}}", tail);
    for (size_t i = 0; i < definition.len; i++) {
        definition.ptr[i] = definition.ptr[i] == '\'' ? '"' : definition.ptr[i];
    }
    tt_buf_init(&input, 1 << 20);
    tt_buf_c(&input, "{\"list\":[");
    repeat(&input, "0,", 19999);
    tt_buf_c(&input, "0],\"nested\":[[");
    repeat(&input, "0,", 19999);
    tt_buf_c(&input, "0]],\"text\":\"");
    repeat(&input, "x", 64 << 10);
    tt_buf_c(&input, "\"}");
    tt_buf_char(&definition, '\0');
    tt_buf_char(&input, '\0');
    begin(harness, definition.ptr, input.ptr);
    harness->run.info.input =
        tt_str(tt_arena_strndup(harness->arena, input.ptr, input.len), input.len - 1);
}

static void skipped_and_compared_values_are_charged(void **state)
{
    static const char *const cases[][3] = {
        {"'Type':'Succeed','InputPath':'$.list[", "0:0,", "0]'"},
        {"'Type':'Succeed','InputPath':'$.list[", "-1,", "0]'"},
        {"'Type':'Succeed','InputPath':'$.list[?(", "1==2||", "1==2)]'"},
        {"'Type':'Succeed','InputPath':'$[?(", "$.list!=$.list||", "1==2)]'"},
        {"'Type':'Pass','End':true,'Parameters':{'a':[", "{'b.$':'$.list[19999]'},", "0]}"},
        {"'Type':'Pass','End':true,'Parameters':{'a':[",
         "{'b.$':'States.ArrayGetItem($.list, 19999)'},", "0]}"},
        {"'Type':'Pass','End':true,'Parameters':{'a':[",
         "{'b.$':'States.ArrayContains(States.Array($.text), $.text)'},", "0]}"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct harness t;
        begin_repeated(&t, cases[i][0], cases[i][1], 1200, cases[i][2]);
        assert_failed(&t, "States.Runtime");
        assert_true(tt_str_find_str(t.now.cause, TT_STR("limit")) >= 0);
        assert_true(tt_str_find_str(t.now.cause, TT_STR("memory")) < 0);
        end(&t);
    }
}

/* Each value has 2 billion numbers as text. */
static void shared_values_are_not_written_in_full(void **state)
{
    static const char *const cases[][3] = {
        {"'Type':'Pass','End':true,'Parameters':{'a.$':'States.JsonToString($.nested[", "0])'}",
         "States.IntrinsicFailure"},
        {"'Type':'Pass','End':true,'Parameters':{'a.$':'States.Format($.text, $.nested[", "0])'}",
         "States.IntrinsicFailure"},
        {"'Type':'Choice','Choices':[{'Variable':'$.a','IsPresent':true,'Next':'B'}],"
         "'Default':'B','OutputPath':'$.nested[",
         "0]'},'B':{'Type':'Fail'", "States.DataLimitExceeded"},
        {"'Type':'Parallel','End':true,'Branches':[{'StartAt':'B','States':{'B':{'Type':'Fail'}}}],"
         "'InputPath':'$.nested[",
         "0]'", "States.DataLimitExceeded"},
        {"'Type':'Map','End':true,'ItemsPath':'$.nested','ItemProcessor':{'StartAt':'B','States':{"
         "'B':{'Type':'Fail'}}},'ItemSelector':{'a.$':'$.nested[",
         "0]'}", "States.DataLimitExceeded"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct harness t;
        begin_repeated(&t, cases[i][0], "0,", 100000, cases[i][1]);
        assert_failed(&t, cases[i][2]);
        end(&t);
    }
}

static void timers_share_the_budget_of_a_step(void **state)
{
    struct harness t;
    size_t steps = 0;
    (void)state;
    begin_repeated(&t, "'Type':'Parallel','End':true,'Branches':[",
                   "{'StartAt':'B','States':{'B':{'Type':'Wait','Seconds':1,'End':true,"
                   "'OutputPath':'$.list[19999]'}}},",
                   20, "{'StartAt':'B','States':{'B':{'Type':'Pass','Result':1,'End':true}}}]");
    while (t.now.wake_ms == BEGIN_MS) {
        wait_until_due(&t, 0);
    }
    t.limits.budget = 5000;
    for (; t.now.status == TT_ASL_RUNNING; steps++) {
        wait_until_due(&t, steps == 0 ? 1000 : 0);
        assert_in_range(t.now.spent, 1, 2 * t.limits.budget);
    }
    assert_int_equal(t.now.status, TT_ASL_SUCCEEDED);
    assert_true(steps >= 4);
    end(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(retry_backoff_grows_up_to_max_delay),
        cmocka_unit_test(jitter_shortens_a_delay_by_the_seed),
        cmocka_unit_test(heartbeats_keep_a_task_until_its_deadline),
        cmocka_unit_test(result_is_accepted_once_for_pending_task),
        cmocka_unit_test(string_split_separates_by_characters),
        cmocka_unit_test(steps_are_deterministic),
        cmocka_unit_test(cutting_a_run_into_steps_changes_nothing),
        cmocka_unit_test(map_state_is_compatible_with_older_servers),
        cmocka_unit_test(map_concurrency_is_limited_by_state_size),
        cmocka_unit_test(endless_loop_yields_at_transition_limit),
        cmocka_unit_test(exponential_value_exceeds_data_limit),
        cmocka_unit_test(expressions_have_a_budget),
        cmocka_unit_test(expensive_states_yield),
        cmocka_unit_test(intrinsics_are_charged_for_their_input),
        cmocka_unit_test(skipped_and_compared_values_are_charged),
        cmocka_unit_test(shared_values_are_not_written_in_full),
        cmocka_unit_test(timers_share_the_budget_of_a_step),
        cmocka_unit_test(corrupt_state_is_rejected),
        cmocka_unit_test(redrive_skips_succeeded_work),
        cmocka_unit_test(redrive_resumes_after_completed_branches),
        cmocka_unit_test(golden_cases_match),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
