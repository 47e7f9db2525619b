/* Fuzzes state machine definitions. A valid definition is executed, and its tasks return their
 * input. No step may fail, and the execution must be able to resume from every saved state. */
#include "lib/asl/asl.h"

enum { STEPS_MAX = 30 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

static struct tt_asl_signal next_signal(const struct tt_asl_outcome *now, struct tt_arena *arena)
{
    struct tt_asl_signal signal = {.kind = TT_ASL_TIME};
    if (now->task_count > 0) {
        struct tt_buf text;
        tt_buf_init(&text, 1 << 20);
        tt_json_mut_write(&text, now->tasks[0].input);
        char *copy = text.len > 0 ? tt_arena_strndup(arena, text.ptr, text.len) : NULL;
        signal.kind = now->tasks[0].number % 3 == 0 ? TT_ASL_TASK_FAILED : TT_ASL_TASK_SUCCEEDED;
        signal.task = now->tasks[0].number;
        signal.output = tt_str_c(copy != NULL ? copy : "0");
        tt_buf_fini(&text);
    }
    return signal;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 256 << 20);
    TT_AUTO(tt_asl_machine) machine = NULL;
    struct tt_asl_diagnostics diagnostics = {.arena = arena};
    const struct tt_asl_limits limits = {
        .payload_size_max = 4096,
        .state_size_max = 100000,
        .transitions_max = 20,
        .events_size_max = 10000,
        .budget = 10000,
    };
    struct tt_asl_run run = {.info = {.id = TT_STR("x"), .input = TT_STR("{\"a\":[1,\"b\",{}]}")},
                             .limits = &limits,
                             .arena = arena,
                             .env = {.now_ms = 1000}};
    struct tt_asl_outcome now;
    if (tt_asl_machine_new(tt_str((const char *)data, size), &diagnostics, &machine, NULL) !=
        TT_OK) {
        TT_ASSERT(diagnostics.count > 0 && diagnostics.items[0].line > 0);
        return 0;
    }
    run.machine = machine;
    int r = tt_asl_start(&run, &now, NULL);
    for (int i = 0; i < STEPS_MAX && r == TT_OK && now.status == TT_ASL_RUNNING; i++) {
        struct tt_asl_signal signal = next_signal(&now, arena);
        TT_ASSERT(now.wake_ms > 0 || now.task_count > 0 || i > 0);
        run.env.now_ms = now.wake_ms > run.env.now_ms ? now.wake_ms : run.env.now_ms;
        r = tt_asl_step(&run, now.state, &signal, &now, NULL);
    }
    TT_ASSERT(r == TT_OK || r == TT_ETOOLARGE);
    return 0;
}
