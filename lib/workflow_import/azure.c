/* Converts the workflow of an Azure Logic App
 * (learn.microsoft.com/azure/logic-apps/logic-apps-workflow-actions-triggers).
 * The actions of a scope run one after another, in an order that satisfies their runAfter. If one
 * of them runs after a failure, each gets a status variable and a Choice state that tests it. */
#include "lib/workflow_import/builder.h"

enum { ACTIONS_MAX = 500 }; /* per scope; Azure's limit for a whole workflow */

static const char ERROR_CODE[] =
    "function($e, $code){{'statusCode': $code != $e.Error ? $number($code), 'body': $e.Cause, "
    "'error': $e.Error}}"
    "($states.errorOutput, $substringAfter($states.errorOutput.Error, 'States.Http.StatusCode.'))";

struct action {
    struct import_builder *b;
    const char *name;
    yyjson_mut_val *source, *inputs;
    const char *code; /* from the table of types */
};

static void convert_scope(struct import_builder *b, yyjson_mut_val *actions);

static bool is_text(yyjson_mut_val *val, const char *text)
{
    return tt_str_eq_nocase(tt_json_mut_str_of(val), tt_str_c(text));
}

static const char *input_code(const struct action *a, const char *path)
{
    return import_code_of(a->b, tt_json_mut_get(a->inputs, path)).text;
}

static const char *variable_of(const struct action *a, const char *kind)
{
    return import_variable(a->b, kind, tt_str_c(a->name));
}

/* Converts an ISO 8601 duration such as PT1H30M to seconds. */
static uint64_t seconds_of(struct import_builder *b, yyjson_mut_val *val, uint64_t fallback)
{
    static const char units[] = "PTDHMS";
    static const unsigned seconds[] = {0, 0, 86400, 3600, 60, 1};
    const char *text = import_text(b, val);
    uint64_t total = 0, number = 0;
    bool is_valid = text[0] == 'P' && strlen(text) < 12 && strcspn(text, "T") <= strcspn(text, "M");
    for (; is_valid && *text != '\0'; text++) {
        const char *unit = strchr(units, *text);
        is_valid = unit != NULL || (*text >= '0' && *text <= '9');
        total += unit != NULL ? number * seconds[unit - units] : 0;
        number = unit != NULL ? 0 : number * 10 + (uint64_t)(*text - '0');
    }
    if (val != NULL && (!is_valid || total == 0 || total > 31536000)) {
        (void)import_reject(b, val, "expected a literal duration such as PT30S");
        return fallback;
    }
    return val != NULL ? total : fallback;
}

/* ---- data ---- */

static void convert_initialize(const struct action *a)
{
    static const char *const empty[][2] = {
        {"string", "''"}, {"integer", "0"}, {"float", "0"}, {"boolean", "false"}, {"array", "[]"}};
    size_t i, count;
    yyjson_mut_val *variable, *state = import_state(a->b, a->name, "Pass");
    yyjson_mut_arr_foreach(import_get(a->inputs, "variables"), i, count, variable)
    {
        yyjson_mut_val *value = import_template(a->b, import_get(variable, "value"));
        for (size_t k = 0; k < sizeof empty / sizeof empty[0] && value == NULL; k++) {
            if (is_text(import_get(variable, "type"), empty[k][0])) {
                value = import_expression(a->b, "%s", empty[k][1]);
            }
        }
        import_assign(a->b, state,
                      import_variable(a->b, "", tt_json_mut_get_text(variable, "name")), value);
    }
}

/* Converts an action that changes a variable. a->code is the function that combines the variable
 * with the value, or NULL to replace it. */
static void convert_update(const struct action *a)
{
    struct import_builder *b = a->b;
    yyjson_mut_val *value = import_get(a->inputs, "value");
    const char *variable = import_variable(b, "", tt_json_mut_get_text(a->inputs, "name"));
    struct import_code args[] = {{import_printf(b, "$%s", variable), '?'},
                                 value != NULL ? import_code_of(b, value)
                                               : (struct import_code){"1", 'n'}};
    import_assign(
        b, import_state(b, a->name, "Pass"), variable,
        a->code == NULL
            ? import_template(b, value)
            : import_expression(b, "%s", import_call(b, value, tt_str_c(a->code), args, 2).text));
}

static void convert_compose(const struct action *a)
{
    import_assign(a->b, import_state(a->b, a->name, "Pass"), variable_of(a, "outputs_"),
                  import_template(a->b, a->inputs));
}

static void set_body(const struct action *a, const char *code)
{
    import_assign(a->b, import_state(a->b, a->name, "Pass"), variable_of(a, "outputs_"),
                  import_expression(a->b, "{'body': %s}", code));
}

static void convert_parse(const struct action *a)
{
    struct import_code content = {input_code(a, "content"), '?'};
    import_warn(a->b, a->source, "the content is parsed, but not validated against the schema");
    set_body(a, import_call(a->b, a->source, TT_STR("json"), &content, 1).text);
}

static void convert_join(const struct action *a)
{
    struct import_code args[] = {{input_code(a, "from"), 'a'}, {input_code(a, "joinWith"), 's'}};
    set_body(a, import_call(a->b, a->source, TT_STR("join"), args, 2).text);
}

/* Converts Select (a->code is "select") and Query ("where"). */
static void convert_projection(const struct action *a)
{
    struct import_builder *b = a->b;
    const char *from = input_code(a, "from"), *outer = b->item;
    b->item = "_item";
    set_body(a,
             import_printf(b, "(%s(%s, function($_item){%s})[] ?? [])",
                           a->code[0] == 's' ? "$map" : "$filter", from, input_code(a, a->code)));
    b->item = outer;
}

/* ---- HTTP ---- */

static void add_retry(const struct action *a, yyjson_mut_val *state)
{
    const char *errors[] = {"States.Http.StatusCode.408", "States.Http.StatusCode.429",
                            "States.Http.StatusCode.500", "States.Http.StatusCode.502",
                            "States.Http.StatusCode.503", "States.Http.StatusCode.504",
                            "States.Http.Socket"};
    struct import_builder *b = a->b;
    yyjson_mut_val *policy = import_get(a->inputs, "retryPolicy"),
                   *type = import_get(policy, "type");
    if (is_text(type, "none")) {
        return;
    }
    yyjson_mut_val *retrier = import_append(b, state, "Retry");
    int64_t count = tt_json_mut_get_i64(policy, "count", 4);
    import_put(b, retrier, "ErrorEquals",
               yyjson_mut_arr_with_str(b->doc, errors, sizeof errors / sizeof errors[0]));
    import_put(b, retrier, "MaxAttempts",
               yyjson_mut_int(b->doc, count >= 0 && count <= 90 ? count : 4));
    import_put(b, retrier, "IntervalSeconds",
               yyjson_mut_uint(b->doc, seconds_of(b, import_get(policy, "interval"), 7)));
    import_put(b, retrier, "BackoffRate", yyjson_mut_int(b->doc, is_text(type, "fixed") ? 1 : 2));
    import_put(b, retrier, "MaxDelaySeconds",
               yyjson_mut_uint(b->doc, seconds_of(b, import_get(policy, "maximumInterval"),
                                                  policy != NULL ? 86400 : 45)));
}

static void convert_http(const struct action *a)
{
    static const char *const fields[][2] = {{"uri", "ApiEndpoint"},
                                            {"headers", "Headers"},
                                            {"queries", "QueryParameters"},
                                            {"body", "RequestBody"}};
    struct import_builder *b = a->b;
    yyjson_mut_val *state = import_state(b, a->name, "Task"), *arguments = yyjson_mut_obj(b->doc);
    yyjson_mut_val *timeout = tt_json_mut_get(a->source, "limit.timeout");
    import_check_members(b, a->inputs,
                         "method uri headers queries body retryPolicy authentication");
    if (import_get(a->inputs, "authentication") != NULL) {
        (void)import_reject(b, import_get(a->inputs, "authentication"),
                            "put the credential in a Secret and name it in the task's "
                            "Authentication");
    }
    import_put(b, arguments, "Method",
               import_expression(b, "$uppercase(%s)", input_code(a, "method")));
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        import_put(b, arguments, fields[i][1],
                   import_template(b, import_get(a->inputs, fields[i][0])));
    }
    import_put_text(b, state, "Resource", "arn:aws:states:::http:invoke");
    import_put(b, state, "Arguments", arguments);
    if (timeout != NULL) {
        import_put(b, state, "TimeoutSeconds", yyjson_mut_uint(b->doc, seconds_of(b, timeout, 60)));
    }
    import_assign(b, state, variable_of(a, "outputs_"),
                  import_expression(b, "$states.result.{'statusCode': StatusCode, 'headers': "
                                       "Headers, 'body': ResponseBody}"));
    add_retry(a, state);
    yyjson_mut_val *catcher = import_catch(b, state);
    if (catcher != NULL) {
        import_assign(b, catcher, variable_of(a, "outputs_"),
                      import_expression(b, "%s", ERROR_CODE));
    }
}

static void convert_response(const struct action *a)
{
    import_assign(a->b, import_state(a->b, a->name, "Pass"), "_response",
                  import_template(a->b, a->inputs));
}

/* ---- control flow ---- */

/* Converts a condition, which is an expression or an object such as {"less": [1, 2]}. */
static struct import_code condition_of(struct import_builder *b, yyjson_mut_val *val)
{
    struct import_code args[IMPORT_ARGUMENTS_MAX];
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(val);
    yyjson_mut_val *key = yyjson_mut_obj_iter_next(&members);
    yyjson_mut_val *operands = yyjson_mut_obj_iter_get_val(key);
    if (key == NULL) {
        return import_code_of(b, val);
    }
    bool is_logical = is_text(key, "and") || is_text(key, "or") || is_text(key, "not");
    size_t count = yyjson_mut_is_arr(operands) ? yyjson_mut_arr_size(operands) : 1;
    if (count > IMPORT_ARGUMENTS_MAX) {
        return import_reject(b, val, "the condition has too many operands");
    }
    for (size_t i = 0; i < count; i++) {
        yyjson_mut_val *operand =
            yyjson_mut_is_arr(operands) ? yyjson_mut_arr_get(operands, i) : operands;
        args[i] = is_logical ? condition_of(b, operand) : import_code_of(b, operand);
    }
    return import_call(b, operands, tt_json_mut_str_of(key), args, count);
}

static void convert_if(const struct action *a)
{
    struct import_builder *b = a->b;
    struct import_exit *otherwise = NULL;
    (void)import_if(b, a->name, condition_of(b, import_get(a->source, "expression")).text,
                    &otherwise);
    convert_scope(b, import_get(a->source, "actions"));
    struct import_exit *done = TT_TAKE(b->open);
    b->open = otherwise;
    convert_scope(b, tt_json_mut_get(a->source, "else.actions"));
    import_move(&b->open, &done);
}

static void convert_switch(const struct action *a)
{
    size_t i, count;
    yyjson_mut_val *key, *branch;
    struct import_builder *b = a->b;
    struct import_exit *done = NULL;
    const char *value = import_temporary(b, "case");
    import_assign(b, import_state(b, a->name, "Pass"), value,
                  import_template(b, import_get(a->source, "expression")));
    yyjson_mut_obj_foreach(import_get(a->source, "cases"), i, count, key, branch)
    {
        struct import_exit *otherwise = NULL;
        const char *case_value = import_code_of(b, import_get(branch, "case")).text;
        (void)import_if(b, import_text(b, key), import_printf(b, "$%s = %s", value, case_value),
                        &otherwise);
        convert_scope(b, import_get(branch, "actions"));
        import_move(&done, &b->open);
        b->open = otherwise;
    }
    convert_scope(b, tt_json_mut_get(a->source, "default.actions"));
    import_move(&b->open, &done);
}

static void convert_foreach(const struct action *a)
{
    struct import_builder *b = a->b;
    struct import_loop loop = {.value = variable_of(a, "item_")};
    const char *outer = b->item;
    if (!is_text(import_get(a->source, "operationOptions"), "Sequential") &&
        tt_json_mut_get_i64(a->source, "runtimeConfiguration.concurrency.repetitions", 0) != 1) {
        import_warn(b, a->source, "the iterations run one after another");
    }
    import_loop_begin(b, a->name, import_code_of(b, import_get(a->source, "foreach")).text, &loop);
    b->item = loop.value;
    convert_scope(b, import_get(a->source, "actions"));
    b->item = outer;
    import_loop_end(b, &loop);
}

static void convert_until(const struct action *a)
{
    struct import_builder *b = a->b;
    struct import_exit *done = NULL;
    const char *index = variable_of(a, "index_"), *deadline = import_temporary(b, "deadline");
    yyjson_mut_val *state = import_state(b, a->name, "Pass");
    yyjson_mut_val *count = tt_json_mut_get(a->source, "limit.count");
    uint64_t timeout_s = seconds_of(b, tt_json_mut_get(a->source, "limit.timeout"), 3600);
    import_assign(b, state, index, yyjson_mut_int(b->doc, 0));
    import_assign(b, state, deadline,
                  import_expression(b, "$millis() + %llu000", (unsigned long long)timeout_s));
    yyjson_mut_val *start = import_label(b);
    convert_scope(b, import_get(a->source, "actions"));
    const char *again =
        import_printf(b, "$not(%s) and $%s + 1 < %s and $millis() < $%s",
                      condition_of(b, import_get(a->source, "expression")).text, index,
                      count ? import_code_of(b, count).text : "60", deadline);
    import_assign(b, import_if(b, import_printf(b, "%s again", a->name), again, &done), index,
                  import_expression(b, "$%s + 1", index));
    import_jump(b, &b->open, start);
    b->open = done;
}

static void convert_block(const struct action *a)
{
    convert_scope(a->b, import_get(a->source, "actions"));
}

static void convert_wait(const struct action *a)
{
    yyjson_mut_val *state = import_state(a->b, a->name, "Wait");
    if (import_get(a->inputs, "until") != NULL) {
        import_put(a->b, state, "Timestamp",
                   import_expression(a->b, "%s", input_code(a, "until.timestamp")));
        return;
    }
    import_put(a->b, state, "Seconds",
               import_expression(a->b,
                                 "$number(%s) * $lookup({'second': 1, 'minute': 60, 'hour': 3600, "
                                 "'day': 86400, 'week': 604800, 'month': 2592000}, $lowercase(%s))",
                                 input_code(a, "interval.count"), input_code(a, "interval.unit")));
}

static void convert_terminate(const struct action *a)
{
    struct import_builder *b = a->b;
    yyjson_mut_val *error = import_get(a->inputs, "runError");
    if (is_text(import_get(a->inputs, "runStatus"), "Succeeded")) {
        import_put(b, import_state(b, a->name, "Succeed"), "Output",
                   import_expression(b, "$_response"));
        return;
    }
    yyjson_mut_val *state = import_state(b, a->name, "Fail");
    const char *name = import_get(error, "code") != NULL ? "runError.code" : "runStatus";
    import_put(b, state, "Error", import_expression(b, "$string(%s)", input_code(a, name)));
    if (import_get(error, "message") != NULL) {
        import_put(b, state, "Cause",
                   import_expression(b, "$string(%s)", input_code(a, "runError.message")));
    }
}

static void convert_action(struct import_builder *b, const char *name, yyjson_mut_val *source)
{
    static const struct {
        const char *type;
        void (*convert)(const struct action *a);
        const char *code;
    } types[] = {
        {"InitializeVariable", convert_initialize, NULL},
        {"SetVariable", convert_update, NULL},
        {"IncrementVariable", convert_update, "add"},
        {"DecrementVariable", convert_update, "sub"},
        {"AppendToStringVariable", convert_update, "concat"},
        {"AppendToArrayVariable", convert_update, "append item"},
        {"Compose", convert_compose, NULL},
        {"ParseJson", convert_parse, NULL},
        {"Join", convert_join, NULL},
        {"Select", convert_projection, "select"},
        {"Query", convert_projection, "where"},
        {"Http", convert_http, NULL},
        {"Response", convert_response, NULL},
        {"If", convert_if, NULL},
        {"Switch", convert_switch, NULL},
        {"Foreach", convert_foreach, NULL},
        {"Until", convert_until, NULL},
        {"Scope", convert_block, NULL},
        {"Wait", convert_wait, NULL},
        {"Terminate", convert_terminate, NULL},
    };
    yyjson_mut_val *type = import_get(source, "type");
    yyjson_mut_val *secure = tt_json_mut_get(source, "runtimeConfiguration.secureData");
    if (secure != NULL) {
        (void)import_reject(b, secure, "inputs and outputs cannot be hidden from the history");
    }
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (is_text(type, types[i].type)) {
            import_check_members(b, source,
                                 "type kind inputs runAfter description metadata actions else "
                                 "expression cases default foreach limit operationOptions "
                                 "runtimeConfiguration");
            types[i].convert(
                &(struct action){b, name, source, import_get(source, "inputs"), types[i].code});
            return;
        }
    }
    import_placeholder(b, name,
                       import_reject(b, source, "the action \"%s\" of type %s has no equivalent",
                                     name, import_text(b, type)));
}

/* ---- scopes ---- */

/* The statuses that fail a scope if no action follows. "Blocked" is Azure's "Skipped" where the
 * reason is a failure. */
#define UNSUCCESSFUL "['Failed', 'TimedOut', 'Blocked']"

static const char *status_of(struct import_builder *b, yyjson_mut_val *name)
{
    return import_variable(b, "status_", tt_json_mut_str_of(name));
}

/* Returns the test for one entry of runAfter. */
static const char *status_test(struct import_builder *b, yyjson_mut_val *name, yyjson_mut_val *list)
{
    static const char *const statuses[][2] = {{"Succeeded", "'Succeeded'"},
                                              {"Failed", "'Failed'"},
                                              {"TimedOut", "'TimedOut'"},
                                              {"Skipped", "'Skipped', 'Blocked'"}};
    size_t i, count;
    yyjson_mut_val *status;
    const char *allowed = "";
    yyjson_mut_arr_foreach(list, i, count, status)
    {
        for (size_t k = 0; k < sizeof statuses / sizeof statuses[0]; k++) {
            if (is_text(status, statuses[k][0])) {
                allowed =
                    import_printf(b, "%s%s%s", allowed, allowed[0] ? ", " : "", statuses[k][1]);
            }
        }
    }
    return import_printf(b, "$%s in [%s]", status_of(b, name), allowed);
}

/* Converts an action that runs only if its predecessors have the required statuses. */
static void convert_guarded(struct import_builder *b, yyjson_mut_val *key, yyjson_mut_val *source,
                            const char *error)
{
    size_t i, count;
    yyjson_mut_val *before, *list;
    const char *name = import_text(b, key), *status = status_of(b, key);
    const char *ready = "true", *blocked = "false";
    struct import_handler *outer = b->handler, handler = {error, NULL};
    struct import_exit *skipped = NULL, *done = NULL;
    yyjson_mut_obj_foreach(import_get(source, "runAfter"), i, count, before, list)
    {
        ready = import_printf(b, "%s and %s", ready, status_test(b, before, list));
        blocked = import_printf(b, "%s or $%s in " UNSUCCESSFUL, blocked, status_of(b, before));
    }
    if (count > 0) {
        (void)import_if(b, import_printf(b, "%s ready", name), ready, &skipped);
    }
    b->handler = &handler;
    convert_action(b, name, source);
    b->handler = outer;
    const struct {
        const char *suffix, *status;
        struct import_exit *exits;
    } ends[] = {{"succeeded", "'Succeeded'", TT_TAKE(b->open)},
                {"failed",
                 import_printf(b, "$%s.error = 'States.Timeout' ? 'TimedOut' : 'Failed'", error),
                 handler.exits},
                {"skipped", import_printf(b, "%s ? 'Blocked' : 'Skipped'", blocked), skipped}};
    for (i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        b->open = ends[i].exits;
        import_assign(b, import_state(b, import_printf(b, "%s %s", name, ends[i].suffix), "Pass"),
                      status, import_expression(b, "%s", ends[i].status));
        import_move(&done, &b->open);
    }
    b->open = done;
}

/* Returns an object with the names of the actions that others run after. */
static yyjson_mut_val *find_predecessors(struct import_builder *b, yyjson_mut_val *actions,
                                         bool *ret_handles_failures)
{
    size_t i, count, k, entries;
    yyjson_mut_val *key, *source, *before, *list, *found = yyjson_mut_obj(b->doc);
    yyjson_mut_obj_foreach(actions, i, count, key, source)
    {
        yyjson_mut_obj_foreach(import_get(source, "runAfter"), k, entries, before, list)
        {
            import_put_text(b, found, import_text(b, before), "");
            *ret_handles_failures |= yyjson_mut_arr_size(list) != 1 ||
                                     !is_text(yyjson_mut_arr_get_first(list), "Succeeded");
        }
    }
    return found;
}

/* Returns the key of the first action that is not in `done` but whose predecessors are, or NULL. */
static yyjson_mut_val *next_action(yyjson_mut_val *actions, yyjson_mut_val *done)
{
    size_t i, count, k, entries;
    yyjson_mut_val *key, *source, *before, *list;
    yyjson_mut_obj_foreach(actions, i, count, key, source)
    {
        bool is_ready = tt_json_member(done, tt_json_mut_str_of(key)) == NULL;
        yyjson_mut_obj_foreach(import_get(source, "runAfter"), k, entries, before, list)
        {
            is_ready = is_ready && tt_json_member(done, tt_json_mut_str_of(before)) != NULL;
        }
        if (is_ready) {
            return key;
        }
    }
    return NULL;
}

static void convert_scope(struct import_builder *b, yyjson_mut_val *actions)
{
    bool handles_failures = false;
    b->is_full |= yyjson_mut_obj_size(actions) > ACTIONS_MAX;
    yyjson_mut_val *predecessors = find_predecessors(b, actions, &handles_failures);
    yyjson_mut_val *done = yyjson_mut_obj(b->doc), *key;
    const char *error = import_temporary(b, "error"), *has_failed = "false";
    while (!b->is_full && (key = next_action(actions, done)) != NULL) {
        import_put_text(b, done, import_text(b, key), "");
        if (!handles_failures) {
            convert_action(b, import_text(b, key), key->next);
            continue;
        }
        convert_guarded(b, key, key->next, error);
        if (tt_json_member(predecessors, tt_json_mut_str_of(key)) == NULL) {
            has_failed =
                import_printf(b, "%s or $%s in " UNSUCCESSFUL, has_failed, status_of(b, key));
        }
    }
    if (yyjson_mut_obj_size(done) < yyjson_mut_obj_size(actions)) {
        import_placeholder(b, "actions",
                           import_reject(b, actions, "runAfter has a cycle or an unknown action"));
    } else if (handles_failures) {
        struct import_exit *succeeded = NULL;
        (void)import_if(b, "Check status", has_failed, &succeeded);
        import_raise(b, "Failed", import_printf(b, "$%s", error));
        b->open = succeeded;
    }
}

/* ---- workflows ---- */

/* Finds the first workflow in `val`, which may be a resource or a deployment template. */
static yyjson_mut_val *find_workflow(struct import_builder *b, yyjson_mut_val *val,
                                     yyjson_mut_val *found)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    if (import_get(val, "triggers") != NULL && yyjson_mut_is_obj(import_get(val, "actions"))) {
        if (found != NULL) {
            (void)import_reject(b, val, "only the first workflow of a file is converted");
        }
        return found != NULL ? found : val;
    }
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        found = find_workflow(b, item, found);
    }
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        found = find_workflow(b, item, found);
    }
    return found;
}

/* Rejects the strings that Azure Resource Manager would evaluate during a deployment. */
static void check_deployment(struct import_builder *b, yyjson_mut_val *val)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    struct tt_str text = tt_json_mut_str_of(val);
    if (tt_str_starts(text, TT_STR("[")) && tt_str_ends(text, TT_STR("]"))) {
        (void)import_reject(b, val, "replace the deployment template's expression with its value");
    }
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        check_deployment(b, item);
    }
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        check_deployment(b, item);
    }
}

static void convert_start(struct import_builder *b, yyjson_mut_val *workflow)
{
    size_t i, count;
    yyjson_mut_val *key, *val, *state = import_state(b, "Start", "Pass");
    import_assign(b, state, "_trigger", import_expression(b, "$states.input"));
    import_assign(b, state, "_response", NULL);
    yyjson_mut_obj_foreach(import_get(workflow, "parameters"), i, count, key, val)
    {
        yyjson_mut_val *value = import_template(b, import_get(val, "defaultValue"));
        if (value == NULL) {
            (void)import_reject(b, val, "the parameter \"%s\" needs a defaultValue",
                                import_text(b, key));
        }
        if (!is_text(key, "$connections")) {
            import_assign(b, state, import_variable(b, "parameter_", tt_json_mut_str_of(key)),
                          value);
        }
    }
    yyjson_mut_obj_foreach(import_get(workflow, "triggers"), i, count, key, val)
    {
        if (!is_text(import_get(val, "type"), "Request")) {
            (void)import_reject(b, val,
                                "the trigger \"%s\" of type %s is not part of a definition; "
                                "start the workflow from a schedule or an event",
                                import_text(b, key), import_text(b, import_get(val, "type")));
        } else {
            import_check_members(b, val, "type kind inputs description metadata");
        }
    }
    if (yyjson_mut_obj_size(import_get(workflow, "outputs")) > 0) {
        (void)import_reject(b, import_get(workflow, "outputs"),
                            "outputs have no equivalent; use a Response action");
    }
}

bool import_azure(struct import_builder *b, yyjson_mut_val *machine)
{
    b->is_azure = true;
    b->functions = import_azure_functions;
    b->error_code = ERROR_CODE;
    yyjson_mut_val *workflow = find_workflow(b, b->source->root, NULL);
    if (workflow == NULL) {
        return false;
    }
    if (import_get(b->source->root, "resources") != NULL) {
        check_deployment(b, workflow);
    }
    struct import_outer outer = import_machine_begin(b, machine);
    convert_start(b, workflow);
    convert_scope(b, import_get(workflow, "actions"));
    import_machine_end(b, &outer, import_expression(b, "$_response"));
    return true;
}
