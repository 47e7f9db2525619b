/* The tasks of an execution. Each has a backing object that its executor watches and completes
 * through the status (executor.c). The execution's row holds one record per task:
 *
 *   number       the task's number
 *   name, kind   of the backing object
 *   sync         the suffix of a child execution's resource, such as ".sync"
 *   response     the result of starting an independent child
 *   invalid      the error name for arguments with which no child can start
 *   make         the spec to create; removed once the object is created
 *   uid          of the created object; no other object is accepted
 *   refused      no object was created: too many nested executions
 *   failed       why the write of an object task was rejected
 *   drop         the task is over, so its object must be deleted
 *   started, submitted, heartbeat   events already processed
 *
 * Objects are created and deleted in a level-triggered way: work that does not fit in a pass waits
 * for the next, as does a task whose object another task has just written. A task fails if another
 * object has its object's name. */
#include "lib/json/build.h"
#include "model/kinds/workflow/resource.h"
#include "model/object/condition.h"
#include "reconciler/engine/admission/round.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/pass_derive.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/workflow/put_events.h"
#include "reconciler/workflow/step.h"

enum {
    SEED_SIZE_MAX = 4 << 20,    /* more than any object */
    STEPS_MAX = 32,             /* task results per pass */
    CREATE_SIZE_MAX = 128 << 10 /* pass size beyond which no object is created */
};

static bool has(yyjson_mut_val *task, const char *member)
{
    return yyjson_mut_obj_get(task, member) != NULL;
}

static bool mark(const struct execution_step *step, yyjson_mut_val *task, const char *member)
{
    yyjson_mut_doc *doc = step->object.doc;
    return tt_json_put(doc, task, tt_str_c(member), yyjson_mut_true(doc));
}

/* Marks all records of a task for removal. */
static bool drop(const struct execution_step *step, uint64_t number)
{
    size_t i, count;
    yyjson_mut_val *task;
    yyjson_mut_arr_foreach(step->tasks, i, count, task)
    {
        if ((uint64_t)tt_json_mut_get_i64(task, "number", 0) == number &&
            !mark(step, task, "drop")) {
            return false;
        }
    }
    return true;
}

int tasks_update(struct execution_step *step, struct tt_err *err)
{
    const struct tt_asl_outcome *now = &step->now;
    size_t i, count;
    yyjson_mut_val *task;
    for (i = 0; i < now->task_count; i++) {
        if (!executor_record(step, &now->tasks[i])) {
            return TT_TOO_LARGE(err, "the task list");
        }
    }
    for (i = 0; i < now->cancelled_count; i++) {
        if (!drop(step, now->cancelled[i])) {
            return TT_TOO_LARGE(err, "the task list");
        }
    }
    yyjson_mut_arr_foreach(step->tasks, i, count, task)
    {
        if (now->status != TT_ASL_RUNNING && !mark(step, task, "drop")) {
            return TT_TOO_LARGE(err, "the task list");
        }
    }
    return TT_OK;
}

/* ---- task events ---- */

struct tt_str step_text(const struct tt_view *view, const char *field)
{
    struct tt_str text = tt_view_str(view, field);
    return text.len > 0 ? text : TT_STR_NONE;
}

/* Reads the task's object. A rejected object task has none, and its name may not be a valid key. */
static int get_object(const struct execution_step *step, yyjson_mut_val *task,
                      struct tt_view *ret_view, struct tt_err *err)
{
    const struct tt_object_ref ref = executor_ref(step, task);
    *ret_view = (struct tt_view){.ref = ref};
    return has(task, "failed") ? TT_OK : tt_pass_get(step->pass, &ref, ret_view, err);
}

static bool is_end(const struct tt_asl_signal *signal)
{
    return signal->kind == TT_ASL_TASK_SUCCEEDED || signal->kind == TT_ASL_TASK_FAILED;
}

/* Reads a task's next event and marks the task for removal if the event is final. Returns false if
 * there is none. */
static bool next_signal(struct execution_step *step, yyjson_mut_val *task,
                        const struct tt_view *view, struct tt_asl_signal *ret)
{
    bool has_signal = executor_poll(step, task, view, ret);
    step->is_interrupted |= has_signal && ret->kind == TT_ASL_TASK_FAILED &&
                            tt_condition_is_true(view->root, TT_CONDITION_INTERRUPTED);
    return has_signal && (!is_end(ret) || drop(step, ret->task));
}

/* Reports whether the task has no event, and calls unserved_examine if so. Keeps nothing of the
 * task's object, so that an execution can wait for any number of large ones. */
static bool peek_is_waiting(struct execution_step *step, yyjson_mut_val *task)
{
    const struct tt_object_ref ref = executor_ref(step, task);
    yyjson_mut_val *copy = yyjson_mut_val_mut_copy(step->object.doc, task); /* a poll marks it */
    struct tt_asl_signal ignored = {.task = 0};
    struct tt_view view;
    if (copy == NULL || tt_pass_peek_object(step->pass, &ref, &view, NULL) != TT_OK ||
        executor_poll(step, copy, &view, &ignored)) {
        return false;
    }
    unserved_examine(step, &view);
    return true;
}

/* Reports whether tasks_poll need not keep the task's object. A peek would parse an object with an
 * event twice, so only a pass that has used much memory peeks. Any number of object tasks can wait
 * for the same object, so only the pass's memory limit bounds the time for reading it. */
static bool is_skipped(struct execution_step *step, yyjson_mut_val *task)
{
    return has(task, "make") || has(task, "drop") ||
           (tt_arena_used(step->pass->arena) > TT_PASS_ARENA_MAX / 4 &&
            !executor_is_builtin(task) && peek_is_waiting(step, task));
}

int tasks_poll(struct execution_step *step, struct tt_err *err)
{
    /* Tasks added by these steps have no events yet. */
    size_t count = yyjson_mut_arr_size(step->tasks);
    yyjson_mut_val *task = yyjson_mut_arr_get_first(step->tasks);
    size_t steps = 0, spent = 0;
    for (size_t i = 0; i < count && step->now.status == TT_ASL_RUNNING; i++, task = task->next) {
        struct tt_asl_signal signal = {.task = (uint64_t)tt_json_mut_get_i64(task, "number", 0)};
        struct tt_view view;
        if (is_skipped(step, task)) {
            continue;
        }
        int r = get_object(step, task, &view, err);
        if (r != TT_OK || !next_signal(step, task, &view, &signal)) {
            if (r != TT_OK) {
                return r;
            }
            unserved_examine(step, &view);
            continue;
        }
        do { /* a fast worker may have started and finished */
            r = step_advance(step, &signal, err);
            spent += step->now.spent;
        } while (r == TT_OK && !is_end(&signal) && step->now.status == TT_ASL_RUNNING &&
                 next_signal(step, task, &view, &signal));
        if (r != TT_OK) {
            return r;
        }
        if (++steps == STEPS_MAX || spent >= step->limits.budget ||
            pass_capacity_lacks_memory(step->pass)) {
            step->is_unfinished = true;
            break;
        }
    }
    return TT_OK;
}

int tasks_record_claim(struct execution_step *step, struct tt_err *err)
{
    yyjson_mut_val *task = yyjson_mut_arr_get_first(step->tasks);
    if (yyjson_mut_arr_size(step->tasks) != 1 || has(task, "make") || has(task, "drop") ||
        strcmp(executor_kind(task), "Task") != 0) {
        return TT_OK;
    }
    struct tt_asl_signal signal = {.task = (uint64_t)tt_json_mut_get_i64(task, "number", 0)};
    const struct tt_object_ref ref = executor_ref(step, task);
    struct tt_view view;
    int r = tt_pass_get(step->pass, &ref, &view, err);
    if (r != TT_OK) {
        return r;
    }
    return executor_poll(step, task, &view, &signal) && signal.kind == TT_ASL_TASK_STARTED
               ? step_advance(step, &signal, err)
               : TT_OK;
}

/* ---- objects ---- */

/* Records the uid of the created object. An empty uid means that the object is not this task's. */
static int record_created(struct execution_step *step, yyjson_mut_val *task, struct tt_str uid,
                          struct tt_err *err)
{
    (void)tt_json_remove(task, TT_STR("make")); /* known to exist */
    step->is_unfinished |= uid.len == 0;        /* no change will enqueue the execution */
    return tt_json_put_str(step->object.doc, task, TT_STR("uid"),
                           uid.len > 0 ? uid : TT_STR("another's"))
               ? TT_OK
               : TT_TOO_LARGE(err, "the task list");
}

/* Returns the record member that explains why a child execution cannot start, or NULL if it can. */
static const char *why_not_started(struct execution_step *step, yyjson_mut_val *task)
{
    struct tt_str name = tt_json_mut_get_str(task, "make.stateMachine");
    const struct tt_object_ref ref =
        tt_workflow_machine(step->pass->arena, step->view.ref.ns, name, 0);
    struct tt_view machine;
    if (!step_may_start_child(step)) {
        return "refused";
    }
    return tt_pass_get(step->pass, &ref, &machine, NULL) == TT_OK && machine.item == NULL
               ? "machineMissing"
               : NULL;
}

/* Appends what identifies the task, from which the uid of its object is derived. Concurrent
 * branches may be numbered in another order after a restore, so the state and the input are
 * included: a different request must never reuse an idempotency key. */
static void write_seed(const struct execution_step *step, yyjson_mut_val *task, struct tt_buf *seed)
{
    static const char *const fields[] = {"number", "make.state", "make.stateMachine", "make.input"};
    tt_buf_str(seed, tt_view_uid(&step->view));
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        yyjson_mut_val *value = tt_json_mut_get(task, fields[i]);
        tt_buf_char(seed, '\n');
        if (value != NULL) {
            tt_json_mut_write(seed, value);
        }
    }
}

/* Removes the owner from the Execution `root` if it is independent. Returns false if `root` is NULL
 * or the arena is full. */
static bool disown(const struct execution_step *step, yyjson_mut_val *task, yyjson_mut_doc *doc,
                   yyjson_mut_val *root)
{
    if (root == NULL || !executor_is_independent(task)) {
        return root != NULL;
    }
    (void)tt_json_remove_path(root, "metadata.ownerReferences"); /* known to exist */
    return put_events_inherit_hops(step, doc, root);
}

/* Records the object `root` that this pass creates for the task. */
static int record_object(struct execution_step *step, yyjson_mut_val *task, yyjson_mut_val *root,
                         struct tt_err *err)
{
    bool is_independent = executor_is_independent(task);
    step->is_unfinished |= is_independent; /* its creation does not enqueue this execution */
    return !is_independent || executor_keep_response(step, task, root)
               ? record_created(step, task, tt_json_mut_get_str(root, "metadata.uid"), err)
               : TT_TOO_LARGE(err, "the task list");
}

static int create_object(struct execution_step *step, yyjson_mut_val *task, struct tt_err *err)
{
    struct tt_pass *pass = step->pass;
    const struct tt_object_ref ref = executor_ref(step, task);
    struct tt_view existing;
    int r = tt_pass_get(pass, &ref, &existing, err);
    if (r != TT_OK || existing.item != NULL || has(task, "invalid")) {
        return r != TT_OK ? r : record_created(step, task, TT_STR(""), err);
    }
    const char *obstacle =
        tt_str_eq_c(ref.resource, "executions") ? why_not_started(step, task) : NULL;
    if (obstacle != NULL) {
        return mark(step, task, obstacle) ? record_created(step, task, TT_STR(""), err)
                                          : TT_TOO_LARGE(err, "the task list");
    }
    const struct tt_kind *kind =
        tt_kinds_kind(pass->kinds, TT_STR(WORKFLOW_API), tt_str_c(executor_kind(task)));
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    if (doc == NULL) {
        return TT_TOO_LARGE(err, "the task list");
    }
    yyjson_mut_val *spec = tt_json_copy(doc, tt_json_member(task, TT_STR("make")));
    yyjson_mut_val *owner = TT_JSON_BUILD(
        doc, "{apiVersion: %, kind: %, name: %, uid: %, controller: true}", TT_IN(WORKFLOW_API),
        TT_IN("Execution"), TT_IN(step->view.ref.name), TT_IN(tt_view_uid(&step->view)));
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: {name: %, ownerReferences: [%]}, spec: %}",
                      TT_IN(tt_json_mut_get_str(task, "name")), TT_IN(owner), TT_IN(spec));
    TT_ASSERT(kind != NULL);
    TT_AUTO_BUF struct tt_buf seed;
    tt_buf_init(&seed, SEED_SIZE_MAX);
    write_seed(step, task, &seed);
    if (!disown(step, task, doc, root) || !tt_buf_ok(&seed)) {
        return TT_TOO_LARGE(err, "the task list");
    }
    yyjson_mut_doc_set_root(doc, root);
    r = tt_pass_create_derived(pass, kind, step->view.ref.ns, doc, tt_buf_view(&seed), err);
    return r == TT_OK ? record_object(step, task, root, err) : r;
}

static int remove_object(struct execution_step *step, yyjson_mut_val *task, struct tt_err *err)
{
    struct tt_view view;
    int r = get_object(step, task, &view, err);
    return r == TT_OK && view.item != NULL ? executor_cancel(step, task, &view, err) : r;
}

/* Reports whether this pass already writes the task's object, which several tasks may share. */
static bool is_written(const struct execution_step *step, yyjson_mut_val *task)
{
    const struct tt_pass *pass = step->pass;
    const struct tt_object_ref ref = executor_ref(step, task);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (ref.name.len == 0 || tt_key_object(&key, &ref, NULL) != TT_OK) {
        return false;
    }
    bool found = tt_pass_has_written(pass, tt_buf_view(&key));
    for (size_t i = 0; i < pass->side_write_count && !found; i++) {
        found = tt_str_eq(pass->side_writes[i].key, tt_buf_view(&key));
    }
    return found;
}

/* Starts a task, unless the state machine's identity lacks a permission for it. */
static int start_task(struct execution_step *step, yyjson_mut_val *task, struct tt_err *err)
{
    const struct tt_deputy *deputy;
    if (!task_authorize(step, task, &deputy)) {
        return TT_OK;
    }
    step->has_stepped = true;
    step->pass->deputy = deputy;
    struct tt_str arn = tt_json_mut_get_str(task, "make.input.Authentication.ConnectionArn");
    if (arn.len > 0 && deputy != NULL) { /* the controller that makes the call knows no user */
        tt_pass_audit_secret(step->pass, step->view.ref.ns, tt_connection_secret(arn),
                             deputy->subject.user);
    }
    int r = executor_is_builtin(task) ? object_task_execute(step, task, err)
                                      : create_object(step, task, err);
    step->pass->deputy = NULL;
    return r;
}

/* Reports whether this pass has room to start or cancel the task. `is_first` exempts it from the
 * memory threshold, so that the pass makes progress. */
static bool has_room(const struct execution_step *step, yyjson_mut_val *task, bool is_first)
{
    const struct tt_pass *pass = step->pass;
    if (step->oversized_task > 0) {
        return (uint64_t)tt_json_mut_get_i64(task, "number", 0) == step->oversized_task;
    }
    return pass->write_count < TT_PASS_WRITES_MAX / 2 && pass->write_size < CREATE_SIZE_MAX &&
           (is_first || tt_arena_used(pass->arena) <= TT_PASS_ARENA_MAX / 2) &&
           !tt_pass_is_depleted(pass) && !is_written(step, task);
}

int tasks_sync(struct execution_step *step, struct tt_err *err)
{
    bool is_first = true;
    yyjson_mut_arr_iter it = yyjson_mut_arr_iter_with(step->tasks);
    for (yyjson_mut_val *task; (task = yyjson_mut_arr_iter_next(&it)) != NULL;) {
        bool is_dropped = has(task, "drop"), is_created = !has(task, "make");
        int r = TT_OK;
        if (!is_dropped && is_created) {
            continue;
        }
        if (!has_room(step, task, is_first) && (is_created || !is_dropped)) {
            step->is_unfinished = true;
            continue;
        }
        if (!is_dropped) {
            r = start_task(step, task, err);
        } else if (is_created) {
            r = remove_object(step, task, err);
        }
        if (r != TT_OK) {
            return r;
        }
        is_first = is_first && has(task, "make");
        if (is_dropped) {
            step->has_stepped = true;
            tt_json_remove_item(&it);
        }
    }
    return TT_OK;
}
