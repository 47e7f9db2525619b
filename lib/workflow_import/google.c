/* Converts a workflow of Google Cloud Workflows (cloud.google.com/workflows/docs/reference/syntax).
 * A subworkflow is inlined at each call, with a prefix for its variables. */
#include "lib/workflow_import/builder.h"

enum { CALL_DEPTH_MAX = 8, SELECTORS_SIZE_MAX = 256 };

static const char ERROR_CODE[] =
    "function($e, $code){$code != $e.Error ? {'tags': ['HttpError'], 'code': $number($code), "
    "'message': 'HTTP server responded with error code ' & $code, 'body': $e.Cause} : "
    "{'tags': [$lookup({'States.Timeout': 'TimeoutError', 'States.Http.Socket': "
    "'ConnectionError'}, "
    "$e.Error) ?? $e.Error], 'message': $e.Cause}}"
    "($states.errorOutput, $substringAfter($states.errorOutput.Error, 'States.Http.StatusCode.'))";

/* A workflow or a call of a subworkflow. */
struct routine {
    const struct routine *caller; /* NULL: main */
    yyjson_mut_val *definition;
    const char *result; /* the caller's variable; NULL: none */
    struct import_exit *returns;
    unsigned depth;
};

struct target {
    struct tt_str name;
    yyjson_mut_val *label;
    struct import_exit *jumps;
};

/* A list of steps, and what its steps can jump to. */
struct block {
    struct import_builder *b;
    const struct block *outer; /* NULL: jumps cannot leave this block */
    struct routine *routine;   /* NULL: inside a Parallel or Map state */
    const struct routine *caller;
    struct import_loop *loop; /* NULL: none */
    struct target *targets;
    size_t count;
};

static void convert_body(const struct block *k, const char *name, yyjson_mut_val *body);

/* Returns the value of an object's only member, and stores its name. Returns NULL otherwise. */
static yyjson_mut_val *only_member(yyjson_mut_val *object, yyjson_mut_val **ret_key)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(object);
    *ret_key = yyjson_mut_obj_size(object) == 1 ? yyjson_mut_obj_iter_next(&members) : NULL;
    return yyjson_mut_obj_iter_get_val(*ret_key);
}

static const char *variable_of(struct import_builder *b, yyjson_mut_val *name)
{
    return name != NULL ? import_variable(b, "", tt_json_mut_str_of(name)) : NULL;
}

static void convert_steps(const struct block *outer, yyjson_mut_val *steps)
{
    size_t i, count;
    yyjson_mut_val *step, *key;
    struct import_builder *b = outer->b;
    struct block k = *outer;
    k.outer = outer;
    k.count = yyjson_mut_arr_size(steps);
    k.targets = tt_arena_alloc(b->arena, (k.count + 1) * sizeof *k.targets);
    b->is_full |= k.targets == NULL;
    if (k.targets == NULL || b->is_full) {
        return;
    }
    if (k.count == 0) {
        import_placeholder(b, "steps", import_reject(b, steps, "expected a list of steps"));
    }
    yyjson_mut_arr_foreach(steps, i, count, step)
    {
        (void)only_member(step, &key);
        k.targets[i] = (struct target){.name = tt_json_mut_str_of(key)};
    }
    yyjson_mut_arr_foreach(steps, i, count, step)
    {
        yyjson_mut_val *body = only_member(step, &key);
        k.targets[i].label = import_label(b);
        if (yyjson_mut_is_obj(body)) {
            convert_body(&k, import_text(b, key), body);
        } else {
            import_placeholder(b, "step", import_reject(b, step, "expected a named step"));
        }
    }
    for (i = 0; i < k.count; i++) {
        import_jump(b, &k.targets[i].jumps, k.targets[i].label);
    }
}

/* ---- transitions ---- */

static void convert_return(const struct block *k, const char *name, yyjson_mut_val *at,
                           yyjson_mut_val *value)
{
    struct import_builder *b = k->b;
    value = value != NULL ? import_template(b, value) : yyjson_mut_null(b->doc);
    if (k->routine == NULL) {
        import_placeholder(b, name,
                           import_reject(b, at, "a parallel step cannot end the workflow"));
    } else if (k->routine->caller == NULL) {
        import_put(b, import_state(b, name, "Succeed"), "Output", value);
    } else {
        yyjson_mut_val *state = import_state(b, name, "Pass");
        if (k->routine->result != NULL) {
            import_assign(b, state, k->routine->result, value);
        }
        import_move(&k->routine->returns, &b->open);
    }
}

static void convert_next(const struct block *k, const char *name, yyjson_mut_val *next)
{
    struct import_builder *b = k->b;
    struct tt_str target = tt_json_mut_str_of(next);
    if (tt_str_eq_c(target, "end")) {
        convert_return(k, name, next, NULL);
        return;
    }
    if (k->loop != NULL && (tt_str_eq_c(target, "break") || tt_str_eq_c(target, "continue"))) {
        import_move(target.ptr[0] == 'b' ? &k->loop->done : &k->loop->next, &b->open);
        return;
    }
    for (; k != NULL; k = k->outer) {
        for (size_t i = 0; i < k->count; i++) {
            if (tt_str_eq(k->targets[i].name, target)) {
                import_move(&k->targets[i].jumps, &b->open);
                return;
            }
        }
    }
    import_placeholder(b, name,
                       import_reject(b, next, "there is no step \"%s\"", import_text(b, next)));
}

static void convert_switch(const struct block *k, const char *name, yyjson_mut_val *body)
{
    size_t i, count;
    yyjson_mut_val *branch;
    struct import_builder *b = k->b;
    struct import_exit *ends = NULL;
    if (yyjson_mut_arr_size(import_get(body, "switch")) == 0) {
        import_placeholder(b, name, import_reject(b, body, "expected a list of conditions"));
        return;
    }
    yyjson_mut_val *state = import_state(b, name, "Choice");
    yyjson_mut_arr_foreach(import_get(body, "switch"), i, count, branch)
    {
        yyjson_mut_val *rule = import_append(b, state, "Choices");
        import_put(
            b, rule, "Condition",
            import_expression(b, "%s", import_code_of(b, import_get(branch, "condition")).text));
        import_open(b, rule, "Next");
        convert_body(k, name, branch);
        import_move(&ends, &b->open);
    }
    b->open = ends;
    import_open(b, state, "Default");
}

/* ---- assignments ---- */

/* Returns `container` with `value` at the selectors `path`, such as ".a[0]". */
static const char *replace_at(struct import_builder *b, yyjson_mut_val *at,
                              struct import_code container, struct tt_str path, const char *value)
{
    size_t size = 1;
    if (path.len == 0 || b->is_full) {
        return value;
    }
    for (int depth = path.ptr[0] == '['; size < path.len; size++) {
        if (depth == 0 && (path.ptr[size] == '.' || path.ptr[size] == '[')) {
            break;
        }
        depth += (path.ptr[size] == '[') - (path.ptr[size] == ']');
    }
    struct import_code key = path.ptr[0] == '.'
                                 ? import_quote(b, tt_str(path.ptr + 1, size - 1))
                                 : import_parse(b, at, tt_str(path.ptr + 1, size - 1 - (size > 1)));
    value = replace_at(b, at, import_select(b, container, key), tt_str_skip(path, size), value);
    return key.type == 's'
               ? import_printf(b, "$merge([%s, {%s: %s}])", container.text, key.text, value)
               : import_printf(b,
                               "function($c, $k, $v){$type($k) = 'string' ? $merge([$c, {$k: $v}]) "
                               ": $map($c, function($x, $i){$i = $k ? $v : $x})[]}(%s, %s, %s)",
                               container.text, key.text, value);
}

static void convert_assign(const struct block *k, const char *name, yyjson_mut_val *body)
{
    size_t i, count;
    yyjson_mut_val *assignment, *key, *state = NULL;
    struct import_builder *b = k->b;
    yyjson_mut_arr_foreach(import_get(body, "assign"), i, count, assignment)
    {
        yyjson_mut_val *value = only_member(assignment, &key);
        const char *left = import_text(b, key), *code = import_code_of(b, value).text;
        struct tt_str path = tt_str_c(left + strcspn(left, ".["));
        const char *variable = import_variable(b, "", tt_str(left, (size_t)(path.ptr - left)));
        /* The assignments of one state do not see each other. */
        if (state == NULL || path.len > 0 || strchr(code, '$') != NULL) {
            state = import_state(b, name, "Pass");
        }
        if (value == NULL || path.len > SELECTORS_SIZE_MAX) {
            code = import_reject(b, assignment, "expected one short assignment").text;
        } else if (path.len > 0) {
            struct import_code whole = {import_printf(b, "$%s", variable), '?'};
            code = replace_at(b, value, whole, path, code);
        }
        import_assign(b, state, variable,
                      path.len > 0 || value == NULL ? import_expression(b, "%s", code)
                                                    : import_template(b, value));
    }
}

/* ---- calls ---- */

static void call_http(struct import_builder *b, const char *name, yyjson_mut_val *body,
                      const char *method)
{
    static const char *const fields[][2] = {{"url", "ApiEndpoint"},
                                            {"method", "Method"},
                                            {"headers", "Headers"},
                                            {"query", "QueryParameters"},
                                            {"body", "RequestBody"}};
    yyjson_mut_val *args = import_get(body, "args"), *arguments = yyjson_mut_obj(b->doc);
    yyjson_mut_val *state = import_state(b, name, "Task"), *timeout = import_get(args, "timeout");
    import_check_members(b, args, "url method headers query body timeout auth");
    if (import_get(args, "auth") != NULL) {
        (void)import_reject(b, import_get(args, "auth"),
                            "Google's identity tokens are not available; put a credential in a "
                            "Secret and name it in the task's Authentication");
    }
    import_put_text(b, arguments, "Method", method);
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        import_put(b, arguments, fields[i][1], import_template(b, import_get(args, fields[i][0])));
    }
    import_put_text(b, state, "Resource", "arn:aws:states:::http:invoke");
    import_put(b, state, "Arguments", arguments);
    if (timeout != NULL) {
        import_put(b, state, "TimeoutSeconds",
                   import_expression(b, "-$floor(-%s)", import_code_of(b, timeout).text));
    }
    if (import_get(body, "result") != NULL) {
        import_assign(b, state, variable_of(b, import_get(body, "result")),
                      import_expression(b, "$states.result.{'body': ResponseBody, 'code': "
                                           "StatusCode, 'headers': Headers}"));
    }
    (void)import_catch(b, state);
}

/* Returns the subworkflow `name`, or NULL after adding a placeholder if it cannot be inlined. */
static yyjson_mut_val *find_routine(const struct block *k, const char *name, yyjson_mut_val *at,
                                    const char *function)
{
    struct import_builder *b = k->b;
    yyjson_mut_val *definition = import_get(b->source->root, function);
    const char *problem = definition == NULL                   ? "has no equivalent"
                          : k->caller->depth == CALL_DEPTH_MAX ? "is nested too deeply"
                                                               : NULL;
    for (const struct routine *r = k->caller; r != NULL && definition != NULL; r = r->caller) {
        problem = r->definition == definition ? "is recursive" : problem;
    }
    if (problem != NULL) {
        import_placeholder(b, name, import_reject(b, at, "the call of %s %s", function, problem));
    }
    return problem == NULL ? definition : NULL;
}

/* Inlines a subworkflow. `args` is an object of templates that have been converted. */
static void call_routine(const struct block *k, const char *name, yyjson_mut_val *definition,
                         yyjson_mut_val *args, const char *result)
{
    size_t i, count;
    yyjson_mut_val *parameter, *key;
    struct import_builder *b = k->b;
    struct routine routine = {k->caller, definition, result, NULL, k->caller->depth + 1};
    struct block inner = {.b = b, .routine = &routine, .caller = &routine};
    const char *prefix = b->prefix;
    yyjson_mut_val *state = import_state(b, name, "Pass");
    b->prefix = import_printf(b, "%s_", import_temporary(b, "call"));
    yyjson_mut_arr_foreach(import_get(definition, "params"), i, count, parameter)
    {
        yyjson_mut_val *fallback = import_template(b, only_member(parameter, &key));
        key = key != NULL ? key : parameter;
        yyjson_mut_val *value = yyjson_mut_is_obj(args)
                                    ? tt_json_member(args, tt_json_mut_str_of(key))
                                    : yyjson_mut_arr_get(args, i);
        import_assign(b, state, variable_of(b, key), value != NULL ? value : fallback);
    }
    convert_steps(&inner, import_get(definition, "steps"));
    convert_return(&inner, name, definition, NULL);
    b->open = routine.returns;
    b->prefix = prefix;
}

static void convert_call(const struct block *k, const char *name, yyjson_mut_val *body)
{
    static const char *const methods[][2] = {{"http.get", "GET"},       {"http.post", "POST"},
                                             {"http.put", "PUT"},       {"http.patch", "PATCH"},
                                             {"http.delete", "DELETE"}, {"http.request", "GET"}};
    struct import_builder *b = k->b;
    yyjson_mut_val *call = import_get(body, "call"), *args = import_get(body, "args"), *definition;
    const char *function = import_text(b, call);
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        if (strcmp(function, methods[i][0]) == 0) {
            call_http(b, name, body, methods[i][1]);
            return;
        }
    }
    if (strcmp(function, "sys.sleep") == 0) {
        const char *seconds = import_code_of(b, import_get(args, "seconds")).text;
        import_put(b, import_state(b, name, "Wait"), "Seconds",
                   import_expression(b, "-$floor(-%s)", seconds));
    } else if (strcmp(function, "sys.sleep_until") == 0) {
        const char *time = import_code_of(b, import_get(args, "time")).text;
        import_put(b, import_state(b, name, "Wait"), "Timestamp", import_expression(b, "%s", time));
    } else if (strcmp(function, "sys.log") == 0) {
        import_warn(b, call, "sys.log writes to the execution's history, as a state's output");
        import_put(b, import_state(b, name, "Pass"), "Output", import_template(b, args));
    } else if ((definition = find_routine(k, name, call, function)) != NULL) {
        call_routine(k, name, definition, import_template(b, args),
                     variable_of(b, import_get(body, "result")));
    }
}

/* ---- loops ---- */

static const char *items_of(struct import_builder *b, yyjson_mut_val *loop)
{
    yyjson_mut_val *range = import_get(loop, "range");
    import_check_members(b, loop, "value index in range steps");
    return range == NULL
               ? import_code_of(b, import_get(loop, "in")).text
               : import_printf(b, "function($r){[[0..$floor($r[1] - $r[0])].($ + $r[0])]}(%s)",
                               import_code_of(b, range).text);
}

static void convert_for(const struct block *k, const char *name, yyjson_mut_val *body)
{
    struct import_builder *b = k->b;
    yyjson_mut_val *source = import_get(body, "for");
    struct import_loop loop = {.value =
                                   import_variable(b, "", tt_json_mut_get_text(source, "value")),
                               .index = variable_of(b, import_get(source, "index"))};
    struct block inner = {.b = b, .routine = k->routine, .caller = k->caller, .loop = &loop};
    import_loop_begin(b, name, items_of(b, source), &loop);
    convert_steps(&inner, import_get(source, "steps"));
    import_loop_end(b, &loop);
}

static void convert_map(const struct block *k, const char *name, yyjson_mut_val *parallel)
{
    struct import_builder *b = k->b;
    yyjson_mut_val *source = import_get(parallel, "for"), *processor = yyjson_mut_obj(b->doc);
    yyjson_mut_val *state = import_state(b, name, "Map");
    struct import_loop loop = {.value = NULL};
    import_put(b, state, "Items", import_expression(b, "%s", items_of(b, source)));
    import_put(b, state, "ItemSelector", import_expression(b, "$states.context.Map.Item"));
    import_put(b, state, "MaxConcurrency",
               import_template(b, import_get(parallel, "concurrency_limit")));
    struct import_outer outer = import_machine_begin(b, processor);
    yyjson_mut_val *first = import_state(b, name, "Pass");
    import_assign(b, first, import_variable(b, "", tt_json_mut_get_text(source, "value")),
                  import_expression(b, "$states.input.Value"));
    if (import_get(source, "index") != NULL) {
        import_assign(b, first, variable_of(b, import_get(source, "index")),
                      import_expression(b, "$states.input.Index"));
    }
    convert_steps(&(struct block){.b = b, .caller = k->caller, .loop = &loop},
                  import_get(source, "steps"));
    import_move(&b->open, &loop.next);
    import_move(&b->open, &loop.done);
    import_machine_end(b, &outer, NULL);
    import_put(b, state, "ItemProcessor", processor);
    (void)import_catch(b, state);
}

static void convert_parallel(const struct block *k, const char *name, yyjson_mut_val *body)
{
    size_t i, count;
    struct import_builder *b = k->b;
    yyjson_mut_val *parallel = import_get(body, "parallel"), *branch, *key;
    yyjson_mut_val *branches = import_get(parallel, "branches");
    import_check_members(b, parallel, "for branches shared concurrency_limit exception_policy");
    if (b->handler != NULL || import_get(parallel, "exception_policy") != NULL) {
        import_warn(b, parallel, "the first error stops all branches and is raised by itself");
    }
    if (yyjson_mut_arr_size(import_get(parallel, "shared")) > 0 ||
        (branches != NULL && import_get(parallel, "concurrency_limit") != NULL)) {
        import_warn(b, parallel,
                    "the branches run one after another, because they share variables or have a "
                    "concurrency limit");
        if (branches != NULL) {
            convert_steps(&(struct block){.b = b, .caller = k->caller}, branches);
        } else {
            convert_for(k, name, parallel);
        }
    } else if (yyjson_mut_arr_size(branches) == 0) {
        convert_map(k, name, parallel);
    } else {
        yyjson_mut_val *state = import_state(b, name, "Parallel");
        yyjson_mut_arr_foreach(branches, i, count, branch)
        {
            struct import_outer outer =
                import_machine_begin(b, import_append(b, state, "Branches"));
            convert_steps(&(struct block){.b = b, .caller = k->caller},
                          import_get(only_member(branch, &key), "steps"));
            import_machine_end(b, &outer, NULL);
        }
        (void)import_catch(b, state);
    }
}

/* ---- errors ---- */

/* Returns the condition under which the error in the variable `error` is retried. */
static const char *convert_predicate(const struct block *k, const char *name, yyjson_mut_val *retry,
                                     const char *error)
{
    struct import_builder *b = k->b;
    yyjson_mut_val *at = yyjson_mut_is_str(retry) ? retry : import_get(retry, "predicate");
    struct tt_str text = tt_str_trim(tt_json_mut_str_of(at));
    text = tt_str_trim(tt_str_skip(tt_str_head(text, text.len - 1), 2));
    if (at == NULL || tt_str_eq_c(text, "retry.always") || tt_str_eq_c(text, "retry.never")) {
        return tt_str_eq_c(text, "retry.never") ? "false" : "true";
    }
    if (tt_str_starts(text, TT_STR("http.default_retry"))) {
        return tt_str_ends(text, TT_STR("non_idempotent"))
                   ? import_printf(b, "$%s.code in [429, 503]", error)
                   : import_printf(b,
                                   "$%s.(code in [429, 502, 503, 504] or 'ConnectionError' in tags "
                                   "or 'TimeoutError' in tags)",
                                   error);
    }
    const char *verdict = import_temporary(b, "retry");
    yyjson_mut_val *args = yyjson_mut_arr(b->doc);
    yyjson_mut_val *definition =
        find_routine(k, name, at, import_printf(b, "%.*s", TT_STR_ARG(text)));
    b->is_full |= !yyjson_mut_arr_append(args, import_expression(b, "$%s", error));
    if (definition != NULL) {
        call_routine(k, name, definition, args, verdict);
    }
    return import_printf(b, "$%s = true", verdict);
}

static const char *setting(struct import_builder *b, yyjson_mut_val *retry, const char *path,
                           const char *fallback)
{
    yyjson_mut_val *val = tt_json_mut_get(retry, path);
    return val != NULL ? import_code_of(b, val).text : fallback;
}

/* Adds the states that return to `start` after a delay. Leaves the path without a retry open. */
static void convert_retry(const struct block *k, const char *name, yyjson_mut_val *retry,
                          const char *const variables[2], yyjson_mut_val *start)
{
    struct import_builder *b = k->b;
    struct import_exit *otherwise = NULL;
    const char *error = variables[0], *attempts = variables[1];
    const char *predicate = convert_predicate(k, name, retry, error);
    (void)import_if(b, name,
                    import_printf(b, "$%s < %s and (%s)", attempts,
                                  setting(b, retry, "max_retries", "5"), predicate),
                    &otherwise);
    yyjson_mut_val *wait = import_state(b, name, "Wait");
    import_put(b, wait, "Seconds",
               import_expression(b, "-$floor(-$min([%s * $power(%s, $%s), %s]))",
                                 setting(b, retry, "backoff.initial_delay", "1"),
                                 setting(b, retry, "backoff.multiplier", "1.25"), attempts,
                                 setting(b, retry, "backoff.max_delay", "60")));
    import_assign(b, wait, attempts, import_expression(b, "$%s + 1", attempts));
    import_jump(b, &b->open, start);
    b->open = otherwise;
}

static void convert_try(const struct block *k, const char *name, yyjson_mut_val *body)
{
    struct import_builder *b = k->b;
    yyjson_mut_val *retry = import_get(body, "retry"), *except = import_get(body, "except");
    struct import_handler *outer = b->handler, handler = {NULL, NULL};
    const char *attempts = import_temporary(b, "attempts");
    handler.variable = import_get(except, "as") != NULL ? variable_of(b, import_get(except, "as"))
                                                        : import_temporary(b, "error");
    if (retry != NULL) {
        import_assign(b, import_state(b, name, "Pass"), attempts, yyjson_mut_int(b->doc, 0));
    }
    yyjson_mut_val *start = import_label(b);
    b->handler = &handler;
    convert_body(k, name, import_get(body, "try"));
    b->handler = outer;
    if (handler.exits == NULL) {
        import_warn(b, import_get(body, "try"), "errors in expressions are not caught");
    }
    struct import_exit *done = TT_TAKE(b->open);
    b->open = handler.exits;
    if (retry != NULL) {
        convert_retry(k, import_printf(b, "%s retry", name), retry,
                      (const char *[]){handler.variable, attempts}, start);
    }
    if (except != NULL) {
        convert_steps(k, import_get(except, "steps"));
    } else {
        import_raise(b, import_printf(b, "%s failed", name),
                     import_printf(b, "$%s", handler.variable));
    }
    import_move(&b->open, &done);
}

/* ---- steps ---- */

static void convert_body(const struct block *k, const char *name, yyjson_mut_val *body)
{
    static const struct {
        const char *field;
        void (*convert)(const struct block *k, const char *name, yyjson_mut_val *body);
    } kinds[] = {{"assign", convert_assign}, {"call", convert_call},
                 {"switch", convert_switch}, {"for", convert_for},
                 {"try", convert_try},       {"parallel", convert_parallel}};
    struct import_builder *b = k->b;
    size_t before = yyjson_mut_obj_size(b->names);
    import_check_members(b, body,
                         "assign call args result switch condition for try retry except parallel "
                         "steps raise return next");
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0] && !b->is_full; i++) {
        if (import_get(body, kinds[i].field) != NULL) {
            kinds[i].convert(k, name, body);
        }
    }
    if (import_get(body, "steps") != NULL) {
        convert_steps(k, import_get(body, "steps"));
    }
    if (import_get(body, "raise") != NULL) {
        import_raise(b, name, import_code_of(b, import_get(body, "raise")).text);
    } else if (import_get(body, "return") != NULL) {
        convert_return(k, name, import_get(body, "return"), import_get(body, "return"));
    }
    /* A label needs a state. Only the branch of a switch never has one. */
    if (yyjson_mut_obj_size(b->names) == before && b->open != NULL &&
        import_get(b->open->holder, "Condition") == NULL) {
        (void)import_state(b, name, "Pass");
    }
    if (import_get(body, "next") != NULL) {
        convert_next(k, name, import_get(body, "next"));
    }
}

bool import_google(struct import_builder *b, yyjson_mut_val *machine)
{
    yyjson_mut_val *root = b->source->root, *entry = import_get(root, "main");
    yyjson_mut_val *steps = yyjson_mut_is_arr(root) ? root : import_get(entry, "steps");
    yyjson_mut_val *parameter = yyjson_mut_arr_get_first(import_get(entry, "params"));
    struct routine routine = {.definition = entry};
    if (steps == NULL) {
        return false;
    }
    b->functions = import_google_functions;
    b->error_code = ERROR_CODE;
    struct import_outer outer = import_machine_begin(b, machine);
    if (parameter != NULL) {
        import_assign(b, import_state(b, "Start", "Pass"), variable_of(b, parameter),
                      import_expression(b, "$states.input"));
    }
    convert_steps(&(struct block){.b = b, .routine = &routine, .caller = &routine}, steps);
    import_machine_end(b, &outer, NULL);
    return true;
}
