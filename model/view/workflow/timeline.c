/* Assigns each event to a span by following its `previous` ID, which is the only way to tell
 * concurrent branches and items apart. Events of the form ...Aborted refer to the cause of the
 * abort and not to their own state, so they are ignored: a span that is open when its parent's
 * attempt ends was aborted. */
#include "model/view/workflow/timeline.h"

#include "model/view/workflow/span.h"

enum { ERROR_SIZE_MAX = 256, CAUSE_SIZE_MAX = 32 << 10 };

struct event {
    uint64_t id;
    struct tt_str type;
    yyjson_val *details;
    struct span *previous; /* span of the event that led to this one; may be NULL */
};

static void *allocate(struct tt_timeline *t, size_t size)
{
    void *block = tt_arena_alloc(t->arena, size);
    t->is_full = t->is_full || block == NULL;
    return block != NULL ? memset(block, 0, size) : NULL;
}

static struct tt_str copy_text(struct tt_timeline *t, struct tt_str text, size_t size_max)
{
    struct tt_str head = tt_utf8_head(text, size_max);
    char *copy = head.len > 0 ? allocate(t, head.len + 1) : NULL;
    return copy != NULL ? tt_str(memcpy(copy, head.ptr, head.len), head.len) : TT_STR("");
}

int tt_timeline_new(struct tt_arena *arena, const struct tt_timeline_options *options,
                    struct tt_timeline **ret, struct tt_err *err)
{
    struct tt_timeline *t = tt_arena_alloc(arena, sizeof *t);
    yyjson_mut_doc *doc = tt_json_new(arena);
    if (t == NULL || doc == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the timeline exceeds the memory limit");
    }
    *t = (struct tt_timeline){.arena = arena, .options = *options, .doc = doc};
    *ret = t;
    return state_graph_build(arena, options->definition, &t->graph, err);
}

/* ---- spans ---- */

static struct span *span_of(const struct tt_timeline *t, uint64_t id)
{
    size_t low = 0, high = t->event_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (t->events[middle].id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < t->event_count && t->events[low].id == id ? t->events[low].span : NULL;
}

static void remember(struct tt_timeline *t, uint64_t id, struct span *span)
{
    if (t->event_count == t->event_capacity) {
        size_t capacity = 2 * t->event_capacity + 64;
        struct span_event *events = allocate(t, capacity * sizeof *events);
        if (events == NULL) {
            return;
        }
        if (t->event_count > 0) {
            memcpy(events, t->events, t->event_count * sizeof *events);
        }
        t->events = events;
        t->event_capacity = capacity;
    }
    t->events[t->event_count++] = (struct span_event){.id = id, .span = span};
}

static struct span *open_span(struct tt_timeline *t, const struct event *event,
                              struct state_node *node, struct span *parent)
{
    struct span *span = allocate(t, sizeof *span);
    if (span == NULL) {
        return NULL;
    }
    *span = (struct span){.id = event->id,
                          .node = node,
                          .parent = parent,
                          .within = parent != NULL ? parent->last_attempt : NULL,
                          .item = -1,
                          .start_ms = t->now_ms,
                          .status = STATE_RUNNING,
                          .earlier = t->last};
    *(t->last != NULL ? &t->last->later : &t->first) = span;
    t->last = span;
    t->unsettled = t->unsettled != NULL ? t->unsettled : span;
    t->selected = event->id == t->options.span ? span : t->selected;
    return span;
}

static void begin_attempt(struct tt_timeline *t, struct span *span)
{
    struct attempt *attempt = allocate(t, sizeof *attempt);
    if (attempt != NULL) {
        *attempt = (struct attempt){.start_ms = t->now_ms, .status = STATE_RUNNING};
        *(span->last_attempt != NULL ? &span->last_attempt->next : &span->attempts) = attempt;
        span->last_attempt = attempt;
        span->error = TT_STR("");
    }
}

static void end_attempt(const struct tt_timeline *t, struct span *span, enum state_status status)
{
    struct attempt *attempt = span->last_attempt;
    if (attempt != NULL && attempt->status == STATE_RUNNING) {
        attempt->status = status;
        attempt->end_ms = t->now_ms;
        attempt->error = span->error;
    }
}

static void end_span(const struct tt_timeline *t, struct span *span, enum state_status status)
{
    end_attempt(t, span, status);
    span->status = status;
    span->end_ms = t->now_ms;
}

static void set_caught(struct span *span)
{
    span->status = STATE_CAUGHT;
    for (struct span *above = span->parent; above != NULL; above = above->parent) {
        above->has_caught = true;
    }
}

/* Fails the open spans from `span` up to, but excluding, `until`, and passes the error upwards. */
static void fail_up_to(const struct tt_timeline *t, struct span *span, const struct span *until)
{
    for (; span != NULL && span != until; span = span->parent) {
        if (span->status == STATE_RUNNING) {
            end_span(t, span, STATE_FAILED);
        }
        if (span->status == STATE_FAILED && span->parent != NULL) {
            span->parent->error = span->error;
        }
    }
}

/* Returns the innermost span of `node` that contains `span`, or else its most recent one. */
static struct span *enclosing(struct span *span, const struct state_node *node, bool may_be_item)
{
    while (span != NULL && (span->node != node || (span->item >= 0 && !may_be_item))) {
        span = span->parent;
    }
    return span != NULL ? span : node->last_span;
}

/* Reopens the Parallel and Map states that a redrive resumes, which it does without an event. */
static void resume(struct tt_timeline *t, struct span *span)
{
    for (; span != NULL && span->status != STATE_RUNNING; span = span->parent) {
        span->status = STATE_RUNNING;
        span->error = TT_STR("");
        if (span->item < 0) {
            begin_attempt(t, span);
        }
        t->unsettled = t->unsettled == NULL || span->id < t->unsettled->id ? span : t->unsettled;
    }
}

/* ---- states ---- */

/* Returns the state that an event names. A state that the graph lacks gets a node of its own. */
static struct state_node *node_of(struct tt_timeline *t, const struct event *event, size_t suffix)
{
    struct tt_str name = tt_json_get_str(event->details, "name");
    struct state_node *node = state_graph_find(&t->graph, name);
    for (struct span *span = event->previous; node == NULL && span != NULL; span = span->parent) {
        node = tt_str_eq(span->node->name, name) ? span->node : NULL;
    }
    if (node == NULL && (node = allocate(t, sizeof *node)) != NULL) {
        node->name = copy_text(t, name, ERROR_SIZE_MAX);
        node->type = copy_text(t, tt_str_head(event->type, event->type.len - suffix), 16);
    }
    return node;
}

/* Marks the transitions from `from` to `to` as taken. The history does not record which of several
 * rules with the same target matched, so all of them are marked. */
static void take_transition(struct span *from, const struct state_node *to)
{
    /* An error in a state's own paths has no event. Only the catcher's target reveals it. */
    for (int round = 0; round < 2; round++) {
        bool is_catch = from->status == STATE_CAUGHT || round == 1, is_found = false;
        for (size_t i = 0; i < from->node->transition_count; i++) {
            struct state_transition *transition = &from->node->transitions[i];
            if (transition->to == to && (strcmp(transition->type, "catch") == 0) == is_catch) {
                transition->is_taken = is_found = true;
            }
        }
        if (is_found && is_catch) {
            set_caught(from);
        }
        if (is_found) {
            return;
        }
    }
}

static struct span *on_entered(struct tt_timeline *t, const struct event *event)
{
    struct state_node *node = node_of(t, event, strlen("StateEntered"));
    if (node == NULL) {
        return NULL;
    }
    struct span *parent =
        node->parent != NULL ? enclosing(event->previous, node->parent, true) : NULL;
    if (event->previous != NULL && event->previous->exit_id > 0) {
        take_transition(event->previous, node);
    }
    resume(t, parent);
    struct span *span = node->last_span = open_span(t, event, node, parent);
    if (span != NULL && tt_str_eq_c(node->type, "Fail")) {
        span->error = tt_utf8_head(tt_json_get_str(node->value, "Error"), ERROR_SIZE_MAX);
        end_span(t, span, STATE_FAILED);
    }
    if (span != NULL && span == t->selected) {
        yyjson_val *input = yyjson_obj_get(event->details, "input");
        bool is_first = input == NULL && event->id == 2;
        t->input = is_first && t->options.input == NULL
                       ? yyjson_mut_obj(t->doc)
                       : yyjson_val_mut_copy(t->doc, is_first ? t->options.input : input);
        t->cause = tt_json_get_str(node->value, "Cause");
    }
    return span;
}

static struct span *on_exited(struct tt_timeline *t, const struct event *event)
{
    struct state_node *node = node_of(t, event, strlen("StateExited"));
    struct span *span = node != NULL ? enclosing(event->previous, node, false) : NULL;
    if (span == NULL) {
        return NULL;
    }
    if (tt_str_eq_c(node->type, "Parallel") && event->previous != NULL && event->previous != span &&
        event->previous->exit_id == 0) {
        fail_up_to(t, event->previous, span->parent); /* a caught failure has no event of its own */
    }
    bool has_failed = span->status == STATE_FAILED ||
                      (span->last_attempt != NULL && span->last_attempt->status == STATE_FAILED);
    bool never_ran = span->last_attempt == NULL && tt_str_eq_c(node->type, "Task");
    end_span(t, span, STATE_SUCCEEDED);
    span->exit_id = event->id;
    if (has_failed || never_ran) {
        set_caught(span);
    }
    if (span == t->selected) {
        t->output = yyjson_val_mut_copy(t->doc, yyjson_obj_get(event->details, "output"));
        t->variables =
            yyjson_val_mut_copy(t->doc, yyjson_obj_get(event->details, "assignedVariables"));
    }
    return span;
}

/* ---- Parallel and Map ---- */

/* Returns the innermost open Parallel or Map state to which the event's type refers. */
static struct span *fanout_of(const struct event *event)
{
    struct span *span = event->previous;
    while (span != NULL && (span->item >= 0 || span->status != STATE_RUNNING ||
                            !tt_str_starts(event->type, span->node->type))) {
        span = span->parent;
    }
    return span;
}

static struct span *on_fanout_started(struct tt_timeline *t, const struct event *event)
{
    struct span *span = fanout_of(event);
    if (span != NULL) { /* a retry has no event for the failure before it */
        fail_up_to(t, event->previous, span);
        end_attempt(t, span, STATE_FAILED);
        begin_attempt(t, span);
    }
    return span;
}

static struct span *on_fanout_failed(struct tt_timeline *t, const struct event *event)
{
    struct span *span = fanout_of(event);
    if (span != NULL) {
        fail_up_to(t, event->previous, span->parent);
    }
    return span;
}

static struct span *on_item_started(struct tt_timeline *t, const struct event *event)
{
    struct state_node *node = node_of(t, event, strlen("IterationStarted"));
    struct span *map = node != NULL ? enclosing(event->previous, node, false) : NULL;
    resume(t, map);
    struct span *span = node != NULL ? open_span(t, event, node, map) : NULL;
    if (span != NULL) {
        span->item = tt_json_get_i64(event->details, "index", 0);
    }
    return span;
}

static struct span *on_item_ended(struct tt_timeline *t, const struct event *event)
{
    struct state_node *node = node_of(t, event, strlen("IterationFailed"));
    struct span *span = node != NULL ? enclosing(event->previous, node, true) : NULL;
    bool has_failed = tt_str_ends(event->type, TT_STR("Failed"));
    if (has_failed && span != NULL) {
        fail_up_to(t, event->previous, span);
    }
    if (span == NULL || span->item < 0) {
        return event->previous; /* a redrive resumed the item, and its start is not recorded */
    }
    if (has_failed) {
        fail_up_to(t, span, span->parent);
    } else {
        end_span(t, span, STATE_SUCCEEDED);
    }
    return span;
}

/* ---- tasks and the execution ---- */

static void record_error(struct tt_timeline *t, struct span *span, const struct event *event)
{
    span->error = copy_text(t, tt_json_get_str(event->details, "error"), ERROR_SIZE_MAX);
    for (const struct span *above = span; above != NULL; above = above->parent) {
        if (above == t->selected) {
            t->cause = copy_text(t, tt_json_get_str(event->details, "cause"), CAUSE_SIZE_MAX);
        }
    }
}

static struct span *on_task_event(struct tt_timeline *t, const struct event *event)
{
    struct span *span = event->previous;
    if (span == NULL || !tt_str_eq_c(span->node->type, "Task")) {
        return span;
    }
    if (tt_str_ends(event->type, TT_STR("Scheduled"))) {
        begin_attempt(t, span);
    } else if (tt_str_ends(event->type, TT_STR("Succeeded"))) {
        end_attempt(t, span, STATE_SUCCEEDED);
        if (tt_str_eq_c(tt_json_get_str(span->node->value, "Resource"), "approval")) {
            span->approver =
                copy_text(t, tt_json_get_str(event->details, "output.by"), ERROR_SIZE_MAX);
        }
    } else if (tt_str_ends(event->type, TT_STR("Failed")) ||
               tt_str_ends(event->type, TT_STR("TimedOut"))) {
        record_error(t, span, event);
        end_attempt(t, span, STATE_FAILED);
    }
    return span;
}

/* The predecessor of this event may belong to the state before the one that failed. */
static struct span *on_evaluation_failed(struct tt_timeline *t, const struct event *event)
{
    struct state_node *node = state_graph_find(&t->graph, tt_json_get_str(event->details, "state"));
    struct span *span = node != NULL ? enclosing(event->previous, node, false) : NULL;
    span = span != NULL && span->exit_id > 0 ? node->last_span : span;
    if (span != NULL) {
        record_error(t, span, event);
        end_attempt(t, span, STATE_FAILED);
    }
    return span;
}

void tt_timeline_end(struct tt_timeline *t, int64_t time_ms)
{
    t->now_ms = time_ms > t->now_ms ? time_ms : t->now_ms;
    for (struct span *span = t->unsettled; span != NULL; span = span->later) {
        if (span->status == STATE_RUNNING) {
            end_span(t, span, STATE_ABORTED);
        }
    }
    t->unsettled = NULL;
}

static struct span *on_execution_event(struct tt_timeline *t, const struct event *event)
{
    struct span *span = event->previous;
    if (tt_str_eq_c(event->type, "ExecutionFailed") && span != NULL) {
        while (span->exit_id > 0 && span->parent != NULL) {
            span = span->parent;
        }
        if (span->exit_id == 0) {
            record_error(t, span, event);
            fail_up_to(t, span, NULL);
        }
    }
    tt_timeline_end(t, t->now_ms);
    return NULL;
}

static struct span *on_other_event(struct tt_timeline *t, const struct event *event)
{
    (void)t;
    return event->previous;
}

static struct span *dispatch(struct tt_timeline *t, const struct event *event)
{
    static const struct {
        const char *prefix, *suffix; /* of the event's type */
        struct span *(*handle)(struct tt_timeline *t, const struct event *event);
    } handlers[] = {
        {"", "StateEntered", on_entered},
        {"", "StateExited", on_exited},
        {"Execution", "", on_execution_event},
        {"EvaluationFailed", "", on_evaluation_failed},
        {"", "Aborted", on_other_event},
        {"", "StateStarted", on_fanout_started},
        {"", "StateFailed", on_fanout_failed},
        {"MapIteration", "IterationStarted", on_item_started},
        {"MapIteration", "IterationSucceeded", on_item_ended},
        {"MapIteration", "IterationFailed", on_item_ended},
        {"Map", "", on_other_event},
        {"Parallel", "", on_other_event},
    };
    for (size_t i = 0; i < sizeof handlers / sizeof handlers[0]; i++) {
        if (tt_str_starts(event->type, tt_str_c(handlers[i].prefix)) &&
            tt_str_ends(event->type, tt_str_c(handlers[i].suffix))) {
            return handlers[i].handle(t, event);
        }
    }
    return on_task_event(t, event);
}

void tt_timeline_add(struct tt_timeline *t, yyjson_val *events, int64_t time_ms)
{
    size_t i, count;
    yyjson_val *value;
    yyjson_arr_foreach(events, i, count, value)
    {
        const struct event event = {
            .id = (uint64_t)tt_json_get_i64(value, "id", 0),
            .type = tt_json_str_of(yyjson_obj_get(value, "type")),
            .details = yyjson_obj_get(value, "details"),
            .previous = span_of(t, (uint64_t)tt_json_get_i64(value, "previous", 0))};
        int64_t event_ms = tt_json_get_i64(value, "timeMs", time_ms);
        t->options.start_ms = t->options.start_ms > 0 ? t->options.start_ms : event_ms;
        t->now_ms = event_ms > t->now_ms ? event_ms : t->now_ms; /* the clock may jump back */
        remember(t, event.id, dispatch(t, &event));
    }
}
