/* tuttictl workflow graph: shows the states of a definition, their transitions, and the progress of
 * an execution.
 *
 * States are listed breadth-first from StartAt. The states inside a Parallel or Map state follow
 * it, as if it had a transition to their first state. */
#include "base/file.h"
#include "base/json.h"
#include "ctl/common/graph.h"
#include "ctl/workflow/workflow.h"
#include "lib/asl/asl.h"
#include "lib/json/json.h"

enum { STATES_MAX = 2000, ARENA_SIZE_MAX = 256 << 20, TEXT_SIZE_MAX = 16 << 20 };

struct state {
    struct tt_str name;   /* unique in the whole definition */
    yyjson_val *value;    /* the state's definition */
    yyjson_val *machine;  /* the enclosing {"StartAt", "States"} object */
    struct tt_str parent; /* enclosing state, for a nested StartAt; else "" */
    const char *mark;     /* "done", "running", "failed"; "": not entered */
};
struct flow {
    struct state states[STATES_MAX]; /* in discovery order */
    size_t count;
    bool has_ended; /* the execution has ended */
};

/* ---- finding states ---- */

static bool is_next(yyjson_val *value, const char *member, struct tt_str name)
{
    return tt_str_eq(tt_json_str_of(yyjson_obj_get(value, member)), name);
}

static bool has_transition(yyjson_val *state, struct tt_str name)
{
    static const char *const lists[] = {"Choices", "Catch"};
    size_t i, count;
    yyjson_val *item;
    bool found = is_next(state, "Next", name) || is_next(state, "Default", name);
    for (size_t l = 0; l < 2; l++) {
        yyjson_arr_foreach(yyjson_obj_get(state, lists[l]), i, count, item)
        {
            found = found || is_next(item, "Next", name);
        }
    }
    return found;
}

static struct state *find(struct flow *flow, struct tt_str name)
{
    for (size_t i = 0; i < flow->count; i++) {
        if (tt_str_eq(flow->states[i].name, name)) {
            return &flow->states[i];
        }
    }
    return NULL;
}

static void add(struct flow *flow, yyjson_val *machine, struct tt_str name, struct tt_str parent)
{
    yyjson_val *states = yyjson_obj_get(machine, "States");
    if (flow->count < STATES_MAX && find(flow, name) == NULL) {
        flow->states[flow->count++] =
            (struct state){.name = name,
                           .value = yyjson_obj_getn(states, name.ptr, name.len),
                           .machine = machine,
                           .parent = parent,
                           .mark = ""};
    }
}

static void add_first(struct flow *flow, yyjson_val *machine, struct tt_str parent)
{
    if (machine != NULL) {
        add(flow, machine, tt_json_get_str(machine, "StartAt"), parent);
    }
}

/* Finds all reachable states. The list serves as the queue and grows during the loop. */
static void find_all(struct flow *flow, yyjson_val *definition)
{
    add_first(flow, definition, TT_STR(""));
    for (size_t at = 0; at < flow->count; at++) {
        const struct state state = flow->states[at];
        size_t i, count;
        yyjson_val *key, *value;
        yyjson_arr_foreach(yyjson_obj_get(state.value, "Branches"), i, count, value)
        {
            add_first(flow, value, state.name);
        }
        add_first(flow, yyjson_obj_get(state.value, "ItemProcessor"), state.name);
        add_first(flow, yyjson_obj_get(state.value, "Iterator"), state.name);
        yyjson_obj_foreach(yyjson_obj_get(state.machine, "States"), i, count, key, value)
        {
            if (has_transition(state.value, tt_json_str_of(key))) {
                add(flow, state.machine, tt_json_str_of(key), TT_STR(""));
            }
        }
    }
}

/* ---- execution progress ---- */

static void mark_states(void *ctx, yyjson_val *events)
{
    struct flow *flow = ctx;
    size_t i, count;
    yyjson_val *event;
    yyjson_arr_foreach(events, i, count, event)
    {
        struct tt_str type = tt_json_get_str(event, "type");
        struct state *state = find(flow, tt_json_get_str(event, "details.name"));
        if (state != NULL && tt_str_ends(type, TT_STR("StateEntered"))) {
            state->mark = flow->has_ended ? "failed" : "running";
        } else if (state != NULL && tt_str_ends(type, TT_STR("StateExited"))) {
            state->mark = "done";
        }
    }
}

/* ---- output ---- */

static void write_needs(struct tt_json_writer *w, const struct flow *flow,
                        const struct state *state)
{
    tt_json_array(w, "needs");
    if (state->parent.len > 0) {
        tt_json_str(w, NULL, state->parent);
    }
    for (size_t i = 0; i < flow->count; i++) {
        const struct state *before = &flow->states[i];
        if (before->machine == state->machine && has_transition(before->value, state->name)) {
            tt_json_str(w, NULL, before->name);
        }
    }
    tt_json_array_end(w);
}

static int print(const struct flow *flow, bool has_marks, const char *format, struct tt_err *err)
{
    const struct ctl_graph_headers headers = {"STATE", "TYPE", "PREVIOUS",
                                              has_marks ? "STATUS" : NULL};
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_array(&w, NULL);
    for (size_t i = 0; i < flow->count; i++) {
        const struct state *state = &flow->states[i];
        tt_json_object(&w, NULL);
        tt_json_str(&w, "resource", state->name);
        tt_json_str(&w, "kind", tt_json_get_str(state->value, "Type"));
        tt_json_str(&w, "name", tt_json_get_str(state->value, "Resource"));
        tt_json_c(&w, "mark", state->mark);
        write_needs(&w, flow, state);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    int r = tt_json_read(arena, tt_buf_view(&text), &doc, err);
    return r == TT_OK ? ctl_graph_print(yyjson_doc_get_root(doc), &headers, format, err) : r;
}

/* ---- the command ---- */

struct drawing {
    struct ctl_call call;   /* owns its session; unused with a file */
    struct tt_arena *arena; /* owned; holds the definition */
    const char *file;       /* NULL: read from the cluster */
    const char *execution;  /* may be NULL */
    const char *format;     /* -o */
};

/* Validates and parses a definition; an invalid one is an error. A stored definition was already
 * accepted by the cluster. */
static int read_definition(struct drawing *drawing, struct tt_str text, yyjson_val **ret,
                           struct tt_err *err)
{
    struct tt_asl_diagnostics diagnostics = {.arena = drawing->arena};
    TT_AUTO(tt_asl_machine) machine = NULL;
    yyjson_doc *doc = NULL;
    int r = drawing->file != NULL ? tt_asl_machine_new(text, &diagnostics, &machine, err)
                                  : tt_asl_machine_load(text, &diagnostics, &machine, err);
    r = r == TT_OK ? tt_json_read(drawing->arena, text, &doc, err) : r;
    *ret = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

static int get(struct drawing *drawing, const char *plural, const char *subresource,
               struct ctl_response *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    ctl_call_object_path(&drawing->call, plural, &path);
    tt_buf_c(&path, subresource);
    return ctl_get(drawing->call.session, tt_buf_view(&path), ret, err);
}

static int draw(struct drawing *drawing, struct tt_str definition, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response execution = {.status = 0};
    yyjson_val *root = NULL;
    struct flow *flow = TT_NEW(struct flow);
    int r = read_definition(drawing, definition, &root, err);
    if (r == TT_OK) {
        find_all(flow, root);
    }
    if (r == TT_OK && drawing->execution != NULL) {
        r = get(drawing, "executions", "", &execution, err);
        yyjson_val *object = yyjson_doc_get_root(execution.doc);
        flow->has_ended = tt_json_get_str(object, "status.completionTime").len > 0;
        r = r == TT_OK ? ctl_call_history(&drawing->call, 1, mark_states, flow, err) : r;
    }
    r = r == TT_OK ? print(flow, drawing->execution != NULL, drawing->format, err) : r;
    tt_free(flow);
    return r;
}

static int draw_file(struct drawing *drawing, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    int r = tt_file_read(drawing->file, TT_ASL_DEFINITION_SIZE_MAX, &text, err);
    return r == TT_OK ? draw(drawing, tt_buf_view(&text), err) : r;
}

/* Draws a stored state machine, or the definition that an execution started with. */
static int draw_stored(struct drawing *drawing, const struct ctl_args *args, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    bool is_execution = drawing->execution != NULL;
    const char *plural = is_execution ? "executions" : "statemachines";
    drawing->call.name = is_execution ? drawing->execution : args->words[0];
    int r = ctl_session_open(&args->common, &drawing->call.session, err);
    if (r == TT_OK) {
        r = ctl_call_resolve(&drawing->call, plural, err);
    }
    if (r == TT_OK) {
        r = get(drawing, plural, is_execution ? "/machine" : "", &response, err);
    }
    return r == TT_OK
               ? draw(drawing,
                      tt_json_get_str(yyjson_doc_get_root(response.doc), "spec.definition"), err)
               : r;
}

static int run_graph(const struct ctl_args *args, struct tt_err *err)
{
    struct drawing *drawing = args->state;
    if (args->word_count + (drawing->file != NULL) + (drawing->execution != NULL) != 1) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "must specify exactly one of STATE-MACHINE, -e EXECUTION and -f FILE");
    }
    drawing->arena = tt_arena_new(64 << 10, ARENA_SIZE_MAX);
    int r = drawing->file != NULL ? draw_file(drawing, err) : draw_stored(drawing, args, err);
    ctl_session_free(drawing->call.session);
    tt_arena_free(drawing->arena);
    return r;
}

static const struct ctl_option graph_options[] = {
    CTL_OPTION(struct drawing, file, "filename", 'f', "FILE", "Read the definition from a file"),
    CTL_OPTION(struct drawing, execution, "execution", 'e', "NAME",
               "Show the state machine and the progress of this execution"),
    CTL_OPTION(struct drawing, format, "output", 'o', "FORMAT",
               "Output format: text, dot or svg (default: text)"),
    {.name = NULL},
};

const struct ctl_command ctl_flow_commands[] = {
    {
        .name = "workflow graph",
        .usage = "STATE-MACHINE | -e EXECUTION | -f FILE [-o FORMAT]",
        .summary = "Show the state graph of a state machine or an execution.",
        .help = "Prints a table, Graphviz source (-o dot) or an image (-o svg).\n\n"
                "Examples:\n"
                "  tuttictl workflow graph order\n"
                "  tuttictl workflow graph -e order-x7k2p -o svg > order.svg",
        .options = graph_options,
        .state = CTL_STATE(struct drawing, .format = "text"),
        .args_max = 1,
        .has_connection_options = true,
        .run = run_graph,
    },
    {.name = NULL},
};
