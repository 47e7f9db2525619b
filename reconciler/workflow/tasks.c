/* The tasks of an execution. Each has a backing object that its executor watches and completes
 * through the status (executor.c). The execution's row holds one record per task:
 *
 *   number       the task's number
 *   name, kind   of the backing object
 *   sync         wait for the child execution to finish
 *   make         the spec to create; removed once the object is created
 *   uid          of the created object; no other object is accepted
 *   refused      no object was created: too many nested executions
 *   drop         the task is over, so its object must be deleted
 *   started, submitted, heartbeat   events already processed
 *
 * Objects are created and deleted in a level-triggered way: work that does not fit in a pass waits
 * for the next, as does a task whose object another task has just written. A task fails if another
 * object has its object's name. */
#include "lib/json/build.h"
#include "reconciler/workflow/step.h"

enum {
    STEPS_MAX = 32,           /* task results per pass */
    MAKE_SIZE_MAX = 128 << 10 /* pass size beyond which no object is created */
};

static bool has(yyjson_mut_val *task, const char *member)
{
    return yyjson_mut_obj_get(task, member) != NULL;
}

static yyjson_mut_val *find(const struct play *play, uint64_t number)
{
    size_t i, count;
    yyjson_mut_val *task;
    yyjson_mut_arr_foreach(play->tasks, i, count, task)
    {
        if ((uint64_t)tt_json_mut_get_i64(task, "number", 0) == number) {
            return task;
        }
    }
    return NULL;
}

static bool mark(const struct play *play, yyjson_mut_val *task, const char *member)
{
    yyjson_mut_doc *doc = play->object.doc;
    return task == NULL || tt_json_put(doc, task, tt_str_c(member), yyjson_mut_true(doc));
}

int tasks_take_in(struct play *play, struct tt_err *err)
{
    const struct tt_asl_outcome *now = &play->now;
    size_t i, count;
    yyjson_mut_val *task;
    for (i = 0; i < now->task_count; i++) {
        if (!yyjson_mut_arr_append(play->tasks, doer_remember(play, &now->tasks[i]))) {
            return TT_TOO_LARGE(err, "the task list");
        }
    }
    for (i = 0; i < now->cancelled_count; i++) {
        if (!mark(play, find(play, now->cancelled[i]), "drop")) {
            return TT_TOO_LARGE(err, "the task list");
        }
    }
    yyjson_mut_arr_foreach(play->tasks, i, count, task)
    {
        if (now->status != TT_ASL_RUNNING && !mark(play, task, "drop")) {
            return TT_TOO_LARGE(err, "the task list");
        }
    }
    return TT_OK;
}

/* ---- task events ---- */

struct tt_str play_text(const struct tt_view *view, const char *field)
{
    struct tt_str text = tt_view_str(view, field);
    return text.len > 0 ? text : TT_STR_NONE;
}

static bool is_end(const struct tt_asl_signal *signal)
{
    return signal->kind == TT_ASL_TASK_SUCCEEDED || signal->kind == TT_ASL_TASK_FAILED;
}

/* Reads a task's next event and marks the task for removal if the event is final. Returns false if
 * there is none. */
static bool news_of(const struct play *play, yyjson_mut_val *task, const struct tt_view *view,
                    struct tt_asl_signal *ret)
{
    bool is_news = doer_hear(play, task, view, ret);
    return is_news && (!is_end(ret) || mark(play, task, "drop"));
}

int tasks_hear(struct play *play, struct tt_err *err)
{
    size_t count = yyjson_mut_arr_size(play->tasks); /* tasks added by these steps have no events yet */
    yyjson_mut_val *task = yyjson_mut_arr_get_first(play->tasks);
    size_t steps = 0;
    for (size_t i = 0; i < count && play->now.status == TT_ASL_RUNNING; i++, task = task->next) {
        struct tt_asl_signal signal = {.task = (uint64_t)tt_json_mut_get_i64(task, "number", 0)};
        const struct tt_object_ref ref = doer_ref(play, task);
        struct tt_view view;
        if (has(task, "make") || has(task, "drop")) {
            continue;
        }
        int r = tt_pass_get(play->pass, &ref, &view, err);
        if (r != TT_OK || !news_of(play, task, &view, &signal)) {
            if (r != TT_OK) {
                return r;
            }
            continue;
        }
        do { /* a fast worker may have started and finished */
            r = play_step(play, &signal, err);
        } while (r == TT_OK && !is_end(&signal) && play->now.status == TT_ASL_RUNNING &&
                 news_of(play, task, &view, &signal));
        if (r != TT_OK) {
            return r;
        }
        if (++steps == STEPS_MAX) {
            play->is_unfinished = true;
            break;
        }
    }
    return TT_OK;
}

/* ---- objects ---- */

/* Records the uid of the created object. An empty uid means that the object is not this task's. */
static int note_made(struct play *play, yyjson_mut_val *task, struct tt_str uid, struct tt_err *err)
{
    (void)tt_json_remove(task, TT_STR("make")); /* known to exist */
    play->is_unfinished |= uid.len == 0;        /* no change will enqueue the execution */
    return tt_json_put_str(play->object.doc, task, TT_STR("uid"),
                           uid.len > 0 ? uid : TT_STR("another's"))
               ? TT_OK
               : TT_TOO_LARGE(err, "the task list");
}

/* Returns the record member that explains why a child execution cannot start, or NULL if it can. */
static const char *why_not_started(struct play *play, yyjson_mut_val *task)
{
    struct tt_str name = tt_json_mut_get_str(task, "make.stateMachine");
    const struct tt_object_ref ref =
        tt_workflow_machine(play->pass->arena, play->view.ref.ns, name, 0);
    struct tt_view machine;
    if (!play_may_start(play)) {
        return "refused";
    }
    return tt_pass_get(play->pass, &ref, &machine, NULL) == TT_OK && machine.item == NULL
               ? "machineMissing"
               : NULL;
}

static int make_object(struct play *play, yyjson_mut_val *task, struct tt_err *err)
{
    struct tt_pass *pass = play->pass;
    const struct tt_object_ref ref = doer_ref(play, task);
    struct tt_view there;
    int r = tt_pass_get(pass, &ref, &there, err);
    if (r != TT_OK || there.item != NULL) {
        return r != TT_OK ? r : note_made(play, task, TT_STR(""), err);
    }
    const char *refusal =
        tt_str_eq_c(ref.resource, "executions") ? why_not_started(play, task) : NULL;
    if (refusal != NULL) {
        return mark(play, task, refusal) ? note_made(play, task, TT_STR(""), err)
                                         : TT_TOO_LARGE(err, "the task list");
    }
    const struct tt_kind *kind =
        tt_kinds_kind(pass->kinds, TT_STR(WORKFLOW_API), tt_str_c(doer_kind(task)));
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    if (doc == NULL) {
        return TT_TOO_LARGE(err, "the task list");
    }
    yyjson_mut_val *spec = tt_json_copy(doc, tt_json_member(task, TT_STR("make")));
    yyjson_mut_val *owner = TT_JSON_BUILD(
        doc, "{apiVersion: %, kind: %, name: %, uid: %, controller: true}", TT_IN(WORKFLOW_API),
        TT_IN("Execution"), TT_IN(play->view.ref.name), TT_IN(tt_view_uid(&play->view)));
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: {name: %, ownerReferences: [%]}, spec: %}",
                      TT_IN(tt_json_mut_get_str(task, "name")), TT_IN(owner), TT_IN(spec));
    TT_ASSERT(kind != NULL);
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the task list");
    }
    yyjson_mut_doc_set_root(doc, root);
    r = tt_pass_create(pass, kind, play->view.ref.ns, doc, err);
    return r == TT_OK ? note_made(play, task, tt_json_mut_get_str(root, "metadata.uid"), err) : r;
}

static int remove_object(struct play *play, yyjson_mut_val *task, struct tt_err *err)
{
    const struct tt_object_ref ref = doer_ref(play, task);
    struct tt_view view;
    int r = tt_pass_get(play->pass, &ref, &view, err);
    return r == TT_OK && view.item != NULL ? doer_dismiss(play, task, &view, err) : r;
}

/* Reports whether this pass already writes the task's object, which several tasks may share. */
static bool is_written(const struct play *play, yyjson_mut_val *task)
{
    const struct tt_pass *pass = play->pass;
    const struct tt_object_ref ref = doer_ref(play, task);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (ref.name.len == 0 || tt_key_object(&key, &ref, NULL) != TT_OK) {
        return false;
    }
    bool found = tt_pass_has_written(pass, tt_buf_view(&key));
    for (size_t i = 0; i < pass->also_count && !found; i++) {
        found = tt_str_eq(pass->also[i].key, tt_buf_view(&key));
    }
    return found;
}

int tasks_settle(struct play *play, struct tt_err *err)
{
    struct tt_pass *pass = play->pass;
    yyjson_mut_arr_iter it = yyjson_mut_arr_iter_with(play->tasks);
    for (yyjson_mut_val *task; (task = yyjson_mut_arr_iter_next(&it)) != NULL;) {
        bool is_dropped = has(task, "drop"), is_made = !has(task, "make");
        int r = TT_OK;
        if (!is_dropped && is_made) {
            continue;
        }
        bool has_room = pass->write_count < TT_PASS_WRITES_MAX / 2 &&
                        pass->write_size < MAKE_SIZE_MAX && !is_written(play, task);
        if (!has_room && (is_made || !is_dropped)) {
            play->is_unfinished = true;
            continue;
        }
        if (!is_dropped && doer_is_ourselves(task)) {
            r = object_task_do(play, task, err);
        } else if (!is_dropped) {
            r = make_object(play, task, err);
        } else if (is_made) {
            r = remove_object(play, task, err);
        }
        if (r != TT_OK) {
            return r;
        }
        play->has_stepped = true;
        if (is_dropped) {
            tt_json_remove_item(&it);
        }
    }
    return TT_OK;
}
