/* A step delivers the signal to the thread that it concerns. All ready threads then take turns
 * until each waits for external input or the step reaches its limits. */
#include "lib/asl/flow.h"
#include "lib/asl/map_run.h"
#include "lib/asl/states.h"

const struct tt_asl_limits tt_asl_limits_default = {
    .payload_size_max = 256 << 10,
    .state_size_max = TT_JSON_SIZE_MAX,
    .transitions_max = 1000,
    .events_size_max = 1 << 20,
    .budget = 1000000,
};

const char *tt_asl_status_name(enum tt_asl_status status)
{
    static const char *const names[] = {"RUNNING", "SUCCEEDED", "FAILED", "TIMED_OUT", "ABORTED"};
    return names[status];
}

/* ---- scheduling ---- */

/* Charges the step for the state's own text, because each run reads fields such as Timestamp and
 * Resource again. */
static void charge_fields(struct asl_execution *x, const struct asl_thread *t)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): a non-empty object has a first key */
    yyjson_mut_obj_foreach(t->state, i, count, key, val)
    {
        x->spent += asl_text_cost(val);
    }
}

static void run_state(struct asl_execution *x, struct asl_thread *t)
{
    static const struct {
        const char *type;
        void (*run)(struct asl_execution *x, struct asl_thread *t);
    } types[] = {{"Pass", asl_run_pass},         {"Task", asl_run_task},
                 {"Choice", asl_run_choice},     {"Wait", asl_run_wait},
                 {"Fail", asl_run_fail},         {"Succeed", asl_run_succeed},
                 {"Parallel", asl_run_parallel}, {"Map", asl_run_map}};
    size_t i = 0;
    while (!asl_is(t, types[i].type)) {
        i++;
        TT_ASSERT(i < sizeof types / sizeof types[0]); /* the definition was validated */
    }
    charge_fields(x, t);
    types[i].run(x, t);
}

/* Reports whether the step has reached its limits. A step always enters at least one state. */
static bool is_over_budget(const struct asl_execution *x, size_t entered)
{
    const struct tt_asl_limits *limits = x->run->limits;
    return entered > 0 && (entered >= limits->transitions_max ||
                           x->events_size >= limits->events_size_max || x->spent >= limits->budget);
}

static void run_ready_threads(struct asl_execution *x)
{
    size_t entered = 0;
    struct asl_thread *t;
    while ((t = asl_take_ready(x)) != NULL && x->status == TT_ASL_RUNNING && !x->is_full) {
        if (t->phase == ASL_ENTER && is_over_budget(x, entered)) {
            x->is_deferred = true; /* loading requeues the thread */
        } else if (t->phase == ASL_ENTER) {
            entered++;
            asl_enter(x, t);
            run_state(x, t);
        } else if (t->phase == ASL_RUN && x->spent >= x->run->limits->budget) {
            t->phase = ASL_RETRY; /* the next step repeats the timer */
            t->due_ms = x->run->env.now_ms;
        } else if (t->phase == ASL_RUN) {
            run_state(x, t);
        } else if (t->phase == ASL_FANOUT) {
            asl_continue_fanout(x, t);
        }
    }
}

/* ---- signals ---- */

/* Fires the timers that are due. Children are listed newest first, so the list is walked backwards
 * to fire them in creation order. */
static void fire_timers(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_thread *child = t->children;
    while (child != NULL && child->next != NULL) {
        child = child->next;
    }
    for (; child != NULL; child = child->previous) {
        fire_timers(x, child);
    }
    if (t->due_ms == 0 || t->due_ms > x->run->env.now_ms) {
        return;
    }
    if (x->spent >= x->run->limits->budget) {
        x->is_deferred = true; /* the timer stays due */
    } else if (t->phase == ASL_RETRY) {
        asl_ready(x, t, ASL_RUN);
    } else if (t->phase == ASL_WAIT) {
        asl_end_wait(x, t);
    } else if (t->phase == ASL_TASK) {
        asl_task_due(x, t);
    }
}

static struct asl_thread *find_task(struct asl_thread *t, const struct tt_asl_signal *signal)
{
    bool is_match = signal->task > 0
                        ? t->job.number == signal->task
                        : signal->token.len > 0 && tt_str_eq(t->job.token, signal->token);
    if (asl_has_task(t) && is_match) {
        return t;
    }
    struct asl_thread *found = NULL;
    for (struct asl_thread *child = t->children; child != NULL && found == NULL;
         child = child->next) {
        found = find_task(child, signal);
    }
    return found;
}

static void cancel_tasks(struct asl_execution *x, struct asl_thread *t)
{
    if (asl_has_task(t)) {
        asl_cancel_task(x, t);
    }
    for (struct asl_thread *child = t->children; child != NULL; child = child->next) {
        cancel_tasks(x, child);
    }
}

static struct tt_str copy_text(struct asl_execution *x, struct tt_str text)
{
    char *copy = text.ptr != NULL ? tt_arena_strndup(x->arena, text.ptr, text.len) : NULL;
    x->is_full = x->is_full || (text.ptr != NULL && copy == NULL);
    return tt_str(copy, copy != NULL ? text.len : 0);
}

static int apply_signal(struct asl_execution *x, const struct tt_asl_signal *signal,
                        struct tt_err *err)
{
    struct tt_asl_signal own = *signal;
    own.error = copy_text(x, signal->error);
    own.cause = copy_text(x, signal->cause);
    if (own.kind == TT_ASL_STOP) {
        cancel_tasks(x, x->root);
        x->root->last_event = 0; /* matches Step Functions */
        asl_finish(x, TT_ASL_ABORTED, own.error, own.cause);
        return TT_OK;
    }
    if (own.kind == TT_ASL_REDRIVE) {
        int64_t timeout_s = tt_json_mut_get_i64(x->run->machine->root, "TimeoutSeconds", 0);
        x->deadline_ms = timeout_s > 0 ? x->run->env.now_ms + (uint64_t)timeout_s * 1000 : 0;
        yyjson_mut_val *details = asl_details(x);
        asl_put_u64(x, details, "redriveCount", x->info.redrive_count);
        asl_event(x, x->root, "ExecutionRedriven", "executionRedrivenEventDetails", details);
        asl_resume_fanout(x, x->root);
        return TT_OK;
    }
    if (own.kind != TT_ASL_TIME) {
        struct asl_thread *t = find_task(x->root, &own);
        if (t != NULL && t->phase == ASL_FANOUT) {
            asl_map_response(x, t, &own);
            return TT_OK;
        }
        return t != NULL
                   ? asl_task_signal(x, t, &own, err)
                   : TT_FAIL(err, TT_ENOTFOUND, "the execution is no longer waiting for this task");
    }
    if (x->deadline_ms > 0 && x->deadline_ms <= x->run->env.now_ms) {
        int64_t timeout_s = tt_json_mut_get_i64(x->run->machine->root, "TimeoutSeconds", 0);
        x->is_interrupted =
            x->deadline_ms < x->run->env.active_since_ms + (uint64_t)timeout_s * 1000;
        cancel_tasks(x, x->root);
        asl_finish(x, TT_ASL_TIMED_OUT, TT_STR_NONE, TT_STR_NONE);
    } else {
        fire_timers(x, x->root);
    }
    return TT_OK;
}

/* ---- outcome ---- */

static uint64_t earliest(const struct asl_thread *t, uint64_t so_far)
{
    if (t->due_ms > 0 && (so_far == 0 || t->due_ms < so_far)) {
        so_far = t->due_ms;
    }
    for (const struct asl_thread *child = t->children; child != NULL; child = child->next) {
        so_far = earliest(child, so_far);
    }
    return so_far;
}

/* Saves the execution state. An execution that is too large to save fails, regardless of its
 * catchers. */
static void save(struct asl_execution *x, struct tt_asl_outcome *out)
{
    struct tt_err err;
    tt_err_init(&err);
    if (x->status != TT_ASL_RUNNING && x->status != TT_ASL_SUCCEEDED && x->root->state != NULL) {
        asl_rewind(x, x->root);
        if (asl_save(x, &out->state, &err) != TT_OK) {
            out->state = TT_STR(""); /* it cannot be redriven */
        }
    }
    if (x->status == TT_ASL_RUNNING && asl_save(x, &out->state, &err) != TT_OK) {
        cancel_tasks(x, x->root);
        x->tasks.count = 0;
        asl_finish(x, TT_ASL_FAILED, TT_STR("States.DataLimitExceeded"),
                   copy_text(x, tt_str_c(tt_err_cause(&err))));
    }
}

static int finish_step(struct asl_execution *x, struct tt_asl_outcome *ret, struct tt_err *err)
{
    run_ready_threads(x);
    tt_json_members_fini(&x->overrides);
    struct tt_asl_outcome out = {.state = TT_STR("")};
    if (!x->is_full) { /* otherwise the threads can be incomplete */
        save(x, &out);
    }
    if (x->is_full) {
        return TT_FAIL(err, TT_ETOOLARGE, "the execution step exceeds the memory limit");
    }
    out.status = x->status;
    out.is_interrupted = x->is_interrupted;
    out.spent = x->spent + x->load_cost;
    out.map_runs = x->map_runs;
    out.output = x->status == TT_ASL_SUCCEEDED ? x->root->input : NULL;
    out.error = x->root->error;
    out.cause = x->root->cause;
    if (x->status == TT_ASL_RUNNING) {
        out.wake_ms = x->is_deferred ? x->run->env.now_ms : earliest(x->root, x->deadline_ms);
    }
    out.events = x->events.items;
    out.event_count = x->events.count;
    out.tasks = x->tasks.items;
    out.task_count = x->tasks.count;
    out.cancelled = x->cancelled.items;
    out.cancelled_count = x->cancelled.count;
    *ret = out;
    return TT_OK;
}

static int init_execution(struct asl_execution *x, const struct tt_asl_run *run, struct tt_err *err)
{
    *x = (struct asl_execution){
        .run = run, .arena = run->arena, .doc = tt_json_new(run->arena), .info = run->info};
    tt_rng_seed(&x->rng, run->env.seed);
    return x->doc != NULL ? TT_OK
                          : TT_FAIL(err, TT_ETOOLARGE, "the execution exceeds the memory limit");
}

int tt_asl_start(const struct tt_asl_run *run, struct tt_asl_outcome *ret, struct tt_err *err)
{
    struct asl_execution x;
    int r = init_execution(&x, run, err);
    if (r == TT_OK) {
        r = asl_read_input(&x, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct asl_eval e = {.arena = run->arena, .doc = x.doc};
    if (!asl_fits(&x, &e, x.input)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the input exceeds %zu bytes or is nested too deeply",
                       run->limits->payload_size_max);
    }
    int64_t timeout_s = tt_json_mut_get_i64(run->machine->root, "TimeoutSeconds", 0);
    x.start_ms = run->env.now_ms;
    x.deadline_ms = timeout_s > 0 ? x.start_ms + (uint64_t)timeout_s * 1000 : 0;
    x.root = asl_thread_new(&x, NULL, 0);
    yyjson_mut_val *details = asl_details(&x);
    if (x.root == NULL || details == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the execution exceeds the memory limit");
    }
    asl_put(&x, details, "input", x.input);
    asl_put_str(&x, details, "roleArn", x.info.role);
    asl_event(&x, x.root, "ExecutionStarted", "executionStartedEventDetails", details);
    x.root->last_event = 0; /* matches Step Functions */
    x.root->input = x.input;
    x.root->scope.variables = run->variables;
    x.root->at = tt_json_mut_get_str(run->machine->root, "StartAt");
    asl_ready(&x, x.root, ASL_ENTER);
    return finish_step(&x, ret, err);
}

int tt_asl_step(const struct tt_asl_run *run, struct tt_str state,
                const struct tt_asl_signal *signal, struct tt_asl_outcome *ret, struct tt_err *err)
{
    struct asl_execution x;
    int r = init_execution(&x, run, err);
    if (r == TT_OK) {
        r = asl_load(&x, state, err);
    }
    if (r == TT_OK) {
        asl_schedule_maps(&x, x.root);
    }
    if (r == TT_OK) {
        r = apply_signal(&x, signal, err);
    }
    return r == TT_OK ? finish_step(&x, ret, err) : r;
}
