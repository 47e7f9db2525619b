/* Settles the status of each span and state, orders the spans for display and writes them. */
#include "lib/json/members.h"
#include "model/view/workflow/span.h"

enum { ADDED_DEPTH_MAX = 8 };

static bool is_open(enum state_status status)
{
    return status == STATE_RUNNING || status == STATE_WAITING;
}

static bool is_in_map(const struct state_node *node)
{
    while (node->parent != NULL && !tt_str_eq_c(node->parent->type, "Map")) {
        node = node->parent;
    }
    return node->parent != NULL;
}

/* Aborts a span whose parent has ended the attempt that it belongs to. The parent is settled. */
static void settle_open(struct span *span)
{
    const struct span *parent = span->parent;
    bool has_attempt_ended = span->within != NULL && !is_open(span->within->status);
    if ((span->status != STATE_RUNNING && span->status != STATE_ABORTED) || parent == NULL ||
        (!has_attempt_ended && is_open(parent->status))) {
        return;
    }
    int64_t end_ms = has_attempt_ended ? span->within->end_ms : parent->end_ms;
    span->status = STATE_ABORTED;
    span->end_ms = end_ms > span->start_ms ? end_ms : span->start_ms;
    if (span->last_attempt != NULL && span->last_attempt->end_ms == 0) {
        span->last_attempt->status = STATE_ABORTED;
        span->last_attempt->end_ms = span->end_ms;
    }
}

/* Gives each state the status of its latest span, or of its most important one inside a Map. */
static void settle(struct span *span)
{
    struct state_node *node = span->node;
    settle_open(span);
    if (span->item >= 0) {
        span->status =
            span->status == STATE_SUCCEEDED && span->has_caught ? STATE_CAUGHT : span->status;
        return;
    }
    if (span->status == STATE_RUNNING &&
        (tt_str_eq_c(node->type, "Wait") ||
         tt_str_eq_c(tt_json_get_str(node->value, "Resource"), "approval"))) {
        span->status = STATE_WAITING;
    }
    node->run_count++;
    node->failure_count += span->status == STATE_FAILED || span->status == STATE_CAUGHT;
    if (span->status > node->status || !is_in_map(node)) {
        node->status = span->status;
    }
}

/* Returns 2 for a failed item, 1 for an item with a caught error, and 0 for other spans. */
static int rank_of(const struct span *span)
{
    return span->item < 0 ? 0 : span->status == STATE_FAILED ? 2 : span->status == STATE_CAUGHT;
}

/* Links the spans into a tree, with failed items first, and returns the first top-level span. */
static struct span *link_spans(const struct tt_timeline *t)
{
    struct span *top = NULL;
    for (int rank = 0; rank <= 2; rank++) {
        for (struct span *span = t->last; span != NULL; span = span->earlier) {
            struct span **first = span->parent != NULL ? &span->parent->child : &top;
            if (rank_of(span) == rank) {
                span->sibling = *first;
                *first = span;
            }
        }
    }
    return top;
}

static void write_result(struct tt_json_writer *w, const struct tt_timeline *t,
                         const struct attempt *result)
{
    state_status_write(w, result->status);
    tt_json_i64(w, "startMs", result->start_ms - t->options.start_ms);
    if (!is_open(result->status)) {
        tt_json_i64(w, "endMs", result->end_ms - t->options.start_ms);
    }
    if (result->error.len > 0) {
        tt_json_str(w, "error", result->error);
    }
}

static void write_span(struct tt_json_writer *w, const struct tt_timeline *t,
                       const struct span *span, size_t depth)
{
    tt_json_u64(w, "id", span->id);
    tt_json_str(w, "name", span->node->name);
    tt_json_u64(w, "depth", depth);
    if (span->item >= 0) {
        tt_json_i64(w, "item", span->item);
    }
    if (span->exit_id > 0) {
        tt_json_u64(w, "exitId", span->exit_id);
    }
    if (span->approver.len > 0) {
        tt_json_str(w, "approver", span->approver);
    }
    write_result(w, t,
                 &(struct attempt){.start_ms = span->start_ms,
                                   .end_ms = span->end_ms,
                                   .status = span->status,
                                   .error = span->error});
    if (span->attempts == span->last_attempt) {
        return; /* a single attempt repeats the span */
    }
    tt_json_array(w, "attempts");
    for (const struct attempt *attempt = span->attempts; attempt != NULL; attempt = attempt->next) {
        tt_json_object(w, NULL);
        write_result(w, t, attempt);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

static void write_spans(struct tt_json_writer *w, const struct tt_timeline *t)
{
    size_t depth = 0;
    tt_json_array(w, "spans");
    for (const struct span *span = link_spans(t); span != NULL;) {
        tt_json_object(w, NULL);
        write_span(w, t, span, depth);
        tt_json_object_end(w);
        if (span->child != NULL) {
            span = span->child;
            depth++;
            continue;
        }
        while (span->sibling == NULL && span->parent != NULL) {
            span = span->parent;
            depth--;
        }
        span = span->sibling;
    }
    tt_json_array_end(w);
}

/* ---- the data of one span ---- */

static void write_value(struct tt_json_writer *w, const char *key, yyjson_mut_val *value)
{
    if (value != NULL) {
        tt_json_raw(w, key, TT_STR(""));
        tt_json_mut_write(w->buf, value);
    }
}

/* Writes as "added" the parts of the output that are absent from the input or differ from it. */
static void write_added(struct tt_json_writer *w, yyjson_mut_val *input, yyjson_mut_val *output)
{
    struct level {
        struct tt_json_members before;
        yyjson_mut_obj_iter after;
    } levels[ADDED_DEPTH_MAX];
    size_t depth = 0;
    const char *name = "added";
    for (;;) {
        if (output != NULL && (input == NULL || !tt_json_equal(input, output))) {
            if (yyjson_mut_is_obj(input) && yyjson_mut_is_obj(output) && depth < ADDED_DEPTH_MAX) {
                tt_json_object(w, name);
                levels[depth].before = tt_json_members_of(input);
                yyjson_mut_obj_iter_init(output, &levels[depth++].after);
            } else {
                write_value(w, name, output);
            }
        }
        yyjson_mut_val *key = NULL;
        while (depth > 0 && (key = yyjson_mut_obj_iter_next(&levels[depth - 1].after)) == NULL) {
            tt_json_members_fini(&levels[--depth].before);
            tt_json_object_end(w);
        }
        if (key == NULL) {
            return;
        }
        name = yyjson_mut_get_str(key);
        input = tt_json_members_get(&levels[depth - 1].before, tt_json_mut_str_of(key));
        output = yyjson_mut_obj_iter_get_val(key);
    }
}

static void write_selected(struct tt_json_writer *w, const struct tt_timeline *t)
{
    tt_json_object(w, "span");
    write_span(w, t, t->selected, 0);
    if (t->cause.len > 0) {
        tt_json_str(w, "cause", t->cause);
    }
    write_value(w, "input", t->input);
    write_value(w, "output", t->output);
    write_value(w, "variables", t->variables);
    if (t->input != NULL) {
        write_added(w, t->input, t->output);
    }
    tt_json_object_end(w);
}

int tt_timeline_write(struct tt_timeline *t, struct tt_json_writer *w, struct tt_err *err)
{
    if (t->is_full) {
        return TT_FAIL(err, TT_ETOOLARGE, "the timeline exceeds the memory limit");
    }
    for (struct span *span = t->first; span != NULL; span = span->later) {
        settle(span);
    }
    if (t->options.span > 0 && t->selected == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "no retained span begins with event %llu",
                       (unsigned long long)t->options.span);
    }
    if (t->options.span > 0) {
        write_selected(w, t);
        return TT_OK;
    }
    uint64_t last_id = t->event_count > 0 ? t->events[t->event_count - 1].id : 0;
    tt_json_i64(w, "startTimeMs", t->options.start_ms);
    tt_json_i64(w, "lastEventMs", t->event_count > 0 ? t->now_ms - t->options.start_ms : 0);
    tt_json_u64(w, "eventCount", last_id);
    tt_json_u64(w, "droppedEvents", last_id - t->event_count);
    state_graph_write(w, &t->graph);
    write_spans(w, t);
    return TT_OK;
}
