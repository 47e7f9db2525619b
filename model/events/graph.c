/* Builds the event graph of a namespace (ADR 0467). Producers are found in specs, in the putEvents
 * tasks of state machines and in the newest stored events. Whatever is computed, such as
 * a CEL condition or a type from a task's input, may match. */
#include "model/events/graph.h"

#include "base/egress.h"
#include "base/intmath.h"
#include "lib/json/build.h"
#include "model/events/object_source.h"
#include "model/events/put_events.h"

enum { SAMPLE_COUNT = 200, SAMPLE_SIZE = 1 << 20, SCOPES_MAX = 1024, SCRATCH_MAX = 64 << 20 };
#define EVENTS_V1   TT_EVENTS_GROUP "/v1"
#define WORKFLOW_V1 "workflow.tutti.dev/v1"

static bool is_exhausted(struct event_graph *graph)
{
    bool is_over = graph->in->reader->is_exhausted(graph->in->reader->ctx);
    graph->is_truncated |= is_over;
    return is_over;
}

static struct tt_str keep(struct event_graph *graph, struct tt_str text)
{
    char *copy = text.len > 0 ? tt_arena_strndup(graph->in->arena, text.ptr, text.len) : NULL;
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* Finds or adds a node, and reads its object unless that is given. Returns NULL if it is full. */
static struct event_node *node_of(struct event_graph *graph, const char *api_version,
                                  const char *kind, struct tt_str name, yyjson_val *object)
{
    const struct tt_view_reader *reader = graph->in->reader;
    for (struct event_node *node = graph->nodes; node < graph->nodes + graph->node_count; node++) {
        if (tt_str_eq(node->id.name, name) && tt_str_eq_c(node->id.kind, kind)) {
            return node;
        }
    }
    if (graph->node_count == EVENT_NODES_MAX) {
        graph->is_truncated = true;
        return NULL;
    }
    struct event_node *node = &graph->nodes[graph->node_count++];
    *node = (struct event_node){
        .id = {tt_str_c(api_version), tt_str_c(kind), graph->in->ns, keep(graph, name)},
        .object = object};
    if (object == NULL && api_version[0] != '\0') {
        node->is_missing = reader->get(reader->ctx, &node->id, &node->object, NULL) == TT_OK &&
                           node->object == NULL;
    }
    return node;
}

static struct event_node *object_node(struct event_graph *graph, const char *kind,
                                      yyjson_val *object)
{
    return node_of(graph, EVENTS_V1, kind, tt_json_get_str(object, "metadata.name"), object);
}

static struct event_node *topic_node(struct event_graph *graph, struct tt_str name)
{
    return node_of(graph, EVENTS_V1, "Topic", name, NULL);
}

static void add_flow(struct event_graph *graph, struct event_flow flow)
{
    for (struct event_flow *old = graph->flows; old < graph->flows + graph->flow_count; old++) {
        if (old->from == flow.from && old->topic == flow.topic && tt_str_eq(old->type, flow.type) &&
            tt_str_eq(old->source, flow.source)) {
            return;
        }
    }
    if (flow.from == NULL || flow.topic == NULL || graph->flow_count == EVENT_FLOWS_MAX) {
        graph->is_truncated = true;
        return;
    }
    flow.type = keep(graph, flow.type);
    flow.source = keep(graph, flow.source);
    graph->flows[graph->flow_count++] = flow;
}

/* Keeps the members of a Subscription's pattern that can be decided without an event. */
static yyjson_mut_val *static_pattern(struct event_graph *graph, yyjson_val *spec)
{
    yyjson_val *pattern = tt_json_get(spec, "filter.pattern");
    bool is_eventbridge = tt_str_eq_c(tt_json_get_str(spec, "format"), "EventBridge");
    yyjson_val *type = yyjson_obj_get(pattern, is_eventbridge ? "detail-type" : "type");
    yyjson_val *source = yyjson_obj_get(pattern, "source");
    yyjson_mut_doc *doc = pattern != NULL ? tt_json_new(graph->in->arena) : NULL;
    return TT_JSON_BUILD(doc, "{type: {type: %?}, source: {source: %?}}", TT_IN(type),
                         TT_IN(source));
}

static struct event_node *target_node(struct event_graph *graph, yyjson_val *target)
{
    static const struct {
        const char *path, *api_version, *kind;
    } targets[] = {{"workflow.stateMachine", WORKFLOW_V1, "StateMachine"},
                   {"topic.name", EVENTS_V1, "Topic"},
                   {"service.name", "v1", "Service"},
                   {"function.name", WORKFLOW_V1, "Function"}};
    for (size_t i = 0; i < sizeof targets / sizeof targets[0]; i++) {
        struct tt_str name = tt_json_get_str(target, targets[i].path);
        if (name.len > 0) {
            return node_of(graph, targets[i].api_version, targets[i].kind, name, NULL);
        }
    }
    struct tt_str url = tt_json_get_str(target, "http.url"); /* its path may be a credential */
    return url.len > 0 ? node_of(graph, "", "URL", tt_egress_host(url), NULL) : NULL;
}

static void add_subscription(struct event_graph *graph, yyjson_val *object)
{
    yyjson_val *spec = yyjson_obj_get(object, "spec"), *one;
    struct event_node *node = object_node(graph, "Subscription", object);
    if (node == NULL) {
        return;
    }
    node->topic = topic_node(graph, tt_json_get_str(spec, "topic"));
    node->target = target_node(graph, yyjson_obj_get(spec, "target"));
    node->pattern = static_pattern(graph, spec);
    yyjson_arr_iter emits = yyjson_arr_iter_with(yyjson_obj_get(spec, "emits"));
    while ((one = yyjson_arr_iter_next(&emits)) != NULL) {
        add_flow(graph, (struct event_flow){node, topic_node(graph, tt_json_get_str(one, "topic")),
                                            .type = tt_json_get_str(one, "type")});
    }
}

static void add_source(struct event_graph *graph, yyjson_val *object)
{
    static const char *const changes[] = {"created", "updated", "deleted"};
    struct event_flow flow = {.from = object_node(graph, "ObjectSource", object),
                              .topic = topic_node(graph, tt_json_get_str(object, "spec.topic"))};
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        flow.type = tt_object_event_type(graph->in->arena, tt_json_get_str(object, "spec.kind"),
                                         changes[i]);
        add_flow(graph, flow);
    }
}

static void add_schedule(struct event_graph *graph, yyjson_val *object)
{
    yyjson_val *event = tt_json_get(object, "spec.target.topic");
    if (event != NULL) {
        add_flow(graph, (struct event_flow){object_node(graph, "WorkflowSchedule", object),
                                            topic_node(graph, tt_json_get_str(event, "name")),
                                            .type = tt_json_get_str(event, "type")});
    }
}

/* Returns a member of a PutEvents entry, or "" if it is computed. */
static struct tt_str literal(yyjson_val *entry, const char *name)
{
    struct tt_str text = tt_json_str_of(yyjson_obj_get(entry, name));
    return tt_str_starts(text, TT_STR("{%")) ? TT_STR("") : text;
}

static void add_task(struct event_graph *graph, struct tt_str machine, yyjson_val *state)
{
    yyjson_val *entries = tt_json_get(state, "Parameters.Entries"), *entry;
    yyjson_arr_iter each =
        yyjson_arr_iter_with(entries != NULL ? entries : tt_json_get(state, "Arguments.Entries"));
    while ((entry = yyjson_arr_iter_next(&each)) != NULL && !is_exhausted(graph)) {
        char name[TT_PUT_TOPIC_SIZE];
        struct tt_str topic = tt_put_entry_topic(entry, name);
        if (yyjson_is_obj(entry) && topic.len > 0 && !yyjson_obj_get(entry, "EventBusName.$")) {
            add_flow(graph, (struct event_flow){
                                node_of(graph, WORKFLOW_V1, "StateMachine", machine, NULL),
                                topic_node(graph, topic), .type = literal(entry, "DetailType"),
                                .source = literal(entry, "Source")});
        }
    }
}

struct scopes {
    yyjson_val *pending[SCOPES_MAX];
    size_t count;
};

static void push_scope(struct scopes *scopes, yyjson_val *scope)
{
    if (scope != NULL && scopes->count < SCOPES_MAX) {
        scopes->pending[scopes->count++] = scope;
    }
}

static int add_machine(void *ctx, yyjson_val *machine, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(32 << 10, SCRATCH_MAX);
    struct scopes scopes = {.count = 0};
    yyjson_doc *doc = NULL;
    (void)err;
    if (tt_json_read(scratch, tt_json_get_str(machine, "spec.definition"), &doc, NULL) == TT_OK) {
        push_scope(&scopes, yyjson_doc_get_root(doc));
    }
    while (scopes.count > 0) {
        yyjson_obj_iter states =
            yyjson_obj_iter_with(yyjson_obj_get(scopes.pending[--scopes.count], "States"));
        for (yyjson_val *key; (key = yyjson_obj_iter_next(&states)) != NULL;) {
            yyjson_val *state = yyjson_obj_iter_get_val(key), *branch;
            yyjson_arr_iter branches = yyjson_arr_iter_with(yyjson_obj_get(state, "Branches"));
            while ((branch = yyjson_arr_iter_next(&branches)) != NULL) {
                push_scope(&scopes, branch);
            }
            push_scope(&scopes, yyjson_obj_get(state, "ItemProcessor"));
            push_scope(&scopes, yyjson_obj_get(state, "Iterator"));
            if (tt_str_find_str(tt_json_get_str(state, "Resource"), TT_STR(":events:putEvents")) >=
                0) {
                add_task(ctx, tt_json_get_str(machine, "metadata.name"), state);
            }
        }
    }
    return TT_OK;
}

static bool is_forwarder(const struct event_node *node)
{
    return node->target != NULL && tt_str_eq_c(node->target->id.kind, "Topic");
}

/* Adds what `node` forwards of `flow`. Its pattern may narrow an unknown type. */
static void forward_flow(struct event_graph *graph, struct event_node *node, struct event_flow flow)
{
    yyjson_mut_val *types = flow.type.len == 0 ? tt_json_mut_get(node->pattern, "type.type") : NULL;
    yyjson_mut_arr_iter each = yyjson_mut_arr_iter_with(types);
    flow.from = node;
    flow.topic = node->target;
    for (yyjson_mut_val *type; (type = yyjson_mut_arr_iter_next(&each)) != NULL;) {
        flow.type = tt_json_mut_str_of(type);
        add_flow(graph, flow);
    }
    if (types == NULL) {
        add_flow(graph, flow);
    }
}

/* Adds what Subscriptions forward to other Topics, for the flows from `first` on. */
static void forward(struct event_graph *graph, size_t first)
{
    for (size_t i = first; i < graph->flow_count && !is_exhausted(graph); i++) {
        for (size_t n = 0; n < graph->node_count; n++) {
            struct event_node *node = &graph->nodes[n];
            if (is_forwarder(node) && !is_exhausted(graph) &&
                event_flow_reaches(&graph->flows[i], node)) {
                forward_flow(graph, node, graph->flows[i]);
            }
        }
    }
}

/* Lets a forwarding Subscription without a known producer forward whatever its pattern allows. */
static void assume_flows(struct event_graph *graph, struct event_node *node)
{
    for (size_t i = 0; i < graph->flow_count; i++) {
        if (graph->flows[i].from == node) {
            return;
        }
    }
    forward_flow(graph, node, (struct event_flow){.is_assumed = true});
}

static bool is_known(const struct event_graph *graph, const struct event_flow *flow)
{
    for (const struct event_flow *old = graph->flows; old < graph->flows + graph->flow_count;
         old++) {
        if (old->topic == flow->topic && tt_str_eq(old->type, flow->type) &&
            old->from->id.api_version.len > 0) {
            return true;
        }
    }
    return false;
}

/* Adds the publishers of those of a Topic's newest events that no known producer explains. */
static void sample(struct event_graph *graph, struct event_node *node, bool has_hops)
{
    const struct tt_event_inspection *in = graph->in;
    struct tt_topic topic;
    if (tt_topic_find(in->version, in->ns, node->id.name, &topic, NULL) != TT_OK ||
        in->authorize(in->ctx, &topic, NULL) != TT_OK) {
        return;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(32 << 10, SCRATCH_MAX);
    struct tt_stream_reader reader = {.version = in->version, .name = tt_str_c(topic.stream)};
    struct tt_stream_record record;
    uint64_t next = tt_stream_info(in->version, reader.name).next;
    reader.offset = next - tt_u64_min(next, SAMPLE_COUNT);
    for (size_t size = 0; size < SAMPLE_SIZE && tt_stream_next(&reader, &record);
         size += record.bytes.len) {
        yyjson_doc *doc = NULL;
        tt_arena_reset(scratch);
        if (tt_json_read(scratch, record.bytes, &doc, NULL) != TT_OK) {
            continue;
        }
        yyjson_val *event = yyjson_doc_get_root(doc);
        struct event_flow flow = {.topic = node, .type = tt_json_get_str(event, "type")};
        if ((yyjson_obj_get(event, TT_EVENT_HOPS) != NULL) == has_hops && !is_known(graph, &flow)) {
            flow.from =
                node_of(graph, "", "Publisher", tt_json_get_str(event, TT_EVENT_PUBLISHER), NULL);
            add_flow(graph, flow);
        }
    }
}

/* Samples original events before those with hops, which forwarding may explain. */
static void add_indirect_flows(struct event_graph *graph)
{
    forward(graph, 0);
    for (int has_hops = 0; has_hops <= 1; has_hops++) {
        size_t first = graph->flow_count;
        for (size_t i = 0; i < graph->node_count && !is_exhausted(graph); i++) {
            if (tt_str_eq_c(graph->nodes[i].id.kind, "Topic")) {
                sample(graph, &graph->nodes[i], has_hops);
            }
        }
        forward(graph, first);
    }
    size_t first = graph->flow_count;
    for (size_t i = 0; i < graph->node_count && !is_exhausted(graph); i++) {
        if (is_forwarder(&graph->nodes[i])) {
            assume_flows(graph, &graph->nodes[i]);
        }
    }
    forward(graph, first);
}

static void add_topic(struct event_graph *graph, yyjson_val *object)
{
    (void)object_node(graph, "Topic", object); /* a full graph is marked as truncated */
}

int tt_event_graph_write(const struct tt_event_inspection *in, struct tt_buf *out,
                         struct tt_err *err)
{
    static const struct {
        const char *plural;
        void (*add)(struct event_graph *graph, yyjson_val *object);
        bool is_required;
    } kinds[] = {{"topics", add_topic, true},
                 {"subscriptions", add_subscription, true},
                 {"objectsources", add_source, false},
                 {"workflowschedules", add_schedule, false}};
    const struct tt_view_list machines = {TT_STR(WORKFLOW_V1), TT_STR("statemachines"), in->ns,
                                          .mentions = TT_STR("putEvents")};
    struct event_graph *graph = tt_arena_alloc(in->arena, sizeof *graph);
    if (graph == NULL) {
        return TT_TOO_LARGE(err, "the graph");
    }
    memset(graph, 0, sizeof *graph);
    graph->in = in;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        yyjson_val *items = NULL, *object;
        int r =
            event_inspection_list(in, kinds[i].plural, &items, kinds[i].is_required ? err : NULL);
        if (r != TT_OK && kinds[i].is_required) {
            return r;
        }
        graph->is_truncated |= r != TT_OK;
        yyjson_arr_iter each = yyjson_arr_iter_with(items);
        while ((object = yyjson_arr_iter_next(&each)) != NULL && !is_exhausted(graph)) {
            kinds[i].add(graph, object);
        }
    }
    int r = in->reader->each(in->reader->ctx, &machines, add_machine, graph, NULL);
    graph->is_truncated |= r != TT_OK;
    add_indirect_flows(graph);
    event_graph_write(graph, out);
    return TT_OK;
}
