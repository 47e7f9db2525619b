/* Decides how soon a change of a Task or of its Execution needs a pass (ADR 0468).
 *
 * A result is processed immediately. Changes that leave little or nothing to do are enqueued with a
 * delay, so that the pass for a prompt result covers them too. If anything is unreadable, there is
 * no delay. */
#include "lib/json/find.h"
#include "model/object/keys.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"
#include "reconciler/workflow/step.h"

enum {
    CLAIM_DELAY_MS = 50,     /* the longest that the history lags behind a claim */
    WAITING_DELAY_MS = 1000, /* less than the grace period in unserved.c */
    ROW_SIZE_MAX = 1024,     /* more than the row of one created Task */
};

/* Returns the parsed object or row at `key` in the observed version, or NULL if it is missing or
 * larger than size_max. */
static yyjson_val *read_item(const struct tt_observer *observer, struct tt_str key, size_t size_max)
{
    const struct tt_item *item = tt_version_get(observer->version, key);
    yyjson_doc *doc = NULL;
    return item != NULL && item->value.bytes.len <= size_max &&
                   tt_json_read(observer->change_cache->arena, item->value.bytes, &doc, NULL) ==
                       TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

/* Reports whether the only open task of the Execution is a Task that has been created. No other
 * task's events can then overtake those of that Task. */
static bool awaits_one_task(const struct tt_observer *observer, yyjson_val *execution)
{
    int64_t revision = tt_json_get_i64(execution, "status.machineRevision", 0);
    if (revision <= 0) {
        return false;
    }
    struct tt_str id = tt_journal_part_row(observer->change_cache->arena,
                                           tt_json_get_str(execution, "metadata.uid"),
                                           (uint64_t)revision, "tasks");
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_row(&key, TT_STR(TT_EXECUTION_TABLE), id, NULL) != TT_OK) {
        return false;
    }
    yyjson_val *tasks =
        yyjson_obj_get(read_item(observer, tt_buf_view(&key), ROW_SIZE_MAX), "tasks");
    yyjson_val *task = yyjson_arr_get_first(tasks);
    return yyjson_arr_size(tasks) == 1 && tt_str_eq_c(tt_json_get_str(task, "kind"), "Task") &&
           yyjson_obj_get(task, "make") == NULL && yyjson_obj_get(task, "drop") == NULL;
}

static bool has_same_spec(const struct tt_change *change)
{
    struct tt_str spec = tt_json_find_value(change->item->value.bytes, TT_STR("spec"));
    return spec.len > 0 &&
           tt_str_eq(spec, tt_json_find_value(change->prev->value.bytes, TT_STR("spec")));
}

uint64_t enqueue_execution_delay_ms(struct tt_observer *observer, const struct tt_change *change,
                                    const struct tt_view *execution)
{
    bool is_status_update =
        change->prev != NULL && change->item != NULL && !tt_view_is_deleting(execution) &&
        tt_str_eq_c(tt_view_str(execution, "status.phase"), "Running") && has_same_spec(change);
    return is_status_update && awaits_one_task(observer, execution->root) ? WAITING_DELAY_MS : 0;
}

/* Reports whether the Task's status has nothing but a claim, and the Task is the only one for which
 * the Execution `owner` waits. */
static bool is_sole_claim(const struct tt_observer *observer, const struct tt_view *task,
                          struct tt_str owner)
{
    const struct tt_object_ref ref = {TT_STR(WORKFLOW_GROUP), TT_STR("executions"), task->ref.ns,
                                      owner};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return tt_str_eq_c(tt_view_str(task, "status.phase"), "Running") &&
           tt_view_str(task, "status.heartbeatTime").len == 0 &&
           tt_json_get(task->root, "status.submission") == NULL &&
           tt_key_object(&key, &ref, NULL) == TT_OK &&
           awaits_one_task(observer, read_item(observer, tt_buf_view(&key), TT_OBJECT_SIZE_MAX));
}

void enqueue_task_owner(struct tt_observer *observer, const struct tt_change *change)
{
    struct tt_view task;
    struct tt_str kind, owner, uid;
    if (change->item != NULL && !tt_observe_same_owners(observer, change->prev, change->item)) {
        tt_observe_owner(observer, change->prev, "Execution");
    }
    if (!tt_observe_view(observer, change->item != NULL ? change->item : change->prev, &task) ||
        !tt_view_controller(&task, &kind, &owner, &uid) || !tt_str_eq_c(kind, "Execution")) {
        return;
    }
    struct tt_str phase = tt_view_str(&task, "status.phase");
    uint64_t delay_ms = 0;
    if (change->item == NULL) {
        if (tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed")) {
            return; /* its result has enqueued the Execution */
        }
    } else if (change->prev == NULL) {
        delay_ms = yyjson_obj_size(yyjson_obj_get(task.root, "status")) == 0 ? WAITING_DELAY_MS : 0;
    } else if (is_sole_claim(observer, &task, owner)) {
        delay_ms = CLAIM_DELAY_MS;
    }
    tt_observe_object_at(observer, task.ref.ns, owner, observer->wall_ms + delay_ms);
}
