/* Writes a Stack's status: the Ready condition, a progress count, and each resource's step with its
 * start time. A large Stack lists only the resources that are not ready, so that the status always
 * fits. */
#include "base/elide.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/infrastructure/stack/stack_approval.h"
#include "reconciler/infrastructure/stack/stack_attempt.h"
#include "reconciler/infrastructure/stack/stack_deadline.h"

enum { LISTED_MAX = 256, MESSAGE_SIZE_MIN = 512, MESSAGES_SIZE = 128 << 10 };

const char *const stack_step_names[] = {
    [STACK_WAITING] = "Waiting",
    [STACK_CREATING] = "Creating",
    [STACK_UPDATING] = "Updating",
    [STACK_REPLACING] = "Replacing",
    [STACK_PROGRESSING] = "Progressing",
    [STACK_READY] = "Ready",
    [STACK_DRIFTED] = "Drifted",
    [STACK_FAILED] = "Failed",
    [STACK_DELETING] = "Deleting",
    [STACK_UNAPPROVED] = STACK_AWAITING_APPROVAL,
    [STACK_AWAITING_START] = "AwaitingStart",
    [STACK_AWAITING_RESUME] = "AwaitingResume",
};

yyjson_val *stack_last_status(const struct stack_pass *stack, struct tt_str name)
{
    yyjson_val *old;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack->view.root, "status.resources"), i, n, old)
    {
        if (tt_str_eq(tt_json_get_str(old, "name"), name)) {
            return old;
        }
    }
    return NULL;
}

/* Returns the first interrupted resource that no other namespace controls, or NULL. */
static const struct stack_state *find_interrupted(const struct stack_pass *stack)
{
    for (size_t i = 0; i < stack->state_count; i++) {
        if (stack->states[i].is_interrupted && !stack->states[i].is_isolated) {
            return &stack->states[i];
        }
    }
    return NULL;
}

uint64_t stack_since(const struct stack_pass *stack, const struct stack_state *state)
{
    yyjson_val *old = stack_last_status(stack, state->name);
    uint64_t since_ms = 0;
    /* A rollback has its own deadline, also for an object that it does not change, such as a
     * Placement whose template it reverts. */
    if (state->step == STACK_PROGRESSING && stack->failure.len > 0 &&
        tt_view_i64(&stack->view, "status.failedGeneration", 0) != stack->generation) {
        return 0;
    }
    /* The deadline of a nested Stack restarts when its Execution is redriven. */
    if (state->step == STACK_PROGRESSING && tt_str_eq_c(state->kind, "Stack") &&
        tt_condition_is_true(stack->view.root, TT_CONDITION_INTERRUPTED) &&
        find_interrupted(stack) == NULL) {
        return 0;
    }
    bool is_same = tt_str_eq_c(tt_json_get_str(old, "step"), stack_step_names[state->step]) &&
                   tt_str_eq(tt_json_get_str(old, "waitsFor"), state->waits_for);
    return is_same && tt_time_parse(tt_json_get_str(old, "since"), &since_ms) ? since_ms : 0;
}

bool stack_was_paused(const struct stack_pass *stack)
{
    return tt_str_eq_c(tt_json_get_str(tt_view_condition(&stack->view, "Ready"), "reason"),
                       TT_REASON_PAUSED);
}

bool stack_was_stopped_by_policy(const struct stack_pass *stack)
{
    struct tt_str reason = tt_json_get_str(tt_view_condition(&stack->view, "Ready"), "reason");
    return tt_str_eq_c(reason, STACK_PLAN_DENIED) ||
           (tt_str_eq_c(reason, STACK_AWAITING_APPROVAL) &&
            !stack_has_unapproved(stack->view.root));
}

uint64_t stack_start_time(const struct stack_pass *stack)
{
    uint64_t since_ms = 0;
    /* A pause does not count toward the progress deadline, which could cause a rollback. */
    bool has_resumed = (!stack->is_paused && stack_was_paused(stack)) ||
                       (stack->plan_reason == NULL && stack_was_stopped_by_policy(stack));
    bool is_seen = !has_resumed && tt_view_i64(&stack->view, "status.observedGeneration", 0) ==
                                       tt_view_i64(&stack->view, "metadata.generation", 0);
    return is_seen && tt_time_parse(tt_view_str(&stack->view, "status.observedSince"), &since_ms)
               ? since_ms
               : stack->pass->now_ms;
}

static bool put_times(yyjson_mut_doc *doc, yyjson_mut_val *item, struct tt_str since,
                      uint64_t active_s)
{
    return tt_json_put_str(doc, item, TT_STR("since"), since) &&
           (active_s == 0 ||
            tt_json_put_i64(doc, item, TT_STR("activeSeconds"), (int64_t)active_s));
}

static bool add_state(const struct stack_pass *stack, yyjson_mut_doc *doc, yyjson_mut_val *list,
                      const struct stack_state *state, size_t message_size, uint64_t active_s)
{
    char text[TT_TIME_TEXT_SIZE];
    uint64_t since_ms = stack_since(stack, state);
    struct tt_str since =
        tt_str(text, tt_time_format(since_ms > 0 ? since_ms : stack->pass->now_ms, text));
    yyjson_mut_val *item = yyjson_mut_obj(doc);
    bool is_local = state->ref.ns.len == 0 || tt_str_eq(state->ref.ns, stack->id.ns);
    struct tt_str object = is_local ? state->ref.name
                                    : stack_printf(stack, "%.*s/%.*s", TT_STR_ARG(state->ref.ns),
                                                   TT_STR_ARG(state->ref.name));
    return tt_json_put_str(doc, item, TT_STR("name"), state->name) &&
           tt_json_put_str(doc, item, TT_STR("kind"), state->kind) &&
           tt_json_put_str(doc, item, TT_STR("object"), object) &&
           tt_json_put_str(doc, item, TT_STR("step"), tt_str_c(stack_step_names[state->step])) &&
           put_times(doc, item, since, active_s) &&
           (!state->is_repairing ||
            tt_json_put(doc, item, TT_STR("repairing"), yyjson_mut_true(doc))) &&
           (state->waits_for.len == 0 ||
            tt_json_put_str(doc, item, TT_STR("waitsFor"), state->waits_for)) &&
           (state->message.len == 0 ||
            tt_json_put_str(doc, item, TT_STR("message"),
                            tt_elide_copy(stack->pass->arena, state->message, message_size))) &&
           yyjson_mut_arr_append(list, item);
}

/* Returns the size limit of one message in status.resources. Long messages share MESSAGES_SIZE. */
static size_t message_share(const struct stack_pass *stack)
{
    size_t count = 0;
    for (size_t i = 0; i < stack->state_count && count < MESSAGES_SIZE / MESSAGE_SIZE_MIN; i++) {
        count += stack->states[i].message.len >= MESSAGE_SIZE_MIN;
    }
    return MESSAGES_SIZE / (count > 0 ? count : 1);
}

static bool put_checkpoint(struct tt_object *object, uint64_t time_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    if (time_ms == 0) {
        (void)tt_json_remove_path(object->root, "status.checkpointTime"); /* may be absent */
        return true;
    }
    return tt_json_set_str(object->doc, object->root, "status.checkpointTime",
                           tt_str(text, tt_time_format(time_ms, text)));
}

static bool put_states(const struct stack_pass *stack, struct tt_object *object)
{
    yyjson_mut_val *list = yyjson_mut_arr(object->doc);
    bool is_large = stack->state_count > LISTED_MAX, ok = list != NULL;
    size_t listed = 0, resources = stack->graph.resource_count, message_size = message_share(stack);
    const struct stack_checkpoint checkpoint = stack_checkpoint(stack);
    ok = ok && put_checkpoint(object, checkpoint.time_ms);
    for (size_t i = 0; ok && i < stack->state_count && listed < LISTED_MAX; i++) {
        const struct stack_state *state = &stack->states[i < resources ? stack->graph.order[i] : i];
        if (!is_large || state->step != STACK_READY) {
            ok = add_state(stack, object->doc, list, state, message_size,
                           stack_checkpoint_seconds(stack, &checkpoint, state));
            listed++;
        }
    }
    return ok && tt_json_set(object->doc, object->root, "status.resources", list);
}

static bool was_rolled_back(const struct stack_pass *stack)
{
    return tt_str_eq_c(tt_json_get_str(tt_view_condition(&stack->view, "Ready"), "reason"),
                       "RolledBack");
}

/* Reports whether every object is back at the last ready spec, or was in an earlier pass. */
static bool has_rolled_back(const struct stack_pass *stack)
{
    if (tt_view_i64(&stack->view, "status.failedGeneration", 0) != stack->generation) {
        return false; /* the states are those of the failed spec */
    }
    bool is_done = !stack->has_moved;
    for (size_t i = 0; is_done && i < stack->state_count; i++) {
        is_done = stack->states[i].step == STACK_READY || stack->states[i].step == STACK_DRIFTED;
    }
    return is_done || was_rolled_back(stack);
}

/* Returns the Ready condition of a Stack whose current generation has failed. */
static struct tt_condition rollback_summary(const struct stack_pass *stack)
{
    struct tt_str cause = stack_printf(stack, "to generation %lld because %lld failed: %.*s",
                                       (long long)stack->last_ready, (long long)stack->generation,
                                       TT_STR_ARG(stack->failure));
    if (has_rolled_back(stack)) {
        return (struct tt_condition){"Ready", "False", "RolledBack",
                                     stack_printf(stack, "rolled back %.*s", TT_STR_ARG(cause))};
    }
    if (stack->obstacle.len > 0) {
        return (struct tt_condition){
            "Ready", "False", "RollbackFailed",
            stack_printf(stack, "rolling back %.*s; the rollback is blocked by %.*s",
                         TT_STR_ARG(cause), TT_STR_ARG(stack->obstacle))};
    }
    return (struct tt_condition){"Ready", "False", "RollingBack",
                                 stack_printf(stack, "rolling back %.*s", TT_STR_ARG(cause))};
}

/* Returns the Ready condition, based on the first resource in the most severe step. */
static struct tt_condition summary(const struct stack_pass *stack)
{
    if (stack->failure.len > 0) {
        return rollback_summary(stack);
    }
    const struct stack_state *first = NULL;
    static const enum stack_step by_severity[] = {
        STACK_FAILED,      STACK_UNAPPROVED,     STACK_AWAITING_RESUME, STACK_DELETING,
        STACK_DRIFTED,     STACK_REPLACING,      STACK_CREATING,        STACK_UPDATING,
        STACK_PROGRESSING, STACK_AWAITING_START, STACK_WAITING};
    for (size_t w = 0; first == NULL && w < sizeof by_severity / sizeof by_severity[0]; w++) {
        for (size_t i = 0; first == NULL && i < stack->state_count; i++) {
            first = stack->states[i].step == by_severity[w] ? &stack->states[i] : NULL;
        }
    }
    if (first == NULL) {
        return (struct tt_condition){"Ready", "True", "Synced",
                                     TT_STR("all resources are ready and up to date")};
    }
    return (struct tt_condition){
        "Ready", "False",
        first->has_failed_output ? STACK_OUTPUT_FAILED : stack_step_names[first->step],
        first->message.len > 0 ? stack_printf(stack, "%.*s: %s%.*s", TT_STR_ARG(first->name),
                                              first->step == STACK_WAITING &&
                                                      tt_str_starts(first->message, TT_STR("for "))
                                                  ? "waiting "
                                                  : "",
                                              TT_STR_ARG(first->message))
                               : first->name};
}

/* Writes the outputs, or removes them if there is a `failure`. That or an invalid output sets
 * `ready` to False, unless it already is. */
static int put_outputs(const struct stack_pass *stack, struct tt_object *object,
                       struct tt_str failure, struct tt_condition *ready, struct tt_err *err)
{
    yyjson_mut_val *outputs = NULL;
    const char *why = NULL;
    yyjson_val *desired = yyjson_obj_get(stack->spec, "outputs");
    int r = TT_OK;
    if (failure.len > 0) {
        why = stack_printf(stack, "spec.outputs: %.*s", TT_STR_ARG(failure)).ptr;
    } else {
        r = tt_stack_outputs(&stack->world, desired, object->doc, &outputs, &why, err);
    }
    if (why != NULL && strcmp(ready->status, "True") == 0) {
        *ready = (struct tt_condition){"Ready", "False", STACK_OUTPUT_FAILED,
                                       stack_printf(stack, "%s", why)};
    }
    if (r == TT_OK && outputs == NULL) {
        (void)tt_json_remove_path(object->root, "status.outputs"); /* may be absent */
        return TT_OK;
    }
    return r != TT_OK || tt_json_set(object->doc, object->root, "status.outputs", outputs)
               ? r
               : TT_TOO_LARGE(err, "the stack status");
}

/* Records the identity that has accepted the last ready spec, while that spec is the current one.
 * A takeover thus covers a later rollback. */
static bool put_ready_identity(const struct stack_pass *stack, struct tt_object *object)
{
    if (stack->identity.deputy == NULL || stack->last_ready != stack->generation) {
        return true;
    }
    yyjson_mut_val *author = tt_deputy_author(&stack->identity, object->doc);
    return author != NULL &&
           tt_json_set(object->doc, object->root, "status.lastReadyIdentity", author);
}

/* Writes the rollback state: the last ready generation, and whether this one has failed. */
static bool put_history(const struct stack_pass *stack, struct tt_object *object)
{
    bool ok = stack->last_ready == 0 ||
              tt_json_set(object->doc, object->root, "status.lastReadyGeneration",
                          yyjson_mut_sint(object->doc, stack->last_ready));
    if (stack->failure.len == 0) {
        (void)tt_json_remove_path(object->root, "status.failedGeneration"); /* may be absent */
        (void)tt_json_remove_path(object->root, "status.failure");
        return ok && put_ready_identity(stack, object);
    }
    /* A rollback that the previous release has finished did not mark the objects that it kept. */
    if (has_rolled_back(stack) && !was_rolled_back(stack)) {
        ok = ok && tt_json_set(object->doc, object->root, "status.rolledBackGeneration",
                               yyjson_mut_sint(object->doc, stack->generation));
    }
    return ok &&
           tt_json_set(object->doc, object->root, "status.failedGeneration",
                       yyjson_mut_sint(object->doc, stack->generation)) &&
           tt_json_set_str(object->doc, object->root, "status.failure", stack->failure);
}

/* Records the store revision of a new spec, unless that continues an update or a rollback that is
 * still in progress. */
static bool put_update_start(const struct stack_pass *stack, struct tt_object *object)
{
    const struct tt_view *view = &stack->view;
    int64_t observed = tt_view_i64(view, "status.observedGeneration", 0);
    struct tt_str reason = tt_json_get_str(tt_view_condition(view, "Ready"), "reason");
    bool has_ended = observed == tt_view_i64(view, "status.lastReadyGeneration", 0) ||
                     (observed == tt_view_i64(view, "status.failedGeneration", 0) &&
                      !tt_str_eq_c(reason, "RollingBack"));
    return !has_ended || tt_view_is_deleting(view) ||
           observed == tt_view_i64(view, "metadata.generation", 0) ||
           tt_json_set(object->doc, object->root, "status.updateStartRevision",
                       yyjson_mut_sint(object->doc, (int64_t)view->item->mod_revision));
}

static bool put_generation(const struct stack_pass *stack, struct tt_object *object)
{
    int64_t generation = tt_view_i64(&stack->view, "metadata.generation", 0);
    return put_update_start(stack, object) &&
           tt_json_set(object->doc, object->root, "status.observedGeneration",
                       yyjson_mut_sint(object->doc, generation));
}

static const char *idle_reason(const struct stack_pass *stack)
{
    bool is_suspended = yyjson_is_true(tt_json_get(stack->view.root, "spec.suspend"));
    return stack->is_paused             ? TT_REASON_PAUSED
           : stack->plan_reason != NULL ? stack->plan_reason
           : stack->is_replacing        ? stack_step_names[STACK_REPLACING]
           : is_suspended               ? "Suspended"
                                        : "Invalid";
}

/* Writes the Ready condition, and the Interrupted condition if that is or has been true. */
static bool put_conditions(const struct stack_pass *stack, struct tt_object *object,
                           const struct tt_condition *ready)
{
    struct tt_condition interrupted = {TT_CONDITION_INTERRUPTED, "False", "Resolved", TT_STR("")};
    const struct stack_state *state = find_interrupted(stack);
    if (state != NULL) {
        interrupted = (struct tt_condition){
            TT_CONDITION_INTERRUPTED, "True", "Downtime",
            stack_printf(stack,
                         "%.*s timed out after downtime, which starts no rollback: redrive the "
                         "Execution or roll back manually",
                         TT_STR_ARG(state->name))};
    }
    return tt_object_set_condition(object, ready, stack->pass->now_ms, false) &&
           ((state == NULL && tt_view_condition(&stack->view, interrupted.type) == NULL) ||
            tt_object_set_condition(object, &interrupted, stack->pass->now_ms, false));
}

static int write_status(struct stack_pass *stack, struct tt_str idle, struct tt_str output_failure,
                        struct tt_err *err)
{
    struct tt_object object;
    struct tt_condition ready = {"Ready", "False", idle_reason(stack), idle};
    char since[TT_TIME_TEXT_SIZE];
    int r = tt_pass_edit_status(stack->pass, &stack->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (idle.len == 0) {
        struct tt_str progress =
            tt_view_is_deleting(&stack->view)
                ? stack_printf(stack, "%zu left", stack->state_count)
                : stack_printf(stack, "%zu/%u", stack->ready_count, stack->graph.resource_count);
        ready = summary(stack);
        r = put_outputs(stack, &object, output_failure, &ready, err);
        if (r == TT_OK &&
            (!put_states(stack, &object) || !put_history(stack, &object) ||
             !tt_json_set_str(object.doc, object.root, "status.progress", progress))) {
            return TT_TOO_LARGE(err, "the stack status");
        }
    }
    bool ok = (idle.len == 0 || put_checkpoint(&object, 0)) &&
              put_conditions(stack, &object, &ready) &&
              tt_json_set_str(object.doc, object.root, "status.observedSince",
                              tt_str(since, tt_time_format(stack_start_time(stack), since))) &&
              put_generation(stack, &object);
    if (r != TT_OK || !ok) {
        return r != TT_OK ? r : TT_TOO_LARGE(err, "the stack status");
    }
    return tt_pass_put_status(stack->pass, &stack->view, &object, err);
}

static int run_with_outputs(struct stack_pass *stack, void *ctx, struct tt_err *err)
{
    (void)ctx;
    return write_status(stack, TT_STR(""), TT_STR(""), err);
}

int stack_write_status(struct stack_pass *stack, struct tt_str idle, struct tt_err *err)
{
    struct tt_str failure = TT_STR("");
    if (idle.len == 0 && tt_arena_failure_count(stack->pass->arena) > 0) {
        /* `idle` may be empty only because it did not fit, and an idle Stack has no states. */
        return TT_TOO_LARGE(err, "the stack status");
    }
    /* The writers of the referenced objects determine the size of the outputs. */
    if (idle.len == 0 && yyjson_obj_size(yyjson_obj_get(stack->spec, "outputs")) > 0) {
        int r = stack_attempt_now(stack, run_with_outputs, NULL, &failure, err);
        if (failure.len == 0) {
            return r;
        }
    }
    return write_status(stack, idle, failure, err);
}
