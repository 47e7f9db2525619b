/* Writes a Stack's status: the Ready condition, a progress count, and each resource's step with its
 * start time. A large Stack lists only the resources that are not ready, so that the status always
 * fits. */
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/stack/stack.h"

enum { LISTED_MAX = 256, MESSAGE_MAX = 512 };

const char *const stack_step_names[] = {
    [STACK_WAITING] = "Waiting",         [STACK_CREATING] = "Creating",
    [STACK_UPDATING] = "Updating",       [STACK_REPLACING] = "Replacing",
    [STACK_PROGRESSING] = "Progressing", [STACK_READY] = "Ready",
    [STACK_DRIFTED] = "Drifted",         [STACK_FAILED] = "Failed",
    [STACK_DELETING] = "Deleting",
};

yyjson_val *stack_told(const struct stack_pass *plan, struct tt_str name)
{
    yyjson_val *old;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(plan->view.root, "status.resources"), i, n, old)
    {
        if (tt_str_eq(tt_json_get_str(old, "name"), name)) {
            return old;
        }
    }
    return NULL;
}

uint64_t stack_since(const struct stack_pass *plan, const struct stack_state *state)
{
    yyjson_val *old = stack_told(plan, state->name);
    uint64_t since_ms = 0;
    bool is_same = tt_str_eq_c(tt_json_get_str(old, "step"), stack_step_names[state->step]) &&
                   tt_str_eq(tt_json_get_str(old, "waitsFor"), state->waits_for);
    return is_same && tt_time_parse(tt_json_get_str(old, "since"), &since_ms) ? since_ms : 0;
}

uint64_t stack_begun(const struct stack_pass *plan)
{
    uint64_t since_ms = 0;
    bool is_seen = tt_view_i64(&plan->view, "status.observedGeneration", 0) ==
                   tt_view_i64(&plan->view, "metadata.generation", 0);
    return is_seen && tt_time_parse(tt_view_str(&plan->view, "status.observedSince"), &since_ms)
               ? since_ms
               : plan->pass->now_ms;
}

static bool add_state(const struct stack_pass *plan, yyjson_mut_doc *doc, yyjson_mut_val *list,
                      const struct stack_state *state)
{
    char text[TT_TIME_TEXT_SIZE];
    uint64_t since_ms = stack_since(plan, state);
    struct tt_str since =
        tt_str(text, tt_time_format(since_ms > 0 ? since_ms : plan->pass->now_ms, text));
    yyjson_mut_val *item = yyjson_mut_obj(doc);
    bool is_near = state->ref.ns.len == 0 || tt_str_eq(state->ref.ns, plan->id.ns);
    struct tt_str object = is_near ? state->ref.name
                                   : stack_say(plan, "%.*s/%.*s", TT_STR_ARG(state->ref.ns),
                                               TT_STR_ARG(state->ref.name));
    return tt_json_put_str(doc, item, TT_STR("name"), state->name) &&
           tt_json_put_str(doc, item, TT_STR("kind"), state->kind) &&
           tt_json_put_str(doc, item, TT_STR("object"), object) &&
           tt_json_put_str(doc, item, TT_STR("step"), tt_str_c(stack_step_names[state->step])) &&
           tt_json_put_str(doc, item, TT_STR("since"), since) &&
           (!state->is_repairing ||
            tt_json_put(doc, item, TT_STR("repairing"), yyjson_mut_true(doc))) &&
           (state->waits_for.len == 0 ||
            tt_json_put_str(doc, item, TT_STR("waitsFor"), state->waits_for)) &&
           (state->message.len == 0 ||
            tt_json_put_str(doc, item, TT_STR("message"),
                            tt_utf8_head(state->message, MESSAGE_MAX))) &&
           yyjson_mut_arr_append(list, item);
}

static bool put_states(const struct stack_pass *plan, struct tt_object *object)
{
    yyjson_mut_val *list = yyjson_mut_arr(object->doc);
    bool is_large = plan->state_count > LISTED_MAX, ok = list != NULL;
    size_t listed = 0, parts = plan->graph.part_count;
    for (size_t i = 0; ok && i < plan->state_count && listed < LISTED_MAX; i++) {
        const struct stack_state *state = &plan->states[i < parts ? plan->graph.order[i] : i];
        if (!is_large || state->step != STACK_READY) {
            ok = add_state(plan, object->doc, list, state);
            listed++;
        }
    }
    return ok && tt_json_set(object->doc, object->root, "status.resources", list);
}

/* Returns the Ready condition, based on the first resource in the most severe step. */
static struct tt_condition summary(const struct stack_pass *plan)
{
    if (plan->failure.len > 0) {
        return (struct tt_condition){
            "Ready", "False", "RolledBack",
            stack_say(plan, "rolled back to generation %lld because %lld failed: %.*s",
                      (long long)plan->good, (long long)plan->generation,
                      TT_STR_ARG(plan->failure))};
    }
    const struct stack_state *first = NULL;
    static const enum stack_step by_weight[] = {STACK_FAILED,      STACK_DELETING, STACK_DRIFTED,
                                                STACK_REPLACING,   STACK_CREATING, STACK_UPDATING,
                                                STACK_PROGRESSING, STACK_WAITING};
    for (size_t w = 0; first == NULL && w < sizeof by_weight / sizeof by_weight[0]; w++) {
        for (size_t i = 0; first == NULL && i < plan->state_count; i++) {
            first = plan->states[i].step == by_weight[w] ? &plan->states[i] : NULL;
        }
    }
    if (first == NULL) {
        return (struct tt_condition){"Ready", "True", "Synced",
                                     TT_STR("all resources are ready and up to date")};
    }
    return (struct tt_condition){
        "Ready", "False", stack_step_names[first->step],
        first->message.len > 0 ? stack_say(plan, "%.*s: %.*s", TT_STR_ARG(first->name),
                                           TT_STR_ARG(tt_utf8_head(first->message, MESSAGE_MAX)))
                               : first->name};
}

/* Writes the outputs. An invalid output sets `ready` to False, unless it already is. */
static int put_outputs(const struct stack_pass *plan, struct tt_object *object,
                       struct tt_condition *ready, struct tt_err *err)
{
    yyjson_mut_val *outputs = NULL;
    const char *why = NULL;
    yyjson_val *wanted = yyjson_obj_get(plan->spec, "outputs");
    int r = tt_stack_outputs(&plan->world, wanted, object->doc, &outputs, &why, err);
    if (why != NULL && strcmp(ready->status, "True") == 0) {
        *ready = (struct tt_condition){"Ready", "False", stack_step_names[STACK_FAILED],
                                       stack_say(plan, "%s", why)};
    }
    if (r == TT_OK && outputs == NULL) {
        (void)tt_json_remove_path(object->root, "status.outputs"); /* may be absent */
        return TT_OK;
    }
    return r != TT_OK || tt_json_set(object->doc, object->root, "status.outputs", outputs)
               ? r
               : TT_TOO_LARGE(err, "the stack status");
}

/* Writes the rollback state: the last ready generation, and whether this one has failed. */
static bool put_history(const struct stack_pass *plan, struct tt_object *object)
{
    bool ok =
        plan->good == 0 || tt_json_set(object->doc, object->root, "status.lastReadyGeneration",
                                       yyjson_mut_sint(object->doc, plan->good));
    if (plan->failure.len == 0) {
        (void)tt_json_remove_path(object->root, "status.failedGeneration"); /* may be absent */
        (void)tt_json_remove_path(object->root, "status.failure");
        return ok;
    }
    return ok &&
           tt_json_set(object->doc, object->root, "status.failedGeneration",
                       yyjson_mut_sint(object->doc, plan->generation)) &&
           tt_json_set_str(object->doc, object->root, "status.failure", plan->failure);
}

int stack_write_status(struct stack_pass *plan, struct tt_str idle, struct tt_err *err)
{
    struct tt_object object;
    bool is_suspended = yyjson_is_true(tt_json_get(plan->view.root, "spec.suspend"));
    struct tt_condition ready = {"Ready", "False", is_suspended ? "Suspended" : "Invalid", idle};
    int64_t generation = tt_view_i64(&plan->view, "metadata.generation", 0);
    char since[TT_TIME_TEXT_SIZE];
    int r = tt_pass_edit_status(plan->pass, &plan->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (idle.len == 0) {
        struct tt_str progress =
            tt_view_is_deleting(&plan->view)
                ? stack_say(plan, "%zu left", plan->state_count)
                : stack_say(plan, "%zu/%u", plan->ready_count, plan->graph.part_count);
        ready = summary(plan);
        r = put_outputs(plan, &object, &ready, err);
        if (r == TT_OK &&
            (!put_states(plan, &object) || !put_history(plan, &object) ||
             !tt_json_set_str(object.doc, object.root, "status.progress", progress))) {
            return TT_TOO_LARGE(err, "the stack status");
        }
    }
    bool ok = tt_object_set_condition(&object, &ready, plan->pass->now_ms, false) &&
              tt_json_set_str(object.doc, object.root, "status.observedSince",
                              tt_str(since, tt_time_format(stack_begun(plan), since))) &&
              tt_json_set(object.doc, object.root, "status.observedGeneration",
                          yyjson_mut_sint(object.doc, generation));
    if (r != TT_OK || !ok) {
        return r != TT_OK ? r : TT_TOO_LARGE(err, "the stack status");
    }
    return tt_pass_put_status(plan->pass, &plan->view, &object, err);
}
