/* The Execution controller. Each pass advances one execution until it must wait, and commits the
 * result.
 *
 *   new       store the definition and state in rows, add a finalizer, write the status
 *   running   take one step per task result, due timer or stop request
 *   finished  remove the rows; the object and its history stay until the TTL expires
 *
 * Rows, status and Task changes commit in one transaction that compares all of them. No transition
 * is lost or taken twice, because an uncommitted step is computed again from the committed state.
 * An execution that finishes in its first pass leaves only history rows.
 *
 * An error that the state machine cannot catch fails the execution and appears in its status. */
#include <stdio.h>

#include "base/clock_filter.h"
#include "base/intmath.h"
#include "lib/json/build.h"
#include "model/execution/map_runs.h"
#include "model/kinds/site/placed.h"
#include "model/object/condition.h"
#include "model/object/storable.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/pass_expiry.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"

enum {
    RUNS_MAX = 256,                     /* executions with a commit in flight */
    NESTED_MAX = 10000,                 /* see step_may_start_child */
    TERM_SIZE = TT_OBJECT_KEY_SIZE_MAX, /* namespace/name */
    DEPTH_MAX = 8,                      /* nesting limit; stops infinite recursion */
    TASKS_SIZE_MAX = 384 << 10,         /* leaves space for the pass's other writes */
    /* The write rate of an execution that never waits: 0.5 MB/s, a few thousand transitions. */
    SHARE_BYTES_PER_MS = 512,
    ARENA_CHUNK = 32 << 10,
};
/* ---- rows (model/execution/journal.h) ---- */

static struct tt_str part_id(const struct execution_step *step, const char *part)
{
    return tt_journal_part_id(&step->object, part);
}

/* Reads a row. *ret is TT_STR_NONE if it does not exist. */
static int read_row(const struct execution_step *step, const char *table, struct tt_str id,
                    struct tt_str *ret, struct tt_err *err)
{
    const struct tt_item *item = NULL;
    int r = tt_pass_row(step->pass, tt_str_c(table), id, &item, err);
    *ret = r == TT_OK && item != NULL ? item->value.bytes : TT_STR_NONE;
    return r;
}

static int read_part(const struct execution_step *step, const char *part, struct tt_str *ret,
                     struct tt_err *err)
{
    return read_row(step, TT_EXECUTION_TABLE, part_id(step, part), ret, err);
}

static int write_row(const struct execution_step *step, const char *table, struct tt_str id,
                     struct tt_str json, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_GROWN_MAX);
    tt_buf_str(&buf, json);
    return tt_pass_put_row(step->pass, tt_str_c(table), id, &buf, err);
}

/* Stores a snapshot of the StateMachine unless this revision has one. It relies on the
 * StateMachine, which the cleanup of unused snapshots requires (state_machine_controller.c). */
static int snapshot_machine(const struct execution_step *step, const struct tt_view *machine,
                            struct tt_err *err)
{
    struct tt_str id = tt_journal_machine_id(&step->object), existing = {0};
    int r = tt_pass_rely(step->pass, machine, err);
    if (r == TT_OK) {
        r = read_row(step, TT_MACHINE_TABLE, id, &existing, err);
    }
    return r == TT_OK && existing.ptr == NULL
               ? write_row(step, TT_MACHINE_TABLE, id, machine->item->value.bytes, err)
               : r;
}

static int remove_rows(const struct execution_step *step, struct tt_err *err)
{
    static const char *const parts[] = {"machine", "state", "tasks"};
    int r = TT_OK;
    for (size_t i = 0; i < 3 && r == TT_OK; i++) {
        r = tt_pass_remove_row(step->pass, TT_STR(TT_EXECUTION_TABLE), part_id(step, parts[i]),
                               err);
    }
    return r;
}

static int write_tasks(const struct execution_step *step, struct tt_err *err)
{
    yyjson_mut_doc *doc = step->object.doc;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TASKS_SIZE_MAX);
    tt_json_mut_write(&buf, TT_JSON_BUILD(doc, "{wakeMs: %, historySize: %, tasks: %}",
                                          TT_IN((int64_t)step->wake_ms),
                                          TT_IN((int64_t)step->history_size),
                                          TT_IN(tt_json_copy(doc, step->tasks))));
    return tt_pass_put_row(step->pass, TT_STR(TT_EXECUTION_TABLE), part_id(step, "tasks"), &buf,
                           err);
}

static bool tasks_fit(const struct execution_step *step)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TASKS_SIZE_MAX - 100);
    tt_json_mut_write(&buf, step->tasks);
    return tt_buf_ok(&buf);
}

/* Reports whether the spec of every Task and child Execution to create can be stored. */
static bool tasks_are_storable(const struct execution_step *step)
{
    size_t i, count;
    yyjson_mut_val *task;
    yyjson_mut_arr_foreach(step->tasks, i, count, task)
    {
        if (!executor_is_builtin(task) && tt_json_member(task, TT_STR("drop")) == NULL &&
            !tt_value_is_storable(tt_json_member(task, TT_STR("make")), 1)) {
            return false;
        }
    }
    return true;
}

/* ---- steps ---- */

static struct tt_asl_outcome failure(const char *error, struct tt_str cause)
{
    return (struct tt_asl_outcome){
        .status = TT_ASL_FAILED, .error = tt_str_c(error), .cause = cause, .state = TT_STR("")};
}

static int after_step(struct execution_step *step, struct tt_err *err)
{
    uint64_t now_ms = step->pass->now_ms;
    if (step->now.status == TT_ASL_SUCCEEDED && !tt_value_is_storable(step->now.output, 2)) {
        step->now = failure("States.Runtime", TT_STR("the output " TT_NOT_STORABLE));
    }
    step->has_stepped = true;
    step->is_interrupted |= step->now.is_interrupted;
    step->wake_ms = step->now.wake_ms;
    if (!tt_journal_step(&step->journal, &step->now)) {
        return TT_TOO_LARGE(err, "the execution status");
    }
    /* Runnable now: yield to other executions. */
    if (step->wake_ms > 0 && step->wake_ms <= now_ms) {
        step->wake_ms = now_ms + 1 + step->journal.history.len / SHARE_BYTES_PER_MS;
    }
    return tasks_update(step, err);
}

/* Fails the execution with an error that no state can catch, such as an oversized result or
 * unreadable state. */
static int fail_execution(struct execution_step *step, const char *error, struct tt_str cause,
                          struct tt_err *err)
{
    char *copy = tt_arena_strndup(step->pass->arena, cause.ptr, cause.len);
    step->now = failure(error, tt_str_c(copy != NULL ? copy : ""));
    return after_step(step, err);
}

int step_advance(struct execution_step *step, const struct tt_asl_signal *signal,
                 struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    step->run.env.seed = tt_rng_u64(&step->pass->rng);
    tt_rng_fill(&step->pass->rng, step->run.env.secret, sizeof step->run.env.secret);
    int r = tt_asl_step(&step->run, step->now.state, signal, &step->now, &why);
    if (r == TT_ENOTFOUND) {
        return TT_OK;
    }
    return r == TT_OK ? after_step(step, err)
                      : fail_execution(step, "States.Runtime", tt_str_c(tt_err_cause(&why)), err);
}

/* Compiles the definition of a StateMachine, or of a legacy snapshot that has only the
 * definition. */
static int compile_machine(struct execution_step *step, yyjson_val *machine, struct tt_err *err)
{
    struct tt_asl_diagnostics diagnostics = {.arena = step->pass->arena};
    struct tt_str kept = tt_json_get_str(machine, "definition");
    int r = tt_asl_machine_load(kept.len > 0 ? kept : tt_json_get_str(machine, "spec.definition"),
                                &diagnostics, &step->machine, err);
    yyjson_mut_val *variables = tt_json_mut_get(step->object.root, "spec.variables");
    variables = variables != NULL ? tt_json_copy(step->object.doc, variables) : NULL;
    step->source = machine;
    step->limits = tt_journal_limits(machine);
    /* A state that exhausts the pass's arena would be retried forever instead of failing. */
    struct tt_arena *arena =
        step->run.arena != NULL ? step->run.arena : tt_arena_new(ARENA_CHUNK, TT_PASS_ARENA_MAX);
    step->run =
        (struct tt_asl_run){.machine = step->machine,
                            .info = tt_journal_context(&step->object, machine),
                            .variables = variables,
                            .has_resource = executor_has_activity,
                            .resources = step,
                            .limits = &step->limits,
                            .arena = arena,
                            .env = {.now_ms = step->pass->now_ms,
                                    .active_since_ms = tt_pass_deadline_start(step->pass, 0),
                                    .grace_ms = TT_DOWNTIME_GRACE_MS}};
    return r;
}

/* Reports whether the Execution has an inline definition. */
static bool has_inline_definition(const struct execution_step *step)
{
    return tt_view_str(&step->view, "spec.definition").len > 0;
}

/* Finds the StateMachine or version to run; ret_machine->item is NULL if there is none. A valid
 * alias was resolved to a version at creation. A version left by an earlier StateMachine of the
 * same name does not count. */
static int find_machine(const struct execution_step *step, struct tt_view *ret_machine,
                        struct tt_err *err)
{
    const struct tt_object_ref ref = tt_journal_machine(&step->object);
    if (has_inline_definition(step)) {
        *ret_machine = step->view;
        return TT_OK;
    }
    int r = tt_pass_get(step->pass, &ref, ret_machine, err);
    bool is_lost = tt_view_str(&step->view, "spec.alias").len > 0;
    if (r == TT_OK && ret_machine->item != NULL &&
        tt_view_i64(&step->view, "spec.version", 0) > 0) {
        const struct tt_object_ref owner = tt_workflow_machine(
            step->pass->arena, ref.ns, tt_view_str(&step->view, "spec.stateMachine"), 0);
        struct tt_view above;
        r = tt_pass_get(step->pass, &owner, &above, err);
        is_lost = r != TT_OK || above.item == NULL ||
                  !tt_workflow_is_owned_by(ret_machine->item->value.bytes, above.item->value.bytes);
    }
    ret_machine->item = is_lost ? NULL : ret_machine->item;
    return r;
}

static int start(struct execution_step *step, struct tt_err *err)
{
    struct tt_view machine;
    struct tt_err why;
    tt_err_init(&why);
    int r = find_machine(step, &machine, err);
    uint64_t revision = r == TT_OK && machine.item != NULL ? machine.item->mod_revision : 0;
    if (r != TT_OK || !tt_journal_start(&step->journal, revision)) {
        return r != TT_OK ? r : TT_TOO_LARGE(err, "the execution status");
    }
    if (tt_view_i64(&step->view, "spec.depth", 0) > DEPTH_MAX) {
        return fail_execution(step, "States.Runtime", TT_STR("executions are nested too deeply"),
                              err);
    }
    if (machine.item == NULL) {
        bool is_plain = tt_view_str(&step->view, "spec.alias").len == 0 &&
                        tt_view_i64(&step->view, "spec.version", 0) == 0;
        return fail_execution(step, "States.Runtime",
                              is_plain ? TT_STR("the StateMachine does not exist")
                                       : TT_STR("the StateMachine has no such version or alias"),
                              err);
    }
    r = compile_machine(step, machine.root, &why);
    if (r == TT_OK) {
        step->run.env.seed = tt_rng_u64(&step->pass->rng);
        tt_rng_fill(&step->pass->rng, step->run.env.secret, sizeof step->run.env.secret);
        r = tt_asl_start(&step->run, &step->now, &why);
    }
    if (r != TT_OK) {
        return fail_execution(step, "States.Runtime", tt_str_c(tt_err_cause(&why)), err);
    }
    r = after_step(step, err);
    bool has_state = step->now.state.len > 0; /* running, or it can be redriven */
    return r == TT_OK && has_state && !has_inline_definition(step)
               ? snapshot_machine(step, &machine, err)
               : r;
}

/* Loads the wake time and history size of an execution without tasks. An unknown wake time defaults
 * to now, because a spurious step is harmless. */
static int load_idle(struct execution_step *step, struct tt_err *err)
{
    if (!tt_time_parse(tt_view_str(&step->view, "status.wakeTime"), &step->wake_ms)) {
        step->wake_ms = step->pass->now_ms;
    }
    return history_measure(step, err);
}

static int read_machine(const struct execution_step *step, struct tt_str *ret, struct tt_err *err)
{
    if (has_inline_definition(step)) {
        *ret = step->view.item->value.bytes;
        return TT_OK;
    }
    return tt_journal_revision(&step->object) > 0
               ? read_row(step, TT_MACHINE_TABLE, tt_journal_machine_id(&step->object), ret, err)
               : read_part(step, "machine", ret, err);
}

/* Loads the last committed state. */
static int load(struct execution_step *step, struct tt_err *err)
{
    struct tt_str machine, state, tasks;
    yyjson_doc *machine_doc = NULL;
    yyjson_mut_doc *tasks_doc = NULL;
    struct tt_arena *arena = step->pass->arena;
    int r = read_machine(step, &machine, err);
    if (r == TT_OK) {
        r = read_part(step, "state", &state, err);
    }
    if (r == TT_OK) {
        r = read_part(step, "tasks", &tasks, err);
    }
    if (r != TT_OK) {
        return r;
    }
    bool has_tasks = tasks.ptr != NULL;
    tasks = has_tasks ? tasks : TT_STR("{}");
    if (tt_json_read(arena, machine, &machine_doc, NULL) ||
        tt_json_parse(arena, tasks, TT_JSON_DUPLICATES_REJECT, NULL, &tasks_doc, NULL) ||
        compile_machine(step, yyjson_doc_get_root(machine_doc), NULL) != TT_OK) {
        return fail_execution(step, "States.Runtime",
                              TT_STR("the execution's stored state is missing or unreadable"), err);
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(tasks_doc);
    yyjson_mut_val *list = tt_json_copy(step->object.doc, tt_json_member(root, TT_STR("tasks")));
    step->tasks = list != NULL ? list : step->tasks;
    step->wake_ms = (uint64_t)tt_json_mut_get_i64(root, "wakeMs", 0);
    step->history_size = (uint64_t)tt_json_mut_get_i64(root, "historySize", 0);
    step->now.state = state;
    return has_tasks ? TT_OK : load_idle(step, err);
}

static int resume(struct execution_step *step, struct tt_err *err)
{
    bool is_stopped = yyjson_is_true(tt_json_get(step->view.root, "spec.stop"));
    int r = load(step, err);
    if (r == TT_OK && is_stopped && step->now.status == TT_ASL_RUNNING) {
        r = tasks_record_claim(step, err);
    }
    if (r == TT_OK && is_stopped && step->now.status == TT_ASL_RUNNING) {
        const struct tt_asl_signal stop = {.kind = TT_ASL_STOP,
                                           .error = step_text(&step->view, "spec.stopError"),
                                           .cause = step_text(&step->view, "spec.stopCause")};
        r = step_advance(step, &stop, err);
    }
    if (r == TT_OK && step->now.status == TT_ASL_RUNNING) {
        r = tasks_poll(step, err);
    }
    if (r == TT_OK && step->now.status == TT_ASL_RUNNING &&
        ((step->wake_ms > 0 && step->wake_ms <= step->pass->now_ms) ||
         tt_map_runs_need_step(&step->object))) {
        const struct tt_asl_signal time = {.kind = TT_ASL_TIME};
        r = step_advance(step, &time, err);
    }
    return r;
}

/* ---- reconciling ---- */

static void report_failure(const struct execution_step *step)
{
    const struct tt_asl_outcome *now = &step->now;
    struct tt_str error = now->error.ptr != NULL ? now->error : TT_STR("");
    struct tt_str cause = now->cause.ptr != NULL ? now->cause : TT_STR("");
    if (now->status != TT_ASL_SUCCEEDED) {
        const char *phase = yyjson_mut_get_str(tt_json_mut_get(step->object.root, "status.phase"));
        tt_pass_event(step->pass, &step->view, TT_EVENT_WARNING, phase, "%.*s: %.*s",
                      TT_STR_ARG(error), TT_STR_ARG(cause));
    }
}

static bool put_status(struct execution_step *step)
{
    step->now.wake_ms = step->wake_ms;
    bool is_idle = !step->is_unfinished && yyjson_mut_arr_size(step->tasks) == 0;
    bool had_ended = tt_json_mut_get(step->object.root, "status.completionTime") != NULL;
    if (!tt_journal_phase(&step->journal, &step->now) ||
        !tt_journal_set_idle(&step->object, &step->now, is_idle) ||
        !tt_journal_set_finalizer(&step->object, true)) {
        return false;
    }
    if (!had_ended && step->now.status != TT_ASL_RUNNING) {
        report_failure(step);
    }
    return true;
}

static int write_rows(struct execution_step *step, struct tt_err *err)
{
    int r = yyjson_mut_arr_size(step->tasks) > 0
                ? write_tasks(step, err)
                : tt_pass_remove_row(step->pass, TT_STR(TT_EXECUTION_TABLE), part_id(step, "tasks"),
                                     err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str id = part_id(step, "state");
    return step->now.state.len > 0
               ? write_row(step, TT_EXECUTION_TABLE, id, step->now.state, err)
               : tt_pass_remove_row(step->pass, TT_STR(TT_EXECUTION_TABLE), id, err);
}

static bool set_conditions(struct execution_step *step)
{
    const struct tt_condition interrupted = {
        TT_CONDITION_INTERRUPTED, "True", "Downtime",
        TT_STR("a timeout that includes downtime of the control plane has expired")};
    return (!step->is_interrupted ||
            tt_object_set_condition(&step->object, &interrupted, step->pass->now_ms, false)) &&
           tt_pass_set_paused(step->pass, &step->view, &step->object, step->paused,
                              &step->has_stepped) &&
           unserved_report(step);
}

static int commit(struct execution_step *step, struct tt_err *err)
{
    int r = TT_OK;
    if (!tasks_fit(step)) {
        r = fail_execution(step, "States.DataLimitExceeded",
                           TT_STR("the input of the pending tasks exceeds the size limit"), err);
    } else if (!tasks_are_storable(step)) {
        r = fail_execution(step, "States.Runtime", TT_STR("the input of a task " TT_NOT_STORABLE),
                           err);
    }
    if (r == TT_OK) {
        r = tasks_sync(step, err);
    }
    if (r == TT_OK && !set_conditions(step)) {
        r = TT_TOO_LARGE(err, "the execution status");
    }
    if (r != TT_OK || !step->has_stepped) {
        return r;
    }
    /* A finished execution keeps its rows while Tasks remain to be deleted or it can be
     * redriven. */
    bool keeps = step->now.state.len > 0 || yyjson_mut_arr_size(step->tasks) > 0;
    if (!put_status(step)) {
        return TT_TOO_LARGE(err, "the execution status");
    }
    r = history_trim(step, err);
    if (r == TT_OK) {
        r = keeps ? write_rows(step, err) : remove_rows(step, err);
    }
    if (r == TT_OK) {
        r = tt_pass_replace(step->pass, &step->view, &step->object, err);
    }
    return r == TT_OK ? history_write(step, err) : r;
}

/* Removes the rows and the finalizer of a deleted Execution. The garbage collector deletes its
 * Tasks. */
static int finalize(struct execution_step *step, struct tt_err *err)
{
    bool is_removed = false;
    int r = history_remove(step, &is_removed, err);
    if (r != TT_OK || !is_removed) {
        step->is_unfinished = true;
        return r;
    }
    r = remove_rows(step, err);
    if (r == TT_OK && !tt_journal_set_finalizer(&step->object, false)) {
        r = TT_TOO_LARGE(err, "the execution status");
    }
    return r == TT_OK ? tt_pass_update(step->pass, &step->view, &step->object, TT_PART_MAIN, err)
                      : r;
}

/* Reports whether a redrive is requested and possible: the last state is stored and no Tasks
 * remain. */
static bool is_redriven(const struct execution_step *step)
{
    struct tt_str state, tasks;
    return tt_view_i64(&step->view, "spec.redrive", 0) >
               tt_view_i64(&step->view, "status.redriveCount", 0) &&
           read_part(step, "state", &state, NULL) == TT_OK && state.ptr != NULL &&
           read_part(step, "tasks", &tasks, NULL) == TT_OK && tasks.ptr == NULL;
}

/* Resumes a finished execution, clearing its outcome but keeping the history. Admission cleared
 * spec.stop when the redrive was requested, so a stop in the spec is a new request. */
static int redrive(struct execution_step *step, struct tt_err *err)
{
    static const char *const cleared[] = {"status.completionTime", "status.error", "status.cause",
                                          "status.conditions"};
    const struct tt_asl_signal again = {.kind = TT_ASL_REDRIVE};
    int64_t count = tt_view_i64(&step->view, "spec.redrive", 0);
    for (size_t i = 0; i < sizeof cleared / sizeof cleared[0]; i++) {
        (void)tt_json_remove_path(step->object.root, cleared[i]); /* may be absent */
    }
    if (!tt_json_set(step->object.doc, step->object.root, "status.redriveCount",
                     yyjson_mut_sint(step->object.doc, count)) ||
        !tt_journal_set_time(&step->object, "status.redriveTime", step->pass->now_ms)) {
        return TT_TOO_LARGE(err, "the execution status");
    }
    int r = load(step, err);
    return r == TT_OK && step->now.status == TT_ASL_RUNNING ? step_advance(step, &again, err) : r;
}

/* An Execution without other finalizers is removed immediately. */
int step_expire(struct execution_step *step, struct tt_err *err)
{
    bool is_removed = false;
    if (tt_pass_check_protection(step->pass, &step->view, NULL) != TT_OK) {
        return tt_pass_delete(step->pass, &step->view, -1, err); /* only reports the protection */
    }
    int r = tt_pass_record_expiry(step->pass, &step->view, err);
    if (r != TT_OK) {
        return r;
    }
    /* Only in the copy, to find other finalizers. */
    if (!tt_journal_set_finalizer(&step->object, false)) {
        return TT_TOO_LARGE(err, "the execution status");
    }
    if (yyjson_mut_arr_size(tt_json_mut_get(step->object.root, "metadata.finalizers")) > 0) {
        return tt_pass_delete(step->pass, &step->view, -1, err);
    }
    r = history_remove(step, &is_removed, err);
    step->is_unfinished = !is_removed;
    if (r == TT_OK && is_removed) {
        r = remove_rows(step, err);
    }
    return r == TT_OK && is_removed ? tt_pass_remove(step->pass, &step->view, err) : r;
}

/* Cleans up a finished execution: first its remaining Tasks, then the object when its TTL
 * has expired by earliest_ms. Only the hub deletes a placed execution. */
static int clean_up(struct execution_step *step, uint64_t earliest_ms, struct tt_err *err)
{
    struct tt_str tasks;
    uint64_t end_ms = 0;
    int64_t ttl_s = tt_view_i64(&step->view, "spec.ttlSecondsAfterFinished", -1);
    int r = read_part(step, "tasks", &tasks, err);
    if (r != TT_OK || tasks.ptr != NULL) {
        if (r == TT_OK) {
            r = load(step, err);
        }
        step->now.status = TT_ASL_ABORTED; /* only its Tasks remain */
        return r;
    }
    if (ttl_s < 0 || tt_is_placed(step->view.root) ||
        !tt_time_parse(tt_view_str(&step->view, "status.completionTime"), &end_ms)) {
        return TT_OK;
    }
    uint64_t due_ms = end_ms + (uint64_t)ttl_s * 1000;
    if (due_ms <= earliest_ms) {
        return step_expire(step, err);
    }
    step->pass->requeue_after_ms = due_ms - earliest_ms;
    return TT_OK;
}

/* Returns the requeue delay, or 0 for none. */
static uint64_t left_ms(const struct execution_step *step)
{
    uint64_t now_ms = step->pass->now_ms, soon = step->pass->requeue_after_ms;
    if (step->is_unfinished) {
        return 1;
    }
    if (step->now.status != TT_ASL_RUNNING || step->wake_ms == 0) {
        return soon;
    }
    uint64_t left = step->wake_ms > now_ms ? step->wake_ms - now_ms : 1;
    return soon > 0 && soon < left ? soon : left;
}

static int sync_execution(struct execution_step *step, uint64_t earliest_ms, struct tt_err *err)
{
    struct tt_str phase = tt_view_str(&step->view, "status.phase");
    bool has_begun = tt_journal_revision(&step->object) > 0; /* even if its phase was cleared */
    bool is_running = tt_str_eq_c(phase, "Running") || (phase.len == 0 && has_begun);
    step->tasks = yyjson_mut_arr(step->object.doc);
    bool is_deleting = tt_view_is_deleting(&step->view);
    int r = is_deleting         ? finalize(step, err)
            : is_running        ? resume(step, err)
            : phase.len == 0    ? start(step, err)
            : is_redriven(step) ? redrive(step, err)
                                : clean_up(step, earliest_ms, err);
    if (r == TT_OK && !is_deleting) {
        r = commit(step, err);
    }
    step->pass->requeue_after_ms = r == TT_OK ? left_ms(step) : step->pass->requeue_after_ms;
    return r;
}

/* ---- nested executions ---- */

struct execution_controller {
    struct tt_controller base; /* first member */
    /* From a root execution (namespace/name) to the descendants that count as running. */
    struct tt_index *nested;
    struct tt_rbac *rbac; /* owned; for tt_pass_identity */
    struct tt_clock_filter clock;
};

static struct execution_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct execution_controller, base);
}

struct tt_str step_root_name(const struct tt_view *view)
{
    struct tt_str name = tt_view_str(view, "spec.outermost");
    return name.len > 0 ? name : view->ref.name;
}

/* Returns the index term of the root execution. Names are too short to be truncated. */
static struct tt_str term_of(char text[TERM_SIZE], const struct tt_view *view)
{
    int size = snprintf(text, TERM_SIZE, "%.*s/%.*s", TT_STR_ARG(view->ref.ns),
                        TT_STR_ARG(step_root_name(view)));
    return tt_str(text, tt_size_min((size_t)size, TERM_SIZE - 1));
}

/* Each Map item may start an execution with another Map, so a few levels could exceed any cluster's
 * capacity. Finished executions do not count, so a chain of successors has no limit. */
bool step_may_start_child(const struct execution_step *step)
{
    char text[TERM_SIZE];
    return tt_view_str(&step->view, "spec.outermost").len == 0 ||
           tt_index_count(step->nested, term_of(text, &step->view)) < NESTED_MAX;
}

static void index_nested(const struct execution_controller *self, const struct tt_view *view,
                         bool exists)
{
    char text[TERM_SIZE];
    struct tt_str root = tt_view_str(view, "spec.outermost"), kind, owner, uid;
    if (root.len == 0) {
        return;
    }
    /* The root's own state limits the children that it waits for. Owners can change. */
    bool is_awaited = tt_view_controller(view, &kind, &owner, &uid) && tt_str_eq(owner, root);
    if (exists && !is_awaited && tt_view_str(view, "status.completionTime").len == 0) {
        tt_index_add(self->nested, term_of(text, view), view->ref.name);
    } else {
        tt_index_remove(self->nested, term_of(text, view), view->ref.name);
    }
}

/* Reconciles the execution. Reads and updates *oversized_task (see struct execution_step). */
static int attempt(struct tt_controller *self, struct tt_pass *pass, const struct tt_view *view,
                   uint64_t *oversized_task, struct tt_err *err)
{
    struct execution_step step = {.pass = pass,
                                  .view = *view,
                                  .nested = self_of(self)->nested,
                                  .rbac = &self_of(self)->rbac,
                                  .oversized_task = *oversized_task};
    int r = tt_pass_edit(pass, &step.view, &step.object, err);
    tt_journal_open(&step.journal, &step.object, pass->now_ms);
    struct tt_time_bounds now =
        tt_clock_filter_update(&self_of(self)->clock, pass->now_ms, pass->monotonic_ms);
    if (r == TT_OK) {
        r = sync_execution(&step, now.earliest_ms, err);
    }
    if (r == TT_EBUSY && !pass->is_pending) { /* a partial step must never commit */
        const struct tt_err cause = *err;
        tt_pass_event(pass, view, TT_EVENT_WARNING, "StepDelayed",
                      "The next step cannot be committed and will be retried: %s",
                      tt_err_cause(&cause));
        r = TT_FAIL(err, TT_EUNAVAILABLE, "commit a step: %s", tt_err_cause(&cause));
    }
    tt_journal_close(&step.journal);
    tt_asl_machine_free(step.machine);
    tt_arena_free(step.run.arena);
    *oversized_task = step.oversized_task;
    return r;
}

/* An object task that exhausts the arena would do so in every retry. The pass is therefore repeated
 * with a new arena and the same randomness, and fails that task instead of executing it. */
static int reconcile_execution(struct tt_controller *self, struct tt_pass *pass,
                               const struct tt_view *view, struct tt_err *err)
{
    const struct tt_rng rng = pass->rng;
    const struct tt_item *item = view->item;
    uint64_t oversized_task = 0;
    struct tt_view again;
    int r = attempt(self, pass, view, &oversized_task, err);
    if (oversized_task == 0) {
        return r;
    }
    tt_pass_discard(pass);
    pass->event_count = 0;
    pass->rng = rng;
    tt_err_init(err);
    r = tt_pass_view(pass, item, &again, err);
    return r == TT_OK ? attempt(self, pass, &again, &oversized_task, err) : r;
}

bool step_is_idle(const struct tt_view *view, uint64_t *ret_wake_ms)
{
    bool is_idle =
        !tt_view_is_deleting(view) && tt_view_i64(view, "status.observedGeneration", -1) ==
                                          tt_view_i64(view, "metadata.generation", 0);
    if (!is_idle || !tt_time_parse(tt_view_str(view, "status.wakeTime"), ret_wake_ms)) {
        *ret_wake_ms = 0;
    }
    return is_idle;
}

/* Enqueues an Execution. An idle one is enqueued only for its wake time, so a new leader runs no
 * passes for a large number of waiting executions. Finished ones are left to
 * expiry_controller.c. */
static void observe_execution(const struct execution_controller *self, struct tt_observer *observer,
                              const struct tt_change *change, const struct tt_object_ref *ref)
{
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    struct tt_view view;
    uint64_t wake_ms = 0;
    bool is_read = tt_observe_view(observer, item, &view);
    bool is_idle = is_read && step_is_idle(&view, &wake_ms);
    if (is_read) {
        index_nested(self, &view, change->item != NULL);
    }
    if (is_read && !is_idle) {
        wake_ms = observer->wall_ms + enqueue_execution_delay_ms(observer, change, &view);
    }
    if (!is_idle || tt_view_str(&view, "status.completionTime").len == 0) {
        tt_observe_object_at(observer, ref->ns, ref->name, change->item != NULL ? wake_ms : 0);
    }
}

static void execution_observe(struct tt_controller *self, const struct tt_change *change,
                              const struct tt_object_ref *ref, struct tt_observer *observer)
{
    if (tt_str_eq_c(ref->group, WORKFLOW_GROUP) && tt_str_eq_c(ref->resource, "executions")) {
        observe_execution(self_of(self), observer, change, ref);
    } else if (tt_str_eq_c(ref->group, WORKFLOW_GROUP) && tt_str_eq_c(ref->resource, "tasks")) {
        enqueue_task_owner(observer, change);
    }
}

/* Empties the index. Each entry is a stored execution, so the store's shares bound the index. With
 * a lower limit, one namespace could fill it and prevent the counting in all others. */
static void execution_reset(struct tt_controller *base)
{
    enum { INDEX_MAX = 1 << 30 };
    tt_index_free(self_of(base)->nested);
    self_of(base)->nested = tt_index_new("nested executions", INDEX_MAX);
}

static void execution_free(struct tt_controller *base)
{
    tt_index_free(self_of(base)->nested);
    tt_rbac_unref(self_of(base)->rbac);
    tt_free(self_of(base));
}

static const struct tt_controller declaration = {
    .name = "execution",
    .is_pausable = true,
    .component = "workflow-controller",
    .resource = {.group = WORKFLOW_GROUP,
                 .plural = "executions",
                 .kind = "Execution",
                 .predicate = tt_predicate_never},
    .owns = {{.group = WORKFLOW_GROUP, .plural = "approvals"},
             {.group = WORKFLOW_GROUP, .plural = "executions"}},
    .observe = execution_observe,
    .reconcile_object = reconcile_execution,
    .reconciles_deleting = true,
    .runs_max = RUNS_MAX,
    .reset = execution_reset,
    .free = execution_free,
};

struct tt_controller *tt_execution_controller_new(void)
{
    struct execution_controller *self = TT_NEW(struct execution_controller);
    tt_controller_init(&self->base, &declaration);
    execution_reset(&self->base);
    return &self->base;
}
