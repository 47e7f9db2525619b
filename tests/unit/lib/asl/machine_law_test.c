/* Property tests over random definitions; the seed is printed. Every valid definition terminates,
 * and the result does not depend on how a run is split into steps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/asl/asl.h"
#include "tests/support/random.h"

enum { ROUNDS = 400, STEPS_MAX = 2000, TEXT_SIZE_MAX = 1 << 18 };

/* ---- random state machines, with forward transitions only ---- */

static void write_states(struct tt_rng *rng, struct tt_buf *out, const char *prefix, int depth);

static void write_branches(struct tt_rng *rng, struct tt_buf *out, const char *name, int depth)
{
    uint64_t count = 1 + tt_rng_below(rng, 3);
    tt_buf_c(out, "\"Type\":\"Parallel\",\"Branches\":[");
    for (uint64_t i = 0; i < count; i++) {
        TT_AUTO_FREE char *prefix = tt_xasprintf("%s-%d", name, (int)i);
        tt_buf_c(out, i > 0 ? "," : "");
        write_states(rng, out, prefix, depth - 1);
    }
    tt_buf_char(out, ']');
}

static void write_map(struct tt_rng *rng, struct tt_buf *out, const char *name, int depth)
{
    TT_AUTO_FREE char *prefix = tt_xasprintf("%s-m", name);
    tt_buf_printf(out,
                  "\"Type\":\"Map\",\"ItemsPath\":\"$.l\",\"MaxConcurrency\":%d,"
                  "\"ItemSelector\":{\"l\":[1],\"n.$\":\"$$.Map.Item.Value\"},"
                  "\"ResultPath\":\"$.m\",\"ItemProcessor\":",
                  (int)tt_rng_below(rng, 3));
    write_states(rng, out, prefix, depth - 1);
}

static void write_work(struct tt_rng *rng, struct tt_buf *out, const char *name, int depth)
{
    static const char *const simple[] = {
        "\"Type\":\"Pass\"",
        "\"Type\":\"Pass\",\"Parameters\":{\"l.$\":\"$.l\",\"n.$\":\"States.MathAdd($.n, 1)\"}",
        "\"Type\":\"Pass\",\"Result\":[3,4],\"ResultPath\":\"$.l\"",
        "\"Type\":\"Pass\",\"Assign\":{\"v.$\":\"$.n\"}",
        "\"Type\":\"Wait\",\"Seconds\":7",
        "\"Type\":\"Task\",\"Resource\":\"w\",\"ResultPath\":\"$.t\"",
    };
    uint64_t kind = tt_rng_below(rng, depth > 0 ? 8 : 6);
    if (kind < 6) {
        tt_buf_c(out, simple[kind]);
    } else if (kind == 6) {
        write_branches(rng, out, name, depth);
        tt_buf_c(out, ",\"ResultPath\":\"$.p\"");
    } else {
        write_map(rng, out, name, depth);
    }
}

/* Writes {"StartAt", "States"}: a chain of states in which a Choice may skip the next one. */
static void write_states(struct tt_rng *rng, struct tt_buf *out, const char *prefix, int depth)
{
    int count = 1 + (int)tt_rng_below(rng, 5);
    tt_buf_printf(out, "{\"StartAt\":\"%s 0\",\"States\":{", prefix);
    for (int i = 0; i < count; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("%s %d", prefix, i);
        tt_buf_printf(out, "%s\"%s\":{", i > 0 ? "," : "", name);
        if (i + 2 < count && tt_rng_chance(rng, 0.3)) {
            tt_buf_printf(out,
                          "\"Type\":\"Choice\",\"Choices\":[{\"Variable\":\"$.n\","
                          "\"NumericGreaterThan\":1,\"Next\":\"%s %d\"}],"
                          "\"Default\":\"%s %d\"}",
                          prefix, i + 2, prefix, i + 1);
            continue;
        }
        write_work(rng, out, name, depth);
        if (i + 1 < count) {
            tt_buf_printf(out, ",\"Next\":\"%s %d\"}", prefix, i + 1);
        } else {
            tt_buf_c(out, ",\"End\":true}");
        }
    }
    tt_buf_c(out, "}}");
}

/* ---- running them ---- */

struct run_result {
    enum tt_asl_status status;
    char output[4096]; /* truncated to fit */
    uint64_t entered;  /* states entered */
};

static void count_states(const struct tt_asl_outcome *now, struct run_result *result)
{
    for (size_t i = 0; i < now->event_count; i++) {
        result->entered += tt_str_ends(tt_str_c(now->events[i].type), TT_STR("StateEntered"));
    }
}

/* Returns the next signal. An open task completes before time advances. */
static struct tt_asl_signal next_signal(struct tt_asl_run *run, const struct tt_asl_outcome *now,
                                        uint64_t *open)
{
    if (*open > 0) {
        uint64_t task = *open;
        *open = 0;
        return (struct tt_asl_signal){
            .kind = TT_ASL_TASK_SUCCEEDED, .task = task, .output = TT_STR("{\"done\":true}")};
    }
    run->env.now_ms = now->wake_ms > run->env.now_ms ? now->wake_ms : run->env.now_ms;
    return (struct tt_asl_signal){.kind = TT_ASL_TIME};
}

/* Tasks complete one at a time, in order. At most TASKS_MAX are tracked. */
enum { TASKS_MAX = 1000 };

static struct run_result run_to_end(const struct tt_asl_machine *machine, size_t transitions_max)
{
    struct tt_asl_limits limits = tt_asl_limits_default;
    struct tt_arena *arena = tt_arena_new(1 << 16, 256 << 20);
    struct tt_asl_run run = {.machine = machine,
                             .info = {.id = TT_STR("x"), .input = TT_STR("{\"n\":1,\"l\":[1,2]}")},
                             .limits = &limits,
                             .arena = arena,
                             .env = {.now_ms = 1000, .seed = 1}};
    uint64_t tasks[TASKS_MAX], open = 0;
    size_t count = 0, done = 0;
    struct tt_asl_outcome now;
    struct run_result result = {.entered = 0};
    limits.transitions_max = transitions_max;
    limits.events_size_max = transitions_max; /* with 1, every event also ends the step */
    int r = tt_asl_start(&run, &now, NULL);
    for (int steps = 0; r == TT_OK; steps++) {
        assert_true(steps < STEPS_MAX);
        count_states(&now, &result);
        for (size_t i = 0; i < now.task_count && count < TASKS_MAX; i++) {
            tasks[count++] = now.tasks[i].number;
        }
        if (now.status != TT_ASL_RUNNING) {
            break;
        }
        open = open == 0 && done < count ? tasks[done++] : open;
        struct tt_asl_signal signal = next_signal(&run, &now, &open);
        r = tt_asl_step(&run, now.state, &signal, &now, NULL);
    }
    assert_int_equal(r, TT_OK);
    result.status = now.status;
    if (now.output != NULL) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 8 << 20);
        tt_json_mut_write(&text, now.output);
        (void)snprintf(result.output, sizeof result.output, "%.*s", TT_STR_ARG(tt_buf_view(&text)));
    }
    tt_arena_free(arena);
    return result;
}

static void cutting_any_run_into_steps_changes_nothing(void **state)
{
    struct tt_rng rng;
    TT_AUTO_BUF struct tt_buf text;
    int succeeded = 0;
    (void)state;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_rng_seed(&rng, test_seed("cutting_any_run_into_steps_changes_nothing"));
    for (int round = 0; round < ROUNDS; round++) {
        struct tt_arena *arena = tt_arena_new(1 << 16, 64 << 20);
        struct tt_asl_diagnostics diagnostics = {.arena = arena};
        struct tt_asl_machine *machine = NULL;
        tt_buf_reset(&text);
        write_states(&rng, &text, "s", 2);
        if (tt_asl_machine_new(tt_buf_view(&text), &diagnostics, &machine, NULL) != TT_OK) {
            fail_msg("%.*s: %.*s", TT_STR_ARG(diagnostics.items[0].path),
                     TT_STR_ARG(diagnostics.items[0].message));
        }
        struct run_result whole = run_to_end(machine, 100000), split = run_to_end(machine, 1);
        if (whole.status != split.status || whole.entered != split.entered ||
            strcmp(whole.output, split.output) != 0) {
            fail_msg("%.*s: %s after %d states, split: %s after %d", TT_STR_ARG(tt_buf_view(&text)),
                     whole.output, (int)whole.entered, split.output, (int)split.entered);
        }
        succeeded += whole.status == TT_ASL_SUCCEEDED;
        tt_asl_machine_free(machine);
        tt_arena_free(arena);
    }
    assert_in_range(succeeded, ROUNDS / 2, ROUNDS); /* otherwise the test would be weak */
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test(cutting_any_run_into_steps_changes_nothing),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
