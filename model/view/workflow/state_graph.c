/* Finds states breadth-first. The node list is the queue. A state is indexed by name when it is
 * added, so a transition costs a binary search once its target is known. */
#include "model/view/workflow/state_graph.h"

enum {
    LABEL_SIZE_MAX = 120,
    NAME_SIZE_MAX =
        320, /* bytes; a valid name has at most 80 characters, and each edge repeats two */
    WORK_MAX = 20000000,
};

struct builder {
    struct state_graph *graph;
    struct tt_arena *arena;
    size_t transition_count;
};

/* Returns the position of `name` in graph->sorted, or the position at which to insert it. */
static size_t position_of(const struct state_graph *graph, struct tt_str name)
{
    size_t low = 0, high = graph->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (tt_str_cmp(graph->sorted[middle]->name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct state_node *state_graph_find(const struct state_graph *graph, struct tt_str name)
{
    size_t at = position_of(graph, name);
    return at < graph->count && tt_str_eq(graph->sorted[at]->name, name) ? graph->sorted[at] : NULL;
}

/* Returns the state `name` of the state machine that contains `sibling`, and adds it if it is new.
 * Returns NULL if that state machine has no such state. */
static struct state_node *add_state(struct state_graph *graph, const struct state_node *sibling,
                                    yyjson_val *name_value)
{
    struct tt_str name = tt_json_str_of(name_value);
    if (!yyjson_is_str(name_value)) {
        return NULL;
    }
    struct state_node *node = state_graph_find(graph, name);
    if (node != NULL) {
        return node->machine == sibling->machine ? node : NULL;
    }
    if (graph->count == STATE_GRAPH_STATES_MAX || graph->work > WORK_MAX ||
        name.len > NAME_SIZE_MAX) {
        graph->is_truncated = true;
        return NULL;
    }
    yyjson_val *states = yyjson_obj_get(sibling->machine, "States");
    yyjson_val *value = yyjson_obj_getn(states, name.ptr, name.len);
    graph->work += yyjson_obj_size(sibling->machine) + yyjson_obj_size(states);
    if (value == NULL) {
        return NULL;
    }
    size_t at = position_of(graph, name);
    memmove(&graph->sorted[at + 1], &graph->sorted[at],
            (graph->count - at) * sizeof(struct state_node *));
    node = graph->sorted[at] = &graph->nodes[graph->count++];
    *node = (struct state_node){.name = name,
                                .type = tt_json_get_str(value, "Type"),
                                .value = value,
                                .machine = sibling->machine,
                                .parent = sibling->parent,
                                .branch = sibling->branch};
    return node;
}

static void add_start(struct state_graph *graph, yyjson_val *machine, struct state_node *parent,
                      size_t branch)
{
    const struct state_node scope = {.machine = machine, .parent = parent, .branch = branch};
    struct state_node *node = add_state(graph, &scope, yyjson_obj_get(machine, "StartAt"));
    if (node != NULL) {
        node->is_start = true;
    }
}

static void add_transition(struct builder *b, struct state_node *node, yyjson_val *target,
                           struct state_transition transition)
{
    if (target == NULL) {
        return;
    }
    if (++b->transition_count > STATE_GRAPH_TRANSITIONS_MAX) {
        b->graph->is_truncated = true;
        return;
    }
    transition.to = add_state(b->graph, node, target);
    if (transition.to != NULL) {
        node->transitions[node->transition_count++] = transition;
    }
}

static void add_rules(struct builder *b, struct state_node *node, yyjson_val *rules,
                      const char *type)
{
    size_t i, count;
    yyjson_val *rule;
    yyjson_arr_foreach(rules, i, count, rule)
    {
        add_transition(b, node, yyjson_obj_get(rule, "Next"),
                       (struct state_transition){.type = type, .index = i, .rule = rule});
    }
}

/* Adds the states to which `node` leads. Returns false if the arena is full. */
static bool expand(struct builder *b, struct state_node *node)
{
    size_t i, count;
    yyjson_val *branch;
    yyjson_val *choices = yyjson_obj_get(node->value, "Choices");
    yyjson_val *catchers = yyjson_obj_get(node->value, "Catch");
    size_t count_max = yyjson_arr_size(choices) + yyjson_arr_size(catchers) + 2;
    node->transitions = tt_arena_alloc(b->arena, count_max * sizeof *node->transitions);
    if (node->transitions == NULL) {
        return false;
    }
    yyjson_arr_foreach(yyjson_obj_get(node->value, "Branches"), i, count, branch)
    {
        add_start(b->graph, branch, node, i);
    }
    add_start(b->graph, yyjson_obj_get(node->value, "ItemProcessor"), node, 0);
    add_start(b->graph, yyjson_obj_get(node->value, "Iterator"), node, 0);
    add_transition(b, node, yyjson_obj_get(node->value, "Next"),
                   (struct state_transition){.type = "next"});
    add_rules(b, node, choices, "choice");
    add_transition(b, node, yyjson_obj_get(node->value, "Default"),
                   (struct state_transition){.type = "default"});
    add_rules(b, node, catchers, "catch");
    return true;
}

/* Adds every state of the state machine that contains `sibling`. */
static void add_unreachable(struct state_graph *graph, const struct state_node *sibling)
{
    size_t i, count;
    yyjson_val *key, *value;
    yyjson_obj_foreach(yyjson_obj_get(sibling->machine, "States"), i, count, key, value)
    {
        (void)add_state(graph, sibling, key);
    }
}

int state_graph_build(struct tt_arena *arena, yyjson_val *definition, struct state_graph *ret,
                      struct tt_err *err)
{
    struct builder b = {.graph = ret, .arena = arena};
    *ret = (struct state_graph){
        .nodes = tt_arena_alloc(arena, STATE_GRAPH_STATES_MAX * sizeof *ret->nodes),
        .sorted = tt_arena_alloc(arena, STATE_GRAPH_STATES_MAX * sizeof(struct state_node *))};
    bool ok = ret->nodes != NULL && ret->sorted != NULL;
    size_t expanded = 0;
    if (ok) {
        add_start(ret, definition, NULL, 0);
    }
    for (size_t swept = 0; ok && swept <= ret->count; swept++) {
        while (ok && expanded < ret->count) {
            ok = expand(&b, &ret->nodes[expanded++]);
        }
        if (swept == 0) {
            add_unreachable(ret, &(struct state_node){.machine = definition});
        } else if (ret->nodes[swept - 1].parent != NULL && ret->nodes[swept - 1].is_start) {
            add_unreachable(ret, &ret->nodes[swept - 1]);
        }
    }
    while (ok && expanded < ret->count) {
        ok = expand(&b, &ret->nodes[expanded++]);
    }
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the definition is too large to draw");
}

/* ---- output ---- */

static const char *symbol_of(struct tt_str operator)
{
    static const char *const symbols[][2] = {
        {"GreaterThanEquals", "≥"}, {"LessThanEquals", "≤"}, {"GreaterThan", ">"},
        {"LessThan", "<"},          {"Equals", "="},         {"Matches", "matches"}};
    for (size_t i = 0; i < sizeof symbols / sizeof symbols[0]; i++) {
        if (tt_str_find_str(operator, tt_str_c(symbols[i][0])) >= 0) {
            return symbols[i][1];
        }
    }
    return tt_str_starts(operator, TT_STR("Is")) ? operator.ptr : NULL;
}

/* Describes a comparison, such as "total > 1000", or else the position of the rule. */
static void describe_choice(struct tt_buf *text, const struct state_transition *transition)
{
    size_t i, count;
    yyjson_val *key, *value;
    struct tt_str variable = tt_json_get_str(transition->rule, "Variable");
    yyjson_obj_foreach(transition->rule, i, count, key, value)
    {
        const char *symbol = symbol_of(tt_json_str_of(key));
        if (symbol != NULL && variable.len > 0) {
            tt_buf_str(text, tt_str_skip(variable, tt_str_starts(variable, TT_STR("$.")) ? 2 : 0));
            tt_buf_printf(text, " %s ", symbol);
            tt_json_write(text, value);
            return;
        }
    }
    tt_buf_printf(text, "rule %zu", transition->index + 1);
}

static void write_label(struct tt_json_writer *w, const struct state_transition *transition)
{
    TT_AUTO_BUF struct tt_buf text;
    size_t i, count;
    yyjson_val *error;
    tt_buf_init(&text, 4096);
    if (strcmp(transition->type, "choice") == 0) {
        describe_choice(&text, transition);
    } else if (strcmp(transition->type, "default") == 0) {
        tt_buf_c(&text, "default");
    }
    yyjson_arr_foreach(yyjson_obj_get(transition->rule, "ErrorEquals"), i, count, error)
    {
        tt_buf_printf(&text, "%s%.*s", i > 0 ? ", " : "", TT_STR_ARG(tt_json_str_of(error)));
    }
    if (text.len > 0) {
        tt_json_str(w, "label", tt_utf8_head(tt_buf_view(&text), LABEL_SIZE_MAX));
    }
}

void state_status_write(struct tt_json_writer *w, enum state_status status)
{
    static const char *const names[][2] = {[STATE_NOT_ENTERED] = {"NotEntered", "waiting"},
                                           [STATE_SUCCEEDED] = {"Succeeded", "ready"},
                                           [STATE_ABORTED] = {"Aborted", "warning"},
                                           [STATE_CAUGHT] = {"Caught", "warning"},
                                           [STATE_WAITING] = {"Waiting", "waiting"},
                                           [STATE_RUNNING] = {"Running", "progressing"},
                                           [STATE_FAILED] = {"Failed", "failed"}};
    tt_json_c(w, "status", names[status][0]);
    tt_json_c(w, "state", names[status][1]);
}

static void write_node(struct tt_json_writer *w, const struct state_node *node)
{
    struct tt_str resource = tt_json_get_str(node->value, "Resource");
    tt_json_object(w, NULL);
    tt_json_str(w, "name", node->name);
    tt_json_str(w, "type", node->type);
    if (resource.len > 0) {
        tt_json_str(w, "resource", resource);
    }
    if (node->parent != NULL) {
        tt_json_str(w, "parent", node->parent->name);
        tt_json_u64(w, "branch", node->branch);
    }
    tt_json_bool(w, "start", node->is_start);
    tt_json_bool(w, "end", yyjson_is_true(yyjson_obj_get(node->value, "End")));
    state_status_write(w, node->status);
    tt_json_u64(w, "runs", node->run_count);
    tt_json_u64(w, "failures", node->failure_count);
    tt_json_object_end(w);
}

void state_graph_write(struct tt_json_writer *w, const struct state_graph *graph)
{
    tt_json_array(w, "nodes");
    for (size_t i = 0; i < graph->count; i++) {
        write_node(w, &graph->nodes[i]);
    }
    tt_json_array_end(w);
    tt_json_array(w, "edges");
    for (size_t i = 0; i < graph->count; i++) {
        for (size_t n = 0; n < graph->nodes[i].transition_count; n++) {
            const struct state_transition *transition = &graph->nodes[i].transitions[n];
            tt_json_object(w, NULL);
            tt_json_str(w, "from", graph->nodes[i].name);
            tt_json_str(w, "to", transition->to->name);
            tt_json_c(w, "type", transition->type);
            tt_json_u64(w, "index", transition->index);
            write_label(w, transition);
            tt_json_bool(w, "taken", transition->is_taken);
            tt_json_object_end(w);
        }
    }
    tt_json_array_end(w);
    tt_json_bool(w, "graphTruncated", graph->is_truncated);
}
