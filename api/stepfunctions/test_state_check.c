/* Validates a TestState request: finds the state and checks that the parameters are compatible. */
#include "api/stepfunctions/mock.h"
#include "api/stepfunctions/test_state.h"

enum { RETRIES_MAX = 100 }; /* each retry is simulated */

bool test_state_is_map(const struct test_state *test)
{
    return tt_str_eq_c(test->type, "Map");
}

bool test_state_is_fanout(const struct test_state *test)
{
    return tt_str_eq_c(test->type, "Parallel") || test_state_is_map(test);
}

yyjson_mut_val *test_state_result(const struct test_state *test)
{
    yyjson_mut_doc *doc = NULL;
    int r = test->result.len > 0 ? tt_json_parse(test->call->arena, test->result,
                                                 TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL)
                                 : TT_ENOTFOUND;
    return r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
}

yyjson_mut_val *test_state_object_arg(const struct states_call *call, const char *member)
{
    yyjson_mut_doc *doc = NULL;
    int r = tt_json_parse(call->arena, states_text(call, member), TT_JSON_DUPLICATES_REJECT, NULL,
                          &doc, NULL);
    yyjson_mut_val *root = r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
    return yyjson_mut_is_obj(root) ? root : NULL;
}

/* Finds a state by name in a state machine, including inside its Map and Parallel states. Returns
 * NULL if there is none. */
static yyjson_mut_val *find_in(yyjson_mut_val *machine, struct tt_str name)
{
    size_t i, count, b, branches;
    yyjson_mut_val *key, *state, *branch;
    yyjson_mut_val *states = tt_json_member(machine, TT_STR("States"));
    yyjson_mut_val *found = tt_json_member(states, name);
    yyjson_mut_obj_foreach(states, i, count, key, state)
    {
        yyjson_mut_val *items = tt_json_member(state, TT_STR("ItemProcessor"));
        items = items != NULL ? items : tt_json_member(state, TT_STR("Iterator"));
        found = found != NULL || items == NULL ? found : find_in(items, name);
        yyjson_mut_arr_foreach(tt_json_member(state, TT_STR("Branches")), b, branches, branch)
        {
            found = found != NULL ? found : find_in(branch, name);
        }
    }
    return found;
}

static bool is_inside(const struct test_state *test, struct tt_str name)
{
    yyjson_mut_doc *doc = test->call->doc;
    yyjson_mut_val *machine = TT_JSON_BUILD(doc, "{States: {Outer: %}}", TT_IN(test->state));
    return !tt_str_eq_c(name, "Outer") && find_in(machine, name) != NULL;
}

/* Validates stateConfiguration. Returns an error message, or NULL. */
static const char *configuration_error(const struct test_state *test)
{
    yyjson_val *given = test->configuration;
    yyjson_val *failures = yyjson_obj_get(given, "mapIterationFailureCount");
    struct tt_str cause = tt_json_get_str(given, "errorCausedByState");
    int64_t retries = tt_json_get_i64(given, "retrierRetryCount", 0);
    if (test->mock == NULL && failures != NULL) {
        return "TestState does not support MapIterationFailureCount when a mock is not specified.";
    }
    if (test->mock == NULL && given != NULL) {
        return "stateConfiguration requires a mock";
    }
    if (failures != NULL && !test_state_is_map(test)) {
        return "mapIterationFailureCount applies only to Map states";
    }
    if (retries < 0 || retries > RETRIES_MAX) {
        return "retrierRetryCount must be between 0 and 100";
    }
    if (cause.len > 0 && !is_inside(test, cause)) {
        return "errorCausedByState must name a state inside the Map or Parallel state";
    }
    return NULL;
}

/* Rejects unsupported options. Returns false after responding with an error. */
static bool check_options(const struct test_state *test)
{
    const char *error = configuration_error(test);
    bool is_executed = test->mock == NULL && tt_str_eq_c(test->type, "Task");
    bool wants_secrets = yyjson_is_true(yyjson_obj_get(test->call->in, "revealSecrets"));
    if (test->mock != NULL && wants_secrets) {
        error = "TestState does not support RevealSecrets when a mock is specified.";
    } else if (is_executed && wants_secrets) {
        error = "revealSecrets is not supported: responses never contain secrets";
    } else if (is_executed && states_text(test->call, "context").len > 0) {
        error = "context requires a mock";
    }
    if (error != NULL) {
        states_fail(test->call, "ValidationException", "%s", error);
    }
    return error == NULL;
}

/* Checks whether the state type requires or forbids a mock. Returns false after responding with an
 * error. */
static bool check_type(const struct test_state *test)
{
    bool is_task = tt_str_eq_c(test->type, "Task");
    if (test->mock == NULL && test_state_is_fanout(test)) {
        states_fail(test->call, "InvalidDefinition",
                    "TestState API does not support Map or Parallel states. Supported state types "
                    "include: [Task, Wait, Pass, Succeed, Fail, Choice]");
        return false;
    }
    if (test->mock == NULL && is_task && states_text(test->call, "roleArn").len == 0) {
        states_fail(test->call, "ValidationException",
                    "RoleArn must be specified when testing a Task state");
        return false;
    }
    if (test->mock != NULL && !is_task && !test_state_is_fanout(test)) {
        states_fail(test->call, "ValidationException",
                    "State type '%.*s' is not supported when a mock is specified",
                    TT_STR_ARG(test->type));
        return false;
    }
    return true;
}

/* Reports whether resource is an AWS service integration with a fixed response shape. Callback
 * results are arbitrary. */
static bool is_service(struct tt_str resource)
{
    return tt_str_starts(resource, TT_STR("arn:aws:states:::")) &&
           !tt_str_ends(resource, TT_STR(".waitForTaskToken"));
}

/* Validates the mock result against the service's response shape. An unknown shape is an error only
 * if fieldValidationMode is set. Returns false after responding with an error. */
static bool check_mock_result(const struct test_state *test)
{
    struct tt_str mode = tt_json_get_str(test->mock, "fieldValidationMode");
    struct tt_str resource = tt_json_mut_get_str(test->state, "Resource");
    struct states_mock mock = {.is_strict = !tt_str_eq_c(mode, "PRESENT")};
    const char *shape = states_mock_shape(resource);
    yyjson_mut_val *result = test_state_result(test);
    if (mode.len > 0 && mock.is_strict && !tt_str_eq_c(mode, "STRICT") &&
        !tt_str_eq_c(mode, "NONE")) {
        states_fail(test->call, "ValidationException",
                    "fieldValidationMode must be STRICT, PRESENT or NONE");
        return false;
    }
    if (tt_str_eq_c(mode, "NONE") || result == NULL) {
        return true;
    }
    if (shape == NULL && mode.len > 0 && is_service(resource)) {
        states_fail(test->call, "ValidationException",
                    "The response shape of '%.*s' is unknown: fieldValidationMode must be NONE",
                    TT_STR_ARG(resource));
        return false;
    }
    if (shape != NULL && !states_mock_validate(&mock, shape, result)) {
        states_fail(test->call, "ValidationException", "Mock result schema validation error: %s",
                    mock.error);
        return false;
    }
    return true;
}

static size_t branch_count(const struct test_state *test)
{
    return yyjson_mut_arr_size(tt_json_member(test->state, TT_STR("Branches")));
}

/* Validates the mock result of a Map or Parallel state. Returns false after responding with an
 * error. */
static bool check_fanout_result(const struct test_state *test)
{
    yyjson_mut_val *result = test_state_result(test);
    bool has_writer = tt_json_member(test->state, TT_STR("ResultWriter")) != NULL;
    const char *error = NULL;
    if (has_writer && !yyjson_mut_is_obj(result)) {
        error = "Mocked result must be a JSON object.";
    } else if (!has_writer && !yyjson_mut_is_arr(result)) {
        error = "Mocked result must be an array.";
    } else if (tt_str_eq_c(test->type, "Parallel") &&
               yyjson_mut_arr_size(result) != branch_count(test)) {
        error = "Mocked result must contain the same number of items as number of Parallel "
                "branches.";
    }
    if (error != NULL) {
        states_fail(test->call, "ValidationException", "%s", error);
    }
    return error == NULL;
}

/* Validates the mock. Returns false after responding with an error. */
static bool check_mock(const struct test_state *test)
{
    struct tt_str result = tt_json_get_str(test->mock, "result");
    if (!check_options(test) || !check_type(test)) {
        return false;
    }
    if (result.len > 0 && yyjson_obj_get(test->mock, "errorOutput") != NULL) {
        states_fail(test->call, "ValidationException",
                    "A test mock should have only one of the following fields: [result, "
                    "errorOutput].");
        return false;
    }
    if (result.len > 0 && test_state_result(test) == NULL) {
        states_fail(test->call, "ValidationException", "Mocked result must be valid JSON");
        return false;
    }
    return test_state_is_fanout(test) && result.len > 0 ? check_fanout_result(test)
                                                        : check_mock_result(test);
}

/* Finds the state, given alone or by name within a definition. Returns false after responding with
 * an error. */
static bool find_state(struct test_state *test)
{
    struct states_call *call = test->call;
    yyjson_mut_doc *doc = NULL;
    struct tt_str name = states_text(call, "stateName");
    int r = tt_json_parse(call->arena, states_text(call, "definition"), TT_JSON_DUPLICATES_REJECT,
                          NULL, &doc, NULL);
    yyjson_mut_val *root = r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
    test->name = TT_STR("StateName"); /* as in Step Functions, even for a named state */
    test->state = test->defined = name.len > 0 ? find_in(root, name) : root;
    test->type = tt_json_mut_get_str(test->state, "Type");
    test->inherits_jsonata =
        name.len > 0 && tt_str_eq_c(tt_json_mut_get_str(root, "QueryLanguage"), "JSONata");
    test->is_jsonata = test->inherits_jsonata ||
                       tt_str_eq_c(tt_json_mut_get_str(test->state, "QueryLanguage"), "JSONata");
    if (r != TT_OK || test->state == NULL) {
        states_fail(call, r != TT_OK ? "InvalidDefinition" : "ValidationException",
                    r != TT_OK ? "Invalid State Machine Definition: 'INVALID_JSON_DESCRIPTION'"
                               : "State not found in definition");
    }
    return test->state != NULL;
}

/* The allowed fields of the context object ($$). */
static const struct context_field {
    const char *part; /* such as "Execution" */
    const char *name; /* a field of that part */
    bool is_text;     /* must be a string */
} context_fields[] = {
    {"Execution", "Id", true},
    {"Execution", "Input", false},
    {"Execution", "Name", true},
    {"Execution", "RoleArn", true},
    {"Execution", "StartTime", true},
    {"Execution", "RedriveCount", false},
    {"Execution", "RedriveTime", true},
    {"State", "EnteredTime", true},
    {"State", "Name", true},
    {"State", "RetryCount", false},
    {"StateMachine", "Id", true},
    {"StateMachine", "Name", true},
    {"Task", "Token", true},
};

/* Looks up a context field. If name.ptr is NULL, matches any field of the part. */
static const struct context_field *context_field(struct tt_str part, struct tt_str name)
{
    for (size_t i = 0; i < sizeof context_fields / sizeof context_fields[0]; i++) {
        const struct context_field *field = &context_fields[i];
        if (tt_str_eq_c(part, field->part) &&
            (name.ptr == NULL || tt_str_eq_c(name, field->name))) {
            return field;
        }
    }
    return NULL;
}

/* Validates one part of the context object. Returns an error message, or NULL. */
static const char *context_part_error(struct tt_arena *arena, struct tt_str part,
                                      yyjson_mut_val *fields)
{
    size_t i, count;
    yyjson_mut_val *key, *value;
    if (tt_str_eq_c(part, "Map")) {
        return "'Map' field is not supported when mocking a Context object";
    }
    if (context_field(part, TT_STR_NONE) == NULL) {
        return tt_arena_printf(arena, "Field '%.*s' is not allowed", TT_STR_ARG(part));
    }
    yyjson_mut_obj_foreach(fields, i, count, key, value)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        const struct context_field *field = context_field(part, name);
        if (field == NULL) {
            return tt_arena_printf(arena, "Field '%.*s' is not allowed", TT_STR_ARG(name));
        }
        if (field->is_text && !yyjson_mut_is_str(value)) {
            return tt_arena_printf(arena, "%s.%s must be a string", field->part, field->name);
        }
    }
    return NULL;
}

static const char *context_error(struct tt_arena *arena, yyjson_mut_val *context)
{
    size_t i, count;
    yyjson_mut_val *key, *fields;
    const char *error = NULL;
    yyjson_mut_obj_foreach(context, i, count, key, fields)
    {
        if (error == NULL) {
            error = context_part_error(arena, tt_json_mut_str_of(key), fields);
        }
    }
    return error;
}

/* Validates the context object and the variables. Returns false after responding with an error. */
static bool check_context(const struct test_state *test)
{
    struct states_call *call = test->call;
    struct tt_str resource = tt_json_mut_get_str(test->state, "Resource");
    bool is_awaited = tt_str_find_str(resource, TT_STR(".sync")) >= 0 ||
                      tt_str_ends(resource, TT_STR(".waitForTaskToken"));
    const char *error = context_error(call->arena, test_state_object_arg(call, "context"));
    if (error != NULL) {
        states_fail(call, "ValidationException", "Invalid Context object provided: %s", error);
    } else if (states_text(call, "context").len > 0 &&
               test_state_object_arg(call, "context") == NULL) {
        states_fail(call, "ValidationException",
                    "Invalid Context object provided: not a JSON object");
    } else if (tt_json_member(test_state_object_arg(call, "context"), TT_STR("Task")) != NULL &&
               !is_awaited) {
        states_fail(call, "ValidationException",
                    "Invalid Context object provided: Context object contains 'Task' when state is "
                    "not a Task state with a '.sync' or '.waitForTaskToken' service integration "
                    "pattern");
    } else if (states_text(call, "variables").len > 0 &&
               test_state_object_arg(call, "variables") == NULL) {
        states_fail(call, "ValidationException", "variables must be a JSON object");
    } else {
        return true;
    }
    return false;
}

/* Replaces a Map state's ItemReader with the items in mapItemReaderData. Returns false after
 * responding with an error. */
static bool read_items(struct test_state *test)
{
    yyjson_val *data = yyjson_obj_get(test->configuration, "mapItemReaderData");
    yyjson_mut_doc *doc = NULL;
    if (data == NULL) {
        return true;
    }
    if (!tt_json_remove(test->state, TT_STR("ItemReader"))) {
        states_fail(test->call, "ValidationException",
                    "mapItemReaderData applies only to Map states with an ItemReader");
        return false;
    }
    if (tt_json_parse(test->call->arena, tt_json_str_of(data), TT_JSON_DUPLICATES_REJECT, NULL,
                      &doc, NULL) != TT_OK ||
        !yyjson_mut_is_arr(yyjson_mut_doc_get_root(doc))) {
        states_fail(test->call, "ValidationException", "mapItemReaderData must be a JSON array");
        return false;
    }
    test->items = yyjson_mut_doc_get_root(doc);
    return true;
}

bool test_state_validate(struct test_state *test)
{
    return find_state(test) && check_mock(test) && check_context(test) && read_items(test);
}
