/* Converts the workflows in tests/golden/import, and runs the results. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/asl/asl.h"
#include "lib/workflow_import/import.h"
#include "tests/support/golden.h"

/* Reports a request and responds to it: the first with 503, and that of "Broken" with 404. */
static struct tt_asl_signal respond(const struct tt_asl_task *task, struct tt_buf *report)
{
    struct tt_asl_signal signal = {
        .kind = TT_ASL_TASK_FAILED, .task = task->number, .cause = TT_STR("no")};
    tt_buf_c(report, "request ");
    tt_json_mut_write(report, task->input);
    tt_buf_char(report, '\n');
    if (task->number == 1) {
        signal.error = TT_STR("States.Http.StatusCode.503");
    } else if (tt_str_eq_c(task->state, "Broken")) {
        signal.error = TT_STR("States.Http.StatusCode.404");
    } else {
        signal.kind = TT_ASL_TASK_SUCCEEDED;
        signal.output =
            TT_STR("{\"StatusCode\":200,\"Headers\":{},\"ResponseBody\":{\"ok\":true}}");
    }
    return signal;
}

static void execute(struct tt_arena *arena, yyjson_mut_val *definition, struct tt_buf *report)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO(tt_asl_machine) machine = NULL;
    struct tt_asl_diagnostics diagnostics = {.arena = arena};
    struct tt_asl_outcome now;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&text, 1 << 20);
    tt_json_mut_write(&text, definition);
    if (tt_asl_machine_new(tt_buf_view(&text), &diagnostics, &machine, &err) != TT_OK) {
        fail_msg("%s", tt_err_cause(&err));
    }
    struct tt_asl_run run = {.machine = machine,
                             .info = {.input = TT_STR("{\"names\":[\"Ada\",\"Bo\",\"Cyd\"]}")},
                             .limits = &tt_asl_limits_default,
                             .arena = arena,
                             .env = {.now_ms = 1000}};
    assert_int_equal(tt_asl_start(&run, &now, &err), TT_OK);
    for (int steps = 0; now.status == TT_ASL_RUNNING && steps < 100; steps++) {
        struct tt_asl_signal signal = {.kind = TT_ASL_TIME};
        if (now.task_count > 0) {
            signal = respond(&now.tasks[0], report);
        } else {
            tt_buf_printf(report, "wait %llu ms\n",
                          (unsigned long long)(now.wake_ms - run.env.now_ms));
            run.env.now_ms = now.wake_ms;
        }
        assert_int_equal(tt_asl_step(&run, now.state, &signal, &now, &err), TT_OK);
    }
    tt_buf_printf(report, "%s ", tt_asl_status_name(now.status));
    if (now.output != NULL) {
        tt_json_mut_write(report, now.output);
    } else {
        tt_buf_str(report, now.cause);
    }
    tt_buf_char(report, '\n');
}

static void converted_workflows_run(void **state)
{
    static const char *const names[] = {"google", "google_partial", "azure", "azure_partial"};
    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(4096, 256 << 20);
        TT_AUTO_BUF struct tt_buf text = {0}, report;
        struct tt_yaml_document source;
        struct tt_import result;
        tt_buf_init(&report, 1 << 20);
        golden_read("import", names[i], ".yaml", &text);
        TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, tt_buf_view(&text));
        tt_yaml_read_words_as_text(yaml);
        assert_int_equal(tt_yaml_next(yaml, &source, NULL), TT_OK);
        assert_int_equal(tt_import_workflow(arena, &source, &result, NULL), TT_OK);
        for (const struct tt_import_finding *f = result.findings; f != NULL; f = f->next) {
            tt_buf_printf(&report, "%u %s: %s\n", f->line, f->is_error ? "error" : "warning",
                          f->message);
        }
        execute(arena, result.definition, &report);
        golden_assert("import", names[i], &report);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(converted_workflows_run)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
