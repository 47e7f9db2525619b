/* Parses a definition and validates every state machine in it: its fields, its states, that each
 * state is reachable, and that a terminal state exists. */
#include "lib/asl/check.h"

#include <stdlib.h>

enum { MACHINE_SIZE_MAX = 64 << 20, CHECK_SIZE_MAX = 256 << 20 };

/* ---- states by name ---- */

static int cmp_names(const void *a, const void *b)
{
    yyjson_mut_val *const *x = a, *const *y = b;
    return tt_str_cmp(tt_json_mut_str_of(*x), tt_json_mut_str_of(*y));
}

yyjson_mut_val **asl_states_find(const struct asl_states *states, struct tt_str name)
{
    size_t low = 0, high = states->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        int order = tt_str_cmp(tt_json_mut_str_of(states->names[middle]), name);
        if (order == 0) {
            return &states->names[middle];
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return NULL;
}

/* Indexes the states of `object` in the check's arena. Returns NULL if the arena is exhausted. */
static const struct asl_states *collect_states(struct asl_check *c, yyjson_mut_val *object)
{
    size_t i, count;
    yyjson_mut_val *key, *state;
    size_t size = yyjson_mut_obj_size(object);
    struct asl_states *states = tt_arena_alloc(c->arena, sizeof *states);
    yyjson_mut_val **names = tt_arena_alloc(c->arena, (size + 1) * sizeof(yyjson_mut_val *));
    if (states == NULL || names == NULL) {
        return NULL;
    }
    yyjson_mut_obj_foreach(object, i, count, key, state)
    {
        names[i] = key;
    }
    qsort(names, size, sizeof(yyjson_mut_val *), cmp_names);
    *states = (struct asl_states){.outer = c->states, .names = names, .count = size};
    return states;
}

/* ---- reachability ---- */

struct traversal {
    const struct asl_states *states; /* borrowed */
    bool *is_reached;                /* parallel to states->names */
    size_t *todo;                    /* reached states that have not been expanded */
    size_t todo_count;
};

static void reach(struct traversal *traversal, yyjson_mut_val *name)
{
    yyjson_mut_val **found = asl_states_find(traversal->states, tt_json_mut_str_of(name));
    size_t index = found != NULL ? (size_t)(found - traversal->states->names) : 0;
    if (found != NULL && !traversal->is_reached[index]) {
        traversal->is_reached[index] = true;
        traversal->todo[traversal->todo_count++] = index;
    }
}

static void reach_all(struct traversal *traversal, yyjson_mut_val *list)
{
    size_t i, count;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(list, i, count, item)
    {
        reach(traversal, tt_json_member(item, TT_STR("Next")));
    }
}

/* Reports every state that is unreachable from `start_at`. `object` is the States object at
 * `loc`. */
static void check_reachable(struct asl_check *c, const struct asl_location *loc,
                            yyjson_mut_val *object, yyjson_mut_val *start_at)
{
    size_t i, count;
    yyjson_mut_val *key, *one;
    const struct asl_states *states = c->states;
    struct traversal traversal = {
        .states = states,
        .is_reached = tt_arena_alloc(c->arena, states->count + 1),
        .todo = tt_arena_alloc(c->arena, (states->count + 1) * sizeof(size_t)),
    };
    if (traversal.is_reached == NULL || traversal.todo == NULL) {
        asl_report(c, loc, "validating the definition exceeds the memory limit");
        return;
    }
    memset(traversal.is_reached, 0, states->count + 1);
    reach(&traversal, start_at);
    while (traversal.todo_count > 0) {
        yyjson_mut_val *state = states->names[traversal.todo[--traversal.todo_count]]->next;
        reach(&traversal, tt_json_member(state, TT_STR("Next")));
        reach(&traversal, tt_json_member(state, TT_STR("Default")));
        reach_all(&traversal, tt_json_member(state, TT_STR("Choices")));
        reach_all(&traversal, tt_json_member(state, TT_STR("Catch")));
    }
    yyjson_mut_obj_foreach(object, i, count, key, one)
    {
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        yyjson_mut_val **found = asl_states_find(states, here.name);
        if (found != NULL && !traversal.is_reached[found - states->names]) {
            asl_report(c, &here, "state is not reachable from StartAt");
        }
    }
}

static bool is_terminal(yyjson_mut_val *state)
{
    struct tt_str type = tt_json_mut_get_str(state, "Type");
    yyjson_mut_val *end = tt_json_member(state, TT_STR("End"));
    bool is_known = tt_str_eq_c(type, "Succeed") || tt_str_eq_c(type, "Fail");
    /* A missing Type or a non-boolean End is reported elsewhere, so treat it as terminal. */
    return is_known || type.ptr == NULL || (end != NULL && !yyjson_mut_is_false(end));
}

/* ---- state machines ---- */

static void check_states(struct asl_check *c, const struct asl_location *loc,
                         yyjson_mut_val *object)
{
    size_t i, count;
    yyjson_mut_val *key, *state;
    bool has_end = false;
    yyjson_mut_obj_foreach(object, i, count, key, state)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        struct asl_location here = {.parent = loc, .name = name};
        /* Nothing more can be reported, and each state searches the members of the definition,
         * of which any number may be unknown. */
        if (c->diagnostics->dropped > 0) {
            return;
        }
        if (name.len == 0 || tt_utf8_count(name) > 80) {
            asl_report(c, &here, "state name must have 1 to 80 characters");
        }
        for (const struct asl_states *outer = c->states->outer; outer != NULL;
             outer = outer->outer) {
            if (asl_states_find(outer, name) != NULL) {
                asl_report(c, &here, "an enclosing state machine has a state with the same name");
            }
        }
        has_end = has_end || is_terminal(state);
        asl_check_state(c, &here, state);
    }
    if (!has_end) {
        asl_report(c, loc,
                   "no terminal state: a state needs \"End\": true, or the type Succeed or Fail");
    }
}

static void check_config(struct asl_check *c, const struct asl_location *loc,
                         yyjson_mut_val *config)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    if (!yyjson_mut_is_obj(config)) {
        asl_report(c, loc, "must be an object with Mode \"INLINE\" or \"DISTRIBUTED\"");
    }
    yyjson_mut_obj_foreach(config, i, count, key, val)
    {
        struct tt_str text = tt_json_mut_str_of(val);
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        if (tt_str_eq_c(here.name, "Mode")) {
            if (!tt_str_eq_c(text, "INLINE") && !tt_str_eq_c(text, "DISTRIBUTED")) {
                asl_report_strict(c, &here, "must be \"INLINE\" or \"DISTRIBUTED\"");
            }
        } else if (!tt_str_eq_c(here.name, "ExecutionType")) {
            asl_report_strict(c, &here, "only Mode and ExecutionType are allowed");
        } else if (!tt_str_eq_c(text, "STANDARD") && !tt_str_eq_c(text, "EXPRESS")) {
            asl_report_strict(c, &here, "must be \"STANDARD\" or \"EXPRESS\"");
        }
    }
}

static void check_field(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val,
                        bool is_processor)
{
    struct tt_str name = loc->name;
    bool is_root = loc->parent == NULL;
    if (tt_str_eq_c(name, "Comment")) {
        if (!yyjson_mut_is_str(val)) {
            asl_report(c, loc, "must be a string");
        }
    } else if (is_root && tt_str_eq_c(name, "Version")) {
        if (!tt_str_eq_c(tt_json_mut_str_of(val), "1.0")) {
            asl_report_strict(c, loc, "must be \"1.0\"");
        }
    } else if (tt_str_eq_c(name, "QueryLanguage")) {
        asl_check_language(c, loc, val);
        if (!is_root && asl_uses_jsonata(c->root, NULL) != yyjson_mut_equals_str(val, "JSONata")) {
            asl_report(c, loc, "set QueryLanguage on each state or on the whole state machine");
        }
    } else if (is_root && tt_str_eq_c(name, "TimeoutSeconds")) {
        (void)asl_check_integer(c, loc, val, 1, 99999999);
    } else if (is_processor && tt_str_eq_c(name, "ProcessorConfig")) {
        check_config(c, loc, val);
    } else if (!tt_str_eq_c(name, "StartAt") && !tt_str_eq_c(name, "States")) {
        /* checked by the caller */
        asl_report(c, loc, "unknown field in a state machine");
    }
}

void asl_check_machine(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *machine,
                       bool is_processor)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    yyjson_mut_val *start_at = tt_json_member(machine, TT_STR("StartAt"));
    yyjson_mut_val *object = tt_json_member(machine, TT_STR("States"));
    const struct asl_states *outer = c->states;
    if (!yyjson_mut_is_obj(machine)) {
        asl_report(c, loc, "must be an object with StartAt and States");
        return;
    }
    yyjson_mut_obj_foreach(machine, i, count, key, val)
    {
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        check_field(c, &here, val, is_processor);
    }
    if (start_at == NULL || object == NULL) {
        asl_report(c, loc,
                   start_at != NULL ? "the field States is missing"
                   : object != NULL ? "the field StartAt is missing"
                                    : "the fields StartAt and States are missing");
    }
    if (object == NULL) {
        return;
    }
    struct asl_location here = {.parent = loc, .name = TT_STR("States")};
    const struct asl_states *states = yyjson_mut_is_obj(object) ? collect_states(c, object) : NULL;
    if (states == NULL || states->count == 0) {
        asl_report(c, &here, "must be an object with at least one state");
        return;
    }
    c->states = states;
    struct asl_location start = {.parent = loc, .name = TT_STR("StartAt")};
    bool has_start = start_at != NULL && asl_check_target(c, &start, start_at);
    check_states(c, &here, object);
    if (has_start) {
        check_reachable(c, &here, object, start_at);
    }
    c->states = outer;
}

/* ---- definitions ---- */

static int check_all(struct tt_asl_machine *machine, struct tt_str text, bool is_stored,
                     struct tt_asl_diagnostics *diagnostics, struct tt_err *err)
{
    struct tt_arena *arena = tt_arena_new(64 << 10, CHECK_SIZE_MAX);
    struct asl_check c = {
        .arena = arena, .text = text, .diagnostics = diagnostics, .is_stored = is_stored};
    yyjson_mut_doc *doc = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = text.len <= TT_ASL_DEFINITION_SIZE_MAX
                ? tt_json_parse(machine->arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &doc, &cause)
                : TT_FAIL(&cause, TT_ETOOLARGE, "the definition exceeds %d bytes",
                          (int)TT_ASL_DEFINITION_SIZE_MAX);
    if (r != TT_OK && !asl_report_duplicates(&c)) {
        asl_report(&c, NULL, "%s", tt_err_cause(&cause));
        if (diagnostics->items != NULL) {
            diagnostics->items[0].line = asl_syntax_error_line(text);
        }
    } else if (r == TT_OK) {
        machine->root = c.root = yyjson_mut_doc_get_root(doc);
        asl_check_machine(&c, NULL, machine->root, false);
        machine->has_jsonata = c.has_jsonata;
        machine->uses_context |= c.uses_context;
    }
    tt_arena_free(arena);
    if (diagnostics->count + diagnostics->dropped == 0) {
        return TT_OK;
    }
    const struct tt_asl_diagnostic *first = diagnostics->items;
    return first != NULL ? TT_FAIL(err, TT_EINVALID, "line %zu, %.*s: %.*s", first->line,
                                   TT_STR_ARG(first->path), TT_STR_ARG(first->message))
                         : TT_FAIL(err, TT_EINVALID, "the definition is not valid");
}

static int read_machine(struct tt_str definition, bool is_stored,
                        struct tt_asl_diagnostics *diagnostics, struct tt_asl_machine **ret,
                        struct tt_err *err)
{
    TT_AUTO(tt_asl_machine) machine = TT_NEW(struct tt_asl_machine);
    machine->arena = tt_arena_new(16 << 10, MACHINE_SIZE_MAX);
    machine->uses_context = tt_str_find_str(definition, TT_STR("$$")) >= 0 ||
                            tt_str_find_str(definition, TT_STR("\\u0024")) >= 0;
    int r = check_all(machine, definition, is_stored, diagnostics, err);
    if (r == TT_OK) {
        *ret = TT_TAKE(machine);
    }
    return r;
}

int tt_asl_machine_new(struct tt_str definition, struct tt_asl_diagnostics *diagnostics,
                       struct tt_asl_machine **ret, struct tt_err *err)
{
    return read_machine(definition, false, diagnostics, ret, err);
}

int tt_asl_machine_load(struct tt_str definition, struct tt_asl_diagnostics *diagnostics,
                        struct tt_asl_machine **ret, struct tt_err *err)
{
    return read_machine(definition, true, diagnostics, ret, err);
}

void tt_asl_machine_free(struct tt_asl_machine *machine)
{
    if (machine != NULL) {
        tt_arena_free(machine->arena);
        tt_free(machine);
    }
}
