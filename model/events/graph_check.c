/* Checks the event graph and writes its document. A loop is a flow that can cause itself, so a
 * service that reads and writes one Topic with different types is not reported. */
#include "model/events/graph.h"

#include "model/view/state.h"

enum { TEXT_SIZE_MAX = 16 << 10, WARNINGS_MAX = 200, NONE = EVENT_FLOWS_MAX };

struct report {
    struct event_graph *graph;
    struct tt_json_writer w;
    struct tt_buf text;
    size_t warning_count;
    bool is_consumed[EVENT_FLOWS_MAX], is_reached[EVENT_NODES_MAX], is_in_loop[EVENT_FLOWS_MAX];
    uint64_t causes[EVENT_FLOWS_MAX][EVENT_FLOWS_MAX / 64]; /* the flows that each one can cause */
};

static bool may_match(yyjson_mut_val *patterns, const char *name, struct tt_str value)
{
    yyjson_mut_val *pattern = yyjson_mut_obj_get(patterns, name);
    yyjson_mut_val event = {0}, key = {0}, text = {0};
    struct tt_pattern_result result;
    if (value.len == 0 || yyjson_mut_obj_size(pattern) == 0) {
        return true;
    }
    return !yyjson_mut_set_obj(&event) || !yyjson_mut_set_str(&key, name) ||
           !yyjson_mut_set_strn(&text, value.ptr, value.len) ||
           !yyjson_mut_obj_add(&event, &key, &text) ||
           tt_pattern_match(pattern, &event, &result, NULL) != TT_OK || result.is_match;
}

bool event_flow_reaches(const struct event_flow *flow, const struct event_node *node)
{
    return node->topic == flow->topic && may_match(node->pattern, "type", flow->type) &&
           may_match(node->pattern, "source", flow->source);
}

/* Reports whether every Execution that `subscription` starts makes the source of `next` publish. */
static bool observes_executions(const struct event_node *subscription,
                                const struct event_flow *next)
{
    yyjson_val *spec = yyjson_obj_get(next->from->object, "spec");
    return tt_str_eq_c(subscription->target->id.kind, "StateMachine") &&
           tt_str_eq_c(next->from->id.kind, "ObjectSource") &&
           tt_str_eq_c(tt_json_get_str(spec, "kind"), "Execution") &&
           yyjson_obj_get(spec, "selector") == NULL &&
           yyjson_obj_get(spec, "fieldSelector") == NULL;
}

/* Reports whether the delivery of `flow` by `subscription` can cause `next`. */
static bool can_cause(const struct event_flow *flow, const struct event_node *subscription,
                      const struct event_flow *next)
{
    if (next->from == subscription) { /* forwarding keeps the type */
        return next->topic != subscription->target || flow->type.len == 0 ||
               tt_str_eq(next->type, flow->type);
    }
    return subscription->target != NULL &&
           (next->from == subscription->target || observes_executions(subscription, next));
}

static void connect_flows(struct report *report)
{
    struct event_graph *graph = report->graph;
    const struct tt_view_reader *reader = graph->in->reader;
    for (size_t i = 0; i < graph->flow_count; i++) {
        for (size_t n = 0; n < graph->node_count; n++) {
            /* One pattern can take milliseconds to match. */
            if (graph->nodes[n].topic == graph->flows[i].topic &&
                reader->is_exhausted(reader->ctx)) {
                graph->is_truncated = report->is_consumed[i] = true;
                break;
            }
            if (!event_flow_reaches(&graph->flows[i], &graph->nodes[n])) {
                continue;
            }
            report->is_consumed[i] = report->is_reached[n] = true;
            for (size_t j = 0; j < graph->flow_count; j++) {
                uint64_t bit = can_cause(&graph->flows[i], &graph->nodes[n], &graph->flows[j]);
                report->causes[i][j / 64] |= bit << j % 64;
            }
        }
    }
}

static void write_name(struct tt_buf *text, const struct event_node *node)
{
    tt_buf_printf(text, "%.*s/%.*s", TT_STR_ARG(node->id.kind), TT_STR_ARG(node->id.name));
}

static void write_id(struct report *report, const char *key, const struct event_node *node)
{
    TT_AUTO_BUF struct tt_buf id;
    tt_buf_init(&id, TEXT_SIZE_MAX);
    write_name(&id, node);
    tt_json_str(&report->w, key, tt_buf_view(&id));
}

/* Writes a warning about `node` with the message in report->text, which it then clears. */
static void warn(struct report *report, const char *reason, const struct event_node *node)
{
    if (report->warning_count++ < WARNINGS_MAX) {
        tt_json_object(&report->w, NULL);
        tt_json_c(&report->w, "reason", reason);
        write_id(report, "node", node);
        tt_json_str(&report->w, "message", tt_buf_view(&report->text));
        tt_json_object_end(&report->w);
    }
    tt_buf_reset(&report->text);
}

/* Searches breadth first for a shortest way from the flow `start` back to itself. Sets next[i] to
 * the flow after i on it, and returns false if there is none. */
static bool find_loop(const struct report *report, size_t start, uint16_t next[EVENT_FLOWS_MAX])
{
    uint16_t queue[EVENT_FLOWS_MAX + 1] = {(uint16_t)start};
    size_t count = report->graph->flow_count, end = 1;
    for (size_t i = 0; i < count; i++) {
        next[i] = NONE;
    }
    for (size_t at = 0; at < end && next[start] == NONE; at++) {
        for (size_t i = 0; i < count; i++) {
            if (next[i] == NONE && (report->causes[i][queue[at] / 64] >> queue[at] % 64 & 1)) {
                next[i] = queue[at];
                queue[end++] = (uint16_t)i;
            }
        }
    }
    return next[start] != NONE;
}

static void warn_of_loops(struct report *report)
{
    struct event_graph *graph = report->graph;
    const struct tt_view_reader *reader = graph->in->reader;
    uint16_t next[EVENT_FLOWS_MAX];
    for (size_t start = 0; start < graph->flow_count; start++) {
        if (reader->is_exhausted(reader->ctx)) {
            graph->is_truncated = true;
            return;
        }
        if (report->is_in_loop[start] || !find_loop(report, start, next)) {
            continue;
        }
        tt_buf_c(&report->text, "events may circulate: ");
        size_t at = start;
        do {
            const struct event_flow *flow = &graph->flows[at];
            report->is_in_loop[at] = true;
            write_name(&report->text, flow->from);
            tt_buf_c(&report->text, " -> ");
            write_name(&report->text, flow->topic);
            tt_buf_printf(&report->text, " (%.*s) -> ",
                          TT_STR_ARG(flow->type.len > 0 ? flow->type : TT_STR("any type")));
            at = next[at];
        } while (at != start);
        write_name(&report->text, graph->flows[start].from);
        warn(report, "Loop", graph->flows[start].from);
    }
}

/* An ObjectSource always has three types, so one consumer is enough for it. */
static bool is_unconsumed(const struct report *report, size_t index)
{
    const struct event_graph *graph = report->graph;
    const struct event_flow *flow = &graph->flows[index];
    bool is_source = tt_str_eq_c(flow->from->id.kind, "ObjectSource");
    for (size_t i = 0; is_source && i < graph->flow_count; i++) {
        if (graph->flows[i].from == flow->from && report->is_consumed[i]) {
            return false;
        }
    }
    return !report->is_consumed[index] && !flow->is_assumed && !flow->topic->is_missing;
}

static bool has_producer(const struct event_graph *graph, const struct event_node *topic)
{
    for (size_t i = 0; i < graph->flow_count; i++) {
        if (graph->flows[i].topic == topic && !graph->flows[i].is_assumed) {
            return true;
        }
    }
    return false;
}

static void write_warnings(struct report *report)
{
    const struct event_graph *graph = report->graph;
    warn_of_loops(report);
    for (size_t i = 0; i < graph->node_count; i++) {
        const struct event_node *node = &graph->nodes[i];
        if (node->is_missing) {
            write_name(&report->text, node);
            tt_buf_c(&report->text, " does not exist");
            warn(report, "Missing", node);
        } else if (!report->is_reached[i] && !graph->is_truncated &&
                   has_producer(graph, node->topic)) {
            write_name(&report->text, node);
            tt_buf_c(&report->text, " matches none of the known events of ");
            write_name(&report->text, node->topic);
            warn(report, "Unmatched", node);
        }
    }
    for (size_t i = 0; i < graph->flow_count; i++) {
        const struct event_flow *flow = &graph->flows[i];
        if (is_unconsumed(report, i)) {
            tt_buf_printf(&report->text, "no Subscription of Topic/%.*s receives %.*s from ",
                          TT_STR_ARG(flow->topic->id.name),
                          TT_STR_ARG(flow->type.len > 0 ? flow->type : TT_STR("the events")));
            write_name(&report->text, flow->from);
            warn(report, "Unconsumed", flow->topic);
        }
    }
}

static void write_node(struct report *report, const struct event_node *node)
{
    const struct tt_kinds *kinds = report->graph->in->reader->kinds;
    const struct tt_kind *kind = node->object != NULL ? tt_view_kind(kinds, &node->id) : NULL;
    struct tt_json_writer *w = &report->w;
    tt_json_object(w, NULL);
    write_id(report, "id", node);
    if (kind != NULL) {
        char message[TT_MISSING_SIZE];
        enum tt_view_state state = tt_view_state_of(kind->group, kind->kind, node->object, message);
        tt_view_write_id(w, kinds, &node->id);
        tt_json_c(w, "state", tt_view_state_name(state));
        tt_json_c(w, "message", message);
    } else {
        tt_json_str(w, "kind", node->id.kind);
        tt_json_str(w, "name", node->id.name);
    }
    if (node->is_missing) {
        tt_json_c(w, "state", "failed");
    }
    tt_json_object_end(w);
}

static void begin_edge(struct report *report, const struct event_node *from,
                       const struct event_node *to, const char *relation)
{
    tt_json_object(&report->w, NULL);
    write_id(report, "from", from);
    write_id(report, "to", to);
    tt_json_c(&report->w, "relation", relation);
}

static void write_edges(struct report *report)
{
    const struct event_graph *graph = report->graph;
    for (size_t i = 0; i < graph->flow_count; i++) {
        const struct event_flow *flow = &graph->flows[i];
        begin_edge(report, flow->from, flow->topic, "publishes");
        if (flow->type.len > 0) {
            tt_json_str(&report->w, "type", flow->type);
        }
        tt_json_bool(&report->w, "loop", report->is_in_loop[i]);
        tt_json_object_end(&report->w);
    }
    for (const struct event_node *node = graph->nodes; node < graph->nodes + graph->node_count;
         node++) {
        if (node->topic != NULL) {
            begin_edge(report, node->topic, node, "feeds");
            tt_json_object_end(&report->w);
        }
        if (node->target != NULL && !tt_str_eq_c(node->target->id.kind, "Topic")) {
            begin_edge(report, node, node->target, "delivers");
            tt_json_object_end(&report->w);
        }
    }
}

void event_graph_write(struct event_graph *graph, struct tt_buf *out)
{
    TT_AUTO_FREE struct report *report = TT_NEW(struct report);
    struct tt_json_writer *w = &report->w;
    report->graph = graph;
    tt_buf_init(&report->text, TEXT_SIZE_MAX);
    connect_flows(report);
    tt_json_begin(w, out);
    tt_json_object(w, NULL);
    tt_json_array(w, "warnings");
    write_warnings(report);
    tt_json_array_end(w);
    tt_json_array(w, "nodes");
    for (size_t i = 0; i < graph->node_count; i++) {
        write_node(report, &graph->nodes[i]);
    }
    tt_json_array_end(w);
    tt_json_array(w, "edges");
    write_edges(report);
    tt_json_array_end(w);
    tt_json_bool(w, "truncated", graph->is_truncated || report->warning_count > WARNINGS_MAX);
    tt_json_object_end(w);
    tt_buf_fini(&report->text);
}
