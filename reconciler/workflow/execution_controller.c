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

#include "base/intmath.h"
#include "lib/json/build.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"

enum {
    RUNS_MAX = 256,                     /* executions with a commit in flight */
    INNER_MAX = 10000,                  /* see step_may_start_child */
    INDEX_MAX = 100000,                 /* root executions that have nested ones */
    TERM_SIZE = TT_OBJECT_KEY_SIZE_MAX, /* namespace/name */
    DEPTH_MAX = 8, /* nesting limit; stops infinite recursion */
    TASKS_SIZE_MAX = 384 << 10, /* leaves space for the pass's other writes */
    /* The write rate of an execution that never waits: 0.5 MB/s, a few thousand transitions. */
    SHARE_BYTES_PER_MS = 512,
};
/* ---- rows (model/execution/journal.h) ---- */

static struct tt_str part_id(const struct play *play, const char *part)
{
    return tt_journal_part_id(&play->object, part);
}

/* Reads a row. *ret is TT_STR_NONE if it does not exist. */
static int read_row(const struct play *play, const char *table, struct tt_str id,
                    struct tt_str *ret, struct tt_err *err)
{
    const struct tt_item *item = NULL;
    int r = tt_pass_row(play->pass, tt_str_c(table), id, &item, err);
    *ret = r == TT_OK && item != NULL ? item->value.bytes : TT_STR_NONE;
    return r;
}

static int read_part(const struct play *play, const char *part, struct tt_str *ret,
                     struct tt_err *err)
{
    return read_row(play, TT_EXECUTION_TABLE, part_id(play, part), ret, err);
}

static int write_row(const struct play *play, const char *table, struct tt_str id,
                     struct tt_str json, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_OBJECT_GROWN_MAX);
    tt_buf_str(&buf, json);
    return tt_pass_put_row(play->pass, tt_str_c(table), id, &buf, err);
}

/* Stores a snapshot of the StateMachine unless this revision has one. It relies on the
 * StateMachine, which the cleanup of unused snapshots requires (state_machine_controller.c). */
static int keep_machine(const struct play *play, const struct tt_view *machine, struct tt_err *err)
{
    struct tt_str id = tt_journal_machine_id(&play->object), there;
    int r = tt_pass_rely(play->pass, machine, err);
    r = r == TT_OK ? read_row(play, TT_MACHINE_TABLE, id, &there, err) : r;
    return r == TT_OK && there.ptr == NULL
               ? write_row(play, TT_MACHINE_TABLE, id, machine->item->value.bytes, err)
               : r;
}

static int remove_rows(const struct play *play, struct tt_err *err)
{
    static const char *const parts[] = {"machine", "state", "tasks"};
    int r = TT_OK;
    for (size_t i = 0; i < 3 && r == TT_OK; i++) {
        r = tt_pass_remove_row(play->pass, TT_STR(TT_EXECUTION_TABLE), part_id(play, parts[i]),
                               err);
    }
    return r;
}

static int write_tasks(const struct play *play, struct tt_err *err)
{
    yyjson_mut_doc *doc = play->object.doc;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TASKS_SIZE_MAX);
    tt_json_mut_write(&buf, TT_JSON_BUILD(doc, "{wakeMs: %, historySize: %, tasks: %}",
                                          TT_IN((int64_t)play->wake_ms),
                                          TT_IN((int64_t)play->history_size),
                                          TT_IN(tt_json_copy(doc, play->tasks))));
    return tt_pass_put_row(play->pass, TT_STR(TT_EXECUTION_TABLE), part_id(play, "tasks"), &buf,
                           err);
}

static bool tasks_fit(const struct play *play)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TASKS_SIZE_MAX - 100);
    tt_json_mut_write(&buf, play->tasks);
    return tt_buf_ok(&buf);
}

/* ---- steps ---- */

static int after_step(struct play *play, struct tt_err *err)
{
    uint64_t now_ms = play->pass->now_ms;
    play->has_stepped = true;
    play->wake_ms = play->now.wake_ms;
    if (!tt_journal_step(&play->journal, &play->now)) {
        return TT_TOO_LARGE(err, "the execution status");
    }
    if (play->wake_ms > 0 && play->wake_ms <= now_ms) { /* runnable now: yield to other executions */
        play->wake_ms = now_ms + 1 + play->journal.history.len / SHARE_BYTES_PER_MS;
    }
    return tasks_take_in(play, err);
}

/* Fails the execution with an error that no state can catch, such as an oversized result or
 * unreadable state. */
static int give_up(struct play *play, const char *error, struct tt_str cause, struct tt_err *err)
{
    char *copy = tt_arena_strndup(play->pass->arena, cause.ptr, cause.len);
    play->now = (struct tt_asl_outcome){.status = TT_ASL_FAILED,
                                        .error = tt_str_c(error),
                                        .cause = tt_str_c(copy != NULL ? copy : ""),
                                        .state = TT_STR("")};
    return after_step(play, err);
}

int play_step(struct play *play, const struct tt_asl_signal *signal, struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    play->run.moment.seed = tt_rng_u64(&play->pass->rng);
    tt_rng_fill(&play->pass->rng, play->run.moment.secret, sizeof play->run.moment.secret);
    int r = tt_asl_step(&play->run, play->now.state, signal, &play->now, &why);
    if (r == TT_ENOTFOUND) {
        return TT_OK;
    }
    return r == TT_OK ? after_step(play, err)
                      : give_up(play, "States.Runtime", tt_str_c(tt_err_cause(&why)), err);
}

/* Compiles the definition of a StateMachine, or of a legacy snapshot that has only the
 * definition. */
static int make_machine(struct play *play, yyjson_val *machine, struct tt_err *err)
{
    struct tt_asl_faults faults = {.arena = play->pass->arena};
    struct tt_str kept = tt_json_get_str(machine, "definition");
    int r = tt_asl_machine_kept(kept.len > 0 ? kept : tt_json_get_str(machine, "spec.definition"),
                                &faults, &play->machine, err);
    yyjson_mut_val *variables = tt_json_mut_get(play->object.root, "spec.variables");
    variables = variables != NULL ? tt_json_copy(play->object.doc, variables) : NULL;
    play->limits = tt_journal_limits(machine);
    play->run = (struct tt_asl_run){.machine = play->machine,
                                    .begin = tt_journal_context(&play->object, machine),
                                    .variables = variables,
                                    .has_resource = doer_has_activity,
                                    .resources = play,
                                    .limits = &play->limits,
                                    .arena = play->pass->arena,
                                    .moment = {.now_ms = play->pass->now_ms}};
    return r;
}

/* Reports whether the Execution has an inline definition. */
static bool is_own_machine(const struct play *play)
{
    return tt_view_str(&play->view, "spec.definition").len > 0;
}

/* Finds the StateMachine or version to run; ret_machine->item is NULL if there is none. A valid
 * alias was resolved to a version at creation. A version left by an earlier StateMachine of the
 * same name does not count. */
static int find_machine(const struct play *play, struct tt_view *ret_machine, struct tt_err *err)
{
    const struct tt_object_ref ref = tt_journal_machine(&play->object);
    if (is_own_machine(play)) {
        *ret_machine = play->view;
        return TT_OK;
    }
    int r = tt_pass_get(play->pass, &ref, ret_machine, err);
    bool is_lost = tt_view_str(&play->view, "spec.alias").len > 0;
    if (r == TT_OK && ret_machine->item != NULL &&
        tt_view_i64(&play->view, "spec.version", 0) > 0) {
        const struct tt_object_ref owner = tt_workflow_machine(
            play->pass->arena, ref.ns, tt_view_str(&play->view, "spec.stateMachine"), 0);
        struct tt_view above;
        r = tt_pass_get(play->pass, &owner, &above, err);
        is_lost = r != TT_OK || above.item == NULL ||
                  !tt_workflow_is_of(ret_machine->item->value.bytes, above.item->value.bytes);
    }
    ret_machine->item = is_lost ? NULL : ret_machine->item;
    return r;
}

static int start(struct play *play, struct tt_err *err)
{
    struct tt_view machine;
    struct tt_err why;
    tt_err_init(&why);
    int r = find_machine(play, &machine, err);
    uint64_t revision = r == TT_OK && machine.item != NULL ? machine.item->mod_revision : 0;
    if (r != TT_OK || !tt_journal_start(&play->journal, revision)) {
        return r != TT_OK ? r : TT_TOO_LARGE(err, "the execution status");
    }
    if (tt_view_i64(&play->view, "spec.depth", 0) > DEPTH_MAX) {
        return give_up(play, "States.Runtime", TT_STR("executions are nested too deeply"),
                       err);
    }
    if (machine.item == NULL) {
        bool is_plain = tt_view_str(&play->view, "spec.alias").len == 0 &&
                        tt_view_i64(&play->view, "spec.version", 0) == 0;
        return give_up(play, "States.Runtime",
                       is_plain ? TT_STR("the StateMachine does not exist")
                                : TT_STR("the StateMachine has no such version or alias"),
                       err);
    }
    r = make_machine(play, machine.root, &why);
    if (r == TT_OK) {
        play->run.moment.seed = tt_rng_u64(&play->pass->rng);
        tt_rng_fill(&play->pass->rng, play->run.moment.secret, sizeof play->run.moment.secret);
        r = tt_asl_start(&play->run, &play->now, &why);
    }
    if (r != TT_OK) {
        return give_up(play, "States.Runtime", tt_str_c(tt_err_cause(&why)), err);
    }
    r = after_step(play, err);
    bool goes_on = play->now.state.len > 0; /* running, or it can be redriven */
    return r == TT_OK && goes_on && !is_own_machine(play) ? keep_machine(play, &machine, err) : r;
}

/* Loads the wake time and history size of an execution without tasks. An unknown wake time defaults
 * to now, because a spurious step is harmless. */
static int load_rest(struct play *play, struct tt_err *err)
{
    if (!tt_time_parse(tt_view_str(&play->view, "status.wakeTime"), &play->wake_ms)) {
        play->wake_ms = play->pass->now_ms;
    }
    return history_measure(play, err);
}

static int read_machine(const struct play *play, struct tt_str *ret, struct tt_err *err)
{
    if (is_own_machine(play)) {
        *ret = play->view.item->value.bytes;
        return TT_OK;
    }
    return tt_journal_revision(&play->object) > 0
               ? read_row(play, TT_MACHINE_TABLE, tt_journal_machine_id(&play->object), ret, err)
               : read_part(play, "machine", ret, err);
}

/* Loads the last committed state. */
static int load(struct play *play, struct tt_err *err)
{
    struct tt_str machine, state, tasks;
    yyjson_doc *machine_doc = NULL;
    yyjson_mut_doc *tasks_doc = NULL;
    struct tt_arena *arena = play->pass->arena;
    int r = read_machine(play, &machine, err);
    r = r == TT_OK ? read_part(play, "state", &state, err) : r;
    r = r == TT_OK ? read_part(play, "tasks", &tasks, err) : r;
    if (r != TT_OK) {
        return r;
    }
    bool has_tasks = tasks.ptr != NULL;
    tasks = has_tasks ? tasks : TT_STR("{}");
    if (tt_json_read(arena, machine, &machine_doc, NULL) ||
        tt_json_parse(arena, tasks, TT_JSON_DUPLICATES_REFUSE, NULL, &tasks_doc, NULL) ||
        make_machine(play, yyjson_doc_get_root(machine_doc), NULL) != TT_OK) {
        return give_up(play, "States.Runtime", TT_STR("the execution's stored state is missing or unreadable"),
                       err);
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(tasks_doc);
    yyjson_mut_val *list = tt_json_copy(play->object.doc, tt_json_member(root, TT_STR("tasks")));
    play->tasks = list != NULL ? list : play->tasks;
    play->wake_ms = (uint64_t)tt_json_mut_get_i64(root, "wakeMs", 0);
    play->history_size = (uint64_t)tt_json_mut_get_i64(root, "historySize", 0);
    play->now.state = state;
    return has_tasks ? TT_OK : load_rest(play, err);
}

static int go_on(struct play *play, struct tt_err *err)
{
    bool is_stopped = yyjson_is_true(tt_json_get(play->view.root, "spec.stop"));
    int r = load(play, err);
    if (r == TT_OK && is_stopped && play->now.status == TT_ASL_RUNNING) {
        const struct tt_asl_signal stop = {.kind = TT_ASL_STOP,
                                           .error = play_text(&play->view, "spec.stopError"),
                                           .cause = play_text(&play->view, "spec.stopCause")};
        r = play_step(play, &stop, err);
    }
    if (r == TT_OK && play->now.status == TT_ASL_RUNNING) {
        r = tasks_hear(play, err);
    }
    if (r == TT_OK && play->now.status == TT_ASL_RUNNING && play->wake_ms > 0 &&
        play->wake_ms <= play->pass->now_ms) {
        const struct tt_asl_signal time = {.kind = TT_ASL_TIME};
        r = play_step(play, &time, err);
    }
    return r;
}

/* ---- reconciling ---- */

static void note_end(const struct play *play)
{
    const struct tt_asl_outcome *now = &play->now;
    struct tt_str error = now->error.ptr != NULL ? now->error : TT_STR("");
    struct tt_str cause = now->cause.ptr != NULL ? now->cause : TT_STR("");
    if (now->status != TT_ASL_SUCCEEDED) {
        const char *phase = yyjson_mut_get_str(tt_json_mut_get(play->object.root, "status.phase"));
        tt_pass_event(play->pass, &play->view, TT_EVENT_WARNING, phase, "%.*s: %.*s",
                      TT_STR_ARG(error), TT_STR_ARG(cause));
    }
}

static bool put_status(struct play *play)
{
    play->now.wake_ms = play->wake_ms;
    bool rests = !play->is_unfinished && yyjson_mut_arr_size(play->tasks) == 0;
    bool had_ended = tt_json_mut_get(play->object.root, "status.completionTime") != NULL;
    if (!tt_journal_phase(&play->journal, &play->now) ||
        !tt_journal_rest(&play->object, &play->now, rests) ||
        !tt_journal_hold(&play->object, true)) {
        return false;
    }
    if (!had_ended && play->now.status != TT_ASL_RUNNING) {
        note_end(play);
    }
    return true;
}

static int write_rows(struct play *play, struct tt_err *err)
{
    int r = yyjson_mut_arr_size(play->tasks) > 0
                ? write_tasks(play, err)
                : tt_pass_remove_row(play->pass, TT_STR(TT_EXECUTION_TABLE), part_id(play, "tasks"),
                                     err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str id = part_id(play, "state");
    return play->now.state.len > 0
               ? write_row(play, TT_EXECUTION_TABLE, id, play->now.state, err)
               : tt_pass_remove_row(play->pass, TT_STR(TT_EXECUTION_TABLE), id, err);
}

static int commit(struct play *play, struct tt_err *err)
{
    int r = TT_OK;
    if (!tasks_fit(play)) {
        r = give_up(play, "States.DataLimitExceeded",
                    TT_STR("the input of the pending tasks exceeds the size limit"), err);
    }
    r = r == TT_OK ? tasks_settle(play, err) : r;
    if (r != TT_OK || !play->has_stepped) {
        return r;
    }
    /* A finished execution keeps its rows while Tasks remain to be deleted or it can be
     * redriven. */
    bool keeps = play->now.state.len > 0 || yyjson_mut_arr_size(play->tasks) > 0;
    if (!put_status(play)) {
        return TT_TOO_LARGE(err, "the execution status");
    }
    r = history_trim(play, err);
    if (r == TT_OK) {
        r = keeps ? write_rows(play, err) : remove_rows(play, err);
    }
    r = r == TT_OK ? tt_pass_replace(play->pass, &play->view, &play->object, err) : r;
    return r == TT_OK ? history_write(play, err) : r;
}

/* Removes the rows and the finalizer of a deleted Execution. The garbage collector deletes its
 * Tasks. */
static int let_go(struct play *play, struct tt_err *err)
{
    bool is_gone = false;
    int r = history_remove(play, &is_gone, err);
    if (r != TT_OK || !is_gone) {
        play->is_unfinished = true;
        return r;
    }
    r = remove_rows(play, err);
    if (r == TT_OK && !tt_journal_hold(&play->object, false)) {
        r = TT_TOO_LARGE(err, "the execution status");
    }
    return r == TT_OK ? tt_pass_update(play->pass, &play->view, &play->object, TT_PART_MAIN, err)
                      : r;
}

/* Reports whether a redrive is requested and possible: the last state is stored and no Tasks
 * remain. */
static bool is_redriven(const struct play *play)
{
    struct tt_str state, tasks;
    return tt_view_i64(&play->view, "spec.redrive", 0) >
               tt_view_i64(&play->view, "status.redriveCount", 0) &&
           read_part(play, "state", &state, NULL) == TT_OK && state.ptr != NULL &&
           read_part(play, "tasks", &tasks, NULL) == TT_OK && tasks.ptr == NULL;
}

/* Resumes a finished execution, clearing its outcome but keeping the history. Admission cleared
 * spec.stop when the redrive was requested, so a stop in the spec is a new request. */
static int redrive(struct play *play, struct tt_err *err)
{
    static const char *const gone[] = {"status.completionTime", "status.error", "status.cause",
                                       "status.conditions"};
    const struct tt_asl_signal again = {.kind = TT_ASL_REDRIVE};
    int64_t count = tt_view_i64(&play->view, "spec.redrive", 0);
    for (size_t i = 0; i < sizeof gone / sizeof gone[0]; i++) {
        (void)tt_json_remove_path(play->object.root, gone[i]); /* may be absent */
    }
    if (!tt_json_set(play->object.doc, play->object.root, "status.redriveCount",
                     yyjson_mut_sint(play->object.doc, count)) ||
        !tt_journal_time(&play->object, "status.redriveTime", play->pass->now_ms)) {
        return TT_TOO_LARGE(err, "the execution status");
    }
    int r = load(play, err);
    return r == TT_OK && play->now.status == TT_ASL_RUNNING ? play_step(play, &again, err) : r;
}

/* An Execution without other finalizers is removed immediately. */
int play_expire(struct play *play, struct tt_err *err)
{
    bool is_gone = false;
    if (!tt_journal_hold(&play->object, false)) { /* only in the copy, to find other finalizers */
        return TT_TOO_LARGE(err, "the execution status");
    }
    if (yyjson_mut_arr_size(tt_json_mut_get(play->object.root, "metadata.finalizers")) > 0) {
        return tt_pass_delete(play->pass, &play->view, -1, err);
    }
    int r = history_remove(play, &is_gone, err);
    play->is_unfinished = !is_gone;
    r = r == TT_OK && is_gone ? remove_rows(play, err) : r;
    return r == TT_OK && is_gone ? tt_pass_remove(play->pass, &play->view, err) : r;
}

/* Cleans up a finished execution: first its remaining Tasks, then the object when its TTL
 * expires. */
static int look_after(struct play *play, struct tt_err *err)
{
    struct tt_str tasks;
    uint64_t end_ms = 0;
    int64_t ttl_s = tt_view_i64(&play->view, "spec.ttlSecondsAfterFinished", -1);
    int r = read_part(play, "tasks", &tasks, err);
    if (r != TT_OK || tasks.ptr != NULL) {
        r = r == TT_OK ? load(play, err) : r;
        play->now.status = TT_ASL_ABORTED; /* only its Tasks remain */
        return r;
    }
    if (ttl_s < 0 || !tt_time_parse(tt_view_str(&play->view, "status.completionTime"), &end_ms)) {
        return TT_OK;
    }
    uint64_t due_ms = end_ms + (uint64_t)ttl_s * 1000;
    if (due_ms <= play->pass->now_ms) {
        return play_expire(play, err);
    }
    play->pass->requeue_after_ms = due_ms - play->pass->now_ms;
    return TT_OK;
}

/* Returns the requeue delay, or 0 for none. */
static uint64_t left_ms(const struct play *play)
{
    uint64_t now_ms = play->pass->now_ms, soon = play->pass->requeue_after_ms;
    if (play->is_unfinished) {
        return 1;
    }
    if (play->now.status != TT_ASL_RUNNING || play->wake_ms == 0) {
        return soon;
    }
    uint64_t left = play->wake_ms > now_ms ? play->wake_ms - now_ms : 1;
    return soon > 0 && soon < left ? soon : left;
}

static int plan_execution(struct play *play, struct tt_err *err)
{
    struct tt_str phase = tt_view_str(&play->view, "status.phase");
    bool has_begun = tt_journal_revision(&play->object) > 0; /* even if its phase was cleared */
    bool is_running = tt_str_eq_c(phase, "Running") || (phase.len == 0 && has_begun);
    play->tasks = yyjson_mut_arr(play->object.doc);
    bool is_deleting = tt_view_is_deleting(&play->view);
    int r = is_deleting         ? let_go(play, err)
            : is_running        ? go_on(play, err)
            : phase.len == 0    ? start(play, err)
            : is_redriven(play) ? redrive(play, err)
                                : look_after(play, err);
    r = r == TT_OK && !is_deleting ? commit(play, err) : r;
    play->pass->requeue_after_ms = r == TT_OK ? left_ms(play) : play->pass->requeue_after_ms;
    return r;
}

/* ---- nested executions ---- */

struct execution_controller {
    struct tt_controller base; /* first member */
    /* From a root execution (namespace/name) to its descendants at depth 2 or more. */
    struct tt_index *inner;
};

static struct execution_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct execution_controller, base);
}

struct tt_str play_outermost(const struct tt_view *view)
{
    struct tt_str name = tt_view_str(view, "spec.outermost");
    return name.len > 0 ? name : view->ref.name;
}

/* Returns the index term of the root execution. Names are too short to be truncated. */
static struct tt_str term_of(char text[TERM_SIZE], const struct tt_view *view)
{
    int size = snprintf(text, TERM_SIZE, "%.*s/%.*s", TT_STR_ARG(view->ref.ns),
                        TT_STR_ARG(play_outermost(view)));
    return tt_str(text, tt_size_min((size_t)size, TERM_SIZE - 1));
}

/* Each Map item may start an execution with another Map, so a few levels could exceed any cluster's
 * capacity. Finished executions count until they are deleted. */
bool play_may_start(const struct play *play)
{
    char text[TERM_SIZE];
    return tt_view_i64(&play->view, "spec.depth", 0) == 0 ||
           tt_index_count(play->inner, term_of(text, &play->view)) < INNER_MAX;
}

static void count_inner(const struct execution_controller *self, const struct tt_view *view,
                        bool is_there)
{
    char text[TERM_SIZE];
    if (tt_view_i64(view, "spec.depth", 0) < 2) {
        return;
    }
    if (is_there) {
        tt_index_add(self->inner, term_of(text, view), view->ref.name);
    } else {
        tt_index_remove(self->inner, term_of(text, view), view->ref.name);
    }
}

static int reconcile_execution(struct tt_controller *self, struct tt_pass *pass,
                               const struct tt_view *view, struct tt_err *err)
{
    struct play play = {.pass = pass, .view = *view, .inner = self_of(self)->inner};
    int r = tt_pass_edit(pass, &play.view, &play.object, err);
    tt_journal_open(&play.journal, &play.object, pass->now_ms);
    r = r == TT_OK ? plan_execution(&play, err) : r;
    if (r == TT_EBUSY) { /* a partial step must never commit */
        r = TT_FAIL(err, TT_ETOOLARGE, "a step of the execution exceeds the transaction size limit");
    }
    tt_journal_close(&play.journal);
    tt_asl_machine_free(play.machine);
    return r;
}

bool play_rests(const struct tt_view *view, uint64_t *ret_wake_ms)
{
    bool rests = !tt_view_is_deleting(view) && tt_view_i64(view, "status.observedGeneration", -1) ==
                                                   tt_view_i64(view, "metadata.generation", 0);
    if (!rests || !tt_time_parse(tt_view_str(view, "status.wakeTime"), ret_wake_ms)) {
        *ret_wake_ms = 0;
    }
    return rests;
}

/* Enqueues an Execution. An idle one is enqueued only for its wake time, so a new leader runs no
 * passes for a large number of waiting executions. Finished ones are left to
 * expiry_controller.c. */
static void observe_itself(const struct execution_controller *self, struct tt_observer *observer,
                           const struct tt_change *change, const struct tt_object_ref *ref)
{
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    struct tt_view view;
    uint64_t wake_ms = 0;
    bool is_read = tt_observe_view(observer, item, &view);
    bool rests = is_read && play_rests(&view, &wake_ms);
    if (is_read) {
        count_inner(self, &view, change->item != NULL);
    }
    if (!rests || tt_view_str(&view, "status.completionTime").len == 0) {
        tt_observe_object_at(observer, ref->ns, ref->name, change->item != NULL ? wake_ms : 0);
    }
}

static void execution_observe(struct tt_controller *self, const struct tt_change *change,
                              const struct tt_object_ref *ref, struct tt_observer *observer)
{
    if (tt_str_eq_c(ref->group, WORKFLOW_GROUP) && tt_str_eq_c(ref->resource, "executions")) {
        observe_itself(self_of(self), observer, change, ref);
    }
}

static void execution_reset(struct tt_controller *base)
{
    tt_index_free(self_of(base)->inner);
    self_of(base)->inner = tt_index_new("nested executions", INDEX_MAX);
}

static void execution_free(struct tt_controller *base)
{
    tt_index_free(self_of(base)->inner);
    tt_free(self_of(base));
}

static const struct tt_controller declaration = {
    .name = "execution",
    .component = "workflow-controller",
    .resource = {.group = WORKFLOW_GROUP,
                 .plural = "executions",
                 .kind = "Execution",
                 .predicate = tt_predicate_never},
    .owns = {{.group = WORKFLOW_GROUP, .plural = "tasks"},
             {.group = WORKFLOW_GROUP, .plural = "approvals"},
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
